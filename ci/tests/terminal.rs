//! Tests the first things that a new user reads: reports and help on one screen, and errors for
//! slips.

use std::fs;
use std::process::Command;

use crate::support::{Done, TestFolder, command, done};

/// A script that runs its arguments with a terminal as standard output, and prints what that
/// terminal gets.
const ON_TERMINAL: &str = r#"
import os, subprocess, sys
ours, theirs = os.openpty()
child = subprocess.Popen(["tribunal"] + sys.argv[2:], executable=sys.argv[1], stdout=theirs)
os.close(theirs)
try:
    while shown := os.read(ours, 4096):
        sys.stdout.buffer.write(shown.replace(b"\r", b""))
except OSError:
    pass  # Linux reports the end of a terminal as an error.
sys.exit(child.wait())
"#;

/// An empty folder to type commands in.
struct Workplace(TestFolder);

impl Workplace {
    fn new() -> Workplace {
        Workplace(TestFolder::new())
    }

    /// Creates a workplace with the example of `adapter new` in the folder `mine`.
    fn with_system() -> Workplace {
        let place = Workplace::new();
        assert_eq!(place.run("adapter new mine").code, 0);
        place
    }

    fn run(&self, line: &str) -> Done {
        let words: Vec<&str> = line.split(' ').collect();
        done(&command(&words).current_dir(&self.0).output().unwrap())
    }

    fn run_on_terminal(&self, line: &str) -> Done {
        crate::support::slots::take_slot();
        let mut python = Command::new("python3");
        python.args(["-c", ON_TERMINAL, env!("CARGO_BIN_EXE_tribunal")]);
        python.args(line.split(' ')).env("NO_COLOR", "1");
        done(&python.current_dir(&self.0).output().unwrap())
    }

    fn edit(&self, file: &str, from: &str, to: &str) {
        let file = self.0.path().join(file);
        let text = fs::read_to_string(&file).unwrap();
        assert!(text.contains(from), "{text}");
        fs::write(file, text.replacen(from, to, 1)).unwrap();
    }

    #[track_caller]
    fn assert_refused(&self, line: &str, parts: &[&str]) {
        let refused = self.run(line);
        assert_eq!(refused.code, 254, "{line}: {}", refused.stdout);
        assert_contains(&refused.stderr, parts);
    }
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}

#[track_caller]
fn assert_one_screen(text: &str) {
    assert!(text.lines().count() <= 24, "{text}");
    assert_narrow(text);
}

#[track_caller]
fn assert_narrow(text: &str) {
    let is_narrow = text.lines().all(|line| line.chars().count() <= 80);
    assert!(is_narrow, "{text}");
}

#[track_caller]
fn assert_valid_on_one_screen(run: &Done) {
    assert_eq!(run.code, 0, "{}{}", run.stderr, run.stdout);

    // No warning is left out, and a busy host causes more warnings than fit. `tribunal-judge` tests
    // the whole screen of a run with the usual warnings.
    let lines: Vec<&str> = run.stdout.lines().collect();
    let from_summary = lines.iter().skip_while(|it| !it.starts_with("tested:"));
    let warnings = from_summary
        .skip(1)
        .take_while(|it| !it.starts_with("verdict:"))
        .count();
    let room_for_warnings = 3;
    assert!(
        lines.len() - warnings + room_for_warnings <= 24,
        "{}",
        run.stdout
    );
    assert_narrow(&run.stdout);
    assert_narrow(&run.stderr);

    let parts = [
        "ok/s ",
        "\nlinearizability  valid  ",
        "\ntested:  ",
        "\nverdict: valid\nreport:  tribunal-runs/",
    ];
    assert_contains(&run.stdout, &parts);
}

#[test]
fn help_is_grouped_and_the_short_one_of_run_fits_on_a_screen() {
    let place = Workplace::new();
    let parts = [
        "\n  tribunal adapter new ",
        "\nTest your system:\n  adapter ",
        "\nCheck a protocol:\n",
        "\nCheck a history:\n  verify       Check ",
        "\nRun it in CI:\n",
    ];
    assert_contains(&place.run("--help").stdout, &parts);
    assert_one_screen(&place.run("check -h").stdout);

    assert_one_screen(&place.run("run -h").stdout);
    assert_one_screen(&place.run("soak -h").stdout);
    assert_one_screen(&place.run("run raft -h").stdout);
    assert_contains(&place.run("run --help").stdout, &["--fault-interval"]);
}

