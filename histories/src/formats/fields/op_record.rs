//! The *record*: one row of an imported log, with its fields interpreted. A record describes an
//! invocation, a completion, or a whole operation. The meaning of four fields depends on that:
//!
//! | `part` | `value` | `answer` | `begin` | `end` |
//! |---|---|---|---|---|
//! | `Begin` | the argument | | its time | |
//! | `End` | the response | | its time | |
//! | `End`, with a field such as `result` | the argument again, if given | the response | its time | |
//! | `Whole` | the argument | the response | the start | the end |
//!
//! The third form lasts only until the outcome is resolved, which turns it into the second.
//! `OpRecord::result` returns the response in any form.

use std::sync::LazyLock;

use self::RecordPart::{Begin, End, Whole};
use crate::formats::outcome::{Marked, StatusField};
use crate::formats::source::Position;
use crate::formats::times::{RawDuration, RawTime};
use crate::origin::Source;
use crate::{Kind, Process, Value};

/// The part of an operation that a record describes: its invocation, its completion, or both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::formats) enum RecordPart {
    Begin,
    End,
    #[default]
    Whole,
}

/// One row of a file, with its fields interpreted: an operation, or its invocation or completion.
#[derive(Clone, Debug, Default)]
pub(in crate::formats) struct OpRecord {
    pub(in crate::formats) place: Position,
    /// The record's number in the `Spellings` of its file, which keep indices and times as they
    /// were written.
    pub(in crate::formats) number: u32,
    pub(in crate::formats) client: Option<Process>,
    pub(in crate::formats) part: RecordPart,
    /// The outcome, if `type` gives one.
    pub(in crate::formats) kind: Option<Kind>,
    pub(in crate::formats) f: String,
    pub(in crate::formats) key: Option<Value>,
    pub(in crate::formats) value: Option<Value>,
    pub(in crate::formats) answer: Option<Value>,
    pub(in crate::formats) begin: Option<RawTime>,
    pub(in crate::formats) end: Option<RawTime>,
    pub(in crate::formats) extras: Option<Box<RecordExtras>>,
}

/// The fields that few records have.
#[derive(Clone, Debug, Default)]
pub(in crate::formats) struct RecordExtras {
    /// All fields that say how the operation ended.
    pub(in crate::formats) statuses: Vec<StatusField>,
    pub(in crate::formats) error: Option<String>,
    pub(in crate::formats) node: Option<String>,
    pub(in crate::formats) duration: Option<RawDuration>,
    /// The id that a request shares with its retries.
    pub(in crate::formats) request: Option<Value>,
    /// True if the request had been executed before, and the response only repeats the result.
    pub(in crate::formats) replayed: Option<bool>,
    /// The id of the transaction of which this is a step.
    pub(in crate::formats) transaction: Option<Value>,
    pub(in crate::formats) is_final: bool,
    /// The source of the record with the operation's end, if several records were merged.
    pub(in crate::formats) last_part: Option<Source>,
    pub(in crate::formats) ignored: IgnoredFields,
    /// The original spelling of the fields that a flag `--outcome NAME:VALUE=…` refers to.
    pub(in crate::formats) marked: Option<Box<Marked>>,
}

/// Fields that had no effect on an operation, with their names.
pub(in crate::formats) type IgnoredFields = Vec<(String, Value)>;

impl OpRecord {
    pub(in crate::formats) fn source(&self) -> Source {
        Source {
            record: self.number,
            ..Source::of_line(self.place.line)
        }
    }

    /// Returns the source of the record's event of this kind.
    pub(in crate::formats) fn source_of(&self, kind: Kind) -> Source {
        match self.extras().last_part {
            Some(last) if kind != Kind::Invoke => last,
            _ => self.source(),
        }
    }

    pub(in crate::formats) fn is_nemesis(&self) -> bool {
        self.client == Some(Process::Nemesis)
    }

    /// Returns the response of a whole operation, or of a completion.
    pub(in crate::formats) fn result(&self) -> Option<&Value> {
        match self.part {
            Begin => None,
            End => self.answer.as_ref().or(self.value.as_ref()),
            Whole => self.answer.as_ref(),
        }
    }

    /// Returns the field that holds the response. The record must not be an invocation.
    pub(in crate::formats) fn result_mut(&mut self) -> &mut Option<Value> {
        match self.part {
            Whole => &mut self.answer,
            _ => &mut self.value,
        }
    }

    /// Returns the type of the record's event. Not meant for a client's whole operation, which has
    /// two events.
    pub(in crate::formats) fn event_kind(&self) -> Kind {
        match self.part {
            Begin => Kind::Invoke,
            _ if self.is_nemesis() => self.kind.unwrap_or(Kind::Info),
            _ => self.kind.unwrap_or(Kind::Ok),
        }
    }

    pub(in crate::formats) fn client_number(&self) -> Option<u64> {
        match self.client {
            Some(Process::Client(number)) => Some(number),
            _ => None,
        }
    }

    pub(in crate::formats) fn extras(&self) -> &RecordExtras {
        static NONE: LazyLock<RecordExtras> = LazyLock::new(RecordExtras::default);
        self.extras.as_deref().unwrap_or_else(|| &NONE)
    }

    pub(in crate::formats) fn extras_mut(&mut self) -> &mut RecordExtras {
        self.extras.get_or_insert_default()
    }
}
