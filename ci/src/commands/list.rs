//! `tribunal list`: prints the names that flags accept, from the same registries that resolve them.
//!
//! A built-in system has two forms. Its `model` is the cluster that `check` searches and `simulate`
//! simulates. Its `server`, if it has one, is the program that `run` starts as real processes.

use std::collections::BTreeSet;
use std::time::Instant;

use clap::{Args, ValueEnum};
use serde::Serialize;
use serde_json::{Value, json};
use tribunal_adapter::{Manifest, shipped};
use tribunal_catalog::lookup::NameKind;
use tribunal_catalog::{SystemEntry, lookup};
use tribunal_checker::Engine;
use tribunal_checker::checkers::Checker;
use tribunal_machine::NodeId;
use tribunal_machine::bugs::Bug;
use tribunal_nemesis::fault::FaultInfo;
use tribunal_search::bounds::{Profile, Setting};
use tribunal_search::registry::{AboutProperty, System};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, Detail, ItemList, OutputFormat, joined};

use super::check::show;

/// The end of `list --help`. In `check --host atomic`, a disk write is instant. With `--host
/// staged`, it takes a separate step, so that a crash can come first.
const LEGEND: &str = "\
Each item of `list bugs` has these parts:
  [...]      `atomic` and `staged` if `check` finds it with this --host,
             `simulate` if only simulations do, and `run` if `run` finds it.
             A bug without these is only described, and cannot be turned on.
  breaks     The property that it violates.
  processes  `run` if random faults reveal it on real processes, `replay` if
             they only repeat the counterexample of `check`, or else `none`.
  source     The publication; `own` if no published case is known.
             --verbose adds links to the issues.

In `list settings`, a setting of `check` has its values in the usual searches.
A setting of a built-in server has its default in parentheses.";

/// The limits on the columns of the text output. A longer name pushes its description to the right.
const NAME_WIDTH_MAX: usize = 44;
const DESCRIPTION_WIDTH_MIN: usize = 30;

/// The spaces in each line: one before the name, and two after it.
const PADDING: usize = 3;

/// `tribunal list`.
#[derive(Args, Debug)]
#[command(after_long_help = LEGEND)]
pub struct ListArgs {
    /// The list to print [default: the systems, and the size of each list]
    #[arg(value_enum)]
    pub what: Option<ListKind>,
    /// Only the bugs, properties, profiles or settings of this system
    pub system: Option<String>,
}

/// The lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ListKind {
    /// Systems to check, simulate or run
    Systems,
    /// Seeded bugs of systems, each with its source
    Bugs,
    /// Faults that `run` can inject
    Faults,
    /// Operations that the clients of a run perform
    Workloads,
    /// Specifications that `verify` checks histories against
    Specs,
    /// Properties that `check` and `simulate` test
    Properties,
    /// Searches that make up a check, each with the bug that it looks for
    Profiles,
    /// Settings of systems, for --set
    Settings,
    /// Isolation levels of transactions
    Levels,
    /// Engines that look for an order of a history
    Engines,
    /// Ways to connect a system
    Adapters,
}

#[derive(Serialize)]
struct ListItem {
    kind: &'static str,
    name: String,
    /// A one-line description.
    about: String,
    /// Further fields for the JSON output.
    #[serde(flatten)]
    more: Value,
    /// The system that the item belongs to.
    #[serde(skip)]
    system: Option<String>,
    /// The words in brackets after the description. For a system, these are the commands that
    /// support it: `check`, `simulate` and `run`. For a seeded bug, they are the ways that find it,
    /// as `LEGEND` explains.
    #[serde(skip)]
    tags: Vec<&'static str>,
    /// The lines that follow the description in the text output.
    #[serde(skip)]
    facts: Vec<String>,
    /// The URLs that follow the facts with `--verbose`.
    #[serde(skip)]
    links: Vec<String>,
}

impl ListItem {
    fn of_system(mut self, system: &str) -> ListItem {
        self.system = Some(system.to_owned());
        self
    }

    fn with_tags(mut self, tags: impl IntoIterator<Item = &'static str>) -> ListItem {
        self.tags.extend(tags);
        self
    }

