//! Counterexamples to the consistency models of registers, as data and in words.
//!
//! A counterexample names its operations O1, O2 and so on, and says in one sentence how they
//! contradict each other. The checkers call one builder for each kind of violation:
//!
//! | builder | violation |
//! |---|---|
//! | `thin_air`, `thin_air_or_early` | a read returned a value that was never written, or only later |
//! | `overwritten` | a read returned a value that had been overwritten |
//! | `stale_read` | a read missed more writes than k-atomicity allows |
//! | `no_order` | a search has tried all orders |
//! | `bad_pattern` | the graph of ordering constraints has a contradiction, such as a cycle |
//!
//! Only `bad_pattern` adds a `Proof`. That lists the edges of the contradiction, as in "O1 before
//! O2: the order of their session". An edge that was *inferred* from others is justified by those
//! in turn.
//!
//! An `op` is an index into `OpTable::list`, which has only the operations that matter to the
//! check. An `operation` is an index into all operations of the history. A *slot* is a pair of a
//! key and a value, identified by a number. A *node* here is a read or a write, as a vertex of the
//! graph of ordering constraints. A cas has two nodes: its read and its write.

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
    /// The proof of that sentence, unless it is obvious. Each step says why one operation precedes
    /// another.
    pub steps: Vec<String>,
    /// The operations O1, O2, …, in order of invocation.
    pub operations: Vec<InvolvedOp>,
    /// The staleness of reads, if the property is k-atomicity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub staleness: Option<Staleness>,
}

