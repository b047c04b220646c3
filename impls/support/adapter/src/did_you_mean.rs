//! Suggests a name for a misspelt one.

/// Returns the known name with the fewest edits, if the name is a likely typo of it. At most a
/// third of the letters may differ, and two of three signs must hold: both names are long, they
/// begin alike, or one edit is enough. So `fill` does not suggest `kill`, `time` not `timers`, and
/// `folder` not `order`.
pub fn did_you_mean<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let (edits, near) = known.iter().map(|k| (edits(name, k), *k)).min()?;
    let [typed, meant] = [name, near].map(|text| text.trim_start_matches('-').to_lowercase());
    let is_long = typed.len().min(meant.len()) > 4;
    let begins_alike = typed.chars().next() == meant.chars().next();
    let signs = [is_long, begins_alike, edits <= 1].map(usize::from);
    let is_meant = signs.iter().sum::<usize>() >= 2;
    (is_meant && edits * 3 <= typed.len().max(meant.len())).then_some(near)
}

/// Returns the known name that comes closest to containing `part`, if at most a quarter of its
/// letters need an edit.
pub fn closest_containing<'a>(part: &str, known: &[&'a str]) -> Option<&'a str> {
    let (edits, near) = known.iter().map(|k| (edits_of_part(part, k), *k)).min()?;
    (edits * 4 <= part.len()).then_some(near)
}

/// The Levenshtein distance, with swapped neighbours as one edit.
fn edits(one: &str, other: &str) -> usize {
    let to_each = edits_to_each(one, other, |skipped| skipped);
    to_each[to_each.len() - 1]
}

/// The distance to the nearest substring of `whole`.
fn edits_of_part(part: &str, whole: &str) -> usize {
    let to_each = edits_to_each(part, whole, |_| 0);
    to_each.into_iter().min().unwrap_or_default()
}

/// Returns the edit distance from `one` to each prefix of `other`. `to_skip(n)` is the cost of
/// skipping the first `n` letters of `other`.
fn edits_to_each(one: &str, other: &str, to_skip: impl Fn(usize) -> usize) -> Vec<usize> {
    let [one, other] = [one, other].map(|text| text.to_lowercase().chars().collect::<Vec<char>>());
    // `rows[i][j]` is the distance between the first `i` letters of `one` and the first `j` of
    // `other`.
    let mut rows = vec![(0..=other.len()).map(to_skip).collect::<Vec<usize>>()];
    for (i, a) in one.iter().enumerate() {
        let mut row = vec![i + 1];
        for (j, b) in other.iter().enumerate() {
            let replaced = rows[i][j] + usize::from(a != b);
            let mut least = replaced.min(row[j] + 1).min(rows[i][j + 1] + 1);
            // Two swapped neighbours count as one edit.
            if i > 0 && j > 0 && one[i - 1] == *b && other[j - 1] == *a {
                least = least.min(rows[i - 1][j - 1] + 1);
            }
            row.push(least);
        }
        rows.push(row);
    }
    rows.swap_remove(one.len())
}

#[doc(hidden)] // former names
pub use self::{closest_containing as nearest_holding, did_you_mean as nearest};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_are_counted() {
        assert_eq!(edits("kitten", "sitting"), 3);
        assert_eq!(edits("", "abc"), 3);
        assert_eq!(edits("wirte", "write"), 1);
        assert_eq!(edits_of_part("wirte", "a write that is lost"), 1);
    }

    #[test]
    fn only_a_name_that_shares_most_letters_is_proposed() {
        let known = [
            "kill", "list", "replay", "run", "set", "timers", "verify", "pre-vote",
        ];
        let proposed = |name| did_you_mean(name, &known);
        for (typed, meant) in [
            ("KILL", "kill"),
            ("rnu", "run"),
            ("verfy", "verify"),
            ("prevote", "pre-vote"),
        ] {
            assert_eq!(proposed(typed), Some(meant));
        }
        for typed in [
            "fill", "net", "time", "play", "version", "install", "seen", "",
        ] {
            assert_eq!(proposed(typed), None, "{typed}");
        }
        assert_eq!(closest_containing("abc", &["a long name"]), None);
    }
}
