//! The last fault, which begins when all others are healed.

use std::time::{Duration, Instant};

use super::{Nemesis, StartDeadlines};
use crate::cluster::BoxFuture;
use crate::inject::RetryUntil;
use crate::schedule::LastFault;

const POLL_INTERVAL: Duration = Duration::from_millis(2);

impl Nemesis {
    /// Installs the last fault after [`Nemesis::heal_all`], and returns whether it took effect.
    pub fn strike_last<'a>(&'a self, last: &'a LastFault, id: u64) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            self.shared.stop.send_replace(false);
            let by = Instant::now() + self.shared.limits.ready;
            let is_whole = || self.shared.cluster.may_damage();
            let whole = self.shared.retry(RetryUntil::Heal(by), is_whole).await;
            if whole.is_err() {
                return false;
            }
            let (fault, now) = (last.scheduled(), Instant::now());
            let (usual, if_only) = (now + fault.lasts, now + fault.lasts);
            self.spawn_fault(id, fault, now, StartDeadlines { usual, if_only });
            while !self.shared.running.is_closed() {
                let report = self.shared.lock().reports.get(&id).cloned();
                if report.is_some_and(|report| report.effective) {
                    return true;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            false
        })
    }
}
