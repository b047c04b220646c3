//! Prepares a parsed history for `verify`: infers its specification if the file names none, and
//! adapts its events to that. The loader calls these functions, in this order:
//!
//! | function | task |
//! |---|---|
//! | `order_events` | orders the events by their lines or by their times |
//! | `unify_numbers` | deals with files that have both 1 and "1" |
//! | `ask_about_size` | refuses an operation that returns the size of a whole store |
//! | `infer_judge` | chooses the checker, unless a flag does |
//! | `allow_repeats_for_jepsen` | weakens the check of a queue to that of Jepsen |
//! | `adapt_operations` | renames and splits operations for that checker |
//! | `ask_clients` | makes sure that the clients are known, if the checker needs them |
//!
//! If the file is ambiguous, a function fails with a *question* for the user. Each possible
//! `Answer` is some flags (each a `Choice`), such as `--spec queue`. A `FilePrompt` has the file
//! and the user's flags (`reading`), and builds such errors.

use std::collections::{BTreeSet, HashMap};

use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_checker::crdt::CrdtKind;
use tribunal_checker::total_queue::Delivery;
use tribunal_histories::formats::workload::{CHOICES, forget_repeated_amounts};
use tribunal_histories::formats::{Format, RealOrder};
use tribunal_histories::{
    Answer, Choice, Event, History, Kind, Operation, Process, Value, objects, split,
};
use tribunal_terminal::exit::{read_error, usage};
use tribunal_terminal::output::joined;
use tribunal_terminal::program;
use tribunal_workload::Judge;

use super::load::FilePrompt;

const MODEL_HINT: &str = "For operations of your own, write a model and pass it with --model";

/// Returns whether the file comes from another tool. Such a file has no header of ours that names a
/// known workload, so the workload is guessed, and `because` holds the reason for the guess.
fn is_foreign(history: &History) -> bool {
    history.because.is_some()
}

/// Returns a question whose answers are only suggestions, because the right one may be missing. So
/// `verify` cannot settle it by trying them all.
fn ask_open_ended(prompt: &FilePrompt, text: &str, answers: Vec<Answer>) -> anyhow::Error {
    let mut unclear = prompt.ask(text, answers);
    unclear.question.is_open_ended = true;
    unclear.into()
}

