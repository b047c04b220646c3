//! Faults and their effects until they are healed.
//!
//! A crashed node is modelled as one that pauses first and crashes when it returns, since it would
//! lose everything in between anyway. Messages to it are lost, while messages to a paused node
//! wait.

use std::collections::BTreeSet;

use tribunal_machine::NodeId;
use tribunal_machine::quorum::majority;

use crate::action::{Deed, Step};

use super::agenda::Event;
use super::run::Run;
use super::swarm::Fault;
use super::world::Message;

pub(super) struct Trouble {
    still: Vec<Option<Still>>,
    cut: BTreeSet<(NodeId, NodeId)>,
    /// Events held by the cut links; `None` if these drop them.
    held: Option<Vec<Event>>,
    noticed: bool,
}

enum Still {
    Down { damaged: bool },
    Paused(Vec<Event>),
    Gone,
}

impl Trouble {
    pub(super) fn none(nodes: usize) -> Self {
        Trouble {
            still: (0..nodes).map(|_| None).collect(),
            cut: BTreeSet::new(),
            held: None,
            noticed: false,
        }
    }

    fn still(&mut self, node: NodeId) -> &mut Option<Still> {
        &mut self.still[usize::from(node.0) - 1]
    }

    pub(super) fn is_still(&self, node: NodeId) -> bool {
        self.still[usize::from(node.0) - 1].is_some()
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        *self.still(node) = Some(Still::Gone);
    }
}

impl Run {
    pub(super) fn get_through(&mut self, event: Event) -> Option<Event> {
        let Some(node) = event.node() else {
            return Some(event);
        };
        match self.trouble.still(node) {
            Some(Still::Paused(waiting)) => {
                waiting.push(event);
                return None;
            }
            Some(Still::Down { .. } | Still::Gone) => {
                self.miss(event);
                return None;
            }
            None => {}
        }
        let link = event.link();
        if link.is_some_and(|link| self.trouble.cut.contains(&link)) {
            self.meet_cut(event);
            return None;
        }
        Some(event)
    }

    fn miss(&mut self, event: Event) {
        match event {
            Event::Arrive(envelope) => {
                self.take(Deed::Lose(envelope));
            }
            Event::Tell(node, peer, up) => _ = self.news.remove(&(node, peer, up)),
            Event::Disk(node) => _ = self.writing.remove(&node),
            _ => {}
        }
    }

    fn meet_cut(&mut self, event: Event) {
        if !std::mem::replace(&mut self.trouble.noticed, true) {
            self.counts.took_effect(Fault::Partition);
        }
        match (&mut self.trouble.held, event) {
            (Some(held), event) => held.push(event),
            (None, Event::Arrive(envelope)) => {
                self.take(Deed::Lose(envelope));
            }
            // A stream that loses data is closed.
            (None, Event::Lane { from, to }) => self.hang_up(from, to),
            (None, _) => {}
        }
    }

    pub(super) fn strike(&mut self) {
        let fault = self.dice.one(&self.conditions.faults);
        match fault {
            Fault::Kill | Fault::Pause | Fault::Damage => {
                for node in self.targets() {
                    self.freeze(node, fault);
                }
            }
            Fault::Partition => self.split(),
            Fault::Halt => {
                let running: Vec<_> = self.world.state.running().collect();
                if let Some(node) = self.dice.pick(&running).copied() {
                    self.counts.began(fault);
                    self.take(Deed::Step(Step::Halt { node }));
                    self.counts.took_effect(fault);
                }
            }
            Fault::Break => {
                let pairs: Vec<_> = self.world.state.network.breakable().collect();
                if let Some((a, b)) = self.dice.pick(&pairs).copied() {
                    self.counts.began(fault);
                    self.take(Deed::Step(Step::Break { a, b }));
                    self.counts.took_effect(fault);
                }
            }
        }
    }

    /// Sometimes crashes a node before its latest changes are durable.
    pub(super) fn strike_while_writing(&mut self, node: NodeId) {
        let may = self.conditions.faults.contains(&Fault::Kill);
        let writes = self.world.state.node(node).outstanding > 0;
        if may && writes && self.dice.chance(self.conditions.amid_writes) {
            self.freeze(node, Fault::Kill);
        }
    }

    /// Sometimes crashes a node between the messages of one step, as a host sends them singly.
    pub(super) fn strike_while_sending(&mut self, node: NodeId, said: &[Message]) {
        let may = self.conditions.faults.contains(&Fault::Kill) && !self.world.is_lossless();
        if !may || said.len() < 2 || !self.dice.chance(self.conditions.amid_sends) {
            return;
        }
        self.freeze(node, Fault::Kill);
        let left = self.dice.between(0, said.len() as u64 - 1) as usize;
        for unsaid in &said[left..] {
            if self.world.is_bag() {
                self.take(Deed::Lose(unsaid.clone()));
            } else if !self.trouble.is_still(unsaid.to) {
                self.hang_up(node, unsaid.to);
                self.take(Deed::Step(Step::Tell {
                    node: unsaid.to,
                    peer: node,
                    up: false,
                }));
            }
        }
    }

    fn hang_up(&mut self, one: NodeId, other: NodeId) {
        self.take(Deed::Step(Step::break_between(one, other)));
    }

