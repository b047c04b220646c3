//! Sorts the wrong reads of registers into kinds of anomaly. `docs/counterexamples.md` defines them.
//!
//! One old value can be a stale read, a lost write or a repeated one. The later reads tell them apart,
//! and where they do not, it stays a stale read.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_histories::{Operation, Value};

use super::register::{Misread, Read, Register, Write, end_of};
use super::scene::{Scene, is_read};
use crate::anomaly::Anomaly;
use crate::roles::Role;

/// The number of nodes whose reads an example lists.
const READERS_SHOWN: usize = 3;

/// One occurrence of an anomaly.
pub struct Finding<'a> {
    pub anomaly: Anomaly,
    /// The wrong read.
    pub read: Read<'a>,
    pub cause: Cause<'a>,
    /// All operations that a reader needs to see.
    pub evidence: Vec<&'a Operation>,
    /// Whether the value of the read has at most one possible source, which makes a clearer example.
    pub is_plain: bool,
}

/// The operation that the wrong read contradicts.
#[derive(Clone, Copy)]
pub enum Cause<'a> {
    NoWrite,
    FailedWrite(&'a Operation),
    LaterWrite(&'a Operation),
    Missed(Write<'a>, Fate),
    OtherReplica(Read<'a>),
}

/// The later history of a write that a read has missed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// A later read returned it.
    Survived,
    /// The last reads of the key lack it, at every node that still serves.
    GoneInTheEnd,
    /// It was overwritten, or the history ends, before any read returned it again.
    Unseen,
}

/// The reads that have missed one write.
struct Miss<'r, 'a> {
    register: &'r Register<'a>,
    write: Write<'a>,
    /// By invocation, and not empty.
    reads: Vec<Read<'a>>,
    /// The reads that probably returned the write.
    sightings: Vec<Read<'a>>,
}

pub fn find<'a>(scene: &'a Scene<'_>, keys: &BTreeSet<Option<&Value>>) -> Vec<Finding<'a>> {
    let registers = scene.registers(keys);
    let mut findings = Vec::new();
    let mut misses = Vec::new();
    for register in &registers {
        let mut of_key = sort_reads(register, &mut findings);
        if let Some(divergence) = find_divergence(scene, register) {
            // The last reads of such a key are more than stale.
            of_key.retain(|miss| {
                !miss.is_of_last_write()
                    || miss.is_gone_in_the_end(scene, miss.split_at_last_sighting().1)
            });
            findings.push(divergence);
        }
        misses.extend(of_key);
    }

    // An old value may also come from a write that only seemed to fail.
    let failures_take_effect = findings.iter().any(|it| it.anomaly == Anomaly::FailedWrite);
    misses.retain(|miss| !miss.may_be_failed_write(scene, failures_take_effect));

    // A store that has once served a merely stale read may have done so each time.
    let reads_stale = misses
        .iter()
        .any(|it| it.survival().is_some() && !it.may_be_repetition());
    for miss in &misses {
        findings.extend(miss.classify(scene, reads_stale));
    }
    findings
}

/// Returns the stale reads by the write that they missed, and adds the other wrong ones to `findings`.
fn sort_reads<'r, 'a>(
    register: &'r Register<'a>,
    findings: &mut Vec<Finding<'a>>,
) -> Vec<Miss<'r, 'a>> {
    let mut stale: BTreeMap<usize, Vec<Read<'a>>> = BTreeMap::new();
    let mut sightings: BTreeMap<u64, Vec<Read<'a>>> = BTreeMap::new();
    for &read in &register.reads {
        let mut add = |anomaly, cause, write: Option<&'a Operation>| {
            let evidence = write.into_iter().chain([read.operation]).collect();
            findings.push(Finding {
                anomaly,
                read,
                cause,
                evidence,
                is_plain: true,
            });
        };
        match register.refute(&read) {
            Some(Misread::Stale(missed)) => stale.entry(missed).or_default().push(read),
            Some(Misread::Unwritten) => add(Anomaly::UnwrittenValue, Cause::NoWrite, None),
            Some(Misread::Failed(write)) => {
                add(Anomaly::FailedWrite, Cause::FailedWrite(write), Some(write))
            }
            Some(Misread::Future(write)) => {
                add(Anomaly::FutureValue, Cause::LaterWrite(write), Some(write))
            }
            None => {
                if let Some(source) = register.source_of(&read) {
                    sightings
                        .entry(source.operation.invoked)
                        .or_default()
                        .push(read);
                }
            }
        }
    }

    let misses = stale.into_iter().map(|(missed, reads)| {
        let write = register.writes[missed];
        let sightings = sightings
            .remove(&write.operation.invoked)
            .unwrap_or_default();
        Miss {
            register,
            write,
            reads,
            sightings,
        }
    });
    misses.collect()
}

/// Two nodes whose last reads differ, although each had the time to catch up.
fn find_divergence<'a>(scene: &Scene<'_>, register: &Register<'a>) -> Option<Finding<'a>> {
    let last_write = register
        .writes
        .iter()
        .max_by_key(|it| scene.time_of(it.operation).end)?;
    let written = scene.time_of(last_write.operation).end;

    let mut last_reads = last_by_node(scene, &register.reads);
    last_reads.retain(|read| scene.has_rested(read.operation, written));
    let newest = *last_reads.last()?;
    let other = *last_reads.iter().rfind(|it| it.value != newest.value)?;

    // A write of unknown outcome may have taken effect between the two.
    let began = other.operation.invoked;
    let sources = Vec::from_iter(
        [other, newest]
            .iter()
            .filter_map(|it| register.source_of(it)),
    );
    if sources.iter().any(|it| it.effective_by() > began) {
        return None;
    }

    let mut evidence = vec![last_write.operation, other.operation, newest.operation];
    evidence.extend(sources.iter().flat_map(|it| proof_of(it, began)));
    Some(Finding {
        anomaly: Anomaly::DivergedReplicas,
        read: newest,
        cause: Cause::OtherReplica(other),
        evidence,
        is_plain: register.has_one_source(&newest) && register.has_one_source(&other),
    })
}

/// The last of these reads at each node, by invocation.
fn last_by_node<'a>(scene: &Scene<'_>, reads: &[Read<'a>]) -> Vec<Read<'a>> {
    let with_nodes = reads
        .iter()
        .filter_map(|read| Some((scene.node_of(read.operation)?, *read)));
    let mut last = Vec::from_iter(BTreeMap::from_iter(with_nodes).into_values());
    last.sort_by_key(|read| read.operation.invoked);
    last
}

/// The operations which show that a write took effect before this event.
fn proof_of<'a>(write: &Write<'a>, event: u64) -> Vec<&'a Operation> {
    let mut proof = vec![write.operation];
    if !write.is_acknowledged() || end_of(write.operation) > event {
        proof.extend(write.shown_by);
    }
    proof
}

