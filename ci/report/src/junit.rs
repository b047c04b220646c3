//! Writes results in JUnit's format, for CI services. Only three elements are needed, so a library
//! would not be worth its dependencies.

use std::fmt::Write;
use std::time::Duration;

use tribunal_terminal::exit::Conclusion;

/// One result, which becomes a `testcase` element.
#[derive(Default)]
pub struct TestCase {
    pub name: String,
    /// The verdict, or `None` if the test was not run.
    pub verdict: Option<Conclusion>,
    pub seconds: f64,
    pub message: String,
    pub details: String,
    /// The text for `system-out`, which is written whatever the verdict.
    pub output: String,
}

impl TestCase {
    pub fn valid(name: String, seconds: f64) -> TestCase {
        TestCase {
            name,
            verdict: Some(Conclusion::Valid),
            seconds,
            ..TestCase::default()
        }
    }
}

pub fn to_xml(cases: &[TestCase], time: Duration) -> String {
    let count = |verdict| cases.iter().filter(|case| case.verdict == verdict).count();
    let [failed, unknown, skipped] =
        [Some(Conclusion::Invalid), Some(Conclusion::Unknown), None].map(count);
    let (all, time) = (cases.len(), time.as_secs_f64());
    let mut text = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"tribunal\" tests=\"{all}\" \
         failures=\"{failed}\" errors=\"{unknown}\" time=\"{time:.3}\">\n  <testsuite name=\"tribunal\" \
         tests=\"{all}\" failures=\"{failed}\" errors=\"{unknown}\" skipped=\"{skipped}\" \
         time=\"{time:.3}\">\n"
    );
    for case in cases {
        let [name, message, details, output] =
            [&case.name, &case.message, &case.details, &case.output].map(|it| escape(it));
        // GitLab shows only the text, and others show the message first.
        let failure = |element: &str| {
            format!("<{element} message=\"{message}\">{message}\n{details}</{element}>")
        };
        let mut inside = match case.verdict {
            Some(Conclusion::Valid) => String::new(),
            Some(Conclusion::Unknown) => failure("error"),
            Some(Conclusion::Invalid) => failure("failure"),
            None => "<skipped/>".to_owned(),
        };
        if !output.is_empty() {
            inside += &format!("<system-out>{output}</system-out>");
        }
        // Writing to a string cannot fail.
        let _ = writeln!(
            text,
            "    <testcase name=\"{name}\" classname=\"tribunal.suite\" time=\"{:.3}\">{inside}</testcase>",
            case.seconds
        );
    }
    text + "  </testsuite>\n</testsuites>\n"
}

/// Escapes text for XML, and removes characters that XML cannot contain.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        match character {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            '\n' | '\t' => escaped.push(character),
            '\u{fffe}' | '\u{ffff}' => {}
            character if character.is_control() => {}
            character => escaped.push(character),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn special_characters_in_a_name_are_escaped() {
        assert_eq!(
            escape("a<b & \"c\"\u{1b}[0m"),
            "a&lt;b &amp; &quot;c&quot;[0m"
        );
    }
}
