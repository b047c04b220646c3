//! Checks that a system can have the commands and `start` steps of a scenario, and fills in their
//! placeholders for a node. A `start` step starts a node that is down, possibly with other
//! arguments or an empty disk.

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

    fn find_step_command(&self, words: &[String]) -> Result<TestCommand, String> {
        // A step's program and placeholders are resolved like those of a test after `--`.
        typed_test(self.system.info.manifest(), words, self.step_directory())
    }

    fn parse_words(&self, words: &[String]) -> Result<Vec<Template>, String> {
        let manifest = self.system.info.manifest();
        words.iter().map(|it| parse_word(manifest, it)).collect()
    }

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

    pub(super) fn check_start(
        &self,
        node: Node,
        step: &StartStep,
        adapter: &dyn System,
    ) -> Result<(), String> {
        let stack = self.system.services();
        let service = stack.service_of(node).and_then(|it| it.own_name());
        // `is_elsewhere` means that the nodes run on other hosts.
        let is_foreign = adapter.is_elsewhere() || self.system.info.container_of(service).is_some();
        // `is_empty` is the flag `--empty`, which starts the node with an empty disk.
        if is_foreign && (step.is_empty || step.has_other_command()) {
            return Err(
                "a container or a node on another host starts only as it is; change it with `run`"
                    .to_owned(),
            );
        }
        if !step.has_other_command() {
            return Ok(());
        }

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

    /// Refuses placeholders for services or nodes that do not exist. An empty address would look
    /// like a violation.
    fn check_addresses(&self, node: Node, words: &[Template]) -> Result<(), String> {
        let stack = self.system.services();
        let mut names = words.iter().flat_map(Template::services);
        // A plain cluster has one service without a name of its own, which no placeholder can name.
        // The error also covers a mistyped name from a step such as `NAME = any`.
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