    fn with_fact(mut self, fact: String) -> ListItem {
        self.facts.push(fact);
        self
    }
}

pub fn run(args: &ListArgs, format: OutputFormat, detail: Detail) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let all = ListKind::value_variants().iter().copied();
    let wanted = all.filter(|kind| args.what.is_none_or(|what| what == *kind));
    let lists = wanted.map(|what| (what, what.items()));
    let mut lists: Vec<(ListKind, Vec<ListItem>)> = lists.collect();
    if let Some(system) = &args.system {
        filter_system(system, &mut lists)?;
    }
    let show = |(what, items): &(ListKind, Vec<ListItem>)| match args.what {
        None => format!("{}\n{}", what.title().to_uppercase(), table(items, detail)),
        Some(_) => table(items, detail),
    };
    let human = match (args.what, &args.system) {
        (None, None) => overview(&lists),
        _ => joined(lists.iter().map(show), "\n\n"),
    };
    let items = lists.into_iter().flat_map(|(_, items)| items).collect();
    output::print_done("list", began, ItemList { items }, format, || human)
}

/// Keeps only the lists that depend on a system, and in them only the items of `system`.
fn filter_system(system: &str, lists: &mut Vec<(ListKind, Vec<ListItem>)>) -> anyhow::Result<()> {
    lookup::find(
        NameKind::System,
        system,
        &tribunal_catalog::names(),
        |name| name,
    )?;
    let is_its = |item: &ListItem| item.system.as_deref() == Some(system);
    use ListKind::{Bugs, Profiles, Properties, Settings};
    lists.retain(|(what, _)| matches!(what, Bugs | Properties | Profiles | Settings));
    if lists.is_empty() {
        refuse!(
            "expected `bugs`, `properties`, `profiles` or `settings` before a system; the other lists \
             are the same for all systems"
        );
    }
    for (_, items) in lists {
        items.retain(is_its);
    }
    Ok(())
}

impl ListKind {
    fn title(self) -> String {
        let value = self.to_possible_value();
        value.map_or_else(String::new, |value| value.get_name().to_owned())
    }

    fn items(self) -> Vec<ListItem> {
        let engine_item = |it: Engine| item("engine", it.name(), it.about(), json!({}));
        let systems = tribunal_catalog::all();
        let systems = systems.iter();
        match self {
            ListKind::Systems => systems.map(system_item).chain(shipped_items()).collect(),
            ListKind::Bugs => systems.flat_map(bug_items).collect(),
            ListKind::Faults => tribunal_nemesis::faults().iter().map(fault_item).collect(),
            ListKind::Workloads => tribunal_workload::all()
                .into_iter()
                .map(workload_item)
                .collect(),
            ListKind::Specs => checker_items("spec", Checker::SPECS),
            ListKind::Properties => systems.flat_map(property_items).collect(),
            ListKind::Profiles => systems.flat_map(profile_items).collect(),
            ListKind::Settings => {
                Vec::from_iter(systems.flat_map(setting_items).chain(shipped_settings()))
            }
            ListKind::Levels => checker_items("level", Checker::LEVELS),
            ListKind::Engines => Engine::ALL.map(engine_item).into(),
            ListKind::Adapters => adapter_items(),
        }
    }
}

fn item(kind: &'static str, name: &str, about: &str, more: Value) -> ListItem {
    // Join the lines of a description that the source wraps.
    let about = joined(about.split_whitespace(), " ");
    let name = name.to_owned();
    ListItem {
        kind,
        name,
        about,
        more,
        system: None,
        tags: Vec::new(),
        facts: Vec::new(),
        links: Vec::new(),
    }
}

fn system_item(SystemEntry { model, server }: &SystemEntry) -> ListItem {
    let more = json!({
        // Every built-in system has a model.
        "check": true,
        "simulate": model.simulates(),
        "run": server.is_some(),
    });
    item("system", model.name(), model.about(), more)
        .with_tags(["check"])
        .with_tags(model.simulates().then_some("simulate"))
        .with_tags(server.is_some().then_some("run"))
}

