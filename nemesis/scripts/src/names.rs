//! The step that gives a name to some nodes, such as `old = leader`. Later steps of the round use
//! the name. A node is *away* if it is down, paused or cut off.

mod round_names;

use std::fmt;
use std::num::NonZero;

use tribunal_adapter::template::NODE_PLACEHOLDERS;

pub(crate) use self::round_names::RoundNames;
use crate::fault_order::{parse_nodes, parse_targets};
use crate::step::write_option;

/// The error for a malformed naming. It lists only the most common choices.
const EXPECTED: &str = "expected `leader`, `follower`, `leader or any`, `any`, `any 2`, `all` or nodes after `=`, \
                        and then at most `of SERVICE` and `except a,b`";

/// A step that names nodes, such as `stale = any 2 of db except old`.
#[derive(Clone, Debug, PartialEq)]
pub struct Naming {
    pub name: String,
    pub choice: NodeChoice,
    /// True if any node will do when none has the role at this moment.
    pub or_any: bool,
    /// The list after `of`, to choose from: names, nodes and services, with commas.
    pub among: Option<String>,
    /// The list after `except`, in the same form.
    pub except: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeChoice {
    /// The leader among the nodes that are not away. A node that is cut off may still claim to
    /// lead.
    Leader,
    /// This number of nodes that are not away, and different ones in the next round. Nodes without
    /// a name come first.
    Any(usize),
    /// One node that is not away and does not lead.
    Follower,
    /// All nodes that are not away and do not lead.
    Followers,
    All,
    /// Exactly the nodes in `among`, as in `old = n1`.
    Listed,
}

impl NodeChoice {
    fn of_word(word: &str) -> Option<NodeChoice> {
        match word {
            "leader" => Some(NodeChoice::Leader),
            "follower" => Some(NodeChoice::Follower),
            "followers" => Some(NodeChoice::Followers),
            "any" => Some(NodeChoice::Any(1)),
            _ => None,
        }
    }

    pub(crate) fn needs_leader(self) -> bool {
        matches!(
            self,
            NodeChoice::Leader | NodeChoice::Follower | NodeChoice::Followers
        )
    }
}

impl Naming {
    pub(crate) fn parse(name: &str, words: &[&str]) -> Result<Naming, String> {
        let is_plain = |letter: char| letter.is_alphanumeric() || "-_".contains(letter);
        if !name.starts_with(char::is_alphabetic) || !name.chars().all(is_plain) {
            return Err(format!("expected a name such as `old`, not `{name}`"));
        }
        if is_taken(name) {
            return Err(format!(
                "`{name}` is already a role, a node or a service; choose another name"
            ));
        }

        let (words, except) = split_clause(words, "except");
        let (words, mut among) = split_clause(words, "of");
        let choice = match words {
            ["leader", "or", "any"] => NodeChoice::Leader,
            ["follower", "or", "any"] => NodeChoice::Follower,
            [word] if let Some(choice) = NodeChoice::of_word(word) => choice,
            ["all"] => NodeChoice::All,
            ["any", count] => NodeChoice::Any(count.parse().map(NonZero::get).or(Err(EXPECTED))?),
            [nodes] if among.is_none() => {
                among = Some(nodes.to_string());
                NodeChoice::Listed
            }
            _ => return Err(EXPECTED.to_owned()),
        };
        Ok(Naming {
            name: name.to_owned(),
            choice,
            or_any: words.ends_with(&["or", "any"]),
            among,
            except,
        })
    }

    /// Returns the naming of the leader for which `await leader` waits.
    pub(crate) fn leader_among(nodes: Option<&str>) -> Naming {
        Naming {
            name: String::new(),
            choice: NodeChoice::Leader,
            or_any: false,
            among: nodes.map(str::to_owned),
            except: None,
        }
    }

    /// Returns the naming that a word such as `leader` or `db.follower` implies, unless a service
    /// has that name.
    pub(crate) fn of_role(word: &str) -> Option<Naming> {
        if parse_nodes(word).is_ok() {
            return None;
        }
        let (among, role) = word.split_once('.').unzip();
        Some(Naming {
            name: word.to_owned(),
            choice: NodeChoice::of_word(role.unwrap_or(word))?,
            or_any: false,
            among: among.map(str::to_owned),
            except: None,
        })
    }
}

impl fmt::Display for Naming {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = ", self.name)?;
        match self.choice {
            NodeChoice::Leader => f.write_str("leader"),
            NodeChoice::Any(1) => f.write_str("any"),
            NodeChoice::Any(count) => write!(f, "any {count}"),
            NodeChoice::All => f.write_str("all"),
            NodeChoice::Follower => f.write_str("follower"),
            NodeChoice::Followers => f.write_str("followers"),
            NodeChoice::Listed => f.write_str(self.among.as_deref().unwrap_or_default()),
        }?;
        if self.or_any {
            f.write_str(" or any")?;
        }
        if self.choice != NodeChoice::Listed {
            write_option(f, "of", &self.among)?;
        }
        write_option(f, "except", &self.except)
    }
}

/// Splits a final `keyword value` off the words.
fn split_clause<'a>(words: &'a [&'a str], keyword: &str) -> (&'a [&'a str], Option<String>) {
    match words {
        [rest @ .., word, value] if *word == keyword => (rest, Some(value.to_string())),
        all => (all, None),
    }
}

/// Returns whether a word is already a target, without any step that names it.
pub(crate) fn is_taken(word: &str) -> bool {
    parse_targets(word).is_ok()
}

/// Returns the placeholders of a named node, each with its full text, such as `{address@old}`. A
/// command or a `start` step uses them to refer to the node, and they are filled in when it runs.
pub(crate) fn placeholders_of(name: &str) -> impl Iterator<Item = (&'static str, String)> {
    let all = ["address"].into_iter().chain(NODE_PLACEHOLDERS);
    all.map(move |placeholder| (placeholder, format!("{{{placeholder}@{name}}}")))
}