/// Chooses the checker of a history, from its header or else from its operations. A `Judge` is a
/// checker together with its specification.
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
        let only = by_name(choice.specs[0]).filter(|_| answers.len() == 1);
        let checker = only.ok_or_else(|| prompt.ask(choice.question, answers))?;
        return Ok(Judge::History(checker));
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
        // An unordered queue, which must deliver each element exactly once.
        Checker::Drained => functions.iter().all(|f| f == "enqueue" || f == "dequeue"),
        _ => false,
    };

    let has_no_lists = !values().any(|it| matches!(it, Value::List(_)));
    let counter = Checker::Order(Spec::Counter);
    // `add` and `read` fit both a set and a counter. The reads of a set return lists, so a file
    // without lists is a counter's. Only a file that marks some reads as final is decided here. Any
    // other goes on to the general case.
    if has_no_lists && fits(&&counter) && !history.final_reads().is_empty() {
        return Ok(Judge::History(counter));
    }
    match Checker::SPECS.iter().filter(fits).collect::<Vec<_>>()[..] {
        [] => Err(no_spec_error(history, &functions, prompt)),
        [only] => {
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

/// Returns the error for operations that no specification has, with guesses at what they mean.
fn no_spec_error(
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

/// Asks about the size of a whole key-value store, which no specification has.
pub fn ask_about_size(history: &History, prompt: &FilePrompt) -> anyhow::Result<()> {
    let mut invocations = history.client_events().filter(|it| it.kind == Kind::Invoke);
    let is_size =
        |it: &&Event| it.key.is_none() && objects::canonical_name(&["size"], &it.f).is_some();
    if is_foreign(history)
        && invocations.clone().any(|it| it.key.is_some())
        && let Some(Event { f, .. }) = invocations.find(is_size)
    {
        let text = format!(
            "`{f}` is about all keys of a store, which cannot be checked; leave it out with"
        );
        return Err(ask_open_ended(
            prompt,
            &text,
            vec![Choice::operation(f, "none").into()],
        ));
    }
    Ok(())
}

/// Renames operations to the names that their checker uses: for a queue, `put` becomes `enqueue`.
pub fn adapt_operations(judge: Judge, history: &mut History) -> anyhow::Result<()> {
    let (checker_operations, spec) = match judge {
        Judge::History(Checker::Order(spec)) => (spec.functions(), Some(spec)),
        Judge::History(Checker::Converging(CrdtKind::Counter)) => (objects::COUNTER, None),
        Judge::History(Checker::Drained | Checker::Delivered(_)) => (objects::DRAINED, None),
        Judge::History(Checker::Bank { .. }) => (objects::BANK, None),
        _ => return Ok(()),
    };
    for event in &mut history.events {
        if event.process != Process::Nemesis && !spec.is_some_and(|it| it.allows(&event.f)) {
            objects::canonicalize(event, checker_operations);
        }
    }
    // Another tool's file may enqueue or dequeue several elements in one call.
    if is_foreign(history) && checker_operations.contains(&"dequeue") {
        split::split_batches(history).map_err(read_error)?;
    }
    if checker_operations.contains(&"increment") {
        rewrite_amounts(history);
    }
    if spec == Some(Spec::RmwRegister) {
        // This register's `add` returns the new value. In many files, the completion only repeats
        // the amount, which must not be taken for that value.
        forget_repeated_amounts(history);
    }
    Ok(())
}

/// Rewrites an increment or decrement that has an amount as an `add`: `decrement 5` becomes `add
/// -5`. One without an amount stays as it is.
fn rewrite_amounts(history: &mut History) {
    // The amount of each client's open call, so that its completion is rewritten too.
    let mut open_amounts = HashMap::new();
    for event in &mut history.events {
        let sign: i64 = match event.f.as_str() {
            "increment" => 1,
            "decrement" => -1,
            _ => 0,
        };
        match (event.kind, &event.value) {
            (Kind::Invoke, Value::Int(by)) if sign != 0 => {
                open_amounts.insert(event.process, *by);
            }
            (Kind::Invoke, _) => {
                open_amounts.remove(&event.process);
            }
            _ => {}
        }
        if let Some(&by) = open_amounts.get(&event.process) {
            event.f = "add".to_owned();
            // A completion may repeat the amount. Any other value is a result, and stays.
            if event.value == Value::Int(by) {
                event.value = Value::Int(by.saturating_mul(sign));
            }
        }
    }
}

/// Puts the events into the order that `--order` asks for. Asks the user if the order is in doubt.
pub fn order_events(history: &mut History, prompt: &FilePrompt) -> anyhow::Result<()> {
    match (prompt.reading.order, &history.doubt) {
        (None, Some(doubt)) => {
            let question = "is the order of the lines right (file), or that of the times (time)?";
            let answers = [RealOrder::Lines, RealOrder::Times].map(Choice::Order);
            return Err(prompt.ask(&format!("{doubt}; {question}"), answers).into());
        }
        (Some(RealOrder::Lines), _) if history.has_whole_calls() => refuse!(
            "{}: --order file is about logs with a line for each start and each end, but here each line \
             is a whole call, which its times put in order; leave the flag out",
            prompt.path().display()
        ),
        (Some(RealOrder::Times), _) => history.order_by_time(),
        _ => {}
    }
    Ok(())
}

/// With `--as-numbers`, converts numeric texts to numbers. Otherwise warns if a number also occurs
/// as a text.
pub fn unify_numbers(history: &mut History, as_numbers: bool) {
    // A key is only compared with keys, and a value with values.
    let parts: [fn(&mut Event) -> Option<&mut Value>; 2] =
        [|it| it.key.as_mut(), |it| Some(&mut it.value)];
    for part in parts {
        let events = history.events.iter_mut();
        // A conversion applies to all events, but only the clients' values can cause the warning.
        let events = events.filter(|it| as_numbers || it.process != Process::Nemesis);
        let (mut texts, mut numbers) = (BTreeSet::new(), Vec::new());
        for value in events.filter_map(part) {
            visit_leaves(value, &mut |leaf| match leaf {
                Value::Int(number) => numbers.push(*number),
                Value::Text(text) if let Ok(number) = text.parse() => match as_numbers {
                    true => *leaf = Value::Int(number),
                    false => drop(texts.insert(number)),
                },
                _ => {}
            });
        }
        // The operations on a log with offsets, as in Kafka, hold both keys and offsets in their
        // values. A key "1" next to an offset 1 is no mistake, and keys are compared as texts
        // anyway.
        let is_log = history.header.workload == Checker::OffsetLog.name();
        if !is_log && let Some(number) = numbers.iter().rfind(|it| texts.contains(*it)) {
            return history.warnings.push(format!(
                "{number} and \"{number}\" both occur and count as different values; with \
                 --as-numbers, they are the same"
            ));
        }
    }
}

fn visit_leaves(value: &mut Value, visit: &mut impl FnMut(&mut Value)) {
    match value {
        Value::List(all) => all.iter_mut().for_each(|one| visit_leaves(one, visit)),
        Value::Map(all) => all.values_mut().for_each(|one| visit_leaves(one, visit)),
        leaf => visit(leaf),
    }
}
