//! `tribunal list`: the names that flags accept, from the same registries that resolve them.

use std::time::Instant;

use clap::{Args, ValueEnum};
use serde::Serialize;
use serde_json::{Value, json};
use tribunal_adapter::{Manifest, shipped};
use tribunal_checker::Engine;
use tribunal_checker::checkers::Checker;
use tribunal_nemesis::fault::FaultInfo;
use tribunal_search::bounds::Profile;
use tribunal_search::registry::AboutProperty;

use super::check::show;
use crate::systems::lookup::NameKind;
use crate::systems::{self, SystemEntry, lookup};
use crate::terminal::exit::Conclusion;
use crate::terminal::output::{self, ItemList, OutputFormat, joined};
use crate::workload;

/// `tribunal list`.
#[derive(Args, Debug)]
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
    /// Wrong versions of systems
    Bugs,
    /// Faults that `run` can inject
    Faults,
    /// Operations that the clients of a run perform
    Workloads,
    /// Specifications that `verify` judges histories by
    Specs,
    /// Properties that `check` and `simulate` test
    Properties,
    /// Searches that make up a check, each with the mistake that it finds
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
    about: String,
    #[serde(flatten)]
    more: Value,
    /// The system that it belongs to.
    #[serde(skip)]
    system: Option<String>,
    /// The commands or hosts that support it.
    #[serde(skip)]
    hosts: Vec<&'static str>,
}

impl ListItem {
    fn of_system(mut self, system: &str) -> ListItem {
        self.system = Some(system.to_owned());
        self
    }

    fn with_hosts(mut self, hosts: impl IntoIterator<Item = &'static str>) -> ListItem {
        self.hosts.extend(hosts);
        self
    }
}

pub fn run(args: &ListArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let all = ListKind::value_variants().iter().copied();
    let wanted = all.filter(|kind| args.what.is_none_or(|what| what == *kind));
    let lists = wanted.map(|what| (what, what.items()));
    let mut lists: Vec<(ListKind, Vec<ListItem>)> = lists.collect();
    if let Some(system) = &args.system {
        filter_system(system, &mut lists)?;
    }
    let show = |(what, items): &(ListKind, Vec<ListItem>)| match args.what {
        None => format!("{}\n{}", what.title().to_uppercase(), table(items)),
        Some(_) => table(items),
    };
    let human = match (args.what, &args.system) {
        (None, None) => overview(&lists),
        _ => joined(lists.iter().map(show), "\n\n"),
    };
    let items = lists.into_iter().flat_map(|(_, items)| items).collect();
    output::print_done("list", began, ItemList { items }, format, || human)
}

