//! Finds the round that probably caused a violation. The report names that round, and `replay`
//! tries it first. The caller takes two steps, with the run's record, its `Course`:
//!
//! 1. `fit_to_rounds` narrows the *trail*, the period in which the cause is sought. If a key was
//!    read back right after round 4, and is wrong in round 7, only the rounds 5 to 7 remain.
//! 2. The caller ranks the faults in the trail, by how likely each is the cause. From those
//!    *leads*, `find_failed_round` picks one round, and lists further suspects.
//!
//! The ranking is no proof. If several rounds remain, the report calls its choice a guess.

use std::time::Duration;

use tribunal_histories::Value;
use tribunal_nemesis::FaultReport;
use tribunal_record::course::Course;
use tribunal_record::fault_times::fault_before;
use tribunal_report::circumstances::Circumstances;
use tribunal_report::rounds::{FailedRound, RoundReport};
use tribunal_report::trail::{TimedFault, Trail};

use super::circumstances;

/// The number of top-ranked faults whose rounds are suspects. Further faults have usually only been
/// close in time.
const LIKELY_FAULTS: usize = 3;

/// Narrows a trail to the time since the system was last seen to be right. `keys` are the keys that
/// were wrong, if the violation has any. If the trail then has no fault, it is widened instead, to
/// the start of the violation's round.
pub fn fit_to_rounds(
    trail: &mut Trail,
    keys: Option<&[Value]>,
    course: &Course,
    faults: &[TimedFault],
) {
    let wrong_at = Duration::from_nanos(trail.wrong_from());
    // A lapse is a kind of operation that failed for longer than the recovery limit. It has no
    // keys, so go back to the last recovery.
    let last_right_at = match keys {
        // Take the earliest time over all keys. `None` sorts first, so a key that was never read
        // back leaves the trail as it is.
        Some(keys) => keys
            .iter()
            .map(|it| last_read_back(it, wrong_at, course))
            .min()
            .flatten(),
        None if course.lapse().is_some() && course.last_recovery <= wrong_at => {
            Some(course.last_recovery)
        }
        None => None,
    };
    if let Some(at) = last_right_at {
        trail.clear_until(at.as_nanos() as u64);
    }

    let mut round_starts = course
        .rounds
        .iter()
        .map(|it| Duration::from_millis(it.from_ms));
    if let Some(round_start) = round_starts.rfind(|it| *it <= wrong_at)
        && trail.rank(faults.to_vec()).is_empty()
    {
        // No fault is left. `clear_until` sets the time before which faults are ruled out, so 0
        // lets them all count again. It never moves the trail's window back, so do that here.
        trail.clear_until(0);
        trail.window.start = trail.window.start.min(round_start.as_nanos() as u64);
    }
}

/// Returns the start of the last check between rounds that read this key back, and ended by
/// `before`.
fn last_read_back(key: &Value, before: Duration, course: &Course) -> Option<Duration> {
    let last = course
        .read_backs
        .iter()
        .rfind(|it| it.time.end <= before && it.keys.contains(key));
    Some(last?.time.start)
}

/// Returns the round to blame, with the other suspects. `None` if the violation has no time, or
/// came before the first round. `leads` has the period around the violation, and the faults in it,
/// ranked. `is_in_history` is true if the violation is a wrong response, rather than an outage or a
/// crash. That period then begins with the first operation of its counterexample.
pub fn find_failed_round(
    course: &Course,
    leads: Option<&Circumstances>,
    is_in_history: bool,
) -> Option<FailedRound> {
    let rounds = &course.rounds;
    let round_at = |ms: u64| rounds.iter().rposition(|it| it.from_ms <= ms);
    let round_of = |id: u64| rounds.iter().position(|it| it.faults.contains(&id));

    // The time of the violation is the earlier of these two:
    //
    // - The time at which its evidence was complete.
    // - The beginning of a *breakdown*: the system did not work after a round. Later phases only
    //   confirm that.
    //
    // Without either, take the time at which a check during the load first saw any violation.
    let proven_ms = leads.map(|it| it.until_ms.max(0) as u64);
    let first_seen_ms = course.violation_seen.map(|at| at.as_millis() as u64);
    let earliest_ms = [proven_ms, final_breakdown_ms(course)]
        .into_iter()
        .flatten()
        .min();
    let at_ms = earliest_ms.or(first_seen_ms)?;

    // The evidence spans the rounds from `first` to `last`.
    let last = round_at(at_ms)?;
    let from_ms = leads.map_or(at_ms, |it| it.from_ms.max(0) as u64);
    let first = rounds
        .partition_point(|it| it.until_ms <= from_ms)
        .min(last);

    // Among those, prefer the round of the likeliest fault.
    let faults = leads.iter().flat_map(|it| &it.faults).take(LIKELY_FAULTS);
    let rounds_of_faults = faults.filter_map(|fault| round_of(fault.id?));
    let likeliest = rounds_of_faults
        .clone()
        .find(|it| (first..=last).contains(it))
        .unwrap_or(last);

    // Add further suspects.
    let others = [
        // The first violation that was seen may be a milder one, which led to this one.
        first_seen_ms.and_then(round_at),
        Some(last),
        // A round may reveal the damage of the round before it.
        likeliest.checked_sub(1),
    ];
    let mut suspects = vec![likeliest];
    for round in others.into_iter().flatten().chain(rounds_of_faults) {
        if !suspects.contains(&round) {
            suspects.push(round);
        }
    }

    let mut failed = FailedRound::at(at_ms, suspects, rounds)?;
    if is_in_history {
        failed.spans = Some(last - first + 1);
    }

    // List the reasons why the choice is only a guess.
    let mut doubts = Vec::new();
    if let Some(fault) = fault_after_round(course, &rounds[last], at_ms) {
        let fault = circumstances::describe(fault);
        doubts.push(format!(
            "the violation showed after {fault}, which is part of no round"
        ));
    } else if likeliest != last {
        doubts.push(format!("the violation showed in {}", rounds[last].label()));
    }
    if is_in_history && first < last {
        let (from, until) = (rounds[first].label(), rounds[last].label());
        let count = last - first + 1;
        doubts.push(format!(
            "the evidence spans {count} rounds, from {from} to {until}"
        ));
    }
    failed.add_doubts(&doubts);
    Some(failed)
}

