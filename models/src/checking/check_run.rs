//! The part of a search that is the same for models of clusters and for plain state spaces. It
//! turns the options into the configuration of a search, and the end of the search into a report.
//! `check.rs` and `clusterless/system.rs` use it.
//!
//! There are two configurations. `search_config` is for the main search. If that finds a violation,
//! `search_shortest` looks for a shorter path to one, breadth first and within small limits.

use std::ops::ControlFlow;
use std::path::Path;
use std::time::{Duration, Instant};

use tribunal_machine::bugs::Bug;

use crate::checking::check::{CheckError, CheckOptions, CheckResult, known_bug};
use crate::checking::limits::{Limits, Stop, default_memory_limit, installed_memory, resident};
use crate::checking::search::{
    OnProgress, Order, Phase, SearchConfig, SearchEnd, SearchModel, SearchOutput, search,
};
use crate::definition::bounds::Setting;
use crate::engine::{Checkpoint, Engine, SpillConfig};
use crate::results::growth::depth_max;
use crate::results::report::{PropertyReport, Report, Verdict};
use crate::state::read_tracking::Parts;

/// The usual time limit for each attempt to shorten a counterexample, such as `search_shortest`.
pub(crate) const SHORTENING_TIME_MAX: Duration = Duration::from_secs(2);
/// The number of states that a search for a shortest path may visit even after its time is over, up
/// to `SHORTENING_DEADLINE`. A small model's path thus does not depend on how busy the host is.
const SHORTENING_STATES_MIN: u64 = 50_000;
const SHORTENING_DEADLINE: Duration = Duration::from_secs(15);
/// The memory that a search for a shortest path may add to the process, in bytes.
const SHORTENING_MEMORY_MAX: u64 = 2 << 30;

/// The key under which a checkpoint records the parts of a state that the properties read.
const READ_OPTION: &str = "what the properties read";

/// Returns the parts of a state that the properties of a saved search have read, or no parts if
/// there is no such search.
pub(super) fn read_by_saved_search(file: &Path) -> Parts {
    let saved = Checkpoint::saved_option(file, READ_OPTION);
    saved
        .and_then(|it| it.parse().ok())
        .map_or(Parts::NONE, Parts)
}

/// A check in progress, with its validated options and its start time.
pub(crate) struct CheckRun<'a> {
    options: &'a CheckOptions,
    system: &'static str,
    settings: &'static [Setting],
    pub(crate) bug: Option<&'static str>,
    begin: Instant,
}

impl<'a> CheckRun<'a> {
    pub(crate) fn begin(
        options: &'a CheckOptions,
        system: &'static str,
        settings: &'static [Setting],
        bugs: &[Bug],
    ) -> CheckResult<Self> {
        let is_compact = options.engine == Engine::Compact && options.order == Order::DepthFirst;
        if (options.checkpoint.is_some() || options.spill.is_some()) && !is_compact {
            return Err(CheckError::NeedsCompact);
        }
        let is_bounded = options.memory.is_some() || options.spill.is_some();
        if is_bounded && resident().is_none() {
            return Err(CheckError::NoMemoryFigures);
        }
        Ok(CheckRun {
            options,
            system,
            settings,
            bug: known_bug(options.bug.as_deref(), system, bugs)?,
            begin: Instant::now(),
        })
    }

    /// Returns the configuration of the main search.
    ///
    /// `read` has the parts of a state that the properties are known to read. A search may skip
    /// steps that change none of those parts, so `read` decides which states it visits. A
    /// checkpoint records it, because a resumed search must skip the same steps.
    pub(crate) fn search_config(&self, read: Parts) -> CheckResult<SearchConfig> {
        let file = self.options.checkpoint.clone();
        let checkpoint = file.map(|file| Checkpoint::new(file, self.named_options(read)));
        Ok(SearchConfig {
            engine: self.options.engine,
            order: self.options.order,
            threads: self.options.threads.max(1),
            actions_max: None,
            phase: Phase::Exploring,
            limits: self.limits(),
            depth_max: depth_max(&self.options.bounds),
            checkpoint: checkpoint.transpose()?,
            spill: self.spill()?,
        })
    }

    /// Returns the configuration for moving fingerprints to disk, if the options ask for that. The
    /// memory limit defaults to half of the host's memory.
    fn spill(&self) -> CheckResult<Option<SpillConfig>> {
        let Some(folder) = self.options.spill.clone() else {
            return Ok(None);
        };
        let half = || Some(installed_memory()? / 2);
        let memory = self.options.memory.or_else(half).ok_or_else(|| {
            let why = "set a limit with --memory: this operating system does not report how much \
                       memory there is";
            CheckError::Bounds(why.into())
        })?;
        let spill = SpillConfig { folder, memory };
        spill.probe().map_err(|error| {
            let folder = spill.folder.display();
            CheckError::Bounds(format!("cannot write to the folder {folder}: {error}"))
        })?;
        Ok(Some(spill))
    }

