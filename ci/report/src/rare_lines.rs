//! Picks the lines from the nodes' logs that a report shows next to a violation.
//!
//! Lines are of the same *kind* if they differ only in numbers and ids, as `served 1` and
//! `served 2` do. The report shows one line for each kind. The steps are:
//!
//! 1. Count each kind in the logs of all nodes, to learn how rare it is.
//! 2. Take the kinds with a line near the violation as *candidates*. Such a line lies in a wide
//!    `window`, or in one of the narrower `close_times`.
//! 3. Rank the candidates: the close ones first, and among them the rare ones, with the nodes
//!    taking turns.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::path::Path;

use tribunal_adapter::log_kinds::{is_complaint, kind_of, message_of};
use tribunal_adapter::readiness::START_MARKER;

use super::circumstances::RareLine;
use super::node_logs::{LogLine, LogTime, node_folders};

/// The most kinds of line in a report.
const REPORTED_MAX: usize = 40;

/// The most kinds that one node may add to the candidates. This limits the memory for a log whose
/// lines all differ.
const CANDIDATES_MAX: usize = 2_000;

/// The most kinds that step 1 counts, for the same reason.
const COUNTED_MAX: usize = 200_000;

/// The most characters that are shown of a line.
const TEXT_LENGTH_MAX: usize = 300;

/// The times in which log lines are looked for.
pub struct LogSearch<'a> {
    /// The start of the run, from which the times below count.
    pub began_unix_ms: u64,
    /// The time around the violation.
    pub window: Range<LogTime>,
    /// The times around the operations of the counterexample and the likeliest fault. Lines from
    /// these times come before the others in `window`.
    pub close_times: &'a [Range<LogTime>],
}

pub struct RareLines {
    /// The kinds of line, the most informative first.
    pub lines: Vec<RareLine>,
    /// The nodes whose logs were too long to read in full.
    pub partial_logs: Vec<String>,
}

/// The kinds of line so far, by their hashes.
#[derive(Default)]
struct KindTally {
    hasher: RandomState,
    /// The number of lines of each kind, at any time and any node.
    in_run: HashMap<u64, u64>,
    /// The kinds with a line in the window or the close times, each with the line to show.
    candidates: HashMap<u64, RareLine>,
}

impl LogSearch<'_> {
    /// Reads the logs in the folder of a run, and returns the lines to show.
    pub fn run(&self, folder: &Path) -> RareLines {
        let mut wanted = self.close_times.to_vec();
        wanted.push(self.window.clone());

        let mut tally = KindTally::default();
        let mut partial_logs = Vec::new();
        for node in node_folders(folder) {
            let log = node.read_log(self.began_unix_ms, &wanted);
            tally.add_log(&node.name, &log.lines, self);
            if log.is_partial {
                partial_logs.push(node.name);
            }
        }

        let mut lines = rank(tally.into_candidates());
        lines.truncate(REPORTED_MAX);
        for line in &mut lines {
            let message = message_of(&line.text);
            line.text = message.chars().take(TEXT_LENGTH_MAX).collect();
        }
        RareLines {
            lines,
            partial_logs,
        }
    }

    fn is_close(&self, at_ms: LogTime) -> bool {
        self.close_times.iter().any(|time| time.contains(&at_ms))
    }
}

impl KindTally {
    /// Does steps 1 and 2 for the log of one node.
    fn add_log(&mut self, node: &str, lines: &[LogLine], search: &LogSearch<'_>) {
        let mut near_violation = Vec::new();
        for line in lines.iter().filter(|line| is_message(&line.text)) {
            let kind = self.hasher.hash_one(kind_of(&line.text));
            if self.in_run.len() < COUNTED_MAX || self.in_run.contains_key(&kind) {
                *self.in_run.entry(kind).or_default() += 1;
            }

            let Some(at_ms) = line.at_ms else { continue };
            let is_close = search.is_close(at_ms);
            if is_close || search.window.contains(&at_ms) {
                near_violation.push((is_close, at_ms, kind, &line.text));
            }
        }

        // The limit below drops the last lines. So begin with those that would rank high: the close
        // ones, and among them the *complaints*, which have words such as `error`.
        if near_violation.len() > CANDIDATES_MAX {
            near_violation
                .sort_by_cached_key(|(is_close, _, _, text)| (!is_close, !is_complaint(text)));
        }
        let limit = self.candidates.len() + CANDIDATES_MAX;
        for (is_close, at_ms, kind, text) in near_violation {
            if self.candidates.len() < limit || self.candidates.contains_key(&kind) {
                self.add_line(kind, node, at_ms, is_close, text);
            }
        }
    }

