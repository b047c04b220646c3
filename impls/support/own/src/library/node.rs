//! Runs one node of a third-party consensus library, so that Tribunal can test the library.
//!
//! The library only orders commands. `LiveNode` turns it into a server: it submits each client's
//! call as a `Command`, applies the decided commands to an *object* such as a register, and answers
//! the client. A `NodeInput` goes in, and a list of `Action`s comes out.
//!
//! A search must copy its states, but a library's node cannot be cloned. So a state holds a
//! `HostedNode` (`hosted.rs`), which can rebuild its `LiveNode` by replaying an `InputChain`.
//!
//! # Requests from before a crash
//!
//! A command may be decided after the node that submitted it has restarted. A new request may have
//! the same id by then, and must not get the old command's result. So a node numbers its starts,
//! and each command carries that number.
//!
//! The number is saved only with the first request that the node accepts. A start without such a
//! request has no command that could be decided, so the next start can use the number again.

use std::collections::BTreeSet;
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tribunal_machine::machine::{NodeId, RequestId};

use super::{Call, Command, HostedNode, Library, Output, OutputEvent, Packet};
use crate::host::Host;
use crate::object::Object;
use crate::protocol::{Disk, Setup};

pub(super) type ObjectState<L> = <<L as Library>::Object as Object>::State;

/// An input that a node has received since its start.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum NodeInput<C> {
    Tick,
    Timeout,
    Message(NodeId, Vec<u8>),
    Request(RequestId, C),
    /// The session with a peer has begun (true) or broken (false).
    Link(NodeId, bool),
}

/// All inputs so far, as a linked list with the last input first. The states of a search share the
/// inputs that they have in common.
pub(super) struct InputChain<C> {
    pub(super) last: NodeInput<C>,
    pub(super) before: Option<Arc<InputChain<C>>>,
}

/// Drops the inputs in a loop: a recursive drop of thousands would overflow the stack.
impl<C> Drop for InputChain<C> {
    fn drop(&mut self) {
        let mut next = self.before.take();
        while let Some(mut past) = next.and_then(Arc::into_inner) {
            next = past.before.take();
        }
    }
}

/// An action of a node. `perform` passes it to the node's `Host`: its disk, network and clients.
pub(super) enum Action<L: Library> {
    Save(LibraryRecord<<L::Disk as Disk>::Saved>),
    Send(NodeId, Packet<L>),
    Answer(RequestId, <L::Object as Object>::Return),
    Redirect(RequestId, NodeId),
    Refuse(RequestId, String),
    /// Tells a client that the outcome of its request is unknown.
    Doubt(RequestId),
}

impl<L: Library> Debug for Action<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Save(saved) => write!(f, "save {saved:?}"),
            Action::Send(to, packet) => write!(f, "send {to} {packet:?}"),
            Action::Answer(request, returned) => write!(f, "answer {request:?} {returned:?}"),
            Action::Redirect(request, to) => write!(f, "redirect {request:?} to {to}"),
            Action::Refuse(request, why) => write!(f, "refuse {request:?}: {why}"),
            Action::Doubt(request) => write!(f, "doubt {request:?}"),
        }
    }
}

impl<L: Library> Action<L> {
    pub(super) fn perform(self, host: &mut Host<'_, HostedNode<L>>) {
        match self {
            Action::Save(saved) => host.save(saved),
            Action::Send(to, packet) => host.send(to, packet),
            Action::Answer(request, returned) => host.answer(request, returned),
            Action::Redirect(request, to) => host.redirect(request, to),
            Action::Refuse(request, why) => host.refuse(request, &why),
            Action::Doubt(id) => host.doubt(id, "a snapshot replaced this part of the log"),
        }
    }
}

/// Returns whether the actions only refuse or redirect a request, so that its client asks another
/// node.
pub(super) fn are_refusals<L: Library>(actions: &[Action<L>]) -> bool {
    let refuses = |act: &Action<L>| matches!(act, Action::Redirect(..) | Action::Refuse(..));
    !actions.is_empty() && actions.iter().all(refuses)
}

/// The real node behind a `HostedNode`: the library's own state, and the object that applies its
/// decisions.
pub(super) struct LiveNode<L: Library> {
    pub(super) library: L,
    pub(super) object: ObjectState<L>,
    /// The log index of the last decided command.
    pub(super) decided: u64,
    /// The requests that this node has submitted since its start, and not answered yet.
    waiting: BTreeSet<RequestId>,
    /// The number of this start.
    start: u64,
    /// True once the node has asked its disk to save `start`.
    is_start_saved: bool,
}

