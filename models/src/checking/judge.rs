//! Judges the states of a search: evaluates the system's properties and goals in each.
//!
//! A property reads one node, a pair of nodes, or the whole cluster. Evaluating all of them in
//! millions of states is slow, so two things are skipped:
//!
//! - Many states differ only in their messages in flight and in the events that their bounds still
//!   allow. The rest of a state is its *core*. If the properties have read only the core, its
//!   verdict is cached (`engine/cluster.rs`).
//! - A state's predecessor was judged before, and was valid, or it would not have been expanded. So
//!   only the nodes that the last action *touched* need to be judged. That is sound only if a
//!   property of one or two nodes reads no other node. So it is done only for a system that
//!   *vouches* for this (`is_vouched_for`).
//!
//! Properties of single steps and of the clients' history are checked during a step, which leaves
//! its violation in `state.broken`.

use tribunal_machine::NodeId;

use crate::checking::panics::catch_panic;
use crate::definition::system::Violation;
use crate::engine::StateHash;
use crate::erased::dyn_system::{AnyProperty, CheckKind};
use crate::state::cluster::AnyCluster;
use crate::steps::model::AnyModel;

/// The property that state machines never panic.
pub const NO_PANIC: &str = "No Panic";
/// The property that a step is possible whenever one is due.
pub const NO_STUCK_STATE: &str = "No Stuck State";
/// The property that a message has no effect once the system declares it *dead*, or harmless
/// forever. A search usually drops such messages, and checks this only if it keeps them.
pub const DEAD_MESSAGES: &str = "Dead Messages Have No Effect";

/// The names and descriptions of the properties that every check judges.
pub(crate) const BUILT_IN: [(&str, &str); 2] = [
    (NO_PANIC, "the code never panics, whatever input it gets"),
    (
        NO_STUCK_STATE,
        "while a client waits or has yet to ask, a step is possible",
    ),
];
pub(crate) const ABOUT_DEAD_MESSAGES: (&str, &str) = (
    DEAD_MESSAGES,
    "a message that the system declares dead has no effect",
);

impl AnyModel {
    /// Judges a state and updates the counters. Returns whether the state is valid.
    pub(crate) fn judge_and_count(&self, state: &AnyCluster) -> bool {
        // The search is ending anyway. `false` would report a violation.
        if self.is_stopped() {
            return true;
        }
        // Both branches also count the events on the path, such as crashes, for the report.
        let verdict = match self.thread_cache() {
            Some(mut cache) => self.cached_verdict(&mut cache, state, StateHash::core(state)),
            None => {
                self.stats.note_events(self.events_on_path(state));
                let (verdict, _can_cache) = self.evaluate(state);
                verdict
            }
        };
        self.stats.count_state(verdict.goals);
        // Count the liveness properties that applied to this state, for the report.
        self.count_queries(verdict);
        verdict.is_valid
    }

    /// A bit set of the goals that a state reaches.
    pub(crate) fn reached_goals(&self, state: &AnyCluster) -> u16 {
        let reached = (0..self.goals.len()).filter(|goal| self.system.is_reached(*goal, state));
        reached.fold(0, |bits, goal| bits | 1 << goal)
    }

    /// Returns the first violation in a state, if any.
    pub(crate) fn judge(&self, state: &AnyCluster) -> Option<Violation> {
        self.first_violation(state, |_| true)
    }

    /// Like [`AnyModel::judge`], but without the liveness properties (`Recoverable`). They are
    /// costly: each searches for a path without faults from this state to a good one.
    pub(crate) fn judge_invariants(&self, state: &AnyCluster) -> Option<Violation> {
        self.first_violation(state, |check| !matches!(check, CheckKind::Recoverable(_)))
    }

    /// Like [`AnyModel::judge_invariants`], but returns all violations.
    pub(crate) fn violations(&self, state: &AnyCluster) -> Vec<Violation> {
        let judge = |(index, property): (usize, &AnyProperty)| match property.check {
            CheckKind::Recoverable(_) => None,
            _ => catch_panic(|| self.judge_one(index, state))
                .unwrap_or_else(|panic| Some(Violation::new(NO_PANIC, panic))),
        };
        let judged = self.properties.iter().enumerate().filter_map(judge);
        state.broken().cloned().into_iter().chain(judged).collect()
    }

