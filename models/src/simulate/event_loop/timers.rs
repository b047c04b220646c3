//! The events that a simulated node causes by itself: its timers expire, its disk writes complete,
//! and its clock ticks. All chances are in thousandths.

use tribunal_machine::{NodeId, Span};

use crate::simulate::event_queue::SimEvent;
use crate::simulate::swarm::Micros;
use crate::simulate::world::SimCluster;
use crate::state::labels::TimerName;
use crate::steps::action::ModelStep;

use super::EventLoop;

impl EventLoop {
    /// Schedules the expiry of a timer, in place of any earlier one. A `span` of `None` cancels it.
    pub(super) fn set_timer(&mut self, node: NodeId, timer: TimerName, span: Option<Span>) {
        let Some(span) = span else {
            self.timer_ids.remove(&(node, timer));
            return;
        };
        self.timers_set += 1;
        let id = self.timers_set;
        self.timer_ids.insert((node, timer), id);
        let at = self.now + self.timer_length(span);
        self.events.push(at, SimEvent::Expire(node, timer, id));
    }

    /// Chooses the time until a timer expires. Any time is possible, but most are realistic.
    fn timer_length(&mut self, span: Span) -> Micros {
        let conditions = &self.conditions;
        let (least, most) = match span {
            Span::Heartbeat => (conditions.heartbeat, conditions.heartbeat),
            Span::Election => (conditions.election_timeout, 2 * conditions.election_timeout),
            Span::Retry => (conditions.election_timeout / 2, conditions.election_timeout),
        };
        if self.rng.chance(self.conditions.early_chance) {
            return self.rng.between(1, most);
        }
        self.rng.between(least, most)
    }

    /// Lets a timer expire. `id` identifies the `set_timer` that has scheduled this expiry.
    pub(super) fn expire(&mut self, node: NodeId, timer: TimerName, id: u64) {
        let SimCluster { model, state, .. } = &self.world;
        // A system's timing assumptions may forbid the expiry for now. Then try again soon.
        if !model.may_expire(state, node, timer) {
            let soon = self.now + self.conditions.tick / 4 + 1;
            self.events.push(soon, SimEvent::Expire(node, timer, id));
            return;
        }

        // `limit` is the bound of a search that this expiry counts against. It is `None` if the
        // node does not have the timer set.
        let owner = state.node(node);
        let limit = owner
            .timer_index(timer)
            .map(|index| owner.timers[index].limit);
        self.timer_ids.remove(&(node, timer));
        if let Some(limit) = limit {
            self.take_step(ModelStep::Expire { node, timer, limit });
        }
    }

    /// Schedules the end of the node's pending disk writes, unless that is scheduled already.
    pub(super) fn schedule_disk(&mut self, node: NodeId) {
        if self.world.state.node(node).outstanding > 0 && self.writing.insert(node) {
            let delay = self.rng.between(1, self.conditions.disk);
            self.events.push(self.now + delay, SimEvent::Disk(node));
        }
    }

    /// Completes a write: usually all that are pending, sometimes only the oldest.
    pub(super) fn complete_write(&mut self, node: NodeId) {
        self.writing.remove(&node);
        let outstanding = self.world.state.node(node).outstanding as u64;
        let count = match self.rng.chance(500) {
            true => outstanding,
            false => self.rng.between(1, outstanding),
        };
        let count = count as u8;
        self.take_step(ModelStep::Persist { node, count });
    }

    pub(super) fn schedule_tick(&mut self, node: NodeId) {
        let tick = self.conditions.tick;
        let period = self.rng.between(tick * 3 / 4, tick * 5 / 4);
        self.events.push(self.now + period, SimEvent::Tick(node));
    }
}
