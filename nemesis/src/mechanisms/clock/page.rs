//! The memory page that a node's processes share with the harness. It consists of 8-byte words at
//! these indices.

/// Odd while the next four words are being written.
pub const VERSION: usize = 0;
/// The offset of the time of day, in nanoseconds.
pub const AHEAD: usize = 1;
/// The gain in nanoseconds per million.
pub const GAIN: usize = 2;
/// An extra offset in every other [`BEAT_NS`].
pub const SWAY: usize = 3;
/// The monotonic time at which the change began.
pub const SINCE: usize = 4;

/// The counters of processes: three words each.
pub const READERS: usize = 8;
pub const PID: usize = 0;
/// How often the process read the time of day.
pub const READS: usize = 1;
/// How often that was wrong.
pub const SKEWED: usize = 2;
/// A new process may take the place of an ended one.
pub const READERS_MAX: usize = 160;

pub const BYTES: usize = 4096;

/// How long a swaying clock stays on one side.
pub const BEAT_NS: i64 = 20_000_000;

/// The offset at the time `now`.
pub fn ahead(ahead: i64, gain: i64, sway: i64, since: i64, now: i64) -> i64 {
    let running = now.wrapping_sub(since).max(0);
    let gained = (i128::from(running) * i128::from(gain) / 1_000_000) as i64;
    let swayed = if running / BEAT_NS % 2 == 0 { sway } else { 0 };
    ahead.wrapping_add(gained).wrapping_add(swayed)
}
