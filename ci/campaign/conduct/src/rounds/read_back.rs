//! Reads back the keys that a round has written, and a sample of older keys, at every node that
//! serves.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tribunal_adapter::Invocation;
use tribunal_cluster::run_state::RunState;
use tribunal_histories::Value;
use tribunal_plan::Plan;
use tribunal_record::course::ReadBack;

use crate::final_reads;

/// The sample has as many reads as the load sends in this time, so that a low `--rate` stays low.
const SAMPLE_TIME: Duration = Duration::from_millis(100);

/// The bounds on the size of the sample. The larger sample detects a loss of one key in five in 97
/// of 100 rounds.
const SAMPLE_MIN: usize = 8;
const SAMPLE_MAX: usize = 16;

pub struct KeyReader<'a> {
    run: &'a Arc<RunState>,
    sample_size: usize,
    rounds: usize,
}

impl<'a> KeyReader<'a> {
    pub fn new(plan: &Plan, run: &'a Arc<RunState>) -> KeyReader<'a> {
        // Keys written so far come from the burst of contention before the load. Treat them as
        // older keys, because no round has written them.
        run.written_keys().clear();

        let affordable = plan.load.rate * SAMPLE_TIME.as_secs_f64();
        KeyReader {
            run,
            sample_size: (affordable as usize).clamp(SAMPLE_MIN, SAMPLE_MAX),
            rounds: 0,
        }
    }

    /// Reads back one round. Returns `None` if a node has left a read without a response.
    pub async fn read_round(&mut self) -> anyhow::Result<Option<ReadBack>> {
        let written = std::mem::take(&mut *self.run.written_keys());
        let (mut reads, older) = self.split_reads(&written);
        reads.extend(sample(older, self.sample_size, self.rounds));
        self.rounds += 1;

        let began = self.run.now();
        if !final_reads::read_between_rounds(self.run, &reads).await? {
            return Ok(None);
        }
        // `entry` describes the workload, and knows the keys of each read.
        Ok(Some(ReadBack {
            time: began..self.run.now(),
            keys: reads
                .iter()
                .flat_map(|it| self.run.entry.keys_of(it))
                .collect(),
        }))
    }

    pub async fn read_keys(&self, keys: &BTreeSet<Value>) -> anyhow::Result<()> {
        let (reads, _) = self.split_reads(keys);
        final_reads::read_between_rounds(self.run, &reads)
            .await
            .map(drop)
    }

    /// Splits the final reads into the reads of these keys and the reads of all others.
    fn split_reads(&self, keys: &BTreeSet<Value>) -> (Vec<Invocation>, Vec<Invocation>) {
        let entry = self.run.entry;
        if !entry.can_be_read_back() {
            return (Vec::new(), Vec::new());
        }
        // The workload's final reads cover everything that clients have written so far. `sample`
        // takes the last of them as the newest.
        let all = self.run.workload().final_reads().into_iter();
        all.partition(|read| entry.keys_of(read).iter().any(|it| keys.contains(it)))
    }
}

/// Chooses a sample of about `size` items. Half are the newest items, because a crash mostly loses
/// the end of a log. The others are spread over the rest, at different places in each round.
fn sample<T>(mut oldest_first: Vec<T>, size: usize, round: usize) -> Vec<T> {
    let mut chosen = oldest_first.split_off(oldest_first.len().saturating_sub(size / 2));
    let step = oldest_first.len().div_ceil(size / 2).max(1);
    chosen.extend(oldest_first.into_iter().skip(round % step).step_by(step));
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_stay_small_and_come_to_every_key() {
        let samples = Vec::from_iter((0..12).map(|round| sample((0..100).collect(), 16, round)));
        assert!(samples.iter().all(|it| it.len() <= 16 && it.contains(&99)));
        assert_eq!(BTreeSet::from_iter(samples.concat()).len(), 100);
    }
}
