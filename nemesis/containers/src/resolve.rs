//! Resolves a Compose project and its images into a `ContainerStack`: the services, with everything
//! needed to start them.
//!
//! | module | holds |
//! |---|---|
//! | `service` | one service, from its Compose file, with its image's values as defaults |
//! | `process`, `mounts`, `network` | the parts of a service |

mod mounts;
mod network;
mod process;
mod service;
#[cfg(test)]
mod tests;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_adapter::secrets;

use self::service::ServiceSource;
use crate::compose::builds::{self, BuildState};
use crate::compose::schema::Project;
use crate::compose::secrets::secret_variables;
use crate::compose::{Compose, keys};
use crate::images::DockerImage;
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
    let secret_variables = secret_variables(&project, &request.variables);
    declare_secrets(request, &secret_variables);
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
    let images = obtain_images(&compose, &project, progress)?;

    let cache = ImageCache::open(progress)?;
    let mut services = Vec::new();
    for (name, file) in &project.services {
        let image_name = project.image_of(name);
        let docker_image = &images[&image_name];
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
    // A value that the Compose files contain anyway, such as `postgres`, is not masked in reports.
    let texts = request.files.iter().flat_map(std::fs::read_to_string);
    let public = String::from_iter(texts);
    for name in names {
        secrets::declare(name, &request.variables[name], &public);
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

/// Returns the image of every service by its name, after Compose has built or pulled those that
/// need it.
fn obtain_images(
    compose: &Compose<'_>,
    project: &Project,
    progress: Progress<'_>,
) -> Result<BTreeMap<String, DockerImage>, String> {
    let names = BTreeSet::from_iter(project.services.keys().map(|it| project.image_of(it)));
    let names = Vec::from_iter(names);
    let mut images = DockerImage::find_all(&names);
    // No image at all may mean that Docker itself is not working.
    if images.is_empty() {
        tools::check_docker()?;
    }

    let to_build = find_outdated_builds(project, &images, progress)?;
    let to_pull = find_missing_images(project, &images);
    if !to_pull.is_empty() {
        progress(&format!("pulling the images of {}", to_pull.join(", ")));
        compose.fetch("pull", &to_pull, progress)?;
    }
    if !to_build.is_empty() {
        let services: Vec<&str> = to_build.keys().copied().collect();
        progress(&format!("building the images of {}", services.join(", ")));
        warn_of_runs_in_contexts(project, &services, progress);
        compose.fetch("build", &services, progress)?;
    }
    if !to_pull.is_empty() || !to_build.is_empty() {
        images = DockerImage::find_all(&names);
    }

    for service in project.services.keys() {
        let name = project.image_of(service);
        let image = images
            .get(&name)
            .ok_or(format!("Docker has no image {name} for {service}"))?;
        if image.os != "linux" {
            return Err(format!(
                "the image {name} is for {}; add --without {service}",
                image.os
            ));
        }
        if let Some(state) = to_build.get(service.as_str()) {
            state.note_result(&image.id);
        }
    }
    Ok(images)
}

fn find_outdated_builds<'a>(
    project: &'a Project,
    images: &BTreeMap<String, DockerImage>,
    progress: Progress<'_>,
) -> Result<BTreeMap<&'a str, BuildState>, String> {
    let local = LazyCell::new(builds::list_local_images);
    let mut outdated = BTreeMap::new();
    for (name, service) in &project.services {
        let Some(build) = &service.build else {
            continue;
        };

        let image = project.image_of(name);
        let state = BuildState::of(&image, build, &local)?;
        let must_build = match images.get(&image) {
            None => true,
            Some(_) if service.pull_policy.as_deref() == Some("build") => true,
            // The user may have pulled or released this tag, and a build would replace it.
            Some(found) if service.image.is_some() && !state.is_own(&found.id) => {
                progress(&format!(
                    "note: {name} runs the existing image {image}; after an edit, run `docker compose build {name}`"
                ));
                false
            }
            // Rebuild an image that was not built from the current sources. `is_own`, above, only
            // checks that Tribunal built it, from any sources.
            Some(found) => !state.has_given(&found.id),
        };
        if must_build {
            outdated.insert(name.as_str(), state);
        }
    }
    Ok(outdated)
}

/// Returns the services whose images must be pulled. A service may use the image that another
/// service builds.
fn find_missing_images<'a>(
    project: &'a Project,
    images: &BTreeMap<String, DockerImage>,
) -> Vec<&'a str> {
    let builders = project
        .services
        .iter()
        .filter(|(_, service)| service.build.is_some());
    let built: Vec<String> = builders.map(|(name, _)| project.image_of(name)).collect();

    let mut missing = Vec::new();
    for (name, service) in &project.services {
        let image = project.image_of(name);
        let is_wanted =
            !images.contains_key(&image) || service.pull_policy.as_deref() == Some("always");
        if is_wanted && !built.contains(&image) {
            missing.push(name.as_str());
        }
    }
    missing
}

/// Warns if a build context contains the runs. Docker would copy all earlier runs for each build,
/// and `COPY . .` would put them into the image.
fn warn_of_runs_in_contexts(project: &Project, services: &[&str], progress: Progress<'_>) {
    let tables = services
        .iter()
        .filter_map(|name| project.services[*name].build.as_ref());
    for context in BTreeSet::from_iter(tables.filter_map(builds::context_of)) {
        let file = context.join(".dockerignore");
        let patterns = std::fs::read_to_string(&file).unwrap_or_default();
        // A line `*` ignores everything, and the file then lists what the build does get.
        let is_ignored = patterns.contains(builds::RUNS)
            || patterns
                .lines()
                .any(|line| ["*", "**"].contains(&line.trim()));
        if context.join(builds::RUNS).is_dir() && !is_ignored {
            progress(&format!(
                "note: the build gets all earlier runs; add the line {} to {}",
                builds::RUNS,
                file.display()
            ));
        }
    }
}
