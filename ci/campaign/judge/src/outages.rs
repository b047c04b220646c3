//! Judges the *outages* of a run: the times during the load in which clients tried, and no
//! operation took effect. `tribunal_record::uptime` measures them, and `activity` reports the
//! result.
//!
//! A run that was down for long without a fault as its cause is not valid. Its responses were
//! right, but nothing explains why it gave so few. For example, a load of 10 s that was down for 6
//! s is unknown if at least 2 s of the downtime are unexplained.
//!
//! A fault explains an outage that begins with it, until the recovery limit has passed after its
//! heal. If faults come at fixed times and do not wait for a recovery, each explains only 5 s after
//! its heal. An outage that ends 8 s after the heal then has 3 unexplained seconds. These 5 s grow
//! if four election timeouts or the slowest start of a node take longer, or if the user has set a
//! longer `limits.recovery` or `--recovery`. An outage needs no explanation if it is shorter than 1
//! s, or than the usual pauses of a slow load.
//!
//! An outage that exceeds the recovery limit is a violation, which `liveness` reports.

use std::time::Duration;

use tribunal_record::uptime::{LoadUptime, length};
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_report::note::NoteText;
use tribunal_report::run::{ThinKind, ThinNote};
use tribunal_terminal::units::HumanTime;

/// The unexplained downtime from which a run gets a note, or is unknown if it was mostly down.
const UNEXPLAINED_TOTAL_MAX: Duration = Duration::from_secs(2);

/// Returns the reason for an unknown verdict if the cluster served for too short a time, and the
/// faults explain that.
pub fn downtime_failure(uptime: &LoadUptime) -> Option<Failure> {
    // `is_enough` compares the time in which the cluster served with the time that this load needs.
    if uptime.is_enough() || lacks_explanation(uptime) {
        return None;
    }
    Some(FailureKind::LongDowntime.because(describe(uptime).to_string()))
}

/// Returns the reason for an unknown verdict if the cluster was mostly down, and the faults do not
/// explain that. This also applies to a load that was cut short.
pub fn unexplained_failure(uptime: &LoadUptime) -> Option<Failure> {
    if !lacks_explanation(uptime) {
        return None;
    }
    Some(FailureKind::UnexplainedOutage.because(describe(uptime).to_string()))
}

/// Describes a load that was down for longer than it served, or for a reason that is not known.
pub fn note(uptime: &LoadUptime) -> Option<ThinNote> {
    if !is_mostly_down(uptime) && unexplained_total(uptime) < UNEXPLAINED_TOTAL_MAX {
        return None;
    }
    Some(ThinKind::LongDowntime.note(describe(uptime)))
}

fn lacks_explanation(uptime: &LoadUptime) -> bool {
    is_mostly_down(uptime) && unexplained_total(uptime) >= UNEXPLAINED_TOTAL_MAX
}

fn is_mostly_down(uptime: &LoadUptime) -> bool {
    uptime.down() > uptime.load / 2
}

fn unexplained_total(uptime: &LoadUptime) -> Duration {
    uptime.unexplained.iter().map(length).sum()
}

fn describe(uptime: &LoadUptime) -> NoteText {
    let (down, load) = (HumanTime(uptime.down()), HumanTime(uptime.load));
    let mut text = format!("the cluster served nothing for {down} of a load of {load}");
    if uptime.outages.len() > 1 {
        text += &format!(", in {} outages", uptime.outages.len());
    }

    let longest = uptime.unexplained.iter().max_by_key(|span| length(span));
    // Point to the logs if no fault explains the downtime. Otherwise the faults came too often, and
    // `better_recovery` is a value of `--recovery` that would help.
    let cause = match (longest, uptime.better_recovery) {
        (Some(span), _) if unexplained_total(uptime) >= UNEXPLAINED_TOTAL_MAX => format!(
            "no fault explains {} of that; see the nodes' logs from {} to {}",
            HumanTime(unexplained_total(uptime)),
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

#[cfg(test)]
mod tests {
    use tribunal_record::uptime::{OutageCauses, Span};

    use super::*;

    fn spans(seconds: &[(u64, u64)]) -> Vec<Span> {
        let span = |&(from, until)| Duration::from_secs(from)..Duration::from_secs(until);
        seconds.iter().map(span).collect()
    }

    fn uptime(load: u64, outages: &[(u64, u64)], faults: &[(u64, u64)]) -> LoadUptime {
        let causes = OutageCauses {
            faults: spans(faults),
            recovery: Duration::from_secs(5),
            unexplained_min: Duration::from_secs(1),
        };
        let mut uptime = LoadUptime {
            needed: Duration::from_secs(10).min(Duration::from_secs(load) / 2),
            ..LoadUptime::without_outages(Duration::from_secs(load))
        };
        for outage in spans(outages) {
            uptime.add_outage(&outage, &causes);
        }
        uptime
    }

    #[test]
    fn a_load_needs_time_in_which_the_cluster_serves() {
        let kind = |load| downtime_failure(&uptime(load, &[(0, 12)], &[(0, 11)]));
        assert_eq!(kind(20).unwrap().kind, FailureKind::LongDowntime);
        assert!(kind(22).is_none());

        let found = note(&uptime(22, &[(0, 6), (8, 14)], &[(0, 6), (8, 14)]));
        let expected = "the cluster served nothing for 12.0 s of a load of 22.0 s, in 2 outages; \
                        leave more time between faults in the schedule";
        assert_eq!(found.unwrap().text.to_string(), expected);
        assert_eq!(note(&uptime(20, &[(0, 10)], &[(0, 10)])), None);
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
            let failure = unexplained_failure(&uptime(45, &[(2, 32)], faults));
            let expected = (!is_explained).then_some(FailureKind::UnexplainedOutage);
            assert_eq!(failure.map(|it| it.kind), expected, "{faults:?}");
        }

        let text = unexplained_failure(&uptime(45, &[(2, 32)], &[(2, 10)]))
            .unwrap()
            .text;
        let expected =
            "no fault explains 17.0 s of that; see the nodes' logs from 15.0 s to 32.0 s";
        assert!(text.ends_with(expected), "{text}");
    }

    #[test]
    fn a_short_unexplained_outage_of_a_long_load_is_only_a_note() {
        let short = uptime(600, &[(100, 110)], &[]);
        assert!(unexplained_failure(&short).is_none() && note(&short).is_some());
    }
}
