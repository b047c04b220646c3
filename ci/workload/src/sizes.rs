//! Implements `--sizes`: lets clients write large values, which stay small in the history.
//!
//! Workloads write numbers. On its way to the system, a number may become a long text, `"17:kT3…"`,
//! which depends only on the seed, the key and the number. A text that comes back becomes the number
//! again if every byte is right. Otherwise it becomes a short description of the damage, which no
//! client wrote, so that the checker of the workload refutes it.
//!
//! `Padding::enlarge` translates a request, and `Padding::reduce` a response. The functions `in_…`
//! find the stored values in each kind of operation, and leave keys and offsets alone.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use tribunal_checker::offset_log::{POLL, SEND};
use tribunal_checker::total_queue::{DEQUEUE, ENQUEUE};
use tribunal_checker::transactions::TXN;
use tribunal_checker::watches::{STORE, WATCH};
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;

/// The limit on the length of a text, as a power of two: 256 KiB. That is well below the size of
/// about 1 MiB from which etcd, ZooKeeper and NATS refuse a value.
const EXPONENT_MAX: u64 = 18;

/// The number of times that an element's length is halved. Elements are shorter, because every read
/// returns the whole list.
const ELEMENT_SHIFT: u64 = 6;

/// With [`Sizes::Mixed`], one of this many values is a text.
const MIXED_PERIOD: u64 = 4;

/// The number of characters of a wrong text that the history shows.
const CHARACTERS_SHOWN: usize = 24;

const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Sizes {
    /// Only numbers.
    Small,
    /// A quarter of the values are texts of 16 bytes to 256 KiB.
    Mixed,
    /// All values are texts of 1 KiB to 256 KiB.
    Large,
}

impl fmt::Display for Sizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Sizes::Small => "small",
            Sizes::Mixed => "mixed",
            Sizes::Large => "large",
        })
    }
}

/// Translates between the numbers of a workload and the values that the system stores.
pub struct Padding {
    sizes: Sizes,
    seed: u64,
    /// Random letters, twice as many as the longest text has. Each text is a slice of them, and
    /// starts in the first half.
    letters: String,
}

/// A value in an operation that the system stores.
struct Stored<'a> {
    key: i64,
    kind: ValueKind,
    value: &'a mut Value,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueKind {
    /// A value that is read by itself, such as that of a register, or a message.
    Whole,
    /// An element of a list or a set, which gets a shorter text.
    Element,
}

impl Padding {
    /// Creates a padding, or returns `None` if all values stay numbers.
    pub fn new(sizes: Sizes, seed: u64) -> Option<Padding> {
        if sizes == Sizes::Small {
            return None;
        }
        let letters = (0..2 << EXPONENT_MAX).map(letter_at).collect();
        Some(Padding {
            sizes,
            seed,
            letters,
        })
    }

    /// A text of the greatest length that a system gets.
    pub fn longest_text() -> String {
        let letters = (0..(1 << EXPONENT_MAX) - 2).map(letter_at);
        "0:".chars().chain(letters).collect()
    }

    /// Returns the operation as the system gets it, with texts for some of its numbers.
    pub fn enlarge(&self, invocation: &Invocation) -> Invocation {
        let mut sent = invocation.clone();
        for stored in in_request(&invocation.f, &invocation.key, &mut sent.value) {
            if let Value::Int(number) = *stored.value {
                *stored.value = self.stored_form(&stored, number);
            }
        }
        sent
    }

    /// The numbers of an operation that the system gets as texts, each with its text.
    pub fn texts_in(&self, invocation: &Invocation) -> Vec<(i64, String)> {
        let mut value = invocation.value.clone();
        let mut texts = Vec::new();
        for stored in in_request(&invocation.f, &invocation.key, &mut value) {
            if let Value::Int(number) = *stored.value
                && let Value::Text(text) = self.stored_form(&stored, number)
            {
                texts.push((number, text));
            }
        }
        texts
    }

    /// Turns the texts in a response back into numbers, for the history.
    pub fn reduce(&self, invocation: &Invocation, answer: &mut Value) {
        for stored in in_answer(&invocation.f, &invocation.key, answer) {
            *stored.value = self.recorded_form(&stored);
        }
    }

