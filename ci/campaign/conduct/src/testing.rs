//! A fake run whose three nodes are simulated by a function, for tests on tokio's paused clock.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};
use tribunal_adapter::{
    BoxFuture, Client, ClientError, ClientOptions, CommandLine, Completion, Invocation, NodePlan,
    NodeStatus, System,
};
use tribunal_cluster::outputs::OutputWatch;
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::run_state::RunState;
use tribunal_histories::Value;
use tribunal_nemesis::Node;
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_plan::testing::resolved;
use tribunal_record::machine::{MachineLog, MachineSample, ThreadTimes};

/// A function that gives the response of a node, at a time since the start.
pub type Responder = fn(Node, Duration) -> Completion;

pub type RespondTo = dyn Fn(Node, &Invocation, Duration) -> Completion + Send + Sync;

/// Returns the state of the run, and the folder with its history.
pub fn fake_run(respond: Responder) -> (RunState, TempDir) {
    fake_run_by_key(move |node, _, time| respond(node, time))
}

/// Like `fake_run`, for nodes whose responses also depend on the key.
pub fn fake_run_by_key(
    respond: impl Fn(Node, i64, Duration) -> Completion + Send + Sync + 'static,
) -> (RunState, TempDir) {
    let options = serde_json::json!({ "system": "etcd", "nodes": 3, "seed": 1, "sizes": "small" });
    let plan = resolved(options).unwrap();
    let by_key = move |node, invocation: &Invocation, time| match invocation.key {
        Value::Int(key) => respond(node, key, time),
        _ => unreachable!("registers have numbers"),
    };
    fake_run_of(&plan, Arc::new(by_key))
}

/// Like `fake_run`, for any plan of three nodes. The nodes see the whole request.
pub fn fake_run_of(plan: &Plan, respond: Arc<RespondTo>) -> (RunState, TempDir) {
    let out = tempfile::tempdir().unwrap();
    let folder = RunFolder::create(out.path(), plan).unwrap();

    let unused = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let plans = (1..=3).map(|node| NodePlan {
        node,
        peer_listen: unused,
        client_listen: unused,
        peers: BTreeMap::new(),
        data: folder.node(node),
        cluster: String::new(),
        trace: None,
    });

    let began = Instant::now();
    let run = RunState::new(
        Arc::new(FakeSystem { respond, began }),
        plans.collect(),
        OutputWatch::default(),
        plan,
        &folder,
        &Arc::new(RunProgress::new(began.into_std(), None)),
        began.into_std(),
    );
    (run.unwrap(), out)
}

/// Returns the log of a host on which a thread waits `withheld_ms` for a processor in each of the
/// next thousand seconds.
pub fn busy_host(withheld_ms: u64) -> Mutex<MachineLog> {
    let (began, queued) = (
        Instant::now().into_std(),
        Duration::from_millis(withheld_ms),
    );
    let sample = |second| MachineSample {
        time: began + Duration::from_secs(second)..began + Duration::from_secs(second + 1),
        stalled: Duration::ZERO,
        threads: ThreadTimes {
            running: Duration::from_millis(300),
            queued,
            queued_process_max: queued,
            queued_thread_max: queued,
            ..ThreadTimes::default()
        },
    };
    Mutex::new(MachineLog {
        samples: (0..1000).map(sample).collect(),
        cores: 2,
    })
}

#[derive(Clone)]
struct FakeSystem {
    respond: Arc<RespondTo>,
    began: Instant,
}

impl System for FakeSystem {
    fn name(&self) -> &str {
        "fake"
    }

    fn described_in(&self) -> Option<&Path> {
        Some(Path::new("system.toml"))
    }

    fn command(&self, _: &NodePlan) -> CommandLine {
        unreachable!("no node is started")
    }

    fn status<'a>(&'a self, _: &'a NodePlan) -> BoxFuture<'a, Result<NodeStatus, ClientError>> {
        Box::pin(async { Ok(NodeStatus::default()) })
    }

    fn client(&self, plan: &NodePlan, _: &[NodePlan], _: &ClientOptions) -> Box<dyn Client> {
        Box::new(FakeClient {
            system: self.clone(),
            node: plan.node,
        })
    }
}

struct FakeClient {
    system: FakeSystem,
    node: Node,
}

impl Client for FakeClient {
    fn node(&self) -> Node {
        self.node
    }

    fn invoke<'a>(&'a mut self, invocation: &'a Invocation) -> BoxFuture<'a, Completion> {
        Box::pin(async move {
            let completion =
                (self.system.respond)(self.node, invocation, self.system.began.elapsed());
            // A real timeout takes time, and the run tells it from a refusal by that.
            if completion.is_timeout() {
                sleep(Duration::from_millis(200)).await;
            }
            completion
        })
    }
}
