//! Published protocols as their papers state them: with assumptions, and without clients or promises to them.

pub mod commit;
pub mod mutex;
pub mod or_set;
#[path = "../../../../docs/examples/ring/src/ring.rs"]
pub mod ring;
pub mod safra;

use tribunal::protocol::Protocol;

fn exit_code<P: Protocol>(command: &str, flags: &str) -> u8 {
    let words = format!("{command} {} {flags}", P::NAME);
    tribunal::typed([tribunal::system::<P>()], &words)
}

/// Asserts that the protocol is valid within small bounds, and that both searches and seeds find
/// its bug.
fn assert_true_verdicts<P: Protocol>(bounds: &str) {
    assert_eq!(exit_code::<P>("check", bounds), 0);
    assert_eq!(exit_code::<P>("simulate", "--seeds 1..100"), 0);

    let bug = format!("--bug {}", P::BUGS[0].name);
    assert_eq!(exit_code::<P>("check", &format!("{bug} --seed-count 0")), 1);
    assert_eq!(
        exit_code::<P>("simulate", &format!("{bug} --seeds 1..20000")),
        1
    );
}

#[test]
fn an_election_in_a_ring() {
    assert_true_verdicts::<ring::Ring>("--nodes 4 --timers 1");
}

#[test]
fn safras_detection_of_termination() {
    assert_true_verdicts::<safra::Safra>("--timers 2");
}

#[test]
fn an_observed_remove_set() {
    assert_true_verdicts::<or_set::OrSet>("--nodes 2 --operations 3");
}

#[test]
fn lamports_mutual_exclusion() {
    assert_true_verdicts::<mutex::Mutex>("--nodes 2 --timers 4");
}

#[test]
fn a_commit_with_free_votes() {
    assert_true_verdicts::<commit::Commit>("--nodes 2 --timers 1 --crashes 1");
}

#[test]
fn bounds_that_contradict_an_assumption_are_refused() {
    assert_eq!(exit_code::<ring::Ring>("check", "--crashes 1"), 254);
    assert_eq!(exit_code::<ring::Ring>("simulate", "--faults kill"), 254);
    assert_eq!(exit_code::<commit::Commit>("check", "--nodes 1"), 254);
}
