//! The flag `--nodes`: one number, or one for each of some services. A *stack* is the services of a
//! system. The *lasting* ones run all the time, unlike those that run once during the start.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use tribunal_adapter::manifest_schema::NodeCounts;
use tribunal_adapter::stack::{Duty, Stack};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::in_range;

use super::NODES_MAX;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodesArg {
    Count(u8),
    /// Written as `app=3,etcd=5`.
    PerService(NodeCounts),
}

impl NodesArg {
    /// Returns the current numbers of nodes in this stack.
    pub fn of_stack(stack: &Stack) -> NodesArg {
        let counts = stack
            .lasting_services()
            .map(|it| (it.name.clone(), it.count));
        NodesArg::PerService(counts.collect())
    }

    /// Returns the total number of nodes that the flag names.
    pub fn total(&self) -> u64 {
        match self {
            NodesArg::Count(count) => u64::from(*count),
            NodesArg::PerService(counts) => counts.values().copied().map(u64::from).sum(),
        }
    }

    /// Returns the numbers for the services of a stack. A plain number is for the service with
    /// clients.
    pub fn counts_in(&self, stack: &Stack) -> anyhow::Result<NodeCounts> {
        let counts = match self {
            NodesArg::PerService(counts) => counts,
            NodesArg::Count(count) => {
                let mut services = stack
                    .services()
                    .iter()
                    .filter(|it| it.duty == Duty::Clients);
                return match (services.next(), services.next()) {
                    (Some(only), None) => Ok([(only.name.clone(), *count)].into()),
                    _ => refuse!(
                        "--nodes {count}: several services get clients; name each, as in --nodes {}",
                        NodesArg::of_stack(stack)
                    ),
                };
            }
        };

        for name in counts.keys() {
            match stack.service(name) {
                Some(service) if service.duty == Duty::Once => {
                    refuse!("--nodes {self}: {name} runs only once, on one node; leave it out")
                }
                Some(_) => {}
                None => refuse!(
                    "--nodes {self}: there is no service `{name}`; the numbers are now {}",
                    NodesArg::of_stack(stack)
                ),
            }
        }
        Ok(counts.clone())
    }
}

impl FromStr for NodesArg {
    type Err = String;

    fn from_str(text: &str) -> Result<NodesArg, String> {
        let parse_count = in_range(1..=NODES_MAX);
        if !text.contains('=') {
            return parse_count(text).map(NodesArg::Count);
        }

        let mut counts = NodeCounts::new();
        for word in text.split(',').map(str::trim) {
            let Some((service, count)) = word.split_once('=') else {
                return Err(format!("expected SERVICE=N such as app=3, not `{word}`"));
            };
            if counts
                .insert(service.to_owned(), parse_count(count)?)
                .is_some()
            {
                return Err(format!(
                    "expected one number for each service, found {word} too"
                ));
            }
        }
        Ok(NodesArg::PerService(counts))
    }
}

impl fmt::Display for NodesArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodesArg::Count(count) => count.fmt(f),
            NodesArg::PerService(counts) => {
                let words = counts.iter().map(|(name, count)| format!("{name}={count}"));
                f.write_str(&joined(words, ","))
            }
        }
    }
}

impl Serialize for NodesArg {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            NodesArg::Count(count) => serializer.serialize_u8(*count),
            NodesArg::PerService(_) => serializer.collect_str(self),
        }
    }
}

impl<'de> Deserialize<'de> for NodesArg {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<NodesArg, D::Error> {
        deserializer.deserialize_any(NodesVisitor)
    }
}

struct NodesVisitor;

impl de::Visitor<'_> for NodesVisitor {
    type Value = NodesArg;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number of nodes, or a text such as \"app=3\"")
    }

    fn visit_i64<E: de::Error>(self, count: i64) -> Result<NodesArg, E> {
        let parsed = count.to_string().parse();
        parsed.map_err(|why| E::custom(format!("`nodes`: {why}")))
    }

    fn visit_u64<E: de::Error>(self, count: u64) -> Result<NodesArg, E> {
        self.visit_i64(count.try_into().unwrap_or(i64::MAX))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<NodesArg, E> {
        // A file must write a plain number without quotes. Only the form `app=3` is a text.
        if !text.contains('=') {
            return Err(E::invalid_type(de::Unexpected::Str(text), &self));
        }
        text.parse().map_err(E::custom)
    }
}
