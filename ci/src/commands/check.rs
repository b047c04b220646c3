//! `tribunal check`: every state of a bounded cluster.

mod covered;
mod eta;
mod frontier;
mod generated;
mod searches;
mod seeds;
mod shard;
pub(crate) mod show;
mod stages;
mod summary;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use tribunal_catalog::lookup;
use tribunal_catalog::lookup::NameKind;
use tribunal_catalog::registered;
use tribunal_machine::bugs::{Bug, MODELS, SEEDS};
use tribunal_pages::path_page;
use tribunal_report::shard::select_shard;
use tribunal_search::bounds::WHOLE;
use tribunal_search::bounds::{ANY, Profile, START};
use tribunal_search::engine::Engine;
use tribunal_search::registry::{AboutProperty, System};
use tribunal_search::report::PropertyKind;
use tribunal_search::{Bounds, CheckError, CheckOptions, Granularity, Limit};
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::oom;
use tribunal_terminal::output::{self, Detail, OutputFormat, shell_flag, shell_path};
use tribunal_terminal::program;
use tribunal_terminal::units::{Size, Time, in_range, one_of, parse_shard};

use self::eta::EtaCache;
use self::searches::checkpoint_path;
use self::seeds::LAST_SEEDS;
use self::stages::{CheckPlan, CheckResults};
use super::simulate::with_shortening;
use super::watchdog::{Findings, Watchdog};

/// `tribunal check`.
#[derive(Args, Clone, Debug)]
pub struct CheckArgs {
    /// The system to check (see `tribunal list systems`)
    pub system: String,
    /// Check the system with a seeded bug (see `tribunal list bugs`)
    #[arg(long, value_name = "NAME")]
    pub bug: Option<String>,
    /// When a write to disk becomes durable
    #[arg(long, default_value = "staged", value_name = "HOST", value_parser = host_parser())]
    pub host: Granularity,
    /// Write the counterexample as an HTML report
    #[arg(long, value_name = "PAGE")]
    pub html: Option<PathBuf>,
    #[command(flatten)]
    pub bounds: BoundArgs,
    /// Run only this search of the check (see `tribunal list profiles`)
    #[arg(long, alias = "search", value_name = "NAME")]
    pub profile: Option<String>,
    /// Start after the fixed steps of this prefix, or at the `start` [default: start, for most systems]
    #[arg(long = "prefix", alias = "from", value_name = "PREFIX")]
    pub from: Option<String>,
    /// Check only this property (see `tribunal list properties`)
    #[arg(long, value_name = "NAME")]
    pub property: Option<String>,
    /// End with this many simulations, and begin with a fifth as many [default: 2500 or 10000]
    #[arg(long = "seed-count", alias = "seeds", value_name = "N", value_parser = in_range(0..=u64::from(u32::MAX)), conflicts_with_all = ["explore", "profile", "from", "property"])]
    pub seeds: Option<u64>,
    /// Spend up to this time on shortening a simulation's counterexample [default: a few seconds' work]
    #[arg(long, value_name = "TIME")]
    pub shorten: Option<Time>,
    /// After the usual searches, go on until this time is up: with simulations for up to half of it, then
    /// with wider searches
    #[arg(long = "for", value_name = "TIME", conflicts_with_all = ["timeout", "explore", "profile", "from", "property"])]
    pub goes_on: Option<Time>,
    /// Run only the K-th of N parts of the searches; `merge` joins the results
    #[arg(long, value_name = "K/N", value_parser = parse_shard, conflicts_with_all = ["explore", "profile", "from"])]
    pub shard: Option<(usize, usize)>,
    /// Where to write the results of a part
    #[arg(
        long,
        short,
        value_name = "DIR",
        default_value = "tribunal-runs",
        requires = "shard"
    )]
    pub out: PathBuf,
    /// Stop after this time, as in 90s or 10m
    #[arg(long = "time-limit", alias = "timeout", value_name = "TIME")]
    pub timeout: Option<Time>,
    /// Stop when the process uses more memory than this, as in 512MiB [default: 80 % of the host's]
    #[arg(long, value_name = "SIZE")]
    pub memory: Option<Size>,
    /// Number of threads [default: one for each core]
    #[arg(long, value_name = "N", value_parser = in_range(1..=u16::MAX))]
    pub threads: Option<u16>,
    /// Save the search in this folder every few minutes, and when a limit or Ctrl-C ends it
    #[arg(long, value_name = "DIR", conflicts_with = "explore")]
    pub checkpoint: Option<PathBuf>,
    /// Continue the search that was saved in this folder, and save it there again
    #[arg(long, value_name = "DIR", conflicts_with_all = ["explore", "checkpoint"])]
    pub resume: Option<PathBuf>,
    /// Move fingerprints of states to files in this folder when the process would exceed
    /// `--memory`, or half of the host's memory
    #[arg(long, value_name = "DIR", conflicts_with = "explore")]
    pub spill: Option<PathBuf>,
    /// The search engine [default: stateright; compact for --checkpoint, --resume and --spill]
    #[arg(long, value_name = "ENGINE", value_parser = one_of([
        ("stateright", Engine::Stateright, "The model checker stateright"),
        ("compact", Engine::Compact, "Tribunal's own search: a second opinion, which can use the disk"),
    ]))]
    pub engine: Option<Engine>,
    /// Use other fingerprints: states that collide with one salt differ with another. With --for, also other simulations and searches
    #[arg(long, value_name = "S", default_value_t)]
    pub salt: u64,
    /// Instead of checking, serve the page of `explore` on this address
    #[arg(long, value_name = "ADDRESS", hide = true)]
    pub explore: Option<String>,
}

