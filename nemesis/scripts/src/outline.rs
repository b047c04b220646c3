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
//! nodes where they can, which is the worst case for a contract. A *role* is a word such as
//! `follower` that a step uses without naming it first.
//!
//! A node is *away* if it is down, paused or cut off. A *held* fault has no `--for`, and lasts
//! until a later step heals it. A *timed* fault starts in the background, at its `--at`.

use std::time::Duration;

use tribunal_nemesis::schedule::{NodePair, ScheduledFault};
use tribunal_nemesis::{FaultKind, Node, node_name};

use crate::absence::Topology;
use crate::command_step::CommandStep;
use crate::fault_step::FaultStep;
use crate::heal::{FaultFilter, HeldPart, planned_nodes, split_for_heals};
use crate::names::{Naming, NodeChoice, RoundNames};
use crate::start_step::StartStep;
use crate::wait::{Condition, Wait};
use crate::{Script, Step};

/// The duration of every step in the dry run. Only the order matters.
const STEP_TIME: Duration = Duration::from_millis(1);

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
    /// True if every fault has `--at`. Their real times then show how they overlap, and are kept.
    has_only_timed_faults: bool,
    /// False between the steps `load off` and `load on`, which pause the clients.
    is_load_on: bool,
    /// The nodes behind each name that is bound so far.
    names: RoundNames,
    /// The node that is assumed to lead. Any fault, heal, start or command may change the leader,
    /// and clears this.
    leader: Option<Node>,
    /// The held faults that are not healed yet. Each has its `index` in `outline.faults`.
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
    /// Takes a step, with the roles that it mentions bound only for that step.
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
        let nodes = self.names.candidates(naming, &self.away())?;

        let mut leader = None;
        if naming.choice.needs_leader() {
            // Keep the assumed leader, so that `leader` and a later `follower` differ. But if the
            // step asks for the leader and its candidates lack that node, assume that one of them
            // leads.
            let chooses_leader = naming.choice == NodeChoice::Leader;
            let assumed = self
                .leader
                .filter(|it| !chooses_leader || nodes.contains(it));
            leader = assumed.or_else(|| self.names.pick(nodes.clone(), 1, FIRST_TURN).pop());
            self.leader = leader;
            // Any candidate identifies the service that must report its leader.
            self.outline.leaders.push((position, nodes[0]));
            // `leader or any` takes any node if none leads, so it does not wait for a leader.
            if !naming.or_any {
                self.note_needed_wait();
            }
        }

        // `follower or any` with a single candidate takes that node. `choose` would find none if
        // that node is assumed to lead, but in a real round it may not lead at all.
        let is_follower_or_any = naming.or_any && naming.choice == NodeChoice::Follower;
        let nodes = if is_follower_or_any && nodes.len() == 1 {
            nodes
        } else {
            self.names.choose(naming.choice, nodes, leader, FIRST_TURN)
        };
        if nodes.is_empty() {
            return Err("no follower is left; heal some nodes, or add --nodes".to_owned());
        }
        self.names.bind(&naming.name, nodes)
    }

    /// Checks that a step's fault can begin, and adds it to the outline.
    fn start_fault(&mut self, position: usize, step: &'a FaultStep) -> Result<(), String> {
        let mut fault = self.names.fault(step)?;
        let is_timed = step.at.is_some();
        // A fault that needs its nodes to itself, such as a kill, needs them running. A partition
        // does not.
        if fault.fault.claims_nodes() && !is_timed {
            self.require_started(&planned_nodes(&fault, self.node_count))?;
        }
        // A `--quiet` fault begins with a last write by the clients.
        if fault.quiet {
            self.require_load()?;
        }

        // A fault would wait in vain for a held fault that is in its way, because the heal comes
        // only in a later step. A timed fault waits in the background, so that step can still come.
        let is_in_the_way =
            |(_, held): &&(usize, ScheduledFault)| must_wait_for(&fault, held, self.node_count);
        if !is_timed && let Some((earlier, other)) = self.held_faults().find(is_in_the_way) {
            let (kind, number) = (other.fault, earlier + 1);
            return Err(format!(
                "the {kind} of step {number} is in the way; heal it first"
            ));
        }

        // Replace the times by the order of the steps. A held or timed fault lasts until it is
        // healed, or to the end.
        if !self.has_only_timed_faults {
            fault.at = STEP_TIME * position as u32;
            fault.lasts = STEP_TIME;
            if step.is_held() || is_timed {
                fault.lasts *= self.steps.len() as u32;
            }
        }
        // If later steps heal the nodes separately, the fault becomes one part for each node.
        for part in split_for_heals(fault, self.steps, position, self.node_count) {
            if step.is_held() {
                self.held.push(HeldPart {
                    index: self.outline.faults.len(),
                    step,
                    nodes: planned_nodes(&part, self.node_count),
                });
            }
            self.outline.faults.push((position, part));
        }
        Ok(())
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

    /// Heals the held faults with these indices in `outline.faults`, at the step at `position`.
    fn end_faults(&mut self, position: usize, indices: &[usize]) {
        for held in self.held.extract_if(.., |it| indices.contains(&it.index)) {
            let (_, fault) = &mut self.outline.faults[held.index];
            fault.lasts = STEP_TIME * position as u32 - fault.at;
        }
    }

    fn add_command(&mut self, position: usize, step: &CommandStep) -> Result<(), String> {
        for node in self.names.nodes(&step.nodes)? {
            let command = self.names.command_at(node, step)?;
            self.outline.commands.push((position, (node, command)));
        }
        Ok(())
    }

    /// Takes a `start` step. Each of its nodes is down under a held fault, which the step ends, or
    /// has never run.
    fn start_nodes(&mut self, position: usize, step: &StartStep) -> Result<(), String> {
        for (node, fault) in step.find_nodes(&self.held, &self.unstarted, &self.names)? {
            let mut start = self.names.start_of(node, step)?;
            // A node that has never run has no disk to lose.
            start.is_empty &= fault.is_some();
            self.outline.starts.push((position, (node, start)));

            self.end_faults(position, fault.as_slice());
            self.unstarted.retain(|it| *it != node);
        }
        Ok(())
    }

    /// Records what the nodes of a wait, such as `old` in `await 3 requests at old`, must provide:
    /// logs, a leader's report, or clients.
    fn add_awaited_nodes(&mut self, position: usize, wait: &Wait) -> Result<(), String> {
        let (needs, nodes) = match (wait.condition, wait.at.as_deref()) {
            (Condition::Log(_), at) => (
                &mut self.outline.logs,
                self.names.nodes(at.unwrap_or("all"))?,
            ),
            (Condition::Leader, at) => {
                let nodes = self
                    .names
                    .candidates(&Naming::leader_among(at), &self.away())?;
                (&mut self.outline.leaders, nodes)
            }
            (_, None) => return Ok(()),
            // These conditions need no clients at the nodes, so only check the names.
            (Condition::WriteTraffic | Condition::Send | Condition::CatchUp, Some(at)) => {
                return self.names.nodes(at).map(drop);
            }
            (Condition::Writes(_), Some(at)) => {
                (&mut self.outline.asked_nodes, self.names.nodes(at)?)
            }
            (_, Some(at)) => (
                &mut self.outline.asked_nodes,
                vec![self.names.one_node(at)?],
            ),
        };
        needs.extend(nodes.into_iter().map(|node| (position, node)));
        Ok(())
    }

    fn check_wait(&mut self, position: usize, wait: &Wait) -> Result<(), String> {
        if wait.condition.needs_load() {
            self.require_load()?;
        }
        self.add_awaited_nodes(position, wait)?;
        if !wait.is_optional {
            self.note_needed_wait();
        }

        if wait.condition == Condition::Failover
            && !self.steps[..position].iter().any(Step::is_action)
        {
            return Err(
                "no earlier step can cause a failover; put `kill leader` before it".to_owned(),
            );
        }
        if wait.condition == Condition::Effect {
            self.check_await_effect(position, wait)?;
        }
        if wait.condition == Condition::Survivors {
            self.check_await_survivors(position)?;
        }
        Ok(())
    }

    /// Checks a step `await effect`, which waits until the latest fault has had an effect.
    fn check_await_effect(&self, position: usize, wait: &Wait) -> Result<(), String> {
        self.require_earlier_fault(position, &FaultFilter::default())?;
        let (_, mut latest) = self.outline.faults[self.outline.faults.len() - 1].clone();
        // `--escalate` starts the fault again with another strength, which must be valid too.
        latest.strength = wait.escalate.or(latest.strength);
        latest.checked(self.node_count.into())?;
        Ok(())
    }

    /// Checks a step `await survivors`, and records its fault. The step tests the contract's
    /// promise for one fault. So no other fault may interfere, and all nodes must have been
    /// started.
    fn check_await_survivors(&mut self, position: usize) -> Result<(), String> {
        let has_timed = self.steps[..position].iter().any(Step::is_timed);
        // This fails unless the list is empty.
        self.require_started(&self.unstarted)?;
        let ([HeldPart { index, step, .. }], false) = (&self.held[..], has_timed) else {
            return Err("expected exactly one fault in place, and none with --at".to_owned());
        };
        if step.may_be_skipped() {
            return Err(MAY_BE_SKIPPED.to_owned());
        }
        let (_, fault) = self.outline.faults[*index].clone();
        self.outline.survived.push((position, fault));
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

    /// Returns the nodes that are not started yet, or that the held faults keep away.
    fn away(&self) -> Vec<Node> {
        let mut topology = Topology::default();
        topology.down.extend(&self.unstarted);
        for held in &self.held {
            let (_, fault) = &self.outline.faults[held.index];
            topology.add(fault, &held.nodes, planned_cuts(fault, self.node_count));
        }
        topology.away(self.node_count)
    }

    fn held_faults(&self) -> impl Iterator<Item = &(usize, ScheduledFault)> {
        self.held.iter().map(|it| &self.outline.faults[it.index])
    }
}

/// Returns whether `fault` cannot begin until `held` is healed.
fn must_wait_for(fault: &ScheduledFault, held: &ScheduledFault, node_count: Node) -> bool {
    // A node with slow links or a wrong clock can still be killed, paused or cut off.
    let is_held_mild = held.fault.treats_traffic() || held.fault == FaultKind::Clock;
    if is_held_mild && fault.fault.info().takes_nodes_away {
        return false;
    }

    // Only one upgrade may be in place at a time, even on different nodes.
    let are_upgrades = [fault.fault, held.fault] == [FaultKind::Upgrade; 2];
    are_upgrades || fault.conflicts_with(held, node_count)
}

/// Returns the links that a partition will cut: those that it lists, or those between its targets
/// and all other nodes. The shapes `bridge` and `majorities-ring` have no two sides. They cut no
/// node off, so their links are left out.
pub(crate) fn planned_cuts(fault: &ScheduledFault, node_count: Node) -> Vec<(Node, Node)> {
    let mut cuts = Vec::from_iter(
        fault
            .links
            .iter()
            .map(|NodePair(one, other)| (*one, *other)),
    );
    if fault.shape.is_some_and(|it| it.has_sides()) {
        let side = planned_nodes(fault, node_count);
        for other in (1..=node_count).filter(|it| !side.contains(it)) {
            cuts.extend(side.iter().map(|own| (*own, other)));
        }
    }
    cuts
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
