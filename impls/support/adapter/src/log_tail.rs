//! The end of a program's log, including the cause of a crash, which runtimes write above a stack
//! trace or the state of other threads.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use crate::rust_panic;

const TAIL_BYTES: u64 = 1 << 20;

/// All lines of another program's output. Unlike [`BufRead::lines`], it goes on after bytes that are
/// not UTF-8.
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
    let read = || -> io::Result<Vec<String>> {
        let mut file = File::open(log)?;
        let from = file.metadata()?.len().saturating_sub(TAIL_BYTES).max(start);
        file.seek(SeekFrom::Start(from))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        // The first line may be incomplete unless the part begins there.
        let lines = text.lines().skip(usize::from(from > start));
        Ok(lines.map(str::to_owned).collect())
    };
    read().unwrap_or_default()
}

/// Words with which programs say why they end.
const ERROR_WORDS: [&str; 5] = ["ERROR", "FATAL", "Error:", "panic", "Cannot find"];

/// How many earlier lines with these words are kept.
const ERRORS_MAX: usize = 3;

/// The last `most` lines that are not blank. An earlier cause is added at the top, or the last lines
/// that say why.
pub fn log_tail(mut lines: Vec<String>, most: usize) -> Vec<String> {
    lines.retain(|line| !line.trim().is_empty());
    let cause = find_cause(&lines);
    let from = lines.len().saturating_sub(most);
    let last = lines.split_off(from);
    let mut kept: Vec<String> = match cause {
        Some((what, place)) if place < from => vec![lines[what].clone(), lines[place].clone()],
        Some(_) => Vec::new(),
        None => {
            lines.retain(|line| ERROR_WORDS.iter().any(|word| line.contains(word)));
            lines.split_off(lines.len().saturating_sub(ERRORS_MAX))
        }
    };
    if !kept.is_empty() {
        kept.push("…".to_owned());
    }
    kept.extend(last);
    kept
}

/// The cause in one line, with its position in the program:
/// `File "driver.py", line 3, in read: KeyError: 'k'`.
pub fn cause_in(lines: &[String]) -> Option<String> {
    let (first, last) = find_cause(lines)?;
    let first = lines[first].trim().trim_end_matches(':');
    Some(format!("{first}: {}", lines[last].trim()))
}

/// The two lines with the last cause and its position in the program.
fn find_cause(lines: &[String]) -> Option<(usize, usize)> {
    let after = |at: usize, fits: fn(&str) -> bool| {
        let found = lines[at + 1..].iter().position(|line| fits(line))?;
        Some((at, at + 1 + found))
    };
    let begins = |at: usize| match &*lines[at] {
        // Rust writes the message below the position.
        rust if rust_panic::find_report(rust).is_some() => after(at, |_| true),
        python if python.starts_with("  File \"") => after(at, |line| !line.starts_with(' ')),
        // A server of net/http survives the panic of a handler.
        go if go.contains("panic: ")
            || go.contains("panic serving")
            || go.starts_with("fatal error: ") =>
        {
            after(at, |line| line.contains(".go:"))
        }
        // Java, JavaScript and C#. With several causes, the original one comes last.
        frame if frame.starts_with([' ', '\t']) => None,
        _ => after(at, |_| true).filter(|(_, next)| lines[*next].trim_start().starts_with("at ")),
    };
    (0..lines.len()).rev().find_map(begins)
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
}
