//! A cluster without processes, which records every action on it.

use std::future::ready;
use std::ops::Range;
use std::rc::Rc;

use serde_json::json;
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{BoxFuture, FaultKind, FaultReport, LogPattern, Strength};

use super::*;
use crate::command_step::CommandStep;
use crate::fault_step::FaultStep;
use crate::heal::planned_nodes;
use crate::observations::Goal;
use crate::outline::planned_cuts;
use crate::start_step::StartStep;
use crate::wait::Ballast;
use crate::wait::Wait;

pub const SECOND: Duration = Duration::from_secs(1);
pub const RUN_TIME: Duration = Duration::from_secs(600);
const ELECTION: Duration = Duration::from_secs(2);
const RESTART: Duration = Duration::from_secs(3);

/// A fake cluster of three nodes. n3 leads, and claims to lead even when it is cut off. n2 succeeds
/// it after an election. A majority takes a second for any goal. No trigger point is ever reached,
/// and no weak loss has an effect.
///
/// Only n3 sends, once a second. No change of members ends. A command takes a second, and prints
/// the seconds so far: `false` fails, `hang` never ends, and `log` logs a line.
pub struct FakeStage {
    pub began: Instant,
    /// Each fault with the time at which its heal begins.
    pub faults: Vec<(ScheduledFault, Option<Instant>)>,
    faults_max: usize,
    /// A token of which each pause of the workload holds a clone.
    load: Rc<()>,
    pub events: Vec<String>,
    pub unstarted: Vec<Node>,
    /// Each command with its node, and each start.
    pub commands: Vec<(Node, CommandStep)>,
    pub starts: Vec<(Node, StartStep)>,
    logged: Vec<Node>,
    is_unmet: bool,
    /// The state before each step, and after the last one.
    pub moments: Vec<Moment>,
}

pub struct Moment {
    pub at: Instant,
    pub running: Vec<Node>,
    /// The ids of the faults that wait for their heal.
    pub held: Vec<usize>,
    pub is_load_on: bool,
    /// The lengths of the stage's lists.
    pub faults: usize,
    pub commands: usize,
    pub starts: usize,
}

impl FakeStage {
    pub fn new(script: &Script, faults_max: usize) -> FakeStage {
        FakeStage {
            began: Instant::now(),
            faults: Vec::new(),
            faults_max,
            load: Rc::default(),
            events: Vec::new(),
            unstarted: script.down.clone(),
            commands: Vec::new(),
            starts: Vec::new(),
            logged: Vec::new(),
            is_unmet: false,
            moments: Vec::new(),
        }
    }

    /// Returns the nodes that a fault has hit.
    pub fn nodes_of(&self, id: usize) -> Vec<Node> {
        match &self.faults[id].0 {
            fault if fault.after.is_some() => Vec::new(),
            fault if matches!(fault.targets, Targets::Role(_)) => vec![3],
            fault => planned_nodes(fault, 3),
        }
    }

    pub fn has_hit(&self, node: Node) -> bool {
        (0..self.faults.len()).any(|id| self.nodes_of(id).contains(&node))
    }

    fn is_in_place(&self, id: usize) -> bool {
        let (fault, heal) = &self.faults[id];
        self.began.elapsed() >= fault.at && heal.is_none_or(|heal| Instant::now() < heal)
    }

    fn note_moment(&mut self) {
        self.moments.push(Moment {
            at: Instant::now(),
            running: (1..=3).filter(|node| self.is_running(*node)).collect(),
            held: (0..self.faults.len())
                .filter(|id| self.faults[*id].1.is_none())
                .collect(),
            is_load_on: Rc::strong_count(&self.load) == 1,
            faults: self.faults.len(),
            commands: self.commands.len(),
            starts: self.starts.len(),
        });
    }

    fn add(&mut self, fault: ScheduledFault, at: Instant, is_held: bool) -> u64 {
        self.log(at, fault.fault.name(), &fault);
        let heal = (!is_held).then_some(at + fault.lasts);
        self.faults.push((fault, heal));
        self.faults.len() as u64 - 1
    }

    fn log(&mut self, at: Instant, verb: &str, fault: &ScheduledFault) {
        let seconds = (at - self.began).as_secs();
        let idle = if Rc::strong_count(&self.load) > 1 {
            " idle"
        } else {
            ""
        };
        self.events
            .push(format!("{seconds}s {verb} {}{idle}", fault.targets));
    }
}

