//! The special treatment of nodes that were written for Maelstrom, Jepsen's workbench for learning
//! distributed systems: `tribunal run maelstrom --program ./node`.
//!
//! Such a node solves an exercise from Maelstrom's tutorial or a course, and promises less than a
//! real server. The `Conventions` here keep a run from demanding more than the exercise does.

use tribunal_adapter::settings::Settings;
use tribunal_nemesis::FaultKind;
use tribunal_workload::CAS_FROM_NIL;

use super::conventions::Conventions;

pub const NAME: &str = "maelstrom";

/// Maelstrom's flags that have no effect here, each with the reason.
pub const UNUSED_SWITCHES: [(&str, &str); 3] = [
    (
        "--log-stderr",
        "every node's standard error is in nodes/N/log",
    ),
    (
        "--log-net-send",
        "messages.jsonl has all messages between nodes",
    ),
    (
        "--log-net-recv",
        "nodes/N/input-1.jsonl has all that a node received",
    ),
];

/// Returns the conventions for these settings, into which Maelstrom's flags were translated.
pub(super) fn conventions(settings: &Settings) -> anyhow::Result<Conventions> {
    let availability = settings.get("availability");
    let unused_flags = settings.get("unused").map_or("", String::as_str);

    Ok(Conventions {
        // Most of these nodes keep everything in memory, so a kill would prove nothing.
        default_faults: &[FaultKind::Pause, FaultKind::Partition],
        // Some exercises, such as echo, need no messages between nodes. So a partition need not
        // take effect.
        optional_faults: &[FaultKind::Partition],
        // The values of these nodes are only numbers, so a compare-and-set cannot expect nil.
        unsupported_operations: &[CAS_FROM_NIL],
        // The followers of a key-value store need not pass requests on to their leader.
        workloads_with_standbys: &["register"],
        availability: availability.map(|text| parse_share(text)).transpose()?,
        // An exercise states a rate, and limits the messages per operation at that rate. So a run
        // must add no bursts or extra clients.
        has_fixed_load: true,
        // Only the built-in Paxos, Raft, Zab and two-phase commit are main protocols, which get
        // harsher defaults.
        is_main_protocol: false,
        counts_from_zero: settings.get("first-node").is_some_and(|name| name == "n0"),
        unused_flag_notes: unused_flags.split_terminator(',').map(why_unused).collect(),
    })
}

fn parse_share(text: &str) -> anyhow::Result<f64> {
    match text.replace("total", "1").parse() {
        Ok(share) if (0.0..=1.0).contains(&share) => Ok(share),
        _ => refuse!("expected --availability to be total, or a number from 0 to 1, not `{text}`"),
    }
}

fn why_unused(flag: &str) -> String {
    match UNUSED_SWITCHES.iter().find(|(switch, _)| *switch == flag) {
        Some((_, why)) => format!("{flag} is not needed: {why}"),
        None => format!("{} had no effect on this run", flag.replace('=', " ")),
    }
}
