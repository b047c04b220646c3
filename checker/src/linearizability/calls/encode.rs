//! Converts a history to the input of the linearizability checker: for each key, a list of *calls*.
//! A call is an operation reduced to three numbers: the positions of its invocation and completion,
//! and its *class*. Operations with the same arguments and response share a class.
//!
//! `split_keys` hands each operation to the `KeyReader` of its key, which yields a `KeyHistory`.
//! Keys are independent, so they are checked separately. So are the independent *parts* of an
//! object, such as the elements of a set.
//!
//! `KeyHistory::calls` then applies the meaning of outcomes:
//!
//! | outcome of `write 1` | call |
//! |---|---|
//! | `ok` | takes effect between its invocation and its completion |
//! | `info`, or none | may take effect at any time after its invocation, or never |
//! | `fail` | none |
//!
//! To find where a history first goes wrong, the checker also asks for the calls of a *prefix*: the
//! history up to some event. An operation that completes after that event counts as `info` there.
//! That is why a `KeyHistory` keeps its failed operations.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustc_hash::FxHashMap;
use tribunal_histories::{
    Header, History, HistoryError, Kind, Nil, PackedHistory, Pair, Process, Value,
};

use super::decoder::{DecodeError, Decoded, OpClass, OpDecoder, RawAnswer};
use super::monitored::Monitored;
use super::object::{Call, NEVER, Object};
use super::registers::KvDecoder;
use crate::spec::{Spec, by_type};
use crate::specification::{RawCall, Recorded};

/// The class of an operation that becomes no call.
const NONE: u32 = u32::MAX;

/// A position after every event. The prefix up to it is the whole history.
const END_OF_HISTORY: u32 = NEVER - 1;

/// The operations on one key, or on one part of its object.
pub(crate) struct KeyHistory {
    pub(crate) spec: Spec,
    pub(crate) key: Option<Value>,
    /// The part of the object, if parts are checked separately.
    pub(crate) part: Option<Value>,
    pub(crate) object: Arc<Object>,
    /// The operations, in order of invocation.
    pub(crate) operations: Vec<KeyOp>,
}

/// An operation on one key. `invoked` and `completed` are positions among all events.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyOp {
    /// The position among the operations of the whole history.
    pub(crate) operation: u32,
    /// The operation's class, or [`NONE`] if the check can do without the operation.
    class: u32,
    pub(crate) invoked: u32,
    /// The completion event, or [`NEVER`] if there is none.
    pub(crate) completed: u32,
    status: OpStatus,
    /// True for a *stale read*, which a user's model allows to return any earlier state. See
    /// `backdate_stale_reads`.
    pub(crate) is_stale: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OpStatus {
    /// The call has a response, or a confirmation that it took effect.
    Answered,
    Failed,
    Unknown,
}

impl KeyOp {
    pub(crate) fn class(&self) -> Option<u32> {
        (self.class != NONE).then_some(self.class)
    }
}

impl KeyHistory {
    /// Returns the calls up to the event `until`, and the number of each call's operation. Later
    /// completions are ignored.
    pub(crate) fn calls(&self, until: u32) -> (Vec<Call>, Vec<u32>) {
        let begun = self.operations.iter().take_while(|it| it.invoked <= until);
        let mut calls = Vec::with_capacity(self.operations.len());
        let mut op_ids = Vec::with_capacity(self.operations.len());
        for op in begun {
            if let Some(call) = self.call(op, until) {
                calls.push(call);
                op_ids.push(op.operation);
            }
        }
        (calls, op_ids)
    }

    pub(crate) fn all_calls(&self) -> impl Iterator<Item = Call> {
        let operations = self.operations.iter();
        operations.filter_map(|op| self.call(op, END_OF_HISTORY))
    }