impl Stage for FakeStage {
    type LoadPause = Rc<()>;

    async fn pause_load(&mut self) -> Result<Rc<()>, Miss> {
        Ok(Rc::clone(&self.load))
    }

    fn begin_contention(&mut self, gap: Duration) {
        self.events.push(format!("contention {gap:?}"));
    }

    fn note_step(&mut self, _: usize) {
        self.note_moment();
    }

    fn note_skip(&mut self, position: usize) {
        self.events.push(format!("skipped step {}", position + 1));
    }

    async fn note_end_of_steps(&mut self, _: bool) {
        self.note_moment();
    }

    fn deadline(&self) -> Option<Instant> {
        Some(self.began + RUN_TIME)
    }

    fn operator(&mut self) -> &mut dyn Operator {
        self
    }

    fn is_running(&self, node: Node) -> bool {
        let is_stopped_by = |id: usize| {
            let stops = matches!(
                self.faults[id].0.fault,
                FaultKind::Kill | FaultKind::Pause | FaultKind::PowerLoss
            );
            stops && self.is_in_place(id) && self.nodes_of(id).contains(&node)
        };
        !self.unstarted.contains(&node) && !(0..self.faults.len()).any(is_stopped_by)
    }

    fn links_cut_by(&self, id: u64) -> Vec<(Node, Node)> {
        let mut fault = self.faults[id as usize].0.clone();
        if !self.is_in_place(id as usize) || fault.after.is_some() {
            return Vec::new();
        }
        fault.targets = Targets::Nodes(self.nodes_of(id as usize));
        planned_cuts(&fault, 3)
    }

    fn last_sent(&self, node: Node) -> Option<Instant> {
        let heartbeat = self.began + self.began.elapsed().as_secs() as u32 * SECOND;
        (node == 3).then_some(heartbeat)
    }

    async fn current_leaders(&self, nodes: &[Node]) -> Vec<Node> {
        Vec::from_iter(self.leader_among(nodes).await)
    }

    fn is_broken(&self) -> bool {
        let mut faults = self.faults.iter();
        self.is_unmet || faults.any(|(it, _)| it.fault == FaultKind::Terminate)
    }

    fn recovery_limit(&self) -> Duration {
        30 * SECOND
    }

    fn request_limit(&self) -> Duration {
        6 * SECOND
    }

    async fn leader_among(&self, nodes: &[Node]) -> Option<Node> {
        match nodes {
            [.., 3] => Some(3),
            [1, 2] if self.began.elapsed() >= ELECTION && self.has_hit(3) => Some(2),
            _ => None,
        }
    }

    fn allows(&self, faults: Vec<ScheduledFault>) -> bool {
        faults.len() <= self.faults_max
    }

    fn start(&mut self, fault: ScheduledFault, step: &FaultStep) -> u64 {
        self.add(fault, Instant::now(), step.is_held())
    }

    fn start_timed(&mut self, faults: Vec<ScheduledFault>, _: Option<Duration>) -> Range<u64> {
        let first = self.faults.len() as u64;
        for fault in faults {
            self.add(fault.clone(), self.began + fault.at, false);
        }
        first..self.faults.len() as u64
    }

    fn release(&mut self, id: u64) {
        self.faults[id as usize].1 = Some(Instant::now());
        self.log(Instant::now(), "heal", &self.faults[id as usize].0.clone());
    }

    async fn await_in_place(&self, id: u64) -> bool {
        self.faults[id as usize].0.fault != FaultKind::Membership
    }

    async fn await_end(&self, id: u64) {
        while !self.has_ended(id) {
            sleep(POLL_INTERVAL).await;
        }
    }

    fn has_ended(&self, id: u64) -> bool {
        let (fault, Some(heal)) = &self.faults[id as usize] else {
            return false;
        };
        match fault.fault {
            FaultKind::Kill => Instant::now() >= *heal + RESTART,
            // A partition's links are verified only when no other fault cuts them.
            FaultKind::Partition if self.faults.iter().any(|it| it.1.is_none()) => false,
            _ => Instant::now() >= *heal,
        }
    }

