//! Passes the harness's files and variables on to a container.
//!
//! The harness gives each node some environment variables that name files in the folder of the run:
//!
//! - `LD_PRELOAD` and `TRIBUNAL_CLOCK`, for the libraries that clock and disk faults need.
//! - The variables of the SDKs of Antithesis, a testing service whose set-ups Tribunal can run.
//!   They tell a program where to write its assertions.
//!
//! For a container, these variables reach only its *launcher*, the process that starts it. This
//! code runs in the launcher. It mounts the files into the container, and rewrites the variables:
//! the file `x` in the folder of the run becomes `/.tribunal/run/x`.

use std::collections::BTreeMap;
use std::env;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde_json::Value as Json;
use tribunal_adapter::antithesis;
use tribunal_nemesis::container_paths::{below, join};
use tribunal_nemesis::mechanisms::voidstar;

use super::specification::bind;
use crate::layout::Launch;

/// The harness's folder in a container, and the part of it that mirrors the folder of the run.
pub const FOLDER: &str = "/.tribunal";
const RUN_INSIDE: &str = "/.tribunal/run";

/// The folder of a run that has the output of each execution of a test.
const TESTS: &str = "tests";

const PRELOAD: &str = "LD_PRELOAD";
const CLOCK: &str = "TRIBUNAL_CLOCK";

/// The mode of a folder in which every user of a container can write, and none can remove another's
/// files.
const OPEN_FOLDER: u32 = 0o1777;

// The values for the parameter `is_read_only` of a mount.
const READ_ONLY: bool = true;
const WRITABLE: bool = false;

/// The mounts and the environment variables to add to a container.
#[derive(Default)]
pub struct HarnessFiles {
    pub mounts: Vec<Json>,
    pub environment: BTreeMap<String, String>,
}

impl HarnessFiles {
    /// Returns the mounts and variables for the container, from this process's own environment.
    /// `bundle` is the folder that the container runtime gets.
    pub fn share(launch: &Launch, bundle: &Path) -> io::Result<HarnessFiles> {
        let folder_on_host = below(bundle, Path::new(FOLDER));
        fs::create_dir_all(&folder_on_host)?;
        let mut files = HarnessFiles {
            mounts: vec![bind(&folder_on_host, Path::new(FOLDER), WRITABLE)],
            environment: translate(launch, sdk_variables())?,
        };

        // Mount the folder for the node's assertions, and that of the program `stop-faults`. A test
        // calls that program to ask for a period without faults.
        let stop_faults = antithesis::stop_faults_program(&launch.run);
        let mut folders = vec![antithesis::output_folder(&launch.run, &launch.node.name)];
        folders.extend(stop_faults.parent().map(Path::to_owned));
        for folder in folders.iter().filter(|folder| folder.is_dir()) {
            files.add_mount(launch, folder, WRITABLE);
        }
        // An image may bring its own tests, in folders that Antithesis calls templates. These tests
        // run in the container, and write their output to `TESTS`.
        if launch.service.image.templates().is_some() {
            fs::create_dir_all(launch.run.join(TESTS))?;
            files.add_mount(launch, &launch.run.join(TESTS), WRITABLE);
        }

        // `stop-faults` puts its requests here, and any user of the container may call it.
        let requests = antithesis::stop_faults_requests(&launch.run);
        if requests.is_dir() {
            set_mode(&requests, OPEN_FOLDER)?;
        }

        files.add_libraries(launch)?;
        files.replace_voidstar(launch, bundle)?;
        Ok(files)
    }

