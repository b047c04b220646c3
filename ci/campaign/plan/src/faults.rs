//! Decides which faults a run has, from the user's flags and the system's contract. The result is
//! a `FaultPlan`.
//!
//! By default the faults are *drawn*: generated from the seed. Such a run plays Tribunal's
//! scenarios, with random faults among them. The user can instead give the faults: as the scenarios
//! of a campaign file, as a schedule file, or one by one during `tribunal up`. In virtual time,
//! episodes choose them.
//!
//! | module | decides |
//! |---|---|
//! | `kinds` | which kinds of fault, such as `kill`, fit the system and this host |
//! | `needed` | which kinds the random faults must cover, and which must take effect |
//! | `drawing` | the random faults, and how long a load they need |
//! | `hints` | which flag to suggest if no schedule can be drawn |

mod drawing;
mod hints;
mod kinds;
mod needed;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use tribunal_catalog::SystemInfo;
use tribunal_nemesis::{Cut, FaultKind};
use tribunal_scripts::Playlist;
use tribunal_terminal::units::Time;
use tribunal_workload::WorkloadInfo;

pub(crate) use self::kinds::OPT_IN_KINDS;
pub use self::kinds::is_beyond_routers;
use self::kinds::{kinds_in_options, note_missing_partitions};
use super::edges::ObservedStart;
use super::fault_flags::{FaultOptions, FaultsArg, Intervals, PerFault};
use super::refusals::require_whole_milliseconds;
use super::roles::KnownRoles;
use super::scenarios::{OnlyRandom, tables};
use super::simulation::{self, Simulation};
use super::system::SystemPlan;
use super::types::List;
use super::{UserOptions, places};

#[derive(Clone, Debug, PartialEq)]
pub struct FaultPlan {
    pub kinds: List<FaultKind>,
    /// The file with exactly the faults of the run. Without a file or scripts, the faults are
    /// generated at random.
    pub schedule_file: Option<PathBuf>,
    /// The user's own scenarios, with all faults of the run. `scenario_file` is their file, if they
    /// have one.
    pub playlist: Option<Playlist>,
    pub scenario_file: Option<PathBuf>,
    /// The episodes of a run in virtual time, which choose their faults among `kinds`.
    pub simulation: Option<Simulation>,
    /// True if the user asks for each fault during the run. `kinds` are then the faults that may
    /// come.
    pub is_on_demand: bool,
    /// The flags that shape random faults, such as `--targets`.
    pub draw: FaultOptions,
    /// True if all kinds were requested at once, so that no single kind must take effect.
    pub has_all_kinds: bool,
    /// True with `--beyond-contract`: the faults may exceed what the system claims to survive.
    pub is_beyond_contract: bool,
    /// True if the kinds are the system's defaults. Kinds that cannot apply to it are then left
    /// out.
    pub is_default: bool,
    /// The reason why a run with drawn faults plays none of Tribunal's scenarios, if it plays none.
    pub only_random: Option<OnlyRandom>,
    /// True if a soak has limited this run mostly to the scenario `walk`. The soak's other runs
    /// cover the remaining scenarios and the random faults.
    pub is_only_walk: bool,
    /// True if clients ignore their rate while a fault waits for an event.
    pub has_bursts: bool,
    /// True if the campaign file has `paced`: each fault waits until the system works again and has
    /// been checked.
    pub asks_for_pace: bool,
    /// The facts that the start of the system has shown, such as its connections. `None` before the
    /// start.
    pub observed: Option<ObservedStart>,
    /// The services that the fault `clock` leaves out, each with the reason.
    pub without_clock: BTreeMap<String, String>,
}

/// The inputs to generating random faults, other than the `FaultPlan`.
#[derive(Clone, Copy)]
pub struct DrawSetting<'a> {
    pub system: &'a SystemPlan,
    /// The length of the load.
    pub time: Duration,
    pub seed: u64,
}

