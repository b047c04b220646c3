//! The predefined searches of `tribunal check zab` and `tribunal check zab-election`.
//!
//! A single search with every kind of event would be far too large. So each search has just the
//! events that one kind of mistake needs, and `finds` describes that mistake. The last search of
//! each list, `whole`, is the only large one.
//!
//! `behind` names the prefix that a search starts from. Many searches are named after their prefix.
//! Without one, a search of `zab` with three voters starts from `ESTABLISHED`, and any other search
//! from `START`. The prefixes (`prefixes.rs`) lead to these states:
//!
//! | prefix | state |
//! |---|---|
//! | `START` | all nodes are new |
//! | `ESTABLISHED` | n2 leads, and both others follow it |
//! | `behind` | n2 leads; n3 is cut off, and has missed the first write |
//! | `compacted` | n2 leads; n3 has missed two writes, and n2 has compacted the first |
//! | `deposed` | n3 leads the second epoch, but n2 does not know that it is cut off |
//! | `uncommitted` | n3 leads the second epoch, and only the former leader n2 has the first write |
//! | `handing-over` | n2 has crashed after one write; n1 leads, and its NEWLEADER is in flight to n3 |
//! | `passed-on` | n1 has taken over a write from n2, which has crashed; n1 has found n3, which lacks it |
//! | `tail` | n2 has compacted one write and is alone with a second; it has found n3, which lacks both |
//!
//! The searches change these settings:
//!
//! | setting | meaning |
//! |---|---|
//! | `CAS` | every second write is a compare-and-swap |
//! | `COMPACT_AFTER`, `KEEP` | a node compacts after this many commits, and keeps this many |
//! | `COUNTER_MAX` | the number of zxids in an epoch |
//! | `LOCAL_READS` | every node answers reads from its own copy |
//! | `OBSERVERS` | the number of nodes that do not vote |
//! | `ROUNDS` | the number of further election rounds, 1 by default; with 0, a search stays small |
//! | `SETTLE_LATE` | an election waits for a better vote once a quorum agrees |

use super::prefixes::ESTABLISHED;
use super::settings::{
    CAS, COMPACT_AFTER, COUNTER_MAX, KEEP, LOCAL_READS, OBSERVERS, ROUNDS, SETTLE_LATE,
};
use super::{ZabElectionSystem, ZabSystem};
use tribunal_search::bounds::Limit::{
    Breaks, Compactions, Crashes, Halts, Operations, Reads, Retries, Timers,
};
use tribunal_search::bounds::{Bounds, Profile, START, Setting, WHOLE};
use tribunal_search::system::ModelSystem as _;

/// Returns the bounds for three nodes and this many writes. `with` allows further events. `Breaks`
/// counts broken connections, and `Halts` nodes that stop for good.
fn writes(count: u8) -> Bounds {
    Bounds::of(3).with(Operations, count)
}

/// Lets a setting be changed in a chain of calls.
trait WithSetting {
    fn with_value(self, setting: &Setting, value: u8) -> Self;
}

impl WithSetting for Bounds {
    fn with_value(self, setting: &Setting, value: u8) -> Self {
        self.with_setting(ZabSystem::settings(), setting.name, value)
    }
}

