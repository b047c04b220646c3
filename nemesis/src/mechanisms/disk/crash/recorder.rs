//! Begins and ends recordings, and checks them against the real files.
//!
//! A *recording* lists the system calls with which nodes change their files. `tribunal crashes`
//! records a workload once, and then builds the disks that a power loss can leave at each *crash
//! point* in it. Those disks are only right if the recording is complete. So at the end of the
//! workload, and again after the shutdown, `end_phase` checks that the recorded calls explain the
//! real files.
//!
//! The command calls the methods in this order:
//!
//! 1. `new` or `begin`, and then `adopt_folder` and `assume_sync` for the nodes that need them.
//! 2. `end_start`, once the cluster serves.
//! 3. `end_phase`, after the workload and after the shutdown.
//! 4. `finish`, which returns the recording.
//!
//! The calls themselves are added by other modules, through `lock`. A recording has two images of
//! the folders: `first` is from before all calls, and `latest` is the result of the calls so far.
//!
//! The fault `power-loss` uses a recorder too, as an undo log of the changes that it may discard.
//! That log is for one node, and forgets the changes that are durable.

use std::fs;
use std::io;
use std::mem::replace;
use std::os::unix::fs::MetadataExt;
use std::panic::RefUnwindSafe;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::image::DiskImage;
use super::recording::{REFUSED, Recording, RecordingStage};
use crate::disk::calls::{OpenFile, READS_MAX};

/// The time between two comparisons of the real files with the recording. There are up to
/// `READS_MAX` comparisons, which together give a busy host two seconds.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Records the changes to the data folders of all nodes.
#[derive(Debug)]
pub struct CallRecorder {
    recording: Mutex<Recording>,
    /// The device of the data folders. `None` for an undo log, or if there are no folders.
    device: Option<u64>,
}

// The locks of `parking_lot` lack this trait, which users of this type may rely on.
impl RefUnwindSafe for CallRecorder {}

impl CallRecorder {
    /// Begins to record. The present content of the folders counts as synced.
    pub fn new(folders: Vec<PathBuf>) -> io::Result<CallRecorder> {
        folders.iter().try_for_each(fs::create_dir_all)?;
        let device = folders.first().map(fs::metadata).transpose()?;
        let recorder = CallRecorder {
            recording: Mutex::default(),
            device: device.map(|about| about.dev()),
        };
        recorder.begin(folders)?;
        Ok(recorder)
    }

    /// Creates a recorder that keeps the undo log of one data folder, from the first call of its
    /// node.
    pub(crate) fn for_undo_log(folder: PathBuf) -> CallRecorder {
        CallRecorder {
            recording: Mutex::new(Recording::new_undo_log(folder)),
            device: None,
        }
    }

    /// Begins another recording. The present content of the folders counts as synced.
    pub fn begin(&self, folders: Vec<PathBuf>) -> io::Result<()> {
        let first = DiskImage::read(&folders)?;
        let stage = if folders.is_empty() {
            RecordingStage::Idle
        } else {
            RecordingStage::Starting
        };

        let mut recording = self.lock();
        *recording = Recording {
            stage,
            folders,
            latest: first.clone(),
            first,
            // Syncs are delayed on purpose, so one may outlast its recording. It notices that by
            // this number.
            generation: recording.generation + 1,
            ..Recording::default()
        };
        Ok(())
    }

    /// Adds the files that a command has put into the folder of the node at this position, before
    /// the node's first start. They count as synced.
    pub fn adopt_folder(&self, node: usize) -> io::Result<()> {
        let mut recording = self.lock();
        if recording.is_idle() {
            return Ok(());
        }
        let folder = recording.folders[node].clone();
        let Some(root) = recording.import(&folder) else {
            let why = format!("cannot read {}", folder.display());
            return Err(io::Error::other(why));
        };

        recording.first.roots[node] = root;
        recording.latest.roots[node] = root;
        Ok(())
    }

