//! Histories whose times leave the order of some calls open.
//!
//! Such a file is read with more order than it proves, so that each session stays whole. The checker of
//! linearizability takes that guess back by itself. For any other, only *valid* is a verdict in the guess, and
//! only *invalid* in the proved order. If they disagree, every possible order is tried, as long as these are
//! few.
//!
//! So a log with equal times is read at least twice, unless it is valid in the first order that is tried.

use std::time::Duration;

use tribunal_checker::checkers::Checker;
use tribunal_checker::consistency::Property;
use tribunal_checker::transactions::level::ExtraOrder;
use tribunal_histories::Choice;
use tribunal_histories::formats::Ties;
use tribunal_terminal::exit::Conclusion::{Invalid, Unknown, Valid};
use tribunal_terminal::units::Time;
use tribunal_workload::Judge;

use super::broken_keys;
use super::candidates::Budget;
use super::check::{Checked, check, check_guessed};
use super::load::{FilePrompt, InputFile, load};
use super::notice::EarlyNotice;
use super::reading::Reading;

/// Enough for six ticks in which two sessions take a turn.
const GUESSES_MAX: usize = 64;

/// The time for a better counterexample, once the verdict is known.
const COUNTEREXAMPLE_TIME: Duration = Duration::from_secs(10);

const ASSUMES_ORDER: &str =
    "no order of the calls with equal times fits; the counterexample assumes one of them";

const KEYS_UNDECIDED: &str = "each key fits, but the search for one order of all keys has given up: too many \
                              calls have equal times, and each client must keep the order of its own";

/// Whether a violation may rest on an order that the file does not prove.
pub fn is_guessed(case: &InputFile) -> bool {
    let open = &case.history.open_order;
    open.is_guessed && (needs_times(case.judge) || open.about_sessions.is_some())
}

fn needs_times(judge: Judge) -> bool {
    use Property::{KAtomicity, Regular, Safe};

    match judge {
        Judge::History(Checker::Level(level)) => level.keeps_to == ExtraOrder::Time,
        Judge::History(Checker::Weaker { property, .. }) => {
            matches!(property, KAtomicity | Regular | Safe)
        }
        _ => true,
    }
}

/// Checks a history by the order that it proves.
pub fn check_proved(
    case: InputFile,
    reading: &Reading,
    budget: &mut Budget,
    notice: &EarlyNotice,
) -> anyhow::Result<Checked> {
    if !is_guessed(&case) {
        return check(case, reading, notice);
    }

    let guessed = check_guessed(case, reading, notice)?;
    let mut readings = FurtherReadings { reading, budget };
    match (guessed.verdict(), guessed.ties) {
        (Invalid, Some(ties)) => readings.explain_violation(guessed, ties.blamed_process),
        (Invalid, None) => readings.confirm_violation(guessed),
        (Valid, Some(ties)) if ties.is_guess_right != Some(true) => {
            readings.confirm_order(guessed, ties.do_keys_agree)
        }
        (Valid | Unknown, _) => Ok(guessed),
    }
}

struct FurtherReadings<'a> {
    reading: &'a Reading,
    budget: &'a mut Budget,
}

/// The result of trying all orders.
enum AllOrders {
    OneFits,
    NoneFits,
    TooMany,
    /// A limit has ended the search for one that fits.
    Undecided,
}

