//! Checks a model without a cluster, and builds its report. Such a model is a plain state space,
//! such as a TLA+ module or a user's `stateright::Model`.
//!
//! `ClusterlessSystem` makes the model look like any other `System`, one without prefixes, faults
//! or simulations. The real work is in `search`: it builds the model, visits its states with
//! `search_all`, and shortens a counterexample.
//!
//! Two different limits apply to the length of a path:
//!
//! - `actions_max` is the user's bound, `--set depth=N`. A search that reaches it is complete
//!   within that bound.
//! - `depth_max` is the engine's guard against an infinite model. A search that reaches it gives
//!   up, with `Stop::Depth`.

use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::sync::Arc;

use tribunal_machine::bugs::Bug;

use super::search::{PlainSearch, StateSpace};
use crate::checking::check::{
    CheckError, CheckOptions, CheckResult, SearchExtras, SearchOutcome, check_nodes,
    known_property, replay_error, unknown_prefix,
};
use crate::checking::check_run::CheckRun;
use crate::checking::limits::Stop;
use crate::checking::panics::catch_panic;
use crate::checking::search::{OnProgress, Order, SearchConfig, SearchOutput, search};
use crate::definition::bounds::{Bounds, Limit, Setting};
use crate::definition::system::WorkloadOp;
use crate::explorer::Exploration;
use crate::registry::{AboutProperty, System, serve_explorer};
use crate::results::coverage::GOALS_MAX;
use crate::results::report::{PropertyKind, PropertyReport, PropertyResult, Report};
use crate::simulate::{self, OnSimProgress, SimulateOptions};
use crate::state::read_tracking::Parts;

/// The name of the user's bound on the actions of a path.
pub(super) const DEPTH: &str = "depth";

/// The limit on the states of a model with very long paths, unless the user has set a time limit.
/// An infinite model would otherwise fill the memory.
const DEEP_STATES_MAX: u64 = 5_000_000;

/// Builds the model from the bounds and the name of a seeded bug.
type Builder<P> = Box<dyn Fn(&Bounds, Option<&'static str>) -> P + Send + Sync>;

/// A model without a cluster, as a `System` that commands can check and explore.
pub(super) struct ClusterlessSystem<P> {
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    /// The default number of nodes.
    pub(super) nodes: u8,
    /// True if the number of nodes makes any difference.
    pub(super) has_nodes: bool,
    pub(super) settings: &'static [Setting],
    pub(super) bugs: &'static [Bug],
    pub(super) build: Builder<P>,
}

impl<P: StateSpace> ClusterlessSystem<P> {
    fn build_model<'a>(
        &self,
        options: &'a CheckOptions,
    ) -> CheckResult<(CheckRun<'a>, PlainSearch<P>)> {
        self.check_bounds(&options.bounds)?;
        if let Some(name) = &options.from {
            return Err(unknown_prefix(name, self.name, &[]));
        }
        let run = CheckRun::begin(options, self.name, self.settings, self.bugs)?;

        let flaw = |flaw| CheckError::Flaw {
            system: self.name,
            flaw,
        };
        let model = catch_panic(|| (self.build)(&options.bounds, run.bug)).map_err(flaw)?;
        if model.goals().len() > GOALS_MAX {
            return Err(flaw(format!("a model has at most {GOALS_MAX} goals")));
        }

        let names = Vec::from_iter(model.invariants().into_iter().map(|(name, _)| name));
        let only_property = known_property(options.property.as_deref(), self.name, &names)?;
        // The salt varies the fingerprints.
        Ok((run, PlainSearch::new(model, only_property, options.salt)))
    }

    /// Rejects the bounds that only apply to clusters.
    fn check_bounds(&self, bounds: &Bounds) -> CheckResult<()> {
        let system = self.name;
        check_nodes(bounds.nodes)?;
        if !self.has_nodes && bounds.nodes != self.nodes {
            let why = format!("{system} has a fixed size; leave out --nodes");
            return Err(CheckError::Bounds(why));
        }

        let limit = Limit::ALL.into_iter().find(|limit| bounds.get(*limit) > 0);
        let Some(unsupported) = limit.map(Limit::name).or(bounds.drift.map(|_| "clocks")) else {
            return Ok(());
        };
        let why = match self.has_nodes {
            true => format!("{system} has no {unsupported}; its only bound is --nodes"),
            false => format!("{system} has no {unsupported}; its only bound is --set {DEPTH}=N"),
        };
        Err(CheckError::Bounds(why))
    }
}

