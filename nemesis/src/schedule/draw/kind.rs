//! Chooses the targets and options of the faults in a random schedule.
//!
//! A `KindDraw` does that for one kind of fault at one *place*: a single cluster, a service, or the
//! connections between two services. The caller has already chosen the times, and passes each as a
//! *slot*. It marks some slots as *sure*, normally one of each kind, so that every requested kind
//! occurs. `try_slot` takes these steps:
//!
//! 1. Choose a `Targeting`, such as "a minority" or "the leader".
//! 2. Choose the nodes, among those that no overlapping fault has. A *role* such as the leader is
//!    resolved only during the run.
//! 3. Check that the fault fits, for example within the *budget*: the number of nodes that may be
//!    down, paused or cut off at once.
//!
//! If several tries fail, the slot is dropped, unless it is sure or needed to reach every node.
//! `find_room` then moves and shortens it.
//!
//! A kind of fault should hit every node once before it hits any again. A sure fault does that by
//! *rolling* if it can: it takes all nodes one after the other. Otherwise `coverage` tracks the
//! nodes that were missed, and says how many of them are *due* in the next fault. Take five nodes,
//! and three kills of at most two nodes each. The last two kills can cover only four nodes, so one
//! is due in the first. If that kill hits only one node, two are due in the second.
//!
//! The module `setup` creates a `KindDraw`. The `Placement` that the methods get has the faults of
//! all kinds that are in the schedule so far. All times are in milliseconds.

mod setup;
mod targeting;

use std::time::Duration;

use self::targeting::Targeting;
use super::coverage::NodeCoverage;
use super::{Place, Placement, TimeSlot};
use crate::fault::FaultOption;
use crate::rng::FaultRng;
use crate::schedule::options::{FaultPace, LASTS_MS_MIN};
use crate::schedule::{ScheduledFault, Targets};
use crate::vocabulary::{Cut, FaultKind, Node, Shape, Target};

/// The minimum length of a fault on packets if time is scarce.
const PACKETS_MS_MIN: u64 = 700;

/// The number of random choices of targets that are tried for a slot.
const TRIES: usize = 8;

/// The time for each node of a rolling fault.
const ROLLING_MS: u64 = 500;

/// The state for generating the faults of one kind at one place.
pub(super) struct KindDraw<'a> {
    pub place: &'a Place<'a>,
    pub fault: FaultKind,
    pub rng: FaultRng,
    /// The ways to select targets that are possible here. Never empty.
    choices: Vec<Targeting>,
    /// The nodes that the faults may hit.
    pub nodes: Vec<Node>,
    /// The nodes that this kind has yet to hit.
    pub coverage: NodeCoverage,
    /// The time in which faults may come, and their mean interval and length.
    pub pace: FaultPace,
    /// True if the faults come one after another, with a rest after each, and not at a pace of
    /// their own.
    pub takes_turns: bool,
}

impl<'a> KindDraw<'a> {
    /// Returns the number of nodes that the next fault must hit for the first time, so that this
    /// kind still reaches every node.
    fn new_nodes_due(&self) -> usize {
        self.coverage.least()
    }

    /// Returns the choice that rolls through all nodes, if it is possible here.
    fn rolling(&self) -> Option<Targeting> {
        self.choices
            .iter()
            .copied()
            .find(|choice| choice.is_rolling())
    }

    /// Makes a sure slot long enough for all nodes, one after the other, if this kind can roll. The
    /// caller does that before it places any fault.
    pub fn lengthen_for_rolling(&self, slot: &mut TimeSlot) {
        let FaultPace { start, end, .. } = self.pace;
        let time_to_roll = self.place.options.nodes as u64 * ROLLING_MS;
        if self.rolling().is_some() && !self.place.options.has_length(self.fault) {
            // Take at most a third of the time for faults, which leaves room for the others.
            slot.lasts = slot.lasts.max(time_to_roll.min((end - start) / 3));
            slot.at = slot.at.min(end - slot.lasts);
        }
    }

    /// Finds targets for a slot, if any are free at its time. Returns whether the fault was placed.
    pub fn try_slot(&mut self, slot: TimeSlot, placed: &mut Placement<'a>) -> bool {
        // A sure fault first tries to roll through all nodes. Each `None` is a random try.
        let rolling = self.rolling().filter(|_| slot.sure);
        let mut tries = rolling.into_iter().map(Some).chain([None; TRIES]);
        tries.any(|choice| self.try_at(slot, choice, placed))
    }

    /// Moves and shortens a fault until it fits. Does so only if the fault is sure, or is needed to
    /// hit every node.
    pub fn find_room(&mut self, slot: TimeSlot, placed: &mut Placement<'a>) -> bool {
        let is_needed = !self.takes_turns && self.fault.claims_nodes() && self.new_nodes_due() > 0;
        if !slot.sure && !is_needed {
            return false;
        }

        // Try the planned length first, and the shortest one last. A fault on packets tries a
        // length in between, because too few packets pass in the shortest time.
        let shorter = match self.fault.treats_traffic() {
            true => slot.lasts.min(PACKETS_MS_MIN),
            false => LASTS_MS_MIN,
        };
        // The schedule fails without a sure fault, so search in finer steps for that.
        let step = if slot.sure { 50 } else { 300 };
        let lengths = [slot.lasts, shorter, LASTS_MS_MIN];
        lengths.into_iter().any(|lasts| {
            let mut starts = (self.pace.start..=self.pace.end - lasts).step_by(step);
            starts.any(|at| self.try_at(TimeSlot { at, lasts, ..slot }, None, placed))
        })
    }

