//! `tribunal adapter new` and `tribunal adapter check`: create and test the manifest and the driver
//! of a user's own system.

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::{Args, Subcommand};
use serde::Serialize;
use tribunal_adapter::manifest_schema::Name;
use tribunal_adapter::shipped;
use tribunal_adapter::skeleton::{self, Language};
use tribunal_catalog::lookup::{self, NameKind};
use tribunal_catalog::maelstrom;
use tribunal_containers::stack::compose_file_in;
use tribunal_plan::UserOptions;
use tribunal_plan::fault_flags::FaultsArg;
use tribunal_plan::node_counts::NodesArg;
use tribunal_plan::types::NetKind;
use tribunal_plan::types::SettingArg;
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output::{self, OutputFormat, shell_path};
use tribunal_terminal::program;
use tribunal_terminal::units::one_of;

use super::campaigns;

/// `tribunal adapter`.
#[derive(Args, Debug)]
pub struct AdapterArgs {
    #[command(subcommand)]
    command: AdapterCommand,
}

#[derive(Subcommand, Debug)]
enum AdapterCommand {
    /// Create a folder with a small example that works, to replace by your system
    New {
        /// The name of the system and its folder, or the path of the folder
        #[arg(value_name = "NAME")]
        folder: PathBuf,
        /// The language of its driver, and of its model
        #[arg(long, default_value = "python", value_name = "LANGUAGE", value_parser = one_of([
            ("python", Language::Python, "Python, with only its standard library"),
            ("rust", Language::Rust, "Rust, built with cargo"),
            ("js", Language::JavaScript, "JavaScript for Node.js, with types for TypeScript"),
            ("go", Language::Go, "Go, with only its standard library"),
        ]))]
        driver: Language,
        /// Write a service with operations of its own and a model of them, not a key-value store
        #[arg(long)]
        model: bool,
        /// Copy a third-party system that comes with this program, such as zookeeper
        #[arg(long = "copy", alias = "from", value_name = "SYSTEM", conflicts_with_all = ["driver", "model"])]
        from: Option<String>,
    },
    /// Check a system step by step: start it, try every operation, pause, kill and stop nodes
    Check {
        /// Its system.toml or Compose file, or the folder that contains it
        file: PathBuf,
        /// Number of nodes; for some services: app=3,etcd=5 [default: as in the file]
        #[arg(long, short = 'n', value_name = "N")]
        nodes: Option<NodesArg>,
        /// Links between nodes: switch, proxy or auto [default: auto]
        #[arg(long, value_name = "KIND")]
        net: Option<NetKind>,
        /// Change a setting of the system, or a variable of a Compose file
        #[arg(long, value_name = "NAME=VALUE")]
        set: Vec<SettingArg>,
        /// Leave these services of a Compose file out
        #[arg(long, value_name = "SERVICES", value_delimiter = ',')]
        without: Vec<String>,
    },
}

/// The folder and the files that `adapter new` wrote, for its JSON output.
#[derive(Serialize)]
struct NewAdapter {
    folder: PathBuf,
    files: Vec<&'static str>,
}

pub fn run(args: AdapterArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    match args.command {
        AdapterCommand::New {
            folder,
            from: Some(original),
            ..
        } => copy(&folder, &original, format),
        AdapterCommand::New {
            folder,
            driver,
            model,
            from: None,
        } => create(&folder, driver, model, format),
        AdapterCommand::Check {
            file,
            nodes,
            net,
            set,
            without,
        } => {
            let system = to_system_argument(file);
            let options = UserOptions {
                system: Some(system.to_string_lossy().into_owned()),
                faults: Some(FaultsArg::NONE),
                nodes,
                net,
                set,
                without,
                ..UserOptions::default()
            };
            campaigns::check_adapter(&options, format)
        }
    }
}

