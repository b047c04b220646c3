//! The error for a history whose operations no specification has. For another tool's file, it
//! guesses what each unknown operation means, and suggests flags such as `--op load=read`.

use std::collections::{BTreeSet, HashMap};

use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_checker::Spec;
use tribunal_histories::{Answer, Choice, History, Operation, Value, objects};
use tribunal_terminal::exit::usage;
use tribunal_terminal::program;

use super::{ask_open_ended, is_foreign};
use crate::commands::verify::load::FilePrompt;

const MODEL_HINT: &str = "For operations of your own, write a model and pass it with --model";

/// `functions` are the names of the history's operations.
pub(super) fn no_spec_error(
    history: &History,
    functions: &BTreeSet<String>,
    prompt: &FilePrompt,
) -> anyhow::Error {
    let unknown: Vec<&String> = functions.iter().filter(|f| !objects::is_known(f)).collect();
    let first = unknown.first().filter(|_| is_foreign(history));
    let (Some(first), Ok(operations)) = (first, history.operations()) else {
        return usage(format!(
            "{}: there is no check for the workload `{}`; choose a specification with --spec (`{} list \
             specs` shows all), or, for transactions, a level with --level, such as serializable. {MODEL_HINT}",
            prompt.path().display(),
            history.header.workload,
            program::name()
        ));
    };

    let of_specs = Spec::ALL.iter().flat_map(|spec| spec.functions());
    // A bank's `transfer` belongs to none of these specifications, but has a checker too.
    let known: Vec<&str> = of_specs.copied().chain(["transfer"]).collect();
    let guesses = guess_operations(&operations);
    // Suggest two answers: give each unknown operation its likely meaning, or leave them all out.
    // The second is offered only if some known operation would remain.
    let (mut meant, mut left_out) = (Vec::new(), Vec::new());
    // Guess only the first few, to keep the suggested command short.
    for f in unknown.iter().take(8) {
        let guess = did_you_mean(f, &known).or(guesses.get(f).copied());
        meant.push(Choice::operation(f, guess.unwrap_or("write")));
        left_out.push(Choice::operation(f, "none"));
    }
    let mut answers = vec![Answer::from_iter(meant)];
    answers.extend((unknown.len() < functions.len()).then(|| Answer::from_iter(left_out)));
    let usual = "--op says what it does, such as read, write or enqueue; `none` leaves it out.";
    let hint =
        did_you_mean(first, &known).map_or(usual.into(), |it| format!("did you mean `{it}`?"));
    let question = format!("no specification has the operation `{first}`; {hint} {MODEL_HINT}.");
    ask_open_ended(prompt, &question, answers)
}

/// The signs of what the operations with one name do.
#[derive(Default)]
struct Signs {
    /// The operations that look like reads, less those that do not.
    read_score: i64,
    /// True if some argument is a pair, like the `[old, new]` of a cas.
    has_pairs: bool,
}

/// Guesses from its arguments whether each operation's name means a read, a write or a cas.
fn guess_operations(operations: &[Operation]) -> HashMap<&String, &'static str> {
    let (mut first_name_by_value, mut signs_by_name) = (HashMap::new(), HashMap::<_, Signs>::new());
    for op in operations {
        // An operation looks like a read if it has no argument. But some logs put a read's result
        // where the argument belongs. Another operation has then had that value before: in `store
        // 7` and then `load 7`, `load` is the read.
        let first_with_value = *first_name_by_value
            .entry((&op.key, &op.argument))
            .or_insert(&op.f);
        let is_read = op.argument == Value::Null || *first_with_value != op.f;
        let signs = signs_by_name.entry(&op.f).or_default();
        signs.read_score += if is_read { 1 } else { -1 };
        signs.has_pairs |= matches!(&op.argument, Value::List(both) if both.len() == 2);
    }

    // Only the best score makes a name a read. The fold begins at 0, so a negative score never
    // does.
    let best_score = signs_by_name
        .values()
        .fold(0, |most, it| it.read_score.max(most));
    let guesses = signs_by_name.into_iter().map(|(f, signs)| {
        if signs.has_pairs {
            (f, "cas")
        } else if signs.read_score == best_score {
            (f, "read")
        } else {
            (f, "write")
        }
    });
    guesses.collect()
}
