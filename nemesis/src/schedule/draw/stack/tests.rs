use std::collections::BTreeSet;

use tribunal_adapter::stack::{Duty, Stack};

use super::*;
use crate::schedule::{ScheduledFault, Targets};
use crate::vocabulary::Role;

const ON_SERVICES: [FaultKind; 3] = [FaultKind::Kill, FaultKind::Pause, FaultKind::Partition];
const ON_EDGES: [FaultKind; 3] = [
    FaultKind::ClientCut,
    FaultKind::LateAnswers,
    FaultKind::LostAnswers,
];

/// Returns a system of two applications, three nodes of a store, and a worker, which cannot start
/// without the store.
fn shop(seconds: u64) -> StackOptions {
    let stack = Stack::new(vec![
        StackService::new("app", Duty::Clients, 2),
        StackService::new("db", Duty::Backend, 3),
        StackService::new("worker", Duty::Backend, 1),
    ]);
    let time = Duration::from_secs(seconds);

    let service = |service: &StackService| ServiceOptions {
        options: ScheduleOptions {
            has_other_services: true,
            ..ScheduleOptions::new(&ON_SERVICES, &[], service.count.into(), time)
        },
        only: BTreeMap::new(),
        starts_after: Vec::from_iter((service.name == "worker").then(|| "db".to_owned())),
        service: service.clone(),
    };
    let edge = |caller: &str| EdgeOptions {
        edge: ServiceEdge::new(caller, "db"),
        faults: ON_EDGES.to_vec(),
        services: [caller.to_owned(), "db".to_owned()],
        callers: Vec::new(),
    };
    StackOptions {
        common: ScheduleOptions::new(&[ON_SERVICES, ON_EDGES].concat(), &[], 6, time),
        services: stack.unwrap().services().iter().map(service).collect(),
        edges: vec![edge("app"), edge("worker")],
    }
}

fn place_of(fault: &ScheduledFault) -> String {
    match &fault.targets {
        Targets::Nodes(nodes) => {
            let service =
                |node: &Node| ["app", "app", "db", "db", "db", "worker"][*node as usize - 1];
            let services: BTreeSet<&str> = nodes.iter().map(service).collect();
            assert_eq!(services.len(), 1, "{fault:?}");
            services.into_iter().collect()
        }
        Targets::LeaderOf(service) => service.clone(),
        other => other.to_string(),
    }
}

fn overlap(one: &ScheduledFault, other: &ScheduledFault) -> bool {
    !std::ptr::eq(one, other) && one.at < other.end() && other.at < one.end()
}

#[test]
fn every_place_is_visited_before_one_is_repeated_and_has_every_kind() {
    for seed in 0..30 {
        let options = shop(25);
        let faults = draw_stack(seed, &options).unwrap().faults;
        assert_eq!(faults, draw_stack(seed, &options).unwrap().faults);

        for pass in faults.chunks(5) {
            let places: BTreeSet<String> = pass.iter().map(place_of).collect();
            assert_eq!(places.len(), 5, "{seed}: {pass:?}");
        }
        let visits = faults.iter().map(|it| (place_of(it), it.fault));
        assert_eq!(visits.collect::<BTreeSet<_>>().len(), 15);

        // Nothing that could cure a broken pool comes after the last lost responses.
        let last_pass = &faults[faults.len() - 5..];
        let lost = last_pass
            .iter()
            .filter(|it| it.fault == FaultKind::LostAnswers);
        assert_eq!(lost.count(), 2);
        assert!(last_pass.iter().all(|it| !it.fault.ends_processes()));
    }
}

#[test]
fn any_load_has_every_kind_and_no_service_has_two_faults_at_once() {
    for (seed, seconds) in (0..60).zip([6, 10, 20, 300].into_iter().cycle()) {
        let mut options = shop(seconds);
        if seed % 3 == 0 && seconds > 6 {
            options.common.interval = Some(Duration::from_secs(2));
        }
        let schedule = draw_stack(seed, &options).unwrap();
        assert_eq!(schedule.kinds().len(), 6);
        assert!(schedule.end() <= options.common.end());
        assert!(schedule.faults.is_sorted_by_key(|it| it.at));

        for one in &schedule.faults {
            for other in schedule.faults.iter().filter(|other| overlap(one, other)) {
                let (own, theirs) = (place_of(one), place_of(other));
                assert!(
                    !own.split("->").any(|it| theirs.contains(it)),
                    "{one:?} {other:?}"
                );
                let restarts_worker = own == "worker" && one.fault.ends_processes();
                assert!(
                    !(restarts_worker && theirs.contains("db")),
                    "{one:?} {other:?}"
                );
            }
        }
    }
}

