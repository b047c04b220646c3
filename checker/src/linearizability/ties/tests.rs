//! Compares the check of logs with equal times with brute force on small logs, and tries it on long
//! ones.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::joint::{JointCheck, OrderedKey};
use super::*;
use crate::specification::{Register, RegisterCall, RegisterReturn, Specification, TimedCall};

/// Exact times count thousandths of a tick.
const TICK: u64 = 1_000;

const REGISTER: Register<u64> = Register { initial: 0 };

#[derive(Clone, Copy, Debug)]
struct Logged {
    process: u64,
    key: usize,
    /// `None` for a call on a key that is not checked.
    call: Option<RegisterCall<u64>>,
    /// `None` if the outcome is unknown.
    answer: Option<RegisterReturn<u64>>,
    start: u64,
    end: u64,
}

#[derive(Clone, Copy)]
struct Shape {
    clients: u64,
    keys: usize,
    calls_each: usize,
    longest: u64,
    /// The number of distinct values; `None` if every value is written once.
    values: Option<u64>,
    has_cas: bool,
    /// One call in `rare` has an unknown outcome, and one in `rare` is on another key.
    rare: u32,
}

/// A linearizable execution, with its times in ticks. The calls of each process are in their order.
fn execute(shape: Shape, random: &mut ChaCha8Rng) -> Vec<Logged> {
    let (mut calls, mut effects) = (Vec::new(), Vec::new());
    for client in 0..shape.clients {
        let (mut process, mut end) = (client, 0);
        for _ in 0..shape.calls_each {
            let start = end + random.random_range(1..=shape.longest / 8);
            end = start + random.random_range(1..shape.longest);
            effects.push((random.random_range(start..end), calls.len()));
            let is_unknown = random.random_ratio(1, shape.rare);
            calls.push(Logged {
                process,
                key: match shape.keys {
                    1 => 0,
                    keys => random.random_range(0..keys),
                },
                call: (!random.random_ratio(1, shape.rare)).then_some(RegisterCall::Read),
                answer: (!is_unknown).then_some(RegisterReturn::Done),
                start: start / TICK,
                end: end / TICK,
            });
            process += u64::from(is_unknown) * shape.clients;
        }
    }

    effects.sort_unstable();
    let mut states = vec![(0, 0); shape.keys];
    for (fresh, (_, place)) in (1..).zip(effects) {
        let logged = &mut calls[place];
        let Some(call) = &mut logged.call else {
            continue;
        };
        let (state, before) = states[logged.key];
        let to = shape.values.map_or(fresh, |it| random.random_range(0..it));
        let from = if random.random() { state } else { before };
        let (answer, next);
        (*call, answer, next) = match random.random_range(0..4) {
            0 | 1 => (RegisterCall::Read, RegisterReturn::Value(state), state),
            2 if shape.has_cas && from == state => {
                (RegisterCall::Cas { from, to }, RegisterReturn::Done, to)
            }
            2 if shape.has_cas => (
                RegisterCall::Cas { from, to },
                RegisterReturn::Mismatch,
                state,
            ),
            _ => (RegisterCall::Write(to), RegisterReturn::Done, to),
        };
        logged.answer = logged.answer.and(Some(answer));
        if next != state {
            states[logged.key] = (next, state);
        }
    }
    calls
}