/// Converts the argument of `adapter check` to the argument that `run` takes, which is the name of
/// a system or a path:
///
/// - The name of a shipped system, such as `etcd`, stays a name, unless it is also a file, or a
///   folder with a Compose file. The lookup of a name prefers a folder that has a manifest.
/// - Any other folder stands for the manifest inside it, unless it holds a Compose file.
/// - Any other single word gets `./` in front, so that it is not taken for a name.
fn to_system_argument(given: PathBuf) -> PathBuf {
    let is_shipped = shipped::MANIFESTS
        .iter()
        .any(|(name, _)| given.as_os_str() == *name)
        && !given.is_file()
        && compose_file_in(&given).is_none();
    if is_shipped {
        return given;
    }

    let path = match given.is_dir() && compose_file_in(&given).is_none() {
        true => given.join(tribunal_adapter::manifest::FILE),
        false => given,
    };
    match path.parent() {
        Some(folder) if folder.as_os_str().is_empty() => Path::new(".").join(&path),
        _ => path,
    }
}

/// Writes a small example system, with a driver in `language`, to a new folder.
fn create(
    folder: &Path,
    language: Language,
    has_model: bool,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let write = if has_model {
        skeleton::write_with_model
    } else {
        skeleton::write
    };
    let written = write_folder(folder, |name| write(folder, name, language))?;

    let shown = next_steps(folder, &written.files, has_model);
    output::print_done("adapter", began, written, format, || shown)
}

/// Copies the adapter of the shipped system `original` to a new folder.
fn copy(folder: &Path, original: &str, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let mut known = Vec::from_iter(shipped::MANIFESTS.iter().map(|(name, _)| *name));
    // The Maelstrom adapter cannot be copied: its settings come from Maelstrom's flags.
    known.retain(|name| *name != maelstrom::NAME);
    lookup::find(
        NameKind::Other("third-party system"),
        original,
        &known,
        |name| name,
    )?;
    let written = write_folder(folder, |name| skeleton::write_copy(folder, name, original))?;

    let (program, folder, files) = (
        program::name(),
        shell_path(folder),
        written.files.join(", "),
    );
    let shown = format!(
        "created {folder}/ as a copy of {original}: {files}\ntry it:\n  \
         {program} adapter check {folder}\n  {program} run {folder}"
    );
    output::print_done("adapter", began, written, format, || shown)
}

/// Calls `write` to create the folder. `write` takes the system's name, which is the folder's, and
/// returns the names of the files.
fn write_folder(
    folder: &Path,
    write: impl FnOnce(&str) -> std::io::Result<Vec<&'static str>>,
) -> anyhow::Result<NewAdapter> {
    let name = folder.file_name().unwrap_or(folder.as_os_str());
    let name = Name::new(name.to_string_lossy().into_owned()).map_err(usage)?;

    let files = write(&name.0).map_err(|error| {
        usage(format!(
            "cannot write the folder {}: {error}",
            shell_path(folder)
        ))
    })?;
    Ok(NewAdapter {
        folder: folder.to_owned(),
        files,
    })
}

/// Describes the new folder, and lists the commands that try it.
fn next_steps(folder: &Path, files: &[&str], has_model: bool) -> String {
    let (program, folder) = (program::name(), shell_path(folder));
    let what = if has_model {
        "booking service"
    } else {
        "key-value store"
    };
    let mut text = format!(
        "created {folder}/ with a small {what} that works: {}\ntry it:",
        files.join(", ")
    );

    for manifest in files.iter().filter(|file| file.ends_with("Cargo.toml")) {
        text += &format!("\n  cargo build --release --manifest-path {folder}/{manifest}");
    }
    text += &format!("\n  {program} adapter check {folder}\n  {program} run {folder}");

    if has_model {
        let [right, wrong] = skeleton::MODEL_MISTAKE;
        text += &format!(
            "\nthen break it, so that a restart forgets cancellations:\n  \
             sed -i.bak 's/{right}/{wrong}/' {folder}/server.py\n  {program} run {folder}"
        );
    }
    text
}
