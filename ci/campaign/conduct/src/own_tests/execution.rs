//! One execution of a test: its process, its output and its outcome.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tribunal_adapter::log_tail::{lines_from, log_tail};
use tribunal_adapter::{Completion, Invocation, Manifest, NodePlan, antithesis};
use tribunal_cluster::outputs::WriterEnd;
use tribunal_cluster::run_state::RunState;
use tribunal_containers::layout::HostView;
use tribunal_containers::{HELPER_COMMAND, START_FAILURE};
use tribunal_histories::Value;
use tribunal_nemesis::process::{
    CommandEnd, CommandRunner, Exit, NodeCommand, NodeSetup, OUTPUT_BYTES_MAX,
};
use tribunal_plan::test_plan::{TestCommand, TestPlan, TestRole};
use tribunal_record::executions::{Execution, TestEnd, TestOutcome, TestOutput, TestStage};
use tribunal_report::files::TESTS;
use tribunal_report::test_cause;
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::{joined, shell_word};
use tribunal_terminal::units::HumanTime;

/// The number of last lines of an output that a report shows, and their maximum length.
const LINES_SHOWN: usize = 20;
const LINE_LENGTH_MAX: usize = 400;

/// The number of outputs of each outcome that stay in the folder of the run.
const OUTPUTS_KEPT: u64 = 10;

/// The folder in which the commands of a template run.
const SHARED_FOLDER: &str = "work";

/// Runs executions, and keeps their results.
pub struct Executor {
    pub plan: Arc<TestPlan>,
    manifest: Manifest,
    run: Arc<RunState>,
    runner: CommandRunner,
    folder: PathBuf,
    stage: watch::Sender<TestStage>,
    next_number: AtomicU64,
    /// The number of executions of the load with each [`TestOutcome`].
    ended: [AtomicU64; 3],
    executions: Mutex<Vec<Execution>>,
    recovery_deadline: Mutex<Option<Instant>>,
}

impl Executor {
    pub fn new(plan: TestPlan, manifest: &Manifest, run: &Arc<RunState>) -> anyhow::Result<Self> {
        let folder = run.plans[0].run_folder().join(TESTS);
        fs::create_dir_all(&folder).with_context(|| format!("create {}", folder.display()))?;
        if plan.commands.iter().any(|it| it.directory.is_none()) {
            fs::create_dir(folder.join(SHARED_FOLDER)).context("create the folder of the tests")?;
        }
        Ok(Executor {
            plan: Arc::new(plan),
            manifest: manifest.clone(),
            run: Arc::clone(run),
            runner: CommandRunner::new().context("prepare to run tests")?,
            folder,
            stage: watch::Sender::new(TestStage::Trial),
            next_number: AtomicU64::new(1),
            ended: Default::default(),
            executions: Mutex::default(),
            recovery_deadline: Mutex::default(),
        })
    }

    pub fn enter(&self, stage: TestStage) {
        self.stage.send_replace(stage);
    }

    pub fn watch_stage(&self) -> watch::Receiver<TestStage> {
        self.stage.subscribe()
    }

    pub fn executions(&self) -> Vec<Execution> {
        self.executions.lock().clone()
    }

    /// Returns the start and the end of each execution that began at this time of the run or later.
    pub fn ends_since(&self, time: Duration) -> Vec<(Duration, TestEnd)> {
        let executions = self.executions.lock();
        let recent = executions.iter().rev().take_while(|it| it.ended >= time);
        recent
            .filter(|it| it.began >= time)
            .map(|it| (it.began, it.end))
            .collect()
    }

    /// Excuses the failures of an ordinary suite until this time. A suite that fails later has not
    /// recovered.
    pub fn excuse_failures_until(&self, deadline: Instant) {
        *self.recovery_deadline.lock() = Some(deadline);
    }

    /// Returns whether an execution of the load did not end by itself.
    pub fn was_any_killed(&self) -> bool {
        let executions = self.executions.lock();
        let mut of_load = executions.iter().filter(|it| it.stage == TestStage::Load);
        of_load.any(|it| !it.end.is_by_itself())
    }

    /// Returns whether an execution of this command has run into its time limit.
    pub fn has_timed_out(&self, test: &TestCommand) -> bool {
        let executions = self.executions.lock();
        executions
            .iter()
            .any(|it| it.name == test.name && it.end == TestEnd::TimedOut)
    }

    /// Returns whether the arguments or the environment of any command contain this text, as filled
    /// in for the first node.
    pub fn is_text_given(&self, text: &str) -> bool {
        let plan = self.run.plans[0].seen_by_clients(&self.run.plans);
        let context = self.manifest.context(&plan);
        let arguments = self.plan.commands.iter().flat_map(|it| &it.arguments);
        let mut words = arguments.chain(self.plan.environment.values());
        words.any(|word| word.fill(context).contains(text))
    }

