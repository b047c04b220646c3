//! The words for nodes, faults and their options. They are the same in flags, campaign files,
//! schedules, histories and reports.

use tribunal_adapter::did_you_mean::did_you_mean;
pub use tribunal_adapter::node_names::{node_name, parse_node};

/// The number of a node: 1 is `n1`.
pub type Node = u8;

/// The start or the end of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Edge {
    /// The fault is about to be installed, or is skipped.
    Begin,
    /// The fault is over.
    End,
}

/// An unknown word.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {what}, one of {}; found {found:?}{}", known.join(", "), format_hint(nearest))]
pub struct UnknownWord {
    /// The expected kind of word, such as `a fault` or `a shape`.
    pub what: &'static str,
    /// The word that was found.
    pub found: String,
    /// All known words.
    pub known: Vec<&'static str>,
    /// The known word that was probably meant.
    pub nearest: Option<&'static str>,
}

impl UnknownWord {
    pub(crate) fn new(what: &'static str, found: &str, known: Vec<&'static str>) -> UnknownWord {
        let nearest = did_you_mean(found, &known);
        let found = found.to_owned();
        UnknownWord {
            what,
            found,
            known,
            nearest,
        }
    }
}

fn format_hint(nearest: &Option<&'static str>) -> String {
    nearest.map_or_else(String::new, |word| format!(" (did you mean {word}?)"))
}

/// Serialises types as a user would type them: as text, through `Display` and `FromStr`.
#[macro_export]
macro_rules! as_typed {
    ($($name:ident),+) => { $(
        impl ::serde::Serialize for $name {
            fn serialize<S: ::serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> ::serde::Deserialize<'de> for $name {
            fn deserialize<D: ::serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <String as ::serde::Deserialize>::deserialize(deserializer)?;
                text.parse().map_err(::serde::de::Error::custom)
            }
        }
    )+ };
}

/// Declares an enum with one word per variant. After `and` comes a variant for words that are only
/// known at run time (`found_out`). The constants after `with` are built-in values of that variant
/// (`later`). For example, `FaultKind` ends in `and Own(OwnFault) with [HELD_LINKS]`.
macro_rules! words {
    (
        $(#[$about:meta])* $name:ident, $what:literal, { $($(#[$doc:meta])* $variant:ident = $word:literal,)+ }
        $(and $(#[$found_doc:meta])* $found_out:ident($inner:ident) with [$($later:ident),*])?
    ) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[$doc])* $variant,)+ $($(#[$found_doc])* $found_out($inner),)? }

        impl $name {
            /// All built-in words, in the order of lists.
            pub const ALL: &'static [$name] = &[$($name::$variant,)+ $($($name::$later,)*)?];

            /// Returns the word as users write it.
            pub const fn name(self) -> &'static str {
                match self { $($name::$variant => $word,)+ $($name::$found_out(word) => word.name(),)? }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.pad(self.name())
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::vocabulary::UnknownWord;
            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let found = Self::ALL.iter().copied().find(|word| word.name() == text);
                // A manifest's word wins, so that a newer built-in word cannot change its meaning.
                $(let found = $inner::find(text).map($name::$found_out).or(found);)?
                found.ok_or_else(|| {
                    let known: Vec<&'static str> = Self::ALL.iter().map(|word| word.name()).collect();
                    $(let known = [known, $inner::names()].concat();)?
                    $crate::vocabulary::UnknownWord::new($what, text, known)
                })
            }
        }

        $crate::as_typed!($name);
    };
}

pub(crate) use words;

// These modules come after the macro above, because they use it.
mod clock;
mod crash;
mod disk;
mod moment;
mod own_fault;
mod requests;
mod service_edge;
mod strength;
mod targets;

pub use self::clock::ClockChange;
pub use self::crash::{Carrier, CrashAfter, CrashChoice, CrashOutput, CrashPlace};
pub use self::disk::{Damage, DiskCall, DiskError};
pub use self::moment::{FILE_KIND_PREFIX, FileAction, LogPattern};
pub use self::own_fault::OwnFault;
pub use self::requests::{BytePattern, RequestFilter};
pub use self::service_edge::ServiceEdge;
pub use self::strength::Strength;
pub use self::targets::{Cut, Role, Shape, Target};
pub use crate::faults::FaultKind;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_names_are_read_as_they_are_written() {
        for node in 1..=Node::MAX {
            assert_eq!(parse_node(&node_name(node)), Some(node));
        }
        for wrong in ["", "n", "n0", "n01", "n256", "n-1", "n+1", "3", "m3"] {
            assert_eq!(parse_node(wrong), None, "{wrong}");
        }
    }
}
