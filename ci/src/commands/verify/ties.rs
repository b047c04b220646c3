//! Checks a log in which equal times (*ties*) leave the order of some calls open.
//!
//! A *session* is a client that makes one call at a time. Take two sessions, with these times:
//!
//! ```text
//! a:  a1 from 1 to 5, then a2 from 5 to 9
//! b:  b1 from 2 to 5, then b2 from 5 to 8
//! ```
//!
//! In the clock's *tick* 5, each takes a *turn*: it ends one call and begins the next. The log
//! proves only that a1 precedes a2, and b1 precedes b2. No list of events says exactly that,
//! because it must put one turn first. So the log can be loaded in two ways:
//!
//! - In a *guessed* order, a's turn comes first, say. That also puts a1 before b2, which is more
//!   than the log proves. A valid verdict is certain, but a violation may be due to the guess.
//! - In the *proved* order, a2 and b2 move to new processes, so that all four calls overlap. That
//!   is less than the log proves. A violation is certain, but a valid verdict may have missed one.
//!
//! `verify` begins with a guessed order. Most checkers take the guess as fact. The linearizability
//! checker ignores it, and tries all orders of each key by itself. The result decides the next
//! step:
//!
//! | checker | result | next step |
//! |---|---|---|
//! | linearizability | invalid | `explain_violation` looks for a clearer counterexample |
//! | linearizability | each key is valid, but maybe not in the guessed order | `confirm_order` demands one order for all keys |
//! | any other | invalid | `confirm_violation` checks the proved order, and then every guess |
//! | any | any other | the verdict stands |
//!
//! A verdict may also rest on an assumption that only the user can confirm. It then gets a
//! `question`, whose other answers the caller tries. The loaded history offers two, in
//! `open_order`:
//!
//! - `about_sessions`: is each client really one session, or may several threads share its name?
//! - `about_lines`: did events with equal times happen in the order of their lines?
//!
//! The history in the proved order is the source of `about_sessions`. In the guessed order, a log
//! with separate lines for starts and ends is only sorted, and its sessions are not examined.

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

/// The maximum number of orders that are tried. It is enough for six clock ticks in which two
/// sessions each take a turn.
const GUESSES_MAX: usize = 64;

/// The time allowed for finding a better counterexample, once the verdict is known.
const COUNTEREXAMPLE_TIME: Duration = Duration::from_secs(10);

const ASSUMES_ORDER: &str =
    "no order of the calls with equal times fits; the counterexample assumes one of them";

const KEYS_UNDECIDED: &str = "each key fits, but the search for one order of all keys has given up: too many \
                              calls have equal times, and each client must keep the order of its own";

/// Returns whether a violation may depend on an order that the file does not prove.
pub fn is_guessed(case: &InputFile) -> bool {
    // A checker that ignores times does not mind which turn comes first. But it relies on sessions.
    // Every guess takes each client for one session, which is unproved if `about_sessions` is set.
    let open = &case.history.open_order;
    open.is_guessed && (needs_times(case.judge) || open.about_sessions.is_some())
}

/// Returns whether the checker depends on the real-time order of operations.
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

/// Checks a history, so that the verdict depends on no guessed order. `reading` holds the user's
/// flags, `budget` limits how often the log is loaded again, and `notice` announces a certain
/// violation at once.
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
    let mut reloader = Reloader { reading, budget };
    // `ties` has the findings of the linearizability checker, and is `None` for any other.
    match (guessed.verdict(), guessed.ties) {
        (Invalid, Some(found)) => reloader.explain_violation(guessed, found.blamed_process),
        (Invalid, None) => reloader.confirm_violation(guessed),
        (Valid, Some(found)) if found.is_guess_right != Some(true) => {
            reloader.confirm_order(guessed, found.do_keys_agree)
        }
        (Valid | Unknown, _) => Ok(guessed),
    }
}

/// Loads a history again with its ties in other orders.
struct Reloader<'a> {
    reading: &'a Reading,
    budget: &'a mut Budget,
}

/// The result of trying all orders.
enum AllOrders {
    OneFits,
    NoneFits,
    TooMany,
    /// A limit ended the search for an order that fits.
    Undecided,
}

