//! `SystemSpec`: the facts about a system that hold for all bounds, and the functions that build
//! the system for given bounds.

use std::any::Any;
use std::sync::Arc;

use tribunal_machine::assumptions::{Assumptions, Links};
use tribunal_machine::bugs::Bug;
use tribunal_machine::{ClockUse, Machine, NodeId};

use super::DynSystem;
use crate::definition::bounds::{Bounds, Limit, Profile, Setting};
use crate::definition::features::Feature;
use crate::definition::system::{Clients, ModelSystem, PathFault, SeedParams, WorkloadOp};
use crate::erased::typed::TypedSystem;
use crate::simulate::SimWorkload;

/// The type-erased constants and associated functions of a `ModelSystem`. `build` creates the
/// system for given bounds.
#[derive(Clone, Copy)]
pub(crate) struct SystemSpec {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    /// The system whose server runs this state machine, if its name differs.
    pub(crate) part_of: Option<&'static str>,
    /// The state machine's assumptions about links, crashes and the size of the cluster.
    pub(crate) assumptions: Assumptions,
    /// True if a handler may make a nondeterministic choice, of which a search tries every case.
    pub(crate) may_choose: bool,
    pub(crate) clients: Clients,
    /// The way in which the state machine depends on clocks.
    pub(crate) clock: ClockUse,
    /// True if a node keeps data outside its *journal*, or write-ahead log. A crash may damage such
    /// data.
    pub(crate) has_bulk: bool,
    /// True if every hundredth simulation has about 200 operations.
    pub(crate) has_long_seeds: bool,
    /// True if the system promises that no reduction changes a verdict.
    pub(crate) vouches_for_reductions: bool,
    pub(crate) default_bounds: fn() -> Bounds,
    pub(crate) wide_bounds: fn() -> Bounds,
    /// The predefined searches.
    pub(crate) profiles: fn() -> Vec<Profile>,
    /// The minimal searches, to which a default check adds `features` to generate further searches.
    pub(crate) bases: fn() -> Vec<Profile>,
    /// The settings of real servers, where the model's defaults differ.
    pub(crate) server_settings: fn() -> &'static [(&'static str, u8)],
    /// The settings and kinds of events that generated searches combine.
    pub(crate) features: fn() -> Vec<Feature>,
    /// The number of states that all generated searches may take, if the system sets it.
    pub(crate) generated_states: Option<u64>,
    /// The name of the system's own bound on a search, such as `rounds`.
    pub(crate) own_bound: &'static str,
    /// The parts of the protocol that searches leave out, for the report.
    pub(crate) unsearched: Option<&'static str>,
    /// True if bounds from the command line apply to each predefined search.
    pub(crate) bounds_are_for_all: bool,
    pub(crate) settings: fn() -> &'static [Setting],
    pub(crate) bugs: fn() -> &'static [Bug],
    /// The cluster sizes and settings from which a simulation chooses at random.
    pub(crate) draws: fn() -> SeedParams,
    /// Returns the reason why the system cannot run within these bounds, if there is one.
    pub(crate) refuses: fn(&Bounds) -> Option<String>,
    /// Returns the lowest bounds within which the named property can fail.
    pub(crate) needs: fn(&str) -> &'static [(Limit, u8)],
    /// Describes the cases in which the named property is not checked, for the report.
    pub(crate) exemption: fn(&str) -> Option<&'static str>,
    /// Returns advice for a violation of the named property.
    pub(crate) remedy: fn(&str) -> Option<&'static str>,
    /// Returns advice on ruling out a fault that occurs in a counterexample.
    pub(crate) fault_remedy: fn(PathFault) -> Option<&'static str>,
    /// The name of the state machine.
    pub(crate) machine: &'static str,
    /// Returns the prefix from which a search within these bounds starts by default.
    pub(crate) usual_start: fn(&Bounds) -> Option<&'static str>,
    /// The names and descriptions of the prefixes.
    pub(crate) prefixes: fn() -> Vec<(&'static str, &'static str)>,
    /// Creates the system for these bounds and this seeded bug.
    pub(crate) build: fn(&Bounds, Option<&'static str>) -> Arc<dyn DynSystem>,
    /// Like `build`, but a workload's operations replace the *plan*, the system's own list of
    /// client operations. `None` if the system lacks one of them.
    pub(crate) build_for: WorkloadBuilder,
    /// The sources of operations, of which each simulation chooses one at random. `None` stands for
    /// the system's own plan.
    pub(crate) workloads: &'static [Option<&'static SimWorkload>],
    /// Returns a node's configuration for these bounds and this seeded bug.
    pub(crate) config: fn(&Bounds, Option<&'static str>, NodeId) -> Box<dyn Any + Send>,
}

