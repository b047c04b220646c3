//! The part of a plan that says how a run is checked. Each workload has its usual `Judge`, which is
//! mostly a checker of the history. `--level` and `--spec`, or the same keys in a manifest, replace
//! that with the guarantee that the system makes.
//!
//! | option | names | applies to |
//! |---|---|---|
//! | `level` | an isolation level | transactions |
//! | `spec` | a consistency model, such as `sequential` | the workloads `register` and `set` |
//! | `spec` | a `Delivery`, such as exactly once | the workloads `total-queue` and `jobs` |
//!
//! The time limits for a system that is a failure detector are at the end of this file.
//!
//! Most histories are checked only after the run. There are two exceptions, which have a *live
//! check* that can stop a run: linearizability (`Checker::Order`), and regular sets.

use std::time::Duration;

use tribunal_catalog::SystemInfo;
use tribunal_catalog::lookup::{self, LINEARIZABLE};
use tribunal_checker::Limits;
use tribunal_checker::checkers::Checker;
use tribunal_checker::consistency::Property;
use tribunal_checker::total_queue::Delivery;
use tribunal_checker::transactions::Level;
use tribunal_nemesis::netns::is_inside;
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::{Size, Time};
use tribunal_workload::{Judge, ObjectKind, WORKLOADS, WorkloadInfo};

use super::UserOptions;
use super::load::LoadPlan;

// The help of each flag repeats its default, and a test compares them.
const DEFAULT_TIMEOUT: Time = Time(Duration::from_secs(120));
const DEFAULT_MEMORY: Size = Size(2 << 30);

/// The usual `spec` of the workload `set`: a read has every element that was acknowledged before it
/// began. Unlike linearizability, this lets reads disagree about an element that is being added.
const REGULAR: &str = Property::Regular.name();

/// The extra time that a failure detector gets on a busy host.
const DETECTION_SLACK: Duration = Duration::from_millis(500);

#[derive(Clone, Debug, PartialEq)]
pub struct CheckPlan {
    /// The way in which the results are checked, adjusted to `level` and `spec`. Usually that is a
    /// checker of the history, but it may also be the user's tests.
    pub judge: Judge,
    /// The isolation level, if it is not the workload's own.
    pub level: Option<String>,
    /// The consistency model or the promise of a queue, if it is not that of the workload's judge.
    pub spec: Option<String>,
    /// True if the workload is `set`, and its sets need not be linearizable.
    pub has_regular_sets: bool,
    pub stop_on_invalid: bool,
    /// The time limit of each checker. `memory` is its memory limit.
    pub timeout: Time,
    pub memory: Size,
}

impl CheckPlan {
    pub fn resolve(
        options: &UserOptions,
        info: &SystemInfo,
        load: &LoadPlan,
    ) -> anyhow::Result<CheckPlan> {
        let workload = load.workload;
        let level = options.level.clone();
        let level = level.or_else(|| default_level(info, workload));

        // This is `workload.judge`, except for the workload `log`. There, the field is for history
        // files of that name, whose operations differ from those of a run.
        let mut judge = workload.judge_of_run();
        if let Some(level) = &level {
            validate_level(level, info, workload)?;
            judge = judge.at_level(level);
        }

        let spec = choose_spec(options, info, workload)?;
        if let Some(name) = &spec {
            judge = apply_spec(judge, name)?;
        }

        let has_regular_sets = workload.is_set() && spec.as_deref() == Some(REGULAR);
        let stop_on_invalid = options.stop_on_invalid.unwrap_or(false);
        // Regular sets have a live check of their own, which `judge` does not show.
        if stop_on_invalid && !has_regular_sets {
            validate_stop_on_invalid(judge, info, load)?;
        }

        Ok(CheckPlan {
            judge,
            level,
            spec,
            has_regular_sets,
            stop_on_invalid,
            timeout: options.check_timeout.unwrap_or(DEFAULT_TIMEOUT),
            memory: options.check_memory.unwrap_or(DEFAULT_MEMORY),
        })
    }

    /// Returns whether registers are held to less than linearizability. Such a model may accept a
    /// lost write, so the run needs a separate check for that.
    ///
    /// Regular sets use `Checker::Weaker` too, but do not count here. Their checker finds a lost
    /// element by itself.
    pub fn has_weaker_model(&self) -> bool {
        matches!(self.judge, Judge::History(Checker::Weaker { .. })) && !self.has_regular_sets
    }

    /// Returns whether a read may miss a write that was acknowledged before the read began.
    pub fn allows_stale_reads(&self) -> bool {
        match self.judge {
            Judge::History(Checker::Weaker { property, .. }) => {
                !matches!(property, Property::Regular | Property::Safe)
            }
            _ => false,
        }
    }

    pub fn forbids_repeated_jobs(&self) -> bool {
        self.judge == Judge::History(Checker::Jobs(Delivery::ExactlyOnce))
    }

    pub fn limits(&self) -> Limits {
        Limits {
            time: Some(self.timeout.0),
            memory: Some(usize::try_from(self.memory.0).unwrap_or(usize::MAX)),
            ..Limits::default()
        }
    }
}

