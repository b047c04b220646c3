//! Injects faults into a simulation, and applies their effects to events until they are healed.
//!
//! A network is either a *bag* of unordered messages, or has *sessions*: connections like those of
//! TCP, with an ordered *lane* in each direction. The event `Arrive` delivers a message of a bag,
//! and `Lane` the next message of a lane. `Link` tells a node that a session is up or down. All
//! chances are in thousandths.
//!
//! The model has a single step for a crash with its restart, and knows no time in between. So a
//! killed node is first only marked as `Down`, and keeps its state. The step is taken when the node
//! returns. Meanwhile, `apply_faults` keeps all events from it:
//!
//! | the node or link is | a message to it |
//! |---|---|
//! | down or gone | is lost |
//! | paused | waits |
//! | cut by a partition | is lost, or waits for the heal |
//!
//! Reliable links resend their messages, so with them a message also waits for a node that is down,
//! and for the heal of every partition.
//!
//! A node can crash between two messages of one step. Its sessions break either at once or when it
//! restarts.
//!
//! The tests of recovery, which follow the faults, also take nodes and links away: with `isolate`,
//! `sever` and `mark_gone`. That is part of their setup, so reports do not count it as a fault.

use std::collections::BTreeSet;

use smallvec::SmallVec;
use tribunal_machine::NodeId;
use tribunal_machine::quorum::majority;

use crate::erased::dyn_system::StepEffects;
use crate::steps::action::{ModelStep, ReplayStep};

use super::event_loop::EventLoop;
use super::event_queue::SimEvent;
use super::swarm::Fault;

/// The chance that a crashed node restarts at once, before any peer notices.
const INSTANT_RESTART_CHANCE: u64 = 300;
/// The chance that only the process of a crashed node dies, so that its peers see their sessions
/// break. Otherwise the whole host is dead, and they notice nothing.
const PROCESS_ONLY_CHANCE: u64 = 700;

/// The faults that are in force: the outage of each node, and the cut links.
pub(super) struct ActiveFaults {
    outages: Vec<Option<NodeOutage>>,
    /// The cut links, each from a sender to a receiver.
    cut: BTreeSet<(NodeId, NodeId)>,
    /// The events that the cut links hold back, or `None` if the links drop them.
    held: Option<Vec<SimEvent>>,
    /// True once the current partition has been counted as effective, at the first event that it
    /// blocks. `isolate` and `sever` set it in advance, so that their cuts are never counted.
    is_effect_counted: bool,
    /// True after `sever`: the cut links also keep new sessions from coming up.
    is_severed: bool,
}

enum NodeOutage {
    /// The node has crashed, and will restart. With `damaged`, it will find its disk damaged.
    Down { damaged: bool },
    /// The node is paused, with the events that wait for it.
    Paused(Vec<SimEvent>),
    /// The node never returns.
    Gone,
}

impl ActiveFaults {
    pub(super) fn none(nodes: usize) -> Self {
        ActiveFaults {
            outages: (0..nodes).map(|_| None).collect(),
            cut: BTreeSet::new(),
            held: None,
            is_effect_counted: false,
            is_severed: false,
        }
    }

    /// Returns a copy in which the same nodes are down, without any other fault. A test of recovery
    /// begins with it, and then restarts the nodes that it heals.
    pub(super) fn only_crashes(&self) -> Self {
        let mut copy = ActiveFaults::none(self.outages.len());
        for (copied, outage) in copy.outages.iter_mut().zip(&self.outages) {
            if let Some(NodeOutage::Down { damaged }) = *outage {
                *copied = Some(NodeOutage::Down { damaged });
            }
        }
        copy
    }

    fn outage(&mut self, node: NodeId) -> &mut Option<NodeOutage> {
        &mut self.outages[usize::from(node.0) - 1]
    }

    pub(super) fn is_out(&self, node: NodeId) -> bool {
        self.outages[usize::from(node.0) - 1].is_some()
    }

