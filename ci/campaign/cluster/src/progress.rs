//! Shows the progress of a run on stderr. There are *permanent* lines, such as one for each
//! finished scenario, and a *status line*, which a timer updates through `tick`:
//!
//! ```text
//!   12.4 s  failover  ok 480/s  fail 3/s  info 0/s  kill n2
//! ```
//!
//! | stderr | permanent lines | status line |
//! |---|---|---|
//! | a terminal | printed | redrawn in place, below them |
//! | a log | printed | printed only after a long silence |
//!
//! A run with a *prefix*, such as `run 3, seed 7`, belongs to a series such as a soak, which
//! reports the result itself. Such a run shows only the status line, and only on a terminal.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tribunal_report::circumstances::cut;
use tribunal_report::counts::OpCounts;
use tribunal_report::phase::Phase;
use tribunal_terminal::output::{joined, summary_width};
use tribunal_terminal::progress::{period, redraw};

const SPINNER: &[char] = &['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠧', '⠇', '⠏'];

/// The silence after which a log gets a status line. Most scenarios take less, so their lines are
/// enough to show that a run is alive.
const SILENCE_MAX: Duration = Duration::from_secs(9);

pub struct RunProgress {
    /// The time when the run began, as the user sees it.
    pub began: Instant,
    is_terminal: bool,
    /// The prefix for a run in a series.
    prefix: Option<String>,
    state: Mutex<ProgressState>,
}

#[derive(Default)]
struct ProgressState {
    /// The name of the current phase or scenario.
    activity: String,
    /// The finished and the total number of parts, in a phase that counts them.
    done: Option<(usize, usize)>,
    /// The time since `began` at which the last line was printed for good.
    printed_at: Duration,
    /// The descriptions of the faults that are in place, by their ids.
    open_faults: BTreeMap<u64, String>,
    /// The time since `began` and the counts of the last tick, from which the next computes rates.
    ticked_at: Duration,
    counts_at_tick: OpCounts,
    /// The status line as it is on the terminal.
    drawn_line: String,
    /// The number of updates of that line, which turns the spinner.
    redraws: usize,
}

impl RunProgress {
    pub fn new(began: Instant, prefix: Option<String>) -> RunProgress {
        RunProgress {
            began,
            is_terminal: std::io::stderr().is_terminal(),
            prefix,
            state: Mutex::default(),
        }
    }

    /// Returns a fresh display with the same start time and prefix, for a further run of this
    /// command.
    pub fn for_next_run(&self) -> RunProgress {
        RunProgress::new(self.began, self.prefix.clone())
    }

    /// Returns the interval at which the caller should call `tick`.
    pub fn period(&self) -> Duration {
        period(self.is_terminal)
    }

    pub fn set_phase(&self, phase: Phase) {
        let name = &phase.to_string();
        let mut state = self.state();
        (state.activity, state.done) = (name.to_owned(), None);
        if self.is_terminal {
            let seconds = self.began.elapsed().as_secs_f64();
            self.draw_status(&mut state, &format!("{seconds:>6.1} s  {name}"));
        } else if phase == Phase::Check {
            // Print a line for the log, because no tick comes during this phase.
            drop(state);
            self.print_line(name);
        }
    }

    /// Shows the name of the current scenario in place of the name of the phase.
    pub fn set_scenario(&self, name: &str) {
        name.clone_into(&mut self.state().activity);
    }

    /// Makes the status line count the parts of this phase, as in `final reads 250 of 1000`.
    /// `advance` counts one part as done.
    pub fn set_total(&self, parts: usize) {
        self.state().done = Some((0, parts));
    }

    pub fn advance(&self) {
        if let Some((done, _)) = &mut self.state().done {
            *done += 1;
        }
    }

