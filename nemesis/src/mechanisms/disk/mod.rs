//! Disk faults for nodes on this machine.
//!
//! Every process of the node stops before each sync and asks the harness (`seccomp`). If a fault
//! needs it, it also stops before each write. So a call can fail, be delayed, or be the moment of a
//! power loss: then the node is killed, and its files lose everything written since the last sync
//! (`synced`).
//!
//! ```text
//!   node ── fsync? ──> Disk ── by its rule ──> go on │ fail │ later │ never
//!                        │
//!                        '── what files hold then is safe
//! ```
//!
//! Files keep their names, and some keep unsynced data. So a node finds a possible result of a
//! power loss, but not every possible one.

use std::collections::BTreeMap;
use std::io;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::{Duration, SystemTime};

use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::watch;

mod calls;
pub mod container;
pub mod crash;
mod failed_syncs;
mod mappings;
mod pages;
pub(crate) mod retry;
#[cfg_attr(not(target_os = "linux"), path = "unsupported.rs")]
mod seccomp;
mod synced;
mod tally;
mod torn;
mod write_through;

pub(crate) use calls::AwaitedCalls;
pub use calls::CallFilter;
use calls::{FileCall, NameChange, OpenFile, WriteCall};
use crash::CallRecorder;
use failed_syncs::FailedSyncs;
use pages::PAGE;
pub(crate) use seccomp::SeccompFilter;
pub use synced::LostData;
use synced::{DeviceInode, SyncedData};
pub use tally::CallCount;
use tally::CallTally;
use torn::TornWrite;
use write_through::{WriteThroughFiles, WrittenThrough};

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
    #[cfg_attr(not(target_os = "linux"), allow(dead_code))]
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
    #[cfg_attr(not(target_os = "linux"), allow(dead_code))]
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
    /// If given, calls are recorded, and no rule applies to them.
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

