//! The traits that control processes and links. They are separate traits, so the same nemesis can
//! control nodes on other hosts. [`Supervisor`](super::process::Supervisor) and
//! [`Links`](super::links::Links) implement them for local nodes.

use std::future::ready;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::BoxFuture;
use super::clock::FakeClock;
use super::disk::FaultyDisk;
use super::links::{Counters, DrainResult, Link, LinkError, Probe};
use super::process::{Exit, KillInfo, PauseInfo, ProcessError, ProcessState, ResumeInfo};
use crate::vocabulary::{Cut, FaultKind, Node, RequestFilter, Strength};

pub(super) type ProcessFuture<'a, T> = BoxFuture<'a, Result<T, ProcessError>>;

/// Control of node processes.
///
/// A node that ends by itself is normally a failure. But some faults, such as an error of the disk,
/// give it a reason. These methods say which ends are allowed from then on:
///
/// | allowed | for a running node | with a restart |
/// |---|---|---|
/// | none | `expect_exit(None)` | `restart` |
/// | one exit code | `expect_exit(Some(code))` | |
/// | an orderly exit | `may_exit` | `restart_may_exit` |
/// | any, even a crash | `may_end` | `restart_in_doubt` |
///
/// The defaults are for implementations that cannot make these distinctions.
pub trait Processes: Send + Sync {
    /// Returns the state of the node's process.
    fn state(&self, node: Node) -> ProcessState;

    /// Kills the node with SIGKILL, and returns when its wait status is known.
    fn kill(&self, node: Node) -> ProcessFuture<'_, KillInfo>;

    /// Kills only the node's main process with SIGKILL. The other processes get a moment to end by
    /// themselves, and are then killed too.
    fn kill_main(&self, node: Node) -> ProcessFuture<'_, KillInfo> {
        self.kill(node)
    }

    /// Asks the node to shut down, and kills it if it still runs after `grace`.
    fn terminate(&self, node: Node, _grace: Duration) -> ProcessFuture<'_, KillInfo> {
        unsupported(node, "terminate")
    }

    /// Returns the node's own clock, if it has one.
    fn clock(&self, _node: Node) -> Option<Arc<FakeClock>> {
        None
    }

    /// Returns the node's disk, if its syncs are intercepted.
    fn disk(&self, _node: Node) -> Option<Arc<FaultyDisk>> {
        None
    }

    /// Lets a stopped node run for this time, stops it again, and returns how long it ran. The
    /// `starve` fault uses this to ration processor time.
    fn run_for(&self, node: Node, _time: Duration) -> ProcessFuture<'_, Duration> {
        unsupported(node, "starve")
    }

    /// Returns the CPU time that the node's processes have used so far, if that is known.
    fn cpu_time(&self, _node: Node) -> Option<Duration> {
        None
    }

    /// Returns the addresses at which the node's processes accept TCP connections, as far as they
    /// are known.
    fn listeners(&self, _node: Node) -> Vec<SocketAddr> {
        Vec::new()
    }

    /// Sets or lifts a limit on open files. When setting it, prevents the node's processes from
    /// opening more files, and returns how many they have open. When lifting it, restores their old
    /// limits and checks them.
    fn limit_files(&self, node: Node, _is_limited: bool) -> ProcessFuture<'_, usize> {
        unsupported(node, "limit the open files of")
    }

    /// Allows the node to end in any way, even by a crash, until [`Processes::expect_exit`] is
    /// called.
    fn may_end(&self, node: Node) -> Result<(), ProcessError> {
        self.expect_exit(node, None)
    }

    /// Like [`Processes::may_end`], but allows only an orderly exit. A crash signal or a panic is
    /// still unexpected.
    fn may_exit(&self, node: Node) -> Result<(), ProcessError> {
        self.may_end(node)
    }

    /// Like [`Processes::restart`], followed at once by [`Processes::may_exit`].
    fn restart_may_exit(&self, node: Node) -> ProcessFuture<'_, u32> {
        self.restart_in_doubt(node)
    }

    /// Waits until the node is dead.
    fn ended(&self, node: Node) -> BoxFuture<'_, Exit>;

    /// Restarts the node with the same command, and returns the new process id.
    fn restart(&self, node: Node) -> ProcessFuture<'_, u32>;

    /// Like [`Processes::restart`], for a node that may refuse its data. The node may end in any
    /// way, until [`Processes::expect_exit`] is called.
    fn restart_in_doubt(&self, node: Node) -> ProcessFuture<'_, u32> {
        self.restart(node)
    }

    /// Expects the node to end with this exit code. With `None`, expects the node to keep running.
    fn expect_exit(&self, node: Node, code: Option<i32>) -> Result<(), ProcessError>;

    /// Stops the node with SIGSTOP, and returns when every thread has stopped.
    fn pause(&self, node: Node) -> ProcessFuture<'_, PauseInfo>;

    /// Continues the node with SIGCONT, and returns when it runs.
    fn resume(&self, node: Node) -> ProcessFuture<'_, ResumeInfo>;

    /// Returns the latest command for a node with its result, if commands control the nodes instead
    /// of signals.
    fn commanded(&self, _node: Node) -> Option<String> {
        None
    }
}

