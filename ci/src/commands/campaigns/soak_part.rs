//! The result file that a soak writes for `merge`. A soak can be split into shards, also called
//! parts.
//!
//! Besides the results, the file identifies the whole soak in three ways:
//!
//! | field | holds | `merge` uses it to |
//! |---|---|---|
//! | `of` | a short name: `soak raft --seed 7` | label the results |
//! | `words` | the command line, without `--shard` and `--out` | say how to run a missing shard |
//! | `plan` | a digest of all options | join only shards of the same soak |
//!
//! A shard that is restarted keeps its results and continues with its next seeds. It runs for the
//! rest of its time, or for the full time again if it had finished.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;
use tribunal_adapter::secrets::mask_word;
use tribunal_plan::{Plan, UserOptions};
use tribunal_report::part_lock::PartLock;
use tribunal_report::pending_runs::PendingRuns;
use tribunal_report::shard::ShardResult;
use tribunal_report::summary::{ResultRow, Summary, system_label};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::units::{format_utc, unix_ms};

use super::SoakArgs;
use crate::commands::killed_runs;

/// The flags that differ between the shards of one soak, or that only concern its output. Each
/// takes a value.
const UNSHARED_FLAGS: [&str; 4] = ["--shard", "--out", "-o", "--format"];

/// The state of one shard, from which its result file is written.
pub struct SoakPart {
    /// The fields that identify the soak and the shard. `()` stands in for the summary.
    head: ShardResult<()>,
    lock: PartLock,
    /// The number of runs before the shard was restarted.
    pub runs_before: usize,
    /// The time limit of this invocation.
    pub limit: Duration,
}

/// The position from which a restarted shard continues.
#[derive(Serialize, Deserialize)]
struct SoakProgress {
    runs: usize,
    seconds_left: u64,
}

impl SoakPart {
    /// Begins a shard. If it is being restarted, also returns its earlier results.
    pub async fn begin(
        plan: &Plan,
        args: &SoakArgs,
        interrupt: &Interrupt,
    ) -> anyhow::Result<(SoakPart, Option<Summary>)> {
        let bug = plan.system.bug.iter().map(|bug| format!(" --bug {bug}"));
        let (system, seed) = (&plan.system.info.name, plan.seed);
        let of = format!("soak {system}{} --seed {seed}", bug.collect::<String>());

        // Identify the soak by the options as typed, and not by `plan`. A plan also holds the kind
        // of network that this host allows, so two shards of one soak could get different digests.
        let typed = args.common.options()?;
        let words = std::env::args_os().map(|it| mask_word(&it.to_string_lossy()).into_owned());
        let mut words = shared_words(words);
        // Add the seed that was chosen, so that the words repeat this soak.
        if typed.seed.is_none() {
            words.insert(1, format!("--seed={seed}"));
        }
        let options = UserOptions {
            seed: Some(seed),
            ..typed
        };
        // Two flags of `soak` itself are not among the options, but define the soak too.
        let text_to_digest = format!("{options:?} {} {}", args.limit, args.swarm);

        let head = ShardResult {
            words,
            ..ShardResult::new(of, text_to_digest, args.shard, ())
        };
        let mut part = SoakPart {
            lock: head.lock_in(&args.common.out)?,
            head,
            runs_before: 0,
            limit: args.limit.0,
        };
        let mut earlier = None;
        if args.shard.is_some() {
            killed_runs::check(&part.lock, interrupt).await?;
            earlier = part.head.read_earlier(&part.lock)?;
        }
        let results = earlier.map(|it| part.resume_from(it));
        Ok((part, results))
    }

