//! Tests the faults that send requests to the cluster, against a fake cluster with scripted
//! responses. Each fault counts only if the status of the nodes shows its effect.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tribunal_nemesis::nemesis::Limits;
use tribunal_nemesis::process::{
    Exit, KillInfo, PauseInfo, ProcessError, ProcessState, ResumeInfo,
};
use tribunal_nemesis::schedule::{FaultWindow, Schedule};
use tribunal_nemesis::{
    Administration, BoxFuture, Cluster, CrashPlace, FaultReport, Leader, Members, Nemesis, Network,
    Node, NodeStatus, Outcome, Processes,
};

use crate::fake_links::InertNetwork;

const NODES: usize = 3;

/// Three nodes of which the first leads.
struct FakeCluster {
    standings: Mutex<BTreeMap<Node, NodeStatus>>,
    /// True if requests take effect.
    obeys: bool,
    /// The time until which no node leads.
    leaderless_until: Mutex<Instant>,
    /// The time for which no node leads after a member was removed.
    leaderless_after: Duration,
    /// Processes that do not run.
    absent: BTreeSet<Node>,
}

impl FakeCluster {
    fn new(obeys: bool) -> FakeCluster {
        let members = Members {
            voters: (1..=NODES as Node).collect(),
            ..Members::default()
        };
        let standing = |node: Node| NodeStatus {
            epoch: 4,
            leads: node == 1,
            compacted: 10,
            members: Some(members.clone()),
            ..NodeStatus::default()
        };
        let standings = (1..=NODES as Node).map(|node| (node, standing(node)));
        FakeCluster {
            standings: Mutex::new(standings.collect()),
            obeys,
            leaderless_until: Mutex::new(Instant::now()),
            leaderless_after: Duration::ZERO,
            absent: BTreeSet::new(),
        }
    }

    /// Changes the reported status if the cluster obeys, and reports success either way.
    fn change(&self, change: impl FnOnce(&mut BTreeMap<Node, NodeStatus>)) -> Result<(), String> {
        if self.obeys {
            change(&mut self.standings.lock().unwrap());
        }
        Ok(())
    }

    fn change_members(
        &self,
        leader: Node,
        change: impl FnOnce(&mut Members),
    ) -> BoxFuture<'_, Result<(), String>> {
        let done = self.change(|standings| {
            let leader = standings.get_mut(&leader).expect("it is asked");
            change(leader.members.as_mut().expect("it has members"));
        });
        Box::pin(async { done })
    }
}

impl Administration for FakeCluster {
    fn standings(&self) -> BoxFuture<'_, BTreeMap<Node, NodeStatus>> {
        let mut standings = self.standings.lock().unwrap().clone();
        if Instant::now() < *self.leaderless_until.lock().unwrap() {
            standings.values_mut().for_each(|said| said.leads = false);
        }
        Box::pin(async { standings })
    }

    fn remove(&self, leader: Node, node: Node) -> BoxFuture<'_, Result<(), String>> {
        *self.leaderless_until.lock().unwrap() = Instant::now() + self.leaderless_after;
        self.change_members(leader, |members| {
            members.voters.remove(&node);
        })
    }

    /// Makes a node a learner first, and a voter at the next request.
    fn add(&self, leader: Node, node: Node) -> BoxFuture<'_, Result<(), String>> {
        self.change_members(leader, |members| {
            if members.learners.remove(&node) {
                members.voters.insert(node);
            } else {
                members.learners.insert(node);
            }
        })
    }

    /// Acts like a leader that has stepped down, and so cannot confirm the transfer.
    fn transfer(&self, leader: Node, to: Node) -> BoxFuture<'_, Result<(), String>> {
        let _ = self.change(|standings| {
            standings.get_mut(&leader).expect("it is asked").leads = false;
            let next = standings.get_mut(&to).expect("it is a node");
            (next.leads, next.epoch) = (true, next.epoch + 1);
        });
        Box::pin(async { Err("the leader stepped down".to_owned()) })
    }

    fn compact(&self, node: Node) -> BoxFuture<'_, Result<(), String>> {
        let done = self.change(|standings| {
            standings.get_mut(&node).expect("it is asked").compacted += 7;
        });
        Box::pin(async { done })
    }
}

impl Cluster for FakeCluster {
    fn nodes(&self) -> Vec<Node> {
        (1..=NODES as Node).collect()
    }
    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        Box::pin(async { Some(Leader { node: 1, epoch: 4 }) })
    }
    fn ready(&self, _: Node) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Ok(()) })
    }
    fn crash_code(&self) -> Option<i32> {
        None
    }
    fn crash_at(&self, _: Node, _: Option<&CrashPlace>) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async { Err("it cannot be asked".to_owned()) })
    }
    fn administration(&self) -> Option<&dyn Administration> {
        Some(self)
    }
    fn processes(&self) -> &dyn Processes {
        self
    }
    fn network(&self) -> &dyn Network {
        &InertNetwork
    }
}

