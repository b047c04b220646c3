//! Wraps a third-party consensus library, such as `raft` or `omnipaxos`, as a `Protocol`.
//!
//! A search must clone, hash and compare each node, and a library's node usually supports none of
//! that. So the search stores a `HostedNode` instead: a digest, and the inputs that have led to it.
//! The library's *real node*, a `LiveNode`, is kept in a pool of limited size, and a `Ticket` finds
//! it there. If it has been evicted, it is rebuilt by replaying the inputs.
//!
//! In `tribunal run`, the same code runs as a process (`Setup::is_process`). A process never
//! returns to an earlier state. So it keeps its one real node, and records no inputs.
//!
//! Two states are equal if their digests are. The digest is a hash of one of two things:
//!
//! - All inputs so far. That is always right, but different orders of inputs never meet in one
//!   state.
//! - With the setting `fingerprint`, the node's *fingerprint*: a summary of its state, from a
//!   function that the user writes. That merges many more states, but hides bugs if the summary
//!   leaves something out. So `compare_nodes` tests it: two nodes with the same fingerprint must
//!   react alike to an input.

mod protocol;

use std::fmt::{self, Debug};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use tribunal_machine::machine::{NodeId, Span};
use tribunal_search::bounds::{Bounds, Setting, settings};

use super::fingerprint::{InputSamples, compare_nodes};
use super::node::{InputChain, LibraryDisk, LiveNode, NodeInput, ObjectState, are_refusals};
use super::pool::Ticket;
use super::{Call, Library};
use crate::host::Host;
use crate::model::padded;
use crate::protocol::Setup;

settings! {
    /// The setting that makes nodes count ticks.
    pub HEARTBEATS = "heartbeats", 1 in 0..=1:
        "whether nodes count ticks; if not, each timeout is an election or a leader's heartbeat";
    /// The setting that makes a check use the library's fingerprint.
    pub FINGERPRINT = "fingerprint", 0 in 0..=1:
        "whether states with the same fingerprint are equal; if not, those with the same inputs";
}

/// A node of a library, as a state that a search can clone, hash and compare.
pub struct HostedNode<L: Library> {
    /// Identifies the state: a hash of the fingerprint, or of all inputs.
    digest: u128,
    start: Arc<StartState<L>>,
    /// All inputs since the start, from which the node can be rebuilt. A process keeps none.
    history: Option<Arc<InputChain<Call<L>>>>,
    input_count: u64,
    // The next four fields are copied from the real node, for the properties.
    leads: bool,
    /// The number of log entries that the node has applied to `object`.
    decided: u64,
    /// The voters, if the library can change them.
    voters: Option<Arc<[NodeId]>>,
    /// The replicated data, such as a register.
    object: Arc<ObjectState<L>>,
    /// Finds the real node in the pool. Clones of this state share the ticket. Once one of them has
    /// taken the node, the others find none, as after an eviction, and rebuild it.
    ticket: Ticket,
    /// Some inputs that the search has tried from this state, and that are therefore known to be
    /// possible here. `compare_nodes` gives them to two nodes with the same fingerprint.
    pub(super) samples: Arc<InputSamples<L>>,
}

/// The disk and the configuration that a node started with.
struct StartState<L: Library> {
    disk: LibraryDisk<L::Disk>,
    setup: Setup,
}

/// Returns a 128-bit hash, made of two salted 64-bit hashes.
fn digest(of: impl Hash) -> u128 {
    let half = |salt: u8| {
        let mut hasher = DefaultHasher::new();
        (salt, &of).hash(&mut hasher);
        u128::from(hasher.finish())
    };
    half(1) << 64 | half(2)
}

