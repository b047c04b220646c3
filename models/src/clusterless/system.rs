//! Checks a model without a cluster, and builds its report. Such a model is a plain state space,
//! such as a TLA+ module or a user's `stateright::Model`.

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

/// The name of the bound on the actions of a path.
pub(super) const DEPTH: &str = "depth";

/// The limit on the states of a model with very long paths, unless the user has set a time limit.
/// An infinite model would otherwise fill the memory.
const DEEP_STATES_MAX: u64 = 5_000_000;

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
        let only = known_property(options.property.as_deref(), self.name, &names)?;
        // `only` is the single property to check, if the user named one. The salt varies the
        // fingerprints.
        Ok((run, PlainSearch::new(model, only, options.salt)))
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
        let Some(lacking) = limit.map(Limit::name).or(bounds.drift.map(|_| "clocks")) else {
            return Ok(());
        };
        let why = match self.has_nodes {
            true => format!("{system} has no {lacking}; its only bound is --nodes"),
            false => format!("{system} has no {lacking}; its only bound is --set {DEPTH}=N"),
        };
        Err(CheckError::Bounds(why))
    }
}

/// Visits every state within the model's bound on depth, if it has one.
fn search_all<P: StateSpace>(
    plain: &PlainSearch<P>,
    (run, options): (&CheckRun<'_>, &CheckOptions),
    progress: OnProgress<'_>,
) -> SearchOutput<PlainSearch<P>> {
    let breadth_first = || {
        CheckResult::Ok(SearchConfig {
            order: Order::BreadthFirst,
            // `Parts::NONE`: only searches of clusters track which parts of a state the properties
            // read.
            depth_max: u64::MAX,
            ..run.search_config(Parts::NONE)?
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

    let config = run.search_config(Parts::NONE)?;
    let (end, path) = search(plain.fresh_copy(), config, progress)?;
    if end.stop != Some(Stop::Depth) || path.is_some() || needs_disk {
        return Ok((end, path));
    }

    // The paths grew too long, so try breadth first. A finite model can have long paths too, and an
    // infinite model may fail near its start.
    let mut is_endless = false;
    let (mut end, path) = search(plain.fresh_copy(), breadth_first()?, &mut |now| {
        is_endless |= options.timeout.is_none() && now.states_unique > DEEP_STATES_MAX;
        match is_endless {
            true => ControlFlow::Break(()),
            false => progress(now),
        }
    })?;
    if is_endless {
        end.stop = Some(Stop::Depth);
    }
    Ok((end, path))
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
        // A check reports a model that cannot be built.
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
        let (end, path) = search_all(&plain, (&run, options), progress)?;
        let exhausted = end.stop.is_none() && path.is_none();
        let always = |(_, (name, about))| PropertyReport::always(name, about, exhausted);
        let mut properties: Vec<_> = plain.judged_properties().map(always).collect();

        if let Some(path) = path {
            // Prefer a shortest counterexample, if one is found in time.
            let (_, nearest) = run.search_shortest(plain.fresh_copy(), path.len(), progress)?;
            let walk = plain.replay(nearest.as_ref().unwrap_or(&path));
            let (broken, steps) = walk.ok_or_else(replay_error)?;
            let reports = properties.iter_mut();
            for report in reports.filter(|it| it.name == broken.property) {
                report.set_violation(broken.why.clone(), steps.clone(), nearest.is_some());
            }
        }

        // `depth` counts states, not actions. So it exceeds the bound as soon as a path has used
        // all its actions.
        let is_cut = (plain.model.actions_max()).is_some_and(|most| end.counts.depth > most as u64);
        for ((name, about), count) in plain.goals.iter().zip(&end.coverage.goals) {
            let mut goal = PropertyReport::goal(name, about, *count, exhausted);
            // The bound on depth cut the search, and a longer path may reach the goal.
            if is_cut && goal.result == PropertyResult::NotReached {
                goal.result = PropertyResult::NotTested;
            }
            properties.push(goal);
        }

        let mut outcome = SearchOutcome::from(run.report(&end, properties));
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