    /// Like [`Self::all_calls`], but a stale read may go back by at most `look_back` other
    /// operations. A valid order of these calls is also valid for the key. Returns `None` if the
    /// limit would change nothing.
    ///
    /// The scheduler tries these calls first, because a search with many unlimited stale reads
    /// takes quadratic time.
    pub(crate) fn calls_looking_back(&self, look_back: usize) -> Option<Vec<Call>> {
        let others = self.operations.iter().filter(|op| !op.is_stale);
        let invocations: Vec<u32> = others.map(|op| op.invoked).collect();
        let has_stale_reads = invocations.len() < self.operations.len();
        if invocations.len() <= look_back || !has_stale_reads {
            return None;
        }

        let limited = |op: &KeyOp| {
            let mut call = self.call(op, END_OF_HISTORY)?;
            // Count back from the last operation that began before the read completed.
            let begun = invocations.partition_point(|invoked| *invoked < op.completed);
            if op.is_stale && !call.is_unknown() && begun > look_back {
                call.invoked = invocations[begun - look_back];
            }
            Some(call)
        };
        Some(self.operations.iter().filter_map(limited).collect())
    }

    /// Returns the call that `op` is in the prefix up to the event `until`. Returns `None` if `op`
    /// has no class, or has failed by then.
    fn call(&self, op: &KeyOp, until: u32) -> Option<Call> {
        let has_completed = op.completed != NEVER && op.completed <= until;
        let has_failed = has_completed && op.status == OpStatus::Failed;
        if op.class == NONE || has_failed {
            return None;
        }

        let is_answered = has_completed && op.status == OpStatus::Answered;
        let (class, completed) = if is_answered {
            (op.class, op.completed)
        } else {
            // The outcome is unknown in this prefix, so use the class without a response.
            (self.object.classes[op.class as usize].unknown, NEVER)
        };
        Some(Call {
            class,
            invoked: op.invoked,
            completed,
        })
    }
}

/// Splits a history into its keys, in the order of their first occurrence.
///
/// # Errors
///
/// If it contains an operation that `spec` does not have.
pub(crate) fn split_keys(
    history: &History,
    pairs: &[Pair],
    spec: Spec,
    nil: Nil,
) -> Result<Vec<KeyHistory>, HistoryError> {
    let new_reader = |key| KeyReader::new(spec, key, &history.header, nil);
    collect_keys(history, pairs, spec, &new_reader, &BTreeSet::new())
}

/// Like [`split_keys`], but `new_reader` creates the reader for each key. `final_reads` has the
/// positions of the final reads, which follow once the system has settled. They must return the
/// current state, even if other reads of their kind may be stale or wrong.
pub(crate) fn collect_keys<'a>(
    history: &'a History,
    pairs: &[Pair],
    spec: Spec,
    new_reader: &dyn Fn(Option<&'a Value>) -> Result<KeyReader<'a>, String>,
    final_reads: &BTreeSet<u32>,
) -> Result<Vec<KeyHistory>, HistoryError> {
    let mut keys = KeyReaders::default();
    for (number, &pair) in (0..).zip(pairs) {
        let invocation = &history.events[pair.invoked as usize];
        let reader = keys.reader_of(invocation.key.as_ref(), new_reader);
        let reader =
            reader.map_err(|it| history.malformed_header(format!("initial to be {it}")))?;

        let (begin, end) = (pair.invoked, pair.completed.unwrap_or(pair.invoked));
        let malformed = |error| match error {
            DecodeError::InCall(expected) => history.malformed_at(begin as usize, expected),
            DecodeError::InAnswer(expected) => history.malformed_at(end as usize, expected),
        };
        let f = spec.canonical_name(&invocation.f);
        let raw = RawCall {
            process: match invocation.process {
                // A session may have been split into several processes on import. A lock must still
                // see them as one holder.
                Process::Client(process) => history.session_of(process),
                Process::Nemesis => u64::MAX,
            },
            f: f.map_err(DecodeError::InCall).map_err(malformed)?,
            argument: &invocation.value,
        };

        let completion = pair.completed.map(|place| &history.events[place as usize]);
        let completion = completion.map(|event| (event.kind, &event.value));
        let completed = pair.completed.unwrap_or(NEVER);
        let pushed = reader.push(number, raw, completion, pair.invoked, completed);
        pushed.map_err(malformed)?;
        if final_reads.contains(&number) {
            reader.require_current();
        } else {
            reader.ignore_if_eventual(&invocation.f);
        }
    }
    Ok(keys.into_parts())
}

