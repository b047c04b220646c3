//! Reads files of operations on registers as a stream, without building a whole history, for
//! `verify`.
//!
//! The events are *packed*: kept in a compact form. The *outline* is the rest of the history: its
//! header and its faults. A `Reading` holds the flags that say how to interpret the file. An
//! ambiguous file is checked with several readings, and these can often share the packed events.

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::{Header, Order, PackedHistory};
use tribunal_judge::streamed::{Streamed, register_spec};
use tribunal_workload::Judge;

use super::load::{FilePrompt, InputFile, Subject, judge_for};
use super::reading::Reading;

/// Reads a file whose objects are registers. An overnight run has tens of millions of operations,
/// so the events are packed. `request` has the file and its reading.
///
/// Returns `None` if the check needs the whole history. That can turn out at three points: from the
/// flags, from the file's header, or from its operations once they are packed.
pub fn read(request: &FilePrompt) -> anyhow::Result<Option<InputFile>> {
    let requested_checker = request.reading.checker();
    let is_other_object = requested_checker.is_some_and(|it| register_spec(it).is_none());
    // Some flags, such as `--order`, change the events after they are read. That needs the whole
    // history.
    if request.reading.changes_events() || is_other_object {
        return Ok(None);
    }

    let is_wanted = |header: &Header| {
        let checker = requested_checker.or_else(|| usual_checker(&header.workload));
        // The file must give the real-time order of all events, not just the order within each
        // client.
        header.order == Order::Time && checker.and_then(register_spec).is_some()
    };
    let packed = request.subject.log.pack(&request.options, &is_wanted);
    let Some(mut packed) = packed.map_err(|error| request.explain_error(error))? else {
        return Ok(None);
    };

    // Choose the checker for good. Its specification must be that of a register, and must have
    // every operation in the file.
    let judge = judge_for(&mut packed.outline, request)?;
    let spec = match judge {
        Judge::History(checker) => register_spec(checker),
        _ => None,
    };
    if !spec.is_some_and(|spec| packed.functions().iter().all(|f| spec.allows(f))) {
        return Ok(None);
    }
    to_input(request.subject, packed, judge, request.reading).map(Some)
}

/// Reuses the events of `input`, which was read with `first`, for another reading. That works if
/// the two differ only in flags that the checker applies, such as `--nil`. Returns `None` if
/// `reading` would give other events.
pub fn reinterpret(input: &InputFile, first: &Reading, reading: &Reading) -> Option<InputFile> {
    let Some(Streamed::Registers(packed)) = &input.streamed else {
        return None;
    };
    // `words` are the flags that say what the file's fields and operations are called.
    let is_parsed_alike = reading.spec == first.spec && reading.words == first.words;
    // Equal times can leave the order of a client's calls open. Every reading must then begin with
    // a guessed order. But to explain a violation, the module `ties` may have loaded `input` again
    // without that guess, and those events are of no use here.
    let order = &input.history.open_order;
    let has_ties = order.tied_clients > 0;
    let lacks_guess = has_ties && !order.is_guessed;
    if reading.changes_events() || !is_parsed_alike || lacks_guess {
        return None;
    }
    to_input(&input.subject, (**packed).clone(), input.judge, reading).ok()
}

/// Applies the flags of `reading` to the header and the checker, and wraps the packed events for
/// the check.
fn to_input(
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
