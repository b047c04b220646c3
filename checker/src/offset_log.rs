//! Checks logs with offsets, such as those of Kafka, Redpanda and Maelstrom.
//!
//! Decides whether every message stays at one offset, and reaches the consumers in order. This
//! history is invalid, because the poll skips `b`:
//!
//! ```text
//! send a          ok 0
//! send b          ok 1
//! send c          ok 3
//! poll from 0     ok [[0, a], [3, c]]
//! ```
//!
//! With `[1, b]` in the response, the history would be valid: nothing shows that offset 2 holds a
//! message.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `send` | the message | its offset; null or true if the offset is unknown |
//! | `poll` | the offset to start from; null to go on where the client is | a list of `[offset, message]` |
//! | `send`, `poll`, `txn` | a list of `["send", key, message]` and `["poll"]` | the same list with `["send", key, [offset, message]]` or `["send", key, offset]`, and `["poll", {key: [[offset, message], …]}]` |
//! | `commit-offset` | the last offset that the client has processed | any |
//! | `committed-offset` | none | the offset at which a new consumer starts, or null |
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
//!   holds a message; or no client polled an acknowledged message, although a later one was polled;
//!   or a poll after the last `send` found nothing, although there is a message from its offset on,
//!   and no later poll at the same node found one.
//! - **Uncommitted skip**: a consumer that starts at the committed offset would skip a message that
//!   no client had committed.
//!
//! Kafka does not promise the rest: an offset may have no message, polls may miss new messages
//! while clients still send, and a rebalance may move a subscribed client. A client that neither
//! names offsets nor was assigned its keys may be subscribed, too. Transactions are not checked as a
//! whole (Jepsen's G1c and precommitted reads).
//!
//! The verdict is unknown if a poll of unknown outcome may have returned a missing message, or if
//! no client polled the last messages and the last polls found nothing.
//!
//! Some recorders repeat the message as the response of a `send`. The checker assumes this if every
//! response equals its own message, and polls show other offsets.
//!
//! Source: `jepsen.tests.kafka`.

mod commits;
mod key_log;
mod parse;
mod replay;

use tribunal_histories::{History, HistoryError};

use self::key_log::LOST;
use self::replay::{Replay, SendAnswers};
use crate::Verdict;
use crate::verdict::{ValueReport, Witness};

/// The operation that adds a message.
pub const SEND: &str = "send";
/// The operation that returns messages.
pub const POLL: &str = "poll";
/// The operation that marks the messages up to an offset as processed.
pub const COMMIT_OFFSET: &str = "commit-offset";
/// The operation that returns the offset at which a new consumer starts.
pub const COMMITTED_OFFSET: &str = "committed-offset";

/// Checks that no message is lost, duplicated, moved or read out of order.
///
/// # Errors
///
/// If an operation is not one that the module describes.
pub fn check(history: &History) -> Result<ValueReport, HistoryError> {
    let mut operations = history.operations()?;
    for operation in &mut operations {
        operation.process = history.session_of(operation.process);
    }

    // The replay goes through the operations, and reconstructs the log of each key.
    let mut replay = Replay::run(history, &operations, SendAnswers::Offsets)?;
    let mut verdict = judge(&replay);

    // If repeated messages were mistaken for offsets, they contradict the polls, so try the other
    // interpretation. That is only possible if every returned offset equals its message, which
    // `has_offsets` rules out.
    let is_contradiction = matches!(&verdict, Verdict::Invalid(found) if found.property != LOST);
    if is_contradiction && !replay.has_offsets {
        drop(replay);
        replay = Replay::run(history, &operations, SendAnswers::RepeatedMessages)?;
        verdict = judge(&replay);
    }

    let keys = replay.logs.len();
    let polled = replay.logs.values().map(|log| log.count_polled()).sum();
    Ok(ValueReport::new(verdict, &operations, keys, polled))
}

