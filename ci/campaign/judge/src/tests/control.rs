//! Tests when a control (a repetition without faults) is run. It takes minutes, so it runs only if
//! it can change the verdict.

use tribunal_record::control::{ControlOutcome, Experiment, find_faultless_hang};
use tribunal_record::course::MissedReads;
use tribunal_record::recovery::OperationKind;
use tribunal_report::phase::Phase;
use tribunal_terminal::exit::Conclusion::{Invalid, Unknown};

use super::assert_all;
use super::builder::{RecordBuilder, run, silence_of};
use super::verdict::stuck;
use crate::control::can_change_verdict;

fn hung_at(nodes: &[u8]) -> RecordBuilder {
    let hang = |node: &u8| MissedReads {
        slow: true,
        ..silence_of(*node)
    };
    let run = stuck().lapsed(OperationKind::Read, None);
    nodes.iter().map(hang).fold(run, RecordBuilder::missing)
}

#[test]
fn an_outage_that_is_unknown_anyway_needs_no_control() {
    let cas = OperationKind::Named("cas".to_owned());
    let without_writes = || run().lapsed(OperationKind::Write, None);
    for (run, is_needed) in [
        (without_writes(), true),
        (without_writes().stalled_in(Phase::Load), false),
        (run().lapsed(cas, None), false),
    ] {
        let (plan, record) = (&run.plan, &run.record);
        let experiment = Experiment::for_run(plan, record).unwrap();
        assert_eq!(can_change_verdict(experiment, plan, record), is_needed);
    }
}

#[test]
fn a_run_is_its_own_control_if_all_nodes_hang_without_a_fault() {
    for (run, is_own_control) in [
        (hung_at(&[1, 2, 3]), true),
        (hung_at(&[1, 2]), false),
        (hung_at(&[1, 2, 3]).fault("kill", 2..4), false),
    ] {
        let hang = find_faultless_hang(&run.plan, &run.record.course);
        assert_eq!(hang.is_some(), is_own_control);
    }

    for (outcome, verdict, words) in [
        (ControlOutcome::StayedHung, Invalid, "also hung when"),
        (ControlOutcome::CameBack, Unknown, "came back when"),
    ] {
        let mut run = hung_at(&[1, 2, 3]);
        run.record.course.control = Experiment::for_run(&run.plan, &run.record).zip(Some(outcome));
        assert_all("liveness", verdict, vec![(run, words)]);
    }
}
