//! Searches that nobody wrote: each combines a start with a few features, and every two features
//! meet in one of them. Most mistakes that the written searches miss need two features at once.
//!
//! The first round combines few features and ends each search after a few states. Later rounds
//! combine them in other ways, with more of both. An unreached goal is no violation here.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use serde::Serialize;
use tribunal_search::bounds::START;
use tribunal_search::registry::System;
use tribunal_search::search::Order;
use tribunal_search::{CheckOptions, Limit, Report};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::progress::ProgressLine;
use tribunal_terminal::units::with_commas;

use super::{BoundArgs, CheckArgs, LimitArgs};

/// The states of a search in the first round. Each later round allows four times as many.
const STATES: u64 = 50_000;

/// The features of a search in the first round, besides its start.
const FEATURES: usize = 2;

const FEATURES_MAX: usize = 4;

/// What the generated searches covered.
#[derive(Clone, Debug, Default, Serialize)]
pub struct GeneratedRun {
    /// The searches that began.
    pub searches: u64,
    /// Those that visited all their states.
    pub whole: u64,
    pub states: u64,
    pub seconds: f64,
}

impl fmt::Display for GeneratedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.searches == 0 {
            return f.write_str("nothing, since the other searches took all the time");
        }
        let [searches, whole, states] = [self.searches, self.whole, self.states].map(with_commas);
        write!(
            f,
            "{states} states of {searches} searches, {whole} of them to the end"
        )
    }
}

/// Something that a search has and another lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Feature {
    From(&'static str),
    /// One more of what is limited.
    More(Limit),
    Node,
    Set(&'static str, u8),
}

/// Generates searches until the time is up, or until one refutes the system. Returns that one's
/// report too, with the command that repeats it.
pub fn search(
    system: &dyn System,
    args: &CheckArgs,
    time: Duration,
) -> anyhow::Result<(GeneratedRun, Option<(Report, String)>)> {
    let first = "no further search begins";
    let (interrupt, _runtime) = Interrupt::listen_blocking(first)?;
    let (mut line, began) = (ProgressLine::new(), Instant::now());
    let mut all = GeneratedRun::default();
    let (starts, features) = (starts(system), features(system));
    let mut known = BTreeSet::new();
    let mut refuted = None;
    let (part, parts) = args.shard.unwrap_or((1, 1));
    'rounds: for round in 0.. {
        let most = STATES << (2 * round).min(20);
        let before = all.searches;
        let searches = pairwise(&starts, &features, FEATURES + round, round);
        let mine = searches.into_iter().skip(part - 1).step_by(parts);
        for search in mine {
            if began.elapsed() >= time || interrupt.flow().is_break() {
                break 'rounds;
            }
            // What was searched to its end has nothing left to find.
            if known.contains(&search) {
                continue;
            }
            let args = search_args(system, args, &search);
            let Ok(options) = args.options(system) else {
                continue;
            };
            let options = CheckOptions {
                order: Order::BreadthFirst,
                timeout: Some(time.saturating_sub(began.elapsed())),
                ..options
            };
            let (number, states) = (all.searches + 1, all.states);
            let report = system.check(&options, &mut |progress| {
                let now = progress.states_unique;
                line.show(|| {
                    let (states, passed) = (with_commas(states + now), began.elapsed().as_secs());
                    let whole = time.as_secs();
                    format!("generated search {number}, {states} states in {passed} of {whole} s")
                });
                match now > most {
                    true => ControlFlow::Break(()),
                    false => interrupt.flow(),
                }
            });
            // Some features exclude each other.
            let Ok(report) = report else {
                known.insert(search);
                continue;
            };
            all.searches += 1;
            all.states += report.states_unique;
            if !report.is_cut_short {
                all.whole += 1;
                known.insert(search);
            }
            if report.violated().next().is_some() {
                refuted = Some((report, args.command_line("")));
                break 'rounds;
            }
        }
        // With every search at its end there is nothing more to combine.
        if all.searches == before && round > FEATURES_MAX {
            break;
        }
    }
    line.finish();
    all.seconds = began.elapsed().as_secs_f64();
    Ok((all, refuted))
}

fn starts(system: &dyn System) -> Vec<Feature> {
    let prefixes = system.prefixes().into_iter().map(|(name, _)| name);
    let all = [START].into_iter().chain(prefixes);
    all.map(Feature::From).collect()
}

/// Everything that the system accepts, each thing at its smallest.
fn features(system: &dyn System) -> Vec<Feature> {
    let limits = Limit::ALL
        .into_iter()
        .filter(|limit| *limit != Limit::InFlight && system.lacks(*limit).is_none());
    let settings = system.settings().iter().flat_map(|setting| {
        let next = setting.default.saturating_add(1).min(setting.most);
        let others = BTreeSet::from([setting.least, next]);
        let others = others.into_iter().filter(|value| *value != setting.default);
        others.map(|value| Feature::Set(setting.name, value))
    });
    let limits = limits.map(Feature::More);
    limits.chain([Feature::Node]).chain(settings).collect()
}

