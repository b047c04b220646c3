//! A check whose flags are resolved: what it does, and in which order.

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
    /// The written searches of this part. There are none if the generated ones replace them.
    pub profiles: Vec<Profile>,
    /// The folder in which they are saved.
    pub checkpoints: Option<PathBuf>,
    pub shard: Option<Shard>,
    /// The time for shortening the path of a seed.
    pub shorten: Option<Time>,
    pub html: Option<PathBuf>,
    /// Whether this is the default check of the correct system.
    pub is_default: bool,
}

/// A stage runs only if the earlier ones have left the verdict open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// So many seeds. They find most mistakes within a second, and a search may take a minute.
    FirstSeeds(u64),
    /// The written searches. One that grows far beyond its usual size may be given up.
    Written {
        may_give_up: bool,
    },
    /// Generated searches, until their budget is spent.
    Generated,
    LastSeeds(u64),
    /// Without written searches, the goals are due only after all stages. The user's bounds may leave no
    /// room for some of them.
    Goals {
        are_all_due: bool,
    },
    /// Further seeds, for half of the time that the check may take.
    MoreSeeds {
        until: Duration,
    },
    /// Further generated searches, until the check has taken this long.
    MoreSearches {
        until: Duration,
    },
}

/// One of several parts of a check.
pub struct Shard {
    /// From 1.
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
    /// Those that change how a search runs, such as its engine.
    pub search_flags: Vec<String>,
}

impl CheckRequest {
    /// The number of this part, and that of all parts.
    pub fn part(&self) -> (usize, usize) {
        self.shard
            .as_ref()
            .map_or((1, 1), |it| (it.number, it.count))
    }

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

    /// The command that runs each of these searches alone.
    pub fn lines(&self, profiles: &[Profile]) -> Vec<String> {
        profiles.iter().map(|it| self.line(it.name)).collect()
    }
}
