//! The first half of `tribunal crashes`: performs a short workload, and records the *calls*, the
//! system calls with which the nodes change or sync their files. The result is a `RecordedRun`.
//! From it, the second half builds the *disks*, the files that a crash could have left, and
//! restarts the same [`TrialCluster`] on them.
//!
//! A recording has three phases: the first start, the workload, and the shutdown. A *crash point*
//! is a position in it at which a node may crash.
//!
//! After the workload and after the shutdown, the recorder compares the real files with those that
//! its calls would give. If they differ, it has missed a change, and disks that are built from the
//! recording would be wrong.

use std::fs::File;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tribunal_adapter::Completion;
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::run_state::RunState;
use tribunal_histories::History;
use tribunal_nemesis::disk::crash::Recording;
use tribunal_nemesis::node_name;
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::progress::ProgressLine;
use tribunal_terminal::units::plural;
use tribunal_workload::REST_AFTER_FAILURE;

use super::histories::acknowledged_writes;
use super::kept_disk::WORKLOAD;
use super::recorded_run::RecordedRun;
use super::report::CrashReport;
use super::trial::{TrialCluster, with_refusal};
use super::untried::Untried;
use super::{SearchOptions, targets};

impl TrialCluster {
    /// Records the workload, and the shutdown after it. Returns `None`, with the reason in
    /// `report`, if the verdict is unknown. That happens in four cases:
    ///
    /// 1. The time is up during the workload.
    /// 2. The recorder has missed a change to a file.
    /// 3. No nodes can be chosen to lose power.
    /// 4. Crashes of this run would prove nothing (`why_unusable`).
    ///
    /// `self.model` is the disk model, which says what a crash can lose.
    pub async fn record(
        &mut self,
        options: &SearchOptions,
        began: Instant,
        report: &mut CrashReport,
    ) -> anyhow::Result<Option<RecordedRun>> {
        let wanted = options.writes;
        let first_start = began.elapsed();
        // Mark the point in the recording from which the cluster serves.
        self.recorder.end_start();
        let Some(writes) = self.run_workload(wanted).await? else {
            // The time is up. Tell the user how much work is left.
            report.set_untried(self.untried_in_recording(wanted, first_start, began.elapsed()));
            return Ok(None);
        };
        report.writes = writes;

        // The result is the number of calls so far, or the path of a file that differs from the
        // recording.
        let workload_calls = self.recorder.end_phase()?;
        let history = self.take_history();
        history.write(File::create(self.folder.absolute().join(WORKLOAD))?)?;
        self.keep_own_programs()?;

        let complete_calls = workload_calls.as_ref().ok().copied();
        let mut recording = self.record_shutdown(complete_calls).await?;
        add_recording_notes(&recording, report);
        if let Err(path) = workload_calls {
            report.unknown = Some(describe_unrecorded_change(&path, &recording));
            return Ok(None);
        }

        // Choose the services or nodes that will lose power.
        let system = &self.plan.system;
        targets::add_crash_points(system, self.model, &mut recording);
        let targets = match targets::choose(system, &options.targets, &recording, report) {
            Ok(targets) => targets,
            Err(why) => {
                report.unknown = Some(why);
                return Ok(None);
            }
        };

        let run = RecordedRun {
            plan: self.plan.clone(),
            model: self.model,
            started: self.running.live.run.recorder.started(),
            last_call: find_end_of_workload(&recording),
            targets,
            first_start,
            recording,
            history,
        };
        if let Some(why) = self.why_unusable(&run, wanted, report)? {
            report.unknown = Some(why);
        }

        if report.unknown.is_some() {
            return Ok(None);
        }
        Ok(Some(run))
    }

