//! Prepares intercepted calls on the files of a container image, so that the neighbouring modules
//! can record them for simulated crashes. Such a file is in no data folder until it changes, and
//! the overlay *copies it up* into its upper layer.

use std::os::unix::fs::lchown;

use super::*;
use crate::disk::container::{ContainerView, is_layered};

impl NodeCall<'_> {
    /// Makes an overlay copy up the file in an argument, or else its folder, before the call would.
    /// The recording then has the copy as a file that was always there.
    pub(super) fn copy_up(&mut self, argument: PathArgument) {
        if let Some((view, path)) = self.call.container_path_as_written(argument) {
            self.copy_up_resolved(&view, &view.resolve(&path));
        }
    }

    pub(super) fn copy_up_resolved(&mut self, view: &ContainerView, inside: &Path) {
        let outside = view.outside(inside);
        if !is_layered(&outside) {
            return;
        }

        // `outside` is the file's path in the upper layer, which exists only after the copy. Any
        // change of metadata makes the overlay copy the file up, even a `lchown` that changes
        // nothing.
        if outside.symlink_metadata().is_err() {
            let touch = |path: &Path| lchown(view.through_mounts(path), None, None);
            // If neither the file nor its folder can be touched, there is nothing to copy.
            let _ = touch(inside).or_else(|_| touch(inside.parent().unwrap_or(inside)));
        }
        self.recording.adopt_copies(self.node, &outside);
    }
}
