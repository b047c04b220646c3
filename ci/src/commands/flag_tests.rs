//! Tests that a flag means the same in every command, and that its former spellings keep working.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Arg, Command, CommandFactory};

use super::Cli;

/// Returns the flags in the help, each with the commands that have it.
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

    // Each of the first four flags has one meaning in two forms, such as a count and a share.
    // `--trace` differs because `run` can turn off the `trace` of a campaign file.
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

    let shown = shown_flags();
    for (command, former, current) in cases {
        assert_eq!(read(command, former), read(command, current));
        assert_ne!(read(command, former), read(command, ""));

        let flag = former.split(' ').next().unwrap();
        let mut commands = shown.get(flag).into_iter().flat_map(BTreeMap::keys);
        let is_in_help = commands.any(|name| command.starts_with(name));
        assert!(!is_in_help, "{command} {flag}");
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