impl<'a> Miss<'_, 'a> {
    fn classify(&self, scene: &Scene<'_>, reads_stale: bool) -> Vec<Finding<'a>> {
        if !reads_stale && self.is_repetition(scene) {
            return vec![self.finding(Anomaly::AppliedTwice, self.reads[0], Fate::Unseen)];
        }

        let mut findings = Vec::from_iter(self.find_loss(scene, reads_stale));
        let (stale, fate) = match self.survival() {
            Some(_) if findings.is_empty() => (&self.reads[..], Fate::Survived),
            Some(_) => (self.split_at_last_sighting().0, Fate::Survived),
            None if findings.is_empty() => (&self.reads[..], Fate::Unseen),
            None => return findings,
        };

        // The role of the reader is a lead only if the write was there to be read.
        let has_existed = fate == Fate::Survived || reads_stale && !self.sightings.is_empty();
        for &read in stale {
            let anomaly = match scene.role_of(read.operation) {
                Some(Role::DeposedLeader) => Anomaly::StaleReadAtDeposedLeader,
                Some(Role::Follower) if has_existed => Anomaly::StaleReadAtFollower,
                _ => Anomaly::StaleRead,
            };
            if findings.iter().all(|known| known.anomaly != anomaly) {
                findings.push(self.finding(anomaly, read, fate));
            }
        }
        findings
    }

    fn find_loss(&self, scene: &Scene<'_>, reads_stale: bool) -> Option<Finding<'a>> {
        if !self.write.is_acknowledged() {
            return None;
        }
        let reads = self.split_at_last_sighting().1;
        let last_reads = last_by_node(scene, reads);

        // An earlier read at another node may have been merely stale.
        let shows_loss =
            |read: &&Read<'a>| !reads_stale || scene.role_of(read.operation) == Some(Role::Leader);
        let first = *reads
            .iter()
            .find(shows_loss)
            .or(last_reads.first())
            .or(reads.last())?;

        let (fate, witnesses) = if self.is_gone_in_the_end(scene, reads) {
            (
                Fate::GoneInTheEnd,
                [&last_reads, &reads[reads.len() - 1..]].concat(),
            )
        } else if let Some(&cas) = reads.iter().find(|it| !is_read(it.operation)) {
            return Some(self.finding(Anomaly::LostWrite, cas, Fate::Unseen));
        } else if !reads_stale && self.is_gone_after_fault(scene, &last_reads) {
            (Fate::Unseen, last_reads)
        } else {
            return None;
        };

        let mut finding = self.finding(Anomaly::LostWrite, first, fate);
        let shown = witnesses.iter().take(READERS_SHOWN);
        finding.evidence.extend(shown.map(|it| it.operation));
        Some(finding)
    }

    fn is_of_last_write(&self) -> bool {
        let last = self.register.writes.iter().rfind(|it| it.is_acknowledged());
        last.is_some_and(|it| it.operation.invoked == self.write.operation.invoked)
    }

    fn is_gone_in_the_end(&self, scene: &Scene<'_>, reads: &[Read<'a>]) -> bool {
        let invocation_of_last = |reads: &[Read<'_>]| reads.last().map(|it| it.operation.invoked);
        if invocation_of_last(reads) != invocation_of_last(&self.register.reads)
            || !self.is_of_last_write()
        {
            return false;
        }

        let is_final = reads
            .last()
            .is_some_and(|it| scene.has_rested(it.operation, scene.last_write));
        let reads = reads.iter().map(|it| it.operation);
        if scene.servers.is_empty() {
            let rested = reads.filter(|it| scene.has_rested(it, scene.last_write));
            return BTreeSet::from_iter(rested.map(|it| it.process)).len() > 1;
        }

        let written = scene.time_of(self.write.operation).end;
        let rested = reads.filter(|it| scene.has_rested(it, written));
        let nodes = BTreeSet::from_iter(rested.filter_map(|it| scene.node_of(it)));
        // The leaders of other shards never answer for this key.
        if is_final && nodes.iter().any(|node| scene.has_shards(node)) {
            return true;
        }
        let mut serving = scene.servers.iter().filter(|(_, serves)| **serves);
        !nodes.is_empty() && serving.all(|(node, _)| nodes.contains(node))
    }

    /// Whether the leader, or else every node, lacked the write after a fault.
    fn is_gone_after_fault(&self, scene: &Scene<'_>, last_reads: &[Read<'a>]) -> bool {
        let written = scene.time_of(self.write.operation).start;
        let missed = scene.time_of(self.reads[0].operation).start;
        let is_at_leader = |read: &Read<'_>| scene.role_of(read.operation) == Some(Role::Leader);
        let is_everywhere = !last_reads.is_empty() && last_reads.len() == scene.servers.len();

        (is_everywhere || last_reads.iter().any(is_at_leader))
            && scene.faults_during(written..missed).next().is_some()
    }

    /// Unless failed writes are known to take effect, only one with an error in the meantime counts.
    fn may_be_failed_write(&self, scene: &Scene<'_>, failures_take_effect: bool) -> bool {
        let Some(failed) = self.register.failed_source_of(&self.reads[0]) else {
            return false;
        };
        let is_recent = end_of(failed) > self.write.operation.invoked;
        failures_take_effect
            || is_recent && scene.error_of(failed).is_some() && self.survival().is_none()
    }

    /// Whether the old value came back while the only request to write it was still open.
    fn may_be_repetition(&self) -> bool {
        let read = &self.reads[0];
        let request_end = self
            .register
            .source_of(read)
            .and_then(|it| it.operation.completed);
        self.register.has_one_source(read)
            && request_end.is_some_and(|end| end > self.write.effective_by())
    }

    /// The same, at a node that was not merely behind: it leads, or has returned the newer value before.
    fn is_repetition(&self, scene: &Scene<'_>) -> bool {
        let read = self.reads[0].operation;
        let mut earlier = self
            .sightings
            .iter()
            .filter(|it| end_of(it.operation) < read.invoked);
        let has_gone_back = scene.node_of(read).is_some()
            && earlier.any(|it| scene.node_of(it.operation) == scene.node_of(read));

        self.may_be_repetition()
            && self.survival().is_none()
            && (has_gone_back || scene.role_of(read) == Some(Role::Leader))
    }

    /// The first read that returned the write after one had missed it.
    fn survival(&self) -> Option<&Read<'a>> {
        self.sightings
            .iter()
            .find(|it| it.operation.invoked > end_of(self.reads[0].operation))
    }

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

        // The next sighting shows that the write was kept, and else the last one shows until when.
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
            is_plain: self.register.has_one_source(&read),
        }
    }
}
