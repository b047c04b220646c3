//! Faults that stay in place until their caller releases them, however long that takes.
//!
//! Such a fault runs like any other, with a length that never ends. Every wait of its task also
//! watches for the release, so no kind of fault needs to know about it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::{LatestStart, Nemesis};
use crate::inject::within;
use crate::schedule::ScheduledFault;
use crate::vocabulary::FaultKind;

tokio::task_local! {
    /// The fault that this task runs.
    static CURRENT: HeldFault;
}

/// A handle to a fault that has been started. Clones share the same fault.
#[derive(Clone, Debug)]
pub struct HeldFault(Arc<HoldState>);

#[derive(Debug)]
struct HoldState {
    stage: watch::Sender<Stage>,
    is_released: watch::Sender<bool>,
    install_limit: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    AwaitingTargets,
    Installing,
    InPlace,
    Over,
}

/// Ends the waits for a fault when it is dropped, even in a panic.
struct OverGuard(HeldFault);

impl Nemesis {
    /// Runs a fault in a task of its own. The fault's `at` counts from `origin`. `latest` says
    /// until when it may still begin if it has to wait.
    pub(super) fn spawn_fault(
        &self,
        id: u64,
        fault: ScheduledFault,
        origin: Instant,
        latest: LatestStart,
    ) -> HeldFault {
        // A fault that goes node by node gets the time limit once for each node.
        let is_node_by_node = fault.targets.is_rolling() || fault.fault == FaultKind::Upgrade;
        let steps = if is_node_by_node {
            self.core.cluster.nodes().len() as u32
        } else {
            1
        };
        // The installation may take the wait for the targets, plus the longest time limit of the
        // nemesis, `limits.all`.
        let wait = latest.usual.saturating_duration_since(Instant::now());
        let held = HeldFault(Arc::new(HoldState {
            stage: watch::Sender::new(Stage::AwaitingTargets),
            is_released: watch::Sender::new(false),
            install_limit: wait + self.core.limits.all * steps,
        }));

        let task = self.fault_task(id, fault, origin, latest);

        let guard = OverGuard(held.clone());
        tokio::spawn(CURRENT.scope(held.clone(), async move {
            task.await;
            drop(guard);
        }));
        held
    }
}

impl HeldFault {
    /// The length of a fault that waits for its release: longer than any run, and short enough for every
    /// timer.
    pub const ENDLESS: Duration = Duration::from_secs(365 * 24 * 60 * 60);

    /// The time that a held fault waits for a node with its role. An election takes less.
    pub const TARGET_TIMEOUT: Duration = Duration::from_secs(10);

    /// Waits until the fault is in place or over. It is over if it was skipped, or if it ends by
    /// itself, as a transfer of leadership does. A fault that takes too long to install is
    /// released.
    pub async fn await_in_place(&self) {
        if !self.is_in_place_in_time().await {
            self.release();
            self.await_end().await;
        }
    }

    /// Like `await_in_place`, but only returns false if the fault takes too long to install. This
    /// is for a caller that holds other faults, because this fault may not be able to end until
    /// they are healed.
    pub async fn is_in_place_in_time(&self) -> bool {
        let in_place = self.await_stage(Stage::InPlace);
        within(self.0.install_limit, in_place).await.is_some()
    }

    /// Lets the heal begin.
    pub fn release(&self) {
        self.0.is_released.send_replace(true);
    }

    /// Waits until the fault is over, and its report is complete.
    pub async fn await_end(&self) {
        self.await_stage(Stage::Over).await;
    }

    /// Returns whether [`HeldFault::await_end`] would return at once.
    pub fn is_over(&self) -> bool {
        *self.0.stage.borrow() == Stage::Over
    }

    async fn await_stage(&self, wanted: Stage) {
        let mut stage = self.0.stage.subscribe();
        // The sender lives as long as `self`.
        let _ = stage.wait_for(|stage| *stage >= wanted).await;
    }

    fn advance(&self, from: Stage, to: Stage) {
        self.0.stage.send_if_modified(|stage| {
            let is_next = *stage == from;
            if is_next {
                *stage = to;
            }
            is_next
        });
    }
}

impl Drop for OverGuard {
    fn drop(&mut self) {
        self.0.0.stage.send_replace(Stage::Over);
    }
}

fn current() -> Option<HeldFault> {
    CURRENT.try_with(HeldFault::clone).ok()
}

pub(super) fn is_released() -> bool {
    current().is_some_and(|held| *held.0.is_released.borrow())
}

/// Records that the fault of this task has its targets, and is about to be installed.
pub(crate) fn note_begin() {
    if let Some(held) = current() {
        held.advance(Stage::AwaitingTargets, Stage::Installing);
    }
}

/// Waits for the release of this task's fault, or forever if it is not held.
///
/// Every pause in a fault's task calls this. A fault does not pause while it is being installed,
/// only afterwards, to await its effect or its heal. So the first call after its beginning marks it
/// as in place.
pub(super) async fn await_release() {
    let Some(held) = current() else {
        return std::future::pending().await;
    };
    held.advance(Stage::Installing, Stage::InPlace);

    let mut is_released = held.0.is_released.subscribe();
    // The sender lives as long as `held`.
    let _ = is_released.wait_for(|is_released| *is_released).await;
}
