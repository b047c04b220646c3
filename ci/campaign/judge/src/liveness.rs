//! Checks that the cluster serves after the heal, with every node, and while a few stay broken.
//!
//! If n3 served before it was killed, and answers no final read after its restart, the run is
//! invalid. An outage of the whole cluster is only unknown if a fault was not healed.

use serde_json::json;
use tribunal_nemesis::{ExitEffect, FaultKind, FaultScope, Outcome, node_name};
use tribunal_plan::system::SystemPlan;
use tribunal_record::RunRecord;
use tribunal_record::course::{Breakdown, Course, MinorityLoss, MissedReads, NoRecovery, Symptom};
use tribunal_report::counts::OpCounts;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::phase::Phase;
use tribunal_report::run::{Check, LIVENESS};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::{HumanTime, plural};

use super::edges::NodeEdges;

/// Checks that the healed cluster serves again, with every node. `None` if the run ended before.
pub fn check(system: &SystemPlan, record: &RunRecord) -> Option<Check> {
    let edges = NodeEdges::of(&system.info, record);
    check_course(&record.course, system, &edges)
}

fn check_course(course: &Course, system: &SystemPlan, edges: &NodeEdges) -> Option<Check> {
    let nodes = system.client_nodes();
    let survivors = course.survivors.as_ref();
    let is_well = course.is_well();
    let reads = course.unanswered.as_ref().filter(|_| is_well);
    let found = [
        check_recovery(course, system, edges),
        survivors.and_then(|it| check_minority(it, course)),
        reads.and_then(|missed| check_final_reads(missed, nodes.into(), edges)),
        check_breakdown(course),
    ];
    let found = found.into_iter().flatten();
    found.max_by_key(|check| check.verdict)
}

fn check_recovery(course: &Course, system: &SystemPlan, edges: &NodeEdges) -> Option<Check> {
    let (since, healed) = if course.faults.is_empty() {
        ("after the load", "")
    } else {
        ("after the heal", ", though every fault was healed")
    };

    if let Some(recovered) = course.recovered {
        let mut about = format!("served {} {since}", HumanTime(recovered));
        if let Some(alone) = course.survivors.as_ref().filter(|it| it.missing.is_empty()) {
            let served = format!(" served {}", HumanTime(alone.time));
            about += &format!("; {}", alone.describe(&served));
        }
        return Some(Check::valid(LIVENESS, about));
    }

    let NoRecovery { time, why, nodes } = course.stuck.as_ref()?;
    let mut about = format!("served nothing for {} {since}", HumanTime(*time));
    let mut witness = json!({ "why": why });
    let mut who = "The cluster".to_owned();
    if let Some(stack) = system.info.stack() {
        let services = nodes.iter().filter_map(|node| stack.service_of(*node));
        let mut services: Vec<&str> = services.map(|it| it.name.as_str()).collect();
        services.dedup();
        who = services.join(" and ");
        if nodes.iter().all(|node| *node > system.client_nodes()) {
            about = format!("did not recover in {} {since}", HumanTime(*time));
        }
        witness["services"] = json!(services);
        witness["edges"] = json!(edges.suspects(nodes));
    }

    // The others may well have served.
    if (1..=system.client_nodes()).any(|node| !nodes.contains(&node))
        && nodes.iter().any(|node| *node <= system.client_nodes())
    {
        who = joined(nodes.iter().map(|node| node_name(*node)), " and ");
        about = format!("did not get ready in {} {since}", HumanTime(*time));
    }

    let is_hung = hangs_in_recovery(course);
    if is_hung {
        who = joined(
            course.hung_nodes.iter().map(|node| node_name(*node)),
            " and ",
        );
        about = format!("did not get ready in {} after a restart", HumanTime(*time));
    }

    let mut says = format!("{who} {about}{healed}.{}", edges.explain(nodes));
    if !course.faults.is_empty() && course.faults.iter().all(|it| !it.effective) {
        says +=
            " No fault had an effect, so the load alone may have stopped it: try --faults none.";
    }
    let says = FailureKind::NoRecovery.because(says);
    let waited = Waited::During(Phase::Recovery);
    let outage = Check::invalid(LIVENESS, about, witness, why.clone(), waited).saying(says);
    if is_hung {
        return Some(outage);
    }
    Some(excuse_outage(outage, course))
}

/// Whether the heal has done its part, and only waited in vain for nodes that it had started.
fn hangs_in_recovery(course: &Course) -> bool {
    let hung = course.hung_nodes.len();
    let is_rest_healed = course.exits.is_empty() && course.healing.unhealed.len() == hung;
    hung > 0 && is_rest_healed && has_only_transient_faults(course)
}

