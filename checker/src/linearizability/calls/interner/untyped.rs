//! The parts of the call interner that need only numbers, and so are compiled only once.
//!
//! The call interner numbers the calls on an object for the checker of linearizability. Calls with
//! the same arguments and response form a *class*, and share its number.

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use crate::heap_size;
use crate::linearizability::calls::object::{ElementIndex, Usage};
use crate::linearizability::limiter::Limiter;

/// Maps each number through `name`, which is called only once for each distinct number.
pub(super) fn map_cached(numbers: &[u32], name: &mut dyn FnMut(u32) -> u32) -> Vec<u32> {
    let mut known: FxHashMap<u32, u32> = FxHashMap::default();
    let renamed = |&number: &u32| *known.entry(number).or_insert_with(|| name(number));
    numbers.iter().map(renamed).collect()
}

/// Indexes the elements that each class of calls concerns. Returns `None` if that is unknown for
/// some class, or if `limiter` stops. `lists_all` is true if responses list all elements, as the
/// reads of a set do.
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
