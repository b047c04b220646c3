//! Carries out the `start` steps and the commands of scripts, as a human operator would, and keeps
//! their record. A *script* is the steps of a scenario. Its interpreter calls the methods of the
//! trait `Operator` for every step that runs a command, starts a node or waits for a log line.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tribunal_adapter::NodePlan;
use tribunal_adapter::settings::Settings;
use tribunal_cluster::commands::manifest_folder;
use tribunal_cluster::outputs::rotation::LogFollower;
use tribunal_histories::escape::shell_word;
use tribunal_nemesis::process::NodeCommand;
use tribunal_nemesis::{BoxFuture, Cluster, LogPattern, Node, node_name};
use tribunal_report::rounds::CommandReport;
use tribunal_report::run::MaintenanceSpan;
use tribunal_scripts::command_step::{CommandStep, StepProgram};
use tribunal_scripts::outline::WrongStep;
use tribunal_scripts::player::{CommandEnd, CommandOutcome, Operator, UnmetExpectation};
use tribunal_scripts::start_step::StartStep;
use tribunal_terminal::output::joined;

use super::log_watch::LogWatch;
use super::step_process::StepProcess;
use crate::overtime::RunningLoad;

/// The fault id for an operator's steps. No real fault gets it. The *recovery rule* demands that
/// the system serves whenever no fault is active. An operator may stop the service on purpose, so
/// these steps pose as a fault.
const INTERVENTION: u64 = u64::MAX;

/// The `Operator` of a run. `end_round` resets the parts that belong to one round.
pub struct LiveOperator<'a> {
    /// Has the run's options (`plan`), its cluster (`live`), and the state of its clients
    /// (`run()`).
    load: RunningLoad<'a>,
    /// The number of finished rounds that had commands. It numbers the commands' log files.
    rounds: usize,
    /// The index of the current step in its script, from 0. Reports count steps from 1.
    pub position: usize,
    /// The commands of this round. Their ids are their indices.
    reports: Vec<CommandReport>,
    /// The commands that have begun and not ended, by id. If one could not be spawned, the error
    /// waits here until `end_command` reports it.
    running: BTreeMap<usize, (CommandStep, Result<StepProcess, String>)>,
    logs: LogWatch,
    /// The settings that each node has received from a `start`.
    settings: BTreeMap<Node, Settings>,
    /// The late nodes that are in their first start; see `end_first_start`. A node is *late* if its
    /// script lists it under `down`, so that only a `start` step starts it.
    newcomers: BTreeSet<Node>,
    /// The time of the history at which this round first changed something.
    intervened: Option<Duration>,
    /// The `expect` step that failed, with the time of the history at which it did.
    pub unmet: Option<(Duration, UnmetExpectation)>,
    /// A command that cannot work, which is the user's mistake.
    pub mistake: Option<WrongStep>,
}

impl<'a> LiveOperator<'a> {
    pub fn new(load: RunningLoad<'a>) -> LiveOperator<'a> {
        let run = load.run();
        let logs = run
            .plans
            .iter()
            .map(|plan| (plan.node, LogFollower::of_node(&*run.system, plan)));
        LiveOperator {
            load,
            rounds: 0,
            position: 0,
            reports: Vec::new(),
            running: BTreeMap::new(),
            logs: LogWatch::new(logs.collect()),
            settings: BTreeMap::new(),
            newcomers: BTreeSet::new(),
            intervened: None,
            unmet: None,
            mistake: None,
        }
    }

    pub fn has_intervened(&self) -> bool {
        self.intervened.is_some()
    }

    /// Kills the commands that are still running, and returns the reports of all commands of this
    /// round.
    pub fn end_round(&mut self) -> Vec<CommandReport> {
        let (run, now) = (self.load.run(), self.load.run().now());
        // Dropping a `StepProcess` kills it.
        for id in std::mem::take(&mut self.running).into_keys() {
            self.reports[id].span.until_ms = now.as_millis() as u64;
        }
        if let Some(since) = self.intervened.take() {
            run.meter().interventions.push(since..now);
            run.recovery().note_heal(INTERVENTION);
        }

        self.rounds += usize::from(!self.reports.is_empty());
        std::mem::take(&mut self.reports)
    }

    /// Switches a late node to its command for restarts. Its first command may join the cluster,
    /// which a restart must not do again. This is called once the node is ready, or before a fault
    /// can hit it. Other nodes are ignored.
    pub fn end_first_start(&mut self, node: Node) {
        if self.newcomers.remove(&node)
            && let Err(why) = self.load.live.use_restart_command(self.node_plan(node))
        {
            self.mistake = Some(WrongStep {
                position: self.position,
                why,
            });
        }
    }

    /// Suspends the recovery rule until the round's end; see `INTERVENTION`.
    fn intervene(&mut self) {
        self.intervened.get_or_insert(self.load.run().now());
        self.load.run().recovery().note_fault(INTERVENTION);
    }

    /// Converts a past instant to the time of the history.
    fn history_time(&self, instant: tokio::time::Instant) -> Duration {
        self.load.run().now().saturating_sub(instant.elapsed())
    }

    /// Returns the addresses and the data folder of a node.
    fn node_plan(&self, node: Node) -> &'a NodePlan {
        &self.load.run().plans[usize::from(node) - 1]
    }

