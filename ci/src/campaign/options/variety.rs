//! Large values, pressure and maintenance. A run has each of them if it can, unless the user says
//! otherwise.

use std::time::Duration;

use super::{Campaign, UserOptions};
use crate::terminal::units::Time;
use crate::workload::Sizes;

/// A shorter load is a quick trial, and gets no pressure.
const PRESSURE_FROM: Duration = Duration::from_secs(10);

/// The pressure lasts for this part of the load's time.
const PRESSURE_DIVISOR: u32 = 10;
const PRESSURE_MAX: Duration = Duration::from_secs(5);

const CLIENTS_UNDER_PRESSURE: u16 = 48;

/// With more clients on one key, the search for an order of their operations can take very long.
const CLIENTS_PER_KEY_MAX: u16 = 8;

impl Campaign {
    pub(super) fn apply_variety(&mut self, options: &UserOptions) -> anyhow::Result<()> {
        self.sizes = self.choose_sizes(options.sizes)?;
        self.pressure = self.choose_pressure(options)?;
        self.maintenance = self.choose_maintenance(options.maintenance)?;
        Ok(())
    }

    pub fn clients_under_pressure(&self) -> u16 {
        if self.pressure.0.is_zero() {
            return 0;
        }
        CLIENTS_UNDER_PRESSURE.min(self.keys.saturating_mul(CLIENTS_PER_KEY_MAX))
    }

    /// Why all values must be small, if they must.
    pub(super) fn why_only_small(&self) -> Option<String> {
        let (name, workload) = (&self.info.name, &self.workload);
        match self.info.manifest() {
            None => Some(format!("the nodes of {name} store only numbers")),
            Some(_) if !self.workload().can_have_large_values() => Some(format!(
                "the values of the workload {workload} have a meaning, so they cannot be replaced"
            )),
            Some(manifest) if !manifest.says.client.takes_large_values => Some(format!(
                "the client of {name} takes only numbers, unless {} has `large-values = true` under \
                 [client]",
                manifest.path.display()
            )),
            Some(_) => None,
        }
    }

    /// Whether the run may have more clients and operations than the user has asked for.
    pub(super) fn can_raise_load(&self) -> bool {
        let is_fixed = self.info.conventions.has_fixed_load || self.info.is_remote();
        self.workload().can_have_many_clients() && !is_fixed
    }

    fn choose_sizes(&self, asked: Option<Sizes>) -> anyhow::Result<Sizes> {
        match (asked, self.why_only_small()) {
            // Others may use a cluster that runs elsewhere, and it keeps the data.
            (None, None) if self.info.is_remote() => Ok(Sizes::Small),
            (_, None) => Ok(asked.unwrap_or(Sizes::Mixed)),
            (None | Some(Sizes::Small), Some(_)) => Ok(Sizes::Small),
            (Some(sizes), Some(why)) => refuse!("{why}; leave out --sizes {sizes}"),
        }
    }

    fn choose_pressure(&self, options: &UserOptions) -> anyhow::Result<Time> {
        if let Some(time) = options.pressure {
            if !time.0.is_zero() && !self.workload().can_have_many_clients() {
                let workload = &self.workload;
                refuse!("the workload {workload} keeps its clients; leave out --pressure {time}");
            }
            return Ok(time);
        }

        let is_fixed = options.rate.is_some() || options.concurrency.is_some();
        if is_fixed || self.time.0 < PRESSURE_FROM || !self.can_raise_load() {
            return Ok(Time::default());
        }
        Ok(Time(PRESSURE_MAX.min(self.time.0 / PRESSURE_DIVISOR)))
    }

    fn choose_maintenance(&self, asked: Option<bool>) -> anyhow::Result<bool> {
        let manifest = self.info.manifest();
        let has_commands = manifest.is_some_and(|it| !it.says.maintenance.is_empty());
        if asked == Some(true) && !has_commands {
            let name = &self.info.name;
            refuse!("{name} has no commands under [maintenance]; leave out --maintenance");
        }
        // The user's tests may not expect them: a compaction takes old revisions away.
        Ok(asked.unwrap_or(has_commands && !self.workload().has_only_tests()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::campaign::options::resolve::tests::resolved;

    fn variety(fields: Value) -> String {
        match resolved(fields) {
            Ok(it) => format!("{} {} {}", it.sizes, it.pressure, it.maintenance),
            Err(error) => error,
        }
    }

    #[test]
    fn a_run_has_what_it_can_have_unless_flags_say_otherwise() {
        for (fields, expected) in [
            (json!({ "system": "etcd" }), "mixed 2s true"),
            (json!({ "system": "raft" }), "small 2s false"),
            (json!({ "system": "etcd", "time": "10m" }), "mixed 5s true"),
            (json!({ "system": "etcd", "time": "9s" }), "mixed 0s true"),
            (json!({ "system": "etcd", "rate": 500 }), "mixed 0s true"),
            (
                json!({ "system": "etcd", "workload": "lock" }),
                "small 0s true",
            ),
            (
                json!({ "system": "postgres", "workload": "bank" }),
                "small 2s true",
            ),
            (
                json!({ "system": "etcd", "sizes": "small", "concurrency": 3, "pressure": "1s", "maintenance": false }),
                "small 1s false",
            ),
        ] {
            assert_eq!(variety(fields.clone()), expected, "{fields}");
        }
    }

    #[test]
    fn a_cluster_that_runs_elsewhere_gets_only_what_the_user_asks_for() {
        let folder = tempfile::tempdir().unwrap();
        let text = "version = 1\nname = 'mine'\nnodes.n1 = 'localhost'\nnode.ports = [2379]\n\
                    client.speaks = 'etcd'";
        std::fs::write(folder.path().join("system.toml"), text).unwrap();

        let system = folder.path();
        assert_eq!(variety(json!({ "system": system })), "small 0s false");
        let asked = json!({ "system": system, "sizes": "large", "pressure": "1s" });
        assert_eq!(variety(asked), "large 1s false");
    }

    #[test]
    fn what_a_run_cannot_have_is_refused() {
        for (fields, expected) in [
            (
                json!({ "system": "raft", "sizes": "large" }),
                "store only numbers",
            ),
            (
                json!({ "system": "etcd", "workload": "lock", "sizes": "mixed" }),
                "have a meaning",
            ),
            (
                json!({ "system": "etcd", "workload": "lock", "pressure": "1s" }),
                "keeps its clients",
            ),
            (
                json!({ "system": "raft", "maintenance": true }),
                "has no commands",
            ),
        ] {
            let error = variety(fields);
            assert!(error.contains(expected), "{error}");
        }
    }
}
