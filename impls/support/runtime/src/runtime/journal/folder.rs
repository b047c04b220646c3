//! The folder in which a server keeps its journal, its checkpoints and a few small files. This
//! module protects it against three accidents:
//!
//! - Two processes use the folder at once. So the folder is locked.
//! - A node starts on the data of another node or cluster. So the files name their *owner*.
//! - A crash leaves a file half replaced. So a new file is written under another name, and renamed.
//!
//! All files have this form, except those for bulk data, which hold only raw bytes. A *frame* is a
//! piece of data with a checksum and a sequence number.
//!
//! ```text
//! "TRIBUNAL" | layout version | frame 0, the preamble: kind of file, owner, number | more frames
//! ```

use std::io::{self, ErrorKind};
use std::path::{self, Path, PathBuf};
use std::sync::{Arc, Mutex};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tribunal_machine::{Machine, NodeId};

use super::JournalError;
use super::disk::{Disk, DiskFile, FolderLock};
use super::frames::{self, FrameRead};
use crate::runtime::Mutant;
use crate::untyped::{self, MachineType};

/// The version of the file formats. Later versions are refused.
///
/// Layout 1 needs no code of its own, because its files are a special case of layout 2. In layout
/// 1, a checkpoint's name had the same number as the only journal after it. Also, every snapshot
/// was written in full, and never as a recipe that says how to compute it from the log.
///
/// Layout 3 differs from layout 2 only in the content of `folders`, and in the file `marks`.
const LAYOUT: u32 = 3;

/// The size of the pieces in which a long file is synced. A single large sync would hold up the
/// syncs of the journal, which share the disk and the file system's own journal with it.
const PIECE_BYTES: usize = 1 << 20;

const MAGIC: [u8; 8] = *b"TRIBUNAL";

/// The sequence number of the frame that holds the preamble.
const PREAMBLE_SEQUENCE: u64 = 0;

/// The owner of a data folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The name of the node's state machine, such as `raft`.
    pub machine: String,
    /// The version of its records.
    pub format: u32,
    /// The cluster.
    pub cluster: String,
    /// The node.
    pub node: NodeId,
}

impl Identity {
    /// The identity of a node with machine `M`.
    pub fn new<M: Machine>(cluster: &str, node: NodeId) -> Self {
        Identity::with_kind(untyped::machine_type::<M>(), cluster, node)
    }

    /// Like `new`, for a state machine whose type is known only at run time.
    pub(in crate::runtime) fn with_kind(
        machine: &MachineType,
        cluster: &str,
        node: NodeId,
    ) -> Self {
        Identity {
            machine: machine.name.to_owned(),
            format: machine.format,
            cluster: cluster.to_owned(),
            node,
        }
    }
}

impl std::fmt::Display for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "node {} of cluster `{}`, ", self.node, self.cluster)?;
        write!(f, "{} format {}", self.machine, self.format)
    }
}

/// An open data folder, locked until it is dropped.
pub(in crate::runtime) struct DataFolder {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    identity: Identity,
    /// The parent of each folder that `open` had to create. If it created `a/b` and `a/b/data`,
    /// these are `a` and `a/b`. Their sync must not fail; see `sync_above`.
    created_in: Vec<PathBuf>,
    /// The seeded bug of the runtime, if any.
    mutant: Option<Mutant>,
    /// The lock on the folder. The mutex is only there to let threads share the folder.
    _lock: Mutex<FolderLock>,
}

