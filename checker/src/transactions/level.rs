//! Isolation levels, and the implications between them.
//!
//! A level is a guarantee, plus an order that it must also respect: none, that of each session
//! (strong session: Daudjee & Salem 2006), or real time (strong). The names are those of Adya 1999,
//! Bailis et al. 2013 and Cerone et al. 2015, as Elle uses them. These histories have no predicate
//! reads, so repeatable read (PL-2.99) forbids as much as serializability does.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use self::Guarantee::*;
use crate::verdict::parse_name;

/// An isolation guarantee, without constraints from sessions or real time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Guarantee {
    /// Read uncommitted (PL-1): writes have one order, so there is no G0.
    ReadUncommitted,
    /// Read committed (PL-2): reads return only committed, final values, so there is no G1.
    ReadCommitted,
    /// Monotonic atomic view: once a transaction has seen one effect of another, it sees all of
    /// them (Bailis et al. 2013).
    MonotonicAtomicView,
    /// Read atomic: a transaction sees all effects of another, or none.
    ReadAtomic,
    /// Causal consistency: a transaction that sees another also sees everything that the other saw.
    Causal,
    /// Cursor stability: read committed, without lost updates.
    CursorStability,
    /// Repeatable read (PL-2.99): serializability, except for predicates.
    RepeatableRead,
    /// Parallel snapshot isolation: causal consistency without lost updates. Snapshots may disagree
    /// on which transaction came first.
    ParallelSnapshotIsolation,
    /// Prefix consistency: every transaction sees all that was committed up to some moment.
    Prefix,
    /// Snapshot isolation: prefix consistency, and two concurrent transactions that write the same
    /// key do not both commit.
    SnapshotIsolation,
    /// Update serializability (PL-3U): updates have a serial order that each reader agrees with.
    UpdateSerializable,
    /// Serializability (PL-3): all transactions have one serial order.
    Serializable,
}

/// The order that a level must respect in addition to its guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ExtraOrder {
    /// No additional order.
    Nothing,
    /// The order of each session's transactions, as in strong session serializability.
    Sessions,
    /// Real-time order, as in strict serializability: a transaction that completed before another
    /// began comes first.
    Time,
}

/// An isolation level, such as snapshot isolation or strict serializability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Level {
    /// The isolation guarantee.
    pub guarantee: Guarantee,
    /// The order that the level also respects.
    pub keeps_to: ExtraOrder,
}

