//! The predefined searches of `tribunal check raft` and `tribunal check raft-election`.
//!
//! A single search with every kind of event would be far too large. So each search has just the
//! events that one kind of mistake needs, and `finds` describes that mistake. The last search of
//! each list, `whole`, is the only large one.
//!
//! For example, this search of three nodes begins after the prefix `elected`. It tries every order
//! of the messages, with at most one further election timeout and one leadership transfer:
//!
//! ```text
//! search("transfer", 3, &[(Elections, 1), (Transfers, 1)]).behind("elected")
//! ```
//!
//! Without `.behind(…)`, all nodes are new. The elections and crashes in a prefix do not count
//! towards the bounds. The prefixes (`prefixes.rs`) lead to these states:
//!
//! | prefix | state |
//! |---|---|
//! | `elected` | n1 leads, and all nodes know that its first entry is committed |
//! | `behind` | n1 leads, and has committed its first entry with n2; n3 has received nothing |
//! | `fallen` | like `behind`, and then n1 has crashed |
//! | `restored` | n1 has committed two writes, compacted its log, and crashed |
//! | `deposed` | n1 has a read open, and does not know that n2 leads term 2 |
//! | `overtaken` | only n1 has two writes; n2 leads term 2, and has compacted its log |
//! | `rivals` | n1 led term 1 and n2 leads term 2, each with an entry that no other node has |
//! | `figure-8` | like `rivals`, and then n1 leads term 3 |
//! | `late-grant` | n1 is a candidate in term 2, and n2's vote for term 1 is in flight |
//! | `contested` | n1 and n3 are candidates in term 1, and n2 has voted for n1 |
//! | `contest` | with pre-votes: n1 has won with n2's vote, and n3's request to n2 is in flight |
//! | `shrunk` | n1 leads, and has committed the removal of n2 |
//! | `leaving` | n1 leads, and has proposed a write and its own removal |
//! | `split-change` | only n1 has the entry that removes n4; n2 leads term 2 |
//! | `joined` | n1 leads, and n4 is a learner with the whole log |

use super::settings::{ADDRESSES, BATCH, CHECK_QUORUM, CHUNK, PRE_VOTE, SESSIONS, SPARES};
use super::{RaftElectionSystem, RaftSystem};
use tribunal_search::bounds::Limit::{
    Changes, Compactions, Crashes, Duplicates, Elections, Halts, InFlight, Operations, Reads,
    Retries, Timers, Transfers,
};
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, WHOLE};
use tribunal_search::system::ModelSystem as _;

/// Returns the bounds for this many nodes, with at most these numbers of events, and no others.
/// `Operations` counts writes, `Changes` membership changes, and `Halts` nodes that stop for good.
/// `Elections` counts election timeouts, and `Timers` all other timeouts, such as heartbeats.
fn bounds(nodes: u8, limits: &[(Limit, u8)]) -> Bounds {
    let add_limit = |bounds: Bounds, &(limit, amount): &(Limit, u8)| bounds.with(limit, amount);
    limits.iter().fold(Bounds::of(nodes), add_limit)
}

/// Returns a search within these `bounds`, with the default settings.
fn search(name: &'static str, nodes: u8, limits: &[(Limit, u8)]) -> Profile {
    Profile::new(name, bounds(nodes, limits))
}

/// Returns `bounds` with another value of a setting.
fn set(bounds: Bounds, setting: &Setting, value: u8) -> Bounds {
    bounds.with_setting(RaftSystem::settings(), setting.name, value)
}

