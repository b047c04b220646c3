//! Tests that every schedule obeys its rules, whatever the system, its contract and the options
//! are.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};
use tribunal_adapter::node_names::{node_name, with_names};
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::{Schedule, Targets};
use tribunal_report::files::CAMPAIGN;
use tribunal_scripts::outline::Outline;
use tribunal_scripts::timed::script_of;
use tribunal_terminal::exit::is_usage;

use crate::folder::RunFolder;
use crate::scenarios::tests::dry_runs;
use crate::{Plan, UserOptions};

const KINDS: &[&str] = &[
    "kill",
    "terminate",
    "restart-storm",
    "pause",
    "partition",
    "clock",
    "power-loss",
    "disk-error",
    "delay",
    "loss",
    "client-cut",
];
const EXTENTS: &[&str] = &["none", "one", "minority", "all"];

#[derive(Clone, Debug)]
enum SystemShape {
    BuiltIn(&'static str, u8),
    Cluster(ServiceShape),
    /// A system of several services. The first service has the clients.
    Stack(Vec<ServiceShape>),
}

#[derive(Clone, Debug)]
struct ServiceShape {
    nodes: u8,
    has_leader: bool,
    stands: BTreeMap<&'static str, &'static str>,
    serves_without: &'static str,
}

prop_compose! {
    fn services()(
        nodes in 1..=7_u8,
        has_leader in any::<bool>(),
        stands in prop::collection::btree_map(select(KINDS), select(EXTENTS), 0..5),
        serves_without in select(&EXTENTS[..3]),
    ) -> ServiceShape {
        ServiceShape { nodes, has_leader, stands, serves_without }
    }
}

fn systems() -> impl Strategy<Value = SystemShape> {
    let built_in = (select(&["raft", "paxos", "zab", "two-phase"][..]), 1..=7_u8);
    prop_oneof![
        1 => built_in.prop_map(|(name, nodes)| SystemShape::BuiltIn(name, nodes)),
        3 => services().prop_map(SystemShape::Cluster),
        2 => prop::collection::vec(services(), 2..4).prop_map(SystemShape::Stack),
    ]
}

/// Generates a value in a quarter of the cases, since most runs leave most options to their
/// defaults.
fn rarely<S: Strategy>(values: S) -> impl Strategy<Value = Option<S::Value>> {
    prop::option::weighted(0.25, values)
}

prop_compose! {
    /// The fields of a campaign file.
    fn options()(
        seed in 1..1_000_000_u64,
        faults in prop::option::weighted(0.8, subsequence(KINDS, 1..5)),
        seconds in rarely(5..90_u32),
        targets in rarely(select(&["one", "minority", "majority", "all", "rolling", "leader"][..])),
        max_faulty in rarely(1..4_u8),
        pace in select(&["fault-interval", "fault-lasts", "recovery", "quiet"][..]),
        pace_ms in prop::option::of(500..4_000_u32),
    ) -> Value {
        json!({
            "seed": seed,
            "faults": faults,
            "time": seconds.map(|seconds| format!("{seconds}s")),
            "targets": targets,
            "max-faulty": max_faulty,
            pace: pace_ms.map(|ms| format!("{ms}ms")),
        })
    }
}

impl ServiceShape {
    /// Returns the lines of a manifest, with one prefix for the keys of the program and one for the
    /// others.
    fn to_toml(&self, program: &str, service: &str) -> String {
        let mut lines = vec![
            format!("{program}command = ['true']"),
            format!("{program}ports = [7000]"),
            format!("{service}nodes = {}", self.nodes),
            format!(
                "{service}contract.serves-without = '{}'",
                self.serves_without
            ),
        ];
        if self.has_leader {
            lines.push(format!("{program}leader.command = ['true']"));
        }
        for (kind, extent) in &self.stands {
            lines.push(format!("{service}contract.stands.{kind} = '{extent}'"));
        }
        lines.join("\n") + "\n"
    }

