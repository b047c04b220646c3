//! The flags that choose bounds and settings, which `check` and `explore` share.
//!
//! Each system proposes its own bounds, and `--bounds` chooses among those. Single values are then
//! overridden by flags such as `--nodes 3`, `--crashes 1` and `--set pre-vote=1`. `BoundArgs`
//! converts both ways: `bounds` applies the flags, and `of` with `to_flags` gives the flags that
//! repeat a search.
//!
//! In the help, a check *widens* by generating searches with ever larger bounds, and `whole` is the
//! name of the search within a system's default bounds.

use std::collections::BTreeMap;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use tribunal_catalog::lookup::{self, NameKind};
use tribunal_search::bounds::ANY;
use tribunal_search::registry::System;
use tribunal_search::{Bounds, Limit};
use tribunal_terminal::units::{in_range, one_of};

use super::show;

/// The bounds of the model; the system proposes the others.
#[derive(Args, Clone, Debug)]
#[command(next_help_heading = "Bounds (each system proposes its own)")]
pub struct BoundArgs {
    /// The bounds to start from; the flags below change them
    #[arg(long = "bounds", action = ArgAction::Set, default_value = "usual", value_name = "SET",
        value_parser = one_of([
        ("narrow", BoundSet::Narrow, "A quicker check: without the widest search, `whole`, and widening less"),
        ("usual", BoundSet::Usual, "Small searches that widen by themselves"),
        ("wide", BoundSet::Wide, "The same, and a wider one that takes minutes"),
    ]))]
    pub base: BoundSet,
    /// Members of the cluster
    #[arg(long, short = 'n', value_name = "N", value_parser = in_range(0..=u8::MAX))]
    pub nodes: Option<u8>,
    #[command(flatten)]
    pub limits: LimitArgs,
    /// How far one clock may get ahead of another [default: as far as the protocol tolerates]
    #[arg(long, value_name = "N", value_parser = in_range(0..=u64::MAX))]
    pub drift: Option<u64>,
    /// A setting of the system, as in pre-vote=1 (see `tribunal list settings`)
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_setting)]
    pub set: Vec<(String, u8)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoundSet {
    Narrow,
    Usual,
    Wide,
}

/// The word that stands for [`ANY`] in a flag's value.
pub const ANY_WORD: &str = "any";

/// Formats a bound as the user would type it.
fn amount_text(limit: Limit, amount: u8) -> String {
    match limit.is_unlimited(amount) {
        true => ANY_WORD.to_owned(),
        false => amount.to_string(),
    }
}

/// The limits that were given as flags. Each `Limit` has its own flag.
#[derive(Clone, Debug)]
pub struct LimitArgs(BTreeMap<Limit, u8>);

impl Args for LimitArgs {
    fn augment_args(command: Command) -> Command {
        let flag = |limit: Limit| {
            let (name, any) = match limit {
                Limit::InFlight => ("in-flight", "; 0 means no limit"),
                _ if limit.may_be_any() => (limit.name(), ", or `any`"),
                _ => (limit.name(), ""),
            };
            let flag = Arg::new(limit.name()).long(name).value_name("N");
            let help = format!("At most N {}{any}", show::limit_nouns(limit).1);
            let parse = move |text: &str| match text {
                ANY_WORD if limit.may_be_any() => Ok(ANY),
                number if limit.may_be_any() => in_range(0..=u8::MAX)(number)
                    .map_err(|error| format!("{error}; `any` means no limit")),
                number => in_range(0..=u8::MAX)(number),
            };
            flag.value_parser(parse).help(help)
        };
        command.args(Limit::ALL.map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        LimitArgs::augment_args(command)
    }
}

impl FromArgMatches for LimitArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |limit: Limit| Some((limit, *matches.get_one(limit.name())?));
        let given = Limit::ALL.into_iter().filter_map(given);
        Ok(LimitArgs(given.collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = LimitArgs::from_arg_matches(matches)?;
        Ok(())
    }
}

impl BoundArgs {
    /// The bounds when no flag is given.
    pub const USUAL: BoundArgs = BoundArgs {
        base: BoundSet::Usual,
        nodes: None,
        limits: LimitArgs(BTreeMap::new()),
        drift: None,
        set: Vec::new(),
    };

