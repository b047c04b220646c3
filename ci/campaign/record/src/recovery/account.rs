//! Keeps the statistics of one node's responses to one kind of operation, such as writes at n2.
//! These are called an `Account`. The parent module checks with them that operations work again
//! whenever no fault is in place. So the main question is how long the requests have been failing.
//!
//! An account has a `Baseline`, which shows how the node behaved before the first fault. It also
//! has two `Streak`s of failing requests. They differ in what counts as a success, which ends the
//! streak:
//!
//! | response | `unserved` | `unanswered` |
//! |---|---|---|
//! | `Served` | success | success |
//! | `Declined`, as a `cas` that found another value | ignored | success |
//! | `Refused`, with an error | failure | success |
//! | `Missing`, as after a timeout | failure | failure |
//!
//! For example, a follower refuses every write. Its `unserved` streak keeps growing, while each
//! refusal ends its `unanswered` streak.
//!
//! Requests are numbered in the order in which they are sent. Several can be open at once, so their
//! responses may come in another order.

use std::iter::Sum;
use std::time::Duration;

use super::Response;
use crate::uptime::Span;

/// The number of first responses that show a node's normal behaviour. Later ones may already show a
/// failure.
const BASELINE_RESPONSES: u64 = 50;

/// A node is *reliable* if its baseline has at most one refusal in this many responses. A reliable
/// node must serve again after a fault. Any other node only has to respond.
///
/// A node of a sharded system refuses the keys that it lacks, and must not count as reliable. Even
/// if three of four nodes have each key, it refuses a quarter of the requests. So the limit is
/// below a quarter.
const REFUSALS_DIVISOR: u64 = 5;

#[derive(Default)]
pub struct Account {
    pub baseline: Baseline,
    /// The number of requests before the first fault, which shows how frequent this kind is.
    pub requests_before_faults: u64,
    /// The time of the latest request.
    pub last_request: Duration,
    /// The latest requests of which the node has served none.
    pub unserved: Streak,
    /// The latest requests of which the node has responded to none.
    pub unanswered: Streak,
}

/// The counts of a node's first responses before the first fault.
#[derive(Clone, Copy, Default)]
pub struct Baseline {
    successes: u64,
    refusals: u64,
}

/// The latest requests in a row of which none has succeeded. A streak begins again in three cases:
///
/// - A request succeeds.
/// - A new time without faults begins.
/// - No request came for `idle_max`. Failures before and after such a pause do not show one long
///   outage.
#[derive(Default)]
pub struct Streak {
    /// The lowest number of a request in this streak. Failures of earlier requests are ignored.
    first_request: u64,
    /// The span from the first request until the last request or response. `None` while the streak
    /// is empty.
    time: Option<Span>,
    /// The number of requests that are still waiting for a response.
    open: u64,
    /// The number of requests in the streak, open or failed.
    pub requests: u64,
    /// The number of those that the node refused.
    pub refusals: u64,
    pub last_error: String,

    // Only these two fields are kept when the streak begins again.
    /// The number of the latest request that succeeded.
    pub last_success: Option<u64>,
    /// The count of failures since the latest success, over all streaks.
    pub failures: u64,
}

impl Account {
    pub fn has_served(&self) -> bool {
        self.unserved.last_success.is_some()
    }

    pub fn has_responded(&self) -> bool {
        self.unanswered.last_success.is_some()
    }

    /// Begins a new time without faults, in which only requests from `next_request` on count.
    pub fn restart(&mut self, next_request: u64) {
        self.unserved.restart(next_request);
        self.unanswered.restart(next_request);
    }

    pub fn add_request(&mut self, number: u64, at: Duration, idle_max: Duration) {
        self.last_request = at;
        self.unserved.add_request(number, at, idle_max);
        self.unanswered.add_request(number, at, idle_max);
    }

    /// Records the response to the request `number`. `next_request` is the first number that is not
    /// yet used.
    pub fn add_response(
        &mut self,
        number: u64,
        response: Response<'_>,
        at: Duration,
        next_request: u64,
    ) {
        match response {
            Response::Served => {
                self.unserved.add_success(number, next_request);
                self.unanswered.add_success(number, next_request);
            }
            Response::Declined => {
                self.unserved.discount(number, at);
                self.unanswered.add_success(number, next_request);
            }
            Response::Refused(error) => {
                let is_refusal = true;
                self.unserved.add_failure(number, error, is_refusal, at);
                self.unanswered.add_success(number, next_request);
            }
            Response::Missing(error) => {
                let is_refusal = false;
                self.unserved.add_failure(number, error, is_refusal, at);
                self.unanswered.add_failure(number, error, is_refusal, at);
            }
        }
    }
}

