//! Tests whole faults: each is installed, shown to have taken effect, healed and verified.
//!
//! Node processes are shells that sleep. The links lead to echoing listeners in this process, so
//! that a link and a node can fail separately.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::task::{JoinHandle, JoinSet};
use tribunal_adapter::command::CommandResult;
use tribunal_histories::Value;
use tribunal_nemesis::clock::FakeClock;
use tribunal_nemesis::disk::FaultyDisk;
use tribunal_nemesis::links::{Counters, DrainResult, Link, LinkError, Links, Probe};
use tribunal_nemesis::nemesis::Limits;
use tribunal_nemesis::process::{NodeCommand, NodeSetup, ProcessState, Supervisor};
use tribunal_nemesis::schedule::{FaultWindow, Schedule};
use tribunal_nemesis::{
    BoxFuture, Cluster, CrashPlace, Cut, DamageTargets, DiskCall, Edge, FaultCommand, FaultReport,
    Leader, Nemesis, Network, Node, Notice, Outcome, OwnFault, Processes, Transactions,
};

use crate::fake_links::InertNetwork;

const NODES: usize = 3;
/// The limit for something that must happen. Only a failing test waits this long.
const DEADLINE: Duration = Duration::from_secs(120);

async fn wait_until(mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < DEADLINE, "the condition never held");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

struct TestCluster {
    folder: TempDir,
    supervisor: Supervisor,
    network: Box<dyn Network>,
    leader: Mutex<Option<Leader>>,
    served: AtomicU64,
    /// The transactions that the nodes report, and the time from which they do.
    transactions: Mutex<(Option<Instant>, BTreeMap<Node, Transactions>)>,
    unready: Mutex<Option<Node>>,
    /// The node that does not respond when a crash request is withdrawn.
    deaf: Mutex<Option<Node>>,
    /// The number of checks for pending repairs. Repairs are pending as long as the file `repairs`
    /// exists.
    asked_for_repairs: AtomicU64,
    _listeners: JoinSet<()>,
}

impl Cluster for TestCluster {
    fn nodes(&self) -> Vec<Node> {
        (1..=NODES as Node).collect()
    }

    fn leader(&self) -> BoxFuture<'_, Option<Leader>> {
        Box::pin(async { *self.leader.lock().unwrap() })
    }

    fn may_damage(&self) -> BoxFuture<'_, Result<(), String>> {
        self.asked_for_repairs.fetch_add(1, Ordering::Relaxed);
        let repairs = self.folder.path().join("repairs").exists();
        Box::pin(async move {
            if repairs {
                Err("it repairs".to_owned())
            } else {
                Ok(())
            }
        })
    }

    fn served(&self) -> u64 {
        self.served.load(Ordering::Relaxed)
    }

    fn transactions(&self) -> BoxFuture<'_, BTreeMap<Node, Transactions>> {
        Box::pin(async {
            let (since, said) = self.transactions.lock().unwrap().clone();
            match since.is_some_and(|since| Instant::now() < since) {
                true => BTreeMap::new(),
                false => said,
            }
        })
    }

    fn ready(&self, node: Node) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let data = self.data(node);
            let is_whole =
                || std::fs::read_to_string(data.join("wal")).is_ok_and(|it| it == "whole");
            let log = self.folder.path().join(format!("n{node}.log"));
            let log = std::fs::read_to_string(log).unwrap_or_default();
            match *self.unready.lock().unwrap() == Some(node) {
                true => Err("still asleep".to_owned()),
                false if log.rfind("refused") > log.rfind("opened") => {
                    Err("no file is left".to_owned())
                }
                false if data.exists() && !is_whole() => Err("no data".to_owned()),
                false => Ok(()),
            }
        })
    }

    fn crash_code(&self) -> Option<i32> {
        Some(86)
    }

    /// Asks a node to crash through a file that bears its name.
    fn crash_at(
        &self,
        node: Node,
        place: Option<&CrashPlace>,
    ) -> BoxFuture<'_, Result<(), String>> {
        let asked = self.folder.path().join(format!("crash-n{node}"));
        let place = place.cloned();
        Box::pin(async move {
            let done = match place {
                Some(_) => std::fs::write(asked, ""),
                None if *self.deaf.lock().unwrap() == Some(node) => {
                    return Err("no response in time".to_owned());
                }
                None => std::fs::remove_file(asked),
            };
            done.map_err(|error| error.to_string())
        })
    }

    /// Lets a node sleep. The node wakes up again only from a nap, although every command succeeds.
    fn own_fault<'a>(
        &'a self,
        fault: &'a str,
        nodes: &'a [Node],
        edge: Edge,
    ) -> BoxFuture<'a, Vec<FaultCommand>> {
        match edge {
            Edge::Begin => *self.unready.lock().unwrap() = Some(nodes[0]),
            Edge::End if fault == "nap" => *self.unready.lock().unwrap() = None,
            Edge::End => {}
        }
        let done = CommandResult {
            command: fault.to_owned(),
            is_well: true,
            ended: "ended with 0".to_owned(),
            last: Vec::new(),
        };
        let node = Some(nodes[0]);
        Box::pin(async move { vec![FaultCommand { node, done }] })
    }

    fn damageable(&self, node: Node) -> Option<DamageTargets> {
        Some(DamageTargets {
            folder: self.data(node),
            files: vec!["w*".to_owned()],
        })
    }

    fn processes(&self) -> &dyn Processes {
        &self.supervisor
    }

    fn network(&self) -> &dyn Network {
        &*self.network
    }
}

impl TestCluster {
    /// Returns the path of a node's data.
    fn data(&self, node: Node) -> PathBuf {
        self.folder.path().join(format!("data-n{node}"))
    }
}

async fn echoing(listeners: &mut JoinSet<()>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    listeners.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            connections.spawn(async move {
                let (mut read, mut write) = stream.split();
                let _ = tokio::io::copy(&mut read, &mut write).await;
            });
        }
    });
    address
}

/// Sends a byte again and again, as nodes do with their heartbeats.
fn chatting(listeners: &mut JoinSet<()>, to: SocketAddr) {
    listeners.spawn(async move {
        let mut pace = tokio::time::interval(Duration::from_millis(10));
        loop {
            pace.tick().await;
            let Ok(mut stream) = TcpStream::connect(to).await else {
                continue;
            };
            while stream.write_all(b".").await.is_ok() {
                pace.tick().await;
            }
        }
    });
}

/// Links on which a cut always stops some traffic, however short the cut is and however slow the
/// host. The probe that follows a cut waits for that traffic.
struct BusyLinks(Links);

impl Network for BusyLinks {
    fn cut(&self, link: Link, how: Cut) -> Result<(), LinkError> {
        self.0.cut(link, how)
    }

    fn heal(&self, link: Link, how: Cut) -> Result<(), LinkError> {
        self.0.heal(link, how)
    }

    fn heal_all(&self) {
        self.0.heal_all();
    }

    fn cut_of(&self, link: Link) -> Option<Cut> {
        self.0.cut_of(link)
    }

    fn counters(&self, link: Link) -> Counters {
        self.0.counters(link)
    }

    fn probe(&self, link: Link, limit: Duration) -> BoxFuture<'_, Probe> {
        let has_stopped = |it: Counters| it.bytes_held_now + it.connections_reset > 0;
        Box::pin(async move {
            wait_until(|| self.cut_of(link).is_none() || has_stopped(self.counters(link))).await;
            self.0.probe(link, limit).await
        })
    }

    fn settled(&self, link: Link, limit: Duration) -> BoxFuture<'_, DrainResult> {
        self.0.settled(link, limit)
    }
}

struct Run {
    cluster: Arc<TestCluster>,
    /// The address at which node 1 reaches node 3.
    link: Option<SocketAddr>,
    nemesis: Nemesis,
    notices: UnboundedReceiver<Notice>,
}

