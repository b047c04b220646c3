//! Nodes with machines that only tests have.

mod panics;
mod sessions;
