//! Checks servers that must return each request's argument, as in Maelstrom's workload `echo`.
//!
//! A history is invalid if `echo "a"` returns `"b"`, and valid if it fails or times out.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `echo` | a value | the same value |

use tribunal_histories::{History, HistoryError, Outcome};

use crate::Verdict;
use crate::verdict::{ValueReport, Witness};

/// The operation that returns its argument.
pub const ECHO: &str = "echo";

/// Checks that every `echo` returned its argument.
///
/// # Errors
///
/// If an operation has another name.
pub fn check(history: &History) -> Result<ValueReport, HistoryError> {
    let operations = history.operations()?;
    let mut verdict = Verdict::Valid;
    let mut echoes = 0;

    for operation in &operations {
        if operation.f != ECHO {
            let expected = format!("`{ECHO}`, which returns its argument");
            return Err(history.malformed(operation.invoked, expected));
        }
        let Outcome::Ok(answer) = &operation.outcome else {
            continue;
        };

        echoes += 1;
        if *answer != operation.argument && verdict == Verdict::Valid {
            let why = format!("{} was sent, and {answer} came back", operation.argument);
            let key = operation.key.clone().unwrap_or_default();
            let one = [operation.invoked].into_iter();
            verdict = Verdict::Invalid(Witness::new("other-echo", &key, why, one));
        }
    }
    // The report counts the whole history as one key.
    Ok(ValueReport::new(verdict, &operations, 1, echoes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::total_queue::tests::{read, said};

    #[test]
    fn an_echo_must_return_its_argument() {
        let judged = |text: &str| said(&check(&read(text)).unwrap().verdict);
        assert_eq!(judged("echo 1 ok 1\necho 2 info null\n"), "valid");
        let other = judged("echo 1 ok 2");
        assert!(other.contains("1 was sent, and 2 came back"), "{other}");
        assert!(check(&read("generate null ok 1")).is_err());
    }
}
