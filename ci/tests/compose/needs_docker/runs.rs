//! Tests runs of a small stack, with an ordinary test suite and with a strict suite.

use std::process::Command;

use super::super::project::{Project, assert_has, succeed};

/// A stack in which `app` has a pool of one connection to `db`, and responds to each request with
/// the response of `db`. With `RECONNECTS=false`, it never opens another connection. Nothing waits
/// for the job `seed`.
const STACK: &str = r#"
services:
  db:
    image: ${IMAGE}
    command: nc -ll -p 5000 -e sh -c 'while read -r line; do echo "$$line"; done'
    healthcheck: { test: "netstat -ltn | grep -q :5000", interval: 200ms }
    networks: { back: { ipv4_address: 10.20.0.5 } }
  seed:
    image: ${IMAGE}
    command: "true"
  app:
    image: ${IMAGE}
    command: /app.sh ${RECONNECTS:-true}
    volumes: ["./app.sh:/app.sh:ro"]
    ports: ["8080:80"]
    networks: [default, back]
    depends_on: { db: { condition: service_healthy } }
  stranger:
    image: ${IMAGE}
    command: tail -f /dev/null
networks:
  back: { ipam: { config: [{ subnet: 10.20.0.0/24 }] } }
"#;

const APP: &str = r#"#!/bin/sh
if [ "$1" = ask ]; then
    while echo ok && read -r line; do touch /www/index.html; sleep 0.05; done
    exit
fi

mkdir -p /www && httpd -h /www
while true; do
    nc 10.20.0.5 5000 -e /app.sh ask
    rm -f /www/index.html
    "$1" || exec sleep 1000
    sleep 0.1
done
"#;

const SUITE: [&str; 3] = [
    "sh",
    "-c",
    "curl -fsS --noproxy '*' --max-time 1 localhost:8080",
];

