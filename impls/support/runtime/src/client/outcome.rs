//! Decides, after each attempt of a built-in client, whether to try again, and which outcome the
//! history records. A wrong `fail` would cause a false violation. `RetryState` applies these rules,
//! and uses no sockets or clocks, so that tests are simple:
//!
//! - `fail` means that the operation never takes effect. This requires that the attempt was
//!   certainly not accepted, and that no earlier one may have been.
//! - An operation that was lost after the first byte left, or refused because the session is gone,
//!   may still take effect: `info`.
//! - A read changes nothing, so a read without an answer is a `fail`.
//! - After a loss, an operation is repeated only with the same *ticket*: its session and serial
//!   number. If a repeated cas does not match, the outcome is still `info`, because the first
//!   attempt may have taken effect in a system that does not recognise tickets. A system that has
//!   opened a session promises to repeat its first response (Raft paper, §8), so there the mismatch
//!   is final.
//! - A redirect, or any other refusal before acceptance, has no effect: the operation may be sent
//!   to another node, with or without a ticket.

use std::fmt::Debug;

use crate::adapter::{Completion, NodeNumber};
use crate::service::Code;

/// The result of one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Attempt<T> {
    /// There was no connection, so nothing was sent.
    NotSent(String),
    /// The request may have been sent, but no answer arrived.
    Lost(String),
    /// The system performed the operation.
    Done(T),
    /// The system refused.
    Refused {
        /// The reason.
        code: Code,
        /// The reason in words.
        text: String,
        /// The node that may accept the operation.
        leader: Option<NodeNumber>,
    },
}

/// The next action after an attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextAttempt<T> {
    /// Stop: this is the outcome.
    End(OpOutcome<T>),
    /// Ask this node at once.
    Ask(NodeNumber),
    /// Wait a little, and ask any node.
    AskAgain,
}

/// The outcome of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpOutcome<T> {
    /// The operation took effect, or the read returned.
    Ok(T),
    /// The operation never takes effect.
    Fail(String),
    /// The operation never takes effect because of the system's data, as when a cas does not match.
    Refused(String),
    /// The outcome is unknown.
    Info(String),
}

impl<T> OpOutcome<T> {
    /// Converts the outcome into the completion that a history records.
    pub fn completion(self, value: impl FnOnce(T) -> tribunal_histories::Value) -> Completion {
        match self {
            OpOutcome::Ok(answer) => Completion::Ok(value(answer)),
            OpOutcome::Fail(why) => Completion::Fail(why),
            OpOutcome::Refused(why) => Completion::Refused(why),
            OpOutcome::Info(why) => Completion::Info(why),
        }
    }
}

/// The state of an operation, from its first attempt to its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetryState {
    read: bool,
    /// True if the operation may be repeated after a loss. The caller may allow that only for a
    /// read, or for an operation with a ticket.
    retry: bool,
    /// The number of redirects that the client may still follow without a pause.
    redirects_left: u32,
    redirects_max: u32,
    /// True if some attempt may have been accepted.
    maybe_accepted: bool,
    /// True if every attempt gets the response of the first attempt that was executed.
    has_session: bool,
    /// The reason why the latest attempt failed.
    last_error: String,
}

impl RetryState {
    /// Creates the state of an operation that has not been attempted yet.
    pub fn new(read: bool, retry: bool, redirects_max: u32) -> RetryState {
        RetryState {
            read,
            retry,
            redirects_left: redirects_max,
            redirects_max,
            maybe_accepted: false,
            has_session: false,
            last_error: "not tried".to_owned(),
        }
    }

    /// Marks the operation as a command with a ticket of a session.
    pub(super) fn in_session(self) -> RetryState {
        RetryState {
            has_session: true,
            ..self
        }
    }

    /// Decides what to do after an attempt.
    pub fn after<T>(&mut self, attempt: Attempt<T>) -> NextAttempt<T> {
        match attempt {
            Attempt::Done(answer) => NextAttempt::End(OpOutcome::Ok(answer)),
            Attempt::NotSent(why) => self.not_accepted(why, None),
            Attempt::Lost(why) => {
                self.maybe_accepted = true;
                self.last_error = why;
                self.again_or_give_up()
            }
            Attempt::Refused { code, text, leader } => self.refused(code, &text, leader),
        }
    }

