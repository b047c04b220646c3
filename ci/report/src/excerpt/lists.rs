//! Cuts a long history of transactions down to an excerpt, from which the report explains a
//! violation.
//!
//! The checker works on a compact form of the history, in which a transaction is a range of
//! *micros*: its single reads and appends. The report's *diagnosis*, which names the likely cause
//! of a violation, needs ordinary events. These take far more memory and time. So the diagnosis
//! gets only these transactions:
//!
//! 1. those on *suspect* lists, which may have lost or repeated an element;
//! 2. those of the checker's counterexample;
//! 3. a sample of all others;
//! 4. the last one that writes.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value as Json;
use tribunal_histories::HistoryError;
use tribunal_histories::transactions::atoms::Atom;
use tribunal_histories::transactions::{
    MicroEffect, ReadResult, TransactionFile, Transactions, TxnOutcome,
};

use super::{Excerpt, Scope};
use crate::witness::WitnessFields;

/// The most transactions in a history that is kept whole. Turning this many into events takes about
/// as long as checking a hundred thousand.
const TRANSACTIONS_MAX: usize = 5_000;

/// The most micros on all chosen lists together. Each micro adds at most one transaction to the
/// excerpt.
const CHOSEN_MICROS_MAX: usize = TRANSACTIONS_MAX;

/// The most micros on the first chosen list. This list may exceed `CHOSEN_MICROS_MAX`, so that the
/// report can show at least one loss. The limit cannot be much higher: each read has the whole
/// list, so at this size the events already take gigabytes.
const FIRST_LIST_MAX: usize = 20_000;

/// The size of the sample, which is spread over the history. The diagnosis learns from it how many
/// nodes have served. If several have, a read that lacks an element does not prove a loss: it may
/// have gone to a replica that lags.
const SAMPLES: usize = 200;

/// Returns the excerpt for the counterexample `witness`. `file` was read from `path`. A
/// transaction's *number* is its index in the history.
pub fn of_transactions(
    file: &TransactionFile,
    path: &Path,
    witness: &Json,
) -> Result<Excerpt<'static>, HistoryError> {
    let all = &file.transactions;
    let numbers = 0..all.txns.len() as u32;
    if numbers.len() <= TRANSACTIONS_MAX {
        return Ok(Excerpt::whole(Cow::Owned(
            file.excerpt(path, &numbers.collect())?,
        )));
    }

    let mut scope = Scope::default();
    let is_chosen = choose_lists(all, &mut scope);
    let is_on_chosen_list = |micro_index| is_chosen[key_of(all, micro_index)];
    let mut kept = BTreeSet::from_iter(
        numbers
            .clone()
            .filter(|&txn| all.micros_of(txn).any(is_on_chosen_list)),
    );

    // The counterexample names its transactions by their invocations.
    for invoked in WitnessFields::of(witness).invocations() {
        let number = all.txns.binary_search_by_key(&invoked, |it| it.invoked);
        kept.extend(number.map(|it| it as u32));
    }
    kept.extend(numbers.clone().rev().step_by(numbers.len() / SAMPLES));

    // The diagnosis trusts a read to show the final state only if it came after all writes. So it
    // needs the last of them.
    let writers = numbers.filter(|&txn| {
        all.micros_of(txn)
            .any(|micro_index| all.is_write(micro_index))
    });
    kept.extend(writers.max_by_key(|&number| {
        let txn = &all.txns[number as usize];
        txn.completed().unwrap_or(txn.invoked)
    }));

    Ok(Excerpt {
        history: Cow::Owned(file.excerpt(path, &kept)?),
        scope: Some(scope),
    })
}

fn key_of(all: &Transactions, micro_index: u32) -> usize {
    all.micros[micro_index as usize].key as usize
}

/// Chooses as many suspect lists as fit, and returns a flag for each key. `scope` gets their names,
/// and the number of those left out.
fn choose_lists(all: &Transactions, scope: &mut Scope) -> Vec<bool> {
    let mut micros_by_key = vec![0; all.keys.len()];
    for micro in &all.micros {
        micros_by_key[micro.key as usize] += 1;
    }

    let mut is_chosen = vec![false; all.keys.len()];
    let mut chosen_micros = 0;
    for key in suspect_lists(all) {
        let room = if chosen_micros == 0 {
            FIRST_LIST_MAX
        } else {
            CHOSEN_MICROS_MAX
        };
        if chosen_micros + micros_by_key[key] > room {
            scope.other_keys += 1;
            continue;
        }
        chosen_micros += micros_by_key[key];
        is_chosen[key] = true;
        scope.keys.insert(all.name(key as u32));
    }
    is_chosen
}

/// Returns the keys whose last read has an element twice, or lacks one whose append was
/// acknowledged before that read began.
fn suspect_lists(all: &Transactions) -> BTreeSet<usize> {
    let mut suspects = BTreeSet::new();
    // For each key, the invocation of its last read, and that read's elements in ascending order.
    let mut last_reads: Vec<Option<(u64, Vec<Atom>)>> = vec![None; all.keys.len()];

    let committed = all
        .txns
        .iter()
        .enumerate()
        .filter(|(_, txn)| txn.fate == TxnOutcome::Committed);
    // Go backwards, so that the first read found on a key is its last.
    for (number, txn) in committed.rev() {
        for micro_index in all.micros_of(number as u32).rev() {
            let key = key_of(all, micro_index);
            let is_suspect = match (all.does(micro_index), &last_reads[key]) {
                _ if !all.is_list(key as u32) => false,
                (MicroEffect::Reads(result), None) => {
                    let (_, elements) =
                        last_reads[key].insert((txn.invoked, sorted_elements(result)));
                    elements.windows(2).any(|both| both[0] == both[1])
                }
                (MicroEffect::Writes(element), Some((read_began, elements))) => {
                    let is_before_read = txn.completed() < Some(*read_began);
                    is_before_read && elements.binary_search(&element).is_err()
                }
                _ => false,
            };
            if is_suspect {
                suspects.insert(key);
            }
        }
    }
    suspects
}

fn sorted_elements(result: ReadResult<'_>) -> Vec<Atom> {
    let ReadResult::List(list) = result else {
        return Vec::new();
    };
    let mut elements = list.to_vec();
    elements.sort_unstable();
    elements
}