    /// Preloads those of the harness's libraries that the image can load. A library that needs a
    /// newer glibc, for example, would keep every program in the image from starting.
    fn add_libraries(&mut self, launch: &Launch) -> io::Result<()> {
        let given = env::var(PRELOAD).unwrap_or_default();
        let mut libraries = Vec::new();
        for library in given
            .split(':')
            .map(Path::new)
            .filter(|it| it.starts_with(&launch.run))
        {
            let obstacle = launch.service.image.why_no_preload(&fs::read(library)?);
            if obstacle.is_none() {
                // The container may run as any user, who must be able to read the library.
                set_mode(library, 0o644)?;
                libraries.push(self.add_mount(launch, library, READ_ONLY));
            }
        }
        if libraries.is_empty() {
            return Ok(());
        }

        let service_variables = &launch.service.process.environment;
        libraries.extend(service_variables.get(PRELOAD).cloned());
        self.environment
            .insert(PRELOAD.to_owned(), libraries.join(":"));

        // A program with AddressSanitizer refuses to start if another library is loaded first.
        let options = service_variables
            .get("ASAN_OPTIONS")
            .map_or(String::new(), |existing| format!("{existing}:"));
        self.environment.insert(
            "ASAN_OPTIONS".to_owned(),
            options + "verify_asan_link_order=0",
        );

        // The library reads the shift of the node's clock from this file, which the harness
        // changes.
        if let Some(clock_file) = env::var_os(CLOCK).map(PathBuf::from) {
            set_mode(&clock_file, 0o666)?;
            let inside = self.add_mount(launch, &clock_file, WRITABLE);
            self.environment.insert(CLOCK.to_owned(), inside);
        }
        Ok(())
    }

    /// Mounts our `libvoidstar.so` over the image's. If that library of Antithesis exists, the SDKs
    /// hand their assertions to it. The image's version would swallow them all, and make the run
    /// look valid.
    fn replace_voidstar(&mut self, launch: &Launch, bundle: &Path) -> io::Result<()> {
        let target = Path::new(voidstar::PATH);
        if !launch.service.image.file(target).is_file() {
            return Ok(());
        }
        if voidstar::LIBRARY.is_empty() {
            return Err(io::Error::other(
                "this build of Tribunal cannot replace libvoidstar.so",
            ));
        }

        let replacement = bundle.join("libvoidstar.so");
        fs::write(&replacement, voidstar::LIBRARY)?;
        set_mode(&replacement, 0o755)?;
        self.mounts.push(bind(&replacement, target, READ_ONLY));
        Ok(())
    }

    /// Mounts a path of the run into the container, and returns its path there.
    fn add_mount(&mut self, launch: &Launch, path: &Path, is_read_only: bool) -> String {
        let inside = inside_path(launch, path).unwrap_or_default();
        self.mounts
            .push(bind(path, Path::new(&inside), is_read_only));
        inside
    }
}

/// Returns this process's variables for Antithesis's SDKs.
pub fn sdk_variables() -> BTreeMap<String, String> {
    let value_of = |name: &str| Some((name.to_owned(), env::var(name).ok()?));
    antithesis::VARIABLES
        .into_iter()
        .filter_map(value_of)
        .collect()
}

/// Rewrites the paths in SDK variables to those in the container, and lets all its users write the
/// output.
pub fn translate(
    launch: &Launch,
    variables: BTreeMap<String, String>,
) -> io::Result<BTreeMap<String, String>> {
    let mut translated = BTreeMap::new();
    for (name, value) in variables {
        let path = Path::new(&value);
        if path.starts_with(&launch.run) && path.is_dir() {
            set_mode(path, OPEN_FOLDER)?;
            // The file may not exist yet. The harness sets the permissions of the files that it
            // puts there later.
            let _ = set_mode(&path.join(antithesis::FILE), 0o666);
        }
        translated.extend(inside_path(launch, path).map(|inside| (name, inside)));
    }
    Ok(translated)
}

/// Returns whether a command in the container can get these SDK variables in place of the node's. A
/// test needs its own, or its assertions would count for the node. The variables must name the
/// output folder of a test, and `share` must have mounted that folder.
pub fn can_take(launch: &Launch, variables: &BTreeMap<String, String>) -> bool {
    let is_of_test = variables
        .values()
        .any(|it| Path::new(it).starts_with(launch.run.join(TESTS)));
    is_of_test && launch.service.image.templates().is_some()
}

/// Returns the path that a file of the run has in the container, or `None` for any other file.
fn inside_path(launch: &Launch, path: &Path) -> Option<String> {
    let rest = path.strip_prefix(&launch.run).ok()?;
    Some(
        join(Path::new(RUN_INSIDE), rest)
            .to_string_lossy()
            .into_owned(),
    )
}

pub fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode))
}
