//! The clients and operators of a simulation: when they send which request, and when they retry.
//!
//! A simulation has a fixed list of operations, its *plan*, and an operation is named by its index
//! there. It runs several event loops: first one with faults, and then others that test the
//! recovery. A loop's `ClientLoad` says what its clients do, and when it is over. The virtual time
//! begins at 0 in each loop.
//!
//! The last few writes of the plan are *reserved*. The loop with faults leaves them out, so that
//! the later loops have fresh writes with which to test progress.
//!
//! `send_request` is the event of the clients, and `administer` that of the operators. Each
//! schedules itself again. `send_request` chooses its operation with `draw_operation` under faults,
//! and with `next_operation` while it waits for a success.

use std::collections::BTreeSet;

use smallvec::SmallVec;
use tribunal_machine::NodeId;

use crate::definition::bounds::Limit;
use crate::state::clients::Stage;
use crate::state::read_tracking::Parts;
use crate::steps::action::ModelStep;

use super::event_loop::EventLoop;
use super::event_queue::SimEvent;
use super::repeats::Repeats;
use super::settling::Settling;
use super::swarm::{Micros, RESERVED};
use super::world::TakenStep;

/// The time that a client waits for a response, in election timeouts.
const CLIENT_TIMEOUT: u64 = 8;

/// The number of election timeouts for which clients insist on the first possible operation. After
/// that, they try all in turn. The time counts from the start of the event loop.
const INSISTING_TIMEOUTS: u64 = 32;

/// The chance, in a thousand, that a random client takes the next operation of the plan. That order
/// is preferred so that a cas meets the value that it expects.
const IN_ORDER_PERMILLE: u64 = 700;

/// The requests that clients send in an event loop.
pub(super) enum ClientLoad {
    /// All operations that are not reserved, in random order.
    Random,
    /// Operations until one that was requested in this loop succeeds. Reserved operations come
    /// first. `asked` has the operations requested so far, and `at` is the time of the latest
    /// request.
    UntilSuccess { asked: BTreeSet<usize>, at: Micros },
    /// No requests, until the cluster has reached an aim, such as that no work is left unfinished.
    Settling(Settling),
    /// No requests, until these nodes owe no response.
    Awaiting(Vec<NodeId>),
    /// The caller sends operations again as often as it likes, for tests that need more requests
    /// than the plan has. These requests stay outside the history, so their results are not
    /// checked.
    Repeats(Repeats),
}

/// The way in which a request relates to the earlier requests for its operation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Attempt {
    First,
    /// An earlier request may still take effect. Only some simulations allow this.
    Retry,
    /// All earlier requests were refused, so this is safe even in a simulation without retries.
    Renewal,
}

/// The operations that are not reserved for later, grouped by whether clients can request or retry
/// them.
#[derive(Default)]
pub(super) struct Requestable {
    first_time: Vec<usize>,
    retries: Vec<usize>,
    /// The number of operations that clients wait for. At `open_max`, they begin no new one.
    open: usize,
}

impl EventLoop {
    /// Lets the clients see a step that was just taken.
    pub(super) fn inform_clients(&mut self, taken: TakenStep) {
        // A node may be in the middle of its step, waiting for a nondeterministic decision such as
        // a vote. Update the cached results only once that step is complete.
        if self.world.model.undecided_node(&self.world.state).is_none() {
            if taken.changed.overlaps(Parts::CLIENTS) {
                self.requestable = None;
            }
            self.update_settling(taken.changed);
        }

        // Clients that repeat operations watch the responses and the leaders.
        if let (ClientLoad::Repeats(repeats), Some(node)) = (&mut self.load, taken.step.node()) {
            repeats.note_step(node, &mut self.world);
        }
    }

    /// Schedules the next request, and sends one if a client has any to send.
    pub(super) fn send_request(&mut self) {
        let every = self.conditions.request_every;
        let next = self.now + self.rng.between(every / 2, every * 3 / 2) + 1;
        self.events.push(next, SimEvent::Request);

        let picked = match &self.load {
            ClientLoad::Random => self.draw_operation(),
            ClientLoad::UntilSuccess { asked, at } => self.next_operation(asked, *at),
            ClientLoad::Settling(_) | ClientLoad::Awaiting(_) | ClientLoad::Repeats(_) => None,
        };
        let Some((index, attempt)) = picked else {
            return;
        };
        let Some(node) = self.pick_node() else { return };
        let is_retry = attempt == Attempt::Retry;
        if self.take_step(ModelStep::request(index, node, is_retry))
            && let ClientLoad::UntilSuccess { asked, at } = &mut self.load
        {
            asked.insert(index);
            *at = self.now;
        }
    }

    /// Schedules the next operator request, and sends a random one.
    pub(super) fn administer(&mut self) {
        let every = self.conditions.administer_every;
        let next = self.now + self.rng.between(every / 2, every * 3 / 2) + 1;
        self.events.push(next, SimEvent::Administer);

        // Choose the kind of request first, such as a compaction, so that kinds with many variants
        // are not more frequent. A kind is named by the `Limit` that would bound it in a search,
        // and this simulation has the kinds whose limit is above 0.
        let model = &self.world.model;
        let kinds = model.administration.iter().map(|each| each.limit);
        let mut kinds: SmallVec<[Limit; 32]> = kinds.collect();
        // This assumes that the system lists the requests of one kind together.
        kinds.dedup();
        kinds.retain(|kind| model.settings.bounds.get(*kind) > 0);
        let Some(limit) = self.rng.pick(&kinds).copied() else {
            return;
        };

        // `place` is the index of a request in `administration`.
        let all = self.world.model.administration.iter().enumerate();
        let places = all.filter(|(_, each)| each.limit == limit);
        let places: SmallVec<[u8; 32]> = places.map(|(place, _)| place as u8).collect();
        let place = self.rng.one_of(&places);
        if let Some(node) = self.pick_node() {
            self.take_step(ModelStep::Administer { node, place, limit });
        }
    }

