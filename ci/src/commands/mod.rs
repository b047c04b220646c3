//! Parses the command line, and dispatches to the command.
//!
//! Each command is a module with a `clap::Args` struct and a function
//! `run(args, format) -> anyhow::Result<Conclusion>`. It prints its result with
//! [`output::emit`](tribunal_terminal::output::emit), and returns an [`exit::usage`] error for a mistake of the
//! user. Any other error is a harness failure.
//!
//! A few modules are not commands:
//!
//! | module | holds |
//! |---|---|
//! | [`campaigns`] | all commands that start nodes |
//! | [`child`] | this program as its own child process |
//! | [`help`] | the layout of `--help` and `run -h` |
//! | [`input`] | history files in all formats |
//! | [`maelstrom`] | the flags of Maelstrom, in terms of `run` |
//! | `reference` | the manual's page of commands, which a test writes |
//! | [`shell`] | completions and manual pages |
//! | [`watchdog`] | the end of a check or a simulation that cannot end by itself |

mod adapter;
mod campaigns;
mod check;
mod child;
mod convert;
mod doctor;
mod explore;
#[cfg(feature = "built-in-systems")]
mod files;
mod findings;
#[cfg(test)]
mod flag_tests;
mod help;
mod images;
mod input;
mod killed_runs;
mod list;
mod maelstrom;
mod merge;
mod node;
mod protocol;
#[cfg(test)]
mod reference;
mod report;
mod serve;
mod shell;
mod simulate;
mod suite;
mod verify;
mod watchdog;

use std::ffi::{OsStr, OsString};

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use tracing_subscriber::filter::LevelFilter;
use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_terminal::exit::{self, Conclusion};
use tribunal_terminal::log;
use tribunal_terminal::output::{self, Detail, OutputFormat};

/// Tests distributed systems: checks every reachable state of a small cluster, runs the same code
/// as real processes under faults, and checks what the clients saw.
///
/// Exit codes: 0 valid, 1 invalid, 2 unknown, 254 wrong usage or unreadable input, 255 a failure
/// of Tribunal itself.
#[derive(Parser, Debug)]
#[command(
    name = "tribunal",
    version,
    args_override_self = true,
    max_term_width = 100
)]
#[command(infer_long_args = false)]
pub struct Cli {
    /// Print tables, or one JSON object on stdout
    #[arg(
        long,
        global = true,
        value_enum,
        default_value_t,
        value_name = "FORMAT"
    )]
    pub format: OutputFormat,
    /// Print all tables of run, replay, shrink and check, and the links of list
    #[arg(long, short, global = true)]
    pub verbose: bool,
    #[command(subcommand)]
    command: CliCommand,
}

#[derive(Subcommand, Debug)]
enum CliCommand {
    /// Run real processes under faults, and check what their clients saw
    Run(Box<campaigns::RunArgs>),
    /// Check every reachable state of a small cluster
    Check(Box<check::CheckArgs>),
    /// Simulate a protocol or any system in virtual time, under random faults
    Simulate(simulate::SimulateArgs),
    /// Step through a protocol in the browser
    Explore(Box<explore::ExploreArgs>),
    /// Restart a node on every disk that a power loss or kill can leave
    Crashes(Box<campaigns::CrashArgs>),
    /// List systems, seeded bugs, faults, workloads and other names
    List(list::ListArgs),
    /// Check recorded histories: files, or the folders of runs
    Verify(Box<verify::VerifyArgs>),
    /// Repeat a run from its folder, to see if its failure is fixed
    Replay(campaigns::ReplayArgs),
    /// Reduce a failure to a short scenario that fails soon
    Shrink(campaigns::ShrinkArgs),
    /// Make varied runs until the time is up, and group the failures
    Soak(Box<campaigns::SoakArgs>),
    /// Keep a system running, for faults that you or your tests inject
    Up(Box<campaigns::UpArgs>),
    /// Inject a fault into a system that is up, or list its faults
    Fault(Box<campaigns::FaultArgs>),
    /// Heal faults of a system that is up, and show their evidence
    Heal(campaigns::HealArgs),
    /// Open a local port that leads to a node of a system that is up
    Port(campaigns::PortArgs),
    /// Stop a system that is up, and show the verdict
    Down(campaigns::DownArgs),
    /// Write the HTML report of a run again
    Report(report::ReportArgs),
    /// Show a folder of runs in the browser
    Serve(serve::ServeArgs),
    /// Describe your own system: create an example, or check yours
    Adapter(adapter::AdapterArgs),
    /// Write a protocol of your own: create an example that works
    Protocol(protocol::ProtocolArgs),
    /// Run a list of commands and compare their verdicts, for CI
    Suite(suite::SuiteArgs),
    /// Join the results of several hosts: table, HTML report, JUnit file
    Merge(merge::MergeArgs),
    /// Convert a recorded history to another format
    Convert(convert::ConvertArgs),
    /// Reproduce published findings about third-party systems
    Findings(findings::FindingsArgs),
    /// Copy files to and from a cluster of the file system `files`
    #[cfg(feature = "built-in-systems")]
    Files(files::FilesArgs),
    /// Show or empty the cache of images for Compose files
    Images(images::ImagesArgs),
    /// Show which faults and networks work on this host
    Doctor,
    /// Print the completions for a shell
    Completions(shell::CompletionsArgs),
    /// Print the manual page, or write one for every command
    Man(shell::ManArgs),
    /// Be the client of a system of others (started by `run`)
    #[command(hide = true)]
    Driver {
        system: String,
        arguments: Vec<String>,
    },
    /// Be one node of a cluster (started by `run`)
    #[command(hide = true)]
    Node(Box<node::NodeOptions>),
}

