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
//! The tree is resolved from its leaves to its root. A candidate that has a verdict assumed the
//! first (*usual*) answer to each of its questions. `resolve` visits the candidates, and hands each
//! to `resolve_with_verdict` or `resolve_without_verdict`. The methods of `Resolution` at the end
//! of the file format the result.

use std::cmp::Reverse;

use tribunal_histories::{Answer, Choice, Question};
use tribunal_terminal::exit::Conclusion;

use super::candidates::{Candidate, Finding, Summary};
use super::initial_values::AT_FIRST;
use super::report::FlagVerdict;

/// The maximum number of commands that are shown.
const LINES_MAX: usize = 6;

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
    /// The answers without which the file cannot be read.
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
    // The result of each candidate, until its parent takes it. A `Misfit` is a candidate with whose
    // flags the file cannot be read. Its result is that error.
    let mut results: Vec<Option<anyhow::Result<Resolution>>> = Vec::new();
    for candidate in candidates.iter_mut() {
        // An error cannot be cloned, so take the finding out, and put any other kind back.
        let finding = std::mem::replace(&mut candidate.finding, Finding::Skipped);
        results.push(match finding {
            Finding::Misfit(error) => Some(Err(error)),
            finding => {
                candidate.finding = finding;
                None
            }
        });
    }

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

/// Returns the result of a candidate that cannot be checked without an answer. Each answer is a
/// way, and the result is settled only if they all agree.
fn resolve_without_verdict(question: &Question, answers: &[Branch<'_>]) -> Resolution {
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

/// Returns the result of the answer that explains the most, or the first of several such, if all
/// answers have the same verdict.
fn find_agreement(question: &Question, answers: &[Branch<'_>]) -> Option<Settled> {
    // If only one answer is listed, or others than the listed ones are possible, agreement among
    // them proves nothing.
    if question.is_open_ended || question.answers.len() < 2 {
        return None;
    }

    // A semaphore allows whatever a lock does, and an unordered queue whatever a queue does. So if
    // the stricter answers are valid, these weaker ones need not be asked. Their own checks might
    // end without a verdict, and would then prevent an agreement.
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

/// Returns the result of a candidate that has a verdict. `answers` has the other answers to each of
/// its questions.
fn resolve_with_verdict(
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

    // Take two questions, A and B. The candidate for another answer to A has raised B again, so its
    // result already covers all answers to B. To see if A matters, that result must be compared
    // with one that also covers all answers to B. So handle B first, and add its ways to `result`.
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

impl Settled {
    /// Takes the answers to a question that does not change the verdict. If the candidate of one of
    /// them explains more of the history, it becomes the candidate to report. The remarks speak of
    /// an invalid history, because only such a history has a violation to report.
    fn prefer_later_violation(&mut self, question: &Question, answers: &[Branch<'_>]) {
        // Two kinds of answer get further only because they throw information away. The first makes
        // some outcomes unknown.
        let lossless = answers.iter().filter(|it| !it.answer.casts_doubt());

        // The second drops lines that equal an earlier line. With a coarse clock, such lines are
        // common and probably real, so dropping them leaves gaps all over the log. The file's
        // parser signals this case with `if_valid`, which then says that the question matters only
        // for an invalid verdict.
        let are_repeats_common = question.if_valid == Some(false);
        let drops_repeats =
            |it: &Branch<'_>| it.answer.choices.contains(&Choice::DropsRepeats(true));
        let lossless = lossless.filter(|it| !(are_repeats_common && drops_repeats(it)));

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

    /// Returns the flags and the verdict of each way, for the JSON report.
    pub fn readings(&self) -> Vec<FlagVerdict> {
        let reading = |way: &Way| FlagVerdict {
            flags: way.answer.to_string(),
            verdict: way.verdict,
        };
        self.ways.iter().map(reading).collect()
    }

    /// Returns whether some way also answers further questions than `question`.
    pub fn has_further_answers(&self, question: &Question) -> bool {
        let mut ways = self.ways.iter();
        ways.any(|it| !question.answers.contains(&it.answer))
    }

    /// Returns a line for each way, with its flags added to `command`. If there are many, shows
    /// only the first few with each verdict.
    pub fn command_lines(&self, command: &str) -> String {
        let has_many = self.ways.len() > LINES_MAX;
        let mut ways = Vec::from_iter(&self.ways);
        // If not all ways fit, prefer those that do not make outcomes unknown.
        ways.sort_by_key(|it| has_many && it.answer.casts_doubt());

        let mut shown: Vec<&Way> = Vec::new();
        for way in ways {
            // No verdict may take more than half of the lines, so that the others show too. One
            // line is enough for the ways without a verdict.
            let same = shown.iter().filter(|it| it.verdict == way.verdict);
            let same_max = way.verdict.map_or(1, |_| LINES_MAX / 2);
            let has_room = same.count() < same_max && shown.len() < LINES_MAX;
            if !has_many || has_room {
                shown.push(way);
            }
        }
        // A way without flags is the command that the user has just typed.
        shown.retain(|it| !it.answer.choices.is_empty());

        let lines = shown.iter();
        let mut text: String = lines
            .map(|way| command_line(way.verdict, &format!("{command} {}", way.answer)))
            .collect();
        let limit = self.ways.iter().find_map(|it| it.limit.as_deref());
        text.extend(limit.map(|it| format!("\nNot every interpretation was decided: {it}")));
        text
    }
}

/// Returns a new line with a command, and the verdict that it gives.
pub fn command_line(verdict: Option<Conclusion>, command: &str) -> String {
    let verdict = verdict.map_or(String::new(), |it| format!("{}:", it.word()));
    format!("\n  {verdict:<8} {command}")
}
