//! The synced content of the files in a folder.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::calls::OpenFile;
use super::pages::{FilePages, PAGE};
use crate::rng::FaultRng;

/// The device and inode of a file, which survive a rename, and the time of its creation: a new file
/// often gets the inode of a deleted one.
pub(super) type FileId = (u64, u64, Option<SystemTime>);

/// A file without a write for this long is not being overwritten.
const RECENT: Duration = Duration::from_secs(5);

/// The data that a file lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostData {
    /// Its name in the node's data folder.
    pub file: PathBuf,
    /// The number of lost bytes.
    pub bytes: u64,
    /// The length of the file before.
    pub of: u64,
}

#[derive(Debug, Default)]
pub(super) struct SyncedData {
    lengths: BTreeMap<FileId, u64>,
    pages: BTreeMap<FileId, FilePages>,
    /// The shortest length to which each file was cut off since then, by device and inode. What is
    /// written after that is never on the disk together with what was there before.
    cut_off: BTreeMap<(u64, u64), u64>,
    /// The files that lose nothing.
    pub write_through: BTreeSet<FileId>,
}

pub(super) fn id_and_length(about: &Metadata) -> (FileId, u64) {
    let identity = (about.dev(), about.ino(), about.created().ok());
    (identity, about.len())
}

impl SyncedData {
    /// Treats all files as synced, without reading them.
    pub fn lengths(folder: &Path) -> SyncedData {
        let files = list_files(folder).into_iter();
        SyncedData {
            lengths: files.map(|(_, about)| id_and_length(&about)).collect(),
            ..SyncedData::default()
        }
    }

    /// Treats all files as synced, and reads them.
    pub fn all(folder: &Path) -> SyncedData {
        let mut synced = SyncedData::default();
        for (path, about) in list_files(folder) {
            let (identity, mut length) = id_and_length(&about);
            let since = about.modified().ok().and_then(|at| at.elapsed().ok());
            let is_recent = since.is_none_or(|since| since < RECENT);
            if is_recent && let Ok((pages, read)) = FilePages::read(&path) {
                synced.pages.insert(identity, pages);
                length = read;
            }
            synced.lengths.insert(identity, length);
        }
        synced
    }

    /// A sync is about to happen, with `left` more before the one that must not.
    pub fn before_sync(&mut self, folder: &Path, file: Option<OpenFile>, left: u64) {
        match file {
            // The next sync will not happen, so the content matters now.
            _ if left == 0 => *self = SyncedData::all(folder),
            Some(file) => {
                if let Some((identity, length)) = file.metadata().as_ref().map(id_and_length) {
                    self.lengths.insert(identity, length);
                    // The recorded content is outdated.
                    self.pages.remove(&identity);
                    self.cut_off.remove(&(identity.0, identity.1));
                }
            }
            None => *self = SyncedData::lengths(folder),
        }
    }

    /// A file is about to be cut off at this length.
    pub fn before_truncate(&mut self, file: (u64, u64), length: u64) {
        let shortest = self.cut_off.entry(file).or_insert(length);
        *shortest = length.min(*shortest);
    }