/// Runs a command line, and returns the exit code.
pub fn main(words: &[OsString]) -> u8 {
    // Probes start this helper many times a second, so handle it before parsing any flags.
    if words
        .get(1)
        .is_some_and(|word| word == tribunal_containers::HELPER_COMMAND)
    {
        return tribunal_containers::run_helper(&words[2..]);
    }

    // An error in JSON names its command, even if the rest of the line cannot be parsed.
    let command_name = words.get(command_index(words));
    let command_name = command_name.map(|word| word.to_string_lossy().into_owned());
    let command_name = command_name.unwrap_or_default();
    let cli = match Cli::read(words.iter().cloned()) {
        Ok(cli) => cli,
        Err(error) => {
            if error.use_stderr() && asks_for_json(words) {
                let error = error.render().to_string();
                let error = exit::first_lines(&error, 1);
                output::print_error(&command_name, error.trim_start_matches("error: "));
            }
            return print_clap_error(&error);
        }
    };

    // `run` starts these two commands as child processes. They give no verdict, and have their own
    // exit codes.
    if let CliCommand::Node(options) = &cli.command {
        return node::run(options);
    }
    if let CliCommand::Driver { system, arguments } = &cli.command {
        return match tribunal_adapter::shipped::drive(system, arguments) {
            Ok(true) => 0,
            Ok(false) => 1,
            // The user sees this error in the log of the node or the client.
            Err(error) => exit::report_error(&exit::usage(error.to_string())),
        };
    }

    log::init(LevelFilter::WARN);
    let format = cli.format;
    match cli.run() {
        Ok(conclusion) => exit::code(conclusion),
        Err(error) => {
            if format == OutputFormat::Json {
                output::print_error(&command_name, &format!("{error:#}"));
            }
            exit::report_error(&error)
        }
    }
}

/// Returns the position of the command, which may come after `--format` and `--verbose`.
fn command_index(words: &[OsString]) -> usize {
    let mut index = 1;
    while let Some(word) = words.get(index).and_then(|word| word.to_str())
        && (word.starts_with("--format") || word == "--verbose" || word == "-v")
    {
        index += if word == "--format" { 2 } else { 1 };
    }
    index
}

/// Returns whether a command line asks for JSON, even if the rest of it is wrong.
fn asks_for_json(words: &[OsString]) -> bool {
    let is_asked = |pair: &[OsString]| pair[0] == "--format" && pair[1] == "json";
    words.iter().any(|word| word == "--format=json") || words.windows(2).any(is_asked)
}

/// Returns the reason why the words after `tribunal` would be refused, if they would be.
pub fn usage_error(words: &[String]) -> Option<String> {
    let words = words.iter().map(String::as_str);
    match Cli::read(std::iter::once("tribunal").chain(words)) {
        Ok(cli) => cli.campaign_error(),
        Err(error) => Some(error.to_string()),
    }
}

