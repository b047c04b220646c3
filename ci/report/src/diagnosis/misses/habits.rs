//! Sums up the ways in which a store has misbehaved on any key, its *habits*. They affect the
//! diagnosis of every key: if replicas lag on one key, then lag may also explain an old value on
//! another.
//!
//! A `Miss` is one write, with the reads that wrongly returned an older value. The write has *come
//! back* if a later read returned it after all.

use std::collections::BTreeSet;

use super::Miss;
use crate::anomaly::Anomaly;
use crate::diagnosis::kinds::{Finding, last_by_node};
use crate::diagnosis::scene::{Scene, is_read};

/// The number of misses that must look like repetitions before that cause is named. One is too few:
/// the loss of a write also brings an old value back, and the write of that value may have been
/// pending by chance.
const REPETITIONS_MIN: usize = 3;

/// The number of missed writes from which it is a sign of loss that none came back. With fewer,
/// each may just have been overwritten before a lagging replica could return it.
const MISSES_MIN: usize = 3;

pub struct Habits {
    /// True if a missed write has come back, which shows that replicas lag.
    pub(super) has_shown_lag: bool,
    /// The longest time, in nanoseconds, for which every node lacked a write that came back.
    pub(super) longest_lag: u64,
    /// True if an ordinary read, and not only a cas, has missed a write.
    pub(super) has_misses_by_reads: bool,
    /// True if a failed write has taken effect.
    pub(super) has_applied_failed_writes: bool,
    /// True if at least `MISSES_MIN` writes were missed, there are several nodes, and each node has
    /// missed a write.
    pub(super) has_misses_everywhere: bool,
    /// True if a *repetition* can explain every miss, and is the likely cause of at least
    /// `REPETITIONS_MIN`. A repetition is a retry that wrote the old value again.
    pub(super) has_only_repetitions: bool,
}

impl Habits {
    /// Collects the habits from the misses of all keys. `others` has the findings about reads that
    /// are wrong in another way, such as a read of a failed write.
    pub fn of(scene: &Scene<'_>, misses: &[Miss<'_, '_>], others: &[Finding<'_>]) -> Habits {
        // A write that came back shows lag, unless a retry of the old write explains why it went
        // missing.
        let mut lags = misses
            .iter()
            .filter(|miss| miss.has_come_back() && !miss.may_be_repetition(miss.first_read()));
        let repetitions = misses.iter().filter(|it| it.looks_like_repetition(scene));
        let nodes_with_misses = BTreeSet::from_iter(
            misses
                .iter()
                .flat_map(|miss| &miss.reads)
                .filter_map(|read| scene.node_of(read.operation)),
        );

        Habits {
            has_misses_everywhere: misses.len() >= MISSES_MIN
                && nodes_with_misses.len() >= scene.servers.len().max(2),
            longest_lag: lags
                .clone()
                .map(|miss| miss.lag_of_all_nodes(scene))
                .max()
                .unwrap_or(0),
            has_shown_lag: lags.next().is_some(),
            has_misses_by_reads: misses
                .iter()
                .flat_map(|miss| &miss.reads)
                .any(|read| is_read(read.operation)),
            has_applied_failed_writes: others.iter().any(|it| it.anomaly == Anomaly::FailedWrite),
            has_only_repetitions: repetitions.count() >= REPETITIONS_MIN
                && misses
                    .iter()
                    .all(|miss| miss.may_be_repetition(miss.first_read())),
        }
    }
}

impl Miss<'_, '_> {
    /// Returns the nanoseconds for which every node lacked the write before it came back, or 0 if
    /// some node did not miss it.
    fn lag_of_all_nodes(&self, scene: &Scene<'_>) -> u64 {
        // Take each node's last miss. Until the earliest of these, all nodes lacked the write.
        let last_reads = last_by_node(scene, self.reads_before_last_sighting());
        match last_reads.first() {
            Some(read) if last_reads.len() == scene.servers.len() => {
                self.time_since_write(scene, read)
            }
            _ => 0,
        }
    }
}
