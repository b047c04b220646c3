//! Generates the tables of keys in the reference. They come from the comments of the types that
//! read manifests, campaign files and suites, so a new key cannot be missing from the manual.
//!
//! A row has the first paragraph of a field's comment. Later paragraphs are for maintainers. A key
//! that is not a field is listed below [`BY_HAND`], in the comment of its type or function.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use syn::punctuated::Punctuated;
use syn::{Attribute, Expr, ExprLit, Field, Item, Lit, Meta, Token, Type};
use tribunal_adapter::{Manifest, ManifestSystem, NodeTimeouts, System};
use tribunal_plan::Plan;
use tribunal_plan::testing::resolved;

use super::tables::WRITTEN;
use super::{pages, root};

/// The files and folders with the types that read users' files.
const SOURCES: [&str; 7] = [
    "impls/support/adapter/src/manifest_schema.rs",
    "impls/support/adapter/src/manifest_schema",
    "impls/support/adapter/src/contract.rs",
    "impls/support/adapter/src/readiness.rs",
    "ci/campaign/plan/src",
    "ci/src/commands/suite/file.rs",
    "ci/src/commands/suite/variants.rs",
];

/// The types that read the keys of another type again, each with that other type, whose table
/// covers them.
const SECOND_READERS: [(&str, &str); 4] = [
    ("CampaignOutline", "UserOptions"),
    ("CampaignPaths", "UserOptions"),
    ("FaultOptions", "UserOptions"),
    ("WiderContract", "Contract"),
];

/// The types that are among the sources, but read JSON that Tribunal has written.
const JSON_READERS: [&str; 1] = ["RoutedMessage"];

const LIMITS: [&str; 2] = [
    "impls/support/adapter/src/manifest_schema.rs",
    "LimitsTable",
];

/// The heading of a list whose items are ``- `KEY`: TEXT``.
const BY_HAND: &str = "# Keys that are read by hand";

const PAGE_WIDTH: usize = 120;

struct Key {
    name: String,
    former_names: Vec<String>,
    meaning: String,
    /// True if the key is also a flag. The page of commands explains a flag, so a table only names
    /// its key.
    is_flag: bool,
}

/// The block for `<!-- keys FILE ITEM: written by a test -->`. The item is a struct, an enum whose variants
/// are keys, or a function that reads keys by hand.
pub fn keys_block(arguments: &[&str]) -> String {
    let keys = explained_keys(arguments);
    let (flags, others): (Vec<Key>, Vec<Key>) = keys.into_iter().partition(|key| key.is_flag);

    let mut block = "| key | meaning |\n|---|---|\n".to_owned();
    for key in others {
        block += &row(&[&key.label(), &key.meaning]);
    }

    if !flags.is_empty() {
        let labels = Vec::from_iter(flags.iter().map(Key::label)).join(", ");
        let sentence = format!("These keys mean the same as the flags of their names: {labels}.");
        block += &format!("\n{}\n", wrap(&sentence));
    }
    block
}

/// The block for `<!-- limits: written by a test -->`.
pub fn limits_block() -> String {
    let mut block = "| key | default | meaning |\n|---|---|---|\n".to_owned();
    for key in explained_keys(&LIMITS) {
        let label = format!("`limits.{}`", key.name);
        block += &row(&[&label, &default_limit(&key.name), &key.meaning]);
    }
    block
}

impl Key {
    fn label(&self) -> String {
        let mut label = format!("`{}`", self.name);
        for former in &self.former_names {
            label += &format!(" (formerly `{former}`)");
        }
        label
    }
}

fn row(cells: &[&str]) -> String {
    let cells = Vec::from_iter(cells.iter().map(|cell| cell.replace('|', "\\|")));
    format!("| {} |\n", cells.join(" | "))
}

fn wrap(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < PAGE_WIDTH => *line += &format!(" {word}"),
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}

/// Returns the keys that the arguments of a marker ask for. Each must have a comment.
fn explained_keys(arguments: &[&str]) -> Vec<Key> {
    let [file, name] = arguments else {
        panic!("expected `keys FILE ITEM`, not {arguments:?}");
    };

    let items = items_in(&root().join(file));
    let item = items.iter().find(|item| name_of(item) == *name);
    let keys = keys_of(item.unwrap_or_else(|| panic!("{file} has no `{name}`")));

    for key in &keys {
        assert!(
            !key.meaning.is_empty(),
            "{file}: the key `{}` of `{name}` needs a doc comment, which is its row in the manual",
            key.name
        );
    }
    keys
}

