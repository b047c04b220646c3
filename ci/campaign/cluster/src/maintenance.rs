//! Runs the commands of the manifest's `[maintenance]`, such as a compaction or a snapshot:
//!
//! - `try_all` runs each once on the healthy cluster. Only there is a failure an error, because a
//!   command may fail while its node is broken.
//! - `run_during_load` starts them at random times.
//! - `begin_before_crash` starts one just before a node crashes, so that the crash interrupts it.
//!
//! These commands are not faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tribunal_nemesis::{BoxFuture, Node, node_name};
use tribunal_plan::Plan;
use tribunal_report::run::{MaintenanceCounts, MaintenanceSpan};
use tribunal_terminal::exit::usage;

use super::commands::{OperatorCommand, assertion_folder, manifest_folder};
use super::run_state::RunState;

/// The time between two commands during the load, in seconds.
const PAUSE: std::ops::Range<f64> = 0.2..2.0;

/// The share of crashes that are preceded by a maintenance command.
const SHARE_OF_CRASHES: f64 = 2.0 / 3.0;

/// The delay of such a crash, as a multiple of the command's last duration. The range does not
/// begin at 0, because the command's program has to start before the node does any work.
const CRASH_MOMENT: std::ops::Range<f64> = 0.3..1.3;

/// The longest delay of a crash. It is short, because the delay uses up the time of the fault.
const CRASH_DELAY_MAX: Duration = Duration::from_millis(500);

/// The number of executions of one command whose times the report keeps. It is enough for a load of
/// half an hour.
const SPANS_MAX: usize = 1_000;

/// Mixed into the seed, to give maintenance its own stream of random numbers. It spells "maintain".
const STREAM: u64 = 0x6d61_696e_7461_696e;

pub struct Maintenance {
    run: Arc<RunState>,
    names: Vec<String>,
    /// The nodes that have each command, by the command's name.
    nodes: BTreeMap<String, Vec<Node>>,
    seed: u64,
    state: Arc<Mutex<State>>,
    /// The commands that are running. `None` except during the load.
    tasks: Mutex<Option<JoinSet<()>>>,
}

#[derive(Default)]
struct State {
    counts: BTreeMap<String, MaintenanceCounts>,
    /// The duration of each command when it last succeeded.
    last_durations: BTreeMap<String, Duration>,
    /// The nodes at which a command is running.
    busy: BTreeSet<Node>,
}

impl Maintenance {
    pub fn new(plan: &Plan, run: &Arc<RunState>) -> Maintenance {
        let services = plan.system.info.services();
        let maintained = services.filter(|_| plan.load.maintenance);
        let mut nodes: BTreeMap<String, Vec<Node>> = BTreeMap::new();
        for service in maintained {
            let own = service
                .in_stack()
                .map_or(1..=plan.system.nodes, |it| it.nodes());
            for name in service.maintenance.keys() {
                nodes.entry(name.0.clone()).or_default().extend(own.clone());
            }
        }

        Maintenance {
            run: Arc::clone(run),
            names: nodes.keys().cloned().collect(),
            nodes,
            seed: plan.seed ^ STREAM,
            state: Arc::default(),
            tasks: Mutex::new(None),
        }
    }

    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Runs every command once on a healthy cluster.
    pub async fn try_all(&self) -> anyhow::Result<()> {
        for name in &self.names {
            self.run_anywhere(name).await?;
        }
        Ok(())
    }

    /// Runs a command at each node in turn until it succeeds, since a standby may refuse it.
    pub async fn run_anywhere(&self, name: &str) -> anyhow::Result<()> {
        let mut first_error = None;
        for &node in &self.nodes[name] {
            match self.command(name, node).await {
                Ok(()) => return Ok(()),
                Err(why) => first_error.get_or_insert(format!("{}: {why}", node_name(node))),
            };
        }
        Err(usage(format!(
            "{}: `{name}` under [maintenance] fails without any fault; correct it, or add \
             --maintenance=false\n{}",
            self.run.system.name(),
            first_error.unwrap_or_default()
        )))
    }

