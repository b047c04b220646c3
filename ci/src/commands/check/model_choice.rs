//! The model that `check` or `explore` works on: a system, its seeded bug, its bounds and its
//! prefix. *Model* has stateright's sense here: the states and steps of a cluster.
//!
//! A *profile* is a search that the system predefines. A check can also *widen*: it generates
//! searches with ever larger bounds, from the system's *ingredients*.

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
            let bug = lookup::bug(system.name(), system.bugs(), bug)?;
            // `bug.hosts` lists what can find the bug, and `SEEDS` means only simulations. An
            // unrestricted check runs those too, so such a bug needs no warning.
            if bug.hosts != SEEDS || !self.is_unrestricted() {
                lookup::warn_if_hidden(bug, self.host.name());
            }
        }
        // The prefix `START` means no prefix at all.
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
            ..usual
        })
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
        let is_one = self.from.is_some() || self.bounds.are_given() && !system.bounds_are_for_all();
        let is_narrow = self.bounds.base == BoundSet::Narrow;
        let widens = self.is_unrestricted() && system.ingredients().is_some();
        // `--bounds narrow` widens less, and drops `WHOLE`, the search within the default bounds.
        // Refuse the flag if it can do neither.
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
            // The user's flags can make two searches identical. Keep only the first, unless
            // `--profile` may name either.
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

    /// Returns whether generated searches can replace all predefined ones. Predefined searches
    /// still run if the user names one or sets their size.
    pub fn needs_no_profiles(&self, system: &dyn System) -> bool {
        // A default check leaves out a profile that is "on request", because generated searches go
        // beyond its bounds anyway.
        let are_on_request = system.profiles().iter().all(|it| it.is_on_request);
        let is_named = self.profile.is_some() || self.from.is_some();
        are_on_request && !is_named && !self.bounds.choose_size()
    }

    /// Returns the flags that choose this model, or its predefined search `search` if that is not
    /// empty.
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
