//! The record of a run: everything that happened and is not in its history of operations.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! The cluster and the conductor (`tribunal_conduct`, which drives the phases) fill the record. The
//! judge (`tribunal_judge`, which decides the verdict) reads it. The record holds plain values, and
//! no process handles.
//!
//! | module | holds |
//! |---|---|
//! | [`course`], [`digests`], [`in_doubt`] | the outcome of each phase |
//! | [`timeline`], [`fault_times`] | the times of the phases, and those of the faults |
//! | [`meter`], [`errors`], [`fault_exposure`] | counts of operations, and the faults that they met |
//! | [`recovery`] | the rule by which the system must work while no fault is in place |
//! | [`uptime`], [`untested`] | how much a load has tested so far |
//! | [`followers`], [`applied`] | the nodes that refuse clients only because they do not lead, and whether they keep up |
//! | [`executions`], [`contact`], [`test_record`] | the user's tests |
//! | [`control`] | the same clients on a fresh system without faults |
//! | [`findings`] | the assertions in logs and from SDKs |
//! | [`claims`] | the terms, votes and decisions that nodes have logged |
//! | [`machine`] | the time that this host withheld |
//! | [`live_check`] | the one way in which a run asks a checker |
//! | [`testing`] | values for tests |

#![allow(missing_docs, reason = "only the program uses this crate")]
#![cfg(unix)]

pub mod applied;
pub mod claims;
pub mod contact;
pub mod control;
pub mod course;
pub mod digests;
mod errors;
pub mod executions;
pub mod fault_exposure;
pub mod fault_times;
pub mod findings;
pub mod followers;
pub mod in_doubt;
pub mod live_check;
pub mod machine;
pub mod meter;
pub mod recovery;
pub mod test_record;
pub mod testing;
pub mod timeline;
pub mod untested;
pub mod uptime;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tribunal_adapter::DetectionBound;
use tribunal_nemesis::Node;
use tribunal_nemesis::mechanisms::ObservedCalls;
use tribunal_nemesis::process::ExitEvent;
use tribunal_nemesis::schedule::Schedule;
use tribunal_report::moments::NodeCalls;
use tribunal_report::roles::ProbedRole;
use tribunal_report::run::{CpuUsage, Leadership, MaintenanceCounts, VersionSpan};
use tribunal_report::tested_program::TestedProgram;

use self::course::Course;
use self::fault_exposure::FaultExposure;
use self::findings::Findings;
use self::machine::MachineLog;
use self::meter::LoadMeter;
use self::test_record::TestRecord;
use self::timeline::Timeline;

pub struct RunRecord {
    /// The faults of the run, with those of its scenarios.
    pub schedule: Schedule,
    pub timeline: Timeline,
    /// The outcome of each phase.
    pub course: Course,
    pub clients: ClientRecord,
    pub nodes: NodeRecord,
    pub tests: Option<TestRecord>,
    pub findings: Findings,
    pub machine: MachineLog,
    pub cpu: CpuUsage,
}

/// Totals over the operations of a run.
#[derive(Default)]
pub struct ClientRecord {
    pub meter: LoadMeter,
    pub exposure: FaultExposure,
    /// A description of the acknowledged writes that no final read covered.
    pub unread_writes: Option<String>,
    pub has_final_reads: bool,
    /// The first response of a driver that could not be parsed.
    pub unreadable_answer: Option<String>,
}

/// The times of calls in ascending order, by the calling node and the called node.
pub type CallTimes = BTreeMap<(Node, Node), Vec<Instant>>;

/// The nodes of a run, as they and their adapter have described them.
#[derive(Default)]
pub struct NodeRecord {
    pub program: TestedProgram,
    /// The connections between nodes, if a virtual network observed them.
    pub calls: Vec<ObservedCalls>,
    /// Samples of the times at which each caller sent data, from when the cluster first served.
    pub call_times: CallTimes,
    /// The time within which the nodes promise to suspect a failed node, if they are failure
    /// detectors.
    pub detects: Option<DetectionBound>,
    /// The periods in which each node was the leader, if the nodes report that.
    pub leaders: Vec<Leadership>,
    /// The periods in which all probes of a node had the same result. Unlike `leaders`, these also
    /// show when a node was not leading.
    pub roles: Vec<ProbedRole>,
    /// The periods in which each node ran each version, if any node was upgraded.
    pub versions: Vec<VersionSpan>,
    pub maintenance: Vec<MaintenanceCounts>,
    /// The nodes' system calls on files, if the run counted them.
    pub file_calls: Vec<NodeCalls>,
    /// The exits after which a node was restarted.
    pub restarts: Vec<ExitEvent>,
    /// The nodes that failed without `io_uring` and were then allowed to use it, each with the
    /// length of its log at that time.
    pub async_io_grants: BTreeMap<Node, u64>,
    /// The problems of the adapter, such as a driver that had to be restarted.
    pub troubles: Vec<String>,
    /// The containers that exited with 0 without ever listening, each with the time of its exit in
    /// the run.
    pub finished_jobs: BTreeMap<Node, Duration>,
    /// Descriptions of the containers that were never ready, or that exit with 0 soon after each
    /// start and are restarted.
    pub side_services: Vec<String>,
    /// The number of requests that each node has executed, if they share the work and report that.
    pub served: BTreeMap<Node, u64>,
}

impl NodeRecord {
    pub fn was_restarted(&self, node: Node) -> bool {
        self.restarts.iter().any(|event| event.node == node)
    }
}
