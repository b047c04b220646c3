//! Records the calls of all nodes in one order, and splits each into its smallest changes.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::mem::replace;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

use super::image::{Change, DiskImage, Inode, InodeId, Page, read_pages};
use crate::disk::calls::OpenFile;
use crate::disk::pages::{EMPTY, PAGE, READS_MAX};
use crate::disk::synced::{FileId, id_and_length};
use crate::lock;

const REFUSED: &str =
    "Tribunal refused io_uring or Linux AIO with ENOSYS, because it cannot record their writes";

/// Records the changes to the data folders of all nodes.
#[derive(Debug)]
pub struct CallRecorder {
    recording: Mutex<Recording>,
    /// The device of the data folders.
    device: Option<u64>,
}

/// The changes to the data folders of all nodes.
#[derive(Debug, Default)]
pub struct Recording {
    /// The data folder of each node. Empty once the recording has ended.
    pub folders: Vec<PathBuf>,
    /// The calls in their order. Those without text stand for the end of the workload, and of the nodes.
    pub calls: Vec<RecordedCall>,
    /// The number of calls before the cluster served.
    pub start_calls: Option<usize>,
    /// Limits of the recording, for the user: each sentence with the first file that it concerns.
    pub notes: BTreeMap<&'static str, Option<PathBuf>>,
    /// The call that met a file whose content had arrived without recorded calls.
    pub unexplained_call: Option<String>,
    /// That file.
    unexplained: Option<PathBuf>,
    /// The files that a call on names has met: an open file may have lost its name since.
    met: BTreeMap<FileId, InodeId>,
    pub(super) steps: Vec<Step>,
    /// The folders before the first call, and later files as they were created.
    pub(super) first: DiskImage,
    latest: DiskImage,
    watched: BTreeMap<InodeId, WatchedFile>,
    /// The number of recordings that its recorder has ended before.
    pub(crate) generation: u64,
}

/// A file that changes without a call that shows the data.
#[derive(Debug)]
struct WatchedFile {
    node: usize,
    name: String,
    file: File,
    /// A file without a name can get one only if it never had one (`O_TMPFILE`).
    had_name: bool,
    /// The threads that are copying into it with `O_DSYNC`, and since when.
    synced_copies: BTreeMap<u32, Instant>,
}

/// A call of a node, or changes that were found in a mapped file.
#[derive(Debug)]
pub struct RecordedCall {
    /// The position of the node.
    pub node: usize,
    /// The call in words.
    pub text: String,
    /// Its changes.
    pub steps: Range<usize>,
    /// The earlier calls hold all changes before the first moment, and none after the second.
    /// `None` if the moment of the call is unknown.
    pub time: Option<Range<Instant>>,
    /// Whether it is a sync.
    pub is_sync: bool,
}

#[derive(Debug)]
pub(super) struct Step {
    pub node: usize,
    /// For a sync, `None` means all files.
    pub inode: Option<InodeId>,
    pub change: Change,
}

impl CallRecorder {
    /// Begins to record. The present content of the folders counts as synced.
    pub fn new(folders: Vec<PathBuf>) -> io::Result<CallRecorder> {
        folders.iter().try_for_each(fs::create_dir_all)?;
        let device = folders.first().map(fs::metadata).transpose()?;
        let recorder = CallRecorder {
            recording: Mutex::default(),
            device: device.map(|about| about.dev()),
        };
        recorder.begin(folders)?;
        Ok(recorder)
    }

    /// Begins another recording. The present content of the folders counts as synced.
    pub fn begin(&self, folders: Vec<PathBuf>) -> io::Result<()> {
        let first = DiskImage::read(&folders)?;
        let mut recording = self.lock();
        *recording = Recording {
            folders,
            latest: first.clone(),
            first,
            generation: recording.generation + 1,
            ..Recording::default()
        };
        Ok(())
    }

