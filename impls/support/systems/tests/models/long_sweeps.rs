//! The slowest tests. They do not run by default, but a failure still blocks a release.

use tribunal_detectors::model::{AccrualSystem, HeartbeatSystem, ObserverSystem};
use tribunal_paxos::model::PaxosSystem;
use tribunal_raft::model::{RaftElectionSystem, RaftSystem};
use tribunal_search::registry::erased;
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, ModelSystem};
use tribunal_two_phase::model::TwoPhaseSystem;
use tribunal_zab::model::{ZabElectionSystem, ZabSystem};

use crate::models::catalogue::{self, checked, named, with};
use crate::models::example_systems::Commitment;
use crate::models::interning;

/// `.ci/run long-sweeps` runs all usual searches of these systems on the staged host. That shows
/// that the correct protocol is valid wherever a seeded bug is found.
#[test]
fn the_usual_searches_include_the_arguments_of_seeded_bugs() {
    catalogue::the_usual_searches_include_the_arguments::<RaftSystem>(&[
        "learner-ahead-of-voters",
        "refusal-confirms-read-round",
        "restarted-leaver-never-stands",
    ]);
    catalogue::the_usual_searches_include_the_arguments::<RaftElectionSystem>(&[]);
    catalogue::the_usual_searches_include_the_arguments::<ZabElectionSystem>(&[]);
    catalogue::the_usual_searches_include_the_arguments::<HeartbeatSystem>(&[]);
    catalogue::the_usual_searches_include_the_arguments::<ObserverSystem>(&[]);
    catalogue::the_usual_searches_include_the_arguments::<AccrualSystem>(&[]);
}

#[test]
#[ignore = "a long sweep: run by .ci/run all"]
fn the_correct_paxos_is_valid_with_the_arguments_of_seeded_bugs() {
    catalogue::the_correct_machine_is_valid_with_the_same_arguments::<PaxosSystem>();
}

#[test]
#[ignore = "a long sweep: run by .ci/run all"]
fn the_correct_zab_is_valid_with_the_arguments_of_seeded_bugs() {
    catalogue::the_correct_machine_is_valid_with_the_same_arguments::<ZabSystem>();
}

#[test]
#[ignore = "a long sweep: run by .ci/run all"]
fn the_correct_two_phase_commit_is_valid_with_the_arguments_of_seeded_bugs() {
    catalogue::the_correct_machine_is_valid_with_the_same_arguments::<TwoPhaseSystem>();
}

/// Covers what the shipped bounds leave out: pipelined slots, reads, sessions, late duplicates,
/// snapshots, and quorums that are not majorities.
#[test]
#[ignore = "a long sweep: run by .ci/run all"]
fn windows_reads_snapshots_and_flexible_quorums_have_this_many_states() {
    let elections = |nodes, amount| Bounds::of(nodes).with(Limit::Elections, amount);
    let two_operations = elections(3, 2).with(Limit::Operations, 2);
    let compacts = elections(3, 1)
        .with(Limit::Timers, 1)
        .with(Limit::Operations, 2);
    let compacts = with::<PaxosSystem>(compacts, "compact-after", 2);
    let configurations = [
        with::<PaxosSystem>(two_operations, "window", 2),
        elections(3, 1)
            .with(Limit::Timers, 1)
            .with(Limit::Operations, 1)
            .with(Limit::Duplicates, 1),
        elections(2, 2)
            .with(Limit::Operations, 2)
            .with(Limit::Reads, 1)
            .with(Limit::Retries, 1)
            .with(Limit::Compactions, 1),
        with::<PaxosSystem>(two_operations.with(Limit::Crashes, 1), "phase1", 1),
        with::<PaxosSystem>(two_operations.with(Limit::Crashes, 1), "phase1", 3),
        with::<PaxosSystem>(compacts, "keep", 1),
    ];
    let counts = configurations.map(|bounds| {
        let report = checked::<PaxosSystem>(&CheckOptions {
            granularity: Granularity::Atomic,
            ..CheckOptions::new(bounds)
        });
        assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
        report.states_unique
    });
    assert_eq!(counts, [313_042, 8_521, 362_528, 389_490, 48_012, 48_640]);
}

#[test]
#[ignore = "a long sweep: run by .ci/run all"]
fn seeded_bugs_break_their_properties_on_other_hosts_too() {
    catalogue::every_seeded_bug_breaks_its_property_elsewhere::<RaftSystem>();
    catalogue::every_seeded_bug_breaks_its_property_elsewhere::<PaxosSystem>();
    catalogue::every_seeded_bug_breaks_its_property_elsewhere::<ZabSystem>();
    catalogue::every_seeded_bug_breaks_its_property_elsewhere::<TwoPhaseSystem>();
    catalogue::every_seeded_bug_breaks_its_property_elsewhere::<RaftElectionSystem>();
    catalogue::every_seeded_bug_breaks_its_property_elsewhere::<ZabElectionSystem>();
    catalogue::every_seeded_bug_breaks_its_property_elsewhere::<HeartbeatSystem>();
    catalogue::every_seeded_bug_breaks_its_property_elsewhere::<ObserverSystem>();
    catalogue::every_seeded_bug_breaks_its_property_elsewhere::<AccrualSystem>();
}

/// Compares both forms with crashes, retries and duplicates, as far as the plain form gets in a
/// minute.
#[test]
#[ignore = "a long sweep: run by .ci/run all"]
fn searches_with_crashes_are_the_same_in_both_forms() {
    let commitment = Commitment::default_bounds().with(Limit::Crashes, 1);
    interning::both(&*erased::<Commitment>(), commitment.with(Limit::Breaks, 1));
    let elections = |nodes, amount| Bounds::of(nodes).with(Limit::Elections, amount);
    interning::both(&*named("raft"), elections(3, 2).with(Limit::Crashes, 1));
    let sessions = |amount| {
        elections(2, amount)
            .with(Limit::Operations, 1)
            .with(Limit::Reads, 1)
            .with(Limit::Retries, 1)
            .with(Limit::InFlight, 4)
    };
    interning::both(&*named("raft"), sessions(1).with(Limit::Duplicates, 1));
    interning::both(&*named("raft"), sessions(2));
}
