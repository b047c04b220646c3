//! Chooses the checker (the `Judge`) of a history for `verify`. The first of these decides:
//!
//! 1. A flag, such as `--spec` or `--level`.
//! 2. The header of a run that had only tests.
//! 3. The folder of a Maelstrom test, whose sets and counters need only converge.
//! 4. The header's workload, or else the history's operations. The folder of the run or of the
//!    Jepsen test may then replace the isolation level or the consistency model.

use tribunal_checker::checkers::Checker;
use tribunal_histories::History;
use tribunal_plan::folder::judge_of;
use tribunal_terminal::exit::usage;
use tribunal_workload::Judge;

use super::FilePrompt;
use crate::commands::verify::jepsen_store::JepsenTest;
use crate::commands::verify::{infer_spec, own};

/// Returns the checker of a history. Refuses a level that does not apply to its workload.
pub fn judge_for(history: &mut History, prompt: &FilePrompt) -> anyhow::Result<Judge> {
    let judge = match prompt.reading.checker() {
        // Some names stand for several checkers, among which the history decides. For example,
        // `snapshot-isolation` fits both transactions and a bank.
        Some(checker) => Judge::History(checker.meant_for(history)),
        None => default_judge(history, prompt)?,
    };
    let mut entries = tribunal_workload::WORKLOADS.iter();
    let entry = entries.find(|entry| entry.name == history.header.workload);
    match (judge, entry) {
        (Judge::History(checker), Some(it)) if let Some(why) = it.level_error(checker) => {
            Err(usage(why))
        }
        _ => Ok(judge),
    }
}

/// Chooses the checker when no flag names one.
fn default_judge(history: &mut History, prompt: &FilePrompt) -> anyhow::Result<Judge> {
    if history.header.workload == tribunal_workload::TESTS_ONLY.name {
        return Ok(Judge::Tests);
    }
    // Refuse a run that needs its own model or checker, if the user has not passed them.
    own::require_programs(history, prompt)?;
    // The folder of a Jepsen or Maelstrom test may say what that test has checked.
    let jepsen_test = JepsenTest::of_history(prompt.path());
    // Maelstrom's sets and counters promise only that their replicas agree in the end.
    if let Some(checker) = jepsen_test.converging_checker(history) {
        return Ok(Judge::History(checker));
    }

    let judge = infer_spec::infer_judge(history, prompt)?;
    if matches!(judge, Judge::History(Checker::Level(_)))
        && let Some(level) = jepsen_test.level(history)
    {
        return Ok(Judge::History(Checker::Level(level)));
    }
    // A run may have asked for another level or consistency model than its workload's usual one.
    Ok(judge_of(prompt.path(), judge))
}