    /// A sentence for the user, if a call was refused since the recording began or ended.
    pub fn refusal(&self) -> Option<&'static str> {
        let recording = self.lock();
        recording
            .notes
            .get_key_value(REFUSED)
            .map(|(note, _)| *note)
    }

    pub(crate) fn is_on_data_device(&self, file: OpenFile) -> bool {
        file.metadata().map(|about| about.dev()) == self.device
    }

    /// Notes that the cluster serves.
    pub fn end_start(&self) {
        let mut recording = self.lock();
        recording.start_calls = Some(recording.calls.len());
    }

    /// Adds a crash point for each node. Returns the number of calls, or a file that is not as they
    /// would leave it. Nodes wait meanwhile.
    pub fn end_phase(&self) -> io::Result<Result<usize, PathBuf>> {
        let (mut recording, mut found) = (self.lock(), Ok(None));
        for node in 0..recording.folders.len() {
            recording.begin_call(node, String::new());
        }
        let calls = recording.calls.len();
        for _ in 0..READS_MAX {
            recording.compare_watched();
            let expected = recording.latest.fingerprints(&recording.folders);
            found = DiskImage::read(&recording.folders).map(|real| {
                let real = real.fingerprints(&recording.folders);
                let mut paths = real.keys().chain(expected.keys());
                paths.find(|it| real.get(*it) != expected.get(*it)).cloned()
            });
            if matches!(found, Ok(None)) {
                break;
            }
            // A call that was allowed to continue may not have taken effect yet.
            thread::sleep(Duration::from_millis(100));
        }
        let changed = found?.or(recording.unexplained.clone());
        Ok(changed.map_or(Ok(calls), Err))
    }

    /// Ends the recording. From now on, calls only pass through.
    pub fn finish(&self) -> Recording {
        let mut recording = self.lock();
        // Changes of permissions are not recorded. Files get their last ones, and owners lose none.
        for (path, id) in recording.latest.list(&recording.folders) {
            let mode = &mut recording.first.inodes[id].mode;
            *mode = fs::symlink_metadata(path).map_or(*mode, |about| about.mode() | *mode & 0o700);
        }
        recording.watched.clear();

        let idle = Recording {
            generation: recording.generation + 1,
            ..Recording::default()
        };
        replace(&mut recording, idle)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Recording> {
        lock(&self.recording)
    }
}

