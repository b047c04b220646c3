//! The messages between the nodes of a run, from the journal of the router: their numbers, and a
//! diagram of some of them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use serde::Deserialize;
use serde_json::{Map, Value as Json, json};

use crate::path_page;
use crate::units::with_commas;

/// The journal in the folder of a run.
pub const JOURNAL: &str = "messages.jsonl";

const DIAGRAM_MAX: usize = 200;

#[derive(Deserialize)]
struct RoutedMessage {
    from: String,
    to: String,
    /// In Unix milliseconds.
    sent: f64,
    /// `None` if it was lost.
    arrived: Option<f64>,
    /// Whether a fault has repeated it.
    #[serde(default)]
    copy: bool,
    message: Json,
}

impl RoutedMessage {
    fn body(&self) -> &Json {
        self.message.get("body").unwrap_or(&self.message)
    }

    fn end_time(&self) -> f64 {
        self.arrived.unwrap_or(self.sent)
    }

    /// The body, without the numbers that only match answers to requests.
    fn label(&self) -> String {
        let mut body = self.body().clone();
        let kind = body["type"].as_str().unwrap_or("message").to_owned();
        if let Json::Object(fields) = &mut body {
            for field in ["type", "msg_id", "in_reply_to"] {
                fields.remove(field);
            }
        }
        match body.as_object().is_some_and(Map::is_empty) {
            true => kind,
            false => format!("{kind} {body}"),
        }
    }
}

/// The messages in the folder of a run. A process may have died while it wrote the last one.
fn read_journal(folder: &Path) -> impl Iterator<Item = RoutedMessage> {
    let journal = File::open(folder.join(JOURNAL)).ok().map(BufReader::new);
    let lines = journal.into_iter().flat_map(BufRead::lines);
    let lines = lines.map_while(Result::ok);
    lines.filter_map(|line| serde_json::from_str(&line).ok())
}

/// How many messages nodes have sent to each other, which some exercises limit.
pub fn summarize(folder: &Path, operations: u64) -> Option<String> {
    let mut kinds: BTreeMap<String, u64> = BTreeMap::new();
    let (mut sum, mut lost, mut last) = (0, 0, 0);
    for message in read_journal(folder).filter(|it| !it.copy) {
        let kind = message.body()["type"].as_str().unwrap_or("message");
        *kinds.entry(kind.to_owned()).or_default() += 1;
        sum += 1;
        last += u64::from(message.arrived.is_none());
        if message.arrived.is_some() {
            // In the end, the nodes are stopped one after the other, and lose messages.
            lost += std::mem::take(&mut last);
        }
    }
    let each = f64::from(sum) / operations.max(1) as f64;
    let amount = match each {
        ..0.1 => format!("{sum} messages"),
        _ => format!("{each:.1} messages per operation"),
    };
    let kinds = kinds.iter();
    let kinds = kinds.map(|(kind, count)| format!("{kind} {}", with_commas(*count)));
    let kinds = kinds.collect::<Vec<_>>().join(", ");
    let lost = match lost {
        0 => String::new(),
        1 => "; one was lost".to_owned(),
        lost => format!("; {} were lost", with_commas(lost)),
    };
    (sum > 0).then(|| format!("nodes sent each other {amount}: {kinds}{lost}"))
}

/// A page with the last messages before the violation, or else the first ones. Its times are those
/// of a run that began at this time, in Unix milliseconds.
pub fn diagram(folder: &Path, began: f64, violation: Option<f64>) -> Option<String> {
    let (mut all, mut before, mut lost) = (0_usize, 0_usize, None);
    for message in read_journal(folder) {
        if message.arrived.is_none() {
            lost.get_or_insert(all);
        }
        all += 1;
        if violation.is_some_and(|violation| message.end_time() <= began + violation) {
            before = all;
        }
    }
    let first = match lost {
        // What shows only in the end may have begun with the first message that was lost.
        Some(lost) if violation.is_some() && before == all => lost.saturating_sub(DIAGRAM_MAX / 10),
        _ => before.saturating_sub(DIAGRAM_MAX),
    };
    let shown = read_journal(folder).skip(first).take(DIAGRAM_MAX);
    render(&mut shown.collect::<Vec<_>>(), began)
}

/// Each message is a step, in the order of their ends. Its arrow begins where it was sent.
fn render(messages: &mut [RoutedMessage], began: f64) -> Option<String> {
    messages.sort_by(|one, other| one.end_time().total_cmp(&other.end_time()));
    let first = messages.iter().map(|it| it.sent).min_by(f64::total_cmp)?;
    let mut steps: Vec<(String, Vec<String>)> =
        vec![(format!("after {:.3} s", (first - began) / 1e3), Vec::new())];
    for message in messages.iter() {
        let (from, to, words) = (&message.from, &message.to, message.label());
        let at = (message.end_time() - began) / 1e3;
        let lost = message.arrived.map_or(" is lost", |_| "");
        steps.push((
            format!("{from} -> {to}: {words}{lost}"),
            vec![format!("{at:.3} s")],
        ));
    }
    // Messages that overlap leave from the last step before them.
    for message in messages.iter().filter(|it| it.arrived.is_some()) {
        let before = messages.partition_point(|it| it.end_time() <= message.sent);
        let (from, to, words) = (&message.from, &message.to, message.label());
        steps[before].1.push(format!("{from} sends {to}: {words}"));
    }
    let step = |(action, changes): &(_, _)| json!({ "action": action, "changes": changes });
    Some(path_page::render_messages(steps.iter().map(step).collect()))
}
