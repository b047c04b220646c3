//! Tests that a server has the same life cycle, however its manifest describes it and whichever
//! command runs it.

mod needs_switch {
    use std::fs;
    use std::io::{ErrorKind, Read, Write};
    use std::net::TcpStream;
    use std::time::Duration;

    use serde_json::Value;

    use crate::support::{TestFolder, object, run_in, short_deadline, until};
    use crate::up::UpSystem;

    const SPELLINGS: [&str; 2] = ["node", "service.store"];

    const RUN: &str = "run system.toml --schedule schedule.json --time 3s --pressure 0s --seed 1";
    const CRASHES: &str =
        "crashes system.toml --writes 2 --seed 1 --one-round --workload-only --jobs 1";

    fn folder_with(manifest: &str) -> TestFolder {
        let folder = TestFolder::new();
        let fault = r#"{"at":"1s","for":"0s","fault":"power-loss","sync":0,"targets":"all"}"#;
        for (name, text) in [
            (
                "system.toml",
                &*format!("version = 1\nname = 'store'\n{manifest}"),
            ),
            ("server.py", include_str!("lifecycle/server.py")),
            ("driver.py", include_str!("lifecycle/driver.py")),
            ("schedule.json", &format!(r#"{{"faults":[{fault}]}}"#)),
        ] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        folder
    }

    fn store(table: &str, flaw: &str) -> TestFolder {
        folder_with(&format!(
            "operations = ['read', 'write']
            [client]
            command = ['python3', '{{here}}/driver.py']
            [{table}]
            command = ['python3', '{{here}}/server.py', '{{address}}', '{{data}}', '{flaw}']
            ports = [7000]
            restarts = 'on-failure'"
        ))
    }

    fn edit_manifest(folder: &TestFolder, from: &str, to: &str) {
        let manifest = folder.path().join("system.toml");
        let text = fs::read_to_string(&manifest).unwrap();
        assert!(text.contains(from), "{text}");
        fs::write(manifest, text.replace(from, to)).unwrap();
    }

    /// Cuts the power of all nodes under load, and returns the exit code and the report of `up`.
    fn up_and_down(folder: TestFolder, nodes: u8) -> (i32, Value) {
        let system = UpSystem::start_in(
            folder,
            &format!("system.toml --workload register --nodes {nodes}"),
        );
        let successes = || {
            let history = fs::read_to_string(system.run().join("history.jsonl")).unwrap();
            history.matches(r#""ok""#).count()
        };
        assert!(until(Duration::from_secs(60), || successes() > 200));

        system.ask("fault power-loss all --for 0s");
        system.ask("down")
    }

    /// Asserts the exit codes of `run`, `up`, `crashes` and `adapter check`, for a store with this
    /// flaw.
    fn assert_codes(flaw: &str, nodes: u8, expected: [i32; 4]) -> Vec<[(i32, Value); 4]> {
        let all_ends = SPELLINGS.map(|table| {
            let folder = store(table, flaw);
            let deadline = short_deadline(&folder, "10s");
            let ends = [
                run_in(&folder, &format!("{RUN} --nodes {nodes} {deadline}")),
                up_and_down(store(table, flaw), nodes),
                run_in(&folder, &format!("{CRASHES} --nodes {nodes}")),
                run_in(&folder, "adapter check system.toml --nodes 1"),
            ];
            for ((code, report), expected) in ends.iter().zip(expected) {
                assert_eq!(*code, expected, "[{table}]: {report}");
            }
            ends
        });
        all_ends.into()
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn nodes_that_exit_once_after_a_crash_are_valid_everywhere() {
        assert_codes("none", 4, [0; 4]);
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_sync_of_the_wrong_file_is_found_wherever_the_power_fails() {
        assert_codes("syncs-wrong-file", 1, [1, 1, 1, 0]);
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_node_that_never_comes_back_has_one_reason_everywhere() {
        for ends in assert_codes("stays-locked", 1, [1, 1, 1, 254]) {
            for (_, report) in &ends[..3] {
                assert_says(report, r#""kind":"a node exited with code 1""#);
            }
        }
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn more_time_for_a_restart_is_advised_only_if_the_node_makes_progress() {
        for (flaw, advice) in [
            (
                "recovers-forever",
                "(`restart` under [limits] gives it more time)",
            ),
            (
                "hangs-in-recovery",
                "(`limits.restart`), and shows no progress",
            ),
        ] {
            let folder = store("node", flaw);
            edit_manifest(&folder, "[client]", "limits.restart = '10s'\n[client]");

            let (code, report) = run_in(&folder, "adapter check system.toml --nodes 1");
            assert_eq!(code, 254, "{report}");
            assert_says(&report, advice);
        }
    }

    #[track_caller]
    fn assert_says(report: &Value, words: &str) {
        assert!(report.to_string().contains(words), "{report}");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_node_that_needs_io_uring_gets_it_and_its_disk_counts_as_untested() {
        let folder = store("node", "needs-io-uring");
        let (code, report) = run_in(&folder, &format!("{RUN} --nodes 1"));
        assert_eq!(code, 2, "{report}");
        assert_says(
            &report["reason"],
            "the disk of n1 was not tested: it needs io_uring",
        );
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_node_that_needs_io_uring_only_to_recover_is_not_accused() {
        let folder = store("node", "recovers-with-io-uring");
        edit_manifest(&folder, "restarts = 'on-failure'", "");

        let (code, report) = run_in(&folder, &format!("{RUN} --nodes 1"));
        assert_eq!(code, 0, "{report}");
        assert_says(&report["notes"], "n1 was restarted once");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_crash_loop_is_blamed_and_not_the_node_that_waits_for_it() {
        let folder = store("node", "waits-for-n2");
        let (code, report) = run_in(&folder, "run system.toml --nodes 2");
        assert_eq!(code, 254, "{report}");
        assert_says(&report, "n2 has no licence");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_node_at_a_wrong_address_is_reported_with_both_addresses() {
        let (code, report) = run_in(&store("node", "on-localhost"), "run system.toml --nodes 1");
        assert_eq!(code, 254, "{report}");
        assert_says(
            &report,
            "n1 listens on 127.0.0.1:7000, but its address is 10.77.0.1",
        );
    }

    /// The start has a limit of an hour, so it can only end early because its cause is known.
    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_crash_loop_ends_the_start_with_its_last_error() {
        let folder = folder_with(
            "[limits]
            start = '1h'
            [service.idle]
            command = ['sleep', '1000']
            [service.web]
            command = ['sh', '-c', 'sleep 0.5; echo URL is not set; exit 3']
            ports = [7000]
            restarts = 'always'",
        );
        let (code, report) = run_in(&folder, "run system.toml -- true");
        assert_eq!(code, 254, "{report}");
        assert_says(&report, "during the start: it exited with code 3");
        assert_says(&report, "URL is not set");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn jobs_and_services_that_wait_for_each_other_start_side_by_side() {
        let folder = folder_with(
            "[service.first]
            once = true
            command = ['sh', '-c', 'cd $0; touch first; until [ -e web ]; do sleep 0.01; done', '{here}']
            [service.second]
            once = true
            command = ['sh', '-c', 'cd $0; until [ -e first ]; do sleep 0.01; done', '{here}']
            [service.web]
            command = ['sh', '-c', 'cd $0; touch web; exec python3 server.py $1 $2 none', '{here}', '{address}', '{data}']
            depends-on = ['second']
            ports = [7000]",
        );
        let system = UpSystem::start_in(folder, "system.toml");
        assert_eq!(system.send("web", r#"["write", 1, 7]"#), "7");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_kill_closes_a_connection_and_a_power_loss_leaves_it_open_until_it_is_used() {
        const REQUEST: &[u8] = b"[\"write\", 1, 7]\n";
        let system = UpSystem::start_in(store("node", "none"), "system.toml --nodes 1");
        let port = system.ask("port n1").1["port"].as_u64().unwrap() as u16;

        for (fault, is_silent) in [("kill", false), ("power-loss", true)] {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
            stream
                .set_read_timeout(Some(Duration::from_secs(60)))
                .unwrap();
            stream.write_all(REQUEST).unwrap();
            stream.read_exact(&mut [0; 2]).unwrap();
            system.fault(&format!("fault {fault} n1 --for 0s"));

            if is_silent {
                stream.set_nonblocking(true).unwrap();
                assert_eq!(
                    stream.read(&mut [0]).unwrap_err().kind(),
                    ErrorKind::WouldBlock
                );
                stream.set_nonblocking(false).unwrap();
                stream.write_all(REQUEST).unwrap();
            }
            let end = stream.read(&mut [0]).map_err(|error| error.kind());
            assert!(
                matches!(end, Ok(0) | Err(ErrorKind::ConnectionReset)),
                "{fault}: {end:?}"
            );
        }

        // A replay must not wait for a sync either.
        system.ask("down");
        let schedule = fs::read_to_string(system.run().join("schedule.json")).unwrap();
        assert_eq!(object(&schedule.replace('\n', ""))["faults"][1]["sync"], 0);
    }
}
