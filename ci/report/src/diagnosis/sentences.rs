//! The anomalies of registers in words. Each value in a sentence is also in its counterexample.

use std::collections::BTreeSet;
use std::time::Duration;

use tribunal_checker::brief;
use tribunal_histories::Value;
use tribunal_nemesis::FaultKind;
use tribunal_terminal::units::HumanTime;

use super::CATCH_UP_TIME;
use super::kinds::{Cause, Fate, Finding, Suspect};
use super::objects::other_key_hint;
use super::register::Write;
use super::scene::{Scene, is_read};
use crate::anomaly::Anomaly;
use crate::trail::Span;

/// The fewest lost writes in which a pattern is reported. Fewer have something in common by chance.
const PATTERN_MIN: usize = 4;

/// The most crashes that are counted after one write. A write of a long run may be read only after
/// thousands of them.
const CRASHES_COUNTED: usize = 100;

/// Returns the sentence about a finding, which is one occurrence of an anomaly. `scene` is the
/// indexed history.
pub fn describe(scene: &Scene<'_>, finding: &Finding<'_>) -> String {
    let read = finding.read.operation;
    let key = name_key(read.key.as_ref());
    let value = brief(finding.read.value);
    let (f, returned) = if is_read(read) {
        ("read", "returned")
    } else {
        ("cas", "succeeded on")
    };

    let details = match finding.cause {
        Cause::NoWrite => {
            let hint = other_key_hint(&scene.operations, read, finding.read.value, scene.names);
            format!("a {f} of {key} {returned} {value}{hint}")
        }
        Cause::FailedWrite(write) => {
            format!(
                "the {} of {value} to {key} failed, and a {f} {returned} it",
                write.f
            )
        }
        Cause::LaterWrite(write) => {
            format!(
                "a {f} {returned} {value} before the {} of that value began",
                write.f
            )
        }
        Cause::OtherReplica(other) => {
            let [node, other_node] =
                [read, other.operation].map(|it| scene.node_of(it).unwrap_or_default());
            format!(
                "in the end, {key} held {} at {other_node} and {value} at {node}, although both had had the time to catch up",
                brief(other.value)
            )
        }
        Cause::Missed(write, fate) => describe_miss(scene, finding, write, fate),
    };
    format!(
        "{}: {details}.{}",
        finding.anomaly,
        describe_suspects(finding)
    )
}

/// Returns a sentence about the possible causes, with a space before it. Empty if there are none.
fn describe_suspects(finding: &Finding<'_>) -> String {
    let value = brief(finding.read.value);
    let mut causes = Vec::from_iter(finding.suspects.iter().map(|suspect| match suspect {
        Suspect::Lag => "a replica that is behind".to_owned(),
        Suspect::IgnoredCondition => "a comparison that is skipped or not atomic".to_owned(),
        Suspect::Loss => "data loss".to_owned(),
        Suspect::Repetition => format!("a retry that wrote {value} again"),
        Suspect::FailedWrite => format!("a write of {value} that only seemed to fail"),
    }));
    // A finding has either no suspects, or at least two.
    match causes.pop() {
        Some(last) => format!(" The cause may be {}, or {last}.", causes.join(", ")),
        None => String::new(),
    }
}

fn describe_miss(scene: &Scene<'_>, finding: &Finding<'_>, write: Write<'_>, fate: Fate) -> String {
    let read = finding.read.operation;
    let key = name_key(read.key.as_ref());
    let (old, new) = (brief(finding.read.value), brief(write.value));
    let at_node = scene
        .node_of(read)
        .map(|node| format!(" at {node}"))
        .unwrap_or_default();
    let acknowledged = format!(
        "the {} that set {key} to {new} was acknowledged",
        write.operation.f
    );

    match (&finding.anomaly, fate) {
        (Anomaly::AppliedTwice, _) => format!(
            "{key} held {old}, then {new}, and then {old} again; the only request to write {old} was \
             still open when {new} replaced it"
        ),
        (_, Fate::GoneInTheEnd) => {
            format!(
                "{acknowledged}, then a read returned {old}, and the last reads still lack {new}"
            )
        }
        _ if !is_read(read) => {
            format!(
                "{key} held {new} before a cas from {old} began, and the cas took effect{at_node}"
            )
        }
        (Anomaly::LostWrite, _) => {
            format!(
                "{acknowledged}, then a read{at_node} returned {old}, and the write never came back"
            )
        }
        _ => {
            format!("{key} held {new} before the read began, and the read{at_node} returned {old}")
        }
    }
}