/// Returns the judge of a workload under the `spec` of a run.
pub(crate) fn apply_spec(usual: Judge, name: &str) -> anyhow::Result<Judge> {
    if let Some(delivery) = Delivery::named(name) {
        return Ok(usual.with_delivery(delivery).unwrap_or(usual));
    }
    // There is no model for `linearizable`, which the usual judge checks anyway.
    Ok(lookup::consistency_model(name)?.map_or(usual, Judge::History))
}

/// Returns the `spec` of a run. A manifest's `spec` is ignored for workloads that it does not fit,
/// but the flag is refused for them.
fn choose_spec(
    options: &UserOptions,
    info: &SystemInfo,
    workload: &WorkloadInfo,
) -> anyhow::Result<Option<String>> {
    let Some(name) = &options.spec else {
        return Ok(default_spec(info, workload).map(str::to_owned));
    };
    if applies_to(name, workload) {
        return Ok(Some(name.clone()));
    }

    let chosen = workload.name;
    if Delivery::named(name).is_some() {
        refuse!(
            "--spec {name} applies to the built-in workloads total-queue and jobs, and this run has {chosen}; leave it out"
        );
    }
    // An unknown name gets its own error first.
    lookup::consistency_model(name)?;
    if workload.is_set() {
        refuse!(
            "--spec {name} applies to the workload register, and this run has set; choose {REGULAR} or \
             {LINEARIZABLE}, or --workload g-set if reads may be stale"
        );
    }
    refuse!(
        "--spec {name} applies to the workload register, and this run has {chosen}; leave it out, or add \
         --workload register"
    )
}

/// Returns the `spec` of a run without the flag: the manifest's, or else `regular` for sets.
fn default_spec<'a>(info: &'a SystemInfo, workload: &WorkloadInfo) -> Option<&'a str> {
    let promised = info.manifest().and_then(|it| it.says.spec.as_deref());
    match promised.filter(|name| applies_to(name, workload)) {
        // The default judges of both registers and sets already check linearizability.
        Some(LINEARIZABLE) => None,
        None if workload.is_set() => Some(REGULAR),
        other => other,
    }
}

fn applies_to(spec: &str, workload: &WorkloadInfo) -> bool {
    match Delivery::named(spec) {
        Some(delivery) => workload.judge.with_delivery(delivery).is_some(),
        None if workload.is_set() => [REGULAR, LINEARIZABLE].contains(&spec),
        None => workload.is_register(),
    }
}

/// Refuses unknown isolation levels, and those that do not apply to the workload.
fn validate_level(name: &str, info: &SystemInfo, workload: &WorkloadInfo) -> anyhow::Result<()> {
    let level = lookup::level(name)?;
    if let Some(why) = workload.level_error(level) {
        return Err(usage(why));
    }

    let is_snapshot = level == Checker::Level(Level::SnapshotIsolation);
    let workload_name = workload.name;
    match workload.judge {
        Judge::History(Checker::Level(_)) => Ok(()),
        Judge::History(Checker::Bank { .. }) if is_snapshot => Ok(()),
        _ if workload.object == ObjectKind::Transactions => refuse!(
            "the workload {workload_name} can only be checked with --level snapshot-isolation"
        ),
        _ => {
            let fitting = WORKLOADS.iter().find(|it| {
                matches!(it.judge, Judge::History(Checker::Level(_))) && info.supports(it)
            });
            let other = fitting.map(|it| format!(", or try --workload {}", it.name));
            refuse!(
                "--level {name} applies to transactions, and the workload {workload_name} has none; leave \
                 it out{}",
                other.unwrap_or_default()
            )
        }
    }
}

/// Accepts `--stop-on-invalid` if the judge works during the run. Otherwise the history cannot stop
/// the run. The flag is then accepted with a note if something else can, and refused if not.
fn validate_stop_on_invalid(
    judge: Judge,
    info: &SystemInfo,
    load: &LoadPlan,
) -> anyhow::Result<()> {
    if matches!(judge, Judge::History(Checker::Order(_)) | Judge::Tests) {
        return Ok(());
    }

    let name = judge.name();
    // Without a live check, a test, a log line or an assertion can still stop the run.
    // The run sees the last two only if a manifest has programs on this host.
    let has_local_programs = info.programs().next().is_some();
    if !load.has_tests && !has_local_programs {
        refuse!(
            "--stop-on-invalid needs a workload that is checked during the run, and {name} is checked \
             when the run is over; leave it out"
        );
    }

    // A run may start itself again inside a network namespace (`is_inside`). The outer process has
    // then already printed this.
    if !is_inside() {
        eprintln!(
            "note: {name} is checked when the run is over, so only tests, logs and assertions can \
             stop it"
        );
    }
    Ok(())
}