    /// Resumes from the shard's earlier result file, and returns the summary in it.
    fn resume_from(&mut self, mut earlier: ShardResult) -> Summary {
        self.head.began_unix_ms = earlier.began_unix_ms;
        self.runs_before = earlier.summary.verdicts.total() as usize;
        if let Some(SoakProgress { runs, seconds_left }) = earlier.read_progress() {
            self.runs_before = runs;
            if !earlier.is_complete {
                self.limit = Duration::from_secs(seconds_left);
            }
        }
        for group in std::mem::take(&mut earlier.earlier_violations) {
            // The killed run counts, so its seed is not run again.
            self.runs_before += group.runs.len();
            earlier.summary.add_group(group);
        }
        eprintln!(
            "note: this part began at {}, and goes on after {}; to begin anew, remove {}",
            format_utc(earlier.began_unix_ms),
            earlier.summary.verdicts,
            shell_path(self.lock.part_file())
        );

        Summary {
            // The kinds of fault that have not yet taken effect in any run.
            missed: earlier.missed,
            time: Duration::try_from_secs_f64(earlier.seconds).unwrap_or_default(),
            ..earlier.summary
        }
    }

    /// Notes that a run of this plan is about to begin in this process.
    pub fn add_pending_run(&self, plan: &Plan) -> anyhow::Result<PendingRuns> {
        let system = system_label(plan.system.name(), plan.system.bug.as_deref());
        let row = ResultRow {
            seed: Some(plan.seed),
            began_unix_ms: unix_ms(),
            ..ResultRow::default()
        };
        // A soak has one run at a time, and so one list.
        let pending = PendingRuns::create(&self.lock, 0, system, row)?;
        pending.receive_own_runs();
        Ok(pending)
    }

    /// Saves the results, which must include those of the pending run. `runs` counts the runs of all invocations, and `passed` is the time of
    /// this one.
    pub fn save(
        &self,
        results: &Summary,
        (runs, passed): (usize, Duration),
        is_complete: bool,
    ) -> anyhow::Result<()> {
        let seconds_left = self.limit.saturating_sub(passed).as_secs();
        let head = &self.head;
        // `ShardResult::new` only supplies the remaining fields. The digest that it computes is
        // overridden by `head.plan`, so give it nothing to digest.
        let nothing_to_digest = "";
        let part = ShardResult {
            words: head.words.clone(),
            plan: head.plan.clone(),
            began_unix_ms: head.began_unix_ms,
            is_complete,
            seconds: results.time.as_secs_f64(),
            missed: results.missed.clone(),
            progress: json!(SoakProgress { runs, seconds_left }),
            ..ShardResult::new(
                head.of.clone(),
                nothing_to_digest,
                Some(head.shard),
                results,
            )
        };
        part.save_and_settle(&self.lock)
    }
}

/// Returns the words that all shards' command lines share, from `soak` on.
fn shared_words(typed: impl Iterator<Item = String>) -> Vec<String> {
    let mut typed = typed.skip(1).skip_while(|word| word != "soak");
    let mut words = Vec::new();
    while let Some(word) = typed.next() {
        let flag = word.split('=').next().unwrap_or_default();
        // A flag's value may also be attached to it, as in `--out=DIR` or `-oDIR`. The last branch
        // drops those words.
        if word == "--" {
            // The words after `--` are not flags of `soak`, so keep them all.
            words.push(word);
            words.extend(typed.by_ref());
        } else if UNSHARED_FLAGS.contains(&&*word) {
            // Skip the flag's value too.
            typed.next();
        } else if !UNSHARED_FLAGS.contains(&flag) && !word.starts_with("-o") {
            words.push(word);
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_share_all_words_but_their_number_and_their_output() {
        for (typed, shared) in [
            ("tribunal soak kv --shard 1/2 -n 1 --out a", "soak kv -n 1"),
            ("tribunal --format json soak -oa --shard=1/2 kv", "soak kv"),
            ("tribunal soak kv -o a -- t --out b", "soak kv -- t --out b"),
        ] {
            let words = shared_words(typed.split(' ').map(str::to_owned));
            assert_eq!(words.join(" "), shared);
        }
    }
}
