//! Finds an unclosed bracket or quote. A parser only reports the place where the text no longer
//! makes sense, which can be a line later or at the end.

/// The first unclosed bracket or quote in a TOML file, with its byte position.
pub fn find_unclosed(text: &str) -> Option<(usize, char)> {
    let bytes = text.as_bytes();
    let mut open: Vec<(usize, char)> = Vec::new();
    let mut at = 0;
    while let Some(&byte) = bytes.get(at) {
        let rest = &bytes[at..];
        at += match byte {
            b'#' => {
                let end = rest.iter().position(|&byte| byte == b'\n');
                end.unwrap_or(rest.len())
            }
            b'"' | b'\'' => match string_length(rest) {
                Some(length) => length,
                None => return Some((at, byte.into())),
            },
            b'[' | b'{' => {
                open.push((at, byte.into()));
                1
            }
            b']' | b'}' => {
                // A closing bracket that was never opened is left for the parser to report.
                let (place, by) = open.pop()?;
                if closer_of(by) != char::from(byte) {
                    return Some((place, by));
                }
                1
            }
            _ => 1,
        };
    }
    open.pop()
}

/// The character that closes this bracket or quote.
pub fn closer_of(opened: char) -> char {
    match opened {
        '[' => ']',
        '{' => '}',
        quote => quote,
    }
}

/// The length of the string at the start of `text`, or `None` if it is not closed.
fn string_length(text: &[u8]) -> Option<usize> {
    let quote = text[0];
    let is_long = text.starts_with(&[quote; 3]);
    let mut at = if is_long { 3 } else { 1 };
    loop {
        match *text.get(at)? {
            b'\\' if quote == b'"' => at += 2,
            b'\n' if !is_long => return None,
            byte if byte != quote => at += 1,
            _ if !is_long => return Some(at + 1),
            _ => {
                // The string itself may end with one or two quotes.
                let quotes = text[at..].iter().take_while(|&&byte| byte == quote);
                let quotes = quotes.count();
                at += quotes;
                if quotes >= 3 {
                    return Some(at);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::find_unclosed;

    #[test]
    fn an_unclosed_bracket_or_quote_is_found_where_it_was_opened() {
        for (text, found) in [
            ("a = [1, 2\nb = [3]\n", Some((4, '['))),
            ("a = { x = [1] \nb = 3\n", Some((4, '{'))),
            ("a = [{ x = 1 ]\n", Some((5, '{'))),
            ("[table\na = 1\n", Some((0, '['))),
            ("a = \"x]\nb = 1\n", Some((4, '"'))),
            ("a = [1, 2 # ]\n", Some((4, '['))),
            ("a = [\"]\\\"\", ']', \"\"\"\"[\"\" \n\"\"\"\"]\n# [", None),
            ("a = 1 ]\n", None),
        ] {
            assert_eq!(find_unclosed(text), found, "{text}");
        }
    }
}
