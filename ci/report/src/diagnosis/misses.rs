//! Explains why reads of a register returned an old value. The checker has already found the
//! history invalid. The report should also name the anomaly, such as a stale read or a lost write,
//! but only if the history leaves no other likely cause.
//!
//! ```text
//! write 1        ok    1 is the *old value*
//! write 2        ok    the *missed write*
//! read at n2  -> 1     this read *misses* the write
//! read at n1  -> 2     a *sighting* of the write; it follows a miss, so the write has *come back*
//! ```
//!
//! Here n2 was only behind. Without the last read, the write might also have been lost. A
//! successful cas counts as a read of the value that it expected; a *plain read* is any other read.
//!
//! The caller groups the reads by the write that they miss, and makes a `Miss` of each group.
//! `Habits::of` sums up how the store misbehaves on all keys. `Miss::classify` then names the
//! anomalies of each `Miss`. There are five possible causes, and it names one only if the history
//! excludes the others:
//!
//! | cause | is excluded if |
//! |---|---|
//! | lag: a replica is behind | (1) every node lacks the write in the end, or (2) a cas succeeded on the old value, or (3) no missed write of any key came back, and there are further signs of loss |
//! | a cas ignores its condition | plain reads miss writes too |
//! | repetition: a retry wrote the old value again | every write of the old value was acknowledged before the missed write began |
//! | a failed write took effect | no write of the old value has failed since the missed write began |
//! | loss of the write | a later read returns it |
//!
//! Lag can never be excluded with certainty, because a replica may be any amount behind. So rules 1
//! and 3 are heuristics; `find_loss` has an example of each rule. They decide only the name in the
//! report, and never the verdict.
//!
//! Most functions take a `Scene`: the history, indexed to tell the node and the time of an
//! operation, the node's role then, and the faults. `scene.servers` has each node that has served an
//! operation, with a flag that is true if it still serves at the end. In a store with *shards*,
//! each key lives on only some of those nodes.

use std::collections::BTreeSet;

use super::kinds::{Cause, Fate, Finding, Suspect, last_by_node, proof_of};
use super::register::{Read, Register, Write, end_of};
use super::scene::{Scene, is_read as is_plain_read};
use crate::anomaly::Anomaly;
use crate::roles::Role;

/// The most reads that a finding lists to show which nodes lack a write.
const READERS_SHOWN: usize = 3;

/// The number of misses that must look like repetitions before that cause is named. One is too few:
/// the loss of a write also brings an old value back, and the write of that value may have been
/// pending by chance.
const REPETITIONS_MIN: usize = 3;

/// The number of missed writes from which it is a sign of loss that none came back. With fewer,
/// each may just have been overwritten before a lagging replica could return it.
const MISSES_MIN: usize = 3;

/// A write that is missing at the end counts as lost only if it has been missing this many times as
/// long as the longest lag that was seen. The margin is needed because lags vary.
const LAG_FACTOR: u64 = 2;

/// One missed write, with the reads that missed it and those that saw it.
pub struct Miss<'r, 'a> {
    /// All reads and writes of the key.
    pub register: &'r Register<'a>,
    pub write: Write<'a>,
    /// The reads that missed the write, in the order of their invocations. Never empty.
    pub reads: Vec<Read<'a>>,
    /// The reads that probably returned the write. Another write may have had the same value.
    pub sightings: Vec<Read<'a>>,
}

/// The ways in which the store has misbehaved on any key, its *habits*. They affect the diagnosis
/// of every miss: if replicas lag on one key, for example, then lag may also explain a miss on
/// another.
pub struct Habits {
    /// True if a missed write has come back, which shows that replicas lag.
    has_shown_lag: bool,
    /// The longest time, in nanoseconds, for which every node lacked a write that came back.
    longest_lag: u64,
    /// True if a plain read, and not only a cas, has missed a write.
    has_misses_by_plain_reads: bool,
    /// True if a failed write has taken effect.
    has_applied_failed_writes: bool,
    /// True if at least `MISSES_MIN` writes were missed, there are several nodes, and each node has
    /// missed a write.
    has_misses_everywhere: bool,
    /// True if a repetition can explain every miss, and at least `REPETITIONS_MIN` look like one.
    has_only_repetitions: bool,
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
            has_misses_by_plain_reads: misses
                .iter()
                .flat_map(|miss| &miss.reads)
                .any(|read| is_plain_read(read.operation)),
            has_applied_failed_writes: others.iter().any(|it| it.anomaly == Anomaly::FailedWrite),
            has_only_repetitions: repetitions.count() >= REPETITIONS_MIN
                && misses
                    .iter()
                    .all(|miss| miss.may_be_repetition(miss.first_read())),
        }
    }
}

