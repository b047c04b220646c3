//! The faults of a run with their times and targets, known before the first one starts.
//!
//! A schedule is generated from a seed ([`draw`]) or read from a file ([`Schedule::load`]); a
//! replay uses the file. It has no absolute times, and the same inputs give the same bytes.
//!
//! ```text
//! {"seed":7,"faults":[
//!   {"at":"1.25s","for":"2s","fault":"kill","quiet":true,"targets":["n2","n4"]},
//!   {"at":"3s","for":"1.5s","fault":"pause","targets":"leader"},
//!   {"at":"4s","for":"2s","fault":"partition","shape":"halves","cut":"hold","targets":["n1","n3"]},
//!   {"at":"5s","for":"1s","fault":"crash-at","crash":{"after":"answer","ordinal":3},"targets":["n2"]},
//!   {"at":"7s","for":"2s","fault":"loss","strength":"20%","targets":["n1"]},
//!   {"at":"9s","for":"1s","fault":"damage","damage":"flip","targets":["n3"]},
//!   {"at":"11s","for":"1s","fault":"clock","clock":"jump +90s","targets":["n1"]},
//!   {"at":"13s","for":"1s","fault":"power-loss","sync":3,"targets":"all"},
//!   {"at":"15s","for":"1s","fault":"disk-error","error":"eio-once","call":"write","targets":["n2"]},
//!   {"after":{"sync":40},"file":"wal/*","for":"1s","fault":"kill","targets":["n2"]}
//! ]}
//! ```
//!
//! | `targets` | meaning |
//! |---|---|
//! | `["n1","n3"]` | these nodes |
//! | `"all"` | every node |
//! | `"rolling"` | every node, one after the other |
//! | `"leader"`, `"coordinator"`, `"prepared"` | the node with that [`Role`] when the fault is installed |
//!
//! A system of several services has more targets, which `services.rs` lists. To parse their names,
//! this module uses `declared_stack()`: the system's list of services, which the program sets once
//! for the whole process.
//!
//! Next to `faults`, `"last": {"fault":"kill","targets":["n2"]}` is a [`LastFault`].
//!
//! With `"after": {"ok": 500}`, a fault waits for a [`TriggerEvent`] from its time on; `at` is then
//! optional.
//!
//! The targets of a partition are the nodes on one side, or the node that keeps its links in a
//! `bridge`. `isolate-leader` needs `"leader"`, and `isolate-coordinator` needs `"coordinator"`. A
//! partition with `"links": [["n1","n2"]]` needs neither shape nor targets.
//!
//! A `crash` can name a kind of message or record, as in `{"after":"send:vote-reply","ordinal":1}`.
//! When the first target has crashed, the others are killed: at once, or after a `lag` such as
//! `"50ms"`.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tribunal_adapter::node_names::declared_stack;

use crate::fault::{
    ClockChange, CrashPlace, Cut, Damage, DiskCall, DiskError, FaultKind, Node, Role, ServiceEdge,
    Shape, Strength, node_name, parse_node,
};
use crate::vocabulary::{BytePattern, FileAction};

mod budget;
mod check;
mod draw;
mod event;
mod final_fault;
mod options;
mod overlap;
mod read;
pub(crate) mod services;

#[doc(hidden)] // for the program
pub use crate::rng::log_uniform;
pub use crate::rng::stream;
pub use budget::Budget;
#[cfg(unix)]
pub(crate) use check::FaultPlan;
pub(crate) use check::validate;
pub use draw::draw;
pub use draw::stack::{EdgeOptions, ServiceOptions, StackOptions, draw_stack};
pub use event::{AwaitedLeader, Precursor, TriggerEvent};
pub use final_fault::LastFault;
pub use options::plural;
pub use options::{DrawError, LASTS_MS_MIN, ScheduleOptions};
pub use overlap::FaultOverlap;
pub use read::ScheduleError;
pub(crate) use tribunal_adapter::span;
pub use tribunal_adapter::span::{Seconds, parse_span};

