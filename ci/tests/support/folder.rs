//! The temporary folder of a test.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, thread};

use tempfile::TempDir;

/// The environment variable in which `.ci/run` names a folder, which gets a copy of the folders of
/// each failed test.
const KEEP_VARIABLE: &str = "KEEP_FAILED_TESTS_IN";

pub struct TestFolder(TempDir);

/// Returns a temporary folder on a disk, which power failures need. Many hosts keep `/tmp` in
/// memory.
fn parent_folder() -> PathBuf {
    if tribunal_plan::real_disk::is_in_memory(&env::temp_dir()) {
        return "/var/tmp".into();
    }
    env::temp_dir()
}

impl TestFolder {
    pub fn new() -> TestFolder {
        TestFolder::with_prefix(".tmp")
    }

    pub fn with_prefix(prefix: &str) -> TestFolder {
        TestFolder(TempDir::with_prefix_in(prefix, parent_folder()).expect("a temporary folder"))
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }

    fn copy_into(&self, kept: &Path) -> std::io::Result<()> {
        // An upload refuses names with a colon, and skips names that begin with a dot.
        let test = thread::current()
            .name()
            .unwrap_or("unnamed")
            .replace("::", ".");
        let own_name = self.path().file_name().unwrap_or_default();
        let copy = kept.join(format!("{test}-{}", own_name.display()));

        fs::create_dir_all(kept)?;
        Command::new("cp")
            .arg("-a")
            .arg(self.path())
            .arg(copy)
            .status()
            .map(drop)
    }
}

impl AsRef<Path> for TestFolder {
    fn as_ref(&self) -> &Path {
        self.path()
    }
}

impl Drop for TestFolder {
    fn drop(&mut self) {
        if thread::panicking()
            && let Some(kept) = env::var_os(KEEP_VARIABLE)
            && let Err(error) = self.copy_into(Path::new(&kept))
        {
            eprintln!("cannot keep {}: {error}", self.path().display());
        }
    }
}
