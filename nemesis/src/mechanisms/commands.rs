//! Runs the commands of a system's description, its manifest, that act on its nodes. They control
//! remote nodes, and install and heal the faults that the manifest defines: the system's *own*
//! faults.

use std::fs;
use std::path::{Path, PathBuf};

use tribunal_adapter::command::{self, CommandResult};
use tribunal_adapter::{AdminCommand, NodePlan, System};

use super::BoxFuture;
use super::join::join_all;
use crate::vocabulary::{Edge, Node};

/// A command that was run for a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultCommand {
    /// The node, or `None` for the whole cluster.
    pub node: Option<Node>,
    /// The command and its result.
    pub done: CommandResult,
}

/// Returns the file that takes the output of the commands called `name`.
pub fn output(plan: &NodePlan, name: &str) -> PathBuf {
    plan.data.with_file_name(format!("{name}.log"))
}

/// Runs the system's command for `action`, if it has such a command, in the folder of the system's
/// description.
pub async fn run_action(
    system: &dyn System,
    action: AdminCommand<'_>,
    plan: &NodePlan,
    output: &Path,
) -> Option<CommandResult> {
    // The manifest's command line for this action, if it has one.
    let line = system.deed(action, plan)?;
    // `own` is the node's working folder. The command runs in `here`: the manifest's folder, or
    // else `own`.
    let own = output.parent()?;
    // If this fails, the command fails too and reports it.
    let _ = fs::create_dir_all(own);
    let here = system.described_in().and_then(Path::parent);
    let here = here.filter(|here| here.is_dir()).unwrap_or(own);
    // A node's log must be searched before it is cut, so the run limits it.
    if matches!(action, AdminCommand::Logs) {
        return Some(command::run_without_limit(&line, here, output).await);
    }
    Some(command::run(&line, here, output).await)
}

/// Installs or heals a fault from the system's description, with one command for each node or one
/// for the whole cluster.
pub fn own_fault<'a>(
    system: &'a dyn System,
    plans: &'a [NodePlan],
    (fault, nodes, edge): (&'a str, &'a [Node], Edge),
) -> BoxFuture<'a, Vec<FaultCommand>> {
    let each = system.is_of_nodes(fault);
    let hit = plans.iter().filter(move |plan| nodes.contains(&plan.node));
    // A command for the whole cluster is the same for any node.
    let hit = hit.take(if each { nodes.len() } else { 1 });
    let commands = hit.map(move |plan| async move {
        let action = match edge {
            Edge::Begin => AdminCommand::Install(fault),
            Edge::End => AdminCommand::Heal(fault),
        };
        let done = run_action(system, action, plan, &output(plan, fault)).await?;
        let node = each.then_some(plan.node);
        Some(FaultCommand { node, done })
    });
    let commands = join_all(commands);
    Box::pin(async move { commands.await.into_iter().flatten().collect() })
}

#[doc(hidden)] // former names
pub use self::{FaultCommand as Commanded, run_action as carry_out};
