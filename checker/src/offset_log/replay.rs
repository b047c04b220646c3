//! Replays the sends and polls of a history of logs like Kafka's, to follow each client and fill in
//! each log. The checker in `offset_log` then looks for lost or moved messages in the result.
//!
//! Each key has a log. For example, `send a` returns offset 0 and `send b` offset 1, so the log
//! gets both. A poll that returns `[[1, "c"]]` is then a violation at once. A poll that skips an
//! offset only leaves a note in the log, because a later operation may show a message there.
//!
//! Operations come in a plain form, and in Jepsen's form with a list of *micro-operations*:
//!
//! | operation | argument | response |
//! |---|---|---|
//! | `send` | `"a"` | `4`, the offset |
//! | `poll` | `4`, the offset to start from; null continues from the client's position | `[[4, "a"]]` |
//! | Jepsen's | `[["send", "k", "a"], ["poll"]]` | `[["send", "k", [4, "a"]], ["poll", {"k": [[4, "a"]]}]]` |

use std::collections::BTreeMap;
use std::slice;

use rustc_hash::FxHashMap;
use tribunal_histories::{History, HistoryError, Operation, Outcome, Value};

use super::key_log::{BACKWARDS, KeyLog, OffsetSeen};
use super::parse::{self, Batch, LogKey, micro_op};
use super::{COMMIT_OFFSET, COMMITTED_OFFSET, POLL, SEND};
use crate::verdict::{Breach, Witness};

/// The meaning of a response to `send` that equals the message, as in `send 3` that returns 3. The
/// checker first assumes `Offsets`, and tries the other meaning if the polls contradict that.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum SendAnswers {
    #[default]
    Offsets,
    /// The recorder repeated the message, so the offset is unknown.
    RepeatedMessages,
}

/// The offsets that a client has reached.
#[derive(Default)]
struct LogClient<'a> {
    mode: ConsumerMode,
    /// The last offset that the client polled, for each key whose next poll must continue from
    /// there. A rebalance can move a client, so `mode` decides how long an entry is kept:
    ///
    /// | mode | kept |
    /// |---|---|
    /// | `Assigned` | across operations |
    /// | `Subscribed` | never |
    /// | `Unknown` | across plain polls, but only to the end of an operation in Jepsen's form |
    ///
    /// A poll without a response clears all entries.
    last_polled: FxHashMap<LogKey, i64>,
    /// The offset of the client's last `send`, for each key.
    last_sent: FxHashMap<LogKey, OffsetSeen<'a>>,
}

/// The way in which a client got its keys.
#[derive(Default, PartialEq)]
enum ConsumerMode {
    #[default]
    Unknown,
    /// The client chose its keys.
    Assigned,
    /// A rebalance can change the client's keys at any time.
    Subscribed,
}

/// All logs and clients, after the operations so far.
#[derive(Default)]
pub(super) struct Replay<'a> {
    pub(super) logs: BTreeMap<LogKey, KeyLog<'a>>,
    /// The first violation that showed during the replay, such as two messages at one offset.
    pub(super) first_violation: Option<Witness>,
    /// True if a `send` returned a number that differs from its message. That rules out
    /// `SendAnswers::RepeatedMessages`.
    pub(super) has_offsets: bool,
    /// True if a poll without an offset got no response. A message that seems lost may have gone to
    /// that poll.
    pub(super) has_unanswered_poll: bool,
    /// True if a final poll without an offset found nothing. If the last messages were never
    /// polled, they may then be lost, but the history does not show where that poll looked.
    pub(super) has_empty_final_poll: bool,
    clients: FxHashMap<u64, LogClient<'a>>,
    send_answers: SendAnswers,
    /// The last completion of any operation that is neither a poll nor about committed offsets.
    /// Polls that begin later are *final*.
    final_polls_after: u64,
}

