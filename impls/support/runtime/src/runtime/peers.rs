//! A server's TCP links to the other nodes.
//!
//! Each direction of a link has its own connection, which the sender opens:
//!
//! 1. The sender `dial`s, and sends a *greeting*. That has a *hello*, with its name, cluster and
//!    number of starts. It may also have its cluster's members, and its record of data folders.
//! 2. The receiver checks the greeting (`admit`), and replies with a *welcome* or a refusal.
//! 3. The sender writes messages until the connection breaks, and then dials again. Between them, it
//!    announces its writes (`announcer.rs`).
//!
//! Messages wait in a queue of limited size, an `Outbox`, and are lost beyond it or if the
//! connection breaks. This is all that [`Channel::Unordered`] promises. Two modules build more on
//! it. `reliable.rs` resends lost messages. `sessions.rs` provides [`Channel::Fifo`]: it pairs the
//! two connections into a *session*, which delivers in order, and whose start and end the state
//! machine learns of.
//!
//! | part of this file | role |
//! |---|---|
//! | `PeerLinks` | the handle through which the node's main loop, the *host*, sends messages |
//! | `PeerHub` | the state that the tasks of all links share |
//! | `dial_forever`, `OutLink` | the sending side: a task for each peer, and its connection |
//! | `serve_peer`, `InLink` | the receiving side: a task for each incoming connection, which passes messages to the host |
//!
//! [`Channel::Unordered`]: tribunal_machine::Channel::Unordered
//! [`Channel::Fifo`]: tribunal_machine::Channel::Fifo
//!
//! A connection whose packets are not acknowledged is closed. TCP would keep it, and double the
//! pause between its attempts: after a partition of 30 s, it can stay silent for as long again.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tribunal_machine::NodeId;
use tribunal_machine::assumptions::Links;
use tribunal_machine::folders::{FolderId, Loss};
use tribunal_machine::machine::Members;
use tribunal_machine::roster::Roster;

use super::accept::{self, BoxTask};
use super::announcer::Announcer;
use super::directory::{Directory, KnownMembers, PeerQueues};
use super::event::HostEvent;
use super::folders::{KnownFolders, Mismatch, describe_loss, lost_folder_error};
use super::framing::{self, FrameError, FrameKind};
use super::incarnations::PeerIncarnations;
use super::outbox::{Outbox, WhenFull};
use super::sessions::{self, SessionOffer};
use super::wire::{Greeting, HelloReply, PeerIdentity, SessionName};
use super::{NodeError, Options};
use crate::service::{Body, Refusal};
use crate::untyped::MachineType;

/// The pause before connecting again. It is short, because a healed link is useful only from its
/// first message.
pub(super) const REDIAL: Duration = Duration::from_millis(25);

/// The pause after a refusal, whose reason does not disappear by itself.
pub(super) const REDIAL_REFUSED: Duration = Duration::from_secs(2);

/// The interval of keepalive probes, which detect that an idle connection has gone silent.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// The number of election timeouts of silence after which a connection is closed.
const SILENT_ELECTIONS: u32 = 4;
/// The shortest such silence, which leaves TCP time for a few attempts of its own.
const SILENCE_MIN: Duration = Duration::from_secs(2);

/// The longest time for which clients wait for the first greetings. A peer that is up and reachable
/// dials ten times in it.
const FIRST_GREETINGS_LIMIT: Duration = REDIAL.saturating_mul(10);

pub(super) struct LinkSettings {
    /// The peers on the command line.
    addresses: BTreeMap<NodeId, SocketAddr>,
    /// The cluster's members; `None` if they never change.
    members: Option<KnownMembers>,
    folders: Option<KnownFolders>,
    /// The time without any sign of life after which a connection, or an attempt at one, is given
    /// up.
    silence_max: Duration,
}

impl LinkSettings {
    pub(super) fn new(
        options: &Options,
        members: Option<KnownMembers>,
        folders: Option<KnownFolders>,
    ) -> Self {
        let silence = options.spans.election.saturating_mul(SILENT_ELECTIONS);
        LinkSettings {
            addresses: options.peers.clone(),
            members,
            folders,
            silence_max: silence.max(SILENCE_MIN),
        }
    }
}

