//! etcd's store as its robustness tests model it: keys with revisions and versions, transactions
//! with conditions, leases that never expire, and compaction. All keys share one revision, so the
//! store is one object.
//!
//! The *revision* counts the changes to the whole store. A key's *version* counts the puts since
//! that key was created. A read may ask for an old revision with `at`, until a compaction has
//! discarded that revision.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `range` | a range; with `at`, of that revision | a result; with `at`, only `refused` counts |
//! | `snapshot` | a range with `at` | a result; only possible while `at` is the current revision |
//! | `transact` | `if`: conditions; `then`, `else`: steps | `succeeded`, and `results` for the steps |
//! | `grant`, `revoke` | `lease` | |
//! | `compact` | `at` | `refused`, if it was |
//!
//! | part | fields |
//! |---|---|
//! | range | `key`; `end` or `prefix`; `limit`; `keys-only` |
//! | condition | `key`, and its `version` or the revision in which it was `modified` (0: it is missing) |
//! | step | one of `range`; `put` with `key`, `value` and `lease`; `delete` with `key` |
//! | result | `found`: entries with `key`, `value`, `modified` and `version`; `count`; `deleted` |
//!
//! Each response may have the `revision` of the store after it. `refused` is `compacted` or
//! `future`.
//!
//! The importer of these histories adds two things that etcd's API lacks, to keep the search small:
//!
//! - `snapshot`. The state here has no old revisions, so it cannot check what a `range` with `at`
//!   found. The importer moves that result into a `snapshot`, and dates it back to the time at
//!   which the revision was current.
//! - `may-make`, on a write without a response. Such a write could take effect at any later time,
//!   but the other responses show who made most revisions. `may-make` lists the revisions that are
//!   left for this write, and it changes the store only if the new revision is among them.

mod calls;

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use tribunal_histories::Value;

use self::calls::{Answer, Condition, EtcdCall, Range, Refusal, Step, StepResult, Txn};
use super::parse::{Parsed, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};
use crate::heap_size;

/// The specification of etcd's store; the [module](self) lists its operations.
#[derive(Clone, Debug)]
pub(crate) struct Etcd;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Store {
    revision: i64,
    /// The revision of the last compaction, or -1 before the first. Older revisions cannot be read.
    compacted: i64,
    entries: BTreeMap<String, Entry>,
    /// The ids of the leases that were granted and not revoked.
    leases: BTreeSet<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Entry {
    value: String,
    /// The revision of the key's last put.
    modified: i64,
    /// The number of puts since the key was created.
    version: i64,
    /// The lease whose revocation deletes the key.
    lease: Option<i64>,
}

impl Store {
    /// Performs a call, and returns whether it can have this response. `answer` is `None` if the
    /// response is unknown, and any result is then possible.
    fn perform(&mut self, call: &EtcdCall, answer: Option<&Answer>) -> bool {
        let refusal = match call {
            EtcdCall::Range(range) => self.refusal_of_read(range.at),
            EtcdCall::Compact(compact) => self.compact(compact.at),
            _ => None,
        };

        let is_possible = match call {
            // The result of a read of an old revision is checked in its `snapshot`.
            EtcdCall::Range(range) if range.at > 0 => true,
            EtcdCall::Range(range) => answer.is_none_or(|it| self.has_result(range, &it.result)),
            EtcdCall::Snapshot(range) => answer
                .is_none_or(|it| range.at == self.revision && self.has_result(range, &it.result)),
            EtcdCall::Txn(txn) => self.transact(txn, answer),
            EtcdCall::Grant(grant) => {
                // The id 0 stands for a lease whose client got no response. That client does not
                // know the real id, so no call can use the lease.
                self.leases
                    .extend(Some(grant.lease).filter(|lease| *lease != 0));
                true
            }
            EtcdCall::Revoke(revoke) => {
                self.revoke(revoke.lease);
                true
            }
            // The compaction was performed above.
            EtcdCall::Compact(_) => true,
        };

        let agrees = |answer: &Answer| {
            answer.refused == refusal && answer.revision.is_none_or(|it| it == self.revision)
        };
        is_possible && answer.is_none_or(agrees)
    }

