//! The outages of a run: the times in which clients tried, and no operation took effect.

use std::time::Duration;

/// The shortest gap between successful operations that counts as an outage.
pub const OUTAGE_MIN: Duration = Duration::from_millis(100);

/// Finds the outages in operations that are recorded in the order of their completion. All times
/// count from the beginning of the history.
#[derive(Default)]
pub struct OutageLog {
    last_ok: Option<Duration>,
    /// The earliest invocation of the operations that ended since the last success.
    asked_since: Option<Duration>,
    longest_without_ok: Duration,
    /// The beginning and the end of each outage that has ended.
    ended: Vec<(Duration, Duration)>,
    /// The time of the last failure, if no operation took effect since.
    last_failure: Option<Duration>,
    /// The long gaps between two successes. Unlike `ended`, they include those in which no client
    /// is known to have asked. `record_wait` may show later that one did.
    gaps: Vec<(Duration, Duration)>,
}

impl OutageLog {
    /// Records an operation that took effect.
    pub fn record_ok(&mut self, invoked: Duration, completed: Duration) {
        self.record_request(invoked);

        // A time without requests is no outage.
        if let Some(asked) = self.asked_since.take() {
            let since = self.last_ok.unwrap_or_default().max(asked);
            let without = completed.saturating_sub(since);
            self.longest_without_ok = self.longest_without_ok.max(without);
            if without >= OUTAGE_MIN {
                self.ended.push((since, completed));
            }
        }

        let previous = self.last_ok.unwrap_or_default();
        if completed >= previous + OUTAGE_MIN {
            self.gaps.push((previous, completed));
        }

        self.last_ok = self.last_ok.max(Some(completed));
        self.last_failure = None;
    }

    /// Records an operation that a healthy system would have carried out.
    pub fn record_failure(&mut self, invoked: Duration, completed: Duration) {
        self.record_request(invoked);
        self.last_failure = self.last_failure.max(Some(completed));
    }

    /// Records only that a client tried, for an operation that a healthy system may refuse.
    pub fn record_request(&mut self, invoked: Duration) {
        self.asked_since = Some(self.asked_since.map_or(invoked, |since| since.min(invoked)));
    }

    /// Records that an operation has been open until now. Its client was waiting during every gap
    /// since `invoked`, so those gaps were outages.
    ///
    /// That may only become known now: an operation that hangs at a deposed leader often ends long
    /// after the outage. This changes only [`Self::longest`].
    pub fn record_wait(&mut self, invoked: Duration) {
        let latest_first = self.gaps.iter().rev();
        for &(since, until) in latest_first.take_while(|(_, until)| invoked < *until) {
            let waited = until - since.max(invoked);
            self.longest_without_ok = self.longest_without_ok.max(waited);
        }
    }

    /// Ends an open outage at its last failure, so that a pause of the clients does not count
    /// towards it.
    pub fn end_at_last_failure(&mut self) {
        if let Some(at) = self.last_failure {
            // Only a success ends an outage, so record one at that time.
            self.record_ok(at, at);
        }
        self.asked_since = None;
    }

    /// Returns the beginning of the outage that has not ended. Operations that are still open are
    /// not known here, so without a later request it is the time of the last success.
    pub fn open_since(&self) -> Option<Duration> {
        self.asked_since.max(self.last_ok)
    }

    pub fn ended(&self) -> &[(Duration, Duration)] {
        &self.ended
    }

    /// Returns the longest outage, including one that has not ended.
    pub fn longest(&self) -> Duration {
        let still = self.last_failure.zip(self.open_since());
        let still = still.map_or(Duration::ZERO, |(until, since)| until.saturating_sub(since));
        self.longest_without_ok.max(still)
    }

    /// Returns the whole length of the longest outage that overlaps this time.
    pub fn longest_during(&self, from: Duration, until: Duration) -> Duration {
        let met = |(since, at): &&(Duration, Duration)| *since <= until && from < *at;
        let met = self.ended.iter().filter(met);
        let longest = met.map(|(since, at)| *at - *since).max();
        longest.unwrap_or_default()
    }
}
