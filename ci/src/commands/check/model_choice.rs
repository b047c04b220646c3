//! The model that `check` or `explore` works on: a system, its seeded bug, its bounds and its
//! prefix. *Model* has stateright's sense here: the states and steps of a cluster.
//!
//! The choice also decides which searches a check has. A *profile* is a search that the system
//! predefines. An unrestricted check also *generates* searches, with ever wider bounds.
//!
//! | flags | profiles |
//! |---|---|
//! | none | all of the system's |
//! | `--prefix NAME` | a single unnamed one, which starts with that prefix |
//! | bounds such as `--crashes 2` | a single unnamed one; for a user's protocol, all, each within these bounds |
//! | `--profile NAME` | only that one, within any given bounds; `--prefix` applies if it names none |
//! | `--bounds narrow`, for a quicker check | all except `WHOLE`, which has the default bounds |
//! | `--bounds wide` | all, and one with wider bounds |

use tribunal_catalog::lookup::{self, NameKind};
use tribunal_machine::bugs::SEEDS;
use tribunal_search::bounds::{Profile, START, WHOLE};
use tribunal_search::registry::{AboutProperty, System};
use tribunal_search::report::PropertyKind;
use tribunal_search::{Bounds, CheckOptions, Granularity};
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::shell_flag;
use tribunal_terminal::program;

use super::bound_args::{BoundArgs, BoundSet};

/// The user's choices. The system decides whatever is left out.
#[derive(Clone, Debug)]
pub struct ModelChoice {
    pub system: String,
    pub bug: Option<String>,
    /// The value of `--host`, which says whether a disk write is instant or takes a separate step.
    pub host: Granularity,
    pub bounds: BoundArgs,
    pub profile: Option<String>,
    /// The value of `--prefix`: the name of the steps from whose end a search starts.
    pub from: Option<String>,
    pub property: Option<String>,
}

impl ModelChoice {
    /// Returns the choice of a system without a seeded bug, and with no other flag.
    pub fn of(system: &str) -> Self {
        ModelChoice {
            system: system.to_owned(),
            bug: None,
            host: Granularity::Staged,
            bounds: BoundArgs::USUAL,
            profile: None,
            from: None,
            property: None,
        }
    }

    /// Returns whether a check may choose all its searches itself, and add simulations.
    pub fn is_unrestricted(&self) -> bool {
        let chosen = [&self.profile, &self.from, &self.property];
        chosen.iter().all(|choice| choice.is_none()) && !self.bounds.are_given()
    }

