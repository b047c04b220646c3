//! The file formats of histories: Tribunal's own, and those of other tools.
//!
//! | format | module | contents |
//! |---|---|---|
//! | `jsonl` | [`jsonl`] | Tribunal's own format: JSON Lines with a header |
//! | `edn` | [`jepsen_edn`] | Jepsen's `history.edn`: maps one after the other, or in a vector or list |
//! | `json` | [`json`] | the same operations as JSON objects, one after the other or in an array |
//! | `csv` | [`table`] | the same operations as a table |
//! | `dbcop` | [`dbcop`] | dbcop's sessions of transactions |
//! | `etcd-robustness` | [`etcd_robustness`] | the operations of a client in etcd's robustness tests |
//! | `jepsen-log` | [`jepsen_log`] | Jepsen's `history.txt` and `jepsen.log` |
//! | `plume` | [`plume`] | one operation per line, with its session and transaction |
//! | `porcupine-kv` | [`porcupine_kv`] | Porcupine's logs of a key-value store |
//! | `porcupine-etcd` | [`jepsen_log`] | the logs of Jepsen's etcd test that Porcupine includes |
//! | `knossos` | [`jepsen_edn`] | EDN in which a read of nil proves nothing |
//! | `limo` | [`limo`] | LiMo's calls and returns |
//! | `polylin` | [`polylin`] | operations with a start and an end, from PolyLin and fptlin |
//!
//! Only Tribunal's own format has a header. In all others, the operations show the workload, and
//! the other settings of the header have the defaults of [`Header::new`](crate::Header::new).
//!
//! # From a file to a history
//!
//! 1. `Input::open` decompresses the file, and keeps its first bytes.
//! 2. `Format::guess` finds the format from these, unless the user names it.
//! 3. `Decoding::open` converts the text to UTF-8, removes the text that a logger put around each
//!    line (`envelope`), and chooses the parser.
//! 4. `read_contents` runs that parser.
//!
//! A parser goes through the text once. Any input gives a history, or an error with its position:
//! nesting, texts, names and lines have maximum sizes. No byte is dropped silently (`remarks`).
//!
//! # Logs without a fixed layout
//!
//! People and their programs write EDN, JSON and tables with field names of their own choice. Such
//! a file goes through four passes:
//!
//! | pass | module | makes |
//! |---|---|---|
//! | 1 | `rows` | records with named fields, whatever they are written in |
//! | 2 | `fields` | the role of each field: client, operation, key, value, answer, times, id |
//! | 3 | `pairs` | operations: each begin with its end |
//! | 4 | [`outcome`] | ok, fail or info, and the answer |
//!
//! `../words.txt` lists the usual words for fields and outcomes. If a user's model defines the
//! operations, `own_operations` replaces the last pass. Afterwards, `ignored` asks the user about
//! the fields that are left, unless they cannot affect the verdict. A long file of registers goes
//! through the same passes in `batches`, so that `stream` can store its events in a compact form.
//!
//! Missing information, such as the unit of a time, is filled in if it has only one sensible
//! reading, and [`History::notes`] lists these decisions. Otherwise it becomes a
//! [`Question`](crate::Question) for the user. `times::fit` checks the guessed units against the
//! log, `times::steps` checks its clock, and `outcome::fit` checks its words for outcomes.
//!
//! No verdict rests on an order that the log does not prove (`order`). The order of events with
//! equal times may be guessed at first, but after a violation the file is read again.
//!
//! A [`Log`] may have several files. `survey` finds which belong together, and `joined` reads their
//! rows in turn. `joined_events` merges files in Tribunal's own format.

mod ambiguity;
mod batches;
mod calls;
pub mod dbcop;
pub mod edn;
mod envelope;
pub mod etcd_robustness;
mod fields;
mod ignored;
mod import;
pub mod jepsen_edn;
pub mod jepsen_log;
mod joined;
mod joined_events;
pub mod json;
pub mod jsonl;
mod lifetime;
pub mod limo;
mod lines;
mod log;
mod merge_records;
mod missing;
mod omitted_zeros;
pub(crate) mod order;
pub mod outcome;
mod own_operations;
mod pairs;
pub mod plume;
pub mod polylin;
pub mod porcupine_kv;
mod remarks;
mod rows;
mod source;
mod stream;
mod survey;
pub mod table;
mod times;
pub mod workload;

