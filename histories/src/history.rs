//! A whole history, and the errors of its file. [`crate::formats`] has the file formats.
//!
//! A history that Tribunal has recorded needs little more than its header and its events. A log
//! from another program has to be interpreted. Most other fields of `History` record how the import
//! did that, so that `tribunal verify` can report its guesses, and ask the user about those that
//! affect the verdict.
//!
//! An event can be located in three ways. Its *position* (`place`) counts in `events`, from 0. Its
//! *index* is the number that the event itself carries; indices rise, but may have gaps. Its *line*
//! is where the file has it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::formats::{self, Format, Input, OpenOrder, WriteFormat};
use crate::limits::LimitReached;
use crate::origin::{FileLines, Source, Spellings};
use crate::{Event, Header, Operation, Process, Question};

/// A recorded history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Describes the history, and how to read its values.
    pub header: Header,
    /// The events, in order.
    pub events: Vec<Event>,
    /// The last line, if it was cut off. It is not among the events.
    pub truncated: Option<Truncated>,
    /// Notes on how missing information and unusual names in the file were read.
    pub notes: Vec<String>,
    /// The reason why the workload in the header was guessed, such as "its operations are read,
    /// write". Only set if the file has no header.
    pub because: Option<String>,
    /// The names of clients in the file, by the numbers that the events have.
    pub clients: BTreeMap<u64, String>,
    /// Set if the lines and the times of the file disagree about the order, so that the user has to
    /// choose with `--order`. Holds the explanation, such as "on line 7, the time of a client jumps
    /// back".
    pub doubt: Option<String>,
    /// The names of unknown fields, which were ignored.
    pub left_out: Vec<String>,
    /// Ignored fields that may contain the key. All operations were read as those of one object.
    pub may_be_keys: Vec<String>,
    /// Fields that may contain the client, if no operation names it and clients were made up.
    pub may_be_clients: Option<Vec<String>>,
    /// True if the file can *say* that a read found *nothing*, for example with `404`. A read of
    /// nil then surely found an empty key. Otherwise nil may also stand for an unknown result, as
    /// in Knossos.
    pub says_nothing: bool,
    /// The name of a field such as `request_id`, if calls with the same id were merged into one.
    /// That is right only if the store recognises retries, so `verify` asks.
    pub request: Option<String>,
    /// The name of the field with the responses of appends, if they are numbers and were ignored.
    /// The 17 in `"op":"append","result":17` may be an offset that can be checked, so `verify`
    /// asks.
    pub numbers: Option<String>,
    /// Questions about other ways to read the file, which may change its verdict. These are the
    /// questions of [`History::asked`], with each answer written as command-line flags.
    pub questions: Vec<OpenQuestion>,
    /// The same questions as in `questions`, with typed answers. `ask` adds to both lists.
    pub(crate) asked: Vec<Question>,
    /// Warnings that a verdict says less than it seems to.
    pub warnings: Vec<String>,
    /// The uncertainty that the times of the file leave about the order.
    pub open_order: OpenOrder,
    /// For each process that was split off a client, the process from which it came. See
    /// [`History::session_of`].
    pub(crate) sessions: BTreeMap<u64, u64>,
    /// True if the meanings of the file's fields were inferred, because no tool documents them.
    pub(crate) has_own_layout: bool,
    /// True if the completions of `add` only repeat its amount, and never have the new value.
    pub(crate) repeats_amounts: bool,
    /// The reads that the file marks with `"final":true`, by the line and the time of their
    /// invocation. Unlike a position or an index, these stay the same when events are reordered. A
    /// *final* read is made after the test has settled, and must see everything.
    pub(crate) final_reads: BTreeSet<(usize, u64)>,
    /// The path of the file, for errors.
    pub(crate) path: Option<PathBuf>,
    /// The source of each event; empty if it was not read from a file.
    pub(crate) sources: Vec<Source>,
    /// The indices and times as another tool's file writes them, for reports.
    pub(crate) spellings: Option<Arc<Spellings>>,
    /// Maps a line of the history to a file and its line, if the history has several files.
    pub(crate) files: FileLines,
}

