//! The path to a violation that `check` or `simulate` found, as an HTML page: a lane for each node,
//! an arrow for each message, and the changes of each step. Like the other pages, it is a single
//! file that loads nothing, and foreign text never becomes markup.

use std::path::Path;

use serde::Serialize;
use serde_json::{Value as Json, json};

use crate::exit::page_error;
use crate::html::{self, FOREIGN_TEXT, FRAMED, OFFLINE_POLICY, fill_template};
use crate::output::{self, shell_path};
use crate::program;

const BODY: &str = include_str!("path_page/page.html");
const STYLE: &str = concat!(
    include_str!("run_report/run.css"),
    include_str!("path_page/page.css")
);
const SCRIPT: &str = include_str!("path_page/page.js");

/// Only files that begin like this are overwritten.
const MARKER: &str = "<!doctype html>\n<!-- A way to a violation, drawn by tribunal. -->\n";

/// Checks that the page can be written, before a search that takes minutes.
pub fn check_target(path: Option<&Path>) -> anyhow::Result<()> {
    let Some(path) = path else { return Ok(()) };
    let checked = html::check_marker(path, MARKER).and_then(|()| output::can_write(path));
    checked.map_err(|error| page_error(path, &error))
}

/// Writes the page if one was requested, and prints its path.
pub fn write_if_asked(path: Option<&Path>, answer: &impl Serialize) -> anyhow::Result<()> {
    let Some(path) = path else { return Ok(()) };
    let answer = serde_json::to_value(answer)?;
    match write(path, &answer)? {
        true => {
            eprintln!("page:    {}", path.display());
            let (program, path) = (program::name(), shell_path(path));
            if has_script(&answer) {
                eprintln!("run it:  {program} replay {path}   # the same steps on real processes");
            }
        }
        false => eprintln!("page:    not written, because there is no violation"),
    }
    Ok(())
}

/// Writes the page. False if the answer has no path to draw.
pub fn write(path: &Path, answer: &Json) -> anyhow::Result<bool> {
    let mut properties = answer["properties"].as_array().into_iter().flatten();
    if !properties.any(is_broken) {
        return Ok(false);
    }
    let system = answer["system"].as_str().unwrap_or_default();
    let title = format!("{system}: the path to a violation");
    let text = render(&title, answer);
    let written = output::write_atomic(path, &format!("{MARKER}{text}"));
    written.map_err(|error| page_error(path, &error))?;
    Ok(true)
}

fn render(title: &str, data: &Json) -> String {
    let body = fill_template(BODY, &[("data", &html::script_json(data))]);
    let script = format!("{FOREIGN_TEXT}{SCRIPT}{FRAMED}");
    html::frame(OFFLINE_POLICY, title, STYLE, &body, &script)
}

/// A page with messages as its steps.
pub fn render_messages(steps: Vec<Json>) -> String {
    let heading = format!("{} messages between nodes", steps.len() - 1);
    let data = json!({ "heading": heading, "properties": [{ "path": steps }] });
    render(&heading, &data)
}

/// Whether processes can repeat the path.
fn has_script(answer: &Json) -> bool {
    let mut properties = answer["properties"].as_array().into_iter().flatten();
    properties.any(|property| property["script"].is_object())
}

fn is_broken(property: &Json) -> bool {
    property["result"] == "violated" && property["path"].is_array()
}
