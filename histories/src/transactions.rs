//! Transactions in flat arrays, so that millions of them fit in memory.
//!
//! | module | holds |
//! |---|---|
//! | [`atoms`] | values as numbers |
//! | `builder` | collects transactions one by one |
//! | `fast_reader` | reads them directly from a text, without a history |
//! | `excerpt` | the events of a few of them, for a report |
//! | `sessions` | transactions whose order is known only within a session |
//!
//! A transaction is an operation [`TXN`] whose value is a list of micro-operations, as in Elle:
//! `["append", key, value]` for a list, `["w", key, value]` for a register, and `["r", key, null]`.
//! In a completion, each read has the value that it returned.
//!
//! Most reads of a list return a prefix of what later reads return. So a key stores the longest
//! list that was read, and a read only stores the length of its prefix. For example, one
//! transaction appends 7 to x and reads `[5, 7]`, and another reads `[5]`:
//!
//! ```text
//! txns     {first: 0}                     {first: 2}
//! micros   x writes 7,  x saw 2 elements, x saw 1 element
//! keys     x: longest [5, 7]
//! ```
//!
//! A `place` is a position in `micros`. An `Atom` is a value as a number.

pub mod atoms;
mod builder;
mod excerpt;
mod fast_reader;
pub(crate) mod sessions;

use std::io::BufReader;
use std::ops::Range;
use std::path::Path;

use crate::origin::NumberColumn;
use crate::{Format, Header, History, HistoryError, Input, LimitReached, Nil, ReadOptions, Value};
use atoms::{Atom, AtomTable};
use builder::TxnBuilder;

/// The name of a transaction's operation.
pub const TXN: &str = "txn";

/// A file that contains only transactions.
pub struct TransactionFile {
    /// The header.
    pub header: Header,
    /// The format.
    pub format: Format,
    /// The transactions.
    pub transactions: Transactions,
}

/// The factor by which `read` raises the memory limit that it passes to `Input`. That limit assumes
/// that the text becomes a [`History`], where a byte of text takes several bytes. Here it takes
/// less than one.
const MEMORY_FACTOR: usize = 5;

/// Reads a file that contains only transactions, with one event per line. For any other file it
/// soon returns `None`; use [`Input`] for those. Reaching a limit is an error.
pub fn read(
    path: &Path,
    format: Option<Format>,
    reading: &ReadOptions,
) -> Result<Option<TransactionFile>, HistoryError> {
    let mut raised = reading.clone();
    raised.memory = raised.memory.map(|it| it.saturating_mul(MEMORY_FACTOR));
    // An error must name the limit that the caller gave, and not the raised one.
    let restore_limit = |mut error| {
        if let HistoryError::Ended { ended, .. } = &mut error
            && let (LimitReached::Memory(limit), Some(given)) = (ended, reading.memory)
        {
            *limit = given;
        }
        error
    };
    let input = Input::open_within(path, raised).map_err(restore_limit)?;
    let format = format.unwrap_or_else(|| input.guess());
    let source = BufReader::with_capacity(1 << 18, input.into_reader());
    let read = fast_reader::read(source, format);
    let read = read.map_err(|source| restore_limit(HistoryError::of_io(path, source)))?;
    Ok(read.map(|(header, transactions)| TransactionFile {
        header,
        format,
        transactions,
    }))
}

/// Transactions, in the order in which they began.
#[derive(Clone, Debug)]
pub struct Transactions {
    /// The transactions.
    pub txns: Vec<Txn>,
    /// The micro-operations of all transactions, one transaction after the other.
    pub micros: Vec<Micro>,
    /// The keys, by number.
    pub keys: Vec<Key>,
    /// The initial value of every register.
    pub initial: Atom,
    /// The meaning of a read that returned nil: the initial value, or an unknown one.
    pub nil: Nil,
    /// The numbers of the clients in the history.
    pub clients: Vec<u64>,
    /// True if only the order of the lines says that some transactions precede others, because
    /// their times are equal. The lines may have been reordered, so a violation is not certain.
    /// Read the file as a [`History`] instead, whose readers can treat such transactions as
    /// concurrent.
    pub is_order_guessed: bool,
    /// The first line of each transaction, if the file only orders transactions within each
    /// client's session, as Plume's format does.
    pub(crate) lines: NumberColumn,
    /// Lists that were read and are not prefixes of the longest one of their key.
    others: Vec<Box<[Atom]>>,
    atoms: AtomTable,
}

