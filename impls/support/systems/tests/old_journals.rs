//! Tests that the journals and traces of earlier versions can still be read completely.
//!
//! A system's folder in `kept/` comes from a cluster of one node that was killed twice, and had
//! begun checkpoints.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use tempfile::TempDir;
use tribunal_machine::{Machine, NodeId};
use tribunal_paxos::Paxos;
use tribunal_raft::Raft;
use tribunal_runtime::runtime::{CHECKPOINT_BYTES, Identity, Journal};
use tribunal_runtime::trace::line::{Fingerprint, hash_of};
use tribunal_two_phase::TwoPhase;
use tribunal_zab::Zab;

/// Copies a data folder, because opening a journal changes it.
fn copy_of(data: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    for file in fs::read_dir(data).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    copy
}

/// Reads a kept folder. `found` is the fingerprint of the data that the earlier version itself
/// found in it.
fn reads<M: Machine>(system: &str, found: u64) {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/kept");
    let kept = tests.join(system);
    let data = copy_of(&kept.join("data"));
    let identity = Identity::new::<M>("kept", NodeId(1));
    let journal = Journal::<M>::open(data.path(), &identity, CHECKPOINT_BYTES).unwrap();
    assert_eq!(journal.recovery().incarnation, 3);
    assert_eq!(hash_of(journal.durable()), Fingerprint(found));

    let traces = BTreeMap::from([(NodeId(1), kept.join("trace.jsonl"))]);
    let mut systems = tribunal_systems::all().iter();
    let server = systems.find(|it| it.name == system).unwrap().server;
    let judged = server.unwrap().judge_traces(&traces);
    let judged = judged.unwrap();
    assert_eq!(judged.violation, None);
    assert!(judged.steps() > 30, "{}", judged.steps());
}

#[test]
fn a_folder_of_raft_is_read_whole() {
    reads::<Raft>("raft", 0x3702_9aef_c368_3e81);
}

#[test]
fn a_folder_of_layout_2_is_read_whole() {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/kept");
    let data = copy_of(&tests.join("runs-0.6.0/raft/nodes/1/data"));
    let identity = Identity::new::<Raft>("kept", NodeId(1));
    let journal = Journal::<Raft>::open(data.path(), &identity, CHECKPOINT_BYTES).unwrap();

    assert_eq!(journal.recovery().incarnation, 3);
    let found_by_its_release = Fingerprint(0x6cb3_442d_e47e_96b7);
    assert_eq!(hash_of(journal.durable()), found_by_its_release);
}

#[test]
fn a_folder_of_paxos_is_read_whole() {
    reads::<Paxos>("paxos", 0x5ac4_8781_2fbb_8edd);
}

#[test]
fn a_folder_of_zab_is_read_whole() {
    reads::<Zab>("zab", 0x0b00_4ba0_a320_8068);
}

#[test]
fn a_folder_of_two_phase_commit_is_read_whole() {
    reads::<TwoPhase>("two-phase", 0xb7ba_5506_2e74_7bca);
}