/// An operation in a counterexample.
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
    /// The index of the operation's invocation event.
    pub invoked: u64,
    /// The index of the operation's completion event, if there is one.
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
    /// Returns the operations and steps as text, without the summary sentence.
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
    /// Formats the operation in one line, with the name of its client.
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
            // Shorten a long list. The counterexample's sentence names the elements that matter.
            Value::List(all) if self.f == "read" && all.len() > 20 => {
                format!("{} elements", all.len())
            }
            other => other.to_string(),
        };
        if let Some(origin) = names.origin(self.invoked, self.completed) {
            return write!(f, ": {value}, {}, {origin}", self.ending);
        }
        write!(f, ": {value}, {}, from event {}", self.ending, self.invoked)?;
        self.completed.map_or(Ok(()), |at| write!(f, " to {at}"))
    }

    pub(crate) fn new(operation: &Operation) -> Self {
        let (ending, response) = match &operation.outcome {
            Outcome::Ok(value) => ("ok", Some(value)),
            Outcome::Fail => ("fail", None),
            Outcome::Info => ("info", None),
        };
        // Show the argument, or the response if the operation is a read or has no argument.
        let shows_response =
            matches!(operation.f.as_str(), "read" | "get") || operation.argument == Value::Null;
        let value = match response {
            Some(response) if shows_response => response,
            _ => &operation.argument,
        };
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

/// The names O1, O2, … of the operations in a counterexample.
struct OpLabels<'a> {
    operations: &'a [Operation],
    /// The indices of the involved operations, in order of invocation.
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

    /// Returns the name of an operation, which must be in `involved`.
    fn name(&self, operation: u32) -> String {
        let earlier = self.involved.partition_point(|&other| other < operation);
        format!("O{}", earlier + 1)
    }

    fn witness(&self, property: Property, why: String) -> Box<Witness> {
        let involved = |&operation: &u32| InvolvedOp::new(&self.operations[operation as usize]);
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

/// Builds the counterexample for an operation that returned a value that no operation wrote.
pub(super) fn thin_air(ops: &OpTable<'_>, property: Property, op: u32) -> Box<Witness> {
    let read = ops.list[op as usize];
    let slot = read.kind.reads();
    let failed = slot.and_then(|slot| ops.failed.get(&slot).copied());
    let involved = std::iter::once(read.operation).chain(failed);
    let labels = OpLabels::new(ops.operations, involved.collect());

    let reader = labels.name(read.operation);
    let why = match failed.map(|failed| labels.name(failed)) {
        Some(by) => format!("{reader} read a value that only {by} wrote, and that write failed"),
        None => format!("{reader} read a value that was never written to its key"),
    };
    let mut witness = labels.witness(property, why);
    if is_causal(property) {
        witness.pattern = Some("ThinAirRead");
    }
    witness
}

/// The writes that show that a read is too old.
pub(super) struct Overwrite {
    /// A write of the value that the read returned.
    pub(super) source: Option<u32>,
    /// The write that began last among those that ended before the read began.
    pub(super) later: Option<u32>,
}

/// Builds the counterexample for a read of a value that was overwritten, or not written yet.
pub(super) fn overwritten(
    ops: &OpTable<'_>,
    property: Property,
    op: u32,
    overwrite: Overwrite,
) -> Box<Witness> {
    let read = ops.list[op as usize];
    let operation = |op: u32| ops.list[op as usize].operation;
    let source = overwrite.source.map(operation);
    let later = overwrite.later.map(operation);
    let involved = std::iter::once(read.operation).chain(source).chain(later);
    let labels = OpLabels::new(ops.operations, involved.collect());

    let reader = labels.name(read.operation);
    let [source, later] = [source, later].map(|write| write.map(|write| labels.name(write)));
    let is_failed_cas = matches!(read.kind, RwKind::ReadOther(_));
    // The caller checks each key separately, so the table has only one initial value.
    let is_initial = read.kind.reads() == Some(ops.initial[0]);
    let why = match (source, later) {
        (_, None) if is_failed_cas => {
            format!("{reader} failed, though the key must have held its old value")
        }
        (_, Some(later)) if is_failed_cas => format!(
            "{reader} failed, though the key must have held its old value after {later}, the last \
             write that ended before"
        ),
        (None, Some(later)) if is_initial => {
            format!("{reader} read the initial value, but {later} had overwritten it before")
        }
        (Some(source), Some(later)) => format!(
            "{reader} read the value of {source}, but {later} had overwritten it before: it began \
             after {source} and ended before {reader}"
        ),
        _ => return thin_air_or_early(ops, property, op),
    };
    labels.witness(property, why)
}

/// Builds the counterexample for a read of a value that was written only later, or never.
pub(super) fn thin_air_or_early(ops: &OpTable<'_>, property: Property, op: u32) -> Box<Witness> {
    let read = ops.list[op as usize];
    let (slot, mut writes) = (read.kind.reads(), ops.list.iter());
    let write = writes.find(|it| slot.is_some() && it.kind.writes() == slot);
    let Some(write) = write.filter(|write| write.operation != read.operation) else {
        return thin_air(ops, property, op);
    };
    let labels = OpLabels::new(ops.operations, vec![read.operation, write.operation]);
    let [reader, write] = [read.operation, write.operation].map(|it| labels.name(it));
    let why = format!("{reader} read the value of {write}, which began only later");
    labels.witness(property, why)
}

/// Builds the counterexample for an exhausted search. `of` says which operations were searched. The
/// longest partial order has `placed` operations, and none of `next` can follow it.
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

/// Builds the counterexample for a read that missed too many writes. `source` is the write that it
/// returned, or `None` for the initial value, and `between` are the writes that it missed.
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
    let reader = labels.name(operation(op));
    let saw = match source {
        Some(source) => format!("the value of {}", labels.name(operation(source))),
        None => "the initial value".to_owned(),
    };
    let writes = match between.len() {
        1 => "a newer write".to_owned(),
        many => format!("{many} newer writes"),
    };
    let why = format!("{reader} read {saw}, though {writes} had ended before it began");
    labels.witness(Property::KAtomicity, why)
}

/// The maximum length of a list of operations in a counterexample. The list and its proof should
/// fit on a screen.
const INVOLVED_MAX: usize = 16;

/// The number of steps after which a proof stops justifying its edges.
const STEPS_MAX: usize = 24;

/// Builds the counterexample for a violation that a graph proves.
pub(super) fn bad_pattern(
    ops: &OpTable<'_>,
    sources: &ReadsFrom,
    property: Property,
    violation: &Pattern,
) -> Box<Witness> {
    let proof = Proof::new(violation, sources.nodes.len() as u32);
    let operation = |node: u32| ops.list[sources.node(node).op as usize].operation;
    let nodes = proof
        .steps
        .iter()
        .flat_map(nodes_of)
        .chain(chain_of(violation));
    let labels = OpLabels::new(ops.operations, nodes.map(operation).collect());
    let name = |node: u32| labels.name(operation(node));

    let mut witness = labels.witness(property, describe_pattern(violation, &proof, &name));
    if is_causal(property) {
        witness.pattern = Some(pattern_name(violation, &proof, property));
    }

    for edge in &proof.steps {
        // It is obvious that the read of a cas comes before its write.
        if operation(edge.from) != operation(edge.to) {
            witness.steps.push(describe_edge(edge, &name));
        }
    }
    if proof.is_cut {
        witness.steps.push("(more steps are not shown)".to_owned());
    }
    witness
}

/// Returns the nodes that the description of an edge mentions.
fn nodes_of(edge: &OpEdge) -> impl Iterator<Item = u32> + use<> {
    let third = match edge.label {
        Reason::Seen(node) | Reason::Overwritten(node) => Some(node),
        Reason::Session | Reason::ReadFrom | Reason::Initial => None,
    };
    [edge.from, edge.to].into_iter().chain(third)
}

/// Describes the violation in one sentence.
fn describe_pattern(violation: &Pattern, proof: &Proof, name: &dyn Fn(u32) -> String) -> String {
    match violation {
        Pattern::Cycle(..) => {
            let mut names: Vec<String> = proof.claim().iter().map(|edge| name(edge.from)).collect();
            // Both nodes of a cas have the same name.
            names.dedup();
            match names.as_slice() {
                [one] => format!("{one} would have to come before itself"),
                names => format!(
                    "{} form a cycle in which each must come before the next",
                    names.join(", ")
                ),
            }
        }
        Pattern::Initial(_, write, read) => {
            let [write, read] = [*write, *read].map(name);
            format!(
                "{read} read the initial value of its key, though {write} had to come before it"
            )
        }
        Pattern::Overwritten(_, nodes) => {
            let [first, second, read] = nodes.map(name);
            format!(
                "{read} read the value of {first}, though {second} overwrote it and has to come \
                 between them"
            )
        }
    }
}

/// Returns the name of a bad pattern in Bouajjani et al., "On Verifying Causal Consistency" (POPL
/// 2017).
fn pattern_name(violation: &Pattern, proof: &Proof, property: Property) -> &'static str {
    match violation {
        Pattern::Cycle(..) if is_in_causal_order(proof.claim()) => "CyclicCO",
        Pattern::Cycle(..) if property == Property::CausalMemory => "CyclicHB",
        Pattern::Cycle(..) => "CyclicCF",
        Pattern::Initial(..) if is_in_causal_order(&proof.steps) => "WriteCOInitRead",
        Pattern::Initial(..) => "WriteHBInitRead",
        Pattern::Overwritten(..) => "WriteCORead",
    }
}

