//! Random histories for property tests of checkers: the generators of [`crate::generate`] as
//! proptest strategies.
//!
//! A generator simulates clients of one object. Its `Shape` fixes the kind of object, and the
//! numbers of clients and keys. Its *script* is a list of random numbers, each of which selects one
//! *move* of a client. An operation usually takes three moves: it is invoked, takes effect, and
//! completes. If a test fails, proptest shrinks the script, and so the history.

use std::ops::Range;

use proptest::collection::vec;
use proptest::prelude::{Strategy, any};

use crate::History;
use crate::generate::{self, Shape, transactions};

/// Linearizable histories with this number of moves.
pub fn linearizable(shape: Shape, moves: Range<usize>) -> impl Strategy<Value = History> {
    vec(any::<u32>(), moves).prop_map(move |script| generate::linearizable(&shape, &script))
}

/// Histories with this number of moves and one violation.
pub fn violating(shape: Shape, moves: Range<usize>) -> impl Strategy<Value = History> {
    (vec(any::<u32>(), moves), any::<u32>())
        .prop_map(move |(script, choice)| generate::violating(&shape, &script, choice))
}

/// Histories of transactions with this number of moves.
#[doc(hidden)] // only for programs of earlier releases
pub fn transactional(
    shape: transactions::Shape,
    moves: Range<usize>,
) -> impl Strategy<Value = History> {
    vec(any::<u32>(), moves).prop_map(move |script| transactions::history(&shape, &script))
}
