//! The course of a run, phase by phase.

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
use tribunal_runtime::adapter::NodeNumber;
use tribunal_scripts::player::UnmetExpectation;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::HumanTime;

use super::control::{ControlOutcome, Experiment};
use super::digests::Digests;
use super::in_doubt::{BlockedTxns, Termination};
use super::recovery::Lapse;
use super::uptime::{LoadUptime, length};

/// A field keeps its default if the run ended before its phase.
#[derive(Default)]
pub struct Course {
    // The start.
    pub never_served: Option<String>,
    /// Processes that ended without being asked to, then or later.
    pub exits: Vec<ExitEvent>,

    // The load.
    pub faults: Vec<FaultReport>,
    pub scenarios: Vec<ScenarioReport>,
    pub rounds: Vec<RoundReport>,
    /// The reason why a script of the plan has not had its rounds.
    pub unreached: Option<String>,
    /// The `expect` that has failed, with the time of the history at which it did.
    pub unmet: Option<(Duration, UnmetExpectation)>,
    /// Set if a round has ended halfway through changes that no heal undoes. Its nodes stay as they are.
    pub is_abandoned: bool,
    /// Describes a crash or a promised failover that the run should have reached.
    pub missed_essentials: Option<String>,
    /// The time of the history at which a check during the load first saw a violation.
    pub violation_seen: Option<Duration>,
    /// Whether a violation has ended the rounds.
    pub has_failed_round: bool,
    pub read_backs: Vec<ReadBack>,
    /// The last time of the history at which the system had recovered from a round.
    pub last_recovery: Duration,
    /// Set if the system did not work although no fault was in place. That ends the load.
    pub breakdown: Option<Breakdown>,
    /// How long the cluster served, unless a violation, a breakdown or a flood ended the load.
    pub uptime: Option<LoadUptime>,
    pub blocked: Option<BlockedTxns>,
    /// Set if the user has asked for each fault.
    pub orders: Option<UserOrders>,

    // The heal.
    pub healing: Healing,
    /// The nodes that were started again, and neither get ready nor make progress. `healing` has an entry for each.
    pub hung_nodes: Vec<NodeNumber>,
    /// Whether the other nodes served during the last fault, which leaves a few nodes broken.
    pub survivors: Option<MinorityLoss>,
    /// The time from the heal until the cluster served again.
    pub recovered: Option<Duration>,
    /// Set if it did not.
    pub stuck: Option<NoRecovery>,
    /// Whether a node then failed its probe, or kept exiting.
    pub has_unready_node: bool,
    /// Whether all transactions were decided in the end.
    pub termination: Termination,

    // The final reads.
    /// Nodes that left final reads unanswered.
    pub unanswered: Option<Vec<MissedReads>>,
    pub settlement: Settlement,
    pub digests: Digests,
    /// Whether the traces have shown all that a protocol promises for the end.
    pub has_met_ends: bool,
    /// The phases whose wait for reads got extra time on an overloaded host, in which nothing changed.
    pub made_up_waits: Vec<Phase>,

    // The control, if a verdict depends on one.
    pub control: Option<(Experiment, ControlOutcome)>,

    // An early end.
    /// Set if the nodes flooded each other.
    pub flood: Option<String>,
    /// Set by a violation, or by a mistake in the user's model.
    pub stopped: bool,
    pub interrupted: bool,
    /// Set if the interruption was the deadline of `--for`, and not Ctrl-C.
    pub is_out_of_time: bool,
}

impl Course {
    pub fn has_ended_early(&self) -> bool {
        self.interrupted || self.stopped || self.is_abandoned || self.flood.is_some()
    }

