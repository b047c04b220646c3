//! Chooses the *crash points* of a recording: the calls before which `tribunal crashes` tries a
//! crash.
//!
//! A kill is tried before every call. A power loss is tried only before a sync, and at the end of a
//! *phase*: of the workload, or of a node's process. That covers the points in between, whose disks
//! result from losing the later changes.

use std::collections::HashMap;
use std::ops::Range;

use crate::disk::crash::dependencies::DiskModel;
use crate::disk::crash::recording::Recording;

/// Returns the calls before which a crash is tried, the unusual ones first.
pub(super) fn crash_points(
    recording: &Recording,
    calls: Range<usize>,
    weakest: DiskModel,
) -> Vec<usize> {
    let points = calls.filter(|&place| {
        let call = &recording.calls[place];
        // A service may also lose power just before another service syncs. For example, a database
        // syncs "job 7 is in the queue", which the queue has not synced. The recording marks such a
        // point with an empty call of the queue, in front of the database's sync. `next_real_call`
        // looks past such calls.
        let is_at_sync = recording.calls[recording.next_real_call(place)].is_sync;
        let is_wanted = weakest == DiskModel::Kill || is_at_sync || recording.is_phase_end(place);
        // A call without a time is a change that was found in a mapped file. The time of a crash
        // there would be unknown.
        is_wanted && call.time.is_some()
    });
    let mut points: Vec<_> = points.collect();

    // Most points look alike. Put the rare shapes first, because there may not be time for all.
    let mut count_by_shape = HashMap::<usize, usize>::new();
    for &call in &points {
        *count_by_shape.entry(shape_of(recording, call)).or_default() += 1;
    }
    points.sort_by_key(|&call| count_by_shape[&shape_of(recording, call)]);
    points
}

/// Returns the shape of a crash point: the number of steps, or smallest changes, in the call before
/// it. That is a rough sign of what the node was doing. Appends to a log have the same few steps
/// again and again, while the write of a snapshot has many.
fn shape_of(recording: &Recording, call: usize) -> usize {
    recording.calls[call.saturating_sub(1)].steps.len()
}
