//! Turns the description of a service into the command lines and files of one of its nodes.

use std::path::PathBuf;

use crate::manifest::Manifest;
use crate::manifest_schema::{Command, Program};
use crate::program_info::{ProgramInfo, ask_version, is_wrapper, main_file};
use crate::secrets;
use crate::service::Service;
use crate::system::{CommandLine, NodePlan, ProcessOptions};
use crate::template::Template;

/// A node of a run, with its service.
#[derive(Clone, Copy)]
pub(super) struct ServiceNode<'a> {
    pub service: Service<'a>,
    manifest: &'a Manifest,
    plan: &'a NodePlan,
}

impl<'a> ServiceNode<'a> {
    pub fn new(manifest: &'a Manifest, plan: &'a NodePlan) -> ServiceNode<'a> {
        ServiceNode {
            service: manifest.says.service_of(plan.node),
            manifest,
            plan,
        }
    }

    /// Fills in a command for this node. `ManifestSystem` has already checked that the program
    /// exists.
    pub fn command_line(self, command: &Command<Template>) -> CommandLine {
        self.manifest.command_line(command, self.plan)
    }

    /// The command that starts the node, if it runs on this host.
    pub fn start_command(self) -> Option<CommandLine> {
        let program = self.service.program()?;
        Some(self.with_environment(program, &program.command))
    }

    /// The commands that run before the node's first start.
    pub fn prepare_commands(self) -> Vec<CommandLine> {
        let Some(program) = self.service.program() else {
            return Vec::new();
        };
        let commands = program.prepare.0.iter();
        commands
            .map(|command| self.with_environment(program, command))
            .collect()
    }

    /// The names and texts of the files in the node's folder.
    pub fn files(self) -> Vec<(String, String)> {
        let files = self.service.program().into_iter().flat_map(|it| &it.files);
        let files = files.map(|(name, text)| (name.0.clone(), self.fill(text)));
        files.collect()
    }

    pub fn process_options(self) -> ProcessOptions {
        let Some(program) = self.service.program() else {
            return ProcessOptions::default();
        };
        let logs = program.logs.iter().map(|log| self.fill(log).into());
        ProcessOptions {
            stop: program.stop.as_ref().map(|signal| signal.0.clone()),
            user: program.user.clone(),
            logs: logs.collect(),
            restarts: program.restarts.is_some(),
        }
    }

    /// Finds the program that the node runs, and asks for its version.
    pub async fn program_info(self) -> ProgramInfo {
        let line = self.service.version.map(|it| self.command_line(it));
        let path = self.main_program(line.as_ref());
        let Some(mut line) = line else {
            return ProgramInfo {
                path,
                version: None,
            };
        };

        if let Some(start) = self.start_command() {
            line.environment = start.environment;
        }
        let folder = self.manifest.context(self.plan).manifest_folder();
        let version = Some(ask_version(&line, &folder).await);
        ProgramInfo { path, version }
    }

    /// The file of the node's main program, if the node runs on this host. If the version command
    /// runs one of the node's other `programs`, that program counts. Otherwise, a start command
    /// that is only a wrapper is represented by the first of the other programs.
    fn main_program(self, asked: Option<&CommandLine>) -> Option<PathBuf> {
        let others = self.service.program()?.programs.iter();
        let others = others.flat_map(|name| self.manifest.service_program(self.service, name));
        let others: Vec<PathBuf> = others.collect();

        if let Some(asked) = asked.filter(|line| others.contains(&line.program)) {
            return Some(asked.program.clone());
        }
        let command = self.start_command()?;
        match others.first() {
            Some(first) if is_wrapper(&command) => Some(first.clone()),
            _ => Some(main_file(&command)),
        }
    }

    /// A command with the environment variables of the node's program.
    fn with_environment(self, program: &Program, command: &Command<Template>) -> CommandLine {
        let mut line = self.command_line(command);
        for (name, value) in &program.environment {
            line.environment.insert(name.clone(), self.fill(value));
        }
        line
    }

    fn fill(self, text: &Template) -> String {
        text.fill(self.manifest.context(self.plan))
    }
}

/// Creates the data folder of a node, and writes files next to it.
pub(super) fn write_files(plan: &NodePlan, files: Vec<(String, String)>) -> Result<(), String> {
    let folder = plan.data.parent().unwrap_or(&plan.data);
    let wrote = std::fs::create_dir_all(&plan.data);
    wrote.map_err(|error| format!("cannot create {}: {error}", plan.data.display()))?;

    for (name, text) in files {
        let path = folder.join(name);
        let wrote = std::fs::create_dir_all(path.parent().unwrap_or(folder))
            .and_then(|()| secrets::files::write(&path, &text));
        wrote.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    }
    Ok(())
}