fn has_only_transient_faults(course: &Course) -> bool {
    let mut injected = course
        .faults
        .iter()
        .filter(|it| it.outcome != Outcome::Skipped);
    !injected.any(|it| may_need_operator(it.fault))
}

/// A node may be right to wait for its operator after failed calls, or after a change to its files, its
/// program or its cluster.
fn may_need_operator(kind: FaultKind) -> bool {
    let info = kind.info();
    info.ends == ExitEffect::Maybe
        || matches!(info.strikes, FaultScope::Cluster | FaultScope::Anything)
        || matches!(kind, FaultKind::Damage | FaultKind::Upgrade)
}

/// Checks that the other nodes serve while a few stay broken. `None` if they did.
fn check_minority(survivors: &MinorityLoss, course: &Course) -> Option<Check> {
    if survivors.missing.is_empty() {
        return None;
    }

    let about = survivors.describe("");
    let missing = survivors.missing.join(", ");
    let shown = format!("{about}: {missing} for {}", HumanTime(survivors.time));
    let says = FailureKind::MinorityOutage.because(format!(
        "{}: {missing}.",
        survivors.describe(" did not serve")
    ));
    let witness = json!({ "away": survivors.last, "why": survivors.missing });
    let waited = Waited::Between(survivors.waited());
    let outage = Check::invalid(LIVENESS, about, witness, shown, waited).saying(says);
    Some(excuse_outage(outage, course))
}

/// Checks that every node that ever served clients does so after the heal. Others may be standbys.
fn check_final_reads(unanswered: &[MissedReads], nodes: usize, edges: &NodeEdges) -> Option<Check> {
    let others_did = does_any_serve(unanswered, nodes);
    let is_silent = |node: &&MissedReads| {
        let may_refuse = others_did && !edges.is_cut_off(node.node);
        let is_answer = node.why.is_none() || node.refused && may_refuse;
        node.served && !is_answer
    };
    let silent = unanswered.iter().find(is_silent)?;

    let (node, time) = (node_name(silent.node), HumanTime(silent.time));
    let others = if others_did { ", while others did" } else { "" };
    let about = if silent.answers == 0 {
        format!("{node} answered no read for {time} after the heal{others}")
    } else {
        let answered = plural(silent.answers, "final read");
        let open = &silent.first;
        format!(
            "{node} stopped answering after the heal: it answered {answered}, and then not {open} for {time}"
        )
    };

    let why = silent.why.clone().unwrap_or_default();
    let error = why.lines().next().unwrap_or_default();
    let cause = edges.explain(&[silent.node]);
    let says = format!("{about}. The last error was `{error}`.{cause}");
    let says = FailureKind::SilentNode.because(says);

    let mut witness = json!({ "node": node, "why": why });
    let suspects = edges.suspects(&[silent.node]);
    if !suspects.is_empty() {
        witness["edges"] = json!(suspects);
    }
    let waited = Waited::During(Phase::FinalReads);
    let outage = Check::invalid(LIVENESS, about, witness, why, waited);
    Some(outage.saying(says))
}

/// The phases after the heal judge the other symptoms.
fn check_breakdown(course: &Course) -> Option<Check> {
    let breakdown = course.breakdown.as_ref()?;
    let outage = match &breakdown.symptom {
        Symptom::SilentNode(node) => accuse_silent_node(node, breakdown, course),
        Symptom::NoWrites(why) if has_only_transient_faults(course) => {
            accuse_of_no_writes(why, breakdown)
        }
        _ => return None,
    };
    Some(excuse_outage(outage, course))
}

fn accuse_of_no_writes(why: &str, breakdown: &Breakdown) -> Check {
    let about = breakdown.describe();
    let error = why.lines().next().unwrap_or_default();
    let says = FailureKind::NoRecovery.because(format!(
        "{about}, though every fault was healed. The last error was `{error}`."
    ));
    let waited = Waited::Between(breakdown.time.clone());
    Check::invalid(
        LIVENESS,
        about,
        json!({ "why": why }),
        why.to_owned(),
        waited,
    )
    .saying(says)
}

/// A node that serves no read after a scenario is no standby: every node served before the faults.
fn accuse_silent_node(node: &str, breakdown: &Breakdown, course: &Course) -> Check {
    let mut missed = course.unanswered.iter().flatten();
    let reads = missed.find(|it| node_name(it.node) == *node);
    let why = reads.and_then(|it| it.why.clone()).unwrap_or_default();

    let about = breakdown.describe();
    let says = FailureKind::SilentNode.because(format!(
        "{about}, while others did and every fault was healed."
    ));
    let witness = json!({ "node": node, "why": why });
    let waited = Waited::Between(breakdown.time.clone());
    Check::invalid(LIVENESS, about, witness, why, waited).saying(says)
}