    /// Returns the reason why etcd refuses a read of the revision `at`, if it does. A read of the
    /// current revision has `at` 0, and is never refused.
    fn refusal_of_read(&self, at: i64) -> Option<Refusal> {
        if at > self.revision {
            return Some(Refusal::Future);
        }
        (1..self.compacted)
            .contains(&at)
            .then_some(Refusal::Compacted)
    }

    /// Discards the revisions before `at`, or returns the reason why etcd refuses that.
    fn compact(&mut self, at: i64) -> Option<Refusal> {
        if at <= self.compacted {
            return Some(Refusal::Compacted);
        }
        if at > self.revision {
            return Some(Refusal::Future);
        }
        self.compacted = at;
        None
    }

    fn revoke(&mut self, lease: i64) {
        let before = self.entries.len();
        self.entries.retain(|_, entry| entry.lease != Some(lease));
        self.leases.remove(&lease);
        // The revision grows only if the lease had keys to delete.
        self.revision += i64::from(self.entries.len() < before);
    }

    /// Performs one branch of a transaction, whose changes share one new revision. Returns whether
    /// the transaction can have this response.
    fn transact(&mut self, txn: &Txn, answer: Option<&Answer>) -> bool {
        let succeeded = txn.conditions.iter().all(|it| self.meets(it));
        let steps = if succeeded {
            &txn.on_success
        } else {
            &txn.on_failure
        };
        let results = answer.and_then(|it| it.results.as_ref());
        let reports_other_branch = answer.is_some_and(|it| it.succeeded == Some(!succeeded));
        if reports_other_branch || results.is_some_and(|results| results.len() != steps.len()) {
            return false;
        }

        let mut has_changed = false;
        for (index, step) in steps.iter().enumerate() {
            let result = results.map(|results| &results[index]);
            let is_possible = match step {
                Step::Range(range) => result.is_none_or(|it| self.has_result(range, it)),
                Step::Put { key, value, lease } => {
                    has_changed |= self.put(key, value, *lease);
                    true
                }
                Step::Delete { key } => {
                    let was_there = self.entries.remove(key).is_some();
                    has_changed |= was_there;
                    result.is_none_or(|it| it.deleted == i64::from(was_there))
                }
            };
            if !is_possible {
                return false;
            }
        }
        self.revision += i64::from(has_changed);
        true
    }

    fn meets(&self, condition: &Condition) -> bool {
        let entry = self.entries.get(&condition.key);
        match condition.version {
            Some(version) => entry.map_or(0, |it| it.version) == version,
            None => entry.map_or(0, |it| it.modified) == condition.modified,
        }
    }

    /// Stores a value. Returns false, and stores nothing, if the lease does not exist.
    fn put(&mut self, key: &str, value: &str, lease: Option<i64>) -> bool {
        if lease.is_some_and(|lease| !self.leases.contains(&lease)) {
            return false;
        }
        let entry = Entry {
            value: value.to_owned(),
            modified: self.revision + 1,
            version: self.entries.get(key).map_or(0, |it| it.version) + 1,
            lease,
        };
        self.entries.insert(key.to_owned(), entry);
        true
    }

    /// Returns whether a read of this range has this result. etcd lists at most `limit` entries (0
    /// is no limit), but its `count` is that of all keys in the range. A history leaves `count` out
    /// if it equals the number of listed entries.
    fn has_result(&self, range: &Range, result: &StepResult) -> bool {
        let from_start = self.entries.range(range.key.clone()..);
        let all = from_start.take_while(|(key, _)| range.reaches(key));
        let count = all.clone().count();
        let listed = if range.limit > 0 {
            count.min(range.limit)
        } else {
            count
        };
        if result.found.len() != listed || result.count.unwrap_or(listed) != count {
            return false;
        }

        all.zip(&result.found).all(|((key, entry), found)| {
            let is_value_omitted = range.is_keys_only && found.value.is_empty();
            *key == found.key
                && (entry.value == found.value || is_value_omitted)
                && found.modified.is_none_or(|it| it == entry.modified)
                && found.version.is_none_or(|it| it == entry.version)
        })
    }
}

impl Specification for Etcd {
    type State = Store;
    type Call = EtcdCall;
    type Return = Answer;

