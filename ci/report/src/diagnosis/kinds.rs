//! Sorts the wrong reads of registers into kinds of anomaly. `docs/reference/verdicts.md` defines
//! them.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_histories::{Operation, Value};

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
    /// All operations that a reader needs to see.
    pub evidence: Vec<&'a Operation>,
    /// True if the value of the read has at most one possible source, which makes a clearer
    /// example.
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
        let mut of_key = sort_reads(register, &mut findings);
        if let Some(divergence) = find_divergence(scene, register) {
            // The divergence already covers reads that miss the last write, unless that write is
            // gone everywhere.
            of_key.retain(|miss| !miss.is_of_last_write() || miss.is_gone_in_the_end(scene));
            findings.push(divergence);
        }
        misses.extend(of_key);
    }

    // The ways in which the store misbehaves on any key may also explain the misses on others.
    let habits = Habits::of(scene, &misses, &findings);
    for miss in &misses {
        findings.extend(miss.classify(scene, &habits));
    }
    findings
}

/// Returns the acknowledged writes that every node lacks in the end, whatever the cause.
pub fn find_lasting_lacks<'a>(
    scene: &'a Scene<'_>,
    keys: &BTreeSet<Option<&Value>>,
) -> Vec<Finding<'a>> {
    let registers = scene.registers(keys);
    let mut others = Vec::new();
    let misses = Vec::from_iter(registers.iter().flat_map(|it| sort_reads(it, &mut others)));

    let habits = Habits::of(scene, &misses, &others);
    misses
        .iter()
        .filter_map(|it| it.find_lasting_lack(scene, &habits))
        .collect()
}

/// Returns the stale reads, grouped by the write that they missed. Adds the other wrong reads to
/// `findings`.
fn sort_reads<'r, 'a>(
    register: &'r Register<'a>,
    findings: &mut Vec<Finding<'a>>,
) -> Vec<Miss<'r, 'a>> {
    let mut stale: BTreeMap<usize, Vec<Read<'a>>> = BTreeMap::new();
    let mut sightings: BTreeMap<u64, Vec<Read<'a>>> = BTreeMap::new();
    for &read in &register.reads {
        let mut add = |anomaly, cause, write: Option<&'a Operation>| {
            let mut suspects = Vec::new();
            // A successful cas counts as a `Read` of the value that it expected.
            if !is_read(read.operation) && anomaly == Anomaly::FailedWrite {
                suspects = vec![Suspect::IgnoredCondition, Suspect::FailedWrite];
            }
            let evidence = write.into_iter().chain([read.operation]).collect();
            findings.push(Finding {
                // A cas may have ignored its condition, so it does not prove that it saw the value.
                anomaly: if is_read(read.operation) {
                    anomaly
                } else {
                    Anomaly::WrongCas
                },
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

/// Finds two nodes whose last reads differ, although each had the time to catch up.
fn find_divergence<'a>(scene: &Scene<'_>, register: &Register<'a>) -> Option<Finding<'a>> {
    let last_write = register
        .writes
        .iter()
        .max_by_key(|it| scene.time_of(it.operation).end)?;
    let written = scene.time_of(last_write.operation).end;

    let mut last_reads = last_by_node(scene, &register.reads);
    last_reads.retain(|read| {
        // Keep the reads that came long enough after the last write, and after any fault.
        scene.has_rested(read.operation, written) && !scene.may_be_under_fault(read.operation)
    });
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

    // A loss or a repeated write may also have come between the two, if the first read was right
    // and the old value only came after it.
    let was_wrong_before = register.reads.iter().any(|it| {
        it.value == newest.value
            && it.operation.invoked > end_of(last_write.operation)
            && end_of(it.operation) < began
    });
    // So report no divergence if `other` was right, `newest` is wrong, its value had not been read
    // before, and the store may still have been changing.
    if register.refute(&other).is_none()
        && !was_wrong_before
        && !scene.ends_at_rest
        && register.refute(&newest).is_some()
    {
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
        suspects: Vec::new(),
    })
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

/// Returns the operations which show that a write took effect before this event.
pub fn proof_of<'a>(write: &Write<'a>, event: u64) -> Vec<&'a Operation> {
    let mut proof = vec![write.operation];
    if !write.is_acknowledged() || end_of(write.operation) > event {
        proof.extend(write.shown_by);
    }
    proof
}
