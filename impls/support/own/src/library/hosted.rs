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

use std::fmt::{self, Debug};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::{Channel, NodeId, RequestId, Span};
use tribunal_search::bounds::{Bounds, Profile, Setting, settings};
use tribunal_search::system::Growth;

use super::fingerprint::{InputSamples, compare_nodes};
use super::node::{InputChain, LibraryDisk, LiveNode, NodeInput, ObjectState, are_refusals};
use super::pool::Ticket;
use super::{Call, Library, Packet};
use crate::host::Host;
use crate::model::{Cluster, Model, Property, padded};
use crate::protocol::{CallOf, Protocol, Setup};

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
    /// Finds the real node in the pool, unless it has been evicted.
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
            // The padding also fills the place after `HEARTBEATS`, where `FINGERPRINT` belongs.
            let mut all = padded(L::SETTINGS, FINGERPRINT);
            all[L::SETTINGS.len()] = HEARTBEATS;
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

        // The node has a single timer. Each expiry is one tick of the library's clock, or without
        // `heartbeats`, a whole timeout.
        let leader = live.library.leader();
        let is_tickless = host.setting(HEARTBEATS.name) == 0;
        let resets_timer = match &input {
            NodeInput::Tick | NodeInput::Timeout => true,
            // Without ticks, the library does not restart its timeout after a message from its
            // leader, so restart the timer here.
            NodeInput::Message(from, _) => is_tickless && leader == Some(*from),
            NodeInput::Request(..) | NodeInput::Link(..) => false,
        };
        if resets_timer {
            let span = match is_tickless && leader != Some(host.id()) {
                true => Span::Election,
                false => Span::Heartbeat,
            };
            host.set_timer((), span);
        }

        let digest = node_digest(&live, host.setup(), (self.digest, &input));
        let before = self.clone();
        // A process may run for weeks, and is never rebuilt, so only a model records the input.
        if !host.setup().is_process {
            self.history = Some(Arc::new(InputChain {
                last: input,
                before: self.history.take(),
            }));
        }

        // An unchanged digest means that the input had no effect. Keep the earlier state, whose
        // shorter history is quicker to replay.
        if digest == self.digest {
            if uses_fingerprint(host.setup()) {
                // The fingerprint claims that the node is the same with and without this input. If
                // the two behave differently, the check ends with an error.
                compare_nodes(&before, self);
            }
            *self = before;
            return self.ticket.give_back(live);
        }

        self.digest = digest;
        self.samples = Arc::default();
        self.input_count += 1;
        self.cache_node(live);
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

impl<L: Library> Protocol for HostedNode<L> {
    const NAME: &'static str = L::NAME;
    const ABOUT: &'static str = L::ABOUT;
    type Message = Packet<L>;
    type Timer = ();
    type Disk = LibraryDisk<L::Disk>;
    type Object = L::Object;
    const CHANNEL: Channel = L::CHANNEL;
    const SETTINGS: &'static [Setting] = Self::ALL_SETTINGS;
    const BUGS: &'static [Bug] = L::BUGS;
    const HAS_LEADERS: bool = true;
    /// A smaller budget than usual: a node is often rebuilt from all its inputs, so a state takes
    /// ten times as long.
    const GENERATED_STATES: Option<u64> = Some(2_000_000);

    fn start(disk: &LibraryDisk<L::Disk>, host: &mut Host<'_, Self>) -> Self {
        host.set_timer((), Span::Heartbeat);
        let begin = StartState {
            disk: disk.clone(),
            setup: host.setup().clone(),
        };
        let (live, actions) = LiveNode::start(disk, host.setup());
        actions.into_iter().for_each(|act| act.perform(host));
        let mut node = HostedNode {
            digest: node_digest(&live, host.setup(), (host.id(), disk)),
            start: Arc::new(begin),
            history: None,
            input_count: 0,
            leads: false,
            decided: 0,
            voters: None,
            object: Arc::default(),
            // A placeholder, which `cache_node` replaces.
            ticket: Ticket::Pooled(0),
            samples: Arc::default(),
        };
        node.cache_node(live);
        node
    }

    fn on_request(&mut self, request: RequestId, call: CallOf<Self>, host: &mut Host<'_, Self>) {
        self.handle_input(NodeInput::Request(request, call), host);
    }

    fn on_message(&mut self, from: NodeId, message: Packet<L>, host: &mut Host<'_, Self>) {
        self.handle_input(NodeInput::Message(from, message.0), host);
    }

    fn on_timer(&mut self, (): (), host: &mut Host<'_, Self>) {
        let input = match host.setting(HEARTBEATS.name) {
            0 => NodeInput::Timeout,
            _ => NodeInput::Tick,
        };
        self.handle_input(input, host);
    }

    fn on_link(&mut self, peer: NodeId, up: bool, host: &mut Host<'_, Self>) {
        self.handle_input(NodeInput::Link(peer, up), host);
    }

    /// Returns the first word of the message's `Debug` text, which is usually the name of its
    /// variant.
    fn kind(message: &Packet<L>) -> Option<String> {
        let shown = format!("{message:?}");
        let word = shown.split(|letter: char| !letter.is_alphanumeric()).next();
        word.map(str::to_owned)
    }

    fn profiles() -> Vec<Profile> {
        L::profiles()
    }

    /// *Copies Agree* fails sooner than a client could receive a wrong response.
    fn properties() -> Vec<Property<Self>> {
        let about = "nodes that have applied the same number of entries have the same object";
        vec![Property::always("Copies Agree", about, copies_agree)]
    }

    /// Returns whether `core`, the nodes that are up and connected, must serve clients.
    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        // With fixed voters, a majority is enough. If the voters can change, a change may be known
        // only to some nodes, so look at the list of voters in each node's memory (`believed`).
        // Another change may be under way too. So the running voters must still be a majority if
        // one voter is added or removed: that takes 3 of 3, 3 of 4, or 4 of 5.
        let mut nodes = cluster.nodes();
        nodes.all(|node| match &cluster.believed(node).voters {
            None => core.len() > cluster.size() / 2,
            Some(voters) => {
                let running = voters.iter().filter(|voter| core.contains(voter));
                running.count() > voters.len().div_ceil(2)
            }
        })
    }

    /// Lets a request stay unanswered, because libraries drop a proposal silently if a message is
    /// lost or the leader changes.
    fn must_answer(_: &Cluster<Self>, _: &[NodeId]) -> bool {
        false
    }

    /// Turns off the check for a node whose state keeps growing, because the state of a library
    /// cannot be measured.
    fn growth(_: &Setup) -> Growth {
        Growth::Anything
    }

    fn leads(&self) -> bool {
        self.leads
    }

    /// Returns the position in the log and a digest of the object, by which a run compares
    /// replicas.
    fn copy(&self) -> Option<(u64, u64)> {
        Some((self.decided, digest(&*self.object) as u64))
    }
}

fn copies_agree<L: Library>(
    _: &Model<HostedNode<L>>,
    cluster: &Cluster<HostedNode<L>>,
) -> Result<(), String> {
    // A node is not `shown` while its outputs wait for the disk, since a crash could undo its
    // state.
    let with_id = |id| Some((id, cluster.shown(id)?));
    let shown: Vec<_> = cluster.nodes().filter_map(with_id).collect();
    for (index, (second_id, second)) in shown.iter().enumerate() {
        for (first_id, first) in &shown[..index] {
            if first.decided == second.decided && first.object != second.object {
                return Err(format!(
                    "after {} entries, {first_id} has {:?}, and {second_id} has {:?}",
                    first.decided, first.object, second.object
                ));
            }
        }
    }
    Ok(())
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