fn unsupported<T: Send + 'static>(node: Node, what: &'static str) -> ProcessFuture<'static, T> {
    let done = "not supported here".to_owned();
    Box::pin(ready(Err(ProcessError::Command { node, what, done })))
}

/// The traffic that clients have sent to the nodes of a network.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClientTraffic {
    /// The times at which clients opened a connection or sent data, in order. A long run keeps only
    /// the earliest times.
    pub times: Vec<Instant>,
    /// The Unix sockets through which nodes can be reached without the network, by the paths that
    /// the nodes gave them.
    pub unix_sockets: Vec<PathBuf>,
}

/// The TCP connections that one node has opened to another.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ObservedCalls {
    /// The link from the node that opened the connections to the node that accepted them.
    pub link: Link,
    /// The number of connections.
    pub connections: u64,
    /// The time at which data last passed in that direction, if any did.
    pub last_data: Option<Instant>,
}

/// Control of the links between nodes. Cuts are counted: a link carries data again when every cut
/// is healed.
pub trait Network: Send + Sync {
    /// Cuts a link. After this call returns, no new data passes.
    fn cut(&self, link: Link, how: Cut) -> Result<(), LinkError>;

    /// Heals one [`Network::cut`] of the same kind.
    fn heal(&self, link: Link, how: Cut) -> Result<(), LinkError>;

    /// Heals every fault on every link.
    fn heal_all(&self);

    /// Cuts or restores the power of a node. A node without power sends and receives nothing, and
    /// forgets its connections. Only a network that sees packets can do this.
    fn set_power(&self, _node: Node, _is_on: bool) {}

    /// Begins a fault on the packets of a link, such as a delay or a loss, or ends it if the level
    /// is `None`. Also takes [`FaultKind::HELD_LINKS`], which holds single connections back for a
    /// while. Returns an error if the fault needs packets, and the network does not see them.
    fn treat(&self, link: Link, _: FaultKind, _level: Option<Strength>) -> Result<(), LinkError> {
        Err(LinkError::NotPossible { link })
    }

    /// Returns the number of packets on a link that the faults of `treat` have affected so far.
    fn treated(&self, _link: Link) -> u64 {
        0
    }

    /// Begins `late-answers` or `lost-answers` on the responses that go over these links. A network
    /// that does not track connections applies the fault to all packets on the links. It refuses a
    /// *selective* filter: one that picks requests by their text, or limits the number of hits.
    fn treat_answers(
        &self,
        links: &[Link],
        how: FaultKind,
        level: Strength,
        filter: &RequestFilter,
    ) -> Result<(), LinkError> {
        for &link in links {
            if filter.is_selective() {
                return Err(LinkError::NotPossible { link });
            }
            self.treat(link, as_packet_fault(how), Some(level))?;
        }
        Ok(())
    }

    /// Ends one [`Network::treat_answers`] with the same links.
    fn heal_answers(&self, links: &[Link], how: FaultKind) {
        for &link in links {
            // A link that refused the fault also refuses its heal.
            let _ = self.treat(link, as_packet_fault(how), None);
        }
    }

    /// Returns the number of responses on a link that faults of this kind have hit so far.
    fn treated_answers(&self, link: Link, _how: FaultKind) -> u64 {
        self.treated(link)
    }

    /// Returns the node number that represents the clients in links, if clients use this network.
    fn clients(&self) -> Option<Node> {
        None
    }

    /// Returns the traffic from clients to nodes so far, if clients use this network.
    fn client_traffic(&self) -> Option<ClientTraffic> {
        None
    }

    /// Returns the connections between nodes so far, if the network sees packets. Clients are left
    /// out.
    fn observed_calls(&self) -> Vec<ObservedCalls> {
        Vec::new()
    }

    /// Returns the time at which a node last sent data to another node over an open link, if it
    /// has.
    fn last_sent(&self, _node: Node) -> Option<Instant> {
        None
    }

    /// Returns the current cut of a link, if there is one; `reset` outranks `hold`.
    fn cut_of(&self, link: Link) -> Option<Cut>;

    /// Returns the traffic that a link has carried and stopped so far.
    fn counters(&self, link: Link) -> Counters;

    /// Sends a *probe*, a test connection or datagram, through a link to see whether the link is
    /// cut. Returns within `limit`.
    fn probe(&self, link: Link, limit: Duration) -> BoxFuture<'_, Probe>;

    /// Waits until all held data is delivered, for at most `limit`.
    fn settled(&self, link: Link, limit: Duration) -> BoxFuture<'_, DrainResult>;
}

/// Returns the fault on all packets that stands in for a fault on responses.
fn as_packet_fault(how: FaultKind) -> FaultKind {
    match how {
        FaultKind::LateAnswers => FaultKind::Delay,
        other => other,
    }
}
