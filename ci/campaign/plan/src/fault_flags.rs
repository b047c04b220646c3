//! Parses and checks the flag `--faults`, and the flags and fields that shape random faults. The
//! comment on each field of `FaultOptions` is its text in `--help`.
//!
//! - `FaultOptions` has the flags. `check` refuses those that would have no effect, and `apply_to`
//!   passes them on to the generator of schedules.
//! - `FaultsArg` is the value of `--faults`.
//! - `PerFault` is a value that may name one kind of fault, as in `--targets kill:leader` or
//!   `--fault-lasts 1s,partition:3s`. A value that names no kind, like this `1s`, is *plain*.
//!
//! A system's *own* faults are those that its manifest defines with commands. The fault `crash-at`
//! ends a built-in node right after an *output*: it has sent a message, answered a client, or
//! persisted a record. An output is *early* if it leaves before an earlier record is durable.

use std::fmt;
use std::str::FromStr;

use clap::Args;
use serde::{Deserialize, Deserializer, Serialize, de};
use tribunal_catalog::SystemInfo;
use tribunal_catalog::lookup::faults_named;
use tribunal_nemesis::fault::UnknownWord;
use tribunal_nemesis::schedule::ScheduleOptions;
use tribunal_nemesis::{
    ClockChange, CrashChoice, Cut, FaultKind, FaultOption, Shape, Strength, as_typed,
};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::{Time, in_range};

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

    /// Removes the values that apply to none of `faults`. Returns each as the user would type it,
    /// with the faults that it does apply to.
    ///
    /// A plain value, such as `--fault-lasts 1s`, suits every kind of fault, so it is unused only
    /// if there are no faults at all. `kinds_of_plain_values` is the list of kinds that such a
    /// value is taken to apply to. Usually pass `faults`. If that is empty, pass the default kinds,
    /// so that an error has some to suggest.
    pub fn remove_unused(
        &mut self,
        faults: &[FaultKind],
        kinds_of_plain_values: &[FaultKind],
    ) -> Vec<(String, Vec<FaultKind>)> {
        let mut unused = Vec::new();
        // Returns true, and records the value, if none of its `kinds` is among the faults.
        let mut note_if_unused = |flag: &str, value: &dyn fmt::Display, kinds: Vec<FaultKind>| {
            let is_used = kinds.iter().any(|kind| faults.contains(kind));
            if !is_used {
                unused.push((format!("--{flag} {value}"), kinds));
            }
            !is_used
        };
        let kinds_with = |option| {
            let all = FaultKind::ALL.iter().copied();
            all.filter(|kind| kind.has_option(option)).collect()
        };
        let kinds_of = |kind: Option<FaultKind>| {
            kind.map_or(kinds_of_plain_values.to_vec(), |kind| vec![kind])
        };

        // A target may apply only to a system's own faults. `kinds` does not list those, so
        // `note_if_unused` would call the target unused. `applies_to` knows them.
        List::remove(&mut self.targets, |it| {
            let is_used = faults.iter().any(|kind| it.applies_to(*kind));
            !is_used && note_if_unused("targets", it, it.kinds())
        });
        List::remove(&mut self.strength, |it| {
            note_if_unused("strength", it, kinds_of(it.fault))
        });

        // These flags apply only to the faults that have the matching option.
        (self.shapes).take_if(|it| note_if_unused("shapes", it, kinds_with(FaultOption::Shape)));
        (self.cuts).take_if(|it| note_if_unused("cuts", it, kinds_with(FaultOption::Cut)));
        (self.clocks).take_if(|it| note_if_unused("clocks", it, kinds_with(FaultOption::Clock)));
        (self.crash_after)
            .take_if(|it| note_if_unused("crash-after", it, kinds_with(FaultOption::Crash)));
        (self.crash_within)
            .take_if(|it| note_if_unused("crash-within", it, kinds_with(FaultOption::Crash)));
        (self.crash_lag)
            .take_if(|it| note_if_unused("crash-lag", it, kinds_with(FaultOption::Crash)));

        // These flags apply to any fault.
        (self.max_faulty).take_if(|it| note_if_unused("max-faulty", it, kinds_of(None)));
        (self.quiet).take_if(|it| note_if_unused("quiet", it, kinds_of(None)));
        (self.recovery).take_if(|it| note_if_unused("recovery", it, kinds_of(None)));

        // Each value of these flags can name its own kind.
        let (interval, lasts) = (&mut self.fault_interval, &mut self.fault_lasts);
        for (flag, times) in [("fault-interval", interval), ("fault-lasts", lasts)] {
            times.take_if(|Intervals(all)| {
                all.retain(|it| !note_if_unused(flag, it, kinds_of(it.fault)));
                all.is_empty()
            });
        }
        unused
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

        // A plain value is the default for all kinds. `paces` has the interval and the duration of
        // single kinds.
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

    /// Refuses a value that applies to none of these faults.
    fn check_used(&self, faults: &List<FaultKind>) -> anyhow::Result<()> {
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
        // A plain target, such as `--targets leader`, does not apply to partitions. Suggest the
        // shape that cuts off the leader instead.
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
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FaultsArg {
    /// Every fault that the system and this host support.
    All,
    #[serde(untagged)]
    These(List<FaultKind>),
}

/// Replaces the name of each package in a list with its faults. A *package* is a name for several
/// kinds, such as `packet`.
fn expand_packages(text: &str) -> String {
    let words = text.split(',').map(str::trim);
    let words = words.map(|word| match faults_named(word) {
        Ok(faults) => List(faults).to_string(),
        Err(_) => word.to_owned(),
    });
    joined(words, ",")
}

impl FaultsArg {
    pub const NONE: FaultsArg = FaultsArg::These(List(Vec::new()));
}

impl FromStr for FaultsArg {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match expand_packages(text).parse() {
            // Try `all` last, because a system may have its own fault with this name.
            Err(_) if text == "all" => Ok(FaultsArg::All),
            these => these.map(FaultsArg::These),
        }
    }
}

impl<'de> Deserialize<'de> for FaultsArg {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let words = List::<String>::deserialize(deserializer)?;
        words.to_string().parse().map_err(de::Error::custom)
    }
}

