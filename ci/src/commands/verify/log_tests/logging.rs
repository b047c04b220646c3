//! Generates an execution on a register with exact times, and logs it in the ways that people do.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

/// One tick of a log's clock. Exact times count thousandths of a tick.
const TICK: u64 = 1_000;
pub const THREADS: u64 = 4;
const CALLS_PER_THREAD: usize = 10;

#[derive(Clone, Copy)]
pub struct Call {
    thread: u64,
    is_write: bool,
    value: u64,
    start: u64,
    end: u64,
}

/// Returns a linearizable execution. Its calls take from a fraction of a tick to several ticks.
pub fn execute(seed: u64) -> Vec<Call> {
    execute_long(seed, CALLS_PER_THREAD)
}

/// Returns a linearizable execution of a given length, with its calls in the order of their
/// effects.
pub fn execute_long(seed: u64, calls_per_thread: usize) -> Vec<Call> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let longest = [TICK / 2, 2 * TICK, 6 * TICK][random.random_range(0..3)];

    let mut calls = Vec::new();
    for thread in 0..THREADS {
        let mut end = 10 * TICK;
        for _ in 0..calls_per_thread {
            let start = end + random.random_range(1..longest / 4);
            end = start + random.random_range(2..longest);
            // Only an effect close to one end of its call exposes an invented order.
            let effect = if random.random() { start } else { end };
            calls.push((
                effect,
                Call {
                    thread,
                    is_write: random.random(),
                    value: 0,
                    start,
                    end,
                },
            ));
        }
    }

    calls.sort_by_key(|(effect, _)| *effect);
    calls[0].1.is_write = true;
    let mut value = 0;
    for (_, call) in &mut calls {
        value += u64::from(call.is_write);
        call.value = value;
    }
    calls.into_iter().map(|(_, call)| call).collect()
}

/// Adds two writes and a read of the first, each just over three ticks after the call before.
pub fn add_stale_read(calls: &mut Vec<Call>) {
    for (thread, is_write, value) in [(0, true, 901), (1, true, 902), (2, false, 901)] {
        let start = calls.iter().map(|it| it.end).max().unwrap() + 3 * TICK + 1;
        let end = start + calls[thread as usize].end - calls[thread as usize].start;
        calls.push(Call {
            thread,
            is_write,
            value,
            start,
            end,
        });
    }
}

/// Lets a read of this thread return the latest value that whole ticks and sessions prove to be stale.
pub fn make_read_stale(calls: &mut [Call], thread: u64, place: Index) {
    let precedes = |one: &Call, other: &Call| match one.thread == other.thread {
        true => one.end < other.start,
        false => one.end / TICK < other.start / TICK,
    };
    let writes = Vec::from_iter(calls.iter().copied().filter(|it| it.is_write));
    let stale_value = |read: &Call| {
        let newer = writes.iter().rfind(|it| precedes(it, read))?;
        Some(writes.iter().rfind(|it| precedes(it, newer))?.value)
    };

    let reads = calls
        .iter_mut()
        .filter(|it| it.thread == thread && !it.is_write);
    let mut reads = Vec::from_iter(reads.filter_map(|read| Some((stale_value(read)?, read))));
    let (value, read) = place.get_mut(&mut reads);
    read.value = *value;
}

/// Returns the log that one thread writes, in whole ticks.
pub fn log_of_thread(calls: &[Call], thread: u64) -> String {
    let mut text = "thread,op,key,value,start,end\n".to_owned();
    for call in calls.iter().filter(|it| it.thread == thread) {
        let f = if call.is_write { "write" } else { "read" };
        let (start, end) = (call.start / TICK, call.end / TICK);
        text += &format!("{thread},{f},x,{},{start},{end}\n", call.value);
    }
    text
}

