//! Shortcuts: steps that a search skips as long as no *judgement* could notice. A judgement is a
//! property, a goal, or another method of the system that reads a state, such as `may_end`.
//!
//! For example, a search need not lose a message, because it can just never deliver it. The skipped
//! state differs from a visited one only in the messages in flight. So the shortcut is sound unless
//! a judgement reads the messages.
//!
//! Systems do not declare what they read, so a search records it as a set of `Parts`
//! ([`crate::state::read_tracking`]). At the first read that could reveal a shortcut, the search
//! restarts without that shortcut. The reads of the visited states are enough, because a judgement
//! is a pure function. If it has read none of those parts in a visited state, it takes the same
//! course in every skipped state that the visited state represents.
//!
//! | part of a state | holds |
//! |---|---|
//! | `MACHINES`, `MESSAGES` | the nodes' state machines, and the messages in flight |
//! | `CLIENTS` | the clients' requests and responses |
//! | `GHOST` | the system's own record of past events |
//! | `BUDGETS` | the numbers of events that the bounds still allow |
//! | `HAD_FAULTS` | the flag that there was a fault |
//!
//! A system that [vouches for its judgements](crate::ModelSystem::VOUCHES_FOR_REDUCTIONS) keeps all
//! shortcuts, whatever it reads.

use std::sync::Arc;

use tribunal_machine::NodeId;

use crate::checking::panics::catch_panic;
use crate::definition::bounds::{Granularity, Limit, Reductions};
use crate::erased::dyn_system::{CheckKind, SystemSpec};
use crate::state::read_tracking::{Parts, track_reads};
use crate::steps::model::AnyModel;

/// A kind of step that a search skips. The user turns shortcuts off with the coarser options in
/// `Reductions`; see `is_among`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shortcut {
    /// A message that is never delivered represents a lost one.
    Losses,
    /// A message that its receiver ignores stays in flight.
    IgnoredMessages,
    /// A request that a node refuses at once, without any change, counts as not sent yet.
    Refusals,
    /// A crash that changes nothing is left out.
    IdleCrashes,
    /// A timeout that changes nothing is left out.
    IdleTimeouts,
    /// A *persist*, a node's write to its disk, completes in the step that requested it, if nothing
    /// could leave the node in between ([`crate::node`]).
    HarmlessPersists,
}

impl Shortcut {
    const ALL: [Shortcut; 6] = [
        Shortcut::Losses,
        Shortcut::IgnoredMessages,
        Shortcut::Refusals,
        Shortcut::IdleCrashes,
        Shortcut::IdleTimeouts,
        Shortcut::HarmlessPersists,
    ];

    /// The parts in which a skipped state can differ from the state that represents it.
    #[inline]
    pub(crate) fn revealed_by(self) -> Parts {
        match self {
            Shortcut::Losses => Parts::MESSAGES,
            // The skipped step would have removed the message, or else spent a duplicate from the
            // budget.
            Shortcut::IgnoredMessages => Parts::MESSAGES | Parts::BUDGETS,
            // The operation would have failed, and the ghost would have seen the response.
            Shortcut::Refusals => Parts::CLIENTS | Parts::GHOST,
            // The crash would have counted as a fault and spent a budget. It would also have
            // released the node from the responses that it owes to clients.
            Shortcut::IdleCrashes => Parts::HAD_FAULTS | Parts::BUDGETS | Parts::CLIENTS,
            Shortcut::IdleTimeouts => Parts::BUDGETS,
            Shortcut::HarmlessPersists => {
                // While a node waits for its disk, its state machine is hidden from properties, and
                // the ghost has not seen the step yet.
                let while_waiting = Parts::MACHINES | Parts::GHOST;
                // A crash during the wait is skipped too:
                //
                //   skipped:  n1 handles an input, n1 crashes before its persist completes
                //   visited:  n1 crashes
                //
                // Both leave n1 the same. But only the first has used up the input: a message, a
                // timeout from the budget, or a client's request.
                let after_crash =
                    Parts::MESSAGES | Parts::BUDGETS | Parts::CLIENTS | Parts::HAD_FAULTS;
                while_waiting | after_crash
            }
        }
    }

    /// Returns whether the options of the search enable this shortcut.
    #[inline]
    fn is_among(self, reductions: Reductions) -> bool {
        match self {
            Shortcut::Losses => reductions.loss,
            Shortcut::IgnoredMessages | Shortcut::Refusals | Shortcut::IdleCrashes => {
                reductions.no_ops
            }
            Shortcut::IdleTimeouts => reductions.timers,
            Shortcut::HarmlessPersists => reductions.at_once,
        }
    }
}

impl AnyModel {
    /// Returns whether a shortcut is enabled, and no known read could reveal it. `self.read` has
    /// the parts that judgements were known to read when this search began.
    #[inline]
    pub(crate) fn uses(&self, shortcut: Shortcut) -> bool {
        shortcut.is_among(self.settings.reductions) && !self.read.overlaps(shortcut.revealed_by())
    }