impl Reloader<'_> {
    /// Looks for a clearer counterexample in the proved order. The violation is already certain,
    /// unless several threads share a client's name. `blamed_process` is the client whose own order
    /// of calls probably shows the violation.
    fn explain_violation(
        &mut self,
        mut guessed: Checked,
        blamed_process: Option<u64>,
    ) -> anyhow::Result<Checked> {
        let clients = &guessed.case.history.clients;
        let blamed_client =
            blamed_process.map(|it| clients.get(&it).cloned().unwrap_or(it.to_string()));
        let with_short_timeout = Reading {
            timeout: Some(Time(self.reading.time().min(COUNTEREXAMPLE_TIME))),
            ..self.reading.clone()
        };

        // In a long log, it is quicker to check only the invalid keys again.
        if let Some(proved) = broken_keys::explain(&guessed, blamed_process, &with_short_timeout)? {
            return Ok(proved);
        }

        // Let all tied calls overlap, except that the blamed client keeps its turns. That is safe
        // for one client: only two kept turns would need an order between them.
        let prompt = FilePrompt::new(&guessed.case.subject, self.reading);
        let case = load(prompt.with_ties(Ties::Proved, blamed_client))?;
        let proved = check(case, &with_short_timeout, &EarlyNotice::none())?;
        if proved.verdict() == Invalid {
            return Ok(proved);
        }

        // Only the order within sessions shows the violation. If it is in doubt that each client is
        // one session, the violation counts only once the user has confirmed that.
        guessed.question = proved.case.history.open_order.about_sessions;
        Ok(guessed)
    }

    /// Handles a violation in the guessed order from a checker that tried no other: checks the
    /// proved order, and then every possible one.
    fn confirm_violation(&mut self, mut guessed: Checked) -> anyhow::Result<Checked> {
        let mut proved = self.check_with(&guessed, Ties::Proved)?;
        if proved.verdict() != Valid {
            return Ok(proved);
        }

        let open = proved.case.history.open_order.clone();
        // For a checker that ignores times, all guesses are alike. The proved order was valid only
        // because it also gave up the sessions that are in doubt.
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

    /// Handles a history in which each key has a valid order, but maybe not the guessed one.
    ///
    /// Valid keys are not enough here, because a session's calls on different keys are ordered too.
    /// In the example at the top, one key may need a's turn to come first, and another key b's.
    /// `do_keys_agree` says if one order fits all keys, and is `None` if the checker gave up on
    /// that.
    fn confirm_order(
        &mut self,
        mut valid: Checked,
        do_keys_agree: Option<bool>,
    ) -> anyhow::Result<Checked> {
        match do_keys_agree {
            Some(true) => ask_about_lines(&mut valid),
            Some(false) => {
                // The keys have no common order, so every guess fails. The proved order supplies
                // the question, and the first guess a counterexample.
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

    /// Checks each possible guess in turn, until one is valid. `proved` is the valid result for the
    /// proved order.
    fn try_all_orders(&mut self, proved: &Checked) -> anyhow::Result<AllOrders> {
        let open = &proved.case.history.open_order;
        // If no session takes a turn in a tie, the proved order has left out nothing. Its valid
        // verdict is then final.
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

    /// Returns the reason for an unknown verdict, when not all guesses could be checked.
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

    /// Returns the end of a reason, which says how to get a verdict when there are too many ties.
    fn advise_on_ties(&self, case: &InputFile) -> String {
        let mut advice = "; record finer times".to_owned();

        // Without the field that names the clients, there are no sessions, and so no turns to
        // order. That helps only a log with one line for each call: other logs need the field to
        // pair starts with ends. In the guessed order, those logs count no `tied_clients`.
        if let Some(field) = case.history.client_field()
            && case.history.open_order.tied_clients > 0
        {
            let without = self.reading.with(&Choice::field(field, "none").into());
            advice += &format!(
                ", or leave it out:\n  {}",
                without.to_command(&case.subject.files)
            );
        }
        advice
    }
}

/// Adds a question to a valid verdict, if lines with equal times may be in their real order. The
/// verdict has allowed any order for these lines, and might be invalid in the order of the file.
fn ask_about_lines(valid: &mut Checked) {
    valid.question = valid.case.history.open_order.about_lines.clone();
    if let Some(question) = &mut valid.question {
        // A verdict's question begins with the answer that the verdict has assumed: here `--order
        // time`. `about_lines` begins with `--order file`.
        question.answers.reverse();
    }
}