impl FaultPlan {
    /// Settles the kinds of fault and their options, or refuses flags that do not fit the system.
    pub fn resolve(
        options: &UserOptions,
        workload: &WorkloadInfo,
        setting: DrawSetting<'_>,
    ) -> anyhow::Result<FaultPlan> {
        if let Some(episodes) = &options.episodes {
            return simulation::resolve(options, episodes, workload, setting.system);
        }

        let info = &setting.system.info;
        let asks_for_all = options.faults == Some(FaultsArg::All);
        let playlist = tables::read_playlist(options, workload, setting.system)?;
        let kinds = match (&playlist, &options.faults) {
            (Some(playlist), None) => List(playlist.kinds()),
            _ => kinds_in_options(options, info),
        };

        let mut without_clock = BTreeMap::new();
        if kinds.0.contains(&FaultKind::Clock) {
            without_clock = places::find_services_without_clock(info);
            // Clock faults may work on none of the services. That is an error only if the user has
            // named `clock`.
            let has_named_clock =
                options.faults.is_some() && !asks_for_all && !options.is_on_demand;
            if has_named_clock {
                places::require_any_clock(info, &without_clock)?;
            }
        }

        let requested = FaultPlan {
            kinds,
            without_clock,
            schedule_file: options.schedule.clone(),
            playlist,
            simulation: None,
            scenario_file: options.scenario_file.clone(),
            is_on_demand: options.is_on_demand,
            draw: places::prefer_services(info, with_timing_of(workload, options, setting.time)),
            // A saved run, or a run of a soak, lists its kinds. `all_faults` then records that the
            // list came from `--faults all`.
            has_all_kinds: asks_for_all || options.all_faults.unwrap_or(false),
            is_beyond_contract: options.beyond_contract.unwrap_or(false),
            is_default: options.faults.is_none()
                && options.schedule.is_none()
                && options.scenario.is_empty()
                && !options.is_on_demand,
            only_random: None,
            is_only_walk: false,
            has_bursts: false,
            asks_for_pace: options.paced.unwrap_or(false),
            observed: None,
        };
        places::check_names(info, &requested.draw)?;
        if requested.is_drawn() && !requested.is_beyond_contract {
            let system = setting.system;
            system.check_named_targets(&requested.kinds.0, &requested.draw)?;
        }
        require_whole_milliseconds("--crash-lag", requested.draw.crash_lag)?;

        // Faults that do not fit this cluster are left out, unless they are listed by name.
        let kinds = match options.faults {
            Some(FaultsArg::All) => requested.supported_kinds(setting)?,
            None if requested.is_drawn() => {
                note_missing_partitions(info);
                requested.fitting_kinds(setting)
            }
            _ => requested.kinds,
        };
        let mut faults = FaultPlan {
            only_random: OnlyRandom::find(options, workload, &kinds.0, setting),
            draw: with_cuts_for(info, &kinds.0, requested.draw),
            kinds,
            ..requested
        };

        faults.add_held_links(setting);
        faults.has_bursts = options
            .bursts
            .unwrap_or(faults.has_steps() && !options.has_fixed_load());

        // Check the flags last, because the faults that are left decide which flags make sense.
        if faults.is_drawn() {
            faults.check_flags(setting.system)?;
        }
        Ok(faults)
    }

    /// Returns whether the faults are generated at random, and not given by a file or by the user.
    pub fn is_drawn(&self) -> bool {
        self.schedule_file.is_none()
            && self.playlist.is_none()
            && self.simulation.is_none()
            && !self.is_on_demand
    }

    /// Returns whether the run plays Tribunal's built-in scenarios.
    pub fn has_scripts(&self) -> bool {
        self.is_drawn() && self.only_random.is_none()
    }

    /// Returns whether the run plays any scenarios: Tribunal's, or the user's. Their steps choose
    /// nodes during the run.
    pub fn has_steps(&self) -> bool {
        self.has_scripts() || self.playlist.is_some()
    }

    /// Returns whether a node may lose power although the schedule lists no such fault for it. Only
    /// a schedule file lists all faults in advance. Otherwise, scripts or the user may add some.
    pub fn may_cut_any_power(&self) -> bool {
        self.schedule_file.is_none() && self.kinds.0.contains(&FaultKind::PowerLoss)
    }

    /// Returns how long the slowest service took to start, or zero before the start.
    pub fn slowest_start(&self) -> Duration {
        let times = self.observed.iter().flat_map(|it| it.times.values());
        times.copied().max().unwrap_or_default()
    }

    /// Refuses flags for random faults that do not fit the kinds, the contract, or the roles that
    /// the system's nodes report.
    fn check_flags(&self, system: &SystemPlan) -> anyhow::Result<()> {
        self.draw.check(&system.info, &self.kinds)?;
        if !self.is_beyond_contract {
            system.check_contract(&self.kinds.0, &self.draw)?;
        }
        KnownRoles::of(&system.info).check_flags(&self.draw)
    }
}

/// Returns the user's flags for random faults, completed with the workload's own timing: how often
/// a fault comes, and how long it lasts. Not every workload has one. It does not apply if the user
/// has set intervals, or a load that is shorter than the workload's default.
fn with_timing_of(workload: &WorkloadInfo, options: &UserOptions, time: Duration) -> FaultOptions {
    let draw = options.draw.clone();
    let Some((interval, lasts)) = workload.defaults.faults else {
        return draw;
    };
    let is_drawn = options.faults != Some(FaultsArg::NONE)
        && options.schedule.is_none()
        && options.scenario.is_empty();
    if !is_drawn || time < workload.defaults.time || draw.has_intervals() {
        return draw;
    }

    let for_all = |value| Some(Intervals(vec![PerFault { fault: None, value }]));
    FaultOptions {
        fault_interval: for_all(Time(interval)),
        fault_lasts: for_all(Time(lasts)),
        ..draw
    }
}

/// Makes partitions lose single messages, unless the user has chosen the cuts. A partition that
/// only holds messages delivers them after the heal. That would hide a sender that forgets to send
/// a lost message again.
fn with_cuts_for(info: &SystemInfo, kinds: &[FaultKind], mut draw: FaultOptions) -> FaultOptions {
    // Only a system that sends each message as a line has single messages that the harness can
    // drop. `Reset` drops them.
    if info.sends_lines() && kinds.contains(&FaultKind::Partition) {
        draw.cuts.get_or_insert(List(vec![Cut::Reset]));
    }
    draw
}
