use super::*;
use crate::stack::{Attachment, Mount, MountSource, PublishedPort};

fn service(name: &str, networks: &[&str], volumes: &[&str]) -> ContainerService {
    let volume = |name: &&str| Mount {
        target: Path::new("/mnt").join(name),
        source: MountSource::Volume {
            name: Some((*name).to_owned()),
            part: PathBuf::new(),
            seed: None,
        },
        is_read_only: false,
        is_implied: false,
    };
    let attachment = |network: &&str| {
        let aliases = vec![format!("{name}-in-{network}")];
        (
            (*network).to_owned(),
            Attachment {
                aliases,
                address: None,
            },
        )
    };

    let mut service = ContainerService {
        name: name.to_owned(),
        compose_name: name.to_owned(),
        mounts: volumes.iter().map(volume).collect(),
        ..ContainerService::default()
    };
    service.network.attachments = networks.iter().map(attachment).collect();
    service
}

/// Lays out a run with these services and nodes. A node called `job` runs once.
fn lay_out(services: Vec<ContainerService>, nodes: &[&str]) -> Result<RunLayout, String> {
    let node = |(name, number): (&&str, u8)| {
        let (service, position) = name.split_once('-').unwrap_or((name, "1"));
        RunNode {
            name: (*name).to_owned(),
            service: service.to_owned(),
            position: position.parse().unwrap(),
            address: Ipv4Addr::new(10, 77, 0, number),
            gateway: Ipv4Addr::new(10, 77, 0, 254),
            data: Path::new("/run").join(name).join("data"),
            is_once: *name == "job",
        }
    };
    let stack = ContainerStack {
        secret_variables: Vec::new(),
        project: "shop".to_owned(),
        services,
        runtime: PathBuf::new(),
    };
    let nodes: Vec<RunNode> = nodes.iter().zip(1..).map(node).collect();
    RunLayout::new(&stack, &nodes, Path::new("/run"), false)
}

#[test]
fn containers_know_and_reach_only_those_in_their_networks() {
    let services = vec![
        service("web", &["front"], &[]),
        service("app", &["front", "back"], &[]),
        service("db", &["back"], &[]),
    ];
    let layout = lay_out(services, &["web", "app-1", "app-2", "db", "process"]).unwrap();
    assert_eq!(layout.separated, [(0, 3)]);

    let count = |name: &str| {
        layout.launches[0]
            .names
            .addresses
            .get(name)
            .map_or(0, Vec::len)
    };
    let names = [
        "app",
        "shop-app-2",
        "app.front",
        "app-in-front",
        "app-in-back",
        "db",
        "process",
    ];
    assert_eq!(names.map(count), [2, 1, 2, 2, 0, 0, 1]);
}

#[test]
fn a_volume_is_a_disk_only_if_one_lasting_node_mounts_it() {
    let services = vec![
        service("db", &[], &["tables"]),
        service("job", &[], &["tables"]),
        service("app", &[], &["uploads"]),
    ];
    let layout = lay_out(services, &["db", "job", "app-1", "app-2"]).unwrap();

    let place = |index: usize| layout.launches[index].mounts[1].storage.place().unwrap();
    assert_eq!(
        [place(0), place(1)],
        [Path::new("/run/db/data/volumes/tables"); 2]
    );
    assert_eq!(
        [place(2), place(3)],
        [Path::new("/run/shared/volumes/uploads"); 2]
    );
    assert_eq!(layout.written_shared_volumes, ["uploads"]);
}

#[test]
fn a_bind_mount_within_another_is_shared_and_stays_on_its_disk() {
    let project = tempfile::tempdir().unwrap();
    for file in ["data/table", "static/page", "modules/library"] {
        let path = project.path().join(file);
        std::fs::create_dir(path.parent().unwrap()).unwrap();
        std::fs::write(path, "").unwrap();
    }
    let with_binds = |name: &str, binds: &[(&str, &str, bool)]| {
        let bind = |&(source, target, is_read_only): &(&str, &str, bool)| Mount {
            target: target.into(),
            source: MountSource::Bind(project.path().join(source)),
            is_read_only,
            is_implied: false,
        };
        ContainerService {
            mounts: binds.iter().map(bind).collect(),
            ..service(name, &[], &[])
        }
    };

    let services = vec![
        with_binds(
            "app",
            &[("", "/app", false), ("new", "/app/modules", false)],
        ),
        with_binds(
            "db",
            &[("data", "/data", false), ("modules", "/modules", false)],
        ),
        with_binds("web", &[("static", "/static", true)]),
    ];
    let layout = lay_out(services, &["app", "db", "web"]).unwrap();
    let storage = |node: usize, target: &str| {
        let mut mounts = layout.launches[node].mounts.iter();
        let mount = mounts.find(|it| it.target == Path::new(target));
        &mount.unwrap().storage
    };

    assert_eq!(storage(0, "/app/data"), storage(1, "/data"));
    assert_eq!(storage(0, "/app/static"), storage(2, "/static"));
    assert_eq!(storage(0, "/app/new"), storage(0, "/app/modules"));
    assert_ne!(storage(0, "/app/modules"), storage(1, "/modules"));

    assert!(
        storage(1, "/data")
            .place()
            .unwrap()
            .starts_with("/run/db/data")
    );
    assert!(layout.shared.contains(storage(1, "/data")));
}

#[test]
fn replicas_take_one_published_port_each() {
    let publishing = |name: &str| {
        let mut service = service(name, &[], &[]);
        service.network.published = vec![PublishedPort {
            outside: 8000..=8001,
            inside: 80,
        }];
        service
    };

    let layout = lay_out(vec![publishing("app")], &["app-1", "app-2", "app-3"]).unwrap();
    let published = layout
        .published
        .iter()
        .map(|(port, to)| format!("{port} {to}"));
    assert_eq!(
        Vec::from_iter(published),
        ["8000 10.77.0.1:80", "8001 10.77.0.2:80"]
    );

    let error = lay_out(vec![publishing("a"), publishing("b")], &["a", "b"]).unwrap_err();
    assert!(
        error.starts_with("b publishes port 8000, which is taken"),
        "{error}"
    );
}
