//! A system's *contract*: the faults that it claims to survive, and the number of nodes that it can
//! serve without. A manifest states it in the table `[contract]`, which this file parses. Faults
//! are only names here, and the code that uses a contract checks that they exist.
//!
//! The table `stands` limits the number of nodes that a fault may hit at the same time. A fault
//! that no entry covers has no limit. A limit has one of two forms:
//!
//! | line | nodes that count against the limit |
//! |---|---|
//! | `kill = "one"` | also those that are paused or cut off, so no node is killed while another is paused |
//! | `kill.by-itself = "one"` | only those whose process a fault has ended |
//!
//! `Contract::stands` is a public map that has no room for the second form. So such a limit is
//! stored under two keys, `kill` and `kill.by-itself`.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::de::value::MapAccessDeserializer;
use serde::de::{self, Deserialize, Deserializer, MapAccess, Visitor};

use crate::span;
use crate::toml_fields::TextVisitor;

/// The promises of a system. It must survive every fault that is not listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", default)]
pub struct Contract {
    /// The faults that the system survives, each with the number of nodes that it may hit at the
    /// same time: `{ kill = "minority" }`. A fault that is not listed may hit all nodes.
    ///
    /// A limit that counts its fault by itself has a second key, `FAULT.by-itself`;
    /// [`Contract::limits`] reads both.
    #[serde(deserialize_with = "by_fault")]
    pub stands: BTreeMap<String, Extent>,
    /// The number of nodes that may stay down while the others serve; `"none"` by default. Any
    /// other value promises a failover, and adds the scenario `minority-down`.
    pub serves_without: Extent,
    /// The largest error of a clock that the system tolerates: `"250ms"`. By default, there is no
    /// limit.
    #[serde(deserialize_with = "nonzero_span")]
    pub clocks_within: Option<Duration>,
    /// The number of nodes whose files the fault `damage` may corrupt in a run, one after the
    /// other; `"one"` by default. `"minority"` means a fixed minority, and `"all"` suits a system
    /// that repairs each node in time.
    pub damaged_nodes: Option<Extent>,
    /// `true` if a node may lose its whole data folder. The node then repeats its `prepare`
    /// commands, and returns under its old name. The default is `false`.
    pub loses_disks: bool,
}

tribunal_histories::named_enum! {
    /// A number of nodes.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Extent {
        /// No node.
        #[default]
        None = "none",
        /// Any one node.
        One = "one",
        /// Fewer than half of the nodes.
        Minority = "minority",
        /// Every node.
        All = "all",
    }
}

/// The entry of one fault in `stands`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FaultLimit {
    /// The number of nodes.
    pub extent: Extent,
    /// True if only the nodes under this fault count, and not those that other faults have hit.
    pub is_by_itself: bool,
}

const BY_ITSELF: &str = ".by-itself";

const EXTENTS: &str = r#""none", "one", "minority" or "all""#;

impl FaultLimit {
    /// Returns the limit's line in the table `stands`, in TOML.
    pub fn to_line(self, fault: &str) -> String {
        let ending = if self.is_by_itself { BY_ITSELF } else { "" };
        format!("{fault}{ending} = \"{}\"", self.extent)
    }
}

impl From<Extent> for FaultLimit {
    fn from(extent: Extent) -> FaultLimit {
        FaultLimit {
            extent,
            is_by_itself: false,
        }
    }
}

impl Contract {
    /// The listed faults, each with its limit.
    pub fn limits(&self) -> impl Iterator<Item = (&str, FaultLimit)> {
        let faults = self.stands.keys().filter(|it| !it.ends_with(BY_ITSELF));
        faults.filter_map(|fault| Some((fault.as_str(), self.limit(fault)?)))
    }

    /// Returns the limit of a fault, or `None` if it is not listed.
    pub fn limit(&self, fault: &str) -> Option<FaultLimit> {
        Some(FaultLimit {
            extent: *self.stands.get(fault)?,
            is_by_itself: self.stands.contains_key(&format!("{fault}{BY_ITSELF}")),
        })
    }