/// The faults of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    /// The seed that the schedule was generated from; 0 if it was written by hand.
    pub seed: u64,
    /// The faults, sorted by start time. The position of a fault is its id.
    pub faults: Vec<ScheduledFault>,
    /// The fault that begins when all others are healed. It hits a minority, and lasts until the
    /// remaining nodes have served requests without them.
    pub last: Option<LastFault>,
}

/// The latest times for faults that have to wait, counted like the times of the schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultWindow {
    /// The limit for faults on nodes and links. The rest of the workload is its *quiet time*, in
    /// which the system can recover.
    pub quiet: Duration,
    /// The limit for the faults that only ask the cluster for a change, and so disturb little:
    /// `membership`, `transfer` and `compact`.
    pub end: Duration,
}

/// One fault of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `fault`")]
pub struct ScheduledFault {
    /// The start of the fault, counted from the start of the workload.
    #[serde(with = "span", default = "event::no_time")]
    pub at: Duration,
    /// The event that the fault waits for from `at` on.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub after: Option<TriggerEvent>,
    /// The call that must come before that event, if the event is a call too.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub since: Option<Precursor>,
    /// The length of the fault.
    #[serde(rename = "for", with = "span")]
    pub lasts: Duration,
    /// The kind of fault.
    pub fault: FaultKind,
    /// The shape in which a partition divides the cluster.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub shape: Option<Shape>,
    /// The way in which a partition cuts its links.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub cut: Option<Cut>,
    /// The links that a partition cuts, if it lists them.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub links: Vec<NodePair>,
    /// The output after which a node ends itself.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub crash: Option<CrashPlace>,
    /// The strength, for faults that have a strength.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub strength: Option<Strength>,
    /// The bytes that a request must contain for the fault to hit its response; any request if not
    /// given.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub to: Option<BytePattern>,
    /// The maximum number of responses that the fault hits.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub times: Option<u64>,
    /// The damage to a file.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub damage: Option<Damage>,
    /// The sync at which the power is lost, from 1, counted from the start of the fault.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub sync: Option<u64>,
    /// The error with which calls on files fail.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub error: Option<DiskError>,
    /// The kind of the calls that fail; syncs if not given.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub call: Option<DiskCall>,
    /// A pattern such as `wal/*` for files in the node's data folder, whose calls count;
    /// all if not given.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub file: Option<String>,
    /// The change to a clock.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub clock: Option<ClockChange>,
    /// True if clients first pause, so that the last acknowledged write is known.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub quiet: bool,
    /// True if only the main process of each node is killed, as `kill -9 PID` does.
    #[serde(
        rename = "main-process",
        skip_serializing_if = "std::ops::Not::not",
        default
    )]
    pub main_process: bool,
    /// The nodes that the fault hits. For a partition, the nodes on one side, or the node that
    /// keeps its links in a bridge. Listed links imply the targets.
    #[serde(default = "no_targets")]
    pub targets: Targets,
}

fn no_targets() -> Targets {
    Targets::Nodes(Vec::new())
}

/// The two ends of a link. Written as a list of their names; a cut in one direction takes the first
/// as its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "[String; 2]", into = "[String; 2]")]
pub struct NodePair(pub Node, pub Node);

impl TryFrom<[String; 2]> for NodePair {
    type Error = String;

    fn try_from([one, other]: [String; 2]) -> Result<NodePair, String> {
        Ok(NodePair(node_named(&one)?, node_named(&other)?))
    }
}

impl From<NodePair> for [String; 2] {
    fn from(NodePair(one, other): NodePair) -> [String; 2] {
        [one, other].map(node_name)
    }
}

fn node_named(name: &str) -> Result<Node, String> {
    let example = node_name(1);
    parse_node(name).ok_or_else(|| format!("expected a node such as {example:?}, found {name:?}"))
}

/// The nodes that a scheduled fault hits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Targets {
    /// The node with this role when the fault is installed. Written as the role's name.
    Role(Role),
    /// Every node. Written as `"all"`.
    All,
    /// Every node, one after the other. Written as `"rolling"`.
    Rolling,
    /// These nodes, in order. Written as a list of names.
    Nodes(Vec<Node>),
    /// The node that leads this service when the fault is installed. Written as `"db.leader"`.
    LeaderOf(String),
    /// Every node of this service, one after the other. Written as `"app.rolling"`.
    RollingOf(String),
    /// The connections between two services, instead of those of clients. Written as `"app->db"`.
    Edge(ServiceEdge),
}

