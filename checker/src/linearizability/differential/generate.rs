//! Generates random histories, for the tests that compare the checkers of linearizability with each
//! other and with brute force.
//!
//! | function | history | linearizable |
//! |---|---|---|
//! | `guessed` | of a register, with random responses | by chance |
//! | `guessed_distinct` | the same, but no value is written twice | by chance |
//! | `happened` | of any object, with the responses of a simulation | always |
//! | `right` | `happened`, for a register | always |
//! | `spoil` | any history, after one random change | perhaps |
//! | `corrupt` | of a register, after one read has got a random response | perhaps |

use crate::specification::{
    RegisterCall, RegisterReturn, Specification, TimedCall, TimedCallOf, register,
};

/// The register that these tests use.
pub(crate) type TestRegister = register::Register<u16>;

/// A call on a `TestRegister`.
pub(crate) type TestCall = TimedCallOf<TestRegister>;

/// A xorshift generator, whose numbers are the same in every run.
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        // Scramble the seed, so that neighbouring seeds give unrelated numbers.
        Random((seed + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 20) % bound
    }

    pub(crate) fn one_in(&mut self, bound: u64) -> bool {
        self.below(bound) == 0
    }
}

/// Generates a history of one register with random responses. About half of the short ones are
/// linearizable.
pub(crate) fn guessed(
    random: &mut Random,
    count: usize,
    processes: u64,
    values: u64,
) -> Vec<TestCall> {
    let mut calls: Vec<TestCall> = Vec::new();
    // For each process, the index of its open call.
    let mut open: Vec<Option<usize>> = vec![None; processes as usize];
    let mut now = 0;
    while calls.len() < count || open.iter().any(Option::is_some) {
        now += 1;
        let process = random.below(processes) as usize;
        match open[process].take() {
            None if calls.len() < count => {
                open[process] = Some(calls.len());
                calls.push(TestCall {
                    call: any_call(random, values),
                    invoked: now,
                    completed: None,
                });
            }
            None => {}
            // Five calls in six complete. The others keep an unknown outcome.
            Some(call) if random.below(6) > 0 => {
                let returned = any_return(random, &calls[call].call, values);
                calls[call].completed = Some((now, returned));
            }
            Some(_) => {}
        }
    }
    calls
}

/// Generates a random call on `values` values.
pub(crate) fn any_call(random: &mut Random, values: u64) -> RegisterCall<u16> {
    let mut value = || random.below(values) as u16;
    let (from, to) = (value(), value());
    match random.below(5) {
        0 | 1 => RegisterCall::Read,
        2 | 3 => RegisterCall::Write(to),
        _ => RegisterCall::Cas { from, to },
    }
}

fn any_return(random: &mut Random, call: &RegisterCall<u16>, values: u64) -> RegisterReturn<u16> {
    match call {
        RegisterCall::Read => RegisterReturn::Value(random.below(values) as u16),
        RegisterCall::Cas { .. } if random.one_in(2) => RegisterReturn::Mismatch,
        _ => RegisterReturn::Done,
    }
}

/// Says whether a history has cas operations, and whether they succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WithCas {
    No,
    AllSucceed,
    HalfFail,
}

/// Generates a history in which no value is written twice. Most reads return a value that may have
/// been written before they end.
pub(crate) fn guessed_distinct(
    random: &mut Random,
    count: usize,
    processes: u64,
    cas: WithCas,
) -> Vec<TestCall> {
    // Keep only the times of these calls, and replace their arguments and responses.
    let mut calls = guessed(random, count, processes, 2);
    let mut written = 0;
    for call in &mut calls {
        call.call = match random.below(if cas == WithCas::No { 2 } else { 3 }) {
            0 => RegisterCall::Read,
            1 => {
                written += 1;
                RegisterCall::Write(written)
            }
            _ => {
                // Expect the latest value, or one time in three the value before it.
                let latest = written;
                written += 1;
                RegisterCall::Cas {
                    from: latest.saturating_sub(random.below(3) as u16 / 2),
                    to: written,
                }
            }
        };
        if let Some((_, returned)) = &mut call.completed {
            *returned = match call.call {
                RegisterCall::Read => {
                    let latest = u64::from(written);
                    // Return one of the last three values, and one time in eight the value after
                    // that.
                    let seen = latest.saturating_sub(random.below(3)) + random.below(8) / 7;
                    RegisterReturn::Value(seen as u16)
                }
                RegisterCall::Cas { .. } if cas == WithCas::HalfFail && random.one_in(2) => {
                    RegisterReturn::Mismatch
                }
                _ => RegisterReturn::Done,
            };
        }
    }
    calls
}

/// The size and the concurrency of a generated history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HistoryShape {
    pub(crate) operations: usize,
    pub(crate) processes: u64,
    /// The odds of an unknown outcome: one call in this many, or none if 0.
    pub(crate) unknown_one_in: u64,
}

