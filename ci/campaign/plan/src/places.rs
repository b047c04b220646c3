//! Decides which kinds of fault each service and each edge gets, from `--targets`, from what the
//! service can do, and from what the start has shown. An *edge* is the connections from one service
//! to another.

use std::collections::BTreeMap;

use tribunal_adapter::Capability;
use tribunal_adapter::stack::{Duty, Stack, StackService};
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::fault::UnknownWord;
use tribunal_nemesis::schedule::{EdgeOptions, ScheduleOptions, ServiceOptions};
use tribunal_nemesis::{FaultKind, Node, Role, ServiceEdge, Shape, Target};

use super::edges::{self, KnownEdge, ObservedStart, service_with};
use super::fault_flags::{FaultOptions, TargetArg};
use super::faults::OPT_IN_KINDS;
use super::target_choice::{TargetChoice, shape_around};
use super::types::List;

/// The inputs that decide where faults go.
pub struct Places<'a> {
    pub stack: &'a Stack,
    pub kinds: &'a [FaultKind],
    /// The flags that shape the drawing of random faults, such as `--targets`.
    pub draw: &'a FaultOptions,
    /// The facts that the start has shown. `None` before the start.
    pub observed: Option<&'a ObservedStart>,
    /// True if the faults on edges also come between the clients and their services.
    pub hits_clients: bool,
    /// True if the user has named no kinds.
    pub is_default: bool,
    /// The services whose clocks cannot be changed; see [`find_services_without_clock`].
    pub without_clock: &'a BTreeMap<String, String>,
}

