//! The variant of the scenario `failover` that interrupts an election. The voters must remember
//! that they have given their votes (Raft paper, §5.2, and figure 2). It goes like this:
//!
//! 1. The leader of term 4 is killed.
//! 2. Another node logs that it has won term 5. All voters, the winner too, are killed at once. The
//!    winner's first entry must not reach them, or they would refuse the old leader for its shorter
//!    log. Delayed packets or slow disks see to that.
//! 3. The old leader restarts first, times out, and asks for votes for term 5.
//! 4. The voters are back by then. If they have forgotten their votes, term 5 gets a second leader.

use std::time::Duration;

use tribunal_nemesis::FaultKind::{Delay, Kill, Partition};

use crate::scenarios::attempt::SMALL_CLUSTER;
use crate::scenarios::{Attempt, Layout, Rank, ScriptWriter, ServiceLayout};
use crate::step::quote;

/// The delay of the voters' packets in an interrupted election. It is long enough to kill the
/// voters before the winner's first entry reaches them, and short enough to split few votes.
const ELECTION_DELAY: &str = "30ms";

/// The time by which the old leader restarts before the voters, as a share of its downtime, which
/// is about one election. It then times out first, but only after the others are back.
const HEAD_START: &str = "20%";

/// The time for which elections are interrupted. Only some rounds get the old leader into the same
/// term, and a small store has six rounds in this time.
const INTERRUPTS_FOR: Duration = Duration::from_secs(10);

/// The time for interrupted elections with slow disks. These keep the first entry from the voters
/// in most rounds, so far fewer rounds are enough.
const INTERRUPTS_WITH_SLOW_DISKS_FOR: Duration = Duration::from_millis(500);

/// Returns the attempt at the service with this position, if the run and the service allow one.
pub(super) fn attempt(
    layout: &Layout,
    position: usize,
    service: &ServiceLayout,
) -> Option<Attempt> {
    // Packets can be delayed only on the virtual network (`has_switch`).
    let can_keep_entry_back = layout.has_switch || layout.has_slow_disks;
    if !can_keep_entry_back || !can_interrupt_election(service) {
        return None;
    }

    let time = if layout.has_slow_disks {
        INTERRUPTS_WITH_SLOW_DISKS_FOR
    } else {
        INTERRUPTS_FOR
    };
    Some(Attempt::new(Rank::Further, position, Kill, interrupt_election).repeated_for(time))
}

/// Returns whether the service allows the faults of `interrupt_election`, and has a known log line
/// (`election_line`) with which a node announces that it has won.
fn can_interrupt_election(service: &ServiceLayout) -> bool {
    // `allows_on_all` needs both that the service's list of faults has the kind, and that the
    // contract allows it on all nodes. `Delay` needs only the second, which `budget` says. A
    // partition holds packets back, so a system that survives it also survives late packets.
    let allows_faults = service.allows_on_all(Kill)
        && service.allows_on_all(Partition)
        && service.budget.of(Delay) >= service.nodes.len();

    allows_faults && service.election_line.is_some() && service.nodes.len() >= SMALL_CLUSTER
}

/// Writes the interrupted election that the top of this file describes.
fn interrupt_election(script: &mut ScriptWriter<'_>) {
    let Some(line) = script.service().election_line else {
        return;
    };
    let is_won = quote(&format!("log:{line}"));

    let old = script.name_leader("old");
    let voters = script.name("voters", "all", &[&old]);
    let needs_delay = !script.layout.has_slow_disks;
    if needs_delay {
        steps!(script, "delay {voters} --strength {ELECTION_DELAY}");
    }
    steps!(script, "kill {old}", "kill {voters} --after {is_won}");
    if needs_delay {
        steps!(script, "heal delay {voters}");
    }
    steps!(
        script,
        // The old leader has the longest log, and has not heard of the new term.
        "heal {old}",
        "sleep {HEAD_START} of {old}",
        "heal {voters}",
        "await failover --optional",
    );
}
