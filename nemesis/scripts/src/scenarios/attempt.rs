//! `Attempt`: the plan to try one built-in scenario at one service, or at the connections to one.
//!
//! For example, the scenario `failover` makes one attempt that cuts off the leader of `db`, and a
//! less important one that pauses it. An attempt has one or more *turns*. In each, it writes the
//! steps of one round, often for other nodes or with other timing. The report says that a scenario
//! was *reached* if one of its rounds did all that its steps say.

use std::time::Duration;

use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::Targets;

use super::{ScriptWriter, ServiceLayout};

/// The default number of nodes of a system that is not built in. The scenario `failover` is tuned
/// to this size.
pub(super) const SMALL_CLUSTER: usize = 3;

/// The place of an attempt in the load, and its priority if time is short.
///
/// The load takes `Essential`, `First`, `Basic`, `Further` and `Spare` attempts in this order, so a
/// lack of time costs the later ones. A scenario chooses among the last three. Unless it has chosen
/// `Spare`, its first turn is then promoted to `Essential` or `First`, so that it is tried early.
///
/// `Walk`, `Closing` and `Last` are not priorities, but fixed places.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// The first turn of `crash` or `failover` at a service.
    Essential,
    /// The first turn of any other scenario.
    First,
    /// The walk, whose rounds alternate with those of all other attempts.
    Walk,
    /// The plainest form of a scenario.
    Basic,
    /// A variant of a scenario.
    Further,
    /// An attempt that runs only if the load has time left.
    Spare,
    /// An attempt at the end of the load, so that the final reads follow it.
    Closing,
    /// The very last attempt. The clients send nothing after its rounds, because any request could
    /// hide the bug that it looks for.
    Last,
}

/// An event that a turn is meant to bring about, but cannot force. If no turn has shown it, the
/// report says so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The target was taking part in a write just before its fault, as the step `await
    /// write-traffic` shows. A turn without that does not make its scenario reached.
    WriteTraffic,
    /// A caller has timed out. The scenario can be reached without that.
    Timeout,
    /// The fault came at a system call that the service seldom makes, such as the rename of a
    /// snapshot.
    RareCall,
}

impl Evidence {
    pub fn describe_lack(self) -> &'static str {
        match self {
            Evidence::WriteTraffic => "no write was under way at the node",
            Evidence::Timeout => "no caller timed out",
            Evidence::RareCall => "no rare call was seen",
        }
    }
}

/// A scenario at one service, or at the connections to one.
#[derive(Clone, Debug)]
pub struct Attempt {
    pub rank: Rank,
    /// The index of the attempt's service in `Layout::services`, the list of the system's services.
    pub service: usize,
    /// The connections that the attempt hits, if it hits no nodes.
    pub edge: Option<Targets>,
    /// The main kind of fault. A `script` that works with several kinds reads its kind from here.
    pub kind: FaultKind,
    /// The minimum number of turns.
    pub turns: usize,
    /// After those turns, more follow until this time has passed.
    pub repeats_for: Duration,
    /// The event that the turns are meant to bring about, if any.
    pub evidence: Option<Evidence>,
    /// Writes the steps of a turn. No steps mean that there is nothing more to try.
    pub script: fn(&mut ScriptWriter<'_>),
}

impl Attempt {
    pub(super) fn new(
        rank: Rank,
        service: usize,
        kind: FaultKind,
        script: fn(&mut ScriptWriter<'_>),
    ) -> Attempt {
        Attempt {
            rank,
            service,
            edge: None,
            kind,
            turns: 1,
            repeats_for: Duration::ZERO,
            evidence: None,
            script,
        }
    }

    pub(super) fn repeated_for(self, repeats_for: Duration) -> Attempt {
        Attempt {
            repeats_for,
            ..self
        }
    }

    /// Sets the turns of an attempt that should hit the leader. One turn is enough if the nodes
    /// report their leader. Otherwise any node may be the leader, so each gets a turn.
    pub(super) fn for_any_leader(self, service: &ServiceLayout) -> Attempt {
        let turns = match service.leader {
            Some(_) => 1,
            None => service.nodes.len(),
        };
        Attempt { turns, ..self }
    }
}
