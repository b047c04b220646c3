use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use expect_test::expect;

use super::*;
use crate::schedule::{LASTS_MS_MIN, ScheduledFault, Targets};
use crate::vocabulary::{CrashChoice, Cut, Damage, Role, Shape, Strength, Target};

/// The roles of a system that has a leader and nothing else.
const LEADER: &[Role] = &[Role::Leader];

/// The first seven kinds of fault, none of which acts on packets.
const NOT_ON_PACKETS: &[FaultKind] = FaultKind::ALL.split_at(7).0;

/// The roles that a system may have.
const ROLES: [&[Role]; 4] = [LEADER, &[Role::Coordinator, Role::Prepared], &[], Role::ALL];

/// Returns the options that the loops below try, with a seed for each.
fn asked() -> impl Iterator<Item = (u64, ScheduleOptions)> {
    (0..4_000_u64).map(|seed| {
        let mut dice = FaultRng(stream(seed, "tests"));
        let nodes = dice.between(2, 7) as usize;
        let duration = Duration::from_millis(dice.between(10_000, 60_000));
        let kinds = dice.between(1, 15);
        let faults: Vec<FaultKind> = (0..4)
            .filter(|i| kinds >> i & 1 == 1)
            .map(|i| FaultKind::ALL[i])
            .collect();
        let roles = ROLES[dice.below(ROLES.len() as u64) as usize];
        let mut options = ScheduleOptions::new(&faults, roles, nodes, duration);
        if dice.below(3) == 0 {
            let only = Target::AT_ONCE[dice.below(Target::AT_ONCE.len() as u64) as usize];
            if only.sizes(nodes).is_some() {
                options.targets = faults.iter().map(|fault| (*fault, vec![only])).collect();
            }
        }
        if dice.below(3) == 0 {
            options.interval = Some(Duration::from_millis(dice.between(800, 4_000)));
        }
        (seed, options)
    })
}

fn overlap(one: &ScheduledFault, other: &ScheduledFault) -> bool {
    one.at < other.end() && other.at < one.end()
}

fn hits(fault: &ScheduledFault, node: Node) -> bool {
    match &fault.targets {
        Targets::Nodes(nodes) => nodes.contains(&node),
        Targets::All | Targets::Rolling => true,
        Targets::Role(_) => false,
        other => panic!("only services have the targets {other}"),
    }
}

#[test]
fn damage_always_hits_the_same_node_and_no_node_is_away_meanwhile() {
    let kinds = [
        FaultKind::Damage,
        FaultKind::Kill,
        FaultKind::Pause,
        FaultKind::CrashAt,
    ];
    for seed in 0..500 {
        let options = ScheduleOptions::new(&kinds, LEADER, 5, Duration::from_secs(30));
        let faults = draw(seed, &options).unwrap().faults;
        let is_damage = |fault: &&ScheduledFault| fault.fault == FaultKind::Damage;
        let (damages, others): (Vec<_>, Vec<_>) = faults.iter().partition(is_damage);
        assert!(!damages.is_empty(), "seed {seed}");
        for damage in &damages {
            assert_eq!(damage.targets, damages[0].targets, "seed {seed}");
            let beside = others.iter().find(|other| overlap(damage, other));
            assert_eq!(beside, None, "seed {seed}");
        }
    }
}

#[test]
fn damage_takes_more_nodes_and_whole_disks_only_if_allowed() {
    let mut options =
        ScheduleOptions::new(&[FaultKind::Damage], LEADER, 5, Duration::from_secs(300));
    let mut extent = |damaged_nodes, can_lose_disks| {
        (options.damaged_nodes, options.can_lose_disks) = (damaged_nodes, can_lose_disks);
        let faults = draw(1, &options).unwrap().faults;
        let nodes = BTreeSet::from_iter(faults.iter().map(|it| it.targets.to_string()));
        let wipes = faults.iter().any(|it| it.damage == Some(Damage::Wipe));
        (nodes.len(), wipes)
    };

    assert_eq!(extent(0, false), (1, false));
    assert_eq!(extent(2, true), (2, true));
}

