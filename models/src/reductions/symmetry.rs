//! Symmetry reduction for interchangeable nodes, without any code in the protocol.
//!
//! # The argument
//!
//! "n1 leads and n2 follows" behaves like "n2 leads and n1 follows", so a search needs only one of
//! the two. But states and messages are opaque values of the protocol, so nothing here can find the
//! names in them and swap them.
//!
//! Instead, the search moves several clusters in step. For each renaming of the nodes, a state has
//! a *twin*. The twin of the start is the start, and where a state takes a step, its twin takes the
//! renamed step:
//!
//! ```text
//! state   start --n1 times out--> n1 is a candidate --n2 gets its request--> n2 has voted for n1
//! twin    start --n2 times out--> n2 is a candidate --n1 gets its request--> n1 has voted for n2
//! ```
//!
//! So every twin is a state that the cluster can reach. The search visits only one of the states
//! that have the same set of twins. That loses nothing, if:
//!
//! 1. a twin follows from its state alone, whatever the path to it was;
//! 2. a twin has exactly the renamed actions of its state;
//! 3. a twin is judged like its state.
//!
//! Then the twins of the visited states include the start, and every successor of such a twin. So
//! they include every reachable state, and each has the verdict of a visited one.
//!
//! # It verifies itself
//!
//! The twin of a node, a message, a ghost (the record of past events) or a history is its *image*.
//! The image is learnt when the value first appears. A *reaction* is the result of one input to one
//! node. Every distinct reaction is compared once with the twins' reactions, even if it has no
//! effect. A second image of a value would break condition 1, and another kind of reaction
//! condition 2. For condition 3, the properties of all twins are checked. At the first difference
//! the search ends, and is repeated without symmetry.
//!
//! [`crate::ModelSystem::judges_without_names`] promises that the ghost, the properties and the
//! choice of *dead* messages, which a search drops as harmless, do not depend on names. Then only
//! the reactions are compared, which saves most evaluations of properties.
//!
//! The states of a search are never renamed, so its paths are ordinary ones.
//!
//! # When it is used
//!
//! Once a search has 50,000 states, it tests which nodes are interchangeable. If some are, it
//! restarts with symmetry. With three nodes, that leaves as little as a sixth of the states. It
//! uses at most 24 renamings, which are all those of four nodes. A protocol that breaks ties by the
//! numbers of nodes is still checked in full, and for a user's protocol a note names the reaction
//! that depends on names.
//!
//! Symmetry is not used by searches with a checkpoint, breadth-first searches, searches with
//! membership changes or transfers, or models without a cluster. Nor is it used if the system
//! assumes a bound on the delay of messages, or if a search is limited to fewer than
//! 200,000 states, as some that a default check generates are.
//!
//! | file | content |
//! |---|---|
//! | `renaming.rs` | permutations of the nodes |
//! | `images.rs` | the images that were learnt |
//! | `compare.rs` | the comparison of a node's reactions with the twins' |
//! | `effects.rs` | the comparison of a step's effects on the ghost and the history |
//! | `judgements.rs` | the comparison of properties, goals and dead messages |
//! | `twin_hashes.rs` | the fingerprint of a set of twins |
//! | `probe.rs` | decides when to try symmetry, and finds the nodes that are alike |

mod compare;
mod effects;
mod images;
mod judgements;
mod probe;
mod renaming;
mod twin_hashes;

use std::cell::RefCell;
use std::sync::OnceLock;

use thread_local::ThreadLocal;
use tribunal_machine::NodeId;

use self::effects::Observation;
use self::images::Images;
pub(crate) use self::probe::{SymmetryProbe, USUAL_STATES_BEFORE};
pub(crate) use self::renaming::Renaming;
use self::twin_hashes::ImageHashes;
use crate::erased::opaque::AnyValue;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::intern_table::MemoTable;
use crate::state::labels::{AnyEnvelope, AnyHistory, AnyNode};
use crate::state::memo::{AnyReaction, ReactionKey};
use crate::state::shared::Shared;
use crate::steps::model::AnyModel;