async fn run_with(script: &str, painted: bool) -> Run {
    let folder = tempfile::tempdir().unwrap();
    let mut listeners = JoinSet::new();
    let (supervisor, _ends) = Supervisor::new().unwrap();
    let mut addresses = BTreeMap::new();
    for node in 1..=NODES as Node {
        addresses.insert(node, echoing(&mut listeners).await);
        let directory = folder.path().join(format!("clock-n{node}"));
        std::fs::create_dir(&directory).unwrap();
        let clock = script
            .contains("date")
            .then(|| FakeClock::new(&directory).unwrap());
        let home = NodeSetup {
            clock: clock.map(Arc::new),
            disk: script.contains("sync ").then(|| {
                let data = folder.path().join(format!("disk-n{node}"));
                let calls = if script.contains("cat disk") {
                    DiskCall::Read
                } else {
                    DiskCall::Write
                };
                Arc::new(FaultyDisk::new(data, calls))
            }),
            ..NodeSetup::default()
        };
        let command = NodeCommand {
            program: "/bin/sh".into(),
            arguments: vec!["-c".to_owned(), script.to_owned(), format!("n{node}")],
            environment: BTreeMap::new(),
            directory: folder.path().to_owned(),
            log: folder.path().join(format!("n{node}.log")),
        };
        supervisor.start_at(node, command, home).await.unwrap();
    }
    let links = Links::open(&addresses).await.unwrap();
    let link = links.address(1, 3);
    for link in Link::among(&addresses.keys().copied().collect::<Vec<_>>()) {
        chatting(&mut listeners, links.address(link.from, link.to).unwrap());
    }
    let network: Box<dyn Network> = if painted {
        Box::new(InertNetwork)
    } else {
        Box::new(BusyLinks(links))
    };
    let cluster = Arc::new(TestCluster {
        folder,
        supervisor,
        network,
        leader: Mutex::default(),
        served: AtomicU64::default(),
        transactions: Mutex::default(),
        unready: Mutex::default(),
        deaf: Mutex::default(),
        asked_for_repairs: AtomicU64::default(),
        _listeners: listeners,
    });
    let (send, notices) = unbounded_channel();
    let limits = Limits {
        ready: DEADLINE,
        probe: DEADLINE,
        settle: DEADLINE,
        ..Limits::default()
    };
    let sink = move |notice| send.send(notice).unwrap();
    let nemesis = Nemesis::with_limits(cluster.clone(), Instant::now(), sink, limits);
    Run {
        cluster,
        link,
        nemesis,
        notices,
    }
}

async fn run() -> Run {
    run_with("exec sleep 1000", false).await
}

fn schedule(faults: &str) -> Schedule {
    let text = format!("{{\"faults\": [{faults}]}}");
    Schedule::parse(Path::new("test"), &text, NODES).unwrap()
}

impl Run {
    async fn reports(&self, faults: &str) -> Vec<FaultReport> {
        self.nemesis.run(&schedule(faults)).await;
        self.nemesis.reports()
    }

    /// Gives up soon on a node that the test keeps from becoming ready.
    fn with_short_ready_limit(mut self) -> Run {
        let limits = Limits {
            ready: Duration::from_millis(500),
            ..Limits::default()
        };
        self.nemesis = Nemesis::with_limits(self.cluster.clone(), Instant::now(), drop, limits);
        self
    }

    /// Starts faults in the background. They can wait for their events until `room`.
    fn start(&self, faults: &str, room: Duration) -> JoinHandle<()> {
        let (nemesis, schedule) = (self.nemesis.clone(), schedule(faults));
        let (quiet, end) = (room, room);
        tokio::spawn(async move {
            nemesis
                .run_within(&schedule, FaultWindow { quiet, end })
                .await
        })
    }

    /// Waits until the report of a fault meets a condition.
    async fn wait_for_report(&self, id: u64, condition: impl Fn(&FaultReport) -> bool) {
        let is_met = |report: &FaultReport| report.id == id && condition(report);
        wait_until(|| self.nemesis.reports().iter().any(is_met)).await;
    }

    #[cfg(target_os = "linux")]
    async fn wait_for_exit(&self, node: Node) {
        let state = || self.cluster.supervisor.state(node);
        wait_until(|| matches!(state(), ProcessState::Exited { .. })).await;
    }

    /// Waits until the link from node 1 to node 3 holds back this many bytes.
    async fn wait_for_held(&self, bytes: u64) {
        let link = Link { from: 1, to: 3 };
        wait_until(|| self.cluster.network.counters(link).bytes_held_now >= bytes).await;
    }

    /// Ends the faults that [`Run::start`] began, and returns their reports.
    async fn heal(&self, running: JoinHandle<()>) -> Vec<FaultReport> {
        let healing = self.nemesis.heal_all().await;
        assert!(healing.complete(), "{healing:?}");
        running.await.unwrap();
        self.nemesis.reports()
    }

    async fn notice(&mut self) -> Notice {
        tokio::time::timeout(DEADLINE, self.notices.recv())
            .await
            .unwrap()
            .unwrap()
    }

    fn all_run(&self) -> bool {
        let state = |node| self.cluster.supervisor.state(node);
        self.cluster
            .nodes()
            .into_iter()
            .all(|n| matches!(state(n), ProcessState::Running { .. }))
    }
}

fn assert_healed(report: &FaultReport) {
    assert_eq!(report.outcome, Outcome::Installed, "{report:?}");
    assert!(report.effective && report.healed, "{report:?}");
    let times = report.times;
    let all = [
        Some(times.began_ns),
        times.effective_ns,
        times.heal_began_ns,
        times.healed_ns,
    ];
    assert!(
        all.iter().all(Option::is_some) && all.is_sorted(),
        "{times:?}"
    );
}

