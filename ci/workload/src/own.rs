//! A user's own workloads, each from a table `[workload.NAME]` of a manifest. The table names up to
//! three of the user's programs:
//!
//! - `model` is a sequential specification, against which Tribunal checks the history.
//! - `client` generates the operations, which the system's driver then performs. Without it, the
//!   model's program generates them. A *visit* is one short sequence of operations on one key.
//! - `check` is the user's own checker, which gets the history's file after the run.
//!
//! A table with only `check` adds that checker to the built-in workload of the same name.
//!
//! | module | holds |
//! |---|---|
//! | [`protocol`] | the lines that are exchanged with a model |
//! | [`program`] | the processes of a model |
//! | [`visits`] | the operations that a model's clients generate |
//! | [`needed_files`] | the files without which its programs do not run |
//! | [`kept`] | the copies in the folder of a run |
//!
//! Describing such a workload starts no program. Commands that only read a run's folder describe it
//! too, and must not run a program that the folder names.

pub mod kept;
mod needed_files;
mod program;
mod protocol;
mod visits;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tribunal_adapter::manifest_schema::{Command, WorkloadTable, WorkloadWord};
use tribunal_adapter::own_checker::{self, CheckerAnswer};
use tribunal_adapter::{CommandLine, Manifest};
use tribunal_checker::model::{Access, ModelOperation, ModelSpec};
use tribunal_checker::{Checker, interrupt};
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::joined;

use self::program::{ModelProgram, SharedModel};
use self::visits::{Clients, Visits};
use super::{Judge, ObjectKind, Workload, WorkloadInfo};

/// The programs of one workload. They keep running from one run or file to the next.
pub struct OwnPrograms {
    name: String,
    table: WorkloadTable,
    /// The folder in which the programs run.
    here: PathBuf,
    /// The model's program, and the specification by which Tribunal's checker calls it.
    model: Option<(Arc<ModelProgram>, &'static ModelSpec)>,
    /// The program that generates operations. `None` if the table has only a checker.
    clients: Option<Clients>,
}

impl std::fmt::Debug for OwnPrograms {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.table.fmt(f)
    }
}

/// Refuses a manifest whose limit `settle` has no effect. That limit is the time after the heal in
/// which lagging reads must become right, or the nodes' `digest` commands must print the same
/// state. Only a `model` or a list of `operations` can declare lagging reads.
fn refuse_needless_settle(manifest: &Manifest) -> anyhow::Result<()> {
    let mut tables = manifest.says.workloads.values();
    let has_settle = manifest
        .says
        .services()
        .any(|it| it.limits.settle.is_some());
    let has_digest = manifest.says.services().any(|it| it.digest.is_some());
    let has_operations = !manifest.says.operations.is_empty();
    if has_settle && !has_digest && !has_operations && tables.all(|table| table.model.is_none()) {
        let what = "`settle` limits reads that lag, and the system has no `operations`, `model` or \
                    `digest`; leave it out";
        return Err(usage(manifest.mistake("settle", what)));
    }
    Ok(())
}

/// Returns the workloads for which a manifest has a table. They are leaked, so that they have the
/// same type as the built-in ones.
pub fn workloads_of(manifest: &Manifest) -> anyhow::Result<Vec<&'static WorkloadInfo>> {
    refuse_needless_settle(manifest)?;

    let mut all = Vec::new();
    for (name, table) in &manifest.says.workloads {
        let programs = OwnPrograms::of(&name.0, table, &manifest.here);
        let Some(info) = programs.describe() else {
            let table = format!("workload.{}", name.0);
            let what = format!(
                "no built-in workload is called `{}`; add `model` or `client`, which generates its operations",
                name.0
            );
            return Err(usage(manifest.mistake(&table, what)));
        };
        all.push(&*Box::leak(Box::new(info)));
    }
    Ok(all)
}

