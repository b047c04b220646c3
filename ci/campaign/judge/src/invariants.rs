//! Gives the verdict on a protocol's invariants, such as one leader a term, at the end of a run.
//!
//! During the run, patterns from the manifest pick *claims* out of the nodes' logs, such as "n1
//! leads in term 3". A response to the `leader` probe can be a claim too. Each claim gives a value
//! to a *subject*, here the leader of term 3. Two claims with different values for one subject are
//! a *contradiction*. `Claims` has already found those, and this file reports them.
//!
//! The first case that applies decides:
//!
//! | case | verdict |
//! |---|---|
//! | several nodes share a log, and the other claims show no violation | unknown |
//! | there are no claims | none |
//! | a node has forgotten a term that it promised | invalid |
//! | two claims contradict each other | invalid |
//! | there were too many subjects, or a part of a log was not read | unknown |
//! | otherwise | valid |

use std::collections::BTreeSet;
use std::time::Instant;

use serde_json::json;
use tribunal_adapter::manifest_schema::ClaimKind;
use tribunal_nemesis::node_name;
use tribunal_record::RunRecord;
use tribunal_record::claims::{Claim, Claims, Contradiction, SUBJECTS_MAX, Voter};
use tribunal_record::fault_times::{fault_before, faults_during};
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::run::{Check, INVARIANTS};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::joined;

use super::assertions::find_log_gap;

/// Returns this checker's result, or `None` if none of the manifest's patterns for claims has
/// matched a log line. The notes report that case.
pub fn check(record: &RunRecord) -> Option<Check> {
    let claims = &record.findings.claims;
    if let Some(file) = &record.findings.shared_log
        && !claims.has_violation()
    {
        let why = format!(
            "several nodes have {} in their `logs`, so its lines count for none of them; give each node its \
             own file, with {{node}} or {{number}} in the name",
            file.display()
        );
        return Some(Check::unknown(
            INVARIANTS,
            "nodes share a log",
            FailureKind::UnreadOutput.because(why),
        ));
    }

    let Some(checked) = describe_checked(claims) else {
        // The lines with claims may all be in a part that was not read.
        claims.unmatched().next()?;
        let gap = find_log_gap(record, "a contradiction")?;
        return Some(Check::unknown(INVARIANTS, "no claim was read", gap));
    };
    // A node that tells another node of a term promises never to return to a lower one. Only the
    // built-in protocols log such promises.
    if let Some(pair) = &claims.forgotten_promise {
        return Some(forgotten_promise(checked, pair, record));
    }

    // Put causes first: a second vote causes a second leader, and a second leader causes a second
    // value.
    let mut contradictions = Vec::from_iter(claims.contradictions.values());
    contradictions.sort_by_key(|it| (it.subject.kind != ClaimKind::Voted, it.subject.kind));
    if !contradictions.is_empty() {
        return Some(violation(checked, &contradictions, record));
    }

    if claims.unchecked > 0 {
        let why = format!(
            "only the first {SUBJECTS_MAX} terms, indexes and transactions were checked; try a shorter --time"
        );
        return Some(Check::unknown(
            INVARIANTS,
            checked,
            FailureKind::CheckerGaveUp.because(why),
        ));
    }
    Some(match find_log_gap(record, "a contradiction") {
        Some(gap) => Check::unknown(INVARIANTS, checked, gap),
        None => Check::valid(INVARIANTS, checked),
    })
}

/// Makes a broken invariant the headline of the report, if the history shows only stale reads.
///
/// For stale reads, the report would suggest a weaker consistency model that the history satisfies.
/// But a broken invariant, such as two leaders, explains them, and is a bug under any model.
pub fn rank(checks: &mut [Check]) {
    let is_broken =
        |check: &Check| check.checker == INVARIANTS && check.verdict == Conclusion::Invalid;
    // The first check is the one on the history, and gives the report its headline.
    if let Some(position) = checks.iter().position(is_broken)
        && checks[0].anomalies.has_only_stale_reads()
    {
        // Forget the weaker model that `holds`, so that the report does not suggest it.
        checks[0].anomalies.holds = None;
        checks[0].anomalies.has_tried_models = false;
        checks[..=position].rotate_right(1);
    }
}