impl DataFolder {
    /// Opens and locks the folder. Creates it if necessary.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        path: &Path,
        identity: &Identity,
        mutant: Option<Mutant>,
    ) -> Result<DataFolder, JournalError> {
        let failed = JournalError::io("open", path);
        let absolute = path::absolute(path).map_err(&failed)?;
        let created_in = create_all(&*disk, &absolute).map_err(&failed)?;
        let lock = disk.lock(path).map_err(JournalError::io("lock", path))?;
        let lock = lock.ok_or_else(|| JournalError::Locked { path: path.into() })?;
        Ok(DataFolder {
            disk,
            path: absolute,
            identity: identity.clone(),
            created_in,
            mutant,
            _lock: Mutex::new(lock),
        })
    }

    pub(in crate::runtime) fn path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    pub(super) fn names(&self) -> Result<Vec<String>, JournalError> {
        let names = self.disk.names(&self.path);
        let mut names = names.map_err(JournalError::io("list", &self.path))?;
        names.sort_unstable();
        Ok(names)
    }

    pub(super) fn read(&self, name: &str) -> Result<Vec<u8>, JournalError> {
        let path = self.path(name);
        let bytes = self.disk.read(&path);
        bytes.map_err(JournalError::io("read", &path))
    }

    /// Reads the file `name`, and checks that its preamble has the folder's owner and this `kind`
    /// of file, such as a journal or a checkpoint.
    pub(super) fn read_checked(&self, kind: &str, name: &str) -> Result<CheckedFile, JournalError> {
        let (path, bytes) = (self.path(name), self.read(name)?);
        let damaged = |offset: usize, why: &str| JournalError::damaged(&path, offset, why);
        let Some(layout) = bytes.get(MAGIC.len()..).and_then(<[u8]>::first_chunk) else {
            let why = "the file is shorter than its first bytes must be";
            return Err(damaged(0, why));
        };
        if bytes[..MAGIC.len()] != MAGIC {
            return Err(damaged(0, "the file does not begin like a file of a node"));
        }
        let layout = u32::from_le_bytes(*layout);
        if !(1..=LAYOUT).contains(&layout) {
            let found = format!("files of layout {layout}, not 1 to {LAYOUT}");
            return Err(JournalError::foreign(&path, found));
        }

        // The preamble follows the magic bytes and the four bytes of the layout.
        let preamble_at = MAGIC.len() + 4;
        let preamble = frames::read_at(&bytes, preamble_at, PREAMBLE_SEQUENCE);
        let FrameRead::Frame { payload, end } = preamble else {
            return Err(damaged(preamble_at, "the file's preamble is broken"));
        };
        let parsed = postcard::from_bytes::<(String, Identity, u64)>(payload);
        let (found_kind, owner, number) =
            parsed.map_err(|_| damaged(preamble_at, "its preamble is unknown"))?;

        if owner != self.identity {
            let found = format!(
                "data of {owner}, not of {}; give each node its own --data, and a new one an empty folder",
                self.identity
            );
            return Err(JournalError::foreign(&path, found));
        }
        if found_kind != kind {
            let why = format!("it is a {found_kind}, not a {kind}");
            return Err(damaged(preamble_at, &why));
        }
        Ok(CheckedFile {
            path,
            bytes,
            layout,
            number,
            start: end,
        })
    }

    /// Encodes the beginning of a file, up to the end of its preamble.
    ///
    /// `number` is the sequence number of the next frame. The one exception is the file
    /// `incarnation`, which has no further frame, and uses the number to count the node's starts.
    pub(super) fn preamble(&self, kind: &str, number: u64) -> Vec<u8> {
        let payload = postcard::to_allocvec(&(kind, &self.identity, number));
        let frame = frames::encode(
            PREAMBLE_SEQUENCE,
            &payload.expect("a preamble is plain data"),
        );
        [&MAGIC[..], &LAYOUT.to_le_bytes(), &frame].concat()
    }

    /// Replaces a file atomically: after a crash, it has either the old or the new content.
    pub(super) fn replace(&self, name: &str, bytes: &[u8]) -> Result<(), JournalError> {
        let path = self.path(name);
        let temporary = self.path(&format!("{name}{TEMPORARY}"));
        let failed = JournalError::io("write", &temporary);
        let mut file = self.disk.create(&temporary).map_err(&failed)?;
        for piece in bytes.chunks(PIECE_BYTES) {
            file.write(piece).map_err(&failed)?;
            file.sync().map_err(JournalError::io("sync", &temporary))?;
        }
        let renamed = self.disk.rename(&temporary, &path);
        renamed.map_err(JournalError::io("rename", &temporary))?;
        if self.mutant == Some(Mutant::FolderNotSynced) {
            return Ok(());
        }
        self.sync()
    }

    /// Reads the value in a small file of its own. Returns `None` if there is no such file.
    pub(in crate::runtime) fn load<T: DeserializeOwned>(
        &self,
        name: &str,
    ) -> Result<Option<T>, JournalError> {
        let file = self.read_if_present(name)?;
        file.map(|file| file.decode()).transpose()
    }

    /// Reads a file that is the only one of its kind, if it exists.
    pub(in crate::runtime) fn read_if_present(
        &self,
        name: &str,
    ) -> Result<Option<CheckedFile>, JournalError> {
        if !self.names()?.iter().any(|found| found == name) {
            return Ok(None);
        }
        // The kind has the file's name.
        let kind = name;
        self.read_checked(kind, name).map(Some)
    }

    /// Writes a value to a small file of its own, atomically.
    pub(in crate::runtime) fn store(
        &self,
        name: &str,
        value: &impl Serialize,
    ) -> Result<(), JournalError> {
        let payload = postcard::to_allocvec(value).expect("it is plain data");
        // The file's only frame has the sequence number 1, which the preamble announces.
        self.replace(
            name,
            &[self.preamble(name, 1), frames::encode(1, &payload)].concat(),
        )
    }

    /// Removes a file. The removal is durable only after the next [`DataFolder::sync`], but the
    /// file is never needed again, so it may safely reappear.
    pub(super) fn remove(&self, name: &str) -> Result<(), JournalError> {
        let path = self.path(name);
        let removed = self.disk.remove(&path);
        removed.map_err(JournalError::io("remove", &path))
    }

    /// Makes the creations, renames and removals of files in the folder durable.
    pub(super) fn sync(&self) -> Result<(), JournalError> {
        let synced = self.disk.sync_folder(&self.path);
        synced.map_err(JournalError::io("sync", &self.path))
    }

    /// Makes the names of the folder and of all folders above it durable. An earlier start may have
    /// created them, but ended before it synced them.
    ///
    /// The sync of a folder far above, such as `/home`, may fail because the node has no right to
    /// write there. That failure is harmless, because no start of the node can then have created
    /// anything there. So it is ignored, unless this start has in fact created something there.
    pub(super) fn sync_above(&self) -> Result<(), JournalError> {
        for folder in self.path.ancestors().skip(1) {
            let Err(error) = self.disk.sync_folder(folder) else {
                continue;
            };
            let has_created_here = self.created_in.iter().any(|parent| parent == folder);
            if has_created_here || !is_unwritable(&error) {
                return Err(JournalError::io("sync", folder)(error));
            }
        }
        Ok(())
    }

    /// Opens a file for appending.
    pub(super) fn append(&self, name: &str) -> Result<Box<dyn DiskFile>, JournalError> {
        let path = self.path(name);
        let file = self.disk.append(&path);
        file.map_err(JournalError::io("open", &path))
    }
}