/// A transaction.
#[derive(Clone, Copy, Debug)]
pub struct Txn {
    /// The transaction's client, as an index into [`Transactions::clients`].
    pub process: u32,
    /// The position of the first micro-operation.
    first: u32,
    /// The outcome.
    pub fate: TxnOutcome,
    /// The index of the invocation among the events of the history.
    pub invoked: u64,
    /// The index of the completion, or `NEVER`.
    completed: u64,
}

impl Txn {
    const NEVER: u64 = u64::MAX;

    /// Returns the index of the completion. `None` if there is no completion, or if the file's
    /// order says nothing about real time, as when it only orders each client's session.
    pub fn completed(&self) -> Option<u64> {
        Some(self.completed).filter(|&at| at != Txn::NEVER)
    }
}

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnOutcome {
    /// The transaction took effect.
    Committed,
    /// The transaction did not take effect, and never will.
    Aborted,
    /// The transaction may have taken effect.
    Open,
}

/// A key.
#[derive(Clone, Debug)]
pub struct Key {
    /// The key's name.
    pub name: Atom,
    /// The key's type, if a write, an append or a read of a list shows it.
    pub holds: Option<KeyType>,
    /// The longest list that was read from the key.
    longest: Vec<Atom>,
}

/// The type of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyType {
    /// A list, with appends.
    List,
    /// A register, with writes.
    Register,
}

/// A micro-operation.
#[derive(Clone, Copy, Debug)]
pub struct Micro {
    /// The key, by number.
    pub key: u32,
    tag: MicroTag,
    value: Atom,
}

/// Says what a micro-operation does, and how to interpret its `value`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MicroTag {
    /// A write or an append of `value`.
    Writes,
    /// A read with an unknown result.
    Reads,
    /// A read of nil.
    SawNothing,
    /// A read of `value` from a register.
    SawValue,
    /// A read of a prefix of the key's longest list. `value` is its length.
    SawBeginning,
    /// A read of another list. `value` is its position in `others`.
    SawOther,
}

/// The effect of a micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MicroEffect<'a> {
    /// A read, with its result.
    Reads(ReadResult<'a>),
    /// A write or an append of a value.
    Writes(Atom),
}

/// The result of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadResult<'a> {
    /// Unknown.
    Unknown,
    /// Nil.
    Nothing,
    /// A value.
    Value(Atom),
    /// A list.
    List(&'a [Atom]),
}

impl Transactions {
    /// Collects the transactions of a history. Returns an error if a client's operation is not a
    /// transaction.
    pub fn of(history: &History) -> Result<Self, HistoryError> {
        let mut collecting = TxnBuilder::new(&history.header);
        for pair in history.pairs()? {
            let invocation = &history.events[pair.invoked as usize];
            let completion = pair.completed.map(|place| &history.events[place as usize]);
            collecting
                .add_operation(invocation, completion)
                .map_err(|expected| history.malformed(invocation.index, expected))?;
        }
        Ok(collecting.finish())
    }

    /// Moves the reads of each transaction before its writes, for systems in which a transaction
    /// does not see its own writes.
    pub fn put_reads_first(&mut self) {
        for txn in 0..self.txns.len() as u32 {
            let places = self.micros_of(txn);
            let micros = &mut self.micros[places.start as usize..places.end as usize];
            micros.sort_by_key(|micro| micro.tag == MicroTag::Writes);
        }
    }

    /// The positions of a transaction's micro-operations.
    #[inline]
    pub fn micros_of(&self, txn: u32) -> Range<u32> {
        let next = self.txns.get(txn as usize + 1);
        let end = next.map_or(self.micros.len() as u32, |next| next.first);
        self.txns[txn as usize].first..end
    }

    /// The transaction of a micro-operation.
    pub fn txn_of(&self, place: u32) -> u32 {
        self.txns.partition_point(|txn| txn.first <= place) as u32 - 1
    }