/// A guarantee with the names and summaries of its three levels, in the order of `ExtraOrder`.
struct LevelRow {
    guarantee: Guarantee,
    names: [&'static str; 3],
    about: [&'static str; 3],
}

/// Builds the rows. Each has the guarantee, its plain name, its name with real-time order, and its
/// summary.
macro_rules! rows {
    ($($guarantee:ident $name:literal $strong:literal $about:literal;)*) => {
        [$(LevelRow {
            guarantee: Guarantee::$guarantee,
            names: [$name, concat!("strong-session-", $name), $strong],
            about: [
                $about,
                concat!($about, "; the order agrees with that of each client"),
                concat!($about, "; the order agrees with real time"),
            ],
        },)*]
    };
}

/// The names and summaries of all guarantees, in the order of [`Guarantee`].
const ROWS: [LevelRow; 12] = rows! {
    ReadUncommitted "read-uncommitted" "strong-read-uncommitted"
        "writes to several keys have one order; any written value may be read";
    ReadCommitted "read-committed" "strong-read-committed"
        "reads return only committed, final values";
    MonotonicAtomicView "monotonic-atomic-view" "strong-monotonic-atomic-view"
        "read committed; a transaction that has seen one effect of another sees all its effects";
    ReadAtomic "read-atomic" "strong-read-atomic"
        "a transaction sees all effects of another, or none";
    Causal "causal" "strong-causal"
        "read atomic; a transaction that sees another also sees everything that the other had seen";
    CursorStability "cursor-stability" "strong-cursor-stability"
        "read committed, and no update is lost";
    RepeatableRead "repeatable-read" "strong-repeatable-read"
        "serializable, except for predicates";
    ParallelSnapshotIsolation "parallel-snapshot-isolation" "strong-parallel-snapshot-isolation"
        "causal, and no update is lost; snapshots may disagree on which transaction came first";
    Prefix "prefix" "strong-prefix"
        "every transaction sees everything that was committed up to some moment; updates may be lost";
    SnapshotIsolation "snapshot-isolation" "strong-snapshot-isolation"
        "every transaction, or read of a bank, sees one snapshot, possibly an old one; transactions that overlap do not write the same key";
    UpdateSerializable "update-serializable" "strong-update-serializable"
        "transactions that write have one order, and each reader fits into it";
    Serializable "serializable" "strict-serializable"
        "all transactions have one order";
};

/// The number of levels: each guarantee with each `ExtraOrder`.
const COUNT: usize = 3 * ROWS.len();

#[allow(non_upper_case_globals)]
impl Level {
    /// Generalized snapshot isolation: every transaction reads one snapshot, possibly an old one,
    /// and two concurrent transactions that write the same key do not both commit.
    pub const SnapshotIsolation: Level = Level::plain(Guarantee::SnapshotIsolation);
    /// Serializability (PL-3, Adya 1999): some serial order explains every read.
    pub const Serializable: Level = Level::plain(Guarantee::Serializable);
    /// Strict serializability: some serial order explains every read, and no transaction in it
    /// precedes one that had completed when it began.
    pub const StrictSerializable: Level = Level::new(Guarantee::Serializable, ExtraOrder::Time);
}

impl Level {
    /// All isolation levels.
    pub const ALL: [Level; COUNT] = {
        let orders = [ExtraOrder::Nothing, ExtraOrder::Sessions, ExtraOrder::Time];
        let mut all = [Level::Serializable; COUNT];
        let mut index = 0;
        while index < COUNT {
            all[index] = Level::new(ROWS[index / 3].guarantee, orders[index % 3]);
            index += 1;
        }
        all
    };

    /// The level with this guarantee, and no session or real-time order.
    pub const fn plain(guarantee: Guarantee) -> Level {
        Level::new(guarantee, ExtraOrder::Nothing)
    }

    pub(super) const fn new(guarantee: Guarantee, keeps_to: ExtraOrder) -> Level {
        Level {
            guarantee,
            keeps_to,
        }
    }

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        ROWS[self.guarantee as usize].names[self.keeps_to as usize]
    }

    /// A description in one line.
    pub const fn about(self) -> &'static str {
        ROWS[self.guarantee as usize].about[self.keeps_to as usize]
    }

    /// Returns true if every history that satisfies this level also satisfies the other.
    pub fn implies(self, other: Level) -> bool {
        self.keeps_to >= other.keeps_to && self.guarantee.implies(other.guarantee)
    }
}

impl Guarantee {
    /// Returns the guarantees that this one implies directly (Adya 1999, fig. 4-1; Cerone et al.
    /// 2015, fig. 4; Bailis et al. 2013, fig. 2).
    const fn weaker(self) -> &'static [Guarantee] {
        match self {
            ReadUncommitted => &[],
            ReadCommitted => &[ReadUncommitted],
            MonotonicAtomicView => &[ReadCommitted],
            ReadAtomic => &[MonotonicAtomicView],
            Causal => &[ReadAtomic],
            CursorStability => &[ReadCommitted],
            ParallelSnapshotIsolation => &[Causal, CursorStability],
            Prefix => &[Causal],
            SnapshotIsolation => &[ParallelSnapshotIsolation, Prefix],
            UpdateSerializable => &[ParallelSnapshotIsolation],
            RepeatableRead => &[SnapshotIsolation, UpdateSerializable],
            Serializable => &[RepeatableRead],
        }
    }

    /// Returns true if a transaction reads at one moment, and writes at a later one.
    pub(super) fn has_snapshots(self) -> bool {
        matches!(self, Guarantee::SnapshotIsolation | Guarantee::Prefix)
    }

    /// Returns true if this guarantee is at least as strong as the other.
    pub fn implies(self, other: Guarantee) -> bool {
        self == other || self.weaker().iter().any(|it| it.implies(other))
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for Level {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Level {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let name = String::deserialize(from)?;
        name.parse().map_err(serde::de::Error::custom)
    }
}

impl FromStr for Level {
    type Err = String;

    /// Parses a level's name, an abbreviation from the literature, or the spelling of SQL.
    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.to_lowercase().replace([' ', '_'], "-");
        let forms = [
            ("strong-session-", ExtraOrder::Sessions),
            ("strong-", ExtraOrder::Time),
            ("strict-", ExtraOrder::Time),
        ];
        let strip = |(form, keeps_to)| Some((text.strip_prefix(form)?, keeps_to));
        let form = forms.into_iter().find_map(strip);
        let (rest, mut keeps_to) = form.unwrap_or((&text, ExtraOrder::Nothing));
        // Adya's PL-SS is strict serializability, so it needs no prefix.
        if rest == "pl-ss" {
            keeps_to = ExtraOrder::Time;
        }
        let short = ABBREVIATIONS.iter().find(|(_, all)| all.contains(&rest));
        let long = ROWS.iter().find(|row| row.names[0] == rest);
        match short.map(|it| it.0).or(long.map(|row| row.guarantee)) {
            Some(guarantee) => Ok(Level::new(guarantee, keeps_to)),
            None => parse_name(&Level::ALL, &text),
        }
    }
}

