//! The true events of a test of a key-value store, in nanoseconds since its start.

use rand::prelude::*;
use rand_chacha::ChaCha8Rng;
use tribunal_histories::Kind;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Action {
    /// A read, with the value that it found, once it has succeeded.
    Get(Option<u64>),
    Put(u64),
    Cas {
        old: u64,
        new: u64,
        has_swapped: bool,
    },
    Delete {
        was_found: bool,
    },
}

#[derive(Clone, Copy, Debug)]
pub struct Call {
    pub client: usize,
    pub key: usize,
    pub action: Action,
    pub outcome: Kind,
    pub start: u64,
    pub end: u64,
}

pub struct Execution {
    /// The calls, sorted by their ends, which is when most recorders write them.
    pub calls: Vec<Call>,
    pub clients: usize,
    /// The typical length of a call.
    pub latency: u64,
    pub has_errors: bool,
    /// The time at which all clients have paused, and the second phase of the test begins.
    pub second_phase: Option<u64>,
}

/// The behaviour of a client between its calls.
#[derive(Clone, Copy)]
enum Pace {
    Busy,
    SleepsUpTo(u64),
    Every(u64),
}

/// A call whose action is chosen when it takes effect.
struct Slot {
    effect: u64,
    call: Call,
}

impl Execution {
    /// Returns a random linearizable execution. Every write has a value of its own.
    pub fn random(random: &mut ChaCha8Rng) -> Execution {
        let mut execution = Execution {
            calls: Vec::new(),
            clients: random.random_range(2..=6),
            latency: 10_f64.powf(random.random_range(4.3..7.5)) as u64,
            has_errors: random.random_bool(0.6),
            second_phase: None,
        };
        // The longest logs are read in batches.
        let calls_each = match random.random_range(0..40) {
            0 => 500,
            _ => *[4, 12, 12, 40, 100].choose(random).unwrap(),
        };
        let latency = execution.latency;
        let paces = [
            Pace::Busy,
            Pace::Busy,
            Pace::SleepsUpTo(2 * latency),
            Pace::SleepsUpTo(40 * latency),
            Pace::Every(5 * latency),
        ];
        let pace = *paces.choose(random).unwrap();

        let mut slots = execution.schedule(0, calls_each, pace, random);
        if random.random_bool(0.3) {
            let last = slots
                .iter()
                .map(|it| it.call.end.max(it.effect))
                .max()
                .unwrap();
            let from = last + random.random_range(5_000_000..3_000_000_000);
            execution.second_phase = Some(from);
            slots.extend(execution.schedule(from, calls_each / 4, pace, random));
        }
        execution.perform(slots, random);
        execution
    }

    fn schedule(
        &self,
        from: u64,
        calls_each: usize,
        pace: Pace,
        random: &mut ChaCha8Rng,
    ) -> Vec<Slot> {
        let mut slots = Vec::new();
        for client in 0..self.clients {
            let mut start = from + random.random_range(0..self.latency);
            for _ in 0..calls_each {
                let outcome = match random.random_range(0..25) {
                    0 if self.has_errors => Kind::Fail,
                    1 if self.has_errors => Kind::Info,
                    _ => Kind::Ok,
                };
                let factor = if outcome == Kind::Info {
                    8.0
                } else {
                    random.random_range(-1.0..1.0_f64).exp()
                };
                let end = start + (self.latency as f64 * factor) as u64;
                let late = if outcome == Kind::Info {
                    end - start
                } else {
                    0
                };
                let call = Call {
                    client,
                    key: 0,
                    action: Action::Get(None),
                    outcome,
                    start,
                    end,
                };
                slots.push(Slot {
                    effect: random.random_range(start..end + late),
                    call,
                });

                let free = end + random.random_range(200..5_000);
                start = match pace {
                    Pace::Busy => free,
                    Pace::SleepsUpTo(most) => free + random.random_range(0..most),
                    Pace::Every(period) => free.max(start + period + random.random_range(0..5_000)),
                };
            }
        }
        slots
    }

    fn perform(&mut self, mut slots: Vec<Slot>, random: &mut ChaCha8Rng) {
        let [has_cas, has_deletes] = [0.4, 0.25].map(|it| random.random_bool(it));
        let mut store = vec![None; random.random_range(1..=4)];
        slots.sort_by_key(|it| it.effect);

        for (Slot { mut call, .. }, new) in slots.into_iter().zip(1..) {
            call.key = random.random_range(0..store.len());
            let held = store[call.key];
            let (action, next) = match random.random_range(0..10) {
                0 | 1 if has_cas && new > 1 => {
                    let old = held
                        .filter(|_| random.random())
                        .unwrap_or(random.random_range(1..new));
                    let has_swapped = held == Some(old);
                    (
                        Action::Cas {
                            old,
                            new,
                            has_swapped,
                        },
                        if has_swapped { Some(new) } else { held },
                    )
                }
                2 if has_deletes && new > 1 => (
                    Action::Delete {
                        was_found: held.is_some(),
                    },
                    None,
                ),
                kind if kind < 6 || new == 1 => (Action::Put(new), Some(new)),
                _ => (Action::Get(held), held),
            };

            // A test in which nothing succeeds has no verdict.
            call.outcome = if new == 1 { Kind::Ok } else { call.outcome };
            if call.outcome == Kind::Ok || call.outcome == Kind::Info && random.random() {
                store[call.key] = next;
            }
            self.calls.push(Call { action, ..call });
        }
        self.calls.sort_by_key(|it| it.end);
    }

    /// Lets a read miss a write that any clock with this tick shows to be earlier.
    pub fn add_violation(&mut self, tick: u64, random: &mut ChaCha8Rng) {
        let margin = 4 * tick + 1;
        let has_deletes = self
            .calls
            .iter()
            .any(|it| matches!(it.action, Action::Delete { .. }));
        let is_lost = !has_deletes && random.random_bool(0.3);
        let put_before = |later: &Call| {
            let is_earlier = |it: &&Call| it.key == later.key && it.end + margin < later.start;
            let mut earlier = self.calls.iter().filter(is_earlier);
            earlier.rfind(|it| it.outcome == Kind::Ok && matches!(it.action, Action::Put(_)))
        };
        let wrong_value = |read: &Call| match put_before(read)? {
            _ if is_lost => Some(None),
            newer => match put_before(newer)?.action {
                Action::Put(value) => Some(Some(value)),
                _ => None,
            },
        };

        let mut places = Vec::from_iter(0..self.calls.len());
        places.shuffle(random);
        places.retain(|at| {
            self.calls[*at].outcome == Kind::Ok && matches!(self.calls[*at].action, Action::Get(_))
        });
        match places
            .into_iter()
            .find_map(|at| Some((at, wrong_value(&self.calls[at])?)))
        {
            Some((at, value)) => self.calls[at].action = Action::Get(value),
            None => self.append_stale_read(margin),
        }
    }

    fn append_stale_read(&mut self, margin: u64) {
        let first = self.calls.len() as u64 + 1;
        let actions = [
            Action::Put(first),
            Action::Put(first + 1),
            Action::Get(Some(first)),
        ];
        for (number, action) in actions.into_iter().enumerate() {
            let start = self.calls.last().unwrap().end + margin + 1;
            let end = start + self.latency + 137 * number as u64;
            let client = number % self.clients;
            self.calls.push(Call {
                client,
                key: 0,
                action,
                outcome: Kind::Ok,
                start,
                end,
            });
        }
    }
}
