//! Helpers of the call interner, which numbers the calls on an object for the checker of
//! linearizability. Calls with the same arguments and response form a *class*, and share its
//! number.
//!
//! The interner is generic, so it is compiled again for each specification. These functions need no
//! types, and are kept apart so that they are compiled only once.

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use crate::heap_size;
use crate::linearizability::calls::object::{ElementIndex, Usage};
use crate::linearizability::limiter::Limiter;

/// Maps each class through `renumber`, which is called only once for each distinct class. The
/// interner uses this when it copies some calls into a smaller object, where they get new numbers.
pub(super) fn map_cached(classes: &[u32], renumber: &mut dyn FnMut(u32) -> u32) -> Vec<u32> {
    let mut cache: FxHashMap<u32, u32> = FxHashMap::default();
    let cached = |&class: &u32| *cache.entry(class).or_insert_with(|| renumber(class));
    classes.iter().map(cached).collect()
}

/// Numbers the elements of a container, such as a set or a queue, and records which of them each
/// class adds, removes or sees. With this index, a counterexample can be reduced to the calls on a
/// few elements. `lists_all` is true if responses list all elements, as the reads of a set do.
///
/// Returns `None` if `usage_of` does for some class, or if `limiter` reports that time or memory
/// has run out.
pub(super) fn index_elements(
    classes: usize,
    lists_all: bool,
    usage_of: &dyn Fn(usize) -> Option<Usage<Value>>,
    limiter: &mut Limiter<'_>,
) -> Option<ElementIndex> {
    let mut elements = ElementNumbers::default();
    let mut uses = Vec::new();
    let mut bytes = 0;

    for class in 0..classes {
        let usage = usage_of(class)?;
        bytes += match &usage {
            Usage::Listed(listed) => heap_size::allocated(listed.len() * size_of::<u32>()),
            // An element is stored twice: in the list and in the map.
            Usage::Element(element) => 2 * (size_of::<Value>() + heap_size::value(element)),
            // These calls name no element.
            Usage::Any | Usage::None | Usage::Whole => 0,
        };
        if !limiter.allows(|| bytes) {
            return None;
        }
        uses.push(usage.map(|element| elements.intern(element)));
    }

    Some(ElementIndex {
        lists_all,
        elements: elements.values,
        uses,
    })
}

/// Numbers elements in the order of their first occurrence.
#[derive(Default)]
struct ElementNumbers {
    values: Vec<Value>,
    numbers: FxHashMap<Value, u32>,
}

impl ElementNumbers {
    fn intern(&mut self, element: Value) -> u32 {
        *self.numbers.entry(element).or_insert_with_key(|element| {
            self.values.push(element.clone());
            self.values.len() as u32 - 1
        })
    }
}
