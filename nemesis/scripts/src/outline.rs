//! Dry-runs a script, the steps of a scenario, before any node starts. That finds the script's
//! mistakes, and its `Outline`: everything that it needs from a system, such as a contract that
//! allows its faults.
//!
//! For example, on three nodes:
//!
//! | position | step | the dry run |
//! |---|---|---|
//! | 0 | `old = leader` | assumes that n1 leads, and notes that the nodes must report a leader |
//! | 1 | `partition old` | notes a partition of n1 from 1 ms on |
//! | 2 | `await failover` | notes that one node is away during a wait |
//! | 3 | `kill follower --for 0s` | assumes that n2 leads, and notes a kill of n3 from 3 to 4 ms |
//! | 4 | `heal old` | ends the partition at 4 ms, so the contract must allow it together with the kill |
//!
//! The nodes behind a name such as `old` are known only in a real round. Here names get different
//! nodes where they can, which is the worst case for a contract. A node is *away* if it is down,
//! paused or cut off.
//!
//! This file takes the steps, and binds their names. The module `faults` takes the steps that begin
//! and end faults, and `waits` the steps `await`.

mod faults;
mod waits;

use tribunal_nemesis::schedule::ScheduledFault;
use tribunal_nemesis::{Node, node_name};

#[cfg(test)]
pub(crate) use self::faults::planned_cuts;
use crate::command_step::CommandStep;
use crate::fault_step::FaultStep;
use crate::heal::{FaultFilter, HeldPart};
use crate::names::{Naming, NodeChoice, RoundNames};
use crate::start_step::StartStep;
use crate::{Script, Step};

/// The offset at which choices such as `any` begin among their candidates. Real rounds vary it to
/// hit different nodes, but the dry run needs no variety.
const FIRST_TURN: usize = 0;

const MAY_BE_SKIPPED: &str =
    "this needs a fault that may be skipped; remove the --within of that one";

/// The needs of a script. Each entry of a list begins with the position of its step.
#[derive(Debug, Default)]
pub struct Outline {
    /// The faults, with made-up times. They overlap here if they can overlap in a round.
    pub faults: Vec<(usize, ScheduledFault)>,
    /// A node of each service that must report its leader.
    pub leaders: Vec<(usize, Node)>,
    /// The nodes that must have clients.
    pub asked_nodes: Vec<(usize, Node)>,
    /// The faults under which a step `await survivors` expects all other nodes to serve.
    pub survived: Vec<(usize, ScheduledFault)>,
    /// The commands and the starts, once for each of their nodes.
    pub commands: Vec<(usize, (Node, CommandStep))>,
    pub starts: Vec<(usize, (Node, StartStep))>,
    /// The nodes whose logs must be followed.
    pub logs: Vec<(usize, Node)>,
    /// The largest number of nodes that are away during a wait that is not optional. `shrink` tries
    /// a smaller cluster only if that would still have a majority in each wait.
    pub most_away_in_a_wait: usize,
}

/// A mistake in a script, with the position of its step.
#[derive(Debug)]
pub struct WrongStep {
    pub position: usize,
    pub why: String,
}

/// The state of a round, as far as it can be known without a cluster.
struct DryRun<'a> {
    steps: &'a [Step],
    node_count: Node,
    /// True if every fault has `--at`.
    has_only_timed_faults: bool,
    /// False between the steps `load off` and `load on`, which pause the clients.
    is_load_on: bool,
    /// The nodes behind each name that is bound so far.
    names: RoundNames,
    /// The node that is assumed to lead. Any fault, heal, start or command may change the leader,
    /// and clears this.
    leader: Option<Node>,
    /// The faults without `--for` that no step has healed yet. Each has its `index` in
    /// `outline.faults`.
    held: Vec<HeldPart<'a>>,
    /// The nodes that the script lists as `down`, and that no `start` step has started yet.
    unstarted: Vec<Node>,
    outline: Outline,
}

impl Outline {
    pub fn of(script: &Script, node_count: Node) -> Result<Outline, WrongStep> {
        let steps = &script.steps;
        let mut run = DryRun {
            steps,
            node_count,
            has_only_timed_faults: steps
                .iter()
                .filter_map(Step::fault)
                .all(|it| it.at.is_some()),
            names: RoundNames::new(steps, node_count),
            is_load_on: true,
            leader: None,
            held: Vec::new(),
            unstarted: script.down.clone(),
            outline: Outline::default(),
        };

        for position in 0..steps.len() {
            run.take_with_roles(position)
                .map_err(|why| WrongStep { position, why })?;
        }

        if let Some(name) = run.unstarted.pop().map(node_name) {
            let why = format!(
                "{name} begins down, and all nodes must work in the end; add `start {name}`"
            );
            let position = steps.len().saturating_sub(1);
            return Err(WrongStep { position, why });
        }
        Ok(run.outline)
    }
}

