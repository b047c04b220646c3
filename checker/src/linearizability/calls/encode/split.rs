//! Splits a history into its keys. Each operation goes to the `KeyReader` of its key, which in the
//! end yields a `KeyHistory` for the key, or one for each independent part of it.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;
use tribunal_histories::{History, HistoryError, Nil, PackedHistory, Pair, Process, Value};

use super::{KeyHistory, KeyReader};
use crate::linearizability::calls::decoder::DecodeError;
use crate::linearizability::calls::object::NEVER;
use crate::spec::Spec;
use crate::specification::RawCall;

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

/// Like [`split_keys`], but `new_reader` creates the reader for each key.
///
/// A user's model may allow some kinds of read to lag. `final_reads` has the numbers of the reads
/// that came after the system had settled, and must return the current state all the same.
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
