//! Tests when a container counts as ready, and how the exits of containers and of commands in them
//! are treated.

use super::super::project::{Project, assert_has};

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_health_check_that_passes_before_the_first_port_is_not_enough() {
    let project = Project::new(
        r#"
        services:
          db:
            image: ${IMAGE}
            command: sh -c 'until [ -e /checked ]; do sleep 0.1; done; sleep 0.5; exec httpd -f -p 80'
            expose: [80]
            healthcheck: { test: "touch /checked", interval: 3s }
          migrate:
            image: ${IMAGE}
            command: sh -c 'nc db 80 </dev/null'
            depends_on: { db: { condition: service_healthy } }
          app:
            image: ${IMAGE}
            command: sleep 1000
            depends_on: { migrate: { condition: service_completed_successfully } }
        "#,
    );
    let (code, _, said) = project.run("run compose.yaml --faults none --time 100ms", &["true"]);
    assert_eq!(code, 0, "{said}");
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn services_that_are_healthy_only_together_can_start() {
    let project = Project::new(
        r#"
        services:
          first:
            image: ${IMAGE}
            command: sleep 1000
            healthcheck: { test: "nc second 80 </dev/null", interval: 200ms }
          second:
            image: ${IMAGE}
            command: httpd -f -p 80
            depends_on: [first]
        "#,
    );
    let (code, _, said) = project.run("run compose.yaml --faults none --time 100ms", &["true"]);
    assert_eq!(code, 0, "{said}");
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_worker_that_gives_up_never_leaves_the_run_valid() {
    let project = Project::new(
        r#"
        services:
          db: { image: "${IMAGE}", command: httpd -f -p 80, expose: [80] }
          worker:
            image: ${IMAGE}
            command: sh -c 'while nc db 80 </dev/null; do sleep 0.05; done; exit ${CODE}'
            depends_on: [db]
        "#,
    );
    project.write(
        "kill.json",
        r#"{"faults": [{"at": "100ms", "for": "2s", "fault": "kill", "targets": ["db"]}]}"#,
    );

    for (exit, verdict, advice) in [(0, 2, "`restart: always`"), (3, 1, "`restart: on-failure`")] {
        let flags =
            format!("run compose.yaml --schedule kill.json --time 3s --rate 10 --set CODE={exit}");
        let (code, _, said) = project.run(&flags, &["{container@db}", "true"]);
        assert_eq!(code, verdict, "{said}");
        assert_has(&said, &[advice]);
    }
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_command_ends_with_its_own_process_and_code() {
    let project = Project::new("services: { db: { image: '${IMAGE}', command: sleep 1000 } }");
    let run = |script: &str| {
        let flags = "run compose.yaml --faults none --time 100ms --rate 10";
        project.run(flags, &["{container@db}", "sh", "-c", script])
    };

    let (code, _, said) = run("sleep 1000 & echo started");
    assert_eq!(code, 0, "{said}");

    // The trial has two executions.
    let (code, _, said) = run("mkdir /1 || mkdir /2 || { echo last words; exit 137; }");
    assert_eq!(code, 1, "{said}");
    assert_has(&said, &["exited with code 137", "last words"]);
}
