use std::time::Duration;

use serde_json::{Value as Json, json};

use super::*;
use crate::stack::{ContainerService, HealthTimes, Image, MountSource, Readiness, Restart};

fn resolved(file: Json, config: Json) -> ContainerService {
    let source = ServiceSource {
        name: "a.b",
        file: &serde_json::from_value(file).unwrap(),
        project: &Project::default(),
        config: &serde_json::from_value(config).unwrap(),
        image: &Image {
            root: "/no/such/image".into(),
            ..Image::default()
        },
        variable: &|_| None,
    };
    source.resolve().unwrap()
}

#[test]
fn an_entry_point_of_the_file_drops_the_command_of_the_image() {
    let words = |file| {
        let service = resolved(file, json!({"Entrypoint": ["entry"], "Cmd": ["server"]}));
        service.process.arguments.join(" ")
    };
    assert_eq!(words(json!({"command": null})), "entry server");
    assert_eq!(words(json!({"command": ["other"]})), "entry other");
    assert_eq!(words(json!({"entrypoint": ["own"]})), "own");
    assert_eq!(
        words(json!({"entrypoint": [], "command": ["other"]})),
        "other"
    );
}

#[test]
fn a_health_check_decides_and_else_the_ports() {
    let image = json!({"Cmd": ["server"], "ExposedPorts": {"80/tcp": {}, "53/udp": {}}});
    let readiness = |file| resolved(file, image.clone()).readiness;
    let waits = |seconds| Readiness::MayListen(Duration::from_secs(seconds));
    assert_eq!(readiness(json!({})), waits(45));
    assert_eq!(readiness(json!({"command": ["--flag"]})), waits(45));
    assert_eq!(readiness(json!({"command": ["worker"]})), waits(8));
    assert_eq!(
        readiness(json!({"command": ["other"], "expose": ["81"]})),
        Readiness::Listens
    );
    assert_eq!(
        resolved(json!({"expose": ["81-82"]}), image).ports,
        [81, 82, 80]
    );

    let image =
        json!({"Cmd": ["server"], "Healthcheck": {"Test": ["CMD-SHELL", "true"], "Retries": 5}});
    let readiness = |file| resolved(file, image.clone()).readiness;
    assert_eq!(
        readiness(json!({"healthcheck": {"disable": true}})),
        Readiness::StaysUp
    );
    assert_eq!(
        readiness(json!({"healthcheck": {"interval": "2s"}})),
        Readiness::Health {
            command: ["/bin/sh", "-c", "true"].map(str::to_owned).into(),
            times: HealthTimes {
                interval: Duration::from_secs(2),
                start_period: Duration::ZERO,
                start_interval: Duration::from_secs(5)
            },
            timeout: Duration::from_secs(30),
            patience: Duration::from_secs(10),
        }
    );
}

#[test]
fn the_file_replaces_what_the_image_says() {
    let service = resolved(
        json!({
            "environment": {"A": "own", "B": null},
            "volumes": [{"type": "bind", "source": "/here", "target": "/data/"}],
            "stop_signal": "usr1",
            "restart": "unless-stopped",
            "cap_drop": ["ALL"],
            "cap_add": ["CAP_CHOWN", "SYS_ADMIN"],
        }),
        json!({"Cmd": ["server"], "Env": ["A=1", "B=2", "PATH=/x"], "Volumes": {"/data": {}}, "StopSignal": "SIGINT"}),
    );

    assert_eq!(service.name, "a-b");
    assert_eq!(
        json!(service.process.environment),
        json!({"A": "own", "PATH": "/x"})
    );
    assert_eq!(service.mounts.len(), 1);
    assert_eq!(service.mounts[0].source, MountSource::Bind("/here".into()));
    assert_eq!(
        (service.stop_signal, service.restart),
        (libc::SIGUSR1, Restart::Always)
    );
    assert_eq!(service.process.capabilities, ["CAP_CHOWN"]);
}

#[test]
fn a_refused_service_can_be_left_out() {
    let read = || -> Project {
        let app = json!({"depends_on": {"proxy": {"condition": "service_started"}}});
        serde_json::from_value(json!({"services": {"app": app, "proxy": {"privileged": true}}}))
            .unwrap()
    };
    let error = refuse_obstacles(&read(), &[]).unwrap_err();
    assert!(error.ends_with("add --without proxy"), "{error}");

    let error = leave_out(&mut read(), &["proxi".to_owned()]).unwrap_err();
    assert!(error.ends_with("did you mean `proxy`?"), "{error}");

    let mut project = read();
    leave_out(&mut project, &["proxy".to_owned()]).unwrap();
    assert_eq!(refuse_obstacles(&project, &[]), Ok(()));
    assert!(project.services["app"].depends_on.is_empty());
}

#[test]
fn health_checks_come_at_the_times_of_docker() {
    let check = json!({"test": ["CMD", "true"], "start_period": "10s", "start_interval": "4s"});
    let service = resolved(json!({ "healthcheck": check }), json!({"Cmd": ["server"]}));
    let Readiness::Health { times, .. } = service.readiness else {
        panic!("{service:?}");
    };

    let pauses = [0, 8, 10].map(|age| times.pause_at(Duration::from_secs(age)).as_secs());
    assert_eq!(pauses, [4, 2, 30]);
}
