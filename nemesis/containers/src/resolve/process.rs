//! Resolves the first process of a container, from the Compose file and else from the image. `file`
//! is the service's entry in the Compose file, and `config` is the configuration of its image.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::service::ServiceSource;
use crate::compose::keys::{FURTHER_CAPABILITIES, USUAL_CAPABILITIES, capability_name};
use crate::compose::schema::{Ulimit, Word};
use crate::stack::ContainerProcess;
use crate::tools;

// Docker's defaults.
const USUAL_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const USUAL_SHARED_MEMORY: u64 = 64 << 20;

impl ServiceSource<'_> {
    pub(super) fn process(&self) -> Result<ContainerProcess, String> {
        let (file, config) = (self.file, self.config);
        let (entry_point, command) = self.command_parts();
        if entry_point.is_empty() && command.is_empty() {
            return Err("neither it nor its image has a command".to_owned());
        }

        let environment = self.environment();
        let folder = file.working_dir.as_ref().unwrap_or(&config.working_dir);
        let folder = Path::new("/").join(folder);
        // Find the files of the service's programs, which the harness can then inspect. Either word
        // may name the server, because an entry point can be a script that runs the command.
        let names = entry_point.first().into_iter().chain(command.first());
        let programs =
            names.filter_map(|name| self.find_program(name, &environment["PATH"], &folder));

        let sysctls = file
            .sysctls
            .iter()
            .map(|(name, value)| (name.clone(), value.text()));
        let limits = file
            .ulimits
            .iter()
            .map(|(name, limit)| (name.clone(), soft_and_hard(limit)));
        let shared_memory = file
            .shm_size
            .as_ref()
            .and_then(|size| size.text().parse().ok());

        Ok(ContainerProcess {
            programs: programs.collect(),
            arguments: [entry_point, command].concat(),
            environment,
            user: file.user.as_ref().unwrap_or(&config.user).clone(),
            groups: file.group_add.iter().map(Word::text).collect(),
            folder: folder.to_string_lossy().into_owned(),
            init: if file.init {
                Some(tools::find_init()?)
            } else {
                None
            },
            capabilities: self.capabilities(),
            limits: limits.collect(),
            sysctls: sysctls.collect(),
            // `tty` keeps a shell alive in the same way as an open input.
            has_input: file.stdin_open || file.others.get("tty").is_some_and(|it| *it == true),
            is_read_only: file.read_only,
            shared_memory: shared_memory.unwrap_or(USUAL_SHARED_MEMORY),
            memory_limit: self.memory_limit(),
        })
    }

    /// Returns the entry point and the command. An entry point in the file drops the image's
    /// command.
    fn command_parts(&self) -> (Vec<String>, Vec<String>) {
        let own_entry_point = self.file.entrypoint.clone();
        let has_own_program = own_entry_point.as_ref().is_some_and(|it| !it.is_empty());

        let mut command = self.file.command.clone().unwrap_or_default();
        if command.is_empty() && !has_own_program {
            command = self.config.cmd.clone().unwrap_or_default();
        }

        let mut entry_point = own_entry_point
            .or(self.config.entrypoint.clone())
            .unwrap_or_default();
        // In Docker, `entrypoint: [""]` removes the image's entry point.
        if entry_point == [""] {
            entry_point.clear();
        }
        (entry_point, command)
    }

    fn environment(&self) -> BTreeMap<String, String> {
        let mut environment = BTreeMap::from([("PATH".to_owned(), USUAL_PATH.to_owned())]);
        let of_image = self
            .config
            .env
            .iter()
            .flatten()
            .filter_map(|it| it.split_once('='));
        environment.extend(of_image.map(|(name, value)| (name.to_owned(), value.to_owned())));

        for (name, value) in &self.file.environment {
            match value {
                Some(value) => drop(environment.insert(name.clone(), value.clone())),
                // A variable that Compose could not resolve is unset.
                None if name != "PATH" => drop(environment.remove(name)),
                None => {}
            }
        }
        environment
    }

    /// Finds a program's file in the image: on `search_path`, or relative to `folder` if its name
    /// has a slash.
    fn find_program(&self, name: &str, search_path: &str, folder: &Path) -> Option<PathBuf> {
        let mut folders: Vec<&Path> = search_path.split(':').map(Path::new).collect();
        if name.contains('/') {
            folders = vec![folder];
        }
        let mut files = folders
            .iter()
            .map(|folder| self.image.file(&folder.join(name)));
        files.find(|file| file.is_file())
    }

    fn memory_limit(&self) -> Option<u64> {
        let resources = self.file.deploy.others.get("resources");
        let of_deploy =
            resources.and_then(|it| Word::deserialize(it.pointer("/limits/memory")?).ok());
        let limit = of_deploy.as_ref().or(self.file.mem_limit.as_ref())?;
        limit.text().parse().ok().filter(|bytes| *bytes > 0)
    }

    fn capabilities(&self) -> Vec<String> {
        let has = |list: &[String], name: &str| list.iter().any(|it| capability_name(it) == name);
        let (added, dropped) = (&self.file.cap_add, &self.file.cap_drop);

        // A capability that is named outranks `ALL`.
        let is_granted = |name: &&str| {
            let is_usual = USUAL_CAPABILITIES.contains(name) && !has(dropped, "ALL");
            has(added, name) || (is_usual || has(added, "ALL")) && !has(dropped, name)
        };
        let all = USUAL_CAPABILITIES.into_iter().chain(FURTHER_CAPABILITIES);
        all.filter(is_granted)
            .map(|name| format!("CAP_{name}"))
            .collect()
    }
}

/// Returns the soft and the hard limit. The cast turns -1 into the highest number, which the kernel
/// takes as unlimited.
fn soft_and_hard(limit: &Ulimit) -> (u64, u64) {
    match *limit {
        Ulimit::Both(value) => (value as u64, value as u64),
        Ulimit::Each { soft, hard } => (soft as u64, hard as u64),
    }
}
