//! The evidence that a history does not have a property, as data and in words.

use std::fmt;

use serde::Serialize;
use tribunal_histories::{Operation, Outcome, Value};

use super::graph::{OpEdge, OpGraph, Reason};
use super::operations::{OpTable, RwKind};
use super::reads_from::ReadsFrom;
use super::sessions::Pattern;
use super::{Property, Staleness};
use crate::ClientNames;

/// The evidence that a history violates a consistency property: operations that contradict each
/// other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Witness {
    /// The broken property.
    pub property: &'static str,
    /// The name of the violation in the literature, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pattern: Option<&'static str>,
    /// The violation in one sentence, in which the operations are O1, O2, ….
    pub why: String,
    /// The proof of that sentence, unless it is obvious: what comes before what, and why.
    pub steps: Vec<String>,
    /// The operations O1, O2, …, by invocation.
    pub operations: Vec<InvolvedOp>,
    /// The staleness of reads, if the property is about it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub staleness: Option<Staleness>,
}

/// An operation in the evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct InvolvedOp {
    /// The process, which is also the session.
    pub process: u64,
    /// The name of the operation.
    pub f: String,
    /// The key; `None` if the history has only one object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The value that was read or written; for a cas, the expected one and the new one.
    pub value: Value,
    /// The index of the event that began it.
    pub invoked: u64,
    /// The index of the event that ended it, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed: Option<u64>,
    /// The type of the completion: `ok`, `fail` or `info`.
    #[serde(rename = "type")]
    pub ending: &'static str,
}

impl fmt::Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pattern = self.pattern.map(|name| format!(" ({name})"));
        let pattern = pattern.unwrap_or_default();
        let (property, why) = (self.property, &self.why);
        let details = self.details(ClientNames::NONE);
        write!(f, "{property}{pattern}: {why}.\n{details}")
    }
}

impl Witness {
    /// The operations and steps, without the sentence.
    pub(crate) fn details(&self, names: ClientNames<'_>) -> String {
        let mut text = String::new();
        for (number, operation) in (1..).zip(&self.operations) {
            text += &format!("  O{number}: {}\n", operation.with_names(names));
        }
        let staleness = self.staleness.map(|it| it.to_string());
        for step in staleness.iter().chain(&self.steps) {
            text += &format!("  {step}\n");
        }
        text
    }
}

impl fmt::Display for InvolvedOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, ClientNames::NONE)
    }
}

impl InvolvedOp {
    /// The operation in one line, with the name of its client.
    pub(crate) fn with_names(&self, names: ClientNames<'_>) -> impl fmt::Display {
        fmt::from_fn(move |f| self.write(f, names))
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, names: ClientNames<'_>) -> fmt::Result {
        write!(f, "{}, {}", names.label(self.process), self.f)?;
        if let Some(key) = &self.key {
            write!(f, " of key {key}")?;
        }
        let value = match &self.value {
            Value::Null => "nil".to_owned(),
            // The sentence above names the elements that matter.
            Value::List(all) if self.f == "read" && all.len() > 20 => {
                format!("{} elements", all.len())
            }
            other => other.to_string(),
        };
        write!(f, ": {value}, {}, from event {}", self.ending, self.invoked)?;
        self.completed.map_or(Ok(()), |at| write!(f, " to {at}"))
    }

    pub(crate) fn new(operation: &Operation) -> Self {
        let (ending, seen) = match &operation.outcome {
            Outcome::Ok(value) => ("ok", Some(value)),
            Outcome::Fail => ("fail", None),
            Outcome::Info => ("info", None),
        };
        let is_read =
            matches!(operation.f.as_str(), "read" | "get") || operation.argument == Value::Null;
        let value = seen.filter(|_| is_read).unwrap_or(&operation.argument);
        InvolvedOp {
            process: operation.process,
            f: operation.f.clone(),
            key: operation.key.clone(),
            value: value.clone(),
            invoked: operation.invoked,
            completed: operation.completed,
            ending,
        }
    }
}

struct OpLabels<'a> {
    operations: &'a [Operation],
    /// By invocation.
    involved: Vec<u32>,
}

