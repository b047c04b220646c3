//! Draws a schedule from a seed.
//!
//! Each kind of fault has its own random stream, so adding a kind does not change the times of the
//! others. Faults of one kind follow one another; different kinds may overlap, but never kill and
//! pause the same node. Requests to the cluster ignore other faults, because they are repeated
//! until they take effect.
//!
//! For a cluster that recovers slowly, faults take turns, in a random order for each round. In
//! every second round, a fault may last until the next one has begun: a cluster that survives
//! single faults need not survive both.
//!
//! One fault of each kind is *sure*. It names its nodes unless only roles are allowed, and no
//! overlapping fault can take them away. Sure faults are placed first. Damage stays with a few
//! nodes, and no node is taken away during it, since a system need not survive more. Other faults
//! are placed by time, and left out if no node is free.
//!
//! A fault hits every node once before it hits one again. The sure fault takes all nodes, one after
//! the other, if it can. Otherwise the first faults together take all, unless the budget or the time
//! does not allow it.

mod coverage;
pub(super) mod stack;
mod upgrades;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use self::coverage::NodeCoverage;
use super::budget::cut_off;
use super::options::{DrawError, FaultPace, LASTS_MS_MIN, ScheduleOptions};
use super::{Schedule, ScheduledFault, Targets};
use crate::fault::{FaultOption, FaultScope};
use crate::rng::{FaultRng, stream};
use crate::vocabulary::{Cut, FaultKind, Node, Role, Shape, Target};

/// The shortest fault on packets if time is scarce.
const PACKETS_MS_MIN: u64 = 700;

const TRIES: usize = 8;

/// The time for each node of a fault that takes one after the other.
const ROLLING_MS: u64 = 500;

/// The most kinds of faults on nodes that each hit every node.
const KINDS_FOR_ALL: usize = 3;

/// Draws a schedule. The same seed and options give the same schedule.
///
/// Every requested kind of fault occurs at least once, or the error says why not. All faults are
/// healed before the quiet time at the end.
pub fn draw(seed: u64, options: &ScheduleOptions) -> Result<Schedule, DrawError> {
    // Nodes that start slowly would together take longer than a turn.
    let has_turns = options.turn_ms().is_some();
    match draw_with(seed, options, !has_turns) {
        // Without all nodes, one after the other, there may be.
        Err(DrawError::NoRoom { .. }) => draw_with(seed, options, false),
        drawn => drawn,
    }
}

fn draw_with(seed: u64, options: &ScheduleOptions, may_roll: bool) -> Result<Schedule, DrawError> {
    let mut kinds = Vec::new();
    for kind in options.faults.iter().copied().collect::<BTreeSet<_>>() {
        kinds.push(KindDraw::new(kind, seed, options, may_roll)?);
    }
    let slots = draw_slots(seed, options, &mut kinds);

    let lengths = slots.iter().map(|slot| slot.lasts);
    let mut placed = Placement {
        faults: Vec::new(),
        guard: kinds.first().map_or(0, |kind| kind.pace.guard),
        longest: lengths.fold(LASTS_MS_MIN, u64::max),
    };
    for (index, kind) in kinds.iter_mut().enumerate() {
        let count = slots.iter().filter(|slot| slot.kind == index).count();
        kind.coverage.faults_left = count;
        // A single fault would have to hit all nodes at once.
        kind.coverage.must_complete &= count > 1;
    }
    for slot in slots {
        kinds[slot.kind].place(slot, &mut placed)?;
    }

    let mut faults: Vec<ScheduledFault> = placed.faults.into_iter().map(|(f, _)| f).collect();
    faults.sort_by_key(|fault| (fault.at, fault.fault));
    Ok(Schedule {
        seed,
        faults,
        last: None,
    })
}

