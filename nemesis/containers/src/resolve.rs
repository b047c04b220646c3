//! Resolves a Compose project and its images into a `ContainerStack`: the services, with everything
//! needed to start them.
//!
//! | module | holds |
//! |---|---|
//! | `images` | the image of each service, which may have to be pulled or built |
//! | `service` | one service, from its Compose file, with its image's values as defaults |
//! | `process`, `mounts`, `network` | the parts of a service |

mod images;
mod mounts;
mod network;
mod process;
mod service;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_adapter::secrets;

use self::service::ServiceSource;
use crate::compose::builds::Builds;
use crate::compose::schema::Project;
use crate::compose::secrets::secret_variables;
use crate::compose::{Compose, keys};
use crate::images::cache::ImageCache;
use crate::stack::{ContainerStack, StackRequest};
use crate::{Progress, session, tools};

/// Reads the Compose files, and gets their images. The error is meant for the user, and names no
/// file.
///
/// A process does this once for each request. The child process that it starts in its namespaces
/// reuses the result, because Docker may be out of reach from there.
pub fn resolve(
    request: &StackRequest,
    progress: Progress<'_>,
) -> Result<Arc<ContainerStack>, String> {
    if let Some(stack) = session::known_stack(request) {
        declare_secrets(request, &stack.secret_variables);
        return Ok(stack);
    }

    let stack = Arc::new(resolve_uncached(request, progress)?);
    session::remember_stack(request, &stack);
    Ok(stack)
}

fn resolve_uncached(
    request: &StackRequest,
    progress: Progress<'_>,
) -> Result<ContainerStack, String> {
    let compose = Compose::new(request)?;
    let mut project = compose.read_project(progress)?;
    let secret_variables =
        secret_variables(&project, &request.variables, |it| compose.has_default(it));
    declare_secrets(request, &secret_variables);

    // A service that is left out may still build an image that others need.
    let builds = Builds::of(&project);
    leave_out(&mut project, &request.without)?;
    refuse_obstacles(&project, &request.without)?;
    // Tell the user about the keys of the Compose file that have no effect in a run.
    if let Some(note) = keys::describe_idle_keys(&project) {
        progress(&format!("note: {note}"));
    }
    warn_of_missing_sources(&project, progress);

    // Report missing tools before a long build.
    let runtime = tools::find_runtime()?;
    // An image has users and groups of its own, for which this user needs ranges of subordinate
    // ids.
    if let Some(why) = session::lacking_ids() {
        return Err(why);
    }
    let images = images::obtain(&compose, &project, &builds, progress)?;

    let cache = ImageCache::open(progress)?;
    let mut services = Vec::new();
    for (name, file) in &project.services {
        let image_name = project.image_of(name);
        let docker_image = &images[name];
        let source = ServiceSource {
            name,
            file,
            project: &project,
            config: &docker_image.config,
            image: &cache.get(&image_name, docker_image, progress)?,
            variable: &|name| compose.variable(name),
        };
        services.push(
            source
                .resolve()
                .map_err(|why| format!("the service {name}: {why}"))?,
        );
    }
    cache.shrink_to_limit()?;

    Ok(ContainerStack {
        project: project.name,
        services,
        runtime,
        secret_variables,
    })
}

fn declare_secrets(request: &StackRequest, names: &[String]) {
    for file in &request.files {
        secrets::declare_public(&file.to_string_lossy());
        secrets::declare_public(&std::fs::read_to_string(file).unwrap_or_default());
    }
    for name in names {
        secrets::declare(name, &request.variables[name]);
    }
}

/// Removes the services in `without` and those with no replicas, and the dependencies on them.
fn leave_out(project: &mut Project, without: &[String]) -> Result<(), String> {
    let known: Vec<&str> = project.services.keys().map(String::as_str).collect();
    if let Some(name) = without.iter().find(|it| !known.contains(&it.as_str())) {
        let remedy = match did_you_mean(name, &known) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("known: {}", known.join(", ")),
        };
        return Err(format!(
            "there is no service `{name}` to leave out; {remedy}"
        ));
    }

    project
        .services
        .retain(|name, service| !without.contains(name) && service.replicas() > 0);
    if project.services.is_empty() {
        return Err(
            "no service is left to run; one with `profiles` needs --set COMPOSE_PROFILES=NAME"
                .into(),
        );
    }

    let names: BTreeSet<String> = project.services.keys().cloned().collect();
    for service in project.services.values_mut() {
        service.depends_on.retain(|name, _| names.contains(name));
    }
    Ok(())
}

/// Fails if any service cannot run here, and suggests a `--without` that leaves those out.
fn refuse_obstacles(project: &Project, without: &[String]) -> Result<(), String> {
    let mut reasons = Vec::new();
    let mut names = without.to_vec();
    for (name, service) in &project.services {
        if let Some(why) = keys::find_obstacle(service) {
            reasons.push(format!("the service {name} cannot run here: {why}"));
            names.push(name.clone());
        }
    }
    if reasons.is_empty() {
        return Ok(());
    }

    let remedy = if reasons.len() == project.services.len() {
        "no other service is left, so change the file, or a copy of it".to_owned()
    } else {
        format!(
            "to run the other services, add --without {}",
            names.join(",")
        )
    };
    Err(format!("{}\n{remedy}", reasons.join("\n")))
}

/// Warns of bind mounts whose source is missing. Docker creates an empty folder for such a source
/// too, but it may be a typo.
fn warn_of_missing_sources(project: &Project, progress: Progress<'_>) {
    let volumes = project.services.values().flat_map(|it| &it.volumes);
    let binds = volumes.filter(|it| it.kind == "bind");
    for source in BTreeSet::from_iter(binds.filter_map(|it| it.source.as_ref())) {
        if Path::new(source).try_exists().is_ok_and(|exists| !exists) {
            progress(&format!(
                "note: {source} does not exist, so its bind mount is an empty folder"
            ));
        }
    }
}
