//! Tests the habits of small Raft stores: fixed ports, flags for the first start, and followers
//! that refuse.

mod needs_switch {
    use std::fs;

    use crate::support::{TestFolder, run_in, tribunal};

    const MANIFEST: &str = r#"
        version = 1
        name = "small"
        operations = ["read", "write"]
        client.command = ["python3", "{here}/store.py"]
        settings = { role = "", start = "--create" }
        limits.start = "8s"

        [node]
        command = [
            "python3", "{here}/store.py", "--me", "{address}:{port}",
            "{split:{set:role} {set:start} {others( ):--peer {address}:{port}}}",
        ]
        on-first-node = { role = "--lead" }
        on-restart = { start = "" }
        ready = { tcp = 7001 }
    "#;

    const FIXED_PORTS: &str = "localhost-ports = [7001, 7002, 7003]";

    fn store(manifest: &str, ports: &str) -> TestFolder {
        let folder = TestFolder::new();
        fs::write(
            folder.path().join("system.toml"),
            [manifest, ports].concat(),
        )
        .unwrap();
        fs::write(
            folder.path().join("store.py"),
            include_str!("raft_stores.py"),
        )
        .unwrap();
        folder
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn on_localhost_a_cut_peer_is_silent_and_a_dead_one_refuses() {
        let folder = store(MANIFEST, FIXED_PORTS);
        let schedule = r#"{"faults": [
            {"at": "1s", "for": "2s", "fault": "partition", "cut": "hold", "links": [["n1", "n2"], ["n2", "n1"]]},
            {"at": "4s", "for": "1s", "fault": "kill", "targets": ["n3"]}
        ]}"#;
        fs::write(folder.path().join("faults.json"), schedule).unwrap();

        let (code, report) = run_in(
            &folder,
            "run system.toml --schedule faults.json --time 6s --pressure 0s",
        );
        assert_eq!(code, 0, "{report}");

        let run = folder.path().join(report["run"].as_str().unwrap());
        let log = fs::read_to_string(run.join("nodes/1/log")).unwrap();
        assert!(log.contains("127.0.0.1:7002 is silent"), "{log}");
        let (_, later) = log.split_once("7003 is up").unwrap();
        assert!(later.contains("127.0.0.1:7003 refuses"), "{log}");
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn a_store_on_localhost_passes_the_check_with_the_line_that_its_error_names() {
        let manifest = MANIFEST.replace("{address}:{port}", "localhost:700{number}");
        let (code, report) = run_in(
            &store(&manifest, "ports = [7001]"),
            "adapter check system.toml",
        );
        assert_eq!(code, 254, "{report}");
        assert!(report.to_string().contains(FIXED_PORTS), "{report}");

        let folder = store(&manifest, FIXED_PORTS);
        let done = tribunal(&["adapter", "check", folder.path().to_str().unwrap()]);
        assert_eq!(done.code, 0, "{}", done.stderr);
        assert!(done.stdout.contains("it was a follower"), "{}", done.stdout);
    }

    #[test]
    #[ignore = "needs what `tribunal doctor` calls switch: run by .ci/run all"]
    fn crashes_starts_all_nodes_if_one_does_not_serve() {
        let command = "crashes system.toml --kill --writes 2 --one-round --workload-only --jobs 1";
        let (code, report) = run_in(&store(MANIFEST, "ports = [7001]"), command);
        assert_eq!((code, report["nodes"].as_u64()), (0, Some(3)), "{report}");
    }
}
