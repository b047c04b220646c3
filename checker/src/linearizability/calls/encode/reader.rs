//! Collects the operations on one key, and turns them into a `KeyHistory`.
//!
//! The key's *decoder* gives each operation its *class*: a number that all operations with the same
//! arguments and response share. The decoder also says which *part* of the object a class concerns,
//! such as one element of a set. If every operation concerns a single part, each part gets its own
//! `KeyHistory`.

use rustc_hash::FxHashMap;
use tribunal_histories::{Header, Kind, Nil, Value};

use super::stale_reads::backdate_stale_reads;
use super::{KeyHistory, KeyOp, NONE, OpStatus};
use crate::linearizability::calls::decoder::{Decoded, OpClass, OpDecoder, RawAnswer};
use crate::linearizability::calls::monitored::Monitored;
use crate::linearizability::calls::registers::KvDecoder;
use crate::spec::{Spec, by_type};
use crate::specification::{RawCall, Recorded};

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
            // For `Spec::Queue`, this expands to `new_decoder::<Queue>(header, nil)`, and so on.
            // For `Register`, `CasRegister` and `Kv`, it expands to `Ok(register())`.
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
    ///
    /// The type of the completion gives the status, except for a failure that counts as a response:
    ///
    /// | completion | `OpClass` from the decoder | `OpStatus` |
    /// |---|---|---|
    /// | `ok` | any | `Answered` |
    /// | `fail` that the history declares a refusal, as of a cas or a lock | `Answered` | `Answered` |
    /// | any other `fail` | `Unanswered` | `Failed` |
    /// | `info`, or none | `Unanswered` | `Unknown` |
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

    // A user's model may let a read lag in two ways, and the caller amends the last operation for
    // them. A *stale* read may return an earlier state, and an *eventual* read anything. Neither
    // applies to the final reads, which only the caller knows.

    /// Marks the last operation as a final read, which must return the current state.
    pub(super) fn require_current(&mut self) {
        if let Some(last) = self.operations.last_mut() {
            last.is_stale = false;
        }
    }

    /// Leaves out the last operation, whose name is `f`, if it is an eventual read.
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

fn new_decoder<S: Recorded + Monitored>(
    header: &Header,
    nil: Nil,
) -> Result<Box<dyn OpDecoder>, String> {
    Ok(S::holding(&header.initial)?.into_decoder(nil, header.failed_cas))
}