/// Guarantees as papers abbreviate them (Adya 1999; Bailis et al. 2013).
const ABBREVIATIONS: [(Guarantee, &[&str]); 11] = [
    (ReadUncommitted, &["ru", "pl-1"]),
    (ReadCommitted, &["rc", "pl-2"]),
    (MonotonicAtomicView, &["mav"]),
    (ReadAtomic, &["ra"]),
    (Causal, &["cc"]),
    (CursorStability, &["cs"]),
    (RepeatableRead, &["rr", "pl-2.99"]),
    (ParallelSnapshotIsolation, &["psi"]),
    (SnapshotIsolation, &["si", "pl-si", "snapshot"]),
    (UpdateSerializable, &["pl-3u"]),
    (Serializable, &["ser", "pl-3", "pl-ss", "serializability"]),
];

/// The isolation levels that a history is known to satisfy or to violate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Levels {
    /// The strongest levels that hold. All weaker ones hold too.
    pub hold: Vec<Level>,
    /// The weakest levels that are violated. All stronger ones are violated too.
    pub broken: Vec<Level>,
}

impl Levels {
    /// Builds the set from known results. In each pair, true means that the level holds.
    pub(crate) fn from_known(known: &[(Level, bool)]) -> Levels {
        let mut levels = Levels::default();
        for &(level, holds) in known {
            levels.add(level, holds);
        }
        levels
    }

    /// Returns whether a level holds, if that follows from the known results.
    pub(crate) fn holds(&self, level: Level) -> Option<bool> {
        if self.hold.iter().any(|it| it.implies(level)) {
            return Some(true);
        }
        let is_broken = self.broken.iter().any(|it| level.implies(*it));
        is_broken.then_some(false)
    }

    /// Records a result, and drops the results that it implies.
    pub(super) fn add(&mut self, level: Level, holds: bool) {
        if self.holds(level).is_some() {
            return;
        }
        if holds {
            self.hold.retain(|it| !level.implies(*it));
            self.hold.push(level);
        } else {
            self.broken.retain(|it| !it.implies(level));
            self.broken.push(level);
        }
    }
}

#[doc(hidden)] // former names
pub use self::ExtraOrder as KeepsTo;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_back_and_rows_are_in_order() {
        for level in Level::ALL {
            assert_eq!(level.name().parse(), Ok(level));
            assert_eq!(ROWS[level.guarantee as usize].guarantee, level.guarantee);
            assert!(Level::StrictSerializable.implies(level));
        }
        assert_eq!("strong-serializable".parse(), Ok(Level::StrictSerializable));
        assert_eq!(
            "REPEATABLE READ".parse(),
            Ok(Level::plain(Guarantee::RepeatableRead))
        );
        assert_eq!(
            "strong-session-SI".parse::<Level>().map(Level::name),
            Ok("strong-session-snapshot-isolation")
        );
        assert!("isolated".parse::<Level>().is_err());
    }

    #[test]
    fn only_the_strongest_and_the_weakest_are_kept() {
        let mut levels = Levels::default();
        let plain = Level::plain;
        levels.add(plain(Guarantee::ReadCommitted), true);
        levels.add(plain(Guarantee::SnapshotIsolation), true);
        levels.add(Level::StrictSerializable, false);
        levels.add(Level::Serializable, false);
        assert_eq!(levels.hold, [Level::SnapshotIsolation]);
        assert_eq!(levels.broken, [Level::Serializable]);
        assert_eq!(levels.holds(plain(Guarantee::Causal)), Some(true));
        assert_eq!(levels.holds(plain(Guarantee::UpdateSerializable)), None);
    }
}
