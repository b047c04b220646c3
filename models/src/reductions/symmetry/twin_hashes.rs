//! Computes one fingerprint for a state and all its twins (the same state with renamed nodes), so
//! that a search visits only one of them.
//!
//! A *renaming* is a permutation of the nodes' names. Three nodes have six, so each state has six
//! twins, including itself. The *image* of a component, such as a node or a message, is that
//! component after a renaming. The fingerprint has three steps:
//!
//! 1. Hash each image of each component, with a salt that says where in the state it is. Components
//!    are interned, so this *row* of six hashes is computed only once, and cached (`HashRows`).
//! 2. Add up the rows of a state's components. That gives six sums, one for each twin (`Sums`).
//! 3. Combine the sums in a way that ignores their order (`fold`). All twins have the same six
//!    sums, only in another order, and so get the same fingerprint.
//!
//! As in [`crate::engine`], the sums make a successor cheap: `TwinHashes::after` only subtracts the
//! rows of the components that a step replaces, and adds those of the new ones.

use std::cell::RefMut;

use smallvec::{SmallVec, smallvec};
use tribunal_machine::NodeId;

use super::Symmetry;
use super::images::Images;
use super::renaming::RENAMINGS_MAX;
use crate::definition::bounds::Budget;
use crate::definition::system::Violation;
use crate::erased::opaque::AnyValue;
use crate::state::cluster::AnyCluster;
use crate::state::delta::{CoreDelta, NetworkDelta};
use crate::state::labels::{AnyEnvelope, AnyHistory, AnyNode};
use crate::state::network::{Network, set_bits_descending};
use crate::state::shared::{Shared, content_hash, mix_position};
use crate::steps::action::Action;

/// One hash for each renaming.
type Sums = SmallVec<[u64; RENAMINGS_MAX]>;

// The salts of the components, for `mix_position`. A node's salt is its number, so these begin
// above 255.

/// The clients' history.
const HISTORY: u64 = 1 << 8;
/// The system's record of past events.
const GHOST: u64 = 2 << 8;
/// The set of nodes that have stopped for good.
const HALTED: u64 = 3 << 8;
const MESSAGE: u64 = 4 << 8;
/// An ordered link. The low byte has its two nodes, in four bits each.
const LANE: u64 = 5 << 8;
/// The salt for the hash of a whole twin, and for the parts that all twins share.
const TWIN: u64 = 6 << 8;

/// A thread's own cache of rows, which it reads without a lock.
#[derive(Default)]
pub(super) struct ImageHashes {
    nodes: Vec<HashRows>,
    envelopes: HashRows,
    ghosts: HashRows,
    histories: HashRows,
}

/// A row of hashes for each interned value, with one hash for each renaming.
#[derive(Default)]
struct HashRows {
    /// For the number of each value, the end of its row in `hashes`; 0 if it has no row yet.
    ends: Vec<u32>,
    /// All rows, one after another.
    hashes: Vec<u64>,
}

impl HashRows {
    /// Returns the row of a value. `count` is the number of renamings, and `salt` gives the salt
    /// for the renaming with each index.
    #[inline]
    fn get<T>(
        &mut self,
        (images, count): (&Images<T>, usize),
        value: &Shared<T>,
        salt: impl Fn(usize) -> u64,
    ) -> &[u64] {
        let number = value.number() as usize;
        // Compute the row on first use.
        if self.ends.get(number).is_none_or(|end| *end == 0) {
            let hash = |index| mix_position(salt(index), images.get(value, index).entry().hash);
            self.hashes.extend((0..count).map(hash));
            self.ends.resize(self.ends.len().max(number + 1), 0);
            // The table never has 2³² hashes.
            self.ends[number] = u32::try_from(self.hashes.len()).expect("fewer images");
        }
        let end = self.ends[number] as usize;
        &self.hashes[end - count..end]
    }
}

