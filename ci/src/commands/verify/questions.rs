//! Finds the *questions* that a history leaves open although `verify` could check it.
//!
//! Say that another tool's log has a read of nil, and is invalid. The nil may mean that the key was
//! empty, or only that the result is unknown. So there is a question with two *answers*, which are
//! flags: `--nil initial` and `--nil unknown`. The verdict so far has assumed the first answer.
//! `verify` tries the others too, and asks the user only if the verdicts differ.
//!
//! A `Reading` holds the flags with which the history was checked. A question is not raised if one
//! of those flags has already answered it.
//! An `InputFile` is the loaded history.

use std::time::Duration;

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::{Choice, Format, History, Kind, Nil, Question, Value};
use tribunal_terminal::exit::Conclusion;
use tribunal_workload::Judge;

use super::check::Checked;
use super::infer_spec::is_foreign;
use super::initial_values;
use super::load::InputFile;
use super::reading::Reading;

/// The pause before reads that marks them as final. Maelstrom waits 10 s; a gap of less than half
/// of that is put down to a slow client.
const FINAL_PAUSE: Duration = Duration::from_secs(5);

/// Returns all questions on which the verdict of `checked` may depend.
pub fn of_checked(checked: &Checked, reading: &Reading) -> Vec<Question> {
    let mut questions = Vec::new();
    // The check itself may have raised a question, about the order of calls with equal times.
    if let Some(mut question) = checked.question.clone() {
        // This question may list only one answer, because the other has no flag: that the times are
        // rounded. `verify` then has no verdicts to compare. It asks the user anyway if the
        // question is *open-ended*, which says that the list is incomplete.
        question.is_open_ended |= question.answers.len() < 2;
        questions.push(question);
    }

    if let Judge::History(checker) = checked.case.judge
        && checked.report.verdict != Conclusion::Unknown
    {
        let is_valid = checked.report.verdict == Conclusion::Valid;
        questions.extend(open_questions(&checked.case, checker, is_valid, reading));
    }
    questions
}

/// Returns the questions whose answers may change the verdict of a built-in checker.
pub fn open_questions(
    input: &InputFile,
    checker: Checker,
    is_valid: bool,
    reading: &Reading,
) -> Vec<Question> {
    let history = &input.history;
    let mut questions = Vec::new();

    // These questions can only excuse a violation, and their order matters. When `verify` tries an
    // answer, it also passes the first answer of each earlier question. With initial values first,
    // `--spec converging-set` would come with an `--initial`, which that checker refuses.
    if !is_valid {
        questions.extend(about_convergence(history, checker, reading));
        if !has_fixed_meanings(input, reading) {
            questions.extend(about_nil(input, checker, reading));
            questions.extend(about_initial_values(input, checker, reading));
        }
    }
    questions.extend(about_request_ids(history));
    questions.extend(about_offsets(history, checker));

    // The file's parser adds questions about whatever it had to guess. It may limit each to valid
    // or to invalid histories.
    let applies = |it: &&Question| it.if_valid.is_none_or(|it| it == is_valid);
    questions.extend(history.asked().iter().filter(applies).cloned());
    questions
}

fn checks_one_of(checker: Checker, specs: &[Spec]) -> bool {
    specs.iter().any(|it| checker == Checker::Order(*it))
}

/// Asks whether a set or a counter is *converging*: it must be right only in its final reads.
fn about_convergence(history: &History, checker: Checker, reading: &Reading) -> Option<Question> {
    let may_converge =
        reading.spec.is_none() && checks_one_of(checker, &[Spec::Counter, Spec::Set]);
    if !may_converge || !has_final_reads(history) {
        return None;
    }
    let topic = "whether every read must be up to date, or only the final ones";
    let answers = ["", "converging-"].map(|it| Choice::Spec(format!("{it}{}", checker.name())));
    Some(Question::new(topic, answers))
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
    let is_foreign_set = is_foreign(history) && history.header.workload == Spec::Set.name();
    let has_unmarked_final_reads = is_foreign_set && pause >= Some(FINAL_PAUSE);

    !history.final_reads().is_empty() || has_unmarked_final_reads
}

/// Returns whether the meanings of nil and of unwritten keys are known. Our own header defines
/// them, and so do some formats. A user who names a format with `--from` gets its usual meanings.
fn has_fixed_meanings(input: &InputFile, reading: &Reading) -> bool {
    let has_our_header = !is_foreign(&input.history);
    let formats_with_fixed_meanings = [Format::PorcupineKv, Format::Plume, Format::Dbcop];
    has_our_header
        || formats_with_fixed_meanings.contains(&input.subject.format())
        || reading.from.is_some()
}

fn about_nil(input: &InputFile, checker: Checker, reading: &Reading) -> Option<Question> {
    use Spec::{CasRegister, Counter, Kv, Register};

    let reads_single_values = checks_one_of(checker, &[Register, CasRegister, Kv, Counter]);
    if reading.nil.is_some() || !reads_single_values || !has_unclear_nil(input) {
        return None;
    }
    let topic = "whether a read of nil found an empty key (initial), or says nothing of the \
                 value, as in Knossos (unknown)";
    Some(Question::new(
        topic,
        [Nil::Initial, Nil::Unknown].map(Choice::Nil),
    ))
}

/// Returns whether a read returned nil, and the file does not say what that means.
fn has_unclear_nil(input: &InputFile) -> bool {
    let history = &input.history;
    // Some files have an explicit way to say that a read found nothing, such as `404`.
    let marks_empty_reads = history.says_nothing;
    if history.header.nil != Nil::Initial || marks_empty_reads {
        return false;
    }
    input.has_answer(|f, value| *value == Value::Null && matches!(f, "read" | "get"))
}

fn about_initial_values(
    input: &InputFile,
    checker: Checker,
    reading: &Reading,
) -> Option<Question> {
    // Of a long, invalid log, `verify` may check only a `part` again: the keys that failed. The
    // whole log may have shown their initial values.
    let is_known_from_whole_log = input.part.as_ref().is_some_and(|it| it.is_initial_known);
    let is_known = reading.initial.is_some() || is_known_from_whole_log;
    if is_known || matches!(checker, Checker::Converging(_)) {
        return None;
    }
    initial_values::ask_for_values(input, checker)
}

/// Asks whether the store deduplicates requests by their ids, if the file has such ids. The parser
/// has assumed so, and has merged each request with its retries.
fn about_request_ids(history: &History) -> Option<Question> {
    let id_field = history.request.as_ref()?;
    let topic = "whether a request and its retries take effect once, since the store knows their id \
                 again (request_id), or each of them (none)";
    Some(about_field(id_field, topic, ["request_id", "none"]))
}

/// Asks whether the numbers that the appends to a log returned are offsets. The parser has ignored
/// them.
fn about_offsets(history: &History, checker: Checker) -> Option<Question> {
    let number_field = history.numbers.as_ref()?;
    if checker != Checker::Order(Spec::Log) {
        return None;
    }
    let topic = "whether the numbers that appends returned are offsets, or say nothing (none)";
    Some(about_field(number_field, topic, ["none", "offset"]))
}

fn about_field(name: &str, topic: &str, meanings: [&str; 2]) -> Question {
    let answers = meanings.map(|meaning| Choice::field(name, meaning));
    Question::new(topic, answers)
}
