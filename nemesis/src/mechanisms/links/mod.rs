//! Links between nodes, with a stream proxy for every ordered pair.
//!
//! To reach node `to`, node `from` connects to the proxy of the link `from -> to`. Both directions
//! of such a connection belong to that link. Connections from `to` have another proxy. The *gate*
//! of a link is the state that its connections share: it knows the cuts, and lets data pass only
//! while there is none.
//!
//! ```text
//!   n1 ──dials──> [n1->n2] ──> n2        open:  bytes pass
//!   n1 <── [n2->n1] <──dials── n2        hold:  bytes wait, none is lost
//!                                        reset: connections are reset
//! ```
//!
//! If the nodes' messages are lines, a proxy can carry them one by one (`Links::of_messages`).
//! Faults such as `delay` and `loss` then work too, on whole messages.
//!
//! This file has the public types, and `Links`, which the nemesis controls through the trait
//! `Network`. The module `proxy` forwards the data, `gate` stops it, `ledger` counts it, `messages`
//! carries single lines, and `probe` tests a link with a connection of its own.
//!
//! Invariants:
//!
//! - No byte is ever missing from a stream: it passes, waits, or its whole connection ends.
//! - Once `Network::cut` has returned, no byte passes until the heal, because each write needs the
//!   gate's lock.
//! - A held stream fills at most one buffer per direction. Then the kernel blocks the sender.
//!
//! Packet filters would be worse. If they drop packets in one direction, a TCP connection also
//! stops in the other one. And TCP doubles its retransmission timeout with each loss, so a stream
//! would stay silent after the heal, for about another half of the cut's length.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::mechanisms::{BoxFuture, Network};
use crate::vocabulary::{Cut, FaultKind, Node, Strength, node_name};

pub(super) mod gate;
mod ledger;
mod messages;
mod probe;
mod proxy;

use gate::{CutCounts, LinkGate};
use messages::MessageLink;
pub use messages::MessageLog;

/// An ordered pair of nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Link {
    /// The node that connects.
    pub from: Node,
    /// The node that accepts the connection.
    pub to: Node,
}

impl Link {
    /// Returns every ordered pair of different nodes.
    pub fn among(nodes: &[Node]) -> impl Iterator<Item = Link> + '_ {
        let to_all = move |&from| nodes.iter().map(move |&to| Link { from, to });
        let all = nodes.iter().flat_map(to_all);
        all.filter(|link| link.from != link.to)
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}->{}", node_name(self.from), node_name(self.to))
    }
}

/// The traffic that a link has carried and stopped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Bytes forwarded in both directions.
    pub bytes_forwarded: u64,
    /// Bytes that waited for a heal.
    pub bytes_held: u64,
    /// The number of streams that waited for a heal: new connections, and directions of existing
    /// connections that had data.
    pub streams_held: u64,
    /// Connections reset by a cut.
    pub connections_reset: u64,
    /// Bytes that are waiting for a heal now.
    pub bytes_held_now: u64,
    /// Bytes that are waiting now for a receiving node that does not read.
    pub bytes_blocked_now: u64,
}

/// The outcome of a probe through a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Probe {
    /// The link carried the probe to the node and back.
    Passed,
    /// The link held the probe.
    Held,
    /// The link reset the probe.
    Reset,
    /// The link carried the probe, but the node is down.
    NodeDown,
    /// The link carried the probe, but the node does not accept connections.
    NodeSilent,
    /// The proxy did not answer in time.
    Lost,
}

impl Probe {
    /// Returns whether the link behaved like an open link, regardless of the node.
    pub fn carried(self) -> bool {
        matches!(self, Probe::Passed | Probe::NodeDown | Probe::NodeSilent)
    }

    /// Returns whether the link behaved like a cut link.
    pub fn stopped(self) -> bool {
        matches!(self, Probe::Held | Probe::Reset)
    }
}

impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Probe::Passed => "passed",
            Probe::Held => "held",
            Probe::Reset => "reset",
            Probe::NodeDown => "carried to a node that is down",
            Probe::NodeSilent => "carried to a node that does not answer",
            Probe::Lost => "lost",
        })
    }
}

/// The fate of the bytes that a link had held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DrainResult {
    /// All bytes were delivered, or their connection ended.
    Delivered,
    /// The link has released the bytes, but the node does not read them.
    WaitsForNode {
        /// The number of unread bytes.
        bytes: u64,
    },
    /// The link is still cut by another fault.
    StillCut(Cut),
    /// The link is open, but did not release the bytes in time.
    Late {
        /// The number of bytes that are still held.
        bytes: u64,
    },
}

