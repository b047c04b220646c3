//! Refuses faults that a system does not claim to survive, unless the user insists. Violations
//! under such faults prove nothing against the system.
//!
//! A *contract* gives each kind of fault an `Extent`: none, one, a minority or all of the nodes.
//!
//! ```text
//! [contract]
//! stands = { kill = "minority", clock = "none" }
//! serves-without = "one"
//! ```
//!
//! With five nodes, this system survives a kill as long as at most two nodes are *away*: down,
//! paused or cut off, by any fault. It also promises to go on serving while one node is away. A
//! `Budget` has the limits of `stands` as numbers, so `budget.of(Kill)` is 2 here.
//!
//! A limit may be marked `by-itself`. Nodes that are away under other faults then do not count
//! against it.
//!
//! Each service of a system has its own contract. `services_alone` gives each as a system of its
//! own, which the code calls `alone`.
//!
//! A schedule may end with a `last` fault, which keeps a few nodes broken to test that the others
//! serve without them. That needs both `stands` and `serves-without`.
//!
//! | to find out | call |
//! |---|---|
//! | if the user's flags are allowed | `check_contract`, `check_named_targets` |
//! | if a schedule from a file is allowed | `check_contract_scheduled` |
//! | the same for any schedule, without an error | `is_promised`, `unpromised_faults` |
//! | which faults exceed `stands`, ignoring the services | `find_exceeding` |
//! | if a last fault is allowed | `must_serve`, which builds on `serves_without` |

use std::cmp;
use std::path::Path;
use std::time::Duration;

use tribunal_adapter::Extent;
use tribunal_adapter::stack::{Duty, StackService};
use tribunal_nemesis::schedule::{
    Budget, LASTS_MS_MIN, LastFault, Schedule, ScheduledFault, Seconds,
};
use tribunal_nemesis::{ClockChange, FaultKind, FaultOption, Node};
use tribunal_terminal::exit::usage;

use super::fault_flags::{FaultOptions, TargetArg};
use super::system::SystemPlan;
use super::target_choice::TargetChoice;
use super::types::List;

const OR_BEYOND: &str = "leave it out, or add --beyond-contract to see what happens: violations \
                         then prove nothing against the system";

pub fn beyond_contract_reason(what: &str, system: &str, faults: &str) -> String {
    let what = what.trim_end_matches('.');
    format!("{what}, under faults that {system} does not claim to survive ({faults})")
}

impl SystemPlan {
    /// Returns how many nodes may be away while a fault of each kind is in place.
    ///
    /// The budget ignores the mark `by-itself`. That only makes it stricter, so faults within it
    /// keep to the contract.
    pub fn fault_budget(&self) -> Budget {
        let limits = self.info.contract.limits();
        let limited = limits.filter(|(_, limit)| limit.extent != Extent::All);
        let with = limited.filter_map(|(name, limit)| {
            let most = limit.extent.of(self.nodes.into());
            Some((name.parse().ok()?, most))
        });
        let mut budget = Budget {
            // A contract has no limit for all kinds together, only one for each kind.
            all: None,
            with: with.collect(),
            // These faults run one command for the whole cluster, and count as one node.
            once: self.info.cluster_faults().into_iter().collect(),
            clocks: self.info.contract.clocks_within,
        };

        let held_links = self.promised_extent(FaultKind::HELD_LINKS);
        if held_links != Extent::All {
            let most = held_links.of(self.nodes.into());
            budget.with.insert(FaultKind::HELD_LINKS, most);
        }
        budget
    }

    /// Returns the extent to which the system survives a kind of fault. Held links are a short
    /// partition to some systems, and a delay to others. So unless the contract names `held-links`,
    /// the stricter of those two limits applies.
    fn promised_extent(&self, kind: FaultKind) -> Extent {
        let contract = &self.info.contract;
        if kind != FaultKind::HELD_LINKS || contract.limit(kind.name()).is_some() {
            return contract.stands(kind.name());
        }

        let [cuts, delays] =
            [FaultKind::Partition, FaultKind::Delay].map(|it| contract.stands(it.name()));
        cmp::min_by_key(cuts, delays, |it| it.of(self.nodes.into()))
    }

