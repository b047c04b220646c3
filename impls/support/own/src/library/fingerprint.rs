//! Tests whether a library's fingerprints are complete. A fingerprint is a text that should contain
//! everything that decides how a node reacts. One that leaves something out would hide states from
//! a search. The test gives the same input to two nodes with the same fingerprint, and compares
//! their reactions.

use std::cell::Cell;
use std::sync::{Mutex, PoisonError};

use tribunal_search::{differently, report_flaw};

use super::node::NodeInput;
use super::{Call, HostedNode, Library};

/// The number of initial comparisons that are never skipped. Later, only one in `COMPARE_EVERY` is
/// made.
const COMPARE_FIRST: u64 = 1_000;
const COMPARE_EVERY: u64 = 64;

/// The number of initial comparisons that try every sampled input. A fingerprint that leaves much
/// out makes few states, so there may be no later comparison to try the input that reveals it.
const COMPARE_THOROUGHLY: u64 = 32;

/// The maximum number of inputs that are sampled for one state.
const SAMPLES_MAX: usize = 8;

/// The number of times that a comparison repeats a tick or a timeout.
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

    /// Returns the inputs for the comparison with this number: all of them at first, and later only
    /// one.
    fn pick(&self, number: u64) -> Vec<NodeInput<Call<L>>> {
        let tried = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if number < COMPARE_THOROUGHLY {
            return tried.clone();
        }
        let place = number as usize % tried.len().max(1);
        tried.get(place).cloned().into_iter().collect()
    }
}

/// Gives two nodes with the same fingerprint the same input, and reports a difference.
pub(super) fn compare_nodes<L: Library>(one: &HostedNode<L>, other: &HostedNode<L>) {
    // The count is per thread. A search has its own threads, so another check in this process, as
    // in `cargo test`, does not use up its first comparisons.
    thread_local!(static COUNT: Cell<u64> = const { Cell::new(0) });
    let count = COUNT.replace(COUNT.get() + 1);
    if count >= COMPARE_FIRST && !count.is_multiple_of(COMPARE_EVERY) {
        return;
    }
    // Use the samples of the first node that has any.
    let tried = [one, other].map(|node| node.samples.pick(count));
    let inputs = tried.into_iter().find(|inputs| !inputs.is_empty());
    for input in inputs.unwrap_or_default() {
        compare_answers(one, other, input);
    }
}

fn compare_answers<L: Library>(
    one: &HostedNode<L>,
    other: &HostedNode<L>,
    input: NodeInput<Call<L>>,
) {
    // Repeat ticks and timeouts: only they can certainly occur again, and the fingerprint may leave
    // out a counter of them.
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
        report_flaw((L::NAME, one.setup().bug), || {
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