pub(crate) fn host_parser() -> impl clap::builder::TypedValueParser<Value = Granularity> {
    let atomic = "Instantly, in the step that requests it";
    let staged = "In a separate step, so that a crash can come first";
    one_of([
        ("atomic", Granularity::Atomic, atomic),
        ("staged", Granularity::Staged, staged),
    ])
}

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

/// The value of a flag for [`ANY`].
const ANY_WORD: &str = "any";

/// A bound as it is typed.
fn amount_text(limit: Limit, amount: u8) -> String {
    match limit.is_unlimited(amount) {
        true => ANY_WORD.to_owned(),
        false => amount.to_string(),
    }
}

/// The bounds given as flags, by name.
#[derive(Clone, Debug)]
pub struct LimitArgs(BTreeMap<Limit, u8>);

impl Args for LimitArgs {
    fn augment_args(command: Command) -> Command {
        let flag = |limit: Limit| {
            let (flag, any) = match limit {
                Limit::InFlight => ("in-flight", "; 0 means no limit"),
                _ if limit.may_be_any() => (limit.name(), ", or `any`"),
                _ => (limit.name(), ""),
            };
            let flag = Arg::new(limit.name()).long(flag).value_name("N");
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

pub fn run(args: CheckArgs, format: OutputFormat, detail: Detail) -> anyhow::Result<Conclusion> {
    if args.explore.is_some() {
        return crate::commands::explore::serve_check(args, format);
    }
    oom::report_check_as_unknown(format);

    let watchdog = Watchdog {
        command: "check",
        system: args.system.clone(),
        bug: args.bug.clone(),
        format,
        time_limit: with_shortening(args.timeout, args.shorten),
        memory: args.memory.map(|Size(bytes)| bytes),
        uses_files: args.uses_files(),
    };
    watchdog.run(move |findings| check(&args, format, detail, findings))
}

fn check(
    args: &CheckArgs,
    format: OutputFormat,
    detail: Detail,
    findings: &Findings,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let model = tribunal_catalog::model(&args.system)?;
    let system = model.as_ref();
    let options = args.options(system)?;
    args.validate()?;

    let mut profiles = args.profiles(system, options.bounds)?;
    let mut part = None;
    if let Some(shard) = args.shard {
        let begun = shard::begin(args, shard, &args.command_lines(&profiles))?;
        profiles = args.shard_of(profiles, shard)?;
        begun.save(&args.out)?;
        part = Some(begun);
    }

    if env!("TRIBUNAL_IS_SLOW_BUILD") == "true"
        && args.is_unrestricted()
        && args.bug.is_none()
        && system.ingredients().is_some()
    {
        eprintln!("note: this build is not optimised, so the check takes minutes. Quicker:");
        eprintln!("      cargo run --release -- check {}", args.system);
    }

    let plan = CheckPlan {
        args,
        system,
        options: &options,
        profiles: &profiles,
        folder: args.checkpoint_folder(&profiles)?,
        findings,
        began,
    };
    let results = plan.run()?;
    if !findings.claim_report() {
        return Ok(show::to_conclusion(results.verdict()));
    }
    if let Some(part) = part {
        let part = shard::finish(part, args, &results);
        part.save(&args.out)?;
        let ((number, count), program) = (part.shard, program::name());
        let out = shell_path(&args.out);
        eprintln!("part {number} of {count}: join them with {program} merge {out} …");
    }

    print_results(&plan, &results, format, detail)
}

fn has_whole_and_others(system: &dyn System) -> bool {
    let profiles = system.profiles();
    profiles.len() > 1 && profiles.iter().any(|it| it.name == WHOLE)
}

fn print_results(
    plan: &CheckPlan<'_>,
    results: &CheckResults<'_>,
    format: OutputFormat,
    detail: Detail,
) -> anyhow::Result<Conclusion> {
    let CheckPlan { args, system, .. } = *plan;
    let saved_in = plan.folder.filter(|_| results.can_resume());
    let go_on =
        saved_in.map(|folder| format!("{} --resume {}", args.command_line(""), shell_path(folder)));
    let answer = show::to_json(results, go_on.as_deref());

    output::emit(format, &answer, || {
        let mut text = show::to_text(results, args.html.is_none(), detail);
        if args.is_default() && answer.verdict == Conclusion::Valid {
            text.extend(known_mistakes(system, args.host));
        }
        text.extend(go_on.map(|command| format!("\ngo on:   {command}")));
        match detail {
            Detail::Summary if answer.verdict == Conclusion::Valid => summary::wrapped(&text),
            Detail::Summary | Detail::Full => text,
        }
    })?;
    path_page::write_if_asked(args.html.as_deref(), &answer)?;

    if let (Conclusion::Valid, Some(name)) = (answer.verdict, &args.bug) {
        let bug = lookup::bug(system.name(), system.bugs(), name)?;
        let host = args.host.name();
        // Nobody has tried whether a command finds a user's bug, unless its arguments say so.
        if !registered::is_own(system.name()) || !bug.check_args.is_empty() {
            lookup::print_bug_hint("check", system.name(), bug, host, bug.check_args);
        }
    }
    Ok(answer.verdict)
}

fn profile_options(profile: &Profile, options: &CheckOptions) -> CheckOptions {
    let property = options.property.as_deref().or(profile.property);
    CheckOptions {
        bounds: profile.bounds,
        from: match profile.from {
            Some(from) => (from != START).then(|| from.to_owned()),
            None => options.from.clone(),
        },
        property: property.map(str::to_owned),
        ..options.clone()
    }
}

fn create_folder(folder: &Path) -> anyhow::Result<()> {
    let (name, created) = (shell_path(folder), fs::create_dir_all(folder));
    created.map_err(|error| usage(format!("cannot create the folder {name}: {error}")))
}

/// The known mistakes of a built-in system that its default searches find.
fn known_mistakes(system: &dyn System, host: Granularity) -> Option<String> {
    let (name, program) = (system.name(), program::name());
    let all = || system.bugs().iter().filter(|bug| is_in_model(bug));
    let (found, all) = (
        all()
            .filter(|bug| is_found_by_usual_searches(system, bug) && shows_on(bug, host))
            .count(),
        all().count(),
    );
    (all > 0 && !registered::is_own(name)).then(|| {
        format!(
            "\nseeded bugs: these searches are known to find {found} of {all} ({program} list bugs {name})"
        )
    })
}

/// Staged persists have all behaviours of atomic ones.
fn shows_on(bug: &Bug, host: Granularity) -> bool {
    host == Granularity::Staged || bug.hosts.contains(&host.name())
}

fn is_in_model(bug: &Bug) -> bool {
    bug.hosts.iter().any(|host| MODELS.contains(host))
}

/// A bug with bounds of its own is left to the generated searches.
fn is_found_by_usual_searches(system: &dyn System, bug: &Bug) -> bool {
    let is_written = bug.check_args.is_empty() || bug.check_args.contains(&"--profile");
    is_in_model(bug) && (is_written || has_bases(system))
}

/// Whether the system declares the bases of generated searches.
fn has_bases(system: &dyn System) -> bool {
    system.ingredients().is_some_and(|all| all.is_declared())
}

/// The rest of a shared time limit, in tenths of a second.
fn time_left(all: Duration, began: Instant) -> Duration {
    let left = all.saturating_sub(began.elapsed()).as_millis();
    Duration::from_millis(u64::try_from(left.next_multiple_of(100)).unwrap_or(u64::MAX))
}

pub(crate) fn check_error(error: CheckError) -> anyhow::Error {
    match error.is_usage() {
        true => usage(error.to_string()),
        false => error.into(),
    }
}

impl CheckArgs {
    /// The arguments of a check without flags.
    pub(crate) fn plain(system: &str) -> CheckArgs {
        let matches = CheckArgs::augment_args(Command::new("check"))
            .get_matches_from(["check", "--", system]);
        CheckArgs::from_arg_matches(&matches).expect("every flag is optional")
    }

    /// The options of the chosen profile, or of a search within the chosen bounds.
    pub(crate) fn single_search(&self, system: &dyn System) -> anyhow::Result<CheckOptions> {
        let options = self.options(system)?;
        Ok(match self.profile {
            Some(_) => profile_options(&self.profiles(system, options.bounds)?[0], &options),
            None => options,
        })
    }

    /// The searches to run: those of the system, or a single one with the given start or bounds.
    fn profiles(&self, system: &dyn System, bounds: Bounds) -> anyhow::Result<Vec<Profile>> {
        let is_one = self.from.is_some() || self.bounds.are_given() && !system.bounds_are_for_all();
        let is_narrow = self.bounds.base == BoundSet::Narrow;
        if self.only_widens(system) {
            return Ok(Vec::new());
        }
        let widens = self.is_unrestricted() && system.ingredients().is_some();
        if is_narrow && !widens && (is_one || !has_whole_and_others(system)) {
            refuse!(
                "--bounds narrow drops the search `{WHOLE}` from several, which this check does not have; leave it out"
            );
        }
        if is_one && self.profile.is_none() {
            return Ok(vec![Profile::new("", bounds)]);
        }
        let wide = || Profile::new("wide", system.wide_bounds());
        let wide = (self.bounds.base == BoundSet::Wide).then(wide);
        let mut profiles: Vec<Profile> = Vec::new();
        for mut proposed in system.profiles().into_iter().chain(wide) {
            proposed.bounds = self.bounds.apply_to(proposed.bounds, system)?;
            let asked = |profile: &Profile| (profile.bounds, profile.from, profile.property);
            let is_same = |known: &Profile| asked(known) == asked(&proposed);
            if self.profile.is_some() || !profiles.iter().any(is_same) {
                profiles.push(proposed);
            }
        }
        if is_narrow && profiles.len() > 1 {
            profiles.retain(|profile| profile.name != WHOLE);
        }
        if let Some(name) = &self.profile {
            let what = NameKind::Profile(system.name());
            let only = *lookup::find(what, name, &profiles, |profile| profile.name)?;
            return Ok(vec![only]);
        }
        Ok(profiles)
    }

    /// Whether generated searches replace all written ones. Those still run where they are named, get
    /// their size from the user, or are the things to save, to spill or to share among hosts.
    fn only_widens(&self, system: &dyn System) -> bool {
        let are_on_request = system.profiles().iter().all(|it| it.is_on_request);
        let is_named = self.profile.is_some() || self.from.is_some();
        are_on_request
            && !is_named
            && !self.bounds.choose_size()
            && !self.uses_files()
            && self.shard.is_none()
    }

    /// The folder for checkpoints: empty for `--checkpoint`, with saved searches for `--resume`.
    fn checkpoint_folder(&self, profiles: &[Profile]) -> anyhow::Result<Option<&Path>> {
        let is_there = |folder: &Path| {
            let mut files = profiles.iter().map(|it| checkpoint_path(folder, it));
            files.any(|file| file.exists())
        };
        match (&self.resume, &self.checkpoint) {
            (Some(folder), _) if !is_there(folder) => refuse!(
                "{0} contains none of these searches; repeat the flags that you passed with \
                 --checkpoint {0}",
                shell_path(folder)
            ),
            (None, Some(folder)) if is_there(folder) => refuse!(
                "{0} already contains a search; continue it with --resume {0}, or choose another \
                 folder",
                shell_path(folder)
            ),
            (None, Some(folder)) => create_folder(folder)?,
            _ => {}
        }
        Ok(self.resume.as_deref().or(self.checkpoint.as_deref()))
    }

    fn engine(&self) -> Engine {
        self.engine.unwrap_or(self.implied_engine())
    }

    /// The engine without `--engine`. Only `compact` can keep a search in files.
    fn implied_engine(&self) -> Engine {
        if self.uses_files() {
            return Engine::Compact;
        }
        Engine::default()
    }

    fn uses_files(&self) -> bool {
        self.checkpoint.is_some() || self.resume.is_some() || self.spill.is_some()
    }

    pub fn options(&self, system: &dyn System) -> anyhow::Result<CheckOptions> {
        if let Some(bug) = &self.bug {
            let bug = lookup::bug(system.name(), system.bugs(), bug)?;
            // A plain check runs seeds too.
            if bug.hosts != SEEDS || !self.is_unrestricted() {
                lookup::warn_if_hidden(bug, self.host.name());
            }
        }
        let named = self.from.as_deref().filter(|from| *from != START);
        if let Some(prefix) = named {
            let what = format!("prefix of {}", system.name());
            let prefixes = system.prefixes();
            let own = prefixes.iter().map(|(name, _)| *name);
            let known: Vec<&str> = own.chain([START]).collect();
            lookup::find(NameKind::Other(&what), prefix, &known, |name| name)?;
        }
        if let Some(property) = &self.property {
            check_property(system, property)?;
        }
        let usual = CheckOptions::new(self.bounds.bounds(system)?);
        let from = match &self.from {
            Some(_) => named,
            None => system.usual_start(&usual.bounds),
        };
        Ok(CheckOptions {
            bug: self.bug.clone(),
            granularity: self.host,
            from: from.map(str::to_owned),
            property: self.property.clone(),
            timeout: self.timeout.map(|Time(timeout)| timeout),
            memory: self.memory.map(|Size(bytes)| bytes),
            threads: self.threads.map_or(usual.threads, usize::from),
            engine: self.engine(),
            spill: self.spill.clone(),
            salt: self.salt,
            ..usual
        })
    }

    /// The number of this part, from 1.
    fn shard_number(&self) -> usize {
        self.shard.map_or(1, |(number, _)| number)
    }

    /// One part of the searches, which is the same on every machine.
    fn shard_of(&self, all: Vec<Profile>, shard: (usize, usize)) -> anyhow::Result<Vec<Profile>> {
        let (searches, parts) = (all.len(), shard.1);
        if parts > searches {
            let system = &self.system;
            refuse!("this check of {system} has {searches} searches, too few for {parts} parts");
        }
        create_folder(&self.out)?;
        let shipped = EtaCache::read(false);
        let known = |profile: &Profile| {
            let seconds = shipped.shipped_seconds(&self.command_line(profile.name));
            (seconds, profile.name.to_owned())
        };
        Ok(select_shard(all, known, shard))
    }

    /// Refuses flags that contradict each other, and places that cannot be written.
    fn validate(&self) -> anyhow::Result<()> {
        path_page::check_target(self.html.as_deref())?;
        self.spill.as_deref().map(create_folder).transpose()?;
        // The first search would say so too, but only after the first seeds.
        if self.uses_files() && self.engine() != Engine::Compact {
            return Err(check_error(CheckError::NeedsCompact));
        }
        if self.goes_on.is_some() && !self.is_unrestricted() {
            refuse!(
                "--for goes on after the usual searches, with bounds of its own; leave out yours"
            );
        }
        if self.seeds.is_some_and(|count| count != LAST_SEEDS) && !self.is_unrestricted() {
            refuse!(
                "a check within your own bounds has no simulations; leave out --seed-count, or the bounds"
            );
        }
        Ok(())
    }

    /// Whether this is the default check of the correct system.
    fn is_default(&self) -> bool {
        let has_all_searches = self.shard.is_none() && self.bounds.base != BoundSet::Narrow;
        self.bug.is_none() && has_all_searches && self.is_unrestricted()
    }

    fn is_unrestricted(&self) -> bool {
        let chosen = [&self.profile, &self.from, &self.property];
        chosen.iter().all(|choice| choice.is_none()) && !self.bounds.are_given()
    }

    /// The flags that describe the model, which `explore` has too.
    pub(crate) fn model_flags(&self, search: &str) -> Vec<String> {
        let mut words = Vec::new();
        words.extend(self.bug.iter().map(|bug| shell_flag("--bug", bug)));
        if self.host == Granularity::Atomic {
            words.push("--host atomic".to_owned());
        }
        words.extend(self.bounds.to_flags());
        let search = Some(search).filter(|search| !search.is_empty());
        let search = search.or(self.profile.as_deref());
        words.extend(search.map(|search| shell_flag("--profile", search)));
        words.extend(self.from.iter().map(|from| shell_flag("--prefix", from)));
        let property = self.property.iter();
        words.extend(property.map(|name| shell_flag("--property", name)));
        words
    }

    /// The command that runs each of these searches alone.
    fn command_lines(&self, profiles: &[Profile]) -> Vec<String> {
        let command = |profile: &Profile| self.command_line(profile.name);
        profiles.iter().map(command).collect()
    }

    /// The command that runs one search, or the whole check if `search` is empty.
    pub(crate) fn command_line(&self, search: &str) -> String {
        let mut words = vec![program::name(), "check".to_owned(), self.system.clone()];
        words.extend(self.model_flags(search));
        if search.is_empty()
            && let Some(count) = self.seeds
        {
            words.push(format!("--seed-count {count}"));
        }
        if self
            .engine
            .is_some_and(|engine| engine != Engine::default())
        {
            words.push(format!("--engine {}", self.engine().name()));
        }
        if let Some(folder) = &self.spill {
            words.push(format!("--spill {}", shell_path(folder)));
            words.extend(self.memory.map(|size| format!("--memory {size}")));
        }
        if self.salt > 0 {
            words.push(format!("--salt {}", self.salt));
        }
        words.join(" ")
    }
}

/// Refuses a goal for `--property`, because every search checks its goals anyway.
fn check_property(system: &dyn System, name: &str) -> anyhow::Result<()> {
    let properties = system.properties();
    let is_it = |property: &AboutProperty| property.name.eq_ignore_ascii_case(name);
    let is_judged = |property: &&AboutProperty| property.kind != PropertyKind::Sometimes;
    let judged = || properties.iter().filter(is_judged);
    let names: Vec<&str> = judged().map(|property| property.name).collect();
    if judged().any(is_it) {
        return Ok(());
    }
    if properties.iter().any(is_it) {
        refuse!(
            "`{name}` is a goal, which every check includes; leave out --property, or choose \
             one of: {}",
            names.join(", ")
        );
    }
    let what = NameKind::Property(system.name());
    Err(usage(lookup::unknown_name(what, name, &names)))
}

impl BoundArgs {
    /// The flags that turn the system's default bounds into these.
    pub(crate) fn of(system: &dyn System, bounds: &Bounds) -> BoundArgs {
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

    pub(crate) fn given_limits(&self) -> Vec<Limit> {
        self.limits.0.keys().copied().collect()
    }

    fn are_given(&self) -> bool {
        !self.limits.0.is_empty()
            || self.nodes.is_some()
            || self.drift.is_some()
            || !self.set.is_empty()
    }

    /// Whether they say how large a search is. A limit of 0, a setting or a number of nodes only
    /// describes the system.
    fn choose_size(&self) -> bool {
        self.base == BoundSet::Wide || self.limits.0.values().any(|count| *count > 0)
    }

    fn bounds(&self, system: &dyn System) -> anyhow::Result<Bounds> {
        let proposed = match self.base {
            BoundSet::Wide => system.wide_bounds(),
            BoundSet::Narrow | BoundSet::Usual => system.default_bounds(),
        };
        self.apply_to(proposed, system)
    }

    fn apply_to(&self, mut bounds: Bounds, system: &dyn System) -> anyhow::Result<Bounds> {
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

    /// The flags as the user typed them: a default of one search may be a change for another.
    fn to_flags(&self) -> Vec<String> {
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

/// The chosen settings; an error if the system has no such setting.
pub(crate) fn check_settings(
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

/// Flags that repeat these settings. The last value of each name wins.
pub(crate) fn setting_flags(set: &[(String, u8)]) -> impl Iterator<Item = String> {
    let last: BTreeMap<String, u8> = set.iter().cloned().collect();
    let words = last.into_iter();
    words.map(|(name, value)| format!("--set {name}={value}"))
}

pub(crate) fn time_and_left(time: Duration, left: Option<Duration>) -> String {
    let whole = |time: Duration| match time.as_secs() {
        seconds if seconds < 120 => format!("{seconds} s"),
        seconds => format!("{} min", (seconds + 30) / 60),
    };
    let left = left.map(|left| format!(", about {} left", whole(left)));
    format!(" in {}{}", whole(time), left.unwrap_or_default())
}

pub(crate) fn parse_setting(text: &str) -> Result<(String, u8), String> {
    let wrong = || format!("expected NAME=VALUE with a value from 0 to 255, not `{text}`");
    let (name, value) = text.split_once('=').ok_or_else(wrong)?;
    let value = value.trim().parse().map_err(|_| wrong())?;
    Ok((name.trim().to_owned(), value))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    #[command(args_override_self = true)]
    struct Command {
        #[command(flatten)]
        args: CheckArgs,
    }

    fn parsed(words: &str) -> CheckArgs {
        let words = std::iter::once("check").chain(words.split(' '));
        Command::try_parse_from(words)
            .expect("a valid command line")
            .args
    }

    fn raft() -> Box<dyn System> {
        tribunal_catalog::all()
            .into_iter()
            .map(|entry| entry.model)
            .find(|system| system.name() == "raft")
            .expect("raft has a model")
    }

    mod sweeps {
        use tribunal_search::report::Verdict;

        use super::super::searches::{SearchPlan, SearchResults};
        use super::*;

        #[test]
        #[ignore = "visits half a million states"]
        fn a_search_that_outgrows_its_usual_size_is_given_up_and_the_next_one_runs() {
            let (raft, commands) = (raft(), ["first", "second"].map(str::to_owned));
            let (wide, small) = (raft.wide_bounds(), Bounds::of(1).with(Limit::Elections, 1));
            let profiles = [Profile::new("alone", wide), Profile::new("again", small)];
            let results = searches::run(SearchPlan {
                system: &*raft,
                profiles: &profiles,
                commands: &commands,
                options: &CheckOptions::new(wide),
                folder: None,
                may_give_up: true,
                states_max: None,
                findings: &Findings::default(),
                began: Instant::now(),
            });

            let SearchResults {
                report,
                has_overgrown,
                ..
            } = results.unwrap();
            let Verdict::Unknown(why) = &report.verdict else {
                panic!("{:?}", report.verdict);
            };
            assert!(
                has_overgrown && why.contains("grew far beyond") && why.contains("`first`"),
                "{why}"
            );
            assert_eq!(report.profiles[1].verdict, Verdict::Valid);
        }
    }

    #[test]
    fn a_bound_is_the_systems_unless_given() {
        let args = parsed("raft --crashes 3 --in-flight 4");
        let options = args.options(raft().as_ref()).expect("valid options");
        let usual = raft().default_bounds();
        assert_eq!(options.bounds.get(Limit::Crashes), 3);
        assert_eq!(options.bounds.get(Limit::InFlight), 4);
        assert_eq!(
            options.bounds.get(Limit::Elections),
            usual.get(Limit::Elections)
        );
        assert_eq!(options.granularity, Granularity::Staged);
    }

    #[test]
    fn wide_bounds_are_wider_and_still_give_way_to_what_is_given() {
        let raft = raft();
        let args = parsed("raft --bounds wide --elections 1");
        let bounds = args.bounds.bounds(raft.as_ref()).expect("valid bounds");
        assert_eq!(bounds, raft.wide_bounds().with(Limit::Elections, 1));
        assert_ne!(raft.wide_bounds(), raft.default_bounds());
        assert_eq!(
            args.command_line(""),
            "tribunal check raft --bounds wide --elections 1"
        );
    }

    #[test]
    fn narrow_bounds_drop_only_the_widest_search() {
        let raft = raft();
        let searches = |words| parsed(words).profiles(raft.as_ref(), raft.default_bounds());
        let narrow = searches("raft --bounds narrow").unwrap();

        let mut dropped = searches("raft").unwrap();
        dropped.retain(|usual| {
            !narrow
                .iter()
                .any(|it| (it.name, it.bounds) == (usual.name, usual.bounds))
        });
        assert_eq!(Vec::from_iter(dropped.iter().map(|it| it.name)), [WHOLE]);
        assert!(searches("raft --bounds narrow --nodes 2").is_err());
    }

    #[test]
    fn the_command_that_repeats_asks_the_same() {
        let raft = raft();
        let first = parsed(
            "raft --host atomic --nodes 4 --crashes 3 --set batch=1 --set batch=2 --time-limit 3s --salt 7",
        );
        let bounds = |args: &CheckArgs| args.options(raft.as_ref()).expect("valid options").bounds;
        let words = first.command_line("");
        let again = parsed(words.strip_prefix("tribunal check ").expect("the command"));
        assert_eq!(
            words,
            "tribunal check raft --host atomic --nodes 4 --crashes 3 --set batch=2 --salt 7"
        );
        assert_eq!(bounds(&first), bounds(&again));
    }

    #[test]
    fn the_number_of_seeds_is_repeated_for_the_check_but_not_for_a_search() {
        let args = parsed("raft --seed-count 50");
        assert_eq!(args.command_line(""), "tribunal check raft --seed-count 50");
        assert_eq!(
            args.command_line("reads"),
            "tribunal check raft --profile reads"
        );
    }

    #[test]
    fn a_bound_that_one_search_has_anyway_is_repeated_for_another() {
        let args = parsed("erasure --nodes 3 --reads 1");
        assert_eq!(
            args.command_line("pieces"),
            "tribunal check erasure --nodes 3 --reads 1 --profile pieces"
        );
    }

    #[test]
    fn what_there_is_not_is_refused_with_what_there_is() {
        for words in [
            "raft --bug no-such-bug",
            "raft --prefix nowhere",
            "raft --set no=1",
            "raft --set pre-vote=9",
            "raft --set batch=0",
            "raft --property nothing",
        ] {
            let error = parsed(words).options(raft().as_ref()).expect_err(words);
            assert!(
                error
                    .downcast_ref::<tribunal_terminal::exit::UsageError>()
                    .is_some(),
                "{words}: {error}"
            );
        }
        assert!(parse_setting("batch").is_err());
        assert!(parse_setting("batch=many").is_err());
    }
}
