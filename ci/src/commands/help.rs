//! The help that clap cannot lay out by itself: the commands in groups, and the `-h` of large
//! commands on one screen.

use std::ffi::OsString;

use clap::Command;

const START: &str = "\
Start with:
  tribunal run raft          five real nodes under faults; a verdict in a minute
  tribunal adapter new mine  an example to turn into a test of your own system
  tribunal run mine          the same run for it; see docs/tutorial.md
  tribunal check raft        every state of small clusters; takes a minute";

/// The commands, grouped by the user's task, in the order in which they are needed.
const GROUPS: [(&str, &[&str]); 6] = [
    (
        "Test your system",
        &[
            "adapter", "run", "replay", "shrink", "crashes", "report", "serve",
        ],
    ),
    (
        "Inject faults yourself",
        &["up", "fault", "heal", "port", "down"],
    ),
    (
        "Check a protocol",
        &["protocol", "check", "simulate", "explore"],
    ),
    ("Check a history", &["verify", "convert"]),
    ("Run it in CI", &["suite", "soak", "merge"]),
    (
        "Other commands",
        &["list", "doctor", "images", "completions"],
    ),
];

/// The commands that serve the project itself, and that the list omits. They still have their help,
/// their completions and their place in the reference.
#[cfg(test)]
const UPKEEP: [&str; 3] = ["findings", "files", "man"];

/// All commands, in the order of the help.
#[cfg(test)]
pub fn command_names() -> Vec<&'static str> {
    let listed = GROUPS.iter().flat_map(|(_, names)| *names);
    listed.copied().chain(UPKEEP).collect()
}

const SHORT_RUN_HELP: &str = "\
{about-with-newline}
{usage-heading} {usage}

  SYSTEM   A name from `list systems`; a manifest, Compose or campaign file
  COMMAND  Your own test, which runs again and again under faults

  -n, --nodes <N>         Number of nodes in the cluster
  -t, --time <TIME>       Time under load and faults, such as 60s
  -w, --workload <NAME>   Operations of the clients (`tribunal list workloads`)
  -f, --faults <LIST>     Faults to inject (`tribunal list faults`), all or none
  -c, --concurrency <N>   Number of clients that work at the same time
      --rate <R>          Operations per second that all clients aim for
      --set <NAME=VALUE>  Change a setting (`tribunal list settings`)
      --bug <NAME>        Run with a seeded bug (`tribunal list bugs`)
  -s, --seed <S>          Seed of the operations and faults
      --seed-count <N>    Run N times, each time with the next seed
      --campaign <FILE>   Read options and scenarios from a file; flags override
  -o, --out <DIR>         Folder for the results of runs
  -v, --verbose           Print all tables
      --format json       Print one JSON object

`tribunal run --help` lists all options, with their defaults.";

const SHORT_SOAK_HELP: &str = "\
{about-with-newline}
{usage-heading} {usage}

  SYSTEM   A name from `list systems`; a manifest, Compose or campaign file
  COMMAND  Your own test, which runs again and again under faults

      --for <TIME>        Time after which the soak ends, such as 30m
  -f, --faults <LIST>     Faults to pick from (`tribunal list faults`), or all
  -w, --workload <NAME>   Use only this workload (`tribunal list workloads`)
  -n, --nodes <N>         Number of nodes in the cluster
  -t, --time <TIME>       Time of each run under load and faults, such as 60s
      --set <NAME=VALUE>  Change a setting (`tribunal list settings`)
  -s, --seed <S>          Seed of the first run
      --shard <K/N>       Run the K-th of N parts of the seeds, for N hosts
      --keep all          Also keep valid runs and repeated failures
  -o, --out <DIR>         Folder for the results of runs
      --format json       Print one JSON object

`tribunal soak --help` lists all options, with their defaults.";

const SHORT_CHECK_HELP: &str = "\
{about-with-newline}
{usage-heading} {usage}

  SYSTEM  A name from `tribunal list systems`

      --bug <NAME>        Check with a seeded bug (`tribunal list bugs`)
      --bounds <SET>      narrow: without the widest search; wide: with a wider
      --profile <NAME>    Run only this search (`tribunal list profiles`)
      --property <NAME>   Check only this property (`tribunal list properties`)
      --for <TIME>        Go on with further searches until this time is up
      --html <PAGE>       Write the counterexample as an HTML report
  -v, --verbose           Print all tables
      --format json       Print one JSON object

Within your own bounds:
  -n, --nodes <N>         Members of the cluster
      --operations <N>    At most N writes; also --reads, --elections, --crashes
      --set <NAME=VALUE>  Change a setting (`tribunal list settings`)

`tribunal check --help` lists all options, with their defaults.";

const SHORT_VERIFY_HELP: &str = "\
{about-with-newline}
{usage-heading} {usage}

  FILE|RUN  Files in any known format, run folders, Jepsen's `store`, or -

      --spec <SPEC>             Data type or consistency model (`list specs`)
      --level <LEVEL>           Isolation level of transactions (`list levels`)
      --model <MODEL>           Check against a model of your own
      --files together          Check all files as one history
      --html <PATH>             Write the counterexample as an HTML report
      --check-timeout <TIME>    Give up on a file after this time
      --format json             Print one JSON object

