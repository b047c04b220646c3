//! Tests of nodes that log without end.

use std::fs;

use super::Scripted;

const LIMIT: u64 = 50 << 20;

/// Prints about this number of megabytes.
fn flood(megabytes: u32) -> String {
    let line = "DEBUG sent a heartbeat ".repeat(40);
    format!("yes '{line}' | head -n {}", megabytes * 1000)
}

fn log_size(system: &Scripted) -> u64 {
    let log = system.path("runs/latest/nodes/1/log");
    fs::metadata(log).unwrap().len()
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_violation_in_the_middle_of_a_long_log_is_found() {
        for (line, cause) in [
            ("ASSERTION FAILED", "n1 logged"),
            ("thread 'x' panicked at a.rs:1:1:", "n1 panicked"),
        ] {
            let script = format!("{}; echo \"{line}\"; {}", flood(12), flood(44));
            let system = Scripted::new(&script, "log-never = ['ASSERTION FAILED']");
            let (code, report) = system.run(&[], &["-n", "1", "--", "true"]);

            assert_eq!(code, 1, "{report}");
            assert!(report["checks"].to_string().contains(cause), "{report}");
            assert!(report["notes"].to_string().contains("were cut"), "{report}");
            assert!(log_size(&system) < LIMIT);
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_log_that_outruns_the_search_ends_the_run_as_unknown() {
        // This pattern has no fixed text, so each line takes its time.
        let script = format!("echo up; {}; exec sleep 1000", flood(400));
        let system = Scripted::new(&script, r"log-never = ['\d\W\d']");
        let (code, report) = system.run(&[], &["-n", "1", "--", "true"]);

        assert_eq!(code, 2, "{report}");
        assert!(report.to_string().contains("grew faster"), "{report}");
        assert!(log_size(&system) < LIMIT);
    }
}
