//! Plays the steps of a scenario that an operator would take by hand: commands, and starts of
//! nodes.
//!
//! ```text
//! run old -- admin compact                 must exit with 0
//! expect n2 '^7$' --within 5s -- get x     must print the pattern, and is retried for 5 s
//! expect n2 ALARM --not -- admin status    must exit with 0, and must not print the pattern
//! start n3
//! ```
//!
//! A step can go wrong in two ways:
//!
//! - An `expect` prints a wrong output. That is a possible violation, which is stored in
//!   `Round::unmet`, and ends the round.
//! - A step fails in any other way. That is only a `Miss`: the round has not tested what it should,
//!   and does not count. `Miss::Goal` holds the reason as text.
//!
//! `self.stage` is the interface to the cluster. The stage is *broken* once the run has found a
//! problem, which ends all retries and waits for nodes. `self.names` resolves the script's
//! names for nodes, such as `old` above.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_nemesis::{Node, node_name};

use super::{
    CommandEnd, CommandOutcome, Miss, MissedStep, POLL_INTERVAL, Round, Stage, UnmetExpectation,
};
use crate::command_step::{CommandStep, Expectation};
use crate::start_step::StartStep;

/// The pause before a command is retried. Each try starts a program.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// A command that keeps running while the later steps of the round are played.
pub(super) struct BackgroundCommand {
    /// The id that `begin_command` has returned.
    id: usize,
    /// The index of the command's step in the script.
    position: usize,
    node: Node,
    is_optional: bool,
}

/// A command for which no try has succeeded.
struct FailedCommand {
    /// The outcome of the last try.
    outcome: CommandOutcome,
    /// True if some try did not exit with 0. That try may have timed out only because the host was
    /// overloaded, which the verdict takes into account. If every try exited with 0 and printed a
    /// wrong output, a slow host is no excuse.
    has_failed_try: bool,
}

