//! The requests whose responses a fault hits.

use std::fmt;
use std::str::FromStr;

/// The maximum length of a pattern. The virtual network searches up to this many bytes again with
/// each packet.
const PATTERN_BYTES_MAX: usize = 1024;

/// Bytes that a request contains. Written as text, with `\xNN` for any byte and `\\` for a backslash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BytePattern(Vec<u8>);

as_typed!(BytePattern);

/// The requests whose responses a fault hits; by default, all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestFilter {
    /// The bytes that a request must contain, if given.
    pub to: Option<BytePattern>,
    /// The maximum number of responses to hit, if given.
    pub times: Option<u64>,
}

impl RequestFilter {
    /// Returns whether the filter leaves out any request.
    pub fn is_selective(&self) -> bool {
        self.to.is_some() || self.times.is_some()
    }
}

impl BytePattern {
    /// Returns the bytes of the pattern. There is at least one.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for BytePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|&byte| match byte {
            b'\\' => f.write_str(r"\\"),
            b' '..=b'~' => write!(f, "{}", char::from(byte)),
            _ => write!(f, r"\x{byte:02x}"),
        })
    }
}

impl FromStr for BytePattern {
    type Err = String;

    fn from_str(text: &str) -> Result<BytePattern, String> {
        let Some(bytes) = unescape(text.as_bytes()) else {
            return Err(format!(
                r"expected \xNN or \\ at each backslash, found `{text}`"
            ));
        };
        if !(1..=PATTERN_BYTES_MAX).contains(&bytes.len()) {
            return Err(format!(
                "expected 1 to {PATTERN_BYTES_MAX} bytes of a request, found {}",
                bytes.len()
            ));
        }
        Ok(BytePattern(bytes))
    }
}

fn unescape(mut text: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        let (byte, length) = match *text {
            [] => return Some(bytes),
            [b'\\', b'\\', ..] => (b'\\', 2),
            [b'\\', b'x', high, low, ..] => (hex_digit(high)? << 4 | hex_digit(low)?, 4),
            [b'\\', ..] => return None,
            [byte, ..] => (byte, 1),
        };
        bytes.push(byte);
        text = &text[length..];
    }
}

fn hex_digit(byte: u8) -> Option<u8> {
    char::from(byte).to_digit(16).map(|digit| digit as u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_is_read_as_it_is_written() {
        let all = BytePattern((0..=u8::MAX).collect());
        assert_eq!(all.to_string().parse(), Ok(all));

        for wrong in ["", r"a\", r"\x4", r"\xg0", r"\n"] {
            assert!(wrong.parse::<BytePattern>().is_err(), "{wrong}");
        }
    }
}
