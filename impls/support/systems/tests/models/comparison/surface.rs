//! Checks that the random protocols use every method and hook, because a new one can open a way
//! around a reduction.

const PROTOCOL: &str = include_str!("../../../../own/src/protocol.rs");
const HOST: &str = include_str!("../../../../own/src/host.rs");
const PROPERTY: &str = include_str!("../../../../own/src/model.rs");
const CLUSTER: &str = include_str!("../../../../../../models/src/state/cluster.rs");

const OUR_PROTOCOL: &str = include_str!("protocol.rs");
const OUR_PROPERTIES: &str = include_str!("properties.rs");
const OUR_VIEWS: &str = include_str!("views.rs");

/// Returns the names of the documented items in the blocks that begin with `head`. A name is the
/// word after one of `keywords`.
fn items(source: &'static str, head: &str, keywords: &[&str]) -> Vec<&'static str> {
    let mut names = Vec::new();
    for block in source.split("\n}\n").filter_map(|it| it.split_once(head)) {
        let mut is_hidden = false;
        for line in block.1.lines().filter_map(|it| it.strip_prefix("    ")) {
            is_hidden |= line.starts_with("#[doc(hidden)]");
            let Some(rest) = keywords.iter().find_map(|it| line.strip_prefix(it)) else {
                continue;
            };
            let name = rest.split(['(', '<', ':', ';']).next().unwrap();
            names.extend((!std::mem::take(&mut is_hidden)).then_some(name));
        }
    }
    assert!(names.len() > 3, "`{head}` has only {names:?}");
    names
}

fn assert_used(names: &[&str], source: &str, before: &[&str]) {
    let is_used = |name: &&&str| {
        let mut uses = before.iter().flat_map(|it| {
            [
                format!("{it}{name}("),
                format!("{it}{name}:"),
                format!("{it}{name} ="),
            ]
        });
        uses.any(|text| source.contains(&text))
    };
    let unused = Vec::from_iter(names.iter().filter(|name| !is_used(name)));
    assert!(
        unused.is_empty(),
        "use {unused:?} in a random protocol, and add it to the plain model"
    );
}

#[test]
fn the_random_protocols_use_every_method_and_hook() {
    let keywords = ["fn ", "const ", "type "];
    assert_used(
        &items(PROTOCOL, "pub trait Protocol", &keywords),
        OUR_PROTOCOL,
        &keywords,
    );

    let public = ["pub fn ", "pub const fn "];
    assert_used(
        &items(HOST, "> Host<'a, P> {", &public),
        OUR_PROTOCOL,
        &["host."],
    );
    assert_used(
        &items(PROPERTY, "> Property<P> {", &public),
        OUR_PROPERTIES,
        &["Property::", "Property::<P>::", "property."],
    );
    for head in ["impl AnyCluster {", "> Cluster<S> {"] {
        assert_used(&items(CLUSTER, head, &public), OUR_VIEWS, &["self."]);
    }
}
