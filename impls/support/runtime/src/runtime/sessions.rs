//! Sessions between two nodes, for machines with `Channel::Fifo`.
//!
//! A session is a pair of connections, one for each direction, which begin and end together. The
//! node with the lower number begins it:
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

/// A peer's connection that was checked, but not yet welcomed.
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
        next: None,
    };
    let mut refusal = None;
    for number in 1..u64::MAX {
        let ended = match manager.hub.identity.node < peer {
            true => manager.begin(number).await,
            false => manager.join(number).await,
        };
        match ended {
            Ok(()) => refusal = None,
            Err(error) => error.back_off(peer, &mut refusal).await,
        }
    }
}

struct SessionManager {
    hub: Arc<PeerHub>,
    peer: NodeId,
    address: SocketAddr,
    outbox: Arc<Outbox>,
    offers: mpsc::Receiver<SessionOffer>,
    /// The offer that ended the previous session.
    next: Option<SessionOffer>,
}

impl SessionManager {
    /// Begins a session as the lower end: connects, and waits for the peer to connect back. Returns
    /// after the session.
    async fn begin(&mut self, number: u64) -> Result<(), DialError> {
        let name = SessionName {
            incarnation: self.hub.identity.incarnation,
            number,
        };
        let mut link = dial(&self.hub, self.peer, self.address, Some(name)).await?;
        let mut incoming = loop {
            let offer = tokio::select! {
                offer = self.offers.recv() => offer,
                error = broken(&mut link.reader) => return Err(error.into()),
            };
            match offer {
                Some(offer) if offer.hello.session == Some(name) => break offer.incoming,
                Some(offer) => refuse(offer).await,
                // The queue closes only when the node is stopping.
                None => return pending().await,
            }
        };
        incoming.reply(&HelloReply::Welcome).await?;
        self.run(name, link, incoming, number).await;
        // Only the lower end connects on its own initiative, so it must pause between sessions.
        sleep(REDIAL).await;
        Ok(())
    }

    /// Joins a session as the higher end: waits for a connection, and connects back, unless the
    /// session is over.
    async fn join(&mut self, number: u64) -> Result<(), DialError> {
        if self.next.is_none() {
            self.next = self.offers.recv().await;
        }
        let Some(offer) = self.next.take() else {
            return pending().await;
        };
        let mut incoming = offer.incoming;
        let Some(name) = offer.hello.session else {
            let why = "a session was expected".to_owned();
            incoming.reply(&HelloReply::Refused(why)).await?;
            return Ok(());
        };
        incoming.reply(&HelloReply::Welcome).await?;
        // Stop dialling back if the peer offers another session, or closes this one.
        let link = tokio::select! {
            link = dial_back(&self.hub, self.peer, self.address, name) => link?,
            offer = self.offers.recv() => {
                self.next = offer;
                return Ok(());
            }
            () = closed(&mut incoming) => return Ok(()),
        };
        self.run(name, link, incoming, number).await;
        Ok(())
    }

    /// Carries messages in both directions until the session ends, and reports its beginning and
    /// end to the host.
    async fn run(
        &mut self,
        name: SessionName,
        mut link: OutLink,
        mut incoming: InLink,
        number: u64,
    ) {
        let (peer, hub) = (self.peer, Arc::clone(&self.hub));
        let outbox = &Arc::clone(&self.outbox);
        let report = |session| hub.events.send(HostEvent::Link { peer, session });
        outbox.open(number);
        if report(Some(number)).await.is_err() {
            return;
        }
        tracing::info!(%peer, number, "session up");
        let why = tokio::select! {
            error = link.send_all(outbox) => error.to_string(),
            ended = incoming.receive(peer, &hub) => {
                ended.err().map_or("closed".to_owned(), |error| error.to_string())
            }
            () = self.superseded(name) => "the peer began another".to_owned(),
        };
        // Close both connections before notifying the state machine, so that no message can arrive
        // later.
        drop((link, incoming));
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
                self.next = Some(offer);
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
            Ok(link) => return Ok(link),
            // The session is over. The peer will begin another one.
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
