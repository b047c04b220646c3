//! The probe on two real nodes, with sockets and journals.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, yield_now};
use tribunal_own::{Node, NodeId, Protocol};
use tribunal_runtime::client::Connection;
use tribunal_runtime::runtime::{CHECKPOINT_BYTES, ClockOptions, Options, ReadyNode, run};
use tribunal_runtime::service::Body;
use tribunal_runtime::systems::ServerMachine;
use tribunal_runtime::trace::NodeConfig;

use super::probe::{FAR_TICKS, Probe, Sighting, has_seen, note_answer, take_sightings};

/// The time limit for the slowest host. The test usually takes less than a second.
const LIMIT: Duration = Duration::from_secs(120);

/// Asks both nodes, and then again after each has restarted: n1 from its journal, and n2 from a
/// checkpoint.
pub fn on_real_nodes() -> BTreeSet<Sighting> {
    with_real_nodes(async |relays, folder| {
        for _ in 0..2 {
            let one = start::<Probe>(NodeId(1), relays, folder).await;
            let two = start::<Probe>(NodeId(2), relays, folder).await;
            one.ask_until_answered().await;
            two.ask_until_answered().await;
            while !has_seen(Sighting::TimerExpired) {
                yield_now().await;
            }
            one.stop().await;
            two.stop().await;
        }
    });
    take_sightings()
}

/// Runs a script with the addresses and the folder for two nodes.
pub fn with_real_nodes(script: impl AsyncFnOnce(&[Relay; 2], &Path)) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().unwrap();
    let folder = tempfile::tempdir().unwrap();

    let ended = runtime.block_on(async {
        let relays = [Relay::open().await, Relay::open().await];
        tokio::time::timeout(LIMIT, script(&relays, folder.path())).await
    });
    ended.expect("the nodes get through the script");
}

/// A fixed address for a node, which gets another port at each start.
pub struct Relay {
    address: SocketAddr,
    target: watch::Sender<Option<SocketAddr>>,
}

impl Relay {
    async fn open() -> Relay {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (target, mut current) = watch::channel(None);
        tokio::spawn(async move {
            while let Ok((mut near, _)) = listener.accept().await {
                let Some(target) = *current.borrow_and_update() else {
                    continue;
                };
                let mut later = current.clone();
                tokio::spawn(async move {
                    let mut far = TcpStream::connect(target).await.ok()?;
                    tokio::select! {
                        _ = tokio::io::copy_bidirectional(&mut near, &mut far) => Some(()),
                        _ = later.changed() => None,
                    }
                });
            }
        });
        Relay { address, target }
    }

    /// Closes the relay's connections. The nodes open new ones.
    pub fn cut(&self) {
        self.target.send_modify(|_| {});
    }
}

pub struct RunningNode {
    id: NodeId,
    clients: SocketAddr,
    stop: oneshot::Sender<()>,
    ended: JoinHandle<()>,
}

pub async fn start<P: Protocol>(id: NodeId, relays: &[Relay; 2], folder: &Path) -> RunningNode {
    let relay_of = |node: NodeId| &relays[usize::from(node.0) - 1];
    let peer = NodeId(3 - id.0);
    let config = NodeConfig {
        node: id,
        peers: [peer].into(),
        bug: None,
        compaction: Default::default(),
        settings: Default::default(),
    };
    let options = options(&config, relay_of(peer).address, folder);
    let setup = Node::<P>::config(&config).unwrap();

    let (stop, stopped) = oneshot::channel();
    let (announce, announced) = oneshot::channel();
    let ended = tokio::spawn(async move {
        let ready = |ready: &ReadyNode| announce.send(ready.clone()).unwrap();
        let stopped = async { _ = stopped.await };
        run::<Node<P>>(options, setup, ready, stopped)
            .await
            .unwrap();
    });

    let ReadyNode { peers, clients, .. } = announced.await.unwrap();
    relay_of(id).target.send_replace(Some(peers));
    RunningNode {
        id,
        clients,
        stop,
        ended,
    }
}

fn options(config: &NodeConfig, peer: SocketAddr, folder: &Path) -> Options {
    let any_port = "127.0.0.1:0".parse().unwrap();
    let is_first = config.node == NodeId(1);
    Options {
        node: config.node,
        cluster: "probes".into(),
        peer_listen: any_port,
        client_listen: any_port,
        peers: BTreeMap::from_iter(config.peers.iter().map(|id| (*id, peer))),
        data: folder.join(config.node.to_string()),
        spans: Default::default(),
        seed: 1,
        checkpoint_bytes: if is_first { CHECKPOINT_BYTES } else { 1 },
        disk: Default::default(),
        crashable: false,
        // Offset the clock, as on a host that was started earlier.
        clock: ClockOptions {
            offset_ms: if is_first {
                1_000 * FAR_TICKS as i64
            } else {
                0
            },
            ..ClockOptions::default()
        },
        trace: None,
        bug: None,
        compaction: config.compaction,
        settings: config.settings.clone(),
        mutant: None,
    }
}

impl RunningNode {
    /// Repeats a request until it is answered. A node refuses until it has a session.
    async fn ask_until_answered(&self) {
        let mut connection = Connection::open(self.clients).await.unwrap();
        let ask = Body::from_iter([("type".to_owned(), "ask".into())]);
        loop {
            let reply = connection.ask(&self.id.to_string(), ask.clone()).await;
            if let Some(number) = reply.ok().and_then(|body| body.get("value")?.as_u64()) {
                return note_answer(number);
            }
        }
    }

    pub async fn stop(self) {
        self.stop.send(()).unwrap();
        self.ended.await.unwrap();
    }
}