/// Draws the times of all faults, in the order in which they get their nodes.
fn draw_slots(seed: u64, options: &ScheduleOptions, kinds: &mut [KindDraw]) -> Vec<TimeSlot> {
    let mut slots = Vec::new();
    let turn = options.turn_ms();
    for (index, kind) in kinds.iter_mut().enumerate() {
        if kind.fault == FaultKind::Upgrade {
            slots.extend(upgrades::timeline(index, &mut kind.rng, options, kind.pace));
        } else if turn.is_none() || !kind.fault.takes_turns() {
            slots.extend(draw_timeline(index, kind.pace, &mut kind.rng));
        }
    }
    if let Some(turn) = turn {
        slots.extend(turn_slots(seed, kinds, turn));
    }

    for slot in slots.iter_mut().filter(|slot| slot.sure) {
        kinds[slot.kind].lengthen(slot);
    }

    // A slot with a fixed node has the fewest choices.
    slots.sort_by_key(|slot| {
        let at = if slot.sure { 0 } else { slot.at };
        (!slot.sure, slot.node.is_none(), at, slot.kind)
    });
    slots
}

#[derive(Clone, Copy)]
struct TimeSlot {
    kind: usize,
    at: u64,
    lasts: u64,
    sure: bool,
    /// The node that it must hit, if that is fixed.
    node: Option<Node>,
}

/// The times of one kind of fault at its own pace. One of them is sure.
fn draw_timeline(kind: usize, pace: FaultPace, rng: &mut FaultRng) -> Vec<TimeSlot> {
    let gap = pace.interval - pace.lasts;
    let slot = |at, lasts| TimeSlot {
        kind,
        at,
        lasts,
        sure: false,
        node: None,
    };
    let mut slots = Vec::new();
    let mut at = pace.start + rng.between(0, gap);
    loop {
        let lasts = pace.draw_lasts(rng);
        if at + lasts > pace.end {
            break;
        }
        slots.push(slot(at, lasts));
        at += lasts + rng.between(gap.div_ceil(2), gap * 3 / 2);
    }
    if slots.is_empty() {
        let lasts = pace.draw_lasts(rng);
        let at = rng.between(pace.start, pace.end - lasts);
        slots.push(slot(at, lasts));
    }
    let sure = rng.below(slots.len() as u64) as usize;
    slots[sure].sure = true;
    slots
}

/// The times of faults that take turns of `turn` milliseconds. In the first round they are sure.
fn turn_slots(seed: u64, kinds: &[KindDraw], turn: u64) -> Vec<TimeSlot> {
    let mut rng = FaultRng(stream(seed, "nemesis/turns"));
    let in_turns = (0..kinds.len()).filter(|kind| kinds[*kind].fault.takes_turns());
    let in_turns: Vec<usize> = in_turns.collect();
    let FaultPace { start, end, .. } = kinds[in_turns[0]].pace;
    let (mut left, mut rounds) = (Vec::new(), 0);
    let mut slots = Vec::new();
    for number in 0..(end - start) / turn {
        while left.is_empty() {
            let has_turn = |it: &usize| kinds[*it].options.has_turn(kinds[*it].fault, rounds);
            left.extend(in_turns.iter().copied().filter(has_turn));
            rounds += 1;
        }
        let kind = left.remove(rng.below(left.len() as u64) as usize);
        let round = rounds - 1;
        let (least, most) = match round % 2 {
            0 => (turn / 6, turn / 2),
            _ => (turn / 2, turn * 4 / 3),
        };
        let at = start + number * turn + rng.between(0, turn / 6);
        slots.push(TimeSlot {
            kind,
            at,
            lasts: rng.between(least, most).min(end - at),
            sure: round == 0,
            node: None,
        });
    }
    slots
}

/// Whom a fault hits: some nodes, or those on one side of a partition.
#[derive(Clone, Copy)]
enum HitKind {
    Nodes(Target),
    Side(Shape),
}

