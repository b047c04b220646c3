//! The frontier of a check: the widest searches that it has completed, and their description in the
//! report.
//!
//! A check runs hundreds of searches. The frontier keeps only those that no other contains, and the
//! report names a few of these for each kind of cluster:
//!
//! ```text
//! 3 nodes: every state with 1 write and 1 crash
//! 3 nodes, instant disk writes: every state with 2 writes and 2 timeouts, or 1 write and 2 crashes
//! no complete search had 3 writes or 3 crashes
//! ```
//!
//! An *event* is anything that the bounds count, such as a write, a timeout or a crash. Each kind
//! of event is a `Limit`.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde_json::{Value, json};
use tribunal_search::bounds::Setting;
use tribunal_search::{Bounds, Granularity, Limit, Report};
use tribunal_terminal::output::{Detail, joined, object};

use super::show::limit_nouns;

/// All kinds of event, in the order in which a sentence names them. `limit_nouns` has their words:
/// `Breaks` are broken sessions, `Halts` nodes that stop for good, `Damages` damaged disks,
/// `Changes` membership changes, and `Transfers` leadership transfers.
const EVENTS: [Limit; 14] = [
    Limit::Operations,
    Limit::Reads,
    Limit::Elections,
    Limit::Timers,
    Limit::Ticks,
    Limit::Retries,
    Limit::Crashes,
    Limit::Duplicates,
    Limit::Breaks,
    Limit::Halts,
    Limit::Damages,
    Limit::Compactions,
    Limit::Changes,
    Limit::Transfers,
];

/// The events for which the report's last line names the lowest count that no search reached.
const USUAL_EVENTS: [Limit; 8] = [
    Limit::Operations,
    Limit::Reads,
    Limit::Elections,
    Limit::Timers,
    Limit::Ticks,
    Limit::Crashes,
    Limit::Duplicates,
    Limit::Breaks,
];

/// The number of searches that one sentence of the summary names: about two lines of text.
const NAMED_IN_SUMMARY: usize = 2;
/// The number of searches that one sentence names with `--verbose`: about a screen.
const NAMED_IN_FULL: usize = 12;

/// A search that has visited all its states.
///
/// Bounds may allow more than can happen: two writes, say, but no leader to take them. The report
/// must not claim these writes. So the caller of `Frontier::add` passes as `bounds` only the events
/// that really happened together on one path of the search.
#[derive(Clone, Copy, Debug)]
pub struct CompleteSearch {
    pub bounds: Bounds,
    /// `Atomic` if disk writes are instant, and `Staged` if they take a separate step,
    /// so that a crash can come first.
    pub host: Granularity,
    /// The prefix, if the search has one.
    pub from: Option<&'static str>,
    pub states: u64,
}

/// The complete searches that no other contains.
#[derive(Clone)]
pub struct Frontier {
    settings: &'static [Setting],
    /// The size of the cluster that is described in most detail.
    usual_nodes: u8,
    searches: Vec<CompleteSearch>,
}

impl Frontier {
    pub fn new(settings: &'static [Setting], usual_nodes: u8) -> Self {
        Frontier {
            settings,
            usual_nodes,
            searches: Vec::new(),
        }
    }

    /// Adds a search unless another already contains it, and drops the searches that it contains.
    pub fn add(&mut self, search: CompleteSearch) {
        let settings = self.settings;
        let is_within = |other: &CompleteSearch| other.contains(&search, settings);
        if !self.searches.iter().any(is_within) {
            self.searches
                .retain(|other| !search.contains(other, settings));
            self.searches.push(search);
        }
    }

    /// Returns whether any complete search had an event of this kind.
    fn has_any(&self, limit: Limit) -> bool {
        self.searches.iter().any(|it| it.bounds.get(limit) > 0)
    }

    /// The complete search with the most states.
    pub fn largest(&self) -> Option<&CompleteSearch> {
        self.searches.iter().max_by_key(|search| search.states)
    }

