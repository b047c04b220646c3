//! Disk faults for nodes on this machine.
//!
//! Every process of the node stops before each sync and asks the harness (`seccomp`). If a fault
//! needs it, it also stops before each write. So a call can fail, be delayed, or be the moment of a
//! power loss. The calls that pass are recorded, and `crash` knows the disks that they can leave.
//!
//! ```text
//!   node ── fsync? ──> FaultyDisk ── by its rule ──> go on │ fail │ later │ never
//!                                                      '──> CallRecorder
//! ```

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

/// What happens to the calls of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskRule {
    /// They work normally.
    #[default]
    Done,
    /// After this many calls, no other one begins, because the node will be killed there.
    Never(u64),
    /// They fail.
    Fail {
        /// The error number, as in `errno`.
        error: i32,
        /// Whether only the first call fails.
        once: bool,
    },
    /// They are delayed by this time.
    Late(Duration),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallReply {
    Continue,
    Fail(i32),
    /// The call returns this value without reaching the kernel.
    Return(i64),
    /// No reply: the caller waits until it is killed.
    Hang,
    /// No reply yet: another thread will answer, because it can wait.
    Wait(CallPhase),
}

/// The occasion on which a call is answered. Only the first must not wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallPhase {
    /// The call has just arrived.
    First,
    /// The call has its own thread, which waits for the fault that holds it back.
    Held,
    /// The call has its own thread, which can delay it.
    Late,
}

/// The disk of one node.
#[derive(Debug)]
pub struct FaultyDisk {
    data: PathBuf,
    intercepts: DiskCall,
    /// If given, creations, renames and deletions are intercepted too, and all calls are counted.
    tally: Option<Mutex<CallTally>>,
    state: Mutex<DiskState>,
    changed: Condvar,
    /// Whether a process has reached the call that must never begin.
    reached: watch::Sender<bool>,
    /// If given, the calls that pass are recorded.
    recorded: Option<RecordedNode>,
}

#[derive(Debug)]
struct RecordedNode {
    recorder: Arc<CallRecorder>,
    /// The position of the node in the recording.
    node: usize,
}

/// A call that is held back until this is dropped, or for [`HELD_MAX`].
#[derive(Debug)]
pub(crate) struct HeldCall {
    disk: Arc<FaultyDisk>,
    number: u64,
    reached: watch::Receiver<bool>,
}

/// The longest time that a call waits for its fault.
const HELD_MAX: Duration = Duration::from_secs(1);
/// The additional time for a signal that is on its way, which can take long on a busy machine.
const SIGNAL_MAX: Duration = Duration::from_secs(10);

/// How long a sync takes before a crash. An answer that does not wait for it reaches its client
/// meanwhile.
pub(crate) const SYNC_TIME: Duration = Duration::from_millis(10);

/// The node's use of io_uring and Linux AIO, whose writes and syncs cannot be intercepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum AsyncIo {
    #[default]
    NotAskedFor,
    Refused,
    /// The node did not start without it.
    Allowed,
}

#[derive(Debug, Default)]
struct DiskState {
    rule: DiskRule,
    calls: CallFilter,
    /// The number of affected calls since the rule was set.
    matched: u64,
    affected: u64,
    /// The error of the last [`DiskRule::Fail`]. It stays in place while a power loss is coming.
    error: Option<CallError>,
    /// The number of calls that have failed with it.
    failed: u64,
    async_io: AsyncIo,
    /// Calls to hold back, by the number of the fault that waits for them.
    awaited: BTreeMap<u64, AwaitedCall>,
    last_hold: u64,
    is_held: bool,
    /// Whether the node of the held call is about to be killed or stopped.
    is_signal_due: bool,
}

#[derive(Debug)]
struct CallError {
    calls: CallFilter,
    number: i32,
    is_once: bool,
}

#[derive(Debug)]
struct AwaitedCall {
    calls: AwaitedCalls,
    /// The number of calls until the one to hold back, including it.
    left: u64,
    reached: watch::Sender<bool>,
}

// The locks of `parking_lot` lack these traits, which users of this type may rely on.
impl RefUnwindSafe for FaultyDisk {}
impl UnwindSafe for FaultyDisk {}

