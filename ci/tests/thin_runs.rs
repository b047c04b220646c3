//! Tests that runs read everything at the end, and go on until they have tested something. The
//! rules of their verdicts have their tests in `tribunal-judge`.

use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::support::{TestFolder, is_invalid, json, json_until};

/// A manifest whose nodes do nothing: the driver has the data.
const MANIFEST: &str = r#"
version = 1
name = "thin"
operations = ["read", "write", "send", "poll", "txn"]

[node]
command = ["sh", "-c", "echo up; exec sleep 600"]
ports = [7000]
ready = { log = "^up" }
version = ["sh", "-c", "echo thin 1.2"]

[fault.nap]
install = ["sh", "{here}/nap.sh", "install", "{node}"]
heal = ["sh", "{here}/nap.sh", "heal", "{node}"]

[client]
command = ["python3", "{here}/driver.py", "{set:flaw}"]

[settings]
flaw = "none"
"#;

/// The commands of the fault `nap`. Both wait until an operation has run into the nap. So a single
/// client's operation that is open at the beginning or the end of the fault has been affected too.
const NAP: &str = r#"
cd "$(dirname "$0")"
if [ "$1" = install ]; then
    echo >>naps
    wc -l <naps >next
    mv next nap
fi
rm -f seen
tries=0
until [ -e seen ] || [ $((tries += 1)) -gt 300 ]; do sleep 0.01; done
[ "$1" = install ] || { rm -f nap; touch healed; }
"#;

const ONE_CLIENT: &str = "--concurrency 1 --patience 4s";

struct ThinSystem(TestFolder);

impl ThinSystem {
    fn new() -> ThinSystem {
        let folder = TestFolder::new();
        for (name, text) in [
            ("system.toml", MANIFEST),
            ("nap.sh", NAP),
            ("driver.py", include_str!("thin_runs.py")),
        ] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        ThinSystem(folder)
    }

    fn path(&self) -> &str {
        self.0.path().to_str().unwrap()
    }

    fn arguments<'a>(&'a self, flags: &'a str) -> Vec<&'a str> {
        let usual = ["run", self.path(), "--seed", "1", "--out", self.path()];
        usual.into_iter().chain(flags.split(' ')).collect()
    }

    fn run(&self, flags: &str) -> (i32, Value, String) {
        json(&self.arguments(flags))
    }

