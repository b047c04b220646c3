//! `tribunal verify`: checks recorded histories.
//!
//! A history is a file, several files, or the folder of a run, whose own verdict is shown too. If
//! one history cannot be read, the others are still checked, but there is no overall verdict.
//!
//! The log of another tool is often ambiguous. A read of nil, for example, may mean that the key
//! was empty, or that the result is unknown. Such a file raises a *question*, whose *answers* are
//! flags such as `--nil unknown`. A *reading* is one way to interpret the file: the user's flags,
//! plus some answers. `verify` checks each candidate reading, and asks the user only if their
//! verdicts differ.
//!
//! ```text
//!   flags ── reading ──┬─> load ── check ──┬── resolution ── explain ── show
//!                      └──── an answer ────┘
//! ```
//!
//! Loading and checking may both raise a question. Each answer then leads back, along the lower
//! line, to a new reading. `resolution` makes one result of all readings, and only that one is
//! explained.
//!
//! | module | holds |
//! |---|---|
//! | [`args`], [`reading`] | the flags, and the typed reading that all other modules take |
//! | [`groups`] | the files that form one history |
//! | [`pipeline`] | the steps from `load` to `explain`, for one history |
//! | [`load`] | a history that is read in one way, and the choice of its checker |
//! | [`check`], [`ties`] | the history's verdict, also if its times leave the order of some calls open |
//! | [`questions`], [`candidates`] | the questions that a file leaves open, and the loop through their answers |
//! | [`resolution`] | one result of all candidates |
//! | [`explain`], [`pages`], [`report`] | the diagnosis, the page and the report of that result |
//! | [`joint`], [`show`] | the overall verdict, files that cannot be read, and the text for the terminal |
//! | [`initial_values`] | the initial values of the keys |
//! | [`infer_spec`] | the specification of a file that does not name one |
//! | [`jepsen_store`] | the runs in Jepsen's folder `store`, and the facts in their folders |
//! | [`outside_accounts`] | transfers that leave a bank |
//! | [`own`] | models and checkers of the user's own |
//! | [`transactions`] | the parts that are specific to files of transactions |
//! | [`registers`] | files of registers, as a stream |
//! | `broken_keys` | a shortcut that checks only the invalid keys of a long log again |
//! | `few_effects` | the warning about a valid history in which few operations took effect |
//! | `understood` | examples that show the user how a log was interpreted |
//! | [`notice`] | a violation that is known before its report |
//! | [`recorded`] | the verdict of a run, from its folder |
//! | [`trace`] | the actions of nodes, compared with their state machine |
//! | [`progress`] | progress and Ctrl-C |

mod args;
mod broken_keys;
mod candidates;
mod check;
mod explain;
mod few_effects;
mod groups;
mod infer_spec;
mod initial_values;
mod jepsen_store;
mod joint;
mod load;
#[cfg(test)]
mod log_tests;
mod notice;
mod outside_accounts;
mod own;
mod pages;
mod pipeline;
mod progress;
mod questions;
mod reading;
mod recorded;
mod registers;
mod report;
mod resolution;
mod show;
mod ties;
mod trace;
mod transactions;
mod understood;

use std::path::{Path, PathBuf};
use std::time::Instant;

use tribunal_checker::interrupt;
use tribunal_histories::{Choice, Format};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::{oom, output};

pub use self::args::VerifyArgs;
use self::groups::FileGroup;
use self::joint::FileErrors;
use self::load::Subject;
use self::pages::PageTarget;
use self::pipeline::FirstReading;
use self::reading::Reading;
use self::report::FileReport;

/// Checks the histories and prints their verdicts.
pub fn run(
    args: &VerifyArgs,
    format: output::OutputFormat,
    detail: output::Detail,
) -> anyhow::Result<Conclusion> {
    if args.trace {
        return trace::run(&args.files, format);
    }
    let begun = Instant::now();
    let reading = args.to_reading()?;
    if let Some(programs) = own::given_programs(&reading)? {
        programs.start_model()?;
    }

    let files = Vec::from_iter(args.files.iter().flat_map(|it| histories_in(it)));
    refuse_needless_meanings(&files, &reading)?;
    let groups = groups::group(files, args.are_files_together(), &reading);
    let histories = Vec::from_iter(groups.iter().flat_map(|it| &it.histories));
    if let Some(certificate) = &reading.certificate {
        output_file::check(certificate, FileKind::Certificate)?;
        if histories.len() > 1 {
            refuse!("--certificate takes a single history");
        }
    }
    let names = Vec::from_iter(histories.iter().map(|files| files[0].clone()));
    let pages = args.html.as_deref().map(|it| pages::targets(it, &names));
    let pages = pages.transpose()?.unwrap_or_default();

    // From here on, running out of memory prints the verdict unknown.
    oom::report_as_unknown(format);
    let (reports, errors) = judge_all(&groups, &reading, pages);

    let text = show::report(&reports, args.html.is_some(), detail);
    joint::print_report(format, begun, &errors, &reports, verdict_and_reason, text)
}

