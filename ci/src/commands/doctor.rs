//! `tribunal doctor`: reports which features of a run this host supports.

use std::time::Instant;

use serde::Serialize;
use tribunal_campaign::{check_platform, lacking_addresses, lacking_user, lacking_virtual_time};
use tribunal_containers::tools::{self, ComposeProgram};
use tribunal_nemesis::FaultScope;
use tribunal_nemesis::netns::{self, Kind};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, ItemList, OutputFormat, joined};

/// The size of the cluster for which local addresses are checked.
const NODES: u8 = 5;
const PROXY: &str = "--net proxy: nodes reach each other through proxies";
const CLOCK: &str = "--faults clock: every node gets a clock of its own";
const DISK: &str =
    "--faults power-loss,disk-error,slow-disk,full-disk: syncs and writes fail or take long";
const VIRTUAL: &str = "simulate system.toml: any program runs in virtual time";
const COMPOSE: &str = "run compose.yaml: the services of a Compose file run as nodes";

/// One feature, and whether this host supports it.
#[derive(Serialize)]
struct Diagnostic {
    name: &'static str,
    /// True if this host supports the feature.
    able: bool,
    about: String,
    /// The command that adds the missing support.
    #[serde(skip_serializing_if = "Option::is_none")]
    mend: Option<String>,
}

pub fn run(format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    // Proxies need no special support.
    let platform = check_platform().err().map(|why| why.to_string());
    // `lacking` takes the nodes' programs. No system is chosen here, so `&[]` checks only the host.
    let mut items = vec![
        probe_switch(),
        diagnostic("proxy", PROXY, platform),
        diagnostic("clock", CLOCK, FaultScope::Clocks.lacking(&[])),
        diagnostic("disk", DISK, FaultScope::Disks.lacking(&[])),
        diagnostic("virtual", VIRTUAL, lacking_virtual_time()),
        diagnostic("compose", COMPOSE, lacking_for_compose()),
    ];
    items.extend(probe_addresses().into_iter().chain(probe_user()));
    let shown = |item: &Diagnostic| {
        let able = if item.able { "yes" } else { "no " };
        let mend = item.mend.as_ref();
        let mend = mend.map_or_else(String::new, |mend| format!("\n            try: {mend}"));
        format!("{able}  {:7} {}{mend}", item.name, item.about)
    };
    let text = joined(items.iter().map(shown), "\n");
    output::print_done("doctor", began, ItemList { items }, format, || text)
}

fn probe_switch() -> Diagnostic {
    let what = "--net switch: every node gets a network of its own";
    match netns::probe() {
        Ok(Kind::Tun) => diagnostic("switch", &format!("{what} (through /dev/net/tun)"), None),
        Ok(Kind::Packet) => diagnostic("switch", &format!("{what} (through packet sockets)"), None),
        Err(obstacle) => Diagnostic {
            mend: Some(obstacle.hint().to_owned()),
            ..diagnostic("switch", what, Some(obstacle.to_string()))
        },
    }
}

/// Lists everything that Compose files need and this host lacks, each with its remedy.
fn lacking_for_compose() -> Option<String> {
    let missing = [
        tools::check_docker().err(),
        ComposeProgram::find().err(),
        tools::find_runtime().err(),
        tribunal_containers::lacking_ids(),
        netns::probe()
            .err()
            .map(|_| "it needs a virtual network".to_owned()),
    ];
    let missing: Vec<String> = missing.into_iter().flatten().collect();
    Some(missing.join("\n            ")).filter(|text| !text.is_empty())
}

fn diagnostic(name: &'static str, what: &str, lacking: Option<String>) -> Diagnostic {
    Diagnostic {
        name,
        able: lacking.is_none(),
        about: lacking.map_or_else(|| what.to_owned(), |why| format!("{what}; {why}")),
        mend: None,
    }
}

/// Checks the local addresses. Returns a diagnostic only if there are too few.
fn probe_addresses() -> Option<Diagnostic> {
    let mend = lacking_addresses(NODES)?;
    Some(Diagnostic {
        name: "address",
        able: false,
        about: format!("--net proxy for third-party systems: {NODES} local addresses"),
        mend: Some(mend),
    })
}

/// Checks that nodes can run as another user. Returns a diagnostic only if they cannot, because
/// most servers run as any user.
fn probe_user() -> Option<Diagnostic> {
    let what = "`user` under [node] in a system.toml, for servers that refuse to run as root";
    Some(Diagnostic {
        mend: Some(netns::hint().to_owned()),
        ..diagnostic("user", what, Some(lacking_user()?))
    })
}
