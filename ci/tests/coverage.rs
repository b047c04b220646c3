//! What a plain `check` of the four protocols covers and finds.

mod long_sweeps {
    use crate::support::json;

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn every_two_features_meet() {
        for system in ["raft", "paxos", "zab", "two-phase"] {
            let (code, report, stderr) = json(&["check", system, "--seed-count=0"]);
            assert_eq!(code, 0, "{system}: {stderr}");

            let never_met = &report["generated"]["pairs"]["never_met"];
            assert_eq!(never_met.as_array(), Some(&Vec::new()), "{system}");
        }
    }

    #[test]
    #[ignore = "a long sweep: run by .ci/run all"]
    fn generated_searches_find_the_former_bugs_of_raft() {
        for bug in [
            "learner-ahead-of-voters",
            "refusal-confirms-read-round",
            "restarted-leaver-never-stands",
        ] {
            let (code, report, stderr) = json(&["check", "raft", "--bug", bug, "--seed-count=0"]);
            assert_eq!(code, 1, "{bug}: {stderr}");

            // They begin only if no written search has found a violation.
            assert!(report["generated"].is_object(), "{bug}");
        }
    }
}
