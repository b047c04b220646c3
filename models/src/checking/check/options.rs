//! The options of a check.

use std::path::PathBuf;
use std::time::Duration;

use crate::checking::search::Order;
use crate::definition::bounds::{Bounds, Granularity, Reductions};
use crate::engine::Engine;

/// Options of a check.
#[derive(Clone, Debug)]
pub struct CheckOptions {
    /// The name of a seeded bug.
    pub bug: Option<String>,
    /// The point at which persists, the nodes' writes to disk, complete.
    pub granularity: Granularity,
    /// The bounds of the model.
    pub bounds: Bounds,
    /// The name of the prefix to start from.
    pub from: Option<String>,
    /// The name of the only property to check; `None` means all.
    pub property: Option<String>,
    /// The time limit.
    pub timeout: Option<Duration>,
    /// The memory limit for the process, in bytes. `None` means most of the host's memory.
    pub memory: Option<u64>,
    /// The number of threads.
    pub threads: usize,
    /// The reductions to use.
    pub reductions: Reductions,
    /// The engine that explores the model.
    pub engine: Engine,
    /// The file in which [`Engine::Compact`] saves the search every few minutes and when a limit
    /// ends it. An existing file is resumed.
    pub checkpoint: Option<PathBuf>,
    /// The folder for fingerprints that [`Engine::Compact`] moves out of memory, once the process
    /// uses `memory` bytes or half of the host's memory.
    pub spill: Option<PathBuf>,
    /// The order in which states are expanded.
    pub order: Order,
    /// A salt for fingerprints. Two states whose fingerprints collide, so that one is never
    /// visited, do not collide with another salt.
    pub salt: u64,
    /// True if equal nodes and messages are stored only once, and steps are cached. Without that, a
    /// search gives the same result more slowly, and serves as a reference.
    pub interned: bool,
}

impl CheckOptions {
    /// The default options.
    pub fn new(bounds: Bounds) -> Self {
        CheckOptions {
            bug: None,
            granularity: Granularity::Staged,
            bounds,
            from: None,
            property: None,
            timeout: None,
            memory: None,
            threads: std::thread::available_parallelism().map_or(1, usize::from),
            reductions: Reductions::ALL,
            engine: Engine::Stateright,
            checkpoint: None,
            spill: None,
            order: Order::DepthFirst,
            salt: 0,
            interned: true,
        }
    }
}