impl HitKind {
    /// Everything that was asked for, or that the system supports.
    fn allowed(fault: FaultKind, options: &ScheduleOptions) -> Vec<HitKind> {
        let hits = |shapes: &[Shape], targets: &[Target]| -> Vec<HitKind> {
            match fault.has_option(FaultOption::Shape) {
                true => shapes.iter().copied().map(HitKind::Side).collect(),
                false => targets.iter().copied().map(HitKind::Nodes).collect(),
            }
        };
        let targets = options.targets.get(&fault).map_or(&[][..], Vec::as_slice);
        let given = hits(&options.shapes, targets);
        let mut all = hits(Shape::DEFAULT, fault.targets());
        all.retain(|hit| Role::is_had(hit.role(), &options.roles));
        if given.is_empty() { all } else { given }
    }

    fn name(self) -> &'static str {
        match self {
            HitKind::Nodes(target) => target.name(),
            HitKind::Side(shape) => shape.name(),
        }
    }

    fn role(self) -> Option<Role> {
        match self {
            HitKind::Nodes(target) => target.role(),
            HitKind::Side(shape) => shape.role(),
        }
    }

    fn sizes(self, options: &ScheduleOptions) -> Option<RangeInclusive<usize>> {
        let nodes = options.nodes;
        match self {
            HitKind::Nodes(target) => target.sizes(nodes),
            HitKind::Side(Shape::IsolateOne) if options.has_other_services => Some(1..=1),
            HitKind::Side(shape) => shape.side_sizes(nodes),
        }
    }

    /// The maximum number of nodes that it may name.
    fn most_nodes(self, fault: FaultKind, options: &ScheduleOptions) -> usize {
        let sizes = self.sizes(options);
        let most = sizes.map_or(0, |sizes| *sizes.end());
        most.min(options.budget.of(fault))
    }

    /// The minimum number of nodes that the others must do without.
    fn least_nodes(self, fault: FaultKind, options: &ScheduleOptions) -> usize {
        match self {
            HitKind::Nodes(target) => options.budget.least(fault, target, options.nodes),
            HitKind::Side(Shape::IsolateOne) if options.has_other_services => 1,
            HitKind::Side(shape) => cut_off(shape, options.nodes),
        }
    }

    /// Whether it names the nodes that the others must do without. The bridge keeps its links.
    fn is_by_name(self) -> bool {
        self.role().is_none() && !matches!(self, HitKind::Side(shape) if !shape.has_sides())
    }

    fn is_rolling(self) -> bool {
        matches!(self, HitKind::Nodes(Target::Rolling))
    }

    /// Prefers roles, on which most guarantees depend. Rarely hits all, which stops all service.
    fn weight(self) -> u64 {
        match self {
            _ if self.role().is_some() => 4,
            HitKind::Nodes(Target::One | Target::Minority)
            | HitKind::Side(Shape::MajorityMinority) => 3,
            HitKind::Nodes(Target::All | Target::Rolling) => 1,
            _ => 2,
        }
    }
}

struct KindDraw<'a> {
    options: &'a ScheduleOptions,
    fault: FaultKind,
    rng: FaultRng,
    choices: Vec<HitKind>,
    /// The nodes that it may hit, if not all.
    only: Option<Vec<Node>>,
    coverage: NodeCoverage,
    pace: FaultPace,
}

impl<'a> KindDraw<'a> {
    fn new(
        fault: FaultKind,
        seed: u64,
        options: &'a ScheduleOptions,
        may_roll: bool,
    ) -> Result<Self, DrawError> {
        let choices = Self::possible_hits(fault, options, may_roll)?;
        let mut rng = FaultRng(stream(seed, &format!("nemesis/{fault}")));
        let mut only = None;
        if fault.def().is_exclusive {
            only = Some(draw_damaged_nodes(&mut rng, options));
        }

        Ok(KindDraw {
            fault,
            only,
            rng,
            coverage: Self::initial_coverage(fault, options, &choices),
            choices,
            pace: FaultPace::new(fault, options)?,
            options,
        })
    }

