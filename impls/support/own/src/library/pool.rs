//! A cache of the *real nodes* of a third-party consensus library: the library's own values, which
//! cannot be cloned into each state. A search has millions of states and a node takes kilobytes, so
//! only the latest nodes are kept. A state holds a `Ticket` for its node. If the node has been
//! evicted, the state rebuilds it by replaying its inputs.

use std::any::Any;
use std::sync::{Arc, Mutex, PoisonError};

/// The number of nodes in the pool. A depth-first search returns to its latest states, so those are
/// enough.
const CAPACITY: usize = 1 << 12;

type BoxedNode = Box<dyn Any + Send>;

/// A ring of slots. A ticket's slot is its number modulo `CAPACITY`.
struct NodePool {
    next: u64,
    slots: Vec<Option<(u64, BoxedNode)>>,
}

static POOL: Mutex<NodePool> = Mutex::new(NodePool {
    next: 0,
    slots: Vec::new(),
});

/// A handle for finding a node again.
#[derive(Clone)]
pub(super) enum Ticket {
    /// The node is in the pool, until a newer one evicts it.
    Pooled(u64),
    /// The node of a server process. A server records no inputs, so its node cannot be rebuilt, and
    /// is kept outside the pool.
    Own(Arc<Mutex<Option<BoxedNode>>>),
}

impl Ticket {
    pub(super) fn new<T: Send + 'static>(node: T, is_process: bool) -> Ticket {
        match is_process {
            true => Ticket::Own(Arc::new(Mutex::new(Some(Box::new(node))))),
            false => Ticket::Pooled(put(node)),
        }
    }

    /// Takes the node out, unless it was already taken or evicted.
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

    /// Puts back a node that was taken and did not change.
    pub(super) fn give_back<T: Send + 'static>(&self, node: T) {
        match self {
            Ticket::Pooled(ticket) => give_back(*ticket, node),
            Ticket::Own(place) => {
                *place.lock().unwrap_or_else(PoisonError::into_inner) = Some(Box::new(node));
            }
        }
    }
}

/// Adds a node to the pool, which may evict the oldest one. Returns the node's ticket.
fn put<T: Send + 'static>(node: T) -> u64 {
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    let ticket = pool.next;
    pool.next += 1;
    let slot = ticket as usize % CAPACITY;
    if pool.slots.len() <= slot {
        pool.slots.push(None);
    }
    let before = pool.slots[slot].replace((ticket, Box::new(node)));
    // Release the lock before the evicted node is dropped.
    drop(pool);
    drop(before);
    ticket
}

fn take(ticket: u64) -> Option<BoxedNode> {
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    let slot = pool.slots.get_mut(ticket as usize % CAPACITY)?;
    // The slot may hold a newer node by now.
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
