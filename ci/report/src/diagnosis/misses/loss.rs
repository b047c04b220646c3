//! Decides whether a write that reads have missed was lost, or whether replicas only lag.
//!
//! A replica may be any amount behind, so lag can never be excluded with certainty. A write counts
//! as lost if one of these rules applies. Each example follows `write 1` and `write 2`.
//!
//! | rule | example | lag is unlikely because |
//! |---|---|---|
//! | 1. The write is gone in the end. | much later, n1, n2 and n3 all read 1 | a replica would have caught up |
//! | 2. A cas succeeded on the old value. | `cas 1 to 3` is acknowledged | a cas is decided where writes are, and not on a copy |
//! | 3. There are signs of loss, and no key has shown lag. | n1 reads 2, and then all nodes read 1, until a `write 3` | n1 had the write already |
//!
//! A *sighting* is a read that returned the write. Only the misses since the last sighting can show
//! a loss. `scene.servers` has each node that has served an operation, with a flag that is true if
//! it still serves at the end.

use std::collections::BTreeSet;

use super::{Habits, Miss, is_at_leader};
use crate::anomaly::Anomaly;
use crate::diagnosis::kinds::{Fate, Finding, last_by_node};
use crate::diagnosis::register::{Read, end_of};
use crate::diagnosis::scene::{Scene, is_read};

/// The most reads that a finding lists to show which nodes lack a write.
const READERS_SHOWN: usize = 3;

/// A write that is missing at the end counts as lost only if it has been missing this many times as
/// long as the longest lag that was seen. The margin is needed because lags vary.
const LAG_FACTOR: u64 = 2;

