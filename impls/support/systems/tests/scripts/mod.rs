//! Runs the scripts of each system, in its folder `tests/scripts/`. A script drives a whole cluster
//! step by step. Its comments explain the scenario, and the expected output follows each command.
//!
//! A script is a list of commands; four dashes and the output follow each.
//! `UPDATE_EXPECT=1 cargo test -p tribunal-systems scripts::` rewrites the output.
//!
//! | command | does |
//! |---|---|
//! | `cluster COUNT [OPTION ..]` | starts nodes 1 to COUNT; each protocol has options of its own |
//! | `timeout NODE TIMER` | lets a pending timer expire |
//! | `clock NODE TIME` | lets a node's clock show this from now on |
//! | `persist NODE [COUNT]` | completes all, or the oldest, outstanding persists |
//! | `deliver [FROM TO [NTH]]` | delivers the messages now under way, in order, or one of them |
//! | `drop [FROM TO]` | loses these messages |
//! | `repeat FROM TO` | delivers the oldest message and keeps it |
//! | `settle` | persists and delivers until nothing is left to do |
//! | `request NODE ID REQUEST [as SESSION.SERIAL]` | asks a node |
//! | `crash NODE [KEPT]` | crashes it with the oldest KEPT outstanding persists done, and recovers it |
//! | `show` | shows every node |
//!
//! If the state machine expects sessions, all are up at the start, and there are two more commands:
//!
//! | command | does |
//! |---|---|
//! | `break A [B]` | breaks the session of two nodes, or all of one; its messages in transit are lost, and both ends are notified |
//! | `connect A [B]` | begins a new session, and notifies both ends |
//!
//! A crash breaks the sessions of the node, and its peers are notified.
//!
//! Each protocol lists its additional commands in its `tests/scripts.rs`.

mod cluster;
#[path = "../../../../paxos/tests/scripts.rs"]
mod paxos;
#[path = "../../../../raft/tests/scripts.rs"]
mod raft;
mod sizes;
#[path = "../../../../two-phase/tests/scripts.rs"]
mod two_phase;
mod walk;
#[path = "../../../../zab/tests/scripts.rs"]
mod zab;

use std::path::{Path, PathBuf};

use tribunal_machine::Machine;

use self::cluster::{Cluster, Scripted};

#[test]
fn scripts_of_raft_do_what_they_say() {
    check::<tribunal_raft::Raft>();
}

#[test]
fn scripts_of_paxos_do_what_they_say() {
    check::<tribunal_paxos::Paxos>();
}

#[test]
fn scripts_of_zab_do_what_they_say() {
    check::<tribunal_zab::Zab>();
}

#[test]
fn scripts_of_two_phase_commit_do_what_they_say() {
    check::<tribunal_two_phase::TwoPhase>();
}

#[test]
fn every_seeded_bug_of_zab_changes_a_script() {
    let bugs = tribunal_zab::BUGS.iter();
    let shown = bugs.filter(|bug| !bug.hosts.is_empty());
    let in_scripts_too = ["observers-in-epoch-quorum", "vote-order-not-total"];
    let names = shown.map(|bug| bug.name).chain(in_scripts_too);
    check_wrong_versions::<tribunal_zab::Zab>(names);
}

#[test]
fn every_seeded_bug_of_two_phase_commit_changes_a_script() {
    let bugs = tribunal_two_phase::BUGS.iter();
    let can_be_broken = bugs.filter(|bug| !bug.about.contains("; not shown: "));
    let names = can_be_broken.map(|bug| bug.name);
    check_wrong_versions::<tribunal_two_phase::TwoPhase>(names);
}

fn check<M: Scripted>() {
    for path in scripts::<M>() {
        let script = std::fs::read_to_string(&path).expect("a readable script");
        expect_test::expect_file![&path].assert_eq(&run::<M>(&script, &[]));
    }
}

/// Fails if some seeded bug leaves the output of every script unchanged.
fn check_wrong_versions<M: Scripted>(bugs: impl Iterator<Item = &'static str>) {
    let scripts = scripts::<M>();
    let read = |path| std::fs::read_to_string(path).expect("a readable script");
    let scripts: Vec<String> = scripts.iter().map(read).collect();
    let is_noticed = |bug: &&str| {
        let options = ["bug", bug];
        let differs = |script: &String| run::<M>(script, &options) != *script;
        scripts.iter().any(differs)
    };
    let unnoticed: Vec<&str> = bugs.filter(|bug| !is_noticed(bug)).collect();
    assert_eq!(unnoticed, [""; 0]);
}

fn scripts<M: Machine>() -> Vec<PathBuf> {
    let system = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(M::NAME);
    let mut paths: Vec<PathBuf> = std::fs::read_dir(system.join("tests/scripts"))
        .expect("the folder of scripts")
        .map(|entry| entry.expect("a script").path())
        .collect();
    paths.sort();
    assert!(!paths.is_empty());
    paths
}

/// Runs a script with these options appended to `cluster`, and returns the script with its actual
/// output.
fn run<M: Scripted>(script: &str, options: &[&str]) -> String {
    let mut cluster = Cluster::<M>::default();
    let mut shown = String::new();
    let mut in_output = false;
    for line in script.lines() {
        if line.is_empty() {
            in_output = false;
            shown.push('\n');
        } else if line.starts_with('#') {
            shown += &format!("{line}\n");
        } else if !in_output {
            in_output = true;
            let mut words: Vec<&str> = line.split_whitespace().collect();
            if words[0] == "cluster" {
                words.extend(options);
            }
            let said = cluster.command(&words);
            shown += &format!("{line}\n----\n{said}");
        }
    }
    shown
}
