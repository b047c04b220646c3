//! Counts the file calls of a node, and notes when they came. Scenarios use this to find the rare
//! calls at which a crash is worth trying.
//!
//! Calls are grouped by *kind of file*: a pattern such as `wal/*.log`, in which numbers and random
//! ids are masked.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use glob::Pattern;

use crate::vocabulary::FileAction;

/// The maximum number of kinds. It bounds the memory for a node whose files all have different
/// names.
const KINDS_MAX: usize = 500;
/// The maximum number of times for each kind. It bounds the memory in a long run.
const TIMES_MAX: usize = 4_000;

/// The minimum gap between two recorded times. The times only have to show which fault a call
/// followed.
const TIME_PRECISION: Duration = Duration::from_millis(100);

/// The minimum length of a hexadecimal id without digits. A shorter word of the letters a to f may
/// be English, such as `facade`.
const HEX_ID_MIN: usize = 8;

/// The minimum length of a mixed-case id. A shorter word may be a name, such as `myDB`.
const MIXED_ID_MIN: usize = 6;

/// The length of the random part of a name from `mkstemp`, or from the crate `tempfile`.
const TEMPORARY_ID_LENGTH: usize = 6;

/// The calls of one kind on one kind of file. The length of `times` is their count, with each quick
/// burst counted about once in 100 ms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallCount {
    /// The kind of call.
    pub action: FileAction,
    /// A pattern for the files in the node's data folder, such as `wal/*.log`.
    pub files: String,
    /// The times of the calls, without those that closely followed another.
    pub times: Vec<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct CallTally(BTreeMap<(FileAction, String), Vec<Instant>>);

impl CallTally {
    /// Counts a call on the file `name`, which is a path within the data folder.
    pub fn add(&mut self, action: FileAction, name: &Path) {
        let Some(files) = kind_of(name) else {
            return;
        };

        let kind = (action, files);
        if self.0.len() == KINDS_MAX && !self.0.contains_key(&kind) {
            return;
        }
        let times = self.0.entry(kind).or_default();
        let is_close = times.last().is_some_and(|it| it.elapsed() < TIME_PRECISION);
        if !is_close && times.len() < TIMES_MAX {
            times.push(Instant::now());
        }
    }

    pub fn counts(&self) -> Vec<CallCount> {
        let counts = self.0.iter().map(|((action, files), times)| CallCount {
            action: *action,
            files: files.clone(),
            times: times.clone(),
        });
        counts.collect()
    }
}

/// Returns the kind of a file in the data folder. `None` for the folder itself, and for a name that
/// is not valid text.
fn kind_of(name: &Path) -> Option<String> {
    Some(file_pattern(text_of(name)?, TemporaryNames::Masked))
}

/// Returns whether a file is of this kind. Also accepts a kind that spells out a name that only
/// looks temporary, such as `tmpbackup`, as a saved schedule may.
pub(super) fn is_of_kind(name: &Path, kind: &str) -> bool {
    let Some(name) = text_of(name) else {
        return false;
    };
    if file_pattern(name, TemporaryNames::Masked) == kind {
        return true;
    }

    // Check for `tmp` first, since any other name would give the same pattern again. That saves
    // time while the node's intercepted call waits for this answer.
    name.contains("tmp") && file_pattern(name, TemporaryNames::Kept) == kind
}

fn text_of(name: &Path) -> Option<&str> {
    let name = name.to_str().filter(|name| !name.is_empty())?;
    // Linux adds this suffix to a deleted file that is still open.
    Some(name.trim_end_matches(" (deleted)"))
}

/// The treatment of names that look like those of temporary files.
#[derive(Clone, Copy, PartialEq)]
enum TemporaryNames {
    Masked,
    Kept,
}