#[test]
fn the_same_inputs_give_the_same_bytes_and_they_can_be_read_back() {
    for (seed, options) in asked().take(500) {
        let schedule = draw(seed, &options).unwrap();
        let text = schedule.to_json();
        assert_eq!(text, draw(seed, &options).unwrap().to_json(), "seed {seed}");
        let read = Schedule::parse(Path::new("s.json"), &text, options.nodes).unwrap();
        assert_eq!(read, schedule, "seed {seed}");
        assert_eq!(read.to_json(), text, "seed {seed}");
    }
}

#[test]
fn only_allowed_choices_are_drawn() {
    for seed in 0..300 {
        let mut options = ScheduleOptions::new(NOT_ON_PACKETS, LEADER, 5, Duration::from_secs(30));
        let output: crate::fault::CrashOutput = "send:vote-reply".parse().unwrap();
        let named = CrashChoice {
            output: output.clone(),
            ordinal: Some(40),
        };
        let drawn = CrashChoice {
            ordinal: None,
            ..named.clone()
        };
        options.crash_after = vec![named, drawn];
        options.crash_within = Some(3);
        options.crash_lag = Duration::from_millis(20);
        options.targets.insert(FaultKind::Kill, vec![Target::One]);
        options
            .targets
            .insert(FaultKind::Pause, vec![Target::Leader]);
        options.shapes = vec![Shape::Halves];
        options.cuts = vec![Cut::Reset];
        for fault in draw(seed, &options).unwrap().faults {
            match fault.fault {
                FaultKind::Kill => {
                    assert!(matches!(&fault.targets, Targets::Nodes(n) if n.len() == 1))
                }
                FaultKind::Pause => assert_eq!(fault.targets, Targets::Role(Role::Leader)),
                FaultKind::CrashAt => {
                    let place = fault.crash.unwrap();
                    assert_eq!(
                        (place.after, place.lag),
                        (output.clone(), options.crash_lag)
                    );
                    assert!(matches!(place.ordinal, 1..=3 | 40));
                }
                FaultKind::Partition => {
                    assert_eq!(
                        (fault.shape, fault.cut),
                        (Some(Shape::Halves), Some(Cut::Reset))
                    );
                }
                FaultKind::Membership => assert_ne!(fault.targets, Targets::All),
                FaultKind::Transfer => {
                    assert!(matches!(&fault.targets, Targets::Nodes(n) if n.len() == 1))
                }
                FaultKind::Compact => assert_eq!((fault.shape, fault.crash), (None, None)),
                other => unreachable!("{other} was not asked for"),
            }
        }
    }
}

#[test]
fn a_kind_of_fault_may_have_a_pace_of_its_own() {
    let mut options = ScheduleOptions::new(
        &[FaultKind::Kill, FaultKind::Partition],
        LEADER,
        5,
        Duration::from_secs(60),
    );
    options.interval = Some(Duration::from_secs(2));
    options.lasts = Some(Duration::from_secs(1));
    let both = draw(7, &options).unwrap();
    let own = (Some(Duration::from_secs(12)), Some(Duration::from_secs(10)));
    options.paces.insert(FaultKind::Partition, own);
    let paced = draw(7, &options).unwrap();
    let of = |schedule: &Schedule, kind| {
        let faults = schedule.faults.iter().filter(|fault| fault.fault == kind);
        faults.map(|fault| fault.lasts).collect::<Vec<_>>()
    };
    assert_eq!(of(&paced, FaultKind::Kill), of(&both, FaultKind::Kill));
    let partitions = of(&paced, FaultKind::Partition);
    assert!((2..=6).contains(&partitions.len()), "{partitions:?}");
    assert!(partitions.iter().all(|lasts| lasts.as_secs() >= 5));
}

#[test]
fn every_target_and_shape_gets_drawn() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..200 {
        let options = ScheduleOptions::new(FaultKind::DEFAULT, LEADER, 5, Duration::from_secs(20));
        for fault in draw(seed, &options).unwrap().faults {
            let size = match &fault.targets {
                Targets::Nodes(nodes) => nodes.len().to_string(),
                word => word.to_string(),
            };
            seen.insert(format!(
                "{} {:?} {:?} {size}",
                fault.fault, fault.shape, fault.cut
            ));
        }
    }
    // Kill and pause: one to four nodes, all, the leader; kill: one after the other; partition: two
    // cuts of isolate-one, isolate-leader, halves, a bridge, and minorities of one and two.
    assert_eq!(seen.len(), 2 * 6 + 1 + 2 * 6, "{seen:?}");
}

