//! The predefined searches of a check of Raft. All are small except for the last one. `behind`
//! names the prefix that a search starts from, and `finds` says which mistakes it finds.

use super::{
    ADDRESSES, BATCH, CHECK_QUORUM, CHUNK, PRE_VOTE, RaftElectionSystem, RaftSystem, SESSIONS,
    SPARES,
};
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, WHOLE};
use tribunal_search::system::ModelSystem as _;

/// Returns the bounds for this many nodes and one election.
fn nodes(nodes: u8) -> Bounds {
    Bounds::of(nodes).with(Limit::Elections, 1)
}

fn set(bounds: Bounds, setting: &Setting, value: u8) -> Bounds {
    bounds.with_setting(RaftSystem::settings(), setting.name, value)
}

/// Returns the searches of the system `raft`.
pub(super) fn whole() -> Vec<Profile> {
    let crash = nodes(3).with(Limit::Crashes, 1);
    // Bounds with this many nodes and writes, and no election.
    let asks = |nodes, operations| Bounds::of(nodes).with(Limit::Operations, operations);
    // Three nodes and one election, with this many writes and reads.
    let clients = |operations, reads| {
        let bounds = asks(3, operations).with(Limit::Elections, 1);
        bounds.with(Limit::Reads, reads)
    };
    // Most of the bounds below are named after the search that uses them, whose `finds` gives the
    // purpose.
    let again = clients(2, 1).with(Limit::Retries, 1);
    let behind_log = clients(2, 0)
        .with(Limit::Timers, 1)
        .with(Limit::Compactions, 1)
        .with(Limit::Duplicates, 1);
    let pieces = clients(1, 0)
        .with(Limit::Compactions, 2)
        .with(Limit::Changes, 3);
    // One node joins later, and needs a snapshot. Two idle sessions give the snapshot several
    // parts, and each part takes its own message.
    let pieces = set(set(set(pieces, &SPARES, 1), &CHUNK, 1), &SESSIONS, 2);
    // One append must hold a leader's first entry, and the address and the addition of a learner.
    let pieces = set(pieces, &BATCH, 3);
    // A second address would multiply the states, and `joining` already tries it.
    let pieces = set(pieces, &ADDRESSES, 1);
    let late_snapshot = asks(4, 1)
        .with(Limit::Crashes, 1)
        .with(Limit::Compactions, 1);
    let promoted = Bounds::of(4).with(Limit::Changes, 1).with(Limit::Halts, 1);
    let joining = nodes(2)
        .with(Limit::Changes, 2)
        .with(Limit::Compactions, 1)
        .with(Limit::Timers, 1);
    let withdrawn = set(nodes(4).with(Limit::Changes, 1), &SPARES, 1);
    let alone = clients(2, 1).with_nodes(1);
    // One write, and a heartbeat for the follower that missed it.
    let missed = asks(3, 1).with(Limit::Timers, 1);
    // One write and two reads.
    let asked = asks(3, 1).with(Limit::Reads, 2);
    vec![
        Profile::new("alone", alone.with(Limit::Crashes, 1))
            .finds("a single-node cluster answers too early"),
        late_votes(),
        Profile::new("leaving", asks(4, 1))
            .behind("leaving")
            .finds("a leader that removes itself still counts itself"),
        Profile::new("contested", crash)
            .behind("contested")
            .finds("a restarted node forgets its vote, and votes twice in one term"),
        rivals().finds("logs are compared wrongly, or entries are committed unchecked"),
        Profile::new("rewritten", crash)
            .behind("rivals")
            .finds("a rewritten part of a log counts as durable too early"),
        Profile::new("third-term", set(nodes(3), &BATCH, 1))
            .behind("figure-8")
            .finds("an entry of an earlier term is committed too early"),
        Profile::new("again", again.with_nodes(2)).finds("a retried command takes effect twice"),
        Profile::new("rejected", clients(1, 0).with(Limit::Retries, 1))
            .behind("elected")
            .finds("a follower that rejects an append also deletes entries that it has confirmed"),
        Profile::new("late-snapshot", late_snapshot)
            .behind("elected")
            .finds("a snapshot that arrives late deletes newer entries"),
        Profile::new("compaction", clients(1, 0).with(Limit::Compactions, 1))
            .behind("elected")
            .finds("a compacted log loses the term of its last entry"),
        Profile::new("restored", again)
            .behind("restored")
            .finds("a snapshot lacks part of the state"),
        Profile::new("lagging", behind_log.with_nodes(2))
            .finds("a follower behind a compacted log accepts unchecked entries"),
        Profile::new("fallen", nodes(3).with(Limit::Compactions, 1))
            .behind("fallen")
            .finds("a snapshot resets a node to an earlier term"),
        Profile::new("overtaken", asks(3, 2).with(Limit::Timers, 1))
            .behind("overtaken")
            .finds("a follower keeps entries that conflict with a new snapshot"),
        Profile::new("restarted", crash.with(Limit::Compactions, 1))
            .behind("elected")
            .finds("a restarted node has lost the data in its snapshot"),
        Profile::new("pieces", pieces.with_nodes(2)).finds("parts of two snapshots are combined"),
        contest(),
        pre_vote(),
        Profile::new("reads", clients(1, 1))
            .behind("elected")
            .finds("a read returns old data; an unknown outcome is reported as failed"),
        Profile::new("deposed", asked)
            .behind("deposed")
            .finds("a replaced leader answers a read based on an old check"),
        Profile::new("copies", clients(1, 0).with(Limit::Duplicates, 1))
            .behind("elected")
            .finds("a duplicate message is counted twice"),
        Profile::new("transfer", clients(0, 0).with(Limit::Transfers, 1))
            .behind("elected")
            .finds("a leader does not step down after a leadership transfer"),
        Profile::new("members", clients(1, 0).with(Limit::Crashes, 1))
            .behind("shrunk")
            .finds("a membership change takes effect too late"),
        Profile::new("one-by-one", crash.with(Limit::Changes, 1))
            .behind("shrunk")
            .finds("a membership change starts before the previous one is committed"),
        Profile::new("split-change", Bounds::of(4).with(Limit::Changes, 1))
            .behind("split-change")
            .finds("two membership changes are committed by separate majorities"),
        Profile::new("promoted", set(promoted, &SPARES, 1))
            .behind("joined")
            .finds("a majority cannot elect a leader after a membership change"),
        Profile::new("joining", set(set(joining, &SPARES, 1), &BATCH, 1))
            .finds("a new node, or its address, is not known as the log has it"),
        Profile::new("withdrawn", withdrawn)
            .behind("elected")
            .finds("an address stays although a later leader has replaced its entry"),
        Profile::new("answers", asked)
            .behind("elected")
            .finds("a client never receives a response"),
        Profile::new("forgotten", asked)
            .behind("deposed")
            .finds("a replaced leader never answers its open requests"),
        Profile::new("catching-up", clients(1, 0).with(Limit::Compactions, 1))
            .finds("a node that missed messages never catches up"),
        Profile::new("left-behind", missed.with(Limit::Compactions, 1))
            .behind("behind")
            .finds("a follower stays behind for as long as its leader stays in office"),
        Profile::new(WHOLE, RaftSystem::default_bounds()).finds("crashes between any two steps"),
    ]
}

