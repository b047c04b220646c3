//! The replicated store of the system `mvcc`: the versions of every key, with snapshot isolation.
//!
//! Commits are numbered from 1, and each version has the number of the commit that wrote it. A
//! *snapshot* is a commit number too, and sees each key's newest version up to that number. If key
//! 1 has versions from commits 2 and 5, a transaction with the snapshot 4 reads the first. If it
//! also writes key 1, it is aborted, because commit 5 wrote the key first.
//!
//! A *vacuum* deletes the versions that only old snapshots can see. `bug` is the name of the seeded
//! bug that is turned on, and `None` in a correct store.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tribunal_own::objects::transactions::{Key, OpResult, Operation, Value, Writes, run};
use tribunal_own::{Object, Setup};

/// The reason for aborting a transaction whose snapshot was vacuumed.
pub(crate) const TOO_OLD: &str = "it began too long ago";

/// A placeholder for a commit number. It selects the newest snapshot at the time the call is
/// executed.
pub(crate) const NEWEST: u64 = u64::MAX;

/// The calls of nodes to the store, through the log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum StoreCommand {
    /// Execute a transaction.
    Commit {
        /// The last commit in the transaction's snapshot; `u64::MAX` for the newest snapshot.
        begun: u64,
        /// The transaction's operations.
        operations: Vec<Operation>,
    },
    /// Delete the versions that were overwritten before a commit.
    Vacuum {
        /// The oldest commit that can still be read.
        oldest: u64,
    },
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum StoreResult {
    /// The transaction was committed, with these results.
    Committed(Vec<OpResult>),
    /// The transaction was aborted, for this reason.
    Aborted(String),
    /// Old versions were deleted.
    Vacuumed,
}

/// The versions of every key, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Versions {
    /// The number of the last commit.
    now: u64,
    /// The oldest snapshot whose versions are all still there.
    vacuumed: u64,
    /// Each key's values, with the commits that wrote them.
    keys: BTreeMap<Key, Vec<(u64, Value)>>,
}

impl Versions {
    /// The last commit.
    pub fn now(&self) -> u64 {
        self.now
    }

    /// The oldest commit that can be read.
    pub fn vacuumed(&self) -> u64 {
        self.vacuumed
    }

    /// Returns a key with a version that no snapshot from the commit `oldest` on can see.
    pub(crate) fn key_with_garbage(&self, oldest: u64) -> Option<Key> {
        // The oldest version is garbage if even `oldest` sees the second one.
        let is_overwritten = |versions: &[(u64, Value)]| {
            versions
                .get(1)
                .is_some_and(|(written, _)| *written <= oldest)
        };
        let mut keys = self.keys.iter();
        keys.find_map(|(key, versions)| is_overwritten(versions).then_some(*key))
    }

    fn value_at(&self, key: Key, commit: u64) -> Option<&Value> {
        let versions = self.keys.get(&key)?.iter().rev();
        let mut visible = versions.skip_while(|(written, _)| *written > commit);
        visible.next().map(|(_, value)| value)
    }

    /// The results and writes of a transaction on the snapshot after the commit `begun`.
    ///
    /// # Errors
    ///
    /// The reason why the transaction cannot be executed.
    pub fn run(
        &self,
        operations: &[Operation],
        begun: u64,
        bug: Option<&str>,
    ) -> Result<(Vec<OpResult>, Writes), String> {
        let first = operations.first().map(Operation::key);
        let snapshot_of = |key| match bug {
            Some("snapshot-per-key") if Some(key) != first => self.now,
            _ => begun,
        };
        let ran = run(operations, |key| self.value_at(key, snapshot_of(key)));
        ran.map_err(|reason| reason.to_string())
    }

    fn execute(&mut self, call: &StoreCommand, bug: Option<&str>) -> StoreResult {
        match call {
            StoreCommand::Commit {
                begun: NEWEST,
                operations,
            } => self.commit(self.now, operations, bug),
            StoreCommand::Commit { begun, operations } => self.commit(*begun, operations, bug),
            StoreCommand::Vacuum { oldest } => {
                self.vacuum(*oldest);
                StoreResult::Vacuumed
            }
        }
    }

    /// Runs a transaction on the snapshot `begun`, and commits its writes unless they conflict.
    fn commit(&mut self, begun: u64, operations: &[Operation], bug: Option<&str>) -> StoreResult {
        if begun < self.vacuumed && bug != Some("vacuums-what-is-read") {
            return StoreResult::Aborted(TOO_OLD.to_owned());
        }
        let (results, writes) = match self.run(operations, begun, bug) {
            Ok(ran) => ran,
            Err(why) => return StoreResult::Aborted(why),
        };
        // The number of written keys that the check for conflicts skips. Only a seeded bug skips
        // any.
        let unchecked = match bug {
            Some("looks-at-one-key") => writes.len().saturating_sub(1),
            _ => 0,
        };
        // The first committer wins: look for a key that was written after the snapshot.
        let overwritten = writes.keys().skip(unchecked).find(|key| {
            let last = self.keys.get(key).and_then(|versions| versions.last());
            last.is_some_and(|(written, _)| *written > begun)
        });
        match (overwritten, bug) {
            (None, _) | (_, Some("no-first-committer")) => {}
            (Some(_), Some("retries-without-reading")) => {
                if let Ok((_, writes)) = self.run(operations, self.now, bug) {
                    self.write(writes);
                }
                return StoreResult::Committed(results);
            }
            (Some(key), _) => {
                return StoreResult::Aborted(format!("another transaction wrote key {key} first"));
            }
        }
        if !writes.is_empty() {
            self.write(writes);
        }
        StoreResult::Committed(results)
    }

    fn write(&mut self, writes: Writes) {
        self.now += 1;
        for (key, value) in writes {
            self.keys.entry(key).or_default().push((self.now, value));
        }
    }

    /// Deletes the versions that are invisible in this snapshot and all later ones.
    fn vacuum(&mut self, oldest: u64) {
        self.vacuumed = self.vacuumed.max(oldest);
        for versions in self.keys.values_mut() {
            let later = |(written, _): &(u64, Value)| *written > oldest;
            let old_count = versions.iter().position(later).unwrap_or(versions.len());
            // Keep the last version up to `oldest`, which that snapshot still sees.
            versions.drain(..old_count.saturating_sub(1));
        }
    }
}

impl Object for Versions {
    type State = Versions;
    type Call = StoreCommand;
    type Return = StoreResult;

    fn perform(state: &mut Versions, call: &StoreCommand) -> StoreResult {
        state.execute(call, None)
    }

    fn perform_at(state: &mut Versions, call: &StoreCommand, setup: &Setup) -> StoreResult {
        state.execute(call, setup.bug)
    }

    /// Returns the sample call with this number, for models of this object. All samples append to
    /// one key from the first snapshot, so they conflict.
    fn change(number: u64) -> StoreCommand {
        let (key, value) = (1, number as i64);
        StoreCommand::Commit {
            begun: 0,
            operations: vec![Operation::Append { key, value }],
        }
    }
}