    fn count(&self, extent: &str) -> usize {
        match extent {
            "none" => 0,
            "one" => 1,
            "minority" => usize::from(self.nodes - 1) / 2,
            _ => self.nodes.into(),
        }
    }
}

/// Writes a manifest with these lines, and returns its path.
fn write_manifest(folder: &Path, lines: &str) -> Value {
    let head =
        "version = 1\nname = 'mine'\noperations = ['read', 'write']\nclient.command = ['true']";
    let file = folder.join("system.toml");
    fs::write(&file, format!("{head}\n{lines}")).unwrap();

    // Check the manifest here. A mistake in it would pass for a refusal of the options.
    tribunal_catalog::find(file.to_str().unwrap()).unwrap();
    json!(file)
}

fn draw(
    system: &SystemShape,
    mut fields: Value,
    folder: &Path,
) -> anyhow::Result<(Plan, Schedule)> {
    fields["system"] = match system {
        SystemShape::BuiltIn(name, nodes) => {
            fields["nodes"] = json!(nodes);
            json!(name)
        }
        SystemShape::Cluster(service) => write_manifest(folder, &service.to_toml("node.", "")),
        SystemShape::Stack(services) => {
            let mut lines = "client.services = ['app']\n".to_owned();
            for (name, service) in ["app", "cache", "db"].iter().zip(services) {
                let prefix = format!("service.{name}.");
                lines += &service.to_toml(&prefix, &prefix);
            }
            write_manifest(folder, &lines)
        }
    };

    let plan = Plan::resolve(&serde_json::from_value(fields)?)?;
    let schedule = plan.load_schedule()?;
    Ok((plan, schedule))
}

/// Counts the killed and paused nodes without the planner's own budget, which could share its mistake.
fn assert_few_are_stopped(service: &ServiceShape, max_faulty: Option<u8>, schedule: &Schedule) {
    let mut stops = schedule.faults.clone();
    stops.retain(|it| [FaultKind::Kill, FaultKind::Pause].contains(&it.fault));

    for now in stops.iter().map(|fault| fault.at) {
        let mut stopped = BTreeSet::new();
        let mut allowed = usize::from(max_faulty.unwrap_or(u8::MAX));
        for fault in stops.iter().filter(|it| (it.at..it.end()).contains(&now)) {
            let nodes = match &fault.targets {
                Targets::Nodes(nodes) => nodes.clone(),
                Targets::All => (1..=service.nodes).collect(),
                _ => Vec::new(),
            };
            for node in nodes {
                assert!(stopped.insert(node), "n{node} is stopped twice at {now:?}");
            }
            if let Some(extent) = service.stands.get(fault.fault.name()) {
                allowed = allowed.min(service.count(extent));
            }
        }
        assert!(stopped.len() <= allowed, "{stopped:?} at {now:?}");
    }

    if let Some(last) = &schedule.last {
        assert!(last.nodes().len() <= service.count(service.serves_without));
    }
}

fn assert_survives_as_steps(schedule: &Schedule, nodes: u8) {
    let script = script_of(&schedule.faults, Default::default());
    let steps = Vec::from_iter(
        script
            .steps
            .iter()
            .map(|it| it.to_string().parse().unwrap()),
    );
    let faults = Outline::of(&tribunal_scripts::Script::generated("test", steps), nodes)
        .unwrap()
        .faults
        .into_iter();
    assert_eq!(Vec::from_iter(faults.map(|(_, it)| it)), schedule.faults);
}

fn assert_is_read_back(plan: &Plan, schedule: &Schedule, out: &Path) {
    let folder = RunFolder::create(out, plan).unwrap();
    folder.save_plan(plan, schedule).unwrap();

    let options = UserOptions::read(&folder.absolute().join(CAMPAIGN)).unwrap();
    let replayed = Plan::resolve(&options).unwrap();
    assert_eq!(&replayed.load_schedule().unwrap(), schedule);
    assert_eq!(replayed.to_toml(out).unwrap(), plan.to_toml(out).unwrap());
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn every_schedule_is_within_the_contract_has_no_overlap_and_is_read_back() {
        let drawn = Cell::new(0);
        let mut runner = TestRunner::new(ProptestConfig {
            cases: 2 * ProptestConfig::default().cases,
            failure_persistence: None,
            ..ProptestConfig::default()
        });

        let result = runner.run(&(systems(), options()), |(system, fields)| {
            let folder = tempfile::tempdir().unwrap();
            let (plan, schedule) = match draw(&system, fields.clone(), folder.path()) {
                Ok(planned) => planned,
                Err(error) if is_usage(&error) => return Ok(()),
                Err(error) => panic!("{error:#}"),
            };
            drawn.set(drawn.get() + u32::from(!schedule.faults.is_empty()));

            assert_eq!(node_name(1), "n1");
            with_names(plan.system.names(), || {
                assert!(plan.system.is_promised(&schedule), "{}", schedule.to_json());
                assert_eq!(schedule.find_overlap(plan.system.nodes), None);
                assert_survives_as_steps(&schedule, plan.system.nodes);
                for script in dry_runs(&plan) {
                    assert!(plan.system.is_promised(&script), "{}", script.to_json());
                }
            });
            if let SystemShape::Cluster(service) = &system {
                assert_few_are_stopped(service, plan.faults.draw.max_faulty, &schedule);
            }
            assert!(schedule.end() <= plan.time.length.0);
            assert_eq!(draw(&system, fields, folder.path()).unwrap().1, schedule);
            assert_is_read_back(&plan, &schedule, folder.path());
            Ok(())
        });

        result.unwrap();
        assert!(
            drawn.get() >= runner.config().cases / 2,
            "only {} plans had faults",
            drawn.get()
        );
    }
}