fn project() -> Project {
    let project = Project::new(STACK);
    project.write("app.sh", APP);

    // The last kill would cure `app`.
    let kill = |at: &str, target: &str| {
        format!(r#"{{"at": "{at}", "for": "1s", "fault": "kill", "targets": ["{target}"]}}"#)
    };
    project.write(
        "kills.json",
        &format!(
            r#"{{"faults": [{}, {}]}}"#,
            kill("200ms", "db"),
            kill("2s", "app")
        ),
    );
    project
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn an_ordinary_suite_may_fail_under_faults_and_a_strict_one_may_not() {
    let project = project();
    let flags = "run compose.yaml --schedule kills.json --time 4s --rate 20";

    let (code, report, said) = project.run(flags, &SUITE);
    assert_eq!(code, 0, "{said}");
    let notes = [
        "recovery only",
        "failed under faults",
        "curl: (",
        "seed exited with 0",
    ];
    assert_has(&report["notes"].to_string(), &notes);
    assert_has(
        &report["program"]["images"][0]["id"].to_string(),
        &["sha256:"],
    );

    let (code, _, said) = project.run(&format!("{flags} --no-result 75"), &SUITE);
    assert_eq!(code, 1, "{said}");
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_service_that_does_not_recover_is_found_before_a_kill_cures_it() {
    let flags = "run compose.yaml --schedule kills.json --time 4s --rate 20 --set RECONNECTS=false";
    let project = project();
    let (code, report, said) = project.run(flags, &SUITE);

    assert_eq!(code, 1, "{said}");
    assert_has(
        &said,
        &[
            "after the heal",
            "has not recovered",
            "no more faults followed",
        ],
    );
    assert_eq!(report["faults"].as_array().unwrap().len(), 1, "{said}");

    // The history has the failure too.
    let (code, _, said) = project.run("verify tribunal-runs/latest", &[]);
    assert_eq!(code, 1, "{said}");
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_suite_that_never_passes_is_refused_with_the_end_of_its_output() {
    let suite = ["sh", "-c", "seq 30; echo no such port; exit 1"];
    let project =
        Project::new("services: { db: { image: '${IMAGE}', command: tail -f /dev/null } }");
    project.write(
        "system.toml",
        "version = 1\nname = 'db'\ncompose = 'compose.yaml'\nlimits.start = '5s'",
    );
    let (code, _, said) = project.run("run .", &suite);

    assert_eq!(code, 254, "{said}");
    assert_has(&said, &["only published ports", "  30\n  no such port"]);
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn only_containers_with_a_common_network_can_connect() {
    let project = project();
    for (service, outcome) in [("app", " 0% packet loss"), ("stranger", "100% packet loss")] {
        let place = format!("{{container@{service}}}");
        let ping = format!("ping -c1 -W1 {{address@db}} | grep '{outcome}'");
        let (code, _, said) = project.run(
            "run compose.yaml --faults none --time 100ms",
            &[&place, "sh", "-c", &ping],
        );
        assert_eq!(code, 0, "{said}");
    }
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_manifest_adds_probes_and_maintenance_in_a_container() {
    let project = project();
    project.write(
        "system.toml",
        r#"
        version = 1
        name = "mine"
        compose = "compose.yaml"
        without = ["stranger"]
        settings = { RECONNECTS = "true" }
        test.command = ["{container@app}", "sh", "-c", "cat /www/index.html"]

        [service.db]
        ready.command = ["{container}", "touch", "/probed"]
        maintenance.vacuum = ["{container}", "touch", "/vacuumed-{node}"]
        "#,
    );

    let (code, report, said) = project.run("run . --faults none --time 100ms --maintenance", &[]);
    assert_eq!(code, 0, "{said}");
    assert_eq!(report["nodes"], 3, "{said}");

    let layer = project.path("tribunal-runs/latest/nodes/db/data/overlay-layers/root");
    assert!(
        layer.join("probed").exists() && layer.join("vacuumed-db").exists(),
        "{said}"
    );
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn sources_are_built_and_the_tags_of_the_user_stay() {
    let project = Project::new(
        r#"
        x-command: &command sh -c 'ls /; sleep 1000'
        services:
          base: { image: "${IMAGE}", build: { context: base, tags: ["${IMAGE}-more"] }, command: *command }
          app: { build: app, command: *command }
          user: { image: "${IMAGE}", command: *command }
        "#,
    );
    let name = &project.name;
    project.write(
        "base/Dockerfile",
        &format!("FROM {name}\nCOPY Dockerfile /rebuilt"),
    );
    project.write(
        "app/Dockerfile",
        &format!("FROM {name}\nCOPY Dockerfile /derived"),
    );
    let users_tags = || {
        let format = "{{.Repository}} {{.ID}}";
        succeed(Command::new("docker").args([
            "images",
            "--format",
            format,
            &format!("{name}*:latest"),
        ]))
    };
    let before = users_tags();

    let (code, _, said) = project.run("run compose.yaml --faults none --time 100ms", &["true"]);
    assert_eq!(code, 0, "{said}");
    assert_has(&project.log("base"), &["rebuilt"]);
    assert_has(&project.log("user"), &["rebuilt"]);
    assert_has(&project.log("app"), &["rebuilt", "derived"]);
    assert_eq!(users_tags(), before);
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_build_gets_no_runs() {
    let project =
        Project::new("services: { app: { build: { context: ., args: { BASE: '${IMAGE}' } } } }");
    project.write(
        "Dockerfile",
        "ARG BASE\nFROM $BASE\nCOPY . /project\nCMD find /project; sleep 1000",
    );
    project.write(".dockerignore", "cache");
    project.write("tests/campaign.toml", "");
    std::os::unix::fs::symlink("campaign.toml", project.path("tests/link")).unwrap();
    for run in [
        "tribunal-runs/shop-0001-seed1",
        "results/shop-0001-seed1",
        "tests/shop-0001-crashes",
    ] {
        project.write(&format!("{run}/nodes/app/log"), "a secret");
    }

    let (code, _, said) = project.run("run compose.yaml --faults none --time 100ms", &["true"]);
    assert_eq!(code, 0, "{said}");
    let files = project.log("app");
    assert_has(
        &files,
        &["/project/Dockerfile", "tests/campaign.toml", "tests/link"],
    );
    for hidden in ["tribunal-runs", "results", "shop-0001", "cache"] {
        assert!(!files.contains(hidden), "{files}");
    }
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn an_edit_is_built_and_a_replay_says_that_the_image_has_changed() {
    let project =
        Project::new("services: { app: { build: { context: app, args: { BASE: '${IMAGE}' } } } }");
    project.write(
        "app/Dockerfile",
        "ARG BASE\nFROM $BASE\nCOPY word /\nCMD cat /word; sleep 1000",
    );
    project.write("app/word", "first\n");

    let run = || project.run("run compose.yaml --faults none --time 100ms", &["true"]);
    assert_has(&run().2, &["building the images of app"]);
    let (_, report, said) = run();
    assert!(
        !said.contains("building") && !said.contains("unpacking"),
        "{said}"
    );

    project.write("app/word", "the second\n");
    let (code, _, said) = project.run(&format!("replay {}", report["run"].as_str().unwrap()), &[]);
    assert_eq!(code, 0, "{said}");
    assert_has(&said, &["the image of app has changed"]);
    assert_has(&project.log("app"), &["the second"]);

    // The cache has both images, until it is too small for them.
    let count = || {
        project.run("images", &[]).1["images"]
            .as_array()
            .unwrap()
            .len()
    };
    assert_eq!(count(), 2);
    let mut limited = project.command("run compose.yaml --faults none --time 100ms", &["true"]);
    assert!(
        limited
            .env("TRIBUNAL_IMAGE_CACHE_GIB", "0.001")
            .output()
            .unwrap()
            .status
            .success()
    );
    assert_eq!(count(), 1);

    project.run("images --clear", &[]);
    assert_eq!(count(), 0);
    let first_image = report["program"]["images"][0]["id"].as_str().unwrap();
    project.remove_image(first_image);
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn mistakes_are_named_with_their_remedy() {
    let project = Project::new(
        r#"
        services:
          app: { image: "${IMAGE}", command: "${PROGRAM:-sleep} 1000", restart: always, cpu_shares: 10 }
          agent: { image: "${IMAGE}", command: sleep 1000, network_mode: host }
        "#,
    );

    for (flags, expected) in [
        ("", "add --without agent"),
        (
            " --without agent --set PROGRAMM=x",
            "did you mean `PROGRAM`?",
        ),
        (
            " --without agent --set PROGRAM=no-such-program",
            "app cannot start",
        ),
        (
            " --without agent --faults clock",
            "has musl, or no C library",
        ),
    ] {
        let (code, _, said) = project.run(&format!("run compose.yaml{flags}"), &["true"]);
        assert_eq!(code, 254, "{said}");
        assert_has(&said, &[expected]);
    }

    let (code, _, said) = project.run("run compose.yaml --without agent", &[]);
    assert_eq!(code, 254, "{said}");
    assert_has(&said, &["name your tests"]);
    assert_eq!(said.matches("cpu_shares (app)").count(), 1, "{said}");
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn the_files_of_another_user_are_limited_and_freed() {
    let project = Project::new(
        r#"
        services:
          web: { image: "${IMAGE}", user: db, command: httpd -f -p 8000, expose: [8000] }
        "#,
    );
    project.write(
        "files.json",
        r#"{"faults": [{"at": "200ms", "for": "1s", "fault": "few-files", "targets": ["web"]}]}"#,
    );

    let flags = "run compose.yaml --schedule files.json --time 2s --rate 20";
    let (_, report, said) = project.run(flags, &["sleep", "0.1"]);
    assert_eq!(report["faults"][0]["healed"], true, "{said}");
    assert!(!said.contains("cannot limit"), "{said}");
}
