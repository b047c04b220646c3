//! Prepares a history for a check of linearizability against a user's model.
//!
//! `split_keys` splits the history into its keys. On each key, a `ModelDecoder` sorts the calls
//! into numbered *classes*: calls with the same operation, argument and response. The search for an
//! order sees only these numbers, and asks the model about them through `KeySteps`. This file
//! gathers the facts about the whole history that the keys need first.
//!
//! A model may let some reads lag. A *stale* read may return an earlier state, and an *eventual*
//! read anything. But the history marks a read as *final* if it came after the system had settled,
//! and such a read must normally be current.

mod decoder;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tribunal_histories::{History, HistoryError, Kind, Pair, Process};

use self::decoder::ModelDecoder;
use super::guesses::AnswerSamples;
use super::steps::{CheckContext, CheckMode};
use super::{ModelSpec, OWN_WORKLOAD};
use crate::Limits;
use crate::linearizability::calls::decoder::OpDecoder;
use crate::linearizability::calls::encode::{KeyHistory, KeyReader, collect_keys};

/// The time by which one step of the search for an order may overrun the time limit before the
/// model is no longer called. The search normally checks its limit only between its steps.
const DEADLINE_GRACE: Duration = Duration::from_secs(2);

/// The requirement on the stale and eventual reads that a history marks as final.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FinalReads {
    /// They must return the current state. This is the usual check.
    Current,
    /// They may lag like other reads. A second check uses this to tell whether lag is the only
    /// cause of a violation.
    MayBeStale,
}

/// Splits a whole history into its keys.
pub(crate) fn split_keys(
    history: &History,
    pairs: &[Pair],
    model: &'static ModelSpec,
    limits: &Limits,
    final_reads: FinalReads,
) -> Result<Vec<KeyHistory>, HistoryError> {
    // A model that fails to list its operations and its initial state gives no verdict, so there is
    // nothing to check.
    if model.interface().is_none() {
        return Ok(Vec::new());
    }

    let time = limits
        .time
        .and_then(|time| time.checked_add(DEADLINE_GRACE));
    let context = Arc::new(CheckContext {
        model,
        // A model computes responses, but cannot predict an id that the server chose. So it may ask
        // for that part of the recorded response. If the response was lost, the checker guesses a
        // value like those in the samples.
        mode: CheckMode::Recorded {
            samples: AnswerSamples::collect(history, model),
        },
        echoing: echoing_operations(history, pairs, model),
        deadline: time.and_then(|time| Instant::now().checked_add(time)),
    });
    let must_be_current = match final_reads {
        FinalReads::Current => last_final_reads(history, pairs),
        FinalReads::MayBeStale => BTreeSet::new(),
    };

    let new_reader = |key| {
        let decoder = ModelDecoder::boxed(Arc::clone(&context));
        Ok(KeyReader::with_decoder(model.spec(), key, decoder))
    };
    collect_keys(history, pairs, model.spec(), &new_reader, &must_be_current)
}

/// Creates the decoder of one key for a live check. That check runs while the history is recorded,
/// so it knows only the beginning.
pub(crate) fn live_decoder(model: &'static ModelSpec) -> Box<dyn OpDecoder> {
    ModelDecoder::boxed(Arc::new(CheckContext {
        model,
        mode: CheckMode::Live,
        // Only a whole history shows which operations echo their arguments. So a live check
        // compares every response, which is right for a user-defined workload.
        echoing: BTreeSet::new(),
        deadline: None,
    }))
}

/// Returns the indices of the model's changing operations whose successful completions all repeat
/// their argument. Jepsen and the built-in workloads record `write 3` as `ok 3`. That value only
/// acknowledges the write, and must not be compared with the model's response.
fn echoing_operations(history: &History, pairs: &[Pair], model: &ModelSpec) -> BTreeSet<usize> {
    // A user-defined workload records every response exactly as it was given, so a copy of the
    // argument is a real response.
    if history.header.workload.starts_with(OWN_WORKLOAD) {
        return BTreeSet::new();
    }

    let operations = model.operations().iter().enumerate();
    let changes = operations.filter(|(_, operation)| !operation.access.is_read());
    let mut echoing: BTreeSet<usize> = changes.map(|(place, _)| place).collect();
    for pair in pairs {
        let invocation = &history.events[pair.invoked as usize];
        if let Some(completion) = pair.completed.map(|at| &history.events[at as usize])
            && completion.kind == Kind::Ok
            && completion.value != invocation.value
            && let Some(operation) = model.position(&invocation.f)
        {
            echoing.remove(&operation);
        }
    }
    echoing
}

/// Returns the positions of the final reads that must be current. A read is repeated while its node
/// is behind, so only the last response of each node counts.
fn last_final_reads(history: &History, pairs: &[Pair]) -> BTreeSet<u32> {
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    enum Source<'a> {
        Node(&'a str),
        Process(Process),
    }

    let marked = history.final_reads();
    let mut last = BTreeMap::new();
    for (position, pair) in (0..).zip(pairs) {
        let read = &history.events[pair.invoked as usize];
        let completion = pair.completed.map(|at| &history.events[at as usize]);
        if marked.contains(&read.index) && completion.is_some_and(|it| it.kind == Kind::Ok) {
            let source = read.node.as_deref();
            let source = source.map_or(Source::Process(read.process), Source::Node);
            last.insert((source, &read.key, &read.f, &read.value), position);
        }
    }
    last.into_values().collect()
}