/// Returns the searches of the system `zab`.
pub(super) fn of_whole_system() -> Vec<Profile> {
    vec![
        Profile::new("broadcast", writes(2).with_value(&CAS, 1))
            .finds("transactions are committed too early, or out of order"),
        Profile::new("behind", writes(3))
            .behind("behind")
            .finds("a follower that joins during operations misses some of them"),
        Profile::new("passed-on", writes(2).with_value(&CAS, 1))
            .behind("passed-on")
            .finds("a new leader passes on an incomplete history"),
        Profile::new("tail", writes(2).with_value(&CAS, 1))
            .behind("tail")
            .finds("a follower keeps a transaction that no other node has"),
        Profile::new("deposed", writes(1).with(Reads, 1))
            .behind("deposed")
            .finds("a replaced leader still answers clients"),
        Profile::new("compacted", writes(2).with(Retries, 1).with_value(&CAS, 1))
            .behind("compacted")
            .finds("a snapshot lacks part of the state"),
        Profile::new(
            "joining",
            writes(3).with_value(&OBSERVERS, 1).with_value(&ROUNDS, 0),
        )
        .behind("behind")
        .finds("an observer that joins misses a transaction"),
        Profile::new(
            "compacting",
            writes(3)
                .with(Timers, 1)
                .with_value(&ROUNDS, 0)
                .with_value(&COMPACT_AFTER, 2)
                .with_value(&KEEP, 1),
        )
        .behind("handing-over")
        .finds("a follower misses transactions that are in a snapshot and in the log"),
        Profile::new(
            "half-taken-over",
            writes(1).with(Halts, 2).with_value(&ROUNDS, 1),
        )
        .behind("deposed")
        .finds("a follower keeps part of a history that it has not taken over"),
        Profile::new(
            "restarted",
            writes(2)
                .with_nodes(2)
                .with(Crashes, 1)
                .with(Compactions, 1),
        )
        .behind(START)
        .finds("a restarted node has lost the data in its snapshot"),
        Profile::new(
            "observers",
            writes(1)
                .with(Reads, 1)
                .with_value(&LOCAL_READS, 1)
                .with_value(&OBSERVERS, 1),
        )
        .finds("an observer counts towards a quorum, or receives uncommitted data"),
        Profile::new("again", writes(1).with(Reads, 1).with(Retries, 1))
            .finds("a retried command takes effect twice"),
        Profile::new(
            "local-reads",
            writes(1).with(Reads, 2).with_value(&LOCAL_READS, 1),
        )
        .finds("a local read reports the wrong zxid, or older data than its client knows"),
        Profile::new(
            "broken",
            writes(1).with_nodes(2).with(Reads, 1).with(Breaks, 1),
        )
        .behind(START)
        .finds("open requests are reported as failed when a session breaks"),
        Profile::new(
            "handing-over",
            writes(1).with(Crashes, 1).with_value(&ROUNDS, 0),
        )
        .behind("handing-over")
        .finds("a crash during a synchronization leaves half of the history"),
        Profile::new(
            "uncommitted",
            writes(2).with(Crashes, 1).with_value(&ROUNDS, 0),
        )
        .behind("uncommitted")
        .finds("uncommitted transactions of a former leader return"),
        // The epoch has only one zxid, so a second write is refused. The read shows whether that
        // write took effect anyway.
        Profile::new(
            "epoch-ends",
            writes(2).with(Reads, 1).with_value(&COUNTER_MAX, 1),
        )
        .finds("a leader continues after it has run out of zxids"),
        Profile::new("answers", writes(1).with(Reads, 1))
            .finds("a client never receives a response"),
        Profile::new("catching-up", writes(1).with(Breaks, 1))
            .finds("a node that missed messages never catches up"),
        Profile::new("deserted", writes(0).with(Breaks, 1).with(Halts, 1))
            .finds("a new leader waits forever for a node that has voted for it"),
        Profile::new("stopped", writes(1).with(Halts, 1))
            .finds("a quorum waits forever for a node that has stopped"),
        Profile::new(
            "failover",
            writes(1)
                .with(Halts, 1)
                .with(Timers, 2)
                .with_value(&SETTLE_LATE, 1),
        )
        .finds("an election goes wrong when the wait for a better vote ends"),
        Profile::new(WHOLE, ZabSystem::default_bounds())
            .without_liveness()
            .finds("crashes between any two steps"),
    ]
}

/// Returns the searches of the system `zab-election`.
pub(super) fn of_elections() -> Vec<Profile> {
    // The default bounds have three nodes, one crash, and no further round.
    let one_more_round = ZabElectionSystem::default_bounds().with_value(&ROUNDS, 1);
    vec![
        Profile::new("round", one_more_round.with_nodes(2))
            .finds("a leader without followers never gives up"),
        Profile::new(
            "stopped",
            one_more_round.with_nodes(3).with(Crashes, 0).with(Halts, 1),
        )
        .behind(ESTABLISHED)
        .finds("a quorum waits forever for a node that has stopped"),
        Profile::new(WHOLE, ZabElectionSystem::default_bounds())
            .finds("crashes between any two steps"),
    ]
}
