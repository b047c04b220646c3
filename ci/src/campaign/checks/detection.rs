//! Checks failure detectors: which nodes suspect each other, compared with the faults.
//!
//! A node that is killed, paused or cut off must be suspected by all others, and in the end no node
//! may be. The system promises how soon ([`tribunal_runtime::adapter::System::detects`]) on an idle
//! machine, so it gets more time here. Only nodes that answered all the time are judged, and only
//! during faults that no other one overlaps. Temporary false suspicions are counted, but allowed:
//! such detectors only have to be right in the end.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::Context;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tribunal_histories::{Event, History, Kind, Process, Value};
use tribunal_nemesis::{FaultReport, Outcome, node_name, parse_node};
use tribunal_runtime::adapter::DetectionBound;

use crate::campaign::folder::RunFolder;
use crate::report::failure::FailureKind;
use crate::report::run::{Check, CheckTable};
use crate::terminal::units::HumanTime;

pub const NAME: &str = "detection";

/// Extra time for a busy machine.
const SLACK: Duration = Duration::from_millis(500);

/// The longest gap between answers of a node that is certainly running.
const ANSWER_GAP_MAX: Duration = Duration::from_millis(500);

/// How long a failed node may go unsuspected.
pub fn detection_limit(within: Duration) -> Duration {
    within + SLACK
}

/// How long false suspicions may last after the heal.
pub fn settle_time(within: Duration) -> Duration {
    2 * detection_limit(within)
}

pub struct DetectionRun<'a> {
    pub nodes: u8,
    pub faults: &'a [FaultReport],
    pub detects: Option<DetectionBound>,
    pub healed: Option<u64>,
}

/// In nanoseconds.
#[derive(Clone, Debug)]
struct NodeReply {
    sent_ns: u64,
    done_ns: u64,
    suspects: BTreeSet<u8>,
}

/// By node, in order.
type Replies = BTreeMap<u8, Vec<NodeReply>>;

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
    /// Every checker has other figures.
    #[serde(default)]
    figures: serde_json::Value,
}

