//! The event loop of a simulation: takes the next event from a queue in virtual time, lets the
//! cluster (`world`) take the matching step, and schedules the consequences.
//!
//! A simulation runs several such loops, each with its own virtual time. The first is the *safety
//! phase*, with faults. The others have no faults, and test that the cluster recovers.
//!
//! | event | time |
//! |---|---|
//! | a message arrives or is lost | after a random delay |
//! | a timer expires | after its span, with jitter; setting it again replaces that |
//! | a disk write completes | after a random delay of the disk, several together |
//! | a client or an operator sends a request, a fault begins | at random intervals |
//! | a clock ticks | at roughly equal intervals, within the drift |
//!
//! `run_until` is the loop. Each event goes through these functions:
//!
//! 1. `apply_faults` delays or drops it, if its node is down or paused, or its link is cut.
//! 2. `handle_event` turns it into a step of the model, and `take_replay_step` takes that step.
//! 3. `follow_up` schedules the consequences: the step's timers, disk writes and messages.
//!
//! The events have their own files: `messages.rs`, `timers.rs` for timers, disks and clocks,
//! `faults.rs`, and `clients.rs`, which also decides when the loop `is_done`. All chances are in
//! thousandths.

mod messages;
mod timers;

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_machine::sorted::{Map, Set};
use tribunal_machine::{ClockUse, NodeId, Span};

use crate::erased::dyn_system::StepEffects;
use crate::state::cluster::AnyCluster;
use crate::state::labels::TimerName;
use crate::state::shared::content_hash;
use crate::steps::action::{ModelStep, ReplayStep};

use super::choices::SimChoice;
use super::clients::{ClientLoad, Requestable};
use super::counts::Counts;
use super::event_queue::{EventQueue, SimEvent};
use super::faults::ActiveFaults;
use super::last_messages::LastMessages;
use super::rng::SimRng;
use super::swarm::{Micros, SwarmConfig};
use super::world::{Refusals, SimCluster, TakenStep};

/// The number of messages in flight beyond which a loop ends. That is a hundred for each operation
/// of the longest simulations, which have about 250.
const IN_FLIGHT_MAX: usize = 25_000;

/// The number of steps between two tests of whether the loop must end early.
const STEPS_BETWEEN_POLLS: u64 = 64;

/// A running cluster, with the virtual time, the scheduled events and the active faults.
pub(super) struct EventLoop {
    pub(super) world: SimCluster,
    /// The delays, probabilities and faults of this simulation, chosen by its seed.
    pub(super) conditions: SwarmConfig,
    pub(super) rng: SimRng,
    pub(super) now: Micros,
    pub(super) events: EventQueue,
    pub(super) faults: ActiveFaults,
    /// The requests that clients send in this loop.
    pub(super) load: ClientLoad,
    /// The cached operations that clients can request. `None` after the clients' history has
    /// changed.
    pub(super) requestable: Option<Requestable>,
    /// The id of each timer's latest setting. An expiry with another id is stale.
    timer_ids: Map<(NodeId, TimerName), u64>,
    /// The number of times that any timer was set, which is also the latest id.
    timers_set: u64,
    /// The nodes for which the end of a disk write is scheduled.
    pub(super) writing: Set<NodeId>,
    /// The scheduled events that tell a node of a change in a *session*, or connection: the node,
    /// its peer, and whether the session is up.
    pub(super) link_events: BTreeSet<(NodeId, NodeId, bool)>,
    pub(super) counts: Counts,
    /// A digest of every action's time, kind and node, which shows that a seed repeats exactly.
    pub(super) digest: u64,
    pub(super) record: RunRecord,
}

/// The record that a simulation keeps of its steps. Usually all fields are `None`, and nothing is
/// recorded. A simulation that fails is simply repeated, with a record.
#[derive(Clone, Default)]
pub(super) struct RunRecord {
    /// The steps, for a counterexample.
    pub(super) taken: Option<Vec<SimChoice>>,
    /// A line of text for each event, for `--events`.
    pub(super) lines: Option<Vec<String>>,
    /// The last messages, for the report of a cluster that makes no progress.
    pub(super) messages: Option<LastMessages>,
}

impl EventLoop {
    /// Continues from the state of `world`, and schedules everything that is in progress again.
    pub(super) fn new(
        world: SimCluster,
        conditions: SwarmConfig,
        rng: SimRng,
        load: ClientLoad,
    ) -> Self {
        let mut event_loop = EventLoop::without_events(world, conditions, rng, load);
        event_loop.schedule_everything();
        event_loop
    }

    fn without_events(
        world: SimCluster,
        conditions: SwarmConfig,
        rng: SimRng,
        load: ClientLoad,
    ) -> Self {
        let nodes = world.state.size();
        EventLoop {
            world,
            conditions,
            rng,
            now: 0,
            events: EventQueue::default(),
            faults: ActiveFaults::none(nodes),
            load,
            requestable: None,
            timer_ids: Map::default(),
            timers_set: 0,
            writing: Set::default(),
            link_events: BTreeSet::new(),
            counts: Counts::default(),
            digest: 0,
            record: RunRecord::default(),
        }
    }