impl OwnPrograms {
    /// Returns the programs of this table. Every caller gets the same instance, which is never
    /// freed.
    pub fn of(name: &str, table: &WorkloadTable, here: &Path) -> &'static OwnPrograms {
        static KNOWN: Mutex<Vec<&OwnPrograms>> = Mutex::new(Vec::new());
        let mut known = KNOWN.lock();
        let is_same = |it: &&&OwnPrograms| it.name == name && it.table == *table && it.here == here;
        if let Some(programs) = known.iter().find(is_same) {
            return programs;
        }

        let programs = Box::leak(Box::new(OwnPrograms::new(name, table, here)));
        known.push(programs);
        programs
    }

    fn new(name: &str, table: &WorkloadTable, here: &Path) -> OwnPrograms {
        let no_history = Path::new("");
        let program = |command| ModelProgram::new(command_line(command, here, no_history), here);
        let model = table.model.as_ref().map(|command| {
            let program = Arc::new(program(command));
            let spec = ModelSpec::new(name, Box::new(SharedModel(Arc::clone(&program))));
            (program, spec)
        });

        // The clients have a process of their own, so that they never wait while the checker uses
        // the model.
        let clients = table.client.as_ref().or(table.model.as_ref());
        OwnPrograms {
            name: name.to_owned(),
            table: table.clone(),
            here: here.to_owned(),
            model,
            clients: clients.map(|command| Clients::new(program(command))),
        }
    }

    /// Describes the workload. `None` if the table only adds a checker to a built-in workload that
    /// does not exist.
    fn describe(&'static self) -> Option<WorkloadInfo> {
        let own = Some(self);
        let Some(clients) = &self.clients else {
            let built_in = super::named(&self.name)?;
            return Some(WorkloadInfo { own, ..*built_in });
        };

        Some(WorkloadInfo {
            name: &self.name,
            about: "the operations that the system's own clients generate",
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

    /// Returns how the history is checked: for linearizability against the model, or else only by
    /// the user's checker.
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

    /// Returns whether the workload gets *pressure*, which means bursts of contention, without the
    /// flag `--pressure`. By default, only a workload with a model does, because a user's own
    /// checker may not cope with a long history.
    pub fn wants_pressure(&self) -> bool {
        self.table.pressure.unwrap_or(self.model.is_some())
    }

    pub fn has_check(&self) -> bool {
        self.table.check.is_some()
    }

    /// Starts the model, so that its mistakes show before anything else happens.
    pub fn start_model(&self) -> anyhow::Result<()> {
        if let Some((program, _)) = &self.model {
            // The first request for the interface starts the model's process.
            program.interface().map_err(usage)?;
        }
        Ok(())
    }

    /// Starts the model and the clients of a manifest, and looks for its checker.
    pub fn start(&self, manifest: &Manifest) -> anyhow::Result<()> {
        self.find_checker(manifest).map_err(usage)?;
        self.find_listed_files(manifest).map_err(usage)?;
        self.start_model()?;
        if let Some(clients) = &self.clients {
            clients.start().map_err(usage)?;
        }
        Ok(())
    }

    /// Checks that the checker exists. Otherwise its absence would only show after the run, which
    /// may take all night.
    fn find_checker(&self, manifest: &Manifest) -> Result<(), String> {
        let Some(command) = &self.table.check else {
            return Ok(());
        };
        let (no_history, no_install_command) = (Path::new(""), "");
        let line = command_line(command, &self.here, no_history);
        manifest.program(&line.program.to_string_lossy(), no_install_command)?;

        // An interpreter's first argument is its script.
        match line.arguments.first().map(Path::new) {
            Some(script) if script.starts_with(&self.here) && !script.exists() => {
                Err(manifest.mistake("check", format!("there is no file {}", script.display())))
            }
            _ => Ok(()),
        }
    }

    /// The operations that the model defines. Without a model, these are the operations that the
    /// clients' program declares: only the reads to send at the end of the run.
    pub fn operations(&self) -> &[ModelOperation] {
        match (self.model(), &self.clients) {
            (Some(model), _) => model.operations(),
            (None, Some(clients)) => clients.operations(),
            (None, None) => &[],
        }
    }

    /// Returns whether the operation with the name `f` is a read, and of which kind, or a change.
    pub fn access(&self, f: &str) -> Access {
        let operation = match self.model() {
            Some(model) => model.operation(f),
            None => self.operations().iter().find(|it| it.name == f),
        };
        // An operation that is not declared as a read may change something.
        operation.map_or(Access::Change, |it| it.access)
    }

    /// The model, if it has stale or eventual reads.
    pub fn model_with_lagging_reads(&self) -> Option<&'static ModelSpec> {
        let can_lag = |operation: &ModelOperation| operation.access.can_lag();
        self.model()
            .filter(|model| model.operations().iter().any(can_lag))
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

/// Fills in a command's placeholders for the manifest's folder and the history's file. A program
/// with a slash in its name is relative to `here`, as elsewhere in a manifest.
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
    joined(names, " ")
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;
    use tribunal_checker::{Conclusion, Limits, Spec};
    use tribunal_histories::generate::{Object, Shape, linearizable};
    use tribunal_histories::{History, Kind, Value};

    use super::*;

    /// A cas that did not succeed has `fail` in these histories.
    const REGISTER: &str = "
from tribunal_model import read, serve
class Register:
    def __init__(self): self.value = None
    def write(self, value): self.value = value
    def cas(self, pair):
        if self.value != pair[0]: return False
        self.value = pair[1]
        return True
    @read
    def read(self): return self.value
serve(Register)
";

    /// Generates a history with unknown outcomes. In every second history, a read returns an
    /// arbitrary value.
    fn random_history(seed: u64) -> History {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let shape = Shape {
            processes: random.random_range(2..6),
            info_one_in: random.random_range(3..10),
            ..Shape::small(Object::CasRegister)
        };
        let script: Vec<u32> = (0..random.random_range(10..90))
            .map(|_| random.random())
            .collect();
        let mut history = linearizable(&shape, &script);

        let events = history.events.iter_mut();
        let mut reads: Vec<_> = events
            .filter(|it| it.kind == Kind::Ok && it.f == "read")
            .collect();
        if seed % 2 == 1 && !reads.is_empty() {
            let place = random.random_range(0..reads.len());
            reads[place].value = Value::Int(random.random_range(0..3));
        }
        history
    }

    fn compare_with_built_in_register(histories: u64) {
        let words = ["python3", "-c", REGISTER].map(|word| WorkloadWord::parse(word).unwrap());
        let table = WorkloadTable {
            model: Some(Command(words.into())),
            ..WorkloadTable::default()
        };
        let model = OwnPrograms::of("register", &table, Path::new("."))
            .model()
            .unwrap();

        let mut invalid = 0;
        for seed in 0..histories {
            let history = random_history(seed);
            let [own, built_in] = [model.spec(), Spec::CasRegister].map(|spec| {
                let judged = Checker::Order(spec).judge(&history, None, None, Limits::default());
                let judged = judged.unwrap();
                (
                    judged.verdict,
                    judged.reason,
                    judged.unordered.map(|it| it.prefix),
                )
            });
            assert_eq!(own, built_in, "seed {seed}");
            invalid += u64::from(own.0 == Conclusion::Invalid);
        }
        assert!(invalid > histories / 10, "only {invalid} are invalid");
    }

    #[test]
    fn a_register_in_python_gets_the_verdict_of_the_built_in_one() {
        compare_with_built_in_register(200);
    }

    mod sweeps {
        #[test]
        #[ignore = "a sweep: run by .ci/run all"]
        fn a_register_in_python_gets_the_same_verdict_on_ten_thousand_histories() {
            super::compare_with_built_in_register(10_000);
        }
    }
}
