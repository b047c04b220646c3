//! The example machines as servers.

use tribunal_machine::bugs::Bug;
use tribunal_machine::examples::coordinator::{self, TwoPhase};
use tribunal_machine::examples::lock::{self, Lock};
use tribunal_machine::{Gate, Machine, NodeId};

use super::{BuiltIn, ConfigError, ServerMachine, all_nodes, wrong_version};
use crate::service::{Body, Refusal, Service, one_field};
use crate::trace::NodeConfig;

/// The example state machines, each with its single seeded bug.
pub static EXAMPLES: &[BuiltIn] = &[
    BuiltIn::new::<TwoPhase>(
        TwoPhase::NAME,
        "two-phase commit of one transaction: `commit` answers whether it was committed",
        coordinator::BUGS,
    ),
    BuiltIn::new::<Lock>(
        Lock::NAME,
        "a lock leased by clock: `acquire` answers until when it is held",
        lock::BUGS,
    ),
];

impl ServerMachine for TwoPhase {
    fn config(role: &NodeConfig) -> Result<coordinator::Config, ConfigError> {
        let coordinates = |node: &NodeId| *node == coordinator::COORDINATOR;
        Ok(coordinator::Config {
            id: role.node,
            participants: all_nodes(role).filter(|node| !coordinates(node)).collect(),
            decision: gate(role, coordinator::BUGS)?,
        })
    }
}

impl ServerMachine for Lock {
    fn config(role: &NodeConfig) -> Result<lock::Config, ConfigError> {
        Ok(lock::Config {
            id: role.node,
            grant: gate(role, lock::BUGS)?,
        })
    }
}

/// Returns the gate of an example's critical output: `Gate::Now` with the seeded bug, and otherwise
/// `Gate::Durable`. A *gate* says whether an output leaves at once, or waits until earlier writes
/// are durable.
pub fn gate(role: &NodeConfig, known: &'static [Bug]) -> Result<Gate, ConfigError> {
    // `Some` if the node runs the seeded bug.
    let hasty = wrong_version(role, known, |_| Some(Gate::Now))?;
    Ok(hasty.unwrap_or(Gate::Durable))
}

impl Service for TwoPhase {
    fn request(kind: &str, _body: &Body) -> Result<coordinator::Commit, Refusal> {
        Refusal::unless("commit", kind).map(|()| coordinator::Commit)
    }

    fn reply(_kind: &str, committed: bool) -> Result<Body, Refusal> {
        Ok(one_field("committed", committed))
    }
}

impl Service for Lock {
    fn request(kind: &str, _body: &Body) -> Result<lock::Acquire, Refusal> {
        Refusal::unless("acquire", kind).map(|()| lock::Acquire)
    }

    fn reply(_kind: &str, until: u64) -> Result<Body, Refusal> {
        Ok(one_field("until", until))
    }
}
