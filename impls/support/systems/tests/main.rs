//! Tests that need whole systems. They are here because the crates that they test must not depend
//! on the systems, which depend on them.
//!
//! | module | tests |
//! |---|---|
//! | `hosts` | the observations of a protocol in a search, in seeds and on a server |
//! | `models` | the model checker and the simulator, and the model of each system |
//! | `scripts` | the state machine of each system, step by step |
//! | `old_journals`, `old_traces`, `trace_lines` | the journals and traces that nodes leave |

#[cfg(unix)]
mod hosts;
mod models;
mod old_journals;
mod old_traces;
mod scripts;
mod trace_lines;
