//! Copies the files of an image out of Docker. This runs in a helper process that is root in a user
//! namespace, so that each file can keep the owner that it has in the image.
//!
//! Docker exports only containers, so one is created, and never started.

use std::fs;
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, UNIX_EPOCH};

use nix::unistd::{getpid, getppid, setsid, syncfs};
use tar::{Archive, EntryType};

use super::cache::{FACTS, ROOT};
use crate::short_hash;
use crate::stack::{CachedImage, Image, newest_glibc};
use crate::tools::output_of;

/// The folders that hold glibc in Debian and Red Hat, for any processor.
const GLIBC_FOLDERS: [&str; 4] = [
    "/lib/x86_64-linux-gnu",
    "/lib/aarch64-linux-gnu",
    "/lib64",
    "/usr/lib",
];

/// The paths of Alpine's loader. An Alpine image can have glibc too, for single programs.
const MUSL_LOADERS: [&str; 2] = ["/lib/ld-musl-x86_64.so.1", "/lib/ld-musl-aarch64.so.1"];

/// Fills the folder of an image in the cache.
pub fn unpack(folder: &Path, name: &str, id: &str) -> Result<(), String> {
    // Leave the caller's session, so that a signal such as Ctrl-C does not reach this process. It
    // must live on to remove the container. `extract` notices that the caller has gone, and stops.
    let _ = setsid();
    let container = format!("tribunal-unpack-{}-{}", short_hash(id), getpid());
    remove(folder)?;

    // An image may have no command, and a container needs one.
    let mut create = Command::new("docker");
    create.args([
        "create",
        "--name",
        &container,
        "--network",
        "none",
        "--entrypoint",
        "none",
        id,
    ]);
    output_of(&mut create)?;

    let exported = export(&container, &folder.join(ROOT));
    let removed = output_of(Command::new("docker").args(["rm", "--volumes", &container]));
    let bytes = exported.inspect_err(|_| drop(remove(folder)))?;
    removed?;

    let facts = CachedImage {
        name: name.to_owned(),
        id: id.to_owned(),
        bytes,
        glibc: find_glibc(&folder.join(ROOT)),
    };
    write_facts(folder, &facts).map_err(|error| error.to_string())
}

/// Removes the folder of an image, if there is one.
pub fn remove(folder: &Path) -> Result<(), String> {
    // First remove the file `FACTS`, which marks the image as complete. Without that file, nobody
    // uses the remaining files.
    let _ = fs::remove_file(folder.join(FACTS));
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error.to_string()),
        _ => Ok(()),
    }
}

/// Extracts a container's files into `root`, and returns their size.
fn export(container: &str, root: &Path) -> Result<u64, String> {
    let mut command = Command::new("docker");
    command.args(["export", container]).stdin(Stdio::null());
    let docker = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let mut docker = docker.map_err(|error| error.to_string())?;

    let archive = docker.stdout.take().expect("its output is a pipe");
    let extracted = extract(BufReader::with_capacity(1 << 20, archive), root);
    let output = docker
        .wait_with_output()
        .map_err(|error| error.to_string())?;

    let bytes = extracted.map_err(|error| describe(&error))?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).trim().to_owned());
    }
    Ok(bytes)
}

fn extract(input: impl Read, root: &Path) -> io::Result<u64> {
    let parent = getppid();
    fs::create_dir_all(root)?;
    fs::set_permissions(root, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;

    let mut archive = Archive::new(input);
    archive.set_preserve_permissions(true);
    archive.set_preserve_ownerships(true);
    archive.set_unpack_xattrs(true);

    let mut bytes = 0;
    let mut folder_times = Vec::new();
    for entry in archive.entries()? {
        // A process gets another parent when its own exits.
        if getppid() != parent {
            return Err(io::Error::other("nobody waits for the image any more"));
        }
        let mut entry = entry?;
        // A container gets its devices from the runtime.
        if !matches!(
            entry.header().entry_type(),
            EntryType::Char | EntryType::Block
        ) {
            bytes += entry.size();
            let is_unpacked = entry.unpack_in(root)?;
            if is_unpacked && entry.header().entry_type().is_dir() {
                let path = entry.path()?;
                let folder = root.join(path.strip_prefix("/").unwrap_or(&path));
                folder_times.push((folder, entry.header().mtime()?));
            }
        }
    }

    // Restore the folders' times, which each new file has changed. Otherwise a tool like cargo
    // would build again.
    for (folder, seconds) in folder_times {
        let time = UNIX_EPOCH + Duration::from_secs(seconds);
        fs::File::open(folder)?.set_modified(time)?;
    }

    // Read the rest, so that Docker can finish writing.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    Ok(bytes)
}

/// Describes an error with all its causes, because the tar library hides the kernel's error behind
/// its own.
fn describe(error: &io::Error) -> String {
    let mut causes = vec![error.to_string()];
    let mut next = std::error::Error::source(error);
    while let Some(cause) = next {
        causes.push(cause.to_string());
        next = cause.source();
    }

    let text = causes.join(": ");
    if text.contains("ownership") {
        return format!(
            "{text}; /etc/subuid and /etc/subgid must give your user at least that many ids"
        );
    }
    text
}

/// Returns the image's glibc version, or `None` if it uses musl or has no glibc.
fn find_glibc(root: &Path) -> Option<u32> {
    let image = Image {
        root: root.to_owned(),
        ..Image::default()
    };
    if MUSL_LOADERS
        .iter()
        .any(|path| image.file(Path::new(path)).exists())
    {
        return None;
    }

    let read = |folder: &&str| fs::read(image.file(&Path::new(folder).join("libc.so.6"))).ok();
    newest_glibc(&GLIBC_FOLDERS.iter().find_map(read)?)
}

/// Marks an image as complete, after syncing its files. Without the sync, a node's first syncs
/// would wait for them, and a power failure could leave half an image permanently.
fn write_facts(folder: &Path, facts: &CachedImage) -> io::Result<()> {
    syncfs(fs::File::open(folder)?)?;
    fs::write(folder.join(FACTS), serde_json::to_vec(facts)?)
}
