//! Reads and validates the file of a suite, which lists entries, each with a command line.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Deserializer};
use tribunal_adapter::toml_fields::TomlError;
use tribunal_terminal::exit::{Conclusion, first_lines, usage};
use tribunal_terminal::units::Time;

use super::variants::{RawEntry, raw_entries};
use crate::commands::child;

/// The commands that print a verdict as JSON.
const COMMANDS: [&str; 7] = [
    "run", "check", "simulate", "crashes", "verify", "replay", "findings",
];

/// One `[[entry]]`, with one of its variants applied.
///
/// # Keys that are read by hand
///
/// - `with`: A table `[[entry.with]]` for each variant of this entry.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table")]
pub struct SuiteEntry {
    /// A name that no other entry of the file has. Required.
    pub name: String,
    /// The words after `tribunal`: `["run", "raft"]`. The first is `run`, `check`, `simulate`,
    /// `crashes`, `verify`, `replay` or `findings`. Leave out `--format`. Required.
    #[serde(deserialize_with = "parse_words")]
    pub command: Vec<String>,
    /// The expected verdict: `"valid"`, `"invalid"` or `"unknown"`. The default is `"valid"`.
    #[serde(default = "valid")]
    pub expected: Conclusion,
    /// The seeds with which `run` or `crashes` is repeated: `"7"`, or a range of up to 10,000 with
    /// both ends included, such as `"1..5"`. Without this key or `--seed`, the command runs once
    /// with a random seed.
    pub seeds: Option<SeedRange>,
    /// The number of seeds that must have the expected verdict; all by default.
    pub at_least: Option<usize>,
    /// `true` runs all seeds, to measure how often a bug is found. By default, an entry ends as
    /// soon as its result is certain.
    #[serde(default)]
    pub every_seed: bool,
    /// The time limit of each execution of the command; `"10m"` by default.
    #[serde(default = "ten_minutes")]
    pub timeout: Time,
    /// Words by which `--tag` selects the entry: `["bugs"]`.
    #[serde(default)]
    pub tags: Vec<String>,
    /// The number of times that a command is repeated while its verdict is unknown; 0 by default.
    #[serde(default)]
    pub retries: u8,
    /// The file that has the entry.
    #[serde(skip)]
    pub suite: PathBuf,
}

/// Parses the words of a command. The error for a single string shows the correct form.
pub fn parse_words<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let words = Vec::deserialize(deserializer);
    words.map_err(|_| serde::de::Error::custom("expected a list: [\"run\", \"raft\"]"))
}

fn valid() -> Conclusion {
    Conclusion::Valid
}

fn ten_minutes() -> Time {
    Time(std::time::Duration::from_secs(600))
}

/// An inclusive range of seeds, written as `1..10`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeedRange(pub Vec<u64>);

/// The maximum number of seeds of an entry. For more, use `simulate`, which runs its own seeds.
const SEEDS_MAX: u64 = 10_000;

impl<'de> Deserialize<'de> for SeedRange {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let (first, last) = text.split_once("..").unwrap_or((&text, &text));
        let both = first.trim().parse().ok().zip(last.trim().parse().ok());
        let both = both.filter(|(first, last)| first <= last && last - first < SEEDS_MAX);
        let seeds = both.map(|(first, last): (u64, u64)| SeedRange((first..=last).collect()));
        seeds.ok_or_else(|| {
            serde::de::Error::custom(format!("expected seeds such as \"1..10\", not {text:?}"))
        })
    }
}

/// A function that returns the reason why a command line would be refused, if it would be.
pub type Validator = fn(&[String]) -> Option<String>;

/// Reads a suite. Errors are one line with the position in the file.
pub fn read(path: &Path, validate: Validator) -> anyhow::Result<Vec<SuiteEntry>> {
    let shown = path.display();
    let text = fs::read_to_string(path).map_err(|error| usage(format!("{shown}: {error}")))?;
    let refused = |mistake: TomlError| usage(mistake.in_file(path, &text));
    let written = raw_entries(&text).map_err(refused)?;
    if written.is_empty() {
        refuse!("{shown}: expected at least one [[entry]]");
    }
    let mut names = BTreeSet::new();
    let mut entries = Vec::new();
    for raw in &written {
        let entry = raw.entry().map_err(refused)?;
        let wrong = check_entry(&entry, validate).or_else(|| {
            let is_repeated = !names.insert(entry.name.clone());
            is_repeated.then(|| ("name", "expected a name that no other entry has".to_owned()))
        });
        if let Some(wrong) = wrong {
            let (_field, why) = &wrong;
            return Err(refused(TomlError {
                what: format!("entry `{}`: {why}", entry.name),
                at: error_position(raw, &wrong, validate),
            }));
        }
        let suite = path.to_owned();
        entries.push(SuiteEntry { suite, ..entry });
    }
    Ok(entries)
}

