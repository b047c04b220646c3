//! Builds the questions about the *ignored fields* of a long log: the fields for which the import
//! has no use.
//!
//! A whole import examines all operations for these questions. Here, only a random sample is left
//! at the end of the file, and it may miss a rare field. That is dangerous for a field that puts a
//! valid verdict in doubt. For example, one write with `if_match` may have succeeded although its
//! condition did not hold. So each batch is examined too, and the sample must raise every such
//! doubt that some batch has raised.

use rustc_hash::FxHashSet;

use super::give_up::GiveUp;
use super::sample::Sample;
use crate::formats::fields::RecordSet;
use crate::formats::pairs::PairedRecords;
use crate::formats::{ignored, import};
use crate::{History, OpenQuestion};

#[derive(Default)]
pub(super) struct IgnoredFieldWatch {
    sample: Sample,
    /// The ignored fields of all batches so far, and the ids of their questions.
    known: FxHashSet<String>,
    /// The ids of the questions by which some batch has put a valid verdict in doubt.
    doubts: FxHashSet<String>,
}

impl IgnoredFieldWatch {
    /// Notes the ignored fields of a batch, and adds its operations to the sample.
    pub(super) fn observe(&mut self, pairs: &PairedRecords, parsed: &RecordSet) {
        let mut found = History::default();
        ignored::add_questions(pairs, parsed, &mut found);
        self.doubts.extend(doubts_about_valid(&found));

        let known_before = self.known.len();
        self.known.extend(found.questions.iter().map(id_of));
        self.known.extend(found.left_out);
        // The sample keeps such a batch whole, because a rare value may be the cause.
        let has_new_field = self.known.len() > known_before;
        self.sample.add(pairs, has_new_field);
    }

    /// Adds the questions that the sample raises to `outline`.
    pub(super) fn add_questions(
        &mut self,
        parsed: &RecordSet,
        outline: &mut History,
    ) -> Result<(), GiveUp> {
        let pairs = std::mem::take(&mut self.sample).into_pairs(&parsed.decisions);
        import::ask_about_fields(&pairs, parsed, outline);
        if !self.doubts.is_subset(&doubts_about_valid(outline)) {
            return Err(GiveUp::SampleTooSmall);
        }
        Ok(())
    }
}

/// Identifies a question across batches. The topic quotes values, which differ between batches. The
/// first answer, such as `--field if_match=none`, names only the fields.
fn id_of(question: &OpenQuestion) -> String {
    question.answers.first().unwrap_or(&question.topic).clone()
}

/// Returns the ids of the questions that matter for a valid verdict.
fn doubts_about_valid(history: &History) -> FxHashSet<String> {
    let questions = history
        .questions
        .iter()
        .filter(|it| it.if_valid != Some(false));
    questions.map(id_of).collect()
}
