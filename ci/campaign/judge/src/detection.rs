//! Checks failure detectors, by comparing the nodes' suspicions with the faults.
//!
//! During the run, clients keep asking each node which nodes it suspects. Two properties are
//! checked on these responses:
//!
//! - *Strong Completeness*: a node that is killed, paused or cut off must be suspected by all
//!   others. The system promises how soon ([`tribunal_runtime::adapter::System::detects`]). That
//!   promise is for an idle host, so `detection_limit` adds some slack. Only a node that responded
//!   all the time can be blamed, and only if no overlapping fault excuses it.
//! - *Eventual Strong Accuracy*: some time after the heal, no node may be suspected. Earlier false
//!   suspicions are counted for the report's figures, but allowed.
//!
//! Times are in nanoseconds since the history began.
//!
//! Suppose that nodes have 800 ms to notice a failure, and n3 is paused from 1 s to 3 s:
//!
//! | response of n1 | verdict |
//! |---|---|
//! | at 1.5 s, it suspects no node | allowed: it has until 1.8 s |
//! | at 2 s, it suspects no node | invalid: Strong Completeness |
//! | long after the heal, it has suspected n3 in every response | invalid: Eventual Strong Accuracy |

mod figures;
mod replies;

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use anyhow::Context;
use serde::Deserialize;
use serde_json::json;
use tribunal_histories::History;
use tribunal_nemesis::{FaultReport, Outcome, node_name, parse_node};
use tribunal_plan::checks::{detection_limit, settle_time};
use tribunal_plan::folder::RunFolder;
use tribunal_report::failure::{FailureKind, Waited};
use tribunal_report::phase::Phase;
use tribunal_report::run::Check;
use tribunal_runtime::adapter::DetectionBound;
use tribunal_terminal::units::{HumanTime, Time};

use self::figures::{DetectionStats, DetectorPromise, StatsByFault, figures};
use self::replies::{NodeReply, Replies, replies};

pub const NAME: &str = "detection";

/// The longest gap between the responses of a node that is certainly running.
const ANSWER_GAP_MAX: Duration = Duration::from_millis(500);

/// The facts of a run that the check needs besides its history.
pub struct DetectionRun<'a> {
    pub nodes: u8,
    pub faults: &'a [FaultReport],
    /// The system's promise of how soon a failure is suspected. Without one, neither property is
    /// checked.
    pub detects: Option<DetectionBound>,
    /// The time at which all faults were healed, if they were.
    pub healed: Option<u64>,
}

pub fn check(facts: &DetectionRun<'_>, folder: &RunFolder) -> anyhow::Result<Check> {
    let history = History::open(&folder.history()).context("read back the history")?;
    Ok(judge(facts, &replies(&history.events)))
}

/// The parts of a run's verdict that are needed to check its history again.
#[derive(Deserialize)]
struct SavedVerdict {
    nodes: u8,
    faults: Vec<FaultReport>,
    checks: Vec<SavedCheck>,
}

#[derive(Deserialize)]
struct SavedCheck {
    checker: String,
    /// The check's figures, whose shape differs from checker to checker.
    #[serde(default)]
    figures: serde_json::Value,
}

#[derive(Deserialize)]
struct SavedFigures {
    promise: Option<DetectorPromise>,
    healed_ns: Option<u64>,
}

/// Checks the history of a run again, with the faults from its verdict.
pub fn check_again(history: &History, verdict: &str) -> anyhow::Result<Check> {
    let saved: SavedVerdict = serde_json::from_str(verdict).context("read the run's verdict")?;
    let saved_check = saved.checks.iter().find(|check| check.checker == NAME);
    let figures = saved_check.map(|check| &check.figures);
    let figures = figures.filter(|figures| figures.is_object());
    let figures = figures.context("find the figures of `detection` in the run's verdict")?;
    let figures = SavedFigures::deserialize(figures).context("read the run's verdict")?;

    let facts = DetectionRun {
        nodes: saved.nodes,
        faults: &saved.faults,
        detects: figures.promise.map(|promise| DetectionBound {
            within: Duration::from_millis(promise.within_ms),
            pairwise: promise.pairwise,
        }),
        healed: figures.healed_ns,
    };
    Ok(judge(&facts, &replies(&history.events)))
}

/// The row of the figures for false suspicions that began outside any fault.
const NO_FAULT: &str = "no fault";

struct Violation {
    witness: serde_json::Value,
    shown: String,
}

impl Violation {
    fn new(property: &str, shown: &str, evidence: serde_json::Value) -> Violation {
        Violation {
            witness: json!({ "property": property, "evidence": evidence }),
            shown: format!("{property}: {shown}"),
        }
    }
}