    /// The ways to choose targets that the options, the cluster's size and the budget allow.
    fn possible_hits(
        fault: FaultKind,
        options: &ScheduleOptions,
        may_roll: bool,
    ) -> Result<Vec<HitKind>, DrawError> {
        let nodes = options.nodes;
        let mut choices = HitKind::allowed(fault, options);
        let names: Vec<&str> = choices.iter().map(|hit| hit.name()).collect();
        let allowed = names.join(", ");

        let has_other_end = fault.is_on_links() && options.has_other_services;
        let is_enough = has_other_end || nodes >= usize::from(fault.info().nodes_min);
        choices.retain(|hit| is_enough && hit.sizes(options).is_some());
        if choices.is_empty() {
            return Err(DrawError::NoTarget {
                fault,
                nodes,
                allowed,
            });
        }

        let most = options.budget.of(fault);
        choices.retain(|hit| hit.least_nodes(fault, options) <= most);
        if choices.is_empty() {
            return Err(DrawError::Budget {
                fault,
                most,
                allowed,
            });
        }

        // Whoever sets a length wants nodes to be away for that long.
        let may_roll = may_roll && !options.has_length(fault);
        if !may_roll && choices.iter().any(|hit| !hit.is_rolling()) {
            choices.retain(|hit| !hit.is_rolling());
        }
        Ok(choices)
    }

    fn initial_coverage(
        fault: FaultKind,
        options: &ScheduleOptions,
        choices: &[HitKind],
    ) -> NodeCoverage {
        let nodes = options.nodes;
        let by_name = choices.iter().filter(|hit| hit.is_by_name());
        let sizes = by_name.map(|hit| hit.most_nodes(fault, options));
        let spares = sizes.filter(|size| 2 * size <= nodes.max(2));

        // With more kinds, there is no room for every node, and roles would never be drawn.
        let must_complete = match fault.info().strikes {
            // Moving faults of a given length would make more of them overlap.
            _ if fault.def().is_exclusive || options.has_length(fault) => false,
            FaultScope::Cluster => false,
            FaultScope::Links => true,
            _ => options.faults.iter().filter(|it| it.claims_nodes()).count() <= KINDS_FOR_ALL,
        };
        NodeCoverage::new(nodes, spares.max().unwrap_or(0), must_complete)
    }

    fn rolling(&self) -> Option<HitKind> {
        self.choices.iter().copied().find(|hit| hit.is_rolling())
    }

    /// Makes a slot long enough for all nodes, one after the other.
    fn lengthen(&self, slot: &mut TimeSlot) {
        let FaultPace { start, end, .. } = self.pace;
        let all = self.options.nodes as u64 * ROLLING_MS;
        if self.rolling().is_some() && !self.options.has_length(self.fault) {
            slot.lasts = slot.lasts.max(all.min((end - start) / 3));
            slot.at = slot.at.min(end - slot.lasts);
        }
    }

    /// Finds targets for a slot. A sure one is moved and shortened to fit; others are left out.
    fn place(&mut self, slot: TimeSlot, placed: &mut Placement) -> Result<(), DrawError> {
        let rolling = self.rolling().filter(|_| slot.sure);
        let tries = rolling.into_iter().map(Some).chain([None; TRIES]);
        let is_placed = tries.into_iter().any(|hit| self.try_at(slot, hit, placed));
        let is_needed = self.fault.claims_nodes() && self.coverage.least() > 0;
        let is_placed = is_placed || (slot.sure || is_needed) && self.find_room(slot, placed);
        self.coverage.faults_left -= 1;
        match is_placed || !slot.sure {
            true => Ok(()),
            false => Err(DrawError::NoRoom { fault: self.fault }),
        }
    }

    /// Moves a fault, and shortens it, until it fits.
    fn find_room(&mut self, slot: TimeSlot, placed: &mut Placement) -> bool {
        let pace = self.pace;
        // Too few packets pass in the shortest time.
        let shorter = match self.fault.is_on_packets() {
            true => slot.lasts.min(PACKETS_MS_MIN),
            false => LASTS_MS_MIN,
        };
        let (from, step, shorter) = match self.options.turn_ms() {
            // Its turn is not over yet.
            Some(turn) if !slot.sure => (slot.at, turn / 8, slot.lasts / 2),
            _ if !slot.sure => (pace.start, 300, shorter),
            _ => (pace.start, 50, shorter),
        };
        let lengths = [slot.lasts, shorter, LASTS_MS_MIN];
        lengths.into_iter().any(|lasts| {
            let mut places = (from..=pace.end - lasts).step_by(step as usize);
            places.any(|at| self.try_at(TimeSlot { at, lasts, ..slot }, None, placed))
        })
    }

