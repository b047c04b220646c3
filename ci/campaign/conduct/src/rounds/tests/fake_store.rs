//! A fake store of three nodes without processes. They can be killed. The first restart brings out
//! a flaw, and the second cures it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};
use tribunal_adapter::{BoxFuture, Completion, Invocation};
use tribunal_cluster::run_state::RunState;
use tribunal_histories::{Header, Recorder, Value};
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultReport, Node};
use tribunal_record::course::Symptom;
use tribunal_record::live_check::{Backlog, LiveCheck, RoundFinding, Severity};
use tribunal_record::testing::report;
use tribunal_scripts::fault_step::FaultStep;
use tribunal_scripts::observations::Goal;
use tribunal_scripts::player::{self, Miss, NodeOrder, Operator, Stage};
use tribunal_scripts::wait::{Ballast, Wait};

use crate::rounds::{Round, RoundResult, RoundStage, Timing, await_true};

#[derive(Clone, Copy, Debug)]
pub enum Flaw {
    /// Requests fail for this time: all or only writes, at all nodes or only at the restarted one.
    Outage {
        time: Duration,
        has_reads: bool,
        is_everywhere: bool,
    },
    /// The restarted node returns nil for this key.
    WrongKey { key: i64, severity: Severity },
}

pub struct FakeStore {
    flaw: Flaw,
    state: Mutex<StoreState>,
}

#[derive(Default)]
struct StoreState {
    values: BTreeMap<Value, Value>,
    down: Option<Node>,
    restarts: Vec<(Node, Instant)>,
    /// The keys that are wrong, which the store reports as its own checker.
    wrong_keys: BTreeSet<Value>,
}

impl FakeStore {
    pub fn new(flaw: Flaw) -> Arc<FakeStore> {
        Arc::new(FakeStore {
            flaw,
            state: Mutex::default(),
        })
    }

    pub fn restarts(&self) -> usize {
        self.state.lock().restarts.len()
    }

    pub fn respond(&self, node: Node, request: &Invocation) -> Completion {
        let (mut state, is_read) = (self.state.lock(), request.f == "read");
        if state.down == Some(node) {
            return Completion::Fail("down".to_owned());
        }

        if let [(victim, restarted)] = state.restarts[..] {
            match self.flaw {
                Flaw::Outage {
                    time,
                    has_reads,
                    is_everywhere,
                } => {
                    let is_hit = (has_reads || !is_read) && (is_everywhere || node == victim);
                    if is_hit && restarted.elapsed() < time {
                        return Completion::Fail("locked".to_owned());
                    }
                }
                Flaw::WrongKey { key, .. } if node == victim && request.key == key.into() => {
                    state.wrong_keys.insert(key.into());
                    return Completion::Ok(Value::Null);
                }
                Flaw::WrongKey { .. } => {}
            }
        }

        let value = state.values.entry(request.key.clone()).or_default();
        if !is_read {
            value.clone_from(&request.value);
        }
        Completion::Ok(value.clone())
    }
}

impl LiveCheck for FakeStore {
    fn follow(&self, _: &Header, _: &Recorder) {}

    fn await_violation(&self) -> BoxFuture<'_, String> {
        Box::pin(std::future::pending())
    }

    fn check_round(&self) -> BoxFuture<'_, RoundFinding> {
        let keys = std::mem::take(&mut self.state.lock().wrong_keys);
        let finding = match self.flaw {
            Flaw::WrongKey { severity, .. } if !keys.is_empty() => {
                RoundFinding::WrongRegisters { keys, severity }
            }
            _ => RoundFinding::Nothing,
        };
        Box::pin(async { finding })
    }

    fn find_backlog(&self, _: Option<BTreeSet<Value>>) -> BoxFuture<'_, anyhow::Result<Backlog>> {
        unreachable!("no read is eventual")
    }
}

/// A stage for scripts that supports only kills with a length.
pub struct FakeStage {
    pub store: Arc<FakeStore>,
    pub run: Arc<RunState>,
    pub round_began: Instant,
    pub kills: Vec<JoinHandle<()>>,
}

impl FakeStage {
    fn kill(&mut self, fault: ScheduledFault) -> u64 {
        let (store, run, id) = (
            Arc::clone(&self.store),
            Arc::clone(&self.run),
            self.kills.len() as u64,
        );
        let Targets::Nodes(nodes) = fault.targets else {
            unreachable!("the player has chosen");
        };
        let due = self.round_began + fault.at;
        self.kills.push(tokio::spawn(async move {
            sleep_until(due).await;
            run.recovery().note_fault(id);
            store.state.lock().down = Some(nodes[0]);

            sleep(fault.lasts).await;
            let mut state = store.state.lock();
            state.down = None;
            state.restarts.push((nodes[0], Instant::now()));
            run.recovery().note_heal(id);
        }));
        id
    }
}