#[tokio::test]
async fn a_fault_of_ones_own_is_healed_when_the_node_answers_and_not_when_its_command_ends() {
    for (name, heals) in [("nap", true), ("coma", false)] {
        OwnFault::declare(name).unwrap();
        let run = run().await.with_short_ready_limit();
        let fault = format!(r#"{{"at":"0ms","for":"200ms","fault":"{name}","targets":["n2"]}}"#);
        let reports = run.reports(&fault).await;
        assert!(reports[0].effective);
        assert_eq!(reports[0].healed, heals, "{reports:?}");
        if !heals {
            let reason = reports[0].reason.as_deref().unwrap();
            let expected = "n2 does not answer after its heal: still asleep";
            assert_eq!(reason, expected);
        }
    }
}

#[tokio::test]
async fn a_kill_is_effective_by_wait_status_and_healed_when_ready() {
    let mut run = run().await;
    let reports = run
        .reports(r#"{"at":"10ms","for":"200ms","fault":"kill","targets":["n1","n2"]}"#)
        .await;
    assert_healed(&reports[0]);
    assert_eq!(reports[0].targets, ["n1", "n2"]);
    let says = &reports[0].evidence.says;
    assert!(
        says.contains("was killed by SIGKILL") && says.contains("ready again after"),
        "{says}"
    );
    let Value::Map(killed) = &reports[0].evidence.facts["killed"] else {
        panic!()
    };
    assert_eq!(killed.len(), 2);
    assert!(run.all_run());
    let (begin, end) = (run.notice().await, run.notice().await);
    assert_eq!((begin.edge, end.edge), (Edge::Begin, Edge::End));
    assert_eq!(
        begin.value.to_string(),
        r#"{"edge":"begin","targets":["n1","n2"]}"#
    );
    assert!(
        end.value.to_string().contains(r#""outcome":"installed""#),
        "{}",
        end.value
    );
    assert_eq!(end.report, reports[0]);
}

#[tokio::test]
async fn a_terminated_node_ends_as_it_likes() {
    const NODE: &str = "trap 'exit 3' TERM; : > up-$0; while :; do sleep 0.01; done";
    let run_with_traps = async || {
        let run = run_with(NODE, false).await;
        let is_up = |node| {
            run.cluster
                .folder
                .path()
                .join(format!("up-n{node}"))
                .exists()
        };
        wait_until(|| (1..=NODES).all(is_up)).await;
        run
    };
    let run = run_with_traps().await;
    let fault = r#"{"at":"50ms","for":"200ms","fault":"terminate","targets":["n2"]}"#;
    let reports = run.reports(fault).await;
    assert_healed(&reports[0]);
    let says = &reports[0].evidence.says;
    assert!(
        says.contains("exited with code 3") && says.contains("within "),
        "{says}"
    );
    assert!(run.all_run());
    let fault = fault.replace(r#"["n2"]"#, r#""rolling""#);
    let run = run_with_traps().await;
    let reports = run.reports(&fault).await;
    assert_healed(&reports[0]);
    // No node is shut down before the previous node is back.
    let says = &reports[0].evidence.says;
    let at = |text: &str| says.find(text).unwrap_or_else(|| panic!("{text}: {says}"));
    assert!(at("n1 ready again") < at("n2 (pid") && at("n2 ready again") < at("n3 (pid"));
    assert!(run.all_run());
}

/// Keeps a fault in place until it has taken effect and `done` has completed.
async fn hold_fault_during(run: &Run, fault: &str, done: impl AsyncFnOnce()) -> FaultReport {
    let fault = fault.replacen('{', r#"{"at":"0s","for":"1h","#, 1);
    let running = run.start(&fault, Duration::from_secs(7200));
    run.wait_for_report(0, |report| report.effective).await;
    done().await;
    let report = run.heal(running).await.remove(0);
    assert_healed(&report);
    assert!(run.all_run());
    report
}

/// Returns the latest time that a node has written to its file, in hours from now.
#[cfg(target_os = "linux")]
async fn hours_from_now(run: &Run, node: Node) -> i64 {
    let file = run.cluster.folder.path().join(format!("time-n{node}"));
    // Only the second line from now on is certain to be from a `date` that began later.
    std::fs::write(&file, "").unwrap();
    let said = || std::fs::read_to_string(&file).unwrap();
    wait_until(|| said().matches('\n').count() >= 2).await;
    let said: i64 = said().lines().nth(1).unwrap().parse().unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs() as i64;
    (said - now + 1_800).div_euclid(3_600)
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_clock_is_moved_for_its_node_alone_and_right_again() {
    let says = "while :; do date +%s >> time-$0; sleep 0.01; done";
    let mut run = run_with(says, false).await;
    let fault = r#"{"fault":"clock","clock":"jump -18000s","targets":["n2"]}"#;
    let report = hold_fault_during(&run, fault, async || {
        assert_eq!(hours_from_now(&run, 2).await, -5);
        assert_eq!(hours_from_now(&run, 1).await, 0);
    });
    let says = report.await.evidence.says;
    assert!(says.contains("of n2 read a wrong time"), "{says}");
    let begin = run.notice().await.value.to_string();
    assert!(begin.contains(r#""clock":"jump -18000s""#), "{begin}");
    assert_eq!(hours_from_now(&run, 2).await, 0);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_clock_is_moved_by_one_fault_at_a_time() {
    let run = run_with("while :; do date +%s >> time-$0; sleep 0.01; done", false).await;
    let running = run.start(
        r#"{"at":"0s","for":"1h","fault":"clock","clock":"jump +5s","targets":["n2"]},
           {"at":"200ms","for":"1h","fault":"clock","clock":"jump -5s","targets":["n2","n3"]}"#,
        Duration::ZERO,
    );
    run.wait_for_report(0, |report| report.effective).await;
    run.wait_for_report(1, |report| report.effective).await;
    let reports = run.heal(running).await;
    assert_eq!(reports[1].targets, ["n3"]);
    let why = "another fault is changing the clock of n2";
    assert_eq!(reports[1].reason.as_deref(), Some(why));
    assert!(reports.iter().all(|report| report.healed), "{reports:?}");
}

/// A script that writes numbers and syncs each, unless the file exists from an earlier start.
#[cfg(target_os = "linux")]
const SYNCS: &str = r#"
    [ ! -e disk-$0/log ] || exec sleep 1000
    mkdir disk-$0
    while :; do
        echo $((n += 1)) >> disk-$0/log
        sync disk-$0/log || exit 7
        echo $n >> synced-$0
    done"#;

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_power_loss_takes_what_was_not_synced_and_nothing_else() {
    for (fault, said) in [
        (
            r#"{"fault":"power-loss","sync":5,"targets":["n2"]}"#,
            "sync 5",
        ),
        // Data that was written just before the awaited sync is not safe either.
        (
            r#"{"after":{"sync":5},"fault":"power-loss","targets":["n2"]}"#,
            "sync 1",
        ),
    ] {
        loses_what_was_not_synced(fault, said).await;
    }
}

#[cfg(target_os = "linux")]
async fn loses_what_was_not_synced(fault: &str, said: &str) {
    let run = run_with(SYNCS, false).await;
    let says = hold_fault_during(&run, fault, async || {})
        .await
        .evidence
        .says;
    let said = format!("n2 was about to begin {said}; n2: log lost ");
    assert!(says.contains(&said), "{says}");
    let lines = |name: &str| {
        let text = std::fs::read_to_string(run.cluster.folder.path().join(name)).unwrap();
        text.split_terminator('\n')
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let (left, synced) = (lines("disk-n2/log"), lines("synced-n2"));
    assert!(
        left.starts_with(&synced) && synced.len() >= 4,
        "{left:?} {synced:?}"
    );
    // At most a part is left of the next line, which was being synced.
    let next = (synced.len() + 1).to_string();
    assert!(
        left[synced.len()..]
            .iter()
            .all(|line| next.starts_with(&**line)),
        "{left:?}"
    );
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_fault_that_comes_at_a_call_is_there_before_it_is_done() {
    // Writes to other files do not count.
    for (call, written_not_synced) in [(r#"{"sync":9}"#, 1), (r#"{"write":9},"file":"lo*""#, 0)] {
        is_killed_at(call, written_not_synced).await;
    }
}

#[cfg(target_os = "linux")]
async fn is_killed_at(call: &str, written_not_synced: usize) {
    let run = run_with(SYNCS, false).await;
    let kill = format!(r#"{{"after":{call},"for":"9ms","fault":"kill","targets":["n2"]}}"#);
    let kill = schedule(&kill);
    let (quiet, end) = (DEADLINE, DEADLINE);
    run.nemesis
        .run_within(&kill, FaultWindow { quiet, end })
        .await;
    let report = run.nemesis.reports().remove(0);
    assert_healed(&report);
    let folder = run.cluster.folder.path();
    let lines = |name: &str| {
        let text = std::fs::read_to_string(folder.join(name)).unwrap();
        text.lines().count()
    };
    let (written, synced) = (lines("disk-n2/log"), lines("synced-n2"));
    let expected = synced + written_not_synced;
    assert!(synced >= 8 && written == expected, "{written} {synced}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_that_is_paused_at_a_sync_does_nothing_after_it() {
    let mut run = run_with(SYNCS, false).await;
    let file = run.cluster.folder.path().join("synced-n2");
    let synced = move || std::fs::read_to_string(&file).unwrap();
    let before = Arc::new(Mutex::new(String::new()));
    // The sync is held by then, and the node not stopped yet.
    let (look, kept) = (synced.clone(), Arc::clone(&before));
    let sink = move |notice: Notice| {
        if notice.edge == Edge::Begin {
            *kept.lock().unwrap() = look();
        }
    };
    run.nemesis = Nemesis::new(run.cluster.clone(), Instant::now(), sink);
    let pause = r#"{"after":{"sync":9},"fault":"pause","targets":["n2"]}"#;
    hold_fault_during(&run, pause, async || {
        assert_eq!(synced(), *before.lock().unwrap());
    })
    .await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn syncs_fail_or_take_long_for_a_while() {
    let run = run_with(SYNCS, false).await;
    let fault = r#"{"fault":"slow-disk","strength":"700ms","targets":["n2"]}"#;
    let synced = run.cluster.folder.path().join("synced-n2");
    let synced = || std::fs::read_to_string(&synced).map_or(0, |text| text.lines().count());
    let report = hold_fault_during(&run, fault, async || {
        let (began, before) = (Instant::now(), synced());
        // The first of two syncs may have done most of its waiting already.
        wait_until(|| synced() >= before + 2).await;
        assert!(began.elapsed() > Duration::from_millis(300));
    });
    let says = report.await.evidence.says;
    assert!(says.contains(" of n2 delayed"), "{says}");
    let run = run_with(SYNCS, false).await;
    let fault = r#"{"fault":"disk-error","error":"enospc","targets":["n2"]}"#;
    let report = hold_fault_during(&run, fault, async || run.wait_for_exit(2).await);
    let says = report.await.evidence.says;
    assert!(
        says.contains("1 sync of n2 failed; n2 exited with code 7"),
        "{says}"
    );
}

#[cfg(target_os = "linux")]
fn read_in(run: &Run, name: &str) -> String {
    std::fs::read_to_string(run.cluster.folder.path().join(name)).unwrap_or_default()
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_power_loss_spares_a_file_that_was_written_with_o_sync_under_another_name() {
    let script = r#"
        [ ! -e disk-$0/log ] || exec sleep 1000
        mkdir disk-$0
        while :; do
            n=$((n + 1))
            echo $n | dd of=disk-$0/new oflag=sync status=none
            mv disk-$0/new disk-$0/meta
            sync disk-$0
            echo $n >> disk-$0/log
            sync disk-$0/log
        done"#;
    let run = run_with(script, false).await;
    wait_until(|| !read_in(&run, "disk-n2/log").is_empty()).await;

    let fault = r#"{"fault":"power-loss","sync":3,"file":"log","targets":["n2"]}"#;
    let says = hold_fault_during(&run, fault, async || {})
        .await
        .evidence
        .says;

    assert!(says.contains("n2: log lost "), "{says}");
    let synced = read_in(&run, "disk-n2/log").lines().count();
    assert_eq!(read_in(&run, "disk-n2/meta"), format!("{}\n", synced + 1));
}

/// Starts a node that appends to `log` forever. The node runs `before` once, and `after` after each
/// write.
#[cfg(target_os = "linux")]
async fn run_appending(before: &str, after: &str) -> Run {
    let script = format!(
        r#"
        # A script that speaks of a sync gets a disk that can fail.
        [ ! -e disk-$0/log ] || exec sleep 1000
        mkdir disk-$0 && cd disk-$0 && exec python3 -c 'if True:
            import ctypes, mmap, os, time
            log = os.open("log", os.O_RDWR | os.O_CREAT)
            {before}
            while True:
                os.write(log, b"x")
                {after}
                time.sleep(0.005)'"#
    );
    let run = run_with(&script, false).await;
    wait_until(|| !read_in(&run, "disk-n2/log").is_empty()).await;
    run
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_file_with_o_sync_loses_what_a_plain_descriptor_wrote() {
    let run = run_appending(
        r#"os.open("log", os.O_RDWR | os.O_DSYNC)"#,
        r#"os.fsync(os.open(".", 0))"#,
    )
    .await;

    let fault = r#"{"fault":"power-loss","sync":3,"targets":["n2"]}"#;
    let says = hold_fault_during(&run, fault, async || {})
        .await
        .evidence
        .says;
    assert!(says.contains("n2: log lost "), "{says}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_mapped_file_loses_its_writes_or_is_reported_as_untested() {
    let files = r#"[open(name, "wb").write(b"o" * size) for name, size in [("small", 1), ("large", 17 << 20)]]"#;
    let maps = r#"maps = [mmap.mmap(os.open(name, os.O_RDWR), 0) for name in ["small", "large"]]"#;
    let before = format!("{files}; {maps}; maps[0].flush(); maps[0][0] = maps[1][0] = 110");
    let run = run_appending(
        &before,
        r#"os.fsync(log); open("../idle-" + os.getcwd()[-2:], "w").write("x"); time.sleep(1000)"#,
    )
    .await;
    wait_until(|| !read_in(&run, "idle-n2").is_empty()).await;

    let fault = r#"{"fault":"power-loss","sync":0,"targets":["n2"]}"#;
    let reason = hold_fault_during(&run, fault, async || {})
        .await
        .reason
        .unwrap();
    assert!(
        reason.contains("only partly tested: large has more"),
        "{reason}"
    );
    assert_eq!(read_in(&run, "disk-n2/small"), "o");
    assert!(read_in(&run, "disk-n2/large").starts_with("no"));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_sync_of_another_file_or_file_system_saves_nothing() {
    let map = r#"other = os.open("other", os.O_RDWR | os.O_CREAT); os.write(other, b"o"); map = mmap.mmap(other, 1)"#;
    let sync_elsewhere = r#"ctypes.CDLL(None).syncfs(proc); map.flush()"#;
    let run = run_appending(
        &format!(r#"{map}; proc = os.open("/proc", 0)"#),
        sync_elsewhere,
    )
    .await;

    let fault = r#"{"fault":"power-loss","sync":20,"file":"other","targets":["n2"]}"#;
    let report = hold_fault_during(&run, fault, async || {}).await;

    let lost = report.evidence.says.split("log lost ").nth(1);
    let lost = lost.and_then(|text| text.split(' ').next()?.parse::<u64>().ok());
    assert!(lost >= Some(19), "{}", report.evidence.says);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_power_loss_during_a_disk_error_takes_the_data_of_the_failed_syncs() {
    // The script ignores its errors, and writes to `failed` from the third error on.
    let script = r#"
        [ ! -e disk-$0/log ] || exec sleep 1000
        mkdir disk-$0
        while :; do
            echo $((n += 1)) >> disk-$0/log
            if sync disk-$0/log; then
                echo $n >> synced-$0
            elif [ $((errors += 1)) -ge 3 ]; then
                echo >> disk-$0/failed
            fi
        done"#;
    let run = run_with(script, false).await;
    wait_until(|| !read_in(&run, "synced-n2").is_empty()).await;

    let running = run.start(
        r#"{"at":"0s","for":"1h","fault":"disk-error","targets":["n2"]},
           {"after":{"write":1},"file":"failed","for":"1h","fault":"power-loss","targets":["n2"]}"#,
        Duration::from_secs(7200),
    );
    run.wait_for_report(1, |report| report.effective).await;
    let reports = run.heal(running).await;

    assert!(
        reports.iter().all(|it| it.effective && it.healed),
        "{reports:?}"
    );
    assert!(run.all_run());
    assert_eq!(read_in(&run, "disk-n2/log"), read_in(&run, "synced-n2"));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn reads_fail_only_in_the_data_folder() {
    let script = r#"
        mkdir -p disk-$0
        echo data > disk-$0/log
        sync disk-$0/log
        while :; do
            cat disk-$0/log > /dev/null 2>> errors-$0
            cat errors-$0 > /dev/null || exit 7
        done"#;
    let run = run_with(script, false).await;

    let fault = r#"{"fault":"disk-error","call":"read","error":"eio-once","targets":["n2"]}"#;
    let has_failed =
        async || wait_until(|| read_in(&run, "errors-n2").contains("disk-n2/log")).await;
    let says = hold_fault_during(&run, fault, has_failed)
        .await
        .evidence
        .says;

    assert_eq!(says, "1 read of n2 failed");
}

#[tokio::test]
async fn a_node_that_refuses_damaged_files_gets_them_back() {
    let refuses = r#"
        [ -d data-$0 ] || { mkdir data-$0; printf whole > data-$0/wal; }
        [ "$(cat data-$0/wal)" = whole ] || exit 3
        exec sleep 1000"#;
    let run = run_with(refuses, false).await;
    while !run.cluster.data(2).exists() || run.cluster.ready(2).await.is_err() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    // Without spare time, the fault would be skipped if the host stalls for the fault's 200 ms.
    let damage =
        r#"{"at":"10ms","for":"200ms","fault":"damage","damage":"delete","targets":["n2"]}"#;
    run.start(damage, DEADLINE).await.unwrap();
    let reports = run.nemesis.reports();
    assert_healed(&reports[0]);
    let says = &reports[0].evidence.says;
    for part in [
        "n2: wal was deleted",
        "with code 3",
        "got the original back",
    ] {
        assert!(says.contains(part), "{part}: {says}");
    }
    assert!(run.all_run());
}

#[tokio::test]
async fn the_last_fault_waits_while_a_repair_is_under_way() {
    let run = run().await;
    let repairs = run.cluster.folder.path().join("repairs");
    std::fs::write(&repairs, "").unwrap();
    let last = serde_json::from_str(r#"{"fault":"pause","targets":["n2"]}"#).unwrap();
    let nemesis = run.nemesis.clone();
    let striking = tokio::spawn(async move { nemesis.strike_last(&last, 7).await });
    while run.cluster.asked_for_repairs.load(Ordering::Relaxed) < 3 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(run.all_run());
    std::fs::remove_file(repairs).unwrap();
    assert!(striking.await.unwrap() && !run.all_run());
    run.nemesis.heal_all().await;
    assert!(run.all_run());
}

/// A script that exits with a code on request, if it runs as the first node.
const CRASHES: &str = r#"
    [ $0 = n1 ] || exec sleep 1000
    while [ ! -e crash-$0 ]; do sleep 0.01; done
    rm crash-$0
    exit CODE"#;

fn crash_at(targets: &str) -> String {
    format!(
        r#"{{"at":"0s","for":"300ms","fault":"crash-at","crash":{{"after":"send","ordinal":2}},"targets":{targets}}}"#
    )
}

/// A `crash-at` fault without times, which lasts until a node has crashed.
const CRASH_ALL: &str =
    r#"{"fault":"crash-at","crash":{"after":"send","ordinal":2},"targets":"all"}"#;

#[tokio::test]
async fn a_crash_at_a_place_is_effective_by_its_own_exit_code_and_takes_the_others_with_it() {
    let mut run = run_with(&CRASHES.replace("CODE", "86"), false).await;
    let says = hold_fault_during(&run, CRASH_ALL, async || {})
        .await
        .evidence
        .says;
    for part in [
        "n1, n2, n3 asked to crash after send 2",
        "n1 exited with code 86",
        "was killed by SIGKILL",
        "n3 ready again after",
    ] {
        assert!(says.contains(part), "{says}");
    }
    assert!(run.all_run());
    let begin = run.notice().await.value.to_string();
    assert!(
        begin.contains(r#""crash":{"after":"send","ordinal":2}"#),
        "{begin}"
    );
}

#[tokio::test]
async fn the_others_go_after_the_lag_that_was_asked_for() {
    let run = run_with(&CRASHES.replace("CODE", "86"), false).await;
    let place = r#""ordinal":2,"lag":"100ms""#;
    let fault = CRASH_ALL.replace(r#""ordinal":2"#, place);
    let report = hold_fault_during(&run, &fault, async || {}).await;
    let times = report.times;
    let waited = times.effective_ns.unwrap() - times.began_ns;
    assert!(waited >= 100_000_000, "{waited} ns");
    assert!(report.evidence.says.contains("n3 ready again after"));
    assert!(run.all_run());
}

#[tokio::test]
async fn a_crash_that_no_target_reaches_has_no_effect_and_is_forgotten() {
    let run = run().await;
    let reports = run.reports(&crash_at(r#"["n1","n2"]"#)).await;
    let report = &reports[0];
    assert!(!report.effective && report.healed, "{report:?}");
    let reason = report.reason.as_ref().unwrap();
    assert!(
        reason.contains("no target reached send 2 in time"),
        "{reason}"
    );
    assert!(!run.cluster.folder.path().join("crash-n1").exists());
    assert!(run.all_run());
}

#[tokio::test]
async fn a_node_that_misses_the_withdrawal_of_a_crash_is_killed() {
    let run = run().await;
    *run.cluster.deaf.lock().unwrap() = Some(2);
    let reports = run.reports(&crash_at(r#"["n1","n2"]"#)).await;
    let report = &reports[0];
    assert!(!report.effective && report.healed, "{report:?}");
    let reason = report.reason.as_ref().unwrap();
    let why = "n2 was killed, because it might still have crashed: no response in time";
    assert!(reason.contains(why), "{reason}");
    let says = &report.evidence.says;
    assert!(says.contains("was killed by SIGKILL"), "{says}");
    assert!(run.all_run());
}

#[tokio::test]
async fn an_end_of_another_kind_is_not_the_crash_that_was_asked_for() {
    let run = run_with(&CRASHES.replace("CODE", "3"), false).await;
    let running = run.start(
        &crash_at(r#"["n1"]"#).replace("300ms", "1h"),
        Duration::ZERO,
    );
    run.wait_for_report(0, |report| report.reason.is_some())
        .await;
    let reports = run.heal(running).await;
    let report = &reports[0];
    assert!(!report.effective, "{report:?}");
    let reason = report.reason.as_ref().unwrap();
    assert!(
        reason.contains("n1 exited with code 3, which is not"),
        "{reason}"
    );
    assert!(run.all_run());
}

#[tokio::test]
async fn a_pause_is_effective_when_all_threads_stopped_and_healed_when_they_run() {
    let run = run().await;
    let reports = run
        .reports(r#"{"at":"0s","for":"200ms","fault":"pause","targets":"all"}"#)
        .await;
    assert_healed(&reports[0]);
    assert_eq!(reports[0].targets, ["n1", "n2", "n3"]);
    assert_eq!(reports[0].evidence.facts["threads_stopped"], Value::Int(3));
    assert!(run.all_run());
}

#[tokio::test]
async fn a_node_in_a_storm_is_killed_more_than_once_and_comes_back() {
    let run = run().await;
    let storm = r#"{"fault":"restart-storm","targets":["n1","n2"]}"#;
    // After the first kill, two more processes of a node prove a second kill.
    let mut pids = BTreeSet::new();
    let has_two_processes = || {
        if let ProcessState::Running { pid } = run.cluster.supervisor.state(1) {
            pids.insert(pid);
        }
        pids.len() >= 2
    };
    let report = hold_fault_during(&run, storm, async || wait_until(has_two_processes).await).await;
    let Value::Int(kills) = report.evidence.facts["kills"] else {
        panic!("{report:?}");
    };
    assert!(kills > 1 && run.all_run(), "{report:?}");
}

/// A script that repeatedly prints whether it could open a file.
#[cfg(target_os = "linux")]
const OPENS: &str = "while :; do true < /dev/null && echo opened || echo refused; sleep 0.01; done";

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_with_few_files_opens_none_until_it_may_again() {
    let run = run_with(OPENS, false).await;
    let log = run.cluster.folder.path().join("n2.log");
    while std::fs::read(&log).unwrap_or_default().is_empty() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let fault = r#"{"fault":"few-files","targets":["n2"]}"#;
    let says = hold_fault_during(&run, fault, async || {})
        .await
        .evidence
        .says;
    let part = " open files and can open no more; n2 accepted no new connection: no file is left";
    assert!(says.contains(part), "{says}");
    assert_eq!(run.cluster.ready(2).await, Ok(()));
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_node_that_ended_for_lack_of_files_is_not_healed_before_it_is_ready() {
    let run = run_with("while true < /dev/null; do sleep 0.01; done", false).await;
    let run = run.with_short_ready_limit();
    *run.cluster.unready.lock().unwrap() = Some(2);
    let fault = r#"{"at":"0s","for":"1h","fault":"few-files","targets":["n2"]}"#;
    let running = run.start(fault, Duration::ZERO);
    run.wait_for_report(0, |report| report.effective).await;
    run.wait_for_exit(2).await;
    assert!(!run.nemesis.heal_all().await.complete());
    running.await.unwrap();
    let report = &run.nemesis.reports()[0];
    assert!(!report.healed, "{report:?}");
    *run.cluster.unready.lock().unwrap() = None;
    assert!(run.nemesis.heal_all().await.complete());
    assert_healed(&run.nemesis.reports()[0]);
}

#[tokio::test]
async fn a_partition_is_effective_by_held_probes_and_healed_when_all_was_delivered() {
    let mut run = run().await;
    let mut stream = TcpStream::connect(run.link.unwrap()).await.unwrap();
    let faults = r#"{"at":"0s","for":"1h","fault":"partition","shape":"isolate-one","cut":"hold","targets":["n3"]}"#;
    let running = run.start(faults, Duration::ZERO);
    assert_eq!(run.notice().await.edge, Edge::Begin);
    run.wait_for_report(0, |report| report.effective).await;
    stream.write_all(b"held").await.unwrap();
    run.wait_for_held(4).await;
    run.heal(running).await;
    let mut answer = [0; 4];
    stream.read_exact(&mut answer).await.unwrap();
    let report = &run.nemesis.reports()[0];
    assert_healed(report);
    let fact = |name: &str| report.evidence.facts[name].clone();
    assert_eq!(fact("links_cut"), Value::Int(4));
    assert_eq!(fact("probes_stopped"), Value::Int(4));
    assert!(matches!(fact("bytes_held"), Value::Int(4..)));
    assert_eq!(fact("links_carrying"), Value::Int(4));
}

#[tokio::test]
async fn a_reset_partition_resets_probes() {
    let run = run().await;
    let reports = run.reports(r#"{"at":"0s","for":"100ms","fault":"partition","shape":"halves","cut":"reset","targets":["n3"]}"#).await;
    assert_healed(&reports[0]);
    let says = &reports[0].evidence.says;
    assert!(says.starts_with("4 of 4 probes reset"), "{says}");
}

#[tokio::test]
async fn overlapping_partitions_heal_when_no_other_cuts_their_links() {
    let run = run().await;
    let running = run.start(
        r#"{"at":"0s","for":"200ms","fault":"partition","shape":"isolate-one","targets":["n1"]},
           {"at":"50ms","for":"1h","fault":"partition","shape":"isolate-one","targets":["n2"]}"#,
        Duration::ZERO,
    );
    let is_waiting = |report: &FaultReport| report.evidence.facts.contains_key("cut_by_others");
    run.wait_for_report(0, is_waiting).await;
    let reports = run.heal(running).await;
    reports.iter().for_each(assert_healed);
    // Both partitions cut the links between the two nodes.
    let [first, second] = &reports[..] else {
        panic!("{reports:?}")
    };
    let fact = |report: &FaultReport, name: &str| report.evidence.facts[name].clone();
    assert_eq!(fact(first, "links_cut_by_others"), Value::Int(2));
    assert_eq!(
        fact(first, "cut_by_others").to_string(),
        r#"{"fault 1":["n1->n2","n2->n1"]}"#
    );
    let says = &first.evidence.says;
    assert!(
        says.contains("fault 1 (partition) still cuts n1->n2, n2->n1"),
        "{says}"
    );
    assert_eq!(fact(first, "links_carrying"), Value::Int(4));
    assert_eq!(fact(second, "links_carrying"), Value::Int(4));
    assert_eq!(fact(second, "links_cut_by_others"), Value::Int(0));
}

#[tokio::test]
async fn a_partition_under_another_one_is_not_healed_before_its_links_carry() {
    let run = run().await;
    let mut stream = TcpStream::connect(run.link.unwrap()).await.unwrap();
    let nemesis = run.nemesis.clone();
    let faults = r#"{"at":"0s","for":"100ms","fault":"partition","shape":"isolate-one","cut":"hold","targets":["n3"]},
        {"at":"50ms","for":"1h","fault":"partition","shape":"isolate-one","cut":"hold","targets":["n3"]}"#;
    let running = tokio::spawn(async move { nemesis.run(&schedule(faults)).await });
    let still_cut = || {
        let open = run.nemesis.open();
        open.into_iter()
            .find(|open| open.id == 0 && open.evidence.facts.contains_key("cut_by_others"))
    };
    while still_cut().is_none() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    stream.write_all(b"held").await.unwrap();
    let report = still_cut().unwrap();
    assert!(report.effective && !report.healed, "{report:?}");
    assert_eq!(report.times.healed_ns, None);
    let says = &report.evidence.says;
    assert!(says.contains("0 links carry data again"), "{says}");
    assert!(says.contains("fault 1 (partition) still cuts"), "{says}");
    assert!(run.nemesis.heal_all().await.complete());
    running.await.unwrap();
    let mut answer = [0; 4];
    stream.read_exact(&mut answer).await.unwrap();
    let reports = run.nemesis.reports();
    reports.iter().for_each(assert_healed);
    assert!(reports[0].times.healed_ns > reports[1].times.heal_began_ns);
    assert_eq!(reports[0].evidence.facts["links_carrying"], Value::Int(4));
}

#[tokio::test]
async fn a_leader_is_resolved_when_the_fault_is_installed() {
    let run = run().await;
    *run.cluster.leader.lock().unwrap() = Some(Leader { node: 2, epoch: 7 });
    let reports = run
        .reports(
            r#"{"at":"0s","for":"100ms","fault":"kill","targets":"leader"},
               {"at":"0s","for":"100ms","fault":"partition","shape":"isolate-leader","targets":"leader"}"#,
        )
        .await;
    reports.iter().for_each(assert_healed);
    assert!(reports.iter().all(|report| report.targets == ["n2"]));
}

#[tokio::test]
async fn a_fault_waits_for_its_event_and_is_skipped_if_that_never_comes() {
    let mut run = run().await;
    let faults = schedule(
        r#"{"after":{"ok":3},"for":"200ms","fault":"pause","targets":["n1"]},
           {"after":{"leader":"new"},"for":"200ms","fault":"pause","targets":["n3"]},
           {"at":"1ms","for":"200ms","fault":"pause","targets":["n2"]},
           {"at":"2ms","after":{"role":"prepared"},"for":"200ms","fault":"partition","shape":"isolate-one","cut":"hold","targets":["n1"]}"#,
    );
    let (nemesis, room) = (run.nemesis.clone(), Duration::from_secs(2));
    let (quiet, end) = (room, room);
    let over = tokio::spawn(async move {
        nemesis
            .run_within(&faults, FaultWindow { quiet, end })
            .await
    });
    // Nothing is served until another fault is there.
    assert_eq!(run.notice().await.fault, 2);
    run.cluster.served.store(3, Ordering::Relaxed);
    run.cluster.transactions.lock().unwrap().1 = reported_transactions([(0, 0), (0, 1), (0, 0)]);
    over.await.unwrap();
    let reports = run.nemesis.reports();
    assert!(
        reports[0].effective && reports[0].healed,
        "{:?}",
        reports[0]
    );
    assert!(reports[0].times.began_ns > reports[2].times.began_ns);
    assert!(reports[3].effective, "{:?}", reports[3]);
    let event = "a node has prepared a transaction and does not know its outcome";
    assert_eq!(reports[3].evidence.facts["after"], Value::from(event));
    assert_eq!(reports[1].outcome, Outcome::Skipped);
    let why = reports[1].reason.as_deref();
    assert_eq!(why, Some("waited in vain until there is a new leader"));
}

/// Returns the transactions that three nodes report. Each pair has the number that a node
/// coordinates and has not decided, and the number about which it is in doubt.
fn reported_transactions(of_nodes: [(u64, u64); NODES]) -> BTreeMap<Node, Transactions> {
    let of_nodes = of_nodes.map(|(undecided, in_doubt)| Transactions {
        undecided,
        in_doubt: (0..in_doubt).map(|name| (name.to_string(), 1)).collect(),
    });
    (1..).zip(of_nodes).collect()
}

#[tokio::test]
async fn a_coordinator_and_a_prepared_node_are_those_with_most_transactions() {
    let run = run().await;
    run.cluster.transactions.lock().unwrap().1 = reported_transactions([(1, 5), (4, 0), (2, 9)]);
    let reports = run
        .reports(
            r#"{"at":"0s","for":"100ms","fault":"kill","targets":"coordinator"},
               {"at":"0s","for":"100ms","fault":"pause","targets":"prepared"},
               {"at":"0s","for":"100ms","fault":"partition","shape":"isolate-coordinator","targets":"coordinator"}"#,
        )
        .await;
    reports.iter().for_each(assert_healed);
    let targets: Vec<_> = reports.iter().flat_map(|report| &report.targets).collect();
    assert_eq!(targets, ["n2", "n3", "n2"]);
}

#[tokio::test]
async fn a_role_that_no_node_has_yet_is_waited_for() {
    let run = run().await;
    let soon = Instant::now() + Duration::from_millis(100);
    *run.cluster.transactions.lock().unwrap() =
        (Some(soon), reported_transactions([(0, 0), (0, 0), (1, 0)]));
    let reports = run
        .reports(r#"{"at":"0s","for":"1.2s","fault":"kill","targets":"coordinator"}"#)
        .await;
    assert_healed(&reports[0]);
    assert_eq!(reports[0].targets, ["n3"]);
}

#[tokio::test]
async fn a_role_that_a_node_gets_late_is_waited_for_while_there_is_time() {
    let run = run().await;
    let late = Instant::now() + Duration::from_millis(300);
    *run.cluster.transactions.lock().unwrap() =
        (Some(late), reported_transactions([(0, 0), (0, 0), (1, 0)]));
    let faults = schedule(r#"{"at":"0s","for":"200ms","fault":"kill","targets":"coordinator"}"#);
    let end = Duration::from_secs(60);
    run.nemesis
        .run_within(&faults, FaultWindow { quiet: end, end })
        .await;
    let reports = run.nemesis.reports();
    assert_healed(&reports[0]);
    assert_eq!(reports[0].targets, ["n3"]);
    let times = reports[0].times;
    let in_place = times.heal_began_ns.unwrap() - times.began_ns;
    assert!(in_place >= 90_000_000, "{times:?}");
}

#[tokio::test]
async fn a_fault_on_a_role_that_no_node_has_is_skipped() {
    let run = run().await;
    run.cluster.transactions.lock().unwrap().1 = reported_transactions([(0, 0); NODES]);
    let reports = run
        .reports(
            r#"{"at":"0s","for":"100ms","fault":"kill","targets":"coordinator"},
               {"at":"0s","for":"100ms","fault":"pause","targets":"prepared"}"#,
        )
        .await;
    let outcomes: Vec<_> = reports.iter().map(|report| report.outcome).collect();
    assert_eq!(outcomes, [Outcome::Skipped; 2]);
    let reasons: Vec<_> = reports.iter().filter_map(|r| r.reason.as_deref()).collect();
    let expected = [
        "no node reports that it coordinates an open transaction",
        "no node reports that it has prepared a transaction and does not know its outcome",
    ];
    assert_eq!(reasons, expected);
}

#[tokio::test]
async fn a_fault_that_finds_no_target_is_skipped_with_its_reason() {
    let mut run = run().await;
    let reports = run
        .reports(r#"{"at":"0s","for":"100ms","fault":"kill","targets":"leader"}"#)
        .await;
    assert_eq!(reports[0].outcome, Outcome::Skipped);
    assert_eq!(
        reports[0].reason.as_deref(),
        Some("no node reports that it leads")
    );
    assert!(!reports[0].effective && !reports[0].healed);
    assert_eq!(run.notice().await.edge, Edge::Begin);
    let end = run.notice().await.value.to_string();
    assert!(end.contains("no node reports that it leads"), "{end}");
}

#[tokio::test]
async fn a_node_is_under_one_fault_at_a_time() {
    let run = run().await;
    *run.cluster.leader.lock().unwrap() = Some(Leader { node: 1, epoch: 7 });
    let running = run.start(
        r#"{"at":"0s","for":"1h","fault":"pause","targets":"leader"},
               {"at":"100ms","for":"100ms","fault":"kill","targets":["n1"]},
               {"at":"100ms","for":"100ms","fault":"kill","targets":["n1","n2"]}"#,
        Duration::ZERO,
    );
    run.wait_for_report(1, |report| report.reason.is_some())
        .await;
    run.wait_for_report(2, |report| report.healed).await;
    let reports = run.heal(running).await;
    assert_healed(&reports[0]);
    assert_eq!(reports[1].outcome, Outcome::Skipped);
    let reason = reports[1].reason.as_deref();
    assert_eq!(
        reason,
        Some("n1 is under fault 0 (pause); no target was available")
    );
    assert_healed(&reports[2]);
    assert_eq!(reports[2].targets, ["n2"]);
    assert_eq!(
        reports[2].reason.as_deref(),
        Some("n1 is under fault 0 (pause)")
    );
}

#[tokio::test]
async fn a_fault_without_evidence_is_not_effective() {
    let run = run_with("exec sleep 1000", true).await;
    let reports = run
        .reports(
            r#"{"at":"0s","for":"100ms","fault":"partition","shape":"halves","targets":["n1"]}"#,
        )
        .await;
    assert!(!reports[0].effective);
    assert_eq!(reports[0].times.effective_ns, None);
    assert_eq!(
        reports[0].reason.as_deref(),
        Some("4 of 4 links show no sign of the cut")
    );
}

#[tokio::test]
async fn healing_all_ends_what_is_open_and_skips_what_is_not_yet_due() {
    let mut run = run().await;
    let faults = r#"{"at":"0s","for":"1h","fault":"kill","targets":["n1"]},
        {"at":"0s","for":"1h","fault":"pause","targets":["n2"]},
        {"at":"0s","for":"1h","fault":"partition","shape":"halves","targets":["n3"]},
        {"at":"1h","for":"1h","fault":"kill","targets":"all"}"#;
    let nemesis = run.nemesis.clone();
    let running = tokio::spawn(async move { nemesis.run(&schedule(faults)).await });
    while run
        .nemesis
        .open()
        .iter()
        .filter(|open| open.effective)
        .count()
        < 3
    {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(!run.all_run());
    let healing = run.nemesis.heal_all().await;
    assert!(healing.complete(), "{healing:?}");
    running.await.unwrap();
    let reports = run.nemesis.reports();
    reports[..3].iter().for_each(assert_healed);
    assert_eq!(reports[3].outcome, Outcome::Skipped);
    assert_eq!(
        reports[3].reason.as_deref(),
        Some("the load ended before the fault was due")
    );
    assert!(run.all_run() && run.nemesis.open().is_empty());
    for _ in 0..8 {
        run.notice().await;
    }
}

#[tokio::test]
async fn a_node_that_does_not_become_ready_is_not_healed_until_it_is() {
    let run = run().await.with_short_ready_limit();
    *run.cluster.unready.lock().unwrap() = Some(1);
    let faults = r#"{"at":"0s","for":"50ms","fault":"kill","targets":["n1"]}"#;
    let report = &run.reports(faults).await[0];
    assert!(report.effective && !report.healed, "{report:?}");
    let reason = report.reason.as_deref().unwrap();
    assert_eq!(reason, "n1: still asleep after its restart");
    let healing = run.nemesis.heal_all().await;
    assert!(
        healing.unhealed[0].starts_with("n1: still asleep"),
        "{healing:?}"
    );
    *run.cluster.unready.lock().unwrap() = None;
    assert!(run.nemesis.heal_all().await.complete());
    assert!(run.nemesis.reports()[0].healed);
}

#[tokio::test]
async fn a_node_that_ends_after_its_restart_is_not_healed() {
    // The second start finds the file of the first start, and fails.
    let run = run_with("[ -e $0 ] && exit 9; : > $0; exec sleep 1000", false).await;
    while !run.cluster.folder.path().join("n1").exists() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    *run.cluster.unready.lock().unwrap() = Some(1);
    let faults = r#"{"at":"0s","for":"50ms","fault":"kill","targets":["n1"]}"#;
    let report = &run.reports(faults).await[0];
    assert!(report.effective && !report.healed, "{report:?}");
    let reason = report.reason.as_deref().unwrap();
    assert_eq!(reason, "n1: exited with code 9 after its restart");
}

#[tokio::test]
async fn a_node_that_died_of_itself_is_not_killed_again() {
    let run = run_with("exit 0", false).await;
    for node in run.cluster.nodes() {
        while matches!(
            run.cluster.supervisor.state(node),
            ProcessState::Running { .. }
        ) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    let report = &run
        .reports(r#"{"at":"0s","for":"50ms","fault":"kill","targets":["n1"]}"#)
        .await[0];
    assert_eq!(report.outcome, Outcome::Skipped);
    let reason = report.reason.as_deref();
    assert_eq!(
        reason,
        Some("n1 was down: it exited with code 0; no target was available")
    );
    assert!(
        run.nemesis.heal_all().await.complete(),
        "a crash is no fault of the nemesis"
    );
}

mod sweeps {
    use super::*;

    /// Two nodes want a processor all the time, and only one of them gets it.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    #[ignore = "a sweep: run by .ci/run all"]
    async fn a_starved_node_has_little_of_a_processor() {
        let run = run_with(
            "[ $0 != n3 ] || exec sleep 1000; while :; do :; done",
            false,
        )
        .await;
        let processes = run.cluster.processes();
        let starve = r#"{"fault":"starve","strength":"10%","targets":["n1"]}"#;
        let mut used = [Duration::ZERO; 2];
        // On a busy host, it takes longer until there is enough processor time to compare.
        let report = hold_fault_during(&run, starve, async || {
            let before = [1, 2].map(|node| processes.cpu_time(node).unwrap());
            wait_until(|| {
                used = [1, 2]
                    .map(|node| processes.cpu_time(node).unwrap() - before[node as usize - 1]);
                used[1] >= Duration::from_millis(500)
            })
            .await;
        });
        let report = report.await;
        assert!(
            2 * used[0] < used[1] && run.all_run(),
            "{used:?} {report:?}"
        );
        assert!(report.evidence.facts.contains_key("n1_cpu_ms"));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    #[ignore = "a sweep: run by .ci/run all"]
    async fn files_on_a_full_disk_grow_no_longer_and_all_others_do() {
        let run = run_with(SYNCS, false).await;
        let length = |name: &str| {
            let about = std::fs::metadata(run.cluster.folder.path().join(name));
            about.map_or(0, |about| about.len())
        };
        // The node has to write before its disk is full.
        wait_until(|| length("disk-n2/log") > 0 && length("synced-n2") > 0).await;
        let fault = r#"{"fault":"full-disk","targets":["n2"]}"#;
        let says = hold_fault_during(&run, fault, async || {
            let before = ["disk-n2/log", "synced-n2"].map(length);
            wait_until(|| length("synced-n2") > before[1]).await;
            assert_eq!(length("disk-n2/log"), before[0]);
        });
        let says = says.await.evidence.says;
        assert!(says.contains(" of n2 failed"), "{says}");
        let run = run_with(SYNCS, false).await;
        let fault = r#"{"fault":"disk-error","error":"eio-once","call":"write","targets":["n2"]}"#;
        let says = hold_fault_during(&run, fault, async || {})
            .await
            .evidence
            .says;
        assert!(says.contains("1 write of n2 failed"), "{says}");
        let run = run_with(SYNCS, false).await;
        let fault = r#"{"after":{"write":5},"fault":"power-loss","targets":["n2"]}"#;
        let says = hold_fault_during(&run, fault, async || {})
            .await
            .evidence
            .says;
        assert!(
            says.contains("n2 was about to write; n2: log lost "),
            "{says}"
        );
    }
}

#[tokio::test]
async fn a_node_is_down_until_it_is_ready_and_a_second_kill_waits_for_that() {
    let run = run().await;
    let asked = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&asked);
    run.nemesis.set_contract(move |faults| {
        counted.fetch_add(1, Ordering::Relaxed);
        faults.len() <= 1
    });

    *run.cluster.unready.lock().unwrap() = Some(1);
    let first = run.start(
        r#"{"at":"0s","for":"1ms","fault":"kill","targets":["n1"]}"#,
        DEADLINE,
    );
    wait_until(|| run.nemesis.unready_nodes() == [1]).await;
    let second = schedule(r#"{"at":"0s","for":"1ms","fault":"kill","targets":["n2"]}"#);
    let second = &second.faults[0];

    let impatient = run.nemesis.begin(second.clone(), 1, Duration::ZERO);
    impatient.await_end().await;
    let report = run.nemesis.report(1).unwrap();
    assert_eq!(report.outcome, Outcome::Skipped);
    assert!(
        report
            .reason
            .unwrap()
            .contains("the kill of n1 was not over")
    );

    let patient = run.nemesis.begin(second.clone(), 2, DEADLINE);
    wait_until(|| asked.load(Ordering::Relaxed) > 3).await;
    assert_eq!(run.nemesis.report(2), None);

    *run.cluster.unready.lock().unwrap() = None;
    patient.await_end().await;
    assert!(run.heal(first).await[2].effective);
}

#[tokio::test]
async fn a_node_that_was_too_late_for_its_heal_is_down_only_until_it_answers() {
    let run = run().await.with_short_ready_limit();
    run.nemesis.set_contract(|faults| faults.len() <= 1);
    let kill = async |node: &str, id: u64| {
        let text = format!(r#"{{"at":"0s","for":"1ms","fault":"kill","targets":["{node}"]}}"#);
        let fault = schedule(&text).faults.remove(0);
        let held = run.nemesis.begin(fault, id, Duration::ZERO);
        held.await_end().await;
        run.nemesis.report(id).unwrap()
    };

    *run.cluster.unready.lock().unwrap() = Some(1);
    assert!(!kill("n1", 0).await.healed);
    assert_eq!(kill("n2", 1).await.outcome, Outcome::Skipped);

    *run.cluster.unready.lock().unwrap() = None;
    assert!(kill("n2", 2).await.effective);
}