/// Returns the pattern for a file and all other files whose names differ only in numbers and ids.
fn file_pattern(name: &str, temporary: TemporaryNames) -> String {
    let mut pattern = String::new();
    for part in name.split_inclusive(|letter: char| !letter.is_alphanumeric()) {
        let word = part.trim_end_matches(|letter: char| !letter.is_alphanumeric());
        match fixed_start(word, temporary) {
            Some(start) if start == word => pattern += word,
            Some(start) => pattern.extend([start, "*"]),
            None => {
                // The parts of a UUID are one id.
                if let Some(before) = ["*-", "*_"].iter().find_map(|it| pattern.strip_suffix(it)) {
                    pattern.truncate(before.len());
                }
                pattern.push('*');
            }
        }
        pattern += &Pattern::escape(&part[word.len()..]);
    }
    pattern
}

/// Returns the part of a word that is neither a number nor an id, such as `tmp` for `tmp4711`.
/// `None` if there is no such part.
fn fixed_start(word: &str, temporary: TemporaryNames) -> Option<&str> {
    let has_digit = word.bytes().any(|byte| byte.is_ascii_digit());
    let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_hex_id = is_hex && (has_digit || word.len() >= HEX_ID_MIN);
    let is_temporary_id = temporary == TemporaryNames::Masked && is_temporary_name(word);
    if is_hex_id || has_random_case(word) || is_temporary_id {
        return None;
    }

    let start = word.trim_end_matches(|letter: char| letter.is_ascii_digit());
    // A digit in the middle of a word marks the whole word as an id.
    if start.bytes().any(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(start)
}

/// Returns whether a word looks like a random id by its capitals. One in four random ids of eight
/// letters and digits has no digit. About half of its letters are capitals, while a name such as
/// `WiredTiger` has at most a quarter.
fn has_random_case(word: &str) -> bool {
    let capitals = word.bytes().filter(u8::is_ascii_uppercase).count();
    let has_small_letter = word.bytes().any(|byte| byte.is_ascii_lowercase());
    word.len() >= MIXED_ID_MIN && has_small_letter && 4 * capitals > word.len()
}

/// Returns whether a word is `tmp` followed by a random id, as in `tmpoWwmQm`. The small letters of
/// `tmp` hide such an id from `has_random_case`.
fn is_temporary_name(word: &str) -> bool {
    let Some(id) = word.strip_prefix("tmp") else {
        return false;
    };
    id.len() == TEMPORARY_ID_LENGTH && id.bytes().any(|byte| byte.is_ascii_alphabetic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_masks_numbers_and_ids_and_matches_its_file() {
        for (name, expected) in [
            ("snap/0000000000000002-00000000000003e9.snap", "snap/*.snap"),
            ("snap/tmp482910", "snap/tmp*"),
            ("base/5/16384_fsm", "base/*/*_fsm"),
            ("550e8400-e29b-41d4-a716-446655440000/db", "*/db"),
            ("log.1a2b", "log.*"),
            (".tmpX9qZ", ".*"),
            (".tmpoWwmQm", ".*"),
            (".tmpOxXzq7", ".*"),
            ("tmpfile", "tmpfile"),
            ("S-R3F-IIuPYPOJ/msgs", "S-*/msgs"),
            ("WiredTiger.wt/MANIFEST", "WiredTiger.wt/MANIFEST"),
            ("$G/a[b]*/données", "$G/a[[]b[]][*]/données"),
        ] {
            let pattern = file_pattern(name, TemporaryNames::Masked);
            assert_eq!(pattern, expected);
            assert!(Pattern::new(&pattern).unwrap().matches(name), "{name}");
        }
    }

    #[test]
    fn a_kind_may_spell_out_a_name_that_looks_temporary() {
        let kinds = ["*/*.log", "tmpbackup/*.log", "tmpbranch/*.log"];
        let matched = kinds.map(|kind| is_of_kind(Path::new("tmpbackup/7.log"), kind));
        assert_eq!(matched, [true, true, false]);
    }

    #[test]
    fn files_whose_names_all_differ_do_not_fill_the_memory() {
        let letter = |digit: u8| char::from(digit - b'0' + b'p');
        let mut tally = CallTally::default();
        for number in 0..2 * KINDS_MAX {
            let name = String::from_iter(number.to_string().bytes().map(letter));
            tally.add(FileAction::Create, Path::new(&name));
        }
        assert_eq!(tally.counts().len(), KINDS_MAX);
    }
}