    /// Returns the kinds whose limits are `by-itself`: nodes under other faults do not count
    /// against them.
    pub fn kinds_limited_by_themselves(&self) -> Vec<FaultKind> {
        let limits = self.info.contract.limits();
        let own = limits.filter(|(_, limit)| limit.is_by_itself && limit.extent != Extent::All);
        own.filter_map(|(name, _)| name.parse().ok()).collect()
    }

    /// Returns the positions of the faults that go beyond the contract, either on their own or
    /// because other faults take further nodes away at the same time. This respects `by-itself`.
    pub(crate) fn find_exceeding(&self, faults: &[ScheduledFault]) -> Vec<usize> {
        let by_themselves = self.kinds_limited_by_themselves();
        self.fault_budget()
            .exceeded_apart(faults, self.nodes.into(), &by_themselves)
    }

    /// Returns whether the contract allows these faults at the same time.
    pub fn allows_together(&self, faults: &[ScheduledFault]) -> bool {
        let mut together = Schedule {
            faults: faults.to_vec(),
            ..Schedule::default()
        };
        // Move all faults to the same start and give each a length, so that they overlap.
        for fault in &mut together.faults {
            fault.at = Duration::ZERO;
            fault.lasts = fault.lasts.max(Duration::from_millis(1));
        }
        self.is_promised(&together)
    }

    /// Refuses faults and targets outside the contract.
    pub fn check_contract(&self, faults: &[FaultKind], draw: &FaultOptions) -> anyhow::Result<()> {
        let budget = self.fault_budget();
        if let Some(kind) = faults.iter().find(|kind| budget.of(**kind) == 0) {
            // The system survives this kind on no node, so no target or option is to blame.
            return Err(self.refusal(*kind, ""));
        }

        for target in List::items(&draw.targets) {
            // A part is a choice of nodes such as `leader` or `minority`, and not a name.
            let Some(part) = target.value.part() else {
                continue;
            };
            let is_beyond = |kind: &FaultKind| {
                let fewest_nodes_hit = budget.least(*kind, part, self.nodes.into());
                faults.contains(kind) && fewest_nodes_hit > budget.of(*kind)
            };
            if let Some(kind) = target.kinds().into_iter().find(is_beyond) {
                return Err(self.refusal(kind, &format!("--targets {target}: ")));
            }
        }

        // The error of a drifting clock grows with the length of its fault. So refuse a drift only
        // if even the shortest fault would exceed the limit.
        let offset = |clock: &ClockChange| clock.farthest(Duration::from_millis(LASTS_MS_MIN));
        let is_beyond =
            |clock: &&ClockChange| budget.clocks.is_some_and(|most| offset(clock) > most);
        let clock = List::items(&draw.clocks).iter().find(is_beyond);
        let kind = faults.iter().find(|it| it.has_option(FaultOption::Clock));
        match kind.zip(clock) {
            Some((kind, clock)) => Err(self.refusal(*kind, &format!("--clocks '{clock}': "))),
            None => Ok(()),
        }
    }

    /// Refuses targets that name a service, and go beyond its contract.
    pub fn check_named_targets(
        &self,
        faults: &[FaultKind],
        draw: &FaultOptions,
    ) -> anyhow::Result<()> {
        for (service, alone) in &self.services_alone() {
            let budget = alone.fault_budget();
            let is_named = |it: &&TargetArg| matches!(&it.value, TargetChoice::Named(name, _) if *name == service.name);
            for target in List::items(&draw.targets).iter().filter(is_named) {
                let mut kinds = faults.to_vec();
                kinds.retain(|it| target.applies_to(*it));
                // `kill:db` insists on a kill, and is refused if `db` survives none. A plain `db`
                // asks only for the kinds that `db` does survive.
                if target.fault.is_none() {
                    kinds.retain(|it| budget.of(*it) > 0);
                }

                let only_this = FaultOptions {
                    targets: Some(List(vec![target.clone()])),
                    ..FaultOptions::default()
                };
                alone.check_contract(&kinds, &only_this)?;
            }
        }
        Ok(())
    }

    /// Like [`Self::check_contract`], for a schedule from a file.
    pub fn check_contract_scheduled(&self, path: &Path, schedule: &Schedule) -> anyhow::Result<()> {
        // Check each service against its own contract, and then the system as a whole.
        for (service, alone) in &self.services_alone() {
            let own = Schedule {
                faults: Vec::from_iter(schedule.faults.iter().filter_map(|it| it.within(service))),
                ..Schedule::default()
            };
            alone.check_own_contract(path, &own)?;
        }
        self.check_own_contract(path, schedule)
    }