    /// Runs a command once, with the placeholders of the node at `index` in the list.
    pub async fn execute(&self, test: &TestCommand, index: usize) -> anyhow::Result<Execution> {
        self.execute_for(test, index, self.plan.timeout).await
    }

    /// Like `execute`, with another time limit.
    pub async fn execute_for(
        &self,
        test: &TestCommand,
        index: usize,
        limit: Duration,
    ) -> anyhow::Result<Execution> {
        let plans = &self.run.plans;
        let plan = plans[index % self.run.client_plans().len()].seen_by_clients(plans);
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let folder = self.folder.join(format!("{number}-{}", test.name));
        let command = self.command(test, &plan, &folder)?;
        let started = with_host_view(&command, test, plan.run_folder())?;
        let has_view = started.arguments != command.arguments;
        let source = format!("`{}`", test.name);
        self.run.outputs.watch_assertions(source, &folder);

        let stage = *self.stage.borrow();
        let invocation = Invocation {
            f: test.name.clone(),
            key: Value::Null,
            value: Value::Null,
        };
        let mut operation = None;
        if self.run.entry.has_only_tests() && stage != TestStage::Trial {
            let process = self.run.new_process();
            operation = Some(self.run.begin(process, plan.node, &invocation)?);
        }

        let began = self.run.recorder.started().elapsed();
        let stop = Box::pin(self.await_stop(test.role, limit));
        let end = self.runner.run(started, NodeSetup::default(), stop).await;
        let end = end.map_err(|error| start_error(&command.program, &error))?;
        if has_view
            && stage == TestStage::Trial
            && matches!(end, CommandEnd::Exited(Exit::Code(code)) if code == i32::from(START_FAILURE))
        {
            refuse!(
                "`{}` could not start: {}",
                test.name,
                read_output(&command).last_lines.pop().unwrap_or_default()
            );
        }

        let (mut end, how) = self.classify(end);
        if end == TestEnd::Failed && self.may_fail(test) {
            end = TestEnd::Excused;
        }

        // An execution that has outlasted the trial is a part of the load.
        let stage = match stage {
            TestStage::Trial if *self.stage.borrow() != TestStage::Trial => TestStage::Load,
            stage => stage,
        };
        let mut execution = Execution {
            name: test.name.clone(),
            stage,
            node: plan.node,
            began,
            ended: self.run.recorder.started().elapsed(),
            end,
            may_hang: test.role == TestRole::SingletonDriver
                || test.may_need_company()
                || stage == TestStage::Load && self.run.exposure().has_any_fault(),
            how,
            last_line: None,
            output: None,
        };

        if let Some(operation) = operation {
            self.run
                .complete(operation, plan.node, &completion_of(&execution))?;
        }
        let writer_end = if end.is_by_itself() {
            WriterEnd::ByItself
        } else {
            WriterEnd::Interrupted
        };
        let has_evidence = self.run.outputs.finish_assertions(&folder, writer_end);
        self.keep(&mut execution, &command, has_evidence);
        Ok(execution)
    }

    fn command(
        &self,
        test: &TestCommand,
        plan: &NodePlan,
        folder: &Path,
    ) -> anyhow::Result<NodeCommand> {
        let context = self.manifest.context(plan);
        let variables = self.plan.environment.iter();
        let variables = variables.map(|(name, value)| (name.clone(), value.fill(context)));
        let mut environment = self
            .manifest
            .path_variable()
            .into_iter()
            .chain(variables)
            .collect();
        let supplied = antithesis::supply(&mut environment, folder);
        supplied.with_context(|| format!("create {}", folder.display()))?;
        antithesis::supply_stop_faults(&mut environment, plan.run_folder());

        let shared = || self.folder.join(SHARED_FOLDER);
        Ok(NodeCommand {
            program: test.program.clone(),
            arguments: test
                .arguments
                .iter()
                .flat_map(|word| word.fill_arguments(context))
                .collect(),
            environment,
            directory: test.directory.clone().unwrap_or_else(shared),
            log: folder.join("output"),
        })
    }

    /// Waits until an execution that begins now must be killed.
    async fn await_stop(&self, role: TestRole, limit: Duration) {
        let (mut for_kill, mut for_heal) = (self.stage.subscribe(), self.stage.subscribe());
        let time_limit = async {
            // A singleton driver is meant to last for the whole load, so its limit starts after the
            // heal.
            if role == TestRole::SingletonDriver {
                let _ = for_heal.wait_for(|stage| *stage > TestStage::Heal).await;
            }
            sleep(limit).await;
        };
        tokio::select! {
            () = time_limit => {}
            _ = for_kill.wait_for(|stage| *stage == TestStage::Kill) => {}
        }
    }