    /// Returns the options of a search within the chosen bounds. Refuses names that the system does
    /// not have.
    pub fn options(&self, system: &dyn System) -> anyhow::Result<CheckOptions> {
        if let Some(bug) = &self.bug {
            self.check_bug(system, bug)?;
        }
        // The prefix `START` means no prefix at all.
        let named_prefix = self.from.as_deref().filter(|from| *from != START);
        if let Some(prefix) = named_prefix {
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
        // Without `--prefix`, the system may have a default prefix.
        let from = match &self.from {
            Some(_) => named_prefix,
            None => system.usual_start(&usual.bounds),
        };
        Ok(CheckOptions {
            bug: self.bug.clone(),
            granularity: self.host,
            from: from.map(str::to_owned),
            property: self.property.clone(),
            ..usual
        })
    }

    /// Refuses an unknown seeded bug. Warns if this check is not known to find the bug, because a
    /// valid verdict would mislead.
    fn check_bug(&self, system: &dyn System, name: &str) -> anyhow::Result<()> {
        let bug = lookup::bug(system.name(), system.bugs(), name)?;
        // `bug.hosts` lists the commands that find the bug. Only an unrestricted check has
        // simulations.
        let needs_simulations = bug.hosts == SEEDS;
        let is_found_by_simulations_here = needs_simulations && self.is_unrestricted();
        if !is_found_by_simulations_here {
            // This warns unless a check with this `--host` is among those commands.
            lookup::warn_if_hidden(bug, self.host.name());
        }
        Ok(())
    }

    /// The options of the chosen profile, or of a search within the chosen bounds.
    pub fn single_search(&self, system: &dyn System) -> anyhow::Result<CheckOptions> {
        let options = self.options(system)?;
        Ok(match self.profile {
            Some(_) => profile_options(&self.profiles(system, options.bounds)?[0], &options),
            None => options,
        })
    }

    /// Returns the profiles from the table at the top of this file. `bounds` are those of the
    /// single unnamed one.
    pub fn profiles(&self, system: &dyn System, bounds: Bounds) -> anyhow::Result<Vec<Profile>> {
        if self.bounds.base == BoundSet::Narrow && !self.can_narrow(system) {
            refuse!(
                "--bounds narrow drops the search `{WHOLE}` from several, which this check does not have; leave it out"
            );
        }

        if let Some(name) = &self.profile {
            let profiles = self.named_profiles(system)?;
            let what = NameKind::Profile(system.name());
            let only = *lookup::find(what, name, &profiles, |profile| profile.name)?;
            return Ok(vec![only]);
        }
        if self.is_single_search(system) {
            return Ok(vec![Profile::new("", bounds)]);
        }
        self.named_profiles(system)
    }

    /// Returns whether the flags describe one search, in place of the system's profiles.
    fn is_single_search(&self, system: &dyn System) -> bool {
        // A user's protocol keeps its profiles, each with the bounds from the flags.
        let has_bounds_of_one_search = self.bounds.are_given() && !system.bounds_are_for_all();
        self.from.is_some() || has_bounds_of_one_search
    }

    /// Returns whether `--bounds narrow` would have an effect: fewer generated searches, or no
    /// profile `WHOLE`.
    fn can_narrow(&self, system: &dyn System) -> bool {
        if self.is_unrestricted() && can_generate_searches(system) {
            return true;
        }
        !self.is_single_search(system) && has_whole_and_others(system)
    }

    /// Returns the system's profiles, with the bounds from the flags.
    fn named_profiles(&self, system: &dyn System) -> anyhow::Result<Vec<Profile>> {
        let wide = || Profile::new("wide", system.wide_bounds());
        let wide = (self.bounds.base == BoundSet::Wide).then(wide);
        let mut profiles: Vec<Profile> = Vec::new();
        for mut proposed in system.profiles().into_iter().chain(wide) {
            proposed.bounds = self.bounds.apply_to(proposed.bounds, system)?;
            // The user's flags can make two searches identical. Keep only the first, unless
            // `--profile` may name either.
            let search_of = |profile: &Profile| (profile.bounds, profile.from, profile.property);
            let is_same = |known: &Profile| search_of(known) == search_of(&proposed);
            if self.profile.is_some() || !profiles.iter().any(is_same) {
                profiles.push(proposed);
            }
        }

        if self.bounds.base == BoundSet::Narrow && profiles.len() > 1 {
            profiles.retain(|profile| profile.name != WHOLE);
        }
        Ok(profiles)
    }

    /// Returns whether generated searches can replace all predefined ones. Predefined searches
    /// still run if the user names one or sets their size.
    pub fn needs_no_profiles(&self, system: &dyn System) -> bool {
        // A profile is *on request* if a default check leaves it out, because generated searches go
        // beyond its bounds anyway. A system that defines no profiles of its own has only such
        // ones.
        let are_on_request = system.profiles().iter().all(|it| it.is_on_request);
        let is_named = self.profile.is_some() || self.from.is_some();
        // Only `--bounds wide` or a limit above 0 sets a size. Other bounds, such as `--crashes 0`
        // or `--nodes 5`, only describe the system.
        are_on_request && !is_named && !self.bounds.choose_size()
    }

    /// Returns the flags that repeat these choices. If `search` is not empty, they also select the
    /// profile with that name.
    pub fn flags(&self, search: &str) -> Vec<String> {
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

    /// Returns the full command line of `command`, such as `check`, with these flags.
    pub fn command_line(&self, command: &str, search: &str) -> String {
        let mut words = vec![program::name(), command.to_owned(), self.system.clone()];
        words.extend(self.flags(search));
        words.join(" ")
    }
}

/// Only a model of a cluster has the *ingredients* from which searches are generated.
fn can_generate_searches(system: &dyn System) -> bool {
    system.ingredients().is_some()
}

fn has_whole_and_others(system: &dyn System) -> bool {
    let profiles = system.profiles();
    profiles.len() > 1 && profiles.iter().any(|it| it.name == WHOLE)
}

/// Returns `options` with the bounds, prefix and property of `profile`. The user's `--property`
/// wins.
pub fn profile_options(profile: &Profile, options: &CheckOptions) -> CheckOptions {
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

/// Checks the name after `--property`. Refuses a goal, because every search checks its goals
/// anyway.
fn check_property(system: &dyn System, name: &str) -> anyhow::Result<()> {
    let properties = system.properties();
    let has_name = |property: &AboutProperty| property.name.eq_ignore_ascii_case(name);
    let is_no_goal = |property: &&AboutProperty| property.kind != PropertyKind::Sometimes;
    let choosable = || properties.iter().filter(is_no_goal);
    let names: Vec<&str> = choosable().map(|property| property.name).collect();
    if choosable().any(has_name) {
        return Ok(());
    }
    if properties.iter().any(has_name) {
        refuse!(
            "`{name}` is a goal, which every check includes; leave out --property, or choose \
             one of: {}",
            names.join(", ")
        );
    }
    let what = NameKind::Property(system.name());
    Err(usage(lookup::unknown_name(what, name, &names)))
}
