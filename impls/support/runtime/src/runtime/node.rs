//! Starts a server node, for `tribunal node`: opens its ports and its data folder, and connects the
//! state machine to peers and clients.
//!
//! The configuration passes through three forms:
//!
//! 1. `Options` is the whole command line, with addresses, folders and timers.
//! 2. `NodeConfig` is the part that the state machine depends on: the node's name, its peers, its
//!    settings and its seeded bug.
//! 3. `DynConfig` is the protocol's own `Config`, built from that, with its type erased.
//!
//! A *scripted* node repeats a path of the model checker. It takes each input from a harness, which
//! also sets its clock.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;
use tribunal_machine::folders::FolderGuard;
use tribunal_machine::{Clock, NodeId};

use super::accept::BoxTask;
use super::client_server::{self, ClientServer};
use super::clock::NodeClock;
use super::directory::KnownMembers;
use super::event::HostEvent;
use super::folders::KnownFolders;
use super::founders::{Claimed, Members};
use super::host::scripted::{ScriptedInput, ScriptedOrder};
use super::host::{MachineHost, Recovered};
use super::journal::{DynJournal, FileSystem, Identity, JournalSettings};
use super::peers::{LinkSettings, PeerLinks};
use super::stored_settings::StoredSettings;
use super::wire::PeerIdentity;
use super::{NodeError, Options, ReadyNode};
use crate::trace::{NodeConfig, Recorder};
use crate::untyped::{DynConfig, DynDurable, ServiceType};

/// The maximum number of inputs that wait for the state machine. Beyond that, their senders wait.
const EVENTS_MAX: usize = 1024;

/// The source of the configuration of a node's state machine.
pub(crate) enum Setup {
    /// The caller has built the configuration, and is responsible for the members in it.
    Fixed(DynConfig),
    /// The configuration depends on the cluster's *founders*: the nodes on the first command line.
    /// The node stores them in its data folder, so that a later command line cannot change the
    /// quorums.
    Founded(Founding),
}

/// The data with which a node is configured once its founders are known.
pub(crate) struct Founding {
    /// The members according to the current command line.
    pub claimed: Claimed,
    /// The settings that the stored data depends on.
    pub settings: StoredSettings,
    /// The protection against a node that has lost its data folder.
    pub guard: FolderGuard,
    pub configure: Box<Configure>,
}

/// Builds both forms of the configuration for a node with these founders.
type Configure = dyn FnOnce(&BTreeSet<NodeId>) -> Result<(NodeConfig, DynConfig), String> + Send;

impl Setup {
    /// Returns both forms of the configuration, and the facts about the cluster that the links
    /// need. `durable` is the state that was recovered from the journal.
    fn resolve(
        self,
        options: &Options,
        journal: &DynJournal,
        durable: &dyn DynDurable,
    ) -> Result<(NodeConfig, DynConfig, LinkSettings), NodeError> {
        let founding = match self {
            Setup::Fixed(config) => {
                let (known_members, known_folders) = (None, None);
                let links = LinkSettings::new(options, known_members, known_folders);
                return Ok((options.node_config(), config, links));
            }
            Setup::Founded(founding) => founding,
        };

        // The *roster* is the protocol's record, in its log, of the nodes that were added later.
        let (node, roster) = (options.node, durable.roster());
        let members = Members::open(journal, &founding.claimed, roster.as_ref())?;
        let configured = (founding.configure)(&members.founders);
        let (node_config, config) = configured.map_err(|why| NodeError::Options { node, why })?;

        // Store the settings, or fail if the folder's data was written with other ones.
        founding.settings.settle(journal, node)?;
        let has_peers = !options.peers.is_empty();
        // Nodes remember each other's data folders, to notice one that has lost data.
        let folders =
            KnownFolders::open(journal, node, has_peers, founding.guard, founding.settings)?;
        // The links need to follow the members only if those can change.
        let known_members = founding
            .claimed
            .can_change
            .then(|| KnownMembers::new(members, roster));
        Ok((
            node_config,
            config,
            LinkSettings::new(options, known_members, Some(folders)),
        ))
    }
}

/// A node that has recovered and listens. Its state machine gets inputs once `run` or `follow` is
/// called.
pub(super) struct ServerNode {
    /// The node's addresses, and the outcome of its recovery.
    pub(super) ready: ReadyNode,
    /// The task that owns the state machine and feeds it inputs.
    host: MachineHost,
    inbox: mpsc::Receiver<HostEvent>,
    recorder: Recorder,
    /// A copy of the data on the node's disk. Only a scripted node has it, to report its hash after
    /// each step.
    disk: Option<Box<dyn DynDurable>>,
    /// The task that serves clients. It ends when the node is dropped.
    _clients: JoinSet<()>,
}

