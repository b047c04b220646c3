//! Tests of users' own tests and assertions, and of an operator's actions on a cluster. The nodes
//! are shell scripts, which start at once.

mod assertions;
mod clusters;
mod commands;
mod floods;
mod invariants;
mod large_datagrams;
mod multicast;
mod reboots;
mod templates;

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::Value;

use crate::support::{TestFolder, json};

/// A kill of n1, for a workload of one second.
const KILL: &str = r#"{"at": "400ms", "for": "200ms", "fault": "kill", "targets": ["n1"]}"#;

/// A system whose nodes run a script, and then wait.
struct Scripted(TestFolder);

impl Scripted {
    /// Creates a system. `rest` continues the table `[node]`. The script runs in the node's folder,
    /// where `$starts` is 1 at the first start.
    fn new(script: &str, rest: &str) -> Scripted {
        let system = Scripted(TestFolder::new());
        let count = "echo >>data/starts; starts=$(wc -l <data/starts)";
        system.write(
            "node.sh",
            &format!("{count}\n{script}\necho up; exec sleep 1000"),
        );
        let node =
            "command = [\"sh\", \"{here}/node.sh\"]\nports = [7000]\nready = { log = \"^up$\" }";
        system.write(
            "system.toml",
            &format!("version = 1\nname = \"scripted\"\n[node]\n{node}\n{rest}"),
        );
        system
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().to_owned()
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Runs a workload of one second with these faults. `words` may end with a test after `--`.
    fn run(&self, faults: &[&str], words: &[&str]) -> (i32, Value) {
        self.run_for("1s", faults, words)
    }

    fn run_for(&self, time: &str, faults: &[&str], words: &[&str]) -> (i32, Value) {
        self.command("run", time, faults, words)
    }

    fn command(&self, name: &str, time: &str, faults: &[&str], words: &[&str]) -> (i32, Value) {
        self.write(
            "faults.json",
            &format!("{{\"faults\": [{}]}}", faults.join(",")),
        );
        let (system, out, faults) = (self.path(""), self.path("runs"), self.path("faults.json"));
        let usual = [
            name,
            &system,
            "--format=json",
            "--seed=1",
            "--time",
            time,
            "--out",
            &out,
        ];
        let done =
            crate::support::tribunal(&[&usual, &["--schedule", &faults][..], words].concat());
        (done.code, crate::support::object(&done.stdout))
    }

    fn on_latest(&self, command: &str) -> (i32, Value, String) {
        json(&[command, &self.path("runs/latest")])
    }
}

fn check<'a>(report: &'a Value, checker: &str) -> &'a Value {
    let mut checks = report["checks"].as_array().into_iter().flatten();
    let found = checks.find(|check| check["checker"] == checker);
    found.unwrap_or_else(|| panic!("no {checker} in {report}"))
}

#[track_caller]
fn assert_says(text: &Value, words: &[&str]) {
    for word in words {
        assert!(
            text.as_str().unwrap_or_default().contains(word),
            "no `{word}` in {text}"
        );
    }
}
