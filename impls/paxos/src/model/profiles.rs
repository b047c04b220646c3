//! The predefined searches of a check of Paxos. Each tests for one kind of mistake. `behind` names
//! the prefix that a search starts from, and `finds` says which mistake it finds.

use super::{CAS, LEASE, PHASE_1, PaxosSystem, SHORTER, SKEW, WINDOW};
use tribunal_search::bounds::{ANY, Bounds, Limit, Profile, Setting, WHOLE};
use tribunal_search::system::ModelSystem as _;

pub(super) fn profiles() -> Vec<Profile> {
    let three = |elections, operations| {
        let bounds = Bounds::of(3).with(Limit::Operations, operations);
        bounds.with(Limit::Elections, elections)
    };
    let set = |bounds: Bounds, setting: &Setting, value| {
        bounds.with_setting(PaxosSystem::settings(), setting.name, value)
    };
    // Turns on leases of `length` ticks. The clocks of all nodes together may advance by `ticks`.
    let leased =
        |bounds: Bounds, length, ticks| set(bounds.with(Limit::Ticks, ticks), &LEASE, length);
    let cas = |elections| set(three(elections, 2), &CAS, 1);
    let pair = Bounds::of(2)
        .with(Limit::Elections, 2)
        .with(Limit::Operations, 1);
    let crash = |operations| three(1, operations).with(Limit::Crashes, 1);
    let read = |elections| three(elections, 1).with(Limit::Reads, 1);
    // One timer lets the leader renew its lease with a heartbeat.
    let renewed = crash(0).with(Limit::Timers, 1);
    let copies = three(0, 2).with(Limit::Duplicates, 1);
    let again = cas(1).with(Limit::Retries, 1);
    // With any number of duplicates, a delivered message stays in the network. States that differ
    // only in which messages are used up become one, which leaves a ninth of the states.
    let whole = PaxosSystem::default_bounds().with(Limit::Duplicates, ANY);
    vec![
        Profile::new("late", cas(1))
            .behind("late-promise")
            .finds("a reply to an earlier ballot is counted in a later one"),
        Profile::new("dropped", cas(1))
            .behind("lagging")
            .finds("a slot is considered empty because its value is in a snapshot"),
        Profile::new("pair", pair).finds("a node waits forever for a lost message"),
        Profile::new("gaps", set(three(1, 2).with(Limit::Timers, 1), &WINDOW, 2))
            .behind("gap")
            .finds("a new leader leaves a slot open, or fills it with the wrong value"),
        // No election, a lease of 3 ticks, and 1 tick of the clocks.
        Profile::new("succession", leased(read(0), 3, 1))
            .behind("succeeded")
            .finds("a new leader answers reads before it knows all decisions"),
        // `SHORTER` shortens the leases of all nodes but n1. `SKEW`, below, starts each clock ahead
        // of the previous one.
        Profile::new("lease-length", set(leased(crash(0), 6, 8), &SHORTER, 3))
            .behind("leased")
            .finds("a restarted node forgets a lease that it has granted"),
        Profile::new("behind", crash(1).with(Limit::Timers, 1))
            .behind("lagging")
            .finds("a node never catches up, because others have deleted old slots"),
        Profile::new("copies", copies.with(Limit::Timers, 1))
            .behind("lagging")
            .finds("a duplicate message resets a node to an older state"),
        Profile::new("leases", set(leased(renewed, 3, 7), &SKEW, 4))
            .behind("leased")
            .finds("two leaders hold a lease at the same time"),
        Profile::new("refusals", leased(three(2, 0).with(Limit::Timers, 1), 3, 1))
            .behind("leased")
            .finds("the holder of a lease is deposed while it raises its ballot"),
        Profile::new("asked-again", again.with(Limit::Reads, 1))
            .behind("restored")
            .finds("a retried command takes effect twice"),
        Profile::new("snapshots", crash(1).with(Limit::Compactions, 1))
            .behind("elected")
            .finds("a snapshot contains less than the slots that it replaces"),
        Profile::new("crashes", three(1, 1).with(Limit::Crashes, 2))
            .behind("elected")
            .finds("a decision is lost when two nodes crash, one after the other"),
        Profile::new("third-ballot", three(2, 2).with(Limit::Crashes, 1))
            .behind("overtaken")
            .finds("an old value returns after another one was decided"),
        Profile::new("large-quorums", set(three(1, 2), &PHASE_1, 3))
            .behind("elected")
            .finds("the quorums of the two phases are mixed up"),
        Profile::new("small-quorums", set(three(1, 2), &PHASE_1, 1))
            .behind("unheard")
            .finds("a new leader is elected, but other nodes have not heard of it"),
        Profile::new("half-accepted", set(three(2, 1), &PHASE_1, 1))
            .behind("half-accepted")
            .finds("a value is considered decided after too few acknowledgements"),
        Profile::new("reads", read(1))
            .behind("elected")
            .finds("a former leader answers a read with old data"),
        Profile::new("lease-reads", set(leased(read(1), 3, 6), &SKEW, 4))
            .behind("leased")
            .finds("a leader answers a read after its lease has expired"),
        Profile::new("stopped", three(1, 1).with(Limit::Halts, 1))
            .behind("elected")
            .finds("a quorum waits forever for a node that has stopped"),
        Profile::new("restarts", crash(2))
            .behind("elected")
            .finds("a restarted node forgets a promise or an accepted value"),
        Profile::new(WHOLE, whole)
            .finds("two ballots, two operations, a crash and duplicates, in any order"),
    ]
}