/// The state that all link tasks of a node share.
pub(super) struct PeerHub {
    pub(super) identity: PeerIdentity,
    /// The host's inbox.
    pub(super) events: mpsc::Sender<HostEvent>,
    /// Decodes the protocol's messages.
    machine: &'static MachineType,
    /// The kind of links that the protocol assumes.
    links: Links,
    /// The peers' addresses and queues. If the members can change, it grows while the node runs.
    directory: Directory,
    silence_max: Duration,
    /// The highest incarnation of each peer: the number of times that the peer has started.
    incarnations: PeerIncarnations,
    /// The record of each node's data folder, which shows if a node returns without its data.
    /// `None` if the library's caller is responsible for the members.
    folders: Option<KnownFolders>,
    /// The peers on the command line that have not greeted this node yet.
    unheard: watch::Sender<BTreeSet<NodeId>>,
    /// The reason for which each peer was last refused. A peer keeps retrying, but each reason is
    /// logged only once.
    refusals: Mutex<BTreeMap<NodeId, String>>,
    /// The queue for the tasks of links that have not been started yet.
    new_links: mpsc::UnboundedSender<BoxTask>,
}

impl PeerHub {
    /// Starts a link to each peer that has an address but no link yet.
    fn link_new_peers(self: &Arc<Self>) {
        for (peer, addresses) in self.directory.addresses() {
            if self.directory.queues(peer).is_some() {
                continue;
            }

            let hub = Arc::clone(self);
            let (queues, task): (PeerQueues, BoxTask) = if self.links == Links::Sessions {
                let outbox = Arc::new(Outbox::new(WhenFull::Breaks));
                // The listener offers the peer's incoming connections to the session task through
                // this channel.
                let (offer, offers) = mpsc::channel(8);
                let task = sessions::keep_sessions(hub, peer, addresses[0], outbox.clone(), offers);
                let offers = Some(offer);
                (PeerQueues { outbox, offers }, Box::pin(task))
            } else {
                let outbox = Arc::new(Outbox::new(WhenFull::DropsOldest));
                let task = dial_forever(hub, peer, outbox.clone());
                let offers = None;
                (PeerQueues { outbox, offers }, Box::pin(task))
            };
            self.directory.add_queues(peer, queues);
            // An error means that the node is ending.
            let _ = self.new_links.send(task);
        }
    }

    fn log_refusal(&self, from: NodeId, why: &str) {
        let earlier = self.refusals.lock().insert(from, why.to_owned());
        if earlier.as_deref() != Some(why) {
            tracing::error!(%from, why, "refused a peer");
        }
    }

    /// Makes the node exit, because `peer` has shown that it has lost data, including its votes.
    async fn report_loss(&self, peer: NodeId, loss: Loss) {
        if let Some(folders) = &self.folders
            && let Err(error) = folders.note_refusal(peer)
        {
            tracing::error!(%peer, %error, "the refusal could not be stored");
        }

        let can_be_replaced = self.directory.members().is_some();
        let error = lost_folder_error(self.identity.node, peer, loss, can_be_replaced);
        self.report(HostEvent::Fatal(error)).await;
    }

    async fn report(&self, event: HostEvent) {
        // An error means that the node is ending.
        let _ = self.events.send(event).await;
    }
}

/// The links of a node, which end when this is dropped.
pub(super) struct PeerLinks {
    hub: Arc<PeerHub>,
    /// The unknown destinations that have already been logged.
    strangers: Mutex<BTreeSet<NodeId>>,
    /// True if a write has become durable since the last call of `announce_writes`.
    has_new_write: bool,
    _tasks: JoinSet<()>,
}