/// Checks the complete logs. Certain violations come first, so that a doubt cannot hide one.
fn judge(replay: &Replay<'_>) -> Verdict<Witness> {
    if let Some(witness) = &replay.first_violation {
        return Verdict::Invalid(witness.clone());
    }
    for (key, log) in &replay.logs {
        if let Some(breach) = log.find_contradiction() {
            return Verdict::Invalid(breach.into_witness(&key.to_value()));
        }
    }

    for (key, log) in &replay.logs {
        let Some(breach) = log.find_unpolled() else {
            continue;
        };
        if replay.has_unanswered_poll {
            return Verdict::unknown(format!(
                "key {key}: {}; polls of unknown outcome may have returned it",
                breach.why
            ));
        }
        return Verdict::Invalid(breach.into_witness(&key.to_value()));
    }

    // A poll that names no offset does not say where it looked, so its empty response proves no
    // loss.
    for (key, log) in &replay.logs {
        if replay.has_empty_final_poll
            && let Some(message) = log.unpolled_tail()
        {
            return Verdict::unknown(format!(
                "key {key}: {message} was acknowledged and never polled, and the last polls found nothing"
            ));
        }
    }
    Verdict::Valid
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
        // Other messages may still have been on their way.
        assert_eq!(judged(r#"poll 0 ok []; send "a" ok 0"#), "valid");
        assert_eq!(judged(r#"send "a" ok 5; send "b" ok 4"#), "valid");
        // Responses that only repeat the message reveal no offset.
        let repeated = |last: &str| {
            judged(&format!(
                "send 7 ok 7; send 8 ok 8; send 9 ok {last}; poll 0 ok [[0,7],[1,8]]"
            ))
        };
        assert_eq!(repeated("9"), "valid");
        assert!(repeated("2").starts_with("duplicate: "));
    }

    #[test]
    fn a_committed_offset_skips_only_processed_messages() {
        let after = |operations: &str| judged(&format!("{SENT}; {operations}"));
        for valid in [
            "committed-offset null ok null",
            "committed-offset null ok 0",
            // A server may store the last processed offset, the next one, or an older one.
            "commit-offset 1 ok 1; committed-offset null ok 1",
            "commit-offset 1 ok 1; committed-offset null ok 3",
            "commit-offset 3 ok 3; committed-offset null ok 0",
            "commit-offset 3 ok 3; commit-offset 0 ok 0; committed-offset null ok 4",
            "commit-offset 1 info null; committed-offset null ok 2",
            "commit-offset 1 fail null; committed-offset null ok 2",
        ] {
            assert_eq!(after(valid), "valid", "{valid}");
        }

        assert_eq!(
            after("commit-offset 0 ok 0; committed-offset null ok 2"),
            r#"uncommitted-skip: the committed offset was 2, so a new consumer skips "b" at offset 1, but clients had committed only up to offset 0"#
        );
        let early = after("committed-offset null ok 1; commit-offset 3 ok 3");
        assert!(
            early.ends_with("no client had committed an offset"),
            "{early}"
        );
        assert!(check(&read(r#"committed-offset null ok "1""#)).is_err());
    }

    #[test]
    fn a_late_commit_excuses_no_empty_final_poll() {
        let verdict = judged(&format!("{SENT}; poll 2 ok []; commit-offset 1 ok 1"));
        assert!(verdict.starts_with("lost: "), "{verdict}");
    }

    #[test]
    fn the_highest_offset_is_an_offset_like_any_other() {
        let max = i64::MAX;
        let sent = format!(r#"send "a" ok 0; send "b" ok 1; send "c" ok {max}"#);

        assert_eq!(
            judged(&format!(r#"{sent}; poll 0 ok [[0,"a"],[{max},"c"]]"#)),
            format!(r#"lost: "b" is at offset 1, but a poll went on to offset {max}"#)
        );
        assert!(judged(&format!("{sent}; poll 2 ok []")).starts_with("lost: "));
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
        let with_offset = r#"poll [["poll","1",0]] ok [["poll","1",[[0,8]]]]"#;
        assert!(check(&read(with_offset)).is_err());
        let both = r#"txn [["poll"],["poll"]] ok [["poll",{"1":[[1,9]]}],["poll",{"1":[[0,7]]}]]"#;
        assert!(after(both).starts_with("backwards: "));
    }

    /// One client performs all operations.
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
