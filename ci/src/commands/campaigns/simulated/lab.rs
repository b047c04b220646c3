//! Starts simulated runs as child processes, one for each core.
//!
//! A child is this program with the same arguments, and with a [`Job`] in its environment. So it
//! resolves the same plan, secrets included, and then finds the job in [`Lab::open`].

use std::env;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, anyhow};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tokio::runtime::Runtime;
use tribunal_campaign::block_on;
use tribunal_campaign::run::FaultSource;
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::simulation::{lacking, pin_to_core, this_command};
use tribunal_cluster::{NetUse, prepare_machine};
use tribunal_nemesis::process::end_with_parent;
use tribunal_plan::simulation::{Simulation, TRY_VARIABLE, refusal};
use tribunal_plan::{Plan, folder};
use tribunal_report::saved::SavedReport;
use tribunal_report::simulation::SimulationReport;
use tribunal_scripts::episodes::EpisodeList;
use tribunal_terminal::exit::{Conclusion, is_usage, usage};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::{self, Detail, OutputFormat};
use tribunal_terminal::progress::ProgressLine;

use crate::commands::campaigns::{run, single};

/// The interval between two looks at the children, for Ctrl-C and for the progress line.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// One simulated run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Job {
    pub seed: u64,
    pub episodes: EpisodeList,
    day: u32,
    pub ends_at: Option<SystemTime>,
}

/// A run that has ended with a verdict.
#[derive(Serialize, Deserialize)]
pub struct Played {
    pub verdict: Conclusion,
    pub run: PathBuf,
    /// Has the defaults if the run ended before its episodes.
    pub simulation: SimulationReport,
    /// The report as `run` prints it.
    pub json: Json,
    pub text: String,
}

/// The output of a child.
#[derive(Serialize, Deserialize)]
enum Reply {
    Played(Played),
    Refused(String),
    Failed(String),
}

pub struct Lab {
    pub plan: Plan,
    pub out: PathBuf,
    pub interrupt: Interrupt,
    /// The children that have not been reaped. `None` once no more may start.
    children: Mutex<Option<Vec<Pid>>>,
    _runtime: Runtime,
}

impl Played {
    pub fn saved(&self) -> SavedReport {
        SavedReport::deserialize(&self.json).unwrap_or_default()
    }

    pub fn episodes(&self) -> EpisodeList {
        self.simulation.episodes.parse().unwrap_or_default()
    }
}

impl Lab {
    /// Prepares for runs of a plan with episodes. In a child, carries out the job, and never
    /// returns.
    pub fn open(plan: Plan, out: &Path, detail: Detail) -> anyhow::Result<Lab> {
        if let Ok(job) = env::var(TRY_VARIABLE) {
            let reply = match carry_out(plan, &job, out, detail) {
                Ok(played) => Reply::Played(played),
                Err(error) if is_usage(&error) => Reply::Refused(format!("{error:#}")),
                Err(error) => Reply::Failed(format!("{error:#}")),
            };
            output::emit(OutputFormat::Json, &reply, String::new)?;
            std::process::exit(0);
        }

        if let Some(why) = lacking() {
            return Err(refusal(&plan.system, &why));
        }
        plan.system.declare_names();
        let on_first_ctrl_c = "ending the episodes, and checking what was recorded";
        let (interrupt, runtime) = Interrupt::listen_blocking(on_first_ctrl_c)?;
        Ok(Lab {
            plan,
            out: out.to_owned(),
            interrupt,
            children: Mutex::new(Some(Vec::new())),
            _runtime: runtime,
        })
    }

    fn simulation(&self) -> &Simulation {
        let simulation = self.plan.faults.simulation.as_ref();
        simulation.expect("a lab has a plan with episodes")
    }

    /// Returns the job that runs the plan as it is.
    pub fn job(&self) -> Job {
        Job {
            seed: self.plan.seed,
            episodes: self.simulation().episodes.clone(),
            day: self.simulation().day,
            ends_at: None,
        }
    }

