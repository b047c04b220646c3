//! Estimates the remaining time of a check from earlier runs of its searches. `searches.json` ships
//! the costs of every system's default searches. The user's cache adds other searches that ran at a
//! terminal.

use std::collections::BTreeMap;
use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tribunal_catalog::registered;
use tribunal_terminal::output_file::{self, FileKind};
use tribunal_terminal::program;

/// The cache is written only once the searches have taken this long.
const CACHE_TIME_MIN: Duration = Duration::from_secs(5);

/// The cost of a search: its number of states, and its time in seconds on some host.
type SearchCost = (u64, f64);

/// The known costs of searches, by their command lines.
pub struct EtaCache {
    path: Option<PathBuf>,
    shipped: BTreeMap<String, SearchCost>,
    cached: BTreeMap<String, SearchCost>,
    took: Duration,
}

impl EtaCache {
    /// Reads the shipped costs, and also the user's cache if `is_watched` says that a terminal
    /// shows the progress.
    pub fn read(is_watched: bool) -> EtaCache {
        let set = |name| env::var_os(name).filter(|value| !value.is_empty());
        let cache = set("XDG_CACHE_HOME").map(PathBuf::from);
        let cache = cache.or_else(|| Some(Path::new(&set("HOME")?).join(".cache")));
        EtaCache::with_cache(cache.filter(|_| is_watched))
    }

    fn with_cache(cache: Option<PathBuf>) -> EtaCache {
        let path = cache.map(|cache| cache.join("tribunal/checks.json"));
        let text = path.as_ref().and_then(|path| fs::read_to_string(path).ok());
        let read = |text: &str| serde_json::from_str(text).unwrap_or_default();
        EtaCache {
            path,
            shipped: read(include_str!("searches.json")),
            cached: text.as_deref().map_or(BTreeMap::new(), read),
            took: Duration::ZERO,
        }
    }

    /// Returns the seconds that a default search took on some host, or 0 for another search. Every
    /// host returns the same value.
    pub fn shipped_seconds(&self, command: &str) -> f64 {
        let program = program::name();
        let search = command.strip_prefix(&program).unwrap_or(command);
        self.shipped.get(search.trim_start()).map_or(0.0, |it| it.1)
    }

    /// Returns the number of states of a built-in system's default search.
    pub fn shipped_states(&self, system: &str, profile: &str) -> Option<u64> {
        let known = self
            .shipped
            .get(&format!("check {system} --profile {profile}"));
        known.map(|it| it.0).filter(|_| !registered::is_own(system))
    }

    /// Estimates the time until the last of these searches ends, if the costs of all are known. The
    /// searches up to `index` have taken `time` seconds, and the current one has visited `states`
    /// states.
    pub fn time_left(
        &self,
        commands: &[String],
        index: usize,
        states: u64,
        time: f64,
    ) -> Option<Duration> {
        let program = program::name();
        let known = |command: &String| {
            let search = command.strip_prefix(&program)?.trim_start();
            self.shipped.get(search).or(self.cached.get(command))
        };
        let searches: Option<Vec<&SearchCost>> = commands.iter().map(known).collect();
        let searches = searches?;
        let seconds = |searches: &[&SearchCost]| searches.iter().map(|it| it.1).sum::<f64>();
        let (all, took) = searches[index];
        let share = (states as f64 / *all as f64).min(1.0);
        let done = seconds(&searches[..index]) + took * share;
        // Scale to the speed of this host.
        let left = (seconds(&searches) - done) * time / done;
        Duration::try_from_secs_f64(left.round()).ok()
    }

    pub fn record(&mut self, command: String, states: u64, took: Duration) {
        self.cached.insert(command, (states, took.as_secs_f64()));
        self.took += took;
        let Some(path) = self.path.as_ref().filter(|_| self.took >= CACHE_TIME_MIN) else {
            return;
        };
        let text = serde_json::to_string(&self.cached).unwrap_or_default();
        let folder = path.parent().unwrap_or(Path::new("."));
        // Losing the cache only means that there is no forecast.
        let _ = fs::create_dir_all(folder);
        let _ = output_file::write(path, FileKind::InOwnFolder, &text);
    }
}

#[cfg(test)]
mod tests {
    use tribunal_search::CheckOptions;
    use tribunal_search::bounds::START;

    use super::*;

    #[test]
    fn the_time_left_is_known_once_every_search_has_run_before() {
        let cache = tempfile::tempdir().unwrap();
        let before = || EtaCache::with_cache(Some(cache.path().to_owned()));
        let left = |commands: &[&str], index| {
            let commands = commands.iter().map(|it| format!("tribunal {it}"));
            before().time_left(&commands.collect::<Vec<_>>(), index, 500, 2.0)
        };
        before().record("tribunal short".into(), 10, CACHE_TIME_MIN / 5);
        assert_eq!(left(&["short"], 0), None);
        let mut first = before();
        first.record("tribunal one".into(), 1_000, CACHE_TIME_MIN);
        first.record("tribunal two".into(), 1_000, CACHE_TIME_MIN * 2);
        // Half of the first search took 2 s here, and 2.5 s before.
        assert_eq!(left(&["one"], 0), Some(Duration::from_secs(2)));
        assert_eq!(left(&["one", "two"], 0), Some(Duration::from_secs(10)));
        assert_eq!(left(&["one", "two"], 1), Some(Duration::from_secs(1)));
        assert_eq!(left(&["one", "three"], 0), None);
        assert!(EtaCache::read(false).cached.is_empty());
    }

    /// Only the small searches are run. A change to a protocol changes their states too.
    #[test]
    fn the_states_that_are_shipped_are_those_of_the_usual_searches() {
        let shipped = EtaCache::with_cache(None).shipped;
        let mut count = 0;
        for system in tribunal_catalog::all().into_iter().map(|entry| entry.model) {
            for profile in system.profiles() {
                let search = format!("check {} --profile {}", system.name(), profile.name);
                let (states, _) = shipped.get(&search).copied().unwrap_or_default();
                assert!(states > 0, "{search} is missing in searches.json");
                count += 1;
                if states > 1_000 {
                    continue;
                }
                let start = system.usual_start(&system.default_bounds());
                let from = profile.from.or(start);
                let options = CheckOptions {
                    property: profile.property.map(str::to_owned),
                    from: from.filter(|from| *from != START).map(str::to_owned),
                    ..CheckOptions::new(profile.bounds)
                };
                let go_on = &mut |_| std::ops::ControlFlow::Continue(());
                let found = system.check(&options, go_on).unwrap().states_unique;
                assert!(
                    found / 2 <= states && states <= found * 2,
                    "{search}: {found}"
                );
            }
        }
        assert_eq!(count, shipped.len());
    }
}