/// The value names of flags that take a number, a time or a size.
const QUANTITIES: [&str; 6] = ["N", "R", "S", "TIME", "SIZE", "MS"];

impl Cli {
    /// Parses a command line. Around clap's own work, this does four things:
    ///
    /// 1. It translates Maelstrom's flags, and a former spelling.
    /// 2. It learns the names of the faults that a manifest defines.
    /// 3. It lets quantities take a value such as `-1`, which clap would take for another flag. The
    ///    error can then say that the value is wrong.
    /// 4. It replaces clap's suggestions for a mistyped word.
    pub fn read(words: impl IntoIterator<Item = impl Into<OsString>>) -> Result<Cli, clap::Error> {
        let mut words: Vec<OsString> = words.into_iter().map(Into::into).collect();
        let index = command_index(&words);
        maelstrom::translate(&mut words, index);
        respell_keep_all(&mut words, index);

        let takes_faults =
            |command: &OsString| ["run", "soak", "up"].iter().any(|it| command == it);
        if words.get(index).is_some_and(takes_faults) {
            // A manifest may define faults of its own. `--faults` must know their names before it
            // is parsed.
            tribunal_catalog::declare_faults(words[index + 1..].iter().map(OsString::as_os_str));
        }

        // Allow values that begin with a hyphen only if a negative number was typed. Otherwise a
        // flag that lacks its value would consume the next flag.
        let has_negative_number = words.iter().any(|word| is_negative(word));
        let is_quantity = |arg: &clap::Arg| {
            let name = arg.get_value_names().and_then(|names| names.first());
            name.is_some_and(|name| QUANTITIES.contains(&name.as_str()))
        };
        let parser = help::lay_out(Cli::command(), &words).mut_subcommands(|command| {
            command.mut_args(|arg| {
                let may_be_negative = has_negative_number && is_quantity(&arg);
                let allows_hyphen = arg.is_allow_hyphen_values_set() || may_be_negative;
                arg.allow_hyphen_values(allows_hyphen)
            })
        });

        let matches = parser.try_get_matches_from(&words);
        Cli::from_arg_matches(&matches.map_err(|error| with_suggestion(error, words.get(index)))?)
    }

    /// Returns the reason why a `run` command would be refused before it starts, if it would be.
    pub fn campaign_error(&self) -> Option<String> {
        let CliCommand::Run(args) = &self.command else {
            return None;
        };
        // Some mistakes show only when the faults are read from their file, or generated.
        let plan = args.common.campaign();
        let faults = plan.and_then(|plan| plan.load_schedule());
        faults.err().map(|error| format!("{error:#}"))
    }

    fn run(self) -> anyhow::Result<Conclusion> {
        let detail = if self.verbose {
            Detail::Full
        } else {
            Detail::Summary
        };
        match self.command {
            CliCommand::List(args) => list::run(&args, self.format, detail),
            CliCommand::Check(args) => check::run(*args, self.format, detail),
            CliCommand::Simulate(args) => simulate::run(args, self.format, detail),
            CliCommand::Explore(args) => explore::run(&args, self.format),
            CliCommand::Run(args) => campaigns::run(*args, self.format, detail),
            CliCommand::Crashes(args) => campaigns::crashes(&args, self.format),
            CliCommand::Soak(args) => campaigns::soak(&args, self.format),
            CliCommand::Up(args) => campaigns::up(&args, self.format, detail),
            CliCommand::Fault(args) => campaigns::fault(*args, self.format),
            CliCommand::Heal(args) => campaigns::heal(args, self.format),
            CliCommand::Port(args) => campaigns::port(args, self.format),
            CliCommand::Down(args) => campaigns::down(args, self.format),
            CliCommand::Verify(args) => verify::run(&args, self.format, detail),
            CliCommand::Convert(args) => convert::run(args, self.format),
            CliCommand::Replay(args) => campaigns::replay(args, self.format, detail),
            CliCommand::Shrink(args) => campaigns::shrink(&args, self.format, detail),
            CliCommand::Adapter(args) => adapter::run(args, self.format),
            CliCommand::Protocol(args) => protocol::run(args, self.format),
            #[cfg(feature = "built-in-systems")]
            CliCommand::Files(args) => files::run(args, self.format),
            CliCommand::Findings(args) => findings::run(&args, self.format),
            CliCommand::Report(args) => report::run(&args, self.format),
            CliCommand::Serve(args) => serve::run(&args, self.format),
            CliCommand::Suite(args) => suite::run(args, usage_error, self.format),
            CliCommand::Merge(args) => merge::run(&args, self.format),
            CliCommand::Completions(args) => shell::completions(&args, Cli::command(), self.format),
            CliCommand::Man(args) => shell::man(&args, Cli::command(), self.format),
            CliCommand::Images(args) => images::run(&args, self.format),
            CliCommand::Doctor => doctor::run(self.format),
            CliCommand::Node(_) | CliCommand::Driver { .. } => unreachable!("`main` ran them"),
        }
    }
}

