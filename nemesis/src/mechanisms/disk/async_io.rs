//! Decides whether a node may use io_uring or Linux AIO. Their writes and syncs cannot be
//! intercepted, so a simulated power loss would not know which data is synced.
//!
//! The harness therefore refuses to set them up, and most programs fall back to plain calls. If a
//! node does not start after that, a run withdraws the refusal. Its power losses then leave that
//! node's data alone, and report it as untested.

use super::crash::REFUSED;
use super::{CallReply, FaultyDisk};

/// The node's use of io_uring and Linux AIO.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum AsyncIo {
    #[default]
    NotAskedFor,
    Refused,
    /// The calls are allowed, because the node did not start without them.
    Allowed,
}

impl FaultyDisk {
    /// Returns why the harness cannot tell which data is synced, or `None` if it can.
    pub fn unseen(&self) -> Option<&'static str> {
        let is_allowed = self.lock().async_io == AsyncIo::Allowed;
        is_allowed.then_some("it needs io_uring or Linux AIO, whose writes cannot be followed")
    }

    /// Returns a note for the user, if the node was refused a call that it may need.
    pub fn refusal(&self) -> Option<&'static str> {
        (self.lock().async_io == AsyncIo::Refused).then_some(REFUSED)
    }

    /// Allows io_uring and Linux AIO from now on, if they were refused. Returns whether they were.
    pub fn withdraw_refusal(&self) -> bool {
        let is_withdrawn = self.refusal().is_some();
        if is_withdrawn {
            self.lock().async_io = AsyncIo::Allowed;
        }
        is_withdrawn
    }

    /// Decides on a request for io_uring or Linux AIO. `has_fallback` is true if the program is
    /// known to do without them.
    pub(super) fn answer_async_setup(&self, has_fallback: bool) -> CallReply {
        let refuse = CallReply::Fail(libc::ENOSYS);

        // `tribunal crashes` needs every write, so it always refuses.
        if let Some(recorder) = self.recorder() {
            recorder.lock().note_refusal();
            return refuse;
        }
        // The node did not start after an earlier refusal.
        if self.lock().async_io == AsyncIo::Allowed {
            return CallReply::Continue;
        }
        if has_fallback {
            return refuse;
        }

        // A disk that records nothing has no use for a refusal.
        if self.recorded.is_none() {
            return CallReply::Continue;
        }

        // The undo log needs to see all writes, which is worth the risk that the program does not
        // start. Note the refusal, so that `withdraw_refusal` can take it back.
        self.lock().async_io = AsyncIo::Refused;
        refuse
    }
}
