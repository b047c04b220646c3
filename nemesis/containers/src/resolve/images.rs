//! Gets the image of each service from Docker, after Compose has pulled or built it.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use crate::compose::Compose;
use crate::compose::builds::{self, Builds};
use crate::compose::schema::Project;
use crate::images::DockerImage;
use crate::{Progress, tools};

/// A project, with the images that Docker has for it so far.
struct Supply<'a> {
    compose: &'a Compose<'a>,
    project: &'a Project,
    builds: &'a Builds,
    progress: Progress<'a>,
    /// The tags of all images that the services and their builds need.
    tags: Vec<String>,
    /// The images by their tags.
    found: BTreeMap<String, DockerImage>,
}

/// Returns the images by the names of their services.
pub(super) fn obtain(
    compose: &Compose<'_>,
    project: &Project,
    builds: &Builds,
    progress: Progress<'_>,
) -> Result<BTreeMap<String, DockerImage>, String> {
    let stages = builds.stages(project)?;
    let mut tags = BTreeSet::from_iter(
        project
            .services
            .keys()
            .map(|it| tag_of(project, builds, it)),
    );
    tags.extend(stages.iter().flatten().map(|it| builds.0[*it].tag.clone()));
    let tags = Vec::from_iter(tags);

    let found = DockerImage::find_all(&tags);
    // No image at all may mean that Docker itself is not working.
    if found.is_empty() {
        tools::check_docker()?;
    }

    let mut supply = Supply {
        compose,
        project,
        builds,
        progress,
        tags,
        found,
    };
    supply.pull_missing()?;
    supply.build_outdated(&stages)?;

    let with_image = |service: &String| Ok((service.clone(), supply.image_for_run(service)?));
    project.services.keys().map(with_image).collect()
}

/// Returns the tag under which Docker has the image of a service.
fn tag_of(project: &Project, builds: &Builds, service: &str) -> String {
    match builds.builder_of(project, service) {
        Some(builder) => builds.0[builder].tag.clone(),
        None => project.image_of(service),
    }
}

impl Supply<'_> {
    fn pull_missing(&mut self) -> Result<(), String> {
        let mut missing = Vec::new();
        for (name, service) in &self.project.services {
            let is_wanted = !self.found.contains_key(&self.project.image_of(name))
                || service.pull_policy.as_deref() == Some("always");
            if is_wanted && self.builds.builder_of(self.project, name).is_none() {
                missing.push(name.as_str());
            }
        }
        if missing.is_empty() {
            return Ok(());
        }

        (self.progress)(&format!("pulling the images of {}", missing.join(", ")));
        self.compose.pull(&missing, self.progress)?;
        self.found = DockerImage::find_all(&self.tags);
        Ok(())
    }

    /// Builds each image that was not built from its current sources.
    fn build_outdated(&mut self, stages: &[Vec<&str>]) -> Result<(), String> {
        let local = LazyCell::new(builds::list_local_images);
        let mut states = BTreeMap::new();
        for service in stages.iter().flatten() {
            states.insert(*service, self.builds.0[*service].state(&local)?);
        }
        // Compose may also build the services that one depends on, so hide the runs from all.
        let runs = states
            .values()
            .flat_map(|state| state.runs.clone())
            .collect();

        for stage in stages {
            let mut outdated = Vec::new();
            for service in stage {
                let state = states.get_mut(service).expect("each build has a state");
                for base in &self.builds.0[*service].bases {
                    state.add_base(self.built_id(base)?);
                }
                let is_current = self.built_id(service).is_ok_and(|id| state.has_given(id));
                if !is_current || self.is_always_built(service) {
                    outdated.push(*service);
                }
            }
            if outdated.is_empty() {
                continue;
            }

            (self.progress)(&format!("building the images of {}", outdated.join(", ")));
            self.compose
                .build(&outdated, self.builds, &runs, self.progress)?;
            self.found = DockerImage::find_all(&self.tags);
            for service in outdated {
                states[service].note_result(self.built_id(service)?);
            }
        }
        Ok(())
    }

    fn is_always_built(&self, service: &str) -> bool {
        let service = self.project.services.get(service);
        service.is_some_and(|it| it.pull_policy.as_deref() == Some("build"))
    }

    fn built_id(&self, service: &str) -> Result<&str, String> {
        Ok(&self.image(&self.builds.0[service].tag, service)?.id)
    }

    fn image_for_run(&self, service: &str) -> Result<DockerImage, String> {
        let image = self.image(&tag_of(self.project, self.builds, service), service)?;
        if image.os != "linux" {
            let name = self.project.image_of(service);
            return Err(format!(
                "the image {name} is for {}; add --without {service}",
                image.os
            ));
        }
        Ok(image.clone())
    }

    fn image(&self, tag: &str, service: &str) -> Result<&DockerImage, String> {
        let image = self.found.get(tag);
        image.ok_or_else(|| format!("Docker has no image {tag} for {service}"))
    }
}
