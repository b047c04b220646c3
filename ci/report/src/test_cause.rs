//! Finds the line of a failed test's output that says why it failed. The last line is usually just
//! a count.

use tribunal_adapter::log_kinds::without_colours;

use super::stack_traces::own_cause;

pub fn find(output: &[String]) -> Option<String> {
    let mut lines = Vec::from_iter(output.iter().map(|line| without_colours(line).to_string()));
    lines.retain(|line| !line.trim().is_empty());

    let cause = of_pytest(&lines)
        .or_else(|| of_go(&lines))
        .or_else(|| of_tap(&lines))
        .or_else(|| of_assertion(&lines))
        .or_else(|| of_trace_before_count(&lines))
        .or_else(|| lines.pop())?;
    Some(cause.trim().to_owned())
}

/// Finds the cause in the output of pytest. Of chained exceptions, the last one has failed the
/// test. Without tracebacks, there is only the summary.
fn of_pytest(lines: &[String]) -> Option<String> {
    let is_error = |line: &String| line.starts_with("E  ");
    let mut blocks = lines.chunk_by(|one, next| is_error(one) == is_error(next));
    if let Some(errors) = blocks.rfind(|block| is_error(&block[0])) {
        return Some(errors[0][1..].to_owned());
    }
    lines
        .iter()
        .find(|line| line.starts_with("FAILED ") && line.contains("::"))
        .cloned()
}

/// Finds the cause in the output of `go test`: the last message of the first failed test. It
/// follows the test's result, and with `-v` precedes it.
fn of_go(lines: &[String]) -> Option<String> {
    let result = lines.iter().position(|line| line.starts_with("--- FAIL"))?;
    let below = lines[result + 1..]
        .iter()
        .take_while(|line| line.starts_with(' '));
    let mut until_end = lines[..=result + below.count()].iter();
    let message =
        until_end.rfind(|line| line.contains("_test.go:") || line.trim().starts_with("Error:"));
    // Without such a message, look for a stack trace. `own_cause` returns its error, with the
    // innermost frame that is not in a library.
    message.cloned().or_else(|| own_cause(lines))
}

/// Finds the cause in the output that `node --test` writes to a file. A long message is a block of
/// YAML.
fn of_tap(lines: &[String]) -> Option<String> {
    let trimmed = lines.iter().map(|line| line.trim());
    let after_result = trimmed.skip_while(|line| !line.starts_with("not ok "));
    let mut error = after_result.skip_while(|line| !line.starts_with("error: "));

    // `|-` begins a block. Take its first two lines, as in `Expected:` and `1 !== 2`.
    match error.next()?.strip_prefix("error: ")? {
        "|-" => Some(Vec::from_iter(error.take(2)).join(" ")),
        message => Some(message.to_owned()),
    }
}

/// Finds the last failed assertion of unittest, JUnit, Mocha or Jest.
fn of_assertion(lines: &[String]) -> Option<String> {
    let is_assertion = |line: &&String| {
        let first = line.split_whitespace().next().unwrap_or_default();
        ["AssertionError", "AssertionFailedError", "expect(received)"]
            .iter()
            .any(|it| first.contains(it))
    };
    match lines.iter().rfind(is_assertion)? {
        // A bare `assert` has only its place.
        bare if bare == "AssertionError" => own_cause(lines),
        line => Some(line.clone()),
    }
}

/// Finds the cause in a stack trace, if only a runner's closing line follows. A script's own last
/// line outranks a trace that it has logged earlier.
fn of_trace_before_count(lines: &[String]) -> Option<String> {
    let closings = [
        "FAILED (",
        "test result:",
        "error: test failed",
        "note: run with",
        "Node.js v",
        "at ",
        "exit status",
    ];
    let last = lines.last()?.trim();
    if !closings.iter().any(|it| last.starts_with(it)) {
        return None;
    }
    own_cause(lines)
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

/// Returns the last line that may complain about data from an earlier execution.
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