    /// Returns true if a micro-operation writes.
    #[inline]
    pub fn is_write(&self, place: u32) -> bool {
        self.micros[place as usize].tag == MicroTag::Writes
    }

    /// The effect of a micro-operation.
    #[inline]
    pub fn does(&self, place: u32) -> MicroEffect<'_> {
        let Micro { key, tag, value } = self.micros[place as usize];
        MicroEffect::Reads(match tag {
            MicroTag::Writes => return MicroEffect::Writes(value),
            MicroTag::Reads => ReadResult::Unknown,
            MicroTag::SawNothing => ReadResult::Nothing,
            MicroTag::SawValue => ReadResult::Value(value),
            MicroTag::SawBeginning => {
                let longest = &self.keys[key as usize].longest;
                ReadResult::List(&longest[..value.bits() as usize])
            }
            MicroTag::SawOther => ReadResult::List(&self.others[value.bits() as usize]),
        })
    }

    /// Returns true if a key is a list.
    #[inline]
    pub fn is_list(&self, key: u32) -> bool {
        self.keys[key as usize].holds == Some(KeyType::List)
    }

    /// The name of a key.
    pub fn name(&self, key: u32) -> Value {
        self.value(self.keys[key as usize].name)
    }

    /// The value that an atom stands for.
    pub fn value(&self, atom: Atom) -> Value {
        self.atoms.value(atom)
    }

    /// A micro-operation in Elle's format. A read has the value that it returned.
    pub fn shown(&self, place: u32) -> Value {
        let Micro { key, tag, .. } = self.micros[place as usize];
        let f = match tag {
            MicroTag::Writes if self.is_list(key) => "append",
            MicroTag::Writes => "w",
            _ => "r",
        };
        Value::List(vec![f.into(), self.name(key), self.value_at(place)])
    }

    /// The value that a micro-operation wrote or read.
    fn value_at(&self, place: u32) -> Value {
        match self.does(place) {
            MicroEffect::Reads(ReadResult::List(list)) => {
                Value::List(list.iter().map(|&atom| self.value(atom)).collect())
            }
            // A read of nil, or without a result, has `Atom::NIL`.
            _ => self.value(self.micros[place as usize].value),
        }
    }

    /// The approximate memory use in bytes.
    pub fn bytes(&self) -> usize {
        let lists = self.others.iter().map(|list| list.len());
        let lists = lists.chain(self.keys.iter().map(|key| key.longest.capacity()));
        self.txns.capacity() * size_of::<Txn>()
            + self.micros.capacity() * size_of::<Micro>()
            + self.keys.capacity() * size_of::<Key>()
            + lists.sum::<usize>() * size_of::<Atom>()
    }
}