/// The hashes of the twins of one state.
pub(crate) struct TwinHashes<'a> {
    rows: RowLookup<'a>,
    state: &'a AnyCluster,
    /// The hash of each twin, without the common parts.
    sums_of_state: Sums,
    /// The network's part of `sums_of_state`.
    network: Sums,
    /// The hash of the parts that are the same in all twins.
    common: u64,
}

/// Looks up the hashes of components in this thread's tables.
struct RowLookup<'a> {
    symmetry: &'a Symmetry,
    cache: RefMut<'a, ImageHashes>,
}

impl Symmetry {
    /// Computes the hashes of a state's twins. A thread can hold only one result at a time, because
    /// it borrows the thread's tables.
    pub(crate) fn hashes<'a>(&'a self, state: &'a AnyCluster) -> TwinHashes<'a> {
        let mut rows = self.rows();
        let network = rows.network(&state.network);
        let mut sums_of_state = rows.core(state);
        add(&mut sums_of_state, &network);
        TwinHashes {
            sums_of_state,
            network,
            common: common_hash(state.had_faults, &state.broken, state.budget),
            rows,
            state,
        }
    }

    /// Returns a fingerprint that is the same for all states whose cores are twins. The *core* is a
    /// state without its network and budgets.
    pub(crate) fn core_fingerprint(&self, state: &AnyCluster) -> u64 {
        let core = self.rows().core(state);
        let rest = (state.had_faults, &state.broken);
        content_hash(fold(core.into_iter()), &rest)
    }

    fn rows(&self) -> RowLookup<'_> {
        let mut cache = self.hashes.get_or_default().borrow_mut();
        cache.nodes.resize_with(self.nodes.len(), HashRows::default);
        RowLookup {
            symmetry: self,
            cache,
        }
    }
}

impl TwinHashes<'_> {
    pub(crate) fn fingerprint(&self) -> u64 {
        mix_position(self.common, fold(self.sums_of_state.iter().copied()))
    }

    /// Returns the fingerprint of the successor after `action`, without building that state.
    /// `effect` has the changes to the core, and `traffic` those to the network.
    pub(crate) fn after(
        &mut self,
        action: &Action,
        effect: &CoreDelta,
        traffic: &NetworkDelta,
    ) -> u64 {
        let (rows, state) = (&mut self.rows, self.state);
        let mut differences = [0; RENAMINGS_MAX];
        // For each twin, subtract the hashes of the replaced components and add the new ones.
        let sums = &mut differences[..self.sums_of_state.len()];
        if let Some(outcome) = action.outcome() {
            subtract(sums, rows.node(outcome.id, state.node(outcome.id)));
            add(sums, rows.node(outcome.id, outcome.node));
        }
        if let Some(ghost) = &effect.ghost {
            subtract(sums, rows.ghost(&state.ghost));
            add(sums, rows.ghost(ghost));
        }
        if let Some(history) = &effect.history {
            subtract(sums, rows.history(&state.history));
            add(sums, rows.history(history));
        }
        if effect.halted != state.halted {
            subtract(sums, &rows.halted(state.halted));
            add(sums, &rows.halted(effect.halted));
        }

        match traffic {
            NetworkDelta::Removed(gone) => {
                for slot in set_bits_descending(*gone) {
                    subtract(sums, rows.message(state.network.at(slot)));
                }
                for envelope in effect.sent(action) {
                    add(sums, rows.message(envelope));
                }
            }
            NetworkDelta::Replaced(network) => {
                subtract(sums, &self.network);
                add(sums, &rows.network(network));
            }
        }

        let twins = self.sums_of_state.iter().zip(sums);
        let twins = fold(twins.map(|(before, difference)| before.wrapping_add(*difference)));
        mix_position(self.common_after(action, effect), twins)
    }

    /// Returns the hash of the successor's parts that are the same in all twins.
    fn common_after(&self, action: &Action, effect: &CoreDelta) -> u64 {
        let state = self.state;
        let mut budget = state.budget;
        match action.step.spent_limit() {
            Some(limit) => budget.spend(limit),
            // Nothing in the common part has changed.
            None if effect.had_faults == state.had_faults && effect.broken == state.broken => {
                return self.common;
            }
            None => {}
        }
        common_hash(effect.had_faults, &effect.broken, budget)
    }
}

