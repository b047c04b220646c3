//! Decides which kinds of random fault each service gets, in a system of several (a `Stack`).
//!
//! A fault hits one of two sorts of *place*: the nodes of a service, or an *edge*, which is the
//! connections from one service to another. This file drops the kinds that cannot hit a service. It
//! goes by the service's description: `damage` needs a list of files, for example. Once the system
//! has started, it also goes by observations, such as which services have files.
//!
//! | module | job |
//! |---|---|
//! | `targets` | narrows the faults of a service to the nodes that `--targets` selects |
//! | `edge_faults` | gives each edge its faults |
//! | `validation` | checks the names in `--targets` |

mod edge_faults;
mod targets;
mod validation;

use std::collections::BTreeMap;

use tribunal_adapter::Capability;
use tribunal_adapter::stack::{Duty, Stack, StackService};
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::schedule::{ScheduleOptions, ServiceOptions};
use tribunal_nemesis::{FaultKind, Role, Shape};

pub use self::validation::{check_names, prefer_services};
use super::edges::{self, ObservedStart};
use super::fault_flags::{FaultOptions, TargetArg};
use super::faults::OPT_IN_KINDS;
use super::target_choice::TargetChoice;
use super::types::List;

/// The inputs that decide where faults go.
pub struct Places<'a> {
    pub stack: &'a Stack,
    /// The kinds of fault of the run.
    pub kinds: &'a [FaultKind],
    /// The flags that shape random faults, such as `--targets`.
    pub draw: &'a FaultOptions,
    /// The observations from the start of the system. `None` until it has started.
    pub observed: Option<&'a ObservedStart>,
    /// True if faults such as `lost-answers` hit the workload's connections, and not only edges.
    /// `--faults all` sets it.
    pub hits_clients: bool,
    /// True if the user has named no kinds.
    pub is_default: bool,
    /// The services whose clocks cannot be changed; see [`find_services_without_clock`].
    pub without_clock: &'a BTreeMap<String, String>,
}

