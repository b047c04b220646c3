//! Tries the parallel drivers of images together, before the load. Antithesis starts them side by
//! side, and sets them no time limit. So one may wait for another, as a player does for its
//! opponent, or may run for hours.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tribunal_adapter::BoxFuture;
use tribunal_terminal::units::plural;

use super::OwnTests;

/// The time that the load waits for the first execution of each driver. It is longer than the time
/// for which a failing one is repeated, so that a broken driver is still refused before any fault.
const TRIAL_TIME: Duration = Duration::from_secs(15);

type Drivers = JoinSet<anyhow::Result<()>>;

#[derive(Default)]
pub struct JointTrial {
    /// The executions that outlast the trial. They keep running, since a kill could leave data that
    /// their authors do not expect.
    running: Mutex<Drivers>,
    has_long_drivers: AtomicBool,
}

impl JointTrial {
    /// Hands the executions that have outlasted the trial to the load.
    pub fn take_running(&self) -> Drivers {
        std::mem::take(&mut self.running.lock())
    }

    /// Returns whether a driver has outlasted the trial. A later timeout then shows no hang.
    pub fn has_long_drivers(&self) -> bool {
        self.has_long_drivers.load(Ordering::Relaxed)
    }
}

impl OwnTests {
    /// Starts those drivers at once. A driver that fails without faults causes a usage error.
    pub(super) async fn try_drivers_together(self: &Arc<Self>) -> anyhow::Result<()> {
        let mut drivers = Drivers::new();
        let commands = self.plan().commands.iter();
        for command in commands.filter(|it| it.may_need_company()) {
            let (tests, command) = (Arc::clone(self), command.clone());
            let trial = async move {
                let _turn = tests.turn.read().await;
                tests.warm_up(&command, &|| false).await
            };
            drivers.spawn(Box::pin(trial) as BoxFuture<'static, _>);
        }

        let deadline = Instant::now() + TRIAL_TIME;
        while let Ok(Some(ended)) = timeout_at(deadline, drivers.join_next()).await {
            ended??;
        }
        if drivers.is_empty() {
            return Ok(());
        }

        let count = plural(drivers.len() as u64, "parallel driver");
        let line = format!("the load begins beside {count} that did not end in the trial");
        self.run.progress.print_line(&line);

        let trial = &self.joint_trial;
        trial.has_long_drivers.store(true, Ordering::Relaxed);
        *trial.running.lock() = drivers;
        Ok(())
    }
}
