//! Loads a history for `verify`, and chooses its checker (its `Judge`).
//!
//! `load` takes a `FilePrompt`, which has the files and the flags that say how to interpret them
//! (the `reading`). It returns an `InputFile`, the loaded history with its checker.
//!
//! An ambiguous file is loaded many times, each time with another reading. If it cannot be loaded
//! at all without a further flag, the error is an `Unclear`, with a question for the user.

mod choice;
mod loaded;
mod request;

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::Value;
use tribunal_workload::Judge;
use tribunal_workload::own::OwnPrograms;

pub use self::choice::judge_for;
pub use self::loaded::{InputFile, Part};
pub use self::request::{FilePrompt, Subject, Unclear};
use super::{infer_spec, outside_accounts, own, registers, transactions};

/// Reads the history and chooses its checker. Fails with [`Unclear`] if only the answer to a
/// question is missing.
pub fn load(mut prompt: FilePrompt) -> anyhow::Result<InputFile> {
    let reading = prompt.reading;
    let programs = own::programs(prompt.subject.file(), reading)?;
    // `judge_alone` is true if the user's model or checker needs no built-in checker next to it.
    let mut loaded = match programs.filter(|it| own::judge_alone(it, reading)) {
        Some(programs) => {
            own::define_operations(programs, &mut prompt.options.meanings);
            load_own_history(&prompt, programs)?
        }
        // Try the streaming readers, which save memory. Each returns `None` for a file that it
        // cannot handle. The reader of registers is not used together with a user's programs.
        None if let Some(loaded) = transactions::read(&prompt)? => loaded,
        None if programs.is_none()
            && let Some(loaded) = registers::read(&prompt)? =>
        {
            loaded
        }
        None => load_history(&prompt)?,
    };

    loaded.programs = programs;
    // A file of transactions without times cannot be checked at a level that needs them.
    transactions::adapt_level(&mut loaded, reading)?;
    // With `--own-writes-unseen`, a transaction's reads do not see its own writes.
    if reading.own_writes_unseen {
        transactions::put_reads_first(&mut loaded);
    }
    Ok(loaded)
}

/// Loads a history whose operations only the user's programs know.
fn load_own_history(prompt: &FilePrompt, programs: &OwnPrograms) -> anyhow::Result<InputFile> {
    let mut history = prompt.read()?;
    infer_spec::order_events(&mut history, prompt)?;
    // Only convert here. Without the flag, `unify_numbers` would warn if both 1 and "1" occur.
    if prompt.reading.as_numbers {
        infer_spec::unify_numbers(&mut history, prompt.reading.as_numbers);
    }

    // `because` is the reason for a guessed workload. The user's programs define the object, so no
    // guess applies.
    history.because = None;
    // Apply the flags about values, such as `--initial`, to the history and the checker.
    let judge = prompt.reading.apply(programs.judge(), &mut history)?;
    Ok(InputFile::new(prompt.subject, history, judge))
}

/// Loads a whole history for a built-in checker.
fn load_history(prompt: &FilePrompt) -> anyhow::Result<InputFile> {
    let (subject, reading) = (prompt.subject, prompt.reading);
    let mut history = prompt.read()?;
    // The order of the lines may differ from that of their times.
    infer_spec::order_events(&mut history, prompt)?;
    // With `--as-numbers`, this turns "1" into 1. Otherwise it warns if both occur.
    infer_spec::unify_numbers(&mut history, reading.as_numbers);
    // The size of a whole store cannot be checked, so ask the user to leave that operation out.
    infer_spec::ask_about_size(&history, prompt)?;

    let judge = judge_for(&mut history, prompt)?;
    // Jepsen's checker of queues allows an element to be delivered twice, so do the same for its
    // files.
    let judge = infer_spec::allow_repeats_for_jepsen(judge, &history, subject.format());
    // Another tool may call an operation `put` where the checker expects `enqueue`.
    infer_spec::adapt_operations(judge, &mut history)?;
    // Some checkers need the client of each operation. Ask for its field, if none is known.
    infer_spec::ask_clients(judge, &history, prompt)?;
    if judge == Judge::Detection && !subject.file().is_dir() {
        refuse!(
            "{}: a failure detector is checked against the faults of its run; pass the run's folder",
            prompt.path().display()
        );
    }

    // Apply the flags about values, such as `--initial`, to the history and the checker.
    let judge = reading.apply(judge, &mut history)?;
    let is_semaphore = judge == Judge::History(Checker::Order(Spec::Semaphore));
    if is_semaphore && history.header.initial == Value::Null {
        refuse!(
            "{}: a semaphore needs its number of permits, as in\n  {} --initial 1",
            prompt.path().display(),
            prompt.command()
        );
    }
    if matches!(judge, Judge::History(Checker::Bank { .. })) {
        // A transfer may name an account that no read shows. Such money leaves the bank or enters
        // it.
        outside_accounts::add_to_reads(&mut history);
    }
    Ok(InputFile::new(subject, history, judge))
}
