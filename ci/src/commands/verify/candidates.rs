//! The loop in which `verify` tries every way to read an ambiguous history.
//!
//! Where a file does not say what something means, it raises a *question*. Its *answers* are flags,
//! and the first is the *usual* one, which applies without any flag. A `Reading` is the user's
//! flags plus some answers. Each reading to try is a *candidate*. It is checked like the first, and
//! may raise further questions, so the candidates form a tree.
//!
//! Say that the user's own reading raises two questions: about nil, and about the initial values.
//! Four candidates then cover all combinations, each once:
//!
//! ```text
//! 0  the user's flags                       raises both questions
//! 1  ├── --nil initial --initial 0          the other answer to the last question
//! 2  └── --nil unknown                      the other answer to the first; raises the last again
//! 3      └── --nil unknown --initial 0
//! ```
//!
//! Candidate 1 spells out the usual answer `--nil initial`, so that it does not raise the first
//! question again. [`resolution`](super::resolution) turns the tree into one result.

use std::time::{Duration, Instant};

use tribunal_checker::interrupt;
use tribunal_histories::{Answer, HistoryError, LimitReached, Question};
use tribunal_report::witness::WitnessFields;
use tribunal_terminal::exit::{Conclusion, is_usage};
use tribunal_terminal::units::Time;

use super::check::Checked;
use super::load::{FilePrompt, InputFile, Subject, Unclear, load};
use super::notice::EarlyNotice;
use super::reading::Reading;
use super::{questions, registers, ties};

/// The maximum number of readings that are tried.
const READINGS_MAX: usize = 500;
/// The maximum `depth` of a candidate.
const DEPTH_MAX: usize = 12;

/// An answer *casts doubt* if it makes the outcomes of some operations unknown, as in `--outcome
/// timeout=info`. Unknown outcomes excuse much, and can make the checker's search very long. So a
/// candidate whose own answer casts doubt has a lower maximum `depth`, and less time.
const DOUBT_DEPTH_MAX: usize = 4;
const DOUBT_TIMEOUT: Duration = Duration::from_secs(10);

/// Once an answer has changed the verdict, further answers to its question only add detail to the
/// report. They are skipped when `ANSWERS_SHOWN` have been tried, or when all candidates together
/// have taken `SLOW_TIME`.
const ANSWERS_SHOWN: usize = 5;
const SLOW_TIME: Duration = Duration::from_secs(10);

/// Limits the number of further readings of a history, and the time in which they begin.
pub struct Budget {
    begun: Instant,
    time: Duration,
    used: usize,
    is_spent: bool,
}

/// One reading of a history, and the result of checking it.
pub struct Candidate {
    /// The position of the candidate that raised the question, and the position of that question
    /// among its questions. `None` for the user's own reading.
    pub origin: Option<(usize, usize)>,
    /// The candidate's answer to that question.
    pub answer: Answer,
    pub reading: Reading,
    /// The number of answers in `reading`, to limit the depth of the tree. The usual answers that
    /// `successors` adds to an answer count as one.
    depth: usize,
    pub finding: Finding,
}

/// The result of trying a candidate.
pub enum Finding {
    /// A limit stopped the check. The text names the limit.
    Undecided(String),
    /// The candidate's verdict would add nothing. Also the placeholder until a candidate is tried.
    Skipped,
    /// The file cannot be read in this way.
    Misfit(anyhow::Error),
    /// The candidate cannot be checked without a further answer.
    Asks(Unclear),
    Checked(Summary),
}

pub struct Summary {
    pub verdict: Conclusion,
    /// The reason for an unknown verdict.
    pub reason: Option<String>,
    /// A measure of how far into the history the violation lies: 0 at its end, and -100 if 100
    /// events follow. A wrong reading tends to fail early. So if all candidates are invalid, the
    /// one with the highest reach is reported.
    pub reach: Option<i64>,
    /// The questions whose answers may change the verdict.
    pub questions: Vec<Question>,
}

/// All candidates of a history. Each comes after the candidate that raised its question.
pub struct Candidates<'a> {
    subject: &'a Subject,
    pub all: Vec<Candidate>,
    /// The first candidate that was checked, with its position. It is usually the one that is
    /// reported.
    pub first: Option<(usize, Checked)>,
    budget: Budget,
}

impl Budget {
    fn new(time: Duration) -> Budget {
        Budget {
            begun: Instant::now(),
            time,
            used: 0,
            is_spent: false,
        }
    }