impl FurtherReadings<'_> {
    /// The violation is certain, if clients are sessions. A reading with less order tells it as a story.
    fn explain_violation(
        &mut self,
        mut guessed: Checked,
        blamed_process: Option<u64>,
    ) -> anyhow::Result<Checked> {
        let clients = &guessed.case.history.clients;
        let client = blamed_process.map(|it| clients.get(&it).cloned().unwrap_or(it.to_string()));
        let brief = Reading {
            timeout: Some(Time(self.reading.time().min(COUNTEREXAMPLE_TIME))),
            ..self.reading.clone()
        };

        if let Some(proved) = broken_keys::explain(&guessed, blamed_process, &brief)? {
            return Ok(proved);
        }

        let prompt = FilePrompt::new(&guessed.case.subject, self.reading);
        let case = load(prompt.with_ties(Ties::Proved, client))?;
        let proved = check(case, &brief, &EarlyNotice::none())?;
        if proved.verdict() == Invalid {
            return Ok(proved);
        }

        guessed.question = proved.case.history.open_order.about_sessions;
        Ok(guessed)
    }

    /// The guess is refuted, and the checker knows no other order.
    fn confirm_violation(&mut self, mut guessed: Checked) -> anyhow::Result<Checked> {
        let mut proved = self.check_with(&guessed, Ties::Proved)?;
        if proved.verdict() != Valid {
            return Ok(proved);
        }

        let open = proved.case.history.open_order.clone();
        // A checker that ignores times has failed in every guess.
        let orders = match needs_times(guessed.case.judge) {
            true => self.try_all_orders(&proved)?,
            false => AllOrders::NoneFits,
        };
        match orders {
            AllOrders::OneFits => {
                ask_about_lines(&mut proved);
                Ok(proved)
            }
            AllOrders::NoneFits => {
                guessed.report.warn(ASSUMES_ORDER);
                guessed.question = open.about_sessions;
                Ok(guessed)
            }
            AllOrders::TooMany | AllOrders::Undecided => {
                proved.make_unknown(self.describe_unchecked(&guessed));
                Ok(proved)
            }
        }
    }

    /// Each key has an order, but not the guessed one. Two keys may then need two sessions to take their
    /// turns of one tick in opposite orders.
    fn confirm_order(
        &mut self,
        mut valid: Checked,
        do_keys_agree: Option<bool>,
    ) -> anyhow::Result<Checked> {
        match do_keys_agree {
            Some(true) => ask_about_lines(&mut valid),
            Some(false) => {
                let proved = self.load_with(&valid, Ties::Proved)?;
                let mut refuted = self.check_with(&valid, Ties::Candidate(0))?;
                refuted.report.warn(ASSUMES_ORDER);
                refuted.question = proved.history.open_order.about_sessions;
                return Ok(refuted);
            }
            None => {
                let mut reason = KEYS_UNDECIDED.to_owned();
                reason += &self.advise_on_ties(&valid.case);
                valid.make_unknown(reason);
            }
        }
        Ok(valid)
    }

    fn try_all_orders(&mut self, proved: &Checked) -> anyhow::Result<AllOrders> {
        let open = &proved.case.history.open_order;
        if open.tied_clients == 0 {
            return Ok(AllOrders::OneFits);
        }
        if open.guesses > GUESSES_MAX {
            return Ok(AllOrders::TooMany);
        }

        for number in 0..open.guesses {
            if !self.budget.take_reading() {
                return Ok(AllOrders::Undecided);
            }
            match self.check_with(proved, Ties::Candidate(number))?.verdict() {
                Valid => return Ok(AllOrders::OneFits),
                Invalid => {}
                Unknown => return Ok(AllOrders::Undecided),
            }
        }
        Ok(AllOrders::NoneFits)
    }

    fn load_with(&self, earlier: &Checked, ties: Ties) -> anyhow::Result<InputFile> {
        let prompt = FilePrompt::new(&earlier.case.subject, self.reading);
        load(prompt.with_ties(ties, None))
    }

    fn check_with(&self, earlier: &Checked, ties: Ties) -> anyhow::Result<Checked> {
        let case = self.load_with(earlier, ties)?;
        check(case, self.reading, &EarlyNotice::none())
    }

    fn describe_unchecked(&self, guessed: &Checked) -> String {
        format!(
            "it is valid if calls with equal times count as concurrent, but the order of these calls within each \
             client could not be checked: one guess fails, and {}{}",
            self.budget
                .describe_end()
                .unwrap_or("there are too many others".to_owned()),
            self.advise_on_ties(&guessed.case)
        )
    }

    /// The end of a reason: how to get a verdict although the ties are too many.
    fn advise_on_ties(&self, case: &InputFile) -> String {
        let mut advice = "; record finer times".to_owned();

        // Events that pair up by their client cannot do without it.
        let field = case.history.client_field();
        if let Some(field) = field.filter(|_| case.history.open_order.tied_clients > 0) {
            let without = self.reading.with(&Choice::field(field, "none").into());
            advice += &format!(
                ", or leave it out:\n  {}",
                without.to_command(&case.subject.files)
            );
        }
        advice
    }
}

/// A valid verdict has ignored the order of lines with equal times, which may be real.
fn ask_about_lines(valid: &mut Checked) {
    valid.question = valid.case.history.open_order.about_lines.clone();
    if let Some(question) = &mut valid.question {
        question.answers.reverse();
    }
}
