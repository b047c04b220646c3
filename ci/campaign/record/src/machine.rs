//! Tells from samples whether the machine gave the nodes and the harness their time.

use std::fmt;
use std::ops::Range;
use std::time::{Duration, Instant};

use tribunal_terminal::units::HumanTime;

/// A deadline proves nothing if the harness stood still for this share of its time, or if a process
/// lost as much to a crowded processor.
const SMALL_SHARE: f64 = 0.1;

/// The same for a single thread that waited, for whichever reason.
const LARGE_SHARE: f64 = 0.5;

/// The least times for these shares. A short wait shares its samples with the work around it, such
/// as the start of a program, and a wait for the disk is only seen at the moment of a sample.
const SMALL_TIME_MIN: Duration = Duration::from_secs(1);
const LARGE_TIME_MIN: Duration = Duration::from_secs(10);

/// The processor is crowded if work waits this many times as long as it runs. On two cores, the
/// factor of an etcd cluster is 5 at a load average of 5, where it is well, and 30 at one of 40.
const CROWDED_FACTOR: f64 = 15.0;

/// The samples of a run.
#[derive(Default)]
pub struct MachineLog {
    pub samples: Vec<MachineSample>,
    pub cores: usize,
}

pub struct MachineSample {
    pub time: Range<Instant>,
    /// How long the harness did not run at all.
    pub stalled: Duration,
    pub threads: ThreadTimes,
}

/// The times of the threads of the harness and of all its descendants, between two samples.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadTimes {
    /// The sums for all threads, on a processor and in its queue.
    pub running: Duration,
    pub queued: Duration,
    /// The most time in the queue of one process, and of one thread.
    pub queued_process_max: Duration,
    pub queued_thread_max: Duration,
    /// The time that the hypervisor gave to other machines, for each core.
    pub stolen: Duration,
    /// Whether a thread was waiting for a disk at the moment of the sample.
    pub is_waiting_for_disk: bool,
}

/// The way in which the machine withheld time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Shortage {
    Stalled(Duration),
    /// Work took this many times as long as on an idle machine.
    Processor(f64),
    Stolen(Duration),
    Disk(Duration),
}

impl MachineLog {
    /// Tells how the machine withheld time between these instants, if it did.
    pub fn shortage(&self, time: &Range<Instant>) -> Option<Shortage> {
        let overlaps = |it: &&MachineSample| it.time.start < time.end && time.start < it.time.end;
        let samples: Vec<&MachineSample> = self.samples.iter().filter(overlaps).collect();
        let total = |part: fn(&MachineSample) -> Duration| -> Duration {
            samples.iter().map(|sample| part(sample)).sum()
        };
        let length = total(MachineSample::length);
        if length.is_zero() {
            return None;
        }
        let share = |part: Duration| part.div_duration_f64(length);
        let is_small_share = |part| share(part) >= SMALL_SHARE && part >= SMALL_TIME_MIN;
        let is_large_share = |part| share(part) >= LARGE_SHARE && part >= LARGE_TIME_MIN;

        let stalled = total(|it| it.stalled);
        if is_small_share(stalled) {
            return Some(Shortage::Stalled(stalled));
        }

        // Nodes that spin and crowd each other out have had their time.
        let running = total(|it| it.threads.running);
        let has_had_machine = share(running) >= self.cores as f64 / 2.0;
        let factor = total(|it| it.threads.queued).div_duration_f64(running);
        let is_crowded =
            factor >= CROWDED_FACTOR && is_small_share(total(|it| it.threads.queued_process_max));
        let has_starved_thread = is_large_share(total(|it| it.threads.queued_thread_max));
        if (is_crowded || has_starved_thread) && !has_had_machine {
            return Some(Shortage::Processor(1.0 + factor));
        }

        let stolen = total(|it| it.threads.stolen);
        if is_large_share(stolen) {
            return Some(Shortage::Stolen(stolen));
        }

        let disk = total(MachineSample::time_at_disk);
        if is_large_share(disk) {
            return Some(Shortage::Disk(disk));
        }
        None
    }

    /// The time between these instants that even the unluckiest thread had, as far as whole samples
    /// show it.
    pub fn time_given(&self, time: &Range<Instant>) -> Duration {
        let is_within =
            |it: &&MachineSample| time.start <= it.time.start && it.time.end <= time.end;
        let samples = self.samples.iter().filter(is_within);
        samples.map(MachineSample::time_given).sum()
    }
}

