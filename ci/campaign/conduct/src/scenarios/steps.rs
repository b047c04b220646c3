//! Takes the steps of a script, and heals its faults.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};
use tribunal_nemesis::nemesis::HeldFault;
use tribunal_nemesis::schedule::{LastFault, ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, FaultReport, Node, Outcome, Shape, node_name};
use tribunal_plan::scenarios::{Goal, Step, take_away};
use tribunal_record::course::{Breakdown, Symptom};
use tribunal_terminal::output::joined;

use super::ScenarioRun;
use super::casting::Script;
use super::failover_limits::Failover;
use super::health::have_writes_stopped;
use super::tally::{Miss, require_effect};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long a fault waits for its call, or for its nodes.
pub(super) const MOMENT_WITHIN: Duration = Duration::from_secs(4);

/// A client that has timed out sends its next request within this time.
const NEXT_REQUEST_WITHIN: Duration = Duration::from_secs(1);

/// With a fifth of an election, a node times out first, but only after the others are back.
const HEAD_START_DIVISOR: u32 = 5;

/// The faults of a script so far.
struct Turn {
    service: usize,
    leader: Option<Node>,
    faults: Vec<BegunFault>,
}

struct BegunFault {
    id: u64,
    handle: HeldFault,
    is_held: bool,
    began: Instant,
    /// The nodes that it keeps away, until its release.
    away: Vec<Node>,
}

impl Turn {
    fn away(&self) -> Vec<Node> {
        self.faults.iter().flat_map(|it| it.away.clone()).collect()
    }

    /// Heals the latest fault, which then no longer counts for the goal.
    async fn withdraw_latest(&mut self) {
        if let Some(fault) = self.faults.pop() {
            fault.handle.release();
            fault.handle.await_end().await;
        }
    }

    fn latest(&self) -> &BegunFault {
        self.faults
            .last()
            .expect("a script waits only for faults that it has begun")
    }
}

