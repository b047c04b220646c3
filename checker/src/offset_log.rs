//! Logs with offsets, such as those of Kafka, Redpanda and Maelstrom.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `send` | the message | its offset; null or true if the offset is unknown |
//! | `poll` | the offset to start from; null to go on where the client is | a list of `[offset, message]` |
//! | `send`, `poll`, `txn` | a list of `["send", key, message]` and `["poll"]` | the same list with `["send", key, [offset, message]]` or `["send", key, offset]`, and `["poll", {key: [[offset, message], …]}]` |
//! | `assign`, `subscribe` | any | any; the client may start from another offset |
//! | `crash`, `debug-topic-partitions` | any | any |
//!
//! The form with lists is that of Jepsen's workload `kafka`. These properties are checked for each
//! key:
//!
//! - **Inconsistent offset**: an offset holds two messages.
//! - **Duplicate**: a message is at more offsets than it was sent.
//! - **Unexpected**: a poll returned a message that was never sent, or whose `send` failed.
//! - **Backwards**: offsets decrease within the polls of an operation, between the polls of an
//!   assigned client, or between the sends of a client.
//! - **Lost**: the polls of an operation, or two polls of an assigned client, skip an offset that
//!   holds a message; or nobody polled an acknowledged message, although a later one was polled; or
//!   a poll after the last `send` found nothing, although there is a message from its offset on, and
//!   no later poll at the same node found one.
//!
//! Kafka does not promise the rest: an offset may have no message, polls may miss new messages
//! while clients still send, and a rebalance may move a subscribed client. A client that neither
//! names offsets nor was assigned its keys may be subscribed, too. Transactions are not checked as a
//! whole (Jepsen's G1c and precommitted reads).
//!
//! The verdict is unknown if a poll of unknown outcome may have returned a missing message, or if
//! nobody polled the last messages and the last polls found nothing.
//!
//! Some recorders repeat the message as the answer of a `send`. This is assumed if every answer is
//! its own message, and polls show other offsets.
//!
//! Source: `jepsen.tests.kafka`.

use std::collections::BTreeMap;
use std::slice;

use rustc_hash::FxHashMap;
use tribunal_histories::{History, HistoryError, Operation, Outcome, Value};

use crate::Verdict;
use crate::specification::parse::as_int;
use crate::verdict::{ValueReport, Witness};

/// The operation that adds a message.
pub const SEND: &str = "send";
/// The operation that returns messages.
pub const POLL: &str = "poll";

/// The property that a lost message breaks.
const LOST: &str = "lost";

/// The contents of an offset.
struct LogSlot<'a> {
    message: &'a Value,
    /// The first operation that shows it.
    by: &'a Operation,
    was_polled: bool,
}

/// The offsets between two messages that a client received in a row.
struct OffsetGap<'a> {
    after: i64,
    before: i64,
    by: &'a Operation,
}

/// The messages of a key.
#[derive(Default)]
struct KeyLog<'a> {
    /// For each message, an operation that sent it, and how many did.
    sent: FxHashMap<&'a Value, (&'a Operation, usize)>,
    places: BTreeMap<i64, LogSlot<'a>>,
    /// The offsets of a message.
    offsets: FxHashMap<&'a Value, Vec<i64>>,
    polled: FxHashMap<&'a Value, &'a Operation>,
    gaps: Vec<OffsetGap<'a>>,
    /// The last offset that was polled by clients that do not name offsets.
    reached: Option<(i64, &'a Operation)>,
}

/// A violation: the property, the explanation, and the operations that prove it.
type LogViolation<'a> = (&'static str, String, Vec<&'a Operation>);

/// The position of a client.
#[derive(Default)]
struct LogClient<'a> {
    mode: ConsumerMode,
    /// The last offset that it polled, for each key whose next poll must follow.
    at: FxHashMap<String, i64>,
    /// The offset of its last `send`, for each key.
    sent: FxHashMap<String, (i64, &'a Operation)>,
}

/// How a client got its keys.
#[derive(Default, PartialEq)]
enum ConsumerMode {
    #[default]
    Unknown,
    /// It chose them.
    Assigned,
    /// They can change at any time.
    Subscribed,
}