    /// Performs the workload, and returns the number of writes that took effect. Returns `None`
    /// after the deadline.
    async fn run_workload(&mut self, wanted: u32) -> anyhow::Result<Option<u32>> {
        let live = &self.running.live;
        tokio::select! {
            writes = perform_workload(live, self.plan.load.concurrency, wanted) => writes.map(Some),
            Some(event) = self.running.exits.recv() => {
                let why = format!("{} {} before any crash", node_name(event.node), event.exit);
                let why = usage(live.with_log_tail(event.node, &why));
                // Mention it if the harness has blocked io_uring, which may be the cause.
                Err(with_refusal(why, &self.recorder))
            }
            () = self.interrupt.wait() => {
                // The deadline of `--for` also ends the wait.
                if self.interrupt.is_signalled() {
                    refuse!("interrupted before the workload was recorded");
                }
                Ok(None)
            }
        }
    }

    fn take_history(&self) -> History {
        History::new(self.header.clone(), self.events.try_iter().collect())
    }

    /// Stops the nodes, and ends the recording. `complete_calls` is the number of calls until the
    /// end of the workload, if none was missed. If a change is missed only during the shutdown, the
    /// recording is cut back to these.
    async fn record_shutdown(&self, complete_calls: Option<usize>) -> anyhow::Result<Recording> {
        self.stop().await;
        let all_calls = self.recorder.end_phase()?;
        let mut recording = self.recorder.finish();

        if let (Some(calls), Err(path)) = (complete_calls, all_calls) {
            recording.calls.truncate(calls);
            let note = "the shutdown was left out: not all of its changes were recorded";
            recording.notes.insert(note, Some(path));
        }
        Ok(recording)
    }

    /// Returns the reason, if any, why the crashes of this run would prove nothing. Also checks the
    /// history, which sets `report.unknown` if the checker cannot decide.
    fn why_unusable(
        &self,
        run: &RecordedRun,
        wanted: u32,
        report: &mut CrashReport,
    ) -> anyhow::Result<Option<String>> {
        if report.writes < wanted {
            let writes = plural(report.writes, "write");
            let file = shell_path(&self.folder.shown().join(WORKLOAD));
            return Ok(Some(format!(
                "only {writes} took effect; {file} has the reasons"
            )));
        }

        let after_start = &run.recording.calls[run.recording.start_calls.unwrap_or(0)..];
        // A call's `steps` are its changes to files.
        if after_start.iter().all(|call| call.steps.is_empty()) {
            let why = "no node changed a file in its {data} folder, so there is no disk to try";
            return Ok(Some(why.to_owned()));
        }

        // There has been no restart, so no responses follow the history.
        let violation = report.judge_answers(&self.plan, &run.history, &[])?;
        Ok(violation.map(|it| format!("the responses are wrong without any crash. {}", it.says)))
    }

    /// Estimates the remaining work if the time is up during the workload, from the pace of its
    /// writes.
    fn untried_in_recording(&self, wanted: u32, first_start: Duration, spent: Duration) -> Untried {
        let history = self.take_history();
        let done = acknowledged_writes(&history, self.plan.load.workload).count() as u32;
        let per_write = spent.saturating_sub(first_start) / done.max(1);
        let left = per_write.saturating_mul(wanted.saturating_sub(done));
        Untried::before_search(spent, first_start, left, wanted)
    }

    /// Saves the programs of a user's own workload in the run's folder, and refuses a workload that
    /// cannot show a loss.
    fn keep_own_programs(&self) -> anyhow::Result<()> {
        let (run, name) = (&self.running.live.run, self.plan.load.workload.name);
        let Some(programs) = run.entry.own else {
            return Ok(());
        };
        programs.keep_in(self.folder.absolute())?;
        self.plan.load.check_own_programs()?;

        if run.entry.has_own_operations() && !run.has_final_reads() {
            refuse!(
                "the workload `{name}` has no read, so it cannot show what a crash lost; mark a method \
                 of its model with @read, or pass `final_reads` to `serve`"
            );
        }
        Ok(())
    }
}