    /// Checks a schedule against this plan's contract, without looking at each of its services.
    fn check_own_contract(&self, path: &Path, schedule: &Schedule) -> anyhow::Result<()> {
        let path = path.display();
        let budget = self.fault_budget();
        if let Some(index) = self.find_exceeding(&schedule.faults).first() {
            let fault = &schedule.faults[*index];
            let is_allowed_singly = self.find_exceeding(std::slice::from_ref(fault)).is_empty();
            let together = if is_allowed_singly {
                ", together with other faults"
            } else {
                ""
            };
            let at = Seconds(fault.at);
            let prefix = format!("{path}: the {} at {at}{together}: ", fault.fault);
            return Err(self.refusal(fault.fault, &prefix));
        }

        // Only the last fault is left to check. If it is not allowed, say which key forbids it.
        let Some(last) = schedule.last.as_ref().filter(|last| !self.must_serve(last)) else {
            return Ok(());
        };
        let (name, LastFault { fault, targets }) = (&self.info.name, last);
        let prefix = format!("{path}: the last fault, a {fault} of {targets}: ");
        if last.nodes().len() > budget.of(*fault) {
            return Err(self.refusal(*fault, &prefix));
        }

        let field = match self.info.file() {
            Some(_) => " (`serves-without` under [contract])",
            None => "",
        };
        refuse!("{prefix}{name} does not claim to serve without {targets}{field}; {OR_BEYOND}")
    }

    pub fn is_promised(&self, schedule: &Schedule) -> bool {
        self.unpromised_faults(schedule).is_empty()
    }

    /// Returns the positions of a schedule's faults outside the contract. The position of `last`
    /// comes after all others.
    pub fn unpromised_faults(&self, schedule: &Schedule) -> Vec<usize> {
        let mut indices = self.find_exceeding(&schedule.faults);
        for (service, alone) in &self.services_alone() {
            let numbered = schedule.faults.iter().enumerate();
            let (positions, own): (Vec<usize>, Vec<ScheduledFault>) = numbered
                .filter_map(|(index, fault)| Some((index, fault.within(service)?)))
                .unzip();
            // Translate the positions within the service back to those in the schedule.
            let exceeded = alone.find_exceeding(&own);
            indices.extend(exceeded.into_iter().map(|index| positions[index]));
        }
        indices.sort_unstable();
        indices.dedup();

        let last = schedule.last.as_ref().filter(|last| !self.must_serve(last));
        indices.extend(last.map(|_| schedule.faults.len()));
        indices
    }

    /// Returns whether the system must serve while these nodes stay broken.
    pub fn must_serve(&self, last: &LastFault) -> bool {
        let away = last.nodes();
        let is_within =
            |system: &SystemPlan, hit: usize| hit <= system.fault_budget().of(last.fault);
        let mut services = self.services_alone().into_iter();
        services.all(|(service, alone)| is_within(&alone, nodes_within(&service, away).len()))
            && is_within(self, away.len())
            && self.serves_without(away)
    }

    /// Returns whether the other nodes promise to serve while these are gone.
    pub fn serves_without(&self, away: &[Node]) -> bool {
        self.services_alone().into_iter().all(|(service, alone)| {
            let lost = nodes_within(&service, away);
            let can_spare_its_nodes = alone.info.serves_without(alone.nodes, &lost);

            // Say that an app uses a database, which loses a node and survives that. Clients are
            // served only if the app turns to another database node. So the service with the
            // clients must have a `serves-without` of its own, even if it loses no node.
            let needs_promise = service.duty == Duty::Clients && self.info.is_composed();
            let has_promise = alone.info.contract.serves_without != Extent::None;
            can_spare_its_nodes && (has_promise || !needs_promise)
        })
    }

    /// Returns the error for a fault beyond the contract. `prefix` names the flag or file to blame.
    fn refusal(&self, kind: FaultKind, prefix: &str) -> anyhow::Error {
        let promise = self.describe_promise(kind);
        usage(format!("{prefix}{promise}; {OR_BEYOND}"))
    }