/// Returns the shipped manifests of third-party systems, which must be installed separately.
fn shipped_manifests() -> impl Iterator<Item = Manifest> {
    let names = shipped::MANIFESTS.iter().map(|(name, _)| *name);
    names.filter_map(|name| Manifest::shipped(name)?.ok())
}

fn shipped_items() -> impl Iterator<Item = ListItem> {
    shipped_manifests().map(|Manifest { says: manifest, .. }| {
        let needs = manifest.client_service().needs;
        let more = json!({ "check": false, "simulate": false, "run": true, "needs": needs });
        let about = format!("{} [{needs}]", manifest.about);
        item("system", &manifest.name.0, &about, more).with_tags(["run"])
    })
}

fn bug_items(SystemEntry { model, .. }: &SystemEntry) -> Vec<ListItem> {
    let bugs = model.bugs().iter();
    bugs.map(|bug| bug_item(model.as_ref(), bug)).collect()
}

fn bug_item(model: &dyn System, bug: &Bug) -> ListItem {
    let system = model.name();
    let source = joined(bug.source.split_whitespace(), " ");
    let links: Vec<String> = source.split(' ').filter_map(issue_address).collect();
    let processes = command_for_real_processes(model, bug);
    let more = json!({
        "system": system,
        "property": bug.property,
        "source": source,
        "links": links,
        "hosts": bug.hosts,
        "processes": processes,
        "check_args": bug.check_args,
        "run_args": bug.run_args,
    });

    let effect = format!(
        "system: {system}; breaks: {}; processes: {}",
        bug.property,
        processes.unwrap_or("none")
    );
    let listed = item("bug", bug.name, bug.about, more)
        .of_system(system)
        .with_tags(bug.hosts.iter().copied())
        .with_fact(effect)
        .with_fact(format!("source: {source}"));
    ListItem { links, ..listed }
}

/// Returns the command that exposes a seeded bug on real processes, if any does.
fn command_for_real_processes(model: &dyn System, bug: &Bug) -> Option<&'static str> {
    // `hosts` lists the ways to find the bug: `run`, `simulate`, and the values of `check --host`.
    let found_by = bug.hosts;
    if found_by.contains(&"run") {
        return Some("run");
    }

    // `replay` needs a counterexample that ends in the violation. A bug that only simulations find
    // has none: it shows while the simulation waits after its last fault, and a replay stops
    // earlier.
    let is_found_by_check = found_by.iter().any(|way| *way != "simulate");
    // Real processes also need the configuration of their node, which only some models can give.
    let config = model.config(&model.default_bounds(), None, NodeId(1));
    if is_found_by_check && config.is_some() {
        Some("replay")
    } else {
        None
    }
}

/// Returns the URL of the issue that a word of a bug's source names, such as `etcd-io/etcd#7331`.
fn issue_address(word: &str) -> Option<String> {
    let name = word.trim_matches(['(', ')', ',', ';', ':']);
    let (project, number) = name.rsplit_once(['#', '-'])?;
    number.parse::<u32>().ok()?;

    if project == "ZOOKEEPER" {
        Some(format!("https://issues.apache.org/jira/browse/{name}"))
    } else if project.contains('/') && name.contains('#') {
        Some(format!("https://github.com/{project}/issues/{number}"))
    } else {
        None
    }
}

fn fault_item(info: &FaultInfo) -> ListItem {
    let more = json!({ "install": info.install, "evidence": info.evidence, "heal": info.heal });
    item("fault", info.fault.name(), info.about, more)
}

fn workload_item(entry: &tribunal_workload::WorkloadInfo) -> ListItem {
    let spec = entry.judge_of_run().name();
    let more = json!({ "operations": entry.operations, "spec": spec });
    item("workload", entry.name, entry.about, more)
}

fn checker_items(kind: &'static str, checkers: &[Checker]) -> Vec<ListItem> {
    let one = |checker: &Checker| {
        let source = checker.source().map(|source| json!({ "source": source }));
        let more = source.unwrap_or(json!({}));
        item(kind, checker.name(), checker.about(), more)
    };
    checkers.iter().map(one).collect()
}

