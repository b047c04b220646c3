//! The options of `tribunal run` and similar commands, as the user gave them: as flags, in a
//! campaign file, or both. An option has the same name in both places, and a flag overrides the
//! file.
//!
//! Every run also saves its options as a campaign file in its folder, so that `replay` and `shrink`
//! can repeat it. A few keys exist for that purpose, and users do not set them. Their comments say
//! "Runs write it".
//!
//! The doc comment on each field is its text in `--help` or in the manual. Fields with
//! `#[arg(skip)]` are not flags.

use std::error::Error;
use std::num::NonZero;
use std::path::{Path, PathBuf};

use clap::{Arg, Args, Command};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use toml::de::DeTable;
use tribunal_adapter::toml_fields::{self, TomlError};
use tribunal_catalog::declare_faults;
use tribunal_report::files::{CAMPAIGN, HISTORY};
use tribunal_report::saved::SavedReport;
use tribunal_scripts::episodes::EpisodeList;
use tribunal_scripts::playlist::RoundRate;
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::{Share, Size, Time, in_range};
use tribunal_workload::Sizes;

use super::checkout::{CampaignPaths, working_folder};
use super::fault_flags::{FaultOptions, FaultsArg};
use super::file_version::FileVersion;
use super::limits::CampaignLimits;
use super::node_counts::NodesArg;
use super::scenarios::tables::{ScenarioTable, find_idle_key};
use super::types::{List, NetKind, SettingArg};
use super::wider_contract::WiderContract;
use super::{CONCURRENCY_MAX, SEED_MAX};

