//! A fast reader for files that contain only transactions: one operation per line in Jepsen's EDN
//! or as JSON, or Plume's format.
//!
//! The general readers understand the same files and more. This one has no errors of its own: it
//! gives up on any unusual line, and leaves the file to them.

use std::io::{self, BufRead};

use super::atoms::Atom;
use super::collecting::Collecting;
use super::{Holds, TXN, Transactions, sessions};
use crate::operation::{Client, Clients};
use crate::{Format, Header, Kind, Value, formats};

/// Leaves files with higher numbers to the general readers.
const PROCESSES_MAX: u64 = 1 << 20;

/// The header and the transactions; `None` for an unusual file.
pub(super) fn read(
    mut source: impl BufRead,
    format: Format,
) -> io::Result<Option<(Header, Transactions)>> {
    let mut line = Vec::new();
    let header = match format {
        Format::Jsonl => {
            source.read_until(b'\n', &mut line)?;
            match serde_json::from_slice::<Header>(&line) {
                Ok(header) if header.check().is_ok() => Some(header),
                _ => return Ok(None),
            }
        }
        Format::Edn | Format::Json => None,
        Format::Plume => {
            let all = formats::of_plume(source)?;
            return Ok(all.map(|all| (sessions::header(), all)));
        }
        _ => return Ok(None),
    };
    let has_indices = header.is_some();
    let mut header = header.unwrap_or_else(|| Header::new("rw-register"));
    let mut reader = Reader {
        collecting: Collecting::new(&header),
        has_indices,
        index_next: 0,
        time_last: i64::MIN,
        clients: Clients::default(),
        appends: false,
    };
    loop {
        // Most lines are complete in the buffer.
        let buffer = source.fill_buf()?;
        if let Some(end) = memchr::memchr(b'\n', buffer) {
            if reader.line(&buffer[..=end]).is_none() {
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
        if !line.ends_with(b"\n") || reader.line(&line).is_none() {
            return Ok(None);
        }
    }
    if !has_indices && reader.appends {
        header.workload = "list-append".to_owned();
    }
    let all = reader.collecting.finish();
    Ok(all.ok().map(|all| (header, all)))
}

struct Reader {
    collecting: Collecting,
    /// Whether events have an index; otherwise it is their position.
    has_indices: bool,
    index_next: u64,
    time_last: i64,
    clients: Clients,
    appends: bool,
}

/// The fields of a line, without the value.
#[derive(Default)]
struct Said {
    process: Option<Option<u64>>,
    kind: Option<Kind>,
    is_txn: bool,
    index: Option<i64>,
    time: Option<i64>,
}

impl Reader {
    fn line(&mut self, line: &[u8]) -> Option<()> {
        let mut text = Text { bytes: line, at: 0 };
        if text.next() == b'\n' {
            return Some(());
        }
        // One of Jepsen's records has its name before the brace.
        if text.next() == b'#' {
            let name = line[text.at..].iter().position(|&byte| byte == b'{')?;
            text.at += name;
        }
        text.expect(b'{')?;
        let mut said = Said::default();
        let mut value = None;
        let mut is_done = false;
        while text.next() != b'}' {
            match text.name()? {
                b"process" => said.process = Some(text.process()?),
                b"type" => {
                    said.kind = Some(match text.name()? {
                        b"invoke" => Kind::Invoke,
                        b"ok" => Kind::Ok,
                        b"fail" => Kind::Fail,
                        b"info" => Kind::Info,
                        _ => return None,
                    });
                }
                b"f" => said.is_txn = text.name()? == TXN.as_bytes(),
                b"index" => said.index = Some(text.int()?),
                b"time" => said.time = Some(text.int()?),
                b"value" => {
                    let is_known = said.process.is_some() && said.kind.is_some() && said.is_txn;
                    is_done = is_known && (said.index.is_some() || !self.has_indices);
                    match is_done {
                        true => self.operation(&said, &mut text)?,
                        false => {
                            value = Some(text.at);
                            text.skip()?;
                        }
                    }
                }
                b"error" | b"node" | b"fault" | b"exception" | b"clock-offsets" => text.skip()?,
                _ => return None,
            }
        }
        text.at += 1;
        if text.next() != b'\n' {
            return None;
        }
        if !is_done {
            text.at = value?;
            self.operation(&said, &mut text)?;
        }
        let time = said.time.unwrap_or(self.time_last);
        let is_later = time >= self.time_last;
        self.time_last = time;
        is_later.then_some(())
    }

    fn operation(&mut self, said: &Said, text: &mut Text<'_>) -> Option<()> {
        let index = match self.has_indices {
            true => u64::try_from(said.index?).ok()?,
            false => self.index_next,
        };
        // Indices must increase.
        if index < self.index_next {
            return None;
        }
        self.index_next = index + 1;
        let Some(process) = said.process? else {
            return text.skip();
        };
        if !said.is_txn || process > PROCESSES_MAX {
            return None;
        }
        let client = self.clients.of(process);
        match (said.kind?, *client) {
            (Kind::Invoke, Client::Idle) => {
                *client = Client::Open(self.collecting.begin(process, index));
                self.asked(text)
            }
            (Kind::Invoke, _) | (_, Client::Idle | Client::Retired(_)) => None,
            (kind, Client::Open(txn)) => {
                self.collecting.end(txn, kind, index);
                *client = match kind {
                    Kind::Info => Client::Retired(index as u32),
                    _ => Client::Idle,
                };
                match kind {
                    Kind::Ok => self.told(txn, text),
                    _ => text.skip(),
                }
            }
        }
    }

    /// Parses the micro-operations of an invocation.
    fn asked(&mut self, text: &mut Text<'_>) -> Option<()> {
        text.expect(b'[')?;
        while text.next() != b']' {
            text.expect(b'[')?;
            let f = text.name()?;
            let name = text.atom(&mut self.collecting)?;
            let value = text.atom(&mut self.collecting)?;
            text.expect(b']')?;
            let key = self.collecting.key(name);
            let holds = match f {
                b"r" => {
                    self.collecting.reads(key);
                    if value != Atom::NIL {
                        return None;
                    }
                    continue;
                }
                b"append" => Holds::List,
                b"w" => Holds::Register,
                _ => return None,
            };
            self.appends |= holds == Holds::List;
            self.collecting.writes(key, value, holds).ok()?;
        }
        text.at += 1;
        Some(())
    }

    /// Parses the micro-operations of a completion, with the results of reads.
    fn told(&mut self, txn: u32, text: &mut Text<'_>) -> Option<()> {
        text.expect(b'[')?;
        let mut places = self.collecting.all.micros_of(txn);
        while text.next() != b']' {
            let place = places.next()?;
            text.expect(b'[')?;
            let f = text.name()?;
            let name = text.atom(&mut self.collecting)?;
            let asked = self.collecting.all.micros[place as usize];
            if self.collecting.all.keys[asked.key as usize].name != name {
                return None;
            }
            match asked.written() {
                Some(written) => {
                    let is_same = f != b"r" && text.atom(&mut self.collecting)? == written;
                    is_same.then_some(())?;
                }
                None if f != b"r" => return None,
                None if text.next() == b'[' => {
                    text.at += 1;
                    let mut list = self.collecting.reading(asked.key);
                    while text.next() != b']' {
                        let atom = text.atom(&mut self.collecting)?;
                        self.collecting.element(&mut list, atom);
                    }
                    text.at += 1;
                    self.collecting.saw_list(place, list);
                }
                None => {
                    let value = text.atom(&mut self.collecting)?;
                    self.collecting.saw_value(place, value);
                }
            }
            text.expect(b']')?;
        }
        text.at += 1;
        places.is_empty().then_some(())
    }
}

/// The bytes that can be part of a keyword.
const IS_PART: [bool; 256] = {
    let mut is_part = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        let it = byte as u8;
        is_part[byte] = it.is_ascii_alphanumeric() || matches!(it, b'-' | b'_');
        byte += 1;
    }
    is_part
};

/// The rest of a line, including its newline.
struct Text<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Text<'a> {
    /// The next byte that is not blank. Commas are blank, as in EDN, and colons after names in
    /// JSON.
    #[inline]
    fn next(&mut self) -> u8 {
        while let b' ' | b',' | b'\t' | b'\r' = self.bytes[self.at] {
            self.at += 1;
        }
        self.bytes[self.at]
    }

    #[inline]
    fn expect(&mut self, byte: u8) -> Option<()> {
        (self.next() == byte).then(|| self.at += 1)
    }

    /// A keyword, or a quoted name with an optional colon.
    #[inline]
    fn name(&mut self) -> Option<&'a [u8]> {
        if self.next() == b'"' {
            let name = self.quoted()?;
            if self.next() == b':' {
                self.at += 1;
            }
            return Some(name);
        }
        self.expect(b':')?;
        let begin = self.at;
        while IS_PART[self.bytes[self.at] as usize] {
            self.at += 1;
        }
        self.is_over().then_some(&self.bytes[begin..self.at])
    }

    /// A string without a backslash.
    fn quoted(&mut self) -> Option<&'a [u8]> {
        self.expect(b'"')?;
        let rest = &self.bytes[self.at..];
        let length = rest.iter().position(|byte| matches!(byte, b'"' | b'\\'))?;
        self.at += length + 1;
        (rest[length] == b'"').then_some(&rest[..length])
    }

    /// Whether a word or number ends here.
    #[inline]
    fn is_over(&self) -> bool {
        matches!(
            self.bytes[self.at],
            b' ' | b',' | b']' | b'}' | b'\t' | b'\r' | b'\n'
        )
    }

    #[inline]
    fn int(&mut self) -> Option<i64> {
        let is_negative = self.next() == b'-';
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
        let is_plain = (1..=18).contains(&(self.at - begin)) && self.is_over();
        is_plain.then_some(if is_negative { -number } else { number })
    }

    fn process(&mut self) -> Option<Option<u64>> {
        if self.next().is_ascii_digit() {
            return Some(u64::try_from(self.int()?).ok());
        }
        (self.name()? == b"nemesis").then_some(None)
    }

    /// Null, a number, a string or a keyword.
    #[inline]
    fn atom(&mut self, collecting: &mut Collecting) -> Option<Atom> {
        match self.next() {
            b'0'..=b'9' | b'-' => {
                let number = self.int()?;
                Some(Atom::of_int(number).unwrap_or_else(|| collecting.atom(&number.into())))
            }
            b'n' => {
                let length = match &self.bytes[self.at..] {
                    [b'n', b'i', b'l', ..] => 3,
                    [b'n', b'u', b'l', b'l', ..] => 4,
                    _ => return None,
                };
                self.at += length;
                self.is_over().then_some(Atom::NIL)
            }
            b'"' => self.text_atom(Text::quoted, collecting),
            b':' => self.text_atom(Text::name, collecting),
            _ => None,
        }
    }

    fn text_atom(
        &mut self,
        read: fn(&mut Self) -> Option<&'a [u8]>,
        collecting: &mut Collecting,
    ) -> Option<Atom> {
        let text = std::str::from_utf8(read(self)?).ok()?;
        // Strings with a number need a warning, which the general readers give.
        if text.parse::<i64>().is_ok() {
            return None;
        }
        Some(collecting.atom(&Value::from(text)))
    }

    /// Skips a value.
    fn skip(&mut self) -> Option<()> {
        let mut depth = 0;
        loop {
            match self.next() {
                b'[' | b'{' | b'(' => {
                    depth += 1;
                    self.at += 1;
                }
                b']' | b'}' | b')' if depth > 0 => {
                    depth -= 1;
                    self.at += 1;
                }
                b'"' => drop(self.quoted()?),
                b'\n' | b']' | b'}' | b')' | b'#' | b'\\' | b';' => return None,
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
