//! The time in which the cluster served during the load, and whether faults explain the rest.
//!
//! A fault explains an outage from its beginning until the cluster has had time to recover from it.
//! A run that was down for long without such a cause is not valid: its answers were right, but
//! nobody knows why it gave so few.

use std::ops::Range;
use std::time::Duration;

use tribunal_nemesis::{FaultReport, Outcome};

use crate::campaign::Campaign;
use crate::campaign::cluster::run_state::RunState;
use crate::campaign::meter::fault_window;
use crate::report::failure::{Failure, FailureKind};
use crate::report::note::NoteText;
use crate::report::run::{ThinKind, ThinNote};
use crate::terminal::units::{HumanTime, Time};

/// A load in which the cluster serves this long is never too thin. It is half of a default load.
const SERVED_ENOUGH: Duration = Duration::from_secs(10);

/// Most systems elect a leader and serve again within this time.
const RECOVERY_USUAL: Duration = Duration::from_secs(5);

/// A shorter outage needs no explanation: a collection of garbage or a slow sync takes as long.
const UNEXPLAINED_MIN: Duration = Duration::from_secs(1);

/// Nor does one that slow clients or slow operations can cause: this many of the mean gaps between
/// two requests, and then this many of the slowest operations in a row.
const REQUEST_GAPS: u32 = 10;
const SLOW_OPERATIONS: u32 = 3;

/// A load that was down for most of its time is unknown from this much unexplained time on.
const UNEXPLAINED_TOTAL_MAX: Duration = Duration::from_secs(2);

/// Any load is unknown after a single unexplained time of this length, which is the limit for a
/// recovery after the heal.
const UNEXPLAINED_SINGLE_MAX: Duration = Duration::from_secs(30);

/// A span of time since the beginning of the history.
type Span = Range<Duration>;

/// The length of a load, and the part of it in which the cluster did not serve.
#[derive(Clone, Debug)]
pub struct LoadUptime {
    load: Duration,
    /// The lengths of the outages that met a fault, or that lack an explanation.
    outages: Vec<Duration>,
    /// The parts of these that no fault explains.
    unexplained: Vec<Span>,
    /// The least time in which the cluster must serve.
    needed: Duration,
    /// The `--recovery` that would help. `None` if a schedule sets the times of the faults.
    better_recovery: Option<Time>,
}

/// The rule that tells which outages need an explanation, and which have one.
struct OutageCauses {
    /// From the beginning of each fault until its heal, in the order of their beginnings.
    faults: Vec<Span>,
    recovery: Duration,
    /// The shortest time that needs an explanation.
    unexplained_min: Duration,
}

impl LoadUptime {
    /// Measures a load that has lasted for `load` until now.
    pub fn measure(
        campaign: &Campaign,
        run: &RunState,
        faults: &[FaultReport],
        load: Duration,
    ) -> LoadUptime {
        // A test takes its time, and may have its only result after the heal.
        if run.entry.has_only_tests() {
            return LoadUptime::without_outages(load);
        }

        // Whoever sets the time may want a short run with many faults.
        let divisor = if campaign.may_take_longer { 2 } else { 4 };
        let mut uptime = LoadUptime {
            needed: SERVED_ENOUGH.min(campaign.time.0 / divisor),
            better_recovery: better_recovery(campaign),
            ..LoadUptime::without_outages(load)
        };

        let now = run.recorder.started().elapsed();
        let causes = OutageCauses::new(campaign, run, faults);
        for outage in run.meter().outages_in(now.saturating_sub(load)..now) {
            uptime.add_outage(&outage, &causes);
        }
        uptime
    }

    fn without_outages(load: Duration) -> LoadUptime {
        LoadUptime {
            load,
            outages: Vec::new(),
            unexplained: Vec::new(),
            needed: Duration::ZERO,
            better_recovery: None,
        }
    }

    fn add_outage(&mut self, outage: &Span, causes: &OutageCauses) {
        let unexplained = causes.unexplained_part(outage);
        if causes.has_fault_during(outage) || unexplained.is_some() {
            self.outages.push(length(outage));
        }
        self.unexplained.extend(unexplained);
    }

