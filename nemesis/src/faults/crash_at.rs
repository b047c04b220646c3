//! Defines the `crash-at` fault: its description for users, and the options that say where it
//! crashes a node. The code that injects it is in `injection/crash_at.rs`.
//!
//! A `kill` comes at a random time, so it rarely hits a short gap, such as that between sending a
//! vote and saving it. With `crash-at`, the harness asks a node to count its own outputs, and to
//! exit right after a chosen one. An *output* is a message to another node, a response to a client,
//! or a *persist*: a durable write of a record.
//!
//! A `CrashPlace` names that output by its kind (`after`) and its number (`ordinal`). For example,
//! `send:vote#2` is the second vote that the node sends after the harness has asked it. The other
//! kinds are `answer` for a response, `early-send` and `early-answer` for an output that leaves
//! before an earlier persist is durable, and `persist` and `persist-asked` for a write that is
//! durable or only requested.

use super::*;
use crate::vocabulary::{CrashAfter, CrashChoice};

/// The fault's entry in the list of faults. Its texts tell users how the fault is installed, how
/// the harness knows that it took effect, and how it is healed. `BASE` has the defaults of all
/// faults.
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

/// A schedule of faults holds the place in the option `crash`, which only this kind of fault has.
impl KindOptions for CrashPlace {
    const NAMES: &[&str] = &["crash"];

    /// Returns the place from an entry of a schedule. Fails if it is missing, or its ordinal is 0.
    fn read(fault: &mut ScheduledFault, _nodes: usize) -> Result<Self, String> {
        if let Some(place) = &fault.crash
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

    /// Fills in the place when a random schedule is generated.
    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, options: &ScheduleOptions) {
        fault.crash = Some(random_place(rng, options));
    }
}

/// Chooses a random place for a crash. `options` has the user's flags:
///
/// - `--crash-after` lists the kinds of output to choose from, and may fix the ordinal of each.
/// - `--crash-within` is the highest ordinal to choose.
/// - `--crash-lag` is the time after the crash at which the fault's other targets are killed.
fn random_place(rng: &mut FaultRng, options: &ScheduleOptions) -> CrashPlace {
    /// The number of powers of two that can bound an ordinal: 1, 2, 4, 8, 16 and 32.
    const POWERS_OF_TWO: u64 = 6;

    let every_kind = CrashChoice::any();
    let choices = match options.crash_after.is_empty() {
        true => &every_kind,
        false => &options.crash_after,
    };
    let choice = rng.one_of(choices);

    // The harness waits only a limited time for the crash, and a node may not reach a high ordinal
    // by then. So favour low ordinals: first choose an upper bound, and then an ordinal up to it.
    let random_bound: u64 = 1 << rng.below(POWERS_OF_TWO);
    let user_bound = options.crash_within.unwrap_or(u64::MAX);
    let random_ordinal = rng.between(1, random_bound.min(user_bound));

    CrashPlace {
        after: choice.output,
        ordinal: choice.ordinal.unwrap_or(random_ordinal),
        lag: options.crash_lag,
    }
}
