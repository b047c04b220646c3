//! Lists the actions that a search can take in a state, and decides whether the cluster is stuck.
//!
//! `list_enabled` is the entry point, and `enabled_cached` a faster form of it. They call one
//! `offer_*` function for each kind of action: deliveries, requests, disk writes, timeouts, crashes
//! and so on. Such a function leaves a possible action out for three reasons:
//!
//! - The state has no *budget* for it. A budget is what remains of a bound, such as the number of
//!   crashes. The bound is then marked as *hit*, so that the report can say that raising it would
//!   lead to more states.
//! - Its messages would exceed `--in-flight` (`offer`). That bound is then hit too.
//! - A *shortcut* skips it, because it changes nothing that a property could notice. The search
//!   tracks which parts of a state the properties read. If one reads a part that a shortcut
//!   affects, `note_read` ends the search, which restarts without that shortcut.
//!
//! The same pass notes the state's *prospects*: the ways in which it could still make progress. The
//! cluster is *stuck* if it has work left, but no prospect that it can rely on (`is_stuck`). It
//! then gets the pseudo-action `Stuck`, which violates the property No Stuck State.
//!
//! The network is a *bag* if its messages are unordered. With `--duplicates any`, it is a *set*,
//! which keeps each message after its delivery. Other systems have *sessions*, which are like TCP
//! connections. `synchrony` is the system's assumption that messages arrive within some time, if it
//! has one. The clients' operations are a fixed list, the *plan*.

use std::borrow::Cow;
use std::ops::Range;

use tribunal_machine::assumptions::Links;
use tribunal_machine::{ClockUse, NodeId};

use crate::definition::bounds::Limit;
use crate::erased::dyn_system::{AnyClientOp, AnyOutput};
use crate::reductions::shortcuts::Shortcut;
use crate::reductions::unlimited::NeedsFiniteBounds;
use crate::state::clients::{OpProgress, Stage};
use crate::state::cluster::AnyCluster;
use crate::state::labels::{AnyEnvelope, SetTimer, TimerName};
use crate::state::read_tracking::{Parts, track_reads};
use crate::state::shared::Shared;
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::AnyModel;
use crate::steps::react::ATTEMPTS_MAX;

/// Collects the enabled actions of one state, and its prospects.
struct ActionSink<'a> {
    actions: &'a mut Vec<Action>,
    prospects: Prospects,
    /// True if some action was left out because the network had no room for its messages.
    is_network_full: bool,
}

/// The ways in which a state can make progress without faults, or could with a larger budget. A
/// step without an effect is no prospect. Shortcuts skip such steps, and must not change whether a
/// state is stuck.
#[derive(Clone, Copy, Default)]
struct Prospects {
    /// True if the nodes can take a step by themselves, such as a timeout.
    by_itself: bool,
    /// True if the delivery of a message would have an effect. The message may also be lost.
    by_message: bool,
    /// True if some node would accept a client's request.
    by_request: bool,
    /// True if all nodes refuse one of the planned operations.
    has_refused_operation: bool,
}

/// The actions that do not depend on the messages in flight.
pub(crate) struct LocalActions {
    /// The positions of these actions in the `store` of [`AnyModel::enabled_cached`].
    places: Range<usize>,
    prospects: Prospects,
}

impl<'a> ActionSink<'a> {
    fn new(actions: &'a mut Vec<Action>) -> Self {
        ActionSink {
            actions,
            prospects: Prospects::default(),
            is_network_full: false,
        }
    }
}

impl AnyModel {
    pub(crate) fn list_enabled(&self, state: &AnyCluster, actions: &mut Vec<Action>) {
        // A node may have reached a choice in the middle of a step, such as a vote. Each possible
        // case is then an action. The choice is part of that step, so no bound can stop it.
        if let Some(node) = self.undecided_node(state) {
            let cases = 0..state.node(node).choice.cases;
            actions.extend(cases.map(|case| self.action(state, ModelStep::Choose { node, case })));
            return;
        }

        let mut offers = ActionSink::new(actions);
        self.offer_deliveries(state, &mut offers);
        self.offer_local(state, &mut offers);
        self.offer_losses(state, &mut offers);
        self.offer_stuck(state, offers);
    }

