//! The seeded bugs of two-phase commit, which `--bug NAME` turns on. This file only lists them. The
//! macro also declares the enum [`Wrong`], with a variant for each bug. The bug itself is a single
//! expression in the protocol's code, which tests for that variant.
//!
//! | field | content |
//! |---|---|
//! | `about` | the mistake |
//! | `source` | the place where it was published, or else `own:` and the rule that it breaks |
//! | `property` | the property that it violates |
//! | `check_args` | the arguments with which `tribunal check` finds it |
//! | `run_args` | the arguments with which `tribunal run` finds it, if any are known |
//! | `hosts` | `STAGED_AND_RUN` if a check finds it only when disk writes take time |
//!
//! An entry without a variant is a published bug that this implementation cannot have. Its `about`
//! gives the reason after "not shown".
//!
//! BHG is Bernstein, Hadzilacos & Goodman 1987, and MLO is Mohan, Lindsay & Obermarck 1986. AC1 to
//! AC5 are the rules of atomic commitment (BHG §7.3):
//!
//! 1. All decisions are the same.
//! 2. A decision is final.
//! 3. A commit requires a yes from all.
//! 4. If all vote yes and nothing fails, the decision is to commit.
//! 5. All nodes decide once failures are repaired.

use tribunal_machine::bugs::{STAGED_AND_RUN, wrong_versions};

