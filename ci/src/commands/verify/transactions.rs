//! The parts of `verify` that are specific to files of transactions: a fast reader, the choice of
//! the isolation level for a file without times, and `--certificate`.
//!
//! A `Level` has a guarantee, such as serializability, and an order that the transactions must also
//! respect, in its field `keeps_to`. That order is `Nothing`, `Sessions` (the order within each
//! client), or `Time` (real time, as in strict serializability).
//!
//! A `Reading` holds the user's flags, and an `InputFile` is the loaded history with its checker.

use std::borrow::Cow;

use tribunal_checker::checkers::{Checker, CheckerReport};
use tribunal_checker::transactions::level::ExtraOrder;
use tribunal_checker::transactions::{Analysis, Level, Levels};
use tribunal_histories::formats::Ties;
use tribunal_histories::transactions::{self, TXN, Transactions};
use tribunal_histories::{Format, History, Order, Value};
use tribunal_judge::streamed::Streamed;
use tribunal_terminal::exit::{Conclusion, read_error};
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_workload::Judge;

use super::load::{FilePrompt, InputFile, judge_for};
use super::reading::Reading;

const NO_TIMES: &str = "it has no times, only the order of the transactions in each session";

/// Reads a file that contains only transactions. It can have millions, so no history is built.
/// `request` has the file and the options for reading it. Returns `None` if the check needs a
/// history, or if flags say how to read the file.
pub fn read(request: &FilePrompt) -> anyhow::Result<Option<InputFile>> {
    let (reading, Some(path)) = (request.reading, request.subject.log.only_file()) else {
        return Ok(None);
    };
    // Where equal times leave the order of calls open, this reader always guesses one.
    let accepts_guess = request.options.meanings.ties == Some(Ties::Guessed);
    let has_flags = reading.changes_events()
        || !reading.words.choices.is_empty()
        || reading.as_written
        || reading.initial.is_some()
        || reading.engine.is_some();
    let is_level = |checker: &Checker| matches!(checker, Checker::Level(_));
    if has_flags || !accepts_guess || !reading.checker().iter().all(is_level) {
        return Ok(None);
    }

    let file = transactions::read(path, reading.from, &request.options).map_err(read_error)?;
    let Some(file) = file.filter(|file| !file.transactions.txns.is_empty()) else {
        return Ok(None);
    };

    // The rest of `verify` expects a history, so make one with only the header.
    let mut history = History::new(file.header.clone(), Vec::new());
    history.open_order.is_guessed = file.transactions.is_order_guessed;
    // Only Tribunal's own format names its workload. For any other, say why it is checked as
    // transactions.
    if file.format != Format::Jsonl {
        history.because = Some("its operations are lists of micro-operations".to_owned());
    }
    let judge = judge_for(&mut history, request)?;
    let is_level = matches!(judge, Judge::History(Checker::Level(_)));
    Ok(is_level.then(|| InputFile {
        streamed: Some(Streamed::Transactions(Box::new(file), path.to_owned())),
        ..InputFile::new(request.subject, history, judge)
    }))
}

/// Puts reads before writes, for systems in which a transaction does not see its own writes.
pub fn put_reads_first(input: &mut InputFile) {
    let reads =
        |micro: &Value| matches!(micro, Value::List(parts) if parts.first() == Some(&"r".into()));
    for event in &mut input.history.events {
        if let (TXN, Value::List(micros)) = (&*event.f, &mut event.value) {
            micros.sort_by_key(|micro| !reads(micro));
        }
    }
    if let Some(Streamed::Transactions(file, _)) = &mut input.streamed {
        file.transactions.put_reads_first();
    }
}