/// Returns a note for each pattern that has never matched.
pub fn notes(record: &RunRecord) -> Vec<String> {
    // The lines of a shared log have matched, and the verdict says why they do not count.
    if record.findings.shared_log.is_some() {
        return Vec::new();
    }
    let notes = record.findings.claims.unmatched().map(|(kind, pattern)| {
        format!(
            "the pattern for `{}` never matched, so it checked nothing: `{pattern}`; compare it with the \
             nodes' logs, and let them flush each line",
            kind.key()
        )
    });
    notes.collect()
}

/// Lists the invariants that had claims, as in `one leader a term (12×)`. Returns `None` if there
/// is nothing to report: no such claim, and no violation.
fn describe_checked(claims: &Claims) -> Option<String> {
    let rules = [
        (ClaimKind::Leads, "one leader a term"),
        (ClaimKind::Voted, "one vote a term"),
        (ClaimKind::Applied, "one value an index"),
        (ClaimKind::Decided, "one decision a transaction"),
    ];
    let counted = rules
        .map(|(kind, rule)| (rule, claims.count(kind)))
        .into_iter();
    let clauses = counted
        .filter(|(_, count)| *count > 0)
        .map(|(rule, count)| format!("{rule} ({count}×)"));
    Some(joined(clauses, ", ")).filter(|it| !it.is_empty() || claims.has_violation())
}

/// Builds the result for one or more contradictions. The first is the headline, and all are listed
/// with their log lines.
fn violation(checked: String, contradictions: &[&Contradiction], record: &RunRecord) -> Check {
    let mut lines = Vec::new();
    for contradiction in contradictions {
        // The headline already describes the first contradiction.
        if !lines.is_empty() {
            lines.push(describe_contradiction(contradiction));
        }
        lines.extend(contradiction.claims.iter().map(|it| show_claim(it, record)));
        lines.extend(describe_crashes(contradiction, record));
    }

    let Contradiction { subject, claims } = contradictions[0];
    let contradicted_at = claims[1]
        .at
        .saturating_duration_since(record.timeline.origin);
    // A node may run several consensus groups, each with its own terms. A user's pattern without
    // `shard` mixes them up, and then finds contradictions even before the first fault. The
    // built-in patterns have no such mistake, and only they set `keeps_only_recent`.
    let has_built_in_patterns = record.findings.claims.keeps_only_recent;
    if subject.shard.is_none()
        && !has_built_in_patterns
        && fault_before(&record.course.faults, contradicted_at).is_none()
    {
        lines.push(
            "  No fault had begun. If a node runs several groups, capture each as `shard`."
                .to_owned(),
        );
    }

    let witness = json!({
        "invariant": subject.kind.key(),
        subject.kind.subject(): subject.name,
        "nodes": claims.each_ref().map(|it| node_name(it.node)),
        "began_ms": ms_into_run(claims[0].at, record),
        "at_ms": ms_into_run(claims[1].at, record),
        "lines": lines,
    });
    let says = FailureKind::BrokenInvariant(title(subject.kind))
        .because(describe_contradiction(contradictions[0]));
    // `Waited::Never`: the violation rests on no deadline, so an overloaded host cannot excuse it.
    Check::invalid(
        INVARIANTS,
        checked,
        witness,
        lines.join("\n"),
        Waited::Never,
    )
    .saying(says)
}

