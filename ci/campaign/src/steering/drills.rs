//! Common moments at which a crash does harm only now and then.
//!
//! They come too often to rank as rare, and are too short for a random fault. So each drill has a turn
//! of its own, and kills a node many times at the same few moments. Every soak has its drills again,
//! since their kills may meet other timing.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_nemesis::{FaultKind, FileAction, Node};
use tribunal_report::moments::{Moment, MomentLead, Outage};
use tribunal_workload::Sizes;

use super::sightings::LeadSightings;

/// A file that appears only once may belong to the start of the load.
const ROLLOVER_SIGHTINGS_MIN: u64 = 2;

/// The backlog must take longer to apply than a store waits between flushes: 100 ms, for etcd.
const BACKLOG_SECONDS: u16 = 5;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DrillKind {
    /// A node under load keeps creating, renaming or deleting a kind of file, such as the segments of a
    /// log. Values are large, so that a record may span two files.
    Rollover,
    /// A node syncs while it applies what it has missed. Only then is it busy enough for a flush to come
    /// in the middle of an entry.
    CatchUp,
}

pub struct Drill {
    pub kind: DrillKind,
    pub lead: MomentLead,
    pub moments: Vec<Moment>,
}

/// The drills that wait for their turn. A moment of a node is in only one, so they come to an end.
#[derive(Default)]
pub struct DrillQueue {
    waiting: Vec<Drill>,
    known: BTreeSet<(Node, Moment)>,
}

impl DrillQueue {
    /// Adds the drills from an exploration that has kept this node away.
    pub fn add(&mut self, windows: &[LeadSightings], away: &str) {
        // The first node comes first. It is most often a primary, whose half-written files reach others.
        let mut by_node = BTreeMap::new();
        for window in windows {
            let Some(lead) = window.lead.as_ref().filter(|it| is_undisturbed(it)) else {
                continue;
            };
            let mut kinds = vec![DrillKind::Rollover];
            if lead.node == away {
                kinds.push(DrillKind::CatchUp);
            }

            for kind in kinds {
                let mut moments = kind.recurring_moments(window);
                moments.retain(|it| self.known.insert((window.node, it.clone())));
                let drill = by_node.entry((window.node, kind)).or_insert(Drill {
                    kind,
                    lead: kind.lead_like(lead),
                    moments: Vec::new(),
                });
                drill.moments.extend(moments);
            }
        }

        let drills = by_node.into_values().filter(|it| !it.moments.is_empty());
        self.waiting.extend(drills);
    }

    pub fn take(&mut self, kind: DrillKind) -> Option<Drill> {
        let place = self.waiting.iter().position(|it| it.kind == kind)?;
        Some(self.waiting.remove(place))
    }
}

impl DrillKind {
    fn has_action_of(self, moment: &Moment) -> bool {
        match self {
            DrillKind::Rollover => moment.action.is_some_and(FileAction::changes_names),
            DrillKind::CatchUp => moment.action == Some(FileAction::Sync),
        }
    }

    /// The lead of this drill that has the node and the workload of another.
    pub fn lead_like(self, other: &MomentLead) -> MomentLead {
        let mut lead = other.clone();
        match self {
            DrillKind::Rollover => {
                lead.load.sizes = Sizes::Large.to_string();
                lead.outage = None;
            }
            DrillKind::CatchUp => {
                // With small thresholds, the node might get a snapshot instead of the entries.
                lead.load.settings.clear();
                lead.load.sizes = Sizes::Small.to_string();
                lead.outage = Some(Outage {
                    node: lead.node.clone(),
                    // After a restart, the first syncs would be those of the start.
                    fault: FaultKind::Partition,
                    seconds: BACKLOG_SECONDS,
                    has_leader_changes: false,
                    is_under_way: false,
                });
            }
        }
        lead
    }

    fn recurring_moments(self, window: &LeadSightings) -> Vec<Moment> {
        let mut seen = Vec::from_iter(&window.moments);
        seen.retain(|(moment, _)| self.has_action_of(moment));

        let most = seen.iter().map(|(_, it)| it.count).max().unwrap_or(0);
        let least = match self {
            DrillKind::Rollover => ROLLOVER_SIGHTINGS_MIN,
            // A catch-up is short, so only the most frequent syncs come within it.
            DrillKind::CatchUp => most / 2,
        };
        seen.retain(|(_, sighting)| sighting.count >= least);
        seen.into_iter().map(|(it, _)| it.clone()).collect()
    }
}

/// Most of an exploration's load passes while another node is away, so that time counts, too.
fn is_undisturbed(lead: &MomentLead) -> bool {
    match &lead.outage {
        Some(outage) => outage.is_under_way && outage.node != lead.node,
        None => lead.is_load_alone(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tribunal_nemesis::FileAction::{Create, Sync, Write};
    use tribunal_nemesis::node_name;
    use tribunal_report::testing::{lead_at, line};

    use super::super::sightings::Sighting;
    use super::*;

    const CALLS: [(FileAction, &str, u64); 5] = [
        (Create, "segment", 5),
        (Create, "table", 1),
        (Write, "log", 40),
        (Sync, "db", 40),
        (Sync, "snapshot", 3),
    ];

    fn window(node: Node, outage: Option<Outage>) -> LeadSightings {
        let moments = CALLS.map(|(action, file, count)| {
            let moment = Moment {
                action: Some(action),
                ..line(file)
            };
            let sighting = Sighting {
                first: Duration::ZERO,
                last: Duration::ZERO,
                count,
            };
            (moment, sighting)
        });
        LeadSightings {
            node,
            lead: Some(MomentLead {
                outage,
                ..lead_at(&node_name(node))
            }),
            moments: moments.into(),
        }
    }

    fn take_all(queue: &mut DrillQueue, kind: DrillKind) -> Vec<String> {
        let mut all = Vec::new();
        while let Some(Drill { lead, moments, .. }) = queue.take(kind) {
            for moment in moments {
                all.push(format!(
                    "{} {} {}",
                    lead.node, lead.load.sizes, moment.pattern
                ));
            }
        }
        all
    }

    #[test]
    fn recurring_calls_of_undisturbed_nodes_are_drilled_once() {
        let outage = |is_under_way| Outage {
            node: "n3".to_owned(),
            fault: FaultKind::Kill,
            seconds: 4,
            has_leader_changes: false,
            is_under_way,
        };
        let windows = [
            window(3, None),
            window(1, Some(outage(true))),
            window(2, Some(outage(false))),
        ];

        let mut queue = DrillQueue::default();
        queue.add(&windows, "n3");
        queue.add(&windows, "n3");
        assert_eq!(
            take_all(&mut queue, DrillKind::Rollover),
            ["n1 large segment", "n3 large segment"]
        );
        assert_eq!(take_all(&mut queue, DrillKind::CatchUp), ["n3 small db"]);
    }
}
