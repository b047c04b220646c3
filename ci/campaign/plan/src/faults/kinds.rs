//! Chooses the kinds of fault of a run, such as `kill` and `partition`.
//!
//! A kind may not fit: the cluster is too small, or the contract excludes the kind. The outcome
//! depends on how the user chose the kinds:
//!
//! | `--faults` | a kind that does not fit |
//! |---|---|
//! | not given (`is_default`) | is left out |
//! | `all` (`has_all_kinds`) | is left out with a note, as is a kind that this host cannot inject |
//! | a list of kinds | stays, and leads to an error later |
//!
//! A *stack* is a system with named services. There, a kind needs a *place*: either a service, or
//! an *edge*, which is the connections from one service to another.

use tribunal_catalog::SystemInfo;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::netns::{self, is_inside};
use tribunal_nemesis::schedule::DrawError;

use super::{DrawSetting, FaultPlan};
use crate::edges::ObservedStart;
use crate::fault_flags::{FaultsArg, TargetArg};
use crate::system::SystemPlan;
use crate::target_choice::TargetChoice;
use crate::types::{List, NetKind};
use crate::{UserOptions, support};

/// The kinds that are default faults only if a service names them in `stands`, its list of the
/// faults that it survives.
pub(crate) const OPT_IN_KINDS: [FaultKind; 2] = [FaultKind::PowerLoss, FaultKind::Clock];

/// Returns the kinds that `--faults` names, or else the system's defaults.
pub(super) fn kinds_in_options(options: &UserOptions, info: &SystemInfo) -> List<FaultKind> {
    match &options.faults {
        Some(FaultsArg::These(kinds)) => kinds.clone(),
        Some(FaultsArg::All) => List(all_kinds(info)),
        None if options.is_on_demand => List(all_kinds(info)),
        None => List([info.faults.clone(), promised_kinds(info)].concat()),
    }
}

/// Returns those of the `OPT_IN_KINDS` that some service names in `stands`, and that work for that
/// service on this host.
fn promised_kinds(info: &SystemInfo) -> Vec<FaultKind> {
    let services: Vec<SystemInfo> = match info.stack() {
        Some(stack) => stack
            .lasting_services()
            .map(|it| info.of_service(it))
            .collect(),
        None => vec![info.clone()],
    };

    let mut kinds = OPT_IN_KINDS.to_vec();
    kinds.retain(|kind| {
        let mut promising = services.iter().filter(|it| it.names_promise(*kind));
        !info.is_remote() && promising.any(|it| it.find_obstacle(*kind).is_none())
    });
    kinds
}

/// Returns all kinds of fault. A system's own fault hides a built-in one with the same name.
fn all_kinds(info: &SystemInfo) -> Vec<FaultKind> {
    let own = info.own_faults();
    let mut built_in = FaultKind::ALL.to_vec();
    built_in.retain(|kind| own.iter().all(|it| it.name() != kind.name()));
    [built_in, own].concat()
}

impl FaultPlan {
    /// Returns the kinds for which there are enough nodes, and which the system claims to survive.
    pub(super) fn fitting_kinds(&self, setting: DrawSetting<'_>) -> List<FaultKind> {
        let mut kinds = self.kinds.clone();
        if setting.system.info.stack().is_some() {
            kinds
                .0
                .retain(|kind| self.has_place_in_stack(*kind, setting));
            return kinds;
        }

        // Ignore the user's targets and shapes here, so that only the cluster's size rules a kind
        // out. A target that does not fit should be an error, and not remove a fault silently.
        let mut at_any_target = self.clone();
        at_any_target.draw.targets = None;
        at_any_target.draw.shapes = None;
        let budget = setting.system.fault_budget();
        kinds
            .0
            .retain(|kind| at_any_target.has_nodes_for(*kind, setting));
        kinds
            .0
            .retain(|kind| self.is_beyond_contract || budget.of(*kind) > 0);
        kinds
    }

    /// Returns whether a kind has a place in the stack. A user who names only edges or services
    /// wants no faults elsewhere.
    fn has_place_in_stack(&self, kind: FaultKind, setting: DrawSetting<'_>) -> bool {
        let targets = List::items(&self.draw.targets);
        // A target such as `db` or `app->db`, and not `leader` or `kill:db`.
        let is_plain_place =
            |it: &TargetArg| it.fault.is_none() && !matches!(it.value, TargetChoice::Nodes(_));
        let allows_other_places = !targets.iter().any(is_plain_place);
        let is_wanted = allows_other_places || targets.iter().any(|it| it.applies_to(kind));
        is_wanted && self.has_nodes_for(kind, setting)
    }