    /// Writes a schedule, and returns the flag for it.
    fn schedule(&self, faults: &str) -> String {
        let file = self.0.path().join("faults.json");
        fs::write(&file, format!(r#"{{"faults": [{faults}]}}"#)).unwrap();
        format!("--schedule {}", file.display())
    }
}

fn assert_contains(value: &Value, expected: &str) {
    assert!(value.to_string().contains(expected), "{value}");
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_refused_cas_must_have_found_another_value_unless_the_manifest_says_otherwise() {
        let system = ThinSystem::new();
        let with_cas = MANIFEST.replace(r#""write", "#, r#""write", "cas", "#);
        for (key, flaw, is_violation) in [
            ("", "refuses", true),
            ("", "none", false),
            ("failed-cas = 'fail'", "refuses", false),
        ] {
            let manifest = system.0.path().join("system.toml");
            fs::write(manifest, format!("{key}{with_cas}")).unwrap();

            let flags = format!("--time 0.5s --faults none --nodes 1 --set flaw={flaw}");
            let (code, report, stderr) = system.run(&flags);
            assert!(code < 3, "{stderr}");
            assert_eq!(is_invalid(&report), is_violation, "{key} {flaw}: {report}");
            let names_key = report["notes"].to_string().contains("failed-cas");
            assert_eq!(names_key, is_violation, "{report}");
        }
    }
}

mod sweeps {
    use std::os::unix::process::CommandExt;
    use std::process::Stdio;
    use std::thread;
    use std::time::Duration;

    use nix::sys::signal::{Signal, killpg};
    use nix::unistd::Pid;

    use super::*;
    use crate::support::{command, done, object, short_deadline, slots};

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_soak_counts_the_outage_of_a_run_that_it_cuts_short() {
        let system = ThinSystem::new();
        let mut words = system.arguments("--time 1h --faults none --set flaw=down --swarm=false");
        words[0] = "soak";
        let has_run = |summary: &Value| summary["verdicts"]["unknown"] == 1;
        let (code, summary, stderr) = json_until(&words, ("--for", 16), has_run);

        assert_eq!(code, 2, "{stderr}");
        assert_contains(&summary["reason"], "no fault explains");
    }

    /// A node responds to no read until the deadline, and the harness is stopped for a part of that
    /// time.
    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_deadline_that_is_missed_for_lack_of_time_is_unknown() {
        let system = ThinSystem::new();
        let deadline = short_deadline(&system.0, "6s");
        // With the virtual network, the harness would start again in a process group of its own.
        let flags = &format!(
            "--time 2s --faults none --set flaw=hangs --net proxy --format json {deadline}"
        );
        let mut run = command(&system.arguments(flags));
        let run = run.process_group(0).stdout(Stdio::piped());
        let mut run = run.stderr(Stdio::null()).spawn().unwrap();

        // Simulate a host that gives the harness two thirds of the time.
        let harness = Pid::from_raw(run.id() as i32);
        while run.try_wait().unwrap().is_none() {
            for (signal, millis) in [(Signal::SIGSTOP, 500), (Signal::SIGCONT, 1000)] {
                killpg(harness, signal).unwrap();
                thread::sleep(Duration::from_millis(millis));
            }
        }

        let report = object(&done(&run.wait_with_output().unwrap()).stdout);
        assert_eq!(report["verdict"], "unknown", "{report}");
        assert_contains(&report["reason"], "but the harness itself was stalled for");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_node_whose_operations_time_out_does_not_refuse() {
        slots::take_whole_host();
        let system = ThinSystem::new();
        let deadline = short_deadline(&system.0, "6s");
        let (code, report, stderr) = system.run(&format!(
            "--time 2s --faults none --set flaw=hangs {deadline}"
        ));
        assert_eq!(code, 1, "{}: {stderr}", report["reason"]);
        assert_contains(&report["checks"], "n3 served no read for 6");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_node_whose_operations_time_out_is_not_healed() {
        let system = ThinSystem::new();
        let manifest = format!("{MANIFEST}[limits]\nrestart = \"1s\"\n");
        fs::write(system.0.path().join("system.toml"), manifest).unwrap();
        let schedule = system.schedule(r#"{"at":"2s","for":"1s","fault":"nap","targets":["n3"]}"#);

        let deadline = short_deadline(&system.0, "3s");
        let (code, report, stderr) =
            system.run(&format!("--time 4s {schedule} --set flaw=hangs {deadline}"));
        assert_eq!(code, 2, "{}: {stderr}", report["checks"]);
        assert_contains(&report["reason"], "not healed");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_fault_is_added_if_nothing_took_effect_under_the_others() {
        let flags =
            format!("--time 1s --faults nap --targets nap:one {ONE_CLIENT} --set flaw=first-nap");
        let system = ThinSystem::new();
        let (code, report, stderr) = system.run(&flags);

        assert_eq!(code, 0, "{}: {stderr}", report["reason"]);
        assert!(stderr.contains("the load goes on with a nap"), "{stderr}");
        assert_eq!(report["faults"][1]["effective"], true, "{report}");

        // The schedule in the run's folder has the added fault, and can be replayed.
        let run = report["run"].as_str().unwrap();
        let schedule = fs::read_to_string(Path::new(run).join("schedule.json")).unwrap();
        assert_eq!(schedule.matches("nap").count(), 2, "{schedule}");
        let (code, again, stderr) = json(&["replay", run]);
        assert_eq!(code, 0, "{}: {stderr}", again["reason"]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_log_is_read_to_its_end_through_short_polls() {
        let system = ThinSystem::new();
        let flags = "--workload log --faults none --keys 1";

        let (code, report, stderr) = system.run(&format!("{flags} --time 1s"));
        assert_eq!(code, 0, "{}: {stderr}", report["reason"]);
        assert_eq!(report["program"]["version"], "thin 1.2");

        let flags = format!("{flags} --set flaw=hole");
        let (code, report, stderr) =
            json_until(&system.arguments(&flags), ("--time", 1), is_invalid);
        assert_eq!(code, 1, "{}: {stderr}", report["reason"]);
        assert_contains(&report["checks"][0], "is at offset 5");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_schedule_under_which_nothing_takes_effect_is_unknown_and_a_series_keeps_the_note() {
        let system = ThinSystem::new();
        let schedule =
            system.schedule(r#"{"at":"200ms","for":"300ms","fault":"nap","targets":["n1"]}"#);
        let (code, series, stderr) =
            system.run(&format!("--time 1s --test-count 2 {schedule} {ONE_CLIENT}"));

        assert_eq!(code, 2, "{stderr}");
        assert_contains(
            &series["reason"],
            "no operation took effect under any fault",
        );
        assert_eq!(series["runs"][0]["faults"].as_array().unwrap().len(), 1);

        let summary = fs::read_to_string(series["summary"].as_str().unwrap()).unwrap();
        let note =
            "2 times, first with seed 1: no operation took effect while a fault was in place";
        assert!(summary.contains(note), "{summary}");
        assert!(summary.contains(", thin 1.2"), "{summary}");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_scheduled_fault_that_has_to_wait_is_reported() {
        let system = ThinSystem::new();
        let pause = r#"{"at":"0s","for":"3s","fault":"pause","targets":["n1"]}"#;
        let kill =
            r#"{"at":"300ms","after":{"ok":1},"for":"100ms","fault":"kill","targets":["n1"]}"#;
        let schedule = system.schedule(&format!("{pause}, {kill}"));

        let (_, report, _) = system.run(&format!("--time 4s {schedule}"));
        assert_contains(&report["notes"], "fault 1 (kill) was ");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn writes_that_no_final_read_returns_make_a_run_unknown() {
        let flags = "--workload list-append --level read-committed --txn-keys 1 --faults none";
        let (code, report, stderr) =
            ThinSystem::new().run(&format!("{flags} --time 1s --set flaw=forgets"));

        assert_eq!(code, 2, "{stderr}");
        assert_eq!(report["checks"][0]["verdict"], "valid");
        assert_contains(&report["reason"], "no final read returned");
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_load_goes_on_if_the_cluster_was_down_for_most_of_it() {
        let system = ThinSystem::new();
        let schedule = system.schedule(r#"{"at":"0s","for":"2s","fault":"nap","targets":"all"}"#);
        let (code, report, stderr) = system.run(&format!("--time 2s {schedule} --set flaw=dozes"));

        assert_eq!(code, 0, "{}: {stderr}", report["reason"]);
        assert_eq!(report["phases"][1]["phase"], "load");
        assert!(
            report["phases"][1]["seconds"].as_f64() > Some(2.3),
            "{report}"
        );
    }
}
