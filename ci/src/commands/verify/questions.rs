//! The questions that a history leaves open although it can be checked, such as what a read of nil
//! means. The verdict assumes the first answer to each, and `verify` tries the others too.

use std::time::Duration;

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::{Choice, Format, History, Kind, Nil, Question, Value};
use tribunal_terminal::exit::Conclusion;
use tribunal_workload::Judge;

use super::check::Checked;
use super::initial_values;
use super::load::InputFile;
use super::reading::Reading;

/// The pause before reads that marks them as final. Maelstrom waits 10 s; a gap of less than half
/// of that is put down to a slow client.
const FINAL_PAUSE: Duration = Duration::from_secs(5);

/// Returns the questions on which a built-in checker's verdict may depend, and the question about
/// the order of equal times.
pub fn of_checked(checked: &Checked, reading: &Reading) -> Vec<Question> {
    let mut questions = Vec::from_iter(checked.question.clone());
    // One question lists only one answer: whether times are exact or rounded, for which no flag
    // says "rounded". A single answer cannot settle a question, so mark it as open-ended.
    for question in &mut questions {
        question.is_open_ended |= question.answers.len() < 2;
    }

    if let Judge::History(checker) = checked.case.judge
        && checked.report.verdict != Conclusion::Unknown
    {
        let is_valid = checked.report.verdict == Conclusion::Valid;
        questions.extend(open_questions(&checked.case, checker, is_valid, reading));
    }
    questions
}

/// Returns the questions whose answers may change this verdict.
pub fn open_questions(
    case: &InputFile,
    checker: Checker,
    is_valid: bool,
    reading: &Reading,
) -> Vec<Question> {
    use Spec::{CasRegister, Counter, Kv, Log, Register, Set};
    let (history, mut questions) = (&case.history, Vec::new());
    let is_one_of = |specs: &[Spec]| specs.iter().any(|it| checker == Checker::Order(*it));
    // A *converging* set or counter must be right only in its final reads. This question comes
    // first, because each question is combined with the answers to the earlier ones, and a
    // converging object takes no answers about initial values.
    let may_converge = reading.spec.is_none() && is_one_of(&[Counter, Set]);
    if !is_valid && may_converge && has_final_reads(history) {
        let topic = "whether every read must be up to date, or only the final ones";
        let answers = ["", "converging-"].map(|it| Choice::Spec(format!("{it}{}", checker.name())));
        questions.push(Question::new(topic, answers));
    }
    // A header defines what values mean, and so do some formats. `because` is set only for a file
    // without a header.
    let say_it = [Format::PorcupineKv, Format::Plume, Format::Dbcop];
    let is_foreign = history.because.is_some() && !say_it.contains(&case.subject.format());
    // `from` is set if the user named the format.
    if !is_valid && is_foreign && reading.from.is_none() {
        let is_register = is_one_of(&[Register, CasRegister, Kv, Counter]);
        if reading.nil.is_none() && is_register && has_unclear_nil(case) {
            let topic = "whether a read of nil found an empty key (initial), or says nothing of the \
                         value, as in Knossos (unknown)";
            questions.push(Question::new(
                topic,
                [Nil::Initial, Nil::Unknown].map(Choice::Nil),
            ));
        }

        let is_initial_known =
            reading.initial.is_some() || case.part.as_ref().is_some_and(|it| it.is_initial_known);
        if !is_initial_known && !matches!(checker, Checker::Converging(_)) {
            questions.extend(initial_values::ask_for_values(case, checker));
        }
    }
    let mut ask_meaning = |name: &str, topic: &str, meanings: [&str; 2]| {
        let answers = meanings.map(|meaning| Choice::field(name, meaning));
        questions.push(Question::new(topic, answers));
    };
    // `request` names the field with the ids of requests, if retries were counted once because of
    // it.
    if let Some(name) = &history.request {
        let topic = "whether a request and its retries take effect once, since the store knows their id \
                     again (request_id), or each of them (none)";
        ask_meaning(name, topic, ["request_id", "none"]);
    }
    // `numbers` names the field with the numbers that appends returned, if they were not checked.
    if let Some(name) = history.numbers.as_ref().filter(|_| is_one_of(&[Log])) {
        let topic = "whether the numbers that appends returned are offsets, or say nothing (none)";
        ask_meaning(name, topic, ["none", "offset"]);
    }
    let applies = |it: &&Question| it.if_valid.is_none_or(|it| it == is_valid);
    questions.extend(history.asked().iter().filter(applies).cloned());
    questions
}

/// Returns whether the history has final reads. Jepsen's tests of sets mark none, but pause before
/// them.
fn has_final_reads(history: &History) -> bool {
    let last_time = |kind, f: &str| {
        let mut events = history.events.iter();
        Some(events.rfind(|it| it.kind == kind && it.f == f)?.time)
    };
    let pause = last_time(Kind::Invoke, "read")
        .zip(last_time(Kind::Ok, "add"))
        .map(|(read, add)| Duration::from_nanos(read.saturating_sub(add)));
    let is_set = history.because.is_some() && history.header.workload == Spec::Set.name();

    !history.final_reads().is_empty() || is_set && pause >= Some(FINAL_PAUSE)
}

/// Returns whether a read returned nil, and the file does not say what that means.
fn has_unclear_nil(case: &InputFile) -> bool {
    let history = &case.history;
    // `says_nothing` is true if the file has an explicit way to say that a read found nothing, such
    // as `404`.
    if history.header.nil != Nil::Initial || history.says_nothing {
        return false;
    }
    case.has_answer(|f, value| *value == Value::Null && matches!(f, "read" | "get"))
}