/// Generates a linearizable history by simulating the object. Each call takes effect between its
/// invocation and its completion. A call of unknown outcome may take effect later, or never. `ask`
/// generates a call, and `answer` returns its correct response in a state.
pub(crate) fn happened<S: Specification>(
    random: &mut Random,
    shape: HistoryShape,
    specification: &S,
    mut ask: impl FnMut(&mut Random) -> S::Call,
    answer: impl Fn(&S::State, &S::Call) -> S::Return,
) -> Vec<TimedCallOf<S>> {
    enum Client<R> {
        Idle,
        /// The call with this index is invoked, and has not taken effect.
        Asked(usize),
        /// The call has taken effect, and this response is on its way.
        Answered(usize, R),
    }
    let mut calls: Vec<TimedCallOf<S>> = Vec::new();
    let mut clients: Vec<Client<S::Return>> = Vec::new();
    clients.resize_with(shape.processes as usize, || Client::Idle);
    // `late` has the calls whose client gave up before they took effect.
    let mut late: Vec<usize> = Vec::new();
    let mut state = specification.initial();
    let mut now = 0;
    let is_idle = |client: &Client<S::Return>| matches!(client, Client::Idle);
    while calls.len() < shape.operations || !clients.iter().all(is_idle) {
        // Sometimes two events share a time, so their calls overlap.
        now += u32::from(!random.one_in(4));
        if !late.is_empty() && random.one_in(8) {
            let call = late.swap_remove(random.below(late.len() as u64) as usize);
            state = specification
                .step(&state, &calls[call].call, None)
                .unwrap_or(state);
        }
        let client = &mut clients[random.below(shape.processes) as usize];
        // A client has two chances to give up, before and after its call takes effect, so each has
        // half the probability.
        let gives_up = shape.unknown_one_in > 0 && random.one_in(2 * shape.unknown_one_in);
        *client = match std::mem::replace(client, Client::Idle) {
            Client::Idle if calls.len() < shape.operations => {
                calls.push(TimedCall {
                    call: ask(random),
                    invoked: now,
                    completed: None,
                });
                Client::Asked(calls.len() - 1)
            }
            Client::Idle => Client::Idle,
            Client::Asked(call) if gives_up => {
                late.push(call);
                Client::Idle
            }
            Client::Asked(call) => {
                let returned = answer(&state, &calls[call].call);
                let next = specification.step(&state, &calls[call].call, Some(&returned));
                state = next.expect("the answer is right");
                Client::Answered(call, returned)
            }
            Client::Answered(..) if gives_up => Client::Idle,
            Client::Answered(call, returned) => {
                calls[call].completed = Some((now, returned));
                Client::Idle
            }
        };
    }
    calls
}

/// Returns the response of a register that holds `state`.
pub(crate) fn answer(state: &u16, call: &RegisterCall<u16>) -> RegisterReturn<u16> {
    match call {
        RegisterCall::Read => RegisterReturn::Value(*state),
        RegisterCall::Cas { from, .. } if from != state => RegisterReturn::Mismatch,
        RegisterCall::Write(_) | RegisterCall::Cas { .. } => RegisterReturn::Done,
    }
}

/// Generates a linearizable history of a register on `values` values. If `values` is 0, each value
/// is written only once.
pub(crate) fn right(random: &mut Random, shape: HistoryShape, values: u64) -> Vec<TestCall> {
    let mut written = 0;
    let ask = |random: &mut Random| match values {
        0 if random.one_in(2) => RegisterCall::Read,
        0 => {
            let from = written;
            written += 1;
            match random.one_in(4) {
                true => RegisterCall::Cas { from, to: written },
                false => RegisterCall::Write(written),
            }
        }
        _ => any_call(random, values),
    };
    happened(random, shape, &TestRegister { initial: 0 }, ask, answer)
}

/// Makes one random change that may invalidate a history: changes a response, moves an event, or
/// removes a call.
pub(crate) fn spoil<C: Clone, R: Clone + PartialEq>(
    random: &mut Random,
    calls: &mut Vec<TimedCall<C, R>>,
    is_read: impl Fn(&C) -> bool,
) {
    if calls.is_empty() {
        return;
    }
    let reads: Vec<usize> = (0..calls.len())
        .filter(|&index| is_read(&calls[index].call) && calls[index].completed.is_some())
        .collect();
    let any = |random: &mut Random, len: usize| random.below(len as u64) as usize;
    let index = any(random, calls.len());
    match random.below(6) {
        // Two reads swap their responses, or one copies the other's.
        kind @ 0..3 if reads.len() > 1 => {
            let one = reads[any(random, reads.len())];
            let other = reads[any(random, reads.len())];
            let returned = |index: usize| calls[index].returned().cloned();
            let (first, second) = (returned(one), returned(other));
            let mut set = |index: usize, new: Option<R>| {
                let completed = calls[index].completed.as_mut();
                if let (Some((_, returned)), Some(new)) = (completed, new) {
                    *returned = new;
                }
            };
            set(one, second);
            if kind > 0 {
                set(other, first);
            }
        }
        // A call vanishes. This also replaces the swap if there are too few reads.
        0..4 => {
            calls.remove(index);
        }
        // An invocation moves earlier or later. In the next arm, a completion does.
        4 => {
            let call = &mut calls[index];
            let until = call.completed.as_ref().map_or(u32::MAX, |(at, _)| *at);
            let moved = call
                .invoked
                .saturating_add_signed(random.below(13) as i32 - 6);
            call.invoked = moved.min(until);
        }
        _ => {
            let call = &mut calls[index];
            if let Some((at, _)) = &mut call.completed {
                let moved = at.saturating_add_signed(random.below(13) as i32 - 6);
                *at = moved.max(call.invoked);
            }
        }
    }
}

/// Gives a random read of a register a random response.
pub(crate) fn corrupt(random: &mut Random, calls: &mut [TestCall], values: u64) {
    let mut reads: Vec<&mut TestCall> = calls
        .iter_mut()
        .filter(|call| call.call == RegisterCall::Read && call.completed.is_some())
        .collect();
    if reads.is_empty() {
        return;
    }
    let read = random.below(reads.len() as u64) as usize;
    if let Some((_, returned)) = &mut reads[read].completed {
        *returned = RegisterReturn::Value(random.below(values) as u16);
    }
}
