//! Tests that a volume, the writable layer and a bind mount are each a part of the node's disk.

use super::super::project::Project;
use crate::support::note_repetition;

const FOLDERS: [&str; 3] = ["/volume", "/etc/layer", "/bound"];

fn project() -> Project {
    let project = Project::new(
        r#"
        services:
          db:
            image: ${IMAGE}
            command: /store.sh ${FOLDER} ${SYNC:-sync}
            expose: [7000]
            volumes: ["./store.sh:/store.sh:ro", /volume, "./bound:/bound"]
        "#,
    );
    project.write(
        "system.toml",
        r#"
        version = 1
        name = "store"
        compose = "compose.yaml"
        operations = ["read", "write"]
        client.command = ["python3", "-S", "{here}/driver.py"]
        "#,
    );
    project.write("store.sh", include_str!("../store.sh"));
    project.write("driver.py", include_str!("../driver.py"));
    project.write("bound/other", "");
    project
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn crashes_finds_a_missing_sync_wherever_the_files_are() {
    let project = project();
    for folder in FOLDERS {
        let flags = format!(
            "crashes . --seed 1 --writes 2 --one-round --workload-only --set FOLDER={folder}"
        );
        let (code, report, said) = project.run(&flags, &[]);
        assert_eq!(code, 0, "{said}");
        assert!(report["crash_points"].as_u64() > Some(4), "{said}");

        let (code, _, said) = project.run(&format!("{flags} --set SYNC=true --keep-disks"), &[]);
        assert_eq!(code, 1, "{said}");
    }

    // The server could not write on a disk that had lost its owners.
    let (code, _, said) = project.run("replay tribunal-runs/latest/disk-1", &[]);
    assert_eq!(code, 1, "{said}");
    assert!(
        !project.log("db").contains("denied"),
        "{}",
        project.log("db")
    );
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_power_loss_takes_only_what_is_not_synced() {
    // The service appends to two files, and syncs one of them. After each step, it logs the lines
    // of the synced file.
    let project = Project::new(
        r#"
        services:
          db:
            image: ${IMAGE}
            restart: always # or each run waits two minutes to see whether it is a job
            working_dir: ${FOLDER}
            volumes: [/volume, "./bound:/bound"]
            command:
              - sh
              - -c
              - |
                while true; do echo line >>unsynced; usleep 100; done &
                while echo "lines $$(cat ${SYNCED} | wc -l)"; do
                    echo line >>${SYNCED} && sync ${SYNCED} || exit
                done
        "#,
    );
    project.write("bound/old", "of the user\n");

    // The last two files are copied up from the image.
    for (folder, synced) in [
        ("/volume", "new"),
        ("/tmp", "new"),
        ("/bound", "old"),
        ("/etc", "group"),
    ] {
        let flags = format!(
            "run compose.yaml --seed 1 --faults power-loss --set FOLDER={folder} --set SYNCED={synced}"
        );
        let has_lost_data = |time: &str| {
            let (_, report, _) = project.run(&format!("{flags} --time {time}"), &["sleep", "0.1"]);
            let has_lost = report["faults"].to_string().contains("unsynced lost");
            if !has_lost {
                note_repetition(&format!("--time {time}"));
            }
            has_lost
        };
        assert!(
            ["4s", "12s", "40s"].into_iter().any(has_lost_data),
            "{folder}"
        );

        let log = project.log("db");
        let counts = log
            .lines()
            .filter_map(|line| line.strip_prefix("lines ")?.parse::<u32>().ok());
        assert!(
            counts.clone().count() > 2 && counts.is_sorted(),
            "{folder}: {log}"
        );
    }
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_folder_stays_on_its_disk_although_another_service_mounts_the_project() {
    let project = project();
    let other =
        "services: { other: { image: '${IMAGE}', command: sleep infinity, volumes: ['.:/app'] } }";
    project.write("compose.override.yaml", other);

    let flags = "crashes . --seed 1 --writes 2 --one-round --workload-only --set FOLDER=/bound";
    let (code, _, said) = project.run(flags, &[]);
    assert_eq!(code, 0, "{said}");
    let (code, _, said) = project.run(&format!("{flags} --set SYNC=true"), &[]);
    assert_eq!(code, 1, "{said}");
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn nested_bind_mounts_share_their_changes() {
    let project = Project::new(
        r#"
        services:
          inner:
            image: ${IMAGE}
            command: sh -c 'touch /full/a /new/b; sleep 1000'
            healthcheck: { test: "[ -e /static/c ] && grep -q changed /file", interval: 100ms, retries: 300 }
            volumes: ["./top/full:/full", "./top/deep/new:/new", "./top/static:/static:ro", "./top/file:/file:ro"]
          outer:
            image: ${IMAGE}
            command: sh -c 'touch /top/static/c; echo changed >/top/file; sleep 1000'
            volumes: ["./top:/top"]
          reader:
            image: ${IMAGE}
            command: sleep 1000
            depends_on: { inner: { condition: service_healthy } }
            volumes: ["./top:/top:ro"]
        "#,
    );
    for file in ["full/old", "static/old", "file"] {
        project.write(&format!("top/{file}"), "old");
    }

    let files = "top/full/old top/full/a top/deep/new/b top/static/c";
    for place in [&["{container@reader}"][..], &["{container@outer}"], &[]] {
        let script = format!("ls {files} && grep changed top/file");
        let test = [place, &["sh", "-c", &script]].concat();
        let (code, _, said) = project.run("run compose.yaml --faults none --time 100ms", &test);
        assert_eq!(code, 0, "{place:?}: {said}");
    }
    assert_eq!(project.read("top/file"), "old");
    assert!(!project.path("top/full/a").exists() && !project.path("top/deep").exists());
}
