//! Records a trace while a node runs. A replay later checks the trace against the state machine, to
//! find mistakes in the runtime. A *persist* is a write that the state machine requests, and a
//! *frame* is a batch of persists that is synced together.
//!
//! Two threads add lines. Here is one step that writes to disk and then sends a message:
//!
//! ```text
//! the state machine's task    taken, step                     leaves, flush, then sends
//! the disk's thread                  handed, writes, durable
//! ```
//!
//! Lines are buffered until [`Recorder::flush`]. A write or an output is recorded and flushed
//! before it happens. So if the process dies, the trace still has everything that the disk or
//! another node may have seen.
//!
//! Each step has a hash of its outputs, and if there is time, a hash of the machine's whole state.
//! That is slow for a node with a long log, so it gets at most a twentieth of the time.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use tribunal_machine::{Clock, Input, Machine, Output};

use super::line::{
    Bytes, ChoiceLine, Fingerprint, NodeConfig, TraceInput, TraceLine, TraceStart, TraceStep,
    VERSION, hash_of,
};

/// The share of the time that may be used to hash states, as one part in this many.
const HASHING_SHARE: u32 = 20;

/// The trace of a node, or none. Clones write to the same trace.
#[derive(Clone, Debug, Default)]
pub struct Recorder {
    trace: Option<Arc<Mutex<TraceFile>>>,
}

#[derive(Debug)]
struct TraceFile {
    file: File,
    path: PathBuf,
    /// The lines since the last flush.
    buffer: Vec<u8>,
    /// The time at which this process opened the trace.
    began: Instant,
    /// The total time spent on hashing states.
    hashing: Duration,
}

/// A trace could not be written. The node must not continue without it.
#[derive(Debug, thiserror::Error)]
#[error("write {}", path.display())]
pub struct RecordError {
    path: PathBuf,
    source: io::Error,
}

impl Recorder {
    /// Opens or creates a trace. The last line of an earlier process may be incomplete.
    pub fn open(path: &Path) -> Result<Recorder, RecordError> {
        let failed = |source| RecordError {
            path: path.to_owned(),
            source,
        };
        let mut options = OpenOptions::new();
        let file = options.create(true).read(true).append(true).open(path);
        let mut file = file.map_err(failed)?;
        // End an incomplete last line, so that the new start gets a line of its own.
        let buffer = match ends_a_line(&mut file).map_err(failed)? {
            true => Vec::new(),
            false => vec![b'\n'],
        };
        let trace = TraceFile {
            file,
            path: path.to_owned(),
            buffer,
            began: Instant::now(),
            hashing: Duration::ZERO,
        };
        Ok(Recorder {
            trace: Some(Arc::new(Mutex::new(trace))),
        })
    }

    /// Records that the node has recovered from `durable`, into the state `machine` and with these
    /// `outputs`. `incarnation` counts the node's starts.
    pub fn start<M: Machine>(
        &self,
        node_config: impl FnOnce() -> NodeConfig,
        incarnation: u64,
        durable: &M::Durable,
        clock: Clock,
        (machine, outputs): (&M, &[Output<M>]),
    ) {
        self.add(|_| {
            TraceLine::Start(TraceStart {
                version: VERSION,
                machine: M::NAME.to_owned(),
                role: node_config(),
                incarnation,
                // The hash of the data that the node found on its disk.
                found: hash_of(durable),
                // Bulk data may have been damaged on disk. A replay cannot predict that, so it
                // needs all bytes.
                whole: M::HAS_BULK.then(|| Bytes::of(durable)),
                clock: clock.0,
                outputs: hash_of(outputs),
                state: hash_of(machine),
            })
        });
    }

    /// Converts an input to the format of the trace, for a later call of `step`. This must happen
    /// first, because the state machine consumes the input. Returns `None` without a trace.
    pub fn taken<M: Machine>(&self, input: &Input<M>) -> Option<TraceInput> {
        self.trace.as_ref().map(|_| TraceInput::of(input))
    }

    /// Records that the state machine took this input, with these outputs.
    pub fn step<M: Machine>(
        &self,
        taken: Option<TraceInput>,
        clock: Clock,
        machine: &M,
        outputs: &[Output<M>],
    ) {
        let Some(input) = taken else { return };
        self.add(|trace| {
            TraceLine::Step(TraceStep {
                input,
                clock: clock.0,
                outputs: hash_of(outputs),
                state: trace.hash_state(|| hash_of(machine)),
            })
        });
    }

    /// Records which case each free choice of the next start or step has taken. A free choice is a
    /// decision that the state machine leaves to the runtime, such as a vote to commit or abort.
    pub(crate) fn chose(&self, cases: &[u8]) {
        if !cases.is_empty() {
            let chose = cases.to_vec();
            self.add(|_| ChoiceLine { chose });
        }
    }

    /// Records that these outputs are about to leave, in this order.
    pub fn leaves(&self, outputs: impl Iterator<Item = Fingerprint>) {
        self.add(|_| TraceLine::Leaves(outputs.collect()));
    }

    /// Records that this number of persists is about to be written as one frame, and flushes the
    /// trace.
    pub fn handed(&self, persists: usize) -> Result<(), RecordError> {
        self.add(|_| TraceLine::Handed(persists));
        self.flush()
    }

    /// Records that the frame with this number of persists is durable.
    pub fn durable(&self, persists: usize) {
        self.add(|_| TraceLine::Durable(persists));
    }

    /// Records that the node was stopped, and flushes the trace.
    pub fn stop(&self) -> Result<(), RecordError> {
        self.add(|_| TraceLine::Stop {});
        self.flush()
    }

    /// Records that the node ends because of an error, and flushes the trace. Outputs that have not
    /// left are lost.
    pub fn crash(&self, why: &str) -> Result<(), RecordError> {
        self.add(|_| TraceLine::Crash(why.to_owned()));
        self.flush()
    }

    /// Passes all lines to the kernel, where they survive the process.
    pub fn flush(&self) -> Result<(), RecordError> {
        let Some(trace) = &self.trace else {
            return Ok(());
        };
        let trace = &mut *trace.lock();
        let written = trace.file.write_all(&trace.buffer);
        trace.buffer.clear();
        written.map_err(|source| RecordError {
            path: trace.path.clone(),
            source,
        })
    }

    fn add<L: Serialize>(&self, line: impl FnOnce(&mut TraceFile) -> L) {
        let Some(trace) = &self.trace else { return };
        let mut trace = trace.lock();
        let line = line(&mut trace);
        serde_json::to_writer(&mut trace.buffer, &line).expect("a line is plain data");
        trace.buffer.push(b'\n');
    }
}

impl TraceFile {
    /// The machine's fingerprint, unless hashing has taken too much time.
    fn hash_state(&mut self, hash: impl FnOnce() -> Fingerprint) -> Option<Fingerprint> {
        let now = Instant::now();
        let trace_age = now - self.began;
        if self.hashing * HASHING_SHARE > trace_age {
            return None;
        }
        let state = hash();
        self.hashing += now.elapsed();
        Some(state)
    }
}

fn ends_a_line(file: &mut File) -> io::Result<bool> {
    if file.metadata()?.len() == 0 {
        return Ok(true);
    }
    let mut last = [0];
    file.seek(SeekFrom::End(-1))?;
    file.read_exact(&mut last)?;
    Ok(last == *b"\n")
}
