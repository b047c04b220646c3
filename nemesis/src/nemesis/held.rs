//! `HeldFault`: a handle with which a caller waits for a fault, or heals it.
//!
//! Every fault runs in a task of its own, and gets such a handle, even a fault of a schedule. A
//! fault heals when its length is over, or earlier if the caller *releases* it. To keep a fault in
//! place until its release, `Nemesis::hold` and the steps of scenarios set its length to `ENDLESS`.
//!
//! The code of a fault never sees the handle, which is in a task-local variable. The nemesis's
//! shared functions, such as the sleep `until`, watch it for the release, and advance its stage:
//!
//! | stage | begins when |
//! |---|---|
//! | `AwaitingTargets` | the task is spawned; the fault waits for its time, trigger point and nodes |
//! | `Installing` | the fault has its targets (`note_begin`) |
//! | `InPlace` | the fault first sleeps after that (`await_release`) |
//! | `Over` | the task ends, in any stage (`OverGuard`) |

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
    /// The longest time that a caller waits for the stage `InPlace`.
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
        let installations = if is_node_by_node {
            self.core.cluster.nodes().len() as u32
        } else {
            1
        };
        // The fault may wait for its targets until `latest.usual`, its normal deadline to begin.
        // Each installation may then take the longest time limit of the nemesis, `limits.all`.
        let wait_for_targets = latest.usual.saturating_duration_since(Instant::now());
        let held = HeldFault(Arc::new(HoldState {
            stage: watch::Sender::new(Stage::AwaitingTargets),
            is_released: watch::Sender::new(false),
            install_limit: wait_for_targets + self.core.limits.all * installations,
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
    /// The length of a fault that waits for its release: longer than any run, and short enough for
    /// every timer.
    pub const ENDLESS: Duration = Duration::from_secs(365 * 24 * 60 * 60);

    /// The time that an `ENDLESS` fault waits for a target such as `leader` to exist. An election
    /// takes less.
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

    /// Waits until the fault is in place or over, and returns true. If the fault takes too long to
    /// install, returns false, and neither releases it nor waits for its end.
    ///
    /// A caller that holds other faults needs this instead of `await_in_place`, because this fault
    /// may not be able to end until they are healed.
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

/// Waits for the release of this task's fault, or forever if the task runs no fault.
///
/// Every sleep in a fault's task calls this. A fault does not sleep while it is being installed,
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
