//! Checks one set for `crdt`, the checker of eventual consistency. Any read may be stale except a
//! *final read*, which begins after the last update. `FinalReadRule` in `crdt.rs` chooses these
//! reads, by the history's marks or by the time that replicas get to converge.
//!
//! Each element is checked against its own adds and removes. After `add 1; remove 1; add 1`, one
//! after the other, a final read must have 1. If the remove overlaps the second add, a final read
//! may have 1 or not.
//!
//! | violation | a read | applies to |
//! |---|---|---|
//! | `unexpected` | has an element that no add had begun to add | all reads |
//! | `undone` | has an element that was certainly removed | final reads |
//! | `lost` | lacks an element that was certainly added, after all its removes | final reads |

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_histories::{Operation, Outcome, Value};

use super::{Crdt, FinalReads, ParsedOp, may_count};
use crate::Specification;
use crate::specification::Set;
use crate::specification::elements::{ElementsCall, ElementsReturn};
use crate::verdict::{Breach, LISTED_MAX, list_values};

/// Returns true if `one` had certainly ended before `other` began.
fn is_before(one: &Operation, other: &Operation) -> bool {
    one.outcome != Outcome::Info && one.completed.is_some_and(|end| end < other.invoked)
}

/// The adds and removes of one element that may have taken effect.
#[derive(Default)]
struct ElementOps<'a> {
    added: Vec<&'a Operation>,
    removed: Vec<&'a Operation>,
    /// The first remove whose response says that it found the element.
    confirmed_remove: Option<&'a Operation>,
    /// True if some read returned the element.
    was_read: bool,
}

impl<'a> ElementOps<'a> {
    /// Returns an add that obliges final reads to have the element. Such an add certainly took
    /// effect, and is *lasting*: it began after all removes had ended. Prefers an acknowledged add,
    /// and then the first. `is_initial` is true if the set began with the element.
    fn lasting_add(&self, is_initial: bool) -> Option<&'a Operation> {
        let is_lasting = |add: &Operation| self.removed.iter().all(|it| is_before(it, add));

        // An add of unknown outcome took effect if a read has returned its element. But the read
        // may be stale: after `add 1; remove 1; add 1`, it may have seen the first add. So a read
        // is a proof only if every possible source of the element is a lasting add.
        let is_proved_by_read =
            self.was_read && !is_initial && self.added.iter().all(|add| is_lasting(add));

        let lasting = self.added.iter().copied().filter(|add| {
            // If every add is lasting, whichever of them the read saw has left the element in the
            // set. Any of them can then serve as the evidence.
            let is_certain = is_proved_by_read || matches!(add.outcome, Outcome::Ok(_));
            is_certain && is_lasting(add)
        });
        lasting.min_by_key(|add| Proof::of(Some(add)))
    }
}

/// The reason why a set must have an element. The stronger reason comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Proof {
    /// The element's add succeeded, or it is an initial element.
    Acknowledged,
    /// The outcome of the element's add is unknown, but a read returned the element.
    Read,
}

impl Proof {
    /// Returns the proof for a required element with this add. An initial element has no add.
    fn of(add: Option<&Operation>) -> Proof {
        match add.map(|add| &add.outcome) {
            Some(Outcome::Info) => Proof::Read,
            _ => Proof::Acknowledged,
        }
    }
}

/// Returns the elements that a read found.
fn elements_read<'a>(call: &'a ElementsCall, returned: Option<&'a ElementsReturn>) -> &'a [Value] {
    match (call, returned) {
        (ElementsCall::Read, Some(ElementsReturn::All(all))) => all,
        (ElementsCall::Contains(it), Some(ElementsReturn::Whether(true))) => {
            std::slice::from_ref(it)
        }
        _ => &[],
    }
}

impl Crdt for Set {
    fn is_update(call: &ElementsCall) -> bool {
        matches!(call, ElementsCall::Add(_) | ElementsCall::Remove(_))
    }

    fn is_read(call: &ElementsCall) -> bool {
        matches!(call, ElementsCall::Read | ElementsCall::Contains(_))
    }