/// Turns the former `soak --keep-all` into `--keep all`. A clap alias cannot supply a value.
fn respell_keep_all(words: &mut [OsString], command_index: usize) {
    let Some([command, rest @ ..]) = words.get_mut(command_index..) else {
        return;
    };
    if command != "soak" {
        return;
    }

    // The user's test follows `--`.
    for word in rest.iter_mut().take_while(|word| *word != "--") {
        if word == "--keep-all" {
            *word = "--keep=all".into();
        }
    }
}

/// Replaces clap's suggestions with ours: for `version`, clap suggests `verify`.
fn with_suggestion(mut error: clap::Error, command_name: Option<&OsString>) -> clap::Error {
    // A clap error holds its details by key. These are the keys of the wrong word and of its
    // suggestion.
    let (typed_key, suggestion_key) = match error.kind() {
        ErrorKind::InvalidSubcommand => (
            ContextKind::InvalidSubcommand,
            ContextKind::SuggestedSubcommand,
        ),
        ErrorKind::UnknownArgument => (ContextKind::InvalidArg, ContextKind::SuggestedArg),
        ErrorKind::InvalidValue => (ContextKind::InvalidValue, ContextKind::SuggestedValue),
        _ => return error,
    };

    let mut cli = Cli::command();
    cli.build();
    let subcommand = command_name.and_then(|name| cli.find_subcommand(name));
    let command = subcommand.unwrap_or(&cli);

    let candidates = match error.get(ContextKind::ValidValue) {
        Some(ContextValue::Strings(values)) => values.clone(),
        _ => subcommands_and_flags(command),
    };
    let suggestion = error.get(typed_key).and_then(|typed| {
        let typed = typed.to_string();
        // Suggest a flag only for a flag.
        let is_alike = |it: &&str| it.starts_with("--") == typed.starts_with("--");
        let alike: Vec<&str> = candidates
            .iter()
            .map(String::as_str)
            .filter(is_alike)
            .collect();
        flag_for_same_idea(&typed, &alike).or_else(|| did_you_mean(&typed, &alike))
    });

    for key in [suggestion_key, ContextKind::Suggested, ContextKind::Usage] {
        error.remove(key);
    }
    if let Some(suggestion) = suggestion {
        error.insert(suggestion_key, ContextValue::String(suggestion.to_owned()));
    } else if is_test_without_dashes(&error, command) {
        let tip = "if that is your test, put `--` before it";
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![tip.into()]),
        );
    }
    error
}

/// Returns the names of a command's visible subcommands, and its long flags.
fn subcommands_and_flags(command: &clap::Command) -> Vec<String> {
    let visible = command.get_subcommands().filter(|it| !it.is_hide_set());
    let names = visible.map(|it| it.get_name().to_owned());
    let flags = command.get_arguments().filter_map(clap::Arg::get_long);
    names.chain(flags.map(|flag| format!("--{flag}"))).collect()
}

/// Returns whether the error is an unexpected word, in a command that takes a test after `--`.
fn is_test_without_dashes(error: &clap::Error, command: &clap::Command) -> bool {
    let typed = error.get(ContextKind::InvalidArg);
    error.kind() == ErrorKind::UnknownArgument
        && typed.is_some_and(|word| !word.to_string().starts_with('-'))
        && command.get_arguments().any(clap::Arg::is_last_set)
}