impl<'a> DryRun<'a> {
    /// Takes a step. A *role* in it, such as `follower` in `kill follower`, acts as a name that is
    /// bound just before the step, and unbound after it.
    fn take_with_roles(&mut self, position: usize) -> Result<(), String> {
        let roles = self.names.implied_by(&self.steps[position]);
        roles
            .iter()
            .try_for_each(|role| self.bind_name(position, role))?;
        self.take_step(position)?;
        self.names.forget(&roles);

        if self.steps[position].is_action() {
            self.leader = None;
        }
        Ok(())
    }

    fn take_step(&mut self, position: usize) -> Result<(), String> {
        match &self.steps[position] {
            Step::Name(naming) => self.bind_name(position, naming),
            Step::Fault(step) => self.start_fault(position, step),
            Step::Heal(filter) => {
                let healed = filter.find_healed(&self.held, &self.names)?;
                self.end_faults(position, &healed);
                Ok(())
            }
            Step::Await(wait) => self.check_wait(position, wait),
            Step::Command(step) => self.add_command(position, step),
            Step::Start(step) => self.start_nodes(position, step),
            Step::LoadOff => self.switch_load(false),
            Step::LoadOn => self.switch_load(true),
            Step::Contention(_) => self.require_load(),
            Step::Sleep(_) => Ok(()),
            // `sleep 20% of old` and `hold 2s` measure their time by an earlier fault.
            Step::SleepShare(_, filter) => self.require_earlier_fault(position, filter),
            Step::Hold(_) => self.require_earlier_fault(position, &FaultFilter::default()),
        }
    }

    fn switch_load(&mut self, is_on: bool) -> Result<(), String> {
        if std::mem::replace(&mut self.is_load_on, is_on) == is_on {
            return Err(
                "expected `load off` and `load on` in turn; each round begins with the load on"
                    .to_owned(),
            );
        }
        Ok(())
    }

    fn require_load(&self) -> Result<(), String> {
        if !self.is_load_on {
            return Err("this needs the clients; put `load on` before it".to_owned());
        }
        Ok(())
    }

    /// Takes a step such as `old = leader`: chooses nodes, and binds the name to them.
    fn bind_name(&mut self, position: usize, naming: &Naming) -> Result<(), String> {
        let candidates = self.names.candidates(naming, &self.away())?;

        let mut leader = None;
        if naming.choice.needs_leader() {
            leader = self.assume_leader(naming, &candidates);
            // Any candidate identifies the service that must report its leader.
            self.outline.leaders.push((position, candidates[0]));
            // `leader or any` takes any node if none leads, so it does not wait for a leader.
            if !naming.or_any {
                self.note_needed_wait();
            }
        }

        let nodes = self.choose_nodes(naming, candidates, leader);
        if nodes.is_empty() {
            return Err("no follower is left; heal some nodes, or add --nodes".to_owned());
        }
        self.names.bind(&naming.name, nodes)
    }

    /// Returns the node that is assumed to lead, for a name that depends on the leader.
    fn assume_leader(&mut self, naming: &Naming, candidates: &[Node]) -> Option<Node> {
        // A step such as `leader except n1` waits until one of its candidates leads.
        if naming.choice == NodeChoice::Leader {
            self.leader.take_if(|leader| !candidates.contains(leader));
        }
        // Keep an earlier assumption, so that `leader` and a later `follower` differ.
        if self.leader.is_none() {
            self.leader = self.names.pick(candidates.to_vec(), 1, FIRST_TURN).pop();
        }
        self.leader
    }

    /// Returns the candidates that the name gets.
    fn choose_nodes(
        &mut self,
        naming: &Naming,
        candidates: Vec<Node>,
        leader: Option<Node>,
    ) -> Vec<Node> {
        // `follower or any` takes any node while none leads. So a single candidate is enough, even
        // if the dry run has assumed that it leads.
        let is_follower_or_any = naming.or_any && naming.choice == NodeChoice::Follower;
        if is_follower_or_any && candidates.len() == 1 {
            return candidates;
        }
        self.names
            .choose(naming.choice, candidates, leader, FIRST_TURN)
    }

