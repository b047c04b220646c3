use clap::Parser;
use tribunal_search::bounds::{Profile, WHOLE};
use tribunal_search::{Bounds, CheckOptions, Granularity, Limit, System};

use super::request::Stage;
use super::*;

#[derive(Parser)]
#[command(args_override_self = true)]
struct Command {
    #[command(flatten)]
    args: CheckArgs,
}

pub(super) fn parsed(words: &str) -> CheckArgs {
    let words = std::iter::once("check").chain(words.split(' '));
    Command::try_parse_from(words)
        .expect("a valid command line")
        .args
}

/// Returns the request of a command line, which begins with the system.
pub(super) fn request(words: &str) -> anyhow::Result<CheckRequest> {
    let args = parsed(words);
    args.resolve(&*tribunal_catalog::model(&args.system)?)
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
            journal: None,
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
    let options = request("raft --crashes 3 --in-flight 4").unwrap().options;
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
    let request = request("raft --bounds wide --elections 1").unwrap();
    let bounds = request.options.bounds;
    assert_eq!(bounds, raft.wide_bounds().with(Limit::Elections, 1));
    assert_ne!(raft.wide_bounds(), raft.default_bounds());
    assert_eq!(
        request.command.line(""),
        "tribunal check raft --bounds wide --elections 1"
    );
}

#[test]
fn narrow_bounds_drop_only_the_widest_search() {
    let searches = |words| request(words).map(|it| it.profiles);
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
    let first = request(
        "raft --host atomic --nodes 4 --crashes 3 --set batch=1 --set batch=2 --time-limit 3s --salt 7",
    );
    let first = first.unwrap();
    let words = first.command.line("");
    let again = request(words.strip_prefix("tribunal check ").expect("the command")).unwrap();
    assert_eq!(
        words,
        "tribunal check raft --host atomic --nodes 4 --crashes 3 --set batch=2 --salt 7"
    );
    assert_eq!(first.options.bounds, again.options.bounds);
}

#[test]
fn the_number_of_seeds_is_repeated_for_the_check_but_not_for_a_search() {
    let command = request("raft --seed-count 50").unwrap().command;
    assert_eq!(command.line(""), "tribunal check raft --seed-count 50");
    assert_eq!(command.line("reads"), "tribunal check raft --profile reads");
}

#[test]
fn a_bound_that_one_search_has_anyway_is_repeated_for_another() {
    let command = request("erasure --nodes 3 --reads 1").unwrap().command;
    assert_eq!(
        command.line("pieces"),
        "tribunal check erasure --nodes 3 --reads 1 --profile pieces"
    );
}

#[test]
fn an_unknown_name_is_refused_with_the_known_names() {
    for words in [
        "raft --bug no-such-bug",
        "raft --prefix nowhere",
        "raft --set no=1",
        "raft --set pre-vote=9",
        "raft --set batch=0",
        "raft --property nothing",
    ] {
        let error = request(words).err().expect(words);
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

#[test]
fn the_flags_decide_the_stages() {
    use Stage::*;
    let stages = |words| request(words).unwrap().stages;
    let whole = Written { may_give_up: true };

    assert_eq!(
        stages("raft"),
        [FirstSeeds(500), whole, Generated, LastSeeds(2_500)]
    );
    assert_eq!(stages("raft --crashes 0"), [Written { may_give_up: false }]);
    assert_eq!(
        stages("raft --bug vote-not-persisted"),
        [whole, Generated, LastSeeds(2_500)]
    );

    let until = Duration::from_secs(60);
    assert_eq!(
        stages("raft --for 1m")[4..],
        [MoreSeeds { until }, MoreSearches { until }]
    );
    assert_eq!(
        stages("raft --for 1m --seed-count 0")[4..],
        [MoreSearches { until }]
    );
}
