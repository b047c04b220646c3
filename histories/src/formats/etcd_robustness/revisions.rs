//! Uses the revisions in the log of an etcd robustness test to prepare it for the checker.
//!
//! A *revision* is etcd's counter of changes. Each change makes the next one, so every
//! linearization must pass through all revisions in order. Three passes use that:
//!
//! 1. `check_empty_start` refuses a log that begins at a revision which its writes cannot explain.
//! 2. `limit_unanswered` says which revisions each write without a response can have made.
//! 3. `split_off_snapshots` moves each read of an old revision back to the time of that revision.
//!
//! An operation has the time of its invocation (`call`), the time of its `end`, an `argument`, and
//! an `answer` unless it failed. A failed write may still have taken effect. Two examples:
//!
//! ```text
//! transact  {if: […], then: [{put: {key: a, value: x}}], else: […]}
//!        -> {succeeded: true, results: […], revision: 8}
//! range     {key: a, at: 8}
//!        -> {found: [{key: a, value: x, modified: 8}], revision: 12}
//! ```
//!
//! `at` asks for an old revision, and `modified` is the revision in which an entry was written. An
//! answer has `refused` if the revision in `at` is compacted or in the future.

use std::collections::{BTreeMap, BTreeSet};

use super::requests::{EtcdOperation, Fields};
use crate::Value;
use crate::formats::source::ParseResult;

/// The revision of an empty store.
const FIRST_REVISION: i64 = 1;

/// The stand-in for all values that were written without a response and never read. It cannot equal
/// a real value, because etcd's tests record only a hash of any value that is this long.
const UNREAD: &str = "(a value that nobody read)";

/// A key with its value.
type Write = (Value, Value);

impl EtcdOperation {
    /// Returns the revision of the store after the operation, if the response has it.
    fn revision(&self) -> Option<i64> {
        number(self.answer.as_ref()?.get("revision"))
    }

    /// Returns true if the operation can make a revision. That is the revocation of a lease, which
    /// deletes its keys, or a transaction with a step other than a read.
    fn may_write(&self) -> bool {
        let steps = ["then", "else"]
            .into_iter()
            .flat_map(|branch| list(self.argument.get(branch)));
        self.f == "revoke" || steps.into_iter().any(|step| step.field("range").is_none())
    }

    /// Returns true if the response proves that this operation made its revision.
    fn has_written(&self) -> bool {
        let Some(answer) = &self.answer else {
            return false;
        };
        let branch = match answer.get("succeeded") {
            Some(Value::Bool(true)) => "then",
            Some(_) => "else",
            None => return false,
        };

        // A put is skipped if its lease is gone. So only a put without a lease, or a delete that
        // found a key, proves a write.
        let mut puts = list(self.argument.get(branch))
            .iter()
            .filter_map(|step| step.field("put"));
        let mut results = list(answer.get("results")).iter();
        puts.any(|put| put.field("lease").is_none())
            || results.any(|it| it.field("deleted").is_some())
    }

    /// Returns the entries that the operation's reads returned with their values.
    fn entries(&self) -> impl Iterator<Item = &Value> {
        let answer = |name| list(self.answer.as_ref().and_then(|it| it.get(name)));
        let in_txn = answer("results")
            .iter()
            .flat_map(|it| list(it.field("found")));
        // An empty value may be that of a read of keys only.
        let has_value = |entry: &&Value| entry.field("value") != Some(&"".into());
        answer("found").iter().chain(in_txn).filter(has_value)
    }

    /// Returns the puts in both branches of a transaction.
    fn puts_mut(&mut self) -> impl Iterator<Item = &mut Fields> {
        let steps = self.argument.values_mut().filter_map(|part| match part {
            Value::List(steps) => Some(steps),
            _ => None,
        });
        steps.flatten().filter_map(|step| match step {
            Value::Map(step) => match step.get_mut("put") {
                Some(Value::Map(put)) => Some(put),
                _ => None,
            },
            _ => None,
        })
    }
}

