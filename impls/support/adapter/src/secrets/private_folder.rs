//! The temporary folder for files that have a secret. Only the user can read it, and it is removed
//! when the process that created it ends, even by SIGKILL.

use std::io;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use parking_lot::Mutex;

use super::SECRETS;
use crate::process_group::new_process_group;

/// The environment variable with which a process inherits the folder.
pub const VARIABLE: &str = "TRIBUNAL_PRIVATE_FOLDER";

/// The folder, and its *janitor*: a shell that removes it at the end of its input. This process
/// holds that input open until it dies.
static OWN_FOLDER: Mutex<Option<(PathBuf, Child)>> = Mutex::new(None);

/// Returns the folder, and creates it if this process has none.
pub(super) fn path() -> io::Result<PathBuf> {
    if let Some(inherited) = std::env::var_os(VARIABLE) {
        return Ok(inherited.into());
    }

    let mut own = OWN_FOLDER.lock();
    let (folder, _janitor) = match &*own {
        Some(created) => created,
        None => own.insert(create()?),
    };
    Ok(folder.clone())
}

/// Returns the folder for the [`VARIABLE`] of a process in a namespace of process ids, if there are
/// secrets. A janitor within that namespace would be killed together with it.
pub fn for_inner_process() -> io::Result<Option<PathBuf>> {
    if SECRETS.read().is_empty() {
        return Ok(None);
    }
    path().map(Some)
}

fn create() -> io::Result<(PathBuf, Child)> {
    let mut builder = tempfile::Builder::new();
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
    let folder = builder.prefix("tribunal-secrets-").tempdir()?;

    let mut command = Command::new("sh");
    command
        .args(["-c", r#"read -r _; rm -rf "$0""#])
        .arg(folder.path());
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    // A signal to the harness's whole group must spare the janitor.
    new_process_group(&mut command);
    let janitor = command.spawn()?;
    Ok((folder.keep(), janitor))
}
