//! Transactions before their judge: one level after the other.

use std::cell::OnceCell;

use tribunal_histories::transactions::{Does, Fate, Seen, Transactions};
use tribunal_histories::{History, HistoryError, Nil};

use super::anomaly::{Anomaly, Evidence};
use super::cycles::{self, RO};
use super::graph::{Builder, Graph, Outline, RW};
use super::level::{Guarantee, KeepsTo, Level, Levels};
use super::small::Small;
use super::versions::Versions;
use super::{Report, Told, Witness, cursor, explain, order, visible};
use crate::linearizability::meter::Meter;
use crate::{Limit, Limits, Verdict};

/// Transactions whose versions are known, to be judged at any level.
pub struct Case<'a> {
    versions: Versions<'a>,
    /// Who must stand before whom, by whose order counts beside.
    outlines: [OnceCell<Outline>; 3],
}

/// A transaction appends a value which is not new to its list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repeated {
    /// Index of the event that began it.
    pub index: u64,
}

impl Repeated {
    /// The same with its place in the history.
    pub(crate) fn told(self, history: &History) -> HistoryError {
        let expected = "values that nothing else writes to their keys".to_owned();
        history.malformed(self.index, expected)
    }
}

/// What is known of a level.
pub(super) enum Found {
    Holds,
    Broken(Anomaly, Evidence),
    /// Neither is known; which limit was met, if one was.
    Open(Option<Limit>),
}

impl<'a> Case<'a> {
    /// Looks at who wrote and read what. `nil` says what a read of nothing means, if not what
    /// the transactions say.
    ///
    /// # Errors
    ///
    /// If a transaction appends a value which is not new to its list.
    pub fn of(all: &'a Transactions, nil: Option<Nil>) -> Result<Self, Repeated> {
        let versions = Versions::of(all, nil.unwrap_or(all.nil)).map_err(|txn| Repeated {
            index: all.txns[txn as usize].invoked,
        })?;
        Ok(Case {
            versions,
            outlines: Default::default(),
        })
    }

    /// The same, unless a limit was met.
    pub(super) fn within(
        all: &'a Transactions,
        nil: Option<Nil>,
        meter: Option<&Meter<'_>>,
    ) -> Result<Option<Self>, Repeated> {
        let mut share = meter.map(Meter::share);
        // What is known of versions takes as much again, and so does a graph.
        let mut goes_on = |parts: usize| {
            let share = share.as_mut();
            share.is_none_or(|share| share.goes_on(parts * all.bytes()))
        };
        if !goes_on(2) {
            return Ok(None);
        }
        let case = Case::of(all, nil)?;
        Ok(goes_on(3).then_some(case))
    }

    /// Judges them at a level; the order of versions that nobody can tell is looked for within
    /// limits.
    pub fn at(&self, level: Level, limits: &Limits) -> Report {
        self.judge(level, Some(&Meter::new(limits)))
    }

    /// The levels that they are known to have, and those that they are known not to have.
    pub fn levels(&self, known: &[(Level, bool)], limits: &Limits) -> Levels {
        let meter = Meter::new(limits);
        let mut levels = Levels::of(known);
        // What a plain level breaks its strong ones break as well.
        let guarantees = Level::ALL.into_iter().rev().step_by(3);
        for Level { guarantee, .. } in guarantees {
            for keeps_to in [KeepsTo::Nothing, KeepsTo::Time, KeepsTo::Sessions] {
                let level = Level {
                    guarantee,
                    keeps_to,
                };
                if levels.tell(level).is_none()
                    && let Some(holds) = self.holds(level, &meter)
                {
                    levels.add(level, holds);
                }
            }
        }
        levels
    }