    /// Returns each search with its bounds, omitting limits of 0 and settings at their defaults.
    pub fn to_json(&self) -> Vec<Value> {
        let to_json = |search: &CompleteSearch| {
            let bounds = search.bounds;
            let limits = Limit::ALL.map(|limit| (limit.name(), bounds.get(limit)));
            let limits = limits.into_iter().filter(|(_, count)| *count > 0);
            let all = [("nodes", bounds.nodes)].into_iter().chain(limits);
            json!({
                "bounds": object(all.chain(search.settings_off_default(self.settings))),
                "host": search.host.name(),
                "from": search.from,
                "states": search.states,
            })
        };
        self.searches.iter().map(to_json).collect()
    }

    /// Returns the events of the best-ranked search of the usual cluster, for the progress line.
    pub fn headline(&self) -> Option<String> {
        let usual = self.choose(1, |it| self.is_usual(it) && !it.has_few_messages());
        Some(self.events_text(usual.first()?))
    }

    /// Returns one sentence for each kind of search: first the usual cluster with staged disk
    /// writes, with instant ones, and with few messages in flight, and then each other size of
    /// cluster. A last sentence says what no search had.
    ///
    /// `limits_hit` are the kinds of event whose bound kept some search from going further.
    pub fn lines(&self, limits_hit: &[Limit], detail: Detail) -> Vec<String> {
        let count = match detail {
            Detail::Summary => NAMED_IN_SUMMARY,
            Detail::Full => NAMED_IN_FULL,
        };
        let of_usual = |disk_writes: Granularity| {
            let is_meant = |it: &CompleteSearch| it.host == disk_writes && !it.has_few_messages();
            self.choose(count, |it| self.is_usual(it) && is_meant(it))
        };
        let with_few_messages = self.choose(count, |it| self.is_usual(it) && it.has_few_messages());
        let mut groups = vec![
            of_usual(Granularity::Staged),
            of_usual(Granularity::Atomic),
            with_few_messages,
        ];

        // Clusters of other sizes get less room in the report.
        let sizes = BTreeSet::from_iter(self.searches.iter().map(|it| it.bounds.nodes));
        for nodes in sizes.into_iter().filter(|it| *it != self.usual_nodes) {
            groups.push(self.choose(count / 2, |it| it.bounds.nodes == nodes));
        }

        let mut lines: Vec<String> = groups.iter().filter_map(|it| self.sentence(it)).collect();
        lines.extend(self.beyond_text(limits_hit));
        lines
    }

    fn is_usual(&self, search: &CompleteSearch) -> bool {
        search.bounds.nodes == self.usual_nodes
    }

    /// Chooses up to `count` searches without a prefix among those that `is_meant` accepts. Each
    /// adds the most to the searches chosen before it.
    fn choose(
        &self,
        count: usize,
        is_meant: impl Fn(&CompleteSearch) -> bool,
    ) -> Vec<CompleteSearch> {
        let candidates = self
            .searches
            .iter()
            .filter(|it| it.from.is_none() && is_meant(it));
        let mut candidates: Vec<CompleteSearch> = candidates.copied().collect();

        let mut chosen: Vec<CompleteSearch> = Vec::new();
        while let Some(best) =
            (0..candidates.len()).max_by_key(|it| self.rank(&candidates[*it], &chosen))
            && chosen.len() < count
        {
            chosen.push(candidates.remove(best));
        }
        chosen
    }

