//! The times at which a run, its history and each of its phases began.

use std::ops::{Range, RangeInclusive};
use std::time::Instant;

use tribunal_report::phase::Phase;

#[derive(Clone)]
pub struct Timeline {
    /// The beginning of the run as the user sees it, including its preparation.
    pub began: Instant,
    /// The beginning of the history. Events and faults count their times from here.
    pub origin: Instant,
    /// Each phase with its beginning. The last phase lasts until now.
    phases: Vec<(Phase, Instant)>,
}

impl Timeline {
    /// `start` is the beginning of the first phase.
    pub fn new(began: Instant, start: Instant, origin: Instant) -> Timeline {
        Timeline {
            began,
            origin,
            phases: vec![(Phase::Start, start)],
        }
    }

    pub fn phase(&self) -> Phase {
        self.phases.last().expect("the first phase is there").0
    }

    pub fn enter(&mut self, phase: Phase) {
        self.enter_at(phase, Instant::now());
    }

    pub fn enter_at(&mut self, phase: Phase, at: Instant) {
        self.phases.push((phase, at));
    }

    pub fn phases(&self) -> impl Iterator<Item = (Phase, Range<Instant>)> {
        let ends = self.phases.iter().skip(1).map(|(_, began)| *began);
        let with_ends = self.phases.iter().zip(ends.chain([Instant::now()]));
        with_ends.map(|(&(phase, began), end)| (phase, began..end))
    }

    /// Returns the span from the beginning of the first of these phases until the end of the last.
    /// `None` if the run had none of them.
    pub fn time_of(&self, wanted: RangeInclusive<Phase>) -> Option<Range<Instant>> {
        let phases = self.phases().filter(|(phase, _)| wanted.contains(phase));
        let times = phases.map(|(_, time)| time);
        times.reduce(|first, later| first.start..later.end)
    }
}
