//! The gate holds back a node's outputs until the persists (writes to disk) before them are
//! durable.
//!
//! All protocol proofs depend on this one promise. The gate is therefore separate from messages,
//! sockets and files, and can be tested on its own. A *frame* is a batch of persists that is
//! written and synced together.
//!
//! ```text
//!   push ──> [ held outputs, in order ] ──pop──> peers, clients
//!                 each: how many persists must be durable first
//!   persist ──> [ pending persists ] ──take_frame──> disk, one frame at a time
//!                                    <─frame_durable─
//! ```
//!
//! The order covers the whole node, not each destination: an output that needs no persist still
//! waits for its turn.

use std::collections::VecDeque;

use tribunal_machine::Gate;

use super::Mutant;

/// Holds outputs of type `T` until the persists of type `P` that they wait for are durable.
#[derive(Debug)]
pub struct OutputGate<P, T> {
    held: VecDeque<HeldOutput<T>>,
    /// The persists that are not yet in a frame, oldest first.
    pending: VecDeque<P>,
    /// The number of persists in the frame in flight; 0 without a frame.
    in_flight: usize,
    /// The total number of requested persists; `durable` counts those that are durable.
    requested: u64,
    durable: u64,
    /// The total number of outputs; `released` counts those that have left.
    pushed: u64,
    released: u64,
    /// True if persists in flight count as durable, which is a seeded bug.
    trusts_in_flight: bool,
}

/// A position in the order of persists and outputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GateMark {
    requested: u64,
    pushed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReleasedOutput<T> {
    pub output: T,
    /// True if the output left while an earlier persist was not yet durable.
    pub early: bool,
}

#[derive(Debug)]
struct HeldOutput<T> {
    /// The number of persists that must be durable before the output may leave.
    waits_for: u64,
    /// The number of persists that were requested before the output.
    after: u64,
    output: T,
}

impl<P, T> OutputGate<P, T> {
    pub fn new(mutant: Option<Mutant>) -> Self {
        OutputGate {
            held: VecDeque::new(),
            pending: VecDeque::new(),
            in_flight: 0,
            requested: 0,
            durable: 0,
            pushed: 0,
            released: 0,
            trusts_in_flight: mutant == Some(Mutant::OutputsBeforeSync),
        }
    }

    /// Adds a persist: one atomic batch of records.
    pub fn persist(&mut self, persist: P) {
        self.requested += 1;
        self.pending.push_back(persist);
    }

    pub fn push(&mut self, output: T, gate: Gate) {
        let waits_for = match gate {
            Gate::Durable => self.requested,
            Gate::Now => 0,
        };
        self.pushed += 1;
        let after = self.requested;
        self.held.push_back(HeldOutput {
            waits_for,
            after,
            output,
        });
    }

    /// Releases the oldest held output, if the persists that it waits for are durable.
    pub fn pop(&mut self) -> Option<ReleasedOutput<T>> {
        let next = self.held.front()?;
        let trusted = match self.trusts_in_flight {
            true => self.in_flight as u64,
            false => 0,
        };
        if next.waits_for > self.durable + trusted {
            return None;
        }
        self.released += 1;
        let durable = self.durable;
        self.held.pop_front().map(|held| ReleasedOutput {
            early: held.after > durable,
            output: held.output,
        })
    }

    pub fn mark(&self) -> GateMark {
        GateMark {
            requested: self.requested,
            pushed: self.pushed,
        }
    }

    /// Returns whether all persists before `mark` are durable, and all outputs before it have left.
    pub fn has_passed(&self, mark: GateMark) -> bool {
        self.durable >= mark.requested && self.released >= mark.pushed
    }

    /// Takes the persists of the next frame, oldest first. Returns `None` while a frame is in
    /// flight, or if none is pending.
    pub fn take_frame(&mut self, count_max: usize) -> Option<Vec<P>> {
        if self.in_flight > 0 || self.pending.is_empty() {
            return None;
        }
        self.in_flight = self.pending.len().min(count_max.max(1));
        Some(self.pending.drain(..self.in_flight).collect())
    }

    /// The number of persists that no frame has taken.
    pub fn waiting(&self) -> usize {
        self.pending.len()
    }

