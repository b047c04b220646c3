//! Holds the faults of a schedule that already have their times and targets, and decides whether
//! another fault fits.
//!
//! A *place* is a cluster, a service, or an edge between services. A fault *claims* its nodes if no
//! other such fault may hit them meanwhile, as a kill does and a partition does not.
//!
//! Faults at one place never kill and pause the same node. No node is taken away during damage, since
//! a system need not survive more. Requests to the cluster ignore other faults, because they are
//! repeated until they take effect.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{KindDraw, Place, TimeSlot};
use crate::fault::FaultOption;
use crate::schedule::{ScheduledFault, Targets};
use crate::vocabulary::{FaultKind, Node};

struct PlacedFault<'a> {
    place: &'a Place<'a>,
    /// The fault, with nodes numbered as in the whole system. Only a single cluster compares nodes,
    /// and there both numberings are the same.
    fault: ScheduledFault,
    /// True if the schedule must contain this fault, because it is the guaranteed one of its kind.
    is_sure: bool,
}

#[derive(Default)]
pub(super) struct Placement<'a> {
    /// Sorted by start time.
    faults: Vec<PlacedFault<'a>>,
    /// The number of faults, by the name of their place and their kind.
    counts: BTreeMap<&'a str, BTreeMap<FaultKind, usize>>,
    /// The time for which a fault keeps its nodes after its end, so that they recover.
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

    /// Removes the nodes that other faults claim during the slot.
    pub fn keep_free(&self, place: &Place, slot: TimeSlot, nodes: &mut Vec<Node>) {
        for other in self
            .beside(place, slot)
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
        let others: Vec<_> = self.beside(place, slot).map(|it| &it.fault).collect();
        let guard = Duration::from_millis(self.guard);

        !self.beside(place, slot).any(|it| it.disturbs(fault, slot))
            && self.is_visible(slot, fault.fault)
            && (options.budget.is_unlimited()
                || options.budget.allows(fault, &others, options.nodes, guard))
    }

    /// Returns whether a fault of this kind and the overlapping faults on links would not hide each
    /// other.
    fn is_visible(&self, slot: TimeSlot, kind: FaultKind) -> bool {
        let hides = |fault: &ScheduledFault| {
            // Several cuts do not hide each other.
            let are_cuts = [fault.fault, kind]
                .iter()
                .all(|kind| kind.has_option(FaultOption::Cut));
            fault.fault.is_on_links() && !are_cuts
        };
        !kind.is_on_links() || !self.overlapping(slot, 0).any(|it| hides(&it.fault))
    }

    /// Returns the faults at the same place that a slot would overlap.
    fn beside(&self, place: &Place, slot: TimeSlot) -> impl Iterator<Item = &PlacedFault<'a>> {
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
    /// Returns whether two faults on nodes conflict: one of them is exclusive, or one is sure and
    /// could lose its nodes to a role. An *exclusive* fault, which is `damage`, allows no other
    /// node to be away.
    fn disturbs(&self, fault: &ScheduledFault, slot: TimeSlot) -> bool {
        let both = [&self.fault, fault];
        let is_by_role = both.iter().any(|it| matches!(it.targets, Targets::Role(_)));
        let is_exclusive = both.iter().any(|it| it.fault.def().is_exclusive);
        both.iter().all(|it| it.fault.claims_nodes())
            && (is_exclusive || is_by_role && (self.is_sure || slot.sure))
    }
}
