//! The joint verdict of all files that `verify` checks. It is invalid if any file is. Otherwise,
//! there is no verdict if a file could not be checked.

use std::collections::BTreeMap;
use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::anyhow;
use serde::Serialize;
use serde_json::{Map, to_value};
use tribunal_judge::history::{checker_panic, panic_message};
use tribunal_terminal::exit::{Conclusion, is_usage, usage};
use tribunal_terminal::output::{self, CliOutput};

/// The text before and after the verdict. `again` is the command that shows more.
///
/// `rows` is the table of files with their counterexamples, and `pages` has the lines that name the
/// HTML reports.
pub struct ReportText {
    pub rows: String,
    /// The words next to a valid verdict.
    pub caveat: Option<String>,
    pub pages: String,
    pub again: Option<String>,
}

/// The files that could not be checked, each with its error.
#[derive(Default)]
pub struct FileErrors(Vec<FileError>);

#[derive(Clone, Debug, Serialize)]
struct FileError {
    file: PathBuf,
    error: String,
    /// True if the error is Tribunal's fault, not the file's.
    #[serde(skip)]
    is_ours: bool,
}

impl FileErrors {
    /// A file that could not be read, if there is one.
    pub fn first_unreadable(&self) -> Option<&Path> {
        let error = self.0.iter().find(|it| !it.is_ours)?;
        Some(&error.file)
    }

    pub fn append(&mut self, more: FileErrors) {
        self.0.extend(more.0);
    }

    #[cfg(test)]
    pub fn first_message(&self) -> Option<&str> {
        self.0.first().map(|it| &*it.error)
    }

    /// Runs `judge` for a file, and records its error if it fails. A panic in the checker also
    /// affects only this file.
    pub fn catch_panic<T>(
        &mut self,
        file: &Path,
        judge: impl FnOnce() -> anyhow::Result<T>,
    ) -> Option<T> {
        // The message of a panic is already on stderr.
        let error = match panic::catch_unwind(AssertUnwindSafe(judge)) {
            Ok(Ok(judged)) => return Some(judged),
            Ok(Err(error)) => error,
            Err(panic) => checker_panic(&panic_message(&*panic), "this file"),
        };
        let is_ours = !is_usage(&error);
        self.0.push(FileError {
            file: file.to_owned(),
            error: match is_ours {
                true => format!("{}: {error:#}", file.display()),
                false => format!("{error:#}"),
            },
            is_ours,
        });
        None
    }
}

/// Prints the joint report. `judged` returns the verdict of a file, and the reason if it is unknown.
pub fn print_report<R: Serialize>(
    format: output::OutputFormat,
    begun: Instant,
    FileErrors(unread): &FileErrors,
    files: &[R],
    judged: fn(&R) -> (Conclusion, &Option<String>),
    ReportText {
        rows,
        caveat,
        pages,
        again,
    }: ReportText,
) -> anyhow::Result<Conclusion> {
    let verdict = files.iter().map(|file| judged(file).0).max();
    let verdict = verdict.unwrap_or(Conclusion::Unknown);
    let reason = files.iter().find_map(|file| judged(file).1.clone());
    let results = BTreeMap::from([("files", files)]);
    let report = CliOutput::new("verify", verdict, reason, begun.elapsed(), results);
    let Some(first) = unread.first() else {
        let again = again.map_or(String::new(), |it| format!("again:   {it}"));
        let caveat = match caveat {
            Some(caveat) if verdict == Conclusion::Valid => format!("; {caveat}"),
            _ => String::new(),
        };
        let text = format!("{rows}\nverdict: {verdict}{caveat}\n{pages}{again}");
        return report.print(format, |_| text);
    };
    // Some files could not be checked. A violation in the others still counts, but no other verdict
    // does.
    let (count, of) = (unread.len(), unread.len() + files.len());
    let is_invalid = verdict == Conclusion::Invalid;
    let error = match of {
        1 => first.error.clone(),
        _ => format!("no verdict: {count} of {of} files could not be checked"),
    };
    for FileError { error, .. } in unread.iter().filter(|_| of > 1) {
        eprintln!("error: {error}");
    }
    if format == output::OutputFormat::Json {
        let mut object: Map<_, _> = serde_json::from_value(to_value(report)?)?;
        let (files, unread) = (files.iter().map(to_value), unread.iter().map(to_value));
        object["files"] = files.chain(unread).collect::<Result<_, _>>()?;
        if !is_invalid {
            object.retain(|name, _| name != "verdict" && name != "reason");
            object.insert("error".to_owned(), error.clone().into());
        }
        output::emit(format, &object, String::new)?;
    } else if !files.is_empty() {
        let mut text = format!("{rows}\n{pages}").trim_end().to_owned();
        if is_invalid {
            text += &format!("\nverdict: invalid; {count} of {of} files could not be checked");
        }
        output::print_line(&text)?;
    }
    match is_invalid {
        true => Ok(Conclusion::Invalid),
        false if unread.iter().any(|it| it.is_ours) => Err(anyhow!(error)),
        false => Err(usage(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checker_that_breaks_takes_no_other_file_with_it() {
        let mut set_aside = FileErrors::default();
        let mut judge = |name: &str, judged: fn() -> anyhow::Result<u8>| {
            set_aside.catch_panic(Path::new(name), judged)
        };
        assert_eq!(judge("broken", || panic!("on purpose")), None);
        assert_eq!(judge("odd", || Err(usage("not a history"))), None);
        assert_eq!(judge("right", || Ok(7)), Some(7));
        let is_ours: Vec<bool> = set_aside.0.iter().map(|it| it.is_ours).collect();
        assert_eq!(is_ours, [true, false]);
        assert!(set_aside.0[0].error.contains("panicked: on purpose"));
    }
}