impl<L: Library> HostedNode<L> {
    /// All settings: those of the library, then [`HEARTBEATS`] and [`FINGERPRINT`].
    const ALL_SETTINGS: &'static [Setting] = {
        // A constant array needs a fixed length: room for nine settings of the library, and these
        // two.
        let all: &'static [Setting; 11] = &const {
            // The filler is arbitrary, because the unused places are cut off below.
            let mut all = padded(L::SETTINGS, FINGERPRINT);
            all[L::SETTINGS.len()] = HEARTBEATS;
            all[L::SETTINGS.len() + 1] = FINGERPRINT;
            all
        };
        all.split_at(L::SETTINGS.len() + 2).0
    };

    /// Returns `bounds` with the two settings that keep a search small: `heartbeats=0`, so that
    /// each timeout is an election instead of one tick, and `fingerprint=1`.
    pub fn within(bounds: Bounds) -> Bounds {
        let bounds = bounds.with_setting(Self::ALL_SETTINGS, HEARTBEATS.name, 0);
        bounds.with_setting(Self::ALL_SETTINGS, FINGERPRINT.name, 1)
    }

    pub(super) fn setup(&self) -> &Setup {
        &self.start.setup
    }

    /// Rebuilds the real node by replaying all its inputs.
    pub(super) fn rebuild(&self) -> LiveNode<L> {
        let setup = self.setup();
        assert!(!setup.is_process, "a process has one node, and keeps it");
        let newest = self.history.as_deref();
        let chain = std::iter::successors(newest, |link| link.before.as_deref());
        let newest_first: Vec<_> = chain.map(|link| &link.last).collect();
        let (mut live, _) = LiveNode::start(&self.start.disk, setup);
        for input in newest_first.into_iter().rev() {
            live.handle_input(input, setup);
        }
        live
    }

    /// Gives an input to the real node, performs its actions, and updates this state.
    ///
    /// The state stays the same in two cases: the node refuses a request, or its fingerprint does
    /// not change. The real node then goes back to the pool under its old ticket. Otherwise, the
    /// state gets a new digest and a new ticket.
    fn handle_input(&mut self, input: NodeInput<Call<L>>, host: &mut Host<'_, Self>) {
        let mut live: LiveNode<L> = self.ticket.take().unwrap_or_else(|| self.rebuild());
        if uses_fingerprint(host.setup()) {
            self.samples.add(&input);
        }
        let actions = live.handle_input(&input, host.setup());
        let is_refused = matches!(input, NodeInput::Request(..)) && are_refusals(&actions);
        actions.into_iter().for_each(|act| act.perform(host));
        // A refused request leaves the library unchanged, so it need not be recorded.
        if is_refused {
            return self.ticket.give_back(live);
        }

        Self::restart_timer_after(&input, live.library.leader(), host);

        let digest = node_digest(&live, host.setup(), (self.digest, &input));
        // An unchanged digest means that the input had no effect. Keep this state, whose shorter
        // history is quicker to replay.
        if digest == self.digest {
            if uses_fingerprint(host.setup()) {
                self.test_fingerprint(input, host.setup());
            }
            return self.ticket.give_back(live);
        }

        self.record_input(input, host.setup());
        self.digest = digest;
        self.samples = Arc::default();
        self.input_count += 1;
        self.cache_node(live);
    }

    /// Restarts the node's single timer, if this input calls for that. Each expiry is one tick of
    /// the library's clock, or without `heartbeats`, a whole timeout.
    fn restart_timer_after(
        input: &NodeInput<Call<L>>,
        leader: Option<NodeId>,
        host: &mut Host<'_, Self>,
    ) {
        let is_tickless = host.setting(HEARTBEATS.name) == 0;
        let resets_timer = match input {
            NodeInput::Tick | NodeInput::Timeout => true,
            // Without ticks, the library does not restart its timeout after a message from its
            // leader, so restart the timer here.
            NodeInput::Message(from, _) => is_tickless && leader == Some(*from),
            NodeInput::Request(..) | NodeInput::Link(..) => false,
        };
        if !resets_timer {
            return;
        }

        let is_election_timer = is_tickless && leader != Some(host.id());
        let span = if is_election_timer {
            Span::Election
        } else {
            Span::Heartbeat
        };
        host.set_timer((), span);
    }

    /// Appends an input to the history. A process may run for weeks, and is never rebuilt, so it
    /// records nothing.
    fn record_input(&mut self, input: NodeInput<Call<L>>, setup: &Setup) {
        if !setup.is_process {
            self.history = Some(Arc::new(InputChain {
                last: input,
                before: self.history.take(),
            }));
        }
    }

    /// Tests the fingerprint's claim that the node is the same with and without `input`. Both nodes
    /// are rebuilt from their histories. If they behave differently, the check ends with an error.
    fn test_fingerprint(&self, input: NodeInput<Call<L>>, setup: &Setup) {
        let mut with_input = self.clone();
        with_input.record_input(input, setup);
        compare_nodes(self, &with_input);
    }

    /// Copies the fields that properties read from the real node, and stores the node for the next
    /// input.
    fn cache_node(&mut self, live: LiveNode<L>) {
        self.leads = live.library.leader() == Some(self.setup().id);
        self.decided = live.decided;
        self.voters = live.library.voters().map(Into::into);
        if *self.object != live.object {
            self.object = Arc::new(live.object.clone());
        }
        self.ticket = Ticket::new(live, self.setup().is_process);
    }
}

/// Returns the digest of a node: a hash of its fingerprint, or else of its `inputs`.
fn node_digest<L: Library>(live: &LiveNode<L>, setup: &Setup, inputs: impl Hash) -> u128 {
    match uses_fingerprint(setup).then(|| live.fingerprint()) {
        Some(Some(print)) => digest((setup.id, print)),
        _ => digest(inputs),
    }
}

fn uses_fingerprint(setup: &Setup) -> bool {
    setup.setting(FINGERPRINT.name) == 1
}

impl<L: Library> Clone for HostedNode<L> {
    fn clone(&self) -> Self {
        HostedNode {
            start: Arc::clone(&self.start),
            history: self.history.clone(),
            voters: self.voters.clone(),
            object: Arc::clone(&self.object),
            ticket: self.ticket.clone(),
            samples: Arc::clone(&self.samples),
            ..*self
        }
    }
}

impl<L: Library> PartialEq for HostedNode<L> {
    fn eq(&self, other: &Self) -> bool {
        let is_same = self.digest == other.digest;
        // Two different nodes with the same digest are a chance to test the fingerprint.
        if is_same && !self.ticket.is_same(&other.ticket) && uses_fingerprint(self.setup()) {
            compare_nodes(self, other);
        }
        is_same
    }
}

impl<L: Library> Eq for HostedNode<L> {}

impl<L: Library> Hash for HostedNode<L> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.digest.hash(state);
    }
}

impl<L: Library> Debug for HostedNode<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Node");
        shown.field("leads", &self.leads);
        shown.field("decided", &self.decided);
        shown.field("object", &self.object);
        shown.field("inputs", &self.input_count).finish()
    }
}