#[derive(Deserialize)]
struct SavedFigures {
    promise: Option<DetectorPromise>,
    healed_ns: Option<u64>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
struct DetectorPromise {
    within_ms: u64,
    pairwise: bool,
}

/// Checks the history of a run again, with the faults from its verdict.
pub fn check_again(history: &History, verdict: &str) -> anyhow::Result<Check> {
    let saved: SavedVerdict = serde_json::from_str(verdict).context("read the run's verdict")?;
    let mine = saved.checks.iter().find(|check| check.checker == NAME);
    let figures = mine.map(|check| &check.figures);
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

fn replies(events: &[Event]) -> Replies {
    let mut asked: BTreeMap<u64, u64> = BTreeMap::new();
    let mut answers = Replies::new();
    for event in events {
        let Process::Client(process) = event.process else {
            continue;
        };
        if event.kind == Kind::Invoke {
            asked.insert(process, event.time);
            continue;
        }
        let (Kind::Ok, Some(asked)) = (event.kind, asked.get(&process)) else {
            continue;
        };
        let node = event.key.as_ref().and_then(node_number);
        if let (Some(node), Value::List(names)) = (node, &event.value) {
            answers.entry(node).or_default().push(NodeReply {
                sent_ns: *asked,
                done_ns: event.time,
                suspects: names.iter().filter_map(node_number).collect(),
            });
        }
    }
    answers
}

fn node_number(name: &Value) -> Option<u8> {
    match name {
        Value::Text(name) => parse_node(name),
        _ => None,
    }
}

/// In milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
struct Percentiles {
    min: f64,
    median: f64,
    p95: f64,
    max: f64,
}

impl Percentiles {
    /// Percentiles by the nearest rank.
    fn new(mut lengths: Vec<u64>) -> Option<Percentiles> {
        lengths.sort_unstable();
        let last = lengths.len().checked_sub(1)?;
        let rank = |percent: usize| (lengths.len() * percent).div_ceil(100).max(1) - 1;
        let at = |place: usize| lengths[place.min(last)] as f64 / 1e6;
        Some(Percentiles {
            min: at(0),
            median: at(rank(50)),
            p95: at(rank(95)),
            max: at(last),
        })
    }

    fn cell(spread: Option<Percentiles>) -> String {
        let each =
            spread.map(|it| [it.min, it.median, it.p95, it.max].map(|ms| format!("{ms:.0}")));
        each.map_or("–".to_owned(), |each| each.join(" / "))
    }
}

/// The figures for one kind of fault.
#[derive(Default)]
struct DetectionStats {
    faults: u64,
    /// Faults that no node suspected in time, although one should have.
    unnoticed: u64,
    /// The time until the first node suspected the failure, and until the last one did.
    first: Vec<u64>,
    last: Vec<u64>,
    /// Pairs of nodes that could be judged.
    judged: u64,
    /// Pairs without answers at the right time.
    unasked: u64,
    /// How long false suspicions lasted that began during such a fault.
    mistakes: Vec<u64>,
}

type StatsByFault = BTreeMap<&'static str, DetectionStats>;

const NO_FAULT: &str = "no fault";

/// A violation: the witness, and its text.
type Violation = (serde_json::Value, String);

fn violation(property: &str, shown: &str, evidence: serde_json::Value) -> Violation {
    let witness = json!({ "property": property, "evidence": evidence });
    (witness, format!("{property}: {shown}"))
}

fn judge(facts: &DetectionRun<'_>, answers: &Replies) -> Check {
    let mut stats: StatsByFault = BTreeMap::new();
    let mut broken = None;
    for fault in facts.faults.iter().filter(|fault| fault.effective) {
        let mine = stats.entry(fault.fault.name()).or_default();
        let found = facts.check_fault(fault, answers, mine);
        broken = broken.or(found);
    }
    for (kind, length) in facts.false_suspicions(answers) {
        stats.entry(kind).or_default().mistakes.push(length);
    }
    broken = broken.or_else(|| facts.check_accuracy(answers));
    let about = facts.about(&stats, answers);
    let mut check = match broken {
        Some((witness, shown)) => Check::invalid(NAME, about, witness, shown),
        None => match facts.why_unknown(&stats, answers) {
            Some(why) => Check::unknown(NAME, about, FailureKind::NothingToCheck.because(why)),
            None => Check::valid(NAME, about),
        },
    };
    check.figures = Some(figures(facts, &stats));
    check
}

impl DetectionRun<'_> {
    fn limit_ns(&self) -> u64 {
        self.detects
            .map_or(0, |detects| nanos(detection_limit(detects.within)))
    }

    /// The time in which a fault can cause suspicions.
    fn impact(&self, fault: &FaultReport) -> RangeInclusive<u64> {
        fault.times.began_ns..=end_ns(fault).saturating_add(self.limit_ns())
    }

    /// Pairs of nodes, the first of which should suspect the second.
    fn suspect_pairs(&self, fault: &FaultReport) -> Vec<(u8, u8)> {
        let all = || 1..=self.nodes;
        let hit = targets(fault);
        let pairs = all().flat_map(|one| all().map(move |other| (one, other)));
        let should = |(one, other): &(u8, u8)| match fault.shape {
            // The others hear nothing of its nodes the whole time.
            None if !fault.fault.info().nodes_were.is_empty() => {
                !hit.contains(one) && hit.contains(other)
            }
            Some(shape) if shape.has_sides() => hit.contains(one) != hit.contains(other),
            _ => false,
        };
        pairs.filter(should).collect()
    }

    /// Measures how soon nodes suspect those that a fault hits, and returns the first violation.
    fn check_fault(
        &self,
        fault: &FaultReport,
        answers: &Replies,
        stats: &mut DetectionStats,
    ) -> Option<Violation> {
        let began = fault.times.began_ns;
        let heals = fault.times.heal_began_ns.or(fault.times.healed_ns)?;
        let by = fault.times.effective_ns? + self.limit_ns();
        stats.faults += 1;
        let mut noticed = Vec::new();
        let mut broken = None;
        for (node, other) in self.suspect_pairs(fault) {
            let reply = answers.get(&node).map_or(&[][..], Vec::as_slice);
            let suspects = |reply: &&NodeReply| reply.suspects.contains(&other);
            let is_during = |reply: &&NodeReply| (began..=heals).contains(&reply.done_ns);
            let during = || reply.iter().filter(is_during);
            let before = reply.iter().rfind(|reply| reply.done_ns < began);
            // An earlier suspicion says nothing about the delay.
            if before.is_none_or(|reply| !suspects(&reply)) {
                noticed.push(during().find(suspects).map(|first| first.done_ns - began));
            }
            if by > heals || !self.is_judged(fault, (node, other), heals) {
                continue;
            }
            let seen_to_run =
                |last: &&NodeReply| last.sent_ns >= by && was_awake(reply, began, last.done_ns);
            match during().any(|reply| seen_to_run(&reply)) {
                true => stats.judged += 1,
                false => stats.unasked += 1,
            }
            if let Some(missed) = during().filter(seen_to_run).find(|reply| !suspects(reply)) {
                broken = broken.or(Some(self.missed(fault, (node, other), missed)));
            }
        }
        stats.unnoticed += u64::from(!noticed.is_empty() && noticed.iter().all(Option::is_none));
        stats.first.extend(noticed.iter().flatten().min());
        let all: Option<Vec<u64>> = noticed.into_iter().collect();
        stats.last.extend(all.and_then(|all| all.into_iter().max()));
        broken
    }

    /// Whether the system's promise applies: no other fault around this time can be an excuse.
    fn is_judged(&self, fault: &FaultReport, (node, other): (u8, u8), until: u64) -> bool {
        let Some(detects) = self.detects else {
            return false;
        };
        let matters = |it: &&FaultReport| {
            let felt = self.impact(it);
            it.id != fault.id
                && it.outcome != Outcome::Skipped
                && *felt.start() <= until
                && *felt.end() >= fault.times.began_ns
                && (!detects.pairwise || affects_pair(it, node, other))
        };
        !self.faults.iter().any(|it| matters(&it))
    }

    fn missed(&self, fault: &FaultReport, (node, other): (u8, u8), reply: &NodeReply) -> Violation {
        let (node, other) = (node_name(node), node_name(other));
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
        violation("Strong Completeness", &shown, evidence)
    }

    /// How long reachable nodes were suspected, with the kind of fault during which that began.
    fn false_suspicions(&self, answers: &Replies) -> Vec<(&'static str, u64)> {
        let first = answers.values().filter_map(|reply| reply.first());
        let began = first.map(|reply| reply.done_ns).min().unwrap_or_default();
        let mut wrong = Vec::new();
        for (node, reply) in answers {
            for other in (1..=self.nodes).filter(|other| other != node) {
                let mut since = None;
                for reply in reply {
                    let excused = reply.done_ns < began + self.limit_ns()
                        || self.is_excused(*node, other, reply.done_ns);
                    match (reply.suspects.contains(&other) && !excused, since) {
                        (true, None) => since = Some(reply.done_ns),
                        (false, Some(from)) => {
                            wrong.push((self.fault_at(from), reply.done_ns - from));
                            since = None;
                        }
                        _ => {}
                    }
                }
                if let (Some(from), Some(last)) = (since, reply.last()) {
                    wrong.push((self.fault_at(from), last.done_ns - from));
                }
            }
        }
        wrong
    }

    /// Whether a current or recent fault justifies a suspicion.
    fn is_excused(&self, node: u8, other: u8, at: u64) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|fault| self.impact(fault).contains(&at) && affects_pair(fault, node, other))
    }

    /// The kind of the latest active fault.
    fn fault_at(&self, at: u64) -> &'static str {
        let is_open = |fault: &&FaultReport| (fault.times.began_ns..=end_ns(fault)).contains(&at);
        let open = self.faults.iter().filter(is_open);
        let latest = open.max_by_key(|fault| fault.times.began_ns);
        latest.map_or(NO_FAULT, |fault| fault.fault.name())
    }

    /// Finds a node that is suspected in every answer since half of the time to settle was over.
    fn check_accuracy(&self, answers: &Replies) -> Option<Violation> {
        let (healed, detects) = (self.healed?, self.detects?);
        let by = healed + nanos(settle_time(detects.within));
        let half = healed + nanos(settle_time(detects.within)) / 2;
        for (node, reply) in answers {
            let after: Vec<&NodeReply> =
                reply.iter().filter(|reply| reply.sent_ns >= half).collect();
            let last = after.last().filter(|last| last.sent_ns >= by);
            let Some(last) = last else { continue };
            let suspected = |other: &u8| after.iter().all(|reply| reply.suspects.contains(other));
            if let Some(other) = last.suspects.iter().find(|other| suspected(other)) {
                let (node, other) = (node_name(*node), node_name(*other));
                let time = HumanTime::nanos(last.sent_ns - healed);
                let count = after.len();
                let shown = format!(
                    "{node} still suspects {other} {time} after everything was healed, as in its last {count} answers"
                );
                let evidence = json!({
                    "node": node,
                    "suspected": other,
                    "healed_ns": healed,
                    "asked_ns": last.sent_ns,
                    "answers": count,
                });
                return Some(violation("Eventual Strong Accuracy", &shown, evidence));
            }
        }
        None
    }

    fn about(&self, stats: &StatsByFault, answers: &Replies) -> String {
        let count: usize = answers.values().map(Vec::len).sum();
        let judged: u64 = stats.values().map(|stats| stats.judged).sum();
        let wrong: usize = stats.values().map(|stats| stats.mistakes.len()).sum();
        format!(
            "{count} answers from {} nodes; {judged} failures had to be suspected in time; {wrong} false suspicions",
            answers.len()
        )
    }

    /// Why the answers are not enough for a verdict.
    fn why_unknown(&self, stats: &StatsByFault, answers: &Replies) -> Option<String> {
        if let Some(node) = (1..=self.nodes).find(|node| !answers.contains_key(node)) {
            return Some(format!("{} gave no answer", node_name(node)));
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
                 it; try --faults kill, so that faults do not overlap",
                HumanTime::nanos(self.limit_ns())
            ),
            _ => "no node answered throughout a fault, until the time by which it had to notice it"
                .to_owned(),
        })
    }
}