    pub fn describe_promise(&self, kind: FaultKind) -> String {
        let name = &self.info.name;
        let contract = &self.info.contract;
        let clocks = contract
            .clocks_within
            .filter(|_| kind.has_option(FaultOption::Clock));

        let promise = match (self.promised_extent(kind), clocks) {
            (Extent::All, Some(most)) => {
                let most = Seconds(most);
                format!("claims to survive clocks that are off by at most {most}")
            }
            (Extent::One, _) => format!("claims to survive the fault {kind} on only one node"),
            (Extent::Minority, _) => {
                format!("claims to survive the fault {kind} on only a minority of its nodes")
            }
            _ => format!("does not claim to survive the fault {kind}"),
        };
        format!("{name} {promise}")
    }
}

/// Returns the positions within a service of those `nodes` that belong to it.
fn nodes_within(service: &StackService, nodes: &[Node]) -> Vec<Node> {
    let positions = nodes.iter().filter_map(|node| service.position_of(*node));
    positions.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tribunal_report::files::CAMPAIGN;

    use super::*;
    use crate::Plan;
    use crate::testing::drawn;

    const MANIFEST: &str = r#"
version = 1
name = "mykv"
operations = ["read", "write"]
nodes = 5

[node]
command = ["sh"]
ports = [7000]

[client]
command = ["sh"]

[contract]
stands = { kill = "minority", clock = "none" }
"#;

    #[test]
    fn faults_outside_the_contract_need_beyond_contract() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("system.toml");
        std::fs::write(&file, MANIFEST).unwrap();
        let name = file.to_string_lossy().into_owned();
        let asked = |faults: &str, targets: Option<&str>, beyond: bool| {
            drawn(json!({
                "system": name, "faults": faults, "targets": targets, "seed": 3, "beyond-contract": beyond,
            }))
        };
        let error = asked("kill,clock", None, false).unwrap_err();
        assert!(
            error.starts_with(
                "mykv does not claim to survive the fault clock; leave it out, or add --beyond-contract"
            ),
            "{error}"
        );
        let error = asked("kill", Some("all"), false).unwrap_err();
        assert!(
            error.contains(
                "--targets all: mykv claims to survive the fault kill on only a minority"
            ),
            "{error}"
        );
        let limited = |faults: &str, mut fields: Value| {
            (fields["system"], fields["faults"]) = (json!(name), json!(faults));
            drawn(fields).unwrap_err()
        };
        let error = limited("pause", json!({ "max-faulty": 1, "targets": "pause:all" }));
        let says = "found all; --max-faulty 1 allows no more: try --targets with fewer nodes";
        assert!(error.contains(says), "{error}");
        let text = MANIFEST.replace(r#"kill = "minority""#, r#"partition = "one""#);
        std::fs::write(&file, text).unwrap();
        let error = limited("partition", json!({ "shapes": "halves" }));
        let says = "found halves; mykv claims to survive the fault partition on only one node: try --shapes";
        assert!(error.contains(says), "{error}");
        std::fs::write(&file, MANIFEST).unwrap();
        // Without that flag, generated faults keep to the contract.
        for faults in ["kill", "kill,pause,partition"] {
            let (plan, schedule) = asked(faults, None, false).unwrap();
            assert!(
                plan.system
                    .fault_budget()
                    .exceeded(&schedule.faults, 5)
                    .is_empty()
            );
        }
        assert!(asked("kill,clock", Some("all"), true).is_ok());
        let close = MANIFEST.replace(r#", clock = "none" }"#, " }\nclocks-within = \"250ms\"");
        std::fs::write(&file, close).unwrap();
        let error = limited("clock", json!({ "clocks": "jump +0.2s,jump -4s" }));
        let says =
            "--clocks 'jump -4s': mykv claims to survive clocks that are off by at most 0.25s";
        assert!(error.starts_with(says), "{error}");
        let (_, schedule) = asked("clock", None, false).unwrap();
        let off = schedule
            .faults
            .iter()
            .map(|it| it.clock.unwrap().farthest(it.lasts));
        assert!(off.max().unwrap() <= Duration::from_millis(250));
        std::fs::write(&file, MANIFEST.replace("clock", "clocks")).unwrap();
        let error = tribunal_catalog::find(&name).unwrap_err().to_string();
        assert!(
            error.contains("system.toml:15:1: expected a fault"),
            "{error}"
        );
    }

    #[test]
    fn the_limit_for_kills_applies_to_every_fault_that_ends_nodes() {
        let folder = tempfile::tempdir().unwrap();
        let stands = r#"kill = "none", terminate = "one", packet = "none", loss = "minority""#;
        let text = MANIFEST.replace(r#"kill = "minority", clock = "none""#, stands);
        std::fs::write(folder.path().join("system.toml"), text).unwrap();
        let contract = tribunal_catalog::find(&folder.path().to_string_lossy());
        let contract = contract.unwrap().contract;
        for (fault, expected) in [
            ("kill", Extent::None),
            ("restart-storm", Extent::None),
            ("power-loss", Extent::None),
            ("crash-at", Extent::None),
            ("damage", Extent::None),
            ("terminate", Extent::One),
            ("pause", Extent::All),
            ("delay", Extent::None),
            ("loss", Extent::Minority),
        ] {
            assert_eq!(contract.stands(fault), expected, "{fault}");
        }
    }

    #[test]
    fn held_links_have_the_stricter_limit_of_partitions_and_delays_unless_they_are_named() {
        let folder = tempfile::tempdir().unwrap();
        for (stands, expected) in [
            ("kill = 'none'", usize::MAX),
            ("partition = 'minority'", 2),
            ("partition = 'minority', packet = 'none'", 0),
            ("partition = 'none', held-links = 'one'", 1),
            ("delay = 'none', held-links = 'all'", usize::MAX),
        ] {
            let text = MANIFEST.replace(r#"kill = "minority", clock = "none""#, stands);
            std::fs::write(folder.path().join("system.toml"), text).unwrap();
            let (plan, _) = drawn(json!({ "system": folder.path(), "faults": "none" })).unwrap();
            let most = plan.system.fault_budget().of(FaultKind::HELD_LINKS);
            assert_eq!(most, expected, "{stands}");
        }
    }

    #[test]
    fn a_last_fault_of_a_file_is_held_against_the_contract() {
        let folder = tempfile::tempdir().unwrap();
        let (system, file) = (
            folder.path().join("system.toml"),
            folder.path().join("s.json"),
        );
        let last = r#"{"faults": [], "last": {"fault": "pause", "targets": ["n1"]}}"#;
        std::fs::write(&file, last).unwrap();
        let asked = |stands: &str, without: &str, beyond: bool| {
            let text = MANIFEST.replace(r#"kill = "minority""#, stands);
            let text = format!("{text}serves-without = \"{without}\"\n");
            std::fs::write(&system, text).unwrap();
            drawn(json!({ "system": system, "schedule": file, "beyond-contract": beyond })).err()
        };
        let kill = r#"kill = "minority""#;
        assert_eq!(asked(kill, "one", false), None);
        assert_eq!(asked(kill, "none", true), None);
        let error = asked(kill, "none", false).unwrap();
        let says = "s.json: the last fault, a pause of n1: mykv does not claim to serve without";
        assert!(error.contains(says), "{error}");
        // A recorded run is never refused.
        let recorded = format!("system = {system:?}\nschedule = \"s.json\"\n");
        std::fs::write(folder.path().join(CAMPAIGN), recorded).unwrap();
        let again = Plan::read_recorded(&folder.path().join(CAMPAIGN)).unwrap();
        assert!(!again.system.is_promised(&again.load_schedule().unwrap()));
        let error = asked(r#"pause = "none""#, "one", false).unwrap();
        assert!(
            error.contains("does not claim to survive the fault pause"),
            "{error}"
        );
    }

    #[test]
    fn as_many_nodes_stay_broken_as_a_system_can_do_without() {
        let count = |system: &str, mut fields: Value| {
            (fields["system"], fields["seed"]) = (system.into(), 3.into());
            let last = drawn(fields).unwrap().1.last;
            last.map_or(0, |last| last.nodes().len())
        };
        for (system, expected) in [
            ("raft", 2),
            ("paxos", 2),
            ("zab", 2),
            ("mvcc", 2),
            ("balancer", 2),
            ("erasure", 1),
            ("files", 1),
            ("two-phase", 0),
            ("heartbeat", 0),
            ("etcd", 1),
            ("redis", 1),
            ("postgres", 0),
        ] {
            assert_eq!(count(system, json!({})), expected, "{system}");
        }
        assert_eq!(count("raft", json!({ "max-faulty": 1 })), 1);
        assert_eq!(count("raft", json!({ "nodes": 2 })), 0);
        assert_eq!(count("raft", json!({ "faults": "none" })), 0);
        assert_eq!(count("raft", json!({ "faults": "loss" })), 0);
    }
}
