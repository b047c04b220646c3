//! A *drill* is a run of a soak that kills one node a dozen times, at the same few kinds of file
//! operation.
//!
//! A soak's targeted runs aim at the rarest trigger points (`Moment`s). But some common ones are
//! dangerous too. They are too short for a random fault to hit, and a crash there does harm only
//! now and then. There are two kinds of drill:
//!
//! - A *rollover* drill kills a node as it begins a new log segment, or renames or deletes a file.
//! - A *catch-up* drill kills a node while it applies a backlog. A busy store may flush its state
//!   in the middle of an entry. After a crash, the entry then counts as applied, although its
//!   changes are missing (etcd-io/etcd#13766).
//!
//! Each soak repeats the drills of earlier soaks, because the timing of the kills differs each
//! time.
//!
//! The trigger points come from an *exploring* run, which keeps one node away under full load. Each
//! drill has a *lead*: the node, the load and the outage (if any) under which they come. Each kill
//! is one round, with one of these scripts:
//!
//! ```text
//! rollover   sleep 3s
//!            kill n1 --file 'kind:wal/*' --within 10s --for 200ms --after create
//!
//! catch-up   sleep 3s
//!            partition n3 --cut reset
//!            hold 5s
//!            kill n3 --file kind:db --within 10s --for 200ms --after sync:2 --at 0s
//!            heal
//! ```
//!
//! `sync:2` is the second sync. A script normally waits until a fault has come. With `--at 0s`, it
//! goes on to the heal instead, which starts the catch-up that the kill waits for.
//!
//! `DrillQueue::add` finds the drills after an exploring run. `Drill::write_scripts` turns one of
//! them into the scripts of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::{FILE_KIND_PREFIX, FaultKind, FileAction, Node, parse_node};
use tribunal_plan::Plan;
use tribunal_report::moments::{Moment, MomentLead, Outage};
use tribunal_scripts::scenarios::generated_step;
use tribunal_scripts::step::quote;
use tribunal_scripts::{Playlist, Script};
use tribunal_workload::Sizes;

use super::ranking::kinds_at;
use super::sightings::LeadSightings;

/// The fewest sightings of a file operation that count as a rollover. A file that appears only once
/// may belong to the start of the load.
const ROLLOVER_SIGHTINGS_MIN: u64 = 2;

/// The length of the outage before a catch-up. The backlog must take longer to apply than a store
/// waits between flushes: 100 ms, for etcd.
const BACKLOG_SECONDS: u16 = 5;

/// The sync at which a catch-up is killed: the second or the third. The kill comes just before that
/// sync. By then a flush from within the catch-up must have reached the node's files, and a flush
/// may take two syncs: data, then header.
const CATCH_UP_ORDINALS: RangeInclusive<u64> = 2..=3;

/// The number of kills in a drill. One in four kills at the right call showed etcd-io/etcd#13766,
/// so twelve miss such a bug in about one of thirty drills.
const KILLS: usize = 12;

/// The pause before each kill, in which a restarted standby can connect to its primary again. After
/// the previous round, the run has only waited until the cluster serves.
const REST: &str = "sleep 3s";

/// The time that a kill waits for its call. Under full load, even a large segment is full by then.
const CALL_WITHIN: &str = "10s";

/// The shortest `--time` that gets drills. A shorter load has no room for a second kill, and an
/// ordinary targeted run tries a single kill anyway.
const LOAD_MIN: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DrillKind {
    /// A node under load keeps creating, renaming or deleting a kind of file, such as the segments of a
    /// log. Values are large, so that a record may span two files.
    Rollover,
    /// A node syncs while it applies the entries that it has missed.
    CatchUp,
}

pub struct Drill {
    pub kind: DrillKind,
    pub lead: MomentLead,
    pub moments: Vec<Moment>,
}

/// The drills that wait for their turn. Each moment of a node is in only one drill, so the drills
/// come to an end.
#[derive(Default)]
pub struct DrillQueue {
    waiting: Vec<Drill>,
    /// The moments that already have a drill, whether it is waiting or has run.
    drilled_moments: BTreeSet<(Node, Moment)>,
}

