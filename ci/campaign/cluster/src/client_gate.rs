//! Pauses, slows down or speeds up the clients of a run, and detects when none of them has an open
//! operation.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;
use tribunal_nemesis::Node;

/// Lets clients begin operations, except during a pause.
#[derive(Default)]
pub struct ClientGate(watch::Sender<GateState>);

#[derive(Default)]
struct GateState {
    open_operations: usize,
    /// The number of live `PauseGuard`s.
    pauses: usize,
    /// The number of live `BurstGuard`s.
    bursts: usize,
    relief: Relief,
}

/// A reduction of the load, for a system that is slow to recover.
#[derive(Default, PartialEq, Eq)]
pub struct Relief {
    /// The pause before each operation.
    pub rest: Duration,
    /// The nodes whose clients wait.
    pub spared: Vec<Node>,
}

impl GateState {
    fn is_open_for(&self, node: Node) -> bool {
        self.pauses == 0 && !self.relief.spared.contains(&node)
    }
}

/// Counts one operation as open until the guard is dropped.
pub struct OperationGuard(Arc<ClientGate>);

/// Keeps all clients from beginning operations until the guard is dropped.
pub struct PauseGuard(Arc<ClientGate>);

/// Makes clients ignore their rate limit until the guard is dropped.
pub struct BurstGuard(Arc<ClientGate>);

impl ClientGate {
    pub fn begin_burst(self: &Arc<Self>) -> BurstGuard {
        self.0.send_modify(|state| state.bursts += 1);
        BurstGuard(Arc::clone(self))
    }

    pub fn set_relief(&self, relief: Relief) {
        self.0.send_if_modified(|state| {
            let is_new = state.relief != relief;
            state.relief = relief;
            is_new
        });
    }

    pub fn is_in_burst(&self) -> bool {
        self.0.borrow().bursts > 0
    }

    /// Waits until a client of this node may begin an operation.
    pub async fn enter(self: &Arc<Self>, node: Node) -> OperationGuard {
        let mut state = self.0.subscribe();
        let rest = state.borrow().relief.rest;
        if !rest.is_zero() {
            // End the rest early if the relief is lifted.
            let _ = timeout(rest, state.wait_for(|state| state.relief.rest.is_zero())).await;
        }

        loop {
            // Check and count in one step, so that `close` cannot miss an operation.
            let begins = self.0.send_if_modified(|state| {
                state.open_operations += usize::from(state.is_open_for(node));
                state.is_open_for(node)
            });
            if begins {
                return OperationGuard(Arc::clone(self));
            }
            // The wait cannot fail, because `self` holds the sender.
            let _ = state.wait_for(|state| state.is_open_for(node)).await;
        }
    }

    /// Pauses the clients, and waits until all open operations have their responses. The flag is
    /// true if that happened within `limit`.
    pub async fn close(self: &Arc<Self>, limit: Duration) -> (PauseGuard, bool) {
        self.0.send_modify(|state| state.pauses += 1);
        let pause = PauseGuard(Arc::clone(self));
        let mut state = self.0.subscribe();
        let is_idle = state.wait_for(|state| state.open_operations == 0);
        let is_idle = timeout(limit, is_idle).await.is_ok();
        (pause, is_idle)
    }
}

impl Drop for OperationGuard {
    fn drop(&mut self) {
        self.0.0.send_modify(|state| state.open_operations -= 1);
    }
}

impl Drop for BurstGuard {
    fn drop(&mut self) {
        self.0.0.send_modify(|state| state.bursts -= 1);
    }
}

impl Drop for PauseGuard {
    fn drop(&mut self) {
        self.0.0.send_modify(|state| state.pauses -= 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_pause_waits_for_open_operations_and_blocks_new_ones() {
        let gate = Arc::new(ClientGate::default());
        let operation = gate.enter(1).await;
        let answer = async { drop(operation) };
        let ((pause, is_idle), ()) = tokio::join!(gate.close(Duration::MAX), answer);
        assert!(is_idle);
        tokio::select! {
            biased;
            _ = gate.enter(1) => panic!("a client spoke"),
            () = tokio::task::yield_now() => {}
        }
        drop(pause);
        let _hangs = gate.enter(1).await;
        assert!(!gate.close(Duration::ZERO).await.1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_rests_only_while_the_gate_is_slow() {
        let gate = Arc::new(ClientGate::default());
        let began = tokio::time::Instant::now();
        gate.set_relief(Relief {
            rest: Duration::from_secs(1),
            spared: vec![2],
        });
        drop(gate.enter(1).await);
        assert_eq!(began.elapsed(), Duration::from_secs(1));

        let _ = tokio::join!(gate.enter(1), async { gate.set_relief(Relief::default()) });
        assert_eq!(began.elapsed(), Duration::from_secs(1));
    }
}