/// Lists the settings of a model, and then those of its servers.
fn setting_items(SystemEntry { model, server }: &SystemEntry) -> Vec<ListItem> {
    let of_model = model.settings().iter();
    let of_model = of_model.map(|setting| check_setting_item(model.as_ref(), setting));
    let of_server = server.iter().flat_map(|server| server.settings);
    let of_server =
        of_server.map(|setting| setting_item(model.name(), "run", setting.name, setting.about));
    of_model.chain(of_server).collect()
}

fn setting_item(system: &str, command: &str, name: &str, about: &str) -> ListItem {
    let more = json!({ "system": system, "command": command });
    let about = format!("{about} [{command} {system}]");
    item("setting", name, &about, more).of_system(system)
}

/// Lists a setting of a model, with the values that it has in the predefined searches (*profiles*).
fn check_setting_item(model: &dyn System, setting: &Setting) -> ListItem {
    let profiles = model.profiles();
    let usual: BTreeSet<u8> = profiles
        .iter()
        .map(|profile| profile.bounds.setting(model.settings(), setting.name))
        .collect();

    let mut listed = setting_item(model.name(), "check", setting.name, setting.about);
    listed.more["usual"] = json!(usual);
    listed.with_fact(format!("usual: {}", joined(usual, " or ")))
}

fn shipped_settings() -> impl Iterator<Item = ListItem> {
    shipped_manifests().flat_map(|manifest| manifest_setting_items(&manifest))
}

/// Lists the settings of a manifest, each with its default and the values that a soak also tries.
fn manifest_setting_items(Manifest { says: manifest, .. }: &Manifest) -> Vec<ListItem> {
    let mut items = Vec::new();
    for (name, default) in &manifest.settings {
        let about = format!("default: {default}");
        let mut listed = setting_item(&manifest.name.0, "run", name, &about);

        if let Some(values) = manifest.vary.get(name) {
            listed.more["vary"] = json!(values.0);
            listed = listed.with_fact(format!("a soak also tries: {}", values.0.join(" or ")));
        }
        items.push(listed);
    }
    items
}

/// Lists the predefined searches of a system, each with its bounds and the bug that it finds.
fn profile_items(SystemEntry { model, .. }: &SystemEntry) -> Vec<ListItem> {
    let one = |profile: &Profile| {
        let bounds = profile.bounds.named(model.settings());
        let limits = show::bounds_text(&bounds, model.settings());
        let from = profile.from.map(|from| format!(", from {from}"));
        let (about, from) = (profile.about, from.unwrap_or_default());
        let about = format!("{about} [{}: {limits}{from}]", model.name());
        let more = json!({
            "system": model.name(),
            "from": profile.from,
            "bounds": output::object(bounds),
        });
        item("profile", profile.name, &about, more).of_system(model.name())
    };
    model.profiles().iter().map(one).collect()
}

fn property_items(SystemEntry { model, .. }: &SystemEntry) -> Vec<ListItem> {
    let one = |property: &AboutProperty| {
        let more = json!({ "system": model.name(), "kind": property.kind.word() });
        item("property", property.name, property.about, more).of_system(model.name())
    };
    model.properties().iter().map(one).collect()
}

fn adapter_items() -> Vec<ListItem> {
    let about = "the built-in systems, through the Rust traits `System` and `Client`";
    let built_in = item("adapter", "built-in", about, json!({}));
    let about = "your own system, through a system.toml and a driver; see `tribunal adapter new`";
    vec![built_in, item("adapter", "manifest", about, json!({}))]
}

/// Shows the systems in full, and only the size of each other list.
fn overview(lists: &[(ListKind, Vec<ListItem>)]) -> String {
    let ((_, systems), others) = lists.split_first().expect("there are lists");
    let line = |(what, items): &(ListKind, Vec<ListItem>)| {
        format!(" {:11} {:4}  tribunal list {0}", what.title(), items.len())
    };
    let others = joined(others.iter().map(line), "\n");
    format!("{}\n\n{others}", table(systems, Detail::Summary))
}

