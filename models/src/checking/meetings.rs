//! Records what happens in a *generated search*, which a check builds by adding features to a small
//! search. A *feature* is a setting or a kind of event, such as a crash.
//!
//! The record has the features that occur together in one state (a *meeting*), and the kinds of
//! steps that are taken. The generator uses this to choose further searches.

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
    /// Bit sets of features that occurred in one state.
    sets: Mutex<Vec<u64>>,
    /// The hashes of the kinds of steps.
    step_kinds: Mutex<FxHashSet<u64>>,
    /// The reactions that this thread has already recorded, so that it can skip the lock.
    noted: FactCache,
}

impl Meetings {
    pub(crate) fn of(watched: &[WatchedFeature]) -> Self {
        Meetings {
            watched: watched.to_vec(),
            sets: Mutex::default(),
            step_kinds: Mutex::default(),
            noted: FactCache::default(),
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
        // Only interned reactions have numbers.
        let reaction = action
            .reaction
            .as_ref()
            .filter(|it| it.content_hash().is_some());
        if let Some(reaction) = reaction {
            let note = || self.step_kinds.lock().insert(step_kind(state, action));
            // Run `note` only if this thread has not seen the reaction recently.
            self.noted.get((), reaction.number(), note);
        }
    }

    /// Records which watched features occur together in a state.
    pub(crate) fn note(&self, model: &AnyModel, state: &AnyCluster) {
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
        return model.settings.bounds.get(limit) - state.budget.left(limit);
    }

    // Operations follow a plan, and spend no budget.
    let is_counted = |index: &usize| {
        let is_invoked = state.ops()[*index].attempts > model.start.ops()[*index].attempts;
        is_invoked && model.plan[*index].read == (limit == Limit::Reads)
    };
    (0..model.plan.len()).filter(is_counted).count() as u8
}

/// Classifies a step by what an observer could see without knowing the protocol: the kind of input,
/// the kinds of outputs, and the timers before and after. A node that steps down differs in these
/// from a node that only votes, but the hundredth write does not differ from the first.
fn step_kind(state: &AnyCluster, action: &Action) -> u64 {
    let Some(outcome) = action.outcome() else {
        return 0;
    };
    let before = state.node(outcome.id);
    let input = match action.step {
        ModelStep::Deliver { slot, .. } => Some(state.network.at(slot).kind),
        // A timeout that leaves its node unchanged only resends something.
        ModelStep::Expire { .. } if before == outcome.node => return 0,
        ModelStep::Expire { timer, .. } => Some(content_hash(0, &timer)),
        ModelStep::Request { .. } => None,
        ModelStep::Choose { case, .. } => Some(case.into()),
        // Faults and disk writes need no kinds. The generator has separate factors for them when it
        // estimates the cost of a search.
        _ => return 0,
    };

    let timers = |node: &AnyNode| Vec::from_iter(node.timers.iter().map(|it| it.name));
    let change = (timers(before), timers(outcome.node), before == outcome.node);
    let sent = BTreeSet::from_iter(action.sent().map(|it| it.kind));
    let answers = outcome.left.iter().filter_map(AnyOutput::answer);
    let answers = BTreeSet::from_iter(answers.map(|it| (it.is_ok, it.refuses)));
    content_hash(0, &(input, change, sent, answers))
}
