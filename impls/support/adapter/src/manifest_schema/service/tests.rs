use std::path::Path;

use crate::manifest::{FILE, Manifest};
use crate::manifest_schema::NodeCounts;
use crate::settings::Settings;
use crate::shipped::MANIFESTS;
use crate::system::NodePlan;

const ON_ETCD: &str = r#"
version = 1
name = "jobs"
operations = ["read", "write"]

[service.coordinator]
from = "etcd"
environment = { ETCD_SNAPSHOT_COUNT = "100" }

[service.app]
command = ["sh", "{node} {number} {n1} {others:{node}} {peers@coordinator:{address}} {address@coordinator}"]
depends-on = ["coordinator"]
nodes = 2
ports = [7000]

[client]
command = ["sh"]
"#;

fn read_with(text: &str, chosen: &Settings) -> Result<Manifest, String> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join(FILE), text).unwrap();
    let read = Manifest::read_with(folder.path(), chosen);
    read.map_err(|error| error.replace(&format!("{}/", folder.path().display()), ""))
}

fn read(text: &str) -> Result<Manifest, String> {
    read_with(text, &Settings::new())
}

/// The arguments of a node's command, if node N has the address 10.0.0.N.
fn arguments(manifest: &Manifest, node: u8) -> String {
    let address = |node| ([10, 0, 0, node], 1).into();
    let plan = NodePlan {
        node,
        peer_listen: address(node),
        client_listen: address(node),
        peers: (1..=9).map(|other| (other, address(other))).collect(),
        data: Path::new("/run/nodes/x/data").into(),
        cluster: "blue".into(),
        trace: None,
    };
    let command = &manifest.says.service_of(node).program().unwrap().command;
    manifest.command_line(command, &plan).arguments.join(" ")
}

#[test]
fn placeholders_mean_the_own_service_unless_they_name_another() {
    let manifest = read(ON_ETCD).unwrap();
    assert_eq!(
        arguments(&manifest, 2),
        "app-2 2 10.0.0.1 app-1 10.0.0.3,10.0.0.4,10.0.0.5 10.0.0.3"
    );

    let counts = NodeCounts::from([("app".into(), 3), ("coordinator".into(), 1)]);
    let manifest = manifest.with_node_counts(&counts).unwrap();
    assert_eq!(
        arguments(&manifest, 2),
        "app-2 2 10.0.0.1 app-1,app-3 10.0.0.4 10.0.0.4"
    );
    assert!(
        arguments(&manifest, 4).contains("--initial-cluster coordinator=http://10.0.0.4:2380 ")
    );
}

#[test]
fn a_shipped_system_brings_its_probes_its_contract_and_its_settings() {
    let etcd = Manifest::shipped("etcd").unwrap().unwrap();
    let etcd = etcd.says.client_service();
    let chosen = Settings::from([("coordinator.cluster-state".into(), "existing".into())]);
    let manifest = read_with(ON_ETCD, &chosen).unwrap();

    let service = manifest.says.service_of(3);
    assert_eq!((service.nodes.count(), service.leader), (3, etcd.leader));
    assert_eq!(
        (service.contract, service.maintenance),
        (etcd.contract, etcd.maintenance)
    );
    assert!(
        service
            .membership()
            .unwrap()
            .join
            .contains_key("coordinator.cluster-state")
    );
    assert!(arguments(&manifest, 3).ends_with("--initial-cluster-state existing"));

    let variables = &service.program().unwrap().environment;
    assert!(variables.contains_key("ETCD_SNAPSHOT_COUNT") && variables.contains_key("ETCD_LOGGER"));
}

#[test]
fn every_shipped_server_can_be_a_service() {
    let servers = MANIFESTS
        .iter()
        .filter(|(name, text)| *name != "maelstrom" && text.contains("\n[node]"));
    for (name, _) in servers {
        let shipped = Manifest::shipped(name).unwrap().unwrap();
        let manifest = read(&ON_ETCD.replace("\"etcd\"", &format!("{name:?}"))).unwrap();
        assert_eq!(
            manifest.says.service_of(3).nodes.count(),
            shipped.says.nodes.count()
        );
    }
}

#[test]
fn every_mistake_has_its_place() {
    let of_coordinator = "from = \"etcd\"";
    for (from, to, expected) in [
        (
            "[\"coordinator\"]",
            "[\"cordinator\"]",
            "12:14: there is no service `cordinator`; did you",
        ),
        (
            of_coordinator,
            "from = \"etcd\"\ndepends-on = [\"app\"]",
            "8:14: `depends-on` has a circle, so none of its services could start: coordinator -> app -> coordinator;",
        ),
        (
            "depends-on",
            "depends_on",
            "12:1: unknown field `depends_on`; did you mean `depends-on`?",
        ),
        (
            "\"etcd\"",
            "\"etcdd\"",
            "7:8: expected `from` to be one of etcd,",
        ),
        (of_coordinator, "", "6:10: missing field `command`"),
        (
            of_coordinator,
            "from = \"etcd\"\nsettings = { state = \"x\" }",
            "8:14: unknown field `state`",
        ),
        (
            "{address@coordinator}",
            "{address@db}",
            "10:10: there is no service `db`",
        ),
        (
            "nodes = 2",
            "nodes = 2\nonce = true",
            "13:1: expected no `nodes` next to `once`",
        ),
        (
            "nodes = 2",
            "nodes = 0",
            "13:9: expected from 1 to 64 nodes",
        ),
        (
            "ports = [7000]",
            "ready = { http = \"/up\" }",
            "10:10: expected `ports`, or a port in the probe",
        ),
        (
            "[service.app]",
            "[service.all]",
            "10:10: the word `all` has another meaning",
        ),
        (
            "[client]",
            "[contract]\n[client]",
            "16:2: expected no `contract` in a manifest with services",
        ),
        (
            "[client]",
            "[client]\nservices = [\"ap\"]",
            "17:1: there is no service `ap`",
        ),
        (
            "depends-on = [\"coordinator\"]",
            "",
            "16:2: missing field `services` under [client]",
        ),
        (
            "[service.",
            "[services.",
            "6:2: unknown field `services`; did you mean `service`?",
        ),
    ] {
        let error = read(&ON_ETCD.replace(from, to)).unwrap_err();
        assert!(
            error.starts_with(&format!("system.toml:{expected}")),
            "{error}"
        );
    }
}
