//! A step of a script: it names some nodes, starts a fault, heals one, waits, or switches the load.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use clap::Parser;
use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::schedule::Seconds;

use crate::fault_order::{parse_kind, parse_time};
use crate::fault_step::FaultStep;
use crate::names::Naming;
use crate::wait::Wait;

/// The first words of the steps that start no fault. A system's own fault may have one of these names,
/// and is then written with `fault` before it.
const VERBS: [&str; 6] = ["heal", "await", "sleep", "hold", "load", "fault"];

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Name(Naming),
    Start(Box<FaultStep>),
    /// Begins to heal faults. It does not wait for their nodes, which may need a later step to get ready.
    Heal(FaultFilter),
    Await(Wait),
    Sleep(Duration),
    /// Sleeps for this percentage of the age of a fault, so that the time fits any system.
    SleepShare(u8, FaultFilter),
    /// Sleeps until the latest fault is so old.
    Hold(Duration),
    /// Holds the clients back until [`Step::LoadOn`], or the end of the round.
    LoadOff,
    LoadOn,
}

/// Selects earlier faults by the words with which they were started. Without any, it selects all.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FaultFilter {
    kind: Option<FaultKind>,
    targets: Option<String>,
}

impl Step {
    pub fn fault(&self) -> Option<&FaultStep> {
        match self {
            Step::Start(fault) => Some(fault),
            _ => None,
        }
    }

    pub fn fault_mut(&mut self) -> Option<&mut FaultStep> {
        match self {
            Step::Start(fault) => Some(fault),
            _ => None,
        }
    }

    pub fn is_timed(&self) -> bool {
        self.fault().is_some_and(|fault| fault.at.is_some())
    }

    /// Whether it refers to the nodes with this name.
    pub fn mentions(&self, name: &str) -> bool {
        let lists = match self {
            Step::Name(naming) => [&naming.among, &naming.except],
            Step::Start(fault) => [&fault.order.target, &fault.order.peer],
            Step::Await(wait) => [&wait.at, &None],
            _ => return false,
        };
        let mut names = lists.into_iter().flatten().flat_map(|it| it.split(','));
        names.any(|it| it == name)
    }
}

impl FromStr for Step {
    type Err = String;

    fn from_str(text: &str) -> Result<Step, String> {
        let words = shlex::split(text).ok_or("a quote is not closed")?;
        let words = Vec::from_iter(words.iter().map(String::as_str));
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
            ["load", ..] if parse_kind("load").is_err() => {
                Err("expected `load off` or `load on`".to_owned())
            }
            ["wait", ..] if parse_kind("wait").is_err() => {
                Err("did you mean `await`, as in `await 25 writes`, or `sleep 2s`?".to_owned())
            }
            ["fault", fault @ ..] => FaultStep::parse(fault).map(Step::from),
            [first, ..] if parse_kind(first).is_ok() => FaultStep::parse(&words).map(Step::from),
            [first, ..] => Err(match did_you_mean(first, &VERBS) {
                Some(verb) => format!("no step begins with `{first}`; did you mean `{verb}`?"),
                None => format!(
                    "`{first}` is not `heal`, `await`, `hold`, `sleep`, `load` or `NAME = …`; {}",
                    parse_kind(first).err().unwrap_or_default()
                ),
            }),
        }
    }
}

impl From<FaultStep> for Step {
    fn from(fault: FaultStep) -> Step {
        Step::Start(Box::new(fault))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Name(naming) => naming.fmt(f),
            Step::Start(fault) if VERBS.contains(&fault.kind().name()) => {
                write!(f, "fault {fault}")
            }
            Step::Start(fault) => fault.fmt(f),
            Step::Heal(filter) => write!(f, "heal{filter}"),
            Step::Await(wait) => write!(f, "await {wait}"),
            Step::Sleep(time) => write!(f, "sleep {}", Seconds(*time)),
            Step::SleepShare(percent, filter) => write!(f, "sleep {percent}% of{filter}"),
            Step::Hold(time) => write!(f, "hold {}", Seconds(*time)),
            Step::LoadOff => f.write_str("load off"),
            Step::LoadOn => f.write_str("load on"),
        }
    }
}

impl FaultFilter {
    fn parse(words: &[&str]) -> Result<FaultFilter, String> {
        let kind = match words {
            [] | [_] => None,
            [kind, _] if let Ok(kind) = parse_kind(kind) => Some(kind),
            _ => return Err("expected targets such as `old`, `a,b` or `kill old`".to_owned()),
        };
        let targets = words.last().map(|it| it.to_string());
        Ok(FaultFilter { kind, targets })
    }

    pub fn selects(&self, fault: &FaultStep) -> bool {
        let has_targets = self.targets.as_ref().is_none_or(|listed| {
            let mut targets = fault.target().split(',');
            targets.all(|target| listed.split(',').any(|it| it == target))
        });
        has_targets && self.kind.is_none_or(|kind| kind == fault.kind())
    }

    /// The filter with only the targets that these steps hold. `None` if those are all, or none.
    pub fn narrowed_to(&self, steps: &[Step]) -> Option<FaultFilter> {
        let faults = steps.iter().filter_map(Step::fault);
        let selected = faults.filter(|it| it.is_held() && self.selects(it));
        let held = Vec::from_iter(selected.flat_map(|it| it.target().split(',')));

        let listed = self.targets.as_ref()?;
        let left = Vec::from_iter(listed.split(',').filter(|it| held.contains(it))).join(",");
        (!left.is_empty() && left != *listed).then_some(FaultFilter {
            kind: self.kind,
            targets: Some(left),
        })
    }

    /// Whether each of its targets belongs to one of these faults, and there is any.
    pub(crate) fn is_covered_by(&self, selected: &[&FaultStep]) -> bool {
        let known = Vec::from_iter(selected.iter().flat_map(|it| it.target().split(',')));
        let mut listed = self.targets.iter().flat_map(|it| it.split(','));
        !known.is_empty() && listed.all(|it| known.contains(&it))
    }
}

impl fmt::Display for FaultFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_option(f, "", &self.kind)?;
        write_option(f, "", &self.targets)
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

/// Writes a space, the word that introduces a value if it has one, and the value.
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
        _ if value.starts_with('-') => "=",
        _ => " ",
    };
    write!(f, " {word}{separator}{}", quote(&value))
}

/// No shell sees a step, so `*` and `>` need no quotes.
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
            "crash-at n2 --crash send:vote#3 --lag 0.05s --for 1s",
            "heal",
            "heal partition old",
            "await 25 writes at old --within 1s --optional",
            "await 1 request at old",
            "await open-write",
            "await effect --within 2.5s --escalate 100%",
            "sleep 20% of old",
            "hold 3.5s",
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
            ("old = boss", "`leader`"),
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
