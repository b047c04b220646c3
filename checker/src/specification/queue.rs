//! A FIFO queue.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `enqueue` | the element, not null | null, true, or the element again |
//! | `dequeue` | null | the first element, which is removed; null if the queue was empty |
//! | `peek` | null | the first element; null if the queue is empty |
//!
//! The initial value is null or a list that begins with the first element. A failed dequeue proves
//! nothing. This is Knossos' `fifo-queue`, with peek and the empty response of PolyLin and LiMo.
//! There is no `unordered-queue`: a state could not tell which element a dequeue of unknown outcome
//! removed.

use tribunal_histories::objects;

use super::sequence::{End, Sequence, SequenceKind, SequenceOp};

/// The specification of a queue; the [module](self) lists its operations.
pub type Queue = Sequence<QueueWords>;

/// The names of a queue's operations.
#[derive(Clone, Debug)]
pub enum QueueWords {}

impl SequenceKind for QueueWords {
    const WORDS: &'static [(&'static str, SequenceOp, End)] = &[
        ("enqueue", SequenceOp::Put, End::Back),
        ("dequeue", SequenceOp::Take, End::Front),
        ("peek", SequenceOp::Look, End::Front),
    ];
    const FUNCTIONS: &'static [&'static str] = objects::QUEUE;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check, is_valid};

    #[test]
    fn a_queue_keeps_the_laws() {
        check::<Queue>(
            &["null", "[1,2]"],
            &[
                (0, "enqueue", "1", "[null,1]"),
                (0, "enqueue", "2", "[true]"),
                (0, "dequeue", "null", "[null,1,2]"),
                (0, "peek", "null", "[null,1,2]"),
            ],
        );
    }

    #[test]
    fn the_oldest_element_is_dequeued_first() {
        let held = "
            0 enqueue 1 -> 1
            0 enqueue 2 -> null
            1 peek null -> 1
            1 dequeue null -> ";
        assert!(is_valid::<Queue>("null", &format!("{held}1")));
        assert!(!is_valid::<Queue>("null", &format!("{held}2")));
        assert!(!is_valid::<Queue>("null", &format!("{held}null")));
    }

    #[test]
    fn an_open_enqueue_may_be_seen_once() {
        let seen = "
            0 invoke enqueue 1
            1 dequeue null -> 1
            1 dequeue null -> ";
        assert!(is_valid::<Queue>("null", &format!("{seen}null")));
        assert!(!is_valid::<Queue>("null", &format!("{seen}1")));
    }

    #[test]
    fn malformed_queue_operations_are_refused() {
        assert_errors::<Queue>(
            &[
                "enqueue null",
                "enqueue 1 -> 2",
                "enqueue 1 -> false",
                "pop null",
            ],
            "
            enqueue null: expected an element, found null
            enqueue 1 -> 2: expected null, true or 1, found 2
            enqueue 1 -> false: expected null, true or 1, found false
            pop null: expected an operation (enqueue, dequeue, peek), found \"pop\"",
        );
    }
}
