//! Notices a clock that was set back during a test, in an imported log with one line for each call.
//! Later calls then seem to precede earlier ones, which causes false violations.
//!
//! The sign is a *step*: a client's line that starts and ends earlier than its previous line. But
//! steps also appear if the times are right, and only the lines are out of order. So these cases
//! raise no suspicion:
//!
//! - Some client has many steps. The lines were mixed.
//! - The steps coincide with changes of the key, or of the operation. The file was sorted by that
//!   field, as in `x at 1`, `x at 9`, `y at 2`, `y at 8`.
//! - The times only ever go back. The newest line comes first.
//! - After many lines, the time returns to near the client's first. The log of another thread with
//!   the same name was appended.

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

/// The two fields by which a file may be sorted, as indices into `Line::hashes` and
/// `Client::mismatches`.
const KEY: usize = 0;
const OPERATION: usize = 1;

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
    /// True if some line starts and ends later than the previous one.
    has_advanced: bool,
    /// The number of the line with the first step.
    first_step: Option<usize>,
    /// The evidence against a file that is sorted by key, and against one sorted by operation. In
    /// such a file, the time steps back exactly where that field changes. This counts the lines
    /// that have only one of the two: the step or the change.
    mismatches: [usize; 2],
}

#[derive(Clone, Copy, Debug)]
struct Line {
    begin: RawTime,
    end: RawTime,
    /// The hashes of the line's key and operation.
    hashes: [u64; 2],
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
            let hashes = [
                FxBuildHasher.hash_one(&record.key),
                FxBuildHasher.hash_one(&record.f),
            ];
            let line = Line { begin, end, hashes };
            let client = self.clients.entry(client).or_insert(Client {
                first_time: begin,
                latest: line,
                lines: 0,
                steps: 0,
                has_advanced: false,
                first_step: None,
                mismatches: [0; 2],
            });
            client.add(line, record.place.line);
        }
    }

    /// If the clock seems to have been set back, adds a warning. Also adds a question for the user,
    /// which makes an invalid verdict unknown until they confirm the times with `--order time`.
    pub(in crate::formats) fn ask(&self, history: &mut History) {
        let with_steps = || self.clients.values().filter(|it| it.steps > 0);
        let are_lines_mixed = with_steps().any(|it| it.steps > STEPS_MAX);
        let is_sorted_by = |field: usize| with_steps().all(|it| it.mismatches[field] == 0);
        if are_lines_mixed || is_sorted_by(KEY) || is_sorted_by(OPERATION) {
            return;
        }

        let steps: usize = with_steps().map(|it| it.steps).sum();
        let is_newest_first = steps > STEPS_MAX && !self.clients.values().any(|it| it.has_advanced);
        if is_newest_first {
            return;
        }

        let Some(line) = with_steps().filter_map(|it| it.first_step).min() else {
            return;
        };

        let step = format!(
            "on {}, the times of a client go back",
            history.files.describe(line)
        );
        let topic =
            format!("whether the clock was set back, or only the lines are out of order: {step}");
        let question = Question::new(topic, [Choice::Order(RealOrder::Times)]);
        // The question is open-ended: if the clock was set back, no flag can restore the real
        // times.
        let (if_valid, is_open_ended) = (false, true);
        history.ask(question.limited_to(if_valid, is_open_ended));
        history
            .warnings
            .push(format!("{step}; the verdict trusts the times"));
    }
}

impl Client {
    fn add(&mut self, line: Line, line_number: usize) {
        let before = std::mem::replace(&mut self.latest, line);
        // Threads start at about the same time, but not exactly. If the client began at 0 and its
        // previous line at 100, any start up to 50 away from 0 counts as near.
        let is_near_first_time =
            2 * (line.begin - self.first_time).abs() <= before.begin - self.first_time;
        // The log of another thread with the same name seems to begin here. That is no step of the
        // clock.
        let begins_other_thread = self.lines >= LINES_OF_THREAD_MIN && is_near_first_time;
        self.lines += 1;
        self.has_advanced |= line.begin > before.begin && line.end > before.end;

        let is_step = line.begin < before.begin && line.end < before.end && !begins_other_thread;
        if is_step {
            self.steps += 1;
            self.first_step.get_or_insert(line_number);
        }
        for field in [KEY, OPERATION] {
            let has_changed = line.hashes[field] != before.hashes[field];
            self.mismatches[field] += usize::from(has_changed != is_step);
        }
    }
}
