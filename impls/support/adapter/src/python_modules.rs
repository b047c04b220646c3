//! Finds a Python that has the modules of a driver.
//!
//! The first `python3` in `PATH` often belongs to pyenv or conda, and does not see the modules that
//! `apt` has installed for the system's Python.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::manifest::Manifest;

/// A script that exits with 0 if all modules in its arguments exist. It does not import them, which
/// could take seconds.
const HAS_MODULES: &str =
    "import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))";

/// Returns the first program with this name that has the modules of the driver. The error says how
/// to install them.
pub(crate) fn find_python(manifest: &Manifest, name: &str) -> Result<PathBuf, String> {
    let client = &manifest.says.client;
    let first = manifest.program(name, &client.needs)?;
    // A name with a slash is a path, so there are no other candidates.
    let folders = manifest.path().into_iter().filter(|_| !name.contains('/'));
    let others = folders.map(|folder| folder.join(name));
    let others = others.filter(|python| python.is_file() && *python != first);

    let mut all = std::iter::once(first.clone()).chain(others);
    all.find(|python| has_modules(manifest, python))
        .ok_or_else(|| {
            let (file, modules) = (manifest.path.display(), client.modules.join(" and "));
            let hint = match &*client.needs {
                "" => String::new(),
                needs => format!(": {needs}"),
            };
            format!("{file}: the driver needs {modules}, which no `{name}` has; install it{hint}")
        })
}

fn has_modules(manifest: &Manifest, python: &Path) -> bool {
    let client = &manifest.says.client;
    let variables = client.environment.iter();
    let variables = variables.map(|(name, value)| (name, value.fill(&manifest.here)));

    let mut command = Command::new(python);
    command.args(["-c", HAS_MODULES]).args(&client.modules);
    command.envs(variables).stdin(Stdio::null());
    command.output().is_ok_and(|output| output.status.success())
}