use std::cell::{Cell, RefCell};
use std::ffi::OsStr;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::envelope::Enveloped;
use self::jepsen_edn::{EdnFile, NativeReader};
pub use self::log::{Log, ReadError};
pub use self::order::{OpenOrder, RealOrder, Ties};
pub use self::outcome::Meanings;
use self::outcome::Vocabulary;
use self::remarks::Remarks;
use self::rows::RecordReader;
use self::source::{ByteReader, ParseError, ParseResult, Position};
pub use self::survey::{Kinship, Survey};
use crate::decompress::{self, ByteStream, FnReader};
use crate::limits::{ReadOptions, limit};
use crate::origin::Source;
use crate::transactions::{TXN, Transactions, TxnOutcome, sessions};
use crate::{Event, History, HistoryError, Kind, Nil, Process, Truncated, Value};

crate::named_enum! {
    /// The format of a file.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
    pub enum Format {
        /// JSON Lines with a header: the format in which Tribunal records histories.
        Jsonl = "jsonl",
        /// Jepsen's EDN.
        Edn = "edn",
        /// Jepsen's operations as JSON.
        Json = "json",
        /// Jepsen's operations as a table.
        Csv = "csv",
        /// Jepsen's `history.txt` and `jepsen.log`.
        JepsenLog = "jepsen-log",
        /// Porcupine's logs of a key-value store.
        PorcupineKv = "porcupine-kv",
        /// The logs of Jepsen's etcd test that Porcupine includes.
        PorcupineEtcd = "porcupine-etcd",
        /// EDN in which a read of nil proves nothing.
        Knossos = "knossos",
        /// LiMo's calls and returns.
        Limo = "limo",
        /// PolyLin's and fptlin's operations, each with a start and an end.
        Polylin = "polylin",
        /// dbcop's sessions of transactions.
        Dbcop = "dbcop",
        /// The operations of a client in etcd's robustness tests.
        EtcdRobustness = "etcd-robustness",
        /// Operations with their sessions and transactions, for Plume, AWDIT and PolySI.
        Plume = "plume",
    }
}

/// The formats that can also be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteFormat {
    /// JSON Lines with a header.
    Jsonl,
    /// Jepsen's EDN, with the header in a comment.
    Edn,
}

impl Format {
    /// Guesses the format of a file from its first bytes, or else from its name; the default is
    /// `jsonl`. The guess is never `knossos`, which looks like `edn`.
    pub fn guess(prefix: &[u8], path: &Path) -> Format {
        let prefix = match envelope::sniff(prefix) {
            Some(Enveloped::JepsenLog) => return Format::JepsenLog,
            Some(Enveloped::Records(text)) => text,
            None => String::from_utf8_lossy(prefix).into_owned(),
        };
        let mut lines = prefix.split(['\n', '\r']).map(str::trim);
        if dbcop::is_dbcop(&prefix) {
            return Format::Dbcop;
        }
        if etcd_robustness::is_report(&prefix) {
            return Format::EtcdRobustness;
        }
        if let Some(format) = lines.find_map(detect_format) {
            return format;
        }
        // Fall back on the extension. For `history.edn.gz`, use the one before `.gz`.
        let unpacked = path.file_stem().map(Path::new);
        let packed = matches!(path.extension().and_then(OsStr::to_str), Some("gz" | "zip"));
        let path = unpacked.filter(|_| packed).unwrap_or(path);
        match path.extension().and_then(OsStr::to_str) {
            Some("csv" | "tsv") => Format::Csv,
            Some("txt" | "log") => Format::JepsenLog,
            Some("edn") => Format::Edn,
            Some("json") => Format::Json,
            Some("hist") => Format::Limo,
            _ => Format::Jsonl,
        }
    }
}

/// The first characters of a text, without blanks.
fn without_blanks(text: &str, count: usize) -> String {
    let letters = text.chars().filter(|it| !it.is_whitespace());
    letters.take(count).collect()
}

