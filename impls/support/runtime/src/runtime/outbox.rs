//! A queue of outgoing bytes between the task that steps the state machine, which never waits, and
//! the writer of a connection.
//!
//! Messages that arrive during a write leave with the next one, in a single system call.

use std::collections::VecDeque;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;

/// The maximum number of bytes that wait for a peer or client.
const WAITING_MAX: usize = 16 << 20;

/// The number of bytes at which a write takes no further messages.
const WRITE_MAX: usize = 256 << 10;

/// The action that an outbox takes when too many bytes wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WhenFull {
    /// Drops the oldest messages: the protocol tolerates this, and later ones are more useful.
    DropsOldest,
    /// Ends the connection: the reader needs every byte.
    Breaks,
}

/// A queue of byte strings. Each string is sent or dropped as a whole.
#[derive(Debug)]
pub(super) struct Outbox {
    full: WhenFull,
    state: Mutex<OutboxState>,
    changed: Notify,
    emptied: Notify,
}

#[derive(Debug, Default)]
struct OutboxState {
    queue: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The number of bytes that are being written.
    writing: usize,
    /// The session whose messages are accepted. A session is a pair of connections to a peer, which
    /// begin and end together. With `None`, only messages without a session are accepted.
    session: Option<u64>,
    /// True if the writer must take a turn, even without bytes.
    is_writer_woken: bool,
    broken: bool,
    finished: bool,
}

impl Outbox {
    pub(super) fn new(full: WhenFull) -> Self {
        Outbox {
            full,
            state: Mutex::default(),
            changed: Notify::new(),
            emptied: Notify::new(),
        }
    }

    /// Begins a session, and discards everything from earlier sessions.
    pub(super) fn open(&self, session: u64) {
        *self.state() = OutboxState {
            session: Some(session),
            ..OutboxState::default()
        };
    }

    pub(super) fn close(&self) {
        *self.state() = OutboxState::default();
    }

    /// Adds bytes, unless they belong to another session.
    pub(super) fn push(&self, session: Option<u64>, bytes: Vec<u8>) {
        let mut state = self.state();
        if state.session != session || state.broken {
            return;
        }
        state.bytes += bytes.len();
        state.queue.push_back(bytes);
        // Always keep the newest message, however large it is.
        while state.bytes > WAITING_MAX && state.queue.len() > 1 {
            match self.full {
                WhenFull::DropsOldest => {
                    state.bytes -= state.queue.pop_front().map_or(0, |it| it.len())
                }
                WhenFull::Breaks => {
                    *state = OutboxState {
                        broken: true,
                        session: state.session,
                        ..OutboxState::default()
                    };
                }
            }
        }
        drop(state);
        self.changed.notify_one();
    }

    /// Makes the writer ask for its `lead`, although no bytes may wait.
    pub(super) fn wake_writer(&self) {
        self.state().is_writer_woken = true;
        self.changed.notify_one();
    }

    /// Drops all waiting messages but the newest, and waits until there is a further one. The
    /// outbox must have no writer meanwhile.
    pub(super) async fn trim_and_await_more(&self) {
        let kept = self.trim();
        while self.state().bytes == kept {
            self.changed.notified().await;
        }
    }

    /// Keeps only the newest message, and returns its length.
    fn trim(&self) -> usize {
        let mut state = self.state();
        let newest = state.queue.pop_back();
        state.bytes = newest.as_ref().map_or(0, Vec::len);
        state.queue = newest.into_iter().collect();
        state.bytes
    }

    /// Lets the writer end once everything is written.
    pub(super) fn finish(&self) {
        self.state().finished = true;
        self.changed.notify_one();
    }

    /// Writes queued bytes until a write fails, or the outbox breaks or is finished. Returns the
    /// reason. Each write begins with the bytes that `lead` returns at that time.
    pub(super) async fn write_to(
        &self,
        writer: &mut (impl AsyncWrite + Unpin),
        mut lead: impl FnMut() -> Option<Vec<u8>>,
    ) -> io::Error {
        let mut chunk = Vec::new();
        loop {
            chunk.clear();
            if let Err(error) = self.take(&mut chunk).await {
                return error;
            }
            if let Some(bytes) = lead() {
                chunk.splice(..0, bytes);
            }
            if let Err(error) = writer.write_all(&chunk).await {
                return error;
            }
            self.state().writing = 0;
            self.emptied.notify_waiters();
        }
    }