    fn try_at(&mut self, slot: TimeSlot, hit: Option<HitKind>, placed: &mut Placement) -> bool {
        let hit = hit.unwrap_or_else(|| self.draw_hit(slot.sure));
        let cut = self.draw_cut();
        let Some(targets) = self.draw_nodes(hit, slot, placed) else {
            return false;
        };
        let (at, lasts) = (slot.at, slot.lasts);
        let (at, lasts) = (Duration::from_millis(at), Duration::from_millis(lasts));
        let mut fault = ScheduledFault::new(self.fault, at, lasts, targets);
        fault.cut = cut;
        if let HitKind::Side(shape) = hit {
            fault.shape = Some(shape);
        }
        fault.draw_options(&mut self.rng, self.options);

        let fits = !self.fault.claims_nodes() || placed.fits(slot, &fault);
        let fits = fits && placed.is_visible(slot, self.fault);
        let fits = fits && placed.in_budget(&fault, slot, self.options);
        if fits {
            if hit.is_by_name() {
                self.coverage.record_hit(&fault.targets);
            }
            let place = placed.faults.partition_point(|(it, _)| it.at <= at);
            placed.faults.insert(place, (fault, slot.sure));
        }
        fits
    }

    /// A sure fault avoids roles if it can name its nodes, and so does one that must hit some.
    fn draw_hit(&mut self, sure: bool) -> HitKind {
        let by_name = self.choices.iter().filter(|hit| hit.is_by_name());
        let most = |hit: &HitKind| hit.most_nodes(self.fault, self.options);
        let largest = by_name.map(most).max().unwrap_or(0);
        let least = self.coverage.least().min(largest);
        let is_enough = |hit: &HitKind| match least {
            0 => hit.role().is_none(),
            _ => hit.is_by_name() && most(hit) >= least,
        };
        let is_choosy = (sure || least > 0) && self.choices.iter().any(is_enough);
        let weigh = |hit: &HitKind| match is_choosy && !is_enough(hit) {
            true => 0,
            false => hit.weight(),
        };
        let weights: Vec<u64> = self.choices.iter().map(weigh).collect();
        self.choices[self.rng.weighted(weights.into_iter())]
    }

    fn draw_cut(&mut self) -> Option<Cut> {
        let cuts = match &*self.options.cuts {
            [] => Cut::DEFAULT,
            given => given,
        };
        // Half of the cuts should lose nothing.
        let weigh = |cut: &Cut| if *cut == Cut::Hold { 2 } else { 1 };
        let has_one = self.fault.has_option(FaultOption::Cut);
        has_one.then(|| cuts[self.rng.weighted(cuts.iter().map(weigh))])
    }

    /// Draws nodes among those that are free, if there are enough.
    fn draw_nodes(&mut self, hit: HitKind, slot: TimeSlot, placed: &Placement) -> Option<Targets> {
        let nodes = self.options.nodes;
        let sizes = hit.sizes(self.options)?;
        if let Some(role) = hit.role() {
            return Some(Targets::Role(role));
        }

        let mut free: Vec<Node> = (1..=nodes as Node).collect();
        if self.fault.claims_nodes() {
            placed.keep_free(slot, &mut free);
        }
        free.retain(|node| slot.node.is_none_or(|only| only == *node));
        free.retain(|node| self.only.as_ref().is_none_or(|only| only.contains(node)));
        match hit {
            HitKind::Nodes(Target::All) if free.len() < nodes => return None,
            HitKind::Nodes(Target::All) => return Some(Targets::All),
            HitKind::Side(Shape::MajoritiesRing) => return Some(Targets::All),
            _ if hit.is_rolling() && free.len() < nodes => return None,
            _ if hit.is_rolling() => return Some(Targets::Rolling),
            _ => {}
        }

        let most = free.len().min(self.options.budget.of(self.fault));
        let largest = (*sizes.end()).min(most);
        if largest < *sizes.start() {
            return None;
        }

        // Nodes that this kind of fault has missed so far come first.
        let (missed, others) = self.coverage.split(free);
        let least = self.coverage.least().min(largest);
        if missed.len() < least && !slot.sure {
            return None;
        }
        let least = least.max(*sizes.start()) as u64;
        let size = self.rng.between(least, largest as u64) as usize;
        let again = size.saturating_sub(missed.len());
        let mut nodes = self.rng.subset(missed, size);
        nodes.extend(self.rng.subset(others, again));
        nodes.sort_unstable();
        Some(Targets::Nodes(nodes))
    }
}

