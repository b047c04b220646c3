//! The flags of `tribunal check`, and how they resolve into a `CheckRequest`, which lists the
//! stages to run. The stages are made of three kinds of work:
//!
//! - Random simulations of larger clusters. The code calls each a *seed*.
//! - The searches that the system *predefines*. Each is a `Profile`, and `Stage::Written` runs
//!   them.
//! - *Generated* searches, to which the check itself gives ever wider bounds.
//!
//! A check is *unrestricted* unless a flag names bounds, a profile, a prefix or a property. Some
//! systems need no predefined searches, and their check is then *all generated*. These two facts
//! decide the stages:
//!
//! | stage | runs if the check is |
//! |---|---|
//! | `FirstSeeds` | unrestricted |
//! | `Written` | not all generated |
//! | `Generated` | unrestricted, or all generated |
//! | `LastSeeds` | unrestricted |
//! | `Goals` | all generated |
//! | `MoreSeeds`, `MoreSearches` | unrestricted, and has `--for` (`goes_on`) |
//!
//! A system that cannot be simulated has no seeds, and one without a cluster no generated searches.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use tribunal_catalog::registered;
use tribunal_pages::path_page;
use tribunal_report::shard::select_shard;
use tribunal_search::bounds::Profile;
use tribunal_search::engine::Engine;
use tribunal_search::registry::System;
use tribunal_search::{CheckError, CheckOptions, Granularity};
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::units::{Size, Time, in_range, one_of, parse_shard};

use super::bound_args::{BoundArgs, BoundSet};
use super::check_error;
use super::eta::EtaCache;
use super::known_bugs::{has_bases, is_found_by_usual_searches};
use super::model_choice::ModelChoice;
use super::request::{CheckCommand, CheckRequest, Shard, Stage};
use super::searches::checkpoint_path;

/// The number of seeds that a check simulates at its end, unless the user asks for another number.
const LAST_SEEDS: u64 = 10_000;

/// The number of final seeds for a system that declares its own *bases*: the small searches from
/// which the generated ones grow. Its generated searches find more than seeds do in the same time.
const LAST_SEEDS_WITH_BASES: u64 = 2_500;

/// A check begins with a fifth as many seeds as it ends with, which take two seconds at most.
const FIRST_SEEDS_DIVISOR: u64 = 5;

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

pub fn host_parser() -> impl clap::builder::TypedValueParser<Value = Granularity> {
    let atomic = "Instantly, in the step that requests it";
    let staged = "In a separate step, so that a crash can come first";
    one_of([
        ("atomic", Granularity::Atomic, atomic),
        ("staged", Granularity::Staged, staged),
    ])
}

impl CheckArgs {
    pub fn model(&self) -> ModelChoice {
        ModelChoice {
            system: self.system.clone(),
            bug: self.bug.clone(),
            host: self.host,
            bounds: self.bounds.clone(),
            profile: self.profile.clone(),
            from: self.from.clone(),
            property: self.property.clone(),
        }
    }

    /// Decides what the check does. Refuses flags that contradict each other or the system, and
    /// creates the folders that they name.
    pub fn resolve(&self, system: &dyn System) -> anyhow::Result<CheckRequest> {
        let command = self.command();
        let model = &command.model;
        let options = self.options(model.options(system)?);
        let is_unrestricted = model.is_unrestricted();
        self.validate(is_unrestricted)?;

        // A system need not have predefined searches of its own, and generated ones then do all the
        // work. But only predefined searches can be saved to files, or divided among shards.
        let is_all_generated =
            model.needs_no_profiles(system) && !self.uses_files() && self.shard.is_none();
        let mut profiles = match is_all_generated {
            true => Vec::new(),
            false => model.profiles(system, options.bounds)?,
        };
        let mut shard = None;
        if let Some((number, count)) = self.shard {
            // A shard records the commands of all searches, before it selects its own.
            let (out, searches) = (self.out.clone(), command.lines(&profiles));
            shard = Some(Shard {
                number,
                count,
                out,
                searches,
            });
            profiles = self.shard_of(profiles, &command, (number, count))?;
        }

        // `--bounds narrow` asks for a quicker check, with fewer searches.
        let is_narrow = self.bounds.base == BoundSet::Narrow;
        let has_all_searches = shard.is_none() && !is_narrow;
        Ok(CheckRequest {
            stages: self.stages(system, is_unrestricted, is_all_generated),
            checkpoints: self.checkpoint_folder(&profiles)?.map(Path::to_owned),
            is_default: is_unrestricted && has_all_searches && self.bug.is_none(),
            shorten: self.shorten,
            html: self.html.clone(),
            command,
            options,
            profiles,
            shard,
        })
    }

