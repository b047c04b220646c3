//! Finds dead messages: those that their receiver will ignore forever. The model need not deliver
//! them.
//!
//! A node becomes a candidate only by raising its term, and a leader only as a candidate. It
//! restarts as a follower, in its durable term or a later one. So once a term is durable, a node
//! that is neither candidate nor leader in that term never becomes either in it. A term that is
//! only in memory proves nothing: after a crash, the node can campaign in it again.

use crate::{Durable, Message, Raft, Role};

pub(super) fn is_dead(message: &Message, receiver: &Raft, durable: &Durable) -> bool {
    // A reply of a later term than the durable one may still raise the receiver's term.
    match *message {
        Message::PreVoteReply {
            term,
            asked,
            granted,
        } => {
            // `asked` is the term that the receiver wanted to begin. Once that term is durable, it
            // never asks for it again.
            let may_count = asked > durable.term;
            term <= durable.term && !(granted && may_count)
        }
        Message::VoteReply { term, granted } => {
            let may_count = is_candidate_in(receiver, term);
            term <= durable.term && !(granted && may_count)
        }
        Message::AppendReply { term, .. } | Message::InstallReply { term, .. } => {
            // The refusal of an append from an earlier term carries the follower's term. The
            // receiver may be a candidate in that term by now, win it, and then heed the refusal.
            let may_count = is_leader_in(receiver, term) || is_candidate_in(receiver, term);
            term <= durable.term && !may_count
        }
        Message::TimeoutNow { term } => term < durable.term,
        // Even a stale request gets a reply.
        Message::PreVote { .. }
        | Message::Vote { .. }
        | Message::Append { .. }
        | Message::Install { .. } => false,
    }
}

fn is_candidate_in(node: &Raft, term: u64) -> bool {
    node.term == term && matches!(node.role, Role::Candidate(_))
}

fn is_leader_in(node: &Raft, term: u64) -> bool {
    node.term == term && node.leads()
}
