//! Merges the records of an imported log that make up one operation: the steps of a transaction, or
//! a request with its retries. The import calls this once the outcome of each record is known.
//!
//! A log has one of two layouts, which need different functions:
//!
//! - Each record is a whole call (`Whole`), with its argument in `value` and its response in
//!   `answer`. `merge_retried_operations` and `merge_steps` apply.
//! - Each record is an invocation or a completion (`End`). `merge_retried_events` applies.
//!
//! A response is *replayed* if the server recognised a retry, and repeated its earlier result
//! without executing the request again. Some logs mark that, with a field such as
//! `"replayed":true`.
//!
//! For example, these whole calls of one client become one write, from 1 to 9, that succeeded:
//!
//! ```text
//! id 7   write x=1   from 1 to 5   timeout
//! id 7   write x=1   from 6 to 9   ok
//! ```

use std::collections::HashMap;

use super::fields::RecordPart::{End, Whole};
use super::fields::{OpRecord, micro_name};
use super::pairs::PairedRecords;
use super::source::ParseResult;
use crate::objects::is_query;
use crate::synonyms::normalize;
use crate::{Kind, Process, Value};

#[derive(Clone, Copy, PartialEq, Eq)]
enum TxnAction {
    Begin,
    Commit,
    Rollback,
    Step,
}

fn txn_action(record: &OpRecord) -> TxnAction {
    match &*normalize(&record.f) {
        "begin" | "begintransaction" | "starttransaction" => TxnAction::Begin,
        "commit" => TxnAction::Commit,
        "rollback" | "abort" => TxnAction::Rollback,
        _ => TxnAction::Step,
    }
}

fn ends_txn(record: &OpRecord) -> bool {
    matches!(txn_action(record), TxnAction::Commit | TxnAction::Rollback)
}

/// Merges the steps of each transaction into one record. Steps belong together if they share an id,
/// or lie between a begin and a commit or rollback of one client. Returns a note if the file has
/// such transactions.
pub(super) fn merge_steps(records: &mut Vec<OpRecord>) -> ParseResult<Option<String>> {
    // Each client may number its own transactions, so the client is part of the id.
    let id = |record: &OpRecord| Some((record.client, record.extras().transaction.clone()?));
    let mut records_by_id: HashMap<_, usize> = HashMap::new();
    let ids = records.iter().filter_map(id);
    ids.for_each(|id| *records_by_id.entry(id).or_default() += 1);
    let logs_commits = records.iter().any(ends_txn);
    // Ids that never repeat are those of single operations.
    if !logs_commits && records_by_id.values().all(|count| *count == 1) {
        return Ok(None);
    }

    // Sort by time, so that each client's steps follow its begin.
    let mut all = std::mem::take(records);
    all.sort_by_key(|it| it.begin);
    // Both maps give a position in `transactions`: for a client's open transaction, and for an id.
    let mut open: HashMap<Option<Process>, usize> = HashMap::new();
    let mut by_id: HashMap<_, usize> = HashMap::new();
    let mut transactions: Vec<Vec<OpRecord>> = Vec::new();
    for record in all {
        let (id, action, client) = (id(&record), txn_action(&record), record.client);
        // The transaction that the record belongs to, or `None` if it begins a new one.
        let known = match &id {
            Some(id) => by_id.get(id).copied(),
            None if action == TxnAction::Begin => None,
            None => open.get(&client).copied(),
        };
        let at = known.unwrap_or(transactions.len());
        if known.is_none() {
            transactions.push(Vec::new());
        }
        transactions[at].push(record);
        match (id, action) {
            (Some(id), _) => drop(by_id.insert(id, at)),
            (None, TxnAction::Begin) => drop(open.insert(client, at)),
            (None, TxnAction::Commit | TxnAction::Rollback) => drop(open.remove(&client)),
            _ => {}
        }
    }
    let count = transactions.len();
    let note = format!("the records were combined into {count} transactions");
    for steps in transactions {
        records.push(merge_txn(steps, logs_commits)?);
    }
    Ok(Some(note))
}

/// Builds one `txn` record from its steps, each of which becomes a micro-operation such as
/// `["r", key, value]`. `logs_commits` is true if the file records commits or rollbacks.
fn merge_txn(steps: Vec<OpRecord>, logs_commits: bool) -> ParseResult<OpRecord> {
    let mut micro_ops = Vec::new();
    for step in &steps {
        // A failed step had no effect, whatever the outcome of the transaction.
        if txn_action(step) != TxnAction::Step || step.kind == Some(Kind::Fail) {
            continue;
        }
        let (Some(name), Some(key)) = (micro_name(&step.f), &step.key) else {
            let expected = "a step of a transaction: a read, write or append with a key";
            return Err(step.place.expected(format!("{expected}, found {}", step.f)));
        };
        let value = if name == "r" {
            &step.answer
        } else {
            &step.value
        };
        let value = value.clone().unwrap_or_default();
        micro_ops.push(Value::List(vec![name.into(), key.clone(), value]));
    }

    // The commit or rollback decides the outcome, if there is one.
    let closing = steps.iter().find(|it| ends_txn(it));
    let kind = match (closing, &*steps) {
        (Some(closing), _) if txn_action(closing) == TxnAction::Rollback => Some(Kind::Fail),
        (Some(commit), _) => commit.kind,
        // The file records commits, but these steps have none, so their outcome is unknown.
        (None, [_, _, ..]) if logs_commits => Some(Kind::Info),
        // A single step commits by itself.
        (None, [one]) => one.kind,
        // The file records no commits, so a transaction has succeeded if all its steps have.
        (None, all) if all.iter().all(|it| it.kind == Some(Kind::Ok)) => Some(Kind::Ok),
        _ => Some(Kind::Info),
    };
    let end_time = match closing {
        Some(closing) => closing.end,
        None if steps.iter().any(|it| it.end.is_none()) => None,
        None => steps.iter().filter_map(|it| it.end).max(),
    };

    let last_part = closing.or(steps.last()).map(OpRecord::source);
    let mut first = steps.into_iter().next().expect("it has a first step");
    // The operation's completion will refer to the line of its last record.
    first.extras_mut().last_part = last_part;
    Ok(OpRecord {
        f: "txn".to_owned(),
        key: None,
        answer: Some(Value::List(micro_ops.clone())),
        value: Some(Value::List(micro_ops)),
        part: Whole,
        kind,
        end: end_time,
        ..first
    })
}

