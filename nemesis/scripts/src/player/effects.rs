//! Plays the steps that wait for a fault to take effect: `await effect` and `await survivors`. The
//! nemesis reports an effect once it has evidence, such as a file call that a disk error has
//! failed. A *held* fault lasts until a later step heals it.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Miss, POLL_INTERVAL, Round, Stage};
use crate::heal::FaultFilter;
use crate::wait::Wait;

impl<S: Stage> Round<'_, S> {
    /// Waits until the held fault has taken effect, and every node that it has spared serves
    /// requests.
    pub(super) async fn await_survivors(&mut self) -> Result<(), Miss> {
        // The dry run (`Outline`) has refused every script that lacks such a fault.
        let held = self.held().next().expect("the outline has found one");
        let (id, fault) = (held.id, held.fault.clone());
        self.await_effect_of(id, self.stage.request_limit()).await?;
        self.stage.await_survivors(&fault).await
    }

    /// Waits for the latest fault to take effect. With `--escalate`, retries once with a stronger
    /// fault.
    pub(super) async fn await_effect(&mut self, wait: &Wait) -> Result<(), Miss> {
        let limit = wait.within.unwrap_or(self.stage.request_limit());
        let id = self.latest(&FaultFilter::default()).id;
        // A script may put optional faults on several targets, because it does not know which of
        // them has traffic. The effect of any is then enough.
        if wait.escalate.is_none()
            && self.held().count() > 1
            && self.held().all(|it| it.step.order.is_optional)
        {
            return self.await_any_effect(limit).await;
        }

        let result = self.await_effect_of(id, limit).await;
        if result.is_ok() || wait.escalate.is_none() {
            return result;
        }

        // Heal the fault and remove it from the round. Then begin it again, with the new strength.
        let mut retried = self.faults.pop().expect("it was the latest");
        self.stage.release(id);
        self.await_end_of(id, retried.step, limit).await;
        retried.fault.strength = wait.escalate;
        self.start_fault(retried.position, retried.step, retried.fault)
            .await?;

        let id = self.latest(&FaultFilter::default()).id;
        self.await_effect_of(id, limit).await
    }

    async fn await_any_effect(&self, limit: Duration) -> Result<(), Miss> {
        let deadline = Instant::now() + limit;
        while !self.held().any(|it| self.has_effect(it.id)) {
            if Instant::now() >= deadline {
                return Err(Miss::Goal("no fault took effect".to_owned()));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn await_effect_of(&self, id: u64, limit: Duration) -> Result<(), Miss> {
        let deadline = Instant::now() + limit;
        while !self.has_effect(id) && !self.stage.has_ended(id) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        if self.has_effect(id) {
            return Ok(());
        }
        Err(Miss::Goal("no fault took effect".to_owned()))
    }
}