    /// Ends the search if a judgement that has read these parts could notice one of its shortcuts.
    /// The check then restarts it, with a model from `without_noticeable_shortcuts`.
    pub(crate) fn note_read(&self, read: Parts) {
        if self.is_vouched_for {
            return;
        }
        let is_revealed = |shortcut: &Shortcut| {
            // With `--host atomic`, all persists complete at once anyway, so that shortcut skips
            // nothing.
            let has_effect = *shortcut != Shortcut::HarmlessPersists
                || self.settings.granularity == Granularity::Staged;
            has_effect && self.uses(*shortcut) && read.overlaps(shortcut.revealed_by())
        };
        if Shortcut::ALL.iter().any(is_revealed) {
            self.stats.mark_revealing(read);
        }
    }

    /// Returns the model without the shortcuts that its judgements could notice, as far as that is
    /// known before a search. `read_earlier` has the parts that they read in earlier searches.
    pub(crate) fn without_noticeable_shortcuts(
        self,
        spec: &SystemSpec,
        read_earlier: Parts,
    ) -> Self {
        if self.is_vouched_for {
            return self;
        }

        let read = read_earlier | self.read | self.read_at_start();

        // For most shortcuts, storing `read` in the model is enough, because `uses` tests it. Two
        // reductions are applied by code that sees only the settings, so turn them off there.
        let has_harmless_persists = !read.overlaps(Shortcut::HarmlessPersists.revealed_by())
            && self.has_harmless_persists();
        let must_keep_dead = self.must_keep_dead_messages(read);
        let mut settings = self.settings;
        settings.reductions.at_once &= has_harmless_persists;
        settings.reductions.dead &= !must_keep_dead;

        // These reductions have shaped the first state too, so build the model again.
        let mut model = AnyModel::new(Arc::clone(&self.system), spec, settings, self.start.salt);
        // A model that keeps dead messages checks that they have no effect. That check is for a
        // user who turns `dead` off, so leave it out if the messages are kept only for a judgement.
        model.checks_dead_messages = self.checks_dead_messages && !must_keep_dead;
        model.read = read;
        // Keep the user's choice of a single property.
        model.judging_only(self.only)
    }

    /// Returns whether the reduction `dead` is on, and must be turned off.
    ///
    /// That reduction is no `Shortcut`, because it skips no step. It drops the *dead* messages,
    /// which the system declares harmless forever. A judgement that reads the messages would miss
    /// them.
    fn must_keep_dead_messages(&self, read: Parts) -> bool {
        self.settings.reductions.dead && read.overlaps(Parts::MESSAGES)
    }

    /// Returns the parts that are known to matter before any search: the parts that the judgements
    /// of the first state read, and the parts on which this system's steps depend.
    fn read_at_start(&self) -> Parts {
        // Ignore a panic here. The search reports it when it judges the same state.
        let judge = || {
            catch_panic(|| {
                (
                    self.reached_goals(&self.start),
                    self.judge_invariants(&self.start),
                )
            })
        };
        let (_, read) = track_reads(judge);

        // In two cases a refusal matters even if no judgement reads it. Counting `CLIENTS` as read
        // then turns off `Refusals`, and the other shortcuts that affect clients.
        //
        // 1. A client with several operations goes on to the next only after a response.
        let has_sequences = self.plan.iter().any(|it| !it.is_first_of_client);
        // 2. A liveness property looks for a path to a good state, and that path may need a
        //    request. After a real refusal, the request is used up, and there may be no path. The
        //    shortcut keeps the request available, and so would hide that violation.
        let has_recoveries = self.properties.iter().any(|property| {
            matches!(property.check, CheckKind::Recoverable(_))
                && self.checks_property(property.name)
        });
        read | Parts::CLIENTS.only_if(has_sequences || has_recoveries)
    }

    /// Returns whether no node can tell a persist that completes at once from one that takes time.
    fn has_harmless_persists(&self) -> bool {
        // A node's outputs leave in order, so a message that waits for the disk holds back all
        // later outputs. But say that its connection breaks. The node then drops that message, and
        // its next message can leave before the persist completes. So the network must be a *bag*
        // of unordered messages, which has no connections.
        let is_bag = self.start.network.is_bag();
        // A full network blocks a step whose messages leave at once, but not one whose messages
        // wait for the disk. So the messages in flight must have no limit, which is written as 0.
        let is_unlimited = self.settings.bounds.get(Limit::InFlight) == 0;

        // Finally, the state machine must do nothing when a persist completes. `ignores_persists`
        // promises that for every state, so asking about one node is enough.
        let first = (NodeId(1), &**self.start.node(NodeId(1)));
        is_bag && is_unlimited && self.system.ignores_persists(first)
    }
}