/// Followed writes take this much memory at most before those of deleted files are freed. Listing the
/// files takes far less time than writing so much.
const CLEAN_UP_AFTER: u64 = 32 << 20;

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
    failed_syncs: FailedSyncs,
    /// Whether `failed_syncs` follows every write, so that the power can fail at any time.
    is_following_writes: bool,
    /// What it has followed since it last looked for deleted files.
    followed_bytes: u64,
    write_through: WriteThroughFiles,
    /// The synced content of its files, if a power loss needs it.
    synced: SyncedData,
    torn: Option<TornWrite>,
    unseen: Option<&'static str>,
    /// Calls to hold back, by the number of the fault that waits for them.
    awaited: BTreeMap<u64, AwaitedCall>,
    last_hold: u64,
    is_held: bool,
    /// Whether the node of the held call is about to be killed or stopped.
    is_signal_due: bool,
    /// The synced content before the next held call, where the power may fail.
    synced_before: SyncedData,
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
    /// The disk of a node with this data folder. If it `intercepts` writes, it also intercepts
    /// syncs, and a busy node becomes slower.
    pub fn new(data: PathBuf, intercepts: DiskCall) -> FaultyDisk {
        FaultyDisk {
            data,
            intercepts,
            tally: None,
            state: Mutex::default(),
            changed: Condvar::new(),
            reached: watch::Sender::new(false),
            recorded: None,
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

    /// Its recorder, if it has one.
    pub fn recorder(&self) -> Option<Arc<CallRecorder>> {
        Some(Arc::clone(&self.recorded.as_ref()?.recorder))
    }

    /// Answers the node's calls until all its processes have ended.
    pub(crate) fn serve(self: &Arc<Self>) -> io::Result<SeccompFilter> {
        let (filter, server) = match self.recorded {
            Some(_) => SeccompFilter::for_recorder()?,
            None if self.tally.is_some() => SeccompFilter::with_names(self.intercepts)?,
            None => SeccompFilter::new(self.intercepts)?,
        };
        // A recovery reads the dropped data from the cache, and cannot know that the disk lacks it.
        // Few stores survive that, so a node that restarts is not held to it.
        self.lock().failed_syncs = FailedSyncs::default();

        let disk = Arc::clone(self);
        let serve = move || match &disk.recorded {
            Some(RecordedNode { recorder, node }) => server.record(recorder, *node),
            None => server.serve(
                &disk.data,
                &|call, phase| disk.answer(call, phase),
                &|event| disk.lock().write_through.observe(event),
                &|change| disk.is_awaited(&change),
            ),
        };
        let thread = thread::Builder::new().name("answer-calls".to_owned());
        thread.spawn(serve)?;
        Ok(filter)
    }

    /// Applies a rule to the node's calls from now on. The present content of its files counts as
    /// safe.
    pub fn set(&self, rule: DiskRule, calls: CallFilter) {
        // Calls must wait here: one that completes after the files were read would not count.
        let mut state = self.lock();

        // The held call now follows this rule.
        let is_at_call = std::mem::take(&mut state.is_held);
        let synced = match rule {
            DiskRule::Never(0) if is_at_call => state.synced_before.clone(),
            DiskRule::Never(0) => SyncedData::all(&self.data),
            DiskRule::Never(_) => SyncedData::lengths(&self.data),
            _ => SyncedData::default(),
        };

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
        state.synced = synced;
        state.matched = 0;
        state.affected = 0;
        state.torn = None;

        self.reached.send_replace(false);
        self.changed.notify_all();
    }

    /// Keeps what every write replaces, until the next sync of its file. The present content of the
    /// files counts as safe. A power loss then needs no rule, and takes back all unsynced writes. The
    /// disk must intercept writes.
    pub fn follow_writes(&self) {
        self.lock().is_following_writes = true;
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

    /// Looks at the descriptors of the node, before a power loss kills it.
    pub(crate) fn find_plain_writers(&self) {
        self.lock().write_through.find_plain_writers();
    }

    /// The files that were written with `O_SYNC` or `O_DSYNC` since this time.
    pub(crate) fn written_through_since(&self, time: SystemTime) -> WrittenThrough {
        self.lock().write_through.written_since(&self.data, time)
    }

    /// Returns why the harness cannot tell which data is synced, or `None` if it can.
    pub fn unseen(&self) -> Option<&'static str> {
        self.lock().unseen
    }

    /// Waits until a process has reached the call that must not begin.
    pub async fn reached(&self) {
        let mut reached = self.reached.subscribe();
        let _ = reached.wait_for(|reached| *reached).await;
    }

    /// Holds back the `count`-th of these calls from now on. If the power `may_fail` there, this
    /// reads files, which may take a moment.
    pub(crate) fn hold(
        self: &Arc<Self>,
        calls: AwaitedCalls,
        count: u64,
        may_fail: bool,
    ) -> HeldCall {
        let mut state = self.lock();
        if count == 1 && may_fail {
            state.synced_before = SyncedData::all(&self.data);
        } else if state.awaited.is_empty() {
            state.synced_before = SyncedData::lengths(&self.data);
        }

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

    /// Removes unsynced data from a dead node's files, in some only partly, and ends the fault.
    pub(crate) fn drop_unsynced(&self, rng: &mut FaultRng) -> io::Result<Vec<LostData>> {
        let mut state = self.lock();
        let mut synced = std::mem::take(&mut state.synced);
        let torn = state.torn.take();
        let mut failed_syncs = std::mem::take(&mut state.failed_syncs);
        if state.is_following_writes {
            // Only the writes that were seen are taken back.
            synced = SyncedData::lengths(&self.data);
            failed_syncs.lose_all_unsynced();
        }
        synced.write_through = state.write_through.all().clone();
        drop(state);
        self.heal();

        let lost = self.change_files(&synced, failed_syncs, torn, rng);

        // Another power loss may be waiting for its call. What is left now is on the disk.
        let mut state = self.lock();
        if !state.awaited.is_empty() {
            state.synced_before = SyncedData::all(&self.data);
        }
        lost
    }

    fn change_files(
        &self,
        synced: &SyncedData,
        mut failed_syncs: FailedSyncs,
        torn: Option<TornWrite>,
        rng: &mut FaultRng,
    ) -> io::Result<Vec<LostData>> {
        let mut lost = synced.drop_unsynced(&self.data, rng)?;
        for file in &synced.write_through {
            failed_syncs.forget(file);
        }
        for dropped in failed_syncs.drop_cache(&self.data)? {
            match lost.iter_mut().find(|other| other.file == dropped.file) {
                Some(other) => other.bytes += dropped.bytes,
                None => lost.push(dropped),
            }
        }
        if let Some(torn) = torn {
            lost.extend(torn.write_prefix(&self.data, rng)?);
        }
        Ok(lost)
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
        match call {
            FileCall::Unseen(why) => {
                state.unseen = Some(why);
                return CallReply::Continue;
            }
            FileCall::Truncate(file, length) => {
                state.before_truncate(file, length);
                return CallReply::Continue;
            }
            _ => {}
        }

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
            return self.stop_at(state, call);
        }
        if let Some(error) = state.fail(call, &self.data) {
            return CallReply::Fail(error);
        }

        state.before_success(call, is_matched, &self.data);
        if is_matched && let DiskRule::Late(by) = state.rule {
            state.affected += 1;
            let is_late = |state: &mut DiskState| state.rule == DiskRule::Late(by);
            self.changed.wait_while_for(&mut state, is_late, by);
        }
        CallReply::Continue
    }

    /// The power fails at this call.
    fn stop_at(&self, mut state: MutexGuard<'_, DiskState>, call: FileCall) -> CallReply {
        state.affected += 1;
        if let FileCall::Write(write) = call
            && state.torn.is_none()
        {
            state.torn = TornWrite::capture(write);
        }
        self.reached.send_replace(true);
        CallReply::Hang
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
        if let FileCall::Sync(Some(open)) = call {
            self.failed_syncs.fail_sync(open);
        }
        Some(number)
    }

    /// Notes what a call is about to change on the disk. `is_matched` says whether the rule counts it.
    fn before_success(&mut self, call: FileCall, is_matched: bool, data: &Path) {
        match call {
            FileCall::Write(write) if self.is_following_writes => self.follow_write(write, data),
            FileCall::Write(write) => {
                let may_fail = self.may_fail_sync(write.open, data);
                self.failed_syncs.before_write(write, may_fail);
            }
            FileCall::Sync(open) => self.before_sync(open, is_matched, data),
            _ => {}
        }
    }

    fn follow_write(&mut self, write: WriteCall, data: &Path) {
        if !write.open.path().is_some_and(|path| path.starts_with(data)) {
            return;
        }
        self.failed_syncs.before_followed_write(write);

        self.followed_bytes += write.length.clamp(PAGE, CLEAN_UP_AFTER);
        if self.followed_bytes >= CLEAN_UP_AFTER {
            self.followed_bytes = 0;
            self.failed_syncs.forget_deleted(data);
        }
    }

    /// Whether the next sync of this file may fail.
    fn may_fail_sync(&self, open: OpenFile, data: &Path) -> bool {
        let sync = FileCall::Sync(Some(open));
        // A fault that waits for a sync may be the error of that sync.
        let awaited = self.awaited.values().filter_map(|it| it.calls.on_data());
        let mut failing = self.error.iter().map(|error| &error.calls).chain(awaited);
        failing.any(|calls| calls.matches(sync, data))
            && open.path().is_some_and(|path| path.starts_with(data))
    }

    fn before_sync(&mut self, open: Option<OpenFile>, is_matched: bool, data: &Path) {
        self.failed_syncs.before_sync(open);

        if let Some(left) = self.awaited.values().map(AwaitedCall::syncs_left).min() {
            self.synced_before.before_sync(data, open, left);
        }

        if let DiskRule::Never(after) = self.rule {
            let left = if is_matched {
                self.calls.syncs_left(after - self.matched)
            } else {
                1
            };
            self.synced.before_sync(data, open, left);
        }
    }

    fn before_truncate(&mut self, file: DeviceInode, length: u64) {
        self.failed_syncs.before_truncate(file, length);
        if matches!(self.rule, DiskRule::Never(_)) {
            self.synced.before_truncate(file, length);
        }
        if !self.awaited.is_empty() {
            self.synced_before.before_truncate(file, length);
        }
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

impl AwaitedCall {
    /// The least number of syncs before it. While it is held, others continue.
    fn syncs_left(&self) -> u64 {
        match (self.calls.on_data(), self.left.checked_sub(1)) {
            (Some(calls), Some(left)) => calls.syncs_left(left),
            _ => 1,
        }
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
        if state.awaited.is_empty() {
            state.synced_before = SyncedData::default();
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
