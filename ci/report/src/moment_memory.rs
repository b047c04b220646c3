//! The file `SYSTEM.moments.json`, in which a soak keeps what it has learnt, so that the next soak
//! can go on from there.
//!
//! A soak looks for rare trigger points (`Moment`s), and injects faults at them. For example, n3
//! returns after 12 s and creates a snapshot file. The memory then has:
//!
//! - A `MomentRecord` for the creation of that file, which says how rare it is.
//! - A `Situation`, which says how to reach it again: keep n3 away for 12 s.
//!
//! The soak decides what to add. This file reads and writes the memory, and merges the memories of
//! parallel soaks. The module `limits` keeps the memory small.

mod limits;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tribunal_nemesis::FaultKind;
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::output_file::{self, FileKind};

use super::files;
use super::moments::{Moment, MomentLead};

const FORMAT: u32 = 1;

pub const ENDING: &str = ".moments.json";

/// After a fault has waited in vain for a target this many times in a row, the situation is no
/// longer trusted to reach it.
const MISSES_MAX: u32 = 3;

/// The greatest times that a valid file has: thirty years in all, and an hour for a restart.
const SECONDS_MAX: f64 = 1e9;
const RESTART_MS_MAX: u64 = 3_600_000;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MomentMemory {
    format: u32,
    /// The system's name, including that of a seeded bug.
    pub system: String,
    /// The total time of all soaks so far.
    pub seconds: f64,
    /// The kinds of fault that the soaks could target at moments.
    pub faults: BTreeSet<FaultKind>,
    /// The number of *ladders* that the soaks have begun. A ladder keeps one node away for longer
    /// and longer, to find moments. The count makes the next ladder take another node and kind of
    /// fault.
    pub ladders: u64,
    /// The last restart that was measured, in milliseconds.
    pub restart_ms: u64,
    /// The records, sorted by moment.
    moments: Vec<MomentRecord>,
    pub situations: Vec<Situation>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MomentRecord {
    #[serde(flatten)]
    pub moment: Moment,
    /// The number of times that the moment came, such as 50 for a line that n3 logs once a second
    /// for 50 s after a restart. Events within a tenth of a second may count as one.
    pub count: u64,
    /// The number of causes that the moment has had: 1 in the example above, for the one restart. A
    /// cause is a fault, or the load of a run, and counts once at each node.
    ///
    /// The fewer occasions, the rarer the moment, and the sooner the soak targets it. A run that
    /// brings moments about on purpose adds no occasions.
    pub occasions: u64,
    /// The faults that came at the moment, in all situations together.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tried: BTreeMap<FaultKind, Tries>,
}

/// The faults of one kind that came at a moment.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tries {
    pub count: u64,
    /// The total time of all soaks before the first try.
    pub first_after_seconds: f64,
}

