//! Prints the outputs of a state machine, input by input, for tests to compare.

use std::fmt::Debug;

use crate::machine::{Context, Input, Machine, Output, Outputs};

/// Recovers a node from `durable`, and feeds it the inputs of `before` and then of `inputs`. Prints
/// the outputs for each of `inputs`, one per line, and the final state.
pub fn format_outputs<M: Machine, S: Debug>(
    config: &M::Config,
    durable: &M::Durable,
    before: Vec<Input<M>>,
    inputs: Vec<Input<M>>,
    state: fn(&M) -> S,
) -> String {
    let context = Context::untimed(config);
    let mut outputs = Outputs::new();
    let mut node = M::recover(context, durable, &mut outputs);
    for input in before {
        node.step(context, input, &mut outputs);
    }
    // Discard the outputs of the recovery and of `before`.
    outputs.take();
    let mut text = String::new();
    for input in inputs {
        text += &format!("> {input:?}\n");
        node.step(context, input, &mut outputs);
        for output in outputs.take() {
            if !matches!(output, Output::SetTimer { .. } | Output::CancelTimer(_)) {
                text += &format!("  {output:?}\n");
            }
        }
    }
    text += &format!("= {:?}\n", state(&node));
    text
}

#[doc(hidden)] // former names
pub use self::format_outputs as shown;