/// A random node, and those after it.
fn draw_damaged_nodes(rng: &mut FaultRng, options: &ScheduleOptions) -> Vec<Node> {
    let first = rng.between(1, options.nodes as u64) as usize;
    let all = (1..=options.nodes as Node).cycle().skip(first - 1);
    all.take(options.damaged_nodes.max(1)).collect()
}

/// The faults with a place, by start time, and whether each is sure.
#[derive(Default)]
struct Placement {
    faults: Vec<(ScheduledFault, bool)>,
    guard: u64,
    longest: u64,
}

impl Placement {
    /// The faults that a slot would overlap, with this guard between them.
    fn overlapping(
        &self,
        slot: TimeSlot,
        guard: u64,
    ) -> impl Iterator<Item = &(ScheduledFault, bool)> {
        let (from, to) = (slot.at, slot.at + slot.lasts + guard);
        let earliest = Duration::from_millis(from.saturating_sub(self.longest + guard));
        let first = self.faults.partition_point(|(it, _)| it.at < earliest);
        let begun = self.faults[first..].iter();
        begun
            .take_while(move |(it, _)| (it.at.as_millis() as u64) < to)
            .filter(move |(it, _)| from < it.end().as_millis() as u64 + guard)
    }

    fn beside(&self, slot: TimeSlot) -> impl Iterator<Item = &(ScheduledFault, bool)> {
        let overlapping = self.overlapping(slot, self.guard);
        overlapping.filter(|(fault, _)| fault.fault.claims_nodes())
    }

    fn keep_free(&self, slot: TimeSlot, nodes: &mut Vec<Node>) {
        for (fault, _) in self.beside(slot) {
            match &fault.targets {
                Targets::Nodes(taken) => nodes.retain(|node| !taken.contains(node)),
                Targets::All | Targets::Rolling => nodes.clear(),
                Targets::Role(_) => {}
                Targets::LeaderOf(_) | Targets::RollingOf(_) | Targets::Edge(_) => {}
            }
        }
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
        !kind.is_on_links() || !self.overlapping(slot, 0).any(|(fault, _)| hides(fault))
    }

    fn in_budget(&self, fault: &ScheduledFault, slot: TimeSlot, options: &ScheduleOptions) -> bool {
        let budget = &options.budget;
        budget.is_unlimited() || {
            let beside = self.overlapping(slot, self.guard).map(|(other, _)| other);
            let guard = Duration::from_millis(self.guard);
            budget.allows(fault, &beside.collect::<Vec<_>>(), options.nodes, guard)
        }
    }

    /// Whether no other fault can interfere with a sure one, and damage is alone.
    fn fits(&self, slot: TimeSlot, fault: &ScheduledFault) -> bool {
        let by_role = |fault: &ScheduledFault| matches!(fault.targets, Targets::Role(_));
        self.beside(slot).all(|(other, sure)| {
            let by_role = by_role(fault) || by_role(other);
            let is_alone = [fault, other].iter().any(|it| it.fault.def().is_exclusive);
            !is_alone && !(by_role && (*sure || slot.sure))
        })
    }
}

#[cfg(test)]
mod tests;
