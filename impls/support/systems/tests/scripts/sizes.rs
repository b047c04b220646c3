//! Rules that show only with many entries, many keys or many heartbeats. Their output would be too long
//! for a script.

use tribunal_machine::NodeId;
use tribunal_paxos::Paxos;
use tribunal_raft::Raft;
use tribunal_zab::Zab;

use super::cluster::{Cluster, Scripted};

/// Performs commands with `; ` between them, and returns their output.
fn play<M: Scripted>(cluster: &mut Cluster<M>, commands: &str) -> String {
    let output = |command: &str| cluster.command(&Vec::from_iter(command.split(' ')));
    commands.split("; ").map(output).collect()
}

fn write_keys<M: Scripted>(cluster: &mut Cluster<M>, leader: &str, keys: std::ops::Range<u64>) {
    for key in keys {
        play(cluster, &format!("request {leader} {key} write {key} 1"));
    }
}

/// Settles the cluster, but drops all messages to n3.
fn settle_without_n3<M: Scripted>(cluster: &mut Cluster<M>) {
    loop {
        play(cluster, "persist n1; persist n2; drop n1 n3; drop n2 n3");
        if cluster.lanes().is_empty() {
            return;
        }
        play(cluster, "deliver");
    }
}

fn raft_with_leader() -> Cluster<Raft> {
    let mut cluster = Cluster::default();
    play(&mut cluster, "cluster 3; timeout n1 election; settle");
    cluster
}

#[test]
fn a_heartbeat_repeats_a_long_append_only_if_it_was_lost() {
    for (fate, is_repeated) in [("deliver n1 n3", false), ("drop n1 n3", true)] {
        let mut cluster = raft_with_leader();
        write_keys(&mut cluster, "n1", 0..50);
        settle_without_n3(&mut cluster);

        let first = play(&mut cluster, "timeout n1 heartbeat; deliver; deliver");
        assert!(first.contains("key: 49"), "{first}");
        let later = play(
            &mut cluster,
            &format!("{fate}; timeout n1 heartbeat; settle"),
        );
        let mut to_n3 = later.lines().filter(|line| line.contains("n1->n3"));
        assert_eq!(
            to_n3.any(|line| line.contains("key: 49")),
            is_repeated,
            "{later}"
        );
    }
}

#[test]
fn a_healthy_voter_is_not_removed_while_another_is_silent() {
    let mut cluster = raft_with_leader();
    for _ in 0..6 {
        play(&mut cluster, "timeout n1 heartbeat");
        settle_without_n3(&mut cluster);
    }

    let refused = play(&mut cluster, "request n1 1 remove n2");
    assert!(refused.contains("remove a silent one first"), "{refused}");
    let accepted = play(&mut cluster, "request n1 2 remove n3; settle");
    assert!(accepted.contains("n1 answers 2: Ok"), "{accepted}");
}

#[test]
fn a_new_leader_does_not_count_on_a_voter_that_it_has_never_heard() {
    let mut cluster = Cluster::<Raft>::default();
    play(&mut cluster, "cluster 3; timeout n1 election");
    settle_without_n3(&mut cluster);

    let refused = play(&mut cluster, "request n1 1 remove n2");
    assert!(refused.contains("remove a silent one first"), "{refused}");
}

#[test]
fn a_candidate_keeps_finished_acceptors_waiting_while_it_gets_the_pages_of_others() {
    let mut cluster = Cluster::<Paxos>::default();
    play(
        &mut cluster,
        "cluster 5 batch 40; timeout n1 election; settle",
    );
    write_keys(&mut cluster, "n1", 0..100);
    play(
        &mut cluster,
        "settle; crash n1; crash n2; timeout n2 election; persist n2",
    );

    let page_of = |node| format!("deliver n2 {node}; persist {node}; deliver {node} n2");
    for _ in 0..3 {
        play(&mut cluster, &page_of("n1"));
    }
    let slow_page = play(&mut cluster, &page_of("n3"));
    assert!(slow_page.contains("n2->n1 Prepare"), "{slow_page}");
}

#[test]
fn a_transfer_to_a_silent_node_leaves_no_order_behind() {
    let mut cluster = raft_with_leader();
    play(
        &mut cluster,
        "request n1 1 transfer n3; timeout n1 transfer; settle",
    );

    let shown = play(&mut cluster, "show");
    assert!(shown.contains("n1 leader of term 1"), "{shown}");
}

#[test]
fn a_long_promise_comes_in_pages_and_loses_no_slot() {
    let mut cluster = Cluster::<Paxos>::default();
    play(
        &mut cluster,
        "cluster 3 batch 4 chunk 2; timeout n1 election; settle",
    );
    write_keys(&mut cluster, "n1", 0..20);
    settle_without_n3(&mut cluster);

    let election = play(
        &mut cluster,
        "crash n1; crash n2; timeout n3 election; settle",
    );
    let is_promise = |line: &&str| line.contains("->n3 Promise");
    let sizes = election
        .lines()
        .filter(is_promise)
        .map(|it| it.matches("Write").count());
    assert_eq!(sizes.max(), Some(4), "{election}");

    let (_, leader, _) = cluster.nodes().last().unwrap();
    assert_eq!(leader.decided(), 20);
}

/// The first snapshot has over 8,192 keys, and so the second is made from it in steps.
fn compacts_a_large_store_and_recovers_it<M: Scripted>(start: &str) {
    const KEYS: u64 = 21_000;
    let config = M::config(NodeId(1), &[NodeId(1)], Default::default());
    let view = |cluster: &Cluster<M>| cluster.nodes().next().unwrap().1.view(&config);

    let mut cluster = Cluster::<M>::default();
    play(&mut cluster, start);
    for first in (0..KEYS).step_by(100) {
        write_keys(&mut cluster, "n1", first..first + 100);
        play(&mut cluster, "settle; settle");
    }
    let before = view(&cluster);
    assert!(before.compacted > 15_000, "{before:?}");

    let (_, election) = start.split_once("; ").unwrap();
    play(&mut cluster, &format!("crash n1; {election}"));
    assert_eq!(view(&cluster).digest, before.digest);
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn each_log_compacts_a_large_store_and_recovers_it() {
        compacts_a_large_store_and_recovers_it::<Raft>("cluster 1; timeout n1 election; settle");
        compacts_a_large_store_and_recovers_it::<Paxos>("cluster 1; timeout n1 election; settle");
        compacts_a_large_store_and_recovers_it::<Zab>("cluster 1; timeout n1 election; settle");
    }
}