type WorkloadBuilder =
    fn(&Bounds, Option<&'static str>, &[WorkloadOp]) -> Option<Arc<dyn DynSystem>>;

impl SystemSpec {
    pub(crate) fn of<S: ModelSystem>() -> Self {
        Self::converted::<S, S>()
    }

    /// Builds a spec with the metadata of `S`, and the nodes, prefixes and properties of `W`. `S`
    /// is a part of `W`, such as only the elections of Zab, and shares its compiled code.
    pub(crate) fn converted<S: ModelSystem, W: ModelSystem + From<S>>() -> Self {
        SystemSpec {
            name: S::NAME,
            about: S::ABOUT,
            part_of: S::PART_OF,
            assumptions: Assumptions::of::<S::Machine>(),
            may_choose: S::Machine::MAY_CHOOSE,
            clients: S::CLIENTS,
            clock: S::Machine::CLOCK,
            has_bulk: S::Machine::HAS_BULK,
            has_long_seeds: S::HAS_LONG_SEEDS,
            vouches_for_reductions: W::VOUCHES_FOR_REDUCTIONS,
            default_bounds: S::default_bounds,
            wide_bounds: S::wide_bounds,
            profiles: S::profiles,
            bases: S::bases,
            server_settings: S::server_settings,
            features: S::features,
            generated_states: S::GENERATED_STATES,
            own_bound: S::OWN_BOUND,
            unsearched: S::UNSEARCHED,
            bounds_are_for_all: S::BOUNDS_ARE_FOR_ALL,
            settings: S::settings,
            bugs: S::bugs,
            draws: S::draws,
            refuses: S::refuses,
            needs: S::needs,
            exemption: S::exemption,
            remedy: S::remedy,
            fault_remedy: S::fault_remedy,
            machine: S::Machine::NAME,
            usual_start: S::usual_start,
            prefixes: || {
                let prefixes = W::prefixes().into_iter();
                prefixes.map(|prefix| (prefix.name, prefix.about)).collect()
            },
            build: |bounds, bug| {
                let system = W::from(S::new(bounds, bug));
                Arc::new(TypedSystem::new(system, bounds.nodes, bug))
            },
            build_for: |bounds, bug, drawn| {
                let system = W::from(S::new(bounds, bug));
                Some(Arc::new(TypedSystem::with_workload(
                    system,
                    bounds.nodes,
                    bug,
                    drawn,
                )?))
            },
            workloads: &[None],
            config: |bounds, bug, node| Box::new(W::from(S::new(bounds, bug)).config(node)),
        }
    }

    /// Builds the system. Without `operations`, clients follow its plan.
    pub(crate) fn system(
        &self,
        bounds: &Bounds,
        bug: Option<&'static str>,
        operations: Option<&[WorkloadOp]>,
    ) -> Arc<dyn DynSystem> {
        let system = operations.and_then(|it| (self.build_for)(bounds, bug, it));
        system.unwrap_or_else(|| (self.build)(bounds, bug))
    }

    /// Returns the reason why the system cannot have events of this kind, if there is one.
    pub(crate) fn lacks(&self, limit: Limit) -> Option<&'static str> {
        // The plan needs one operation, to show whether clients retry.
        let system = || (self.build)(&(self.default_bounds)().with(Limit::Operations, 1), None);
        use Limit::*;
        let Assumptions {
            links, has_crashes, ..
        } = self.assumptions;
        let (lacks, why) = match limit {
            Crashes | Halts | Damages if !has_crashes => (true, "it assumes that no node crashes"),
            Operations | Reads | Retries if self.clients == Clients::None => {
                (true, "it has no clients")
            }
            Breaks => (
                links != Links::Sessions,
                "it has no sessions that could break",
            ),
            Duplicates => (links != Links::Lossy, "its links never duplicate"),
            Ticks => (self.clock == ClockUse::Untimed, "it does not read clocks"),
            Damages => (!self.has_bulk, "its nodes have no data outside the journal"),
            Retries => {
                let may = system().plan().first().is_some_and(|it| it.may_retry);
                (!may, "its clients never retry")
            }
            Compactions | Changes | Transfers => {
                let is_there = system().administration().iter().any(|it| it.limit == limit);
                (!is_there, "its operators cannot request that")
            }
            Elections | Timers | Operations | Reads | Crashes | Halts | InFlight => return None,
        };
        lacks.then_some(why)
    }

    /// The reason why the system cannot be searched or simulated within these bounds.
    pub(crate) fn refusal(&self, bounds: &Bounds) -> Option<String> {
        let size = (self.assumptions).refusal_of_size(self.name, bounds.nodes.into());
        size.or_else(|| (self.refuses)(bounds))
    }

    /// Lists the assumptions behind a verdict, each in a few words.
    pub(crate) fn assumed(&self) -> Vec<String> {
        let mut all = self.assumptions.in_words();
        if let ClockUse::BoundedDrift { drift } = self.clock {
            all.push(format!("the drift of clocks is at most {drift}"));
        }
        all.extend(match self.clients {
            Clients::Checked => None,
            Clients::Unchecked => Some("responses promise nothing".to_owned()),
            Clients::None => Some("there are no clients".to_owned()),
        });
        all
    }

    /// Returns whether any of the system's own bounds allow this kind of event. For example, a
    /// system without elections allows none.
    pub(crate) fn ever_allows(&self, limit: Limit) -> bool {
        let all = (self.profiles)().into_iter().map(|profile| profile.bounds);
        let mut all = all.chain([(self.default_bounds)(), (self.wide_bounds)()]);
        all.any(|bounds| bounds.get(limit) > 0)
    }
}
