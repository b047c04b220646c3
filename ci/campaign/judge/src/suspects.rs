//! The rounds that may have caused a violation. They are leads for `replay` and `shrink`, and no proof.

use tribunal_record::course::Course;
use tribunal_report::circumstances::Circumstances;
use tribunal_report::rounds::FailedRound;

/// Further faults have usually only been close in time.
const LIKELY_FAULTS: usize = 3;

/// `None` if the violation has no time, or came before the first round.
pub fn find_failed_round(course: &Course, leads: Option<&Circumstances>) -> Option<FailedRound> {
    let rounds = &course.rounds;
    let round_at = |ms: u64| rounds.iter().rposition(|it| it.from_ms <= ms);
    let round_of = |id: u64| rounds.iter().position(|it| it.faults.contains(&id));

    let proven_ms = leads.map(|it| it.until_ms.max(0) as u64);
    let first_seen_ms = course.violation_seen.map(|at| at.as_millis() as u64);
    let broken_ms = course.breakdown.as_ref();
    let broken_ms = broken_ms.map(|it| it.time.start.as_millis() as u64);
    // Later phases only confirm a breakdown.
    let at_ms = [proven_ms, broken_ms].into_iter().flatten().min();
    let mut at_ms = at_ms.or(first_seen_ms)?;

    let faults = leads.iter().flat_map(|it| &it.faults).take(LIKELY_FAULTS);
    let mut by_fault = faults.filter_map(|fault| round_of(fault.id?));
    let likeliest = by_fault.find(|round| rounds[*round].from_ms <= at_ms);
    let likeliest = likeliest.or(round_at(at_ms))?;

    // The report shows the worst violation, but an earlier one may have caused it.
    let mut first = likeliest;
    if let Some(seen_ms) = first_seen_ms.filter(|ms| *ms < rounds[likeliest].from_ms)
        && let Some(round) = round_at(seen_ms)
    {
        first = round;
        at_ms = seen_ms;
    }

    // A round may also reveal the damage of the one before it.
    let others = [round_at(at_ms), first.checked_sub(1), Some(likeliest)];
    let mut suspects = vec![first];
    for round in others.into_iter().flatten().chain(by_fault) {
        if !suspects.contains(&round) {
            suspects.push(round);
        }
    }
    FailedRound::at(at_ms, suspects, rounds)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    /// Three rounds begin at 1 s, 2 s and 3 s. Each has one fault.
    fn find(until_ms: u64, faults: &[u64], seen_ms: Option<u64>) -> Option<FailedRound> {
        let mut course = Course {
            violation_seen: seen_ms.map(std::time::Duration::from_millis),
            ..Course::default()
        };
        for round in 1..=3 {
            let ms = 1000 * round;
            let played = json!({
                "scenario": "mine", "round": round, "from_ms": ms, "until_ms": ms + 900,
                "faults": {"start": round - 1, "end": round},
                "steps": [{"says": "kill n1", "from_ms": ms}, {"says": "heal", "from_ms": ms + 500}],
            });
            course.rounds.push(from_value(played).unwrap());
        }
        let faults = Vec::from_iter(faults.iter().map(|id| json!({ "id": id })));
        let leads = from_value(json!({ "until_ms": until_ms, "faults": faults })).unwrap();
        find_failed_round(&course, Some(&leads))
    }

    #[test]
    fn the_first_violation_comes_before_the_worst_one() {
        assert_eq!(find(3100, &[2], Some(1600)).unwrap().suspects, [0, 2]);
    }

    #[test]
    fn the_round_of_the_likeliest_fault_comes_before_that_of_the_wrong_response() {
        let late = find(3100, &[1, 2], None).unwrap();
        assert_eq!(late.says, "scenario mine, round 2, after step 2 (`heal`)");
        assert_eq!(late.suspects, [1, 2, 0]);

        let prompt = find(3100, &[], None).unwrap();
        assert_eq!(prompt.says, "scenario mine, round 3, step 1 (`kill n1`)");
        assert_eq!(find(900, &[], None), None);
    }
}
