//! The step of a scenario that starts a fault: its parser, its text, and its conversion to and from
//! the `ScheduledFault` that the nemesis injects.
//!
//! The step takes the arguments of `tribunal fault` (a `FaultOrder`), and some of its own:
//!
//! | step | meaning |
//! |---|---|
//! | `kill n1` | a *held* fault: it has no `--for`, and lasts until a later step heals it |
//! | `pause n1 --for 2s` | the next step waits until the fault is over |
//! | `pause n1 --for 2s --at 5s` | a *timed* fault: it starts in the background, 5 s into the round |
//! | `kill n1 --after write:3 --file 'wal/*'` | waits for a trigger point, the third write under `wal/` |
//! | `kill n1 --within 50ms --optional` | is skipped if it cannot begin within 50 ms |
//! | `crash-at n1 --crash send:vote#2` | n1 exits after the second vote that it sends |
//! | `partition n1 --link n1,n2` | cuts only the link between n1 and n2 |

use std::fmt;
use std::time::Duration;

use clap::Parser;
use serde_json::{Value, json};
use tribunal_nemesis::schedule::{NodePair, Precursor, ScheduledFault, Seconds, TriggerEvent};
use tribunal_nemesis::{CrashChoice, CrashPlace, FaultKind, Node, node_name};

use crate::fault_order::{FaultOrder, parse_kind, parse_nodes, parse_time};
use crate::step::{parse_flags, write_option};

/// The fields without a comment are those of a [`ScheduledFault`].
#[derive(Parser, Clone, Debug, PartialEq)]
#[command(no_binary_name = true, disable_help_flag = true)]
pub struct FaultStep {
    #[command(flatten)]
    pub order: FaultOrder,
    /// The time of the round at which it starts. The script goes on meanwhile.
    #[arg(long, value_parser = parse_time, requires = "lasts")]
    pub at: Option<Duration>,
    // The event that the fault waits for, usually a trigger point.
    #[arg(long, value_parser = parse_trigger)]
    pub after: Option<TriggerEvent>,
    /// The time for which it waits for its trigger point. Without one, it is skipped unless its nodes are
    /// free and the contract has room for it within this time.
    // That is, without `--after`, the fault is skipped if it cannot begin in this time. It can
    // begin when its nodes run, and the contract allows it on top of the faults that are in place.
    #[arg(long, value_parser = parse_time)]
    pub within: Option<Duration>,
    /// Whether the rarest files stand in for a `--file` that has never had its call, as after a fix that
    /// adds a temporary file.
    // For example, a step waits for a write to `snapshot`, but a fixed server writes `snapshot.tmp`
    // and renames it. The trigger point would never come. With this flag, later rounds wait at the
    // files on which the node makes the awaited system call least often.
    #[arg(long = "or-rarest", requires_all = ["after", "file"], conflicts_with = "at")]
    pub can_change_file: bool,
    // The file call that must come before the trigger point of `--after`.
    #[arg(long, value_parser = parse_precursor)]
    since: Option<Precursor>,
    // The number of the sync at which a power loss happens, counted from the start of the fault.
    #[arg(long, requires = "lasts")]
    sync: Option<u64>,
    // True if the clients pause first, so that the last acknowledged write is known.
    #[arg(long)]
    pub(crate) quiet: bool,
    // The output of a built-in node after which `crash-at` ends it: a kind of message or disk write
    // (`output`), and which one of that kind, counted from 1 (`ordinal`).
    #[arg(long)]
    crash: Option<CrashChoice>,
    // The time between the crash of the first target and the kill of the others.
    #[arg(long, value_parser = parse_time, requires = "crash")]
    lag: Option<Duration>,
    /// Each has two names or nodes, with a comma.
    // The links that a partition cuts. An end is a node, or a name that an earlier step has bound,
    // such as `old` after `old = leader`.
    #[arg(long = "link", conflicts_with = "peer")]
    pub links: Vec<String>,
}

impl FaultStep {
    pub(crate) fn parse(words: &[&str]) -> Result<FaultStep, String> {
        let step: FaultStep = parse_flags(words)?;
        parse_kind(step.order.kind.as_deref().unwrap_or_default())?;
        let allows_skipping = step.order.is_optional && step.at.is_none();
        if step.may_be_skipped() && !allows_skipping {
            return Err(
                "expected --within only with --after, or with --optional and no --at".into(),
            );
        }
        Ok(step)
    }

    /// Returns the step for a fault of a schedule, with its time and its length.
    pub fn timed(fault: &ScheduledFault) -> FaultStep {
        let crash = fault.crash.as_ref();
        FaultStep {
            order: FaultOrder::of(fault),
            at: Some(fault.at),
            after: fault.after,
            within: None,
            can_change_file: false,
            since: fault.since.clone(),
            sync: fault.sync,
            quiet: fault.quiet,
            crash: crash.map(|place| CrashChoice {
                output: place.after.clone(),
                ordinal: Some(place.ordinal),
            }),
            lag: crash.map(|place| place.lag).filter(|lag| !lag.is_zero()),
            links: fault.links.iter().map(format_link).collect(),
        }
    }

    /// Returns the step for a fault that starts at once, and stays until it is healed.
    pub fn held(fault: &ScheduledFault) -> FaultStep {
        let mut step = FaultStep::timed(fault);
        step.at = None;
        // `--sync` requires `--for`, which a held fault lacks.
        step.sync = None;
        step.order.lasts = None;
        step
    }

    pub fn kind(&self) -> FaultKind {
        let word = self.order.kind.as_deref().unwrap_or_default();
        parse_kind(word).expect("a step is only made for a known kind")
    }

    pub fn target(&self) -> &str {
        self.order.target.as_deref().unwrap_or_default()
    }

