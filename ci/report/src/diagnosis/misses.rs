//! Decides why reads of a register lack a write. A cause is named only if the history excludes the
//! others. A *miss* is a write with the reads that lack it, and a *sighting* is a read that
//! returned it.
//!
//! | cause | is excluded if |
//! |---|---|
//! | a replica is behind | every node lacks the write, or the leader does, or a cas has built on the old value |
//! | a cas ignores its condition | plain reads miss writes too |
//! | an old write was applied again | no request to write the old value was open any more |
//! | a failed write took effect | no write of the old value failed in the meantime |
//! | the write was lost | a later read returns it |
//!
//! A write counts as lost only if the old value has no other source: no write of that value was
//! pending, or failed, since the missing write began. One of these must also rule out a replica that
//! is behind:
//!
//! - The last reads lack the write at every node that still serves, at least a second after the write
//!   and after any fault. If other nodes have stopped serving, one of the readers leads, or has
//!   acknowledged a write since.
//! - A cas succeeded on the old value, and plain reads miss writes too.
//! - No missing write ever reappeared, and after a fault this one was missing at the leader or at all
//!   nodes.
//! - No missing write ever reappeared, and two of three signs hold: this write was missing at all
//!   nodes; a node that had returned it lacked it later; every node missed some write, and at least
//!   three writes were missed.

use std::collections::BTreeSet;

use super::kinds::{Cause, Fate, Finding, Suspect, last_by_node, proof_of};
use super::register::{Read, Register, Write, end_of};
use super::scene::{Scene, is_read};
use crate::anomaly::Anomaly;
use crate::roles::Role;

/// The number of nodes whose reads an example lists.
const READERS_SHOWN: usize = 3;

/// The fewest returning old values from which a store counts as repeating writes. A single loss may
/// uncover the value of an open request by chance.
const REPETITIONS_MIN: usize = 3;

/// The fewest missed writes that count as a sign of loss. Fewer may all have been replaced before a
/// lagging read could return them.
const MISSES_MIN: usize = 3;

/// The factor by which a write must be missing longer than any write that came back, since lags
/// vary.
const LAG_FACTOR: u64 = 2;

/// The reads that have missed one write.
pub struct Miss<'r, 'a> {
    pub register: &'r Register<'a>,
    pub write: Write<'a>,
    /// The reads that missed the write, in the order of their invocations. Never empty.
    pub reads: Vec<Read<'a>>,
    /// The reads that probably returned the write.
    pub sightings: Vec<Read<'a>>,
}

/// The misbehaviours that a store has shown on any key. Each of them may also explain any other
/// miss.
pub struct Habits {
    /// True if a missed write has come back.
    has_stale_reads: bool,
    /// The longest time, in nanoseconds, for which every node lacked a write that came back.
    longest_lag: u64,
    /// True if a plain read, and not only a cas, has missed a write.
    has_wrong_reads: bool,
    /// True if a failed write has taken effect.
    has_effective_failures: bool,
    /// True if several writes were missed, and each of several nodes has missed one.
    has_misses_everywhere: bool,
    /// True if several old values came back, and each had an open request.
    has_only_repetitions: bool,
}

impl Habits {
    /// Collects the habits from all misses, and from the findings about `others`: wrong reads that
    /// are no misses.
    pub fn of(scene: &Scene<'_>, misses: &[Miss<'_, '_>], others: &[Finding<'_>]) -> Habits {
        // A write that came back shows a stale read, unless a retry of the old write explains why
        // it first went missing.
        let mut survived = misses
            .iter()
            .filter(|it| it.survival().is_some() && !it.may_be_repetition(&it.reads[0]));
        let repetitions = misses.iter().filter(|it| it.looks_like_repetition(scene));
        let readers = BTreeSet::from_iter(
            misses
                .iter()
                .flat_map(|it| &it.reads)
                .filter_map(|it| scene.node_of(it.operation)),
        );

        Habits {
            has_misses_everywhere: misses.len() >= MISSES_MIN
                && readers.len() >= scene.servers.len().max(2),
            longest_lag: survived
                .clone()
                .map(|it| it.lag_of_all_nodes(scene))
                .max()
                .unwrap_or(0),
            has_stale_reads: survived.next().is_some(),
            has_wrong_reads: misses
                .iter()
                .flat_map(|it| &it.reads)
                .any(|it| is_read(it.operation)),
            has_effective_failures: others.iter().any(|it| it.anomaly == Anomaly::FailedWrite),
            has_only_repetitions: repetitions.count() >= REPETITIONS_MIN
                && misses.iter().all(|it| it.may_be_repetition(&it.reads[0])),
        }
    }
}

