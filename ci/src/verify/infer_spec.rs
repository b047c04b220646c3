//! Infers the specification of a file that does not name one.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::formats::workload::CHOICES;
use tribunal_histories::{Event, History, Kind, Process, Value, objects, split};

use crate::exit::{FileQuestion, usage};
use crate::input::read_error;
use crate::output::{joined, shell_flag};
use crate::program;
use crate::workload::{self, Judge};

/// What judges a history, by its header or what its operations show. `again` is the line
/// that judges it once more, to which an answer is added.
pub fn infer_judge(history: &mut History, path: &Path, again: &str) -> anyhow::Result<Judge> {
    let workload = &*history.header.workload.clone();
    let mut entries = workload::all().into_iter();
    if let Some(entry) = entries.find(|entry| entry.name == workload) {
        return Ok(entry.judge);
    }
    let spec = Spec::of_workload(workload).map(Checker::Order);
    let by_name = |name: &str| {
        let mut specs = Checker::SPECS.iter().copied();
        specs.find(|spec| spec.name() == name)
    };
    if let Some(judge) = spec.or_else(|| by_name(workload)) {
        return Ok(Judge::History(judge));
    }
    if let Some(choice) = CHOICES.iter().find(|choice| choice.workload == workload) {
        let flags = choice.specs.iter().map(|spec| format!("--spec {spec}"));
        return match choice.specs {
            [only] => by_name(only).map(Judge::History),
            _ => None,
        }
        .ok_or_else(|| ask_user(path, choice.question, again, flags));
    }
    let functions: BTreeSet<String> = client_events(history).map(|it| it.f.clone()).collect();
    let names = joined(&functions, ", ");
    let are_sums = !client_events(history).any(|it| matches!(it.value, Value::List(_)));
    let counter = Checker::Order(Spec::Counter);
    if are_sums && has_operations(&counter, &functions) && !history.final_reads().is_empty() {
        return Ok(Judge::History(counter));
    }
    let has_tokens = client_events(history).any(|it| matches!(it.value, Value::Int(_)));
    // Only some locks give out tokens, and a semaphore never does.
    let is_lock = |checker: &Checker| match checker {
        Checker::Order(Spec::FencedLock | Spec::Lease) => has_tokens,
        Checker::Order(Spec::Semaphore) => !has_tokens,
        _ => true,
    };
    let fits = |checker: &&Checker| {
        !functions.is_empty() && has_operations(checker, &functions) && is_lock(checker)
    };
    match Checker::SPECS.iter().filter(fits).collect::<Vec<_>>()[..] {
        [] => Err(no_spec_error(history, &functions, path, again)),
        [only] => {
            let because = format!("its operations are {names}");
            history.because.get_or_insert(because);
            Ok(Judge::History(*only))
        }
        ref several => {
            let question = format!(
                "several specifications have these operations ({names}); which one is meant?"
            );
            let flags = several.iter().map(|it| format!("--spec {}", it.name()));
            Err(ask_user(path, &question, again, flags))
        }
    }
}

/// A question about a file; each answer is a flag.
pub fn ask_user(
    path: &Path,
    question: &str,
    again: &str,
    flags: impl IntoIterator<Item = String>,
) -> anyhow::Error {
    anyhow::Error::new(FileQuestion {
        text: format!("{}: {question}", path.display()),
        again: again.to_owned(),
        flags: flags.into_iter().collect(),
        is_open_ended: false,
    })
}

fn has_operations(checker: &Checker, functions: &BTreeSet<String>) -> bool {
    functions.iter().all(|f| match checker {
        Checker::Order(spec) => spec.allows(f),
        Checker::Drained => matches!(&**f, "enqueue" | "dequeue"),
        _ => false,
    })
}

/// Asks who did each operation, where the verdict depends on that and nothing is known to say
/// it.
pub fn ask_clients(
    judge: Judge,
    history: &History,
    path: &Path,
    again: &str,
) -> anyhow::Result<()> {
    let (Judge::History(checker), Some(fields)) = (judge, &history.may_be_clients) else {
        return Ok(());
    };
    if !checker.goes_by_clients() {
        return Ok(());
    }
    let name = checker.name();
    let why =
        format!("{name} needs the client of each operation, and no field is known to name it");
    if fields.is_empty() {
        refuse!("{}: {why}; call it `client`", path.display());
    }
    let clients = fields.iter().take(4).map(|name| (name, "client"));
    let keys = fields.iter();
    let keys = keys.filter(|name| history.may_be_keys.contains(name));
    let all = clients.chain(keys.take(4).map(|name| (name, "key")));
    let flags = all.map(|(name, what)| shell_flag("--field", format!("{name}={what}")));
    let question = format!("{why}; which one does?");
    Err(ask_user(path, &question, again, flags))
}

