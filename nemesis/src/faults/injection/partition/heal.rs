//! The end of a partition: checks that its links carry data again. A *probe* here is a test
//! connection or datagram through one link.
//!
//! Several faults may cut the same link. While another fault still cuts the link, a probe says
//! nothing about this heal, and data held by this fault would arrive later. So a fault only counts
//! as healed once those other faults are over and its links are verified.
//!
//! The results go into the fault's report, through its `Injection`: `say` adds words, `fact` adds a
//! named value, and `because` adds the reason for a failure.

use super::*;
use crate::links::{DrainResult, Link, Probe};
use std::collections::{BTreeMap, BTreeSet};

/// The links that each fault cuts, by the id of the fault.
pub(crate) type CutClaims = BTreeMap<u64, BTreeSet<Link>>;

fn is_claimed(claims: &CutClaims, link: &Link) -> bool {
    claims.values().any(|links| links.contains(link))
}

/// A guard that registers the links that a fault cuts, until it is dropped.
pub(super) struct CutClaim<'a> {
    core: &'a NemesisCore,
    fault: u64,
}

impl<'a> CutClaim<'a> {
    pub fn new(core: &'a NemesisCore, fault: u64, links: &[Link]) -> Self {
        let claim = |cuts: &mut CutClaims| cuts.entry(fault).or_default().extend(links);
        core.cuts.send_modify(claim);
        CutClaim { core, fault }
    }
}

impl Drop for CutClaim<'_> {
    fn drop(&mut self) {
        let release = |cuts: &mut CutClaims| drop(cuts.remove(&self.fault));
        self.core.cuts.send_modify(release);
    }
}

/// The state of one link after a heal.
enum LinkState {
    /// The link carries data. `probe` shows whether the receiving
    /// node accepts connections. `waiting` is the number of bytes that this node has yet to read.
    Carries { probe: Probe, waiting: u64 },
    /// Another fault still cuts the link.
    CutByAnother,
    /// The link should carry data but does not, for this reason.
    Broken(String),
}

/// The totals over the links that have been checked after a heal.
#[derive(Default)]
struct HealCheck {
    /// The number of links that carry data.
    carrying: u64,
    /// The number of those links that lead to a node that accepts no connections.
    down: u64,
    /// The number of bytes that the receiving nodes have yet to read.
    waiting: u64,
    /// Links that should carry data but do not, with the reason.
    broken: Vec<String>,
}

/// Checks that all held data was released and every link carries a probe.
pub(super) async fn verify(injection: &mut Injection<'_>, links: &[Link]) -> bool {
    let begin = Instant::now();
    let mut check = HealCheck::default();
    let cut_by_others = check_links(injection.core, &mut check, links).await;
    let (carrying, took_us) = (check.carrying, begin.elapsed().as_micros());
    let after = milliseconds(took_us);
    injection.say(format!("{carrying} links carry data again after {after}"));
    injection.fact("heal_took_us", took_us as i64);
    injection.fact("links_cut_by_others", cut_by_others.len() as i64);

    if !cut_by_others.is_empty() {
        wait_for_others(injection, &mut check, cut_by_others).await;
        let (carrying, took_us) = (check.carrying, begin.elapsed().as_micros());
        let after = milliseconds(took_us);
        injection.say(format!("all {carrying} carry data again after {after}"));
        injection.fact("heal_took_us_with_others", took_us as i64);
    }

    report_check(injection, &check);
    check.broken.is_empty()
}

fn report_check(injection: &mut Injection<'_>, check: &HealCheck) {
    let HealCheck { down, waiting, .. } = *check;
    if down > 0 {
        injection.say(format!(
            "{down} of them lead to a node that accepts no connections"
        ));
    }
    if waiting > 0 {
        injection.say(format!(
            "{waiting} bytes still wait for a node that does not read"
        ));
    }

    injection.fact("links_carrying", check.carrying as i64);
    injection.fact("links_to_nodes_down", down as i64);
    injection.fact("bytes_waiting_for_nodes", waiting as i64);
    for why in &check.broken {
        injection.because(why);
    }
}

