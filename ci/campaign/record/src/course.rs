//! `Course` is the record of how a run went, apart from its history of operations. The harness
//! fills it in as the run goes on, and the verdict is decided from it afterwards. Its fields follow
//! the phases:
//!
//! 1. The start, until the cluster first serves.
//! 2. The load, with the rounds of the scenarios. After each round, the system must work again.
//! 3. The heal. First a minority may stay down, while the others must serve. Then all faults are
//!    removed.
//! 4. The final reads of every key, and the comparison of the replicas.
//!
//! If the verdict depends on it, a control run without faults follows. A run can also end early, in
//! any phase: `has_ended_early` lists the causes.
//!
//! Points in time count from the beginning of the history.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use tribunal_histories::Value;
use tribunal_nemesis::process::ExitEvent;
use tribunal_nemesis::schedule::LastFault;
use tribunal_nemesis::{FaultReport, Healing, node_name};
use tribunal_report::phase::Phase;
use tribunal_report::rounds::RoundReport;
use tribunal_report::scenarios::ScenarioReport;
use tribunal_report::simulation::SimulationReport;
use tribunal_runtime::adapter::NodeNumber;
use tribunal_scripts::player::UnmetExpectation;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::HumanTime;

use super::control::{ControlOutcome, Experiment};
use super::digests::Digests;
use super::in_doubt::{BlockedTxns, Termination};
use super::recovery::Lapse;
use super::uptime::{LoadUptime, length};

/// The observations of one run. A field keeps its default if the run ended before that field's
/// phase.
#[derive(Default)]
pub struct Course {
    // The start.
    /// The reason why the cluster never began to serve, if it did not.
    pub never_served: Option<String>,
    /// The processes that ended without being asked to, at the start or later.
    pub exits: Vec<ExitEvent>,

    // The load.
    pub faults: Vec<FaultReport>,
    pub scenarios: Vec<ScenarioReport>,
    pub rounds: Vec<RoundReport>,
    /// Set if the load was the episodes of virtual time.
    pub simulation: Option<SimulationReport>,
    /// The reason why one of the user's scenarios did not complete its rounds.
    pub unreached: Option<String>,
    /// A scenario's step `expect` runs a command and checks its output. This is the one that
    /// failed, with its time.
    pub unmet: Option<(Duration, UnmetExpectation)>,
    /// True if a round ended halfway through changes that no heal undoes, such as the user's
    /// commands. The nodes are left as they are.
    pub is_abandoned: bool,
    /// A default run must test at least a crash, and a failover if the contract promises one. This
    /// describes which of them it did not manage.
    pub missed_essentials: Option<String>,
    /// The time at which a checker first saw a violation during the load.
    pub violation_seen: Option<Duration>,
    /// True if a violation ended the rounds.
    pub has_failed_round: bool,
    /// The reads between the rounds, which look for lost writes.
    pub read_backs: Vec<ReadBack>,
    /// The last time at which the system had recovered from a round.
    pub last_recovery: Duration,
    /// Set if the system did not work although no fault was in place. That ends the load.
    pub breakdown: Option<Breakdown>,
    /// The part of the load in which the cluster served. `None` if a violation, a `breakdown` or a
    /// `flood` ended the load.
    pub uptime: Option<LoadUptime>,
    /// The transactions that stayed in doubt while their coordinator was away. `None` without
    /// transactions.
    pub blocked: Option<BlockedTxns>,
    /// Set under `tribunal up`, where the user injects each fault by hand or from a test.
    pub orders: Option<UserOrders>,

    // The heal.
    /// The outcome of removing all faults, with each one that could not be removed.
    pub healing: Healing,
    /// The nodes that were restarted, but neither become ready nor make progress. `healing` has an
    /// entry for each.
    pub hung_nodes: Vec<NodeNumber>,
    /// The outcome of the scenario `minority-down`, if it was played.
    pub survivors: Option<MinorityLoss>,
    /// The time from the heal until the cluster served again.
    pub recovered: Option<Duration>,
    /// Set if the cluster did not serve again after the heal.
    pub stuck: Option<NoRecovery>,
    /// True if a node failed its probe after the heal, or kept exiting.
    pub has_unready_node: bool,
    /// The outcome of the wait for all transactions to be decided.
    pub termination: Termination,

