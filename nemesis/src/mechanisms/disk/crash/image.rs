//! An in-memory copy of the data folders of all nodes, and the smallest changes that can be applied
//! to it.
//!
//! To test a power failure, Tribunal records the nodes' file calls. The *recording* splits each
//! call into `Change`s, and keeps them as a list of *steps*. A disk that a crash can leave is built
//! like this:
//!
//! 1. `DiskImage::read` copies the data folders as they were before the calls.
//! 2. `apply` makes those changes that reached the disk before the crash.
//! 3. `write` puts the result into real folders, from which the nodes restart.
//!
//! `fingerprints` compares images by the content that a program can see.

use std::collections::BTreeMap;
use std::ffi::{CString, OsString};
use std::fs::{self, File, Permissions};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash, Hasher};
use std::io;
use std::ops::{Index, IndexMut, Range};
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use nix::errno::Errno;
use nix::sys::stat::{Mode, SFlag, mknod};
use nix::unistd::{Whence, lseek};

use super::attributes::{self, Attributes};
use super::times::Times;
use crate::disk::calls::{EMPTY, FileId, PAGE};

/// The number of a file or folder in [`DiskImage::inodes`].
pub type InodeId = usize;

/// The user and the group of a file.
pub type Owner = (u32, u32);

/// The content of a page, and its hash.
#[derive(Clone, Debug)]
pub struct Page {
    pub bytes: Arc<[u8]>,
    /// The hash of `bytes`. It is computed lazily, because only a comparison of disks needs it, and
    /// copies of the page share it.
    hash: Arc<OnceLock<u64>>,
}

/// A change that reaches the disk completely or not at all.
#[derive(Debug)]
pub enum Change {
    /// A write within one page: the written range of the file, and the whole page after the write.
    Page(Range<u64>, Page),
    /// A write extended the file to this size. The data is in separate `Page` changes, so a crash
    /// can keep either without the other.
    Grow(u64),
    /// A call such as `ftruncate` set the file's size, which discards any data beyond it.
    Resize(u64),
    /// Names in folders were added, removed or pointed at other files. A rename changes two names.
    Names(Vec<NameChange>),
    /// The new value of an extended attribute, or its removal.
    Attribute(CString, Option<Vec<u8>>),
    /// The times of a file changed, and nothing else.
    Times(Times),
    /// The new `mode` of a file, with its permissions.
    Mode(u32),
    /// A sync of the range `bytes`. It covers only the first `began` steps of the recording, which
    /// are those before its start. It changes nothing in an image.
    Sync { bytes: Range<u64>, began: usize },
}

/// A change to one entry of a folder.
#[derive(Debug)]
pub struct NameChange {
    pub folder: InodeId,
    pub name: OsString,
    /// The file that the name means from now on, or `None` if the name is removed.
    pub meaning: Option<InodeId>,
}

/// A file, folder, symbolic link or whiteout. A whiteout is an overlay's marker for a deleted name.
#[derive(Clone, Debug, Default)]
pub struct Inode {
    /// The type and the permissions.
    pub mode: u32,
    pub owner: Option<Owner>,
    pub size: u64,
    /// The content by page number. Missing pages hold zeros.
    pub pages: BTreeMap<u64, Page>,
    /// The content by name, if this is a folder.
    pub entries: BTreeMap<OsString, InodeId>,
    /// The target, if this is a symbolic link.
    pub target: Option<PathBuf>,
    pub attributes: Attributes,
    pub times: Times,
}

/// The data folders of all nodes.
#[derive(Clone, Debug, Default)]
pub struct DiskImage {
    pub(super) inodes: InodeTable,
    /// The data folder of each node.
    pub(super) roots: Vec<InodeId>,
    /// True if `import` copies only the names, sizes and metadata of files, and none of their data.
    pub(super) is_outline: bool,
    /// The imported files that had several hard links, so that each is imported only once.
    linked: BTreeMap<FileId, InodeId>,
}

/// Files and folders by their numbers, which are never used twice.
#[derive(Clone, Debug, Default)]
pub struct InodeTable {
    pub by_id: BTreeMap<InodeId, Inode>,
    next_id: InodeId,
}

impl InodeTable {
    pub fn add(&mut self, inode: Inode) -> InodeId {
        self.by_id.insert(self.next_id, inode);
        self.next_id += 1;
        self.next_id - 1
    }

