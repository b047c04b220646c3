//! Uses the revisions in etcd's responses to place operations in time.
//!
//! Each change of the store makes the next revision, so every order passes through all of them.

use std::collections::{BTreeMap, BTreeSet};

use super::requests::{EtcdOperation, Fields};
use crate::Value;
use crate::formats::source::ParseResult;

/// The revision of an empty store.
const FIRST_REVISION: i64 = 1;

/// The stand-in for all values that were written without a response and never read. It is longer
/// than any value that is not a hash.
const UNREAD: &str = "(a value that nobody read)";

/// A key with its value.
type Write = (Value, Value);

impl EtcdOperation {
    /// Returns the revision of the store after the operation, if the response has it.
    fn revision(&self) -> Option<i64> {
        number(self.answer.as_ref()?.get("revision"))
    }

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

/// Refuses a history whose lowest revision is beyond the reach of its writes. The store then had
/// unknown content, and etcd's tests give no verdict either.
pub(super) fn check_empty_start(operations: &[EtcdOperation]) -> ParseResult<()> {
    let answered = operations
        .iter()
        .filter_map(|it| Some((it.revision()?, it)));
    let Some((lowest, first)) = answered.min_by_key(|(revision, it)| (*revision, it.end)) else {
        return Ok(());
    };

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

/// Lists for each write without a response the revisions that it can have made. This changes no
/// verdict, and spares the search from trying every set of such writes at every step.
pub(super) fn limit_unanswered(operations: &mut [EtcdOperation]) {
    let mut answered_writes = operations
        .iter()
        .filter(|it| it.answer.is_some() && it.may_write());
    let mut reads = operations
        .iter()
        .filter(|it| it.f == "range" && !is_refused(it));
    // The lists would be wrong if some response lacked its revision.
    if answered_writes.any(|it| it.revision().is_none()) || reads.any(|it| it.revision().is_none())
    {
        return;
    }

    let (mut seen, mut made_by) = (BTreeSet::new(), BTreeMap::<Write, BTreeSet<i64>>::new());
    for entry in operations.iter().flat_map(EtcdOperation::entries) {
        let write = write_of(entry.field("key"), entry.field("value"));
        let revision = number(entry.field("modified"));
        seen.extend(revision);
        made_by.entry(write).or_default().extend(revision);
    }
    let free = free_revisions(operations, &seen);

    let progress = Progress::of(operations);
    for operation in operations
        .iter_mut()
        .filter(|it| it.answer.is_none() && it.may_write())
    {
        let before = progress.revision_before(operation.call);
        let mut possible = BTreeSet::from_iter(free.range(before.saturating_add(1)..).copied());
        for put in operation.puts_mut() {
            match made_by.get(&write_of(put.get("key"), put.get("value"))) {
                Some(revisions) => possible.extend(revisions),
                // Reads of empty values are not in `made_by`, so an empty value may have been read.
                // Keep it.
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

/// Returns the revisions that must have been made, but that no response attributes to a write.
fn free_revisions(operations: &[EtcdOperation], seen: &BTreeSet<i64>) -> BTreeSet<i64> {
    // A request may name a revision in `at`. If it was answered, the store may have reached that
    // revision.
    let asked = operations.iter().filter(|it| it.answer.is_some());
    let asked = asked.filter_map(|it| number(it.argument.get("at")));
    let answered = operations.iter().filter_map(EtcdOperation::revision);
    let reachable = FIRST_REVISION + operations.len() as i64;
    let highest = answered.chain(asked).max().unwrap_or(0).min(reachable);

    let writes = operations.iter().filter(|it| it.has_written());
    let taken = BTreeSet::from_iter(writes.filter_map(EtcdOperation::revision));
    let all = FIRST_REVISION + 1..=highest;
    all.filter(|it| !taken.contains(it) && !seen.contains(it))
        .collect()
}

/// Moves the entries of each read of an old revision into an operation of their own, which takes
/// effect while that revision is current. So the specification needs no past states.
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

/// The times at which the store is known to have had each revision.
struct Progress {
    /// For each revision in a response, the latest call among the responses up to that revision.
    latest_calls: BTreeMap<i64, u64>,
    /// For each revision in a response, the earliest end among the responses from that revision on.
    earliest_ends: BTreeMap<i64, u64>,
}

impl Progress {
    fn of(operations: &[EtcdOperation]) -> Progress {
        let answered = operations
            .iter()
            .filter_map(|it| Some((it.revision()?, it.call, it.end)));
        let mut answered = Vec::from_iter(answered);
        answered.sort_unstable();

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
