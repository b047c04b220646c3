//! One example for each kind of anomaly in a history, as data and for the terminal.

use serde::{Deserialize, Serialize};
use tribunal_terminal::output::{plain, wrap_beside};
use tribunal_terminal::units::plural;

use super::anomaly::Anomaly;
use super::failure::FailureKind;

/// Shorter times are no real ones: the history only counts its events.
const TIME_MIN_NS: u64 = 1_000_000;

#[derive(Clone, Debug, Default, Serialize)]
pub struct Anomalies {
    /// The worst kind comes first.
    #[serde(rename = "anomalies", skip_serializing_if = "Vec::is_empty")]
    pub examples: Vec<Counterexample>,
    /// The strongest consistency model that is known to hold, if only stale reads fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holds: Option<&'static str>,
    /// A stronger model that holds on the keys whose values are distinct, and is undecided on the others.
    #[serde(skip)]
    pub undecided: Option<&'static str>,
    #[serde(skip)]
    pub has_tried_models: bool,
    /// Whether the examples convince without the checker's own drawing.
    #[serde(skip)]
    pub are_complete: bool,
}

#[derive(Clone, Debug, Serialize)]
pub struct Counterexample {
    pub kind: FailureKind,
    /// The number of keys with this kind of anomaly, if keys are classified.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<usize>,
    pub says: String,
    pub steps: Vec<Step>,
    /// The sentences below the steps.
    pub remarks: Vec<String>,
}

/// An operation or a fault.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Step {
    /// The indexes of the events of an operation.
    pub invoked: Option<u64>,
    pub completed: Option<u64>,
    pub from_ns: u64,
    pub until_ns: Option<u64>,
    pub client: Option<String>,
    pub node: Option<String>,
    pub role: Option<String>,
    pub text: String,
}

impl Anomalies {
    pub fn has_only_stale_reads(&self) -> bool {
        use Anomaly::{StaleRead, StaleReadAtDeposedLeader, StaleReadAtFollower};

        // The worst kind comes first, and these are the mildest.
        let worst = self.examples.first().map(|it| &it.kind);
        self.are_complete
            && matches!(
                worst,
                Some(FailureKind::Anomaly(
                    StaleRead | StaleReadAtFollower | StaleReadAtDeposedLeader
                ))
            )
    }

    /// The text below the headline, which is the sentence of the first example. `drawing` is the checker's
    /// own evidence.
    pub fn show(&self, drawing: &str, width: usize) -> String {
        let mut paragraphs = Vec::new();
        for (place, example) in self.examples.iter().enumerate() {
            let mut lines = Vec::new();
            if place > 0 {
                lines.extend(wrap_beside("", &example.says, width));
            }
            lines.extend(example.lines(width));
            paragraphs.push(lines.join("\n"));
        }
        if let Some(sentence) = self.describe_models() {
            paragraphs.push(wrap_beside("", &sentence, width).join("\n"));
        }

        // The evidence for the headline comes first.
        let place = if self.are_complete {
            paragraphs.len()
        } else {
            0
        };
        paragraphs.insert(place, drawing.trim_end().to_owned());
        paragraphs.retain(|it| !it.is_empty());
        paragraphs.join("\n\n")
    }

    fn describe_models(&self) -> Option<String> {
        if !self.has_tried_models {
            return None;
        }
        let Some(candidate) = self.undecided.or(self.holds) else {
            return Some(
                "Nothing worse than stale reads is proved, but no weaker model is known to hold."
                    .to_owned(),
            );
        };

        let mut clauses = vec!["Nothing worse than stale reads is proved".to_owned()];
        clauses.extend(
            self.holds
                .map(|model| format!("the strongest model that is known to hold is {model}")),
        );
        clauses
            .extend(self.undecided.map(|model| {
                format!("{model} holds at least on the keys that got no value twice")
            }));
        Some(format!(
            "{}. If the store reads locally by design, check it with --spec {candidate}.",
            clauses.join("; ")
        ))
    }
}

impl Counterexample {
    fn lines(&self, width: usize) -> Vec<String> {
        let mut lines = list_steps(&self.steps, width);

        let count = self
            .keys
            .map(|keys| format!("Seen on {}.", plural(keys as u64, "key")));
        let remarks = Vec::from_iter(count.into_iter().chain(self.remarks.iter().cloned()));
        if !remarks.is_empty() {
            lines.extend(wrap_beside("  ", &remarks.join(" "), width));
        }
        lines
    }
}

pub fn list_steps(steps: &[Step], width: usize) -> Vec<String> {
    let has_times = steps.iter().any(|it| it.from_ns >= TIME_MIN_NS);
    let cells = Vec::from_iter(steps.iter().map(|it| [it.when(has_times), it.who()]));
    let [when_width, who_width] = [0, 1].map(|column| {
        cells
            .iter()
            .map(|it| it[column].chars().count())
            .max()
            .unwrap_or(0)
    });

    let mut lines = Vec::new();
    for (step, [when, who]) in steps.iter().zip(cells) {
        let label = match step.client {
            Some(_) => format!("  {when:>when_width$}  {who:who_width$}  "),
            None => format!("  {when:>when_width$}  fault: "),
        };
        lines.extend(wrap_beside(&label, &step.text, width));
    }
    lines
}

impl Step {
    fn when(&self, has_times: bool) -> String {
        if has_times {
            let seconds = |ns: u64| format!("{:.4}", ns as f64 / 1e9);
            let until = self.until_ns.map_or_else(|| "…".to_owned(), seconds);
            return format!("{}–{until} s", seconds(self.from_ns));
        }
        match (self.invoked, self.completed) {
            (Some(invoked), Some(completed)) => format!("events {invoked}–{completed}"),
            (Some(invoked), None) => format!("events {invoked}–…"),
            (None, _) => String::new(),
        }
    }

    /// `process 3 at n1 (leader)`.
    fn who(&self) -> String {
        let mut who = self.client.clone().unwrap_or_default();
        who.extend(
            self.node
                .as_ref()
                .map(|node| format!(" at {}", plain(node))),
        );
        who.extend(self.role.as_ref().map(|role| format!(" ({role})")));
        who
    }
}