/// A node, and another one that it may suspect.
#[derive(Clone, Copy)]
struct NodePair {
    node: u8,
    other: u8,
}

fn judge(facts: &DetectionRun<'_>, replies_by_node: &Replies) -> Check {
    // The figures need every fault, so the first violation does not end the loop.
    let mut stats = StatsByFault::new();
    let mut violation = None;
    for fault in facts.faults.iter().filter(|fault| fault.effective) {
        let of_kind = stats.entry(fault.fault.name()).or_default();
        violation = violation.or(facts.check_completeness(fault, replies_by_node, of_kind));
    }
    facts.add_false_suspicions(replies_by_node, &mut stats);
    let violation = violation.or_else(|| facts.check_accuracy(replies_by_node));

    let about = facts.about(&stats, replies_by_node);
    let mut check = if let Some(Violation { witness, shown }) = violation {
        let waited = Waited::Through(Phase::Load..=Phase::FinalReads);
        Check::invalid(NAME, about, witness, shown, waited)
    } else if let Some(why) = facts.why_unknown(&stats, replies_by_node) {
        Check::unknown(NAME, about, FailureKind::NothingToCheck.because(why))
    } else {
        Check::valid(NAME, about)
    };
    check.figures = Some(figures(facts, &stats));
    check
}

impl DetectionRun<'_> {
    /// Returns the time that nodes have to notice a failure.
    fn limit_ns(&self) -> u64 {
        self.detects
            .map_or(0, |detects| nanos(detection_limit(detects.within)))
    }

    /// Returns the period in which a fault can cause suspicions.
    fn impact(&self, fault: &FaultReport) -> RangeInclusive<u64> {
        fault.times.began_ns..=end_ns(fault).saturating_add(self.limit_ns())
    }

    /// Returns the pairs of nodes in which, under this fault, the first should suspect the second.
    fn suspect_pairs(&self, fault: &FaultReport) -> Vec<NodePair> {
        let all = || 1..=self.nodes;
        let hit = targets(fault);
        let pairs = all().flat_map(|node| all().map(move |other| NodePair { node, other }));
        // A node that is killed or paused must be suspected by the others. A partition has a
        // `shape`. If that has two sides, each must suspect the other. Other shapes, such as a
        // ring, and all other faults require nothing.
        let should_suspect = |NodePair { node, other }: &NodePair| match fault.shape {
            None if fault.fault.silent_state().is_some() => {
                !hit.contains(node) && hit.contains(other)
            }
            Some(shape) if shape.has_sides() => hit.contains(node) != hit.contains(other),
            _ => false,
        };
        pairs.filter(should_suspect).collect()
    }

    /// Measures how soon nodes suspect those that a fault hits, and returns the first violation.
    fn check_completeness(
        &self,
        fault: &FaultReport,
        replies_by_node: &Replies,
        stats: &mut DetectionStats,
    ) -> Option<Violation> {
        let began = fault.times.began_ns;
        let heals = fault.times.heal_began_ns.or(fault.times.healed_ns)?;
        let deadline = fault.times.effective_ns? + self.limit_ns();
        stats.faults += 1;

        let mut delays = Vec::new();
        let mut violation = None;
        for pair in self.suspect_pairs(fault) {
            let replies = replies_by_node
                .get(&pair.node)
                .map_or(&[][..], Vec::as_slice);
            let suspects = |reply: &&NodeReply| reply.suspects.contains(&pair.other);
            let during = replies
                .iter()
                .filter(|reply| (began..=heals).contains(&reply.done_ns));

            // Measure the delay only if the node did not already suspect the other before the
            // fault.
            let before = replies.iter().rfind(|reply| reply.done_ns < began);
            if before.is_none_or(|reply| !suspects(&reply)) {
                let first = during.clone().find(suspects);
                delays.push(first.map(|reply| reply.done_ns - began));
            }
            // A fault that is healed before the deadline need not be noticed.
            if deadline > heals || !self.promise_applies(fault, pair, heals) {
                continue;
            }

            // After the deadline, a node that has run all the time must suspect the other one.
            let mut due = during
                .filter(|reply| {
                    reply.sent_ns >= deadline && was_awake(replies, began, reply.done_ns)
                })
                .peekable();
            // The node gave no such response before the heal, so this pair proves nothing.
            if due.peek().is_none() {
                stats.unasked += 1;
                continue;
            }
            stats.judged += 1;
            if let Some(reply) = due.find(|reply| !suspects(reply)) {
                violation.get_or_insert_with(|| self.missed_failure(fault, pair, reply));
            }
        }

        stats.add_delays(delays);
        violation
    }

    /// Returns whether the system's promise applies to this pair, from the beginning of `fault` to
    /// `until`. Another fault in that time is an excuse. A `pairwise` promise says that a node's
    /// opinion of another does not depend on third nodes, so only a fault on the pair itself
    /// counts.
    fn promise_applies(&self, fault: &FaultReport, pair: NodePair, until: u64) -> bool {
        let Some(detects) = self.detects else {
            return false;
        };
        let is_excuse = |it: &&FaultReport| {
            let felt = self.impact(it);
            it.id != fault.id
                && it.outcome != Outcome::Skipped
                && *felt.start() <= until
                && *felt.end() >= fault.times.began_ns
                && (!detects.pairwise || affects_pair(it, pair))
        };
        !self.faults.iter().any(|it| is_excuse(&it))
    }

    fn missed_failure(&self, fault: &FaultReport, pair: NodePair, reply: &NodeReply) -> Violation {
        let (node, other) = (node_name(pair.node), node_name(pair.other));
        let after = reply.sent_ns - fault.times.effective_ns.unwrap_or(fault.times.began_ns);
        let allowed = HumanTime::nanos(self.limit_ns());
        let which = format!("{} ({} {})", fault.id, fault.fault, fault.targets.join(" "));
        let when = format!(
            "{} after fault {which} took effect",
            HumanTime::nanos(after)
        );
        let shown = format!("{node} did not suspect {other} {when}; the limit is {allowed}");

        let evidence = json!({
            "fault": fault.id,
            "node": node,
            "unsuspected": other,
            "asked_ns": reply.sent_ns,
            "effective_ns": fault.times.effective_ns,
            "allowed_ns": self.limit_ns(),
        });
        Violation::new("Strong Completeness", &shown, evidence)
    }

    /// Adds the lengths of false suspicions to the figures, each under the fault during which it
    /// began.
    fn add_false_suspicions(&self, replies_by_node: &Replies, stats: &mut StatsByFault) {
        // Ignore the start, where nodes need as long to hear of each other as they need to notice a
        // failure.
        let first = replies_by_node
            .values()
            .filter_map(|replies| replies.first());
        let began = first.map(|reply| reply.done_ns).min().unwrap_or_default();
        let warmed_up = began + self.limit_ns();

        for (&node, replies) in replies_by_node {
            for other in (1..=self.nodes).filter(|other| *other != node) {
                let is_false = |reply: &NodeReply| {
                    reply.suspects.contains(&other)
                        && reply.done_ns >= warmed_up
                        && !self.is_excused(NodePair { node, other }, reply.done_ns)
                };
                for span in spans_while(replies, is_false) {
                    let of_kind = stats.entry(self.fault_at(span.start)).or_default();
                    of_kind.mistakes.push(span.end - span.start);
                }
            }
        }
    }

    /// Returns whether a current or recent fault justifies a suspicion.
    fn is_excused(&self, pair: NodePair, at: u64) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|fault| self.impact(fault).contains(&at) && affects_pair(fault, pair))
    }

    /// Returns the kind of the latest fault that is active at this time.
    fn fault_at(&self, at: u64) -> &'static str {
        let is_open = |fault: &&FaultReport| (fault.times.began_ns..=end_ns(fault)).contains(&at);
        let open = self.faults.iter().filter(is_open);
        let latest = open.max_by_key(|fault| fault.times.began_ns);
        latest.map_or(NO_FAULT, |fault| fault.fault.name())
    }

    /// Finds a false suspicion that lasts after the heal. If nodes have 4 s to settle, one node
    /// must suspect another in every response from 2 s on, and one of those must come after 4 s. A
    /// brief false suspicion does not cover that whole span, so it is not blamed.
    fn check_accuracy(&self, replies_by_node: &Replies) -> Option<Violation> {
        let (healed, detects) = (self.healed?, self.detects?);
        let settle = nanos(settle_time(detects.within));

        for (node, replies) in replies_by_node {
            let is_late = |reply: &&NodeReply| reply.sent_ns >= healed + settle / 2;
            let late: Vec<&NodeReply> = replies.iter().filter(is_late).collect();
            // Blame a node only if it was asked after the whole time to settle.
            let Some(last) = late.last().filter(|last| last.sent_ns >= healed + settle) else {
                continue;
            };

            let is_in_all = |other: &&u8| late.iter().all(|reply| reply.suspects.contains(other));
            if let Some(&other) = last.suspects.iter().find(is_in_all) {
                let pair = NodePair { node: *node, other };
                return Some(lasting_suspicion(pair, healed, last, late.len()));
            }
        }
        None
    }

    fn about(&self, stats: &StatsByFault, replies_by_node: &Replies) -> String {
        let count: usize = replies_by_node.values().map(Vec::len).sum();
        let judged: u64 = stats.values().map(|stats| stats.judged).sum();
        let wrong: usize = stats.values().map(|stats| stats.mistakes.len()).sum();
        format!(
            "{count} responses from {} nodes; {judged} failures had to be suspected in time; {wrong} false suspicions",
            replies_by_node.len()
        )
    }

    /// Returns the reason why the responses are not enough for a verdict.
    fn why_unknown(&self, stats: &StatsByFault, replies_by_node: &Replies) -> Option<String> {
        if let Some(node) = (1..=self.nodes).find(|node| !replies_by_node.contains_key(node)) {
            return Some(format!("{} gave no response", node_name(node)));
        }

        let judged = stats.values().any(|stats| stats.judged > 0);
        let mut in_effect = self.faults.iter().filter(|fault| fault.effective);
        let noticeable = in_effect.any(|fault| !self.suspect_pairs(fault).is_empty());
        if self.detects.is_none() || judged || !noticeable {
            return None;
        }

        let unasked: u64 = stats.values().map(|stats| stats.unasked).sum();
        Some(match unasked {
            0 => format!(
                "no fault lasted for {} without overlapping another, and nodes have that long to notice \
                 it; try --faults kill --fault-lasts {}, so that faults are long and do not overlap",
                HumanTime::nanos(self.limit_ns()),
                Time::rounded_up(2 * Duration::from_nanos(self.limit_ns()))
            ),
            _ => "no node answered throughout a fault, until the time by which it had to notice it"
                .to_owned(),
        })
    }
}