fn table(items: &[ListItem], detail: Detail) -> String {
    if items.is_empty() {
        return "none".to_owned();
    }
    let names = items.iter().map(|item| item.name.chars().count());
    let name_width = names.max().unwrap_or(0).min(NAME_WIDTH_MAX);
    let description_width = output::width()
        .saturating_sub(name_width + PADDING)
        .max(DESCRIPTION_WIDTH_MIN);
    let is_terminal = output::Screen::of_stdout().is_some();

    let lines = items.iter().flat_map(|item| {
        let parts = parts(item, detail);
        // In a pipe, each item is one line.
        let texts: Vec<String> = if is_terminal {
            let wrapped = parts
                .iter()
                .map(|part| output::wrap_line(part, description_width));
            wrapped.flatten().collect()
        } else {
            vec![parts.join("; ")]
        };

        // Only the first line has the name.
        let names = [&*item.name].into_iter().chain(std::iter::repeat(""));
        let lines = names.zip(texts);
        lines.map(move |(name, line)| format!(" {name:name_width$}  {line}"))
    });
    joined(lines, "\n")
}

/// Returns the texts of an item, each of which begins a new line in a terminal.
fn parts(item: &ListItem, detail: Detail) -> Vec<String> {
    let mut parts = vec![description_with_tags(item)];
    parts.extend_from_slice(&item.facts);
    if detail == Detail::Full {
        parts.extend_from_slice(&item.links);
    }
    parts
}

fn description_with_tags(item: &ListItem) -> String {
    match item.tags.is_empty() {
        true => item.about.clone(),
        false => format!("{} [{}]", item.about, item.tags.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_listed_has_a_name_and_says_what_it_is() {
        for what in ListKind::value_variants() {
            for item in what.items() {
                assert!(!item.name.is_empty(), "{what:?}");
                assert!(!item.about.is_empty(), "{}", item.name);
            }
        }
    }

    fn listed(what: ListKind, system: &str, name: &str) -> ListItem {
        let mut items = what.items().into_iter();
        let found = items.find(|item| item.name == name && item.system.as_deref() == Some(system));
        found.expect(name)
    }

    #[test]
    fn the_text_of_a_bug_has_its_property_and_source() {
        let bug = listed(ListKind::Bugs, "zab", "epoch-before-history");
        assert_eq!(
            parts(&bug, Detail::Full)[1..],
            [
                "system: zab; breaks: Committed Log Durability; processes: replay",
                "source: ZOOKEEPER-4643 (apache/zookeeper#2028)",
                "https://issues.apache.org/jira/browse/ZOOKEEPER-4643",
                "https://github.com/apache/zookeeper/issues/2028",
            ]
        );
        assert_eq!(parts(&bug, Detail::Summary).len(), 3);
    }

    #[test]
    fn a_bug_names_the_command_that_refutes_it_on_processes() {
        for (system, name, command) in [
            ("raft", "vote-not-persisted", json!("run")),
            ("raft-election", "vote-not-persisted", json!("replay")),
            ("raft", "heartbeat-leaves-timer-running", Value::Null),
            ("tla-tcommit", "commit-alone", Value::Null),
        ] {
            let bug = listed(ListKind::Bugs, system, name);
            assert_eq!(bug.more["processes"], command, "{system} {name}");
        }
    }

    #[test]
    fn a_setting_of_a_check_has_its_usual_values() {
        let setting = listed(ListKind::Settings, "raft", "pre-vote");
        assert_eq!(setting.more["usual"], json!([0, 1]));
        assert_eq!(setting.facts, ["usual: 0 or 1"]);
    }

    #[test]
    fn a_setting_of_a_manifest_has_the_values_that_a_soak_draws() {
        let setting = listed(ListKind::Settings, "etcd", "snapshot-count");
        assert_eq!(setting.facts, ["a soak also tries: 1000 or 100"]);

        let setting = listed(ListKind::Settings, "patroni", "etcd.snapshot-count");
        assert_eq!(setting.more["vary"], json!(["100"]));
    }

    #[test]
    fn a_bug_says_what_shows_it() {
        let bugs = ListKind::Bugs.items();
        assert!(bugs.len() >= 12);
        for bug in bugs {
            for field in [
                "system",
                "property",
                "source",
                "links",
                "hosts",
                "processes",
                "check_args",
                "run_args",
            ] {
                assert!(bug.more.get(field).is_some(), "{}: {field}", bug.name);
            }
        }
    }
}
