//! Event sequences that lead to interesting states of a Zab cluster, from which a check can start.
//!
//! `Break` ends a session without either node noticing. `Tell(a, b)` lets `a` learn the current
//! state of its session with `b`, whether up or down.

use crate::Request::Compact;
use crate::{Message, Zab};
use tribunal_machine::NodeId;

use tribunal_search::bounds::Limit;
use tribunal_search::system::PrefixStep::{
    Administer, Break, Crash, Persist, Request, Settle, SettleBefore, Tell,
};
use tribunal_search::system::{ModelSystem, Prefix, PrefixStep};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
const N3: NodeId = NodeId(3);

/// The prefix with which a check begins by default.
pub(super) const ESTABLISHED: &str = "established";

pub(super) fn prefixes<S: ModelSystem<Machine = Zab>>() -> Vec<Prefix<S>> {
    vec![
        Prefix::new(
            ESTABLISHED,
            "n2 is established as the leader of the first epoch, and both others follow it",
        )
        .then(settle()),
        Prefix::new(
            "deposed",
            "n2 led the first epoch, and does not know that its sessions have broken; n3 leads the \
             second epoch, and n1 follows it",
        )
        .then(settle())
        .then([Break(N1, N2), Break(N2, N3)])
        .then([Tell(N1, N2), Tell(N3, N2)])
        .then(settle_among([N1, N3])),
        Prefix::new(
            "behind",
            "n2 leads the first epoch, n3 has lost its sessions, and the first operation was \
             delivered without it",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(without_n3(0)),
        Prefix::new(
            "handing-over",
            "n2 led the first epoch and delivered the first operation with n1, then crashed; n1 \
             leads the second epoch, and NEWLEADER is in flight to n3, which has missed all that",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(without_n3(0))
        .then(crash(N2, N1))
        .then(connect(N1, N3))
        .then([SettleBefore(vec![N1, N3], is_newleader)]),
        Prefix::new(
            "uncommitted",
            "n2 led the first epoch and lost its sessions, and only n2 has the first operation; \
             n3 leads the second epoch, and n1 follows it",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(settle())
        .then([Request(0, N2), Persist(N2)])
        .then(cut_off(N2, [N1, N3]))
        .then(settle_among([N1, N3])),
        Prefix::new(
            "compacted",
            "n2 leads the first epoch, n3 has lost its sessions, and two operations were \
             delivered without it; n2 has compacted the first one",
        )
        .with_needs(&[(Limit::Operations, 2)])
        .then(without_n3(0))
        .then([Administer(N2, Compact), Persist(N2)])
        .then(deliver(1, N2, N1)),
        Prefix::new(
            "tail",
            "n2 led the first epoch, compacted the first operation, which n3 has missed, and wrote \
             the second one, which no other node has; it has lost n1, and found n3",
        )
        .with_needs(&[(Limit::Operations, 2)])
        .then(without_n3(0))
        .then([Administer(N2, Compact), Persist(N2)])
        .then([Request(1, N2), Persist(N2)])
        .then(cut_off(N2, [N1]))
        .then(connect(N2, N3)),
        Prefix::new(
            "passed-on",
            "n2 led the first epoch and wrote the first operation, which n1 took over from it in \
             the second epoch; n2 crashed, and n1 has found n3, which has missed all that",
        )
        .with_needs(&[(Limit::Operations, 1)])
        .then(settle())
        .then([Request(0, N2), Persist(N2)])
        .then(cut_off(N2, [N1, N3]))
        .then(cut_off(N3, [N1]))
        .then(settle_among([N1, N2]))
        .then(crash(N2, N1))
        .then(connect(N1, N3))
        .then(settle_among([N1, N3])),
    ]
}

/// n1 elects n2 before either hears the better vote of n3. Then all messages arrive, and all writes
/// are durable.
fn settle() -> Vec<PrefixStep<Zab>> {
    [settle_among([N1, N2]), settle_among([N1, N2, N3])].concat()
}

fn settle_among<const N: usize>(nodes: [NodeId; N]) -> Vec<PrefixStep<Zab>> {
    vec![Settle(nodes.into())]
}

/// Breaks the sessions between `node` and `others`, and notifies both ends.
fn cut_off<const N: usize>(node: NodeId, others: [NodeId; N]) -> Vec<PrefixStep<Zab>> {
    let end = |other| [Break(node, other), Tell(node, other), Tell(other, node)];
    others.into_iter().flat_map(end).collect()
}

/// Notifies two nodes that their session is up.
fn connect(one: NodeId, other: NodeId) -> Vec<PrefixStep<Zab>> {
    vec![Tell(one, other), Tell(other, one)]
}

/// Crashes `node`, and notifies `other` that their session has ended.
fn crash(node: NodeId, other: NodeId) -> Vec<PrefixStep<Zab>> {
    // With 0, none of the node's unfinished writes survives.
    vec![Crash(node, 0), Tell(other, node)]
}

/// n2 is established, n3 loses its sessions, and an operation is delivered.
fn without_n3(operation: usize) -> Vec<PrefixStep<Zab>> {
    [settle(), cut_off(N3, [N1, N2]), deliver(operation, N2, N1)].concat()
}

fn deliver(operation: usize, leader: NodeId, follower: NodeId) -> Vec<PrefixStep<Zab>> {
    vec![Request(operation, leader), Settle(vec![leader, follower])]
}

fn is_newleader(message: &Message) -> bool {
    matches!(message, Message::NewLeader { .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ZabSystem;
    use tribunal_search::bounds::Bounds;
    use tribunal_search::prefix;

    #[test]
    fn prefixes_end_where_they_say() {
        for (name, roles) in [
            (ESTABLISHED, ["following", "leading", "following"]),
            ("deposed", ["following", "leading", "leading"]),
            ("behind", ["following", "leading", "looking"]),
            (
                "handing-over",
                [
                    "leading, synchronization",
                    "looking",
                    "following, synchronization",
                ],
            ),
            ("uncommitted", ["following", "looking", "leading"]),
            ("compacted", ["following", "leading", "looking"]),
            ("tail", ["looking", "looking", "looking"]),
            ("passed-on", ["leading", "looking", "following"]),
        ] {
            for waits in [0, 1] {
                let bounds = Bounds::of(3).with(Limit::Operations, 2).with_setting(
                    ZabSystem::settings(),
                    "settle-late",
                    waits,
                );
                let end = prefix::end_of::<ZabSystem>(name, bounds);
                let shown = end.nodes().map(|node| end.believed(node).role());
                assert!(shown.eq(roles), "{name}, settle-late {waits}");
            }
        }
    }
}
