//! An attempt at a scenario: its place, its rank and its number of turns.

use std::time::Duration;

use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::Targets;

use super::{ScriptWriter, ServiceLayout};

/// The default size of a third-party cluster.
pub(super) const SMALL_CLUSTER: usize = 3;

/// The order of attempts. If time runs out, the last ones are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// The first turn of `crash` or `failover` at a service.
    Essential,
    /// The first turn of any other scenario.
    First,
    /// Its rounds take turns with those of all other attempts.
    Walk,
    /// The plainest form of a scenario.
    Basic,
    Further,
    /// Only if the load has time left.
    Spare,
    /// At the end of the load, so that the final reads follow it.
    Closing,
    /// After that, and without any more requests.
    Last,
}

/// Something that a turn is meant to bring about, and cannot force.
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
    /// The position of its service in the layout.
    pub service: usize,
    /// The connections that it hits, if it hits no nodes.
    pub edge: Option<Targets>,
    pub kind: FaultKind,
    /// The script runs at least so often, and then again until so much time has passed.
    pub turns: usize,
    pub repeats_for: Duration,
    pub evidence: Option<Evidence>,
    /// No steps mean that there is nothing more to try.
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

    /// Without a probe, any node may be the leader.
    pub(super) fn for_any_leader(self, service: &ServiceLayout) -> Attempt {
        let turns = match service.leader {
            Some(_) => 1,
            None => service.nodes.len(),
        };
        Attempt { turns, ..self }
    }
}