    /// Returns the first violation among the properties that `which` selects.
    fn first_violation(
        &self,
        state: &AnyCluster,
        which: fn(&CheckKind) -> bool,
    ) -> Option<Violation> {
        if let Some(broken) = state.broken() {
            return Some(broken.clone());
        }
        let broken = catch_panic(|| {
            let properties = self.properties.iter().enumerate();
            let mut judged = properties.filter(|(_, property)| which(&property.check));
            judged.find_map(|(index, _)| self.judge_one(index, state))
        });
        broken.unwrap_or_else(|panic| Some(Violation::new(NO_PANIC, panic)))
    }

    /// Evaluates the property at `index` of this search's list in a state. That list lacks the
    /// optional properties, so the system knows the property by another number, `property.index`.
    pub(crate) fn judge_one(&self, index: usize, state: &AnyCluster) -> Option<Violation> {
        let property = &self.properties[index];
        if !self.checks_property(property.name) {
            return None;
        }
        let system = &self.system;
        let why = match property.check {
            // These properties are checked during a step, which marks the state as broken.
            CheckKind::Observed | CheckKind::History(_) => None,
            CheckKind::Recoverable(_) => {
                let recovery = self.recoveries.get(index)?.as_ref()?;
                return recovery.judge(state, || self.is_stopped());
            }
            CheckKind::Cluster => system.judge(property.index, state, &[]).err(),
            // A property of one node may also read the *ghost*, the system's record of past events.
            // So `needs_check` is true if the last action changed the node or the ghost.
            CheckKind::Node => state
                .nodes()
                .filter(|node| !self.is_vouched_for || state.needs_check(*node))
                .find_map(|node| system.judge(property.index, state, &[node]).err()),
            CheckKind::Pair if !self.is_vouched_for => node_pairs(state.size())
                .find_map(|(a, b)| system.judge(property.index, state, &[a, b]).err()),
            CheckKind::Pair => {
                // Only pairs with a touched node can have changed. The cache stores no reasons, so
                // a failing pair is judged again to get its reason.
                let touched =
                    |(a, b): &(NodeId, NodeId)| state.is_touched(*a) || state.is_touched(*b);
                let mut violating = node_pairs(state.size())
                    .filter(touched)
                    .filter(|(a, b)| !self.is_pair_valid(property.index, state, *a, *b));
                violating.find_map(|(a, b)| system.judge(property.index, state, &[a, b]).err())
            }
        };
        why.map(|why| Violation::new(property.name, why))
    }

    /// Evaluates a property of two nodes, and caches the result by their states. `index` is the
    /// system's number for the property.
    fn is_pair_valid(&self, index: usize, state: &AnyCluster, a: NodeId, b: NodeId) -> bool {
        let judge = || self.system.judge(index, state, &[a, b]).is_ok();
        let Some(cache) = &self.cache else {
            return judge();
        };
        // The cache stores each distinct state of a node once, and `number` identifies it.
        let [one, other] = [a, b].map(|node| (node, state.node(node).number()));
        cache.valid_pairs.get((one, other), index as u32, judge)
    }

    /// Returns whether this search checks the property. `--property` restricts it to `only` one.
    pub(crate) fn checks_property(&self, property: &'static str) -> bool {
        self.only.is_none_or(|only| only == property)
    }
}

/// The way in which a check of the clients' whole history treats failed operations and real time
/// (`erased/typed/history.rs`). Comparing the modes shows which property a history violates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HistoryMode {
    /// Linearizability: leave out failed operations. This is the slow counterpart of the
    /// incremental [`crate::clients::History::is_linearizable`].
    Strict,
    /// Treat failed operations as still open. If only this explains a history, one of them took
    /// effect.
    FailedAreOpen,
    /// Serializability: leave out failed operations, and ignore real-time order.
    Timeless,
}

fn node_pairs(nodes: usize) -> impl Iterator<Item = (NodeId, NodeId)> {
    let nodes = nodes as u8;
    (1..=nodes).flat_map(move |a| (a + 1..=nodes).map(move |b| (NodeId(a), NodeId(b))))
}
