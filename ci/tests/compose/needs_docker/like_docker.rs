//! Compares runs with Docker: a dozen services print their view of their container under both.

use std::process::Command;
use std::time::Duration;

use tribunal_containers::tools::ComposeProgram;

use super::super::project::{Project, succeed};
use crate::support::until;

/// The nodes, each with its container's service and number.
const NODES: [(&str, &str); 14] = [
    ("plain", "plain-1"),
    ("named-user", "named-user-1"),
    ("numbers", "numbers-1"),
    ("groups", "groups-1"),
    ("from-image", "from-image-1"),
    ("own-entry", "own-entry-1"),
    ("drops-root", "drops-root-1"),
    ("with-init", "with-init-1"),
    ("mounts", "mounts-1"),
    ("front", "front-1"),
    ("back", "back-1"),
    ("replicas-1", "replicas-1"),
    ("replicas-2", "replicas-2"),
    ("last", "last-1"),
];

/// The line with which `report.sh` ends.
const END: &str = "end of the report";

/// The project under Docker, until this is dropped.
struct DockerProject<'a>(&'a Project);

impl DockerProject<'_> {
    fn compose(&self, arguments: &str) -> Command {
        let mut command = ComposeProgram::find().unwrap().command();
        command
            .args(arguments.split(' '))
            .current_dir(self.0.path(""));
        command
    }

    fn report_of(&self, container: &str) -> String {
        let name = format!("{}-{container}", self.0.name);
        let log = || succeed(Command::new("docker").args(["logs", &name]));
        assert!(
            until(Duration::from_secs(120), || log().contains(END)),
            "{}",
            log()
        );
        log()
    }
}

impl Drop for DockerProject<'_> {
    fn drop(&mut self) {
        let _ = self.compose("down --volumes --timeout 0").output();
    }
}

fn until_end(log: &str) -> Vec<&str> {
    log.lines().take_while(|line| *line != END).collect()
}

#[test]
#[ignore = "needs Docker: run by .ci/run all"]
fn a_dozen_services_see_what_they_see_under_docker() {
    let project = Project::new(include_str!("../like_docker/compose.yaml"));
    project.write(
        "image/Dockerfile",
        include_str!("../like_docker/Dockerfile"),
    );
    project.write("report.sh", include_str!("../like_docker/report.sh"));
    project.write("secret.txt", "a secret\n");
    project.write("bound/file", "bound\n");

    let count = NODES.len();
    let await_reports = format!(
        "until [ $(cat {{run}}/nodes/*/log | grep -c '{END}') = {count} ]; do sleep 0.1; done"
    );
    let (code, _, said) = project.run(
        "run compose.yaml --faults none --time 100ms",
        &["sh", "-c", &await_reports],
    );
    assert_eq!(code, 0, "{said}");

    let docker = DockerProject(&project);
    succeed(&mut docker.compose("up --detach"));
    for (node, container) in NODES {
        let (own, expected) = (project.log(node), docker.report_of(container));
        assert_eq!(until_end(&own), until_end(&expected), "{node}");
    }
}
