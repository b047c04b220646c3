//! Chooses the targets and options of the faults in a random schedule.
//!
//! A `KindDraw` does that for one kind of fault at one *place*: a single cluster, a service, or the
//! connections between two services. The caller has already chosen the times, and passes each as a
//! *slot*. It marks some slots as *sure*, normally one of each kind, so that every requested kind
//! occurs. For a slot, `try_at` takes these steps:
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
//! The parent module calls `new` once. It then calls `try_slot` for each slot, and `find_room` if
//! that fails. The `Placement` that it passes has the faults of all kinds that are in the schedule
//! so far. All times are in milliseconds.

use std::ops::RangeInclusive;
use std::time::Duration;

use super::coverage::NodeCoverage;
use super::{Place, Placement, TimeSlot};
use crate::fault::{FaultOption, FaultScope};
use crate::rng::{FaultRng, stream};
use crate::schedule::budget::cut_off;
use crate::schedule::options::{DrawError, FaultPace, LASTS_MS_MIN, ScheduleOptions};
use crate::schedule::{ScheduledFault, Targets};
use crate::vocabulary::{Cut, FaultKind, Node, Role, Shape, Target};

/// The minimum length of a fault on packets if time is scarce.
const PACKETS_MS_MIN: u64 = 700;

/// The number of random choices of targets that are tried for a slot.
const TRIES: usize = 8;

/// The time for each node of a rolling fault.
const ROLLING_MS: u64 = 500;

/// With more kinds of faults on nodes than this, there is no room for each kind to hit every node.
const KINDS_FOR_ALL: usize = 3;

/// The way in which a fault selects its targets: some nodes, or one side of a partition.
#[derive(Clone, Copy)]
enum Targeting {
    Nodes(Target),
    Side(Shape),
}

impl Targeting {
    /// Returns the choices that the user asked for, or else all that the system supports.
    fn allowed(fault: FaultKind, options: &ScheduleOptions) -> Vec<Targeting> {
        // A partition is targeted by a shape, and any other fault by a `Target`.
        let choices = |shapes: &[Shape], targets: &[Target]| -> Vec<Targeting> {
            match fault.has_option(FaultOption::Shape) {
                true => shapes.iter().copied().map(Targeting::Side).collect(),
                false => targets.iter().copied().map(Targeting::Nodes).collect(),
            }
        };
        let targets = options.targets.get(&fault).map_or(&[][..], Vec::as_slice);
        let given = choices(&options.shapes, targets);
        let mut all = choices(Shape::DEFAULT, fault.targets());
        // Leave out the choices that need a role that the system's nodes do not report.
        all.retain(|choice| Role::is_had(choice.role(), &options.roles));
        if given.is_empty() { all } else { given }
    }