impl Targets {
    /// Returns whether the nodes are hit one after the other.
    pub fn is_rolling(&self) -> bool {
        matches!(self, Targets::Rolling | Targets::RollingOf(_))
    }
}

impl Schedule {
    /// Returns the content of `schedule.json`, with one fault per line.
    pub fn to_json(&self) -> String {
        // Plain strings and lists can always be JSON.
        let line = |fault| serde_json::to_string(fault).expect("a fault is plain data");
        let lines: Vec<String> = self.faults.iter().map(line).collect();
        let faults = match lines.len() {
            0 => String::new(),
            _ => format!("\n    {}\n  ", lines.join(",\n    ")),
        };
        // Plain data, like a fault.
        let last = self.last.as_ref().map(|last| {
            let last = serde_json::to_string(last).expect("the last fault is plain data");
            format!(",\n  \"last\": {last}")
        });
        let (seed, last) = (self.seed, last.unwrap_or_default());
        format!("{{\n  \"seed\": {seed},\n  \"faults\": [{faults}]{last}\n}}\n")
    }

    /// Returns the latest planned end of any fault.
    pub fn end(&self) -> Duration {
        let ends = self.faults.iter().map(ScheduledFault::end);
        ends.max().unwrap_or_default()
    }

    /// Returns the time until which a fault may wait for a role, or for its request to take effect.
    ///
    /// A late fault must be over when the next fault that it would disturb begins, or at the end of
    /// the window. To meet that deadline, it may be shortened to half of its length. For example, a
    /// kill of 2 s is followed by a pause at 6 s. The kill must last at least 1 s, so it may start
    /// as late as 5 s.
    #[cfg(unix)]
    pub(crate) fn latest_start(&self, fault: &ScheduledFault, window: FaultWindow) -> Duration {
        if fault.after.is_some() {
            // An event can come at any time, whatever else is due.
            return window.quiet.max(fault.end()) - fault.lasts;
        }

        // A request to the cluster, such as a change of its members, only gets in the way of
        // requests of its kind. All other faults get in each other's way.
        let is_request = fault.fault.is_asked_for();
        let window_end = if is_request { window.end } else { window.quiet };
        let in_the_way = |other: &&ScheduledFault| match is_request {
            true => other.fault == fault.fault,
            false => !other.fault.is_asked_for(),
        };

        // Skip the faults that begin before this one ends, since that overlap is planned. The
        // second condition also skips this fault itself if its length is 0.
        let later = self
            .faults
            .partition_point(|other| other.at < fault.end() || other.at == fault.at);
        let next = self.faults[later..].iter().find(in_the_way);
        let next_start = next.map_or(window_end, |other| other.at);

        let over_by = next_start.min(window_end).max(fault.end());
        over_by - fault.lasts / 2
    }

    /// Returns the actions on files that faults wait for.
    pub fn awaited_actions(&self) -> impl Iterator<Item = FileAction> {
        let faults = self.faults.iter();
        let precursors = faults
            .clone()
            .filter_map(|it| Some(it.since.as_ref()?.call));
        faults
            .filter_map(ScheduledFault::waits_for_action)
            .chain(precursors)
    }

    /// Returns the first sync or write that a fault waits for, if any fault does.
    #[doc(hidden)] // only for programs of earlier releases
    pub fn waits_for_calls(&self) -> Option<DiskCall> {
        self.faults.iter().find_map(ScheduledFault::waits_for_call)
    }

    /// Returns the file calls that the harness must intercept for this schedule, if any. Disk
    /// faults and trigger points need a node to stop at such a system call, and *ask* the harness
    /// whether it may go on.
    ///
    /// The result is a level: `Sync` intercepts only syncs, `Write` also writes, and `Read` all
    /// three.
    #[cfg(unix)]
    pub fn asks(&self) -> Option<DiskCall> {
        self.calls_to_intercept(None)
    }