fn filter_system(system: &str, lists: &mut Vec<(ListKind, Vec<ListItem>)>) -> anyhow::Result<()> {
    lookup::find(NameKind::System, system, &systems::names(), |name| name)?;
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
        let systems = systems::all();
        let systems = systems.iter();
        match self {
            ListKind::Systems => systems.map(system_item).chain(shipped_items()).collect(),
            ListKind::Bugs => systems.flat_map(bug_items).collect(),
            ListKind::Faults => tribunal_nemesis::faults().iter().map(fault_item).collect(),
            ListKind::Workloads => workload::all().into_iter().map(workload_item).collect(),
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
    // The source wraps long sentences.
    let about = joined(about.split_whitespace(), " ");
    let name = name.to_owned();
    ListItem {
        kind,
        name,
        about,
        more,
        system: None,
        hosts: Vec::new(),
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
        .with_hosts(["check"])
        .with_hosts(model.simulates().then_some("simulate"))
        .with_hosts(server.is_some().then_some("run"))
}

/// Third-party systems, which must be installed.
fn shipped_manifests() -> impl Iterator<Item = Manifest> {
    let names = shipped::SYSTEMS.iter().map(|(name, _)| *name);
    names.filter_map(|name| Manifest::shipped(name)?.ok())
}

fn shipped_items() -> impl Iterator<Item = ListItem> {
    shipped_manifests().map(|Manifest { says, .. }| {
        let needs = says.client_service().needs;
        let more = json!({ "check": false, "simulate": false, "run": true, "needs": needs });
        let about = format!("{} [{needs}]", says.about);
        item("system", &says.name.0, &about, more).with_hosts(["run"])
    })
}

fn bug_items(SystemEntry { model, .. }: &SystemEntry) -> Vec<ListItem> {
    let bugs = model.bugs().iter();
    bugs.map(|bug| {
        let more = json!({
            "system": model.name(),
            "property": bug.property,
            "source": joined(bug.source.split_whitespace(), " "),
            "hosts": bug.hosts,
            "check_args": bug.check_args,
            "run_args": bug.run_args,
        });
        item("bug", bug.name, bug.about, more)
            .of_system(model.name())
            .with_hosts(bug.hosts.iter().copied())
    })
    .collect()
}

fn fault_item(info: &FaultInfo) -> ListItem {
    let more = json!({ "install": info.install, "evidence": info.evidence, "heal": info.heal });
    item("fault", info.fault.name(), info.about, more)
}

fn workload_item(entry: &workload::WorkloadInfo) -> ListItem {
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

/// The settings of a model, then those of its servers.
fn setting_items(SystemEntry { model, server }: &SystemEntry) -> Vec<ListItem> {
    let one = |command: &str, name: &str, about: &str| {
        let more = json!({ "system": model.name(), "command": command });
        let about = format!("{about} [{command} {}]", model.name());
        item("setting", name, &about, more).of_system(model.name())
    };
    let models = model.settings().iter();
    let models = models.map(|setting| one("check", setting.name, setting.about));
    let nodes = server.iter().flat_map(|runs| runs.settings);
    let nodes = nodes.map(|setting| one("run", setting.name, setting.about));
    models.chain(nodes).collect()
}

fn shipped_settings() -> impl Iterator<Item = ListItem> {
    shipped_manifests().flat_map(|Manifest { says, .. }| {
        let name = says.name.0;
        let one = move |(setting, value): (String, String)| {
            let more = json!({ "system": name, "command": "run" });
            let about = format!("default: {value} [run {name}]");
            item("setting", &setting, &about, more).of_system(&name)
        };
        says.settings.into_iter().map(one)
    })
}

/// The searches of a check, each with its bounds and the mistake that it finds.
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

fn overview(lists: &[(ListKind, Vec<ListItem>)]) -> String {
    let (systems, others) = lists.split_first().expect("there are lists");
    let line = |(what, items): &(ListKind, Vec<ListItem>)| {
        format!(" {:11} {:4}  tribunal list {0}", what.title(), items.len())
    };
    let others = joined(others.iter().map(line), "\n");
    format!("{}\n\n{others}", table(&systems.1))
}

fn table(items: &[ListItem]) -> String {
    if items.is_empty() {
        return "none".to_owned();
    }
    let names = items.iter().map(|item| item.name.chars().count());
    let name_width = names.max().unwrap_or(0).min(44);
    // In a pipe, each item is one line.
    let beside = match output::Screen::of_stdout() {
        Some(_) => output::width().saturating_sub(name_width + 3).max(30),
        None => usize::MAX,
    };
    let lines = items.iter().flat_map(|item| {
        // The name stands before the first line only.
        let names = [&*item.name].into_iter().chain(std::iter::repeat(""));
        let lines = names.zip(output::wrap_line(&about(item), beside));
        lines.map(move |(name, line)| format!(" {name:name_width$}  {line}"))
    });
    joined(lines, "\n")
}

/// The description of an item, with the commands that support it.
fn about(item: &ListItem) -> String {
    match item.hosts.is_empty() {
        true => item.about.clone(),
        false => format!("{} [{}]", item.about, item.hosts.join(", ")),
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

    #[test]
    fn a_bug_says_what_shows_it() {
        let bugs = ListKind::Bugs.items();
        assert!(bugs.len() >= 12);
        for bug in bugs {
            for field in [
                "system",
                "property",
                "source",
                "hosts",
                "check_args",
                "run_args",
            ] {
                assert!(bug.more.get(field).is_some(), "{}: {field}", bug.name);
            }
        }
    }
}
