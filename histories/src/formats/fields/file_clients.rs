//! Tells apart the clients when `tribunal verify` reads several files as one history.
//!
//! Two load generators may both call a thread `t1`, so a name that recurs in another file need not
//! be the same client. In a rotated log, though, it is. The times tell these cases apart. Suppose
//! that `t1` of `a.csv` began its last call at time 50, and `b.csv` is read next:
//!
//! | first record of a name in `b.csv` | its client |
//! |---|---|
//! | `t1` at time 60 | `t1` again, which *resumes* |
//! | `t1` at time 10 | a new client, `t1 of b.csv` |
//! | `t2` | `t2`, the first client with this name |
//! | no name | a new client, `b.csv` |

use std::path::Path;

use rustc_hash::FxHashMap;

use super::record::RowFields;
use super::{Field, OpRecord, RecordPart, RecordSet};
use crate::Process;
use crate::formats::times::{RawTime, parse_time};

/// If records name no client, their file acts as a client field with this name. The user can turn
/// that off with `--field file=none`.
const FILE_FIELD: &str = "file";

/// A client's name within its file, which the parent module has already turned into a number.
/// `None` stands for the records that name no client.
type ClientName = Option<u64>;

#[derive(Default)]
pub(in crate::formats) struct FileClients {
    /// The number and the name of the current file; `None` if there is only one.
    file: Option<(usize, String)>,
    /// For each client of the current file, its number in the whole history.
    renamed: FxHashMap<ClientName, u64>,
    /// For each name, all clients that have had it so far.
    namesakes: FxHashMap<ClientName, Vec<u64>>,
    /// The latest time of each client so far. A record counts with its start, or else with its end.
    latest: FxHashMap<u64, RawTime>,
}

impl FileClients {
    pub(super) fn has_several_files(&self) -> bool {
        self.file.is_some()
    }

    /// Notes the file from which the next record comes.
    pub(in crate::formats) fn enter(&mut self, number: usize, path: &Path) {
        if self.file.as_ref().is_none_or(|(last, _)| *last != number) {
            self.file = Some((number, path.display().to_string()));
            self.renamed.clear();
        }
    }

    /// Returns the earlier client that a record with this name and time continues. A client
    /// qualifies if it has the name and none of its records is later than `time`. Of several, the
    /// most recently active one wins. A record without a time continues none.
    fn resumed(&self, name: ClientName, time: Option<RawTime>) -> Option<u64> {
        let namesakes = self.namesakes.get(&name)?.iter();
        let time = time?;
        let with_latest = namesakes.filter_map(|it| Some((*self.latest.get(it)?, *it)));
        let (_, client) = with_latest.filter(|(latest, _)| *latest <= time).max()?;
        Some(client)
    }

    /// Updates the latest time of the record's client.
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
    /// Replaces a record's client by its number in the whole history. Does nothing if there is only
    /// one file.
    pub(super) fn name_by_file(&mut self, record: &mut OpRecord, fields: &RowFields) {
        let Some((_, path)) = &self.file_clients.file else {
            return;
        };
        let name = record.client_number();
        let stays_without_client = name.is_none() && self.words.meanings.ignores(FILE_FIELD);
        if record.is_nemesis() || stays_without_client {
            return;
        }
        if let Some(known) = self.file_clients.renamed.get(&name) {
            record.client = Some(Process::Client(*known));
            return;
        }

        // This is the first record with this name in the current file.
        let mut times = [Field::Start, Field::End, Field::Time].into_iter();
        let time = times.find_map(|role| parse_time(&fields.get(role)?.value));
        // Without names, each file is a client of its own. The exception is a file that begins with
        // a completion: the invocation must be in an earlier file, so that file's client resumes.
        let may_resume = name.is_some() || record.part == RecordPart::End;
        let resumed = self.file_clients.resumed(name, time).filter(|_| may_resume);

        let is_first_with_name = !self.file_clients.namesakes.contains_key(&name);
        // These are the four rows of the table in the header.
        let client = match (resumed, name) {
            (Some(earlier), _) => earlier,
            (None, Some(number)) if !is_first_with_name => {
                let entry = self.clients.iter().find(|(_, it)| **it == number);
                let text = entry.map_or(number.to_string(), |(text, _)| text.clone());
                let new_name = format!("{text} of {path}");
                self.number_of_client(new_name)
            }
            (None, Some(number)) => number,
            (None, None) => {
                let new_name = path.clone();
                self.number_of_client(new_name)
            }
        };

        if resumed.is_none() {
            let namesakes = self.file_clients.namesakes.entry(name).or_default();
            namesakes.push(client);
        }
        self.file_clients.renamed.insert(name, client);
        record.client = Some(Process::Client(client));
        self.client_field
            .get_or_insert_with(|| FILE_FIELD.to_owned());
    }
}
