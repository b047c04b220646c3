//! Sessions between two nodes, for state machines with `Channel::Fifo`. Such a protocol assumes
//! that messages arrive in order and without gaps while a link is up, and that it learns when the
//! link goes down. This file gives real processes those guarantees.
//!
//! A session is a pair of connections, one for each direction, which begin and end together. The
//! node with the lower id begins it:
//!
//! ```text
//!   lower                                       higher
//!     | ------- hello, session s ----------------> |   a new s ends an old one
//!     | <------ welcome ------------------------- |
//!     | <------ hello, session s (dialled back) -- |   refused if s is over
//!     |  link up                                   |
//!     | ------- welcome -------------------------> |  link up
//!     | <====== messages, both ways =============> |
//! ```
//!
//! Each end reports to its state machine that the link is up before it reads the first message, and
//! that it is down after the last. If one connection fails, both are closed, so no message of a
//! session arrives after either end has given it up. Nothing is resent in a later session, so the
//! lost messages are always a suffix. One end may see a session that the other never saw, but then
//! none of its messages arrive.
//!
//! A session has two identifiers. The lower end gives it a `SessionName`, which both ends use in
//! their hellos. Each end also counts its own attempts, and uses that `local_number` for its outbox
//! and its state machine.

use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::AsyncBufReadExt;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tribunal_machine::NodeId;

use super::event::HostEvent;
use super::outbox::Outbox;
use super::peers::{DialError, InLink, OutLink, PeerHub, REDIAL, broken, dial};
use super::wire::{HelloReply, PeerHello, SessionName};

/// A connection from a peer, whose hello has been checked. The peer is waiting for a welcome or a
/// refusal.
pub(super) struct SessionOffer {
    pub(super) hello: PeerHello,
    pub(super) incoming: InLink,
}

/// Runs one session with a peer after another, for as long as the node lives.
pub(super) async fn keep_sessions(
    hub: Arc<PeerHub>,
    peer: NodeId,
    address: SocketAddr,
    outbox: Arc<Outbox>,
    offers: mpsc::Receiver<SessionOffer>,
) {
    let mut manager = SessionManager {
        hub,
        peer,
        address,
        outbox,
        offers,
        next_offer: None,
    };
    // The peer's last refusal, so that the same one is not logged again and again.
    let mut logged_refusal = None;
    for local_number in 1..u64::MAX {
        let ended = match manager.hub.identity.node < peer {
            true => manager.begin(local_number).await,
            false => manager.join(local_number).await,
        };
        match ended {
            Ok(()) => logged_refusal = None,
            Err(error) => error.back_off(peer, &mut logged_refusal).await,
        }
    }
}

/// This node's end of its sessions with one peer.
struct SessionManager {
    /// The state that all connections of this node share, such as its id and its queue of events.
    hub: Arc<PeerHub>,
    peer: NodeId,
    address: SocketAddr,
    /// The messages that the state machine has sent to the peer.
    outbox: Arc<Outbox>,
    /// The peer's new connections, as they arrive.
    offers: mpsc::Receiver<SessionOffer>,
    /// The offer that ended the previous session, and with which `join` begins the next.
    next_offer: Option<SessionOffer>,
}

impl SessionManager {
    /// Begins a session as the lower end: connects, and waits for the peer to connect back. Returns
    /// after the session.
    async fn begin(&mut self, local_number: u64) -> Result<(), DialError> {
        // The numbers begin again after a restart, so the name includes the node's incarnation.
        let name = SessionName {
            incarnation: self.hub.identity.incarnation,
            number: local_number,
        };
        let mut outgoing = dial(&self.hub, self.peer, self.address, Some(name)).await?;
        let mut incoming = loop {
            let offer = tokio::select! {
                offer = self.offers.recv() => offer,
                error = broken(&mut outgoing.reader) => return Err(error.into()),
            };
            match offer {
                Some(offer) if offer.hello.session == Some(name) => break offer.incoming,
                Some(offer) => refuse(offer).await,
                // The queue closes only when the node is stopping.
                None => return pending().await,
            }
        };
        incoming.welcome().await?;
        self.run(name, outgoing, incoming, local_number).await;
        // Only the lower end connects on its own initiative, so it must pause between sessions.
        sleep(REDIAL).await;
        Ok(())
    }

