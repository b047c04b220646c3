//! The states that wait to be expanded in `compact`, Tribunal's own search engine. *Frontier* has
//! its usual meaning from graph search here.
//!
//! Each thread searches depth first, with its own `WorkStack`. A state has no pointer to its
//! predecessor. The stack instead keeps one *trail*, the fingerprints from the initial state to the
//! state that is being expanded, and each waiting state has only its depth:
//!
//! ```text
//!   A           trail     A, C
//!  / \          waiting   B (depth 2), D (depth 3)
//! B   C
//!     |         Taking B later cuts the trail back to A, and appends B.
//!     D
//! ```
//!
//! A thread without work waits at the shared `Frontier`. A busy thread then gives away the older
//! half of its stack. Those states are the nearest to the root, so they have the most work below
//! them.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::{Condvar, Mutex};
use serde::{Deserialize, Serialize};

use super::StateHash;

/// The fingerprints on the path to a state, including its own.
pub(super) type HashPath = Vec<u64>;

/// One thread's waiting states, with the path that led to them.
pub(super) struct WorkStack<S> {
    waiting: Vec<PendingState<S>>,
    /// The path to the last taken state. It contains the predecessors of all waiting states.
    trail: HashPath,
}

/// A stack in a checkpoint. It has only fingerprints, from which `restore` computes the states.
#[derive(Serialize, Deserialize)]
pub(super) struct SavedStack {
    pub(super) trail: HashPath,
    /// The depth and the fingerprint of each state.
    pub(super) waiting: Vec<(usize, u64)>,
}

struct PendingState<S> {
    state: S,
    hash: StateHash,
    /// The number of states on the path to this one, including itself.
    depth: usize,
}

impl<S> WorkStack<S> {
    pub(super) fn new() -> Self {
        WorkStack {
            waiting: Vec::new(),
            trail: HashPath::new(),
        }
    }

    /// Adds a successor of the state that was taken last, or an initial state to a new stack.
    pub(super) fn push(&mut self, state: S, hash: StateHash) {
        let depth = self.trail.len() + 1;
        self.waiting.push(PendingState { state, hash, depth });
    }

    /// Takes the newest waiting state, and makes the trail end in it.
    pub(super) fn take(&mut self) -> Option<(S, StateHash)> {
        let PendingState { state, hash, depth } = self.waiting.pop()?;
        // Backtrack to the state's predecessor.
        self.trail.truncate(depth - 1);
        // `hash.all` is the fingerprint: the hash of the whole state.
        self.trail.push(hash.all);
        Some((state, hash))
    }

    /// Undoes `take`.
    pub(super) fn put_back(&mut self, state: S, hash: StateHash) {
        self.trail.pop();
        self.push(state, hash);
    }

    pub(super) fn trail(&self) -> &HashPath {
        &self.trail
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn save(&self) -> SavedStack {
        let waiting = self.waiting.iter();
        SavedStack {
            trail: self.trail.clone(),
            waiting: waiting.map(|it| (it.depth, it.hash.all)).collect(),
        }
    }

    /// Rebuilds a saved stack, or returns `None` if one of its states cannot be found.
    ///
    /// `find_successor(state, fingerprint)` returns the successor of `state` that has this
    /// fingerprint. With `None` for `state`, it looks for an initial state.
    pub(super) fn restore(
        saved: &SavedStack,
        mut find_successor: impl FnMut(Option<&(S, StateHash)>, u64) -> Option<(S, StateHash)>,
    ) -> Option<Self> {
        let mut stack = WorkStack::new();
        let mut end_of_trail = None;
        for (depth, hash) in &saved.waiting {
            // Replay the trail up to this state's predecessor. Depths never decrease along the
            // stack.
            while stack.trail.len() + 1 < *depth {
                let next = *saved.trail.get(stack.trail.len())?;
                end_of_trail = Some(find_successor(end_of_trail.as_ref(), next)?);
                stack.trail.push(next);
            }
            let (state, hash) = find_successor(end_of_trail.as_ref(), *hash)?;
            stack.push(state, hash);
        }
        Some(stack)
    }

    /// Removes the older half of the waiting states, and returns it as a stack of its own.
    fn older_half(&mut self) -> Self {
        let half = self.waiting.len() / 2;
        WorkStack {
            waiting: self.waiting.drain(..half).collect(),
            trail: self.trail.clone(),
        }
    }
}

/// The stacks that threads have offered to each other.
pub(super) struct Frontier<S> {
    pool: Mutex<WorkPool<S>>,
    /// Wakes the waiting threads when a stack arrives, or when the search may be over.
    changed: Condvar,
    /// The number of threads that wait for a stack, minus the available stacks. Busy threads read
    /// this often, so it is kept outside the lock.
    wanted: AtomicUsize,
}

struct WorkPool<S> {
    stacks: Vec<WorkStack<S>>,
    /// The number of threads that have no stack.
    idle: usize,
    /// The number of threads that have not ended.
    threads: usize,
}

impl<S> Frontier<S> {
    pub(super) fn new(threads: usize, stacks: Vec<WorkStack<S>>) -> Self {
        let pool = WorkPool {
            stacks,
            idle: 0,
            threads,
        };
        Frontier {
            pool: Mutex::new(pool),
            changed: Condvar::new(),
            wanted: AtomicUsize::new(0),
        }
    }

