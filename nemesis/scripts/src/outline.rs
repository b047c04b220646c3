//! Goes through a script without a cluster, to find its mistakes and all that it needs of a system.
//!
//! Nobody knows yet which nodes the names will get. Here they get different ones where they can, which
//! is the worst case for a contract.

use std::time::Duration;

use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, Node};

use crate::Step;
use crate::fault_order::parse_nodes;
use crate::fault_step::FaultStep;
use crate::names::{Naming, NodeChoice, RoundNames};
use crate::step::FaultFilter;
use crate::wait::{Condition, Wait};

/// The length of every step. Only the order matters.
const STEP_TIME: Duration = Duration::from_millis(1);

/// Each entry of a list begins with the position of its step.
#[derive(Debug, Default)]
pub struct Outline {
    /// Faults overlap here if they can overlap in a round.
    pub faults: Vec<(usize, ScheduledFault)>,
    /// A node of each service that must report its leader.
    pub leaders: Vec<(usize, Node)>,
    /// The nodes that must have clients.
    pub asked_nodes: Vec<(usize, Node)>,
    /// The faults under which all other nodes must serve.
    pub survived: Vec<(usize, ScheduledFault)>,
    /// The most nodes that are away during a wait that the round needs.
    pub most_away_in_a_wait: usize,
}

#[derive(Debug)]
pub struct WrongStep {
    pub position: usize,
    pub why: String,
}

struct DryRun<'a> {
    steps: &'a [Step],
    node_count: Node,
    has_only_timed_faults: bool,
    is_load_on: bool,
    names: RoundNames,
    /// The nodes that have a name, or that a step mentions.
    used: Vec<Node>,
    /// The faults that wait for their heal, each with its index in the outline.
    held: Vec<(usize, &'a FaultStep)>,
    outline: Outline,
}

impl Outline {
    pub fn of(steps: &[Step], node_count: Node) -> Result<Outline, WrongStep> {
        let faults = || steps.iter().filter_map(Step::fault);
        let mentioned = faults().flat_map(|it| parse_nodes(it.target()).unwrap_or_default());
        let mut run = DryRun {
            steps,
            node_count,
            has_only_timed_faults: faults().all(|it| it.at.is_some()),
            names: RoundNames::new(node_count),
            used: mentioned.collect(),
            is_load_on: true,
            held: Vec::new(),
            outline: Outline::default(),
        };

        for position in 0..steps.len() {
            run.take(position)
                .map_err(|why| WrongStep { position, why })?;
        }
        Ok(run.outline)
    }
}

