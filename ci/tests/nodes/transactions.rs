//! Tests transactions of `mvcc` that span requests.

use serde_json::{Value, json};

use super::cluster::{Cluster, until};

async fn begin(cluster: &Cluster) -> Value {
    until("a transaction begins", async || {
        let mut reply = cluster.ask(1, r#"{"type": "begin"}"#).await;
        reply.remove("transaction")
    })
    .await
}

/// Sends a request about the key 1, and returns the reply.
async fn step(cluster: &Cluster, transaction: &Value, kind: &str, value: i64) -> Value {
    let body = json!({"type": kind, "transaction": transaction, "key": 1, "value": value});
    cluster.ask(1, &body.to_string()).await.into()
}

#[tokio::test]
async fn an_open_transaction_keeps_its_snapshot_and_only_the_first_writer_commits() {
    let mut cluster = Cluster::new("mvcc", 1);
    cluster.start(1);
    cluster.leader().await;
    let read = async |cluster: &Cluster, name| step(cluster, name, "read", 0).await["value"].take();
    let [first, second, undone] = [
        begin(&cluster).await,
        begin(&cluster).await,
        begin(&cluster).await,
    ];

    step(&cluster, &undone, "write", 9).await;
    step(&cluster, &undone, "rollback", 0).await;
    assert_eq!(step(&cluster, &undone, "commit", 0).await["code"], 13);

    step(&cluster, &first, "write", 7).await;
    assert_eq!(read(&cluster, &first).await, 7);
    assert_eq!(
        step(&cluster, &first, "commit", 0).await["type"],
        "commit_ok"
    );

    assert_eq!(read(&cluster, &second).await, Value::Null);
    step(&cluster, &second, "write", 8).await;
    assert_eq!(step(&cluster, &second, "commit", 0).await["code"], 30);

    // Even the first transaction after a restart sees the commit.
    cluster.kill(1);
    cluster.start(1);
    let later = begin(&cluster).await;
    assert_eq!(read(&cluster, &later).await, 7);
}
