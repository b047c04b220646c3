//! The predefined searches of a check of Zab. All are small except for the last one. `behind` names
//! the prefix that a search starts from, and `finds` says which mistakes it finds.

use super::prefixes::ESTABLISHED;
use super::{
    CAS, COMPACT_AFTER, COUNTER_MAX, KEEP, LOCAL_READS, OBSERVERS, ROUNDS, SETTLE_LATE,
    ZabElectionSystem, ZabSystem,
};
use tribunal_search::bounds::{Bounds, Limit, Profile, START, Setting, WHOLE};
use tribunal_search::system::ModelSystem as _;

fn writes(count: u8) -> Bounds {
    Bounds::of(3).with(Limit::Operations, count)
}

fn set(bounds: Bounds, setting: &Setting, value: u8) -> Bounds {
    bounds.with_setting(ZabSystem::settings(), setting.name, value)
}

/// Returns the searches of the system `zab`.
pub(super) fn whole() -> Vec<Profile> {
    // With `CAS`, every second write is a compare-and-swap.
    let cas = |count| set(writes(count), &CAS, 1);
    let read = |count| writes(count).with(Limit::Reads, 1);
    let again = read(1).with(Limit::Retries, 1);
    let local = |reads| set(writes(1).with(Limit::Reads, reads), &LOCAL_READS, 1);
    // `ROUNDS` is the number of further election rounds that a search covers. With 0, it stays
    // small, because it stops at any new round.
    let crash = |count| set(writes(count).with(Limit::Crashes, 1), &ROUNDS, 0);
    let halts = set(writes(1).with(Limit::Halts, 2), &ROUNDS, 1);
    let compacting = set(writes(3).with(Limit::Timers, 1), &ROUNDS, 0);
    let compacting = set(set(compacting, &COMPACT_AFTER, 2), &KEEP, 1);
    let restarted = writes(2).with_nodes(2).with(Limit::Crashes, 1);
    let failover = writes(1).with(Limit::Halts, 1).with(Limit::Timers, 2);
    vec![
        Profile::new("broadcast", cas(2))
            .finds("transactions are committed too early, or out of order"),
        Profile::new("behind", writes(3))
            .behind("behind")
            .finds("a follower that joins during operations misses some of them"),
        Profile::new("passed-on", cas(2))
            .behind("passed-on")
            .finds("a new leader passes on an incomplete history"),
        Profile::new("tail", cas(2))
            .behind("tail")
            .finds("a follower keeps a transaction that no other node has"),
        Profile::new("deposed", read(1))
            .behind("deposed")
            .finds("a replaced leader still answers clients"),
        Profile::new("compacted", cas(2).with(Limit::Retries, 1))
            .behind("compacted")
            .finds("a snapshot lacks part of the state"),
        Profile::new("joining", set(set(writes(3), &OBSERVERS, 1), &ROUNDS, 0))
            .behind("behind")
            .finds("an observer that joins misses a transaction"),
        Profile::new("compacting", compacting)
            .behind("handing-over")
            .finds("a follower misses transactions that are in a snapshot and in the log"),
        Profile::new("half-taken-over", halts)
            .behind("deposed")
            .finds("a follower keeps part of a history that it has not taken over"),
        Profile::new("restarted", restarted.with(Limit::Compactions, 1))
            .behind(START)
            .finds("a restarted node has lost the data in its snapshot"),
        Profile::new("observers", set(local(1), &OBSERVERS, 1))
            .finds("an observer counts towards a quorum, or receives uncommitted data"),
        Profile::new("again", again).finds("a retried command takes effect twice"),
        Profile::new("local-reads", local(2))
            .finds("a local read reports the wrong zxid, or older data than its client knows"),
        Profile::new("broken", read(1).with_nodes(2).with(Limit::Breaks, 1))
            .behind(START)
            .finds("open requests are reported as failed when a session breaks"),
        Profile::new("handing-over", crash(1))
            .behind("handing-over")
            .finds("a crash during a synchronization leaves half of the history"),
        Profile::new("uncommitted", crash(2))
            .behind("uncommitted")
            .finds("uncommitted transactions of a former leader return"),
        // The epoch has only one zxid, so a second write is refused. The read shows whether that
        // write took effect anyway.
        Profile::new("epoch-ends", set(read(2), &COUNTER_MAX, 1))
            .finds("a leader continues after it has run out of zxids"),
        Profile::new("answers", read(1)).finds("a client never receives a response"),
        Profile::new("catching-up", writes(1).with(Limit::Breaks, 1))
            .finds("a node that missed messages never catches up"),
        Profile::new(
            "deserted",
            writes(0).with(Limit::Breaks, 1).with(Limit::Halts, 1),
        )
        .finds("a new leader waits forever for a node that has voted for it"),
        Profile::new("stopped", writes(1).with(Limit::Halts, 1))
            .finds("a quorum waits forever for a node that has stopped"),
        Profile::new("failover", set(failover, &SETTLE_LATE, 1))
            .finds("an election goes wrong when the wait for a better vote ends"),
        Profile::new(WHOLE, ZabSystem::default_bounds())
            .without_liveness()
            .finds("crashes between any two steps"),
    ]
}

/// Returns the searches of the system `zab-election`.
pub(super) fn elections() -> Vec<Profile> {
    let two = ZabElectionSystem::default_bounds();
    let two = set(two.with_nodes(2), &ROUNDS, 1);
    vec![
        Profile::new("round", two).finds("a leader without followers never gives up"),
        Profile::new(
            "stopped",
            two.with_nodes(3)
                .with(Limit::Crashes, 0)
                .with(Limit::Halts, 1),
        )
        .behind(ESTABLISHED)
        .finds("a quorum waits forever for a node that has stopped"),
        Profile::new(WHOLE, ZabElectionSystem::default_bounds())
            .finds("crashes between any two steps"),
    ]
}
