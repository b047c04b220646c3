//! A LIFO stack.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `push` | the element, not null | null, true, or the element again |
//! | `pop` | null | the top element, which is removed; null if the stack was empty |
//! | `peek` | null | the top element; null if the stack is empty |
//!
//! The initial value is null or a list that ends with the top element. A failed pop proves nothing.
//! The operations are those of PolyLin's and LiMo's histories.

use tribunal_histories::objects;

use super::sequence::{End, Sequence, SequenceKind, SequenceOp};

/// The specification of a stack; the [module](self) lists its operations.
pub type Stack = Sequence<StackWords>;

/// The names of a stack's operations.
#[derive(Clone, Debug)]
pub enum StackWords {}

impl SequenceKind for StackWords {
    const WORDS: &'static [(&'static str, SequenceOp, End)] = &[
        ("push", SequenceOp::Put, End::Back),
        ("pop", SequenceOp::Take, End::Back),
        ("peek", SequenceOp::Look, End::Back),
    ];
    const FUNCTIONS: &'static [&'static str] = objects::STACK;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check, is_valid};

    #[test]
    fn a_stack_keeps_the_laws() {
        check::<Stack>(
            &["null", "[1,2]"],
            &[
                (0, "push", "1", "[null,1]"),
                (0, "push", "2", "[true]"),
                (0, "pop", "null", "[null,1,2]"),
                (0, "peek", "null", "[null,1,2]"),
            ],
        );
    }

    #[test]
    fn the_newest_element_is_popped_first() {
        let held = "
            0 push 2 -> null
            1 peek null -> 2
            1 pop null -> 2
            1 pop null -> ";
        assert!(is_valid::<Stack>("[1]", &format!("{held}1")));
        assert!(!is_valid::<Stack>("[1]", &format!("{held}2")));
        assert!(!is_valid::<Stack>("[1]", &format!("{held}null")));
    }

    #[test]
    fn malformed_stack_operations_are_refused() {
        assert_errors::<Stack>(
            &["push null", "push 1 -> [1]", "dequeue null"],
            "
            push null: expected an element, found null
            push 1 -> [1]: expected null, true or 1, found [1]
            dequeue null: expected an operation (push, pop, peek), found \"dequeue\"",
        );
    }
}
