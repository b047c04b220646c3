//! The last fault of a run. When all other faults are healed, a few nodes are broken again until
//! the other nodes have served without them.

use serde::{Deserialize, Serialize};

use super::Targets;
use super::check::check_node;
#[cfg(unix)]
use crate::fault::FaultOption;
use crate::rng::{FaultRng, stream};
#[cfg(unix)]
use crate::vocabulary::Shape;
use crate::vocabulary::{FaultKind, Node};

/// The last fault of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `fault`")]
pub struct LastFault {
    /// A kill, a pause or a partition.
    pub fault: FaultKind,
    /// The nodes that the fault hits: fewer than half, by name.
    pub targets: Targets,
}

impl LastFault {
    /// Chooses `count` nodes and one of the suitable kinds of fault at random. Returns `None` if no
    /// kind is suitable, or `count` is 0.
    pub fn draw(seed: u64, kinds: &[FaultKind], nodes: Node, count: usize) -> Option<LastFault> {
        let mut rng = FaultRng(stream(seed, "nemesis/last"));
        // The default kinds are kill, pause and partition. Each can keep nodes away until the heal.
        let mut can_stay = kinds.to_vec();
        can_stay.retain(|kind| FaultKind::DEFAULT.contains(kind));
        if can_stay.is_empty() || count == 0 {
            return None;
        }
        let fault = rng.one_of(&can_stay);
        let targets = Targets::Nodes(rng.subset((1..=nodes).collect(), count));
        Some(LastFault { fault, targets })
    }

    /// Returns the nodes that the fault hits.
    pub fn nodes(&self) -> &[Node] {
        match &self.targets {
            Targets::Nodes(nodes) => nodes,
            _ => &[],
        }
    }

    pub(super) fn check(&self, nodes: usize) -> Result<(), String> {
        let hit = self.nodes();
        hit.iter().try_for_each(|node| check_node(*node, nodes))?;
        let is_minority = !hit.is_empty() && 2 * hit.len() < nodes;
        match is_minority && FaultKind::DEFAULT.contains(&self.fault) {
            true => Ok(()),
            false => Err(format!(
                "expected a kill, pause or partition of fewer than half of the nodes, found a {} of {}",
                self.fault, self.targets
            )),
        }
    }

    /// Converts this to a scheduled fault that begins now and lasts until everything is healed.
    #[cfg(unix)]
    pub(crate) fn scheduled(&self) -> super::ScheduledFault {
        use std::time::Duration;

        let (now, long, targets) = (Duration::ZERO, Duration::from_secs(3600), &self.targets);
        let mut fault = super::ScheduledFault::new(self.fault, now, long, targets.clone());
        // `quiet` pauses the clients for one last write before a kill. Clients are already paused
        // at this point, so it only adds that write.
        fault.quiet = self.fault.has_option(FaultOption::Quiet);
        fault.shape = self
            .fault
            .has_option(FaultOption::Shape)
            .then_some(match self.nodes() {
                [_] => Shape::IsolateOne,
                _ => Shape::MajorityMinority,
            });
        fault
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::schedule::Schedule;

    #[test]
    fn the_last_fault_is_drawn_and_read_as_it_is_written() {
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..50 {
            let last = LastFault::draw(seed, FaultKind::ALL, 5, 2);
            let schedule = Schedule {
                seed,
                last: last.clone(),
                ..Schedule::default()
            };
            let text = schedule.to_json();
            let read = Schedule::parse(Path::new("s.json"), &text, 5).unwrap();
            assert_eq!(read, schedule, "{text}");
            seen.insert(last.unwrap().fault);
        }
        assert!(seen.iter().eq(FaultKind::DEFAULT));
        assert_eq!(LastFault::draw(1, &[FaultKind::Loss], 5, 2), None);
        assert_eq!(LastFault::draw(1, FaultKind::DEFAULT, 2, 0), None);
    }

    #[test]
    fn a_last_fault_that_the_other_nodes_cannot_survive_is_refused() {
        let refused = |last: &str| {
            let text = format!("{{\"faults\": [],\n  \"last\": {last}}}");
            let read = Schedule::parse(Path::new("s.json"), &text, 4);
            read.err().map(|error| error.to_string())
        };
        assert_eq!(refused(r#"{"fault":"kill","targets":["n4"]}"#), None);
        let error = refused(r#"{"fault":"kill","targets":["n4","n1"]}"#).unwrap();
        assert!(
            error.starts_with("s.json:2:11: expected a kill, pause or"),
            "{error}"
        );
        assert!(refused(r#"{"fault":"loss","targets":["n4"]}"#).is_some());
        assert!(refused(r#"{"fault":"kill","targets":"leader"}"#).is_some());
        assert!(refused(r#"{"fault":"kill","targets":["n5"]}"#).is_some());
    }
}
