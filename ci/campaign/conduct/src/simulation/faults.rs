//! Holds the faults of the policy to the contract, and records them in the history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tribunal_cluster::live::LiveCluster;
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::virtual_time::Request;
use tribunal_nemesis::{
    BoxFuture, ClockChange, Cluster, Edge, FaultKind, FaultReport, Node, Notice, Shape, node_name,
};
use tribunal_plan::Plan;
use tribunal_plan::system::SystemPlan;
use tribunal_report::simulation::EpisodeEvent;
use tribunal_scripts::episodes::{Cast, Crash, Cut, CutShape, Faults};

use super::log::lane;

/// The largest error of a clock, unless the contract allows less. It is longer than any lease.
const CLOCK_ERROR_MAX: Duration = Duration::from_secs(600);

/// The interval between two probes of a node that has restarted.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// The nodes that have restarted and are not ready yet, each with its crash.
type Recovering = BTreeMap<Node, Crash>;

pub struct FaultBook {
    live: Arc<LiveCluster>,
    system: SystemPlan,
    is_beyond_contract: bool,
    /// The kinds of fault that each node may get.
    kinds: BTreeMap<Node, Vec<FaultKind>>,
    /// The answers of the contract so far, which take long to work out.
    allowed: BTreeMap<(Faults, Recovering), bool>,
    recovering: Arc<Mutex<Recovering>>,
    probes: JoinSet<()>,
    reports: Vec<FaultReport>,
    /// The faults that are in place, each with its position among the reports.
    cut: Option<(Cut, usize)>,
    pause: Option<usize>,
    clocks: BTreeMap<Node, usize>,
}

pub fn kind_of(crash: Crash) -> FaultKind {
    match crash {
        Crash::Kill => FaultKind::Kill,
        Crash::PowerLoss => FaultKind::PowerLoss,
    }
}

pub fn fault_on(kind: FaultKind, nodes: &[Node]) -> ScheduledFault {
    let targets = Targets::Nodes(nodes.to_vec());
    ScheduledFault::new(kind, Duration::ZERO, Duration::ZERO, targets)
}

impl FaultBook {
    pub fn new(plan: &Plan, live: Arc<LiveCluster>) -> FaultBook {
        let nodes = live.nodes().into_iter();
        FaultBook {
            kinds: nodes.map(|it| (it, plan.simulated_kinds_for(it))).collect(),
            live,
            system: plan.system.clone(),
            is_beyond_contract: plan.faults.is_beyond_contract,
            allowed: BTreeMap::new(),
            recovering: Arc::default(),
            probes: JoinSet::new(),
            reports: Vec::new(),
            cut: None,
            pause: None,
            clocks: BTreeMap::new(),
        }
    }

    pub fn cast(&self) -> Cast {
        let nodes = self.live.nodes();
        let fronts = self.live.run.client_plans().iter();
        let stack = self.live.stack();
        let has_peers = |node: &Node| stack.service_of(*node).is_some_and(|it| it.count >= 3);
        let has_cuts = self
            .kinds
            .values()
            .any(|it| it.contains(&FaultKind::Partition));
        Cast {
            fronts: fronts.map(|plan| plan.node).collect(),
            replicas: nodes.iter().copied().filter(has_peers).collect(),
            may_delay: has_cuts && self.promises(&[fault_on(FaultKind::HELD_LINKS, &nodes)]),
            may_jump: self.may_have(&[fault_on(FaultKind::Pause, &nodes)]),
            nodes,
        }
    }

    fn promises(&self, faults: &[ScheduledFault]) -> bool {
        self.is_beyond_contract || self.system.allows_together(faults)
    }

    /// Returns whether these faults are among those of the run, and within the contract.
    fn may_have(&self, faults: &[ScheduledFault]) -> bool {
        let is_chosen = |fault: &ScheduledFault| match &fault.targets {
            Targets::Nodes(nodes) => nodes.iter().all(|it| self.kinds[it].contains(&fault.fault)),
            _ => false,
        };
        faults.iter().all(is_chosen) && self.promises(faults)
    }

