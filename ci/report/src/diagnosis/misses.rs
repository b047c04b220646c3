//! Names the anomaly behind reads of a register that returned an old value, such as a stale read or
//! a lost write. The checker has already found the history invalid, so this decides only the name
//! in the report, and never the verdict.
//!
//! ```text
//! write 1        ok    1 is the *old value*
//! write 2        ok    the *missed write*
//! read at n2  -> 1     this read *misses* the write
//! read at n1  -> 2     a *sighting* of the write; it follows a miss, so the write has *come back*
//! ```
//!
//! Here n2 was only behind. Without the last read, there would be other causes to consider:
//!
//! | cause | module |
//! |---|---|
//! | the write was lost | `loss` |
//! | a retry or a failed write put the old value back | `rewrites` |
//!
//! A cause is named only if the history makes the others unlikely. Otherwise the finding lists the
//! suspects. The store's behaviour on other keys, its `Habits`, helps to decide.
//!
//! A successful cas counts as a `Read` of the value that it expected, but `is_read` is false for
//! it. A `Scene` is the history, indexed to tell an operation's node, that node's role, and the
//! faults.

mod habits;
mod loss;
mod rewrites;

pub use self::habits::Habits;
use super::kinds::{Cause, Fate, Finding, Suspect, proof_of};
use super::register::{Read, Register, Write, end_of};
use super::scene::{Scene, is_read};
use crate::anomaly::Anomaly;
use crate::roles::Role;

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

impl<'a> Miss<'_, 'a> {
    /// Returns the anomalies that this miss shows, at most one of each kind.
    ///
    /// 1. If the store repeats writes, and this miss looks like a repetition, report only that.
    /// 2. Report a lost write if `find_loss` finds one.
    /// 3. Report the reads that a loss does not explain as stale.
    pub fn classify(&self, scene: &Scene<'_>, habits: &Habits) -> Vec<Finding<'a>> {
        if habits.has_only_repetitions && self.looks_like_repetition(scene) {
            // `Fate::Unseen` claims only that no read returned the write again.
            return vec![self.finding(Anomaly::AppliedTwice, *self.first_read(), Fate::Unseen)];
        }

        let mut findings = Vec::from_iter(self.find_loss(scene, habits));
        let is_lost = !findings.is_empty();
        if is_lost && !self.has_come_back() {
            return findings;
        }
        let (stale_reads, fate) = self.stale_reads(scene, is_lost);

        // Blame a follower only if the write was there to be read: it came back, or it was seen in
        // a store whose replicas lag. If the write was lost, the reader's role is no clue.
        let was_seen_in_lagging_store = habits.has_shown_lag && !self.sightings.is_empty();
        let may_blame_follower = fate == Fate::Survived || was_seen_in_lagging_store;

        for &read in stale_reads {
            let anomaly = match scene.role_of(read.operation) {
                _ if !is_read(read.operation) => Anomaly::WrongCas,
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

    /// Returns the reads to report as stale, and what became of the write after them.
    fn stale_reads(&self, scene: &Scene<'_>, is_lost: bool) -> (&[Read<'a>], Fate) {
        if is_lost {
            // The write was missed, came back, and was lost only after that. The reads before its
            // last sighting were merely stale, and from their point of view it survived.
            return (self.reads_before_last_sighting(), Fate::Survived);
        }
        if self.is_gone_in_the_end(scene) {
            // The write is gone, but `find_loss` could not rule out a long lag, a retry or a failed
            // write. So claim only a stale read.
            return (self.reads_since_last_sighting(), Fate::GoneInTheEnd);
        }
        if self.has_come_back() {
            return (&self.reads[..], Fate::Survived);
        }
        (&self.reads[..], Fate::Unseen)
    }

    /// Lists the possible causes of a read's old value, for a finding that proves none of them.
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
        // `Survived` holds for the miss as a whole. For this read, it needs a later sighting.
        if fate == Fate::Survived && next_sighting.is_none() {
            fate = Fate::Unseen;
        }

        Finding {
            anomaly,
            read,
            cause: Cause::Missed(self.write, fate),
            evidence,
            is_plain: self.register.has_one_source(&read),
            suspects: Vec::new(),
        }
    }
}

// Facts about a miss, for all the rules.
impl<'a> Miss<'_, 'a> {
    /// Returns whether the missed write is the last acknowledged write of its key.
    pub fn is_of_last_write(&self) -> bool {
        let last = self.register.writes.iter().rfind(|it| it.is_acknowledged());
        last.is_some_and(|it| it.operation.invoked == self.write.operation.invoked)
    }

    /// Returns the nanoseconds from the end of the write until the start of a read.
    fn time_since_write(&self, scene: &Scene<'_>, read: &Read<'_>) -> u64 {
        scene
            .time_of(read.operation)
            .start
            .saturating_sub(scene.time_of(self.write.operation).end)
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
}

fn is_at_leader(scene: &Scene<'_>, read: &Read<'_>) -> bool {
    scene.role_of(read.operation) == Some(Role::Leader)
}
