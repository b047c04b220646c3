//! Refuses faults that a system does not claim to survive, unless the user insists. Violations
//! under such faults prove nothing against the system.

use std::path::Path;
use std::time::Duration;

use tribunal_adapter::Extent;
use tribunal_nemesis::FaultOption;
use tribunal_nemesis::schedule::{Budget, LASTS_MS_MIN, LastFault, Schedule, Seconds};
use tribunal_nemesis::{ClockChange, FaultKind};

use super::types::List;
use crate::campaign::Campaign;
use crate::terminal::exit::usage;
use crate::workload::Judge;

const OR_BEYOND: &str = "leave it out, or add --beyond-contract to see what happens: violations \
                         then prove nothing against the system";

pub fn beyond_contract_reason(what: &str, system: &str, faults: &str) -> String {
    let what = what.trim_end_matches('.');
    format!("{what}, under faults that {system} does not claim to survive ({faults})")
}

impl Campaign {
    /// How many nodes each kind of fault may hit, according to the system's contract.
    pub fn fault_budget(&self) -> Budget {
        let stands = self.info.contract.stands.iter();
        let limited = stands.filter(|(_, extent)| **extent != Extent::All);
        let with = limited.filter_map(|(name, extent)| {
            let most = extent.of(self.nodes.into());
            Some((name.parse().ok()?, most))
        });
        Budget {
            all: None,
            with: with.collect(),
            once: self.info.cluster_faults().into_iter().collect(),
            clocks: self.info.contract.clocks_within,
        }
    }

    pub fn drop_unpromised(&mut self) {
        if !self.beyond_contract {
            let budget = self.fault_budget();
            self.faults.0.retain(|kind| budget.of(*kind) > 0);
        }
    }

    /// Refuses faults and targets outside the contract.
    pub fn check_contract(&self) -> anyhow::Result<()> {
        if self.beyond_contract {
            return Ok(());
        }
        let budget = self.fault_budget();
        let unpromised = |kind: &&FaultKind| budget.of(**kind) == 0;
        if let Some(kind) = self.faults.0.iter().find(unpromised) {
            return Err(self.refusal(*kind, ""));
        }
        for target in List::items(&self.draw.targets) {
            let is_beyond = |kind: &FaultKind| {
                let least = budget.least(*kind, target.value, self.nodes.into());
                self.faults.0.contains(kind) && least > budget.of(*kind)
            };
            if let Some(kind) = target.kinds().into_iter().find(is_beyond) {
                return Err(self.refusal(kind, &format!("--targets {target}: ")));
            }
        }
        // A drift can be so short that the clock stays within its limit.
        let off = |clock: &ClockChange| clock.farthest(Duration::from_millis(LASTS_MS_MIN));
        let is_beyond = |clock: &&ClockChange| budget.clocks.is_some_and(|most| off(clock) > most);
        let clock = List::items(&self.draw.clocks).iter().find(is_beyond);
        let kind = self
            .faults
            .0
            .iter()
            .find(|kind| kind.has_option(FaultOption::Clock));
        match kind.zip(clock) {
            Some((kind, clock)) => Err(self.refusal(*kind, &format!("--clocks '{clock}': "))),
            None => Ok(()),
        }
    }