    /// Joins a session as the higher end: waits for a connection, and connects back, unless the
    /// session is over.
    async fn join(&mut self, local_number: u64) -> Result<(), DialError> {
        if self.next_offer.is_none() {
            self.next_offer = self.offers.recv().await;
        }
        let Some(offer) = self.next_offer.take() else {
            return pending().await;
        };
        let mut incoming = offer.incoming;
        let Some(name) = offer.hello.session else {
            let why = "a session was expected".to_owned();
            incoming.reply(&HelloReply::Refused(why)).await?;
            return Ok(());
        };
        incoming.welcome().await?;
        // Stop dialling back if the peer offers another session, or closes this one.
        let outgoing = tokio::select! {
            outgoing = dial_back(&self.hub, self.peer, self.address, name) => outgoing?,
            offer = self.offers.recv() => {
                self.next_offer = offer;
                return Ok(());
            }
            () = closed(&mut incoming) => return Ok(()),
        };
        self.run(name, outgoing, incoming, local_number).await;
        Ok(())
    }

    /// Carries messages in both directions until the session ends, and reports its beginning and
    /// end to the state machine. `number` is the session's local number.
    async fn run(
        &mut self,
        name: SessionName,
        mut outgoing: OutLink,
        mut incoming: InLink,
        number: u64,
    ) {
        let (peer, hub) = (self.peer, Arc::clone(&self.hub));
        let outbox = &Arc::clone(&self.outbox);
        // `Some` reports that the link is up, and `None` that it is down.
        let report = |session| hub.events.send(HostEvent::Link { peer, session });
        outbox.open(number);
        if report(Some(number)).await.is_err() {
            return;
        }
        tracing::info!(%peer, number, "session up");
        let why = tokio::select! {
            error = outgoing.send_all(outbox) => error.to_string(),
            ended = incoming.receive(peer, &hub) => {
                ended.err().map_or("closed".to_owned(), |error| error.to_string())
            }
            () = self.superseded(name) => "the peer began another".to_owned(),
        };
        // Close both connections before notifying the state machine, so that no message can arrive
        // later.
        drop((outgoing, incoming));
        outbox.close();
        tracing::info!(%peer, number, why, "session down");
        let _ = report(None).await;
    }

    /// Waits for an offer of a later session, and refuses others.
    async fn superseded(&mut self, current: SessionName) {
        while let Some(offer) = self.offers.recv().await {
            let later = |name: SessionName| {
                (name.incarnation, name.number) > (current.incarnation, current.number)
            };
            // Only the lower end begins sessions, so only the higher end can be offered a new one.
            if self.hub.identity.node > self.peer && offer.hello.session.is_some_and(later) {
                self.next_offer = Some(offer);
                return;
            }
            refuse(offer).await;
        }
        pending().await
    }
}

async fn refuse(mut offer: SessionOffer) {
    let why = "that session is over".to_owned();
    let _ = offer.incoming.reply(&HelloReply::Refused(why)).await;
}

/// Connects back to the lower end, and retries until it answers.
async fn dial_back(
    hub: &PeerHub,
    peer: NodeId,
    address: SocketAddr,
    name: SessionName,
) -> Result<OutLink, DialError> {
    loop {
        match dial(hub, peer, address, Some(name)).await {
            Ok(outgoing) => return Ok(outgoing),
            // The session is over, and the peer will begin another. That is normal, so turn it into
            // an I/O error. `back_off` would log a refusal as an error, and wait longer.
            Err(DialError::Refused(why)) => return Err(std::io::Error::other(why).into()),
            Err(error) => error.back_off(peer, &mut None).await,
        }
    }
}

/// Waits until a connection closes, without reading its data.
async fn closed(incoming: &mut InLink) {
    match incoming.reader.fill_buf().await {
        // Data means that the connection is still open. Leave the data for the session.
        Ok(bytes) if !bytes.is_empty() => pending().await,
        _ => {}
    }
}