    /// Returns whether the clients have what they wait for, which ends the loop.
    pub(super) fn is_done(&self) -> bool {
        let operations = self.world.state.ops();
        let answered = |index: &usize| matches!(operations[*index].stage, Stage::Ok(_));
        match &self.load {
            ClientLoad::Random => false,
            ClientLoad::UntilSuccess { asked, .. } => asked.iter().any(answered),
            ClientLoad::Settling(settling) => settling.is_settled,
            ClientLoad::Awaiting(nodes) => self.world.owed_answer(nodes).is_none(),
            ClientLoad::Repeats(repeats) => repeats.is_done(),
        }
    }

    /// Chooses a random operation that is not reserved, and returns its index.
    fn draw_operation(&mut self) -> Option<(usize, Attempt)> {
        if self.requestable.is_none() {
            self.requestable = Some(self.find_requestable());
        }
        let requestable = self.requestable.as_ref()?;

        if self.world.model.has_retries() && self.rng.chance(self.conditions.retry_chance) {
            return Some((*self.rng.pick(&requestable.retries)?, Attempt::Retry));
        }
        if requestable.open >= self.conditions.open_max {
            return None;
        }
        let index = match self.rng.chance(IN_ORDER_PERMILLE) {
            true => requestable.first_time.first(),
            false => self.rng.pick(&requestable.first_time),
        };
        Some((*index?, Attempt::First))
    }

    /// Computes the value that `self.requestable` caches.
    fn find_requestable(&self) -> Requestable {
        let (model, state) = (&self.world.model, &self.world.state);
        let reserved = self.reserved_ops();
        let mut found = Requestable::default();
        found.first_time.reserve(state.ops().len());

        for (index, progress) in state.ops().iter().enumerate() {
            if reserved.contains(&index) {
                continue;
            }
            // After a crash, an operation can stay open although no node will ever respond. With
            // the hundreds of operations of a *long* history, these would pile up to `open_max` and
            // stop the clients. So they do not count there.
            let is_waited_for = progress.is_owed_by_some_node() || !self.world.has_long_history();
            found.open +=
                usize::from(is_waited_for && matches!(progress.stage, Stage::Open { .. }));

            let may_ask = |is_retry| model.may_ask(state, index, is_retry);
            let (as_first_request, as_retry) = (false, true);
            if may_ask(as_first_request) {
                found.first_time.push(index);
            } else if may_ask(as_retry) {
                found.retries.push(index);
            }
        }
        found
    }

    /// The last [`RESERVED`] writes of the plan.
    fn reserved_ops(&self) -> SmallVec<[usize; RESERVED as usize]> {
        let plan = &self.world.model.plan;
        let writes = (0..plan.len()).rev().filter(|index| !plan[*index].read);
        let mut reserved: SmallVec<_> = writes.take(RESERVED.into()).collect();
        reserved.reverse();
        reserved
    }

    /// Returns whether the plan has an operation that a client can still request.
    pub(super) fn has_operation_left(&self) -> bool {
        self.next_operation(&BTreeSet::new(), self.now).is_some()
    }

    /// Returns the index of the first operation that a client may request, reserved operations
    /// first.
    ///
    /// Returns `None` while clients wait: one of the operations that were `asked` has no response,
    /// and the latest request, from `asked_at`, has not timed out.
    fn next_operation(
        &self,
        asked: &BTreeSet<usize>,
        asked_at: Micros,
    ) -> Option<(usize, Attempt)> {
        let operations = self.world.state.ops();
        let is_in_time = self.now - asked_at < CLIENT_TIMEOUT * self.conditions.election_timeout;
        // A client cannot tell that its node has crashed, so it waits in that case too.
        let waits = |index: &usize| operations[*index].has_unanswered_request();
        if is_in_time && asked.iter().any(waits) {
            return None;
        }

        let wanted = self.reserved_ops().into_iter().chain(0..operations.len());
        let mut possible = wanted.filter_map(|index| Some((index, self.possible_attempt(index)?)));

        // The object may refuse one operation for good, such as a transaction with a condition. So
        // after a while, try the operations in turn.
        let timeouts = self.now / self.conditions.election_timeout;
        if timeouts < INSISTING_TIMEOUTS {
            return possible.next();
        }
        let possible: Vec<_> = possible.collect();
        let turn = (timeouts as usize).checked_rem(possible.len())?;
        Some(possible[turn])
    }

    /// Returns the way in which an operation without a result may be requested, if there is one.
    fn possible_attempt(&self, index: usize) -> Option<Attempt> {
        let (model, state) = (&self.world.model, &self.world.state);
        let attempt = match state.ops()[index].stage {
            Stage::Ok(_) => return None,
            Stage::Failed if model.may_renew(state, index) => return Some(Attempt::Renewal),
            Stage::Planned => Attempt::First,
            Stage::Open { .. } | Stage::Failed => Attempt::Retry,
        };
        let is_retry = attempt == Attempt::Retry;
        model.may_ask(state, index, is_retry).then_some(attempt)
    }

    /// Chooses the node for a request, often a leader. `None` if that node is down or paused.
    fn pick_node(&mut self) -> Option<NodeId> {
        let leader = match self.rng.chance(self.conditions.to_leader) {
            true => self.draw_leader(),
            false => None,
        };
        let nodes: SmallVec<[NodeId; 8]> = self.world.state.nodes().collect();
        let node = leader.or_else(|| self.rng.pick(&nodes).copied())?;
        (!self.faults.is_out(node)).then_some(node)
    }
}
