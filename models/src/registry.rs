//! The trait `System`, through which commands check, simulate and explore any system without
//! knowing its types.
//!
//! The trait's methods come in this order:
//!
//! | methods | for |
//! |---|---|
//! | `name` to `usual_start` | describing the system: its bounds, settings, seeded bugs and properties |
//! | `check` to `exemption` | `tribunal check` |
//! | `config` | replaying a counterexample on real processes |
//! | `simulates` to `trace` | `tribunal simulate` |
//! | `does_without` | `tribunal run` |
//! | `exploration`, `explore` | Tribunal's own explorer, and stateright's |
//!
//! [`erased`] turns a [`ModelSystem`] into a `System`. The result is a `SystemSpec`, a table of its
//! constants and functions, which implements the trait at the end of this file. A *model without a
//! cluster*, such as a TLA+ module, has only states and actions. It implements the trait elsewhere,
//! and keeps many of the defaults.

use std::any::Any;
use std::net::{SocketAddr, TcpListener};

use tribunal_machine::NodeId;
use tribunal_machine::bugs::Bug;

use crate::checking::check::{
    CheckError, CheckOptions, CheckResult, ClusterCheck, SearchExtras, SearchOutcome,
    check_cluster, known_bug,
};
use crate::checking::judge::BUILT_IN;
use crate::checking::search::{OnProgress, SearchModel};
use crate::definition::bounds::{Bounds, Limit, Profile, Setting, WHOLE};
use crate::definition::system::{Clients, ModelSystem, WorkloadOp};
use crate::erased::dyn_system::SystemSpec;
use crate::explorer::{Exploration, explore_cluster};
use crate::generator::Ingredients;
use crate::results::report::{PropertyKind, Report};
use crate::simulate::{
    self, ExtraOptions, Fault, OnSimProgress, SimSetup, SimWorkload, SimulateOptions,
};

/// A system that can be checked.
pub trait System: Send + Sync {
    /// The name on the command line.
    fn name(&self) -> &'static str;

    /// A description in one sentence.
    fn about(&self) -> &'static str;

    /// The name of the larger system of which this one checks a part, if any. For example,
    /// `zab-election` is a part of `zab`, and has no server of its own.
    fn part_of(&self) -> Option<&'static str>;

    /// The bounds of a check when the user gives none.
    fn default_bounds(&self) -> Bounds;

    /// Wider bounds, for a check that may take minutes.
    fn wide_bounds(&self) -> Bounds;

    /// The predefined searches of a default check, cheap ones first. There is at least one: by
    /// default, the search named `whole`, within the default bounds.
    fn profiles(&self) -> Vec<Profile> {
        vec![Profile::new(WHOLE, self.default_bounds())]
    }

    /// Returns whether bounds from the command line apply to each of the system's profiles.
    /// Otherwise they modify the default bounds, for a single search.
    fn bounds_are_for_all(&self) -> bool {
        false
    }

