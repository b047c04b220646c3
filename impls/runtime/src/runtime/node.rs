//! A node from its start to its end.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;
use tribunal_machine::{Clock, NodeId};

use super::clock::OwnClock;
use super::event::Event;
use super::host::Host;
use super::host::led::Order;
use super::journal::{FileSystem, Identity, Log, Settings};
use super::peers::Peers;
use super::port::{self, Desk};
use super::wire::Card;
use super::{NodeError, Options, Ready};
use crate::trace::Recorder;
use crate::untyped::{Config, Memory, Served};

/// The maximum number of inputs that wait for the machine. Then, their senders wait.
const EVENTS_MAX: usize = 1024;

pub(super) struct Node {
    pub(super) ready: Ready,
    host: Host,
    inbox: mpsc::Receiver<Event>,
    recorder: Recorder,
    /// A copy of the data on its disk, if a harness leads it.
    disk: Option<Box<dyn Memory>>,
    /// Its tasks end when the node is dropped.
    _clients: JoinSet<()>,
}

impl Node {
    /// Listens, then recovers, so that a busy address leaves the data unchanged.
    pub(super) async fn start(
        options: Options,
        served: &'static Served,
        config: Config,
        led: Option<&Order>,
    ) -> Result<Node, NodeError> {
        check(&options)?;
        let (node, machine) = (options.node, served.kind);
        let peer_listener = listen("peers", options.peer_listen).await?;
        let client_listener = listen("clients", options.client_listen).await?;
        let identity = Identity::of(machine, &options.cluster, node);
        let settings = Settings {
            checkpoint_bytes: options.checkpoint_bytes,
            mutant: options.mutant,
        };
        let disk = Arc::new(FileSystem);
        let opened = Log::open(
            disk,
            &options.data,
            &identity,
            settings,
            (machine.new_memory)(),
        );
        let journal = opened.map_err(NodeError::Recover)?;
        let ready = Ready {
            peers: peer_listener.local_addr()?,
            clients: client_listener.local_addr()?,
            recovery: journal.recovery.clone(),
        };
        let recorder = match &options.trace {
            Some(path) => Recorder::open(path)?,
            None => Recorder::default(),
        };
        let mut clock = OwnClock::new(machine.clock, options.clock);
        if let Some(Order { turn, .. }) = led {
            clock.set(Clock(turn.clock));
        }
        let disk = led.map(|_| -> Result<_, NodeError> {
            let bytes = journal.memory.durable().write(Vec::new());
            let mut copy = (machine.new_memory)();
            let read = bytes.and_then(|bytes| copy.read_durable(&bytes));
            read.map_err(std::io::Error::other)?;
            Ok(copy)
        });
        let disk = disk.transpose()?;
        let (events, inbox) = mpsc::channel(EVENTS_MAX);
        let card = Card::new(machine, &options.cluster, node, ready.recovery.incarnation);
        let addresses = options.peers.clone();
        let peers = Peers::start(machine, card, addresses, peer_listener, events.clone());
        let trace = recorder.clone();
        let host = Host::start(&options, served, config, journal, clock, peers, trace)?;
        let desk = Desk {
            node,
            served,
            events,
            crashable: options.crashable,
        };
        let mut clients = JoinSet::new();
        clients.spawn(port::serve(desk, client_listener));
        Ok(Node {
            ready,
            host,
            inbox,
            recorder,
            disk,
            _clients: clients,
        })
    }

    /// Follows the orders of a harness, with `first` as the first one.
    pub(super) async fn follow(self, first: Order) -> Result<(), NodeError> {
        match self.disk {
            Some(disk) => self.host.follow(first, disk).await,
            None => Ok(()),
        }
    }

    /// Serves until `stop`, or until the disk fails.
    pub(super) async fn run(self, stop: impl Future<Output = ()>) -> Result<(), NodeError> {
        // Each caller has another type for `stop`. The notification keeps it out of the host's
        // large loop, which is compiled once.
        let stopping = Notify::new();
        let mut running = pin!(self.host.run(self.inbox, &stopping));
        let ended = tokio::select! {
            biased;
            () = stop => {
                stopping.notify_one();
                running.await
            }
            ended = &mut running => ended,
        };
        ended.inspect_err(|error| {
            // The trace itself may have failed, and stderr has the error.
            let _ = self.recorder.crash(&error.to_string());
        })
    }
}

fn check(options: &Options) -> Result<(), NodeError> {
    let node = options.node;
    let why = if node.0 == 0 {
        "nodes are numbered from 1"
    } else if options.peers.contains_key(&node) {
        "it is among its own peers"
    } else if options.peers.contains_key(&NodeId(0)) {
        "peers are numbered from 1"
    } else if let Err(why) = options.spans.check() {
        why
    } else {
        return Ok(());
    };
    Err(NodeError::Options {
        node,
        why: why.to_owned(),
    })
}

async fn listen(whom: &'static str, address: SocketAddr) -> Result<TcpListener, NodeError> {
    let refused = |source| NodeError::Listen {
        whom,
        address,
        source,
    };
    TcpListener::bind(address).await.map_err(refused)
}
