//! Disk faults for nodes on this host.
//!
//! Every process of the node stops before each sync and asks the harness (`seccomp`). If a fault
//! needs it, the process also stops before each write. So a call can fail, be delayed, or be the
//! trigger point of a power loss. The calls that pass are recorded, and `crash` computes the disks
//! that they can leave.
//!
//! ```text
//!   node ── fsync? ──> FaultyDisk ── by its rule ──> go on │ fail │ later │ never
//!                                                      '──> CallRecorder
//! ```
//!
//! `answer` decides on each call. One thread answers all calls of a node, so it must never wait. A
//! call that has to wait moves to a thread of its own, which calls `answer_after_wait`.
//!
//! | module | holds |
//! |---|---|
//! | `rule` | the disk fault that is in place, which fails, delays or hangs calls |
//! | `held_calls` | calls that are the trigger point of a fault, as in `pause n1 --after write:3` |
//! | `async_io` | the refusal of io_uring and Linux AIO |

// Only Linux intercepts calls.
#![cfg_attr(not(target_os = "linux"), allow(dead_code))]

use std::io;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::watch;

mod async_io;
mod calls;
pub mod container;
pub mod crash;
mod held_calls;
mod mappings;
pub(crate) mod retry;
mod rule;
#[cfg_attr(not(target_os = "linux"), path = "unsupported.rs")]
mod seccomp;
mod tally;

use async_io::AsyncIo;
pub(crate) use calls::AwaitedCalls;
pub use calls::CallFilter;
use calls::{FileCall, NameChange};
pub use crash::LostData;
use crash::{CallRecorder, DiskLoss, LossExtent, Recording};
pub(crate) use held_calls::HeldCall;
use held_calls::Holds;
pub use rule::DiskRule;
use rule::RuleState;
pub(crate) use seccomp::SeccompFilter;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
pub(crate) use seccomp::traced;
pub use tally::CallCount;
use tally::CallTally;

use crate::rng::FaultRng;
use crate::vocabulary::{DiskCall, FileAction};

/// The harness's decision on an intercepted call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallReply {
    Continue,
    Fail(i32),
    /// The call returns this value without reaching the kernel.
    Return(i64),
    /// No reply: the caller waits until it is killed.
    Hang,
    /// No reply yet: the call moves to another thread, which is allowed to wait.
    Wait(WaitCause),
}

/// The reason why a call has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WaitCause {
    /// The call is the trigger point of a fault, and is *held* until that fault is in place.
    Held,
    /// The disk is slow.
    Late,
}

/// The disk of one node.
#[derive(Debug)]
pub struct FaultyDisk {
    /// The node's data folder.
    data: PathBuf,
    /// The most frequent kind of call that is intercepted. The order is syncs, writes, reads, and
    /// each kind includes the earlier ones.
    intercepts: DiskCall,
    /// The counts of calls. If present, creations, renames and deletions are intercepted too.
    tally: Option<Mutex<CallTally>>,
    state: Mutex<DiskState>,
    /// Wakes the held and delayed calls when `state` changes.
    changed: Condvar,
    /// True once a process hangs in a call, under `DiskRule::Never`.
    reached: watch::Sender<bool>,
    /// The recorder for the calls that pass. There are three cases:
    ///
    /// | constructor | recorder |
    /// |---|---|
    /// | `new` | the disk's own undo log of the unsynced changes, from which `lose_power` works |
    /// | `recorded` | that of `tribunal crashes`, which keeps every call of all nodes |
    /// | `without_account` | none |
    recorded: Option<RecordedNode>,
    /// The file with the boot id that the node sees. Each power loss writes it.
    #[cfg_attr(not(target_os = "linux"), allow(dead_code))]
    boot_id: Option<PathBuf>,
}

#[derive(Debug)]
struct RecordedNode {
    recorder: Arc<CallRecorder>,
    /// The position of the node in the recording.
    node: usize,
}

/// The simulated duration of a sync. The delay exposes a node that acknowledges a write without
/// waiting for its sync: the response reaches the client, and a crash can still lose the write.
pub(crate) const SYNC_TIME: Duration = Duration::from_millis(10);

