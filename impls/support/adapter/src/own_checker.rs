//! Runs a user's checker: a command that reads a history, prints an explanation, and exits with 0,
//! 1 or 2.
//!
//! An interpreter also exits with 1 after an exception, and with 2 if it finds no script. It exits
//! with 0 after an exception in a thread. None of these may be mistaken for a verdict.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::command::{blocking_command, describe_status};
use crate::log_tail::{cause_in, log_tail, lossy_lines};
use crate::process_group::kill_group;
use crate::system::CommandLine;
use crate::{python_helpers, rust_panic};

/// The number of bytes that are kept of each output. An explanation goes into a report, so only its
/// beginning is kept.
const OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// The beginnings of the lines with which Python, Java and Ruby report an exception that did not end
/// the program.
const EXCEPTION_REPORTS: [&str; 4] = [
    "Traceback (most recent call last):",
    "Exception in thread ",
    "Exception ignored ",
    "#<Thread:",
];

/// The number of lines that are kept of an exception's report, which is enough for a stack trace.
const REPORT_LINES: usize = 100;

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The verdict of a checker, with everything that it printed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckerAnswer {
    /// The checker exited with 0.
    Valid(String),
    /// The checker exited with 1.
    Invalid(String),
    /// The checker exited with 2.
    Unknown(String),
    /// The checker was killed before it had a verdict.
    Stopped,
}

/// Runs a checker in `folder` until it ends, or until `must_stop` returns true for the elapsed
/// time. An error continues a sentence that begins with "the checker".
pub fn run(
    command: &CommandLine,
    folder: &Path,
    must_stop: &dyn Fn(Duration) -> bool,
) -> Result<CheckerAnswer, String> {
    let ended = spawn_and_wait(command, folder, must_stop);
    let program = command.program.display();
    match ended.map_err(|error| format!("cannot be run: {program}: {error}"))? {
        Some(output) => output.into_answer(),
        None => Ok(CheckerAnswer::Stopped),
    }
}

struct CheckerOutput {
    status: ExitStatus,
    stdout: String,
    stderr: String,
    /// The first exception on standard error. Only looked for if the checker exited with 0.
    exception: Option<String>,
}

impl CheckerOutput {
    fn into_answer(self) -> Result<CheckerAnswer, String> {
        if let Some(exception) = self.exception {
            return Err(format!(
                "exited with 0, but a part of it failed: {exception}\nexpected no stack trace on \
                 standard error"
            ));
        }

        let errors: Vec<String> = self.stderr.lines().map(str::to_owned).collect();
        let crash = cause_in(&errors);
        // A crash may exit with 1 or 2 too, so these codes count only with an explanation and no
        // stack trace.
        let is_explained = crash.is_none() && !self.stdout.is_empty();
        match self.status.code() {
            Some(0) => return Ok(CheckerAnswer::Valid(self.stdout)),
            Some(1) if is_explained => return Ok(CheckerAnswer::Invalid(self.stdout)),
            Some(2) if is_explained => return Ok(CheckerAnswer::Unknown(self.stdout)),
            _ => {}
        }

        let how = describe_status(self.status);
        let why = crash.or_else(|| log_tail(errors, 1).pop());
        let why = why.map_or(String::new(), |why| format!(": {why}"));
        Err(format!(
            "{how}{why}\nexpected an explanation on standard output, and the exit code 0 (valid), \
             1 (invalid) or 2 (unknown)"
        ))
    }
}

/// Runs the checker, and returns its output, or `None` if it was stopped. The output goes to files,
/// because a pipe would fill up, or stay open in a child of the checker.
fn spawn_and_wait(
    command: &CommandLine,
    folder: &Path,
    must_stop: &dyn Fn(Duration) -> bool,
) -> io::Result<Option<CheckerOutput>> {
    let mut line = command.clone();
    // Put Tribunal's Python modules on the checker's path, in a temporary folder that lasts until
    // this function returns.
    let _helpers = python_helpers::supply_briefly(&mut line)?;
    let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
    let mut command = blocking_command(&line, folder);
    command
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?);
    let mut child = command.stdin(Stdio::null()).spawn()?;

    let began = Instant::now();
    while !must_stop(began.elapsed()) {
        if let Some(status) = child.try_wait()? {
            let mut exception = None;
            if status.success() {
                exception = first_exception(&stderr)?;
            }
            let (stdout, stderr) = (beginning_of(stdout)?, end_of(stderr)?);
            return Ok(Some(CheckerOutput {
                status,
                stdout,
                stderr,
                exception,
            }));
        }
        sleep(POLL_INTERVAL);
    }

    kill_group(&mut child);
    child.wait()?;
    Ok(None)
}

/// Finds the first exception in standard error. Searches the whole file, because other threads may
/// have written much more afterwards.
fn first_exception(mut file: &File) -> io::Result<Option<String>> {
    file.rewind()?;
    let mut report = Vec::new();
    for line in lossy_lines(file) {
        let line = line?;
        if !report.is_empty() || begins_exception(&line) {
            report.push(line);
        }
        if report.len() == REPORT_LINES {
            break;
        }
    }
    Ok(cause_in(&report).or_else(|| report.into_iter().next()))
}

