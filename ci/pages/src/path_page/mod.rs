//! The counterexample that `check` or `simulate` found, as an HTML page: a lane for each node, an
//! arrow for each message, and the changes of each step. Like the other pages, it is a single file
//! that loads nothing, and text from outside never becomes markup.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use tribunal_report::files::PATH;
use tribunal_report::saved_path::{SavedPaths, SavedProperty};
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::program;

use super::html;
use super::html::{FOREIGN_TEXT, FRAMED, OFFLINE_POLICY, fill_template};

const BODY: &str = include_str!("page.html");
pub const STYLE: &str = concat!(
    include_str!("../run_page/run.css"),
    include_str!("page.css")
);
pub const DIAGRAM: &str = include_str!("diagram.js");
const SCRIPT: &str = include_str!("page.js");

/// The first lines of such a page. Only files that begin like this are overwritten.
const MARKER: &str = "<!doctype html>\n<!-- A way to a violation, drawn by tribunal. -->\n";

/// Reads the result of a check from its JSON, or from the page that contains it.
pub fn read(path: &Path) -> anyhow::Result<(SavedPaths, Json)> {
    let file = match path.is_dir() {
        true => path.join(PATH),
        false => path.to_owned(),
    };
    let text = fs::read_to_string(&file)
        .map_err(|error| usage(format!("cannot read {}: {error}", file.display())))?;
    let json = match text.split_once("id=\"data\">") {
        Some((_, rest)) => rest.split("</script>").next().unwrap_or_default(),
        None => &text,
    };
    let document: Json = serde_json::from_str(json).unwrap_or_default();
    let refuted = SavedPaths::deserialize(&document).map_err(|_| {
        usage(format!(
            "{}: expected the folder of a run, or the whole result of `check` or `simulate`, as \
             --html or --format json writes it",
            file.display()
        ))
    })?;
    Ok((refuted, document))
}

/// Checks that the page can be written, before a search that takes minutes.
pub fn check_target(path: Option<&Path>) -> anyhow::Result<()> {
    let Some(path) = path else { return Ok(()) };
    output_file::check(path, FileKind::PathPage)
}

/// Writes the page if one was requested, and prints its path.
pub fn write_if_asked(path: Option<&Path>, answer: &impl Serialize) -> anyhow::Result<()> {
    let Some(path) = path else { return Ok(()) };
    let answer = serde_json::to_value(answer)?;
    let saved = SavedPaths::deserialize(&answer)?;
    if !saved.properties.iter().any(SavedProperty::is_violated) {
        eprintln!("report:  not written, because there is no violation");
        return Ok(());
    }

    write(path, &answer)?;
    eprintln!("report:  {}", path.display());
    let (program, path) = (program::name(), shell_path(path));
    eprintln!("explore: {program} explore {path}   # go on by hand");
    if saved.properties.iter().any(SavedProperty::has_script) {
        eprintln!("run it:  {program} replay {path}   # the same steps on real processes");
    }
    Ok(())
}

/// Writes the page of a result that has a counterexample.
pub fn write(path: &Path, answer: &Json) -> anyhow::Result<()> {
    let saved = SavedPaths::deserialize(answer)?;
    let heading = saved.heading.as_deref();
    let heading = heading.unwrap_or("the counterexample");
    let text = render(&format!("{}: {heading}", saved.system), answer);

    output_file::write(path, FileKind::PathPage, &format!("{MARKER}{text}"))
}

fn render(title: &str, data: &Json) -> String {
    let body = fill_template(BODY, &[("data", &html::script_json(data))]);
    // `FOREIGN_TEXT` shows texts from the system under test. `FRAMED` lets the page work inside the
    // page of a run.
    let script = format!("{FOREIGN_TEXT}{DIAGRAM}{SCRIPT}{FRAMED}");
    html::frame(OFFLINE_POLICY, title, STYLE, &body, &script)
}

/// A page with messages as its steps.
pub fn render_messages(steps: Vec<Json>) -> String {
    // The first step only states the time at which the diagram begins.
    let heading = format!("{} messages between nodes", steps.len() - 1);
    let data = json!({ "heading": heading, "properties": [{ "path": steps }] });
    render(&heading, &data)
}
