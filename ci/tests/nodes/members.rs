//! Tests a cluster that grows and shrinks, as `docs/reference/systems.md` shows it.

use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::cluster::{Cluster, until};

/// Repeats a request until it succeeds.
async fn succeed(cluster: &Cluster, node: u8, body: Value) -> Value {
    let body = body.to_string();
    until(&body, async || {
        let reply = cluster.ask(node, &body).await;
        (reply["type"] != "error").then_some(reply.into())
    })
    .await
}

#[tokio::test]
async fn a_single_node_hands_its_data_to_one_that_joins_but_not_to_new_peers() {
    let mut cluster = Cluster::new("raft", 2);
    let peers = std::mem::take(&mut cluster.plans[0].peers);
    cluster.start(1);
    succeed(&cluster, 1, json!({"type": "write", "key": 1, "value": 7})).await;
    cluster.kill(1);

    cluster.plans[0].peers = peers;
    let refusal = String::from_utf8(cluster.start_in_vain(1).stderr).unwrap();
    assert!(refusal.contains("--peer cannot add n2"), "{refusal}");

    cluster.plans[0].peers.clear();
    cluster.start(1);
    let address = cluster.plan(2).peer_listen;
    let reconfigure = |change, node| json!({"type": "reconfigure", "change": change, "node": node, "address": address});

    // The founder serves while the new node is not there yet.
    succeed(&cluster, 1, reconfigure("add-learner", "n2")).await;
    succeed(&cluster, 1, json!({"type": "write", "key": 2, "value": 8})).await;
    let silence = format!("peer not reached peer=n2 addresses=[{address}]");
    until(&silence, async || {
        cluster.said(1).contains(&silence).then_some(())
    })
    .await;

    cluster.arguments = vec!["--join"];
    cluster.start(2);
    succeed(&cluster, 1, reconfigure("promote", "n2")).await;
    succeed(&cluster, 1, reconfigure("remove", "n1")).await;
    let read = json!({"type": "read", "key": 1});
    assert_eq!(succeed(&cluster, 2, read.clone()).await["value"], 7);
    let reason = "stepped down: it was removed from the cluster";
    until(reason, async || {
        cluster.said(1).contains(reason).then_some(())
    })
    .await;

    // The new node remembers that it has joined, whatever its command line says.
    cluster.kill(1);
    cluster.kill(2);
    cluster.arguments.clear();
    cluster.start(2);
    assert_eq!(succeed(&cluster, 2, read).await["value"], 7);
}

/// Repeats a change of n4's membership at every node, until a leader accepts it.
async fn change_n4(cluster: &Cluster, change: &str) {
    let address = cluster.plan(4).peer_listen;
    let body = json!({"type": "reconfigure", "change": change, "node": "n4", "address": address});
    until(change, async || {
        let reply = cluster.ask(cluster.leader().await, &body.to_string()).await;
        (reply["type"] != "error").then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_node_that_missed_an_addition_follows_the_new_node_and_keeps_its_address() {
    // No founder has the address of n4 on its command line, and n3 is down while n4 is added.
    let mut cluster = Cluster::new("raft", 4);
    for founder in &mut cluster.plans[..3] {
        founder.peers.remove(&4);
    }
    cluster.start(1);
    cluster.start(2);
    cluster.arguments = vec!["--join"];
    cluster.start(4);
    cluster.arguments.clear();
    change_n4(&cluster, "add-learner").await;
    change_n4(&cluster, "promote").await;

    until("n4 leads", async || {
        let leader = cluster.leader().await;
        if leader != 4 {
            cluster
                .ask(leader, r#"{"type": "transfer", "to": "n4"}"#)
                .await;
        }
        (leader == 4).then_some(())
    })
    .await;
    cluster.start(3);
    assert_eq!(cluster.digests().await.len(), 4);

    // Only snapshots have the address now, and a majority needs n4.
    for node in cluster.numbers() {
        succeed(&cluster, node, json!({"type": "compact"})).await;
    }
    cluster.numbers().for_each(|node| cluster.kill(node));

    // A --peer is accepted for a node that the log has added.
    let address = cluster.plan(4).peer_listen;
    cluster.plans[1].peers.insert(4, address);
    (2..=4).for_each(|node| cluster.start(node));
    let write = r#"{"type": "write", "key": 1, "value": 7}"#;
    until("a write succeeds", async || {
        let reply = cluster.ask(cluster.leader().await, write).await;
        (reply["type"] == "write_ok").then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_removed_node_is_no_longer_dialled() {
    let mut cluster = Cluster::new("raft", 1);
    cluster.start(1);
    let removed = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let member = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for (change, node, listener) in [
        ("add-learner", "n2", &removed),
        ("remove", "n2", &removed),
        ("add-learner", "n3", &member),
    ] {
        let address = listener.local_addr().unwrap();
        let body =
            json!({"type": "reconfigure", "change": change, "node": node, "address": address});
        succeed(&cluster, 1, body).await;
    }

    // Both listeners hang up at once. The calls to the member measure the time.
    let (mut to_removed, mut to_member) = (0, 0);
    while to_member < 12 {
        tokio::select! {
            _ = removed.accept() => to_removed += 1,
            _ = member.accept() => to_member += 1,
        }
    }
    assert!(to_removed <= 2, "{to_removed} calls");
}