pub fn does_any_serve(unanswered: &[MissedReads], nodes: usize) -> bool {
    let in_vain = unanswered.iter().filter(|node| node.why.is_some());
    in_vain.count() < nodes
}

/// Excuses an outage if something is still broken.
fn excuse_outage(outage: Check, course: &Course) -> Check {
    if course.is_healed() {
        return outage;
    }
    let why = if course.exits.is_empty() {
        "a fault was not healed"
    } else {
        "a node crashed"
    };
    Check::unknown(LIVENESS, outage.about, FailureKind::NotHealed.because(why))
}

/// Checks that at least this share of the operations succeeded.
pub fn check_availability(wanted: f64, counts: OpCounts) -> Check {
    let (ok, all, percent) = (counts.ok, counts.total(), wanted * 100.0);
    let about = format!("{ok} of {all} operations succeeded, and {percent} % must");
    if ok as f64 >= wanted * all as f64 {
        return Check::valid("availability", about);
    }

    let has_timeouts = counts.info > 0;
    let waited = if has_timeouts {
        Waited::During(Phase::Load)
    } else {
        Waited::Never
    };
    let says = FailureKind::LowAvailability.because(format!("Only {about}."));
    Check::invalid("availability", about, json!(counts), String::new(), waited).saying(says)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tribunal_terminal::exit::Conclusion;

    use super::*;

    #[test]
    fn whoever_is_left_must_serve_unless_a_fault_remains() {
        let seconds = Duration::from_secs;
        let last = r#"{"fault":"pause","targets":["n1","n4"]}"#;
        let judged = |serve: bool, is_healed: bool| {
            let missing = if serve {
                vec![]
            } else {
                vec!["no write took effect".to_owned()]
            };
            let survivors = MinorityLoss {
                last: serde_json::from_str(last).unwrap(),
                nodes: 5,
                began: seconds(0),
                time: seconds(30),
                missing,
            };
            let mut course = Course::default();
            if !is_healed {
                course.healing.unhealed.push("n2".to_owned());
            }
            let check = check_minority(&survivors, &course)?;
            Some((check.verdict, check.about))
        };
        let about = "3 of 5 nodes after n1 and n4 were paused".to_owned();
        let unknown = Some((Conclusion::Unknown, about.clone()));
        assert_eq!(judged(true, true), None);
        assert_eq!(judged(false, true), Some((Conclusion::Invalid, about)));
        assert_eq!(judged(false, false), unknown);
    }

    #[test]
    fn a_node_is_silent_unless_it_is_never_at_rest_or_leaves_it_to_others() {
        let reads = |why: Option<&str>| MissedReads {
            node: 3,
            reads: 7,
            first: "`poll 20` of key 4".to_owned(),
            answers: 0,
            time: Duration::from_secs(30),
            why: why.map(str::to_owned),
            refused: false,
            slow: false,
            served: true,
        };
        let silent = [reads(None), reads(Some("no leader"))];
        let check = check_final_reads(&silent, 5, &NodeEdges::default()).unwrap();
        let about = "n3 answered no read for 30.0 s after the heal, while others did";
        assert_eq!(
            (check.about.as_str(), check.verdict),
            (about, Conclusion::Invalid)
        );
        assert!(check_final_reads(&silent[..1], 5, &NodeEdges::default()).is_none());
        let spare = [MissedReads {
            served: false,
            ..reads(Some("no leader"))
        }];
        assert!(check_final_reads(&spare, 5, &NodeEdges::default()).is_none());
        let standby = [MissedReads {
            refused: true,
            ..reads(Some("a standby"))
        }];
        assert!(check_final_reads(&standby, 2, &NodeEdges::default()).is_none());
        let about = check_final_reads(&standby, 1, &NodeEdges::default())
            .unwrap()
            .about;
        assert_eq!(about, "n3 answered no read for 30.0 s after the heal");

        let stuck = [MissedReads {
            answers: 223,
            ..reads(Some("no leader"))
        }];
        let about = check_final_reads(&stuck, 3, &NodeEdges::default())
            .unwrap()
            .about;
        let expected = "it answered 223 final reads, and then not `poll 20` of key 4 for 30.0 s";
        assert!(about.ends_with(expected), "{about}");
    }
}
