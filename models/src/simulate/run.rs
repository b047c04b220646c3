//! One phase of a run: takes events from the agenda and plans their consequences.
//!
//! | event | time |
//! |---|---|
//! | a message arrives or is lost | after a random delay |
//! | a timer expires | after its span, with jitter; setting it again replaces that |
//! | a persist completes | after a random delay of the disk, several together |
//! | a client or an operator sends a request, a fault strikes | at random intervals |
//! | a clock ticks | at roughly equal intervals, within the drift |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tribunal_machine::Span;
use tribunal_machine::machine::{ClockUse, NodeId};

use crate::action::{Action, Deed, Step};
use crate::labels::TimerName;
use crate::shared::content_hash;

use super::agenda::{Agenda, Event};
use super::counts::Counts;
use super::dice::Dice;
use super::swarm::{Conditions, Micros};
use super::trouble::Trouble;
use super::world::{Choice, Message, Possible, World};

pub(super) struct Run {
    pub(super) world: World,
    pub(super) conditions: Conditions,
    pub(super) dice: Dice,
    pub(super) now: Micros,
    pub(super) agenda: Agenda,
    pub(super) trouble: Trouble,
    pub(super) load: Load,
    /// The latest setting of each timer, as a number.
    settings: BTreeMap<(NodeId, TimerName), u64>,
    settings_made: u64,
    pub(super) writing: BTreeSet<NodeId>,
    /// Pending session reports: the node, its peer, and whether the session is up.
    pub(super) news: BTreeSet<(NodeId, NodeId, bool)>,
    pub(super) taken: Vec<Choice>,
    pub(super) counts: Counts,
    /// A digest of every action's time, its kind and the resulting node.
    pub(super) digest: u64,
    pub(super) lines: Option<Vec<String>>,
}

pub(super) enum Load {
    /// All operations except the last `reserved` writes, in any order.
    Drawn { reserved: usize },
    /// Any operation that is requested and answered in this phase, reserved ones first.
    One {
        reserved: usize,
        asked: BTreeSet<usize>,
        at: Micros,
    },
}

impl Run {
    /// Continues from the state of `world`, and plans everything in progress again.
    pub(super) fn new(world: World, conditions: Conditions, dice: Dice, load: Load) -> Self {
        let nodes = world.state.size();
        let mut run = Run {
            world,
            conditions,
            dice,
            now: 0,
            agenda: Agenda::default(),
            trouble: Trouble::none(nodes),
            load,
            settings: BTreeMap::new(),
            settings_made: 0,
            writing: BTreeSet::new(),
            news: BTreeSet::new(),
            taken: Vec::new(),
            counts: Counts::default(),
            digest: 0,
            lines: None,
        };
        run.plan_everything();
        run
    }

    fn plan_everything(&mut self) {
        let nodes: Vec<NodeId> = self.world.state.nodes().collect();
        for node in nodes {
            let timers = self.world.state.node(node).timers.clone();
            for timer in timers.iter().map(|timer| timer.name) {
                let span = self.world.spans.get(&(node, timer)).copied();
                self.set_timer(node, timer, Some(span.unwrap_or(Span::Election)));
            }
            self.plan_disk(node);
            if matches!(self.world.model.clock, ClockUse::BoundedDrift { .. }) {
                self.plan_tick(node);
            }
        }
        let in_flight: Vec<Message> = self.world.state.network.handles().cloned().collect();
        for envelope in in_flight {
            self.plan_message(envelope);
        }
        self.plan_news();
        self.agenda.plan(self.now, Event::Ask);
        if self.conditions.administered > 0 {
            self.agenda.plan(self.now, Event::Administer);
        }
        if !self.conditions.faults.is_empty() {
            // The first fault may strike immediately, since much is decided early.
            let first = self.dice.between(0, self.conditions.fault_every);
            self.agenda.plan(self.now + first, Event::Strike);
        }
    }

