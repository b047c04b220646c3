//! A step of a script: it names some nodes, starts a fault, heals one, waits, runs a command,
//! starts a node, or switches the load. A *script* is the list of steps of a scenario:
//!
//! ```text
//! old = leader         Name
//! partition old        Fault
//! await 25 writes      Await
//! heal                 Heal
//! ```
//!
//! This file parses a step from its line, and writes it back. Except in `NAME = …`, the first word
//! decides its kind: it is one of the `VERBS`, or else the name of a fault.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use clap::Parser;
use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_nemesis::schedule::Seconds;

use crate::command_step::CommandStep;
use crate::fault_order::{parse_kind, parse_time};
use crate::fault_step::FaultStep;
use crate::heal::FaultFilter;
use crate::names::{Naming, placeholders_of};
use crate::start_step::StartStep;
use crate::wait::Wait;

/// The first words of the steps that start no fault. A manifest may give a fault of its own one of
/// these names. Such a step is written with `fault` before it, which always means a fault.
const VERBS: [&str; 10] = [
    "heal",
    "await",
    "sleep",
    "hold",
    "load",
    "run",
    "expect",
    "maintenance",
    "start",
    "fault",
];

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Chooses nodes, and gives them a name for later steps.
    Name(Naming),
    Fault(Box<FaultStep>),
    /// Begins to heal faults. It does not wait for their nodes, which may need a later step to get ready.
    Heal(FaultFilter),
    Await(Wait),
    Command(CommandStep),
    Start(StartStep),
    Sleep(Duration),
    /// Sleeps for this percentage of the time since the latest matching fault began. After `kill
    /// old` and a failover that took 10 s, `sleep 20% of old` takes 2 s. So the time fits any
    /// system.
    SleepShare(u8, FaultFilter),
    /// Sleeps until the latest fault has this age, so that the fault stays in place for at least
    /// that long.
    Hold(Duration),
    /// Holds the clients back until [`Step::LoadOn`], or the end of the round.
    LoadOff,
    LoadOn,
    /// For the rest of the steps, further clients change new keys through every node, at about this
    /// interval.
    Contention(Duration),
}

impl Step {
    pub fn fault(&self) -> Option<&FaultStep> {
        match self {
            Step::Fault(fault) => Some(fault),
            _ => None,
        }
    }

    pub fn fault_mut(&mut self) -> Option<&mut FaultStep> {
        match self {
            Step::Fault(fault) => Some(fault),
            _ => None,
        }
    }

    /// Returns whether the step is a fault with `--at`, which starts at a fixed time of the round.
    pub fn is_timed(&self) -> bool {
        self.fault().is_some_and(|fault| fault.at.is_some())
    }

    pub fn is_expectation(&self) -> bool {
        matches!(self, Step::Command(command) if command.expectation.is_some())
    }

    /// Returns whether the step does something to the nodes.
    pub fn is_action(&self) -> bool {
        matches!(
            self,
            Step::Fault(_) | Step::Heal(_) | Step::Start(_) | Step::Command(_)
        )
    }

    /// Returns whether only the script's author knows what the step changes, so that no heal can
    /// undo it.
    pub fn is_opaque(&self) -> bool {
        match self {
            // A `maintenance` step has no words. Its command comes from the manifest, not from the
            // script.
            Step::Command(command) => !command.words().is_empty(),
            Step::Start(start) => start.has_other_command(),
            _ => false,
        }
    }

    /// Returns the names, nodes, services and roles that the step lists.
    pub(crate) fn node_words(&self) -> impl Iterator<Item = &str> {
        let lists: Vec<&String> = match self {
            Step::Name(naming) => naming.among.iter().chain(&naming.except).collect(),
            Step::Fault(fault) => fault
                .order
                .target
                .iter()
                .chain(&fault.order.peer)
                .chain(&fault.links)
                .collect(),
            Step::Heal(filter) => filter.targets.iter().collect(),
            Step::Await(wait) => wait.at.iter().collect(),
            Step::Command(command) => vec![&command.nodes],
            Step::Start(start) => vec![&start.nodes],
            _ => Vec::new(),
        };
        lists.into_iter().flat_map(|it| it.split(','))
    }

    /// Returns the step's texts that may have placeholders.
    pub fn templates(&self) -> Vec<&String> {
        match self {
            Step::Command(command) => command.words().iter().collect(),
            Step::Start(start) => start
                .settings
                .iter()
                .map(|(_, value)| value)
                .chain(&start.arguments)
                .collect(),
            _ => Vec::new(),
        }
    }

    /// Returns whether the step refers to the nodes with this name.
    pub fn mentions(&self, name: &str) -> bool {
        let templates = self.templates();
        let has_placeholder =
            placeholders_of(name).any(|(_, text)| templates.iter().any(|it| it.contains(&text)));
        has_placeholder || self.node_words().any(|it| it == name)
    }
}