    /// Catches up with `other`, which began as a copy of this table, by copying its new inodes. A
    /// recording keeps its first and its latest image, and both must number their files alike.
    ///
    /// Returns whether any new inode has data. A file is empty when a call creates it, so the
    /// recording has then missed a write.
    pub fn copy_new(&mut self, other: &InodeTable) -> bool {
        let mut has_data = false;
        for (_, inode) in other.by_id.range(self.next_id..) {
            has_data |= inode.size > 0;
            self.add(inode.clone());
        }
        has_data
    }
}

impl Index<InodeId> for InodeTable {
    type Output = Inode;

    fn index(&self, id: InodeId) -> &Inode {
        &self.by_id[&id]
    }
}

impl IndexMut<InodeId> for InodeTable {
    fn index_mut(&mut self, id: InodeId) -> &mut Inode {
        self.by_id
            .get_mut(&id)
            .expect("a file is kept while anything refers to it")
    }
}

impl Page {
    pub fn new(bytes: &[u8]) -> Page {
        Page {
            bytes: bytes.into(),
            hash: Arc::default(),
        }
    }

    fn hash(&self) -> u64 {
        *self
            .hash
            .get_or_init(|| BuildHasherDefault::<DefaultHasher>::new().hash_one(&self.bytes))
    }
}

impl Inode {
    pub fn page(&self, number: u64) -> &[u8] {
        self.pages.get(&number).map_or(&EMPTY, |page| &page.bytes)
    }

    /// Returns the page at `offset` as it would be after a write of `bytes`, which must fit into
    /// that page.
    pub fn overwritten(&self, offset: u64, bytes: &[u8]) -> Vec<u8> {
        let mut page = self.page(offset / PAGE).to_vec();
        page[(offset % PAGE) as usize..][..bytes.len()].copy_from_slice(bytes);
        page
    }

    fn create_file(&self, path: &Path) -> io::Result<()> {
        let file = File::create_new(path)?;
        for (number, page) in &self.pages {
            file.write_all_at(&page.bytes, number * PAGE)?;
        }
        file.set_len(self.size)?;
        self.write_metadata(&file)
    }

    /// Writes the attributes and then the permissions, which may forbid a change of attributes.
    fn write_metadata(&self, file: &File) -> io::Result<()> {
        attributes::write(file, &self.attributes)?;
        file.set_permissions(Permissions::from_mode(self.permissions()))
    }

    pub fn permissions(&self) -> u32 {
        self.mode & 0o7777
    }

    pub fn is_folder(&self) -> bool {
        // The file type bits (`S_IFMT`) say `S_IFDIR`.
        self.mode & 0o170_000 == 0o040_000
    }

    fn is_whiteout(&self) -> bool {
        // A whiteout is a character device (`S_IFCHR`).
        self.mode & 0o170_000 == 0o020_000
    }

    /// Sets the owner if it differs, and ignores failures. Only root can give a file away, and only
    /// nodes that root runs can have another owner.
    fn write_owner(&self, path: &Path) {
        let present = fs::symlink_metadata(path).map(|metadata| (metadata.uid(), metadata.gid()));
        if let Some((user, group)) = self.owner.filter(|owner| present.ok() != Some(*owner)) {
            let _ = lchown(path, Some(user), Some(group));
        }
    }

    /// Returns a hash of the content that a program can see, which excludes data past the end of
    /// the file.
    fn fingerprint(&self) -> u64 {
        let last = self.size / PAGE;
        let tail = &self.page(last)[..(self.size % PAGE) as usize];

        let mut hasher = DefaultHasher::new();
        (self.size, &self.target, &self.attributes, tail).hash(&mut hasher);
        for (number, page) in self.pages.range(..last) {
            (number, page.hash()).hash(&mut hasher);
        }
        hasher.finish()
    }
}

/// Returns whether an overlay has marked this name as deleted, by a device with the number 0.
pub(crate) fn is_whiteout_at(path: &Path) -> bool {
    let metadata = fs::symlink_metadata(path);
    metadata.is_ok_and(|metadata| metadata.file_type().is_char_device() && metadata.rdev() == 0)
}