    /// The cause of an interruption, in words.
    pub fn interruption(&self) -> &'static str {
        if self.is_out_of_time {
            "cut short by --for"
        } else {
            "interrupted"
        }
    }

    /// Whether all nodes and links work again.
    pub fn is_healed(&self) -> bool {
        self.exits.is_empty() && self.healing.complete()
    }

    /// Whether nothing has kept the load from its later rounds.
    pub fn has_had_all_rounds(&self) -> bool {
        !self.has_ended_early()
            && self.is_healed()
            && self.breakdown.is_none()
            && !self.has_failed_round
    }

    /// How long the check after a scenario has waited in vain for this symptom to end.
    pub fn time_waited_with(&self, symptom: &Symptom) -> Duration {
        let is_down = *symptom == Symptom::NoService && self.lapse().is_some_and(|it| it.is_total);
        let same = self
            .breakdown
            .as_ref()
            .filter(|it| is_down || it.symptom == *symptom);
        same.map_or(Duration::ZERO, |it| length(&it.time))
    }

    /// The violation of the rule for recovery, if there was one.
    pub fn lapse(&self) -> Option<&Lapse> {
        match &self.breakdown.as_ref()?.symptom {
            Symptom::Lapse(lapse) => Some(lapse),
            _ => None,
        }
    }

    /// Whether all faults are healed, and the cluster serves again.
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
    /// What had come before, in words: `the scenario stall`, `a fault`. `None` in a run without faults.
    pub after: Option<String>,
    pub symptom: Symptom,
    /// The time of the history in which the check waited for it to end.
    pub time: Range<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Symptom {
    /// A node is not ready.
    NoService,
    Lapse(Lapse),
    /// It refuses clients, and logs no more entries while the others do.
    IdleFollower(String),
    /// It is so many entries behind, and does not gain on the others while clients write.
    StaysBehind(String, u64),
    FailingTest,
    StalledWork,
    StalledJobs,
    UnreadKeys,
    /// Mostly the rule for recovery sees that first.
    RefusedJobs,
    /// Reads kept lacking acknowledged writes, although they may lag only for a while.
    MissingWrites,
    DivergedReplicas,
    /// Seen during a fault that `serves-without` covers. `minority-down` repeats that fault.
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

/// The end of the wait for stale and eventual reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Settlement {
    #[default]
    Right,
    /// They were still behind when their time was up.
    Stalled,
    /// So many keys were behind after this time, but fewer and fewer.
    Shrinking { keys: usize, time: Duration },
}

/// What the user has said during `tribunal up`.
pub struct UserOrders {
    /// The time of the run in which the system was up.
    pub time: Range<Duration>,
    /// The ids of the faults that need no effect.
    pub optional_faults: BTreeSet<u64>,
    /// The failures of the user's tests, in their own words.
    pub failures: Vec<String>,
}

pub struct NoRecovery {
    pub time: Duration,
    pub why: String,
    /// The nodes that are not ready, or do not answer.
    pub nodes: Vec<NodeNumber>,
}

/// The service of the remaining nodes while a few stay broken.
pub struct MinorityLoss {
    /// The fault on the others.
    pub last: LastFault,
    /// The number of all nodes.
    pub nodes: usize,
    /// The time of the history at which the wait began.
    pub began: Duration,
    /// The time until all of them had answered, or until the limit.
    pub time: Duration,
    /// What did not work until the end; empty if they serve.
    pub missing: Vec<String>,
}

impl MinorityLoss {
    pub fn waited(&self) -> Range<Duration> {
        self.began..self.began + self.time
    }

    /// Describes them: `3 of 5 nodes after n1 was killed`.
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
    /// The number of reads without an answer.
    pub reads: usize,
    /// The first of them, in words.
    pub first: String,
    /// The last error; `None` if the node answers, but the read does not come to an end.
    pub why: Option<String>,
    /// Whether that was a refusal, which is fine if other nodes serve.
    pub refused: bool,
    /// Whether nearly all the time passed in waiting. Then nobody knows whether the node refuses or
    /// hangs: a client can report both as a failure.
    pub slow: bool,
    /// Whether it answered clients before.
    pub served: bool,
}