    // The final reads.
    /// The nodes that left final reads unanswered. `None` if the run did not get this far.
    pub unanswered: Option<Vec<MissedReads>>,
    /// Says whether the reads that may lag behind the writes caught up in time.
    pub settlement: Settlement,
    /// The outcome of comparing the replicas' states.
    pub digests: Digests,
    /// A user's protocol can have properties that must come true by the end of a run. They are
    /// checked on the nodes' recorded steps. True if all of them came true.
    pub has_met_ends: bool,
    /// An overloaded host takes time from the nodes, and the run makes up for that by waiting
    /// longer. These are the phases in which the extra time changed nothing. Overload is then no
    /// excuse for a missed deadline there.
    pub made_up_waits: Vec<Phase>,

    // The control run, if the verdict depends on one. It repeats the clients' work (the
    // `Experiment`) on a fresh system without faults, to see whether the clients can cause the
    // failure by themselves.
    pub control: Option<(Experiment, ControlOutcome)>,

    // An early end.
    /// Set if the nodes sent each other so many messages that the run was ended. The text describes
    /// that.
    pub flood: Option<String>,
    /// True if a violation, or a mistake in the user's model, stopped the run.
    pub stopped: bool,
    /// True if Ctrl-C or the deadline of `--for` ended the run.
    pub interrupted: bool,
    /// True if the interruption was the deadline of `--for`, and not Ctrl-C.
    pub is_out_of_time: bool,
}

impl Course {
    pub fn has_ended_early(&self) -> bool {
        self.interrupted || self.stopped || self.is_abandoned || self.flood.is_some()
    }

    /// Returns the cause of an interruption, in words.
    pub fn interruption(&self) -> &'static str {
        if self.is_out_of_time {
            "cut short by --for"
        } else {
            "interrupted"
        }
    }

    /// Returns whether all nodes and links are back. The heal undoes only the nemesis's faults, so
    /// a node that has crashed by itself at any time makes this false.
    pub fn is_healed(&self) -> bool {
        self.exits.is_empty() && self.healing.complete()
    }

    /// Returns whether the load got through its rounds without being ended by a problem.
    pub fn has_had_all_rounds(&self) -> bool {
        !self.has_ended_early()
            && self.is_healed()
            && self.breakdown.is_none()
            && !self.has_failed_round
    }

    /// Returns the length of the `breakdown` if it had this symptom, and otherwise zero. The run
    /// has already waited that long for the symptom to end.
    pub fn time_waited_with(&self, symptom: &Symptom) -> Duration {
        // A lapse in which no node served at all also counts as `NoService`.
        let is_total_lapse =
            *symptom == Symptom::NoService && self.lapse().is_some_and(|it| it.is_total);
        let matching = self
            .breakdown
            .as_ref()
            .filter(|it| is_total_lapse || it.symptom == *symptom);
        matching.map_or(Duration::ZERO, |it| length(&it.time))
    }

    /// Returns the breakdown's `Lapse`, if it has one: a kind of operation that failed for longer
    /// than the recovery limit.
    pub fn lapse(&self) -> Option<&Lapse> {
        match &self.breakdown.as_ref()?.symptom {
            Symptom::Lapse(lapse) => Some(lapse),
            _ => None,
        }
    }

    /// Returns whether all faults are healed, and the cluster serves again.
    pub fn is_well(&self) -> bool {
        self.is_healed() && self.recovered.is_some()
    }
}

/// Reads between two rounds that every serving node has answered.
pub struct ReadBack {
    pub time: Range<Duration>,
    pub keys: BTreeSet<Value>,
}

/// A system that did not work again after a scenario.
#[derive(Clone, Debug)]
pub struct Breakdown {
    /// The preceding event, in words: `the scenario stall`, `a fault`. `None` in a run without
    /// faults.
    pub after: Option<String>,
    pub symptom: Symptom,
    /// The span in which the run waited for the symptom to end.
    pub time: Range<Duration>,
}

/// The way in which a system did not work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// The system does not serve, because a node does not pass its readiness probe.
    NoService,
    /// One kind of operation, such as writes at n2, failed for longer than the recovery limit.
    Lapse(Lapse),
    /// The named node refuses clients, as a follower may. But unlike the other nodes, it no longer
    /// logs that it applies entries.
    IdleFollower(String),
    /// The named node is this many entries behind, and does not gain on the others while clients
    /// write.
    StaysBehind(String, u64),
    /// The user's test does not pass.
    FailingTest,
    /// A user's model can have *eventual* reads, which show the result of background work. They
    /// stayed wrong.
    StalledWork,
    /// No job of the workload `jobs` ran.
    StalledJobs,
    /// Some keys that the round wrote could not be read back.
    UnreadKeys,
    /// No job was accepted. That is usually noticed first as a `Lapse`.
    RefusedJobs,
    /// Reads kept lacking acknowledged writes, although they may lag only for a while.
    MissingWrites,
    DivergedReplicas,
    /// Writes stalled at the remaining nodes, although the contract's `serves-without` promises
    /// service without the missing ones. The scenario `minority-down` then repeats that fault,
    /// and the run is invalid if the cluster fails again.
    NoFailover,
}

