//! Decides what the clients of a run do. `LoadPlan::resolve` takes the user's options, fills in the
//! defaults for this system and workload, and refuses combinations that cannot work.
//!
//! A run can have two kinds of client, alone or together:
//!
//! - Tribunal's clients, which send the operations of a workload.
//! - The user's *tests*: programs that run again and again under faults. They come from the command
//!   after `--`, from the manifest's table `[test]`, or from a container's image. A run that has
//!   only tests gets the placeholder workload `TESTS_ONLY`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tribunal_adapter::Invocation;
use tribunal_adapter::manifest_schema::TestTable;
use tribunal_catalog::SystemInfo;
use tribunal_catalog::lookup::{self, NameKind};
use tribunal_terminal::program;
use tribunal_terminal::units::{Share, Time};
use tribunal_workload::{
    LoadParams, ObjectKind, Sizes, TESTS_ONLY, TxnParams, WORKLOADS, Workload, WorkloadInfo,
};

use super::checks::CheckPlan;
use super::refusals::{first_given, require_positive};
use super::seed::random_u64;
use super::system::SystemPlan;
use super::types::List;
use super::{UserOptions, variety};

// The help of each flag repeats its default, and a test compares them.
pub const DEFAULT_RATE: f64 = 500.0;
/// The default rate of the workload `jobs`, which tests a job queue. Most of its operations only
/// poll, and take processor time from the workers.
const JOBS_RATE: f64 = 100.0;
const DEFAULT_PATIENCE: Time = Time(Duration::from_millis(250));
const DEFAULT_TIMEOUT: Time = Time(Duration::from_secs(5));

/// The default of `limits.settle`. It is enough for a worker to restart, reconnect and work off the
/// backlog of a long fault. Only a run with a wrong read waits this long.
const DEFAULT_SETTLE: Duration = Duration::from_secs(30);

/// The default of `limits.settle` for `jobs`. Celery on Redis looks for abandoned jobs every 100 s,
/// however short its visibility timeout is.
const JOBS_SETTLE: Duration = Duration::from_secs(120);

/// The least default number of clients. With fewer, operations hardly ever overlap.
const CLIENTS_MIN: u16 = 6;

const DEFAULT_TEST_TIMEOUT: Time = Time(Duration::from_secs(60));

/// The default number of tests that run at once. A test that was written for a cluster of its own
/// may disturb a copy of itself. A *template* is a folder of test commands in the format of the
/// testing service Antithesis. Its commands are meant to run together.
const DEFAULT_PARALLEL: u16 = 1;
const TEMPLATE_PARALLEL: u16 = 3;

/// The first key of *ballast*: the extra writes of a step such as `await 200000 keys`, which only
/// make the system's data large. No workload reaches this key, and a database column of 32 bits
/// still holds the keys after it.
const FIRST_BALLAST_KEY: i64 = 1 << 30;

/// Mixed into the seed, to give the workload its own stream of random numbers. It spells
/// "workload".
const WORKLOAD_STREAM: u64 = 0x776f_726b_6c6f_6164;

/// The workload of a run, and the settings of its clients. [`UserOptions`] describes the fields
/// that are flags.
#[derive(Clone, Debug, PartialEq)]
pub struct LoadPlan {
    pub workload: &'static WorkloadInfo,
    /// The optional operations of the workload that the system does not have.
    unsupported: Vec<&'static str>,

    pub concurrency: u16,
    pub rate: f64,
    /// The time after which another client takes over. The slow operation stays open until
    /// `timeout`.
    pub patience: Time,
    pub timeout: Time,
    /// True if clients retry. With `None`, either half of them do or none, as
    /// [`Plan::has_mixed_clients`](crate::Plan::has_mixed_clients) decides.
    pub retry: Option<bool>,
    /// The time after the heal in which reads that may lag behind the writes must become right.
    pub settle: Duration,

    pub keys: u16,
    pub ops_per_key: u32,
    pub txn_keys: Option<u8>,
    pub reads: Option<Share>,
    pub zipf: Option<bool>,

    /// The sizes of the values that clients write: small numbers, long texts, or both.
    pub sizes: Sizes,
    /// The length of the burst of contention before the load. Zero if there is none.
    pub pressure: Time,
    /// True if the commands under the manifest's `[maintenance]`, such as a compaction, run during
    /// the load.
    pub maintenance: bool,

    /// The command after `--`. `test_directory` is the folder in which it runs.
    pub test: Vec<String>,
    pub test_directory: Option<PathBuf>,
    /// True if there is a command after `--`, or a `[test]` in the manifest.
    pub has_tests: bool,
    /// The exit codes with which a test reports no result. Unless empty, they replace the
    /// manifest's `no-result`.
    pub no_result: Vec<u8>,
}