    /// Like [`Schedule::asks`], for one node. Intercepted writes slow a node down, so a fault
    /// that waits for a write needs that level only at its own targets.
    #[cfg(unix)]
    pub fn asks_of(&self, node: Node) -> Option<DiskCall> {
        self.calls_to_intercept(Some(node))
    }

    /// Returns the highest level that any fault needs at `node`, or at any node for `None`.
    #[cfg(unix)]
    fn calls_to_intercept(&self, node: Option<Node>) -> Option<DiskCall> {
        let of_fault = |fault: &ScheduledFault| {
            let awaited = fault.waits_for_action().map(|action| match action {
                FileAction::Write => DiskCall::Write,
                _ => DiskCall::Sync,
            });
            // The fault waits for calls of other nodes, so this node gets only the cheapest level.
            if awaited.is_some() && !fault.may_hit(node) {
                return Some(DiskCall::Sync);
            }
            let needed_by_kind = fault.fault.def().calls.map(|calls| calls(fault));
            awaited.max(needed_by_kind)
        };
        let calls = self.faults.iter().filter_map(of_fault).max();

        // Only the writes show which data a power loss can take.
        if self.may_cut_power(node) {
            return calls.max(Some(DiskCall::Write));
        }
        calls
    }

    /// Returns whether the power of this node may fail. With `None`, checks all nodes.
    pub fn may_cut_power(&self, node: Option<Node>) -> bool {
        let mut losses = self
            .faults
            .iter()
            .filter(|it| it.fault == FaultKind::PowerLoss);
        losses.any(|fault| fault.may_hit(node))
    }

    /// Returns the kinds of faults in the schedule, each once.
    pub fn kinds(&self) -> Vec<FaultKind> {
        let kinds: BTreeSet<FaultKind> = self.faults.iter().map(|fault| fault.fault).collect();
        kinds.into_iter().collect()
    }
}

impl ScheduledFault {
    /// Creates a fault without options of its own.
    pub fn new(fault: FaultKind, at: Duration, lasts: Duration, targets: Targets) -> Self {
        ScheduledFault {
            at,
            after: None,
            since: None,
            lasts,
            fault,
            shape: None,
            cut: None,
            links: Vec::new(),
            crash: None,
            strength: None,
            to: None,
            times: None,
            damage: None,
            sync: None,
            error: None,
            call: None,
            file: None,
            clock: None,
            quiet: false,
            main_process: false,
            targets,
        }
    }

    /// Returns the names of the options that are set and that only some kinds of fault have.
    fn options(&self) -> Vec<String> {
        const OF_ALL: [&str; 7] = ["at", "after", "since", "for", "fault", "file", "targets"];
        let fields = serde_json::to_value(self).expect("a fault is plain data");
        let fields = fields.as_object().into_iter().flat_map(|all| all.keys());
        let own = fields.filter(|name| !OF_ALL.contains(&&***name));
        own.cloned().collect()
    }

    /// Returns false only if the fault names its nodes, and `node` is not among them. `None`
    /// stands for any node.
    fn may_hit(&self, node: Option<Node>) -> bool {
        match (&self.targets, node) {
            (Targets::Nodes(named), Some(node)) => named.contains(&node),
            _ => true,
        }
    }

    fn waits_for_action(&self) -> Option<FileAction> {
        Some(self.after?.at_action()?.0)
    }

    pub(crate) fn waits_for_call(&self) -> Option<DiskCall> {
        Some(self.after?.at_call()?.0)
    }

    /// Returns the planned end of the fault, if it does not have to wait.
    pub fn end(&self) -> Duration {
        self.at + self.lasts
    }
}

impl fmt::Display for Targets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Targets::Role(role) => role.fmt(f),
            Targets::All => f.pad("all"),
            Targets::Rolling => f.pad("rolling"),
            Targets::LeaderOf(service) => f.pad(&format!("{service}.leader")),
            Targets::RollingOf(service) => f.pad(&format!("{service}.rolling")),
            Targets::Edge(edge) => edge.fmt(f),
            Targets::Nodes(nodes) => {
                let names: Vec<String> = nodes.iter().copied().map(node_name).collect();
                f.pad(&names.join(","))
            }
        }
    }
}

