//! Tests the verdicts of runs that tested too little, and of those that only look so.

use std::time::Duration;

use tribunal_nemesis::Node;
use tribunal_plan::series::{DrawnParts, SeriesState};
use tribunal_record::course::{Breakdown, MissedReads, Settlement, Symptom};
use tribunal_terminal::exit::Conclusion::Unknown;

use super::builder::{RecordBuilder, run, run_of, silence_of};
use super::{assert_all, assert_valid};

fn refusal_of(node: Node) -> MissedReads {
    MissedReads {
        refused: true,
        ..silence_of(node)
    }
}

fn down_under(kind: &str) -> RecordBuilder {
    run()
        .fault(kind, 5..7)
        .failing(|it| (5..7).contains(&it.second))
}

#[test]
fn an_operation_must_take_effect_under_a_fault() {
    let from_file =
        down_under("pause").with(|it| it.plan.faults.schedule_file = Some("faults.json".into()));
    let table = vec![
        (
            down_under("pause"),
            "no operation took effect under any fault: try other --faults",
        ),
        (
            from_file,
            "under any fault: let the faults of the schedule last longer",
        ),
    ];
    assert_all("activity", Unknown, table);

    let steered = SeriesState::InSeries(DrawnParts {
        is_steered: true,
        ..DrawnParts::default()
    });
    assert_valid(vec![
        (
            down_under("pause").fault("pause", 9..11),
            "one fault is enough",
        ),
        (
            down_under("kill"),
            "the system has not promised to serve without n2",
        ),
        (
            down_under("pause").course(|it| it.faults[0].targets.push("n3".into())),
            "no majority was left",
        ),
        (
            down_under("pause").with(|it| it.plan.series = steered),
            "the soak has other runs",
        ),
    ]);
}

#[test]
fn every_kind_of_fault_must_take_effect() {
    let without_effect = || {
        let both = run().fault("pause", 5..7).fault("kill", 9..11);
        both.course(|it| it.faults[1].effective = false)
    };
    assert_all(
        "activity",
        Unknown,
        vec![(without_effect(), "no kill took effect")],
    );

    assert_valid(vec![
        (without_effect().fault("kill", 13..15), "another kill did"),
        (
            without_effect().with(|it| it.plan.faults.has_all_kinds = true),
            "--faults all needs one kind",
        ),
        (
            without_effect().with(|it| it.plan = it.plan.in_series(1)),
            "another run may have it",
        ),
    ]);
}

#[test]
fn every_kind_of_operation_must_take_effect() {
    let table = vec![(
        run().failing(|it| it.f == "read"),
        "no read took effect (400 ended with `out of order`)",
    )];
    assert_all("activity", Unknown, table);

    assert_valid(vec![
        (
            run().failing(|it| it.f == "write" && it.second == 1),
            "writes came back",
        ),
        (
            run()
                .fault("pause", 15..20)
                .failing(|it| it.f == "write" && it.second >= 15),
            "a fault explains it",
        ),
    ]);
}

#[test]
fn the_longest_outage_counts_writes_apart_from_reads() {
    let locked = run().failing(|it| it.f == "write" && (2..14).contains(&it.second));
    let text = locked.judge().describe_longest_outage();
    assert!(
        text.ends_with(", of writes 12.0 s") && !text.contains("reads"),
        "{text}"
    );
}

#[test]
fn the_cluster_must_serve_for_half_of_the_load() {
    let mostly_down = || run().failing(|it| (2..14).contains(&it.second));
    let table = vec![
        (mostly_down(), "no fault explains 12."),
        (
            mostly_down().course(|it| it.interrupted = true),
            "no fault explains 12.",
        ),
        (
            mostly_down()
                .fault("pause", 1..14)
                .with(|it| it.plan.faults.schedule_file = Some("faults.json".into())),
            "leave more time between faults",
        ),
    ];
    assert_all("activity", Unknown, table);
    assert_eq!(mostly_down().judge().seconds_without_ok_max.round(), 12.0);

    assert_valid(vec![(
        run().failing(|it| (2..8).contains(&it.second)),
        "it served for 14 s",
    )]);
}

