//! The properties of the multi-version store, which limit how old a snapshot may be. Every node has
//! a *copy* of the store, which follows a replicated log and may lag behind it.
//!
//! The first two properties look only at the clients' history, in which transactions append to
//! lists and read them. Both say that once a node has *revealed* an append, no later read on that
//! node misses it. For the first, a node reveals an append by reporting its commit. For the second,
//! it does so by returning it to a reader.

use tribunal_own::objects::transactions::{Committed, OpResult, Operation, Transaction, Value};
use tribunal_own::replicated::LOG;
use tribunal_own::{Check, Cluster, Judgement, Limit, Model, NodeId, Property, Protocol, Recovery};

use super::Mvcc;

pub(super) fn properties() -> Vec<Property<Mvcc>> {
    vec![
        // Elnikety, Zwaenepoel and Pedone 2005, §3: prefix-consistent snapshot isolation.
        Property::always(
            "Own Commits Are Seen",
            "once a node has reported a commit to a client, all later reads on that node see it",
            own_commits_are_seen,
        ),
        // Terry et al., "Session Guarantees for Weakly Consistent Replicated Data", 1994, §3.2.
        Property::always(
            "Reads Never Go Back",
            "once a node has shown a commit to a reader, all later reads on that node see it",
            reads_never_go_back,
        ),
        Property::of_steps(
            "No Way Back",
            "neither the last commit of a copy nor the oldest one that can be read ever decreases",
            |_, before, after| {
                // `held` returns the node's copy. `before` is `None` if the node has just started.
                let (old, new) = (before.unwrap_or(after).store.held(), after.store.held());
                let keeps_last_commit = new.now() >= old.now();
                let keeps_oldest_readable = new.vacuumed() >= old.vacuumed();
                match keeps_last_commit && keeps_oldest_readable {
                    true => Ok(()),
                    false => Err("a copy offers an older snapshot than before".to_owned()),
                }
            },
        ),
        Property::new(
            "Copies Catch Up",
            "a node that has missed commits can get them all once another transaction commits",
            // From each reachable state in which `from` holds, some path without faults must lead
            // to a state in which `to` holds.
            Check::Recoverable(Recovery {
                from: |model, cluster| {
                    // The clients' operations are listed with the writes first, and then the reads.
                    let write_count = usize::from(model.bounds().get(Limit::Operations));
                    let mut writes = cluster.operations()[..write_count].iter();
                    let are_all_running = cluster.running().count() == cluster.size();
                    are_all_running
                        // Some write must still be unsent, so that another transaction can commit.
                        && writes.any(|write| write.attempts == 0)
                        && are_in_sync(model, cluster) == Some(false)
                },
                to: |model, cluster| are_in_sync(model, cluster) == Some(true),
                goal: "where all nodes have the same copy",
                // The path may use as many events as the search itself.
                grant: |bounds| bounds,
                // Stopped nodes are not restarted first.
                repairs: false,
                // `false` would demand that there is no such path.
                exists: true,
            }),
        ),
    ]
}

/// An appended value, with the key of its list.
type Append = (u64, i64);

/// Checks that later reads on a node see the appends that it has reported. This uses only the
/// clients' history: a list only grows, so a read shows which appends precede it.
fn own_commits_are_seen(model: &Model<Mvcc>, cluster: &Cluster<Mvcc>) -> Judgement {
    let appends = |Transaction(writer): &Transaction, _: &Committed| {
        let append = |operation: &Operation| match *operation {
            Operation::Append { key, value } => Some((key, value)),
            _ => None,
        };
        writer.iter().filter_map(append).collect()
    };
    match find_missed_append(model, cluster, appends) {
        Some((node, (key, value))) => Err(format!(
            "{node} has reported the append of {value} to key {key}, and a later read there lacks it"
        )),
        None => Ok(()),
    }
}

/// Checks that later reads on a node see the appends that it has returned to a reader.
fn reads_never_go_back(model: &Model<Mvcc>, cluster: &Cluster<Mvcc>) -> Judgement {
    let appends_read = |Transaction(reader): &Transaction, Committed(results): &Committed| {
        let mut appends = Vec::new();
        for read in reader.iter().zip(results) {
            if let (Operation::Read { key }, OpResult::Value(Some(Value::List(list)))) = read {
                appends.extend(list.iter().map(|value| (*key, *value)));
            }
        }
        appends
    };
    match find_missed_append(model, cluster, appends_read) {
        Some((node, (key, value))) => Err(format!(
            "{node} has shown the append of {value} to key {key}, and a later read there lacks it"
        )),
        None => Ok(()),
    }
}

/// Finds an append that a transaction misses, although an earlier transaction on the same node has
/// revealed it. `appends_revealed_by` takes that earlier transaction and its results.
fn find_missed_append(
    model: &Model<Mvcc>,
    cluster: &Cluster<Mvcc>,
    appends_revealed_by: impl Fn(&Transaction, &Committed) -> Vec<Append>,
) -> Option<(NodeId, Append)> {
    let operations = cluster.operations();
    let with_result = |index: usize| model.call(index).zip(cluster.result(index));
    for (later, progress) in operations.iter().enumerate() {
        let (Some(node), Some((reader, results))) = (progress.answered_by(), with_result(later))
        else {
            continue;
        };

        // `before` is a `u32` with a bit for each operation that ended before this one began. It is
        // empty in a history of more than 32 operations, so such a history is not checked.
        let is_earlier_on_same_node = |earlier: &usize| {
            progress.before >> earlier & 1 == 1 && operations[*earlier].answered_by() == Some(node)
        };
        let indices = 0..operations.len().min(u32::BITS as usize);
        let earlier = indices
            .filter(is_earlier_on_same_node)
            .filter_map(with_result);
        let mut appends = earlier.flat_map(|(call, result)| appends_revealed_by(&call, result));
        if let Some(missed) = appends.find(|it| is_missed(*it, &reader, results)) {
            return Some((node, missed));
        }
    }
    None
}

/// Returns whether a read of the transaction misses this append.
fn is_missed(
    (key, value): Append,
    Transaction(reader): &Transaction,
    Committed(results): &Committed,
) -> bool {
    let mut with_results = reader.iter().zip(results);
    with_results.any(|(operation, result)| match result {
        _ if *operation != (Operation::Read { key }) => false,
        OpResult::Value(Some(Value::List(list))) => !list.contains(&value),
        result => *result == OpResult::Value(None),
    })
}

/// Returns whether all running nodes have the same position in the log. Returns `None` while a node
/// waits for its disk, so such a state neither needs a recovery nor completes one. Always returns
/// `None` if Raft keeps the log, which turns *Copies Catch Up* off: Raft has its own checks.
fn are_in_sync(model: &Model<Mvcc>, cluster: &Cluster<Mvcc>) -> Option<bool> {
    // `log=1` replicates the log by Raft. With `log=0`, only n1 keeps it.
    let is_raft = model.bounds().setting(Mvcc::SETTINGS, LOG.name) > 0;
    if is_raft {
        return None;
    }
    // `shown` returns `None` while the node's outputs wait for its disk.
    let applied = |node| Some(cluster.shown(node)?.store.applied());
    let all: Option<Vec<u64>> = cluster.running().map(applied).collect();
    Some(all?.windows(2).all(|two| two[0] == two[1]))
}