/// The renamings of one search, with the images that it has learnt and the comparisons that it has
/// made.
pub(crate) struct Symmetry {
    /// The renamings of the nodes. The first is the identity.
    renamings: Vec<Renaming>,
    /// The search's model with symmetry turned off. The twins take their steps in it.
    plain: AnyModel,
    /// True if the system promises that its judgements ignore names, so that only reactions are
    /// compared.
    judges_without_names: bool,
    /// For each of n1, n2 and so on, the images of that node's states.
    nodes: Vec<Images<AnyNode>>,
    envelopes: Images<AnyEnvelope>,
    ghosts: Images<AnyValue>,
    histories: Images<AnyHistory>,
    /// The reactions that have been compared already.
    compared_reactions: MemoTable<ReactionKey, Shared<AnyReaction>>,
    /// The updates of the ghost and of the history that have been compared already.
    compared_observations: MemoTable<Observation, ()>,
    /// Each thread's cache of the hashes of images, for fingerprints.
    hashes: ThreadLocal<RefCell<ImageHashes>>,
    /// The description of the first difference between a state and a twin.
    difference: OnceLock<String>,
}

impl Symmetry {
    /// Learns the images of the start. `plain` must meet two requirements:
    ///
    /// - It has a cache, which numbers all values. Images are stored under those numbers.
    /// - It sorts the messages that wait for a node's disk. A broadcast goes to n2 before n3, and
    ///   its renamed copy would have the opposite order. Unsorted, the two would seem to differ.
    pub(crate) fn new(plain: AnyModel, renamings: Vec<Renaming>, threads: usize) -> Self {
        let start = &plain.start;
        let symmetry = Symmetry {
            renamings,
            // The start is assumed to be its own twin. After a prefix, the nodes may differ, and
            // the system's promise does not cover that assumption. Everything is then compared.
            judges_without_names: plain.system.judges_without_names()
                && plain.are_nodes_alike(start),
            nodes: start.nodes().map(|_| Images::default()).collect(),
            envelopes: Images::default(),
            ghosts: Images::default(),
            histories: Images::default(),
            compared_reactions: MemoTable::new(threads),
            compared_observations: MemoTable::new(threads),
            hashes: ThreadLocal::new(),
            difference: OnceLock::new(),
            plain,
        };
        symmetry.learn_start();
        symmetry
    }

    /// The first difference between a state and a twin. If there is one, the search has proved nothing.
    pub(crate) fn difference(&self) -> Option<&str> {
        self.difference.get().map(String::as_str)
    }

    /// Records the first difference and stops the search.
    fn refute(&self, describe: impl FnOnce() -> String) {
        self.difference.get_or_init(describe);
        self.plain.stats.set_stopped(true);
    }

    fn images_of_node(&self, id: NodeId) -> &Images<AnyNode> {
        &self.nodes[usize::from(id.0) - 1]
    }

    /// The twins of a state with their renamings, without the state itself. There are none after a
    /// difference. Values are then stored as their own images, only so that threads can finish.
    fn twins(&self, state: &AnyCluster) -> Vec<(&Renaming, AnyCluster)> {
        let others = self.renamings.iter().enumerate().skip(1);
        let twins = others.map(|(index, renaming)| (renaming, self.twin(state, index)));
        let twins = twins.collect();
        match self.difference() {
            Some(_) => Vec::new(),
            None => twins,
        }
    }

    /// Builds the twin of a state under the renaming at `index`, from the images of its parts.
    fn twin(&self, state: &AnyCluster, index: usize) -> AnyCluster {
        let renaming = &self.renamings[index];
        let mut twin = state.clone();
        for id in state.nodes() {
            let image = self.images_of_node(id).get(state.node(id), index);
            twin.nodes[usize::from(renaming.of(id).0) - 1] = image;
        }

        let image = |envelope: &Shared<AnyEnvelope>| self.envelopes.get(envelope, index);
        twin.network = state.network.renamed(|id| renaming.of(id), image);
        twin.ghost = self.ghosts.get(&state.ghost, index);
        twin.history = self.histories.get(&state.history, index);
        twin.halted = renaming.of_set(state.halted);
        // `touched` marks the nodes that the last action changed. Check all nodes of the twin.
        twin.touched = ALL_TOUCHED;
        twin
    }
}
