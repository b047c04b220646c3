//! Disk faults for nodes on this machine.
//!
//! Every process of the node stops before each sync and asks the harness (`asks`). If a fault needs
//! it, it also stops before each write. So a call can fail, be delayed, or be the moment of a power
//! loss: then the node is killed, and its files lose everything written since the last sync
//! (`safe`).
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
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use tokio::sync::watch;

#[cfg_attr(target_os = "linux", path = "asks/linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "asks/elsewhere.rs")]
mod asks;
mod calls;
mod pages;
mod safe;
mod torn;

pub(crate) use asks::Asking;
use calls::Call;
pub use calls::Calls;
pub use safe::Lost;
use safe::Safe;
use torn::Torn;

use crate::dice::Dice;
use crate::words::DiskCall;

/// What happens to the calls of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Rule {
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
pub(crate) enum Answer {
    GoOn,
    Fail(i32),
    /// None: the caller waits until it is killed.
    Nothing,
    /// None yet: another thread will answer, because it can wait.
    Wait(Turn),
}

/// When an answer is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// As soon as the call comes.
    First,
    /// Where it can wait for the fault that holds it back.
    Held,
    /// Where it can be late.
    Late,
}

/// The disk of one node.
#[derive(Debug)]
pub struct Disk {
    data: PathBuf,
    asks: DiskCall,
    state: Mutex<State>,
    changed: Condvar,
    /// Whether a process has reached the call that must never begin.
    reached: watch::Sender<bool>,
}

/// A call that is held back until this is dropped, or for [`HELD_MAX`].
#[derive(Debug)]
pub(crate) struct Held {
    disk: Arc<Disk>,
    number: u64,
    reached: watch::Receiver<bool>,
}

/// The longest time that a call waits for its fault.
const HELD_MAX: Duration = Duration::from_secs(1);
/// The additional time for a signal that is on its way, which can take long on a busy machine.
const SIGNAL_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
struct State {
    rule: Rule,
    calls: Calls,
    /// The number of affected calls since the rule was set.
    asked: u64,
    treated: u64,
    /// The synced content of its files, if a power loss needs it.
    safe: Safe,
    torn: Option<Torn>,
    unseen: Option<&'static str>,
    /// Calls to hold back, by the number of the fault that waits for them.
    awaited: BTreeMap<u64, Awaited>,
    waited: u64,
    is_held: bool,
    /// Whether the node of the held call is about to be killed or stopped.
    is_signal_due: bool,
    /// The synced content before the next held call, where the power may fail.
    safe_before: Safe,
}

#[derive(Debug)]
struct Awaited {
    calls: Calls,
    /// The number of calls until the one to hold back, including it.
    left: u64,
    reached: watch::Sender<bool>,
}

impl Disk {
    /// The disk of a node with this data folder. With `asks` for writes, the node also asks before
    /// syncs, and a busy node becomes slower.
    pub fn new(data: PathBuf, asks: DiskCall) -> Disk {
        Disk {
            data,
            asks,
            state: Mutex::default(),
            changed: Condvar::new(),
            reached: watch::Sender::new(false),
        }
    }

    /// Answers the node's calls until all its processes have ended.
    pub(crate) fn serve(self: &Arc<Self>) -> io::Result<Asking> {
        let (asking, answering) = Asking::new(self.asks)?;
        let disk = Arc::clone(self);
        let serve = move || answering.serve(&|call, turn| disk.answer(call, turn));
        let thread = thread::Builder::new().name("answer-calls".to_owned());
        thread.spawn(serve)?;
        Ok(asking)
    }

    /// Applies a rule to the node's calls from now on. The present content of its files counts as
    /// safe.
    pub fn set(&self, rule: Rule, calls: Calls) {
        // Calls must wait here: one that completes after the files were read would not count.
        let mut state = self.lock();
        // The held call now follows this rule.
        let is_at_call = std::mem::take(&mut state.is_held);
        let safe = match rule {
            Rule::Never(0) if is_at_call => std::mem::take(&mut state.safe_before),
            Rule::Never(0) => Safe::all(&self.data),
            Rule::Never(_) => Safe::lengths(&self.data),
            _ => Safe::default(),
        };
        (state.rule, state.calls, state.safe) = (rule, calls, safe);
        (state.asked, state.treated, state.torn) = (0, 0, None);
        self.reached.send_replace(false);
        self.changed.notify_all();
    }

    /// Lets all calls work normally again.
    pub fn heal(&self) {
        self.set(Rule::Done, Calls::default());
    }

