//! A refuted history as a single HTML page.
//!
//! | file | holds |
//! |---|---|
//! | [`data`], [`faults`], [`labels`] | the data: operations, faults as spans, short texts |
//! | `frame.html`, `base.css` | the frame of every page of this program |
//! | `boxes.*` | transactions, and the cycle that they form |
//! | `framed.js` | a page inside the page of a run |
//! | `page.*` | a register or another object without a valid order |
//! | `theirs.js` | texts from the system under test, on all pages |
//! | `model.js` | the joined data: ranks of events, positions of steps |
//! | `view.js` | the visible part, and its layout |
//! | `timeline.js`, `overview.js` | the lanes, and the strip above them |
//! | `panel.js` | the texts around them |
//! | `controls.js` | pointer, keys and buttons; starts everything |
//!
//! A page loads nothing, and its content security policy forbids it. Text from a history never
//! becomes markup: the data is a block of JSON without any `<`, and the scripts create text nodes
//! from it.

mod data;
mod faults;
mod labels;

pub use self::faults::plain_text;
pub use self::labels::brief;

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

pub use data::{HistoryPage, NextCommand, PageFact, PageInfo};

use crate::output;

/// Identifies a page of ours. No other file is ever overwritten.
const MARKER: &str = "<!doctype html>\n<!-- A refuted history, drawn by tribunal. -->\n";

/// A kind of page. Its scripts share one scope, in this order.
struct PageAssets {
    body: &'static str,
    style: &'static str,
    scripts: &'static [&'static str],
}

/// For an object that has no valid order.
const TIMELINE: PageAssets = PageAssets {
    body: include_str!("page.html"),
    style: include_str!("page.css"),
    scripts: &[
        FOREIGN_TEXT,
        include_str!("model.js"),
        include_str!("view.js"),
        include_str!("timeline.js"),
        include_str!("overview.js"),
        include_str!("panel.js"),
        include_str!("controls.js"),
        FRAMED,
    ],
};

/// For operations that contradict each other, such as transactions in a cycle.
const BOXES: PageAssets = PageAssets {
    body: include_str!("boxes.html"),
    style: include_str!("boxes.css"),
    scripts: &[FOREIGN_TEXT, include_str!("boxes.js"), FRAMED],
};

pub const FRAMED: &str = include_str!("framed.js");

pub const FOREIGN_TEXT: &str = include_str!("theirs.js");

const FRAME: &str = include_str!("frame.html");
const BASE: &str = include_str!("base.css");

pub const DOCTYPE: &str = "<!doctype html>\n";
pub const OFFLINE_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'";

/// A whole page that loads nothing. Foreign text in `body` must be [escaped](escape).
pub fn document(title: &str, style: &str, body: &str, script: &str) -> String {
    DOCTYPE.to_owned() + &frame(OFFLINE_POLICY, title, style, body, script)
}

/// The text of a page after its first lines, with this content security policy.
pub fn frame(policy: &str, title: &str, style: &str, body: &str, script: &str) -> String {
    let parts = [
        ("policy", policy),
        ("title", &escape(title)),
        ("style", &format!("{BASE}\n{style}")),
        ("body", body),
        ("script", script),
    ];
    fill_template(FRAME, &parts)
}

pub fn render(page: &HistoryPage) -> String {
    let assets = match page.text {
        Some(_) => &TIMELINE,
        None => &BOXES,
    };
    let parts = [
        ("title", &*escape(&page.title)),
        ("explanation", &escape(&page.explanation)),
        ("witness", &escape(page.text.as_deref().unwrap_or_default())),
        ("data", &script_json(page)),
    ];
    let body = fill_template(assets.body, &parts);
    let title = format!("{}: {}", page.title, page.explanation);
    let script = assets.scripts.concat();
    MARKER.to_owned() + &frame(OFFLINE_POLICY, &title, assets.style, &body, &script)
}

/// Writes the page. Overwrites only a page of ours.
pub fn write(path: &Path, page: &HistoryPage) -> io::Result<()> {
    check_target(path)?;
    output::write_atomic(path, &render(page))
}

/// Fails if a file that is not a page of ours exists.
pub fn check_target(path: &Path) -> io::Result<()> {
    check_marker(path, MARKER)
}

/// Fails if the file exists and does not begin like this, or cannot be read.
pub fn check_marker(path: &Path, begins_with: &str) -> io::Result<()> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    let mut begins = Vec::new();
    file.take(begins_with.len() as u64)
        .read_to_end(&mut begins)?;
    // `mktemp` creates empty files.
    if begins.is_empty() || begins == begins_with.as_bytes() {
        return Ok(());
    }
    let why = "the file exists and was not written by tribunal";
    Err(io::Error::new(io::ErrorKind::AlreadyExists, why))
}

/// Replaces each `{{name}}` in the frame. Inserted text is not searched for names.
pub fn fill_template(frame: &str, parts: &[(&str, &str)]) -> String {
    let mut pieces = frame.split("{{");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once("}}").unwrap_or((piece, ""));
        let part = parts.iter().find(|(known, _)| *known == name);
        text += part.expect("the page has every part of its template").1;
        text += rest;
    }
    text
}

/// JSON for a `script` element, without any character that could begin or end markup.
pub fn script_json(page: &impl serde::Serialize) -> String {
    let json = serde_json::to_string(page).expect("a page is plain data");
    // JSON has these characters only inside strings.
    json.replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026")
}

/// Escapes text for an element or an attribute.
pub fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
        .replace('\'', "&#39;")
}

#[cfg(test)]
mod tests;
