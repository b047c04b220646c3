//! The workload `jobs`, which submits jobs at the pace of the system's workers. Clients ask whether
//! the latest jobs have run, and submit another whenever few are waiting. Jobs are numbered in the
//! order of their submission. Until a read shows that it has run, a job is in one of three states:
//!
//! | state | its submission | counts as waiting |
//! |---|---|---|
//! | `open` | has no outcome yet | fully |
//! | `pending` | was accepted | fully, unless it is overtaken |
//! | `uncertain` | has an unknown outcome | as a third of a job, unless it is overtaken |
//!
//! A job is *overtaken* if a later job has been seen to run before it. It may be lost, so it must
//! not hold up new jobs.

use std::collections::BTreeSet;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::jobs::{RUNS, SUBMIT, count_runs};
use tribunal_histories::Value;
use tribunal_runtime::adapter::{Completion, Invocation};

use super::{LoadParams, Workload, op};

/// The number of jobs that may wait. That keeps a few workers busy, and they are idle soon after
/// the last job.
const WINDOW: usize = 6;

/// The number of reads after which a job is submitted although the window is full, because all
/// waiting jobs may be lost. The next such job takes 50 reads, then 100, and so on, so that slow
/// workers are not flooded.
const READS_UNTIL_EXTRA: u64 = 25;

/// The number of uncertain jobs that count as one waiting job. Most of them never reached the
/// queue.
const UNCERTAIN_PER_JOB: usize = 3;

/// One read in this many may go to an overtaken job.
const OVERTAKEN_ONE_IN: u32 = 5;

pub struct Jobs {
    stream: ChaCha8Rng,
    /// The number just before the first job's. It is never submitted, and probes read it.
    probe_job: i64,
    last_submitted: i64,
    /// The number of jobs whose submission has no outcome yet.
    open: usize,
    /// The accepted jobs that have not been seen to run.
    pending: BTreeSet<i64>,
    /// The jobs whose submission has an unknown outcome, and that have not been seen to run. They
    /// may keep the workers busy too.
    uncertain: BTreeSet<i64>,
    /// The highest job that has been seen to run.
    last_done: i64,
    /// The number of jobs that have been seen to run.
    done: u64,
    reads_since_submit: u64,
}

impl Jobs {
    pub fn new(params: &LoadParams) -> Jobs {
        Jobs {
            stream: params.stream(0),
            probe_job: params.keys_from,
            last_submitted: params.keys_from,
            open: 0,
            pending: BTreeSet::new(),
            uncertain: BTreeSet::new(),
            last_done: params.keys_from,
            done: 0,
            reads_since_submit: 0,
        }
    }

    /// Returns the submission of a new job, however many are waiting.
    pub fn submit(&mut self) -> Invocation {
        self.last_submitted += 1;
        self.open += 1;
        self.reads_since_submit = 0;
        op(SUBMIT, Value::Null, self.last_submitted.into())
    }

    pub fn last_submitted(&self) -> i64 {
        self.last_submitted
    }

    pub fn last_done(&self) -> i64 {
        self.last_done
    }

    pub fn count_done(&self) -> u64 {
        self.done
    }

    /// The number of accepted jobs that have not been seen to run.
    pub fn count_pending(&self) -> usize {
        self.pending.len()
    }

    /// Returns a read for each pending job, and for each uncertain job that may still be in the
    /// queue.
    pub fn pending_reads(&self) -> Vec<Invocation> {
        let jobs = self.uncertain.range(self.last_done..).chain(&self.pending);
        jobs.copied().map(read_of).collect()
    }

    /// Stops waiting for overtaken jobs. The queue may still deliver them again, so they must
    /// not be reported as overdue.
    pub fn forget_overtaken(&mut self) {
        self.pending = self.pending.split_off(&self.last_done);
    }

