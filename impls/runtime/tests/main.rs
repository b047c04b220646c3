//! Nodes with machines that only tests have, and what earlier nodes left.

mod old_journals;
mod panics;
mod sessions;
