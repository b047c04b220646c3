//! Writes `docs/reference/commands.md` from the command line, so that the page says what `--help` says.

use clap::{Arg, Command, CommandFactory};
use expect_test::expect_file;

use super::{Cli, help};

const HEAD: &str = "\
# Commands

<!-- A test writes this page from the help texts: UPDATE_EXPECT=1 cargo test -p tribunal --lib reference -->

This page lists every command with its flags, as `tribunal help COMMAND` does. `tribunal COMMAND -h` prints the common
ones. A flag means the same in every command that has it, and if you give one twice, the last counts.

A time is a number with a unit, such as `200ms`, `90s` or `8h`. A size is written as `512MiB` or `4GB`.

Former spellings still work, but the help omits them. They are named next to today's flags. Also, `soak --keep-all` is
now `--keep all`, and `check --explore` is now the command `explore`.

Every command takes these flags:

";

/// Pairs of a command and an earlier one whose flags it mostly shares. The later command lists only
/// its own flags.
const RELATIVES: [(&str, &str); 2] = [("soak", "run"), ("explore", "check")];

#[test]
fn the_page_of_commands_says_what_the_help_says() {
    let mut cli = Cli::command();
    cli.build();

    let global_flags = cli.get_arguments().filter(|arg| arg.is_global_set());
    let mut page = HEAD.to_owned() + &table(global_flags);
    for name in help::command_names() {
        let command = cli.find_subcommand(name).expect("a command");
        let relative = RELATIVES.iter().find(|(later, _)| *later == name);
        let relative = relative.and_then(|(_, earlier)| cli.find_subcommand(earlier));
        page += &section(name, command, relative);
    }

    expect_file!["../../../docs/reference/commands.md"].assert_eq(&page);
}

fn section(name: &str, command: &Command, relative: Option<&Command>) -> String {
    let about = command.get_about().expect("a command has a description");
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage: ");
    let mut text = format!("\n## {name}\n\n{about}.\n\n```text\n{usage}\n```\n");

    let is_shared = |arg: &&Arg| {
        let mut theirs = relative.into_iter().flat_map(own_arguments);
        theirs.any(|other| row(other) == row(arg))
    };
    let (shared, own): (Vec<&Arg>, Vec<&Arg>) = own_arguments(command).partition(is_shared);
    if !own.is_empty() {
        text += &format!("\n{}", table(own));
    }
    if let Some(relative) = relative {
        let flags = shared.iter().filter_map(|arg| arg.get_long());
        let flags = Vec::from_iter(flags.map(|flag| format!("`--{flag}`"))).join(", ");
        let relative = relative.get_name();
        text += &format!("\nIt also has these flags of [`{relative}`](#{relative}): {flags}.\n");
    }

    if let Some(remarks) = command.get_after_help().or(command.get_after_long_help()) {
        text += &format!("\n```text\n{remarks}\n```\n");
    }
    for inner in command.get_subcommands() {
        if inner.get_name() != "help" {
            text += &section(&format!("{name} {}", inner.get_name()), inner, None);
        }
    }
    text
}

/// The arguments in the help of a command, without those that every command has.
fn own_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_common = |arg: &Arg| ["help", "format", "verbose"].contains(&arg.get_id().as_str());
    let arguments = command.get_arguments();
    arguments.filter(move |arg| !arg.is_hide_set() && !is_common(arg))
}

fn table<'a>(arguments: impl IntoIterator<Item = &'a Arg>) -> String {
    let rows: String = arguments.into_iter().map(row).collect();
    format!("| argument | meaning |\n|---|---|\n{rows}")
}

fn row(arg: &Arg) -> String {
    let short = arg.get_short().map(|short| format!("`-{short}`, "));
    let spelling = format!("{}`{arg}`", short.unwrap_or_default());

    let cells = [spelling, meaning(arg)].map(|cell| cell.replace('|', "\\|"));
    format!("| {} |\n", cells.join(" | "))
}

/// Returns the help of an argument as sentences, with its values, its default and its former
/// spellings.
fn meaning(arg: &Arg) -> String {
    let help = arg.get_help().expect("an argument has help").to_string();
    // If a default is not a plain value, the help text describes it at its end.
    let (about, described_default) = match help.split_once(" [default: ") {
        Some((about, rest)) => (about, rest.strip_suffix(']')),
        None => (help.as_str(), None),
    };
    let mut sentences = vec![about.to_owned()];

    let takes_value = arg.get_action().takes_values();
    if takes_value && let Some(values) = possible_values(arg) {
        sentences.push(format!("Values: {values}"));
    }

    let plain_default = arg.get_default_values().first().filter(|_| takes_value);
    let plain_default = plain_default.map(|value| format!("`{}`", value.display()));
    if let Some(default) = described_default.map(str::to_owned).or(plain_default) {
        sentences.push(format!("Default: {default}"));
    }

    for alias in arg.get_all_aliases().unwrap_or_default() {
        sentences.push(format!("Formerly `--{alias}`"));
    }
    sentences.join(". ") + "."
}

/// Lists the values of an argument. Returns `None` if it takes any text, or only `true` and
/// `false`.
fn possible_values(arg: &Arg) -> Option<String> {
    let mut described = Vec::new();
    for value in arg.get_possible_values() {
        let name = value.get_name();
        if value.is_hide_set() || name.parse::<bool>().is_ok() {
            continue;
        }
        described.push(match value.get_help() {
            Some(help) => format!("`{name}` ({help})"),
            None => format!("`{name}`"),
        });
    }
    Some(described.join(", ")).filter(|text| !text.is_empty())
}
