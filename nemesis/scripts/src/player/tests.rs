//! The player on the paused clock, against a cluster without processes.

use std::ops::Range;
use std::rc::Rc;

use serde_json::json;
use tribunal_nemesis::{FaultKind, FaultReport, Strength};

use super::*;
use crate::outline::Outline;

const SECOND: Duration = Duration::from_secs(1);
const ELECTION: Duration = Duration::from_secs(2);
const RESTART: Duration = Duration::from_secs(3);

/// Three nodes. n3 leads, and claims that even when it is cut off. n2 follows it after an election.
/// A majority takes a second for any goal. No trigger point comes, and no weak loss has an effect.
struct FakeStage {
    began: Instant,
    /// Each fault with the time at which its heal begins.
    faults: Vec<(ScheduledFault, Option<Instant>)>,
    faults_max: usize,
    /// Each pause of the load has a clone.
    load: Rc<()>,
    events: Vec<String>,
}

impl FakeStage {
    fn add(&mut self, fault: ScheduledFault, at: Instant, is_held: bool) -> u64 {
        self.log(at, fault.fault.name(), &fault);
        let heal = (!is_held).then_some(at + fault.lasts);
        self.faults.push((fault, heal));
        self.faults.len() as u64 - 1
    }

    fn log(&mut self, at: Instant, verb: &str, fault: &ScheduledFault) {
        let seconds = (at - self.began).as_secs();
        let idle = if Rc::strong_count(&self.load) > 1 {
            " idle"
        } else {
            ""
        };
        self.events
            .push(format!("{seconds}s {verb} {}{idle}", fault.targets));
    }
}

impl Stage for FakeStage {
    type LoadPause = Rc<()>;

    async fn pause_load(&mut self) -> Result<Rc<()>, Miss> {
        Ok(Rc::clone(&self.load))
    }

    fn note_step(&mut self, _: usize) {}

    fn is_broken(&self) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|(it, _)| it.fault == FaultKind::Terminate)
    }

    fn recovery_limit(&self) -> Duration {
        30 * SECOND
    }

    fn request_limit(&self) -> Duration {
        6 * SECOND
    }

    async fn leader_among(&self, nodes: &[Node]) -> Option<Node> {
        match nodes {
            [.., 3] => Some(3),
            [1, 2] if self.began.elapsed() >= ELECTION => Some(2),
            _ => None,
        }
    }

    fn allows(&self, faults: Vec<ScheduledFault>) -> bool {
        faults.len() <= self.faults_max
    }

    fn start(&mut self, fault: ScheduledFault, step: &FaultStep) -> u64 {
        self.add(fault, Instant::now(), step.is_held())
    }

    fn start_timed(&mut self, faults: Vec<ScheduledFault>, _: Option<Duration>) -> Range<u64> {
        let first = self.faults.len() as u64;
        for fault in faults {
            self.add(fault.clone(), self.began + fault.at, false);
        }
        first..self.faults.len() as u64
    }

    fn release(&mut self, id: u64) {
        self.faults[id as usize].1 = Some(Instant::now());
        self.log(Instant::now(), "heal", &self.faults[id as usize].0.clone());
    }

    async fn await_in_place(&self, _: u64) {}

    async fn await_end(&self, id: u64) {
        while !self.has_ended(id) {
            sleep(POLL_INTERVAL).await;
        }
    }

    fn has_ended(&self, id: u64) -> bool {
        let (fault, Some(heal)) = &self.faults[id as usize] else {
            return false;
        };
        match fault.fault {
            FaultKind::Kill => Instant::now() >= *heal + RESTART,
            // Its links are verified only when no other fault cuts them.
            FaultKind::Partition if self.faults.iter().any(|it| it.1.is_none()) => false,
            _ => Instant::now() >= *heal,
        }
    }

    fn report(&self, id: u64) -> Option<FaultReport> {
        let (fault, _) = &self.faults[id as usize];
        let is_skipped = fault.after.is_some();
        let hit = if is_skipped {
            String::new()
        } else {
            fault.targets.to_string().replace("leader", "n3")
        };
        let report = json!({
            "id": id, "fault": fault.fault, "shape": null, "targets": Vec::from_iter(hit.split(',')), "healed": true,
            "outcome": if is_skipped { "skipped" } else { "installed" },
            "effective": !is_skipped && fault.strength != Some(Strength::Percent(1)),
            "evidence": {"says": "", "facts": {}}, "began_ns": 0,
        });
        Some(serde_json::from_value(report).unwrap())
    }

    fn explain_no_effect(&self, _: &FaultReport) -> Miss {
        Miss::NotApplicable("no effect")
    }

    async fn await_goal(&self, _: Goal, away: &[Node], limit: Duration) -> bool {
        let has_majority = away.len() < 2;
        sleep(if has_majority { SECOND } else { limit }).await;
        has_majority
    }

    async fn await_write_traffic(&mut self, _: &[Node], _: Duration) -> Result<(), Miss> {
        Ok(())
    }

    async fn await_failover(
        &mut self,
        _: &Wait,
        away: &[Node],
        only_fault: Option<&ScheduledFault>,
    ) -> Result<(), Miss> {
        let is_alone = only_fault.is_some();
        self.events.push(format!("failover {away:?} {is_alone}"));
        Ok(())
    }

    async fn await_survivors(&mut self, fault: &ScheduledFault) -> Result<(), Miss> {
        self.log(Instant::now(), "survive", fault);
        Ok(())
    }
}

