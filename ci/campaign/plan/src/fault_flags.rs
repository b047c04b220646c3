//! The flags that shape random faults, such as `--targets` and `--fault-lasts`.
//!
//! `FaultOptions` has the flags, and the comment on each field is its text in `--help`. `check`
//! refuses flags that would have no effect, and `apply_to` passes the flags on to the generator of
//! schedules. The module `values` parses their values, and `unused` finds the values that apply to
//! none of a run's faults.
//!
//! The `--crash-…` flags are for the fault `crash-at`, which ends a built-in node right after an
//! *output*: the node has sent a message, answered a client, or persisted a record. An output is
//! *early* if it leaves before an earlier record is durable.

mod unused;
mod values;

use clap::Args;
use serde::{Deserialize, Serialize};
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::schedule::ScheduleOptions;
use tribunal_nemesis::{ClockChange, CrashChoice, Cut, FaultKind, Shape};
use tribunal_terminal::units::{Time, in_range};

pub use self::values::{
    FaultValue, FaultsArg, IntervalArg, Intervals, PerFault, StrengthArg, TargetArg,
};
use super::NODES_MAX;
use super::target_choice::TargetChoice;
use super::types::List;

/// Options for generating faults from the seed.
#[derive(Args, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct FaultOptions {
    /// Nodes that faults may hit (except damage): one, minority, majority, all, rolling (one after
    /// the other), or those in a role: leader, coordinator, prepared. Among services also db,
    /// app-1, db.leader, 'app->db'. For one kind of fault: kill:leader [default: any that the
    /// system supports]
    #[arg(long, value_name = "LIST", help_heading = "Faults")]
    pub targets: Option<List<TargetArg>>,
    /// Shapes of partitions: isolate-one, majority-minority, halves, bridge, isolate-leader, isolate-coordinator, majorities-ring [default: any that the system supports; the ring only with --faults all]
    #[arg(long, value_name = "LIST", help_heading = "Faults")]
    pub shapes: Option<List<Shape>>,
    /// Ways to cut a link in a partition: hold, reset [default: any of these]. With --net switch or
    /// router, also in only one direction: mute, deaf (TCP acknowledgements pass), out, in (nothing
    /// passes)
    #[arg(long, value_name = "LIST", help_heading = "Faults")]
    pub cuts: Option<List<Cut>>,
    /// Changes to clocks, such as 'jump -2s,drift +20%,strobe 500ms' [default: random]
    #[arg(long, value_name = "LIST", help_heading = "Faults")]
    pub clocks: Option<List<ClockChange>>,
    /// Strength of faults on packets, disks and processors, such as delay:80ms,loss:20%,rate:100kB/s,slow-disk:50ms,starve:10% [default: random]
    #[arg(long, value_name = "LIST", help_heading = "Faults")]
    pub strength: Option<List<StrengthArg>>,
    /// Outputs after which crash-at ends a node: send, answer, early-send, early-answer, persist, persist-asked; only one kind of message or record: send:vote-reply; exactly the third: persist:vote#3 [default: any]
    #[arg(long, value_name = "LIST", help_heading = "Faults")]
    pub crash_after: Option<List<CrashChoice>>,
    /// Maximum number of such outputs before the crash, if --crash-after does not set it [default: 32]
    #[arg(long, value_name = "N", value_parser = in_range(1..=32_u32), help_heading = "Faults")]
    pub crash_within: Option<u32>,
    /// Time between the crash of the first target of crash-at and that of the others [default: 0s]
    #[arg(long, value_name = "TIME", help_heading = "Faults")]
    pub crash_lag: Option<Time>,
    /// Mean time between the starts of two faults of the same kind; for one kind: 2s,partition:5s
    /// [default: as the scenarios need; for random faults, a fifth of --time, 1s to 10s]
    #[arg(long, value_name = "LIST", help_heading = "Faults")]
    pub fault_interval: Option<Intervals>,
    /// Mean duration of a fault; for one kind: 1s,partition:3s [default: as a scenario needs; for random faults, half the interval]
    #[arg(long, value_name = "LIST", help_heading = "Faults")]
    pub fault_lasts: Option<Intervals>,
    /// Space random faults for a cluster that takes this long to recover. Some may still overlap,
    /// and they replace the usual scenarios
    #[arg(long, value_name = "TIME", help_heading = "Faults", conflicts_with_all = ["fault_interval", "fault_lasts"])]
    pub recovery: Option<Time>,
    /// Maximum number of nodes that are down, paused, cut off or damaged at the same time [default: any number]
    #[arg(long, value_name = "N", value_parser = in_range(1..=NODES_MAX), help_heading = "Faults")]
    pub max_faulty: Option<u8>,
    /// Time without faults at the end [default: a seventh of --time, at most 5s]
    #[arg(long, value_name = "TIME", help_heading = "Faults")]
    pub quiet: Option<Time>,
}