    /// Lists a fault, or replaces its limit.
    pub fn set_limit(&mut self, fault: &str, limit: FaultLimit) {
        // Programs that read `stands` directly, and were written before `by-itself`, see only the
        // first key. They keep to a stricter contract, which is safe.
        self.stands.insert(fault.to_owned(), limit.extent);

        let second_key = format!("{fault}{BY_ITSELF}");
        if limit.is_by_itself {
            self.stands.insert(second_key, limit.extent);
        } else {
            self.stands.remove(&second_key);
        }
    }

    /// The number of nodes that this fault can hit at the same time.
    pub fn stands(&self, fault: &str) -> Extent {
        self.stands.get(fault).copied().unwrap_or(Extent::All)
    }
}

impl Extent {
    /// Returns the number of nodes that this means in a cluster of `nodes`.
    pub fn of(self, nodes: usize) -> usize {
        match self {
            Extent::None => 0,
            Extent::One => nodes.min(1),
            Extent::Minority => nodes.saturating_sub(1) / 2,
            Extent::All => nodes,
        }
    }
}

impl<'de> Deserialize<'de> for Extent {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TextVisitor(EXTENTS, Extent::named))
    }
}

impl<'de> Deserialize<'de> for FaultLimit {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(serde::Deserialize)]
        #[serde(deny_unknown_fields, rename_all = "kebab-case")]
        struct LimitTable {
            by_itself: Extent,
        }

        struct LimitVisitor;
        impl<'de> Visitor<'de> for LimitVisitor {
            type Value = FaultLimit;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(EXTENTS)
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<FaultLimit, E> {
                let extent = TextVisitor(EXTENTS, Extent::named).visit_str(text);
                extent.map(FaultLimit::from)
            }

            fn visit_map<A: MapAccess<'de>>(self, keys: A) -> Result<FaultLimit, A::Error> {
                let table = LimitTable::deserialize(MapAccessDeserializer::new(keys))?;
                Ok(FaultLimit {
                    extent: table.by_itself,
                    is_by_itself: true,
                })
            }
        }
        deserializer.deserialize_any(LimitVisitor)
    }
}

fn nonzero_span<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    match span::deserialize(deserializer)? {
        Duration::ZERO => Err(de::Error::custom(
            "expected at least 1ms; for clocks that must be exact, use stands = { clock = \"none\" }",
        )),
        span => Ok(Some(span)),
    }
}

/// Reads a table of faults with the number of nodes that each can hit.
fn by_fault<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, Extent>, D::Error> {
    struct ExtentsVisitor;
    impl<'de> Visitor<'de> for ExtentsVisitor {
        type Value = BTreeMap<String, Extent>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(r#"a number of nodes for each fault, as in { kill = "minority" }"#)
        }

        fn visit_map<A: MapAccess<'de>>(self, faults: A) -> Result<Self::Value, A::Error> {
            let limits = BTreeMap::<String, _>::deserialize(MapAccessDeserializer::new(faults))?;
            let mut contract = Contract::default();
            for (fault, limit) in limits {
                // A quoted `"kill.by-itself"` would pass for the second key, and limit nothing.
                if fault.ends_with(BY_ITSELF) {
                    return Err(de::Error::custom(format!(
                        "expected `{fault}` without quotes"
                    )));
                }
                contract.set_limit(&fault, limit);
            }
            Ok(contract.stands)
        }
    }
    deserializer.deserialize_any(ExtentsVisitor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::toml_fields::read;

    #[test]
    fn a_mistake_is_reported_with_the_allowed_values() {
        for (text, expected) in [
            (
                "stands = { kill = 1 }",
                r#"expected "none", "one", "minority" or "all""#,
            ),
            (
                "stands = { kill = \"two\" }",
                r#"expected "none", "one", "minority" or "all""#,
            ),
            (
                "serves-without = true",
                r#"expected "none", "one", "minority" or "all""#,
            ),
            ("stands = \"minority\"", r#"as in { kill = "minority" }"#),
            ("stands.kill.by-itself = 1", r#"expected "none", "one""#),
            ("stands.kill.alone = 'one'", "by-itself"),
            ("stands.'kill.by-itself' = 'one'", "without quotes"),
            ("clocks-within = 250", "a length of time with its unit"),
            ("clocks-within = \"0s\"", "expected at least 1ms"),
        ] {
            let error = read::<Contract>(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
        let right = read::<Contract>("stands = { kill = \"one\" }").unwrap();
        assert_eq!(right.stands("kill"), Extent::One);
    }
}