fn keys_of(item: &Item) -> Vec<Key> {
    let attributes = attributes_of(item);
    let rule = option_values(attributes, "serde", "rename_all").pop();

    let mut keys = Vec::new();
    if let Item::Struct(table) = item {
        for field in &table.fields {
            keys.extend(keys_of_field(field, rule.as_deref()));
        }
    }
    if let Item::Enum(choice) = item {
        for variant in &choice.variants {
            let name = snake_case(&variant.ident.to_string());
            keys.extend(key_of(&name, &variant.attrs, rule.as_deref()));
        }
    }

    keys.extend(keys_read_by_hand(attributes));
    keys
}

fn keys_of_field(field: &Field, rule: Option<&str>) -> Vec<Key> {
    if has_option(&field.attrs, "serde", "flatten") {
        let Type::Path(inner) = &field.ty else {
            panic!("expected a flattened field to be a struct");
        };
        let name = &inner.path.segments.last().expect("a name").ident;
        return keys_of(&find_in_sources(&name.to_string()));
    }

    let name = field.ident.as_ref().expect("a named field").to_string();
    Vec::from_iter(key_of(name.trim_start_matches("r#"), &field.attrs, rule))
}

/// Returns the key of a field or variant with this name in snake case. `None` if serde does not
/// read it.
fn key_of(name: &str, attributes: &[Attribute], rule: Option<&str>) -> Option<Key> {
    let has = |option| has_option(attributes, "serde", option);
    if has("skip") || has("skip_deserializing") {
        return None;
    }

    let usual_name = match rule {
        None | Some("snake_case") => name.to_owned(),
        Some("kebab-case") => name.replace('_', "-"),
        Some("lowercase") if !name.contains('_') => name.to_owned(),
        Some(other) => panic!("this test cannot yet rename `{name}` to {other}"),
    };
    let renamed = option_values(attributes, "serde", "rename").pop();

    let comment = comment_of(attributes);
    let first_paragraph = comment.split("\n\n").next().unwrap_or_default();

    Some(Key {
        name: renamed.unwrap_or(usual_name),
        former_names: option_values(attributes, "serde", "alias"),
        meaning: as_cell(first_paragraph),
        is_flag: has_option(attributes, "arg", "long"),
    })
}

fn keys_read_by_hand(attributes: &[Attribute]) -> Vec<Key> {
    let comment = comment_of(attributes);
    let Some((_, list)) = comment.split_once(BY_HAND) else {
        return Vec::new();
    };

    let mut keys = Vec::new();
    for entry in list.split("\n- `").skip(1) {
        let (name, meaning) = entry.split_once("`:").expect("- `KEY`: TEXT");
        keys.push(Key {
            name: name.to_owned(),
            former_names: Vec::new(),
            meaning: as_cell(meaning),
            is_flag: false,
        });
    }
    keys
}

fn snake_case(variant: &str) -> String {
    let mut name = String::new();
    for letter in variant.chars() {
        if letter.is_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}

/// Turns a paragraph into a sentence on one line, without the brackets of rustdoc's links.
fn as_cell(paragraph: &str) -> String {
    let line = Vec::from_iter(paragraph.split_whitespace()).join(" ");

    // Every second part is code, whose own brackets stay, as in `[node]`.
    let mut parts = Vec::from_iter(line.split('`'));
    for code in (1..parts.len().saturating_sub(1)).step_by(2) {
        let before = parts[code - 1].strip_suffix('[');
        let after = parts[code + 1].strip_prefix(']');
        if let (Some(before), Some(after)) = (before, after) {
            (parts[code - 1], parts[code + 1]) = (before, after);
        }
    }

    // The comments that are also help texts have no full stop.
    let mut cell = parts.join("`");
    if !cell.is_empty() && !cell.ends_with('.') {
        cell.push('.');
    }
    cell
}

fn comment_of(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter(|it| it.path().is_ident("doc"));
    let lines = lines.filter_map(|it| text_of(&it.meta));
    Vec::from_iter(lines.map(|line| line.trim().to_owned())).join("\n")
}

/// Returns the options with this name in attributes such as `#[serde(default, rename = "fault")]`.
fn options(attributes: &[Attribute], owner: &str, name: &str) -> Vec<Meta> {
    let mut found = Vec::new();
    for attribute in attributes.iter().filter(|it| it.path().is_ident(owner)) {
        let all = attribute.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated);
        let all = all.expect("a list of options").into_iter();

        // A derive may have a path, as in `serde::Deserialize`.
        found.extend(all.filter(|it| it.path().segments.iter().any(|part| part.ident == name)));
    }
    found
}

