//! Indexes the operations of each key in a history file that is still growing, so that a round can
//! be checked by itself.
//!
//! A history stays valid if all operations on some keys are left out, or some reads. So a violation
//! among the keys of one round is a violation of the whole history, and its check does not grow
//! with the other keys.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::path::Path;

use anyhow::ensure;
use tribunal_adapter::Invocation;
use tribunal_histories::{Event, Header, History, Kind, Process, Value, numbers};
use tribunal_workload::{WorkloadInfo, key_of_step};

/// The most events that a round's history may have. A longer history is left to the check after the
/// run, which needs less memory.
const EVENTS_MAX: usize = 300_000;

pub struct KeyIndex {
    file: BufReader<File>,
    header: Header,
    workload: &'static WorkloadInfo,
    /// The offset of the first line that is not indexed.
    end: u64,
    by_key: BTreeMap<Value, Vec<OperationLines>>,
    /// The open operations with their keys, by process.
    open: BTreeMap<u64, (OperationLines, Vec<Value>)>,
    fault_lines: Vec<u64>,
}

/// The file offsets of an operation's invocation and completion. They are equal while it is open.
#[derive(Clone, Copy)]
struct OperationLines {
    offsets: [u64; 2],
    is_write: bool,
}

impl KeyIndex {
    pub fn open(
        path: &Path,
        header: &Header,
        workload: &'static WorkloadInfo,
    ) -> anyhow::Result<KeyIndex> {
        let mut file = BufReader::new(File::open(path)?);
        Ok(KeyIndex {
            // Skip the header line.
            end: file.skip_until(b'\n')? as u64,
            file,
            header: header.clone(),
            workload,
            by_key: BTreeMap::new(),
            open: BTreeMap::new(),
            fault_lines: Vec::new(),
        })
    }

    /// Indexes the new events. Returns the keys of the operations that they complete.
    pub fn update(&mut self) -> anyhow::Result<BTreeSet<Value>> {
        self.file.seek(SeekFrom::Start(self.end))?;

        let mut touched = BTreeSet::new();
        while let Some((event, bytes)) = self.read_event()? {
            touched.extend(self.add(event));
            self.end += bytes;
        }
        Ok(touched)
    }

    /// Indexes the event at offset `end`. Returns the keys of its operation if it is a completion.
    fn add(&mut self, event: Event) -> Vec<Value> {
        let Process::Client(process) = event.process else {
            self.fault_lines.push(self.end);
            return Vec::new();
        };

        if event.kind == Kind::Invoke {
            let invocation = Invocation {
                f: event.f,
                key: event.key.unwrap_or(Value::Null),
                value: event.value,
            };
            let lines = OperationLines {
                offsets: [self.end; 2],
                is_write: self.workload.is_write(&invocation),
            };
            self.open
                .insert(process, (lines, self.workload.keys_of(&invocation)));
            return Vec::new();
        }

        let Some((mut lines, keys)) = self.open.remove(&process) else {
            return Vec::new();
        };
        lines.offsets[1] = self.end;
        for key in &keys {
            self.by_key.entry(key.clone()).or_default().push(lines);
        }
        keys
    }

    /// Leaves the reads of these keys so far out of later histories.
    pub fn forget_reads(&mut self, keys: &BTreeSet<Value>) {
        for key in keys {
            self.by_key
                .entry(key.clone())
                .or_default()
                .retain(|it| it.is_write);
        }
    }

    /// Returns the history of these keys. A transaction keeps only its steps on them.
    pub fn history_of(
        &mut self,
        keys: &BTreeSet<Value>,
        with_faults: bool,
    ) -> anyhow::Result<History> {
        let ended = keys.iter().filter_map(|it| self.by_key.get(it)).flatten();
        let open = self
            .open
            .values()
            .filter(|(_, own)| own.iter().any(|it| keys.contains(it)));
        let all = ended.chain(open.map(|(lines, _)| lines));
        let mut offsets = BTreeSet::from_iter(all.flat_map(|it| it.offsets));
        if with_faults {
            offsets.extend(&self.fault_lines);
        }
        ensure!(offsets.len() <= EVENTS_MAX, "the history is too long");

        let mut events = Vec::new();
        // Number the events again from 0, in the order of the file.
        for (index, offset) in (0..).zip(offsets) {
            self.file.seek(SeekFrom::Start(offset))?;
            events.extend(
                self.read_event()?
                    .map(|(event, _)| Event { index, ..event }),
            );
        }
        // Drop the steps on other keys. The key nil stands for operations without keys of their
        // own, and keeps every step.
        for event in &mut events {
            if let Value::List(steps) = &mut event.value
                && self.workload.has_transactions()
                && !keys.contains(&Value::Null)
            {
                steps.retain(|step| key_of_step(step).is_none_or(|it| keys.contains(it)));
            }
        }
        Ok(History::new(self.header.clone(), events))
    }

    /// Reads the next event, with the length of its line. Returns `None` at the end of the file,
    /// where a line may be unfinished.
    fn read_event(&mut self) -> anyhow::Result<Option<(Event, u64)>> {
        let mut line = Vec::new();
        self.file.read_until(b'\n', &mut line)?;
        if !line.ends_with(b"\n") {
            return Ok(None);
        }
        Ok(Some((numbers::from_json(&line)?, line.len() as u64)))
    }
}
