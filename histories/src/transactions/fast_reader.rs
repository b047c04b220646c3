//! A fast reader for files that contain only transactions, so that `tribunal verify` can check
//! millions of them. It parses each line straight into the compact `Transactions`, without building
//! events. It takes one event per line, in Jepsen's EDN or as JSON:
//!
//! ```text
//! {:index 4, :time 90, :process 0, :type :ok, :f :txn, :value [[:r :x [1]] [:append :y 2]]}
//! ```
//!
//! Files of the checker Plume, with lines such as `r(KEY,VALUE,SESSION,TRANSACTION)`, are passed on
//! to their own reader.
//!
//! The general readers understand the same files and more. This one has no errors of its own: it
//! gives up on any unusual line, and leaves the file to them. A method that returns an `Option`
//! gives up with `None`.
//!
//! | type | job |
//! |---|---|
//! | `LineCursor` | splits a line into names, numbers and brackets, in EDN and JSON alike |
//! | `FastReader` | pairs invocations with completions, and passes them to a `TxnBuilder` |
//! | `LineOrder` | gives up if the lines are not in the real order of their events |
//!
//! A *micro-operation* is one step of a transaction, such as `[:append :y 2]`.

use std::io::{self, BufRead};

use rustc_hash::FxHashMap;

use super::atoms::Atom;
use super::builder::{ListRead, TxnBuilder};
use super::{Key, KeyType, MicroTag, TXN, Transactions, sessions};
use crate::formats::order::events::TieFinder;
use crate::operation::ProcessState;
use crate::{Format, Header, Kind, formats};

/// Reads the header and the transactions; `None` for an unusual file.
pub(super) fn read(
    mut source: impl BufRead,
    format: Format,
) -> io::Result<Option<(Header, Transactions)>> {
    let mut line = Vec::new();
    // Only `Jsonl`, Tribunal's own format, begins with a header.
    let header = match format {
        Format::Jsonl => {
            source.read_until(b'\n', &mut line)?;
            match serde_json::from_slice::<Header>(&line) {
                Ok(header) if header.validate().is_ok() => Some(header),
                _ => return Ok(None),
            }
        }
        Format::Edn | Format::Json => None,
        Format::Plume => {
            let all = formats::read_plume(source)?;
            return Ok(all.map(|all| (sessions::header(), all)));
        }
        _ => return Ok(None),
    };
    let is_own_format = header.is_some();
    // Assume registers, until the keys show appends.
    let mut header = header.unwrap_or_else(|| Header::new("rw-register"));
    let mut reader = FastReader {
        builder: TxnBuilder::new(&header),
        is_own_format,
        index_next: 0,
        order: LineOrder::default(),
        clients: FxHashMap::default(),
    };

    loop {
        // Most lines are complete in the buffer, and need no copy.
        let buffer = source.fill_buf()?;
        if let Some(end) = memchr::memchr(b'\n', buffer) {
            if reader.read_line(&buffer[..=end]).is_none() {
                return Ok(None);
            }
            source.consume(end + 1);
            continue;
        }
        line.clear();
        if source.read_until(b'\n', &mut line)? == 0 {
            break;
        }
        // A line without a newline may have been cut off.
        if !line.ends_with(b"\n") || reader.read_line(&line).is_none() {
            return Ok(None);
        }
    }

    let is_appended = |key: &Key| key.holds == Some(KeyType::List);
    if !is_own_format && reader.builder.all.keys.iter().any(is_appended) {
        header.workload = "list-append".to_owned();
    }
    // Without increasing indices, the times decide the order. If times are equal, this reader has
    // relied on the order of the lines, which may not be real.
    reader.builder.all.is_order_guessed =
        reader.order.lacks_rising_indices && reader.order.has_ties;
    Ok(Some((header, reader.builder.finish())))
}

struct FastReader {
    builder: TxnBuilder,
    /// True for Tribunal's own format, whose events keep the `index` that the file gives them. In
    /// other formats, events are numbered by their position, and an `:index` only serves
    /// `LineOrder` as evidence.
    is_own_format: bool,
    /// The lowest index that the next event may have.
    index_next: u64,
    order: LineOrder,
    /// For each client, whether it has a transaction open.
    clients: FxHashMap<u64, ProcessState>,
}

/// Tracks whether the order of the lines is real, by the rules of [`formats::order::events`].
#[derive(Default)]
struct LineOrder {
    last_index: Option<i64>,
    /// True if some line has no index, or one that is not greater than that of the line before.
    lacks_rising_indices: bool,
    last_time: Option<i64>,
    /// True if some line has an earlier time than the line before.
    runs_back: bool,
    ties: TieFinder,
    /// True if a client begins a call at the same time at which another has ended one.
    has_ties: bool,
}

