//! A test that keeps the manual's page `docs/reference/commands.md` in step with `--help`.
//!
//! The test generates the page from clap's definition of the command line, and fails if the file
//! differs. With `UPDATE_EXPECT=1`, it rewrites the file instead.
//!
//! The page has an introduction, a table of the global flags, and a section for each command. A row
//! of a table looks like this:
//!
//! ```text
//! | `--seed-count <N>` | Make N runs, each with the next seed. Default: `1`. Formerly `--test-count`. |
//! ```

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

/// Pairs of a command and its *base*: a command further up the page that has most of the same
/// flags. The section of `soak` only names the flags that it shares with `run`, and links to `run`
/// for their descriptions.
const BASE_COMMANDS: [(&str, &str); 2] = [("soak", "run"), ("explore", "check")];

#[test]
fn the_page_of_commands_says_what_the_help_says() {
    let mut cli = Cli::command();
    cli.build();

    let global_flags = cli.get_arguments().filter(|arg| arg.is_global_set());
    let mut page = HEAD.to_owned() + &table(global_flags);
    for name in help::command_names() {
        let command = cli.find_subcommand(name).expect("a command");
        let pair = BASE_COMMANDS.iter().find(|(derived, _)| *derived == name);
        let base = pair.and_then(|(_, base_name)| cli.find_subcommand(base_name));
        page += &section(name, command, base);
    }

    expect_file!["../../../docs/reference/commands.md"].assert_eq(&page);
}

/// Returns the Markdown for a command, in this order:
///
/// 1. its description and its usage line;
/// 2. a table of its arguments, except those that it shares with `base`;
/// 3. the names of the shared flags;
/// 4. the text that its help prints after the flags;
/// 5. a section for each of its subcommands.
fn section(name: &str, command: &Command, base: Option<&Command>) -> String {
    let about = command.get_about().expect("a command has a description");
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage: ");
    let mut text = format!("\n## {name}\n\n{about}.\n\n```text\n{usage}\n```\n");

    // A flag counts as shared only if its whole row is the same, with its help and its default.
    let is_shared = |arg: &&Arg| {
        let mut base_arguments = base.into_iter().flat_map(listed_arguments);
        base_arguments.any(|base_arg| row(base_arg) == row(arg))
    };
    let (shared, unshared): (Vec<&Arg>, Vec<&Arg>) = listed_arguments(command).partition(is_shared);
    if !unshared.is_empty() {
        text += &format!("\n{}", table(unshared));
    }
    if let Some(base) = base {
        let long_names = shared.iter().filter_map(|arg| arg.get_long());
        let flags = Vec::from_iter(long_names.map(|flag| format!("`--{flag}`"))).join(", ");
        let base_name = base.get_name();
        text += &format!("\nIt also has these flags of [`{base_name}`](#{base_name}): {flags}.\n");
    }

    if let Some(remarks) = command.get_after_help().or(command.get_after_long_help()) {
        text += &format!("\n```text\n{remarks}\n```\n");
    }
    for subcommand in command.get_subcommands() {
        if subcommand.get_name() != "help" {
            text += &section(
                &format!("{name} {}", subcommand.get_name()),
                subcommand,
                None,
            );
        }
    }
    text
}

/// Returns the arguments for a command's section: all that its help shows, except those that every
/// command has.
fn listed_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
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

    // A bare `|` would end the cell of a Markdown table.
    let cells = [spelling, meaning(arg)].map(|cell| cell.replace('|', "\\|"));
    format!("| {} |\n", cells.join(" | "))
}

/// Returns the help of an argument as sentences, with its values, its default and its former
/// spellings.
fn meaning(arg: &Arg) -> String {
    let help = arg.get_help().expect("an argument has help").to_string();
    // Some defaults are unknown to clap, because they are not plain values. The help text then
    // describes the default at its end, as in `[default: start, for most systems]`.
    let (about, described_default) = match help.split_once(" [default: ") {
        Some((about, rest)) => (about, rest.strip_suffix(']')),
        None => (help.as_str(), None),
    };
    let mut sentences = vec![about.to_owned()];

    // For a flag without a value, clap still reports values and a default, such as `false`. They
    // would mean nothing to a user.
    let takes_value = arg.get_action().takes_values();
    if takes_value && let Some(values) = possible_values(arg) {
        sentences.push(format!("Values: {values}"));
    }

    let plain_default = arg.get_default_values().first().filter(|_| takes_value);
    let plain_default = plain_default.map(|value| format!("`{}`", value.display()));
    if let Some(default) = described_default.map(str::to_owned).or(plain_default) {
        sentences.push(format!("Default: {default}"));
    }

    // The aliases are the former spellings.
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
        let is_boolean = name.parse::<bool>().is_ok();
        if value.is_hide_set() || is_boolean {
            continue;
        }
        described.push(match value.get_help() {
            Some(help) => format!("`{name}` ({help})"),
            None => format!("`{name}`"),
        });
    }
    Some(described.join(", ")).filter(|text| !text.is_empty())
}
