//! A plan as a campaign file. A run's folder keeps one, so that a replay does not depend on later
//! defaults.

use std::path::{Path, PathBuf};

use anyhow::Context;
use tribunal_adapter::toml_fields;
use tribunal_report::files::SCHEDULE;
use tribunal_terminal::units::Time;

use super::fault_flags::FaultsArg;
use super::{Plan, UserOptions};

impl Plan {
    /// Reads the plan that a run has recorded.
    pub fn read_recorded(file: &Path) -> anyhow::Result<Plan> {
        let options = UserOptions::read_recorded(file)?;
        match Plan::resolve(&options) {
            Ok(plan) if plan.load_schedule().is_ok() => Ok(plan),
            // A recorded run can be repeated even if the system's contract has changed.
            _ => Plan::resolve(&UserOptions {
                beyond_contract: Some(true),
                ..options
            }),
        }
    }

    /// A campaign file for exactly this run, with its schedule next to it.
    pub fn to_toml(&self) -> anyhow::Result<String> {
        let fields = toml_fields::write(&self.to_options());
        let fields = fields.context("write the campaign as TOML")?;
        Ok(format!(
            "# One run, with nothing left open; `tribunal replay` runs it again.\n{fields}"
        ))
    }

    /// Options that leave nothing to a default.
    fn to_options(&self) -> UserOptions {
        let (system, load, faults, checks) = (&self.system, &self.load, &self.faults, &self.checks);
        UserOptions {
            seed: Some(self.seed),
            time: Some(self.time.length),
            deadline: Some(Time(self.deadlines.service())),

            system: Some(system.source.clone()),
            bug: system.bug.clone(),
            nodes: Some(system.nodes_arg()),
            net: Some(system.net),
            set: system.set.clone(),
            without: system.without.clone(),
            election_timeout: system.election_timeout,
            heartbeat: system.heartbeat,
            disk_delay: system.disk_delay,
            disk_jitter: system.disk_jitter,
            compact_after: system.compact_after,
            trace: Some(system.trace),

            workload: Some(load.workload.name.to_owned()),
            concurrency: Some(load.concurrency),
            rate: Some(load.rate),
            patience: Some(load.patience),
            timeout: Some(load.timeout),
            retry: Some(load.retry),
            keys: Some(load.keys),
            ops_per_key: Some(load.ops_per_key),
            txn_keys: load.txn_keys,
            reads: load.reads,
            zipf: load.zipf,
            sizes: Some(load.sizes),
            pressure: Some(load.pressure),
            maintenance: Some(load.maintenance),
            test: load.test.clone(),
            no_result: load.no_result.clone(),
            test_directory: load.test_directory.clone(),

            faults: Some(FaultsArg::These(faults.kinds.clone())),
            schedule: Some(PathBuf::from(SCHEDULE)),
            draw: faults.draw.clone(),
            all_faults: faults.has_all_kinds.then_some(true),
            bursts: faults.has_bursts.then_some(true),
            paced: self.is_paced().then_some(true),
            // Its schedule has the faults that the user has asked for.
            is_on_demand: false,
            beyond_contract: Some(faults.is_beyond_contract),

            level: checks.level.clone(),
            spec: checks.spec.clone(),
            stop_on_invalid: Some(checks.stop_on_invalid),
            check_timeout: Some(checks.timeout),
            check_memory: Some(checks.memory),
        }
    }
}
