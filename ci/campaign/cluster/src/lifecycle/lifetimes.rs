//! Decides whether a node is alive, whatever its probe says.
//!
//! A probe may never contact the process: a line stays in the log after a crash, and a background
//! service without a port has no probe at all. A node without a probe counts as ready once it has
//! stayed up for `START_TIME`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tribunal_adapter::readiness::NodeProbe;
use tribunal_adapter::service::Service;
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::Node;
use tribunal_nemesis::process::ProcessState;

/// The time for which a node without a probe must stay up. A program that cannot load or cannot
/// connect exits sooner, as supervisord's `startsecs` also assumes.
const START_TIME: Duration = Duration::from_secs(1);

pub struct Lifetimes {
    without_probe: BTreeSet<Node>,
    /// The latest process id of each node without a probe, and the time when it was first seen.
    seen: Mutex<BTreeMap<Node, (u32, Instant)>>,
}

impl Lifetimes {
    pub fn new(info: &SystemInfo) -> Lifetimes {
        let services = info.services().filter(|it| *it.ready == NodeProbe::Running);
        let nodes = services
            .filter_map(Service::in_stack)
            .flat_map(|it| it.nodes());
        Lifetimes {
            without_probe: nodes.collect(),
            seen: Mutex::default(),
        }
    }

    pub fn has_probe(&self, node: Node) -> bool {
        !self.without_probe.contains(&node)
    }

    /// Returns an error with the reason if the process state is enough to show that a node is not
    /// ready.
    pub fn check(&self, node: Node, state: ProcessState) -> Result<(), String> {
        let pid = match state {
            ProcessState::Exited { exit, .. } => {
                return Err(format!("it {exit}"));
            }
            ProcessState::Absent => return Err("it has not been started".to_owned()),
            ProcessState::Running { pid } if !self.has_probe(node) => pid,
            _ => return Ok(()),
        };

        let mut seen = self.seen.lock();
        // A new process id means a restart, so the clock starts again.
        let known = seen.get(&node).filter(|(known, _)| *known == pid);
        let since = known.map_or_else(Instant::now, |(_, since)| *since);
        seen.insert(node, (pid, since));

        if since.elapsed() < START_TIME {
            return Err("it has not stayed up for a second".to_owned());
        }
        Ok(())
    }
}
