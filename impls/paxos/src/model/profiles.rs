//! The predefined searches of `tribunal check paxos`. Each is small, and tests for one kind of
//! mistake, which `finds` names.
//!
//! Most start `behind` a prefix, which leads to the state where that mistake becomes possible. The
//! comment on a search describes that state. In the prefix `elected`, n1 leads the first ballot.
//!
//! The searches change these settings:
//!
//! | setting | meaning |
//! |---|---|
//! | `CAS` | with 1, every second write is a compare-and-swap |
//! | `WINDOW` | the number of slots that may be undecided at once |
//! | `PHASE_1` | the size of a quorum of phase 1; that of phase 2 is the smallest that meets it |
//! | `LEASE` | the length of a lease, in ticks; 3 is the shortest that outlasts the margin for drift |
//! | `SHORTER` | the ticks by which all nodes but n1 are configured with a shorter lease |
//! | `SKEW` | the ticks by which each clock starts ahead of the previous one; 4 is more than a lease |
//!
//! The limit `Ticks` counts the ticks of all clocks together. `Timers` counts the heartbeats, and
//! `Halts` the nodes that stop for good.

use super::{CAS, LEASE, PHASE_1, PaxosSystem, SHORTER, SKEW, WINDOW};
use tribunal_search::bounds::Limit::{
    Compactions, Crashes, Duplicates, Elections, Halts, Operations, Reads, Retries, Ticks, Timers,
};
use tribunal_search::bounds::{ANY, Bounds, Limit, Profile, Setting, WHOLE};
use tribunal_search::system::ModelSystem as _;

/// Returns a search of three nodes, with these limits on events and these settings.
fn search(name: &'static str, limits: &[(Limit, u8)], settings: &[(Setting, u8)]) -> Profile {
    let mut bounds = Bounds::of(3);
    for &(limit, most) in limits {
        bounds = bounds.with(limit, most);
    }
    for (setting, value) in settings {
        bounds = bounds.with_setting(PaxosSystem::settings(), setting.name, *value);
    }
    Profile::new(name, bounds)
}