fn verdict_and_reason(report: &FileReport) -> (Conclusion, &Option<String>) {
    (report.verdict, &report.reason)
}

/// The warning for files that had to be checked together as well, but could not be.
const UNJOINED: &str = "it may be one history with other files, but these could not be read together; `--files together` says why";

/// Checks every history, and returns the reports and the errors of the files that have none.
/// `pages` has a target for each history, or is empty.
///
/// A history is a list of files. A *group* is a list of histories that may really be one, such as
/// `app.log.1` and `app.log`. Its histories are checked one by one. If that leaves a doubt, they
/// are also checked together, and `FileGroup::compare` reconciles the two results.
///
/// Only one history is in memory at a time, since a Jepsen store can have hundreds.
fn judge_all(
    groups: &[FileGroup],
    reading: &Reading,
    pages: Vec<PageTarget>,
) -> (Vec<FileReport>, FileErrors) {
    let mut begun = Instant::now();
    // `for_each_file` below catches Ctrl-C. Read the first history before that, because it may be a
    // pipe that never ends, and Ctrl-C must then still end the process.
    let mut preloaded = Some(FirstReading::of(&groups[0].histories[0], reading));
    let mut judge = |files: &[PathBuf], page: Option<PageTarget>| {
        // Only the first call finds its history already loaded.
        let report = match preloaded.take() {
            Some(first) => first.judge(reading, page.as_ref()),
            None if interrupt::is_requested() => {
                Ok(FileReport::unread(files, "interrupted", reading))
            }
            None => FirstReading::of(files, reading).judge(reading, page.as_ref()),
        };
        let elapsed = std::mem::replace(&mut begun, Instant::now()).elapsed();
        report.map(|report| FileReport {
            seconds: elapsed.as_secs_f64(),
            ..report
        })
    };

    let (mut reports_by_group, mut all_errors) = (Vec::new(), FileErrors::default());
    let mut pages = pages.into_iter();
    // The progress line names each group by its first file.
    let names = Vec::from_iter(groups.iter().map(|it| it.histories[0][0].clone()));
    progress::for_each_file(&names, |number, _| {
        let (group, mut reports) = (&groups[number], Vec::new());
        let mut group_errors = FileErrors::default();
        for files in &group.histories {
            reports.extend(group_errors.catch_panic(&files[0], || judge(files, pages.next())));
        }
        if group.needs_joint_check(&reports) {
            match judge(&group.files(), None) {
                // The files are readable only together. That happens if one part of a rotated log
                // ends a call that another part began. They are one history then.
                Ok(together) if group_errors.first_unreadable().is_some() => {
                    (reports, group_errors) = (vec![together], FileErrors::default());
                }
                Ok(together) => group.compare(&mut reports, together, reading),
                Err(_) => reports.iter_mut().for_each(|it| it.warn(UNJOINED)),
            }
        }
        all_errors.append(group_errors);

        if reports.iter().any(|it| it.verdict == Conclusion::Invalid) {
            // If a later file exhausts the memory, the verdict must still be invalid.
            oom::keep_violation();
        }
        reports_by_group.push(reports);
    });

    // An unreadable file may belong to a group of several files, and hold the writes that seem to
    // be missing there. So the violations of such groups become unknown.
    if let Some(unreadable) = all_errors.first_unreadable() {
        for (group, reports) in groups.iter().zip(&mut reports_by_group) {
            group.doubt_violations(reports, unreadable);
        }
    }
    (reports_by_group.into_iter().flatten().collect(), all_errors)
}

/// Refuses the flags that say what a log's fields and words mean, such as `--field` and `--op`, if
/// the format of every file already fixes those. Among other files, a file in such a format just
/// ignores the flags.
fn refuse_needless_meanings(files: &[PathBuf], reading: &Reading) -> anyhow::Result<()> {
    // Two choices are harmless in any format. `--field '*=none'` only ignores unknown fields, and
    // `DropsRepeats(false)` keeps repeated lines, as these formats do anyway.
    let changes_something = |choice: &&Choice| match choice {
        Choice::Field(name, _) => name != "*",
        other => *other != &Choice::DropsRepeats(false),
    };
    let Some(choice) = reading.words.choices.iter().find(changes_something) else {
        return Ok(());
    };

    // Skip pipes: opening one would consume its beginning.
    let is_fixed = |file: &PathBuf| {
        let open = || Subject::open(std::slice::from_ref(file), reading).ok();
        let subject = (file.is_file() || file.is_dir()).then(open).flatten();
        subject
            .is_some_and(|it| matches!(it.format(), Format::Jsonl | Format::Dbcop | Format::Plume))
    };
    if files.iter().all(is_fixed) {
        refuse!(
            "{}: {choice} is about logs with their own fields and words, but the format of this file \
             fixes those; leave the flag out",
            files[0].display()
        );
    }
    Ok(())
}

