//! Checks a protocol's *own properties* on a run, and names those that it cannot check. These are
//! the properties that the protocol declares for model checking, such as "no two nodes decide
//! differently".
//!
//! Each node logs the steps of its state machine in a *trace*. After the run, the traces are merged
//! into one order and replayed, which gives the states on which the properties are evaluated.

use anyhow::Context;
use serde_json::json;
use tribunal_own::{RunFindings, RunProperties, RunViolation};
use tribunal_plan::Plan;
use tribunal_plan::folder::{RunFolder, trace_of};
use tribunal_record::course::Course;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::phase::Phase;
use tribunal_report::run::{Check, PROPERTIES};
use tribunal_search::observed::ObservedProperty;
use tribunal_terminal::output::{joined, shell_path};
use tribunal_terminal::units::{plural, with_commas};
use tribunal_workload::Judge;

use super::traces;

/// Returns this checker's result, or `None` if it has nothing to say about this run:
///
/// | the run | result |
/// |---|---|
/// | has properties and traces | that of the replay |
/// | has properties of a user's protocol, but no traces | valid, and lists them as not checked |
/// | any other | none |
///
/// Some workloads have no other checker, because their responses promise nothing. They always get a
/// result, which is unknown if no property was checked.
pub async fn check(
    plan: &Plan,
    course: &Course,
    folder: &RunFolder,
) -> anyhow::Result<Option<Check>> {
    let system = &plan.system;
    let Some((own, server)) = system.info.own_protocol() else {
        return Ok(None);
    };
    let is_only_checker = plan.checks.judge == Judge::Properties;
    let properties = (own.own_properties)();

    // A built-in system's properties are mentioned only with `--trace`.
    let reports_properties =
        !properties.is_empty() && (system.trace || system.info.is_users_protocol());
    if !reports_properties && !is_only_checker {
        return Ok(None);
    }

    // Without properties or without traces, the result only says what was not checked.
    let can_check = !properties.is_empty() && system.trace;
    if !can_check {
        let findings = RunFindings {
            properties,
            ..RunFindings::default()
        };
        return Ok(Some(without_violation(
            &findings,
            is_only_checker,
            |_| "the run has no traces",
        )));
    }

    // Some properties must hold after every step, and others only in the end, when faults and
    // requests have stopped. The latter apply only to a run that was healed, recovered and
    // finished.
    let has_reached_end =
        course.is_healed() && course.recovered.is_some() && !course.has_ended_early();
    let which = match has_reached_end {
        true => RunProperties::All,
        false => RunProperties::OfSteps,
    };
    let paths = traces::paths(system.nodes, folder.absolute());
    let checking = tokio::task::spawn_blocking(move || (own.check_run)(server, &paths, which));
    let mut findings = match checking.await.context("a checker panicked")? {
        Ok(findings) => findings,
        Err(error) => return Ok(Some(gave_up(error.to_string()))),
    };

    // A property for the end only has to come true once. To save time, the replay evaluates such
    // properties in only some states, and may have skipped the right one. But the run itself has
    // waited for them after the heal, and `has_met_ends` says that they all came true. In that
    // case, drop a violation at the end, which is one without a step.
    findings
        .violation
        .take_if(|it| it.step.is_none() && course.has_met_ends);
    Ok(Some(match &findings.violation {
        Some(violation) => describe_violation(violation, folder),
        // The replay stopped before the end of some trace, as when it differs from the state
        // machine.
        None if !findings.is_complete => {
            gave_up("the traces of the nodes do not fit together".to_owned())
        }
        None => without_violation(&findings, is_only_checker, |property| {
            match property.is_of_end() && !has_reached_end {
                true => "the run did not come to its end",
                false => "its condition was never met",
            }
        }),
    }))
}

fn gave_up(why: String) -> Check {
    let reason = FailureKind::CheckerGaveUp.because(why);
    Check::unknown(
        PROPERTIES,
        "the traces were not followed to their end",
        reason,
    )
}

/// Returns the result that lists the checked and the unchecked properties. `why_untested` gives the
/// reason for a property that a run could check, but this one did not.
fn without_violation(
    findings: &RunFindings,
    is_only_checker: bool,
    why_untested: impl Fn(&ObservedProperty) -> &'static str,
) -> Check {
    // `set_aside` is the reason why a property cannot be checked on a run.
    let (checked, unchecked): (Vec<_>, Vec<_>) =
        (findings.properties.iter()).partition(|it| it.is_tested && it.set_aside.is_none());

    let mut parts = Vec::new();
    if !checked.is_empty() {
        let names = joined(checked.iter().map(|it| it.name), ", ");
        parts.push(format!("{names}: {}", describe_steps(findings)));
    }
    for property in unchecked {
        let why = property.set_aside.unwrap_or_else(|| why_untested(property));
        parts.push(format!("not checked: {} ({why})", property.name));
    }
    if parts.is_empty() {
        parts.push("the protocol has none".to_owned());
    }

    let about = parts.join("; ");
    if checked.is_empty() && is_only_checker {
        let why = "no response promises anything, and no property of the protocol was checked";
        return Check::unknown(PROPERTIES, about, FailureKind::NothingToCheck.because(why));
    }
    Check::valid(PROPERTIES, about)
}

/// Returns a phrase such as `in 900 of 1,200 steps of 12 instances`.
fn describe_steps(findings: &RunFindings) -> String {
    let mut text = format!("in {} steps", with_commas(findings.steps));
    if findings.checked_steps < findings.steps {
        let [checked, all] = [findings.checked_steps, findings.steps].map(with_commas);
        text = format!("in {checked} of {all} steps");
    }
    // Some protocols run a fresh, independent instance for each key.
    if findings.instances > 0 {
        text += &format!(" of {}", plural(findings.instances, "instance"));
        let is_tested_at_end = |it: &ObservedProperty| it.is_of_end() && it.is_tested;
        if findings.checked_ends < findings.instances
            && findings.properties.iter().any(is_tested_at_end)
        {
            text += &format!(", and at the end of {}", findings.checked_ends);
        }
    }
    text
}

fn describe_violation(violation: &RunViolation, folder: &RunFolder) -> Check {
    let RunViolation {
        property,
        why,
        instance,
        step,
        nodes,
    } = violation;
    let place = instance.map_or_else(String::new, |it| format!(" in instance {it}"));

    // A violation at the end may only mean that the nodes were slow, so an overloaded host can
    // excuse it. `Waited` says when the run waited for them: in its last phase, `Digests`.
    let (when, waited) = match step {
        Some((node, line)) => {
            let trace = shell_path(&trace_of(folder.shown(), node.0));
            (format!("after {trace}:{line}"), Waited::Never)
        }
        None => (
            "when the run ended".to_owned(),
            Waited::During(Phase::Digests),
        ),
    };
    let shown = format!("the nodes{place} {when}:\n{}", nodes.join("\n"));
    let witness = json!({
        "property": property,
        "why": why,
        "instance": instance,
        "node": step.map(|(node, _)| node.to_string()),
        "line": step.map(|(_, line)| line),
        "states": nodes,
    });

    let about = format!("{property} is violated{place}");
    let says = FailureKind::BrokenProperty(property)
        .because(format!("{about}: {}.", why.trim_end_matches('.')));
    Check::invalid(PROPERTIES, about, witness, shown, waited).saying(says)
}
