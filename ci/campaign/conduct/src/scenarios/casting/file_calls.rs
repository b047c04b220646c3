//! Finds out which system calls the nodes make on their files, so that a fault can use one as its
//! trigger point. A `FileCall` is a kind of call (its `action`) on a kind of file, such as a rename
//! of `snapshot`.
//!
//! Only the calls of undisturbed times count. Waiting does not bring back the calls of a start or
//! of an election.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use tribunal_nemesis::FILE_KIND_PREFIX;
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_record::fault_times::fault_window;
use tribunal_report::phase::Phase;
use tribunal_scripts::scenarios::{FileCall, ServiceLayout};

use crate::scenarios::LiveStage;

/// The time after a heal within which a small cluster has a leader, even after a split vote.
const ELECTION: Duration = Duration::from_secs(2);

/// A call is rare if another call is at least this many times as frequent.
const RARE_FACTOR: usize = 3;

/// The rate from which a call is frequent. At this rate, a fault that waits for a few calls comes
/// within two seconds. A node's disk records only a sample of the calls, at most ten a second, so
/// this rate must stay lower.
const FREQUENT_PER_SECOND: f64 = 3.0;

impl LiveStage<'_> {
    /// Finds other files for a fault whose trigger point never comes. Say that it waits for a
    /// rename of `snapshot`, and all earlier faults with that trigger point waited in vain. This
    /// returns the `--file` pattern of the files that are renamed most rarely. `None` keeps the
    /// fault's files.
    pub(in crate::scenarios) fn find_other_files(&self, fault: &ScheduledFault) -> Option<String> {
        let mut earlier = self.load.nemesis.reports();
        earlier.retain(|it| (it.after, &it.file) == (fault.after, &fault.file));
        let all_waited_in_vain = earlier.iter().all(|it| it.has_missed_moment());
        if earlier.is_empty() || !all_waited_in_vain {
            return None;
        }

        let trigger_point = fault.after?;
        let (action, _) = trigger_point.at_action()?;
        let Targets::Nodes(nodes) = &fault.targets else {
            return None;
        };
        let calls = self.file_calls(&self.layout.services[self.layout.service_of(nodes)]);
        // Random crashes seldom hit a rare call, or a call that creates, renames or deletes a file.
        // So only these are worth waiting for.
        let candidates = calls.iter().filter(|it| it.is_worth_a_crash(action));
        let patterns =
            Vec::from_iter(candidates.map(|it| format!("{FILE_KIND_PREFIX}{}", it.files)));
        // `--file` has one of these patterns, so the fault's files do get this call. Keep them.
        if patterns.contains(fault.file.as_ref()?) {
            return None;
        }
        patterns.into_iter().next()
    }

    /// Returns the file calls of a service, rarest first.
    pub(super) fn file_calls(&self, service: &ServiceLayout) -> Vec<FileCall> {
        let mut calls = self.load.live.counted_calls();
        calls.retain(|call| service.nodes.contains(&call.node));
        if calls.is_empty() {
            return Vec::new();
        }

        // All times here count from the origin of the run's timeline.
        let timeline = self.load.run().timeline().clone();
        let start = timeline.time_of(Phase::Start..=Phase::Start);
        let end_of_start = start.map_or(Duration::ZERO, |it| {
            it.end.saturating_duration_since(timeline.origin)
        });
        // After a heal, a cluster may still hold an election.
        let aftermath = if service.is_cluster {
            ELECTION
        } else {
            Duration::ZERO
        };
        let disturbed = self.disturbed_times(aftermath);
        let is_undisturbed = |at: &&Duration| {
            let earlier = &disturbed[..disturbed.partition_point(|it| it.start <= **at)];
            **at > end_of_start && !earlier.last().is_some_and(|it| it.contains(at))
        };

        // Count the undisturbed calls of all nodes, by their kind and their files.
        let mut counts = BTreeMap::new();
        for call in calls {
            let count = call.times.iter().filter(is_undisturbed).count();
            *counts.entry((call.action, call.files)).or_insert(0) += count;
        }
        let mut counts = Vec::from_iter(counts.into_iter().filter(|(_, count)| *count > 0));
        counts.sort_by_key(|(_, count)| *count);

        // Find the total undisturbed time, from which the rates follow.
        let now = timeline.origin.elapsed();
        let disturbed_time = disturbed
            .iter()
            .map(|it| it.end.min(now).saturating_sub(it.start))
            .sum::<Duration>();
        let undisturbed_time = now.saturating_sub(end_of_start + disturbed_time);

        let most = counts.last().map_or(0, |(_, count)| *count);
        let calls = counts.into_iter().map(|((action, files), count)| FileCall {
            action,
            files,
            is_rare: RARE_FACTOR * count <= most,
            is_frequent: count as f64 >= FREQUENT_PER_SECOND * undisturbed_time.as_secs_f64(),
        });
        calls.collect()
    }

    /// Returns the times of the faults with their aftermath, in order and without overlaps.
    fn disturbed_times(&self, aftermath: Duration) -> Vec<Range<Duration>> {
        let mut times: Vec<Range<Duration>> = Vec::new();
        for report in self.load.nemesis.reports().iter().filter(|it| it.effective) {
            let window = fault_window(report);
            let end = window.end.saturating_add(aftermath);
            match times.last_mut() {
                Some(last) if window.start <= last.end => last.end = last.end.max(end),
                _ => times.push(window.start..end),
            }
        }
        times
    }
}
