//! Runs one search of `tribunal check`, and restarts it if a reduction turns out to be unsound or
//! worth adding.
//!
//! A reduction skips states that other states represent. Some reductions are sound only for some
//! systems, so a search assumes that they are, and verifies that as it goes. Each try is an
//! *attempt*. Another attempt follows in these cases, which `Attempts::run` tests in this order:
//!
//! 1. A property could notice a *shortcut*. For example, a search need not lose a message, because
//!    it can just never deliver it. The two states differ only in the messages in flight, so that
//!    is sound unless a property reads those. A search records which parts of a state its
//!    properties read. If one reads the messages, the next attempt does without this shortcut.
//! 2. The search has grown large, and some nodes look interchangeable. The next attempt uses
//!    symmetry. If the nodes then behave differently after all, a further attempt does without it.
//! 3. The search has dropped *dead* messages, which the system declares harmless forever. An
//!    *audit* afterwards delivers each of them to the later states of its receiver, and one has an
//!    effect. The next attempt keeps all messages.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tribunal_machine::assumptions::Links;

use super::check::{CheckOptions, CheckResult, ClusterCheck};
use super::check_run::read_by_saved_search;
use super::dead_audit::DeadAudit;
use super::extras::{SearchExtras, SearchOutcome};
use super::search::{OnProgress, Order};
use crate::definition::bounds::{ANY, Limit, Reductions};
use crate::engine::Checkpoint;
use crate::erased::dyn_system::SystemSpec;
use crate::reductions::HeldMessages;
use crate::reductions::symmetry::{Renaming, Symmetry, SymmetryProbe, USUAL_STATES_BEFORE};
use crate::state::read_tracking::Parts;

/// The way in which an attempt uses symmetry.
#[derive(Clone)]
enum SymmetryUse {
    /// No symmetry yet. Once the search is large, a `SymmetryProbe` tests for interchangeable
    /// nodes, and stops the attempt if it finds some.
    Undecided,
    /// Symmetry under these renamings of the nodes.
    With(Vec<Renaming>),
    /// No symmetry. Contains the reason if the protocol turned out to be asymmetric.
    Without(Option<String>),
}

/// The result of an attempt: an outcome, or the reason for another attempt.
enum AttemptEnd {
    Final(Box<SearchOutcome>),
    /// The next attempt must use symmetry in this way.
    ChangeSymmetry(SymmetryUse),
    /// A dropped message could have had an effect, so the next attempt must keep all messages.
    KeepDeadMessages,
    /// A property or a goal read these parts of a state, so the next attempt must take no shortcut
    /// that affects them.
    DropShortcuts(Parts),
}

/// The facts that earlier attempts have learnt about the system.
#[derive(Clone, Copy)]
pub(super) struct Lessons {
    /// True while the system's declarations of dead messages are trusted and checked. False once
    /// such a message has had an effect.
    pub(super) checks_dead_messages: bool,
    /// The parts of a state that the system's properties and goals read.
    pub(super) read: Parts,
}

impl Lessons {
    /// The assumptions of a first attempt.
    pub(super) const NONE: Lessons = Lessons {
        checks_dead_messages: true,
        read: Parts::NONE,
    };
}

/// The state that carries over from one attempt to the next.
struct Attempts<'a> {
    spec: &'a SystemSpec,
    /// Further options, such as a limit on states.
    extras: &'a SearchExtras,
    options: CheckOptions,
    symmetry: SymmetryUse,
    lessons: Lessons,
    /// The number of states that abandoned attempts visited.
    abandoned_states: u64,
}

