//! One example for each kind of anomaly in a history, as data and for the terminal.

mod steps;

use serde::Serialize;
use tribunal_terminal::output::{Detail, wrap_beside};
use tribunal_terminal::units::plural;

pub use self::steps::{Landmark, Step, list_steps};
use super::anomaly::Anomaly;
use super::failure::FailureKind;

#[derive(Clone, Debug, Default, Serialize)]
pub struct Anomalies {
    /// One example for each kind, the worst kind first.
    #[serde(rename = "anomalies", skip_serializing_if = "Vec::is_empty")]
    pub examples: Vec<Counterexample>,
    /// The strongest consistency model that is known to hold, if only stale reads fail. In this
    /// file, a *model* is always a consistency model.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holds: Option<&'static str>,
    /// A stronger model that holds on the keys whose values are distinct, and is undecided on the others.
    #[serde(skip)]
    pub undecided: Option<&'static str>,
    /// True if the history was checked against weaker models, since only stale reads fail.
    #[serde(skip)]
    pub has_tried_models: bool,
    /// True if the examples are convincing without the checker's own drawing, which is then shown
    /// only with `--verbose`.
    #[serde(skip)]
    pub are_complete: bool,
    /// True if the checker's drawing shows everything that the steps of the first example do.
    #[serde(skip)]
    pub are_steps_drawn: bool,
}

#[derive(Clone, Debug, Serialize)]
pub struct Counterexample {
    pub kind: FailureKind,
    /// The number of keys with this kind of anomaly. `None` if the example is the checker's own,
    /// and the diagnosis could not sort the keys by kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<usize>,
    pub says: String,
    pub steps: Vec<Step>,
    /// The sentences below the steps.
    pub remarks: Vec<String>,
}

impl Anomalies {
    pub fn has_only_stale_reads(&self) -> bool {
        use Anomaly::{StaleRead, StaleReadAtDeposedLeader, StaleReadAtFollower};

        // Stale reads are the mildest kinds, so it is enough to look at the worst example.
        let worst = self.examples.first().map(|it| &it.kind);
        self.are_complete
            // An example without a count of keys says nothing about the other keys.
            && self.examples.iter().all(|it| it.keys.is_some())
            && matches!(
                worst,
                Some(FailureKind::Anomaly(
                    StaleRead | StaleReadAtFollower | StaleReadAtDeposedLeader
                ))
            )
    }

    /// Returns the text below the headline. The headline is the sentence of the first example, and
    /// `drawing` is the checker's own evidence.
    pub fn show(&self, drawing: &str, detail: Detail, width: usize) -> String {
        let mut paragraphs = Vec::new();
        for (place, example) in self.examples.iter().enumerate() {
            let mut lines = Vec::new();
            if place > 0 {
                lines.extend(wrap_beside("", &example.says, width));
            }
            if place > 0 || !self.are_steps_drawn {
                lines.extend(list_steps(&example.steps, detail, width));
            }
            lines.extend(example.remark_lines(width));
            paragraphs.push(lines.join("\n"));
        }
        if let Some(sentence) = self.describe_models() {
            paragraphs.push(wrap_beside("", &sentence, width).join("\n"));
        }

        // The evidence for the headline comes first.
        let drawing = drawing.trim_end().to_owned();
        if !self.are_complete {
            paragraphs.insert(0, drawing);
        } else if detail == Detail::Full {
            paragraphs.push(drawing);
        }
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
    fn remark_lines(&self, width: usize) -> Vec<String> {
        let count = self
            .keys
            .map(|keys| format!("Seen on {}.", plural(keys as u64, "key")));
        let remarks = Vec::from_iter(count.into_iter().chain(self.remarks.iter().cloned()));
        if remarks.is_empty() {
            return Vec::new();
        }
        wrap_beside("  ", &remarks.join(" "), width)
    }
}