/// An option that is `None` was not given. `Plan::resolve` fills in the defaults.
#[derive(Args, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct UserOptions {
    /// The version of the file's format; 2 by default.
    #[arg(skip)]
    pub version: Option<FileVersion>,
    /// The system to test: a name from `tribunal list systems`, or the path of a manifest or
    /// Compose file, such as `"./mykv"`.
    #[arg(skip)]
    pub system: Option<String>,
    // A run from CI may be replayed in another clone of the user's repository. Paths below the
    // recorded root are then looked up below the root of that clone.
    /// The root of the project that `system` and `test-directory` lead into, so that they can be
    /// found in another clone. Runs write it.
    #[arg(skip)]
    pub checkout: Option<PathBuf>,
    /// The `name` in the system's manifest, which tells its clones from other projects. Runs write
    /// it.
    #[arg(skip)]
    pub system_name: Option<String>,
    /// Run the system with a seeded bug (see `tribunal list bugs`)
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// Number of nodes in the cluster; for some services: app=3,etcd=5 [default: 5 for a built-in
    /// system; otherwise as in its file, or 3]
    #[arg(long, short = 'n', value_name = "N")]
    pub nodes: Option<NodesArg>,
    /// Operations that clients perform (see `tribunal list workloads`) [default: the
    /// workload that fits the system]
    #[arg(long, short, value_name = "NAME", help_heading = "Clients")]
    pub workload: Option<String>,
    // `FaultPlan::resolve` chooses the default: kills, pauses and partitions, plus the kinds that
    // suit the system.
    /// Faults to inject (see `tribunal list faults`), none, or all that the system and this host
    /// support [default: kill,pause,partition, if there are enough nodes, and held-links for the
    /// walk; between services also lost-answers,client-cut,late-answers; power-loss and clock if
    /// the contract lists them; paxos, raft, zab and two-phase add power-loss and crash-at, and
    /// the first three slow-disk]
    #[arg(long, short, value_name = "LIST|all|none", help_heading = "Faults")]
    pub faults: Option<FaultsArg>,
    /// Inject exactly the faults in this file, instead of generating them from the seed
    #[arg(long, value_name = "FILE", help_heading = "Faults",
        conflicts_with_all = ["faults", "targets", "shapes", "cuts", "clocks", "strength", "fault_interval", "fault_lasts", "recovery", "quiet", "max_faulty"])]
    pub schedule: Option<PathBuf>,
    /// The options for generating faults from the seed.
    #[command(flatten)]
    #[serde(flatten)]
    pub draw: FaultOptions,
    /// `true` if `faults` came from `--faults all`. The run then needs only one kind of fault to
    /// take effect. Runs write it.
    #[arg(skip)]
    pub all_faults: Option<bool>,
    /// The episodes of a run in virtual time: numbers, ranges, and episodes with only some of their
    /// steps, as in `"1..20,31:2+3"`.
    #[arg(skip)]
    pub episodes: Option<EpisodeList>,
    /// The day on which the clocks of virtual time begin, counted from 1970; tomorrow by default.
    /// Runs write it.
    #[arg(skip)]
    pub virtual_day: Option<u32>,
    /// `true` if clients ignore `rate` while a fault waits for a trigger point, as they do in
    /// scenarios. Runs write it.
    #[arg(skip)]
    pub bursts: Option<bool>,
    /// `true` if each fault of the `schedule` waits until the system works again, as in scenarios.
    /// Runs write it.
    #[arg(skip)]
    pub paced: Option<bool>,
    /// Faults come when the user asks for them, as in `tribunal up`. No file has this.
    #[arg(skip)]
    #[serde(skip)]
    pub is_on_demand: bool,
    /// Also inject faults that the system does not claim to survive; violations then prove nothing against it
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", help_heading = "Faults")]
    pub beyond_contract: Option<bool>,
    /// Network between nodes: switch (a virtual network), proxy (a TCP proxy in front of every
    /// node), router (a proxy for single messages, if they are lines), or auto [default: auto]
    #[arg(long, value_name = "KIND", help_heading = "Faults")]
    pub net: Option<NetKind>,
    /// Time during which clients send operations and faults occur [default: until every scenario
    /// has run, and at least 20s]
    #[arg(long, short, value_name = "TIME")]
    pub time: Option<Time>,
    /// Seed of the operations and faults [default: random, and printed]
    #[arg(long, short, value_name = "S", value_parser = in_range(0..=SEED_MAX))]
    pub seed: Option<u64>,
    /// Maximum number of keys in a transaction [default: 4, or 2 if the workload groups its keys]
    #[arg(long, value_name = "N", value_parser = in_range(1..=64_u8), help_heading = "Clients")]
    pub txn_keys: Option<u8>,
    /// Share of reads among the operations of registers and transactions, or among transactions if
    /// the workload groups its keys [default: depends on the workload]
    #[arg(long, value_name = "SHARE", help_heading = "Clients")]
    pub reads: Option<Share>,
    /// Use some keys far more often than others, by Zipf's law
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", help_heading = "Clients")]
    pub zipf: Option<bool>,
    /// Number of clients that work at the same time [default: twice the nodes, at least 6]
    #[arg(long, short, value_name = "N", value_parser = in_range(1..=CONCURRENCY_MAX), help_heading = "Clients")]
    pub concurrency: Option<u16>,
    /// How long an operation may take before another client takes over [default: 250ms]
    #[arg(long, value_name = "TIME", help_heading = "Clients")]
    pub patience: Option<Time>,
    /// Operations per second that all clients together aim for; 100 with the workload jobs
    /// [default: 500]
    #[arg(long, value_name = "R", value_parser = parse_positive, help_heading = "Clients")]
    pub rate: Option<f64>,
    /// Length of the burst of contention before the first fault, in which many clients race without
    /// a rate limit [default: a tenth of a --time of 10s or more, at most 5s; 0s with --rate or
    /// --concurrency]
    #[arg(long, value_name = "TIME", help_heading = "Clients")]
    pub pressure: Option<Time>,
    /// Sizes of the values that clients write [default: mixed, if the client takes large values]
    #[arg(long, value_name = "SIZES", help_heading = "Clients")]
    pub sizes: Option<Sizes>,
    /// Number of keys in use at the same time [default: 6, or 12 with
    /// transactions]
    #[arg(long, value_name = "N", value_parser = in_range(1..=u16::MAX), help_heading = "Clients")]
    pub keys: Option<u16>,
    /// Approximate number of operations on a key before a new key replaces it [default: 300]
    #[arg(long, value_name = "N", value_parser = in_range(1..=u32::MAX), help_heading = "Clients")]
    pub ops_per_key: Option<u32>,
    /// Time after which a client gives up on an operation [default: 5s]
    #[arg(long, value_name = "TIME", help_heading = "Clients")]
    pub timeout: Option<Time>,
    /// Retry an operation while its outcome is unknown, with the same session and serial number [default: half of the clients in the scenarios of paxos, raft and zab]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", help_heading = "Clients")]
    pub retry: Option<bool>,
    /// Shortest time without a heartbeat before nodes elect a new leader; each node waits up to
    /// twice as long, at random [default: the system's; 150ms in a default run of paxos, raft, zab
    /// or two-phase]
    #[arg(long, value_name = "TIME", help_heading = "Nodes")]
    pub election_timeout: Option<Time>,
    /// Time between two heartbeats of a leader [default: the system's; 25ms in a default run of paxos, raft, zab or two-phase]
    #[arg(long, value_name = "TIME", help_heading = "Nodes")]
    pub heartbeat: Option<Time>,
    /// Delay every write to a node's disk by this much [default: 0s; 3ms in a default run of paxos, raft, zab or two-phase]
    #[arg(long, value_name = "TIME", help_heading = "Nodes")]
    pub disk_delay: Option<Time>,
    /// Delay each write further, by a random time up to this [default: 0s; 10ms in a default run of paxos, raft, zab or two-phase]
    #[arg(long, value_name = "TIME", help_heading = "Nodes")]
    pub disk_jitter: Option<Time>,
    /// Record every step of every node, for `tribunal verify RUN --trace` [default: on for a protocol of your own that has properties]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", help_heading = "Checking")]
    pub trace: Option<bool>,
    /// Number of log entries after which a node compacts its log [default: the system's; 150 in a default run of paxos, raft or zab]
    #[arg(long, value_name = "N", value_parser = in_range(1..=u32::MAX), help_heading = "Nodes")]
    pub compact_after: Option<u32>,
    /// Run the system's maintenance commands during the load [default: if it has any, except in
    /// your own scenarios]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", help_heading = "Nodes")]
    pub maintenance: Option<bool>,
    /// Change a setting of the system (see `tribunal list settings`), or a variable of a Compose file
    #[arg(long, value_name = "NAME=VALUE", help_heading = "Nodes")]
    pub set: Vec<SettingArg>,
    /// Leave these services of a Compose file out
    #[arg(
        long,
        value_name = "SERVICES",
        value_delimiter = ',',
        help_heading = "Nodes"
    )]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// Isolation level to check for (see `tribunal list levels`) [default: depends on the workload]
    #[arg(long, value_name = "LEVEL", help_heading = "Checking")]
    pub level: Option<String>,
    /// Guarantee to check: for registers a model such as sequential, for sets regular or linearizable, for queues and jobs at-least-once or exactly-once [default: the manifest's `spec`, or the workload's own]
    #[arg(long, value_name = "SPEC", help_heading = "Checking")]
    pub spec: Option<String>,
    /// Stop at the first violation that the live check finds
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", help_heading = "Checking")]
    pub stop_on_invalid: Option<bool>,
    /// Exit codes of your test that mean neither a pass nor a violation, such as 75 if no node
    /// responded [default: `no-result` in system.toml]
    #[arg(long, value_name = "CODES", value_delimiter = ',', value_parser = in_range(1..=u8::MAX), help_heading = "Checking")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub no_result: Vec<u8>,
    /// Time limit for each checker [default: 2m]
    #[arg(long, value_name = "TIME", help_heading = "Checking")]
    pub check_timeout: Option<Time>,
    /// Memory limit for each checker [default: 2GiB]
    #[arg(long, value_name = "SIZE", help_heading = "Checking")]
    pub check_memory: Option<Size>,
    /// Your test, which runs again and again under faults, and passes with exit code 0. It can use
    /// `{address}` and the other placeholders of system.toml
    #[arg(last = true, value_name = "COMMAND")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub test: Vec<String>,
    /// The folder in which `test` and the commands of steps run; the file's own folder by default.
    #[arg(skip)]
    pub test_directory: Option<PathBuf>,
    /// The time that healthy nodes get to serve again, to respond to a final read, and to catch up;
    /// `"30s"` by default. Too short a deadline causes false alarms.
    ///
    /// The other deadlines are shares of it; see `Deadlines`.
    #[arg(skip)]
    pub deadline: Option<Time>,
    /// Promises that replace those in the contract of every service: `contract.loses-disks = true`.
    #[arg(skip)]
    #[serde(skip_serializing)]
    pub contract: Option<WiderContract>,
    /// Time limits that replace those in the manifest: `limits.start = "2m"`. A built-in system
    /// takes none.
    #[arg(skip)]
    #[serde(skip_serializing)]
    pub limits: Option<CampaignLimits>,
    /// A table `[[scenario]]` for each scenario. The run then injects only the faults in their
    /// steps.
    #[arg(skip)]
    #[serde(skip_serializing)]
    pub scenario: Vec<ScenarioTable>,
    /// The file that has the scenarios, for the positions of errors.
    #[arg(skip)]
    #[serde(skip)]
    pub scenario_file: Option<PathBuf>,
    /// The number of passes through all scenarios; 1 by default.
    #[arg(skip)]
    pub repeat: Option<NonZero<u32>>,
    /// The share of rounds that failed when `shrink` measured it: `"3 of 10"`. `replay` compares
    /// its result with that share, and keeps the number of rounds that `shrink` chose.
    #[arg(skip)]
    pub failed: Option<RoundRate>,
}

