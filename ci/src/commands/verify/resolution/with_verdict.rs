//! Resolves a *candidate*, one interpretation of a file, that has a verdict. It has assumed the
//! first (*usual*) answer to each of its questions, and this decides which of them matter.
//!
//! Say that it raises two questions, A and B. The candidate for another answer to A raises only the
//! later questions again, here B:
//!
//! ```text
//! usual A, usual B         invalid
//! ├── other B              valid
//! └── other A              invalid
//!     └── other B          valid
//! ```
//!
//! The questions are handled from the last to the first. B changes the verdict, which gives two
//! *ways* to read the file: invalid and valid. The result of "other A" has covered B in the same
//! way, so it has its ways in the same order. Both lists are equal, so A does not matter.

use std::cmp::Reverse;

use tribunal_histories::{Answer, Choice, Question};

use super::{Branch, Resolution, Settled};
use crate::commands::verify::candidates::Summary;
use crate::commands::verify::initial_values::AT_FIRST;

/// Returns the result of a candidate that has a verdict. `answers` has the other answers to each of
/// its questions.
pub(super) fn resolve_with_verdict(
    position: usize,
    summary: &Summary,
    answers: Vec<Vec<Branch<'_>>>,
) -> Resolution {
    let mut result = Resolution::of_way(Some(summary.verdict), summary.reason.clone());
    let mut settled = Settled {
        best: position,
        answer: Answer::default(),
        verdict: summary.verdict,
        reach: summary.reach,
        remark: None,
    };

    for (question, answers) in summary.questions.iter().zip(answers).rev() {
        if question.is_open_ended || answers.iter().any(|it| result.differs_from(&it.resolution)) {
            // The verdict depends on this question, or may depend on an answer that is not listed.
            // The ways so far assumed its usual answer, so add that to their flags.
            for way in &mut result.ways {
                let usual = question.answers.first().cloned().unwrap_or_default();
                way.answer = usual.and(&way.answer);
            }
            result.ways.extend(answers.iter().flat_map(Branch::ways));
            result.topics.insert(0, question.topic.clone());
        } else {
            settled.prefer_later_violation(question, &answers);
        }
    }

    result.settled = result.topics.is_empty().then_some(settled);
    result
}

impl Resolution {
    /// Returns whether the result of another answer differs from what is known so far.
    fn differs_from(&self, other: &Resolution) -> bool {
        let verdicts = |it: &Resolution| Vec::from_iter(it.ways.iter().map(|way| way.verdict));
        // Without topics, the result so far is a single verdict. With topics, it has one for each
        // way, and the other answer must match them all.
        match (&other.settled, self.topics.is_empty()) {
            (Some(settled), true) => Some(settled.verdict) != self.ways[0].verdict,
            (None, true) => true,
            (_, false) => verdicts(self) != verdicts(other),
        }
    }
}

impl Settled {
    /// Takes the answers to a question that does not change the verdict. If the candidate of one of
    /// them explains more of the history, it becomes the candidate to report. The remarks speak of
    /// an invalid history, because only such a history has a violation to report.
    fn prefer_later_violation(&mut self, question: &Question, answers: &[Branch<'_>]) {
        // Two kinds of answer get further only because they throw information away. The first makes
        // some outcomes unknown.
        let lossless = answers.iter().filter(|it| !it.answer.casts_doubt());

        // The second drops lines that equal an earlier line, where these are probably real. That
        // leaves gaps all over the log.
        let drops_repeats =
            |it: &Branch<'_>| it.answer.choices.contains(&Choice::DropsRepeats(true));
        let lossless = lossless.filter(|it| !(are_repeats_common(question) && drops_repeats(it)));

        let results = lossless.filter_map(Branch::settled);
        match results.min_by_key(|it| Reverse(it.reach)) {
            Some(furthest) if furthest.reach > self.reach => {
                (self.best, self.reach) = (furthest.best, furthest.reach);
                self.remark = Some(format!(
                    "it is invalid however it is read; this proof is for {}, which explains the most",
                    furthest.answer
                ));
            }
            // `AT_FIRST` is the question about the keys' initial values. Its last answer is usually
            // `--initial unknown`. That allows any initial value, so its violation has another
            // cause.
            _ if question.topic == AT_FIRST && self.remark.is_none() => {
                self.remark = question.answers.last().map(|flag| {
                    format!("it is invalid whatever the keys held at first; {flag} shows what else is wrong")
                });
            }
            _ => {}
        }
    }
}

/// Returns whether equal lines are common in the log, as with a coarse clock. Only in that case
/// does the parser limit its question about them to an invalid verdict.
fn are_repeats_common(question: &Question) -> bool {
    question.if_valid == Some(false)
}