impl<'a> OpLabels<'a> {
    fn new(operations: &'a [Operation], mut involved: Vec<u32>) -> Self {
        involved.sort_unstable();
        involved.dedup();
        OpLabels {
            operations,
            involved,
        }
    }

    fn name(&self, operation: u32) -> String {
        match self.involved.binary_search(&operation) {
            Ok(place) => format!("O{}", place + 1),
            Err(_) => String::new(),
        }
    }

    fn witness(&self, property: Property, why: String) -> Box<Witness> {
        let involved = |&place: &u32| InvolvedOp::new(&self.operations[place as usize]);
        Box::new(Witness {
            property: property.name(),
            pattern: None,
            why,
            steps: Vec::new(),
            operations: self.involved.iter().map(involved).collect(),
            staleness: None,
        })
    }
}

const fn is_causal(property: Property) -> bool {
    matches!(
        property,
        Property::Causal | Property::CausalMemory | Property::CausalConvergence
    )
}

/// An operation returned a value that no operation wrote.
pub(super) fn thin_air(ops: &OpTable<'_>, property: Property, op: u32) -> Box<Witness> {
    let read = ops.list[op as usize];
    let slot = read.kind.reads();
    let failed = slot.and_then(|slot| ops.failed.get(&slot).copied());
    let involved = std::iter::once(read.operation).chain(failed);
    let labels = OpLabels::new(ops.operations, involved.collect());
    let seen = labels.name(read.operation);
    let why = match failed.map(|failed| labels.name(failed)) {
        Some(by) => format!("{seen} read a value that only {by} wrote, and that write failed"),
        None => format!("{seen} read a value that was never written to its key"),
    };
    let mut witness = labels.witness(property, why);
    witness.pattern = is_causal(property).then_some("ThinAirRead");
    witness
}

/// A read returned a value that was overwritten, or not written yet.
pub(super) fn overwritten(
    ops: &OpTable<'_>,
    property: Property,
    op: u32,
    (source, later): (Option<u32>, Option<u32>),
) -> Box<Witness> {
    let operation = |op: u32| ops.list[op as usize].operation;
    let read = ops.list[op as usize];
    let [source, later] = [source, later].map(|op| op.map(operation));
    let is_other = matches!(read.kind, RwKind::ReadOther(_));
    let is_initial = read.kind.reads() == Some(ops.initial[0]);
    let later = later.filter(|_| is_other || is_initial || source.is_some());
    if later.is_none() && !is_other {
        return thin_air_or_early(ops, property, op);
    }
    let involved = std::iter::once(read.operation).chain(source).chain(later);
    let labels = OpLabels::new(ops.operations, involved.collect());
    let seen = labels.name(read.operation);
    let by = later.map_or_else(String::new, |later| labels.name(later));
    let why = match source.map(|source| labels.name(source)) {
        _ if is_other => {
            let last = later.map(|_| format!(" after {by}, the last write that ended before"));
            let last = last.unwrap_or_default();
            format!("{seen} failed, though the key must have held its old value{last}")
        }
        None => format!("{seen} read the initial value, but {by} had overwritten it before"),
        Some(source) => format!(
            "{seen} read the value of {source}, but {by} had overwritten it before: it began after \
             {source} and ended before {seen}"
        ),
    };
    labels.witness(property, why)
}

/// A read returned a value that was written later, or never.
pub(super) fn thin_air_or_early(ops: &OpTable<'_>, property: Property, op: u32) -> Box<Witness> {
    let read = ops.list[op as usize];
    let (slot, mut writes) = (read.kind.reads(), ops.list.iter());
    let write = writes.find(|it| slot.is_some() && it.kind.writes() == slot);
    let Some(write) = write.filter(|write| write.operation != read.operation) else {
        return thin_air(ops, property, op);
    };
    let labels = OpLabels::new(ops.operations, vec![read.operation, write.operation]);
    let [seen, write] = [read.operation, write.operation].map(|it| labels.name(it));
    let why = format!("{seen} read the value of {write}, which began only later");
    labels.witness(property, why)
}

