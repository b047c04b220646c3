//! The record of one node's responses to one kind of operation. The parent module keeps these for
//! its rule: without a fault, each kind must work again within a limit. Requests are identified by
//! their numbers. A *stretch* is a time in which the system must serve.

use std::iter::Sum;
use std::time::Duration;

use super::Response;
use crate::uptime::Span;

/// The number of first responses that show a node's normal behaviour. Later ones may already show a
/// failure.
const BASELINE_RESPONSES: u64 = 50;

/// A node is reliable if it refuses at most one in this many requests. A sharded system refuses
/// more: even if three of four nodes have each key, a quarter of the requests go to a node without
/// it.
const REFUSALS_DIVISOR: u64 = 5;

#[derive(Default)]
pub struct Account {
    pub baseline: Baseline,
    pub requests_before_faults: u64,
    pub last_request: Duration,
    /// The requests since the last success, and the requests since the last response of any sort.
    pub unserved: Streak,
    pub unanswered: Streak,
}

/// The counts of a node's first responses before the first fault.
#[derive(Clone, Copy, Default)]
pub struct Baseline {
    successes: u64,
    refusals: u64,
}

/// Requests in a row, within one stretch, of which none has succeeded.
#[derive(Default)]
pub struct Streak {
    first_request: u64,
    /// The span from the first request until the last request or response.
    time: Option<Span>,
    /// The number of requests that are still waiting for a response.
    open: u64,
    pub requests: u64,
    pub refusals: u64,
    pub last_error: String,
    /// The number of the latest request that succeeded, and the failures since then. Both outlast a
    /// stretch.
    pub last_success: Option<u64>,
    pub failures: u64,
}

impl Account {
    pub fn has_served(&self) -> bool {
        self.unserved.last_success.is_some()
    }

    pub fn has_responded(&self) -> bool {
        self.unanswered.last_success.is_some()
    }

    /// Begins a new stretch, in which only requests from `next_request` on count.
    pub fn restart(&mut self, next_request: u64) {
        self.unserved.restart(next_request);
        self.unanswered.restart(next_request);
    }

    pub fn add_request(&mut self, number: u64, at: Duration, idle_max: Duration) {
        self.last_request = at;
        self.unserved.add_request(number, at, idle_max);
        self.unanswered.add_request(number, at, idle_max);
    }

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
                // A healthy system declines some operations, such as a `cas` that expects another
                // value. That is a response, and neither a success nor a failure.
                self.unserved.withdraw(number, at);
                self.unanswered.add_success(number, next_request);
            }
            Response::Refused(error) => {
                // A refusal fails to serve the client, but it is a response.
                self.unserved.add_failure(number, error, true, at);
                self.unanswered.add_success(number, next_request);
            }
            Response::Missing(error) => {
                self.unserved.add_failure(number, error, false, at);
                self.unanswered.add_failure(number, error, false, at);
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
    /// Returns the span in which all these streaks have been failing, from the latest start until
    /// the latest failure of any. A streak has had no success since its own last failure, so it
    /// still counts then. `None` if one of them is not failing, or gets no more requests.
    pub fn common_time(streaks: &[&Streak], now: Duration, idle_max: Duration) -> Option<Span> {
        let times = streaks.iter().map(|it| it.time_until(now, idle_max));
        let times: Vec<Span> = times.collect::<Option<_>>()?;
        let from = times.iter().map(|it| it.start).max()?;
        let until = times.iter().map(|it| it.end).max()?;
        Some(from..until)
    }

    /// Returns the span of the streak, or `None` if it is empty or has been idle for longer than
    /// `idle_max`.
    fn time_until(&self, now: Duration, idle_max: Duration) -> Option<Span> {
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
        if self.time_until(at, idle_max).is_none() {
            self.restart(number);
        }
        self.time.get_or_insert(at..at).end = at;
        self.open += 1;
        self.requests += 1;
    }

    fn add_success(&mut self, number: u64, next_request: u64) {
        self.last_success = self.last_success.max(Some(number));
        self.failures = 0;
        self.restart(next_request);
    }

    /// Counts a request neither as a success nor as a failure.
    fn withdraw(&mut self, number: u64, at: Duration) {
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

        // A probe that was given up has no error text.
        if !error.is_empty() {
            error.clone_into(&mut self.last_error);
        }
    }
}
