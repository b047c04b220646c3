//! Tests that an overloaded host excuses a missed deadline only in the phase that waited for it.

use serde_json::Value;
use tribunal_record::course::{Breakdown, Settlement, Symptom};
use tribunal_record::digests::Digests;
use tribunal_record::executions::{TestEnd, TestStage};
use tribunal_record::recovery::OperationKind;
use tribunal_report::anomaly::Anomaly;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::phase::Phase;
use tribunal_report::run::Check;
use tribunal_terminal::exit::Conclusion::{Invalid, Unknown};

use super::assert_all;
use super::builder::{PHASE_TIME, PHASES, RecordBuilder, run, run_with_tests};
use super::verdict::{
    compared, diverged, down_without_minority, lagging, stuck, unavailable, undecided,
    with_different_states,
};
use crate::overload::note_wait_for_reads;
use crate::rules::Case;

/// Returns the phases in which a stall turns this violation of a run into an unknown verdict.
fn phases_excusing(violation: &Check, mut run: RecordBuilder) -> Vec<Phase> {
    let mut phases = Vec::new();
    for phase in PHASES {
        run.record.machine.samples.clear();
        run = run.stalled_in(phase);

        let check = Case::new(&run.plan, &run.record).decide(violation.clone());
        assert_eq!(check.witness, violation.witness);
        if check.verdict == Unknown {
            phases.push(phase);
        }
    }
    phases
}

/// Like `phases_excusing`, for the violation that the judge finds.
fn excusing_phases(build: impl Fn() -> RecordBuilder) -> Vec<Phase> {
    let checks = build().judge().checks;
    let violation = checks.iter().find(|check| check.verdict == Invalid);
    phases_excusing(violation.expect("the run is invalid"), build())
}

fn disagreeing() -> RecordBuilder {
    compared(Digests::Disagree("n1 has 2".to_owned()))
}

#[test]
fn each_deadline_has_its_phase() {
    assert_eq!(excusing_phases(stuck), [Phase::Recovery]);
    assert_eq!(excusing_phases(undecided), [Phase::Recovery]);
    assert_eq!(
        excusing_phases(down_without_minority),
        [Phase::MinorityDown]
    );
    assert_eq!(
        excusing_phases(|| run().lapsed(OperationKind::Read, Some(3))),
        [Phase::Load]
    );
    assert_eq!(excusing_phases(disagreeing), [Phase::Agreement]);
    assert_eq!(excusing_phases(lagging), [Phase::Digests]);
    assert_eq!(excusing_phases(with_different_states), [Phase::Digests]);

    let with_timeouts = || unavailable().with(|it| it.record.clients.meter.all.info = 1);
    assert_eq!(excusing_phases(with_timeouts), [Phase::Load]);
    let hanging = || run_with_tests(&[(TestStage::Load, TestEnd::TimedOut)]);
    assert_eq!(excusing_phases(hanging), [Phase::Load]);

    let waited = Waited::Through(Phase::Load..=Phase::FinalReads);
    let unsuspected = Check::invalid("detection", "", Value::Null, String::new(), waited);
    assert_eq!(phases_excusing(&unsuspected, run()), PHASES[..6]);
}

#[test]
fn an_outage_that_began_after_a_scenario_is_also_excused_by_a_shortage_then() {
    let stuck_since_load = || {
        stuck().with(|run| {
            let timeline = &run.record.timeline;
            let load = timeline.time_of(Phase::Load..=Phase::Load).unwrap();
            run.record.course.breakdown = Some(Breakdown {
                after: Some("crash".to_owned()),
                symptom: Symptom::NoService,
                time: load.start - timeline.origin..load.end - timeline.origin,
            });
        })
    };
    assert_eq!(
        excusing_phases(stuck_since_load),
        [Phase::Load, Phase::Recovery]
    );
}

#[test]
fn a_wrong_answer_is_a_violation_on_any_machine() {
    assert_eq!(excusing_phases(|| run().with(|it| it.value_read = 7)), []);
    assert_eq!(excusing_phases(diverged), []);
    assert_eq!(excusing_phases(unavailable), []);

    let ends = [TestEnd::TimedOut, TestEnd::Failed].map(|end| (TestStage::Load, end));
    assert_eq!(excusing_phases(|| run_with_tests(&ends)), []);
}

#[test]
fn a_lagging_read_is_excused_but_an_unwritten_value_is_not() {
    let stale = || run().course(|it| it.settlement = Settlement::Stalled);
    for (anomaly, run, expected) in [
        (Anomaly::NoOrder(None), stale(), &[Phase::FinalReads][..]),
        (Anomaly::NoOrder(None), disagreeing(), &[Phase::Agreement]),
        (Anomaly::NoOrder(None), run(), &[]),
        (Anomaly::UnexpectedValue, stale(), &[]),
        (Anomaly::UnexpectedValue, disagreeing(), &[]),
    ] {
        let violation = Check::invalid("set", "", Value::Null, String::new(), Waited::Never);
        let mut violation = violation.saying(FailureKind::Anomaly(anomaly).because(""));
        note_wait_for_reads(&mut violation, &run.record.course);
        assert_eq!(phases_excusing(&violation, run), expected, "{violation:?}");
    }
}

#[test]
fn a_wait_that_was_made_up_for_has_no_excuse() {
    let made_up = |phase| move || disagreeing().course(|it| it.made_up_waits.push(phase));
    assert_eq!(excusing_phases(made_up(Phase::Agreement)), []);
    assert_eq!(
        excusing_phases(made_up(Phase::FinalReads)),
        [Phase::Agreement]
    );
}

#[test]
fn the_reason_names_the_shortage() {
    let stalled = || stuck().stalled_in(Phase::Recovery);
    let robbed = stalled().with(|run| {
        let sample = &mut run.record.machine.samples[0];
        sample.stalled = Default::default();
        sample.threads.stolen = PHASE_TIME;
    });
    let table = vec![
        (
            stalled(),
            "but the harness itself was stalled for 10.0 s; repeat the run",
        ),
        (
            robbed,
            "but the host of this virtual machine kept its processors",
        ),
    ];
    assert_all("liveness", Unknown, table);
}

#[test]
fn a_shortage_that_excuses_nothing_is_a_note() {
    for (run, has_note) in [(diverged(), true), (stuck(), false), (run(), true)] {
        let notes = format!("{:?}", run.stalled_in(Phase::Recovery).judge().notes);
        assert_eq!(
            notes.contains("during this run, the harness"),
            has_note,
            "{notes}"
        );
    }
}
