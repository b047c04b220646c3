//! The Python modules that drivers, models and checkers import without having a copy.

use std::io;
use std::path::Path;

use crate::system::CommandLine;

pub(crate) const DRIVER: &str = include_str!("../templates/tribunal_driver.py");
const MODEL: &str = include_str!("../templates/tribunal_model.py");

/// Python runs a module with this name at its start, also for a script that imports nothing of ours.
const STARTUP: (&str, &str) = (
    "sitecustomize.py",
    include_str!("../templates/sitecustomize.py"),
);

const SEARCH_PATH: &str = "PYTHONPATH";

/// Writes the modules into `folder`, and puts that at the end of the command's search path. So a
/// copy of the user's still comes first.
pub(crate) fn supply(command: &mut CommandLine, folder: &Path) -> io::Result<()> {
    std::fs::create_dir_all(folder)?;
    std::fs::write(folder.join("tribunal_driver.py"), DRIVER)?;
    std::fs::write(folder.join("tribunal_model.py"), MODEL)?;

    let own = command.environment.get(SEARCH_PATH).map(Into::into);
    let earlier = own.or_else(|| std::env::var_os(SEARCH_PATH));
    let earlier = earlier.iter().flat_map(std::env::split_paths);
    let all = std::env::join_paths(earlier.chain([folder.to_owned()])).map_err(io::Error::other)?;
    let all = all.to_string_lossy().into_owned();
    command.environment.insert(SEARCH_PATH.to_owned(), all);
    Ok(())
}

/// Supplies the modules to a model or a checker, in a folder that lasts until the result is dropped.
pub(crate) fn supply_briefly(command: &mut CommandLine) -> io::Result<tempfile::TempDir> {
    let folder = tempfile::Builder::new()
        .prefix("tribunal-python-")
        .tempdir()?;
    supply(command, folder.path())?;
    let (name, source) = STARTUP;
    std::fs::write(folder.path().join(name), source)?;

    // The order of a set of strings would differ in each process, and with it what a seed draws.
    let fixed = [("PYTHONHASHSEED", "0"), ("PYTHONDONTWRITEBYTECODE", "1")];
    let fixed = fixed.map(|(name, value)| (name.to_owned(), value.to_owned()));
    command.environment.extend(fixed);
    Ok(folder)
}
