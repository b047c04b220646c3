//! `DiskRule`: the disk fault that is in place at a node. The rule makes the node's intercepted
//! calls fail, come late, or hang.
//!
//! A new rule replaces the former one, with one exception. A power loss may set `Never` during a
//! disk error, and calls must then keep failing until the node dies. So the error of a `Fail` is
//! stored apart from the rule.

use std::path::Path;
use std::time::Duration;

use parking_lot::MutexGuard;

use super::calls::FileCall;
use super::{CallFilter, CallReply, DiskState, FaultyDisk};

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

#[derive(Debug, Default)]
pub(super) struct RuleState {
    // These fields start afresh with each rule.
    rule: DiskRule,
    /// The calls to which `rule` applies.
    calls: CallFilter,
    /// The number of calls that `calls` has matched, which `Never` counts.
    matched: u64,
    /// The number of calls that have failed, come late or hung.
    affected: u64,

    // These fields start afresh with each `Fail`.
    /// The error that calls get. `Never` leaves it in place, and any other rule ends it.
    error: Option<CallError>,
    /// The number of calls that have failed with `error`.
    failed: u64,
}

#[derive(Debug)]
struct CallError {
    calls: CallFilter,
    errno: i32,
    is_once: bool,
}

impl FaultyDisk {
    /// Applies a rule to the node's calls from now on.
    pub fn set(&self, rule: DiskRule, calls: CallFilter) {
        let mut state = self.lock();

        // If a call is held back, this rule is the fault that it waited for. Release the call, so
        // that the rule applies to it.
        state.holds.release();
        state.fault.replace(rule, calls);

        self.reached.send_replace(false);
        self.changed.notify_all();
    }

    /// Lets all calls work normally again.
    pub fn heal(&self) {
        self.set(DiskRule::Done, CallFilter::default());
    }

    /// Returns the number of calls that the current rule has affected.
    pub fn treated(&self) -> u64 {
        self.lock().fault.affected
    }

    /// Returns the number of calls that the last [`DiskRule::Fail`] has affected, even if that rule
    /// has ended.
    pub(crate) fn failed(&self) -> u64 {
        self.lock().fault.failed
    }

    /// Stops failing calls, and leaves a coming power loss in place.
    pub(crate) fn end_error(&self) {
        self.lock().fault.error = None;
    }

    /// Waits until a process hangs in a call, under `DiskRule::Never`.
    pub async fn reached(&self) {
        let mut reached = self.reached.subscribe();
        let _ = reached.wait_for(|reached| *reached).await;
    }

    /// Makes a call hang, fail, wait or pass, in that order of precedence.
    pub(super) fn apply_rule(
        &self,
        mut state: MutexGuard<'_, DiskState>,
        call: FileCall,
    ) -> CallReply {
        let fault = &mut state.fault;
        let is_matched = fault.is_set() && fault.calls.matches(call, &self.data);
        fault.matched += u64::from(is_matched);
        if is_matched && matches!(fault.rule, DiskRule::Never(after) if fault.matched > after) {
            // The power fails at this call.
            fault.affected += 1;
            self.reached.send_replace(true);
            return CallReply::Hang;
        }
        if let Some(error) = fault.fail(call, &self.data) {
            return CallReply::Fail(error);
        }

        if is_matched && let DiskRule::Late(by) = fault.rule {
            fault.affected += 1;
            // A change of the rule, such as the heal, ends the delay early.
            let is_late = |state: &mut DiskState| state.fault.rule == DiskRule::Late(by);
            self.changed.wait_while_for(&mut state, is_late, by);
        }
        CallReply::Continue
    }
}

impl RuleState {
    /// Returns whether any disk fault is in place.
    pub(super) fn is_set(&self) -> bool {
        self.rule != DiskRule::Done
    }

    /// Returns whether the rule makes this call late. `data` is the node's data folder.
    pub(super) fn delays(&self, call: FileCall, data: &Path) -> bool {
        matches!(self.rule, DiskRule::Late(_)) && self.calls.matches(call, data)
    }

    fn replace(&mut self, rule: DiskRule, calls: CallFilter) {
        match rule {
            DiskRule::Fail { error, once } => {
                self.error = Some(CallError {
                    calls: calls.clone(),
                    errno: error,
                    is_once: once,
                });
                self.failed = 0;
            }
            DiskRule::Never(_) => {}
            DiskRule::Done | DiskRule::Late(_) => self.error = None,
        }

        self.rule = rule;
        self.calls = calls;
        self.matched = 0;
        self.affected = 0;
    }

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
}