    pub fn is_held(&self) -> bool {
        self.order.lasts.is_none()
    }

    /// Returns whether the fault is skipped if it cannot begin in the time of `--within`.
    pub fn may_be_skipped(&self) -> bool {
        self.within.is_some() && self.after.is_none()
    }

    /// Parses the links, and refuses a target that is no end of any, since the fault would never
    /// touch it.
    fn checked_links(&self) -> Result<Vec<NodePair>, String> {
        let links: Vec<NodePair> = self
            .links
            .iter()
            .map(|it| parse_link(it))
            .collect::<Result<_, _>>()?;
        if links.is_empty() || self.target() == "all" {
            return Ok(links);
        }

        let ends = Vec::from_iter(links.iter().flat_map(|NodePair(one, other)| [*one, *other]));
        if parse_nodes(self.target())?
            .iter()
            .any(|it| !ends.contains(it))
        {
            return Err("expected each target to be an end of a --link; for one link, write `partition n1 n2`".to_owned());
        }
        Ok(links)
    }

    /// Returns the validated fault, for a system with this number of `nodes`. Names such as `old`
    /// must already be replaced by nodes.
    pub(crate) fn to_fault(&self, nodes: Node) -> Result<ScheduledFault, String> {
        let mut fault = self.order.to_fault(&self.checked_links()?, nodes)?;
        fault.at = self.at.unwrap_or_default();
        fault.lasts = self.order.lasts.unwrap_or_default();
        fault.after = self.after;
        fault.since = self.since.clone();
        fault.quiet = self.quiet;
        fault.crash = self.crash.clone().map(|choice| CrashPlace {
            after: choice.output,
            ordinal: choice.ordinal.unwrap_or(1),
            lag: self.lag.unwrap_or_default(),
        });

        // `sync` says when a power loss happens:
        //
        // - With `--sync 3`, it is `Some(3)`: the power fails at the third sync.
        // - With `--after` and `--for`, it is `None`. The power can then fail within the awaited
        //   system call, and tear a write.
        // - Otherwise it keeps the `Some(0)` that `FaultOrder` gives every power loss: at once.
        let has_trigger_and_length = self.after.is_some() && !self.is_held();
        if self.sync.is_some() || has_trigger_and_length {
            fault.sync = self.sync;
        }
        fault.checked(nodes.into())
    }
}

impl fmt::Display for FaultStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let order = &self.order;
        write!(f, "{} {}", self.kind(), self.target())?;
        write_option(f, "", &order.peer)?;

        // The options for the fault's effect.
        write_option(f, "--shape", &order.shape)?;
        for link in &self.links {
            write!(f, " --link {link}")?;
        }
        write_option(f, "--cut", &order.cut)?;
        write_option(f, "--strength", &order.strength)?;
        write_option(f, "--to", &order.to)?;
        write_option(f, "--times", &order.times)?;
        write_option(f, "--clock", &order.clock)?;
        write_option(f, "--error", &order.error)?;
        write_option(f, "--call", &order.call)?;
        write_option(f, "--damage", &order.damage)?;
        write_option(f, "--crash", &self.crash)?;
        write_option(f, "--lag", &self.lag.map(Seconds))?;

        // The options for the fault's timing.
        write_option(f, "--after", &self.after.map(format_trigger))?;
        write_option(f, "--file", &order.file)?;
        write_option(f, "--since", &self.since.as_ref().map(format_precursor))?;
        write_option(f, "--within", &self.within.map(Seconds))?;
        write_option(f, "--sync", &self.sync)?;
        write_option(f, "--for", &order.lasts.map(Seconds))?;
        write_option(f, "--at", &self.at.map(Seconds))?;

        for (flag, is_set) in [
            (" --or-rarest", self.can_change_file),
            (" --quiet", self.quiet),
            (" --main-process", order.is_main_only),
            (" --optional", order.is_optional),
        ] {
            if is_set {
                f.write_str(flag)?;
            }
        }
        Ok(())
    }
}

/// Parses a trigger point. `write:3` stands for a schedule's `{"write": 3}`.
fn parse_trigger(word: &str) -> Result<TriggerEvent, String> {
    let event = match word.split_once(':') {
        None => json!({ word: 1 }),
        Some(("log", pattern)) => json!({ "log": pattern }),
        Some((name, count)) if let Ok(count) = count.parse::<u64>() => json!({ name: count }),
        Some((name, text)) => json!({ name: text }),
    };
    serde_json::from_value(event).map_err(|why| format!("{why}, as in write:3 or 'log:elected'"))
}

/// Formats a trigger point so that `parse_trigger` reads it back.
fn format_trigger(event: TriggerEvent) -> String {
    let event = json!(event);
    match event.as_object().and_then(|fields| fields.iter().next()) {
        Some((name, Value::String(text))) => format!("{name}:{text}"),
        Some((name, count)) => format!("{name}:{count}"),
        None => unreachable!("each event is an object with one field"),
    }
}

/// Parses the value of `--since`, such as `create:snap/*`.
fn parse_precursor(word: &str) -> Result<Precursor, String> {
    let expected = "expected a call and its files, such as create:snap/*";
    let (call, file) = word.split_once(':').ok_or(expected)?;
    Ok(Precursor {
        call: call.parse().or(Err(expected))?,
        file: file.to_owned(),
    })
}

fn format_precursor(precursor: &Precursor) -> String {
    format!("{}:{}", precursor.call, precursor.file)
}

fn format_link(NodePair(one, other): &NodePair) -> String {
    format!("{},{}", node_name(*one), node_name(*other))
}

fn parse_link(word: &str) -> Result<NodePair, String> {
    let (one, other) = word.split_once(',').ok_or("expected two nodes: n1,n2")?;
    NodePair::try_from([one.to_owned(), other.to_owned()])
}
