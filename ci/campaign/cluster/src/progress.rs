//! Shows the progress of a run on stderr, with a line for each finished scenario. On a terminal, a
//! status line below them is updated in place. A log gets the status line only after a long
//! silence. A run in a series leaves no lines, because the series reports its result.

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
    phase: String,
    /// The finished and the total number of steps in this phase.
    done: Option<(usize, usize)>,
    /// The time of the run at which the last permanent line was printed.
    printed: Duration,
    open_faults: BTreeMap<u64, String>,
    /// The time and the counts of the last update of the status line.
    shown: Duration,
    shown_counts: OpCounts,
    /// The current line on the terminal, and the number of lines so far.
    line: String,
    lines: usize,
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

    pub fn period(&self) -> Duration {
        period(self.is_terminal)
    }

    pub fn set_phase(&self, phase: Phase) {
        let name = &phase.to_string();
        let mut state = self.state();
        (state.phase, state.done) = (name.to_owned(), None);
        if self.is_terminal {
            let seconds = self.began.elapsed().as_secs_f64();
            self.redraw(&mut state, &format!("{seconds:>6.1} s  {name}"));
        } else if phase == Phase::Check {
            // Print a line for the log, because no tick comes during this phase.
            drop(state);
            self.print_line(name);
        }
    }

    /// Shows the name of a scenario in place of that of the load.
    pub fn set_scenario(&self, name: &str) {
        name.clone_into(&mut self.state().phase);
    }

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
        state.printed = self.began.elapsed();
        // Clear the status line, print the permanent line, and draw the status line again below it.
        if self.is_terminal {
            let _ = redraw("");
        }
        eprintln!("{line}");
        if self.is_terminal {
            let _ = redraw(&state.line);
        }
    }

    pub fn add_fault(&self, id: u64, shown: String) {
        self.state().open_faults.insert(id, shown);
    }

    pub fn remove_fault(&self, id: u64) {
        self.state().open_faults.remove(&id);
    }

    /// Updates the display, with rates since the last update.
    pub fn tick(&self, counts: OpCounts) {
        let mut state = self.state();
        let line = state.line(counts, self.began.elapsed());
        match (self.is_terminal, &self.prefix) {
            (true, _) => self.redraw(&mut state, &line),
            // Cut the line to the width of the report that follows it in the log.
            (false, None) if state.shown >= state.printed + SILENCE_MAX => {
                state.printed = state.shown;
                eprintln!("{}", cut(&line, summary_width()));
            }
            (false, _) => {}
        }
    }

    fn redraw(&self, state: &mut ProgressState, line: &str) {
        state.lines += 1;
        let spinner = SPINNER[state.lines % SPINNER.len()];
        state.line = match &self.prefix {
            Some(place) => format!("{spinner} {place}  {}", line.trim_start()),
            None => format!("{spinner} {line}"),
        };
        // Ignore errors, because the run does not depend on the display.
        let _ = redraw(&state.line);
    }

    pub fn finish(&self) {
        if self.is_terminal {
            self.state().line.clear();
            let _ = redraw("");
        }
    }

    fn state(&self) -> MutexGuard<'_, ProgressState> {
        self.state.lock()
    }
}

impl ProgressState {
    fn line(&mut self, counts: OpCounts, elapsed: Duration) -> String {
        // The minimum avoids a division by zero.
        let since = elapsed.saturating_sub(self.shown).as_secs_f64().max(1e-3);
        let rate = |now: u64, before: u64| (now.saturating_sub(before)) as f64 / since;
        let before = std::mem::replace(&mut self.shown_counts, counts);
        self.shown = elapsed;
        let place = match self.done {
            Some((done, of)) => format!("{} {done} of {of}", self.phase),
            None => self.phase.clone(),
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
        format!("{seconds:>6.1} s  {place}  {rates}  {faults}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phase_of_many_parts_says_how_many_are_done() {
        let progress = RunProgress::new(Instant::now(), None);
        let line = || progress.state().line(OpCounts::default(), Duration::ZERO);
        progress.set_phase(Phase::FinalReads);
        assert!(line().contains("final reads  ok 0/s"));
        progress.set_total(1000);
        (0..250).for_each(|_| progress.advance());
        assert!(line().contains("final reads 250 of 1000  "));
        progress.set_phase(Phase::Digests);
        assert!(line().contains("  digests  "));
    }
}
