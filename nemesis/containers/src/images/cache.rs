//! The cache of unpacked Docker images, whose files the containers of a run use. All runs of a user
//! share it.
//!
//! ```text
//!   ~/.cache/tribunal/
//!     images/lock             locked while an image is added or removed
//!     images/KEY/root/        the files
//!     images/KEY/image.json   facts such as the size; written last, so it marks a complete image
//!     builds/                 a fingerprint of the sources of each built image, and its files
//!                             for Compose
//! ```
//!
//! The files belong to the image's user ids, so only a helper process with those ids can add or
//! remove them.
//!
//! Each process that uses an image holds a shared lock on its `image.json`, which keeps the image
//! from being removed. It also sets the file's modification time, so that the least recently used
//! images can be found.

use std::cmp::Reverse;
use std::env;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use parking_lot::Mutex;

use super::DockerImage;
use crate::stack::{CacheListing, CachedImage, Image};
use crate::tools::output_of;
use crate::{Progress, helper};

/// The folder with an image's files.
pub const ROOT: &str = "root";
/// The file that describes an image, as a `CachedImage`.
pub const FACTS: &str = "image.json";

const LIMIT_VARIABLE: &str = "TRIBUNAL_IMAGE_CACHE_GIB";

/// The default size limit: room for the images of several large stacks, at about 1 GiB each.
const USUAL_LIMIT_GIB: f64 = 20.0;

/// The locked files that keep the images of this process from being removed.
static IN_USE: Mutex<Vec<File>> = Mutex::new(Vec::new());

/// The cache, locked so that no other process can change it.
pub struct ImageCache {
    folder: PathBuf,
    limit_bytes: u64,
    _lock: File,
}

struct CacheEntry {
    folder: PathBuf,
    /// The facts about the image, or `None` if its unpacking was cut short.
    image: Option<CachedImage>,
    last_used: Option<SystemTime>,
}

impl ImageCache {
    pub fn open(progress: Progress<'_>) -> Result<ImageCache, String> {
        let folder = create_folder("images")?;
        let path = folder.join("lock");
        let failed = |error| format!("cannot lock {}: {error}", path.display());

        let lock = File::create(&path).map_err(failed)?;
        if lock.try_lock().is_err() {
            progress("waiting for another run, which uses the cache of images");
            lock.lock().map_err(failed)?;
        }

        Ok(ImageCache {
            folder,
            limit_bytes: read_limit()?,
            _lock: lock,
        })
    }

    /// Returns an image, and unpacks it if necessary. Its files stay until this process ends.
    pub fn get(
        &self,
        name: &str,
        image: &DockerImage,
        progress: Progress<'_>,
    ) -> Result<Image, String> {
        let folder = self.folder.join(image.cache_key());
        if read_facts(&folder).is_none() {
            progress(&format!("unpacking the image {name}"));
            let unpacked = output_of(
                helper::command("unpack")?
                    .arg(&folder)
                    .args([name, &image.id]),
            );
            unpacked.map_err(|why| format!("cannot unpack the image {name}: {why}"))?;
        }

        let facts = folder.join(FACTS);
        let held =
            hold(&facts).map_err(|error| format!("cannot use {}: {error}", facts.display()))?;
        IN_USE.lock().push(held);

        Ok(Image {
            name: name.to_owned(),
            id: image.id.clone(),
            glibc: read_facts(&folder).and_then(|it| it.glibc),
            root: folder.join(ROOT),
        })
    }

    /// Removes the least recently used images until the rest fit the limit.
    pub fn shrink_to_limit(&self) -> Result<(), String> {
        self.shrink_to(self.limit_bytes).map(drop)
    }

