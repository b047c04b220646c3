//! Collects and prints the system calls that were not yet durable at a simulated crash.
//!
//! Each such call has a `Fate` on the disk that the crash leaves: it is kept, lost, or partly kept.
//! A case shows the files with unsynced writes, and then the last calls with their fates.

use std::fmt::{self, Write};

use serde::{Deserialize, Serialize};
use tribunal_nemesis::disk::crash::{CrashState, DiskModel, Recording, UnsyncedFile};
use tribunal_terminal::units::plural;

use crate::crashes::scenario::{Fate, fate_of};

/// The number of calls, and of files, that the text shows for a crash, so that a case fits on a
/// screen.
const CALLS_MAX: usize = 8;
const FILES_MAX: usize = 5;

/// The number of last calls that are shown for a kill. A kill loses nothing, so these calls explain
/// it best.
const CALLS_OF_KILL: usize = 4;

/// The changes to files that were not yet durable at a crash.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct UnsafeChanges {
    /// The calls in order, each with its fate and its description.
    pub(super) calls: Vec<(Fate, String)>,
    /// The positions in `calls` of the calls whose loss affects a file's name, size or attribute,
    /// but no data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lost_metadata: Vec<usize>,
    /// The files with unsynced writes, each with the number of those that were lost.
    #[serde(default)]
    pub(super) files: Vec<UnsyncedFile>,
}

impl UnsafeChanges {
    /// Collects the calls to show for a crash: the unsynced ones, and under `--kill` the last few.
    pub(super) fn at(
        recording: &Recording,
        crash: &CrashState,
        chosen_model: DiskModel,
    ) -> UnsafeChanges {
        let mut calls = Vec::new();
        let mut lost_metadata = Vec::new();
        for (call_index, call) in recording.calls[..crash.call].iter().enumerate() {
            let is_recent =
                chosen_model == DiskModel::Kill && call_index + CALLS_OF_KILL >= crash.call;
            // A call's `steps` are its single changes to files, such as one for each page of a
            // write.
            let changes_files = !call.steps.is_empty();
            let is_unsynced = crash.unsynced.range(call.steps.clone()).next().is_some();
            if is_unsynced || (is_recent && changes_files) {
                let fate = fate_of(call, crash);
                if fate != Fate::Kept && !recording.writes_data(call) {
                    lost_metadata.push(calls.len());
                }
                calls.push((fate, call.text.clone()));
            }
        }

        UnsafeChanges {
            calls,
            lost_metadata,
            files: recording.unsynced_files(crash),
        }
    }

    /// Returns the end of the sentence about a power failure.
    pub(super) fn describe_loss(&self) -> &'static str {
        let count = |wanted: Fate| {
            self.calls
                .iter()
                .filter(|(fate, _)| *fate == wanted)
                .count()
        };
        let is_last_kept = self
            .calls
            .last()
            .is_some_and(|(fate, _)| *fate == Fate::Kept);
        match self.calls.len() {
            all if count(Fate::Kept) == all => ", and nothing was lost",
            all if count(Fate::Lost) == all => ", and all unsynced data was lost",
            all if count(Fate::Lost) + 1 == all && is_last_kept => {
                " with only the last write on the disk"
            }
            _ => ", and a part of the unsynced data was lost",
        }
    }

    pub(super) fn show(&self, text: &mut String) -> fmt::Result {
        for file in self.files.iter().take(FILES_MAX) {
            let (name, lost, writes) = (&file.name, file.lost, plural(file.writes, "write"));
            let since = if file.was_synced {
                " since its last sync"
            } else {
                ", never synced"
            };
            writeln!(text, "  `{name}`: {writes}{since}; {lost} lost")?;
        }
        if self.files.len() > FILES_MAX {
            let more = plural((self.files.len() - FILES_MAX) as u64, "more file");
            writeln!(text, "  … {more}")?;
        }
        if !self.files.is_empty() {
            writeln!(text)?;
        }

        // Show the last calls. Of the earlier ones, show a few that lost a name or a size, because
        // the lines above count only lost writes.
        let (earlier, last) = self
            .calls
            .split_at(self.calls.len().saturating_sub(CALLS_MAX));
        let notable = self.lost_metadata.iter();
        let notable = notable.filter_map(|position| earlier.get(*position));
        let notable = Vec::from_iter(notable.take(CALLS_MAX / 2));
        for (fate, call) in &notable {
            writeln!(text, "  {fate:7} {call}")?;
        }
        if earlier.len() > notable.len() {
            let skipped = plural((earlier.len() - notable.len()) as u64, "other call");
            writeln!(text, "  …       {skipped} (--format json has all)")?;
        }
        for (fate, call) in last {
            writeln!(text, "  {fate:7} {call}")?;
        }
        if !self.calls.is_empty() {
            writeln!(text)?;
        }
        Ok(())
    }
}
