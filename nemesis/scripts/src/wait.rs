//! The step `await` of a script, which waits for a condition. This file parses and prints the step:
//!
//! ```text
//! await 25 writes at n1 --within 1s --optional
//! await effect --escalate 100%
//! ```
//!
//! If the condition is not met in time, the round does not count, unless the step is `--optional`.

use std::fmt;
use std::num::NonZero;
use std::time::Duration;

use clap::Parser;
use tribunal_nemesis::schedule::Seconds;
use tribunal_nemesis::{LogPattern, Strength};

use crate::fault_order::parse_time;
use crate::step::{parse_flags, quote, write_option};

const EXPECTED: &str = "expected `25 writes [at NODES]`, `3 requests at NODE`, `open-write [at NODE]`, \
                        `write-traffic at NODES`, `send at NODES`, `responses`, `success`, `service`, `failover`, \
                        `survivors`, `5000 keys`, `100 MB`, `catch-up at NODES`, \
                        `effect`, `leader [at NODES]` or `log 'PATTERN' [at NODES]` after `await`";

#[derive(Clone, Debug, PartialEq)]
pub struct Wait {
    pub condition: Condition,
    /// The nodes whose operations, roles or logs count.
    pub at: Option<String>,
    /// The time limit. Without one, a default that fits the system applies.
    pub within: Option<Duration>,
    /// True if the round continues, and counts, even if the condition is not met.
    pub is_optional: bool,
    /// The strength with which the latest fault is started again if it has had no effect.
    pub escalate: Option<Strength>,
}

/// The condition of an `await` step. The first five are about the clients' operations, and each is
/// waited for as a [`Goal`](crate::observations::Goal).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// This number of writes have been acknowledged.
    Writes(u64),
    /// Clients have sent this number of requests to one node.
    Requests(u64),
    /// A client's write is under way.
    OpenWrite,
    /// Half of the requests that were open have ended.
    Responses,
    /// An operation has succeeded.
    Success,
    /// One of the nodes gets a write from a client, or data from any side while a write is under
    /// way.
    WriteTraffic,
    /// One of the nodes has just sent data to another node.
    Send,
    /// The remaining nodes have taken over any keys or role of the nodes that are down, paused or
    /// cut off.
    Service,
    /// Like `Service`, and the leader must have changed.
    Failover,
    /// Each remaining node serves, as the contract promises.
    Survivors,
    /// The system has accepted this amount of extra data, which the workload does not know of.
    Ballast(Ballast),
    /// Some replicas are close behind the others, while the others continue.
    CatchUp,
    /// The latest fault has taken effect.
    Effect,
    /// A node reports that it leads.
    Leader,
    /// A node has logged a matching line since the latest action of the script began.
    Log(LogPattern),
}

/// Writes that only make the system's state or its log large. The history does not record them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ballast {
    /// A small value under each of this number of new keys.
    Keys(u64),
    /// This number of megabytes, in large values.
    Megabytes(u64),
}

#[derive(Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
struct WaitWords {
    condition: Vec<String>,
    #[arg(long, value_parser = parse_time)]
    within: Option<Duration>,
    #[arg(long)]
    optional: bool,
    #[arg(long)]
    escalate: Option<Strength>,
}

impl Wait {
    pub(crate) fn parse(words: &[&str]) -> Result<Wait, String> {
        let given: WaitWords = parse_flags(words)?;
        let words = Vec::from_iter(given.condition.iter().map(String::as_str));
        let (words, at) = match &words[..] {
            [rest @ .., "at", nodes] => (rest, Some(nodes.to_string())),
            all => (all, None),
        };

        let condition = match words {
            ["log", pattern] => Condition::Log(pattern.parse()?),
            _ => Condition::parse(words, at.is_some()).ok_or(EXPECTED)?,
        };
        if given.escalate.is_some() && condition != Condition::Effect {
            return Err("only `await effect` takes --escalate".to_owned());
        }
        if condition == Condition::Survivors && (given.optional || given.within.is_some()) {
            return Err("`await survivors` takes no flags; its limit is `limits.recovery`".into());
        }

        Ok(Wait {
            condition,
            at,
            within: given.within,
            is_optional: given.optional,
            escalate: given.escalate,
        })
    }
}

impl Condition {
    /// Returns whether the condition waits for the remaining nodes to take over after a fault.
    pub fn is_takeover(self) -> bool {
        matches!(self, Condition::Service | Condition::Failover)
    }

    /// Returns whether the condition can only be met while the clients run.
    pub(crate) fn needs_load(self) -> bool {
        !matches!(
            self,
            Condition::Ballast(_)
                | Condition::Send
                | Condition::Effect
                | Condition::Leader
                | Condition::Log(_)
        )
    }

    /// Parses the words before `at NODES`. `has_nodes` says whether that part follows. Some
    /// conditions require it, some refuse it, and the others allow both.
    fn parse(words: &[&str], has_nodes: bool) -> Option<Condition> {
        let count = |word: &str| word.parse().ok().map(NonZero::get);
        Some(match (words, has_nodes) {
            ([number, "write" | "writes"], _) => Condition::Writes(count(number)?),
            ([number, "request" | "requests"], true) => Condition::Requests(count(number)?),
            (["open-write"], _) => Condition::OpenWrite,
            (["write-traffic"], true) => Condition::WriteTraffic,
            (["send"], true) => Condition::Send,
            (["responses"], false) => Condition::Responses,
            (["success"], false) => Condition::Success,
            (["service"], false) => Condition::Service,
            (["failover"], false) => Condition::Failover,
            (["survivors"], false) => Condition::Survivors,
            ([number, "keys"], false) => Condition::Ballast(Ballast::Keys(count(number)?)),
            ([number, "MB"], false) => Condition::Ballast(Ballast::Megabytes(count(number)?)),
            (["catch-up"], true) => Condition::CatchUp,
            (["effect"], false) => Condition::Effect,
            (["leader"], _) => Condition::Leader,
            _ => return None,
        })
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.condition {
            Condition::Writes(1) => f.write_str("1 write"),
            Condition::Writes(count) => write!(f, "{count} writes"),
            Condition::Requests(1) => f.write_str("1 request"),
            Condition::Requests(count) => write!(f, "{count} requests"),
            Condition::OpenWrite => f.write_str("open-write"),
            Condition::WriteTraffic => f.write_str("write-traffic"),
            Condition::Send => f.write_str("send"),
            Condition::Responses => f.write_str("responses"),
            Condition::Success => f.write_str("success"),
            Condition::Service => f.write_str("service"),
            Condition::Failover => f.write_str("failover"),
            Condition::Survivors => f.write_str("survivors"),
            Condition::Ballast(Ballast::Keys(count)) => write!(f, "{count} keys"),
            Condition::Ballast(Ballast::Megabytes(count)) => write!(f, "{count} MB"),
            Condition::CatchUp => f.write_str("catch-up"),
            Condition::Effect => f.write_str("effect"),
            Condition::Leader => f.write_str("leader"),
            Condition::Log(pattern) => write!(f, "log {}", quote(pattern.as_str())),
        }?;

        write_option(f, "at", &self.at)?;
        write_option(f, "--within", &self.within.map(Seconds))?;
        write_option(f, "--escalate", &self.escalate)?;
        if self.is_optional {
            f.write_str(" --optional")?;
        }
        Ok(())
    }
}