    fn name(self) -> &'static str {
        match self {
            Targeting::Nodes(target) => target.name(),
            Targeting::Side(shape) => shape.name(),
        }
    }

    fn role(self) -> Option<Role> {
        match self {
            Targeting::Nodes(target) => target.role(),
            Targeting::Side(shape) => shape.role(),
        }
    }

    /// Returns the numbers of nodes that this choice can name, or `None` if the cluster is too
    /// small.
    fn sizes(self, options: &ScheduleOptions) -> Option<RangeInclusive<usize>> {
        let nodes = options.nodes;
        match self {
            Targeting::Nodes(target) => target.sizes(nodes),
            // Even a service's only node can be cut off from the other services.
            Targeting::Side(Shape::IsolateOne) if options.has_other_services => Some(1..=1),
            Targeting::Side(shape) => shape.side_sizes(nodes),
        }
    }

    /// Returns the maximum number of nodes that this choice may name.
    fn most_nodes(self, fault: FaultKind, options: &ScheduleOptions) -> usize {
        let sizes = self.sizes(options);
        let most = sizes.map_or(0, |sizes| *sizes.end());
        most.min(options.budget.of(fault))
    }

    /// Returns the minimum number of nodes that this choice takes away from the cluster.
    fn least_nodes(self, fault: FaultKind, options: &ScheduleOptions) -> usize {
        match self {
            Targeting::Nodes(target) => options.budget.least(fault, target, options.nodes),
            Targeting::Side(Shape::IsolateOne) if options.has_other_services => 1,
            Targeting::Side(shape) => cut_off(shape, options.nodes),
        }
    }

    /// Returns whether the schedule names the nodes that this choice takes away. Only then can it
    /// count towards `coverage`. A role does not name them. Nor does a bridge: it splits the
    /// cluster in two, and names the one node that keeps its links to both halves.
    fn is_by_name(self) -> bool {
        self.role().is_none() && !matches!(self, Targeting::Side(shape) if !shape.has_sides())
    }

    fn is_rolling(self) -> bool {
        matches!(self, Targeting::Nodes(Target::Rolling))
    }

    /// Returns the relative chance of this choice. Roles are likeliest, because most guarantees
    /// depend on them. All nodes are rare, because that stops all service.
    fn weight(self) -> u64 {
        match self {
            _ if self.role().is_some() => 4,
            Targeting::Nodes(Target::One | Target::Minority)
            | Targeting::Side(Shape::MajorityMinority) => 3,
            Targeting::Nodes(Target::All | Target::Rolling) => 1,
            _ => 2,
        }
    }
}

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
    /// Prepares one kind of fault at a place. `common` has the options of the whole system, such as
    /// the pace, and `place.options` those of this place. `may_roll` is false in the caller's
    /// second attempt at a schedule, after rolling faults have left no room for others.
    pub fn new(
        fault: FaultKind,
        seed: u64,
        place: &'a Place,
        common: &ScheduleOptions,
        may_roll: bool,
    ) -> Result<Self, DrawError> {
        let options = &place.options;
        // Faults come one after another in a system of several services, where no place allows
        // overlap, and in a single cluster that recovers slowly (`has_turns`).
        let wants_turns = !place.allows_overlap() || (fault.takes_turns() && options.has_turns());
        // An interval or a length from the user overrides the times that turns would choose.
        let takes_turns = wants_turns && !common.has_pace();

        // A rolling fault takes long, and the next turn would not wait for it. So with turns, a
        // fault rolls only if the user has chosen its targets.
        let suits_turns = !wants_turns || options.targets.contains_key(&fault);
        // A user who sets a length wants nodes to be away for that long, which a rolling fault
        // would not do.
        let keeps_rolling = may_roll && suits_turns && !options.has_length(fault);
        let choices = Self::possible_choices(fault, options, keeps_rolling)?;

        let mut rng = FaultRng(stream(seed, &format!("nemesis/{fault}{}", place.name)));
        // A service may limit a kind of fault to `only` some of its nodes.
        let nodes = match place.service.and_then(|it| it.only.get(&fault)) {
            Some(named) => named.clone(),
            // The only exclusive fault is `damage`, which keeps to the same nodes throughout a run.
            None if fault.def().is_exclusive => draw_damaged_nodes(&mut rng, options),
            None => (1..=options.nodes as Node).collect(),
        };

        Ok(KindDraw {
            place,
            fault,
            nodes,
            rng,
            coverage: Self::initial_coverage(fault, place, &choices),
            choices,
            pace: FaultPace::new(fault, common)?,
            takes_turns,
        })
    }

    /// Returns the ways to choose targets that the options, the cluster's size and the budget
    /// allow. Without `may_roll`, rolling remains only if there is no other way.
    fn possible_choices(
        fault: FaultKind,
        options: &ScheduleOptions,
        may_roll: bool,
    ) -> Result<Vec<Targeting>, DrawError> {
        let nodes = options.nodes;
        let mut choices = Targeting::allowed(fault, options);
        let names: Vec<&str> = choices.iter().map(|choice| choice.name()).collect();
        let allowed = names.join(", ");

        // A link needs two ends, but the other end may belong to another service.
        let has_other_end = fault.is_on_links() && options.has_other_services;
        let has_enough_nodes = has_other_end || nodes >= usize::from(fault.info().nodes_min);
        choices.retain(|choice| has_enough_nodes && choice.sizes(options).is_some());
        if choices.is_empty() {
            return Err(DrawError::NoTarget {
                fault,
                nodes,
                allowed,
            });
        }

        let budget = options.budget.of(fault);
        choices.retain(|choice| choice.least_nodes(fault, options) <= budget);
        if choices.is_empty() {
            return Err(DrawError::Budget {
                fault,
                most: budget,
                allowed,
            });
        }

        if !may_roll && choices.iter().any(|choice| !choice.is_rolling()) {
            choices.retain(|choice| !choice.is_rolling());
        }
        Ok(choices)
    }

    /// Decides whether this kind must reach every node, and how many nodes one fault can be
    /// expected to hit. `NodeCoverage` computes from both how many nodes are due.
    fn initial_coverage(fault: FaultKind, place: &Place, choices: &[Targeting]) -> NodeCoverage {
        let options = &place.options;
        let nodes = options.nodes;
        let by_name = choices.iter().filter(|choice| choice.is_by_name());
        let sizes = by_name.map(|choice| choice.most_nodes(fault, options));
        // Reaching every node should not require faults on a majority. So count only the sizes that
        // leave at least half of the nodes up, or one node in a tiny cluster.
        let minority_sizes = sizes.filter(|size| 2 * size <= nodes.max(2));

        // To reach every node, faults must name their nodes, and so cannot aim at a role. If there
        // is room for only a few faults, none would ever hit the leader. So drop the demand there.
        let must_reach_all = match fault.info().strikes {
            // Several services share the time.
            _ if !place.allows_overlap() => false,
            // `damage` keeps to the same nodes. And `find_room` would have to move faults, which
            // makes more of them overlap if the user has set their length.
            _ if fault.def().is_exclusive || options.has_length(fault) => false,
            FaultScope::Cluster => false,
            // A partition has a shape, and so chooses a side. Other faults on links need not reach
            // every node.
            FaultScope::Links => fault.has_option(FaultOption::Shape),
            // A fault such as a kill or a pause *claims* its nodes: no other such fault may hit
            // them at the same time. So only a few such kinds have room.
            _ => options.faults.iter().filter(|it| it.claims_nodes()).count() <= KINDS_FOR_ALL,
        };
        NodeCoverage::new(nodes, minority_sizes.max().unwrap_or(0), must_reach_all)
    }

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

    /// Makes a slot long enough for all nodes, one after the other.
    pub fn lengthen(&self, slot: &mut TimeSlot) {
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

    /// Chooses a way to select targets. A sure fault avoids roles if it can name its nodes, and so
    /// does a fault that must hit nodes that were missed.
    fn draw_choice(&mut self, sure: bool) -> Targeting {
        let by_name = self.choices.iter().filter(|choice| choice.is_by_name());
        let size_max = |choice: &Targeting| choice.most_nodes(self.fault, &self.place.options);
        let largest = by_name.map(size_max).max().unwrap_or(0);
        let new_nodes_due = self.new_nodes_due().min(largest);

        // If nodes are due, a choice is suitable if it can name that many. Otherwise it only has to
        // avoid roles. The unsuitable choices are ruled out, unless that would leave none.
        let must_be_suitable = sure || new_nodes_due > 0;
        let is_suitable = |choice: &Targeting| match new_nodes_due {
            0 => choice.role().is_none(),
            _ => choice.is_by_name() && size_max(choice) >= new_nodes_due,
        };
        let is_restricted = must_be_suitable && self.choices.iter().any(is_suitable);
        let weigh = |choice: &Targeting| match is_restricted && !is_suitable(choice) {
            true => 0,
            false => choice.weight(),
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

/// Chooses the nodes that may be damaged: a random node, and the nodes after it.
fn draw_damaged_nodes(rng: &mut FaultRng, options: &ScheduleOptions) -> Vec<Node> {
    let first = rng.between(1, options.nodes as u64) as usize;
    let all = (1..=options.nodes as Node).cycle().skip(first - 1);
    all.take(options.damaged_nodes.max(1)).collect()
}