    /// Ranks a search by how much it tells the user, given those already `chosen`. In order of
    /// importance, a search is better if it:
    ///
    /// 1. has a write, because nothing that clients see is checked without one;
    /// 2. has fewer changed settings, and so is closer to the usual system;
    /// 3. has two writes, which can conflict, if it is the first to be chosen;
    /// 4. has more events that the chosen searches lack;
    /// 5. has more states.
    fn rank(&self, search: &CompleteSearch, chosen: &[CompleteSearch]) -> impl Ord + use<> {
        let writes = search.bounds.get(Limit::Operations);
        let changed_settings = search.settings_off_default(self.settings).count();
        let beyond_chosen = |limit: &Limit| {
            let most = chosen
                .iter()
                .map(|it| it.bounds.get(*limit))
                .max()
                .unwrap_or(0);
            // Count at most two events of a kind: a third says less than the first of another kind.
            search.bounds.get(*limit).min(2).saturating_sub(most)
        };
        let new_events: u8 = USUAL_EVENTS.iter().map(beyond_chosen).sum();
        let is_first_with_two_writes = chosen.is_empty() && writes > 1;
        (
            writes > 0,
            Reverse(changed_settings),
            is_first_with_two_writes,
            new_events,
            search.states,
        )
    }

    /// Describes a group of searches in one sentence. Conditions that all of them share are named
    /// once.
    fn sentence(&self, group: &[CompleteSearch]) -> Option<String> {
        let conditions: Vec<Vec<String>> = group.iter().map(|it| self.conditions(it)).collect();
        let is_common = |text: &String| conditions.iter().all(|own| own.contains(text));
        let common = conditions.first()?.iter().filter(|text| is_common(text));

        let nodes = counted(group[0].bounds.nodes, ("node", "nodes"));
        let heading = joined([&nodes].into_iter().chain(common), ", ");
        let searches = group.iter().zip(&conditions).map(|(search, own)| {
            let own = joined(own.iter().filter(|text| !is_common(text)), ", ");
            let events = self.events_text(search);
            if own.is_empty() {
                return events;
            }
            format!("{events} ({own})")
        });
        Some(format!(
            "{heading}: every state with {}",
            joined(searches, ", or ")
        ))
    }

    /// Lists the conditions, other than its events, that make a search smaller or different.
    fn conditions(&self, search: &CompleteSearch) -> Vec<String> {
        let mut texts = Vec::new();
        if search.host == Granularity::Atomic {
            texts.push("instant disk writes".to_owned());
        }
        if search.has_few_messages() {
            texts.push(self.count_text(Limit::InFlight, search.bounds.get(Limit::InFlight)));
        }
        let settings = search.settings_off_default(self.settings);
        texts.extend(settings.map(|(name, value)| format!("{name} {value}")));
        texts
    }

    fn events_text(&self, search: &CompleteSearch) -> String {
        let counts = EVENTS.map(|limit| (limit, search.bounds.get(limit)));
        let present = counts.into_iter().filter(|(_, count)| *count > 0);
        let texts = present.map(|(limit, count)| self.count_text(limit, count));
        listed(texts.collect(), "and").unwrap_or("no timeout or fault".to_owned())
    }

    /// Names the lowest count of each event that no complete search without a prefix had. An event
    /// is left out unless it is in `limits_hit`, because a higher bound would then add nothing.
    fn beyond_text(&self, limits_hit: &[Limit]) -> Option<String> {
        let from_start = || self.searches.iter().filter(|it| it.from.is_none());
        let first_missing = |limit: Limit| {
            let most = from_start().map(|it| it.bounds.get(limit)).max()?;
            let is_wanted = limits_hit.contains(&limit) && !limit.is_unlimited(most);
            is_wanted.then(|| self.count_text(limit, most.saturating_add(1)))
        };
        let missing = listed(
            USUAL_EVENTS.into_iter().filter_map(first_missing).collect(),
            "or",
        )?;

        let has_search_with_prefix = from_start().count() < self.searches.len();
        let which = if has_search_with_prefix {
            " without a prefix"
        } else {
            ""
        };
        Some(format!("no complete search{which} had {missing}"))
    }

    fn count_text(&self, limit: Limit, count: u8) -> String {
        if limit.is_unlimited(count) {
            return format!("any number of {limit}");
        }
        // Without election timeouts, "other timeouts" would make no sense.
        if limit == Limit::Timers && !self.has_any(Limit::Elections) {
            return counted(count, ("timeout", "timeouts"));
        }
        counted(count, limit_nouns(limit))
    }
}

