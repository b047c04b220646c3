//! Prepares calls on the files of an image, which are in no data folder until they change.

use std::os::unix::fs::lchown;

use super::*;
use crate::disk::container::{ContainerView, is_layered};

impl NodeCall<'_> {
    /// Makes an overlay copy up the file in an argument, or else its folder, before the call would.
    /// The recording then has the copy as a file that was always there.
    pub(super) fn copy_up(&mut self, folder: u64, argument: usize) {
        if let Some((view, path)) = self.call.in_container(folder, argument) {
            self.copy_up_resolved(&view, &view.resolve(&path));
        }
    }

    pub(super) fn copy_up_resolved(&mut self, view: &ContainerView, inside: &Path) {
        let outside = view.outside(inside);
        if !is_layered(&outside) {
            return;
        }

        // Any change of metadata copies up, even one that changes nothing.
        if outside.symlink_metadata().is_err() {
            let touch = |path: &Path| lchown(view.through_mounts(path), None, None);
            let _ = touch(inside).or_else(|_| touch(inside.parent().unwrap_or(inside)));
        }
        self.recording.adopt_copies(self.node, &outside);
    }
}
