//! The nodes that are at hand. A search has millions of states, and a node takes kilobytes.

use std::any::Any;
use std::sync::{Arc, Mutex, PoisonError};

/// A depth-first search returns to its latest states.
const CAPACITY: usize = 1 << 12;

type BoxedNode = Box<dyn Any + Send>;

struct NodePool {
    next: u64,
    slots: Vec<Option<(u64, BoxedNode)>>,
}

static POOL: Mutex<NodePool> = Mutex::new(NodePool {
    next: 0,
    slots: Vec::new(),
});

/// The place of a node.
#[derive(Clone)]
pub(super) enum Ticket {
    /// In the pool, until it has to make room.
    Pooled(u64),
    /// The node of a process cannot be made again, so it has a place of its own.
    Own(Arc<Mutex<Option<BoxedNode>>>),
}

impl Ticket {
    pub(super) fn new<T: Send + 'static>(node: T, is_process: bool) -> Ticket {
        match is_process {
            true => Ticket::Own(Arc::new(Mutex::new(Some(Box::new(node))))),
            false => Ticket::Pooled(put(node)),
        }
    }

    /// Returns the node, unless it was taken before or had to make room.
    pub(super) fn take<T: 'static>(&self) -> Option<T> {
        let node = match self {
            Ticket::Pooled(ticket) => take(*ticket)?,
            Ticket::Own(place) => place
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .take()?,
        };
        node.downcast().ok().map(|node| *node)
    }

    pub(super) fn is_same(&self, other: &Ticket) -> bool {
        match (self, other) {
            (Ticket::Pooled(one), Ticket::Pooled(other)) => one == other,
            (Ticket::Own(one), Ticket::Own(other)) => Arc::ptr_eq(one, other),
            _ => false,
        }
    }

    /// Gives a node back that was taken and did not change.
    pub(super) fn give_back<T: Send + 'static>(&self, node: T) {
        match self {
            Ticket::Pooled(ticket) => give_back(*ticket, node),
            Ticket::Own(place) => {
                *place.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(node));
            }
        }
    }
}

/// Keeps a node for a while, and returns its ticket.
fn put<T: Send + 'static>(node: T) -> u64 {
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    let ticket = pool.next;
    pool.next += 1;
    let slot = ticket as usize % CAPACITY;
    if pool.slots.len() <= slot {
        pool.slots.push(None);
    }
    let before = pool.slots[slot].replace((ticket, Box::new(node)));
    drop(pool);
    drop(before);
    ticket
}

fn take(ticket: u64) -> Option<BoxedNode> {
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    let slot = pool.slots.get_mut(ticket as usize % CAPACITY)?;
    let (_, node) = slot.take_if(|(of, _)| *of == ticket)?;
    Some(node)
}

fn give_back<T: Send + 'static>(ticket: u64, node: T) {
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(slot) = pool.slots.get_mut(ticket as usize % CAPACITY)
        && slot.is_none()
    {
        *slot = Some((ticket, Box::new(node)));
    }
}