/// Returns true if all edges are part of the causal order itself, and none was inferred from it.
fn is_in_causal_order(edges: &[OpEdge]) -> bool {
    edges
        .iter()
        .all(|edge| matches!(edge.label, Reason::Session | Reason::ReadFrom))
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

/// Returns the nodes that a violation names, each of which comes before the next. A cycle has none.
fn chain_of(violation: &Pattern) -> Vec<u32> {
    match violation {
        Pattern::Cycle(..) => Vec::new(),
        Pattern::Initial(_, write, read) => vec![*write, *read],
        Pattern::Overwritten(_, nodes) => nodes.to_vec(),
    }
}

/// The edges of a violation, followed by the edges that justify them.
struct Proof {
    steps: Vec<OpEdge>,
    /// The number of leading steps that form the violation itself.
    claimed: usize,
    /// True if more steps were left out.
    is_cut: bool,
}

impl Proof {
    /// Proves a violation in a graph whose first `nodes` vertices are reads and writes.
    fn new(violation: &Pattern, nodes: u32) -> Self {
        let (Pattern::Cycle(graph, _)
        | Pattern::Initial(graph, ..)
        | Pattern::Overwritten(graph, _)) = violation;
        let mut builder = ProofBuilder {
            graph,
            nodes,
            steps: Vec::new(),
        };

        if let Pattern::Cycle(_, cycle) = violation {
            builder.add(cycle);
        }
        for pair in chain_of(violation).windows(2) {
            builder.add_path(pair[0], pair[1], graph.edges.len() as u32);
        }
        builder.finish()
    }

    /// The edges of the violation, without their justification.
    fn claim(&self) -> &[OpEdge] {
        &self.steps[..self.claimed]
    }
}

/// Collects the edges of a proof, each only once.
struct ProofBuilder<'a> {
    graph: &'a OpGraph,
    /// The number of vertices that are reads or writes. Later vertices are auxiliary.
    nodes: u32,
    /// The edges with their positions in the graph.
    steps: Vec<(OpEdge, u32)>,
}