async fn played_with(script: &str, turn: usize, faults_max: usize) -> String {
    let steps = Vec::from_iter(script.split(';').map(|it| it.parse().unwrap()));
    Outline::of(&steps, 3).unwrap();
    let mut stage = FakeStage {
        began: Instant::now(),
        faults: Vec::new(),
        faults_max,
        events: Vec::new(),
        load: Rc::default(),
    };
    let nodes = vec![2, 3, 1];

    let result = timeout(100 * SECOND, async {
        play(&steps, &NodeOrder { nodes, turn }, &mut stage).await
    });
    if let Err(MissedStep { position, miss }) = result.await.expect("the round ends") {
        let event = format!("step {}: {}", position + 1, miss.reason());
        stage.events.push(event);
    }
    assert!((0..stage.faults.len()).all(|id| stage.has_ended(id as u64)));
    stage.events.join("; ")
}

async fn played(script: &str) -> String {
    played_with(script, 0, usize::MAX).await
}

#[tokio::test(start_paused = true)]
async fn the_successor_is_killed_although_the_old_leader_still_claims_to_lead() {
    let expected = "0s partition n3; 2s kill n2; 2s heal n3; 2s heal n2";
    let named = "old = leader; partition old; new = leader; kill new";
    assert_eq!(played(named).await, expected);
    assert_eq!(played("partition leader; kill leader").await, expected);

    let by_shape = played("partition leader --shape isolate-leader; kill leader").await;
    assert!(by_shape.contains("kill n2"), "{by_shape}");
    let skipped = played("partition n3 --after sync --optional; kill leader").await;
    assert!(skipped.contains("kill n3"), "{skipped}");
}

#[tokio::test(start_paused = true)]
async fn each_follower_has_its_turn_and_the_leader_has_none() {
    let script = "old = leader; one = any except old; pause one --for 1s";
    for (turn, node) in ["n2", "n1", "n2"].into_iter().enumerate() {
        let expected = format!("0s pause {node}");
        assert_eq!(played_with(script, turn, 1).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_in_vain_ends_the_round_unless_it_is_optional() {
    assert_eq!(
        played("pause n1,n2; await 25 writes; kill n3").await,
        "0s pause n1,n2; 30s heal n1,n2; step 2: fewer than 25 writes succeeded without n1 and n2"
    );
    assert_eq!(
        played("pause n1,n2; await 25 writes --within 4s --optional; heal; kill n3 --for 0s").await,
        "0s pause n1,n2; 4s heal n1,n2; 4s kill n3"
    );
    assert_eq!(
        played("pause n2,n3; new = leader").await,
        "0s pause n2,n3; 30s heal n2,n3; step 2: no node reported that it leads"
    );
}

#[tokio::test(start_paused = true)]
async fn times_count_from_a_fault() {
    assert_eq!(
        played("sleep 2s; pause n1; await 1 write; hold 10s; sleep 20% of n1").await,
        "2s pause n1; 14s heal n1"
    );
}

#[tokio::test(start_paused = true)]
async fn a_heal_is_awaited_only_if_the_contract_needs_its_node() {
    let script = "kill n1; heal n1; pause n2 --for 1s";
    for (faults_max, at) in [(2, "0s"), (1, "3s")] {
        assert_eq!(
            played_with(script, 0, faults_max).await,
            format!("0s kill n1; 0s heal n1; {at} pause n2")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_fault_with_a_length_does_not_wait_for_the_heal_of_a_held_one() {
    assert_eq!(
        played("partition n1; partition n2 --for 2s; kill n3 --for 1s").await,
        "0s partition n1; 0s partition n2; 2s kill n3; 6s heal n1"
    );
}

#[tokio::test(start_paused = true)]
async fn a_round_counts_only_if_its_faults_took_effect() {
    for (script, expected) in [
        (
            "kill n1 --after rename --for 0s; pause n2",
            "0s kill n1; step 1: no effect",
        ),
        (
            "loss n1 --strength 1%; await effect",
            "0s loss n1; 6s heal n1; step 1: no effect",
        ),
        ("loss n1 --strength 1% --for 1s --optional", "0s loss n1"),
        (
            "loss n1 --strength 1%; await effect --within 2s --escalate 50%",
            "0s loss n1; 2s heal n1; 2s loss n1; 2s heal n1",
        ),
        (
            "pause n2 --for 1s --at 5s; loss n1 --strength 1% --for 9s --at 1s",
            "1s loss n1; 5s pause n2",
        ),
    ] {
        assert_eq!(played(script).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_promise_is_tested_only_under_a_single_fault() {
    assert_eq!(
        played("pause n3; await failover; await survivors; pause n1; await failover; heal n3; await failover")
            .await,
        "0s pause n3; failover [3] true; 0s survive n3; 0s pause n1; failover [3, 1] false; \
         0s heal n3; failover [1] true; 0s heal n1"
    );
}

#[tokio::test(start_paused = true)]
async fn no_fault_follows_a_breakdown() {
    assert_eq!(
        played("terminate n1; kill n2").await,
        "0s terminate n1; 0s heal n1"
    );
}

#[tokio::test(start_paused = true)]
async fn the_load_is_off_until_a_step_or_the_end_of_the_round() {
    assert_eq!(
        played("load off; kill n1; load on; heal n1; load off; pause n2").await,
        "0s kill n1 idle; 0s heal n1; 0s pause n2 idle; 0s heal n2"
    );
}
