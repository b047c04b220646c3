//! Handles the lines of an imported log that repeat an earlier line with all its times. Such a line
//! is a second call, or was collected twice. `--repeated-lines` says whether to keep or drop it.
//! Without that flag, the line is kept, and the history gets a question for the user.

use std::collections::HashSet;

use crate::formats::calls::CallSpan;
use crate::formats::fields::{OpRecord, RecordSet, is_cas, micro_name};
use crate::formats::merge_records;
use crate::formats::order::Slack;
use crate::{Choice, History, Question};

pub(super) fn handle_repeated_lines(
    records: &mut Vec<OpRecord>,
    is_clock_coarse: bool,
    parsed: &RecordSet,
    history: &mut History,
) {
    let meanings = &parsed.words.meanings;
    let mut seen = HashSet::new();
    let is_repeat = records.iter().map(|it| {
        let data = (&it.f, &it.key, &it.value, &it.answer, &it.extras().request);
        let duration = it.extras().duration.as_ref().map(|it| it.number.to_bits());
        !seen.insert((it.client, it.begin, it.end, duration, it.kind, data))
    });
    let is_repeat: Vec<bool> = is_repeat.collect();
    if meanings.drops_duplicates == Some(true) {
        merge_records::remove_marked(records, is_repeat);
    } else if meanings.drops_duplicates.is_none() {
        let repeats = records
            .iter()
            .zip(is_repeat)
            .filter(|(_, is_repeat)| *is_repeat);
        let repeats = Vec::from_iter(repeats.map(|(record, _)| record));
        let Some(first) = repeats.first() else {
            return;
        };
        let slack = parsed.decisions.slack;
        let are_common = repeats
            .iter()
            .all(|it| is_common_repeat(&it.f, &CallSpan::new(it, 0), slack));
        let line = parsed.files.describe(first.place.line);
        history.ask(ask_about_repeat(&line, is_clock_coarse || are_common));
    }
}

/// Returns true if two real calls may well have this same line. `slack` is the most by which a call
/// may look too long, because its duration is rounded.
pub(in crate::formats) fn is_common_repeat(f: &str, call: &CallSpan, slack: Slack) -> bool {
    // Repeating a read changes nothing, so that is accepted whatever its times.
    if micro_name(f) == Some("r") {
        return true;
    }
    // A client can make two calls with the same times only if they are too quick for its clock. A
    // second write of one value changes little, so it is enough that the call may have been that
    // quick.
    if micro_name(f) == Some("w") || is_cas(f) {
        return slack.may_be_instant(call);
    }
    // Any other repeat, such as a second increment, changes the state again. So its times must show
    // that the call was that quick.
    call.end == Some(call.begin)
}

/// Asks whether a repeated line is another operation. `is_harmless` says that real calls may well
/// have equal lines, as with a coarse clock. A valid verdict is then accepted without the question.
pub(in crate::formats) fn ask_about_repeat(line: &str, is_harmless: bool) -> Question {
    let topic = format!(
        "whether {line}, which repeats another with its times, is another operation (keep), \
         or was collected twice (drop)"
    );
    let question = Question::new(topic, [false, true].map(Choice::DropsRepeats));
    if is_harmless {
        return question.only_if_invalid();
    }
    question
}
