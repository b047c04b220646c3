//! The arguments of `ModelSystem::observe`: an event at a node, and access to the *ghost*, in which
//! the system records past events.

use std::ops::{Deref, DerefMut};
use std::ptr;

use tribunal_machine::{Clock, Machine, NodeId, Outcome};

/// An event that is visible outside a node.
#[derive(Debug)]
pub enum NodeEvent<'a, M: Machine> {
    /// A persist completed, whether or not the machine knows yet. Comes before all other events of
    /// its action; each of several persists is reported.
    Persisted {
        /// The node.
        node: NodeId,
        /// The node's durable state.
        durable: &'a M::Durable,
    },
    /// A node acted, and all its outputs have left. Comes before the messages and answers of that
    /// action.
    Shown {
        /// The node.
        node: NodeId,
        /// The machine before the action, if it was visible then. So it is `None` after a wait for
        /// the disk, and also at a start and after a crash.
        before: Option<&'a M>,
        /// The machine after the action.
        after: &'a M,
        /// The node's clock.
        clock: Clock,
    },
    /// A message left its sender.
    Sent {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The message.
        message: &'a M::Message,
    },
    /// An answer left a node. It may still be lost.
    Answered {
        /// The index of the planned operation.
        operation: usize,
        /// The answer.
        outcome: &'a Outcome<M::Response>,
    },
    /// A node crashed; its recovery is the next event.
    Crashed {
        /// The node.
        node: NodeId,
        /// The state that survived.
        durable: &'a M::Durable,
    },
}

impl<M: Machine> NodeEvent<'_, M> {
    /// Returns true for a `Shown` event whose action has certainly left the state machine
    /// unchanged. Most observers have nothing to do then, and that is the case for half of a
    /// simulation's steps. The test compares addresses, so false does not prove a change.
    pub fn shows_nothing_new(&self) -> bool {
        match *self {
            NodeEvent::Shown { before, after, .. } => before.is_some_and(|it| ptr::eq(it, after)),
            _ => false,
        }
    }
}

/// A copy-on-write reference to a ghost: a search copies the ghost only when it is written.
pub struct Draft<'a, G: Clone>(DraftGhost<'a, G>);

enum DraftGhost<'a, G> {
    /// Nothing was written yet.
    Base(&'a G),
    /// The copy that the first write has made.
    Copy(G),
    /// A ghost that no other state shares, and that needs no copy.
    InPlace { ghost: &'a mut G, is_written: bool },
}

impl<'a, G: Clone> Draft<'a, G> {
    /// Starts from `base`, without a copy.
    pub fn new(base: &'a G) -> Self {
        Draft(DraftGhost::Base(base))
    }

    /// Writes to `ghost` itself.
    pub(crate) fn in_place(ghost: &'a mut G) -> Self {
        let is_written = false;
        Draft(DraftGhost::InPlace { ghost, is_written })
    }

    /// The changed copy, if anything was written.
    pub fn written(self) -> Option<G> {
        match self.0 {
            DraftGhost::Base(_) => None,
            DraftGhost::Copy(copy) => Some(copy),
            DraftGhost::InPlace { ghost, is_written } => is_written.then(|| ghost.clone()),
        }
    }

    pub(crate) fn is_written(&self) -> bool {
        match self.0 {
            DraftGhost::Base(_) => false,
            DraftGhost::Copy(_) => true,
            DraftGhost::InPlace { is_written, .. } => is_written,
        }
    }
}

impl<G: Clone> Deref for Draft<'_, G> {
    type Target = G;
    fn deref(&self) -> &G {
        match &self.0 {
            DraftGhost::Base(base) => base,
            DraftGhost::Copy(copy) => copy,
            DraftGhost::InPlace { ghost, .. } => ghost,
        }
    }
}

impl<G: Clone> DerefMut for Draft<'_, G> {
    fn deref_mut(&mut self) -> &mut G {
        if let DraftGhost::Base(base) = self.0 {
            self.0 = DraftGhost::Copy(base.clone());
        }
        match &mut self.0 {
            DraftGhost::Base(_) => unreachable!("it was just copied"),
            DraftGhost::Copy(copy) => copy,
            DraftGhost::InPlace { ghost, is_written } => {
                *is_written = true;
                ghost
            }
        }
    }
}