pub(super) fn profiles() -> Vec<Profile> {
    let pair = Bounds::of(2).with(Elections, 2).with(Operations, 1);
    // With any number of duplicates, a delivered message stays in the network. States that differ
    // only in which messages are used up become one, which leaves a ninth of the states.
    let whole = PaxosSystem::default_bounds().with(Duplicates, ANY);
    vec![
        // A promise for n3's first ballot is still in flight, while n1 has decided a write in the
        // second.
        search("late", &[(Elections, 1), (Operations, 2)], &[(CAS, 1)])
            .behind("late-promise")
            .finds("a reply to an earlier ballot is counted in a later one"),
        // n3 has missed a write that n1 has compacted.
        search("dropped", &[(Elections, 1), (Operations, 2)], &[(CAS, 1)])
            .behind("lagging")
            .finds("a slot is considered empty because its value is in a snapshot"),
        Profile::new("pair", pair).finds("a node waits forever for a lost message"),
        // n2 has accepted the second of n1's two proposals, and no follower the first.
        search(
            "gaps",
            &[(Elections, 1), (Operations, 2), (Timers, 1)],
            &[(WINDOW, 2)],
        )
        .behind("gap")
        .finds("a new leader leaves a slot open, or fills it with the wrong value"),
        // n2 has taken over from n1, and has a lease, but does not know n1's decision yet.
        search(
            "succession",
            &[(Elections, 0), (Operations, 1), (Reads, 1), (Ticks, 1)],
            &[(LEASE, 3)],
        )
        .behind("succeeded")
        .finds("a new leader answers reads before it knows all decisions"),
        // n2 has granted n1 a lease of 6 ticks, although its own setting is 3.
        search(
            "lease-length",
            &[(Elections, 1), (Operations, 0), (Crashes, 1), (Ticks, 8)],
            &[(LEASE, 6), (SHORTER, 3)],
        )
        .behind("leased")
        .finds("a restarted node forgets a lease that it has granted"),
        // In the next two, n3 has again missed a compacted write, and a heartbeat lets it notice.
        search(
            "behind",
            &[(Elections, 1), (Operations, 1), (Crashes, 1), (Timers, 1)],
            &[],
        )
        .behind("lagging")
        .finds("a node never catches up, because others have deleted old slots"),
        search(
            "copies",
            &[
                (Elections, 0),
                (Operations, 2),
                (Duplicates, 1),
                (Timers, 1),
            ],
            &[],
        )
        .behind("lagging")
        .finds("a duplicate message resets a node to an older state"),
        // In the next two, n2 has granted n1 a lease, and a heartbeat can renew it.
        search(
            "leases",
            &[
                (Elections, 1),
                (Operations, 0),
                (Crashes, 1),
                (Timers, 1),
                (Ticks, 7),
            ],
            &[(LEASE, 3), (SKEW, 4)],
        )
        .behind("leased")
        .finds("two leaders hold a lease at the same time"),
        search(
            "refusals",
            &[(Elections, 2), (Operations, 0), (Timers, 1), (Ticks, 1)],
            &[(LEASE, 3)],
        )
        .behind("leased")
        .finds("the holder of a lease is deposed while it raises its ballot"),
        // n1 has decided two writes, compacted them, and crashed.
        search(
            "asked-again",
            &[(Elections, 1), (Operations, 2), (Retries, 1), (Reads, 1)],
            &[(CAS, 1)],
        )
        .behind("restored")
        .finds("a retried command takes effect twice"),
        search(
            "snapshots",
            &[
                (Elections, 1),
                (Operations, 1),
                (Crashes, 1),
                (Compactions, 1),
            ],
            &[],
        )
        .behind("elected")
        .finds("a snapshot contains less than the slots that it replaces"),
        search(
            "crashes",
            &[(Elections, 1), (Operations, 1), (Crashes, 2)],
            &[],
        )
        .behind("elected")
        .finds("a decision is lost when two nodes crash, one after the other"),
        // Only n1 has accepted its own write. n2 has decided another one in the second ballot.
        search(
            "third-ballot",
            &[(Elections, 2), (Operations, 2), (Crashes, 1)],
            &[],
        )
        .behind("overtaken")
        .finds("an old value returns after another one was decided"),
        search(
            "large-quorums",
            &[(Elections, 1), (Operations, 2)],
            &[(PHASE_1, 3)],
        )
        .behind("elected")
        .finds("the quorums of the two phases are mixed up"),
        // n2 has elected itself, and its prepares to the others were lost.
        search(
            "small-quorums",
            &[(Elections, 1), (Operations, 2)],
            &[(PHASE_1, 1)],
        )
        .behind("unheard")
        .finds("a new leader is elected, but other nodes have not heard of it"),
        // n1 and n2 have accepted a write, but a decision needs all three nodes.
        search(
            "half-accepted",
            &[(Elections, 2), (Operations, 1)],
            &[(PHASE_1, 1)],
        )
        .behind("half-accepted")
        .finds("a value is considered decided after too few acknowledgements"),
        search("reads", &[(Elections, 1), (Operations, 1), (Reads, 1)], &[])
            .behind("elected")
            .finds("a former leader answers a read with old data"),
        // n2 has granted n1 a lease, which can end within these ticks.
        search(
            "lease-reads",
            &[(Elections, 1), (Operations, 1), (Reads, 1), (Ticks, 6)],
            &[(LEASE, 3), (SKEW, 4)],
        )
        .behind("leased")
        .finds("a leader answers a read after its lease has expired"),
        search(
            "stopped",
            &[(Elections, 1), (Operations, 1), (Halts, 1)],
            &[],
        )
        .behind("elected")
        .finds("a quorum waits forever for a node that has stopped"),
        search(
            "restarts",
            &[(Elections, 1), (Operations, 2), (Crashes, 1)],
            &[],
        )
        .behind("elected")
        .finds("a restarted node forgets a promise or an accepted value"),
        Profile::new(WHOLE, whole)
            .finds("two ballots, two operations, a crash and duplicates, in any order"),
    ]
}