/// Returns whether the file at `path` belongs in an image. Sockets and pipes do not, because they
/// hold no data.
pub(super) fn is_kept_at(path: &Path) -> bool {
    let kind = fs::symlink_metadata(path).map(|metadata| metadata.file_type());
    kind.is_ok_and(|it| it.is_file() || it.is_dir() || it.is_symlink()) || is_whiteout_at(path)
}

/// Reads the pages with these numbers, and leaves out pages of zeros. Holes cost no time.
pub fn read_pages(file: &File, numbers: Range<u64>) -> io::Result<BTreeMap<u64, Vec<u8>>> {
    let mut pages = BTreeMap::new();
    let mut next = numbers.start;
    while next < numbers.end {
        let number = match lseek(file, (next * PAGE) as i64, Whence::SeekData) {
            // There is no more data after this offset.
            Err(Errno::ENXIO) => break,
            offset => offset? as u64 / PAGE,
        };

        let mut page = EMPTY;
        file.read_at(&mut page, number * PAGE)?;
        if page != EMPTY && number < numbers.end {
            pages.insert(number, page.to_vec());
        }
        next = number + 1;
    }
    Ok(pages)
}

impl DiskImage {
    /// Reads the data folder of each node.
    pub fn read(folders: &[PathBuf]) -> io::Result<DiskImage> {
        let mut image = DiskImage::default();
        for folder in folders {
            let root = image.import(folder)?;
            image.roots.push(root);
        }
        Ok(image)
    }

    /// Imports a file, or a folder with its content, and returns its id. Does not enter it in any
    /// folder.
    pub(super) fn import(&mut self, path: &Path) -> io::Result<InodeId> {
        let metadata = fs::symlink_metadata(path)?;
        // A recording may have dropped a deleted file from the table, while `linked` still has its
        // id.
        let known = self.linked.get(&FileId::of(&metadata));
        if let Some(id) = known.filter(|id| self.inodes.by_id.contains_key(id)) {
            return Ok(*id);
        }

        let mut inode = Inode {
            mode: metadata.mode(),
            owner: Some((metadata.uid(), metadata.gid())),
            times: Times::of(&metadata),
            target: fs::read_link(path).ok(),
            ..Inode::default()
        };
        if metadata.is_file() || metadata.is_dir() {
            inode.attributes = attributes::read(&File::open(path)?);
        }

        if metadata.is_file() && self.is_outline {
            inode.size = metadata.len();
        } else if metadata.is_file() {
            let pages = read_pages(&File::open(path)?, 0..u64::MAX)?.into_iter();
            inode.pages = pages.map(|(at, bytes)| (at, Page::new(&bytes))).collect();
            inode.size = metadata.len();
        } else if metadata.is_dir() {
            for entry in fs::read_dir(path)?.flatten() {
                if is_kept_at(&entry.path()) {
                    let id = self.import(&entry.path())?;
                    inode.entries.insert(entry.file_name(), id);
                }
            }
        }

        let id = self.inodes.add(inode);
        if metadata.is_file() && metadata.nlink() > 1 {
            self.linked.insert(FileId::of(&metadata), id);
        }
        Ok(id)
    }

    /// Replaces the content of the data folder of each node.
    pub fn write(&self, folders: &[PathBuf]) -> io::Result<()> {
        for folder in folders.iter().filter(|folder| folder.exists()) {
            fs::remove_dir_all(folder)?;
        }

        let paths = self.list(folders);
        self.create(paths.clone(), BTreeMap::new())?;

        // The times come last, because a new file changes those of its folder.
        for (path, id) in paths {
            self.inodes[id].times.write(&path)?;
        }
        Ok(())
    }

    /// Creates `paths` on the real disk. Each folder must come before its content. `written` has a
    /// path for each inode that is already there, so that its other names become hard links.
    pub(super) fn create(
        &self,
        paths: Vec<(PathBuf, InodeId)>,
        mut written: BTreeMap<InodeId, PathBuf>,
    ) -> io::Result<()> {
        for (path, id) in paths {
            let inode = &self.inodes[id];
            // A file with several names is written under the first name, and linked under the
            // others.
            let first_path = written.entry(id).or_insert(path.clone());
            if let Some(target) = &inode.target {
                symlink(target, &path)?;
            } else if inode.is_folder() {
                fs::create_dir_all(&path)?;
                inode.write_metadata(&File::open(&path)?)?;
            } else if inode.is_whiteout() {
                mknod(&path, SFlag::S_IFCHR, Mode::empty(), 0)?;
            } else if *first_path != path {
                fs::hard_link(first_path, &path)?;
            } else {
                inode.create_file(&path)?;
            }
            inode.write_owner(&path);
        }
        Ok(())
    }