    pub(super) fn put(&self, stack: WorkStack<S>) {
        let mut pool = self.pool.lock();
        pool.stacks.push(stack);
        self.update_wanted(&pool);
        self.changed.notify_one();
    }

    /// Gives away the older half of a stack, if another thread is waiting for work.
    pub(super) fn share(&self, stack: &mut WorkStack<S>) {
        if self.wanted.load(Ordering::Relaxed) > 0 && stack.waiting.len() > 1 {
            self.put(stack.older_half());
        }
    }

    /// Waits for a stack. Returns `None` once all threads wait.
    pub(super) fn take(&self) -> Option<WorkStack<S>> {
        let mut pool = self.pool.lock();
        pool.idle += 1;
        loop {
            if let Some(stack) = pool.stacks.pop() {
                pool.idle -= 1;
                self.update_wanted(&pool);
                return Some(stack);
            }
            // No thread is left that could offer more work.
            if pool.idle >= pool.threads {
                self.changed.notify_all();
                return None;
            }
            self.update_wanted(&pool);
            self.changed.wait(&mut pool);
        }
    }

    /// Removes a thread that has ended, so that the others do not wait for it.
    pub(super) fn leave(&self) {
        self.pool.lock().threads -= 1;
        self.changed.notify_all();
    }

    /// Returns the stacks that interrupted threads have put back, for a checkpoint.
    pub(super) fn into_stacks(self) -> Vec<WorkStack<S>> {
        self.pool.into_inner().stacks
    }

    fn update_wanted(&self, pool: &WorkPool<S>) {
        let wanted = pool.idle.saturating_sub(pool.stacks.len());
        self.wanted.store(wanted, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(all: u64) -> StateHash {
        StateHash { core: 0, all }
    }

    #[test]
    fn a_state_knows_what_led_to_it_also_on_another_stack() {
        let mut stack = WorkStack::new();
        stack.push("root", hash(1));
        stack.take();
        stack.push("left", hash(2));
        stack.push("right", hash(3));
        stack.take();
        stack.push("far right", hash(4));
        let mut other = stack.older_half();
        assert_eq!(stack.take(), Some(("far right", hash(4))));
        assert_eq!(stack.trail(), &[1, 3, 4]);
        assert_eq!(stack.take(), None);
        assert_eq!(other.take(), Some(("left", hash(2))));
        assert_eq!(other.trail(), &[1, 2]);
    }

    #[test]
    fn threads_end_when_all_of_them_wait() {
        let mut stack = WorkStack::new();
        stack.push((), hash(1));
        let frontier = Frontier::new(3, vec![stack]);
        let taken = std::thread::scope(|scope| {
            // One thread ends by itself, and the others do not wait for it.
            scope.spawn(|| frontier.leave());
            let taking = || std::iter::from_fn(|| frontier.take()).count();
            let threads = [(); 2].map(|()| scope.spawn(taking));
            threads.map(|thread| thread.join().expect("no panic"))
        });
        assert_eq!(taken[0] + taken[1], 1);
    }
}
