//! Supplies the Python helper modules that drivers, models and checkers import, so that users need
//! no copy of them.

use std::io;
use std::path::Path;

use crate::system::CommandLine;

pub(crate) const DRIVER: &str = include_str!("../templates/tribunal_driver.py");
const MODEL: &str = include_str!("../templates/tribunal_model.py");

/// The name and source of the module that Python runs at startup, even for a script that imports
/// none of the helpers. It ends a model or a checker after an exception that Python would only
/// print, such as one in a thread. Such a checker may have missed a violation, and would still exit
/// with 0.
const STARTUP: (&str, &str) = (
    "sitecustomize.py",
    include_str!("../templates/sitecustomize.py"),
);

const SEARCH_PATH: &str = "PYTHONPATH";

/// Writes the modules into `folder`, and appends that to the command's search path. A user's own
/// copy therefore still comes first.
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

    // Fix the hash seed. Otherwise, the order of a set of strings would differ in each process, and
    // so would the random choices from one seed.
    let fixed = [("PYTHONHASHSEED", "0"), ("PYTHONDONTWRITEBYTECODE", "1")];
    let fixed = fixed.map(|(name, value)| (name.to_owned(), value.to_owned()));
    command.environment.extend(fixed);
    Ok(folder)
}