    /// Replaces each `{set:NAME}` with the value that a `start` gave to this node. The other
    /// placeholders stay, and are filled in later from the settings of the whole run.
    fn with_own_settings(&self, node: Node, words: &[String]) -> Vec<String> {
        let mut words = words.to_vec();
        for (name, value) in self.settings.get(&node).into_iter().flatten() {
            for word in &mut words {
                *word = word.replace(&format!("{{set:{name}}}"), value);
            }
        }
        words
    }

    /// Adds a report for a command, and returns its id. A retry of a command keeps its id.
    fn add_report(&mut self, node: Node, command: &CommandStep) -> usize {
        let (step, node) = (self.position + 1, node_name(node));
        let last = self.reports.last();
        let is_retry = last.is_some_and(|last| last.step == step && last.span.node == node);
        if !is_retry {
            let now_ms = self.load.run().now().as_millis() as u64;
            self.reports.push(CommandReport {
                step,
                verb: command.verb().to_owned(),
                line: String::new(),
                output: format!("commands/{}-step-{step}-{node}.log", self.rounds + 1),
                span: MaintenanceSpan {
                    node,
                    from_ms: now_ms,
                    until_ms: now_ms,
                    ok: false,
                },
            });
        }
        self.reports.len() - 1
    }

    /// Starts the command of a step for a node, and adds its command line to the report `id`. An
    /// error continues the words "its command", as in "does not exist".
    async fn spawn(
        &mut self,
        id: usize,
        node: Node,
        step: &CommandStep,
    ) -> Result<StepProcess, String> {
        let (plan, run) = (self.load.plan, self.load.run());
        let target = self.node_plan(node).seen_by_clients(&run.plans);
        let (line, directory) = match &step.program {
            StepProgram::Words(words) => (
                plan.step_command(&self.with_own_settings(target.node, words), &target)?,
                plan.step_directory().to_owned(),
            ),
            StepProgram::Maintenance(name) => {
                let line = run
                    .system
                    .maintenance_command(name, &target)
                    .ok_or("does not exist")?;
                (line, manifest_folder(&*run.system, &target))
            }
        };

        let program = line
            .program
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        let report = &mut self.reports[id];
        report.line = joined(
            [&program]
                .into_iter()
                .chain(&line.arguments)
                .map(shell_word),
            " ",
        );

        let command = NodeCommand {
            program: line.program,
            arguments: line.arguments,
            environment: line.environment,
            directory,
            log: target.run_folder().join(&report.output),
        };
        Ok(StepProcess::spawn(command).await)
    }

    /// Waits for a command for at most `limit`, and completes its report. Errors are as for
    /// `spawn`.
    async fn await_outcome(
        &mut self,
        id: usize,
        limit: Duration,
    ) -> Result<CommandOutcome, String> {
        let (step, process) = self.running.remove(&id).expect("each command ends once");
        let (outcome, ended) = process?.end(limit, step.expectation.as_ref()).await?;

        let until_ms = self.history_time(ended).as_millis() as u64;
        let span = &mut self.reports[id].span;
        span.until_ms = until_ms;
        // A background command that had to be stopped has not failed.
        let was_stopped = step.is_background && outcome.end == CommandEnd::Stopped;
        span.ok = outcome.satisfies(&step) || was_stopped;
        Ok(outcome)
    }
}

impl Operator for LiveOperator<'_> {
    fn begin_command<'a>(&'a mut self, node: Node, step: &'a CommandStep) -> BoxFuture<'a, usize> {
        Box::pin(async move {
            self.intervene();
            let id = self.add_report(node, step);
            let process = self.spawn(id, node, step).await;
            self.running.insert(id, (step.clone(), process));
            id
        })
    }

    fn end_command(&mut self, id: usize, limit: Duration) -> BoxFuture<'_, CommandOutcome> {
        Box::pin(async move {
            self.await_outcome(id, limit).await.unwrap_or_else(|why| {
                self.mistake = Some(WrongStep {
                    position: self.reports[id].step - 1,
                    why: format!("its command {why}"),
                });
                CommandOutcome {
                    end: CommandEnd::Failed(why),
                    output: String::new(),
                }
            })
        })
    }

    fn note_unmet(&mut self, unmet: UnmetExpectation) {
        let at = self.history_time(unmet.time.end);
        self.unmet = Some((at, unmet));
        self.load
            .run()
            .progress
            .print_line("violation: an output is not as expected");
    }

    fn prepare_start<'a>(
        &'a mut self,
        node: Node,
        step: &'a StartStep,
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            self.intervene();
            if self.load.live.is_unstarted(node) {
                self.newcomers.insert(node);
            }
            self.settings
                .entry(node)
                .or_default()
                .extend(step.settings.clone());
            let words = self.with_own_settings(node, &step.arguments);
            let arguments = self
                .load
                .plan
                .start_arguments(&words, self.node_plan(node))?;
            self.load.live.prepare_start(node, step, arguments).await
        })
    }

    fn note_started(&mut self, node: Node) -> Result<(), String> {
        // A later restart must not repeat a flag such as `--force-new-cluster`.
        self.load.live.drop_start_arguments(node)
    }

    fn is_starting(&mut self, node: Node) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            if self.newcomers.contains(&node) && self.load.live.ready(node).await.is_ok() {
                self.end_first_start(node);
            }
            self.newcomers.contains(&node)
        })
    }

    fn watch_logs(&mut self, patterns: &[LogPattern]) {
        self.logs.begin(patterns);
    }

    fn take_log_line(&mut self, pattern: LogPattern, nodes: &[Node]) -> bool {
        self.logs.take(pattern, nodes)
    }
}
