//! Turns a system's contract into limits on faults. A violation under a fault beyond these limits
//! proves nothing against the system, so a run refuses such a fault unless the user insists.
//!
//! The key `stands` gives each kind of fault an `Extent`: none, one, a minority or all of the
//! nodes.
//!
//! ```text
//! [contract]
//! stands = { kill = "minority", clock = "none" }
//! ```
//!
//! With five nodes, this system survives a kill as long as at most two nodes are *away*: down,
//! paused or cut off, by any fault. A `Budget` has the limits as numbers, so `budget.of(Kill)` is 2
//! here.
//!
//! | module | holds against the contract |
//! |---|---|
//! | `flags` | the options for random faults, such as `--targets` |
//! | `schedules` | the faults of a schedule |
//! | `outages` | a set of nodes that stay away, while the others must serve |

mod flags;
mod outages;
mod schedules;

use std::cmp;

use tribunal_adapter::Extent;
use tribunal_nemesis::schedule::{Budget, Seconds};
use tribunal_nemesis::{FaultKind, FaultOption};
use tribunal_terminal::exit::usage;

use super::system::SystemPlan;

const OR_BEYOND: &str = "leave it out, or add --beyond-contract to see what happens: violations \
                         then prove nothing against the system";

pub fn beyond_contract_reason(what: &str, system: &str, faults: &str) -> String {
    let what = what.trim_end_matches('.');
    format!("{what}, under faults that {system} does not claim to survive ({faults})")
}

impl SystemPlan {
    /// Returns how many nodes may be away while a fault of each kind is in place.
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

        // This kind has a limit even if the contract does not name it.
        let held_links = self.promised_extent(FaultKind::HELD_LINKS);
        if held_links != Extent::All {
            let most = held_links.of(self.nodes.into());
            budget.with.insert(FaultKind::HELD_LINKS, most);
        }
        budget
    }

    /// Returns the extent to which the system survives a kind of fault.
    ///
    /// The fault `held-links` stalls single connections for a moment. That is a short partition to
    /// some systems, and a delay to others. So unless the contract names `held-links`, the stricter
    /// of those two limits applies.
    fn promised_extent(&self, kind: FaultKind) -> Extent {
        let contract = &self.info.contract;
        if kind != FaultKind::HELD_LINKS || contract.limit(kind.name()).is_some() {
            return contract.stands(kind.name());
        }

        let [cuts, delays] =
            [FaultKind::Partition, FaultKind::Delay].map(|it| contract.stands(it.name()));
        cmp::min_by_key(cuts, delays, |it| it.of(self.nodes.into()))
    }

    /// Returns the kinds whose limits have the mark `by-itself`. With `kill.by-itself = "one"`, one
    /// node may be killed however many others are paused or cut off.
    ///
    /// A `Budget` has no such marks, so by itself it is stricter than the contract.
    pub fn kinds_limited_by_themselves(&self) -> Vec<FaultKind> {
        let limits = self.info.contract.limits();
        let own = limits.filter(|(_, limit)| limit.is_by_itself && limit.extent != Extent::All);
        own.filter_map(|(name, _)| name.parse().ok()).collect()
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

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
