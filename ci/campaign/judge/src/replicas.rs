//! Checks that replicas are equal at equal positions, and reach the same one.
//!
//! If n1 and n2 have both applied 40 entries and their digests differ, the run is invalid. If n2 stays
//! at 38, it is invalid only after a complete heal: before that, n2 may be waiting for a lost node.

use std::time::Duration;

use serde_json::json;
use tribunal_record::course::Course;
use tribunal_record::digests::{Digests, Replica, ReplicaLag, StateDifference};
use tribunal_report::anomaly::Anomaly;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::phase::Phase;
use tribunal_report::run::{Check, DIGEST};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::units::HumanTime;

/// Returns the check, or `None` if the replicas were not compared.
pub fn check(course: &Course) -> Option<Check> {
    // `Equal` and `Different` compare hashes at the same log position. `Agree` and `Disagree` are
    // for systems without positions. `Waited` names the phase in which the run waited in vain, so
    // that an overloaded host can excuse it.
    let mut check = match &course.digests {
        Digests::Skipped | Digests::NothingToCompare => return None,
        Digests::Equal(replicas) => {
            let (count, applied) = (replicas.len(), replicas[0].applied);
            let about = format!("{count} replicas are equal at position {applied}");
            Check::valid(DIGEST, about)
        }
        Digests::Agree(nodes) => Check::valid(DIGEST, format!("{nodes} nodes hold the same")),
        Digests::Disagree(why) => Check::invalid(
            DIGEST,
            why,
            json!({ "why": why }),
            why.clone(),
            Waited::During(Phase::Agreement),
        ),
        Digests::Different(one, other) => {
            let shown = format!(
                "replicas differ at position {}: {} has a state with the hash {:016x}, and {} has {:016x}",
                one.applied, one.node, one.digest, other.node, other.digest
            );
            Check::invalid(
                DIGEST,
                shown.clone(),
                json!([one, other]),
                shown,
                Waited::Never,
            )
        }
        Digests::Behind(lag) => check_lag(lag, course),
        Digests::Apart(replicas, silent) => undecided(describe_apart(replicas, *silent)),
        Digests::StatesDiffer(difference) => check_difference(difference),
        Digests::NotCompared(why) => undecided(why.clone()),
    };

    if check.verdict == Conclusion::Invalid {
        check.says = Some(format!("{}.", check.about));
        // A replica that only lags has not diverged.
        if !matches!(course.digests, Digests::Behind(_)) {
            check.kind = Some(FailureKind::Anomaly(Anomaly::DivergedReplicas));
        }
    }
    Some(check)
}

fn check_difference(difference: &StateDifference) -> Check {
    let StateDifference {
        nodes,
        files,
        line,
        texts,
        still_ms,
    } = difference;
    let still = HumanTime(Duration::from_millis(*still_ms));
    let about = format!(
        "{} and {} hold different states after the heal, and neither has changed for {still}",
        nodes[0], nodes[1]
    );

    let mut lines = vec![format!("{about}; they first differ in line {line}")];
    for (node, text) in nodes.iter().zip(texts) {
        let text = text.as_deref().unwrap_or("(it has no such line)");
        lines.push(format!("  {node}: {text}"));
    }
    let [odd, usual] = files.each_ref().map(|file| shell_path(file));
    lines.push(format!("all differences: diff {odd} {usual}"));

    Check::invalid(
        DIGEST,
        about,
        json!(difference),
        lines.join("\n"),
        Waited::During(Phase::Digests),
    )
}

fn check_lag(lag: &ReplicaLag, course: &Course) -> Check {
    let (stays, ahead) = (&lag.stays, &lag.ahead);
    let still = HumanTime(Duration::from_millis(lag.still_ms));
    let shown = format!(
        "{} does not catch up after the heal: it has been at position {} for {still}, and {} is at {}",
        stays.node, stays.applied, ahead.node, ahead.applied
    );

    // Unless all faults are healed and the cluster serves again, the node may be waiting for a node
    // that is gone, or for a leader.
    if !course.is_well() {
        return undecided(shown);
    }
    Check::invalid(
        DIGEST,
        shown.clone(),
        json!(lag),
        shown,
        Waited::During(Phase::Digests),
    )
}

fn describe_apart(replicas: &[Replica], silent: usize) -> String {
    let describe = |replica: &Replica| format!("{} at {}", replica.node, replica.applied);
    let mut places: Vec<String> = replicas.iter().map(describe).collect();
    if silent > 0 {
        places.push(format!("{silent} silent"));
    }
    let places = places.join(", ");
    format!("the replicas did not reach the same position after the load: {places}")
}

fn undecided(why: String) -> Check {
    Check::unknown(
        DIGEST,
        "replicas compared",
        FailureKind::ReplicasApart.because(why),
    )
}
