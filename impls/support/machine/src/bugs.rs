//! Catalogues of seeded bugs.
//!
//! A seeded bug is a deliberate mistake: a single guarded expression at the rule that it breaks. A
//! state machine's configuration selects it by name.
//!
//! Here, a *host* is a way to run a protocol, and so to find a bug: a model, a simulation or real
//! processes. A *persist* is a write to disk.

/// A seeded bug, as a catalogue entry.
#[derive(Clone, Copy, Debug)]
pub struct Bug {
    /// The name, for `--bug`.
    pub name: &'static str,
    /// The mistake, in one sentence.
    pub about: &'static str,
    /// The place where the mistake was published; or `own: ` and the reason why it is included.
    pub source: &'static str,
    /// The published name of the property that the bug breaks.
    pub property: &'static str,
    /// The hosts that can find the bug: `atomic` and `staged` (models in which persists are instant
    /// or take time), and `run`. A bug that only random simulations find has `simulate`. If there
    /// are none, `about` says why.
    pub hosts: &'static [&'static str],
    /// The arguments with which `check` finds the bug, and reports the correct version as valid.
    pub check_args: &'static [&'static str],
    /// The arguments with which `run` finds the bug for most seeds, and reports the correct version
    /// as valid.
    pub run_args: &'static [&'static str],
}

impl Bug {
    /// Creates a seeded bug that `check` finds without arguments. `with_source` sets the source. To
    /// set other fields, write `Bug { hosts: …, ..Bug::new(…) }`.
    ///
    /// This is for users' protocols. The catalogues of built-in protocols are stricter:
    /// `check_catalogue` demands arguments for each host.
    pub const fn new(name: &'static str, about: &'static str, property: &'static str) -> Bug {
        Bug {
            name,
            about,
            source: "own",
            property,
            hosts: &["staged"],
            check_args: &[],
            run_args: &[],
        }
    }

    /// Sets where the mistake was published.
    pub const fn with_source(self, source: &'static str) -> Bug {
        Bug { source, ..self }
    }
}

/// Hosts: all models.
pub const MODELS: &[&str] = &["atomic", "staged"];
/// Hosts: only a model in which persists take time.
pub const STAGED: &[&str] = &["staged"];
/// Hosts: a model in which persists take time, and real processes.
pub const STAGED_AND_RUN: &[&str] = &["staged", "run"];
/// Hosts: only real processes.
pub const RUN: &[&str] = &["run"];
/// Hosts: the seeds of `simulate`, which a plain `check` runs too.
pub const SEEDS: &[&str] = &["simulate"];
/// Hosts: both models, and real processes.
pub const EVERYWHERE: &[&str] = &["atomic", "staged", "run"];

/// Arguments for runs that kill all nodes while their disks are slow.
pub const ALL_KILLED: &str = "\
    --nodes 3 --time 12s --faults kill --targets kill:all --fault-interval 1s --fault-lasts 200ms \
    --disk-delay 30ms --concurrency 20";
/// Arguments for runs that cut off leaders from all other nodes.
pub const LEADER_CUT_OFF: &str = "\
    --time 12s --faults partition --shapes isolate-leader --fault-interval 2s --fault-lasts 1s \
    --concurrency 20";
/// Arguments for runs that pause leaders, with clients that retry.
pub const LEADER_PAUSED: &str = "\
    --time 12s --faults pause --targets pause:leader --fault-interval 1500ms --fault-lasts 900ms \
    --disk-delay 20ms --rate 2000 --concurrency 30 --keys 12 --ops-per-key 1000 --retry";
/// Like `LEADER_PAUSED`, with compacted logs.
pub const LEADER_PAUSED_LOGS_COMPACTED: &str = "\
    --time 12s --faults pause,compact --targets pause:leader,compact:all --fault-interval 1500ms \
    --fault-lasts 900ms --disk-delay 20ms --rate 2000 --concurrency 30 --keys 12 \
    --ops-per-key 1000 --retry --compact-after 20";