/// A question whose answers are only proposals.
fn propose(path: &Path, question: &str, again: &str, flags: Vec<String>) -> anyhow::Error {
    let (text, again) = (format!("{}: {question}", path.display()), again.to_owned());
    anyhow::Error::new(FileQuestion {
        text,
        again,
        flags,
        is_open_ended: true,
    })
}

fn no_spec_error(
    history: &History,
    functions: &BTreeSet<String>,
    path: &Path,
    again: &str,
) -> anyhow::Error {
    let unknown: Vec<&String> = functions.iter().filter(|f| !objects::is_known(f)).collect();
    let (Some(first), Ok(operations), Some(_)) =
        (unknown.first(), history.operations(), &history.because)
    else {
        return usage(format!(
            "{}: there is no check for the workload `{}`; choose a specification with --spec (`{} list \
             specs` shows all), or, for transactions, a level with --level, such as serializable",
            path.display(),
            history.header.workload,
            program::name()
        ));
    };
    let objects = Spec::ALL.iter().flat_map(|spec| spec.functions());
    let known: Vec<&str> = objects.copied().chain(["transfer"]).collect();
    // A read has no argument, or else repeats the value of an earlier operation of another name.
    let (mut latest, mut votes) = (HashMap::new(), HashMap::<_, (i64, bool)>::new());
    for op in &operations {
        let earlier = latest.entry((&op.key, &op.argument)).or_insert(&op.f);
        let (reads, has_pairs) = votes.entry(&op.f).or_default();
        *reads += if op.argument == Value::Null || **earlier != op.f {
            1
        } else {
            -1
        };
        *has_pairs |= matches!(&op.argument, Value::List(both) if both.len() == 2);
    }
    let most_reads = votes
        .values()
        .map(|it| it.0)
        .max()
        .filter(|most| *most >= 0);
    let guess = |f: &String| match votes.get(f) {
        Some((_, true)) => "cas",
        Some((reads, _)) if Some(*reads) == most_reads => "read",
        _ => "write",
    };
    let flags = |meaning: &dyn Fn(&String) -> String| {
        joined(
            unknown
                .iter()
                .take(8)
                .map(|f| shell_flag("--op", format!("{f}={}", meaning(f)))),
            " ",
        )
    };
    let near = did_you_mean(first, &known);
    let mut answers = vec![flags(&|f| {
        did_you_mean(f, &known).unwrap_or(guess(f)).to_owned()
    })];
    answers.extend((unknown.len() < functions.len()).then(|| flags(&|_| "none".to_owned())));
    let hint = match near {
        Some(near) => format!("did you mean `{near}`?"),
        None => "--op says what it does, such as read, write or enqueue; `none` leaves it out."
            .to_owned(),
    };
    propose(
        path,
        &format!("no specification has the operation `{first}`; {hint}"),
        again,
        answers,
    )
}

/// Asks about the size of a whole key-value store, which no specification has.
pub fn ask_about_size(history: &History, path: &Path, again: &str) -> anyhow::Result<()> {
    let is_size = |it: &&Event| objects::canonical_name(&["size"], &it.f).is_some();
    let mut invocations = client_events(history).filter(|it| it.kind == Kind::Invoke);
    let is_put = |it: &Event| it.key.is_some();
    match invocations
        .clone()
        .filter(|it| it.key.is_none())
        .find(is_size)
    {
        Some(size) if history.because.is_some() && invocations.any(is_put) => {
            let question = format!(
                "`{}` is about all keys of a store, which cannot be checked; leave it out?",
                size.f
            );
            Err(propose(
                path,
                &question,
                again,
                vec![shell_flag("--op", format!("{}=none", size.f))],
            ))
        }
        _ => Ok(()),
    }
}

pub fn client_events(history: &History) -> impl Iterator<Item = &Event> + Clone {
    let events = history.events.iter();
    events.filter(|event| event.process != Process::Nemesis)
}

