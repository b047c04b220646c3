//! Holds the faults of a random schedule while it is generated, and decides whether another fault
//! fits next to them.
//!
//! A *slot* is the start and the length of that new fault. A *place* is a single cluster, a
//! service, or the connections between two services. Faults that overlap must keep to these rules:
//!
//! | function | rule |
//! |---|---|
//! | `excludes` | some pairs never overlap, such as two faults on one service of several |
//! | `keep_free` | two faults that *claim* their nodes, as kills and pauses do, need different nodes |
//! | `fits` | no more nodes are away at once than the contract allows (`options.budget`) |
//! | `disturbs` | nothing claims a node during `damage`, or may take the node of a sure fault |
//! | `is_visible` | no fault on links hides another |
//!
//! Faults on links claim no nodes, so a partition may coincide with a crash. A request to the
//! cluster, such as `transfer`, claims none either: if a crash gets in its way, it is repeated.
//!
//! Every requested kind must occur, so some faults are *sure*: they must be in the schedule, and
//! must find their nodes during the run.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{KindDraw, Place, TimeSlot};
use crate::fault::FaultOption;
use crate::schedule::{ScheduledFault, Targets};
use crate::vocabulary::{FaultKind, Node};

struct PlacedFault<'a> {
    place: &'a Place<'a>,
    /// The fault, with nodes numbered as in the whole system.
    ///
    /// A new fault still has its nodes numbered within its service, yet the two can be compared.
    /// Nodes are compared only between faults that overlap at one place. Those exist only in a
    /// system that is a single cluster, where both numberings are the same.
    fault: ScheduledFault,
    is_sure: bool,
}

#[derive(Default)]
pub(super) struct Placement<'a> {
    /// Sorted by start time.
    faults: Vec<PlacedFault<'a>>,
    /// The number of faults, by the name of their place and their kind.
    counts: BTreeMap<&'a str, BTreeMap<FaultKind, usize>>,
    /// The milliseconds for which a fault keeps its nodes after its end, so that they can recover.
    /// A fault in that time counts as overlapping, except in `is_visible`.
    guard: u64,
    /// The length of the longest fault so far, which bounds the search for overlaps.
    longest: u64,
}

impl<'a> Placement<'a> {
    pub fn new(guard: u64) -> Self {
        Placement {
            guard,
            ..Placement::default()
        }
    }

    pub fn insert(&mut self, place: &'a Place, slot: TimeSlot, fault: ScheduledFault) {
        self.longest = self.longest.max(slot.lasts);
        let counts = self.counts.entry(&place.name).or_default();
        *counts.entry(fault.fault).or_default() += 1;

        let index = self.faults.partition_point(|it| it.fault.at <= fault.at);
        let placed = PlacedFault {
            place,
            fault,
            is_sure: slot.sure,
        };
        self.faults.insert(index, placed);
    }

    pub fn into_faults(mut self) -> Vec<ScheduledFault> {
        self.faults.sort_by_key(|it| (it.fault.at, it.fault.fault));
        self.faults.into_iter().map(|it| it.fault).collect()
    }

    /// Returns the number of faults at a place: of all kinds, and of this kind. `None` before the
    /// first fault.
    pub fn counts_at(&self, place: &Place, kind: FaultKind) -> Option<(usize, usize)> {
        let counts = self.counts.get(place.name.as_str())?;
        Some((counts.values().sum(), *counts.get(&kind).unwrap_or(&0)))
    }

    /// Returns whether another fault rules out this kind during the slot, whichever nodes it takes.
    pub fn excludes(&self, kind: &KindDraw, slot: TimeSlot) -> bool {
        let mut others = self.overlapping(slot, self.guard);
        others.any(|it| kind.place.excludes(kind.fault, it.place, it.fault.fault))
    }

    /// Keeps only those of `nodes` that no other fault claims during the slot.
    pub fn keep_free(&self, place: &Place, slot: TimeSlot, nodes: &mut Vec<Node>) {
        for other in self
            .overlapping_at(place, slot)
            .filter(|it| it.fault.fault.claims_nodes())
        {
            match &other.fault.targets {
                Targets::Nodes(taken) => nodes.retain(|node| !taken.contains(node)),
                Targets::All | Targets::Rolling => nodes.clear(),
                // The node of a role is not known in advance, so `disturbs` handles roles. The
                // other targets occur only in services, whose faults never overlap.
                Targets::Role(_) => {}
                Targets::LeaderOf(_) | Targets::RollingOf(_) | Targets::Edge(_) => {}
            }
        }
    }

    /// Returns whether a fault fits next to the other faults at its place.
    pub fn fits(&self, place: &Place, slot: TimeSlot, fault: &ScheduledFault) -> bool {
        let options = &place.options;
        let others: Vec<_> = self
            .overlapping_at(place, slot)
            .map(|it| &it.fault)
            .collect();
        let guard = Duration::from_millis(self.guard);

        !self
            .overlapping_at(place, slot)
            .any(|it| it.disturbs(fault, slot))
            && self.is_visible(slot, fault.fault)
            && (options.budget.is_unlimited()
                || options
                    .budget
                    .has_room_for(fault, &others, options.nodes, guard))
    }

    /// Returns whether a fault of this kind and the overlapping faults on links would not hide each
    /// other. A delay has no effect on a link that a partition has cut, for example.
    fn is_visible(&self, slot: TimeSlot, kind: FaultKind) -> bool {
        let hides = |fault: &ScheduledFault| {
            // Two partitions do not hide each other.
            let are_partitions = [fault.fault, kind]
                .iter()
                .all(|kind| kind.has_option(FaultOption::Cut));
            fault.fault.is_on_links() && !are_partitions
        };
        !kind.is_on_links() || !self.overlapping(slot, 0).any(|it| hides(&it.fault))
    }

    /// Returns the faults at the same place that a slot would overlap.
    fn overlapping_at(
        &self,
        place: &Place,
        slot: TimeSlot,
    ) -> impl Iterator<Item = &PlacedFault<'a>> {
        let overlapping = self.overlapping(slot, self.guard);
        overlapping.filter(|it| it.place.name == place.name)
    }

    /// Returns the faults that a slot would overlap, with `guard` milliseconds between them.
    fn overlapping(&self, slot: TimeSlot, guard: u64) -> impl Iterator<Item = &PlacedFault<'a>> {
        let (from, to) = (slot.at, slot.at + slot.lasts + guard);
        // No fault that began before this time can still be running.
        let earliest = Duration::from_millis(from.saturating_sub(self.longest + guard));
        let first = self.faults.partition_point(|it| it.fault.at < earliest);
        let begun = self.faults[first..].iter();
        begun
            .take_while(move |it| (it.fault.at.as_millis() as u64) < to)
            .filter(move |it| from < it.fault.end().as_millis() as u64 + guard)
    }
}

impl PlacedFault<'_> {
    /// Returns whether this fault and an overlapping one conflict, whichever nodes they name.
    fn disturbs(&self, fault: &ScheduledFault, slot: TimeSlot) -> bool {
        let both = [&self.fault, fault];
        let both_claim_nodes = both.iter().all(|it| it.fault.claims_nodes());
        // A system need not survive damage while another node is away.
        let has_damage = both.iter().any(|it| it.fault.def().is_exclusive);
        // A target such as `leader` may turn out to be the other fault's node, and one of the two
        // may then be skipped. That must not happen to a sure fault.
        let has_role = both.iter().any(|it| matches!(it.targets, Targets::Role(_)));
        let risks_sure_fault = has_role && (self.is_sure || slot.sure);

        both_claim_nodes && (has_damage || risks_sure_fault)
    }
}
