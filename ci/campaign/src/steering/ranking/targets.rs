//! Weighs the trigger points of one situation, as targets for one kind of fault.
//!
//! A situation is something that a soak can repeat, and a `Moment` is a trigger point: a kind of
//! file operation or log line. Say that n3 returns after 12 s, and installs a snapshot:
//!
//! | target | sort | takes its rarity from |
//! |---|---|---|
//! | `create snap/tmp*` | `is_own`: the soak keeps the situation to reach it | itself |
//! | `write snap/db` | common, but the fault first waits for the creation (`since`) | the creation |
//! | `sync wal/*` | common, but it came during the installation | all own targets |
//!
//! A target's weight is the product of:
//!
//! | factor | is lower if |
//! |---|---|
//! | its rarity | more faults and loads have led to the moment by chance |
//! | `novelty` | this kind of fault was tried at the moment before |
//! | `weight_of_moment` | the moment is a log line, or the sync of a file that never changes |
//! | `reliability` | faults have lately waited for the moment in vain |
//! | `JITTER` | chance has it so |

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::{FaultKind, FileAction};
use tribunal_report::moment_memory::{MomentMemory, MomentTarget, Situation};
use tribunal_report::moments::Moment;

use super::JITTER;

/// The weight of a log line relative to a file operation. The harness can stop a node inside an
/// operation until the fault is injected, while a fault can only follow a line. There are also far
/// more lines.
const LINE_WEIGHT: f64 = 0.3;

/// The weight of a sync of a file that was never seen to change. PostgreSQL syncs every file and
/// folder when it recovers, and a kill at any of them leaves the same files.
const IDLE_SYNC_WEIGHT: f64 = 0.1;

/// The novelty of a fault that was tried at this moment only in other situations, and of one that
/// was tried in this situation.
const TRIED_ELSEWHERE_WEIGHT: f64 = 0.6;
const TRIED_HERE_WEIGHT: f64 = 0.02;

/// The factor for each time in a row that a moment did not come.
const MISS_WEIGHT: f64 = 0.4;

/// The factor for a situation whose own targets are all log lines.
const ONLY_LINES_WEIGHT: f64 = 0.5;

pub(super) struct WeighedTarget<'a> {
    pub(super) target: &'a MomentTarget,
    pub(super) weight: f64,
}

pub(super) struct TargetWeigher<'a> {
    pub(super) memory: &'a MomentMemory,
    pub(super) fault: FaultKind,
    /// False if this host cannot intercept file operations.
    pub(super) can_intercept: bool,
}

impl TargetWeigher<'_> {
    /// Weighs each target of a situation for which a fault can wait.
    pub(super) fn weigh<'s>(
        &self,
        situation: &'s Situation,
        rng: &mut ChaCha8Rng,
    ) -> Vec<WeighedTarget<'s>> {
        let rarity_of_situation = self.rarity_of_own_targets(situation);
        let mut weighed = Vec::new();
        for target in situation.targets.iter().filter(|it| self.is_aimable(it)) {
            // A common operation is worth a fault only because it comes during something rare.
            let rarity = if target.is_own || target.since.is_some() {
                self.rarity(target)
            } else {
                rarity_of_situation
            };
            let weight = rarity * self.weight_without_rarity(target) * rng.random_range(JITTER);
            weighed.push(WeighedTarget { target, weight });
        }
        weighed
    }

    /// Returns whether a fault can wait for this target's moment on this host.
    fn is_aimable(&self, target: &MomentTarget) -> bool {
        let record = self.memory.record_of(&target.moment);
        let is_visible = self.can_intercept || !target.moment.is_on_file();
        is_visible && record.is_some_and(|it| it.can_be_aimed_at())
    }

    /// Returns the rarity of a moment, or of its `since`, from 0 to 1. That is one divided by the
    /// number of its *occasions*: the times that a fault or a load has led to it, in runs that did
    /// not try to bring it about.
    fn rarity(&self, target: &MomentTarget) -> f64 {
        let record = self
            .memory
            .record_of(target.since.as_ref().unwrap_or(&target.moment));
        1.0 / record.map_or(1, |it| it.occasions.max(1)) as f64
    }

    /// Returns the mean rarity of a situation's own file operations, or of its own log lines if it
    /// has no such operation. A target that has stopped coming counts less, by its `reliability`.
    fn rarity_of_own_targets(&self, situation: &Situation) -> f64 {
        let own = situation.targets.iter().filter(|it| it.is_own);
        let (on_files, lines): (Vec<_>, Vec<_>) = own.partition(|it| it.moment.is_on_file());
        let (moments, weight) = if on_files.is_empty() {
            (lines, ONLY_LINES_WEIGHT)
        } else {
            (on_files, 1.0)
        };

        let each = moments.iter().map(|it| self.rarity(it) * reliability(it));
        weight * each.sum::<f64>() / moments.len().max(1) as f64
    }

    /// Returns the factors of a target's weight other than its rarity, from 0 to 1.
    fn weight_without_rarity(&self, target: &MomentTarget) -> f64 {
        self.novelty(target) * self.weight_of_moment(&target.moment) * reliability(target)
    }

    fn novelty(&self, target: &MomentTarget) -> f64 {
        let (fault, record) = (self.fault, self.memory.record_of(&target.moment));
        match target.tried.get(&fault) {
            Some(count) => TRIED_HERE_WEIGHT / *count as f64,
            // Tries elsewhere did not wait for the operation in `since`, so they do not count.
            None if target.since.is_some() => 1.0,
            None if record.is_some_and(|it| it.tried.contains_key(&fault)) => {
                TRIED_ELSEWHERE_WEIGHT
            }
            None => 1.0,
        }
    }

    fn weight_of_moment(&self, moment: &Moment) -> f64 {
        let has_record = |action| {
            let action = Some(action);
            self.memory
                .record_of(&Moment {
                    action,
                    ..moment.clone()
                })
                .is_some()
        };
        match moment.action {
            None => LINE_WEIGHT,
            Some(FileAction::Sync)
                if !has_record(FileAction::Write) && !has_record(FileAction::Create) =>
            {
                IDLE_SYNC_WEIGHT
            }
            Some(_) => 1.0,
        }
    }
}

/// Returns a factor that falls each time that a fault waits for the moment in vain.
fn reliability(target: &MomentTarget) -> f64 {
    MISS_WEIGHT.powi(target.misses as i32)
}
