//! The parts of an interner that need only numbers.

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use crate::heap_size;
use crate::linearizability::calls::object::{ElementIndex, Usage};
use crate::linearizability::limiter::Limiter;

/// The new `name` of each number, with a single call for equal numbers.
pub(super) fn map_cached(numbers: &[u32], name: &mut dyn FnMut(u32) -> u32) -> Vec<u32> {
    let mut known: FxHashMap<u32, u32> = FxHashMap::default();
    let renamed = |&number: &u32| *known.entry(number).or_insert_with(|| name(number));
    numbers.iter().map(renamed).collect()
}

/// The elements that the classes concern; `None` if one of these is unknown, or if `limiter` stops.
pub(super) fn index_elements(
    classes: usize,
    is_seen_whole: bool,
    about: &dyn Fn(usize) -> Option<Usage<Value>>,
    limiter: &mut Limiter<'_>,
) -> Option<ElementIndex> {
    let mut numbers: FxHashMap<Value, u32> = FxHashMap::default();
    let mut elements = Vec::new();
    let mut bytes = 0;
    let mut number = |element: Value| {
        let next = elements.len() as u32;
        *numbers.entry(element).or_insert_with_key(|element| {
            elements.push(element.clone());
            next
        })
    };
    let each = (0..classes).map(|class| {
        let about = about(class)?;
        bytes += match &about {
            Usage::Listed(listed) => heap_size::allocated(listed.len() * size_of::<u32>()),
            Usage::Element(element) => 2 * (size_of::<Value>() + heap_size::value(element)),
            Usage::Any | Usage::None | Usage::Whole => 0,
        };
        limiter.allows(|| bytes).then(|| about.map(&mut number))
    });
    let about = each.collect::<Option<Vec<_>>>()?;
    Some(ElementIndex {
        lists_all: is_seen_whole,
        elements,
        uses: about,
    })
}