fn parse_positive(text: &str) -> Result<f64, String> {
    let number = text.parse().ok();
    let number = number.filter(|rate: &f64| rate.is_finite() && *rate > 0.0);
    number.ok_or_else(|| format!("expected a number above 0, not `{text}`"))
}

/// Returns the flags of a campaign. None is required.
fn flags() -> Command {
    UserOptions::augment_args(Command::default().no_binary_name(true))
}

impl UserOptions {
    /// Returns whether the user has chosen how hard the clients work.
    pub(crate) fn has_fixed_load(&self) -> bool {
        self.rate.is_some() || self.concurrency.is_some()
    }

    pub(crate) fn is_first_version(&self) -> bool {
        self.version == Some(FileVersion::First)
    }

    /// Reads a campaign file. Paths in it are relative to its own folder.
    pub fn read(path: &Path) -> anyhow::Result<UserOptions> {
        let text = std::fs::read_to_string(path)
            .map_err(|error| usage(format!("{}: {error}", path.display())))?;
        let folder = path.parent().unwrap_or(Path::new(""));
        let mut options = UserOptions::parse(&text, folder)
            .map_err(|mistake| usage(mistake.in_file(path, &text)))?;
        if !options.scenario.is_empty() {
            options.scenario_file = Some(path.to_owned());
        }

        // A file without `version` usually has the latest format. But if a run saved it, it is
        // older than that key, and must keep the meaning that it had then. A history next to it
        // shows that a run saved it.
        let is_saved_by_run = path.ends_with(CAMPAIGN) && folder.join(HISTORY).exists();
        if is_saved_by_run {
            options.version.get_or_insert(FileVersion::First);
        }
        Ok(options)
    }

