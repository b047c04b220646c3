//! The common part of queues, stacks and priority queues: each value is put in and taken once.

mod gather;

use rustc_hash::FxHashSet;

use super::cover::{Cover, Stretch, chain};
use super::{Decided, Interval, NEVER, NONE, Place, Stopped};
use crate::in_order::by_number;
use crate::linearizability::guard::Guard;

/// An operation on any container.
#[derive(Clone, Copy)]
pub(crate) enum Role {
    Put(u32),
    /// Takes the value, or finds the container empty.
    Take(Option<u32>),
    /// Sees the next value to be taken, or finds the container empty.
    Look(Option<u32>),
}

/// Translates a history. `None` if `guard` refuses the memory.
pub(super) fn roles<O>(
    intervals: &[Interval<O>],
    role: impl Fn(&O) -> Role,
    guard: &mut Guard<'_>,
) -> Option<Vec<Interval<Role>>> {
    if !guard.holds(intervals.len() * size_of::<Interval<Role>>()) {
        return None;
    }
    let roles = intervals.iter().map(|it| it.with(role(&it.operation)));
    Some(roles.collect())
}

/// Operations that have no valid order.
pub(super) type Blame = Vec<u32>;

pub(super) enum Fault {
    NotDistinct,
    Refuted(Blame),
    Stopped,
}

impl From<Blame> for Fault {
    fn from(blame: Blame) -> Self {
        Fault::Refuted(blame)
    }
}

impl From<Stopped> for Fault {
    fn from(_: Stopped) -> Self {
        Fault::Stopped
    }
}

/// Approximate memory for each operation during the search, in bytes.
pub(super) const BYTES: usize = 100;

/// Stands for one of the takes with an unknown outcome.
const LOST: u32 = NONE - 1;

/// A value and the operations on it.
///
/// Other operations on the value narrow the time in which it was put and taken: it was put before
/// the first operation that saw it ended, and taken after the last one began.
#[derive(Clone, Debug)]
pub(super) struct Held {
    pub value: u32,
    pub put: u32,
    pub put_from: Place,
    pub put_until: Place,
    /// [`NONE`] if it is never taken.
    pub take: u32,
    pub take_until: Place,
    /// The earliest completion of an operation that saw the value.
    pub seen: Place,
    seen_by: u32,
    /// The latest invocation on the value, and so the earliest time at which it can be taken.
    pub last: Place,
    last_by: u32,
}

impl Held {
    pub(super) fn is_taken(&self) -> bool {
        self.take != NONE
    }

    /// Whether taking it is optional.
    pub(super) fn may_stay(&self) -> bool {
        self.take == LOST
    }