impl FromStr for Step {
    type Err = String;

    fn from_str(text: &str) -> Result<Step, String> {
        let words = shlex::split(text).ok_or("a quote is not closed")?;
        let words = Vec::from_iter(words.iter().map(String::as_str));
        // `parse_kind` also accepts the faults that the manifest defines. If one of those is called
        // `load` or `start`, for example, the guards skip that verb's arm, so the line is a fault.
        match &words[..] {
            [] => Err("expected a step, such as `kill leader`".to_owned()),
            [name, "=", choice @ ..] => Naming::parse(name, choice).map(Step::Name),
            ["heal", filter @ ..] => FaultFilter::parse(filter).map(Step::Heal),
            ["await", wait @ ..] => Wait::parse(wait).map(Step::Await),
            ["hold", time] => parse_time(time).map(Step::Hold),
            ["sleep", time] => parse_time(time).map(Step::Sleep),
            ["sleep", share, "of", filter @ ..] => {
                let percent = share.strip_suffix('%').and_then(|it| it.parse().ok());
                let percent = percent.ok_or("expected a share, as in `sleep 20% of old`")?;
                Ok(Step::SleepShare(percent, FaultFilter::parse(filter)?))
            }
            [verb @ ("hold" | "sleep"), ..] => Err(format!("expected a time, as in `{verb} 2s`")),
            ["load", "off"] => Ok(Step::LoadOff),
            ["load", "on"] => Ok(Step::LoadOn),
            ["load", "contention", gap] if parse_kind("load").is_err() => {
                parse_time(gap).map(Step::Contention)
            }
            ["load", ..] if parse_kind("load").is_err() => {
                Err("expected `load off`, `load on` or `load contention 30ms`".to_owned())
            }
            [verb @ ("run" | "expect" | "maintenance"), command @ ..]
                if parse_kind(verb).is_err() || command.contains(&"--") =>
            {
                CommandStep::parse(verb, command).map(Step::Command)
            }
            ["start", start @ ..] if parse_kind("start").is_err() => {
                StartStep::parse(start).map(Step::Start)
            }
            ["restart", ..] if parse_kind("restart").is_err() => Err(
                "write `kill NODES --for 0s`, or `terminate NODES --for 0s` for a clean shutdown"
                    .to_owned(),
            ),
            ["wait", ..] if parse_kind("wait").is_err() => {
                Err("did you mean `await`, as in `await 25 writes`, or `sleep 2s`?".to_owned())
            }
            ["fault", fault @ ..] => FaultStep::parse(fault).map(Step::from),
            [first, ..] if parse_kind(first).is_ok() => FaultStep::parse(&words).map(Step::from),
            [first, ..] => Err(match did_you_mean(first, &VERBS) {
                Some(verb) => format!("no step begins with `{first}`; did you mean `{verb}`?"),
                None => format!(
                    "`{first}` is not `heal`, `await`, `hold`, `sleep`, `load`, `run`, `expect`, `start` or `NAME = …`; {}",
                    parse_kind(first).err().unwrap_or_default()
                ),
            }),
        }
    }
}

impl From<FaultStep> for Step {
    fn from(fault: FaultStep) -> Step {
        Step::Fault(Box::new(fault))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Name(naming) => naming.fmt(f),
            Step::Fault(fault) if VERBS.contains(&fault.kind().name()) => {
                write!(f, "fault {fault}")
            }
            Step::Fault(fault) => fault.fmt(f),
            Step::Heal(filter) => write!(f, "heal{filter}"),
            Step::Await(wait) => write!(f, "await {wait}"),
            Step::Command(command) => command.fmt(f),
            Step::Start(start) => start.fmt(f),
            Step::Sleep(time) => write!(f, "sleep {}", Seconds(*time)),
            Step::SleepShare(percent, filter) => write!(f, "sleep {percent}% of{filter}"),
            Step::Hold(time) => write!(f, "hold {}", Seconds(*time)),
            Step::LoadOff => f.write_str("load off"),
            Step::LoadOn => f.write_str("load on"),
            Step::Contention(gap) => write!(f, "load contention {}", Seconds(*gap)),
        }
    }
}

/// Parses words with flags. The error is one line, without the usage of a command.
pub(crate) fn parse_flags<T: Parser>(words: &[&str]) -> Result<T, String> {
    T::try_parse_from(words).map_err(|error| {
        let text = error.render().to_string();
        let lines = text.lines().map(str::trim).filter(|it| !it.is_empty());
        let is_about_command = |line: &&str| {
            ["Usage:", "tip: to pass"]
                .iter()
                .any(|it| line.starts_with(it))
        };
        let cause = Vec::from_iter(lines.take_while(|line| !is_about_command(line))).join(" ");
        cause.replacen("error: ", "", 1).replace(" tip:", ";")
    })
}

