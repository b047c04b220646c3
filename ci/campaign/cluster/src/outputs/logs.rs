//! Compares the lines of the nodes' logs with `log-never`, `log-sometimes` and `log-means`. Each of
//! these keys of a manifest lists patterns. A node has two kinds of log: its output, which the
//! harness captures, and the files that the manifest lists under `logs`.
//!
//! The run calls `NodeLogs::read` at intervals. Each new line goes to `match_patterns`, for the
//! first two keys, and to `take_claims`, for `log-means`.
//!
//! A kill can leave a *torn* line, which may say "term 1" for "term 12". No claim about a term,
//! vote or decision is taken from such a line. It is recognised in one of these ways:
//!
//! - In the output, the harness writes `START_MARKER` at each start. A torn line ends with it.
//! - A file gets no marker. So `note_crash` remembers the files that end in the middle of a line,
//!   and their next line counts as torn.
//! - At the end of the run, a last line without a line break counts as torn.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use anstream::adapter::strip_str;
use memchr::{memchr_iter, memchr3, memmem};
use parking_lot::Mutex;
use serde_json::Value as Json;
use tribunal_adapter::antithesis::{AssertionEvent, AssertionKind, AssertionOutcome};
use tribunal_adapter::manifest_schema::Program;
use tribunal_adapter::readiness::{Pattern, START_MARKER, without_marker};
use tribunal_adapter::{NodePlan, System};
use tribunal_nemesis::{Node, node_name};
use tribunal_record::findings::{Findings, LogGap};

use super::log_limits::{LogLimits, SearchedOffset};
use super::protocol::ProtocolWatch;
use super::rotation::LogFollower;
use super::shared_logs::SharedLogs;
use super::tail::CATCH_UP_TIME;

/// The escape sequences that move the cursor to the start of a line (ECMA-48: CHA, CNL and NEL).
const LINE_STARTS: [&str; 6] = ["\x1b[G", "\x1b[0G", "\x1b[1G", "\x1b[E", "\x1b[1E", "\x1bE"];

/// The single character for `ESC [`.
const CSI: char = '\u{9b}';

/// The control characters of ASCII that `plain_text` may remove, in the groups of `memchr3`.
const CONTROLS: &[[u8; 3]] = b"\x1b\0\x01\x02\x03\x04\x05\x06\x07\x08\x0b\x0c\x0e\x0f\x10\
    \x11\x12\x13\x14\x15\x16\x17\x18\x19\x1a\x1c\x1d\x1e\x1f\x7f"
    .as_chunks()
    .0;

/// The lines that one pass over the logs reads.
#[derive(Clone, Copy, PartialEq)]
enum Lines {
    Complete,
    /// Also a last line without a line break. A pass for the complete lines comes first.
    Unfinished,
}

/// Follows the logs of a group of nodes. A line that matches `log-never` or `log-sometimes` becomes
/// a *finding* for the report. A line that matches `log-means` becomes a *claim*: a term, vote or
/// decision that is checked against the protocol's invariants.
pub struct NodeLogs {
    /// The patterns that no log line has matched yet. One match decides a pattern, so it is then
    /// removed.
    patterns: Vec<(AssertionKind, Pattern)>,
    /// Turns lines into claims.
    protocol: Arc<ProtocolWatch>,
    logs: Vec<(Node, LogFollower)>,
    /// The patterns of all lines that matter, or `None` if any line may.
    wanted: Option<Arc<[Pattern]>>,
    /// For each node, the offset behind which its output may be cut.
    searched: BTreeMap<Node, SearchedOffset>,
    /// The files whose next line began before a crash.
    torn_files: BTreeSet<PathBuf>,
    /// The lines that a crash cut off. They are kept because a compressed copy of the log has them
    /// too.
    torn_lines: BTreeSet<String>,
    /// The files that several nodes write.
    shared: SharedLogs,
    /// The number of entries in the manifest's `logs`.
    log_entry_count: usize,
    /// True if the cluster served before the last read. Only from then on does a gap in a log
    /// count. Before that, a node may clear the log that its `prepare` commands have written.
    was_serving: bool,
}