    /// Cuts all links of a node, which keeps running.
    pub(super) fn isolate(&mut self, node: NodeId) {
        for other in (1..=self.outages.len() as u8)
            .map(NodeId)
            .filter(|it| *it != node)
        {
            self.cut.extend([(node, other), (other, node)]);
        }
        self.is_effect_counted = true;
    }

    /// Cuts a link in both directions, for good.
    pub(super) fn sever(&mut self, one: NodeId, other: NodeId) {
        self.cut.extend([(one, other), (other, one)]);
        self.is_severed = true;
        self.is_effect_counted = true;
    }

    /// Takes a node out of the cluster for good.
    pub(super) fn mark_gone(&mut self, node: NodeId) {
        *self.outage(node) = Some(NodeOutage::Gone);
    }
}

impl EventLoop {
    /// Returns the event if it can happen. Otherwise a fault delays or drops it.
    pub(super) fn apply_faults(&mut self, event: SimEvent) -> Option<SimEvent> {
        let Some(node) = event.node() else {
            return Some(event);
        };
        let is_resent = self.world.has_reliable_links() && event.link().is_some();
        match self.faults.outage(node) {
            Some(NodeOutage::Paused(waiting)) => {
                waiting.push(event);
                return None;
            }
            // Reliable links try again later, here after one election timeout.
            Some(NodeOutage::Down { .. }) if is_resent => {
                let later = self.now + self.conditions.election_timeout;
                self.events.push(later, event);
                return None;
            }
            Some(NodeOutage::Down { .. } | NodeOutage::Gone) => {
                self.drop_event(event);
                return None;
            }
            None => {}
        }
        // A severed link also blocks the news that a session is up (`true`).
        let link = match event {
            SimEvent::Link(node, peer, true) if self.faults.is_severed => Some((node, peer)),
            _ => event.link(),
        };
        if link.is_some_and(|link| self.faults.cut.contains(&link)) {
            self.block_event(event);
            return None;
        }
        Some(event)
    }

    /// Discards an event for a node that is down or gone, and the record that it was scheduled.
    fn drop_event(&mut self, event: SimEvent) {
        match event {
            SimEvent::Arrive(envelope) => _ = self.take_replay_step(ReplayStep::Lose(envelope)),
            SimEvent::Link(node, peer, up) => _ = self.link_events.remove(&(node, peer, up)),
            SimEvent::Disk(node) => _ = self.writing.remove(&node),
            _ => {}
        }
    }

    /// Holds back or drops an event on a cut link.
    fn block_event(&mut self, event: SimEvent) {
        if !std::mem::replace(&mut self.faults.is_effect_counted, true) {
            self.counts.count_effect(Fault::Partition);
        }
        match (&mut self.faults.held, event) {
            (Some(held), event) => held.push(event),
            (None, SimEvent::Arrive(envelope)) => {
                _ = self.take_replay_step(ReplayStep::Lose(envelope))
            }
            // A session cannot lose a single message, so it breaks.
            (None, SimEvent::Lane { from, to }) => self.break_session(from, to),
            (None, _) => {}
        }
    }

    pub(super) fn inject_fault(&mut self) {
        let fault = self.rng.one_of(&self.conditions.faults);
        match fault {
            Fault::Kill | Fault::Pause | Fault::Damage => {
                for node in self.draw_targets() {
                    self.stop_node(node, fault);
                }
            }
            Fault::Partition => self.partition(),
            // A node stops for good.
            Fault::Halt => {
                let running: Vec<_> = self.world.state.running().collect();
                if let Some(node) = self.rng.pick(&running).copied() {
                    self.counts.count_fault(fault);
                    self.take_step(ModelStep::Halt { node });
                    self.counts.count_effect(fault);
                }
            }
            // The session between two nodes breaks.
            Fault::Break => {
                let pairs: Vec<_> = self.world.state.network.breakable().collect();
                if let Some((a, b)) = self.rng.pick(&pairs).copied() {
                    self.counts.count_fault(fault);
                    self.take_step(ModelStep::Break { a, b });
                    self.counts.count_effect(fault);
                }
            }
        }
    }