impl<'a> DryRun<'a> {
    fn take(&mut self, position: usize) -> Result<(), String> {
        match &self.steps[position] {
            Step::Name(naming) => {
                let nodes = self.choose(position, naming)?;
                self.names.bind(&naming.name, nodes)
            }
            Step::Start(step) => self.start(position, step),
            Step::Heal(filter) => self.heal(position, filter),
            Step::Await(wait) => self.check_wait(position, wait),
            Step::LoadOff => self.switch_load(false),
            Step::LoadOn => self.switch_load(true),
            Step::Sleep(_) => Ok(()),
            Step::SleepShare(_, filter) => self.find_latest(position, filter).map(drop),
            Step::Hold(_) => self
                .find_latest(position, &FaultFilter::default())
                .map(drop),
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

    fn choose(&mut self, position: usize, naming: &Naming) -> Result<Vec<Node>, String> {
        let mut nodes = self.names.candidates(naming, &self.away())?;
        nodes.sort_by_key(|node| self.used.contains(node));

        match naming.choice {
            NodeChoice::Leader => {
                nodes.truncate(1);
                self.outline.leaders.push((position, nodes[0]));
                self.note_needed_wait();
            }
            NodeChoice::Any(count) => nodes.truncate(count),
            NodeChoice::All => {}
        }
        self.used.extend(&nodes);
        Ok(nodes)
    }

    fn start(&mut self, position: usize, step: &'a FaultStep) -> Result<(), String> {
        let mut names = self.names.clone();
        if let Some(naming) = Naming::implied_by(step) {
            names.bind(&naming.name, self.choose(position, &naming)?)?;
        }
        let mut fault = names.fault(step)?;
        if fault.quiet {
            self.require_load()?;
        }

        // A later step may free the nodes of a timed fault. Slow links or a wrong clock leave a node free.
        let is_in_the_way = |(_, other): &&(usize, ScheduledFault)| {
            let leaves_node_free = other.fault.is_on_packets() || other.fault == FaultKind::Clock;
            step.at.is_none()
                && !(leaves_node_free && fault.fault.info().takes_nodes_away)
                && fault.conflicts_with(other, self.node_count)
        };
        if let Some((earlier, other)) = self.held_faults().find(is_in_the_way) {
            let (kind, number) = (other.fault, earlier + 1);
            return Err(format!(
                "the {kind} of step {number} is in the way; heal it first"
            ));
        }

        if !self.has_only_timed_faults {
            fault.at = STEP_TIME * position as u32;
            fault.lasts = STEP_TIME;
            if step.is_held() || step.at.is_some() {
                fault.lasts *= self.steps.len() as u32;
            }
        }
        if step.is_held() {
            self.held.push((self.outline.faults.len(), step));
        }
        self.outline.faults.push((position, fault));
        Ok(())
    }

    fn heal(&mut self, position: usize, filter: &FaultFilter) -> Result<(), String> {
        let in_place = Vec::from_iter(self.held.iter().map(|(_, step)| *step));
        let mut healed = Vec::new();
        for (index, step) in self.held.extract_if(.., |(_, step)| filter.selects(step)) {
            let (_, fault) = &mut self.outline.faults[index];
            fault.lasts = STEP_TIME * position as u32 - fault.at;
            healed.push(step);
        }

        if !filter.is_covered_by(&healed) {
            return Err(explain_wrong_heal(filter, &in_place));
        }
        Ok(())
    }

    fn check_wait(&mut self, position: usize, wait: &Wait) -> Result<(), String> {
        if wait.condition != Condition::Effect {
            self.require_load()?;
        }

        let asked = match (&wait.at, wait.condition) {
            (Some(at), Condition::Writes(_)) => self.names.nodes(at)?,
            (Some(at), Condition::WriteTraffic) => {
                // These need no clients.
                self.names.nodes(at)?;
                Vec::new()
            }
            (Some(at), _) => vec![self.names.one_node(at)?],
            (None, _) => Vec::new(),
        };
        let asked = asked.into_iter().map(|node| (position, node));
        self.outline.asked_nodes.extend(asked);
        if !wait.is_optional {
            self.note_needed_wait();
        }

        if wait.condition == Condition::Effect {
            let mut latest = self.find_latest(position, &FaultFilter::default())?.clone();
            latest.order.strength = wait.escalate.or(latest.order.strength);
            self.names.fault(&latest)?;
        }
        if wait.condition == Condition::Survivors {
            let has_timed = self.steps[..position].iter().any(Step::is_timed);
            let (&[(index, _)], false) = (&self.held[..], has_timed) else {
                return Err("expected exactly one fault in place, and none with --at".to_owned());
            };
            let (_, fault) = self.outline.faults[index].clone();
            self.outline.survived.push((position, fault));
        }
        Ok(())
    }

    fn find_latest(&self, position: usize, filter: &FaultFilter) -> Result<&FaultStep, String> {
        let mut earlier = self.steps[..position].iter().filter_map(Step::fault);
        let latest = earlier.rfind(|step| filter.selects(step));
        let begun = latest.filter(|step| step.at.is_none());
        begun.ok_or_else(|| "expected its fault in an earlier step, without --at".to_owned())
    }

    fn note_needed_wait(&mut self) {
        self.outline.most_away_in_a_wait = self.outline.most_away_in_a_wait.max(self.away().len());
    }

    fn away(&self) -> Vec<Node> {
        self.held_faults()
            .flat_map(|(_, it)| nodes_taken_by(it))
            .collect()
    }

    fn held_faults(&self) -> impl Iterator<Item = &(usize, ScheduledFault)> {
        let held = self.held.iter();
        held.map(|(index, _)| &self.outline.faults[*index])
    }
}

fn explain_wrong_heal(filter: &FaultFilter, in_place: &[&FaultStep]) -> String {
    if in_place.is_empty() {
        return "expected the target of an earlier fault that has no --for".to_owned();
    }

    let heals = in_place
        .iter()
        .map(|step| format!("`heal {} {}`", step.kind(), step.target()));
    let heals = Vec::from_iter(heals).join(" or ");
    format!("`heal{filter}` does not match the earlier faults that are in place; try {heals}")
}

/// The nodes that are down, paused or cut off while a fault is in place.
pub(crate) fn nodes_taken_by(fault: &ScheduledFault) -> Vec<Node> {
    let takes_targets =
        fault.fault.info().takes_nodes_away && fault.shape.is_none_or(|it| it.has_sides());
    match &fault.targets {
        Targets::Nodes(nodes) if takes_targets => nodes.clone(),
        _ => Vec::new(),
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
            ("load on", 0, "in turn"),
            ("load off; kill n1; await failover", 2, "`load on`"),
            ("hold 1s", 0, "earlier step"),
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
            let wrong = Outline::of(&steps, 3).unwrap_err();
            assert_eq!(wrong.position, position, "{script}");
            assert!(wrong.why.contains(remedy), "{script}: {}", wrong.why);
        }
    }
}
