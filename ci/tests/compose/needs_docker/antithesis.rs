//! Tests a set-up for Antithesis, with its commands in an image.

use super::super::project::{Project, assert_has};

/// Creates a project whose commands fail unless `client` has done its set-up, which outlasts its
/// start.
fn project() -> Project {
    let project = Project::new(
        r#"
        services:
          server:
            image: ${IMAGE}
            command: httpd -f -p 80
            expose: [80]
          client:
            build: { context: client, args: { BASE: "${IMAGE}" } }
            environment: { HOLDS: "${HOLDS:-true}" }
        "#,
    );
    project.write(
        "client/Dockerfile",
        "ARG BASE\nFROM $BASE\nCOPY . /opt/antithesis\nUSER db\nCMD [\"/opt/antithesis/set-up\"]",
    );
    project.write(
        "client/set-up",
        r#"#!/bin/sh
        sleep 2 && touch /tmp/set-up
        echo '{"antithesis_setup": {"status": "complete"}}' >>$ANTITHESIS_OUTPUT_DIR/sdk.jsonl
        exec sleep 1000"#,
    );
    project.write(
        "client/test/v1/main/parallel_driver_asks",
        r#"#!/bin/sh
        [ -e /tmp/set-up ] && [ $(id -un) = db ] || exit 1
        holds=true
        nc -w1 server 80 </dev/null || holds=$HOLDS
        echo '{"antithesis_assert": {"assert_type": "always", "must_hit": true, "hit": true,
            "message": "the server answers", "condition": '$holds'}}' | tr -d '\n' >$ANTITHESIS_SDK_LOCAL_OUTPUT"#,
    );
    project.write(
        "client/test/v1/main/eventually_pauses",
        "#!/bin/sh\n$ANTITHESIS_STOP_FAULTS 1",
    );
    project
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn commands_run_in_their_container_after_its_set_up() {
    let project = project();
    let flags = "run compose.yaml --seed 1 --time 6s --rate 10 --faults kill";

    let (code, report, said) = project.run(flags, &[]);
    assert_eq!(code, 0, "{said}");
    assert_has(&report["assertions"].to_string(), &["the server answers"]);
    assert_has(
        &report["tests"].to_string(),
        &["eventually_pauses", "parallel_driver_asks"],
    );

    // Only a target would let a kill hit the container with the commands.
    let faults = report["faults"].as_array().unwrap();
    assert!(
        !faults.is_empty() && faults.iter().all(|it| !it.to_string().contains("client")),
        "{said}"
    );

    let (code, _, said) = project.run(&format!("{flags} --set HOLDS=false"), &[]);
    assert_eq!(code, 1, "{said}");
    assert_has(&said, &["`parallel_driver_asks`", "the server answers"]);
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_command_that_a_fault_has_killed_has_no_result() {
    let project = project();
    project.write("client/test/v1/main/anytime_waits", "#!/bin/sh\nsleep 0.5");
    project.write(
        "kill.json",
        r#"{"faults": [{"at": "1s", "for": "1s", "fault": "kill", "targets": ["client"]}]}"#,
    );

    let (code, report, said) = project.run(
        "run compose.yaml --schedule kill.json --time 4s --rate 10",
        &[],
    );
    assert_eq!(code, 0, "{said}");
    assert_eq!(report["tests"][0]["name"], "anytime_waits");
    assert!(report["tests"][0]["no_result"].as_u64() > Some(0), "{said}");
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn parallel_drivers_may_wait_for_each_other_and_need_not_end() {
    let project = project();
    project.write(
        "client/test/v1/main/parallel_driver_answers",
        "#!/bin/sh\nuntil [ -e /tmp/called ]; do sleep 0.1; done",
    );
    project.write(
        "client/test/v1/main/parallel_driver_calls_for_ever",
        "#!/bin/sh\ntouch /tmp/called && exec sleep 1000",
    );

    let flags = "run compose.yaml --seed 1 --time 4s --rate 10 --faults kill";
    let (code, _, said) = project.run(flags, &[]);
    assert_eq!(code, 0, "{said}");
    assert_has(
        &said,
        &["killed after the load, without a result: parallel_driver_calls_for_ever"],
    );
}
