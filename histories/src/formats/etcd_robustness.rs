//! Reads the output of etcd's robustness tests as a history, so that `tribunal verify` can check
//! it.
//!
//! One etcd test leaves a folder with a file for each client: `client-1/operations.json`,
//! `client-2/operations.json` and so on. The files are concatenated before they get here. Each is a
//! series of Porcupine's operations, with etcd's request as the input and its response as the
//! output:
//!
//! ```text
//! {"ClientId":1,"Input":{"Type":"txn","LeaseGrant":null,…},"Call":100,"Output":{…},"Return":200}
//! ```
//!
//! Each request becomes an operation of Tribunal's model `etcd-robustness`, with its conditions,
//! revisions and leases. That model follows the rules of etcd's `tests/robustness/model`: the store
//! begins empty, and a write with an error may take effect at any later time. A request with a type
//! or an option that the model lacks is a parse error.
//!
//! A *revision* is etcd's counter of changes to the store. Responses report the current revision,
//! and a read may ask for the contents at an old one.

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

/// The workload in the header of such a history. The checker chooses its model by this name.
pub const WORKLOAD: &str = "etcd-robustness";

/// The name of the file in each client's folder.
const OPERATIONS: &str = "operations.json";

/// The number of characters, without blanks, by which the format is recognised.
const DETECTION_CHARS: usize = 1 << 10;

/// Returns true if `text` is the beginning of a file in this format.
pub(super) fn is_report(text: &str) -> bool {
    let start = without_blanks(text, DETECTION_CHARS);
    // The operations may be wrapped in a JSON array.
    let start = start.trim_start_matches('[');
    // A request of any type has the field `LeaseGrant`, which is null if it is unused.
    start.starts_with("{\"ClientId\":")
        && start.contains("\"Input\":{\"Type\":")
        && start.contains("\"LeaseGrant\":")
}

/// Returns the `operations.json` of each client in the folder of an etcd test, sorted by path. The
/// list is empty for any other path, and for a folder that cannot be read.
pub fn clients(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries
        .map(|entry| entry.path())
        .filter(|path| is_client_folder(path))
        .map(|client| client.join(OPERATIONS))
        .filter(|file| file.is_file())
        .collect();
    files.sort_unstable();
    files
}

fn is_client_folder(folder: &Path) -> bool {
    let name = folder.file_name().and_then(|name| name.to_str());
    name.is_some_and(|name| name.starts_with("client-"))
}

/// Returns the folder of the whole etcd test, if `file` belongs to one of several clients.
///
/// Such a file cannot be checked on its own, because it lacks the writes of the other clients. The
/// caller tells the user to pass the folder instead.
pub fn run_of(file: &Path) -> Option<PathBuf> {
    if !file.ends_with(OPERATIONS) {
        return None;
    }
    let file = path::absolute(file).ok()?;
    let client_folder = file.parent().filter(|parent| is_client_folder(parent))?;
    let test_folder = client_folder.parent()?;
    (clients(test_folder).len() > 1).then(|| test_folder.to_owned())
}

/// Reads the operations of all clients, and prepares them for the checker.
pub(super) fn read(source: impl Read) -> ParseResult<History> {
    let mut operations = parse_operations(source)?;

    // Refuse revisions that are too high for a store that began empty.
    revisions::check_empty_start(&operations)?;
    // A write without a response may have taken effect at any later time. List the revisions that
    // each such write can have made, so that the checker has fewer orders to try.
    revisions::limit_unanswered(&mut operations);
    // The model keeps no past states, so it cannot check the keys and values that a read of an old
    // revision returned. Move them into an extra operation, a `snapshot`, which is dated back to
    // the time when that revision was current.
    let snapshots = revisions::split_off_snapshots(&mut operations);

    let mut history = History::new(Header::new(WORKLOAD), Vec::new());
    // The file names no workload, so record why this one was chosen.
    history.because = Some("it comes from etcd".to_owned());
    if !snapshots.is_empty() {
        history.add_note(
            "each read of an old revision is also checked as a `snapshot`, at the time when that \
             revision was current",
        );
    }

    // Turn each operation into an invocation and a completion. The times of calls and returns are
    // the only evidence for the order of these events.
    let all = operations.into_iter().chain(snapshots);
    let records = all.map(EtcdOperation::into_record).collect();
    let no_other_evidence = Evidence::default();
    calls::add_operations(&mut history, records, &no_other_evidence);
    Ok(history)
}

/// Parses all JSON objects in `source`. Leaves out the requests that neither change nor show
/// anything, such as a failed read.
fn parse_operations(source: impl Read) -> ParseResult<Vec<EtcdOperation>> {
    let mut json = JsonReader::new(ByteReader::new(source));
    // A row is one JSON object. It refers to the names of its fields by their index in this list.
    let mut field_names = Vec::new();
    let mut operations = Vec::new();
    while let Some(row) = json.next_row(&mut field_names)? {
        let position = row.place;
        let object = row.into_value(&field_names);
        let parsed = EtcdOperation::parse(&object, position);
        operations.extend(parsed.map_err(|expected| position.expected(expected))?);
    }
    Ok(operations)
}
