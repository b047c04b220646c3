//! The model that `check` or `explore` works on: a system, its seeded bug, its bounds and its
//! prefix. *Model* has stateright's sense here: the states and steps of a cluster.
//!
//! The choice also decides which searches a check has. A *profile* is a search that the system
//! predefines. An unrestricted check also *generates* searches, with ever wider bounds.
//!
//! | flags | profiles |
//! |---|---|
//! | none | all of the system's |
//! | `--profile NAME` | only that one |
//! | `--prefix NAME` | a single unnamed one, which starts with that prefix |
//! | bounds such as `--crashes 2` | a single unnamed one; some systems apply them to each profile instead |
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
        // `bug.hosts` lists the ways to find it: `run`, `simulate`, and values of `--host`. `SEEDS`
        // is the list for a bug that needs simulations, which only an unrestricted check has.
        let needs_simulations = bug.hosts == SEEDS;
        let is_found_by_simulations_here = needs_simulations && self.is_unrestricted();
        if !is_found_by_simulations_here {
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

    /// Returns the predefined searches of the system, or a single search with the given prefix or
    /// bounds.
    pub fn profiles(&self, system: &dyn System, bounds: Bounds) -> anyhow::Result<Vec<Profile>> {
        // A prefix asks for a single search. So do the user's bounds, unless this system applies
        // them to each of its profiles.
        let has_bounds_of_one_search = self.bounds.are_given() && !system.bounds_are_for_all();
        let is_single_search = self.from.is_some() || has_bounds_of_one_search;

        // `--bounds narrow` has two effects: the check generates fewer searches, and it drops the
        // profile `WHOLE`. Refuse the flag if neither applies. Searches are generated from a
        // system's *ingredients*, which only a model of a cluster has.
        let is_narrow = self.bounds.base == BoundSet::Narrow;
        let generates = self.is_unrestricted() && system.ingredients().is_some();
        let can_drop_whole = || !is_single_search && has_whole_and_others(system);
        if is_narrow && !generates && !can_drop_whole() {
            refuse!(
                "--bounds narrow drops the search `{WHOLE}` from several, which this check does not have; leave it out"
            );
        }
        if is_single_search && self.profile.is_none() {
            return Ok(vec![Profile::new("", bounds)]);
        }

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

    /// Returns whether generated searches can replace all predefined ones. Predefined searches
    /// still run if the user names one or sets their size.
    pub fn needs_no_profiles(&self, system: &dyn System) -> bool {
        // A profile is *on request* if a default check leaves it out, because generated searches go
        // beyond its bounds anyway. A system that defines no profiles of its own has only such
        // ones.
        let are_on_request = system.profiles().iter().all(|it| it.is_on_request);
        let is_named = self.profile.is_some() || self.from.is_some();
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