/// A value for one kind of fault, such as `kill:leader`, or for every kind that can have it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PerFault<T> {
    pub fault: Option<FaultKind>,
    pub value: T,
}

/// The nodes that faults may hit: `leader`, `kill:leader`.
pub type TargetArg = PerFault<TargetChoice>;

/// The strength of a fault: `loss:20%`.
pub type StrengthArg = PerFault<Strength>;

/// A duration: `2s`, `partition:5s`.
pub type IntervalArg = PerFault<Time>;

/// A value that can differ by kind of fault.
pub trait FaultValue: Sized {
    /// Parses a value for faults of this kind, or for any.
    fn parse(text: &str, fault: Option<FaultKind>) -> Result<Self, String>;
}

impl FaultValue for TargetChoice {
    fn parse(text: &str, fault: Option<FaultKind>) -> Result<Self, String> {
        let target: TargetChoice = text.parse()?;
        let Some(kind) = fault.filter(|kind| !target.fits(*kind)) else {
            return Ok(target);
        };

        if kind.has_option(FaultOption::Shape) {
            return Err(format!("a {kind} has shapes, not targets"));
        }
        let allowed = List(kind.targets().to_vec());
        Err(format!("a {kind} may hit {allowed}, not {target}"))
    }
}

impl FaultValue for Strength {
    fn parse(text: &str, fault: Option<FaultKind>) -> Result<Self, String> {
        let Some(kind) = fault else {
            return Err(format!(
                "expected FAULT:STRENGTH such as loss:20%, not `{text}`"
            ));
        };
        let strength: Strength = text.parse()?;
        let Some((least, _)) = kind.strengths() else {
            return Err(format!("a {kind} has no strength"));
        };
        let range = match least {
            _ if strength.fits(kind) => return Ok(strength),
            Strength::Percent(_) => ", from 1% to 100%",
            _ => "",
        };
        Err(format!(
            "expected a strength such as {least} of a {kind}{range}, not {strength}"
        ))
    }
}