    /// Returns the options that a checkpoint records, and that a resumed search must match.
    fn named_options(&self, read: Parts) -> Vec<(String, String)> {
        let options = self.options;
        let named = |name: &Option<String>| name.clone().unwrap_or_else(|| "none".into());
        let mut all = vec![
            ("system", self.system.to_owned()),
            ("bug", named(&options.bug)),
            ("host", options.granularity.name().to_owned()),
            ("from", named(&options.from)),
            ("property", named(&options.property).to_lowercase()),
            ("salt", options.salt.to_string()),
            ("reductions", format!("{:?}", options.reductions)),
            (READ_OPTION, read.0.to_string()),
        ];
        let bounds = options.bounds.named(self.settings).into_iter();
        all.extend(bounds.map(|(name, value)| (name, value.to_string())));
        let all = all.into_iter();
        all.map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Searches breadth first for a violation within `actions_max` steps.
    pub(crate) fn search_shortest<M: SearchModel>(
        &self,
        model: M,
        actions_max: usize,
        progress: OnProgress<'_>,
    ) -> SearchOutput<M> {
        let begin = Instant::now();
        search(model, self.shortening_config(actions_max), &mut |now| {
            let is_enough = now.states_unique >= SHORTENING_STATES_MIN;
            match is_enough && begin.elapsed() >= SHORTENING_TIME_MAX {
                true => ControlFlow::Break(()),
                false => progress(now),
            }
        })
    }

    fn shortening_config(&self, actions_max: usize) -> SearchConfig {
        let main_limits = self.limits();
        let deadline = Instant::now() + SHORTENING_DEADLINE;
        let memory = resident().map(|held| held + SHORTENING_MEMORY_MAX);
        SearchConfig {
            engine: Engine::Stateright,
            order: Order::BreadthFirst,
            threads: 1,
            actions_max: Some(actions_max),
            phase: Phase::Shortening,
            limits: Limits {
                deadline: Some(main_limits.deadline.map_or(deadline, |it| it.min(deadline))),
                // The lower of the two limits, or the only one that is known.
                memory: main_limits
                    .memory
                    .or(memory)
                    .min(memory.or(main_limits.memory)),
            },
            depth_max: u64::MAX,
            checkpoint: None,
            spill: None,
        }
    }

    fn limits(&self) -> Limits {
        let timeout = self.options.timeout;
        Limits {
            deadline: timeout.and_then(|timeout| self.begin.checked_add(timeout)),
            memory: self.memory_limit(),
        }
    }

    fn memory_limit(&self) -> Option<u64> {
        self.options.memory.or_else(default_memory_limit)
    }

    /// Returns the message for a search that hit the memory limit, with a remedy if there is one.
    fn out_of_memory(&self) -> String {
        let mebibytes = self.memory_limit().unwrap_or_default() >> 20;
        let can_spill = self.options.spill.is_none() && self.options.order == Order::DepthFirst;
        let remedy = if can_spill {
            "; `--spill DIR` moves states to a disk"
        } else {
            ""
        };
        format!("the memory limit of {mebibytes} MiB ended the search{remedy}")
    }

    /// Builds the report of a search. The fields that only apply to clusters stay empty.
    pub(crate) fn report(&self, end: &SearchEnd, properties: Vec<PropertyReport>) -> Report {
        Report {
            system: self.system,
            bug: self.bug,
            host: self.options.granularity,
            bounds: self.options.bounds.named(self.settings),
            settings: self.settings,
            from: None,
            engine: match self.options.order {
                Order::DepthFirst => self.options.engine,
                Order::BreadthFirst => Engine::Stateright,
            },
            salt: self.options.salt,
            verdict: self.verdict(end, &properties),
            states_generated: end.counts.generated,
            states_unique: end.counts.unique,
            // Only the model of a cluster searches for recovery paths, whose states this counts.
            states_on_ways: 0,
            depth: end.counts.depth,
            time: end.time_before + self.begin.elapsed(),
            is_cut_short: end.stop.is_some(),
            memory_peak: end.memory_peak,
            limits_hit: end.coverage.limits.clone(),
            never: Vec::new(),
            actions: end.coverage.actions.clone(),
            properties,
            messages: Vec::new(),
            profiles: Vec::new(),
        }
    }

    fn verdict(&self, end: &SearchEnd, properties: &[PropertyReport]) -> Verdict {
        if properties.iter().any(PropertyReport::is_refuted) {
            return Verdict::Invalid;
        }
        let why = match end.stop {
            // A search that only saw the initial state proves nothing.
            None if end.counts.unique < 2 => "nothing can happen within these bounds",
            None => return Verdict::Valid,
            Some(Stop::Time) => "the time limit ended the search",
            Some(Stop::Depth) => {
                "the paths get longer and longer, as if there were infinitely many states"
            }
            Some(Stop::Asked) => "the search was interrupted",
            Some(Stop::Memory) => &self.out_of_memory(),
        };
        Verdict::Unknown(why.to_owned())
    }
}
