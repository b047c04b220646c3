//! The clients of a history that has several files. Each file is written by clients of its own.

use std::path::Path;

use rustc_hash::FxHashMap;

use super::{OpRecord, RecordSet};
use crate::Process;

/// In flags, the name of the field that a record without a client gets.
const FIELD: &str = "file";

#[derive(Default)]
pub(in crate::formats) struct FileClients {
    /// The number and the name of the current file; `None` if there is only one.
    file: Option<(usize, String)>,
    /// What each client of that file is called in the whole history.
    renamed: FxHashMap<Option<u64>, u64>,
    /// The file that has first had each client.
    owners: FxHashMap<u64, usize>,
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
}

impl RecordSet {
    /// Names a record's client after its file, if it has no name, or one that an earlier file has used.
    pub(super) fn name_by_file(&mut self, record: &mut OpRecord) {
        let Some((file, path)) = &self.file_clients.file else {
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

        let name = match own {
            None => Some(path.clone()),
            Some(own) if self.file_clients.owners.entry(own).or_insert(*file) == file => None,
            Some(own) => {
                let name = self.clients.iter().find(|(_, number)| **number == own);
                let name = name.map_or(own.to_string(), |(name, _)| name.clone());
                Some(format!("{name} of {path}"))
            }
        };
        let client = name.map(|it| self.number_of_client(it)).or(own);
        self.file_clients.renamed.extend(client.map(|it| (own, it)));
        record.client = client.map(Process::Client);
        self.client_field.get_or_insert_with(|| FIELD.to_owned());
    }
}
