//! A lease: a lock that its holder may lose at any time.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `acquire` | null | the term, a number larger than all before; false: another process holds the lease |
//! | `renew` | the term | null, true, or the term: the process still holds the lease; false: it does not, and never will again |
//! | `guarded` | the term | like `renew`, for an operation that only the holder may perform |
//! | `release` | the term | null, true, or the term: the lease is free; false: as for `renew` |
//!
//! The initial value is null, the last term, or `[term, process]` if that process holds the lease.
//!
//! A lease expires by itself, which no operation shows. So only these rules are checked:
//!
//! - An acquire is always possible. It ends any earlier lease, and its term is larger.
//! - `renew`, `guarded` and `release` fail with an old term, or in a process other than the holder.
//! - After one of them has failed, none succeeds with the same term.
//!
//! The holder is a process. A client that continues as another process, as it must after an `info`,
//! holds nothing until it acquires the lease again.
//!
//! See Gray and Cheriton, "Leases" (SOSP 1989). Terms are like etcd's epochs and Chubby's
//! sequencers (Burrows, OSDI 2006, section 2.4). The time at which a lease expires depends on
//! clocks, which a history of responses cannot show. So an early expiry is no violation, and
//! neither is a late one without consequences.
//!
//! # Calls of unknown outcome
//!
//! The search may leave such a call out, which covers the case that it changed nothing. If it keeps
//! the call, `step` assumes one outcome. None of these assumptions rules out a valid history:
//!
//! - An acquire gets the smallest possible term, as in [`super::fenced_lock`]. That allows every
//!   later acquire that a larger term would. Only the call's own process could use the real term,
//!   and a process makes no call after an unknown outcome.
//! - A `renew` or a `guarded` changes nothing. Its only other outcome, a failure, would end the
//!   lease, and so allow fewer later calls.
//! - A `release` frees the lease, if its process holds it under that term.

use tribunal_histories::{Value, objects};

use super::fenced_lock::{show_token_and_holder, token_and_holder};
use super::parse::{Parsed, done_or_refused, integer, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};

/// The specification of a lease; the [module](self) lists its operations.
#[derive(Clone, Copy, Debug)]
pub struct Lease {
    initial: Term,
}

/// The state of a lease: its latest term, together with the holder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Term {
    /// The last term, or the smallest that it can be.
    pub term: i128,
    /// The process that holds the lease, as far as operations show.
    pub holder: Option<u64>,
}

/// A call to a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LeaseCall {
    /// Acquires the lease for this process.
    Acquire(u64),
    /// Checks that this process still holds the lease, under this term.
    Renew(u64, i64),
    /// Releases the lease, for this process and term.
    Release(u64, i64),
}

/// The response of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LeaseReturn {
    /// The process holds the lease, under this term.
    Term(i64),
    /// The process held the lease, and the operation took effect.
    Done,
    /// An acquire found another holder, or any other call came too late.
    Refused,
}

impl Specification for Lease {
    type State = Term;
    type Call = LeaseCall;
    type Return = LeaseReturn;

    fn initial(&self) -> Term {
        self.initial
    }

    fn step(&self, state: &Term, call: &LeaseCall, returned: Option<&LeaseReturn>) -> Option<Term> {
        use LeaseCall::{Acquire, Release, Renew};
        use LeaseReturn::{Done, Refused};
        let freed = Term {
            holder: None,
            ..*state
        };
        match (*call, returned) {
            (Acquire(process), None) => Some(Term {
                term: state.term + 1,
                holder: Some(process),
            }),
            (Acquire(process), Some(LeaseReturn::Term(term))) => {
                Some(held(process, *term)).filter(|after| after.term > state.term)
            }
            (Acquire(_), Some(Refused)) => state.holder.is_some().then_some(*state),
            (Renew(..), None) => Some(*state),
            (Renew(process, term), Some(Done)) => (*state == held(process, term)).then_some(*state),
            (Release(process, term), Some(Done)) => {
                (*state == held(process, term)).then_some(freed)
            }
            // A refusal to the holder shows that the lease has expired, so it ends like a released
            // one.
            (Release(process, term), None)
            | (Renew(process, term) | Release(process, term), Some(Refused)) => {
                let is_held = *state == held(process, term);
                Some(if is_held { freed } else { *state })
            }
            // These responses belong to other calls.
            (Acquire(_), Some(Done)) | (Renew(..) | Release(..), Some(LeaseReturn::Term(_))) => {
                None
            }
        }
    }

    /// Gives the search a hint:
    ///
    /// - `Observe`: the call changes nothing. With `Some`, it is possible only in that state.
    /// - `change`: the call leads from one state to another.
    /// - `Total`: the call is possible in every state.
    /// - `Other`: no hint.
    fn effect(&self, call: &LeaseCall, returned: Option<&LeaseReturn>) -> Effect<Term> {
        use LeaseCall::{Acquire, Release, Renew};
        use LeaseReturn::{Done, Refused};
        match (*call, returned) {
            (Acquire(_), Some(Refused)) | (Renew(..), None) => Effect::Observe(None),
            (Renew(process, term), Some(Done)) => Effect::Observe(Some(held(process, term))),
            (Release(process, term), None | Some(Done)) => {
                let from = held(process, term);
                let holder = None;
                Effect::change(from, Term { holder, ..from })
            }
            (Acquire(_), None) | (Renew(..) | Release(..), Some(Refused)) => Effect::Total,
            (Acquire(_), Some(_)) | (Renew(..) | Release(..), Some(LeaseReturn::Term(_))) => {
                Effect::Other
            }
        }
    }
}

