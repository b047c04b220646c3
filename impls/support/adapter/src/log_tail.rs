//! Extracts the end of a program's log, and the cause of a crash. The cause may be far from the
//! end, because runtimes write it above a stack trace or the state of other threads.

mod cause;

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

pub use self::cause::cause_in;
use self::cause::{Cause, find_cause};
use crate::go_dump;

const TAIL_BYTES: u64 = 1 << 20;

/// The number of bytes to read if a log ends in a dump of Go's stacks. Go prints about a kilobyte
/// for each goroutine, and a busy server has tens of thousands.
const GO_DUMP_BYTES: u64 = 32 << 20;

/// Returns all lines of another program's output. Unlike [`BufRead::lines`], it continues after
/// bytes that are not UTF-8.
pub fn lossy_lines(output: impl Read) -> impl Iterator<Item = io::Result<String>> {
    let lines = BufReader::new(output).split(b'\n');
    lines.map(|line| {
        Ok(String::from_utf8_lossy(&line?)
            .trim_end_matches('\r')
            .to_owned())
    })
}

/// The complete lines at the end of a log, from byte `start` on. Empty if the log cannot be read.
pub fn lines_from(log: &Path, start: u64) -> Vec<String> {
    let tail = read_tail(log, start, TAIL_BYTES).unwrap_or_default();
    // The message is above the stacks, so read further back.
    if go_dump::begins_in_stacks(&tail) {
        return read_tail(log, start, GO_DUMP_BYTES).unwrap_or(tail);
    }
    tail
}

fn read_tail(log: &Path, start: u64, bytes_max: u64) -> io::Result<Vec<String>> {
    let mut file = File::open(log)?;
    let from = file.metadata()?.len().saturating_sub(bytes_max).max(start);
    file.seek(SeekFrom::Start(from))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;

    // Skip the first line if the read began after `start`, because it may be incomplete.
    let text = String::from_utf8_lossy(&bytes);
    let lines = text.lines().skip(usize::from(from > start));
    Ok(lines.map(str::to_owned).collect())
}

/// Words with which programs say why they end.
const ERROR_WORDS: [&str; 5] = ["ERROR", "FATAL", "Error:", "panic", "Cannot find"];

/// The number of earlier lines with one of the `ERROR_WORDS` that are kept.
const ERRORS_MAX: usize = 3;

/// The marker for the lines that [`log_tail`] leaves out.
const GAP: &str = "…";

/// Returns the last `most` lines that are not blank. If the cause of a crash comes earlier, it is
/// added at the top. If there is no such cause, the last earlier error lines are added instead.
pub fn log_tail(mut lines: Vec<String>, most: usize) -> Vec<String> {
    lines.retain(|line| !line.trim().is_empty());
    let cause = find_cause(&lines);
    let tail_start = lines.len().saturating_sub(most);
    let tail = lines.split_off(tail_start);

    let mut kept = match cause {
        Some(cause) => cause_above_tail(cause, &lines),
        None => last_errors(lines),
    };
    kept.extend(tail);
    kept
}

/// Returns the lines of `cause` that are among those `above` the tail, followed by a gap.
fn cause_above_tail(cause: Cause, above: &[String]) -> Vec<String> {
    let Some(upper) = above.get(cause.upper) else {
        // The tail has the whole cause.
        return Vec::new();
    };
    if let Some(lower) = above.get(cause.lower) {
        return vec![upper.clone(), lower.clone(), GAP.to_owned()];
    }

    // The tail has the lower line. If no line is left out, a gap would only tear the cause apart.
    let is_next_to_tail = cause.upper + 1 == above.len();
    if is_next_to_tail {
        return vec![upper.clone()];
    }
    vec![upper.clone(), GAP.to_owned()]
}

/// The last lines that contain one of the `ERROR_WORDS`, followed by a gap.
fn last_errors(mut lines: Vec<String>) -> Vec<String> {
    lines.retain(|line| ERROR_WORDS.iter().any(|word| line.contains(word)));
    let mut errors = lines.split_off(lines.len().saturating_sub(ERRORS_MAX));
    if !errors.is_empty() {
        errors.push(GAP.to_owned());
    }
    errors
}