/// All orders of `of` were tried, and none of `next` can follow the longest partial one.
pub(super) fn no_order(
    ops: &OpTable<'_>,
    property: Property,
    of: &str,
    placed: usize,
    next: &[u32],
) -> Box<Witness> {
    let involved = next.iter().map(|&op| ops.list[op as usize].operation);
    let labels = OpLabels::new(ops.operations, involved.take(INVOLVED_MAX).collect());
    let names: Vec<String> = labels.involved.iter().map(|it| labels.name(*it)).collect();
    let why = format!(
        "no order of {of} is possible; the longest partial order has {placed} operations, and none \
         of {} can follow",
        names.join(", ")
    );
    labels.witness(property, why)
}

/// A read missed too many writes.
pub(super) fn stale_read(
    ops: &OpTable<'_>,
    op: u32,
    source: Option<u32>,
    between: &[u32],
) -> Box<Witness> {
    let operation = |op: u32| ops.list[op as usize].operation;
    let writes = between.iter().take(INVOLVED_MAX).copied();
    let involved = writes.chain([op]).chain(source).map(operation);
    let labels = OpLabels::new(ops.operations, involved.collect());
    let seen = labels.name(operation(op));
    let saw = match source {
        Some(source) => format!("the value of {}", labels.name(operation(source))),
        None => "the initial value".to_owned(),
    };
    let writes = match between.len() {
        1 => "a newer write".to_owned(),
        many => format!("{many} newer writes"),
    };
    let why = format!("{seen} read {saw}, though {writes} had ended before it began");
    labels.witness(Property::KAtomicity, why)
}

const INVOLVED_MAX: usize = 16;

const STEPS_MAX: usize = 24;

/// A violation that a graph proves.
pub(super) fn bad_pattern(
    ops: &OpTable<'_>,
    sources: &ReadsFrom,
    property: Property,
    broken: &Pattern,
) -> Box<Witness> {
    let (Pattern::Cycle(graph, _) | Pattern::Initial(graph, ..) | Pattern::Overwritten(graph, _)) =
        broken;
    let mut proof = ProofBuilder {
        graph,
        nodes: sources.nodes.len() as u32,
        steps: Vec::new(),
    };
    // The nodes that the violation names, each of which comes before the next.
    let ends = match broken {
        Pattern::Cycle(_, cycle) => {
            proof.add(cycle);
            vec![]
        }
        Pattern::Initial(_, write, read) => vec![*write, *read],
        Pattern::Overwritten(_, nodes) => nodes.to_vec(),
    };
    for pair in ends.windows(2) {
        proof.add_path(pair[0], pair[1], graph.edges.len() as u32);
    }
    let claimed = proof.steps.len();
    let (steps, is_cut) = proof.finish();
    let operation = |node: u32| ops.list[sources.node(node).op as usize].operation;
    let of_edge = |edge: &OpEdge| {
        let third = match edge.label {
            Reason::Seen(node) | Reason::Overwritten(node) => Some(node),
            Reason::Session | Reason::ReadFrom | Reason::Initial => None,
        };
        [edge.from, edge.to].into_iter().chain(third)
    };
    let nodes = steps.iter().flat_map(of_edge).chain(ends);
    let labels = OpLabels::new(ops.operations, nodes.map(operation).collect());
    let name = |node: u32| labels.name(operation(node));
    let is_plain = |steps: &[OpEdge]| {
        let mut steps = steps.iter();
        steps.all(|it| matches!(it.label, Reason::Session | Reason::ReadFrom))
    };
    let (why, patterns) = match broken {
        Pattern::Cycle(..) => {
            let cycle = &steps[..claimed];
            let mut names: Vec<String> = cycle.iter().map(|edge| name(edge.from)).collect();
            names.dedup();
            let why = match names.as_slice() {
                [one] => format!("{one} would have to come before itself"),
                names => format!(
                    "{} form a cycle in which each must come before the next",
                    names.join(", ")
                ),
            };
            let derived = match property {
                Property::CausalMemory => "CyclicHB",
                _ => "CyclicCF",
            };
            (why, if is_plain(cycle) { "CyclicCO" } else { derived })
        }
        Pattern::Initial(_, write, read) => {
            let [write, read] = [*write, *read].map(name);
            let why = format!(
                "{read} read the initial value of its key, though {write} had to come before it"
            );
            match is_plain(&steps) {
                true => (why, "WriteCOInitRead"),
                false => (why, "WriteHBInitRead"),
            }
        }
        Pattern::Overwritten(_, nodes) => {
            let [first, second, read] = nodes.map(name);
            let why = format!(
                "{read} read the value of {first}, though {second} overwrote it and has to come \
                 between them"
            );
            (why, "WriteCORead")
        }
    };
    let mut witness = labels.witness(property, why);
    witness.pattern = is_causal(property).then_some(patterns);
    // It is obvious that the read of a cas comes before its write.
    let is_telling = |edge: &&OpEdge| operation(edge.from) != operation(edge.to);
    let steps = steps.iter().filter(is_telling);
    witness.steps = steps.map(|edge| describe_edge(edge, &name)).collect();
    if is_cut {
        witness.steps.push("(more steps are not shown)".to_owned());
    }
    witness
}

