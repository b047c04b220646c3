//! Decides whether a search restarts with symmetry.
//!
//! A small search spends its time on computing new *reactions*, the results of an input to a node.
//! Each twin (renamed state) needs its own. So a search begins without symmetry. Once it has proved
//! large, a few random walks test which pairs of nodes are interchangeable. The walks only choose
//! the renamings, which the search then verifies.

use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};

use rand::SeedableRng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use tribunal_machine::NodeId;

use super::{Renaming, Symmetry};
use crate::checking::search::SearchModel;
use crate::definition::bounds::Limit;
use crate::engine::ThreadCache;
use crate::reductions::HeldMessages;
use crate::steps::model::AnyModel;

/// The default number of states before the probe, which take about a sixth of a second. Raft gains
/// from symmetry from twice this size.
pub(crate) const USUAL_STATES_BEFORE: u64 = 50_000;

/// The number of random walks for a pair of nodes. Together, they take a few hundredths of a
/// second.
const WALKS: usize = 30;
const STEPS_MAX: usize = 60;

/// Counts down the states of a search, and then looks for interchangeable nodes.
pub(crate) struct SymmetryProbe {
    states_left: AtomicI64,
    /// The renamings, or why there are none.
    finding: OnceLock<Result<Vec<Renaming>, String>>,
}

impl SymmetryProbe {
    /// Creates a probe that runs after `states` states. `None` if this model cannot use symmetry.
    pub(crate) fn after(states: u64, model: &AnyModel) -> Option<Self> {
        // Requests for changes and transfers name nodes. With timing assumptions (`synchrony`), the
        // system reads the whole state to decide whether a timer is due, and that is not compared
        // with the twins.
        let bounds = model.settings.bounds;
        let names_nodes = bounds.get(Limit::Changes) > 0 || bounds.get(Limit::Transfers) > 0;
        let is_possible = model.settings.reductions.symmetry
            && model.cache.is_some()
            && bounds.nodes > 1
            && model.synchrony.is_none()
            && !names_nodes;

        is_possible.then(|| SymmetryProbe {
            states_left: i64::try_from(states).unwrap_or(i64::MAX).into(),
            finding: OnceLock::new(),
        })
    }

    /// Counts a state. When the countdown ends, stops the search if some nodes are interchangeable.
    pub(crate) fn count_state(&self, model: &AnyModel) {
        // Threads share the counter, so a large search only reads it.
        let left = &self.states_left;
        if left.load(Ordering::Relaxed) >= 0
            && left.fetch_sub(1, Ordering::Relaxed) == 0
            && self.finding.get_or_init(|| find_renamings(model)).is_ok()
        {
            model.stats.set_stopped(true);
        }
    }

    /// Returns the result of the probe, or `None` if the search was too small to run it.
    pub(crate) fn finding(&self) -> Option<Result<Vec<Renaming>, String>> {
        self.finding.get().cloned()
    }
}

/// Groups the nodes into classes of interchangeable nodes, and returns the renamings within the
/// classes. Returns the last difference if there are none.
fn find_renamings(model: &AnyModel) -> Result<Vec<Renaming>, String> {
    let mut classes: Vec<Vec<NodeId>> = Vec::new();
    let mut last_difference = String::new();
    'nodes: for node in model.start.nodes() {
        for class in &mut classes {
            match find_difference(model, class[0], node) {
                Some(difference) => last_difference = difference,
                None => {
                    class.push(node);
                    continue 'nodes;
                }
            }
        }
        classes.push(vec![node]);
    }

    let renamings = Renaming::within(&classes, model.start.size());
    // Only the identity is left.
    if renamings.len() == 1 {
        return Err(last_difference);
    }
    Ok(renamings)
}

/// Swaps two nodes on random walks, and returns the first difference that this makes.
fn find_difference(original: &AnyModel, one: NodeId, other: NodeId) -> Option<String> {
    let mut model = original.uncached();
    // Leave out the liveness properties, whose searches are costly. Treat the network as a set if
    // the original does.
    model.recoveries.clear();
    model.is_set = original.is_set;
    // The order of a broadcast depends on names, so sort the messages that wait for a disk.
    model.held = match original.held {
        HeldMessages::AsSent => HeldMessages::ByReceiver,
        sorted => sorted,
    };
    // The walks use one thread, which is the `1` here and below.
    let mut model = model.interning(1);

    let identity = Renaming::identity(model.start.size());
    let renamings = vec![identity.clone(), identity.with_swap(one, other)];
    let symmetry = Arc::new(Symmetry::new(model.clone(), renamings, 1));
    model.symmetry = Some(Arc::clone(&symmetry));

    // A fixed seed makes the result repeatable.
    let (mut cache, mut random) = (ThreadCache::default(), ChaCha8Rng::seed_from_u64(0));
    for _ in 0..WALKS {
        walk(&model, &mut cache, &mut random);
    }
    symmetry.difference().map(str::to_owned)
}

/// Takes random steps. The model compares each judgement and each step with the twin's, and stops
/// at a difference.
fn walk(model: &AnyModel, cache: &mut ThreadCache, random: &mut ChaCha8Rng) {
    let mut state = model.start.clone();
    for _ in 0..STEPS_MAX {
        let (hash, mut actions) = (model.fingerprint(&state), Vec::new());
        if model.is_stopped() || !SearchModel::judge(model, cache, &state, hash).is_valid {
            return;
        }
        model.list_actions(cache, &state, hash, &mut actions);
        let Some(action) = actions.choose(random) else {
            return;
        };
        state = model.cached_successor(cache, &state, action);
    }
}
