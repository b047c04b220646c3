//! `Host`, which every handler of a user's `Protocol` receives. Through it, a node sends messages,
//! saves data, answers clients and sets timers, and learns its own configuration.

use std::fmt::{Debug, Display};

use tribunal_machine::choices;
use tribunal_machine::machine::{Clock, Gate, NodeId, Outcome, Outputs, RequestId, Span};

use crate::machine::Node;
use crate::protocol::{Disk, Protocol, ReturnOf, Setup};

/// The prefix of a refusal's reason that blames a conflict with other transactions.
pub(crate) const ABORTED: &str = "aborted: ";

/// The environment of a node: a model, a simulation, or a process with sockets and a disk.
///
/// Actions happen in order. A message or an answer leaves only when everything saved before it is
/// on the disk. So other nodes and clients never learn about a change that a crash could undo.
///
/// # What can go wrong
///
/// `check` tries every case that these rules allow, unless
/// [`Protocol::assumptions`](crate::Protocol::assumptions) rules it out:
///
/// - A message can be lost, arrive twice, or overtake another. With
///   [`Channel::Fifo`](crate::Channel::Fifo), messages arrive once and in order, but the connection
///   between two nodes can break.
/// - [`Host::send_now`], [`Host::answer_now`] and [`Host::redirect`] do not wait for the disk. The
///   messages of a [`Subprotocol`](crate::Subprotocol) always do. But no output overtakes another, so
///   these three also wait if an earlier message or answer of the node does.
/// - A node can crash between any two steps. It then knows only what had reached its disk.
/// - A timer expires once, at any time after it was set. Its [`Span`] gives its length only in
///   `simulate` and `run`. `--timers` bounds the timeouts of every span.
/// - Messages and saved data are encoded with postcard, also in a search. It cannot decode types
///   with serde's `untagged`, `tag`, `flatten` or `skip_serializing_if`, which violates *No Panic*.
///
/// A search or a simulation is never kinder to a protocol than a server is. The module
/// [`tribunal_machine::machine`] compares the three.
pub struct Host<'a, P: Protocol> {
    pub(crate) setup: &'a Setup,
    pub(crate) clock: Clock,
    pub(crate) outputs: &'a mut Outputs<Node<P>>,
    /// True if the default of [`Protocol::on_saved`] has run. Nothing else sets it. A search learns
    /// from it that the protocol does not react to the end of a save, and then needs fewer steps.
    pub(crate) has_ignored_save: bool,
}

impl<'a, P: Protocol> Host<'a, P> {
    /// The configuration of the node.
    pub fn setup(&self) -> &'a Setup {
        self.setup
    }

    /// The id of the node.
    pub fn id(&self) -> NodeId {
        self.setup.id
    }

    /// All nodes, including this one, in order.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<P> {
        Vec::from_iter(self.setup.nodes.iter().copied()).into_iter()
    }

    /// All other nodes.
    pub fn peers(&self) -> impl Iterator<Item = NodeId> + use<P> {
        let own = self.setup.id;
        self.nodes().filter(move |node| *node != own)
    }

    /// The size of the smallest majority.
    pub fn majority(&self) -> usize {
        self.setup.nodes.len() / 2 + 1
    }

    /// Saves a record, which then survives a crash.
    pub fn save(&mut self, saved: <P::Disk as Disk>::Saved) {
        self.outputs.persist(vec![saved]);
    }

    /// Sends a message. It can be lost, and can arrive late or twice.
    pub fn send(&mut self, to: NodeId, message: P::Message) {
        self.outputs.send(to, message);
    }

    /// Sends a message to all other nodes.
    pub fn send_all(&mut self, message: P::Message) {
        for peer in self.peers() {
            self.outputs.send(peer, message.clone());
        }
    }

    /// Sends a message without waiting for the disk. The message must stay correct after a crash.
    ///
    /// The message does not overtake an earlier message or answer that waits.
    pub fn send_now(&mut self, to: NodeId, message: P::Message) {
        self.outputs.send_gated(to, message, Gate::Now);
    }

    /// Answers a client: the request took effect.
    pub fn answer(&mut self, request: RequestId, returned: ReturnOf<P>) {
        self.outputs
            .answer(request, Outcome::Ok(returned), Gate::Durable);
    }

    /// Like [`Host::answer`], without waiting for the disk.
    pub fn answer_now(&mut self, request: RequestId, returned: ReturnOf<P>) {
        self.outputs
            .answer(request, Outcome::Ok(returned), Gate::Now);
    }

    /// Tells a client that its request did not take effect, and never will.
    pub fn refuse(&mut self, request: RequestId, why: &str) {
        let never = Outcome::Never(why.to_owned());
        self.outputs.answer(request, never, Gate::Durable);
    }

    /// Tells a client that its request was aborted by a conflict: it never takes effect.
    pub fn abort(&mut self, request: RequestId, why: impl Display) {
        let never = Outcome::Never(format!("{ABORTED}{why}"));
        self.outputs.answer(request, never, Gate::Durable);
    }

    /// Tells a client that the outcome is unknown: the request may take effect now, later or never.
    pub fn doubt(&mut self, request: RequestId, why: &str) {
        let unknown = Outcome::Unknown(why.to_owned());
        self.outputs.answer(request, unknown, Gate::Durable);
    }

    /// Tells a client to ask another node. The request had no effect here.
    pub fn redirect(&mut self, request: RequestId, to: NodeId) {
        self.outputs
            .answer(request, Outcome::Redirect(to), Gate::Now);
    }

    /// Sets a timer, after which [`Protocol::on_timer`](crate::Protocol::on_timer) is called. If it
    /// is already set, it starts again. So if a node sets it at every request, it may never expire.
    pub fn set_timer(&mut self, timer: P::Timer, span: Span) {
        self.outputs.set_timer(timer, span);
    }

    /// Stops a timer, if it is set.
    pub fn cancel_timer(&mut self, timer: P::Timer) {
        self.outputs.cancel_timer(timer);
    }

    /// Returns any one of a few cases, as with a free vote. `check` tries each. `simulate` and `run`
    /// take one at random, and a replay the same one again. It works in every handler, and in `start`.
    ///
    /// ```ignore
    /// let vote = host.choose([Vote::Commit, Vote::Abort]);
    /// let receiver = host.choose(host.peers());
    /// ```
    ///
    /// A node that starts again after a crash chooses again, so save a choice that must last.
    ///
    /// # Panics
    ///
    /// If there is no case, or more than 255, or if a handler chooses more than 64 times.
    pub fn choose<T: Debug>(&self, cases: impl IntoIterator<Item = T>) -> T {
        choices::choose(cases)
    }

    /// The node's clock. It is always 0, unless [`Protocol::CLOCK`](crate::Protocol::CLOCK)
    /// declares that safety depends on clocks.
    pub fn clock(&self) -> Clock {
        self.clock
    }

    /// The seeded bug that the node runs, if any.
    pub fn bug(&self) -> Option<&'static str> {
        self.setup.bug
    }

    /// Returns whether the node runs the seeded bug with this name.
    pub fn is(&self, bug: &str) -> bool {
        self.setup.bug == Some(bug)
    }

    /// The value of a setting.
    ///
    /// # Panics
    ///
    /// If [`Protocol::SETTINGS`](crate::Protocol::SETTINGS) has no such name.
    pub fn setting(&self, name: &str) -> u8 {
        self.setup.setting(name)
    }
}
