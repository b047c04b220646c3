//! Arithmetic on strings that end with a number, such as `job-17` or `1700000000000-3`. `guesses`
//! uses it to make up ids of the right form.

pub(super) fn is_numbered(text: &str) -> bool {
    text.ends_with(is_digit)
}

/// Adds to the last number, and keeps its leading zeros. Returns `None` if there is no number, or
/// it is huge.
pub(super) fn add(text: &str, amount: i64) -> Option<String> {
    let stem = text.trim_end_matches(is_digit);
    let digits = &text[stem.len()..];
    let sum = digits.parse::<i128>().ok()?.checked_add(amount.into())?;

    let width = if digits.starts_with('0') {
        digits.len()
    } else {
        0
    };
    Some(format!("{stem}{sum:0width$}"))
}

/// Returns the string with 0 for each number. Only a number with leading zeros keeps its width.
pub(super) fn smallest_like(text: &str) -> String {
    let zeroed = |piece: &str| match piece.chars().next() {
        Some('0') => "0".repeat(piece.len()),
        Some('1'..='9') => "0".to_owned(),
        _ => piece.to_owned(),
    };
    pieces(text).map(zeroed).collect()
}

/// Returns whether two strings differ only in their numbers.
pub(super) fn have_same_form(one: &str, other: &str) -> bool {
    let form = |text| pieces(text).map(|piece| piece.trim_matches(is_digit));
    form(one).eq(form(other))
}

/// Returns the numbers in a string from left to right. Strings of one form are ordered by them.
pub(super) fn numbers(text: &str) -> Vec<u128> {
    pieces(text).filter_map(|it| it.parse().ok()).collect()
}

/// Splits a string into its numbers and the text between them.
fn pieces(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let is_number = is_digit(rest.chars().next()?);
        let end = rest.find(|it| is_digit(it) != is_number);
        let (piece, after) = rest.split_at(end.unwrap_or(rest.len()));
        rest = after;
        Some(piece)
    })
}

fn is_digit(character: char) -> bool {
    character.is_ascii_digit()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_number_keeps_the_form_of_its_text() {
        assert_eq!(add("1700-9", 1).as_deref(), Some("1700-10"));
        assert_eq!(add("lock-0009", 2).as_deref(), Some("lock-0011"));
        assert_eq!(add("lock", 1), None);
        assert_eq!(smallest_like("1700-3"), "0-0");
        assert_eq!(smallest_like("größe-007"), "größe-000");
    }

    #[test]
    fn texts_of_one_form_are_ordered_by_their_numbers() {
        assert!(have_same_form("1700-9", "0-0"));
        assert!(!have_same_form("c17", "17") && !have_same_form("1-2", "1"));
        assert!(numbers("1700-9") < numbers("1700-10"));
    }
}