impl FaultValue for Time {
    fn parse(text: &str, _: Option<FaultKind>) -> Result<Self, String> {
        text.parse()
    }
}

impl TargetArg {
    /// Returns the built-in kinds of fault that this target applies to, or the kind that it names.
    pub fn kinds(&self) -> Vec<FaultKind> {
        let all = match self.value {
            TargetChoice::Nodes(_) => FaultKind::ON_NODES,
            TargetChoice::Named(..) | TargetChoice::Edge(_) => FaultKind::ALL,
        };
        let fitting = || {
            all.iter()
                .copied()
                .filter(|it| self.value.fits(*it))
                .collect()
        };
        self.fault.map_or_else(fitting, |kind| vec![kind])
    }

    /// Returns whether this target applies to a kind. Like [`Self::kinds`], but a plain
    /// target that names a service or a node also applies to a system's own faults.
    pub fn applies_to(&self, kind: FaultKind) -> bool {
        let is_for_own = self.fault.is_none() && matches!(self.value, TargetChoice::Named(..));
        self.kinds().contains(&kind) || (is_for_own && kind.is_own())
    }
}

impl<T: FaultValue> FromStr for PerFault<T> {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let (fault, value) = text.split_once(':').unzip();
        let fault = fault.map(str::parse).transpose();
        let fault = fault.map_err(|error: UnknownWord| error.to_string())?;
        let value = T::parse(value.unwrap_or(text), fault)?;
        Ok(PerFault { fault, value })
    }
}

impl<T: fmt::Display> fmt::Display for PerFault<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.fault {
            Some(fault) => write!(f, "{fault}:{}", self.value),
            None => self.value.fmt(f),
        }
    }
}

/// Durations for all kinds of fault or for some. Written as a list: `2s,partition:5s`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Intervals(pub Vec<IntervalArg>);

impl FromStr for Intervals {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let mut args: Vec<IntervalArg> = Vec::new();
        for word in text.split(',') {
            let arg: IntervalArg = word.trim().parse()?;
            if args.iter().any(|other| other.fault == arg.fault) {
                return Err(format!("expected one time for each kind, found {word} too"));
            }
            args.push(arg);
        }
        Ok(Intervals(args))
    }
}

impl fmt::Display for Intervals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        List(self.0.clone()).fmt(f)
    }
}

as_typed!(TargetArg, Intervals, StrengthArg);

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::drawn;

    #[test]
    fn a_package_expands_to_its_faults_in_flags_and_files() {
        let faults: FaultsArg = "kill,packet".parse().unwrap();
        let listed: FaultsArg = serde_json::from_str(r#"["kill", "packet"]"#).unwrap();
        let expected = [&[FaultKind::Kill], FaultKind::ON_PACKETS].concat();
        assert_eq!(faults, FaultsArg::These(List(expected)));
        assert_eq!(listed, faults);
        let none: FaultsArg = serde_json::from_str("[]").unwrap();
        assert_eq!(none, FaultsArg::These(List(Vec::new())));
    }

    #[test]
    fn a_pace_may_name_its_fault_once() {
        let paces: Intervals = "2s,partition:5s".parse().unwrap();
        assert_eq!(paces.to_string(), "2s,partition:5s");
        for wrong in ["2s,3s", "flood:1s", "partition:", ""] {
            assert!(wrong.parse::<Intervals>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_target_may_name_its_fault() {
        for text in ["leader", "kill:majority", "coordinator", "compact:prepared"] {
            assert_eq!(text.parse::<TargetArg>().unwrap().to_string(), text);
        }
        assert!("partition:one".parse::<TargetArg>().is_err());
        assert!("membership:leader".parse::<TargetArg>().is_ok());
        let error = "membership:coordinator".parse::<TargetArg>().unwrap_err();
        assert_eq!(error, "a membership may hit one,leader, not coordinator");
        let error = "transfer:leader".parse::<TargetArg>().unwrap_err();
        assert_eq!(error, "a transfer may hit one, not leader");

        // Only the system can tell that `everyone` is not a service.
        let error = drawn(json!({ "system": "raft", "targets": "kill:everyone" })).unwrap_err();
        assert!(error.contains("majority"), "{error}");
    }
}
