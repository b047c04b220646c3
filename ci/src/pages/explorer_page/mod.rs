//! The page on which a person steps through a model. It asks its server for every state.

use serde_json::Value as Json;

use super::html::{DOCTYPE, FOREIGN_TEXT, fill_template, frame, script_json};
use super::path_page;
use super::server::POLICY;

/// Returns the page. `data` describes the model and its first state.
pub fn render(title: &str, data: &Json) -> String {
    let body = fill_template(include_str!("page.html"), &[("data", &script_json(data))]);
    let style = [path_page::STYLE, include_str!("page.css")].concat();
    let script = [FOREIGN_TEXT, path_page::DIAGRAM, include_str!("page.js")].concat();
    DOCTYPE.to_owned() + &frame(POLICY, title, &style, &body, &script)
}
