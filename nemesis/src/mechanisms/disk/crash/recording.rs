//! `Recording`: the file calls of all nodes in one order, each split into its smallest changes.
//! From that, the harness works out which disks a power loss can leave.
//!
//! A *call* is a system call of a node, and a *step* is a change that reaches the disk completely
//! or not at all. A crash happens between two calls, and loses steps. For a new file `log`:
//!
//! ```text
//!   call                           steps
//!   create log                     the name `log`
//!   write 5000 bytes at 0 of log   page 0, size 4096, page 1, size 5000
//!   sync log                       a sync of `log`, which began after five steps
//! ```
//!
//! The model of the disk decides later which steps a sync has made durable (`dependencies.rs`).
//!
//! A recording has two in-memory images of the data folders: `first` before all steps, and `latest`
//! after them. The disk after a crash is `first` with the steps that survive.
//!
//! The type has two modes:
//!
//! | | full recording | undo log |
//! |---|---|---|
//! | is for | `tribunal crashes` | the fault `power-loss` in a run |
//! | has | all steps and all data of all nodes | the unsynced steps of one node |
//! | can crash | between any two calls, the *crash points* | only at its end |
//! | `undo_log` | `None` | `Some` |
//! | `stage`, unless `Idle` | `Starting`, then `Serving` | `OpenUndoLog` |
//!
//! This file has the data, and begins calls.
//!
//! | module | holds |
//! |---|---|
//! | `files`, `layers` | finds the recorded file that a call concerns, and adds new files |
//! | `steps` | adds the steps of a call |
//! | `step_times` | the modification time that each step leaves |
//! | `watched` | files that change without a call, as mapped files do |
//! | `undo_log`, `backups`, `write_back` | the bookkeeping of an undo log |
//! | `real_files`, `power_failure` | checks an undo log against the real files, and undoes it there |

mod backups;
mod files;
mod layers;
mod power_failure;
mod real_files;
mod step_times;
mod steps;
mod undo_log;
mod watched;
mod write_back;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

pub use self::power_failure::DiskLoss;
pub(crate) use self::power_failure::LossExtent;
pub use self::power_failure::LostData;
use self::undo_log::UndoLog;
use self::watched::WatchedFile;
use super::image::{Change, DiskImage, InodeId};
use super::times::FileTime;
use crate::disk::calls::FileId;

pub(crate) const REFUSED: &str =
    "Tribunal refused io_uring or Linux AIO with ENOSYS, because it cannot record their writes";

/// The time without calls after which a node may have responded to a client.
const QUIET_MIN: Duration = Duration::from_millis(1);

