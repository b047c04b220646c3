//! The part of a plan that says how a run is checked.
//!
//! Each workload has its usual `Judge`, which is mostly a checker of the history. Two options
//! replace that with the guarantee that the system makes. Each is a flag and a key of the manifest,
//! and has a child module:
//!
//! | option | names | applies to |
//! |---|---|---|
//! | `level` | an isolation level | transactions |
//! | `spec` | a consistency model, such as `sequential` | the workloads `register` and `set` |
//! | `spec` | a `Delivery`, such as exactly once | the workloads `total-queue` and `jobs` |
//!
//! Most histories are checked only after the run. There are two exceptions, which have a *live
//! check* that can stop a run: linearizability (`Checker::Order`), and regular sets.

mod level;
mod spec;

use std::time::Duration;

use tribunal_catalog::SystemInfo;
use tribunal_checker::Limits;
use tribunal_checker::checkers::Checker;
use tribunal_checker::consistency::Property;
use tribunal_checker::total_queue::Delivery;
use tribunal_nemesis::netns::is_inside;
use tribunal_terminal::units::{Size, Time};
use tribunal_workload::Judge;

use self::level::{default_level, validate_level};
pub(crate) use self::spec::apply_spec;
use self::spec::{REGULAR, choose_spec};
use super::UserOptions;
pub use super::deadlines::{detection_limit, settle_time};
use super::load::LoadPlan;

// The help of each flag repeats its default, and a test compares them.
const DEFAULT_TIMEOUT: Time = Time(Duration::from_secs(120));
const DEFAULT_MEMORY: Size = Size(2 << 30);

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

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_catalog::lookup::LINEARIZABLE;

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