    fn require_started(&self, nodes: &[Node]) -> Result<(), String> {
        match nodes.iter().find(|it| self.unstarted.contains(it)) {
            Some(node) => Err(format!(
                "{0} begins down; put `start {0}` before it",
                node_name(*node)
            )),
            None => Ok(()),
        }
    }

    fn add_command(&mut self, position: usize, step: &CommandStep) -> Result<(), String> {
        for node in self.names.nodes(&step.nodes)? {
            let command = self.names.command_at(node, step)?;
            self.outline.commands.push((position, (node, command)));
        }
        Ok(())
    }

    /// Fails unless `filter` selects a fault before `position`, and the latest such fault is
    /// certain to have begun. The default filter selects any fault.
    fn require_earlier_fault(&self, position: usize, filter: &FaultFilter) -> Result<(), String> {
        let mut earlier = self.steps[..position].iter().filter_map(Step::fault);
        let latest = earlier.rfind(|step| filter.selects(step));
        if latest.is_some_and(FaultStep::may_be_skipped) {
            return Err(MAY_BE_SKIPPED.to_owned());
        }
        match latest {
            Some(step) if step.at.is_none() => Ok(()),
            _ => Err("expected its fault in an earlier step, without --at".to_owned()),
        }
    }

    /// Counts the nodes that are away during a wait that the round cannot do without.
    fn note_needed_wait(&mut self) {
        self.outline.most_away_in_a_wait = self.outline.most_away_in_a_wait.max(self.away().len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_that_cannot_work_is_found_without_a_cluster() {
        for (script, position, remedy) in [
            ("kill old", 0, "`old = any`"),
            ("new = any; kill next", 1, "named new"),
            ("a = any; a = any", 1, "already bound"),
            ("a = any 2; kill a; b = any 2", 2, "too few nodes"),
            ("a = any; kill a; pause a", 2, "kill of step 2"),
            ("kill n1 --for 1s; heal n1", 1, "no --for"),
            ("kill n1; heal n1,n2", 1, "earlier fault"),
            (
                "boss = any; kill boss; pause n3; heal bos",
                3,
                "try `heal kill boss` or `heal pause n3`",
            ),
            ("kill n4", 0, "n1 to n3"),
            ("pause n1 --cut reset", 0, "partition"),
            ("partition n3 --link n1,n2", 0, "an end of a --link"),
            ("partition n1,n2; heal n1", 1, "`heal partition n1,n2`"),
            ("a = any 2; b = any 2; kill a,b", 2, "in common"),
            ("a = any; kill a; heal n1", 2, "`heal kill a`"),
            ("await failover", 0, "`kill leader`"),
            ("upgrade n1; upgrade n2", 1, "in the way"),
            ("pause n1; start n1", 1, "`kill n1`"),
            ("kill n1,n2 --after sync; start n1", 1, "together"),
            ("kill n1; await leader at n1", 1, "too few"),
            ("a = all; run n1 -- join {address@a}", 1, "one node"),
            ("old = n2; run n1 -- ls {data@olf}", 1, "named `olf`"),
            ("load on", 0, "in turn"),
            ("load off; kill n1; await failover", 2, "`load on`"),
            ("load off; load contention 9ms", 1, "`load on`"),
            ("hold 1s", 0, "earlier step"),
            ("kill n1 --within 0s --optional; hold 1s", 1, "skipped"),
            (
                "kill n1 --within 0s --optional; await survivors",
                1,
                "skipped",
            ),
            ("a = all; await 1 request at a", 1, "one node"),
            ("kill n1; await effect --escalate 5%", 1, "strength"),
            ("await survivors", 0, "one fault"),
            (
                "kill n2 --for 9s --at 0s; kill n1; await survivors",
                2,
                "--at",
            ),
            ("kill n2 --for 9s --at 5s; await effect", 1, "--at"),
        ] {
            let steps = Vec::from_iter(script.split(';').map(|it| it.parse().unwrap()));
            let wrong = Outline::of(&Script::generated("test", steps), 3).unwrap_err();
            assert_eq!(wrong.position, position, "{script}");
            assert!(wrong.why.contains(remedy), "{script}: {}", wrong.why);
        }
    }
}