/// Whether a node answered all the time.
fn was_awake(reply: &[NodeReply], from: u64, to: u64) -> bool {
    let answered = reply.iter().map(|reply| reply.done_ns);
    let answered = answered.filter(|told| (from..=to).contains(told));
    let times = [from].into_iter().chain(answered).chain([to]);
    times.is_sorted_by(|before, next| next - before <= nanos(ANSWER_GAP_MAX))
}

/// Whether a fault hits one of two nodes, or separates them.
fn affects_pair(fault: &FaultReport, node: u8, other: u8) -> bool {
    let hit = targets(fault);
    match fault.shape {
        Some(shape) if !shape.has_sides() => true,
        Some(_) => hit.contains(&node) != hit.contains(&other),
        // A detector should not depend on the time of day.
        None => fault.clock.is_none() && (hit.contains(&node) || hit.contains(&other)),
    }
}

/// When a fault could no longer have effects.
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

fn figures(facts: &DetectionRun<'_>, stats: &StatsByFault) -> CheckTable {
    let promise = facts.detects.map(|detects| DetectorPromise {
        within_ms: detects.within.as_millis() as u64,
        pairwise: detects.pairwise,
    });
    let within = facts.detects.map(|detects| detection_limit(detects.within));
    let mut kinds = Vec::new();
    let titles = [
        ["fault", "count", "unnoticed", "noticed first, ms"],
        ["by all, ms", "judged", "false", "lasting, ms"],
    ];
    let titles = titles.as_flattened().iter();
    let mut rows = vec![titles.map(ToString::to_string).collect()];
    for (kind, stats) in stats {
        let first = Percentiles::new(stats.first.clone());
        let last = Percentiles::new(stats.last.clone());
        let wrong = Percentiles::new(stats.mistakes.clone());
        kinds.push(json!({
            "fault": kind,
            "count": stats.faults,
            "unnoticed": stats.unnoticed,
            "first_ms": first,
            "last_ms": last,
            "judged": stats.judged,
            "unasked": stats.unasked,
            "false_suspicions": { "count": stats.mistakes.len(), "lasting_ms": wrong },
        }));
        rows.push(vec![
            (*kind).to_owned(),
            stats.faults.to_string(),
            stats.unnoticed.to_string(),
            Percentiles::cell(first),
            Percentiles::cell(last),
            stats.judged.to_string(),
            stats.mistakes.len().to_string(),
            Percentiles::cell(wrong),
        ]);
    }
    CheckTable {
        data: json!({
            "promise": promise,
            "allowed_ms": within.map(|within| within.as_millis() as u64),
            "healed_ns": facts.healed,
            "by_fault": kinds,
        }),
        title: "time until a failure is suspected: min / median / p95 / max".to_owned(),
        rows,
    }
}

#[cfg(test)]
mod tests;