/// Calls operations as what judges them does: `put` is `enqueue` to a queue.
pub fn adapt_operations(judge: Judge, history: &mut History) -> anyhow::Result<()> {
    let object = match judge {
        Judge::History(Checker::Order(spec)) => spec.functions(),
        Judge::History(Checker::Drained) => objects::DRAINED,
        Judge::History(Checker::Bank { .. }) => objects::BANK,
        _ => &[],
    };
    let is_allowed = |f: &str| match judge {
        Judge::History(Checker::Order(spec)) => spec.allows(f),
        _ => object.contains(&f),
    };
    for event in &mut history.events {
        if event.process != Process::Nemesis && !is_allowed(&event.f) {
            objects::canonicalize(event, object);
        }
    }
    if history.because.is_some() && object.contains(&"dequeue") {
        split::split_batches(history).map_err(read_error)?;
    }
    // An increment is by one; one with an amount is an `add`.
    let mut adding = HashMap::new();
    for event in history
        .events
        .iter_mut()
        .filter(|_| object.contains(&"increment"))
    {
        let sign = i64::from(event.f == "increment") - i64::from(event.f == "decrement");
        match (event.kind, &event.value) {
            (Kind::Invoke, Value::Int(by)) if sign != 0 => drop(adding.insert(event.process, *by)),
            (Kind::Invoke, _) => drop(adding.remove(&event.process)),
            _ => {}
        }
        if let Some(&by) = adding.get(&event.process) {
            event.f = "add".to_owned();
            if event.value == Value::Int(by) {
                event.value = Value::Int(by.saturating_mul(sign));
            }
        }
    }
    Ok(())
}

/// Puts the events into the order that is asked for; asks where it is in doubt.
pub fn order_events(
    history: &mut History,
    order: Option<&str>,
    path: &Path,
    again: &str,
) -> anyhow::Result<()> {
    match (order, &history.doubt) {
        (Some("time"), _) => history.order_by_time(),
        (Some(_), _) | (None, None) => {}
        (None, Some(doubt)) => {
            let question = format!(
                "{doubt}; is the order of the lines right (file), or that of the times (time)?"
            );
            let flags = ["--order file", "--order time"].map(str::to_owned);
            return Err(ask_user(path, &question, again, flags));
        }
    }
    Ok(())
}

/// Takes texts for the numbers that they are, if that is asked for. Otherwise says
/// where a number stands beside a text that looks the same.
pub fn unify_numbers(history: &mut History, as_numbers: bool) -> Option<String> {
    if as_numbers {
        for event in &mut history.events {
            event.key.iter_mut().for_each(make_number);
            make_number(&mut event.value);
        }
        return None;
    }
    // Keys with keys, values with values.
    let both = [true, false].into_iter().find_map(|of_keys| {
        let values = || {
            client_events(history).filter_map(move |event| match of_keys {
                true => event.key.as_ref(),
                false => Some(&event.value),
            })
        };
        let mut texts = BTreeSet::new();
        values().for_each(|value| {
            visit_leaves(value, &mut |leaf| {
                if let Value::Text(text) = leaf {
                    texts.extend(text.parse::<i64>().ok());
                }
            })
        });
        let mut both = None;
        if !texts.is_empty() {
            values().for_each(|value| {
                visit_leaves(value, &mut |leaf| match leaf {
                    Value::Int(number) if texts.contains(number) => both = Some(*number),
                    _ => {}
                })
            });
        }
        both
    });
    both.map(|number| {
        format!(
            "{number} and \"{number}\" both occur and count as different values; with --as-numbers, \
             they are the same"
        )
    })
}

fn visit_leaves<'a>(value: &'a Value, visit: &mut impl FnMut(&'a Value)) {
    match value {
        Value::List(all) => all.iter().for_each(|one| visit_leaves(one, visit)),
        Value::Map(all) => all.values().for_each(|one| visit_leaves(one, visit)),
        leaf => visit(leaf),
    }
}

fn make_number(value: &mut Value) {
    match value {
        Value::Text(text) => {
            if let Ok(number) = text.parse() {
                *value = Value::Int(number);
            }
        }
        Value::List(all) => all.iter_mut().for_each(make_number),
        Value::Map(all) => all.values_mut().for_each(make_number),
        _ => {}
    }
}
