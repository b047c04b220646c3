//! The actions that a state enables.

use tribunal_machine::machine::{ClockUse, NodeId};

use crate::action::{Action, Step};
use crate::bounds::Limit;
use crate::clients::{Progress, Stage};
use crate::cluster::AnyCluster;
use crate::labels::{AnyEnvelope, SetTimer, TimerName};
use crate::model::AnyModel;
use crate::react::ATTEMPTS_MAX;
use crate::subject::{AnyPlanned, Left};

struct Offers<'a> {
    actions: &'a mut Vec<Action>,
    /// Whether anything but a fault can happen, or could with a larger budget.
    progress: bool,
    /// The same, even if every message in the bag is lost. Also true if no client waits.
    hope: bool,
    /// Whether the network is too full for some action.
    full: bool,
    is_stuck: bool,
}

/// The actions that do not depend on the messages in flight.
pub(crate) struct Standing {
    actions: Box<[Action]>,
    is_stuck: bool,
}

impl<'a> Offers<'a> {
    fn none(actions: &'a mut Vec<Action>) -> Self {
        Offers {
            actions,
            progress: false,
            hope: false,
            full: false,
            is_stuck: false,
        }
    }
}

impl AnyModel {
    pub(crate) fn enabled(&self, state: &AnyCluster, actions: &mut Vec<Action>) {
        let mut offers = self.deliveries(state, actions);
        self.offer_standing(state, &mut offers);
        self.offer_losses(state, &mut offers);
        self.offer_end(state, offers);
    }