impl PeerLinks {
    pub(super) fn start(
        machine: &'static MachineType,
        identity: PeerIdentity,
        settings: LinkSettings,
        listener: TcpListener,
        events: mpsc::Sender<HostEvent>,
    ) -> PeerLinks {
        let (new_links, mut unstarted) = mpsc::unbounded_channel();
        let directory = Directory::new(identity.node, settings.addresses, settings.members);
        let hub = Arc::new(PeerHub {
            unheard: watch::Sender::new(directory.given_peers()),
            directory,
            identity,
            events,
            machine,
            links: (machine.assumptions)().links,
            silence_max: settings.silence_max,
            incarnations: PeerIncarnations::default(),
            folders: settings.folders,
            refusals: Mutex::default(),
            new_links,
        });
        hub.link_new_peers();

        let mut tasks = JoinSet::new();
        let run_links: BoxTask = Box::pin(async move {
            let mut links = JoinSet::new();
            while let Some(link) = unstarted.recv().await {
                links.spawn(link);
            }
        });
        tasks.spawn(run_links);

        let welcoming = hub.clone();
        let serve = move |stream| -> BoxTask { Box::pin(serve_peer(welcoming.clone(), stream)) };
        let accept: BoxTask = Box::pin(accept::serve_all(listener, "peer", Box::new(serve)));
        tasks.spawn(accept);

        let sync_marks: BoxTask = Box::pin(keep_marks_synced(hub.clone()));
        tasks.spawn(sync_marks);
        PeerLinks {
            hub,
            strangers: Mutex::default(),
            has_new_write: false,
            _tasks: tasks,
        }
    }

    /// Prepares an operator's request to add a node, before the state machine gets it.
    ///
    /// Checks that there could be a link to that node. Also adds two facts to the request that only
    /// the runtime knows, so that the protocol's log passes them on to the other nodes:
    ///
    /// - The node's address, if the log needs one.
    /// - The cluster's first members, by which nodes recognise their cluster.
    pub(super) fn complete_addition(&self, node: NodeId, body: &mut Body) -> Result<(), Refusal> {
        self.hub.directory.complete_addition(node, body)
    }

    /// Starts links to the nodes that the state machine has added. `roster` has their addresses,
    /// from its log.
    pub(super) fn link_added_nodes(&self, roster: Option<&Roster>) {
        if self.hub.directory.follow(roster) {
            self.hub.link_new_peers();
        }
    }

    /// Notes the state machine's members, so that removed nodes are no longer dialled.
    pub(super) fn follow_members(&self, members: Option<&Members>) {
        if let Some(members) = members {
            self.hub.directory.follow_members(members);
        }
    }

    /// Returns the reason to refuse clients until a peer has accepted this node's folder, if there
    /// is one.
    pub(super) fn refusal_of_clients(&self) -> Option<String> {
        let has_peers = self.hub.directory.has_given_peers();
        self.hub.folders.as_ref()?.refusal_of_clients(has_peers)
    }

    /// Returns a task that ends when the node may serve clients. A node that answers from its own
    /// data first gives its peers the chance to refuse its folder. It does not wait for them to
    /// come up, because a restart during a partition must not keep it from serving.
    pub(super) fn await_first_greetings(&self) -> BoxTask {
        let folders = self.hub.folders.as_ref();
        let must_wait = folders.is_some_and(KnownFolders::serves_stored_data_alone);
        let mut unheard = self.hub.unheard.subscribe();
        Box::pin(async move {
            if must_wait {
                let all_heard = unheard.wait_for(BTreeSet::is_empty);
                let _ = timeout(FIRST_GREETINGS_LIMIT, all_heard).await;
            }
        })
    }

    /// Counts a frame of the journal that has become durable.
    pub(super) fn count_write(&mut self) {
        if let Some(folders) = &self.hub.folders {
            folders.count_write();
            self.has_new_write = true;
        }
    }

    /// Tells all peers of the latest write now, because a client is about to rely on it.
    pub(super) fn announce_writes(&mut self) {
        if std::mem::take(&mut self.has_new_write) {
            for peer in self.hub.directory.all_queues() {
                peer.outbox.wake_writer();
            }
        }
    }

    /// Waits until the kernel has all messages to all peers.
    pub(super) async fn drained(&self) {
        for peer in self.hub.directory.all_queues() {
            peer.outbox.drained().await;
        }
    }

    /// Queues an encoded message. If the protocol uses sessions, `session` is the one in which the
    /// state machine has sent it, and a message from outside any session is lost.
    pub(super) fn send(&self, to: NodeId, session: Option<u64>, frame: Vec<u8>) {
        match self.hub.directory.queues(to) {
            // Only a protocol with sessions has `offers`.
            Some(peer) if peer.offers.is_some() && session.is_none() => {}
            Some(peer) => peer.outbox.push(session, frame),
            None if self.strangers.lock().insert(to) => {
                tracing::error!(%to, "the state machine sends to a node that is no peer");
            }
            None => {}
        }
    }
}

