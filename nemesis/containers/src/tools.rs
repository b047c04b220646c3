//! Finds the programs that containers need. Each error says how to get one.

use std::env;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

const COMPOSE_REMEDY: &str = "install Docker's package docker-compose-plugin, or conda-forge's \
    docker-compose (micromamba install -c conda-forge docker-compose)";

/// The folders in which Docker's packages keep programs that are not on every user's `PATH`.
const OTHER_FOLDERS: [&str; 4] = [
    "/usr/sbin",
    "/usr/local/sbin",
    "/usr/libexec/docker",
    "/usr/libexec/podman",
];

/// The program and the arguments that start Compose.
#[derive(Clone, Debug)]
pub struct ComposeProgram(Vec<PathBuf>);

impl ComposeProgram {
    /// Finds `docker compose`, or else a `docker-compose` newer than version 1.
    pub fn find() -> Result<ComposeProgram, String> {
        let plugin = ComposeProgram(vec!["docker".into(), "compose".into()]);
        let programs = find_all("docker-compose").map(|path| ComposeProgram(vec![path]));

        let mut outdated = None;
        for program in [plugin].into_iter().chain(programs) {
            match output_of(program.command().args(["version", "--short"])) {
                Ok(version) if version.starts_with("1.") => outdated = Some(version),
                Ok(_) => return Ok(program),
                Err(_) => {}
            }
        }

        Err(match outdated {
            Some(version) => format!(
                "docker-compose {} is too old, because it cannot print a file as JSON; {COMPOSE_REMEDY}",
                version.trim()
            ),
            None => {
                format!("neither `docker compose` nor `docker-compose` was found; {COMPOSE_REMEDY}")
            }
        })
    }

    /// Returns the command that starts Compose, without further arguments.
    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.0[0]);
        command.args(&self.0[1..]);
        command
    }
}

/// Checks that Docker's daemon answers this user.
pub fn check_docker() -> Result<(), String> {
    if find_all("docker").next().is_none() {
        return Err("`docker` was not found, which supplies the images; install Docker".to_owned());
    }

    let mut version = Command::new("docker");
    let answer = output_of(version.args(["version", "--format", "{{.Server.Version}}"]));
    answer.map(drop).map_err(|why| {
        format!(
            "Docker does not answer: {why}; start it, and add your user to the group `docker` \
             (sudo usermod -aG docker $USER)"
        )
    })
}

/// Finds an OCI runtime. `runc` comes first, because Docker has it.
pub fn find_runtime() -> Result<PathBuf, String> {
    let found = find_all("runc").chain(find_all("crun")).next();
    found.ok_or_else(|| {
        "neither `runc` nor `crun` was found, which start the containers; try: sudo apt install runc"
            .to_owned()
    })
}

/// Finds the program that Docker starts for `init: true`, or another static program that does the
/// same job.
pub fn find_init() -> Result<PathBuf, String> {
    let mut found = ["docker-init", "tini-static", "catatonit"]
        .into_iter()
        .flat_map(find_all);
    found.next().ok_or_else(|| {
        "`init: true` needs docker-init, which was not found; try: sudo apt install tini".to_owned()
    })
}

/// Returns all programs with this name, in the order of `PATH` and then of `OTHER_FOLDERS`.
pub(crate) fn find_all(name: &str) -> impl Iterator<Item = PathBuf> {
    let mut folders = Vec::from_iter(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    folders.extend(OTHER_FOLDERS.map(PathBuf::from));

    let paths = folders.into_iter().map(move |folder| folder.join(name));
    paths.filter(|path| path.is_absolute() && path.is_file())
}

/// Runs a command to completion. Returns its standard output, or its error message if it fails.
pub(crate) fn output_of(command: &mut Command) -> Result<String, String> {
    let output = run_to_success(command)?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Like [`output_of`], but returns both standard output and standard error.
pub(crate) fn run_to_success(command: &mut Command) -> Result<Output, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("`{program}` cannot be run: {error}"))?;
    if output.status.success() {
        return Ok(output);
    }

    match String::from_utf8_lossy(&output.stderr).trim() {
        "" => Err(format!("`{program}` ended with {}", output.status)),
        complaint => Err(complaint.to_owned()),
    }
}