impl Drill {
    /// Writes one script for each kill, taking the moments in turn. `usual` is the plan that the
    /// user's options give. Returns `None` if it does not allow these faults, or has no time for
    /// them.
    pub fn write_scripts(mut self, usual: &Plan, rng: &mut ChaCha8Rng) -> Option<Playlist> {
        let node = parse_node(&self.lead.node)?;
        // A targeted kill may hit a node that is still starting. `kinds_at` has only the kinds for
        // which the contract covers that. The outage before the kill is an ordinary fault.
        let allows_targeted_kill = kinds_at(usual, node).contains(&FaultKind::Kill);
        let allows_outage = |outage: &Outage| usual.kinds_for(node).contains(&outage.fault);
        let has_faults = allows_targeted_kill && self.lead.outage.iter().all(allows_outage);
        let has_short_fixed_load = !usual.time.can_grow && usual.time.length.0 < LOAD_MIN;
        if !has_faults || has_short_fixed_load {
            return None;
        }

        // Shuffle, because there may be more moments than kills.
        self.moments.shuffle(rng);
        let moments = self.moments.iter().cycle().take(KILLS);
        let scripts = moments.map(|moment| self.write_script(moment, rng));
        scripts.collect::<Option<_>>().map(Playlist::new)
    }

    fn write_script(&self, moment: &Moment, rng: &mut ChaCha8Rng) -> Option<Script> {
        let (node, call) = (&self.lead.node, moment.action?);
        let files = quote(&format!("{FILE_KIND_PREFIX}{}", moment.pattern));
        let kill = format!("kill {node} --file {files} --within {CALL_WITHIN} --for 200ms");

        let (name, steps): (_, &[&str]) = match self.kind {
            DrillKind::Rollover => ("rollover", &[REST, &format!("{kill} --after {call}")]),
            DrillKind::CatchUp => (
                "catch-up",
                &[
                    REST,
                    &format!("partition {node} --cut reset"),
                    &format!("hold {BACKLOG_SECONDS}s"),
                    &format!(
                        "{kill} --after {call}:{} --at 0s",
                        rng.random_range(CATCH_UP_ORDINALS)
                    ),
                    "heal",
                ],
            ),
        };
        Some(Script::generated(
            name,
            steps.iter().copied().map(generated_step).collect(),
        ))
    }
}

