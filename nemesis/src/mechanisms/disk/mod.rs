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
//! Faults act on a `FaultyDisk` in two ways:
//!
//! - A disk fault sets its `DiskRule`, which decides the outcome of calls. A power loss sets
//!   `Never`, so that the node hangs in a sync until it is killed.
//! - Any fault can have a call as its trigger point, as in `pause n1 --after write:3`. It then
//!   *holds* that call back (`HeldCall`) until the fault is in place. Unlike with `Never`, the call
//!   goes on afterwards, and follows the rule like any other.
//!
//! `answer` decides on each call. One thread answers all calls of a node, so it must never wait. A
//! call that is held or delayed moves to a thread of its own, which calls `answer` again.
//!
//! The recorder is one of two kinds. In a run, each disk has its own undo log of the unsynced
//! changes, from which `lose_power` works. `tribunal crashes` instead passes in one recorder for
//! all nodes, which keeps every call.

// Only Linux intercepts calls.
#![cfg_attr(not(target_os = "linux"), allow(dead_code))]

use std::collections::BTreeMap;
use std::io;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::watch;

mod calls;
pub mod container;
pub mod crash;
mod mappings;
pub(crate) mod retry;
#[cfg_attr(not(target_os = "linux"), path = "unsupported.rs")]
mod seccomp;
mod tally;

pub(crate) use calls::AwaitedCalls;
pub use calls::CallFilter;
use calls::{FileCall, NameChange};
pub use crash::LostData;
use crash::{CallRecorder, DiskLoss, LossExtent, REFUSED, Recording};
pub(crate) use seccomp::SeccompFilter;
pub use tally::CallCount;
use tally::CallTally;

use crate::rng::FaultRng;
use crate::vocabulary::{DiskCall, FileAction};

/// The treatment of a node's intercepted calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskRule {
    /// No fault: calls are simply done.
    #[default]
    Done,
    /// This many calls pass. Later calls never begin, because the node will be killed there.
    Never(u64),
    /// Calls fail.
    Fail {
        /// The error number, as in `errno`.
        error: i32,
        /// True if only the first call fails.
        once: bool,
    },
    /// Calls are delayed by this time.
    Late(Duration),
}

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
    Wait(CallPhase),
}

/// The occasion on which `FaultyDisk::answer` sees a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallPhase {
    /// The call has just arrived, on the thread that answers all calls.
    First,
    /// The call has its own thread, which waits for the fault that holds it back.
    Held,
    /// The call has its own thread, which can delay it.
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
    /// The recorder for the calls that pass, if they are recorded.
    recorded: Option<RecordedNode>,
}

#[derive(Debug)]
struct RecordedNode {
    recorder: Arc<CallRecorder>,
    /// The position of the node in the recording.
    node: usize,
}

/// A guard that holds a call back until the guard is dropped, or for [`HELD_MAX`].
#[derive(Debug)]
pub(crate) struct HeldCall {
    disk: Arc<FaultyDisk>,
    /// The key of this guard's entry in `DiskState::awaited`.
    key: u64,
    /// True once the node has made the call.
    reached: watch::Receiver<bool>,
}

/// The longest time that a call waits for its fault.
const HELD_MAX: Duration = Duration::from_secs(1);
/// The extra time that a held call waits for a signal that is on its way, which can take long on a
/// busy host.
const SIGNAL_MAX: Duration = Duration::from_secs(10);

/// The simulated duration of a sync. The delay exposes a node that acknowledges a write without
/// waiting for its sync: the response reaches the client, and a crash can still lose the write.
pub(crate) const SYNC_TIME: Duration = Duration::from_millis(10);

/// The node's use of io_uring and Linux AIO, whose writes and syncs cannot be intercepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum AsyncIo {
    #[default]
    NotAskedFor,
    Refused,
    /// The calls are allowed, because the node did not start without them.
    Allowed,
}

#[derive(Debug, Default)]
struct DiskState {
    rule: DiskRule,
    /// The calls to which `rule` applies.
    calls: CallFilter,
    /// The number of calls that this filter has matched since the rule was set.
    matched: u64,
    /// The number of calls that were failed, delayed or blocked since the rule was set.
    affected: u64,
    /// The error of the last [`DiskRule::Fail`]. It is kept apart from `rule`, because a power loss
    /// may set `Never` during a disk error. Calls must keep failing until the node dies.
    error: Option<CallError>,
    /// The number of calls that have failed with `error`.
    failed: u64,
    async_io: AsyncIo,
    /// The trigger points for which faults wait, with one entry for each `HeldCall`.
    awaited: BTreeMap<u64, AwaitedCall>,
    /// The key of the latest entry in `awaited`.
    last_hold: u64,
    /// True while a call is held back for a fault.
    is_held: bool,
    /// True if the node of the held call is about to be killed or stopped.
    is_signal_due: bool,
}

#[derive(Debug)]
struct CallError {
    calls: CallFilter,
    errno: i32,
    is_once: bool,
}