/// Refuses a history whose store did not begin empty. Its content is then unknown, and etcd's tests
/// give no verdict either.
///
/// Each write adds at most one revision. So if the lowest revision in any response is 5, at least 4
/// writes must have led up to it.
pub(super) fn check_empty_start(operations: &[EtcdOperation]) -> ParseResult<()> {
    let answered = operations
        .iter()
        .filter_map(|it| Some((it.revision()?, it)));
    let Some((lowest, first)) = answered.min_by_key(|(revision, it)| (*revision, it.end)) else {
        return Ok(());
    };

    // Count the writes that can have led up to `lowest`. They began before that response ended. And
    // their own responses show `lowest` too, or no revision.
    let writes = operations
        .iter()
        .filter(|it| it.may_write() && it.call <= first.end);
    let earlier = writes.filter(|it| it.revision().is_none_or(|revision| revision == lowest));
    if lowest > FIRST_REVISION + earlier.count() as i64 {
        return Err(first.place.expected(format!(
            "the operations of all clients on a store that began empty, but the lowest revision is \
             {lowest}; pass the folder that has `client-1`, `client-2` and so on"
        )));
    }
    Ok(())
}

/// Lists for each write without a response the revisions that it can have made, in the field
/// `may-make` of its argument. The checker's specification lets the write take effect only at
/// those. This changes no verdict, and spares the search from trying every set of such writes at
/// every step.
///
/// A write can have made a revision in two cases:
///
/// - A read has shown its key and value with that revision.
/// - No response shows who made that revision (it is *free*), and it came after the write's call.
pub(super) fn limit_unanswered(operations: &mut [EtcdOperation]) {
    let mut answered_writes = operations
        .iter()
        .filter(|it| it.answer.is_some() && it.may_write());
    let mut reads = operations
        .iter()
        .filter(|it| it.f == "range" && !is_refused(it));
    // The second case rests on the revisions in the responses. If one is missing, the store may
    // have made revisions that `free_revisions` does not know. So set no limits then.
    if answered_writes.any(|it| it.revision().is_none()) || reads.any(|it| it.revision().is_none())
    {
        return;
    }

    // Each entry that a read returned shows the revision in which it was written. Collect these
    // revisions in one set, and also by the entry's key and value.
    let mut shown_by_reads = BTreeSet::new();
    let mut revisions_by_write = BTreeMap::<Write, BTreeSet<i64>>::new();
    for entry in operations.iter().flat_map(EtcdOperation::entries) {
        let write = write_of(entry.field("key"), entry.field("value"));
        let revision = number(entry.field("modified"));
        shown_by_reads.extend(revision);
        revisions_by_write
            .entry(write)
            .or_default()
            .extend(revision);
    }
    let free = free_revisions(operations, &shown_by_reads);

    let progress = Progress::of(operations);
    for operation in operations
        .iter_mut()
        .filter(|it| it.answer.is_none() && it.may_write())
    {
        // Begin with the free revisions after the call, and add those that reads have shown.
        let before = progress.revision_before(operation.call);
        let mut possible = BTreeSet::from_iter(free.range(before.saturating_add(1)..).copied());
        for put in operation.puts_mut() {
            match revisions_by_write.get(&write_of(put.get("key"), put.get("value"))) {
                Some(revisions) => possible.extend(revisions),
                // Reads of empty values are not in `revisions_by_write`, so an empty value may have
                // been read. Keep it.
                None if put.get("value") == Some(&"".into()) => {}
                // Give all unread values one stand-in, because the search treats equal operations
                // as one.
                None => drop(put.insert("value".to_owned(), UNREAD.into())),
            }
        }
        let possible = Value::List(possible.into_iter().map(Value::Int).collect());
        operation.argument.insert("may-make".to_owned(), possible);
    }
}

/// Returns the revisions that may have been made, but that no response attributes to a write. Those
/// in `shown_by_reads` are attributed: the read shows the key and the value of their write.
fn free_revisions(operations: &[EtcdOperation], shown_by_reads: &BTreeSet<i64>) -> BTreeSet<i64> {
    // A request may name a revision in `at`. If it was answered, the store may have reached that
    // revision. The answer may also be a refusal of a future revision, and that may be any number.
    // So limit it by what all operations together could make.
    let asked = operations.iter().filter(|it| it.answer.is_some());
    let asked = asked.filter_map(|it| number(it.argument.get("at")));
    let answered = operations.iter().filter_map(EtcdOperation::revision);
    let highest_possible = FIRST_REVISION + operations.len() as i64;
    let highest = answered
        .chain(asked)
        .max()
        .unwrap_or(0)
        .min(highest_possible);

    let writes = operations.iter().filter(|it| it.has_written());
    let made_by_answered_writes = BTreeSet::from_iter(writes.filter_map(EtcdOperation::revision));
    let all = FIRST_REVISION + 1..=highest;
    all.filter(|it| !made_by_answered_writes.contains(it) && !shown_by_reads.contains(it))
        .collect()
}