impl ServerNode {
    /// Starts a node of the protocol that `service` describes. Only a scripted node has a `script`:
    /// its first input, with the time and the random choices for its start.
    pub(super) async fn start(
        options: Options,
        service: &'static ServiceType,
        setup: Setup,
        script: Option<&ScriptedOrder>,
    ) -> Result<ServerNode, NodeError> {
        check_options(&options)?;
        // `machine` describes the type of the state machine, and has its functions without types.
        let (node, machine) = (options.node, service.kind);

        // Listen before the recovery, so that a busy address leaves the data unchanged.
        let peer_listener = listen("peers", options.peer_listen).await?;
        let client_listener = listen("clients", options.client_listen).await?;

        // Recover the durable state, and derive the configuration.
        let identity = Identity::with_kind(machine, &options.cluster, node);
        let settings = JournalSettings {
            checkpoint_bytes: options.checkpoint_bytes,
            mutant: options.mutant,
        };
        let file_system = Arc::new(FileSystem);
        let opened = DynJournal::open(file_system, &options.data, &identity, settings, machine);
        let (journal, durable) = opened.map_err(NodeError::Recover)?;
        let (node_config, config, links) = setup.resolve(&options, &journal, &*durable)?;
        let ready = ReadyNode {
            peers: peer_listener.local_addr()?,
            clients: client_listener.local_addr()?,
            recovery: journal.recovery.clone(),
        };

        // The recorder writes the node's inputs and outputs to a trace, if one is wanted.
        let recorder = match &options.trace {
            Some(path) => Recorder::open(path)?,
            None => Recorder::default(),
        };
        let clock = NodeClock {
            uses: machine.clock,
            options: options.clock,
            // A scripted node's clock stands still at the time that the script gives.
            frozen: script.map(|script| Clock(script.input.turn.clock)),
        };
        // A scripted node keeps its own copy of the durable state, made by encoding and decoding
        // it.
        let mut disk = script.map(|_| (machine.new_memory)());
        if let Some(copy) = &mut disk {
            let bytes = durable.durable().write(Vec::new());
            let read = bytes.and_then(|bytes| copy.read_durable(&bytes));
            read.map_err(std::io::Error::other)?;
        }

        // Start the links to the peers, and then the state machine.
        let (events, inbox) = mpsc::channel(EVENTS_MAX);
        let own = PeerIdentity::new(machine, &options.cluster, node, ready.recovery.incarnation);
        let peers = PeerLinks::start(machine, own, links, peer_listener, events.clone());
        let first_greetings = peers.await_first_greetings();
        let recovered = Recovered {
            journal,
            durable,
            node_config,
            config,
            // If the state machine makes random choices as it starts, a script dictates their
            // results.
            chosen: script.map(|script| script.chosen.clone()),
        };
        let host =
            MachineHost::start(&options, service, recovered, clock, peers, recorder.clone())?;

        // Serve clients.
        let server = ClientServer {
            node,
            served: service,
            events,
            crashable: options.crashable,
        };
        let mut clients = JoinSet::new();
        let serve_clients: BoxTask = Box::pin(async move {
            first_greetings.await;
            client_server::serve(server, client_listener).await;
        });
        clients.spawn(serve_clients);
        Ok(ServerNode {
            ready,
            host,
            inbox,
            recorder,
            disk,
            _clients: clients,
        })
    }

    /// Runs the node on inputs from a harness, beginning with `first`.
    pub(super) async fn follow(self, first: ScriptedInput) -> Result<(), NodeError> {
        // Only a node that was started with a script has `disk`. Any other has nothing to follow.
        match self.disk {
            Some(disk) => self.host.follow(first, disk).await,
            None => Ok(()),
        }
    }

    /// Runs the node on inputs from peers, clients and timers, until `stop` completes or it fails.
    pub(super) async fn run(self, stop: impl Future<Output = ()>) -> Result<(), NodeError> {
        // Each caller has another type for `stop`. If the host's large loop took it, that loop
        // would be compiled for each of them. So pass the signal on through a `Notify`.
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
            // Ignore a failure here: the trace itself may be what failed, and stderr has the error.
            let _ = self.recorder.crash(&error.to_string());
        })
    }
}

fn check_options(options: &Options) -> Result<(), NodeError> {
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
    let why = why.to_owned();
    Err(NodeError::Options { node, why })
}

async fn listen(whom: &'static str, address: SocketAddr) -> Result<TcpListener, NodeError> {
    let refused = |source| NodeError::Listen {
        whom,
        address,
        source,
    };
    TcpListener::bind(address).await.map_err(refused)
}
