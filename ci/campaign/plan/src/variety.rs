//! Decides on three extras that make a run reach more of a system's code:
//!
//! - Large values (`--sizes`), which clients write in place of small numbers.
//! - A burst of contention (`--pressure`), in which many clients race for a few keys before the
//!   first fault.
//! - Maintenance (`--maintenance`): the manifest's commands for an operator, such as a compaction,
//!   which then run during the load.
//!
//! By default, a run has each extra that its system and workload can take. A flag that asks for an
//! impossible one is refused.

use std::time::Duration;

use tribunal_catalog::SystemInfo;
use tribunal_terminal::units::Time;
use tribunal_workload::{Sizes, WorkloadInfo};

use super::UserOptions;

/// The shortest load that gets a burst of contention by default. A shorter load is a quick trial.
const PRESSURE_FROM: Duration = Duration::from_secs(10);

/// By default, the burst lasts for the load's time divided by this number.
const PRESSURE_DIVISOR: u32 = 10;
const PRESSURE_MAX: Duration = Duration::from_secs(5);

const CLIENTS_UNDER_PRESSURE: u16 = 48;

/// The most clients per key during the burst. With more, the search for an order of their
/// operations can take very long.
const CLIENTS_PER_KEY_MAX: u16 = 8;

/// The most clients per key for a user's own model, whose steps are far slower. With 8 clients for
/// each key, the queue in `docs/examples` took ten times as long to check.
const OWN_CLIENTS_PER_KEY_MAX: u16 = 4;

pub fn choose_sizes(
    asked: Option<Sizes>,
    info: &SystemInfo,
    workload: &WorkloadInfo,
) -> anyhow::Result<Sizes> {
    match (asked, why_only_small(info, workload)) {
        // A remote cluster may have other users, and it keeps the data.
        (None, None) if info.is_remote() => Ok(Sizes::Small),
        (_, None) => Ok(asked.unwrap_or(Sizes::Mixed)),
        (None | Some(Sizes::Small), Some(_)) => Ok(Sizes::Small),
        (Some(sizes), Some(why)) => refuse!("{why}; leave out --sizes {sizes}"),
    }
}

/// Returns the reason why all values must be small, if they must.
fn why_only_small(info: &SystemInfo, workload: &WorkloadInfo) -> Option<String> {
    let name = &info.name;
    match info.manifest() {
        None => Some(format!("the nodes of {name} store only numbers")),
        Some(_) if !workload.can_have_large_values() => Some(format!(
            "the values of the workload {} have a meaning, so they cannot be replaced",
            workload.name
        )),
        Some(manifest) if !manifest.says.client.takes_large_values => Some(format!(
            "the client of {name} takes only numbers, unless {} has `large-values = true` under \
             [client]",
            manifest.path.display()
        )),
        Some(_) => None,
    }
}

/// Returns the length of the burst of contention before a load that lasts `time`. Zero means no
/// burst.
pub fn choose_pressure(
    options: &UserOptions,
    info: &SystemInfo,
    workload: &WorkloadInfo,
    time: Time,
) -> anyhow::Result<Time> {
    if let Some(asked) = options.pressure {
        let is_possible = workload.can_have_many_clients() || workload.has_own_operations();
        // Some workloads cannot gain and lose clients for a burst. The clients of a lock, for
        // example, keep state between operations.
        if !asked.0.is_zero() && !is_possible {
            let name = workload.name;
            refuse!("the workload {name} keeps its clients; leave out --pressure {asked}");
        }
        return Ok(asked);
    }

    let user_chose_rate_or_clients = options.has_fixed_load();
    if user_chose_rate_or_clients
        || time.0 < PRESSURE_FROM
        || !has_pressure_by_default(info, workload)
    {
        return Ok(Time::default());
    }
    Ok(Time(PRESSURE_MAX.min(time.0 / PRESSURE_DIVISOR)))
}

fn has_pressure_by_default(info: &SystemInfo, workload: &WorkloadInfo) -> bool {
    // `own` is the workload's table in the manifest. It decides only if it defines the operations,
    // and not if it merely adds a checker to a built-in workload.
    match workload.own {
        Some(programs) if workload.has_own_operations() => {
            programs.wants_pressure() && !forbids_extra_load(info)
        }
        _ => can_raise_load(info, workload),
    }
}

/// Returns the number of clients that race for this many keys during the burst.
pub fn clients_under_pressure(keys: u16, workload: &WorkloadInfo) -> u16 {
    let per_key = if workload.has_own_operations() {
        OWN_CLIENTS_PER_KEY_MAX
    } else {
        CLIENTS_PER_KEY_MAX
    };
    CLIENTS_UNDER_PRESSURE.min(keys.saturating_mul(per_key))
}

