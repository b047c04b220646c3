//! Finds the line of a failed test's output that says why the test failed.
//!
//! With `tribunal run SYSTEM -- COMMAND`, the user's own test runs again and again under faults. If
//! it fails, the report quotes one line of its output as the cause. The last line would be a poor
//! choice, because it is usually a count, such as `1 failed in 10.27s`. The test runner is not
//! known, so `find` tries the formats of the common runners in turn.

use tribunal_adapter::log_kinds::without_colours;

// Returns the error of the last stack trace, with the innermost frame that is not in a library.
use super::stack_traces::own_cause as from_stack_trace;

/// Returns the cause from the first format that fits, or else the last line. Returns `None` if the
/// output is blank.
pub fn find(output: &[String]) -> Option<String> {
    let mut lines = Vec::from_iter(output.iter().map(|line| without_colours(line).to_string()));
    lines.retain(|line| !line.trim().is_empty());

    let cause = from_pytest(&lines)
        .or_else(|| from_go_test(&lines))
        .or_else(|| from_tap(&lines))
        .or_else(|| from_assertion(&lines))
        .or_else(|| from_final_stack_trace(&lines))
        .or_else(|| lines.pop())?;
    Some(cause.trim().to_owned())
}

/// Finds the cause in the output of pytest, which marks the lines of an exception with `E`:
///
/// ```text
/// >       assert a == b
/// E       assert 90 == 100          <- the cause
/// E        +  where 90 = f()
/// ```
fn from_pytest(lines: &[String]) -> Option<String> {
    // Chained exceptions each have a block of such lines. The last exception failed the test.
    let is_error = |line: &String| line.starts_with("E  ");
    let mut blocks = lines.chunk_by(|line, next| is_error(line) == is_error(next));
    if let Some(last_exception) = blocks.rfind(|block| is_error(&block[0])) {
        let first_line = &last_exception[0];
        return first_line.strip_prefix('E').map(str::to_owned);
    }

    // With tracebacks turned off, there is only a summary: `FAILED t.py::test_a - assert 1 == 2`.
    lines
        .iter()
        .find(|line| line.starts_with("FAILED ") && line.contains("::"))
        .cloned()
}

/// Finds the cause in the output of `go test`: the last message of the first failed test.
///
/// ```text
/// --- FAIL: TestA (0s)
///     a_test.go:5: up
///     a_test.go:9: got 1            <- the cause
/// FAIL
/// ```
///
/// With `-v`, the messages come before the line `--- FAIL` instead. Searching backwards from the
/// end of the indented lines covers both layouts.
fn from_go_test(lines: &[String]) -> Option<String> {
    let fail_index = lines.iter().position(|line| line.starts_with("--- FAIL"))?;
    let indented_count = lines[fail_index + 1..]
        .iter()
        .take_while(|line| line.starts_with(' '))
        .count();
    let until_end_of_test = &lines[..=fail_index + indented_count];

    let is_message =
        |line: &&String| line.contains("_test.go:") || line.trim().starts_with("Error:");
    let last_message = until_end_of_test.iter().rfind(is_message);
    last_message.cloned().or_else(|| from_stack_trace(lines))
}

/// Finds the cause in TAP, the format that `node --test` uses when its output goes to a file:
///
/// ```text
/// not ok 1 - a
///   error: |-
///     Expected:
///     1 !== 2
/// ```
fn from_tap(lines: &[String]) -> Option<String> {
    let trimmed = lines.iter().map(|line| line.trim());
    let failed_test = trimmed.skip_while(|line| !line.starts_with("not ok "));
    let mut error = failed_test.skip_while(|line| !line.starts_with("error: "));

    // A short message follows `error:` directly. A long one is a YAML block, which begins with
    // `|-`. Join the first two lines of the block: `Expected: 1 !== 2`.
    match error.next()?.strip_prefix("error: ")? {
        "|-" => Some(Vec::from_iter(error.take(2)).join(" ")),
        message => Some(message.to_owned()),
    }
}