impl<S: Stage> Round<'_, S> {
    /// Runs the command of a step once for each of its nodes.
    pub(super) async fn run_command(
        &mut self,
        position: usize,
        step: &CommandStep,
    ) -> Result<(), Miss> {
        for node in self.names.nodes(&step.nodes).map_err(Miss::Goal)? {
            let command = self.names.command_at(node, step).map_err(Miss::Goal)?;
            if step.within.is_none() {
                self.await_ready(node).await;
            }
            // Stop after a failed `expect` or another problem, which further commands could hide.
            if self.has_found_problem() {
                break;
            }

            if step.is_background {
                let id = self.stage.operator().begin_command(node, &command).await;
                let is_optional = step.is_optional;
                self.background.push(BackgroundCommand {
                    id,
                    position,
                    node,
                    is_optional,
                });
            } else {
                self.run_at(node, &command).await?;
            }
        }
        Ok(())
    }

    /// Waits until a node that is starting is ready, so that a command with a single try does not
    /// race with the start.
    async fn await_ready(&mut self, node: Node) {
        let deadline = Instant::now() + self.stage.recovery_limit();
        while Instant::now() < deadline && !self.stage.is_broken() {
            // A node that is not ready yet is *returning* if its fault was healed, and *starting*
            // if it has never run before.
            if !self.is_returning(node) && !self.stage.operator().is_starting(node).await {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs a command for one node, and decides whether its failure is a possible violation, a
    /// miss, or allowed by `--optional`.
    async fn run_at(&mut self, node: Node, step: &CommandStep) -> Result<(), Miss> {
        let began = Instant::now();
        let Err(FailedCommand {
            outcome,
            has_failed_try,
        }) = self.try_until_success(node, step).await
        else {
            return Ok(());
        };

        // The output is wrong if it lacks the pattern, or has it despite `--not`. So a `--not`
        // command that only exits with an error has no wrong output. It has proved nothing, and is
        // a miss.
        if let Some(expected) = step.expectation.clone()
            && is_wrong_output(&expected, &outcome.output)
            && !self.stage.is_broken()
        {
            self.unmet = Some(UnmetExpectation {
                node,
                expected,
                time: began..Instant::now(),
                is_node_running: self.stage.is_running(node),
                within: step.within,
                outcome,
                has_failed_try,
            });
            // This is a possible violation, not a miss. `self.unmet` ends the round.
            return Ok(());
        }

        if step.is_optional {
            return Ok(());
        }
        Err(describe_failure(node, &outcome))
    }

    /// Retries a command for the time of `--within`. Without that flag, there is a single try.
    async fn try_until_success(
        &mut self,
        node: Node,
        step: &CommandStep,
    ) -> Result<(), FailedCommand> {
        let deadline = Instant::now() + step.within.unwrap_or_default();
        let mut has_failed_try = false;
        loop {
            // A try may take until the deadline. But one that begins just before the deadline still
            // gets the time of a client's request. A single try gets the time that the system has
            // to recover from a fault.
            let limit = match step.within {
                Some(_) => self.stage.request_limit().max(deadline - Instant::now()),
                None => self.stage.recovery_limit(),
            };
            let id = self.stage.operator().begin_command(node, step).await;
            let outcome = self.stage.operator().end_command(id, limit).await;
            if outcome.satisfies(step) {
                return Ok(());
            }

            has_failed_try |= outcome.end != CommandEnd::Succeeded;
            if Instant::now() >= deadline || self.stage.is_broken() {
                return Err(FailedCommand {
                    outcome,
                    has_failed_try,
                });
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Stops the background commands. A command that has failed is a miss, because later steps
    /// relied on it.
    pub(super) async fn end_background(&mut self) -> Result<(), MissedStep> {
        let mut result = Ok(());
        for command in std::mem::take(&mut self.background) {
            let outcome = self
                .stage
                .operator()
                .end_command(command.id, Duration::ZERO)
                .await;
            if matches!(outcome.end, CommandEnd::Failed(_)) && !command.is_optional {
                // Report the first failure, but go on to stop the other commands.
                result = result.and(Err(MissedStep {
                    position: command.position,
                    miss: describe_failure(command.node, &outcome),
                }));
            }
        }
        result
    }

    /// Starts nodes, and waits until their processes run. Does not wait until they are ready: a
    /// node may need a later step for that, such as the start of its peers.
    pub(super) async fn start_nodes(&mut self, step: &StartStep) -> Result<(), Miss> {
        // Pair each node with the unhealed (*held*) fault that keeps it down. A node that has never
        // run has none, and `prepare_start` starts it.
        let nodes = step
            .find_nodes(&self.held_parts(), &self.unstarted, &self.names)
            .map_err(Miss::Goal)?;
        for &(node, _) in &nodes {
            if self.stage.is_running(node) {
                return Err(Miss::Goal(format!("{} is not down", node_name(node))));
            }
            let start = self.names.start_of(node, step).map_err(Miss::Goal)?;
            self.stage
                .operator()
                .prepare_start(node, &start)
                .await
                .map_err(Miss::Goal)?;
            self.unstarted.retain(|it| *it != node);
        }

        // The other nodes restart when their faults are healed, which `release` begins.
        for index in nodes.iter().filter_map(|(_, fault)| *fault) {
            self.release(index);
        }

        let deadline = Instant::now() + self.stage.recovery_limit();
        for (node, _) in nodes {
            while !self.stage.is_running(node) && !self.stage.is_broken() {
                if Instant::now() >= deadline {
                    return Err(Miss::Goal(format!("{} did not start", node_name(node))));
                }
                sleep(POLL_INTERVAL).await;
            }
            self.stage
                .operator()
                .note_started(node)
                .map_err(Miss::Goal)?;
        }
        Ok(())
    }
}

fn is_wrong_output(expected: &Expectation, output: &str) -> bool {
    let has_pattern = expected.is_in(output);
    if expected.is_negated {
        has_pattern
    } else {
        !has_pattern
    }
}

fn describe_failure(node: Node, outcome: &CommandOutcome) -> Miss {
    let mut why = format!("at {}, it {}", node_name(node), outcome.end);
    if let Some(line) = outcome.output.lines().rfind(|it| !it.trim().is_empty()) {
        why += &format!(": {line:.0$}", CommandOutcome::LINE_LENGTH_MAX);
    }
    Miss::Goal(why)
}
