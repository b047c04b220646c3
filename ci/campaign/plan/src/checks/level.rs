//! Validates `--level`, and chooses the isolation level of a run without that flag.

use tribunal_catalog::SystemInfo;
use tribunal_catalog::lookup;
use tribunal_checker::checkers::Checker;
use tribunal_checker::transactions::Level;
use tribunal_terminal::exit::usage;
use tribunal_workload::{Judge, ObjectKind, WORKLOADS, WorkloadInfo};

/// Refuses unknown isolation levels, and those that do not apply to the workload.
pub(super) fn validate_level(
    name: &str,
    info: &SystemInfo,
    workload: &WorkloadInfo,
) -> anyhow::Result<()> {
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

/// Returns the isolation level of a run without `--level`, or `None` to keep the workload's usual
/// check. The level follows from the system's promise: the `level` in its manifest, or else the
/// level of its default workload.
pub(super) fn default_level(info: &SystemInfo, workload: &WorkloadInfo) -> Option<String> {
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
/// - A bank's checker has only two modes: strict serializability, and snapshot isolation, in which
///   a read may return old balances. A strict promise keeps the first mode, so the result is
///   `None`. Every weaker promise selects the second.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bank_may_show_old_balances_only_under_a_weaker_promise() {
        let bank = tribunal_workload::named("bank").unwrap().judge;
        assert_eq!(level_to_check("strict-serializable", bank), None);
        assert_eq!(
            level_to_check("serializable", bank).as_deref(),
            Some("snapshot-isolation")
        );
    }
}