/// Returns the runs in a Jepsen store, or else the path itself.
fn histories_in(path: &Path) -> Vec<PathBuf> {
    let runs = jepsen_store::runs_in(path);
    let Some(last) = runs.last() else {
        return vec![path.to_owned()];
    };

    if runs.len() > 1 {
        eprintln!(
            "note: {}: checking all {} runs; `{}` checks one",
            path.display(),
            runs.len(),
            show::command(std::slice::from_ref(last))
        );
    }
    runs
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judge(file: &Path) -> anyhow::Result<FileReport> {
        let reading = Reading::default();
        FirstReading::of(&[file.to_owned()], &reading).judge(&reading, None)
    }

    /// Checks a run's folder whose history holds these lines.
    fn judge_lines(lines: &[&str]) -> anyhow::Result<FileReport> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("history.jsonl"), lines.join("\n")).unwrap();
        judge(folder.path())
    }

    const HEADER: &str = r#"{"format":"tribunal-history","version":1,"workload":"register"}"#;
    const WRITE: &str = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"write","value":1}
{"index":1,"time":1,"process":0,"type":"ok","f":"write","value":1}"#;
    const READ: &str = r#"{"index":2,"time":2,"process":1,"type":"invoke","f":"read"}"#;

    #[test]
    fn a_folder_is_judged_by_the_specification_of_its_workload() {
        let seen = r#"{"index":3,"time":3,"process":1,"type":"ok","f":"read","value":1}"#;
        let report = judge_lines(&[HEADER, WRITE, READ, seen]).unwrap();
        assert_eq!((report.verdict, report.operations), (Conclusion::Valid, 2));
        assert_eq!(report.spec, "cas-register");
        let stale = seen.replace(":1}", ":null}");
        let report = judge_lines(&[HEADER, WRITE, READ, &stale]).unwrap();
        assert_eq!(report.verdict, Conclusion::Invalid);
        assert!(report.witness.is_some());
    }

    #[test]
    fn a_history_without_operations_is_unknown() {
        let report = judge_lines(&[HEADER]).unwrap();
        assert_eq!(report.verdict, Conclusion::Unknown);
        assert!(report.reason.is_some());
        let report = judge_lines(&[HEADER, READ]).unwrap();
        assert_eq!(report.verdict, Conclusion::Unknown);
        assert!(report.reason.unwrap().contains("no operation succeeded"));
    }

    #[test]
    fn a_valid_history_says_how_few_operations_took_effect() {
        let judge = |successes: usize, failures: usize| {
            let mut events = [("0", "invoke", "write"), ("0", "ok", "write")].repeat(successes);
            events.push(("\"nemesis\"", "info", "start-partition"));
            events.extend([("0", "invoke", "write"), ("0", "fail", "write")].repeat(failures));

            let lines = events.iter().enumerate().map(|(at, (process, kind, f))| {
                format!(r#"{{"index":{at},"time":{at},"process":{process},"type":"{kind}","f":"{f}","value":1}}"#)
            });
            judge_lines(&[HEADER, &output::joined(lines, "\n")])
                .unwrap()
                .few_effects
        };
        assert_eq!(judge(2, 48).unwrap(), "only 2 of 50 operations took effect");
        assert_eq!(
            judge(30, 20).unwrap(),
            "none of 20 operations under faults took effect"
        );
        assert_eq!(judge(30, 2), None);
    }

    #[test]
    fn a_truncated_line_is_a_warning() {
        let report = judge_lines(&[HEADER, WRITE, &READ[..20]]).unwrap();
        assert_eq!(report.verdict, Conclusion::Valid);
        assert!(report.warning.unwrap().contains("cut off"));
    }

    #[test]
    fn an_unreadable_history_is_a_usage_error() {
        let is_usage = |error| tribunal_terminal::exit::is_usage(&error);
        assert!(is_usage(judge_lines(&[HEADER, "?", READ]).err().unwrap()));
        let other = HEADER.replace("register", "echo");
        assert!(is_usage(judge_lines(&[&other, WRITE]).err().unwrap()));
        let missing = Path::new("/no/such/file");
        assert!(is_usage(judge(missing).err().unwrap()));
    }
}
