//! Plays one round of a script: takes its steps, and heals its faults.

mod stage;
#[cfg(test)]
mod tests;

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout};
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{Node, Outcome, parse_node};

pub use self::stage::{Miss, Stage};
use crate::Step;
use crate::fault_step::FaultStep;
use crate::names::{Naming, NodeChoice, RoundNames};
use crate::observations::Goal;
use crate::outline::nodes_taken_by;
use crate::step::FaultFilter;
use crate::wait::{Condition, Wait};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A probe may start a program for each node.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The choices of `any`: each turn begins one place later in an order of all nodes.
pub struct NodeOrder {
    pub nodes: Vec<Node>,
    pub turn: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissedStep {
    pub position: usize,
    pub miss: Miss,
}

struct Round<'a, S: Stage> {
    stage: &'a mut S,
    steps: &'a [Step],
    order: &'a NodeOrder,
    names: RoundNames,
    faults: Vec<StartedFault<'a>>,
    load_pause: Option<S::LoadPause>,
}

struct StartedFault<'a> {
    id: u64,
    position: usize,
    step: &'a FaultStep,
    fault: ScheduledFault,
    /// Whether it still waits for its heal.
    is_held: bool,
    began: Instant,
}

/// The round counts if every wait was met, and its faults took effect.
pub async fn play(
    steps: &[Step],
    order: &NodeOrder,
    stage: &mut impl Stage,
) -> Result<(), MissedStep> {
    let mut round = Round {
        stage,
        steps,
        order,
        names: RoundNames::new(order.nodes.len() as Node),
        faults: Vec::new(),
        load_pause: None,
    };
    let result = round.take_steps().await;
    round.load_pause = None;

    // A node may get ready only when the other faults are healed, too.
    round.heal(&FaultFilter::default());
    for fault in &round.faults {
        round.stage.await_end(fault.id).await;
    }

    // A fault without effect explains a later wait in vain.
    match result {
        Err(missed) if missed.miss == Miss::NoTime => Err(missed),
        _ => round.require_effects().and(result),
    }
}

/// Waits until one of these nodes reports that it leads.
pub async fn await_leader(stage: &impl Stage, among: &[Node], limit: Duration) -> Option<Node> {
    let deadline = Instant::now() + limit;
    while Instant::now() < deadline && !stage.is_broken() {
        if let Some(leader) = stage.leader_among(among).await {
            return Some(leader);
        }
        sleep(LEADER_POLL_INTERVAL).await;
    }
    None
}

impl<'a, S: Stage> Round<'a, S> {
    async fn take_steps(&mut self) -> Result<(), MissedStep> {
        // Timed faults start together, because each may be late only until the next one is due.
        let groups = self.steps.chunk_by(|a, b| a.is_timed() && b.is_timed());

        let mut position = 0;
        for group in groups {
            for begun in position..position + group.len() {
                self.stage.note_step(begun);
            }
            let taken = self.take(position, group).await;
            taken.map_err(|miss| MissedStep { position, miss })?;
            if self.stage.is_broken() {
                break;
            }
            position += group.len();
        }
        Ok(())
    }

    async fn take(&mut self, position: usize, group: &'a [Step]) -> Result<(), Miss> {
        match &group[0] {
            Step::Name(naming) => {
                let nodes = self.choose(naming).await?;
                self.names.bind(&naming.name, nodes).map_err(Miss::Goal)?;
            }
            Step::Start(step) if step.at.is_some() => self.start_timed(position, group)?,
            Step::Start(step) => {
                let fault = self.aim(step).await?;
                self.start(position, step, fault).await?;
            }
            Step::Heal(filter) => self.heal(filter),
            Step::Await(wait) => match self.wait(wait).await {
                Err(miss) if !wait.is_optional => return Err(miss),
                _ => {}
            },
            Step::LoadOff => self.load_pause = Some(self.stage.pause_load().await?),
            Step::LoadOn => self.load_pause = None,
            Step::Sleep(time) => sleep(*time).await,
            Step::SleepShare(percent, filter) => {
                let age = self.latest(filter).began.elapsed();
                sleep(age * u32::from(*percent) / 100).await;
            }
            Step::Hold(age) => sleep_until(self.latest(&FaultFilter::default()).began + *age).await,
        }
        Ok(())
    }

