//! The nodes that are at hand. A search has millions of states, and a node takes kilobytes.

use std::any::Any;
use std::sync::{Mutex, PoisonError};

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

/// Keeps a node for a while, and returns its ticket.
pub(super) fn put<T: Send + 'static>(node: T) -> u64 {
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

/// Returns the node with this ticket, unless it was taken before or had to make room.
pub(super) fn take<T: 'static>(ticket: u64) -> Option<T> {
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    let slot = pool.slots.get_mut(ticket as usize % CAPACITY)?;
    let (_, node) = slot.take_if(|(of, _)| *of == ticket)?;
    node.downcast().ok().map(|node| *node)
}

/// Gives a node back that was taken and did not change.
pub(super) fn give_back<T: Send + 'static>(ticket: u64, node: T) {
    let mut pool = POOL.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(slot) = pool.slots.get_mut(ticket as usize % CAPACITY)
        && slot.is_none()
    {
        *slot = Some((ticket, Box::new(node)));
    }
}
