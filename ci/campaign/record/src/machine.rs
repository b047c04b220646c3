//! Decides from samples whether the host gave the nodes and the harness enough processor and disk
//! time. A missed deadline on an overloaded host proves nothing.
//!
//! The host was overloaded during a wait if one of these causes took too much of that wait:
//!
//! | cause | threshold |
//! |---|---|
//! | the harness did not run at all | low: 10% of the wait, and 1 s |
//! | one process was queued, and the processor was crowded | low |
//! | one thread was queued | high: 50% of the wait, and 10 s |
//! | the hypervisor kept the processors | high |
//! | a thread waited for the disk | high |
//!
//! Queues are no excuse if the run itself used half of all cores.

use std::fmt;
use std::ops::Range;
use std::time::{Duration, Instant};

use tribunal_terminal::units::HumanTime;

/// The share of a wait for the low threshold, and for the high one. The high threshold is for
/// delays that a healthy run has too: a thread of a healthy etcd was queued for 29% of the time.
const LOW_SHARE: f64 = 0.1;
const HIGH_SHARE: f64 = 0.5;

/// The least lost time for each threshold. Samples are too coarse for a short wait: they reach
/// beyond it, into work such as the start of a program, and see the disk only at one instant.
const LOW_TIME_MIN: Duration = Duration::from_secs(1);
const HIGH_TIME_MIN: Duration = Duration::from_secs(10);

/// The ratio of queued to running time from which the processor counts as crowded. On two cores, an
/// etcd cluster has a ratio of 5 at a load average of 5, where it is healthy, and 30 at a load
/// average of 40.
const CROWDED_FACTOR: f64 = 15.0;

/// The samples of the host's load during a run.
#[derive(Default)]
pub struct MachineLog {
    pub samples: Vec<MachineSample>,
    pub cores: usize,
}

pub struct MachineSample {
    pub time: Range<Instant>,
    /// The time in which the harness did not run at all.
    pub stalled: Duration,
    pub threads: ThreadTimes,
}

/// The times of the threads of the harness and of all its descendants, between two samples.
#[derive(Clone, Copy, Debug, Default)]
pub struct ThreadTimes {
    /// The total time of all threads on a processor, and in the run queue.
    pub running: Duration,
    pub queued: Duration,
    /// The longest time that any one process, and any one thread, spent in the run queue.
    pub queued_process_max: Duration,
    pub queued_thread_max: Duration,
    /// The time per core that the hypervisor gave to other virtual machines.
    pub stolen: Duration,
    /// True if a thread was waiting for a disk at the moment of the sample.
    pub is_waiting_for_disk: bool,
}

/// The way in which the host withheld time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Shortage {
    Stalled(Duration),
    /// Work took this many times as long as on an idle host.
    Processor(f64),
    Stolen(Duration),
    Disk(Duration),
}

impl MachineLog {
    /// Returns how the host withheld time between these instants, if it did.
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
        let reaches_low_threshold = |part| share(part) >= LOW_SHARE && part >= LOW_TIME_MIN;
        let reaches_high_threshold = |part| share(part) >= HIGH_SHARE && part >= HIGH_TIME_MIN;

        let stalled = total(|it| it.stalled);
        if reaches_low_threshold(stalled) {
            return Some(Shortage::Stalled(stalled));
        }

        // Nodes that use half of the cores may be spinning and crowding each other out, which is no
        // shortage.
        let running = total(|it| it.threads.running);
        let has_used_half_of_cores = share(running) >= self.cores as f64 / 2.0;
        let factor = total(|it| it.threads.queued).div_duration_f64(running);
        let is_crowded = factor >= CROWDED_FACTOR
            && reaches_low_threshold(total(|it| it.threads.queued_process_max));
        let has_starved_thread = reaches_high_threshold(total(|it| it.threads.queued_thread_max));
        if (is_crowded || has_starved_thread) && !has_used_half_of_cores {
            return Some(Shortage::Processor(1.0 + factor));
        }

        let stolen = total(|it| it.threads.stolen);
        if reaches_high_threshold(stolen) {
            return Some(Shortage::Stolen(stolen));
        }

        let disk = total(MachineSample::time_at_disk);
        if reaches_high_threshold(disk) {
            return Some(Shortage::Disk(disk));
        }
        None
    }

    /// Returns how much of this time even the most delayed thread could use. After an overload, a
    /// run waits on until the nodes have had enough such time. The result must not be too high, so
    /// a sample that reaches beyond these instants does not count.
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

    /// Returns the time spent waiting for a disk. A wait seen at the moment of the sample counts
    /// for the whole sample.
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

    /// Returns the shortage in thirty identical samples of one second each, on two cores.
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
        // No thread has anything to do, so none has lost any time.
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
