//! Decides where random faults may go in a system of several services (a `Stack`), and checks the
//! names in `--targets`.
//!
//! A fault hits either the nodes of a service, or an *edge*: the connections from one service to
//! another. Three things decide which kinds of fault a service or an edge gets:
//!
//! 1. The service's description. For example, `damage` needs a list of files.
//! 2. Observations. Once the system has started, the harness knows which nodes connect to which,
//!    and which services have files. Before that, edges are guessed from `depends-on`.
//! 3. `--targets`, whose words are the variants of `TargetChoice`:
//!
//! | word | variant | selects |
//! |---|---|---|
//! | `leader`, `minority` | `Nodes(part)` | this *part* of each service |
//! | `db`, `app-1` | `Named(name, None)` | a whole service, or one node |
//! | `db.leader` | `Named(name, Some(part))` | a part of one service |
//! | `app->db` | `Edge(edge)` | an edge |
//!
//! With a prefix, as in `kill:db.leader`, a word applies to only that kind of fault.
//!
//! The file has three sections: `service_options` and its helpers, `edge_options` and its helpers,
//! and the functions that validate the flags before a run.
//!
//! A *fault on connections*, such as `lost-answers`, acts between a caller and a service. It counts
//! as the fault of an edge if the caller is another service, and as the service's own if the
//! callers are the workload's clients.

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
    /// The kinds of fault of the run.
    pub kinds: &'a [FaultKind],
    /// The flags that shape random faults, such as `--targets`.
    pub draw: &'a FaultOptions,
    /// The observations from the start of the system. `None` until it has started.
    pub observed: Option<&'a ObservedStart>,
    /// True if faults on connections hit those of the workload's clients, and not only edges.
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
        for kind in for_service.options.faults.clone() {
            if !self.narrow_to_targets(kind, &mut for_service) {
                for_service.options.faults.retain(|other| *other != kind);
            }
        }
        for_service
    }

    /// Returns whether a kind of fault can hit this service at all.
    fn can_have(&self, service: &StackService, info: &SystemInfo, kind: FaultKind) -> bool {
        let has = |need: Capability| info.capabilities.contains(&need);
        // The service's container has done its work and exited, as a migration does.
        let has_finished = self
            .observed
            .is_some_and(|it| it.finished.contains(&service.name));
        // Unless the user names the kinds, a service gets those in `OPT_IN_KINDS` only if its
        // contract lists them under `stands`.
        let is_unpromised =
            self.is_default && OPT_IN_KINDS.contains(&kind) && !info.names_promise(kind);
        if has_finished || is_unpromised || self.is_spared(service, info, kind) {
            return false;
        }

        match kind {
            // A kind that the manifest defines, with its commands.
            _ if kind.is_own() => info.has_command_for(kind),
            FaultKind::Damage => info.programs().any(|it| !it.damage.is_empty()),
            _ if is_on_connections(kind) => {
                let serves_clients = service.duty == Duty::Clients;
                serves_clients && self.hits_client_connections(kind)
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

    /// Returns whether a fault on connections hits those of the workload's clients. By default it
    /// hits only edges. There are three exceptions:
    ///
    /// - `hits_clients` is set.
    /// - A target names this kind together with nodes, as in `lost-answers:app`.
    /// - The kind has no edge, and so no other place.
    fn hits_client_connections(&self, kind: FaultKind) -> bool {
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

    /// Narrows a kind of fault to the nodes of this service that `--targets` selects. Returns
    /// whether any are left.
    fn narrow_to_targets(&self, kind: FaultKind, for_service: &mut ServiceOptions) -> bool {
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
                TargetChoice::Named(name, part) if *name == for_service.service.name => {
                    is_whole |= part.is_none();
                    parts.extend(part);
                }
                TargetChoice::Named(name, _) => {
                    let node = self.stack.node(name);
                    nodes.extend(node.and_then(|node| for_service.service.position_of(node)));
                }
                TargetChoice::Edge(_) => {}
            }
        }
        // Drop a part such as `leader` if the service reports no such role.
        parts.retain(|part| Role::is_had(part.role(), &for_service.options.roles));

        if is_whole {
            return true;
        }
        if parts.is_empty() {
            if nodes.is_empty() {
                return false;
            }
            // Only single nodes were named. The fault may hit only these, one at a time. A mix of
            // nodes and parts was refused by `refuse_mixed_targets`.
            for_service.only.insert(kind, nodes);
            parts.push(Target::One);
        }
        self.set_parts(kind, parts, &mut for_service.options);
        true
    }

    /// Makes a kind of fault hit only these parts of a service.
    fn set_parts(&self, kind: FaultKind, parts: Vec<Target>, options: &mut ScheduleOptions) {
        // Some faults run one command for the whole cluster, and so take no targets.
        let takes_targets = !options.budget.once.contains(&kind);
        if kind == FaultKind::Partition {
            // A partition has shapes instead of targets. Use those that cut off the parts, unless
            // `--shapes` is given.
            if self.draw.shapes.is_none() {
                options.shapes = parts.into_iter().filter_map(shape_around).collect();
            }
        } else if takes_targets {
            options.targets.insert(kind, parts);
        }
    }

    /// Returns the faults of every edge that has any.
    pub fn edge_options(&self) -> Vec<EdgeOptions> {
        // Merge the entries of each edge, which have one kind each.
        let mut all: Vec<EdgeOptions> = Vec::new();
        for &kind in self.kinds.iter().filter(|kind| is_on_connections(**kind)) {
            for edge in self.edges_of(kind) {
                match all.iter_mut().find(|it| it.edge == edge.edge) {
                    Some(earlier) => earlier.faults.push(kind),
                    None => all.push(edge),
                }
            }
        }
        all
    }

    /// Returns the edges for a kind of fault. Without `--targets`, these are all *known* edges,
    /// which were observed or guessed. Otherwise they are the edges that it names, and the known
    /// edges from or to a service that it names.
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

    /// Returns the options for an edge from `--targets`. It gets no `callers`, so a fault hits
    /// exactly the edge as it is written.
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

    /// Returns the options for an observed or guessed edge. A fault on it sometimes hits the
    /// connections of only one of its `callers`.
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

/// Returns whether this is a fault on connections. The nemesis calls these faults on clients,
/// although the caller can be another service.
fn is_on_connections(kind: FaultKind) -> bool {
    kind.is_on_clients()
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

/// Resolves an ambiguity in `--targets`. A word such as `coordinator` is parsed as a role. If a
/// service has that name, the word means the service instead.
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

/// Refuses targets such as `db-1,db.leader`. Within one service, a kind of fault can be limited to
/// named nodes or to parts, but not to a mix of both.
fn refuse_mixed_targets(stack: &Stack, draw: &FaultOptions) -> anyhow::Result<()> {
    let targets = List::items(&draw.targets);
    for named in targets {
        let TargetChoice::Named(name, None) = &named.value else {
            continue;
        };
        let service = stack.node(name).and_then(|node| stack.service_of(node));
        // The only node of a service can have the service's name. That word means the whole
        // service.
        let Some(service) = service.filter(|it| it.name != *name) else {
            continue;
        };

        let conflicts = |other: &&TargetArg| {
            other.value.is_part_of(&service.name)
                && other.kinds().iter().any(|it| named.applies_to(*it))
        };
        if let Some(part) = targets.iter().find(conflicts) {
            refuse!(
                "--targets {named},{part}: a fault takes either nodes of {} by their names, or a part \
                 of it; give each its own kind, as in kill:{name}",
                service.name
            );
        }
    }
    Ok(())
}

/// Validates a target for a system without services, which takes only parts such as `leader`.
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
    // This fails unless the name is that of a service or node that runs all the time.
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