/// Creates a folder and missing ones above it. Returns the folders in which one was created.
fn create_all(disk: &dyn Disk, path: &Path) -> io::Result<Vec<PathBuf>> {
    let missing = path.ancestors().take_while(|it| !disk.is_folder(it));
    let missing: Vec<&Path> = missing.collect();
    let mut created_in = Vec::new();
    for folder in missing.into_iter().rev() {
        match disk.create_folder(folder) {
            // If another process has just created the folder, it must be made durable as well.
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => created_in.extend(folder.parent().map(Path::to_owned)),
        }
    }
    Ok(created_in)
}

/// Returns whether the error means that the node cannot have created anything in the folder.
fn is_unwritable(error: &io::Error) -> bool {
    use ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};
    // Some read-only file systems report EINVAL for a sync.
    [PermissionDenied, ReadOnlyFilesystem, InvalidInput].contains(&error.kind())
}

/// The extension of an incomplete file.
pub(super) const TEMPORARY: &str = ".tmp";

/// The content of a file whose preamble has been verified.
pub(in crate::runtime) struct CheckedFile {
    pub path: PathBuf,
    pub bytes: Vec<u8>,
    pub layout: u32,
    /// The number in the preamble; see `DataFolder::preamble`.
    pub number: u64,
    /// The offset in `bytes` at which the frames after the preamble start.
    pub start: usize,
}

impl CheckedFile {
    /// Returns the payload of a file with one frame. The file was complete before it was renamed,
    /// so it cannot be torn.
    pub(super) fn only_frame(&self) -> Result<&[u8], JournalError> {
        match frames::read_at(&self.bytes, self.start, self.number) {
            FrameRead::Frame { payload, end } if end == self.bytes.len() => Ok(payload),
            _ => Err(self.damaged("the file is broken")),
        }
    }

    /// Decodes the value in a file that [`DataFolder::store`] has written.
    pub(in crate::runtime) fn decode<T: DeserializeOwned>(&self) -> Result<T, JournalError> {
        let value = postcard::from_bytes(self.only_frame()?);
        value.map_err(|_| self.damaged("its content is unknown"))
    }

    /// The error for damage right after the preamble.
    pub(super) fn damaged(&self, why: &str) -> JournalError {
        JournalError::damaged(&self.path, self.start, why)
    }
}