#[test]
fn no_kill_cures_a_caller_after_its_last_lost_answers() {
    for (seed, seconds) in (0..40).zip([5, 20].into_iter().cycle()) {
        let mut options = shop(seconds);
        options.common.faults = vec![FaultKind::Kill, FaultKind::LostAnswers];
        let faults = draw_stack(seed, &options).unwrap().faults;

        for caller in ["app", "worker"] {
            let last_at = |place: &str| faults.iter().rposition(|it| place_of(it) == place);
            let lost = last_at(&format!("{caller}->db"));
            assert!(
                lost.is_some() && last_at(caller) < lost,
                "{seed}: {faults:?}"
            );
        }
    }
}

#[test]
fn a_service_keeps_to_its_own_contract_and_has_its_own_leader() {
    let mut options = shop(300);
    let db = &mut options.services[1].options;
    db.roles = vec![Role::Leader];
    db.budget.with = [(FaultKind::Kill, 1), (FaultKind::Pause, 0)].into();

    let faults = draw_stack(1, &options).unwrap().faults;
    let at_db: Vec<&ScheduledFault> = faults.iter().filter(|it| place_of(it) == "db").collect();
    assert!(at_db.iter().all(|it| it.fault != FaultKind::Pause));
    for kill in at_db.iter().filter(|it| it.fault == FaultKind::Kill) {
        assert!(!matches!(&kill.targets, Targets::Nodes(nodes) if nodes.len() > 1));
    }
    assert!(
        at_db
            .iter()
            .any(|it| it.targets == Targets::LeaderOf("db".into()))
    );
    assert!(
        faults
            .iter()
            .any(|it| it.targets == Targets::Nodes(vec![1, 2]))
    );
}

#[test]
fn upgrades_damage_and_the_limit_for_all_nodes_hold_at_any_pace() {
    let kinds = [FaultKind::Kill, FaultKind::Upgrade, FaultKind::Damage];
    for seed in 0..90 {
        let mut options = shop(120);
        let of_services = options.services.iter_mut().map(|it| &mut it.options);
        for options in of_services.chain([&mut options.common]) {
            options.faults = kinds.to_vec();
            options.budget.all = Some(1);
            match seed % 3 {
                0 => options.interval = Some(Duration::from_secs(3)),
                1 => options.recovery = Duration::from_secs(3),
                _ => {}
            }
        }
        let faults = draw_stack(seed, &options).unwrap().faults;
        assert!(
            options.common.budget.exceeded(&faults, 6).is_empty(),
            "{seed}"
        );

        let targets_of = |kind| -> Vec<String> {
            let of_kind = faults.iter().filter(|it| it.fault == kind);
            of_kind.map(|it| it.targets.to_string()).collect()
        };
        let upgraded = targets_of(FaultKind::Upgrade);
        assert_eq!(upgraded.len(), 6, "{seed}");
        assert_eq!(BTreeSet::from_iter(upgraded).len(), 6, "{seed}");
        let damaged = BTreeSet::from_iter(targets_of(FaultKind::Damage));
        assert!(damaged.len() <= options.services.len(), "{seed}");
    }
}

#[test]
fn a_short_load_loses_answers_on_every_edge_for_long() {
    for seed in 0..30 {
        let mut faults = draw_stack(seed, &shop(12)).unwrap().faults;
        faults.retain(|it| it.fault == FaultKind::LostAnswers);
        assert_eq!(faults.len(), 2, "{seed}");
        assert!(
            faults
                .iter()
                .all(|it| it.lasts > Duration::from_millis(700)),
            "{seed}"
        );
    }
}

#[test]
fn a_kind_that_fits_nowhere_is_refused() {
    let mut options = shop(20);
    options.edges.clear();
    let fault = FaultKind::ClientCut;
    assert_eq!(draw_stack(1, &options), Err(DrawError::NoPlace { fault }));
}