fn has_option(attributes: &[Attribute], owner: &str, name: &str) -> bool {
    !options(attributes, owner, name).is_empty()
}

fn option_values(attributes: &[Attribute], owner: &str, name: &str) -> Vec<String> {
    let value = |option| text_of(option).unwrap_or_else(|| panic!("expected {name} = \"…\""));
    options(attributes, owner, name).iter().map(value).collect()
}

/// Returns the text in `NAME = "TEXT"`.
fn text_of(option: &Meta) -> Option<String> {
    match &option.require_name_value().ok()?.value {
        Expr::Lit(ExprLit {
            lit: Lit::Str(text),
            ..
        }) => Some(text.value()),
        _ => None,
    }
}

fn name_of(item: &Item) -> String {
    match item {
        Item::Struct(it) => it.ident.to_string(),
        Item::Enum(it) => it.ident.to_string(),
        Item::Fn(it) => it.sig.ident.to_string(),
        _ => String::new(),
    }
}

fn attributes_of(item: &Item) -> &[Attribute] {
    match item {
        Item::Struct(it) => &it.attrs,
        Item::Enum(it) => &it.attrs,
        Item::Fn(it) => &it.attrs,
        _ => &[],
    }
}

fn read(file: &Path) -> String {
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

fn items_in(file: &Path) -> Vec<Item> {
    let parsed = syn::parse_file(&read(file));
    let parsed = parsed.unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    parsed.items
}

/// Returns the files of [`SOURCES`] that read anything, except for test files.
fn source_files() -> Vec<PathBuf> {
    let mut waiting = Vec::from(SOURCES.map(|source| root().join(source)));
    let mut files = Vec::new();
    while let Some(path) = waiting.pop() {
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }

        if path.is_dir() {
            let inner = fs::read_dir(&path).expect("a folder");
            waiting.extend(inner.map(|entry| entry.expect("a file").path()));
        } else if path.extension().is_some_and(|it| it == "rs") && read(&path).contains("serde") {
            files.push(path);
        }
    }
    files
}

fn find_in_sources(name: &str) -> Item {
    // Parsing is slow in a build without optimisation, so only a likely file is parsed.
    let mut files = source_files();
    files.retain(|file| read(file).contains(&format!("struct {name} ")));

    let mut items = files.iter().flat_map(|file| items_in(file));
    let found = items.find(|item| name_of(item) == name);
    found.unwrap_or_else(|| panic!("no file of SOURCES has `{name}`"))
}

/// Returns the default of a limit, as the code applies it to manifests that do not set it.
fn default_limit(name: &str) -> String {
    const LOCAL: &str = "node = { command = ['{tribunal}'], ports = [7000] }";
    const REMOTE: &str = "nodes.n1 = '127.0.0.1:7000'\n[node]";
    const WITH_HTTP: &str = "node = { command = ['{tribunal}'], ports = [7000], ready.http = '/' }";

    // A request for the status has the time of its only probe, and a margin.
    let probe = |node| timeouts_with(node).status - NodeTimeouts::default().status;
    let settle = |operations| plan_with(operations, LOCAL).load.settle;

    let (usual, exception) = match name {
        "start" => (timeouts_with(LOCAL).start, None),
        "restart" => (
            timeouts_with(LOCAL).restart,
            Some((timeouts_with(REMOTE).restart, "for remote nodes")),
        ),
        "probe" => (probe(WITH_HTTP), Some((probe(LOCAL), "for `tcp`"))),
        "recovery" => (plan_with("'read', 'write'", LOCAL).recovery_limit(), None),
        "settle" => (
            settle("'read', 'write'"),
            Some((settle("'submit', 'runs'"), "for the workload `jobs`")),
        ),
        _ => panic!("`default_limit` does not know the default of `limits.{name}`"),
    };

    let show = |limit: Duration| format!("{} s", limit.as_secs_f64());
    match exception {
        Some((limit, case)) => format!("{}, or {} {case}", show(usual), show(limit)),
        None => show(usual),
    }
}

