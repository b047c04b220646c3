//! Pairs each completion in an imported log with its invocation. This is the third of the import's
//! four passes.
//!
//! The first two passes have turned each row of the file into a *record*, with a client, an
//! operation, a value and times. A record is an invocation (`Begin`), a completion (`End`), or a
//! whole operation (`Whole`). The last pass needs the pairs, because it decides an operation's
//! outcome from both its argument and its response.
//!
//! Before the pairing, [`times`] gives all times one unit, and [`missing`] fills in the starts,
//! ends and clients that the file leaves out.

use rustc_hash::FxHashMap;

use super::fields::RecordPart::{Begin, End, Whole};
use super::fields::{OpRecord, RecordSet, missing_function};
use super::missing::{self, is_begin, lack_clients};
use super::order::{RealOrder, events};
use super::source::{ParseResult, Position};
use super::times;
use crate::{History, Process};

/// The records of a file, and where each operation begins.
pub(super) struct PairedRecords {
    pub(super) records: Vec<OpRecord>,
    /// For each completion, the position of its invocation, if it has one. Any other record has its
    /// own position.
    pub(super) begins: Vec<Option<usize>>,
    /// True if each record is a whole operation, rather than an invocation or a completion.
    pub(super) are_whole: bool,
    /// True if the clients are made up, because the file names none and has no separate
    /// invocations. Its calls may then overlap in any way, so the import makes up as many clients
    /// as that needs.
    pub(super) has_made_up: bool,
}

/// Pairs the records of a file, and notes its decisions in `history`.
pub(super) fn pair_records(
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<PairedRecords> {
    let mut records = std::mem::take(&mut parsed.records);
    // A file has either whole operations or separate events, never both.
    let is_whole = |record: &&OpRecord| record.part == Whole && !record.is_nemesis();
    let first_whole = records.iter().find(is_whole);
    let first_event = records.iter().find(|it| it.part != Whole);
    if let (Some(whole), Some(event)) = (first_whole, first_event) {
        // The later of the two lines is the one that breaks the pattern.
        let place = Position::of_line(whole.place.line.max(event.place.line));
        let expected = "a start and an end for every operation, or a type for every one";
        return Err(place.expected(expected));
    }
    let are_whole = first_whole.is_some();
    // A file with invocations but no clients counts as the log of a single client, so it needs no
    // made-up ones.
    let has_made_up = lack_clients(&records) && !records.iter().any(is_begin);

    // A call may lack its duration for two reasons: the duration was 0, which Go's `omitempty`
    // leaves out, or the call never ended. Restore the zeros, and ask the user if both are
    // possible. `words` interprets the calls' status fields, which may show that a call has ended.
    let question = parsed
        .omitted_zeros
        .fill_durations(&mut records, &mut parsed.words);
    question.into_iter().for_each(|it| history.ask(it));
    let time_notes = times::settle(&mut records, are_whole, parsed)?;
    if are_whole {
        missing::complete_calls(&mut records, parsed, history)?;
    } else {
        missing::complete_events(&mut records, parsed, history)?;
        // With `--order time`, the lines may be in any order, but pairing needs each client's in
        // order.
        if parsed.words.meanings.order == Some(RealOrder::Times) {
            events::sort_mixed_lines(&mut records)?;
        }
    }
    history.notes.extend(time_notes);
    parsed.decisions.are_whole = are_whole;
    parsed.decisions.has_made_up = has_made_up;

    // A long file is read in batches of records. Invocations that earlier batches left open may
    // complete in this one.
    if let Some(earlier) = &mut parsed.earlier {
        records.splice(..0, earlier.open.drain(..));
    }
    let begins = find_begins(&records);
    for (record, begin) in records.iter().zip(&begins) {
        // A completion need not repeat the name of its operation, if its invocation has it.
        if record.f.is_empty() && begin.is_none_or(|begin| records[begin].f.is_empty()) {
            return Err(missing_function(record.place));
        }
    }
    Ok(PairedRecords {
        records,
        begins,
        are_whole,
        has_made_up,
    })
}

/// Computes `PairedRecords::begins`. A completion belongs to the open invocation of its client.
pub(super) fn find_begins(records: &[OpRecord]) -> Vec<Option<usize>> {
    let mut open: FxHashMap<Option<Process>, usize> = FxHashMap::default();
    let begin = |(place, record): (usize, &OpRecord)| match record.part {
        Whole => Some(place),
        Begin => {
            open.insert(record.client, place);
            Some(place)
        }
        End => open.remove(&record.client),
    };
    records.iter().enumerate().map(begin).collect()
}