/// Returns the words before `--`, and those after it.
pub(crate) fn split_at_dashes<'a>(words: &'a [&'a str]) -> (&'a [&'a str], Vec<String>) {
    let dashes = words.iter().position(|it| *it == "--");
    let (own, rest) = words.split_at(dashes.unwrap_or(words.len()));
    (own, rest.iter().skip(1).map(|it| it.to_string()).collect())
}

pub(crate) fn write_after_dashes(f: &mut fmt::Formatter<'_>, words: &[String]) -> fmt::Result {
    if !words.is_empty() {
        f.write_str(" --")?;
    }
    words
        .iter()
        .try_for_each(|word| write!(f, " {}", quote(word)))
}

/// Writes a space, `word` if it is not empty, and the value. Writes nothing without a value.
pub(crate) fn write_option(
    f: &mut fmt::Formatter<'_>,
    word: &str,
    value: &Option<impl ToString>,
) -> fmt::Result {
    let Some(value) = value.as_ref().map(ToString::to_string) else {
        return Ok(());
    };
    let separator = match word {
        "" => "",
        // After a space, such a value would be taken for a flag.
        _ if value.starts_with('-') => "=",
        _ => " ",
    };
    write!(f, " {word}{separator}{}", quote(&value))
}

/// Quotes a word of a step if necessary. No shell sees a step, so `*` and `>` need no quotes.
pub fn quote(word: &str) -> String {
    let is_special = |letter: char| letter.is_whitespace() || "'\"\\".contains(letter);
    if word.is_empty() || word.starts_with('#') || word.contains(is_special) {
        return format!("'{}'", word.replace('\'', r"'\''"));
    }
    word.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_step_is_written_as_it_was_read() {
        for text in [
            "old = leader",
            "stale = any 2 of db except old,n3",
            "rest = all except old",
            "partition stale --cut reset",
            "partition a b",
            "clock old --clock 'jump -600s' --optional",
            "lost-answers app->db --strength 12% --to COMMIT --times 1",
            "kill n1 --after write:3 --file kind:wal/* --since create:snap/* --within 9s --or-rarest",
            r"kill all --after 'log:it'\''s term (\d+)' --for 0s --at 1.25s",
            "disk-error n1 --file=-odd",
            "kill old --within 0.05s --optional",
            "old = leader or any of db except new",
            "await send at old --within 1s",
            "load contention 0.03s",
            "crash-at n2 --crash send:vote#3 --lag 0.05s --for 1s",
            "heal",
            "heal partition old",
            "await 25 writes at old --within 1s --optional",
            "await 1 request at old",
            "await open-write",
            "await effect --within 2.5s --escalate 100%",
            "sleep 20% of old",
            "hold 3.5s",
            "old = n1,n2",
            "one = follower of db",
            "partition a --link a,n2",
            "await log 'saved snapshot' at n2 --within 5s",
            "await leader at n2",
            "run old --background --optional -- sh -c 'curl {address} | head' -- ''",
            r"expect all '^\d+$' --within 2s --not -- get --key k",
            "maintenance compact old",
            "start n3 --set 'peers=a=1 b=2' --empty -- --force-new-cluster",
        ] {
            assert_eq!(text.parse::<Step>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_wrong_step_gets_its_remedy_in_one_line() {
        for (text, remedy) in [
            ("kil leader", "did you mean kill"),
            ("resume old", "`resume` is not `heal`"),
            ("wait 25 writes", "did you mean `await`"),
            ("await 25 reads", "`25 writes [at NODES]`"),
            ("await 3 requests", "`3 requests at NODE`"),
            ("await failover --escalate 5%", "`await effect`"),
            ("kill", "<TARGET>"),
            ("partition old --cutt reset", "--cut'"),
            ("kill old --at 1s", "--for"),
            ("kill old --after noon", "write:3"),
            ("kill old --within 1s", "--optional"),
            ("old = the boss", "`leader`"),
            ("run n1 etcdctl --version", "`run NODES -- COMMAND`"),
            ("run n1 -- get k | grep v", "sh -c"),
            ("run n1 -- watch k > out", "sh -c"),
            ("expect n1 v -- get k --within 3s", "before `--`"),
            ("expect n1 -- get k", "'PATTERN'"),
            ("expect n1 ( -- get k", "regular expression"),
            ("expect n1 v --optional -- get k", "only --within"),
            ("start n1 --force-new-cluster", "[-- ARGUMENTS]"),
            ("leader = any", "another name"),
            ("sleep 5", "500ms"),
            ("heal a b", "`a,b`"),
        ] {
            let error = text.parse::<Step>().unwrap_err();
            assert!(error.contains(remedy), "{text}: {error}");
            assert_eq!(error.lines().count(), 1, "{error}");
        }
    }
}