/// Finds the last failed assertion of unittest, JUnit, Mocha or Jest.
fn from_assertion(lines: &[String]) -> Option<String> {
    let is_assertion = |line: &&String| {
        let first_word = line.split_whitespace().next().unwrap_or_default();
        ["AssertionError", "AssertionFailedError", "expect(received)"]
            .iter()
            .any(|marker| first_word.contains(marker))
    };
    match lines.iter().rfind(is_assertion)? {
        // An `assert` without a message prints only this word. The stack trace at least says where
        // it failed.
        bare if bare == "AssertionError" => from_stack_trace(lines),
        line => Some(line.clone()),
    }
}

/// Finds the cause in a stack trace, but only if the last line comes from a test runner or a
/// language runtime.
///
/// Any other last line is probably the test's own message, which is the better cause. For example,
/// a script logs the trace of an error, retries, and later exits with `the balance is wrong`.
fn from_final_stack_trace(lines: &[String]) -> Option<String> {
    let closing_lines = [
        "FAILED (",           // unittest
        "test result:",       // cargo test
        "error: test failed", // cargo test
        "note: run with",     // a panic in Rust
        "Node.js v",          // an uncaught error in Node.js
        "at ",                // the last frame of a trace in Java or JavaScript
        "exit status",        // Go
    ];
    let last = lines.last()?.trim();
    if !closing_lines.iter().any(|start| last.starts_with(start)) {
        return None;
    }
    from_stack_trace(lines)
}

/// The words with which databases, brokers and shells say that something exists already.
const LEFTOVER_WORDS: [&str; 10] = [
    "already exist",
    "alreadyexist",
    "already_exist",
    "database exists",
    "file exists",
    "duplicate key",
    "duplicate entry",
    "unique constraint",
    "already been taken",
    "409 conflict",
];

/// Returns the last line that complains that something exists already.
///
/// The test runs many times, so it may fail on data that an earlier execution left behind, such as
/// a table that it creates. The report uses this line only to choose a hint.
pub fn find_leftover(lines: &[String]) -> Option<&String> {
    lines.iter().rfind(|line| {
        let line = line.to_lowercase();
        // A line such as "already exists, skipping" is only a notice, not an error.
        LEFTOVER_WORDS.iter().any(|words| line.contains(words)) && !line.contains("skipping")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_is_the_assertion_and_not_the_count() {
        for (output, cause) in [
            (
                ">  assert a == b\nE       assert 90 == 100\nE        +  where 90 = f()\n1 failed in 10.27s",
                "assert 90 == 100",
            ),
            (
                "FAILED t.py::test_a - assert 1 == 2\n1 failed in 1s",
                "FAILED t.py::test_a - assert 1 == 2",
            ),
            (
                "--- FAIL: TestA (0s)\n    a_test.go:5: up\n    a_test.go:9: got 1\nFAIL",
                "a_test.go:9: got 1",
            ),
            (
                "=== RUN TestA\n    a_test.go:9: got 1\n--- FAIL: TestA (0s)\nFAIL",
                "a_test.go:9: got 1",
            ),
            (
                "not ok 1 - a\n  error: |-\n    Expected:\n\n    1 !== 2\n# duration_ms 5",
                "Expected: 1 !== 2",
            ),
            (
                "AssertionError: 1 != 2\nRan 1 test\nFAILED (failures=1)",
                "AssertionError: 1 != 2",
            ),
            (
                "thread 'a' panicked at a.rs:2:5:\nlost\ntest result: FAILED.",
                "thread 'a' panicked at a.rs:2:5: lost",
            ),
            (
                "  File \"a.py\", line 3, in f\nOSError: retrying\nthe balance is wrong\n",
                "the balance is wrong",
            ),
        ] {
            let lines = Vec::from_iter(output.lines().map(str::to_owned));
            assert_eq!(find(&lines).as_deref(), Some(cause));
        }
    }
}