wrong_versions! {
    /// The catalogue, sorted by name.
    ///
    /// `run` finds two of the bugs without `run_args` only for some seeds. It finds
    /// `unknown-means-abort-after-forgetting` for four seeds of ten, with
    /// `--faults crash-at --crash-after send:decided`. It finds
    /// `recovery-aborts-undecided-in-flight` for five of ten, with short pauses.
    pub const BUGS = [
        AckBeforeDecisionDurable = "ack-before-decision-durable" {
            about: "a participant acknowledges a commit before its own record of it is durable; after a restart it is in doubt, but the coordinator has forgotten the commit",
            source: "own: in MLO §3, the record is forced to disk before the acknowledgement",
            property: "AC1",
            hosts: STAGED_AND_RUN,
            check_args: "--profile alone",
            run_args: "\
                --time 8s --keys 12 --faults crash-at --fault-interval 1200ms --fault-lasts 500ms \
                --crash-after persist-asked:decided --crash-within 3 --targets one \
                --disk-delay 10ms",
        }
        AckBeforeParticipantsApplied = "ack-before-participants-applied" {
            about: "reads take no locks, so they do not wait for prepared transactions, and can miss a commit on nodes that have not received the decision",
            source: "citusdata/citus#3780",
            property: "Strict Serializability",
            check_args: "--profile skew --property 'Strict Serializability'",
            run_args: "--time 8s --keys 12 --faults none",
        }
        AnswerBeforeDecisionDurable = "answer-before-decision-durable" {
            about: "a client learns of a commit before the commit is durable",
            source: "own: the same mistake as `decision-sent-before-logged`, but towards a client",
            property: "AC2",
            hosts: STAGED_AND_RUN,
            check_args: "--profile alone --property AC2",
            run_args: "\
                --time 8s --keys 12 --faults crash-at --fault-interval 1200ms --fault-lasts 500ms \
                --crash-after persist-asked:commit --crash-within 3 --targets one \
                --disk-delay 10ms",
        }
        CommitOfUnknownAnswersOk = "commit-of-unknown-answers-ok" {
            about: "a participant that has lost a prepared transaction acknowledges its commit anyway",
            source: "vitessio/vitess#16576",
            property: "AC1",
            check_args: "--profile alone",
        }
        CommitOnTimeout = "commit-on-timeout" {
            about: "a coordinator commits after a timeout, although votes are missing",
            source: "own: in MLO §2, the coordinator aborts after a timeout",
            property: "AC3",
            check_args: "--profile alone --property AC3",
            run_args: "\
                --time 12s --keys 12 --faults crash-at --fault-interval 1200ms --fault-lasts 700ms \
                --crash-after send:executed --crash-within 3 --targets one",
        }
        DecisionNotLogged = "decision-not-logged" {
            about: "the coordinator never writes its decision to commit to disk",
            source: "MartinKalema/horizontal-scaling-convex#101; rule restated in infinispan/infinispan#18143",
            property: "AC1",
            check_args: "--profile whole --property AC1",
            run_args: "\
                --time 12s --keys 12 --faults crash-at --fault-interval 1200ms --fault-lasts 500ms \
                --crash-after answer --crash-within 3 --targets one",
        }
        DecisionSentBeforeLogged = "decision-sent-before-logged" {
            about: "the coordinator sends COMMIT before its decision is durable",
            source: "MartinKalema/horizontal-scaling-convex#101; rule restated in infinispan/infinispan#18143",
            property: "AC1",
            hosts: STAGED_AND_RUN,
            check_args: "--profile whole --property AC1",
            run_args: "\
                --time 12s --keys 12 --faults crash-at --fault-interval 1200ms --fault-lasts 500ms \
                --crash-after persist-asked:commit --crash-within 3 --targets one \
                --disk-delay 10ms",
        }
        EndedBeforeAllAcks = "ended-before-all-acks" {
            about: "the coordinator forgets a commit after the first acknowledgement, and reports it as aborted when another participant asks",
            source: "own: in MLO §3, the coordinator writes its end record after all acknowledgements",
            property: "AC1",
            check_args: "--profile halts",
        }
        "implicit-commit-rolled-back" {
            about: "all writes are in place, so other nodes consider the transaction committed, but its coordinator aborts it; not shown: here, only the coordinator decides to commit",
            source: "cockroachdb/cockroach#75601 (issue 48301); pingcap/tidb#33641",
            property: "AC1",
        }
        InDoubtNobodyIsAsked = "in-doubt-nobody-is-asked" {
            about: "a participant in doubt waits for the decision without asking for it, although an abort is sent only once",
            source: "own: AC5 requires a decision once all failures are repaired",
            property: "AC5",
            check_args: "--profile alone",
            run_args: "\
                --time 15s --keys 12 --faults crash-at --fault-interval 1s --fault-lasts 300ms \
                --crash-after send:prepare#2,send:prepare#3 --targets one --rate 1000 \
                --concurrency 20",
        }
        LocksLetGoAtVote = "locks-let-go-at-vote" {
            about: "a participant releases its exclusive locks when it votes yes",
            source: "own: strict two-phase locking (BHG §3) keeps locks until the decision",
            property: "Serializability",
            check_args: "--profile skew --property Serializability",
            run_args: "--time 8s --keys 12 --faults none",
        }
        LocksNotTakenAgain = "locks-not-taken-again" {
            about: "a participant that restarts remembers its prepared transactions, but does not lock their keys again",
            source: "own: in MLO §4, a restarted participant locks the keys of prepared transactions again",
            property: "Serializability",
            check_args: "--profile crash --property Serializability",
            run_args: "\
                --time 12s --keys 12 --faults crash-at --fault-interval 800ms --fault-lasts 100ms \
                --crash-after send:voted --crash-within 3 --targets one --rate 1500 \
                --concurrency 20",
        }
        LocksOutliveAbort = "locks-outlive-abort" {
            about: "a participant that aborts a transaction forgets it, but keeps its locks",
            source: "own: every lock belongs to a transaction (BHG §3)",
            property: "Locks Have Owners",
            check_args: "--profile limits",
        }
        LoneParticipantCommits = "lone-participant-commits" {
            about: "to save a round, a single participant commits as soon as it is asked to prepare; if its vote is lost, the coordinator reports the transaction as aborted",
            source: "own: the one-phase optimization of XA, but with an unknown outcome reported as an abort",
            property: "A Yes Is Kept",
            check_args: "--profile limits",
        }
        NoWaitDie = "no-wait-die" {
            about: "a transaction that finds a lock taken always waits for it, whatever its age",
            source: "own: without the wait-die rule of Rosenkrantz, Stearns & Lewis 1978",
            property: "Deadlock Freedom",
            check_args: "--profile skew",
        }
        OnlyTheCoordinatorIsAsked = "only-the-coordinator-is-asked" {
            about: "a participant in doubt does not ask the other participants, so it stays blocked even if one of them knows the decision",
            source: "own: cooperative termination (BHG §7.4) also asks the other participants",
            property: "In Doubt Means Blocked",
            check_args: "--profile halts",
        }
        PrepareTrustsAnyExecution = "prepare-trusts-any-execution" {
            about: "a participant votes yes although it has lost its locks, and taken them again, since the coordinator counted its execution",
            source: "own: two-phase locking must also hold across a restart",
            property: "Locks Are Held Throughout",
            check_args: "--profile copies",
        }
        PreparedDroppedOnRestart = "prepared-dropped-on-restart" {
            about: "prepared transactions do not survive a restart",
            source: "MySQL bug 75204, of an orderly shutdown",
            property: "AC1",
            check_args: "--profile alone --property AC1",
            run_args: "\
                --time 12s --keys 12 --faults crash-at --fault-interval 1200ms --fault-lasts 500ms \
                --crash-after send:voted --crash-within 3 --targets one",
        }
        PresumedCommit = "presumed-commit" {
            about: "a coordinator that does not know a transaction reports it as committed, although it wrote no record when the transaction began",
            source: "own: presumed commit (MLO §4) without its collecting record",
            property: "Fail Means Never",
            check_args: "--profile crash --property 'Fail Means Never'",
        }
        ReadLocksLetGoAtExecution = "read-locks-let-go-at-execution" {
            about: "shared locks are released before the transaction has all its locks, so two transactions can each miss the write of the other",
            source: "own: breaks the two phases of locking (BHG §3), which allows the write skew of Berenson et al. 1995",
            property: "Serializability",
            check_args: "--profile reads",
            run_args: "--time 8s --keys 12 --workload write-skew --faults none",
        }
        ReadOnlyVoteCountedAsNo = "read-only-vote-counted-as-no" {
            about: "the coordinator counts the vote of a read-only participant as a no",
            source: "own: AC4 requires a commit if all votes are yes and nothing fails",
            property: "AC4",
            check_args: "--profile skew",
        }
        ReadersAreAsked = "readers-are-asked" {
            about: "a participant in doubt also asks read-only participants, which have forgotten the transaction and report it as aborted",
            source: "own: combines the read-only optimization of MLO §3 with cooperative termination",
            property: "AC1",
            check_args: "--profile crash --property AC1",
        }
        RecoveryAbortsUndecidedInFlight = "recovery-aborts-undecided-in-flight" {
            about: "a coordinator that is still collecting the votes of a transaction reports it as aborted if a node asks",
            source: "citusdata/citus#1030; citusdata/citus#2095",
            property: "AC1",
            check_args: "--profile alone --property AC1",
        }
        "recovery-of-foreign-transactions" {
            about: "a node that has taken over the name of another one aborts transactions that the other has committed; not shown: here, a disk always belongs to the same name",
            source: "citusdata/citus#8855",
            property: "AC1",
        }
        "retry-after-implicit-commit" {
            about: "a coordinator asks participants to prepare again, although other nodes may have resolved the transaction as committed; not shown: here, nothing is sent again before the decision",
            source: "cockroachdb/cockroach#46596",
            property: "AC1",
        }
        "rollback-mark-overwritten" {
            about: "the mark that tells a late request to prepare from a current one is shared with other transactions; not shown: here, each execution has its own name instead",
            source: "tikv/tikv#7364; tikv/tikv#16620; tikv/tikv#8439",
            property: "AC1",
        }
        "rollback-overtakes-prepare" {
            about: "a rollback finds no record of a transaction that is prepared only in memory, and the record is written afterwards; not shown: here, records are written in order, and a node that finds a prepared transaction asks for its outcome",
            source: "vitessio/vitess#20647",
            property: "AC1",
        }
        "termination-by-timeout-3pc" {
            about: "after a timeout, participants that have pre-committed commit, and the others abort; not shown: there is no third phase here",
            source: "Skeen 1981; Keidar & Dolev 1998",
            property: "AC1",
        }
        TransactionNamesReused = "transaction-names-reused" {
            about: "a restarted coordinator reuses the names of old transactions, so late messages about them are applied to new ones",
            source: "own: in MLO §2, transaction names are never reused",
            property: "Serializability",
            check_args: "--profile crash --property Serializability",
        }
        UncertainParticipantDecides = "uncertain-participant-decides" {
            about: "a participant that has voted yes aborts by itself if no decision arrives",
            source: "JBoss Transactions Guide 17.8 (heuristic outcomes); XA specification",
            property: "AC1",
            check_args: "--profile halts --property AC1",
            run_args: "\
                --time 15s --keys 12 --faults pause --fault-interval 1500ms --fault-lasts 900ms \
                --targets one,minority --rate 1000 --disk-delay 5ms --concurrency 20",
        }
        UnknownMeansAbortAfterForgetting = "unknown-means-abort-after-forgetting" {
            about: "a participant forgets a commit once it has applied it, and later tells others that the transaction was aborted",
            source: "own: cooperative termination (BHG §7.4) requires participants that remember decisions",
            property: "AC1",
            check_args: "--profile halts",
        }
        VoteYesBeforePreparedDurable = "vote-yes-before-prepared-durable" {
            about: "a participant votes yes before the prepared transaction is durable",
            source: "MartinKalema/horizontal-scaling-convex#101",
            property: "AC1",
            hosts: STAGED_AND_RUN,
            check_args: "--profile alone --property AC1",
            run_args: "\
                --time 8s --keys 12 --faults crash-at --fault-interval 1200ms --fault-lasts 500ms \
                --crash-after persist-asked:prepared --crash-within 3 --targets one \
                --disk-delay 10ms",
        }
    ];
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_catalogue_matches_the_seeded_bugs() {
        tribunal_machine::bugs::check_catalogue(BUGS, Wrong::named);
        assert_eq!(Wrong::named("no-such-bug"), None);
    }
}
