//! Limits on time and memory for reading a file.

use std::io::{self, Read};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::decompress::{ByteStream, FnReader, read_chunks};
use crate::formats::Meanings;

/// Options for reading a file.
#[derive(Clone, Debug, Default)]
pub struct ReadOptions {
    /// Meanings for words and fields of the file.
    pub meanings: Meanings,
    /// The time limit, if there is one.
    pub time: Option<Duration>,
    /// The approximate memory limit in bytes, if there is one.
    pub memory: Option<usize>,
}

/// The limit that stopped a reader before the end of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LimitReached {
    /// The time limit.
    #[error("the time limit of {} was met while reading", describe_time(*.0))]
    Time(Duration),
    /// The memory limit in bytes.
    #[error("the memory limit of {} was met while reading", describe_bytes(*.0))]
    Memory(usize),
}

impl From<LimitReached> for io::Error {
    fn from(ended: LimitReached) -> Self {
        io::Error::other(ended)
    }
}

/// The approximate memory for each byte of text, including the fixed size of events.
pub(crate) const MEMORY_PER_BYTE: usize = 7;

/// Wraps a source so that it returns an error when it reaches a limit.
pub(crate) fn limit(mut source: ByteStream, begun: Instant, reading: &ReadOptions) -> ByteStream {
    let (time, memory, mut held) = (reading.time, reading.memory, 0_usize);
    Box::new(FnReader(move |into: &mut [u8]| {
        if let Some(time) = time.filter(|time| begun.elapsed() >= *time) {
            return Err(LimitReached::Time(time).into());
        }
        if let Some(memory) = memory.filter(|memory| held > *memory) {
            return Err(LimitReached::Memory(memory).into());
        }
        let count = source.read(into)?;
        held = held.saturating_add(count.saturating_mul(MEMORY_PER_BYTE));
        Ok(count)
    }))
}

/// Reads a pipe with a time limit, because it may never end. That needs another thread.
pub(crate) fn read_pipe(
    mut source: impl Read + Send + 'static,
    begun: Instant,
    time: Duration,
) -> impl Read + Send {
    let (sender, parts) = sync_channel(4);
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        loop {
            let read = source.read(&mut buffer).map(|end| buffer[..end].to_vec());
            let is_last = !matches!(&read, Ok(part) if !part.is_empty());
            if sender.send(read).is_err() || is_last {
                return;
            }
        }
    });
    read_chunks(
        move || match parts.recv_timeout(time.saturating_sub(begun.elapsed())) {
            Ok(part) => Ok(Some(part?).filter(|part| !part.is_empty())),
            Err(RecvTimeoutError::Timeout) => Err(LimitReached::Time(time).into()),
            Err(RecvTimeoutError::Disconnected) => Ok(None),
        },
    )
}

/// Shows a time in its largest suitable unit.
pub fn describe_time(time: Duration) -> String {
    if time.is_zero() {
        return "0 s".to_owned();
    }
    let text = format!("{time:?}");
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    format!("{number} {unit}")
}

/// Shows a size in the largest unit without a fraction, or else in MiB or bytes.
pub fn describe_bytes(bytes: usize) -> String {
    const UNITS: [(&str, usize); 6] = [
        ("GiB", 1 << 30),
        ("GB", 1_000_000_000),
        ("MiB", 1 << 20),
        ("MB", 1_000_000),
        ("KiB", 1 << 10),
        ("kB", 1_000),
    ];
    let fits = |(_, size): &&(&str, usize)| bytes >= *size && bytes.is_multiple_of(*size);
    match UNITS.iter().find(fits) {
        Some((unit, size)) => format!("{} {unit}", bytes / size),
        None if bytes >= 1 << 20 => format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20)),
        None => format!("{bytes} bytes"),
    }
}

#[doc(hidden)] // former names
pub use self::{LimitReached as Ended, ReadOptions as Reading};
