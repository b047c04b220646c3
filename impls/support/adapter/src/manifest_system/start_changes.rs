//! Lets a fault script start one node with other settings, further arguments or an empty data
//! folder.

use std::path::Path;

use super::node::write_files;
use super::{ManifestSystem, find_programs};
use crate::manifest_schema::Program;
use crate::program_info::SHELLS;
use crate::settings::Settings;
use crate::system::{NodeNumber, NodePlan, StartChanges};

/// The ways in which a POSIX shell passes all its arguments on.
const ALL_ARGUMENTS: [&str; 4] = ["$@", "${@", "$*", "${*"];

impl StartChanges for ManifestSystem {
    fn check_settings(&self, node: NodeNumber, settings: &Settings) -> Result<(), String> {
        find_programs(&self.manifest.with_settings(settings)?)?;

        // The node's service as the manifest describes it, without the changed settings.
        let usual = self.manifest.says.service_of(node);
        // Refuse each changed setting that would make no difference to this node.
        for (name, value) in settings {
            let changed = self
                .manifest
                .with_settings(&[(name.clone(), value.clone())].into())?;
            let is_usual = self.manifest.says.settings.get(name) == Some(value);
            if !is_usual && changed.says.service_of(node).runs_like(usual) {
                let table = usual.table_name();
                return Err(format!(
                    "`{name}` changes nothing under {table}; put it in `set` for the whole run"
                ));
            }
        }
        Ok(())
    }

    fn check_arguments(&self, node: NodeNumber) -> Result<(), String> {
        let program = self.manifest.says.service_of(node).program();
        let script = program.and_then(|it| shell_script(it, &self.manifest.here));
        if script.is_some_and(|text| ALL_ARGUMENTS.iter().all(|it| !text.contains(it))) {
            let why = r#"the node's shell script would ignore these arguments; pass them on with "$@", or use --set"#;
            return Err(why.to_owned());
        }
        Ok(())
    }

    fn change_settings(&self, plan: &NodePlan, settings: &Settings) -> Result<(), String> {
        let before = self.node(plan).files();
        self.nodes.choose_settings(plan.node, settings)?;
        self.write_changed_files(plan, &before)
    }

    /// Writes the manifest's files again that a node has lost when its data folder was emptied.
    fn restore_files(&self, plan: &NodePlan) -> Result<(), String> {
        let mut files = self.node(plan).files();
        files.retain(|(name, _)| !plan.data.with_file_name(name).exists());
        write_files(plan, files)
    }
}

/// Returns the text of a node's shell script, or `None` if its command starts no shell. The text
/// joins the command's arguments, and the contents of those that name files.
fn shell_script(program: &Program, here: &Path) -> Option<String> {
    let mut words = program
        .command
        .0
        .iter()
        .map(|it| it.fill_without_node(here));
    if !SHELLS.contains(&words.next()?.rsplit('/').next()?) {
        return None;
    }

    let mut script = String::new();
    for word in words {
        let mut files = program.files.iter();
        script += &match files.find(|(name, _)| Path::new(&word).ends_with(&name.0)) {
            Some((_, text)) => text.fill_without_node(here),
            None if Path::new(&word).is_file() => {
                std::fs::read_to_string(&word).unwrap_or_default()
            }
            None => word,
        };
    }
    Some(script)
}
