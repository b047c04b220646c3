//! Defines the `crash-at` fault, under which a node ends itself between two outputs. An *output* is
//! a message to another node, a response to a client, or a *persist*: a durable write of a record.

use super::*;
use crate::vocabulary::{CrashAfter, CrashChoice};

pub(super) const CRASH_AT: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Processes,
        ends: ExitEffect::Always,
        about: summary!(
            "a node ends itself between two outputs and restarts later with the same data",
            "after send, answer, early-send, early-answer, persist, persist-asked; send:KIND or \
                persist:KIND for messages or records of one kind"
        ),
        install: "each target is asked to end itself after its n-th output of a kind, counted from \
            the request: when the kernel has that output, and before the node sends or writes \
            anything else. After persist-asked, it ends before that persist is written. When the \
            first target has ended, the others are killed with SIGKILL, at once or after a lag. \
            Written data survives, synced or not. The system must support this fault; it names the \
            kinds of its messages and records.",
        evidence: "the wait status of the process: an exit code that only this crash has",
        heal: "as for kill; a request that a node has not carried out in time is withdrawn",
        ..BASE.info
    },
    ..BASE
};

impl KindOptions for CrashPlace {
    const NAMES: &[&str] = &["crash"];

    fn read(written: &mut ScheduledFault, _nodes: usize) -> Result<Self, String> {
        if let Some(place) = &written.crash
            && place.ordinal > 0
        {
            return Ok(place.clone());
        }

        let known: Vec<&str> = CrashAfter::ALL.iter().map(|after| after.name()).collect();
        Err(format!(
            "expected `crash` with an `ordinal` of 1 or more, and `after` as one of {}",
            known.join(", ")
        ))
    }

    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, options: &ScheduleOptions) {
        fault.crash = Some(draw_place(rng, options));
    }
}

/// Chooses a random place for a crash. Prefers early places, which are more likely to be reached in
/// time.
fn draw_place(rng: &mut FaultRng, options: &ScheduleOptions) -> CrashPlace {
    const ORDINALS_LOG: u64 = 6;
    let all = CrashChoice::any();
    let choices = match options.crash_after.is_empty() {
        true => &all,
        false => &options.crash_after,
    };
    let CrashChoice { output, ordinal } = rng.one_of(choices);
    // The upper bound is a random power of two, which favours small ordinals.
    let most = (1 << rng.below(ORDINALS_LOG)).min(options.crash_within.unwrap_or(u64::MAX));
    let drawn = rng.between(1, most);
    CrashPlace {
        after: output,
        ordinal: ordinal.unwrap_or(drawn),
        lag: options.crash_lag,
    }
}