    /// The number of calls that the present rule has affected.
    pub fn treated(&self) -> u64 {
        self.lock().treated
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

    /// Holds back the `count`-th of these calls from now on. Reads files, which may take a moment.
    pub(crate) fn hold(self: &Arc<Self>, calls: Calls, count: u64) -> Held {
        let mut state = self.lock();
        if count == 1 {
            state.safe_before = Safe::all(&self.data);
        } else if state.awaited.is_empty() {
            state.safe_before = Safe::lengths(&self.data);
        }
        state.waited += 1;
        let number = state.waited;
        let (sender, reached) = watch::channel(false);
        let awaited = Awaited {
            calls,
            left: count,
            reached: sender,
        };
        state.awaited.insert(number, awaited);
        Held {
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

    pub(crate) fn go_on(&self) {
        self.lock().is_held = false;
        self.changed.notify_all();
    }

    /// Removes unsynced data from a dead node's files, in some only partly, and ends the fault.
    pub(crate) fn lose(&self, dice: &mut Dice) -> io::Result<Vec<Lost>> {
        let mut state = self.lock();
        let (safe, torn) = (std::mem::take(&mut state.safe), state.torn.take());
        drop(state);
        self.heal();
        let mut lost = safe.take_the_rest(&self.data, dice)?;
        if let Some(torn) = torn {
            lost.extend(torn.leave_part(&self.data, dice)?);
        }
        Ok(lost)
    }

    fn answer(&self, call: Call, turn: Turn) -> Answer {
        let mut state = self.lock();
        if let Call::Unseen(why) = call {
            state.unseen = Some(why);
            return Answer::GoOn;
        }
        if let Call::Cut(device, inode, length) = call {
            if matches!(state.rule, Rule::Never(_)) {
                state.safe.before_cut((device, inode), length);
            }
            if !state.awaited.is_empty() {
                state.safe_before.before_cut((device, inode), length);
            }
            return Answer::GoOn;
        }
        if turn == Turn::First {
            if state.counts(call, &self.data) {
                return Answer::Wait(Turn::Held);
            }
            if matches!(state.rule, Rule::Late(_)) && state.calls.contain(call, &self.data) {
                return Answer::Wait(Turn::Late);
            }
        }
        if turn == Turn::Held {
            let is_held = |state: &mut State| state.is_held;
            let waited = self.changed.wait_timeout_while(state, HELD_MAX, is_held);
            (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
            let is_kept = |state: &mut State| state.is_held && state.is_signal_due;
            let waited = self.changed.wait_timeout_while(state, SIGNAL_MAX, is_kept);
            (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
            // After the time limit, a held call is done like any other.
            (state.is_held, state.is_signal_due) = (false, false);
        }
        if let Call::Sync(open) = call
            && let Some(left) = state.awaited.values().map(Awaited::syncs_left).min()
        {
            state.safe_before.before_sync(&self.data, open, left);
        }
        if state.rule != Rule::Done && state.calls.contain(call, &self.data) {
            state.asked += 1;
            return self.treat(state, call);
        }
        if let (Rule::Never(_), Call::Sync(open)) = (state.rule, call) {
            state.safe.before_sync(&self.data, open, 1);
        }
        Answer::GoOn
    }

    fn treat(&self, mut state: MutexGuard<'_, State>, call: Call) -> Answer {
        match state.rule {
            Rule::Never(after) if state.asked > after => {
                state.treated += 1;
                if let Call::Write(write) = call
                    && state.torn.is_none()
                {
                    state.torn = Torn::of(write);
                }
                self.reached.send_replace(true);
                Answer::Nothing
            }
            Rule::Never(after) => {
                if let Call::Sync(open) = call {
                    let left = state.calls.syncs_left(after - state.asked);
                    state.safe.before_sync(&self.data, open, left);
                }
                Answer::GoOn
            }
            Rule::Fail { error, once } if !once || state.treated == 0 => {
                state.treated += 1;
                Answer::Fail(error)
            }
            Rule::Late(by) => {
                state.treated += 1;
                let is_late = |state: &mut State| state.rule == Rule::Late(by);
                drop(self.changed.wait_timeout_while(state, by, is_late));
                Answer::GoOn
            }
            Rule::Fail { .. } | Rule::Done => Answer::GoOn,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Counts a call for every waiting fault, and returns whether one of them waited for it.
    fn counts(&mut self, call: Call, data: &Path) -> bool {
        let mut is_it = false;
        for awaited in self.awaited.values_mut() {
            if awaited.left > 0 && awaited.calls.contain(call, data) {
                awaited.left -= 1;
                if awaited.left == 0 {
                    awaited.reached.send_replace(true);
                    is_it = true;
                }
            }
        }
        self.is_held |= is_it;
        is_it
    }
}

impl Awaited {
    /// The least number of syncs before it. While it is held, others continue.
    fn syncs_left(&self) -> u64 {
        let left = self.left.checked_sub(1);
        left.map_or(1, |left| self.calls.syncs_left(left))
    }
}

impl Held {
    pub(crate) async fn reached(&self) {
        let mut reached = self.reached.clone();
        let _ = reached.wait_for(|reached| *reached).await;
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let mut state = self.disk.lock();
        let awaited = state.awaited.remove(&self.number);
        if awaited.is_some_and(|it| it.left == 0) {
            state.is_held = false;
        }
        if state.awaited.is_empty() {
            state.safe_before = Safe::default();
        }
        self.disk.changed.notify_all();
    }
}

/// Returns why syncs cannot be intercepted on this machine, or `None` if they can.
pub fn lacking() -> Option<String> {
    // The answer is the same for the whole run.
    static LACKING: LazyLock<Option<String>> =
        LazyLock::new(|| Some(asks::probe().err()?.to_string()));
    LACKING.clone()
}
