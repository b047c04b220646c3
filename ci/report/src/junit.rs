//! Writes results in JUnit's format, for CI services. Only three elements are needed, so a library
//! would not be worth its dependencies.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::Duration;

use tribunal_terminal::exit::Conclusion;

/// One result, which becomes a `testcase` element.
#[derive(Default)]
pub struct TestCase {
    pub name: String,
    /// The group of the test, such as the file of its suite.
    pub class: String,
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
            class: "tribunal.suite".to_owned(),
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
    let mut taken = BTreeSet::new();
    for case in cases {
        let [class, message, details, output] =
            [&case.class, &case.message, &case.details, &case.output].map(|it| escape(it));
        let name = unique_name(&class, &escape(&case.name), &mut taken);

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
            "    <testcase name=\"{name}\" classname=\"{class}\" time=\"{:.3}\">{inside}</testcase>",
            case.seconds
        );
    }
    text + "  </testsuite>\n</testsuites>\n"
}

/// Returns a name that no earlier test of the class has: `name`, or else `name (2)` and so on.
/// GitLab shows only the first of several tests with one name, which could hide a failure.
fn unique_name(class: &str, name: &str, taken: &mut BTreeSet<(String, String)>) -> String {
    let mut unique = name.to_owned();
    let mut number = 1;
    while !taken.insert((class.to_owned(), unique.clone())) {
        number += 1;
        unique = format!("{name} ({number})");
    }
    unique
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
    fn no_two_tests_of_a_class_have_the_same_name() {
        let cases = ["a", "a", "a (2)"].map(|name| TestCase::valid(name.to_owned(), 0.0));
        let xml = to_xml(&cases, Duration::ZERO);
        let names = xml.split("<testcase name=\"").skip(1);
        let names: Vec<&str> = names.filter_map(|rest| rest.split('"').next()).collect();
        assert_eq!(names, ["a", "a (2)", "a (2) (2)"]);
    }

    #[test]
    fn special_characters_in_a_name_are_escaped() {
        assert_eq!(
            escape("a<b & \"c\"\u{1b}[0m"),
            "a&lt;b &amp; &quot;c&quot;[0m"
        );
    }
}