impl ProofBuilder<'_> {
    /// Adds a shortest path among the first `bound` edges of the graph.
    fn add_path(&mut self, from: u32, to: u32, bound: u32) {
        if let Some(path) = self.graph.shortest_path(from, to, bound) {
            self.add(&path);
        }
    }

    /// Adds the edges of a path or a cycle, which `edge_indices` lists by their indices. The two
    /// edges at an auxiliary vertex are merged into one, which takes the reason of the edge that
    /// leaves the vertex.
    fn add(&mut self, edge_indices: &[u32]) {
        let is_node = |vertex: u32| vertex < self.nodes;
        let edges = edge_indices
            .iter()
            .map(|&at| (self.graph.edges[at as usize], at));
        let mut edges: Vec<(OpEdge, u32)> = edges.collect();
        // A cycle may begin at an auxiliary vertex, so rotate it to begin at a node.
        let first = edges.iter().position(|(edge, _)| is_node(edge.from));
        edges.rotate_left(first.unwrap_or(0));

        // The node from which the previous edge led to an auxiliary vertex, if it did.
        let mut pending_start = None;
        for (mut edge, edge_index) in edges {
            edge.from = pending_start.take().unwrap_or(edge.from);
            if !is_node(edge.to) {
                pending_start = Some(edge.from);
                continue;
            }
            let is_known = |(it, _): &(OpEdge, u32)| (it.from, it.to) == (edge.from, edge.to);
            if !self.steps.iter().any(is_known) {
                self.steps.push((edge, edge_index));
            }
        }
    }

    /// Justifies the steps so far, and then their justifications. An edge is justified only by
    /// edges that the graph had before it, so the proof is not circular.
    fn finish(mut self) -> Proof {
        let claimed = self.steps.len();
        let most = claimed.max(STEPS_MAX);
        let mut steps = Vec::new();
        // `self.steps` works as a queue: justifying a step appends more steps.
        while steps.len() < most
            && let Some(&(edge, edge_index)) = self.steps.get(steps.len())
        {
            steps.push(edge);
            match edge.label {
                Reason::Seen(read) => self.add_path(edge.from, read, edge_index),
                Reason::Overwritten(write) => self.add_path(write, edge.to, edge_index),
                Reason::Session | Reason::ReadFrom | Reason::Initial => {}
            }
        }

        let is_cut = self.steps.len() > most;
        Proof {
            steps,
            claimed,
            is_cut,
        }
    }
}

#[doc(hidden)] // former names
pub use self::InvolvedOp as Involved;
