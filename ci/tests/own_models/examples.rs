//! Tests the models of real systems in `docs/examples`.

mod needs_servers {
    use serde_json::Value;

    use crate::support::{TestFolder, json};

    /// Runs an example while its nodes are killed.
    fn run(example: &str, flags: &[&str]) -> (i32, Value, String) {
        let system = format!("{}/../docs/examples/{example}", env!("CARGO_MANIFEST_DIR"));
        let out = TestFolder::new();
        let out = out.path().to_str().unwrap();

        let usual = ["run", &system, "--seed", "1", "--out", out];
        let faults = ["--faults", "kill", "--fault-interval", "2s", "--time", "5s"];
        json(&[&usual[..], &faults, flags].concat())
    }

    #[test]
    #[ignore = "needs etcd, and what `tribunal doctor` calls switch: run by .ci/run all"]
    fn etcd_keeps_its_revisions() {
        let (code, report, stderr) = run("etcd-revisions", &[]);
        assert_eq!(code, 0, "{report} {stderr}");
    }

    #[test]
    #[ignore = "needs Redis, and what `tribunal doctor` calls switch: run by .ci/run all"]
    fn redis_keeps_its_queue_only_with_an_append_only_file() {
        let (code, report, stderr) = run("redis-stream-queue", &[]);
        assert_eq!(code, 0, "{report} {stderr}");

        let (code, report, stderr) = run("redis-stream-queue", &["--set", "appendonly=no"]);
        assert_eq!(code, 1, "{report} {stderr}");
        assert!(report.to_string().contains("but the model"), "{report}");
    }
}