    fn may_fail(&self, test: &TestCommand) -> bool {
        let deadline = *self.recovery_deadline.lock();
        self.plan.shows_recovery_only
            && deadline.is_none_or(|it| Instant::now() < it)
            && test.role == TestRole::Command
            && self.run.exposure().has_any_fault()
    }

    fn classify(&self, end: CommandEnd) -> (TestEnd, String) {
        let is_no_result = |code| self.plan.no_result.iter().any(|it| i32::from(*it) == code);
        match end {
            CommandEnd::Exited(exit) => {
                let end = match exit {
                    Exit::Code(0) => TestEnd::Passed,
                    Exit::Code(code) if is_no_result(code) => TestEnd::NoResultCode,
                    Exit::Signal(_) if exit.from_outside() => TestEnd::Killed,
                    Exit::Unknown => TestEnd::Killed,
                    Exit::Code(_) | Exit::Signal(_) => TestEnd::Failed,
                };
                (end, exit.to_string())
            }
            CommandEnd::Stopped if *self.stage.borrow() == TestStage::Kill => {
                (TestEnd::Stopped, "was killed after the load".to_owned())
            }
            CommandEnd::Stopped => {
                let limit = HumanTime(self.plan.timeout);
                (TestEnd::TimedOut, format!("did not end within {limit}"))
            }
            CommandEnd::Flooded => {
                let limit = OUTPUT_BYTES_MAX >> 20;
                (TestEnd::Killed, format!("printed more than {limit} MiB"))
            }
        }
    }

    /// Adds an execution to the record, and removes its folder unless the user may need it.
    fn keep(&self, execution: &mut Execution, command: &NodeCommand, has_evidence: bool) {
        if execution.end == TestEnd::Excused {
            execution.last_line = read_output(command).last_lines.pop();
        }

        let outcome = execution.outcome();
        let has_room =
            || self.ended[outcome as usize].fetch_add(1, Ordering::Relaxed) < OUTPUTS_KEPT;

        if execution.stage != TestStage::Load || has_room() || has_evidence {
            execution.output = Some(Box::new(read_output(command)));
        } else if let Some(folder) = command.log.parent() {
            // A folder that stays is harmless.
            let _ = fs::remove_dir_all(folder);
        }
        if execution.stage != TestStage::Trial || outcome == TestOutcome::Passed {
            self.executions.lock().push(execution.clone());
        }
    }
}

/// Lets a test on the host see the bind mounts as the containers do, if the run has any.
fn with_host_view(
    command: &NodeCommand,
    test: &TestCommand,
    run: &Path,
) -> anyhow::Result<NodeCommand> {
    let mut wrapped = command.clone();
    if HostView::file(run).exists() && !test.is_in_container() {
        let words = [
            HELPER_COMMAND,
            "view",
            &run.to_string_lossy(),
            &command.program.to_string_lossy(),
        ];
        wrapped.arguments.splice(..0, words.map(str::to_owned));
        wrapped.program = std::env::current_exe().context("find this program")?;
    }
    Ok(wrapped)
}

fn read_output(command: &NodeCommand) -> TestOutput {
    let program = [command.program.to_string_lossy().into_owned()];
    let words = program.iter().chain(&command.arguments).map(shell_word);
    let mut lines = lines_from(&command.log, 0);
    lines.retain(|line| !line.starts_with(antithesis::GREETING));
    let cause = test_cause::find(&lines).map(|line| format!("{line:.LINE_LENGTH_MAX$}"));
    let leftover_line =
        test_cause::find_leftover(&lines).map(|line| format!("{line:.LINE_LENGTH_MAX$}"));
    let lines = log_tail(lines, LINES_SHOWN);
    TestOutput {
        cause,
        leftover_line,
        command: joined(words, " "),
        file: command.log.clone(),
        last_lines: Vec::from_iter(lines.iter().map(|line| format!("{line:.LINE_LENGTH_MAX$}"))),
    }
}

/// Converts an execution to a completion in the history. A failed test is `fail`, and one without a
/// result is `info`.
fn completion_of(execution: &Execution) -> Completion {
    match execution.outcome() {
        TestOutcome::Passed => Completion::Ok(Value::Null),
        TestOutcome::Failed => Completion::Fail(execution.how.clone()),
        TestOutcome::NoResult => Completion::Info(execution.how.clone()),
    }
}

fn start_error(program: &Path, error: &std::io::Error) -> anyhow::Error {
    let program = program.display();
    usage(format!(
        "the test {program} cannot be run: {error}; is it executable, and does the interpreter in its \
         first line exist?"
    ))
}
