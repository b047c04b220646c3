//! Tests the habits of entry points, Compose files and test suites that work under Docker.

use super::super::project::{Project, assert_has};

const CALM: &str = "run compose.yaml --faults none --time 100ms";

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn an_entry_point_finds_its_network_its_limit_and_a_config_of_its_own() {
    let project = Project::new(
        r#"
        services:
          order_api:
            image: ${IMAGE}
            mem_limit: 64m
            extra_hosts: ["outside:host-gateway"]
            networks: { default: { ipv4_address: 10.20.0.5 } }
            configs: [{ source: own, target: /etc/app/conf }]
            healthcheck: { test: touch /checked, interval: 3s }
            command:
              - sh
              - -ec
              - |
                sleep 0.5; test ! -e /checked
                echo "$$(hostname) has $$(ip -o address show eth0 | awk '{print $$4}')."
                cat /sys/class/net/eth0/address
                ip route | grep default; ping -c1 outside
                cat /sys/fs/cgroup/memory.max || cat /sys/fs/cgroup/memory/memory.limit_in_bytes
                sed -i s/old/new/ /etc/app/conf; cat /etc/app/conf
                exec httpd -f
        configs: { own: { content: old text } }
        networks: { default: { ipam: { config: [{ subnet: 10.20.0.0/24 }] } } }
        "#,
    );
    let (code, _, said) = project.run(CALM, &["true"]);
    assert_eq!(code, 0, "{said}");
    assert_has(
        &project.log("order_api"),
        &[
            "order-api has 10.20.0.5/24.",
            "02:42:0a:14:00:05",
            "67108864",
            "new text",
        ],
    );
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn jobs_and_side_services_cost_only_notes() {
    let project = Project::new(
        r#"
        services:
          web: { image: "${IMAGE}", command: httpd -f, expose: [80] }
          debugger: { image: "${IMAGE}", command: sleep 1000, expose: [5678] }
          again: { image: "${IMAGE}", command: "true", restart: always }
          late: { image: "${IMAGE}", command: sleep 15, healthcheck: { test: "true", interval: 200ms } }
        "#,
    );
    let flags = "run compose.yaml --faults kill --targets web --time 2s --rate 20 --seed 1";
    let (code, _, said) = project.run(flags, &["curl", "-s", "--noproxy", "*", "web"]);
    assert_eq!(code, 0, "{said}");
    assert_has(
        &said,
        &[
            "debugger has not got ready",
            "again exited with 0 soon",
            "late exited with 0 before any fault",
        ],
    );
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_test_and_a_container_share_files_that_never_reach_the_project() {
    let project = Project::new(
        r#"
        services:
          copier:
            image: ${IMAGE}
            command: sh -c 'while true; do cp /in/question /out/test_answer.py; sleep 0.1; done'
            volumes: ["./in:/in:ro", "./missing:/out"]
        "#,
    );
    project.write("in/question", "old");

    let test = "echo kept >junit.xml; echo new >in/question; until grep -q new missing/test_answer.py; do sleep 0.1; done";
    let (code, _, said) = project.run(CALM, &["sh", "-c", test]);
    assert_eq!(code, 0, "{said}");
    assert_eq!(project.read("in/question"), "old");
    assert_eq!(project.read("junit.xml"), "kept\n");
    assert!(!project.path("missing").exists());

    let mut volumes = project
        .path("tribunal-runs/latest/nodes/copier/data/volumes")
        .read_dir()
        .unwrap();
    assert!(
        volumes
            .next()
            .unwrap()
            .unwrap()
            .path()
            .join("test_answer.py.copy")
            .exists()
    );
    assert_eq!(project.read("tribunal-runs/.gitignore"), "*\n");
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_power_loss_takes_a_new_file_from_a_mount_that_a_test_shares() {
    let project = Project::new(
        r#"
        services:
          db:
            image: ${IMAGE}
            command: sh -c 'test -e /bound/new && echo found || echo missing; exec nc -ll -p 80 -e tee /bound/new'
            expose: [80]
            volumes: ["./bound:/bound"]
        "#,
    );
    project.write("bound/old", "");
    project.write("loss.json", r#"{"faults": [{"at": "100ms", "for": "200ms", "fault": "power-loss", "sync": 0, "targets": ["db"]}]}"#);

    let test = [
        "bash",
        "-ec",
        "exec 3<>/dev/tcp/db/80; echo x >&3; read -t 1 -u 3; test -e bound/new",
    ];
    let (_, _, said) = project.run(
        "run compose.yaml --schedule loss.json --time 1s --rate 5",
        &test,
    );
    assert_has(&said, &["new is gone"]);
    assert_eq!(project.log("db").matches("missing").count(), 2, "{said}");
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_suite_that_fails_on_its_own_leftovers_makes_the_run_unknown() {
    let project =
        Project::new("services: { web: { image: '${IMAGE}', command: httpd -f, expose: [80] } }");
    project.write(
        "kill.json",
        r#"{"faults": [{"at": "100ms", "for": "2s", "fault": "kill", "targets": ["web"]}]}"#,
    );
    let deadline = crate::support::short_deadline(project.path(""), "2s");

    let suite = [
        "sh",
        "-ec",
        "LC_ALL=C mkdir scratch; curl -s --noproxy '*' web; rmdir scratch",
    ];
    let (code, _, said) = project.run(
        &format!("run compose.yaml --schedule kill.json --time 3s {deadline}"),
        &suite,
    );
    assert_eq!(code, 2, "{said}");
    assert_has(
        &said,
        &[
            "File exists",
            "The suite itself may be the cause",
            "./reset",
        ],
    );
}
