//! Published protocols as a new user writes them. A model wrote them from the manual only, and no
//! search has been tuned for them.
//!
//! Each test runs whole checks, of about a minute in a release build: `.ci/run classics`.

pub(crate) mod chain_repair;
pub(crate) mod client_sessions;
pub(crate) mod combinations;
pub(crate) mod kafka;
pub(crate) mod lightweight_transactions;
pub(crate) mod one_entry_raft;
pub(crate) mod presumed_commit;
pub(crate) mod quorum;
pub(crate) mod synod;
pub(crate) mod viewstamped;

use tribunal::protocol::Protocol;

const VALID: u8 = 0;
const INVALID: u8 = 1;

fn exit_code<P: Protocol>(command: &str, flags: &str) -> u8 {
    let words = format!("{command} {} {flags}", P::NAME);
    tribunal::typed([tribunal::system::<P>()], &words)
}

/// Asserts that the protocol is valid, and that the searches find each of its bugs without a bound
/// or a seed.
fn assert_true_verdicts<P: Protocol>() {
    assert_eq!(exit_code::<P>("check", ""), VALID);

    assert!(!P::BUGS.is_empty());
    for bug in P::BUGS {
        let flags = format!("--bug {} --seed-count 0", bug.name);
        assert_eq!(exit_code::<P>("check", &flags), INVALID, "{}", bug.name);
    }
}

#[test]
fn chain_repair() {
    assert_true_verdicts::<chain_repair::ChainRepair>();
}

#[test]
fn client_sessions() {
    assert_true_verdicts::<client_sessions::ClientSessions>();
}

#[test]
fn kafka() {
    assert_true_verdicts::<kafka::Kafka>();
}

#[test]
fn lightweight_transactions() {
    assert_true_verdicts::<lightweight_transactions::LightweightTransactions>();
}

/// The seeded bug needs five nodes, two timeouts and a duplicate, which is beyond the budget of the
/// searches.
#[test]
fn one_entry_raft() {
    let check = |flags| exit_code::<one_entry_raft::OneEntryRaft>("check", flags);
    assert_eq!(check(""), VALID);
    // Most of the default searches have no timeout, and so no leader.
    assert_eq!(check("--operations 1 --in-flight 2"), VALID);
    assert_eq!(check("--bug counts-duplicate-votes"), INVALID);
}

#[test]
fn presumed_commit() {
    assert_true_verdicts::<presumed_commit::PresumedCommit>();
}

#[test]
fn quorum() {
    assert_true_verdicts::<quorum::Quorum>();
}

#[test]
fn synod() {
    assert_true_verdicts::<synod::Synod>();

    let flags = "--bug accept-keeps-promise --seeds 1..12000";
    assert_eq!(exit_code::<synod::Synod>("simulate", flags), INVALID);
}

#[test]
fn viewstamped() {
    assert_true_verdicts::<viewstamped::Viewstamped>();
}