    fn check_key<'a>(&self, ops: &[ParsedOp<'a, Self>], finals: &FinalReads) -> Option<Breach<'a>> {
        let initial: FxHashSet<Value> = self.initial().into_iter().collect();
        let set = SetHistory::new(&initial, ops, finals);

        let reads = || ops.iter().filter_map(SetRead::parse);
        let strongest = reads().find_map(|read| {
            set.find_unexpected(&read)
                .or_else(|| set.find_undone(&read))
                .or_else(|| set.find_lost(&read, Proof::Acknowledged))
        });

        // The loss of an acknowledged add is more convincing, so report a lost add of unknown
        // outcome only if there is no other violation.
        strongest.or_else(|| reads().find_map(|read| set.find_lost(&read, Proof::Read)))
    }
}

/// A successful read of a set.
struct SetRead<'a, 'v> {
    op: &'a Operation,
    /// The element of a `contains`; `None` for a read of the whole set.
    asked: Option<&'v Value>,
    /// The elements that the read returned, or that a `contains` confirmed.
    found: &'v [Value],
}

impl<'a, 'v> SetRead<'a, 'v> {
    fn parse(ParsedOp { op, call, returned }: &'v ParsedOp<'a, Set>) -> Option<Self> {
        let asked = match call {
            ElementsCall::Contains(element) => Some(element),
            ElementsCall::Read => None,
            _ => return None,
        };
        let found = elements_read(call, Some(returned.as_ref()?));
        Some(SetRead { op, asked, found })
    }
}

/// The operations on one set, and the elements that they leave in it.
struct SetHistory<'a, 'v> {
    initial: &'v FxHashSet<Value>,
    ops: &'v [ParsedOp<'a, Set>],
    /// The invocation events of the final reads.
    finals: &'v FinalReads,
    elements: FxHashMap<&'v Value, ElementOps<'a>>,
    /// The elements that a final read must have, each with its add; `None` for an initial element.
    required: FxHashMap<&'v Value, Option<&'a Operation>>,
    /// The elements that a final read must not have, each with its remove.
    forbidden: FxHashMap<&'v Value, &'a Operation>,
}