    /// Returns a note for the user, if a node has asked for io_uring or Linux AIO since the last
    /// `begin` or `finish`. These are refused, because their writes cannot be recorded.
    pub fn refusal(&self) -> Option<&'static str> {
        let recording = self.lock();
        recording
            .notes
            .get_key_value(REFUSED)
            .map(|(note, _)| *note)
    }

    /// Returns whether a file is on the same file system as the data folders.
    pub(crate) fn is_on_data_device(&self, file: OpenFile) -> bool {
        file.metadata().map(|about| about.dev()) == self.device
    }

    /// Lets all changes so far count as synced, as if each node had called `sync`. This is for the
    /// first start of containers, whose entry points seldom sync the files that they set up.
    pub fn assume_sync(&self) {
        let mut recording = self.lock();
        // First add the changes that no call shows, such as writes to mapped files.
        recording.compare_watched();
        // A file may have got its content without a recorded call. That is harmless here, because
        // no crash can take the content away any more.
        recording.unexplained_file = None;
        for node in 0..recording.folders.len() {
            let began = recording.begin_call(node, "sync what the first start wrote".to_owned());
            // Sync all files (`None`), in their whole length.
            recording.sync(None, 0..u64::MAX, began);
        }
    }

    /// Marks the end of the start: from here on, the cluster serves clients.
    pub fn end_start(&self) {
        let mut recording = self.lock();
        recording.start_calls = Some(recording.calls.len());
        if recording.stage == RecordingStage::Starting {
            recording.stage = RecordingStage::Serving;
        }
    }

    /// Marks the end of the workload or of the shutdown, with a crash point for each node. Then
    /// compares the recording with the real files. The nodes' calls block during that time.
    ///
    /// Returns `Ok(Ok(number of calls))` if the recording is complete, and `Ok(Err(path))` if it
    /// does not explain that file. The outer error means that the files could not be read.
    pub fn end_phase(&self) -> io::Result<Result<usize, PathBuf>> {
        let mut recording = self.lock();
        for node in 0..recording.folders.len() {
            recording.add_phase_end(node);
        }
        let calls = recording.calls.len();

        let differing = find_lasting_difference(&mut recording)?;
        match differing.or(recording.unexplained_file.clone()) {
            Some(path) => Ok(Err(path)),
            None => Ok(Ok(calls)),
        }
    }

    /// Ends the recording. From now on, calls only pass through.
    pub fn finish(&self) -> Recording {
        let mut recording = self.lock();

        for (path, id) in recording.latest.list(&recording.folders) {
            recording.copy_metadata(id, &path);
        }
        recording.watched.clear();

        let idle = Recording {
            generation: recording.generation + 1,
            ..Recording::default()
        };
        replace(&mut recording, idle)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Recording> {
        self.recording.lock()
    }
}

/// Returns a path that keeps differing from the recording. A call may be recorded, while the kernel
/// has not executed it yet. So a single difference or error proves nothing.
fn find_lasting_difference(recording: &mut Recording) -> io::Result<Option<PathBuf>> {
    let mut difference = Ok(None);
    for _ in 0..READS_MAX {
        // First add the changes that no call shows: writes to mapped files, and the files that a
        // container's overlay has copied from its image.
        recording.compare_watched();
        recording.adopt_all_copies();
        difference = find_difference(recording);
        if matches!(difference, Ok(None)) {
            break;
        }
        thread::sleep(POLL_INTERVAL);
    }
    difference
}

/// Returns a path whose real content differs from the result of the recorded calls.
fn find_difference(recording: &Recording) -> io::Result<Option<PathBuf>> {
    let folders = &recording.folders;
    let expected = recording.latest.fingerprints(folders);
    let real = DiskImage::read(folders)?.fingerprints(folders);

    let mut paths = real.keys().chain(expected.keys());
    let differing = paths.find(|path| real.get(*path) != expected.get(*path));
    Ok(differing.cloned())
}
