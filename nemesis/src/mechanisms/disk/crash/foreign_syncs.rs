//! Adds crash points to one service at the syncs of another service. A *crash point* is a position
//! in a recording at which a power loss is simulated.
//!
//! A service that never syncs has no crash point before the end. But another service may rely on its
//! changes for only a moment:
//!
//! ```text
//!   queue      write job 7                  write "job 7 is done"
//!   database               sync "job 7 has left the outbox"      sync "job 7 is paid"
//!                          ^ if the queue loses power here, job 7 is nowhere
//! ```
//!
//! Such a point is recorded as an empty call of the node that loses power. The end of the workload,
//! which ends a *phase* of the recording, is recorded in the same way.

use std::collections::BTreeSet;
use std::mem::take;

use super::recording::{RecordedCall, Recording};

impl Recording {
    /// Adds a crash point before each sync after the start, for every node of another service that
    /// has changed a file since its own last sync. `services` has the service of each node.
    ///
    /// Later calls move to other positions.
    pub fn add_points_at_foreign_syncs(&mut self, services: &[impl PartialEq]) {
        // The start is the time before the cluster began to serve. Take out the calls after it, and
        // push them back with the new points in between.
        let later = self.calls.split_off(self.start_calls.unwrap_or(0));
        let phase_ends = take(&mut self.phase_ends);
        let mut unsynced_nodes = BTreeSet::new();

        for (place, call) in (self.calls.len()..).zip(later) {
            // A call that is no sync has changed a file if it has steps, which are its changes to
            // the disk.
            if call.is_sync {
                unsynced_nodes.remove(&call.node);
                for &node in &unsynced_nodes {
                    if services[node] != services[call.node] {
                        self.add_point_before(&call, node);
                    }
                }
            } else if !call.steps.is_empty() {
                unsynced_nodes.insert(call.node);
            }

            // Move each end of a phase to the new position of its call.
            if phase_ends.contains(&place) {
                self.phase_ends.insert(self.calls.len());
            }
            self.calls.push(call);
        }
    }

    fn add_point_before(&mut self, sync: &RecordedCall, node: usize) {
        self.foreign_syncs.insert(self.calls.len());
        self.calls.push(RecordedCall {
            node,
            text: String::new(),
            steps: sync.steps.start..sync.steps.start,
            time: sync.time.clone(),
            is_sync: false,
        });
    }

    /// Returns the position of the call that a crash at `place` prevents. This differs from `place`
    /// only for the crash points of [`Recording::add_points_at_foreign_syncs`].
    pub fn next_real_call(&self, mut place: usize) -> usize {
        while self.foreign_syncs.contains(&place) {
            place += 1;
        }
        place
    }
}
