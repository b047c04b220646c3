//! Generates the tables of the manual, which stand between
//! `<!-- KIND SYSTEM…: written by a test -->` and `<!-- end -->`.

use std::fmt::Write;

use expect_test::expect_file;
use serde_json::Value;

use super::keys::{keys_block, limits_block};
use super::pages;
use super::rules::{excuses_block, rules_block};
use super::scenarios::script_block;
use crate::support::json;

/// The end of the line after which a table is written. `END` is the line after the table.
pub const WRITTEN: &str = ": written by a test -->";
pub const END: &str = "<!-- end -->";

/// `UPDATE_EXPECT=1 cargo test -p tribunal --test main manual` writes the tables.
#[test]
fn the_tables_say_what_the_code_says() {
    let catalogue = Catalogue::read();
    for (path, text) in pages() {
        let mut lines = text.lines();
        let mut written = String::new();
        while let Some(line) = lines.next() {
            written += line;
            written.push('\n');
            let Some(asked) = asked(line) else { continue };
            let (kind, arguments) = asked.split_first().expect("a kind");
            written += &format!("\n{}\n{END}\n", catalogue.block(kind, arguments));
            assert!(lines.any(|line| line == END), "{line} has no end");
        }
        expect_file![path].assert_eq(&written);
    }
}

#[test]
fn every_workload_and_system_is_named_in_the_manual() {
    let pages = pages();
    for what in ["workloads", "systems"] {
        let (_, list, _) = json(&["list", what]);
        let items = list["items"].as_array().expect("items");
        assert!(!items.is_empty(), "{what}");
        for item in items {
            let name = format!("`{}`", word(item, "name"));
            let is_named = pages.iter().any(|(_, text)| text.contains(&name));
            assert!(is_named, "no page in docs/ has {name}");
        }
    }
}

/// Returns the table that a line asks for: its kind, and the type or the scenario that it is about.
fn asked(line: &str) -> Option<Vec<&str>> {
    let asked = line.strip_prefix("<!-- ")?;
    let asked = asked.strip_suffix(WRITTEN)?;
    Some(asked.split(' ').collect())
}

fn word<'a>(item: &'a Value, field: &str) -> &'a str {
    item[field]
        .as_str()
        .unwrap_or_else(|| panic!("{item} has no {field}"))
}

fn words<'a>(item: &'a Value, field: &str) -> Vec<&'a str> {
    let words = item[field].as_array().expect("a list");
    words.iter().filter_map(Value::as_str).collect()
}

fn table(head: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut text = format!("| {} |\n|{}\n", head.join(" | "), "---|".repeat(head.len()));
    for row in rows {
        let cells: Vec<String> = row.iter().map(|cell| cell.replace('|', "\\|")).collect();
        let _ = writeln!(text, "| {} |", cells.join(" | "));
    }
    text
}

/// The output of `tribunal list`.
struct Catalogue {
    systems: Vec<Value>,
    bugs: Vec<Value>,
}

impl Catalogue {
    fn read() -> Catalogue {
        let [systems, bugs] = ["systems", "bugs"].map(|what| {
            let (code, mut listed, stderr) = json(&["list", what]);
            assert_eq!(code, 0, "{stderr}");
            match listed["items"].take() {
                Value::Array(items) => items,
                other => panic!("{what}: {other}"),
            }
        });
        Catalogue { systems, bugs }
    }

    fn block(&self, kind: &str, arguments: &[&str]) -> String {
        match kind {
            "found" => self.found(),
            "systems" => self.index(),
            "keys" => keys_block(arguments),
            "limits" => limits_block(),
            "rules" => rules_block(),
            "excuses" => excuses_block(),
            "script" => script_block(arguments[0]),
            _ => panic!("no table is called {kind}"),
        }
    }

    /// Returns a summary of how many seeded bugs there are, and which commands find them.
    fn found(&self) -> String {
        let built = self
            .bugs
            .iter()
            .filter(|bug| !words(bug, "hosts").is_empty());
        let built: Vec<&Value> = built.collect();
        let count = |is: fn(&&&Value) -> bool| built.iter().filter(is).count();
        let published = count(|bug| !word(bug, "source").starts_with("own"));
        let checked = count(|bug| words(bug, "hosts") != ["run"]);
        let all = built.len();
        let only_run = all - checked;
        format!(
            "The built-in systems have {all} seeded bugs, {published} of which follow published descriptions. \
             `tribunal check` finds\n{checked} of them, and `tribunal run` the other {only_run}.\n"
        )
    }

    /// Returns the table of all systems that have a model.
    fn index(&self) -> String {
        let checked = self.systems.iter().filter(|system| system["check"] == true);
        let rows = checked.map(|system| {
            let name = word(system, "name");
            let commands = ["check", "simulate", "run"];
            let commands: Vec<&str> = commands
                .into_iter()
                .filter(|can| system[can] == true)
                .collect();
            let bugs = self.bugs(name);
            let is_run = |bug: &&&Value| words(bug, "hosts").contains(&"run");
            vec![
                format!("`{name}`"),
                word(system, "about").to_owned(),
                commands.join(", "),
                bugs.len().to_string(),
                bugs.iter().filter(is_run).count().to_string(),
            ]
        });
        let head = [
            "system",
            "what it is",
            "commands",
            "seeded bugs",
            "of those, found by `run`",
        ];
        table(&head, rows)
    }

    /// Returns the seeded bugs of a system that are implemented, not only described.
    fn bugs(&self, system: &str) -> Vec<&Value> {
        let is_asked =
            |bug: &&Value| word(bug, "system") == system && !words(bug, "hosts").is_empty();
        self.bugs.iter().filter(is_asked).collect()
    }
}
