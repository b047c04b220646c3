//! Tests that a run does not change the user's own files, and leaves nothing behind.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::super::project::{Project, assert_has, succeed};
use crate::secrets::assert_no_secret_below;
use crate::support::{Killed, until};

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn containers_share_their_changes_and_the_source_of_a_mount_has_none() {
    let project = Project::new(
        r#"
        services:
          writer:
            image: ${IMAGE}
            command: sh -c 'ls /all; echo changed | tee /all/own /one /new/file /private/file; rm /all/compose.yaml'
            volumes: [".:/all", "./own:/one", "./missing:/new", "./private:/private"]
          reader:
            image: ${IMAGE}
            command: sh -c 'echo "read $$(cat /all/own) $$(cat /one)"; sleep 1000'
            volumes: [".:/all:ro", "./own:/one"]
            depends_on: { writer: { condition: service_completed_successfully } }
        "#,
    );
    project.write("own", "original");
    project.write("private/file", "original");

    let await_reader = "until grep -q read {run}/nodes/reader/log; do sleep 0.1; done";
    let (code, _, said) = project.run(
        "run compose.yaml --faults none --time 100ms",
        &["sh", "-c", await_reader],
    );
    assert_eq!(code, 0, "{said}");

    assert_has(&project.log("reader"), &["read changed changed"]);
    assert!(!project.log("writer").contains("tribunal-runs"));
    assert_eq!(
        [project.read("own"), project.read("private/file")],
        ["original"; 2]
    );
    assert!(project.path("compose.yaml").exists() && !project.path("missing").exists());
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_killed_run_leaves_no_process_and_only_files_of_its_user() {
    let project = Project::new(
        r#"
        services:
          db:
            image: ${IMAGE}
            command: sh -c 'chown db /data && chmod 700 /data && exec su db -c "touch /data/own; sleep 1000; echo ${IMAGE}"'
            environment: { PASSWORD: secret }
            volumes: ["kept:/data"]
        volumes: { kept: }
        "#,
    );
    let mut command = project.command("run compose.yaml --faults none --time 10m", &["true"]);
    let run = Killed(
        command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap(),
    );

    let is_running = || {
        let mut processes = fs::read_dir("/proc").unwrap().flatten();
        let sleeper = format!("sleep 1000; echo {}", project.name);
        processes.any(|it| {
            fs::read_to_string(it.path().join("cmdline")).is_ok_and(|line| line.contains(&sleeper))
        })
    };
    let node = project.path("tribunal-runs/latest/nodes/db");
    let is_given_away =
        || owner_of(&node.join("data/volumes/kept")).is_some_and(|it| Some(it) != owner_of(&node));
    let has_load = || {
        !project
            .read("tribunal-runs/latest/history.jsonl")
            .lines()
            .nth(1)
            .unwrap_or_default()
            .is_empty()
    };
    assert!(until(Duration::from_secs(60), || has_load()
        && is_given_away()
        && is_running()));
    drop(run);

    let is_clean = || {
        owner_of(&node.join("data/volumes/kept/own")) == owner_of(&node)
            && !node.join("container").exists()
    };
    assert!(until(Duration::from_secs(60), || !is_running() && is_clean()));

    let list = "docker ps --all --format '{{.Image}}'; docker volume ls; docker network ls; cat /proc/mounts";
    assert!(!succeed(Command::new("sh").args(["-c", list])).contains(&project.name));
}

fn owner_of(path: &Path) -> Option<u32> {
    path.metadata().ok().map(|about| about.uid())
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_variable_that_feeds_a_secret_is_in_no_file_and_no_output() {
    let project = Project::new(
        r#"
        services:
          db:
            image: ${IMAGE}
            command: sh -c 'echo "has $$(cat /run/secrets/key) $$URL"; exec sleep 1000'
            environment: { URL: "pg://me:${LOGIN}@db" }
            secrets: [key]
        secrets: { key: { environment: KEY } }
        "#,
    );
    let flags =
        "run compose.yaml --faults none --time 1s --set KEY=planted-1 --set LOGIN=planted-2";
    let (code, answer, said) = project.run(flags, &["true"]);
    assert!(code <= 2, "{said}");

    assert_has(&project.log("db"), &["has ********* pg://me:*********@db"]);
    assert!(!format!("{answer}{said}").contains("planted"));
    assert_no_secret_below(&project.path("tribunal-runs"), flags);
}