/// Syncs the peers' marks in the background, and makes the node exit if that fails.
async fn keep_marks_synced(hub: Arc<PeerHub>) {
    if let Some(folders) = &hub.folders {
        let error = folders.keep_marks_synced().await;
        hub.report(HostEvent::Fatal(error)).await;
    }
}

/// Keeps an outgoing connection to a peer, and reconnects whenever it breaks.
async fn dial_forever(hub: Arc<PeerHub>, peer: NodeId, outbox: Arc<Outbox>) {
    // If the members can change, the directory signals when the addresses change, or when a peer
    // has shown that it is up.
    let mut news = hub.directory.news();
    // The number of failed attempts selects the address to try, if the peer has several.
    let mut failures = 0;
    let mut logged_refusal = None;
    let mut has_logged_unreachable = false;
    loop {
        news.mark_unchanged();
        let addresses = hub.directory.addresses().remove(&peer).unwrap_or_default();

        // An attempt at a wrong address may hang, so a change of the addresses cancels it.
        let dialled = tokio::select! {
            dialled = dial_one_of(&hub, peer, &addresses, failures) => dialled,
            () = await_other_addresses(&hub, peer, &addresses) => {
                failures = 0;
                has_logged_unreachable = false;
                continue;
            }
        };

        match dialled {
            Ok(mut link) => {
                logged_refusal = None;
                has_logged_unreachable = false;
                tracing::info!(%peer, "link up");
                let why = link.send_all(&outbox).await;
                tracing::info!(%peer, %why, "link lost");
                sleep(REDIAL).await;
            }
            Err(error) => {
                failures += 1;

                // Log the first failure, because a mistyped address shows nowhere else.
                if let DialError::Io(why) = &error
                    && !has_logged_unreachable
                {
                    has_logged_unreachable = true;
                    tracing::info!(%peer, ?addresses, %why, "peer not reached");
                }

                // Wait before the next attempt, unless the directory has news.
                tokio::select! {
                    biased;
                    () = error.back_off(peer, &mut logged_refusal) => {}
                    _ = news.changed() => {}
                }

                // A removed node may never return, so it must cost neither attempts nor memory. The
                // newest message tells it of its removal.
                tokio::select! {
                    biased;
                    () = hub.directory.await_reason_to_dial(peer) => {}
                    () = outbox.trim_and_await_more() => {}
                }
            }
        }
    }
}

/// Dials one of a peer's addresses, and moves on to the next with each failure.
///
/// The address of an added node comes from an entry in the log. If that entry is truncated, the
/// peer has no address, and this call waits forever.
async fn dial_one_of(
    hub: &PeerHub,
    peer: NodeId,
    addresses: &[SocketAddr],
    failures: usize,
) -> Result<OutLink, DialError> {
    match addresses {
        [] => std::future::pending().await,
        [only] => dial(hub, peer, *only, None).await,
        // A stranger that listens at a wrong address may never answer the greeting, so limit the
        // wait.
        several => {
            let dialled = dial(hub, peer, several[failures % several.len()], None);
            timeout(hub.silence_max, dialled)
                .await
                .map_err(io::Error::from)?
        }
    }
}

/// Waits until the peer's addresses differ from `known`.
async fn await_other_addresses(hub: &PeerHub, peer: NodeId, known: &[SocketAddr]) {
    let mut news = hub.directory.news();
    while hub.directory.addresses().remove(&peer).unwrap_or_default() == known {
        // The directory lives as long as the hub, so this cannot fail.
        let _ = news.changed().await;
    }
}

/// A connection that this node opened, to send messages.
pub(super) struct OutLink {
    writer: OwnedWriteHalf,
    pub(super) reader: OwnedReadHalf,
    /// `None` if the peer takes no marks.
    announcer: Option<Announcer>,
}

