//! Files that contain only transactions. They can have millions, so no history is built.

use std::path::Path;

use tribunal_checker::checkers::Checker;
use tribunal_histories::transactions;
use tribunal_histories::{Format, History};

use super::{FilePrompt, InputFile, VerifyArgs, judge_for};
use crate::input::read_error;
use crate::workload::Judge;

/// Returns none if the check needs a history, or if flags say how to read the file.
pub fn read(
    file: &Path,
    prompt: &FilePrompt,
    args: &VerifyArgs,
    checker: Option<Checker>,
) -> anyhow::Result<Option<InputFile>> {
    let has_flags = !args.meanings.to_flags().is_empty()
        || args.order.is_some()
        || args.as_numbers
        || args.initial.is_some()
        || args.engine.is_some();
    let is_level = |checker: &Checker| matches!(checker, Checker::Level(_));
    if has_flags || !prompt.path.is_file() || !checker.iter().all(is_level) {
        return Ok(None);
    }
    let read = transactions::read(prompt.path, args.from, &args.read_options());
    let read = read.map_err(read_error)?;
    let Some(read) = read.filter(|read| !read.transactions.txns.is_empty()) else {
        return Ok(None);
    };
    let mut history = History::new(read.header, Vec::new());
    if read.format != Format::Jsonl {
        history.because = Some("its operations are lists of micro-operations".to_owned());
    }
    let judge = judge_for(checker, &mut history, prompt)?;
    let is_level = matches!(judge, Judge::History(Checker::Level(_)));
    Ok(is_level.then(|| InputFile {
        transactions: Some(read.transactions),
        ..InputFile::new(file, history, read.format, judge)
    }))
}