/// A [`Question`] whose answers are flags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenQuestion {
    /// The topic, which completes the sentence "The verdict depends on …".
    pub topic: String,
    /// The flags for each answer. The history was read as the first one says.
    pub answers: Vec<String>,
    /// `Some(true)` if the question matters only for a valid history, and `Some(false)` if only for
    /// an invalid one.
    pub if_valid: Option<bool>,
    /// True if other answers are possible, so that the listed ones cannot settle the question.
    pub is_open_ended: bool,
}

impl OpenQuestion {
    /// Creates a question that matters for either verdict, with all its answers.
    pub fn new(topic: impl Into<String>, answers: impl IntoIterator<Item: Into<String>>) -> Self {
        OpenQuestion {
            topic: topic.into(),
            answers: answers.into_iter().map(Into::into).collect(),
            if_valid: None,
            is_open_ended: false,
        }
    }
}

/// A last line that was cut off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Truncated {
    /// The number of the line.
    pub line: usize,
    /// The number of bytes that are left of it.
    pub bytes: usize,
}

impl fmt::Display for Truncated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Truncated { line, bytes } = self;
        write!(
            f,
            "line {line} is cut off after {bytes} bytes and was ignored; the rest was read"
        )
    }
}

/// The reason why a history could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HistoryError {
    /// The file could not be read.
    #[error("cannot read {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file contains something that is not part of a history.
    #[error("{}:{line}:{column}: expected {expected}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The column in bytes, from 1.
        column: usize,
        /// A description of what was expected there.
        expected: String,
    },
    /// The file is ambiguous, so the user has to decide.
    #[error("{}:{line}:{column}: {question}{}", path.display(), each_on_its_line(answers))]
    Unclear {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// The column in bytes, from 1.
        column: usize,
        /// The question.
        question: String,
        /// The flags for each answer.
        answers: Vec<String>,
    },
    /// Reading stopped before the end of the file.
    #[error("{}: {ended}", path.display())]
    Ended {
        /// The file.
        path: PathBuf,
        /// The limit that was reached.
        ended: LimitReached,
    },
}

fn each_on_its_line(answers: &[String]) -> String {
    let lines = answers.iter().map(|answer| format!("\n  {answer}"));
    lines.collect()
}

impl HistoryError {
    /// Converts an I/O error, which may carry a limit that was reached.
    pub(crate) fn of_io(path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        let inner = source.get_ref();
        match inner.and_then(|inner| inner.downcast_ref::<LimitReached>()) {
            Some(&ended) => HistoryError::Ended { path, ended },
            None => HistoryError::Io { path, source },
        }
    }
}

impl History {
    /// Creates a history from events in memory.
    pub fn new(header: Header, events: Vec<Event>) -> Self {
        History {
            header,
            events,
            ..History::default()
        }
    }

    /// Adds an event from this record of the file.
    pub(crate) fn push(&mut self, event: Event, source: Source) {
        self.events.push(event);
        self.sources.push(source);
    }

    pub(crate) fn add_note(&mut self, note: impl Into<String>) {
        self.notes.push(note.into());
    }

    pub(crate) fn ask(&mut self, question: Question) {
        self.questions.push(OpenQuestion::from(&question));
        self.asked.push(question);
    }

    /// Returns the questions about other ways to read the file, which may change its verdict.
    pub fn asked(&self) -> &[Question] {
        &self.asked
    }

    /// Removes all events, and returns them with one source for each.
    pub(crate) fn take_events(&mut self) -> (Vec<Event>, Vec<Source>) {
        let events = std::mem::take(&mut self.events);
        let mut sources = std::mem::take(&mut self.sources);

        // Events that a program has added in memory come from no file.
        sources.resize(events.len(), Source::default());
        (events, sources)
    }

    /// Sorts the events by time, and numbers them again from 0.
    pub fn order_by_time(&mut self) {
        let (events, sources) = self.take_events();
        let mut all: Vec<(Event, Source)> = events.into_iter().zip(sources).collect();
        all.sort_by_key(|(event, _)| event.time);
        (self.events, self.sources) = all.into_iter().unzip();
        for (event, index) in self.events.iter_mut().zip(0..) {
            event.index = index;
        }
    }