/// Groups of flags that users mix up, because another command or tool has them. The first in its
/// group that a command has is the best guess: `soak` has `--for`, and also `--time` for each of
/// its runs.
const RELATED_FLAGS: [&[&str]; 4] = [
    &[
        "--for",
        "--time",
        "--time-limit",
        "--check-timeout",
        "--timeout",
        "--duration",
    ],
    &["--seed-count", "--seeds", "--seed"],
    &["--memory", "--check-memory"],
    &["--jobs", "--threads"],
];

/// Returns the command's own flag for what the user seems to mean.
fn flag_for_same_idea(typed: &str, known: &[&str]) -> Option<&'static str> {
    let related = RELATED_FLAGS.iter().find(|flags| flags.contains(&typed))?;
    related.iter().copied().find(|flag| known.contains(flag))
}

fn is_negative(word: &OsStr) -> bool {
    let digits = word.to_str().and_then(|word| word.strip_prefix('-'));
    digits.is_some_and(|digits| digits.starts_with(|c: char| c.is_ascii_digit() || c == '.'))
}

/// Prints help to stdout, and errors in a few lines to stderr.
fn print_clap_error(error: &clap::Error) -> u8 {
    let text = error.render().to_string();
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => {
            return output::print_line(text.trim_end()).map_or(exit::HARNESS, |()| 0);
        }
        // A new user typed only the program's name.
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => eprintln!("{}", text.trim_end()),
        // Keep the error with its advice, and cut what follows.
        _ => eprintln!("{}", exit::first_lines(&text, 7)),
    }
    exit::USAGE
}

#[cfg(test)]
mod tests {
    use tribunal_machine::bugs::Bug;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_last_value_of_a_repeated_flag_counts() {
        let cli = Cli::read([
            "tribunal", "run", "raft", "--format", "json", "--nodes", "3", "--nodes", "7",
            "--format", "human",
        ]);
        let cli = cli.unwrap();
        assert_eq!(cli.format, OutputFormat::Human);
        let CliCommand::Run(args) = cli.command else {
            panic!("not `run`")
        };
        assert_eq!(args.common.campaign().unwrap().system.nodes, 7);
    }

    #[test]
    fn a_campaign_file_can_stand_in_the_place_of_the_system() {
        let folder = tempfile::TempDir::new().unwrap();
        let options_with = |text: &str| {
            let file = folder.path().join("mine.toml");
            std::fs::write(&file, text).unwrap();
            let cli = Cli::read(["tribunal", "run", file.to_str().unwrap(), "--seed", "2"]);
            let CliCommand::Run(args) = cli.unwrap().command else {
                panic!("not `run`")
            };
            args.common.options().unwrap()
        };

        let campaign = options_with("system = 'zab'\nseed = 1");
        assert_eq!(campaign.system.as_deref(), Some("zab"));
        assert_eq!(campaign.seed, Some(2));

        let manifest = options_with("version = 1\nname = 'mine'");
        assert!(manifest.system.unwrap().ends_with("mine.toml"));
    }

    #[test]
    fn a_quantity_below_zero_is_refused_for_what_it_is() {
        for (flag, value) in [("--nodes", "-1"), ("--time", "-5s"), ("--rate", "-0.5")] {
            let error = Cli::read(["tribunal", "run", "raft", flag, value]).unwrap_err();
            let text = error.to_string();
            let why = format!("invalid value '{value}' for '{flag}");
            assert!(text.contains(&why) && !text.contains("-- -"), "{text}");
        }
        let error = Cli::read(["tribunal", "run", "raft", "--nodes", "--seed", "3"]).unwrap_err();
        assert!(
            error
                .to_string()
                .contains("a value is required for '--nodes")
        );
    }

    /// Splits a line into words as a shell would, up to a comment, a pipe or a redirection.
    fn typed(line: &str) -> Vec<String> {
        let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
        for c in line.chars() {
            match (quote, c) {
                (Some(open), _) if c == open => quote = None,
                (None, '\'' | '"') => quote = Some(c),
                (None, '#' | '|' | '>' | '&' | ';') if word.is_empty() => break,
                (None, ' ') => {
                    words.extend((!word.is_empty()).then(|| std::mem::take(&mut word)));
                }
                _ => word.push(c),
            }
        }
        words.extend((!word.is_empty()).then_some(word));
        words
    }