pub fn name_key(key: Option<&Value>) -> String {
    key.map_or_else(|| "the key".to_owned(), |key| format!("key {}", brief(key)))
}

/// Describes the part of a proof that no listed operation shows: the absence of other writes.
pub fn describe_premise(finding: &Finding<'_>) -> Option<String> {
    let value = brief(finding.read.value);
    Some(match finding.cause {
        Cause::FailedWrite(_) => format!(
            "Every write of {value} to this key until then failed. If one only timed out, its client \
             must record `info`."
        ),
        Cause::Missed(..) if finding.suspects.contains(&Suspect::FailedWrite) => {
            format!("Every write of {value} in between failed.")
        }
        Cause::Missed(..) if *finding.read.value == Value::Null => {
            "No operation cleared the key in between.".to_owned()
        }
        Cause::Missed(..) => format!("No other write of {value} came in between, or was pending."),
        Cause::OtherReplica(_) => {
            format!("A replica that lags by more than {CATCH_UP_TIME:?} looks the same.")
        }
        Cause::NoWrite | Cause::LaterWrite(_) => return None,
    })
}

/// Describes what all lost writes have in common: their operation, and the crashes that followed
/// them.
pub fn describe_losses(scene: &Scene<'_>, findings: &[&Finding<'_>]) -> Vec<String> {
    let mut names = BTreeSet::new();
    let mut times = Vec::new();
    for finding in findings {
        if let Cause::Missed(write, _) = finding.cause {
            names.insert(write.operation.f.as_str());
            times.push(
                scene.time_of(write.operation).end..scene.time_of(finding.read.operation).end,
            );
        }
    }

    let mut sentences = Vec::new();
    if times.len() < PATTERN_MIN {
        return sentences;
    }
    if let [name] = Vec::from_iter(names)[..]
        // The name says nothing if all writes have it.
        && scene
            .operations
            .iter()
            .any(|it| !is_read(it) && it.f != name)
    {
        sentences.push(format!("All {} lost writes were a `{name}`.", times.len()));
    }
    sentences.extend(describe_crashes(scene, &times));
    sentences
}

/// Describes the crashes between lost writes and the reads that missed them, whose spans are
/// `times`. Returns `None` unless each span has a crash.
fn describe_crashes(scene: &Scene<'_>, times: &[Span]) -> Option<String> {
    let mut fewest = usize::MAX;
    let mut oldest_ns = 0;
    // A kill keeps what a node has written without a sync, and a power loss does not.
    let mut needs_power_loss = true;
    for time in times {
        let crashes = Vec::from_iter(
            scene
                .faults_during(time.clone())
                .filter(|it| it.is_crash())
                .take(CRASHES_COUNTED),
        );
        // `struck` is the time from which the nodes felt the crash.
        oldest_ns = oldest_ns.max(crashes.first()?.struck.saturating_sub(time.start));
        fewest = fewest.min(crashes.len());
        needs_power_loss &= crashes
            .iter()
            .any(|it| it.outline.kind() == Some(FaultKind::PowerLoss));
    }

    let crashes = match (fewest, needs_power_loss) {
        (1, true) => "a power loss".to_owned(),
        (1, false) => "a crash, and a kill was enough".to_owned(),
        _ => format!("at least {fewest} crashes"),
    };
    let mut sentence = format!("Each loss followed {crashes}");
    if oldest_ns > 0 {
        let oldest = HumanTime(Duration::from_nanos(oldest_ns));
        sentence += &format!("; the writes were up to {oldest} old at the next crash");
    }
    Some(sentence + ".")
}
