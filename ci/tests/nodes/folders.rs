//! Tests a node whose data folder is lost, is an older copy, or does not fit its settings.

use std::path::Path;

use nix::sys::signal::Signal;
use tribunal_histories::Value;

use super::cluster::{Cluster, contents, read, surely, until, write};
use crate::support::json;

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

fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir(to).unwrap();
    for (name, bytes) in contents(from) {
        std::fs::write(to.join(name), bytes).unwrap();
    }
}

/// Starts a node with another folder than its own, next to that one.
fn start_with(cluster: &mut Cluster, node: u8, folder: &str) {
    let own = cluster.data(node);
    cluster.plans[usize::from(node) - 1].data = own.with_file_name(folder);
    cluster.start(node);
    cluster.plans[usize::from(node) - 1].data = own;
}

async fn put(cluster: &Cluster, value: i64) {
    surely(&mut *cluster.client(1, true), &write(1, value)).await;
}

async fn get(cluster: &Cluster) -> Value {
    surely(&mut *cluster.client(1, true), &read(1)).await
}

/// Restores a backup of n2 that lacks a write, which only n1 and n2 have acknowledged. n1 is killed
/// right after that write. A hot backup is taken while n2 runs.
async fn backup_is_refused(system: &str, is_hot: bool) {
    let mut cluster = Cluster::new(system, 3);
    forget_traces(&mut cluster);
    cluster.start(1);
    cluster.start(2);
    put(&cluster, 1).await;

    let backup = cluster.data(2).with_file_name("backup");
    if is_hot {
        cluster.pause(2);
        copy_folder(&cluster.data(2), &backup);
        cluster.signal(2, Signal::SIGCONT);
    } else {
        cluster.kill(2);
        copy_folder(&cluster.data(2), &backup);
        cluster.start(2);
    }
    // After the second write, n1 has heard of the first, even as a follower.
    put(&cluster, 2).await;
    put(&cluster, 3).await;
    cluster.kill(1);
    cluster.kill(2);

    cluster.start(1);
    for _ in 0..3 {
        start_with(&mut cluster, 2, "backup");
        assert_eq!(cluster.exit_code(2), REFUSED);
    }
    assert!(cluster.said(2).contains("the folder is an older copy"));

    // n3 knows nothing, and would be a majority with the backup.
    cluster.kill(1);
    cluster.start(3);
    start_with(&mut cluster, 2, "backup");
    let reason = "n2 waits for n1";
    until(reason, async || {
        cluster.said(3).contains(reason).then_some(())
    })
    .await;

    cluster.kill(2);
    cluster.start(2);
    assert_eq!(get(&cluster).await, Value::Int(3));
}

/// Starts n1 with an empty folder, which n3 would take for its first, and then with its own.
async fn typo_is_forgiven(system: &str) {
    let mut cluster = Cluster::new(system, 3);
    forget_traces(&mut cluster);
    cluster.start(1);
    cluster.start(2);
    put(&cluster, 1).await;
    cluster.kill(1);
    cluster.start(3);
    put(&cluster, 2).await;

    // n3 has learnt of n1's folder from n2.
    cluster.kill(2);
    start_with(&mut cluster, 1, "typo");
    assert_eq!(cluster.exit_code(1), REFUSED);

    cluster.start(1);
    assert_eq!(get(&cluster).await, Value::Int(2));
}

#[tokio::test]
async fn the_folders_of_layout_2_keep_their_data_and_their_ids() {
    let kept = Path::new(env!("CARGO_MANIFEST_DIR"));
    let kept = kept.join("../impls/support/systems/tests/kept/folders-0.7.0");
    let mut cluster = Cluster::new("raft", 2);
    forget_traces(&mut cluster);
    for node in cluster.numbers() {
        copy_folder(&kept.join(format!("n{node}")), &cluster.data(node));
    }

    cluster.start(1);
    start_with(&mut cluster, 2, "empty");
    assert_eq!(cluster.exit_code(2), REFUSED);

    cluster.start(2);
    assert_eq!(get(&cluster).await, Value::Int(7));
}

#[test]
fn seeds_restore_a_backup_and_mistype_a_folder() {
    // Only every eighth seed has these stages, if it has kills.
    let (code, report, stderr) = json(&["simulate", "raft", "--seeds", "1..33"]);
    assert_eq!(code, 0, "{stderr}");

    let properties = report["properties"].as_array().unwrap();
    for name in ["An Old Backup Is Refused", "A Mistyped Folder Is Forgiven"] {
        assert!(properties.iter().any(|it| it["name"] == name), "{name}");
    }
}

mod core_sweeps {
    use super::*;

    #[tokio::test]
    #[ignore = "a sweep: run by .ci/run"]
    async fn a_restored_backup_is_refused_however_often_it_starts() {
        for (system, is_hot) in [("raft", false), ("paxos", true), ("zab", true)] {
            backup_is_refused(system, is_hot).await;
        }
    }

    #[tokio::test]
    #[ignore = "a sweep: run by .ci/run"]
    async fn a_node_returns_with_its_own_folder_after_a_mistyped_one() {
        for system in ["paxos", "zab"] {
            typo_is_forgiven(system).await;
        }
    }

    #[tokio::test]
    #[ignore = "a sweep: run by .ci/run"]
    async fn a_cluster_starts_from_unequal_backups_without_its_files_of_folders() {
        let mut cluster = Cluster::new("raft", 2);
        forget_traces(&mut cluster);
        cluster.start_all();
        put(&cluster, 1).await;
        cluster.kill(2);
        copy_folder(&cluster.data(2), &cluster.data(2).with_file_name("backup"));
        cluster.start(2);
        put(&cluster, 2).await;
        cluster.kill(1);
        cluster.kill(2);

        for folder in [cluster.data(1), cluster.data(2).with_file_name("backup")] {
            std::fs::remove_file(folder.join("folders")).unwrap();
        }
        cluster.start(1);
        start_with(&mut cluster, 2, "backup");
        assert_eq!(get(&cluster).await, Value::Int(2));
    }
}