    /// Like [`Self::check_contract`], for a schedule from a file.
    pub fn check_contract_scheduled(&self, path: &Path, schedule: &Schedule) -> anyhow::Result<()> {
        if self.beyond_contract {
            return Ok(());
        }
        let path = path.display();
        let budget = self.fault_budget();
        if let Some(index) = budget.exceeded(&schedule.faults, self.nodes.into()).first() {
            let fault = &schedule.faults[*index];
            let alone = budget.exceeded(std::slice::from_ref(fault), self.nodes.into());
            let beside = match alone.is_empty() {
                true => ", together with other faults",
                false => "",
            };
            let at = Seconds(fault.at);
            let prefix = format!("{path}: the {} at {at}{beside}: ", fault.fault);
            return Err(self.refusal(fault.fault, &prefix));
        }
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

    /// The positions of a schedule's faults outside the contract; `last` comes after all others.
    pub fn unpromised_faults(&self, schedule: &Schedule) -> Vec<usize> {
        let budget = self.fault_budget();
        let mut indices = budget.exceeded(&schedule.faults, self.nodes.into());
        let last = schedule.last.as_ref().filter(|last| !self.must_serve(last));
        indices.extend(last.map(|_| schedule.faults.len()));
        indices
    }

    /// Whether the system must serve while these nodes stay broken.
    fn must_serve(&self, last: &LastFault) -> bool {
        let away = last.nodes();
        away.len() <= self.fault_budget().of(last.fault)
            && self.info.serves_without(self.nodes, away)
    }

    /// Draws the nodes that stay broken at the end, if the system must serve without them.
    pub fn draw_last_fault(&self) -> Option<LastFault> {
        // Chosen settings may change how many nodes the system needs.
        if !self.set.is_empty() || matches!(self.judge(), Judge::Detection | Judge::Tests) {
            return None;
        }
        let budget = self.fault_budget();
        let mut kinds = self.faults.0.clone();
        // A restart may take longer than the rest of the run.
        let is_slow = |kind: FaultKind| kind.ends_processes() && !self.info.is_built_in();
        kinds.retain(|kind| !is_slow(*kind));
        let limits = kinds.iter().map(|kind| budget.of(*kind));
        let limits = limits.chain(self.draw.max_faulty.map(usize::from));
        let most = limits.fold(Extent::Minority.of(self.nodes.into()), usize::min);
        let drawn = |count| LastFault::draw(self.seed, &kinds, self.nodes, count);
        let mut drawn = (1..=most).rev().filter_map(drawn);
        drawn.find(|last| self.must_serve(last))
    }

    /// The reason why a kind of fault may only hit few nodes, and what to change.
    pub fn limit_hint(&self, kind: FaultKind) -> Option<String> {
        let asked = Budget {
            all: self.draw.max_faulty.map(usize::from),
            ..Budget::default()
        };
        let promised = match self.beyond_contract {
            true => usize::MAX,
            false => self.fault_budget().of(kind),
        };
        let flag = match kind.has_option(FaultOption::Shape) {
            true => "--shapes",
            false => "--targets",
        };
        let fewer = format!("try {flag} with fewer nodes");
        match asked.of(kind) {
            usize::MAX if promised == usize::MAX => None,
            most if most <= promised => Some(format!(
                "--max-faulty {most} allows no more: {fewer}, or a higher --max-faulty"
            )),
            _ => {
                let promise = self.describe_promise(kind);
                Some(format!("{promise}: {fewer}, or add --beyond-contract"))
            }
        }
    }

    fn refusal(&self, kind: FaultKind, prefix: &str) -> anyhow::Error {
        let promise = self.describe_promise(kind);
        usage(format!("{prefix}{promise}; {OR_BEYOND}"))
    }

    fn describe_promise(&self, kind: FaultKind) -> String {
        let name = &self.info.name;
        let contract = &self.info.contract;
        let clocks = contract
            .clocks_within
            .filter(|_| kind.has_option(FaultOption::Clock));
        let promise = match (contract.stands(kind.name()), clocks) {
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
    use serde_json::{Value, json};

    use super::*;
    use crate::campaign::options::resolve::tests::drawn;
    use crate::campaign::read_campaign as recorded_in;
    use crate::report::files::CAMPAIGN;
    use crate::systems;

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
    fn what_a_system_does_not_promise_to_stand_takes_a_word_more() {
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
        // Whatever is drawn otherwise keeps to it.
        for faults in ["kill", "kill,pause,partition"] {
            let (campaign, schedule) = asked(faults, None, false).unwrap();
            assert!(
                campaign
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
        let error = systems::find(&name).unwrap_err().to_string();
        assert!(
            error.contains("system.toml:15:1: expected a fault"),
            "{error}"
        );
    }

    #[test]
    fn what_is_promised_of_a_kill_holds_of_whatever_ends_nodes() {
        let folder = tempfile::tempdir().unwrap();
        let stands = r#"kill = "none", terminate = "one", packet = "none", loss = "minority""#;
        let text = MANIFEST.replace(r#"kill = "minority", clock = "none""#, stands);
        std::fs::write(folder.path().join("system.toml"), text).unwrap();
        let contract = systems::find(&folder.path().to_string_lossy());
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
        // A run that happened is none to refuse.
        let recorded = format!("system = {system:?}\nschedule = \"s.json\"\n");
        std::fs::write(folder.path().join(CAMPAIGN), recorded).unwrap();
        let again = recorded_in(folder.path(), "replay").unwrap();
        assert!(!again.is_promised(&again.load_schedule().unwrap()));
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
            ("redis", 0),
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