/// Returns the format that a line reveals, if any.
fn detect_format(line: &str) -> Option<Format> {
    let rest = |begin: &str| line.strip_prefix(begin).map(str::trim_start);
    // `#` begins a comment in LiMo's and PolyLin's files, and a tag or a discard in EDN.
    if let Some(rest) = rest("#") {
        let is_comment = !line.starts_with("#_") && !rest.contains('{');
        return match is_comment {
            true if rest.starts_with("@object") => Some(Format::Limo),
            true => polylin::workload_of(rest.trim_end()).map(|_| Format::Polylin),
            false => Some(Format::Edn),
        };
    }
    // A list in EDN, and not a title in brackets.
    let is_list = |rest: &str| rest.is_empty() || rest.starts_with(['{', '#']);
    if line.starts_with(';') || rest("(").is_some_and(is_list) {
        return Some(Format::Edn);
    }
    if plume::is_line(line) {
        return Some(Format::Plume);
    }
    if rest("{").is_some_and(|rest| rest.starts_with('"')) {
        // Only the header of Tribunal's own format has the field `format`.
        return Some(match line.contains("\"format\"") {
            true => Format::Jsonl,
            false => Format::Json,
        });
    }
    // A leading quote begins a table's heading, or a field of a JSON object on several lines.
    if line.starts_with('"') {
        let is_field = line.contains("\":") || line.contains("\" :");
        return match table::find_separator(line) {
            Some(_) => Some(Format::Csv),
            None => is_field.then_some(Format::Json),
        };
    }
    if line.starts_with('{') && line != "{" {
        return Some(match porcupine_kv::is_line(line) {
            true => Format::PorcupineKv,
            false => Format::Edn,
        });
    }
    // `[` begins LiMo's thread number, a JSON array or an EDN vector.
    if let Some(rest) = rest("[") {
        let thread = rest.split_once(']').map(|(thread, _)| thread);
        let is_thread = |it: &str| !it.is_empty() && it.bytes().all(|it| it.is_ascii_digit());
        let of_object = rest.strip_prefix('{').map(str::trim_start);
        return match of_object {
            _ if thread.is_some_and(is_thread) => Some(Format::Limo),
            _ if rest.is_empty() => None,
            // The field names, which tell JSON from EDN, are on the next line.
            Some("") => None,
            Some(rest) if rest.starts_with('"') => Some(Format::Json),
            _ => Some(Format::Edn),
        };
    }
    if jepsen_log::is_etcd(line) {
        return Some(Format::PorcupineEtcd);
    }
    if jepsen_log::is_line(line) {
        return Some(Format::JepsenLog);
    }
    table::find_separator(line).map(|_| Format::Csv)
}

/// A file that is about to be read.
pub struct Input {
    path: PathBuf,
    /// The first bytes, from which the format is guessed.
    prefix: Vec<u8>,
    /// The bytes after `prefix`.
    bytes: ByteStream,
    /// The limits on time and memory, and the user's meanings for the file's words.
    reading: ReadOptions,
}

/// The number of bytes from which the format of a file is guessed.
const SNIFF_BYTES: u64 = 1 << 12;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

impl Input {
    /// Opens a file and reads its beginning. `-` stands for standard input.
    pub fn open(path: &Path) -> Result<Self, HistoryError> {
        Input::open_within(path, ReadOptions::default())
    }

    /// Opens a file with limits, or with meanings for its words and fields.
    pub fn open_within(path: &Path, reading: ReadOptions) -> Result<Self, HistoryError> {
        let failed = |source| HistoryError::of_io(path, source);
        let begun = Instant::now();
        let bytes = decompress::open(path, begun, reading.time).map_err(failed)?;
        let mut bytes = limit(bytes, begun, &reading);
        let prefix = read_beginning(&mut bytes).map_err(failed)?;
        Ok(Input {
            path: path.to_owned(),
            prefix,
            bytes,
            reading,
        })
    }

    /// Opens the text of a file, with a time limit that counts from `begun`.
    fn open_text(path: &Path, begun: Instant, time: Option<Duration>) -> io::Result<ByteStream> {
        let limits = ReadOptions {
            time,
            ..ReadOptions::default()
        };
        let mut bytes = limit(decompress::open(path, begun, time)?, begun, &limits);
        let prefix = read_beginning(&mut bytes)?;
        Ok(Box::new(Cursor::new(prefix).chain(bytes)))
    }

