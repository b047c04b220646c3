//! The faults and log lines that may explain a violation. They are saved in `verdict.json`, and
//! printed below the verdict of a failed run:
//!
//! ```text
//! 1 fault from 11.20 s until the violation at 14.05 s:
//!   11.20 s  <a description of the fault> (<its length>)
//! the rarest log lines from those seconds:
//!   13.90 s  n2 +1  became leader (2 times)
//! ```
//!
//! This file only holds and prints them. `trail.rs` has already ranked the faults: the closer to
//! the operations of the counterexample, the higher, with crashes and lost responses above faults
//! that were only close. `rare_lines.rs` has ranked the log lines, mostly by their rarity.
//!
//! A read that a user's model marks `@eventually` need only be right in the end, so its cause may
//! lie long before it. If such reads failed, the faults are ranked by their distance from the
//! changes of the *failing keys*, the keys whose reads were wrong.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use tribunal_checker::brief;
use tribunal_histories::Value;
use tribunal_terminal::output::{joined, plain, wrap_beside};
use tribunal_terminal::units::{HumanTime, plural};

use super::hosts::Hosts;
use super::node_logs::LogTime;

/// The most characters of a node's name. A longer name would leave no room for its log lines.
const NODE_WIDTH_MAX: usize = 24;

/// The faults and log lines around one violation. All times are milliseconds since the history
/// began.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Circumstances {
    /// The start of the *span* in which causes were looked for: the first operation of the
    /// counterexample or, with `changes`, the first change of the key.
    pub from_ms: LogTime,
    /// The end of the span, which is the time of the violation.
    pub until_ms: LogTime,
    /// Set if the wrong read is an `@eventually` read. Such a read depends on work in the
    /// background, such as the update of a cache.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changes: Option<ChangedKey>,
    /// The intervals whose log lines matter most, each as `[from, until]`: those of the
    /// counterexample's operations, and of the likeliest fault. A line within one is *close*.
    pub close_times: Vec<[LogTime; 2]>,
    /// The nearby faults, the likeliest cause first.
    pub faults: Vec<NearbyFault>,
    /// The kinds of log line, the most informative first.
    pub log_lines: Vec<RareLine>,
    /// The nodes whose logs were too long to read in full.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub partial_logs: Vec<String>,
}

/// The key of a wrong `@eventually` read, and the time in which clients changed it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ChangedKey {
    /// `None` if the object has no keys.
    pub key: Option<Value>,
    pub from_ms: LogTime,
    pub until_ms: LogTime,
    /// The number of failing keys in the run, including this one.
    pub failing_keys: usize,
}

/// A fault that may have caused the violation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NearbyFault {
    /// The fault's `id` among the faults of the run.
    pub id: Option<u64>,
    /// The fault in words.
    pub says: String,
    pub from_ms: LogTime,
    /// The time of the heal, or `None` if the fault was never healed.
    pub until_ms: Option<LogTime>,
    /// The number of failing keys that changed during the fault, or just before.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_keys: Option<usize>,
}

/// A kind of log line: lines that differ only in their data, such as numbers. The first close line
/// represents its kind. A kind without close lines is represented by its first line in the span.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RareLine {
    pub at_ms: LogTime,
    /// The nodes that wrote such lines, beginning with the one that wrote this line.
    pub nodes: Vec<String>,
    pub text: String,
    /// The number of close lines of this kind if `is_close`, and otherwise of lines in the span.
    pub count: u64,
    /// The number of lines of this kind in the whole run. The fewer, the rarer the kind is.
    pub count_in_run: u64,
    /// True if some line of this kind is close.
    pub is_close: bool,
}

/// The number of faults and of log lines that a terminal shows.
#[derive(Clone, Copy)]
pub struct Room {
    faults: usize,
    log_lines: usize,
}

impl Room {
    /// The room for a single cluster. With the verdict, it fills half a screen.
    pub const FOR_NODES: Room = Room {
        faults: 2,
        log_lines: 3,
    };
    /// The room for several services, enough for a log line from each service of a usual system.
    pub const FOR_SERVICES: Room = Room {
        faults: 3,
        log_lines: 6,
    };
    pub const VERBOSE: Room = Room {
        faults: 10,
        log_lines: 20,
    };
}

impl Circumstances {
    pub fn close_ranges(&self) -> Vec<Range<LogTime>> {
        let times = self.close_times.iter();
        times.map(|[from, until]| *from..*until).collect()
    }