impl<'a> Miss<'_, 'a> {
    /// Returns the anomalies that this miss proves, at most one of each kind.
    pub fn classify(&self, scene: &Scene<'_>, habits: &Habits) -> Vec<Finding<'a>> {
        if habits.has_only_repetitions && self.looks_like_repetition(scene) {
            // The fate says what became of the missed write. `Unseen` means that no read returned
            // it again.
            return vec![self.finding(Anomaly::AppliedTwice, self.reads[0], Fate::Unseen)];
        }

        let mut findings = Vec::from_iter(self.find_loss(scene, habits));
        // Choose the reads that count as merely stale. With a loss, only those before the last
        // sighting do. The split has these in `.0`, and the later ones in `.1`.
        let (stale, fate) = match self.survival() {
            _ if findings.is_empty() && self.is_gone_in_the_end(scene) => {
                (self.split_at_last_sighting().1, Fate::GoneInTheEnd)
            }
            Some(_) if findings.is_empty() => (&self.reads[..], Fate::Survived),
            Some(_) => (self.split_at_last_sighting().0, Fate::Survived),
            None if findings.is_empty() => (&self.reads[..], Fate::Unseen),
            None => return findings,
        };

        // The role of the reader is a clue only if the write was there to be read.
        let has_existed =
            fate == Fate::Survived || habits.has_stale_reads && !self.sightings.is_empty();
        for &read in stale {
            let anomaly = match scene.role_of(read.operation) {
                _ if !is_read(read.operation) => Anomaly::WrongCas,
                Some(Role::DeposedLeader) => Anomaly::StaleReadAtDeposedLeader,
                Some(Role::Follower) if has_existed => Anomaly::StaleReadAtFollower,
                _ => Anomaly::StaleRead,
            };
            if findings.iter().all(|known| known.anomaly != anomaly) {
                let is_vague = matches!(anomaly, Anomaly::StaleRead | Anomaly::WrongCas);
                let mut finding = self.finding(anomaly, read, fate);
                if is_vague && fate != Fate::Survived {
                    finding.suspects = self.list_suspects(&read, habits);
                }
                findings.push(finding);
            }
        }
        findings
    }

    /// Returns a finding if the key ends with another value in place of this write, at every node.
    pub fn find_lasting_lack(&self, scene: &Scene<'_>, habits: &Habits) -> Option<Finding<'a>> {
        if !self.write.is_acknowledged() || !self.is_gone_in_the_end(scene) {
            return None;
        }

        let reads = self.split_at_last_sighting().1;
        let last = reads.last()?;
        let first = *reads.iter().find(|it| it.value == last.value)?;
        let mut finding = self.finding(Anomaly::LostWrite, first, Fate::GoneInTheEnd);
        if !self.has_no_other_source(last, habits) {
            finding.anomaly = Anomaly::StaleRead;
            finding.suspects = self.list_suspects(last, habits);
        }

        let shown = last_by_node(scene, reads).into_iter().take(READERS_SHOWN);
        finding.evidence.extend(shown.map(|it| it.operation));
        Some(finding)
    }

    fn list_suspects(&self, read: &Read<'_>, habits: &Habits) -> Vec<Suspect> {
        let first = if is_read(read.operation) {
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

    /// Returns a finding if the history proves that the write was lost, by the rules in the
    /// module's header.
    fn find_loss(&self, scene: &Scene<'_>, habits: &Habits) -> Option<Finding<'a>> {
        let reads = self.split_at_last_sighting().1;
        let last_reads = last_by_node(scene, reads);
        let mut unexplained = reads
            .iter()
            .filter(|read| self.has_no_other_source(read, habits));

        // An earlier read at another node may have been merely stale.
        let shows_loss = |read: &&Read<'a>| !habits.has_stale_reads || is_at_leader(scene, read);
        // If every read may have been stale, the last is the least likely to be.
        let first = *unexplained
            .clone()
            .find(shows_loss)
            .or(unexplained.clone().next_back())?;

        let (fate, witnesses) =
            if self.is_gone_in_the_end(scene) && self.is_beyond_lag(scene, &last_reads, habits) {
                (
                    Fate::GoneInTheEnd,
                    [&last_reads, &reads[reads.len() - 1..]].concat(),
                )
            } else if !habits.has_wrong_reads {
                return None;
            } else if let Some(&cas) = unexplained.find(|it| !is_read(it.operation)) {
                return Some(self.finding(Anomaly::LostWrite, cas, Fate::Unseen));
            } else if self.is_gone_until_replaced(scene, &last_reads, habits) {
                (Fate::Unseen, last_reads)
            } else {
                return None;
            };

        let mut finding = self.finding(Anomaly::LostWrite, first, fate);
        let shown = witnesses.iter().take(READERS_SHOWN);
        finding.evidence.extend(shown.map(|it| it.operation));
        Some(finding)
    }

    /// Returns whether a read came after the write's acknowledgement, and nothing since can have
    /// written the read's value.
    fn has_no_other_source(&self, read: &Read<'_>, habits: &Habits) -> bool {
        self.write.is_acknowledged()
            && end_of(self.write.operation) < read.operation.invoked
            && !self.may_be_repetition(read)
            && !self.may_be_failed_write(read, habits)
    }

    pub fn is_of_last_write(&self) -> bool {
        let last = self.register.writes.iter().rfind(|it| it.is_acknowledged());
        last.is_some_and(|it| it.operation.invoked == self.write.operation.invoked)
    }

    /// Returns whether the last reads lack the write at every node that still serves. False if the
    /// history names no nodes, since all reads may then have gone to one that is behind.
    pub fn is_gone_in_the_end(&self, scene: &Scene<'_>) -> bool {
        let reads = self.split_at_last_sighting().1;
        let invocation_of_last = |reads: &[Read<'_>]| reads.last().map(|it| it.operation.invoked);
        if invocation_of_last(reads) != invocation_of_last(&self.register.reads)
            || !self.is_of_last_write()
            || scene.node_of(self.write.operation).is_none()
        {
            return false;
        }

        let written = scene.time_of(self.write.operation).end;
        // Keep the reads that came long enough after the write, and after any fault.
        let rested = reads
            .iter()
            .filter(|it| scene.has_rested(it.operation, written));
        let nodes = BTreeSet::from_iter(rested.filter_map(|it| scene.node_of(it.operation)));

        // With shards, one node is enough: the leaders of other shards never respond for this key.
        let is_final = reads
            .last()
            .is_some_and(|it| scene.has_rested(it.operation, scene.last_write));
        if is_final && nodes.iter().any(|node| scene.has_shards(node)) {
            return true;
        }
        let mut serving = scene.servers.iter().filter(|(_, serves)| **serves);
        !nodes.is_empty() && serving.all(|(node, _)| nodes.contains(node))
    }

    /// Returns whether lag cannot explain one of these reads. The read must come late enough, at a
    /// node that cannot be behind one that has stopped serving.
    fn is_beyond_lag(&self, scene: &Scene<'_>, last_reads: &[Read<'a>], habits: &Habits) -> bool {
        let is_current = |read: &Read<'_>| {
            let node = scene.node_of(read.operation).unwrap_or_default();
            is_at_leader(scene, read) || scene.has_shards(node) || scene.has_taken_over(node)
        };
        // With `ends_at_rest`, the caller knows that the last reads show the final state.
        scene.ends_at_rest
            || last_reads.iter().any(|read| {
                is_current(read) && self.age_at(scene, read) > LAG_FACTOR * habits.longest_lag
            })
    }

    /// Returns whether a write was lost before it was replaced: either two signs rule out lag, or
    /// the leader or all nodes lacked it after a fault.
    fn is_gone_until_replaced(
        &self,
        scene: &Scene<'_>,
        last_reads: &[Read<'a>],
        habits: &Habits,
    ) -> bool {
        if habits.has_stale_reads {
            return false;
        }

        let is_everywhere = !last_reads.is_empty()
            && last_reads.len() == scene.servers.len()
            && scene.node_of(self.write.operation).is_some();
        let has_gone_back = last_reads.iter().any(|it| self.has_gone_back(scene, it));

        // Each of these signs is unlikely for replicas that only lag, and two of them rule lag out.
        let signs = [
            is_everywhere && last_reads.len() > 1,
            has_gone_back,
            habits.has_misses_everywhere,
        ];
        // These signs apply only to a write that was replaced later.
        if signs.iter().filter(|it| **it).count() > 1 && !self.is_of_last_write() {
            return true;
        }

        let written = scene.time_of(self.write.operation).start;
        let missed = scene.time_of(self.reads[0].operation).start;
        (is_everywhere || last_reads.iter().any(|read| is_at_leader(scene, read)))
            && scene.faults_during(written..missed).next().is_some()
    }

    /// Returns the time for which every node lacked the write before it came back.
    fn lag_of_all_nodes(&self, scene: &Scene<'_>) -> u64 {
        let last_reads = last_by_node(scene, self.split_at_last_sighting().0);
        match last_reads.first() {
            Some(read) if last_reads.len() == scene.servers.len() => self.age_at(scene, read),
            _ => 0,
        }
    }

    /// Returns the nanoseconds from the end of the write until the start of a read.
    fn age_at(&self, scene: &Scene<'_>, read: &Read<'_>) -> u64 {
        scene
            .time_of(read.operation)
            .start
            .saturating_sub(scene.time_of(self.write.operation).end)
    }

    /// Returns whether a failed write may be the source of a read's value. Unless failed writes are
    /// known to take effect, only one that ended after the missed write began counts.
    fn may_be_failed_write(&self, read: &Read<'_>, habits: &Habits) -> bool {
        let failed = self.register.failed_source_of(read);
        failed.is_some_and(|it| {
            habits.has_effective_failures || end_of(it) > self.write.operation.invoked
        })
    }

    fn may_be_repetition(&self, read: &Read<'_>) -> bool {
        self.register
            .has_open_request(read, self.write.operation.invoked)
    }

    /// Returns whether the old value came back after its client had still been waiting, at a node
    /// that was not merely behind: the node leads, or has returned the newer value before.
    fn looks_like_repetition(&self, scene: &Scene<'_>) -> bool {
        let read = &self.reads[0];
        let request_end = self
            .register
            .source_of(read)
            .and_then(|it| it.operation.completed);
        let was_open = self.register.has_one_source(read)
            && request_end.is_some_and(|end| end > self.write.effective_by());

        was_open
            && is_read(read.operation)
            && self.survival().is_none()
            && (self.has_gone_back(scene, read) || is_at_leader(scene, read))
    }

    /// Returns whether the node of a read had returned the write before.
    fn has_gone_back(&self, scene: &Scene<'_>, read: &Read<'_>) -> bool {
        let node = scene.node_of(read.operation);
        let mut earlier = self
            .sightings
            .iter()
            .filter(|it| end_of(it.operation) < read.operation.invoked);
        node.is_some() && earlier.any(|it| scene.node_of(it.operation) == node)
    }

    /// Returns the first read that returned the write after another had missed it.
    fn survival(&self) -> Option<&Read<'a>> {
        self.sightings
            .iter()
            .find(|it| it.operation.invoked > end_of(self.reads[0].operation))
    }

    /// Splits the reads that missed the write into those that ended before its last sighting, and
    /// the rest.
    fn split_at_last_sighting(&self) -> (&[Read<'a>], &[Read<'a>]) {
        let seen = self.sightings.last().map_or(0, |it| it.operation.invoked);
        let before = self
            .reads
            .iter()
            .take_while(|it| end_of(it.operation) < seen);
        self.reads.split_at(before.count())
    }

    fn finding(&self, anomaly: Anomaly, read: Read<'a>, mut fate: Fate) -> Finding<'a> {
        let mut evidence = vec![read.operation];
        evidence.extend(proof_of(&self.write, read.operation.invoked));
        if let Some(source) = self.register.source_of(&read) {
            evidence.extend(proof_of(&source, self.write.operation.invoked));
        }

        // The next sighting shows that the write was kept. Without one, the last sighting shows
        // until when it existed.
        let next = self
            .sightings
            .iter()
            .find(|it| it.operation.invoked > read.operation.invoked);
        evidence.extend(next.or(self.sightings.last()).map(|it| it.operation));
        if fate == Fate::Survived && next.is_none() {
            fate = Fate::Unseen;
        }

        Finding {
            anomaly,
            read,
            cause: Cause::Missed(self.write, fate),
            evidence,
            // A plain finding is one whose value has a single possible source.
            is_plain: self.register.has_one_source(&read),
            suspects: Vec::new(),
        }
    }
}

fn is_at_leader(scene: &Scene<'_>, read: &Read<'_>) -> bool {
    scene.role_of(read.operation) == Some(Role::Leader)
}