/// Builds the result for a node's promise of a term, and its later claim of a lower one.
fn forgotten_promise(checked: String, pair: &[Claim; 2], record: &RunRecord) -> Check {
    const TITLE: &str = "A forgotten promise";
    let [promise, later] = pair;
    let node = node_name(promise.node);
    let lines = pair.each_ref().map(|it| show_claim(it, record));

    let witness = json!({
        "invariant": "promised",
        "term": promise.value,
        "nodes": [node, node],
        "began_ms": ms_into_run(promise.at, record),
        "at_ms": ms_into_run(later.at, record),
        "lines": lines,
    });
    let says = FailureKind::BrokenInvariant(TITLE).because(format!(
        "{TITLE}: {node} told another node of term {}, and was later in term {}.",
        promise.value, later.value
    ));
    Check::invalid(
        INVARIANTS,
        checked,
        witness,
        lines.join("\n"),
        Waited::Never,
    )
    .saying(says)
}

fn show_claim(claim: &Claim, record: &RunRecord) -> String {
    let line = claim
        .line
        .as_deref()
        .unwrap_or("(its response to the `leader` probe)");
    let seconds = ms_into_run(claim.at, record) as f64 / 1e3;
    format!("{seconds:>7.2} s  {}  {line}", node_name(claim.node))
}

fn ms_into_run(at: Instant, record: &RunRecord) -> u64 {
    at.saturating_duration_since(record.timeline.origin)
        .as_millis() as u64
}

fn title(kind: ClaimKind) -> &'static str {
    match kind {
        ClaimKind::Leads => "Two leaders in one term",
        ClaimKind::Voted => "Two votes in one term",
        ClaimKind::Applied => "Two values at one index",
        ClaimKind::Decided => "Two decisions for one transaction",
    }
}

fn describe_contradiction(contradiction: &Contradiction) -> String {
    let Contradiction { subject, claims } = contradiction;
    let [first, second] = claims.each_ref().map(|it| node_name(it.node));
    let [one, other] = claims.each_ref().map(|it| &it.value);
    let mut place = format!("{} {}", subject.kind.subject(), subject.name);
    place.extend(
        subject
            .shard
            .as_ref()
            .map(|shard| format!(" of shard {shard}")),
    );

    let details = match (subject.kind, &subject.voter) {
        (ClaimKind::Leads, _) => format!("{first} led in {place}, and so did {second}"),
        (ClaimKind::Voted, Some(Voter::Named(voter))) => {
            format!("`{voter}` voted for `{one}` and for `{other}` in {place}")
        }
        (ClaimKind::Voted, _) => format!("{first} voted for `{one}` and for `{other}` in {place}"),
        (ClaimKind::Applied, _) => {
            format!("{first} applied `{one}` at {place}, and {second} applied `{other}`")
        }
        (ClaimKind::Decided, _) => {
            format!("{first} decided `{one}` for {place}, and {second} decided `{other}`")
        }
    };
    format!("{}: {details}.", title(subject.kind))
}

/// Names the nodes that crashed between the two claims. Such a crash points to state that a node
/// did not keep on its disk.
fn describe_crashes(contradiction: &Contradiction, record: &RunRecord) -> Option<String> {
    let [from, until] = contradiction
        .claims
        .each_ref()
        .map(|it| it.at.saturating_duration_since(record.timeline.origin));
    let faults = faults_during(&record.course.faults, from, until).into_iter();
    let crashes = faults.filter(|it| it.effective && it.fault.ends_processes());
    let mut nodes = BTreeSet::from_iter(crashes.flat_map(|it| &it.targets));
    // `Writer` means that the voter has logged its own vote, so the voter is a known node.
    if let Some(Voter::Writer(voter)) = contradiction.subject.voter {
        // Only the voter's own crash matters, because only its disk keeps its vote.
        nodes.retain(|node| **node == node_name(voter));
    }
    if nodes.is_empty() {
        return None;
    }

    let suspicion = match contradiction.subject.kind {
        ClaimKind::Leads => "a term or a vote may not have survived that",
        _ => "either the first was not made durable, or its line is logged too early",
    };
    Some(format!(
        "  {} crashed in between: {suspicion}.",
        joined(nodes, ", ")
    ))
}
