//! Searches with `--duplicates any` or `--crashes any`: the bound [`ANY`].
//!
//! A state usually counts down the crashes and duplicates that are left, in its *budgets*. With
//! `ANY`, it does not count them, so states that would differ only in that count are the same
//! state. Such a search proves more, and is often smaller. For crashes, that is the whole change.
//! Duplicates allow a further reduction. Crashes and duplicates together are called *repeats*.
//!
//! # The network as a set
//!
//! Take a network that keeps no order. If a message can be duplicated for free, one copy allows
//! every behaviour that two do. And a message that stays in flight allows every behaviour that its
//! absence does, because it need never be delivered. So every delivery leaves its message in
//! flight, and a message that is in flight is not added again.
//!
//! Each path with counted duplicates has a counterpart here that differs only in its network. Each
//! path here is a path with duplicates, and is replayed as such.
//!
//! Some deliveries only add messages, as when a node repeats its response. The state after such a
//! step can do all that the state before can. So the step is taken at once, and no other step is
//! tried. Each such step adds a message, so no cycle of them can put off another step forever.
//!
//! A message in flight must not hinder anything. So the set needs a network without a limit on its
//! size, and without an assumption on the time of arrival. Otherwise the copies are kept, and only
//! the budget is unlimited.
//!
//! # When the search fails
//!
//! In the cases of `NeedsFiniteBounds`, the search ends with an error that asks for a number. A
//! default check also tries `ANY` by itself, in place of a finite bound. If such a *trial* fails,
//! the check searches with the finite bound instead.

use std::fmt;

use tribunal_machine::assumptions::Links;

use crate::definition::bounds::{ANY, Bounds, Limit};
use crate::reductions::shortcuts::Shortcut;
use crate::results::path::ReplayPath;
use crate::state::cluster::AnyCluster;
use crate::state::delta::{CoreDelta, NetworkDelta, SentMessages};
use crate::state::labels::AnyNode;
use crate::state::network::Network;
use crate::state::read_tracking::{Parts, track_reads};
use crate::steps::action::{Action, ModelStep, ReplayStep};
use crate::steps::model::AnyModel;

/// The number of messages in a set that count as one more state against a search's limit. Trying
/// this many takes about as long as visiting a state of a search with counted duplicates.
const MESSAGES_PER_STATE: usize = 8;

/// The limit on the messages in flight. The finite searches of the built-in systems stay far below
/// it. Beyond it, each state costs as much as hundreds, so a search would fill the memory long
/// before any limit on states ends it.
const IN_FLIGHT_MAX: usize = 250;

/// The limit on the pending disk writes of a node. With n of them, a crash has about n outcomes,
/// each with up to n writes to apply. So the cost of a state grows with the square of n.
const OUTSTANDING_MAX: u8 = 24;

/// The depth at which a trial gives up. Finite searches are rarely deeper than 50, and stateright's
/// memory grows with the square of the depth.
pub(crate) const TRIAL_DEPTH_MAX: usize = 300;

/// The maximum number of repeats on a trial's path to a violation. With more, the trial gives up
/// and reports no violation. The cause may only be a counter that grows with each repeat until it
/// overflows, which says nothing about the protocol.
pub(crate) const TRIAL_REPEATS_MAX: usize = 40;

/// The reason why a search needs finite bounds in place of [`ANY`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NeedsFiniteBounds {
    /// A property or a goal has read the messages in flight, or the crashes or duplicates that are
    /// left. With `ANY`, a state does not count those, so it would see misleading values.
    JudgementCounts,
    /// The cluster is stuck unless a message is still on its way. A set also keeps the messages
    /// that were delivered, so it cannot tell.
    OnlyMessagesRemain,
    // The remaining cases suggest infinitely many states.
    MessagesPileUp,
    WritesPileUp,
    PathsGrow,
}

impl fmt::Display for NeedsFiniteBounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NeedsFiniteBounds::JudgementCounts => f.write_str(
                "a property or a goal looks at the messages in flight, or at the crashes or duplicates \
                 that are left",
            )?,
            NeedsFiniteBounds::OnlyMessagesRemain => f.write_str(
                "whether the cluster is stuck depends on whether a message is still in flight",
            )?,
            NeedsFiniteBounds::MessagesPileUp => write!(
                f,
                "more than {IN_FLIGHT_MAX} messages are in flight, as when each restart or each copy \
                 causes a new one"
            )?,
            NeedsFiniteBounds::WritesPileUp => write!(
                f,
                "a node has more than {OUTSTANDING_MAX} pending disk writes, as when each restart or \
                 each copy causes a new one"
            )?,
            NeedsFiniteBounds::PathsGrow => {
                write!(f, "a path has more than {TRIAL_DEPTH_MAX} steps")?
            }
        }
        f.write_str("; give --duplicates and --crashes a number in place of `any`")
    }
}

impl Bounds {
    pub(crate) fn has_unlimited(&self) -> bool {
        Limit::ALL.iter().any(|it| it.is_unlimited(self.get(*it)))
    }
}

impl AnyModel {
    /// Returns whether the network can be treated as a set; the header has the reasons.
    ///
    /// For `Limit::InFlight`, 0 means unlimited. Messages never leave a set, so a loss
    /// cannot be a step. `Shortcut::Losses` says that it need not be: a message that is never
    /// delivered stands for a lost one.
    pub(crate) fn allows_set(&self) -> bool {
        let bounds = &self.settings.bounds;
        bounds.get(Limit::Duplicates) == ANY
            && bounds.get(Limit::InFlight) == 0
            && self.links == Links::Lossy
            && self.synchrony.is_none()
            && self.uses(Shortcut::Losses)
    }