    pub fn allows(&mut self, faults: &Faults) -> bool {
        let question = (faults.clone(), self.recovering.lock().clone());
        if let Some(answer) = self.allowed.get(&question) {
            return *answer;
        }

        let (_, recovering) = &question;
        let mut all = Vec::from_iter(
            recovering
                .iter()
                .map(|(it, crash)| fault_on(kind_of(*crash), &[*it])),
        );
        all.extend(
            faults
                .cut
                .iter()
                .map(|cut| fault_on(FaultKind::Partition, &cut.victims)),
        );
        all.extend(
            faults
                .paused
                .map(|node| fault_on(FaultKind::Pause, &[node])),
        );
        all.extend(
            faults
                .crashed
                .iter()
                .map(|(crash, nodes)| fault_on(kind_of(*crash), nodes)),
        );

        let answer = self.may_have(&all) && self.spares_starts(faults, recovering);
        self.allowed.insert(question, answer);
        answer
    }

    /// Returns whether every node that starts can reach the services that it needs for that.
    fn spares_starts(&self, faults: &Faults, recovering: &Recovering) -> bool {
        let crashed = Vec::from_iter(faults.crashed.iter().flat_map(|(_, nodes)| nodes).copied());
        let mut starting = recovering.keys().chain(&crashed);
        starting.all(|&node| {
            let is_away = |other: Node| {
                let is_cut = |cut: &Cut| cut.blocks(node, other) || cut.blocks(other, node);
                // Nodes that crash together start in the order of their needs.
                let crashes = crashed.contains(&other) && !crashed.contains(&node);
                faults.cut.iter().any(is_cut) || faults.paused == Some(other) || crashes
            };
            let needs = self.live.needed_at_start(node);
            !needs.iter().flat_map(|it| &it.nodes).any(|it| is_away(*it))
        })
    }

