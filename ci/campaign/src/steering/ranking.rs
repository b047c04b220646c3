//! Decides where a soak's next run should inject its targeted faults, and of which kind they are.
//!
//! The soak remembers *situations*. Each has conditions that a run can repeat (its `lead`), and the
//! trigger points that followed (its `targets`). An `Attack` is one situation with one kind of
//! fault:
//!
//! ```text
//! repeat    n3 returns after 12 s
//! kill at   create snap/tmp*, write snap/db      the best targets of that situation
//! ```
//!
//! `rank` scores every possible attack, by the product of:
//!
//! | factor | is lower if |
//! |---|---|
//! | the sum of the weights from `targets` | the targets are common, tried before, or unreliable |
//! | the weight in `AIMED_KINDS` | the fault does not end the node |
//! | `weight_of_lead` | the conditions have no long outage, or an unusual workload |
//! | `dueness` | the situation and the kind of fault have had more tries |
//! | `JITTER` | chance has it so |
//!
//! The weights are judgement, not measurement. Only their order matters much.

mod targets;

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::{FaultKind, Node, parse_node};
use tribunal_plan::Plan;
use tribunal_report::moment_memory::{MomentMemory, MomentTarget, Situation};
use tribunal_report::moments::{Aim, LONG_OUTAGE_SECONDS, Moment, MomentLead, Outage};

use self::targets::{TargetWeigher, WeighedTarget};
use super::pace::SteeringPace;

/// The kinds of fault that are injected at trigger points, with their weights. Kinds that end a
/// node weigh more, since they leave its work half done.
pub const AIMED_KINDS: [(FaultKind, f64); 5] = [
    (FaultKind::Kill, 1.0),
    (FaultKind::PowerLoss, 0.7),
    (FaultKind::Terminate, 0.7),
    (FaultKind::Pause, 0.25),
    (FaultKind::Partition, 0.25),
];

/// The factor for a return from a long outage. Random runs never reach its trigger points.
const LONG_OUTAGE_WEIGHT: f64 = 3.0;

/// The factor for a workload other than the usual one. The usual workload reveals most, so a target
/// under another has to be rarer to rank as high.
const OTHER_WORKLOAD_WEIGHT: f64 = 0.4;

/// A random factor, so that parallel parts of a soak choose differently among targets of similar
/// weight.
const JITTER: std::ops::Range<f64> = 0.75..1.25;

/// The conditions to repeat, and the faults to inject at the trigger points that follow.
pub struct Attack {
    pub lead: MomentLead,
    /// The targeted faults, each with the number of its earlier tries in this situation.
    pub aims: Vec<(Aim, u64)>,
    /// For each trigger point that has one, its *precursor* (`MomentTarget::since`): a rare file
    /// operation for which the fault waits first.
    pub precursors: BTreeMap<Moment, Moment>,
    /// The result of `miss_share`. The outage may have been too short to bring about the missed
    /// trigger points, such as a snapshot transfer, so it is lengthened by this share.
    pub miss_share: f64,
    score: f64,
}

impl Attack {
    /// Returns whether the fault is new at any of these trigger points, in this situation.
    pub fn has_untried_pair(&self) -> bool {
        self.aims.iter().any(|(_, tries)| *tries == 0)
    }
}

pub fn is_aimed_kind(kind: FaultKind) -> bool {
    AIMED_KINDS.iter().any(|(aimed, _)| *aimed == kind)
}

/// Returns an attack on each situation with each kind of fault, the best first. `usual` is the
/// soak's plan without random options. `can_intercept` is false if file operations cannot be
/// trigger points.
///
/// An attack has only one kind of fault. Otherwise a system that fails under one kind would hide
/// the effects of the others.
pub fn rank(
    memory: &MomentMemory,
    usual: &Plan,
    pace: SteeringPace,
    can_intercept: bool,
    rng: &mut ChaCha8Rng,
) -> Vec<Attack> {
    // The number of targeted faults in a run without an outage.
    let aims_max = pace.aims_max(Duration::ZERO);
    let rankers = AIMED_KINDS.map(|(fault, weight)| FaultRanker {
        weigher: TargetWeigher {
            memory,
            fault,
            can_intercept,
        },
        fault,
        fault_weight: weight,
        fault_freshness: freshness(tries_of(memory, fault), aims_max),
        usual_workload: usual.load.workload.name,
        pace,
    });

    let mut kinds_by_node = BTreeMap::new();
    let mut attacks = Vec::new();
    for situation in &memory.situations {
        let node = parse_node(&situation.lead.node);
        let Some(node) = node.filter(|node| *node <= usual.system.nodes) else {
            continue;
        };

        let allowed = kinds_by_node
            .entry(node)
            .or_insert_with(|| kinds_at(usual, node));
        for ranker in rankers.iter().filter(|it| allowed.contains(&it.fault)) {
            attacks.extend(ranker.attack(situation, rng));
        }
    }
    attacks.sort_by(|one, other| other.score.total_cmp(&one.score));
    attacks
}