impl FaultyDisk {
    /// The disk of a node with this data folder. Faults can affect the calls that it `intercepts`, and
    /// the rarer kinds. It keeps an account of what is synced, so a busy node becomes slower.
    pub fn new(data: PathBuf, intercepts: DiskCall) -> FaultyDisk {
        let recorder = Arc::new(CallRecorder::for_account(data.clone()));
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

    /// Keeps no account, so the node is quicker and its power cannot fail.
    pub fn without_account(self) -> FaultyDisk {
        FaultyDisk {
            recorded: None,
            ..self
        }
    }

    /// Also intercepts the calls that create, rename and delete files, so that a fault can wait for
    /// them, and counts all calls.
    pub fn with_moments(self) -> FaultyDisk {
        FaultyDisk {
            tally: Some(Mutex::default()),
            ..self
        }
    }

    /// The intercepted calls in the data folder so far. Empty without [`FaultyDisk::with_moments`].
    pub fn call_counts(&self) -> Vec<CallCount> {
        let tally = self.tally.as_ref();
        tally.map_or_else(Vec::new, |tally| tally.lock().counts())
    }

    /// A disk without faults, which reports the calls of the node at this position.
    pub fn recorded(recorder: Arc<CallRecorder>, node: usize) -> FaultyDisk {
        FaultyDisk {
            recorded: Some(RecordedNode { recorder, node }),
            ..FaultyDisk::new(PathBuf::new(), DiskCall::Write)
        }
    }

    /// The recorder that it was given, if any.
    pub fn recorder(&self) -> Option<Arc<CallRecorder>> {
        let recorder = &self.recorded.as_ref()?.recorder;
        self.account().is_none().then(|| Arc::clone(recorder))
    }

    fn account(&self) -> Option<MutexGuard<'_, Recording>> {
        let recording = self.recorded.as_ref()?.recorder.lock();
        recording.is_account().then_some(recording)
    }

