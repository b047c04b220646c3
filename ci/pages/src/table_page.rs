//! A page with one table, such as the bugs that a suite found.

use std::fmt::Write;

use super::html::{document, escape};

const STYLE: &str = "table { border-collapse: collapse; margin-top: 12px; }
th, td { padding: 5px 14px 5px 0; border-top: 1px solid var(--line); text-align: left; }";

/// Returns the page. The first row has the headings, and `details` keep their lines.
pub fn render(title: &str, rows: &[Vec<String>], legend: &str, details: Option<&str>) -> String {
    let mut body = format!("<h1>{}</h1>\n<table>\n", escape(title));
    for (number, row) in rows.iter().enumerate() {
        let tag = if number == 0 { "th" } else { "td" };
        let cells = row.iter().map(|cell| format!("<{tag}>{}", escape(cell)));
        let _ = writeln!(body, "<tr>{}", cells.collect::<String>());
    }
    let _ = write!(body, "</table>\n<p>{}</p>", escape(legend));

    if let Some(details) = details {
        let _ = write!(body, "\n<pre>{}</pre>", escape(details));
    }
    document(title, STYLE, &body, "")
}