/// Returns the beginning of a breakdown that no round has followed. Most breakdowns end the load.
/// The exception is a missed failover, and a violation in a later round may have nothing to do with
/// it.
fn final_breakdown_ms(course: &Course) -> Option<u64> {
    let began_ms = course.breakdown.as_ref()?.time.start.as_millis() as u64;
    if course.rounds.last()?.from_ms > began_ms {
        return None;
    }
    Some(began_ms)
}

/// Returns the last fault between a round and this time. A run may add `minority-down`, which keeps
/// a few nodes broken, to a campaign file's scripts. That fault has no round.
fn fault_after_round<'a>(
    course: &'a Course,
    round: &RoundReport,
    until_ms: u64,
) -> Option<&'a FaultReport> {
    let fault = fault_before(&course.faults, Duration::from_millis(until_ms))?;
    // `round.faults` is the range of the ids of the round's own faults.
    let is_after_round = fault.id >= round.faults.end;
    is_after_round.then_some(fault)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use tribunal_record::course::{Breakdown, Symptom};
    use tribunal_record::testing;

    use super::*;

    fn find(
        time_ms: std::ops::Range<u64>,
        faults: &[u64],
        seen_ms: Option<u64>,
    ) -> Option<FailedRound> {
        let course = Course {
            violation_seen: seen_ms.map(Duration::from_millis),
            ..three_rounds()
        };
        find_in(&course, time_ms, faults)
    }

    /// Returns rounds that begin at 1 s, 2 s and 3 s, with one fault each.
    fn three_rounds() -> Course {
        let mut course = Course::default();
        for round in 1..=3 {
            let ms = 1000 * round;
            let played = json!({
                "scenario": "mine", "round": round, "from_ms": ms, "until_ms": ms + 900,
                "faults": {"start": round - 1, "end": round},
                "steps": [{"says": "kill n1", "from_ms": ms}, {"says": "heal", "from_ms": ms + 500}],
            });
            course.rounds.push(from_value(played).unwrap());
        }
        course
    }

    fn find_in(
        course: &Course,
        time_ms: std::ops::Range<u64>,
        faults: &[u64],
    ) -> Option<FailedRound> {
        let faults = Vec::from_iter(faults.iter().map(|id| json!({ "id": id })));
        let leads = from_value(
            json!({ "from_ms": time_ms.start, "until_ms": time_ms.end, "faults": faults }),
        )
        .unwrap();
        find_failed_round(course, Some(&leads), true)
    }

    #[test]
    fn the_round_of_the_evidence_comes_before_a_likelier_fault_and_any_milder_violation() {
        assert_eq!(
            find(2950..3100, &[1, 2], Some(1600)).unwrap().suspects,
            [2, 0, 1]
        );
    }

    #[test]
    fn the_round_of_the_likeliest_fault_comes_before_that_of_the_wrong_response() {
        let late = find(2100..3100, &[1, 2], None).unwrap();
        assert_eq!(
            late.says,
            "scenario mine, round 2, after step 2 (`heal`); this is a guess: the violation showed in mine #3, \
             and the evidence spans 2 rounds, from mine #2 to mine #3"
        );
        assert_eq!(late.suspects, [1, 2, 0]);
        assert!(late.is_guess);

        let prompt = find(3000..3100, &[], None).unwrap();
        assert_eq!(prompt.says, "scenario mine, round 3, step 1 (`kill n1`)");
        assert_eq!(find(0..900, &[], None), None);
    }

    #[test]
    fn a_missed_failover_is_not_blamed_for_the_violation_of_a_later_round() {
        let missed_at = |ms| Course {
            breakdown: Some(Breakdown {
                after: None,
                symptom: Symptom::NoFailover,
                time: Duration::from_millis(ms)..Duration::from_millis(ms + 300),
            }),
            ..three_rounds()
        };

        let later = find_in(&missed_at(1100), 3050..3100, &[2]).unwrap();
        assert_eq!((later.round, later.is_guess), (3, false));

        let confirmed = find_in(&missed_at(3100), 9000..9100, &[]).unwrap();
        assert_eq!(confirmed.says, "scenario mine, round 3, step 1 (`kill n1`)");
    }

    #[test]
    fn the_last_round_is_only_a_guess_after_a_fault_outside_of_all_rounds() {
        let mut fault = testing::report(3, "kill");
        fault.times.began_ns = 5_000_000_000;
        let course = Course {
            faults: vec![fault],
            ..three_rounds()
        };

        assert_eq!(
            find_in(&course, 5100..5200, &[3]).unwrap().says,
            "scenario mine, round 3, after step 2 (`heal`); this is a guess: the violation showed after \
             the kill of n2 at 5.0 s, which is part of no round"
        );
        assert!(!find_in(&course, 3600..4000, &[2]).unwrap().is_guess);
    }
}