impl NodeLogs {
    /// Returns `None` if the manifest has no patterns.
    pub fn new(
        program: &Program,
        system: &dyn System,
        plans: &[NodePlan],
        protocol: Arc<ProtocolWatch>,
        shared: SharedLogs,
    ) -> Option<NodeLogs> {
        let never = program
            .log_never
            .iter()
            .map(|it| (AssertionKind::LogNever, it.clone()));
        let sometimes = program.log_sometimes.iter();
        let sometimes = sometimes.map(|it| (AssertionKind::LogSometimes, it.clone()));
        let patterns: Vec<_> = never.chain(sometimes).collect();

        if patterns.is_empty() && program.log_means.0.is_empty() {
            return None;
        }

        let assertions = patterns.iter().map(|(_, pattern)| pattern.clone());
        let claims = protocol.patterns().map(Vec::into_iter);
        Some(NodeLogs {
            wanted: claims.map(|claims| claims.chain(assertions).collect()),
            patterns,
            log_entry_count: program.logs.len(),
            shared,
            ..NodeLogs::for_claims(system, plans, protocol)
        })
    }

    /// Follows the logs only for claims, without `log-never` and `log-sometimes`.
    pub fn for_claims(
        system: &dyn System,
        plans: &[NodePlan],
        protocol: Arc<ProtocolWatch>,
    ) -> NodeLogs {
        let follow = |plan: &NodePlan| (plan.node, LogFollower::of_node(system, plan));
        NodeLogs::following(plans.iter().map(follow).collect(), protocol)
    }

    fn following(logs: Vec<(Node, LogFollower)>, protocol: Arc<ProtocolWatch>) -> NodeLogs {
        NodeLogs {
            patterns: Vec::new(),
            protocol,
            logs,
            wanted: None,
            searched: BTreeMap::new(),
            torn_files: BTreeSet::new(),
            torn_lines: BTreeSet::new(),
            shared: SharedLogs::default(),
            log_entry_count: 0,
            was_serving: false,
        }
    }

    /// Keeps the nodes' output from being cut before it has been read.
    pub fn hold_back(&mut self, limits: &LogLimits) {
        let nodes = self.logs.iter().map(|(node, _)| *node);
        self.searched = nodes
            .map(|node| (node, limits.hold_for_search(node)))
            .collect();
    }

    /// Returns whether the last read has left lines for the next one.
    pub fn is_behind(&self) -> bool {
        self.logs.iter().any(|(_, follower)| follower.is_behind())
    }

    /// Returns a test for whether any of some lines may matter.
    fn filter(&self) -> impl Fn(&[u8]) -> bool + use<> {
        let wanted = self.wanted.clone();
        move |lines| {
            wanted.as_ref().is_none_or(|it| may_show(lines, it.iter()))
                || memmem::find(lines, START_MARKER.as_bytes()).is_some()
        }
    }

    /// Registers every pattern with the findings, so that the report also lists those that no line
    /// ever matches.
    pub fn declare(&self, findings: &mut Findings) {
        let (no_source, no_file) = ("", Path::new(""));
        for (kind, pattern) in &self.patterns {
            let declaration = event(*kind, pattern, None);
            findings.add(declaration, no_source, no_file, Instant::now());
        }
    }

    /// Reads the lines that are new since the last call. `is_serving` is true once the cluster has
    /// started. `is_last` is true at the end of the run. That last call also reads compressed logs
    /// and unfinished lines, and notes a log that never existed.
    pub fn read(&mut self, findings: &Mutex<Findings>, is_serving: bool, is_last: bool) {
        if !is_last {
            return self.read_new_lines(findings, is_serving, Lines::Complete);
        }

        self.catch_up(findings, is_serving);
        self.read_compressed_files(findings);
        self.read_new_lines(findings, is_serving, Lines::Unfinished);
        if let Some(missing) = self.missing_log() {
            findings.lock().missing_log = Some(missing.to_owned());
        }
    }

    /// Reads all complete lines, unless that takes too long.
    fn catch_up(&mut self, findings: &Mutex<Findings>, is_serving: bool) {
        let deadline = Instant::now() + CATCH_UP_TIME;
        self.read_new_lines(findings, is_serving, Lines::Complete);
        while self.is_behind() && Instant::now() < deadline {
            self.read_new_lines(findings, is_serving, Lines::Complete);
        }

        for (node, follower) in self.logs.iter_mut().filter(|(_, it)| it.is_behind()) {
            for file in follower.files_behind() {
                findings
                    .lock()
                    .add_gap(*node, file.to_owned(), LogGap::Skipped);
            }
            follower.skip_to_end();
        }
    }

