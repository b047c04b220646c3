//! Chooses the `spec` of a run: the consistency model of a register or a set, or the delivery
//! guarantee of a queue. `--spec` outranks the key in the manifest.
//!
//! A `spec` of `None` keeps the workload's own judge. For registers and sets, that judge checks
//! linearizability. But a run weakens a set to `regular`, unless the flag or the manifest asks for
//! `linearizable`.

use tribunal_catalog::SystemInfo;
use tribunal_catalog::lookup::{self, LINEARIZABLE};
use tribunal_checker::consistency::Property;
use tribunal_checker::total_queue::Delivery;
use tribunal_workload::{Judge, WorkloadInfo};

use crate::UserOptions;

/// The model in which a read of a set has every element that was acknowledged before the read
/// began. Unlike linearizability, this lets reads disagree about an element that is being added.
pub(super) const REGULAR: &str = Property::Regular.name();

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
pub(super) fn choose_spec(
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
        // The workload's own judge checks this already.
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