    /// Opens the text that an earlier reading of `path` has kept.
    #[doc(hidden)] // only for programs of earlier releases
    pub fn of_text(path: &Path, text: Arc<[u8]>, reading: ReadOptions) -> Self {
        let prefix = text[..text.len().min(SNIFF_BYTES as usize)].to_vec();
        let mut rest = Cursor::new(text);
        rest.set_position(prefix.len() as u64);
        Input {
            path: path.to_owned(),
            prefix,
            bytes: Box::new(rest),
            reading,
        }
    }

    /// Returns the probable format.
    pub fn guess(&self) -> Format {
        Format::guess(&self.prefix, &self.path)
    }

    /// Returns the file's text, from the beginning.
    pub(crate) fn into_reader(self) -> impl Read + Send {
        Cursor::new(self.prefix).chain(self.bytes)
    }

    /// Reads the history.
    pub fn read(self, format: Format) -> Result<History, HistoryError> {
        let mut whole = Cursor::new(self.prefix).chain(self.bytes);
        // With `Ties::Guessed`, the reader guesses the order of events that have equal times. A
        // violation may then be due to the guess, so the file is read again with another order.
        let may_guess =
            format != Format::Jsonl && self.reading.meanings.ties == Some(Ties::Guessed);
        if !may_guess || self.path.is_file() {
            return read_with(whole, &self.path, format, self.reading.meanings);
        }

        // A violation in a guessed order needs a second reading. A pipe can be read only once, so
        // keep a copy.
        let mut text = Vec::new();
        let copying = FnReader(|into: &mut [u8]| {
            let count = whole.read(into)?;
            text.extend_from_slice(&into[..count]);
            Ok(count)
        });
        let mut history = read_with(copying, &self.path, format, self.reading.meanings)?;
        if history.open_order.is_guessed {
            history.open_order.piped_text = Some(text.into());
        }
        Ok(history)
    }
}

fn read_beginning(bytes: &mut ByteStream) -> io::Result<Vec<u8>> {
    let mut prefix = decompress::read_prefix(bytes, SNIFF_BYTES)?;
    // Some editors begin a UTF-8 file with a byte order mark.
    if prefix.starts_with(BYTE_ORDER_MARK) {
        prefix.drain(..BYTE_ORDER_MARK.len());
    }
    Ok(prefix)
}

/// Reads a history. Errors name the source as `path`.
pub fn read(source: impl Read, path: &Path, format: Format) -> Result<History, HistoryError> {
    read_with(source, path, format, Meanings::default())
}

/// Like `read`, with the meanings that the user gave for the file's words.
pub(crate) fn read_with(
    source: impl Read,
    path: &Path,
    format: Format,
    meanings: Meanings,
) -> Result<History, HistoryError> {
    let decoding = Decoding::default();
    let words = Vocabulary::new(meanings);
    let contents = decoding.open(source, format, &words);
    let history = contents.and_then(|contents| read_contents(contents, words));

    let mut history = history.map_err(|error| error_in(path, error))?;
    decoding.finish(&mut history, path, format);
    Ok(history)
}

fn read_contents(contents: Contents<'_>, words: Vocabulary) -> ParseResult<History> {
    match contents {
        Contents::Jsonl(source) => jsonl::read(BufReader::new(source)),
        Contents::NativeEdn(reader) => reader.into_history(),
        Contents::Records(notation) => import::read(notation, words),
        Contents::Other(source, read) => read(source, words),
    }
}

type Text<'a> = Box<dyn Read + 'a>;

