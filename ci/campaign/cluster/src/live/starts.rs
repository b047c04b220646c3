//! Carries out the `start` step of a script. It starts a node with other settings, other arguments
//! or an empty disk. It also gives a *late* node, which the script lists in `down`, its first
//! start.

use std::path::Path;
use std::{fs, io};

use tribunal_adapter::NodePlan;
use tribunal_nemesis::{Cluster, Node};
use tribunal_scripts::start_step::StartStep;

use super::LiveCluster;

impl LiveCluster {
    /// Prepares a node that is down for its next start. A node that has never run is also started.
    pub async fn prepare_start(
        &self,
        node: Node,
        step: &StartStep,
        arguments: Vec<String>,
    ) -> Result<(), String> {
        // Nodes on other hosts have no local command or files to change.
        if self.run.system.is_elsewhere() {
            return Ok(());
        }

        let plan = self.plan(node)?;
        if let Some(changes) = self.run.system.start_changes() {
            changes.change_settings(plan, &step.settings.iter().cloned().collect())?;
        }
        let mut command = self.command_of(plan)?;
        command.arguments.extend(arguments);

        if self.is_unstarted(node) {
            return self.launch_late(node, command).await;
        }
        if step.is_empty {
            self.empty_disk(plan).await?;
        }
        self.host.set_command(node, command);
        Ok(())
    }

    /// Removes the extra arguments of a `start` step. A later restart must not repeat a flag such
    /// as `--force-new-cluster`.
    pub fn drop_start_arguments(&self, node: Node) -> Result<(), String> {
        self.update_command(self.plan(node)?)
    }

    async fn empty_disk(&self, plan: &NodePlan) -> Result<(), String> {
        // The files are replaced from outside, so the disk must count those at the next start as
        // synced.
        if let Some(disk) = self.host.disk(plan.node) {
            disk.expect_other_files();
        }
        remove_contents(&plan.data)
            .map_err(|error| format!("cannot empty {}: {error}", plan.data.display()))?;

        if let Some(changes) = self.run.system.start_changes() {
            changes.restore_files(plan)?;
        }
        self.prepare_again(plan.node).await
    }
}

/// Empties a folder without removing it, so that it keeps its permissions.
fn remove_contents(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}