    /// Removes images until the rest fit `limit`, and returns the removed ones. Images that a run
    /// uses are kept.
    fn shrink_to(&self, limit: u64) -> Result<Vec<CachedImage>, String> {
        let entries = self.entries();
        let mut total: u64 = entries
            .iter()
            .flat_map(|it| &it.image)
            .map(|it| it.bytes)
            .sum();

        let mut removed = Vec::new();
        for entry in entries.into_iter().rev() {
            // A half-unpacked image is always removed, and a limit of 0 removes all.
            let fits = entry.image.is_some() && total <= limit && limit > 0;
            if fits || is_in_use(&entry.folder) {
                continue;
            }

            let done = output_of(helper::command("remove")?.arg(&entry.folder));
            done.map_err(|why| format!("cannot remove {}: {why}", entry.folder.display()))?;
            total -= entry.image.as_ref().map_or(0, |it| it.bytes);
            removed.extend(entry.image);
        }
        Ok(removed)
    }

    /// Returns the entries, most recently used first.
    fn entries(&self) -> Vec<CacheEntry> {
        let paths = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let folders = paths.map(|entry| entry.path()).filter(|path| path.is_dir());

        let read_entry = |folder: PathBuf| CacheEntry {
            image: read_facts(&folder),
            last_used: fs::metadata(folder.join(FACTS))
                .and_then(|it| it.modified())
                .ok(),
            folder,
        };
        let mut entries: Vec<CacheEntry> = folders.map(read_entry).collect();
        entries.sort_by_key(|entry| Reverse(entry.last_used));
        entries
    }

    fn listing(&self, images: Vec<CachedImage>) -> CacheListing {
        CacheListing {
            folder: self.folder.clone(),
            limit_bytes: self.limit_bytes,
            images,
        }
    }
}

/// Returns the images in the cache.
pub fn list_cache() -> Result<CacheListing, String> {
    let cache = ImageCache::open(&|_| {})?;
    let images = cache.entries().into_iter().filter_map(|entry| entry.image);
    Ok(cache.listing(images.collect()))
}

/// Removes all images that no run uses, and returns them.
pub fn clear_cache() -> Result<CacheListing, String> {
    let cache = ImageCache::open(&|_| {})?;
    let removed = cache.shrink_to(0)?;

    // Ignore a failure. A fingerprint that stays only saves a build whose sources have not changed.
    let _ = fs::remove_dir_all(builds_folder()?);
    Ok(cache.listing(removed))
}

/// Returns the folder for the fingerprints of builds, and creates it if necessary.
pub fn builds_folder() -> Result<PathBuf, String> {
    create_folder("builds")
}

/// Creates a folder of the cache. It is private, because images have programs with the set-user-ID
/// bit.
fn create_folder(name: &str) -> Result<PathBuf, String> {
    let absolute = |variable| {
        env::var_os(variable)
            .map(PathBuf::from)
            .filter(|it| it.is_absolute())
    };
    let base = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
    let base = base.ok_or("images need a folder for their cache; set XDG_CACHE_HOME to one")?;

    let folder = base.join("tribunal").join(name);
    let created = DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&folder);
    created.map_err(|error| {
        format!(
            "cannot create {}: {error}; set XDG_CACHE_HOME to another folder",
            folder.display()
        )
    })?;
    Ok(folder)
}

fn read_limit() -> Result<u64, String> {
    let gib = match env::var(LIMIT_VARIABLE) {
        Err(_) => USUAL_LIMIT_GIB,
        Ok(text) => {
            let number = text.parse().ok().filter(|gib: &f64| *gib >= 0.0);
            number.ok_or(format!(
                "expected a number in {LIMIT_VARIABLE}, such as 20, not `{text}`"
            ))?
        }
    };
    Ok((gib * f64::from(1 << 30)) as u64)
}

fn read_facts(folder: &Path) -> Option<CachedImage> {
    serde_json::from_slice(&fs::read(folder.join(FACTS)).ok()?).ok()
}

/// Locks an image against removal, and records this use as the file's modification time.
fn hold(facts: &Path) -> std::io::Result<File> {
    let file = File::open(facts)?;
    file.lock_shared()?;
    file.set_modified(SystemTime::now())?;
    Ok(file)
}

/// Returns whether any process holds the image in this folder, by trying an exclusive lock.
fn is_in_use(folder: &Path) -> bool {
    let facts = File::open(folder.join(FACTS));
    facts.is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
}
