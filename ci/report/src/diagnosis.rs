//! Describes what is wrong with a history in one sentence, wherever it is reported.
//!
//! A kind of anomaly is named only if the history proves it: a witness shows that no order exists,
//! but not which operation is wrong.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use tribunal_checker::checkers::{CheckerReport, Proof};
use tribunal_checker::linearizability::witness::Witness;
use tribunal_checker::{ClientNames, Spec, brief};
use tribunal_histories::formats::etcd_robustness;
use tribunal_histories::{History, Operation, Outcome, Value};

use super::anomaly::Anomaly;
use super::failure::{Failure, FailureKind};
use super::witness::{Dependency, Link, WitnessFields};
use super::wrong_answer;

/// The beginning of a sentence if the anomaly is uncertain.
const NO_ORDER: &str = "No order explains";

/// Enough for a transaction of etcd's tests, or for a store with ten short keys.
const ETCD_VALUE_MAX: usize = 500;

/// Returns the anomaly in a history that a checker has refuted, with a sentence about it.
pub fn diagnose(
    history: &History,
    judged: &CheckerReport,
    names: ClientNames<'_>,
) -> Option<Failure> {
    let mut failure = find_anomaly(history, judged, names)?;
    if is_answer_from_replica(judged) {
        failure.text.extend(name_answering_node(history, judged));
    }
    Some(failure)
}

/// Like [`diagnose`], but the sentence never names the node that answered.
pub fn find_anomaly(
    history: &History,
    judged: &CheckerReport,
    names: ClientNames<'_>,
) -> Option<Failure> {
    Some(explain_proof(
        history,
        judged.proof()?,
        &judged.broken,
        names,
    ))
}

/// The nodes of a store hold its data, so the one that answered is a lead. A model describes an
/// application, whose nodes may only pass on what another program has got wrong.
pub fn is_answer_from_replica(judged: &CheckerReport) -> bool {
    let witness = judged.unordered.as_ref();
    witness.is_some_and(|witness| witness.spec.model().is_none())
}

/// A sentence with a space before it.
pub fn name_answering_node(history: &History, judged: &CheckerReport) -> Option<String> {
    let node = answered_by(history, judged.unordered.as_ref()?)?;
    Some(format!(" The answer came from {node}."))
}

pub fn explain_proof(
    history: &History,
    proof: Proof<'_>,
    failing_keys: &[Value],
    names: ClientNames<'_>,
) -> Failure {
    let explanation = proof.explanation(history, names).unwrap_or_default();
    let witness = match proof {
        Proof::Order(witness) => witness,
        Proof::Operations(witness) => {
            return explain_anomaly(&WitnessFields::of(witness), &explanation);
        }
    };

    let certain = match witness.spec.model() {
        Some(_) => wrong_answer::explain(history, witness, failing_keys),
        None if witness.spec.name() == etcd_robustness::WORKLOAD => explain_etcd(witness),
        None => explain_order(history, witness, names),
    };
    certain.unwrap_or_else(|| {
        let (first, rest) = explanation.split_at(1);
        let sentence = format!("{}{rest}.", first.to_uppercase());
        with_sentence(Anomaly::NoOrder(None), sentence)
    })
}

/// Returns an anomaly with a sentence that begins with its name.
fn with_details(anomaly: Anomaly, details: impl std::fmt::Display) -> Failure {
    let sentence = format!("{anomaly}: {details}.");
    with_sentence(anomaly, sentence)
}

fn with_sentence(anomaly: Anomaly, sentence: String) -> Failure {
    FailureKind::Anomaly(anomaly).because(sentence)
}

