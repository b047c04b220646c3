//! Waits for new files with inotify. If the machine has no instance left, time alone ends a wait.

use std::os::fd::AsFd;
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};

#[derive(Default)]
pub struct NewFiles(OnceLock<Option<Inotify>>);

impl NewFiles {
    fn inotify(&self) -> Option<&Inotify> {
        let flags = InitFlags::IN_CLOEXEC | InitFlags::IN_NONBLOCK;
        self.0.get_or_init(|| Inotify::init(flags).ok()).as_ref()
    }

    pub fn add_folder(&self, folder: &Path) {
        if let Some(inotify) = self.inotify() {
            // Without a watch, its files are only found a little later.
            let _ = inotify.add_watch(folder, AddWatchFlags::IN_CREATE);
        }
    }

    /// Waits until one of the folders has a new file, for at most `limit`.
    pub fn wait(&self, limit: Duration) {
        let Some(inotify) = self.inotify() else {
            return std::thread::sleep(limit);
        };
        let mut events = [PollFd::new(inotify.as_fd(), PollFlags::POLLIN)];
        let _ = poll(
            &mut events,
            PollTimeout::try_from(limit).unwrap_or(PollTimeout::MAX),
        );
        while inotify.read_events().is_ok() {}
    }
}
