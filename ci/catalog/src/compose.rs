//! Loads a system whose nodes are containers, as for `tribunal run compose.yaml`. The user may also
//! give a manifest that names Compose files under its key `compose`, for example to add a driver.
//!
//! The rest of Tribunal starts nodes from a manifest. So this file translates each Compose service
//! into the text of a `[service.NAME]` table. It then parses these tables together with the user's
//! manifest, or with a minimal one if there is none. A service `db` with a port and a health check
//! becomes roughly this:
//!
//! ```text
//! [service.db]
//! command = ["{tribunal}", HELPER_COMMAND, "run"]
//! ready.command = ["{tribunal}", HELPER_COMMAND, "ready", "{folder}"]
//! nodes = 1
//! ports = [5432]
//! limits = { start = "120000ms", restart = "60000ms", probe = "7000ms" }
//! ```
//!
//! Both commands are Tribunal itself, with a hidden subcommand. The first starts the container, and
//! the second probes it. The manifest's placeholders stand for the path of the `tribunal` program
//! and for the node's folder.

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

/// The time that a container gets to become ready at its first start, unless its health check needs
/// longer. This is generous, because a database first creates its files, and many images have a
/// JVM.
const START_LIMIT: Duration = Duration::from_secs(120);

/// The time that a container gets to become ready after a restart.
const RESTART_LIMIT: Duration = Duration::from_secs(60);

/// The time that a probe gets on top of the health check's own timeout. The container runtime needs
/// some time too, on a busy host.
const PROBE_MARGIN: Duration = Duration::from_secs(2);

/// A manifest whose services are containers, at least in part.
pub struct ComposedSystem {
    pub manifest: Manifest,
    /// The services of the Compose files, with their images.
    pub containers: Arc<ContainerStack>,
}

/// Reads the system at `path`, and gets its images from Docker. `path` is a Compose file, a
/// manifest that names one, or the folder of either. Returns `None` for any other path, which the
/// caller then reads as an ordinary manifest.
///
/// `overrides` has the settings from `--set`, which are also variables for Compose. `without` has
/// the services to leave out.
pub fn read(
    path: &Path,
    overrides: &Settings,
    without: &[String],
) -> anyhow::Result<Option<ComposedSystem>> {
    let file = if path.is_dir() {
        let manifest_file = Some(path.join(manifest::FILE)).filter(|it| it.is_file());
        let Some(file) = manifest_file.or_else(|| compose_file_in(path)) else {
            return Ok(None);
        };
        file
    } else {
        path.to_owned()
    };

    // An unreadable file counts as empty here. The code that opens it next reports the error.
    let text = fs::read_to_string(&file).unwrap_or_default();
    // A manifest may have any name, even one that ends in `.yaml`. So its content decides.
    let is_manifest = toml_fields::parse(&text).is_ok_and(|it| !it.is_empty());
    if !is_manifest {
        if is_compose_file(&file) {
            return read_without_manifest(&file, overrides, without).map(Some);
        }
        return Ok(None);
    }

    let keys = ComposeKeys::read(&text).map_err(|mistake| usage(mistake.in_file(&file, &text)))?;
    let Some(keys) = keys else {
        // The manifest names no Compose file.
        return Ok(None);
    };
    read_with_manifest(&file, &text, keys, overrides, without).map(Some)
}