    /// Returns the paths in these data folders that do not belong to root, with their owners. The
    /// files of a saved disk all belong to the user, so their owners inside containers are saved
    /// separately.
    pub fn owners(&self, folders: &[PathBuf]) -> BTreeMap<PathBuf, Owner> {
        let paths = self.list(folders).into_iter();
        let owners = paths.filter_map(|(path, id)| Some((path, self.inodes[id].owner?)));
        owners.filter(|(_, owner)| *owner != (0, 0)).collect()
    }

    /// Gives paths the owners that [`DiskImage::owners`] has returned.
    pub fn set_owners(&mut self, folders: &[PathBuf], owners: &BTreeMap<PathBuf, Owner>) {
        for (path, id) in self.list(folders) {
            if let Some(owner) = owners.get(&path) {
                self.inodes[id].owner = Some(*owner);
            }
        }
    }

    /// Returns every path in these data folders, with a fingerprint of its content.
    pub fn fingerprints(&self, folders: &[PathBuf]) -> BTreeMap<PathBuf, u64> {
        let paths = self.list(folders).into_iter();
        let fingerprints = paths.map(|(path, id)| (path, self.inodes[id].fingerprint()));
        fingerprints.collect()
    }

    /// Returns a hash of the modification times and permissions of all files. These are not part of
    /// [`DiskImage::fingerprints`].
    pub fn fingerprint_of_metadata(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for (_, id) in self.list(&vec![PathBuf::new(); self.roots.len()]) {
            let inode = &self.inodes[id];
            (inode.times.modified, inode.permissions()).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// Returns every path with its inode, each folder before its content.
    pub(super) fn list(&self, folders: &[PathBuf]) -> Vec<(PathBuf, InodeId)> {
        let mut all: Vec<_> = folders.iter().cloned().zip(self.roots.clone()).collect();
        let mut next = 0;
        while let Some((folder, id)) = all.get(next).cloned() {
            let entries = self.inodes[id].entries.iter();
            all.extend(entries.map(|(name, id)| (folder.join(name), *id)));
            next += 1;
        }
        all
    }

    /// Applies a change to the inode `id`. `Change::Names` lists its own folders, and changes only
    /// those.
    pub(super) fn apply(&mut self, id: InodeId, change: &Change) {
        let inode = &mut self.inodes[id];
        match change {
            Change::Page(range, page) if *page.bytes == EMPTY => {
                inode.pages.remove(&(range.start / PAGE));
            }
            Change::Page(range, page) => drop(inode.pages.insert(range.start / PAGE, page.clone())),
            Change::Grow(size) => inode.size = *size,
            Change::Resize(size) => {
                // Zero the rest of the last page, so that it reads as zeros if the file grows
                // again.
                let last = inode.overwritten(*size, &EMPTY[(size % PAGE) as usize..]);
                inode.size = *size;
                inode.pages.split_off(&(size / PAGE));
                // Only the start of the range matters here. It selects the page.
                self.apply(id, &Change::Page(*size..*size, Page::new(&last)));
            }
            Change::Names(names) => {
                for NameChange {
                    folder,
                    name,
                    meaning,
                } in names
                {
                    let entries = &mut self.inodes[*folder].entries;
                    entries.remove(name);
                    entries.extend(meaning.map(|id| (name.clone(), id)));
                }
            }
            Change::Attribute(name, Some(value)) => {
                inode.attributes.insert(name.clone(), value.clone());
            }
            Change::Attribute(name, None) => drop(inode.attributes.remove(name)),
            Change::Times(times) => inode.times = *times,
            // The harness must still be able to read a file, and to fill a folder.
            Change::Mode(mode) if inode.is_folder() => inode.mode = mode | 0o700,
            Change::Mode(mode) => inode.mode = mode | 0o400,
            Change::Sync { .. } => {}
        }
    }
}
