//! The part of a report that only a run in virtual time has, and the file with its last episode.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::files::EPISODE;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SimulationReport {
    /// The episodes that were played, as in a campaign file.
    pub episodes: String,
    pub episode_count: u64,
    /// The number of chunks that were delivered between nodes.
    pub messages: u64,
    /// The measured failover, which is the unit of the episodes' times.
    pub failover_seconds: f64,
    pub virtual_seconds: f64,
    /// The processor time of the process that schedules all threads.
    pub supervisor_seconds: f64,
    /// The processor time of all processes.
    pub cpu_seconds: f64,
    pub real_seconds: f64,
}

/// The events of one episode, in their order. Many have the same time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct EpisodeLog {
    pub number: u32,
    /// The kind of episode, in words.
    pub kind: String,
    /// The names of the nodes. Events refer to a node by its position here, from 0.
    pub nodes: Vec<String>,
    pub events: Vec<TimedEvent>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TimedEvent {
    /// The time on the clock of the history.
    pub at_ms: f64,
    #[serde(flatten)]
    pub event: EpisodeEvent,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum EpisodeEvent {
    /// A step or an audit begins.
    Part {
        name: String,
    },
    /// From now on, these links from one node to another deliver nothing.
    Cut {
        links: Vec<[usize; 2]>,
    },
    /// From now on, this node is paused, or none.
    Pause {
        node: Option<usize>,
    },
    /// The time moves at once.
    Jump {
        ms: f64,
    },
    /// A node has sent something of its own accord.
    Timer {
        node: usize,
    },
    Call {
        call: u64,
        node: usize,
        says: String,
    },
    /// A call ends. `kind` is `ok`, `fail` or `info`.
    Outcome {
        call: u64,
        kind: String,
        says: String,
    },
    Message(Message),
    /// A node loses its end of a connection. The chunks that it has sent can still arrive.
    Sever {
        from: usize,
        to: usize,
    },
    /// A node hangs in a call on its files.
    Stall {
        node: usize,
    },
    Restart {
        node: usize,
        lost_power: bool,
    },
}

/// The end of a chunk between two nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Message {
    pub from: usize,
    pub to: usize,
    /// The position of the event after which it was sent. `None` for an earlier episode.
    pub sent_after: Option<usize>,
    pub sent_ms: f64,
    /// `None` for the end of a connection.
    pub bytes: Option<usize>,
    pub fate: MessageFate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MessageFate {
    Delivered,
    /// Delivered after its sender had given up the connection.
    Late,
    Lost,
    /// Still held at the end of the episode.
    Held,
}

impl EpisodeLog {
    /// Reads the last episode of a run. Returns `None` if the run had none.
    pub fn of_run(run: &Path) -> Option<EpisodeLog> {
        serde_json::from_slice(&fs::read(run.join(EPISODE)).ok()?).ok()
    }
}