    /// What is known of versions, unless that contradicts a level.
    pub(super) fn versions_for(&self, level: Level) -> Option<&Versions<'a>> {
        let versions = &self.versions;
        let is_free = versions.findings.against(level.guarantee).is_none() && !versions.is_broken;
        let has_cycle = || cycles::may_have(self.outline(level.keeps_to), level);
        (is_free && !has_cycle()).then_some(versions)
    }

    fn outline(&self, keeps_to: KeepsTo) -> &Outline {
        let outline = &self.outlines[keeps_to as usize];
        outline.get_or_init(|| self.versions.outline(keeps_to))
    }

    fn holds(&self, level: Level, meter: &Meter<'_>) -> Option<bool> {
        if self.versions.findings.against(level.guarantee).is_some() {
            return Some(false);
        }
        match self.beside_findings(level, Some(meter), false) {
            Found::Holds => Some(true),
            Found::Broken(..) => Some(false),
            Found::Open(_) => None,
        }
    }

    pub(super) fn judge(&self, level: Level, meter: Option<&Meter<'_>>) -> Report {
        let Versions { all, findings, .. } = &self.versions;
        let finding = findings.against(level.guarantee);
        // A search says no more where something is wrong already.
        let meter = meter.filter(|_| finding.is_none());
        let found = self.beside_findings(level, meter, true);
        let mut anomalies: Vec<Anomaly> = findings.0.iter().map(|(anomaly, _)| *anomaly).collect();
        let invoked = |txn: &u32| all.txns[*txn as usize].invoked;
        let told = |txn: &u32| Told::of(all, *txn);
        let witness = |(anomaly, evidence): &(Anomaly, Evidence)| {
            let transactions = evidence.transactions.iter();
            Witness {
                anomaly: *anomaly,
                why: evidence.why.clone(),
                links: evidence.links.clone(),
                operations: transactions.clone().map(invoked).collect(),
                transactions: transactions.take(TRANSACTIONS_MAX).map(told).collect(),
            }
        };
        let mut unordered_keys = self.versions.unordered_keys(level);
        let verdict = match (finding, found) {
            (finding, Found::Broken(anomaly, evidence)) => {
                anomalies.push(anomaly);
                anomalies.sort_unstable();
                let cycle = (anomaly, evidence);
                Verdict::Invalid(witness(finding.unwrap_or(&cycle)))
            }
            (Some(finding), _) => Verdict::Invalid(witness(finding)),
            (None, Found::Holds) => {
                unordered_keys = 0;
                Verdict::Valid
            }
            (None, Found::Open(Some(limit))) => Verdict::Unknown(limit),
            // Nothing was looked for, and no anomaly shows.
            (None, Found::Open(None)) if meter.is_none() => Verdict::Valid,
            (None, Found::Open(None)) => Verdict::unknown(match self.versions.is_broken {
                true => "reads contradict each other, so the order of the writes is unknown",
                false => "the order of the writes is unknown, and no search can decide this level",
            }),
        };
        Report {
            verdict,
            anomalies,
            unordered_keys,
            ..counted(all)
        }
    }

    /// What is known of a level but for the findings.
    fn beside_findings(&self, level: Level, meter: Option<&Meter<'_>>, tells_why: bool) -> Found {
        use Guarantee::*;
        let versions = &self.versions;
        if versions.is_broken {
            return Found::Open(None);
        }
        let outline = self.outline(level.keeps_to);
        let mut is_open = false;
        if cycles::may_have(outline, level) {
            if !tells_why && cycles::is_decided_by_kinds(level.guarantee) {
                return Found::Broken(Anomaly::NoOrder, Evidence::default());
            }
            let mut graph = versions.graph(level.keeps_to);
            self.part_readers(level, &mut graph);
            match cycles::find(&graph, level) {
                cycles::Found::Cycle(cycle) => {
                    let (anomaly, evidence) = explain::evidence(versions.all, &graph, &cycle);
                    return Found::Broken(anomaly, evidence);
                }
                cycles::Found::Ended => is_open = true,
                cycles::Found::None => {}
            }
        }
        match level.guarantee {
            // Any order of what depends on nothing else will do.
            ReadUncommitted | ReadCommitted if !versions.has_doubts() => return Found::Holds,
            MonotonicAtomicView | ReadAtomic | Causal => {
                match visible::find(versions, outline, level) {
                    Found::Open(_) => is_open = true,
                    found => return found,
                }
            }
            CursorStability => {
                if let Some((anomaly, evidence)) = cursor::find(versions) {
                    return Found::Broken(anomaly, evidence);
                }
            }
            _ => {}
        }
        if !is_open && versions.unordered_keys(level) == 0 {
            return Found::Holds;
        }
        self.with_an_order(level, meter)
    }

    /// Looks for an order of versions that nobody can tell.
    fn with_an_order(&self, level: Level, meter: Option<&Meter<'_>>) -> Found {
        use Guarantee::*;
        let versions = &self.versions;
        let at = |guarantee| Level { guarantee, ..level };
        // What shows the stronger one is enough for the weaker.
        let (guessed, decided) = match level.guarantee {
            guarantee if order::is_for(guarantee) => (level, level),
            UpdateSerializable => (level, at(Serializable)),
            _ => (at(ParallelSnapshotIsolation), at(SnapshotIsolation)),
        };
        let is_free = |level: Level| versions.findings.against(level.guarantee).is_none();
        if is_free(guessed) && self.is_guessed_rightly(guessed) {
            return Found::Holds;
        }
        let Some(meter) = meter else {
            return Found::Open(None);
        };
        if decided != level
            && let Some(small) = Small::of(versions, level)
        {
            let mut goes_on = || meter.goes_on();
            return match small.holds(&mut goes_on) {
                Some(true) => Found::Holds,
                Some(false) => {
                    let evidence = Evidence::without_order(small.blamed(&mut goes_on));
                    Found::Broken(Anomaly::NoOrder, evidence)
                }
                None => Found::Open(Some(Limit::of(meter, UNSOUND))),
            };
        }
        let is_refuted =
            || !is_free(decided) || cycles::may_have(self.outline(level.keeps_to), decided);
        if decided != level && is_refuted() {
            return Found::Open(None);
        }
        match order::find(versions, decided, meter) {
            order::Found::Order(_) => Found::Holds,
            order::Found::None(anomaly, evidence) if decided == level => {
                Found::Broken(anomaly, evidence)
            }
            order::Found::None(..) => Found::Open(None),
            order::Found::Unknown => Found::Open(Some(Limit::of(meter, UNSOUND))),
        }
    }

    /// Whether a level holds if versions whose order nobody knows came in that of time.
    fn is_guessed_rightly(&self, level: Level) -> bool {
        let versions = &self.versions;
        if versions.has_doubts() {
            return false;
        }
        let (count, guess) = (versions.all.txns.len(), |sink: &mut Builder| {
            versions.guess(level, sink)
        });
        if !cycles::may_have(&Builder::outline(count, &guess), level) {
            return true;
        }
        if cycles::is_decided_by_kinds(level.guarantee) {
            return false;
        }
        let mut graph = Builder::graph(count, &guess);
        self.part_readers(level, &mut graph);
        matches!(cycles::find(&graph, level), cycles::Found::None)
    }

    /// Gives read-write edges of those that only read a kind of their own, where that matters.
    fn part_readers(&self, level: Level, graph: &mut Graph) {
        if level.guarantee != Guarantee::UpdateSerializable {
            return;
        }
        let all = self.versions.all;
        let writes = |txn: u32| {
            let mut micros = all.micros_of(txn);
            micros.any(|place| all.is_write(place))
        };
        for edge in graph.edges.iter_mut().filter(|edge| edge.kind == RW) {
            if !writes(edge.from) {
                edge.kind = RO;
            }
        }
    }
}

