//! Tests of Compose files, on an image that has only BusyBox.
#![cfg(target_os = "linux")]

mod project;

/// Tests that need Docker, the virtual network, and the static `busybox` of Debian's package
/// busybox-static.
mod needs_docker {
    mod antithesis;
    mod disks;
    mod habits;
    mod lifetimes;
    mod like_docker;
    mod runs;
    mod safety;
}

use std::fs;

use crate::support::{TestFolder, command, done, tribunal};

#[test]
fn an_old_compose_is_refused_with_the_remedy() {
    let folder = TestFolder::new();
    let program = folder.path().join("docker-compose");
    std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
    // The shell takes the first argument for its script.
    fs::write(folder.path().join("version"), "echo 1.29.2").unwrap();
    fs::write(folder.path().join("compose.yaml"), "").unwrap();

    let mut run = command(&["run", "compose.yaml", "--", "true"]);
    let refused = done(
        &run.current_dir(folder.path())
            .env("PATH", folder.path())
            .output()
            .unwrap(),
    );
    assert_eq!(refused.code, 254);
    assert!(
        refused.stderr.contains("docker-compose 1.29.2 is too old"),
        "{}",
        refused.stderr
    );
    assert!(refused.stderr.contains("conda-forge"), "{}", refused.stderr);
}

#[test]
fn only_a_compose_file_has_services_to_leave_out() {
    let refused = tribunal(&["run", "raft", "--without", "db"]);
    assert_eq!(refused.code, 254);
    assert!(
        refused.stderr.contains("raft has none"),
        "{}",
        refused.stderr
    );
}
