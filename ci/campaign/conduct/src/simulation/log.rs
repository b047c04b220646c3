//! Collects the events of an episode, for the report.

use std::time::Instant;

use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::switch::streams::HeldStream;
use tribunal_nemesis::{Node, node_name};
use tribunal_report::simulation::{EpisodeEvent, EpisodeLog, Message, MessageFate, TimedEvent};

pub struct EventLog {
    /// The last episode that has ended.
    pub last: EpisodeLog,
    current: EpisodeLog,
    /// The number of chunks that had been sent before the current episode.
    sent_at_start: u64,
    /// That number before each of its events.
    sent_before: Vec<u64>,
    /// The zero of the history's clock.
    origin: Instant,
}

/// Returns the position of a node in the log.
pub fn lane(node: Node) -> usize {
    usize::from(node) - 1
}

impl EventLog {
    pub fn new(run: &RunState) -> EventLog {
        let empty = EpisodeLog {
            nodes: run.plans.iter().map(|plan| node_name(plan.node)).collect(),
            ..EpisodeLog::default()
        };
        EventLog {
            last: empty.clone(),
            current: empty,
            sent_at_start: 0,
            sent_before: Vec::new(),
            origin: run.recorder.started(),
        }
    }

    pub fn begin(&mut self, number: u32, kind: &str, sent: u64) {
        self.current.number = number;
        kind.clone_into(&mut self.current.kind);
        self.current.events.clear();
        self.sent_before.clear();
        self.sent_at_start = sent;
    }

    pub fn end(&mut self) {
        std::mem::swap(&mut self.last, &mut self.current);
    }

    /// Adds an event that happens now, after `sent` chunks have been sent.
    pub fn add(&mut self, event: EpisodeEvent, sent: u64) {
        let at_ms = self.to_millis(Instant::now());
        self.current.events.push(TimedEvent { at_ms, event });
        self.sent_before.push(sent);
    }

    /// Returns the event for the first chunk of a stream.
    pub fn describe(&self, stream: &HeldStream, fate: MessageFate) -> EpisodeEvent {
        let number = stream.sent.number;
        let cause = self.sent_before.iter().rposition(|sent| *sent < number);
        EpisodeEvent::Message(Message {
            from: lane(stream.link.from),
            to: lane(stream.link.to),
            sent_after: cause.filter(|_| number > self.sent_at_start),
            sent_ms: self.to_millis(stream.sent.at),
            bytes: stream.bytes,
            fate,
        })
    }

    fn to_millis(&self, time: Instant) -> f64 {
        time.saturating_duration_since(self.origin).as_micros() as f64 / 1e3
    }
}
