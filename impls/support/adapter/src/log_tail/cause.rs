//! Finds the cause of a crash in a log. A cause is two lines, a message and its position in the
//! program. Their order depends on the language:
//!
//! | language | upper line | lower line |
//! |---|---|---|
//! | Rust | `thread 'main' panicked at src/main.rs:2:5:` | `no disk` |
//! | Python | `File "a.py", line 3, in main` | `KeyError: 'k'` |
//! | Java, JavaScript, C# | `Caused by: E: no disk` | `at C.d(C.java:2)` |
//! | Go | `panic: no disk` | `/x/main.go:12 +0x1d` |
//! | Go, if the program logs the cause itself | `F0102 store.go:12] no disk` | `goroutine 1 [running]:` |
//!
//! In the last case, the first frames are only the logger's. So the header of the stacks stands in
//! for the position.
//!
//! The log may be a result of `log_tail`, and so have a `GAP` in place of some lines.

use super::GAP;
use crate::{go_dump, rust_panic};

/// The maximum number of lines in a Go failure message. Go adds a few lines about a signal, and the
/// value of a panic may have several.
const GO_MESSAGE_LINES: usize = 10;

/// The indices of the two lines of a cause. Other lines may lie between them.
#[derive(Clone, Copy)]
pub(super) struct Cause {
    pub(super) upper: usize,
    pub(super) lower: usize,
}

/// The cause in one line, with its position in the program:
/// `File "driver.py", line 3, in read: KeyError: 'k'`.
pub fn cause_in(lines: &[String]) -> Option<String> {
    let cause = find_cause(lines)?;
    let upper = lines[cause.upper].trim().trim_end_matches(':');
    let lower = &lines[cause.lower];
    if go_dump::is_header(lower) {
        return Some(upper.to_owned());
    }
    Some(format!("{upper}: {}", lower.trim()))
}

/// Returns the last cause in a log. Of several nested exceptions, that is the original one.
pub(super) fn find_cause(lines: &[String]) -> Option<Cause> {
    (0..lines.len()).rev().find_map(|upper| {
        let lower = upper + 1 + find_lower_line(lines, upper)?;
        Some(Cause { upper, lower })
    })
}

/// If line `upper` begins a cause, returns the position of its lower line among the lines below.
fn find_lower_line(lines: &[String], upper: usize) -> Option<usize> {
    let (line, below) = (&lines[upper], &lines[upper + 1..]);

    if rust_panic::find_report(line).is_some() {
        return (!below.is_empty()).then_some(0);
    }
    // Python writes the exception below the indented frames.
    if line.starts_with("  File \"") {
        return below.iter().position(|it| !it.starts_with(' '));
    }
    if go_dump::is_runtime_message(line) {
        return go_dump::find_frame(below);
    }
    if is_last_before_go_stacks(line, below) && !continues_go_message(&lines[..upper]) {
        return below.iter().position(|it| go_dump::is_header(it));
    }

    // Java, JavaScript and C# write the exception above indented frames that begin with `at`.
    if line.starts_with([' ', '\t']) {
        return None;
    }
    below.first()?.trim_start().starts_with("at ").then_some(0)
}

/// Returns whether `line` is the last that a Go program has written before its stacks.
fn is_last_before_go_stacks(line: &str, below: &[String]) -> bool {
    let is_part_of_stacks = go_dump::is_in_stack(line) || go_dump::is_header(line);
    if is_part_of_stacks || line == GAP {
        return false;
    }
    let next = below.iter().find(|it| !it.is_empty());
    next.is_some_and(|it| go_dump::is_header(it))
}

/// Returns whether the line after those `above` belongs to a message of Go's runtime, as
/// `[signal SIGSEGV: …]` does after `panic: nil map`. The cause then begins with that message.
fn continues_go_message(above: &[String]) -> bool {
    // A frame is the end of an earlier stack, whose message does not count.
    let is_frame = |line: &str| line.starts_with('\t') && line.contains(".go:");
    let nearest = above.iter().rev().take(GO_MESSAGE_LINES);
    nearest
        .take_while(|it| !is_frame(it))
        .any(|it| go_dump::is_runtime_message(it))
}