impl ScenarioRun<'_> {
    pub(super) async fn play(&mut self, script: Script) -> anyhow::Result<Result<(), Miss>> {
        let mut turn = Turn {
            service: script.service,
            leader: script.leader,
            faults: Vec::new(),
        };

        let mut result = Ok(());
        for step in script.steps {
            result = self.take_step(step, &mut turn).await;
            if result.is_err() || self.is_over() {
                break;
            }
        }

        for fault in turn.faults.iter().filter(|it| it.is_held) {
            fault.handle.release();
        }
        for fault in &turn.faults {
            fault.handle.await_end().await;
        }
        self.journal
            .save_if_due(self.load.nemesis, self.load.folder)?;

        let mut reports = turn
            .faults
            .iter()
            .filter_map(|it| self.load.nemesis.report(it.id));
        Ok(match reports.find(|report| !report.effective) {
            Some(report) if result != Err(Miss::NoTime) => Err(self.explain_no_effect(&report)),
            _ => result,
        })
    }

    async fn take_step(&mut self, step: Step, turn: &mut Turn) -> Result<(), Miss> {
        match step {
            Step::Inject(fault) => self.begin(fault, false, turn).await_end().await,
            Step::Arm(fault) => drop(self.begin(fault, false, turn)),
            Step::Hold(fault) => self.hold(fault, turn).await,
            Step::HoldSuccessor(kind) => {
                let mut others = self.layout.services[turn.service].nodes.clone();
                others.retain(|node| !turn.away().contains(node));
                turn.leader = self.find_leader(turn.service, &others).await;
                self.hold(take_away(kind, &[turn.leader.unwrap_or(others[0])]), turn)
                    .await;
            }
            Step::Release(position) => {
                turn.faults[position].away.clear();
                turn.faults[position].handle.release();
            }
            Step::Reach(goal) => return self.reach(goal, turn).await,
            Step::AwaitFailover => {
                return self
                    .await_failover(Failover::Required(turn.service), turn)
                    .await;
            }
            Step::AwaitService => drop(
                self.await_failover(Failover::Optional(turn.service), turn)
                    .await,
            ),
            Step::Linger(goal, limit) => {
                self.load.run().await_goal(goal, &turn.away(), limit).await;
            }
            Step::AwaitEffect(limit) => return self.await_effect(turn.latest(), limit).await,
            Step::Escalate(limit, stronger) => {
                if self.await_effect(turn.latest(), limit).await.is_err() {
                    turn.withdraw_latest().await;
                    self.hold(stronger, turn).await;
                }
            }
            Step::Outlast(time) => sleep_until(turn.latest().began + time).await,
            Step::HeadStart(position) => {
                let age = turn.faults[position].began.elapsed();
                sleep(age / HEAD_START_DIVISOR).await;
            }
        }
        Ok(())
    }

    async fn hold(&mut self, fault: ScheduledFault, turn: &mut Turn) {
        self.begin(fault, true, turn).await_in_place().await;
        if let Some(latest) = turn.faults.last_mut() {
            latest.began = Instant::now();
            self.journal.note_in_place(latest.id);
        }
    }

    fn begin(&mut self, mut fault: ScheduledFault, is_held: bool, turn: &mut Turn) -> HeldFault {
        fault.at = self.journal.now();
        let id = self
            .journal
            .add(self.for_replay(fault.clone(), turn), is_held);
        let away = match &fault.targets {
            Targets::Nodes(nodes) if is_held && fault.fault.info().takes_nodes_away => {
                nodes.clone()
            }
            _ => Vec::new(),
        };

        let nemesis = self.load.nemesis;
        let handle = if is_held {
            nemesis.hold(fault, id)
        } else {
            nemesis.begin(fault, id, MOMENT_WITHIN)
        };
        turn.faults.push(BegunFault {
            id,
            handle: handle.clone(),
            is_held,
            began: Instant::now(),
            away,
        });
        handle
    }

    /// Another node may lead in a replay, so the schedule names the role.
    fn for_replay(&self, mut fault: ScheduledFault, turn: &Turn) -> ScheduledFault {
        let is_on_leader = turn
            .leader
            .is_some_and(|node| fault.targets == Targets::Nodes(vec![node]));
        if let Some(role) = &self.layout.services[turn.service].leader
            && is_on_leader
            && fault.after.is_none()
        {
            fault.targets = role.clone();
            fault.shape = fault.shape.and(Some(Shape::IsolateLeader));
        }
        fault
    }

    async fn reach(&self, goal: Goal, turn: &Turn) -> Result<(), Miss> {
        let limit = self.load.plan.load.timeout.0 + NEXT_REQUEST_WITHIN;
        if self.load.run().await_goal(goal, &turn.away(), limit).await {
            return Ok(());
        }
        Err(Miss::Goal(goal.describe_miss()))
    }

    async fn await_failover(&mut self, failover: Failover, turn: &Turn) -> Result<(), Miss> {
        let (goal, began) = (Goal::Writes(1), Instant::now());
        let wanted = self.failovers.limit(failover, self.load.plan, &self.layout);
        let limit = wanted.min(self.budget.end().saturating_duration_since(began));

        if self.load.run().await_goal(goal, &turn.away(), limit).await {
            self.failovers.add_success(began.elapsed());
            return Ok(());
        }
        if limit < wanted {
            return Err(Miss::NoTime);
        }

        self.failovers.add_miss(failover);
        if matches!(failover, Failover::Required(_))
            && have_writes_stopped(self.load.run(), &turn.away())
        {
            self.refer_to_minority_down(turn, limit);
        }

        let away = joined(turn.away().into_iter().map(node_name), " and ");
        let why = format!("{} without {away}", goal.describe_miss());
        Err(match turn.leader {
            Some(_) => Miss::Goal(why),
            None => Miss::AtLeader(why),
        })
    }

    /// If the system has promised this failover, `minority-down` takes the same nodes away once more,
    /// and judges it.
    fn refer_to_minority_down(&mut self, turn: &Turn, waited: Duration) {
        let schedule = &mut self.journal.schedule;
        // After several faults, another node may still have been starting.
        let [absence] = &turn.faults[..] else {
            return;
        };
        let last = LastFault {
            fault: schedule.faults[absence.id as usize].fault,
            targets: Targets::Nodes(absence.away.clone()),
        };

        if schedule.last.is_some() && self.load.plan.system.must_serve(&last) {
            schedule.last = Some(last);
            let now = self.load.run().recorder.started().elapsed();
            self.breakdown = Some(Breakdown {
                after: None,
                symptom: Symptom::NoFailover,
                time: now.saturating_sub(waited)..now,
            });
        }
    }

    async fn await_effect(&self, fault: &BegunFault, limit: Duration) -> Result<(), Miss> {
        let has_effect = || {
            self.load
                .nemesis
                .report(fault.id)
                .is_some_and(|it| it.effective)
        };
        while !has_effect() && !fault.handle.is_over() && fault.began.elapsed() < limit {
            sleep(POLL_INTERVAL).await;
        }
        require_effect(has_effect())
    }

    fn explain_no_effect(&self, report: &FaultReport) -> Miss {
        let is_installed = report.outcome == Outcome::Installed;
        let is_between_services = report.fault == FaultKind::Partition && self.layout.is_composed();
        if report.has_missed_moment() {
            Miss::NotApplicable("needs frequent calls on files")
        } else if is_installed && report.fault == FaultKind::Clock {
            Miss::NotApplicable("needs a node that reads its clock")
        } else if is_installed && (report.fault.is_on_clients() || is_between_services) {
            Miss::NotApplicable("needs an edge in use")
        } else {
            Miss::Goal(format!("a {} had no effect", report.fault))
        }
    }
}