    /// Chooses targets and options for a slot, and places the fault if it fits. Returns whether it
    /// did. Without a `choice`, that is chosen at random too.
    fn try_at(
        &mut self,
        slot: TimeSlot,
        choice: Option<Targeting>,
        placed: &mut Placement<'a>,
    ) -> bool {
        if placed.excludes(self, slot) {
            return false;
        }

        let choice = choice.unwrap_or_else(|| self.draw_choice(slot.sure));
        let cut = self.draw_cut();
        let Some(targets) = self.draw_nodes(choice, slot, placed) else {
            return false;
        };
        let (at, lasts) = (slot.at, slot.lasts);
        let (at, lasts) = (Duration::from_millis(at), Duration::from_millis(lasts));
        let mut fault = ScheduledFault::new(self.fault, at, lasts, targets);
        fault.cut = cut;
        if let Targeting::Side(shape) = choice {
            fault.shape = Some(shape);
        }
        fault.draw_options(&mut self.rng, &self.place.options);

        if !placed.fits(self.place, slot, &fault) {
            return false;
        }
        if choice.is_by_name() {
            self.coverage.record_hit(&fault.targets);
        }
        fault.targets = self.place.targets_in_system(&fault, &mut self.rng);
        placed.insert(self.place, slot, fault);
        true
    }

    /// Chooses a way to select targets: a preferred one if there is any, and otherwise any.
    fn draw_choice(&mut self, sure: bool) -> Targeting {
        let by_name = self.choices.iter().filter(|choice| choice.is_by_name());
        let size_max = |choice: &Targeting| choice.most_nodes(self.fault, &self.place.options);
        let largest = by_name.map(size_max).max().unwrap_or(0);
        let new_nodes_due = self.new_nodes_due().min(largest);

        let is_preferred = |choice: &Targeting| {
            if new_nodes_due > 0 {
                return choice.is_by_name() && size_max(choice) >= new_nodes_due;
            }
            // A sure fault avoids roles, because there may be no leader at its time.
            !sure || choice.role().is_none()
        };
        let has_preferred = self.choices.iter().any(is_preferred);
        let weigh = |choice: &Targeting| {
            let is_ruled_out = has_preferred && !is_preferred(choice);
            if is_ruled_out { 0 } else { choice.weight() }
        };
        let weights: Vec<u64> = self.choices.iter().map(weigh).collect();
        self.choices[self.rng.weighted(weights.into_iter())]
    }

    /// Chooses what happens to the traffic across a partition. Returns `None` for other faults.
    fn draw_cut(&mut self) -> Option<Cut> {
        let cuts = match &*self.place.options.cuts {
            [] => Cut::DEFAULT,
            given => given,
        };
        // `Hold` loses nothing, and is twice as likely as any other cut.
        let weigh = |cut: &Cut| if *cut == Cut::Hold { 2 } else { 1 };
        let has_cut = self.fault.has_option(FaultOption::Cut);
        has_cut.then(|| cuts[self.rng.weighted(cuts.iter().map(weigh))])
    }

    /// Chooses the targets among the *free* nodes, which no overlapping fault claims. Returns
    /// `None` if there are too few.
    fn draw_nodes(
        &mut self,
        choice: Targeting,
        slot: TimeSlot,
        placed: &Placement,
    ) -> Option<Targets> {
        let nodes = self.place.options.nodes;
        let sizes = choice.sizes(&self.place.options)?;
        if let Some(role) = choice.role() {
            return Some(Targets::Role(role));
        }

        let mut free: Vec<Node> = (1..=nodes as Node).collect();
        if self.fault.claims_nodes() {
            placed.keep_free(self.place, slot, &mut free);
        }
        // The slot of an upgrade already says which node is next.
        free.retain(|node| slot.node.is_none_or(|only| only == *node));
        free.retain(|node| self.nodes.contains(node));
        match choice {
            Targeting::Nodes(Target::All) if free.len() < nodes => return None,
            Targeting::Nodes(Target::All) => return Some(Targets::All),
            Targeting::Side(Shape::MajoritiesRing) => return Some(Targets::All),
            _ if choice.is_rolling() && free.len() < nodes => return None,
            _ if choice.is_rolling() => return Some(Targets::Rolling),
            _ => {}
        }

        let available = free.len().min(self.place.options.budget.of(self.fault));
        let largest = (*sizes.end()).min(available);
        if largest < *sizes.start() {
            return None;
        }

        // Nodes that this kind of fault has missed so far come first. If too few of them are free,
        // give up, so that the caller can try another time. A sure fault takes what it can get.
        let (missed, others) = self.coverage.split(free);
        let new_nodes_due = self.new_nodes_due().min(largest);
        if missed.len() < new_nodes_due && !slot.sure {
            return None;
        }

        let smallest = new_nodes_due.max(*sizes.start()) as u64;
        let size = self.rng.between(smallest, largest as u64) as usize;
        let from_others = size.saturating_sub(missed.len());
        let mut nodes = self.rng.subset(missed, size);
        nodes.extend(self.rng.subset(others, from_others));
        nodes.sort_unstable();
        Some(Targets::Nodes(nodes))
    }
}
