//! Decides whether a search begins again with symmetry.
//!
//! A small search spends its time on new reactions, and each twin needs its own. So a search begins without
//! symmetry. Once it has proved large, a few random walks try which pairs of nodes are alike. They only
//! choose the renamings, which the search then verifies.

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

/// About a sixth of a second. Raft gains from symmetry from twice this size.
pub(crate) const USUAL_STATES_BEFORE: u64 = 50_000;

/// Together, they take a few hundredths of a second.
const WALKS: usize = 30;
const STEPS_MAX: usize = 60;

pub(crate) struct SymmetryProbe {
    states_left: AtomicI64,
    /// The renamings, or why there are none.
    finding: OnceLock<Result<Vec<Renaming>, String>>,
}

impl SymmetryProbe {
    /// `None` if this model cannot use symmetry.
    pub(crate) fn after(states: u64, model: &AnyModel) -> Option<Self> {
        // The requests of these two name nodes, and deadlines ask the system about whole states.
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

    /// Counts a state. At the last one, stops the search if some nodes are alike.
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

    /// `None` if the search was too small.
    pub(crate) fn finding(&self) -> Option<Result<Vec<Renaming>, String>> {
        self.finding.get().cloned()
    }
}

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
    if renamings.len() == 1 {
        return Err(last_difference);
    }
    Ok(renamings)
}

fn find_difference(original: &AnyModel, one: NodeId, other: NodeId) -> Option<String> {
    let mut model = original.uncached();
    model.recoveries.clear();
    model.is_set = original.is_set;
    model.held = match original.held {
        HeldMessages::AsSent => HeldMessages::ByReceiver,
        sorted => sorted,
    };
    let mut model = model.interning(1);

    let identity = Renaming::identity(model.start.size());
    let renamings = vec![identity.clone(), identity.with_swap(one, other)];
    let symmetry = Arc::new(Symmetry::new(model.clone(), renamings, 1));
    model.symmetry = Some(Arc::clone(&symmetry));

    let (mut cache, mut random) = (ThreadCache::default(), ChaCha8Rng::seed_from_u64(0));
    for _ in 0..WALKS {
        walk(&model, &mut cache, &mut random);
    }
    symmetry.difference().map(str::to_owned)
}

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
