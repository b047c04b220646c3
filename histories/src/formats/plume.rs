//! Reads the text format of the isolation checkers Plume, AWDIT and PolySI. It has one operation
//! per line, with its key, value, session and transaction:
//!
//! ```text
//! w(5,1,0,3)     transaction 3 of session 0 writes 1 to key 5
//! r(5,1,2,4)     transaction 4 of session 2 reads that 1
//! w(6,9,0,3)     transaction 3 goes on: the lines of transactions may be mixed
//! w(5,2,0,-1)    all aborted operations are in transaction -1
//! ```
//!
//! The transactions of a session are in order, without times. A transaction has an *id* in the
//! file, and gets a *number* from the `SessionBuilder`, which collects the result.

use std::io::BufRead;

use rustc_hash::FxHashMap;

use super::lines::LineReader;
use super::source::ParseResult;
use crate::Value;
use crate::transactions::Transactions;
use crate::transactions::atoms::Atom;
use crate::transactions::sessions::SessionBuilder;

const ABORTED: i64 = -1;

/// Returns whether a line is in this format.
pub(super) fn is_line(line: &str) -> bool {
    let rest = line.as_bytes();
    PlumeCursor { rest }.parse_op().is_ok()
}

pub(super) fn read_sessions(source: impl BufRead) -> ParseResult<Transactions> {
    let mut lines = LineReader::new(source);
    let mut sessions = SessionBuilder::new();
    let mut txns_by_session: FxHashMap<u64, SessionTxns> = FxHashMap::default();
    // The session and the transaction of the previous line.
    let mut current = None;
    while lines.next()? {
        let mut cursor = PlumeCursor { rest: &lines.line };
        let operation = cursor.parse_op().map_err(|expected| {
            let column = lines.line.len() - cursor.rest.len() + 1;
            let example = "an operation is r(5,1,0,3) or w(5,1,0,3), with its key, value, session and \
                           transaction";
            lines.expected(column, format!("{expected}: {example}"))
        })?;
        let (session, transaction) = (operation.session, operation.transaction);
        let id = Some((session, transaction));
        if current != id {
            current = id;
            let begun = txns_by_session.entry(session).or_default();
            let is_committed = transaction != ABORTED;
            match begun.number(transaction) {
                // Aborted transactions have no ids, so each run of their lines counts as a new one.
                _ if !is_committed => {
                    sessions.begin(session, is_committed, Some(lines.number));
                }
                Some(number) => sessions.resume(number),
                None => {
                    let number = sessions.begin(session, is_committed, Some(lines.number));
                    begun.add(transaction, number);
                }
            }
        }
        let key = intern_number(&mut sessions, operation.key);
        let value = intern_number(&mut sessions, operation.value);
        sessions.add_micro(operation.writes, key, value);
    }
    Ok(sessions.finish())
}

/// Converts a key or a value to an `Atom`, its compact form. Some tools use hashes as keys, which
/// may not fit an `i64`. Those become texts.
fn intern_number(sessions: &mut SessionBuilder, number: u64) -> Atom {
    let small = i64::try_from(number).ok();
    small.and_then(Atom::of_int).unwrap_or_else(|| {
        let large = || Value::Text(number.to_string());
        sessions.atom(&small.map_or_else(large, Value::Int))
    })
}

/// Maps a session's transaction ids to their numbers. Ids mostly grow, and then a new one needs no
/// look-up.
#[derive(Default)]
struct SessionTxns {
    /// The ids that were larger than all before them, so this list is sorted.
    growing: Vec<(i64, u32)>,
    /// The ids that came out of order.
    others: FxHashMap<i64, u32>,
}

impl SessionTxns {
    fn is_largest(&self, id: i64) -> bool {
        self.growing.last().is_none_or(|&(last, _)| last < id)
    }

    /// Returns the number of the transaction with this id, or `None` if the id is new.
    fn number(&self, id: i64) -> Option<u32> {
        if self.is_largest(id) {
            return None;
        }
        let index = self.growing.binary_search_by_key(&id, |&(known, _)| known);
        let growing = index.ok().map(|index| self.growing[index].1);
        growing.or_else(|| self.others.get(&id).copied())
    }

    fn add(&mut self, id: i64, number: u32) {
        match self.is_largest(id) {
            true => self.growing.push((id, number)),
            false => drop(self.others.insert(id, number)),
        }
    }
}

struct PlumeOp {
    writes: bool,
    key: u64,
    value: u64,
    session: u64,
    transaction: i64,
}

/// The unread rest of a line. An error of its methods completes the sentence "expected …".
struct PlumeCursor<'a> {
    rest: &'a [u8],
}

impl PlumeCursor<'_> {
    fn parse_op(&mut self) -> Result<PlumeOp, &'static str> {
        let writes = self.eat(b'w');
        if !writes {
            self.expect(b'r', "r or w")?;
        }
        self.expect(b'(', "a (")?;
        let key = self.parse_number()?;
        self.expect(b',', "a comma")?;
        let value = self.parse_number()?;
        self.expect(b',', "a comma")?;
        let session = self.parse_number()?;
        self.expect(b',', "a comma")?;
        let sign = if self.eat(b'-') { -1 } else { 1 };
        let transaction =
            i64::try_from(self.parse_number()?).map_err(|_| "a ) after fewer digits")?;
        self.expect(b')', "a )")?;
        if !self.rest.trim_ascii().is_empty() {
            return Err("the end of the line");
        }
        Ok(PlumeOp {
            writes,
            key,
            value,
            session,
            transaction: sign * transaction,
        })
    }

    /// Skips blanks, and then `byte` if it is next. Returns whether it was.
    #[inline(always)]
    fn eat(&mut self, byte: u8) -> bool {
        if let [b' ', ..] = self.rest {
            self.rest = self.rest.trim_ascii_start();
        }
        match self.rest {
            [next, rest @ ..] if *next == byte => {
                self.rest = rest;
                true
            }
            _ => false,
        }
    }

    #[inline]
    fn expect(&mut self, byte: u8, name: &'static str) -> Result<(), &'static str> {
        self.eat(byte).then_some(()).ok_or(name)
    }

    #[inline(always)]
    fn parse_number(&mut self) -> Result<u64, &'static str> {
        if let [b' ', ..] = self.rest {
            self.rest = self.rest.trim_ascii_start();
        }
        let begin = self.rest;
        let mut number = 0_u64;
        while let [digit @ b'0'..=b'9', rest @ ..] = self.rest {
            number = number
                .wrapping_mul(10)
                .wrapping_add(u64::from(digit - b'0'));
            self.rest = rest;
        }
        match begin.len() - self.rest.len() {
            0 => Err("a whole number"),
            // Up to 19 digits always fit 64 bits.
            1..=19 => Ok(number),
            // The number above may have wrapped around, so parse it again with a check.
            length => {
                let digits = std::str::from_utf8(&begin[..length]).unwrap_or_default();
                digits.parse().map_err(|_| "a comma after fewer digits")
            }
        }
    }
}
