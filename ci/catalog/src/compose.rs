//! Reads systems that a Compose file describes, with or without a manifest. Each Compose service is
//! translated into a `[service.NAME]` table.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use toml::{Table, Value};
use tribunal_adapter::manifest_schema::ComposeKeys;
use tribunal_adapter::settings::Settings;
use tribunal_adapter::{Manifest, manifest, toml_fields};
use tribunal_containers::HELPER_COMMAND;
use tribunal_containers::stack::{
    ContainerService, ContainerStack, Readiness, Restart, StackRequest, compose_file_in,
    is_compose_file,
};
use tribunal_terminal::exit::usage;

/// The minimum time limit for the first start of a container. `RESTART_LIMIT` is that for later
/// starts. A database creates its files first, and many images have a JVM.
const START_LIMIT: Duration = Duration::from_secs(120);
const RESTART_LIMIT: Duration = Duration::from_secs(60);

/// A manifest whose services are containers, at least in part.
pub struct ComposedSystem {
    pub manifest: Manifest,
    pub containers: Arc<ContainerStack>,
}

/// Reads a Compose file, or a manifest that names one, or the folder of either, and gets the images.
/// `None` for any other path.
pub fn read(
    path: &Path,
    chosen: &Settings,
    without: &[String],
) -> anyhow::Result<Option<ComposedSystem>> {
    let mut file = path.to_owned();
    if path.is_dir() {
        let own = Some(path.join(manifest::FILE)).filter(|it| it.is_file());
        file = own.or_else(|| compose_file_in(path)).unwrap_or_default();
    }

    // A manifest may have any name. Other readers report a file that cannot be read.
    let text = fs::read_to_string(&file).unwrap_or_default();
    let is_manifest = toml_fields::parse(&text).is_ok_and(|it| !it.is_empty());
    if is_compose_file(&file) && !is_manifest {
        return read_alone(&file, chosen, without).map(Some);
    }

    if !is_manifest {
        return Ok(None);
    }
    let keys = ComposeKeys::read(&text).map_err(|mistake| usage(mistake.in_file(&file, &text)))?;
    let read = |keys| read_with_manifest(&file, &text, keys, chosen, without);
    keys.map(read).transpose()
}

/// Reads a Compose file that has no manifest, by making up a minimal manifest for it.
fn read_alone(
    file: &Path,
    chosen: &Settings,
    without: &[String],
) -> anyhow::Result<ComposedSystem> {
    let request = StackRequest {
        files: vec![file.to_owned()],
        variables: chosen.clone(),
        // Only the command line names these variables, so they are checked for misspellings.
        undeclared: chosen.keys().cloned().collect(),
        without: without.to_vec(),
    };
    let containers = resolve(request)?;

    let name = format!("{:.40}", containers.project);
    // The Compose file is resolved already, so the key needs no path.
    let text = format!(
        "version = 1\nname = {}\ncompose = \"\"\n",
        Value::from(name)
    );
    let manifest =
        Manifest::read_with_services(file, &text, &describe_services(&containers), chosen);

    // Drop the position from errors, because it refers to the generated text.
    let without_position = |error: String| match error.split_once(": ") {
        Some((_, what)) => usage(format!("{}: {what}", file.display())),
        None => usage(error),
    };
    let manifest = manifest.map_err(without_position)?;
    Ok(ComposedSystem {
        manifest,
        containers,
    })
}

fn read_with_manifest(
    file: &Path,
    text: &str,
    keys: ComposeKeys,
    chosen: &Settings,
    without: &[String],
) -> anyhow::Result<ComposedSystem> {
    // A name with a dot is a setting of a service that takes its description `from` another
    // manifest.
    let is_undeclared = |name: &&String| !keys.settings.contains_key(*name) && !name.contains('.');
    let undeclared = chosen.keys().filter(is_undeclared).cloned().collect();
    let mut variables = keys.settings;
    variables.extend(chosen.clone());

    let folder = file.parent().unwrap_or(Path::new(""));
    let containers = resolve(StackRequest {
        files: keys.files.iter().map(|it| folder.join(it)).collect(),
        variables,
        undeclared,
        without: [&keys.without, without].concat(),
    })?;

    let manifest =
        Manifest::read_with_services(file, text, &describe_services(&containers), chosen);
    let manifest = manifest.map_err(usage)?;
    Ok(ComposedSystem {
        manifest,
        containers,
    })
}

/// Resolves the Compose files of a request, whose paths may be relative, and gets their images.
fn resolve(mut request: StackRequest) -> anyhow::Result<Arc<ContainerStack>> {
    let shown: PathBuf = request.files[0].clone();
    for file in &mut request.files {
        let whole = fs::metadata(&file).and_then(|_| std::path::absolute(&file));
        *file = whole.map_err(|error| usage(format!("{}: {error}", file.display())))?;
    }

    let resolved = tribunal_containers::resolve(&request, &|line| eprintln!("{line}"));
    resolved.map_err(|why| usage(format!("{}: {why}", shown.display())))
}

/// The text of a `[service.NAME]` for each service.
fn describe_services(containers: &ContainerStack) -> String {
    let mut services = Table::new();
    for service in &containers.services {
        // If another service waits for this one to exit, it runs only once.
        let is_once = containers.is_awaited_job(&service.name);
        services.insert(
            service.name.clone(),
            describe_service(service, is_once).into(),
        );
    }
    Table::from_iter([("service".to_owned(), services.into())]).to_string()
}

fn describe_service(service: &ContainerService, is_once: bool) -> Table {
    // Containers are started and probed by a hidden command of this program.
    let helper = |job: &[&str]| Value::from([&["{tribunal}", HELPER_COMMAND], job].concat());
    let mut table = Table::new();
    let mut set = |key: &str, value: Value| table.insert(key.to_owned(), value);

    set("command", helper(&["run"]));
    set("nodes", service.replicas.into());
    set("once", is_once.into());
    set(
        "depends-on",
        Vec::from_iter(service.depends_on.keys().cloned()).into(),
    );
    set("limits", describe_limits(&service.readiness).into());

    if !service.ports.is_empty() {
        set(
            "ports",
            Vec::from_iter(service.ports.iter().map(|it| u32::from(*it))).into(),
        );
    }
    if service.readiness != Readiness::StaysUp {
        let probe = ("command".to_owned(), helper(&["ready", "{folder}"]));
        set("ready", Table::from_iter([probe]).into());
    }
    match service.restart {
        Restart::Never => None,
        Restart::OnFailure => set("restarts", "on-failure".into()),
        Restart::Always => set("restarts", "always".into()),
    };
    table
}

fn describe_limits(readiness: &Readiness) -> Table {
    let mut limits = vec![("start", START_LIMIT), ("restart", RESTART_LIMIT)];
    if let Readiness::Health {
        timeout, patience, ..
    } = readiness
    {
        // The last health check may begin just as `patience` runs out.
        limits[0].1 = START_LIMIT.max(*patience + *timeout);
        // The container runtime needs some time too, on a busy host.
        limits.push(("probe", *timeout + Duration::from_secs(2)));
    }

    let describe = |(name, time): (&str, Duration)| {
        (name.to_owned(), format!("{}ms", time.as_millis()).into())
    };
    limits.into_iter().map(describe).collect()
}
