//! The last fault, which begins when all others are healed.

use std::time::{Duration, Instant};

use super::{LatestStart, Nemesis};
use crate::cluster::BoxFuture;
use crate::inject::RetryUntil;
use crate::schedule::LastFault;

const POLL_INTERVAL: Duration = Duration::from_millis(2);

impl Nemesis {
    /// Installs the last fault after [`Nemesis::heal_all`], and returns whether it took effect.
    pub fn strike_last<'a>(&'a self, last: &'a LastFault, id: u64) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            self.core.stop.send_replace(false);
            let by = Instant::now() + self.core.limits.ready;
            let is_whole = || self.core.cluster.may_damage();
            let whole = self.core.retry(RetryUntil::Heal(by), is_whole).await;
            if whole.is_err() {
                return false;
            }
            let (fault, now) = (last.scheduled(), Instant::now());
            let (usual, if_only) = (now + fault.lasts, now + fault.lasts);
            tokio::spawn(self.fault_task(id, fault, now, LatestStart { usual, if_only }));
            while !self.core.running.is_closed() {
                let report = self.core.lock().reports.get(&id).cloned();
                if report.is_some_and(|report| report.effective) {
                    return true;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            false
        })
    }
}
