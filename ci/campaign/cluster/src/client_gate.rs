//! Holds clients back or hurries them, and tells when none of them has an open operation.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

/// Lets clients begin operations, except during a pause.
#[derive(Default)]
pub struct ClientGate(watch::Sender<GateState>);

#[derive(Clone, Copy, Default)]
struct GateState {
    open_operations: usize,
    pauses: usize,
    bursts: usize,
    /// The pause before each operation, while the system recovers.
    rest: Duration,
}

/// An open operation. It counts until this is dropped.
pub struct OperationGuard(Arc<ClientGate>);

/// No client begins an operation until this is dropped.
pub struct PauseGuard(Arc<ClientGate>);

/// Clients ignore their rate until this is dropped.
pub struct BurstGuard(Arc<ClientGate>);

/// Clients rest before each operation until this is dropped.
pub struct RestGuard(Arc<ClientGate>);

impl ClientGate {
    pub fn begin_burst(self: &Arc<Self>) -> BurstGuard {
        self.0.send_modify(|state| state.bursts += 1);
        BurstGuard(Arc::clone(self))
    }

    pub fn slow_down(self: &Arc<Self>, rest: Duration) -> RestGuard {
        self.0.send_modify(|state| state.rest = rest);
        RestGuard(Arc::clone(self))
    }

    pub fn is_in_burst(&self) -> bool {
        self.0.borrow().bursts > 0
    }

    /// Waits until a client may begin an operation.
    pub async fn enter(self: &Arc<Self>) -> OperationGuard {
        let mut state = self.0.subscribe();
        let rest = state.borrow().rest;
        if !rest.is_zero() {
            let _ = timeout(rest, state.wait_for(|state| state.rest.is_zero())).await;
        }

        loop {
            let begins = self.0.send_if_modified(|state| {
                state.open_operations += usize::from(state.pauses == 0);
                state.pauses == 0
            });
            if begins {
                return OperationGuard(Arc::clone(self));
            }
            // The sender lives as long as this.
            let _ = state.wait_for(|state| state.pauses == 0).await;
        }
    }

    /// Stops clients, and waits until all open operations have their answers. Returns whether that
    /// was so within `limit`.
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

impl Drop for RestGuard {
    fn drop(&mut self) {
        self.0.0.send_modify(|state| state.rest = Duration::ZERO);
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
    async fn silence_begins_after_the_last_answer_and_no_client_speaks_during_it() {
        let gate = Arc::new(ClientGate::default());
        let operation = gate.enter().await;
        let answer = async { drop(operation) };
        let ((pause, is_idle), ()) = tokio::join!(gate.close(Duration::MAX), answer);
        assert!(is_idle);
        tokio::select! {
            biased;
            _ = gate.enter() => panic!("a client spoke"),
            () = tokio::task::yield_now() => {}
        }
        drop(pause);
        let _hangs = gate.enter().await;
        assert!(!gate.close(Duration::ZERO).await.1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_rests_only_while_the_gate_is_slow() {
        let gate = Arc::new(ClientGate::default());
        let began = tokio::time::Instant::now();
        let slow = gate.slow_down(Duration::from_secs(1));
        drop(gate.enter().await);
        assert_eq!(began.elapsed(), Duration::from_secs(1));

        let _ = tokio::join!(gate.enter(), async { drop(slow) });
        assert_eq!(began.elapsed(), Duration::from_secs(1));
    }
}