    /// The same, reusing the [`Standing`] of a state with the same core and budgets. Requires
    /// [`AnyModel::is_standing_apart`]. `known` looks it up by two more facts: whether a message
    /// can be delivered, and whether the network is empty.
    pub(crate) fn enabled_by<'a>(
        &self,
        state: &AnyCluster,
        actions: &mut Vec<Action>,
        known: impl FnOnce([bool; 2], &dyn Fn() -> Standing) -> &'a Standing,
    ) {
        let mut offers = self.deliveries(state, actions);
        let answers = [offers.progress, state.network.is_empty()];
        let (progress, hope) = (offers.progress, offers.hope);
        let standing = known(answers, &|| {
            let mut actions = Vec::with_capacity(16);
            let mut offers = Offers {
                progress,
                hope,
                ..Offers::none(&mut actions)
            };
            self.offer_standing(state, &mut offers);
            Standing {
                is_stuck: offers.is_stuck,
                actions: actions.into(),
            }
        });
        offers.actions.extend_from_slice(&standing.actions);
        offers.is_stuck = standing.is_stuck;
        self.offer_end(state, offers);
    }

    /// Whether all actions except deliveries follow from what [`AnyModel::enabled_by`] knows.
    pub(crate) fn is_standing_apart(&self, state: &AnyCluster) -> bool {
        let is_bounded = self.settings.bounds.get(Limit::InFlight) > 0;
        let is_loss_told = !self.settings.reductions.loss;
        state.network.is_bag() && self.synchrony.is_none() && !is_bounded && !is_loss_told
    }

    fn deliveries<'a>(&self, state: &AnyCluster, actions: &'a mut Vec<Action>) -> Offers<'a> {
        let mut offers = Offers {
            hope: !state.is_awaited(),
            ..Offers::none(actions)
        };
        self.offer_deliveries(state, &mut offers);
        offers
    }

    fn offer_standing(&self, state: &AnyCluster, offers: &mut Offers<'_>) {
        self.offer_requests(state, offers);
        self.offer_administration(state, offers);
        for node in state.running() {
            self.offer_persists(state, node, offers);
            self.offer_expiries(state, node, offers);
        }
        self.offer_sessions(state, offers);
        self.offer_ticks(state, offers);
        // Everything below is a fault, which resolves nothing.
        offers.is_stuck = !offers.progress || !offers.hope;
        self.offer_crashes(state, offers);
        self.offer_damages(state, offers);
        self.offer_halts(state, offers);
    }

    fn offer_end(&self, state: &AnyCluster, offers: Offers<'_>) {
        // If nobody asks for anything, nothing has to start.
        let is_idle = || self.plan.is_empty() && *state == self.start;
        if offers.is_stuck && !self.subject.may_end(state) && !is_idle() {
            offers.actions.push(Action::new(Step::Stuck));
        }
    }

    fn offer_deliveries(&self, state: &AnyCluster, offers: &mut Offers<'_>) {
        let bag = state.network.is_bag();
        // If time waits for a message, it does not equal a lost one.
        let may_stay = bag && self.synchrony.is_none();
        let hope = offers.hope;
        for (slot, envelope) in state.network.deliverable() {
            let to = envelope.to;
            let deliver = |copy| self.action(state, Step::Deliver { slot, to, copy });
            let action = deliver(false);
            let idle = action.is_idle();
            if idle && may_stay && self.settings.reductions.no_ops {
                continue;
            }
            self.offer(state, action, offers);
            if bag && !idle && self.may_spend(state, Limit::Duplicates) {
                self.offer(state, deliver(true), offers);
            }
        }
        // An undelivered message also represents a lost one, so nothing may rely on its arrival.
        if may_stay {
            offers.hope = hope;
        }
    }

    fn offer_persists(&self, state: &AnyCluster, node: NodeId, offers: &mut Offers<'_>) {
        for count in 1..=state.node(node).outstanding {
            let action = self.action(state, Step::Persist { node, count });
            self.offer(state, action, offers);
        }
    }

    fn offer_expiries(&self, state: &AnyCluster, node: NodeId, offers: &mut Offers<'_>) {
        if node > NodeId(1) && self.is_untold(state) {
            return;
        }
        for &SetTimer { name: timer, limit } in &state.node(node).timers {
            if !self.may_expire(state, node, timer) {
                continue;
            }
            let spent = state.budget.left(limit) == 0;
            if spent && self.tally.is_hit(limit) && offers.progress && offers.hope {
                continue;
            }
            let action = self.action(state, Step::Expire { node, timer, limit });
            if self.settings.reductions.timers && action.is_idle() {
                continue;
            }
            let hope = offers.hope || !action.is_idle();
            offers.progress = true;
            if self.may_spend(state, limit) {
                self.offer(state, action, offers);
            }
            offers.hope = hope;
        }
    }

    pub(crate) fn may_expire(&self, state: &AnyCluster, node: NodeId, timer: TimerName) -> bool {
        self.synchrony.is_none() || self.subject.is_due(state, node, timer)
    }

    /// Whether all nodes are interchangeable, so that n1 represents every one.
    fn is_untold(&self, state: &AnyCluster) -> bool {
        self.settings.reductions.symmetry
            && state.network.is_empty()
            && state.halted == 0
            && state.nodes.iter().all(|node| *node == state.nodes[0])
            && self.subject.is_first(&state.ghost)
            && self.subject.is_symmetric()
    }

    fn offer_requests(&self, state: &AnyCluster, offers: &mut Offers<'_>) {
        self.note_planned(state);
        for (index, progress) in state.asked().iter().enumerate() {
            let again = progress.stage != Stage::Planned;
            if !self.may_request(state, index) || again && !self.may_spend(state, Limit::Retries) {
                continue;
            }
            for node in state.running() {
                let action = self.action(state, Step::request(index, node, again));
                if !self.settings.reductions.no_ops || !action.is_futile_request(state) {
                    self.offer(state, action, offers);
                }
            }
        }
    }

    /// Notes that a limit on operations was reached, once all planned ones were invoked.
    fn note_planned(&self, state: &AnyCluster) {
        for (limit, reads) in [(Limit::Operations, false), (Limit::Reads, true)] {
            let mut mine = state.asked().iter().zip(&*self.plan);
            let waits = |(progress, planned): (&Progress<_>, &AnyPlanned)| {
                planned.read == reads && progress.attempts == 0
            };
            if !self.tally.is_hit(limit) && !mine.any(waits) {
                self.tally.hit(limit);
            }
        }
    }

    /// Whether a client may send a request, budgets aside. A retry is possible even after an answer.
    pub(crate) fn may_request(&self, state: &AnyCluster, index: usize) -> bool {
        let (planned, progress) = (&self.plan[index], &state.asked()[index]);
        if progress.stage != Stage::Planned {
            return planned.may_retry && progress.attempts < ATTEMPTS_MAX;
        }
        let is_done =
            |other: usize| matches!(state.asked()[other].stage, Stage::Ok(_) | Stage::Failed);
        let mut earlier = (0..index).filter(|other| self.plan[*other].client == planned.client);
        let invoked = |other: usize| state.asked()[other].attempts > 0;
        earlier.all(is_done) && planned.follows.is_none_or(invoked)
    }

    fn offer_administration(&self, state: &AnyCluster, offers: &mut Offers<'_>) {
        for (place, each) in self.administration.iter().enumerate() {
            let limit = each.limit;
            if self.settings.bounds.get(limit) == 0 {
                continue;
            }
            for node in state.running() {
                let spent = state.budget.left(limit) == 0;
                if spent && self.tally.is_hit(limit) {
                    break;
                }
                let place = place as u8;
                let action = self.action(state, Step::Administer { node, place, limit });
                if action.is_idle() || !self.may_spend(state, limit) {
                    continue;
                }
                let before = (offers.progress, offers.hope);
                self.offer(state, action, offers);
                // No operator has to act, so this cannot resolve anything.
                (offers.progress, offers.hope) = before;
            }
        }
    }

    fn offer_sessions(&self, state: &AnyCluster, offers: &mut Offers<'_>) {
        if state.network.is_bag() {
            return;
        }
        for (node, peer, up) in state.network.tellable() {
            if self.may_tell(state, node, peer, up) {
                let action = self.action(state, Step::Tell { node, peer, up });
                self.offer(state, action, offers);
            }
        }
        let both_run = |(a, b): &(NodeId, NodeId)| !state.is_halted(*a) && !state.is_halted(*b);
        for (a, b) in state.network.breakable().filter(both_run) {
            if self.may_spend(state, Limit::Breaks) {
                offers.actions.push(Action::new(Step::Break { a, b }));
            }
        }
    }

    /// Whether a node may learn the state of a session. Sessions with a stopped peer never come up.
    pub(crate) fn may_tell(
        &self,
        state: &AnyCluster,
        node: NodeId,
        peer: NodeId,
        up: bool,
    ) -> bool {
        let is_told_in_vain = up && state.is_halted(peer);
        !state.is_halted(node) && !is_told_in_vain
    }

    fn offer_ticks(&self, state: &AnyCluster, offers: &mut Offers<'_>) {
        // A node notices time only when a timer wakes it. Its clock may wait for a slower one.
        let is_noticed = state
            .running()
            .any(|node| !state.node(node).timers.is_empty());
        for node in state.running() {
            if !self.may_tick(state, node) {
                continue;
            }
            offers.progress = true;
            offers.hope |= is_noticed;
            if self.may_spend(state, Limit::Ticks) {
                offers.actions.push(self.action(state, Step::Tick { node }));
            }
        }
    }

    /// Whether a clock may advance: it must not get too far ahead, and nothing may be late.
    pub(crate) fn may_tick(&self, state: &AnyCluster, node: NodeId) -> bool {
        let ClockUse::BoundedDrift { drift } = self.clock else {
            return false;
        };
        let drift = self.settings.bounds.drift.unwrap_or(drift);
        // Different clocks at the start do not count as drift.
        let run = |node| state.clock(node).0 - self.subject.clock_at_start(node).0;
        let slowest = state.running().map(run).min();
        let ahead = run(node) + 1 - slowest.unwrap_or_default();
        ahead <= drift && !self.is_awaited(state, node)
    }

    fn is_awaited(&self, state: &AnyCluster, node: NodeId) -> bool {
        let Some(synchrony) = self.synchrony else {
            return false;
        };
        let clock = state.clock(node);
        let late = |message: &AnyEnvelope| {
            message.to == node && clock >= synchrony.arrives_by(message.sent)
        };
        let due = |timer: &SetTimer| self.subject.is_due(state, node, timer.name);
        clock.0 >= synchrony.from
            && (state.network.messages().any(late) || state.node(node).timers.iter().any(due))
    }

    fn offer_halts(&self, state: &AnyCluster, offers: &mut Offers<'_>) {
        for node in state.running() {
            if self.may_spend(state, Limit::Halts) {
                offers.actions.push(Action::new(Step::Halt { node }));
            }
        }
    }

    fn offer_crashes(&self, state: &AnyCluster, offers: &mut Offers<'_>) {
        let spent = state.budget.left(Limit::Crashes) == 0;
        if spent && self.tally.is_hit(Limit::Crashes) {
            return;
        }
        let may_skip = self.settings.reductions.no_ops && state.network.is_bag();
        for action in self.crashes(state, false) {
            if !(may_skip && action.is_idle()) && self.may_spend(state, Limit::Crashes) {
                self.offer(state, action, offers);
            }
        }
    }

    /// The crashes of all running nodes, each with any number of its outstanding persists.
    fn crashes(&self, state: &AnyCluster, damaged: bool) -> impl Iterator<Item = Action> {
        state.running().flat_map(move |node| {
            let kept = 0..=state.node(node).outstanding;
            kept.map(move |kept| self.action(state, Step::crash(node, kept, damaged)))
        })
    }

    fn offer_damages(&self, state: &AnyCluster, offers: &mut Offers<'_>) {
        let is_asked_for = self.settings.bounds.get(Limit::Damages) > 0;
        if !is_asked_for || !self.may_damage(state) || !self.may_spend(state, Limit::Damages) {
            return;
        }
        for action in self.crashes(state, true).filter(|action| !action.is_idle()) {
            self.offer(state, action, offers);
        }
    }

    /// Whether a disk may be damaged: other nodes must have the data, and earlier damage be
    /// repaired.
    pub(crate) fn may_damage(&self, state: &AnyCluster) -> bool {
        let repairs = |node| self.subject.repairs(node, state.node(node));
        state.nodes().count() > 1 && !state.nodes().any(repairs)
    }

    fn offer_losses(&self, state: &AnyCluster, offers: &mut Offers<'_>) {
        let lossless = self.synchrony.is_some();
        if lossless || self.settings.reductions.loss && !offers.full {
            return;
        }
        let losses = state.network.different();
        let losses = losses.map(|(slot, _)| Action::new(Step::Lose { slot }));
        offers.actions.extend(losses);
    }

    /// Adds an action if the network has room for its messages. If a client could react to a lost
    /// answer, also adds that variant.
    fn offer(&self, state: &AnyCluster, action: Action, offers: &mut Offers<'_>) {
        offers.progress = true;
        offers.hope = true;
        if !self.has_room(state, &action) {
            self.tally.hit(Limit::InFlight);
            offers.full = true;
            return;
        }
        if state.budget.left(Limit::Retries) > 0 && self.is_worth_losing(state, &action) {
            let unheard = Action {
                unheard: true,
                ..action.clone()
            };
            offers.actions.push(unheard);
        }
        offers.actions.push(action);
    }

    fn has_room(&self, state: &AnyCluster, action: &Action) -> bool {
        let room = usize::from(self.settings.bounds.get(Limit::InFlight));
        if room == 0 {
            return true;
        }
        let sent = action.outputs().iter().filter_map(Left::envelope);
        let sent = sent
            .filter(|it| state.network.accepts(it.from, it.to))
            .count();
        let taken = usize::from(matches!(action.step, Step::Deliver { copy: false, .. }));
        sent == 0 || state.network.len() - taken + sent <= room
    }

    /// Whether a client would retry without the answers of this action.
    pub(crate) fn is_worth_losing(&self, state: &AnyCluster, action: &Action) -> bool {
        let would_retry = |index: usize| {
            self.plan[index].may_retry && state.asked()[index].stage.result().is_none()
        };
        let is_missed = |left: &Left| matches!(left, Left::Answer(it) if would_retry(it.operation));
        action.has_answers() && action.outputs().iter().any(is_missed)
    }

    fn may_spend(&self, state: &AnyCluster, limit: Limit) -> bool {
        let may = state.budget.left(limit) > 0;
        if !may {
            self.tally.hit(limit);
        }
        may
    }
}