/// Returns the position of an error in the file. A *variant* is a `with` table, which repeats an
/// entry with further flags. An error in the command points at the variant, unless the entry has
/// the same error without it.
fn error_position(raw: &RawEntry<'_>, wrong: &WrongField, validate: Validator) -> Option<usize> {
    let (field, _why) = wrong;
    let plain = raw.without_variant();
    let wrong_in_plain = plain.entry().ok().and_then(|it| check_entry(&it, validate));
    if *field == "command" && wrong_in_plain.as_ref() == Some(wrong) {
        plain.position("command")
    } else {
        raw.position(field)
    }
}

/// The name of a wrong field, and a description of the error.
type WrongField = (&'static str, String);

/// Returns the first wrong field of an entry.
fn check_entry(entry: &SuiteEntry, validate: Validator) -> Option<WrongField> {
    // The words before `--`. Any later words belong to the user's test.
    let words = child::own_words(&entry.command);
    let command = entry.command.first().map_or("", String::as_str);
    if !COMMANDS.contains(&command) {
        let known = COMMANDS.join(", ");
        let why = format!("expected a command, one of {known}, not `{command}`");
        return Some(("command", why));
    }
    if words.iter().any(|word| word.starts_with("--format")) {
        let why = "expected no --format, because the suite reads the results itself";
        return Some(("command", why.to_owned()));
    }
    if let Some(error) = validate(&entry.command) {
        let said = first_lines(&error, 1);
        return Some(("command", said.trim_start_matches("error: ").to_owned()));
    }
    let seeds = entry.seeds.as_ref().map_or(1, |seeds| seeds.0.len());
    let takes_seed = ["run", "crashes"].contains(&command);
    let has_seed = child::has_flag(&entry.command, "--seed", "-s");
    if entry.seeds.is_some() && (!takes_seed || has_seed) {
        let why = "`seeds` is for `run` and `crashes` only, without `--seed`";
        return Some(("seeds", why.to_owned()));
    }
    if entry.every_seed && entry.seeds.is_none() {
        let why = "expected `seeds` next to `every_seed`";
        return Some(("every_seed", why.to_owned()));
    }
    // With `every_seed`, 0 is allowed: the entry then only measures how many seeds find a bug.
    let fewest = usize::from(!entry.every_seed);
    let wrong = |least: &usize| !(fewest..=seeds).contains(least);
    entry.at_least.filter(wrong).map(|_| {
        let range = format!("from {fewest} to the number of seeds, {seeds}");
        ("at_least", format!("expected `at_least` to be {range}"))
    })
}

impl SuiteEntry {
    /// Keeps only the first `most` seeds, and scales `at_least` to the same share.
    pub fn with_seeds(mut self, most: usize) -> SuiteEntry {
        if let Some(SeedRange(seeds)) = self.seeds.as_mut().filter(|seeds| seeds.0.len() > most) {
            let all = seeds.len();
            seeds.truncate(most);
            self.at_least = self.at_least.map(|least| (least * most).div_ceil(all));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_text(text: &str) -> Result<Vec<SuiteEntry>, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("s.toml");
        std::fs::write(&path, text).unwrap();
        let mut read = read(&path, crate::commands::usage_error).map_err(|error| error.to_string());
        // Each call has another folder.
        for entry in read.iter_mut().flatten() {
            assert_eq!(std::mem::take(&mut entry.suite), path);
        }
        read.map_err(|error| error.rsplit('/').next().unwrap_or_default().to_owned())
    }

    #[test]
    fn omitted_fields_have_their_defaults() {
        let text = "[[entry]]\nname = \"a\"\ncommand = [\"check\", \"raft\"]\n";
        let entries = read_text(text).unwrap();
        assert_eq!(
            (entries[0].expected, entries[0].retries),
            (Conclusion::Valid, 0)
        );
    }

    #[test]
    fn the_required_number_of_seeds_shrinks_with_the_range() {
        let text = "[[entry]]\nname = \"a\"\ncommand = [\"run\", \"raft\"]\nseeds = \"1..30\"\n";
        for (least, most, expected) in [(24, 5, Some(4)), (0, 5, Some(0)), (24, 40, Some(24))] {
            let more = format!("every_seed = true\nat_least = {least}\n");
            let entry = read_text(&format!("{text}{more}")).unwrap().remove(0);
            let fewer = entry.with_seeds(most);
            assert_eq!(fewer.seeds.unwrap().0.len(), most.min(30));
            assert_eq!(fewer.at_least, expected);
        }
    }

    #[test]
    fn a_variant_adds_to_its_entry_and_its_other_fields_outrank_those_of_the_entry() {
        let entry = "[[entry]]\nname = \"a\"\ncommand = [\"run\", \"raft\"]\n\
                     expected = \"invalid\"\nseeds = \"1..9\"\ntags = [\"raft\", \"all\"]\n";
        let variants = "[[entry.with]]\nname = \"b\"\nadd = [\"--nodes\", \"3\"]\nseeds = \"1..2\"\n\
                        tags = [\"few\", \"all\"]\n[[entry.with]]\nname = \"c\"\nexpected = \"valid\"\n";
        let written_out = "[[entry]]\nname = \"a: b\"\ncommand = [\"run\", \"raft\", \"--nodes\", \"3\"]\n\
                           expected = \"invalid\"\nseeds = \"1..2\"\ntags = [\"few\", \"all\", \"raft\"]\n\
                           [[entry]]\nname = \"a: c\"\ncommand = [\"run\", \"raft\"]\n\
                           seeds = \"1..9\"\ntags = [\"raft\", \"all\"]\n";
        let expected = read_text(written_out);
        assert_eq!(read_text(&format!("{entry}{variants}")), expected);
        let of_all = variants.replace("[[entry.with]]", "[[with]]");
        assert_eq!(read_text(&format!("{entry}{of_all}")), expected);
    }

    #[test]
    fn a_mistake_is_named_with_its_place() {
        let entry = |rest: &str| format!("[[entry]]\nname = \"a\"\n{rest}\n");
        let variant = |rest: &str| {
            let with = "[[entry.with]]\nname = \"b\"\n";
            entry(&format!("command = [\"run\", \"raft\"]\n{with}{rest}"))
        };
        for (text, expected) in [
            (String::new(), "s.toml: expected at least one [[entry]]"),
            (
                entry("command = [\"flood\"]"),
                "s.toml:3:11: entry `a`: expected a command",
            ),
            (
                entry("command = [\"run\", \"raft\", \"--tme\", \"5s\"]"),
                "s.toml:3:11: entry `a`: unexpected argument",
            ),
            (
                entry("command = [\"check\", \"raft\"]\nseeds = \"1..3\""),
                "s.toml:4:9: entry `a`: `seeds` is for `run` and `crashes` only",
            ),
            (
                entry("command = [\"run\", \"raft\", \"--seed=3\"]\nseeds = \"1..3\""),
                "s.toml:4:9: entry `a`: `seeds` is for `run` and `crashes` only, without `--seed`",
            ),
            (
                entry("command = [\"run\", \"raft\"]\nseeds = \"3..1\""),
                "s.toml:4:9: expected seeds",
            ),
            (
                entry("command = [\"run\", \"raft\"]\nat_least = 2"),
                "s.toml:4:12: entry `a`: expected `at_least` to be from 1 to",
            ),
            (
                entry("command = [\"run\", \"raft\"]\nevery_seed = true"),
                "s.toml:4:14: entry `a`: expected `seeds`",
            ),
            (
                entry("command = \"run raft\""),
                "s.toml:3:11: expected a list: [\"run\", \"raft\"]",
            ),
            (
                entry("command = [\"run\", \"raft\"]").repeat(2),
                "s.toml:5:8: entry `a`: expected a name that no other",
            ),
            (
                entry("command = [\"run\", \"raft\"]\nexpect = 1"),
                "s.toml:4:1: unknown field `expect`",
            ),
            (
                "[entry]\nname = \"a\"".to_owned(),
                "s.toml:1:1: expected tables, each below a line [[entry]]",
            ),
            (
                variant("command = [\"run\"]"),
                "s.toml:6:1: unknown field `command`; known: name, add,",
            ),
            (
                variant("add = [\"--tme\", \"5s\"]"),
                "s.toml:6:7: entry `a: b`: unexpected argument",
            ),
            (
                variant("at_least = 4"),
                "s.toml:6:12: entry `a: b`: expected `at_least` to be from 1 to",
            ),
            (
                variant("[[entry.with]]\nname = \"b\""),
                "s.toml:7:8: entry `a: b`: expected a name that no other",
            ),
            (
                variant("[[entry.with]]\nadd = []"),
                "s.toml:6:1: missing field `name`",
            ),
            (
                variant("").replace("raft", "rift"),
                "s.toml:3:11: entry `a: b`: ",
            ),
        ] {
            let error = read_text(&text).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