    /// The value that the system stores for a number. It depends only on the seed, the key and the
    /// number.
    fn stored_form(&self, stored: &Stored<'_>, number: i64) -> Value {
        let drawn = mix(mix(mix(self.seed) ^ stored.key as u64) ^ number as u64);
        // The shortest text has 2^4 bytes with mixed sizes, and 2^10 bytes with large sizes.
        let least_exponent = match self.sizes {
            Sizes::Mixed if drawn.is_multiple_of(MIXED_PERIOD) => 4,
            Sizes::Large => 10,
            Sizes::Small | Sizes::Mixed => return Value::Int(number),
        };

        // Derive three more random numbers from `drawn`. Choose the exponent first, so that each
        // order of magnitude is as likely as any other.
        let exponent = within(mix(drawn ^ 1), least_exponent..EXPONENT_MAX);
        let length = within(mix(drawn ^ 2), 1 << exponent..2 << exponent);
        let length = match stored.kind {
            ValueKind::Whole => length,
            ValueKind::Element => length >> ELEMENT_SHIFT,
        };
        let start = within(mix(drawn ^ 3), 0..1 << EXPONENT_MAX);

        let letters = &self.letters[start as usize..(start + length) as usize];
        Value::Text(format!("{number}:{letters}"))
    }

    /// The value that the history records for a stored value: its number if it is intact, and
    /// otherwise a description.
    fn recorded_form(&self, stored: &Stored<'_>) -> Value {
        let (number, found) = match &*stored.value {
            Value::Int(number) => (Some(*number), number.to_string()),
            Value::Text(text) => {
                let number = text
                    .split_once(':')
                    .and_then(|(number, _)| number.parse().ok());
                (number, text.clone())
            }
            other => return other.clone(),
        };

        match number.map(|number| (number, self.stored_form(stored, number))) {
            Some((number, written)) if written == *stored.value => Value::Int(number),
            Some((number, Value::Text(written))) => describe_damage(number, &written, &found),
            _ if found.len() <= CHARACTERS_SHOWN => stored.value.clone(),
            _ => Value::Text(format!(
                "{found:.CHARACTERS_SHOWN$}… ({} bytes)",
                found.len()
            )),
        }
    }
}

fn letter_at(place: u64) -> char {
    LETTERS[(mix(place) % LETTERS.len() as u64) as usize].into()
}

/// Says at which byte a text first differs from the one written, as in `5 cut at 512`.
fn describe_damage(number: i64, written: &str, found: &str) -> Value {
    let pairs = written.bytes().zip(found.bytes());
    let right = pairs
        .take_while(|(written, found)| written == found)
        .count();
    // Keep the description short, because reports would cut a longer text.
    let how = if right == found.len() { "cut" } else { "wrong" };
    Value::Text(format!("{number} {how} at {right}"))
}

/// Returns the values that an operation writes or compares.
fn in_request<'a>(f: &str, key: &Value, value: &'a mut Value) -> Vec<Stored<'a>> {
    match (f, value) {
        (TXN, value) => in_transaction(value),
        ("cas", Value::List(pair)) => of_key(key, ValueKind::Whole, pair),
        ("add", element) => of_key(key, ValueKind::Element, [element]),
        ("write" | ENQUEUE | SEND | STORE, value) => of_key(key, ValueKind::Whole, [value]),
        _ => Vec::new(),
    }
}

/// Returns the stored values in a response.
fn in_answer<'a>(f: &str, key: &Value, answer: &'a mut Value) -> Vec<Stored<'a>> {
    match (f, answer) {
        (TXN, answer) => in_transaction(answer),
        ("read" | DEQUEUE, answer) => in_read(key, answer),
        (POLL | WATCH, Value::List(pairs)) => {
            let messages = pairs.iter_mut().filter_map(|pair| match pair {
                Value::List(offset_and_message) => offset_and_message.get_mut(1),
                _ => None,
            });
            of_key(key, ValueKind::Whole, messages)
        }
        _ => Vec::new(),
    }
}

fn in_read<'a>(key: &Value, answer: &'a mut Value) -> Vec<Stored<'a>> {
    match answer {
        Value::List(elements) => of_key(key, ValueKind::Element, elements),
        value => of_key(key, ValueKind::Whole, [value]),
    }
}

/// Returns the values in a list of micro-operations, such as `[["append", 1, 5], ["r", 1, [5]]]`.
fn in_transaction(steps: &mut Value) -> Vec<Stored<'_>> {
    let Value::List(steps) = steps else {
        return Vec::new();
    };
    let mut all = Vec::new();
    for step in steps {
        if let Value::List(parts) = step
            && let [Value::Text(f), key, value] = &mut parts[..]
        {
            all.extend(match f.as_str() {
                "r" => in_read(key, value),
                "append" => of_key(key, ValueKind::Element, [value]),
                _ => of_key(key, ValueKind::Whole, [value]),
            });
        }
    }
    all
}