/// Like [`split_keys`], for a packed history. Returns `None` instead of an error, because only the
/// unpacked history knows the line of a mistake. `spec` must not be a user's model, so there are no
/// stale or eventual reads.
pub(crate) fn split_packed_keys(
    history: &PackedHistory,
    spec: Spec,
    nil: Nil,
) -> Option<Vec<KeyHistory>> {
    let new_reader = |key| KeyReader::new(spec, key, &history.outline.header, nil);
    let mut keys = KeyReaders::default();
    for (number, &pair) in (0..).zip(history.pairs()) {
        let invocation = history.view(pair.invoked);
        let raw = RawCall {
            process: invocation.process,
            f: spec.function(invocation.f)?,
            argument: &invocation.value,
        };
        let completion = pair.completed.map(|place| history.view(place));
        let completion = completion.as_ref().map(|event| (event.kind, &*event.value));

        let reader = keys.reader_of(invocation.key, &new_reader).ok()?;
        let completed = pair.completed.unwrap_or(NEVER);
        reader
            .push(number, raw, completion, pair.invoked, completed)
            .ok()?;
    }
    Some(keys.into_parts())
}

/// A reader for each key, in the order of their first occurrence.
#[derive(Default)]
struct KeyReaders<'a> {
    readers: Vec<KeyReader<'a>>,
    places: FxHashMap<Option<&'a Value>, usize>,
}

impl<'a> KeyReaders<'a> {
    fn reader_of(
        &mut self,
        key: Option<&'a Value>,
        new_reader: &dyn Fn(Option<&'a Value>) -> Result<KeyReader<'a>, String>,
    ) -> Result<&mut KeyReader<'a>, String> {
        let place = *self.places.entry(key).or_insert(self.readers.len());
        if place == self.readers.len() {
            self.readers.push(new_reader(key)?);
        }
        Ok(&mut self.readers[place])
    }

    fn into_parts(self) -> Vec<KeyHistory> {
        let readers = self.readers.into_iter();
        readers.flat_map(KeyReader::into_parts).collect()
    }
}

/// Collects the operations on one key.
pub(crate) struct KeyReader<'a> {
    spec: Spec,
    key: Option<&'a Value>,
    decoder: Box<dyn OpDecoder>,
    operations: Vec<KeyOp>,
}

impl<'a> KeyReader<'a> {
    /// Creates a reader. If the header's initial value is not allowed, the error describes the
    /// allowed values.
    pub(crate) fn new(
        spec: Spec,
        key: Option<&'a Value>,
        header: &Header,
        nil: Nil,
    ) -> Result<Self, String> {
        let register = || Box::new(KvDecoder::new(header, nil)) as Box<dyn OpDecoder>;
        let decoder = match spec {
            Spec::Own(own) => own.decoder(header, nil)?,
            // `by_type!` calls `new_decoder` with the type of the specification. Registers and
            // stores use `register()` instead.
            _ => by_type!(spec, Ok(register()), new_decoder, header, nil)?,
        };
        Ok(KeyReader::with_decoder(spec, key, decoder))
    }

    pub(crate) fn with_decoder(
        spec: Spec,
        key: Option<&'a Value>,
        decoder: Box<dyn OpDecoder>,
    ) -> Self {
        KeyReader {
            spec,
            key,
            decoder,
            operations: Vec::new(),
        }
    }

    /// Adds the next operation, with its number and the positions of its invocation and completion.
    pub(crate) fn push(
        &mut self,
        operation: u32,
        raw: RawCall<'_>,
        completion: Option<(Kind, &Value)>,
        invoked: u32,
        completed: u32,
    ) -> Decoded<()> {
        let (answer, status) = match completion {
            Some((Kind::Ok, value)) => (RawAnswer::Ok(value), OpStatus::Answered),
            Some((Kind::Fail, _)) => (RawAnswer::Failed, OpStatus::Failed),
            Some((Kind::Info | Kind::Invoke, _)) | None => (RawAnswer::Unknown, OpStatus::Unknown),
        };
        let (class, status) = match self.decoder.classify(raw, answer)? {
            // Even a `fail` can be a response: a history may declare that a failed cas saw another
            // value.
            OpClass::Answered(class) => (class, OpStatus::Answered),
            OpClass::Unanswered(class) => (class, status),
            OpClass::Nothing => (NONE, status),
        };
        self.operations.push(KeyOp {
            operation,
            class,
            invoked,
            completed,
            status,
            is_stale: self.spec.may_be_stale(raw.f),
        });
        Ok(())
    }

    /// Requires the last operation to return the current state, and not a stale one.
    fn require_current(&mut self) {
        if let Some(last) = self.operations.last_mut() {
            last.is_stale = false;
        }
    }

