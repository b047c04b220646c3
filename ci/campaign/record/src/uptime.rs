//! Measures for how much of the load the cluster served. A cluster that was down most of the time
//! has hardly been tested, even if the faults are to blame. The run then extends its load. If that
//! does not help, the verdict is unknown.
//!
//! An *outage* is a time in which clients tried and no operation succeeded. A fault *explains* an
//! outage from its own beginning until the cluster has had time to recover from it. Unexplained
//! outages are listed separately, because they may be a bug.
//!
//! An outage counts as down time unless it is one of these:
//!
//! - a short one away from any fault, such as a garbage collection;
//! - an explained one, in a run that expects outages under its faults; see `LoadUptime::measure`.

use std::ops::Range;
use std::time::Duration;

use tribunal_nemesis::{FaultReport, Outcome};
use tribunal_plan::Plan;
use tribunal_terminal::units::Time;

use super::fault_times::fault_window;
use super::meter::LoadMeter;

/// The time of service that is enough for any load. It is half of a default load.
const SERVED_ENOUGH: Duration = Duration::from_secs(10);

/// Most systems elect a leader and serve again within this time.
const RECOVERY_USUAL: Duration = Duration::from_secs(5);

/// The shortest outage that needs an explanation. A garbage collection or a slow sync can cause a
/// shorter one.
const UNEXPLAINED_MIN: Duration = Duration::from_secs(1);

/// Slow clients and slow operations also cause outages that need no explanation. Such an outage may
/// last `REQUEST_GAPS` mean gaps between requests, plus `SLOW_OPERATIONS` of the slowest
/// operations.
const REQUEST_GAPS: u32 = 10;
const SLOW_OPERATIONS: u32 = 3;

/// A span of time since the beginning of the history.
pub type Span = Range<Duration>;

/// The length of a load, and the part of it in which the cluster did not serve.
#[derive(Clone, Debug)]
pub struct LoadUptime {
    pub load: Duration,
    /// The lengths of the outages that count as down time.
    pub outages: Vec<Duration>,
    /// The parts of the outages that no fault explains.
    pub unexplained: Vec<Span>,
    /// The least time in which the cluster must serve.
    pub needed: Duration,
    /// A value of `--recovery`, the time between random faults, that would help. `None` if a
    /// schedule sets the times of the faults.
    pub better_recovery: Option<Time>,
}

/// The rule that decides which outages need an explanation, and which have one.
pub struct OutageCauses {
    /// The span of each fault from its beginning until its heal, in the order of their beginnings.
    pub faults: Vec<Span>,
    pub recovery: Duration,
    /// The shortest time that needs an explanation.
    pub unexplained_min: Duration,
}

impl LoadUptime {
    /// Measures a load that has lasted until now.
    pub fn measure(
        plan: &Plan,
        meter: &LoadMeter,
        faults: &[FaultReport],
        load: Span,
    ) -> LoadUptime {
        // The user's test commands take their time, and may have their only result after the heal.
        if plan.load.workload.has_only_tests() {
            return LoadUptime::without_outages(length(&load));
        }

        // The cluster must serve for half of the time, or a quarter if the user set `--time`. That
        // user may want a short run with many faults. `can_grow` is true if there is no `--time`.
        let divisor = if plan.time.can_grow { 2 } else { 4 };
        let mut planned = plan.time.length.0;
        if plan.load.workload.has_jobs() {
            // A workload that submits jobs to a job queue ends with its last fault.
            planned = planned.min(length(&load));
        }

        let mut uptime = LoadUptime {
            needed: SERVED_ENOUGH.min(planned / divisor),
            better_recovery: better_recovery(plan),
            ..LoadUptime::without_outages(length(&load))
        };

        let causes = OutageCauses::new(plan, meter, faults);
        for outage in meter.outages_in(load) {
            // Two sorts of run are down for much of the time by design, so their explained outages
            // do not count. A system of several services rightly serves nothing while its only
            // database is away. In a *paced* run, each fault waits only until the cluster serves
            // again, and then takes it down at once.
            let expects_outages = plan.system.info.is_composed() || plan.is_paced();
            if expects_outages && causes.unexplained_part(&outage).is_none() {
                continue;
            }
            uptime.add_outage(&outage, &causes);
        }
        uptime
    }

