//! An attempt at a scenario: its place, its rank and its number of turns.

use std::time::Duration;

use tribunal_nemesis::schedule::{Targets, stream};
use tribunal_nemesis::{FaultKind, FileAction};

use super::third_fault::Crossing;
use super::{FileCall, Layout, ScriptWriter, ServiceLayout};
use crate::Step;

/// The default size of a third-party cluster.
pub(super) const SMALL_CLUSTER: usize = 3;

/// The order of attempts. If time runs out, the last ones are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// The first turn of `crash` or `failover` at a service.
    Essential,
    /// The first turn of any other scenario.
    First,
    /// The plainest form of a scenario.
    Basic,
    Further,
    /// Another try at a race, once every variant has had its turn.
    Repeat,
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
    /// Whether every run also crosses its script where one node leaves as another returns.
    pub has_handover: bool,
    /// The third fault that is added to its script.
    pub crossing: Option<Crossing>,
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
            has_handover: false,
            crossing: None,
        }
    }

    pub(super) fn with_handover(self) -> Attempt {
        Attempt {
            has_handover: true,
            ..self
        }
    }

    /// The steps of its first turn, as far as they are known before the run. Nearly every node writes to
    /// some file.
    pub(super) fn sample_steps(&self, layout: &Layout) -> Vec<Step> {
        let service = &layout.services[self.service];
        let some_write = FileCall {
            action: FileAction::Write,
            files: "*".to_owned(),
            is_rare: false,
            is_frequent: false,
        };
        let writer = ScriptWriter {
            layout,
            attempt: self,
            turn: 0,
            has_leader: service.leader.is_some() && service.is_cluster,
            calls: vec![some_write],
            longest_failover: None,
            rng: stream(0, "sample"),
            steps: Vec::new(),
        };
        writer.write()
    }

    pub(super) fn fits(&self, layout: &Layout) -> bool {
        !self.sample_steps(layout).is_empty()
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

    /// The same for a long script. A large cluster that promises no failover probably has no leader.
    pub(super) fn for_likely_leader(self, service: &ServiceLayout) -> Attempt {
        if service.promises_failover() || service.nodes.len() <= SMALL_CLUSTER {
            return self.for_any_leader(service);
        }
        self
    }
}