/// Reads a Compose file that has no manifest, by making up a minimal manifest for it.
fn read_without_manifest(
    file: &Path,
    overrides: &Settings,
    without: &[String],
) -> anyhow::Result<ComposedSystem> {
    let request = StackRequest {
        files: vec![file.to_owned()],
        variables: overrides.clone(),
        // Variables in this list are checked for misspellings. Without a manifest to declare them,
        // that applies to all.
        undeclared: overrides.keys().cloned().collect(),
        without: without.to_vec(),
    };
    let containers = resolve(request)?;

    // The name of a system has at most 40 characters.
    let name = format!("{:.40}", containers.project);
    // The key `compose` can be empty, because the Compose file has been read already.
    let text = format!(
        "version = 1\nname = {}\ncompose = \"\"\n",
        Value::from(name)
    );
    let manifest =
        Manifest::read_with_services(file, &text, &describe_services(&containers), overrides);

    // An error has the form `FILE:LINE:COLUMN: what`. Drop the line and the column, because they
    // refer to the generated text, which the user never sees.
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

/// Reads a manifest that names Compose files. `text` is the content of `file`. `keys` has the few
/// keys of it that are needed to load the Compose files, and so are parsed before the rest.
fn read_with_manifest(
    file: &Path,
    text: &str,
    keys: ComposeKeys,
    overrides: &Settings,
    without: &[String],
) -> anyhow::Result<ComposedSystem> {
    // A name from `--set` that the manifest does not declare is checked for misspellings. A name
    // with a dot is exempt, because it is no Compose variable. It is a setting of a service that
    // copies a built-in manifest, as with `from = "postgres"`.
    let is_undeclared = |name: &&String| !keys.settings.contains_key(*name) && !name.contains('.');
    let undeclared = overrides.keys().filter(is_undeclared).cloned().collect();

    // The manifest has the defaults of its settings, and `--set` replaces them.
    let mut variables = keys.settings;
    variables.extend(overrides.clone());

    let folder = file.parent().unwrap_or(Path::new(""));
    let containers = resolve(StackRequest {
        files: keys.files.iter().map(|it| folder.join(it)).collect(),
        variables,
        undeclared,
        without: [&keys.without, without].concat(),
    })?;

    let manifest =
        Manifest::read_with_services(file, text, &describe_services(&containers), overrides);
    let manifest = manifest.map_err(usage)?;
    Ok(ComposedSystem {
        manifest,
        containers,
    })
}

/// Asks Compose for the services in the request's files, and gets their images. Prints its
/// progress.
fn resolve(mut request: StackRequest) -> anyhow::Result<Arc<ContainerStack>> {
    // Errors name the first file by the path that was given, and not by its absolute path.
    let shown: PathBuf = request.files[0].clone();
    for file in &mut request.files {
        // `metadata` only checks that the file exists.
        let absolute = fs::metadata(&file).and_then(|_| std::path::absolute(&file));
        *file = absolute.map_err(|error| usage(format!("{}: {error}", file.display())))?;
    }

    let resolved = tribunal_containers::resolve(&request, &|line| eprintln!("{line}"));
    resolved.map_err(|why| usage(format!("{}: {why}", shown.display())))
}

/// Returns the TOML text of the `[service.NAME]` tables of all services.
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

/// Returns the `[service.NAME]` table of one service, as in the example at the top of the file.
fn describe_service(service: &ContainerService, is_once: bool) -> Table {
    let helper =
        |arguments: &[&str]| Value::from([&["{tribunal}", HELPER_COMMAND], arguments].concat());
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
    // With `StaysUp`, a container is ready if its process keeps running, so it needs no probe.
    if service.readiness != Readiness::StaysUp {
        let probe = ("command".to_owned(), helper(&["ready", "{folder}"]));
        set("ready", Table::from_iter([probe]).into());
    }

    let restarts = match service.restart {
        Restart::Never => None,
        Restart::OnFailure => Some("on-failure"),
        Restart::Always => Some("always"),
    };
    if let Some(policy) = restarts {
        set("restarts", policy.into());
    }
    table
}

/// Returns a service's time limits: for its first start, for a restart, and for one probe if it has
/// a health check.
fn describe_limits(readiness: &Readiness) -> Table {
    let limits = match readiness {
        // `timeout` limits one health check. `patience` is the time after which Docker would call a
        // new container unhealthy. The last health check may begin just as that time runs out.
        Readiness::Health {
            timeout, patience, ..
        } => vec![
            ("start", START_LIMIT.max(*patience + *timeout)),
            ("restart", RESTART_LIMIT),
            ("probe", *timeout + PROBE_MARGIN),
        ],
        _ => vec![("start", START_LIMIT), ("restart", RESTART_LIMIT)],
    };

    let describe = |(name, time): (&str, Duration)| {
        (name.to_owned(), format!("{}ms", time.as_millis()).into())
    };
    limits.into_iter().map(describe).collect()
}