#[test]
fn every_node_is_hit_by_every_kind_of_fault() {
    let missed = |nodes: usize, recovery: u64| {
        let of_seed = |seed| {
            let usual = FaultKind::DEFAULT;
            let mut options = ScheduleOptions::new(usual, LEADER, nodes, Duration::from_secs(20));
            options.recovery = Duration::from_secs(recovery);
            if recovery > 0 {
                options.duration = options.time_for_turns();
            }
            let faults = draw(seed, &options).unwrap().faults;
            let is_hit = |kind: FaultKind, node| {
                let mut mine = faults.iter().filter(|it| it.fault == kind);
                mine.any(|it| hits(it, node))
            };
            let nodes = 1..=nodes as Node;
            let missed = |kind: &&FaultKind| !nodes.clone().all(|node| is_hit(**kind, node));
            usual.iter().filter(missed).count()
        };
        (0..300).map(of_seed).sum::<usize>()
    };
    let all = [(3, 0), (5, 0), (3, 4), (5, 4)].map(|(nodes, recovery)| missed(nodes, recovery));
    assert!(all.iter().all(|missed| *missed <= 27), "{all:?} of 900");
}

#[test]
fn nothing_by_role_overlaps_what_is_sure() {
    let duration = Duration::from_secs(30);
    let kinds = [FaultKind::Kill, FaultKind::Pause];
    let mut options = ScheduleOptions::new(&kinds, Role::ALL, 5, duration);
    let by_role = Vec::from([Target::Coordinator, Target::Prepared]);
    options.targets.insert(FaultKind::Pause, by_role);
    options.targets.insert(FaultKind::Kill, vec![Target::One]);
    // Every kind has a sure fault, and all pauses hit a role. So the sure kill overlaps none of the
    // pauses.
    for seed in 0..300 {
        let faults = draw(seed, &options).unwrap().faults;
        let (kills, pauses): (Vec<_>, Vec<_>) = faults
            .iter()
            .partition(|fault| fault.fault == FaultKind::Kill);
        let is_apart = |kill: &&ScheduledFault| !pauses.iter().any(|pause| overlap(kill, pause));
        assert!(
            kills.iter().copied().any(|kill| is_apart(&kill)),
            "seed {seed}"
        );
    }
}

#[test]
fn asking_for_one_more_kind_leaves_the_times_of_links_as_they_are() {
    for seed in 0..100 {
        let faults_of = |kinds: &[FaultKind]| {
            let options = ScheduleOptions::new(kinds, LEADER, 5, Duration::from_secs(30));
            let mut faults = draw(seed, &options).unwrap().faults;
            faults.retain(|fault| fault.fault == FaultKind::Partition);
            faults
        };
        assert_eq!(
            faults_of(&[FaultKind::Partition]),
            faults_of(NOT_ON_PACKETS),
            "seed {seed}"
        );
    }
}

#[test]
fn impossible_options_are_refused() {
    let refused = |options: ScheduleOptions| draw(1, &options).unwrap_err().to_string();
    let lone = ScheduleOptions::new(FaultKind::DEFAULT, LEADER, 1, Duration::from_secs(20));
    expect!["expected a target of partition that fits 1 node, found isolate-one, isolate-leader, majority-minority, halves, bridge"]
        .assert_eq(&refused(lone));
    let linked = ScheduleOptions::new(&[FaultKind::Delay], &[], 1, Duration::from_secs(20));
    expect!["expected a target of delay that fits 1 node, found one, minority, majority, all"]
        .assert_eq(&refused(linked));
    let short = ScheduleOptions::new(FaultKind::DEFAULT, LEADER, 5, Duration::from_millis(200));
    expect!["expected a load time of at least 0.248s, so that a fault fits, found 0.2s"]
        .assert_eq(&refused(short));
    let mut dense = ScheduleOptions::new(FaultKind::DEFAULT, LEADER, 5, Duration::from_secs(20));
    dense.interval = Some(Duration::from_secs(1));
    dense.lasts = Some(Duration::from_secs(1));
    expect![
        "expected a mean interval between faults of more than the mean fault duration, 1s, found 1s"
    ]
    .assert_eq(&refused(dense));
    let mut long = ScheduleOptions::new(FaultKind::DEFAULT, LEADER, 5, Duration::from_secs(20));
    long.lasts = Some(Duration::from_secs(30));
    expect!["expected a mean fault duration of at most 16.143s, found 30s"]
        .assert_eq(&refused(long));
}

