//! Measures what a search has covered, so that a default check can choose its next searches.
//!
//! The check's *generator* builds searches by adding *features* to a small one. A feature is a kind
//! of event (a `Limit`), such as a crash, or a setting. This file records two things:
//!
//! - The *meetings*: features that occur together on one path. The bounds may allow a crash and a
//!   read although no path has both. The generator reports such pairs, and may add searches for
//!   them.
//! - The number of different *kinds of steps*. A search with many writes but no election has few
//!   kinds, and finds nothing new. The generator prefers to widen searches that have many.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use rustc_hash::FxHashSet;

use crate::checking::extras::WatchedFeature;
use crate::definition::bounds::Limit;
use crate::erased::dyn_system::AnyOutput;
use crate::state::cluster::AnyCluster;
use crate::state::fact_cache::FactCache;
use crate::state::labels::AnyNode;
use crate::state::shared::content_hash;
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::AnyModel;

/// The meetings of features and the kinds of steps that one search has seen.
pub(crate) struct Meetings {
    watched: Vec<WatchedFeature>,
    /// Bit sets of features that occurred on one path.
    sets: Mutex<Vec<u64>>,
    /// The hashes of the kinds of steps.
    step_kinds: Mutex<FxHashSet<u64>>,
    noted: NotedReactions,
}

/// The *reactions* that each thread has recently recorded, so that it can skip the lock. A reaction
/// is a node's new state and its outputs after one input.
#[derive(Default)]
struct NotedReactions(FactCache);

impl NotedReactions {
    /// Runs `note`, unless this thread has recently done so for the reaction with this number.
    fn once_per_thread(&self, reaction: u32, note: impl FnOnce() -> bool) {
        // Each thread has its own table of facts, and computes a fact only if it is missing there.
        self.0.get((), reaction, note);
    }
}

impl Meetings {
    pub(crate) fn of(watched: &[WatchedFeature]) -> Self {
        Meetings {
            watched: watched.to_vec(),
            sets: Mutex::default(),
            step_kinds: Mutex::default(),
            noted: NotedReactions::default(),
        }
    }

    pub(crate) fn sets(&self) -> Vec<u64> {
        self.sets.lock().clone()
    }

    pub(crate) fn step_kind_count(&self) -> u32 {
        self.step_kinds.lock().len() as u32
    }

    /// Records the kind of a step that the search takes.
    pub(crate) fn note_step(&self, state: &AnyCluster, action: &Action) {
        let Some(reaction) = &action.reaction else {
            return;
        };
        // A search usually *interns* its reactions: it stores each once, with a hash and a number.
        // The number is needed here, so a search without interning records no kinds.
        let is_interned = reaction.content_hash().is_some();
        if is_interned {
            let note = || self.step_kinds.lock().insert(step_kind(state, action));
            self.noted.once_per_thread(reaction.number(), note);
        }
    }

    /// Records which watched features have occurred together on the path to a state.
    ///
    /// A feature occurs if two things hold:
    ///
    /// - Its `events` have happened on the path. A setting is no event, but may list events that it
    ///   needs. For example, a setting for local reads needs a read.
    /// - The system agrees that the feature `shows` an effect. For example, it may count a setting
    ///   for leases only once a node holds a lease.
    pub(crate) fn note_state(&self, model: &AnyModel, state: &AnyCluster) {
        let mut occurring = 0;
        for feature in &self.watched {
            let mut events = feature.events.iter();
            if events.all(|(limit, least)| event_count(model, state, *limit) >= *least)
                && model.system.shows(&feature.name, state)
            {
                occurring |= feature.bit;
            }
        }

        let mut sets = self.sets.lock();
        // A subset of a known set adds nothing.
        if !sets.iter().any(|known| known & occurring == occurring) {
            sets.push(occurring);
        }
    }
}

/// Counts the events of one kind on the path from the start of the search to this state. Unlike the
/// counts in a check's report, this includes failed operations, because an abort can be the very
/// feature that is watched.
fn event_count(model: &AnyModel, state: &AnyCluster, limit: Limit) -> u8 {
    if !matches!(limit, Limit::Operations | Limit::Reads) {
        // The state's budget counts down from the bound.
        return model.settings.bounds.get(limit) - state.budget.left(limit);
    }

    // Operations have no budget. Clients work through a fixed list, the plan. Count its entries
    // that were requested after the prefix.
    let is_counted = |index: &usize| {
        let is_invoked = state.ops()[*index].attempts > model.start.ops()[*index].attempts;
        is_invoked && model.plan[*index].read == (limit == Limit::Reads)
    };
    (0..model.plan.len()).filter(is_counted).count() as u8
}

/// The kind of all steps that are not told apart.
const OTHER_STEP: u64 = 0;

/// Classifies a step by what an observer could see without knowing the protocol: the kind of input,
/// the kinds of outputs, and the timers before and after. A node that steps down differs in these
/// from a node that only votes, but the hundredth write does not differ from the first.
fn step_kind(state: &AnyCluster, action: &Action) -> u64 {
    let Some(outcome) = action.outcome() else {
        return OTHER_STEP;
    };
    let before = state.node(outcome.id);
    let input = match action.step {
        ModelStep::Deliver { slot, .. } => Some(state.network.at(slot).kind),
        // A timeout that leaves its node unchanged only resends something.
        ModelStep::Expire { .. } if before == outcome.node => return OTHER_STEP,
        ModelStep::Expire { timer, .. } => Some(content_hash(0, &timer)),
        ModelStep::Request { .. } => None,
        // The node takes one case of a nondeterministic choice.
        ModelStep::Choose { case, .. } => Some(case.into()),
        // Faults and disk writes do not count towards the variety. The generator weighs them
        // separately when it orders its searches.
        _ => return OTHER_STEP,
    };

    let timers = |node: &AnyNode| Vec::from_iter(node.timers.iter().map(|it| it.name));
    let change = (timers(before), timers(outcome.node), before == outcome.node);
    let sent = BTreeSet::from_iter(action.sent().map(|it| it.kind));
    let answers = outcome.outputs.iter().filter_map(AnyOutput::answer);
    let answers = BTreeSet::from_iter(answers.map(|it| (it.is_ok, it.refuses)));
    content_hash(0, &(input, change, sent, answers))
}