    fn initial(&self) -> Store {
        Store {
            revision: 1,
            // With 0 here, a compaction of revision 0 would be refused, but etcd accepts it.
            compacted: -1,
            entries: BTreeMap::new(),
            leases: BTreeSet::new(),
        }
    }

    fn step(&self, store: &Store, call: &EtcdCall, answer: Option<&Answer>) -> Option<Store> {
        // A call leaves the revision as it is, or raises it by one. Most calls that a search tries
        // report another revision, so reject them before the store is copied.
        let revision = answer.and_then(|it| it.revision);
        if revision.is_some_and(|it| !(store.revision..=store.revision + 1).contains(&it)) {
            return None;
        }

        let mut after = store.clone();
        if !after.perform(call, answer) {
            return None;
        }
        // `may-make` rules out that this call made the new revision. With a response, the call is
        // then impossible here. Without one, it may have been lost, and leaves the store unchanged.
        if after.revision > store.revision && !call.may_make(after.revision) {
            return answer.is_none().then(|| store.clone());
        }
        Some(after)
    }

    fn effect(&self, call: &EtcdCall, answer: Option<&Answer>) -> Effect<Store> {
        // Tell the search that such a call changes nothing. `None`: it is not tied to one state.
        if call.is_read_only(answer) {
            return Effect::Observe(None);
        }
        Effect::Other
    }

    fn heap(&self, store: &Store) -> usize {
        let texts = store
            .entries
            .iter()
            .map(|(key, it)| key.len() + it.value.len());
        heap_size::tree::<(String, Entry)>(store.entries.len())
            + heap_size::tree::<i64>(store.leases.len())
            + texts.sum::<usize>()
    }
}

impl Recorded for Etcd {
    const FUNCTIONS: &'static [&'static str] = &[
        "range", "snapshot", "transact", "grant", "revoke", "compact",
    ];

    fn holding(initial: &Value) -> Result<Self, String> {
        match initial {
            Value::Null => Ok(Etcd),
            _ => Err("no initial value, because the store begins empty".to_owned()),
        }
    }

    fn call(&self, asked: RawCall<'_>) -> Result<EtcdCall, String> {
        let argument = asked.argument;
        Ok(match asked.f {
            "range" => EtcdCall::Range(parse(argument, "a range")?),
            "snapshot" => EtcdCall::Snapshot(parse(argument, "a range")?),
            "transact" => EtcdCall::Txn(parse(argument, "a transaction")?),
            "grant" => EtcdCall::Grant(parse(argument, "a lease")?),
            "revoke" => EtcdCall::Revoke(parse(argument, "a lease")?),
            "compact" => EtcdCall::Compact(parse(argument, "a revision")?),
            _ => return Err(unknown_op(asked, Self::FUNCTIONS)),
        })
    }

    fn returned(&self, _: &EtcdCall, value: &Value) -> Parsed<Answer> {
        parse(value, "a response from etcd").map(Some)
    }

    fn show(&self, store: &Store) -> Value {
        let describe = |(key, entry): (&String, &Entry)| {
            let shown = format!(
                "{} (modified {}, version {})",
                entry.value, entry.modified, entry.version
            );
            (key.clone(), Value::Text(shown))
        };
        let mut shown = BTreeMap::from([
            ("at".to_owned(), Value::Int(store.revision)),
            (
                "keys".to_owned(),
                Value::Map(store.entries.iter().map(describe).collect()),
            ),
        ]);

        if store.compacted >= 0 {
            shown.insert("compacted".to_owned(), Value::Int(store.compacted));
        }
        if !store.leases.is_empty() {
            let leases = store.leases.iter().copied().map(Value::Int);
            shown.insert("leases".to_owned(), Value::List(leases.collect()));
        }
        Value::Map(shown)
    }
}

fn parse<T: DeserializeOwned>(value: &Value, expected: &str) -> Result<T, String> {
    let parsed = serde_json::to_value(value).and_then(serde_json::from_value);
    parsed.map_err(|error| format!("{expected}, found {value}: {error}"))
}