/// Conditions that have shown a new moment, so that later runs repeat them. For example:
///
/// ```text
/// lead      n3 returns after 12 s
/// targets   create snap/tmp*         is_own
///           write wal/*              since: create snap/tmp*
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Situation {
    /// The conditions that led up to the moments: a node, a load, and perhaps an outage.
    pub lead: MomentLead,
    /// The moments at which to inject faults.
    pub targets: Vec<MomentTarget>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MomentTarget {
    #[serde(flatten)]
    pub moment: Moment,
    /// True if the situation *owns* this moment: the soak keeps the situation as its way to reach
    /// the moment. A situation owns the moments that it showed first. It also takes over a moment
    /// that the earlier owner no longer reaches, and may own some operations of the plain load.
    ///
    /// False for a common file operation that came while the node did something new.
    pub is_own: bool,
    /// For such a common operation, the new one that came before it, such as the creation of the
    /// snapshot's file. A fault waits for the new operation first, so that it does not hit an
    /// earlier, ordinary write. The soak ranks this target as if it were as rare as the new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Moment>,
    /// The number of faults of each kind that came at the moment in this situation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tried: BTreeMap<FaultKind, u64>,
    /// The number of times in a row that a fault has waited for the moment in vain.
    pub misses: u32,
}

impl MomentMemory {
    pub fn file_in(folder: &Path, system: &str) -> PathBuf {
        folder.join(files::name_for(system) + ENDING)
    }

    pub fn new(system: String) -> MomentMemory {
        MomentMemory {
            format: FORMAT,
            system,
            ..MomentMemory::default()
        }
    }

    /// Reads the memory from a file. Returns `None` if there is no such file.
    pub fn read(file: &Path) -> anyhow::Result<Option<MomentMemory>> {
        let (shown, remedy) = (
            file.display(),
            format!("`rm {}` starts afresh", shell_path(file)),
        );
        let text = match fs::read_to_string(file) {
            Ok(text) => text,
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                return Ok(None);
            }
            Err(error) => refuse!("{shown}: {error}; {remedy}"),
        };

        let mut memory: MomentMemory = serde_json::from_str(&text).map_err(|error| {
            let (line, column) = (error.line(), error.column());
            usage(format!(
                "{shown}:{line}:{column}: expected what a soak has learnt: {error}; {remedy}"
            ))
        })?;
        if memory.format > FORMAT {
            refuse!("{shown} was written by a newer version of tribunal; {remedy}");
        }
        if !(0.0..=SECONDS_MAX).contains(&memory.seconds) || memory.restart_ms > RESTART_MS_MAX {
            refuse!("{shown}: no soak has written such `seconds` or `restart_ms`; {remedy}");
        }
        memory.forget_excess();
        Ok(Some(memory))
    }

    pub fn write(&self, file: &Path) -> anyhow::Result<()> {
        let text = serde_json::to_string(self)?;
        output_file::write(file, FileKind::Moments, &text)
    }

    pub fn moments(&self) -> &[MomentRecord] {
        &self.moments
    }

    pub fn record_of(&self, moment: &Moment) -> Option<&MomentRecord> {
        Some(&self.moments[self.position_of(moment).ok()?])
    }

    /// Returns the record of a moment, which is created if there is none.
    pub fn record_mut(&mut self, moment: &Moment) -> &mut MomentRecord {
        let position = self.position_of(moment).unwrap_or_else(|position| {
            let record = MomentRecord {
                moment: moment.clone(),
                count: 0,
                occasions: 0,
                tried: BTreeMap::new(),
            };
            self.moments.insert(position, record);
            position
        });
        &mut self.moments[position]
    }

    fn position_of(&self, moment: &Moment) -> Result<usize, usize> {
        self.moments.binary_search_by(|it| it.moment.cmp(moment))
    }

    /// Adds what another soak has learnt. Both may have begun with the same file, so counts are
    /// merged by their maximum, and not added.
    pub fn join(&mut self, other: MomentMemory) {
        self.seconds = self.seconds.max(other.seconds);
        self.ladders = self.ladders.max(other.ladders);
        self.restart_ms = self.restart_ms.max(other.restart_ms);
        self.faults.extend(other.faults);

        for record in other.moments {
            self.record_mut(&record.moment).join(record);
        }
        for situation in other.situations {
            let known = self.situation_mut(&situation.lead);
            for target in situation.targets {
                known.join_target(target);
            }
        }
        self.forget_excess();
    }

    /// Returns the situation of a lead, which is created if there is none.
    pub fn situation_mut(&mut self, lead: &MomentLead) -> &mut Situation {
        let known = self.situations.iter().position(|it| it.lead == *lead);
        let position = known.unwrap_or_else(|| {
            self.situations.push(Situation {
                lead: lead.clone(),
                targets: Vec::new(),
            });
            self.situations.len() - 1
        });
        &mut self.situations[position]
    }
}

impl MomentRecord {
    /// Returns whether a fault can be aimed at this moment, which must then come again. That holds
    /// for a file operation (`is_on_file`), and for a log line that has come more than once. A line
    /// that came only once may contain a key or a value of that run, and never match again.
    pub fn can_be_aimed_at(&self) -> bool {
        self.moment.is_on_file() || self.count > 1
    }

    fn join(&mut self, other: MomentRecord) {
        self.count = self.count.max(other.count);
        self.occasions = self.occasions.max(other.occasions);
        for (fault, tries) in other.tried {
            let known = self.tried.entry(fault).or_insert(tries);
            known.count = known.count.max(tries.count);
            known.first_after_seconds = known.first_after_seconds.min(tries.first_after_seconds);
        }
    }
}