/// Returns whether a run may have more clients and operations than the user has asked for.
pub fn can_raise_load(info: &SystemInfo, workload: &WorkloadInfo) -> bool {
    workload.can_have_many_clients() && !forbids_extra_load(info)
}

/// Returns whether the system must get exactly the load that the user has described. That holds for
/// nodes that were written for Maelstrom, whose exercises state a rate. It also holds for a remote
/// cluster, which may have other users.
fn forbids_extra_load(info: &SystemInfo) -> bool {
    info.conventions.has_fixed_load || info.is_remote()
}

pub fn choose_maintenance(
    options: &UserOptions,
    info: &SystemInfo,
    workload: &WorkloadInfo,
) -> anyhow::Result<bool> {
    let has_commands = info.services().any(|it| !it.maintenance.is_empty());
    if options.maintenance == Some(true) && !has_commands {
        let name = &info.name;
        refuse!("{name} has no commands under [maintenance]; leave out --maintenance");
    }

    // Maintenance is off by default if the user's tests are the only clients, and in the user's
    // scenarios. These may not expect it: a test may read an old revision that a compaction has
    // just removed. In a campaign file with `version = 1`, scenarios leave it on.
    let has_own_steps = !options.scenario.is_empty() && !options.is_first_version();
    let is_on_by_default = has_commands && !workload.has_only_tests() && !has_own_steps;
    Ok(options.maintenance.unwrap_or(is_on_by_default))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::testing::resolved;

    fn variety(fields: Value) -> String {
        match resolved(fields) {
            Ok(it) => format!(
                "{} {} {}",
                it.load.sizes, it.load.pressure, it.load.maintenance
            ),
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
    fn the_operations_of_a_model_get_pressure_unless_the_manifest_declines() {
        let folder = tempfile::tempdir().unwrap();
        let system = folder.path();
        let model = "from tribunal_model import serve\nclass Key:\n  def put(self): pass\n\
                     serve(Key, lambda rng, name: (yield 'put'))";
        std::fs::write(system.join("model.py"), model).unwrap();
        let write_manifest = |more: &str| {
            let text = format!(
                "version = 1\nname = 'mine'\nnode = {{ command = ['true'], ports = [1] }}\n\
                 client.command = ['true']\n[workload.own]\nmodel = ['python3', 'model.py']\n{more}"
            );
            std::fs::write(system.join("system.toml"), text).unwrap();
        };

        write_manifest("");
        assert_eq!(variety(json!({ "system": system })), "small 2s false");
        write_manifest("pressure = false");
        assert_eq!(variety(json!({ "system": system })), "small 0s false");
        let asked = json!({ "system": system, "pressure": "1s" });
        assert_eq!(variety(asked), "small 1s false");
    }

    #[test]
    fn an_unsupported_size_pressure_or_maintenance_is_refused() {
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

    #[test]
    fn a_built_in_client_gets_only_the_workloads_that_it_can_serve() {
        let plan = |system, workload| resolved(json!({ "system": system, "workload": workload }));

        for workload in ["g-counter", "pn-counter"] {
            let error = plan("redis", workload).err().unwrap().to_string();
            assert!(error.contains("client for redis cannot serve"), "{error}");
        }
        assert!(plan("redis", "g-set").is_ok());

        for protocol in &tribunal_adapter::shipped::protocols::PROTOCOLS {
            let operations = Vec::from_iter(protocol.operations.iter().map(|f| f.to_string()));
            for name in protocol.workloads {
                let workload = tribunal_workload::named(name).unwrap();
                assert!(workload.is_supported_by(&operations), "{name}");
            }
        }
    }

    #[test]
    fn the_clients_list_decides_between_workloads_with_the_same_operations() {
        let folder = tempfile::tempdir().unwrap();
        for (listed, expected) in [("", "set"), ("'g-set'", "g-set"), ("'g-set', 'set'", "set")] {
            let manifest = format!(
                "version = 1\nname = 'mine'\noperations = ['add', 'read']\n\
                 [node]\ncommand = ['true']\nports = [7000]\n\
                 [client]\ncommand = ['true']\nworkloads = [{listed}]"
            );
            std::fs::write(folder.path().join("system.toml"), manifest).unwrap();

            let plan = resolved(json!({ "system": folder.path() })).unwrap();
            assert_eq!(plan.load.workload.name, expected);
        }
    }
}