impl LineOrder {
    /// Adds a line. Returns `None` if the lines must be sorted.
    fn add(&mut self, fields: &LineFields) -> Option<()> {
        // The lines of the nemesis do not count.
        let Author::Client(client) = fields.process? else {
            return Some(());
        };
        let is_rising = fields
            .index
            .is_some_and(|index| self.last_index.is_none_or(|last| last < index));
        self.lacks_rising_indices |= !is_rising;
        self.last_index = fields.index;

        if let Some(time) = fields.time {
            self.runs_back |= self.last_time.replace(time) > Some(time);
            self.has_ties |= self.ties.is_tie(time as u64, client, fields.kind?);
        }
        // Increasing indices prove the order of the lines, whatever the times say. Without them,
        // the times decide, so the lines need sorting if a time goes back.
        if self.lacks_rising_indices && self.runs_back {
            return None;
        }
        Some(())
    }
}

/// The `process` of a line.
#[derive(Clone, Copy, PartialEq)]
enum Author {
    Client(u64),
    Nemesis,
}

/// The fields of a line that have been read so far, without the value.
#[derive(Default)]
struct LineFields {
    process: Option<Author>,
    kind: Option<Kind>,
    is_txn: bool,
    index: Option<i64>,
    time: Option<i64>,
}

impl FastReader {
    /// Parses one event. The line must end with a newline.
    fn read_line(&mut self, line: &[u8]) -> Option<()> {
        let mut text = LineCursor { bytes: line, at: 0 };
        if text.peek() == b'\n' {
            return Some(());
        }
        text.open_record()?;
        let mut fields = LineFields::default();
        let mut value_at = None;
        let mut is_value_parsed = false;
        while text.peek() != b'}' {
            match text.name()? {
                b"process" => fields.process = Some(text.process()?),
                b"type" => {
                    let name = text.name()?;
                    let is_named = |kind: &Kind| kind.name().as_bytes() == name;
                    fields.kind = Some(Kind::ALL.into_iter().find(is_named)?);
                }
                b"f" => fields.is_txn = text.name()? == TXN.as_bytes(),
                b"index" => fields.index = Some(text.int()?),
                b"time" => fields.time = Some(text.int()?),
                b"value" => {
                    // Parse the value at once if the fields that it needs came first. Otherwise
                    // come back to it.
                    let knows_event =
                        fields.process.is_some() && fields.kind.is_some() && fields.is_txn;
                    let knows_index = fields.index.is_some() || !self.is_own_format;
                    is_value_parsed = knows_event && knows_index;
                    value_at = Some(text.at);
                    match is_value_parsed {
                        true => self.read_operation(&fields, &mut text)?,
                        false => text.skip_value()?,
                    }
                }
                b"error" | b"node" | b"fault" | b"exception" | b"clock-offsets" => {
                    text.skip_value()?
                }
                // The nemesis may have any field. On a client's line, an unknown field may matter.
                _ if fields.process == Some(Author::Nemesis) => text.skip_value()?,
                _ => return None,
            }
        }
        text.at += 1;
        if text.peek() != b'\n' {
            return None;
        }
        if !is_value_parsed {
            text.at = value_at?;
            self.read_operation(&fields, &mut text)?;
        }
        self.order.add(&fields)
    }

    /// Parses the value of an event at the cursor, and begins or ends the transaction of its
    /// client.
    fn read_operation(&mut self, fields: &LineFields, text: &mut LineCursor<'_>) -> Option<()> {
        let index = match self.is_own_format {
            true => u64::try_from(fields.index?).ok()?,
            false => self.index_next,
        };
        // Indices must increase.
        if index < self.index_next {
            return None;
        }
        self.index_next = index + 1;
        let Author::Client(process) = fields.process? else {
            return text.skip_value();
        };
        if !fields.is_txn {
            return None;
        }
        let client = self.clients.entry(process).or_default();
        match (fields.kind?, *client) {
            (Kind::Invoke, ProcessState::Idle) => {
                *client = ProcessState::Open(self.builder.begin(process, index));
                self.read_invocation(text)
            }
            // An invocation by a client that is not idle, or a completion without an invocation.
            (Kind::Invoke, _) | (_, ProcessState::Idle | ProcessState::Retired(_)) => None,
            (kind, ProcessState::Open(txn)) => {
                self.builder.end(txn, kind, index);
                *client = match kind {
                    // A process must not continue after `info`. The state keeps the position of
                    // that event, which this reader does not need.
                    Kind::Info => ProcessState::Retired(index as u32),
                    _ => ProcessState::Idle,
                };
                match kind {
                    Kind::Ok => self.read_completion(txn, text),
                    _ => text.skip_value(),
                }
            }
        }
    }