    /// Puts events before all others. They get the indices from 0, and the other indices move up.
    pub fn begin_with(&mut self, events: Vec<Event>) {
        self.sources
            .splice(0..0, events.iter().map(|_| Source::default()));
        let count = events.len() as u64;
        for event in &mut self.events {
            event.index += count;
        }
        let numbered = (0..).zip(events).map(|(index, it)| Event { index, ..it });
        self.events.splice(0..0, numbered);
    }

    /// Reads a file in the JSON Lines format.
    pub fn open(path: &Path) -> Result<Self, HistoryError> {
        Input::open(path)?.read(Format::Jsonl)
    }

    /// Reads JSON Lines. Errors name the source as `path`.
    pub fn read(source: impl Read, path: &Path) -> Result<Self, HistoryError> {
        formats::read(source, path, Format::Jsonl)
    }

    /// Writes JSON Lines.
    pub fn write(&self, sink: impl Write) -> io::Result<()> {
        self.write_as(WriteFormat::Jsonl, sink)
    }

    /// Writes the history in the given format.
    pub fn write_as(&self, format: WriteFormat, mut sink: impl Write) -> io::Result<()> {
        match format {
            WriteFormat::Jsonl => formats::jsonl::write(self, &mut sink)?,
            WriteFormat::Edn => formats::jepsen_edn::write(self, &mut sink)?,
        }
        sink.flush()
    }

    /// Returns the clients' operations in the order of invocation, or an error if invocations and
    /// completions do not match.
    pub fn operations(&self) -> Result<Vec<Operation>, HistoryError> {
        let pairs = self.pairs()?.into_iter();
        Ok(pairs.map(|pair| self.operation(pair)).collect())
    }

    /// The error for an unexpected event with this index.
    pub fn malformed(&self, index: u64, expected: String) -> HistoryError {
        let place = self.events.partition_point(|event| event.index < index);
        self.malformed_at(place, expected)
    }

    /// The error for an unexpected event at this position.
    pub fn malformed_at(&self, place: usize, expected: String) -> HistoryError {
        self.malformed_line(self.line(place), expected)
    }

    /// The error for an unexpected header.
    pub fn malformed_header(&self, expected: String) -> HistoryError {
        self.malformed_line(1, expected)
    }

    fn malformed_line(&self, line: usize, expected: String) -> HistoryError {
        let (file, line) = self.files.locate(line);
        let path = file.or(self.path.as_deref());
        HistoryError::Malformed {
            path: path.unwrap_or(Path::new("history")).to_owned(),
            line,
            column: 1,
            expected,
        }
    }

    /// The indices of the invocations of reads that the file marks as final.
    pub fn final_reads(&self) -> BTreeSet<u64> {
        let marked = (0..self.events.len()).filter(|place| self.is_final(*place));
        marked.map(|place| self.events[place].index).collect()
    }

    /// Marks the invocation at this position as that of a final read.
    pub fn mark_final(&mut self, place: usize) {
        self.final_reads
            .insert((self.line(place), self.events[place].time));
    }

    pub(crate) fn is_final(&self, place: usize) -> bool {
        self.final_reads
            .contains(&(self.line(place), self.events[place].time))
    }

    /// Returns the process from which this one was split, or else the process itself.
    ///
    /// A process has one call open at a time. So if the times of a log leave it open whether two
    /// calls of a client overlap, the import moves the second to a new process. Checkers that need
    /// the client's whole session use this to put it together again.
    pub fn session_of(&self, process: u64) -> u64 {
        self.sessions.get(&process).copied().unwrap_or(process)
    }

    /// The events of the nemesis.
    pub fn nemesis(&self) -> impl Iterator<Item = &Event> {
        let events = self.events.iter();
        events.filter(|event| event.process == Process::Nemesis)
    }

    /// The events of the clients.
    pub fn client_events(&self) -> impl Iterator<Item = &Event> + Clone {
        let events = self.events.iter();
        events.filter(|event| event.process != Process::Nemesis)
    }

    /// Formats the line of an event: `line 5`, or `client-2.csv:5` in a history of several files.
    pub(crate) fn describe_line(&self, place: usize) -> String {
        self.files.describe(self.line(place))
    }

