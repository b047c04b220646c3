//! The page of several results: a series of runs, a soak, or the results that `merge` joined.

mod moments;

use std::fmt::Write;
use std::path::{Path, PathBuf};

use tribunal_report::counts::OpCounts;
use tribunal_report::files::REPORT;
use tribunal_report::summary::{FailureGroup, ResultRow, Summary};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::units::{format_utc, plural};

use super::html::{document, escape};

/// The maximum number of runs of one kind on the page. A longer page opens slowly.
const RUNS_MAX: usize = 1000;

const STYLE: &str = include_str!("page.css");

/// The part of the page above the results.
#[derive(Default)]
pub struct PageTop<'a> {
    pub heading: String,
    /// The commands whose work was divided among shards, as a table.
    pub splits: Vec<Vec<String>>,
    /// Messages about parts that are missing or duplicated.
    pub problems: &'a [String],
}

/// Returns the page for a file in `folder`. Its links to runs are relative, if possible.
pub fn render(summary: &Summary, top: &PageTop<'_>, folder: &Path) -> String {
    let mut body = String::new();
    write_top(&mut body, top);
    for line in summary.remarks() {
        let _ = writeln!(body, "<p><bdi>{}</bdi></p>", escape(&line));
    }

    body += "<ol>\n";
    for (index, group) in summary.kinds.iter().enumerate() {
        let title = group_title(group);
        let _ = writeln!(body, "<li><a href=\"#kind{index}\">{title}</a>");
    }
    body += "</ol>\n";

    body += "<table>\n<tr><th>verdict<th>run<th>why, and how to run it again<th>ok\
             <th>fail<th>info<th>faults<th>seconds<th>began\n";
    for (index, group) in summary.kinds.iter().enumerate() {
        let title = group_title(group);
        let _ = writeln!(
            body,
            "<tr class=\"kind\" id=\"kind{index}\"><th colspan=\"9\">{title}"
        );
        for row in group.runs.iter().take(RUNS_MAX) {
            write_row(&mut body, row, group.verdict, folder);
        }
    }
    for row in summary.valid.iter().take(RUNS_MAX) {
        write_row(&mut body, row, Conclusion::Valid, folder);
    }
    body += "</table>\n";

    // For a soak, add the trigger points that it has seen, and the faults tried at them.
    for summary in &summary.moments {
        moments::write(&mut body, summary);
    }
    document(&top.heading, STYLE, &body, "")
}

fn write_top(body: &mut String, top: &PageTop<'_>) {
    let _ = writeln!(body, "<h1>{}</h1>", escape(&top.heading));

    if !top.splits.is_empty() {
        *body += "<table>\n";
        for row in &top.splits {
            let cells = row.iter().map(|cell| format!("<td>{}", escape(cell)));
            let _ = writeln!(body, "<tr>{}", cells.collect::<String>());
        }
        *body += "</table>\n";
    }

    for problem in top.problems {
        let _ = writeln!(body, "<p><strong>{}</strong></p>", escape(problem));
    }
}

fn group_title(group: &FailureGroup) -> String {
    let runs = match group.runs.len() {
        count @ 0..=RUNS_MAX => plural(count as u64, "run"),
        count => format!("{count} runs, of which {RUNS_MAX} are shown"),
    };
    let name = escape(&format!("{}: {}", group.system, group.kind));
    format!("<bdi>{name}</bdi>, {runs}")
}

fn write_row(body: &mut String, row: &ResultRow, verdict: Conclusion, folder: &Path) {
    let mut title = escape(&row.title());
    if let Some(page) = page_of(&row.run, folder) {
        title = format!(
            "<a href=\"{}\">{title}</a>",
            escape(&page.to_string_lossy())
        );
    }

    let mut again = String::new();
    if verdict != Conclusion::Valid {
        let (why, replay) = (escape(&row.why_with_hosts()), escape(&row.replay));
        again = format!("<bdi>{why}</bdi><br><code>{replay}</code>");
    }

    // The searches of a check have no operations.
    let OpCounts { ok, fail, info } = row.operations;
    let counts = match row.operations.total() {
        0 => "<td><td><td>".to_owned(),
        _ => format!("<td>{ok}<td>{fail}<td>{info}"),
    };

    // The number of faults that had an effect, as in `3 of 5`, and their kinds.
    let faults = escape(&format!("{} {}", row.faults, row.struck));
    let (seconds, began) = (row.seconds, format_utc(row.began_unix_ms));
    let _ = writeln!(
        body,
        "<tr class=\"{verdict}\"><td>{verdict}<td>{title}<td>{again}{counts}<td>{faults}<td>{seconds:.1}<td>{began}"
    );
}

/// Returns the link from `folder` to the page of a run, if that still exists.
fn page_of(run: &Path, folder: &Path) -> Option<PathBuf> {
    let page = run.join(REPORT);
    if !page.exists() {
        return None;
    }
    match page.strip_prefix(folder) {
        Ok(below) => Some(below.to_owned()),
        Err(_) => Some(page.canonicalize().unwrap_or(page)),
    }
}

#[cfg(test)]
mod tests {
    use tribunal_report::run::ThinKind;
    use tribunal_report::summary::NoteGroup;

    use super::*;

    #[test]
    fn reasons_and_notes_stay_text() {
        let mut summary = Summary::default();
        summary.add_group(FailureGroup {
            system: "raft".to_owned(),
            kind: "linearizability".to_owned(),
            verdict: Conclusion::Invalid,
            runs: vec![ResultRow {
                why: "<b>a stale read</b>".to_owned(),
                ..ResultRow::default()
            }],
        });
        summary.notes.push(NoteGroup {
            kind: ThinKind::RefusedFinalReads,
            note: "n2 refused its final reads: <busy>".to_owned(),
            seed: 4,
            count: 1,
        });

        let page = render(&summary, &PageTop::default(), Path::new("runs"));
        assert!(page.contains("&lt;b&gt;a stale read") && !page.contains("<b>a stale"));
        assert!(page.contains("final reads: &lt;busy"), "{page}");
    }
}