    /// Ends the search if the system reads a part of the state that is inexact with `ANY`. These
    /// are `Parts::COUNTS`: the messages in flight, and the crashes and duplicates that are left.
    /// `read` has the parts that the properties and goals have read.
    pub(crate) fn require_no_untracked_reads(&self, state: &AnyCluster, read: Parts) {
        // The system also reads the state to say whether the cluster may stay there, and whether
        // the search should stop there.
        let (_, also_read) = track_reads(|| {
            (
                self.system.may_end(state),
                self.system.is_beyond(&self.start, state),
            )
        });
        if (read | also_read).overlaps(Parts::COUNTS) {
            self.stats
                .mark_needs_finite_bounds(NeedsFiniteBounds::JudgementCounts);
        }
    }

    /// Ends the search if repeats make the network grow without end.
    pub(crate) fn require_few_messages(&self, state: &AnyCluster) {
        if state.network.len() > IN_FLIGHT_MAX && self.settings.bounds.has_unlimited() {
            self.stats
                .mark_needs_finite_bounds(NeedsFiniteBounds::MessagesPileUp);
        }
    }

    /// Ends the search if repeats make the pending writes of a node grow without end.
    pub(crate) fn require_few_writes(&self, node: &AnyNode) {
        if node.outstanding > OUTSTANDING_MAX && self.settings.bounds.has_unlimited() {
            self.stats
                .mark_needs_finite_bounds(NeedsFiniteBounds::WritesPileUp);
        }
    }

    /// Reduces `actions` to the first delivery that does nothing but add messages, if there is one.
    /// Such a delivery must leave its node unchanged, and `only_adds` checks the rest of the state.
    ///
    /// This runs for every state that is expanded, so it also charges for the size of the set.
    pub(crate) fn reduce_to_one_addition(
        &self,
        state: &AnyCluster,
        actions: &mut Vec<Action>,
        mut only_adds: impl FnMut(&Action) -> bool,
    ) {
        // Every message of a set is tried in every state. So a large set counts as extra states
        // against the search's limit.
        self.stats
            .add_surcharge((state.network.len() / MESSAGES_PER_STATE) as u64);

        let keeps_node = |action: &Action| {
            matches!(action.step, ModelStep::Deliver { .. })
                && (action.outcome()).is_some_and(|it| it.node == state.node(it.id))
        };
        if let Some(place) = actions
            .iter()
            .position(|it| keeps_node(it) && only_adds(it))
        {
            actions.swap(0, place);
            actions.truncate(1);
        }
    }

    /// Simplifies a counterexample. In a set, every delivery counts as a duplicate, although most
    /// messages arrive only once. This turns each into an ordinary delivery if `property` is then
    /// still violated.
    pub(crate) fn without_needless_copies(
        &self,
        mut path: ReplayPath,
        property: &str,
    ) -> ReplayPath {
        for place in (0..path.len()).rev() {
            // `true` marks a delivery that leaves a copy in flight.
            let (ReplayStep::Deliver(message, true), answer_lost) = &path[place] else {
                continue;
            };
            let mut plainer = path.clone();
            plainer[place] = (ReplayStep::Deliver(message.clone(), false), *answer_lost);

            let ends_at_impossible_step = true;
            let replayed = self.replay(&plainer, ends_at_impossible_step);
            let broken = replayed.broken.as_ref();
            if broken.is_some_and(|it| it.property == property) {
                path = replayed.replay_path();
                // The path got shorter, so the remaining indices are stale. Start again.
                if path.len() < plainer.len() {
                    return self.without_needless_copies(path, property);
                }
            }
        }
        path
    }
}

/// Counts the crashes of a path, and its deliveries of a message that has arrived before.
pub(crate) fn count_repeats(path: &ReplayPath) -> usize {
    let is_repeat = |place: &usize| match &path[*place].0 {
        ReplayStep::Step(step) => matches!(step, ModelStep::Crash { .. }),
        ReplayStep::Deliver(..) => path[..*place].contains(&path[*place]),
        ReplayStep::Lose(_) => false,
    };
    (0..path.len()).filter(is_repeat).count()
}

// A step's changes are kept in three parts: the node's new state, a `NetworkDelta` with the
// messages that leave the network, and a `CoreDelta` with all else, including the sent messages.
impl CoreDelta {
    /// Returns whether the only effect is that a new message enters the set.
    pub(crate) fn only_adds(&self, state: &AnyCluster, action: &Action) -> bool {
        // `None` means that the step leaves this part unchanged. The ghost is the system's record
        // of past events.
        let changes_nothing_else =
            self.ghost.is_none() && self.history.is_none() && self.broken.is_none();
        changes_nothing_else
            && self
                .sent(action)
                .any(|it| !state.network.bag().contains(it))
    }

    /// Removes duplicates from the messages that the step sends.
    pub(crate) fn merge_sent(&mut self, action: &Action) {
        let mut distinct = SentMessages::new();
        for envelope in self.sent(action) {
            if !distinct.contains(envelope) {
                distinct.push(envelope.clone());
            }
        }
        if distinct.len() < self.sent(action).count() {
            self.sent = Some(distinct);
        }
    }
}

impl NetworkDelta {
    /// Keeps the network a set when the step sends a message that is already in flight. The step
    /// will add its copy, so this removes the old one.
    pub(crate) fn remove_resent(&mut self, before: &Network, action: &Action, effect: &CoreDelta) {
        for sent in effect.sent(action) {
            self.remove_if(before, |known| known == sent);
        }
    }
}