    /// Returns the outcome if no further attempt is made.
    pub fn give_up<T>(&self) -> OpOutcome<T> {
        if self.read || !self.maybe_accepted {
            OpOutcome::Fail(self.last_error.clone())
        } else {
            OpOutcome::Info(self.last_error.clone())
        }
    }

    fn refused<T>(&mut self, code: Code, why: &str, leader: Option<NodeNumber>) -> NextAttempt<T> {
        let why = format!("{why} ({})", code.0);
        match code {
            Code::TEMPORARILY_UNAVAILABLE | Code::ABORT => self.not_accepted(why, leader),
            // The data caused the refusal, as when a cas does not match. A session repeats its
            // first response, so this is final even after a lost attempt.
            code if code.is_about_the_object() && self.has_session => {
                NextAttempt::End(OpOutcome::Refused(why))
            }
            // This attempt had no effect, and another would fail too: a cas did not match, or the
            // request is wrong. `give_up` still returns `Info` if an earlier attempt was lost.
            code if code.is_definite() => {
                self.last_error = why;
                NextAttempt::End(match self.give_up() {
                    OpOutcome::Fail(why) if code.is_about_the_object() => OpOutcome::Refused(why),
                    outcome => outcome,
                })
            }
            // Once its session is gone, a ticket cannot reveal whether the command was executed.
            Code::SESSION_UNKNOWN | Code::SESSION_SUPERSEDED => {
                self.maybe_accepted = true;
                self.last_error = why;
                NextAttempt::End(self.give_up())
            }
            // Any other code leaves the outcome open, like a lost response.
            _ => self.after(Attempt::Lost(why)),
        }
    }

    /// Handles an attempt that certainly had no effect, and follows its redirect if there is one.
    fn not_accepted<T>(&mut self, why: String, leader: Option<NodeNumber>) -> NextAttempt<T> {
        self.last_error = why;
        if let Some(leader) = leader
            && self.redirects_left > 0
        {
            self.redirects_left -= 1;
            return NextAttempt::Ask(leader);
        }
        self.again_or_give_up()
    }

    fn again_or_give_up<T>(&mut self) -> NextAttempt<T> {
        if self.retry {
            // The client pauses before the next attempt, so it may follow redirects again.
            self.redirects_left = self.redirects_max;
            NextAttempt::AskAgain
        } else {
            NextAttempt::End(self.give_up())
        }
    }
}

#[doc(hidden)] // former names
pub use self::{NextAttempt as Next, OpOutcome as Verdict, RetryState as Course};

#[cfg(test)]
mod tests {
    use super::*;

    type A = Attempt<i64>;

    fn not_sent() -> A {
        Attempt::NotSent("no connection".into())
    }

    fn lost() -> A {
        Attempt::Lost("it broke".into())
    }

    fn refused(code: Code) -> A {
        Attempt::Refused {
            code,
            text: "no".into(),
            leader: None,
        }
    }

    fn redirected(leader: NodeNumber) -> A {
        Attempt::Refused {
            code: Code::TEMPORARILY_UNAVAILABLE,
            text: "elsewhere".into(),
            leader: Some(leader),
        }
    }

    /// Applies each attempt in turn and then the deadline, and returns a summary of what happened.
    fn course(read: bool, retry: bool, attempts: Vec<A>) -> String {
        let mut course = RetryState::new(read, retry, 2);
        let mut steps = Vec::new();
        for attempt in attempts {
            match course.after(attempt) {
                NextAttempt::Ask(node) => steps.push(format!("ask n{node}")),
                NextAttempt::AskAgain => steps.push("again".to_owned()),
                NextAttempt::End(outcome) => {
                    steps.push(word(&outcome));
                    return steps.join(", ");
                }
            }
        }
        steps.push(format!("late: {}", word(&course.give_up::<i64>())));
        steps.join(", ")
    }

    fn word(outcome: &OpOutcome<i64>) -> String {
        match outcome {
            OpOutcome::Ok(value) => format!("ok {value}"),
            OpOutcome::Fail(_) => "fail".to_owned(),
            OpOutcome::Refused(_) => "refused".to_owned(),
            OpOutcome::Info(_) => "info".to_owned(),
        }
    }

    fn write(attempts: Vec<A>) -> String {
        course(false, false, attempts)
    }

    fn retried(attempts: Vec<A>) -> String {
        course(false, true, attempts)
    }

    fn read(attempts: Vec<A>) -> String {
        course(true, false, attempts)
    }