fn describe_edge(edge: &OpEdge, name: &dyn Fn(u32) -> String) -> String {
    let [from, to] = [edge.from, edge.to].map(name);
    let why = match edge.label {
        Reason::Session => "the order of their session".to_owned(),
        Reason::ReadFrom => format!("{to} read the value of {from}"),
        Reason::Seen(read) => format!(
            "{} comes after {from} and read the value of {to}",
            name(read)
        ),
        Reason::Overwritten(write) => {
            let write = name(write);
            format!("{from} read the value of {write}, and {to} comes after {write}")
        }
        Reason::Initial => format!("{from} read the initial value, which {to} overwrote"),
    };
    format!("{from} before {to}: {why}")
}

/// Edges, each followed by those that justify it.
struct ProofBuilder<'a> {
    graph: &'a OpGraph,
    nodes: u32,
    /// The edges with their positions in the graph.
    steps: Vec<(OpEdge, u32)>,
}

impl ProofBuilder<'_> {
    fn add_path(&mut self, from: u32, to: u32, bound: u32) {
        if let Some(path) = self.graph.shortest_path(from, to, bound) {
            self.add(&path);
        }
    }

    /// Adds the edges of a path or a cycle. Vertices that are not nodes are skipped, because the
    /// edge that leaves them contains the reason.
    fn add(&mut self, row: &[u32]) {
        let is_node = |vertex: u32| vertex < self.nodes;
        let edges = row.iter().map(|&at| (self.graph.edges[at as usize], at));
        let mut edges: Vec<(OpEdge, u32)> = edges.collect();
        let first = edges.iter().position(|(edge, _)| is_node(edge.from));
        edges.rotate_left(first.unwrap_or(0));
        let mut from = None;
        for (mut edge, place) in edges {
            edge.from = from.take().unwrap_or(edge.from);
            if !is_node(edge.to) {
                from = Some(edge.from);
                continue;
            }
            let is_known = |(it, _): &(OpEdge, u32)| (it.from, it.to) == (edge.from, edge.to);
            if !self.steps.iter().any(is_known) {
                self.steps.push((edge, place));
            }
        }
    }

    /// The steps so far and those that justify them, and whether more were left out.
    fn finish(mut self) -> (Vec<OpEdge>, bool) {
        let most = self.steps.len().max(STEPS_MAX);
        let mut steps = Vec::new();
        while let Some(&(edge, place)) = self.steps.get(steps.len()).filter(|_| steps.len() < most)
        {
            steps.push(edge);
            match edge.label {
                Reason::Seen(read) => self.add_path(edge.from, read, place),
                Reason::Overwritten(write) => self.add_path(write, edge.to, place),
                Reason::Session | Reason::ReadFrom | Reason::Initial => {}
            }
        }
        (steps, self.steps.len() > most)
    }
}

#[doc(hidden)] // former names
pub use self::InvolvedOp as Involved;