    /// Lists the stages of the check in order. `is_all_generated` is true if the check has no
    /// predefined searches.
    fn stages(
        &self,
        system: &dyn System,
        is_unrestricted: bool,
        is_all_generated: bool,
    ) -> Vec<Stage> {
        // Simulations choose their own sizes and paths, so they cannot obey the flags that restrict
        // a check.
        let has_seeds = is_unrestricted && system.simulates();
        // Only a system that is modelled as a cluster of nodes has the ingredients to generate
        // from.
        let has_generated = (is_unrestricted || is_all_generated) && system.ingredients().is_some();
        let usual_seeds = match has_bases(system) {
            true => LAST_SEEDS_WITH_BASES,
            false => LAST_SEEDS,
        };
        let count = self.seeds.unwrap_or(usual_seeds);

        let mut stages = Vec::new();
        if has_seeds && !self.has_known_bug(system) {
            stages.push(Stage::FirstSeeds(count / FIRST_SEEDS_DIVISOR));
        }
        if !is_all_generated {
            let has_checkpoints = self.checkpoint.is_some() || self.resume.is_some();
            // A search that grows far beyond its usual size may be abandoned, unless the user asked
            // to save or resume it.
            let may_give_up = is_unrestricted && !has_checkpoints;
            stages.push(Stage::Written { may_give_up });
        }
        if has_generated {
            stages.push(Stage::Generated);
        }
        if has_seeds {
            stages.push(Stage::LastSeeds(count));
        }
        // Predefined searches check their goals themselves. Without them, a last stage does so. The
        // user's own bounds may put a goal out of reach, so all goals are required (*due*) only
        // without such flags.
        if is_all_generated {
            stages.push(Stage::Goals {
                are_all_due: is_unrestricted,
            });
        }

        if let Some(Time(until)) = self.goes_on {
            if has_seeds && count > 0 {
                stages.push(Stage::MoreSeeds { until });
            }
            if has_generated {
                stages.push(Stage::MoreSearches { until });
            }
        }
        stages
    }

    /// Returns whether `--bug` names a seeded bug that the searches are known to find. That is
    /// known only for built-in systems.
    ///
    /// Such a check should show the property that is listed for the bug, on the shortest path. A
    /// simulation might find another property or a longer path, so the first seeds are skipped.
    fn has_known_bug(&self, system: &dyn System) -> bool {
        let mut bugs = system.bugs().iter();
        let bug = bugs.find(|bug| Some(bug.name) == self.bug.as_deref());
        bug.is_some_and(|bug| is_found_by_usual_searches(system, bug))
            && !registered::is_own(system.name())
    }

    /// Adds the flags about limits and the engine to the options that select the model.
    fn options(&self, of_model: CheckOptions) -> CheckOptions {
        CheckOptions {
            timeout: self.timeout.map(|Time(timeout)| timeout),
            memory: self.memory.map(|Size(bytes)| bytes),
            threads: self.threads.map_or(of_model.threads, usize::from),
            engine: self.engine(),
            spill: self.spill.clone(),
            salt: self.salt,
            ..of_model
        }
    }