impl Processes for FakeCluster {
    fn state(&self, node: Node) -> ProcessState {
        match self.absent.contains(&node) {
            true => ProcessState::Absent,
            false => ProcessState::Running { pid: node.into() },
        }
    }
    fn kill(&self, node: Node) -> BoxFuture<'_, Result<KillInfo, ProcessError>> {
        Box::pin(async move { Err(ProcessError::Absent { node }) })
    }
    fn restart(&self, node: Node) -> BoxFuture<'_, Result<u32, ProcessError>> {
        Box::pin(async move { Err(ProcessError::Absent { node }) })
    }
    fn expect_exit(&self, node: Node, _: Option<i32>) -> Result<(), ProcessError> {
        Err(ProcessError::Absent { node })
    }
    fn ended(&self, _: Node) -> BoxFuture<'_, Exit> {
        Box::pin(std::future::pending())
    }
    fn pause(&self, node: Node) -> BoxFuture<'_, Result<PauseInfo, ProcessError>> {
        Box::pin(async move { Err(ProcessError::Absent { node }) })
    }
    fn resume(&self, node: Node) -> BoxFuture<'_, Result<ResumeInfo, ProcessError>> {
        Box::pin(async move { Err(ProcessError::Absent { node }) })
    }
}

/// The time for a request that must succeed. Only a failing test waits this long.
const DEADLINE: Duration = Duration::from_secs(60);

/// Runs one fault. Returns its report, and the nemesis for the final heal.
async fn report(cluster: FakeCluster, fault: &str) -> (FaultReport, Nemesis, Arc<FakeCluster>) {
    report_until(Duration::ZERO, cluster, fault).await
}

/// Like `report`, for a cluster that obeys, however long that takes.
async fn report_success(fault: &str) -> (FaultReport, Nemesis, Arc<FakeCluster>) {
    report_until(DEADLINE, FakeCluster::new(true), fault).await
}

/// Like `report`, with time for faults until `end`.
async fn report_until(
    end: Duration,
    cluster: FakeCluster,
    fault: &str,
) -> (FaultReport, Nemesis, Arc<FakeCluster>) {
    let (nemesis, schedule, cluster) = unleashed(cluster, fault);
    let room = FaultWindow { quiet: end, end };
    nemesis.run_within(&schedule, room).await;
    (nemesis.reports().remove(0), nemesis, cluster)
}

