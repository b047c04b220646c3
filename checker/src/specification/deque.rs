//! A double-ended queue.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `push_front`, `push_back` | the element, not null | null, true, or the element again |
//! | `pop_front`, `pop_back` | null | the element there, which is removed; null if the deque was empty |
//! | `peek_front`, `peek_back` | null | the element there; null if the deque is empty |
//!
//! The initial value is null or a list from front to back. The operations are those of PolyLin's
//! histories.

use tribunal_histories::objects;

use super::sequence::{End, Sequence, SequenceKind, SequenceOp};

/// The specification of a deque; the [module](self) lists its operations.
pub type Deque = Sequence<DequeWords>;

/// The names of a deque's operations.
#[derive(Clone, Debug)]
pub enum DequeWords {}

impl SequenceKind for DequeWords {
    const WORDS: &'static [(&'static str, SequenceOp, End)] = &[
        ("push_front", SequenceOp::Put, End::Front),
        ("pop_front", SequenceOp::Take, End::Front),
        ("peek_front", SequenceOp::Look, End::Front),
        ("push_back", SequenceOp::Put, End::Back),
        ("pop_back", SequenceOp::Take, End::Back),
        ("peek_back", SequenceOp::Look, End::Back),
    ];
    const FUNCTIONS: &'static [&'static str] = objects::DEQUE;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check, is_valid};

    #[test]
    fn a_deque_keeps_the_laws() {
        check::<Deque>(
            &["null", "[1,2]"],
            &[
                (0, "push_front", "1", "[null,1]"),
                (0, "push_back", "2", "[true]"),
                (0, "pop_front", "null", "[null,1,2]"),
                (0, "pop_back", "null", "[null,1,2]"),
                (0, "peek_front", "null", "[null,1,2]"),
                (0, "peek_back", "null", "[null,1,2]"),
            ],
        );
    }

    #[test]
    fn each_end_is_its_own() {
        let held = "
            0 push_front 1 -> null
            0 push_back 3 -> null
            1 peek_front null -> 1
            1 pop_back null -> 3
            1 peek_back null -> ";
        assert!(is_valid::<Deque>("[2]", &format!("{held}2")));
        assert!(!is_valid::<Deque>("[2]", &format!("{held}1")));
    }

    #[test]
    fn malformed_deque_operations_are_refused() {
        assert_errors::<Deque>(
            &["push_front null", "push_back 1 -> 2"],
            "
            push_front null: expected an element, found null
            push_back 1 -> 2: expected null, true or 1, found 2",
        );
    }
}
