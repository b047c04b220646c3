//! Compares the output that a page shows with the real output.
//!
//! The words must be the same, in the same order. `…` stands for any text, and line breaks do not count.

use regex_lite::Regex;

/// A pattern for durations, which never repeat, and choose their unit by their size. A suite prints
/// them in brackets.
const DURATION: &str = r"[0-9][0-9.]* (m [0-9]+ s|µs|ms|s)\b|\[ *[0-9.]+s\]";

const NUMBER_OR_NIL: &str = r"[0-9]+([,.][0-9]+)*|\bnil\b";

/// The last letter of a plural.
const PLURAL: &str = r"s\b";

/// The bars of a chart, and the lines of a timeline.
const DRAWING: &str = "[▁▂▃▄▅▆▇█]|==+";

#[derive(Clone, Copy)]
pub enum Numbers {
    /// A search and a recorded history give the same counts on every host.
    Same,
    /// Real processes give other counts, nodes, keys and values each time, and so other plurals.
    Any,
}

/// Returns the first part of the shown output that the real output lacks.
pub fn first_difference(shown: &str, real: &str, numbers: Numbers) -> Option<String> {
    let shown = normalize(shown, numbers);
    let real = normalize(real, numbers);

    let mut pattern = "^".to_owned();
    for part in shown.split('…').map(str::trim) {
        pattern += &as_whole_words(part);
        if !regex(&pattern).is_match(&real) {
            return Some(part.to_owned());
        }
        pattern += ".*";
    }

    let whole = format!("{}$", pattern.trim_end_matches(".*"));
    if shown.ends_with('…') || regex(&whole).is_match(&real) {
        return None;
    }
    Some("the end of the output".to_owned())
}

/// Returns a pattern that matches only whole words, so that `valid` does not match `invalid`.
fn as_whole_words(part: &str) -> String {
    let boundary = |letter: Option<char>| match letter {
        Some(letter) if letter.is_ascii_alphanumeric() => r"\b",
        _ => "",
    };
    let (before, after) = (boundary(part.chars().next()), boundary(part.chars().last()));
    format!("{before}{}{after}", regex_lite::escape(part))
}

fn normalize(text: &str, numbers: Numbers) -> String {
    let text = one_line(&regex(DRAWING).replace_all(text, ""));
    let text = regex(DURATION).replace_all(&text, "TIME");
    match numbers {
        Numbers::Same => text.into_owned(),
        Numbers::Any => {
            let text = regex(NUMBER_OR_NIL).replace_all(&text, "N");
            regex(PLURAL).replace_all(&text, "").into_owned()
        }
    }
}

fn one_line(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a regular expression")
}

#[test]
fn only_times_cuts_and_the_numbers_of_runs_may_differ() {
    let real = "states  2,109 in 19.3 ms\n1 fault at n2\nverdict: valid\n";
    let is_accepted = |shown, numbers| first_difference(shown, real, numbers).is_none();

    assert!(is_accepted(
        "states 2,109 in 1.2 s\n…\nverdict: valid",
        Numbers::Same
    ));
    assert!(is_accepted("…\n3 faults at n1\n…", Numbers::Any));

    assert!(!is_accepted("states 2,110 in 19.3 ms\n…", Numbers::Same));
    assert!(!is_accepted("…\nverdict: invalid", Numbers::Any));
    assert!(!is_accepted(
        "…\nverdict: valid\n…\n1 fault\n…",
        Numbers::Any
    ));
    assert!(!is_accepted("…lid", Numbers::Any));
    assert!(!is_accepted("1 fault at n2\n…", Numbers::Any));
    assert!(!is_accepted("…\n1 fault at n2", Numbers::Any));
}
