//! A `ModelSystem` without its types, as searches and simulations see it.
//!
//! Generic code is compiled again for each protocol, which slows down every build. So searches and
//! simulations are compiled once. They keep nodes and messages as opaque values, whose types begin
//! with `Any`, and call the system through the traits here. `typed` implements the traits for every
//! `ModelSystem`.
//!
//! | file | type | has the system's |
//! |---|---|---|
//! | `spec.rs` | `SystemSpec` | constants and associated functions, which need no bounds |
//! | `handler.rs` | `DynHandler`, `DynStepper` | state machines, for searches and for simulations |
//! | `observer.rs` | `DynObserver` | records of the past, such as the clients' history |
//! | `judge.rs` | `DynJudge` | properties and goals |
//! | `formatter.rs` | `DynFormatter` | descriptions for reports, and prefixes |
//!
//! Many members only forward the item of `ModelSystem` that has their name, where they are
//! documented in full.

mod formatter;
mod handler;
mod judge;
mod observer;
mod spec;

pub(crate) use self::formatter::{
    AnyPrefix, AnyPrefixStep, DynFormatter, MessageFilter, StepPattern,
};
pub(crate) use self::handler::{
    AnyAdminOp, AnyClientOp, AnyInput, AnyOutput, DynHandler, DynStepper, NodeRef, RawReaction,
    StepEffects, TimerChange,
};
pub(crate) use self::judge::{AnyGoal, AnyProperty, CheckKind, DynJudge, NodeSize, RecoveryRules};
pub(crate) use self::observer::{
    AnswerFlags, ClientEvents, DynObserver, FirstViolation, GhostUpdate, HistoryCheck,
    HistoryVerdict, OnlyProperty,
};
pub(crate) use self::spec::SystemSpec;

/// A system within given bounds, with its types erased.
pub(crate) trait DynSystem: DynHandler + DynObserver + DynJudge + DynFormatter {}

impl<T: DynHandler + DynObserver + DynJudge + DynFormatter> DynSystem for T {}
