//! Finds the fixed texts of a regular expression. A search for those is a hundred times quicker
//! than `regex_lite`, and rules out nearly all lines of a log. The crate `regex` does that by
//! itself, but would slow down every build.

use memchr::memmem::Finder;
use regex_syntax::hir::literal::{Extractor, Seq};
use regex_syntax::hir::{Hir, HirKind};

/// The most texts for one part of an expression. Each takes a pass over the log. This is enough for
/// four letters in either case.
const TEXTS_MAX: usize = 16;

/// The length from which a text seldom occurs by chance.
const RARE_LENGTH: usize = 6;

/// Texts of which every match of an expression contains at least one.
#[derive(Clone, Debug)]
pub struct Needles(Vec<Finder<'static>>);

impl Needles {
    /// Returns `None` if the expression has no such texts.
    pub fn of(expression: &str) -> Option<Needles> {
        let texts = find_texts(&regex_syntax::parse(expression).ok()?)?;
        let finders = texts.iter().map(|text| Finder::new(text).into_owned());
        Some(Needles(finders.collect()))
    }

    pub fn are_in(&self, bytes: &[u8]) -> bool {
        self.0.iter().any(|finder| finder.find(bytes).is_some())
    }
}

fn find_texts(expression: &Hir) -> Option<Vec<Vec<u8>>> {
    match expression.kind() {
        HirKind::Capture(group) => find_texts(&group.sub),
        HirKind::Alternation(branches) => {
            let by_branch: Option<Vec<_>> = branches.iter().map(find_texts).collect();
            Some(by_branch?.concat())
        }
        // The best text may be anywhere, as in `^\S+ ERROR`.
        HirKind::Concat(parts) => {
            let rests = (0..parts.len()).map(|first| Hir::concat(parts[first..].to_vec()));
            let choices = rests.filter_map(|rest| find_prefixes(&rest));
            choices.max_by_key(|texts| {
                let shortest = texts.iter().map(Vec::len).min().unwrap_or(0);
                (
                    shortest.min(RARE_LENGTH),
                    std::cmp::Reverse(texts.len()),
                    shortest,
                )
            })
        }
        _ => find_prefixes(expression),
    }
}

fn find_prefixes(expression: &Hir) -> Option<Vec<Vec<u8>>> {
    let prefixes: Seq = Extractor::new().limit_total(TEXTS_MAX).extract(expression);
    let texts = prefixes.literals()?.iter().map(|it| it.as_bytes().to_vec());
    let texts = Vec::from_iter(texts);

    // A log has other bytes where its lines have the replacement character.
    let is_usable =
        |text: &Vec<u8>| !text.is_empty() && !String::from_utf8_lossy(text).contains('\u{fffd}');
    if texts.iter().all(is_usable) {
        return Some(texts);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_match_has_a_needle_and_an_ordinary_line_has_none() {
        for (expression, line) in [
            ("ASSERTION FAILED", "12:00 ASSERTION FAILED: x"),
            (r"^\S+ ERROR .*\d$", "12:00 ERROR code 7"),
            ("(?i)corrupt(ed|ion)", "CorRUPTed page"),
            (r"\d+ lost|^(?<who>\w+) (won|leads)", "n1 leads"),
            (r"(fatal: )?caf\xe9\b?", "un café"),
            ("(ab){0,2}xyz+", "xyzz"),
        ] {
            assert!(regex_lite::Regex::new(expression).unwrap().is_match(line));
            let needles = Needles::of(expression).expect(expression);
            assert!(needles.are_in(line.as_bytes()), "{expression}");
            assert!(!needles.are_in(b"DEBUG sent heartbeat 7"), "{expression}");
        }

        for expression in ["", "^$", r"\w+", "panic|.", "(panic)?", "\u{fffd}"] {
            assert!(Needles::of(expression).is_none(), "{expression}");
        }
    }
}