impl Places<'_> {
    /// Returns the faults of a service. `options` are those for `info`, which describes that
    /// service as a system of its own.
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

        let mut service = ServiceOptions {
            service: service.clone(),
            options,
            only: Default::default(),
            starts_after: edges::needed_at_start(self.stack, service, info),
        };
        for kind in service.options.faults.clone() {
            if !self.aim(kind, &mut service) {
                service.options.faults.retain(|other| *other != kind);
            }
        }
        service
    }

    fn can_have(&self, service: &StackService, info: &SystemInfo, kind: FaultKind) -> bool {
        let has = |need: Capability| info.capabilities.contains(&need);
        let has_finished = self
            .observed
            .is_some_and(|it| it.finished.contains(&service.name));
        // Some kinds are defaults only for a service whose contract names them under `stands`.
        let is_unpromised =
            self.is_default && OPT_IN_KINDS.contains(&kind) && !info.names_promise(kind);
        if has_finished || is_unpromised || self.is_spared(service, info, kind) {
            return false;
        }

        match kind {
            _ if kind.is_own() => info.has_command_for(kind),
            FaultKind::Damage => info.programs().any(|it| !it.damage.is_empty()),
            _ if kind.is_on_clients() => service.duty == Duty::Clients && self.is_at_clients(kind),
            FaultKind::Clock => !self.without_clock.contains_key(&service.name),
            _ if kind.is_on_disks() => self.has_use_for_disk(service, kind),
            _ => kind.info().needs.is_none_or(has),
        }
    }

    /// Returns whether a container with test commands is spared a kill or a disk fault. Antithesis
    /// pauses such a container and cuts it off, but ends it only on request.
    fn is_spared(&self, service: &StackService, info: &SystemInfo, kind: FaultKind) -> bool {
        let container = info.container_of(Some(&service.name));
        let is_named = |it: &&TargetArg| matches!(it.value, TargetChoice::Named(..));

        // `templates` is the image's folder of test commands for Antithesis.
        (kind.ends_processes() || kind.is_on_disks())
            && container.is_some_and(|it| it.image.templates().is_some())
            && self.stack.lasting_services().count() > 1
            && !self.targets_of(kind).iter().any(is_named)
    }

    /// Returns whether a disk fault makes sense for a service. A service without files has nothing
    /// to lose, but a user who names a target may know better, or want to see that.
    fn has_use_for_disk(&self, service: &StackService, kind: FaultKind) -> bool {
        let is_named = |it: &&TargetArg| matches!(it.value, TargetChoice::Named(..));
        let with_files = self.observed.map(|it| &it.with_files);
        with_files.is_none_or(|all| all.is_empty() || all.contains(&service.name))
            || self.targets_of(kind).iter().any(is_named)
    }

    /// Returns whether a kind of fault for edges comes between the clients and a service. It does
    /// if all kinds were requested, or if a target names both this kind and some nodes. It also
    /// does if there is no edge, because the kind has no other place then.
    fn is_at_clients(&self, kind: FaultKind) -> bool {
        let is_asked_for =
            |it: &&TargetArg| it.fault.is_some() && !matches!(it.value, TargetChoice::Edge(_));
        self.hits_clients
            || self.targets_of(kind).iter().any(is_asked_for)
            || self.edges_of(kind).is_empty()
    }

    fn keep_possible_shapes(&self, service: &StackService, options: &mut ScheduleOptions) {
        if options.shapes.is_empty() {
            options.shapes = Shape::DEFAULT.to_vec();
        }

        // Some shapes, such as a ring or a bridge, do not split the nodes into two sides. They cut
        // only links within the service, so they need such links.
        let has_own_links = self.observed.is_none_or(|it| it.has_calls_within(service));
        let is_chosen = self.draw.shapes.is_some();
        options.shapes.retain(|shape| {
            Role::is_had(shape.role(), &options.roles)
                && (shape.has_sides() || has_own_links || is_chosen)
        });
        if options.shapes.is_empty() {
            options.faults.retain(|kind| *kind != FaultKind::Partition);
        }
    }

    fn targets_of(&self, kind: FaultKind) -> Vec<&TargetArg> {
        let all = List::items(&self.draw.targets).iter();
        all.filter(|it| it.applies_to(kind)).collect()
    }

    /// Narrows a kind of fault to the nodes that `--targets` names. Returns whether any are left.
    fn aim(&self, kind: FaultKind, service: &mut ServiceOptions) -> bool {
        let targets = self.targets_of(kind);
        if targets.is_empty() {
            return true;
        }

        // Sort the targets into the whole service, parts of it such as its leader, and single
        // nodes.
        let (mut is_whole, mut parts, mut nodes) = (false, Vec::new(), Vec::new());
        for target in targets {
            match &target.value {
                TargetChoice::Nodes(part) => parts.push(*part),
                TargetChoice::Named(name, part) if *name == service.service.name => {
                    is_whole |= part.is_none();
                    parts.extend(part);
                }
                TargetChoice::Named(name, _) => {
                    let node = self.stack.node(name);
                    nodes.extend(node.and_then(|node| service.service.position_of(node)));
                }
                TargetChoice::Edge(_) => {}
            }
        }
        parts.retain(|part| Role::is_had(part.role(), &service.options.roles));

        if !is_whole && parts.is_empty() && nodes.is_empty() {
            return false;
        }
        // Only single nodes were named, so the fault takes one of them at a time.
        if !is_whole && parts.is_empty() {
            service.only.insert(kind, nodes);
            parts.push(Target::One);
        }
        if !is_whole {
            self.set_parts(kind, parts, &mut service.options);
        }
        true
    }

    fn set_parts(&self, kind: FaultKind, parts: Vec<Target>, options: &mut ScheduleOptions) {
        // The kinds in `budget.once` run one command for the whole cluster, and take no targets.
        if kind == FaultKind::Partition {
            if self.draw.shapes.is_none() {
                options.shapes = parts.into_iter().filter_map(shape_around).collect();
            }
        } else if !options.budget.once.contains(&kind) {
            options.targets.insert(kind, parts);
        }
    }

    /// Returns the faults of every edge that has any.
    pub fn edge_options(&self) -> Vec<EdgeOptions> {
        let mut all: Vec<EdgeOptions> = Vec::new();
        for &kind in self.kinds.iter().filter(|kind| kind.is_on_clients()) {
            for edge in self.edges_of(kind) {
                match all.iter_mut().find(|it| it.edge == edge.edge) {
                    Some(known) => known.faults.push(kind),
                    None => all.push(edge),
                }
            }
        }
        all
    }

    /// Returns the edges that `--targets` names, and the known edges that end at a service that it
    /// names.
    fn edges_of(&self, kind: FaultKind) -> Vec<EdgeOptions> {
        let targets = self.targets_of(kind);
        let named = targets.iter().filter_map(|it| match &it.value {
            TargetChoice::Edge(edge) => self.named_edge(edge, kind),
            _ => None,
        });

        let is_wanted = |edge: &KnownEdge<'_>| {
            let is_end = |name: &str| {
                let service = service_with(self.stack, name);
                service.is_some_and(|it| it == edge.caller || it == edge.callee)
            };
            let mut choices = targets.iter().map(|it| &it.value);
            targets.is_empty()
                || choices.any(|it| matches!(it, TargetChoice::Named(name, _) if is_end(name)))
        };
        let mut known = match self.observed {
            Some(observed) => observed.edges(self.stack),
            None => edges::guess_edges(self.stack),
        };
        known.retain(is_wanted);

        let known = known.iter().map(|edge| self.known_edge(edge, kind));
        let mut edges: Vec<EdgeOptions> = named.chain(known).collect();
        edges.sort_by(|one, other| one.edge.cmp(&other.edge));
        edges.dedup_by(|one, other| one.edge == other.edge);
        edges
    }

    fn named_edge(&self, edge: &ServiceEdge, kind: FaultKind) -> Option<EdgeOptions> {
        let (caller, callee) = (
            service_with(self.stack, &edge.caller)?,
            service_with(self.stack, &edge.callee)?,
        );
        Some(EdgeOptions {
            edge: edge.clone(),
            faults: vec![kind],
            services: [caller.name.clone(), callee.name.clone()],
            callers: Vec::new(),
        })
    }

    fn known_edge(&self, edge: &KnownEdge<'_>, kind: FaultKind) -> EdgeOptions {
        let (caller, callee) = (&edge.caller.name, &edge.callee.name);
        let name_of = |node: &Node| self.stack.name_of(*node);
        EdgeOptions {
            edge: ServiceEdge::new(caller, callee),
            faults: vec![kind],
            services: [caller.clone(), callee.clone()],
            callers: edge.calling_nodes.iter().filter_map(name_of).collect(),
        }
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

/// Reads a target as a service if one has the name of a role, such as `coordinator`.
pub fn prefer_services(info: &SystemInfo, mut draw: FaultOptions) -> FaultOptions {
    let is_service = |word: &str| info.stack().is_some_and(|it| it.service(word).is_some());
    for target in draw.targets.iter_mut().flat_map(|all| &mut all.0) {
        if let TargetChoice::Nodes(word) = target.value
            && is_service(word.name())
        {
            target.value = TargetChoice::Named(word.name().to_owned(), None);
        }
    }
    draw
}

/// Refuses targets that name a service, node or role that the system does not have.
pub fn check_names(info: &SystemInfo, draw: &FaultOptions) -> anyhow::Result<()> {
    for target in List::items(&draw.targets) {
        let checked = match info.stack() {
            Some(stack) => check_in_stack(&target.value, stack, info),
            None => check_without_services(&target.value, &info.name),
        };
        if let Err(why) = checked {
            refuse!("--targets {target}: {why}");
        }
    }
    info.stack()
        .map_or(Ok(()), |it| refuse_mixed_targets(it, draw))
}

/// Refuses targets that mix two ways of choosing. A fault takes either some named nodes of a
/// service, or a part of all its nodes.
fn refuse_mixed_targets(stack: &Stack, draw: &FaultOptions) -> anyhow::Result<()> {
    let targets = List::items(&draw.targets);
    for named in targets {
        let TargetChoice::Named(name, None) = &named.value else {
            continue;
        };
        let service = stack.node(name).and_then(|node| stack.service_of(node));
        let Some(service) = service.filter(|it| it.name != *name) else {
            continue;
        };

        let is_rival = |other: &&TargetArg| {
            other.value.is_part_of(&service.name)
                && other.kinds().iter().any(|it| named.applies_to(*it))
        };
        if let Some(part) = targets.iter().find(is_rival) {
            refuse!(
                "--targets {named},{part}: a fault takes either nodes of {} by their names, or a part \
                 of it; give each its own kind, as in kill:{name}",
                service.name
            );
        }
    }
    Ok(())
}

fn check_without_services(target: &TargetChoice, system: &str) -> Result<(), String> {
    match target {
        TargetChoice::Nodes(_) => Ok(()),
        TargetChoice::Named(word, None) => {
            let parsed = word.parse::<Target>();
            parsed.map(drop).map_err(|it: UnknownWord| it.to_string())
        }
        TargetChoice::Named(..) | TargetChoice::Edge(_) => Err(format!(
            "{system} has no services; expected one of {}",
            List(Target::ALL.to_vec())
        )),
    }
}

fn check_in_stack(target: &TargetChoice, stack: &Stack, info: &SystemInfo) -> Result<(), String> {
    let (name, part) = match target {
        TargetChoice::Nodes(_) => return Ok(()),
        TargetChoice::Edge(edge) => return edge.ends().map(drop),
        TargetChoice::Named(name, part) => (name, part),
    };

    // A name that ends in `-` means that the shell took the rest of `app->db` for a redirection.
    if let Some(caller) = name
        .strip_suffix('-')
        .filter(|it| stack.lasting_nodes(it).is_ok())
    {
        return Err(format!(
            "a target with `->` needs quotes in a shell, as in '{caller}->SERVICE'"
        ));
    }
    stack.lasting_nodes(name)?;

    let Some(part) = part else {
        return Ok(());
    };
    let Some(service) = stack.service(name) else {
        return Err(format!("{name} is a single node; leave out `.{part}`"));
    };
    let has_leader = info
        .of_service(service)
        .capabilities
        .contains(&Capability::Leader);
    match part.role() {
        Some(Role::Leader) if !has_leader => Err(format!("[service.{name}] has no `leader`")),
        Some(Role::Leader) | None => Ok(()),
        Some(role) => Err(format!("no node of {name} has the role {role}")),
    }
}
