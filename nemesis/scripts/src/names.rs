//! The step that names some nodes, and the names of a round.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZero;

use tribunal_adapter::node_names::declared_stack;
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{Node, Role};

use crate::fault_order::{parse_nodes, parse_targets};
use crate::fault_step::FaultStep;
use crate::step::write_option;

const EXPECTED: &str = "expected `leader`, `any`, `any 2` or `all` after `=`, and then at most \
                        `of SERVICE` and `except a,b`";

/// `stale = any 2 of db except old`
#[derive(Clone, Debug, PartialEq)]
pub struct Naming {
    pub name: String,
    pub choice: NodeChoice,
    pub among: Option<String>,
    pub except: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeChoice {
    /// The leader of the nodes that are not away. One that is cut off may still claim to lead.
    Leader,
    /// So many nodes that are not away, and others in the next round.
    Any(usize),
    All,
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
        let (words, among) = split_clause(words, "of");
        let choice = match words {
            ["leader"] => NodeChoice::Leader,
            ["all"] => NodeChoice::All,
            ["any"] => NodeChoice::Any(1),
            ["any", count] => NodeChoice::Any(count.parse().map(NonZero::get).or(Err(EXPECTED))?),
            _ => return Err(EXPECTED.to_owned()),
        };
        Ok(Naming {
            name: name.to_owned(),
            choice,
            among,
            except,
        })
    }

    /// The naming that `kill leader` or `kill db.leader` implies. The nemesis finds the leader of a
    /// fault that comes later, or that has a shape.
    pub(crate) fn implied_by(fault: &FaultStep) -> Option<Naming> {
        if fault.at.is_some() || fault.after.is_some() || fault.order.shape.is_some() {
            return None;
        }
        let among = match parse_targets(fault.target()).ok()? {
            Targets::Role(Role::Leader) => None,
            Targets::LeaderOf(service) => Some(service),
            _ => return None,
        };
        Some(Naming {
            name: fault.target().to_owned(),
            choice: NodeChoice::Leader,
            among,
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
        }?;
        write_option(f, "of", &self.among)?;
        write_option(f, "except", &self.except)
    }
}

fn split_clause<'a>(words: &'a [&'a str], keyword: &str) -> (&'a [&'a str], Option<String>) {
    match words {
        [rest @ .., word, value] if *word == keyword => (rest, Some(value.to_string())),
        all => (all, None),
    }
}

/// Whether a word is a target without any step that names it.
pub(crate) fn is_taken(word: &str) -> bool {
    parse_targets(word).is_ok()
}

/// The names that a round has bound so far.
#[derive(Clone)]
pub(crate) struct RoundNames {
    node_count: Node,
    bound: BTreeMap<String, Vec<Node>>,
}

impl RoundNames {
    pub fn new(node_count: Node) -> RoundNames {
        RoundNames {
            node_count,
            bound: BTreeMap::new(),
        }
    }

    pub fn bind(&mut self, name: &str, nodes: Vec<Node>) -> Result<(), String> {
        match self.bound.insert(name.to_owned(), nodes) {
            Some(_) => Err(format!("`{name}` is already bound; choose another name")),
            None => Ok(()),
        }
    }

    /// The nodes from which a step chooses. There are enough of them.
    pub fn candidates(&self, naming: &Naming, away: &[Node]) -> Result<Vec<Node>, String> {
        let is_composed = declared_stack().is_some_and(|it| it.lasting_services().count() > 1);
        let mut nodes = match &naming.among {
            Some(among) => self.nodes(among)?,
            None if is_composed => {
                return Err("expected a service, as in `any of db` or `db.leader`".to_owned());
            }
            None => (1..=self.node_count).collect(),
        };
        if let Some(except) = &naming.except {
            let excepted = self.nodes(except)?;
            nodes.retain(|node| !excepted.contains(node));
        }
        if naming.choice != NodeChoice::All {
            nodes.retain(|node| !away.contains(node));
        }

        let needed = match naming.choice {
            NodeChoice::Any(count) => count,
            NodeChoice::Leader | NodeChoice::All => 1,
        };
        if nodes.len() < needed {
            return Err("too few nodes are left; name fewer, heal some, or add --nodes".to_owned());
        }
        Ok(nodes)
    }

    /// The nodes of a list of names, nodes and services.
    pub fn nodes(&self, list: &str) -> Result<Vec<Node>, String> {
        if list == "all" {
            return Ok((1..=self.node_count).collect());
        }
        let nodes = parse_nodes(&self.substitute(list)?)?;
        if nodes.iter().any(|node| *node > self.node_count) {
            return Err(format!("expected one of {} nodes", self.node_count));
        }
        Ok(nodes)
    }

    pub fn one_node(&self, name: &str) -> Result<Node, String> {
        match self.nodes(name)?[..] {
            [node] => Ok(node),
            _ => Err(format!("expected one node; name it: `one = any of {name}`")),
        }
    }

    /// The fault of a step on the nodes of this round.
    pub fn fault(&self, step: &FaultStep) -> Result<ScheduledFault, String> {
        let mut step = step.clone();
        let ends = [&mut step.order.target, &mut step.order.peer];
        for list in ends.into_iter().flatten() {
            *list = self.substitute(list)?;
        }
        step.to_fault(self.node_count)
    }

    fn substitute(&self, list: &str) -> Result<String, String> {
        let mut words = Vec::new();
        for word in list.split(',') {
            words.push(match (self.bound.get(word), parse_targets(word)) {
                (Some(nodes), _) => Targets::Nodes(nodes.clone()).to_string(),
                (None, Ok(_)) => word.to_owned(),
                (None, Err(why)) if !self.bound.is_empty() => {
                    let known = Vec::from_iter(self.bound.keys().cloned()).join(", ");
                    return Err(format!("{why}; earlier steps have named {known}"));
                }
                (None, Err(why)) => return Err(format!("{why}; or name it first: `{word} = any`")),
            });
        }
        Ok(words.join(","))
    }
}