    /// Counts a node that has just restarted as away until it is ready. A probe may be costly, so
    /// this does nothing if no decision depends on it.
    pub fn watch_recovery(&mut self, node: Node, crash: Crash) {
        let services = self.system.services_alone();
        let has_limits = services
            .iter()
            .any(|(_, it)| !it.fault_budget().with.is_empty());
        let nodes = self.live.nodes();
        let has_needs = nodes
            .iter()
            .any(|it| !self.live.needed_at_start(*it).is_empty());
        if !has_limits && !has_needs || self.recovering.lock().insert(node, crash).is_some() {
            return;
        }

        let (live, recovering) = (Arc::clone(&self.live), Arc::clone(&self.recovering));
        while self.probes.try_join_next().is_some() {}
        self.probes.spawn(Box::pin(async move {
            loop {
                let process = live.host.state(node);
                // The response may be from before another restart.
                if live.ready(node).await.is_ok() && live.host.state(node) == process {
                    recovering.lock().remove(&node);
                    return;
                }
                tokio::time::sleep(PROBE_INTERVAL).await;
            }
        }) as BoxFuture<'static, ()>);
    }

    pub fn is_recovering(&self, node: Node) -> bool {
        self.recovering.lock().contains_key(&node)
    }

    /// Records the beginning of a fault, and returns its position among the reports.
    pub fn begin(&mut self, fault: &ScheduledFault, says: String) -> anyhow::Result<usize> {
        let (index, now) = (self.reports.len(), self.live.run.now().as_nanos() as u64);
        let mut report = FaultReport::new(index as u64, fault, now);
        if let Targets::Nodes(nodes) = &fault.targets {
            report.targets = nodes.iter().copied().map(node_name).collect();
        }
        // In virtual time, only a power failure can miss.
        report.effective = true;
        report.times.effective_ns = Some(now);
        report.evidence.says = says;

        self.live
            .run
            .record_notice(&Notice::new(&report, Edge::Begin, now))?;
        self.reports.push(report);
        Ok(index)
    }

    pub fn report(&mut self, index: usize) -> &mut FaultReport {
        &mut self.reports[index]
    }

    pub fn end(&mut self, index: usize) -> anyhow::Result<()> {
        let now = self.live.run.now().as_nanos() as u64;
        let report = &mut self.reports[index];
        report.healed = true;
        report.times.heal_began_ns = Some(now);
        report.times.healed_ns = Some(now);
        self.live
            .run
            .record_notice(&Notice::new(report, Edge::End, now))
    }

    /// Returns whether the cut has changed.
    pub fn set_cut(&mut self, cut: Option<&Cut>) -> anyhow::Result<bool> {
        if self.cut.as_ref().map(|(it, _)| it) == cut {
            return Ok(false);
        }
        if let Some((_, index)) = self.cut.take() {
            self.end(index)?;
        }
        let Some(cut) = cut else {
            return Ok(true);
        };

        let says = match cut.shape {
            CutShape::Isolated => "the links from and to the others were held".to_owned(),
            CutShape::Deaf => "the links from the others were held".to_owned(),
            CutShape::Mute => "the links to the others were held".to_owned(),
            CutShape::Apart(other) => {
                format!("the links from and to {} were held", node_name(other))
            }
        };
        let mut fault = fault_on(FaultKind::Partition, &cut.victims);
        fault.shape = Some(match (cut.shape, &cut.victims[..]) {
            (CutShape::Apart(_), _) => Shape::Links,
            (_, [_]) => Shape::IsolateOne,
            _ => Shape::MajorityMinority,
        });
        let index = self.begin(&fault, says)?;
        self.cut = Some((cut.clone(), index));
        Ok(true)
    }

    pub fn describe_cut(&self) -> EpisodeEvent {
        let mut links = Vec::new();
        if let Some((cut, _)) = &self.cut {
            for &from in self.kinds.keys() {
                let blocked = self.kinds.keys().filter(|to| cut.blocks(from, **to));
                links.extend(blocked.map(|to| [lane(from), lane(*to)]));
            }
        }
        EpisodeEvent::Cut { links }
    }

    pub fn set_paused(&mut self, node: Option<Node>) -> anyhow::Result<()> {
        if let Some(index) = self.pause.take() {
            self.end(index)?;
        }
        if let Some(node) = node {
            let says = "no thread ran".to_owned();
            self.pause = Some(self.begin(&fault_on(FaultKind::Pause, &[node]), says)?);
        }
        Ok(())
    }

    /// See `World::set_clock`.
    pub fn set_clock(&mut self, node: Node, share: f64) -> anyhow::Result<()> {
        if let Some(index) = self.clocks.remove(&node) {
            Request::SetClock(node, 0).send()?;
            self.end(index)?;
        }
        let services = self.system.services_alone();
        let limits = services
            .iter()
            .filter_map(|(_, it)| it.fault_budget().clocks);
        let most = limits.fold(CLOCK_ERROR_MAX, Duration::min);
        let error_ms = (most.as_millis() as f64 * share) as i64;
        if error_ms == 0 {
            return Ok(());
        }

        // Other faults come and go while a clock is wrong, so the contract must allow it at all
        // nodes of its service.
        let service = self.live.stack().service_of(node);
        let peers = Vec::from_iter(service.into_iter().flat_map(|it| it.nodes()));
        if !self.may_have(&[fault_on(FaultKind::Clock, &peers)]) {
            return Ok(());
        }

        let change = ClockChange::Jump(error_ms);
        let mut fault = fault_on(FaultKind::Clock, &[node]);
        fault.clock = Some(change);
        Request::SetClock(node, error_ms * 1_000_000).send()?;
        let index = self.begin(&fault, format!("the time of day made a {change}"))?;
        self.clocks.insert(node, index);
        Ok(())
    }

    /// Ends the probes, and returns the reports of all faults.
    pub fn take_reports(&mut self) -> Vec<FaultReport> {
        self.probes.abort_all();
        std::mem::take(&mut self.reports)
    }
}