    pub fn is_enough(&self) -> bool {
        self.load.saturating_sub(self.down()) >= self.needed
    }

    /// The reason for an unknown verdict if the cluster served for too short a time, and the faults
    /// explain that.
    pub fn downtime_failure(&self) -> Option<Failure> {
        if self.is_enough() || self.lacks_explanation() {
            return None;
        }
        Some(FailureKind::LongDowntime.because(self.describe().to_string()))
    }

    /// The reason for an unknown verdict if they do not. It also holds for a load that was cut short.
    pub fn unexplained_failure(&self) -> Option<Failure> {
        if !self.lacks_explanation() {
            return None;
        }
        Some(FailureKind::UnexplainedOutage.because(self.describe().to_string()))
    }

    /// Describes a load that was down for longer than it served, or for a reason that is not known.
    pub fn note(&self) -> Option<ThinNote> {
        if !self.is_mostly_down() && self.unexplained_total() < UNEXPLAINED_TOTAL_MAX {
            return None;
        }
        Some(ThinKind::LongDowntime.note(self.describe()))
    }

    fn lacks_explanation(&self) -> bool {
        let mut lengths = self.unexplained.iter().map(length);
        lengths.any(|time| time >= UNEXPLAINED_SINGLE_MAX)
            || self.is_mostly_down() && self.unexplained_total() >= UNEXPLAINED_TOTAL_MAX
    }

    fn is_mostly_down(&self) -> bool {
        self.down() > self.load / 2
    }

    fn down(&self) -> Duration {
        self.outages.iter().sum()
    }

    fn unexplained_total(&self) -> Duration {
        self.unexplained.iter().map(length).sum()
    }

    fn describe(&self) -> NoteText {
        let (down, load) = (HumanTime(self.down()), HumanTime(self.load));
        let mut text = format!("the cluster served nothing for {down} of a load of {load}");
        if self.outages.len() > 1 {
            text += &format!(", in {} outages", self.outages.len());
        }

        let longest = self.unexplained.iter().max_by_key(|span| length(span));
        let cause = match (longest, self.better_recovery) {
            (Some(span), _) if self.unexplained_total() >= UNEXPLAINED_TOTAL_MAX => format!(
                "no fault explains {} of that; see the nodes' logs from {} to {}",
                HumanTime(self.unexplained_total()),
                HumanTime(span.start),
                HumanTime(span.end)
            ),
            (_, Some(recovery)) => {
                format!("leave more time between faults, as `--recovery {recovery}` does")
            }
            (_, None) => "leave more time between faults in the schedule".to_owned(),
        };
        NoteText::with_advice(text, cause)
    }
}

impl OutageCauses {
    fn new(campaign: &Campaign, run: &RunState, faults: &[FaultReport]) -> OutageCauses {
        let injected = faults.iter().filter(|it| it.outcome != Outcome::Skipped);
        let mut faults: Vec<Span> = injected.map(fault_window).collect();
        faults.sort_by_key(|span| span.start);

        let between_requests = Duration::from_secs_f64(campaign.rate.recip().min(3600.0));
        let usual_gap =
            REQUEST_GAPS * between_requests + SLOW_OPERATIONS * run.meter().usual_latency();
        OutageCauses {
            faults,
            recovery: time_to_recover(campaign),
            unexplained_min: UNEXPLAINED_MIN.max(usual_gap),
        }
    }

    fn has_fault_during(&self, outage: &Span) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|fault| outage.start <= fault.end && fault.start < outage.end)
    }

    fn unexplained_part(&self, outage: &Span) -> Option<Span> {
        if length(outage) < self.unexplained_min {
            return None;
        }

        // A fault explains nothing that began well before it, or that outlasts its aftermath.
        let mut explained_until = outage.start;
        for fault in &self.faults {
            if fault.start >= explained_until.saturating_add(self.unexplained_min) {
                break;
            }
            let recovered = fault.end.saturating_add(self.recovery);
            explained_until = explained_until.max(recovered);
        }

        let rest = explained_until..outage.end;
        if length(&rest) < UNEXPLAINED_MIN {
            return None;
        }
        Some(rest)
    }
}