#[derive(Debug)]
struct AwaitedCall {
    calls: AwaitedCalls,
    /// The number of matching calls still to come, up to and including the call to hold back.
    left: u64,
    reached: watch::Sender<bool>,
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
        if let Some(mut undo_log) = self.undo_log() {
            undo_log.note_restart();
        }

        let (filter, server) = SeccompFilter::new(self)?;
        let disk = Arc::clone(self);
        let thread = thread::Builder::new().name("answer-calls".to_owned());
        thread.spawn(move || server.serve(&disk))?;
        Ok(filter)
    }

    /// Applies a rule to the node's calls from now on.
    pub fn set(&self, rule: DiskRule, calls: CallFilter) {
        let mut state = self.lock();

        // If a call is held back, this rule is the fault that it waited for. Release the call, so
        // that the rule applies to it.
        state.is_held = false;

        match rule {
            DiskRule::Fail { error, once } => {
                state.error = Some(CallError {
                    calls: calls.clone(),
                    errno: error,
                    is_once: once,
                });
                state.failed = 0;
            }
            // A power loss does not end an earlier disk error.
            DiskRule::Never(_) => {}
            DiskRule::Done | DiskRule::Late(_) => state.error = None,
        }

        state.rule = rule;
        state.calls = calls;
        state.matched = 0;
        state.affected = 0;

        self.reached.send_replace(false);
        self.changed.notify_all();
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

    /// Lets all calls work normally again.
    pub fn heal(&self) {
        self.set(DiskRule::Done, CallFilter::default());
    }

    /// Returns the number of calls that the current rule has affected.
    pub fn treated(&self) -> u64 {
        self.lock().affected
    }

    /// Returns the number of calls that the last [`DiskRule::Fail`] has affected, even if that rule
    /// has ended.
    pub(crate) fn failed(&self) -> u64 {
        self.lock().failed
    }

    /// Stops failing calls, and leaves a coming power loss in place.
    pub(crate) fn end_error(&self) {
        self.lock().error = None;
    }

    /// Returns why the harness cannot tell which data is synced, or `None` if it can.
    pub fn unseen(&self) -> Option<&'static str> {
        let is_allowed = self.lock().async_io == AsyncIo::Allowed;
        is_allowed.then_some("it needs io_uring or Linux AIO, whose writes cannot be followed")
    }

    /// Returns a note for the user, if the node was refused a call that it may need.
    pub fn refusal(&self) -> Option<&'static str> {
        (self.lock().async_io == AsyncIo::Refused).then_some(REFUSED)
    }

    /// Allows io_uring and Linux AIO from now on, if they were refused. Returns whether they were.
    pub fn withdraw_refusal(&self) -> bool {
        let is_withdrawn = self.refusal().is_some();
        if is_withdrawn {
            self.lock().async_io = AsyncIo::Allowed;
        }
        is_withdrawn
    }

    /// Decides on a request for io_uring or Linux AIO, whose writes cannot be intercepted. If the
    /// request fails, most programs fall back to plain calls, which can. `has_fallback` is true if
    /// the request looks like that of a program that is known to do so.
    fn answer_async_setup(&self, has_fallback: bool) -> CallReply {
        let refuse = CallReply::Fail(libc::ENOSYS);

        // `tribunal crashes` needs every write, so it always refuses.
        if let Some(recorder) = self.recorder() {
            recorder.lock().note_refusal();
            return refuse;
        }
        // The node did not start after an earlier refusal.
        if self.lock().async_io == AsyncIo::Allowed {
            return CallReply::Continue;
        }
        if has_fallback {
            return refuse;
        }

        // The program may not start without the call. That risk is only worth taking if the undo
        // log needs to see all writes. Note the refusal, so that `withdraw_refusal` can take it
        // back.
        let keeps_undo_log = self.recorded.is_some();
        if !keeps_undo_log {
            return CallReply::Continue;
        }
        self.lock().async_io = AsyncIo::Refused;
        refuse
    }

    /// Waits until a process hangs in a call, under `DiskRule::Never`.
    pub async fn reached(&self) {
        let mut reached = self.reached.subscribe();
        let _ = reached.wait_for(|reached| *reached).await;
    }

    /// Holds back the `count`-th matching call from now on.
    pub(crate) fn hold(self: &Arc<Self>, calls: AwaitedCalls, count: u64) -> HeldCall {
        let mut state = self.lock();
        state.last_hold += 1;
        let key = state.last_hold;
        let (sender, reached) = watch::channel(false);
        let awaited = AwaitedCall {
            calls,
            left: count,
            reached: sender,
        };
        state.awaited.insert(key, awaited);
        HeldCall {
            disk: Arc::clone(self),
            key,
            reached,
        }
    }

    /// Holds a call back for longer, because its node is about to be killed or stopped.
    pub(crate) fn expect_signal(&self) {
        let mut state = self.lock();
        state.is_signal_due = state.is_held;
    }

    /// Lets a held call go on.
    pub(crate) fn release(&self) {
        self.lock().is_held = false;
        self.changed.notify_all();
    }

    /// Leaves the files of a dead node in a state that a power failure could have left.
    pub(crate) fn lose_power(
        &self,
        extent: LossExtent,
        rng: &mut FaultRng,
    ) -> io::Result<DiskLoss> {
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
        self.tally.is_some() || state.rule != DiskRule::Done || !state.awaited.is_empty()
    }

    /// Counts a creation, rename or deletion, and returns whether a fault holds it back as its
    /// trigger point.
    fn count_and_hold(&self, change: &NameChange) -> bool {
        self.add_to_tally(change.action, || Some(change.path.clone()));
        let mut state = self.lock();
        state.count_towards_triggers(|calls| calls.include(change, &self.data))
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

    /// Decides what happens to a call. Faults that hold it back come first, then the rule.
    fn answer(&self, call: FileCall, phase: CallPhase) -> CallReply {
        match (phase, call) {
            (CallPhase::First, FileCall::Sync(Some(open))) => {
                self.add_to_tally(FileAction::Sync, || open.path());
            }
            (CallPhase::First, FileCall::Write(write)) => {
                // Skip pipes, such as the pipe through which `runc` starts a container.
                let is_stored = |path: &PathBuf| path.starts_with(&self.data) && path.is_file();
                self.add_to_tally(FileAction::Write, || write.open.path().filter(is_stored));
            }
            _ => {}
        }

        let mut state = self.lock();
        match phase {
            CallPhase::First => {
                let is_included = |calls: &AwaitedCalls| {
                    let on_data = calls.on_data();
                    on_data.is_some_and(|calls| calls.matches(call, &self.data))
                };
                if state.count_towards_triggers(is_included) {
                    return CallReply::Wait(CallPhase::Held);
                }
                if matches!(state.rule, DiskRule::Late(_)) && state.calls.matches(call, &self.data)
                {
                    return CallReply::Wait(CallPhase::Late);
                }
            }
            CallPhase::Held => self.await_release(&mut state),
            CallPhase::Late => {}
        }

        self.apply_rule(state, call)
    }

    /// Waits until the fault that holds a call back lets it go.
    fn await_release(&self, state: &mut MutexGuard<'_, DiskState>) {
        let changed = &self.changed;
        changed.wait_while_for(state, |state| state.is_held, HELD_MAX);
        // Wait longer if the node is about to be killed or stopped.
        changed.wait_while_for(
            state,
            |state| state.is_held && state.is_signal_due,
            SIGNAL_MAX,
        );

        // After the time limit, a held call proceeds like any other.
        state.is_held = false;
        state.is_signal_due = false;
    }

    /// Makes a call hang, fail, wait or pass, in that order of precedence.
    fn apply_rule(&self, mut state: MutexGuard<'_, DiskState>, call: FileCall) -> CallReply {
        let is_matched = state.rule != DiskRule::Done && state.calls.matches(call, &self.data);
        state.matched += u64::from(is_matched);
        if is_matched && matches!(state.rule, DiskRule::Never(after) if state.matched > after) {
            // The power fails at this call.
            state.affected += 1;
            self.reached.send_replace(true);
            return CallReply::Hang;
        }
        if let Some(error) = state.fail(call, &self.data) {
            return CallReply::Fail(error);
        }

        if is_matched && let DiskRule::Late(by) = state.rule {
            state.affected += 1;
            // A change of the rule, such as the heal, ends the delay early.
            let is_late = |state: &mut DiskState| state.rule == DiskRule::Late(by);
            self.changed.wait_while_for(&mut state, is_late, by);
        }
        CallReply::Continue
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        self.state.lock()
    }
}

