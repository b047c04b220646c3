//! Tests `simulate` on processes, and `replay` and `shrink` on the runs that it leaves.

use std::fs;

use crate::support::{self, TestFolder};

const RAFT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/suites/textbook/small-raft");

#[test]
fn flags_and_keys_that_episodes_cannot_honour_are_refused() {
    let folder = TestFolder::new();
    let campaign = folder.path().join("campaign.toml");
    let keys = format!("version = 2\nsystem = {RAFT:?}\nepisodes = \"1..3\"\n");
    fs::write(&campaign, keys).unwrap();
    let campaign = campaign.to_str().unwrap();

    for (arguments, says) in [
        (["simulate", RAFT, "--faults", "damage"], "`run` has that"),
        (["simulate", RAFT, "--shorten", "1s"], "`shrink` shortens"),
        (["run", campaign, "--time", "5s"], "cannot have `time`"),
        (["run", campaign, "--seed-count", "2"], "simulate FILE"),
    ] {
        let done = support::tribunal(&arguments);
        assert_eq!(done.code, 254, "{arguments:?}");
        assert!(done.stderr.contains(says), "{}", done.stderr);
    }
}

#[cfg(target_arch = "x86_64")]
mod needs_switch {
    use std::path::{Path, PathBuf};
    use std::time::Duration;

    use serde_json::Value;

    use super::*;
    use crate::support::{Killed, node_processes, until};

    const SERVER: &str = include_str!("virtual_time.py");

    fn simulate(folder: &TestFolder, system: &str, flags: &str) -> (i32, Value, String) {
        let out = folder.path().join("runs");
        let mut arguments = vec!["simulate", system, "--out", out.to_str().unwrap()];
        arguments.extend(flags.split_whitespace());
        support::json(&arguments)
    }

    /// Writes a campaign of a few episodes, for a register whose nodes talk in datagrams.
    fn campaign_with(folder: &TestFolder, quirk: &str) -> String {
        let manifest = format!(
            r#"version = 1
            name = "datagrams"
            nodes = 3
            operations = ["read", "write"]
            node.command = ["python3", "{{here}}/system.py", "{quirk}", "{{address}}", "{{n1}}"]
            node.ports = [7000]
            client.command = ["python3", "{{here}}/system.py"]"#
        );
        let campaign = "version = 2\nsystem = \".\"\nfaults = \"partition\"\nepisodes = \"1..12\"";
        for (name, text) in [
            ("system.toml", manifest.as_str()),
            ("system.py", SERVER),
            ("campaign.toml", campaign),
        ] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        folder.path().join("campaign.toml").display().to_string()
    }

    fn read(run: &Value, file: &str) -> String {
        fs::read_to_string(Path::new(run.as_str().unwrap()).join(file)).unwrap()
    }

    #[test]
    #[ignore = "needs user namespaces and ptrace"]
    fn a_deposed_leader_is_found_drawn_replayed_and_shrunk() {
        let folder = TestFolder::new();
        let flags = "--set BUG=deposed-leader-read --faults partition --seeds 1..5 --threads 1";
        let (code, found, errors) = simulate(&folder, RAFT, flags);
        assert_eq!(code, 1, "{errors}");
        assert!(read(&found["run"], "report.html").contains(r#""event":"message""#));

        let latest = folder.path().join("runs/latest");
        let run = latest.to_str().unwrap();
        let (code, again, _) = support::json(&["replay", run]);
        assert_eq!(code, 1);
        assert_eq!(again["replayed"]["same_histories"], 1, "{again}");

        let (code, shrunk, _) = support::json(&["shrink", run, "--tries", "2"]);
        assert_eq!(code, 1);
        let steps = |when: &str| shrunk["shrunk"][when]["steps"].as_u64().unwrap();
        assert!(steps("after") < steps("before"), "{shrunk}");
        assert_eq!(shrunk["shrunk"]["fails"], 2);
    }

    #[test]
    #[ignore = "needs user namespaces and ptrace"]
    fn a_late_datagram_shows_a_write_that_was_said_to_have_failed() {
        let folder = TestFolder::new();
        let campaign = campaign_with(&folder, "timeout-is-failure");
        let (code, _, errors) = simulate(&folder, &campaign, "--seeds 1..5");
        assert_eq!(code, 1, "{errors}");
    }

    #[test]
    #[ignore = "needs user namespaces and ptrace"]
    fn a_correct_system_with_a_thread_that_spins_is_valid_and_leaves_no_folder() {
        let folder = TestFolder::new();
        let campaign = campaign_with(&folder, "spins");
        let (code, report, errors) = simulate(&folder, &campaign, "--seed 1");
        assert_eq!(code, 0, "{errors}");
        assert_eq!(report["episodes"], 12);
        assert!(report["messages"].as_u64() > Some(0));

        let left = fs::read_dir(folder.path().join("runs")).unwrap();
        let left = Vec::from_iter(left.map(|it| it.unwrap().path()).filter(|it| it.is_dir()));
        assert_eq!(left, [] as [PathBuf; 0]);
    }

    #[test]
    #[ignore = "needs user namespaces and ptrace"]
    fn each_start_of_python_has_its_own_luck_and_time_with_or_without_a_template() {
        for has_template in [true, false] {
            let folder = TestFolder::new();
            let campaign = campaign_with(&folder, "notes-starts");
            if !has_template {
                // This hides a standard module.
                fs::write(folder.path().join("wave.py"), "").unwrap();
            }
            simulate(&folder, &campaign, "--seed 1 --faults kill");

            let starts = fs::read_to_string(folder.path().join("starts")).unwrap();
            let starts = starts
                .lines()
                .map(|line| serde_json::from_str(line).unwrap());
            let starts: Vec<(String, f64, f64, bool, bool)> = starts.collect();
            assert!(starts.len() > 3, "{starts:?}");
            for (index, (_, luck, time, leads_group, is_copy)) in starts.iter().enumerate() {
                assert!(*leads_group);
                assert_eq!(*is_copy, has_template);
                let is_new = |it: &(_, f64, f64, _, _)| it.1 != *luck && it.2 != *time;
                assert!(starts[..index].iter().all(is_new), "{starts:?}");
            }
        }
    }

    #[test]
    #[ignore = "needs user namespaces and ptrace"]
    fn a_program_with_io_uring_is_refused_with_that_name() {
        let folder = TestFolder::new();
        let campaign = campaign_with(&folder, "io-uring");
        let (code, _, errors) = simulate(&folder, &campaign, "--seed 1");
        assert_eq!(code, 254, "{errors}");
        assert!(errors.contains("uses io_uring"), "{errors}");
        assert!(errors.contains("tribunal run "), "{errors}");
    }

    #[test]
    #[ignore = "needs user namespaces and ptrace"]
    fn no_node_outlives_a_simulation_that_is_killed() {
        let folder = TestFolder::new();
        let out = folder.path().to_str().unwrap();
        let campaign = format!("{out}/raft.toml");
        fs::write(&campaign, "system = \"raft\"").unwrap();
        let simulation = Killed(support::start(&["simulate", &campaign, "--out", out]));
        let limit = Duration::from_secs(120);
        assert!(until(limit, || node_processes(folder.path()).len() >= 3));

        drop(simulation);
        assert!(until(limit, || node_processes(folder.path()).is_empty()));
    }
}