    /// Answers the node's calls until all its processes have ended.
    pub(crate) fn serve(self: &Arc<Self>) -> io::Result<SeccompFilter> {
        if let Some(mut account) = self.account() {
            account.note_restart();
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

        // The held call now follows this rule.
        state.is_held = false;

        match rule {
            DiskRule::Fail { error, once } => {
                state.error = Some(CallError {
                    calls: calls.clone(),
                    number: error,
                    is_once: once,
                });
                state.failed = 0;
            }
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

    /// Lets all that the node has written so far count as synced.
    pub fn assume_sync(&self) {
        if let Some(recorded) = &self.recorded {
            recorded.recorder.assume_sync();
        }
    }

    /// Somebody else changes the files of the dead node. What it finds at its start counts as synced.
    pub fn expect_other_files(&self) {
        if let Some(mut account) = self.account() {
            account.close_account();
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

    /// The number of calls that the present rule has affected.
    pub fn treated(&self) -> u64 {
        self.lock().affected
    }

    /// The number of calls that the last [`DiskRule::Fail`] has affected, even if it is over.
    pub(crate) fn failed(&self) -> u64 {
        self.lock().failed
    }

    /// Lets no more calls fail, and leaves a coming power loss in place.
    pub(crate) fn end_error(&self) {
        self.lock().error = None;
    }

    /// Returns why the harness cannot tell which data is synced, or `None` if it can.
    pub fn unseen(&self) -> Option<&'static str> {
        let is_allowed = self.lock().async_io == AsyncIo::Allowed;
        is_allowed.then_some("it needs io_uring or Linux AIO, whose writes cannot be followed")
    }

    /// A sentence for the user, if the node was refused a call that it may need.
    pub fn refusal(&self) -> Option<&'static str> {
        (self.lock().async_io == AsyncIo::Refused).then_some(REFUSED)
    }

    /// Allows such calls from now on. Returns whether that changes anything for the node.
    pub fn withdraw_refusal(&self) -> bool {
        let is_withdrawn = self.refusal().is_some();
        if is_withdrawn {
            self.lock().async_io = AsyncIo::Allowed;
        }
        is_withdrawn
    }

    /// Decides on a request for io_uring or Linux AIO. Most programs use plain calls if it fails.
    fn answer_async_setup(&self, is_optional: bool) -> CallReply {
        if let Some(recorder) = self.recorder() {
            recorder.lock().note_refusal();
        } else if self.unseen().is_some() || self.recorded.is_none() && !is_optional {
            return CallReply::Continue;
        } else if !is_optional {
            self.lock().async_io = AsyncIo::Refused;
        }
        CallReply::Fail(libc::ENOSYS)
    }

    /// Waits until a process has reached the call that must not begin.
    pub async fn reached(&self) {
        let mut reached = self.reached.subscribe();
        let _ = reached.wait_for(|reached| *reached).await;
    }

    /// Holds back the `count`-th of these calls from now on.
    pub(crate) fn hold(self: &Arc<Self>, calls: AwaitedCalls, count: u64) -> HeldCall {
        let mut state = self.lock();
        state.last_hold += 1;
        let number = state.last_hold;
        let (sender, reached) = watch::channel(false);
        let awaited = AwaitedCall {
            calls,
            left: count,
            reached: sender,
        };
        state.awaited.insert(number, awaited);
        HeldCall {
            disk: Arc::clone(self),
            number,
            reached,
        }
    }

    /// Holds a call back for longer, because its node is about to be killed or stopped.
    pub(crate) fn expect_signal(&self) {
        let mut state = self.lock();
        state.is_signal_due = state.is_held;
    }

    pub(crate) fn release(&self) {
        self.lock().is_held = false;
        self.changed.notify_all();
    }

    /// Leaves the files of a dead node as a power failure can.
    pub(crate) fn lose_power(
        &self,
        extent: LossExtent,
        rng: &mut FaultRng,
    ) -> io::Result<DiskLoss> {
        let why = match (self.unseen(), self.account()) {
            (None, Some(mut account)) => return account.lose_power(extent, rng),
            (Some(why), _) => why,
            (None, None) => "its writes were not recorded",
        };
        Ok(DiskLoss {
            untested: Some(why.to_owned()),
            ..DiskLoss::default()
        })
    }

    /// Whether any fault or count depends on the kind of a call, which takes time to find out.
    fn is_choosing_calls(&self) -> bool {
        let state = self.lock();
        self.tally.is_some() || state.rule != DiskRule::Done || !state.awaited.is_empty()
    }

    /// Counts a change of names, and returns whether a fault holds it back.
    fn is_awaited(&self, change: &NameChange) -> bool {
        self.add_to_tally(change.action, || Some(change.path.clone()));
        let mut state = self.lock();
        state.count_call(|calls| calls.include(change, &self.data))
    }

    /// The path takes a system call, so it is only asked for if it is needed.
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
                // Not a pipe, such as the one through which `runc` starts a container.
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
                if state.count_call(is_included) {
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
        changed.wait_while_for(
            state,
            |state| state.is_held && state.is_signal_due,
            SIGNAL_MAX,
        );

        // After the time limit, a held call is done like any other.
        state.is_held = false;
        state.is_signal_due = false;
    }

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
    /// The error with which this call fails, if it does.
    fn fail(&mut self, call: FileCall, data: &Path) -> Option<i32> {
        let error = self.error.as_ref()?;
        if !error.calls.matches(call, data) {
            return None;
        }

        let number = error.number;
        if error.is_once {
            self.error = None;
        }
        self.failed += 1;
        self.affected += 1;
        Some(number)
    }

    /// Counts a call for every waiting fault, and returns whether one of them waited for it.
    fn count_call(&mut self, is_included: impl Fn(&AwaitedCalls) -> bool) -> bool {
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
        let awaited = state.awaited.remove(&self.number);
        let has_other_hold = state.awaited.values().any(|it| it.left == 0);
        if awaited.is_some_and(|it| it.left == 0) && !has_other_hold {
            state.is_held = false;
        }
        self.disk.changed.notify_all();
    }
}

/// Returns why syncs cannot be intercepted on this machine, or `None` if they can.
pub fn lacking() -> Option<String> {
    // The answer is the same for the whole run.
    static LACKING: LazyLock<Option<String>> =
        LazyLock::new(|| Some(seccomp::probe().err()?.to_string()));
    LACKING.clone()
}

#[doc(hidden)] // former names
pub use self::{CallFilter as Calls, DiskRule as Rule, FaultyDisk as Disk, LostData as Lost};
