//! The properties of snapshots: their maximum age.

use tribunal_own::objects::transactions::{Committed, OpResult, Operation, Transaction, Value};
use tribunal_own::replicated::LOG;
use tribunal_own::{Check, Cluster, Judgement, Limit, Model, Property, Protocol, Recovery};

use super::Mvcc;

pub(super) fn properties() -> Vec<Property<Mvcc>> {
    vec![
        // Elnikety, Zwaenepoel and Pedone 2005, §3: prefix-consistent snapshot isolation.
        Property::always(
            "Own Commits Are Seen",
            "once a node has reported a commit to a client, all later reads on that node see it",
            own_commits_are_seen,
        ),
        Property::of_steps(
            "No Way Back",
            "neither the last commit of a copy nor the oldest one that can be read ever decreases",
            |_, before, after| {
                let (old, new) = (before.unwrap_or(after).store.held(), after.store.held());
                match new.now() >= old.now() && new.vacuumed() >= old.vacuumed() {
                    true => Ok(()),
                    false => Err("a copy offers an older snapshot than before".to_owned()),
                }
            },
        ),
        Property::new(
            "Copies Catch Up",
            "a node that has missed commits can get them all once another transaction commits",
            Check::Recoverable(Recovery {
                from: |model, cluster| {
                    let writes = usize::from(model.bounds().get(Limit::Operations));
                    let mut writes = cluster.operations()[..writes].iter();
                    let is_whole = cluster.running().count() == cluster.size();
                    is_whole
                        && writes.any(|write| write.attempts == 0)
                        && are_in_sync(model, cluster) == Some(false)
                },
                to: |model, cluster| are_in_sync(model, cluster) == Some(true),
                goal: "where all nodes have the same copy",
                grant: |bounds| bounds,
                repairs: false,
                exists: true,
            }),
        ),
    ]
}

/// Judged by the clients' history alone: a list only grows, so a read shows which appends it follows.
fn own_commits_are_seen(model: &Model<Mvcc>, cluster: &Cluster<Mvcc>) -> Judgement {
    let operations = cluster.operations();
    for (later, progress) in operations.iter().enumerate() {
        let (Some(node), Some(seen)) = (progress.answered_by(), cluster.result(later)) else {
            continue;
        };

        let is_own_commit = |earlier: &usize| {
            progress.before >> earlier & 1 == 1 && operations[*earlier].answered_by() == Some(node)
        };
        let places = 0..operations.len().min(u32::BITS as usize);
        for earlier in places.filter(is_own_commit) {
            let calls = model.call(earlier).zip(model.call(later));
            let missed = calls.and_then(|(writer, reader)| missed_append(&writer, &reader, seen));
            if let Some((key, value)) = missed {
                return Err(format!(
                    "{node} has reported the append of {value} to key {key}, and a later read there lacks it"
                ));
            }
        }
    }
    Ok(())
}

/// The key and the value of an append by one transaction that the reads of another do not show.
fn missed_append(
    Transaction(writer): &Transaction,
    Transaction(reader): &Transaction,
    Committed(seen): &Committed,
) -> Option<(u64, i64)> {
    let is_missed = |key, value| {
        let mut results = reader.iter().zip(seen);
        results.any(|(operation, result)| match result {
            _ if *operation != (Operation::Read { key }) => false,
            OpResult::Value(Some(Value::List(list))) => !list.contains(&value),
            result => *result == OpResult::Value(None),
        })
    };
    writer.iter().find_map(|operation| match *operation {
        Operation::Append { key, value } if is_missed(key, value) => Some((key, value)),
        _ => None,
    })
}

/// Whether all nodes have the same position in the log. `None` while a node waits for its disk, or
/// if Raft keeps the log, because Raft has its own checks.
fn are_in_sync(model: &Model<Mvcc>, cluster: &Cluster<Mvcc>) -> Option<bool> {
    let is_raft = model.bounds().setting(Mvcc::SETTINGS, LOG.name) > 0;
    if is_raft {
        return None;
    }
    let applied = |node| Some(cluster.shown(node)?.store.applied());
    let all: Option<Vec<u64>> = cluster.running().map(applied).collect();
    Some(all?.windows(2).all(|two| two[0] == two[1]))
}
