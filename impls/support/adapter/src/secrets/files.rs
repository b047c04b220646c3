//! Keeps secrets out of the folder of a run.
//!
//! A node may need a secret in one of its `files`. That file is a link to a private file elsewhere,
//! so even a killed run does not leave it in the folder. Nodes and drivers may also print a secret,
//! and [`hide_in`] overwrites it in their logs.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use memchr::memmem;
use parking_lot::Mutex;
use tempfile::{NamedTempFile, TempPath};

use super::{SECRETS, mask_all, private_folder};

/// The private files of this process, by the paths of their links. Dropping one removes its file.
static PRIVATE_FILES: Mutex<BTreeMap<PathBuf, TempPath>> = Mutex::new(BTreeMap::new());

/// The length of the pieces in which a file is searched, since a log can be larger than memory.
const PIECE_BYTES: u64 = 1 << 20;

/// The folders with the system's own files. Checksums protect these, so a changed byte would look
/// like a corrupted disk.
const DATA_FOLDERS: [&str; 2] = ["data", "shared"];

/// Writes one of a node's `files`.
pub(crate) fn write(path: &Path, text: &str) -> io::Result<()> {
    if mask_all(text) == text {
        return fs::write(path, text);
    }

    let mut private = NamedTempFile::new_in(private_folder::path()?)?;
    private.write_all(text.as_bytes())?;
    // The node may have an earlier version of the file. If that cannot be removed, the link fails.
    let _ = fs::remove_file(path);
    #[cfg(unix)]
    std::os::unix::fs::symlink(private.path(), path)?;

    PRIVATE_FILES
        .lock()
        .insert(path.to_owned(), private.into_temp_path());
    Ok(())
}

/// Returns the files below a node's folder that have a secret, with their texts.
pub fn with_secrets(folder: &Path) -> Vec<(PathBuf, String)> {
    let all = PRIVATE_FILES.lock();
    let links = all.keys().filter(|link| link.starts_with(folder));
    let with_text = |link: &PathBuf| Some((link.clone(), fs::read_to_string(link).ok()?));
    links.filter_map(with_text).collect()
}

/// Removes all secrets from the files in a run's folder, except from the nodes' data. Also removes
/// the run's private files, even if its folder is gone.
pub fn hide_in(folder: &Path) {
    let mut all = PRIVATE_FILES.lock();
    for (link, _private) in all.extract_if(.., |link, _| link.starts_with(folder)) {
        // A link that stays leads nowhere.
        let _ = replace_link(&link);
    }
    drop(all);

    let spellings = Vec::from_iter(SECRETS.read().iter().flat_map(|it| it.spellings.clone()));
    if spellings.is_empty() {
        return;
    }
    for path in files_below(folder) {
        if let Err(error) = overwrite(&path, &spellings) {
            tracing::warn!(%error, "cannot remove secrets from {}", path.display());
        }
    }
}

/// Returns the regular files below a folder, without following links.
fn files_below(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        let is_data = DATA_FOLDERS.iter().any(|name| path.ends_with(name));
        match entry.file_type() {
            Ok(kind) if kind.is_file() => files.push(path),
            Ok(kind) if kind.is_dir() && !is_data => files.extend(files_below(&path)),
            _ => {}
        }
    }
    files
}

/// Replaces a link to a private file with a masked copy.
fn replace_link(link: &Path) -> io::Result<()> {
    let text = fs::read_to_string(link)?;
    fs::remove_file(link)?;
    fs::write(link, mask_all(&text))
}

/// Overwrites each secret with stars. The file keeps its length, because reports and indexes refer
/// to offsets in logs.
fn overwrite(path: &Path, spellings: &[String]) -> io::Result<()> {
    let found = find_all(File::open(path)?, spellings)?;
    if found.is_empty() {
        return Ok(());
    }

    let mut file = File::options().write(true).open(path)?;
    for (offset, length) in found {
        file.seek(SeekFrom::Start(offset))?;
        file.write_all(&vec![b'*'; length])?;
    }
    Ok(())
}

/// Returns the offset and the length of each secret in a file.
fn find_all(mut file: File, spellings: &[String]) -> io::Result<Vec<(u64, usize)>> {
    // The pieces overlap, so that each secret is whole in one of them.
    let overlap = spellings.iter().map(String::len).max().unwrap_or(0) as u64;
    let (mut found, mut piece) = (Vec::new(), Vec::new());

    for start in (0..file.metadata()?.len()).step_by(PIECE_BYTES as usize) {
        piece.clear();
        file.seek(SeekFrom::Start(start))?;
        (&file)
            .take(PIECE_BYTES + overlap)
            .read_to_end(&mut piece)?;
        for spelling in spellings {
            let offsets = memmem::find_iter(&piece, spelling);
            found.extend(offsets.map(|offset| (start + offset as u64, spelling.len())));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::secrets::declare;

    #[test]
    fn a_secret_leaves_logs_and_files_but_not_the_nodes_data() {
        const SECRET: &str = "in-a-log-1";
        declare("logged", SECRET);
        let folder = tempfile::tempdir().unwrap();
        let [log, conf, table] = ["log", "conf", "data/table"].map(|it| folder.path().join(it));
        let first_piece = ".".repeat(PIECE_BYTES as usize - 3);
        fs::write(&log, format!("{first_piece}{SECRET}!")).unwrap();
        fs::create_dir(folder.path().join("data")).unwrap();
        fs::write(&table, SECRET).unwrap();

        write(&conf, &format!("key {SECRET}")).unwrap();
        let private = fs::read_link(&conf).unwrap();
        assert!(!private.starts_with(folder.path()));
        assert_eq!(fs::read_to_string(&conf).unwrap(), format!("key {SECRET}"));

        hide_in(folder.path());
        assert!(fs::read_to_string(&log).unwrap() == first_piece + "**********!");
        assert_eq!(fs::read_to_string(&conf).unwrap(), "key {set:logged}");
        assert_eq!(fs::read_to_string(&table).unwrap(), SECRET);
        assert!(!private.exists());
    }
}
