//! Tests a node whose data folder is lost, or does not fit its settings.

use super::cluster::{Cluster, until};

/// The exit code of a node that refuses to go on.
const REFUSED: Option<i32> = Some(254);

/// Deletes the folder of a node that is down, and its trace, which could not be continued.
fn lose_folder(cluster: &Cluster, node: u8) {
    std::fs::remove_dir_all(cluster.data(node)).unwrap();
    std::fs::remove_file(cluster.plan(node).trace.as_ref().unwrap()).unwrap();
}

/// Starts a cluster of two nodes, and waits until each has heard from the other.
async fn acquainted(system: &str) -> Cluster {
    let mut cluster = Cluster::new(system, 2);
    cluster.start_all();
    let has_link =
        |node| ["peer connected", "session up"].map(|it| cluster.said(node).contains(it));
    until("both nodes have a link", async || {
        [1, 2]
            .map(has_link)
            .iter()
            .all(|it| it.contains(&true))
            .then_some(())
    })
    .await;
    cluster
}

/// Keeps the cluster from checking traces that a lost folder has interrupted.
fn forget_traces(cluster: &mut Cluster) {
    cluster.plans.iter_mut().for_each(|plan| plan.trace = None);
}

#[tokio::test]
async fn a_node_that_has_lost_its_folder_ends_and_names_the_way_back() {
    // With sessions, only the lower node connects, so the higher node learns of its loss from a
    // greeting.
    for (system, lost, remedy) in [
        ("raft", 1, "add a node with a new number"),
        ("zab", 1, "go on without n1"),
        ("zab", 2, "go on without n2"),
    ] {
        let mut cluster = acquainted(system).await;
        cluster.kill(1);
        cluster.kill(2);
        lose_folder(&cluster, lost);
        forget_traces(&mut cluster);

        cluster.start_all();
        assert_eq!(cluster.exit_code(lost), REFUSED, "{system}");
        let said = cluster.said(lost);
        assert!(
            said.contains("has lost its data") && said.contains(remedy),
            "{said}"
        );
        until("the other node goes on", async || {
            cluster.status(3 - lost).await
        })
        .await;
    }
}

#[tokio::test]
async fn a_node_with_an_empty_folder_reads_nothing_before_it_has_heard_from_a_peer() {
    let transaction = r#"{"type": "txn", "txn": [["r", 1, null]]}"#;
    let plain_read = r#"{"type": "read", "key": 1}"#;
    for (system, setting, read, served) in [
        ("mvcc", None, transaction, "txn_ok"),
        ("two-phase", None, transaction, "txn_ok"),
        ("erasure", Some("--set=keepers=1"), plain_read, "read_ok"),
    ] {
        let mut cluster = Cluster::new(system, 2);
        cluster.arguments.extend(setting);
        cluster.start(1);
        let refusal = cluster.ask(1, read).await;
        let why = refusal["text"].as_str().unwrap_or_default();
        assert!(why.contains("empty folder"), "{refusal:?}");

        cluster.start(2);
        let is_served = async || (cluster.ask(1, read).await["type"] == served).then_some(());
        until("it serves", is_served).await;
    }
}

#[tokio::test]
async fn a_node_refuses_a_setting_with_which_it_would_misread_its_data() {
    let mut cluster = Cluster::new("erasure", 1);
    cluster.start(1);
    let written = cluster
        .ask(1, r#"{"type": "write", "key": 1, "value": "text"}"#)
        .await;
    assert_eq!(written["type"], "write_ok");
    cluster.kill(1);

    cluster.arguments = vec!["--set=parity=3"];
    let refusal = String::from_utf8(cluster.start_in_vain(1).stderr).unwrap();
    assert!(
        refusal.contains("start it with --set parity=2"),
        "{refusal}"
    );

    cluster.arguments = vec!["--set=parity=2", "--set=patience=3"];
    cluster.start(1);
    assert_eq!(
        cluster.ask(1, r#"{"type": "read", "key": 1}"#).await["value"],
        "text"
    );
}

#[tokio::test]
async fn nodes_with_different_quorums_refuse_each_other() {
    let mut cluster = Cluster::new("paxos", 2);
    cluster.start(1);
    cluster.arguments = vec!["--set=quorums=counts:2,1"];
    cluster.start(2);

    let reason = "quorums=counts:2,1, not quorums=majority";
    until(reason, async || {
        cluster.said(1).contains(reason).then_some(())
    })
    .await;
}
