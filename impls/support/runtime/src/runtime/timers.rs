//! Named timers with random lengths from a seed.
//!
//! An expired timer is taken from here only at the moment it is delivered, and is never queued. So
//! a timer that was cancelled or set again leaves no stale expiry behind.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::time::Instant;
use tribunal_machine::Span;

use super::TimerConfig;

#[derive(Debug)]
pub struct TimerQueue<T> {
    spans: TimerConfig,
    random: ChaCha8Rng,
    deadlines: Vec<(T, Instant)>,
}

impl<T: PartialEq> TimerQueue<T> {
    pub fn new(spans: TimerConfig, seed: u64) -> Self {
        TimerQueue {
            spans,
            random: ChaCha8Rng::seed_from_u64(seed),
            deadlines: Vec::new(),
        }
    }

    pub fn set(&mut self, timer: T, span: Span, now: Instant) {
        let length = match span {
            Span::Heartbeat => self.spans.heartbeat,
            Span::Retry => self.spans.retry,
            Span::Election => {
                let base = self.spans.election;
                base + base.mul_f64(self.random.random_range(0.0..1.0))
            }
        };
        self.cancel(&timer);
        self.deadlines.push((timer, now + length));
    }

    pub fn cancel(&mut self, timer: &T) {
        self.deadlines.retain(|(set, _)| set != timer);
    }

    /// Removes the first timer that matches, whether or not it has expired.
    pub fn take(&mut self, fits: impl Fn(&T) -> bool) -> Option<T> {
        let place = self.deadlines.iter().position(|(set, _)| fits(set))?;
        Some(self.deadlines.remove(place).0)
    }

    pub fn next(&self) -> Option<Instant> {
        self.deadlines.iter().map(|(_, deadline)| *deadline).min()
    }

    /// Removes the timer that expired first, if there is one.
    pub fn pop(&mut self, now: Instant) -> Option<T> {
        let deadlines = self.deadlines.iter().map(|(_, deadline)| *deadline);
        let (first, deadline) = deadlines.enumerate().min_by_key(|(_, at)| *at)?;
        (deadline <= now).then(|| self.deadlines.remove(first).0)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn timers(seed: u64) -> TimerQueue<u8> {
        TimerQueue::new(TimerConfig::default(), seed)
    }

    #[test]
    fn setting_a_timer_again_replaces_it() {
        let (mut timers, now) = (timers(1), Instant::now());
        timers.set(1, Span::Heartbeat, now);
        timers.set(1, Span::Heartbeat, now + Duration::from_millis(40));
        assert_eq!(timers.pop(now + Duration::from_millis(60)), None);
        assert_eq!(timers.pop(now + Duration::from_millis(90)), Some(1));
        assert_eq!(timers.pop(now + Duration::from_secs(9)), None);
    }

    #[test]
    fn a_cancelled_timer_never_expires() {
        let (mut timers, now) = (timers(1), Instant::now());
        timers.set(1, Span::Retry, now);
        timers.cancel(&1);
        timers.cancel(&2);
        assert_eq!(timers.pop(now + Duration::from_secs(9)), None);
        assert_eq!(timers.next(), None);
    }

    #[test]
    fn the_earliest_expires_first() {
        let (mut timers, now) = (timers(1), Instant::now());
        timers.set(1, Span::Retry, now);
        timers.set(2, Span::Heartbeat, now);
        let late = now + Duration::from_secs(9);
        assert_eq!([timers.pop(late), timers.pop(late)], [Some(2), Some(1)]);
    }

    #[test]
    fn an_election_timeout_is_random_between_once_and_twice_its_base() {
        let (mut timers, now) = (timers(7), Instant::now());
        let base = TimerConfig::default().election;
        let mut lengths: Vec<Duration> = Vec::new();
        for _ in 0..100 {
            timers.set(1, Span::Election, now);
            lengths.push(timers.next().unwrap() - now);
        }
        assert!(
            lengths
                .iter()
                .all(|length| (base..=2 * base).contains(length))
        );
        lengths.sort_unstable();
        lengths.dedup();
        assert!(lengths.len() > 90, "the length is drawn anew each time");
    }
}
