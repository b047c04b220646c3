//! Plays one round of a script, the steps of a scenario: takes the steps, and then heals all
//! faults.
//!
//! ```text
//! old = leader             a naming: binds `old` to nodes for the rest of the round
//! partition old            a held fault: it has no `--for`, and lasts until a `heal`
//! await failover           a wait
//! kill follower --for 0s   a role: `follower` is bound only for this step
//! heal old
//! ```
//!
//! A step does what it says, or it *misses*, and its round does not count as a test of the
//! scenario. No other node replaces a target. A `Miss` says why a step missed. Its usual variant,
//! `Miss::Goal`, holds any reason as text. A node is *away* while it is down, paused or cut off.
//!
//! | module | holds |
//! |---|---|
//! | `faults` | starts and heals faults, and tracks the nodes that are away |
//! | `naming` | chooses the nodes for a name or a role |
//! | `waits`, `leaders`, `effects` | `await` |
//! | `operator` | `run`, `expect`, `maintenance` and `start` |
//! | `ending` | cleans up after the steps, and decides whether the round counts |
//! | `stage` | the interface to a cluster that these modules need |
//!
//! This player injects all faults of a workload. Scenarios, timed schedules, soaks and users only
//! write scripts. The player sees the cluster through the trait `Stage`, so its tests need no
//! processes.

mod effects;
mod ending;
mod faults;
mod leaders;
mod naming;
mod operator;
mod stage;
#[cfg(test)]
mod tests;
mod waits;

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tribunal_nemesis::Node;

use self::faults::StartedFault;
use self::leaders::KnownLeaders;
use self::operator::BackgroundCommand;
pub use self::stage::{CommandEnd, CommandOutcome, Miss, Operator, Stage, UnmetExpectation};
use crate::heal::{FaultFilter, HeldPart};
use crate::names::RoundNames;
use crate::wait::Condition;
use crate::{Script, Step};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The pause between two probes for the leader. It is longer, because a probe may start a program
/// for each node.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The order in which `any` chooses nodes. The choice begins at the index `turn`, which the caller
/// raises from round to round, so that different nodes are chosen.
pub struct NodeOrder {
    pub nodes: Vec<Node>,
    pub turn: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissedStep {
    pub position: usize,
    pub miss: Miss,
}

/// The state of one round of a script while it is played.
struct Round<'a, S: Stage> {
    stage: &'a mut S,
    steps: &'a [Step],
    order: &'a NodeOrder,
    /// The nodes to which names such as `old` are bound.
    names: RoundNames,
    faults: Vec<StartedFault<'a>>,
    /// The faults that were skipped, as `--within` with `--optional` allows. A later `heal` may
    /// still name them.
    skipped: Vec<HeldPart<'a>>,
    /// The commands of `run --background` steps.
    background: Vec<BackgroundCommand>,
    /// The nodes that the script lists as `down`, and that no `start` step has started yet.
    unstarted: Vec<Node>,
    leaders: KnownLeaders,
    /// A guard that holds the clients back, from `load off` until it is dropped.
    load_pause: Option<S::LoadPause>,
    /// A failed `expect`. It is a violation only if all earlier steps turn out to have done what
    /// they say.
    unmet: Option<UnmetExpectation>,
}

/// Plays one round. Returns `Ok` if the round counts, or if it has found a violation.
pub async fn play(
    script: &Script,
    order: &NodeOrder,
    stage: &mut impl Stage,
) -> Result<(), MissedStep> {
    let mut round = Round {
        stage,
        steps: &script.steps,
        order,
        names: RoundNames::new(&script.steps, order.nodes.len() as Node),
        faults: Vec::new(),
        skipped: Vec::new(),
        background: Vec::new(),
        unstarted: script.down.clone(),
        leaders: KnownLeaders::default(),
        load_pause: None,
        unmet: None,
    };

    let steps_result = round.take_steps().await;
    round.end(steps_result).await
}

/// Waits until one of these nodes reports that it leads.
pub async fn await_leader(stage: &impl Stage, among: &[Node], limit: Duration) -> Option<Node> {
    let deadline = Instant::now() + limit;
    while Instant::now() < deadline && !stage.is_broken() {
        if let Some(leader) = stage.leader_among(among).await {
            return Some(leader);
        }
        sleep(LEADER_POLL_INTERVAL).await;
    }
    None
}

/// Runs a step, and gives it up when the time of the run is over.
async fn run_until<T>(deadline: Option<Instant>, step: impl Future<Output = T>) -> Result<T, Miss> {
    match deadline {
        Some(deadline) => timeout_at(deadline, step).await.or(Err(Miss::NoTime)),
        None => Ok(step.await),
    }
}

