//! Shared helpers that check a system's seeded bugs against its catalogue, and count states.

use std::collections::HashSet;
use std::ops::{ControlFlow, Range};

use tribunal_machine::bugs::Bug;
use tribunal_search::bounds::{Profile, START};
use tribunal_search::report::{PropertyReport, PropertyResult, Report, Verdict};
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, ModelSystem, System};

/// The hosts of a model, by their names in the catalogue.
pub const HOSTS: [(&str, Granularity); 2] = [
    ("atomic", Granularity::Atomic),
    ("staged", Granularity::Staged),
];

/// A shipped system by its name.
pub fn named(name: &str) -> Box<dyn System> {
    let mut all = tribunal_systems::all().iter();
    let found = all.find(|system| system.name == name).expect("a system");
    found.model.expect("a model")()
}

/// Checks a shipped system.
pub fn checked<S: ModelSystem>(options: &CheckOptions) -> Report {
    explored(&*named(S::NAME), options)
}

/// Checks any system.
pub fn explored(system: &dyn System, options: &CheckOptions) -> Report {
    let checked = system.check(options, &mut |_| ControlFlow::Continue(()));
    checked.expect("a check")
}

/// Returns the bounds with one of the system's own settings.
pub fn with<S: ModelSystem>(bounds: Bounds, name: &str, value: u8) -> Bounds {
    bounds.with_setting(S::settings(), name, value)
}

/// Converts a catalogue entry's arguments to options, as the command line would.
pub fn options<S: ModelSystem>(bug: &Bug, granularity: Granularity) -> CheckOptions {
    let mut bounds = S::default_bounds();
    let mut from = None;
    let mut property = None;
    for pair in bug.check_args.chunks(2) {
        let [flag, value] = pair else {
            panic!("{}: {pair:?} is no flag with a value", bug.name);
        };
        match *flag {
            "--profile" => {
                let profiles = named(S::NAME).profiles();
                let profile = profiles.into_iter().find(|profile| profile.name == *value);
                let profile = profile.unwrap_or_else(|| panic!("{}: no {value}", bug.name));
                bounds = profile.bounds;
                from = start_of::<S>(&profile);
                property = profile.property.map(str::to_owned);
            }
            "--prefix" => from = (*value != START).then(|| (*value).to_owned()),
            "--property" => {
                // The profile must not be limited to one property, or a plain check might miss the
                // bug.
                let judges = property.replace((*value).to_owned());
                assert!(judges.is_none(), "{}: {judges:?} is judged alone", bug.name);
            }
            "--nodes" => bounds.nodes = value.parse().expect("a number"),
            "--set" => {
                let (name, value) = value.split_once('=').expect("NAME=VALUE");
                bounds = with::<S>(bounds, name, value.parse().expect("a number"));
            }
            flag => {
                let named = |limit: &Limit| flag == format!("--{}", limit.name().replace('_', "-"));
                let limit = Limit::ALL.into_iter().find(named).expect("a known bound");
                bounds = bounds.with(limit, value.parse().expect("a number"));
            }
        }
    }
    CheckOptions {
        granularity,
        from,
        property,
        ..CheckOptions::new(bounds)
    }
}

/// The prefix after which a search begins.
fn start_of<S: ModelSystem>(profile: &Profile) -> Option<String> {
    let start = profile.from.or(S::usual_start(&profile.bounds));
    start.filter(|from| *from != START).map(str::to_owned)
}

fn hosts(bug: &Bug) -> impl Iterator<Item = Granularity> {
    let shown = HOSTS
        .into_iter()
        .filter(|(name, _)| bug.hosts.contains(name));
    shown.map(|(_, granularity)| granularity)
}

/// Asserts that every seeded bug breaks the property that its entry names, on the first host that
/// the entry names.
pub fn every_seeded_bug_breaks_its_property<S: ModelSystem>() {
    seeded_bugs_break_their_properties::<S>(S::bugs(), 0..1);
}

/// Checks only the first two seeded bugs in that way, which is quick.
pub fn the_first_seeded_bugs_break_their_properties<S: ModelSystem>() {
    seeded_bugs_break_their_properties::<S>(&S::bugs()[..2], 0..1);
}

/// Asserts that every seeded bug breaks its property on the entry's other hosts.
pub fn every_seeded_bug_breaks_its_property_elsewhere<S: ModelSystem>() {
    seeded_bugs_break_their_properties::<S>(S::bugs(), 1..HOSTS.len());
}

fn seeded_bugs_break_their_properties<S: ModelSystem>(bugs: &[Bug], places: Range<usize>) {
    for bug in bugs {
        for granularity in hosts(bug).skip(places.start).take(places.len()) {
            let report = checked::<S>(&CheckOptions {
                bug: Some(bug.name.to_owned()),
                // Several threads may meet another violation first.
                threads: 1,
                ..options::<S>(bug, granularity)
            });
            let is_named = |each: &&PropertyReport| {
                each.result == PropertyResult::Violated && each.name == bug.property
            };
            let named = report.properties.iter().find(is_named);
            let named =
                named.unwrap_or_else(|| panic!("{} {granularity:?}: {report:#?}", bug.name));
            assert!(!named.path.is_empty(), "{} {granularity:?}", bug.name);
        }
    }
}

