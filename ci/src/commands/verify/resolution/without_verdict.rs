//! Resolves an interpretation of a file that cannot be checked without the answer to a question,
//! such as which specification is meant.
//!
//! Each answer is a `Branch`, with the result of checking the file in that way. The verdict is
//! *settled* only if they all agree.

use std::cmp::Reverse;

use tribunal_histories::{Choice, Question};
use tribunal_terminal::exit::Conclusion;

use super::{Branch, Resolution, Settled};

pub(super) fn resolve_without_verdict(question: &Question, answers: &[Branch<'_>]) -> Resolution {
    if answers.is_empty() {
        return Resolution::of_way(None, None);
    }
    Resolution {
        ways: answers.iter().flat_map(Branch::ways).collect(),
        // The caller shows this question itself, so no topic is needed.
        topics: Vec::new(),
        settled: find_agreement(question, answers),
    }
}

/// If all answers have the same verdict, returns the result whose violation comes latest (`reach`),
/// or the first of several such.
fn find_agreement(question: &Question, answers: &[Branch<'_>]) -> Option<Settled> {
    // If only one answer is listed, or others than the listed ones are possible, agreement among
    // them proves nothing.
    if question.is_open_ended || question.answers.len() < 2 {
        return None;
    }

    // A semaphore allows whatever a lock does, and an unordered queue whatever a queue does. So if
    // the verdict is valid, these weaker answers need not agree: their own checks might end without
    // a verdict. The verdict is taken from the first answer, since they are listed after the
    // stricter ones.
    let verdict = answers.first()?.settled()?.verdict;
    let is_weaker = |it: &&Branch| match &it.answer.choices[..] {
        [Choice::Spec(name)] => name == "semaphore" || name == "total-queue",
        _ => false,
    };
    let compared = answers.iter();
    let compared = compared.filter(|it| verdict != Conclusion::Valid || !is_weaker(it));

    let all = compared.map(|it| it.settled().filter(|it| it.verdict == verdict));
    let all: Vec<Settled> = all.collect::<Option<_>>()?;
    all.into_iter().min_by_key(|it| Reverse(it.reach))
}
