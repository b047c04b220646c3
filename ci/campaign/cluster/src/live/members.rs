//! Changes the members of a third-party system with the commands of its manifest.

use std::time::Duration;

use tokio::time::{Instant, timeout};
use tribunal_adapter::{CommandLine, Completion, MemberCommands, NodePlan};
use tribunal_nemesis::{BoxFuture, Cluster, MemberChanges, Node, node_name};
use tribunal_terminal::output::joined;

use super::LiveCluster;
use crate::commands::{self, OperatorCommand};
use crate::workers::has_timed_out;

/// The time limit of one attempt. The member that was asked may be cut off, so another member gets
/// a turn.
const COMMAND_LIMIT: Duration = Duration::from_secs(10);

/// Builds a membership command from the plans of the node that changes and of the member that is
/// asked.
type MakeCommand = fn(&dyn MemberCommands, &NodePlan, &NodePlan) -> CommandLine;

impl LiveCluster {
    fn member_commands(&self) -> Result<&dyn MemberCommands, String> {
        let commands = self.run.system.member_commands();
        commands.ok_or_else(|| "the system has no commands for its members".to_owned())
    }

    async fn change_members(
        &self,
        name: &'static str,
        make: MakeCommand,
        (node, via): (Node, Node),
    ) -> Result<String, String> {
        let plan = self.plan(node)?.seen_by_clients(&self.run.plans);
        let command = OperatorCommand {
            name: name.to_owned(),
            line: make(self.member_commands()?, &plan, self.plan(via)?),
            directory: commands::manifest_folder(&*self.run.system, &plan),
            log: plan.data.with_file_name("membership.log"),
            assertions: commands::assertion_folder(&plan),
            user: None,
        };
        command.run(COMMAND_LIMIT).await.map_err(in_one_line)?;
        Ok(format!("`{name}` at {} exited with code 0", node_name(via)))
    }

    /// Checks that a new member serves clients. A node that has only restarted need not prove that.
    async fn serves(&self, plan: &NodePlan) -> Result<(), String> {
        // Skip the check if no client can be used: the workload (`entry`) has only the user's
        // tests, or the node gets no clients.
        if self.run.entry.has_only_tests() || !self.run.has_clients(plan.node) {
            return Ok(());
        }
        let (probe, index) = (self.run.workload().probe(), usize::from(plan.node) - 1);
        let sent_at = Instant::now();
        let answer = timeout(self.run.options.timeout, self.run.invoke(index, &probe)).await;
        let may_refuse =
            self.run.has_standbys || self.run.meter().last_responses.does_only_leader_serve();
        match answer.map_err(|_| "it answers no client".to_owned())? {
            done if self.run.entry.is_answer(&done) => Ok(()),
            // A prompt refusal is enough if the node may be a standby or a follower.
            done @ Completion::Fail(_)
                if may_refuse && !has_timed_out(&done, sent_at.elapsed()) =>
            {
                Ok(())
            }
            Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why) => Err(why),
            Completion::Ok(_) => Ok(()),
        }
    }
}

impl MemberChanges for LiveCluster {
    fn remove(&self, node: Node, via: Node) -> BoxFuture<'_, Result<String, String>> {
        let make: MakeCommand = |commands, plan, via| commands.remove(plan, via);
        Box::pin(self.change_members("remove", make, (node, via)))
    }

    fn reset(&self, node: Node) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let plan = self.plan(node)?;
            self.member_commands()?.reset(plan)?;
            self.run.outputs.note_empty_disk(node);
            // The files are replaced from outside, so the disk must count those at the next start
            // as synced.
            if let Some(disk) = self.host.disk(node) {
                disk.expect_other_files();
            }
            self.update_command(plan)?;
            let prepared = commands::prepare_node(&*self.run.system, plan).await;
            prepared.map_err(in_one_line)
        })
    }

    fn add(&self, node: Node, via: Node) -> BoxFuture<'_, Result<String, String>> {
        let make: MakeCommand = |commands, plan, via| commands.add(plan, via);
        Box::pin(self.change_members("add", make, (node, via)))
    }

    fn has_joined(&self, node: Node) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let plan = self.plan(node)?;
            let joined = async {
                self.ready(node).await?;
                self.member_commands()?.has_joined(plan).await?;
                self.serves(plan).await?;
                // Until now, a restart needed the command that joins the cluster.
                self.use_restart_command(plan)
            };
            joined
                .await
                .map_err(|why| in_one_line(self.with_log_tail(node, &why)))
        })
    }
}

/// Joins the lines of an error, because the reason of a fault is shown in one row of a table.
fn in_one_line(text: String) -> String {
    joined(text.lines().map(str::trim), " / ").replacen(": / ", ": ", 1)
}