/// Guesses that the processes take their turns of a tick one after the other, which is mostly wrong.
fn to_check(log: &[Logged], key: usize) -> TiedCheck {
    let is_turn =
        |one: &Logged, next: &Logged| one.process == next.process && one.end == next.start;
    let mut events = Vec::new();
    for (place, it) in log.iter().enumerate() {
        let follows = place > 0 && is_turn(&log[place - 1], it);
        let is_followed = log.get(place + 1).is_some_and(|next| is_turn(it, next));
        events.push((it.start, u8::from(follows), place, false));
        events.push((it.end, 2 - u8::from(is_followed), place, true));
    }
    events.sort_unstable();

    let mut ends = vec![0; log.len()];
    for (position, (.., place, _)) in (0..).zip(&events) {
        ends[*place] = position;
    }
    let (mut calls, mut processes) = (Vec::new(), Vec::new());
    for (invoked, &(.., place, is_end)) in (0..).zip(&events) {
        if let Some(call) = log[place].call.filter(|_| !is_end && log[place].key == key) {
            calls.push(TimedCall {
                call,
                invoked,
                completed: log[place].answer.map(|it| (ends[place], it)),
            });
            processes.push(log[place].process);
        }
    }

    let (object, calls) = Object::of_calls(REGISTER, &calls);
    let ticks = Ticks::of((0..).zip(events.iter().map(|it| it.0)));
    TiedCheck::new(&Arc::new(object), calls, processes, &Arc::new(ticks))
}

/// Returns whether each key has an order, and whether all have one together; `None` if that is
/// undecided.
fn judge(log: &[Logged], keys: usize, moves: u64) -> Option<(bool, bool)> {
    let (mut checks, mut orders) = (Vec::new(), Vec::new());
    for key in 0..keys {
        let mut check = to_check(log, key);
        let is_refuted = check.run(moves, &mut |_| true).is_refuted()?;
        let order = check.order();
        assert_eq!(order.is_none(), is_refuted, "{log:#?}");
        orders.extend(order);
        checks.push(check);
    }
    if orders.len() < keys || keys == 1 {
        return Some((orders.len() == keys, orders.len() == keys));
    }

    let ordered = checks.iter().zip(&orders).map(|(check, order)| OrderedKey {
        object: &check.object,
        calls: check.guessed.clone(),
        order,
    });
    let processes = checks.iter().map(|it| it.processes.clone()).collect();
    let mut joint = JointCheck::new(ordered.collect(), processes, &checks[0].ticks);
    let may_run = &mut |_| true;
    let limiter = &mut Limiter::new(may_run, &*checks[0].object.steps, 0);
    Some((true, joint.run(limiter)?))
}

/// Tries every order of the calls that are not `placed`, also of those on other keys.
fn has_order(log: &[Logged], placed: u32, states: [u64; 3]) -> bool {
    let left = || (0..log.len()).filter(|place| placed >> place & 1 == 0);
    let precedes = |one: usize, other: usize| {
        let is_same_session = log[one].process == log[other].process && one < other;
        log[one].answer.is_some() && (log[one].end < log[other].start || is_same_session)
    };

    left().all(|it| log[it].answer.is_none())
        || left().any(|next| {
            let state = states[log[next].key];
            let after = match &log[next].call {
                Some(call) => REGISTER.step(&state, call, log[next].answer.as_ref()),
                None => Some(state),
            };
            !left().any(|other| precedes(other, next))
                && after.is_some_and(|state| {
                    let mut states = states;
                    states[log[next].key] = state;
                    has_order(log, placed | 1 << next, states)
                })
        })
}

swept! {
    verdicts_agree_with_all_orders: 1 in 100;
    verdicts_on_several_keys_agree_with_all_orders: 1 in 100;
}

fn verdicts_agree_with_all_orders(part: u64) {
    let mut counts = [0; 2];
    for seed in 0..300_000 / part {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let shape = Shape {
            clients: random.random_range(2..=3),
            keys: 1,
            calls_each: 3,
            longest: [TICK / 3, TICK, 2 * TICK][random.random_range(0..3)],
            values: [None, Some(3)][random.random_range(0..2)],
            has_cas: random.random(),
            rare: 8,
        };
        let mut log = execute(shape, random);
        for logged in &mut log {
            if let Some(RegisterReturn::Value(seen)) = &mut logged.answer
                && random.random()
            {
                *seen = seen.saturating_add_signed(random.random_range(-2..=2));
            }
        }

        let expected = has_order(&log, 0, [REGISTER.initial; 3]);
        let (is_valid, _) = judge(&log, 1, u64::MAX).expect("decided");
        assert_eq!(is_valid, expected, "{log:#?}");
        counts[usize::from(expected)] += 1;
    }
    assert!(counts.iter().all(|it| *it > 50_000 / part), "{counts:?}");
}