impl<'a, 'v> SetHistory<'a, 'v> {
    fn new(
        initial: &'v FxHashSet<Value>,
        ops: &'v [ParsedOp<'a, Set>],
        finals: &'v FinalReads,
    ) -> Self {
        let mut elements = index_elements(ops);
        for element in initial {
            elements.entry(element).or_default();
        }

        let mut required = FxHashMap::default();
        let mut forbidden = FxHashMap::default();
        for (&element, updates) in &elements {
            let is_initial = initial.contains(element);
            let times_added = updates.added.len() + usize::from(is_initial);
            if let Some(add) = updates.lasting_add(is_initial) {
                required.insert(element, Some(add));
            } else if updates.removed.is_empty() && is_initial {
                required.insert(element, None);
            } else if let Some(remove) = updates.confirmed_remove
                && times_added == 1
            {
                // The element was added only once, so the remove has undone that add. With several
                // adds, it might have undone only one of them.
                forbidden.insert(element, remove);
            }
        }

        SetHistory {
            initial,
            ops,
            finals,
            elements,
            required,
            forbidden,
        }
    }

    /// Finds an element that `read` returned before any add of that element had begun.
    fn find_unexpected(&self, read: &SetRead<'a, '_>) -> Option<Breach<'a>> {
        let is_in_time = |add: &&Operation| Some(add.invoked) < read.op.completed;
        let element = read.found.iter().find(|element| {
            !self.initial.contains(*element) && !self.adds_of(element).iter().any(is_in_time)
        })?;

        let why = if self.adds_of(element).is_empty() {
            format!("a read returned {element}, which was never added")
        } else {
            format!("a read returned {element} before it was added")
        };
        Some(Breach::new("unexpected", why, vec![read.op]))
    }

    /// Finds an element that was certainly removed, but that `read` returned. Only a final read
    /// counts.
    fn find_undone(&self, read: &SetRead<'a, '_>) -> Option<Breach<'a>> {
        if !self.finals.contains(&read.op.invoked) {
            return None;
        }

        let mut elements = read.found.iter();
        let (element, &remove) =
            elements.find_map(|element| self.forbidden.get_key_value(element))?;
        let why = format!("{element} was removed, but is in a final read");
        Some(Breach::new("undone", why, vec![remove, read.op]))
    }

    /// Finds the elements that `read` misses, although `proof` shows that they were added and they
    /// were not removed since. Only a final read counts.
    fn find_lost(&self, read: &SetRead<'a, '_>, proof: Proof) -> Option<Breach<'a>> {
        if !self.finals.contains(&read.op.invoked) {
            return None;
        }

        let found: FxHashSet<&Value> = read.found.iter().collect();
        // A `contains` can only miss the element that it asked about.
        let mut lost = match read.asked {
            Some(asked) => Vec::from_iter(self.required.get_key_value(asked)),
            None => Vec::from_iter(&self.required),
        };
        lost.retain(|(element, add)| !found.contains(*element) && Proof::of(**add) == proof);
        lost.sort_unstable_by_key(|(element, add)| (add.map(|add| add.invoked), *element));
        let (first, _) = lost.first()?;

        let listed = list_values(lost.iter().map(|(element, _)| **element));
        let how = match proof {
            Proof::Acknowledged => "added successfully",
            Proof::Read => "returned by another read",
        };
        let mut why = format!("{how}, but missing from a final read: {listed}");
        let nodes = self.nodes_without(first).join(", ");
        if !nodes.is_empty() {
            why += &format!("; {first} is missing at {nodes}");
        }

        // The last earlier read that had the element shows when the element was lost.
        let mut reads = self.ops.iter().filter_map(SetRead::parse);
        let sighting = reads.rfind(|it| is_before(it.op, read.op) && it.found.contains(first));
        let adds = lost.iter().filter_map(|(_, add)| **add);
        let evidence = sighting.map(|it| it.op).into_iter().chain(adds);
        Some(Breach::new(
            "lost",
            why,
            std::iter::once(read.op)
                .chain(evidence)
                .take(LISTED_MAX)
                .collect(),
        ))
    }

    fn adds_of(&self, element: &Value) -> &[&'a Operation] {
        self.elements
            .get(element)
            .map_or(&[], |updates| &updates.added)
    }

    /// Returns the nodes at which a final read of the whole set misses `element`, sorted by name.
    fn nodes_without(&self, element: &Value) -> Vec<&'a str> {
        let mut nodes = BTreeSet::new();
        for read in self.ops.iter().filter_map(SetRead::parse) {
            let is_final = self.finals.contains(&read.op.invoked);
            if is_final && read.asked.is_none() && !read.found.contains(element) {
                nodes.extend(read.op.node.as_deref());
            }
        }
        Vec::from_iter(nodes)
    }
}

/// Collects, for each element, the updates that may have taken effect, and whether a read saw the
/// element.
fn index_elements<'a, 'v>(ops: &'v [ParsedOp<'a, Set>]) -> FxHashMap<&'v Value, ElementOps<'a>> {
    let mut elements: FxHashMap<&Value, ElementOps<'a>> = FxHashMap::default();
    for ParsedOp { op, call, returned } in ops.iter().filter(|parsed| may_count(parsed.op)) {
        match call {
            ElementsCall::Add(element) => elements.entry(element).or_default().added.push(op),
            // A remove that found nothing removed nothing.
            ElementsCall::Remove(element) if *returned != Some(ElementsReturn::Whether(false)) => {
                let updates = elements.entry(element).or_default();
                updates.removed.push(op);
                if *returned == Some(ElementsReturn::Whether(true)) {
                    updates.confirmed_remove.get_or_insert(op);
                }
            }
            _ => {}
        }
    }

    for ParsedOp { call, returned, .. } in ops {
        for element in elements_read(call, returned.as_ref()) {
            if let Some(updates) = elements.get_mut(element) {
                updates.was_read = true;
            }
        }
    }
    elements
}
