//! The page on which a user steps through a model. It asks its server for every state.
//!
//! | file | holds |
//! |---|---|
//! | `card.js` | the picture of a node |
//! | `cluster.js` | the nodes and the messages, with their buttons |
//! | `slots.js` | keeps buttons where they are |
//! | `intro.js` | the description of the seeded bug, and suggestions for steps to try |
//! | `page.*` | the page, its path and its searches |

use serde_json::Value as Json;

use super::html::{DOCTYPE, FOREIGN_TEXT, fill_template, frame, script_json};
use super::path_page;
use super::server::POLICY;

/// The page's scripts. They share one scope, and the last script starts the page.
const SCRIPTS: [&str; 7] = [
    // The helpers that show texts from the system under test.
    FOREIGN_TEXT,
    path_page::DIAGRAM,
    include_str!("slots.js"),
    include_str!("card.js"),
    include_str!("cluster.js"),
    include_str!("intro.js"),
    include_str!("page.js"),
];

/// Returns the page. `data` describes the model and its first state.
pub fn render(title: &str, data: &Json) -> String {
    let body = fill_template(include_str!("page.html"), &[("data", &script_json(data))]);
    let style = [path_page::STYLE, include_str!("page.css")].concat();
    let script = SCRIPTS.concat();
    DOCTYPE.to_owned() + &frame(POLICY, title, &style, &body, &script)
}
