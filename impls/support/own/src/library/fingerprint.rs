//! Tests whether fingerprints are complete. One that leaves something out would hide states.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use tribunal_search::{differently, flawed};

use super::node::NodeInput;
use super::{Call, HostedNode, Library};

/// Two nodes with the same fingerprint are always compared at first, and later only sometimes.
const COMPARE_FIRST: u64 = 1_000;
const COMPARE_EVERY: u64 = 64;

const SAMPLES_MAX: usize = 8;

const TICKS: usize = 8;

/// Inputs that a state has received, and which are thus possible in it.
pub(super) struct InputSamples<L: Library>(Mutex<Vec<NodeInput<Call<L>>>>);

impl<L: Library> Default for InputSamples<L> {
    fn default() -> Self {
        InputSamples(Mutex::default())
    }
}

impl<L: Library> InputSamples<L> {
    pub(super) fn add(&self, input: &NodeInput<Call<L>>) {
        let mut tried = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if tried.len() < SAMPLES_MAX {
            tried.push(input.clone());
        }
    }

    fn pick(&self, number: u64) -> Option<NodeInput<Call<L>>> {
        let tried = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let place = number as usize % tried.len().max(1);
        tried.get(place).cloned()
    }
}

/// Gives two nodes with the same fingerprint the same input, and reports a difference.
pub(super) fn compare_nodes<L: Library>(one: &HostedNode<L>, other: &HostedNode<L>) {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    if count >= COMPARE_FIRST && !count.is_multiple_of(COMPARE_EVERY) {
        return;
    }
    let tried = [one, other].map(|node| node.samples.pick(count));
    let Some(input) = tried.into_iter().flatten().next() else {
        return;
    };
    // Only time passes more than once with certainty, and what is left out may count it.
    let times = match input {
        NodeInput::Tick | NodeInput::Timeout => TICKS,
        _ => 1,
    };
    let [first, second] = [one, other].map(|node| {
        let mut live = node.rebuild();
        let text = (0..times).map(|_| {
            let actions = live.handle_input(&input, node.setup());
            let print = live.fingerprint().map(|print| format!("{print:?}"));
            format!("{actions:?}, then {}", print.unwrap_or_default())
        });
        text.collect::<Vec<_>>().join("; ")
    });
    if first != second {
        flawed(L::NAME, || {
            let text = match &input {
                NodeInput::Message(from, bytes) => {
                    format!("{} from {from}", L::show(&L::read(bytes)))
                }
                other => format!("{other:?}"),
            };
            format!(
                "the fingerprint of {} leaves something out. Two nodes had the same one; given \
                 {text}, one {}",
                one.setup().id,
                differently("answered", &first, &second)
            )
        });
    }
}
