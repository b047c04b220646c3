//! Shows the *ways* to read an ambiguous file, each as the command to type and its verdict:
//!
//! ```text
//! invalid: tribunal verify log.csv --nil initial
//! valid:   tribunal verify log.csv --nil unknown
//! ```

use tribunal_terminal::exit::Conclusion;

use super::{Resolution, Way};
use crate::commands::verify::report::FlagVerdict;

/// The maximum number of commands that are shown.
const LINES_MAX: usize = 6;

impl Resolution {
    /// Returns the flags and the verdict of each way, for the JSON report.
    pub fn readings(&self) -> Vec<FlagVerdict> {
        let reading = |way: &Way| FlagVerdict {
            flags: way.answer.to_string(),
            verdict: way.verdict,
        };
        self.ways.iter().map(reading).collect()
    }

    /// Returns a line for each way, with its flags added to `command`. If there are many, shows
    /// only the first few with each verdict.
    pub fn command_lines(&self, command: &str) -> String {
        let has_many = self.ways.len() > LINES_MAX;
        let mut ways = Vec::from_iter(&self.ways);
        // If not all ways fit, prefer those that do not make outcomes unknown.
        ways.sort_by_key(|it| has_many && it.answer.casts_doubt());

        let mut shown: Vec<&Way> = Vec::new();
        for way in ways {
            // No verdict may take more than half of the lines, so that the others show too. One
            // line is enough for the ways without a verdict.
            let same = shown.iter().filter(|it| it.verdict == way.verdict);
            let same_max = way.verdict.map_or(1, |_| LINES_MAX / 2);
            let has_room = same.count() < same_max && shown.len() < LINES_MAX;
            if !has_many || has_room {
                shown.push(way);
            }
        }
        // A way without flags is the command that the user has just typed.
        shown.retain(|it| !it.answer.choices.is_empty());

        let lines = shown.iter();
        let mut text: String = lines
            .map(|way| command_line(way.verdict, &format!("{command} {}", way.answer)))
            .collect();
        let limit = self.ways.iter().find_map(|it| it.limit.as_deref());
        text.extend(limit.map(|it| format!("\nNot every interpretation was decided: {it}")));
        text
    }
}

/// Returns a new line with a command, and the verdict that it gives.
pub fn command_line(verdict: Option<Conclusion>, command: &str) -> String {
    let verdict = verdict.map_or(String::new(), |it| format!("{}:", it.word()));
    format!("\n  {verdict:<8} {command}")
}
