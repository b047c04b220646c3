//! Waits for replicas to catch up while clients continue to write.
//!
//! A replica may need a snapshot, and then another because the log has moved on. Such a replica
//! never catches up under load. It does so just after the last write, so no check after the load
//! can find the problem.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_nemesis::{Node, node_name};
use tribunal_record::course::{Breakdown, Symptom};
use tribunal_scripts::player::{Miss, Stage};

use super::LiveStage;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A replica has caught up once it has reached the position that the others had this long ago.
const LAG_TIME_MAX: Duration = Duration::from_secs(2);

/// The polls of one replica.
#[derive(Default)]
struct LagSeries(Vec<LagSample>);

struct LagSample {
    at: Duration,
    position: u64,
    /// The position of the most advanced replica.
    front: u64,
}

impl LagSeries {
    fn has_caught_up(&self) -> bool {
        let Some(last) = self.0.last() else {
            return false;
        };
        let mut earlier = self.0.iter().rev();
        let goal = earlier.find(|it| it.at + LAG_TIME_MAX <= last.at);
        last.position >= goal.unwrap_or(last).front
    }

    /// Returns the last lag, if the others have advanced and the replica has not gained on them.
    /// Each snapshot shortens a lag briefly, so this compares the smallest lags in the middle and
    /// the last third of the time.
    fn lasting_lag(&self, limit: Duration) -> Option<u64> {
        let in_third = |third: u32| {
            let time = limit * third / 3..limit * (third + 1) / 3;
            self.0.iter().filter(move |it| time.contains(&it.at))
        };
        let lag = |sample: &LagSample| sample.front.saturating_sub(sample.position);
        let (middle, end) = (in_third(1).map(lag).min()?, in_third(2).map(lag).min()?);

        let last = self.0.last()?;
        let have_others_moved = last.front > in_third(2).next()?.front;
        // A gain of up to a tenth may be chance.
        (have_others_moved && 10 * end >= 9 * middle).then_some(lag(last))
    }
}

impl LiveStage<'_> {
    pub(super) async fn await_replica(&mut self, node: Node, limit: Duration) -> Result<(), Miss> {
        let (began, mut series) = (Instant::now(), LagSeries::default());
        if !self.has_positions(node).await {
            return Err(Miss::NotApplicable("needs nodes that log `applied` lines"));
        }

        while began.elapsed() < limit && !self.is_broken() {
            if let Some((position, front)) = self.progress_of(node).await {
                let at = began.elapsed();
                series.0.push(LagSample {
                    at,
                    position,
                    front,
                });
            }
            if series.has_caught_up() {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }

        let (name, now) = (node_name(node), self.load.run().now());
        if let Some(lag) = series.lasting_lag(limit) {
            self.straggler = Some(Breakdown {
                after: Some("a fault".to_owned()),
                symptom: Symptom::StaysBehind(name.clone(), lag),
                time: now.saturating_sub(began.elapsed())..now,
            });
        }
        Err(Miss::Goal(format!("{name} has not caught up")))
    }

    async fn has_positions(&self, node: Node) -> bool {
        let run = self.load.run();
        // A third-party system shows its positions only in its logs.
        if run.system.described_in().is_some() {
            return run.outputs.applied_progress(node).is_some();
        }
        // A built-in node that reports a digest of its state also reports the position of that
        // state.
        let statuses = self.load.live.statuses().await;
        statuses.values().any(|status| status.digest.is_some())
    }

    /// Returns the position of a node, and that of the most advanced node. `None` if the node does
    /// not respond.
    async fn progress_of(&self, node: Node) -> Option<(u64, u64)> {
        let run = self.load.run();
        if run.system.described_in().is_some() {
            return run.outputs.applied_progress(node);
        }
        let statuses = self.load.live.statuses().await;
        let others = statuses.iter().filter(|(other, _)| **other != node);
        let front = others.map(|(_, status)| status.applied).max()?;
        Some((statuses.get(&node)?.applied, front))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the outcome of a minute of polls, given the position of the replica and the front at
    /// each second.
    fn outcome(progress: impl Fn(u64) -> (u64, u64)) -> &'static str {
        let mut series = LagSeries::default();
        for second in 0..60 {
            let (at, (position, front)) = (Duration::from_secs(second), progress(second));
            series.0.push(LagSample {
                at,
                position,
                front,
            });
            if series.has_caught_up() {
                return "caught up";
            }
        }
        match series.lasting_lag(Duration::from_secs(60)) {
            Some(_) => "stays behind",
            None => "no evidence",
        }
    }

    #[test]
    fn only_a_replica_that_does_not_gain_on_busy_others_is_reported() {
        let front = |second: u64| 5000 + 100 * second;
        let beside_front = |position: &dyn Fn(u64) -> u64| outcome(|it| (position(it), front(it)));

        assert_eq!(beside_front(&|it| front(it) - 150), "caught up");
        assert_eq!(beside_front(&|it| 300 * it), "caught up");
        assert_eq!(beside_front(&|it| 150 * it), "no evidence");
        assert_eq!(outcome(|_| (0, 5000)), "no evidence");

        assert_eq!(beside_front(&|_| 0), "stays behind");
        assert_eq!(beside_front(&|it| 50 * it), "stays behind");
        // The replica installs snapshot after snapshot, each five seconds old.
        assert_eq!(beside_front(&|it| front(it / 5 * 5) - 500), "stays behind");
    }
}