    /// Returns a copy of the safety phase, which the caller can end and heal while the original
    /// goes on. In the copy, crashed nodes are still down. It has no other faults, and no scheduled
    /// events.
    pub(super) fn fork(&self, rng: SimRng) -> Self {
        let (world, conditions) = (self.world.fork(), self.conditions.clone());
        let mut fork = EventLoop::without_events(world, conditions, rng, ClientLoad::Random);
        fork.now = self.now;
        fork.faults = self.faults.only_crashes();
        fork.record = self.record.clone();
        fork
    }

    /// Begins the loop again from the present state, without any fault.
    pub(super) fn restart_clock(&mut self) {
        (self.now, self.events) = (0, EventQueue::default());
        self.faults = ActiveFaults::none(self.world.state.size());
        self.writing = Set::default();
        self.link_events.clear();
        self.schedule_everything();
    }

    /// Schedules the timers, disk writes, ticks and messages of the current state, and the first
    /// request and fault.
    fn schedule_everything(&mut self) {
        for node in self.world.state.nodes() {
            let timers = self.world.state.node(node).timers.clone();
            for timer in timers.iter().map(|timer| timer.name) {
                let span = self.world.spans.get(&(node, timer)).copied();
                self.set_timer(node, timer, Some(span.unwrap_or(Span::Election)));
            }
            self.schedule_disk(node);
            if matches!(self.world.model.clock, ClockUse::BoundedDrift { .. }) {
                self.schedule_tick(node);
            }
        }

        self.schedule_in_flight();
        self.schedule_link_events();
        self.events.push(self.now, SimEvent::Request);
        if self.conditions.administer_every > 0 {
            self.events.push(self.now, SimEvent::Administer);
        }
        if !self.conditions.faults.is_empty() {
            // The first fault may come immediately, since much is decided early.
            let first = self.rng.between(0, self.conditions.fault_every);
            self.events.push(self.now + first, SimEvent::Fault);
        }
    }

    /// Runs until the loop ends. Returns false if `stopped`.
    pub(super) fn run_to_end(&mut self, stopped: &dyn Fn() -> bool) -> bool {
        self.run_until(self.conditions.steps, self.conditions.duration, stopped)
    }

    /// Runs for at most this many steps and this much time, both since the start of the loop.
    /// Returns false if `stopped`, which says that this simulation is no longer needed.
    pub(super) fn run_until(
        &mut self,
        steps: u64,
        time: Micros,
        stopped: &dyn Fn() -> bool,
    ) -> bool {
        let began = self.now;
        self.make_choices();
        while self.world.broken.is_none() && self.counts.steps < steps && !self.is_done() {
            if self.counts.steps.is_multiple_of(STEPS_BETWEEN_POLLS) {
                if stopped() {
                    return false;
                }
                if self.is_flooded() {
                    break;
                }
            }
            let Some((at, event)) = self.events.pop_until(time) else {
                break;
            };
            self.now = at;
            self.handle_event(event);
        }
        self.counts.virtual_micros += self.now - began;
        true
    }

    /// Returns whether messages have multiplied so much that virtual time hardly passes.
    pub(super) fn is_flooded(&self) -> bool {
        self.world.state.network.len() > IN_FLIGHT_MAX
    }

    fn handle_event(&mut self, event: SimEvent) {
        let Some(event) = self.apply_faults(event) else {
            return;
        };
        match event {
            SimEvent::Arrive(envelope) => self.arrive(envelope),
            SimEvent::Lose(envelope) => _ = self.take_replay_step(ReplayStep::Lose(envelope)),
            SimEvent::Lane { from, to } => self.arrive_in_order(from, to),
            SimEvent::Link(node, peer, up) => {
                self.link_events.remove(&(node, peer, up));
                self.take_step(ModelStep::Tell { node, peer, up });
            }
            SimEvent::Expire(node, timer, id) => {
                // Ignore the expiry if the timer was cancelled or set again.
                if self.timer_ids.get(&(node, timer)) == Some(&id) {
                    self.expire(node, timer, id);
                }
            }
            SimEvent::Disk(node) => self.complete_write(node),
            SimEvent::Tick(node) => {
                self.schedule_tick(node);
                self.take_step(ModelStep::Tick { node });
            }
            SimEvent::Request => self.send_request(),
            SimEvent::Administer => self.administer(),
            SimEvent::Fault => {
                self.schedule_fault();
                self.inject_fault();
            }
            SimEvent::Resume(node) => self.resume_node(node),
            SimEvent::Heal => self.heal_partition(),
        }
    }

