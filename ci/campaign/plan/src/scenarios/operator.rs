//! Supports the steps of a scenario that do what a human operator would: run a command for a node,
//! or start a node that is down.
//!
//! ```text
//! run n2 -- mydb-admin --at {address} compact    a command
//! maintenance defragment n2                      a command from the manifest's [maintenance]
//! start n3 --empty                               a start with an empty disk
//! start n1 -- --force-new-cluster                a start with further arguments
//! ```
//!
//! Before the run, `check_command` and `check_start` refuse a step that cannot work on this system.
//! During the run, `step_command` and `start_arguments` fill in placeholders such as `{address}`.

use std::collections::BTreeMap;
use std::path::Path;

use tribunal_adapter::template::{Template, TemplateContext};
use tribunal_adapter::{CommandLine, NodePlan, System};
use tribunal_nemesis::{Node, node_name};
use tribunal_scripts::command_step::{CommandStep, StepProgram};
use tribunal_scripts::start_step::StartStep;
use tribunal_terminal::output::joined;

use crate::Plan;
use crate::test_plan::{TestCommand, parse_word, typed_test};

impl Plan {
    /// Returns the folder in which the commands of steps run.
    pub fn step_directory(&self) -> &Path {
        self.load
            .test_directory
            .as_deref()
            .unwrap_or(Path::new("."))
    }

    /// Turns the words after a step's `--` into the command for one node.
    pub fn step_command(&self, words: &[String], node: &NodePlan) -> Result<CommandLine, String> {
        let command = self.find_step_command(words)?;
        let mut environment = BTreeMap::new();
        if let Some(manifest) = self.system.info.manifest() {
            environment = manifest.node_environment(node);
            environment.extend(manifest.path_variable());
        }
        Ok(CommandLine {
            program: command.program,
            arguments: self.fill_arguments(&command.arguments, node),
            environment,
        })
    }

    /// Turns the words after the `--` of a `start` step into further arguments for one node.
    pub fn start_arguments(
        &self,
        words: &[String],
        node: &NodePlan,
    ) -> Result<Vec<String>, String> {
        Ok(self.fill_arguments(&self.parse_words(words)?, node))
    }

    fn fill_arguments(&self, words: &[Template], node: &NodePlan) -> Vec<String> {
        let context = match self.system.info.manifest() {
            Some(manifest) => manifest.context(node),
            None => TemplateContext {
                plan: Some(node),
                here: self.step_directory(),
                nodes: None,
            },
        };
        words
            .iter()
            .flat_map(|it| it.fill_arguments(context))
            .collect()
    }

    /// Finds the program that the first word names, and parses the placeholders in the others. The
    /// rules are those for a test on the command line, as in `tribunal run SYSTEM -- ./test.sh
    /// {address}`.
    fn find_step_command(&self, words: &[String]) -> Result<TestCommand, String> {
        typed_test(self.system.info.manifest(), words, self.step_directory())
    }

    fn parse_words(&self, words: &[String]) -> Result<Vec<Template>, String> {
        let manifest = self.system.info.manifest();
        words.iter().map(|it| parse_word(manifest, it)).collect()
    }

    /// Refuses a command whose program, placeholders or name under `[maintenance]` do not exist.
    pub(super) fn check_command(&self, node: Node, step: &CommandStep) -> Result<(), String> {
        let StepProgram::Maintenance(name) = &step.program else {
            return self.check_addresses(node, &self.find_step_command(step.words())?.arguments);
        };

        let service = self
            .system
            .info
            .manifest()
            .map(|it| it.says.service_of(node));
        let known = Vec::from_iter(
            service
                .iter()
                .flat_map(|it| it.maintenance.keys())
                .map(|it| &it.0),
        );
        let node = node_name(node);
        match known[..] {
            _ if known.contains(&name) => Ok(()),
            [] => Err(format!(
                "{node} has no commands under [maintenance]; write `run NODES -- COMMAND`"
            )),
            _ => Err(format!(
                "{node} has no `{name}` under [maintenance]; known: {}",
                joined(known, ", ")
            )),
        }
    }

    /// Refuses a `start` step that asks for a change which this node cannot have.
    pub(super) fn check_start(
        &self,
        node: Node,
        step: &StartStep,
        adapter: &dyn System,
    ) -> Result<(), String> {
        let stack = self.system.services();
        let service = stack.service_of(node).and_then(|it| it.own_name());
        let is_remote = adapter.is_elsewhere();
        let has_fixed_start = is_remote || self.system.info.container_of(service).is_some();
        let empties_disk = step.is_empty;
        // The step has `--set`, or further arguments.
        let changes_command = step.has_other_command();
        if has_fixed_start && (empties_disk || changes_command) {
            return Err(
                "a container or a node on another host starts only as it is; change it with `run`"
                    .to_owned(),
            );
        }
        if !changes_command {
            return Ok(());
        }

        // Only a manifest has a command that can be changed. `changes` checks arguments and
        // settings against it.
        let why = "the nodes of a built-in system all have the same options; put them at the top of the file";
        let changes = adapter.start_changes().ok_or(why)?;
        if !step.arguments.is_empty() {
            changes.check_arguments(node)?;
        }

        let mut words = step.arguments.clone();
        words.extend(step.settings.iter().map(|(_, value)| value.clone()));
        self.check_addresses(node, &self.parse_words(&words)?)?;
        changes.check_settings(node, &step.settings.iter().cloned().collect())
    }

    /// Refuses placeholders for services or nodes that do not exist, such as `{address@dv}` or
    /// `{n7}`. The command would get an empty address and fail, which would look like a violation.
    fn check_addresses(&self, node: Node, words: &[Template]) -> Result<(), String> {
        let stack = self.system.services();
        let mut names = words.iter().flat_map(Template::services);
        // The name after `@` must be that of a `[service.NAME]`, for which `own_name` is `Some`.
        // The error also mentions earlier steps, because the user may have meant a name that a step
        // such as `old = any` gives to a node.
        if let Some(name) =
            names.find(|name| stack.service(name).and_then(|it| it.own_name()).is_none())
        {
            return Err(format!(
                "`{name}` is no service, and no earlier step has named it"
            ));
        }

        let count = stack.service_of(node).map_or(0, |it| it.count);
        match words.iter().filter_map(Template::highest_node).max() {
            Some(highest) if highest > count => {
                Err(format!("{{n{highest}}} needs at least {highest} nodes"))
            }
            _ => Ok(()),
        }
    }
}