impl<L: Library> LiveNode<L> {
    pub(super) fn start(disk: &LibraryDisk<L::Disk>, setup: &Setup) -> (Self, Vec<Action<L>>) {
        let mut out = Output(Vec::new());
        let mut live = LiveNode {
            library: L::start(&disk.disk, setup, &mut out),
            object: ObjectState::<L>::default(),
            decided: 0,
            waiting: BTreeSet::new(),
            start: disk.starts + 1,
            is_start_saved: false,
        };
        let actions = live.apply_output(out, setup);
        (live, actions)
    }

    /// Returns everything that determines how the node will react. A search treats nodes with equal
    /// fingerprints as one state, even if their inputs differed. Returns `None` if the library
    /// cannot describe its own state.
    pub(super) fn fingerprint(&self) -> Option<impl Hash + Debug + '_> {
        let own = (&self.object, self.decided, &self.waiting);
        let start = (self.start, self.is_start_saved);
        Some((self.library.fingerprint()?, own, start))
    }

    pub(super) fn handle_input(
        &mut self,
        input: &NodeInput<Call<L>>,
        setup: &Setup,
    ) -> Vec<Action<L>> {
        let mut out = Output(Vec::new());
        match input {
            NodeInput::Tick => self.library.on_tick(&mut out),
            NodeInput::Timeout => self.library.on_timeout(&mut out),
            NodeInput::Message(from, bytes) => {
                self.library.on_message(*from, L::read(bytes), &mut out);
            }
            NodeInput::Link(peer, up) => self.library.on_link(*peer, *up, &mut out),
            NodeInput::Request(request, call) => {
                self.waiting.insert(*request);
                let command = Command {
                    by: setup.id,
                    start: self.start,
                    request: *request,
                    call: call.clone(),
                };
                self.library.on_command(command, &mut out);
            }
        }
        let mut actions = self.apply_output(out, setup);
        let is_request = matches!(input, NodeInput::Request(..));
        // Save the number of this start with the first accepted request. That comes before any
        // other action, because those may send or save a command with the number.
        if is_request && !self.is_start_saved && !are_refusals(&actions) {
            self.is_start_saved = true;
            actions.insert(0, Action::Save(LibraryRecord::Start(self.start)));
        }
        actions
    }

    /// Applies the decided commands to the object, and turns the other outputs into actions.
    fn apply_output(&mut self, out: Output<L>, setup: &Setup) -> Vec<Action<L>> {
        let mut actions = Vec::new();
        for event in out.0 {
            match event {
                OutputEvent::Act(action) => {
                    if let Action::Redirect(request, _) | Action::Refuse(request, _) = &action {
                        self.waiting.remove(request);
                    }
                    actions.push(action);
                }
                OutputEvent::Decided(index, command) => {
                    let returned = L::Object::perform_at(&mut self.object, &command.call, setup);
                    self.decided = index;
                    // Only the node that received the request answers it, and not after a restart.
                    let is_own = (command.by, command.start) == (setup.id, self.start);
                    if is_own && self.waiting.remove(&command.request) {
                        actions.push(Action::Answer(command.request, returned));
                    }
                }
                // A snapshot has replaced the log up to `index`. Applying `commands` to a new
                // object gives the object in that snapshot.
                OutputEvent::Restored(index, commands) => {
                    (self.object, self.decided) = (ObjectState::<L>::default(), index);
                    for command in commands {
                        L::Object::perform_at(&mut self.object, &command.call, setup);
                    }
                    // The snapshot does not show which waiting requests took effect, or what they
                    // returned.
                    let waiting = std::mem::take(&mut self.waiting);
                    actions.extend(waiting.into_iter().map(Action::Doubt));
                }
            }
        }
        actions
    }
}

/// The library's data on disk, and the number of the last start in which the node accepted a
/// request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LibraryDisk<D> {
    starts: u64,
    disk: D,
}

/// A record of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LibraryRecord<S> {
    /// The number of a start.
    Start(u64),
    /// A record of the library.
    Disk(S),
}

impl<D: Disk> Disk for LibraryDisk<D> {
    type Saved = LibraryRecord<D::Saved>;

    fn save(&mut self, saved: &Self::Saved) {
        match saved {
            LibraryRecord::Start(number) => self.starts = *number,
            LibraryRecord::Disk(saved) => self.disk.save(saved),
        }
    }
}
