//! Parses and prints the steps of a script that run a command:
//!
//! | step | example | succeeds if |
//! |---|---|---|
//! | `run NODES -- COMMAND` | `run n1 -- redis-cli save` | the command exits with 0 |
//! | `expect NODES 'PATTERN' -- COMMAND` | `expect n1 '^role:master$' -- redis-cli info` | its output matches, or with `--not` does not |
//! | `maintenance NAME [NODES]` | `maintenance compact` | the manifest's command with this name succeeds |
//!
//! The step's own flags, such as `--within 5s`, come before the `--`. No shell reads the command.

use std::fmt;
use std::time::Duration;

use clap::Parser;
use tribunal_adapter::readiness::Pattern;
use tribunal_nemesis::schedule::Seconds;

use crate::fault_order::parse_time;
use crate::step::{parse_flags, quote, split_at_dashes, write_after_dashes, write_option};

/// The operators of a POSIX shell that hardly any program takes as an argument. `find` takes `;`.
const SHELL_OPERATORS: [&str; 5] = ["|", "||", "&&", "&", "2>&1"];

#[derive(Clone, Debug, PartialEq)]
pub struct CommandStep {
    /// The nodes at which the command runs, once for each: `all`, or names, nodes and services with
    /// commas.
    pub nodes: String,
    pub program: StepProgram,
    /// The expected output. Without an expectation, the command must exit with 0.
    pub expectation: Option<Expectation>,
    /// The time for which the command is retried until it succeeds.
    pub within: Option<Duration>,
    /// True if the round counts even if the command fails.
    pub is_optional: bool,
    /// True if the script continues while the command runs. The command is killed at the end of the
    /// round.
    pub is_background: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepProgram {
    /// A program and its arguments, with placeholders.
    Words(Vec<String>),
    /// The name of a command under `[maintenance]`.
    Maintenance(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expectation {
    pub pattern: String,
    pub is_negated: bool,
}

// The words between the verb and `--`. `head` has those that are no flags.
#[derive(Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
struct CommandWords {
    #[arg(allow_negative_numbers = true)]
    head: Vec<String>,
    #[arg(long, value_parser = parse_time)]
    within: Option<Duration>,
    #[arg(long)]
    optional: bool,
    #[arg(long, conflicts_with = "within")]
    background: bool,
    #[arg(long)]
    not: bool,
}

impl CommandStep {
    pub(crate) fn parse(verb: &str, words: &[&str]) -> Result<CommandStep, String> {
        let (words, command) = split_at_dashes(words);
        let (has_command, needs_command) = (!command.is_empty(), verb != "maintenance");
        if has_command != needs_command {
            return Err(describe_form(verb));
        }
        check_words(&command)?;

        let given: CommandWords = parse_flags(words)?;
        if verb == "expect" && (given.optional || given.background) {
            return Err("`expect` takes only --within and --not; let `run --background` write to a file in {run}, and expect that".to_owned());
        }
        if verb != "expect" && given.not {
            return Err("only `expect` takes --not".to_owned());
        }

        let mut program = StepProgram::Words(command);
        let mut expectation = None;
        let nodes = match (verb, &given.head[..]) {
            ("run", [nodes]) => nodes,
            ("expect", [nodes, pattern]) => {
                expectation = Some(Expectation::new(pattern, given.not)?);
                nodes
            }
            ("maintenance", [name, nodes @ ..]) if nodes.len() <= 1 => {
                program = StepProgram::Maintenance(name.clone());
                nodes.first().map_or("all", String::as_str)
            }
            _ => return Err(describe_form(verb)),
        };

        Ok(CommandStep {
            nodes: nodes.to_owned(),
            program,
            expectation,
            within: given.within,
            is_optional: given.optional,
            is_background: given.background,
        })
    }

    pub fn verb(&self) -> &'static str {
        match (&self.program, &self.expectation) {
            (StepProgram::Maintenance(_), _) => "maintenance",
            (StepProgram::Words(_), Some(_)) => "expect",
            (StepProgram::Words(_), None) => "run",
        }
    }

    /// Returns the program and its arguments. Empty for maintenance.
    pub fn words(&self) -> &[String] {
        match &self.program {
            StepProgram::Words(words) => words,
            StepProgram::Maintenance(_) => &[],
        }
    }
}

/// Refuses shell operators and misplaced flags, which would only reach the program as further
/// arguments.
fn check_words(command: &[String]) -> Result<(), String> {
    let mut operator = command
        .iter()
        .find(|it| SHELL_OPERATORS.contains(&it.as_str()));
    // `>` can be an argument, so take it for a redirection only before a final file name. Redis'
    // `XREADGROUP` ends in one `>` for each stream, so `> >` is no redirection either.
    if let [.., word, file] = command
        && [">", ">>", "<"].contains(&word.as_str())
        && word != file
    {
        operator = Some(word);
    }
    if let Some(word) = operator {
        return Err(format!(
            "no shell reads `{word}` here; write `-- sh -c '…'`"
        ));
    }

    if command.iter().any(|it| it == "--within") {
        return Err(
            "put --within before `--`; if it is a flag of the program, write `-- sh -c '…'`"
                .to_owned(),
        );
    }
    Ok(())
}

fn describe_form(verb: &str) -> String {
    let form = match verb {
        "run" => "NODES -- COMMAND",
        "expect" => "NODES 'PATTERN' -- COMMAND",
        _ => "NAME NODES",
    };
    format!("expected `{verb} {form}`")
}

impl Expectation {
    fn new(pattern: &str, is_negated: bool) -> Result<Expectation, String> {
        if pattern.is_empty() {
            return Err(
                "an empty pattern matches everything; for no output, write '^$'".to_owned(),
            );
        }
        if let Err(why) = Pattern::new(pattern) {
            let hint = if pattern.contains('{') {
                r"; a pattern has no placeholders, and a brace is `\{`"
            } else {
                ""
            };
            return Err(why + hint);
        }
        Ok(Expectation {
            pattern: pattern.to_owned(),
            is_negated,
        })
    }

    /// Returns the index of the first line that matches the pattern.
    pub fn position_in(&self, lines: &[&str]) -> Option<usize> {
        let pattern = Pattern::new(&self.pattern).ok()?;
        lines.iter().position(|line| pattern.is_match(line))
    }

    /// Returns whether the pattern is in this output. `^` and `$` match at the ends of its lines.
    pub fn is_in(&self, output: &str) -> bool {
        // `m` is the multi-line mode, and `R` lets `\r\n` end a line. The final line break is
        // removed, or `^$` would match an empty line after it.
        let pattern = Pattern::new(&format!("(?mR){}", self.pattern));
        pattern.is_ok_and(|it| it.is_match(output.trim_end_matches(['\r', '\n'])))
    }
}

impl fmt::Display for CommandStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.verb())?;
        if let StepProgram::Maintenance(name) = &self.program {
            write!(f, " {}", quote(name))?;
        }
        write!(f, " {}", self.nodes)?;

        let expectation = self.expectation.as_ref();
        // The pattern has no flag before it.
        write_option(f, "", &expectation.map(|it| &it.pattern))?;
        write_option(f, "--within", &self.within.map(Seconds))?;
        for (flag, is_set) in [
            (" --not", expectation.is_some_and(|it| it.is_negated)),
            (" --background", self.is_background),
            (" --optional", self.is_optional),
        ] {
            if is_set {
                f.write_str(flag)?;
            }
        }
        write_after_dashes(f, self.words())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchors_mean_lines_and_the_last_line_end_begins_none() {
        for (pattern, output, expected) in [
            (
                "^role:master$",
                "# Replication\r\nrole:master\r\nslaves:2\r\n",
                true,
            ),
            ("^1$", "12\n", false),
            ("^$", "", true),
            ("^$", "NOSPACE\n", false),
        ] {
            assert_eq!(
                Expectation::new(pattern, false).unwrap().is_in(output),
                expected,
                "{pattern}"
            );
        }
    }
}