    /// When it is certainly inside.
    pub(super) fn inside(&self, of: usize) -> Stretch {
        Stretch {
            after: self.put_until,
            before: self.last,
            of,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Look {
    value: u32,
    pub from: Place,
    pub operation: u32,
}

/// An operation that found the container empty.
#[derive(Clone)]
struct Empty {
    from: Place,
    until: Place,
    operation: u32,
}

/// The history of a container, by value.
#[derive(Clone)]
pub(super) struct Contents {
    /// Sorted by the earliest time at which they can be taken.
    pub held: Vec<Held>,
    looks: Vec<Look>,
    empties: Vec<Empty>,
    /// When the takes with an unknown outcome began, and their numbers, sorted.
    lost: Vec<(Place, u32)>,
}

pub(super) type Ordering<'a> = dyn Fn(&Contents, &mut Guard<'_>) -> Result<Vec<u32>, Fault> + 'a;

/// Decides a history. `order` finds an order of contents, or operations that refute the history.
///
/// A take with an unknown outcome may have taken any value, or none. Three attempts handle that:
/// 1. None of them took anything. An order proves the history valid.
/// 2. Every value that stayed inside may leave once the first of them has begun, as if there were
///    enough takes. If there is no order, the history is invalid. An order counts if enough takes
///    are early enough.
/// 3. Values leave one by one, each time one that is to blame. An order proves the history valid,
///    but a failure proves nothing.
///
/// `None` if the result is unknown, or `guard` stops the search.
pub(super) fn decide(
    intervals: &[Interval<Role>],
    order: &Ordering<'_>,
    guard: &mut Guard<'_>,
) -> Option<Decided> {
    let mut contents = match Contents::new(intervals, guard) {
        Ok(contents) => contents,
        Err(Fault::NotDistinct | Fault::Stopped) => return None,
        Err(Fault::Refuted(blame)) => return Some(Decided::refuted(blame)),
    };
    let mut order = |contents: &Contents| match order(contents, guard) {
        Ok(order) => Some(Ok(order)),
        Err(Fault::Refuted(blame)) => Some(Err(blame)),
        Err(Fault::NotDistinct | Fault::Stopped) => None,
    };
    let mut blame = match order(&contents)? {
        Ok(order) => return Some(Decided::Order(order)),
        Err(blame) => blame,
    };
    if contents.lost.is_empty() {
        return Some(Decided::refuted(blame));
    }
    let puts = |operation: u32| matches!(intervals[operation as usize].operation, Role::Put(_));
    let mut all_let_go = contents.clone();
    all_let_go.let_all_go();
    match order(&all_let_go)? {
        Ok(order) => {
            if let Some(order) = all_let_go.name_lost(intervals, &puts, order) {
                return Some(Decided::Order(order));
            }
        }
        Err(blame) => return Some(Decided::refuted(blame)),
    }
    for _ in 0..STEPS_MAX / intervals.len() {
        // The value must leave while an operation to blame is still running.
        let takes = blame.iter().filter(|&&operation| !puts(operation));
        let ends = takes.filter_map(|&operation| intervals[operation as usize].completed);
        contents.let_go_one(&blame, ends.max()?.into())?;
        match order(&contents)? {
            Ok(order) => return Some(Decided::Order(order)),
            Err(other) => blame = other,
        }
    }
    None
}

/// Limits the third attempt to a few seconds, as the number of operations that are ordered again.
const STEPS_MAX: usize = 4_000_000;

impl Contents {
    /// Lets every value that stays inside leave after the first take with an unknown outcome.
    fn let_all_go(&mut self) {
        let Some(&(first, _)) = self.lost.first() else {
            return;
        };
        for place in 0..self.held.len() {
            if !self.held[place].is_taken() {
                self.take(place, LOST, first);
            }
        }
        by_number(&mut self.held, |held| held.last);
    }

    /// Assigns a value that is to blame to the last take with an unknown outcome that began early
    /// enough. `None` if there is no such value or take.
    fn let_go_one(&mut self, blame: &[u32], until: Place) -> Option<()> {
        let mut held = self.held.iter();
        let place = held.position(|held| !held.is_taken() && blame.contains(&held.put))?;
        let early = self.lost.partition_point(|(from, _)| *from <= until);
        let (from, take) = self.lost.remove(early.checked_sub(1)?);
        self.take(place, take, from);
        by_number(&mut self.held, |held| held.last);
        Some(())
    }

    fn take(&mut self, place: usize, take: u32, from: Place) {
        let looks = self.looks(&self.held[place]);
        let looked = looks.last().map_or(0, |look| look.from);
        let held = &mut self.held[place];
        held.take = take;
        held.last = from.max(held.put_from).max(looked);
    }

    pub(super) fn lost_from(&self) -> impl Iterator<Item = Place> {
        self.lost.iter().map(|(from, _)| *from)
    }

    /// The begin and number of the take with an unknown outcome that comes after `used` others.
    pub(super) fn lost(&self, used: usize) -> (Place, u32) {
        self.lost.get(used).copied().unwrap_or((NEVER, LOST))
    }

    /// The looks at a value, sorted by invocation.
    pub(super) fn looks(&self, held: &Held) -> &[Look] {
        let from = self.looks.partition_point(|look| look.value < held.value);
        let rest = &self.looks[from..];
        &rest[..rest.partition_point(|look| look.value == held.value)]
    }

    /// The operations that determine when these values were inside, and when they were next.
    pub(super) fn blame(&self, of: &[usize]) -> Blame {
        let mut blame = Blame::new();
        for &place in of {
            let held = &self.held[place];
            blame.extend_from_slice(&[held.put, held.take, held.seen_by, held.last_by]);
        }
        blame.retain(|&operation| operation < LOST);
        blame
    }

    /// The earliest moment for each operation that found the container empty, sorted.
    ///
    /// These moments do not depend on the order of the other operations. Given any order, the
    /// values that can lie before the moment can all come first, and the others after it. Both
    /// parts keep their order, and no value is inside in between.
    pub(super) fn moments_empty(&self) -> Result<Vec<(Place, u32)>, Blame> {
        if self.empties.is_empty() {
            return Ok(Vec::new());
        }
        let inside = || self.inside();
        let cover = Cover::new(&inside());
        let mut moments = Vec::with_capacity(self.empties.len());
        for empty in &self.empties {
            let moment = cover.gap(empty.from);
            if moment > empty.until {
                let chain = chain(inside(), empty.from, empty.until);
                let mut blame = self.blame(&chain);
                blame.push(empty.operation);
                return Err(blame);
            }
            moments.push((moment, empty.operation));
        }
        moments.sort_unstable();
        Ok(moments)
    }

    /// When the values are inside. The first value that may stay can leave once one take with an
    /// unknown outcome has begun, the second once there are two, and so on.
    fn inside(&self) -> Vec<Stretch> {
        let inside = (0..).zip(&self.held);
        let mut inside: Vec<Stretch> = inside.map(|(of, held)| held.inside(of)).collect();
        let all = 0..self.held.len();
        let mut may_stay: Vec<usize> = all.filter(|&of| self.held[of].may_stay()).collect();
        by_number(&mut may_stay, |&of| inside[of].after);
        for (used, of) in may_stay.into_iter().enumerate() {
            inside[of].before = inside[of].before.max(self.lost(used).0);
        }
        inside
    }

    /// Assigns takes with an unknown outcome to the places that need one, earliest first. `None` if
    /// there are too few, or they began too late.
    fn name_lost(
        &self,
        intervals: &[Interval<Role>],
        puts: &dyn Fn(u32) -> bool,
        mut order: Vec<u32>,
    ) -> Option<Vec<u32>> {
        // Takes after the last completed operation are not needed.
        let needed = order.iter().rposition(|&it| it != LOST && !puts(it));
        let mut place = 0;
        order.retain(|&operation| {
            place += 1;
            operation != LOST || needed.is_some_and(|needed| place <= needed)
        });
        let used: FxHashSet<u32> = order.iter().copied().collect();
        let mut left = self.lost.iter().filter(|lost| !used.contains(&lost.1));
        let mut begun = 0;
        for operation in &mut order {
            if *operation == LOST {
                *operation = left.next()?.1;
            }
            let interval = &intervals[*operation as usize];
            begun = begun.max(interval.from());
            if interval.until() < begun {
                return None;
            }
        }
        Some(order)
    }
}
