//! Handles the packed calls that repeat an earlier line, which may have been collected twice.
//! `--repeated-lines` says whether to keep or drop them. Without that flag, they are kept, and the
//! history gets a question for the user.
//!
//! A call's `place` is the position of its record in the file. A result of `None` means that the
//! file must be read again without batches.

use super::PendingEvents;
use crate::formats::calls::CallSpan;
use crate::formats::fields::RecordSet;
use crate::formats::import;
use crate::origin::Source;
use crate::packed::Packer;

impl PendingEvents {
    /// `is_coarse` says that the clock is too coarse to order many calls.
    pub(super) fn handle_repeats(
        &mut self,
        is_coarse: bool,
        parsed: &RecordSet,
        packer: &mut Packer,
    ) -> Option<()> {
        let drops_duplicates = parsed.words.meanings.drops_duplicates;
        if drops_duplicates == Some(false) {
            return Some(());
        }
        let mut repeats = self.find_repeats(parsed, packer);
        repeats.sort_unstable_by_key(|it| it.place);
        let Some(first) = repeats.first() else {
            return Some(());
        };

        // Packed calls have lost the ids of their requests, which may tell them apart.
        if parsed.request_field.is_some() {
            return None;
        }
        if drops_duplicates == Some(true) {
            let is_repeat = |call: &CallSpan| {
                repeats
                    .binary_search_by_key(&call.place, |it| it.place)
                    .is_ok()
            };
            self.calls.retain(|it| !is_repeat(it));
            return Some(());
        }

        let is_common = |call| {
            let f = packer.function_of(&self.events_of(call)[0]);
            // The slack is the most by which a rounded duration makes a call look too long.
            import::is_common_repeat(f, call, parsed.decisions.slack)
        };
        // Two real calls can easily have equal lines if the clock is coarse, or if the calls are
        // reads or too quick for the clock. The repeats are then harmless, and the user is asked
        // about them only if the history is invalid.
        let is_harmless = is_coarse || repeats.iter().all(is_common);
        let line = source_of(first, packer).line;
        let line = packer.outline.files.describe(line as usize);
        packer
            .outline
            .ask(import::ask_about_repeat(&line, is_harmless));
        Some(())
    }

    /// Returns the calls that repeat an earlier line. The calls must be sorted by their times and
    /// clients.
    fn find_repeats(&self, parsed: &RecordSet, packer: &Packer) -> Vec<CallSpan> {
        let moment_of = |call: &CallSpan| (call.begin, call.end, call.client);
        let content_of = |call: &CallSpan| {
            let record = source_of(call, packer).record;
            let events = self.events_of(call).map(|event| packer.content_of(&event));
            (events, parsed.written_duration(record))
        };

        let (mut repeats, mut contents) = (Vec::new(), Vec::new());
        let moments = self
            .calls
            .chunk_by(|one, next| moment_of(one) == moment_of(next));
        for calls in moments.filter(|it| it.len() > 1) {
            contents.clear();
            contents.extend(calls.iter().map(|it| (content_of(it), it)));
            contents.sort_unstable_by(|(content, call), (other_content, other_call)| {
                (content, call.place).cmp(&(other_content, other_call.place))
            });

            for both in contents.windows(2) {
                let ((earlier_content, _), (content, call)) = (&both[0], &both[1]);
                if content == earlier_content {
                    repeats.push(**call);
                }
            }
        }
        repeats
    }
}

/// Returns the line and the record of a call. The packer has no events yet, so its sources still
/// have one entry for each record, in the order of the file.
fn source_of(call: &CallSpan, packer: &Packer) -> Source {
    packer.sources().of_event(call.place)
}
