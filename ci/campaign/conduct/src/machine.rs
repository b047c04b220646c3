//! Samples whether the host gives the nodes and the harness the processor time that they need.
//!
//! A timer is not enough to show that. The scheduler prefers a thread that has slept, so timers are
//! punctual on a host where real work takes thirty times as long. Linux counts for each thread how
//! long it ran and how long it waited for a processor, and this module samples those counts.

#[cfg_attr(target_os = "linux", path = "machine/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "machine/unsupported.rs")]
mod scheduler;

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;
use tribunal_nemesis::virtual_time;
use tribunal_record::machine::{MachineLog, MachineSample};

use self::scheduler::SchedulerCounters;

/// The length of one test sleep, and also the lateness above which it counts as stalled.
const TICK: Duration = Duration::from_millis(50);

/// The interval between samples. A sample reads three files for each thread, which takes
/// milliseconds for a cluster in Java.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// Samples the host until it is finished or dropped.
pub struct MachineWatch {
    pub(crate) log: Arc<Mutex<MachineLog>>,
    _sampling: JoinSet<()>,
}

impl MachineWatch {
    pub fn start() -> MachineWatch {
        let log = Arc::new(Mutex::new(MachineLog {
            samples: Vec::new(),
            cores: thread::available_parallelism().map_or(1, usize::from),
        }));
        let mut sampling = JoinSet::new();
        // No other work on the host can take virtual time from a node.
        if !virtual_time::is_inside() {
            sampling.spawn(sample_forever(Arc::clone(&log)));
        }
        MachineWatch {
            log,
            _sampling: sampling,
        }
    }

    pub fn finish(self) -> MachineLog {
        std::mem::take(&mut self.log.lock())
    }
}

async fn sample_forever(log: Arc<Mutex<MachineLog>>) {
    let mut counters = SchedulerCounters::default();
    let mut since = None;
    let mut stalled = Duration::ZERO;
    loop {
        let asked = Instant::now();
        let reading = spawn_blocking(move || (counters.read_change(), counters));
        let Ok((threads, advanced)) = reading.await else {
            return;
        };
        counters = advanced;
        // A reading that takes longer than a whole interval is a stall too.
        stalled += asked.elapsed().saturating_sub(SAMPLE_INTERVAL);

        // Discard the first reading, which covers everything before the run.
        let now = Instant::now();
        if let Some(since) = since.replace(now) {
            log.lock().samples.push(MachineSample {
                time: since..now,
                stalled,
                threads,
            });
        }
        stalled = sleep_and_measure_stall(now + SAMPLE_INTERVAL).await;
    }
}

async fn sleep_and_measure_stall(until: Instant) -> Duration {
    let mut stalled = Duration::ZERO;
    while Instant::now() < until {
        let began = Instant::now();
        sleep(TICK).await;
        // Subtract the sleep itself, and one more tick of tolerance.
        stalled += began.elapsed().saturating_sub(2 * TICK);
    }
    stalled
}
