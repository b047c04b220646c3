//! The timing of the `held-links` fault: each direction of each connection closes and opens by
//! itself, at random times.
//!
//! ```text
//!   n1 -> n2, requests   ──╢█╟────╢█████████████╟──╢█╟───────
//!   n2 -> n1, responses  ╢██╟──╢█╟────────╢█╟────────╢████╟──
//!   n1 -> n3, requests   ─────╢████╟──╢█╟────╢██╟─╢█╟────────
//! ```
//!
//! Data that arrives during a hold waits until the hold ends, and keeps its order. So a message
//! overtakes the messages of other connections, but none of its own connection, as in an
//! asynchronous network of TCP streams.
//!
//! The lengths of holds are spread evenly on a logarithmic scale, because the system's timers are
//! unknown. Short holds change the outcome of races, and long holds let a response outlive its
//! round or its term.

use std::ops::Range;
use std::time::{Duration, Instant};

use rand_chacha::ChaCha8Rng;

use crate::rng::log_uniform;
use crate::vocabulary::Strength;

/// The ratio of the longest hold to the shortest. If the longest is one second, the shortest is
/// about a round trip on loopback.
const SPREAD: u32 = 500;

/// The ratio of a stream's open time to its held time. With less, a request that needs four
/// messages would hardly ever finish within its timeout.
const OPEN_FACTOR: u32 = 2;

/// The state of the fault on one link.
#[derive(Debug, Default)]
pub struct LinkHolds {
    /// The longest hold, or `None` while the fault is off.
    longest: Option<Duration>,
    /// The number of packets or messages that have waited so far.
    pub affected: u64,
}

/// The current or the next hold of one direction of a connection.
#[derive(Debug, Default)]
pub struct StreamHold(Option<Range<Instant>>);

impl LinkHolds {
    /// Begins or ends the fault.
    pub fn set(&mut self, strength: Option<Strength>) {
        self.longest = strength.map(|it| Duration::from_millis(it.number().into()));
    }

    pub fn is_on(&self) -> bool {
        self.longest.is_some()
    }

    /// Returns the time until which data that arrives `now` must wait, or `None` if the stream is
    /// open.
    pub fn decide(
        &mut self,
        stream: &mut StreamHold,
        now: Instant,
        rng: &mut ChaCha8Rng,
    ) -> Option<Instant> {
        let longest = self.longest?;

        // A new or idle stream joins its cycle midway, so that its first message can be held too.
        let cycle_max = longest * (OPEN_FACTOR + 1);
        let earliest = now.checked_sub(cycle_max).unwrap_or(now);
        let recent = stream.0.take().filter(|hold| hold.end >= earliest);
        let mut hold = recent.unwrap_or(earliest..earliest);

        // Generate open periods and holds until a hold ends in the future.
        while hold.end <= now {
            let start = hold.end + OPEN_FACTOR * log_uniform(rng, longest / SPREAD..longest);
            hold = start..start + log_uniform(rng, longest / SPREAD..longest);
        }

        let hold = stream.0.insert(hold);
        if !hold.contains(&now) {
            return None;
        }
        self.affected += 1;
        Some(hold.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::stream;

    const SECOND: Duration = Duration::from_secs(1);

    fn holds_of_a_second() -> LinkHolds {
        let mut holds = LinkHolds::default();
        holds.set(Some(Strength::Late(1000)));
        holds
    }

    /// Sends one message each millisecond, and returns the times at which each is sent and arrives.
    fn send_for_five_minutes() -> Vec<(Instant, Instant)> {
        let (mut holds, mut hold) = (holds_of_a_second(), StreamHold::default());
        let (began, mut rng) = (Instant::now() + 60 * SECOND, stream(1, "test"));
        let sent = (0..300_000).map(|ms| began + Duration::from_millis(ms));
        sent.map(|at| (at, holds.decide(&mut hold, at, &mut rng).unwrap_or(at)))
            .collect()
    }

    #[test]
    fn a_stream_keeps_its_order_and_waits_a_third_of_the_time() {
        let messages = send_for_five_minutes();
        assert!(messages.is_sorted_by_key(|(_, arrived)| *arrived));

        let held = messages.iter().filter(|(sent, arrived)| arrived > sent);
        let share = held.count() as f64 / messages.len() as f64;
        assert!((0.28..0.39).contains(&share), "{share}");
    }

    #[test]
    fn most_holds_take_milliseconds_and_some_nearly_their_strength() {
        let messages = send_for_five_minutes();
        let holds = messages.chunk_by(|one, next| one.1 == next.1);
        let mut lengths = Vec::from_iter(holds.map(|hold| hold[0].1 - hold[0].0));
        lengths.retain(|length| !length.is_zero());
        lengths.sort();

        assert!(lengths[lengths.len() / 2] < SECOND / 10);
        assert!((SECOND * 9 / 10..=SECOND).contains(&lengths[lengths.len() - 1]));
    }

    #[test]
    fn the_first_message_of_a_connection_is_held_as_often_as_any_other() {
        let (mut holds, mut rng) = (holds_of_a_second(), stream(1, "test"));
        let now = Instant::now() + 60 * SECOND;
        for _ in 0..1000 {
            holds.decide(&mut StreamHold::default(), now, &mut rng);
        }
        assert!((280..390).contains(&holds.affected), "{}", holds.affected);

        holds.set(None);
        let mut later = (0..100).map(|_| holds.decide(&mut StreamHold::default(), now, &mut rng));
        assert!(later.all(|due| due.is_none()));
    }
}