impl MachineSample {
    fn time_given(&self) -> Duration {
        let threads = &self.threads;
        let withheld = self.stalled + threads.queued_thread_max + threads.stolen;
        self.length().saturating_sub(withheld + self.time_at_disk())
    }

    fn length(&self) -> Duration {
        self.time.end - self.time.start
    }

    fn time_at_disk(&self) -> Duration {
        if self.threads.is_waiting_for_disk {
            return self.length();
        }
        Duration::ZERO
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Shortage::Stalled(time) => {
                write!(f, "the harness itself was stalled for {}", HumanTime(time))
            }
            Shortage::Processor(factor) => write!(
                f,
                "other programs kept the processors busy, so the nodes and the harness ran \
                 {factor:.0} times slower"
            ),
            Shortage::Stolen(time) => write!(
                f,
                "the host of this virtual machine kept its processors for {}",
                HumanTime(time)
            ),
            Shortage::Disk(time) => write!(
                f,
                "the nodes or the harness waited about {} for the disk",
                HumanTime(time)
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    /// The shortage in thirty equal seconds on two cores.
    fn shortage(stalled: Duration, threads: ThreadTimes) -> Option<Shortage> {
        let began = Instant::now();
        let at = |second| began + Duration::from_secs(second);
        let sample = |second| MachineSample {
            time: at(second)..at(second + 1),
            stalled,
            threads,
        };
        let log = MachineLog {
            samples: (0..30).map(sample).collect(),
            cores: 2,
        };

        assert_eq!(log.shortage(&(at(30)..at(60))), None);
        log.shortage(&(at(0)..at(30)))
    }

    fn scheduled(running: u64, queued: u64, process: u64, thread: u64) -> Option<Shortage> {
        let threads = ThreadTimes {
            running: ms(running),
            queued: ms(queued),
            queued_process_max: ms(process),
            queued_thread_max: ms(thread),
            ..ThreadTimes::default()
        };
        shortage(Duration::ZERO, threads)
    }

    #[test]
    fn a_crowded_processor_is_a_shortage_and_a_busy_one_is_not() {
        // Measured with etcd, at load averages of 40 and of 5.
        assert_eq!(
            scheduled(125, 3000, 1140, 350),
            Some(Shortage::Processor(25.0))
        );
        assert_eq!(scheduled(730, 3350, 890, 290), None);

        // One thread has much to do, and gets a third of a core.
        assert_eq!(
            scheduled(300, 600, 600, 600),
            Some(Shortage::Processor(3.0))
        );
        // Nobody has anything to do, so nobody has lost anything.
        assert_eq!(scheduled(1, 30, 10, 10), None);
    }

    #[test]
    fn a_busy_moment_excuses_nothing() {
        let began = Instant::now();
        let time = began..began + ms(1000);
        let threads = ThreadTimes {
            running: ms(100),
            queued: ms(700),
            queued_process_max: ms(700),
            queued_thread_max: ms(700),
            ..ThreadTimes::default()
        };
        let sample = MachineSample {
            time: time.clone(),
            stalled: ms(200),
            threads,
        };
        let log = MachineLog {
            samples: vec![sample],
            cores: 2,
        };
        assert_eq!(log.shortage(&time), None);
    }

    #[test]
    fn nodes_that_use_up_the_machine_have_no_excuse() {
        assert_eq!(scheduled(1900, 22_000, 7300, 920), None);
    }

    #[test]
    fn stalls_hypervisors_and_disks_withhold_time_too() {
        let idle = ThreadTimes::default();
        assert_eq!(shortage(ms(50), idle), None);
        assert_eq!(shortage(ms(200), idle), Some(Shortage::Stalled(ms(6000))));

        let stolen = ThreadTimes {
            stolen: ms(600),
            ..idle
        };
        assert_eq!(shortage(ms(0), stolen), Some(Shortage::Stolen(ms(18_000))));

        let syncing = ThreadTimes {
            is_waiting_for_disk: true,
            ..idle
        };
        assert_eq!(shortage(ms(0), syncing), Some(Shortage::Disk(ms(30_000))));
    }
}
