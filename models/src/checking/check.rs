//! One search of `tribunal check`: takes a system and its bounds, explores every state of the
//! cluster, and writes the report.
//!
//! This file runs the search, which is depth-first and so needs little memory. The work before and
//! after the search is in these files:
//!
//! | file | content |
//! |---|---|
//! | `options.rs`, `names.rs` | the options, and the lookup of the names in them |
//! | `setup.rs` | the validation of the bounds, the model, and the prefix |
//! | `counterexample.rs` | the shortening and the replay of a path to a violation |
//! | `report.rs`, `goals.rs` | the result of each property and each goal |
//! | `generated.rs` | the measurements by which a default check chooses further searches |

mod counterexample;
mod generated;
mod goals;
mod names;
mod options;
mod report;
mod setup;

use std::ops::ControlFlow;
use std::sync::Arc;

pub use self::goals::ABOUT_ACTIONS;
pub(crate) use self::names::{known_bug, known_property, unknown_prefix};
pub use self::options::CheckOptions;
pub(crate) use crate::checking::attempts::check_cluster;
pub use crate::checking::error::CheckError;
pub(crate) use crate::checking::error::CheckResult;
pub use crate::checking::extras::{Omissions, SearchExtras, SearchOutcome};
#[doc(hidden)] // for the program
pub use crate::checking::journal::SearchJournal;

use crate::checking::check_run::CheckRun;
use crate::checking::search::{OnProgress, SearchEnd, search};
use crate::definition::system::ModelSystem;
use crate::engine::Checkpoint;
use crate::erased::dyn_system::SystemSpec;
use crate::reductions::unlimited::NeedsFiniteBounds;
use crate::results::coverage::SearchStats;
use crate::results::growth;
use crate::results::nondeterminism::FlawWatch;
use crate::results::path::StatePath;
use crate::results::report::Report;
use crate::state::clients::SHORT_HISTORY_MAX;
use crate::steps::action::Action;
use crate::steps::model::AnyModel;

/// The largest cluster of a model.
pub const NODES_MAX: u8 = 9;

/// Checks a system until `progress` stops it.
pub fn check<S: ModelSystem>(
    options: &CheckOptions,
    progress: OnProgress<'_>,
) -> CheckResult<Report> {
    let outcome = check_cluster(
        &SystemSpec::of::<S>(),
        options,
        &SearchExtras::default(),
        progress,
    )?;
    Ok(outcome.report)
}

/// One search of a cluster: builds the model, runs the search, and writes the report.
pub(crate) struct ClusterCheck<'a> {
    spec: &'a SystemSpec,
    options: &'a CheckOptions,
    /// The seeded bug, the options, and the time at which the search began.
    pub(crate) run: CheckRun<'a>,
    /// The model that replays paths. Each search of states works on a copy with its own counters.
    pub(crate) model: AnyModel,
    prefix: Option<PrefixRun>,
}

/// A prefix that has been played: the fixed steps that come before the search.
struct PrefixRun {
    name: &'static str,
    played: StatePath,
    /// The model that took the steps. Its bounds are unlimited.
    model: AnyModel,
}

