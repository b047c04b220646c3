//! Runs one search, and restarts it if a reduction turns out to be unsound or worth adding.
//!
//! A reduction skips states that other states represent. Three reductions are verified during the
//! search: symmetry, dropping dead messages (which the system declares harmless), and shortcuts
//! (skipped steps that no property could notice). Each run of the search is an *attempt*.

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
    /// No symmetry yet. Once the search is large, it stops if some nodes are interchangeable.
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
    Needs(SymmetryUse),
    /// A dropped message could have had an effect, so the next attempt must keep all messages.
    NeedsDeadMessages,
    /// A property or a goal read these parts of a state, and could have noticed a shortcut.
    Revealed(Parts),
}

/// The facts that earlier attempts have learnt about the system.
#[derive(Clone, Copy)]
pub(super) struct Lessons {
    /// True while the system's declarations of dead messages are trusted and checked. False once
    /// such a message has had an effect.
    pub(super) judges_dead: bool,
    /// The parts of a state that the system's properties and goals read.
    pub(super) read: Parts,
}

impl Lessons {
    pub(super) const NONE: Lessons = Lessons {
        judges_dead: true,
        read: Parts::NONE,
    };
}

/// The state that carries over from one attempt to the next.
struct Attempts<'a> {
    spec: &'a SystemSpec,
    extras: &'a SearchExtras,
    options: CheckOptions,
    symmetry: SymmetryUse,
    lessons: Lessons,
    /// The number of states that abandoned attempts visited.
    wasted: u64,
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
        wasted: 0,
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
            AttemptEnd::Needs(symmetry) => attempts.symmetry = symmetry,
            AttemptEnd::NeedsDeadMessages => attempts.keep_dead_messages()?,
            AttemptEnd::Revealed(read) => attempts.drop_shortcuts(read)?,
        }
        // All attempts share one time limit.
        time_before = began.elapsed();
        attempts.options.timeout = options.timeout.map(|all| all.saturating_sub(time_before));
    }
}

/// Chooses how the first attempt uses symmetry.
fn first_symmetry(options: &CheckOptions, extras: &SearchExtras) -> SymmetryUse {
    let states_before = extras.states_before_symmetry.unwrap_or(USUAL_STATES_BEFORE);
    // A restart with symmetry pays only if the limit on states is well above the point of restart.
    let has_room = extras
        .states_max
        .is_none_or(|most| most / 4 >= states_before);
    // Only the depth-first engines compute the fingerprints that symmetry needs. A checkpoint does
    // not store the renamed values (images) that it needs either.
    if has_room && options.order == Order::DepthFirst && options.checkpoint.is_none() {
        return SymmetryUse::Undecided;
    }
    SymmetryUse::Without(None)
}