    /// Adds a line to the candidate of its kind, which shows the earliest of its lines. If a kind
    /// has any close line, only its close lines count.
    fn add_line(&mut self, kind: u64, node: &str, at_ms: LogTime, is_close: bool, text: &str) {
        let new = || RareLine {
            at_ms,
            nodes: vec![node.to_owned()],
            text: text.to_owned(),
            count: 0,
            count_in_run: 0,
            is_close,
        };
        let candidate = self.candidates.entry(kind).or_insert_with(new);
        // The first close line replaces all that came from the window.
        if is_close && !candidate.is_close {
            *candidate = new();
        }
        if is_close != candidate.is_close {
            return;
        }

        candidate.count += 1;
        if !candidate.nodes.iter().any(|other| other == node) {
            candidate.nodes.push(node.to_owned());
        }
        if at_ms < candidate.at_ms {
            (candidate.at_ms, candidate.text) = (at_ms, text.to_owned());
            // The writer of the shown line comes first.
            candidate.nodes.sort_by_key(|other| other != node);
        }
    }

    fn into_candidates(mut self) -> Vec<RareLine> {
        for (kind, line) in &mut self.candidates {
            // The kind is missing if it came after `COUNTED_MAX` others.
            let in_run = self.in_run.get(kind).copied();
            line.count_in_run = in_run.unwrap_or(0).max(line.count);
        }
        self.candidates.into_values().collect()
    }
}

/// Returns whether a line begins a message. An indented line continues the one before it, as the
/// frames of a stack do.
pub fn is_message(line: &str) -> bool {
    line != START_MARKER && !line.starts_with("  ") && !line.starts_with('\t')
}

/// Sorts the lines, close and rare ones first, with the nodes taking turns. Otherwise the many rare
/// lines of one restart would hide the only line of another node.
fn rank(mut lines: Vec<RareLine>) -> Vec<RareLine> {
    // Counts within a factor of four are equally rare.
    lines.sort_by_cached_key(|line| {
        let frequency = line.count_in_run.max(1).ilog(4);
        let is_calm = !is_complaint(&line.text);
        (
            !line.is_close,
            frequency,
            is_calm,
            line.at_ms,
            line.text.clone(),
        )
    });

    // Number each node's lines from 1, separately for the close ones and the others. The stable
    // sort below then gives the first line of every node, then the second of each, and so on.
    let mut turns: BTreeMap<(bool, String), usize> = BTreeMap::new();
    let mut ranked = Vec::new();
    for line in lines {
        let writer = line.nodes[0].clone();
        let turn = turns.entry((line.is_close, writer)).or_default();
        *turn += 1;
        ranked.push((*turn, line));
    }
    ranked.sort_by_key(|(turn, line)| (!line.is_close, *turn));
    ranked.into_iter().map(|(_, line)| line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::write_log;

    fn search(run: &Path) -> Vec<RareLine> {
        let search = LogSearch {
            began_unix_ms: 0,
            window: 1_000..9_000,
            close_times: &[2_000..3_000, 3_000..4_000],
        };
        search.run(run).lines
    }

    #[test]
    fn each_node_has_its_rarest_close_line_among_the_first() {
        let run = tempfile::tempdir().unwrap();
        let served = Vec::from_iter((0..100).map(|it| (it * 100, format!("served {it}"))));
        write_log(run.path(), "app-1", &served);
        write_log(run.path(), "app-2", &served);
        let restart = [
            (500, "up"),
            (2_100, "redo"),
            (2_200, "ready"),
            (8_000, "vacuum"),
        ];
        write_log(run.path(), "db", &restart);
        let failures = [2_300, 2_400, 5_000, 9_500].map(|at| (at, format!("step {at} failed")));
        write_log(run.path(), "worker", &failures);

        let describe = |line: &RareLine| {
            let (nodes, text) = (line.nodes.join(" "), &line.text);
            format!("{nodes}: {text}, {} of {}", line.count, line.count_in_run)
        };
        let expected = [
            "db: redo, 1 of 1",
            "worker: step 2300 failed, 2 of 4",
            "app-1 app-2: served 20, 40 of 200",
            "db: ready, 1 of 1",
            "db: vacuum, 1 of 1",
        ];
        let lines = search(run.path());
        assert_eq!(Vec::from_iter(lines.iter().map(describe)), expected);
    }

    #[test]
    fn a_complaint_is_found_among_lines_that_all_differ() {
        let run = tempfile::tempdir().unwrap();
        let letter = |digit: u8| char::from(digit - b'0' + b'p');
        let word = |number: usize| String::from_iter(number.to_string().bytes().map(letter));
        let mut lines = Vec::from_iter((0..2 * CANDIDATES_MAX).map(|it| (2_000, word(it))));
        lines.push((2_500, "write failed".to_owned()));
        write_log(run.path(), "1", &lines);

        let lines = search(run.path());
        assert_eq!(
            (lines.len(), &*lines[0].text),
            (REPORTED_MAX, "write failed")
        );
    }
}
