//! The work that the flags of `tribunal check` ask for: a list of stages, and their options.
//!
//! The stages are made of three kinds of work:
//!
//! - Random simulations of larger clusters. The code calls each a *seed*.
//! - The searches that the system *predefines*, with bounds that its author wrote. Each is a
//!   `Profile`, and their stage is called `Written`.
//! - *Generated* searches, to which the check itself gives ever wider bounds.

use std::path::PathBuf;
use std::time::Duration;

use tribunal_search::CheckOptions;
use tribunal_search::bounds::Profile;
use tribunal_terminal::units::Time;

use super::model_choice::ModelChoice;

/// One execution of `tribunal check`, as its flags describe it.
pub struct CheckRequest {
    pub command: CheckCommand,
    /// The options of a search within the chosen bounds. The time limit is that of the whole check.
    pub options: CheckOptions,
    pub stages: Vec<Stage>,
    /// The predefined searches, or this shard's share of them. Empty if generated searches replace
    /// them.
    pub profiles: Vec<Profile>,
    /// The folder in which the predefined searches save their state, so that `--resume` can
    /// continue them.
    pub checkpoints: Option<PathBuf>,
    pub shard: Option<Shard>,
    /// The time allowed for shortening the counterexample of a seed.
    pub shorten: Option<Time>,
    /// The path for the HTML report.
    pub html: Option<PathBuf>,
    /// True if no flag restricts the check, and no seeded bug is turned on. Only then does a valid
    /// report say how many seeded bugs this check is known to find.
    pub is_default: bool,
}

/// One stage of a check. A check has some of these, always in this order. A stage is skipped
/// once the verdict is decided, as by a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Simulates this number of seeds. Seeds find most bugs within a second, whereas a search may
    /// take a minute.
    FirstSeeds(u64),
    /// Runs the predefined searches. With `may_give_up`, a search that grows far beyond its usual
    /// size is abandoned.
    Written { may_give_up: bool },
    /// Runs generated searches, until they have visited a fixed total of states.
    Generated,
    /// Simulates this number of seeds after the searches.
    LastSeeds(u64),
    /// Checks that some earlier stage has reached each goal. Only a check without predefined
    /// searches has this stage, because those check their goals themselves.
    ///
    /// The user's bounds may make some goals unreachable. `are_all_due` is then false, and a goal
    /// is required only if some search was wide enough for it.
    Goals { are_all_due: bool },
    /// Only with `--for`, whose value is `until`. Simulates further seeds, until the seeds of all
    /// stages together have taken half of that time.
    MoreSeeds { until: Duration },
    /// Only with `--for`. Runs further generated searches, until the whole check has taken `until`.
    MoreSearches { until: Duration },
}

/// This host's share of a check that `--shard` splits among several hosts.
pub struct Shard {
    /// The number of this shard, counted from 1.
    pub number: usize,
    pub count: usize,
    /// The folder for its results.
    pub out: PathBuf,
    /// The commands of the predefined searches of all shards.
    pub searches: Vec<String>,
}

/// The flags of the check, from which reports build a command line that repeats it, or one of its
/// searches.
#[derive(Clone)]
pub struct CheckCommand {
    pub model: ModelChoice,
    /// The value of `--seed-count`.
    pub seeds: Option<u64>,
    /// The flags that change how a search runs, such as its engine.
    pub search_flags: Vec<String>,
}

impl CheckRequest {
    /// Returns the number of this shard, from 1, and the number of shards. A check without
    /// `--shard` is part 1 of 1.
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
    /// Returns the command that runs the predefined search with this name, or the whole check if
    /// `search` is empty.
    pub fn line(&self, search: &str) -> String {
        let mut words = vec![self.model.command_line("check", search)];
        // Only a whole check has seeds.
        let is_whole_check = search.is_empty();
        if is_whole_check && let Some(count) = self.seeds {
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
