//! Turns the path that a search has found into a counterexample for the report.
//!
//! A depth-first search finds long paths. So the path is shortened, first by leaving out steps and
//! then by a bounded breadth-first search. Every path is replayed without any cache before it is
//! reported.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use super::setup::build_model;
use super::{ClusterCheck, PrefixRun, replay_error};
use crate::checking::attempts::Lessons;
use crate::checking::check_run::SHORTENING_TIME_MAX;
use crate::checking::error::CheckResult;
use crate::checking::search::OnProgress;
use crate::definition::system::Violation;
use crate::results::coverage::SearchStats;
use crate::results::hints::{find_hint, with_general_hints};
use crate::results::path::{ReplayPath, StatePath};
use crate::results::path_faults::name_faults;
use crate::results::report::{PathStep, PropertyReport};
use crate::results::script::Script;
use crate::steps::model::AnyModel;

/// A violation with its replayed path.
pub(super) struct PathViolation {
    pub(super) broken: Violation,
    replayed: StatePath,
    /// True if no shorter path can lead to a violation.
    is_shortest: bool,
}

impl ClusterCheck<'_> {
    /// Returns the violation at the end of a path, with the path shortened. If another property is
    /// violated nearer to the start, that violation comes first.
    pub(super) fn violations(
        &self,
        path: ReplayPath,
        progress: OnProgress<'_>,
    ) -> CheckResult<Vec<PathViolation>> {
        let broken = self.verify_path(&path)?.broken;

        // First drop the steps that the violation does not need.
        let shortening = self.model.fresh_copy();
        let short = with_timeout(SHORTENING_TIME_MAX, &shortening.stats, || {
            shortening.shorten(path, broken.property)
        });
        // With unlimited duplicates, every delivery may have left a copy in flight. Keep only the
        // duplicates that the violation needs.
        let short = match self.model.allows_set() {
            true => (self.model.fresh_copy()).without_needless_copies(short, broken.property),
            false => short,
        };
        let known = self.verify_path(&short)?;
        if short.is_empty() {
            return Ok(vec![known]);
        }

        // Then search breadth first, and allow paths that are just as long as the known one.
        // Several properties may fail in that many steps. The report then always names the same
        // one, whichever the depth-first search happened to find.
        let model = self.model.fresh_copy();
        let (_, Some(path)) = self.run.search_shortest(model, short.len(), progress)? else {
            return Ok(vec![known]);
        };
        let mut nearest = self.verify_path(&path)?;
        nearest.is_shortest = true;
        Ok(match nearest.broken.property == known.broken.property {
            true => vec![nearest],
            false => vec![nearest, known],
        })
    }

    /// Replays a path without caches, and fails unless it ends in a violation.
    fn verify_path(&self, path: &ReplayPath) -> CheckResult<PathViolation> {
        let (replayed, broken) = self.model.verify_path(path).ok_or_else(replay_error)?;
        Ok(PathViolation {
            broken,
            // Without a breadth-first search, that is known only of an empty path.
            is_shortest: replayed.steps.is_empty(),
            replayed,
        })
    }

    /// Marks a property as violated, and adds the path, the hints, and the script for `tribunal
    /// replay`.
    pub(super) fn add_counterexample(
        &self,
        report: &mut PropertyReport,
        violation: &PathViolation,
    ) {
        let replayed = &violation.replayed;
        let path = self.describe_path(replayed);
        let first_after_prefix = path.len() + 1 - replayed.steps.len();

        let correct = self.replay_without_bug(replayed);
        let hint = find_hint(&self.model, replayed, first_after_prefix, correct.as_ref());
        let faults = name_faults(&self.model, self.spec, replayed, first_after_prefix);
        // Advice on ruling faults out is for a user's own mistake. A seeded bug is deliberate.
        let faults = faults.filter(|_| self.run.bug.is_none());
        report.hint = with_general_hints([hint, faults], self.spec, violation.broken.property);

        report.set_violation(violation.broken.why.clone(), path, violation.is_shortest);
        report.script = Some(self.script(replayed));
    }

    /// Replays the counterexample of a seeded bug without the bug, and skips the steps that are
    /// impossible there. The report's hint compares the two paths.
    fn replay_without_bug(&self, path: &StatePath) -> Option<(AnyModel, StatePath)> {
        // Without a seeded bug, there is nothing to compare.
        self.run.bug?;
        let lessons = Lessons {
            read: self.model.read,
            ..Lessons::NONE
        };
        let (bug, operations) = (None, None);
        let (model, _) = build_model(self.spec, self.options, bug, operations, lessons).ok()?;
        let ends_at_impossible_step = false;
        let replayed = model.replay(&path.replay_path(), ends_at_impossible_step);
        Some((model, replayed))
    }

    /// Returns the inputs with which real processes repeat a path, with the prefix in front.
    fn script(&self, path: &StatePath) -> Script {
        let mut script = self.model.script(path);
        if let Some(prefix) = &self.prefix {
            let before = prefix.model.script(&prefix.played);
            script.steps.splice(..0, before.steps);
        }
        script
    }

    pub(crate) fn prefix_steps(&self) -> Vec<PathStep> {
        let (first, is_prefix) = (1, true);
        let describe = |it: &PrefixRun| it.model.path_steps(&it.played, first, is_prefix);
        self.prefix.as_ref().map_or(Vec::new(), describe)
    }

    fn describe_path(&self, path: &StatePath) -> Vec<PathStep> {
        let mut steps = self.prefix_steps();
        let (first, is_prefix) = (steps.len() + 1, false);
        steps.extend(self.model.path_steps(path, first, is_prefix));
        steps
    }
}

/// Runs `work`, and sets the stop flag in `stats` if that takes longer than `time`.
fn with_timeout<T>(time: Duration, stats: &SearchStats, work: impl FnOnce() -> T) -> T {
    let (done, is_done) = mpsc::channel::<()>();
    thread::scope(|scope| {
        scope.spawn(move || {
            if let Err(RecvTimeoutError::Timeout) = is_done.recv_timeout(time) {
                stats.set_stopped(true);
            }
        });
        let worked = work();
        // Closing the channel wakes the timer thread, which the scope waits for.
        drop(done);
        worked
    })
}