    async fn choose(&self, naming: &Naming) -> Result<Vec<Node>, Miss> {
        let candidates = self.names.candidates(naming, &self.away());
        let mut nodes = candidates.map_err(Miss::Goal)?;
        match naming.choice {
            NodeChoice::Leader => {
                let leader = await_leader(self.stage, &nodes, self.stage.recovery_limit()).await;
                let miss = Miss::Goal("no node reported that it leads".to_owned());
                nodes = vec![leader.ok_or(miss)?];
            }
            NodeChoice::Any(count) => {
                let first = self.order.turn % nodes.len();
                nodes.sort_by_key(|node| self.order.nodes.iter().position(|it| it == node));
                nodes.rotate_left(first);
                nodes.truncate(count);
            }
            NodeChoice::All => {}
        }
        Ok(nodes)
    }

    async fn aim(&self, step: &FaultStep) -> Result<ScheduledFault, Miss> {
        let mut names = self.names.clone();
        if let Some(naming) = Naming::implied_by(step) {
            let leader = self.choose(&naming).await?;
            names.bind(&naming.name, leader).map_err(Miss::Goal)?;
        }
        names.fault(step).map_err(Miss::Goal)
    }

    async fn start(
        &mut self,
        position: usize,
        step: &'a FaultStep,
        fault: ScheduledFault,
    ) -> Result<(), Miss> {
        self.await_room_for(&fault).await?;

        let id = self.stage.start(fault.clone(), step);
        self.stage.await_in_place(id).await;
        self.add_fault(id, position, step, fault);
        if let Some(lasts) = step.order.lasts {
            self.await_own_heal(id, step, lasts).await;
        }

        match self.stage.report(id) {
            Some(report) if report.outcome == Outcome::Skipped && !step.order.is_optional => {
                Err(self.stage.explain_no_effect(&report))
            }
            _ => Ok(()),
        }
    }