    /// Counts one more reading, and returns whether the budget allows it.
    pub fn take_reading(&mut self) -> bool {
        self.used += 1;
        self.is_spent |= self.used > READINGS_MAX
            || self.begun.elapsed() >= self.time
            || interrupt::is_requested();
        !self.is_spent
    }

    /// Returns the reason why a reading was refused, if one was.
    pub fn describe_end(&self) -> Option<String> {
        self.is_spent.then(|| match self.used {
            _ if interrupt::is_requested() => "the check was interrupted".to_owned(),
            ..=READINGS_MAX => format!(
                "the time for further interpretations is {}",
                Time(self.time)
            ),
            _ => format!("at most {READINGS_MAX} interpretations are tried"),
        })
    }
}

impl<'a> Candidates<'a> {
    /// Checks the user's own reading, which is already `loaded`, and then all candidates that
    /// follow from it, depth first. `notice` announces a certain violation before its report is
    /// ready.
    pub fn explore(
        subject: &'a Subject,
        reading: &Reading,
        loaded: anyhow::Result<InputFile>,
        notice: &EarlyNotice,
    ) -> anyhow::Result<Candidates<'a>> {
        let mut candidates = Candidates {
            subject,
            all: Vec::new(),
            first: None,
            budget: Budget::new(reading.time()),
        };
        let own = Candidate {
            origin: None,
            answer: Answer::default(),
            reading: reading.clone(),
            depth: 0,
            finding: Finding::Skipped,
        };

        let mut waiting = vec![own];
        // Only the user's own reading, which comes first, has its file loaded already.
        let mut own_file = Some(loaded);
        while let Some(mut candidate) = waiting.pop() {
            candidate.finding = match own_file.take() {
                Some(loaded) => candidates.check(loaded, &candidate.reading, notice)?,
                None => candidates.try_answer(&candidate)?,
            };
            let position = candidates.all.len();
            // Push in reverse, so that the first successor is tried next.
            waiting.extend(candidate.successors(position).into_iter().rev());
            candidates.all.push(candidate);
        }
        Ok(candidates)
    }

    /// Returns a candidate's history with its verdict. Only the first candidate's was kept, so any
    /// other is checked again.
    pub fn take_checked(&mut self, position: usize) -> anyhow::Result<Checked> {
        let reading = &self.all[position].reading;
        let case = match self.first.take() {
            Some((first, checked)) if first == position => return Ok(checked),
            _ => load(FilePrompt::new(self.subject, reading))?,
        };
        let mut budget = Budget::new(reading.time());
        // `check_proved` relies only on the order that the file's times prove, not on a guess for
        // equal times.
        ties::check_proved(case, reading, &mut budget, &EarlyNotice::none())
    }

    /// Loads and checks a candidate other than the user's own, if the limits allow it.
    fn try_answer(&mut self, candidate: &Candidate) -> anyhow::Result<Finding> {
        if self.is_needless(candidate) {
            return Ok(Finding::Skipped);
        }
        let casts_doubt = candidate.answer.casts_doubt();
        let depth_max = if casts_doubt {
            DOUBT_DEPTH_MAX
        } else {
            DEPTH_MAX
        };
        if candidate.depth > depth_max {
            let limit = format!("at most {depth_max} answers are combined");
            return Ok(Finding::Undecided(limit));
        }
        if !self.budget.take_reading() {
            return Ok(Finding::Undecided(
                self.budget.describe_end().unwrap_or_default(),
            ));
        }

        let mut reading = candidate.reading.clone();
        // Reuse the events of the first candidate if possible, to avoid reading the file again.
        let same_events = self.first.as_ref().and_then(|(position, first)| {
            registers::reinterpret(&first.case, &self.all[*position].reading, &reading)
        });
        let loaded = same_events.map_or_else(|| load(FilePrompt::new(self.subject, &reading)), Ok);
        if casts_doubt {
            reading.timeout = Some(Time(reading.time().min(DOUBT_TIMEOUT)));
        }

        match self.check(loaded, &reading, &EarlyNotice::none()) {
            Err(error) if is_usage(&error) => Ok(Finding::Misfit(error)),
            Err(error) => match reading_limit(&error) {
                Some(ended) => Ok(Finding::Undecided(ended.to_string())),
                None => Err(error),
            },
            finding => finding,
        }
    }

    /// Checks a loaded file, and keeps the whole result if it is the first.
    fn check(
        &mut self,
        loaded: anyhow::Result<InputFile>,
        reading: &Reading,
        notice: &EarlyNotice,
    ) -> anyhow::Result<Finding> {
        let case = match loaded {
            Ok(case) => case,
            // The error may be `Unclear`: a question without whose answer the file cannot be
            // loaded.
            Err(error) => return error.downcast().map(Finding::Asks),
        };

        let checked = ties::check_proved(case, reading, &mut self.budget, notice)?;
        let summary = Summary {
            verdict: checked.verdict(),
            reason: checked.report.reason.clone(),
            reach: reach_of(&checked),
            questions: questions::of_checked(&checked, reading),
        };
        self.first.get_or_insert((self.all.len(), checked));
        Ok(Finding::Checked(summary))
    }

    /// Returns whether the candidate can be skipped: enough other answers to its question were
    /// tried, and one of them changed the verdict.
    fn is_needless(&self, candidate: &Candidate) -> bool {
        let asker = candidate.origin.map(|(position, _)| &self.all[position]);
        // The candidate that raised the question has the verdict of the usual answer.
        let Some(Finding::Checked(usual)) = asker.map(|it| &it.finding) else {
            return false;
        };

        let earlier = || self.all.iter().filter(|it| it.origin == candidate.origin);
        let differs = |other: &Candidate| match &other.finding {
            Finding::Checked(summary) => summary.verdict != usual.verdict,
            _ => false,
        };
        let is_slow = self.budget.begun.elapsed() > SLOW_TIME;
        (earlier().count() >= ANSWERS_SHOWN || is_slow) && earlier().any(differs)
    }
}

