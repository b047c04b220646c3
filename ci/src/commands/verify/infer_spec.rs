//! Infers the specification of a parsed history for `verify`, if no flag names one.
//!
//! The result is a `Judge`, usually a `Checker` of histories. `Checker::Order` checks that an
//! object is linearizable, and `Checker::Drained` that an unordered queue delivers each element
//! exactly once.
//!
//! If the file is ambiguous, a function fails with a *question* for the user. Each possible
//! `Answer` is some flags (each a `Choice`), such as `--spec queue`. A `FilePrompt` has the file
//! and the user's flags (`reading`), and builds such errors.
//!
//! | module | holds |
//! |---|---|
//! | `before` | changes to the events that come before the inference |
//! | `guesses` | the error for operations that no specification has |
//! | `after` | changes that fit the operations to the chosen checker |

mod after;
mod before;
mod guesses;

use std::collections::BTreeSet;

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_checker::total_queue::Delivery;
use tribunal_histories::formats::Format;
use tribunal_histories::formats::workload::CHOICES;
use tribunal_histories::{Answer, Choice, History, Value};
use tribunal_terminal::output::joined;
use tribunal_workload::Judge;

pub use self::after::adapt_operations;
pub use self::before::{ask_about_size, order_events, unify_numbers};
use self::guesses::no_spec_error;
use super::load::FilePrompt;

/// Returns whether the file comes from another tool. Such a file has no header of ours that names a
/// known workload, so the workload is guessed, and `because` holds the reason for the guess.
pub(super) fn is_foreign(history: &History) -> bool {
    history.because.is_some()
}

/// Returns a question whose answers are only suggestions, because the right one may be missing. So
/// `verify` cannot settle it by trying them all.
fn ask_open_ended(prompt: &FilePrompt, text: &str, answers: Vec<Answer>) -> anyhow::Error {
    let mut unclear = prompt.ask(text, answers);
    unclear.question.is_open_ended = true;
    unclear.into()
}

/// Chooses the checker of a history, from its header or else from its operations.
pub fn infer_judge(history: &mut History, prompt: &FilePrompt) -> anyhow::Result<Judge> {
    // Try the name in the header: as a workload of `run`, as a specification, or as one of
    // `CHOICES`, the guessed workloads that may fit several specifications.
    let workload = &*history.header.workload.clone();
    let mut entries = tribunal_workload::all().into_iter();
    if let Some(entry) = entries.find(|entry| entry.name == workload) {
        return Ok(entry.judge);
    }
    let spec = Spec::of_workload(workload).map(Checker::Order);
    let by_name = |name: &str| Checker::SPECS.iter().copied().find(|it| it.name() == name);
    if let Some(judge) = spec.or_else(|| by_name(workload)) {
        return Ok(Judge::History(judge));
    }
    if let Some(choice) = CHOICES.iter().find(|choice| choice.workload == workload) {
        let answers = choice.answers();
        return match by_name(choice.specs[0]) {
            Some(only) if answers.len() == 1 => Ok(Judge::History(only)),
            _ => Err(prompt.ask(choice.question, answers).into()),
        };
    }
    judge_by_operations(history, prompt)
}

/// Chooses the specification that has all the history's operations. Asks if there are several, or
/// none.
fn judge_by_operations(history: &mut History, prompt: &FilePrompt) -> anyhow::Result<Judge> {
    let functions: BTreeSet<String> = history.client_events().map(|it| it.f.clone()).collect();
    let names = joined(&functions, ", ");
    let values = || history.client_events().map(|it| &it.value);
    // A lock may return a fencing token, which is a number. Locks have no other numeric values.
    let has_tokens = values().any(|it| matches!(it, Value::Int(_)));
    let fits = |checker: &&Checker| match checker {
        _ if functions.is_empty() => false,
        // Only some locks give out tokens, and a semaphore never does.
        Checker::Order(Spec::FencedLock | Spec::Lease) if !has_tokens => false,
        Checker::Order(Spec::Semaphore) if has_tokens => false,
        // With enough permits, a semaphore explains any lock. So consider it only if `--initial`
        // gives its number of permits.
        Checker::Order(Spec::Semaphore) if prompt.reading.initial.is_none() => false,
        Checker::Order(spec) => functions.iter().all(|f| spec.allows(f)),
        Checker::Drained => functions.iter().all(|f| f == "enqueue" || f == "dequeue"),
        _ => false,
    };

    let has_no_lists = !values().any(|it| matches!(it, Value::List(_)));
    let counter = Checker::Order(Spec::Counter);
    // `add` and `read` fit both a set and a counter, and the reads of a set return lists. With
    // final reads, a counter may need to be right only in the end. So choose the counter here, and
    // let `questions` ask about that if it is invalid. Without final reads, the user is asked below
    // to choose among all specifications that fit.
    if has_no_lists && fits(&&counter) && !history.final_reads().is_empty() {
        return Ok(Judge::History(counter));
    }
    match Checker::SPECS.iter().filter(fits).collect::<Vec<_>>()[..] {
        [] => Err(no_spec_error(history, &functions, prompt)),
        [only] => {
            // No header has named a known workload, so the file counts as foreign from here on.
            let because = format!("its operations are {names}");
            history.because.get_or_insert(because);
            Ok(Judge::History(*only))
        }
        ref several => {
            let question = format!(
                "several specifications have these operations ({names}); which one is meant?"
            );
            let answers = several.iter().map(|it| Choice::Spec(it.name().to_owned()));
            Err(prompt.ask(&question, answers).into())
        }
    }
}

/// Allows repeated deliveries in a Jepsen queue history, as Jepsen's `total-queue` does. A file
/// with our own header is not from Jepsen.
pub fn allow_repeats_for_jepsen(judge: Judge, history: &History, format: Format) -> Judge {
    if judge != Judge::History(Checker::Drained) || !is_foreign(history) {
        return judge;
    }

    let is_jepsens = matches!(format, Format::Edn | Format::Knossos | Format::JepsenLog)
        || history.client_events().any(|it| it.f == "drain");
    if is_jepsens {
        return Judge::History(Checker::Delivered(Delivery::AtLeastOnce));
    }
    judge
}

/// Asks which field names the client, if the checker needs clients and no field is known to name
/// them.
pub fn ask_clients(judge: Judge, history: &History, prompt: &FilePrompt) -> anyhow::Result<()> {
    let (checker, fields) = match (judge, &history.may_be_clients) {
        (Judge::History(checker), Some(fields)) if checker.goes_by_clients() => (checker, fields),
        _ => return Ok(()),
    };
    let name = checker.name();
    let why =
        format!("{name} needs the client of each operation, and no field is known to name it");
    if fields.is_empty() {
        refuse!("{}: {why}; call it `client`", prompt.path().display());
    }
    // `fields` are the unknown fields that may name the client. Some may name the key instead, so
    // offer that too. Take only a few of each, to keep the question short.
    let clients = fields.iter().take(4).map(|name| (name, "client"));
    let keys = fields.iter();
    let keys = keys.filter(|name| history.may_be_keys.contains(name));
    let all = clients.chain(keys.take(4).map(|name| (name, "key")));
    let answers = all.map(|(name, what)| Choice::field(name, what));
    Err(prompt
        .ask(&format!("{why}; which one does?"), answers)
        .into())
}
