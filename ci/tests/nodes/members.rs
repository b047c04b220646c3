//! A cluster that grows and shrinks, as `docs/reference/systems.md` shows it.

use serde_json::{Value, json};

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
    cluster.arguments = vec!["--join"];
    cluster.start(2);

    let address = cluster.plan(2).peer_listen;
    for (change, node) in [("add-learner", "n2"), ("promote", "n2"), ("remove", "n1")] {
        let body =
            json!({"type": "reconfigure", "change": change, "node": node, "address": address});
        succeed(&cluster, 1, body).await;
    }
    let read = json!({"type": "read", "key": 1});
    assert_eq!(succeed(&cluster, 2, read.clone()).await["value"], 7);

    // It stays a node that has joined, whatever its command line says.
    cluster.kill(1);
    cluster.kill(2);
    cluster.arguments.clear();
    cluster.start(2);
    assert_eq!(succeed(&cluster, 2, read).await["value"], 7);
}
