//! Ends the load: heals all faults, and then waits for the open operations and for the user's test
//! commands, which may need the heal in order to finish.

use tokio::task::JoinSet;
use tribunal_cluster::workers::join_all;
use tribunal_terminal::exit::is_usage;
use tribunal_terminal::interrupt::Interrupt;

use super::LoadTasks;
use crate::Conductor;

impl Conductor<'_> {
    pub(super) async fn heal(
        &mut self,
        tasks: &mut LoadTasks,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<()> {
        self.running.live.maintenance.stop();
        if let Some(tests) = &self.tests {
            tests.end_load();
        }

        // The last round may already have tried to heal everything. If that has failed, it has used
        // up the time limit, so do not try again.
        let has_no_failed_heal = self.course.healing.complete();
        if has_no_failed_heal {
            self.course.healing = tasks.nemesis.heal_all().await;
        }

        self.end_tests(&mut tasks.test_tasks, interrupt).await?;
        tasks.workers.join().await?;
        self.collect_exits();
        Ok(())
    }

    /// Waits for the test commands that are still running after the heal. Kills them instead if the
    /// run ends early.
    async fn end_tests(
        &mut self,
        test_tasks: &mut JoinSet<anyhow::Result<()>>,
        interrupt: &mut Interrupt,
    ) -> anyhow::Result<()> {
        let Some(tests) = &self.tests else {
            return Ok(());
        };
        // A node that has exited by itself stays down, and a test may wait for it until the test's
        // time limit. So such an exit ends the run early too.
        let ends_early = self.course.has_ended_early() || !self.running.exits.is_empty();
        if !ends_early {
            let must_kill = false;
            tests.end_heal(must_kill);
            tokio::select! {
                ended = join_all(test_tasks) => return ended,
                () = interrupt.wait() => self.course.interrupted = true,
            }
        }

        // Kill the tests. The run already has its result, so ignore errors about their set-up.
        let must_kill = true;
        tests.end_heal(must_kill);
        while let Err(error) = join_all(test_tasks).await {
            if !is_usage(&error) {
                return Err(error);
            }
        }
        Ok(())
    }
}
