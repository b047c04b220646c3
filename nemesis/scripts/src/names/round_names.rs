//! Resolves the names in a script's steps, such as `old` after `old = leader`, to nodes. Names are
//! bound again in each round.
//!
//! The player resolves a name in three steps: `candidates` lists the nodes that qualify, `choose`
//! picks among them, and `bind` stores the result. `fault`, `command_at` and `start_of` then put
//! the nodes into later steps, so that `kill old` becomes `kill n2`.
//!
//! A *naming* is a step such as `old = leader`. A *role* is a word such as `leader` or
//! `db.follower`, which a step can use without naming it first. A node is *away* if it is down,
//! paused or cut off. The *turn* is a number that changes from round to round, so that `any`
//! chooses different nodes.

use std::collections::BTreeMap;

use tribunal_adapter::node_names::declared_stack;
use tribunal_adapter::template::NODE_PLACEHOLDERS;
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{FaultKind, Node};

use super::{Naming, NodeChoice, placeholders_of};
use crate::Step;
use crate::command_step::{CommandStep, StepProgram};
use crate::fault_order::{parse_nodes, parse_targets};
use crate::fault_step::FaultStep;
use crate::start_step::StartStep;

/// The names that a round has bound so far.
pub(crate) struct RoundNames {
    node_count: Node,
    bound: BTreeMap<String, Vec<Node>>,
    /// The nodes that were picked for a name, or that a step spells out.
    used: Vec<Node>,
}

impl RoundNames {
    pub fn new(steps: &[Step], node_count: Node) -> RoundNames {
        // Count a node that a step spells out, as in `kill n2`, as used, so that `any` prefers
        // other nodes. A service of several nodes singles out none of them.
        let listed = steps
            .iter()
            .flat_map(Step::node_words)
            .flat_map(parse_nodes);
        RoundNames {
            node_count,
            bound: BTreeMap::new(),
            used: listed.filter(|nodes| nodes.len() == 1).flatten().collect(),
        }
    }

    pub fn bind(&mut self, name: &str, nodes: Vec<Node>) -> Result<(), String> {
        match self.bound.insert(name.to_owned(), nodes) {
            Some(_) => Err(format!("`{name}` is already bound; choose another name")),
            None => Ok(()),
        }
    }

    /// Picks `count` of these nodes. Unused nodes come first, so two names get the same node only
    /// if no other is left. Each turn starts one node later: from n1, n2 and n3, turn 1 picks n2
    /// first.
    pub fn pick(&mut self, mut nodes: Vec<Node>, count: usize, turn: usize) -> Vec<Node> {
        let mut used = Vec::from_iter(nodes.extract_if(.., |node| self.used.contains(node)));
        for group in [&mut nodes, &mut used] {
            let first = turn.checked_rem(group.len()).unwrap_or(0);
            group.rotate_left(first);
        }

        nodes.append(&mut used);
        nodes.truncate(count);
        self.used.extend(&nodes);
        nodes
    }

    /// Returns the nodes for a choice among `nodes`. `leader` is given only if the choice depends
    /// on it, as `follower` does. All choices other than `leader` leave that node out.
    pub fn choose(
        &mut self,
        choice: NodeChoice,
        mut nodes: Vec<Node>,
        leader: Option<Node>,
        turn: usize,
    ) -> Vec<Node> {
        nodes.retain(|node| Some(*node) != leader);
        match choice {
            NodeChoice::Leader => self.pick(Vec::from_iter(leader), 1, turn),
            NodeChoice::Follower => self.pick(nodes, 1, turn),
            NodeChoice::Any(count) => self.pick(nodes, count, turn),
            NodeChoice::Followers | NodeChoice::All | NodeChoice::Listed => {
                nodes.sort_unstable();
                nodes
            }
        }
    }

    /// Returns the namings for the roles in a step, as in `kill follower`. They apply only to that
    /// step.
    pub fn implied_by(&self, step: &Step) -> Vec<Naming> {
        // In these steps, a role refers to the target of an earlier fault.
        if matches!(step, Step::Heal(_) | Step::Start(_)) {
            return Vec::new();
        }

        let mut namings: Vec<Naming> = Vec::new();
        for naming in step.node_words().filter_map(Naming::of_role) {
            let is_known = self.bound.contains_key(&naming.name) || namings.contains(&naming);
            let is_left_to_nemesis =
                naming.choice == NodeChoice::Leader && step.fault().is_some_and(finds_own_leader);
            if !is_known && !is_left_to_nemesis {
                namings.push(naming);
            }
        }
        namings
    }

    /// Unbinds these names, as after the step that implied them.
    pub fn forget(&mut self, namings: &[Naming]) {
        self.bound
            .retain(|name, _| namings.iter().all(|it| it.name != *name));
    }

    /// Returns the nodes from which a naming chooses. Fails if there are too few.
    pub fn candidates(&self, naming: &Naming, away: &[Node]) -> Result<Vec<Node>, String> {
        // True if the system has several services that keep running.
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
        if !matches!(naming.choice, NodeChoice::All | NodeChoice::Listed) {
            nodes.retain(|node| !away.contains(node));
        }

        let needed = match naming.choice {
            NodeChoice::Any(count) => count,
            _ => 1,
        };
        if nodes.len() < needed {
            return Err("too few nodes are left; name fewer, heal some, or add --nodes".to_owned());
        }
        Ok(nodes)
    }