#[test]
fn a_system_without_a_model_cannot_be_explored() {
    let place = Workplace::with_system();
    for system in ["mine", "mine/system.toml", "etcd"] {
        let remedy = format!("tribunal run {system}");
        place.assert_refused(&format!("explore {system}"), &["without a model", &remedy]);
    }
}

#[test]
fn a_server_is_not_read_as_its_description() {
    let place = Workplace::with_system();
    let parts = ["mine/server.py: expected a system.toml", "mine/system.toml"];
    place.assert_refused("run mine/server.py", &parts);

    fs::write(place.0.path().join("server.py"), "port = 7000\n").unwrap();
    let parts = ["server.py: expected a system.toml", "tribunal adapter new"];
    place.assert_refused("run server.py", &parts);
    place.assert_refused("run ./server.py", &parts);
}

#[test]
fn duration_leads_to_the_flag_that_limits_the_command() {
    let place = Workplace::new();
    place.assert_refused("run raft --duration 5s", &["'--duration'", "'--time'"]);
    place.assert_refused("soak raft --duration=5h", &["'--for'"]);
    place.assert_refused("check raft --duration 5m", &["'--for'"]);
}

#[test]
fn a_misspelt_setting_is_blamed_on_the_flag() {
    let place = Workplace::with_system();
    let settings = "[settings]\nfsync = \"yes\"\n[client]";
    place.edit("mine/system.toml", "[client]", settings);

    let error = "error: --set: mine/system.toml has no setting `fsinc`; did you mean `fsync`?";
    place.assert_refused("run mine --set fsinc=no", &[error]);
    let error = "error: --set: redis has no setting `colour`; known: appendfsync";
    place.assert_refused("run redis --set colour=red", &[error]);
}

#[test]
fn a_misspelt_run_is_answered_with_the_nearest() {
    let place = Workplace::new();
    fs::create_dir_all(place.0.path().join("tribunal-runs/latest")).unwrap();

    let parts = [
        "tribunal-runs/lastest: ",
        "did you mean `tribunal-runs/latest`?",
    ];
    for name in ["replay", "shrink", "report", "verify"] {
        place.assert_refused(&format!("{name} tribunal-runs/lastest"), &parts);
    }
    place.assert_refused("replay tribunal-run/latest", &parts[1..]);
    place.assert_refused("replay last", &["the latest run is `tribunal-runs/latest`"]);
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_first_run_of_the_manual_ends_with_one_screen() {
        assert_valid_on_one_screen(&Workplace::new().run_on_terminal("run raft --seed 1"));
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_perform_that_returns_no_pair_is_named_with_its_line() {
        let place = Workplace::with_system();
        place.edit("mine/driver.py", "return \"ok\", answer", "return answer");

        let parts = [
            "mine/driver.py\", line ",
            "perform returned None for read; return a pair: (\"ok\", value)",
        ];
        place.assert_refused("run mine", &parts);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn a_system_of_ones_own_gets_one_screen_and_its_tables_on_request() {
        let place = Workplace::with_system();
        assert_valid_on_one_screen(&place.run_on_terminal("run mine --time 1s --faults none"));

        let full = place.run("-v replay tribunal-runs/latest").stdout;
        assert_contains(&full, &["p99 ms", " phase ", "\nprogram: ", "\nrun:     "]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn an_invalid_run_shows_its_evidence_and_how_to_shrink_it() {
        let bug = "run raft --bug local-read-at-follower";
        let run = Workplace::new().run(&format!(
            "{bug} --time 60s --faults none --seed 7 --stop-on-invalid"
        ));

        assert_eq!(run.code, 1, "{}", run.stderr);
        let parts = [
            "\nlinearizability: invalid\n",
            " s  process ",
            "\nverdict: invalid: ",
            "\nnext:    tribunal shrink tribunal-runs/raft-0001-seed7\n",
        ];
        assert_contains(&run.stdout, &parts);
        assert!(!run.stdout.contains("p99 ms"), "{}", run.stdout);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn only_a_cluster_gets_the_note_that_its_replicas_were_not_compared() {
        let place = Workplace::with_system();
        for (nodes, is_told) in [(1, false), (3, true)] {
            let run =
                place.run_on_terminal(&format!("run mine --time 1s --faults none --nodes {nodes}"));
            assert_eq!(run.code, 0, "{}{}", run.stderr, run.stdout);
            let note = "replicas were not compared";
            assert_eq!(run.stdout.contains(note), is_told, "{}", run.stdout);
        }
    }
}
