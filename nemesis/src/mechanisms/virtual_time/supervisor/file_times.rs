//! Shows the times of files in virtual time, so that a program can tell the age of a file.
//!
//! The kernel stamps files with the real time, in ticks that are too coarse to tell the virtual
//! time of a change. So a new stamp stands for the time at which a program first sees it. A file
//! may thus look younger than it is, or up to a second older if it shares its stamp with another.
//! But its time stays the same, and times keep their order.

// The names are those of `libc`.
#![allow(non_upper_case_globals)]

use std::collections::BTreeMap;
use std::mem::offset_of;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use nix::libc::*;
use nix::sys::time::TimeValLike;
use nix::time::ClockId;

use super::state::{HARNESS, Supervisor, Time};
use super::turn::{CONTINUE, Step};
use super::waits::{NANOS, from_nanos, to_nanos};
use crate::virtual_time::clock_page::SECOND;
use crate::virtual_time::tracee::{Call, Tracee};

/// The calls that report the times of a file.
pub const STATS: [c_long; 5] = [SYS_newfstatat, SYS_fstat, SYS_statx, SYS_stat, SYS_lstat];

/// The longest tick of the kernel, by which a stamp may be early.
const KERNEL_TICK_MAX: Duration = Duration::from_millis(10);

/// The virtual time of a call. Each of its stamps may have needed a nanosecond to keep its order,
/// and none may lie in the future.
const STAT_TIME: Time = 100;

/// The offset of the four times in a `struct statx` (`man 2 statx`). Each has the layout of a
/// `timespec` whose upper half of the nanoseconds is zero.
const STATX_TIMES: u64 = 64;

pub struct FileTimes {
    /// The earliest stamp that the simulation can have caused.
    first_stamp: i64,
    /// The virtual time for each stamp that a program has seen.
    seen: BTreeMap<i64, Time>,
    /// The virtual time since which the kernel may have been using a stamp that was seen.
    open_since: Option<Time>,
}

fn to_stamp(time: SystemTime) -> i64 {
    let since = time.duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_nanos() as i64)
}

impl FileTimes {
    pub fn new() -> FileTimes {
        FileTimes {
            first_stamp: to_stamp(SystemTime::now() - KERNEL_TICK_MAX),
            seen: BTreeMap::new(),
            open_since: None,
        }
    }

    /// Must be called before the time moves. Waits for the kernel's next tick, if a file would
    /// otherwise get a stamp that stands for a much earlier time.
    pub fn prepare_for(&mut self, time: Time) {
        if self
            .open_since
            .take_if(|since| time - *since >= SECOND)
            .is_none()
        {
            return;
        }
        let newest = self.seen.keys().next_back().copied().unwrap_or_default();
        // The limit is for a real clock that has been set back.
        let until = Instant::now() + 2 * KERNEL_TICK_MAX;
        let coarse_time = || {
            ClockId::CLOCK_REALTIME_COARSE
                .now()
                .map(|it| it.num_nanoseconds())
        };
        while coarse_time().is_ok_and(|stamp| stamp <= newest) && Instant::now() < until {
            std::thread::sleep(KERNEL_TICK_MAX / 20);
        }
    }

    /// Returns `None` for a stamp from before the simulation, or one that a program has chosen.
    fn translate(&mut self, stamp: i64, now: Time) -> Option<Time> {
        if let Some(time) = self.seen.get(&stamp) {
            return Some(*time);
        }
        if stamp < self.first_stamp || stamp > to_stamp(SystemTime::now()) {
            return None;
        }

        // A new stamp gets the present, unless its neighbours in the order demand another time.
        let after = self.seen.range(stamp..).next();
        let before = self.seen.range(..stamp).next_back();
        let time = after.map_or(now, |(later, time)| time - (later - stamp));
        let time = before.map_or(time, |(_, earlier)| time.max(earlier + 1));
        self.seen.insert(stamp, time);
        self.open_since.get_or_insert(now);
        Some(time)
    }
}

impl Supervisor {
    /// Lets a thread make one of the [`STATS`], which never wait, and corrects its result.
    pub fn handle_stat(&mut self, id: Tracee, call: Call) -> Step {
        const TIMES: u64 = offset_of!(stat, st_atime) as u64;
        let arguments = call.arguments();
        let (address, count) = match call.number() {
            SYS_statx => (arguments[4] + STATX_TIMES, 4),
            SYS_newfstatat => (arguments[2] + TIMES, 3),
            _ => (arguments[1] + TIMES, 3),
        };

        let end = id.run_to_call_edge().and_then(|()| id.call());
        // Each time has two words: its seconds and its nanoseconds.
        let mut times = [[[0; 8]; 2]; 4];
        let bytes = times[..count].as_flattened_mut().as_flattened_mut();
        if end.is_none_or(|end| end.result() != 0) || id.read_into(address, bytes).is_none() {
            return CONTINUE;
        }

        // The error of a node's clock is left out, so that the time of a file never changes.
        let offset = self.wall_offset(HARNESS);
        for words in &mut times[..count] {
            let stamp = to_nanos(words.map(i64::from_ne_bytes), NANOS);
            if let Some(time) = stamp.and_then(|it| self.file_times.translate(it, self.now)) {
                *words = from_nanos(time + offset, NANOS).map(i64::to_ne_bytes);
            }
        }
        self.now += STAT_TIME;
        id.write_bytes(address, times[..count].as_flattened().as_flattened());
        CONTINUE
    }
}