    /// Returns whether another job should be submitted. Overtaken jobs do not count as waiting.
    fn is_submission_due(&self) -> bool {
        let uncertain = self.uncertain.range(self.last_done..).count() / UNCERTAIN_PER_JOB;
        let waiting = self.open + uncertain + self.pending.range(self.last_done..).count();
        match waiting.checked_sub(WINDOW) {
            // Reads must get their turns even if every submission fails.
            None => self.reads_since_submit > 0,
            Some(extra) => {
                self.reads_since_submit
                    >= READS_UNTIL_EXTRA.saturating_mul(2_u64.saturating_pow(extra as u32))
            }
        }
    }

    /// Chooses the job to read: usually a job after the last that has run, and sometimes an
    /// overtaken job.
    fn choose_job(&mut self) -> i64 {
        let mut oldest = self.last_done;
        if self.stream.random_ratio(1, OVERTAKEN_ONE_IN) {
            oldest = self
                .pending
                .first()
                .map_or(oldest, |first| oldest.min(*first));
        }
        let drawn = self.stream.random_range(oldest..=self.last_submitted);
        if drawn > self.last_done {
            return drawn;
        }
        // Most earlier jobs have run, so move down to the nearest job that is still pending.
        self.pending
            .range(..=drawn)
            .next_back()
            .copied()
            .unwrap_or(drawn)
    }
}

impl Workload for Jobs {
    fn next(&mut self, _worker: usize) -> Invocation {
        if self.is_submission_due() {
            return self.submit();
        }
        self.reads_since_submit += 1;
        read_of(self.choose_job())
    }

    fn observe(&mut self, _worker: usize, invocation: &Invocation, completion: &Completion) {
        let Value::Int(job) = invocation.value else {
            return;
        };

        if invocation.f == SUBMIT {
            self.open -= 1;
            match completion {
                Completion::Ok(_) => drop(self.pending.insert(job)),
                Completion::Info(_) => drop(self.uncertain.insert(job)),
                Completion::Fail(_) | Completion::Refused(_) => {}
            }
        } else if let Completion::Ok(answer) = completion
            && count_runs(answer) > Some(0)
            && (self.pending.remove(&job) || self.uncertain.remove(&job))
        {
            self.last_done = self.last_done.max(job);
            self.done += 1;
        }
    }

    fn as_jobs(&mut self) -> Option<&mut Jobs> {
        Some(self)
    }

    /// Reads every job, because a job that has run may have run again since.
    fn final_reads(&self) -> Vec<Invocation> {
        (self.probe_job..=self.last_submitted)
            .map(read_of)
            .collect()
    }

    fn probe(&self) -> Invocation {
        read_of(self.probe_job)
    }
}

/// Returns the operation that asks how often a job has run.
fn read_of(job: i64) -> Invocation {
    op(RUNS, Value::Null, job.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::test_params;

    /// Returns the number of jobs that are submitted in 10,000 operations. `has_run` gets a job and
    /// the number of an operation.
    fn count_submitted(has_run: fn(i64, i64) -> bool) -> i64 {
        let mut jobs = Jobs::new(&test_params(1));
        for now in 0..10_000 {
            let invocation = jobs.next(0);
            let Value::Int(job) = invocation.value else {
                panic!("{invocation:?}");
            };
            jobs.observe(
                0,
                &invocation,
                &Completion::Ok(i64::from(has_run(job, now)).into()),
            );
        }
        jobs.last_submitted()
    }

    #[test]
    fn jobs_come_at_the_pace_of_the_workers_even_after_a_loss() {
        assert!((100..115).contains(&count_submitted(|job, now| job <= now / 100)));
        assert!(count_submitted(|_, _| false) < 20);
        assert!(count_submitted(|job, _| job > 8) > 2000);
    }

    #[test]
    fn submissions_without_a_response_do_not_flood_the_queue() {
        let mut jobs = Jobs::new(&test_params(1));
        for _ in 0..1000 {
            let invocation = jobs.next(0);
            jobs.observe(0, &invocation, &Completion::Info("reset".to_owned()));
        }
        assert!((10..40).contains(&jobs.pending_reads().len()));

        jobs.observe(0, &read_of(1), &Completion::Ok(Value::Int(1)));
        assert_eq!((jobs.count_done(), jobs.count_pending()), (1, 0));
    }
}
