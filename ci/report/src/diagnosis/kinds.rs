//! Says what went wrong in the registers of an invalid history, so that the report can name a lost
//! write or a stale read. `docs/reference/verdicts.md` lists the kinds of anomaly.
//!
//! `find` is for registers that are not linearizable, and takes these steps:
//!
//! 1. `group_wrong_reads` finds each read that no order of the operations could explain. If nobody
//!    wrote its value, only a failed write had it, or it was written only later, the read is a
//!    `Finding` at once.
//! 2. The other wrong reads returned an old value. All reads that lack the same write form one
//!    `Miss`.
//! 3. `find_divergence` compares the last reads of different nodes.
//! 4. Each miss is classified, in the light of the store's `Habits` on all keys. For example, if
//!    replicas lag on one key, or a failed write took effect there, the same may explain a miss on
//!    another key.
//!
//! `find_lasting_lacks` is for a weaker consistency model, which allows stale reads. It reports
//! only the writes that are gone in the end.
//!
//! A successful cas counts as a `Read` of the value that it expected.

mod divergence;

use std::collections::{BTreeMap, BTreeSet};

use tribunal_histories::{Operation, Value};

use self::divergence::find_divergence;
use super::misses::{Habits, Miss};
use super::register::{Misread, Read, Register, Write, end_of};
use super::scene::{Scene, is_read};
use crate::anomaly::Anomaly;

/// One occurrence of an anomaly.
pub struct Finding<'a> {
    pub anomaly: Anomaly,
    /// The wrong read.
    pub read: Read<'a>,
    pub cause: Cause<'a>,
    /// The operations that the report must show to prove the anomaly.
    pub evidence: Vec<&'a Operation>,
    /// True if at most one write can have supplied the value of the read. The report prefers such
    /// a finding as its example, because it is easier to follow.
    pub is_plain: bool,
    /// The causes that the history leaves open, if it proves none.
    pub suspects: Vec<Suspect>,
}

/// A reason why an operation may have found an old value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Suspect {
    /// The replica was behind.
    Lag,
    /// A cas took effect without a correct comparison.
    IgnoredCondition,
    /// The newer write was lost.
    Loss,
    /// A retry wrote the old value again.
    Repetition,
    /// A write of the old value took effect although it failed.
    FailedWrite,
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
    /// A later read returned the write's value.
    Survived,
    /// The last reads of the key lack the write, at every node that still serves.
    GoneInTheEnd,
    /// The write was overwritten, or the history ends, before any read returned its value again.
    Unseen,
}

/// Returns the anomalies that the wrong reads of these keys prove. `scene` is the indexed history.
pub fn find<'a>(scene: &'a Scene<'_>, keys: &BTreeSet<Option<&Value>>) -> Vec<Finding<'a>> {
    let registers = scene.registers(keys);
    let mut findings = Vec::new();
    let mut misses = Vec::new();
    for register in &registers {
        let mut of_key = group_wrong_reads(register, &mut findings);
        if let Some(divergence) = find_divergence(scene, register) {
            // One of the diverged nodes lacks the last write. Do not report that a second time, as
            // a stale read. But if all nodes lack it, the write may be lost, which is a worse
            // anomaly.
            of_key.retain(|miss| !miss.is_of_last_write() || miss.is_gone_in_the_end(scene));
            findings.push(divergence);
        }
        misses.extend(of_key);
    }

    let habits = Habits::of(scene, &misses, &findings);
    for miss in &misses {
        findings.extend(miss.classify(scene, &habits));
    }
    findings
}

/// Returns a finding for each acknowledged write whose fate is `GoneInTheEnd`.
pub fn find_lasting_lacks<'a>(
    scene: &'a Scene<'_>,
    keys: &BTreeSet<Option<&Value>>,
) -> Vec<Finding<'a>> {
    let registers = scene.registers(keys);
    // The other anomalies are not reported here, but show whether failed writes take effect.
    let mut other_findings = Vec::new();
    let misses = Vec::from_iter(
        registers
            .iter()
            .flat_map(|it| group_wrong_reads(it, &mut other_findings)),
    );

    let habits = Habits::of(scene, &misses, &other_findings);
    misses
        .iter()
        .filter_map(|it| it.find_lasting_lack(scene, &habits))
        .collect()
}

/// Returns the stale reads, grouped by the write that they missed. Adds the other wrong reads to
/// `findings`.
fn group_wrong_reads<'r, 'a>(
    register: &'r Register<'a>,
    findings: &mut Vec<Finding<'a>>,
) -> Vec<Miss<'r, 'a>> {
    // The stale reads, by the position of the write that they missed.
    let mut stale: BTreeMap<usize, Vec<Read<'a>>> = BTreeMap::new();
    // The reads that may be right, by the invocation of the write that they returned. They show
    // when a missed write still existed.
    let mut sightings: BTreeMap<u64, Vec<Read<'a>>> = BTreeMap::new();
    for &read in &register.reads {
        let mut add = |anomaly, cause, write: Option<&'a Operation>| {
            // A cas may have ignored its condition, so it does not prove that it saw the value. If
            // no write had the value by then, that is the only explanation. If a failed write had
            // it, there are two.
            let is_cas = !is_read(read.operation);
            let mut suspects = Vec::new();
            if is_cas && anomaly == Anomaly::FailedWrite {
                suspects = vec![Suspect::IgnoredCondition, Suspect::FailedWrite];
            }
            let evidence = write.into_iter().chain([read.operation]).collect();
            findings.push(Finding {
                anomaly: if is_cas { Anomaly::WrongCas } else { anomaly },
                read,
                cause,
                evidence,
                is_plain: true,
                suspects,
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

/// Returns the last of these reads at each node, in the order of their invocations.
pub fn last_by_node<'a>(scene: &Scene<'_>, reads: &[Read<'a>]) -> Vec<Read<'a>> {
    let with_nodes = reads
        .iter()
        .filter_map(|read| Some((scene.node_of(read.operation)?, *read)));
    let mut last = Vec::from_iter(BTreeMap::from_iter(with_nodes).into_values());
    last.sort_by_key(|read| read.operation.invoked);
    last
}

/// Returns the operations which show that a write took effect before this event. If it was not
/// acknowledged by then, they include the read that first returned it (`shown_by`).
pub fn proof_of<'a>(write: &Write<'a>, event: u64) -> Vec<&'a Operation> {
    let mut proof = vec![write.operation];
    if !write.is_acknowledged() || end_of(write.operation) > event {
        proof.extend(write.shown_by);
    }
    proof
}