#[derive(Clone, Copy, Debug)]
pub enum Notation {
    Csv,
    Json,
    Edn,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Shape {
    StartAndEnd,
    StartAndDuration,
    EndAndDuration,
    Events,
}

#[derive(Clone, Copy, Debug)]
pub enum Clock {
    /// Whole numbers that grow in steps of this size.
    Steps(u64),
    /// Seconds since 1970 with this many decimals.
    Seconds(u32),
    Dates(u32),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LineOrder {
    AsWritten,
    Joined,
    JoinedAndSorted,
    Buffered,
    Reversed,
    Shuffled,
}

#[derive(Clone, Copy, Debug)]
pub struct Style {
    pub notation: Notation,
    pub shape: Shape,
    pub clock: Clock,
    pub order: LineOrder,
    pub rounds_times: bool,
    pub rounds_durations: bool,
    pub shares_names: bool,
}

prop_compose! {
    pub fn any_style()(
        notation in select(vec![Notation::Csv, Notation::Json, Notation::Edn]),
        shape in select(vec![Shape::StartAndEnd, Shape::StartAndDuration, Shape::EndAndDuration, Shape::Events]),
        clock in prop_oneof![
            select(vec![1, 16, 1_000]).prop_map(Clock::Steps),
            (1..=9_u32).prop_map(Clock::Seconds),
            (1..=9_u32).prop_map(Clock::Dates),
        ],
        order in select(vec![
            LineOrder::AsWritten,
            LineOrder::Joined,
            LineOrder::JoinedAndSorted,
            LineOrder::Buffered,
            LineOrder::Reversed,
            LineOrder::Shuffled,
        ]),
        [rounds_times, rounds_durations, shares_names] in any::<[bool; 3]>(),
    ) -> Style {
        Style { notation, shape, clock, order, rounds_times, rounds_durations, shares_names }
    }
}

struct Line {
    thread: u64,
    written_at: u64,
    fields: Vec<(&'static str, String)>,
}

impl Style {
    pub fn log(&self, calls: &[Call]) -> String {
        let mut lines = Vec::from_iter(calls.iter().flat_map(|call| self.lines_of(call)));
        lines.sort_by_key(|it| it.written_at);
        match self.order {
            LineOrder::AsWritten => {}
            LineOrder::Joined => lines.sort_by_key(|it| it.thread),
            LineOrder::JoinedAndSorted => {
                lines.sort_by_key(|it| (ticks(it.written_at, self.rounds_times), it.thread))
            }
            LineOrder::Buffered => lines.sort_by_key(|it| (it.written_at / (4 * TICK), it.thread)),
            LineOrder::Reversed => lines.reverse(),
            LineOrder::Shuffled => lines.shuffle(&mut ChaCha8Rng::seed_from_u64(calls[0].end)),
        }

        let join = |line: &Line, write: fn(&str, &str) -> String| {
            Vec::from_iter(line.fields.iter().map(|(name, value)| write(name, value))).join(",")
        };
        let mut text = String::new();
        if let Notation::Csv = self.notation {
            text = join(&lines[0], |name, _| name.to_owned()) + "\n";
        }
        for line in &lines {
            text += &match self.notation {
                Notation::Csv => join(line, |_, value| value.to_owned()) + "\n",
                Notation::Json => format!(
                    "{{{}}}\n",
                    join(line, |name, value| format!("{name:?}:{value}"))
                ),
                Notation::Edn => format!(
                    "{{{}}}\n",
                    join(line, |name, value| format!(":{name} {value}"))
                ),
            };
        }
        text
    }

    fn lines_of(&self, call: &Call) -> Vec<Line> {
        let client = if self.shares_names {
            call.thread / 2
        } else {
            call.thread
        };
        let f = if call.is_write { "write" } else { "read" };
        let line = |written_at, times: [(&'static str, String); 2]| {
            let mut fields = vec![
                ("process", client.to_string()),
                ("f", format!("{f:?}")),
                ("value", call.value.to_string()),
            ];
            fields.extend(times);
            Line {
                thread: call.thread,
                written_at,
                fields,
            }
        };
        let event = |kind: &str, time| {
            line(
                time,
                [("type", format!("{kind:?}")), ("time", self.time(time))],
            )
        };

        let (start, end) = (
            ("start", self.time(call.start)),
            ("end", self.time(call.end)),
        );
        match self.shape {
            Shape::StartAndEnd => vec![line(call.end, [start, end])],
            Shape::StartAndDuration => vec![line(call.end, [start, self.duration(call)])],
            Shape::EndAndDuration => vec![line(call.end, [end, self.duration(call)])],
            Shape::Events => vec![event("invoke", call.start), event("ok", call.end)],
        }
    }

    fn time(&self, exact: u64) -> String {
        let ticks = ticks(exact, self.rounds_times);
        match self.clock {
            Clock::Steps(step) => (ticks * step).to_string(),
            Clock::Seconds(decimals) => seconds(1_700_000_000, ticks, decimals),
            Clock::Dates(decimals) => {
                format!("\"2026-12-20T03:14:{}Z\"", seconds(10, ticks, decimals))
            }
        }
    }

    fn duration(&self, call: &Call) -> (&'static str, String) {
        let ticks = ticks(call.end - call.start, self.rounds_durations);
        match self.clock {
            Clock::Steps(step) => ("duration", (ticks * step).to_string()),
            Clock::Seconds(decimals) | Clock::Dates(decimals) => {
                ("duration_s", seconds(0, ticks, decimals))
            }
        }
    }
}

fn ticks(exact: u64, is_rounded: bool) -> u64 {
    (exact + if is_rounded { TICK / 2 } else { 0 }) / TICK
}

fn seconds(first: u64, ticks: u64, decimals: u32) -> String {
    let (per_second, width) = (10_u64.pow(decimals), decimals as usize);
    format!(
        "{}.{:0width$}",
        first + ticks / per_second,
        ticks % per_second
    )
}