/// Searches of a start and `size` features, in which every two features, and each feature and
/// start, meet at least once. Another `turn` combines them in another order.
fn pairwise(
    starts: &[Feature],
    features: &[Feature],
    size: usize,
    turn: usize,
) -> Vec<Vec<Feature>> {
    let size = size.min(FEATURES_MAX).min(features.len());
    let mut all = features.to_vec();
    all.rotate_left(turn * 5 % features.len().max(1));
    let meet = |one: Feature, other: Feature| (one.min(other), one.max(other));
    let among = |index: usize| all[index..].iter().map(move |other| (index, *other));
    let two = (0..all.len()).flat_map(among);
    let two = two.map(|(index, other)| meet(all[index], other));
    let with_start = starts.iter();
    let with_start = with_start.flat_map(|start| all.iter().map(|it| meet(*start, *it)));
    let mut left: BTreeSet<(Feature, Feature)> = two.chain(with_start).collect();
    let mut searches = Vec::new();
    while let Some(&pair) = left.first() {
        let new = |search: &[Feature], next: Feature| {
            let met = search.iter().map(|one| meet(*one, next));
            met.collect::<BTreeSet<_>>().intersection(&left).count()
        };
        let mut search = match pair {
            (start @ Feature::From(_), other) => vec![start, other],
            (one, other) => {
                let start = starts.iter().max_by_key(|it| new(&[one, other], **it));
                [start.copied().as_slice(), &[one, other]].concat()
            }
        };
        while search.len() <= size {
            let next = all.iter().rev().max_by_key(|next| new(&search, **next));
            match next.filter(|next| new(&search, **next) > 0) {
                Some(next) => search.push(*next),
                None => break,
            }
        }
        for (index, one) in search.iter().enumerate() {
            for other in &search[index + 1..] {
                left.remove(&meet(*one, *other));
            }
        }
        search.sort_unstable();
        searches.push(search);
    }
    searches.sort_by_key(Vec::len);
    searches
}

fn search_args(system: &dyn System, args: &CheckArgs, search: &[Feature]) -> CheckArgs {
    let usual = system.default_bounds();
    let mut bounds = BoundArgs {
        wide: false,
        nodes: None,
        limits: LimitArgs(Limit::ALL.into_iter().map(|limit| (limit, 0)).collect()),
        drift: None,
        set: Vec::new(),
    };
    let limits = &mut bounds.limits.0;
    limits.insert(Limit::Operations, 1);
    let mut from = None;
    for feature in search {
        match *feature {
            Feature::From(start) => from = Some(start.to_owned()),
            Feature::More(limit) => *limits.entry(limit).or_default() += 1,
            Feature::Node => bounds.nodes = Some(bounds.nodes.unwrap_or(usual.nodes) + 1),
            Feature::Set(name, value) => bounds.set.push((name.to_owned(), value)),
        }
    }
    // A system need not do without more nodes than its own searches stop for good.
    let own = system.profiles().into_iter();
    let most = own.map(|it| it.bounds.get(Limit::Halts)).max();
    if let Some(halts) = limits.get_mut(&Limit::Halts) {
        *halts = (*halts).min(most.unwrap_or_default());
    }
    limits.retain(|limit, amount| *limit != Limit::InFlight && *amount != usual.get(*limit));
    CheckArgs {
        bounds,
        from,
        ..args.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_two_features_meet_in_every_round() {
        let system = tribunal_catalog::model("raft").unwrap();
        let (starts, features) = (starts(system.as_ref()), features(system.as_ref()));
        for round in 0..4 {
            let searches = pairwise(&starts, &features, FEATURES + round, round);
            let meet = |one: &Feature, other: &Feature| {
                let has = |search: &&Vec<Feature>| search.contains(one) && search.contains(other);
                searches.iter().any(|search| has(&search))
            };
            for one in &features {
                assert!(
                    features.iter().chain(&starts).all(|other| meet(one, other)),
                    "{one:?}"
                );
            }
            assert!(
                searches
                    .iter()
                    .all(|search| search.len() <= FEATURES_MAX + 1)
            );
        }
    }

    fn command(words: &[&str]) -> CheckArgs {
        use clap::Parser;

        #[derive(Parser)]
        struct Command {
            #[command(flatten)]
            args: CheckArgs,
        }
        Command::parse_from([&["check"], words].concat()).args
    }

    #[test]
    fn the_command_of_a_search_asks_for_its_features_and_nothing_else() {
        let system = tribunal_catalog::model("raft").unwrap();
        let args = command(&["raft"]);
        let search = [
            Feature::From("elected"),
            Feature::More(Limit::Crashes),
            Feature::Set("pre-vote", 1),
        ];
        let args = search_args(system.as_ref(), &args, &search);
        let bounds = args.options(system.as_ref()).unwrap().bounds;
        let some = |limit: &Limit| bounds.get(*limit) > 0;
        let some: Vec<Limit> = Limit::ALL.into_iter().filter(some).collect();
        assert_eq!(some, [Limit::Operations, Limit::Crashes]);
        let command = args.command_line("");
        assert!(
            command.contains("--prefix elected") && command.contains("--set pre-vote=1"),
            "{command}"
        );
    }

    /// Combinations that once refuted a right version.
    #[test]
    fn what_no_system_promises_is_not_asked_of_it() {
        let alone = ["erasure", "--damages=1", "--set=keepers=1", "--host=atomic"];
        let system = tribunal_catalog::model(alone[0]).unwrap();
        let options = command(&alone).options(system.as_ref()).unwrap();
        let report = system.check(&options, &mut |_| ControlFlow::Continue(()));
        let report = report.unwrap();
        assert_eq!(report.violated().count(), 0, "{report:?}");
        assert!(report.never.contains(&Limit::Damages), "{report:?}");
    }
}