/// All logs and clients.
#[derive(Default)]
struct LogChecker<'a> {
    keys: BTreeMap<String, KeyLog<'a>>,
    clients: FxHashMap<u64, LogClient<'a>>,
    /// Whether a `send` that answers with its own message has an unknown offset.
    repeats: bool,
    /// Whether a `send` answered with another number than its message.
    has_offsets: bool,
    /// The end of the last `send`.
    sends_end: u64,
    /// Whether a poll of unknown outcome may have returned messages.
    is_open: bool,
    /// Whether a poll without an offset found nothing after the last `send`.
    found_nothing: bool,
    violation: Option<(String, LogViolation<'a>)>,
}

/// Checks that no message is lost, duplicated, moved or read out of order.
///
/// # Errors
///
/// If an operation is not one that the module describes.
pub fn check(history: &History) -> Result<ValueReport, HistoryError> {
    let operations = history.operations()?;
    let (report, has_offsets) = check_logs(history, &operations, false)?;
    let may_repeat = matches!(&report.verdict, Verdict::Invalid(it) if it.property != LOST);
    match may_repeat && !has_offsets {
        true => Ok(check_logs(history, &operations, true)?.0),
        false => Ok(report),
    }
}

/// Also returns [`LogChecker::has_offsets`].
fn check_logs(
    history: &History,
    operations: &[Operation],
    repeats: bool,
) -> Result<(ValueReport, bool), HistoryError> {
    let sends = operations.iter().filter(|it| it.f != POLL);
    let mut logs = LogChecker {
        repeats,
        sends_end: sends.filter_map(|it| it.completed).max().unwrap_or(0),
        ..LogChecker::default()
    };
    for operation in operations {
        logs.add_op(operation)
            .map_err(|expected| history.malformed(operation.invoked, expected))?;
    }
    let keys = || logs.keys.iter();
    let wrong = logs.violation.take().or_else(|| {
        keys().find_map(|(key, log)| {
            let wrong = log.find_unexpected().or_else(|| log.find_skipped())?;
            Some((key.clone(), wrong))
        })
    });
    let unread = || keys().find_map(|(key, log)| Some((key.clone(), log.find_unpolled()?)));
    let tail = || keys().find_map(|(key, log)| Some((key, log.unpolled_tail()?)));
    let is_certain = wrong.is_some() || !logs.is_open;
    let verdict = match wrong.or_else(unread) {
        Some(wrong) if is_certain => Verdict::Invalid(witness(wrong)),
        Some((key, (_, why, _))) => Verdict::unknown(format!(
            "key {key}: {why}; polls of unknown outcome may have returned it"
        )),
        None if logs.found_nothing
            && let Some((key, message)) = tail() =>
        {
            Verdict::unknown(format!(
                "key {key}: {message} was acknowledged and never polled, and the last polls found nothing"
            ))
        }
        None => Verdict::Valid,
    };
    let polled = logs.keys.values().map(|log| log.polled.len()).sum();
    let report = ValueReport::new(verdict, operations, logs.keys.len(), polled);
    Ok((report, logs.has_offsets))
}