fn held(process: u64, term: i64) -> Term {
    Term {
        term: term.into(),
        holder: Some(process),
    }
}

impl Recorded for Lease {
    const FUNCTIONS: &'static [&'static str] = objects::LEASE;

    fn holding(initial: &Value) -> Result<Self, String> {
        let (term, holder) = token_and_holder(initial)?;
        Ok(Lease {
            initial: Term { term, holder },
        })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<LeaseCall, String> {
        let term = || integer(asked.argument, "the term of the lease, a whole number");
        let process = asked.process;
        Ok(match asked.f {
            "acquire" => LeaseCall::Acquire(process),
            "renew" | "guarded" => LeaseCall::Renew(process, term()?),
            "release" => LeaseCall::Release(process, term()?),
            _ => return Err(unknown_op(asked, Self::FUNCTIONS)),
        })
    }

    fn returned(&self, call: &LeaseCall, value: &Value) -> Parsed<LeaseReturn> {
        Ok(Some(match *call {
            LeaseCall::Acquire(_) if *value == Value::Bool(false) => LeaseReturn::Refused,
            LeaseCall::Acquire(_) => {
                LeaseReturn::Term(integer(value, "the term, a whole number, or false")?)
            }
            LeaseCall::Renew(_, term) | LeaseCall::Release(_, term) => {
                done_or_refused(value, &term.into(), LeaseReturn::Done, LeaseReturn::Refused)?
            }
        }))
    }

    /// Only a failed acquire counts as a refusal, because only that changes nothing.
    fn refused(&self, call: &LeaseCall) -> Option<LeaseReturn> {
        matches!(call, LeaseCall::Acquire(_)).then_some(LeaseReturn::Refused)
    }

    fn show(&self, state: &Term) -> Value {
        show_token_and_holder(state.term, state.holder)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check_covering, is_valid};

    #[test]
    fn a_lease_keeps_the_laws() {
        check_covering::<Lease>(
            &["null", "5", "[5,1]"],
            &[
                (1, "acquire", "null", "[1,2,5,7,false]"),
                (1, "renew", "5", "[null,false]"),
                (1, "renew", "1", "[true,false]"),
                (1, "guarded", "7", "[7,false]"),
                (1, "release", "5", "[null,false]"),
                (2, "acquire", "null", "[1,3,6,false]"),
                (2, "renew", "6", "[null,false]"),
                (2, "release", "3", "[3,false]"),
            ],
            2,
        );
    }

    #[test]
    fn calls_with_an_old_term_fail() {
        let taken_over = "
            0 acquire null -> 1
            0 renew 1 -> true
            1 acquire null -> 2
            0 guarded 1 -> ";
        assert!(is_valid::<Lease>("null", &format!("{taken_over}false")));
        assert!(!is_valid::<Lease>("null", &format!("{taken_over}true")));
        let again = "0 acquire null -> 1\n0 acquire null -> 2\n0 renew 1 -> true";
        assert!(!is_valid::<Lease>("null", again));
        assert!(!is_valid::<Lease>(
            "null",
            "0 acquire null -> 3\n1 acquire null -> 3"
        ));
    }

    #[test]
    fn an_expired_lease_stays_expired() {
        let expired = "0 acquire null -> 1\n0 renew 1 -> false\n0 guarded 1 -> ";
        assert!(is_valid::<Lease>("null", &format!("{expired}false")));
        assert!(!is_valid::<Lease>("null", &format!("{expired}true")));
        let free = "0 acquire null -> 1\n0 release 1 -> 1\n1 acquire null -> ";
        assert!(is_valid::<Lease>("null", &format!("{free}2")));
        assert!(!is_valid::<Lease>("null", &format!("{free}false")));
    }

    #[test]
    fn a_renewal_and_a_takeover_may_overlap() {
        let raced = "
            0 acquire null -> 1
            0 invoke renew 1
            1 acquire null -> 2
            0 ok renew true
            1 renew 2 -> ";
        assert!(is_valid::<Lease>("null", &format!("{raced}true")));
        let late = "0 acquire null -> 1\n1 acquire null -> 2\n0 renew 1 -> 1\n";
        assert!(!is_valid::<Lease>("null", late));
    }

    #[test]
    fn malformed_lease_operations_are_refused() {
        assert_errors::<Lease>(
            &["renew null", "acquire null -> null", "release 3 -> 4"],
            "
            renew null: expected the term of the lease, a whole number, found null
            acquire null -> null: expected the term, a whole number, or false, found null
            release 3 -> 4: expected false, null, true or 3, found 4",
        );
    }
}