#[test]
fn a_seed_gives_this_very_schedule() {
    let options = ScheduleOptions::new(FaultKind::DEFAULT, LEADER, 5, Duration::from_secs(12));
    expect![[r#"
        {
          "seed": 7,
          "faults": [
            {"at":"1.031s","for":"0s","fault":"kill","targets":["n2","n3","n4","n5"]},
            {"at":"1.488s","for":"0.916s","fault":"pause","targets":["n1"]},
            {"at":"1.6s","for":"0.2s","fault":"pause","targets":["n2","n3"]},
            {"at":"1.825s","for":"1.719s","fault":"partition","shape":"halves","cut":"reset","targets":["n2","n5"]},
            {"at":"2.484s","for":"1.151s","fault":"kill","quiet":true,"targets":["n2","n3","n4","n5"]},
            {"at":"3.57s","for":"0.875s","fault":"pause","targets":["n1"]},
            {"at":"4.596s","for":"1.24s","fault":"partition","shape":"halves","cut":"hold","targets":["n1","n4"]},
            {"at":"4.695s","for":"1.168s","fault":"kill","quiet":true,"main-process":true,"targets":["n2","n3"]},
            {"at":"5.121s","for":"0.945s","fault":"pause","targets":["n4","n5"]},
            {"at":"7.053s","for":"2.5s","fault":"kill","quiet":true,"targets":"rolling"},
            {"at":"7.38s","for":"0.643s","fault":"partition","shape":"majority-minority","cut":"reset","targets":["n3"]}
          ]
        }
    "#]].assert_eq(&draw(7, &options).unwrap().to_json());
}

#[test]
fn faults_take_turns_where_a_cluster_recovers_slowly() {
    let kinds = [FaultKind::Kill, FaultKind::Pause, FaultKind::Partition];
    let plan = |seed, recovery: u64, time: Option<u64>| {
        let mut options = ScheduleOptions::new(&kinds, LEADER, 3, Duration::from_secs(20));
        options.recovery = Duration::from_secs(recovery);
        options.duration = time.map_or_else(|| options.time_for_turns(), Duration::from_secs);
        draw(seed, &options).unwrap()
    };
    for seed in 0..200 {
        for (recovery, time) in [(4, None), (4, Some(20)), (60, Some(20)), (3, Some(600))] {
            let plan = plan(seed, recovery, time);
            let first = &plan.faults[..kinds.len()];
            let each: BTreeSet<FaultKind> = first.iter().map(|fault| fault.fault).collect();
            assert_eq!(each.len(), kinds.len(), "{plan:?}");
            for pair in first.windows(2) {
                let rest = pair[1].at.saturating_sub(pair[0].end());
                let least = Duration::from_secs(recovery.min(20 / 4 / 3));
                assert!(rest >= least, "{pair:?}");
            }
        }
        // A cluster that takes twice as long gets the same plan, twice as slowly.
        let (one, other) = (plan(seed, 3, None), plan(seed, 6, None));
        let first = Duration::from_secs(1);
        for (one, other) in one.faults.iter().zip(&other.faults) {
            assert_eq!((one.fault, &one.targets), (other.fault, &other.targets));
            let apart = (2 * (one.at - first)).abs_diff(other.at - first);
            assert!(apart <= Duration::from_millis(4), "{one:?} {other:?}");
        }
    }
}

#[test]
fn a_short_run_has_room_for_the_usual_faults() {
    for seed in 0..300 {
        for nodes in [3, 5] {
            let duration = Duration::from_secs(2);
            let options = ScheduleOptions::new(FaultKind::DEFAULT, LEADER, nodes, duration);
            assert_eq!(draw(seed, &options).unwrap().kinds(), FaultKind::DEFAULT);
        }
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn every_fault_asked_for_occurs_and_is_healed_before_the_quiet_end() {
        for (seed, options) in asked() {
            let schedule =
                draw(seed, &options).unwrap_or_else(|e| panic!("seed {seed}: {e}: {options:?}"));
            assert_eq!(schedule.kinds(), options.faults, "seed {seed}");
            let quiet_ms = (options.duration.as_millis() / 7).min(5_000);
            assert!(
                schedule.end().as_millis() <= options.duration.as_millis() - quiet_ms,
                "seed {seed}"
            );
            // A node that was killed may be back at once.
            let mut others = schedule.faults.iter().filter(|it| !it.lasts.is_zero());
            let least = Duration::from_millis(LASTS_MS_MIN);
            assert!(others.all(|fault| fault.lasts >= least), "seed {seed}");
            let is_back_at_once = |it: &ScheduledFault| it.lasts.is_zero();
            let kinds = schedule.faults.iter().filter(|it| is_back_at_once(it));
            assert!(kinds.map(|it| it.fault).all(|kind| kind == FaultKind::Kill));
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn faults_on_links_never_hide_each_other() {
        let faults = [FaultKind::DEFAULT, FaultKind::ON_PACKETS].concat();
        for (nodes, seconds) in [(3, 20), (3, 60), (5, 20)] {
            let duration = Duration::from_secs(seconds);
            let mut options = ScheduleOptions::new(&faults, &[], nodes, duration);
            let lossy = Strength::Percent(7);
            options.strengths.insert(FaultKind::Loss, lossy);
            for seed in 0..300 {
                let schedule = draw(seed, &options).unwrap();
                assert_eq!(schedule.kinds(), faults, "seed {seed}");
                let on_links = schedule
                    .faults
                    .iter()
                    .filter(|fault| fault.fault.is_on_links());
                let on_links: Vec<&ScheduledFault> = on_links.collect();
                for (place, one) in on_links.iter().enumerate() {
                    let hidden = |other: &&ScheduledFault| overlap(one, other);
                    assert!(!on_links[..place].iter().any(hidden), "seed {seed}");
                    let fits = |strength: Strength| strength.fits(one.fault);
                    assert_eq!(
                        one.strength.is_some_and(fits),
                        one.fault != FaultKind::Partition
                    );
                    assert!(one.fault != FaultKind::Loss || one.strength == Some(lossy));
                }
            }
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn no_more_nodes_are_away_at_once_than_may_be() {
        let kinds = &FaultKind::ALL[..5];
        for seed in 0..300 {
            let nodes = 3 + seed as usize % 5;
            let most = 1 + seed as usize % 2;
            let duration = Duration::from_secs(20 + seed % 20);
            let mut options = ScheduleOptions::new(kinds, LEADER, nodes, duration);
            options.budget.all = Some(most);
            let drawn = draw(seed, &options).unwrap();
            assert_eq!(drawn.kinds(), kinds, "seed {seed}");
            let exceeded = options.budget.exceeded(&drawn.faults, nodes);
            assert!(exceeded.is_empty(), "seed {seed}: {}", drawn.to_json());
        }
        let mut options = ScheduleOptions::new(kinds, &[], 5, Duration::from_secs(20));
        options.budget.all = Some(1);
        options
            .targets
            .insert(FaultKind::Kill, vec![Target::All, Target::Majority]);
        let error = draw(1, &options).unwrap_err().to_string();
        assert_eq!(
            error,
            "expected a kill of at most 1 node, found all, majority"
        );
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn no_node_is_under_two_faults_at_once() {
        for (seed, options) in asked() {
            let schedule = draw(seed, &options).unwrap();
            let processes: Vec<_> = schedule
                .faults
                .iter()
                .filter(|f| f.fault != FaultKind::Partition)
                .collect();
            for (i, one) in processes.iter().enumerate() {
                for other in processes[..i].iter().filter(|other| overlap(one, other)) {
                    for node in 1..=options.nodes as Node {
                        assert!(
                            !(hits(one, node) && hits(other, node)),
                            "seed {seed}: {one:?} {other:?}"
                        );
                    }
                }
            }
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn only_roles_that_the_system_has_get_drawn() {
        let all = |options: &ScheduleOptions| {
            let mut seen = std::collections::BTreeSet::new();
            for seed in 0..200 {
                for fault in draw(seed, options).unwrap().faults {
                    if let Targets::Role(role) = fault.targets {
                        assert_eq!(
                            fault.shape.map(Shape::role),
                            fault.shape.map(|_| Some(role))
                        );
                        let kind = fault.fault.name();
                        seen.insert(format!("{kind} {role}"));
                    }
                }
            }
            seen
        };
        for roles in ROLES {
            let duration = Duration::from_secs(20);
            let mut options = ScheduleOptions::new(NOT_ON_PACKETS, roles, 5, duration);
            let mut expected = std::collections::BTreeSet::new();
            for kind in NOT_ON_PACKETS {
                let targets = kind.targets().iter().filter_map(|target| target.role());
                let shapes = Shape::ALL.iter().filter_map(|shape| shape.role());
                let possible: Vec<Role> = match kind {
                    FaultKind::Partition => shapes.collect(),
                    _ => targets.collect(),
                };
                let there_are = possible.iter().filter(|role| roles.contains(role));
                expected.extend(there_are.map(|role| format!("{kind} {role}")));
            }
            assert_eq!(all(&options), expected, "{roles:?}");
            // A target that is asked for by name is used as it was asked for.
            options.targets = BTreeMap::from([(FaultKind::Kill, vec![Target::Prepared])]);
            assert!(all(&options).contains("kill prepared"), "{roles:?}");
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn one_fault_of_each_kind_is_sure() {
        for (seed, options) in asked() {
            let is_by_role = |target: &Target| target.role().is_some();
            let mut targets = options.targets.values();
            if targets.any(|targets| targets.iter().all(is_by_role)) {
                continue;
            }
            let schedule = draw(seed, &options).unwrap();
            for kind in &options.faults {
                let sure = schedule
                    .faults
                    .iter()
                    .filter(|fault| fault.fault == *kind)
                    .any(|fault| {
                        let has_role =
                            |fault: &ScheduledFault| matches!(fault.targets, Targets::Role(_));
                        let by_role = |other: &&ScheduledFault| {
                            other.fault != FaultKind::Partition && has_role(other)
                        };
                        let beside = schedule
                            .faults
                            .iter()
                            .filter(by_role)
                            .any(|o| overlap(fault, o));
                        !has_role(fault) && (*kind == FaultKind::Partition || !beside)
                    });
                assert!(sure, "seed {seed}: no sure {kind}: {}", schedule.to_json());
            }
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn requests_to_the_cluster_are_drawn_without_changing_other_faults() {
        let asking = [
            FaultKind::Membership,
            FaultKind::Transfer,
            FaultKind::Compact,
        ];
        for seed in 0..300 {
            let options = ScheduleOptions::new(NOT_ON_PACKETS, LEADER, 5, Duration::from_secs(12));
            let with = draw(seed, &options).unwrap();
            assert_eq!(with.kinds(), NOT_ON_PACKETS, "seed {seed}");
            let read = Schedule::parse(Path::new("s.json"), &with.to_json(), 5).unwrap();
            assert_eq!(read, with, "seed {seed}: what is drawn can be read back");
            let usual = &FaultKind::ALL[..4];
            let options = ScheduleOptions::new(usual, LEADER, 5, Duration::from_secs(12));
            let mut others = with.faults;
            others.retain(|fault| !asking.contains(&fault.fault));
            assert_eq!(others, draw(seed, &options).unwrap().faults, "seed {seed}");
        }
    }

    /// A schedule with turns is generated when the cluster is already running, so it must not fail.
    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn faults_that_can_be_drawn_can_also_take_turns() {
        for (seed, mut options) in asked().step_by(11) {
            options.interval = None;
            if seed % 5 == 0 {
                options.faults = FaultKind::ALL.to_vec();
            }
            if draw(seed, &options).is_ok() {
                options.recovery = Duration::from_secs(3 + seed % 30);
                let drawn = draw(seed, &options);
                let kinds = drawn.unwrap_or_else(|error| panic!("{options:?}: {error}"));
                assert_eq!(kinds.kinds().len(), options.faults.len(), "{options:?}");
            }
        }
    }
}