    /// Parses the micro-operations of an invocation.
    fn read_invocation(&mut self, text: &mut LineCursor<'_>) -> Option<()> {
        text.expect(b'[')?;
        while text.peek() != b']' {
            text.expect(b'[')?;
            let f = text.name()?;
            let name = text.atom(&mut self.builder)?;
            let value = text.atom(&mut self.builder)?;
            text.expect(b']')?;
            let key = self.builder.intern_key(name);
            let holds = match f {
                b"r" if value == Atom::NIL => {
                    self.builder.add_read(key);
                    continue;
                }
                b"append" => KeyType::List,
                b"w" => KeyType::Register,
                _ => return None,
            };
            self.builder.add_write(key, value, holds).ok()?;
        }
        text.at += 1;
        Some(())
    }

    /// Parses the micro-operations of a completion, with the results of reads.
    fn read_completion(&mut self, txn: u32, text: &mut LineCursor<'_>) -> Option<()> {
        text.expect(b'[')?;
        // The positions of the invocation's micro-operations, among those of all transactions.
        let mut places = self.builder.all.micros_of(txn);
        while text.peek() != b']' {
            let place = places.next()?;
            text.expect(b'[')?;
            let f = text.name()?;
            let name = text.atom(&mut self.builder)?;
            // The completion must match the invocation's key, and its kind of micro-operation.
            let asked = self.builder.all.micros[place as usize];
            if self.builder.all.keys[asked.key as usize].name != name {
                return None;
            }
            let is_write = asked.tag == MicroTag::Writes;
            if is_write == (f == b"r") {
                return None;
            }
            // A write must repeat its value. A read returns a list, or a single value.
            match text.peek() {
                _ if is_write => (text.atom(&mut self.builder)? == asked.value).then_some(())?,
                b'[' => {
                    text.at += 1;
                    let mut list = ListRead::default();
                    while text.peek() != b']' {
                        let atom = text.atom(&mut self.builder)?;
                        self.builder.push_element(asked.key, &mut list, atom);
                    }
                    text.at += 1;
                    self.builder.saw_list(place, list);
                }
                _ => {
                    let value = text.atom(&mut self.builder)?;
                    self.builder.saw_value(place, value);
                }
            }
            text.expect(b']')?;
        }
        text.at += 1;
        places.is_empty().then_some(())
    }
}

/// Returns the client (`None` for the nemesis) and the index of a line that this reader has
/// accepted. Returns `None` for a blank line. In Tribunal's own format, `position` is `None`, and
/// the index comes from the line. In other formats, the caller counts the events, and passes the
/// index as `position`.
///
/// The module `excerpt` calls this to find the lines of the transactions in a report.
pub(super) fn identify(line: &[u8], position: Option<u64>) -> Option<(Option<u64>, u64)> {
    line.strip_suffix(b"\n")?;
    let mut text = LineCursor { bytes: line, at: 0 };
    text.open_record()?;

    let (mut author, mut index) = (None, position);
    while author.is_none() || index.is_none() {
        match text.name()? {
            b"process" => author = Some(text.process()?),
            b"index" => index = position.or(text.int()?.try_into().ok()),
            _ => text.skip_value()?,
        }
    }

    let client = match author? {
        Author::Client(client) => Some(client),
        Author::Nemesis => None,
    };
    Some((client, index?))
}