fn witness((key, (property, why, ops)): (String, LogViolation<'_>)) -> Witness {
    let key = match &*key {
        "" => Value::Null,
        key => key.parse().map_or_else(|_| key.into(), Value::Int),
    };
    Witness::new(property, &key, why, ops.into_iter().map(|op| op.invoked))
}

/// A key as a map names it.
fn key_name(key: Option<&Value>) -> String {
    match key {
        None | Some(Value::Null) => String::new(),
        Some(Value::Text(key)) => key.clone(),
        Some(key) => key.to_string(),
    }
}

/// The parts of `["send", key, message]` or `["poll", …]`.
fn micro_op(value: &Value) -> Option<&[Value]> {
    let Value::List(parts) = value else {
        return None;
    };
    match parts.first() {
        Some(Value::Text(f)) if f == SEND && parts.len() == 3 || f == POLL => Some(parts),
        _ => None,
    }
}

impl<'a> LogChecker<'a> {
    fn add_op(&mut self, op: &'a Operation) -> Result<(), String> {
        let answer = match &op.outcome {
            Outcome::Ok(answer) => Some(answer),
            Outcome::Fail | Outcome::Info => None,
        };
        let (asked, answers) = match (&*op.f, &op.argument) {
            ("debug-topic-partitions", _) => return Ok(()),
            ("assign" | "subscribe" | "crash", _) => {
                let client = self.clients.entry(op.process).or_default();
                *client = LogClient::default();
                client.mode = match &*op.f {
                    "assign" => ConsumerMode::Assigned,
                    "subscribe" => ConsumerMode::Subscribed,
                    _ => ConsumerMode::Unknown,
                };
                return Ok(());
            }
            (SEND | POLL | "txn", asked) if micro_op(asked).is_some() => {
                (slice::from_ref(asked), answer.map(slice::from_ref))
            }
            (SEND | POLL | "txn", Value::List(all))
                if !all.is_empty() && all.iter().all(|it| micro_op(it).is_some()) =>
            {
                match answer {
                    Some(Value::List(answers)) if answers.len() == all.len() => {
                        (&all[..], Some(&answers[..]))
                    }
                    None => (&all[..], None),
                    Some(other) => return Err(format!("{} answers, found {other}", all.len())),
                }
            }
            (SEND, message) => {
                let offset = match answer {
                    Some(Value::Int(offset)) => Some(*offset),
                    Some(Value::Null | Value::Bool(true)) | None => None,
                    Some(other) if other == message => None,
                    Some(other) => return Err(format!("an offset, a whole number, found {other}")),
                };
                self.send(key_name(op.key.as_ref()), message, offset, op);
                return Ok(());
            }
            (POLL, from) => return self.poll(from, answer, op),
            _ => {
                let all = tribunal_histories::objects::OFFSET_LOG.join(", ");
                return Err(format!("an operation ({all}), found {:?}", op.f));
            }
        };
        for (place, asked) in asked.iter().enumerate() {
            let answers = answers.map(|all| micro_op(&all[place]).ok_or("the same, completed"));
            let answers = answers.transpose()?;
            match micro_op(asked) {
                Some([_, key, message]) => {
                    let offset = match answers.and_then(|answers| answers.get(2)) {
                        Some(Value::Int(offset)) => Some(*offset),
                        Some(Value::List(pair)) if pair.get(1) == Some(message) => as_int(&pair[0]),
                        _ => None,
                    };
                    self.send(key_name(Some(key)), message, offset, op);
                }
                // Maelstrom's `history.edn` can lack the answers of its final polls.
                _ if matches!(answers, Some([_])) => self.poll(&Value::Null, None, op)?,
                _ => {
                    let polled = answers.map(|answers| answers.get(1).unwrap_or(&Value::Null));
                    self.poll(&Value::Null, polled, op)?;
                }
            }
        }
        if let Some(client) = self.clients.get_mut(&op.process)
            && client.mode != ConsumerMode::Assigned
        {
            client.at.clear();
        }
        Ok(())
    }

    fn send(&mut self, key: String, message: &'a Value, offset: Option<i64>, op: &'a Operation) {
        let log = self.keys.entry(key.clone()).or_default();
        let sent = log.sent.entry(message).or_insert((op, 0));
        if op.outcome == Outcome::Fail {
            return;
        }
        // Prefer one that did not fail.
        if sent.1 == 0 {
            sent.0 = op;
        }
        sent.1 += 1;
        let is_repeated = |offset: &i64| *message == Value::Int(*offset);
        self.has_offsets |= offset.is_some_and(|offset| !is_repeated(&offset));
        let offset = offset.filter(|offset| !(self.repeats && is_repeated(offset)));
        let Some(offset) = offset else { return };
        let mut wrong = log.record(offset, message, op, false);
        let client = self.clients.entry(op.process).or_default();
        let before = client.sent.insert(key.clone(), (offset, op));
        if let Some((last, before)) = before.filter(|(last, _)| *last > offset) {
            let why = format!("a client sent to offset {last}, and then to {offset}");
            wrong.get_or_insert(("backwards", why, vec![before, op]));
        }
        self.report(&key, wrong);
    }

    fn report(&mut self, key: &str, wrong: Option<LogViolation<'a>>) {
        if let Some(wrong) = wrong {
            self.violation.get_or_insert((key.to_owned(), wrong));
        }
    }

    /// Adds the answer of a poll: a list for one key, or a map for several.
    fn poll(
        &mut self,
        from: &Value,
        answer: Option<&'a Value>,
        op: &'a Operation,
    ) -> Result<(), String> {
        let expected = |found: &Value| format!("a list of [offset, message], found {found}");
        let Some(answer) = answer else {
            self.is_open |= *from == Value::Null;
            // Its position is unknown now.
            if let Some(client) = self.clients.get_mut(&op.process) {
                client.at.clear();
            }
            return Ok(());
        };
        let mut all: Vec<(String, &[Value])> = match answer {
            Value::Map(all) => {
                let list = |(key, list): (&String, &'a Value)| match list {
                    Value::List(list) => Ok((key.clone(), &list[..])),
                    other => Err(expected(other)),
                };
                all.iter().map(list).collect::<Result<_, _>>()?
            }
            Value::List(list) => vec![(key_name(op.key.as_ref()), list)],
            Value::Null if matches!(from, Value::Int(_)) => vec![(key_name(op.key.as_ref()), &[])],
            Value::Null => Vec::new(),
            other => return Err(expected(other)),
        };
        if let Value::Map(asked) = from {
            for key in asked.keys() {
                if all.iter().all(|(it, _)| it != key) {
                    all.push((key.clone(), &[]));
                }
            }
        }
        let is_last = *from == Value::Null && op.invoked > self.sends_end;
        self.found_nothing |= is_last && all.iter().all(|(_, list)| list.is_empty());
        for (key, list) in all {
            let from = match from {
                Value::Map(from) => from.get(&key),
                from => Some(from),
            };
            self.add_polled(key, from.and_then(as_int), list, op)
                .map_err(expected)?;
        }
        Ok(())
    }

    fn add_polled(
        &mut self,
        key: String,
        from: Option<i64>,
        list: &'a [Value],
        op: &'a Operation,
    ) -> Result<(), &'a Value> {
        let log = self.keys.entry(key.clone()).or_default();
        let client = self.clients.entry(op.process).or_default();
        let mut last = match from {
            Some(from) => Some(from.saturating_sub(1)),
            None => client.at.get(&key).copied(),
        };
        let mut wrong = None;
        for pair in list {
            let (offset, message) = match pair {
                Value::List(pair) if pair.len() == 2 => {
                    (as_int(&pair[0]).ok_or(&pair[0])?, &pair[1])
                }
                other => return Err(other),
            };
            wrong = wrong.or_else(|| log.record(offset, message, op, true));
            log.polled.entry(message).or_insert(op);
            match last {
                Some(last) if offset <= last => {
                    let why = format!("a client polled offset {last}, and then {offset}");
                    wrong.get_or_insert(("backwards", why, vec![op]));
                }
                Some(after) if offset > after.saturating_add(1) => log.gaps.push(OffsetGap {
                    after,
                    before: offset,
                    by: op,
                }),
                _ => {}
            }
            last = Some(offset);
        }
        if op.invoked > self.sends_end && !list.is_empty() {
            // Earlier polls met a copy that was only behind.
            log.gaps.retain(|it| {
                it.before != i64::MAX || it.by.node != op.node || Some(it.after) >= last
            });
        }
        match (from, last) {
            (None, Some(last)) => {
                if client.mode != ConsumerMode::Subscribed {
                    client.at.insert(key.clone(), last);
                }
                if log.reached.is_none_or(|(reached, _)| reached < last) {
                    log.reached = Some((last, op));
                }
            }
            (Some(from), _) if list.is_empty() && op.invoked > self.sends_end => {
                log.gaps.push(OffsetGap {
                    after: from.saturating_sub(1),
                    before: i64::MAX,
                    by: op,
                })
            }
            _ => {}
        }
        self.report(&key, wrong);
        Ok(())
    }
}

