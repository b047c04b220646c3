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

/// A file gets at most one flipped bit for this many bytes of its length.
const BYTES_PER_FLIP: u64 = 64;
/// The maximum number of flipped bits in a file.
const FLIPS_MAX: u64 = 4096;
/// The maximum number of bytes that are cut off a file. They are kept in memory for the repair.
const CUT_BYTES_MAX: u64 = 16 << 20;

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
                let metadata = fs::symlink_metadata(path);
                metadata.is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0)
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

/// The data for the repair of each kind of damage.
enum Undo {
    /// The bytes with flipped bits, by position.
    Flipped(BTreeMap<u64, FlippedByte>),
    Cut {
        new_length: u64,
        removed: Vec<u8>,
    },
    /// The path to which the deleted file was moved.
    Deleted(PathBuf),
    /// The folder into whose subfolder `original` the contents of the data folder were moved.
    Emptied(PathBuf),
}

struct FlippedByte {
    original: u8,
    damaged: u8,
}

impl DamagedFile {
    /// Repairs the file, unless it has been written since the damage. In that case its correct
    /// content is unknown.
    pub(crate) fn repair(&self) -> Result<(), String> {
        let file = self.file.display();
        if !self.is_unchanged_since_damage() {
            return Err(format!("{file} has changed since, so it stays as it is"));
        }
        let repaired = match &self.undo {
            Undo::Flipped(bytes) => write_bytes(
                &self.file,
                bytes.iter().map(|(at, byte)| (*at, byte.original)),
            ),
            Undo::Cut {
                new_length,
                removed,
            } => {
                let file = File::options().write(true).open(&self.file);
                file.and_then(|file| file.write_all_at(removed, *new_length))
            }
            Undo::Deleted(aside) => fs::rename(aside, &self.file),
            Undo::Emptied(aside) => {
                let discarded = move_contents(&self.file, &aside.join("discarded"));
                discarded.and_then(|()| move_contents(&aside.join("original"), &self.file))
            }
        };
        repaired.map_err(|error| format!("{file} could not be restored: {error}"))
    }

    fn is_unchanged_since_damage(&self) -> bool {
        match &self.undo {
            Undo::Flipped(bytes) => File::open(&self.file).is_ok_and(|file| {
                let mut bytes = bytes.iter();
                bytes.all(|(at, byte)| byte_at(&file, *at).is_ok_and(|now| now == byte.damaged))
            }),
            Undo::Cut { new_length, .. } => {
                fs::metadata(&self.file).is_ok_and(|now| now.len() == *new_length)
            }
            // The node may have created an empty file in its place.
            Undo::Deleted(_) => fs::metadata(&self.file).map_or(true, |now| now.len() == 0),
            // A repair follows only if the node has refused its empty folder. Anything that it
            // wrote before it exited can be discarded.
            Undo::Emptied(_) => true,
        }
    }
}

/// Deletes the data that was moved aside. Without an earlier repair, the loss is then permanent.
impl Drop for DamagedFile {
    fn drop(&mut self) {
        let _ = match &self.undo {
            Undo::Deleted(aside) => fs::remove_file(aside),
            Undo::Emptied(aside) => fs::remove_dir_all(aside),
            Undo::Flipped(_) | Undo::Cut { .. } => Ok(()),
        };
    }
}

/// Damages a random file, or empties the data folder. Returns the means to repair it, and a
/// description of the damage.
pub(crate) fn damage(
    targets: &DamageTargets,
    how: Damage,
    seed: u64,
) -> Result<(DamagedFile, String), String> {
    let mut rng = FaultRng(stream(seed, "damage"));
    let files = targets.found()?;
    if files.is_empty() {
        return Err(format!("no file has content: {}", targets.files.join(", ")));
    }
    let (file, name) = match how {
        Damage::Wipe => (&targets.folder, Path::new("the data folder")),
        _ => {
            let file = &files[rng.below(files.len() as u64) as usize];
            (file, file.strip_prefix(&targets.folder).unwrap_or(file))
        }
    };
    let name = name.display();
    let (undo, description) = apply_damage(targets, file, how, &mut rng)
        .map_err(|error| format!("{name} could not be damaged: {error}"))?;
    let file = file.clone();
    Ok((DamagedFile { file, undo }, format!("{name} {description}")))
}

/// Damages `file`, which is the data folder itself for a wipe. The returned description continues
/// the file's name, as in "was emptied".
fn apply_damage(
    targets: &DamageTargets,
    file: &Path,
    how: Damage,
    rng: &mut FaultRng,
) -> io::Result<(Undo, String)> {
    let length = fs::metadata(file)?.len();
    Ok(match how {
        Damage::Flip => flip_bits(file, length, rng)?,
        Damage::Cut => cut_end(file, length, rng)?,
        Damage::Delete => {
            let aside = place_aside(targets);
            fs::rename(file, &aside)?;
            (
                Undo::Deleted(aside),
                format!("was deleted ({length} bytes)"),
            )
        }
        // The folder itself stays, with its owner and permissions.
        Damage::Wipe => {
            let aside = place_aside(targets);
            move_contents(file, &aside.join("original"))?;
            (Undo::Emptied(aside), "was emptied".to_owned())
        }
    })
}