    fn report(&self, id: u64) -> Option<FaultReport> {
        let (fault, _) = &self.faults[id as usize];
        if self.began.elapsed() < fault.at {
            return None;
        }
        let is_skipped = fault.after.is_some();
        let hit = Vec::from_iter(
            self.nodes_of(id as usize)
                .into_iter()
                .map(tribunal_nemesis::node_name),
        );
        let report = json!({
            "id": id, "fault": fault.fault, "shape": null, "targets": hit, "healed": true,
            "outcome": if is_skipped { "skipped" } else { "installed" },
            "effective": !is_skipped && fault.strength != Some(Strength::Percent(1)),
            "evidence": {"says": "", "facts": {}}, "began_ns": 0,
        });
        Some(serde_json::from_value(report).unwrap())
    }

    fn explain_no_effect(&self, _: &FaultReport) -> Miss {
        Miss::NotApplicable("no effect")
    }

    async fn await_goal(&self, _: Goal, away: &[Node], limit: Duration) -> bool {
        let has_majority = away.len() < 2;
        sleep(if has_majority { SECOND } else { limit }).await;
        has_majority
    }

    async fn await_write_traffic(&mut self, _: &[Node], _: Duration) -> Result<(), Miss> {
        Ok(())
    }

    async fn await_failover(
        &mut self,
        _: &Wait,
        away: &[Node],
        only_fault: Option<&ScheduledFault>,
    ) -> Result<(), Miss> {
        let is_alone = only_fault.is_some();
        self.events.push(format!("failover {away:?} {is_alone}"));
        Ok(())
    }

    async fn add_ballast(
        &mut self,
        ballast: Ballast,
        away: &[Node],
        _: Duration,
    ) -> Result<(), Miss> {
        self.events.push(format!("{ballast:?} without {away:?}"));
        Ok(())
    }

    async fn await_catch_up(&mut self, nodes: &[Node], _: Duration) -> Result<(), Miss> {
        self.events.push(format!("{nodes:?} catch up"));
        Ok(())
    }

    async fn await_survivors(&mut self, fault: &ScheduledFault) -> Result<(), Miss> {
        self.log(Instant::now(), "survive", fault);
        Ok(())
    }
}

impl Operator for FakeStage {
    fn begin_command<'a>(&'a mut self, node: Node, step: &'a CommandStep) -> BoxFuture<'a, usize> {
        let (seconds, line) = (self.began.elapsed().as_secs(), step.words().join(" "));
        self.events.push(format!("{seconds}s n{node}: {line}"));
        if line == "log" {
            self.logged.push(node);
        }
        self.commands.push((node, step.clone()));
        Box::pin(ready(self.commands.len() - 1))
    }

    fn end_command(&mut self, id: usize, limit: Duration) -> BoxFuture<'_, CommandOutcome> {
        let (end, time) = match &*self.commands[id].1.words().concat() {
            "hang" => (CommandEnd::Stopped, limit),
            "false" => (CommandEnd::Failed("failed".to_owned()), SECOND),
            _ => (CommandEnd::Succeeded, SECOND),
        };
        let output = self.began.elapsed().as_secs().to_string();
        Box::pin(async move {
            sleep(time.min(limit)).await;
            CommandOutcome { end, output }
        })
    }

    fn note_unmet(&mut self, unmet: UnmetExpectation) {
        let excuse = if unmet.has_failed_try {
            ", which may have given up"
        } else {
            ""
        };
        self.events
            .push(format!("unmet by {}{excuse}", unmet.outcome.output));
        self.is_unmet = true;
    }

    fn prepare_start<'a>(
        &'a mut self,
        node: Node,
        step: &'a StartStep,
    ) -> BoxFuture<'a, Result<(), String>> {
        assert!(
            !self.is_running(node),
            "the files of a running node were changed"
        );
        self.events.push(format!("n{node}: {step}"));
        self.unstarted.retain(|it| *it != node);
        self.starts.push((node, step.clone()));
        Box::pin(ready(Ok(())))
    }

    fn note_started(&mut self, _: Node) -> Result<(), String> {
        Ok(())
    }

    fn is_starting(&mut self, _: Node) -> BoxFuture<'_, bool> {
        Box::pin(ready(false))
    }

    fn watch_logs(&mut self, _: &[LogPattern]) {
        self.logged.clear();
    }

    fn take_log_line(&mut self, _: LogPattern, nodes: &[Node]) -> bool {
        self.logged
            .extract_if(.., |node| nodes.contains(node))
            .next()
            .is_some()
    }
}