impl OutLink {
    /// Sends the queued messages until the connection fails, and returns the error.
    pub(super) async fn send_all(&mut self, outbox: &Outbox) -> io::Error {
        let reminder = self.announcer.as_ref().map(|it| it.remind(outbox));
        let remind = async {
            if let Some(reminder) = reminder {
                reminder.await;
            }
            std::future::pending().await
        };

        let next_mark = || self.announcer.as_mut()?.next_frame();
        tokio::select! {
            error = outbox.write_to(&mut self.writer, next_mark) => error,
            error = remind => error,
            error = broken(&mut self.reader) => error,
        }
    }
}

/// Waits until the other end closes the connection. That end sends nothing after its welcome, so
/// any data is an error too.
pub(super) async fn broken(reader: &mut OwnedReadHalf) -> io::Error {
    match reader.read_u8().await {
        Ok(_) => io::Error::other("the other end spoke out of turn"),
        Err(error) => error,
    }
}

/// The reason why `dial` failed. Each text names the step that failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum DialError {
    #[error("reach the peer")]
    Io(#[from] io::Error),
    #[error("understand the peer")]
    Frame(#[from] FrameError),
    #[error("be let in: {0}")]
    Refused(String),
}

impl DialError {
    /// Logs the error and waits before the next attempt. A refusal equal to `logged` is not logged
    /// again.
    pub(super) async fn back_off(&self, peer: NodeId, logged: &mut Option<String>) {
        if let DialError::Refused(why) = self {
            if logged.replace(why.clone()).as_ref() != Some(why) {
                tracing::error!(%peer, why, "the peer refuses this node");
            }
            sleep(REDIAL_REFUSED).await;
        } else {
            tracing::debug!(%peer, error = %self, "not reached");
            sleep(REDIAL).await;
        }
    }
}

/// Connects to a peer, and waits for its welcome.
pub(super) async fn dial(
    hub: &PeerHub,
    peer: NodeId,
    address: SocketAddr,
    session: Option<SessionName>,
) -> Result<OutLink, DialError> {
    let connected = timeout(hub.silence_max, TcpStream::connect(address)).await;
    let stream = connected.map_err(io::Error::from)??;
    configure(&stream, hub.silence_max)?;

    let folders = hub.folders.as_ref();
    let (folder, record) = folders.map(|it| it.greeting_for(peer)).unzip();
    let greeting = Greeting {
        hello: hub.identity.hello(peer, session),
        members: hub.directory.members(),
        folder,
        record,
    };
    let (mut reader, mut writer) = stream.into_split();
    writer.write_all(&greeting.encode()?).await?;

    let announcer = match framing::read(&mut reader).await? {
        Some(HelloReply::Welcome) => None,
        Some(HelloReply::WelcomeWithMarks) => folders.map(|it| Announcer::new(it.own_mark())),
        Some(HelloReply::Refused(why)) => return Err(DialError::Refused(why)),
        Some(HelloReply::FolderLost) => return Err(give_up(hub, peer, Loss::OtherFolder).await),
        Some(HelloReply::OlderCopy) => return Err(give_up(hub, peer, Loss::OlderCopy).await),
        None => return Err(DialError::Io(io::ErrorKind::UnexpectedEof.into())),
    };
    Ok(OutLink {
        writer,
        reader,
        announcer,
    })
}

/// Makes the node exit after a peer has refused its folder, and returns that refusal.
async fn give_up(hub: &PeerHub, peer: NodeId, loss: Loss) -> DialError {
    hub.report_loss(peer, loss).await;
    DialError::Refused(describe_loss(loss).to_owned())
}

/// Makes a connection send without delay, and fail after `silence_max` without an acknowledgement.
fn configure(stream: &TcpStream, silence_max: Duration) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);

    // Keepalive probes are sent only while the connection is idle. For unacknowledged data, only
    // Linux has a limit: see `TCP_USER_TIMEOUT` in tcp(7).
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(silence_max.min(Duration::from_secs(3600))))?;

    // Linux accepts no more than 127 probes.
    let probes = silence_max.div_duration_f32(KEEPALIVE_INTERVAL).min(127.0);
    let keepalive = TcpKeepalive::new()
        .with_time(KEEPALIVE_INTERVAL)
        .with_interval(KEEPALIVE_INTERVAL)
        .with_retries(probes as u32);
    socket.set_tcp_keepalive(&keepalive)
}