/// Returns the violation of a node that has suspected another in its `count` responses up to
/// `last`.
fn lasting_suspicion(pair: NodePair, healed: u64, last: &NodeReply, count: usize) -> Violation {
    let (node, other) = (node_name(pair.node), node_name(pair.other));
    let time = HumanTime::nanos(last.sent_ns - healed);
    let shown = format!(
        "{node} still suspects {other} {time} after everything was healed, as in its last {count} responses"
    );

    let evidence = json!({
        "node": node,
        "suspected": other,
        "healed_ns": healed,
        "asked_ns": last.sent_ns,
        "answers": count,
    });
    Violation::new("Eventual Strong Accuracy", &shown, evidence)
}

/// Returns the periods from a reply for which `holds` is true to the next reply for which it is
/// not, or to the last reply.
fn spans_while(replies: &[NodeReply], holds: impl Fn(&NodeReply) -> bool) -> Vec<Range<u64>> {
    let mut spans = Vec::new();
    let mut since = None;
    for reply in replies {
        if holds(reply) {
            since.get_or_insert(reply.done_ns);
        } else if let Some(from) = since.take() {
            spans.push(from..reply.done_ns);
        }
    }

    if let (Some(from), Some(last)) = (since, replies.last()) {
        spans.push(from..last.done_ns);
    }
    spans
}

