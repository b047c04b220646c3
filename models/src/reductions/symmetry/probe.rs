//! Decides whether a search restarts with symmetry.
//!
//! With symmetry, a search skips the *twins* of a state: the same state with the nodes renamed. To
//! verify that this is sound, it runs each new call of a handler again for every twin. A large
//! search has most calls cached, and gains. A small search spends its time on new calls, and would
//! only get slower.
//!
//! So a search begins without symmetry, and a `SymmetryProbe` counts its states:
//!
//! 1. After a certain number of states, the search has proved large. The probe then tests which
//!    pairs of nodes are interchangeable. For each pair, it takes a few random walks through the
//!    model, and compares every step with that of the twin in which the two are swapped.
//! 2. The nodes fall into classes. If n1 behaves differently, for example, the classes of three
//!    nodes are `[n1]` and `[n2, n3]`. The *renamings* are the permutations within the classes.
//! 3. If there is a renaming besides the identity, the probe stops the search. The caller takes the
//!    renamings from `finding`, and starts again with them.
//!
//! The walks may miss a difference. That is safe, because they only choose the renamings, which the
//! restarted search verifies as described above.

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

/// The default number of states before the probe, which take about a sixth of a second. For Raft,
/// symmetry pays off in searches that have at least twice as many.
pub(crate) const USUAL_STATES_BEFORE: u64 = 50_000;

/// The number of random walks for a pair of nodes. Together, they take a few hundredths of a
/// second.
const WALKS: usize = 30;

/// The most steps of one walk.
const STEPS_MAX: usize = 60;

/// Counts down the states of a search, and then looks for interchangeable nodes.
pub(crate) struct SymmetryProbe {
    states_left: AtomicI64,
    /// The renamings, or a difference between two nodes if no two are interchangeable.
    finding: OnceLock<Result<Vec<Renaming>, String>>,
}

impl SymmetryProbe {
    /// Creates a probe that runs after `states` states. `None` if this model cannot use symmetry.
    pub(crate) fn after(states: u64, model: &AnyModel) -> Option<Self> {
        // An operator's requests for membership changes and leadership transfers contain the names
        // of nodes, which nothing can rename.
        let bounds = model.settings.bounds;
        let names_nodes = bounds.get(Limit::Changes) > 0 || bounds.get(Limit::Transfers) > 0;
        // If the system assumes a bound on delays, it decides from the whole state whether a timer
        // is due. Nothing verifies that it would decide the same for the twins.
        let assumes_timing = model.synchrony.is_some();
        let is_possible = model.settings.reductions.symmetry
            && model.cache.is_some()
            && bounds.nodes > 1
            && !assumes_timing
            && !names_nodes;

        is_possible.then(|| SymmetryProbe {
            states_left: i64::try_from(states).unwrap_or(i64::MAX).into(),
            finding: OnceLock::new(),
        })
    }

    /// Counts a state. When the countdown ends, stops the search if some nodes are interchangeable.
    pub(crate) fn count_state(&self, model: &AnyModel) {
        // All threads share the counter, and writes to it are slow. So read it first, and stop
        // writing once the countdown is over. Only the thread that finds it at 0 runs the probe.
        let left = &self.states_left;
        let ends_countdown =
            left.load(Ordering::Relaxed) >= 0 && left.fetch_sub(1, Ordering::Relaxed) == 0;
        if ends_countdown && self.finding.get_or_init(|| find_renamings(model)).is_ok() {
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
    let has_only_identity = renamings.len() == 1;
    if has_only_identity {
        return Err(last_difference);
    }
    Ok(renamings)
}

/// Swaps two nodes on random walks, and returns the first difference that this makes.
fn find_difference(original: &AnyModel, one: NodeId, other: NodeId) -> Option<String> {
    // The walks need a cache of their own. A cache stores the nodes with their held messages in a
    // certain order, and the walks may change that order below. So begin with a copy without a
    // cache.
    let mut model = original.uncached();
    // Leave out the checks of liveness properties (`recoveries`), whose searches are costly.
    model.recoveries.clear();
    // With this flag, the network is a set, and keeps each message after its delivery. A copy
    // resets the flag, but the walks must have the same steps as the search.
    model.is_network_set = original.is_network_set;
    // A node *holds* its messages until its disk write completes. A broadcast is ordered by the
    // receivers' names, so renamed nodes would differ unless the held messages are sorted.
    model.held_form = match original.held_form {
        HeldMessages::AsSent => HeldMessages::ByReceiver,
        sorted => sorted,
    };
    // `interning` gives the copy its new cache.
    let threads = 1;
    let mut model = model.interning(threads);

    let identity = Renaming::identity(model.start.size());
    let renamings = vec![identity.clone(), identity.with_swap(one, other)];
    let symmetry = Arc::new(Symmetry::new(model.clone(), renamings, threads));
    model.symmetry = Some(Arc::clone(&symmetry));

    // A fixed seed makes the result repeatable.
    let (mut cache, mut random) = (ThreadCache::default(), ChaCha8Rng::seed_from_u64(0));
    for _ in 0..WALKS {
        walk(&model, &mut cache, &mut random);
    }
    symmetry.difference().map(str::to_owned)
}

/// Takes random steps from the start. The comparisons are a side effect: a model with a `symmetry`
/// repeats each check of the properties (`judge`) and each step for the twin. At a difference, it
/// records that in the `symmetry`, and stops.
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