/// A file with the reader for its format.
enum Contents<'a> {
    Jsonl(Text<'a>),
    /// EDN that Tribunal has written, with the header in a comment.
    NativeEdn(Box<NativeReader<Text<'a>>>),
    /// A file of records, whose fields go through the four passes.
    Records(Box<dyn RecordReader + 'a>),
    /// A format with a fixed layout, and its parser.
    Other(Text<'a>, fn(Text<'a>, Vocabulary) -> ParseResult<History>),
}

/// The notes and warnings from decoding a file into plain text. The decoders borrow these cells,
/// and fill them while the parser reads. `finish` collects the results.
#[derive(Default)]
struct Decoding {
    /// True if the file is not UTF-8, and was read in a Windows code page.
    has_code_page: Cell<bool>,
    envelope_note: Cell<Option<String>>,
    remarks: RefCell<Remarks>,
}

impl Decoding {
    /// Decodes `source`, removes any logger's envelope, and chooses the reader for `format`.
    fn open<'a>(
        &'a self,
        source: impl Read + 'a,
        format: Format,
        words: &Vocabulary,
    ) -> ParseResult<Contents<'a>> {
        use Contents::{Other, Records};

        let source: Text<'a> = match format {
            Format::Jsonl => Box::new(source),
            _ => Box::new(decompress::decode_code_page(source, &self.has_code_page)),
        };
        let (text, note) = envelope::unwrap(source, &self.remarks)?;
        self.envelope_note.set(note);

        Ok(match format {
            Format::Jsonl => Contents::Jsonl(text),
            Format::Edn | Format::Knossos => match jepsen_edn::open(text, words)? {
                EdnFile::Native(reader) => Contents::NativeEdn(Box::new(reader)),
                EdnFile::Foreign(edn) => Records(Box::new(edn)),
            },
            Format::Json => {
                let json = json::JsonReader::new(ByteReader::new(text));
                Records(Box::new(json.keep_numbers(words.meanings.keeps_numbers)))
            }
            Format::Csv => Records(Box::new(table::TableReader::new(text, words)?)),
            Format::JepsenLog | Format::PorcupineEtcd => Records(Box::new(
                jepsen_log::LogReader::new(BufReader::new(text), words),
            )),
            Format::Dbcop => Other(text, |text, _| {
                dbcop::read_sessions(text).map(sessions_history)
            }),
            Format::Plume => Other(text, |text, _| {
                plume::read_sessions(BufReader::new(text)).map(sessions_history)
            }),
            Format::EtcdRobustness => Other(text, |text, _| etcd_robustness::read(text)),
            Format::PorcupineKv => Other(text, porcupine_kv::read),
            Format::Limo => Other(text, |text, _| limo::read(BufReader::new(text))),
            Format::Polylin => Other(text, |text, words| {
                polylin::read(BufReader::new(text), words.meanings.ties)
            }),
        })
    }

    /// Adds the file's path, notes and warnings to its history.
    fn finish(&self, history: &mut History, path: &Path, format: Format) {
        history.path = Some(path.to_owned());
        // `has_own_layout` says that the meanings of the fields were inferred. The other formats
        // have fixed layouts.
        history.has_own_layout &= matches!(format, Format::Json | Format::Csv | Format::Edn);
        history.notes.extend(self.envelope_note.take());
        history.warnings.extend(self.remarks.take().warnings());
        if path.is_dir() {
            // The files of the folder's clients were read as one, so line numbers mean nothing.
            history.sources.fill(Source::default());
        }
        if format == Format::Knossos {
            // In this format a read of nil proves nothing, whatever the file's header says.
            history.header.nil = Nil::Unknown;
        }
        if self.has_code_page.get() {
            let note = "not UTF-8, so it was read in a Windows code page; some letters may look wrong, \
                but that does not change the verdict";
            history.add_note(note);
        }
    }
}

/// Converts a parser's error into an error that names the file.
fn error_in(path: &Path, error: ParseError) -> HistoryError {
    match error {
        ParseError::Io(source) => HistoryError::of_io(path, source),
        ParseError::Ambiguous(place, question, answers) => HistoryError::Unclear {
            path: path.to_owned(),
            line: place.line,
            column: place.column,
            question,
            answers: answers.iter().map(ToString::to_string).collect(),
        },
        ParseError::Unfinished(Truncated { line, bytes }, expected) => {
            let column = bytes + 1;
            error_in(path, Position { line, column }.expected(expected))
        }
        ParseError::At(place, expected) => HistoryError::Malformed {
            path: path.to_owned(),
            line: place.line,
            column: place.column,
            expected,
        },
    }
}

/// Reads the transactions of a file in Plume's format. Returns `None` if the file is malformed;
/// [`read`] then reports the error.
pub(crate) fn read_plume(source: impl BufRead) -> io::Result<Option<Transactions>> {
    match plume::read_sessions(source) {
        Err(ParseError::Io(error)) => Err(error),
        read => Ok(read.ok()),
    }
}

/// Converts transactions without times into a history.
fn sessions_history(all: Transactions) -> History {
    sessions_excerpt(&all, 0..all.txns.len() as u32)
}

