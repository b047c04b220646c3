//! Shortcuts: steps that a search skips as long as no *judgement* could notice. A judgement is a
//! property, a goal, or a *hook*: another method of the system that reads a state, such as
//! `may_end`.
//!
//! Each shortcut leaves out states that differ from a visited state in only a few parts. That is
//! sound if no property, goal or hook reads those parts. Systems do not declare what they read, so
//! a search records it ([`crate::state::read_tracking`]). At the first read that could reveal a
//! shortcut, the search restarts without that shortcut.
//!
//! The reads of the visited states are enough, because a judgement is a pure function. If it has
//! read none of those parts in a visited state, it takes the same course in every skipped state
//! that the visited state represents.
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
    /// A persist completes in the step that requested it ([`crate::node`]).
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
            // Duplicating such a message spends a budget.
            Shortcut::IgnoredMessages => Parts::MESSAGES | Parts::BUDGETS,
            Shortcut::Refusals => Parts::CLIENTS | Parts::GHOST,
            // A node that crashes no longer owes its responses.
            Shortcut::IdleCrashes => Parts::HAD_FAULTS | Parts::BUDGETS | Parts::CLIENTS,
            Shortcut::IdleTimeouts => Parts::BUDGETS,
            // Properties cannot see the state machine of a node that waits for its disk. Such a
            // node has also used up messages, timeouts and requests that a crash can leave without
            // any effect. `BEYOND_CORE` stands for the messages and the budgets.
            Shortcut::HarmlessPersists => {
                let of_crashes = Parts::BEYOND_CORE | Parts::CLIENTS | Parts::HAD_FAULTS;
                Parts::MACHINES | Parts::GHOST | of_crashes
            }
        }
    }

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
    /// Returns whether a shortcut is enabled, and no known read could reveal it.
    #[inline]
    pub(crate) fn uses(&self, shortcut: Shortcut) -> bool {
        shortcut.is_among(self.settings.reductions) && !self.read.overlaps(shortcut.revealed_by())
    }

    /// Ends the search if a judgement that has read these parts could notice one of its shortcuts.
    pub(crate) fn note_read(&self, read: Parts) {
        if self.is_vouched_for {
            return;
        }
        let is_revealed = |shortcut: &Shortcut| {
            // Only staged persists take a step of their own. With atomic ones, that shortcut skips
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
    /// known before a search. `read` has the parts that they read in earlier searches.
    pub(crate) fn without_revealed(self, spec: &SystemSpec, read: Parts) -> Self {
        if self.is_vouched_for {
            return self;
        }

        let read = read | self.read | self.read_at_start();
        let mut settings = self.settings;
        let reductions = &mut settings.reductions;
        // The reduction `dead` drops messages that the system declares harmless. A reader of the
        // messages would miss them.
        reductions.dead &= !read.overlaps(Parts::MESSAGES);
        reductions.at_once &= !read.overlaps(Shortcut::HarmlessPersists.revealed_by())
            && self.has_harmless_persists();

        // Dead messages are missing from the first state too, so the nodes start again.
        let mut model = AnyModel::new(Arc::clone(&self.system), spec, settings, self.start.salt);
        // Without that reduction, a search checks that dead messages have no effect. Skip this
        // check if the reduction was only dropped here, and not by the user.
        model.judges_dead =
            self.judges_dead && settings.reductions.dead == self.settings.reductions.dead;
        model.read = read;
        model.judging_only(self.only)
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

        // A refusal lets a client go on with its next operation.
        let has_sequences = self.plan.iter().any(|it| !it.is_first_of_client);
        // A liveness property looks for a path to a good state. That path may need a request that
        // another path has used up.
        let has_recoveries = self.properties.iter().any(|property| {
            matches!(property.check, CheckKind::Recoverable(_)) && self.may_break(property.name)
        });
        read | Parts::CLIENTS.only_if(has_sequences || has_recoveries)
    }

    /// Returns whether no node can tell a persist that completes at once from one that takes time.
    fn has_harmless_persists(&self) -> bool {
        // A broken session takes the messages that wait for the disk with it, so that later ones
        // can leave before the persist completes.
        let is_bag = self.start.network.is_bag();
        // A limit on the messages in flight (0 is none) makes a difference: a full network blocks a
        // step whose messages leave at once, but not one whose messages wait for the disk.
        let has_room = self.settings.bounds.get(Limit::InFlight) == 0;

        // The system's answer holds for every state, so one node is enough.
        let first = (NodeId(1), &**self.start.node(NodeId(1)));
        is_bag && has_room && self.system.ignores_persists(first)
    }
}