impl<'a> Replay<'a> {
    pub(super) fn run(
        history: &History,
        operations: &'a [Operation],
        send_answers: SendAnswers,
    ) -> Result<Self, HistoryError> {
        let of_consumers = [POLL, COMMIT_OFFSET, COMMITTED_OFFSET];
        let others = operations
            .iter()
            .filter(|op| !of_consumers.contains(&&*op.f));
        let mut replay = Replay {
            send_answers,
            final_polls_after: others.filter_map(|op| op.completed).max().unwrap_or(0),
            ..Replay::default()
        };

        for op in operations {
            replay
                .add_op(op)
                .map_err(|expected| history.malformed(op.invoked, expected))?;
        }
        Ok(replay)
    }

    /// Adds an operation in any of its forms. The error describes the expected input.
    fn add_op(&mut self, op: &'a Operation) -> Result<(), String> {
        let answer = match &op.outcome {
            Outcome::Ok(answer) => Some(answer),
            Outcome::Fail | Outcome::Info => None,
        };

        match (&*op.f, &op.argument) {
            // A diagnostic of Jepsen's workload, which neither sends nor polls.
            ("debug-topic-partitions", _) => {}
            ("assign", _) => self.reset_client(op.process, ConsumerMode::Assigned),
            ("subscribe", _) => self.reset_client(op.process, ConsumerMode::Subscribed),
            ("crash", _) => self.reset_client(op.process, ConsumerMode::Unknown),
            // Jepsen's form, with a single micro-operation or a list of them.
            (SEND | POLL | "txn", request) if micro_op(request).is_some() => {
                self.add_micro_ops(slice::from_ref(request), answer.map(slice::from_ref), op)?;
            }
            (SEND | POLL | "txn", Value::List(requests)) if parse::are_micro_ops(requests) => {
                let answers = answer.map(|answer| parse::micro_answers(answer, requests.len()));
                self.add_micro_ops(requests, answers.transpose()?, op)?;
            }
            // The plain form.
            (SEND, message) => {
                let offset = parse::sent_offset(message, answer)?;
                self.add_send(LogKey::new(op.key.as_ref()), message, offset, op);
            }
            (POLL, from) => self.add_poll(from, answer, op)?,
            (COMMIT_OFFSET, _) => self.log_of(op).commits.record_commit(op)?,
            (COMMITTED_OFFSET, _) => {
                let answer = answer.unwrap_or(&Value::Null);
                self.log_of(op).commits.record_listing(answer, op)?;
            }
            _ => {
                let all = tribunal_histories::objects::OFFSET_LOG.join(", ");
                return Err(format!("an operation ({all}), found {:?}", op.f));
            }
        }
        Ok(())
    }