fn unleashed(cluster: FakeCluster, fault: &str) -> (Nemesis, Schedule, Arc<FakeCluster>) {
    let text = format!(r#"{{"faults": [{{"at":"1ms","for":"200ms",{fault}}}]}}"#);
    let schedule = Schedule::parse(Path::new("test"), &text, NODES).unwrap();
    let limits = Limits {
        rejoin: match cluster.obeys {
            true => DEADLINE,
            false => Duration::from_millis(500),
        },
        ..Limits::default()
    };
    let cluster = Arc::new(cluster);
    let nemesis = Nemesis::with_limits(cluster.clone(), Instant::now(), |_| {}, limits);
    (nemesis, schedule, cluster)
}

#[tokio::test]
async fn the_leader_confirms_the_removal_and_the_return_of_a_member() {
    let fault = r#""fault":"membership","targets":["n3"]"#;
    let (report, nemesis, cluster) = report_success(fault).await;
    assert_eq!(report.outcome, Outcome::Installed, "{report:?}");
    assert!(report.effective && report.healed, "{report:?}");
    let says = &report.evidence.says;
    assert!(
        says.starts_with(
            "n3 is no longer a member, as committed by n1 in epoch 4; 2 voters remain"
        ),
        "{says}"
    );
    let members = cluster.standings.lock().unwrap()[&1].members.clone();
    assert_eq!(members.unwrap().voters, BTreeSet::from([1, 2, 3]));
    assert!(nemesis.heal_all().await.complete());
}

#[tokio::test]
async fn a_removal_that_takes_effect_late_is_made_good_when_all_is_healed() {
    let fault = r#""fault":"membership","targets":["n3"]"#;
    let (_, nemesis, cluster) = report_success(fault).await;
    let late = cluster.remove(1, 3);
    late.await.unwrap();
    assert!(nemesis.heal_all().await.complete());
    let members = cluster.standings.lock().unwrap()[&1].members.clone();
    assert!(members.unwrap().voters.contains(&3));
}

#[tokio::test]
async fn an_accepted_request_without_a_visible_change_is_not_effective() {
    for fault in [
        r#""fault":"membership","targets":["n3"]"#,
        r#""fault":"transfer","targets":["n3"]"#,
        r#""fault":"compact","targets":["n2"]"#,
    ] {
        let (report, ..) = report(FakeCluster::new(false), fault).await;
        assert_eq!(report.outcome, Outcome::Indeterminate, "{report:?}");
        assert!(!report.effective, "{report:?}");
        assert!(report.reason.is_some(), "{report:?}");
    }
}

#[tokio::test]
async fn a_member_that_the_majority_needs_is_not_removed() {
    let mut cluster = FakeCluster::new(true);
    cluster.absent.insert(2);
    let fault = r#""fault":"membership","targets":["n3"]"#;
    let (report, _, cluster) = report(cluster, fault).await;
    assert_eq!(report.outcome, Outcome::Skipped, "{report:?}");
    let why = "without n3, only 1 of 2 voters would be up";
    assert_eq!(report.reason.as_deref(), Some(why));
    let members = cluster.standings.lock().unwrap()[&1].members.clone();
    assert_eq!(members.unwrap().voters.len(), NODES);
}

#[tokio::test]
async fn a_request_waits_for_a_leader_while_there_is_time() {
    for fault in [
        r#""fault":"membership","targets":["n3"]"#,
        r#""fault":"transfer","targets":["n3"]"#,
    ] {
        let leaderless = || {
            let mut cluster = FakeCluster::new(true);
            *cluster.leaderless_until.get_mut().unwrap() += DEADLINE;
            cluster
        };
        let (report, ..) = report(leaderless(), fault).await;
        assert_eq!(report.outcome, Outcome::Skipped, "{report:?}");
        let why = "no node reports that it leads";
        assert_eq!(report.reason.as_deref(), Some(why));
        let (nemesis, schedule, cluster) = unleashed(leaderless(), fault);
        *cluster.leaderless_until.lock().unwrap() = Instant::now() + Duration::from_millis(300);
        let (quiet, end) = (DEADLINE, DEADLINE);
        nemesis
            .run_within(&schedule, FaultWindow { quiet, end })
            .await;
        let report = nemesis.reports().remove(0);
        assert!(report.effective && report.healed, "{report:?}");
        assert!(report.times.began_ns > 200_000_000, "{report:?}");
    }
}

#[tokio::test]
async fn a_kind_of_fault_is_awaited_until_it_takes_effect() {
    let mut cluster = FakeCluster::new(true);
    *cluster.leaderless_until.get_mut().unwrap() += DEADLINE;
    let fault = r#""fault":"transfer","targets":["n3"]"#;
    let (nemesis, schedule, cluster) = unleashed(cluster, fault);
    let end = Duration::from_secs(60);
    let running = nemesis.clone();
    let running = tokio::spawn(async move {
        running
            .run_within(&schedule, FaultWindow { quiet: end, end })
            .await
    });
    while !nemesis.awaits_effect() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(nemesis.reports().is_empty());
    *cluster.leaderless_until.lock().unwrap() = Instant::now();
    running.await.unwrap();
    assert!(nemesis.reports()[0].effective && !nemesis.awaits_effect());
}

#[tokio::test]
async fn a_removal_counts_even_if_it_is_confirmed_late() {
    let mut cluster = FakeCluster::new(true);
    cluster.leaderless_after = Duration::from_millis(300);
    let fault = r#""fault":"membership","targets":["n3"]"#;
    let (report, ..) = report(cluster, fault).await;
    assert_eq!(report.outcome, Outcome::Installed, "{report:?}");
    assert!(report.effective && report.healed, "{report:?}");
    assert!(report.times.effective_ns > Some(200_000_000), "{report:?}");
}

#[tokio::test]
async fn leadership_moves_to_the_target_or_to_the_node_after_it() {
    for (wanted, target) in [("n3", "n3"), ("n1", "n2")] {
        let fault = format!(r#""fault":"transfer","targets":["{wanted}"]"#);
        let (report, ..) = report_success(&fault).await;
        assert_eq!(report.outcome, Outcome::Installed, "{report:?}");
        assert_eq!(report.targets, [target]);
        let said = format!("n1 led in epoch 4; {target} leads in epoch 5");
        assert!(report.evidence.says.starts_with(&said), "{report:?}");
    }
}

#[tokio::test]
async fn a_compaction_counts_by_where_the_log_begins_afterwards() {
    let fault = r#""fault":"compact","targets":["n2"]"#;
    let (report, ..) = report_success(fault).await;
    assert_eq!(report.outcome, Outcome::Installed, "{report:?}");
    assert!(report.effective && report.healed, "{report:?}");
    let says = "n2 compacted its log up to 17 (before: 10)";
    assert_eq!(report.evidence.says, says);
}

#[tokio::test]
async fn a_member_that_does_not_return_is_left_unhealed() {
    let cluster = FakeCluster::new(false);
    let change = |standings: &mut BTreeMap<Node, NodeStatus>| {
        let leader = standings.get_mut(&1).expect("it leads");
        leader.members.as_mut().expect("it has some").is_changing = true;
    };
    change(&mut cluster.standings.lock().unwrap());
    let (told, nemesis, _) = report(cluster, r#""fault":"membership","targets":["n3"]"#).await;
    assert!(!told.healed, "{told:?}");
    let healing = nemesis.heal_all().await;
    assert!(healing.unhealed[0].starts_with("n3: it is not a voter again"));
}
