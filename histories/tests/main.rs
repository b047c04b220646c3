//! The crate's integration tests, in one program so that only one is built.

mod any_bytes;
mod formats;
