//! Workloads of the user's own: a model, its clients and a checker, each of which is a program.
//!
//! | module | holds |
//! |---|---|
//! | [`protocol`] | the lines that are exchanged with a model |
//! | [`program`] | the processes of a model |
//! | [`visits`] | the operations that its clients draw |
//! | [`kept`] | the copies in the folder of a run |
//!
//! Describing such a workload starts nothing. Commands that only read a run's folder describe it
//! too, and must not run a program that the folder names.

pub mod kept;
mod program;
mod protocol;
mod visits;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tribunal_adapter::manifest_schema::{Command, WorkloadTable, WorkloadWord};
use tribunal_adapter::own_checker::{self, CheckerAnswer};
use tribunal_adapter::{CommandLine, Manifest};
use tribunal_checker::model::{Access, ModelOperation, ModelSpec};
use tribunal_checker::{Checker, interrupt};

use self::program::{ModelProgram, SharedModel};
use self::visits::{Clients, Visits};
use super::{Judge, ObjectKind, Workload, WorkloadInfo};
use crate::terminal::exit::usage;

/// The programs of one workload. They keep running from one run or file to the next.
pub struct OwnPrograms {
    name: String,
    table: WorkloadTable,
    /// The folder in which the programs run.
    here: PathBuf,
    model: Option<(Arc<ModelProgram>, &'static ModelSpec)>,
    clients: Option<Clients>,
}

impl std::fmt::Debug for OwnPrograms {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.table.fmt(f)
    }
}

/// Returns the workloads for which a manifest has a table.
pub fn workloads_of(manifest: &Manifest) -> anyhow::Result<Vec<&'static WorkloadInfo>> {
    let mut all = Vec::new();
    for (name, table) in &manifest.says.workloads {
        let programs = OwnPrograms::of(&name.0, table, &manifest.here);
        let Some(info) = programs.describe() else {
            let table = format!("workload.{}", name.0);
            let what = format!(
                "no built-in workload is called `{}`; add `model` or `client`, which draws its operations",
                name.0
            );
            return Err(usage(manifest.mistake(&table, what)));
        };
        all.push(&*Box::leak(Box::new(info)));
    }
    Ok(all)
}

impl OwnPrograms {
    /// Returns the programs of this table, which are the same for every caller.
    pub fn of(name: &str, table: &WorkloadTable, here: &Path) -> &'static OwnPrograms {
        static KNOWN: Mutex<Vec<&OwnPrograms>> = Mutex::new(Vec::new());
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        let is_same = |it: &&&OwnPrograms| it.name == name && it.table == *table && it.here == here;
        if let Some(programs) = known.iter().find(is_same) {
            return programs;
        }

