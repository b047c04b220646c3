//! `tribunal completions` and `tribunal man`.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::builder::PossibleValuesParser;
use clap::{Args, Command};
use clap_complete::Shell;
use clap_mangen::Man;
use serde_json::json;
use tribunal_adapter::shipped;
use tribunal_checker::checkers::Checker;
use tribunal_terminal::exit::{Conclusion, write_error};
use tribunal_terminal::output::{self, OutputFormat};
use tribunal_terminal::output_file::{self, FileKind};

const NAME: &str = "tribunal";

/// `tribunal completions`.
#[derive(Args, Debug)]
#[command(after_help = "\
For bash: tribunal completions bash > ~/.local/share/bash-completion/completions/tribunal
For zsh:  tribunal completions zsh > \"${fpath[1]}/_tribunal\"
For fish: tribunal completions fish > ~/.config/fish/completions/tribunal.fish")]
pub struct CompletionsArgs {
    /// The shell
    pub shell: Shell,
}

/// `tribunal man`.
#[derive(Args, Debug)]
pub struct ManArgs {
    /// Write a page for every command to this folder, instead of printing the first
    pub folder: Option<PathBuf>,
}

pub fn completions(
    args: &CompletionsArgs,
    all: Command,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    let mut text = Vec::new();
    clap_complete::generate(args.shell, &mut with_names(all), NAME, &mut text);
    let text = complete_lists(args.shell, &String::from_utf8_lossy(&text), &fault_names());
    print_text("completions", format, text.into_bytes())
}

fn fault_names() -> Vec<&'static str> {
    let all = tribunal_nemesis::faults().iter();
    let packages = tribunal_nemesis::FaultKind::PACKAGES.iter();
    let packages = packages.map(|(name, _)| *name);
    all.map(|info| info.fault.name()).chain(packages).collect()
}

/// Patches a generated script so that it completes the last name of a comma-separated list. As
/// generated, it supports only one name.
fn complete_lists(shell: Shell, text: &str, names: &[&str]) -> String {
    let list = names.join(" ");
    let (one, several) = match shell {
        Shell::Bash => (
            format!("compgen -W \"{list}\" -- \"${{cur}}\""),
            format!("compgen -P \"${{cur%\"${{cur##*,}}\"}}\" -W \"{list}\" -- \"${{cur##*,}}\""),
        ),
        Shell::Zsh => (format!(":({list})"), format!(":_values -s , fault {list}")),
        Shell::Fish => (
            format!("\"{}\\t''\"", names.join("\\t''\n")),
            format!("\"(__fish_append , {list})\""),
        ),
        _ => return text.to_owned(),
    };
    text.replace(&one, &several)
}

/// Adds the known names as possible values of flags, so that the shell can complete them.
fn with_names(command: Command) -> Command {
    let entries = tribunal_catalog::all();
    let of = |is_one: fn(&tribunal_catalog::SystemEntry) -> bool| -> Vec<&'static str> {
        let ours = entries.iter().filter(|entry| is_one(entry));
        ours.map(|entry| entry.model.name()).collect()
    };
    let others = shipped::MANIFESTS.iter().map(|(name, _)| *name);
    let mut runs = of(|entry| entry.server.is_some());
    runs.extend(others);
    let workloads = tribunal_workload::all()
        .into_iter()
        .map(|workload| workload.name);
    let workloads: Vec<&str> = workloads.collect();
    let bugs = entries.iter().flat_map(|entry| entry.model.bugs());
    // `hosts` lists the commands that can find a seeded bug. A bug without any is only described,
    // and cannot be turned on.
    let bugs = bugs.filter(|bug| !bug.hosts.is_empty());
    let mut bugs: Vec<&str> = bugs.map(|bug| bug.name).collect();
    bugs.sort_unstable();
    bugs.dedup();
    let faults = fault_names();
    let specs: Vec<&str> = Checker::SPECS.iter().map(|spec| spec.name()).collect();
    let systems = [
        ("check", of(|_| true)),
        ("simulate", of(|entry| entry.model.simulates())),
        ("run", runs),
        ("verify", Vec::new()),
    ];
    systems.into_iter().fold(command, |command, (name, known)| {
        command.mut_subcommand(name, |command| {
            command.mut_args(|arg| {
                let names = match arg.get_id().as_str() {
                    "system" => &known,
                    "workload" => &workloads,
                    "bug" => &bugs,
                    "faults" => &faults,
                    "spec" => &specs,
                    _ => return arg,
                };
                arg.value_parser(PossibleValuesParser::new(names.clone()))
            })
        })
    })
}

pub fn man(args: &ManArgs, all: Command, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let Some(folder) = &args.folder else {
        let mut text = Vec::new();
        Man::new(all).render(&mut text)?;
        return print_text("man", format, text);
    };
    std::fs::create_dir_all(folder).map_err(|error| write_error(folder, &error))?;
    // Building gives each subcommand its full name, such as `tribunal-adapter-new`.
    let mut all = all.disable_help_subcommand(true);
    all.build();
    write_manual_pages(&all, folder)?;

    let text = format!("pages: {}\n", folder.display());
    print_text("man", format, text.into_bytes())
}

/// Writes the manual pages of a command and of all its visible subcommands.
fn write_manual_pages(command: &Command, folder: &Path) -> anyhow::Result<()> {
    for subcommand in command.get_subcommands().filter(|it| !it.is_hide_set()) {
        write_manual_pages(subcommand, folder)?;
    }

    let page = Man::new(command.clone());
    let file = folder.join(page.get_filename());
    output_file::write_with(&file, FileKind::ManualPage, |file| page.render(file))
}

fn print_text(
    command: &'static str,
    format: OutputFormat,
    text: Vec<u8>,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    if format == OutputFormat::Human {
        let mut stdout = io::stdout().lock();
        match stdout.write_all(&text).and_then(|()| stdout.flush()) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => return Err(error.into()),
            _ => return Ok(Conclusion::Valid),
        }
    }
    let text = String::from_utf8_lossy(&text);
    output::print_done(command, began, json!({ "text": text }), format, String::new)
}
