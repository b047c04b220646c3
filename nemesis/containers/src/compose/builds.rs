//! Decides which images are built, in which order, and under which names.
//!
//! `docker compose up` builds only a missing image, so a run after an edit would test the old code.
//! But a build that changes nothing still takes seconds. So the cache keeps a fingerprint of each
//! build's sources.
//!
//! The user may have pulled or released the tag that a service names, so no build may move it. Each
//! gets a *private tag* instead, such as `shop-app:tribunal-3f9a…`.
//!
//! | module | holds |
//! |---|---|
//! | `sources` | the files that a build reads, and the runs among them |
//! | `dockerfile` | the images that a Dockerfile uses |
//! | [`hiding`] | keeps the runs from a build |

mod dockerfile;
pub mod hiding;
mod sources;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value as Json, json};

use self::sources::Sources;
use super::schema::Project;
use crate::images::cache;
use crate::short_hash;
use crate::tools::output_of;

/// The start of the part after the colon in a private tag.
const PRIVATE: &str = "tribunal-";

/// The builds of a project, by the names of their services.
pub struct Builds(pub BTreeMap<String, Build>);

pub struct Build {
    /// The private tag.
    pub tag: String,
    /// The name that the Compose file gives to the image.
    users_tag: String,
    /// The service's table `build`.
    table: Json,
    /// The services whose images this build uses, so that they must be built first.
    pub bases: BTreeSet<String>,
    /// The Dockerfile, with the private tags of the `bases`. `None` if it names none of them.
    redirected_dockerfile: Option<String>,
}

/// The fingerprint of one image's current sources, and the file that notes its last build.
pub struct BuildState {
    file: PathBuf,
    fingerprint: String,
    /// The folders of runs among the sources.
    pub runs: Vec<PathBuf>,
}

impl Builds {
    pub fn of(project: &Project) -> Builds {
        let mut builds = Builds(BTreeMap::new());
        for (name, service) in &project.services {
            let Some(table) = &service.build else {
                continue;
            };
            // A Compose file may be shipped with its images, and without their sources.
            if service.image.is_some() && sources::are_missing(table) {
                continue;
            }

            let build = Build {
                tag: private_tag(&project.name, name, table),
                users_tag: project.image_of(name),
                table: table.clone(),
                bases: BTreeSet::new(),
                redirected_dockerfile: None,
            };
            builds.0.insert(name.clone(), build);
        }

        for name in Vec::from_iter(builds.0.keys().cloned()) {
            builds.link_to_bases(&name);
        }
        builds
    }

    /// Lets a build use the private tags of the other builds whose images it names.
    fn link_to_bases(&mut self, service: &str) {
        let build = &self.0[service];
        let mut bases = BTreeSet::from_iter(services_as_contexts(&build.table));
        bases.retain(|base| self.0.contains_key(base));

        let original = sources::read_dockerfile(&build.table);
        let redirected =
            dockerfile::replace_images(&original, &build.table["args"], &mut |image| {
                // A build that starts from its own name extends the user's image.
                if is_same_image(image, &build.users_tag) {
                    return None;
                }
                let base = self.find_builder(image)?;
                bases.insert(base.to_owned());
                Some(self.0[base].tag.clone())
            });

        let build = self.0.get_mut(service).expect("it was found above");
        build.bases = bases;
        build.redirected_dockerfile = (redirected != original).then_some(redirected);
    }

    /// Returns the service whose build supplies the image of a service. That is usually the service
    /// itself, but it may use the image that another builds.
    pub fn builder_of(&self, project: &Project, service: &str) -> Option<&str> {
        match self.0.get_key_value(service) {
            Some((name, _)) => Some(name),
            None => self.find_builder(&project.image_of(service)),
        }
    }

    fn find_builder(&self, image: &str) -> Option<&str> {
        let mut builds = self.0.iter();
        let (name, _) = builds.find(|(_, build)| is_same_image(image, &build.users_tag))?;
        Some(name)
    }