impl Recording {
    /// The name of a path within the data folder of a node.
    pub(crate) fn name_of<'a>(&self, node: usize, path: &'a Path) -> Option<&'a Path> {
        path.strip_prefix(self.folders.get(node)?).ok()
    }

    pub(crate) fn find(&self, node: usize, path: &Path) -> Option<InodeId> {
        let enter = |id: InodeId, name| self.latest.inodes[id].entries.get(name).copied();
        (self.name_of(node, path)?.iter()).try_fold(self.latest.roots[node], enter)
    }

    /// The recorded file behind a descriptor. Adds a file of the data folder that has no name yet.
    pub(crate) fn find_open(&mut self, node: usize, file: OpenFile) -> Option<InodeId> {
        let path = file.path()?;
        if let Some(id) = self.find(node, &path) {
            return Some(id);
        }
        let about = file.metadata()?;
        let (identity, length) = id_and_length(&about);
        if let Some(id) = self.met.get(&identity) {
            return Some(*id);
        }

        // `O_TMPFILE` shows no file when it is opened, so the file's first use does.
        self.name_of(node, &path)?;
        if !about.is_file() || about.nlink() > 0 || length > 0 {
            return None;
        }
        let id = self.create(about.mode());
        self.met.insert(identity, id);
        Some(id)
    }

    /// The recorded file behind a mapping, which shows only an inode and the file's first name.
    pub(crate) fn find_mapped(&self, node: usize, path: &Path, inode: u64) -> Option<InodeId> {
        self.name_of(node, path)?;
        // The mapping keeps the inode in use, so no later file can have the same one.
        let same_inode = self.met.iter().filter(|(identity, _)| identity.1 == inode);
        let newest = same_inode.max_by_key(|(identity, _)| identity.2);
        self.find(node, path).or(newest.map(|(_, id)| *id))
    }

    /// Notes if a call meets a file in the data folder that no recorded call has created.
    pub(crate) fn check_is_known(&mut self, node: usize, path: &Path, call: &str) {
        let is_unknown = self.name_of(node, path).is_some() && self.find(node, path).is_none();
        if is_unknown && path.is_file() {
            self.note_unexplained(path, call.to_owned());
        }
    }

    /// Files of the start are exempt: they count as synced.
    fn note_unexplained(&mut self, path: &Path, call: String) {
        if self.start_calls.is_some() && self.unexplained.is_none() {
            self.unexplained = Some(path.to_owned());
            self.unexplained_call = Some(call);
        }
    }

    pub(crate) fn note_refusal(&mut self) {
        self.notes.insert(REFUSED, None);
    }

    /// Remembers a file that is about to lose or change its name.
    pub(crate) fn meet(&mut self, node: usize, path: &Path) -> Option<InodeId> {
        let id = self.find(node, path)?;
        let about = fs::symlink_metadata(path);
        self.met.extend(about.map(|it| (id_and_length(&it).0, id)));
        Some(id)
    }

    /// Whether the next write may follow an answer, which then needs time to reach its client.
    pub(crate) fn may_have_answered(&self) -> bool {
        let is_old = |time: &Range<Instant>| time.end.elapsed() > Duration::from_millis(1);
        let is_over = |call: &RecordedCall| call.is_sync || call.time.as_ref().is_some_and(is_old);
        self.start_calls.is_some() && self.calls.last().is_none_or(is_over)
    }

    pub(crate) fn size(&self, id: InodeId) -> u64 {
        self.latest.inodes[id].size
    }

    /// Begins a call, to which the next changes belong. Returns the number of earlier steps.
    pub(crate) fn begin_call(&mut self, node: usize, text: String) -> usize {
        let time = self.catch_up();
        self.add_call(node, text, Some(time));
        self.steps.len()
    }

    /// Records the changes of watched files, and returns the time for a call that begins now.
    pub(crate) fn catch_up(&mut self) -> Range<Instant> {
        let began = Instant::now();
        self.compare_watched();
        began..Instant::now()
    }

    pub(crate) fn add_call(&mut self, node: usize, text: String, time: Option<Range<Instant>>) {
        self.calls.push(RecordedCall {
            node,
            text,
            steps: self.steps.len()..self.steps.len(),
            time,
            is_sync: false,
        });
    }

    fn add_step(&mut self, inode: Option<InodeId>, change: Change) {
        let call = self.calls.last_mut().expect("a call has begun");
        call.steps.end += 1;
        call.is_sync = matches!(change, Change::Sync(..));
        inode.inspect(|id| self.latest.apply(*id, &change));
        self.steps.push(Step {
            node: call.node,
            inode,
            change,
        });
    }

    pub(crate) fn write(&mut self, id: InodeId, offset: u64, bytes: &[u8]) {
        // Otherwise the next comparison could come before the write, and take it back. A write
        // at the end is awaited instead, because it must not happen twice.
        let is_inside = offset + bytes.len() as u64 <= self.size(id);
        if let Some(watched) = self.watched.get(&id).filter(|_| is_inside) {
            let _ = watched.file.write_all_at(bytes, offset);
        }
        self.add_pages(id, offset, bytes);
    }

    /// Records a write that has happened.
    pub(crate) fn add_pages(&mut self, id: InodeId, mut offset: u64, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let part = bytes.len().min((PAGE - offset % PAGE) as usize);
            let (inode, end) = (&self.latest.inodes[id], offset + part as u64);
            let page = inode.overwritten(offset, &bytes[..part]);
            if page != inode.page(offset / PAGE) {
                self.add_step(Some(id), Change::Page(offset..end, Page::new(&page)));
            }
            if end > self.size(id) {
                self.add_step(Some(id), Change::Grow(end));
            }
            (offset, bytes) = (end, &bytes[part..]);
        }
    }

    pub(crate) fn resize(&mut self, id: InodeId, size: u64) {
        if let Some(watched) = self.watched.get(&id) {
            let _ = watched.file.set_len(size);
        }
        self.add_step(Some(id), Change::Resize(size));
    }

    pub(crate) fn set_attribute(&mut self, id: InodeId, name: CString, value: Option<Vec<u8>>) {
        self.add_step(Some(id), Change::Attribute(name, value));
    }

    /// The number of changes so far, which a sync that begins now will cover.
    pub(crate) fn begin_sync(&mut self) -> usize {
        self.compare_watched();
        self.steps.len()
    }

    pub(crate) fn sync(&mut self, id: Option<InodeId>, bytes: Range<u64>, began: usize) {
        self.add_step(id, Change::Sync(bytes, began));
    }

    /// Adds an empty file without a name.
    pub(crate) fn create(&mut self, mode: u32) -> InodeId {
        let inode = Inode {
            mode,
            ..Inode::default()
        };
        self.first.inodes.push(inode.clone());
        self.latest.inodes.push(inode);
        self.latest.inodes.len() - 1
    }

    /// Adds what has appeared at this path, without a name. During the start, it counts as synced.
    pub(crate) fn import(&mut self, path: &Path) -> Option<InodeId> {
        let id = self.latest.import(path);
        let new = &self.latest.inodes[self.first.inodes.len()..];
        let has_data = new.iter().any(|inode| inode.size > 0);
        self.first.inodes.extend_from_slice(new);
        if has_data {
            let call = self.calls.last().map(|call| call.text.clone());
            self.note_unexplained(path, call.unwrap_or_default());
        }
        id.ok()
    }

    /// Gives paths a new meaning, all at once.
    pub(crate) fn set_names(&mut self, node: usize, paths: &[(&Path, Option<InodeId>)]) {
        let names = paths.iter().filter_map(|(path, id)| {
            let folder = self.find(node, path.parent()?)?;
            Some((folder, path.file_name()?.to_owned(), *id))
        });
        let names: Vec<_> = names.collect();
        if let Some((folder, ..)) = names.first() {
            self.add_step(Some(*folder), Change::Names(names));
        }
    }

    /// Compares a file with the recording before every call from now on. `path` leads to it now.
    pub(crate) fn watch(
        &mut self,
        node: usize,
        id: InodeId,
        name: String,
        path: &Path,
    ) -> Option<()> {
        let file = File::options().read(true).write(true).open(path).ok()?;
        self.watched.entry(id).or_insert(WatchedFile {
            node,
            name,
            file,
            had_name: false,
            synced_copies: BTreeMap::new(),
        });
        Some(())
    }

    /// Counts the changes of a watched file as synced, until this thread makes its next call.
    pub(crate) fn begin_synced_copy(&mut self, id: InodeId, thread: u32) {
        let time = self.catch_up();
        if let Some(watched) = self.watched.get_mut(&id) {
            watched.synced_copies.insert(thread, time.start);
        }
    }

    /// A thread makes a call, so its earlier copies have returned.
    pub(crate) fn end_copies_of(&mut self, thread: u32) {
        let mut files = self.watched.values();
        if !files.any(|watched| watched.synced_copies.contains_key(&thread)) {
            return;
        }

        self.compare_watched();
        for watched in self.watched.values_mut() {
            watched.synced_copies.remove(&thread);
        }
    }

    fn compare_watched(&mut self) {
        let mut all = std::mem::take(&mut self.watched);
        all.retain(|id, watched| {
            self.record_changes(*id, watched);

            let has_name = watched.file.metadata().is_ok_and(|about| about.nlink() > 0);
            watched.had_name |= has_name;
            has_name || !watched.had_name
        });
        self.watched = all;
    }

    fn record_changes(&mut self, id: InodeId, watched: &WatchedFile) {
        // Two equal reads show one moment, although other threads keep running.
        let WatchedFile {
            node, name, file, ..
        } = watched;
        let mut found = self.changed_pages(id, file);
        for _ in 0..READS_MAX {
            if found.is_empty() || replace(&mut found, self.changed_pages(id, file)) == found {
                break;
            }
        }

        for (offset, bytes) in &found {
            let text = format!(
                "change {} bytes at {offset} of {name}, in memory",
                bytes.len()
            );
            self.add_call(*node, text, None);
            self.add_pages(id, *offset, bytes);
        }

        if let Some(copy_began) = watched.synced_copies.values().min()
            && let (Some((first, _)), Some((last, _))) = (found.first(), found.last())
        {
            let time = *copy_began..Instant::now();
            self.add_call(*node, format!("sync that copy to {name}"), Some(time));
            self.sync(Some(id), *first..last + PAGE, self.steps.len());
        }
    }

    /// The pages of a file that differ from the recording, by offset.
    fn changed_pages(&self, id: InodeId, file: &File) -> Vec<(u64, Vec<u8>)> {
        let inode = &self.latest.inodes[id];
        let mut pages = read_pages(file).unwrap_or_default();
        let size = file.metadata().map_or(0, |about| about.len());
        let last = (size > inode.size).then(|| (size - 1) / PAGE);
        for number in inode.pages.keys().copied().chain(last) {
            pages.entry(number).or_insert_with(|| EMPTY.to_vec());
        }
        pages.retain(|number, page| page != inode.page(*number) || Some(*number) == last);
        let within = |(number, mut page): (u64, Vec<u8>)| {
            page.truncate(size.saturating_sub(number * PAGE) as usize);
            (number * PAGE, page)
        };
        pages.into_iter().map(within).collect()
    }
}