    /// Like `take_replay_step`, for a step that involves no message.
    pub(super) fn take_step(&mut self, step: ModelStep) -> bool {
        self.take_replay_step(ReplayStep::Step(step))
    }

    /// Takes a step if possible, and schedules its consequences. Returns whether the step had an
    /// effect: it changed its node, produced an output, or violated a property.
    ///
    /// A `ReplayStep` names a message by its content, and not by its place in the network. So it
    /// stays valid while its event waits in the queue.
    pub(super) fn take_replay_step(&mut self, step: ReplayStep) -> bool {
        if self.world.broken.is_some() {
            return false;
        }
        // A line for `--events` describes the step in the state before it.
        let records_lines = self.record.lines.is_some();
        let before = records_lines.then(|| self.world.state.clone());

        self.world.refusals = self.treatment_of_refusals();
        let loses_answers = &mut || self.rng.chance(self.conditions.answer_loss);
        let Some(taken) = self.world.take(&step, loses_answers) else {
            return false;
        };

        self.record_step(before, (step, taken.answer_lost));
        self.follow_up(taken)
    }

    /// Decides what happens if a node refuses a request at once, as a follower does.
    fn treatment_of_refusals(&self) -> Refusals {
        // In some simulations the operation fails. That uses up one of a fixed number of
        // operations, and later loops need theirs. So only the safety phase allows it. That phase
        // and its forks are the only loops with random clients.
        let is_safety_phase = matches!(self.load, ClientLoad::Random);
        if is_safety_phase && self.conditions.counts_refusals {
            return Refusals::FailOperation;
        }
        Refusals::CountAsNotSent
    }

    /// Counts a step that was just taken, and schedules its consequences. Returns whether the step
    /// had an effect.
    pub(super) fn follow_up(&mut self, taken: TakenStep) -> bool {
        self.count_step(taken);
        if self.world.broken.is_some() {
            return true;
        }

        if let Some(messages) = &mut self.record.messages {
            messages.note_sent(&self.world.model, self.now, &self.world.effects);
        }
        self.inform_clients(taken);

        // A consequence may be another step, which would overwrite the effects. So move them out
        // meanwhile.
        let effects = std::mem::take(&mut self.world.effects);
        self.schedule_consequences(taken.step, &effects);
        let has_effect = !effects.is_no_op();
        self.world.effects = effects;
        self.make_choices();
        has_effect
    }

    /// Makes a random decision for one *undecided* node: a node in the middle of its step, which
    /// waits for a nondeterministic choice such as a vote. That is a step, whose `follow_up` calls
    /// this again, so in the end no node is undecided.
    pub(super) fn make_choices(&mut self) {
        if let Some(node) = self.world.model.undecided_node(&self.world.state) {
            let last = self.world.state.node(node).choice.cases - 1;
            let case = self.rng.between(0, last.into()) as u8;
            self.take_step(ModelStep::Choose { node, case });
        }
    }

    fn count_step(&mut self, taken: TakenStep) {
        let kind = taken.step.kind(taken.answer_lost);
        self.counts.count_action(kind);
        let node = taken.step.node().map_or(0, |node| node.0);
        self.digest = content_hash(self.digest, &(self.now, kind as u8, node));
    }

    fn record_step(&mut self, before: Option<AnyCluster>, choice: SimChoice) {
        if let Some(before) = before {
            let model = &self.world.model;
            let action = model.chosen_action(&before, &choice);
            let text = model.describe_action(&before, &action.expect("it was just taken"));
            self.record_line(&text);
        }
        if let Some(taken) = &mut self.record.taken {
            taken.push(choice);
        }
    }

    pub(super) fn record_line(&mut self, text: &str) {
        if let Some(lines) = &mut self.record.lines {
            lines.push(format!("{:?}: {text}", Duration::from_micros(self.now)));
        }
    }

    fn schedule_consequences(&mut self, step: ModelStep, effects: &StepEffects) {
        if let Some(node) = step.node() {
            if matches!(step, ModelStep::Crash { .. }) {
                self.timer_ids.retain(|(other, _), _| *other != node);
            }
            for (timer, span) in &effects.timers {
                self.set_timer(node, *timer, *span);
            }
            self.schedule_disk(node);
            // Sometimes crash the node while its writes are pending.
            self.crash_amid_writes(node);
        }
        for envelope in effects.sent() {
            self.schedule_message(envelope);
        }
        use ModelStep::{Break, Crash, Tell};
        if let Tell { .. } | Break { .. } | Crash { .. } = step {
            self.schedule_link_events();
        }
        if let Some(node) = step.node() {
            self.crash_amid_sends(node, effects);
        }
    }

    fn schedule_fault(&mut self) {
        let every = self.conditions.fault_every;
        let next = self.now + self.rng.between(every / 2, every * 3 / 2);
        self.events.push(next, SimEvent::Fault);
    }
}
