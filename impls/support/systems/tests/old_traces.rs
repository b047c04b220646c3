//! Traces that are older than a fix of their protocol. Nodes of release 0.4.0 recorded those in
//! `kept/runs-0.4.0/`:
//!
//! | system | events |
//! |---|---|
//! | `raft` | n2 refuses a late heartbeat, is removed and returns as a learner; both nodes restart |
//! | `mvcc` | n2 refuses a late heartbeat of the Raft inside |
//! | `paxos` | n1 has a lease and loses its quorum; n2 returns with a higher ballot |
//! | `zab` | n1 catches up from a small snapshot |
//!
//! `kept/runs-0.5.0/` has traces of version 2, and `kept/runs-0.6.0/` of version 3:
//!
//! | release | system | events |
//! |---|---|---|
//! | 0.5.0 | `raft` | a write; n2 restarts |
//! | 0.6.0 | `raft` | n2 joins as a learner between two writes; n1 restarts |
//! | 0.6.0 | `mvcc` | n2 serves a read, restarts, and serves another |

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use tribunal_machine::NodeId;
use tribunal_runtime::trace::line::VERSION;
use tribunal_runtime::trace::{FILE, FixedBug, TraceLine, Violation};

/// The fixed bugs that the traces of each run show. A run is named by its release and its system.
const SHOWN: [(&str, &[&str]); 7] = [
    (
        "0.4.0/raft",
        &[
            "learner-ahead-of-voters",
            "refusal-confirms-read-round",
            "restarted-leaver-never-stands",
            "change-counts-silent-voters",
        ],
    ),
    (
        "0.4.0/mvcc",
        &[
            "refusal-confirms-read-round",
            "change-counts-silent-voters",
            "reads-right-after-a-restart",
        ],
    ),
    (
        "0.4.0/paxos",
        &[
            "lease-forgotten-in-new-ballot",
            "lease-renewed-without-quorum",
        ],
    ),
    ("0.4.0/zab", &[]),
    ("0.5.0/raft", &["change-counts-silent-voters"]),
    ("0.6.0/raft", &[]),
    ("0.6.0/mvcc", &["reader-starts-afresh"]),
];

/// Checks a copy of the kept traces. `change` gets each line with its node and number.
fn judge(
    run: &str,
    change: impl Fn((NodeId, usize), &mut TraceLine),
) -> Result<Vec<FixedBug>, Violation> {
    let (_, system) = run.split_once('/').unwrap();
    let nodes = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/kept/runs-{run}/nodes"));
    let copies = tempfile::tempdir().unwrap();
    let mut traces = BTreeMap::new();
    for folder in fs::read_dir(nodes).unwrap() {
        let folder = folder.unwrap();
        let node = NodeId(folder.file_name().to_str().unwrap().parse().unwrap());
        let kept = fs::read_to_string(folder.path().join(FILE)).unwrap();

        let mut text = String::new();
        for (number, line) in (1..).zip(kept.lines()) {
            let mut line = serde_json::from_str(line).unwrap();
            change((node, number), &mut line);
            text += &(serde_json::to_string(&line).unwrap() + "\n");
        }

        let copy = copies.path().join(node.to_string());
        fs::write(&copy, text).unwrap();
        traces.insert(node, copy);
    }

    let mut systems = tribunal_systems::all().iter();
    let server = systems.find(|known| known.name == system).unwrap().server;
    let (verdict, fixed) = server.unwrap().judge_traces_naming_fixes(&traces).unwrap();
    verdict.violation.map_or(Ok(fixed), Err)
}

fn judge_as_version(run: &str, version: u32) -> Result<Vec<FixedBug>, Violation> {
    judge(run, |_, line| {
        if let TraceLine::Start(start) = line {
            start.version = version;
        }
    })
}

#[test]
fn an_old_trace_is_valid_and_names_exactly_the_fixes_by_which_it_differs() {
    for (run, expected) in SHOWN {
        let fixed = judge(run, |_, _| {}).unwrap();
        let names: Vec<&str> = fixed.iter().map(|fixed| fixed.bug).collect();
        assert_eq!(names, expected, "{run}");
    }
}

#[test]
fn a_fixed_bug_is_a_violation_in_a_trace_of_today() {
    for (run, bugs) in SHOWN {
        let judged = judge_as_version(run, VERSION);
        assert_eq!(judged.is_ok(), bugs.is_empty(), "{run}: {judged:?}");
    }
}

#[test]
fn a_wrong_output_or_state_is_a_violation_even_in_a_step_that_a_fix_changes() {
    for (run, _) in SHOWN {
        for fixed in judge(run, |_, _| {}).unwrap() {
            let place = (fixed.node, fixed.line);
            for wrong in ["its outputs", "its state"] {
                let judged = judge(run, |at, line| match line {
                    _ if at != place => {}
                    TraceLine::Step(step) if wrong == "its outputs" => step.outputs.0 ^= 1,
                    TraceLine::Step(step) => step.state.as_mut().unwrap().0 ^= 1,
                    _ => panic!("{fixed:?} is no step"),
                });

                let violation = judged.unwrap_err();
                assert_eq!((violation.node, violation.line), place);
                assert!(violation.what.starts_with(wrong), "{violation}");
            }
        }
    }
}

#[test]
fn an_unknown_version_is_refused() {
    for version in [0, VERSION + 1] {
        let violation = judge_as_version("0.4.0/zab", version).unwrap_err();
        assert!(violation.what.contains("in version"), "{violation}");
    }
}
