//! Answers the reads of clocks and of random bytes that reach the supervisor, and keeps the clock
//! pages up to date.

// The names are those of `libc`.
#![allow(non_upper_case_globals)]

use std::mem::offset_of;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{SystemTime, UNIX_EPOCH};

use nix::libc::*;
use rand_chacha::rand_core::Rng;

use super::state::{Process, Supervisor, Time};
use super::turn::{CONTINUE, Step};
use super::waits::{MICROS, NANOS, from_nanos};
use crate::clock::page;
use crate::virtual_time::clock_page::{ClockPage, SECOND, STEADY_CLOCKS, WALL_CLOCKS, is_among};
use crate::virtual_time::tracee::{Call, Tracee};

/// The virtual time that a read of the clock page takes. That is about as long as on a real host.
const READ_TIME: Time = 100;

/// The time that a thread may spend on such reads between two stops. It then yields, because it may
/// be polling for another thread, as Node.js does during a garbage collection.
const READING_MAX: Time = 5_000 * READ_TIME;

/// The virtual time of a read that stops its thread. A loop of these would be too slow otherwise.
const STOPPED_READ_TIME: Time = 5_000;

/// The most random bytes for one call. Callers must expect a short read beyond 256.
const RANDOM_BYTES_MAX: u64 = 1 << 20;

impl Supervisor {
    /// Lets time pass. Threads that the kernel wakes read their clocks before they get a turn, so
    /// every process learns the time.
    pub fn set_time(&mut self, time: Time) {
        if time <= self.now {
            return;
        }
        self.file_times.prepare_for(time);
        self.now = time;
        for clock in self.processes.values().flat_map(|it| &it.clock) {
            clock.word(page::NOW).fetch_max(time, Relaxed);
            clock
                .word(page::YIELD_AT)
                .store(time + READING_MAX, Relaxed);
        }
    }

    /// Sets the clock of a thread that is about to run, and returns it.
    pub fn lend_clock(&mut self, id: Tracee) -> Option<Rc<ClockPage>> {
        let is_harness = self.is_harness(id);
        let Process { group, clock, .. } = self.process_of(id);
        let (group, clock) = (*group, clock.clone()?);

        let (read_time, ahead, clocks) = if is_harness {
            // The harness takes no time, so that its work on logs and files cannot change a seed.
            // Its time of day is real, like the times of files and its limit of real time.
            (0, 0, STEADY_CLOCKS)
        } else {
            (
                READ_TIME,
                self.wall_offset(group),
                STEADY_CLOCKS | WALL_CLOCKS,
            )
        };
        clock.word(page::NOW).fetch_max(self.now, Relaxed);
        clock
            .word(page::YIELD_AT)
            .store(clock.now() + READING_MAX, Relaxed);
        clock.word(page::READ_TIME).store(read_time, Relaxed);
        clock.word(page::AHEAD).store(ahead, Relaxed);
        clock.word(page::VIRTUAL_CLOCKS).store(clocks, Relaxed);
        Some(clock)
    }

    /// Returns the difference between a clock of a thread and the virtual time.
    fn offset_of(&mut self, id: Tracee, clock: clockid_t) -> i64 {
        if !is_among(clock, WALL_CLOCKS) {
            return 0;
        }
        if self.is_harness(id) {
            let real = SystemTime::now().duration_since(UNIX_EPOCH);
            return real.map_or(0, |real| real.as_nanos() as i64) - self.now;
        }
        let group = self.thread(id).group;
        self.wall_offset(group)
    }

    /// Converts a time on a clock of a thread to virtual time.
    pub fn virtual_time_of(&mut self, id: Tracee, clock: clockid_t, time: i64) -> Time {
        time - self.offset_of(id, clock)
    }

    fn read(&mut self, id: Tracee, clock: clockid_t) -> i64 {
        if !self.is_harness(id) {
            self.now += STOPPED_READ_TIME;
        }
        self.now + self.offset_of(id, clock)
    }

    /// Handles `clock_gettime`, `gettimeofday` and `time`.
    pub fn read_clock(&mut self, id: Tracee, call: Call) -> Step {
        let [first, second, ..] = call.arguments();
        let mut result = 0;
        match call.number() {
            SYS_gettimeofday => {
                id.write_words(first, from_nanos(self.read(id, CLOCK_REALTIME), MICROS));
                id.write_words(second, [0]);
            }
            SYS_time => {
                result = self.read(id, CLOCK_REALTIME) / SECOND;
                id.write_words(first, [result]);
            }
            // Processor time is no passing of time, and stays real.
            _ if !is_among(first as clockid_t, WALL_CLOCKS | STEADY_CLOCKS) => return CONTINUE,
            _ => id.write_words(second, from_nanos(self.read(id, first as clockid_t), NANOS)),
        }
        id.skip(call, result);
        CONTINUE
    }

    /// Replaces the real time among the outputs of a call that has ended, and returns its result.
    pub fn correct_clock_results(&mut self, id: Tracee, call: Call, result: i64) -> i64 {
        let [first, second, ..] = call.arguments();
        match call.number() {
            _ if result < 0 => {}
            // The unit is `_SC_CLK_TCK`, which is always 100 on this architecture.
            SYS_times => return self.read(id, CLOCK_MONOTONIC) / (SECOND / 100),
            SYS_sysinfo => id.write_words(first, [self.now / SECOND]),
            SYS_adjtimex => self.correct_timex(id, first),
            SYS_clock_adjtime => self.correct_timex(id, second),
            _ => {}
        }
        result
    }

    fn correct_timex(&mut self, id: Tracee, address: u64) {
        let status = id.read_words(address + offset_of!(timex, status) as u64);
        let has_nanos = status.is_some_and(|[status]| status as c_int & STA_NANO != 0);
        let unit = if has_nanos { NANOS } else { MICROS };

        let time = from_nanos(self.read(id, CLOCK_REALTIME), unit);
        id.write_words(address + offset_of!(timex, time) as u64, time);
    }

    /// Answers the instructions `rdtsc` and `rdtscp`, which fault in a supervised process. Returns
    /// false if the thread is at neither.
    pub fn emulate_rdtsc(&mut self, id: Tracee) -> bool {
        let Some(Call(mut registers)) = id.call() else {
            return false;
        };
        match id.read_bytes(registers.rip, 3).as_deref() {
            Some([0x0f, 0x31, _]) => registers.rip += 2,
            Some([0x0f, 0x01, 0xf9]) => {
                registers.rip += 3;
                // `rdtscp` also returns the number of the processor.
                registers.rcx = 0;
            }
            _ => return false,
        }

        let ticks = (self.read(id, CLOCK_MONOTONIC) / 10 * self.ticks_per_10ns) as u64;
        registers.rax = ticks & u64::from(u32::MAX);
        registers.rdx = ticks >> 32;
        id.set_call(Call(registers));
        true
    }

    /// Answers a call that asks for random bytes, from the seed.
    pub fn give_random_bytes(&mut self, id: Tracee, call: Call, address: u64, size: u64) -> Step {
        let size = size.min(RANDOM_BYTES_MAX);
        self.write_random_bytes(id, address, size as usize);
        id.skip(call, size as i64);
        CONTINUE
    }

    pub fn write_random_bytes(&mut self, id: Tracee, address: u64, size: usize) {
        let mut bytes = vec![0; size];
        self.group_of(id).entropy.0.fill_bytes(&mut bytes);
        id.write_bytes(address, &bytes);
    }
}