/// Explains operations that contradict each other. `why` is the checker's own sentence.
fn explain_anomaly(witness: &WitnessFields, why: &str) -> Failure {
    let name = witness.anomaly.as_ref().or(witness.property.as_ref());
    let name = name.map_or("", String::as_str);
    if !witness.links.is_empty() {
        return explain_cycle(name, witness);
    }

    match (Anomaly::named(name), &witness.pattern, &witness.key) {
        (Some(anomaly), _, Json::Null) => with_details(anomaly, why),
        (Some(anomaly), _, key) => {
            let sentence = format!("{anomaly} (key {key}): {why}.");
            with_sentence(anomaly, sentence)
        }
        (None, Some(pattern), _) => {
            let anomaly = Anomaly::Lacks(name.to_owned());
            let sentence = format!("{anomaly} ({pattern}): {why}.");
            with_sentence(anomaly, sentence)
        }
        (None, None, _) if name == "no-order" => {
            let sentence = format!("{NO_ORDER} these operations: {why}.");
            with_sentence(Anomaly::NoOrder(witness.anomaly.clone()), sentence)
        }
        (None, None, _) => with_details(Anomaly::Lacks(name.to_owned()), why),
    }
}

fn explain_cycle(name: &str, witness: &WitnessFields) -> Failure {
    if let Some((anomaly, details)) = classify_cycle(&witness.links) {
        return with_details(anomaly, details);
    }
    let count = witness.links.len();
    let sentence = format!("{NO_ORDER} these {count} transactions ({name}).");
    with_sentence(Anomaly::NoOrder(witness.anomaly.clone()), sentence)
}

/// Returns the anomaly that a cycle with these edges is known as, and its definition.
fn classify_cycle(links: &[Link]) -> Option<(Anomaly, &'static str)> {
    use Dependency::{ReadWrite, RealTime, Session, WriteRead, WriteWrite};

    let mut kinds: Vec<Dependency> = links.iter().map(|link| link.kind).collect();
    if kinds.first() != Some(&ReadWrite) {
        kinds.rotate_left(1);
    }

    Some(match kinds[..] {
        [ReadWrite, ReadWrite] => (
            Anomaly::WriteSkew,
            "two transactions each missed what the other wrote, and both took effect",
        ),
        [ReadWrite, WriteRead] => (
            Anomaly::ReadSkew,
            "a transaction saw one write of another, and missed a second one",
        ),
        [ReadWrite, WriteWrite] if links[0].key == links[1].key => (
            Anomaly::LostUpdate,
            "a transaction overwrote what another had written since it read the key",
        ),
        [ReadWrite, RealTime] => (
            Anomaly::StaleRead,
            "a transaction missed a write of one that had completed before it began",
        ),
        [ReadWrite, Session] => (
            Anomaly::MissedOwnWrite,
            "a transaction missed what its client had written before",
        ),
        [ReadWrite, WriteRead, ReadWrite, WriteRead] => (
            Anomaly::LongFork,
            "two transactions disagree on which of two others came first",
        ),
        [WriteRead, WriteRead] => (
            Anomaly::CircularFlow,
            "two transactions each read what the other wrote",
        ),
        _ if kinds.iter().all(|kind| *kind == WriteWrite) => (
            Anomaly::DirtyWrite,
            "transactions overwrote each other in different orders",
        ),
        _ => return None,
    })
}

/// The node that gave the unexplained answer, if the history shows it, even after a redirect.
fn answered_by<'a>(history: &'a History, witness: &Witness) -> Option<&'a str> {
    let completed = witness.refuted.as_ref()?.completed?;
    let events = &history.events;
    let at = events.partition_point(|event| event.index < completed);
    let event = events.get(at).filter(|event| event.index == completed)?;
    event.node.as_deref()
}

/// Spells out the refuted request of etcd's robustness tests. A witness shortens long values, and
/// so hides its conditions and revisions.
fn explain_etcd(witness: &Witness) -> Option<Failure> {
    let refuted = witness.refuted.as_ref()?;
    let request = format!("{} {}", refuted.f, clip(&refuted.value));
    let answer = clip(&refuted.seen.as_ref()?.0);

    let mut sentence = format!("{NO_ORDER} that {request} returned {answer}");
    if let Some(store) = witness.states.first() {
        sentence += &format!("; the longest partial order ends with {}", clip(store));
    }
    Some(with_sentence(Anomaly::NoOrder(None), sentence + "."))
}

