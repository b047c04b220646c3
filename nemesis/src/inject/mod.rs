//! `Injection`: one fault in progress, with the steps that all faults take. The code for each kind
//! of fault, in `faults/injection/`, calls these steps.
//!
//! ```text
//!   claim its nodes ──> begin ── install ── evidence ──┐
//!         |                                   wait for its length
//!         '-- no target: skipped with a reason         │
//!                            end <── verify ── heal <──┘
//! ```
//!
//! To *claim* nodes is to reserve them until the heal, so that no other fault hits them. On the
//! way, the fault fills in its report: `say` adds evidence for people, `fact` adds evidence for
//! programs, and `because` explains what did not go as planned.
//!
//! | module | holds |
//! |---|---|
//! | `claims` | reserves the nodes |
//! | `processes` | ends, pauses and restarts nodes |
//! | `cluster` | requests to the cluster, and the status of its nodes |
//! | `dependencies` | lets a node start only when the services that it needs are ready |
//! | `deadlines` | time limits, stopping early |

use std::sync::Arc;
use std::time::{Duration, Instant};

use tribunal_histories::Value;

use crate::cluster::{Cluster, Processes};
use crate::disk::{CallFilter, FaultyDisk};
pub(crate) use crate::mechanisms::join::{first, join_all};
use crate::nemesis::{Absence, NemesisCore, held};
use crate::report::{FaultReport, Outcome};
use crate::schedule::{FaultPlan, Targets, TriggerEvent};
use crate::vocabulary::{DiskCall, Edge, Node, Shape, node_name, parse_node};

mod claims;
mod cluster;
mod deadlines;
mod dependencies;
mod processes;

pub(crate) use deadlines::{FaultTiming, RetryUntil, within};
pub(crate) use processes::{EndNodes, RestartInfo};

pub(crate) type NodeDisks = Vec<(Node, Arc<FaultyDisk>)>;

/// The result of a fault:
///
/// - `Ok(true)`: the fault is over, and its heal was verified.
/// - `Ok(false)`: the fault is over, but it may not be healed.
/// - `Err(why)`: the fault was skipped before it began.
pub(crate) type HealResult = Result<bool, String>;

/// A fault in progress, with its plan and the report that it builds up.
pub(crate) struct Injection<'a> {
    /// The state that all faults share, with the cluster and the claims on its nodes.
    pub core: &'a NemesisCore,
    pub plan: FaultPlan,
    pub report: FaultReport,
    pub timing: FaultTiming,
    /// The time at which the heal is due. Set when the fault begins.
    pub heal_at: Instant,
    /// A description of the trigger point that the fault has waited for, if any.
    pub moment: Option<String>,
    /// The client requests that the fault has started, and that the nemesis awaits after the heal.
    /// Most read back the last write that was acknowledged before a crash, to check that it has
    /// survived. A power loss may also leave a blocked write here.
    pub pending_requests: Vec<tokio::task::JoinHandle<()>>,
}

impl<'a> Injection<'a> {
    pub fn new(core: &'a NemesisCore, report: FaultReport, plan: FaultPlan) -> Self {
        let now = Instant::now();
        Injection {
            core,
            plan,
            report,
            // Placeholders. The nemesis sets the real times when the fault is about to begin.
            timing: FaultTiming {
                end: now,
                latest_start: now,
                half_length: Duration::ZERO,
            },
            heal_at: now,
            moment: None,
            pending_requests: Vec::new(),
        }
    }

    /// Creates an injection for a fault that will not be installed: the fault is invalid, or its
    /// heal failed and is repeated.
    pub fn from_report(core: &'a NemesisCore, report: FaultReport) -> Self {
        let plan = FaultPlan {
            at: Duration::ZERO,
            after: None,
            since: None,
            lasts: Duration::ZERO,
            targets: Targets::All,
            file: None,
        };
        Injection::new(core, report, plan)
    }