/// A connection that a peer opened, on which this node receives messages.
pub(super) struct InLink {
    pub(super) reader: BufReader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
    /// The peer's folder, if the peer announces its writes to it.
    folder: Option<FolderId>,
}

impl InLink {
    pub(super) async fn welcome(&mut self) -> Result<(), FrameError> {
        match self.folder {
            Some(_) => self.reply(&HelloReply::WelcomeWithMarks).await,
            None => self.reply(&HelloReply::Welcome).await,
        }
    }

    pub(super) async fn reply(&mut self, reply: &HelloReply) -> Result<(), FrameError> {
        self.writer.write_all(&framing::encode(reply)?).await?;
        Ok(())
    }

    /// Passes the peer's messages to the host until the connection ends, perhaps with an error.
    pub(super) async fn receive(&mut self, from: NodeId, hub: &PeerHub) -> Result<(), FrameError> {
        let mut payload = Vec::new();
        while let Some(kind) = framing::read_payload(&mut self.reader, &mut payload).await? {
            if kind == FrameKind::Mark {
                self.store_mark(from, &payload, hub).await?;
                continue;
            }

            let event = if hub.links.are_reliable() {
                let packet = std::mem::take(&mut payload);
                HostEvent::Packet { from, packet }
            } else {
                let message = (hub.machine.read_message)(&payload)?;
                HostEvent::Message { from, message }
            };
            if hub.events.send(event).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Stores a mark of the peer. After an error, no further message may be accepted.
    async fn store_mark(&self, from: NodeId, mark: &[u8], hub: &PeerHub) -> Result<(), FrameError> {
        let (Some(folders), Some(id)) = (&hub.folders, self.folder) else {
            return Ok(());
        };
        let why = match folders.hear(from, id, postcard::from_bytes(mark)?) {
            Ok(true) => return Ok(()),
            // The peer's next greeting will be refused.
            Ok(false) => "a third node knows the peer with another data folder",
            Err(error) => {
                hub.report(HostEvent::Fatal(NodeError::Disk(error))).await;
                "the peer's mark could not be stored"
            }
        };
        Err(io::Error::other(why).into())
    }
}

/// Serves one incoming connection until it ends.
async fn serve_peer(hub: Arc<PeerHub>, stream: TcpStream) {
    if let Err(error) = admit_and_receive(&hub, stream).await {
        tracing::debug!(%error, "a connection to the peer port failed");
    }
}

/// Checks the greeting of an incoming connection, and then receives its messages.
async fn admit_and_receive(hub: &Arc<PeerHub>, stream: TcpStream) -> Result<(), FrameError> {
    configure(&stream, hub.silence_max)?;
    let (reader, writer) = stream.into_split();
    let mut incoming = InLink {
        reader: BufReader::with_capacity(64 << 10, reader),
        writer,
        folder: None,
    };
    let mut payload = Vec::new();
    let first_frame = framing::read_payload(&mut incoming.reader, &mut payload).await?;
    if first_frame.is_none() {
        return Ok(());
    }
    let greeting = Greeting::decode(&payload)?;
    let from = greeting.hello.from;
    let peer = match admit(hub, &greeting).await {
        Ok(peer) => peer,
        Err(Mismatch::PeerHasLost(loss)) => {
            hub.log_refusal(from, describe_loss(loss));
            let reply = match loss {
                Loss::OtherFolder => HelloReply::FolderLost,
                Loss::OlderCopy => HelloReply::OlderCopy,
            };
            return incoming.reply(&reply).await;
        }
        Err(Mismatch::HasLost(loss)) => {
            hub.report_loss(from, loss).await;
            return Ok(());
        }
        Err(Mismatch::Other(why)) => {
            hub.log_refusal(from, &why);
            return incoming.reply(&HelloReply::Refused(why)).await;
        }
    };

    hub.refusals.lock().remove(&from);
    // The peer is up and would accept this node too, so wake the tasks that wait to dial again.
    hub.directory.note_welcome(from);
    hub.unheard.send_if_modified(|peers| peers.remove(&from));
    if hub.folders.is_some() {
        incoming.folder = greeting.record.map(|record| record.id());
    }

    let hello = greeting.hello;
    // With sessions, the peer's session task takes over the connection and sends the welcome.
    if let Some(offers) = peer.offers {
        let _ = offers.send(SessionOffer { hello, incoming }).await;
        return Ok(());
    }
    incoming.welcome().await?;
    tracing::info!(peer = %from, incarnation = hello.incarnation, "peer connected");
    match incoming.receive(from, hub).await {
        Err(error) => tracing::warn!(peer = %from, %error, "peer's connection broke"),
        Ok(()) => tracing::info!(peer = %from, "peer's connection closed"),
    }
    Ok(())
}

/// Returns the queues of the peer that sent this greeting, or the reason to refuse it.
async fn admit(hub: &Arc<PeerHub>, greeting: &Greeting) -> Result<PeerQueues, Mismatch> {
    // Check the hello first, so that a stranger changes neither addresses nor incarnations.
    let Greeting {
        hello,
        members,
        folder,
        record,
    } = greeting;
    if let Some(why) = hub.identity.refusal(hello) {
        return Err(why.into());
    }

    // A node that was added while this one was down brings its own address.
    let (from, own) = (hello.from, hub.identity.node);
    if let Some(members) = members {
        hub.directory.note_greeting(from, members)?;
        hub.link_new_peers();
    }

    let peer = hub.directory.queues(from);
    let peer =
        peer.ok_or_else(|| format!("{from} is not a peer of {own}, or has not been added yet"))?;

    // Check the folder before the incarnation. A new folder also counts incarnations from 1 again,
    // but the lost folder is the better reason to report.
    if let Some(folders) = &hub.folders {
        folders.meet(from, folder.as_ref(), record.as_ref())?;
        if let Some(record) = record
            && hub.incarnations.note_folder(from, record.id())
        {
            hub.report(HostEvent::PeerReplaced { peer: from }).await;
        }
    }
    let refusal = hub.incarnations.refusal(from, hello.incarnation);
    refusal.map_or(Ok(peer), |why| Err(why.into()))
}

#[cfg(test)]
mod tests {
    use tribunal_machine::examples::coordinator::TwoPhase;
    use tribunal_machine::examples::lock::Lock;

    use super::*;
    use crate::untyped::machine_type;

    /// Returns the responses of a node with this state machine to peers with these incarnations, in
    /// turn.
    async fn answers(machine: &'static MachineType, incarnations: &[u64]) -> Vec<Option<String>> {
        let (one, two) = (NodeId(1), NodeId(2));
        let nobody = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (events, _inbox) = mpsc::channel(8);
        let start = async |node, incarnation, peers: &[NodeId]| {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = listener.local_addr().unwrap();
            let unreachable = |peer: &NodeId| (*peer, nobody.local_addr().unwrap());
            let settings = LinkSettings {
                addresses: peers.iter().map(unreachable).collect(),
                members: None,
                folders: None,
                silence_max: SILENCE_MIN,
            };
            let card = PeerIdentity::new(machine, "blue", node, incarnation);
            (
                PeerLinks::start(machine, card, settings, listener, events.clone()),
                address,
            )
        };

        let (_links, address) = start(two, 1, &[one]).await;
        let mut said = Vec::new();
        for (number, incarnation) in (1..).zip(incarnations.iter().copied()) {
            let session =
                ((machine.assumptions)().links == Links::Sessions).then_some(SessionName {
                    incarnation,
                    number,
                });
            let (caller, _) = start(one, incarnation, &[]).await;
            said.push(match dial(&caller.hub, two, address, session).await {
                Ok(_) => None,
                Err(DialError::Refused(why)) => Some(why),
                Err(error) => panic!("{error}"),
            });
        }
        said
    }

    #[tokio::test]
    async fn a_lower_incarnation_is_refused_whatever_the_channel() {
        let over = Some("incarnation 3 of n1 is over: incarnation 5 was here".to_owned());
        for said in [
            answers(machine_type::<Lock>(), &[2, 2, 5, 3, 5]).await,
            answers(machine_type::<TwoPhase>(), &[2, 2, 5, 3, 5]).await,
        ] {
            assert_eq!(said, [None, None, None, over.clone(), None]);
        }
    }
}