/// Returns whether a miss of this step may be a violation. `await survivors`, `await failover` and
/// `await service` test the contract's promise to serve without some nodes, unless `--within`
/// replaces the promised time. Such a step gets its full time, even past the run's deadline.
fn miss_may_be_violation(step: &Step) -> bool {
    let Step::Await(wait) = step else {
        return false;
    };
    let tests_promise = matches!(
        wait.condition,
        Condition::Survivors | Condition::Failover | Condition::Service
    );
    tests_promise && wait.within.is_none()
}

impl<'a, S: Stage> Round<'a, S> {
    /// Takes the steps in order, until one misses or a problem is found.
    async fn take_steps(&mut self) -> Result<(), MissedStep> {
        // A *timed* fault starts in the background, at its `--at`. The nemesis gives a late one up
        // when the next is due, so it must know them all. Consecutive timed faults therefore form
        // one group. Every other step is a group by itself.
        let groups = self.steps.chunk_by(|a, b| a.is_timed() && b.is_timed());

        let mut position = 0;
        for group in groups {
            for begun in position..position + group.len() {
                self.stage.note_step(begun);
            }

            let deadline = if miss_may_be_violation(&group[0]) {
                None
            } else {
                self.stage.deadline()
            };
            let taken = run_until(deadline, self.take_with_roles(position, group)).await;
            taken
                .flatten()
                .map_err(|miss| MissedStep { position, miss })?;
            if self.has_found_problem() {
                break;
            }
            position += group.len();
        }
        Ok(())
    }

    /// Takes a step or a group of timed faults, with the roles that they mention bound only
    /// meanwhile.
    async fn take_with_roles(&mut self, position: usize, group: &'a [Step]) -> Result<(), Miss> {
        // An *action* is a fault, a heal, a start or a command. A node may log its reaction before
        // the action's step is over. So start watching now for the lines that the `await log` steps
        // after this group expect. A script may also begin with such steps, before any action.
        if position == 0 || group[0].is_action() {
            let last_of_group = position + group.len() - 1;
            self.watch_logs_from(last_of_group);
        }

        let mut roles = Vec::new();
        for step in group {
            for role in self.names.implied_by(step) {
                self.name(&role).await?;
                roles.push(role);
            }
        }
        // A fault or a command may depose the leader. A later `await failover` must know which node
        // that was, so this may have to ask the nodes.
        if matches!(group[0], Step::Fault(_) | Step::Command(_)) {
            self.note_former_leader(position).await;
        }

        self.perform(position, group).await?;
        self.names.forget(&roles);
        Ok(())
    }

    /// Carries out one step, or starts a group of timed faults.
    async fn perform(&mut self, position: usize, group: &'a [Step]) -> Result<(), Miss> {
        match &group[0] {
            Step::Name(naming) => self.name(naming).await?,
            Step::Fault(step) if step.at.is_some() => self.start_timed(position, group)?,
            Step::Fault(step) => {
                let fault = self.names.fault(step).map_err(Miss::Goal)?;
                self.start_fault(position, step, fault).await?;
            }
            Step::Heal(filter) => self.heal(filter)?,
            Step::Await(wait) => match self.wait(wait).await {
                Err(miss) if !wait.is_optional => return Err(miss),
                _ => {}
            },
            Step::Command(step) => self.run_command(position, step).await?,
            Step::Start(step) => self.start_nodes(step).await?,
            Step::LoadOff => self.load_pause = Some(self.stage.pause_load().await?),
            Step::LoadOn => self.load_pause = None,
            // `load contention 20ms` adds clients that race for the same keys.
            Step::Contention(gap) => self.stage.begin_contention(*gap),
            Step::Sleep(time) => sleep(*time).await,
            // `sleep 20% of old` sleeps for a fifth of the time that the fault on `old` has lasted.
            Step::SleepShare(percent, filter) => {
                let age = self.latest(filter).began.elapsed();
                sleep(age * u32::from(*percent) / 100).await;
            }
            // `hold 2s` sleeps until the latest fault has lasted 2 s.
            Step::Hold(age) => sleep_until(self.latest(&FaultFilter::default()).began + *age).await,
        }
        Ok(())
    }

    /// Returns whether an `expect` has failed, or the run has found another problem. Further steps
    /// could only hide it.
    fn has_found_problem(&self) -> bool {
        self.unmet.is_some() || self.stage.is_broken()
    }

    fn node_count(&self) -> Node {
        self.order.nodes.len() as Node
    }
}