/// Moves the entries of each read of an old revision into an operation of their own, which takes
/// effect while that revision is current. So the specification needs no past states.
///
/// The `range` in the module's example keeps only `{revision: 12}` as its answer. Its `found` goes
/// to a new `snapshot`, whose times enclose the making of revision 8. Returns the new operations.
pub(super) fn split_off_snapshots(operations: &mut [EtcdOperation]) -> Vec<EtcdOperation> {
    let progress = Progress::of(operations);
    let mut snapshots = Vec::new();
    for read in operations
        .iter_mut()
        .filter(|it| it.f == "range" && !is_refused(it))
    {
        let (Some(at @ 1..), Some(answer)) = (number(read.argument.get("at")), &mut read.answer)
        else {
            continue;
        };
        let found = answer
            .extract_if(.., |name, _| name != "revision")
            .collect();

        // The snapshot takes effect while the old revision was current, which may be long before
        // the read.
        let call = progress.time_before(at).min(read.call);
        snapshots.push(EtcdOperation {
            f: "snapshot",
            argument: read.argument.clone(),
            answer: Some(found),
            error: None,
            call,
            end: progress.time_after(at).clamp(call, read.end),
            place: read.place,
        });
    }
    snapshots
}

/// The bounds on the time at which the store made each revision.
///
/// Say that an operation ran from 10 to 15, and its response has the revision 8. It took effect
/// somewhere in between. So at 10 the store was at most at revision 8, and at 15 at least there.
struct Progress {
    /// For each revision in a response, the latest time at which the store was at most there.
    latest_calls: BTreeMap<i64, u64>,
    /// For each revision in a response, the earliest time at which the store was at least there.
    earliest_ends: BTreeMap<i64, u64>,
}

impl Progress {
    fn of(operations: &[EtcdOperation]) -> Progress {
        let answered = operations
            .iter()
            .filter_map(|it| Some((it.revision()?, it.call, it.end)));
        let mut answered = Vec::from_iter(answered);
        answered.sort_unstable();

        // Revisions only grow. So a time at which the store was at most at 8 also holds for 9, and
        // one at which it was at least at 8 also holds for 7.
        let (mut latest_calls, mut latest) = (BTreeMap::new(), 0);
        for (revision, call, _) in &answered {
            latest = latest.max(*call);
            latest_calls.insert(*revision, latest);
        }
        let (mut earliest_ends, mut earliest) = (BTreeMap::new(), u64::MAX);
        for (revision, _, end) in answered.iter().rev() {
            earliest = earliest.min(*end);
            earliest_ends.insert(*revision, earliest);
        }
        Progress {
            latest_calls,
            earliest_ends,
        }
    }

    /// A time at which the store did not have this revision yet.
    fn time_before(&self, revision: i64) -> u64 {
        let lower = self.latest_calls.range(..revision).next_back();
        lower.map_or(0, |(_, call)| *call)
    }

    /// A time at which the store had reached this revision.
    fn time_after(&self, revision: i64) -> u64 {
        let reached = self.earliest_ends.range(revision..).next();
        reached.map_or(u64::MAX, |(_, end)| *end)
    }

    /// A revision that the store had reached before this time.
    fn revision_before(&self, time: u64) -> i64 {
        let reached = self
            .earliest_ends
            .iter()
            .take_while(|(_, end)| **end < time);
        reached
            .last()
            .map_or(FIRST_REVISION, |(revision, _)| *revision)
    }
}

fn is_refused(operation: &EtcdOperation) -> bool {
    operation
        .answer
        .as_ref()
        .is_some_and(|it| it.contains_key("refused"))
}

fn write_of(key: Option<&Value>, value: Option<&Value>) -> Write {
    (
        key.cloned().unwrap_or_default(),
        value.cloned().unwrap_or_default(),
    )
}

fn number(value: Option<&Value>) -> Option<i64> {
    match value? {
        Value::Int(number) => Some(*number),
        _ => None,
    }
}

fn list(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_list).unwrap_or_default()
}
