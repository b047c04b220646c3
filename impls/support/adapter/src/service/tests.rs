use super::*;
use crate::toml_fields::read;

const LOCAL: &str = r#"
version = 1
name = "ours"
nodes = 2

[node]
command = ["serve"]
ports = [7000]
prepare = ["prepare"]
programs = ["helper"]
version = ["version"]
ready = { command = ["ready"] }
leader = { command = ["leads"] }
environment = { NAME = "variable" }
files = { "node.conf" = "file" }

[cluster]
setup = ["setup"]

[membership]
remove = ["remove"]
add = ["add"]
joined = { command = ["joined"] }

[maintenance]
compact = ["compact"]

[fault.storm]
install = ["install"]
heal = ["heal"]

[test]
command = ["test"]
finally = ["finally"]
environment = { NAME = "of-test" }
"#;

const REMOTE: &str = r#"
version = 1
name = "theirs"
nodes = { n1 = "db1:7001", n2 = "db2:7002" }

[node]
start = ["start", "{host}"]
kill = ["kill"]
"#;

fn schema(text: &str) -> ManifestSchema {
    read(text).unwrap()
}

fn program_name(command: &Command<Template>) -> String {
    command.0[0].fill_without_node("/".as_ref())
}

#[test]
fn the_table_node_is_one_service_with_all_nodes() {
    let schema = schema(LOCAL);
    let services: Vec<Service> = schema.services().collect();
    assert_eq!(services, [schema.client_service()]);

    let service = services[0];
    assert_eq!(service.nodes.count(), 2);
    assert!(!service.is_remote() && service.membership().is_some());
    // `--nodes` may add nodes.
    assert_eq!([1, 5].map(|node| schema.service_of(node)), [service; 2]);
}

#[test]
fn only_remote_nodes_are_controlled_by_commands() {
    let command_for = |text, action| {
        let schema = schema(text);
        schema.service_of(1).admin_command(action).map(program_name)
    };
    assert_eq!(command_for(REMOTE, AdminCommand::Kill).unwrap(), "kill");
    assert_eq!(command_for(REMOTE, AdminCommand::Pause), None);
    assert_eq!(command_for(LOCAL, AdminCommand::Kill), None);
    assert_eq!(
        command_for(LOCAL, AdminCommand::Heal("storm")).unwrap(),
        "heal"
    );

    let schema = schema(REMOTE);
    let Placement::Remote(remote) = schema.service_of(1).placement else {
        panic!("the nodes have addresses");
    };
    assert_eq!(remote.addresses[1].text, "db2:7002");
}

#[test]
fn the_inventory_begins_with_the_program_of_the_node() {
    let schema = schema(LOCAL);
    let inventory = schema.client_service().inventory();
    let names: Vec<String> = inventory.commands.into_iter().map(program_name).collect();
    assert_eq!(
        names.join(" "),
        "serve prepare install heal setup compact version"
    );
    assert_eq!(inventory.programs, ["helper"]);
}

#[test]
fn a_host_name_anywhere_must_resolve_for_local_nodes() {
    assert!(!schema(LOCAL).needs_host_names());
    assert!(!schema(REMOTE).needs_host_names());

    let of_node = "serve prepare version variable file";
    let of_operator = "setup remove add compact install heal";
    let of_tests = "test finally of-test";
    for word in [of_node, of_operator, of_tests].join(" ").split(' ') {
        let text = LOCAL.replace(&format!("\"{word}\""), "\"{host}\"");
        assert!(schema(&text).needs_host_names(), "{word}");
    }
}

#[test]
fn a_host_name_in_a_probe_must_resolve_too() {
    for word in ["ready", "leads", "joined"] {
        let text = LOCAL.replace(&format!("\"{word}\""), "\"{host}\"");
        assert!(schema(&text).needs_host_names(), "{word}");
    }
}
