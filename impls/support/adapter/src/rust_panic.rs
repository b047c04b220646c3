//! Recognises the line with which Rust's runtime reports a panic (`default_hook` in
//! `std::panicking`).

use std::sync::LazyLock;

use regex_lite::Regex;

/// The pattern of a panic report. Rust 1.91 added the id of the thread. Before 1.73, the message
/// came in quotes before the location. A program's own hook may leave out the thread, and escape
/// the newline.
const REPORT: &str =
    r"(thread '.*' (\(\d+\) )?)?panicked at .+:\d+:\d+:(\s*$|\\n)|thread '.*' panicked at '";

/// A word that every report has.
pub const WORD: &str = "panicked";

/// Returns the position in a line at which a panic report begins. The runtime itself writes nothing
/// before it.
pub fn find_report(line: &str) -> Option<usize> {
    static PATTERN: LazyLock<Regex> = LazyLock::new(|| Regex::new(REPORT).expect("a test uses it"));

    // Logs are long, and this is far quicker than the pattern.
    if !line.contains("panicked at") {
        return None;
    }
    Some(PATTERN.find(line)?.start())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_form_of_the_runtime_is_a_report() {
        for (line, expected) in [
            ("thread 'main' panicked at src/a.rs:9:5:", Some(0)),
            (
                "thread '<unnamed>' (71) panicked at my src/a.rs:9:5:\r",
                Some(0),
            ),
            ("thread 'main' panicked at 'boom', src/a.rs:9:5", Some(0)),
            ("db | thread 'main' panicked at src/a.rs:9:5:", Some(5)),
            (r#"{"text":"panicked at src/a.rs:9:5:\nboom"}"#, Some(9)),
            ("INFO 0 workers panicked at last shutdown", None),
            ("thread 'main' panicked at noon, it seems", None),
        ] {
            assert_eq!(find_report(line), expected, "{line}");
        }
    }
}
