//! The floors of the source: each imports only those below it.

mod campaign;
mod imports;
mod source;

use std::fs;

use self::source::{code_of, source_folder};

/// From the top to the bottom.
const FLOORS: [&str; 8] = [
    "commands", "pages", "campaign", "systems", "workload", "report", "terminal", "program",
];

fn words_of(code: &str) -> impl Iterator<Item = &str> {
    code.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
}

/// The names in each path that begins at the root of the crate.
fn names_from_root(code: &str) -> Vec<&str> {
    let mut names = Vec::new();
    for path in code.split("crate::").skip(1) {
        match path.strip_prefix('{') {
            Some(group) => {
                let members = group.split(';').next().unwrap().split(',');
                names.extend(members.filter_map(|member| words_of(member.trim()).next()));
            }
            None => names.extend(words_of(path).next()),
        }
    }
    names
}

#[test]
fn the_listing_shows_only_the_floors() {
    let entries = fs::read_dir(source_folder()).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let mut listed: Vec<_> = paths.map(|it| it.file_stem().unwrap().to_owned()).collect();
    listed.sort();

    let mut expected = [&FLOORS[..], &["lib", "main"]].concat();
    expected.sort();
    assert_eq!(listed, expected);
}

#[test]
fn a_floor_imports_only_those_below_it() {
    for (height, floor) in FLOORS.iter().enumerate() {
        for (file, code) in code_of(floor) {
            let mut names = names_from_root(&code).into_iter();
            let above = names.find(|name| FLOORS[..height].contains(name));
            assert_eq!(above, None, "{}", file.display());

            // Nor may a chain of `super` lead to the root.
            let inside = file.strip_prefix(source_folder()).unwrap();
            let depth = inside.components().count() - usize::from(inside.ends_with("mod.rs"));
            let to_root = "super::".repeat(depth);
            assert!(!code.contains(&to_root), "{}", file.display());
        }
    }
}

#[test]
fn campaigns_know_no_system_by_name() {
    let built_in = tribunal_systems::all()
        .iter()
        .filter(|system| !system.is_toy);
    let third_party = tribunal_adapter::shipped::SYSTEMS.iter().map(|it| it.0);
    let names: Vec<&str> = built_in.map(|it| it.name).chain(third_party).collect();

    for (file, code) in code_of("campaign") {
        // A flag of `run` has the name of a system.
        let code = code.replace(r#"("heartbeat", self.heartbeat"#, "");

        for name in &names {
            let module = name.replace('-', "_");
            let uses = [
                format!("\"{name}\""),
                format!("tribunal_{module}::"),
                format!("systems::{module}"),
                format!("shipped::{module}"),
                format!("{module}::NAME"),
            ];
            let found = uses.iter().find(|text| code.contains(*text));
            assert_eq!(found, None, "{}", file.display());
        }
    }
}

#[test]
fn only_pages_write_html() {
    for floor in FLOORS.iter().filter(|floor| **floor != "pages") {
        for (file, code) in code_of(floor) {
            let tags = [
                "<table", "<tr>", "<tr ", "<td", "<h1", "<p>", "<a href", "<iframe", "<script",
            ];
            let found = tags.iter().find(|tag| code.contains(**tag));
            assert_eq!(found, None, "{}", file.display());
        }
    }
}