/// Returns the last crash point of the workload. The end of the workload and that of the shutdown
/// each have one marker for each node, so this is the last of the first group.
fn find_end_of_workload(recording: &Recording) -> usize {
    let node_count = recording.folders.len();
    let mut ends = (0..recording.calls.len()).filter(|call| recording.is_phase_end(*call));
    let last = ends.nth(node_count - 1);
    last.expect("the workload has ended")
}

fn add_recording_notes(recording: &Recording, report: &mut CrashReport) {
    for (note, file) in &recording.notes {
        report.notes.push(match file {
            Some(file) => format!("{note}: {}", file.display()),
            None => note.to_string(),
        });
    }
}

fn describe_unrecorded_change(path: &Path, recording: &Recording) -> String {
    let call = recording.unexplained_call.as_ref();
    let before = call.map_or(String::new(), |call| format!(" before `{call}`"));
    let path = path.display();
    format!("{path} changed in a way that was not recorded{before}, so no disk can be built")
}

/// Performs `wanted` writes in equal parts, with one of the manifest's maintenance commands between
/// each two parts. Returns the number of writes that took effect.
async fn perform_workload(live: &LiveCluster, clients: u16, wanted: u32) -> anyhow::Result<u32> {
    let names = live.maintenance.names();
    let (parts, mut done) = (names.len() as u32 + 1, 0);
    for (name, part) in names.iter().zip(1..) {
        let until = wanted * part / parts;
        done = perform_writes(&live.run, clients, done..until, wanted).await?;
        if done < until {
            return Ok(done);
        }
        live.maintenance.run_anywhere(name).await?;
    }
    perform_writes(&live.run, clients, done..wanted, wanted).await
}

/// Performs operations until the number of writes that took effect has grown from `part.start` to
/// `part.end`, or until it stands still for a long time. Returns that number. `wanted` is only for
/// the progress line.
async fn perform_writes(
    run: &Arc<RunState>,
    clients: u16,
    part: Range<u32>,
    wanted: u32,
) -> anyhow::Result<u32> {
    let writes = Arc::new(AtomicU32::new(part.start));
    let mut workers = JoinSet::new();
    for worker in 0..usize::from(clients) {
        let (run, writes) = (Arc::clone(run), Arc::clone(&writes));
        workers.spawn(run_worker(run, worker, writes, part.end));
    }

    let mut line = ProgressLine::new();
    let mut done = part.start;
    let mut last_progress = Instant::now();
    // Give up if no write takes effect for as long as the system may need to start.
    while !workers.is_empty() && last_progress.elapsed() < run.system.patience().start {
        line.show(|| format!("recording: {done} of {wanted} writes"));
        if let Ok(Some(joined)) = timeout(Duration::from_millis(100), workers.join_next()).await {
            joined??;
        }
        if done < writes.load(Relaxed) {
            done = writes.load(Relaxed);
            last_progress = Instant::now();
        }
    }
    line.finish();
    Ok(done)
}

/// Performs the operations of one client, until all clients together have done `until` writes.
async fn run_worker(
    run: Arc<RunState>,
    worker: usize,
    writes: Arc<AtomicU32>,
    until: u32,
) -> anyhow::Result<()> {
    let mut node = worker;
    let (mut process, mut client) = run.client(node);
    while writes.load(Relaxed) < until && run.entry.failure().is_none() {
        let invocation = run.workload().next(worker);
        let completion = run.perform(process, client.as_mut(), &invocation).await?;
        run.workload().observe(worker, &invocation, &completion);

        match completion {
            Completion::Ok(_) if run.entry.is_write(&invocation) => {
                writes.fetch_add(1, Relaxed);
            }
            Completion::Ok(_) | Completion::Refused(_) => {}
            Completion::Info(_) | Completion::Fail(_) => {
                // Go on as a new process, at the next node.
                node += 1;
                (process, client) = run.client(node);
                sleep(REST_AFTER_FAILURE).await;
            }
        }

        // Without this pause, clients that only read would fill the history.
        sleep(Duration::from_millis(2)).await;
    }
    Ok(())
}