#[derive(Debug, Default)]
struct DiskState {
    fault: RuleState,
    async_io: AsyncIo,
    holds: Holds,
}

// The locks of `parking_lot` lack these traits, which users of this type may rely on.
impl RefUnwindSafe for FaultyDisk {}
impl UnwindSafe for FaultyDisk {}

impl FaultyDisk {
    /// Creates the disk of a node with this data folder. Faults can affect the kind of call in
    /// `intercepts`, and the rarer kinds.
    ///
    /// The disk keeps an undo log of the unsynced changes, which a power loss can discard. This
    /// slows a busy node down.
    pub fn new(data: PathBuf, intercepts: DiskCall) -> FaultyDisk {
        let recorder = Arc::new(CallRecorder::for_undo_log(data.clone()));
        FaultyDisk {
            data,
            intercepts,
            tally: None,
            state: Mutex::default(),
            changed: Condvar::new(),
            reached: watch::Sender::new(false),
            recorded: Some(RecordedNode { recorder, node: 0 }),
            boot_id: None,
        }
    }

    /// Drops the undo log of unsynced changes. The node is then faster, but a power loss cannot
    /// discard its data.
    pub fn without_account(self) -> FaultyDisk {
        FaultyDisk {
            recorded: None,
            ..self
        }
    }

    /// Gives the node a new boot id after each power loss, if this process may create mounts. Some
    /// stores check their files only then. The id is kept in this file.
    pub fn with_boot_id(self, file: PathBuf) -> FaultyDisk {
        FaultyDisk {
            boot_id: Some(file),
            ..self
        }
    }

    /// Returns the file with the node's own boot id, once the node has lost power.
    #[cfg(target_os = "linux")]
    pub(crate) fn boot_id(&self) -> Option<&std::path::Path> {
        self.boot_id.as_deref().filter(|file| file.exists())
    }

    /// Also intercepts the calls that create, rename and delete files, and counts all calls. A
    /// fault can then use them as its trigger point (its *moment*).
    pub fn with_moments(self) -> FaultyDisk {
        FaultyDisk {
            tally: Some(Mutex::default()),
            ..self
        }
    }

    /// Returns the counts of intercepted calls in the data folder so far. Empty without
    /// [`FaultyDisk::with_moments`].
    pub fn call_counts(&self) -> Vec<CallCount> {
        let tally = self.tally.as_ref();
        tally.map_or_else(Vec::new, |tally| tally.lock().counts())
    }

    /// Creates a disk without faults, which reports to `recorder` the calls of the node at this
    /// position.
    pub fn recorded(recorder: Arc<CallRecorder>, node: usize) -> FaultyDisk {
        FaultyDisk {
            recorded: Some(RecordedNode { recorder, node }),
            ..FaultyDisk::new(PathBuf::new(), DiskCall::Write)
        }
    }

    /// Returns the recorder that was passed in from outside, if any. The disk's own undo log does
    /// not count.
    pub fn recorder(&self) -> Option<Arc<CallRecorder>> {
        let recorder = &self.recorded.as_ref()?.recorder;
        self.undo_log().is_none().then(|| Arc::clone(recorder))
    }

