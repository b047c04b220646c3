//! Writes the files that a command produces. Every such file goes through [`write`], which replaces
//! only a file that is missing, empty, or of its own [`FileKind`].
//!
//! A shell makes it easy to name the wrong file: in `suite --junit *.toml`, the first suite becomes
//! the value of the flag.

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::path::Path;

use regex_lite::Regex;
use tempfile::NamedTempFile;
use tribunal_adapter::secrets::mask;

use crate::exit::usage;

/// The length of the beginning by which a file is recognised. The longest pattern, that of a
/// report, needs about 300 bytes.
const BEGINNING_BYTES: u64 = 1024;

/// The kinds of file that commands write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// The drawing of a refuted history.
    HistoryPage,
    /// The drawing of a path to a violation, which `replay` and `explore` also read.
    PathPage,
    /// The HTML report of a run, a soak, a suite or a merge.
    Report,
    /// The text that sums up several runs.
    Summary,
    JUnit,
    Baseline,
    Certificate,
    /// The events of one simulated seed.
    Events,
    /// The results of one part of a suite, a soak or a check.
    Part,
    /// The violation that a run has seen, before its verdict.
    Sighting,
    /// The trigger points that soaks have learnt.
    Moments,
    ManualPage,
    /// The user's data, such as a history. No other file is of this kind, so none is replaced.
    Data,
    /// A file in a folder that Tribunal has created for itself, such as that of a run.
    InOwnFolder,
}

impl FileKind {
    /// Returns a regular expression for the beginning of every such file, also from earlier
    /// releases.
    fn beginning(self) -> Option<&'static str> {
        Some(match self {
            FileKind::HistoryPage => "<!doctype html>\n<!-- A refuted history, drawn by tribunal",
            FileKind::PathPage => "<!doctype html>\n<!-- A way to a violation, drawn by tribunal",
            FileKind::Report => {
                "<!doctype html>\n<html lang=\"en\">\n<head>\n(<meta .*\n)*<meta .*\"default-src 'none'; \
                 style-src 'unsafe-inline'; script-src 'unsafe-inline'\">\n"
            }
            FileKind::Summary => r"\d+( of \d+)? runs? in .+: \d+ invalid, \d+ unknown, \d+ valid",
            FileKind::JUnit => r#"<\?xml .*\n<testsuites name="tribunal" "#,
            FileKind::Baseline => r#"\s*\{\s*(\}|".*":\s*\{\s*"seconds":)"#,
            FileKind::Certificate => r#"\{"level":"[^"]+","order":\["#,
            FileKind::Events => r"([\d.]+(ns|µs|ms|s): .*\n){2}(.*\n)*[\d.]+(ns|µs|ms|s): n\d+",
            FileKind::Part => r#"\{"format":\d+,"of":"#,
            FileKind::Moments => r#"\{"format":\d+,"system":"#,
            FileKind::ManualPage => r"(\..*\n)*\.TH tribunal",
            FileKind::Sighting | FileKind::InOwnFolder => "",
            FileKind::Data => return None,
        })
    }

    /// Returns the words for such a file in an error, before its path.
    fn label(self) -> &'static str {
        match self {
            FileKind::HistoryPage | FileKind::PathPage | FileKind::Report => "the HTML report ",
            FileKind::JUnit => "the JUnit file ",
            FileKind::Certificate => "the certificate ",
            _ => "",
        }
    }

    /// Returns the error for a file of this kind that cannot be written.
    pub fn error(self, path: &Path, why: impl std::fmt::Display) -> anyhow::Error {
        let (label, path) = (self.label(), path.display());
        usage(format!("cannot write {label}{path}: {why}"))
    }

    fn io_error(self, path: &Path, error: &io::Error) -> anyhow::Error {
        if error.kind() == ErrorKind::StorageFull {
            let remedy = "free some space, or choose another folder";
            return self.error(path, format!("{error}; {remedy}"));
        }
        self.error(path, error)
    }
}

/// Fails if [`write`] would refuse this file, and changes nothing. Call it before long work.
pub fn check(path: &Path, kind: FileKind) -> anyhow::Result<()> {
    if is_stream(path) {
        return Ok(());
    }

    let checked = check_replaceable(path, kind).and_then(|()| new_file_beside(path));
    checked
        .map(drop)
        .map_err(|error| kind.io_error(path, &error))
}

/// Writes a file in one step: if the disk is full or the process is killed, the old content stays.
/// Secrets are masked.
pub fn write(path: &Path, kind: FileKind, text: &str) -> anyhow::Result<()> {
    write_with(path, kind, |file| file.write_all(mask(text).as_bytes()))
}

/// Like [`write`], for content that `fill` produces piece by piece, in a command without secrets.
pub fn write_with(
    path: &Path,
    kind: FileKind,
    fill: impl FnOnce(&mut BufWriter<&File>) -> io::Result<()>,
) -> anyhow::Result<()> {
    replace(path, kind, fill).map_err(|error| kind.io_error(path, &error))
}

