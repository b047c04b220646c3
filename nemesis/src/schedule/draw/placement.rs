//! The faults that have their times and targets, and the rules for adding another one.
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
    /// Its nodes count among all nodes. Only a single cluster, where that is the same, compares them.
    fault: ScheduledFault,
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

    /// The number of faults at a place: of all kinds, and of this one. `None` before the first.
    pub fn counts_at(&self, place: &Place, kind: FaultKind) -> Option<(usize, usize)> {
        let counts = self.counts.get(place.name.as_str())?;
        Some((counts.values().sum(), *counts.get(&kind).unwrap_or(&0)))
    }

    /// Whether another fault rules out this kind during the slot, whichever nodes it takes.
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
                Targets::Role(_) => {}
                Targets::LeaderOf(_) | Targets::RollingOf(_) | Targets::Edge(_) => {}
            }
        }
    }

    /// Whether a fault fits next to the others at its place.
    pub fn fits(&self, place: &Place, slot: TimeSlot, fault: &ScheduledFault) -> bool {
        let options = &place.options;
        let others: Vec<_> = self.beside(place, slot).map(|it| &it.fault).collect();
        let guard = Duration::from_millis(self.guard);

        !self.beside(place, slot).any(|it| it.disturbs(fault, slot))
            && self.is_visible(slot, fault.fault)
            && (options.budget.is_unlimited()
                || options.budget.allows(fault, &others, options.nodes, guard))
    }

    /// Whether no overlapping fault on links would hide this one, or the reverse.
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

    fn beside(&self, place: &Place, slot: TimeSlot) -> impl Iterator<Item = &PlacedFault<'a>> {
        let overlapping = self.overlapping(slot, self.guard);
        overlapping.filter(|it| it.place.name == place.name)
    }

    /// The faults that a slot would overlap, with this guard between them.
    fn overlapping(&self, slot: TimeSlot, guard: u64) -> impl Iterator<Item = &PlacedFault<'a>> {
        let (from, to) = (slot.at, slot.at + slot.lasts + guard);
        let earliest = Duration::from_millis(from.saturating_sub(self.longest + guard));
        let first = self.faults.partition_point(|it| it.fault.at < earliest);
        let begun = self.faults[first..].iter();
        begun
            .take_while(move |it| (it.fault.at.as_millis() as u64) < to)
            .filter(move |it| from < it.fault.end().as_millis() as u64 + guard)
    }
}

impl PlacedFault<'_> {
    /// Whether one of the two faults must be alone, or is sure and could lose its nodes to a role.
    fn disturbs(&self, fault: &ScheduledFault, slot: TimeSlot) -> bool {
        let both = [&self.fault, fault];
        let is_by_role = both.iter().any(|it| matches!(it.targets, Targets::Role(_)));
        let is_exclusive = both.iter().any(|it| it.fault.def().is_exclusive);
        both.iter().all(|it| it.fault.claims_nodes())
            && (is_exclusive || is_by_role && (self.is_sure || slot.sure))
    }
}