If your log is not understood:
      --field <NAME=WHAT>       Meaning of a field, such as who=client
      --op <WORD=OPERATION>     Meaning of an operation, such as upsert=write
      --outcome <WORD=MEANING>  Meaning of a status: ok, fail or info
      --initial <VALUE>         Value of the keys at the start, or unknown

`tribunal verify --help` lists all options, with their defaults.";

const SHORT_EXPLORE_HELP: &str = "\
{about-with-newline}
{usage-heading} {usage}

  SYSTEM|PAGE  A name from `tribunal list systems`, or the HTML report of a
               counterexample that `check` or `simulate` found

      --bug <NAME>         Explore with a seeded bug (`tribunal list bugs`)
  -n, --nodes <N>          Members of the cluster
      --operations <N>     At most N writes; also --reads, --crashes and others
      --set <NAME=VALUE>   Change a setting (`tribunal list settings`)
      --prefix <PREFIX>    Begin after fixed steps, such as `elected`
      --property <NAME>    Check only this property (`tribunal list properties`)
      --processes          Also carry out every step on real processes
      --address <ADDRESS>  Listen here instead of 127.0.0.1:8080

`tribunal explore --help` lists all options, with their defaults.";

const SHORT_CRASHES_HELP: &str = "\
{about-with-newline}
{usage-heading} {usage}

  SYSTEM  A name from `tribunal list systems`, a manifest, or a Compose file

      --kill              Test kills instead of power failures
      --disk <MODEL>      Lose what ext4 and XFS may lose, or what posix may
      --writes <N>        Number of writes that clients perform
  -w, --workload <NAME>   Operations of the clients (`tribunal list workloads`)
  -n, --nodes <N>         Number of nodes, which lose power one at a time
      --set <NAME=VALUE>  Change a setting (`tribunal list settings`)
      --for <TIME>        Time after which the command ends
      --keep-disks        Keep the disk of each violation
  -s, --seed <S>          Seed of the operations and of the disks
      --format json       Print one JSON object

`tribunal crashes --help` lists all options, with their defaults.";

/// The commands with more options than fit on a screen, each with the text that `-h` prints.
const SHORT_HELPS: [(&str, &str); 6] = [
    ("verify", SHORT_VERIFY_HELP),
    ("explore", SHORT_EXPLORE_HELP),
    ("crashes", SHORT_CRASHES_HELP),
    ("run", SHORT_RUN_HELP),
    ("check", SHORT_CHECK_HELP),
    ("soak", SHORT_SOAK_HELP),
];

/// Adds our help layouts to `cli`, which is about to parse `words`.
pub fn lay_out(cli: Command, words: &[OsString]) -> Command {
    let template = main_template(&cli);
    let mut cli = cli.help_template(template);

    // Clap uses one template for both `-h` and `--help`, so set the short one only for `-h`.
    let asked = words.iter().find(|word| *word == "-h" || *word == "--help");
    if asked.is_some_and(|word| word == "-h") {
        for (name, help) in SHORT_HELPS {
            cli = cli.mut_subcommand(name, |command| command.help_template(help));
        }
    }
    cli
}

fn main_template(cli: &Command) -> String {
    let names = GROUPS.iter().flat_map(|(_, names)| *names);
    let width = names.map(|name| name.len()).max().unwrap_or(0);

    let mut groups = String::new();
    for (title, names) in GROUPS {
        groups += &format!("{title}:\n");
        for name in names {
            let about = cli.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            groups += &format!("  {name:width$}  {about}\n");
        }
        groups += "\n";
    }

    format!(
        "{{about-with-newline}}\n{START}\n\n{{usage-heading}} {{usage}}\n\n{groups}Options:\n{{options}}"
    )
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::commands::Cli;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let cli = Cli::command();
        let shown = cli.get_subcommands().filter(|it| !it.is_hide_set());
        let mut commands: Vec<&str> = shown.map(Command::get_name).collect();
        let mut grouped = command_names();

        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }

    #[test]
    fn a_short_help_fits_a_screen() {
        for (name, _) in SHORT_HELPS {
            let help = Cli::read(["tribunal", name, "-h"]).unwrap_err().to_string();

            assert!(help.lines().count() <= 24, "{help}");
            assert!(help.lines().all(|line| line.len() <= 80), "{help}");
        }
    }

    #[test]
    fn a_short_help_names_only_the_flags_of_its_command() {
        let mut cli = Cli::command();
        cli.build();

        for (name, help) in SHORT_HELPS {
            let command = cli.find_subcommand(name).unwrap();
            let lines = help.lines().map(str::trim_start);
            for line in lines.filter(|line| line.starts_with('-')) {
                let is_named = |flag: &clap::Arg| {
                    let short = flag.get_short().map(|short| format!("-{short}, "));
                    let long = flag.get_long().unwrap_or_default();
                    line.starts_with(&format!("{}--{long} ", short.unwrap_or_default()))
                };
                assert!(command.get_arguments().any(is_named), "{name}: {line}");
            }
        }
    }
}