/// An error from an operation on a link.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LinkError {
    /// There is no such link.
    #[error("there is no link {link}")]
    NoSuchLink {
        /// The link that was asked for.
        link: Link,
    },
    /// The link is healed more often than it was cut.
    #[error("cannot heal the link {link}: it is not cut by {how}")]
    NotCut {
        /// The link that was to be healed.
        link: Link,
        /// The cut that does not exist.
        how: Cut,
    },
    /// The network does not support this fault.
    #[error("cannot affect packets on the link {link}: proxies do not see packets")]
    NotPossible {
        /// The link that the fault was meant for.
        link: Link,
    },
    /// The link's proxy could not listen.
    #[error("cannot listen for the link {link}")]
    Listen {
        /// The link without a proxy.
        link: Link,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// A port of a node, and the proxy through which another node reaches it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProxyRoute {
    /// The link that the proxy belongs to.
    pub link: Link,
    /// The address of the proxy; port 0 selects any free port.
    pub listen: SocketAddr,
    /// The address of the node.
    pub target: SocketAddr,
}

/// The proxies of one cluster. They stop when this is dropped.
pub struct Links {
    proxies: BTreeMap<Link, LinkProxy>,
    /// The tasks of the proxies. Dropping the set aborts them.
    _tasks: JoinSet<()>,
}

struct LinkProxy {
    /// The address at which the link's first route listens.
    address: SocketAddr,
    gate: Arc<LinkGate>,
}

// The locks of `parking_lot` lack these traits, which users of this type may rely on.
impl RefUnwindSafe for Links {}
impl UnwindSafe for Links {}

impl Links {
    /// Starts a proxy for every ordered pair of `nodes`, each given with its address for peers.
    /// Must be called within a tokio runtime.
    pub fn open(nodes: &BTreeMap<Node, SocketAddr>) -> BoxFuture<'_, Result<Self, LinkError>> {
        let all: Vec<Node> = nodes.keys().copied().collect();
        let routes = Link::among(&all).map(|link| ProxyRoute {
            link,
            listen: (Ipv4Addr::LOCALHOST, 0).into(),
            target: nodes[&link.to],
        });
        Self::along(routes.collect())
    }

    /// Starts a proxy for every route. A link can have several routes, which are cut together. Must
    /// be called within a tokio runtime.
    pub fn along(routes: Vec<ProxyRoute>) -> BoxFuture<'static, Result<Self, LinkError>> {
        Box::pin(Self::open_all(routes, None))
    }

    /// Like [`Links::along`], for nodes whose messages are lines: faults affect single messages, and
    /// every message is written to the file `journal`.
    pub fn of_messages(
        routes: Vec<ProxyRoute>,
        journal: MessageLog,
    ) -> BoxFuture<'static, Result<Self, LinkError>> {
        Box::pin(Self::open_all(routes, Some(Arc::new(journal))))
    }

    async fn open_all(
        routes: Vec<ProxyRoute>,
        journal: Option<Arc<MessageLog>>,
    ) -> Result<Self, LinkError> {
        let mut proxies: BTreeMap<Link, LinkProxy> = BTreeMap::new();
        let mut tasks = JoinSet::new();
        for route in routes {
            let link = route.link;
            let failed = |source| LinkError::Listen { link, source };
            let listener = TcpListener::bind(route.listen).await.map_err(failed)?;
            let address = listener.local_addr().map_err(failed)?;
            let messages = journal.as_ref().map(|log| MessageLink::new(link, log));
            let gate = Arc::new(LinkGate::new(link, messages));
            // Further routes of a link share the gate of its first route.
            let proxy = proxies.entry(link).or_insert(LinkProxy { address, gate });
            let serve = proxy::serve(listener, route.target, Arc::clone(&proxy.gate));
            tasks.spawn(Box::pin(serve) as BoxFuture<'static, ()>);
        }
        Ok(Links {
            proxies,
            _tasks: tasks,
        })
    }

    /// Returns the address at which `from` reaches `to`.
    pub fn address(&self, from: Node, to: Node) -> Option<SocketAddr> {
        Some(self.proxies.get(&Link { from, to })?.address)
    }

    /// Returns the addresses at which `from` reaches the other nodes.
    pub fn peers(&self, from: Node) -> BTreeMap<Node, SocketAddr> {
        let own = self.proxies.iter().filter(|(link, _)| link.from == from);
        own.map(|(link, proxy)| (link.to, proxy.address)).collect()
    }

    /// Returns every link, in order.
    pub fn links(&self) -> impl Iterator<Item = Link> + '_ {
        self.proxies.keys().copied()
    }

    fn gate(&self, link: Link) -> Result<&Arc<LinkGate>, LinkError> {
        let proxy = self.proxies.get(&link);
        let gate = proxy.map(|proxy| &proxy.gate);
        gate.ok_or(LinkError::NoSuchLink { link })
    }
}