    /// Reads the campaign file that a run has saved. If an option is missing there, the run is
    /// older than that option. Its feature is then turned off, instead of getting today's default.
    pub fn read_recorded(path: &Path) -> anyhow::Result<UserOptions> {
        let mut options = UserOptions::read(path)?;
        if options.system_name.is_none() {
            options.system_name = path
                .parent()
                .and_then(SavedReport::of_run)
                .map(|it| it.system);
        }
        // The paths of the system and the tests may be from another host. If they do not exist,
        // look for them here.
        options.relocate_missing(&working_folder());
        options.version.get_or_insert(FileVersion::First);

        // A file with scenarios is newer than the options below, and lacks them only because
        // `shrink` leaves out defaults.
        if !options.scenario.is_empty() {
            return Ok(options);
        }
        Ok(options.or(UserOptions {
            pressure: Some(Time::default()),
            sizes: Some(Sizes::Small),
            maintenance: Some(false),
            ..UserOptions::default()
        }))
    }

    /// Parses a campaign file that lies in `folder`. Reads the text several times, so that each
    /// mistake is reported with its position:
    ///
    /// 1. Check the version, and the names of the keys.
    /// 2. Find the system, whose manifest may define further kinds of fault.
    /// 3. Read all options, and check their values.
    /// 4. Resolve the paths among them.
    fn parse(text: &str, folder: &Path) -> Result<UserOptions, TomlError> {
        let (table, flags) = (toml_fields::parse(text)?, flags());

        // Check the version first, because a later version may have any other key.
        #[derive(Deserialize)]
        struct OnlyVersion {
            #[serde(rename = "version")]
            _version: Option<FileVersion>,
        }
        toml_fields::read::<OnlyVersion>(text)?;

        // The known keys are the flags, and the keys that only a file has.
        let names = flags.get_arguments().filter_map(Arg::get_long);
        let names = ["system"].into_iter().chain(names).chain([
            "all-faults",
            "episodes",
            "virtual-day",
            "bursts",
            "paced",
            "test",
            "test-directory",
            "deadline",
            "checkout",
            "system-name",
            "scenario",
            "contract",
            "repeat",
            "failed",
            "limits",
            "version",
        ]);
        toml_fields::check_fields(&table, &Vec::from_iter(names))?;

        if let Some(value) = table.get("scenario").filter(|it| !it.get_ref().is_array()) {
            return Err(TomlError {
                what: "expected [[scenario]], with two pairs of brackets".to_owned(),
                at: Some(value.span().start),
            });
        }

        // A manifest can define further kinds of fault, and keys such as `faults` may name them. So
        // register these names before the rest is parsed. Look for the manifest in two places: at
        // `system` as it is, and relative to this file's folder.
        let paths = toml_fields::read::<CampaignPaths>(text)?.resolve(folder, &working_folder());
        let system = paths.system.as_ref();
        let beside_file = system.map(|name| folder.join(name));
        declare_faults(
            system
                .map(AsRef::as_ref)
                .into_iter()
                .chain(beside_file.as_ref().map(AsRef::as_ref)),
        );

        // Serde loses the position of an error in a flattened field. So read `draw` by itself
        // first, only for its errors.
        toml_fields::read::<FaultOptions>(text)?;
        let mut options: UserOptions = toml_fields::read(text)?;
        options.check_ranges(&table, &flags)?;
        if let Some(Err(what)) = options.contract.as_ref().map(WiderContract::check_names) {
            let at = table.get("contract").map(|value| value.span().start);
            return Err(TomlError { what, at });
        }
        // Refuse a key that can have no effect, such as `repeat` without scenarios.
        if let Some((key, why)) = find_idle_key(&options) {
            return Err(TomlError {
                what: why.to_owned(),
                at: table.get(key).map(|value| value.span().start),
            });
        }

        options.schedule = options.schedule.map(|schedule| folder.join(schedule));
        options.system = paths.system;
        options.test_directory = paths.test_directory;
        Ok(options)
    }

