//! Fake links for tests that do not concern the network.

use std::time::Duration;

use tribunal_nemesis::links::{Counters, DrainResult, Link, LinkError, Probe};
use tribunal_nemesis::{BoxFuture, Cut, Network};

/// A network that accepts every cut and does nothing.
pub struct InertNetwork;

impl Network for InertNetwork {
    fn cut(&self, _: Link, _: Cut) -> Result<(), LinkError> {
        Ok(())
    }
    fn heal(&self, _: Link, _: Cut) -> Result<(), LinkError> {
        Ok(())
    }
    fn heal_all(&self) {}
    fn cut_of(&self, _: Link) -> Option<Cut> {
        None
    }
    fn counters(&self, _: Link) -> Counters {
        Counters::default()
    }
    fn probe(&self, _: Link, _: Duration) -> BoxFuture<'_, Probe> {
        Box::pin(async { Probe::Passed })
    }
    fn settled(&self, _: Link, _: Duration) -> BoxFuture<'_, DrainResult> {
        Box::pin(async { DrainResult::Delivered })
    }
}