    /// Starts commands at random times and on random nodes. Never returns.
    pub async fn run_during_load(&self) {
        *self.tasks.lock() = Some(JoinSet::new());
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        // Without any commands, the loop is skipped. Otherwise it never ends.
        while let Some(name) = self.names.choose(&mut rng) {
            sleep(Duration::from_secs_f64(rng.random_range(PAUSE))).await;
            let nodes = &self.nodes[name];
            self.begin(name, nodes[rng.random_range(0..nodes.len())]);
        }
        std::future::pending().await
    }

    /// Aborts the commands that are running, and starts no more.
    pub fn stop(&self) {
        self.tasks.lock().take();
    }

    /// May start a command on nodes that are about to crash, and then waits until the crash is due.
    /// Returns its name. This implements [`tribunal_nemesis::Cluster::begin_maintenance`].
    pub async fn begin_before_crash(&self, nodes: &[Node], seed: u64) -> Option<String> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed ^ STREAM);
        let mut names: Vec<&String> = self.names.iter().collect();
        // Choose among the commands that all of these nodes have.
        names.retain(|name| nodes.iter().all(|node| self.nodes[*name].contains(node)));
        let name = *names.choose(&mut rng)?;
        if !rng.random_bool(SHARE_OF_CRASHES) {
            return None;
        }
        let started_count = nodes.iter().filter(|node| self.begin(name, **node)).count();
        if started_count == 0 {
            return None;
        }

        let usual = self.state.lock().last_durations.get(name).copied();
        let delay = usual
            .unwrap_or_default()
            .mul_f64(rng.random_range(CRASH_MOMENT));
        sleep(delay.min(CRASH_DELAY_MAX)).await;
        self.state.lock().counts_of(name).before_crashes += 1;
        Some(name.clone())
    }

    pub fn counts(&self) -> Vec<MaintenanceCounts> {
        self.state.lock().counts.values().cloned().collect()
    }

    /// Starts a command in the background. Returns false if the node is busy with another command,
    /// or the load is over.
    fn begin(&self, name: &str, node: Node) -> bool {
        let mut tasks = self.tasks.lock();
        let Some(tasks) = tasks.as_mut() else {
            return false;
        };
        if !self.state.lock().busy.insert(node) {
            return false;
        }

        // Discard the tasks that have finished.
        while tasks.try_join_next().is_some() {}
        let command = self.command(name, node);
        let counted: BoxFuture<'static, ()> = Box::pin(async {
            // The result has been counted, and the command's log has the reason for a failure.
            let _ = command.await;
        });
        tasks.spawn(counted);
        true
    }

    /// Runs a command at a node, and counts it.
    fn command(&self, name: &str, node: Node) -> BoxFuture<'static, Result<(), String>> {
        let (run, state, name) = (
            Arc::clone(&self.run),
            Arc::clone(&self.state),
            name.to_owned(),
        );
        Box::pin(async move {
            let plan = run.plans[usize::from(node) - 1].seen_by_clients(&run.plans);
            let line = run.system.maintenance_command(&name, &plan);
            let command = OperatorCommand {
                name: name.clone(),
                line: line.ok_or("there is no such command")?,
                directory: manifest_folder(&*run.system, &plan),
                log: plan
                    .run_folder()
                    .join(format!("maintenance-{}.log", node_name(node))),
                assertions: assertion_folder(&plan),
                user: None,
            };
            let now_ms = || run.recorder.started().elapsed().as_millis() as u64;
            let (began, from_ms) = (Instant::now(), now_ms());
            let done = command.run(run.system.patience().restart).await;

            let mut state = state.lock();
            state.busy.remove(&node);
            let spans = &mut state.counts_of(&name).executions;
            if spans.len() < SPANS_MAX {
                spans.push(MaintenanceSpan {
                    node: node_name(node),
                    from_ms,
                    until_ms: now_ms(),
                    ok: done.is_ok(),
                });
            }

            if done.is_ok() {
                state.counts_of(&name).ok += 1;
                state.last_durations.insert(name, began.elapsed());
            } else {
                state.counts_of(&name).failed += 1;
            }
            done
        })
    }
}

impl State {
    fn counts_of(&mut self, name: &str) -> &mut MaintenanceCounts {
        let counts = self.counts.entry(name.to_owned());
        counts.or_insert_with(|| MaintenanceCounts {
            name: name.to_owned(),
            ..MaintenanceCounts::default()
        })
    }
}