impl Attempts<'_> {
    fn run(&mut self, progress: OnProgress<'_>) -> CheckResult<AttemptEnd> {
        let (options, extras) = (&self.options, self.extras);
        // With `None`, clients follow the system's own plan instead of a workload.
        let check = ClusterCheck::build(self.spec, options, None, self.lessons, self.held())?;
        let check = check.with_extras(extras);

        let drops_dead = check.model.settings.reductions.dead;
        let audit = drops_dead.then(Arc::<DeadAudit>::default);
        let mut model = check.observed_model(extras, audit.clone());
        match &self.symmetry {
            SymmetryUse::Undecided => {
                let states = extras.states_before_symmetry.unwrap_or(USUAL_STATES_BEFORE);
                // After that many states, the probe tests whether some nodes are interchangeable.
                model.probe = SymmetryProbe::after(states, &model).map(Arc::new);
            }
            SymmetryUse::With(renamings) => {
                let threads = options.threads.max(1);
                let symmetry = Symmetry::new(model.clone(), renamings.clone(), threads);
                model.symmetry = Some(Arc::new(symmetry));
            }
            SymmetryUse::Without(_) => {}
        }
        // The search consumes the model, so keep handles to its observers.
        let (probe, symmetry, stats) = (
            model.probe.clone(),
            model.symmetry.clone(),
            model.stats.clone(),
        );
        let outcome = check.check(model, extras, progress);

        // A violation was replayed without any reduction, so it needs no further attempt.
        let is_refuted = (outcome.as_ref()).is_ok_and(|it| it.report.violated().next().is_some());
        if let Some(read) = stats.revealing().filter(|_| !is_refuted && outcome.is_ok()) {
            self.wasted += stats.judged_count();
            return Ok(AttemptEnd::Revealed(read));
        }

        // Restart with symmetry if the probe found interchangeable nodes, or without symmetry if
        // nodes that seemed interchangeable behaved differently.
        let finding = probe.and_then(|it| it.finding());
        let difference = symmetry.as_deref().and_then(Symmetry::difference);
        let next = match (&finding, difference) {
            _ if is_refuted => None,
            (Some(Ok(renamings)), _) if outcome.is_ok() => {
                Some(SymmetryUse::With(renamings.clone()))
            }
            (_, Some(difference)) => Some(SymmetryUse::Without(Some(difference.to_owned()))),
            _ => None,
        };
        if let Some(next) = next {
            self.wasted += stats.judged_count();
            return Ok(AttemptEnd::Needs(next));
        }

        let mut outcome = outcome?;
        // A saved search needs the audit even if it was cut short: it may be completed later, when
        // these drops are forgotten.
        let is_given_up = outcome.report.is_cut_short && options.checkpoint.is_none();
        if !is_refuted && !is_given_up && audit.is_some_and(|it| it.finds_effect(&check.model)) {
            return Ok(AttemptEnd::NeedsDeadMessages);
        }

        // The surcharge is work that counts against the budget besides the search's own states.
        if extras.has_surcharge {
            outcome.surcharge += self.wasted;
        }
        match &self.symmetry {
            SymmetryUse::Undecided => outcome.omissions.asymmetry = finding.and_then(Result::err),
            SymmetryUse::With(_) => _ = outcome.omissions.reductions.insert("symmetry"),
            SymmetryUse::Without(why) => outcome.omissions.asymmetry = why.clone(),
        }
        Ok(AttemptEnd::Final(Box::new(outcome)))
    }

    /// Chooses how the network stores the messages in flight.
    fn held(&self) -> HeldMessages {
        let bounds = self.options.bounds;
        // Any number of duplicates is `ANY`, but any number of messages in flight is 0. With a
        // limit on the messages in flight, each copy takes room.
        let is_unlimited = bounds.get(Limit::Duplicates) == ANY && bounds.get(Limit::InFlight) == 0;
        match self.symmetry {
            _ if is_unlimited && self.spec.assumptions.links == Links::Lossy => HeldMessages::AsSet,
            // A broadcast is ordered by its receivers' names, so renamed nodes would differ unless
            // their messages are sorted.
            SymmetryUse::With(_) => HeldMessages::ByReceiver,
            _ => HeldMessages::AsSent,
        }
    }

    /// Makes the next attempt keep all messages, because a dead message was not harmless after all.
    fn keep_dead_messages(&mut self) -> CheckResult<()> {
        // The saved search must go, or resuming it would find it complete.
        if let Some(file) = self.options.checkpoint.take() {
            Checkpoint::remove(&file)?;
        }
        self.options.reductions = Reductions {
            dead: false,
            ..self.options.reductions
        };
        self.lessons.judges_dead = false;
        Ok(())
    }

    /// Makes the next attempt avoid the shortcuts that a reader of these parts could notice.
    fn drop_shortcuts(&mut self, read: Parts) -> CheckResult<()> {
        self.lessons.read |= read;
        match &self.options.checkpoint {
            Some(file) => Checkpoint::remove(file),
            None => Ok(()),
        }
    }
}