impl RowLookup<'_> {
    fn count(&self) -> usize {
        self.symmetry.renamings.len()
    }

    fn core(&mut self, state: &AnyCluster) -> Sums {
        let mut sums = self.halted(state.halted);
        for id in state.nodes() {
            add(&mut sums, self.node(id, state.node(id)));
        }
        add(&mut sums, self.ghost(&state.ghost));
        add(&mut sums, self.history(&state.history));
        sums
    }

    fn network(&mut self, network: &Network) -> Sums {
        let mut sums: Sums = smallvec![0; self.count()];
        for envelope in network.bag() {
            add(&mut sums, self.message(envelope));
        }

        // Lossy links keep their messages in the unordered bag above. With sessions, each link has
        // an ordered *lane*, and `state` is the state of its session.
        for (from, to, lane) in network.lanes_between() {
            let salt = |to: NodeId, from: NodeId| LANE | u64::from(from.0 << 4 | to.0);
            let renamings = self.symmetry.renamings.iter();
            let first =
                renamings.map(|it| mix_position(salt(it.of(to), it.of(from)), lane.state as u64));
            let mut hashes = Sums::from_iter(first);
            // Order matters in a lane, so chain the hashes instead of adding them.
            for envelope in &lane.queue {
                for (hash, image) in hashes.iter_mut().zip(self.message(envelope)) {
                    *hash = mix_position(*image, *hash);
                }
            }
            add(&mut sums, &hashes);
        }
        sums
    }

    fn halted(&self, halted: u32) -> Sums {
        if halted == 0 {
            return smallvec![0; self.count()];
        }
        let renamings = self.symmetry.renamings.iter();
        renamings
            .map(|it| mix_position(HALTED, it.of_set(halted).into()))
            .collect()
    }

    fn node(&mut self, id: NodeId, node: &Shared<AnyNode>) -> &[u64] {
        let (symmetry, count) = (self.symmetry, self.count());
        let salt = |index: usize| symmetry.renamings[index].of(id).0.into();
        let rows = &mut self.cache.nodes[usize::from(id.0) - 1];
        rows.get((symmetry.images_of_node(id), count), node, salt)
    }

    fn message(&mut self, envelope: &Shared<AnyEnvelope>) -> &[u64] {
        let images = (&self.symmetry.envelopes, self.count());
        self.cache.envelopes.get(images, envelope, |_| MESSAGE)
    }

    fn ghost(&mut self, ghost: &Shared<AnyValue>) -> &[u64] {
        let images = (&self.symmetry.ghosts, self.count());
        self.cache.ghosts.get(images, ghost, |_| GHOST)
    }

    fn history(&mut self, history: &Shared<AnyHistory>) -> &[u64] {
        let images = (&self.symmetry.histories, self.count());
        self.cache.histories.get(images, history, |_| HISTORY)
    }
}

fn common_hash(had_faults: bool, broken: &Option<Shared<Violation>>, budget: Budget) -> u64 {
    content_hash(TWIN, &(had_faults, broken, budget))
}

/// Combines the hashes of all twins, regardless of their order.
///
/// Each hash is itself a sum. A plain total would therefore only say which images occur in some
/// twin, and not which occur together, so different states would collide. Each hash is first
/// scrambled, in two rounds, to prevent that.
fn fold(twins: impl Iterator<Item = u64>) -> u64 {
    let mixed = twins.map(|hash| mix_position(TWIN, mix_position(TWIN, hash)));
    mixed.fold(0, u64::wrapping_add)
}

fn add(sums: &mut [u64], hashes: &[u64]) {
    for (sum, hash) in sums.iter_mut().zip(hashes) {
        *sum = sum.wrapping_add(*hash);
    }
}

fn subtract(sums: &mut [u64], hashes: &[u64]) {
    for (sum, hash) in sums.iter_mut().zip(hashes) {
        *sum = sum.wrapping_sub(*hash);
    }
}