#[test]
fn a_node_that_only_returns_errors_must_be_a_standby() {
    let refusing = |manifest| {
        run_of(manifest)
            .failing(|it| it.node == 3)
            .missing(refusal_of(3))
    };
    let with_leader = "node.leader = { command = ['true'] }";
    let words = "n3 answered 266 operations with an error and none with success (last: out of order); \
                 if it is a standby, set `standbys = true` under [node]";
    assert_all(
        "activity",
        Unknown,
        vec![(refusing(""), words), (refusing(with_leader), words)],
    );

    assert_valid(vec![
        (refusing("node.standbys = true"), "the manifest says so"),
        (
            refusing(with_leader)
                .failing(|it| it.node > 1)
                .missing(refusal_of(2)),
            "only the leader serves",
        ),
    ]);
    let notes = format!("{:?}", refusing("node.standbys = true").judge().notes);
    assert!(notes.contains("n3 refused its final reads"), "{notes}");
}

#[test]
fn nodes_may_refuse_only_as_they_did_before_the_faults() {
    for manifest in ["", "node.leader = { command = ['true'] }"] {
        let ending_at_n1 = || {
            run_of(manifest)
                .fault("pause", 5..7)
                .missing(refusal_of(2))
                .missing(refusal_of(3))
        };

        let with_followers =
            ending_at_n1().failing(|it| it.node != if it.second < 5 { 2 } else { 1 });
        assert_valid(vec![(with_followers, "n1 has taken over from n2")]);

        let broken = ending_at_n1().failing(|it| it.node > 1 && it.second >= 5);
        assert_all("activity", Unknown, vec![(broken, "n2 had served")]);
    }
}

#[test]
fn a_few_successes_do_not_hide_a_node_that_refuses_ever_after() {
    let tired = || {
        run()
            .failing(|it| it.node == 3 && it.second > 0)
            .missing(refusal_of(3))
    };
    assert_all(
        "activity",
        Unknown,
        vec![(tired(), "n3 had served, and then refused its final reads")],
    );

    let report = serde_json::to_string(&tired().judge()).unwrap();
    assert!(!report.contains("standbys"), "{report}");
}

#[test]
fn a_run_must_come_to_its_end() {
    let interrupted = || run().course(|it| it.interrupted = true);
    let table = vec![
        (interrupted(), "interrupted: the checks cover only"),
        (
            interrupted().course(|it| it.is_out_of_time = true),
            "cut short by --for",
        ),
        (
            run().course(|it| it.flood = Some("a flood".into())),
            "a flood",
        ),
        (
            run().course(|it| it.never_served = Some("no leader".into())),
            "no leader",
        ),
        (
            run().course(|it| it.healing.unhealed.push("n2".into())),
            "not healed: n2",
        ),
        (
            run().course(|it| it.recovered = None),
            "did not serve again in time",
        ),
        (
            run().with(|it| it.record.clients.unread_writes = Some("7 is unread".into())),
            "7 is unread",
        ),
        (
            run().missing(MissedReads {
                why: None,
                ..silence_of(3)
            }),
            "at n3 did not come to an end",
        ),
        (
            run().missing(MissedReads {
                served: false,
                ..silence_of(3)
            }),
            "4 final reads of n3 had no response",
        ),
        (
            run().missing(MissedReads {
                slow: true,
                ..refusal_of(3)
            }),
            "4 final reads of n3 had no response",
        ),
    ];
    assert_all("activity", Unknown, table);
}

#[test]
fn a_system_that_did_not_work_after_a_scenario_is_never_valid() {
    let broken = |symptom| {
        let time = Duration::from_secs(5)..Duration::from_secs(35);
        run().course(|it| {
            it.breakdown = Some(Breakdown {
                after: Some("stall".to_owned()),
                symptom,
                time,
            })
        })
    };
    let shrinking = Settlement::Shrinking {
        keys: 7,
        time: Duration::from_secs(120),
    };

    assert_all(
        "activity",
        Unknown,
        vec![
            (
                broken(Symptom::NoService),
                "the system did not serve for 30.0 s",
            ),
            (
                run().course(|it| it.settlement = shrinking),
                "with 7 keys left: try a lower --rate",
            ),
        ],
    );
}

#[test]
fn a_default_fault_with_nothing_to_hit_leaves_the_verdict_alone() {
    let unread_clock = || {
        let both = run().fault("pause", 5..7).fault("clock", 9..11);
        both.course(|it| it.faults[1].effective = false)
    };
    assert_all(
        "activity",
        Unknown,
        vec![(unread_clock(), "no clock took effect")],
    );
    assert_valid(vec![(
        unread_clock().with(|it| it.plan.faults.is_default = true),
        "nobody has asked for it",
    )]);
}
