//! Plants a secret in each place of a manifest that takes one, runs every command that writes, and
//! looks for it in all files and all output. `compose/needs_docker/safety.rs` has those of Compose.

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use crate::support::{Done, Killed, TestFolder, command, done, until};

/// All planted secrets begin like this.
const PLANTED: &str = "planted";

/// The settings for `MANIFEST`. Two have characters that need quotes and escapes.
const SECRETS: [&str; 4] = [
    "--set=listed=planted'1\"<&",
    "--set=in-url=planted-2",
    "--set=in-variable=planted{node}3",
    "--set=url=pg://me:planted-4@db",
];

/// The node prints all its secrets. With `never=planted`, that line is a violation.
const MANIFEST: &str = r#"
version = 1
name = "kv"
nodes = 1
operations = ["read", "write"]
secrets = ["listed"]
client.command = ["python3", "{here}/driver.py"]

[node]
command = ["sh", "start.sh", "{here}/server.py", "{node}", "{address}", "{peers}", "{data}"]
ports = [7000]
log-never = ["{set:never}"]
files."start.sh" = 'echo "secrets: $(cat key) $DB $OTHER $PGPASSWORD $BY_NAME"; exec python3 "$@"'
files.key = "{set:listed}"

[node.environment]
DB = "pg://me:{set:in-url}@db"
OTHER = "{set:url}"
PGPASSWORD = "{set:in-variable}"
BY_NAME = "{set:by-name}"

[settings]
never = "never printed"
listed = ""
in-url = ""
in-variable = ""
url = ""
by-name = ""
"#;

const QUICK: &str = "--faults none --time 1s --rate 50 --pressure 0s --sizes small --seed 1";

/// A folder with the system `kv`, in which every command is searched for secrets.
struct Project(TestFolder);

impl Project {
    fn new() -> Project {
        let project = Project(TestFolder::new());
        assert_eq!(project.run("adapter new kv", &[]).code, 0);
        project.write("kv/system.toml", MANIFEST);
        fs::create_dir(project.0.path().join("tmp")).unwrap();
        project
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.0.path().join(file), text).unwrap();
    }

    /// Runs a command without the variables of any secret, but that of `by-name`.
    fn run(&self, words: &str, settings: &[&str]) -> Done {
        self.run_with(words, settings, &[])
    }

    fn run_with(&self, words: &str, settings: &[&str], variables: &[(&str, &str)]) -> Done {
        let mut command = command(&Vec::from_iter(words.split(' ')));
        command.args(settings).current_dir(&self.0);
        command.env("TMPDIR", self.0.path().join("tmp"));
        command.env("TRIBUNAL_SECRET_BY_NAME", "planted-5");
        let done = done(&command.envs(variables.iter().copied()).output().unwrap());

        let output = format!("{}{}", done.stdout, done.stderr);
        assert!(!output.contains(PLANTED), "{words}: {output}");
        assert_no_secret_below(self.0.path(), words);
        done
    }

    #[track_caller]
    fn expect(&self, code: i32, words: &str) -> Done {
        let done = self.run(words, &[&SECRETS[..], &["--set=by-name"]].concat());
        assert_eq!(done.code, code, "{words}: {}{}", done.stdout, done.stderr);
        done
    }
}

/// Fails if a file has a planted secret. `words` is the command that came before.
pub fn assert_no_secret_below(folder: &Path, words: &str) {
    // The empty folder for private files goes a moment after its command, perhaps just now.
    let entries = match fs::read_dir(folder) {
        Err(_) if !folder.exists() => return,
        entries => entries.unwrap(),
    };
    for entry in entries.map(Result::unwrap) {
        let path = entry.path();
        if entry.file_type().unwrap().is_dir() {
            assert_no_secret_below(&path, words);
        } else if path.is_file() && !path.ends_with("suite.toml") {
            let bytes = fs::read(&path).unwrap();
            let text = String::from_utf8_lossy(&bytes);
            assert!(!text.contains(PLANTED), "{words}: {}", path.display());
        }
    }
}

#[test]
fn a_password_that_is_a_plain_word_stays_in_no_file_of_a_node() {
    let project = Project::new();
    let manifest = MANIFEST.replace("echo \"secrets:", "exit 1; echo \"");
    project.write("kv/system.toml", &manifest);

    let failed = project.run(&format!("run kv {QUICK}"), &["--set=listed=planted"]);
    assert_eq!(failed.code, 254);
    let key = fs::read_to_string(project.0.path().join("tribunal-runs/latest/nodes/1/key"));
    assert_eq!(key.unwrap(), "{set:listed}");
}

#[test]
fn a_killed_run_leaves_no_private_file() {
    let project = Project::new();
    let manifest = MANIFEST.replace("echo \"secrets:", "touch started; exec sleep 600; echo \"");
    project.write("kv/system.toml", &manifest);
    let mut command = command(&["run", "kv", "--faults", "none", SECRETS[0]]);
    command.current_dir(&project.0).stderr(Stdio::null());
    let run = Killed(command.env("TMPDIR", project.0.path()).spawn().unwrap());

    let node = project.0.path().join("tribunal-runs/latest/nodes/1");
    assert!(until(Duration::from_secs(60), || node
        .join("started")
        .exists()));
    assert!(node.join("key").exists());
    drop(run);
    let private = fs::read_link(node.join("key")).unwrap();
    let is_gone = || !private.parent().unwrap().exists();
    assert!(until(Duration::from_secs(10), is_gone));
    assert_no_secret_below(project.0.path(), "run");
}