    /// Leaves out the last operation, whose name is `f`, if it is an *eventual read*. A user's
    /// model allows such a read to return anything until the system has settled, so only final
    /// reads prove something.
    pub(crate) fn ignore_if_eventual(&mut self, f: &str) {
        if self.spec.is_eventual(f)
            && let Some(last) = self.operations.last_mut()
        {
            last.class = NONE;
        }
    }

    /// Returns the whole key, or its parts if every call concerns a single part.
    pub(crate) fn into_parts(self) -> Vec<KeyHistory> {
        let (decoder, mut operations) = (self.decoder, self.operations);
        backdate_stale_reads(&mut operations);

        let part = |op: &KeyOp| {
            let part = decoder.parts().get(op.class as usize);
            part.and_then(Option::as_ref)
        };
        let history = |part: Option<&Value>, object, operations| KeyHistory {
            spec: self.spec,
            key: self.key.cloned(),
            part: part.cloned(),
            object,
            operations,
        };

        // A single call on the whole object prevents the split.
        let with_class = || operations.iter().filter(|op| op.class != NONE);
        if with_class().next().is_none() || !with_class().all(|op| part(op).is_some()) {
            return vec![history(None, decoder.finish(), operations)];
        }

        // Each part becomes an object of its own, with its own numbers for the classes. `project`
        // returns `None` only for an object without parts, so no part is dropped here.
        let by_part = group_by_part(with_class().filter_map(|op| Some((part(op)?, *op))));
        let history_of_part = |(part, mut operations): (&Value, Vec<KeyOp>)| {
            let classes: Vec<u32> = operations.iter().map(|op| op.class).collect();
            let (object, classes) = decoder.project(part, &classes)?;
            for (op, class) in operations.iter_mut().zip(classes) {
                op.class = class;
            }
            Some(history(Some(part), object, operations))
        };
        by_part.into_iter().filter_map(history_of_part).collect()
    }
}

/// Groups operations by part, in the order in which the parts first occur.
fn group_by_part<'a>(
    operations: impl Iterator<Item = (&'a Value, KeyOp)>,
) -> Vec<(&'a Value, Vec<KeyOp>)> {
    let mut places: FxHashMap<&Value, usize> = FxHashMap::default();
    let mut groups = Vec::new();
    for (part, op) in operations {
        let place = *places.entry(part).or_insert(groups.len());
        if place == groups.len() {
            groups.push((part, Vec::new()));
        }
        groups[place].1.push(op);
    }
    groups
}

/// Moves the invocation of each stale read that has a response to the key's first event, so that
/// the read may return any earlier state.
///
/// All these reads then overlap. Among reads with the same response, only the first to complete
/// needs a position in the order, because the others can follow it at once. So they are left out.
fn backdate_stale_reads(operations: &mut [KeyOp]) {
    let is_answered_stale = |op: &KeyOp| op.is_stale && op.status == OpStatus::Answered;
    let mut first_ends: FxHashMap<u32, u32> = FxHashMap::default();
    for read in operations.iter().filter(|op| is_answered_stale(op)) {
        let first_end = first_ends.entry(read.class).or_insert(read.completed);
        *first_end = read.completed.min(*first_end);
    }
    if first_ends.is_empty() {
        return;
    }

    let beginning = operations[0].invoked;
    for read in operations.iter_mut().filter(|op| is_answered_stale(op)) {
        if first_ends[&read.class] == read.completed {
            read.invoked = beginning;
        } else {
            read.class = NONE;
        }
    }
    operations.sort_by_key(|op| op.invoked);
}

impl Spec {
    /// Returns the checker's name for the operation `f`.
    ///
    /// # Errors
    ///
    /// If the specification has no such operation. The error lists the allowed names.
    pub(crate) fn canonical_name(self, f: &str) -> Result<&'static str, String> {
        self.function(f).ok_or_else(|| {
            let all = self.functions().join(", ");
            format!("an operation of {self} ({all}), found {f:?}")
        })
    }
}

fn new_decoder<S: Recorded + Monitored>(
    header: &Header,
    nil: Nil,
) -> Result<Box<dyn OpDecoder>, String> {
    Ok(S::holding(&header.initial)?.into_decoder(nil, header.failed_cas))
}
