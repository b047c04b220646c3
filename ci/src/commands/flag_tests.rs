//! A flag means the same in every command. `docs/flags.md` lists the shared flags, and these tests
//! compare that page with the command line.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use clap::{Arg, Command, CommandFactory};

use super::Cli;

/// Commands that take their shared flags from one type, so that these cannot differ.
const TWINS: [[&str; 2]; 3] = [["run", "soak"], ["check", "explore"], ["convert", "verify"]];

/// The flags in the help, each with the commands that have it.
fn shown_flags() -> BTreeMap<String, BTreeMap<String, Arg>> {
    let mut cli = Cli::command();
    cli.build();
    let mut waiting: Vec<(String, &Command)> = shown_subcommands("", &cli);

    let mut flags: BTreeMap<String, BTreeMap<String, Arg>> = BTreeMap::new();
    while let Some((name, command)) = waiting.pop() {
        let is_own =
            |arg: &&Arg| !arg.is_hide_set() && !arg.is_global_set() && arg.get_id() != "help";
        for arg in command.get_arguments().filter(is_own) {
            if let Some(long) = arg.get_long() {
                let commands = flags.entry(format!("--{long}")).or_default();
                commands.insert(name.clone(), arg.clone());
            }
        }
        waiting.extend(shown_subcommands(&format!("{name} "), command));
    }
    flags
}

fn shown_subcommands<'a>(prefix: &str, command: &'a Command) -> Vec<(String, &'a Command)> {
    let shown = command.get_subcommands().filter(|it| !it.is_hide_set());
    let named = shown.map(|it| (format!("{prefix}{}", it.get_name()), it));
    named.collect()
}

/// The cells of the page's table rows that begin with code, without their backticks.
fn rows_of_the_page() -> Vec<Vec<String>> {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/flags.md");
    let page = fs::read_to_string(page).unwrap();
    let rows = page.lines().filter(|line| line.starts_with("| `"));
    rows.map(cells_of).collect()
}

fn cells_of(row: &str) -> Vec<String> {
    let cells = row.trim_matches('|').split('|');
    cells.map(|cell| cell.trim().replace('`', "")).collect()
}

/// The flags that the page lists, each with its commands.
fn listed_flags() -> BTreeMap<String, BTreeSet<String>> {
    let mut flags = BTreeMap::new();
    for row in rows_of_the_page() {
        if row[0].starts_with("--") {
            let flag = row[0].split(' ').next().unwrap().to_owned();
            flags.insert(flag, row[2].split(", ").map(str::to_owned).collect());
        }
    }
    flags
}

#[test]
fn the_page_lists_every_shared_flag_with_its_commands() {
    let listed = listed_flags();

    let mut shared = BTreeMap::new();
    for (flag, commands) in shown_flags() {
        let names: BTreeSet<String> = commands.into_keys().collect();
        let are_twins = TWINS.iter().any(|twins| names.iter().eq(twins));
        if listed.contains_key(&flag) || (names.len() > 1 && !are_twins) {
            shared.insert(flag, names);
        }
    }
    assert_eq!(listed, shared);
}

#[test]
fn a_shared_flag_has_the_same_syntax_everywhere() {
    let syntax_of = |arg: &Arg| {
        let names = arg
            .get_value_names()
            .filter(|_| arg.get_action().takes_values());
        let value = match names.map(|names| names[0].as_str()) {
            Some("DIR" | "FILE" | "PAGE") => Some("PATH"),
            value => value,
        };
        (arg.get_short(), value.map(str::to_owned))
    };

    let mut differing = Vec::new();
    for (flag, commands) in shown_flags() {
        let forms: BTreeSet<_> = commands.values().map(syntax_of).collect();
        if forms.len() > 1 {
            differing.push(flag);
        }
    }

    // The page explains each of these. `run` can turn off the `trace` of a campaign file.
    assert_eq!(
        differing,
        ["--model", "--reads", "--strength", "--to", "--trace"]
    );
}

#[test]
fn a_former_spelling_means_the_same_as_the_current_one() {
    let cases = [
        ("check raft", "--timeout 3s", "--time-limit 3s"),
        ("simulate raft", "--timeout 3s", "--time-limit 3s"),
        ("check raft", "--seeds 5", "--seed-count 5"),
        ("check raft", "--search reads", "--profile reads"),
        ("check raft", "--from elected", "--prefix elected"),
        ("explore raft", "--from elected", "--prefix elected"),
        ("simulate raft", "--trace file", "--events file"),
        ("run raft", "--test-count 2", "--seed-count 2"),
        ("soak raft", "--keep-all", "--keep all"),
        ("crashes raft", "--keep", "--keep-disks"),
        ("verify file", "--timeout 3s", "--check-timeout 3s"),
        ("verify file", "--memory 1GiB", "--check-memory 1GiB"),
        ("verify file", "--engine zones", "--check-engine zones"),
        ("verify file", "--duplicates drop", "--repeated-lines drop"),
        (
            "convert file --to edn",
            "--duplicates drop",
            "--repeated-lines drop",
        ),
        ("adapter new mine", "--from etcd", "--copy etcd"),
    ];
    let read = |command: &str, flag: &str| {
        let line = format!("tribunal {command} {flag}");
        format!("{:?}", Cli::read(line.split_whitespace()).unwrap())
    };

    for (command, former, current) in cases {
        assert_eq!(read(command, former), read(command, current));
        assert_ne!(read(command, former), read(command, ""));
    }
}

#[test]
fn the_help_shows_no_former_spelling() {
    let shown = shown_flags();
    let rows = rows_of_the_page();
    let former: Vec<_> = rows.iter().filter(|row| row[1].starts_with("--")).collect();
    assert!(!former.is_empty());

    for row in former {
        for command in row[0].split(", ") {
            let is_shown = |flag: &str| shown.get(flag).is_some_and(|it| it.contains_key(command));
            assert!(!is_shown(&row[1]), "{command} {}", row[1]);
            assert!(
                is_shown(row[2].split(' ').next().unwrap()),
                "{command} {}",
                row[2]
            );
        }
    }
}

#[test]
fn the_words_of_a_test_keep_their_spelling() {
    let cli = Cli::read(["tribunal", "soak", "mine", "--", "test", "--keep-all"]).unwrap();
    assert!(format!("{cli:?}").contains(r#"["test", "--keep-all"]"#));
}

#[test]
fn the_flag_of_another_command_leads_to_the_right_one() {
    for (typed, tip) in [
        ("run raft --seeds 1..2", "'--seed-count'"),
        ("run raft --memory 1GB", "'--check-memory'"),
        ("simulate raft --time 1s", "'--time-limit'"),
        ("soak raft --time-limit 1s", "'--for'"),
        ("check raft --jobs 2", "'--threads'"),
    ] {
        let error = Cli::read(format!("tribunal {typed}").split(' ')).unwrap_err();
        assert!(error.to_string().contains(tip), "{typed}: {error}");
    }
}