    #[test]
    fn a_write_without_a_ticket_is_asked_once() {
        assert_eq!(write(vec![Attempt::Done(1)]), "ok 1");
        assert_eq!(write(vec![not_sent()]), "fail");
        assert_eq!(write(vec![lost()]), "info");
        assert_eq!(write(vec![]), "late: fail");
        assert_eq!(write(vec![refused(Code::TEMPORARILY_UNAVAILABLE)]), "fail");
        assert_eq!(write(vec![refused(Code::ABORT)]), "fail");
        assert_eq!(write(vec![refused(Code::PRECONDITION_FAILED)]), "refused");
        assert_eq!(write(vec![refused(Code::KEY_DOES_NOT_EXIST)]), "refused");
        assert_eq!(write(vec![refused(Code::TXN_CONFLICT)]), "refused");
        assert_eq!(write(vec![refused(Code::MALFORMED_REQUEST)]), "fail");
        assert_eq!(write(vec![refused(Code::CRASH)]), "info");
        assert_eq!(write(vec![refused(Code(0))]), "info");
        assert_eq!(write(vec![refused(Code(4711))]), "info");
    }

    #[test]
    fn a_redirect_is_followed_since_nothing_was_accepted() {
        assert_eq!(write(vec![redirected(2), Attempt::Done(1)]), "ask n2, ok 1");
        assert_eq!(write(vec![redirected(2), lost()]), "ask n2, info");
        assert_eq!(write(vec![redirected(2), not_sent()]), "ask n2, fail");
        assert_eq!(
            write(vec![redirected(2), redirected(1), redirected(2)]),
            "ask n2, ask n1, fail"
        );
    }

    #[test]
    fn a_retried_write_fails_only_if_no_attempt_may_have_been_accepted() {
        let unavailable = || refused(Code::TEMPORARILY_UNAVAILABLE);
        assert_eq!(
            retried(vec![not_sent(), unavailable()]),
            "again, again, late: fail"
        );
        assert_eq!(
            retried(vec![lost(), unavailable()]),
            "again, again, late: info"
        );
        assert_eq!(
            retried(vec![lost(), not_sent()]),
            "again, again, late: info"
        );
        assert_eq!(
            retried(vec![lost(), redirected(3)]),
            "again, ask n3, late: info"
        );
        assert_eq!(
            retried(vec![lost(), refused(Code::MALFORMED_REQUEST)]),
            "again, info"
        );
        assert_eq!(
            retried(vec![refused(Code::CRASH), Attempt::Done(1)]),
            "again, ok 1"
        );
        assert_eq!(retried(vec![refused(Code::CRASH)]), "again, late: info");
    }

    #[test]
    fn a_mismatch_after_a_lost_attempt_leaves_the_outcome_open() {
        assert_eq!(
            retried(vec![lost(), refused(Code::PRECONDITION_FAILED)]),
            "again, info"
        );
        assert_eq!(
            retried(vec![lost(), refused(Code::KEY_DOES_NOT_EXIST)]),
            "again, info"
        );
    }

    #[test]
    fn a_session_that_is_gone_leaves_the_outcome_open() {
        for code in [Code::SESSION_UNKNOWN, Code::SESSION_SUPERSEDED] {
            assert_eq!(retried(vec![refused(code)]), "info");
            assert_eq!(retried(vec![lost(), refused(code)]), "again, info");
        }
    }

    #[test]
    fn a_read_without_an_answer_is_a_fail() {
        assert_eq!(read(vec![Attempt::Done(1)]), "ok 1");
        assert_eq!(read(vec![lost()]), "fail");
        assert_eq!(read(vec![not_sent()]), "fail");
        assert_eq!(read(vec![refused(Code::CRASH)]), "fail");
        assert_eq!(
            course(true, true, vec![lost(), lost()]),
            "again, again, late: fail"
        );
    }

    #[test]
    fn the_redirect_count_resets_after_a_pause() {
        let attempts = vec![redirected(2), redirected(1), redirected(2), redirected(1)];
        assert_eq!(
            retried(attempts),
            "ask n2, ask n1, again, ask n1, late: fail"
        );
    }

    #[test]
    fn a_session_answers_for_a_lost_attempt_too() {
        let mut retry = RetryState::new(false, true, 2).in_session();
        assert_eq!(retry.after(lost()), NextAttempt::AskAgain);
        assert!(matches!(
            retry.after(refused(Code::PRECONDITION_FAILED)),
            NextAttempt::End(OpOutcome::Refused(_))
        ));
    }
}