    fn read_new_lines(&mut self, findings: &Mutex<Findings>, is_serving: bool, lines: Lines) {
        let may_be_unfinished = lines == Lines::Unfinished;
        let may_matter = self.filter();
        // Move the logs out for the loop, whose closure borrows all of `self`.
        let mut logs = std::mem::take(&mut self.logs);
        for (node, follower) in &mut logs {
            // A gap is a place where lines may have been missed, as when a log was truncated.
            let gaps = follower.read(may_be_unfinished, &may_matter, &mut |line, file, at| {
                self.match_patterns(*node, line, file, at, findings);

                // Take no claims from a torn line. The three branches are the header's three cases.
                let began_before_crash = self.torn_files.remove(file);
                if line.ends_with(START_MARKER) {
                    self.protocol.on_start(*node);
                } else if began_before_crash {
                    self.torn_lines.insert(line.to_owned());
                } else if !may_be_unfinished {
                    self.take_claims(*node, line, file, at, findings);
                }
            });

            for (file, gap) in gaps {
                if self.was_serving || gap == LogGap::Skipped {
                    findings.lock().add_gap(*node, file, gap);
                }
            }
            if let Some(searched) = self.searched.get(node) {
                searched.store(follower.output_offset(), Ordering::Relaxed);
            }
        }
        self.logs = logs;
        self.was_serving = is_serving;
    }

    /// Takes the claims from compressed logs, since a file may have been rotated and compressed
    /// between two polls. Most of these lines have been read before.
    fn read_compressed_files(&mut self, findings: &Mutex<Findings>) {
        let may_matter = self.filter();
        let mut logs = std::mem::take(&mut self.logs);
        for (node, follower) in &mut logs {
            // Skip a last line without a line break, which may be torn.
            let may_be_unfinished = false;
            follower.read_compressed_files(
                may_be_unfinished,
                &may_matter,
                &mut |line, file, at| {
                    // These lines are older than some that were already read. Say a node votes, loses
                    // its disk, and votes again. That is no violation, but it looks like one if the
                    // first vote is read last. The flag warns the checks of this, and stays set.
                    findings.lock().claims.are_lines_old = true;
                    if !self.torn_lines.contains(line) {
                        self.take_claims(*node, line, file, at, findings);
                    }
                },
            );
        }
        self.logs = logs;
    }

    fn match_patterns(
        &mut self,
        node: Node,
        line: &str,
        file: &Path,
        at: Instant,
        findings: &Mutex<Findings>,
    ) {
        for event in take_matches(&mut self.patterns, line) {
            let source = if self.shared.contains(node, file) {
                "a node".to_owned()
            } else {
                node_name(node)
            };
            findings.lock().add(event, &source, file, at);
        }
    }

    fn take_claims(
        &mut self,
        node: Node,
        line: &str,
        file: &Path,
        at: Instant,
        findings: &Mutex<Findings>,
    ) {
        let line = plain_text(line);
        // A claim in a file that several nodes write has no known author, so only the file is
        // noted.
        if !self.shared.contains(node, file) {
            self.protocol.on_line(node, line.trim_end(), at, findings);
        } else if self.protocol.has_claim(line.trim_end()) {
            findings
                .lock()
                .shared_log
                .get_or_insert_with(|| file.to_owned());
        }
    }

    /// Marks the files that a crash left in the middle of a line.
    pub fn note_crash(&mut self, findings: &Mutex<Findings>) {
        self.catch_up(findings, self.was_serving);
        let torn = self
            .logs
            .iter()
            .flat_map(|(_, log)| log.files_with_partial_line());
        self.torn_files.extend(torn.map(Path::to_owned));
    }

    /// Returns an entry of the manifest's `logs` that is missing at every node, as its path at the
    /// first node.
    fn missing_log(&self) -> Option<&Path> {
        (0..self.log_entry_count).find_map(|index| {
            let missing_by_node = self.logs.iter().map(|(_, log)| log.missing_entry(index));
            // One node that has the file makes this `None`.
            let missing_everywhere: Option<Vec<&Path>> = missing_by_node.collect();
            missing_everywhere?.first().copied()
        })
    }
}

/// Removes the patterns that match a line, and returns their events.
fn take_matches(patterns: &mut Vec<(AssertionKind, Pattern)>, line: &str) -> Vec<AssertionEvent> {
    let Some(line) = without_marker(line) else {
        return Vec::new();
    };
    let line = plain_text(line);

    // A terminal shows the text after a carriage return as a line of its own.
    let mut texts: Vec<&str> = line.split('\r').filter(|it| !it.is_empty()).collect();
    // Also match the whole line, unless it is the only part.
    if texts.len() != 1 {
        texts.push(&line);
    }

    let mut events = Vec::new();
    for text in texts {
        let matches = patterns.extract_if(.., |(_, pattern)| pattern.is_match(text));
        events.extend(matches.map(|(kind, pattern)| event(kind, &pattern, Some(text))));
    }
    events
}