    /// Marks the frame in flight as durable, and returns the number of its persists.
    pub fn frame_durable(&mut self) -> usize {
        let count = std::mem::take(&mut self.in_flight);
        self.durable += count as u64;
        count
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    type Gate1 = OutputGate<Vec<u32>, u32>;

    const NOTHING: [u32; 0] = [];

    fn leave(gate: &mut Gate1) -> Vec<u32> {
        std::iter::from_fn(|| gate.pop())
            .map(|left| left.output)
            .collect()
    }

    #[test]
    fn an_output_waits_for_every_persist_before_it() {
        let mut gate = Gate1::new(None);
        gate.persist(vec![1]);
        gate.push(10, Gate::Durable);
        assert_eq!(leave(&mut gate), NOTHING);
        assert_eq!(gate.take_frame(9), Some(vec![vec![1]]));
        assert_eq!(leave(&mut gate), NOTHING, "written is not yet durable");
        assert_eq!(gate.frame_durable(), 1);
        assert_eq!(leave(&mut gate), [10]);
    }

    #[test]
    fn an_output_before_the_persist_does_not_wait_for_it() {
        let mut gate = Gate1::new(None);
        gate.push(10, Gate::Durable);
        gate.persist(vec![1]);
        assert_eq!(leave(&mut gate), [10]);
    }

    #[test]
    fn now_waits_for_no_persist_but_overtakes_nothing() {
        let mut gate = Gate1::new(None);
        gate.persist(vec![1]);
        gate.push(10, Gate::Now);
        gate.push(11, Gate::Durable);
        gate.push(12, Gate::Now);
        assert_eq!(leave(&mut gate), [10]);
        gate.take_frame(9);
        gate.frame_durable();
        assert_eq!(leave(&mut gate), [11, 12]);
    }

    #[test]
    fn one_frame_is_in_flight_and_the_next_carries_what_gathered() {
        let mut gate = Gate1::new(None);
        gate.persist(vec![1]);
        assert_eq!(gate.take_frame(9), Some(vec![vec![1]]));
        gate.persist(vec![2, 3]);
        gate.push(20, Gate::Durable);
        gate.persist(vec![4]);
        assert_eq!(gate.take_frame(9), None);
        assert_eq!(gate.frame_durable(), 1);
        assert_eq!(leave(&mut gate), NOTHING);
        assert_eq!(gate.take_frame(1), Some(vec![vec![2, 3]]));
        assert_eq!(gate.frame_durable(), 1);
        assert_eq!(leave(&mut gate), [20]);
        assert_eq!(gate.take_frame(9), Some(vec![vec![4]]));
    }

    #[test]
    fn a_moment_has_passed_when_all_before_it_is_durable_and_has_left() {
        let mut gate = Gate1::new(None);
        assert!(gate.has_passed(gate.mark()));
        gate.push(10, Gate::Now);
        gate.persist(vec![1]);
        let moment = gate.mark();
        gate.push(11, Gate::Now);
        gate.pop();
        assert!(!gate.has_passed(moment), "the persist is not durable");
        gate.take_frame(9);
        gate.frame_durable();
        assert!(gate.has_passed(moment));
        assert!(!gate.has_passed(gate.mark()), "11 has not left");
    }

    /// Compares the gate with its promise, restated as plainly as possible.
    #[test]
    fn random_traffic_keeps_order_and_never_outruns_the_disk() {
        for seed in 0..200 {
            random_traffic(seed);
        }
    }

    fn random_traffic(seed: u64) {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut gate = Gate1::new(None);
        let (mut asked, mut durable) = (0_usize, 0_usize);
        // For each output, in order: the number of persists that it waits for.
        let mut before: Vec<usize> = Vec::new();
        // For each output: the number of persists before it, whether it waits for them or not.
        let mut stood: Vec<usize> = Vec::new();
        let mut left = 0;
        for _ in 0..300 {
            match random.random_range(0..5) {
                0 => {
                    gate.persist(vec![asked as u32]);
                    asked += 1;
                }
                1 => {
                    let waits = random.random_range(0..2) == 0;
                    gate.push(
                        before.len() as u32,
                        if waits { Gate::Durable } else { Gate::Now },
                    );
                    before.push(if waits { asked } else { 0 });
                    stood.push(asked);
                }
                2 => {
                    let frame = gate.take_frame(random.random_range(1..4));
                    for (place, records) in frame.into_iter().flatten().enumerate() {
                        assert_eq!(records[0] as usize, durable + place, "seed {seed}: order");
                    }
                }
                3 => durable += gate.frame_durable(),
                _ => {
                    for ReleasedOutput { output, early } in std::iter::from_fn(|| gate.pop()) {
                        assert_eq!(output as usize, left, "seed {seed}: outputs out of order");
                        assert!(before[left] <= durable, "seed {seed}: left too early");
                        assert_eq!(early, stood[left] > durable, "seed {seed}: said when");
                        left += 1;
                    }
                    let next = before.get(left);
                    assert!(
                        next.is_none_or(|n| *n > durable),
                        "seed {seed}: held too long"
                    );
                }
            }
        }
    }
}
