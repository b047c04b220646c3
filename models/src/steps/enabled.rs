//! Lists the actions that a search can take in a state.
//!
//! `list_enabled` is the entry point, and `enabled_cached` a faster form of it. They call one
//! `offer_*` function for each kind of action. Such a function leaves a possible action out for
//! three reasons:
//!
//! - The state has no *budget* for it. A budget is what remains of a bound, such as the number of
//!   crashes. The bound is then marked as *hit*, so that the report can say that raising it would
//!   lead to more states.
//! - Its messages would exceed `--in-flight` (`offer`). That bound is then hit too.
//! - A *shortcut* skips it, because it changes nothing that a property could notice, as with a
//!   message that its receiver ignores.
//!
//! The same pass notes the state's `Prospects`: the ways in which it could still make progress.
//!
//! | module | holds |
//! |---|---|
//! | this one | deliveries, disk writes and sessions |
//! | `requests` | the requests of clients and of an operator |
//! | `time` | timeouts, and ticks of clocks |
//! | `faults` | crashes, damaged disks, halts and lost messages |
//! | `stuck` | the decision, from the prospects, whether the cluster is stuck |

mod faults;
mod requests;
mod stuck;
mod time;

use std::borrow::Cow;
use std::ops::Range;

use tribunal_machine::NodeId;
use tribunal_machine::assumptions::Links;

use self::stuck::Prospects;
use crate::definition::bounds::Limit;
use crate::erased::dyn_system::AnyOutput;
use crate::reductions::shortcuts::Shortcut;
use crate::state::cluster::AnyCluster;
use crate::state::labels::AnyEnvelope;
use crate::state::shared::Shared;
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::AnyModel;

/// Collects the enabled actions of one state, and its prospects.
struct ActionSink<'a> {
    actions: &'a mut Vec<Action>,
    prospects: Prospects,
    /// True if some action was left out because the network had no room for its messages.
    is_network_full: bool,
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
        // In a *bag*, messages are unordered. Without `synchrony`, they may take any time.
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

    fn offer_deliveries(&self, state: &AnyCluster, offers: &mut ActionSink<'_>) {
        let is_lossy = self.links == Links::Lossy;
        // A lossy network may leave a message in flight forever, which is the same as losing it.
        // Under a timing assumption (`synchrony`) it may not, because the receiver's clock waits
        // for the message.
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
            // A message that cannot stay in flight forever must arrive. That is a step even if the
            // receiver ignores the message.
            offers.prospects.by_itself |= !may_stay_in_flight;
            offers.prospects.by_message |= !is_ignored;
            if is_ignored && may_stay_in_flight && skips_ignored {
                continue;
            }

            // With `--duplicates any`, the network is a set, and keeps a delivered message.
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

    /// Offers to `Tell` a node that a session has begun or ended, and to `Break` a session. A
    /// *session* is like a TCP connection.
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
            // Only a lost message can take the later messages of its link with it.
            let loses_later_messages = false;
            action
                .step
                .apply_to(network.to_mut(), self.links, loses_later_messages);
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