/// Returns false if a terminal would certainly show no match of these patterns in these lines.
pub fn may_show<'a>(lines: &[u8], patterns: impl IntoIterator<Item = &'a Pattern>) -> bool {
    // A control character may split the text of a match. In UTF-8, those beyond ASCII are C2 80 to
    // C2 9F.
    patterns.into_iter().any(|pattern| pattern.may_match(lines))
        || CONTROLS
            .iter()
            .any(|&[one, two, three]| memchr3(one, two, three, lines).is_some())
        || memchr_iter(0xc2, lines).any(|at| lines.get(at + 1).is_some_and(|next| *next < 0xa0))
}

/// Removes what a terminal would not print, so that `^` matches the text: escape sequences, and
/// control characters other than white space.
fn plain_text(line: &str) -> Cow<'_, str> {
    // Programs for Windows and .NET may begin a file with a byte order mark.
    let line = line.trim_start_matches('\u{feff}');
    if !line.contains(char::is_control) {
        return Cow::Borrowed(line);
    }

    let mut line = line.replace(CSI, "\x1b[");
    for sequence in LINE_STARTS {
        line = line.replace(sequence, "\r");
    }
    Cow::Owned(strip_str(&line).to_string())
}

/// Returns the event for a pattern's match with a line, or for its declaration if there is no line.
fn event(kind: AssertionKind, pattern: &Pattern, line: Option<&str>) -> AssertionEvent {
    let outcome = match (line, kind) {
        (None, _) => AssertionOutcome::Declared,
        (Some(_), AssertionKind::LogNever) => AssertionOutcome::Failed,
        (Some(_), _) => AssertionOutcome::Met,
    };
    AssertionEvent {
        kind,
        message: pattern.as_str().to_owned(),
        place: None,
        details: line.map_or(Json::Null, Json::from),
        outcome,
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    fn matches(pattern: &str, line: &str) -> bool {
        let pattern: Pattern = serde_json::from_value(pattern.into()).unwrap();
        may_show(line.as_bytes(), [&pattern])
            && !take_matches(&mut vec![(AssertionKind::LogNever, pattern)], line).is_empty()
    }

    #[test]
    fn a_pattern_matches_what_a_terminal_would_show() {
        for line in [
            "\x1b[1;31mPANIC\x1b[0m: é",
            "\x1b[31mPANIC\x1b(B\x1b[m: é",
            "\x1b[31mPANIC\x1b[m\x0f: é",
            "\u{9b}31mPANIC: é",
            "\x1b]0;title\x07PANIC: é",
            "\x1b]8;;file:///a\x1b\\PANIC\x1b]8;;\x1b\\: é",
            "\x1b7\x1b[?25l\x1b[2@PANIC: é",
            "\0\0PANIC: é",
            "\u{feff}PANIC: é",
            "loading\rPANIC: é\rloading",
            "loading\x1b[2K\x1b[1GPANIC: é",
        ] {
            assert!(matches("^PANIC: é$", line), "{line:?}");
        }
        for line in ["PA\x1b[1mNIC", "PA\u{9b}1mNIC", "PA\x07NIC", "PA\x7fNIC"] {
            assert!(matches("PANIC", line), "{line:?}");
        }
        assert!(matches("one.*two", "one\rtwo"));
        assert!(!matches("^PANIC", "no \x1b[31mPANIC"));
        assert!(!matches("^$", "\rloading"));
    }

    #[test]
    fn the_whole_lines_of_a_compressed_log_are_checked_for_invariants() {
        for (end, is_violation) in [("\n", true), ("", false)] {
            let folder = tempfile::tempdir().unwrap();
            let file = std::fs::File::create(folder.path().join("app.log.1.gz")).unwrap();
            let mut packed = GzEncoder::new(file, Compression::fast());
            write!(packed, "has promised term 12\nis in term 1{end}").unwrap();
            packed.finish().unwrap();

            let follower = LogFollower::new(
                folder.path().join("log"),
                vec![folder.path().join("app.log")],
            );
            let mut logs = NodeLogs::following(
                vec![(1, follower)],
                Arc::new(ProtocolWatch::of_main_protocol()),
            );
            let findings = Mutex::default();
            logs.read(&findings, true, true);
            assert_eq!(findings.lock().claims.has_violation(), is_violation);
        }
    }
}