    /// Returns the flags that turn the system's default bounds into `bounds`.
    pub fn of(system: &dyn System, bounds: &Bounds) -> BoundArgs {
        let (usual, settings) = (system.default_bounds(), system.settings());
        let differs = |it: &Limit| bounds.get(*it) != usual.get(*it) && system.lacks(*it).is_none();
        let limits = Limit::ALL.into_iter().filter(differs);
        let value = |name| bounds.setting(settings, name);
        let names = settings.iter().map(|it| it.name);
        let set = names.filter(|name| value(name) != usual.setting(settings, name));
        BoundArgs {
            base: BoundSet::Usual,
            nodes: Some(bounds.nodes).filter(|nodes| *nodes != usual.nodes),
            limits: LimitArgs(limits.map(|limit| (limit, bounds.get(limit))).collect()),
            drift: bounds.drift,
            set: set.map(|name| (name.to_owned(), value(name))).collect(),
        }
    }

    pub fn given_limits(&self) -> Vec<Limit> {
        self.limits.0.keys().copied().collect()
    }

    /// Returns whether any flag other than `--bounds` was given.
    pub fn are_given(&self) -> bool {
        !self.limits.0.is_empty()
            || self.nodes.is_some()
            || self.drift.is_some()
            || !self.set.is_empty()
    }

    /// Returns whether the flags set the size of a search. A limit of 0, a setting or a number of
    /// nodes only describes the system.
    pub fn choose_size(&self) -> bool {
        self.base == BoundSet::Wide || self.limits.0.values().any(|count| *count > 0)
    }

    pub fn bounds(&self, system: &dyn System) -> anyhow::Result<Bounds> {
        let proposed = match self.base {
            BoundSet::Wide => system.wide_bounds(),
            BoundSet::Narrow | BoundSet::Usual => system.default_bounds(),
        };
        self.apply_to(proposed, system)
    }

    /// Overrides `bounds` with these flags. Refuses a limit above 0 on an event that the system
    /// lacks.
    pub fn apply_to(&self, mut bounds: Bounds, system: &dyn System) -> anyhow::Result<Bounds> {
        bounds.nodes = self.nodes.unwrap_or(bounds.nodes);
        bounds.drift = self.drift.or(bounds.drift);
        for (&limit, &given) in &self.limits.0 {
            if let (1.., Some(why)) = (given, system.lacks(limit)) {
                let flag = limit.name().replace('_', "-");
                refuse!("{}: {why}; leave out --{flag}", system.name());
            }
            bounds = bounds.with(limit, given);
        }
        for (name, value) in check_settings(system, &self.set)? {
            bounds = bounds.with_setting(system.settings(), name, value);
        }
        Ok(bounds)
    }

    /// Returns the flags as the user typed them. A flag stays even if its value is the
    /// system's default, because a predefined search may have another value that the flag
    /// overrides.
    pub fn to_flags(&self) -> Vec<String> {
        let flag = |name: &str, value: String| format!("--{} {value}", name.replace('_', "-"));
        let mut words = Vec::new();
        match self.base {
            BoundSet::Narrow => words.push(flag("bounds", "narrow".to_owned())),
            BoundSet::Usual => {}
            BoundSet::Wide => words.push(flag("bounds", "wide".to_owned())),
        }
        words.extend(self.nodes.map(|nodes| flag("nodes", nodes.to_string())));
        for (limit, given) in &self.limits.0 {
            words.push(flag(limit.name(), amount_text(*limit, *given)));
        }
        words.extend(self.drift.map(|drift| flag("drift", drift.to_string())));
        words.extend(setting_flags(&self.set));
        words
    }
}

/// Returns the chosen settings. Fails if the system has no such setting, or if a value is out of
/// range.
pub fn check_settings(
    system: &dyn System,
    set: &[(String, u8)],
) -> anyhow::Result<Vec<(&'static str, u8)>> {
    let what = NameKind::Setting(system.name());
    let chosen = set.iter().map(|(name, value)| {
        let found = lookup::find(what, name, system.settings(), |setting| setting.name)?;
        if !(found.least..=found.most).contains(value) {
            refuse!(
                "expected --set {name} to be from {} to {}, not {value} ({name}: {})",
                found.least,
                found.most,
                found.about
            );
        }
        Ok((found.name, *value))
    });
    chosen.collect()
}

/// Returns the flags that repeat these settings. The last value of each name wins.
pub fn setting_flags(set: &[(String, u8)]) -> impl Iterator<Item = String> {
    let last: BTreeMap<String, u8> = set.iter().cloned().collect();
    let words = last.into_iter();
    words.map(|(name, value)| format!("--set {name}={value}"))
}

pub fn parse_setting(text: &str) -> Result<(String, u8), String> {
    let wrong = || format!("expected NAME=VALUE with a value from 0 to 255, not `{text}`");
    let (name, value) = text.split_once('=').ok_or_else(wrong)?;
    let value = value.trim().parse().map_err(|_| wrong())?;
    Ok((name.trim().to_owned(), value))
}