/// Returns the searches of the system `raft`.
pub(super) fn of_whole_system() -> Vec<Profile> {
    vec![
        search(
            "alone",
            1,
            &[(Elections, 1), (Operations, 2), (Reads, 1), (Crashes, 1)],
        )
        .finds("a single-node cluster answers too early"),
        late_votes(),
        search("leaving", 4, &[(Operations, 1)])
            .behind("leaving")
            .finds("a leader that removes itself still counts itself"),
        search("contested", 3, &[(Elections, 1), (Crashes, 1)])
            .behind("contested")
            .finds("a restarted node forgets its vote, and votes twice in one term"),
        rivals().finds("logs are compared wrongly, or entries are committed unchecked"),
        search("rewritten", 3, &[(Elections, 1), (Crashes, 1)])
            .behind("rivals")
            .finds("a rewritten part of a log counts as durable too early"),
        third_term(),
        search(
            "again",
            2,
            &[(Elections, 1), (Operations, 2), (Reads, 1), (Retries, 1)],
        )
        .finds("a retried command takes effect twice"),
        search(
            "rejected",
            3,
            &[(Elections, 1), (Operations, 1), (Retries, 1)],
        )
        .behind("elected")
        .finds("a follower that rejects an append also deletes entries that it has confirmed"),
        search(
            "late-snapshot",
            4,
            &[(Operations, 1), (Crashes, 1), (Compactions, 1)],
        )
        .behind("elected")
        .finds("a snapshot that arrives late deletes newer entries"),
        search(
            "compaction",
            3,
            &[(Elections, 1), (Operations, 1), (Compactions, 1)],
        )
        .behind("elected")
        .finds("a compacted log loses the term of its last entry"),
        search(
            "restored",
            3,
            &[(Elections, 1), (Operations, 2), (Reads, 1), (Retries, 1)],
        )
        .behind("restored")
        .finds("a snapshot lacks part of the state"),
        search(
            "lagging",
            2,
            &[
                (Elections, 1),
                (Operations, 2),
                (Timers, 1),
                (Compactions, 1),
                (Duplicates, 1),
            ],
        )
        .finds("a follower behind a compacted log accepts unchecked entries"),
        search("fallen", 3, &[(Elections, 1), (Compactions, 1)])
            .behind("fallen")
            .finds("a snapshot resets a node to an earlier term"),
        search("overtaken", 3, &[(Operations, 2), (Timers, 1)])
            .behind("overtaken")
            .finds("a follower keeps entries that conflict with a new snapshot"),
        search(
            "restarted",
            3,
            &[(Elections, 1), (Crashes, 1), (Compactions, 1)],
        )
        .behind("elected")
        .finds("a restarted node has lost the data in its snapshot"),
        pieces(),
        contest(),
        pre_vote(),
        search("reads", 3, &[(Elections, 1), (Operations, 1), (Reads, 1)])
            .behind("elected")
            .finds("a read returns old data; an unknown outcome is reported as failed"),
        search("deposed", 3, &[(Operations, 1), (Reads, 2)])
            .behind("deposed")
            .finds("a replaced leader answers a read based on an old check"),
        search(
            "copies",
            3,
            &[(Elections, 1), (Operations, 1), (Duplicates, 1)],
        )
        .behind("elected")
        .finds("a duplicate message is counted twice"),
        search("transfer", 3, &[(Elections, 1), (Transfers, 1)])
            .behind("elected")
            .finds("a leader does not step down after a leadership transfer"),
        search(
            "members",
            3,
            &[(Elections, 1), (Operations, 1), (Crashes, 1)],
        )
        .behind("shrunk")
        .finds("a membership change takes effect too late"),
        search(
            "one-by-one",
            3,
            &[(Elections, 1), (Crashes, 1), (Changes, 1)],
        )
        .behind("shrunk")
        .finds("a membership change starts before the previous one is committed"),
        search("split-change", 4, &[(Changes, 1)])
            .behind("split-change")
            .finds("two membership changes are committed by separate majorities"),
        promoted(),
        joining(),
        withdrawn(),
        search("answers", 3, &[(Operations, 1), (Reads, 2)])
            .behind("elected")
            .finds("a client never receives a response"),
        search("forgotten", 3, &[(Operations, 1), (Reads, 2)])
            .behind("deposed")
            .finds("a replaced leader never answers its open requests"),
        search(
            "catching-up",
            3,
            &[(Elections, 1), (Operations, 1), (Compactions, 1)],
        )
        .finds("a node that missed messages never catches up"),
        // The timer is a heartbeat for the follower that missed the write.
        search(
            "left-behind",
            3,
            &[(Operations, 1), (Timers, 1), (Compactions, 1)],
        )
        .behind("behind")
        .finds("a follower stays behind for as long as its leader stays in office"),
        Profile::new(WHOLE, RaftSystem::default_bounds()).finds("crashes between any two steps"),
    ]
}