/// The changes to the data folders of all nodes.
#[derive(Debug, Default)]
pub struct Recording {
    /// The data folder of each node.
    pub folders: Vec<PathBuf>,
    /// The calls in their order. A crash point lies just before an entry, so some entries are empty
    /// and only add such a point: those in `phase_ends` and `foreign_syncs`.
    pub calls: Vec<RecordedCall>,
    /// The number of calls before the cluster began to serve.
    pub start_calls: Option<usize>,
    /// Notes for the user about the limits of the recording. Each has the first file that it
    /// concerns, as an example to show.
    pub notes: BTreeMap<&'static str, Option<PathBuf>>,
    /// The description of the first call that found a file whose content had arrived without
    /// recorded calls.
    pub unexplained_call: Option<String>,
    /// The file that `unexplained_call` found.
    pub(super) unexplained_file: Option<PathBuf>,
    pub(super) stage: RecordingStage,
    /// The positions in `calls` that mark the end of a phase.
    pub(super) phase_ends: BTreeSet<usize>,
    /// The positions in `calls` at which one service may crash because another is about to sync.
    /// For example, a database syncs "job 7 is in the queue". If the queue has not synced job 7 and
    /// loses power there, the job is lost.
    pub(super) foreign_syncs: BTreeSet<usize>,
    /// Recorded files by their identity on the real disk. This finds an open
    /// file that has since lost its name.
    pub(super) by_identity: BTreeMap<FileId, InodeId>,
    pub(super) steps: Vec<Step>,
    /// The folders before the first call. A file that is created later is added here too, without a
    /// name, so that it has the same `InodeId` in both images.
    pub(super) first: DiskImage,
    /// The folders after all steps so far.
    pub(super) latest: DiskImage,
    /// The files that can change without a call that shows the data, such as mapped files.
    pub(super) watched: BTreeMap<InodeId, WatchedFile>,
    /// The files whose modification time in `latest` is an estimate.
    pub(super) estimated_times: BTreeSet<InodeId>,
    /// Set if this recording is an undo log.
    pub(super) undo_log: Option<UndoLog>,
    /// The number of earlier recordings of the same recorder. By this, a delayed sync notices that
    /// its recording has been replaced.
    pub(crate) generation: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum RecordingStage {
    /// Calls only pass through, as they do between two recordings.
    #[default]
    Idle,
    /// The nodes are starting. No client waits for a response, so calls need no delay.
    Starting,
    /// The cluster serves clients. Syncs are delayed, to expose a node that acknowledges a write
    /// before its sync is done. The acknowledgement then reaches the client before the recording
    /// has the sync, and a crash in between loses an acknowledged write.
    Serving,
    /// The recording is an undo log, and records calls without delay.
    OpenUndoLog,
}

/// A call of a node, or changes that were found in a mapped file.
#[derive(Debug)]
pub struct RecordedCall {
    /// The position of the node.
    pub node: usize,
    /// A description of the call. Empty for the end of a phase.
    pub text: String,
    /// The positions of the call's steps in the recording.
    pub steps: Range<usize>,
    /// The time of the call, by which a crash here is placed in the history. `None` if it is
    /// unknown.
    ///
    /// The range is the time that comparing the watched files took. A change to such a file before
    /// the range is recorded before this call, and one after the range is recorded after it. A
    /// change within the range may be on either side.
    pub time: Option<Range<Instant>>,
    /// True if the call is a sync.
    pub is_sync: bool,
}

/// One of the smallest changes that a call makes.
#[derive(Debug)]
pub(super) struct Step {
    pub node: usize,
    /// The file that the step changes. For a sync, `None` means all files.
    pub inode: Option<InodeId>,
    pub change: Change,
    /// The modification time that the step gives to its file, or to the folders of its names.
    pub modified: Option<FileTime>,
}

impl Recording {
    /// Returns whether this position in `calls` marks the end of a *phase*: of the workload, or of
    /// a node's process. Such an entry changes nothing, but a crash can happen before it.
    pub fn is_phase_end(&self, call: usize) -> bool {
        self.phase_ends.contains(&call)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.stage == RecordingStage::Idle
    }

    pub(crate) fn is_serving(&self) -> bool {
        self.stage == RecordingStage::Serving
    }

    pub(crate) fn note_refusal(&mut self) {
        self.notes.insert(REFUSED, None);
    }

    /// Returns whether the node may have just sent a response, as it does after a sync or between
    /// bursts of calls. The caller then delays the next write, so that a crash before that write
    /// comes after the acknowledgement in the history.
    pub(crate) fn may_have_answered(&self) -> bool {
        if !self.is_serving() {
            return false;
        }
        let Some(last) = self.calls.last() else {
            return true;
        };
        last.is_sync || matches!(&last.time, Some(time) if time.end.elapsed() > QUIET_MIN)
    }

    pub(crate) fn size(&self, id: InodeId) -> u64 {
        self.latest.inodes[id].size
    }

    /// Begins a call, to which the next steps belong. Returns the number of earlier steps, which
    /// `sync` needs if the call is a sync.
    pub(crate) fn begin_call(&mut self, node: usize, text: String) -> usize {
        let time = self.catch_up();
        self.add_call(node, text, Some(time));
        self.steps.len()
    }

    /// Adds a crash point after all calls of a node so far.
    pub(super) fn add_phase_end(&mut self, node: usize) {
        // A crash point lies before a call, so the end needs a call that changes nothing.
        self.begin_call(node, String::new());
        self.phase_ends.insert(self.calls.len() - 1);
    }

    /// Returns the time for a call that begins now. A full recording first records the changes of
    /// all watched files, and the range is the time that this takes.
    pub(crate) fn catch_up(&mut self) -> Range<Instant> {
        let began = Instant::now();
        // An undo log has no crash points between its calls, and compares a file only when it must.
        if !self.is_undo_log() {
            self.compare_watched();
        }
        began..Instant::now()
    }

    pub(crate) fn add_call(&mut self, node: usize, text: String, time: Option<Range<Instant>>) {
        self.calls.push(RecordedCall {
            node,
            text,
            steps: self.steps.len()..self.steps.len(),
            time,
            is_sync: false,
        });
    }
}