    /// Checks the numbers of a file by passing them to the flags, because only the flags know their
    /// ranges.
    fn check_ranges(&self, table: &DeTable<'_>, flags: &Command) -> Result<(), TomlError> {
        let fields = serde_json::to_value(self).unwrap_or_default();
        for (name, value) in table {
            if name.get_ref() == "deadline" && self.deadline == Some(Time::default()) {
                return Err(TomlError {
                    what: "expected `deadline` to be more than 0, such as \"30s\"".to_owned(),
                    at: Some(value.span().start),
                });
            }

            // These keys are not flags, and their types enforce their ranges.
            if ["repeat", "version", "virtual-day"].contains(&&**name.get_ref()) {
                continue;
            }

            // Write a number, or a list of numbers, as it would be typed. Skip all other values.
            let number = match (fields.get(&**name.get_ref()), value.get_ref().as_float()) {
                (Some(Json::Number(number)), _) => number.to_string(),
                (Some(Json::Array(list)), _) if list.first().is_some_and(Json::is_number) => {
                    joined(list, ",")
                }
                // Take a float from the TOML, because JSON has no infinite numbers.
                (_, Some(float)) => float.to_string(),
                _ => continue,
            };

            let flag = format!("--{name}={number}");
            let parsed = flags.clone().try_get_matches_from([flag]);
            // The source of clap's error is the message of the flag's own parser.
            if let Some(why) = parsed.as_ref().err().and_then(Error::source) {
                return Err(TomlError {
                    what: format!("`{name}`: {why}"),
                    at: Some(value.span().start),
                });
            }
        }
        Ok(())
    }

    /// Merges these flags with the options of a campaign file. A flag replaces the key of the same
    /// name, and also drops the keys that would contradict it.
    pub fn override_file(self, mut file: UserOptions) -> UserOptions {
        // `--faults` and flags such as `--targets` ask for generated faults, in place of the file's
        // exact ones.
        if self.faults.is_some() || self.draw != FaultOptions::default() {
            file.schedule = None;
            file.scenario.clear();
        }
        if self.schedule.is_some() {
            file.scenario.clear();
        }

        // There are two ways to space random faults: give `fault-interval` and `fault-lasts`, or
        // let them follow from the cluster's `recovery` time. A flag for one way drops the file's
        // keys for the other.
        if self.draw.has_intervals() {
            file.draw.recovery = None;
        }
        if self.draw.recovery.is_some() {
            file.draw.fault_interval = None;
            file.draw.fault_lasts = None;
        }

        // Drop the file's values for kinds that `--faults` leaves out. With `--faults partition`,
        // `fault-lasts = "2s,kill:1s"` becomes `"2s"`: a value that names no kind is for all chosen
        // kinds.
        if let Some(FaultsArg::These(List(kinds))) = &self.faults {
            let kinds_of_plain_values = kinds;
            file.draw.remove_unused(kinds, kinds_of_plain_values);
            file.all_faults = None;
        }
        // A command after `--` runs in the current folder.
        if !self.test.is_empty() {
            file.test_directory = None;
        }
        self.or(file)
    }

