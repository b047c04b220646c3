//! Reads files of operations on registers as a stream, without building a whole history, for
//! `verify`.
//!
//! The events are *packed*: kept in a compact form. The *outline* is the rest of the history: its
//! header and its faults. A *reading* is one way to interpret the file, and a *case* is the loaded
//! file with its checker.

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::{Header, Order, PackedHistory};
use tribunal_judge::streamed::{Streamed, register_spec};
use tribunal_workload::Judge;

use super::load::{FilePrompt, InputFile, Subject, judge_for};
use super::reading::Reading;

/// Reads a file whose objects are registers. An overnight run has tens of millions of operations,
/// so the events are packed. Returns `None` if the check needs the whole history.
pub fn read(prompt: &FilePrompt) -> anyhow::Result<Option<InputFile>> {
    let asked = prompt.reading.checker();
    let is_other_object = asked.is_some_and(|it| register_spec(it).is_none());
    // Some flags, such as `--order`, change the events after they are read. That needs the whole
    // history.
    if prompt.reading.changes_events() || is_other_object {
        return Ok(None);
    }

    let is_wanted = |header: &Header| {
        let checker = asked.or_else(|| usual_checker(&header.workload));
        // The file must give the real-time order of all events, not just the order within each
        // client.
        header.order == Order::Time && checker.and_then(register_spec).is_some()
    };
    let packed = prompt.subject.log.pack(&prompt.options, &is_wanted);
    let Some(mut packed) = packed.map_err(|error| prompt.explain_error(error))? else {
        return Ok(None);
    };

    let judge = judge_for(&mut packed.outline, prompt)?;
    let spec = match judge {
        Judge::History(checker) => register_spec(checker),
        _ => None,
    };
    if !spec.is_some_and(|spec| packed.functions().iter().all(|f| spec.allows(f))) {
        return Ok(None);
    }
    to_case(prompt.subject, packed, judge, prompt.reading).map(Some)
}

/// Reuses the events of `case`, which was read with `first`, for another reading. Returns `None`
/// unless `reading` only changes what values mean.
pub fn reinterpret(case: &InputFile, first: &Reading, reading: &Reading) -> Option<InputFile> {
    let Some(Streamed::Registers(packed)) = &case.streamed else {
        return None;
    };
    // Every reading begins with the guessed order for calls with equal times. If `case` has since
    // been loaded in another order, its events do not fit.
    let has_ties = case.history.open_order.tied_clients > 0;
    let is_same = reading.spec == first.spec && reading.words == first.words;
    if reading.changes_events() || !is_same || has_ties && !case.history.open_order.is_guessed {
        return None;
    }
    to_case(&case.subject, (**packed).clone(), case.judge, reading).ok()
}

fn to_case(
    subject: &Subject,
    mut packed: PackedHistory,
    judge: Judge,
    reading: &Reading,
) -> anyhow::Result<InputFile> {
    let judge = reading.apply(judge, &mut packed.outline)?;
    let outline = packed.outline.clone();
    Ok(InputFile {
        streamed: Some(Streamed::Registers(Box::new(packed))),
        ..InputFile::new(subject, outline, judge)
    })
}

/// Returns the checker for a header's workload. It only tells whether packing is worth trying:
/// [`judge_for`] decides.
fn usual_checker(name: &str) -> Option<Checker> {
    match tribunal_workload::named(name).map(|workload| workload.judge) {
        Some(Judge::History(checker)) => Some(checker),
        Some(_) => None,
        None => Spec::of_workload(name).map(Checker::Order),
    }
}