    #[test]
    fn every_command_in_the_manual_can_be_typed() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let folders = ["docs", "docs/reference"].map(|folder| root.join(folder));
        let files = folders
            .iter()
            .flat_map(|folder| std::fs::read_dir(folder).unwrap());
        let mut pages: Vec<_> = files.map(|page| page.unwrap().path()).collect();
        pages.extend(["README.md", "checker/README.md"].map(|page| root.join(page)));
        pages.retain(|page| page.extension().is_some_and(|kind| kind == "md"));
        // The usage lines on that page are not examples.
        pages.retain(|page| !page.ends_with("commands.md"));
        let mut count = 0;
        for page in pages {
            let text = std::fs::read_to_string(&page).unwrap();
            let text = text.replace("cargo run --release -- ", "tribunal ");
            let text = text.replace("\n$ ", "\n");
            // A shell joins these lines too.
            let text = text.replace("\\\n", "");
            // Commands appear in code blocks, and inline between backticks.
            let lines = text.lines().filter(|line| line.starts_with("tribunal "));
            let inline = text.split('`').filter(|code| code.starts_with("tribunal "));
            for line in lines.chain(inline.filter(|code| !code.contains("\n\n"))) {
                let words = typed(&line.replace('\n', " "));
                // Placeholders: `…`, `NET`, or the name of a user's own system.
                let is_placeholder = |word: &String| {
                    word.contains('…') || word == "mykv" || word.chars().all(char::is_uppercase)
                };
                // A command without arguments is only being mentioned, and one with a placeholder
                // cannot be typed as it is.
                let is_no_example = words[1..]
                    .iter()
                    .all(|word| word.chars().all(char::is_lowercase))
                    || words.iter().any(is_placeholder);
                if let Err(error) = Cli::read(&words)
                    && !is_no_example
                    && error.kind() != ErrorKind::DisplayHelp
                {
                    panic!("{}: {line}: {error}", page.display());
                }
                count += 1;
            }
        }
        assert!(count > 150, "{count}");
    }

    mod sweeps {
        use super::*;

        #[test]
        #[ignore = "a sweep: run by .ci/run all"]
        fn the_command_that_shows_each_seeded_bug_can_be_parsed() {
            let words = |command: &'static str, system: &'static str, bug: &Bug| {
                let args = match command {
                    "check" => bug.check_args,
                    _ => bug.run_args,
                };
                let first = ["tribunal", command, system, "--bug", bug.name];
                Cli::read(first.iter().chain(args)).unwrap_or_else(|error| panic!("{error}"))
            };
            let entries = tribunal_catalog::all();
            let rows = || {
                entries
                    .iter()
                    .flat_map(|system| system.model.bugs().iter().map(move |bug| (system, bug)))
            };
            let (mut checked, mut run) = (0, 0);
            // `hosts` lists the commands that find a bug. A bug without any is only described, and
            // cannot be turned on.
            let is_implemented = |bug: &Bug| !bug.hosts.is_empty();
            for (system, bug) in rows().filter(|(_, bug)| is_implemented(bug)) {
                let CliCommand::Check(args) = words("check", system.model.name(), bug).command
                else {
                    panic!("not `check`")
                };
                if let Err(error) = args.model().options(system.model.as_ref()) {
                    panic!("{}: {error}", bug.name);
                }
                checked += 1;
            }
            let can_run = |bug: &Bug| bug.hosts.contains(&"run") || !bug.run_args.is_empty();
            for (system, bug) in
                rows().filter(|(system, bug)| system.server.is_some() && can_run(bug))
            {
                let CliCommand::Run(args) = words("run", system.model.name(), bug).command else {
                    panic!("not `run`")
                };
                let faults = args
                    .common
                    .campaign()
                    .and_then(|campaign| campaign.load_schedule());
                if let Err(error) = faults {
                    panic!("{}: {error:#}", bug.name);
                }
                run += 1;
            }
            assert!(
                checked >= 12 && run >= 5,
                "{checked} to check, {run} to run"
            );
        }
    }
}
