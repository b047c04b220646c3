//! Without inotify, the folders are looked at every few milliseconds.

use std::path::Path;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Default)]
pub struct NewFiles(());

impl NewFiles {
    pub fn add_folder(&self, _: &Path) {}

    pub fn wait(&self, limit: Duration) {
        std::thread::sleep(limit.min(POLL_INTERVAL));
    }
}