/// Why no order was found, and no proof that there is none, where no limit was met.
const UNSOUND: &str = "the checker found an order that turned out to be wrong";

/// So many transactions of a witness are told whole.
const TRANSACTIONS_MAX: usize = 100;

/// What is said where a limit was met before anything was found.
pub(super) fn unfinished(all: &Transactions, meter: Option<&Meter<'_>>) -> Report {
    let limit = meter.map(|meter| Verdict::Unknown(Limit::of(meter, "")));
    Report {
        verdict: limit.unwrap_or_else(|| Verdict::unknown("")),
        ..counted(all)
    }
}

/// What there is to judge.
fn counted(all: &Transactions) -> Report {
    let is_read = |place: &u32| match all.does(*place) {
        Does::Reads(Seen::Unknown) | Does::Writes(_) => false,
        Does::Reads(Seen::Nothing) => all.nil == Nil::Initial,
        Does::Reads(_) => true,
    };
    let committed = all.txns.iter().filter(|txn| txn.fate == Fate::Committed);
    Report {
        verdict: Verdict::Valid,
        anomalies: Vec::new(),
        operations: all.txns.len(),
        completed_ok: committed.count(),
        reads: (0..all.micros.len() as u32).filter(is_read).count(),
        keys: all.keys.len(),
        unordered_keys: 0,
    }
}