    /// Collects the flags that are needed to repeat this check.
    fn command(&self) -> CheckCommand {
        let mut search_flags = Vec::new();
        if let Some(engine) = self.engine.filter(|engine| *engine != Engine::default()) {
            search_flags.push(format!("--engine {}", engine.name()));
        }
        if let Some(folder) = &self.spill {
            search_flags.push(format!("--spill {}", shell_path(folder)));
            search_flags.extend(self.memory.map(|size| format!("--memory {size}")));
        }
        if self.salt > 0 {
            search_flags.push(format!("--salt {}", self.salt));
        }
        CheckCommand {
            model: self.model(),
            seeds: self.seeds,
            search_flags,
        }
    }

    /// Returns the folder for checkpoints. It must hold none of these searches for `--checkpoint`,
    /// and at least one for `--resume`.
    fn checkpoint_folder(&self, profiles: &[Profile]) -> anyhow::Result<Option<&Path>> {
        let has_checkpoint = |folder: &Path| {
            let mut files = profiles.iter().map(|it| checkpoint_path(folder, it));
            files.any(|file| file.exists())
        };
        match (&self.resume, &self.checkpoint) {
            (Some(folder), _) if !has_checkpoint(folder) => refuse!(
                "{0} contains none of these searches; repeat the flags that you passed with \
                 --checkpoint {0}",
                shell_path(folder)
            ),
            (None, Some(folder)) if has_checkpoint(folder) => refuse!(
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

    /// Returns the engine to use without `--engine`. Only `compact` can keep a search in files.
    fn implied_engine(&self) -> Engine {
        if self.uses_files() {
            return Engine::Compact;
        }
        Engine::default()
    }

    pub fn uses_files(&self) -> bool {
        self.checkpoint.is_some() || self.resume.is_some() || self.spill.is_some()
    }

    /// Selects the searches of one shard. Every host selects the same ones.
    fn shard_of(
        &self,
        all: Vec<Profile>,
        command: &CheckCommand,
        shard: (usize, usize),
    ) -> anyhow::Result<Vec<Profile>> {
        let (searches, (_, parts)) = (all.len(), shard);
        if parts > searches {
            let system = &self.system;
            refuse!("this check of {system} has {searches} searches, too few for {parts} parts");
        }
        create_folder(&self.out)?;
        // Balance the shards by the expected duration of each search. Use only the estimates that
        // ship with the program, because this host's own measurements would differ from the
        // others'.
        let with_users_cache = false;
        let shipped = EtaCache::read(with_users_cache);
        let time_and_name = |profile: &Profile| {
            let seconds = shipped.shipped_seconds(&command.line(profile.name));
            (seconds, profile.name.to_owned())
        };
        Ok(select_shard(all, time_and_name, shard))
    }

    /// Refuses flags that contradict each other, and places that cannot be written.
    fn validate(&self, is_unrestricted: bool) -> anyhow::Result<()> {
        path_page::check_target(self.html.as_deref())?;
        self.spill.as_deref().map(create_folder).transpose()?;
        // The first search would report this too, but only after the first seeds have run.
        if self.uses_files() && self.engine() != Engine::Compact {
            return Err(check_error(CheckError::NeedsCompact));
        }
        if self.goes_on.is_some() && !is_unrestricted {
            refuse!(
                "--for goes on after the usual searches, with bounds of its own; leave out yours"
            );
        }
        // The changelog tells users to pass `--seed-count 10000` for the former default. So accept
        // that one number, although it has no effect here.
        if self.seeds.is_some_and(|count| count != LAST_SEEDS) && !is_unrestricted {
            refuse!(
                "a check within your own bounds has no simulations; leave out --seed-count, or the bounds"
            );
        }
        Ok(())
    }
}

fn create_folder(folder: &Path) -> anyhow::Result<()> {
    let (name, created) = (shell_path(folder), fs::create_dir_all(folder));
    created.map_err(|error| usage(format!("cannot create the folder {name}: {error}")))
}