impl Breakdown {
    pub fn of_lapse(lapse: Lapse, after: Option<String>) -> Breakdown {
        Breakdown {
            after,
            time: lapse.time.clone(),
            symptom: Symptom::Lapse(lapse),
        }
    }

    pub fn describe(&self) -> String {
        let what = match &self.symptom {
            Symptom::NoService => "the system did not serve",
            Symptom::Lapse(lapse) => &lapse.to_string(),
            Symptom::IdleFollower(node) => {
                &format!("{node} refused clients and, unlike the others, logged no `applied` line")
            }
            Symptom::StaysBehind(node, lag) => &format!(
                "{node} was {lag} entries behind under steady writes, and had not gained on the others"
            ),
            Symptom::MissingWrites => "reads lacked acknowledged writes",
            Symptom::FailingTest => "the test did not pass",
            Symptom::StalledWork => "eventual reads stayed wrong",
            Symptom::RefusedJobs => "no job was accepted",
            Symptom::UnreadKeys => "some keys could not be read back",
            Symptom::StalledJobs => "no job ran",
            Symptom::DivergedReplicas => "replicas stayed different",
            Symptom::NoFailover => "writes stalled at the remaining nodes",
        };
        let time = HumanTime(length(&self.time));
        match &self.after {
            Some(cause) => format!("{what} for {time} after {cause}"),
            None => format!("{what} for {time}"),
        }
    }
}

/// Some reads may lag behind the writes, but must become right in the end. This is the outcome of
/// waiting for that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Settlement {
    /// All such reads became right, or the workload has none.
    #[default]
    Right,
    /// The reads were still behind when their time was up.
    Stalled,
    /// This many keys were still behind after this time, but their number was falling.
    Shrinking { keys: usize, time: Duration },
}

/// The user's requests and reports during `tribunal up`.
pub struct UserOrders {
    /// The time of the run in which the system was up.
    pub time: Range<Duration>,
    /// The ids of the faults with `--optional`. Any other fault makes the verdict unknown if it has
    /// no effect.
    pub optional_faults: BTreeSet<u64>,
    /// The failures of the user's tests, in their own words.
    pub failures: Vec<String>,
}

/// A cluster that did not serve again after the heal.
pub struct NoRecovery {
    /// The length of the wait.
    pub time: Duration,
    pub why: String,
    /// The nodes that are not ready, or do not answer.
    pub nodes: Vec<NodeNumber>,
}

/// The outcome of `minority-down`: a few nodes stay broken, and the remaining ones must serve.
pub struct MinorityLoss {
    /// The fault that keeps the minority broken.
    pub last: LastFault,
    /// The number of all nodes.
    pub nodes: usize,
    /// The time at which the wait began.
    pub began: Duration,
    /// The length of the wait: until all remaining nodes had responded, or until the limit.
    pub time: Duration,
    /// Descriptions of everything that still did not work at the end. Empty if the remaining nodes
    /// serve.
    pub missing: Vec<String>,
}

impl MinorityLoss {
    pub fn waited(&self) -> Range<Duration> {
        self.began..self.began + self.time
    }

    /// Describes the remaining nodes: `3 of 5 nodes after n1 was killed`. `did` is inserted after
    /// "nodes".
    pub fn describe(&self, did: &str) -> String {
        let how = self.last.fault.info().nodes_were;
        let (nodes, away) = (self.nodes, self.last.nodes());
        let names = joined(away.iter().copied().map(node_name), " and ");
        let left = nodes - away.len();
        let were = if away.len() == 1 { "was" } else { "were" };
        format!("{left} of {nodes} nodes{did} after {names} {were} {how}")
    }
}

/// The final reads that a node did not complete.
pub struct MissedReads {
    pub node: NodeNumber,
    /// The number of reads without a response.
    pub reads: usize,
    /// The first such read, in words.
    pub first: String,
    /// The last error. `None` if the node responds, but the read never finishes.
    pub why: Option<String>,
    /// True if the last error was a refusal, which is fine if other nodes serve.
    pub refused: bool,
    /// True if the failures took so long that they may be timeouts. A client can report a timeout
    /// and a refusal in the same way, so it is then unknown whether the node hangs or refuses.
    pub slow: bool,
    /// True if the node served clients earlier.
    pub served: bool,
}