/// Waits until other faults release the links in `cut`, and checks these links again.
async fn wait_for_others(injection: &mut Injection<'_>, check: &mut HealCheck, mut cut: Vec<Link>) {
    let mut cuts = injection.core.cuts.subscribe();
    while !cut.is_empty() {
        report_other_cuts(injection, &cut);
        // Publish the report so far, because the other faults may last long.
        injection.core.save_report(&injection.report);
        let are_released = |cuts: &CutClaims| cut.iter().all(|link| !is_claimed(cuts, link));
        let _ = cuts.wait_for(are_released).await;
        // Yet another fault may have cut a link in the meantime, so repeat until none is left.
        cut = check_links(injection.core, check, &cut).await;
    }
}

/// Checks `links`, and adds the results to `check`. Returns the links that another fault was
/// cutting at the time.
async fn check_links(core: &NemesisCore, check: &mut HealCheck, links: &[Link]) -> Vec<Link> {
    let mut cut = Vec::new();
    let verified = join_all(links.iter().map(|link| verify_link(core, *link))).await;
    for (link, result) in links.iter().zip(verified) {
        match result {
            LinkState::Carries { probe, waiting } => {
                check.carrying += 1;
                check.down += u64::from(probe != Probe::Passed);
                check.waiting += waiting;
            }
            LinkState::CutByAnother => cut.push(*link),
            LinkState::Broken(why) => check.broken.push(format!("{link}: {why}")),
        }
    }
    cut
}

/// Waits until the data held on a link is delivered, and then probes the link.
async fn verify_link(core: &NemesisCore, link: Link) -> LinkState {
    let (network, limits) = (core.cluster.network(), core.limits);
    let is_cut_by_any = || is_claimed(&core.cuts.borrow(), &link);
    loop {
        let waiting = match network.settled(link, limits.settle).await {
            DrainResult::Delivered => 0,
            DrainResult::WaitsForNode { bytes } => bytes,
            DrainResult::StillCut(_) if is_cut_by_any() => return LinkState::CutByAnother,
            // The other cut was healed a moment ago, so try again.
            DrainResult::StillCut(_) if network.cut_of(link).is_none() => continue,
            DrainResult::StillCut(_) => {
                return LinkState::Broken("it is still cut, by no fault".into());
            }
            DrainResult::Late { bytes } => {
                return LinkState::Broken(format!("{bytes} held bytes were not delivered"));
            }
        };
        return match network.probe(link, limits.probe).await {
            probe if probe.carried() => LinkState::Carries { probe, waiting },
            // Only a cut stops a probe. If another fault has cut the link in the meantime, that
            // explains it. A cut that belongs to no fault means that the link is broken.
            probe if probe.stopped() && is_cut_by_any() => LinkState::CutByAnother,
            probe => LinkState::Broken(format!("a probe was {probe}")),
        };
    }
}

/// Reports which other faults still cut each of `links`.
fn report_other_cuts(injection: &mut Injection<'_>, links: &[Link]) {
    let claims = injection.core.cuts.borrow().clone();
    let mut facts = BTreeMap::new();
    for (fault, claimed) in claims {
        let links = links.iter().filter(|link| claimed.contains(link));
        let links: Vec<String> = links.map(Link::to_string).collect();
        if links.is_empty() {
            continue;
        }
        injection.say(format!(
            "fault {fault} (partition) still cuts {}",
            links.join(", ")
        ));
        let links = links.iter().map(|link| Value::from(&**link)).collect();
        facts.insert(format!("fault {fault}"), Value::List(links));
    }
    if !facts.is_empty() {
        injection.fact("cut_by_others", Value::Map(facts));
    }
}

/// Formats microseconds as milliseconds with one decimal.
fn milliseconds(us: u128) -> String {
    format!("{}.{} ms", us / 1000, us / 100 % 10)
}