impl Places<'_> {
    /// Narrows `options` to the faults that this service gets. `info` describes the service as if
    /// it were the whole system, and `options` has the faults that such a system would get.
    ///
    /// The steps are: drop the kinds that cannot hit the service, drop the impossible shapes of
    /// partitions, and apply `--targets`.
    pub fn service_options(
        &self,
        service: &StackService,
        info: &SystemInfo,
        mut options: ScheduleOptions,
    ) -> ServiceOptions {
        // Lasting services run all the time, unlike those that run once during the start.
        options.has_other_services = self.stack.lasting_services().count() > 1;
        options
            .faults
            .retain(|kind| self.can_have(service, info, *kind));
        self.keep_possible_shapes(service, &mut options);

        let mut for_service = ServiceOptions {
            service: service.clone(),
            options,
            only: Default::default(),
            starts_after: edges::needed_at_start(self.stack, service, info),
        };
        self.apply_targets(&mut for_service);
        for_service
    }

    /// Returns whether a kind of fault can hit this service at all.
    fn can_have(&self, service: &StackService, info: &SystemInfo, kind: FaultKind) -> bool {
        let has = |need: Capability| info.capabilities.contains(&need);
        // The service's container has done its work and exited, as a migration does.
        let has_finished = self
            .observed
            .is_some_and(|it| it.finished.contains(&service.name));
        // Power loss and wrong clocks are defaults only for a service whose contract lists them, as
        // in `stands = { power-loss = "all" }`.
        let is_unpromised =
            self.is_default && OPT_IN_KINDS.contains(&kind) && !info.names_promise(kind);
        if has_finished || is_unpromised || self.is_spared(service, info, kind) {
            return false;
        }

        match kind {
            // A kind that the manifest defines, with its commands.
            _ if kind.is_own() => info.has_command_for(kind),
            FaultKind::Damage => info.programs().any(|it| !it.damage.is_empty()),
            // A fault such as `lost-answers` acts between a service and its callers. Other services
            // call through an edge, so the callers here are the workload's clients.
            _ if kind.is_on_clients() => {
                service.duty == Duty::Clients && self.is_wanted_for_workload(kind)
            }
            FaultKind::Clock => !self.without_clock.contains_key(&service.name),
            _ if kind.is_on_disks() => self.has_use_for_disk(service, kind),
            _ => kind.info().needs.is_none_or(has),
        }
    }

    /// Returns whether a service is exempt from kills and disk faults because its container holds
    /// the tests. Tribunal can run set-ups that were written for the testing service Antithesis,
    /// whose images contain test commands. Antithesis pauses and partitions such a container, but
    /// kills it only on request. The same holds here, unless there is no other service to hit.
    fn is_spared(&self, service: &StackService, info: &SystemInfo, kind: FaultKind) -> bool {
        let container = info.container_of(Some(&service.name));

        // `templates` is the image's folder of test commands.
        (kind.ends_processes() || kind.is_on_disks())
            && container.is_some_and(|it| it.image.templates().is_some())
            && self.stack.lasting_services().count() > 1
            && !self.has_named_target(kind)
    }

    /// Returns whether a disk fault makes sense for a service. A service without files has nothing
    /// to lose, so it is left out in favour of those with files. If no service has been seen with
    /// files, there is none to favour, and all stay. A user who names a target may know better.
    fn has_use_for_disk(&self, service: &StackService, kind: FaultKind) -> bool {
        let with_files = self.observed.map(|it| &it.with_files);
        with_files.is_none_or(|names| names.is_empty() || names.contains(&service.name))
            || self.has_named_target(kind)
    }

    /// Returns whether `--targets` names any service or node for this kind of fault.
    fn has_named_target(&self, kind: FaultKind) -> bool {
        let is_named = |it: &&TargetArg| matches!(it.value, TargetChoice::Named(..));
        self.targets_of(kind).iter().any(is_named)
    }

    /// Returns whether a fault such as `lost-answers` should hit the workload's connections. By
    /// default it hits only edges. There are three exceptions:
    ///
    /// - `hits_clients` is set.
    /// - A target names this kind together with nodes, as in `lost-answers:app`.
    /// - The kind has no edge, and so no other place.
    fn is_wanted_for_workload(&self, kind: FaultKind) -> bool {
        let names_kind_and_nodes =
            |it: &&TargetArg| it.fault.is_some() && !matches!(it.value, TargetChoice::Edge(_));
        self.hits_clients
            || self.targets_of(kind).iter().any(names_kind_and_nodes)
            || self.edges_of(kind).is_empty()
    }

    /// Keeps the shapes of partitions that work for this service. Drops partitions if none does.
    fn keep_possible_shapes(&self, service: &StackService, options: &mut ScheduleOptions) {
        if options.shapes.is_empty() {
            options.shapes = Shape::DEFAULT.to_vec();
        }

        // Some shapes, such as a ring or a bridge, do not split the nodes into two sides, and cut
        // only links within the service. They are useless if its nodes do not connect to each
        // other, so they are dropped then, unless the user has passed `--shapes`.
        let has_own_links = self.observed.is_none_or(|it| it.has_calls_within(service));
        let is_chosen = self.draw.shapes.is_some();
        options.shapes.retain(|shape| {
            // To isolate the leader, for example, the service must report one.
            let has_needed_role = Role::is_had(shape.role(), &options.roles);
            has_needed_role && (shape.has_sides() || has_own_links || is_chosen)
        });
        if options.shapes.is_empty() {
            options.faults.retain(|kind| *kind != FaultKind::Partition);
        }
    }

    /// Returns the words of `--targets` that apply to this kind of fault.
    fn targets_of(&self, kind: FaultKind) -> Vec<&TargetArg> {
        let all = List::items(&self.draw.targets).iter();
        all.filter(|it| it.applies_to(kind)).collect()
    }
}

/// Returns the services whose programs cannot get a wrong clock, each with the reason. This reads
/// their files, which takes a while.
pub fn find_services_without_clock(info: &SystemInfo) -> BTreeMap<String, String> {
    let services = info.stack().into_iter().flat_map(Stack::lasting_services);
    let with_reason = |service: &StackService| {
        let why = info.of_service(service).find_obstacle(FaultKind::Clock)?;
        Some((service.name.clone(), why))
    };
    services.filter_map(with_reason).collect()
}

/// Refuses the fault `clock` if no service can get it.
pub fn require_any_clock(
    info: &SystemInfo,
    without_clock: &BTreeMap<String, String>,
) -> anyhow::Result<()> {
    let count = info.stack().map_or(0, |it| it.lasting_services().count());
    match without_clock.values().next() {
        Some(why) if without_clock.len() == count => {
            refuse!(
                "the fault clock does not work on {} here: {why}; leave it out",
                info.name
            )
        }
        _ => Ok(()),
    }
}
