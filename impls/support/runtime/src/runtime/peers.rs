//! Links to the other nodes.
//!
//! Each direction of a link has its own connection, which the sender opens. Messages wait in a
//! queue of limited size, and are lost beyond it or if the connection breaks. This is all that
//! [`Channel::Unordered`] promises; `sessions.rs` builds [`Channel::Fifo`] on it.
//!
//! A silent connection is kept, because a fault may only delay it, and its messages then arrive
//! sooner than on a new one. Keepalive probes of the kernel detect a peer that has disappeared
//! without notice.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tribunal_machine::{Channel, NodeId};

use super::accept::{self, BoxTask};
use super::event::HostEvent;
use super::framing::{self, FrameError};
use super::incarnations::PeerIncarnations;
use super::outbox::{Outbox, WhenFull};
use super::sessions::{self, SessionOffer};
use super::wire::{HelloReply, PeerHello, PeerIdentity, SessionName};
use crate::untyped::MachineType;

/// The pause before connecting again. A healed link counts only from its first message.
pub(super) const REDIAL: Duration = Duration::from_millis(25);

/// The pause after a refusal, whose reason does not disappear by itself.
pub(super) const REDIAL_REFUSED: Duration = Duration::from_secs(2);

/// The interval of keepalive probes, and their maximum number.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEPALIVE_RETRIES: u32 = 127;

pub(super) struct PeerHub {
    pub(super) identity: PeerIdentity,
    pub(super) events: mpsc::Sender<HostEvent>,
    machine: &'static MachineType,
    pub(super) peers: BTreeMap<NodeId, PeerQueues>,
    incarnations: PeerIncarnations,
}

pub(super) struct PeerQueues {
    pub(super) outbox: Arc<Outbox>,
    /// The queue for its incoming connections; `None` without sessions.
    offers: Option<mpsc::Sender<SessionOffer>>,
}

/// The links of a node, which end when this is dropped.
pub(super) struct PeerLinks {
    hub: Arc<PeerHub>,
    _tasks: JoinSet<()>,
}

impl PeerLinks {
    pub(super) fn start(
        machine: &'static MachineType,
        identity: PeerIdentity,
        addresses: BTreeMap<NodeId, SocketAddr>,
        listener: TcpListener,
        events: mpsc::Sender<HostEvent>,
    ) -> PeerLinks {
        let fifo = machine.channel == Channel::Fifo;
        let mut peers = BTreeMap::new();
        let mut inboxes = Vec::new();
        for peer in addresses.keys() {
            let (offer, inbox) = mpsc::channel(8);
            inboxes.push(inbox);
            let full = match fifo {
                true => WhenFull::Breaks,
                false => WhenFull::DropsOldest,
            };
            let outbox = Arc::new(Outbox::new(full));
            let offers = fifo.then_some(offer);
            peers.insert(*peer, PeerQueues { outbox, offers });
        }
        let hub = Arc::new(PeerHub {
            identity,
            events,
            machine,
            peers,
            incarnations: PeerIncarnations::default(),
        });
        let mut tasks = JoinSet::new();
        for ((peer, address), inbox) in addresses.into_iter().zip(inboxes) {
            let keep: BoxTask = match fifo {
                true => Box::pin(sessions::keep_sessions(hub.clone(), peer, address, inbox)),
                false => Box::pin(dial_forever(hub.clone(), peer, address)),
            };
            tasks.spawn(keep);
        }
        let welcoming = hub.clone();
        let serve = move |stream| -> BoxTask { Box::pin(serve_peer(welcoming.clone(), stream)) };
        let accept: BoxTask = Box::pin(accept::serve_all(listener, "peer", Box::new(serve)));
        tasks.spawn(accept);
        PeerLinks { hub, _tasks: tasks }
    }

    /// Waits until the kernel has all messages to all peers.
    pub(super) async fn drained(&self) {
        for peer in self.hub.peers.values() {
            peer.outbox.drained().await;
        }
    }

    /// Sends a frame. With sessions, a message from outside any session is lost.
    pub(super) fn send(&self, to: NodeId, session: Option<u64>, frame: Vec<u8>) {
        match self.hub.peers.get(&to) {
            Some(peer) if peer.offers.is_some() && session.is_none() => {}
            Some(peer) => peer.outbox.push(session, frame),
            None => tracing::error!(%to, "the state machine sends to a node that is no peer"),
        }
    }
}

async fn dial_forever(hub: Arc<PeerHub>, peer: NodeId, address: SocketAddr) {
    loop {
        match dial(&hub.identity, peer, address, None).await {
            Ok(mut link) => {
                tracing::info!(%peer, "link up");
                let why = link.send_all(&hub.peers[&peer].outbox).await;
                tracing::info!(%peer, %why, "link lost");
                sleep(REDIAL).await;
            }
            Err(error) => error.back_off(peer).await,
        }
    }
}

/// A connection that this node opened, to send messages.
pub(super) struct OutLink {
    writer: OwnedWriteHalf,
    pub(super) reader: OwnedReadHalf,
}

impl OutLink {
    pub(super) async fn send_all(&mut self, outbox: &Outbox) -> io::Error {
        tokio::select! {
            error = outbox.write_to(&mut self.writer) => error,
            error = broken(&mut self.reader) => error,
        }
    }
}

