//! The properties of the balancer. Its responses to clients are checked separately, against the
//! specification of a counter.
//!
//! Every node is a *front end*, which passes on the requests of clients, and a *back end*, which
//! executes them on a shared *store*: a replicated log of the executed requests. The setting
//! `policy` chooses the back end: 1 is round robin, 2 weighted round robin, 3 the fewest open
//! requests, and 4 consistent hashing.
//!
//! Each front end has a failure detector, `watch`. It *suspects* a back end that has missed as many
//! heartbeats as the setting `patience` says. All other back ends are *available*. A front end
//! keeps its unanswered requests in `waiting`, each with the back end that it is `at`.

use tribunal_own::{Check, Cluster, Judgement, Limit, Model, NodeId, Property};

use super::policy::{BY_KEY, BY_WEIGHT, FEWEST_OPEN, ROUND_ROBIN, by_key};
use super::{Balancer, PATIENCE, POLICY, WEIGHT};

pub(super) fn properties() -> Vec<Property<Balancer>> {
    vec![
        Property::new(
            "Nothing Waits at a Suspect",
            "a request whose back end is suspected is passed to another one",
            Check::Node(nothing_waits_at_a_suspect),
        ),
        Property::new(
            "Fair Shares",
            "with policies 1 and 2, no back end gets a whole request more or less than its share",
            Check::Node(fair_shares),
        ),
        Property::of_steps(
            "Least to Do",
            "with policy 3, the next request goes to a back end with the fewest open requests",
            least_to_do,
        ),
        Property::new(
            "Least Movement",
            "with policy 4, a key moves to another back end only if its own is suspected",
            Check::Node(least_movement),
        ),
        Property::always(
            "A Key Has One Back End",
            "with policy 4, in a search with too few timers for a suspicion, the store's log has each key only from its own back end",
            one_back_end,
        ),
    ]
}

fn setting(model: &Model<Balancer>, node: NodeId, name: &str) -> u8 {
    model.setup_of(node).setting(name)
}

fn nothing_waits_at_a_suspect(
    model: &Model<Balancer>,
    cluster: &Cluster<Balancer>,
    node: NodeId,
) -> Judgement {
    let patience = setting(model, node, PATIENCE.name);
    // `shown` returns the node's state, or `None` while its outputs still wait for its disk.
    let Some(front) = cluster.shown(node) else {
        return Ok(());
    };
    let mut waiting = front.waiting.values();
    let is_suspected = |at: NodeId| at != node && front.watch.suspects(at, patience);
    match waiting.find(|waiting| is_suspected(waiting.at)) {
        None => Ok(()),
        Some(waiting) => Err(format!(
            "a request waits at {}, which {node} suspects",
            waiting.at
        )),
    }
}

fn fair_shares(model: &Model<Balancer>, cluster: &Cluster<Balancer>, node: NodeId) -> Judgement {
    let Some(front) = cluster.shown(node) else {
        return Ok(());
    };
    // The number of requests that this front end has given to each available back end.
    let given = &front.turns.given;
    let requests: u64 = given.values().sum();
    // The setting `weight` is that of n1. All other back ends have the weight 1.
    let weight = |node: &NodeId| match (setting(model, *node, POLICY.name), node) {
        (BY_WEIGHT, NodeId(1)) => u64::from(setting(model, *node, WEIGHT.name)),
        _ => 1,
    };
    let weights: u64 = given.keys().map(weight).sum();
    let is_round_robin = matches!(setting(model, node, POLICY.name), ROUND_ROBIN | BY_WEIGHT);
    // A back end's share is `requests * weight / weights`, and its count must differ from that by
    // less than 1. Everything is multiplied by `weights`, to avoid fractions.
    let is_unfair = |(back_end, count): &(&NodeId, &u64)| {
        (*count * weights).abs_diff(requests * weight(back_end)) >= weights
    };
    match given.iter().find(is_unfair).filter(|_| is_round_robin) {
        None => Ok(()),
        Some((back_end, count)) => {
            Err(format!("{back_end} has got {count} of {requests} requests"))
        }
    }
}

/// Checks one step of a front end, from its state `before` to its state `after`.
fn least_to_do(model: &Model<Balancer>, before: Option<&Balancer>, after: &Balancer) -> Judgement {
    let Some(before) = before.filter(|_| setting(model, NodeId(1), POLICY.name) == FEWEST_OPEN)
    else {
        return Ok(());
    };
    // Find the request that this step has added, if any.
    let is_new = |number: &u64| !before.waiting.contains_key(number);
    let Some((new, waiting)) = after.waiting.iter().find(|(number, _)| is_new(number)) else {
        return Ok(());
    };
    let open_requests_at = |node: NodeId| {
        let others = after.waiting.iter().filter(|(number, _)| *number != new);
        others.filter(|(_, waiting)| waiting.at == node).count()
    };
    // `given` has an entry for each back end that was available for this request.
    let available = after.turns.given.keys();
    let least = available.map(|node| open_requests_at(*node)).min();
    match least.is_none_or(|least| open_requests_at(waiting.at) <= least) {
        true => Ok(()),
        false => Err(format!(
            "{} gets another request, and has more than others",
            waiting.at
        )),
    }
}

fn least_movement(model: &Model<Balancer>, cluster: &Cluster<Balancer>, node: NodeId) -> Judgement {
    let is_by_key = setting(model, node, POLICY.name) == BY_KEY;
    let Some(front) = cluster.shown(node).filter(|_| is_by_key) else {
        return Ok(());
    };
    let patience = setting(model, node, PATIENCE.name);
    let nodes: Vec<NodeId> = cluster.nodes().collect();
    let is_available = |other: &NodeId| *other == node || !front.watch.suspects(*other, patience);
    let available: Vec<NodeId> = nodes.iter().copied().filter(is_available).collect();
    if available.len() == nodes.len() {
        return Ok(());
    }
    let bug = model.setup_of(node).bug;
    // For a small sample of keys, compare the back end when all are available with the one now.
    for key in 0..8 {
        let before = by_key(key, &nodes, &nodes, bug);
        let after = by_key(key, &nodes, &available, bug);
        // A key may move only if its back end is suspected.
        if before != after && available.contains(&before) {
            return Err(format!(
                "key {key} moves from {before} to {after}, and {before} is there"
            ));
        }
    }
    Ok(())
}

/// Checks that each key was served only by its own back end, if no back end can have been
/// suspected.
fn one_back_end(model: &Model<Balancer>, cluster: &Cluster<Balancer>) -> Judgement {
    let first = NodeId(1);
    // Each missed heartbeat takes one expiry of a timer. So a search with fewer expiries than
    // `patience` has no suspicions. A simulation is not held to that bound, and has more
    // expiries left than the bound says. So take the larger of the two numbers.
    let timers = model.bounds().get(Limit::Timers);
    let may_suspect =
        timers.max(cluster.left(Limit::Timers)) >= setting(model, first, PATIENCE.name);
    if may_suspect || setting(model, first, POLICY.name) != BY_KEY {
        return Ok(());
    }

    let nodes: Vec<NodeId> = cluster.nodes().collect();
    // With the setting `log=0`, n1 alone keeps the store's log. Each entry names the back end that
    // has executed it.
    for (back_end, request) in cluster.durable(first).store.calls_in_single_log() {
        let key = request.call.key;
        let own = by_key(key, &nodes, &nodes, model.setup_of(first).bug);
        if back_end != own {
            return Err(format!(
                "{back_end} has served key {key}, which belongs to {own}"
            ));
        }
    }
    Ok(())
}