/// Creates a folder with a manifest that has these lines. Nothing starts its programs.
fn folder_with(lines: &str) -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let text = format!("version = 1\nname = 'plain'\n{lines}");
    fs::write(folder.path().join("system.toml"), text).expect("the folder is mine");
    folder
}

fn timeouts_with(node: &str) -> NodeTimeouts {
    let folder = folder_with(node);
    let manifest = Manifest::read(folder.path()).expect("a manifest");
    let system = ManifestSystem::without_driver(Arc::new(manifest));
    system.expect("a system").patience()
}

fn plan_with(operations: &str, node: &str) -> Plan {
    let client = format!("operations = [{operations}]\nclient.command = ['true']");
    let folder = folder_with(&format!("{client}\n{node}"));
    resolved(json!({ "system": folder.path(), "seed": 1 })).expect("a plan")
}

/// Returns the arguments of every table of keys in the manual.
fn tables_in_the_manual() -> Vec<[String; 2]> {
    let mut tables = Vec::new();
    for (_, text) in pages() {
        for marker in text.lines().filter_map(|line| line.strip_suffix(WRITTEN)) {
            match Vec::from_iter(marker.split(' '))[..] {
                ["<!--", "keys", file, item] => tables.push([file, item].map(str::to_owned)),
                ["<!--", "limits"] => tables.push(LIMITS.map(str::to_owned)),
                _ => {}
            }
        }
    }
    tables
}

/// Returns whether serde takes the keys of a table from the fields of this item.
fn reads_keys(item: &Item) -> bool {
    let Item::Struct(table) = item else {
        return false;
    };

    let has_names = table.fields.iter().any(|field| field.ident.is_some());
    let is_converted = has_option(&table.attrs, "serde", "try_from");
    has_names && !is_converted && has_option(&table.attrs, "derive", "Deserialize")
}

#[test]
fn every_struct_that_reads_keys_has_a_table() {
    let tables = tables_in_the_manual();

    for file in source_files() {
        for item in items_in(&file).iter().filter(|item| reads_keys(item)) {
            let name = name_of(item);
            let is_its_table = |[path, it]: &[String; 2]| file.ends_with(path) && *it == name;
            let is_second_reader = SECOND_READERS.iter().any(|(second, _)| *second == name);

            assert!(
                tables.iter().any(is_its_table)
                    || is_second_reader
                    || JSON_READERS.contains(&name.as_str()),
                "{}: docs/reference needs a line `<!-- keys FILE {name}{WRITTEN}`",
                file.display()
            );
        }
    }
}

#[test]
fn a_second_reader_has_no_key_of_its_own() {
    for (second, first) in SECOND_READERS {
        let listed = keys_of(&find_in_sources(first));

        for key in keys_of(&find_in_sources(second)) {
            let is_listed = listed.iter().any(|it| it.name == key.name);
            assert!(is_listed, "`{first}` lacks `{}` of `{second}`", key.name);
        }
    }
}

/// Every struct refuses unknown keys, so code that reads a key by hand must remove it first.
#[test]
fn every_key_that_is_read_by_hand_has_a_row() {
    let mut listed = Vec::new();
    for [file, item] in tables_in_the_manual() {
        listed.extend(explained_keys(&[&file, &item]));
    }

    for file in source_files() {
        for call in read(&file).split(".remove(\"").skip(1) {
            let name = call.split('"').next().unwrap_or_default();
            assert!(
                listed.iter().any(|key| key.name == name),
                "{}: list `{name}` below `{BY_HAND}` in the comment of its table",
                file.display()
            );
        }
    }
}

#[test]
fn a_row_follows_the_attributes_of_its_field() {
    let item = syn::parse_quote! {
        /// # Keys that are read by hand
        ///
        /// - `extra`: A key without
        ///   a field.
        #[serde(rename_all = "kebab-case")]
        struct Table {
            /// A [`Limit`] under
            /// `[limits]`
            ///
            /// For maintainers.
            #[serde(alias = "wait")]
            time_limit: u8,
            /// Either a | b.
            #[serde(default, rename = "fault")]
            faults: u8,
            #[serde(skip)]
            text: String,
        }
    };

    let rows = keys_of(&item).into_iter();
    assert_eq!(
        String::from_iter(rows.map(|key| row(&[&key.label(), &key.meaning]))),
        "| `time-limit` (formerly `wait`) | A `Limit` under `[limits]`. |\n\
         | `fault` | Either a \\| b. |\n\
         | `extra` | A key without a field. |\n"
    );
}