/// Chooses the level for a history that has no times, only the order within each session. The tools
/// for such files, such as dbcop and Plume, include that order in every level, and so does
/// `verify`.
///
/// | the user asks for | result |
/// |---|---|
/// | no level | the default guarantee, with the order of sessions |
/// | a level with the order of sessions | that level |
/// | a level without any order | that level with the order of sessions, and a warning |
/// | a level with real time, or another checker | a refusal |
pub fn adapt_level(input: &mut InputFile, reading: &Reading) -> anyhow::Result<()> {
    // `asked_order` is the order that the user's `--level` demands, or `None` without that flag.
    let (level, asked_order) = match input.judge {
        _ if input.history.header.order == Order::Time => return Ok(()),
        Judge::History(Checker::Level(level)) => {
            (level, reading.level.is_some().then_some(level.keeps_to))
        }
        // Any other checker needs times, like strict serializability. Treat it as that, so that the
        // refusal below suggests the nearest level that is possible.
        _ => (Level::Serializable, Some(ExtraOrder::Time)),
    };
    let used = with_session_order(level);
    match asked_order {
        // The report prints `because` as the reason for the level.
        None => input.history.because = Some(NO_TIMES.to_owned()),
        Some(ExtraOrder::Sessions) => {}
        Some(ExtraOrder::Nothing) => input.history.warnings.push(format!(
            "checked as {used}, because tools for this format include the order in each session \
             in {level}"
        )),
        Some(ExtraOrder::Time) => {
            let mut reading = reading.clone();
            (reading.level, reading.spec) = (None, None);
            refuse!(
                "{}: {} needs times, and {NO_TIMES}; the strongest possible check is\n  {} --level {used}",
                input.subject.file().display(),
                input.judge.name(),
                reading.to_command(&input.subject.files)
            );
        }
    }
    input.judge = Judge::History(Checker::Level(used));
    Ok(())
}

fn with_session_order(mut level: Level) -> Level {
    level.keeps_to = ExtraOrder::Sessions;
    level
}

/// Weakens the reported levels to the order that the history could really check.
pub fn session_levels(mut levels: Levels, history: &History) -> Levels {
    // Equal times may leave the order of a client's calls open. The reader then either guesses an
    // order that keeps each session whole, or splits the client into several sessions. After a
    // split, the order within the whole session was not checked, so no level may claim it.
    let has_split_sessions = history.open_order.tied_clients > 0 && !history.open_order.is_guessed;
    if has_split_sessions {
        for level in &mut levels.hold {
            level.keeps_to = ExtraOrder::Nothing;
        }
        levels.hold.sort_unstable();
        levels.hold.dedup();
    }

    // A file without times has no real-time order to check.
    if history.header.order == Order::Sessions {
        for all in [&mut levels.hold, &mut levels.broken] {
            for level in all.iter_mut().filter(|it| it.keeps_to == ExtraOrder::Time) {
                *level = with_session_order(*level);
            }
            all.sort_unstable();
            all.dedup();
        }
    }
    levels
}

/// Writes an order that proves the level of the transactions, for `--certificate`. Code that is
/// independent of the search replays the order first.
pub fn write_certificate(
    input: &InputFile,
    checker: Checker,
    judged: &CheckerReport,
    reading: &Reading,
) -> anyhow::Result<()> {
    let (Some(path), Checker::Level(level)) = (&reading.certificate, checker) else {
        return Ok(());
    };
    if judged.verdict != Conclusion::Valid {
        eprintln!("no certificate: only a valid history has one");
        return Ok(());
    }
    let all = match &input.streamed {
        Some(Streamed::Transactions(file, _)) => Cow::Borrowed(&file.transactions),
        _ => Cow::Owned(Transactions::of(&input.history).map_err(read_error)?),
    };
    let nil = reading.nil.unwrap_or(all.nil);
    let analysis = Analysis::of(&all, Some(nil)).ok();
    let found = analysis.and_then(|it| it.certificate(level, &reading.limits()));
    let Some(certificate) = found else {
        eprintln!("no certificate: no order that proves {level} was found in time");
        return Ok(());
    };
    if let Err(why) = certificate.check(&all, nil) {
        anyhow::bail!("the order that was found does not prove {level}: {why}");
    }
    let text = serde_json::to_string(&certificate)?;
    let shown = path.display();
    // The verdict is reported even if the disk is full.
    match output_file::write(path, FileKind::Certificate, &(text + "\n")) {
        Ok(()) => eprintln!(
            "{shown}: an order of all transactions; replayed, every read returned what it had returned"
        ),
        Err(error) => eprintln!("error: {error}"),
    }
    Ok(())
}