fn of_key<'a>(
    key: &Value,
    kind: ValueKind,
    values: impl IntoIterator<Item = &'a mut Value>,
) -> Vec<Stored<'a>> {
    // A key that is not a number can only come from a driver's mistake, which the checker reports.
    let key = if let Value::Int(key) = key { *key } else { 0 };
    let stored = |value| Stored { key, kind, value };
    values.into_iter().map(stored).collect()
}

/// Maps a random number into a range.
fn within(drawn: u64, range: Range<u64>) -> u64 {
    range.start + drawn % (range.end - range.start)
}

/// SplitMix64 (Steele, Lea and Flood, 2014). This function must never change. `tribunal crashes`
/// saves the data files on which it found a violation, and a later replay must recognise the texts
/// in them.
fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{op, read};

    fn value(json: serde_json::Value) -> Value {
        serde_json::from_value(json).unwrap()
    }

    fn written(padding: &Padding, key: i64, number: i64) -> Value {
        padding.enlarge(&op("write", key, number.into())).value
    }

    fn reduced(padding: &Padding, invocation: &Invocation, mut answer: Value) -> Value {
        padding.reduce(invocation, &mut answer);
        answer
    }

    #[test]
    fn mixed_values_range_from_numbers_to_hundreds_of_kilobytes() {
        let padding = Padding::new(Sizes::Mixed, 7).unwrap();
        let lengths = (0..1000).map(|number| match written(&padding, 3, number) {
            Value::Text(text) => text.len(),
            _ => 0,
        });
        let lengths: Vec<usize> = lengths.collect();
        let count = |range: Range<usize>| lengths.iter().filter(|it| range.contains(it)).count();

        assert!((700..800).contains(&count(0..1)));
        assert!(count(16..100) > 20 && count(100_000..263_000) > 10);
        assert_eq!(count(263_000..usize::MAX), 0);
    }

    #[test]
    fn an_intact_large_value_is_reduced_to_its_number() {
        let padding = Padding::new(Sizes::Large, 7).unwrap();
        let sent = |f, number: i64| padding.enlarge(&op(f, 3, number.into())).value;
        let answers = [
            ("read", sent("write", 5), json!(5)),
            ("read", Value::Null, json!(null)),
            ("read", Value::List(vec![sent("add", 5)]), json!([5])),
            (DEQUEUE, sent(ENQUEUE, 5), json!(5)),
            (POLL, value(json!([[9, sent(SEND, 5)]])), json!([[9, 5]])),
            (SEND, 9.into(), json!(9)),
            (
                WATCH,
                value(json!([[8, null], [9, sent(STORE, 5)]])),
                json!([[8, null], [9, 5]]),
            ),
        ];
        for (f, answer, expected) in answers {
            let asked = op(f, 3, Value::Null);
            assert_eq!(reduced(&padding, &asked, answer), value(expected), "{f}");
        }

        let cas = padding.enlarge(&op("cas", 3, value(json!([null, 5]))));
        assert_eq!(cas.value, Value::List(vec![Value::Null, sent("write", 5)]));

        let steps = json!([["append", 1, 5], ["w", 2, 6], ["r", 1, [5]], ["r", 2, 6]]);
        let txn = op(TXN, Value::Null, value(steps));
        let answer = padding.enlarge(&txn).value;
        assert!(answer.to_string().len() > 2000);
        assert_eq!(reduced(&padding, &txn, answer), txn.value);
    }

    #[test]
    fn damage_is_described_in_a_few_words() {
        let padding = Padding::new(Sizes::Large, 7).unwrap();
        let Value::Text(text) = written(&padding, 3, 5) else {
            panic!("a large value is a text");
        };
        let seen = |answer: Value| reduced(&padding, &read(3), answer).to_string();
        let flipped = format!("{}!{}", &text[..700], &text[701..]);

        // The length is part of the disks that `crashes` keeps.
        assert_eq!(text.len(), 52924);
        assert_eq!(seen(text[..512].into()), "\"5 cut at 512\"");
        assert_eq!(seen((*flipped).into()), "\"5 wrong at 700\"");
        assert_eq!(seen(5.into()), "\"5 cut at 1\"");
        assert!(seen(written(&padding, 4, 5)).starts_with("\"5 wrong at 2"));
        assert_eq!(
            seen((*"é".repeat(900)).into()),
            format!("\"{}… (1800 bytes)\"", "é".repeat(24))
        );
    }
}
