//! The floors within `campaign/`: its steps, and what stands above and below them.

use std::collections::{BTreeMap, BTreeSet};

use super::imports::imports_within;
use super::source::code_of;

/// Each step, and what the steps share, with all that it may import. The other modules stand above
/// them, and may import any of them.
const STEPS: [(&str, &[&str]); 7] = [
    ("progress", &[]),
    ("plan", &[]),
    ("folder", &["plan"]),
    ("record", &["plan"]),
    ("cluster", &["plan", "folder", "progress", "record"]),
    (
        "conduct",
        &["plan", "folder", "progress", "record", "cluster"],
    ),
    // Neither `cluster` nor `conduct`: it judges when the processes are gone.
    ("judge", &["plan", "folder", "progress", "record"]),
];

/// The modules that each module imports among its siblings. Children count for their ancestors.
type SiblingGraph = BTreeMap<String, BTreeSet<String>>;

fn sibling_graph() -> SiblingGraph {
    let mut graph = SiblingGraph::new();
    for (module, imports) in imports_within("campaign") {
        for import in imports {
            let mut pairs = module.iter().zip(&import);
            if let Some(depth) = pairs.position(|(own, other)| own != other) {
                let (from, to) = (module[1..=depth].join("::"), import[1..=depth].join("::"));
                graph.entry(from).or_default().insert(to);
            }
        }
    }
    graph
}

/// Extends the path until it comes back to its first module. Returns whether it does.
fn close_circle<'a>(
    graph: &'a SiblingGraph,
    path: &mut Vec<&'a str>,
    seen: &mut BTreeSet<&'a str>,
) -> bool {
    let last = path[path.len() - 1];
    for next in graph.get(last).into_iter().flatten() {
        path.push(next);
        if next == path[0] || (seen.insert(next) && close_circle(graph, path, seen)) {
            return true;
        }
        path.pop();
    }
    false
}

fn circles(graph: &SiblingGraph) -> Vec<String> {
    let mut circles = Vec::new();
    for module in graph.keys() {
        let mut path = vec![module.as_str()];
        if close_circle(graph, &mut path, &mut BTreeSet::new()) {
            circles.push(path.join(" -> "));
        }
    }
    circles
}

#[test]
fn a_step_imports_nothing_from_a_later_one() {
    let graph = sibling_graph();
    assert!(graph["conduct"].contains("cluster"), "{graph:?}");

    for (step, allowed) in STEPS {
        let imports = graph.get(step).into_iter().flatten();
        let forbidden: Vec<_> = imports
            .filter(|it| !allowed.contains(&it.as_str()))
            .collect();
        assert!(forbidden.is_empty(), "{step} imports {forbidden:?}");
    }
}

#[test]
fn siblings_import_each_other_in_no_circle() {
    assert_eq!(circles(&sibling_graph()), [""; 0]);
}

#[test]
fn a_circle_of_three_is_found() {
    let edges = [("a", "b"), ("b", "c"), ("c", "a"), ("d", "a")];
    let graph = edges.map(|(from, to)| (from.to_owned(), BTreeSet::from([to.to_owned()])));

    let expected = ["a -> b -> c -> a", "b -> c -> a -> b", "c -> a -> b -> c"];
    assert_eq!(circles(&graph.into()), expected);
}

#[test]
fn a_step_names_nothing_that_it_must_not_know() {
    let starts_processes = ["Supervisor", "process::Command", "tokio::process"];
    let judges = ["tribunal_checker", "CheckerReport", "RunReport"];
    let forbidden = [
        ("plan", starts_processes),
        ("judge", starts_processes),
        ("cluster", judges),
        ("conduct", judges),
    ];

    for (step, names) in forbidden {
        let files = [format!("campaign/{step}"), format!("campaign/{step}.rs")];
        for (file, code) in files.iter().flat_map(|path| code_of(path)) {
            let found = names.iter().find(|name| code.contains(**name));
            assert_eq!(found, None, "{}", file.display());
        }
    }
}