#[doc(hidden)] // former names
pub use self::{
    KeyType as Holds, MicroEffect as Does, ReadResult as Seen, TransactionFile as Plain,
    TxnOutcome as Fate,
};

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::generate::transactions::{Isolation, Object, Shape, history};
    use crate::{Format, WriteFormat, formats};

    /// Describes the transactions through all their accessors, for comparison.
    fn told(all: &Transactions) -> Vec<String> {
        let txns = (0..).zip(&all.txns).map(|(number, txn)| {
            let micros = all.micros_of(number).map(|place| {
                let nothing = all.does(place) == MicroEffect::Reads(ReadResult::Unknown);
                format!("{}{}", all.shown(place), if nothing { "?" } else { "" })
            });
            let micros: Vec<String> = micros.collect();
            let Txn { invoked, fate, .. } = txn;
            format!(
                "{} {invoked} {:?} {fate:?} {micros:?}",
                txn.process,
                txn.completed()
            )
        });
        txns.collect()
    }

    proptest! {
        /// The fast reader finds the same transactions as reading a history first.
        #[test]
        fn plain_texts_need_no_history(script in prop::collection::vec(any::<u32>(), 0..120), object in 0..2_usize, isolation in 0..2_usize) {
            let object = [Object::Lists, Object::Registers][object];
            let isolation = [Isolation::Snapshot, Isolation::None][isolation];
            let made = history(&Shape::small(object, isolation), &script);
            let expected = told(&Transactions::of(&made).expect("transactions"));
            for (written, format) in [(WriteFormat::Jsonl, Format::Jsonl), (WriteFormat::Edn, Format::Edn)] {
                let mut text = Vec::new();
                made.write_as(written, &mut text).expect("written");
                // Drop the header, as Jepsen has none.
                let begins = match format {
                    Format::Edn => 1 + text.iter().position(|&byte| byte == b'\n').expect("a line"),
                    _ => 0,
                };
                let read = fast_reader::read(&text[begins..], format).expect("read");
                let (_, all) = read.expect("plain");
                prop_assert_eq!(&told(&all), &expected);
                let again = formats::read(&text[begins..], "it".as_ref(), format).expect("a history");
                prop_assert_eq!(&told(&Transactions::of(&again).expect("transactions")), &expected);
            }
        }
    }

    proptest! {
        /// The fast reader also agrees on a file without times, even if its transactions are
        /// interleaved.
        #[test]
        fn sessions_need_no_history(lines in prop::collection::vec((0..2_u8, 0..3_u8, 0..4_u8, 0..3_u8, -1..4_i8), 0..30)) {
            let line = |(act, key, value, session, txn): &(u8, u8, u8, u8, i8)| {
                format!("{}({key},{value},{session},{txn})\n", ["r", "w"][*act as usize])
            };
            let text: String = lines.iter().map(line).collect();
            let read = fast_reader::read(text.as_bytes(), Format::Plume).expect("read");
            let (header, all) = read.expect("plain");
            let history = formats::read(text.as_bytes(), "it".as_ref(), Format::Plume);
            let history = history.expect("a history");
            prop_assert_eq!(&history.header, &header);
            prop_assert_eq!(told(&Transactions::of(&history).expect("transactions")), told(&all));
            prop_assert_eq!(all.micros.len(), lines.len());
            prop_assert!(all.txns.iter().all(|txn| txn.completed().is_none()));
        }
    }

    #[test]
    fn lists_of_which_none_begins_the_other_are_kept() {
        let text = "{:process 0 :type :invoke :f :txn :value [[:r 1 nil] [:append 1 5]]}\n\
                    {:process 0 :type :ok :f :txn :value [[:r 1 [1 2]] [:append 1 5]]}\n\
                    {:process 0 :type :invoke :f :txn :value [[:r 1 nil] [:r \"x y\" nil]]}\n\
                    {:process 0 :type :ok :f :txn :value [[:r 1 [1 3 4]] [:r \"x y\" nil]]}\n";
        let read = fast_reader::read(text.as_bytes(), Format::Edn).expect("read");
        let (_, all) = read.expect("plain");
        assert_eq!(
            told(&all),
            [
                r#"0 0 Some(1) Committed ["[\"r\",1,[1,2]]", "[\"append\",1,5]"]"#,
                r#"0 2 Some(3) Committed ["[\"r\",1,[1,3,4]]", "[\"r\",\"x y\",null]"]"#,
            ]
        );
    }

    #[test]
    fn the_fast_reader_leaves_unusual_files_to_the_reader_of_histories() {
        let begin = "{:process 0 :type :invoke :f :txn :value [[:r 1 nil]]}\n";
        for rest in [
            "{:process 0 :type :ok :f :txn :value [[:r 2 nil]]}\n",
            "{:process 0 :type :ok :f :txn :value [[:r 1 2.5]]}\n",
            "{:process 0 :type :ok :f :txn :value [[:r 1 #{2}]]}\n",
            "{:process 0 :type :ok :f :read :value [[:r 1 2]]}\n",
            "{:process 0 :type :invoke :f :txn :value [[:r 1 nil]]}\n",
            "{:process 1 :type :ok :f :txn :value [[:r 1 nil]]}\n",
            "{:process 0 :type :ok :f :txn :value [[:r 1 nil]]",
        ] {
            let text = format!("{begin}{rest}");
            let read = fast_reader::read(text.as_bytes(), Format::Edn).expect("read");
            assert!(read.is_none(), "{rest}");
        }
    }
}
