//! Finds the *questions* that a history leaves open although `verify` could check it.
//!
//! Say that another tool's log has a read of nil, and is invalid. The nil may mean that the key was
//! empty, or only that the result is unknown. So there is a question with two *answers*, which are
//! flags: `--nil initial` and `--nil unknown`. The verdict so far has assumed the first answer.
//! `verify` tries the others too, and asks the user only if the verdicts differ.
//!
//! A `Reading` holds the flags with which the history was checked. A question is not raised if one
//! of those flags has already answered it.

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

/// Returns all questions on which the verdict of `checked` may depend.
pub fn of_checked(checked: &Checked, reading: &Reading) -> Vec<Question> {
    let mut questions = Vec::new();
    // The check itself may have raised a question, about the order of calls with equal times.
    if let Some(mut question) = checked.question.clone() {
        // One possible answer, that the times are rounded, has no flag and so is not listed. If
        // that leaves a single answer, `verify` has no verdicts to compare. An *open-ended*
        // question makes it ask the user anyway.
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

/// Returns the questions whose answers may change the verdict of a built-in checker. In order, they
/// are about:
///
/// 1. which reads of a set or a counter must be right;
/// 2. the meaning of nil, and the keys' initial values;
/// 3. the meaning of a field with request ids, or with numbers that appends returned;
/// 4. whatever the file's reader had to guess.
///
/// The first two can only excuse a violation, so a valid history does not raise them.
pub fn open_questions(
    case: &InputFile,
    checker: Checker,
    is_valid: bool,
    reading: &Reading,
) -> Vec<Question> {
    use Spec::{CasRegister, Counter, Kv, Log, Register, Set};
    let (history, mut questions) = (&case.history, Vec::new());
    let is_one_of = |specs: &[Spec]| specs.iter().any(|it| checker == Checker::Order(*it));

    // A *converging* set or counter must be right only in its final reads.
    //
    // This question must come first. When `verify` tries an answer, it also passes the first answer
    // of each earlier question. After the question about initial values, `--spec converging-set`
    // would thus come with an `--initial`, which that checker refuses.
    let may_converge = reading.spec.is_none() && is_one_of(&[Counter, Set]);
    if !is_valid && may_converge && has_final_reads(history) {
        let topic = "whether every read must be up to date, or only the final ones";
        let answers = ["", "converging-"].map(|it| Choice::Spec(format!("{it}{}", checker.name())));
        questions.push(Question::new(topic, answers));
    }

    // Our own header defines what values mean, and so do some formats. `because` explains a guessed
    // workload, so it is set only for a file without that header.
    let has_header = history.because.is_none();
    let formats_with_fixed_meanings = [Format::PorcupineKv, Format::Plume, Format::Dbcop];
    let has_fixed_meanings =
        has_header || formats_with_fixed_meanings.contains(&case.subject.format());
    // A user who names the format with `--from` gets that format's usual meanings.
    let has_named_format = reading.from.is_some();
    if !is_valid && !has_fixed_meanings && !has_named_format {
        let reads_single_values = is_one_of(&[Register, CasRegister, Kv, Counter]);
        if reading.nil.is_none() && reads_single_values && has_unclear_nil(case) {
            let topic = "whether a read of nil found an empty key (initial), or says nothing of the \
                         value, as in Knossos (unknown)";
            questions.push(Question::new(
                topic,
                [Nil::Initial, Nil::Unknown].map(Choice::Nil),
            ));
        }

        // If `case` is only a `part` of a long log, the whole log may have settled this.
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
    // The file has a field with the ids of requests, and so its retries were counted only once.
    if let Some(id_field) = &history.request {
        let topic = "whether a request and its retries take effect once, since the store knows their id \
                     again (request_id), or each of them (none)";
        ask_meaning(id_field, topic, ["request_id", "none"]);
    }
    // The file has a field with the numbers that appends returned, and these were not checked.
    if let Some(number_field) = history.numbers.as_ref().filter(|_| is_one_of(&[Log])) {
        let topic = "whether the numbers that appends returned are offsets, or say nothing (none)";
        ask_meaning(number_field, topic, ["none", "offset"]);
    }

    // The reader may limit a question to valid or to invalid histories, with `if_valid`.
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
    let is_foreign_set = history.because.is_some() && history.header.workload == Spec::Set.name();
    let has_unmarked_final_reads = is_foreign_set && pause >= Some(FINAL_PAUSE);

    !history.final_reads().is_empty() || has_unmarked_final_reads
}

/// Returns whether a read returned nil, and the file does not say what that means.
fn has_unclear_nil(case: &InputFile) -> bool {
    let history = &case.history;
    // Some files have an explicit way to say that a read found nothing, such as `404`.
    let marks_empty_reads = history.says_nothing;
    if history.header.nil != Nil::Initial || marks_empty_reads {
        return false;
    }
    case.has_answer(|f, value| *value == Value::Null && matches!(f, "read" | "get"))
}