impl<'a> Miss<'_, 'a> {
    /// Returns the anomalies that this miss proves, at most one of each kind.
    ///
    /// 1. If the store repeats writes, and this miss looks like a repetition, report only that.
    /// 2. Report a lost write if the history proves one.
    /// 3. Report the reads that a loss does not explain as stale.
    ///
    /// Each finding has a `Fate`, which says what became of the missed write. It came back
    /// (`Survived`), or every node lacks it in its last reads (`GoneInTheEnd`). `Unseen` claims
    /// neither, only that no read returned the write again. A repetition gets that fate, as does a
    /// loss that the last reads do not prove.
    pub fn classify(&self, scene: &Scene<'_>, habits: &Habits) -> Vec<Finding<'a>> {
        if habits.has_only_repetitions && self.looks_like_repetition(scene) {
            return vec![self.finding(Anomaly::AppliedTwice, *self.first_read(), Fate::Unseen)];
        }

        let mut findings = Vec::from_iter(self.find_loss(scene, habits));
        let is_lost = !findings.is_empty();

        let (stale_reads, fate) = if is_lost {
            if !self.has_come_back() {
                return findings;
            }
            // The write was missed, came back, and was lost only after that. The reads before its
            // last sighting were merely stale, and from their point of view it survived.
            (self.reads_before_last_sighting(), Fate::Survived)
        } else if self.is_gone_in_the_end(scene) {
            (self.reads_since_last_sighting(), Fate::GoneInTheEnd)
        } else if self.has_come_back() {
            (&self.reads[..], Fate::Survived)
        } else {
            (&self.reads[..], Fate::Unseen)
        };

        // Blame a follower only if the write was there to be read: it came back, or it was seen in
        // a store whose replicas lag. If the write was lost, the reader's role is no clue.
        let was_seen_in_lagging_store = habits.has_shown_lag && !self.sightings.is_empty();
        let may_blame_follower = fate == Fate::Survived || was_seen_in_lagging_store;

        for &read in stale_reads {
            let anomaly = match scene.role_of(read.operation) {
                _ if !is_plain_read(read.operation) => Anomaly::WrongCas,
                Some(Role::DeposedLeader) => Anomaly::StaleReadAtDeposedLeader,
                Some(Role::Follower) if may_blame_follower => Anomaly::StaleReadAtFollower,
                _ => Anomaly::StaleRead,
            };
            if findings.iter().all(|known| known.anomaly != anomaly) {
                let names_no_cause = matches!(anomaly, Anomaly::StaleRead | Anomaly::WrongCas);
                let mut finding = self.finding(anomaly, read, fate);
                if names_no_cause && fate != Fate::Survived {
                    finding.suspects = self.list_suspects(&read, habits);
                }
                findings.push(finding);
            }
        }
        findings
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

    /// Lists the possible causes of a read's old value, for a finding that proves none of them.
    fn list_suspects(&self, read: &Read<'_>, habits: &Habits) -> Vec<Suspect> {
        let first = if is_plain_read(read.operation) {
            Suspect::Lag
        } else {
            Suspect::IgnoredCondition
        };
        let mut suspects = vec![first, Suspect::Loss];
        if self.may_be_repetition(read) {
            suspects.push(Suspect::Repetition);
        }
        if self.may_be_failed_write(read, habits) {
            suspects.push(Suspect::FailedWrite);
        }
        suspects
    }

    /// Returns a finding if the write was lost.
    ///
    /// That takes a read since the last sighting which neither a repetition nor a failed write can
    /// explain. One of these rules must also exclude lag. Each example follows `write 1` and `write
    /// 2`.
    ///
    /// 1. Every node lacks the write in the end: much later, n1, n2 and n3 all read 1. A replica
    ///    that lags would have caught up by then. "Much later" is a heuristic; see `is_beyond_lag`.
    /// 2. A cas succeeded on the old value: `cas 1 to 3` is acknowledged. A cas is decided where
    ///    writes are, and not on a copy that lags.
    /// 3. No missed write has ever come back in this store, and there are other signs: n1 reads 2,
    ///    and then n1, n2 and n3 all read 1, until a `write 3`. This is a heuristic; see
    ///    `has_signs_of_loss`.
    fn find_loss(&self, scene: &Scene<'_>, habits: &Habits) -> Option<Finding<'a>> {
        let reads = self.reads_since_last_sighting();
        let last_reads = last_by_node(scene, reads);
        let mut unexplained = reads
            .iter()
            .filter(|read| self.can_only_be_loss_or_lag(read, habits));

        // Choose the read that the report shows: the first that lag does not explain. In a store
        // that lags, that has to be a read at the leader. If there is none, take the last read,
        // which is the least likely to be merely stale.
        let shows_loss = |read: &&Read<'a>| !habits.has_shown_lag || is_at_leader(scene, read);
        let example = *unexplained
            .clone()
            .find(shows_loss)
            .or(unexplained.clone().next_back())?;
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
        if !habits.has_misses_by_plain_reads {
            return None;
        }

        // Rule 2.
        if let Some(&cas) = unexplained.find(|it| !is_plain_read(it.operation)) {
            return Some(self.finding(Anomaly::LostWrite, cas, Fate::Unseen));
        }

        // Rule 3.
        if !habits.has_shown_lag && self.has_signs_of_loss(scene, &last_reads, habits) {
            return Some(loss_with_evidence(Fate::Unseen, &last_reads));
        }
        None
    }

    /// Returns whether a read began after the write's acknowledgement, and neither a repetition nor
    /// a failed write can have brought the old value back.
    fn can_only_be_loss_or_lag(&self, read: &Read<'_>, habits: &Habits) -> bool {
        self.write.is_acknowledged()
            && end_of(self.write.operation) < read.operation.invoked
            && !self.may_be_repetition(read)
            && !self.may_be_failed_write(read, habits)
    }

    /// Returns whether the missed write is the last acknowledged write of its key.
    pub fn is_of_last_write(&self) -> bool {
        let last = self.register.writes.iter().rfind(|it| it.is_acknowledged());
        last.is_some_and(|it| it.operation.invoked == self.write.operation.invoked)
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

        // With shards, the leaders of other shards never respond for this key, so the test of all
        // nodes below could never hold. One node is then enough, under a stricter condition: the
        // last read must also come a second after the last write to any key.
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
        // `has_taken_over` holds if no node has stopped serving, or if this node has acknowledged a
        // write since they stopped.
        let is_up_to_date = |read: &Read<'_>| {
            let node = scene.node_of(read.operation).unwrap_or_default();
            is_at_leader(scene, read) || scene.has_shards(node) || scene.has_taken_over(node)
        };
        let is_late =
            |read: &Read<'_>| self.time_since_write(scene, read) > LAG_FACTOR * habits.longest_lag;

        // If the caller vouches for the last reads, neither condition is needed.
        let last_reads_show_final_state = scene.ends_at_rest;
        last_reads_show_final_state
            || last_reads
                .iter()
                .any(|read| is_up_to_date(read) && is_late(read))
    }

    /// Returns whether a write was probably lost, going only by the reads that missed it.
    /// `last_reads` has each node's last such read. Either of these is enough:
    ///
    /// - The write was overwritten later, and two of these three signs hold: all of several nodes
    ///   missed it; a node returned it and then missed it; every node misses writes in this store
    ///   (`has_misses_everywhere`). The last write of a key does not qualify, because the final
    ///   reads are better evidence for it, and rule 1 of `find_loss` has used them.
    /// - The leader or all nodes lacked the write, and a fault was in place between the write and
    ///   the first read that missed it. A crash or a failover is the usual occasion for a loss.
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

        // Each of these signs is unlikely for replicas that only lag. Two of them are taken to rule
        // lag out.
        let signs = [
            all_nodes_missed_it && last_reads.len() > 1,
            a_node_forgot_it,
            habits.has_misses_everywhere,
        ];
        let sign_count = signs.iter().filter(|holds| **holds).count();
        if sign_count >= 2 && !self.is_of_last_write() {
            return true;
        }

        let written = scene.time_of(self.write.operation).start;
        let missed = scene.time_of(self.first_read().operation).start;
        let leader_or_all_missed_it =
            all_nodes_missed_it || last_reads.iter().any(|read| is_at_leader(scene, read));
        leader_or_all_missed_it && scene.faults_during(written..missed).next().is_some()
    }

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

    /// Returns the nanoseconds from the end of the write until the start of a read.
    fn time_since_write(&self, scene: &Scene<'_>, read: &Read<'_>) -> u64 {
        scene
            .time_of(read.operation)
            .start
            .saturating_sub(scene.time_of(self.write.operation).end)
    }

    /// Returns whether a failed write may be the source of a read's value. If the store is known to
    /// apply failed writes, any failed write of that value counts. Otherwise it must have ended
    /// after the missed write began.
    fn may_be_failed_write(&self, read: &Read<'_>, habits: &Habits) -> bool {
        let failed = self.register.failed_source_of(read);
        failed.is_some_and(|it| {
            habits.has_applied_failed_writes || end_of(it) > self.write.operation.invoked
        })
    }

    /// Returns whether a write of the read's value was still unacknowledged at some time between
    /// the start of the missed write and the read. A retry may then have applied it again.
    fn may_be_repetition(&self, read: &Read<'_>) -> bool {
        self.register
            .has_open_request(read, self.write.operation.invoked)
    }

    /// Returns whether a repetition is the likely cause of the first miss, and not just a possible
    /// one. For example, a client's write of 1 takes effect, but the client keeps waiting. Another
    /// client writes 2. A retry writes 1 again, and from then on even the leader returns 1.
    fn looks_like_repetition(&self, scene: &Scene<'_>) -> bool {
        let read = self.first_read();
        let old_write_end = self
            .register
            .source_of(read)
            .and_then(|it| it.operation.completed);
        // The only write of the old value was still pending when the missed write had taken effect.
        let old_write_was_pending = self.register.has_one_source(read)
            && old_write_end.is_some_and(|end| end > self.write.effective_by());
        let cannot_be_lag = || self.node_saw_write_before(scene, read) || is_at_leader(scene, read);

        old_write_was_pending
            && is_plain_read(read.operation)
            && !self.has_come_back()
            && cannot_be_lag()
    }

    /// Returns whether the node of a read had returned the write before that read began.
    fn node_saw_write_before(&self, scene: &Scene<'_>, read: &Read<'_>) -> bool {
        let node = scene.node_of(read.operation);
        let mut earlier = self
            .sightings
            .iter()
            .filter(|it| end_of(it.operation) < read.operation.invoked);
        node.is_some() && earlier.any(|it| scene.node_of(it.operation) == node)
    }

    /// Returns whether a read returned the write after another read had missed it.
    fn has_come_back(&self) -> bool {
        self.sightings
            .iter()
            .any(|it| it.operation.invoked > end_of(self.first_read().operation))
    }

    /// Returns the first read that missed the write.
    fn first_read(&self) -> &Read<'a> {
        &self.reads[0]
    }

    /// Returns the reads that missed the write and ended before its last sighting began. Without a
    /// sighting, there are none.
    fn reads_before_last_sighting(&self) -> &[Read<'a>] {
        let last_sighting = self.sightings.last().map_or(0, |it| it.operation.invoked);
        let before = self
            .reads
            .iter()
            .take_while(|it| end_of(it.operation) < last_sighting);
        &self.reads[..before.count()]
    }

    /// Returns the reads that missed the write, except `reads_before_last_sighting`. The write
    /// never came back after these.
    fn reads_since_last_sighting(&self) -> &[Read<'a>] {
        &self.reads[self.reads_before_last_sighting().len()..]
    }

    /// Builds a finding about one read, with the operations that the report shows as evidence.
    fn finding(&self, anomaly: Anomaly, read: Read<'a>, mut fate: Fate) -> Finding<'a> {
        // Show that the missed write took effect before the read began, and that the old value was
        // written before the missed write began.
        let mut evidence = vec![read.operation];
        evidence.extend(proof_of(&self.write, read.operation.invoked));
        if let Some(old_write) = self.register.source_of(&read) {
            evidence.extend(proof_of(&old_write, self.write.operation.invoked));
        }

        // The next sighting shows that the write was kept. Without one, the last sighting shows
        // until when it existed.
        let next_sighting = self
            .sightings
            .iter()
            .find(|it| it.operation.invoked > read.operation.invoked);
        evidence.extend(
            next_sighting
                .or(self.sightings.last())
                .map(|it| it.operation),
        );
        // The write may have come back after an earlier read, but not after this one.
        if fate == Fate::Survived && next_sighting.is_none() {
            fate = Fate::Unseen;
        }

        // An example is clearer if the old value has a single possible source.
        let is_clear_example = self.register.has_one_source(&read);
        Finding {
            anomaly,
            read,
            cause: Cause::Missed(self.write, fate),
            evidence,
            is_plain: is_clear_example,
            suspects: Vec::new(),
        }
    }
}

fn is_at_leader(scene: &Scene<'_>, read: &Read<'_>) -> bool {
    scene.role_of(read.operation) == Some(Role::Leader)
}