/// Returns the isolation level of a run without `--level`, or `None` to keep the workload's usual
/// check. The level follows from the system's promise: the `level` in its manifest, or else the
/// level of its default workload.
fn default_level(info: &SystemInfo, workload: &WorkloadInfo) -> Option<String> {
    if let Some(level) = info.manifest().and_then(|it| it.says.level.as_deref()) {
        return level_to_check(level, workload.judge);
    }

    // If the system's default workload is checked at less than strict serializability, the system
    // promises no more for other workloads.
    match tribunal_workload::named(info.workload)?.judge {
        Judge::History(Checker::Level(level)) if level != Level::StrictSerializable => {
            level_to_check(level.name(), workload.judge)
        }
        _ => None,
    }
}

/// Returns the level to check, if the system promises `level`. The workload's `usual` judge
/// decides:
///
/// - Strict serializability is replaced by the promised level.
/// - A bank's checker has only two modes: strict serializability by default, and snapshot
///   isolation, in which a read may return old balances. Every weaker promise selects the second.
/// - Any other judge stays as it is, and the result is `None`.
fn level_to_check(level: &str, usual: Judge) -> Option<String> {
    let strict = Checker::Level(Level::StrictSerializable);
    let promises_strict = lookup::level(level).is_ok_and(|promised| promised == strict);
    let level = match usual {
        Judge::History(Checker::Level(Level::StrictSerializable)) => level,
        Judge::History(Checker::Bank { .. }) if !promises_strict => Level::SnapshotIsolation.name(),
        _ => return None,
    };
    Some(level.to_owned())
}

/// Returns the time for which a failed node may go unsuspected, if a failure detector promises to
/// suspect it `within` this time.
pub fn detection_limit(within: Duration) -> Duration {
    within + DETECTION_SLACK
}

/// Returns the time for which false suspicions may last after the heal. The checker blames only a
/// suspicion that lasts through the second half of this time.
pub fn settle_time(within: Duration) -> Duration {
    2 * detection_limit(within)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::resolved;

    /// Returns the checks of a store with this line in its manifest. `None` if they are refused.
    fn checks(line: &str, workload: &str, spec: Option<&str>) -> Option<CheckPlan> {
        let folder = tempfile::tempdir().unwrap();
        let manifest = format!(
            "version = 1\nname = 'kv'\n{line}\nclient.speaks = 'redis'\n\
             node = {{ command = ['true'], ports = [7000] }}"
        );
        std::fs::write(folder.path().join("system.toml"), manifest).unwrap();

        let options = json!({ "system": folder.path(), "workload": workload, "spec": spec });
        resolved(options).ok().map(|plan| plan.checks)
    }

    #[test]
    fn a_bank_may_show_old_balances_only_under_a_weaker_promise() {
        let bank = tribunal_workload::named("bank").unwrap().judge;
        assert_eq!(level_to_check("strict-serializable", bank), None);
        assert_eq!(
            level_to_check("serializable", bank).as_deref(),
            Some("snapshot-isolation")
        );
    }

    #[test]
    fn the_flag_outranks_the_manifest_and_both_speak_only_of_workloads_that_they_fit() {
        let sequential = "spec = 'sequential'";
        let linearizable = "spec = 'linearizable'";
        for (line, workload, spec, expected) in [
            (sequential, "register", None, Some("sequential")),
            (sequential, "register", Some("causal"), Some("causal")),
            (
                sequential,
                "register",
                Some(LINEARIZABLE),
                Some("cas-register"),
            ),
            (sequential, "register", Some("queue"), None),
            (sequential, "counter", None, Some("counter")),
            (sequential, "counter", Some("causal"), None),
            ("", "set", None, Some(REGULAR)),
            ("", "set", Some(LINEARIZABLE), Some("set")),
            ("", "set", Some("causal"), None),
            (sequential, "set", None, Some(REGULAR)),
            (linearizable, "set", None, Some("set")),
            (linearizable, "set", Some(REGULAR), Some(REGULAR)),
            (linearizable, "g-set", None, Some("converging-set")),
        ] {
            let judge = checks(line, workload, spec).map(|it| it.judge.name());
            assert_eq!(judge, expected, "{line} {workload} {spec:?}");
        }
    }

    #[test]
    fn only_models_without_real_time_allow_stale_reads() {
        for (workload, spec, expected) in [
            ("register", "sequential", true),
            ("register", "read-your-writes", true),
            ("register", REGULAR, false),
            ("register", "safe", false),
            ("register", LINEARIZABLE, false),
            ("set", REGULAR, false),
        ] {
            let checks = checks("", workload, Some(spec)).unwrap();
            assert_eq!(checks.allows_stale_reads(), expected, "{workload} {spec}");
        }
    }

    #[test]
    fn the_shipped_redis_keeps_the_stricter_check_of_sets_and_both_checks_can_stop_a_run() {
        for (spec, expected) in [(None, "set"), (Some(REGULAR), REGULAR)] {
            let options = json!({
                "system": "redis", "workload": "set", "spec": spec, "stop-on-invalid": true,
            });
            assert_eq!(resolved(options).unwrap().checks.judge.name(), expected);
        }
    }
}