/// Returns whether a node responded without a long gap between `from` and `to`.
fn was_awake(replies: &[NodeReply], from: u64, to: u64) -> bool {
    let answered = replies.iter().map(|reply| reply.done_ns);
    let answered = answered.filter(|time| (from..=to).contains(time));
    let times = [from].into_iter().chain(answered).chain([to]);
    // `is_sorted_by` serves here to test every pair of neighbouring times.
    times.is_sorted_by(|before, next| next - before <= nanos(ANSWER_GAP_MAX))
}

/// Returns whether a fault hits one of two nodes, or separates them.
fn affects_pair(fault: &FaultReport, NodePair { node, other }: NodePair) -> bool {
    let hit = targets(fault);
    match fault.shape {
        Some(shape) if !shape.has_sides() => true,
        Some(_) => hit.contains(&node) != hit.contains(&other),
        // A clock fault is no excuse, because a detector should not depend on the time of day.
        None => fault.clock.is_none() && (hit.contains(&node) || hit.contains(&other)),
    }
}

/// Returns the time after which a fault could no longer have effects.
fn end_ns(fault: &FaultReport) -> u64 {
    match fault.outcome {
        Outcome::Skipped => fault.times.began_ns,
        _ => fault.times.healed_ns.unwrap_or(u64::MAX),
    }
}

fn targets(fault: &FaultReport) -> BTreeSet<u8> {
    let names = fault.targets.iter();
    names.filter_map(|name| parse_node(name)).collect()
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