/// Returns the entry that the first word of `text` names. Further words replace its arguments.
fn with_arguments<S: ModelSystem>(text: &'static str) -> Bug {
    let words = Vec::from_iter(text.split(' ')).leak();
    let mut bug = *S::bugs()
        .iter()
        .find(|bug| bug.name == words[0])
        .expect("an entry");
    if words.len() > 1 {
        bug.check_args = &words[1..];
    }
    bug
}

/// Asserts that some seeded bug breaks each property. Either an entry names the property, or `also`
/// pairs it with an entry that breaks it too, and it is then checked by itself. Other arguments may
/// follow that entry's name.
pub fn each_property_is_broken_by_a_seeded_bug<S: ModelSystem>(also: &[(&str, &'static str)]) {
    let named: HashSet<&str> = S::bugs().iter().map(|bug| bug.property).collect();
    for property in S::new(&S::default_bounds(), None).properties() {
        if named.contains(property.name) {
            continue;
        }
        let found = also.iter().find(|(name, _)| *name == property.name);
        let (_, words) =
            found.unwrap_or_else(|| panic!("{}: nothing breaks {}", S::NAME, property.name));
        let bug = &with_arguments::<S>(words);
        let granularity = hosts(bug).next().expect("a model that shows it");
        let report = checked::<S>(&CheckOptions {
            bug: Some(bug.name.to_owned()),
            property: Some(property.name.to_owned()),
            ..options::<S>(bug, granularity)
        });
        assert_eq!(
            report.verdict,
            Verdict::Invalid,
            "{}: {}",
            bug.name,
            property.name
        );
    }
}

/// Asserts that the correct protocol is valid with the arguments of every entry, on the host whose
/// behaviours include the other's.
pub fn the_correct_machine_is_valid_with_the_same_arguments<S: ModelSystem>() {
    let shown = S::bugs().iter();
    let asked = shown.filter_map(|bug| Some((bug.name, options::<S>(bug, hosts(bug).last()?))));
    let mut tried: Vec<(&str, CheckOptions)> = Vec::new();
    for (name, options) in asked {
        if !tried.iter().any(|(_, other)| includes(other, &options)) {
            tried.retain(|(_, other)| !includes(&options, other));
            tried.push((name, options));
        }
    }
    for (name, options) in tried {
        let verdict = checked::<S>(&options).verdict;
        assert_eq!(verdict, Verdict::Valid, "as {name}");
    }
}

/// Asserts that a plain `check` covers the states and properties of every entry's arguments. The
/// bugs in `generated` are left to its generated searches.
pub fn the_usual_searches_include_the_arguments<S: ModelSystem>(generated: &[&str]) {
    let options_of = |profile: &Profile| CheckOptions {
        granularity: Granularity::Staged,
        from: start_of::<S>(profile),
        property: profile.property.map(str::to_owned),
        ..CheckOptions::new(profile.bounds)
    };
    let usual: Vec<CheckOptions> = named(S::NAME).profiles().iter().map(options_of).collect();

    for bug in S::bugs().iter().filter(|bug| hosts(bug).next().is_some()) {
        let asked = options::<S>(bug, Granularity::Staged);
        let is_included = usual.iter().any(|search| includes(search, &asked));
        assert_ne!(
            is_included,
            generated.contains(&bug.name),
            "{}: {}",
            S::NAME,
            bug.name
        );
    }
}

/// Returns whether one check covers all the states and properties of another.
fn includes(one: &CheckOptions, other: &CheckOptions) -> bool {
    // The capacity of the network is not a budget of events, so treat it separately.
    let budgets = Limit::ALL
        .into_iter()
        .filter(|limit| *limit != Limit::InFlight);
    let with_budgets_of_one = budgets.clone().fold(other.bounds, |bounds, limit| {
        bounds.with(limit, one.bounds.get(limit))
    });
    one.bounds == with_budgets_of_one
        && budgets
            .clone()
            .all(|limit| one.bounds.get(limit) >= other.bounds.get(limit))
        && (one.granularity, &one.from) == (other.granularity, &other.from)
        && (one.property.is_none() || one.property == other.property)
}

/// Asserts that the atomic host does not find the bugs that the catalogue lists only for the staged
/// host.
pub fn early_messages_are_seen_only_where_persists_take_time<S: ModelSystem>() {
    let only_staged = |bug: &&Bug| bug.hosts.contains(&"staged") && !bug.hosts.contains(&"atomic");
    for bug in S::bugs().iter().filter(only_staged) {
        let report = checked::<S>(&CheckOptions {
            bug: Some(bug.name.to_owned()),
            ..options::<S>(bug, Granularity::Atomic)
        });
        assert_eq!(report.verdict, Verdict::Valid, "{}", bug.name);
    }
}

/// Returns the numbers of generated and unique states, for the atomic and the staged host, from the
/// usual start of a check.
pub fn counts<S: ModelSystem>(bounds: Bounds) -> [(u64, u64); 2] {
    HOSTS.map(|(_, granularity)| {
        let report = checked::<S>(&CheckOptions {
            granularity,
            from: S::usual_start(&bounds).map(str::to_owned),
            ..CheckOptions::new(bounds)
        });
        assert_eq!(report.verdict, Verdict::Valid, "{report:#?}");
        (report.states_generated, report.states_unique)
    })
}
