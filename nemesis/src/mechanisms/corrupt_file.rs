//! Damages and repairs a file of a node that is down, or its whole data folder.
//!
//! The `damage` fault restarts the node with the damaged file. If the node refuses the file and
//! exits, the fault repairs it. If the node runs, the damage stays.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::rng::{FaultRng, stream};
use crate::vocabulary::Damage;

/// The number of bytes of a file for each bit that may be flipped.
const SPACING: u64 = 64;
/// The maximum number of flipped bits in a file.
const BITS_MAX: u64 = 4096;
/// The maximum number of bytes that are cut off a file. They are kept in memory for the repair.
const END_MAX: u64 = 16 << 20;

/// The files of a node that can be damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DamageTargets {
    /// The data folder of the node.
    pub folder: PathBuf,
    /// Patterns for files in that folder, such as `wal/*`.
    pub files: Vec<String>,
}

impl DamageTargets {
    /// Returns the matching files that exist and are not empty, in order.
    pub fn found(&self) -> Result<Vec<PathBuf>, String> {
        let folder = glob::Pattern::escape(&self.folder.to_string_lossy());
        let mut found = BTreeSet::new();
        for pattern in &self.files {
            let all = glob::glob(&format!("{folder}/{pattern}"));
            let all = all.map_err(|error| format!("`{pattern}`: {error}"))?;
            found.extend(all.flatten().filter(|path| {
                let about = fs::symlink_metadata(path);
                about.is_ok_and(|about| about.is_file() && about.len() > 0)
            }));
        }
        Ok(found.into_iter().collect())
    }
}

/// A damaged file or an emptied folder, with the data that is needed to repair it.
pub(crate) struct DamagedFile {
    file: PathBuf,
    undo: Undo,
}

enum Undo {
    /// The old and new values of changed bytes, by position.
    Bytes(BTreeMap<u64, (u8, u8)>),
    /// The new length, and the removed bytes.
    End(u64, Vec<u8>),
    /// The path to which the deleted file was moved.
    Aside(PathBuf),
    /// The folder to which the contents of the data folder were moved.
    Emptied(PathBuf),
}

impl DamagedFile {
    /// Repairs the file, unless it has been written since the damage. In that case its correct
    /// content is unknown.
    pub(crate) fn repair(&self) -> Result<(), String> {
        // Check that the file is still as the damage left it.
        let is_left = match &self.undo {
            Undo::Bytes(bytes) => File::open(&self.file).is_ok_and(|file| {
                let mut bytes = bytes.iter();
                bytes.all(|(at, (_, left))| byte_at(&file, *at).is_ok_and(|now| now == *left))
            }),
            Undo::End(left, _) => fs::metadata(&self.file).is_ok_and(|now| now.len() == *left),
            // The node may have created an empty file in its place.
            Undo::Aside(_) => fs::metadata(&self.file).map_or(true, |now| now.len() == 0),
            // A repair follows only if the node has refused its empty folder. Anything that it
            // wrote before it exited can be discarded.
            Undo::Emptied(_) => true,
        };
        let file = self.file.display();
        if !is_left {
            return Err(format!("{file} has changed since, so it stays as it is"));
        }
        let repaired = match &self.undo {
            Undo::Bytes(bytes) => {
                write_bytes(&self.file, bytes.iter().map(|(at, (was, _))| (*at, *was)))
            }
            Undo::End(left, bytes) => {
                let file = File::options().write(true).open(&self.file);
                file.and_then(|file| file.write_all_at(bytes, *left))
            }
            Undo::Aside(aside) => fs::rename(aside, &self.file),
            Undo::Emptied(aside) => {
                let discarded = move_contents(&self.file, &aside.join("discarded"));
                discarded.and_then(|()| move_contents(&aside.join("original"), &self.file))
            }
        };
        repaired.map_err(|error| format!("{file} could not be restored: {error}"))
    }
}

/// Deletes the data that was moved aside. Without an earlier repair, the loss is then permanent.
impl Drop for DamagedFile {
    fn drop(&mut self) {
        let _ = match &self.undo {
            Undo::Aside(aside) => fs::remove_file(aside),
            Undo::Emptied(aside) => fs::remove_dir_all(aside),
            Undo::Bytes(_) | Undo::End(..) => Ok(()),
        };
    }
}

/// Damages a random file, or empties the data folder. Returns the means to repair it, and a
/// description of the damage.
pub(crate) fn damage(
    of: &DamageTargets,
    how: Damage,
    seed: u64,
) -> Result<(DamagedFile, String), String> {
    let mut rng = FaultRng(stream(seed, "damage"));
    let files = of.found()?;
    if files.is_empty() {
        return Err(format!("no file has content: {}", of.files.join(", ")));
    }
    let (file, name) = match how {
        Damage::Wipe => (&of.folder, Path::new("the data folder")),
        _ => {
            let file = &files[rng.below(files.len() as u64) as usize];
            (file, file.strip_prefix(&of.folder).unwrap_or(file))
        }
    };
    let name = name.display();
    let (undo, done) = apply_damage(of, file, how, &mut rng)
        .map_err(|error| format!("{name} could not be damaged: {error}"))?;
    let file = file.clone();
    Ok((DamagedFile { file, undo }, format!("{name} {done}")))
}

fn apply_damage(
    of: &DamageTargets,
    file: &Path,
    how: Damage,
    rng: &mut FaultRng,
) -> io::Result<(Undo, String)> {
    let length = fs::metadata(file)?.len();
    Ok(match how {
        Damage::Flip => flip_bits(file, length, rng)?,
        Damage::Cut => cut_end(file, length, rng)?,
        Damage::Delete => {
            let aside = place_aside(of);
            fs::rename(file, &aside)?;
            (Undo::Aside(aside), format!("was deleted ({length} bytes)"))
        }
        // The folder itself stays, with its owner and permissions.
        Damage::Wipe => {
            let aside = place_aside(of);
            move_contents(file, &aside.join("original"))?;
            (Undo::Emptied(aside), "was emptied".to_owned())
        }
    })
}