        let programs = Box::leak(Box::new(OwnPrograms::new(name, table, here)));
        known.push(programs);
        programs
    }

    fn new(name: &str, table: &WorkloadTable, here: &Path) -> OwnPrograms {
        let program = |command| ModelProgram::new(command_line(command, here, Path::new("")), here);
        let model = table.model.as_ref().map(|command| {
            let program = Arc::new(program(command));
            let spec = ModelSpec::new(name, Box::new(SharedModel(Arc::clone(&program))));
            (program, spec)
        });

        // The clients have a process of their own, so that they never wait for a search.
        let clients = table.client.as_ref().or(table.model.as_ref());
        OwnPrograms {
            name: name.to_owned(),
            table: table.clone(),
            here: here.to_owned(),
            model,
            clients: clients.map(|command| Clients::new(program(command))),
        }
    }

    /// `None` if it only adds a checker to a workload that does not exist.
    fn describe(&'static self) -> Option<WorkloadInfo> {
        let own = Some(self);
        let Some(clients) = &self.clients else {
            let built_in = super::named(&self.name)?;
            return Some(WorkloadInfo { own, ..*built_in });
        };

        Some(WorkloadInfo {
            name: &self.name,
            about: "the operations that the system's own clients draw",
            operations: &[],
            judge: self.judge(),
            object: ObjectKind::Own,
            make: Box::leak(Box::new(move |params| -> Box<dyn Workload> {
                Box::new(Visits::new(self, clients, params))
            })),
            own,
            ..super::BASE
        })
    }

    /// The judge of its own operations.
    pub fn judge(&self) -> Judge {
        match self.model() {
            Some(model) => Judge::History(Checker::Order(model.spec())),
            None => Judge::OwnCheck,
        }
    }

    pub fn model(&self) -> Option<&'static ModelSpec> {
        self.model.as_ref().map(|(_, spec)| *spec)
    }

    pub fn has_own_operations(&self) -> bool {
        self.table.has_own_operations()
    }

    pub fn has_check(&self) -> bool {
        self.table.check.is_some()
    }

    /// Starts the model, so that its mistakes show before anything else happens.
    pub fn start_model(&self) -> anyhow::Result<()> {
        if let Some((program, _)) = &self.model {
            program.interface().map_err(usage)?;
        }
        Ok(())
    }

    /// Starts the model and the clients.
    pub fn start(&self) -> anyhow::Result<()> {
        self.start_model()?;
        if let Some(clients) = &self.clients {
            clients.start().map_err(usage)?;
        }
        Ok(())
    }

    /// The operations that the model defines. Without a model, only the final reads are known.
    pub fn operations(&self) -> &[ModelOperation] {
        match (self.model(), &self.clients) {
            (Some(model), _) => model.operations(),
            (None, Some(clients)) => clients.operations(),
            (None, None) => &[],
        }
    }

    pub fn access(&self, f: &str) -> Access {
        let operation = match self.model() {
            Some(model) => model.operation(f),
            None => self.operations().iter().find(|it| it.name == f),
        };
        operation.map_or(Access::Change, |it| it.access)
    }

    /// The model, if its final reads can be behind.
    pub fn model_with_stale_reads(&self) -> Option<&'static ModelSpec> {
        let is_stale = |operation: &ModelOperation| operation.access == Access::StaleRead;
        self.model()
            .filter(|model| model.operations().iter().any(is_stale))
    }

    /// The first mistake of the model or its clients.
    pub fn failure(&self) -> Option<String> {
        let of_clients = self.clients.as_ref().and_then(Clients::failure);
        of_clients.or_else(|| self.model()?.failure())
    }

    /// Runs the checker on a history, if there is a checker.
    pub fn check(&self, history: &Path, limit: Duration) -> anyhow::Result<Option<CheckerAnswer>> {
        let Some(command) = &self.table.check else {
            return Ok(None);
        };
        let line = command_line(command, &self.here, &std::path::absolute(history)?);
        let must_stop = |time| time >= limit || interrupt::is_requested();
        let answer = own_checker::run(&line, &self.here, &must_stop);
        let answer =
            answer.map_err(|why| usage(format!("the checker `{}` {why}", shown(&line))))?;
        Ok(Some(answer))
    }
}

/// A program with a slash in its name is relative to `here`, as elsewhere in a manifest.
fn command_line(command: &Command<WorkloadWord>, here: &Path, history: &Path) -> CommandLine {
    let mut words = command.0.iter().map(|word| word.fill(here, history));
    let name = words.next().unwrap_or_default();
    let mut program = PathBuf::from(&name);
    if name.contains('/') {
        program = here.join(name);
    }
    CommandLine {
        program,
        arguments: words.collect(),
        environment: [].into(),
    }
}

/// A command without the folders of its files, for errors.
fn shown(line: &CommandLine) -> String {
    let words = line.arguments.iter().map(Path::new);
    let words = [line.program.as_path()].into_iter().chain(words);
    let names = words.map(|word| word.file_name().unwrap_or(word.as_os_str()).display());
    crate::terminal::output::joined(names, " ")
}