    /// Lists the enabled actions like `list_enabled`, but computes only the deliveries for each
    /// state. Requires [`AnyModel::can_cache_actions`].
    ///
    /// All states that differ only in their network have the same [`LocalActions`].
    /// `get_or_compute` looks them up in the caller's cache. If they are missing, it calls its
    /// argument, which computes them and appends them to `store`.
    pub(crate) fn enabled_cached<'a>(
        &self,
        state: &AnyCluster,
        actions: &mut Vec<Action>,
        store: &mut Vec<Action>,
        get_or_compute: impl FnOnce(&mut dyn FnMut() -> LocalActions) -> &'a LocalActions,
    ) {
        let mut offers = ActionSink::new(actions);
        self.offer_deliveries(state, &mut offers);
        let local = get_or_compute(&mut || {
            let first = store.len();
            let mut offers = ActionSink::new(store);
            self.offer_local(state, &mut offers);
            LocalActions {
                prospects: offers.prospects,
                places: first..store.len(),
            }
        });

        let stored = &store[local.places.clone()];
        offers.actions.extend_from_slice(stored);
        // Only `by_message` depends on the messages in flight. The other prospects come from the
        // cache.
        offers.prospects = Prospects {
            by_message: offers.prospects.by_message,
            ..local.prospects
        };
        self.offer_stuck(state, offers);
    }

    /// Returns whether all actions except deliveries are independent of the network, so that
    /// [`AnyModel::enabled_cached`] may reuse them.
    pub(crate) fn can_cache_actions(&self, state: &AnyCluster) -> bool {
        let is_bounded = self.settings.bounds.get(Limit::InFlight) > 0;
        let has_free_messages = state.network.is_bag() && self.synchrony.is_none() && !is_bounded;
        // The actions that lose a message depend on the network, so caching needs the shortcut that
        // leaves them out. While `are_nodes_alike`, only n1 gets timeouts, and that condition
        // depends on the network too.
        has_free_messages
            && self.uses(Shortcut::Losses)
            && !self.are_nodes_alike(state)
            && self.undecided_node(state).is_none()
    }

    /// Offers all actions other than the deliveries and losses of messages.
    fn offer_local(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        self.offer_requests(state, offers);
        self.offer_administration(state, offers);
        for node in state.running() {
            self.offer_persists(state, node, offers);
            self.offer_expiries(state, node, offers);
        }
        self.offer_sessions(state, offers);
        self.offer_ticks(state, offers);
        self.offer_crashes(state, offers);
        self.offer_damages(state, offers);
        self.offer_halts(state, offers);
    }

    fn offer_stuck(&self, state: &AnyCluster, offers: ActionSink<'_>) {
        // Record that the cluster had work left in some state. Otherwise the check for stuck states
        // has tested nothing.
        if !self.stats.has_owed_step() && !self.system.may_end(state) {
            self.stats.mark_owed_step();
        }
        if !offers.prospects.by_itself && self.is_stuck(state, offers.prospects) {
            offers.actions.push(Action::new(ModelStep::Stuck));
        }
    }

    /// Returns whether a state counts as stuck, given that its nodes take no step by themselves.
    ///
    /// The cluster is not stuck in these cases, which are tested in this order:
    ///
    /// 1. Some node would accept a request, and no client is blocked.
    /// 2. The system says that no work is left, or the plan is empty and this is the first state.
    /// 3. Some node would accept a request, although a client is blocked.
    /// 4. A message would have an effect, and no client depends on that.
    fn is_stuck(&self, state: &AnyCluster, prospects: Prospects) -> bool {
        let is_awaited = state.is_awaited();
        // A client waits for a response, or all nodes refuse its operation.
        let is_client_blocked = is_awaited || prospects.has_refused_operation;
        if prospects.by_request && !is_client_blocked {
            return false;
        }

        // If no client has planned an operation, the cluster may stay in its first state.
        let is_idle = || self.plan.is_empty() && *state == self.start;
        // Track the reads of `may_end` like those of a property, because it could give another
        // answer in a state that a shortcut has skipped.
        let (may_end, read) = track_reads(|| self.system.may_end(state));
        self.note_read(read);
        if may_end || is_idle() {
            return false;
        }

        if prospects.by_request {
            // Only a request that a client has yet to send keeps the cluster from being stuck. On
            // another path, that request was sent earlier, and refused or lost in a crash. The
            // nodes are the same there, but stuck. Some shortcuts skip such paths, so turn those
            // off, by reporting that this decision has read the clients' history.
            self.note_read(Parts::CLIENTS);
            return false;
        }

        // Any message may be lost, so no client may depend on its arrival.
        let is_needed_by_client =
            is_awaited || state.ops().iter().any(|it| it.stage == Stage::Planned);
        let is_saved_by_message = prospects.by_message && !is_needed_by_client;
        // A set keeps delivered messages, so it cannot show whether a message is really left. The
        // search then fails, and asks for a number in place of `--duplicates any`.
        if is_saved_by_message && self.is_network_set {
            self.stats
                .mark_needs_finite_bounds(NeedsFiniteBounds::OnlyMessagesRemain);
        }
        !is_saved_by_message
    }

    fn offer_deliveries(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        let is_lossy = self.links == Links::Lossy;
        // A lossy network may leave a message in flight forever, which is the same as losing it.
        // Under a timing assumption it may not, because the receiver's clock waits for the message.
        let may_stay_in_flight = is_lossy && self.synchrony.is_none();
        let skips_ignored = self.uses(Shortcut::IgnoredMessages);
        for (slot, envelope) in state.network.deliverable() {
            let to = envelope.to;
            // With `copy`, a duplicate of the message stays in flight.
            let deliver = |copy| self.action(state, ModelStep::Deliver { slot, to, copy });
            // A client's request may arrive again at any time. The node models that with a message
            // to itself, which always stays in flight. Each delivery of it counts as a duplicate.
            if envelope.is_repeated_request {
                let copy = deliver(true);
                if !copy.is_no_op() && self.may_spend(state, Limit::Duplicates) {
                    self.offer(state, copy, offers);
                }
                continue;
            }

            let action = deliver(false);
            let is_ignored = action.is_no_op();
            // A message that cannot stay in flight forever must arrive.
            offers.prospects.by_itself |= !may_stay_in_flight;
            offers.prospects.by_message |= !is_ignored;
            if is_ignored && may_stay_in_flight && skips_ignored {
                continue;
            }

            // If the network is a set, a message stays in flight after its delivery.
            if self.is_network_set {
                let step = ModelStep::Deliver {
                    slot,
                    to,
                    copy: true,
                };
                self.offer(state, Action { step, ..action }, offers);
                continue;
            }
            self.offer(state, action, offers);
            let is_skipped = is_ignored && skips_ignored;
            if is_lossy && !is_skipped && self.may_spend(state, Limit::Duplicates) {
                self.offer(state, deliver(true), offers);
            }
        }
    }

    /// Offers the completion of the node's pending writes to its disk, oldest first.
    fn offer_persists(&self, state: &AnyCluster, node: NodeId, offers: &mut ActionSink<'_>) {
        for count in 1..=state.node(node).outstanding {
            let action = self.action(state, ModelStep::Persist { node, count });
            offers.prospects.by_itself = true;
            self.offer(state, action, offers);
        }
    }

    fn offer_expiries(&self, state: &AnyCluster, node: NodeId, offers: &mut ActionSink<'_>) {
        // By symmetry, the timeouts of n1 represent those of all nodes.
        if node > NodeId(1) && self.are_nodes_alike(state) {
            return;
        }
        for &SetTimer { name: timer, limit } in &state.node(node).timers {
            if !self.may_expire(state, node, timer) {
                continue;
            }
            let spent = state.budget.left(limit) == 0;
            // With the budget spent, the action is not offered. Computing it could only mark the
            // limit as hit, or add a prospect. Skip it if both have happened already.
            if spent && self.stats.is_hit(limit) && offers.prospects.by_itself {
                continue;
            }
            let action = self.action(state, ModelStep::Expire { node, timer, limit });
            if action.is_no_op() && self.uses(Shortcut::IdleTimeouts) {
                continue;
            }
            offers.prospects.by_itself |= !action.is_no_op();
            if self.may_spend(state, limit) {
                self.offer(state, action, offers);
            }
        }
    }

    /// Returns whether a timer may expire. Without a timing assumption, it may at any time.
    pub(crate) fn may_expire(&self, state: &AnyCluster, node: NodeId, timer: TimerName) -> bool {
        self.synchrony.is_none() || self.system.is_due(state, node, timer)
    }

    /// Returns whether all nodes are interchangeable, so that n1 represents them all. Equal states
    /// are not enough, because they may contain a name: all nodes may have voted for n1.
    pub(crate) fn are_nodes_alike(&self, state: &AnyCluster) -> bool {
        self.settings.reductions.symmetry
            && state.network.is_empty()
            && state.halted == 0
            && state.nodes.iter().all(|node| *node == state.nodes[0])
            // The ghost, the system's record of past events, may contain names too.
            && self.system.is_initial(&state.ghost)
            && self.system.is_symmetric()
            && *state.nodes[0] == *self.booted_node
    }

    fn offer_requests(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        self.record_plan_limits(state);
        for (index, progress) in state.ops().iter().enumerate() {
            let is_retry = progress.stage != Stage::Planned;
            if !self.may_request(state, index) {
                continue;
            }
            if is_retry && !self.may_spend(state, Limit::Retries) {
                continue;
            }

            let mut is_accepted = false;
            for node in state.running() {
                let action = self.action(state, ModelStep::request(index, node, is_retry));
                // The request changes nothing: the node refuses it at once, or repeats a known
                // result.
                let is_futile = action.is_futile_request(state);
                is_accepted |= !is_futile;
                if !(is_futile && self.uses(Shortcut::Refusals)) {
                    self.offer(state, action, offers);
                }
            }
            offers.prospects.by_request |= is_accepted;
            offers.prospects.has_refused_operation |= !is_accepted;
        }
    }

    /// Marks the limit on writes, or on reads, as hit once all those in the plan have been invoked.
    /// These two limits have no budget, and set the length of the plan instead.
    fn record_plan_limits(&self, state: &AnyCluster) {
        for (limit, reads) in [(Limit::Operations, false), (Limit::Reads, true)] {
            let mut operations = state.ops().iter().zip(&*self.plan);
            let is_uninvoked =
                |(op, plan): (&OpProgress<_>, &AnyClientOp)| plan.read == reads && op.attempts == 0;
            if !self.stats.is_hit(limit) && !operations.any(is_uninvoked) {
                self.stats.mark_hit(limit);
            }
        }
    }

    /// Returns whether a client may send a request, regardless of budgets. A retry is possible even
    /// after an answer.
    pub(crate) fn may_request(&self, state: &AnyCluster, index: usize) -> bool {
        let (planned, progress) = (&self.plan[index], &state.ops()[index]);
        if progress.stage != Stage::Planned {
            return planned.may_retry && progress.attempts < ATTEMPTS_MAX;
        }
        // A client sends one operation at a time, and waits until the operation that it follows was
        // invoked.
        let is_done = |it: usize| matches!(state.ops()[it].stage, Stage::Ok(_) | Stage::Failed);
        let mut earlier = (0..index).filter(|other| self.plan[*other].client == planned.client);
        let invoked = |other: usize| state.ops()[other].attempts > 0;
        (planned.is_first_of_client || earlier.all(is_done)) && planned.follows.is_none_or(invoked)
    }

    /// Returns whether the client may start a new attempt after a definite refusal, even if it may
    /// not retry an open operation. Only simulations and `tribunal explore` do that.
    pub(crate) fn may_renew(&self, state: &AnyCluster, index: usize) -> bool {
        let progress = &state.ops()[index];
        progress.stage == Stage::Failed
            && self.plan[index].may_renew
            && progress.attempts < ATTEMPTS_MAX
    }

    /// Offers the requests of an operator, such as a compaction or a change of members.
    fn offer_administration(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        for (place, each) in self.administration.iter().enumerate() {
            let limit = each.limit;
            if self.settings.bounds.get(limit) == 0 {
                continue;
            }
            for node in state.running() {
                let spent = state.budget.left(limit) == 0;
                if spent && self.stats.is_hit(limit) {
                    break;
                }
                let place = place as u8;
                let action = self.action(state, ModelStep::Administer { node, place, limit });
                if action.is_no_op() || !self.may_spend(state, limit) {
                    continue;
                }
                // An operator need not act, so this step does not count as a prospect.
                self.offer(state, action, offers);
            }
        }
    }

    /// Offers to `Tell` a node that a session has begun or ended, and to `Break` a session.
    fn offer_sessions(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        if self.links != Links::Sessions {
            return;
        }
        for (node, peer, up) in state.network.link_events() {
            if state.may_notify(node, peer, up) {
                let action = self.action(state, ModelStep::Tell { node, peer, up });
                offers.prospects.by_itself = true;
                self.offer(state, action, offers);
            }
        }
        let both_run = |(a, b): &(NodeId, NodeId)| !state.is_halted(*a) && !state.is_halted(*b);
        for (a, b) in state.network.breakable().filter(both_run) {
            if self.may_spend(state, Limit::Breaks) {
                offers.actions.push(Action::new(ModelStep::Break { a, b }));
            }
        }
    }

    fn offer_ticks(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        // Count the timers of all nodes. Another node's clock may be unable to advance until this
        // one has, because clocks may drift only so far apart.
        let has_timer = state.running().any(|id| !state.node(id).timers.is_empty());
        for node in state.running() {
            if !self.may_tick(state, node) {
                continue;
            }
            // A node notices the time only when a timer or a request wakes it. So a tick is a
            // prospect if a timer is set, or if a later request may see the new time. A client that
            // is waiting for a response sends no such request.
            offers.prospects.by_itself |= has_timer || !state.is_awaited();
            if self.may_spend(state, Limit::Ticks) {
                let tick = self.action(state, ModelStep::Tick { node });
                offers.actions.push(tick);
            }
        }
    }

    /// Returns whether a node's clock may advance. It must not get too far ahead, and no message or
    /// timer may be overdue.
    pub(crate) fn may_tick(&self, state: &AnyCluster, node: NodeId) -> bool {
        let ClockUse::BoundedDrift { drift } = self.clock else {
            return false;
        };
        if self.undecided_node(state).is_some() {
            return false;
        }

        let drift = self.settings.bounds.drift.unwrap_or(drift);
        // Different clocks at the start do not count as drift.
        let elapsed = |node| state.clock(node).0 - self.system.clock_at_start(node).0;
        let slowest = state.running().map(elapsed).min();
        let ahead = elapsed(node) + 1 - slowest.unwrap_or_default();
        ahead <= drift && !self.is_overdue(state, node)
    }

    /// Returns whether the timing assumption requires a delivery or a timeout at this node before
    /// its clock advances.
    fn is_overdue(&self, state: &AnyCluster, node: NodeId) -> bool {
        let Some(synchrony) = self.synchrony else {
            return false;
        };
        let clock = state.clock(node);
        let late = |message: &AnyEnvelope| {
            message.to == node && clock >= synchrony.arrives_by(message.sent)
        };
        let due = |timer: &SetTimer| self.system.is_due(state, node, timer.name);
        clock.0 >= synchrony.from
            && (state.network.messages().any(late) || state.node(node).timers.iter().any(due))
    }

    /// Offers to stop a node for good. After a crash, in contrast, a node restarts at once.
    fn offer_halts(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        for node in state.running() {
            if self.may_spend(state, Limit::Halts) {
                offers.actions.push(Action::new(ModelStep::Halt { node }));
            }
        }
    }

    fn offer_crashes(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        let spent = state.budget.left(Limit::Crashes) == 0;
        // No budget is left and the limit is already marked, so there is no need to compute the
        // crashes.
        if spent && self.stats.is_hit(Limit::Crashes) {
            return;
        }
        // With sessions, even a crash that leaves the node unchanged breaks its sessions.
        let may_skip = self.uses(Shortcut::IdleCrashes) && state.network.is_bag();
        let damages_disk = false;
        for action in self.crashes(state, damages_disk) {
            let is_skipped = may_skip && action.is_no_op();
            if !is_skipped && self.may_spend(state, Limit::Crashes) {
                self.offer(state, action, offers);
            }
        }
    }

    /// The crashes of all running nodes, each once for every number of its pending disk writes that
    /// may survive.
    fn crashes(&self, state: &AnyCluster, damaged: bool) -> impl Iterator<Item = Action> {
        state.running().flat_map(move |node| {
            let kept = 0..=state.node(node).outstanding;
            kept.map(move |kept| self.action(state, ModelStep::crash(node, kept, damaged)))
        })
    }

    fn offer_damages(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        let is_asked_for = self.settings.bounds.get(Limit::Damages) > 0;
        if !is_asked_for || !self.may_damage(state) || !self.may_spend(state, Limit::Damages) {
            return;
        }
        let damages_disk = true;
        for action in self
            .crashes(state, damages_disk)
            .filter(|it| !it.is_no_op())
        {
            self.offer(state, action, offers);
        }
    }

    /// Returns whether a disk may be damaged. Other nodes must have the data, and all earlier
    /// damage must be repaired.
    pub(crate) fn may_damage(&self, state: &AnyCluster) -> bool {
        let repairs = |node| self.system.repairs(node, state.node(node));
        state.nodes().count() > 1 && !state.nodes().any(repairs)
    }

    fn offer_losses(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        // A system that assumes a time of arrival also assumes that no message is lost.
        let lossless = self.synchrony.is_some();
        // With the shortcut, a message that is never delivered counts as lost. Explicit losses are
        // then needed only to make room in a full network.
        let is_skipped = self.uses(Shortcut::Losses) && !offers.is_network_full;
        if lossless || is_skipped {
            return;
        }
        for (slot, envelope) in state.network.deliverable() {
            if self.may_lose(state, envelope) {
                offers.actions.push(Action::new(ModelStep::Lose { slot }));
            }
        }
    }

    /// Returns whether the loss of this message is a step. Sessions lose messages only by breaking.
    pub(crate) fn may_lose(&self, state: &AnyCluster, envelope: &AnyEnvelope) -> bool {
        match self.links {
            Links::Lossy => !envelope.is_repeated_request,
            Links::Sessions => false,
            // These links guarantee delivery only between nodes that never crash.
            Links::Reliable | Links::Ordered => state.has_crashed_endpoint(envelope),
        }
    }

    /// Adds an action if the network has room for its messages. If a client could react to a lost
    /// answer, also adds that variant.
    #[inline(always)]
    fn offer(&self, state: &AnyCluster, action: Action, offers: &mut ActionSink<'_>) {
        if !self.has_room(state, &action) {
            self.stats.mark_hit(Limit::InFlight);
            offers.is_network_full = true;
            return;
        }
        let may_lose = state.budget.left(Limit::Retries) > 0 && action.has_answers();
        if may_lose && self.is_worth_losing(state, action.outputs()) {
            let lost = Action {
                answer_lost: true,
                ..action.clone()
            };
            offers.actions.push(lost);
        }
        offers.actions.push(action);
    }

    /// Returns whether the messages in flight after this action are within `--in-flight`.
    fn has_room(&self, state: &AnyCluster, action: &Action) -> bool {
        let room = usize::from(self.settings.bounds.get(Limit::InFlight));
        // A bound of zero means no limit.
        if room == 0 {
            return true;
        }
        if action.sent().next().is_none() {
            return true;
        }

        // A message without a session is dropped, and takes no room. These steps can begin or end a
        // session, so count their messages against the network as it is after the step.
        let mut network = Cow::Borrowed(&state.network);
        if matches!(
            action.step,
            ModelStep::Tell { .. } | ModelStep::Crash { .. }
        ) {
            // This flag matters only for the loss of a message.
            let loses_rest = false;
            action
                .step
                .apply_to(network.to_mut(), self.links, loses_rest);
        }
        // Repeated requests stay with their clients, so they take no room in the network.
        let takes_room =
            |it: &&Shared<AnyEnvelope>| network.accepts(it.from, it.to) && !it.is_repeated_request;
        let sent = action.sent().filter(takes_room).count();
        let repeated = network.bag().iter().filter(|it| it.is_repeated_request);
        let in_flight = network.len() - repeated.count();

        let is_taken = matches!(action.step, ModelStep::Deliver { copy: false, .. });
        sent == 0 || in_flight - usize::from(is_taken) + sent <= room
    }

    /// Returns whether a client would retry if the answers among these outputs were lost.
    pub(crate) fn is_worth_losing(&self, state: &AnyCluster, outputs: &[AnyOutput]) -> bool {
        let would_retry = |index: usize| {
            self.plan[index].may_retry && state.ops()[index].stage.result().is_none()
        };
        let is_missed = |out: &_| matches!(out, AnyOutput::Answer(it) if would_retry(it.operation));
        outputs.iter().any(is_missed)
    }

    /// Returns whether the budget of `limit` allows another step. If not, records that the limit
    /// was reached.
    fn may_spend(&self, state: &AnyCluster, limit: Limit) -> bool {
        let may = state.budget.left(limit) > 0;
        if !may {
            self.stats.mark_hit(limit);
        }
        may
    }
}