impl FaultOptions {
    /// Returns these options, with those of `other` for missing ones.
    pub fn or(self, other: FaultOptions) -> FaultOptions {
        FaultOptions {
            targets: self.targets.or(other.targets),
            shapes: self.shapes.or(other.shapes),
            cuts: self.cuts.or(other.cuts),
            clocks: self.clocks.or(other.clocks),
            strength: self.strength.or(other.strength),
            crash_after: self.crash_after.or(other.crash_after),
            crash_within: self.crash_within.or(other.crash_within),
            crash_lag: self.crash_lag.or(other.crash_lag),
            fault_interval: self.fault_interval.or(other.fault_interval),
            fault_lasts: self.fault_lasts.or(other.fault_lasts),
            recovery: self.recovery.or(other.recovery),
            max_faulty: self.max_faulty.or(other.max_faulty),
            quiet: self.quiet.or(other.quiet),
        }
    }

    pub fn has_intervals(&self) -> bool {
        self.fault_interval.is_some() || self.fault_lasts.is_some()
    }

    /// Copies these flags into the options from which a schedule is generated.
    pub fn apply_to(&self, options: &mut ScheduleOptions) {
        for target in List::items(&self.targets) {
            // Skip targets that name a service, a node or the connections between two services. The
            // module `places` applies those to single services.
            let TargetChoice::Nodes(nodes) = target.value else {
                continue;
            };
            for kind in target.kinds() {
                options.targets.entry(kind).or_default().push(nodes);
            }
        }

        options.shapes = List::items(&self.shapes).to_vec();
        options.cuts = List::items(&self.cuts).to_vec();
        options.clocks = List::items(&self.clocks).to_vec();
        let strengths = List::items(&self.strength).iter();
        let strengths = strengths.filter_map(|it| Some((it.fault?, it.value)));
        options.strengths = strengths.collect();

        options.crash_after = List::items(&self.crash_after).to_vec();
        options.crash_within = self.crash_within.map(u64::from);
        options.crash_lag = self.crash_lag.unwrap_or_default().0;

        // A time that names no kind is the default for all kinds. `paces` has the interval and the
        // duration of single kinds.
        for arg in self.fault_interval.iter().flat_map(|Intervals(all)| all) {
            let Time(time) = arg.value;
            match arg.fault {
                None => options.interval = Some(time),
                Some(kind) => {
                    let (interval, _) = options.paces.entry(kind).or_default();
                    *interval = Some(time);
                }
            }
        }
        for arg in self.fault_lasts.iter().flat_map(|Intervals(all)| all) {
            let Time(time) = arg.value;
            match arg.fault {
                None => options.lasts = Some(time),
                Some(kind) => {
                    let (_, lasts) = options.paces.entry(kind).or_default();
                    *lasts = Some(time);
                }
            }
        }

        options.budget.all = self.max_faulty.map(usize::from);
        options.quiet = self.quiet.map(|time| time.0);
        options.recovery = self.recovery.unwrap_or_default().0;
    }

    /// Refuses options for faults that were not requested, and those that have no effect.
    pub fn check(&self, info: &SystemInfo, faults: &List<FaultKind>) -> anyhow::Result<()> {
        let on_whole_cluster = info.cluster_faults();
        let is_for_cluster_fault = |it: &&TargetArg| {
            it.fault
                .is_some_and(|kind| on_whole_cluster.contains(&kind))
        };
        if let Some(target) = List::items(&self.targets).iter().find(is_for_cluster_fault) {
            refuse!(
                "--targets {target}: this fault always affects the whole cluster, because its commands \
                 name no node; leave it out"
            );
        }

        let strengths = List::items(&self.strength);
        for (index, strength) in strengths.iter().enumerate() {
            if strengths[..index]
                .iter()
                .any(|it| it.fault == strength.fault)
            {
                refuse!("expected one strength for each kind, found --strength {strength} too");
            }
        }

        self.check_used(faults)?;

        // An ordinal says at which of its outputs a node crashes. `--crash-within` only bounds the
        // ordinals that are chosen at random.
        if let (Some(within), Some(choices)) = (self.crash_within, &self.crash_after)
            && choices.0.iter().all(|choice| choice.ordinal.is_some())
        {
            refuse!(
                "--crash-within {within} has no effect, because --crash-after counts every output; leave it out"
            );
        }
        if let Some(recovery) = self.recovery
            && self.has_intervals()
        {
            refuse!(
                "--recovery {recovery} sets the pace of faults, so --fault-interval and --fault-lasts \
                 do not apply; leave out one or the other"
            );
        }
        Ok(())
    }
}