    /// Runs until the phase ends. Returns false if `stopped`.
    pub(super) fn go_on(&mut self, stopped: &dyn Fn() -> bool) -> bool {
        while self.world.broken.is_none()
            && self.counts.steps < self.conditions.steps
            && !self.is_done()
        {
            if self.counts.steps.is_multiple_of(64) && stopped() {
                return false;
            }
            match self.agenda.next() {
                Some((at, event)) if at <= self.conditions.lasts => {
                    self.now = at;
                    self.happen(event);
                }
                _ => break,
            }
        }
        self.counts.virtual_micros += self.now;
        true
    }

    fn happen(&mut self, event: Event) {
        let Some(event) = self.get_through(event) else {
            return;
        };
        match event {
            Event::Arrive(envelope) => self.arrive(envelope),
            Event::Lose(envelope) => {
                self.take(Deed::Lose(envelope));
            }
            Event::Lane { from, to } => self.arrive_in_order(from, to),
            Event::Tell(node, peer, up) => {
                self.news.remove(&(node, peer, up));
                self.take(Deed::Step(Step::Tell { node, peer, up }));
            }
            Event::Expire(node, timer, setting) => {
                if self.settings.get(&(node, timer)) == Some(&setting) {
                    self.expire(node, timer, setting);
                }
            }
            Event::Disk(node) => self.complete(node),
            Event::Tick(node) => {
                self.plan_tick(node);
                self.take(Deed::Step(Step::Tick { node }));
            }
            Event::Ask => self.ask(),
            Event::Administer => self.administer(),
            Event::Strike => {
                self.plan_strike();
                self.strike();
            }
            Event::Thaw(node) => self.thaw(node),
            Event::Rejoin => self.rejoin(),
        }
    }

    /// Takes an action if possible and plans its consequences. Returns whether a node noticed.
    pub(super) fn take(&mut self, deed: Deed) -> bool {
        if self.world.broken.is_some() {
            return false;
        }
        let choice = (deed, false);
        let Some(mut possible) = self.world.possible(&choice) else {
            return false;
        };
        let unheard = self.conditions.unheard > 0
            && self.world.may_go_unheard(&possible.action)
            && self.dice.chance(self.conditions.unheard);
        possible.action.unheard = unheard;
        let before = self.world.take(&possible);
        if let Some(lines) = &mut self.lines {
            let told = self.world.model.tell_action(&before, &possible.action);
            lines.push(format!("{:?}: {told}", Duration::from_micros(self.now)));
        }
        self.taken.push((choice.0, unheard));
        self.counts.took(&possible.action, &self.world);
        let state = &self.world.state;
        let node = possible.action.node().map(|node| state.node(node));
        let seen = (self.now, possible.action.kind() as u8, node);
        self.digest = content_hash(self.digest, &seen);
        self.plan_consequences(&possible);
        !possible.action.is_idle()
    }

    fn plan_consequences(&mut self, possible: &Possible) {
        if let Some(node) = possible.action.node() {
            if matches!(possible.action.step, Step::Crash { .. }) {
                self.settings.retain(|(other, _), _| *other != node);
            }
            for (timer, span) in &possible.timers {
                self.set_timer(node, *timer, *span);
            }
            self.plan_disk(node);
            self.strike_while_writing(node);
        }
        let said: Vec<Message> = possible.sent().cloned().collect();
        for envelope in &said {
            self.plan_message(envelope.clone());
        }
        if touches_sessions(&possible.action) {
            self.plan_news();
        }
        if let Some(node) = possible.action.node() {
            self.strike_while_sending(node, &said);
        }
    }

    fn expire(&mut self, node: NodeId, timer: TimerName, setting: u64) {
        let World { model, state, .. } = &self.world;
        if !model.may_expire(state, node, timer) {
            let soon = self.now + self.conditions.tick / 4 + 1;
            self.agenda.plan(soon, Event::Expire(node, timer, setting));
            return;
        }
        let set = state.node(node);
        let limit = set.place_of(timer).map(|place| set.timers[place].limit);
        self.settings.remove(&(node, timer));
        if let Some(limit) = limit {
            self.take(Deed::Step(Step::Expire { node, timer, limit }));
        }
    }

    fn set_timer(&mut self, node: NodeId, timer: TimerName, span: Option<Span>) {
        let Some(span) = span else {
            self.settings.remove(&(node, timer));
            return;
        };
        self.settings_made += 1;
        let setting = self.settings_made;
        self.settings.insert((node, timer), setting);
        let length = self.length(span);
        self.agenda
            .plan(self.now + length, Event::Expire(node, timer, setting));
    }

