//! Tells apart the clients of a history that has several files. A name that recurs in another file
//! is another client, unless it resumes after the first has stopped, as in a rotated log.
//!
//! By now, each name has been turned into a number. `own` is that number for a record, or `None` if
//! the record names no client. The maps use it as their key.

use std::path::Path;

use rustc_hash::FxHashMap;

use super::record::RowFields;
use super::{Field, OpRecord, RecordPart, RecordSet};
use crate::Process;
use crate::formats::times::{RawTime, parse_time};

/// The name by which flags refer to the file, when it stands in for a missing client field.
const FIELD: &str = "file";

#[derive(Default)]
pub(in crate::formats) struct FileClients {
    /// The number and the name of the current file; `None` if there is only one.
    file: Option<(usize, String)>,
    /// For each client of the current file, its number in the whole history.
    renamed: FxHashMap<Option<u64>, u64>,
    /// The clients that earlier files have had under each name.
    namesakes: FxHashMap<Option<u64>, Vec<u64>>,
    /// The latest time of each client so far.
    latest: FxHashMap<u64, RawTime>,
}

impl FileClients {
    pub(super) fn has_several_files(&self) -> bool {
        self.file.is_some()
    }

    pub(in crate::formats) fn enter(&mut self, number: usize, path: &Path) {
        if self.file.as_ref().is_none_or(|(last, _)| *last != number) {
            self.file = Some((number, path.display().to_string()));
            self.renamed.clear();
        }
    }

    /// Returns the client of this name that stopped last, among those that had stopped by `time`.
    fn resumed(&self, own: Option<u64>, time: Option<RawTime>) -> Option<u64> {
        let namesakes = self.namesakes.get(&own)?.iter();
        let stopped = namesakes.filter_map(|it| Some((*self.latest.get(it)?, *it)));
        let (_, client) = stopped.filter(|(latest, _)| Some(*latest) <= time).max()?;
        Some(client)
    }

    pub(super) fn note_time(&mut self, record: &OpRecord) {
        if self.has_several_files()
            && let Some(client) = record.client_number()
        {
            // A missing time counts as 0, because Go's `omitempty` leaves out a time of 0, as in a
            // log's first tick.
            let time = record.begin.or(record.end).unwrap_or(0);
            let latest = self.latest.entry(client).or_insert(time);
            *latest = time.max(*latest);
        }
    }
}

impl RecordSet {
    /// Names a record's client after its file, if it has no name, or one that an earlier file has used.
    pub(super) fn name_by_file(&mut self, record: &mut OpRecord, fields: &RowFields) {
        let Some((_, path)) = &self.file_clients.file else {
            return;
        };
        let own = record.client_number();
        if record.is_nemesis() || own.is_none() && self.words.meanings.ignores(FIELD) {
            return;
        }
        if let Some(known) = self.file_clients.renamed.get(&own) {
            record.client = Some(Process::Client(*known));
            return;
        }

        let mut times = [Field::Start, Field::End, Field::Time].into_iter();
        let time = times.find_map(|role| parse_time(&fields.get(role)?.value));
        // A record without a client continues an earlier file only if it is a completion.
        let may_resume = own.is_some() || record.part == RecordPart::End;
        let resumed = self.file_clients.resumed(own, time).filter(|_| may_resume);
        // The name of a new client, or `None` if the record needs no new name: its client resumes
        // an earlier client, or is the first with its name.
        let name = match own {
            _ if resumed.is_some() => None,
            None => Some(path.clone()),
            Some(_) if !self.file_clients.namesakes.contains_key(&own) => None,
            Some(own) => {
                let name = self.clients.iter().find(|(_, number)| **number == own);
                let name = name.map_or(own.to_string(), |(name, _)| name.clone());
                Some(format!("{name} of {path}"))
            }
        };

        // The newly named client, or else the resumed client, or else the record's own.
        let client = name.map(|it| self.number_of_client(it)).or(resumed).or(own);
        if resumed.is_none() {
            let namesakes = self.file_clients.namesakes.entry(own).or_default();
            namesakes.extend(client);
        }
        self.file_clients.renamed.extend(client.map(|it| (own, it)));
        record.client = client.map(Process::Client);
        self.client_field.get_or_insert_with(|| FIELD.to_owned());
    }
}
