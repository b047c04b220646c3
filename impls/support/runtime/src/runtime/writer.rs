//! The writer: a separate thread that writes and syncs frames to the journal, one at a time. A
//! *persist* is a write that the state machine requests, and a *frame* is a batch of persists that
//! is synced together.
//!
//! A blocked write or sync must not delay responses that need no disk. A checkpoint must not delay
//! the frames either, so each checkpoint gets its own thread.

use std::panic::resume_unwind;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::mpsc as async_mpsc;

use super::journal::{DynJournal, JournalError};
use super::{NodeError, SlowDisk};
use crate::trace::Recorder;
use crate::untyped::{AnyValue, BoxValue};

type PersistBatch = Vec<BoxValue>;

#[derive(Debug)]
pub(super) struct JournalWriter {
    frames: mpsc::Sender<PersistBatch>,
    done: async_mpsc::UnboundedReceiver<Result<(), NodeError>>,
    thread: JoinHandle<()>,
    halted: Arc<AtomicBool>,
}

impl JournalWriter {
    /// Starts the thread, which owns the journal. `seed` determines the artificial delays.
    pub(super) fn start(
        mut journal: DynJournal,
        slow: SlowDisk,
        seed: u64,
        recorder: Recorder,
    ) -> std::io::Result<Self> {
        let (frames, inbox) = mpsc::channel::<PersistBatch>();
        let (outbox, done) = async_mpsc::unbounded_channel();
        let halted = Arc::new(AtomicBool::new(false));
        let is_halted = Arc::clone(&halted);
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let confirmations = outbox.clone();
        let write_frames = move || -> Result<(), NodeError> {
            let mut checkpointer = Checkpointer::default();
            for frame in inbox {
                // Note the write in the node's trace, which is later checked against the state
                // machine.
                recorder.handed(frame.len())?;
                // Simulate a slow disk, if the options ask for one.
                thread::sleep(slow.delay + slow.jitter.mul_f64(random.random_range(0.0..1.0)));
                if is_halted.load(Ordering::SeqCst) {
                    break;
                }
                let persists: Vec<&dyn AnyValue> = frame.iter().map(|persist| &**persist).collect();
                journal.append(&persists).map_err(NodeError::Disk)?;
                recorder.durable(frame.len());
                if is_halted.load(Ordering::SeqCst) || confirmations.send(Ok(())).is_err() {
                    break;
                }
                checkpointer.tend(&mut journal)?;
            }
            Ok(())
        };
        let work = move || {
            if let Err(error) = write_frames() {
                let _ = outbox.send(Err(error));
            }
        };
        let thread = thread::Builder::new().name("writer".into()).spawn(work)?;
        Ok(JournalWriter {
            frames,
            done,
            thread,
            halted,
        })
    }

    pub(super) fn write(&self, frame: PersistBatch) {
        // If the thread has ended, `done` returns its error.
        let _ = self.frames.send(frame);
    }

    /// Waits until the frame in flight is durable, or a write has failed.
    pub(super) async fn done(&mut self) -> Result<(), NodeError> {
        match self.done.recv().await {
            Some(result) => result,
            // The thread has ended, and an earlier call or the panic hook has reported why.
            None => std::future::pending().await,
        }
    }

    /// Prevents all writes that have not begun.
    pub(super) fn halt(&self) {
        self.halted.store(true, Ordering::SeqCst);
    }

    /// Completes the frame in flight, and ends the thread.
    pub(super) fn stop(self) {
        drop(self.frames);
        let _ = self.thread.join();
    }
}

/// The thread that writes a checkpoint, while there is one.
#[derive(Default)]
struct Checkpointer(Option<JoinHandle<Result<u64, JournalError>>>);

impl Checkpointer {
    /// Takes the result of a finished checkpoint, and begins the next one when it is due.
    fn tend(&mut self, journal: &mut DynJournal) -> Result<(), NodeError> {
        if let Some(thread) = self.0.take_if(|thread| thread.is_finished()) {
            let written = thread.join().unwrap_or_else(|panic| resume_unwind(panic));
            journal.end_checkpoint(written.map_err(NodeError::Disk)?);
        }

        if journal.checkpoint_is_due() {
            let checkpoint = journal.begin_checkpoint().map_err(NodeError::Disk)?;
            let builder = thread::Builder::new().name("checkpoint".into());
            self.0 = Some(builder.spawn(|| checkpoint.write())?);
        }
        Ok(())
    }
}

impl Drop for Checkpointer {
    /// Waits for the thread, so that the folder stays locked until it has ended. A failure at this
    /// point loses nothing, because the files that the checkpoint should replace are still there.
    fn drop(&mut self) {
        if let Some(thread) = self.0.take() {
            let _ = thread.join();
        }
    }
}
