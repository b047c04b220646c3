//! Decides which trigger points a soak's next targeted run should hit, and with which kind of
//! fault.
//!
//! The soak's memory is a list of `Situation`s. Each has a *lead*, the conditions to repeat, such
//! as "n3 returns after 12 s". It also has *targets*: the trigger points that followed, which the
//! code calls *moments*. A moment is a kind of log line, or of file operation (a *call*). There are
//! two sorts of target:
//!
//! - An *own* moment is a reason why the situation is kept, such as the creation of a snapshot that
//!   was received.
//! - Any other is a common call that came during that work, such as a write to the database. Its
//!   `since` may name a new call that came first. The fault then waits for that call, so that it
//!   does not hit an earlier, ordinary write.
//!
//! An `Attack` is one situation with one kind of fault, at its best targets. Its score is:
//!
//! ```text
//! weight of a target = rarity × novelty × weight_of_moment × reliability
//! score              = weight of the fault × weight_of_lead × dueness × the sum of the targets' weights
//! ```
//!
//! | factor | is lower if |
//! |---|---|
//! | `rarity` | more faults and loads have led to the moment by chance |
//! | `novelty` | this kind of fault was tried at the moment before |
//! | `weight_of_moment` | the moment is a log line, or the sync of a file that never changes |
//! | `reliability` | faults have lately waited for the moment in vain |
//! | `weight_of_lead` | the lead has no long outage, or has an unusual workload |
//! | `dueness` | the situation and the kind of fault have had more tries |
//!
//! The weight and the score also get a random `JITTER`. The weights are judgement, not measurement.
//! Only their order matters much.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::{FaultKind, FileAction, Node, parse_node};
use tribunal_plan::Plan;
use tribunal_report::moment_memory::{MomentMemory, MomentTarget, Situation};
use tribunal_report::moments::{Aim, LONG_OUTAGE_SECONDS, Moment, MomentLead, Outage};

use super::pace::SteeringPace;

/// The kinds of fault that are targeted at moments, with their weights. Kinds that end a node weigh
/// more, since they leave its work half done.
pub const AIMED_KINDS: [(FaultKind, f64); 5] = [
    (FaultKind::Kill, 1.0),
    (FaultKind::PowerLoss, 0.7),
    (FaultKind::Terminate, 0.7),
    (FaultKind::Pause, 0.25),
    (FaultKind::Partition, 0.25),
];

/// The weight of a log line relative to a call. The harness can stop a node inside a call until the
/// fault is injected, while a fault can only follow a line. There are also far more lines.
const LINE_WEIGHT: f64 = 0.3;

/// The weight of a sync of a file that was never seen to change. PostgreSQL syncs every file and
/// folder when it recovers, and a kill at any of them leaves the same files.
const IDLE_SYNC_WEIGHT: f64 = 0.1;

/// The novelty of a fault that was tried at this moment only in other situations, and of one that
/// was tried in this situation.
const TRIED_ELSEWHERE_WEIGHT: f64 = 0.6;
const TRIED_HERE_WEIGHT: f64 = 0.02;

/// The factor for each time in a row that a moment did not come.
const MISS_WEIGHT: f64 = 0.4;

/// The factor for a situation that has only shown new lines.
const WITHOUT_NEW_CALLS_WEIGHT: f64 = 0.5;

/// The factor for a return from a long outage. Random runs never reach those moments.
const LONG_OUTAGE_WEIGHT: f64 = 3.0;

/// The factor for a workload other than the usual one. The usual workload reveals most, so a moment
/// under another has to be rarer to rank as high.
const OTHER_WORKLOAD_WEIGHT: f64 = 0.4;

/// A random factor, so that parallel parts of a soak choose differently among targets of similar
/// weight.
const JITTER: std::ops::Range<f64> = 0.75..1.25;

/// A lead to repeat, and the faults to inject at its moments.
pub struct Attack {
    pub lead: MomentLead,
    /// The targeted faults, each with the number of its earlier tries in this situation.
    pub aims: Vec<(Aim, u64)>,
    /// The `since` of each target that has one: the call that must come first.
    pub precursors: BTreeMap<Moment, Moment>,
    /// The share of the situation's own moments that did not come the last time. The outage is
    /// lengthened in proportion.
    pub miss_share: f64,
    score: f64,
}

impl Attack {
    /// Returns whether the fault is new at any of these moments, in this situation.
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
        memory,
        fault,
        fault_weight: weight,
        fault_freshness: freshness(tries_of(memory, fault), aims_max),
        usual_workload: usual.load.workload.name,
        pace,
        can_intercept,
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

struct WeighedTarget<'a> {
    target: &'a MomentTarget,
    weight: f64,
}

/// Scores the attacks with one kind of fault.
struct FaultRanker<'a> {
    memory: &'a MomentMemory,
    fault: FaultKind,
    fault_weight: f64,
    /// The `freshness` of this kind of fault, from its tries in all situations.
    fault_freshness: f64,
    usual_workload: &'a str,
    pace: SteeringPace,
    can_intercept: bool,
}