fn clip(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(ETCD_VALUE_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Explains a single object without a valid order, if the anomaly is certain.
fn explain_order(history: &History, witness: &Witness, names: ClientNames<'_>) -> Option<Failure> {
    let refuted = witness.refuted.as_ref()?;
    let all = history.operations().ok()?;
    let begun = |it: &&Operation| it.key == witness.key && it.invoked <= witness.prefix.last;
    let on_key: Vec<&Operation> = all.iter().filter(begun).collect();
    let refuted = on_key.iter().find(|it| it.invoked == refuted.invoked)?;
    let Outcome::Ok(answer) = &refuted.outcome else {
        return None;
    };
    let named = |what: &str| match &witness.key {
        Some(key) => format!("{what} {}", brief(key)),
        None => format!("the {what}"),
    };
    let is_later = |it: &&Operation| {
        it.key == witness.key
            && it.invoked > witness.prefix.last
            && it.argument == *answer
            && it.outcome != Outcome::Fail
    };
    let (f, value) = (&refuted.f, brief(answer));
    let is_unwritten = witness.never_written && witness.failed_writer.is_none();
    if is_unwritten && let Some(later) = all.iter().find(is_later) {
        return Some(with_details(
            Anomaly::FutureValue,
            format!(
                "a {f} returned {value} before the {} of that value began",
                later.f
            ),
        ));
    }
    match witness.spec {
        Spec::Register | Spec::CasRegister | Spec::Kv if witness.never_written => {
            let key = named("key");
            is_read(refuted).then(|| match &witness.failed_writer {
                Some(writer) => with_details(
                    Anomaly::FailedWrite,
                    format!(
                        "the {} of {value} to {key} failed, and a read returned it",
                        writer.f
                    ),
                ),
                None => with_details(
                    Anomaly::UnwrittenValue,
                    format!(
                        "a read of {key} returned {value}{}",
                        other_key_hint(&all, refuted, answer, names)
                    ),
                ),
            })
        }
        Spec::Register | Spec::CasRegister | Spec::Kv => {
            stale_read(&on_key, refuted, &history.header.initial, &named("key"))
        }
        _ if witness.never_written => {
            let whose = other_key_hint(&all, refuted, answer, names);
            Some(with_details(
                Anomaly::UnaddedValue,
                format!("a {f} returned {value}{whose}"),
            ))
        }
        Spec::Queue | Spec::Stack | Spec::Deque | Spec::PriorityQueue
            if *answer != Value::Null && history.header.initial == Value::Null =>
        {
            let is_taken =
                |it: &&&Operation| it.outcome == refuted.outcome && !it.f.starts_with("peek");
            let may_be_put =
                |it: &&&Operation| it.argument == *answer && !matches!(it.outcome, Outcome::Fail);
            let taken = on_key
                .iter()
                .filter(is_taken)
                .filter(|it| it.argument == Value::Null);
            let is_twice = taken.count() > on_key.iter().filter(may_be_put).count();
            is_twice.then(|| {
                with_details(
                    Anomaly::DoubleDelivery,
                    format!("a {f} returned {value}, which had already been taken out"),
                )
            })
        }
        Spec::OwnedMutex if refuted.f == "release" && *answer == Value::Bool(false) => {
            let is_before =
                |it: &&&Operation| it.process == refuted.process && it.invoked < refuted.invoked;
            let before = on_key.iter().rfind(is_before)?;
            is_acquired(before).then(|| {
                let (process, lock) = (names.label(refuted.process), named("lock"));
                with_details(
                    Anomaly::LostLock,
                    format!("{process} held {lock}, and could not release it"),
                )
            })
        }
        Spec::Counter if history.header.initial == Value::Null => {
            explain_count(&on_key, refuted, &named("counter"))
        }
        Spec::Mutex | Spec::OwnedMutex | Spec::ReentrantMutex | Spec::FencedLock => {
            let is_owned = witness.spec != Spec::Mutex;
            let holder = lock_holder(&on_key, refuted, witness.prefix.last, is_owned)?;
            let (holder, taker) = (names.label(holder), names.label(refuted.process));
            let lock = named("lock");
            let sentence =
                format!("Two clients hold {lock} at once: {holder} had it when {taker} got it.");
            Some(with_sentence(Anomaly::TwoHolders, sentence))
        }
        Spec::Set | Spec::Multiset | Spec::Log => {
            missing_element(&on_key, refuted).map(|element| {
                with_details(
                    Anomaly::MissingElement,
                    format!(
                        "{} was added before the read began, and the read did not return it",
                        brief(element)
                    ),
                )
            })
        }
        _ => None,
    }
}

/// Where the value of an answer was written instead, if only one operation did that.
fn other_key_hint(
    all: &[Operation],
    refuted: &Operation,
    answer: &Value,
    names: ClientNames<'_>,
) -> String {
    let is_put = |it: &&Operation| it.argument == *answer && it.outcome != Outcome::Fail;
    let others: Vec<&Operation> = all.iter().filter(is_put).collect();
    let key = others.first().and_then(|other| other.key.as_ref());
    match (&others[..], key) {
        ([other], Some(key)) if other.key != refuted.key => {
            let (process, key) = (names.label(other.process), brief(key));
            format!(", which {process} put under key {key}")
        }
        _ => String::new(),
    }
}

fn is_read(operation: &Operation) -> bool {
    matches!(operation.f.as_str(), "read" | "get")
}

/// A value that a register certainly held at some time during the operation.
fn held_value(operation: &Operation) -> Option<&Value> {
    let Outcome::Ok(answer) = &operation.outcome else {
        return None;
    };
    match (operation.f.as_str(), &operation.argument) {
        // Null can mean that the value is unknown.
        ("read" | "get", _) => Some(answer).filter(|answer| **answer != Value::Null),
        _ if *answer == Value::Bool(false) => None,
        ("write" | "put", value) => Some(value),
        ("cas", Value::List(pair)) => pair.get(1),
        ("delete", _) => Some(&Value::Null),
        _ => None,
    }
}

/// Whether a register can have this value after the operation.
fn may_leave(operation: &Operation, value: &Value) -> bool {
    operation.outcome != Outcome::Fail
        && match (operation.f.as_str(), &operation.argument) {
            ("read" | "get", _) => false,
            ("write" | "put", written) => written == value,
            ("cas", Value::List(pair)) => pair.get(1) == Some(value),
            ("delete", _) => *value == Value::Null,
            _ => true,
        }
}

/// A read of a value that had been replaced before the read began.
fn stale_read(
    on_key: &[&Operation],
    late: &Operation,
    initial: &Value,
    key: &str,
) -> Option<Failure> {
    let (found, did) = match (&late.outcome, &late.argument) {
        (Outcome::Ok(answer), _) if is_read(late) => (answer, None),
        (Outcome::Ok(answer), Value::List(pair))
            if late.f == "cas" && *answer != Value::Bool(false) =>
        {
            (pair.first()?, Some(pair.get(1)?))
        }
        _ => return None,
    };
    // It is unclear what null means if there was an initial value.
    if *initial != Value::Null && *found == Value::Null {
        return None;
    }
    let is_writer = |it: &&&Operation| it.invoked != late.invoked && may_leave(it, found);
    let mut writers = on_key.iter().filter(is_writer).peekable();
    if found != initial && writers.peek().is_none() {
        return None;
    }
    // The end of the last write of this value, if all of them are known to have taken effect.
    let last = writers.try_fold(0, |last, writer| {
        let completed = held_value(writer).and(writer.completed)?;
        Some(last.max(completed))
    })?;
    let is_newer = |it: &&&Operation| {
        let is_over = it.completed.is_some_and(|at| at < late.invoked);
        it.invoked >= last && is_over && held_value(it).is_some_and(|value| value != found)
    };
    let newer = on_key.iter().filter(is_newer);
    let newer = newer.max_by_key(|it| it.completed)?;
    let may_replace = |it: &&Operation| {
        let is_over = it.completed.is_some_and(|at| at < newer.invoked) && held_value(it).is_some();
        let is_other = it.invoked != newer.invoked && it.invoked < late.invoked;
        let is_write = !is_read(it) && it.outcome != Outcome::Fail;
        is_other && is_write && !is_over && held_value(it) != held_value(newer)
    };
    let when = match on_key.iter().any(may_replace) {
        true => "before",
        false => "when",
    };
    let (newer, found) = (brief(held_value(newer)?), brief(found));
    Some(match did {
        None => with_details(
            Anomaly::StaleRead,
            format!("{key} held {newer} {when} the read began, and the read returned {found}"),
        ),
        Some(written) => with_details(
            Anomaly::LostWrite,
            format!(
                "{key} held {newer} {when} a cas from {found} to {} began, and the cas took effect",
                brief(written)
            ),
        ),
    })
}

/// A read of a counter that is only incremented returned less than had been done for certain, or
/// more than can have been.
fn explain_count(on_key: &[&Operation], read: &Operation, counter: &str) -> Option<Failure> {
    let Outcome::Ok(Value::Int(found)) = read.outcome else {
        return None;
    };
    let (reads, others): (Vec<&Operation>, _) = on_key.iter().partition(|it| is_read(it));
    if !reads.contains(&read) || others.iter().any(|it| it.f != "increment") {
        return None;
    }
    let count = |counts: &dyn Fn(&&&Operation) -> bool| others.iter().filter(counts).count() as i64;
    let is_done = |it: &Operation| matches!(it.outcome, Outcome::Ok(_));
    let done = count(&|it| is_done(it) && it.completed < Some(read.invoked));
    let begun = count(&|it| it.outcome != Outcome::Fail && Some(it.invoked) < read.completed);
    let times = |count| match count {
        1 => "once".to_owned(),
        _ => format!("{count} times"),
    };
    let (anomaly, bound) = match found {
        _ if found < done => (
            Anomaly::LostIncrements,
            format!("{} when the read began", times(done)),
        ),
        _ if found > begun => (
            Anomaly::ExtraIncrements,
            format!("{} at most", times(begun)),
        ),
        _ => return None,
    };
    let details = format!("{counter} had been incremented {bound}, and the read returned {found}");
    Some(with_details(anomaly, details))
}

fn is_acquired(operation: &Operation) -> bool {
    operation.f == "acquire"
        && matches!(&operation.outcome, Outcome::Ok(answer) if *answer != Value::Bool(false))
}

/// The process that held a lock while another one acquired it, and had not begun to release it.
fn lock_holder(
    on_key: &[&Operation],
    second: &Operation,
    last: u64,
    is_owned: bool,
) -> Option<u64> {
    let is_first = |it: &&&Operation| {
        it.process != second.process && is_acquired(it) && it.completed.is_some_and(|at| at <= last)
    };
    let first = on_key.iter().filter(is_first);
    let first = first.max_by_key(|it| it.completed)?;
    let may_free = |it: &&Operation| {
        it.f == "release"
            && (it.process == first.process || !is_owned)
            && it.outcome != Outcome::Fail
            && it.completed.is_none_or(|at| at > first.invoked)
    };
    (is_acquired(second) && !on_key.iter().any(may_free)).then_some(first.process)
}

/// An element that was added, never removed, and is missing from a read.
fn missing_element<'a>(on_key: &[&'a Operation], read: &Operation) -> Option<&'a Value> {
    let listed: BTreeSet<&Value> = match &read.outcome {
        Outcome::Ok(Value::List(all)) if read.f == "read" => all.iter().collect(),
        _ => return None,
    };
    let removed = on_key.iter().filter(|it| it.f == "remove");
    let removed: BTreeSet<&Value> = removed.map(|it| &it.argument).collect();
    let is_missing = |it: &&&Operation| {
        matches!(it.f.as_str(), "add" | "insert" | "append")
            && matches!(it.outcome, Outcome::Ok(_))
            && it.completed.is_some_and(|at| at < read.invoked)
            && !listed.contains(&it.argument)
            && !removed.contains(&it.argument)
    };
    on_key.iter().find(is_missing).map(|it| &it.argument)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_checker::{Checker, Limits};
    use tribunal_histories::Header;

    use super::*;

    /// The only process that uses another key than 3.
    const OF_KEY_4: u64 = 44;

    /// The sentence about a history, of which each line is an event: process, kind,
    /// operation and value.
    fn said(workload: &str, checker: Checker, events: &[(u64, &str, &str, &str)]) -> String {
        let mut text = format!(
            "{{\"format\":\"tribunal-history\",\"version\":1,\"workload\":\"{workload}\"}}\n"
        );
        for (index, (process, kind, f, value)) in events.iter().enumerate() {
            let key = if *process == OF_KEY_4 { 4 } else { 3 };
            text += &format!(
                "{{\"index\":{index},\"time\":{index},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":{key},\"value\":{value}}}\n"
            );
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        let history = History::open(file.path()).unwrap();
        let judged = checker.judge(&history, None, None, Limits::default());
        diagnose(&history, &judged.unwrap(), ClientNames::NONE)
            .map_or_else(String::new, |failure| failure.text)
    }

    fn of_register(events: &[(u64, &str, &str, &str)]) -> String {
        said("register", Checker::Order(Spec::CasRegister), events)
    }

    /// An operation that nothing overlaps.
    fn alone<'a>(
        f: &'a str,
        value: &'a str,
        answer: &'a str,
    ) -> [(u64, &'a str, &'a str, &'a str); 2] {
        [(0, "invoke", f, value), (0, "ok", f, answer)]
    }

    #[test]
    fn what_a_read_returned_is_called_stale_only_if_it_was_replaced() {
        let (five, seven) = (alone("write", "5", "5"), alone("write", "7", "7"));
        let read = alone("read", "null", "5");
        assert_eq!(
            of_register(&[five, seven, read].concat()),
            "A stale read: key 3 held 7 when the read began, and the read returned 5."
        );
        // Somebody else may have written meanwhile.
        let open = [(1, "invoke", "write", "9")];
        assert_eq!(
            of_register(&[&five[..], &open, &seven, &read].concat()),
            "A stale read: key 3 held 7 before the read began, and the read returned 5."
        );
        assert_eq!(
            of_register(&[&seven[..], &read].concat()),
            "A value that nobody wrote to its key: a read of key 3 returned 5."
        );
        // A cas that never found what it needed has not left the 5.
        let cas = [(1, "invoke", "cas", "[6,5]")];
        let text = of_register(&[&cas[..], &seven, &read].concat());
        assert!(text.starts_with(NO_ORDER), "{text}");
        let failed = [(1, "invoke", "write", "5"), (1, "fail", "write", "5")];
        assert_eq!(
            of_register(&[&failed[..], &read].concat()),
            "A failed write took effect: the write of 5 to key 3 failed, and a read returned it."
        );
        let cas = alone("cas", "[5,6]", "[5,6]");
        assert_eq!(
            of_register(&[five, seven, cas].concat()),
            "A lost write: key 3 held 7 when a cas from 5 to 6 began, and the cas took effect."
        );
    }

    #[test]
    fn a_value_of_another_key_is_named_with_that_key() {
        let write = |kind| (OF_KEY_4, kind, "write", "5");
        let other = [write("invoke"), write("ok")];
        let read = alone("read", "null", "5");
        assert_eq!(
            of_register(&[other, read].concat()),
            "A value that nobody wrote to its key: a read of key 3 returned 5, which process 44 put under key 4."
        );
        // Nobody knows which of them it was.
        assert_eq!(
            of_register(&[other, other, read].concat()),
            "A value that nobody wrote to its key: a read of key 3 returned 5."
        );
    }

    #[test]
    fn a_lock_has_two_holders_only_if_none_may_have_released_it() {
        let got = |process, token| {
            [
                (process, "invoke", "acquire", "null"),
                (process, "ok", "acquire", token),
            ]
        };
        let text = |events: &[_]| said("lock", Checker::Order(Spec::FencedLock), events);
        assert_eq!(
            text(&[got(1, "1"), got(2, "2")].concat()),
            "Two clients hold lock 3 at once: process 1 had it when process 2 got it."
        );
        // What is wrong here is that the token is smaller.
        let freed = [
            (1, "invoke", "release", "null"),
            (1, "ok", "release", "null"),
        ];
        let text = text(&[got(1, "5"), freed, got(2, "2")].concat());
        assert!(text.starts_with(NO_ORDER), "{text}");
    }

    #[test]
    fn what_is_held_or_counted_can_be_lost() {
        let lock = [
            alone("acquire", "null", "true"),
            alone("release", "null", "false"),
        ];
        assert_eq!(
            said("lock", Checker::Order(Spec::OwnedMutex), &lock.concat()),
            "A lost lock: process 0 held lock 3, and could not release it."
        );
        let one = alone("increment", "null", "null");
        let counted = |read: &str| {
            let events = [one, one, alone("read", "null", read)].concat();
            said("counter", Checker::Order(Spec::Counter), &events)
        };
        assert_eq!(
            counted("1"),
            "Lost increments: counter 3 had been incremented 2 times when the read began, and the read returned 1."
        );
        assert_eq!(
            counted("3"),
            "Too many increments: counter 3 had been incremented 2 times at most, and the read returned 3."
        );
    }

    #[test]
    fn an_element_is_delivered_twice_if_it_was_added_once() {
        let taken = alone("dequeue", "null", "4");
        let once = [alone("enqueue", "4", "4"), taken, taken].concat();
        let text = |events: &[_]| said("queue", Checker::Order(Spec::Queue), events);
        assert_eq!(
            text(&once),
            "A double delivery: a dequeue returned 4, which had already been taken out."
        );
        assert_eq!(
            text(&taken),
            "A value that was never added: a dequeue returned 4."
        );
    }

    #[test]
    fn an_element_is_missing_if_nobody_removed_it() {
        let events = [
            alone("add", "4", "4"),
            alone("add", "5", "5"),
            alone("read", "null", "[4]"),
        ];
        assert_eq!(
            said("set", Checker::Order(Spec::Set), &events.concat()),
            "A missing element: 5 was added before the read began, and the read did not return it."
        );
    }

    fn diagnosed(witness: &Json) -> Failure {
        let history = History::new(Header::new("any"), Vec::new());
        explain_proof(&history, Proof::Operations(witness), &[], ClientNames::NONE)
    }

    fn explained(witness: &Json) -> String {
        diagnosed(witness).text
    }

    #[test]
    fn a_cycle_is_called_by_its_edges_and_anything_else_by_its_name() {
        let cycle = |kinds: &[&str]| {
            let links: Vec<Json> = kinds
                .iter()
                .map(|kind| json!({ "kind": kind, "key": 1 }))
                .collect();
            explained(&json!({ "anomaly": "G2-item", "why": [], "links": links }))
        };
        for (kinds, kind) in [
            (&["rw", "rw"][..], "A write skew: "),
            (&["wr", "rw"], "A read skew: "),
            (&["real-time", "rw"], "A stale read: "),
            (&["ww", "rw"], "A lost update: "),
            (&["wr", "rw", "wr", "rw"], "A long fork: "),
            (
                &["rw", "rw", "rw"],
                "No order explains these 3 transactions (G2-item).",
            ),
        ] {
            assert!(cycle(kinds).starts_with(kind), "{}", cycle(kinds));
        }
        let aborted = json!({ "anomaly": "G1a", "why": ["T1 read 2"] });
        assert_eq!(explained(&aborted), "An aborted read (G1a): T1 read 2.");
        let lost = json!({ "property": "lost", "key": 4, "why": "2 is gone" });
        assert_eq!(explained(&lost), "Lost data (key 4): 2 is gone.");
        let echo = json!({ "property": "other-echo", "why": "2 came back" });
        assert_eq!(explained(&echo), "A wrong echo: 2 came back.");
        let weaker = json!({ "property": "causal", "pattern": "ThinAirRead", "why": "O1" });
        assert_eq!(explained(&weaker), "Not causal (ThinAirRead): O1.");
        let stale = json!({ "property": "k-atomicity", "why": "O1" });
        assert_eq!(explained(&stale), "A violation of k-atomicity: O1.");
    }

    #[test]
    fn anomalies_of_one_kind_have_one_name() {
        let kind_of = |witness: Json| diagnosed(&witness).kind;
        let lost = |key: u64| kind_of(json!({ "property": "lost", "key": key, "why": "gone" }));
        assert_eq!(lost(4), lost(5));
        assert_eq!(lost(4).to_string(), "Lost data");

        let aborted = kind_of(json!({ "anomaly": "G1a", "why": ["T1 read 2"] }));
        assert_eq!(aborted.to_string(), "An aborted read");
        let links = json!([{ "kind": "rw" }, { "kind": "rw" }, { "kind": "rw" }]);
        let cycle = kind_of(json!({ "anomaly": "G2-item", "links": links }));
        assert_eq!(cycle.to_string(), "G2-item");
    }
}