/// Runs attempts at a search until one has a final outcome.
pub(crate) fn check_cluster(
    spec: &SystemSpec,
    options: &CheckOptions,
    extras: &SearchExtras,
    progress: OnProgress<'_>,
) -> CheckResult<SearchOutcome> {
    let mut attempts = Attempts {
        spec,
        extras,
        options: options.clone(),
        symmetry: first_symmetry(options, extras),
        lessons: Lessons::NONE,
        abandoned_states: 0,
    };
    // A resumed search must use the same shortcuts as the saved search.
    if let Some(file) = &options.checkpoint {
        attempts.lessons.read = read_by_saved_search(file);
    }

    let (began, mut time_before) = (Instant::now(), Duration::ZERO);
    loop {
        match attempts.run(progress)? {
            AttemptEnd::Final(mut outcome) => {
                outcome.report.time += time_before;
                return Ok(*outcome);
            }
            AttemptEnd::ChangeSymmetry(symmetry) => attempts.symmetry = symmetry,
            AttemptEnd::KeepDeadMessages => attempts.keep_dead_messages()?,
            AttemptEnd::DropShortcuts(read) => attempts.drop_shortcuts(read)?,
        }
        // All attempts share one time limit.
        time_before = began.elapsed();
        attempts.options.timeout = options.timeout.map(|all| all.saturating_sub(time_before));
    }
}

/// Chooses how the first attempt uses symmetry.
fn first_symmetry(options: &CheckOptions, extras: &SearchExtras) -> SymmetryUse {
    let states_before = extras.states_before_symmetry.unwrap_or(USUAL_STATES_BEFORE);
    // A restart with symmetry throws away `states_before` states. That pays only if the limit on
    // states is at least four times as high.
    let may_pay_off = extras
        .states_max
        .is_none_or(|most| most / 4 >= states_before);
    // Only the depth-first engines compute the fingerprints that symmetry needs. Symmetry also
    // needs its tables of renamed values, which a checkpoint does not store.
    if may_pay_off && options.order == Order::DepthFirst && options.checkpoint.is_none() {
        return SymmetryUse::Undecided;
    }
    SymmetryUse::Without(None)
}

