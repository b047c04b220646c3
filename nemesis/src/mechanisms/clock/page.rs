//! The layout of the memory page that a node's processes share with the harness, which sets their
//! clock through it. The page consists of 8-byte words, and most constants here are their indices.

/// A sequence lock, which is odd while the next four words are being written.
pub const VERSION: usize = 0;
/// The offset of the time of day, in nanoseconds.
pub const AHEAD: usize = 1;
/// The drift of the clock, in nanoseconds gained per million.
pub const GAIN: usize = 2;
/// An extra offset that applies in every other [`BEAT_NS`], for a strobing clock.
pub const SWAY: usize = 3;
/// The monotonic time at which the change began.
pub const SINCE: usize = 4;

/// In virtual time, the time itself.
pub const NOW: usize = 5;
/// The time by which each read advances [`NOW`], so that a loop on the clock ends.
pub const READ_TIME: usize = 6;
/// The clocks that are based on [`NOW`], as bits by their ids. All others are based on the kernel's.
pub const VIRTUAL_CLOCKS: usize = 7;

/// The start of the processes' counters, which take three words each.
pub const READERS: usize = 8;
/// The process id, within the three words of a process.
pub const PID: usize = 0;
/// The number of times that the process read the time of day.
pub const READS: usize = 1;
/// The number of those reads that returned a wrong time.
pub const SKEWED: usize = 2;
/// The number of slots for processes. A new process may take the slot of a process that has ended.
pub const READERS_MAX: usize = 160;

/// In virtual time, a thread that reads a later time than this yields.
pub const YIELD_AT: usize = BYTES / 8 - 1;

pub const BYTES: usize = 4096;

/// The time for which a strobing clock stays on one side.
pub const BEAT_NS: i64 = 20_000_000;

/// Returns the clock's offset in nanoseconds at the monotonic time `now`.
pub fn ahead(ahead: i64, gain: i64, sway: i64, since: i64, now: i64) -> i64 {
    let running = now.wrapping_sub(since).max(0);
    let gained = (i128::from(running) * i128::from(gain) / 1_000_000) as i64;
    let swayed = if running / BEAT_NS % 2 == 0 { sway } else { 0 };
    ahead.wrapping_add(gained).wrapping_add(swayed)
}
