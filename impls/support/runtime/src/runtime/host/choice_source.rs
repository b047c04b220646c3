//! Decides a server's *free choices*.
//!
//! A state machine has no randomness of its own. Where a protocol may do either of several things,
//! such as vote to commit or to abort, it lists the alternatives, and lets its host pick one. A
//! *case* is the index of the chosen alternative.
//!
//! A server normally picks at random. But when a harness *scripts* the node, to repeat a path of
//! the model checker on real processes, the harness supplies the cases of that path.

use tribunal_machine::choices::Choices;

/// Supplies the cases for each *call* of the state machine: its start, or one step.
pub(in crate::runtime) struct ChoiceSource {
    /// The seed of the next call; `None` while a harness scripts the node.
    seed: Option<u64>,
    /// The cases that the harness has chosen, and that no call has used yet.
    given: Vec<u8>,
    /// True if the state machine has reached a choice for which the harness gave no case. It has
    /// then taken the first alternative, and is ahead of the script. `scripted.rs` reports that to
    /// the harness.
    pub(super) has_run_out: bool,
}

impl ChoiceSource {
    pub(in crate::runtime) fn random(seed: u64) -> Self {
        ChoiceSource {
            seed: Some(seed),
            given: Vec::new(),
            has_run_out: false,
        }
    }

    pub(in crate::runtime) fn given(given: Vec<u8>) -> Self {
        ChoiceSource {
            seed: None,
            given,
            has_run_out: false,
        }
    }

    /// Runs one call of the state machine with its choices.
    pub(super) fn during<T>(&mut self, call: impl FnOnce(&mut Choices) -> T) -> T {
        if let Some(seed) = &mut self.seed {
            *seed = seed.wrapping_add(1);
            return call(&mut Choices::random(*seed));
        }

        let mut choices = Choices::given(self.given.clone());
        let result = call(&mut choices);
        // Keep the cases that this call has not used for the next call.
        let used = choices.made().len().min(self.given.len());
        self.given.drain(..used);
        // An *open* choice is one that had no case.
        self.has_run_out |= choices.into_open().is_some();
        result
    }
}
