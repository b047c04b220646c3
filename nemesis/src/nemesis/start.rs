//! The public ways to start faults: one at a time, or those of a schedule.
//!
//! A fault may have to wait: for its trigger point or another event (`after`), for a node with its
//! role, or for the heal of another fault. So besides its planned time, each fault gets a
//! `LatestStart`, after which it is skipped. That has a `usual` limit, and an `extended` one for a
//! kind of fault that has had no effect in the run yet. The functions here only choose these times,
//! and call `spawn_fault`.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::{HeldFault, LatestStart, Nemesis, POLL_INTERVAL};
use crate::cluster::BoxFuture;
use crate::inject::RetryUntil;
use crate::schedule::{FaultWindow, LastFault, Schedule, ScheduledFault};
use crate::vocabulary::FaultKind;

impl Nemesis {
    /// Begins a fault now, whatever its `at` says. The fault ends after its length, or when it is
    /// released. It waits for its event and its targets for at most `wait`. `id` must differ from
    /// the ids of all earlier faults.
    pub fn begin(&self, fault: ScheduledFault, id: u64, wait: Duration) -> HeldFault {
        let now = Instant::now();
        let latest = LatestStart {
            usual: now + wait,
            extended: now + wait,
        };
        // Move the origin instead of changing `at`, which seeds the fault's random choices and must
        // be the same in a replay.
        let origin = now.checked_sub(fault.at).unwrap_or(now);
        self.spawn_fault(id, fault, origin, latest)
    }

    /// Begins the faults at these positions, each at its time. `now` is the current time within the
    /// schedule. `window` has the times by which faults that had to wait must be over.
    pub fn begin_part(
        &self,
        plan: &Schedule,
        part: Range<usize>,
        now: Duration,
        window: FaultWindow,
    ) -> Vec<HeldFault> {
        let origin = Instant::now() - now;
        self.set_seed(plan.seed);

        let mut begun = Vec::new();
        for (id, fault) in part.clone().zip(&plan.faults[part]) {
            // A fault that begins late is shortened to half of its length. Usually that half must
            // fit before the next fault. With the extended limit, it must only fit into the window.
            let latest = LatestStart {
                usual: origin + plan.latest_start(fault, window),
                extended: origin + window.end.saturating_sub(fault.lasts / 2),
            };
            begun.push(self.spawn_fault(id as u64, fault.clone(), origin, latest));
        }
        begun
    }

    /// Allows faults again after [`Nemesis::heal_all`]. Returns whether every node is up and all
    /// damage is repaired.
    pub async fn resume(&self) -> bool {
        self.core.stop.send_replace(false);
        let by = RetryUntil::Heal(Instant::now() + self.core.limits.ready);
        // `may_damage` checks just this: every node is up, and earlier damage is repaired.
        let is_whole = || self.core.cluster.may_damage();
        self.core.retry(by, is_whole).await.is_ok()
    }

    /// Like [`Nemesis::begin`], but the fault stays until its release, whatever its `lasts` says.
    pub fn hold(&self, mut fault: ScheduledFault, id: u64) -> HeldFault {
        fault.lasts = HeldFault::ENDLESS;
        if fault.fault == FaultKind::PowerLoss {
            // Sync 0 cuts the power at once. A test that asks for a fault usually sends the system
            // no request until the fault is in place, so a real sync might never come.
            fault.sync = Some(0);
        }
        self.begin(fault, id, HeldFault::TARGET_TIMEOUT)
    }

    /// Runs a schedule, whose times count from now, and returns when every fault is over. Call this
    /// only once.
    ///
    /// The faults continue if the returned future is dropped. Only [`Nemesis::heal_all`] ends them
    /// early.
    pub fn run<'a>(&'a self, schedule: &'a Schedule) -> BoxFuture<'a, ()> {
        let end = schedule.end();
        // A window has one limit for faults such as `transfer`, which only ask the cluster for a
        // change (`end`), and one for all others (`quiet`). Here both are the schedule's end.
        self.run_within(schedule, FaultWindow { quiet: end, end })
    }

    /// Like [`Nemesis::run`], but a fault that has to wait for a leader can start late.
    pub fn run_within<'a>(&'a self, plan: &'a Schedule, window: FaultWindow) -> BoxFuture<'a, ()> {
        self.run_part(plan, 0..plan.faults.len(), Duration::ZERO, window)
    }

    /// Like [`Nemesis::begin_part`], but returns when every fault is over.
    pub fn run_part<'a>(
        &'a self,
        plan: &'a Schedule,
        part: Range<usize>,
        now: Duration,
        window: FaultWindow,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.begin_part(plan, part, now, window);
            self.await_idle().await;
        })
    }

    /// Like [`Nemesis::begin`], but returns when every fault is over.
    #[doc(hidden)] // only for programs of earlier releases
    pub fn run_added(&self, fault: ScheduledFault, id: u64) -> BoxFuture<'_, ()> {
        let wait = fault.lasts;
        self.begin(fault, id, wait);
        self.await_idle()
    }

    /// Holds a schedule's last fault, and returns whether it took effect. That fault takes a
    /// minority away to check that the other nodes still serve, so it comes after
    /// [`Nemesis::heal_all`].
    pub fn strike_last<'a>(&'a self, last: &'a LastFault, id: u64) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            if !self.resume().await {
                return false;
            }
            let held = self.hold(last.scheduled(), id);
            let has_effect = || self.report(id).is_some_and(|it| it.effective);
            while !has_effect() && !held.is_over() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            has_effect()
        })
    }
}