/// Returns the searches of the system `raft-election`.
pub(super) fn of_elections() -> Vec<Profile> {
    vec![
        late_votes(),
        search("contested", 3, &[(Elections, 1)])
            .behind("contested")
            .finds("a node votes for two candidates in one term"),
        rivals().finds("logs are compared wrongly, so a node with old data is elected"),
        contest(),
        pre_vote(),
        standing(),
        Profile::new(WHOLE, RaftElectionSystem::default_bounds())
            .finds("crashes between any two steps"),
    ]
}

// The searches below are in both lists, or change some of these settings:
//
// - `SPARES`: the number of nodes that start outside the cluster.
// - `BATCH`: the maximum number of entries in an append. With 1, a follower can receive an entry
//   without the next one.
// - `CHUNK`: the maximum number of a snapshot's parts, such as client sessions, in a message.
// - `SESSIONS`: the number of idle client sessions that are open from the start.
// - `ADDRESSES`: the number of addresses with which a spare node can be added.
// - `PRE_VOTE`, `CHECK_QUORUM`: 1 turns on that extension of Raft.

fn late_votes() -> Profile {
    search("late-votes", 3, &[(Elections, 1)])
        .behind("late-grant")
        .finds("a vote from an earlier term is counted")
}

fn rivals() -> Profile {
    search("rivals", 3, &[(Elections, 1), (Timers, 1)]).behind("rivals")
}

fn third_term() -> Profile {
    let bounds = bounds(3, &[(Elections, 1)]);
    Profile::new("third-term", set(bounds, &BATCH, 1))
        .behind("figure-8")
        .finds("an entry of an earlier term is committed too early")
}

fn pieces() -> Profile {
    let limits = [
        (Elections, 1),
        (Operations, 1),
        (Compactions, 2),
        (Changes, 3),
    ];
    let mut bounds = bounds(2, &limits);
    // One node joins later, and needs a snapshot.
    bounds = set(bounds, &SPARES, 1);
    // Two idle client sessions give the snapshot several parts, and each part takes its own
    // message.
    bounds = set(bounds, &SESSIONS, 2);
    bounds = set(bounds, &CHUNK, 1);
    // One append must hold three entries: a leader's first entry, the address of the new node, and
    // the membership that adds it.
    bounds = set(bounds, &BATCH, 3);
    // By default, the operator may also add the node with a mistyped address. That would multiply
    // the states, and `joining` already tries it.
    bounds = set(bounds, &ADDRESSES, 1);
    Profile::new("pieces", bounds).finds("parts of two snapshots are combined")
}

fn promoted() -> Profile {
    let bounds = bounds(4, &[(Changes, 1), (Halts, 1)]);
    Profile::new("promoted", set(bounds, &SPARES, 1))
        .behind("joined")
        .finds("a majority cannot elect a leader after a membership change")
}

fn joining() -> Profile {
    let limits = [(Elections, 1), (Changes, 2), (Compactions, 1), (Timers, 1)];
    let mut bounds = bounds(2, &limits);
    bounds = set(bounds, &SPARES, 1);
    bounds = set(bounds, &BATCH, 1);
    Profile::new("joining", bounds)
        .finds("a new node, or its address, is not known as the log has it")
}

fn withdrawn() -> Profile {
    let bounds = bounds(4, &[(Elections, 1), (Changes, 1)]);
    Profile::new("withdrawn", set(bounds, &SPARES, 1))
        .behind("elected")
        .finds("an address stays although a later leader has replaced its entry")
}

fn standing() -> Profile {
    let bounds = bounds(2, &[(Elections, 3), (Crashes, 1)]);
    Profile::new("standing", set(bounds, &PRE_VOTE, 1))
        .finds("rejected pre-votes block elections forever")
}

fn pre_vote() -> Profile {
    // `InFlight` bounds the number of messages in the network at any time.
    let bounds = bounds(3, &[(Elections, 2), (InFlight, 3)]);
    Profile::new("pre-vote", set(bounds, &PRE_VOTE, 1))
        .finds("a reply to a pre-vote is counted as a vote")
}

fn contest() -> Profile {
    let mut bounds = bounds(3, &[(Elections, 1)]);
    bounds = set(bounds, &PRE_VOTE, 1);
    bounds = set(bounds, &CHECK_QUORUM, 1);
    Profile::new("contest", bounds)
        .behind("contest")
        .finds("a pre-vote makes a node forget its vote")
}
