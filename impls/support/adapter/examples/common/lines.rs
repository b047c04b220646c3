//! Lines of JSON between Tribunal and a driver or a model.
//!
//! `serde_json` rounds a whole number beyond 64 bits, and refuses NaN and the infinities. Here, such
//! a *wide* number is a `Value::String` with a mark before its digits.
//!
//! This file is the same for every system. You do not need to change it.

use std::fs::File;
use std::io::{self, Write};
use std::sync::{Mutex, PoisonError};

use serde_json::Value;

/// Unicode reserves this character for the internal use of programs.
const NUMBER_MARK: char = '\u{fdd0}';

/// From here on, an `f64` cannot hold every whole number.
const EXACT_FLOAT_LIMIT: f64 = (1u64 << 53) as f64;

/// The stream from which Tribunal reads replies.
pub struct Output(Mutex<File>);

impl Output {
    /// Keeps standard output for the protocol. From here on, `println!` writes to standard error.
    pub fn take() -> io::Result<Output> {
        take_standard_output().map(Mutex::new).map(Output)
    }

    /// Writes one line at once, so that threads do not mix their output.
    pub fn send(&self, reply: &Value) -> io::Result<()> {
        let line = to_json(reply) + "\n";
        let mut file = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        file.write_all(line.as_bytes())
    }
}

#[cfg(unix)]
fn take_standard_output() -> io::Result<File> {
    use std::ffi::c_int;
    use std::os::fd::{AsFd, AsRawFd};

    unsafe extern "C" {
        fn dup2(source: c_int, target: c_int) -> c_int;
    }

    let original = io::stdout().as_fd().try_clone_to_owned()?;
    // SAFETY: both descriptors belong to the standard streams, and stay open.
    if unsafe { dup2(io::stderr().as_raw_fd(), io::stdout().as_raw_fd()) } < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(original.into())
}

#[cfg(windows)]
fn take_standard_output() -> io::Result<File> {
    use std::os::windows::io::{AsHandle, AsRawHandle, RawHandle};

    const STD_OUTPUT_HANDLE: u32 = -11_i32 as u32;

    #[link(name = "kernel32")]
    unsafe extern "system" {
        fn SetStdHandle(stream: u32, handle: RawHandle) -> i32;
    }

    let original = io::stdout().as_handle().try_clone_to_owned()?;
    // SAFETY: the handle belongs to standard error, and stays open.
    if unsafe { SetStdHandle(STD_OUTPUT_HANDLE, io::stderr().as_raw_handle()) } == 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(original.into())
}

/// Like `serde_json::from_slice`, but it rounds no number, and takes NaN and Infinity.
pub fn parse_json(json: impl AsRef<[u8]>) -> io::Result<Value> {
    let json = json.as_ref();
    // A node that was killed sends nothing, which is no unreadable answer.
    if json.trim_ascii().is_empty() && !json.ends_with(b"\n") {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }

    let mut value = serde_json::from_slice(&mark_numbers(json)).map_err(|_| {
        let text = String::from_utf8_lossy(json.trim_ascii());
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("`{text:.100}` is no JSON"),
        )
    })?;
    unmark_floats(&mut value, EXACT_FLOAT_LIMIT);
    Ok(value)
}

/// Hides all numbers but integers of 64 bits from `serde_json`. It can be off by a bit in a fraction.
fn mark_numbers(json: &[u8]) -> Vec<u8> {
    let mut marked = Vec::with_capacity(json.len());
    let mut rest = json;
    while !rest.is_empty() {
        let (token, after) = rest.split_at(token_length(rest));
        match std::str::from_utf8(token) {
            Ok(word) if is_number(word) && !fits_64_bits(word) => {
                marked.extend(format!("\"{NUMBER_MARK}{word}\"").bytes());
            }
            _ => marked.extend(token),
        }
        rest = after;
    }
    marked
}

/// The length of the string, the word or the single character at the start.
fn token_length(json: &[u8]) -> usize {
    if json[0] != b'"' {
        let is_in_word = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
        return json.iter().take_while(is_in_word).count().max(1);
    }

    let mut end = 1;
    while end < json.len() && json[end] != b'"' {
        end += if json[end] == b'\\' { 2 } else { 1 };
    }
    json.len().min(end + 1)
}

fn is_number(word: &str) -> bool {
    let unsigned = word.strip_prefix('-').unwrap_or(word);
    if word == "NaN" || unsigned == "Infinity" {
        return true;
    }
    if !unsigned.starts_with(|first: char| first.is_ascii_digit()) {
        return false;
    }

    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, decimals) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
    let exponent = exponent.strip_prefix(['+', '-']).unwrap_or(exponent);
    let has_leading_zero = whole.len() > 1 && whole.starts_with('0');
    !has_leading_zero && [whole, decimals, exponent].into_iter().all(is_digits)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn fits_64_bits(number: &str) -> bool {
    number.parse::<i64>().is_ok() || number.parse::<u64>().is_ok()
}

/// The digits of a wide number.
fn wide_digits(text: &str) -> Option<&str> {
    text.strip_prefix(NUMBER_MARK)
        .filter(|rest| is_number(rest))
}

/// Whether the value is or contains a wide number.
#[allow(dead_code, reason = "only a model needs it")]
pub fn has_wide_number(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_wide_number),
        Value::Object(fields) => fields.values().any(has_wide_number),
        Value::String(text) => wide_digits(text).is_some(),
        _ => false,
    }
}

/// Turns the marked numbers that have a point or an exponent into floats, if they are below the limit.
pub fn unmark_floats(value: &mut Value, limit: f64) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| unmark_floats(item, limit)),
        Value::Object(fields) => fields
            .values_mut()
            .for_each(|field| unmark_floats(field, limit)),
        Value::String(text) => {
            let digits = wide_digits(text).filter(|digits| digits.contains(['.', 'e', 'E']));
            match digits.map(str::parse::<f64>) {
                Some(Ok(float)) if float.abs() < limit => *value = float.into(),
                _ => {}
            }
        }
        _ => {}
    }
}

/// Like `Value::to_string`, but it writes a wide number as a number.
pub fn to_json(value: &Value) -> String {
    let json = value.to_string();
    if !json.contains(NUMBER_MARK) {
        return json;
    }

    let mut bare = String::new();
    let mut rest = json.as_str();
    while let Some(start) = rest.find('"') {
        let (before, from_quote) = rest.split_at(start);
        let (string, after) = from_quote.split_at(token_length(from_quote.as_bytes()));
        let is_name = after.starts_with(':');
        match wide_digits(string.trim_matches('"')) {
            Some(digits) if !is_name => bare.extend([before, digits]),
            _ => bare.extend([before, string]),
        }
        rest = after;
    }
    bare + rest
}

/// Refuses an answer with a float that is too large to be exact. It could make a wrong answer look
/// right, or a right one wrong.
pub fn check_exact(answer: &Value) -> Result<(), String> {
    match answer {
        Value::Array(items) => items.iter().try_for_each(check_exact),
        Value::Object(fields) => fields.values().try_for_each(check_exact),
        Value::Number(number) if number.is_f64() => match number.as_f64() {
            Some(float) if float.abs() >= EXACT_FLOAT_LIMIT => Err(format!(
                "the float {number} is beyond 2^53, so it may be rounded; use an integer, or `parse_json`"
            )),
            _ => Ok(()),
        },
        _ => Ok(()),
    }
}
