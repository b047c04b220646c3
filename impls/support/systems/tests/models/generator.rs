//! Tests the generated searches: which features they count as covered, and what they find.

use std::ops::ControlFlow;

use tribunal_search::bounds::START;
use tribunal_search::check::{SearchExtras, SearchOutcome};
use tribunal_search::generator::{GeneratedSearch, Generator};
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, System};

use crate::models::catalogue::named;

fn run(system: &dyn System, search: &GeneratedSearch) -> Option<SearchOutcome> {
    let options = CheckOptions {
        from: search
            .profile
            .from
            .filter(|from| *from != START)
            .map(str::to_owned),
        threads: 1,
        ..CheckOptions::new(search.profile.bounds)
    };
    system
        .search(&options, &search.extras, &mut |_| ControlFlow::Continue(()))
        .ok()
}

/// Returns the features that have not occurred after the base searches and their first extensions.
/// `change` alters each search before it runs, and `spoil` alters its outcome before it is
/// recorded.
fn never_occurred(change: fn(&mut GeneratedSearch), spoil: fn(&mut SearchOutcome)) -> Vec<String> {
    let raft = named("raft");
    let mut generator = Generator::new(raft.ingredients().unwrap(), |_| None);
    // One batch has the bases, and three have room for every feature on each.
    for _ in 0..4 {
        for mut search in generator.next_batch() {
            // New reactions count as several states, and nearly all are new in so small a search.
            search.extras.states_max = Some(1_500);
            change(&mut search);
            let mut outcome = run(&*raft, &search);
            outcome.iter_mut().for_each(spoil);
            generator.record(&search, outcome.as_ref());
        }
    }
    generator.coverage().never_occurred
}

#[test]
fn a_written_search_gets_its_neighbours() {
    let raft = named("raft");
    let written = raft
        .profiles()
        .into_iter()
        .find(|it| it.name == "promoted")
        .unwrap();
    let mut generator = Generator::new(raft.ingredients().unwrap(), |name| {
        (name == written.name).then_some(10)
    });

    // The neighbours come only after the base searches.
    for base in generator.next_batch() {
        generator.record(&base, None);
    }

    let batch = generator.next_batch();
    for limit in [Limit::Elections, Limit::Timers, Limit::Crashes] {
        let wanted = (written.bounds.with(limit, 1), written.from);
        assert!(
            batch
                .iter()
                .any(|it| (it.profile.bounds, it.profile.from) == wanted),
            "{limit}"
        );
    }
}

#[test]
fn the_parts_of_a_check_share_its_first_searches() {
    let first_searches = |part: Option<usize>| {
        let ingredients = named("single-decree").ingredients().unwrap();
        let mut generator = Generator::new(ingredients, |_| None);
        part.inspect(|part| generator.keep_share((*part, 3), |_| false));

        // A search without an outcome leads to no other, so these are the bases.
        let mut bases = Vec::new();
        while let batch @ [_, ..] = &generator.next_batch()[..] {
            batch.iter().for_each(|it| generator.record(it, None));
            bases.extend(batch.iter().map(|it| format!("{:?}", it.profile)));
        }
        bases
    };

    let parts = [1, 2, 3].map(|part| first_searches(Some(part)));
    assert!(parts.iter().all(|bases| !bases.is_empty()));
    let (mut together, mut whole) = (parts.concat(), first_searches(None));
    together.sort();
    whole.sort();
    assert_eq!(together, whole);
}

#[test]
fn a_limit_on_states_cuts_a_search_at_the_same_place_each_time() {
    let search = |states_max| {
        let options = CheckOptions {
            threads: 1,
            ..CheckOptions::new(Bounds::of(3).with(Limit::Elections, 1))
        };
        let mut extras = SearchExtras::default();
        extras.states_max = states_max;
        named("raft")
            .search(&options, &extras, &mut |_| ControlFlow::Continue(()))
            .unwrap()
    };

    let all = search(None).report.states_unique;
    assert_eq!(search(Some(all)).report.verdict, Verdict::Valid);
    let cut = search(Some(all - 1));
    assert!(cut.is_too_large && matches!(cut.report.verdict, Verdict::Unknown(_)));

    let [one, other] = [20, 20].map(|most| search(Some(most)).report.states_unique);
    assert!(one == other && one < all, "{one} {other} {all}");
}

/// With this many retries, the recovery of one state can take hundreds of other states.
#[test]
fn costly_recoveries_count_towards_the_limit_on_states() {
    let paxos = named("paxos");
    let mut bounds = Bounds::of(2)
        .with(Limit::Elections, 2)
        .with(Limit::Timers, 1)
        .with(Limit::Operations, 1)
        .with(Limit::Reads, 3)
        .with(Limit::Retries, 3)
        .with(Limit::Halts, 1);
    for (name, value) in [
        ("check-quorum", 1),
        ("lease", 3),
        ("phase1", 1),
        ("window", 255),
    ] {
        bounds = bounds.with_setting(paxos.settings(), name, value);
    }
    let options = CheckOptions {
        granularity: Granularity::Atomic,
        threads: 1,
        ..CheckOptions::new(bounds)
    };
    let mut extras = SearchExtras::default();
    extras.states_max = Some(5_000);

    let outcome = paxos
        .search(&options, &extras, &mut |_| ControlFlow::Continue(()))
        .unwrap();
    assert!(outcome.is_too_large);
    assert!(outcome.report.states_unique < 5_000, "{:?}", outcome.report);
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_feature_counts_only_where_it_occurs_in_a_complete_search() {
        let changes = Limit::Changes.name().to_owned();
        assert!(!never_occurred(|_| {}, |_| {}).contains(&changes));

        let cut = |outcome: &mut SearchOutcome| outcome.report.is_cut_short = true;
        assert!(never_occurred(|_| {}, cut).contains(&changes));

        // The bounds still allow a change, but no leader could accept one.
        let leaderless = |search: &mut GeneratedSearch| {
            search.profile.bounds = search.profile.bounds.with(Limit::Elections, 0);
            search.profile.from = None;
        };
        assert!(never_occurred(leaderless, |_| {}).contains(&changes));
    }
}