impl<'a> KeyLog<'a> {
    /// Records that an offset holds a message. Returns the violation if it held another one.
    fn record(
        &mut self,
        offset: i64,
        message: &'a Value,
        by: &'a Operation,
        was_polled: bool,
    ) -> Option<LogViolation<'a>> {
        let place = self.places.entry(offset).or_insert_with(|| {
            self.offsets.entry(message).or_default().push(offset);
            LogSlot {
                message,
                by,
                was_polled,
            }
        });
        place.was_polled |= was_polled;
        (place.message != message).then(|| {
            let why = format!("offset {offset} holds {} and {message}", place.message);
            ("inconsistent-offset", why, vec![place.by, by])
        })
    }

    /// Finds a message that was polled but not sent, or that is at too many offsets.
    fn find_unexpected(&self) -> Option<LogViolation<'a>> {
        let mut polled: Vec<_> = self.polled.iter().collect();
        polled.sort_unstable_by_key(|(_, poll)| poll.invoked);
        let unsent = polled.into_iter().find_map(|(message, poll)| {
            let (why, ops) = match self.sent.get(*message) {
                None => ("but never sent", vec![*poll]),
                Some((send, 0)) => ("though it had failed to be sent", vec![*send, *poll]),
                Some((send, _)) if poll.completed < Some(send.invoked) => {
                    ("before it was sent", vec![*send, *poll])
                }
                Some(_) => return None,
            };
            Some(("unexpected", format!("{message} was polled, {why}"), ops))
        });
        let duplicate = |&LogSlot { message, .. }| {
            let offsets = &self.offsets[message];
            let (_, times) = self.sent.get(message)?;
            (offsets.len() > *times).then(|| {
                let why = format!(
                    "{message} is at the offsets {} and {}",
                    offsets[0], offsets[1]
                );
                let ops = offsets.iter().map(|offset| self.places[offset].by);
                ("duplicate", why, ops.collect())
            })
        };
        unsent.or_else(|| self.places.values().find_map(duplicate))
    }

    /// Finds a message that a client skipped.
    fn find_skipped(&self) -> Option<LogViolation<'a>> {
        self.gaps.iter().find_map(|gap| {
            let (offset, place) = self.places.range(gap.after + 1..gap.before).next()?;
            let end = match gap.before {
                i64::MAX => format!("found nothing from offset {} on", gap.after + 1),
                before => format!("went on to offset {before}"),
            };
            let why = format!("{} is at offset {offset}, but a poll {end}", place.message);
            Some((LOST, why, vec![place.by, gap.by]))
        })
    }

    /// The last message, if nobody polled it.
    fn unpolled_tail(&self) -> Option<&'a Value> {
        let (_, last) = self.places.last_key_value()?;
        (!last.was_polled).then_some(last.message)
    }

    /// Finds a message that nobody polled, although a later one was polled.
    fn find_unpolled(&self) -> Option<LogViolation<'a>> {
        let (reached, by) = self.reached?;
        let mut before = self.places.range(..reached);
        let (offset, place) = before.find(|(_, place)| !place.was_polled)?;
        let what = format!("{} was acknowledged at offset {offset}", place.message);
        let why = format!("{what} and never polled, but offset {reached} was");
        Some((LOST, why, vec![place.by, by]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::total_queue::tests::{read, said};

    fn judged(text: &str) -> String {
        let told = check(&read(&text.replace("; ", "\n"))).expect("a history");
        let said = said(&told.verdict);
        let said = said.split(" (operations").next();
        said.unwrap_or_default().replace("key 1: ", "")
    }

    const SENT: &str = r#"send "a" ok 0; send "b" ok 1; send "c" ok 3"#;

    #[test]
    fn offsets_hold_what_was_sent() {
        let after = |poll: &str| judged(&format!("{SENT}; {poll}"));
        assert_eq!(after(r#"poll null ok [[0,"a"],[1,"b"],[3,"c"]]"#), "valid");
        assert_eq!(after(r#"poll 1 ok [[1,"b"]]"#), "valid");
        assert_eq!(after("poll 4 ok []"), "valid");
        assert_eq!(after(r#"poll 3 ok []; poll 3 ok [[3,"c"]]"#), "valid");
        let wrong = [
            (
                r#"poll 0 ok [[0,"b"]]"#,
                r#"inconsistent-offset: offset 0 holds "a" and "b""#,
            ),
            (
                r#"poll 3 ok [[3,"c"],[4,"a"]]"#,
                r#"duplicate: "a" is at the offsets 0 and 4"#,
            ),
            (
                r#"poll 4 ok [[4,"d"]]"#,
                r#"unexpected: "d" was polled, but never sent"#,
            ),
            (
                r#"send "d" fail null; poll 4 ok [[4,"d"]]"#,
                r#"unexpected: "d" was polled, though it had failed to be sent"#,
            ),
            (
                r#"poll null ok [[1,"b"],[0,"a"]]"#,
                "backwards: a client polled offset 1, and then 0",
            ),
            (
                r#"poll 0 ok [[0,"a"],[3,"c"]]"#,
                r#"lost: "b" is at offset 1, but a poll went on to offset 3"#,
            ),
            (
                "poll 2 ok []",
                r#"lost: "c" is at offset 3, but a poll found nothing from offset 2 on"#,
            ),
            (
                r#"poll null ok [[1,"b"]]"#,
                r#"lost: "a" was acknowledged at offset 0 and never polled, but offset 1 was"#,
            ),
        ];
        for (poll, said) in wrong {
            assert_eq!(after(poll), said, "{poll}");
        }
        let last = after("poll null ok []");
        assert!(
            last.contains(r#""c" was acknowledged and never polled"#),
            "{last}"
        );
        let open = after(r#"poll null info null; poll null ok [[1,"b"]]"#);
        assert!(
            open.ends_with("polls of unknown outcome may have returned it"),
            "{open}"
        );
        // Others may still have been on their way.
        assert_eq!(judged(r#"poll 0 ok []; send "a" ok 0"#), "valid");
        assert_eq!(judged(r#"send "a" ok 5; send "b" ok 4"#), "valid");
        // Answers that only repeat the message tell no offset.
        let repeated = |last: &str| {
            judged(&format!(
                "send 7 ok 7; send 8 ok 8; send 9 ok {last}; poll 0 ok [[0,7],[1,8]]"
            ))
        };
        assert_eq!(repeated("9"), "valid");
        assert!(repeated("2").starts_with("duplicate: "));
    }

    #[test]
    fn lists_of_sends_and_polls_are_read() {
        let sent = r#"send [["send","1",7]] ok [["send","1",[0,7]]]; send ["send","1",9] ok ["send","1",1]"#;
        let after = |poll: &str| judged(&format!("{sent}; {poll}"));
        assert_eq!(
            after(r#"poll [["poll"]] ok [["poll",{"1":[[0,7],[1,9]]}]]"#),
            "valid"
        );
        let skipped =
            after(r#"txn [["poll"],["send",2,7]] ok [["poll",{"1":[[1,9]]}],["send",2,[0,7]]]"#);
        assert!(
            skipped.starts_with("lost: 7 was acknowledged at offset 0"),
            "{skipped}"
        );
        assert!(check(&read(r#"send [["send","1",7]] ok 3"#)).is_err());
        let both = r#"txn [["poll"],["poll"]] ok [["poll",{"1":[[1,9]]}],["poll",{"1":[[0,7]]}]]"#;
        assert!(after(both).starts_with("backwards: "));
    }

    /// A client that does everything.
    #[test]
    fn a_client_that_was_assigned_its_keys_goes_on_where_it_was() {
        let all = |poll: &str, how: &str| {
            let text =
                format!("{SENT}; {how} [1] ok [1]; poll null ok [[0,\"a\"],[1,\"b\"]]; {poll}");
            let history = read(&text.replace("; ", "\n"));
            let mut events = history.events;
            for event in &mut events {
                event.process = tribunal_histories::Process::Client(0);
            }
            said(
                &check(&History::new(history.header, events))
                    .expect("a history")
                    .verdict,
            )
        };
        let again = r#"poll null ok [[1,"b"],[3,"c"]]"#;
        assert!(all(again, "assign").starts_with("backwards: "));
        assert_eq!(all(again, "subscribe"), "valid");
    }
}