impl Network for Links {
    fn cut(&self, link: Link, how: Cut) -> Result<(), LinkError> {
        let gate = self.gate(link)?;
        // A proxy for a stream of bytes cannot cut only one direction. `Cut::DEFAULT` has the two
        // cuts that affect both: `hold` and `reset`.
        let cuts_one_direction = !Cut::DEFAULT.contains(&how);
        let carries_stream = gate.messages.is_none();
        if cuts_one_direction && carries_stream {
            return Err(LinkError::NotPossible { link });
        }
        gate.cuts.send_modify(|cuts| cuts.add(how));
        Ok(())
    }

    fn heal(&self, link: Link, how: Cut) -> Result<(), LinkError> {
        let cuts = &self.gate(link)?.cuts;
        let healed = cuts.send_if_modified(|cuts| cuts.heal(how));
        healed.then_some(()).ok_or(LinkError::NotCut { link, how })
    }

    fn heal_all(&self) {
        for proxy in self.proxies.values() {
            proxy.gate.cuts.send_modify(CutCounts::heal_all);
            // Also end the faults of `treat`: `held-links`, and those on single messages.
            proxy.gate.stalls.send_modify(|holds| holds.set(None));
            if let Some(mut message_faults) = proxy.gate.netem() {
                message_faults.heal();
            }
        }
    }

    /// Begins a fault that changes the traffic on an open link, such as `delay`, or ends it if
    /// `strength` is `None`.
    fn treat(
        &self,
        link: Link,
        kind: FaultKind,
        strength: Option<Strength>,
    ) -> Result<(), LinkError> {
        let gate = self.gate(link)?;
        // `held-links` delays single connections now and then, which any proxy can do. Unlike
        // `Cut::Hold`, it never stops the whole link.
        if kind == FaultKind::HELD_LINKS {
            gate.stalls.send_modify(|holds| holds.set(strength));
            return Ok(());
        }

        // The other kinds are made for packets. A proxy applies them to whole messages instead, and
        // so cannot offer them for a stream of bytes. `netem` is then `None`. `corrupt` exists only
        // for real packets.
        match gate.netem() {
            Some(mut message_faults) if kind != FaultKind::Corrupt => {
                message_faults.set(kind, strength);
                Ok(())
            }
            _ => Err(LinkError::NotPossible { link }),
        }
    }

    /// Returns how often the faults of `treat` have affected the link's traffic so far.
    fn treated(&self, link: Link) -> u64 {
        let Ok(gate) = self.gate(link) else {
            return 0;
        };
        let held = gate.stalls.borrow().affected;
        held + gate.netem().map_or(0, |netem| netem.affected)
    }

    /// Returns when a node last sent data to a peer. A *request* is any data from the node that
    /// connects, and a *response* any data from the node that accepts.
    fn last_sent(&self, node: Node) -> Option<Instant> {
        let times = self.proxies.iter().filter_map(|(link, proxy)| {
            if link.from == node {
                *proxy.gate.last_request.lock()
            } else if link.to == node {
                *proxy.gate.last_response.lock()
            } else {
                None
            }
        });
        times.max()
    }

    fn cut_of(&self, link: Link) -> Option<Cut> {
        self.gate(link).ok()?.cut()
    }

    fn counters(&self, link: Link) -> Counters {
        let counters = self.gate(link).map(|gate| *gate.counters.borrow());
        counters.unwrap_or_default()
    }

    fn probe(&self, link: Link, limit: Duration) -> BoxFuture<'_, Probe> {
        Box::pin(async move {
            match self.proxies.get(&link) {
                Some(proxy) => probe::send(&proxy.gate, proxy.address, limit).await,
                None => Probe::Lost,
            }
        })
    }

    /// Waits up to `limit` after a heal, until the link has delivered the bytes that it had held.
    fn settled(&self, link: Link, limit: Duration) -> BoxFuture<'_, DrainResult> {
        Box::pin(async move {
            match self.gate(link) {
                Ok(gate) => gate.settled(limit).await,
                Err(_) => DrainResult::Delivered,
            }
        })
    }
}

#[cfg(test)]
mod tests;

#[doc(hidden)] // former names
pub use self::{DrainResult as Settled, MessageLog as Journal, ProxyRoute as Road};
