//! A check whose flags are resolved: its stages, in order, and their options.
//!
//! A *written* search is one that the system predefines. *Generated* searches get ever wider bounds
//! from the check itself. A *seed* stands for one random simulation. A *part* is one shard of a
//! check.

use std::path::PathBuf;
use std::time::Duration;

use tribunal_search::CheckOptions;
use tribunal_search::bounds::Profile;
use tribunal_terminal::units::Time;

use super::model_choice::ModelChoice;

pub struct CheckRequest {
    pub command: CheckCommand,
    /// The options of a search within the chosen bounds. The time limit is that of the whole check.
    pub options: CheckOptions,
    pub stages: Vec<Stage>,
    /// The written searches of this part. Empty if generated searches replace them.
    pub profiles: Vec<Profile>,
    /// The folder in which the written searches are saved.
    pub checkpoints: Option<PathBuf>,
    pub shard: Option<Shard>,
    /// The time allowed for shortening the counterexample of a seed.
    pub shorten: Option<Time>,
    pub html: Option<PathBuf>,
    /// True if this is the default check of the system without a seeded bug.
    pub is_default: bool,
}

/// One stage of a check. It runs only if the earlier stages have left the verdict open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Simulates this number of seeds. Seeds find most bugs within a second, whereas a search may
    /// take a minute.
    FirstSeeds(u64),
    /// Runs the written searches. With `may_give_up`, a search that grows far beyond its usual size
    /// is abandoned.
    Written { may_give_up: bool },
    /// Runs generated searches, until they have visited a fixed total of states.
    Generated,
    /// Simulates this number of seeds after the searches.
    LastSeeds(u64),
    /// Checks that the goals were reached, if there are no written searches, which would do that
    /// themselves. Any earlier stage may reach a goal, so this one comes after them. `are_all_due`
    /// is false if the user's bounds may make some goals unreachable.
    Goals { are_all_due: bool },
    /// Further seeds, for half of the time that the check may take.
    MoreSeeds { until: Duration },
    /// Further generated searches, until the check has taken this long.
    MoreSearches { until: Duration },
}

/// One of several parts of a check.
pub struct Shard {
    /// The number of this part, counted from 1.
    pub number: usize,
    pub count: usize,
    /// The folder for its results.
    pub out: PathBuf,
    /// The commands of the written searches of all parts.
    pub searches: Vec<String>,
}

/// The flags that a command needs to repeat the check, or one of its searches.
#[derive(Clone)]
pub struct CheckCommand {
    pub model: ModelChoice,
    pub seeds: Option<u64>,
    /// The flags that change how a search runs, such as its engine.
    pub search_flags: Vec<String>,
}

impl CheckRequest {
    /// Returns the number of this part and the number of parts.
    pub fn part(&self) -> (usize, usize) {
        self.shard
            .as_ref()
            .map_or((1, 1), |it| (it.number, it.count))
    }

    /// Returns whether the check has simulations. The first seeds are sometimes skipped, but the
    /// last never are.
    pub fn has_seeds(&self) -> bool {
        self.stages
            .iter()
            .any(|it| matches!(it, Stage::LastSeeds(_)))
    }
}

impl CheckCommand {
    /// The command that runs one written search, or the whole check if `search` is empty.
    pub fn line(&self, search: &str) -> String {
        let mut words = vec![self.model.command_line("check", search)];
        if let Some(count) = self.seeds.filter(|_| search.is_empty()) {
            words.push(format!("--seed-count {count}"));
        }
        words.extend(self.search_flags.iter().cloned());
        words.join(" ")
    }

    /// Returns, for each of these searches, the command that runs only that search.
    pub fn lines(&self, profiles: &[Profile]) -> Vec<String> {
        profiles.iter().map(|it| self.line(it.name)).collect()
    }
}