impl RoundStage for FakeStage {
    async fn play(&mut self, round: &Round) -> anyhow::Result<RoundResult> {
        if let Timing::At(due) = round.timing {
            sleep_until(due).await;
            self.round_began = due;
        }
        let order = NodeOrder {
            nodes: vec![1, 2, 3],
            turn: round.turn,
        };
        Ok(player::play(&round.script, &order, self).await)
    }

    async fn heal(&mut self, _: &Round) {}

    fn has_failed(&self) -> bool {
        false
    }

    async fn await_ready_nodes(&self) -> Option<Symptom> {
        None
    }

    async fn await_test(&self) -> Option<Symptom> {
        None
    }

    async fn await_background_work(&self) -> anyhow::Result<Option<Symptom>> {
        Ok(None)
    }

    async fn compare_replicas(&self) -> Option<Symptom> {
        None
    }
}

impl Stage for FakeStage {
    type LoadPause = ();

    async fn pause_load(&mut self) -> Result<(), Miss> {
        unreachable!("no script of these tests switches the load")
    }

    fn begin_contention(&mut self, _: Duration) {}

    fn last_sent(&self, _: Node) -> Option<Instant> {
        None
    }

    fn note_skip(&mut self, _: usize) {}

    fn note_step(&mut self, _: usize) {}

    async fn note_end_of_steps(&mut self, _: bool) {}

    fn deadline(&self) -> Option<Instant> {
        None
    }

    fn operator(&mut self) -> &mut dyn Operator {
        unreachable!("no script of these tests has a command")
    }

    fn is_running(&self, node: Node) -> bool {
        self.store.state.lock().down != Some(node)
    }

    fn links_cut_by(&self, _: u64) -> Vec<(Node, Node)> {
        Vec::new()
    }

    async fn current_leaders(&self, _: &[Node]) -> Vec<Node> {
        Vec::new()
    }

    fn is_broken(&self) -> bool {
        false
    }

    fn recovery_limit(&self) -> Duration {
        self.run.recovery().limit()
    }

    fn request_limit(&self) -> Duration {
        self.run.options.timeout
    }

    async fn leader_among(&self, _: &[Node]) -> Option<Node> {
        None
    }

    fn allows(&self, _: Vec<ScheduledFault>) -> bool {
        true
    }

    fn start(&mut self, fault: ScheduledFault, _: &FaultStep) -> u64 {
        self.kill(fault)
    }

    fn start_timed(&mut self, faults: Vec<ScheduledFault>, _: Option<Duration>) -> Range<u64> {
        let first = self.kills.len() as u64;
        for fault in faults {
            self.kill(fault);
        }
        first..self.kills.len() as u64
    }

    fn release(&mut self, _: u64) {
        unreachable!("each kill has a length")
    }

    async fn await_in_place(&self, _: u64) -> bool {
        true
    }

    async fn await_end(&self, id: u64) {
        await_true(|| self.has_ended(id)).await;
    }

    fn has_ended(&self, id: u64) -> bool {
        self.kills[id as usize].is_finished()
    }

    fn report(&self, id: u64) -> Option<FaultReport> {
        let targets = ["n1", "n2", "n3"].map(String::from).into();
        Some(FaultReport {
            targets,
            ..report(id, "kill")
        })
    }

    fn explain_no_effect(&self, _: &FaultReport) -> Miss {
        unreachable!("each kill takes effect")
    }

    async fn await_goal(&self, goal: Goal, away: &[Node], limit: Duration) -> bool {
        self.run.await_goal(goal, away, limit).await
    }

    async fn await_write_traffic(&mut self, _: &[Node], _: Duration) -> Result<(), Miss> {
        unreachable!("no script waits for it")
    }

    async fn await_failover(
        &mut self,
        _: &Wait,
        _: &[Node],
        _: Option<&ScheduledFault>,
    ) -> Result<(), Miss> {
        unreachable!("no script waits for it")
    }

    async fn add_ballast(&mut self, _: Ballast, _: &[Node], _: Duration) -> Result<(), Miss> {
        unreachable!("no script waits for it")
    }

    async fn await_catch_up(&mut self, _: &[Node], _: Duration) -> Result<(), Miss> {
        unreachable!("no script waits for it")
    }

    async fn await_survivors(&mut self, _: &ScheduledFault) -> Result<(), Miss> {
        unreachable!("no script waits for it")
    }
}