/// Merges a request and its retries into one operation, in a log of whole calls. They come from one
/// client, share an id, and make the same call. Returns the number of retries, and true if the log
/// marks replayed responses. Without such marks, the merge only assumes that the server recognises
/// a repeated id, so `tribunal verify` may ask the user about that.
pub(super) fn merge_retried_operations(records: &mut Vec<OpRecord>) -> (usize, bool) {
    if records.iter().any(|it| it.extras().request.is_some()) {
        records.sort_by_cached_key(|it| it.begin);
    }

    // For each request, the position of the attempt into which retries are merged.
    let mut kept_attempts: HashMap<_, usize> = HashMap::new();
    let mut left_out = vec![false; records.len()];
    let are_replays_marked = records.iter().any(|it| it.extras().replayed.is_some());
    for position in 0..records.len() {
        let (before, rest) = records.split_at_mut(position);
        let record = &mut rest[0];
        let is_replayed = record.extras().replayed;
        let id = record.extras().request.clone();
        let Some(id) = id.filter(|id| id.as_text() != Some("")) else {
            continue;
        };
        let call = (record.f.clone(), record.key.clone(), record.value.clone());
        let request = (record.client, id, call);
        // A repeated id is no retry if the log says that the request was executed again. Without
        // such a mark, an update counts as a retry, and a read as another operation.
        let is_new_operation = match is_replayed {
            Some(is_replayed) => !is_replayed,
            None => is_query(&record.f),
        };
        let earlier = kept_attempts.get(&request).filter(|_| !is_new_operation);
        let Some(&earlier) = earlier else {
            kept_attempts.insert(request, position);
            continue;
        };

        let attempt = &mut before[earlier];
        left_out[position] = true;
        match (attempt.kind, record.kind) {
            // The earlier attempt succeeded, so the retry adds nothing.
            (Some(Kind::Ok), _) => {}
            // The earlier attempt had no effect, so the retry replaces it.
            (Some(Kind::Fail), _) => {
                left_out[earlier] = true;
                left_out[position] = false;
                kept_attempts.insert(request, position);
            }
            // The earlier outcome was unknown, so the operation lasts until the retry's response.
            (_, Some(Kind::Ok)) => {
                attempt.kind = record.kind;
                attempt.answer = record.answer.take();
                attempt.end = record.end;
                attempt.extras_mut().last_part = Some(record.source());
            }
            // The outcome is still unknown.
            _ => attempt.end = attempt.end.max(record.end),
        }
    }
    let retries = left_out.iter().filter(|it| **it).count();
    remove_marked(records, left_out);
    (retries, are_replays_marked)
}

/// Removes each record for which `marks` has true.
pub(super) fn remove_marked(records: &mut Vec<OpRecord>, marks: Vec<bool>) {
    let mut marks = marks.into_iter();
    records.retain(|_| marks.next() != Some(true));
}

/// Merges a request and its retries into one operation, in a log of invocations and completions.
/// Only a call whose response is marked as replayed counts as a retry here. One invocation and one
/// completion remain:
///
/// | record | if the first attempt succeeded | otherwise |
/// |---|---|---|
/// | first invocation | kept | kept |
/// | first completion | kept | removed |
/// | the retry's invocation | removed | removed |
/// | the retry's completion | removed | kept |
pub(super) fn merge_retried_events(pairs: PairedRecords) -> Vec<OpRecord> {
    let mut records = pairs.records;
    let is_replayed = |it: &OpRecord| it.extras().replayed == Some(true);
    if !records.iter().any(is_replayed) {
        return records;
    }
    let id = |record: &OpRecord| record.extras().request.clone();
    let mut left_out = vec![false; records.len()];
    // By client and id, the position of the completion that is kept so far.
    let mut kept_completions: HashMap<_, usize> = HashMap::new();
    for (completion, record) in records.iter().enumerate() {
        let Some(invocation) = pairs.begins[completion].filter(|_| record.part == End) else {
            continue;
        };
        let Some(id) = id(record).or_else(|| id(&records[invocation])) else {
            continue;
        };
        let id = (record.client, id);
        match kept_completions.get(&id) {
            Some(&kept) if is_replayed(record) => {
                left_out[invocation] = true;
                if records[kept].kind == Some(Kind::Ok) {
                    left_out[completion] = true;
                } else {
                    left_out[kept] = true;
                    kept_completions.insert(id, completion);
                }
            }
            _ => drop(kept_completions.insert(id, completion)),
        }
    }
    remove_marked(&mut records, left_out);
    records
}
