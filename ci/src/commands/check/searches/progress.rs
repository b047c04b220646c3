//! The progress line of a check's predefined searches, which names the current search, the states
//! so far, and the time that is left.

use std::time::Duration;

use tribunal_search::search::{Phase, Progress};
use tribunal_terminal::units::with_commas;

use super::Searches;
use crate::commands::check::time_and_left;

impl Searches<'_> {
    pub(super) fn show_progress(&mut self, index: usize, progress: &Progress) {
        let limit = self.time_left().unwrap_or(Duration::MAX);
        let plan = &self.plan;
        self.line.show(|| {
            let states = progress.states_unique;
            let seconds = self.time.as_secs_f64() + states as f64 / progress.rate.max(1.0);
            let left = self.eta.time_left(plan.commands, index, states, seconds);
            let left = left.map(|left| left.min(limit));

            let mut text = match plan.profiles.len() {
                1 => String::new(),
                all => format!(
                    "search {} of {all} ({}), ",
                    index + 1,
                    plan.profiles[index].name
                ),
            };
            text += &progress_text(progress, self.states + states, plan.began.elapsed(), left);
            // Only a check without restrictions may give up a search, and such a check also has
            // simulations. `states_max` is set if its first simulations have ended it already.
            let will_simulate =
                plan.may_give_up && plan.system.simulates() && plan.states_max.is_none();
            if will_simulate {
                text += "; simulations follow";
            }
            text
        });
    }
}

fn progress_text(
    progress: &Progress,
    states: u64,
    time: Duration,
    left: Option<Duration>,
) -> String {
    let mib = progress.memory.map(|bytes| bytes >> 20);
    let memory = mib.map(|mib| format!(", {mib} MiB"));
    // `is_unkept` says that the last attempt to save a checkpoint failed.
    let save_warning = match progress.is_unkept {
        true => "; cannot be saved: is the disk full?",
        false => "",
    };
    // A narrow terminal cuts off the end, so the most important part comes first.
    match progress.phase {
        Phase::Shortening => {
            "found a violation, looking for the shortest counterexample".to_owned()
        }
        Phase::Exploring => format!(
            "{} states{}{}{save_warning}",
            with_commas(states),
            time_and_left(time, left),
            memory.unwrap_or_default()
        ),
    }
}
