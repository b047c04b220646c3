//! Explains why a history has no order: finds the smallest evidence, and shows it in words and as a
//! picture.
//!
//! | module | content |
//! |---|---|
//! | `explain`, `first_refuted` | the shortest prefix without an order |
//! | `furthest` | its longest partial orders |
//! | `evidence`, `elements`, `counters` | the few operations that refute it |
//! | `certificate` | an independent check of that evidence |
//! | [`witness`], `describe`, `lanes` | the evidence as data, in words and as a picture |

pub(crate) mod certificate;
pub(crate) mod counters;
pub(crate) mod describe;
pub(crate) mod elements;
pub(crate) mod evidence;
pub(crate) mod explain;
pub(crate) mod first_refuted;
pub(crate) mod furthest;
pub(crate) mod lanes;
pub mod witness;

#[cfg(test)]
mod window_tests;
