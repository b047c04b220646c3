//! Combines the [candidates](super::candidates) of an ambiguous history into one result.
//!
//! A *candidate* is one interpretation of the file. It may raise *questions*, and each *answer* (a
//! list of flags) gives a further candidate. So the candidates form a tree:
//!
//! ```text
//! the user's flags            invalid
//! ├── --initial 0             invalid
//! └── --nil unknown           valid
//! ```
//!
//! A question matters only if its answers change the verdict. Here the initial values do not
//! matter, but nil does. That leaves two *ways* to read the file: `--nil initial`, which is
//! invalid, and `--nil unknown`, which is valid. The user sees both, with the commands to type. If
//! no question matters, there is only one verdict, and the result is *settled*.
//!
//! The tree is resolved from its leaves to its root:
//!
//! | module | holds |
//! |---|---|
//! | `with_verdict` | a candidate that has a verdict, and questions that might change it |
//! | `without_verdict` | a candidate that cannot be checked without an answer |
//! | `commands` | the ways, as commands for the user |

mod commands;
mod with_verdict;
mod without_verdict;

use tribunal_histories::{Answer, Question};
use tribunal_terminal::exit::Conclusion;

pub use self::commands::command_line;
use self::with_verdict::resolve_with_verdict;
use self::without_verdict::resolve_without_verdict;
use super::candidates::{Candidate, Finding};

/// The combined result of a candidate, and of all candidates that answer its questions or theirs.
#[derive(Default)]
pub struct Resolution {
    /// The ways to read the file. There is at least one.
    pub ways: Vec<Way>,
    /// The questions on which the verdict depends.
    pub topics: Vec<String>,
    /// Set if the verdict depends on no question.
    pub settled: Option<Settled>,
}

/// A way to read a file: the answers to the questions that matter, and their verdict.
#[derive(Clone)]
pub struct Way {
    answer: Answer,
    pub verdict: Option<Conclusion>,
    /// The reason why this way has no verdict, or an unknown one. That is usually a limit on time
    /// or on readings.
    pub limit: Option<String>,
}

/// A verdict on which all ways agree, and the candidate to report for it.
#[derive(Clone)]
pub struct Settled {
    /// The position of the candidate to report. Of invalid ones, it is the one that *explains* the
    /// most: its violation comes latest in the history. A wrong interpretation tends to fail early,
    /// on something that is not the real bug.
    pub best: usize,
    /// The answers that the result has passed on its way up the tree, since the last candidate with
    /// a verdict. At the root, these are the answers without which the file cannot be read.
    pub answer: Answer,
    verdict: Conclusion,
    /// The position of the best candidate's violation: 0 at the end of the history, and -100 if 100
    /// events follow. `None` if that position is unknown, or there is no violation.
    reach: Option<i64>,
    /// A note on why that candidate is reported, or on which other one shows more.
    pub remark: Option<String>,
}

/// A branch of the tree: one answer to a question, with the combined result of its candidate and
/// all candidates below it.
struct Branch<'a> {
    answer: &'a Answer,
    resolution: Resolution,
}

/// Resolves the tree of candidates, and returns the result of its root, the first. Fails if the
/// file cannot be read in any way.
pub fn resolve(candidates: &mut [Candidate]) -> anyhow::Result<Resolution> {
    // The result of each candidate, until its parent takes it. At first, only the candidates that
    // do not fit the file have one: their error.
    let mut results: Vec<Option<anyhow::Result<Resolution>>> = candidates
        .iter_mut()
        .map(|it| take_misfit(it).map(Err))
        .collect();

    // The answers to a question come after the candidate that asked it, so go backwards to resolve
    // them first.
    for (position, candidate) in candidates.iter().enumerate().rev() {
        let mut answers_to = |question: usize| {
            let later = candidates.iter().zip(&mut results).skip(position);
            let children = later.filter(|(it, _)| it.origin == Some((position, question)));
            keep_fitting_answers(
                children.filter_map(|(it, result)| Some((&it.answer, result.take()?))),
            )
        };

        let result = match &candidate.finding {
            // These have no result, or have it already.
            Finding::Skipped | Finding::Misfit(_) => continue,
            // A limit stopped the candidate's check.
            Finding::Undecided(limit) => Ok(Resolution::of_way(None, Some(limit.clone()))),
            // The candidate has no verdict, and a single question that must be answered first.
            Finding::Asks(it) => {
                answers_to(0).map(|answers| resolve_without_verdict(&it.question, &answers))
            }
            Finding::Checked(summary) => {
                let answers = (0..summary.questions.len()).map(answers_to);
                // The usual answer fits the file, so it is no error if none of the others does.
                let answers = answers.map(Result::unwrap_or_default).collect();
                Ok(resolve_with_verdict(position, summary, answers))
            }
        };
        results[position] = Some(result);
    }
    results
        .swap_remove(0)
        .expect("the first one is not skipped")
}

/// Takes the error of a candidate with whose flags the file cannot be read. An error cannot be
/// cloned, so the candidate is left as `Skipped`.
fn take_misfit(candidate: &mut Candidate) -> Option<anyhow::Error> {
    match std::mem::replace(&mut candidate.finding, Finding::Skipped) {
        Finding::Misfit(error) => Some(error),
        other => {
            candidate.finding = other;
            None
        }
    }
}

/// Leaves out the answers that do not fit the file, and fails if none does.
fn keep_fitting_answers<'a>(
    results: impl Iterator<Item = (&'a Answer, anyhow::Result<Resolution>)>,
) -> anyhow::Result<Vec<Branch<'a>>> {
    let (mut fitting, mut misfit) = (Vec::new(), None);
    for (answer, result) in results {
        match result {
            Ok(resolution) => fitting.push(Branch { answer, resolution }),
            Err(error) => misfit = misfit.or(Some(error)),
        }
    }
    match misfit {
        Some(error) if fitting.is_empty() => Err(error),
        _ => Ok(fitting),
    }
}

impl Branch<'_> {
    /// Returns the ways below this answer, each with this answer's flags in front.
    fn ways(&self) -> impl Iterator<Item = Way> {
        self.resolution.ways.iter().map(|way| Way {
            answer: self.answer.clone().and(&way.answer),
            ..way.clone()
        })
    }

    /// Like `ways`, for a settled result.
    fn settled(&self) -> Option<Settled> {
        let mut settled = self.resolution.settled.clone()?;
        settled.answer = self.answer.clone().and(&settled.answer);
        Some(settled)
    }
}

impl Resolution {
    /// Returns an unsettled result with a single way, which needs no flags.
    fn of_way(verdict: Option<Conclusion>, limit: Option<String>) -> Resolution {
        let answer = Answer::default();
        Resolution {
            ways: vec![Way {
                answer,
                verdict,
                limit,
            }],
            ..Resolution::default()
        }
    }

    /// Returns whether some way also answers further questions than `question`.
    pub fn has_further_answers(&self, question: &Question) -> bool {
        let mut ways = self.ways.iter();
        ways.any(|it| !question.answers.contains(&it.answer))
    }
}