    fn undo_log(&self) -> Option<MutexGuard<'_, Recording>> {
        let recording = self.recorded.as_ref()?.recorder.lock();
        recording.is_undo_log().then_some(recording)
    }

    /// Starts a thread that replies to the node's calls until all its processes have ended. Returns
    /// the filter for the node to install.
    pub(crate) fn serve(self: &Arc<Self>) -> io::Result<SeccompFilter> {
        self.note_restart();

        let (filter, server) = SeccompFilter::new(self)?;
        let disk = Arc::clone(self);
        let thread = thread::Builder::new().name("answer-calls".to_owned());
        thread.spawn(move || server.serve(&disk))?;
        Ok(filter)
    }

    /// Notes that the node is about to start.
    pub(crate) fn note_restart(&self) {
        if let Some(mut undo_log) = self.undo_log() {
            undo_log.note_restart();
        }
    }

    /// Treats everything that the node has written so far as synced.
    pub fn assume_sync(&self) {
        if let Some(recorded) = &self.recorded {
            recorded.recorder.assume_sync();
        }
    }

    /// Announces that the files of the dead node will be changed from outside. The files that the
    /// node finds at its next start count as synced.
    pub fn expect_other_files(&self) {
        if let Some(mut undo_log) = self.undo_log() {
            undo_log.close_undo_log();
        }
    }

    #[doc(hidden)] // former name
    pub fn follow_writes(&self) {
        self.assume_sync();
    }

    /// Leaves the files of a dead node in a state that a power failure could have left.
    pub(crate) fn lose_power(
        &self,
        extent: LossExtent,
        rng: &mut FaultRng,
    ) -> io::Result<DiskLoss> {
        #[cfg(target_os = "linux")]
        if let Some(file) = &self.boot_id {
            std::fs::write(file, crash::generate_boot_id()?)?;
        }

        let why = match (self.unseen(), self.undo_log()) {
            (None, Some(mut undo_log)) => return undo_log.lose_power(extent, rng),
            (Some(why), _) => why,
            (None, None) => "its writes were not recorded",
        };
        Ok(DiskLoss {
            untested: Some(why.to_owned()),
            ..DiskLoss::default()
        })
    }

    /// Returns whether any fault or count depends on the kind of a call, which takes time to find
    /// out.
    fn needs_decoding(&self) -> bool {
        let state = self.lock();
        self.tally.is_some() || state.fault.is_set() || state.holds.has_trigger_points()
    }

    /// Counts a creation, rename or deletion, and returns whether a fault holds it back as its
    /// trigger point.
    fn count_and_hold(&self, change: &NameChange) -> bool {
        self.add_to_tally(change.action, || Some(change.path.clone()));
        let mut state = self.lock();
        state
            .holds
            .count_call(|calls| calls.include(change, &self.data))
    }

    /// Counts a call in the data folder, if calls are counted. `path` is lazy, because it takes a
    /// system call.
    fn add_to_tally(&self, action: FileAction, path: impl FnOnce() -> Option<PathBuf>) {
        if let Some(tally) = &self.tally
            && let Some(path) = path()
            && let Ok(name) = path.strip_prefix(&self.data)
        {
            tally.lock().add(action, name);
        }
    }

    /// Decides what happens to a call that has just arrived, and never waits. Faults that hold the
    /// call back come first, then the rule.
    fn answer(&self, call: FileCall) -> CallReply {
        match call {
            FileCall::Sync(Some(open)) => {
                self.add_to_tally(FileAction::Sync, || open.path());
            }
            FileCall::Write(write) => {
                // Skip pipes, such as the pipe through which `runc` starts a container.
                let is_stored = |path: &PathBuf| path.starts_with(&self.data) && path.is_file();
                self.add_to_tally(FileAction::Write, || write.open.path().filter(is_stored));
            }
            _ => {}
        }

        let mut state = self.lock();
        let is_included = |calls: &AwaitedCalls| {
            let on_data = calls.on_data();
            on_data.is_some_and(|calls| calls.matches(call, &self.data))
        };
        if state.holds.count_call(is_included) {
            return CallReply::Wait(WaitCause::Held);
        }
        if state.fault.delays(call, &self.data) {
            return CallReply::Wait(WaitCause::Late);
        }
        self.apply_rule(state, call)
    }

    /// Blocks until a call's wait is over, and returns the final decision.
    fn answer_after_wait(&self, call: FileCall, cause: WaitCause) -> CallReply {
        let mut state = self.lock();
        if cause == WaitCause::Held {
            self.await_release(&mut state);
        }
        // This includes the delay of a slow disk.
        self.apply_rule(state, call)
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        self.state.lock()
    }
}

/// Returns why syncs cannot be intercepted on this host, or `None` if they can.
pub fn lacking() -> Option<String> {
    // The result is the same for the whole run.
    static LACKING: LazyLock<Option<String>> =
        LazyLock::new(|| Some(seccomp::probe().err()?.to_string()));
    LACKING.clone()
}

#[doc(hidden)] // former names
pub use self::{CallFilter as Calls, DiskRule as Rule, FaultyDisk as Disk, LostData as Lost};