    /// Prints a permanent line, unless the run is part of a series.
    pub fn print_line(&self, line: &str) {
        if self.prefix.is_some() {
            return;
        }
        let line = format!("{:>6.1} s  {line}", self.began.elapsed().as_secs_f64());
        let mut state = self.state();
        state.printed_at = self.began.elapsed();
        // Clear the status line, print the permanent line, and draw the status line again below it.
        if self.is_terminal {
            let _ = redraw("");
        }
        eprintln!("{line}");
        if self.is_terminal {
            let _ = redraw(&state.drawn_line);
        }
    }

    pub fn add_fault(&self, id: u64, description: String) {
        self.state().open_faults.insert(id, description);
    }

    pub fn remove_fault(&self, id: u64) {
        self.state().open_faults.remove(&id);
    }

    /// Updates the display, with rates since the last update.
    pub fn tick(&self, counts: OpCounts) {
        let mut state = self.state();
        let line = state.next_status(counts, self.began.elapsed());
        match (self.is_terminal, &self.prefix) {
            (true, _) => self.draw_status(&mut state, &line),
            // Cut the line to the width of the report that follows it in the log.
            (false, None) if state.ticked_at >= state.printed_at + SILENCE_MAX => {
                state.printed_at = state.ticked_at;
                eprintln!("{}", cut(&line, summary_width()));
            }
            (false, _) => {}
        }
    }

    /// Replaces the status line on the terminal, and adds the spinner and the prefix.
    fn draw_status(&self, state: &mut ProgressState, line: &str) {
        state.redraws += 1;
        let spinner = SPINNER[state.redraws % SPINNER.len()];
        state.drawn_line = match &self.prefix {
            Some(prefix) => format!("{spinner} {prefix}  {}", line.trim_start()),
            None => format!("{spinner} {line}"),
        };
        // Ignore errors, because the run does not depend on the display.
        let _ = redraw(&state.drawn_line);
    }

    /// Removes the status line from the terminal.
    pub fn finish(&self) {
        if self.is_terminal {
            self.state().drawn_line.clear();
            let _ = redraw("");
        }
    }

    fn state(&self) -> MutexGuard<'_, ProgressState> {
        self.state.lock()
    }
}

impl ProgressState {
    /// Returns the text of the status line for a tick, and remembers the tick for the next rates.
    fn next_status(&mut self, counts: OpCounts, elapsed: Duration) -> String {
        // The minimum avoids a division by zero.
        let seconds_since_tick = elapsed
            .saturating_sub(self.ticked_at)
            .as_secs_f64()
            .max(1e-3);
        let rate = |now: u64, before: u64| (now.saturating_sub(before)) as f64 / seconds_since_tick;
        let before = std::mem::replace(&mut self.counts_at_tick, counts);
        self.ticked_at = elapsed;
        let activity = match self.done {
            Some((done, total)) => format!("{} {done} of {total}", self.activity),
            None => self.activity.clone(),
        };
        let faults = if self.open_faults.is_empty() {
            "no fault".to_owned()
        } else {
            joined(self.open_faults.values(), ", ")
        };
        let (ok, fail) = (rate(counts.ok, before.ok), rate(counts.fail, before.fail));
        let info = rate(counts.info, before.info);
        let rates = format!("ok {ok:.0}/s  fail {fail:.0}/s  info {info:.0}/s");
        let seconds = elapsed.as_secs_f64();
        format!("{seconds:>6.1} s  {activity}  {rates}  {faults}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phase_of_many_parts_says_how_many_are_done() {
        let progress = RunProgress::new(Instant::now(), None);
        let line = || {
            progress
                .state()
                .next_status(OpCounts::default(), Duration::ZERO)
        };
        progress.set_phase(Phase::FinalReads);
        assert!(line().contains("final reads  ok 0/s"));
        progress.set_total(1000);
        (0..250).for_each(|_| progress.advance());
        assert!(line().contains("final reads 250 of 1000  "));
        progress.set_phase(Phase::Digests);
        assert!(line().contains("  digests  "));
    }
}