impl FaultRanker<'_> {
    /// Returns the attack on a situation's best targets, or `None` if it has no moment to target.
    fn attack(&self, situation: &Situation, rng: &mut ChaCha8Rng) -> Option<Attack> {
        let rarity_of_situation = self.rarity_of_own_moments(situation);
        let mut weighed = Vec::new();
        for target in situation.targets.iter().filter(|it| self.is_aimable(it)) {
            // A common call is worth a fault only because it comes during something rare. So it
            // takes on the rarity of its `since`, or else that of the situation's own moments.
            let rarity = if target.is_own || target.since.is_some() {
                self.rarity(target)
            } else {
                rarity_of_situation
            };
            let weight = rarity * self.weight_without_rarity(target) * rng.random_range(JITTER);
            weighed.push(WeighedTarget { target, weight });
        }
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

    /// Returns whether a fault can wait for this target's moment on this host.
    fn is_aimable(&self, target: &MomentTarget) -> bool {
        let record = self.memory.record_of(&target.moment);
        let is_visible = self.can_intercept || !target.moment.is_on_file();
        is_visible && record.is_some_and(|it| it.can_be_aimed_at())
    }

    /// Returns the factors of a target's weight other than its rarity, from 0 to 1.
    fn weight_without_rarity(&self, target: &MomentTarget) -> f64 {
        let (fault, record) = (self.fault, self.memory.record_of(&target.moment));
        let novelty = match target.tried.get(&fault) {
            Some(count) => TRIED_HERE_WEIGHT / *count as f64,
            // Tries elsewhere did not wait for the call in `since`, so they do not count.
            None if target.since.is_some() => 1.0,
            None if record.is_some_and(|it| it.tried.contains_key(&fault)) => {
                TRIED_ELSEWHERE_WEIGHT
            }
            None => 1.0,
        };
        novelty * self.weight_of_moment(&target.moment) * reliability(target)
    }

    fn weight_of_moment(&self, moment: &Moment) -> f64 {
        let has_record = |action| {
            let action = Some(action);
            self.memory
                .record_of(&Moment {
                    action,
                    ..moment.clone()
                })
                .is_some()
        };
        match moment.action {
            None => LINE_WEIGHT,
            Some(FileAction::Sync)
                if !has_record(FileAction::Write) && !has_record(FileAction::Create) =>
            {
                IDLE_SYNC_WEIGHT
            }
            Some(_) => 1.0,
        }
    }

    /// Returns the rarity of a moment, or of its `since`, from 0 to 1. That is one divided by the
    /// number of its *occasions*: the times that a fault or a load has led to it, in runs that did
    /// not try to bring it about.
    fn rarity(&self, target: &MomentTarget) -> f64 {
        let record = self
            .memory
            .record_of(target.since.as_ref().unwrap_or(&target.moment));
        1.0 / record.map_or(1, |it| it.occasions.max(1)) as f64
    }

    /// Returns the mean rarity of a situation's own calls, or of its own lines if it has no calls.
    /// Those that have stopped coming count less.
    fn rarity_of_own_moments(&self, situation: &Situation) -> f64 {
        let own = situation.targets.iter().filter(|it| it.is_own);
        let (calls, lines): (Vec<_>, Vec<_>) = own.partition(|it| it.moment.is_on_file());
        let (moments, weight) = if calls.is_empty() {
            (lines, WITHOUT_NEW_CALLS_WEIGHT)
        } else {
            (calls, 1.0)
        };

        let each = moments.iter().map(|it| self.rarity(it) * reliability(it));
        weight * each.sum::<f64>() / moments.len().max(1) as f64
    }
}

/// Returns a factor that falls with the number of `tries`, counted in runs of `aims_max` faults: 1,
/// then 1/2, then 1/3. It keeps a situation with many moments, or the best kind of fault, from
/// getting all runs.
fn freshness(tries: u64, aims_max: usize) -> f64 {
    let runs = tries as f64 / aims_max as f64;
    1.0 / (1.0 + runs)
}

fn tries_of(memory: &MomentMemory, fault: FaultKind) -> u64 {
    let tries = memory.moments().iter().flat_map(|it| it.tried.get(&fault));
    tries.map(|it| it.count).sum()
}

/// Returns a factor that falls each time that a fault waits for the moment in vain.
fn reliability(target: &MomentTarget) -> f64 {
    MISS_WEIGHT.powi(target.misses as i32)
}

/// Returns the share of the situation's own awaited moments that did not come the last time.
fn miss_share(situation: &Situation) -> f64 {
    let own = situation.targets.iter().filter(|it| it.is_own);
    let awaited = Vec::from_iter(own.filter(|it| it.misses > 0 || !it.tried.is_empty()));
    let missed = awaited.iter().filter(|it| it.misses > 0).count();
    missed as f64 / awaited.len().max(1) as f64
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