    /// Waits until the kernel has accepted all queued bytes.
    pub(super) async fn drained(&self) {
        let is_empty = |state: &OutboxState| state.bytes + state.writing == 0;
        loop {
            // Register for the notification before the check, so that no wake-up is missed.
            let emptied = self.emptied.notified();
            if is_empty(&self.state()) {
                return;
            }
            emptied.await;
        }
    }

    /// Waits for bytes or for `wake_writer`, and takes as many bytes as one write allows.
    async fn take(&self, chunk: &mut Vec<u8>) -> io::Result<()> {
        loop {
            let finished = {
                let mut state = self.state();
                if state.broken {
                    return Err(io::Error::other("more is waiting than the other end takes"));
                }
                while chunk.len() < WRITE_MAX
                    && let Some(bytes) = state.queue.pop_front()
                {
                    state.bytes -= bytes.len();
                    chunk.extend(bytes);
                }
                state.writing = chunk.len();
                if std::mem::take(&mut state.is_writer_woken) {
                    return Ok(());
                }
                state.finished
            };
            if !chunk.is_empty() {
                return Ok(());
            }
            if finished {
                return Err(io::Error::other("everything is said"));
            }
            self.changed.notified().await;
        }
    }

    fn state(&self) -> MutexGuard<'_, OutboxState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken(outbox: &Outbox) -> io::Result<Vec<u8>> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let mut chunk = Vec::new();
        runtime.block_on(outbox.take(&mut chunk)).map(|()| chunk)
    }

    #[test]
    fn queued_messages_leave_together_and_in_order() {
        let outbox = Outbox::new(WhenFull::DropsOldest);
        for part in ["one ", "two ", "three"] {
            outbox.push(None, part.into());
        }
        assert_eq!(taken(&outbox).unwrap(), b"one two three");
    }

    #[test]
    fn a_full_queue_drops_the_oldest_whole() {
        let outbox = Outbox::new(WhenFull::DropsOldest);
        outbox.push(None, vec![1; WAITING_MAX / 2]);
        outbox.push(None, vec![2; WAITING_MAX / 2]);
        outbox.push(None, vec![3; 10]);
        assert_eq!(taken(&outbox).unwrap(), vec![2; WAITING_MAX / 2]);
        assert_eq!(taken(&outbox).unwrap(), vec![3; 10]);
    }

    #[test]
    fn a_full_queue_that_may_lose_nothing_breaks() {
        let outbox = Outbox::new(WhenFull::Breaks);
        outbox.open(1);
        outbox.push(Some(1), vec![1; WAITING_MAX]);
        outbox.push(Some(1), vec![2]);
        assert!(taken(&outbox).is_err());
        outbox.open(2);
        outbox.push(Some(2), vec![3]);
        assert_eq!(taken(&outbox).unwrap(), [3]);
    }

    #[test]
    fn nothing_of_one_session_reaches_another() {
        let outbox = Outbox::new(WhenFull::Breaks);
        outbox.open(1);
        outbox.push(Some(1), vec![1]);
        outbox.close();
        outbox.push(Some(1), vec![2]);
        outbox.open(2);
        outbox.push(Some(1), vec![3]);
        outbox.push(Some(2), vec![4]);
        assert_eq!(taken(&outbox).unwrap(), [4]);
    }

    #[tokio::test]
    async fn the_outbox_is_drained_once_the_kernel_has_everything() {
        let outbox = Outbox::new(WhenFull::DropsOldest);
        outbox.push(None, vec![7; 2 * WRITE_MAX]);
        outbox.push(None, vec![8; 10]);
        let (mut near, mut far) = tokio::io::duplex(64);
        let mut read = Vec::new();
        let reading = async { tokio::io::AsyncReadExt::read_to_end(&mut far, &mut read).await };
        tokio::select! {
            _ = outbox.write_to(&mut near, || None) => unreachable!("nothing ends it"),
            _ = reading => unreachable!("nor this"),
            () = outbox.drained() => {}
        }
        drop(near);
        tokio::io::AsyncReadExt::read_to_end(&mut far, &mut read)
            .await
            .unwrap();
        assert_eq!(read.len(), 2 * WRITE_MAX + 10);
    }
}