    /// Returns the builds that a project needs, in stages. Each comes after those of its bases.
    pub fn stages(&self, project: &Project) -> Result<Vec<Vec<&str>>, String> {
        let mut waiting = BTreeSet::new();
        let services = project.services.keys();
        let mut found = Vec::from_iter(services.filter_map(|it| self.builder_of(project, it)));
        while let Some(name) = found.pop() {
            if waiting.insert(name) {
                found.extend(self.0[name].bases.iter().map(String::as_str));
            }
        }

        let mut stages = Vec::new();
        while !waiting.is_empty() {
            let is_ready = |name: &&str| {
                self.0[*name]
                    .bases
                    .iter()
                    .all(|it| !waiting.contains(&**it))
            };
            let stage = Vec::from_iter(waiting.iter().copied().filter(is_ready));
            if stage.is_empty() {
                return Err(format!(
                    "the images of {} are built from each other; remove one `build`",
                    Vec::from_iter(waiting).join(", ")
                ));
            }
            waiting.retain(|name| !stage.contains(name));
            stages.push(stage);
        }
        Ok(stages)
    }

    /// Writes the Compose file that gives each build its private tag, and returns its path.
    pub fn write_override(&self) -> Result<PathBuf, String> {
        let mut services = BTreeMap::new();
        for (name, build) in &self.0 {
            services.insert(
                name,
                json!({ "image": build.tag, "build": build.override_table()? }),
            );
        }

        // Compose would fill in variables, and would append to the list `tags`. JSON has no way to
        // say `!reset`, but Compose reads the file as YAML.
        let text = json!({ "services": services })
            .to_string()
            .replace('$', "$$");
        let text = text.replace(r#""tags":[]"#, r#""tags": !reset []"#);
        write_to_cache(&format!("{}.yaml", short_hash(&text)), &text)
    }
}

impl Build {
    /// Returns the keys of the table `build` that must change.
    fn override_table(&self) -> Result<Json, String> {
        let mut table = json!({});
        if self.table["tags"].is_array() {
            table["tags"] = json!([]);
        }

        match (
            &self.redirected_dockerfile,
            sources::dockerfile_of(&self.table),
        ) {
            (None, _) => {}
            (Some(text), None) => table["dockerfile_inline"] = json!(text),
            (Some(text), Some(original)) => {
                table["dockerfile"] = json!(write_dockerfile(text, &original)?);
            }
        }
        Ok(table)
    }

    /// Computes the fingerprint of the sources. `local` is from [`list_local_images`].
    pub fn state(&self, local: &str) -> Result<BuildState, String> {
        let recipe = format!("{}{}", self.table, sources::read_dockerfile(&self.table));

        // Any image that the recipe mentions may be its base.
        let is_mentioned = |line: &&str| {
            line.split_once(' ')
                .is_some_and(|(name, tag)| recipe.contains(name) && !tag.starts_with(PRIVATE))
        };
        let mut mentioned: Vec<&str> = local.lines().filter(is_mentioned).collect();
        mentioned.sort_unstable();

        let Sources { listing, runs } = Sources::of(&self.table);
        Ok(BuildState {
            file: cache::builds_folder()?.join(short_hash(&self.tag)),
            fingerprint: short_hash(&format!("{recipe}{mentioned:?}{listing}")),
            runs,
        })
    }
}

impl BuildState {
    /// Adds the id of an image that another service has built, and that this build uses.
    pub fn add_base(&mut self, id: &str) {
        self.fingerprint = short_hash(&format!("{} {id}", self.fingerprint));
    }

    /// Returns whether the current sources have given the image with this id, so that it need not
    /// be built again.
    pub fn has_given(&self, id: &str) -> bool {
        fs::read_to_string(&self.file).is_ok_and(|noted| noted == self.note_for(id))
    }

    pub fn note_result(&self, id: &str) {
        // Without the note, the image is built again.
        let _ = fs::write(&self.file, self.note_for(id));
    }

