//! The source of a node's free choices.

use tribunal_machine::choices::Choices;

/// Decides the free choices of each call of the state machine: at random, or as a harness dictates.
pub(in crate::runtime) struct ChoiceSource {
    /// The seed of the next call; `None` while a harness scripts the node.
    seed: Option<u64>,
    /// The cases that the harness has chosen, and that no call has used yet.
    given: Vec<u8>,
    /// True if the state machine has reached a choice for which the harness gave no case.
    pub(super) was_open: bool,
}

impl ChoiceSource {
    pub(in crate::runtime) fn random(seed: u64) -> Self {
        ChoiceSource {
            seed: Some(seed),
            given: Vec::new(),
            was_open: false,
        }
    }

    pub(in crate::runtime) fn given(given: Vec<u8>) -> Self {
        ChoiceSource {
            seed: None,
            given,
            was_open: false,
        }
    }

    /// Runs one call of the state machine with its choices.
    pub(super) fn answer<T>(&mut self, call: impl FnOnce(&mut Choices) -> T) -> T {
        if let Some(seed) = &mut self.seed {
            *seed = seed.wrapping_add(1);
            return call(&mut Choices::random(*seed));
        }

        let mut choices = Choices::given(self.given.clone());
        let result = call(&mut choices);
        // Keep the cases that this call has not used for the next call.
        let used = choices.made().len().min(self.given.len());
        self.given.drain(..used);
        self.was_open |= choices.into_open().is_some();
        result
    }
}