    /// The line of the event at `place`, or the line that it would have in a file.
    pub(crate) fn line(&self, place: usize) -> usize {
        // Without a source, count from line 2, which follows the header.
        self.sources
            .get(place)
            .map_or(place + 2, |it| it.line.max(1) as usize)
    }
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};

    use super::*;
    use crate::{Kind, Outcome, Value};

    const HEADER: &str = r#"{"format":"tribunal-history","version":1,"workload":"register"}"#;

    fn read(text: &str) -> Result<History, HistoryError> {
        History::read(text.as_bytes(), Path::new("h.jsonl"))
    }

    /// Reads the header and these lines, and compares the error.
    fn refused(lines: &[&str], expected: &Expect) {
        let text = format!("{HEADER}\n{}\n", lines.join("\n"));
        let error = read(&text)
            .and_then(|history| history.operations().map(|_| ()))
            .expect_err("a broken history");
        expected.assert_eq(&error.to_string());
    }

    fn event(index: u64, process: u64, kind: &str, f: &str) -> String {
        format!(
            r#"{{"index":{index},"time":0,"process":{process},"type":"{kind}","f":"{f}","value":1}}"#
        )
    }

    #[test]
    fn a_history_in_memory_keeps_its_events_when_it_is_reordered_or_split() {
        let batch = Value::List(vec![Value::from(7)]);
        let steps = [(0, Kind::Invoke, Value::Null), (1, Kind::Ok, batch)];
        let events = steps.map(|(index, kind, value)| Event {
            index,
            time: index,
            ..Event::new(Process::Client(0), kind, "dequeue", value)
        });
        let history = || History::new(Header::new("register"), events.to_vec());

        let mut sorted = history();
        sorted.order_by_time();
        assert_eq!(sorted.events, events);

        let mut split = history();
        crate::split::split_batches(&mut split).unwrap();
        assert_eq!(split.events[1].value, Value::from(7));

        assert_eq!(history().in_proved_order(None).unwrap().events, events);
    }

    #[test]
    fn operations_are_paired_across_blank_lines_and_faults() {
        let nemesis =
            r#"{"index":2,"time":0,"process":"nemesis","type":"info","f":"kill","fault":1}"#;
        let lines = [
            &event(0, 0, "invoke", "write"),
            "",
            &event(1, 1, "invoke", "read"),
            nemesis,
            &event(3, 0, "ok", "write"),
        ];
        let text = format!("{HEADER}\n{}", lines.join("\n"));
        let history = read(&text).expect("a history");
        assert_eq!(history.truncated, None);
        let operations = history.operations().expect("operations");
        let outcomes: Vec<_> = operations
            .iter()
            .map(|it| (&it.outcome, it.completed))
            .collect();
        let written = Outcome::Ok(Value::Int(1));
        assert_eq!(outcomes, [(&written, Some(3)), (&Outcome::Info, None)]);
    }

    #[test]
    fn a_history_that_was_written_is_read_back() {
        let events = vec![
            serde_json::from_str(&event(0, 0, "invoke", "write")).expect("an event"),
            serde_json::from_str(&event(1, 0, "ok", "write")).expect("an event"),
        ];
        let history = History::new(Header::new("register"), events);
        let mut bytes = Vec::new();
        history.write(&mut bytes).expect("written");
        let again = History::read(bytes.as_slice(), Path::new("h")).expect("a history");
        assert_eq!(
            (again.header, again.events),
            (history.header, history.events)
        );
    }

    #[test]
    fn a_truncated_last_line_is_reported_and_the_rest_is_read() {
        let whole = format!("{HEADER}\n{}\n", event(0, 0, "invoke", "write"));
        let text = format!("{whole}{}", &event(1, 0, "ok", "write")[..20]);
        let history = read(&text).expect("a history");
        assert_eq!(history.events.len(), 1);
        assert_eq!(history.truncated, Some(Truncated { line: 3, bytes: 20 }));
        // The same line with its newline was not cut off, so it is an error.
        assert!(read(&format!("{text}\n")).is_err());
    }

    #[test]
    fn a_last_line_that_lacks_only_its_newline_counts() {
        let text = format!("{HEADER}\n{}", event(0, 0, "invoke", "write"));
        let history = read(&text).expect("a history");
        assert_eq!((history.events.len(), history.truncated), (1, None));
    }

    #[test]
    fn a_broken_line_is_named_with_its_column() {
        refused(
            &[&event(0, 0, "invoke", "write"), r#"{"index":1,?}"#],
            &expect!["h.jsonl:3:12: expected a field's name in double quotes"],
        );
        refused(
            &[r#"{"index":1,"time":0,"process":-1,"type":"ok","f":"read"}"#],
            &expect![[
                r#"h.jsonl:2:32: expected a process: a whole number, or "nemesis", found integer `-1`"#
            ]],
        );
        refused(
            &[r#"{"index":1,"time":0,"process":1,"type":"done","f":"read"}"#],
            &expect![
                "h.jsonl:2:45: expected one of `invoke`, `ok`, `fail`, `info`, found unknown variant `done`"
            ],
        );
        refused(
            &[r#"{"index":1,"time":0,"process":1,"type":"ok"}"#],
            &expect!["h.jsonl:2:44: expected a field `f`"],
        );
        refused(
            &[r#"{"index":1.5}"#],
            &expect!["h.jsonl:2:12: expected a whole number, found floating point `1.5`"],
        );
        refused(
            &["nonsense"],
            &expect!["h.jsonl:2:2: expected a JSON value"],
        );
        refused(
            &[&format!("{} 1", event(0, 0, "invoke", "read"))],
            &expect!["h.jsonl:2:71: expected the end of the line"],
        );
    }

    #[test]
    fn a_file_without_a_header_is_refused() {
        let refused = |text: &str, expected: Expect| {
            expected.assert_eq(&read(text).expect_err("refused").to_string());
        };
        refused(
            "",
            expect![[
                r#"h.jsonl:1:1: expected a header: {"format":"tribunal-history","version":1,"workload":"register","initial":null,"nil":"initial","failed_cas":"fail"}"#
            ]],
        );
        refused(
            &event(0, 0, "invoke", "read"),
            expect![[
                r#"h.jsonl:1:1: expected a header: {"format":"tribunal-history","version":1,"workload":"register","initial":null,"nil":"initial","failed_cas":"fail"}"#
            ]],
        );
        refused(
            &HEADER.replace('}', r#","failed-cas":"observed"}"#),
            expect![
                "h.jsonl:1:75: expected one of `format`, `version`, `workload`, `initial`, `nil`, `failed_cas`, `order`, found unknown field `failed-cas`"
            ],
        );
        refused(
            &HEADER.replace(":1", ":9"),
            expect!["h.jsonl:1:30: expected version 1, found 9"],
        );
        refused(
            &HEADER.replace("tribunal-history", "other"),
            expect![[r#"h.jsonl:1:2: expected format "tribunal-history", found "other""#]],
        );
        refused(
            &HEADER[..40],
            expect!["h.jsonl:1:40: expected the rest of the line, found its end"],
        );
    }

    #[test]
    fn events_that_do_not_pair_are_named() {
        refused(
            &[&event(0, 0, "ok", "read")],
            &expect![
                "h.jsonl:2:1: expected an invocation of read by process 0 before its completion"
            ],
        );
        refused(
            &[
                &event(0, 0, "invoke", "read"),
                &event(1, 0, "invoke", "read"),
            ],
            &expect![
                "h.jsonl:3:1: expected process 0 to complete its read from line 2 before it invokes again"
            ],
        );
        refused(
            &[
                &event(0, 0, "invoke", "read"),
                &event(1, 0, "info", "read"),
                &event(2, 0, "invoke", "read"),
            ],
            &expect![
                "h.jsonl:4:1: expected another process, since process 0 ended with info on line 3"
            ],
        );
        refused(
            &[&event(0, 0, "invoke", "read"), &event(1, 0, "ok", "write")],
            &expect!["h.jsonl:3:1: expected f read as in the invocation on line 2, found write"],
        );
        refused(
            &[&event(1, 0, "invoke", "read"), &event(1, 0, "ok", "read")],
            &expect!["h.jsonl:3:1: expected an index above 1, the previous one, found 1"],
        );
    }
}