/// Visits every state within the user's bound on depth, if there is one. Returns the summary of the
/// search, and the path to a violation if it found one.
fn search_all<P: StateSpace>(
    plain: &PlainSearch<P>,
    (run, options): (&CheckRun<'_>, &CheckOptions),
    progress: OnProgress<'_>,
) -> SearchOutput<PlainSearch<P>> {
    // Only searches of clusters track which parts of a state the properties read.
    let parts_read = Parts::NONE;
    let breadth_first = || {
        CheckResult::Ok(SearchConfig {
            order: Order::BreadthFirst,
            depth_max: u64::MAX,
            ..run.search_config(parts_read)?
        })
    };
    let needs_disk = options.checkpoint.is_some() || options.spill.is_some();

    // A bound on depth needs a breadth-first search: only that reaches each state first by its
    // shortest path.
    if let Some(actions_max) = plain.model.actions_max() {
        if needs_disk {
            let why = format!("a search with a bound on {DEPTH} cannot be saved or spilled");
            return Err(CheckError::Bounds(why));
        }
        let config = SearchConfig {
            // Several threads could reach a state by a longer path first.
            threads: 1,
            actions_max: Some(actions_max),
            ..breadth_first()?
        };
        return search(plain.fresh_copy(), config, progress);
    }

    let config = run.search_config(parts_read)?;
    let (summary, path) = search(plain.fresh_copy(), config, progress)?;
    if summary.stop != Some(Stop::Depth) || path.is_some() || needs_disk {
        return Ok((summary, path));
    }

    // The engine's guard has stopped the search. But a finite model can have long paths too, and an
    // infinite model may have a violation near its start. So try again, breadth first and without
    // that guard. `DEEP_STATES_MAX` takes its place.
    let mut has_too_many_states = false;
    let (mut summary, path) = search(plain.fresh_copy(), breadth_first()?, &mut |now| {
        has_too_many_states |= options.timeout.is_none() && now.states_unique > DEEP_STATES_MAX;
        match has_too_many_states {
            true => ControlFlow::Break(()),
            false => progress(now),
        }
    })?;
    if has_too_many_states {
        summary.stop = Some(Stop::Depth);
    }
    Ok((summary, path))
}

impl<P: StateSpace> System for ClusterlessSystem<P> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn part_of(&self) -> Option<&'static str> {
        None
    }

    fn default_bounds(&self) -> Bounds {
        Bounds::of(self.nodes)
    }

    fn wide_bounds(&self) -> Bounds {
        self.default_bounds()
    }

    fn settings(&self) -> &'static [Setting] {
        self.settings
    }

    fn bugs(&self) -> &'static [Bug] {
        self.bugs
    }

    fn properties(&self) -> Vec<AboutProperty> {
        // If the model cannot be built, list nothing. `check` reports that error.
        let model = catch_panic(|| (self.build)(&self.default_bounds(), None));
        model.map_or(Vec::new(), |model| {
            AboutProperty::list(model.invariants().into_iter(), model.goals().into_iter())
        })
    }

    fn prefixes(&self) -> Vec<(&'static str, &'static str)> {
        Vec::new()
    }

    fn usual_start(&self, _: &Bounds) -> Option<&'static str> {
        None
    }

    fn check(&self, options: &CheckOptions, progress: OnProgress<'_>) -> CheckResult<Report> {
        let outcome = self.search(options, &SearchExtras::default(), progress)?;
        Ok(outcome.report)
    }

    fn search(
        &self,
        options: &CheckOptions,
        _: &SearchExtras,
        progress: OnProgress<'_>,
    ) -> CheckResult<SearchOutcome> {
        let (run, plain) = self.build_model(options)?;
        let (summary, path) = search_all(&plain, (&run, options), progress)?;
        let has_visited_all = summary.stop.is_none() && path.is_none();
        let always = |(_, (name, about))| PropertyReport::always(name, about, has_visited_all);
        let mut properties: Vec<_> = plain.judged_properties().map(always).collect();

        if let Some(path) = path {
            // Prefer a shortest counterexample, if one is found in time.
            let (_, shortest_path) =
                run.search_shortest(plain.fresh_copy(), path.len(), progress)?;
            let replayed = plain.replay(shortest_path.as_ref().unwrap_or(&path));
            let (broken, steps) = replayed.ok_or_else(replay_error)?;
            let reports = properties.iter_mut();
            for report in reports.filter(|it| it.name == broken.property) {
                report.set_violation(broken.why.clone(), steps.clone(), shortest_path.is_some());
            }
        }

        // Find out whether a path has used all the actions that the user's bound allows. The depth
        // counts the states of a path, which are one more than its actions.
        let is_cut =
            (plain.model.actions_max()).is_some_and(|most| summary.counts.depth > most as u64);
        for ((name, about), count) in plain.goals.iter().zip(&summary.coverage.goals) {
            let mut goal = PropertyReport::goal(name, about, *count, has_visited_all);
            // The bound on depth cut the search, and a longer path may reach the goal.
            if is_cut && goal.result == PropertyResult::NotReached {
                goal.result = PropertyResult::NotTested;
            }
            properties.push(goal);
        }

        let mut outcome = SearchOutcome::from(run.report(&summary, properties));
        outcome.omissions.own_bound = is_cut.then_some(DEPTH);
        outcome.omissions.unsearched = plain.model.unsearched();
        if !self.has_nodes {
            outcome.report.bounds.retain(|(name, _)| *name != "nodes");
        }
        Ok(outcome)
    }

    fn simulates(&self) -> bool {
        false
    }

    fn simulate(&self, _: &SimulateOptions, _: OnSimProgress<'_>) -> CheckResult<simulate::Report> {
        Err(CheckError::NotSimulated { system: self.name })
    }

    fn exploration(
        &self,
        options: &CheckOptions,
        _: Option<&[WorkloadOp]>,
    ) -> CheckResult<Exploration> {
        let (_, plain) = self.build_model(options)?;
        let mut properties = self.properties();
        properties.retain(|it| {
            it.kind == PropertyKind::Sometimes || plain.only.is_none_or(|only| only == it.name)
        });
        Ok(Exploration {
            start: Arc::new((plain.clone(), plain.model.initial())),
            prefix: Vec::new(),
            properties,
            script: None,
        })
    }

    fn explore(
        &self,
        options: &CheckOptions,
        address: &str,
        announce: &mut dyn FnMut(SocketAddr),
    ) -> CheckResult<()> {
        let (_, plain) = self.build_model(options)?;
        serve_explorer(plain, options, address, announce)
    }
}