/// Converts the transactions with these numbers, which have no times, into a history.
pub(crate) fn sessions_excerpt(all: &Transactions, numbers: impl Iterator<Item = u32>) -> History {
    let mut history = History::new(sessions::header(), Vec::new());
    // The reason for the choice of the workload, which the report shows.
    history.because = Some("its sessions hold transactions".to_owned());
    for number in numbers {
        let txn = &all.txns[number as usize];
        // The transaction's micro-operations: its single reads and writes.
        let micros = Value::List(all.micros_of(number).map(|it| all.shown(it)).collect());
        let client = Process::Client(all.clients[txn.process as usize]);
        let is_aborted = txn.fate == TxnOutcome::Aborted;
        let outcome = if is_aborted { Kind::Fail } else { Kind::Ok };
        let invocation = (Kind::Invoke, calls::argument_of(TXN, &micros));
        for ((kind, value), index) in [invocation, (outcome, micros)]
            .into_iter()
            .zip(txn.invoked..)
        {
            let event = Event::new(client, kind, TXN, value);
            history.push(
                Event { index, ..event },
                Source::of_line(all.lines.get(number) as usize),
            );
        }
    }
    history
}

#[doc(hidden)] // former names
pub use self::{WriteFormat as Written, jepsen_edn as jepsen, jepsen_log as porcupine_etcd};

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::value::tests::any_value;
    use crate::{FailedCas, Header, WriteFormat};

    fn any_header() -> impl Strategy<Value = Header> {
        let nil = prop_oneof![Just(Nil::Initial), Just(Nil::Unknown)];
        let failed_cas = prop_oneof![Just(FailedCas::Fail), Just(FailedCas::Observed)];
        (any::<String>(), any_value(), nil, failed_cas).prop_map(
            |(workload, initial, nil, failed_cas)| Header {
                initial,
                nil,
                failed_cas,
                ..Header::new(&workload)
            },
        )
    }

    fn any_transaction() -> impl Strategy<Value = Value> {
        let name = prop_oneof![
            Just("r".to_owned()),
            Just("append".to_owned()),
            any::<String>()
        ];
        let micro = (name, any_value(), any_value())
            .prop_map(|(name, key, value)| Value::List(vec![Value::Text(name), key, value]));
        prop::collection::vec(prop_oneof![micro, any_value()], 0..3).prop_map(Value::List)
    }

    /// Generates an event. Most have a key, so that sometimes all events of a history have one.
    fn any_event() -> impl Strategy<Value = Event> {
        let client =
            prop_oneof![4 => any::<u64>().prop_map(Process::Client), 1 => Just(Process::Nemesis)];
        let kind = prop_oneof![
            Just(Kind::Invoke),
            Just(Kind::Ok),
            Just(Kind::Fail),
            Just(Kind::Info)
        ];
        let f = prop_oneof![
            Just("read".to_owned()),
            Just("txn".to_owned()),
            any::<String>()
        ];
        let value = prop_oneof![any_value(), any_transaction()];
        let key = prop::option::weighted(0.9, any_value());
        let others = (
            any::<Option<String>>(),
            any::<Option<String>>(),
            any::<Option<u64>>(),
        );
        (any::<[u64; 2]>(), client, kind, f, key, value, others).prop_map(
            |([index, time], process, kind, f, key, value, (error, node, fault))| Event {
                index,
                time,
                process,
                kind,
                f,
                // In JSON Lines, a null key means no key.
                key: key.filter(|key| {
                    *key != Value::Null && (process != Process::Nemesis || index % 8 == 0)
                }),
                value,
                error,
                node,
                fault,
            },
        )
    }

    proptest! {
        #[test]
        fn a_history_survives_writing_and_reading(
            header in any_header(),
            events in prop::collection::vec(any_event(), 0..6),
        ) {
            let history = History::new(header, events);
            for (written, format) in [(WriteFormat::Jsonl, Format::Jsonl), (WriteFormat::Edn, Format::Edn)] {
                let mut bytes = Vec::new();
                history.write_as(written, &mut bytes).expect("written");
                prop_assert_eq!(Format::guess(&bytes, Path::new("h")), format);
                let again = read(&bytes[..], Path::new("h"), format);
                let again = again.unwrap_or_else(|error| {
                    panic!("{error}: {}", String::from_utf8_lossy(&bytes))
                });
                prop_assert_eq!(&again.header, &history.header);
                prop_assert_eq!(&again.events, &history.events);
            }
        }
    }
}