    pub fn without_outages(load: Duration) -> LoadUptime {
        LoadUptime {
            load,
            outages: Vec::new(),
            unexplained: Vec::new(),
            needed: Duration::ZERO,
            better_recovery: None,
        }
    }

    pub fn add_outage(&mut self, outage: &Span, causes: &OutageCauses) {
        let unexplained = causes.unexplained_part(outage);
        if causes.has_fault_during(outage) || unexplained.is_some() {
            self.outages.push(length(outage));
        }
        self.unexplained.extend(unexplained);
    }

    pub fn is_enough(&self) -> bool {
        self.load.saturating_sub(self.down()) >= self.needed
    }

    pub fn down(&self) -> Duration {
        self.outages.iter().sum()
    }
}

impl OutageCauses {
    fn new(plan: &Plan, meter: &LoadMeter, faults: &[FaultReport]) -> OutageCauses {
        let injected = faults.iter().filter(|it| it.outcome != Outcome::Skipped);
        let mut faults: Vec<Span> = injected.map(fault_window).collect();
        // A scenario's commands and nodes that start late may also stop the service.
        faults.extend(meter.interventions.iter().cloned());
        faults.sort_by_key(|span| span.start);

        // The cap of an hour keeps a rate near zero from overflowing the `Duration`.
        let between_requests = Duration::from_secs_f64(plan.load.rate.recip().min(3600.0));
        let usual_gap = REQUEST_GAPS * between_requests + SLOW_OPERATIONS * meter.usual_latency();
        OutageCauses {
            faults,
            recovery: time_to_recover(plan),
            unexplained_min: UNEXPLAINED_MIN.max(usual_gap),
        }
    }

    fn has_fault_during(&self, outage: &Span) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|fault| outage.start <= fault.end && fault.start < outage.end)
    }

    /// Returns the end of an outage that no fault explains, if that part is long enough to matter.
    fn unexplained_part(&self, outage: &Span) -> Option<Span> {
        if length(outage) < self.unexplained_min {
            return None;
        }

        // Follow the chain of faults from the start of the outage. Each explains it until the
        // cluster has had time to recover. A fault that begins well after the explained part breaks
        // the chain.
        let mut explained_until = outage.start;
        for fault in &self.faults {
            if fault.start >= explained_until.saturating_add(self.unexplained_min) {
                break;
            }
            let recovered = fault.end.saturating_add(self.recovery);
            explained_until = explained_until.max(recovered);
        }

        let rest = explained_until..outage.end;
        // The whole outage had to exceed the usual gaps of this load. Its rest only has to reach
        // the fixed minimum.
        if length(&rest) < UNEXPLAINED_MIN {
            return None;
        }
        Some(rest)
    }
}

/// Returns how long after a heal the cluster may still be down because of the fault.
fn time_to_recover(plan: &Plan) -> Duration {
    // A paced run waits for the cluster after each heal, and fails if that takes longer than the
    // recovery limit. So any shorter time is fine.
    if plan.is_paced() {
        return plan.recovery_limit();
    }

    // Take the longest of: the usual time, four election timeouts (`blocked_after` is two),
    // `--recovery`, the system's promise, and the start of its slowest service.
    RECOVERY_USUAL
        .max(2 * plan.system.blocked_after())
        .max(plan.faults.draw.recovery.unwrap_or_default().0)
        .max(plan.system.promised_recovery())
        .max(plan.faults.slowest_start())
}

/// Returns a longer `--recovery` than the run's, as advice for the user. Only random faults have
/// that flag.
fn better_recovery(plan: &Plan) -> Option<Time> {
    if !plan.faults.is_drawn() {
        return None;
    }
    let current = plan.faults.draw.recovery.unwrap_or_default().0;
    Some(Time(RECOVERY_USUAL.max(2 * current)))
}

pub fn length(span: &Span) -> Duration {
    span.end.saturating_sub(span.start)
}
