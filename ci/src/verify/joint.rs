//! The joint verdict of all files. It is invalid if one file is. Otherwise, there is none if a file
//! could not be checked.

use std::panic::{self, AssertUnwindSafe};
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::anyhow;
use serde::Serialize;
use serde_json::Value as Json;

use crate::exit::{Conclusion, is_usage, usage};
use crate::output::{self, CliOutput};

#[derive(Debug, Serialize)]
pub struct FileResults<R> {
    pub files: Vec<R>,
}

pub type JointReport<R> = CliOutput<FileResults<R>>;

/// The joint report. `judged` returns the verdict of a file, and the reason if it is unknown.
pub fn joint_report<R>(
    begun: Instant,
    files: Vec<R>,
    judged: impl Fn(&R) -> (Conclusion, Option<&String>),
) -> JointReport<R> {
    let verdict = files.iter().map(|file| judged(file).0).max();
    let verdict = verdict.unwrap_or(Conclusion::Unknown);
    let reason = files.iter().find_map(|file| judged(file).1).cloned();
    let results = FileResults { files };
    CliOutput::new("verify", verdict, reason, begun.elapsed(), results)
}

#[derive(Default)]
pub struct FileErrors(Vec<FileError>);

#[derive(Clone, Debug, Serialize)]
struct FileError {
    file: PathBuf,
    error: String,
    /// The fault is Tribunal's, not the file's.
    #[serde(skip)]
    is_ours: bool,
}

impl FileErrors {
    pub fn catch_error<T>(&mut self, file: &Path, read: anyhow::Result<T>) -> Option<T> {
        let set_aside = |error: anyhow::Error| {
            let is_ours = !is_usage(&error);
            self.0.push(FileError {
                file: file.to_owned(),
                error: match is_ours {
                    true => format!("{}: {error:#}", file.display()),
                    false => format!("{error:#}"),
                },
                is_ours,
            });
        };
        read.map_err(set_aside).ok()
    }

    /// A crash of the checker affects only this file.
    pub fn catch_panic<T>(
        &mut self,
        file: &Path,
        judge: impl FnOnce() -> anyhow::Result<T>,
    ) -> Option<T> {
        // The message of a panic is already on stderr.
        let judged = panic::catch_unwind(AssertUnwindSafe(judge));
        let judged = judged.unwrap_or_else(|_| Err(anyhow!("the checker crashed")));
        self.catch_error(file, judged)
    }
}

/// Prints the report with `show`, or with `rows` if some files could not be checked.
pub fn print_report<R: Serialize>(
    format: output::OutputFormat,
    report: &JointReport<R>,
    FileErrors(unread): &FileErrors,
    show: impl FnOnce(&JointReport<R>) -> String,
    rows: impl FnOnce(&[R]) -> String,
) -> anyhow::Result<Conclusion> {
    let files = &report.own.files;
    let Some(first) = unread.first() else {
        output::emit(format, report, || show(report))?;
        return Ok(report.verdict);
    };
    let (count, of) = (unread.len(), unread.len() + files.len());
    let is_invalid = report.verdict == Conclusion::Invalid;
    let error = match of {
        1 => first.error.clone(),
        _ => format!("no verdict: {count} of {of} files could not be checked"),
    };
    if of > 1 {
        for FileError { error, .. } in unread {
            eprintln!("error: {error}");
        }
    }
    if format == output::OutputFormat::Json {
        let mut object = serde_json::to_value(report)?;
        if let Some(object) = object.as_object_mut() {
            if let Some(Json::Array(files)) = object.get_mut("files") {
                let unread = unread.iter().map(serde_json::to_value);
                files.extend(unread.collect::<Result<Vec<Json>, _>>()?);
            }
            if !is_invalid {
                object.retain(|name, _| name != "verdict" && name != "reason");
                object.insert("error".to_owned(), error.clone().into());
            }
        }
        output::emit(format, &object, String::new)?;
    } else if !files.is_empty() {
        let verdict = match is_invalid {
            true => format!("verdict: invalid; {count} of {of} files could not be checked\n"),
            false => String::new(),
        };
        output::print_line(format!("{}\n{verdict}", rows(files).trim_end()).trim_end())?;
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
    }
}