    /// Sometimes crashes a node before its latest changes are durable.
    pub(super) fn crash_amid_writes(&mut self, node: NodeId) {
        let may_crash = self.conditions.faults.contains(&Fault::Kill);
        let writes = self.world.state.node(node).outstanding > 0;
        if may_crash && writes && self.rng.chance(self.conditions.amid_writes) {
            self.stop_node(node, Fault::Kill);
        }
    }

    /// Sometimes crashes a node between the messages of one step, since a server sends them one by
    /// one.
    pub(super) fn crash_amid_sends(&mut self, node: NodeId, effects: &StepEffects) {
        // No message may be lost if the system assumes a bound on delays, or reliable links.
        let loses_none = self.world.has_bounded_delays() || self.world.has_reliable_links();
        let may_crash = self.conditions.faults.contains(&Fault::Kill) && !loses_none;
        let count = effects.sent().count() as u64;
        if !may_crash || count < 2 || !self.rng.chance(self.conditions.amid_sends) {
            return;
        }
        self.stop_node(node, Fault::Kill);
        // The first messages got out. The others are lost, or their session breaks.
        let got_out = self.rng.between(0, count - 1) as usize;
        for unsent in effects.sent().skip(got_out) {
            if self.world.is_bag() {
                self.take_replay_step(ReplayStep::Lose(unsent.clone()));
            } else if !self.faults.is_out(unsent.to) {
                self.break_session(node, unsent.to);
                // Tell the receiver that the session is down. The sender has crashed, and needs no
                // notice.
                let (node, peer, up) = (unsent.to, node, false);
                self.take_step(ModelStep::Tell { node, peer, up });
            }
        }
    }

    fn break_session(&mut self, one: NodeId, other: NodeId) {
        self.take_step(ModelStep::break_between(one, other));
    }

    /// Pauses or crashes a node, and schedules its return.
    fn stop_node(&mut self, node: NodeId, fault: Fault) {
        if self.faults.is_out(node) {
            return;
        }
        self.counts.count_fault(fault);
        *self.faults.outage(node) = Some(match fault {
            Fault::Pause => NodeOutage::Paused(Vec::new()),
            fault => NodeOutage::Down {
                damaged: fault == Fault::Damage,
            },
        });
        let is_crash = fault != Fault::Pause;
        // With a bound on delays, restart at once. A node that stayed down would lose messages,
        // while properties still treat it as running.
        if is_crash && self.world.has_bounded_delays() {
            return self.resume_node(node);
        }

        let at_once = is_crash && self.rng.chance(INSTANT_RESTART_CHANCE);
        let longest = self.conditions.fault_lasts;
        let until = self.now + self.rng.between(0, if at_once { 0 } else { longest });
        self.events.push(until, SimEvent::Resume(node));
        if is_crash && !self.world.is_bag() && self.rng.chance(PROCESS_ONLY_CHANCE) {
            let nodes = self.world.state.nodes();
            for peer in nodes.filter(|peer| *peer != node) {
                self.break_session(node, peer);
            }
        }
    }

    /// Ends the outage of a node, unless it is gone for good.
    pub(super) fn resume_node(&mut self, node: NodeId) {
        match self.faults.outage(node).take() {
            Some(NodeOutage::Down { damaged }) => {
                // The crash happens only at this point. A random number of the pending writes
                // survives it.
                let outstanding = self.world.state.node(node).outstanding as u64;
                let kept = self.rng.between(0, outstanding) as u8;
                self.writing.remove(&node);
                // `take_step` returns whether the step had an effect. If the damage had none, the
                // node restarts as after a kill. That is not counted, because the fault was no
                // kill.
                if damaged && self.take_step(ModelStep::crash(node, kept, damaged)) {
                    self.counts.count_effect(Fault::Damage);
                } else if self.restart(node, kept) && !damaged {
                    self.counts.count_effect(Fault::Kill);
                }
            }
            Some(NodeOutage::Paused(waiting)) => {
                if !waiting.is_empty() {
                    self.counts.count_effect(Fault::Pause);
                }
                waiting.into_iter().for_each(|it| self.schedule_delayed(it));
            }
            // The node never returns, so put its outage back.
            Some(NodeOutage::Gone) => self.faults.mark_gone(node),
            None => {}
        }
    }

