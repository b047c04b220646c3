//! Requests of clients and operators, and retries.

use std::collections::BTreeSet;

use tribunal_machine::NodeId;

use crate::definition::bounds::Limit;
use crate::state::clients::Stage;
use crate::steps::action::ModelStep;

use super::event_queue::SimEvent;
use super::phase::{ClientLoad, SimPhase};
use super::swarm::{Micros, RESERVED};

impl SimPhase {
    pub(super) fn send_request(&mut self) {
        let think = self.conditions.think;
        let next = self.now + self.rng.between(think / 2, think * 3 / 2) + 1;
        self.events.push(next, SimEvent::Request);
        let picked = match &self.load {
            ClientLoad::Drawn => self.draw_operation(),
            ClientLoad::One { asked, at } => self.next_operation(asked, *at),
            ClientLoad::Settling(_) => None,
        };
        let Some((index, again)) = picked else { return };
        let Some(node) = self.pick_node() else { return };
        if self.take_step(ModelStep::request(index, node, again))
            && let ClientLoad::One { asked, at } = &mut self.load
        {
            asked.insert(index);
            *at = self.now;
        }
    }

    pub(super) fn administer(&mut self) {
        let every = self.conditions.administered;
        let next = self.now + self.rng.between(every / 2, every * 3 / 2) + 1;
        self.events.push(next, SimEvent::Administer);
        let model = &self.world.model;
        let may = |limit: &Limit| model.settings.bounds.get(*limit) > 0;
        let mut limits: Vec<Limit> = model.administration.iter().map(|each| each.limit).collect();
        limits.dedup();
        limits.retain(may);
        // Choose the kind first, so that kinds with many variants are not more frequent.
        let Some(limit) = self.rng.pick(&limits).copied() else {
            return;
        };
        let all = self.world.model.administration.iter().enumerate();
        let places = all.filter(|(_, each)| each.limit == limit);
        let places: Vec<u8> = places.map(|(place, _)| place as u8).collect();
        let place = self.rng.one_of(&places);
        if let Some(node) = self.pick_node() {
            self.take_step(ModelStep::Administer { node, place, limit });
        }
    }

    pub(super) fn is_done(&self) -> bool {
        let operations = self.world.state.ops();
        let answered = |index: &usize| matches!(operations[*index].stage, Stage::Ok(_));
        match &self.load {
            ClientLoad::Drawn => false,
            ClientLoad::One { asked, .. } => asked.iter().any(answered),
            ClientLoad::Settling(core) => self.world.left_behind(core).is_ok(),
        }
    }

    /// Draws an operation that is not reserved for later, for the first time or again.
    fn draw_operation(&mut self) -> Option<(usize, bool)> {
        let reserved = self.reserved_ops();
        let mine = (0..self.world.state.ops().len()).filter(|index| !reserved.contains(index));
        let mine: Vec<usize> = mine.collect();
        let stage = |index: &usize| &self.world.state.ops()[*index].stage;
        let is_open = |index: &&usize| matches!(stage(index), Stage::Open { .. });
        let open = mine.iter().filter(is_open).count();
        let again = self.world.has_retries() && self.rng.chance(self.conditions.again);
        let may = |index: &usize| self.world.may_ask(*index, again);
        let may: Vec<usize> = mine.into_iter().filter(may).collect();
        if !again && open >= self.conditions.open {
            return None;
        }
        // Mostly in order, so that a cas meets the value that it expects.
        let index = match !again && self.rng.chance(700) {
            true => may.first().copied(),
            false => self.rng.pick(&may).copied(),
        };
        index.map(|index| (index, again))
    }

    /// The last [`RESERVED`] writes of the plan.
    fn reserved_ops(&self) -> Vec<usize> {
        let plan = &self.world.model.plan;
        let writes = (0..plan.len()).rev().filter(|index| !plan[*index].read);
        let mut reserved: Vec<usize> = writes.take(RESERVED.into()).collect();
        reserved.reverse();
        reserved
    }

    /// The first operation that a client may request, reserved ones first, after a timeout.
    fn next_operation(&self, asked: &BTreeSet<usize>, at: Micros) -> Option<(usize, bool)> {
        let operations = self.world.state.ops();
        let stage = |index: &usize| &operations[*index].stage;
        let is_in_time = self.now - at < CLIENT_TIMEOUT * self.conditions.election;
        let waits = |index: &usize| matches!(stage(index), Stage::Open { pending: 1.., .. });
        if is_in_time && asked.iter().any(waits) {
            return None;
        }
        let mut wanted = self.reserved_ops().into_iter().chain(0..operations.len());
        wanted.find_map(|index| match stage(&index) {
            Stage::Ok(_) => None,
            Stage::Failed if self.world.may_renew(index) => Some((index, false)),
            stage => {
                let again = !matches!(stage, Stage::Planned);
                self.world.may_ask(index, again).then_some((index, again))
            }
        })
    }

    fn pick_node(&mut self) -> Option<NodeId> {
        let leader = match self.rng.chance(self.conditions.to_leader) {
            true => self.draw_leader(),
            false => None,
        };
        let nodes: Vec<NodeId> = self.world.state.nodes().collect();
        let node = leader.or_else(|| self.rng.pick(&nodes).copied())?;
        (!self.faults.is_out(node)).then_some(node)
    }
}

/// How long a client waits for an answer, in election timeouts.
const CLIENT_TIMEOUT: u64 = 8;