    /// Returns whether a kind of fault has anything to hit, by generating a trial schedule.
    pub(super) fn has_nodes_for(&self, kind: FaultKind, setting: DrawSetting<'_>) -> bool {
        match self.draw_kinds(&[kind], setting) {
            Err(DrawError::NoTarget { .. } | DrawError::NoPlace { .. }) => false,
            // The limits of every service spare its nodes, so the kind has no place. A plain
            // cluster still has the nodes, and its one contract is checked separately.
            Err(DrawError::Budget { .. }) if setting.system.info.stack().is_some() => false,
            _ => true,
        }
    }

    /// Returns the fitting kinds that the system and this host support. Prints a note about the
    /// others.
    pub(super) fn supported_kinds(
        &self,
        setting: DrawSetting<'_>,
    ) -> anyhow::Result<List<FaultKind>> {
        let system = setting.system;
        let adapter = system.info.start(system.bug.as_deref(), system.tuning())?;
        // The harness has two ways into the traffic. Its *router* relays single messages between
        // the nodes, and can do most faults on packets with those. The *switch*, the virtual
        // network, sees every packet.
        let uses_router = system.uses_router();
        let can_hit_packets = uses_router || can_have_switch(system);

        let mut kinds = self.fitting_kinds(setting);
        kinds.0.retain(|kind| {
            let needs_packets = kind.is_on_packets() || kind.is_on_clients();
            let lacks_packets = needs_packets && !can_hit_packets;
            let is_beyond_network = lacks_packets || (uses_router && is_beyond_routers(*kind));
            !is_beyond_network && support::check_faults(&system.info, &*adapter, &[*kind]).is_ok()
        });

        // To get a network namespace, the program starts itself again inside one. The outer process
        // has then printed the note already.
        let mut left_out = self.kinds.clone();
        left_out.0.retain(|kind| !kinds.0.contains(kind));
        if !left_out.0.is_empty() && !is_inside() {
            let name = system.name();
            eprintln!(
                "note: these faults are left out, since {name} or this host does not support them: {left_out}"
            );
        }
        Ok(kinds)
    }

    /// Adds `held-links`, which stalls single connections, to the defaults of a run with scenarios.
    /// Like a partition, it needs control over the links between nodes. So it is added only if the
    /// run has partitions.
    pub(super) fn add_held_links(&mut self, setting: DrawSetting<'_>) {
        let (kind, system) = (FaultKind::HELD_LINKS, setting.system);
        // The contract of at least one service must allow the fault on all its nodes.
        let is_promised = |alone: &SystemPlan| alone.fault_budget().of(kind) >= alone.nodes.into();
        if self.is_default
            && self.has_scripts()
            && self.kinds.0.contains(&FaultKind::Partition)
            && all_kinds(&system.info).contains(&kind)
            && system
                .services_alone()
                .iter()
                .any(|(_, it)| is_promised(it))
        {
            self.kinds.0.push(kind);
        }
    }

    /// Returns this plan adjusted to the edges that the start of the system has shown. Until then,
    /// the edges were guessed from the manifest's `depends-on`. A kind that has no place left is
    /// dropped.
    pub fn with_observed(&self, observed: ObservedStart, setting: DrawSetting<'_>) -> FaultPlan {
        let mut faults = FaultPlan {
            observed: Some(observed),
            ..self.clone()
        };
        let mut kinds_with_place = faults.kinds.clone();
        kinds_with_place
            .0
            .retain(|kind| faults.has_nodes_for(*kind, setting));

        // Do not drop a kind that the user named. Keep the guessed edges instead, and the run then
        // shows that the kind has no effect.
        let are_kinds_named = !self.is_default && !self.has_all_kinds;
        if kinds_with_place != faults.kinds && are_kinds_named {
            return self.clone();
        }
        faults.kinds = kinds_with_place;
        faults
    }
}

/// Returns whether the run can have the virtual network, which needs a network namespace.
fn can_have_switch(system: &SystemPlan) -> bool {
    system.net != NetKind::Proxy
        && !system.info.is_remote()
        && (is_inside() || netns::probe().is_ok())
}

/// Returns whether the router, which relays whole messages between the nodes, cannot inject a
/// fault. Such a fault needs the virtual network.
pub fn is_beyond_routers(fault: FaultKind) -> bool {
    fault == FaultKind::Corrupt || fault.is_on_clients()
}

/// Prints a note that a run on other hosts has no partitions, unless the system's own faults cut
/// links.
pub(super) fn note_missing_partitions(info: &SystemInfo) {
    if !info.is_remote() {
        return;
    }

    let unless = if info.own_faults().is_empty() {
        ""
    } else {
        " unless one of its own faults cuts links"
    };
    eprintln!(
        "note: this run has no partitions{unless}, because the nodes of {} run elsewhere; to add \
         some, write commands that cut links under [fault.cut-links] in system.toml",
        info.name
    );
}