    /// Returns the nodes for a comma-separated list of names, nodes and services.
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

    /// Returns the fault of a step, with its names replaced by the nodes of this round.
    pub fn fault(&self, step: &FaultStep) -> Result<ScheduledFault, String> {
        let mut step = step.clone();
        let ends = [&mut step.order.target, &mut step.order.peer];
        for list in ends.into_iter().flatten().chain(&mut step.links) {
            self.require_distinct(list)?;
            *list = self.substitute(list)?;
        }
        step.to_fault(self.node_count)
    }

    /// Refuses a list whose names overlap: `kill a,b` must not hit fewer nodes than it says.
    fn require_distinct(&self, list: &str) -> Result<(), String> {
        let mut words_by_node = BTreeMap::new();
        for word in list.split(',') {
            for node in self.nodes(word).unwrap_or_default() {
                // Nodes and services may overlap, as in `db,db-1`, since the author can see that.
                // The overlap of a name depends on the round.
                if let Some(other) = words_by_node.insert(node, word)
                    && [other, word].iter().any(|it| self.bound.contains_key(*it))
                {
                    return Err(format!(
                        "`{other}` and `{word}` have a node in common; name a leader first, or use `except`"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns the command for this node, with the names in its placeholders replaced by node
    /// numbers.
    pub fn command_at(&self, node: Node, step: &CommandStep) -> Result<CommandStep, String> {
        let mut step = step.clone();
        if let StepProgram::Words(words) = &mut step.program {
            words
                .iter_mut()
                .try_for_each(|word| self.number_placeholders(node, word))?;
        }
        Ok(step)
    }

    /// Returns the start step for this node, with the names in its placeholders replaced by node
    /// numbers.
    pub fn start_of(&self, node: Node, step: &StartStep) -> Result<StartStep, String> {
        let mut step = step.clone();
        let values = step.settings.iter_mut().map(|(_, value)| value);
        values
            .chain(&mut step.arguments)
            .try_for_each(|word| self.number_placeholders(node, word))?;
        Ok(step)
    }

    /// Turns `{address@old}` into `{n2}`, and `{host@old}` into `{host@n2}`. The numbers count
    /// within the service of `node`.
    fn number_placeholders(&self, node: Node, text: &mut String) -> Result<(), String> {
        for name in self.bound.keys() {
            for (placeholder, with_name) in placeholders_of(name) {
                if !text.contains(&with_name) {
                    continue;
                }
                let number = self.number_in_service_of(node, name)?;
                let numbered = match placeholder {
                    "address" => format!("{{n{number}}}"),
                    _ => format!("{{{placeholder}@n{number}}}"),
                };
                *text = text.replace(&with_name, &numbered);
            }
        }

        // An unknown name would reach the command as text, and the wrong output would look like a
        // violation.
        match find_unknown_name(text) {
            Some(name) => Err(format!(
                "no earlier step has named `{name}`; give the node a name first, as in `old = leader`"
            )),
            None => Ok(()),
        }
    }

    /// Returns the number, from 1, of the named node within the service of `node`.
    fn number_in_service_of(&self, node: Node, name: &str) -> Result<usize, String> {
        let named = self.one_node(name)?;
        let index = self.peers_of(node).iter().position(|it| *it == named);
        let why = || format!("`{name}` is in another service; write `{{address@SERVICE}}`");
        index.map(|it| it + 1).ok_or_else(why)
    }

    /// Returns the nodes of the same service as `node`, including itself.
    pub fn peers_of(&self, node: Node) -> Vec<Node> {
        let nodes = declared_stack().and_then(|stack| Some(stack.service_of(node)?.nodes()));
        nodes.unwrap_or(1..=self.node_count).collect()
    }

    /// Replaces each bound name in a comma-separated list with its nodes.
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

/// Returns the first name after `{host@` or the like that is not the number of a node.
fn find_unknown_name(text: &str) -> Option<&str> {
    let is_numbered = |name: &str| {
        name.strip_prefix('n')
            .is_some_and(|it| it.parse::<Node>().is_ok())
    };
    NODE_PLACEHOLDERS.iter().find_map(|placeholder| {
        let start = format!("{{{placeholder}@");
        let mut names = text
            .split(&start)
            .skip(1)
            .filter_map(|it| Some(it.split_once('}')?.0));
        names.find(|name| !is_numbered(name))
    })
}

/// Returns whether the nemesis resolves `leader` itself. It does so for a fault that starts later,
/// and for a partition with a `--shape` such as `bridge`. It also finds the successor in
/// `transfer leader`.
fn finds_own_leader(fault: &FaultStep) -> bool {
    let is_later = fault.at.is_some() || fault.after.is_some();
    is_later || fault.order.shape.is_some() || fault.kind() == FaultKind::Transfer
}