    /// A node that is still restarting counts against the contract.
    async fn await_room_for(&self, fault: &ScheduledFault) -> Result<(), Miss> {
        let deadline = Instant::now() + self.stage.recovery_limit();
        loop {
            let open = self.faults.iter().filter(|it| !self.stage.has_ended(it.id));
            let together = open.map(|it| &it.fault).chain([fault]);
            if self.stage.allows(together.cloned().collect()) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(Miss::Goal("the contract left no room for it".to_owned()));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Next to a held fault, a heal may not be verified before that one is healed, too.
    async fn await_own_heal(&self, id: u64, step: &FaultStep, mut limit: Duration) {
        if self.held().next().is_none() {
            return self.stage.await_end(id).await;
        }
        if step.kind().ends_processes() {
            limit += self.stage.recovery_limit();
        }
        // The end of the round waits for the rest.
        let _ = timeout(limit, self.stage.await_end(id)).await;
    }

    fn start_timed(&mut self, first: usize, group: &'a [Step]) -> Result<(), Miss> {
        let mut timed = Vec::new();
        for (position, step) in (first..).zip(group.iter().filter_map(Step::fault)) {
            timed.push((position, step, self.names.fault(step).map_err(Miss::Goal)?));
        }
        timed.sort_by_key(|(_, step, _)| step.at);

        let within = timed.iter().filter_map(|(_, step, _)| step.within).max();
        let faults = timed.iter().map(|(_, _, fault)| fault.clone()).collect();
        for (id, (position, step, fault)) in self.stage.start_timed(faults, within).zip(timed) {
            self.add_fault(id, position, step, fault);
        }
        Ok(())
    }

    fn add_fault(&mut self, id: u64, position: usize, step: &'a FaultStep, fault: ScheduledFault) {
        self.faults.push(StartedFault {
            id,
            position,
            step,
            fault,
            is_held: step.is_held(),
            began: Instant::now(),
        });
    }

    fn heal(&mut self, filter: &FaultFilter) {
        for fault in &mut self.faults {
            if fault.is_held && filter.selects(fault.step) {
                fault.is_held = false;
                self.stage.release(fault.id);
            }
        }
    }

    async fn wait(&mut self, wait: &Wait) -> Result<(), Miss> {
        let mut away = self.away();
        let mut at = Vec::new();
        if let Some(list) = &wait.at {
            at = self.names.nodes(list).map_err(Miss::Goal)?;
            away = self.order.nodes.clone();
            away.retain(|node| !at.contains(node));
        }

        let (recovery, request) = (self.stage.recovery_limit(), self.stage.request_limit());
        let (goal, usual_limit) = match wait.condition {
            Condition::Writes(count) => (Goal::Writes(count), recovery),
            Condition::Success => (Goal::AnySuccess, recovery),
            Condition::Requests(count) => (Goal::RequestsAt(at[0], count), request),
            Condition::OpenWrite => (Goal::OpenWrite(at.first().copied()), request),
            Condition::Responses => (Goal::OpenRequestsEnd, request),
            Condition::WriteTraffic => {
                let limit = wait.within.unwrap_or(request);
                return self.stage.await_write_traffic(&at, limit).await;
            }
            Condition::Effect => return self.await_effect(wait).await,
            Condition::Survivors => return self.await_survivors().await,
            Condition::Failover => {
                let mut held = self.faults.iter().filter(|it| it.is_held);
                let first = held.next().map(|it| &it.fault);
                let only_fault =
                    first.filter(|first| held.all(|it| it.fault.targets == first.targets));
                return self.stage.await_failover(wait, &away, only_fault).await;
            }
        };

        let limit = wait.within.unwrap_or(usual_limit);
        if self.stage.await_goal(goal, &away, limit).await {
            return Ok(());
        }
        Err(Miss::Goal(goal.describe_miss(&away)))
    }

    async fn await_survivors(&mut self) -> Result<(), Miss> {
        let held = self.held().next().expect("the outline has found one");
        let (id, fault) = (held.id, held.fault.clone());
        self.await_effect_of(id, self.stage.request_limit()).await?;
        self.stage.await_survivors(&fault).await
    }

    async fn await_effect(&mut self, wait: &Wait) -> Result<(), Miss> {
        let limit = wait.within.unwrap_or(self.stage.request_limit());
        let id = self.latest(&FaultFilter::default()).id;
        if wait.escalate.is_none()
            && self.held().count() > 1
            && self.held().all(|it| it.step.order.is_optional)
        {
            return self.await_any_effect(limit).await;
        }

        let result = self.await_effect_of(id, limit).await;
        if result.is_ok() || wait.escalate.is_none() {
            return result;
        }

        // The weaker fault no longer counts for the round.
        let mut weaker = self.faults.pop().expect("it was the latest");
        self.stage.release(id);
        self.await_own_heal(id, weaker.step, limit).await;
        weaker.fault.strength = wait.escalate;
        self.start(weaker.position, weaker.step, weaker.fault)
            .await?;

        let id = self.latest(&FaultFilter::default()).id;
        self.await_effect_of(id, limit).await
    }

    async fn await_any_effect(&self, limit: Duration) -> Result<(), Miss> {
        let deadline = Instant::now() + limit;
        while !self.held().any(|it| self.has_effect(it.id)) {
            if Instant::now() >= deadline {
                return Err(Miss::Goal("no fault took effect".to_owned()));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn await_effect_of(&self, id: u64, limit: Duration) -> Result<(), Miss> {
        let deadline = Instant::now() + limit;
        while !self.has_effect(id) && !self.stage.has_ended(id) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        if self.has_effect(id) {
            return Ok(());
        }
        Err(Miss::Goal("no fault took effect".to_owned()))
    }

    /// Timed faults may get in each other's way, so one of them is enough.
    fn require_effects(&self) -> Result<(), MissedStep> {
        let mut timed = self.faults.iter().filter(|it| it.step.at.is_some());
        let has_timed_effect = timed.any(|it| self.has_effect(it.id));

        for fault in &self.faults {
            let is_excused =
                fault.step.order.is_optional || fault.step.at.is_some() && has_timed_effect;
            if let Some(report) = self.stage.report(fault.id)
                && !report.effective
                && !is_excused
            {
                return Err(MissedStep {
                    position: fault.position,
                    miss: self.stage.explain_no_effect(&report),
                });
            }
        }
        Ok(())
    }

    fn has_effect(&self, id: u64) -> bool {
        self.stage.report(id).is_some_and(|it| it.effective)
    }

    fn held(&self) -> impl Iterator<Item = &StartedFault<'a>> {
        self.faults.iter().filter(|it| it.is_held)
    }

    fn away(&self) -> Vec<Node> {
        // Only the report knows the node of a role, and that a skipped fault has taken none.
        let mut away = Vec::new();
        for held in self.held() {
            let names = self
                .stage
                .report(held.id)
                .into_iter()
                .flat_map(|it| it.targets);
            let mut fault = held.fault.clone();
            fault.targets = Targets::Nodes(names.filter_map(|it| parse_node(&it)).collect());
            away.extend(nodes_taken_by(&fault));
        }
        away
    }

    fn latest(&self, filter: &FaultFilter) -> &StartedFault<'a> {
        let latest = self.faults.iter().rfind(|it| filter.selects(it.step));
        latest.expect("the outline has found one")
    }
}