/// Returns the kinds of fault that may be targeted at a node. A targeted fault can end a node that
/// is still starting. So such kinds need a contract that covers `restart-storm`, which kills a node
/// again and again as it starts.
pub fn kinds_at(usual: &Plan, node: Node) -> Vec<FaultKind> {
    // Each service has its own contract, so take the plan for only the node's service.
    let services = usual.system.services_alone();
    let service = services.iter().find(|(it, _)| it.nodes().contains(&node));
    let system = service.map_or(&usual.system, |(_, alone)| alone);
    let survives_storm = system.fault_budget().of(FaultKind::RestartStorm) > 0;

    let may_end_node = survives_storm || usual.faults.is_beyond_contract;

    let mut kinds = usual.kinds_for(node);
    kinds.retain(|kind| may_end_node || !kind.ends_processes());
    kinds
}

/// Scores the attacks with one kind of fault.
struct FaultRanker<'a> {
    weigher: TargetWeigher<'a>,
    fault: FaultKind,
    fault_weight: f64,
    /// The `freshness` of this kind of fault, from its tries in all situations.
    fault_freshness: f64,
    usual_workload: &'a str,
    pace: SteeringPace,
}

impl FaultRanker<'_> {
    /// Returns the attack on a situation's best targets, or `None` if a fault can wait for none.
    fn attack(&self, situation: &Situation, rng: &mut ChaCha8Rng) -> Option<Attack> {
        let mut weighed = self.weigher.weigh(situation, rng);
        weighed.sort_by(|one, other| other.weight.total_cmp(&one.weight));

        // Keep as many of the best targets as the run has time for.
        let outage = situation.lead.outage.as_ref().map(Outage::length);
        let aims_max = self.pace.aims_max(outage.unwrap_or_default());
        weighed.truncate(aims_max);

        let weight_of_situation =
            self.weight_of_lead(&situation.lead) * self.dueness(situation, aims_max);
        let weight_of_targets: f64 = weighed.iter().map(|it| it.weight).sum();

        let aims = weighed.into_iter().map(|WeighedTarget { target, .. }| {
            let aim = Aim {
                moment: target.moment.clone(),
                fault: self.fault,
            };
            (aim, target.tried.get(&self.fault).copied().unwrap_or(0))
        });
        let attack = Attack {
            lead: situation.lead.clone(),
            aims: aims.collect(),
            precursors: situation
                .targets
                .iter()
                .filter_map(|it| Some((it.moment.clone(), it.since.clone()?)))
                .collect(),
            miss_share: miss_share(situation),
            score: self.fault_weight
                * weight_of_situation
                * weight_of_targets
                * rng.random_range(JITTER),
        };
        (!attack.aims.is_empty()).then_some(attack)
    }

    fn weight_of_lead(&self, lead: &MomentLead) -> f64 {
        let mut weight = 1.0;
        if lead.is_return_after(LONG_OUTAGE_SECONDS) {
            weight *= LONG_OUTAGE_WEIGHT;
        }
        if lead.load.workload != self.usual_workload {
            weight *= OTHER_WORKLOAD_WEIGHT;
        }
        weight
    }

    /// Returns a factor from 0 to 1, which falls as this situation and this kind of fault get
    /// tries. For a situation without any try, it is 1 for all kinds. Its first attack then has the
    /// kind with the highest weight, however often that was used elsewhere.
    fn dueness(&self, situation: &Situation, aims_max: usize) -> f64 {
        let tries = situation.targets.iter().flat_map(|it| it.tried.values());
        match tries.sum() {
            0 => 1.0,
            tries => freshness(tries, aims_max) * self.fault_freshness,
        }
    }
}