fn begins_exception(line: &str) -> bool {
    let is_panic = rust_panic::find_report(line) == Some(0);
    // Python only warns of a forgotten `await`, although that part of the checker has never run.
    let lacks_await = line.contains("RuntimeWarning: coroutine") && line.contains("never awaited");
    is_panic || lacks_await || EXCEPTION_REPORTS.iter().any(|it| line.starts_with(it))
}

fn beginning_of(file: File) -> io::Result<String> {
    text_from(file, 0)
}

/// Reads the end of a file, where a stack trace would be.
fn end_of(file: File) -> io::Result<String> {
    let from = file.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX);
    text_from(file, from)
}

fn text_from(mut file: File, from: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.seek(io::SeekFrom::Start(from))?;
    file.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    // Keep the indentation of the first line, because Python begins a syntax error with an indented
    // line.
    Ok(String::from_utf8_lossy(bytes.trim_ascii_end()).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(script: &str) -> Result<CheckerAnswer, String> {
        let command = CommandLine {
            program: "python3".into(),
            arguments: vec!["-c".to_owned(), format!("import sys\n{script}")],
            environment: [].into(),
        };
        run(&command, Path::new("."), &|_| false)
    }

    #[test]
    fn an_exit_code_with_an_explanation_is_a_verdict() {
        use CheckerAnswer::{Invalid, Unknown, Valid};
        assert_eq!(answer("import tribunal_model"), Ok(Valid(String::new())));
        assert_eq!(
            answer("print('lost'); sys.exit(1)"),
            Ok(Invalid("lost".into()))
        );
        assert_eq!(
            answer("print('too few'); sys.exit(2)"),
            Ok(Unknown("too few".into()))
        );
    }

    #[test]
    fn a_checker_that_crashes_has_no_verdict() {
        let crashed = answer("print('so far so good')\n{}['key']").unwrap_err();
        assert!(
            crashed.contains("line 3") && crashed.contains("KeyError"),
            "{crashed}"
        );
        assert!(answer("def f(:").unwrap_err().contains("SyntaxError"));
        assert!(answer("sys.exit(1)").is_err());
        assert!(answer("sys.exit('No module named typo')").is_err());
        assert!(answer("sys.exit(2)").is_err());
        assert!(answer("print('why'); sys.exit(3)").is_err());
    }

    #[test]
    fn a_checker_may_stop_at_the_first_of_several_violations() {
        let script = "from concurrent.futures import ThreadPoolExecutor
def check(key): raise ValueError('stale')
with ThreadPoolExecutor() as pool: tasks = [pool.submit(check, key) for key in range(3)]
print(tasks[0].exception()); sys.exit(1)";
        assert!(matches!(answer(script), Ok(CheckerAnswer::Invalid(_))));
    }

    #[test]
    fn a_checker_that_hangs_is_stopped() {
        let command = CommandLine {
            program: "sleep".into(),
            arguments: vec!["1000".to_owned()],
            environment: [].into(),
        };
        let answer = run(&command, Path::new("."), &|time| time > POLL_INTERVAL);
        assert_eq!(answer, Ok(CheckerAnswer::Stopped));
    }

    mod sweeps {
        use super::*;

        #[test]
        #[ignore = "a sweep: run by .ci/run all"]
        fn a_checker_of_which_a_part_fails_has_no_verdict() {
            let thread = "import threading; t = threading.Thread(target=fail); t.start(); t.join()";
            let pool = "from concurrent.futures import ThreadPoolExecutor as Pool";
            for script in [
            thread.to_owned(),
            format!("sys.stderr = sys.stdout; {thread}"),
            format!("fail = lambda: sys.exit('typo'); {thread}"),
            format!("{pool}; kept = Pool().submit(fail)"),
            format!("{pool}; Pool().submit(fail)"),
            "from multiprocessing.pool import ThreadPool; p = ThreadPool(1); p.apply_async(fail); \
                 p.close(); p.join()"
                .to_owned(),
            "async def typo(): pass\ntypo()".to_owned(),
            "class C: __del__ = fail\nC()".to_owned(),
            "import atexit; atexit.register(fail)".to_owned(),
            "import multiprocessing as m; p = m.get_context('fork').Process(target=fail); \
                 p.start(); p.join(); print('more\\n' * 20000, file=sys.stderr)"
                .to_owned(),
        ] {
            let answer = answer(&format!("def fail(*_): typo\n{script}"));
            assert!(
                matches!(&answer, Err(why) if why.contains("typo")),
                "{script}: {answer:?}"
            );
        }

            let handled =
                format!("{pool}; print(Pool().submit(int, 'x').exception(), file=sys.stderr)");
            assert_eq!(answer(&handled), Ok(CheckerAnswer::Valid(String::new())));
        }
    }
}
