//! Relaxes a script whose failing round was not completed, so that a fixed system can complete it.
//! The failure did not need the incomplete steps, so no later round has to complete them.
//!
//! For example, if the failing round ran out of time in its second step:
//!
//! ```text
//! as played            the suspect
//! partition n1         partition n1
//! await 25 writes      await 25 writes --optional
//! kill n2
//! ```
//!
//! The change depends on the reason why the round is incomplete:
//!
//! | reason | steps that never began | incomplete waits | incomplete faults |
//! |---|---|---|---|
//! | a wait ran out | are dropped | become optional | become optional |
//! | the load ended, as it does after a violation | stay | become optional | stay as they are |
//!
//! A wait that ran out shows how far the script gets. The end of the load does not: the round might
//! have completed its later steps, and nothing suggests that their faults cannot take effect.

use tribunal_report::rounds::RoundReport;
use tribunal_report::saved::SavedReport;
use tribunal_scripts::wait::Condition;
use tribunal_scripts::{Script, Step};

use super::is_outage;

/// Drops or relaxes the steps that `round` did not complete. `promises_failover` is true if the
/// contract promises that other nodes take over after a fault.
pub(super) fn relax_incomplete_steps(
    script: &mut Script,
    round: &RoundReport,
    report: &SavedReport,
    promises_failover: bool,
) {
    let has_wait_run_out = !round.cut_short;
    let begun = round.steps.iter().filter(|it| it.from_ms.is_some()).count();
    if has_wait_run_out {
        script.steps.truncate(begun.max(1));
    }

    // A promised failover may be the very thing that went wrong, and its wait then stays required.
    // That is possible if the violation is an outage, or if the load ended while the round was
    // still waiting.
    let may_be_failed_failover = round.cut_short || is_outage(report);
    let keeps_failover_waits = promises_failover && may_be_failed_failover;

    // The first incomplete step is the step that missed its wait, or else the last that began. Both
    // are numbered from 1.
    let first_incomplete = round.missed_step.unwrap_or(begun);
    for step in script
        .steps
        .iter_mut()
        .skip(first_incomplete.saturating_sub(1))
    {
        match step {
            Step::Await(wait) if wait.condition.is_takeover() && keeps_failover_waits => {}
            // `await survivors` checks the contract's promise that the remaining nodes serve. It
            // takes no `--optional`, so it is always required. Any other wait becomes optional.
            Step::Await(wait) => wait.is_optional = wait.condition != Condition::Survivors,
            Step::Fault(fault) => fault.order.is_optional |= has_wait_run_out,
            _ => {}
        }
    }
}
