//! Tests of real nodes, with state machines that exist only for these tests.

mod panics;
mod sessions;
