//! A diagram of some of the messages between the nodes of a run.

use std::path::Path;

use serde_json::json;
use tribunal_plan::folder::messages::{RoutedMessage, read_journal};

use super::path_page;

/// The maximum number of messages in a diagram. A browser draws this many at once, and a reader can
/// still follow them.
const DIAGRAM_MAX: usize = 200;

/// Returns a page with the last messages before the violation, or else with the first messages.
/// `began` is the start of the run in Unix milliseconds, and the page's times count from it.
pub fn diagram(folder: &Path, began: f64, violation: Option<f64>) -> Option<String> {
    // First pass: count all messages and those before the violation, and find the first lost
    // message.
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
        // A violation that shows only at the end may have begun with the first lost message, so
        // start just before that.
        Some(lost) if violation.is_some() && before == all => lost.saturating_sub(DIAGRAM_MAX / 10),
        _ => before.saturating_sub(DIAGRAM_MAX),
    };
    let shown = read_journal(folder).skip(first).take(DIAGRAM_MAX);
    render(&mut shown.collect::<Vec<_>>(), began)
}

/// Renders each message as a step, in the order in which the messages ended. A message's arrow
/// begins at the step during which it was sent.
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
    // Messages overlap in time, so each leaves from the last step that ended before it was sent.
    // Step 0 is the heading, so `steps[before]` belongs to the last of those `before` messages.
    for message in messages.iter().filter(|it| it.arrived.is_some()) {
        let before = messages.partition_point(|it| it.end_time() <= message.sent);
        let (from, to, words) = (&message.from, &message.to, message.label());
        steps[before].1.push(format!("{from} sends {to}: {words}"));
    }
    let step = |(action, changes): &(_, _)| json!({ "action": action, "changes": changes });
    Some(path_page::render_messages(steps.iter().map(step).collect()))
}
