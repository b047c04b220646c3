//! The frame of every page, and the escaping of text from outside.
//!
//! | file | holds |
//! |---|---|
//! | `frame.html`, `base.css` | the frame |
//! | `framed.js` | a page inside the page of a run |
//! | `theirs.js` | texts from the system under test |
//!
//! A page loads nothing, and its content security policy forbids it. Text from a history never
//! becomes markup: the data is a block of JSON without any `<`, and the scripts create text nodes
//! from it. Secrets are masked here, because they cannot be recognised once they are escaped.

use tribunal_adapter::secrets::mask;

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
    mask(&json)
        .replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026")
}

/// Escapes text for an element or an attribute.
pub fn escape(text: &str) -> String {
    mask(text)
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
        .replace('\'', "&#39;")
}