/// The number of clients that work at once, and the time limit of each of their operations.
#[derive(Clone, Copy)]
pub struct ClientLimits {
    pub concurrency: u16,
    pub timeout: Time,
}

impl LoadPlan {
    /// Builds the load from the options and their defaults. `time` is the length of the load before
    /// any extension.
    pub fn resolve(
        options: &UserOptions,
        system: &SystemPlan,
        workload: &'static WorkloadInfo,
        time: Time,
    ) -> anyhow::Result<LoadPlan> {
        let info = &system.info;
        let defaults = workload.defaults;
        let limits = default_limits(options, system, workload);
        let default_rate = if workload.has_jobs() {
            JOBS_RATE
        } else {
            DEFAULT_RATE
        };
        let names_tests = !options.test.is_empty()
            || test_table(info).is_some_and(implies_tests)
            || info.has_templates();

        // `tribunal up` only keeps a system running. The user brings the clients, so it neither
        // runs tests nor needs any.
        let is_up = options.is_on_demand;
        let load = LoadPlan {
            workload,
            unsupported: unsupported_operations(info, workload),
            concurrency: options.concurrency.unwrap_or(limits.concurrency),
            rate: options.rate.unwrap_or(default_rate),
            patience: options.patience.unwrap_or(DEFAULT_PATIENCE),
            timeout: options.timeout.unwrap_or(limits.timeout),
            retry: options.retry,
            settle: settle_limit(system, workload),
            keys: options.keys.unwrap_or(defaults.keys),
            ops_per_key: options.ops_per_key.unwrap_or(defaults.ops_per_key),
            txn_keys: options.txn_keys.or(defaults.txns.map(|txns| txns.keys)),
            reads: options.reads.or(defaults.txns.map(|txns| txns.reads)),
            zipf: options.zipf,
            sizes: variety::choose_sizes(options.sizes, info, workload)?,
            pressure: variety::choose_pressure(options, info, workload, time)?,
            maintenance: variety::choose_maintenance(options, info, workload)?,
            test: options.test.clone(),
            test_directory: choose_test_directory(options),
            has_tests: names_tests && !is_up,
            no_result: options.no_result.clone(),
        };

        require_positive("--timeout", load.timeout)?;
        if !is_up {
            load.check_tests(info)?;
        }
        check_transaction_flags(options, workload)?;
        Ok(load)
    }