/// Declares the catalogues of a protocol, and the enum `Wrong`, with a variant for each rule that a
/// seeded bug breaks.
///
/// A row has the variant of its rule, its name, and fields of [`Bug`], as in `VoteTwice =
/// "vote-twice" { about: "…", check_args: "--nodes 3", }`. Write arguments as on the command line.
/// A mistake that is only described has no variant. A missing field is empty. With
/// `"vote-twice" of OTHER { … }`, it is copied from the row with that name in the catalogue
/// `OTHER`. Without `hosts`, all hosts that have arguments can find the bug.
#[macro_export]
macro_rules! wrong_versions {
    ($(
        $(#[$about:meta])*
        pub const $catalogue:ident = [$(
            $($rule:ident =)? $name:literal $(of $other:ident)? {
                $($field:ident: $value:expr,)*
            }
        )*];
    )*) => {
        $(
            $(#[$about])*
            pub const $catalogue: &[$crate::bugs::Bug] = &[$(
                $crate::bugs::with_usual_hosts($crate::bugs::Bug {
                    $($field: $crate::bugs::value!($field $value),)*
                    ..$crate::bugs::base($name, &[$($other)?])
                })
            ),*];
        )*

        /// A rule that a seeded bug breaks.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[expect(missing_docs, reason = "the catalogue says what each one is")]
        pub enum Wrong {
            $($($($rule,)?)*)*
        }

        impl Wrong {
            /// The rule that belongs to a name in the catalogue.
            pub fn named(name: &str) -> Option<Wrong> {
                match name {
                    $($($($name => Some(Wrong::$rule),)?)*)*
                    _ => None,
                }
            }
        }
    };
}
pub use crate::wrong_versions;

/// Converts a field of a row to the type that it has in [`Bug`].
#[doc(hidden)]
#[macro_export]
macro_rules! value {
    (check_args $text:expr) => {
        $crate::bugs::words!($text)
    };
    (run_args $text:expr) => {
        $crate::bugs::words!($text)
    };
    ($field:ident $value:expr) => {
        $value
    };
}
#[doc(hidden)]
pub use crate::value;

/// Splits a text into words at compile time.
#[doc(hidden)]
#[macro_export]
macro_rules! words {
    ($text:expr) => {{
        const WORDS: [&str; $crate::bugs::count($text)] = $crate::bugs::split($text);
        &WORDS
    }};
}
#[doc(hidden)]
pub use crate::words;

/// The number of words in a text.
pub const fn count(mut text: &str) -> usize {
    let mut count = 0;
    while let Some((_, rest)) = first_word(text) {
        text = rest;
        count += 1;
    }
    count
}

/// The `N` words of a text.
pub const fn split<const N: usize>(mut text: &str) -> [&str; N] {
    let mut words = [""; N];
    let mut index = 0;
    while let Some((word, rest)) = first_word(text) {
        text = rest;
        words[index] = word;
        index += 1;
    }
    words
}

/// Returns the first word, and the rest of the text. A word in single quotes can contain spaces.
const fn first_word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_ascii_start();
    let (text, end) = match text.as_bytes() {
        [] => return None,
        [b'\'', ..] => (text.split_at(1).1, b'\''),
        _ => (text, b' '),
    };
    let mut length = 0;
    while length < text.len() && text.as_bytes()[length] != end {
        length += 1;
    }
    let (word, rest) = text.split_at(length);
    match end {
        // Skip the closing quote.
        b'\'' => Some((word, rest.split_at(1).1)),
        _ => Some((word, rest)),
    }
}

/// Returns the default fields of a row: those of the row with the same name in the other catalogue,
/// if one is given.
pub const fn base(name: &'static str, other: &[&[Bug]]) -> Bug {
    let [bugs] = other else {
        return Bug {
            source: "",
            hosts: &[],
            ..Bug::new(name, "", "")
        };
    };
    let mut index = 0;
    while !str_eq(bugs[index].name, name) {
        index += 1;
    }
    bugs[index]
}

/// Derives the hosts of a row from its arguments, unless it names some.
#[doc(hidden)]
pub const fn with_usual_hosts(bug: Bug) -> Bug {
    let hosts = match (bug.hosts, bug.check_args, bug.run_args) {
        ([], [_, ..], []) => MODELS,
        ([], [], [_, ..]) => RUN,
        ([], [_, ..], [_, ..]) => EVERYWHERE,
        _ => bug.hosts,
    };
    Bug { hosts, ..bug }
}

/// Compares two texts. A `const fn` cannot do that with `==`.
const fn str_eq(one: &str, other: &str) -> bool {
    let (one, other) = (one.as_bytes(), other.as_bytes());
    let mut index = 0;
    while index < one.len() && index < other.len() && one[index] == other[index] {
        index += 1;
    }
    index == one.len() && index == other.len()
}

/// Checks a catalogue, for tests. Panics unless it is sorted by name, describes each seeded bug and
/// how to find it, and has a rule with the same name for each bug that can be found.
pub fn check_catalogue<W: std::fmt::Debug>(bugs: &[Bug], named: fn(&str) -> Option<W>) {
    assert!(bugs.is_sorted_by(|a, b| a.name < b.name));
    for bug in bugs {
        let name = bug.name;
        match named(name) {
            Some(rule) => assert_eq!(format!("{rule:?}").to_lowercase(), name.replace('-', "")),
            None => assert!(bug.hosts.is_empty(), "{name}"),
        }
        let texts = [bug.about, bug.source, bug.property];
        assert!(!texts.contains(&""), "{name}");
        let known = |host: &&str| EVERYWHERE.contains(host) || SEEDS.contains(host);
        assert!(bug.hosts.iter().all(known), "{name}");
        // A bug that no host can find must say why, and each host needs its arguments.
        let why_not = bug.about.contains("; not shown: ");
        assert_eq!(bug.hosts.is_empty(), why_not, "{name}");
        let is_run = bug.hosts.contains(&"run");
        assert_eq!(is_run, !bug.run_args.is_empty(), "{name}");
        let is_checked = bug.hosts.iter().any(|host| MODELS.contains(host));
        assert_eq!(is_checked, !bug.check_args.is_empty(), "{name}");
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_line_is_split_as_a_shell_does() {
        let words: &[&str] = words!("--prefix elected  --property 'Log Matching' --reads 1");
        let expected = [
            "--prefix",
            "elected",
            "--property",
            "Log Matching",
            "--reads",
            "1",
        ];
        assert_eq!(words, expected);
        let none: &[&str] = words!(" ");
        assert!(none.is_empty());
    }
}
