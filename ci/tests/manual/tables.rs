//! What stands between `<!-- KIND SYSTEM…: written by a test -->` and `<!-- end -->`.

use std::fmt::Write;
use std::path::Path;

use expect_test::expect_file;
use serde_json::Value;
use tribunal_search::bounds::ANY;

use super::rules::{excuses_block, rules_block};
use super::scenarios::script_block;
use super::{pages, root};
use crate::support::json;

/// How a line ends behind which a table is written, and the line behind the table.
pub const WRITTEN: &str = ": written by a test -->";
pub const END: &str = "<!-- end -->";

/// What every model of a machine is checked for; `docs/systems.md` has it once.
const COMMON: [&str; 2] = ["No Panic", "No Stuck State"];

/// `UPDATE_EXPECT=1 cargo test -p tribunal --test main manual` writes them.
#[test]
fn the_tables_say_what_the_catalogue_says() {
    let catalogue = Catalogue::read();
    let pages = pages();
    let mut described = Vec::new();
    for (path, text) in &pages {
        let mut lines = text.lines();
        let mut written = String::new();
        while let Some(line) = lines.next() {
            written += line;
            written.push('\n');
            let Some(asked) = asked(line) else { continue };
            let (kind, systems) = asked.split_first().expect("a kind");
            written += &format!("\n{}\n{END}\n", catalogue.block(kind, systems, &pages));
            assert!(lines.any(|line| line == END), "{line} has no end");
            described.extend(described_systems(line));
        }
        expect_file![path].assert_eq(&written);
    }
    described.sort_unstable();
    let systems = catalogue
        .systems
        .iter()
        .filter(|system| system["check"] == true);
    let mut systems: Vec<&str> = systems.map(|system| word(system, "name")).collect();
    systems.sort_unstable();
    assert_eq!(described, systems, "each system has one page");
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

/// A system's page names its best-known seeded bugs, each at the start of an item of a list.
#[test]
fn the_wrong_versions_that_a_page_names_exist() {
    let catalogue = Catalogue::read();
    let mut count = 0;
    for (path, text) in pages() {
        let Some((_, section)) = text.split_once("\n## Seeded bugs\n") else {
            continue;
        };
        let systems: Vec<&str> = text.lines().flat_map(described_systems).collect();
        let bugs = catalogue.bugs(&systems);

        let section = section.split("\n## ").next().unwrap_or_default();
        for item in section.lines().filter_map(|line| line.strip_prefix("- `")) {
            let name = item.split('`').next().unwrap_or_default();
            let exists = bugs.iter().any(|bug| word(bug, "name") == name);
            assert!(exists, "{}: {name}", path.display());
            count += 1;
        }
    }
    assert!(count > 15, "{count}");
}

/// The systems whose properties a line asks for. Its page is their page.
fn described_systems(line: &str) -> Vec<&str> {
    match asked(line).as_deref() {
        Some(["properties", systems @ ..]) => systems.to_vec(),
        Some(["added-properties", part, _]) => vec![part],
        _ => Vec::new(),
    }
}

/// Which table a line asks for: its kind, and the systems or the scenario that it is about.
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

/// What `tribunal list` says.
struct Catalogue {
    systems: Vec<Value>,
    properties: Vec<Value>,
    settings: Vec<Value>,
    bugs: Vec<Value>,
}

impl Catalogue {
    fn read() -> Catalogue {
        let [systems, properties, settings, bugs] = ["systems", "properties", "settings", "bugs"]
            .map(|what| {
                let (code, mut listed, stderr) = json(&["list", what]);
                assert_eq!(code, 0, "{stderr}");
                match listed["items"].take() {
                    Value::Array(items) => items,
                    other => panic!("{what}: {other}"),
                }
            });
        Catalogue {
            systems,
            properties,
            settings,
            bugs,
        }
    }

    fn block(
        &self,
        kind: &str,
        systems: &[&str],
        pages: &[(std::path::PathBuf, String)],
    ) -> String {
        match kind {
            "found" => self.found(),
            "systems" => self.index(pages),
            "common-properties" => self.common(),
            "properties" => self.properties(systems),
            "added-properties" => self.added_properties(systems[0], systems[1]),
            "bounds" => bounds(systems, &self.settings),
            "rules" => rules_block(),
            "excuses" => excuses_block(),
            "script" => script_block(systems[0]),
            _ => panic!("no table is called {kind}"),
        }
    }

    /// How many seeded bugs there are, and which commands find them.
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
            "  {all} seeded bugs, {published} of which follow published descriptions. `tribunal check` finds\n  \
             {checked} of them, and `tribunal run` the other {only_run}. \
             [`tribunal list bugs`](docs/systems.md#seeded-bugs) lists them.\n"
        )
    }

    /// Every system, with its page.
    fn index(&self, pages: &[(std::path::PathBuf, String)]) -> String {
        let page = |system: &str| {
            let is_its = |line: &str| described_systems(line).contains(&system);
            let mut pages = pages.iter().filter(|(_, text)| text.lines().any(is_its));
            let (path, _) = pages
                .next()
                .unwrap_or_else(|| panic!("{system} has no page"));
            let page = path
                .strip_prefix(root().join("docs"))
                .map(Path::to_string_lossy);
            page.expect("a page in docs/").into_owned()
        };
        let checked = self.systems.iter().filter(|system| system["check"] == true);
        let rows = checked.map(|system| {
            let name = word(system, "name");
            let commands = ["check", "simulate", "run"];
            let commands: Vec<&str> = commands
                .into_iter()
                .filter(|can| system[can] == true)
                .collect();
            let bugs = self.bugs(&[name]);
            let is_run = |bug: &&&Value| words(bug, "hosts").contains(&"run");
            vec![
                format!("[`{name}`]({})", page(name)),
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
            "refuted by `run`",
        ];
        table(&head, rows)
    }

    fn common(&self) -> String {
        let rows = COMMON.map(|name| {
            let mut all = self.properties.iter();
            let property = all.find(|property| word(property, "name") == name);
            vec![
                name.to_owned(),
                word(property.expect(name), "about").to_owned(),
            ]
        });
        table(&["property", "holds if"], rows)
    }

    /// A property that only some of these systems have names them.
    fn properties(&self, systems: &[&str]) -> String {
        let is_asked = |item: &&Value| {
            word(item, "kind") != "sometimes" && !COMMON.contains(&word(item, "name"))
        };
        let items = self.properties.iter().filter(is_asked);
        let rows = merged(items, systems).into_iter().map(|(item, of)| {
            let only = match of.len() == systems.len() {
                true => String::new(),
                false => format!(" (`{}`)", of.join("`, `")),
            };
            vec![
                word(item, "name").to_owned() + &only,
                word(item, "about").to_owned(),
            ]
        });
        table(&["property", "holds if"], rows)
    }

    /// The properties that a part of a system has, and the whole system lacks.
    fn added_properties(&self, part: &str, whole: &str) -> String {
        let of = |system: &str| -> Vec<&Value> {
            let is_its = |item: &&Value| item["system"] == system && item["kind"] != "sometimes";
            self.properties.iter().filter(is_its).collect()
        };
        let shared = of(whole);
        let mut added = of(part);
        added.retain(|item| shared.iter().all(|other| other["name"] != item["name"]));

        let sentence = format!("Its properties are among those of `{whole}`");
        if added.is_empty() {
            return format!("{sentence}.\n");
        }
        let row = |item: &Value| ["name", "about"].map(|field| word(item, field).to_owned());
        let rows = added.into_iter().map(|item| row(item).to_vec());
        let table = table(&["property", "holds if"], rows);
        format!("{sentence}, except for:\n\n{table}")
    }

    /// Those that are built, not only described.
    fn bugs(&self, systems: &[&str]) -> Vec<&Value> {
        let is_asked = |bug: &&Value, system: &str| {
            word(bug, "system") == system && !words(bug, "hosts").is_empty()
        };
        let of = |system: &&str| {
            let bugs = self.bugs.iter();
            bugs.filter(|bug| is_asked(bug, system)).collect::<Vec<_>>()
        };
        systems.iter().flat_map(of).collect()
    }
}

/// What these systems have, each once, with those that have it.
fn merged<'a>(
    items: impl Iterator<Item = &'a Value>,
    systems: &[&'a str],
) -> Vec<(&'a Value, Vec<&'a str>)> {
    let mut rows: Vec<(&Value, Vec<&str>)> = Vec::new();
    for item in items.filter(|item| systems.contains(&word(item, "system"))) {
        let is_same = |(row, _): &&mut (&Value, Vec<&str>)| {
            row["name"] == item["name"] && row["about"] == item["about"]
        };
        match rows.iter_mut().find(is_same) {
            Some((_, of)) => of.push(word(item, "system")),
            None => rows.push((item, vec![word(item, "system")])),
        }
    }
    rows
}

/// The bounds and settings of a check, from the report of one that ends at once.
fn bounds_of(system: &str, set: &str) -> Value {
    let (_, mut report, stderr) = json(&["check", system, "--bounds", set, "--timeout", "1ms"]);
    assert!(report["bounds"].is_object(), "{system}: {stderr}");
    report["bounds"].take()
}

/// The bounds that are not 0, as the flags that set them.
fn bounds(systems: &[&str], settings: &[Value]) -> String {
    let mut rows = Vec::new();
    for system in systems {
        let (usual, wide) = (bounds_of(system, "usual"), bounds_of(system, "wide"));
        let differ = usual != wide;
        rows.push((format!("`check {system}`"), usual));
        rows.extend(differ.then(|| (format!("`check {system} --bounds wide`"), wide)));
    }
    let is_setting = |name: &str| {
        let mut its = settings
            .iter()
            .filter(|item| systems.contains(&word(item, "system")));
        its.any(|item| word(item, "name") == name)
    };
    let names = [
        "nodes",
        "elections",
        "timers",
        "operations",
        "reads",
        "retries",
        "crashes",
        "halts",
    ];
    let more = [
        "duplicates",
        "in_flight",
        "breaks",
        "ticks",
        "compactions",
        "changes",
        "transfers",
        "damages",
    ];
    let all = rows[0].1.as_object().expect("bounds").keys();
    for name in all.filter(|name| !is_setting(name)) {
        assert!(
            names.iter().chain(&more).any(|known| known == name),
            "{name} has no column"
        );
    }
    let names = names.into_iter().chain(more);
    let names: Vec<&str> = names
        .filter(|name| rows.iter().any(|(_, of)| of[name] != 0))
        .collect();
    let flags: Vec<String> = names
        .iter()
        .map(|name| format!("`--{}`", name.replace('_', "-")))
        .collect();
    let mut head = vec!["command"];
    head.extend(flags.iter().map(String::as_str));
    let rows = rows.iter().map(|(command, of)| {
        let values = names.iter().map(|name| match *name {
            "crashes" | "duplicates" if of[name] == ANY => "any".to_owned(),
            _ => of[name].to_string(),
        });
        std::iter::once(command.clone()).chain(values).collect()
    });
    table(&head, rows)
}
