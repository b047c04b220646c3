//! Measures the three replicated logs with a million keys, as ratios to the same logs with a
//! thousand keys:
//!
//! ```text
//! cargo bench -p tribunal --bench servers -- [OLD_TRIBUNAL]
//! ```
//!
//! Two of three nodes get the keys. Then the third starts with an empty folder, while one client keeps 64
//! writes open, for long enough that every node compacts its log and writes a checkpoint. The benchmark
//! fails if a large cluster has less than two thirds of the rate of a small one, if its writes pause for
//! an election timeout, or if the third node does not catch up meanwhile.
//!
//! `OLD_TRIBUNAL` is an absolute path to an earlier release build. The benchmark then also fails if
//! a write of a small cluster takes more processor time than in that build, beyond the noise of a
//! tenth. The speed of shared cores drifts within a minute, so the programs take short turns, and
//! the best turn of each counts.

#[cfg(unix)]
#[path = "support/nodes.rs"]
mod nodes;

#[cfg(unix)]
fn main() -> anyhow::Result<std::process::ExitCode> {
    comparison::run()
}

#[cfg(not(unix))]
fn main() {
    eprintln!("this benchmark needs Unix, to run nodes");
}

#[cfg(unix)]
mod comparison {
    use std::process::ExitCode;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;
    use std::time::{Duration, Instant};

    use crate::nodes::{Cluster, seconds_of_children};

    const NEW: &str = env!("CARGO_BIN_EXE_tribunal");
    const SYSTEMS: [&str; 3] = ["raft", "paxos", "zab"];

    const FEW_KEYS: u64 = 1_000;
    const MANY_KEYS: u64 = 1_000_000;

    /// A log outweighs the snapshot of a million keys after half as many writes.
    const WRITES: u64 = 1_500_000;
    const OPEN_WRITES: u64 = 64;
    const FILL_BATCH: u64 = 1_000;

    const TURNS: usize = 5;
    const WRITES_PER_TURN: u64 = 150_000;

    const RATE_RATIO_MIN: f64 = 2.0 / 3.0;
    const COST_RATIO_MAX: f64 = 1.1;
    /// The default election timeout of the nodes.
    const ELECTION_TIMEOUT: Duration = Duration::from_millis(300);

    /// The time between two polls. A replica has caught up once it has reached the leader's
    /// position of one poll ago.
    const POLL_INTERVAL: Duration = Duration::from_millis(200);

    struct Measured {
        writes_per_second: f64,
        longest_pause: Duration,
        caught_up_after: Option<Duration>,
        /// The processor time of all nodes per write, including the time for their first keys.
        seconds_per_write: f64,
    }

    pub fn run() -> anyhow::Result<ExitCode> {
        let old = std::env::args().skip(1).find(|word| word != "--bench");

        let mut holds = true;
        for system in SYSTEMS {
            let small = measure(NEW, system, FEW_KEYS, WRITES)?;
            let large = measure(NEW, system, MANY_KEYS, WRITES)?;
            let ratio = large.writes_per_second / small.writes_per_second;
            let replica = match large.caught_up_after {
                Some(time) => format!("caught up after {time:.1?}"),
                None => "did not catch up".to_owned(),
            };
            println!(
                "{system}: {:.0} writes/s with {MANY_KEYS} keys, {ratio:.2} of the rate with {FEW_KEYS}; \
                 longest pause {:.0?}; an empty replica {replica}",
                large.writes_per_second, large.longest_pause
            );
            holds &= ratio >= RATE_RATIO_MIN
                && large.longest_pause <= ELECTION_TIMEOUT
                && large.caught_up_after.is_some();

            if let Some(old) = &old {
                let [now, before] = least_costs([NEW, old], system)?;
                let (micros, ratio) = (now * 1e6, now / before);
                println!(
                    "{system}: {micros:.1} µs for a write, {ratio:.2} of the earlier program's"
                );
                holds &= ratio <= COST_RATIO_MAX;
            }
        }
        Ok(ExitCode::from(u8::from(!holds)))
    }

    /// Returns the processor seconds per write, in each program's best turn.
    fn least_costs(programs: [&str; 2], system: &str) -> anyhow::Result<[f64; 2]> {
        let mut least = [f64::INFINITY; 2];
        for _ in 0..TURNS {
            for (program, least) in programs.iter().zip(&mut least) {
                let measured = measure(program, system, FEW_KEYS, WRITES_PER_TURN)?;
                *least = least.min(measured.seconds_per_write);
            }
        }
        Ok(least)
    }

    fn measure(program: &str, system: &str, keys: u64, writes: u64) -> anyhow::Result<Measured> {
        let seconds_before = seconds_of_children()?;
        let mut cluster = Cluster::new(program, system)?;
        cluster.start(1)?;
        cluster.start(2)?;
        let mut writer = cluster.writer();
        for first in (0..keys).step_by(FILL_BATCH as usize) {
            writer.write(first..first + FILL_BATCH)?;
        }

        cluster.start(3)?;
        let (began, is_over) = (Instant::now(), AtomicBool::new(false));
        let (longest_pause, caught_up_after) = thread::scope(|scope| {
            let replica = scope.spawn(|| await_replica(&cluster, &is_over));
            let longest_pause = write_steadily(&cluster, keys, writes);
            is_over.store(true, Ordering::Relaxed);
            (longest_pause, replica.join().expect("it does not panic"))
        });
        let writes_per_second = writes as f64 / began.elapsed().as_secs_f64();

        // A child's processor time is only counted once the child has been waited for.
        drop(cluster);
        Ok(Measured {
            writes_per_second,
            longest_pause: longest_pause?,
            caught_up_after,
            seconds_per_write: (seconds_of_children()? - seconds_before) / (keys + writes) as f64,
        })
    }

    /// Overwrites all keys in turn, and returns the longest time that a batch took.
    fn write_steadily(cluster: &Cluster, keys: u64, writes: u64) -> anyhow::Result<Duration> {
        let mut writer = cluster.writer();
        let mut longest = Duration::ZERO;
        for first in (0..writes).step_by(OPEN_WRITES as usize) {
            let began = Instant::now();
            writer.write((first..first + OPEN_WRITES).map(|number| number % keys))?;
            longest = longest.max(began.elapsed());
        }
        Ok(longest)
    }

    /// Returns the time until n3 has caught up, or `None` if the writes end first.
    fn await_replica(cluster: &Cluster, is_over: &AtomicBool) -> Option<Duration> {
        let began = Instant::now();
        loop {
            let goal = cluster.applied(1).max(cluster.applied(2));
            thread::sleep(POLL_INTERVAL);
            let position = cluster.applied(3);

            if is_over.load(Ordering::Relaxed) {
                return None;
            }
            if goal.is_some() && position >= goal {
                return Some(began.elapsed());
            }
        }
    }
}
