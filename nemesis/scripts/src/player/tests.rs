//! Tests the player on a paused clock, against a cluster without processes.

mod fake_stage;
mod grammar;

use tokio::time::timeout;

use self::fake_stage::{FakeStage, RUN_TIME, SECOND};
use super::*;
use crate::outline::Outline;

async fn played_with(script: &str, turn: usize, faults_max: usize) -> String {
    let steps = Vec::from_iter(script.split(';').map(|it| it.parse().unwrap()));
    let script = Script::generated("test", steps);
    Outline::of(&script, 3).unwrap();
    let mut stage = FakeStage::new(&script, faults_max);
    let nodes = vec![2, 3, 1];

    let result = timeout(RUN_TIME + 10 * SECOND, async {
        play(&script, &NodeOrder { nodes, turn }, &mut stage).await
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
async fn a_fault_with_a_limit_is_skipped_without_room_or_while_its_node_starts() {
    let script = |node| {
        format!("kill n1; heal n1; kill {node} --within 1s --optional; heal {node}; pause n3")
    };
    assert_eq!(
        played_with(&script("n2"), 0, 1).await,
        "0s kill n1; 0s heal n1; skipped step 3; 3s pause n3; 3s heal n3"
    );
    assert_eq!(
        played(&script("n1")).await,
        "0s kill n1; 0s heal n1; skipped step 3; 1s pause n3; 1s heal n3"
    );
    assert_eq!(
        played(&script("n2")).await,
        "0s kill n1; 0s heal n1; 0s kill n2; 0s heal n2; 0s pause n3; 0s heal n3"
    );
}

#[tokio::test(start_paused = true)]
async fn any_node_replaces_a_role_only_while_no_node_has_it() {
    assert_eq!(
        played("a = leader or any; pause a; b = leader or any; pause b").await,
        "0s pause n3; 0s pause n2; 0s heal n3; 0s heal n2"
    );
    assert_eq!(
        played("pause n3; sleep 2s; one = follower or any; pause one").await,
        "0s pause n3; 2s pause n1; 2s heal n3; 2s heal n1"
    );
}

#[tokio::test(start_paused = true)]
async fn only_a_new_message_of_the_right_node_ends_the_wait_for_a_send() {
    assert_eq!(
        played("sleep 1.5s; await send at n3; kill n3").await,
        "2s kill n3; 2s heal n3"
    );
    assert_eq!(
        played("await send at n1; kill n1").await,
        "step 1: n1 sent nothing to another node"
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

async fn assert_played(cases: &[(&str, &str)]) {
    for (script, expected) in cases {
        assert_eq!(played(script).await, *expected, "{script}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_step_hits_the_nodes_that_it_says() {
    assert_played(&[
        ("a = any; b = any; kill a,b --for 0s", "0s kill n2,n3"),
        ("kill follower --for 0s", "0s kill n2"),
        ("kill followers --for 0s", "0s kill n1,n2"),
        ("follower = n3; kill follower --for 0s", "0s kill n3"),
        ("a = any 2 except leader; kill a --for 0s", "0s kill n1,n2"),
        (
            "old = leader; rest = all except old; partition old rest; kill leader --for 0s",
            "0s partition n1,n2,n3; 2s kill n2; 5s heal n1,n2,n3",
        ),
        (
            "a = n3; kill a,leader",
            "step 2: `a` and `leader` have a node in common; name a leader first, or use `except`",
        ),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn nodes_that_went_together_can_return_one_by_one() {
    assert_played(&[
        (
            "kill n1,n2; heal n1; sleep 5s",
            "0s kill n1; 0s kill n2; 0s heal n1; 5s heal n2",
        ),
        (
            "kill n1,n2; pause n3; heal pause; sleep 1s; heal all; sleep 1s",
            "0s kill n1,n2; 0s pause n3; 0s heal n3; 1s heal n1,n2",
        ),
        (
            "old = leader; kill n1,n2; start n2 --set join={address@old}; sleep 1s",
            "0s kill n1; 0s kill n2; n2: start n2 --set join={n3}; 0s heal n2; 1s heal n1",
        ),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_failover_needs_another_leader() {
    assert_played(&[
        (
            "pause leader --for 1s; await failover",
            "0s pause n3; failover [] false",
        ),
        (
            "pause follower --for 1s; await failover",
            "0s pause n2; step 2: the leader n3 can still be reached, and no node took its role; to wait for writes alone, write `await service`",
        ),
        (
            "kill n1; await failover",
            "0s kill n1; 6s heal n1; step 2: the leader n3 can still be reached, and no node took its role; to wait for writes alone, write `await service`",
        ),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn service_needs_no_other_leader() {
    assert_eq!(
        played("kill follower; await service").await,
        "0s kill n2; failover [2] true; 0s heal n2"
    );
}

#[tokio::test(start_paused = true)]
async fn a_wait_at_one_node_does_not_call_the_others_away() {
    assert_eq!(
        played("pause n2; await 9 writes at n2 --within 1s").await,
        "0s pause n2; 1s heal n2; step 2: fewer than 9 writes succeeded at n2"
    );
}

#[tokio::test(start_paused = true)]
async fn a_failed_command_is_a_miss_and_a_wrong_output_a_violation() {
    assert_played(&[
        (
            "run n1 -- false; kill n2",
            "0s n1: false; step 1: at n1, it failed: 0",
        ),
        (
            "run n1 --background -- false; sleep 2s",
            "0s n1: false; step 1: at n1, it failed: 2",
        ),
        (
            "run n1 --background -- hang; run n2 -- true",
            "0s n1: hang; 0s n2: true",
        ),
        ("expect n1 2 -- get; kill n2", "0s n1: get; unmet by 0"),
        (
            "expect n1 2 --within 9s -- get",
            "0s n1: get; 1s n1: get; 2s n1: get",
        ),
        (
            "run n1 --background -- false; expect n2 7 -- get",
            "0s n1: false; 0s n2: get; step 1: at n1, it failed: 1",
        ),
        (
            "loss n1 --strength 1%; expect n2 7 -- get",
            "0s loss n1; 0s n2: get; 1s heal n1; step 1: no effect",
        ),
        ("expect n1 0 --not -- get", "0s n1: get; unmet by 0"),
        ("expect n1 9 --within 1s -- get", "0s n1: get; unmet by 0"),
        (
            "expect n1 2 -- false",
            "0s n1: false; unmet by 0, which may have given up",
        ),
        (
            "expect n1 2 --not -- false",
            "0s n1: false; step 1: at n1, it failed: 0",
        ),
        (
            "kill n1; heal; expect n1 3 -- get",
            "0s kill n1; 0s heal n1; 3s n1: get",
        ),
    ])
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_line_counts_from_the_latest_action_on() {
    assert_played(&[
        ("run n1 -- log; sleep 1s; await log x at n1", "0s n1: log"),
        (
            "run n1 -- log; run n1 -- true; await log x at n1",
            "0s n1: log; 1s n1: true; step 3: no new line in the log of n1 matched",
        ),
    ])
    .await;
}

mod core_sweeps {
    use super::*;

    #[tokio::test(start_paused = true)]
    #[ignore = "a sweep: run by .ci/run"]
    async fn the_time_of_the_run_ends_any_step() {
        for script in [
            "pause n1; hold 9h",
            "pause n1 --for 9h",
            "pause n1 --for 1s --at 9h",
        ] {
            let events = played(script).await;
            assert!(
                events.contains("600s heal n1") && events.ends_with("--time"),
                "{events}"
            );
        }
    }
}
