//! A node of the plain model, and the guarantees of its host.

use std::collections::BTreeSet;

use tribunal_machine::{Clock, Context, Gate, Input, Machine, Output, Outputs};

use super::choices::Cases;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Node<M: Machine> {
    pub machine: M,
    pub disk: M::Durable,
    /// The disk writes that have not completed, oldest first.
    pub pending: Vec<Vec<M::Record>>,
    /// The outputs that have not left, each with the number of pending writes that it waits for.
    pub waiting: Vec<(usize, Output<M>)>,
    pub timers: BTreeSet<M::Timer>,
    pub clock: Clock,
    pub is_halted: bool,
}

impl<M: Machine> Node<M> {
    /// Returns the state machine as properties see it; `None` while its outputs wait for the disk.
    pub fn shown(&self) -> Option<&M> {
        self.waiting.is_empty().then_some(&self.machine)
    }

    /// Returns the disk with the oldest `count` pending writes applied.
    pub fn disk_with(&self, count: usize) -> M::Durable {
        let mut disk = self.disk.clone();
        for record in self.pending[..count].iter().flatten() {
            M::apply(&mut disk, record);
        }
        disk
    }
}

/// The host of one node for one step.
pub struct Host<M: Machine> {
    config: M::Config,
    /// True if each disk write completes in the step that requests it.
    is_atomic: bool,
    /// The messages and responses that have left, in order.
    pub left: Vec<Output<M>>,
    pub changes: Vec<(Option<M>, M)>,
    pub cases: Cases,
}

impl<M: Machine> Host<M> {
    pub fn new(config: M::Config, is_atomic: bool, cases: Cases) -> Self {
        Host {
            config,
            is_atomic,
            left: Vec::new(),
            changes: Vec::new(),
            cases,
        }
    }

    /// Starts a node from only the data on its disk.
    pub fn start(&mut self, disk: M::Durable, clock: Clock) -> Node<M> {
        let mut outputs = Outputs::new();
        let config = &self.config;
        let machine =
            (self.cases).during(|| M::recover(Context { config, clock }, &disk, &mut outputs));
        self.changes.push((None, machine.clone()));

        let mut node = Node {
            machine,
            disk,
            pending: Vec::new(),
            waiting: Vec::new(),
            timers: BTreeSet::new(),
            clock,
            is_halted: false,
        };
        self.carry_out(&mut node, outputs);
        node
    }

    pub fn handle(&mut self, node: &mut Node<M>, input: Input<M>) {
        let (before, mut outputs) = (node.machine.clone(), Outputs::new());
        let (config, clock) = (&self.config, node.clock);
        (self.cases).during(|| {
            node.machine
                .step(Context { config, clock }, input, &mut outputs)
        });
        if node.machine != before {
            self.changes.push((Some(before), node.machine.clone()));
        }
        self.carry_out(node, outputs);
    }

    /// Completes the oldest `count` writes. The outputs that waited for them leave, and then the
    /// state machine is notified.
    pub fn complete(&mut self, node: &mut Node<M>, count: usize) {
        node.disk = node.disk_with(count);
        node.pending.drain(..count);

        for (writes, _) in &mut node.waiting {
            *writes = writes.saturating_sub(count);
        }
        while let Some((0, _)) = node.waiting.first() {
            self.left.push(node.waiting.remove(0).1);
        }
        self.handle(node, Input::Persisted(count));
    }

    fn carry_out(&mut self, node: &mut Node<M>, mut outputs: Outputs<M>) {
        for output in outputs.take() {
            match output {
                Output::Persist(records) => node.pending.push(records),
                Output::SetTimer { timer, .. } => _ = node.timers.insert(timer),
                Output::CancelTimer(timer) => _ = node.timers.remove(&timer),
                Output::Send { gate, .. } | Output::Answer { gate, .. } => {
                    let writes = match gate {
                        Gate::Durable => node.pending.len(),
                        Gate::Now => 0,
                    };
                    // No output overtakes another.
                    if writes == 0 && node.waiting.is_empty() {
                        self.left.push(output);
                    } else {
                        node.waiting.push((writes, output));
                    }
                }
            }
        }

        while self.is_atomic && !node.pending.is_empty() {
            self.complete(node, 1);
        }
    }
}
