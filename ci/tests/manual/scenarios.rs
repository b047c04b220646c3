//! Generates the scripts in `docs/reference/steps.md`, from the code that writes them for a run.

use tribunal_adapter::CrashKinds;
use tribunal_adapter::stack::{Duty, Stack, StackService};
use tribunal_nemesis::schedule::{Budget, Targets, stream};
use tribunal_nemesis::{FaultKind, FileAction, ServiceEdge};
use tribunal_scripts::scenarios::{
    EdgeLayout, FileCall, LAST_JOBS, Layout, SCRIPTED, SCRIPTED_KINDS, ScriptWriter, ServiceLayout,
    WALK,
};

/// The number of steps of the walk that the page shows. The first moves show how the rest goes on.
const WALK_STEPS: usize = 18;

#[test]
fn the_page_has_the_script_of_every_scenario() {
    let path = super::root().join("docs/reference/steps.md");
    let text = std::fs::read_to_string(path).expect("the page");
    for scenario in &SCRIPTED {
        let marker = format!("<!-- script {}{}", scenario.name, super::tables::WRITTEN);
        assert!(
            text.contains(&marker),
            "docs/reference/steps.md lacks {marker}"
        );
    }
}

/// Returns the first turn of a scenario's plainest form, as a block of a campaign file.
pub fn script_block(name: &str) -> String {
    let layout = if name == LAST_JOBS {
        job_queue()
    } else {
        cluster()
    };
    let scenario = SCRIPTED.into_iter().find(|scenario| scenario.name == name);
    let scenario = scenario.unwrap_or_else(|| panic!("no scenario is called {name}"));
    let attempts = (scenario.attempts)(&layout).expect("the scenario applies");
    let attempt = &attempts[0];

    let writer = ScriptWriter {
        layout: &layout,
        attempt,
        turn: 0,
        has_leader: layout.services[attempt.service].leader.is_some(),
        calls: vec![FileCall {
            action: FileAction::Write,
            files: "log".to_owned(),
            is_rare: false,
            is_frequent: true,
        }],
        longest_failover: None,
        rng: stream(1, "manual"),
        steps: Vec::new(),
    };
    let mut steps = writer.write();
    if name == WALK {
        steps.truncate(WALK_STEPS);
    }
    assert!(!steps.is_empty(), "{name} has no steps");

    let mut block = String::from("```toml\nsteps = [\n");
    for step in steps {
        block += &format!("  \"{step}\",\n");
    }
    block + "]\n```\n"
}

/// Returns a layout of three replicas with a leader, which survive every fault.
fn cluster() -> Layout {
    let db = StackService::new("db", Duty::Clients, 3);
    layout_of(vec![ServiceLayout {
        has_clients: true,
        is_cluster: true,
        leader: Some(Targets::LeaderOf("db".to_owned())),
        spare_nodes: 1,
        ..service(&db)
    }])
}

/// Returns a layout of a worker that takes its jobs from a queue.
fn job_queue() -> Layout {
    let stack = Stack::new(vec![
        StackService::new("queue", Duty::Clients, 1),
        StackService::new("worker", Duty::Backend, 1),
    ]);
    let stack = stack.expect("two services form a stack");
    let named = |name| service(stack.service(name).expect("it is in the stack"));

    let queue = ServiceLayout {
        has_clients: true,
        callers: vec!["worker".to_owned()],
        ..named("queue")
    };
    let edge = EdgeLayout {
        service: 0,
        targets: Targets::Edge(ServiceEdge {
            caller: "worker".to_owned(),
            callee: "queue".to_owned(),
        }),
        kinds: fault_kinds(),
    };
    Layout {
        edges: vec![edge],
        has_jobs: true,
        ..layout_of(vec![queue, named("worker")])
    }
}

fn layout_of(services: Vec<ServiceLayout>) -> Layout {
    Layout {
        services,
        edges: Vec::new(),
        kinds: fault_kinds(),
        has_workload: true,
        has_jobs: false,
        can_contend: true,
        has_switch: true,
        has_slow_disks: false,
        election_timeout: None,
    }
}

fn service(in_stack: &StackService) -> ServiceLayout {
    ServiceLayout {
        name: in_stack.name.clone(),
        in_stack: in_stack.clone(),
        nodes: in_stack.nodes().collect(),
        kinds: fault_kinds(),
        budget: Budget::default(),
        by_themselves: Vec::new(),
        has_clients: false,
        is_cluster: false,
        is_unreplicated: false,
        callers: Vec::new(),
        leader: None,
        election_line: None,
        spare_nodes: 0,
        crash_kinds: CrashKinds::default(),
    }
}

fn fault_kinds() -> Vec<FaultKind> {
    let mut kinds = SCRIPTED_KINDS.to_vec();
    kinds.extend([FaultKind::CrashAt, FaultKind::HELD_LINKS]);
    kinds
}
