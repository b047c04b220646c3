//! Tests the findings of a run other than a non-linearizable history: a node that exits or panics
//! unexpectedly, and replicas that differ.
//!
//! No seeded bug causes these in every run. So these tests sabotage a node from outside: they kill
//! it, or rewrite its data while a fault keeps it down.

use std::path::Path;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tribunal_machine::NodeId;
use tribunal_machine::object::{Call, Operation};
use tribunal_raft::{Command, Raft, Record};
use tribunal_runtime::runtime::{CHECKPOINT_BYTES, Identity, Journal};

use crate::support::{TestFolder, history_with_lines, node_processes, object, start, until};
use crate::up::UpSystem;

/// Starts a cluster whose journals a test can open.
fn raft_with_writes() -> UpSystem {
    // The name of the cluster has the id of the harness, which the virtual network would change.
    let raft = UpSystem::raft("--net proxy");
    history_with_lines(raft.run().parent().unwrap(), 200).expect("a history");
    raft
}

fn journal_of_n2(raft: &UpSystem) -> Journal<Raft> {
    let run = raft.run();
    let name = run.file_name().expect("a name").to_string_lossy();
    let identity = Identity::new::<Raft>(&format!("{name}-{}", raft.process.0.id()), NodeId(2));
    let journal = Journal::<Raft>::open(&run.join("nodes/2/data"), &identity, CHECKPOINT_BYTES);
    journal.expect("n2 is down, and its data is here")
}

/// Changes a write in the log of n2, which is down. Returns false if no write has reached n2.
fn spoil_write_of_n2(raft: &UpSystem) -> bool {
    let mut journal = journal_of_n2(raft);
    let mut entries = journal.durable().log.entries().to_vec();
    let write = entries
        .iter_mut()
        .find_map(|entry| match &mut entry.command {
            Command::Call(Call::Execute {
                operation: Operation::Write { key, .. },
                ..
            }) => Some(key),
            _ => None,
        });
    let Some(key) = write else {
        return false;
    };

    // Use a key that no client asks for, so that no later write hides the change.
    *key = u64::from(u32::MAX);
    let persist = vec![Record::TruncateFrom(1), Record::Append(entries)];
    journal.append(&[persist]).expect("the disk is fine");
    true
}

/// Returns the result of one checker.
fn check<'a>(report: &'a Value, checker: &str) -> &'a Value {
    let checks = report["checks"].as_array().expect("checks");
    let mine = checks.iter().find(|check| check["checker"] == checker);
    mine.unwrap_or_else(|| panic!("no {checker}: {report}"))
}

#[test]
fn a_node_that_ends_unasked_is_invalid() {
    let (code, report) = with_a_node_signalled(Signal::SIGABRT);
    assert_eq!(code, Some(1), "{report}");
    let crash = check(&report, "crash");
    assert_eq!(crash["verdict"], "invalid", "{report}");
    assert!(
        crash["witness"]["exit"].to_string().contains("SIGABRT"),
        "{crash}"
    );
}

#[test]
fn a_node_that_another_process_ends_is_unknown() {
    let (code, report) = with_a_node_signalled(Signal::SIGTERM);
    assert_eq!(code, Some(2), "{report}");
    let crash = check(&report, "crash");
    assert_eq!(crash["verdict"], "unknown", "{report}");
    let reason = crash["reason"].to_string();
    assert!(
        reason.contains("exited with code 143: another process sent the signal"),
        "{crash}"
    );
}

/// Starts a run without faults, and sends one node a signal from outside the harness. Returns the
/// exit code and the report.
fn with_a_node_signalled(signal: Signal) -> (Option<i32>, Value) {
    let out: TestFolder = TestFolder::new();
    let path = out.path().to_string_lossy();
    let harness = start(&[
        "run", "raft", "--nodes", "3", "--rate", "200", "--time", "120s", "--faults", "none",
        "--out", &path,
    ]);
    history_with_lines(out.path(), 200).expect("a history");
    let victim = node_processes(out.path())[0];
    kill(Pid::from_raw(victim as i32), signal).expect("the node lives");
    let is_reaped = || !Path::new(&format!("/proc/{victim}")).exists();
    assert!(until(Duration::from_secs(20), is_reaped));
    kill(Pid::from_raw(harness.id() as i32), Signal::SIGINT).expect("the harness lives");
    let output = harness.wait_with_output().expect("the harness ends");
    let report = object(&String::from_utf8_lossy(&output.stdout));
    (output.status.code(), report)
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn replicas_that_differ_at_one_position_are_invalid() {
        let mut raft = raft_with_writes();
        assert!(until(Duration::from_secs(120), || {
            raft.fault("fault kill n2");
            let is_spoilt = spoil_write_of_n2(&raft);
            raft.fault("heal");
            is_spoilt
        }));

        drop(raft.process.0.stdin.take());
        let (code, report) = raft.await_end();
        assert_eq!(code, 1, "{report}");
        assert_eq!(report["verdict"], "invalid");
        let digest = check(&report, "digest");
        assert_eq!(digest["verdict"], "invalid", "{report}");
        let witness = digest["witness"].as_array().expect("two replicas");
        assert_eq!(witness[0]["applied"], witness[1]["applied"]);
        assert_ne!(witness[0]["digest"], witness[1]["digest"]);
        assert!(
            witness.iter().any(|replica| replica["node"] == "n2"),
            "{digest}"
        );
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "needs the overflow checks of a debug build: run by .ci/run all"]
    fn a_node_that_panics_is_invalid() {
        let mut raft = raft_with_writes();
        raft.fault("fault kill n2");
        let last_vote = Record::Vote {
            term: u64::MAX,
            vote: None,
        };
        let appended = journal_of_n2(&raft).append(&[vec![last_vote]]);
        appended.expect("the disk is fine");

        // The next election overflows the term, perhaps before the heal is confirmed.
        raft.ask("heal");
        let log = raft.run().join("nodes/2/log");
        let has_panicked = || {
            std::fs::read_to_string(&log)
                .unwrap()
                .contains("panicked at")
        };
        assert!(until(Duration::from_secs(120), has_panicked));

        drop(raft.process.0.stdin.take());
        let (code, report) = raft.await_end();
        assert_eq!(code, 1, "{report}");
        let crash = check(&report, "crash");
        let lines = crash["witness"]["lines"].to_string();
        assert!(lines.contains("panicked at"), "{crash}");
    }
}
