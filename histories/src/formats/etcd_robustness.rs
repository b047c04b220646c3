//! The `operations.json` that etcd's robustness tests write for each client: Porcupine's operations
//! with etcd's requests and responses, one after the other.
//!
//! Requests become the operations of the checker's specification `etcd-robustness`, with their
//! conditions, revisions and leases. The rules are those of etcd's `tests/robustness/model`: the
//! store begins empty, and a write with an error may take effect at any later time. A request with a
//! type or an option that the model lacks is refused.

mod requests;
mod revisions;

use std::fs;
use std::io::Read;
use std::path::{self, Path, PathBuf};

use self::requests::EtcdOperation;
use super::calls;
use super::json::JsonReader;
use super::order::Evidence;
use super::rows::RecordReader;
use super::source::{ByteReader, ParseResult};
use super::without_blanks;
use crate::{Header, History};

/// The workload in the header of such a history.
pub const WORKLOAD: &str = "etcd-robustness";

pub(super) fn is_report(text: &str) -> bool {
    let plain = without_blanks(text, 1 << 10);
    let plain = plain.trim_start_matches('[');
    plain.starts_with("{\"ClientId\":")
        && plain.contains("\"Input\":{\"Type\":")
        && plain.contains("\"LeaseGrant\":")
}

/// Returns the files of all clients of a run. Each client has its own folder.
pub fn clients(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let clients = entries.map(|it| it.path()).filter(|it| is_client(it));
    let files = clients.map(|client| client.join(OPERATIONS));
    let mut all: Vec<PathBuf> = files.filter(|file| file.is_file()).collect();
    all.sort_unstable();
    all
}

const OPERATIONS: &str = "operations.json";

fn is_client(folder: &Path) -> bool {
    let name = folder.file_name().and_then(|name| name.to_str());
    name.is_some_and(|name| name.starts_with("client-"))
}

/// Returns the run's folder if the file is from one of several clients, which must be checked
/// together.
pub fn run_of(file: &Path) -> Option<PathBuf> {
    let whole = path::absolute(file).ok();
    let file = whole.filter(|_| file.ends_with(OPERATIONS))?;
    let client = file.parent().filter(|client| is_client(client))?;
    let run = client.parent()?;
    (clients(run).len() > 1).then(|| run.to_owned())
}

pub(super) fn read(source: impl Read) -> ParseResult<History> {
    let mut json = JsonReader::new(ByteReader::new(source));
    let (mut operations, mut names) = (Vec::new(), Vec::new());
    while let Some(row) = json.next_row(&mut names)? {
        let (place, fields) = (row.place, row.into_value(&names));
        let parsed = EtcdOperation::parse(&fields, place);
        operations.extend(parsed.map_err(|expected| place.expected(expected))?);
    }

    revisions::check_empty_start(&operations)?;
    // Narrow down the revisions that each write without a response can have made.
    revisions::limit_unanswered(&mut operations);
    let snapshots = revisions::split_off_snapshots(&mut operations);

    let mut history = History::new(Header::new(WORKLOAD), Vec::new());
    history.because = Some("it comes from etcd".to_owned());
    if !snapshots.is_empty() {
        history.add_note(
            "each read of an old revision is also checked as a `snapshot`, at the time when that \
             revision was current",
        );
    }
    let all = operations.into_iter().chain(snapshots);
    calls::add_operations(
        &mut history,
        all.map(EtcdOperation::into_record).collect(),
        &Evidence::default(),
    );
    Ok(history)
}