    /// The time until a timer expires. Any time is possible, but most are realistic.
    fn length(&mut self, span: Span) -> Micros {
        let conditions = &self.conditions;
        let (least, most) = match span {
            Span::Heartbeat => (conditions.heartbeat, conditions.heartbeat),
            Span::Election => (conditions.election, 2 * conditions.election),
            Span::Retry => (conditions.election / 2, conditions.election),
        };
        if self.dice.chance(self.conditions.hasty) {
            return self.dice.between(1, most);
        }
        self.dice.between(least, most)
    }

    fn plan_message(&mut self, envelope: Message) {
        let delay = self.delay();
        if !self.world.is_bag() {
            let (from, to) = (envelope.from, envelope.to);
            self.agenda.plan(self.now + delay, Event::Lane { from, to });
        } else if self.dice.chance(self.conditions.lost) {
            self.agenda.plan(self.now + delay, Event::Lose(envelope));
        } else {
            self.agenda.plan(self.now + delay, Event::Arrive(envelope));
        }
    }

    pub(super) fn delay(&mut self) -> Micros {
        let longest = if self.dice.chance(self.conditions.slow) {
            5 * self.conditions.election
        } else {
            self.conditions.delay
        };
        self.dice.between(longest / 10, longest) + 1
    }

    fn arrive(&mut self, envelope: Message) {
        if !self.dice.chance(self.conditions.copied) {
            self.take(Deed::Deliver(envelope, false));
            return;
        }
        self.take(Deed::Deliver(envelope.clone(), true));
        let later = self.now + self.delay() + self.dice.between(0, self.conditions.election);
        self.agenda.plan(later, Event::Arrive(envelope));
    }

    fn arrive_in_order(&mut self, from: NodeId, to: NodeId) {
        let network = &self.world.state.network;
        let mut heads = network.deliverable();
        let head = heads.find(|(_, head)| (head.from, head.to) == (from, to));
        let head = head.map(|(_, head)| head.clone());
        drop(heads);
        match head {
            Some(head) => {
                self.take(Deed::Deliver(head, false));
            }
            None if network.messages().any(|it| (it.from, it.to) == (from, to)) => {
                // The receiver does not know of the session yet.
                let later = self.now + self.delay();
                self.agenda.plan(later, Event::Lane { from, to });
            }
            None => {}
        }
    }

    fn plan_disk(&mut self, node: NodeId) {
        if self.world.state.node(node).outstanding > 0 && self.writing.insert(node) {
            let delay = self.dice.between(1, self.conditions.disk);
            self.agenda.plan(self.now + delay, Event::Disk(node));
        }
    }

    /// Completes a write: usually all outstanding persists, sometimes only the oldest.
    fn complete(&mut self, node: NodeId) {
        self.writing.remove(&node);
        let outstanding = self.world.state.node(node).outstanding as u64;
        let count = match self.dice.chance(500) {
            true => outstanding,
            false => self.dice.between(1, outstanding),
        };
        let count = count as u8;
        self.take(Deed::Step(Step::Persist { node, count }));
    }

    fn plan_tick(&mut self, node: NodeId) {
        let tick = self.conditions.tick;
        let period = self.dice.between(tick * 3 / 4, tick * 5 / 4);
        self.agenda.plan(self.now + period, Event::Tick(node));
    }

    fn plan_news(&mut self) {
        let all: Vec<_> = self.world.state.network.tellable().collect();
        for (node, peer, up) in all {
            if self.news.insert((node, peer, up)) {
                let delay = self.delay();
                self.agenda
                    .plan(self.now + delay, Event::Tell(node, peer, up));
            }
        }
    }

    fn plan_strike(&mut self) {
        let every = self.conditions.fault_every;
        let next = self.now + self.dice.between(every / 2, every * 3 / 2);
        self.agenda.plan(next, Event::Strike);
    }
}

fn touches_sessions(action: &Action) -> bool {
    matches!(
        action.step,
        Step::Tell { .. } | Step::Break { .. } | Step::Crash { .. }
    )
}