/// Returns the searches of the system `raft-election`.
pub(super) fn elections() -> Vec<Profile> {
    let standing = Bounds::of(2).with(Limit::Elections, 3);
    let standing = set(standing.with(Limit::Crashes, 1), &PRE_VOTE, 1);
    let default = RaftElectionSystem::default_bounds();
    vec![
        late_votes(),
        Profile::new("contested", nodes(3))
            .behind("contested")
            .finds("a node votes for two candidates in one term"),
        rivals().finds("logs are compared wrongly, so a node with old data is elected"),
        contest(),
        pre_vote(),
        Profile::new("standing", standing).finds("rejected pre-votes block elections forever"),
        Profile::new(WHOLE, default).finds("crashes between any two steps"),
    ]
}

fn late_votes() -> Profile {
    Profile::new("late-votes", nodes(3))
        .behind("late-grant")
        .finds("a vote from an earlier term is counted")
}

fn rivals() -> Profile {
    Profile::new("rivals", nodes(3).with(Limit::Timers, 1)).behind("rivals")
}

fn pre_vote() -> Profile {
    let bounds = Bounds::of(3)
        .with(Limit::Elections, 2)
        .with(Limit::InFlight, 3);
    Profile::new("pre-vote", set(bounds, &PRE_VOTE, 1))
        .finds("a reply to a pre-vote is counted as a vote")
}

fn contest() -> Profile {
    let bounds = set(set(nodes(3), &PRE_VOTE, 1), &CHECK_QUORUM, 1);
    Profile::new("contest", bounds)
        .behind("contest")
        .finds("a pre-vote makes a node forget its vote")
}