    /// Calls `work` on this many threads, each with a core of its own, and shows `progress` until
    /// all have returned. An error or Ctrl-C ends the runs that are under way.
    pub fn work(
        &self,
        threads: usize,
        work: impl Fn() -> anyhow::Result<()> + Sync,
        progress: impl Fn() -> String,
    ) -> anyhow::Result<()> {
        *self.children.lock() = Some(Vec::new());
        let work_on_core = |core| {
            pin_to_core(core, threads);
            work().inspect_err(|_| self.stop())
        };

        thread::scope(|scope| {
            let workers =
                Vec::from_iter((0..threads).map(|core| scope.spawn(move || work_on_core(core))));
            let mut line = ProgressLine::new();
            while !workers.iter().all(|worker| worker.is_finished()) {
                if self.interrupt.is_set() {
                    self.stop();
                }
                line.show(&progress);
                thread::sleep(POLL_INTERVAL);
            }
            line.finish();

            workers.into_iter().try_for_each(|worker| {
                let result = worker.join();
                result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
        })
    }

    /// Interrupts the runs that are under way. No others start until the next [`Lab::work`].
    pub fn stop(&self) {
        // The lock keeps the children from being reaped, and so their ids from being reused.
        let mut children = self.children.lock();
        for child in children.take().into_iter().flatten() {
            let _ = kill(child, Signal::SIGINT);
        }
    }

    pub fn is_stopped(&self) -> bool {
        self.children.lock().is_none()
    }

    /// Runs a job. Returns `None` if the lab was stopped before the run had a folder.
    pub fn play(&self, job: &Job) -> anyhow::Result<Option<Played>> {
        let mut command = this_command()?;
        command
            .env(TRY_VARIABLE, serde_json::to_string(job)?)
            .process_group(0);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        end_with_parent(&mut command);

        let mut children = self.children.lock();
        let Some(known) = children.as_mut() else {
            return Ok(None);
        };
        let mut child = command.spawn().context("start a simulated run")?;
        let id = Pid::from_raw(child.id() as i32);
        known.push(id);
        drop(children);

        let (output, errors) = (child.stdout.take(), child.stderr.take());
        let (output, errors) = thread::scope(|scope| {
            let errors = scope.spawn(|| read_all(errors));
            (read_all(output), errors.join().unwrap_or_default())
        });
        if let Some(known) = self.children.lock().as_mut() {
            known.retain(|other| *other != id);
        }
        let status = child.wait()?;

        match serde_json::from_str(output.lines().last().unwrap_or_default()) {
            Ok(Reply::Played(played)) => Ok(Some(played)),
            _ if self.is_stopped() => Ok(None),
            Ok(Reply::Refused(why)) => Err(usage(why)),
            Ok(Reply::Failed(why)) => Err(anyhow!("seed {}: {why}", job.seed)),
            Err(_) => Err(anyhow!(
                "the run of seed {} ended with {status}:\n{errors}",
                job.seed
            )),
        }
    }

    /// Removes the folder of a run that shows nothing.
    pub fn discard(&self, played: &Played) {
        folder::remove(&self.out, &played.run);
    }
}

fn read_all(pipe: Option<impl std::io::Read>) -> String {
    let mut bytes = Vec::new();
    if let Some(mut pipe) = pipe {
        // Whatever is missing after an error makes the reply unreadable.
        let _ = pipe.read_to_end(&mut bytes);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn carry_out(mut plan: Plan, job: &str, out: &Path, detail: Detail) -> anyhow::Result<Played> {
    let job: Job = serde_json::from_str(job)?;
    plan.seed = job.seed;
    plan.faults.simulation = Some(Simulation {
        episodes: job.episodes,
        day: job.day,
        ends_at: job.ends_at,
    });
    let plan = prepare_machine(plan, NetUse::Run)?;

    block_on(async {
        let interrupt = Interrupt::listen("ending", "")?;
        let progress = RunProgress::new(Instant::now(), None);
        let leave_running = false;
        let run = single::run(
            &plan,
            FaultSource::Plan,
            out,
            leave_running,
            interrupt,
            progress,
        );
        let (report, _) = run.await?;
        Ok(Played {
            verdict: report.verdict,
            json: serde_json::to_value(&report)?,
            text: run::show(&report, detail),
            simulation: report.simulation.unwrap_or_default(),
            run: report.run,
        })
    })?
}