/// Waits until the other end closes the connection. It sends nothing more.
pub(super) async fn broken(reader: &mut OwnedReadHalf) -> io::Error {
    match reader.read_u8().await {
        Ok(_) => io::Error::other("the other end spoke out of turn"),
        Err(error) => error,
    }
}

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
    pub(super) async fn back_off(&self, peer: NodeId) {
        if let DialError::Refused(why) = self {
            tracing::error!(%peer, why, "the peer refuses this node");
            sleep(REDIAL_REFUSED).await;
        } else {
            tracing::debug!(%peer, error = %self, "not reached");
            sleep(REDIAL).await;
        }
    }
}

/// Connects to a peer, and waits for its welcome.
pub(super) async fn dial(
    identity: &PeerIdentity,
    peer: NodeId,
    address: SocketAddr,
    session: Option<SessionName>,
) -> Result<OutLink, DialError> {
    let stream = TcpStream::connect(address).await?;
    configure(&stream)?;
    let (mut reader, mut writer) = stream.into_split();
    let hello = framing::encode(&identity.hello(peer, session))?;
    writer.write_all(&hello).await?;
    match framing::read(&mut reader).await? {
        Some(HelloReply::Welcome) => Ok(OutLink { writer, reader }),
        Some(HelloReply::Refused(why)) => Err(DialError::Refused(why)),
        None => Err(DialError::Io(io::ErrorKind::UnexpectedEof.into())),
    }
}

fn configure(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new()
        .with_time(KEEPALIVE_INTERVAL)
        .with_interval(KEEPALIVE_INTERVAL)
        .with_retries(KEEPALIVE_RETRIES);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

pub(super) struct InLink {
    pub(super) reader: BufReader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
}

impl InLink {
    pub(super) async fn reply(&mut self, reply: &HelloReply) -> Result<(), FrameError> {
        self.writer.write_all(&framing::encode(reply)?).await?;
        Ok(())
    }

    /// Passes the peer's messages to the host until the connection ends, perhaps with an error.
    pub(super) async fn receive(&mut self, from: NodeId, hub: &PeerHub) -> Result<(), FrameError> {
        let mut payload = Vec::new();
        while framing::read_payload(&mut self.reader, &mut payload).await? {
            let message = (hub.machine.read_message)(&payload)?;
            let event = HostEvent::Message { from, message };
            if hub.events.send(event).await.is_err() {
                break;
            }
        }
        Ok(())
    }
}

async fn serve_peer(hub: Arc<PeerHub>, stream: TcpStream) {
    if let Err(error) = handshake(&hub, stream).await {
        tracing::debug!(%error, "a connection to the peer port failed");
    }
}

async fn handshake(hub: &PeerHub, stream: TcpStream) -> Result<(), FrameError> {
    configure(&stream)?;
    let (reader, writer) = stream.into_split();
    let mut incoming = InLink {
        reader: BufReader::with_capacity(64 << 10, reader),
        writer,
    };
    let Some(hello) = framing::read::<PeerHello>(&mut incoming.reader).await? else {
        return Ok(());
    };
    let from = hello.from;
    // The card is checked first, so that a stranger cannot change the known incarnation.
    let peer = hub.peers.get(&from);
    let stranger = hub.identity.refusal(&hello, peer.is_some());
    let over = || hub.incarnations.refusal(from, hello.incarnation);
    if let Some(why) = stranger.or_else(over) {
        tracing::error!(%from, why, "refused a peer");
        return incoming.reply(&HelloReply::Refused(why)).await;
    }
    if let Some(offers) = peer.and_then(|peer| peer.offers.as_ref()) {
        let _ = offers.send(SessionOffer { hello, incoming }).await;
        return Ok(());
    }
    incoming.reply(&HelloReply::Welcome).await?;
    tracing::info!(peer = %from, incarnation = hello.incarnation, "peer connected");
    match incoming.receive(from, hub).await {
        Err(error) => tracing::warn!(peer = %from, %error, "peer's connection broke"),
        Ok(()) => tracing::info!(peer = %from, "peer's connection closed"),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tribunal_machine::examples::coordinator::TwoPhase;
    use tribunal_machine::examples::lock::Lock;

    use super::*;
    use crate::untyped::machine_type;

    /// What a node of such a machine answers to peers with these incarnations,
    /// one after the other.
    async fn answers(machine: &'static MachineType, incarnations: &[u64]) -> Vec<Option<String>> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let nobody = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (events, _inbox) = mpsc::channel(8);
        let (one, two) = (NodeId(1), NodeId(2));
        let peers = BTreeMap::from([(one, nobody.local_addr().unwrap())]);
        let card = PeerIdentity::new(machine, "blue", two, 1);
        let _links = PeerLinks::start(machine, card, peers, listener, events);
        let mut said = Vec::new();
        for (number, incarnation) in (1..).zip(incarnations.iter().copied()) {
            let session = (machine.channel == Channel::Fifo).then_some(SessionName {
                incarnation,
                number,
            });
            let card = PeerIdentity::new(machine, "blue", one, incarnation);
            said.push(match dial(&card, two, address, session).await {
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