/// How long after a heal the cluster may still be down because of the fault.
fn time_to_recover(campaign: &Campaign) -> Duration {
    let between_faults = campaign.draw.recovery.unwrap_or_default().0;
    let manifest = campaign.info.manifest();
    let promised = manifest.and_then(|it| it.says.limits.recovery);

    RECOVERY_USUAL
        .max(2 * campaign.blocked_after())
        .max(between_faults)
        .max(promised.map_or(Duration::ZERO, |it| it.0))
}

/// A time to recover that is longer than the campaign's.
fn better_recovery(campaign: &Campaign) -> Option<Time> {
    if campaign.schedule.is_some() {
        return None;
    }
    let current = campaign.draw.recovery.unwrap_or_default().0;
    Some(Time(RECOVERY_USUAL.max(2 * current)))
}

fn length(span: &Span) -> Duration {
    span.end.saturating_sub(span.start)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spans(seconds: &[(u64, u64)]) -> Vec<Span> {
        let span = |&(from, until)| Duration::from_secs(from)..Duration::from_secs(until);
        seconds.iter().map(span).collect()
    }

    fn uptime(load: u64, outages: &[(u64, u64)], faults: &[(u64, u64)]) -> LoadUptime {
        let causes = OutageCauses {
            faults: spans(faults),
            recovery: RECOVERY_USUAL,
            unexplained_min: UNEXPLAINED_MIN,
        };
        let mut uptime = LoadUptime {
            needed: SERVED_ENOUGH.min(Duration::from_secs(load) / 2),
            ..LoadUptime::without_outages(Duration::from_secs(load))
        };
        for outage in spans(outages) {
            uptime.add_outage(&outage, &causes);
        }
        uptime
    }

    #[test]
    fn a_load_needs_time_in_which_the_cluster_serves() {
        let kind = |load| uptime(load, &[(0, 12)], &[(0, 11)]).downtime_failure();
        assert_eq!(kind(20).unwrap().kind, FailureKind::LongDowntime);
        assert!(kind(22).is_none());

        let note = uptime(22, &[(0, 6), (8, 14)], &[(0, 6), (8, 14)]).note();
        let expected = "the cluster served nothing for 12.0 s of a load of 22.0 s, in 2 outages; \
                        leave more time between faults in the schedule";
        assert_eq!(note.unwrap().text.to_string(), expected);
        assert_eq!(uptime(20, &[(0, 10)], &[(0, 10)]).note(), None);
    }

    #[test]
    fn a_fault_explains_an_outage_from_its_beginning_until_the_recovery() {
        for (faults, is_explained) in [
            (&[][..], false),
            (&[(2, 30)], true),
            (&[(2, 10), (14, 28)], true),
            // The outage was there before the faults.
            (&[(4, 10), (14, 28)], false),
            // It was still there long after one, and the next one changed nothing.
            (&[(2, 10)], false),
            (&[(2, 10), (20, 30)], false),
        ] {
            let failure = uptime(45, &[(2, 32)], faults).unexplained_failure();
            let expected = (!is_explained).then_some(FailureKind::UnexplainedOutage);
            assert_eq!(failure.map(|it| it.kind), expected, "{faults:?}");
        }

        let text = uptime(45, &[(2, 32)], &[(2, 10)])
            .unexplained_failure()
            .unwrap()
            .text;
        let expected =
            "no fault explains 17.0 s of that; see the nodes' logs from 15.0 s to 32.0 s";
        assert!(text.ends_with(expected), "{text}");
    }

    #[test]
    fn a_short_unexplained_outage_of_a_long_load_is_only_a_note() {
        let short = uptime(600, &[(100, 110)], &[]);
        assert!(short.unexplained_failure().is_none() && short.note().is_some());
        assert!(
            uptime(600, &[(100, 130)], &[])
                .unexplained_failure()
                .is_some()
        );
    }
}
