//! Puts an anomaly of a register into words, for the report of a history that is not linearizable.
//!
//! The input is a `Finding`: one wrong read, with the `Cause`, which is the operation that the read
//! contradicts. A successful cas counts as a read of the value that it expected. The report shows
//! the operations of the finding as a counterexample, with these texts:
//!
//! - `describe` gives the headline: "A stale read: key 1 held 23 before the read began, and the
//!   read returned 18." Each value in it is also in the counterexample.
//! - `describe_premise` adds the fact that these operations cannot show: "No other write of 18 came
//!   in between, or was pending."
//! - `describe_losses` adds a pattern among many lost writes: "Each loss followed a power loss."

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

/// Returns the headline of a finding. `scene` is the history, indexed for look-ups.
pub fn describe(scene: &Scene<'_>, finding: &Finding<'_>) -> String {
    let read = finding.read.operation;
    let key = name_key(read.key.as_ref());
    let value = brief(finding.read.value);
    let (read_or_cas, returned) = if is_read(read) {
        ("read", "returned")
    } else {
        ("cas", "succeeded on")
    };

    let details = match finding.cause {
        Cause::NoWrite => {
            let hint = other_key_hint(&scene.operations, read, finding.read.value, scene.names);
            format!("a {read_or_cas} of {key} {returned} {value}{hint}")
        }
        Cause::FailedWrite(write) => {
            format!(
                "the {} of {value} to {key} failed, and a {read_or_cas} {returned} it",
                write.f
            )
        }
        Cause::LaterWrite(write) => {
            format!(
                "a {read_or_cas} {returned} {value} before the {} of that value began",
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

/// Returns a sentence about the *suspects*: the bugs that could explain the finding, if the history
/// proves none of them. The sentence has a space before it, and is empty without suspects.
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

/// Describes a read that returned an `old` value, although `write` had replaced it with a `new`
/// one. `fate` says whether later reads saw the new value.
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

/// Describes the fact on which a finding rests, but which its counterexample cannot show. Usually
/// that is the absence of another write, which would have made the read correct.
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
    let mut write_names = BTreeSet::new();
    let mut spans = Vec::new();
    for finding in findings {
        if let Cause::Missed(write, _) = finding.cause {
            write_names.insert(write.operation.f.as_str());
            spans.push(
                scene.time_of(write.operation).end..scene.time_of(finding.read.operation).end,
            );
        }
    }

    let mut sentences = Vec::new();
    if spans.len() < PATTERN_MIN {
        return sentences;
    }
    if let [name] = Vec::from_iter(write_names)[..]
        // The name says nothing if all writes have it.
        && scene
            .operations
            .iter()
            .any(|it| !is_read(it) && it.f != name)
    {
        sentences.push(format!("All {} lost writes were a `{name}`.", spans.len()));
    }
    sentences.extend(describe_crashes(scene, &spans));
    sentences
}

/// Describes the crashes that may have lost the writes. Each span reaches from the end of a lost
/// write to the end of the read that missed it. Returns `None` unless each span has a crash.
fn describe_crashes(scene: &Scene<'_>, spans: &[Span]) -> Option<String> {
    let mut fewest_crashes = usize::MAX;
    // The greatest age of a write at the first crash after it.
    let mut oldest_ns = 0;
    // A power loss drops the data that a node has not synced, and a kill does not. So the sentence
    // says whether every span has a power loss, or a kill was enough.
    let mut needs_power_loss = true;
    for span in spans {
        let crashes = Vec::from_iter(
            scene
                .faults_during(span.clone())
                .filter(|it| it.is_crash())
                .take(CRASHES_COUNTED),
        );
        // `struck` is the time from which the nodes felt the crash.
        oldest_ns = oldest_ns.max(crashes.first()?.struck.saturating_sub(span.start));
        fewest_crashes = fewest_crashes.min(crashes.len());
        needs_power_loss &= crashes
            .iter()
            .any(|it| it.outline.kind() == Some(FaultKind::PowerLoss));
    }

    let cause = match (fewest_crashes, needs_power_loss) {
        (1, true) => "a power loss".to_owned(),
        (1, false) => "a crash, and a kill was enough".to_owned(),
        _ => format!("at least {fewest_crashes} crashes"),
    };
    let mut sentence = format!("Each loss followed {cause}");
    if oldest_ns > 0 {
        let oldest = HumanTime(Duration::from_nanos(oldest_ns));
        sentence += &format!("; the writes were up to {oldest} old at the next crash");
    }
    Some(sentence + ".")
}