#[doc(hidden)] // former names
pub use self::log_tail as last_words;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_is_found_above_what_follows_it() {
        for (log, cause) in [
            (
                "up\nTraceback (most recent call last):\n  File \"a.py\", line 9, in <module>\n    \
                 main()\n  File \"a.py\", line 3, in main\n    x()\n    ^^^\nKeyError: 'k'",
                "File \"a.py\", line 3, in main: KeyError: 'k'",
            ),
            (
                "thread 'main' panicked at src/main.rs:2:5:\nno disk\nstack backtrace:\n   0: x::y\n     \
                 \x20       at ./src/main.rs:2:5",
                "thread 'main' panicked at src/main.rs:2:5: no disk",
            ),
            (
                "panic: no disk\n\ngoroutine 1 [running]:\nmain.main()\n\t/x/main.go:12 +0x1d",
                "panic: no disk: /x/main.go:12 +0x1d",
            ),
            (
                "Exception in thread \"main\" E: up\n\tat A.b(A.java:1)\nCaused by: E: no disk\n\t\
                 at C.d(C.java:2)\n\t... 1 more",
                "Caused by: E: no disk: at C.d(C.java:2)",
            ),
        ] {
            let log: Vec<String> = log.lines().map(str::to_owned).collect();
            assert_eq!(cause_in(&log).as_deref(), Some(cause));
            let others = (0..50).map(|thread| format!("thread {thread} waits"));
            let last = log_tail(log.into_iter().chain(others).collect(), 2);
            let (told, last) = last.split_at(2);
            assert_eq!(cause_in(told).as_deref(), Some(cause));
            assert_eq!(last, ["…", "thread 48 waits", "thread 49 waits"]);
        }
        assert_eq!(cause_in(&["up".to_owned(), "no disk".to_owned()]), None);
        let log = ["up", "[FATAL] no disk", "bye", "stopped"].map(str::to_owned);
        assert_eq!(
            log_tail(log.to_vec(), 1),
            ["[FATAL] no disk", "…", "stopped"]
        );
    }

    /// The stacks of a Go program whose first goroutine has failed.
    fn go_stacks(others: usize) -> String {
        let failed = "goroutine 1 gp=0xc0 m=0 [running]:\nruntime.throw({0x1, 0x2})\n\t\
                      /go/src/runtime/panic.go:1047 +0x5d\nmain.(*Store).put(...)\n\t/x/store.go:12\n";
        let other = "\ngoroutine 7 [select, 2 minutes]:\nmain.serve()\n\t/x/main.go:3 +0x1\n\
                     created by main.main in goroutine 1\n\t/x/main.go:2 +0x1\n";
        failed.to_owned() + &other.repeat(others)
    }

    #[test]
    fn the_message_above_the_stacks_of_go_is_the_cause_wherever_the_tail_begins() {
        for (message, cause) in [
            (
                "F0102 15:04:05.000 store.go:12] cannot open the volume",
                "F0102 15:04:05.000 store.go:12] cannot open the volume",
            ),
            ("out of luck\n", "out of luck"),
            (
                "fatal error: concurrent map writes\n",
                "fatal error: concurrent map writes: /x/store.go:12",
            ),
            (
                "panic: nil map\n[signal SIGSEGV: segmentation violation code=0x1]\n",
                "panic: nil map: /x/store.go:12",
            ),
            (
                "SIGABRT: abort\nPC=0x7f m=0 sigcode=6\n",
                "SIGABRT: abort: /x/store.go:12",
            ),
        ] {
            let log = format!("up\n{message}\n{}", go_stacks(3));
            let log = Vec::from_iter(log.lines().map(str::to_owned));
            assert_eq!(cause_in(&log).as_deref(), Some(cause));

            for most in 1..log.len() {
                let tail = log_tail(log.clone(), most);
                assert_eq!(cause_in(&tail).as_deref(), Some(cause), "{tail:#?}");
            }
        }
    }

    #[test]
    fn the_message_is_found_above_megabytes_of_stacks() {
        let log = tempfile::NamedTempFile::new().unwrap();
        let text = format!("up\nfatal error: out of memory\n\n{}", go_stacks(10_000));
        assert!(text.len() as u64 > TAIL_BYTES);
        std::fs::write(&log, text).unwrap();

        let tail = log_tail(lines_from(log.path(), 0), 5);
        assert_eq!(tail[0], "fatal error: out of memory");
    }
}