impl Baseline {
    pub fn add(&mut self, response: Response<'_>) {
        match response {
            _ if self.responses() >= BASELINE_RESPONSES => {}
            Response::Served => self.successes += 1,
            Response::Refused(_) => self.refusals += 1,
            Response::Declined | Response::Missing(_) => {}
        }
    }

    pub fn responses(self) -> u64 {
        self.successes + self.refusals
    }

    pub fn is_reliable(self) -> bool {
        REFUSALS_DIVISOR * self.refusals <= self.responses()
    }

    pub fn has_only_refused(self) -> bool {
        self.successes == 0 && self.refusals > 0
    }

    /// Returns the chance that a healthy system refuses a request, by Laplace's rule of succession.
    pub fn refusal_chance(self) -> f64 {
        (self.refusals + 1) as f64 / (self.responses() + 2) as f64
    }
}

impl Sum for Baseline {
    fn sum<I: Iterator<Item = Baseline>>(all: I) -> Baseline {
        all.fold(Baseline::default(), |sum, next| Baseline {
            successes: sum.successes + next.successes,
            refusals: sum.refusals + next.refusals,
        })
    }
}

impl Streak {
    /// Returns the span in which all these streaks have been failing. `None` if one of them is
    /// empty or idle.
    ///
    /// The span runs from the latest start to the latest end. With failures at n1 from 1 s to 5 s,
    /// and at n2 from 2 s to 6 s, it is 2 s to 6 s. The node n1 still counts as failing at 6 s,
    /// because it has had no success since.
    pub fn common_time(streaks: &[&Streak], now: Duration, idle_max: Duration) -> Option<Span> {
        let times = streaks.iter().map(|it| it.active_span(now, idle_max));
        let times: Vec<Span> = times.collect::<Option<_>>()?;
        let from = times.iter().map(|it| it.start).max()?;
        let until = times.iter().map(|it| it.end).max()?;
        Some(from..until)
    }

    /// Returns the span of the streak, or `None` if it is empty or has been idle for longer than
    /// `idle_max`.
    fn active_span(&self, now: Duration, idle_max: Duration) -> Option<Span> {
        let time = self.time.clone()?;
        // A request that is still waiting extends the streak until now.
        if self.open > 0 {
            return Some(time.start..now);
        }
        if now > time.end + idle_max {
            return None;
        }
        Some(time)
    }

    fn restart(&mut self, first_request: u64) {
        *self = Streak {
            first_request,
            last_success: self.last_success,
            failures: self.failures,
            ..Streak::default()
        };
    }

    fn add_request(&mut self, number: u64, at: Duration, idle_max: Duration) {
        if self.active_span(at, idle_max).is_none() {
            self.restart(number);
        }
        self.time.get_or_insert(at..at).end = at;
        self.open += 1;
        self.requests += 1;
    }

    /// Ends the streak. The requests that are still open were sent before this success was seen, so
    /// their failures will not count. The new streak begins with `next_request`.
    fn add_success(&mut self, number: u64, next_request: u64) {
        self.last_success = self.last_success.max(Some(number));
        self.failures = 0;
        self.restart(next_request);
    }

    /// Takes a request out of the streak again, because its response is neither a success nor a
    /// failure.
    fn discount(&mut self, number: u64, at: Duration) {
        if number >= self.first_request {
            self.time.get_or_insert(at..at).end = at;
            self.open -= 1;
            self.requests -= 1;
        }
        if self.requests == 0 {
            self.time = None;
        }
    }

    fn add_failure(&mut self, number: u64, error: &str, is_refusal: bool, at: Duration) {
        // The request was sent before this streak began.
        if number < self.first_request {
            return;
        }
        self.time.get_or_insert(at..at).end = at;
        self.open -= 1;
        self.failures += 1;
        self.refusals += u64::from(is_refusal);

        // The text is empty if the harness itself stopped waiting for the response. Keep the
        // earlier error then.
        if !error.is_empty() {
            error.clone_into(&mut self.last_error);
        }
    }
}
