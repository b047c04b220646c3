//! Finds the values of flags that apply to none of a run's faults, such as `--shapes halves` in a
//! run without partitions.
//!
//! A run refuses such a value. A soak drops it instead, because the soak varies the kinds of fault.

use std::fmt::Display;

use tribunal_nemesis::{FaultKind, FaultOption};

use super::{FaultOptions, Intervals, PerFault, TargetArg};
use crate::types::List;

impl FaultOptions {
    /// Refuses the first value that applies to none of these faults.
    pub(super) fn check_used(&self, faults: &List<FaultKind>) -> anyhow::Result<()> {
        // Without any faults, the error suggests the default kinds.
        let kinds_of_plain_values = if faults.0.is_empty() {
            FaultKind::DEFAULT
        } else {
            &faults.0
        };
        let unused = self.clone().remove_unused(&faults.0, kinds_of_plain_values);
        let Some((flag, fitting_kinds)) = unused.into_iter().next() else {
            return Ok(());
        };

        let extended_faults = List([&faults.0[..], &fitting_kinds].concat());
        let fitting_kinds = List(fitting_kinds);
        // `--targets leader` does not apply to partitions. Suggest the shape that cuts off the
        // leader instead.
        let is_plain_target = flag.starts_with("--targets") && !flag.contains(':');
        let shapes = if is_plain_target && faults.0.contains(&FaultKind::Partition) {
            "--shapes isolate-leader, "
        } else {
            ""
        };
        refuse!(
            "{flag} applies to {fitting_kinds}, but the faults are {faults}; try {shapes}--faults {extended_faults}, or leave it out"
        )
    }

    /// Removes the values that apply to none of `faults`. Returns each as the user would type it,
    /// with the kinds that it does apply to.
    ///
    /// A *plain* value, such as `--fault-lasts 1s` or `--quiet 2s`, suits any kind of fault. Pass
    /// `faults` again as `kinds_of_plain_values`, or the kinds to suggest if `faults` is empty.
    pub fn remove_unused(
        &mut self,
        faults: &[FaultKind],
        kinds_of_plain_values: &[FaultKind],
    ) -> Vec<(String, Vec<FaultKind>)> {
        let mut pruner = Pruner {
            faults,
            kinds_of_plain_values,
            removed: Vec::new(),
        };

        pruner.prune_targets(&mut self.targets);
        self.strength.take_if(|List(values)| {
            pruner.prune_list("strength", values);
            values.is_empty()
        });

        // These flags apply only to the faults that have the matching option.
        pruner.prune_flag("shapes", &mut self.shapes, || {
            kinds_with(FaultOption::Shape)
        });
        pruner.prune_flag("cuts", &mut self.cuts, || kinds_with(FaultOption::Cut));
        pruner.prune_flag("clocks", &mut self.clocks, || {
            kinds_with(FaultOption::Clock)
        });
        let crash_kinds = || kinds_with(FaultOption::Crash);
        pruner.prune_flag("crash-after", &mut self.crash_after, crash_kinds);
        pruner.prune_flag("crash-within", &mut self.crash_within, crash_kinds);
        pruner.prune_flag("crash-lag", &mut self.crash_lag, crash_kinds);

        // These flags apply to any fault.
        let any_kind = || kinds_of_plain_values.to_vec();
        pruner.prune_flag("max-faulty", &mut self.max_faulty, any_kind);
        pruner.prune_flag("quiet", &mut self.quiet, any_kind);
        pruner.prune_flag("recovery", &mut self.recovery, any_kind);

        // Each value of these flags can name its own kind.
        let (interval, lasts) = (&mut self.fault_interval, &mut self.fault_lasts);
        for (flag, times) in [("fault-interval", interval), ("fault-lasts", lasts)] {
            times.take_if(|Intervals(values)| {
                pruner.prune_list(flag, values);
                values.is_empty()
            });
        }
        pruner.removed
    }
}

/// Removes the values that apply to none of `faults`, and records them.
struct Pruner<'a> {
    faults: &'a [FaultKind],
    kinds_of_plain_values: &'a [FaultKind],
    /// Each removed value as the user would type it, with the kinds that it applies to.
    removed: Vec<(String, Vec<FaultKind>)>,
}

impl Pruner<'_> {
    /// Removes a whole flag, unless the run has one of the `kinds` that the flag applies to.
    fn prune_flag<T: Display>(
        &mut self,
        flag: &str,
        given: &mut Option<T>,
        kinds: impl FnOnce() -> Vec<FaultKind>,
    ) {
        let Some(value) = given.as_ref() else {
            return;
        };
        let kinds = kinds();
        if !self.has_any(&kinds) {
            self.record(flag, value, kinds);
            *given = None;
        }
    }

    /// Removes single values from a list such as `2s,kill:1s`.
    fn prune_list<T: Display>(&mut self, flag: &str, values: &mut Vec<PerFault<T>>) {
        values.retain(|value| {
            let kinds = match value.fault {
                Some(kind) => vec![kind],
                None => self.kinds_of_plain_values.to_vec(),
            };
            let is_used = self.has_any(&kinds);
            if !is_used {
                self.record(flag, value, kinds);
            }
            is_used
        });
    }

    fn prune_targets(&mut self, targets: &mut Option<List<TargetArg>>) {
        List::remove(targets, |target| {
            // `applies_to` also knows the faults that a manifest defines, unlike `target.kinds()`.
            let is_unused = !self.faults.iter().any(|kind| target.applies_to(*kind));
            if is_unused {
                self.record("targets", target, target.kinds());
            }
            is_unused
        });
    }

    fn has_any(&self, kinds: &[FaultKind]) -> bool {
        kinds.iter().any(|kind| self.faults.contains(kind))
    }

    fn record(&mut self, flag: &str, value: &dyn Display, kinds: Vec<FaultKind>) {
        self.removed.push((format!("--{flag} {value}"), kinds));
    }
}

fn kinds_with(option: FaultOption) -> Vec<FaultKind> {
    let all = FaultKind::ALL.iter().copied();
    all.filter(|kind| kind.has_option(option)).collect()
}