fn replace(
    path: &Path,
    kind: FileKind,
    fill: impl FnOnce(&mut BufWriter<&File>) -> io::Result<()>,
) -> io::Result<()> {
    if is_stream(path) {
        return fill_file(&File::options().append(true).open(path)?, fill);
    }
    check_replaceable(path, kind)?;

    // Replace the target of a symbolic link, and keep the link.
    let target = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let new = new_file_beside(&target)?;
    if let Ok(old) = target.metadata() {
        new.as_file().set_permissions(old.permissions())?;
    }
    fill_file(new.as_file(), fill)?;

    // A part starts again after its host was lost, and must then find its violations.
    if matches!(kind, FileKind::Part | FileKind::Sighting) {
        new.as_file().sync_all()?;
    }
    new.persist(&target)?;
    Ok(())
}

fn fill_file(
    file: &File,
    fill: impl FnOnce(&mut BufWriter<&File>) -> io::Result<()>,
) -> io::Result<()> {
    let mut writer = BufWriter::new(file);
    fill(&mut writer)?;
    writer.flush()
}

/// Returns whether the path names a pipe, a device or one of this process's descriptors. The shell
/// may have connected the last to a file, which must not be replaced.
fn is_stream(path: &Path) -> bool {
    let descriptors = ["/dev/stdout", "/dev/stderr", "/dev/fd"];
    descriptors.iter().any(|it| path.starts_with(it))
        || fs::metadata(path).is_ok_and(|found| !found.is_file() && !found.is_dir())
}

/// Fails unless the file is missing, empty (as from `mktemp`), or a writable file of this kind.
fn check_replaceable(path: &Path, kind: FileKind) -> io::Result<()> {
    let file = match File::options().read(true).append(true).open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    let mut beginning = Vec::new();
    file.take(BEGINNING_BYTES).read_to_end(&mut beginning)?;
    if beginning.is_empty() {
        return Ok(());
    }

    let why = match kind.beginning() {
        Some(pattern) if begins_with(&beginning, pattern) => return Ok(()),
        Some(_) => "it already exists, and was not written by tribunal for this purpose",
        None => "it already exists",
    };
    let remedy = "remove it, or choose another name";
    Err(io::Error::other(format!("{why}; {remedy}")))
}

fn begins_with(bytes: &[u8], pattern: &str) -> bool {
    let pattern = Regex::new(&format!("^{pattern}")).expect("each kind has a valid pattern");
    pattern.is_match(&String::from_utf8_lossy(bytes))
}

/// Creates a file with an unused name in the folder of `path`. Dropping it removes it.
fn new_file_beside(path: &Path) -> io::Result<NamedTempFile> {
    let folder = path.parent().unwrap_or(Path::new(""));
    // Unlike tempfile's own files, this one gets the usual permissions.
    tempfile::Builder::new()
        .prefix(".tribunal-")
        .make_in(folder, |path| File::create_new(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    const JUNIT: &str = "<?xml version=\"1.0\"?>\n<testsuites name=\"tribunal\" tests=\"1\">";

    #[test]
    fn only_a_missing_or_empty_file_or_one_of_its_own_kind_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        let others_junit = JUNIT.replace("tribunal", "pytest");
        for (before, kind, is_replaced) in [
            ("", FileKind::JUnit, true),
            ("", FileKind::Data, true),
            (JUNIT, FileKind::JUnit, true),
            (JUNIT, FileKind::Certificate, false),
            (JUNIT, FileKind::Data, false),
            (&others_junit, FileKind::JUnit, false),
            ("{\"level\":\"info\"}", FileKind::Certificate, false),
            ("<!doctype html>\n<html>", FileKind::Report, false),
            ("10s: kill n1\n20s: start it\n", FileKind::Events, false),
        ] {
            fs::write(&file, before).unwrap();
            assert_eq!(check(&file, kind).is_ok(), is_replaced, "{before}");
            assert_eq!(fs::read_to_string(&file).unwrap(), before);

            assert_eq!(write(&file, kind, "new").is_ok(), is_replaced, "{before}");
            let after = if is_replaced { "new" } else { before };
            assert_eq!(fs::read_to_string(&file).unwrap(), after);
        }
    }

    #[test]
    fn a_failed_write_changes_neither_the_file_nor_its_neighbours() {
        let folder = tempfile::tempdir().unwrap();
        let [file, neighbour] = ["a.xml", "a.xml.part"].map(|name| folder.path().join(name));
        fs::write(&file, JUNIT).unwrap();
        fs::write(&neighbour, "mine").unwrap();

        let fail = |file: &mut BufWriter<&File>| {
            file.write_all(b"half")?;
            Err(ErrorKind::StorageFull.into())
        };
        let error = write_with(&file, FileKind::JUnit, fail).unwrap_err();
        assert!(error.to_string().contains("free some space"), "{error}");
        assert_eq!(fs::read_to_string(&file).unwrap(), JUNIT);
        assert_eq!(fs::read_to_string(&neighbour).unwrap(), "mine");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }
}