impl<'a> Miss<'_, 'a> {
    /// Returns a finding if one of the three rules applies.
    pub(super) fn find_loss(&self, scene: &Scene<'_>, habits: &Habits) -> Option<Finding<'a>> {
        let reads = self.reads_since_last_sighting();
        let last_reads = last_by_node(scene, reads);

        // Every rule needs a read that only a loss or lag can explain.
        let mut unexplained = reads
            .iter()
            .filter(|read| self.can_only_be_loss_or_lag(read, habits));
        let last_unexplained = unexplained.clone().next_back()?;

        // Choose the read that the report shows: the first that lag does not explain. In a store
        // that lags, that has to be a read at the leader. If there is none, take the last read,
        // which is the least likely to be merely stale.
        let shows_loss = |read: &&Read<'a>| !habits.has_shown_lag || is_at_leader(scene, read);
        let example = *unexplained
            .clone()
            .find(shows_loss)
            .unwrap_or(last_unexplained);
        let loss_with_evidence = |fate: Fate, evidence: &[Read<'a>]| {
            let mut finding = self.finding(Anomaly::LostWrite, example, fate);
            let shown = evidence.iter().take(READERS_SHOWN);
            finding.evidence.extend(shown.map(|it| it.operation));
            finding
        };

        // Rule 1.
        if self.is_gone_in_the_end(scene) && self.is_beyond_lag(scene, &last_reads, habits) {
            let evidence = [&last_reads[..], &reads[reads.len() - 1..]].concat();
            return Some(loss_with_evidence(Fate::GoneInTheEnd, &evidence));
        }

        // If only cas operations miss writes, the store may just ignore their conditions. Rules 2
        // and 3 then prove nothing.
        if !habits.has_misses_by_reads {
            return None;
        }

        // Rule 2. The last reads prove nothing here or in rule 3, so the fate is only `Unseen`.
        if let Some(&cas) = unexplained.find(|it| !is_read(it.operation)) {
            return Some(self.finding(Anomaly::LostWrite, cas, Fate::Unseen));
        }

        // Rule 3.
        if !habits.has_shown_lag && self.has_signs_of_loss(scene, &last_reads, habits) {
            return Some(loss_with_evidence(Fate::Unseen, &last_reads));
        }
        None
    }

    /// Returns whether a read began after the write's acknowledgement, and neither a retry nor
    /// a failed write can have brought the old value back.
    fn can_only_be_loss_or_lag(&self, read: &Read<'_>, habits: &Habits) -> bool {
        self.write.is_acknowledged()
            && end_of(self.write.operation) < read.operation.invoked
            && !self.may_be_repetition(read)
            && !self.may_be_failed_write(read, habits)
    }

    /// Returns whether this is the key's last write, and every node that still serves lacks it in
    /// the end, after it has had the time to catch up.
    pub fn is_gone_in_the_end(&self, scene: &Scene<'_>) -> bool {
        let reads = self.reads_since_last_sighting();
        let invocation_of_last = |reads: &[Read<'_>]| reads.last().map(|it| it.operation.invoked);
        let last_read_of_key_misses =
            invocation_of_last(reads) == invocation_of_last(&self.register.reads);
        if !last_read_of_key_misses || !self.is_of_last_write() {
            return false;
        }
        // If the history names no nodes, all reads may have gone to one node that is behind.
        if scene.node_of(self.write.operation).is_none() {
            return false;
        }

        // `has_rested` means that a read's node has had the time to catch up: the read began over a
        // second after the given time, and after any fault.
        let written = scene.time_of(self.write.operation).end;
        let late_reads = reads
            .iter()
            .filter(|it| scene.has_rested(it.operation, written));
        let lacking_nodes =
            BTreeSet::from_iter(late_reads.filter_map(|it| scene.node_of(it.operation)));

        // If the node's service has shards, each key lives on only some nodes. The others never
        // respond for this key, so the test of all nodes below could never hold. One node is then
        // enough. In return, the whole store must have rested, and not only this key.
        let last_read_follows_all_writes = reads
            .last()
            .is_some_and(|it| scene.has_rested(it.operation, scene.last_write));
        if last_read_follows_all_writes && lacking_nodes.iter().any(|node| scene.has_shards(node)) {
            return true;
        }

        let mut serving = scene.servers.iter().filter(|(_, serves)| **serves);
        !lacking_nodes.is_empty() && serving.all(|(node, _)| lacking_nodes.contains(node))
    }

    /// Returns whether lag cannot explain that every node lacks the write in the end. `last_reads`
    /// has each node's last read that missed the write. One of them must meet two conditions:
    ///
    /// - The time from the write to the read is well above the longest lag that was seen.
    /// - Its node is up to date. Otherwise a node that has stopped serving might have the write,
    ///   while all the others are behind.
    fn is_beyond_lag(&self, scene: &Scene<'_>, last_reads: &[Read<'a>], habits: &Habits) -> bool {
        let is_up_to_date = |read: &Read<'_>| {
            let node = scene.node_of(read.operation).unwrap_or_default();
            // `has_taken_over` holds if no node has stopped serving, or if this node has
            // acknowledged a write since they stopped. That test does not fit a service with
            // shards, where the other nodes lead other keys.
            is_at_leader(scene, read) || scene.has_shards(node) || scene.has_taken_over(node)
        };
        let is_late =
            |read: &Read<'_>| self.time_since_write(scene, read) > LAG_FACTOR * habits.longest_lag;

        // The code that made the history may know that the last reads show the final state, as
        // after the recovery in `tribunal crashes`. Neither condition is needed then.
        scene.ends_at_rest
            || last_reads
                .iter()
                .any(|read| is_up_to_date(read) && is_late(read))
    }

    /// Returns whether a write was probably lost, going only by the reads that missed it.
    /// `last_reads` has each node's last such read.
    fn has_signs_of_loss(
        &self,
        scene: &Scene<'_>,
        last_reads: &[Read<'a>],
        habits: &Habits,
    ) -> bool {
        let history_names_nodes = scene.node_of(self.write.operation).is_some();
        let all_nodes_missed_it = history_names_nodes
            && !last_reads.is_empty()
            && last_reads.len() == scene.servers.len();
        let a_node_forgot_it = last_reads
            .iter()
            .any(|it| self.node_saw_write_before(scene, it));

        // Each of these signs is unlikely for replicas that only lag, and two are taken to rule lag
        // out. The last write of a key is left to rule 1, because the final reads are better
        // evidence.
        let signs = [
            all_nodes_missed_it && last_reads.len() > 1,
            a_node_forgot_it,
            habits.has_misses_everywhere,
        ];
        let sign_count = signs.iter().filter(|holds| **holds).count();
        if sign_count >= 2 && !self.is_of_last_write() {
            return true;
        }

        // A crash or a failover is the usual occasion for a loss. So it is also enough that the
        // leader or all nodes lacked the write after a fault.
        let written = scene.time_of(self.write.operation).start;
        let missed = scene.time_of(self.first_read().operation).start;
        let leader_or_all_missed_it =
            all_nodes_missed_it || last_reads.iter().any(|read| is_at_leader(scene, read));
        leader_or_all_missed_it && scene.faults_during(written..missed).next().is_some()
    }

    /// Returns a finding if the write was acknowledged, but every node lacks it in the end. The
    /// anomaly is a lost write, or only a stale read if the old value may have been written again.
    ///
    /// This replaces `classify` under a weaker consistency model. Such a model allows stale reads,
    /// so only the final state of the key matters.
    pub fn find_lasting_lack(&self, scene: &Scene<'_>, habits: &Habits) -> Option<Finding<'a>> {
        if !self.write.is_acknowledged() || !self.is_gone_in_the_end(scene) {
            return None;
        }

        let reads = self.reads_since_last_sighting();
        let last = reads.last()?;
        let first_with_final_value = *reads.iter().find(|it| it.value == last.value)?;
        let mut finding = self.finding(
            Anomaly::LostWrite,
            first_with_final_value,
            Fate::GoneInTheEnd,
        );
        if !self.can_only_be_loss_or_lag(last, habits) {
            finding.anomaly = Anomaly::StaleRead;
            finding.suspects = self.list_suspects(last, habits);
        }

        let shown = last_by_node(scene, reads).into_iter().take(READERS_SHOWN);
        finding.evidence.extend(shown.map(|it| it.operation));
        Some(finding)
    }
}