impl Serialize for Targets {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Targets::Role(role) => role.serialize(serializer),
            Targets::Nodes(nodes) => serializer.collect_seq(nodes.iter().copied().map(node_name)),
            Targets::All
            | Targets::Rolling
            | Targets::LeaderOf(_)
            | Targets::RollingOf(_)
            | Targets::Edge(_) => serializer.collect_str(self),
        }
    }
}

impl<'de> Deserialize<'de> for Targets {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TargetsVisitor)
    }
}

struct TargetsVisitor;

impl<'de> serde::de::Visitor<'de> for TargetsVisitor {
    type Value = Targets;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let roles: Vec<String> = Role::ALL.iter().map(|r| format!("\"{r}\"")).collect();
        write!(f, "targets: {}, ", roles.join(", "))?;
        f.write_str("\"all\" or a list of nodes such as [\"n1\"]")
    }

    fn visit_str<E: serde::de::Error>(self, word: &str) -> Result<Targets, E> {
        let unknown = || E::invalid_value(serde::de::Unexpected::Str(word), &self);
        match word {
            "all" => Ok(Targets::All),
            "rolling" => Ok(Targets::Rolling),
            // A service takes precedence over a role with the same name.
            name if services::nodes_named(name).is_ok() => {
                services::parse_targets(name).map_err(E::custom)
            }
            other => match other.parse() {
                Ok(role) => Ok(Targets::Role(role)),
                Err(_) if declared_stack().is_none() => Err(unknown()),
                Err(_) => services::parse_targets(other).map_err(E::custom),
            },
        }
    }

    fn visit_seq<A: serde::de::SeqAccess<'de>>(self, mut names: A) -> Result<Targets, A::Error> {
        let mut nodes = Vec::new();
        while let Some(name) = names.next_element::<String>()? {
            let named = match declared_stack() {
                Some(stack) => stack.lasting_nodes(&name),
                None => node_named(&name).map(|node| vec![node]),
            };
            nodes.extend(named.map_err(serde::de::Error::custom)?);
        }
        nodes.sort_unstable();
        nodes.dedup();
        Ok(Targets::Nodes(nodes))
    }
}

#[doc(hidden)] // former names
pub use self::{AwaitedLeader as Leads, FaultWindow as Room, TriggerEvent as Event};

#[cfg(all(test, unix))]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn a_fault_that_has_to_wait_is_over_when_it_would_be_in_the_way() {
        let text = r#"{"faults": [
            {"at":"1s","for":"2s","fault":"membership","targets":["n1"]},
            {"at":"1s","for":"2s","fault":"kill","targets":"leader"},
            {"at":"5s","for":"1s","fault":"transfer","targets":["n2"]},
            {"at":"6s","for":"2s","fault":"pause","targets":["n1"]},
            {"at":"9s","for":"4s","fault":"membership","targets":["n2"]}
        ]}"#;
        let schedule = Schedule::parse(Path::new("s.json"), text, 3).unwrap();
        let latest_starts = |quiet: u64, end: u64| {
            let (quiet, end) = (Duration::from_secs(quiet), Duration::from_secs(end));
            let of = |fault| schedule.latest_start(fault, FaultWindow { quiet, end });
            let all: Vec<f64> = schedule
                .faults
                .iter()
                .map(|f| of(f).as_secs_f64())
                .collect();
            all
        };
        assert_eq!(latest_starts(15, 20), [8.0, 5.0, 19.5, 14.0, 18.0]);
        // A fault always has at least its own planned time.
        assert_eq!(latest_starts(4, 4), [3.0, 3.0, 5.5, 7.0, 11.0]);
    }

    #[test]
    fn only_the_target_of_an_aimed_fault_has_its_writes_intercepted() {
        let text = r#"{"faults": [{"after":{"write":1},"for":"1s","fault":"power-loss","targets":["n2"]}]}"#;
        let schedule = Schedule::parse(Path::new("s.json"), text, 3).unwrap();

        let calls = [1, 2].map(|node| schedule.asks_of(node));
        assert_eq!(calls, [Some(DiskCall::Sync), Some(DiskCall::Write)]);
        assert_eq!(schedule.asks(), Some(DiskCall::Write));
    }
}