    /// Restarts a crashed node. Returns whether the crash had an effect on it.
    fn restart(&mut self, node: NodeId, kept: u8) -> bool {
        // Now and then, the node returns with an empty data folder. Otherwise it restarts from its
        // disk.
        let damaged = false;
        self.restart_without_folder(node) || self.take_step(ModelStep::crash(node, kept, damaged))
    }

    /// Chooses the targets of a fault at random: a leader, one node, a minority, a majority or all.
    fn draw_targets(&mut self) -> Vec<NodeId> {
        let all: Vec<NodeId> = self.world.state.nodes().collect();
        if self.rng.chance(self.conditions.at_leader) {
            return self.draw_leader().into_iter().collect();
        }
        let minority = all.len() - majority(all.len());
        let count = match self.rng.between(1, 10) {
            1..=6 => 1,
            7..=8 => minority.max(1),
            9 => majority(all.len()),
            _ => all.len(),
        };
        self.rng.sample(all, count)
    }

    pub(super) fn draw_leader(&mut self) -> Option<NodeId> {
        let nodes = self.world.state.nodes();
        let leaders: SmallVec<[NodeId; 8]> = nodes.filter(|node| self.world.leads(*node)).collect();
        self.rng.pick(&leaders).copied()
    }

    /// Cuts a leader or up to half of the nodes off from the rest, and schedules the heal.
    fn partition(&mut self) {
        let all: Vec<NodeId> = self.world.state.nodes().collect();
        if !self.faults.cut.is_empty() || all.len() < 2 {
            return;
        }
        self.counts.count_fault(Fault::Partition);
        let side = match self.draw_leader() {
            Some(leader) if self.rng.chance(self.conditions.at_leader) => vec![leader],
            _ => {
                let size = self.rng.between(1, all.len() as u64 / 2) as usize;
                self.rng.sample(all.clone(), size)
            }
        };
        // A third of the partitions cut only one direction.
        let (outward, inward) = match self.rng.between(1, 6) {
            1 => (true, false),
            2 => (false, true),
            _ => (true, true),
        };
        for a in &side {
            for b in all.iter().filter(|b| !side.contains(b)) {
                self.faults.cut.extend(outward.then_some((*a, *b)));
                self.faults.cut.extend(inward.then_some((*b, *a)));
            }
        }
        self.faults.is_effect_counted = false;
        // Half of the partitions delay messages instead of dropping them, and all do if none may be
        // lost.
        let holds = self.rng.chance(500)
            || self.world.has_bounded_delays()
            || self.world.has_reliable_links();
        self.faults.held = holds.then(Vec::new);
        let lasts = self.conditions.fault_lasts;
        let until = self.now + self.rng.between(lasts / 4, lasts);
        self.events.push(until, SimEvent::Heal);
    }

    pub(super) fn heal_partition(&mut self) {
        self.faults.cut.clear();
        for event in self.faults.held.take().unwrap_or_default() {
            self.schedule_delayed(event);
        }
    }

    pub(super) fn heal(&mut self, nodes: &[NodeId]) {
        self.heal_partition();
        for node in nodes {
            self.resume_node(*node);
        }
    }
}

impl SimEvent {
    /// Returns the node whose outage would block this event.
    fn node(&self) -> Option<NodeId> {
        match self {
            Self::Arrive(envelope) => Some(envelope.to),
            Self::Lane { to, .. } => Some(*to),
            Self::Link(node, ..) | Self::Expire(node, ..) | Self::Disk(node) => Some(*node),
            // Clocks tick whatever their nodes do.
            Self::Tick(_)
            | Self::Lose(_)
            | Self::Request
            | Self::Administer
            | Self::Fault
            | Self::Resume(_)
            | Self::Heal => None,
        }
    }

    /// Returns the link on which this event travels.
    fn link(&self) -> Option<(NodeId, NodeId)> {
        match self {
            Self::Arrive(envelope) => Some((envelope.from, envelope.to)),
            Self::Lane { from, to } => Some((*from, *to)),
            _ => None,
        }
    }
}