/// Returns a factor that falls with the number of `tries`, counted in runs of `aims_max` faults: 1,
/// then 1/2, then 1/3. It keeps a situation with many targets, or the best kind of fault, from
/// getting all runs.
fn freshness(tries: u64, aims_max: usize) -> f64 {
    let runs = tries as f64 / aims_max as f64;
    1.0 / (1.0 + runs)
}

fn tries_of(memory: &MomentMemory, fault: FaultKind) -> u64 {
    let tries = memory.moments().iter().flat_map(|it| it.tried.get(&fault));
    tries.map(|it| it.count).sum()
}

/// Returns the share of targets that did not come the last time that a fault waited for them. Only
/// the targets for which the situation is kept (`is_own`) count.
fn miss_share(situation: &Situation) -> f64 {
    let own = situation.targets.iter().filter(|it| it.is_own);
    let awaited = Vec::from_iter(own.filter(|it| was_awaited(it)));
    let missed = awaited.iter().filter(|it| it.misses > 0).count();
    missed as f64 / awaited.len().max(1) as f64
}

/// Returns whether a fault has ever waited for this target, in vain or with success.
fn was_awaited(target: &MomentTarget) -> bool {
    target.misses > 0 || !target.tried.is_empty()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use serde_json::json;
    use tribunal_plan::testing::resolved;
    use tribunal_report::testing::{add, add_try, lead_at, line};

    use super::*;

    /// Returns the node and the fault of the best attack, for each of some seeds.
    fn best(memory: &MomentMemory) -> Vec<String> {
        let usual = resolved(json!({ "system": "raft", "faults": "kill,pause" })).unwrap();
        let pace = SteeringPace::new(&usual, Duration::ZERO, Duration::ZERO);
        let mut all = Vec::from_iter((0..20).map(|seed| {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let attack = rank(memory, &usual, pace, true, &mut rng).remove(0);
            format!("{} {}", attack.lead.node, attack.aims[0].0.fault)
        }));
        all.dedup();
        all
    }

    #[test]
    fn a_rare_moment_comes_first_and_an_untried_fault_before_a_tried_one() {
        let mut memory = MomentMemory::default();
        add(&mut memory, &lead_at("n1"), &line("is up"), 2);
        add(&mut memory, &lead_at("n2"), &line("got a snapshot"), 2);
        memory.record_mut(&line("is up")).occasions = 12;
        // There is no such node any more.
        add(&mut memory, &lead_at("n9"), &line("is gone"), 2);
        assert_eq!(best(&memory), ["n2 kill"]);

        memory.situations[1].targets[0]
            .tried
            .insert(FaultKind::Kill, 1);
        assert_eq!(best(&memory), ["n2 pause"]);

        memory.situations[1].targets[0].misses = 4;
        assert_eq!(best(&memory), ["n1 kill"]);
    }

    #[test]
    fn a_kind_of_fault_that_has_had_many_tries_gives_way_after_the_first_attack() {
        let mut memory = MomentMemory::default();
        add(&mut memory, &lead_at("n1"), &line("is up"), 2);
        for number in 0..200 {
            add_try(
                &mut memory,
                &line(&format!("said {number}")),
                FaultKind::Kill,
                1.0,
            );
        }
        assert_eq!(best(&memory), ["n1 kill"]);

        add(&mut memory, &lead_at("n1"), &line("is ready"), 2);
        let tried = &mut memory.situations[0].targets[1].tried;
        tried.insert(FaultKind::Kill, 1);
        assert_eq!(best(&memory), ["n1 pause"]);
    }

    #[test]
    fn a_long_outage_and_the_usual_workload_come_first() {
        let mut memory = MomentMemory::default();
        let mut usual = lead_at("n2");
        usual.load.workload = "register".to_owned();
        add(&mut memory, &lead_at("n1"), &line("is up"), 2);
        add(&mut memory, &usual, &line("is ready"), 2);
        assert_eq!(best(&memory), ["n2 kill"]);

        let outage = Outage {
            node: "n3".to_owned(),
            fault: FaultKind::Kill,
            seconds: 12,
            has_leader_changes: false,
            is_under_way: false,
        };
        let long_return = MomentLead {
            node: "n3".to_owned(),
            outage: Some(outage),
            ..usual
        };
        add(&mut memory, &long_return, &line("is back"), 2);
        assert_eq!(best(&memory), ["n3 kill"]);
    }
}
