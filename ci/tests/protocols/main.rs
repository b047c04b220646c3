//! Tests of users' own protocols: the protocol that a new crate begins with, and those of the
//! manual.

#[path = "../../../docs/examples/abd/src/abd.rs"]
pub(crate) mod abd;
pub(crate) mod actors;
pub(crate) mod aloof;
#[path = "../../../docs/examples/chain/src/chain.rs"]
pub(crate) mod chain;
pub(crate) mod claims;
pub(crate) mod forwards;
pub(crate) mod gaps;
#[path = "../../../docs/examples/lease/src/lease.rs"]
pub(crate) mod lease;
pub(crate) mod libraries;
#[path = "../../../impls/support/own/templates/protocol.rs"]
pub(crate) mod mine;
pub(crate) mod mistakes;
pub(crate) mod models;
pub(crate) mod papers;
#[path = "../../../docs/examples/primary-backup/src/primary_backup.rs"]
pub(crate) mod primary_backup;

use std::fs;
use std::path::Path;

use tribunal::{Registration, system};

fn typed(words: &str) -> u8 {
    let systems: [Registration; 4] = [
        system::<mine::Mine>(),
        system::<abd::Abd>(),
        system::<chain::Chain>(),
        system::<primary_backup::PrimaryBackup>(),
    ];
    tribunal::typed(systems, words)
}

#[test]
fn a_new_protocol_is_right_and_its_seeded_bug_is_not() {
    assert_eq!(typed("check mine --operations 1 --reads 1 --crashes 1"), 0);
    assert_eq!(typed("check mine --bug not-saved"), 1);
    assert_eq!(typed("simulate mine --seeds 1..20"), 0);
}

#[test]
fn the_register_of_the_manual_needs_its_second_phase() {
    assert_eq!(
        typed("check abd --search writes --operations 1 --reads 1"),
        0
    );
    assert_eq!(typed("check abd --bug no-write-back"), 1);
    assert_eq!(typed("simulate abd --seeds 1..20"), 0);
}

#[test]
fn the_manuals_property_about_paths_finds_a_forgotten_timer() {
    let check = |bug: &str| {
        let words = format!("check chain --operations 1 --crashes 1 {bug}");
        typed(&words)
    };
    assert_eq!((check(""), check("--bug forgets-to-resend")), (0, 1));
}

/// The guide's test compiles the page's whole file. Each shorter piece is part of a crate that is
/// tested here.
#[test]
fn the_page_shows_what_the_crates_have() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let read = |path: &str| fs::read_to_string(root.join(path)).unwrap();
    let without_margin = |text: &str| {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        lines.collect::<Vec<_>>().join("\n")
    };
    let sources = [
        "docs/examples/abd/src/abd.rs",
        "ci/tests/classics/combinations.rs",
        "ci/tests/protocols/gaps.rs",
    ];
    let sources = sources.map(|path| without_margin(&read(path)));
    let page = read("docs/own-protocol.md");
    let pieces = page.split("```rust\n").skip(2);
    let pieces: Vec<&str> = pieces.filter_map(|rest| rest.split("```").next()).collect();
    assert!(pieces.len() > 1);
    for piece in pieces {
        let shown = without_margin(piece);
        let is_there = sources.iter().any(|source| source.contains(&shown));
        assert!(is_there, "no crate has this:\n{piece}");
    }
}

#[test]
fn the_page_on_papers_shows_what_the_crates_have() {
    let page = include_str!("../../../docs/papers.md");
    let mut pieces = page
        .split("```rust\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    assert_eq!(
        pieces.next(),
        Some(include_str!("../../../docs/examples/ring/src/ring.rs"))
    );
    assert!(include_str!("papers/mutex.rs").contains(pieces.next().unwrap()));
    assert!(include_str!("papers/or_set.rs").contains(pieces.next().unwrap()));
    assert_eq!(pieces.next(), None);
}

#[test]
fn mistakes_are_named() {
    let systems = || [system::<mistakes::Ring>()];
    assert_eq!(tribunal::typed(systems(), "check ring --seeds 500"), 0);
    for (bug, code) in [
        ("unordered", 254),
        ("endless", 254),
        ("forgotten", 1),
        ("hasty", 1),
        ("untested", 1),
        ("stranger", 1),
        ("unheeded", 0),
        ("emits-forever", 1),
    ] {
        let words = format!("check ring --bug {bug} --seeds 500 --timeout 60s");
        assert_eq!(tribunal::typed(systems(), &words), code, "{bug}");
    }
    assert_eq!(
        tribunal::typed(systems(), "simulate ring --bug stranger"),
        1
    );
}

#[test]
fn a_check_that_widens_within_bounds_is_valid_only_with_substance() {
    for (flags, code) in [
        ("--crashes 0", 0),
        ("--nodes 10", 254),
        ("--nodes 3 --bug untested", 1),
        ("--operations 0 --reads 0 --timers 0", 2),
    ] {
        let words = format!("check ring {flags}");
        let found = tribunal::typed([system::<mistakes::Ring>()], &words);
        assert_eq!(found, code, "{flags}");
    }
}

#[test]
fn a_time_limit_ends_a_handler_that_never_returns() {
    for command in ["check", "simulate"] {
        let words = format!("{command} ring --bug never-returns --time-limit 1s");
        assert_eq!(tribunal::typed([system::<mistakes::Ring>()], &words), 2);
    }
}

mod long_sweeps {
    use super::*;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn the_other_examples_are_right_and_their_seeded_bugs_are_not() {
        for (system, bug) in [("chain", "read-anywhere"), ("primary-backup", "takes-over")] {
            let few = match system {
                "chain" => "--seeds 500 --bounds narrow",
                _ => "--timers 1 --operations 1 --reads 1 --crashes 1",
            };
            assert_eq!(typed(&format!("check {system} {few}")), 0);
            assert_eq!(typed(&format!("check {system} --bug {bug}")), 1);
            assert_eq!(typed(&format!("simulate {system} --seeds 1..20")), 0);
        }
    }

    /// Each bug is found without any flag for bounds.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_default_check_finds_the_bugs_that_need_concurrent_events() {
        let checked = |words: &str| {
            let words = format!("check forwards {words}");
            tribunal::typed([system::<forwards::Forwards>()], &words)
        };
        assert_eq!(checked("--seeds 500 --bounds narrow"), 0);
        for bug in ["joins-reads", "asks-once", "obeys-copies"] {
            assert_eq!(checked(&format!("--bug {bug}")), 1, "{bug}");
        }
        assert_eq!(checked("--bug asks-once --profile answers"), 1);
    }

    /// n1 waits for its clock, which may wait for that of n2. n2 has no timer.
    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn a_node_that_waits_for_a_clock_is_not_stuck() {
        let systems = [system::<lease::Lease>()];
        assert_eq!(
            tribunal::typed(
                [system::<lease::Lease>()],
                "check lease --bug drift-counted-once"
            ),
            1
        );
        let bounds = "--nodes 2 --operations 1 --reads 1 --ticks 14 --timers 2";
        let words = format!("check lease --profile reads {bounds}");
        assert_eq!(tribunal::typed(systems, &words), 0);
    }
}
