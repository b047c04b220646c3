//! The public ways to start faults: one at a time, or those of a schedule.
//!
//! | starts | returns at once, with a `HeldFault` to end it early | returns when all is over |
//! |---|---|---|
//! | one fault, for its length | `begin` | |
//! | one fault, until its release | `hold` | |
//! | some faults of a schedule | `begin_part` | `run_part` |
//! | a whole schedule | | `run`, `run_within` |
//!
//! A fault may have to wait: for its trigger point or another event, for a node with its role, or
//! for the heal of another fault. So besides its planned time, each fault gets a `LatestStart`,
//! after which it is skipped. That has two limits. The `usual` one keeps a late fault from
//! disturbing the next. The `extended` one is later, and applies if no fault of this kind has had
//! an effect yet, so that the run still tests that kind.
//!
//! The functions here only choose these times, and call `spawn_fault`. That counts the fault's
//! planned time, `at`, from an `origin`.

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
        // Choose the origin so that the fault is due now. `at` itself must not change, because it
        // seeds the fault's random choices, which must be the same in a replay.
        let origin = now.checked_sub(fault.at).unwrap_or(now);
        self.spawn_fault(id, fault, origin, latest)
    }

    /// Begins the faults at these positions, each at its time. `now` is the current time within the
    /// schedule. `window` has the times by which faults that had to wait must be over.
    pub fn begin_part(
        &self,
        schedule: &Schedule,
        part: Range<usize>,
        now: Duration,
        window: FaultWindow,
    ) -> Vec<HeldFault> {
        let origin = Instant::now() - now;
        self.set_seed(schedule.seed);

        let mut begun = Vec::new();
        for (id, fault) in part.clone().zip(&schedule.faults[part]) {
            // A late fault may be shortened to half of its length. With the usual limit, that half
            // must fit before the next fault. With the extended one, it must only fit the window.
            let latest = LatestStart {
                usual: origin + schedule.latest_start(fault, window),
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
        // `may_damage` is meant for the fault `damage`, but has exactly this condition.
        let is_recovered = || self.core.cluster.may_damage();
        self.core.retry(by, is_recovered).await.is_ok()
    }

    /// Like [`Nemesis::begin`], but the fault stays until its release, whatever its `lasts` says.
    pub fn hold(&self, mut fault: ScheduledFault, id: u64) -> HeldFault {
        fault.lasts = HeldFault::ENDLESS;
        if fault.fault == FaultKind::PowerLoss {
            // A power loss normally waits for a sync of its node, and 0 means not to wait. A test
            // that asks for a fault usually sends no request until the fault is in place, so a sync
            // might never come.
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

    /// Like [`Nemesis::run`], but a fault that has to wait can last beyond the schedule's end,
    /// until the end of `window`.
    pub fn run_within<'a>(
        &'a self,
        schedule: &'a Schedule,
        window: FaultWindow,
    ) -> BoxFuture<'a, ()> {
        self.run_part(schedule, 0..schedule.faults.len(), Duration::ZERO, window)
    }

    /// Like [`Nemesis::begin_part`], but returns when every fault is over.
    pub fn run_part<'a>(
        &'a self,
        schedule: &'a Schedule,
        part: Range<usize>,
        now: Duration,
        window: FaultWindow,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            self.begin_part(schedule, part, now, window);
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