    /// Returns the operations that clients perform.
    pub fn operations(&self) -> impl Iterator<Item = &'static str> {
        let all = self.workload.operations.iter().copied();
        all.filter(|f| !self.unsupported.contains(f))
    }

    /// Returns the number of clients in the burst of contention, or 0 if the run has no burst.
    pub fn clients_under_pressure(&self) -> u16 {
        if self.pressure.0.is_zero() {
            return 0;
        }
        variety::clients_under_pressure(self.keys, self.workload)
    }

    /// Creates the source of the operations of one run.
    pub fn make_workload(
        &self,
        system: &SystemPlan,
        checks: &CheckPlan,
        seed: u64,
    ) -> Box<dyn Workload> {
        let keys_from = if system.info.is_remote() {
            random_first_key()
        } else {
            0
        };
        // A model that is weaker than linearizability is hard to check if a register gets the same
        // value twice.
        let has_distinct_values = checks.has_weaker_model();
        (self.workload.make)(LoadParams {
            seed: seed ^ WORKLOAD_STREAM,
            nodes: system.client_nodes(),
            workers: self.concurrency.max(self.clients_under_pressure()).into(),
            keys: self.keys.into(),
            operations_per_key: self.ops_per_key.into(),
            txns: TxnParams {
                keys: self.txn_keys.unwrap_or_default(),
                reads: self.reads.unwrap_or_default(),
                zipf: self.zipf.unwrap_or_default(),
                has_bulk_writes: self.sizes != Sizes::Small,
            },
            register_reads: self.reads.filter(|_| self.workload.is_register()),
            has_distinct_values,
            unsupported: self.unsupported.clone(),
            keys_from,
        })
    }

    /// Returns the ballast write with this `number`, from 0. It writes `text`, or else a small
    /// number. `None` if the workload or the client has no such write.
    pub fn ballast(
        &self,
        workload: &dyn Workload,
        number: u64,
        text: Option<&str>,
    ) -> Option<Invocation> {
        // A client is known to accept texts if the run has large values, which are texts too. For a
        // user's protocol, `workload.ballast` decides: it returns `None` if the call takes no text.
        let is_for_protocol = matches!(self.workload.object, ObjectKind::Custom(_));
        let may_take_texts = self.sizes != Sizes::Small || is_for_protocol;
        let value = match text {
            Some(_) if !may_take_texts => return None,
            Some(text) => text.into(),
            None => 1.into(),
        };
        workload.ballast(FIRST_BALLAST_KEY + number as i64, value)
    }

    /// Fails if the user's model or clients have made a mistake.
    pub fn check_own_programs(&self) -> anyhow::Result<()> {
        match self.workload.failure() {
            Some(why) => refuse!("{why}"),
            None => Ok(()),
        }
    }

    /// Refuses three mistakes:
    ///
    /// 1. a test for a built-in system, to which only Tribunal's clients can talk;
    /// 2. `--no-result` in a run without tests;
    /// 3. a run with neither a workload nor tests.
    fn check_tests(&self, info: &SystemInfo) -> anyhow::Result<()> {
        let (name, program) = (&info.name, program::name());
        if !self.test.is_empty() && info.is_built_in() {
            refuse!(
                "only Tribunal's own clients can talk to {name}, so it takes no command after --; \
                 `{program} adapter new NAME` describes a system of your own"
            );
        }

        if !self.no_result.is_empty() && !self.has_tests {
            refuse!(
                "--no-result names exit codes of your test, and this run has none; leave it out, or \
                 name a test after --"
            );
        }

        // Exempt containers, because `tribunal adapter check` accepts a Compose file without tests.
        // `support::check_use` refuses a run of such a file.
        if let Some(file) = info.file().filter(|_| info.containers.is_none())
            && self.workload.has_only_tests()
            && !self.has_tests
        {
            refuse!(
                "{}: nothing would use {name}: add a [test] or a [client], or name your test, as in \
                 `{program} run SYSTEM -- ./test.sh {{address}}`",
                file.display()
            );
        }
        Ok(())
    }
}

/// Returns the workload of `--workload`, or else the default one. Refuses a workload that the
/// system does not support.
pub fn choose_workload(
    options: &UserOptions,
    info: &SystemInfo,
) -> anyhow::Result<&'static WorkloadInfo> {
    // With a test after `--`, or under `tribunal up`, the default is to add no clients of ours. A
    // built-in system can have no others.
    let user_brings_clients = !options.test.is_empty() || options.is_on_demand;
    let default = if !user_brings_clients || info.is_built_in() {
        info.workload
    } else {
        TESTS_ONLY.name
    };
    let name = options.workload.as_deref().unwrap_or(default);
    let workloads = info.workloads();
    let chosen = *lookup::find(NameKind::Other("workload"), name, &workloads, |it| it.name)?;

    if let ObjectKind::Custom(object) = chosen.object {
        // Warn if all operations of this protocol are in one history, which may take too long to
        // check.
        tribunal_workload::custom::note_single_history(object);
    }
    if info.supports(chosen) {
        return Ok(chosen);
    }

    // The error lists the supported workloads, with two exceptions. A workload that was written for
    // one protocol is not offered for a manifest. `TESTS_ONLY` is offered only where it is the
    // default.
    let is_offered = |workload: &&&WorkloadInfo| {
        let is_for_protocol = matches!(workload.object, ObjectKind::Custom(_));
        let is_for_other_system = is_for_protocol && info.file().is_some();
        let is_default = info.workload == workload.name;
        let is_hidden_placeholder = workload.has_only_tests() && !is_default;
        info.supports(workload) && !is_for_other_system && !is_hidden_placeholder
    };
    let offered = workloads.iter().filter(is_offered);
    let offered = List(offered.map(|workload| workload.name).collect());
    let (system, lacks) = (&info.name, info.why_unsupported(chosen));
    refuse!("{system} does not support the workload `{name}`{lacks}; it supports {offered}")
}

/// Returns the defaults of `--concurrency` and `--timeout`.
fn default_limits(
    options: &UserOptions,
    system: &SystemPlan,
    workload: &WorkloadInfo,
) -> ClientLimits {
    // Where tests are the only clients, the flags for clients apply to them.
    if workload.has_only_tests() {
        return test_limits(&system.info, &options.test);
    }
    // Episodes leave most clients idle, but need a free one while the calls of others hang.
    let per_node = if options.episodes.is_some() { 6 } else { 2 };
    ClientLimits {
        concurrency: (per_node * u16::from(system.client_nodes())).max(CLIENTS_MIN),
        timeout: DEFAULT_TIMEOUT,
    }
}