    pub fn cluster(&self) -> &'a dyn Cluster {
        &*self.core.cluster
    }

    pub fn processes(&self) -> &'a dyn Processes {
        self.core.cluster.processes()
    }

    /// Returns whether the fault must hit exactly the named nodes, with no substitute.
    pub fn has_exact_target(&self) -> bool {
        self.core.lock().has_exact_targets && matches!(self.plan.targets, Targets::Nodes(_))
    }

    /// Adds a clause to the human-readable evidence.
    pub fn say(&mut self, clause: impl AsRef<str>) {
        self.report.say(clause);
    }

    /// Adds a fact to the machine-readable evidence. Maps and lists are extended, not replaced,
    /// because a fault may hit nodes one after the other.
    pub fn fact(&mut self, name: &str, value: impl Into<Value>) {
        self.report.fact(name, value);
    }

    /// Records why something did not go as planned.
    pub fn because(&mut self, reason: impl AsRef<str>) {
        self.report.because(reason);
    }

    /// Marks the outcome as indeterminate, because the fault may be only partly in place.
    pub fn mark_unsure(&mut self, reason: impl AsRef<str>) {
        self.report.outcome = Outcome::Indeterminate;
        self.because(reason);
    }

    /// Claims the `nodes` that run and are under no other fault, and begins the fault on them.
    /// Fails if there are none, so that the fault is skipped.
    pub fn claim(&mut self, nodes: &[Node]) -> Result<Vec<Node>, &'static str> {
        let claimed = self.claim_running(nodes);
        if claimed.is_empty() {
            return Err("no target was available");
        }
        self.begin(&claimed);
        Ok(claimed)
    }

    /// Like `claim`, for nodes whose syncs and writes the harness intercepts. Also returns their
    /// disks.
    pub fn claim_disks(&mut self, nodes: &[Node]) -> Result<(Vec<Node>, NodeDisks), &'static str> {
        let disk = |node: &Node| Some((*node, self.processes().disk(*node)?));
        let disks: Option<NodeDisks> = nodes.iter().map(disk).collect();
        let mut disks = disks.ok_or("the harness cannot intercept the syncs of a target")?;
        let claimed = self.claim(nodes)?;
        disks.retain(|(node, _)| claimed.contains(node));
        Ok((claimed, disks))
    }

    /// Reports the fault as skipped, and releases its nodes. A skipped fault is still announced
    /// with both its `Edge`s, its beginning and its end.
    pub fn skip(&mut self, reason: impl AsRef<str>) {
        self.report.outcome = Outcome::Skipped;
        self.because(reason);
        self.release_nodes();
        self.core.announce(&self.report, Edge::Begin);
        self.core.announce(&self.report, Edge::End);
    }

    /// Announces that the fault is about to be installed on `nodes`. The fault's time counts from
    /// now.
    pub fn begin(&mut self, nodes: &[Node]) {
        self.begin_on(nodes.iter().copied().map(node_name).collect());
    }

    /// Like `begin`, for targets given by name, which need not be nodes.
    pub fn begin_on(&mut self, targets: Vec<String>) {
        self.report.targets = targets;
        self.report.times.began_ns = self.core.now_ns();
        self.heal_at = self.timing.heal_at();
        // A scenario or a user's test may have ordered this fault, and be waiting until it is in
        // place. Tell it that the installation begins.
        held::note_begin();
        self.core.announce(&self.report, Edge::Begin);
    }

    /// Notes whether the fault was seen to have an effect.
    pub fn took_effect(&mut self, effective: bool) {
        self.report.effective = effective;
        self.report.times.effective_ns = effective.then(|| self.core.now_ns());
        self.core.save_report(&self.report);
    }

    /// Waits until the fault's time is over, and begins its heal.
    pub async fn await_heal(&mut self) {
        self.core.until(self.heal_at).await;
        self.begin_heal();
    }

    /// Waits until the fault's time is over, and restarts the nodes that it has ended. Returns
    /// whether all are ready.
    pub async fn restart_later(&mut self, nodes: &[Node]) -> bool {
        self.await_heal().await;
        self.restart(nodes).await
    }

    pub fn begin_heal(&mut self) {
        let now_ns = self.core.now_ns();
        self.report.times.heal_began_ns = Some(now_ns);
        self.note_absence(Duration::from_nanos(now_ns - self.report.times.began_ns));
    }

    /// Records how long this fault kept its single target down, paused or cut off. A later fault
    /// may reach its trigger point while the node catches up. Its report then mentions the absence,
    /// as in `after 20 s away`.
    fn note_absence(&self, lasted: Duration) {
        // A fault with a trigger point records nothing. It may be such a later fault, and would
        // overwrite the absence that led to its trigger point.
        let has_trigger_point = self.plan.after.is_some_and(TriggerEvent::is_moment);
        // A partition cuts its target off only if it divides the nodes into two sides. A bridge, a
        // ring or a list of links does not.
        let is_cut_complete = self.report.shape.is_none_or(Shape::has_sides);
        if let [name] = &self.report.targets[..]
            && let Some(node) = parse_node(name)
            && self.report.fault.info().takes_nodes_away
            && is_cut_complete
            && !has_trigger_point
        {
            let ended = Instant::now();
            self.core
                .lock()
                .absences
                .insert(node, Absence { lasted, ended });
        }
    }

    /// Polls until `happened` returns true, the fault's time is over, or the nemesis stops.
    pub async fn poll_until(&self, every: Duration, mut happened: impl FnMut() -> bool) {
        while !happened() && Instant::now() < self.heal_at {
            let next = self.heal_at.min(Instant::now() + every);
            if !self.core.until(next).await {
                break;
            }
        }
    }

    /// Reports whether the fault is healed, and releases its nodes.
    pub fn end(&mut self, healed: bool) {
        self.set_healed(healed);
        self.release_nodes();
        self.core.announce(&self.report, Edge::End);
    }

    fn release_nodes(&self) {
        let nodes = self.cluster().nodes();
        self.core.lock().release(self.report.id, &nodes);
    }

    pub fn end_or_skip(&mut self, healed: HealResult) {
        match healed {
            Ok(healed) => self.end(healed),
            Err(why) => self.skip(why),
        }
    }

    pub fn set_healed(&mut self, healed: bool) {
        self.report.healed = healed;
        self.report.times.healed_ns = healed.then(|| self.core.now_ns());
    }

    /// Returns a seed for the random choices that the fault makes while it runs. The seed depends
    /// only on the nemesis's seed and the fault's planned time.
    pub fn seed(&self) -> u64 {
        self.core.lock().seed ^ self.plan.at.as_nanos() as u64
    }
}

fn add_clause(text: &mut String, clause: &str) {
    let separator = if text.is_empty() { "" } else { "; " };
    text.extend([separator, clause]);
}

/// Selects calls of this kind on the files that a fault names.
pub(crate) fn call_filter(plan: &FaultPlan, call: DiskCall) -> CallFilter {
    CallFilter {
        call,
        file: plan.file.clone(),
        // Select all calls of the kind, and not only the writes that make a file longer.
        only_longer: false,
    }
}

impl FaultReport {
    pub(crate) fn say(&mut self, clause: impl AsRef<str>) {
        add_clause(&mut self.evidence.says, clause.as_ref());
    }

    pub(crate) fn fact(&mut self, name: &str, value: impl Into<Value>) {
        let facts = &mut self.evidence.facts;
        match (facts.get_mut(name), value.into()) {
            (Some(Value::Map(all)), Value::Map(more)) => all.extend(more),
            (Some(Value::List(all)), Value::List(more)) => all.extend(more),
            (_, value) => drop(facts.insert(name.to_owned(), value)),
        }
    }

    pub(crate) fn because(&mut self, reason: impl AsRef<str>) {
        add_clause(self.reason.get_or_insert_default(), reason.as_ref());
    }
}