impl CompleteSearch {
    pub fn of(bounds: Bounds, report: &Report) -> Self {
        CompleteSearch {
            bounds,
            host: report.host,
            from: report.from,
            states: report.states_unique,
        }
    }

    /// Returns whether the search limits the messages in flight. A limit of 0 means no limit.
    fn has_few_messages(&self) -> bool {
        self.bounds.get(Limit::InFlight) > 0
    }

    /// The settings that differ from their defaults.
    fn settings_off_default(&self, all: &[Setting]) -> impl Iterator<Item = (&'static str, u8)> {
        all.iter().filter_map(move |setting| {
            let value = self.bounds.setting(all, setting.name);
            (value != setting.default).then_some((setting.name, value))
        })
    }

    /// Returns whether this search has every behaviour of `other`. Staged disk writes include the
    /// behaviours of instant ones.
    fn contains(&self, other: &CompleteSearch, settings: &[Setting]) -> bool {
        let (own, theirs) = (self.bounds, other.bounds);
        let has_events = EVENTS.iter().all(|it| own.get(*it) >= theirs.get(*it));
        // For messages in flight, 0 means no limit.
        let has_room = match (own.get(Limit::InFlight), theirs.get(Limit::InFlight)) {
            (0, _) => true,
            (_, 0) => false,
            (own, theirs) => own >= theirs,
        };
        let has_disk_writes = self.host == Granularity::Staged || other.host == Granularity::Atomic;

        has_events
            && has_room
            && has_disk_writes
            && (own.nodes, self.from) == (theirs.nodes, other.from)
            && self
                .settings_off_default(settings)
                .eq(other.settings_off_default(settings))
    }
}

fn counted(count: u8, (one, many): (&str, &str)) -> String {
    match count {
        1 => format!("1 {one}"),
        count => format!("{count} {many}"),
    }
}

/// Joins texts as in "a, b and c". `None` if there are none.
fn listed(mut texts: Vec<String>, conjunction: &str) -> Option<String> {
    let last = texts.pop()?;
    if texts.is_empty() {
        return Some(last);
    }
    Some(format!("{} {conjunction} {last}", texts.join(", ")))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn atomic(writes: u8, timeouts: u8, crashes: u8, states: u64) -> CompleteSearch {
        let bounds = Bounds::of(3).with(Limit::Operations, writes);
        CompleteSearch {
            bounds: bounds
                .with(Limit::Timers, timeouts)
                .with(Limit::Crashes, crashes),
            host: Granularity::Atomic,
            from: None,
            states,
        }
    }

    #[test]
    fn the_words_name_the_widest_searches_and_claim_no_more() {
        let with_few_messages = atomic(3, 2, 0, 700);
        let searches = [
            atomic(1, 1, 0, 10),
            atomic(2, 2, 0, 900),
            atomic(1, 0, 2, 500),
            atomic(2, 1, 0, 90),
            CompleteSearch {
                host: Granularity::Staged,
                ..atomic(1, 0, 1, 600)
            },
            CompleteSearch {
                bounds: with_few_messages.bounds.with(Limit::InFlight, 2),
                ..with_few_messages
            },
        ];
        let mut frontier = Frontier::new(&[], 3);
        searches.into_iter().for_each(|search| frontier.add(search));

        assert_eq!(frontier.to_json().len(), 4);
        let hit = [Limit::Operations, Limit::Crashes, Limit::Duplicates];
        expect![[r#"
            3 nodes: every state with 1 write and 1 crash
            3 nodes, instant disk writes: every state with 2 writes and 2 timeouts, or 1 write and 2 crashes
            3 nodes, instant disk writes, 2 messages in flight: every state with 3 writes and 2 timeouts
            no complete search had 4 writes, 3 crashes or 1 duplicated message"#]]
        .assert_eq(&frontier.lines(&hit, Detail::Summary).join("\n"));
    }
}