    /// Returns these options, with those of `other` for missing ones. An empty list counts as
    /// missing. Only the scenarios of both are joined.
    fn or(self, other: UserOptions) -> UserOptions {
        UserOptions {
            version: self.version.or(other.version),
            system: self.system.or(other.system),
            checkout: self.checkout.or(other.checkout),
            system_name: self.system_name.or(other.system_name),
            scenario: [self.scenario, other.scenario].concat(),
            scenario_file: self.scenario_file.or(other.scenario_file),
            contract: self.contract.or(other.contract),
            limits: self.limits.or(other.limits),
            repeat: self.repeat.or(other.repeat),
            failed: self.failed.or(other.failed),
            bug: self.bug.or(other.bug),
            nodes: self.nodes.or(other.nodes),
            workload: self.workload.or(other.workload),
            faults: self.faults.or(other.faults),
            schedule: self.schedule.or(other.schedule),
            draw: self.draw.or(other.draw),
            all_faults: self.all_faults.or(other.all_faults),
            episodes: self.episodes.or(other.episodes),
            virtual_day: self.virtual_day.or(other.virtual_day),
            bursts: self.bursts.or(other.bursts),
            paced: self.paced.or(other.paced),
            is_on_demand: self.is_on_demand,
            beyond_contract: self.beyond_contract.or(other.beyond_contract),
            net: self.net.or(other.net),
            time: self.time.or(other.time),
            deadline: self.deadline.or(other.deadline),
            seed: self.seed.or(other.seed),
            txn_keys: self.txn_keys.or(other.txn_keys),
            reads: self.reads.or(other.reads),
            zipf: self.zipf.or(other.zipf),
            concurrency: self.concurrency.or(other.concurrency),
            patience: self.patience.or(other.patience),
            rate: self.rate.or(other.rate),
            pressure: self.pressure.or(other.pressure),
            sizes: self.sizes.or(other.sizes),
            keys: self.keys.or(other.keys),
            ops_per_key: self.ops_per_key.or(other.ops_per_key),
            timeout: self.timeout.or(other.timeout),
            retry: self.retry.or(other.retry),
            election_timeout: self.election_timeout.or(other.election_timeout),
            heartbeat: self.heartbeat.or(other.heartbeat),
            disk_delay: self.disk_delay.or(other.disk_delay),
            disk_jitter: self.disk_jitter.or(other.disk_jitter),
            trace: self.trace.or(other.trace),
            compact_after: self.compact_after.or(other.compact_after),
            maintenance: self.maintenance.or(other.maintenance),
            set: if self.set.is_empty() {
                other.set
            } else {
                self.set
            },
            without: if self.without.is_empty() {
                other.without
            } else {
                self.without
            },
            level: self.level.or(other.level),
            spec: self.spec.or(other.spec),
            stop_on_invalid: self.stop_on_invalid.or(other.stop_on_invalid),
            no_result: if self.no_result.is_empty() {
                other.no_result
            } else {
                self.no_result
            },
            check_timeout: self.check_timeout.or(other.check_timeout),
            check_memory: self.check_memory.or(other.check_memory),
            test: if self.test.is_empty() {
                other.test
            } else {
                self.test
            },
            test_directory: self.test_directory.or(other.test_directory),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;

    use super::*;
    use crate::Plan;

    fn refused(text: &str) -> String {
        let mistake = UserOptions::parse(text, Path::new("")).unwrap_err();
        mistake.in_file(Path::new("campaign.toml"), text)
    }

    #[test]
    fn a_mistake_in_a_file_is_shown_with_its_position() {
        let error = refused("nodes = 3\ntime = \"abc\"\n");
        assert!(
            error.starts_with("campaign.toml:2:8: expected a duration"),
            "{error}"
        );
        let error = refused("system = \"raft\"\nflood = true\n");
        assert!(
            error.starts_with("campaign.toml:2:1: unknown field `flood`"),
            "{error}"
        );
        let error = refused("nodes = 3\nshapes = [\"halves\", \"thirds\"]\n");
        assert!(
            error.starts_with("campaign.toml:2:21: expected a shape"),
            "{error}"
        );
        let error = refused("crash-lags = \"1s\"\n");
        assert!(error.ends_with("did you mean `crash-lag`?"), "{error}");
        let error = refused("faults = [\"kill\", \"flood\"]\n");
        assert!(error.starts_with("campaign.toml:1:"), "{error}");
        assert!(error.contains("kill, pause, partition"), "{error}");
    }

    #[test]
    fn a_number_out_of_range_is_shown_with_its_position() {
        for (text, expected) in [
            (
                "time = \"5s\"\nnodes = 0\n",
                "2:9: `nodes`: expected a whole number from 1 to 64, not `0`",
            ),
            (
                "max-faulty = 0x41",
                "1:14: `max-faulty`: expected a whole number from 1 to 64, not `65`",
            ),
            (
                "rate = nan",
                "1:8: `rate`: expected a number above 0, not `nan`",
            ),
            (
                "rate = -1",
                "1:8: `rate`: expected a number above 0, not `-1.0`",
            ),
        ] {
            assert_eq!(refused(text), format!("campaign.toml:{expected}"));
        }
        assert!(UserOptions::parse("rate = 1_000.5\nkeys = 1_000", Path::new("")).is_ok());
    }

    fn flags_over(file: &str, words: &[&str]) -> UserOptions {
        let file = UserOptions::parse(file, Path::new("")).unwrap();
        let typed = UserOptions::from_arg_matches(&flags().get_matches_from(words)).unwrap();
        typed.override_file(file)
    }

    #[test]
    fn a_flag_outranks_the_file_and_its_default_does_not() {
        let file = "nodes = 3\nretry = true\ntrace = true\nops-per-key = 9\n";
        let both = flags_over(file, &["--nodes=7", "--trace=false"]);
        assert_eq!(
            (both.nodes, both.retry, both.trace),
            (Some(NodesArg::Count(7)), Some(true), Some(false))
        );
        assert_eq!((both.ops_per_key, both.rate), (Some(9), None));
    }

    #[test]
    fn a_flag_for_other_faults_leaves_out_what_the_file_says_of_its_own() {
        let file = "faults = 'kill,partition'\ntargets = 'kill:leader'\ncuts = 'hold'\nquiet = '1s'\n\
                    fault-lasts = '2s,kill:1s'\nschedule = 'schedule.json'";
        let partition = flags_over(file, &["--faults=partition"]);
        let expected = FaultOptions {
            cuts: Some("hold".parse().unwrap()),
            quiet: Some("1s".parse().unwrap()),
            fault_lasts: Some("2s".parse().unwrap()),
            ..FaultOptions::default()
        };
        assert_eq!((partition.draw, partition.schedule), (expected, None));
        let none = flags_over(file, &["--faults=none"]);
        assert_eq!(none.draw, FaultOptions::default());
    }

    #[test]
    fn the_help_has_the_real_defaults() {
        let resolve = |words: &[String]| {
            let typed = flags_over(
                "system = 'raft'\nseed = 1",
                &Vec::from_iter(words.iter().map(String::as_str)),
            );
            Plan::resolve(&typed).unwrap()
        };
        let usual = resolve(&[]);

        let flags = flags();
        for name in [
            "net",
            "patience",
            "rate",
            "ops-per-key",
            "timeout",
            "check-timeout",
            "check-memory",
        ] {
            let flag = flags
                .get_arguments()
                .find(|flag| flag.get_long() == Some(name));
            let help = flag.unwrap().get_help().unwrap().to_string();
            let default = help
                .split_once("[default: ")
                .unwrap()
                .1
                .trim_end_matches(']');
            // A rate that the user has chosen holds for the whole run.
            let mut explicit =
                resolve(&[format!("--{name}={default}"), "--pressure=2s".to_owned()]);
            assert_eq!(explicit.faults.has_bursts, name != "rate");
            explicit.faults.has_bursts = true;
            assert_eq!(explicit, usual, "{name}");
        }
    }
}
