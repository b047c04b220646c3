//! Reads the scheduler's counters in `/proc` (proc(5), and the kernel's
//! `scheduler/sched-stats.rst`). The parent module samples them during a run, to find out whether
//! the host was overloaded.
//!
//! A process can end between any two reads. A counter that cannot be read counts as no waiting.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tribunal_record::machine::ThreadTimes;

/// The unit of `/proc/stat`, which is the same on all architectures that Rust supports.
const STAT_TICK: Duration = Duration::from_millis(10);

/// The counters at the last reading.
#[derive(Default)]
pub struct SchedulerCounters {
    /// The counters of each thread, by its folder in `/proc`.
    threads: HashMap<PathBuf, ThreadCounters>,
    stolen: Duration,
}

#[derive(Clone, Copy, Default)]
struct ThreadCounters {
    running: Duration,
    queued: Duration,
}

impl SchedulerCounters {
    /// Reads the counters of this process and its descendants, and returns how they have grown.
    pub(super) fn read_change(&mut self) -> ThreadTimes {
        let before = std::mem::take(&mut self.threads);
        let mut change = ThreadTimes::default();

        let mut processes = vec!["self".to_owned()];
        while let Some(process) = processes.pop() {
            let mut queued_process = Duration::ZERO;
            for thread in threads_of(&process) {
                processes.extend(children_of(&thread));
                let Some(now) = read_counters(&thread) else {
                    continue;
                };

                let earlier = before.get(&thread).copied().unwrap_or_default();
                let queued = now.queued.saturating_sub(earlier.queued);
                change.running += now.running.saturating_sub(earlier.running);
                change.queued_thread_max = change.queued_thread_max.max(queued);
                change.is_waiting_for_disk |= is_waiting_for_disk(&thread);
                queued_process += queued;
                self.threads.insert(thread, now);
            }
            change.queued += queued_process;
            change.queued_process_max = change.queued_process_max.max(queued_process);
        }

        let stolen = read_stolen().unwrap_or(self.stolen);
        change.stolen = stolen.saturating_sub(self.stolen);
        self.stolen = stolen;
        change
    }
}

fn threads_of(process: &str) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(format!("/proc/{process}/task"));
    entries.into_iter().flatten().flatten().map(|it| it.path())
}

fn children_of(thread: &Path) -> Vec<String> {
    let text = fs::read_to_string(thread.join("children")).unwrap_or_default();
    text.split_whitespace().map(str::to_owned).collect()
}

fn read_counters(thread: &Path) -> Option<ThreadCounters> {
    let text = fs::read_to_string(thread.join("schedstat")).ok()?;
    let mut fields = text.split_whitespace();
    Some(ThreadCounters {
        running: Duration::from_nanos(fields.next()?.parse().ok()?),
        queued: Duration::from_nanos(fields.next()?.parse().ok()?),
    })
}

/// Returns whether a thread is in state `D`. The state follows the thread's name, which is in
/// parentheses and may contain any character.
fn is_waiting_for_disk(thread: &Path) -> bool {
    let text = fs::read_to_string(thread.join("stat")).unwrap_or_default();
    text.rsplit_once(") ")
        .is_some_and(|(_, rest)| rest.starts_with('D'))
}

/// Returns the time that a hypervisor has stolen since the host booted, averaged over the cores.
fn read_stolen() -> Option<Duration> {
    const STEAL_FIELD: usize = 8;
    let text = fs::read_to_string("/proc/stat").ok()?;

    // The sum comes first, and then a line for each core.
    let mut lines = text.lines().take_while(|line| line.starts_with("cpu"));
    let ticks = lines.next()?.split_whitespace().nth(STEAL_FIELD)?;
    let ticks: u64 = ticks.parse().ok()?;
    let each = ticks.checked_div(lines.count() as u64)?;
    Some(STAT_TICK * u32::try_from(each).ok()?)
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn the_threads_of_descendants_are_counted() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let mut counters = SchedulerCounters::default();
        let change = counters.read_change();
        child.wait().unwrap();

        let main_thread = format!("/proc/{0}/task/{0}", child.id());
        assert!(counters.threads.contains_key(Path::new(&main_thread)));
        assert!(change.running > Duration::ZERO);
        assert!(read_stolen().is_some());
    }
}