    fn log_of(&mut self, op: &Operation) -> &mut KeyLog<'a> {
        self.logs.entry(LogKey::new(op.key.as_ref())).or_default()
    }

    fn reset_client(&mut self, process: u64, mode: ConsumerMode) {
        let client = LogClient {
            mode,
            ..LogClient::default()
        };
        self.clients.insert(process, client);
    }

    /// Adds an operation in Jepsen's form. `answers` has one entry for each request.
    fn add_micro_ops(
        &mut self,
        requests: &'a [Value],
        answers: Option<&'a [Value]>,
        op: &'a Operation,
    ) -> Result<(), String> {
        for (index, request) in requests.iter().enumerate() {
            // The error completes the sentence "expected …": each response must be a
            // micro-operation too.
            let answer = match answers {
                Some(answers) => Some(micro_op(&answers[index]).ok_or("the same, completed")?),
                None => None,
            };
            // A send has three parts: `["send", key, message]`. A request to poll is just
            // `["poll"]`.
            if let Some([f, key, message]) = micro_op(request) {
                if matches!(f, Value::Text(f) if f == POLL) {
                    return Err(r#"a poll without a key or an offset, as in ["poll"]"#.to_owned());
                }
                let offset = answer.and_then(|answer| parse::micro_sent_offset(message, answer));
                self.add_send(LogKey::new(Some(key)), message, offset, op);
            } else {
                // Maelstrom's `history.edn` can lack the responses of its final polls.
                let polled = answer.and_then(|answer| answer.get(1));
                self.add_poll(&Value::Null, polled, op)?;
            }
        }

        // A rebalance may move the client before its next operation. Only an assigned client is
        // safe from that; one in an unknown mode may be subscribed.
        if let Some(client) = self.clients.get_mut(&op.process)
            && client.mode != ConsumerMode::Assigned
        {
            client.last_polled.clear();
        }
        Ok(())
    }

    fn add_send(
        &mut self,
        key: LogKey,
        message: &'a Value,
        offset: Option<i64>,
        op: &'a Operation,
    ) {
        let log = self.logs.entry(key.clone()).or_default();
        log.count_send(message, op);

        // Only an acknowledged `send` has an offset.
        let Some(offset) = offset else { return };
        // An offset that equals the message may be only an echo of the message.
        if *message != Value::Int(offset) {
            self.has_offsets = true;
        } else if self.send_answers == SendAnswers::RepeatedMessages {
            return;
        }
        let mut breach = log.record_sent(offset, message, op);

        let client = self.clients.entry(op.process).or_default();
        let sent = OffsetSeen { offset, by: op };
        if let Some(last) = client.last_sent.insert(key.clone(), sent)
            && last.offset > offset
        {
            let why = format!(
                "a client sent to offset {}, and then to {offset}",
                last.offset
            );
            breach.get_or_insert(Breach::new(BACKWARDS, why, vec![last.by, op]));
        }
        self.keep_if_first(&key, breach);
    }

    fn add_poll(
        &mut self,
        from: &Value,
        answer: Option<&'a Value>,
        op: &'a Operation,
    ) -> Result<(), String> {
        let names_no_offset = *from == Value::Null;
        let Some(answer) = answer else {
            // The poll may have moved the client past messages that the history does not show.
            self.has_unanswered_poll |= names_no_offset;
            if let Some(client) = self.clients.get_mut(&op.process) {
                client.last_polled.clear();
            }
            return Ok(());
        };

        let batches = parse::batches(from, answer, op)?;
        let is_empty = batches.iter().all(|batch| batch.entries.is_empty());
        self.has_empty_final_poll |= names_no_offset && is_empty && self.is_final(op);

        for batch in batches {
            self.add_batch(batch, op)?;
        }
        Ok(())
    }

    /// Adds the messages that a poll returned for one key.
    fn add_batch(&mut self, batch: Batch<'a>, op: &'a Operation) -> Result<(), String> {
        let Batch { key, from, entries } = batch;
        let is_final = self.is_final(op);
        let log = self.logs.entry(key.clone()).or_default();
        let client = self.clients.entry(op.process).or_default();

        // `position` is the last offset that the client has passed, if that is known. A poll from
        // offset 4 begins with position 3. `record_polled` advances it to the last polled message.
        let mut position = match from {
            Some(from) => Some(from.saturating_sub(1)),
            None => client.last_polled.get(&key).copied(),
        };
        let breach = log.record_polled(entries, &mut position, op)?;

        if let Some(position) = position {
            // All sends have ended before a final poll. So if that poll finds nothing, any message
            // after `position` seems lost. Record the empty poll only if it named its offset,
            // because only then is it certain where it looked. The node may just be behind, so a
            // later final poll that finds messages excuses the empty ones.
            if is_final && !entries.is_empty() {
                log.excuse_empty_polls(position, op);
            } else if is_final && from.is_some() {
                log.record_empty_poll(position, op);
            }

            // A client that names its offsets may start anywhere, so it has no position to keep.
            if from.is_none() {
                // The log uses the highest position to find messages that no client has polled.
                log.record_progress(position, op);
                if client.mode != ConsumerMode::Subscribed {
                    client.last_polled.insert(key.clone(), position);
                }
            }
        }

        self.keep_if_first(&key, breach);
        Ok(())
    }

    fn is_final(&self, poll: &Operation) -> bool {
        poll.invoked > self.final_polls_after
    }

    /// Keeps a violation on `key` (a `Breach`) as the counterexample, unless there is one already.
    fn keep_if_first(&mut self, key: &LogKey, breach: Option<Breach<'a>>) {
        if self.first_violation.is_none() {
            self.first_violation = breach.map(|breach| breach.into_witness(&key.to_value()));
        }
    }
}