    /// Removes unsynced data from each file, in some only partly.
    pub fn drop_unsynced(&self, folder: &Path, rng: &mut FaultRng) -> io::Result<Vec<LostData>> {
        let mut lost = Vec::new();
        for (path, about) in list_files(folder) {
            let (identity, mut length) = id_and_length(&about);
            if self.write_through.contains(&identity) {
                continue;
            }
            let mut synced = self.lengths.get(&identity).copied().unwrap_or(0);
            let pages = self.pages.get(&identity);
            let cut_off = self.cut_off.get(&(about.dev(), about.ino()));
            let is_cut = cut_off.is_some();
            if let Some(shortest) = cut_off.filter(|_| pages.is_some()) {
                // The cut is on the disk, and what was written after it is not; or neither is.
                synced = synced.min(rng.one_of(&[*shortest, synced]));
                if length < synced {
                    File::options().write(true).open(&path)?.set_len(synced)?;
                    length = synced;
                }
            }
            let put_back =
                pages.map(|pages| pages.restore(&path, synced.min(length), !is_cut, rng));
            let (mut bytes, stays) = put_back.transpose()?.unwrap_or((0, true));
            if length > synced {
                // Earlier bytes reach the disk first, and only whole pages of what was appended.
                let kept = match rng.below(2) {
                    1 if stays && !is_cut => rng.between(synced, length) / PAGE * PAGE,
                    _ => 0,
                };
                let kept = kept.max(synced);
                File::options().write(true).open(&path)?.set_len(kept)?;
                bytes += length - kept;
            }
            let file = path.strip_prefix(folder).unwrap_or(&path).to_owned();
            let of = length;
            lost.extend((bytes > 0).then_some(LostData { file, bytes, of }));
        }
        Ok(lost)
    }
}

/// All files in a folder and its subfolders, in order. Skips files that vanish in the meantime.
pub(super) fn list_files(folder: &Path) -> Vec<(PathBuf, Metadata)> {
    let mut folders = vec![folder.to_owned()];
    let mut files = Vec::new();
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(about) if about.is_dir() => folders.push(entry.path()),
                Ok(about) if about.is_file() => files.push((entry.path(), about)),
                _ => {}
            }
        }
    }
    files.sort_by(|one, other| one.0.cmp(&other.0));
    files
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::stream;

    #[test]
    fn a_new_file_is_not_the_one_whose_inode_it_has() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        fs::write(at("old"), [1; 100]).unwrap();
        let about = fs::metadata(at("old")).unwrap();
        let synced = SyncedData::all(folder.path());
        fs::remove_file(at("old")).unwrap();
        // Until its time of creation differs.
        loop {
            fs::write(at("new"), [2; 100]).unwrap();
            if fs::metadata(at("new")).unwrap().created().ok() != about.created().ok() {
                break;
            }
            fs::remove_file(at("new")).unwrap();
        }
        synced
            .drop_unsynced(folder.path(), &mut FaultRng(stream(1, "test")))
            .unwrap();
        assert!(!fs::read(at("new")).unwrap().contains(&1));
    }

    #[test]
    fn what_is_safe_stays_and_the_rest_is_lost() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let lose = |synced: &SyncedData, seed: u64| {
            let mut rng = FaultRng(stream(seed, "test"));
            let lost = synced.drop_unsynced(folder.path(), &mut rng).unwrap();
            let name = |it: LostData| it.file.to_string_lossy().into_owned();
            lost.into_iter().map(name).collect::<Vec<_>>()
        };
        let long = [[1; 5000], [0; 5000]].concat();
        let mut torn = 0;
        for seed in 0..10 {
            fs::create_dir_all(at("wal")).unwrap();
            fs::write(at("wal/1"), [1; 100]).unwrap();
            fs::write(at("long"), &long).unwrap();
            let synced = SyncedData::all(folder.path());
            assert!(lose(&synced, seed).is_empty());
            fs::write(at("wal/1"), [[1; 100], [2; 100]].concat()).unwrap();
            fs::write(at("long"), [2; 10_000]).unwrap();
            fs::write(at("new"), [3; 5]).unwrap();
            let names = lose(&synced, seed);
            assert!(names.contains(&"new".to_owned()), "{names:?}");
            let now = fs::read(at("wal/1")).unwrap();
            assert!(now.starts_with(&[1; 100]) && now.len() < 200);
            // Pages from the first on are new, all others as they were.
            let now = fs::read(at("long")).unwrap();
            let new = now.iter().take_while(|byte| **byte == 2).count();
            assert!(new.is_multiple_of(4096) || new == 10_000);
            assert_eq!(now[new..], long[new..]);
            torn += usize::from(new > 0 && new < 10_000);
            fs::remove_file(at("new")).unwrap();
        }
        assert!(torn > 0);
    }
}
