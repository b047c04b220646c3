//! An attempt at a scenario: its place, its rank and its number of turns. The *place* is a service,
//! or the connections to one. In each *turn*, the attempt writes one script, which is played as one
//! round.

use std::time::Duration;

use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::Targets;

use super::{ScriptWriter, ServiceLayout};

/// The default size of a third-party cluster.
pub(super) const SMALL_CLUSTER: usize = 3;

/// The priority of an attempt, highest first. If time runs out, the last attempts are left out.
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
    /// An attempt after all others, which no more requests follow.
    Last,
}

/// An event that a turn is meant to bring about, but cannot force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// An `await write-traffic` was met. A turn does not count without that.
    WriteTraffic,
    Timeout,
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

/// A scenario at one place.
#[derive(Clone, Debug)]
pub struct Attempt {
    pub rank: Rank,
    /// The index of the attempt's service in `Layout::services`, the list of the system's services.
    pub service: usize,
    /// The connections that the attempt hits, if it hits no nodes.
    pub edge: Option<Targets>,
    pub kind: FaultKind,
    /// The minimum number of turns. The script is then repeated until `repeats_for` has passed.
    pub turns: usize,
    pub repeats_for: Duration,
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

    /// Gives the attempt one turn for each node if no probe finds the leader, since any node may
    /// then be the leader.
    pub(super) fn for_any_leader(self, service: &ServiceLayout) -> Attempt {
        let turns = match service.leader {
            Some(_) => 1,
            None => service.nodes.len(),
        };
        Attempt { turns, ..self }
    }
}