/// Returns the system's `limits.settle`, or else the default for this workload.
fn settle_limit(system: &SystemPlan, workload: &WorkloadInfo) -> Duration {
    let default = if workload.has_jobs() {
        JOBS_SETTLE
    } else {
        DEFAULT_SETTLE
    };
    system.promised_settle().unwrap_or(default)
}

/// Returns whether a `[test]` table means that the run has tests. Nearly every table does.
///
/// The exception is a table that sets `recovery-only`, which lets a test fail during a fault, and
/// names nothing to run. That setting also applies to a command after `--`, so the table is taken
/// as a setting for such commands.
fn implies_tests(table: &TestTable) -> bool {
    let names_test = table.command.is_some() || table.folder.is_some() || table.finally.is_some();
    names_test || !table.recovery_only
}

/// Returns the table `[test]` of the system's manifest.
pub fn test_table(info: &SystemInfo) -> Option<&TestTable> {
    info.manifest()?.says.test.as_ref()
}

/// Returns the limits for the user's tests, from `[test]` or the defaults. `typed_command` is the
/// command after `--`.
pub fn test_limits(info: &SystemInfo, typed_command: &[String]) -> ClientLimits {
    let table = test_table(info);
    let default_parallel = if has_template(info, typed_command) {
        TEMPLATE_PARALLEL
    } else {
        DEFAULT_PARALLEL
    };

    let parallel = table.and_then(|it| it.parallel.as_ref());
    let timeout = table.and_then(|it| it.timeout);
    ClientLimits {
        concurrency: parallel.map_or(default_parallel, |count| count.0),
        timeout: timeout.map_or(DEFAULT_TEST_TIMEOUT, |limit| Time(limit.0)),
    }
}

/// Returns whether the tests are an Antithesis template, and not a single command.
pub(crate) fn has_template(info: &SystemInfo, typed_command: &[String]) -> bool {
    let table = test_table(info);
    let has_folder = table.is_some_and(|it| it.folder.is_some());
    let has_command = !typed_command.is_empty() || table.is_some_and(|it| it.command.is_some());
    !has_command && (has_folder || info.has_templates())
}

/// Returns the folder of the tests as an absolute path, because tests run in other folders than the
/// harness.
fn choose_test_directory(options: &UserOptions) -> Option<PathBuf> {
    let folder = match &options.test_directory {
        Some(folder) => folder,
        None if options.test.is_empty() => return None,
        None => Path::new("."),
    };
    folder
        .canonicalize()
        .or_else(|_| std::path::absolute(folder))
        .ok()
}

/// Returns the operations that the workload must leave out. A manifest lists the optional
/// operations that its system has; any other system has them all.
fn unsupported_operations(info: &SystemInfo, workload: &WorkloadInfo) -> Vec<&'static str> {
    let is_supported = |f: &&str| match info.manifest() {
        Some(manifest) => manifest.says.operations.iter().any(|own| own == f),
        None => true,
    };
    let optional = workload.optional.iter().copied();
    // A system may also lack one variant of an operation. Maelstrom's nodes have no compare-and-set
    // from nil.
    let variants = info.conventions.unsupported_operations.iter().copied();
    optional
        .filter(|f| !is_supported(f))
        .chain(variants)
        .collect()
}

/// Refuses the flags that shape transactions if the workload has none. `--reads` also works for
/// registers.
fn check_transaction_flags(options: &UserOptions, workload: &WorkloadInfo) -> anyhow::Result<()> {
    let given = first_given([
        ("txn-keys", options.txn_keys.is_some()),
        ("reads", options.reads.is_some() && !workload.is_register()),
        ("zipf", options.zipf.is_some()),
    ]);
    let (Some(flag), None) = (given, workload.defaults.txns) else {
        return Ok(());
    };

    let takes_flag =
        |it: &&WorkloadInfo| it.defaults.txns.is_some() || (flag == "reads" && it.is_register());
    let fitting = WORKLOADS.iter().filter(takes_flag);
    let fitting = List(fitting.map(|it| it.name).collect());
    let other = workload.name;
    refuse!("--{flag} works with the workloads {fitting}, not with {other}; leave it out")
}

/// Returns a random first key, so that runs against a cluster that keeps its data use different
/// keys. A key from the clock could repeat if the clock were set back.
fn random_first_key() -> i64 {
    // 33 random bits, in steps of 2^20 keys. JSON numbers are exact below 2^53.
    ((random_u64() >> 31) << 20) as i64
}
