//! Finds a clock that was set back, in a log with one line for each call.
//!
//! A client writes its lines in their order, so its times never go back. If they do so all over the file, its
//! lines were sorted or mixed, and its times are right. If they do so once or twice, the clock may be wrong.

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::RawTime;
use crate::formats::fields::OpRecord;
use crate::formats::order::RealOrder;
use crate::{Choice, History, Kind, Question};

/// The most often that a clock is plausibly set back during a test.
const STEPS_MAX: usize = 2;

/// The number of lines after which a client that restarts at its first time counts as another
/// thread of that name.
const LINES_OF_THREAD_MIN: usize = 8;

#[derive(Debug, Default)]
pub(in crate::formats) struct ClockSteps {
    clients: FxHashMap<u64, Client>,
}

#[derive(Debug)]
struct Client {
    first_time: RawTime,
    latest: Line,
    lines: usize,
    steps: usize,
    has_advanced: bool,
    first_step: Option<usize>,
    /// For the key and for the operation, the number of lines where a change of it and a step back
    /// did not coincide. With 0, the file is sorted by it.
    unexplained: [usize; 2],
}

#[derive(Clone, Copy, Debug)]
struct Line {
    begin: RawTime,
    end: RawTime,
    /// The hashes of the line's key and operation, by which a file may be sorted.
    groups: [u64; 2],
}

impl ClockSteps {
    /// Looks for steps back among the successful calls. Any other call may have been logged when
    /// the test was over.
    pub(in crate::formats) fn observe(&mut self, records: &[OpRecord]) {
        for record in records.iter().filter(|it| it.kind == Some(Kind::Ok)) {
            let (Some(client), Some(begin), Some(end)) =
                (record.client_number(), record.begin, record.end)
            else {
                continue;
            };
            let groups = [
                FxBuildHasher.hash_one(&record.key),
                FxBuildHasher.hash_one(&record.f),
            ];
            let line = Line { begin, end, groups };
            let client = self.clients.entry(client).or_insert(Client {
                first_time: begin,
                latest: line,
                lines: 0,
                steps: 0,
                has_advanced: false,
                first_step: None,
                unexplained: [0; 2],
            });
            client.add(line, record.place.line);
        }
    }

    /// If the clock seems to have been set back, adds a warning, and a question that applies to a
    /// violation.
    pub(in crate::formats) fn ask(&self, history: &mut History) {
        let clients = || self.clients.values().filter(|it| it.steps > 0);
        let is_sorted_by = |group: usize| clients().all(|it| it.unexplained[group] == 0);
        if clients().any(|it| it.steps > STEPS_MAX) || is_sorted_by(0) || is_sorted_by(1) {
            return;
        }

        // A log with its newest line first only goes back.
        let steps: usize = clients().map(|it| it.steps).sum();
        if steps > STEPS_MAX && !self.clients.values().any(|it| it.has_advanced) {
            return;
        }

        let Some(line) = clients().filter_map(|it| it.first_step).min() else {
            return;
        };

        let step = format!(
            "on {}, the times of a client go back",
            history.files.describe(line)
        );
        let topic =
            format!("whether the clock was set back, or only the lines are out of order: {step}");
        let question = Question::new(topic, [Choice::Order(RealOrder::Times)]);
        // The question matters only for an invalid verdict, and may have an answer that cannot be
        // tried.
        history.ask(question.limited_to(false, true));
        history
            .warnings
            .push(format!("{step}; the verdict trusts the times"));
    }
}

impl Client {
    fn add(&mut self, line: Line, number: usize) {
        let before = std::mem::replace(&mut self.latest, line);
        // True if the line has gone at least half of the way back to the client's first time.
        let is_at_first_time =
            2 * (line.begin - self.first_time).abs() <= before.begin - self.first_time;
        // The log of another thread with the same name seems to begin here. That is no step of the
        // clock.
        let is_joined = self.lines >= LINES_OF_THREAD_MIN && is_at_first_time;
        self.lines += 1;
        self.has_advanced |= line.begin > before.begin && line.end > before.end;

        let is_step = line.begin < before.begin && line.end < before.end && !is_joined;
        if is_step {
            self.steps += 1;
            self.first_step.get_or_insert(number);
        }
        for group in 0..2 {
            let has_changed = line.groups[group] != before.groups[group];
            self.unexplained[group] += usize::from(has_changed != is_step);
        }
    }
}