    fn freeze(&mut self, node: NodeId, fault: Fault) {
        if self.trouble.is_still(node) {
            return;
        }
        self.counts.began(fault);
        *self.trouble.still(node) = Some(match fault {
            Fault::Pause => Still::Paused(Vec::new()),
            fault => Still::Down {
                damaged: fault == Fault::Damage,
            },
        });
        // Some processes return before anybody notices.
        let at_once = fault != Fault::Pause && self.dice.chance(300);
        let lasts = if at_once {
            0
        } else {
            self.conditions.fault_lasts
        };
        let until = self.now + self.dice.between(0, lasts);
        self.agenda.plan(until, Event::Thaw(node));
        // Peers notice a dead process by its sessions, but not a dead machine.
        if fault != Fault::Pause && !self.world.is_bag() && self.dice.chance(700) {
            let nodes = self.world.state.nodes();
            for peer in nodes.filter(|peer| *peer != node) {
                self.hang_up(node, peer);
            }
        }
    }

    pub(super) fn thaw(&mut self, node: NodeId) {
        match self.trouble.still(node).take() {
            Some(Still::Down { damaged }) => {
                let outstanding = self.world.state.node(node).outstanding as u64;
                let kept = self.dice.between(0, outstanding) as u8;
                self.writing.remove(&node);
                let crash = |damaged| Deed::Step(Step::crash(node, kept, damaged));
                if damaged && self.take(crash(true)) {
                    self.counts.took_effect(Fault::Damage);
                } else if self.take(crash(false)) && !damaged {
                    self.counts.took_effect(Fault::Kill);
                }
            }
            Some(Still::Paused(waiting)) => {
                if !waiting.is_empty() {
                    self.counts.took_effect(Fault::Pause);
                }
                for event in waiting {
                    let soon = self.now + self.delay();
                    self.agenda.plan(soon, event);
                }
            }
            Some(Still::Gone) => self.trouble.remove(node),
            None => {}
        }
    }

    /// Draws the targets of a fault: a leader, one node, a minority, a majority or all.
    fn targets(&mut self) -> Vec<NodeId> {
        let all: Vec<NodeId> = self.world.state.nodes().collect();
        if self.dice.chance(self.conditions.at_leader) {
            return self.leaders().into_iter().take(1).collect();
        }
        let minority = all.len() - majority(all.len());
        let count = match self.dice.between(1, 10) {
            1..=6 => 1,
            7..=8 => minority.max(1),
            9 => majority(all.len()),
            _ => all.len(),
        };
        self.dice.some(all, count)
    }

    pub(super) fn leaders(&mut self) -> Vec<NodeId> {
        let nodes = self.world.state.nodes();
        let leaders: Vec<NodeId> = nodes.filter(|node| self.world.leads(*node)).collect();
        let first = self.dice.pick(&leaders).copied();
        let rest = leaders.into_iter().filter(|node| Some(*node) != first);
        first.into_iter().chain(rest).collect()
    }

    fn split(&mut self) {
        let all: Vec<NodeId> = self.world.state.nodes().collect();
        if !self.trouble.cut.is_empty() || all.len() < 2 {
            return;
        }
        self.counts.began(Fault::Partition);
        let side = match self.leaders().first() {
            Some(leader) if self.dice.chance(self.conditions.at_leader) => vec![*leader],
            _ => {
                let size = self.dice.between(1, all.len() as u64 / 2) as usize;
                self.dice.some(all.clone(), size)
            }
        };
        let (outward, inward) = match self.dice.between(1, 6) {
            1 => (true, false),
            2 => (false, true),
            _ => (true, true),
        };
        for a in &side {
            for b in all.iter().filter(|b| !side.contains(b)) {
                self.trouble.cut.extend(outward.then_some((*a, *b)));
                self.trouble.cut.extend(inward.then_some((*b, *a)));
            }
        }
        self.trouble.noticed = false;
        let holds = self.dice.chance(500) || self.world.is_lossless();
        self.trouble.held = holds.then(Vec::new);
        let lasts = self.conditions.fault_lasts;
        let until = self.now + self.dice.between(lasts / 4, lasts);
        self.agenda.plan(until, Event::Rejoin);
    }

    pub(super) fn rejoin(&mut self) {
        self.trouble.cut.clear();
        for event in self.trouble.held.take().unwrap_or_default() {
            let soon = self.now + self.delay();
            self.agenda.plan(soon, event);
        }
    }

    pub(super) fn heal(&mut self, nodes: &[NodeId]) {
        self.rejoin();
        for node in nodes {
            self.thaw(*node);
        }
    }
}

impl Event {
    fn node(&self) -> Option<NodeId> {
        match self {
            Event::Arrive(envelope) => Some(envelope.to),
            Event::Lane { to, .. } => Some(*to),
            Event::Tell(node, ..) | Event::Expire(node, ..) | Event::Disk(node) => Some(*node),
            // Clocks tick whatever their nodes do.
            Event::Tick(_)
            | Event::Lose(_)
            | Event::Ask
            | Event::Administer
            | Event::Strike
            | Event::Thaw(_)
            | Event::Rejoin => None,
        }
    }

    fn link(&self) -> Option<(NodeId, NodeId)> {
        match self {
            Event::Arrive(envelope) => Some((envelope.from, envelope.to)),
            Event::Lane { from, to } => Some((*from, *to)),
            _ => None,
        }
    }
}