impl DrillQueue {
    /// Adds the drills from an exploring run, which has kept the node `away` out of the cluster.
    /// Each of the `groups` has the moments that the run saw at one node under one lead, with their
    /// counts. Every node can get a rollover drill, but only `away` a catch-up drill.
    ///
    /// Both kinds take their file operations from the node's ordinary work. For a catch-up, the
    /// node's most frequent syncs stand in for those with which it applies a backlog.
    pub fn add(&mut self, groups: &[LeadSightings], away: &str) {
        // Drill the nodes in the order of their numbers. The first is most often the primary, and
        // matters most, because its half-written files reach the others.
        let mut by_node = BTreeMap::new();
        for group in groups {
            let Some(lead) = group.lead.as_ref().filter(|it| is_undisturbed(it)) else {
                continue;
            };
            let mut kinds = vec![DrillKind::Rollover];
            if lead.node == away {
                kinds.push(DrillKind::CatchUp);
            }

            for kind in kinds {
                let mut moments = kind.recurring_moments(group);
                moments.retain(|it| self.drilled_moments.insert((group.node, it.clone())));
                let drill = by_node.entry((group.node, kind)).or_insert(Drill {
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

    /// Removes the first waiting drill of this kind.
    pub fn take(&mut self, kind: DrillKind) -> Option<Drill> {
        let index = self.waiting.iter().position(|it| it.kind == kind)?;
        Some(self.waiting.remove(index))
    }
}

impl DrillKind {
    /// Returns whether this kind of drill aims at the moment's file operation.
    fn has_action_of(self, moment: &Moment) -> bool {
        match self {
            DrillKind::Rollover => moment.action.is_some_and(FileAction::changes_names),
            DrillKind::CatchUp => moment.action == Some(FileAction::Sync),
        }
    }

    /// Returns the lead of this kind of drill that has the node and the workload of `other`.
    pub fn lead_like(self, other: &MomentLead) -> MomentLead {
        let mut lead = other.clone();
        match self {
            DrillKind::Rollover => {
                lead.load.sizes = Sizes::Large.to_string();
                lead.outage = None;
            }
            DrillKind::CatchUp => {
                // An exploring run usually has settings from `[vary]` that make snapshots frequent.
                // With those, the node might get a snapshot instead of the entries.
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

    /// Returns the moments of this kind of drill that came often enough to be waited for.
    fn recurring_moments(self, group: &LeadSightings) -> Vec<Moment> {
        let mut seen = Vec::from_iter(&group.moments);
        seen.retain(|(moment, _)| self.has_action_of(moment));

        let highest_count = seen.iter().map(|(_, it)| it.count).max().unwrap_or(0);
        let count_min = match self {
            DrillKind::Rollover => ROLLOVER_SIGHTINGS_MIN,
            // A catch-up is short, so only the most frequent syncs come within it.
            DrillKind::CatchUp => highest_count / 2,
        };
        seen.retain(|(_, sighting)| sighting.count >= count_min);
        seen.into_iter().map(|(it, _)| it.clone()).collect()
    }
}

/// Returns whether a lead shows its node at ordinary work. That includes the time while another
/// node is away, which is most of an exploring run.
fn is_undisturbed(lead: &MomentLead) -> bool {
    match &lead.outage {
        // `is_under_way` means that the moments came before the other node returned.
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

    fn group(node: Node, outage: Option<Outage>) -> LeadSightings {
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

    fn drilled(kind: DrillKind, options: serde_json::Value) -> Option<Vec<String>> {
        let usual = tribunal_plan::testing::resolved(options).unwrap();
        let flush = Moment {
            action: Some(FileAction::Sync),
            ..tribunal_report::testing::line("db")
        };
        let drill = Drill {
            kind,
            lead: kind.lead_like(&tribunal_report::testing::lead_at("n3")),
            moments: vec![flush],
        };

        let playlist = drill.write_scripts(&usual, &mut rand::SeedableRng::seed_from_u64(1))?;
        let faults = usual
            .with_playlist(playlist, None)
            .load_schedule()
            .unwrap()
            .faults;
        Some(
            faults
                .iter()
                .map(|it| format!("{} {}", it.fault, it.targets))
                .collect(),
        )
    }

    #[test]
    fn a_drill_repeats_its_lead_before_each_kill_and_keeps_to_the_flags() {
        use serde_json::json;

        let rollovers = drilled(DrillKind::Rollover, json!({ "system": "raft" }));
        assert_eq!(rollovers.unwrap(), ["kill n3"; 12]);

        let catch_ups = |options| drilled(DrillKind::CatchUp, options);
        assert_eq!(
            catch_ups(json!({ "system": "raft", "time": "25s" })).unwrap(),
            ["partition n3", "kill n3"].repeat(12)
        );
        assert_eq!(catch_ups(json!({ "system": "raft", "time": "15s" })), None);
        for faults in ["kill", "partition"] {
            assert_eq!(
                catch_ups(json!({ "system": "raft", "faults": faults })),
                None
            );
        }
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
        let groups = [
            group(3, None),
            group(1, Some(outage(true))),
            group(2, Some(outage(false))),
        ];

        let mut queue = DrillQueue::default();
        queue.add(&groups, "n3");
        queue.add(&groups, "n3");
        assert_eq!(
            take_all(&mut queue, DrillKind::Rollover),
            ["n1 large segment", "n3 large segment"]
        );
        assert_eq!(take_all(&mut queue, DrillKind::CatchUp), ["n3 small db"]);
    }
}