    /// Returns a sentence that says which faults are listed.
    pub fn fault_heading(&self) -> String {
        let faults = match self.faults.len() as u64 {
            0 => "no fault".to_owned(),
            count => plural(count, "fault"),
        };
        let (from, until) = (seconds(self.from_ms), seconds(self.until_ms));
        let order = match self.faults.len() {
            0 | 1 => "",
            _ => ", the likeliest cause first",
        };
        let Some(changes) = &self.changes else {
            // A listed fault may have been healed just before the span. Begin the stated time at
            // that heal, so that it touches every listed fault.
            let heals = self.faults.iter().filter_map(|fault| fault.until_ms);
            let from = seconds(heals.fold(self.from_ms, LogTime::min));
            return format!("{faults} from {from} until the violation at {until}{order}");
        };

        let key = changes
            .key
            .as_ref()
            .map(|key| format!("key {}", brief(key)));
        let key = key.unwrap_or_else(|| "the object".to_owned());
        let last = seconds(changes.until_ms);
        format!("{key} changed from {from} to {last}, and was wrong at {until}; {faults}{order}")
    }

    pub fn line_heading(&self) -> &'static str {
        if self.log_lines.iter().any(|line| line.is_close) {
            return "the rarest log lines from those seconds";
        }
        "no node logged anything then; the rarest other lines before the violation"
    }

    /// Returns the lines for the terminal, or none if there is nothing to show.
    pub fn lines(&self, hosts: &Hosts, room: Room, width: usize) -> Vec<String> {
        if self.faults.is_empty() && self.log_lines.is_empty() {
            return Vec::new();
        }

        let colon = if self.faults.is_empty() { "" } else { ":" };
        let mut lines = wrap_beside("", &(self.fault_heading() + colon), width);
        for fault in self.faults.iter().take(room.faults) {
            let label = format!("{:>9}  ", seconds(fault.from_ms));
            let text = hosts.label_in(&self.describe(fault));
            lines.extend(wrap_beside(&label, &text, width));
        }
        lines.extend(self.log_table(hosts, room.log_lines, width));
        lines
    }

    /// Returns a fault's row: its description, its length, and the failing keys that it explains.
    fn describe(&self, fault: &NearbyFault) -> String {
        let mut text = fault.says.clone();
        if let Some(until) = fault.until_ms {
            let lasted = HumanTime::secs((until - fault.from_ms).max(0) as f64 / 1e3);
            text += &format!(" ({lasted})");
        }

        let failing_in_run = self.changes.as_ref().map_or(0, |it| it.failing_keys);
        if let Some(keys @ 1..) = fault.failing_keys.filter(|_| failing_in_run > 1) {
            text += &format!("; {keys} of {failing_in_run} failing keys changed then");
        }
        text
    }

    /// Returns the table of the most informative log lines, in the order of time.
    fn log_table(&self, hosts: &Hosts, count: usize, width: usize) -> Vec<String> {
        // Lines from other seconds would only distract from close ones.
        let has_close = self.log_lines.iter().any(|line| line.is_close);
        let eligible = self.log_lines.iter().filter(|it| it.is_close == has_close);
        let mut shown: Vec<&RareLine> = eligible.take(count).collect();
        shown.sort_by_key(|line| line.at_ms);

        let names = Vec::from_iter(shown.iter().map(|line| line.writers(hosts)));
        let Some(name_width) = names.iter().map(|name| name.chars().count()).max() else {
            return Vec::new();
        };
        let mut heading = self.line_heading().to_owned();
        if !self.partial_logs.is_empty() {
            let nodes = joined(&self.partial_logs, ", ");
            heading += &format!(" (only parts were read of {nodes})");
        }
        let mut rows = wrap_beside("", &(heading + ":"), width);
        for (line, name) in shown.iter().zip(names) {
            let label = format!("{:>9}  {name:name_width$}  ", seconds(line.at_ms));
            let repeats = match line.count {
                1 => String::new(),
                count => format!(" ({count} times)"),
            };
            let text_width = width.saturating_sub(label.chars().count() + repeats.len());
            rows.push(format!(
                "{label}{}{repeats}",
                cut(&plain(&line.text), text_width)
            ));
        }
        rows
    }
}

impl RareLine {
    /// Names the nodes that wrote such lines: `app-1`, or `app-1 +2` if two other nodes did too.
    fn writers(&self, hosts: &Hosts) -> String {
        let first = hosts.label(self.nodes.first().map_or("", String::as_str));
        let first = cut_name(&first, NODE_WIDTH_MAX);
        match self.nodes.len() {
            0 | 1 => first,
            count => format!("{first} +{}", count - 1),
        }
    }
}

fn seconds(ms: LogTime) -> String {
    format!("{:.2} s", ms as f64 / 1e3)
}

/// Cuts a text to one line of this many characters.
pub fn cut(text: &str, width: usize) -> String {
    let text = text.replace(['\n', '\t'], " ");
    if text.chars().count() <= width {
        return text;
    }
    let kept = text.chars().take(width.saturating_sub(1));
    kept.chain(['…']).collect()
}

/// Shortens a name by cutting out its middle. The end must stay, because names such as `app-1` and
/// `app-2`, or `app->db` and `app->cache`, differ only there.
pub fn cut_name(name: &str, width: usize) -> String {
    let length = name.chars().count();
    if length <= width {
        return name.to_owned();
    }
    let end = name.chars().skip(length - width / 2);
    cut(name, width - width / 2) + &String::from_iter(end)
}