impl Situation {
    pub fn target_mut(&mut self, moment: &Moment) -> Option<&mut MomentTarget> {
        self.targets.iter_mut().find(|it| it.moment == *moment)
    }

    /// Adds a target, or merges it into the known target with the same moment. The known target
    /// keeps its own `misses`.
    pub fn join_target(&mut self, other: MomentTarget) {
        let Some(known) = self.target_mut(&other.moment) else {
            return self.targets.push(other);
        };
        known.is_own |= other.is_own;
        known.since = known.since.take().or(other.since);
        for (fault, count) in other.tried {
            let tried = known.tried.entry(fault).or_default();
            *tried = count.max(*tried);
        }
    }
}

impl MomentTarget {
    pub fn new(moment: Moment, is_own: bool) -> MomentTarget {
        MomentTarget {
            moment,
            is_own,
            since: None,
            tried: BTreeMap::new(),
            misses: 0,
        }
    }

    /// Returns whether the situation is still trusted to reach this moment.
    pub fn is_reliable(&self) -> bool {
        self.misses < MISSES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{add, add_try, lead_at, line};

    #[test]
    fn shards_are_joined_without_counting_their_common_start_twice() {
        let mut start = MomentMemory::new("mine".to_owned());
        add(&mut start, &lead_at("n1"), &line("is up"), 5);
        let (mut one, mut other) = (start.clone(), start);
        add_try(&mut one, &line("is up"), FaultKind::Kill, 1.0);
        add_try(&mut other, &line("is up"), FaultKind::Pause, 2.0);
        add(&mut other, &lead_at("n2"), &line("is back"), 2);

        one.join(other.clone());
        let joined = one.clone();
        one.join(other);
        assert_eq!(one, joined);
        let record = one.record_of(&line("is up")).unwrap();
        assert_eq!(
            (record.count, record.tried.len(), one.situations.len()),
            (5, 2, 2)
        );
    }

    #[test]
    fn a_file_of_format_1_opens() {
        let text = r#"{"format":1,"system":"etcd","seconds":446.2,"faults":["kill"],"ladders":1,
            "restart_ms":900,"moments":[{"action":"create","pattern":"member/snap/tmp*","count":6,
            "occasions":1,"tried":{"kill":{"count":1,"first_after_seconds":446.2}}}],
            "situations":[{"lead":{"node":"n3","load":{"workload":"register","sizes":"small",
            "settings":["snapshot-count=100"]},"outage":{"node":"n3","fault":"kill","seconds":12,
            "has_leader_changes":false,"is_under_way":false}},"targets":[{"action":"create",
            "pattern":"member/snap/tmp*","is_own":true,"tried":{"kill":1},"misses":0}]}]}"#;
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), text).unwrap();

        let memory = MomentMemory::read(file.path()).unwrap().unwrap();
        let written: serde_json::Value = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_value(memory).unwrap(), written);
    }

    #[test]
    fn the_file_is_read_as_it_was_written_and_a_broken_one_names_its_remedy() {
        let folder = tempfile::tempdir().unwrap();
        let file = MomentMemory::file_in(folder.path(), "my/kv");
        assert_eq!(MomentMemory::read(&file).unwrap(), None);

        let mut memory = MomentMemory::new("my/kv".to_owned());
        add(&mut memory, &lead_at("n1"), &line("is up"), 2);
        add_try(&mut memory, &line("is up"), FaultKind::Kill, 1.5);
        memory.write(&file).unwrap();
        assert_eq!(MomentMemory::read(&file).unwrap(), Some(memory));

        fs::write(&file, "{").unwrap();
        let error = MomentMemory::read(&file).unwrap_err().to_string();
        assert!(error.contains("my-kv.moments.json:1:1: "), "{error}");
        assert!(error.ends_with("starts afresh"), "{error}");

        let mut endless = MomentMemory::new("my/kv".to_owned());
        endless.seconds = 1e30;
        fs::remove_file(&file).unwrap();
        endless.write(&file).unwrap();
        let error = MomentMemory::read(&file).unwrap_err().to_string();
        assert!(error.contains("`seconds`"), "{error}");
    }
}