    fn note_for(&self, id: &str) -> String {
        format!("{} {id}\n", self.fingerprint)
    }
}

/// Returns a line for each image that Docker has, with its name, its tag and its id.
pub fn list_local_images() -> String {
    let mut command = Command::new("docker");
    output_of(command.args(["images", "--format", "{{.Repository}} {{.Tag}} {{.ID}}"]))
        .unwrap_or_default()
}

/// Returns the private tag of a build. It depends on the table, so that runs in other checkouts or
/// with other build arguments can build at the same time.
fn private_tag(project: &str, service: &str, table: &Json) -> String {
    // Docker allows fewer names for images than Compose does for services.
    let name = format!("{project}-{service}").to_lowercase();
    let words = name.split(|it: char| !it.is_ascii_alphanumeric());
    let words = Vec::from_iter(words.filter(|word| !word.is_empty()));

    let hash = short_hash(&format!("{service} {table}"));
    format!("{}:{PRIVATE}{hash:.12}", words.join("-"))
}

/// Returns the services that a table `build` names as `service:NAME` in `additional_contexts`.
fn services_as_contexts(table: &Json) -> impl Iterator<Item = String> {
    let places = sources::additional_contexts(table);
    places.filter_map(|place| Some(place.strip_prefix("service:")?.to_owned()))
}

/// Compares two names of images, either of which may leave out Docker's defaults.
fn is_same_image(one: &str, other: &str) -> bool {
    fn shortest(name: &str) -> &str {
        let name = name.strip_prefix("docker.io/").unwrap_or(name);
        let name = name.strip_prefix("library/").unwrap_or(name);
        name.strip_suffix(":latest").unwrap_or(name)
    }
    shortest(one) == shortest(other)
}

/// Writes the replacement for a Dockerfile, and returns its path.
fn write_dockerfile(text: &str, original: &Path) -> Result<PathBuf, String> {
    // BuildKit prefers a list of ignored files next to the Dockerfile to that of the context.
    let ignored = fs::read_to_string(original.with_added_extension("dockerignore")).ok();
    let name = short_hash(&format!("{text}{ignored:?}"));
    if let Some(patterns) = ignored {
        write_to_cache(&format!("{name}.dockerignore"), &patterns)?;
    }
    write_to_cache(&name, text)
}

/// Writes a file into the cache in one step, because another run may be reading it.
fn write_to_cache(name: &str, text: &str) -> Result<PathBuf, String> {
    let path = cache::builds_folder()?.join(name);
    let unfinished = path.with_added_extension(std::process::id().to_string());
    let written = fs::write(&unfinished, text).and_then(|()| fs::rename(&unfinished, &path));
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn project(services: Json) -> Project {
        serde_json::from_value(json!({ "name": "shop", "services": services })).unwrap()
    }

    fn built(image: &str, dockerfile: &str) -> Json {
        json!({ "image": image, "build": { "context": "/", "dockerfile_inline": dockerfile } })
    }

    #[test]
    fn a_build_comes_after_its_bases_and_uses_their_private_tags() {
        let mut project = project(json!({
            "App_": built("app", "FROM base:latest"),
            "base": built("base", "FROM base"),
            "unused": built("unused", "FROM scratch"),
            "worker": { "image": "app" },
            "shipped": { "image": "shipped", "build": { "context": "/no/such/folder" } },
        }));
        let builds = Builds::of(&project);
        project
            .services
            .retain(|name, _| name == "worker" || name == "shipped");

        assert_eq!(builds.stages(&project).unwrap(), [["base"], ["App_"]]);
        let (app, base) = (&builds.0["App_"], &builds.0["base"]);
        assert!(app.tag.starts_with("shop-app:tribunal-"), "{}", app.tag);
        assert_eq!(
            app.redirected_dockerfile,
            Some(format!("FROM {}", base.tag))
        );
        assert_eq!(base.redirected_dockerfile, None);
    }

    #[test]
    fn builds_that_need_each_other_are_refused() {
        let project = project(json!({ "a": built("a", "FROM b"), "b": built("b", "FROM a") }));
        let error = Builds::of(&project).stages(&project).unwrap_err();
        assert!(error.starts_with("the images of a, b are"), "{error}");
    }
}
