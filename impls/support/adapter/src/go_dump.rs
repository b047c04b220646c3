//! Recognises the stacks that Go prints after a message. The runtime and all logging libraries share
//! their form:
//!
//! ```text
//! F0102 15:04:05.000 store.go:42] cannot open the volume     the message
//! goroutine 1 [running]:                                     a header
//! main.open({0x5f1a20, 0x4})                                 a frame, in two lines
//!     /src/store.go:42 +0x1d
//! ```

/// Returns whether a line is a failure message of Go's runtime, or of a `net/http` server.
pub fn is_runtime_message(line: &str) -> bool {
    let is_signal = line.split_once(": ").is_some_and(|(name, _)| {
        name.starts_with("SIG") && name.bytes().all(|it| it.is_ascii_uppercase())
    });
    is_signal
        || line.starts_with("fatal error: ")
        || line.contains("panic: ")
        || line.contains("panic serving")
}

/// Returns whether a line is a header such as `goroutine 1 [running]:`. Since Go 1.23, more fields
/// may follow the number.
pub fn is_header(line: &str) -> bool {
    let rest = line.strip_prefix("goroutine ");
    rest.is_some_and(|it| it.starts_with(|c: char| c.is_ascii_digit()) && it.ends_with("]:"))
}

/// Returns whether a line can be part of a stack, between two headers.
pub fn is_in_stack(line: &str) -> bool {
    let is_call = line
        .split_once('(')
        .is_some_and(|(function, _)| !function.contains(' ') && line.ends_with(')'));
    is_call || line.is_empty() || line.starts_with(['\t', '.']) || line.starts_with("created by ")
}

/// Returns whether these lines begin in the middle of the stacks, which means that the message came
/// before them.
pub fn begins_in_stacks(lines: &[String]) -> bool {
    let first_other = lines.iter().find(|line| !is_in_stack(line));
    first_other.is_some_and(|line| is_header(line))
}

/// Returns the position of the first frame in these lines. Prefers frames outside the runtime,
/// because the runtime's own frames only report the failure.
pub fn find_frame(lines: &[String]) -> Option<usize> {
    let is_frame = |line: &String| line.contains(".go:");
    let is_of_runtime =
        |line: &String| line.contains("/src/runtime/") || line.trim_start().starts_with("runtime/");
    let own = lines
        .iter()
        .position(|it| is_frame(it) && !is_of_runtime(it));
    own.or_else(|| lines.iter().position(is_frame))
}
