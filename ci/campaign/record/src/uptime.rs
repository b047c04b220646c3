//! Measures for how much of the load the cluster served. A cluster that was down most of the time
//! has hardly been tested, even if the faults are to blame. The run then extends its load. If that
//! does not help, the verdict is unknown.
//!
//! An *outage* is a time in which clients tried and no operation succeeded. A fault *explains* an
//! outage from the fault's beginning until the cluster has had time to recover from it. Say that a
//! fault lasts from second 2 to second 4, and recovery may take 5 seconds. An outage from second 3
//! to second 12 is then explained until second 9. Its *unexplained part*, from 9 to 12, is listed
//! separately, because it may be a bug. Very short outages need no explanation.
//!
//! An outage counts as down time either with its whole length, or not at all:
//!
//! 1. If it has an unexplained part, it counts.
//! 2. Otherwise, if it overlaps a fault, it counts too. The exception is a run that is down under
//!    its faults by design; see `expects_outages`.
//! 3. Any other outage does not count. It is short, like a garbage collection, or it begins while
//!    the cluster recovers from a healed fault.

use std::ops::Range;
use std::time::Duration;

use tribunal_nemesis::{FaultReport, Outcome};
use tribunal_plan::Plan;
use tribunal_terminal::units::Time;

use super::fault_times::fault_window;
use super::meter::LoadMeter;

/// A cluster that has served for this long was tested enough, however long the load is. This is
/// half the length of a default load.
const SERVED_ENOUGH: Duration = Duration::from_secs(10);

/// Most systems elect a leader and serve again within this time.
const RECOVERY_USUAL: Duration = Duration::from_secs(5);

/// No outage, and no rest of one, needs an explanation if it is shorter than this. A garbage
/// collection or a slow sync can cause such a pause.
const HARMLESS_PAUSE: Duration = Duration::from_secs(1);

/// A slow load has longer pauses between successes, which need no explanation either. Such a pause
/// may last `REQUEST_GAPS` times the mean gap between requests, plus `SLOW_OPERATIONS` times the
/// median latency of the slowest kind of operation.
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
    /// The time after its heal for which a fault still explains an outage.
    pub recovery: Duration,
    /// The shortest outage that needs an explanation under this run's load. At least
    /// `HARMLESS_PAUSE`.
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
        // If the load consists only of the user's test commands, a long time without a success is
        // normal. A slow command may have its only result after the heal.
        if plan.load.workload.has_only_tests() {
            return LoadUptime::without_outages(length(&load));
        }

        // The cluster must serve for half of the planned time, or for `SERVED_ENOUGH` if that is
        // less. A user who sets `--time` may want a short run with many faults, so a quarter takes
        // the place of the half.
        let has_fixed_time = !plan.time.can_grow;
        let divisor = if has_fixed_time { 4 } else { 2 };
        let mut planned = plan.time.length.0;
        if plan.load.workload.has_jobs() {
            // A workload that submits jobs to a job queue ends with its last fault, which may be
            // before the planned time.
            planned = planned.min(length(&load));
        }

        let mut uptime = LoadUptime {
            needed: SERVED_ENOUGH.min(planned / divisor),
            better_recovery: better_recovery(plan),
            ..LoadUptime::without_outages(length(&load))
        };

        let causes = OutageCauses::new(plan, meter, faults);
        for outage in meter.outages_in(load) {
            if expects_outages(plan) && causes.unexplained_part(&outage).is_none() {
                continue;
            }
            uptime.add_outage(&outage, &causes);
        }
        uptime
    }

    /// Returns the uptime of a load of this length, with no outage and no required time of service.
    pub fn without_outages(load: Duration) -> LoadUptime {
        LoadUptime {
            load,
            outages: Vec::new(),
            unexplained: Vec::new(),
            needed: Duration::ZERO,
            better_recovery: None,
        }
    }

    /// Records the unexplained part of an outage. Counts the whole outage as down time if it has
    /// such a part, or overlaps a fault.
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
            unexplained_min: HARMLESS_PAUSE.max(usual_gap),
        }
    }

    fn has_fault_during(&self, outage: &Span) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|fault| outage.start <= fault.end && fault.start < outage.end)
    }

    /// Returns the last part of an outage, which no fault explains. `None` if the outage or that
    /// part is too short to matter.
    fn unexplained_part(&self, outage: &Span) -> Option<Span> {
        if length(outage) < self.unexplained_min {
            return None;
        }

        // Several faults in a row can explain one outage. Each extends the explained part until the
        // cluster has had time to recover from it. But if the outage has gone on unexplained for
        // `unexplained_min` before the next fault begins, that fault comes too late to explain it.
        let mut explained_until = outage.start;
        for fault in &self.faults {
            if fault.start >= explained_until.saturating_add(self.unexplained_min) {
                break;
            }
            let recovered = fault.end.saturating_add(self.recovery);
            explained_until = explained_until.max(recovered);
        }

        let rest = explained_until..outage.end;
        // `unexplained_min` has shown that the outage is more than a usual pause of this load. So
        // the lower, fixed limit is enough for its rest.
        if length(&rest) < HARMLESS_PAUSE {
            return None;
        }
        Some(rest)
    }
}

/// Returns whether the run is down for much of its time by design. There are two such runs:
///
/// - A system of several services rightly serves nothing while its only database is away.
/// - In a *paced* run, each fault waits only until the cluster serves again, and then takes it down
///   at once.
fn expects_outages(plan: &Plan) -> bool {
    plan.system.info.is_composed() || plan.is_paced()
}

/// Returns how long after a heal the cluster may still be down because of the fault.
fn time_to_recover(plan: &Plan) -> Duration {
    // A paced run waits for the cluster after each heal, and fails if that takes longer than the
    // recovery limit. So any shorter time is fine.
    if plan.is_paced() {
        return plan.recovery_limit();
    }

    let two_election_timeouts = plan.system.blocked_after();
    let recovery_flag = plan.faults.draw.recovery.unwrap_or_default().0;
    RECOVERY_USUAL
        .max(2 * two_election_timeouts)
        .max(recovery_flag)
        .max(plan.system.promised_recovery())
        .max(plan.faults.slowest_start())
}

/// Returns a longer `--recovery` than the run's, as advice for the user. Only random faults have
/// that flag.
fn better_recovery(plan: &Plan) -> Option<Time> {
    let has_random_faults = plan.faults.is_drawn();
    if !has_random_faults {
        return None;
    }
    let current = plan.faults.draw.recovery.unwrap_or_default().0;
    Some(Time(RECOVERY_USUAL.max(2 * current)))
}

pub fn length(span: &Span) -> Duration {
    span.end.saturating_sub(span.start)
}
