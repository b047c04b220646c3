//! Renders a soak's part of the summary page. A table has a row for each trigger point and a column
//! for each kind of fault. A chart shows the new pairs of trigger point and fault over time.

use std::fmt::Write;

use tribunal_report::moment_summary::MomentSummary;
use tribunal_terminal::units::HumanTime;

use crate::html::escape;

pub fn write(body: &mut String, summary: &MomentSummary) {
    if summary.rows.is_empty() {
        return;
    }
    let _ = writeln!(
        body,
        "<h2>Trigger points of <bdi>{}</bdi></h2>",
        escape(&summary.system)
    );
    write_chart(body, summary);
    write_table(body, summary);
}

fn write_chart(body: &mut String, summary: &MomentSummary) {
    let time = HumanTime::secs(summary.seconds);
    let _ = writeln!(
        body,
        "<p class=\"muted\">New pairs of trigger point and fault, in {time} of soaks:</p>\n<div class=\"pairs\">"
    );

    let most = summary.new_pairs.iter().copied().fold(1, u64::max);
    for count in &summary.new_pairs {
        let percent = 100 * count / most;
        let _ = writeln!(body, "<span style=\"--share: {percent}%\">{count}</span>");
    }
    *body += "</div>\n";
}

fn write_table(body: &mut String, summary: &MomentSummary) {
    *body += "<table class=\"moments\">\n<tr><th>trigger point<th>seen<th>comes after";
    for fault in &summary.faults {
        let _ = write!(body, "<th>{fault}");
    }

    for row in &summary.rows {
        let (moment, after) = (escape(&row.moment), escape(&row.after));
        let _ = write!(
            body,
            "\n<tr><td><bdi>{moment}</bdi><td>{}<td><bdi>{after}</bdi>",
            row.count
        );
        for count in &row.tries {
            let _ = match count {
                0 => write!(body, "<td class=\"muted\">untried"),
                count => write!(body, "<td class=\"tried\">{count}"),
            };
        }
    }
    *body += "\n</table>\n";
}

#[cfg(test)]
mod tests {
    use tribunal_report::moment_memory::MomentMemory;
    use tribunal_report::testing::{add, lead_at, line};

    use super::*;

    #[test]
    fn the_names_of_files_and_lines_stay_text() {
        let mut memory = MomentMemory::new("<i>".to_owned());
        add(&mut memory, &lead_at("n1"), &line("<b>up"), 2);

        let mut body = String::new();
        write(&mut body, &MomentSummary::new(&memory, "m.json".into()));
        assert!(
            body.contains("&lt;b&gt;up") && !body.contains("<i>"),
            "{body}"
        );
    }
}
