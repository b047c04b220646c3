//! Finds the modules that each module of a floor imports.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::source::{code_of, source_folder};

/// The names on the way from the root of the crate, such as `["campaign", "plan"]`.
pub type ModulePath = Vec<String>;

/// Returns every module of the floor with the modules of that floor whose items it names.
pub fn imports_within(floor: &str) -> BTreeMap<ModulePath, BTreeSet<ModulePath>> {
    let files = code_of(floor);
    let mut named: BTreeMap<ModulePath, Vec<ModulePath>> = BTreeMap::new();
    for (file, code) in &files {
        let module = module_of(file);
        let paths = paths_in(code).into_iter();
        let absolute = paths.map(|path| from_root(&module, &path)).collect();
        named.insert(module, absolute);
    }

    let homes = |paths: &[ModulePath]| {
        let homes = paths.iter().filter_map(|path| home_of(path, &named));
        homes.collect()
    };
    let modules = named.iter();
    modules
        .map(|(module, paths)| (module.clone(), homes(paths)))
        .collect()
}

fn module_of(file: &Path) -> ModulePath {
    let inside = file
        .strip_prefix(source_folder())
        .unwrap()
        .with_extension("");
    let names = inside.iter().map(|name| name.to_str().unwrap().to_owned());
    names.filter(|name| name != "mod").collect()
}

/// The module that defines an item. If a module only imports the item, the search follows it.
fn home_of(path: &[String], named: &BTreeMap<ModulePath, Vec<ModulePath>>) -> Option<ModulePath> {
    let length = (1..=path.len()).rfind(|length| named.contains_key(&path[..*length]))?;
    let module = &path[..length];
    let Some(item) = path.get(length) else {
        return Some(module.to_vec());
    };

    let is_its_import =
        |other: &&ModulePath| other.last() == Some(item) && !path.starts_with(other);
    match named[module].iter().find(is_its_import) {
        Some(import) => home_of(import, named),
        None => Some(module.to_vec()),
    }
}

fn from_root(module: &[String], path: &str) -> ModulePath {
    let mut absolute = module.to_vec();
    for name in path.split("::") {
        match name {
            "crate" => absolute.clear(),
            "super" => drop(absolute.pop()),
            "self" => {}
            name => absolute.push(name.to_owned()),
        }
    }
    absolute
}

/// The paths that begin with `crate`, `super` or `self`. A group gives one path for each member.
fn paths_in(code: &str) -> Vec<String> {
    let mut paths = Vec::new();
    let mut rest = code;
    while let Some(start) = rest.find(is_in_name) {
        let (found, after) = read_tree(&rest[start..]);
        let is_ours = |path: &String| {
            ["crate::", "super::", "self::"]
                .iter()
                .any(|it| path.starts_with(it))
        };
        paths.extend(found.into_iter().filter(is_ours));
        rest = after;
    }
    paths
}

fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// Reads `a::{b, c::d}` as `a::b` and `a::c::d`, and also returns the text after it.
fn read_tree(text: &str) -> (Vec<String>, &str) {
    let end = text.find(|letter| !is_in_name(letter) && letter != ':');
    let (head, mut rest) = text.split_at(end.unwrap_or(text.len()));
    if !head.ends_with("::") || !rest.starts_with('{') {
        return (vec![head.trim_end_matches(':').to_owned()], rest);
    }

    let mut paths = Vec::new();
    while !rest.starts_with('}') {
        let (members, after) = read_tree(rest[1..].trim_start());
        let members = members.iter().filter(|member| !member.is_empty());
        paths.extend(members.map(|member| format!("{head}{member}")));
        // This also skips `as Name`.
        rest = &after[after.find([',', '}']).unwrap()..];
    }
    (paths, &rest[1..])
}

#[test]
fn groups_and_paths_in_code_are_found() {
    let code = "use super::{a::{self, B as C}, d,\n}; use std::{e, f}; let g = crate::h::i(1);";
    let expected = ["super::a::self", "super::a::B", "super::d", "crate::h::i"];
    assert_eq!(paths_in(code), expected);
}

#[test]
fn an_item_belongs_to_the_module_that_defines_it() {
    let path = |text: &str| from_root(&[], text);
    let named = BTreeMap::from([
        (path("a"), vec![path("a::b::Item")]),
        (path("a::b"), vec![]),
    ]);

    assert_eq!(home_of(&path("a::Item::new"), &named), Some(path("a::b")));
    assert_eq!(home_of(&path("a::Other"), &named), Some(path("a")));
    assert_eq!(home_of(&path("c::Item"), &named), None);
}