impl ClusterCheck<'_> {
    /// Searches a model from [`ClusterCheck::main_model`]. Fails if the result cannot be trusted,
    /// or if the states never end.
    pub(super) fn check(
        &self,
        model: AnyModel,
        extras: &SearchExtras,
        progress: OnProgress<'_>,
    ) -> CheckResult<SearchOutcome> {
        // The plan is the fixed list of operations that the clients perform.
        let planned = self.model.plan.len();
        if planned > SHORT_HISTORY_MAX {
            return Err(CheckError::Bounds(format!(
                "a search has at most {SHORT_HISTORY_MAX} writes and reads together, not {planned}; \
                 lower --operations or --reads, or use `simulate`"
            )));
        }

        let (audit, meetings) = (model.audit.clone(), model.meetings.clone());
        let stats = Arc::clone(&model.stats);
        let (system, read_by_properties) = (self.spec.name, self.model.read);
        let config = self.run.search_config(read_by_properties)?;
        let depth_max = config.depth_max;

        // Stop the search as soon as the system reports a flaw, such as nondeterminism.
        let watch = FlawWatch::begin((system, self.run.bug));
        let mut until_flaw = |now| match watch.has_flaw() {
            true => ControlFlow::Break(()),
            false => progress(now),
        };
        let searched = search(model, config, &mut until_flaw);
        watch.fail_on_flaw()?;
        let (mut end, mut path) = searched?;
        if path.is_none() {
            self.require_resumable_hashes()?;
        }

        // A search with unlimited duplicates or crashes does not count them. If the system turns
        // out to depend on such a count, the search fails, and asks for finite bounds. A violation
        // still stands, unless a property has read the count, which may have misled it.
        if let Some(why) = stats.needs_finite_bounds()
            && (path.is_none() || why == NeedsFiniteBounds::JudgementCounts)
        {
            return Err(CheckError::Bounds(why.to_string()));
        }

        let dismissed = self.dismiss_far_fetched(extras, &mut path, &mut end);

        // Very long paths suggest infinitely many states. Try to name the value that keeps growing.
        if self.seems_endless(&end, &stats, depth_max)
            && path.is_none()
            && let Some(what) = growth::find_growth(&self.model.uncached())
        {
            return Err(CheckError::Endless { system, what });
        }

        let violations = match path {
            Some(path) => self.violations(path, progress)?,
            None => Vec::new(),
        };

        let mut outcome = SearchOutcome::from(self.report(&end, &violations));
        outcome.omissions = self.omissions(&end, audit.as_deref());
        outcome.dismissed = dismissed;
        self.add_measurements(&mut outcome, &end, &stats, meetings.as_deref());
        Ok(outcome)
    }

    /// Returns whether the search was stopped on a suspiciously long path.
    fn seems_endless(&self, end: &SearchEnd, stats: &SearchStats, depth_max: u64) -> bool {
        // A limit on states can end the search long before it reaches `depth_max`, so such a search
        // is suspicious at a lower depth. That does not apply with unlimited events, which make
        // long paths normal.
        let has_too_many_states = stats.is_over_limit();
        let is_deep = match has_too_many_states && !self.options.bounds.has_unlimited() {
            true => end.counts.depth > growth::SUSPICIOUS_DEPTH,
            false => end.counts.depth > depth_max,
        };
        end.stop.is_some() && is_deep
    }

    /// Fails if the search has a checkpoint, and the system's `Hash` gives unequal values the same
    /// hash.
    ///
    /// The cache tells such values apart by giving the later one another hash, so their hashes
    /// depend on the order in which they appear. A checkpoint knows its states only by their
    /// hashes, and the process that resumes it could meet the values in another order.
    fn require_resumable_hashes(&self) -> CheckResult<()> {
        let is_partial = (self.model.cache.as_ref()).is_some_and(|it| it.has_partial_hash());
        let Some(file) = self.options.checkpoint.as_ref().filter(|_| is_partial) else {
            return Ok(());
        };
        Checkpoint::remove(file)?;
        Err(CheckError::Flaw {
            system: self.spec.name,
            flaw: "unequal states or messages have the same hash, so the search cannot be saved; \
                   derive `Hash`, or leave out --checkpoint"
                .to_owned(),
        })
    }

    fn prefix_actions(&self) -> impl Iterator<Item = &Action> {
        let steps = self.prefix.iter().flat_map(|prefix| &prefix.played.steps);
        steps.map(|(_, action)| action)
    }
}

pub(crate) fn check_nodes(nodes: u8) -> CheckResult<()> {
    if nodes == 0 || nodes > NODES_MAX {
        let why = format!("a model has 1 to {NODES_MAX} nodes, not {nodes}");
        return Err(CheckError::Bounds(why));
    }
    Ok(())
}

pub(crate) fn replay_error() -> CheckError {
    CheckError::Search("the counterexample could not be repeated".into())
}