fn flip_bits(file: &Path, length: u64, rng: &mut FaultRng) -> io::Result<(Undo, String)> {
    let most = (length / SPACING).clamp(1, BITS_MAX);
    // Choose a random power of two, so that one flip is as likely as thousands.
    let count = 1_u64 << rng.between(0, most.ilog2().into());
    let bits: BTreeSet<u64> = (0..count).map(|_| rng.below(length * 8)).collect();

    let opened = File::open(file)?;
    let mut bytes = BTreeMap::new();
    for bit in &bits {
        let was = byte_at(&opened, bit / 8)?;
        let (_, now) = bytes.entry(bit / 8).or_insert((was, was));
        *now ^= 1 << (bit % 8);
    }
    write_bytes(file, bytes.iter().map(|(at, (_, now))| (*at, *now)))?;

    let first = bits.first().map_or(0, |bit| bit / 8);
    let done = match bits.len() {
        1 => format!("has a flipped bit in byte {first}"),
        count => format!("has {count} flipped bits, the first in byte {first}"),
    };
    Ok((Undo::Bytes(bytes), done))
}

fn cut_end(file: &Path, length: u64, rng: &mut FaultRng) -> io::Result<(Undo, String)> {
    let lost = 1 + rng.below(length.min(END_MAX));
    let left = length - lost;

    let mut end = vec![0; lost as usize];
    let opened = File::options().read(true).write(true).open(file)?;
    opened.read_exact_at(&mut end, left)?;
    opened.set_len(left)?;

    let done = format!("was cut to {left} of {length} bytes");
    Ok((Undo::End(left, end), done))
}

/// Returns the path next to the data folder at which deleted data is kept, until the node has
/// restarted without it.
fn place_aside(of: &DamageTargets) -> PathBuf {
    let name = of.folder.file_name().unwrap_or_default();
    let aside = format!("{}-deleted", name.to_string_lossy());
    of.folder.with_file_name(aside)
}

fn move_contents(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()? {
        fs::rename(entry.path(), to.join(entry.file_name()))?;
    }
    Ok(())
}

fn byte_at(file: &File, at: u64) -> io::Result<u8> {
    let mut byte = [0];
    file.read_exact_at(&mut byte, at).map(|()| byte[0])
}

fn write_bytes(file: &Path, bytes: impl Iterator<Item = (u64, u8)>) -> io::Result<()> {
    let file = File::options().write(true).open(file)?;
    for (at, byte) in bytes {
        file.write_all_at(&[byte], at)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a folder with data, and returns it with the files that may be damaged.
    fn data() -> (tempfile::TempDir, DamageTargets) {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        fs::create_dir_all(data.join("wal")).unwrap();
        fs::write(data.join("wal/1"), [7; 1000]).unwrap();
        fs::write(data.join("wal/2"), "").unwrap();
        fs::write(data.join("lock"), "mine").unwrap();
        let files = vec!["wal/*".to_owned()];
        let of = DamageTargets {
            folder: data,
            files,
        };
        (folder, of)
    }

    #[test]
    fn only_the_named_files_are_damaged_and_they_can_be_repaired() {
        for how in &[Damage::Flip, Damage::Cut, Damage::Delete] {
            let (folder, of) = data();
            let file = of.folder.join("wal/1");
            let (damaged, done) = damage(&of, *how, 3).unwrap();
            assert!(done.starts_with("wal/1 "), "{done}");
            assert_ne!(fs::read(&file).ok(), Some(vec![7; 1000]), "{done}");
            assert_eq!(fs::read(of.folder.join("lock")).unwrap(), b"mine");
            damaged.repair().unwrap();
            drop(damaged);
            assert_eq!(fs::read(&file).unwrap(), [7; 1000]);
            assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        }
    }

    #[test]
    fn a_repair_keeps_a_file_that_was_written_after_the_damage() {
        for how in &[Damage::Flip, Damage::Cut, Damage::Delete] {
            let (_folder, of) = data();
            let (damaged, _) = damage(&of, *how, 3).unwrap();
            fs::write(of.folder.join("wal/1"), "new").unwrap();
            let why = damaged.repair().unwrap_err();
            assert!(why.contains("has changed since"), "{why}");
            assert_eq!(fs::read(of.folder.join("wal/1")).unwrap(), b"new");
        }
    }

    #[test]
    fn an_emptied_folder_gets_back_what_it_had_and_nothing_else() {
        let (folder, of) = data();
        let count = |folder: &Path| fs::read_dir(folder).unwrap().count();
        let before = (of.found().unwrap(), count(&of.folder), count(folder.path()));

        let (damaged, done) = damage(&of, Damage::Wipe, 3).unwrap();
        assert_eq!(
            (&*done, count(&of.folder)),
            ("the data folder was emptied", 0)
        );
        fs::write(of.folder.join("new"), "x").unwrap();
        damaged.repair().unwrap();
        drop(damaged);

        let after = (of.found().unwrap(), count(&of.folder), count(folder.path()));
        assert_eq!(after, before);
    }

    #[test]
    fn a_folder_without_files_to_damage_is_reported() {
        let (_folder, mut of) = data();
        of.files = vec!["*.db".to_owned()];
        let error = damage(&of, Damage::Cut, 1).err().unwrap();
        assert_eq!(error, "no file has content: *.db");
    }
}