fn flip_bits(file: &Path, length: u64, rng: &mut FaultRng) -> io::Result<(Undo, String)> {
    let most = (length / BYTES_PER_FLIP).clamp(1, FLIPS_MAX);
    // Choose a random power of two, so that one flip is as likely as thousands.
    let count = 1_u64 << rng.between(0, most.ilog2().into());
    let bits: BTreeSet<u64> = (0..count).map(|_| rng.below(length * 8)).collect();

    let opened = File::open(file)?;
    let mut bytes = BTreeMap::new();
    for bit in &bits {
        let original = byte_at(&opened, bit / 8)?;
        let byte = bytes.entry(bit / 8).or_insert(FlippedByte {
            original,
            damaged: original,
        });
        byte.damaged ^= 1 << (bit % 8);
    }
    write_bytes(file, bytes.iter().map(|(at, byte)| (*at, byte.damaged)))?;

    let first = bits.first().map_or(0, |bit| bit / 8);
    let description = match bits.len() {
        1 => format!("has a flipped bit in byte {first}"),
        count => format!("has {count} flipped bits, the first in byte {first}"),
    };
    Ok((Undo::Flipped(bytes), description))
}

fn cut_end(file: &Path, length: u64, rng: &mut FaultRng) -> io::Result<(Undo, String)> {
    let lost = 1 + rng.below(length.min(CUT_BYTES_MAX));
    let new_length = length - lost;

    let mut removed = vec![0; lost as usize];
    let opened = File::options().read(true).write(true).open(file)?;
    opened.read_exact_at(&mut removed, new_length)?;
    opened.set_len(new_length)?;

    let description = format!("was cut to {new_length} of {length} bytes");
    Ok((
        Undo::Cut {
            new_length,
            removed,
        },
        description,
    ))
}

/// Returns the path next to the data folder at which deleted data is kept, until the node has
/// restarted without it.
fn place_aside(targets: &DamageTargets) -> PathBuf {
    let name = targets.folder.file_name().unwrap_or_default();
    let aside = format!("{}-deleted", name.to_string_lossy());
    targets.folder.with_file_name(aside)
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
        let targets = DamageTargets {
            folder: data,
            files,
        };
        (folder, targets)
    }

    #[test]
    fn only_the_named_files_are_damaged_and_they_can_be_repaired() {
        for how in &[Damage::Flip, Damage::Cut, Damage::Delete] {
            let (folder, targets) = data();
            let file = targets.folder.join("wal/1");
            let (damaged, description) = damage(&targets, *how, 3).unwrap();
            assert!(description.starts_with("wal/1 "), "{description}");
            assert_ne!(fs::read(&file).ok(), Some(vec![7; 1000]), "{description}");
            assert_eq!(fs::read(targets.folder.join("lock")).unwrap(), b"mine");
            damaged.repair().unwrap();
            drop(damaged);
            assert_eq!(fs::read(&file).unwrap(), [7; 1000]);
            assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        }
    }

    #[test]
    fn a_repair_keeps_a_file_that_was_written_after_the_damage() {
        for how in &[Damage::Flip, Damage::Cut, Damage::Delete] {
            let (_folder, targets) = data();
            let (damaged, _) = damage(&targets, *how, 3).unwrap();
            fs::write(targets.folder.join("wal/1"), "new").unwrap();
            let why = damaged.repair().unwrap_err();
            assert!(why.contains("has changed since"), "{why}");
            assert_eq!(fs::read(targets.folder.join("wal/1")).unwrap(), b"new");
        }
    }

    #[test]
    fn an_emptied_folder_gets_back_what_it_had_and_nothing_else() {
        let (folder, targets) = data();
        let count = |folder: &Path| fs::read_dir(folder).unwrap().count();
        let before = (
            targets.found().unwrap(),
            count(&targets.folder),
            count(folder.path()),
        );

        let (damaged, description) = damage(&targets, Damage::Wipe, 3).unwrap();
        assert_eq!(
            (&*description, count(&targets.folder)),
            ("the data folder was emptied", 0)
        );
        fs::write(targets.folder.join("new"), "x").unwrap();
        damaged.repair().unwrap();
        drop(damaged);

        let after = (
            targets.found().unwrap(),
            count(&targets.folder),
            count(folder.path()),
        );
        assert_eq!(after, before);
    }

    #[test]
    fn a_folder_without_files_to_damage_is_reported() {
        let (_folder, mut targets) = data();
        targets.files = vec!["*.db".to_owned()];
        let error = damage(&targets, Damage::Cut, 1).err().unwrap();
        assert_eq!(error, "no file has content: *.db");
    }
}
