//! The clients and operators of a simulation: when they send which request, and when they retry.
//!
//! A simulation has a fixed list of operations, its *plan*, and an operation is named by its index
//! there. It runs several event loops: first one with faults, and then others that test the
//! recovery. A loop's `ClientLoad` says what its clients do, and when it is over. The virtual time
//! begins at 0 in each loop.
//!
//! An operation can be requested again in two ways. A *retry* may overlap an earlier attempt, and
//! only some simulations allow it. A *renewal* comes after all earlier attempts were refused.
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
use super::step_judge::Dependencies;
use super::swarm::{Micros, RESERVED};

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
    /// No requests, until the cluster has reached its `SettlingAim`, such as that no work is left
    /// unfinished.
    Settling(Settling),
    /// No requests, until these nodes owe no response.
    Awaiting(Vec<NodeId>),
    /// The caller sends operations again as often as it likes, for tests that need more requests
    /// than the plan has. These requests stay outside the history, so their results are not
    /// checked.
    Repeats(Repeats),
}

/// A wait for the cluster to reach an aim, with the latest result of checking that.
pub(super) struct Settling {
    aim: SettlingAim,
    is_settled: bool,
    /// The parts of the state that the aim reads. It is checked again only if one of them changes.
    dependencies: Dependencies,
}

/// The condition that a cluster without requests must reach.
pub(super) enum SettlingAim {
    /// These nodes have no unfinished work, such as a replica that has yet to catch up.
    NothingLeft(Vec<NodeId>),
    /// The property of the final state with this index holds.
    End(usize),
    /// No condition: time only passes.
    None,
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
    /// Stops the clients, and begins to wait until the cluster has reached an aim.
    pub(super) fn begin_settling(&mut self, aim: SettlingAim) {
        // A handler may be waiting for the outcome of a nondeterministic choice. Finish that first.
        self.make_choices();
        self.load = ClientLoad::Settling(Settling {
            aim,
            is_settled: false,
            dependencies: Dependencies::default(),
        });
        // Nothing has changed, but this evaluates the new aim for the first time.
        self.note_changes(Parts::NONE);
    }

    /// Updates the cached results that depend on the `changed` parts of the state.
    pub(super) fn note_changes(&mut self, changed: Parts) {
        if changed.overlaps(Parts::CLIENTS) {
            self.requestable = None;
        }
        if let ClientLoad::Settling(settling) = &mut self.load {
            let judge = || match &settling.aim {
                SettlingAim::NothingLeft(nodes) => self.world.left_behind(nodes).is_ok(),
                SettlingAim::End(index) => self
                    .world
                    .model
                    .system
                    .is_recovery_target(*index, &self.world.state),
                SettlingAim::None => false,
            };
            if let Some(is_settled) = settling.dependencies.evaluate_if_changed(changed, judge) {
                settling.is_settled = is_settled;
            }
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
        let Some((index, is_retry)) = picked else {
            return;
        };
        let Some(node) = self.pick_node() else { return };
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

        // `administration` lists the possible requests. The `Limit` of each is its kind, such as a
        // compaction, and this simulation has the kinds whose limit is above 0.
        let model = &self.world.model;
        let limits = model.administration.iter().map(|each| each.limit);
        let mut limits: SmallVec<[Limit; 32]> = limits.collect();
        limits.dedup();
        limits.retain(|limit| model.settings.bounds.get(*limit) > 0);
        // Choose the kind first, so that kinds with many variants are not more frequent.
        let Some(limit) = self.rng.pick(&limits).copied() else {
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

    /// Chooses a random operation that is not reserved. Returns `(index, is_retry)`.
    fn draw_operation(&mut self) -> Option<(usize, bool)> {
        if self.requestable.is_none() {
            self.requestable = Some(self.find_requestable());
        }
        let requestable = self.requestable.as_ref()?;

        if self.world.model.has_retries() && self.rng.chance(self.conditions.retry_chance) {
            return Some((*self.rng.pick(&requestable.retries)?, true));
        }
        if requestable.open >= self.conditions.open_max {
            return None;
        }
        let index = match self.rng.chance(IN_ORDER_PERMILLE) {
            true => requestable.first_time.first(),
            false => self.rng.pick(&requestable.first_time),
        };
        Some((*index?, false))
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
            // `owing` has a bit for each node that still owes a response. An operation can stay
            // open without any, as after a crash. In a long simulation, such operations would pile
            // up to `open_max` and stop the clients, so they do not count there.
            let is_waited_for = progress.owing != 0 || !self.world.has_long_history();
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

    /// Returns the first operation that a client may request, reserved ones first, as
    /// `(index, is_retry)`.
    ///
    /// Returns `None` while clients wait: one of the operations that were `asked` has no response,
    /// and the latest request, from `asked_at`, has not timed out.
    fn next_operation(&self, asked: &BTreeSet<usize>, asked_at: Micros) -> Option<(usize, bool)> {
        let (model, state) = (&self.world.model, &self.world.state);
        let operations = state.ops();
        let stage = |index: &usize| &operations[*index].stage;
        let is_in_time = self.now - asked_at < CLIENT_TIMEOUT * self.conditions.election_timeout;
        let waits = |index: &usize| matches!(stage(index), Stage::Open { pending: 1.., .. });
        if is_in_time && asked.iter().any(waits) {
            return None;
        }

        let wanted = self.reserved_ops().into_iter().chain(0..operations.len());
        let mut possible = wanted.filter_map(|index| match stage(&index) {
            Stage::Ok(_) => None,
            // Renew the operation. That is safe even without retries, because no earlier
            // attempt can take effect.
            Stage::Failed if model.may_renew(state, index) => Some((index, false)),
            stage => {
                let is_retry = !matches!(stage, Stage::Planned);
                model
                    .may_ask(state, index, is_retry)
                    .then_some((index, is_retry))
            }
        });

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