    /// The reason why the system never has events of this kind, such as crashes, if there is one.
    fn lacks(&self, limit: Limit) -> Option<&'static str> {
        let _ = limit;
        None
    }

    /// The assumptions behind the system's verdicts, each in a few words.
    fn assumptions(&self) -> Vec<String> {
        Vec::new()
    }

    /// Settings beyond the common bounds.
    fn settings(&self) -> &'static [Setting];

    /// Seeded bugs.
    fn bugs(&self) -> &'static [Bug];

    /// The properties and goals.
    fn properties(&self) -> Vec<AboutProperty>;

    /// The names and descriptions of the system's prefixes.
    fn prefixes(&self) -> Vec<(&'static str, &'static str)>;

    /// The prefix that a check starts from by default, if any.
    fn usual_start(&self, bounds: &Bounds) -> Option<&'static str>;

    /// Explores every state within bounds. Calls `progress` several times a second, which may stop
    /// the search.
    fn check(&self, options: &CheckOptions, progress: OnProgress<'_>) -> CheckResult<Report>;

    /// Like [`System::check`], with further options and results. A model without a cluster ignores
    /// the further options.
    fn search(
        &self,
        options: &CheckOptions,
        extras: &SearchExtras,
        progress: OnProgress<'_>,
    ) -> CheckResult<SearchOutcome> {
        let _ = extras;
        self.check(options, progress).map(SearchOutcome::from)
    }

    /// The material from which a default check generates further searches: small ones to start
    /// from, and the events and settings to add. `None` for a model without a cluster.
    fn ingredients(&self) -> Option<Ingredients> {
        None
    }

    /// The cases in which a property is not judged, with the reason.
    fn exemption(&self, property: &str) -> Option<&'static str> {
        let _ = property;
        None
    }

    /// The configuration of a node within these bounds, as the state machine's own type. A real
    /// process needs it to follow a *script*, the steps of a counterexample. `None` if no process
    /// can do that for this system.
    fn config(
        &self,
        bounds: &Bounds,
        bug: Option<&str>,
        node: NodeId,
    ) -> Option<Box<dyn Any + Send>> {
        let _ = (bounds, bug, node);
        None
    }

    /// Returns whether the system can be simulated.
    fn simulates(&self) -> bool {
        true
    }

    /// Lets later simulations take their operations from these workloads. With `keeps_plan`, half
    /// of them still use the *plan*, the system's own fixed list of operations. Returns the
    /// names of the workloads that the system supports.
    fn use_workloads(&mut self, all: Vec<SimWorkload>, keeps_plan: bool) -> Vec<&'static str> {
        let _ = (all, keeps_plan);
        Vec::new()
    }

    /// Runs one simulation for each seed: a random path of a cluster in virtual time. Calls
    /// `progress` several times a second, which may stop the simulation.
    ///
    /// Each of the next three methods adds options to the one before. Callers can always use the
    /// last, [`System::simulate_with_extras`]. Only this first one must be implemented: by default,
    /// the others fall back on it, or refuse an option that it lacks. A system that supports all
    /// options implements the last one instead, and lets the others call that.
    fn simulate(
        &self,
        options: &SimulateOptions,
        progress: OnSimProgress<'_>,
    ) -> CheckResult<simulate::Report>;

    /// Like [`System::simulate`], with fixed values for some of the system's own settings.
    fn simulate_with(
        &self,
        fixed: &[(&'static str, u8)],
        options: &SimulateOptions,
        progress: OnSimProgress<'_>,
    ) -> CheckResult<simulate::Report> {
        match fixed {
            [] => self.simulate(options, progress),
            [(name, _), ..] => {
                let why = format!("{} cannot be simulated with a fixed {name}", self.name());
                Err(CheckError::Bounds(why))
            }
        }
    }

    /// Like [`System::simulate_with`], with only these faults if any are given.
    fn simulate_under(
        &self,
        faults: Option<&[Fault]>,
        fixed: &[(&'static str, u8)],
        options: &SimulateOptions,
        progress: OnSimProgress<'_>,
    ) -> CheckResult<simulate::Report> {
        match faults {
            None => self.simulate_with(fixed, options, progress),
            Some(_) => {
                let why = format!("{} cannot be simulated with chosen faults", self.name());
                Err(CheckError::Bounds(why))
            }
        }
    }

    /// Like [`System::simulate_under`], with all options that a simulation has. The default ignores
    /// the options that change no verdict: the time limit for shortening a counterexample, and the
    /// callback that announces a violation before that.
    fn simulate_with_extras(
        &self,
        options: &SimulateOptions,
        extra: ExtraOptions<'_>,
        progress: OnSimProgress<'_>,
    ) -> CheckResult<simulate::Report> {
        self.simulate_under(extra.faults, extra.fixed, options, progress)
    }

    /// Every event of the simulation with this seed, one per line.
    fn trace(
        &self,
        faults: Option<&[Fault]>,
        fixed: &[(&'static str, u8)],
        bug: Option<&str>,
        seed: u64,
    ) -> CheckResult<Vec<String>> {
        let _ = (faults, fixed, bug, seed);
        Ok(Vec::new())
    }

    /// Returns whether a cluster of this size and with these settings must make progress while the
    /// nodes in `gone` are gone for good. `tribunal run` asks this, so that it demands the same
    /// progress of real servers as a simulation does.
    fn does_without(&self, nodes: u8, gone: &[NodeId], settings: &[(&str, u8)]) -> bool {
        let _ = (nodes, gone, settings);
        false
    }

    /// Returns the first state for `tribunal explore`, Tribunal's own explorer. With `operations`,
    /// clients perform these operations of a simulation instead of the system's plan.
    fn exploration(
        &self,
        _options: &CheckOptions,
        _operations: Option<&[WorkloadOp]>,
    ) -> CheckResult<Exploration> {
        Err(CheckError::Bounds(format!(
            "{} cannot be explored",
            self.name()
        )))
    }

    /// Serves stateright's web explorer, which is not Tribunal's own, until the process ends. Calls
    /// `announce` with the address once that is known to be free; the port may be left to the
    /// operating system (`127.0.0.1:0`). Returns only on an error.
    ///
    /// stateright prefers files from a folder `ui` in the current directory to its own.
    fn explore(
        &self,
        options: &CheckOptions,
        address: &str,
        announce: &mut dyn FnMut(SocketAddr),
    ) -> CheckResult<()>;
}

/// A property or a goal.
#[derive(Clone, Copy, Debug)]
pub struct AboutProperty {
    /// The published name.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// The kind: an invariant that must always hold, or a goal that must be reached.
    pub kind: PropertyKind,
}

impl AboutProperty {
    /// The invariants, then the goals, from their names and descriptions.
    pub(crate) fn list(
        invariants: impl Iterator<Item = (&'static str, &'static str)>,
        goals: impl Iterator<Item = (&'static str, &'static str)>,
    ) -> Vec<Self> {
        let of = |kind| move |(name, about)| AboutProperty { name, about, kind };
        let invariants = invariants.map(of(PropertyKind::Always));
        let goals = goals.map(of(PropertyKind::Sometimes));
        invariants.chain(goals).collect()
    }
}

/// A type-erased system.
pub fn erased<S: ModelSystem>() -> Box<dyn System> {
    Box::new(SystemSpec::of::<S>())
}

/// Like [`erased`], for a part `S` of a system `W`. The part converts into the whole system, so the
/// generic code is compiled only once for both.
pub fn erased_as<S, W>() -> Box<dyn System>
where
    S: ModelSystem,
    W: ModelSystem<Machine = S::Machine> + From<S>,
{
    Box::new(SystemSpec::converted::<S, W>())
}

impl System for SystemSpec {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn part_of(&self) -> Option<&'static str> {
        self.part_of
    }

    fn default_bounds(&self) -> Bounds {
        (self.default_bounds)()
    }

    fn wide_bounds(&self) -> Bounds {
        (self.wide_bounds)()
    }

    fn profiles(&self) -> Vec<Profile> {
        let own = (self.profiles)();
        if own.is_empty() {
            return vec![Profile::new(WHOLE, self.default_bounds())];
        }
        own
    }

    fn bounds_are_for_all(&self) -> bool {
        self.bounds_are_for_all
    }

    fn lacks(&self, limit: Limit) -> Option<&'static str> {
        // This is the inherent method, which takes precedence over the trait's.
        SystemSpec::lacks(self, limit)
    }

    fn assumptions(&self) -> Vec<String> {
        self.assumed()
    }

    fn settings(&self) -> &'static [Setting] {
        (self.settings)()
    }

    fn bugs(&self) -> &'static [Bug] {
        (self.bugs)()
    }

    fn properties(&self) -> Vec<AboutProperty> {
        let system = (self.build)(&(self.default_bounds)(), None);
        let own = system.properties().into_iter();
        let always = own.map(|it| (it.name, it.about)).chain(BUILT_IN);
        let goals = system.goals().into_iter();
        AboutProperty::list(always, goals.map(|it| (it.name, it.about)))
    }

    fn prefixes(&self) -> Vec<(&'static str, &'static str)> {
        (self.prefixes)()
    }

    fn usual_start(&self, bounds: &Bounds) -> Option<&'static str> {
        (self.usual_start)(bounds)
    }

    fn check(&self, options: &CheckOptions, progress: OnProgress<'_>) -> CheckResult<Report> {
        Ok(self
            .search(options, &SearchExtras::default(), progress)?
            .report)
    }

    fn search(
        &self,
        options: &CheckOptions,
        extras: &SearchExtras,
        progress: OnProgress<'_>,
    ) -> CheckResult<SearchOutcome> {
        check_cluster(self, options, extras, progress)
    }

    fn ingredients(&self) -> Option<Ingredients> {
        Some(Ingredients::of(self))
    }

    fn exemption(&self, property: &str) -> Option<&'static str> {
        (self.exemption)(property)
    }

    fn use_workloads(&mut self, mut all: Vec<SimWorkload>, keeps_plan: bool) -> Vec<&'static str> {
        let bounds = (self.default_bounds)();
        if self.clients == Clients::None {
            all.clear();
        }
        // Keep a workload if the system accepts the operations that it generates for seed 0.
        all.retain(|it| (self.build_for)(&bounds, None, &(it.draw)(0)).is_some());
        let supported = &*all.leak();
        if !supported.is_empty() {
            // Each simulation picks a random element of `workloads`, and `None` stands for the
            // system's own plan. So one `None` for each workload gives the plan half of them.
            let plans = supported.iter().filter(|_| keeps_plan).map(|_| None);
            let choices = supported.iter().map(Some).chain(plans);
            self.workloads = choices.collect::<Vec<_>>().leak();
        }
        supported.iter().map(|workload| workload.name).collect()
    }

    fn config(
        &self,
        bounds: &Bounds,
        bug: Option<&str>,
        node: NodeId,
    ) -> Option<Box<dyn Any + Send>> {
        let bug = known_bug(bug, self.name, self.bugs()).ok()?;
        Some((self.config)(bounds, bug, node))
    }

    fn simulate(
        &self,
        options: &SimulateOptions,
        progress: OnSimProgress<'_>,
    ) -> CheckResult<simulate::Report> {
        self.simulate_with(&[], options, progress)
    }

    fn simulate_with(
        &self,
        fixed: &[(&'static str, u8)],
        options: &SimulateOptions,
        progress: OnSimProgress<'_>,
    ) -> CheckResult<simulate::Report> {
        self.simulate_under(None, fixed, options, progress)
    }

    fn simulate_under(
        &self,
        faults: Option<&[Fault]>,
        fixed: &[(&'static str, u8)],
        options: &SimulateOptions,
        progress: OnSimProgress<'_>,
    ) -> CheckResult<simulate::Report> {
        let extra = ExtraOptions {
            faults,
            fixed,
            ..ExtraOptions::default()
        };
        self.simulate_with_extras(options, extra, progress)
    }

    fn simulate_with_extras(
        &self,
        options: &SimulateOptions,
        extra: ExtraOptions<'_>,
        progress: OnSimProgress<'_>,
    ) -> CheckResult<simulate::Report> {
        simulate::simulate_any(self, options, extra, progress)
    }

    fn trace(
        &self,
        faults: Option<&[Fault]>,
        fixed: &[(&'static str, u8)],
        bug: Option<&str>,
        seed: u64,
    ) -> CheckResult<Vec<String>> {
        Ok(SimSetup::new(self, faults, fixed, bug)?.trace_seed(seed))
    }

    fn does_without(&self, nodes: u8, gone: &[NodeId], settings: &[(&str, u8)]) -> bool {
        simulate::does_without(self, nodes, gone, settings)
    }

    fn exploration(
        &self,
        options: &CheckOptions,
        operations: Option<&[WorkloadOp]>,
    ) -> CheckResult<Exploration> {
        explore_cluster(self, options, operations)
    }

    fn explore(
        &self,
        options: &CheckOptions,
        address: &str,
        announce: &mut dyn FnMut(SocketAddr),
    ) -> CheckResult<()> {
        let mut model = ClusterCheck::new(self, options, None)?.model;
        // Give each action a description, which the explorer shows.
        model.labels = true;
        serve_explorer(model, options, address, announce)
    }
}

/// Serves stateright's web explorer for a model.
pub(crate) fn serve_explorer<M: SearchModel>(
    model: M,
    options: &CheckOptions,
    address: &str,
    announce: &mut dyn FnMut(SocketAddr),
) -> CheckResult<()> {
    let refused = |source| CheckError::Explorer {
        address: address.to_owned(),
        source,
    };
    // stateright panics if it cannot listen, so test the address first.
    let bound = TcpListener::bind(address).and_then(|listener| listener.local_addr());
    let address = bound.map_err(refused)?;
    announce(address);
    let threads = options.threads.max(1);
    model.checker().threads(threads).serve(address);
    Ok(())
}