fn verdicts_on_several_keys_agree_with_all_orders(part: u64) {
    // The logs that are valid, and those in which only each key by itself is.
    let mut counts = [0; 2];
    for seed in 0..300_000 / part {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        let shape = Shape {
            clients: random.random_range(2..=3),
            keys: random.random_range(2..=3),
            calls_each: 4,
            longest: [TICK / 8, TICK / 3, TICK][random.random_range(0..3)],
            values: [None, Some(3)][random.random_range(0..2)],
            has_cas: random.random(),
            rare: 12,
        };

        // Each key happens in an order of its own, which other keys may contradict.
        let mut log = execute(shape, random);
        for key in 0..shape.keys {
            reorder_key(&mut log, key, random);
        }

        let expected = has_order(&log, 0, [REGISTER.initial; 3]);
        let (has_orders, is_valid) = judge(&log, shape.keys, u64::MAX).expect("decided");
        assert_eq!(is_valid, expected, "{log:#?}");
        counts[usize::from(is_valid)] += u64::from(has_orders);
    }
    assert!(counts.iter().all(|it| *it > 3_000 / part), "{counts:?}");
}

/// Recomputes the responses of a key's reads, as if in each tick one process after the other had
/// made its calls.
fn reorder_key(log: &mut [Logged], key: usize, random: &mut ChaCha8Rng) {
    let first: u64 = random.random_range(0..3);
    let mut calls = Vec::from_iter(log.iter_mut().filter(|it| it.key == key));
    calls.sort_by_key(|it| (it.end, (it.process + first) % 3));

    let mut state = REGISTER.initial;
    for logged in calls {
        let (answer, next) = match logged.call {
            Some(RegisterCall::Read) => (RegisterReturn::Value(state), state),
            Some(RegisterCall::Cas { from, .. }) if from != state => {
                (RegisterReturn::Mismatch, state)
            }
            Some(RegisterCall::Write(to) | RegisterCall::Cas { to, .. }) => {
                (RegisterReturn::Done, to)
            }
            None => continue,
        };
        (logged.answer, state) = (logged.answer.and(Some(answer)), next);
    }
}

#[test]
fn the_keys_of_a_long_log_have_one_order() {
    let kinds = [(2, false), (5, true), (40, false)];
    for (seed, (keys, has_cas)) in (0..).zip(kinds) {
        for longest in [TICK / 5, TICK, 6 * TICK] {
            let shape = Shape {
                clients: 16,
                keys,
                calls_each: 100,
                longest,
                values: None,
                has_cas,
                rare: 500,
            };
            let log = execute(shape, &mut ChaCha8Rng::seed_from_u64(seed));
            let verdicts = judge(&log, keys, u64::MAX);
            assert_eq!(verdicts, Some((true, true)), "{keys} {longest}");
        }
    }
}

#[test]
fn a_long_log_takes_a_few_moves_for_each_call() {
    let kinds = [(None, false), (None, true), (Some(5), false)];
    for (seed, (values, has_cas)) in (0..).zip(kinds) {
        for longest in [TICK / 5, TICK, 6 * TICK] {
            let shape = Shape {
                clients: 16,
                keys: 1,
                calls_each: 200,
                longest,
                values,
                has_cas,
                rare: 500,
            };
            let log = execute(shape, &mut ChaCha8Rng::seed_from_u64(seed));
            let moves = 25 * log.len() as u64;
            let verdict = to_check(&log, 0).run(moves, &mut |_| true).is_refuted();
            assert_eq!(verdict, Some(false), "{values:?} {has_cas} {longest}");
        }
    }
}