impl Candidate {
    /// Returns the candidates that answer this one's questions, in the order in which they are
    /// tried.
    fn successors(&self, position: usize) -> Vec<Candidate> {
        let successor = |question: usize, earlier: &Answer, answer: &Answer| Candidate {
            origin: Some((position, question)),
            answer: answer.clone(),
            reading: self.reading.with(earlier).with(answer),
            // Count one for `answer`. After a verdict, count one more for all the usual answers in
            // `earlier`.
            depth: self.depth + 1 + usize::from(self.has_verdict()),
            finding: Finding::Skipped,
        };

        match &self.finding {
            Finding::Asks(Unclear { question, .. }) => {
                // If the same question comes back, the answer changed nothing. Stop, or it would be
                // asked forever.
                if question.answers.contains(&self.answer) {
                    return Vec::new();
                }
                let answers = question.answers.iter();
                answers
                    .map(|it| successor(0, &Answer::default(), it))
                    .collect()
            }
            // As in the tree at the top of this file: each answer comes with the usual answers to
            // the earlier questions, and its candidate raises only the later questions again.
            Finding::Checked(Summary { questions, .. }) => {
                let mut successors = Vec::new();
                // Begin with the last question, whose candidates raise no later ones.
                for (number, question) in questions.iter().enumerate().rev() {
                    let usual = questions[..number].iter().flat_map(|it| it.answers.first());
                    let earlier = usual.fold(Answer::default(), Answer::and);
                    // Skip the usual answer, which this candidate has covered. Also skip an answer
                    // whose flags this reading already has, since it evidently changed nothing.
                    let others = question.answers.iter().skip(1);
                    let others = others.filter(|it| !self.reading.has_words(it));
                    successors.extend(others.map(|it| successor(number, &earlier, it)));
                }
                successors
            }
            Finding::Undecided(_) | Finding::Skipped | Finding::Misfit(_) => Vec::new(),
        }
    }

    fn has_verdict(&self) -> bool {
        matches!(self.finding, Finding::Checked(_))
    }
}

/// Returns the limit on time or memory that stopped the parsing of a file, if that is the error.
pub fn reading_limit(error: &anyhow::Error) -> Option<LimitReached> {
    match error.downcast_ref() {
        Some(HistoryError::Ended { ended, .. }) => Some(*ended),
        _ => None,
    }
}

/// Returns the `reach` of a `Summary`, or `None` if no counterexample names a last event.
fn reach_of(checked: &Checked) -> Option<i64> {
    let (witness, _) = checked.judged.as_ref()?.witness.as_ref()?;
    let last = WitnessFields::of(witness).end_of_prefix()?;
    // Each operation has two events: its invocation and its completion.
    Some(last as i64 - 2 * checked.report.operations as i64)
}