/// A position in a line. The line ends with a newline, at which every loop over its bytes stops.
struct LineCursor<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> LineCursor<'a> {
    /// Returns the next byte that is not blank. Commas are blank, as in EDN, so JSON needs no
    /// further rule for them.
    #[inline]
    fn peek(&mut self) -> u8 {
        while let b' ' | b',' | b'\t' | b'\r' = self.bytes[self.at] {
            self.at += 1;
        }
        self.bytes[self.at]
    }

    #[inline]
    fn expect(&mut self, byte: u8) -> Option<()> {
        (self.peek() == byte).then(|| self.at += 1)
    }

    fn open_record(&mut self) -> Option<()> {
        // A Jepsen record has its tag before the brace.
        if self.peek() == b'#' {
            let rest = &self.bytes[self.at + 1..];
            let tag = &rest[..rest.iter().position(|&byte| byte == b'{')?];
            if !formats::edn::is_record_tag(tag.trim_ascii_end()) {
                return None;
            }
            self.at += 1 + tag.len();
        }
        self.expect(b'{')
    }

    /// Reads a keyword, or a quoted name with an optional colon.
    #[inline]
    fn name(&mut self) -> Option<&'a [u8]> {
        if self.peek() == b'"' {
            let name = self.quoted()?;
            if self.peek() == b':' {
                self.at += 1;
            }
            return Some(name);
        }
        self.expect(b':')?;
        let begin = self.at;
        while let b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' = self.bytes[self.at] {
            self.at += 1;
        }
        self.is_at_token_end()
            .then_some(&self.bytes[begin..self.at])
    }

    /// Reads a string without a backslash.
    fn quoted(&mut self) -> Option<&'a [u8]> {
        self.expect(b'"')?;
        let rest = &self.bytes[self.at..];
        let length = rest.iter().position(|byte| matches!(byte, b'"' | b'\\'))?;
        self.at += length + 1;
        (rest[length] == b'"').then_some(&rest[..length])
    }

    /// Returns true if a word or number ends here.
    #[inline]
    fn is_at_token_end(&self) -> bool {
        matches!(
            self.bytes[self.at],
            b' ' | b',' | b']' | b'}' | b'\t' | b'\r' | b'\n'
        )
    }

    #[inline]
    fn int(&mut self) -> Option<i64> {
        let is_negative = self.peek() == b'-';
        self.at += usize::from(is_negative);
        let begin = self.at;
        let mut number = 0_i64;
        while let digit @ b'0'..=b'9' = self.bytes[self.at] {
            number = number
                .wrapping_mul(10)
                .wrapping_add(i64::from(digit - b'0'));
            self.at += 1;
        }
        // Up to 18 digits always fit.
        let is_plain = (1..=18).contains(&(self.at - begin)) && self.is_at_token_end();
        is_plain.then_some(if is_negative { -number } else { number })
    }

    fn process(&mut self) -> Option<Author> {
        if self.peek().is_ascii_digit() {
            return u64::try_from(self.int()?).ok().map(Author::Client);
        }
        (self.name()? == b"nemesis").then_some(Author::Nemesis)
    }

    /// Reads null, a number, a string or a keyword, as an `Atom`: the compact form of a key or a
    /// value.
    #[inline]
    fn atom(&mut self, builder: &mut TxnBuilder) -> Option<Atom> {
        match self.peek() {
            b'0'..=b'9' | b'-' => {
                let number = self.int()?;
                Some(Atom::of_int(number).unwrap_or_else(|| builder.atom(&number.into())))
            }
            b'n' => {
                let length = match &self.bytes[self.at..] {
                    [b'n', b'i', b'l', ..] => 3,
                    [b'n', b'u', b'l', b'l', ..] => 4,
                    _ => return None,
                };
                self.at += length;
                self.is_at_token_end().then_some(Atom::NIL)
            }
            b'"' => text_atom(self.quoted()?, builder),
            b':' => text_atom(self.name()?, builder),
            _ => None,
        }
    }

    /// Skips a string that may have backslashes, as the texts of errors do.
    fn skip_string(&mut self) -> Option<()> {
        self.expect(b'"')?;
        loop {
            let byte = *self.bytes.get(self.at)?;
            self.at += if byte == b'\\' { 2 } else { 1 };
            if byte == b'"' {
                return Some(());
            }
        }
    }

    /// Skips the `#` of a set, which every partition's value has, or a tag such as `#inst`.
    fn skip_tag(&mut self) -> Option<()> {
        self.at += 1;
        let rest = &self.bytes[self.at..];
        if rest[0] != b'{' && !rest[0].is_ascii_alphabetic() {
            return None;
        }
        self.at += rest.iter().position(|byte| b" {[\"".contains(byte))?;
        Some(())
    }

    /// Skips a value.
    fn skip_value(&mut self) -> Option<()> {
        let mut depth = 0;
        loop {
            match self.peek() {
                b'[' | b'{' | b'(' => {
                    depth += 1;
                    self.at += 1;
                }
                b']' | b'}' | b')' if depth > 0 => {
                    depth -= 1;
                    self.at += 1;
                }
                b'"' => self.skip_string()?,
                b'#' => {
                    self.skip_tag()?;
                    continue;
                }
                b'\n' | b']' | b'}' | b')' | b'\\' | b';' => return None,
                _ => {
                    let rest = &self.bytes[self.at..];
                    let is_end = |byte: &u8| b" ,\t\r\n[](){}\"#\\;".contains(byte);
                    self.at += rest.iter().position(is_end)?;
                }
            }
            if depth == 0 {
                return Some(());
            }
        }
    }
}

fn text_atom(text: &[u8], builder: &mut TxnBuilder) -> Option<Atom> {
    let text = std::str::from_utf8(text).ok()?;
    // A string such as `"4"` may be meant as the number 4. Give up, because only the general
    // readers warn about that.
    let is_number = text.parse::<i64>().is_ok();
    (!is_number).then(|| builder.atom(&text.into()))
}