#[test]
fn a_password_is_saved_by_its_name_and_a_replay_asks_for_it() {
    let project = Project::new();
    let manifest = r#"
        version = 1
        name = "kv"
        node = { command = ["sh", "-c", "echo refused $0; exit 1", "{set:login}"], ports = [7000] }
        client = { speaks = "redis", password = "{set:login}" }
        settings.login = ""
    "#;
    project.write("kv/system.toml", manifest);

    let failed = project.run(&format!("run kv -n 1 {QUICK}"), &["--set=login=planted-6"]);
    assert!(
        failed.stderr.contains("refused {set:login}"),
        "{}",
        failed.stderr
    );

    let asked = project.run("replay tribunal-runs/latest", &[]);
    assert_eq!(asked.code, 254);
    assert!(
        asked.stderr.contains("export TRIBUNAL_SECRET_LOGIN="),
        "{}",
        asked.stderr
    );

    let variable = [("TRIBUNAL_SECRET_LOGIN", "planted-6")];
    let replayed = project.run_with("replay tribunal-runs/latest", &[], &variable);
    assert!(
        replayed.stderr.contains("refused {set:login}"),
        "{}",
        replayed.stderr
    );
}

mod core_sweeps {
    use std::process::Command;

    use super::*;

    /// The same values as in `SECRETS`.
    const VARIABLES: [(&str, &str); 4] = [
        ("TRIBUNAL_SECRET_LISTED", "planted'1\"<&"),
        ("TRIBUNAL_SECRET_IN_URL", "planted-2"),
        ("TRIBUNAL_SECRET_IN_VARIABLE", "planted{node}3"),
        ("TRIBUNAL_SECRET_URL", "pg://me:planted-4@db"),
    ];

    /// The setting with which the line that has all secrets is a violation, so that reports quote it.
    const FAILING: &str = "--set=never=^secrets:";

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn no_run_and_no_command_after_it_keeps_a_secret() {
        let project = Project::new();
        project.expect(0, "adapter check kv");
        project.expect(1, &format!("run kv {QUICK} {FAILING} --format json"));
        let failed = project.expect(1, &format!("run kv {QUICK} {FAILING} --verbose"));
        let all = "secrets: {set:listed} pg://me:{set:in-url}@db {set:url} {set:in-variable}";
        let line = Vec::from_iter(failed.stdout.split_whitespace()).join(" ");
        assert!(line.contains(all), "{}", failed.stdout);

        for (code, words) in [
            (0, "verify tribunal-runs/latest"),
            (0, "report tribunal-runs/latest"),
            (1, "replay tribunal-runs/latest"),
            (1, "shrink tribunal-runs/latest --tries 1"),
        ] {
            let done = project.run_with(words, &[], &VARIABLES);
            assert_eq!(done.code, code, "{words}: {}", done.stderr);
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn no_soak_suite_or_merge_keeps_a_secret() {
        let project = Project::new();
        let soak = format!("soak kv {QUICK} {FAILING} --swarm=false --for 6s --shard 1/2");
        project.expect(1, &soak);

        let run = format!("run kv {QUICK} {FAILING}");
        let words = Vec::from_iter(run.split(' ').chain(SECRETS));
        let words = serde_json::to_string(&words).unwrap();
        project.write(
            "suite.toml",
            &format!("[[entry]]\nname = 'a'\ncommand = {words}"),
        );
        for words in ["suite suite.toml --junit junit.xml", "merge tribunal-runs"] {
            assert_eq!(project.run(words, &[]).code, 1, "{words}");
        }
        assert_eq!(project.run("suite suite.toml --list", &[]).code, 0);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_kept_disk_has_no_secret_and_its_script_asks_for_them() {
        let project = Project::new();
        let server = fs::read_to_string(project.0.path().join("kv/server.py")).unwrap();
        project.write(
            "kv/server.py",
            &server.replace("os.fsync(journal.fileno())", "pass"),
        );
        project.expect(
            1,
            "crashes kv --one-round --workload-only --writes 2 --keep-disks --seed 1",
        );

        // The script's node ends as soon as it has printed its secrets.
        project.write("kv/server.py", "");
        let mut script = Command::new("sh");
        script.arg("tribunal-runs/latest/disk-1/start-n1.sh");
        let asked = done(&script.current_dir(&project.0).output().unwrap());
        assert!(
            asked.stderr.contains("TRIBUNAL_SECRET_"),
            "{}",
            asked.stderr
        );

        script
            .envs(VARIABLES)
            .env("TRIBUNAL_SECRET_BY_NAME", "planted-5");
        let started = done(&script.output().unwrap());
        let all =
            "planted'1\"<& pg://me:planted-2@db pg://me:planted-4@db planted{node}3 planted-5";
        assert_eq!(
            started.stdout,
            format!("secrets: {all}\n"),
            "{}",
            started.stderr
        );
    }
}
