//! Tells a peer of this node's latest durable write, so that the peer can refuse an older copy of
//! the data folder later ([`tribunal_machine::folders`]).
//!
//! A new mark leaves at the first of three occasions:
//!
//! 1. Ahead of the next message to that peer, which may depend on the write.
//! 2. Ahead of a successful response to a client (`PeerLinks::announce_writes`).
//! 3. After `REMINDER_DELAY`, for a peer that gets no messages, such as another follower.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;
use tribunal_machine::folders::Mark;

use super::framing;
use super::outbox::Outbox;

/// The time that a mark waits for a message. A node with a mistyped folder is refused well within
/// it, so a peer that knows no better has no mark of that folder, and can give it up.
const REMINDER_DELAY: Duration = Duration::from_millis(100);

/// The marks for one connection.
pub(super) struct Announcer {
    latest: watch::Receiver<Option<Mark>>,
    announced: Option<Mark>,
}

impl Announcer {
    pub(super) fn new(latest: watch::Receiver<Option<Mark>>) -> Announcer {
        Announcer {
            latest,
            announced: None,
        }
    }

    /// Returns a frame with the latest mark, unless the peer has that mark already.
    pub(super) fn next_frame(&mut self) -> Option<Vec<u8>> {
        let latest = *self.latest.borrow();
        if latest == self.announced {
            return None;
        }
        self.announced = latest;
        latest.map(framing::encode_mark)
    }

    /// Returns a task that wakes the writer of `outbox` a while after each write.
    pub(super) fn remind<'a>(&self, outbox: &'a Outbox) -> impl Future<Output = ()> + use<'a> {
        let mut latest = self.latest.clone();
        async move {
            loop {
                sleep(REMINDER_DELAY).await;
                latest.mark_unchanged();
                outbox.wake_writer();

                // An error means that the node is ending.
                if latest.changed().await.is_err() {
                    return;
                }
            }
        }
    }
}