impl Attempts<'_> {
    /// Makes one attempt, and decides whether another must follow.
    fn run(&mut self, progress: OnProgress<'_>) -> CheckResult<AttemptEnd> {
        let (options, extras) = (&self.options, self.extras);
        // Clients perform the system's own operations. Only simulations take them from a workload.
        let workload = None;
        let check =
            ClusterCheck::build(self.spec, options, workload, self.lessons, self.held_form())?;
        let check = check.with_liveness_of(extras);
        check.free_cache_if_safe(extras);

        let drops_dead = check.model.settings.reductions.dead;
        let audit = drops_dead.then(Arc::<DeadAudit>::default);
        let mut model = check.main_model(extras, audit.clone());
        match &self.symmetry {
            SymmetryUse::Undecided => {
                let states = extras.states_before_symmetry.unwrap_or(USUAL_STATES_BEFORE);
                model.probe = SymmetryProbe::after(states, &model).map(Arc::new);
            }
            SymmetryUse::With(renamings) => {
                let threads = options.threads.max(1);
                let symmetry = Symmetry::new(model.clone(), renamings.clone(), threads);
                model.symmetry = Some(Arc::new(symmetry));
            }
            SymmetryUse::Without(_) => {}
        }
        // The search consumes the model, so keep handles to the parts that collect its findings.
        let (probe, symmetry, stats) = (
            model.probe.clone(),
            model.symmetry.clone(),
            model.stats.clone(),
        );
        let outcome = check.check(model, extras, progress);

        // The search has replayed any counterexample without reductions. So a violation is real
        // even if a reduction was unsound, and needs no further attempt.
        let is_violated = (outcome.as_ref()).is_ok_and(|it| it.report.violated().next().is_some());

        // Case 1: a property has read a part of the state that could reveal a shortcut.
        if let Some(read) = stats
            .revealing()
            .filter(|_| !is_violated && outcome.is_ok())
        {
            self.abandoned_states += stats.judged_count();
            return Ok(AttemptEnd::DropShortcuts(read));
        }

        // Case 2: restart with symmetry if the probe found interchangeable nodes, or without
        // symmetry if nodes that seemed interchangeable behaved differently. A probe that has run
        // finds either the renamings, or the reason why the nodes are not interchangeable.
        let finding = probe.and_then(|it| it.finding());
        let difference = symmetry.as_deref().and_then(Symmetry::difference);
        let next = match (&finding, difference) {
            _ if is_violated => None,
            (Some(Ok(renamings)), _) if outcome.is_ok() => {
                Some(SymmetryUse::With(renamings.clone()))
            }
            (_, Some(difference)) => Some(SymmetryUse::Without(Some(difference.to_owned()))),
            _ => None,
        };
        if let Some(next) = next {
            self.abandoned_states += stats.judged_count();
            return Ok(AttemptEnd::ChangeSymmetry(next));
        }

        let mut outcome = outcome?;
        // Case 3: a dropped message has an effect. A search that ended early proves nothing, so it
        // needs no audit, unless a checkpoint lets a later process complete it. That process will
        // not know which messages this one has dropped, so they must be audited here.
        let is_given_up = outcome.report.is_cut_short && options.checkpoint.is_none();
        let needs_audit = !is_violated && !is_given_up;
        if needs_audit && audit.is_some_and(|it| it.finds_effect(&check.model)) {
            return Ok(AttemptEnd::KeepDeadMessages);
        }

        // This attempt is the last. A default check limits the total work of the searches that it
        // generates, in states. So such a search reports the work beyond its own states, as a
        // *surcharge*. That includes its abandoned attempts.
        if extras.has_surcharge {
            outcome.surcharge += self.abandoned_states;
        }
        // The report says that symmetry was used, or why it could not be.
        match &self.symmetry {
            SymmetryUse::Undecided => outcome.omissions.asymmetry = finding.and_then(Result::err),
            SymmetryUse::With(_) => _ = outcome.omissions.reductions.insert("symmetry"),
            SymmetryUse::Without(why) => outcome.omissions.asymmetry = why.clone(),
        }
        Ok(AttemptEnd::Final(Box::new(outcome)))
    }

    /// Chooses the form in which a node *holds* the messages that wait for a write to its disk: as
    /// sent, sorted by receiver, or as a set. The last two forms make more states equal.
    fn held_form(&self) -> HeldMessages {
        let bounds = self.options.bounds;
        let has_any_duplicates = bounds.get(Limit::Duplicates) == ANY;
        let has_in_flight_limit = bounds.get(Limit::InFlight) != 0;
        let is_lossy = self.spec.assumptions.links == Links::Lossy;
        // If the network may duplicate a message at will, one copy is as good as two. That does not
        // hold with a limit on the messages in flight, because each copy takes room.
        let is_one_copy_enough = has_any_duplicates && !has_in_flight_limit && is_lossy;

        match self.symmetry {
            _ if is_one_copy_enough => HeldMessages::AsSet,
            // A broadcast is ordered by its receivers' names, so renamed nodes would differ unless
            // their messages are sorted.
            SymmetryUse::With(_) => HeldMessages::ByReceiver,
            _ => HeldMessages::AsSent,
        }
    }

    /// Makes the next attempt keep all messages, because a dead message was not harmless after all.
    fn keep_dead_messages(&mut self) -> CheckResult<()> {
        // The saved search must go, or resuming it would find it complete. Later attempts save
        // none.
        if let Some(file) = self.options.checkpoint.take() {
            Checkpoint::remove(&file)?;
        }
        self.options.reductions = Reductions {
            dead: false,
            ..self.options.reductions
        };
        self.lessons.checks_dead_messages = false;
        Ok(())
    }

    /// Makes the next attempt avoid the shortcuts that a reader of these parts could notice.
    fn drop_shortcuts(&mut self, read: Parts) -> CheckResult<()> {
        self.lessons.read |= read;
        // The saved search has taken those shortcuts, so the next attempt must not resume it.
        match &self.options.checkpoint {
            Some(file) => Checkpoint::remove(file),
            None => Ok(()),
        }
    }
}
