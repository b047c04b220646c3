//! Decides whether a node is alive, whatever its probe says.
//!
//! A probe may ask nothing of the process: a line stays in the log, and a worker has no probe at
//! all. Such a worker counts as ready only when it has outlived its start.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tribunal_adapter::readiness::NodeProbe;
use tribunal_adapter::service::Service;
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::Node;
use tribunal_nemesis::process::ProcessState;

/// A program that cannot load or cannot connect ends within this time, as supervisord's `startsecs`
/// assumes too.
const START_TIME: Duration = Duration::from_secs(1);

pub struct Lifetimes {
    without_probe: BTreeSet<Node>,
    /// The latest process of each of these, and when it was first seen.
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

    /// Returns why a node in this state is not ready, if the state alone shows that.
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
        let known = seen.get(&node).filter(|(known, _)| *known == pid);
        let since = known.map_or_else(Instant::now, |(_, since)| *since);
        seen.insert(node, (pid, since));

        if since.elapsed() < START_TIME {
            return Err("it has not stayed up for a second".to_owned());
        }
        Ok(())
    }
}