impl DiskState {
    /// Returns the error with which this call fails, if it does, and counts the failure.
    fn fail(&mut self, call: FileCall, data: &Path) -> Option<i32> {
        let error = self.error.as_ref()?;
        if !error.calls.matches(call, data) {
            return None;
        }

        let errno = error.errno;
        if error.is_once {
            self.error = None;
        }
        self.failed += 1;
        self.affected += 1;
        Some(errno)
    }

    /// Brings each waiting fault that `is_included` accepts one call closer to its trigger point.
    /// Returns true if one has reached it, so that the call must be held back.
    fn count_towards_triggers(&mut self, is_included: impl Fn(&AwaitedCalls) -> bool) -> bool {
        let mut is_awaited = false;
        for awaited in self.awaited.values_mut() {
            if awaited.left > 0 && is_included(&awaited.calls) {
                awaited.left -= 1;
                if awaited.left == 0 {
                    awaited.reached.send_replace(true);
                    is_awaited = true;
                }
            }
        }
        self.is_held |= is_awaited;
        is_awaited
    }
}

impl HeldCall {
    pub(crate) async fn reached(&self) {
        let mut reached = self.reached.clone();
        let _ = reached.wait_for(|reached| *reached).await;
    }
}

impl Drop for HeldCall {
    fn drop(&mut self) {
        let mut state = self.disk.lock();
        let awaited = state.awaited.remove(&self.key);
        // Release the call only if this fault was holding it, and no other fault is.
        let has_other_hold = state.awaited.values().any(|it| it.left == 0);
        if awaited.is_some_and(|it| it.left == 0) && !has_other_hold {
            state.is_held = false;
        }
        self.disk.changed.notify_all();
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
