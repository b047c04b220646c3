//! `tribunal shrink` of a run with episodes: removes episodes and then steps, for as long as the
//! same check fails.
//!
//! An episode keeps its random choices when others are removed, but it meets another cluster. So
//! most smaller runs pass, and the search tries many short ones.

use std::path::PathBuf;
use std::time::{Instant, SystemTime};

use parking_lot::Mutex;
use serde::Serialize;
use tribunal_plan::{Plan, folder};
use tribunal_report::files::CAMPAIGN;
use tribunal_scripts::episodes::{Episode, EpisodeList, count_steps};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, CliOutput, Detail, OutputFormat, shell_path, wrap_beside};
use tribunal_terminal::program;
use tribunal_terminal::units::{HumanTime, plural};

use super::lab::{Lab, Played};
use crate::commands::campaigns::shrink::{Target, failed_check};
use crate::commands::campaigns::{ShrinkArgs, single};
use crate::commands::simulate::count_cores;

/// The number of episodes up to which single ones and single steps are removed. With more, that
/// would take many long runs.
const FEW_EPISODES: usize = 8;

#[derive(Serialize)]
struct Shrunk {
    from: PathBuf,
    checker: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<String>,
    /// The smallest test has failed in `fails` of `runs`.
    fails: usize,
    runs: usize,
    again: String,
    before: Size,
    after: Size,
    tried: u32,
    seconds: f64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Size {
    episodes: usize,
    steps: usize,
}

struct Search<'a> {
    lab: &'a Lab,
    target: Target,
    began: Instant,
    ends_at: SystemTime,
    tried: Mutex<u32>,
}

pub fn run(
    args: &ShrinkArgs,
    plan: Plan,
    format: OutputFormat,
    detail: Detail,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let lab = Lab::open(plan, &folder::out_for(args.out.clone(), &args.run), detail)?;
    let from = folder::resolve_link(&args.run);
    let (target, _) = failed_check(&from, &lab.plan.system.source)?;
    single::print_system_folder(&lab.plan);

    let original = lab.job().episodes;
    let before = Size::of(&lab.plan, &original);
    let limit = args.time_limit;
    eprintln!(
        "{}: the check {target} failed after {before}",
        from.display()
    );
    eprintln!(
        "looking for fewer that fail too, for at most {limit}; Ctrl-C keeps the smallest so far"
    );
    let search = Search {
        lab: &lab,
        target,
        began,
        ends_at: SystemTime::now()
            .checked_add(limit.0)
            .unwrap_or_else(SystemTime::now),
        tried: Mutex::new(0),
    };

    let Some(smallest) = search.find_smallest(&original, args.tries)? else {
        let tries = plural(*search.tried.lock(), "run");
        let reason = format!("the check {} did not fail again in {tries}", search.target);
        let shown = format!("verdict: unknown: {reason}");
        let run = serde_json::json!({ "run": from });
        let output = CliOutput::new(
            "shrink",
            Conclusion::Unknown,
            Some(reason),
            began.elapsed(),
            run,
        );
        return output.print(format, |_| shown);
    };

    let episodes = smallest.episodes();
    let (fails, runs) = search.count_failures(&episodes, args.tries)?;
    folder::point_latest(&lab.out, &smallest.run);
    let shrunk = Shrunk {
        from,
        checker: search.target.checker.clone(),
        kind: search.target.kind.clone(),
        fails,
        runs,
        again: format!(
            "{} run {}",
            program::name(),
            shell_path(&smallest.run.join(CAMPAIGN))
        ),
        before,
        after: Size::of(&lab.plan, &episodes),
        tried: *search.tried.lock(),
        seconds: began.elapsed().as_secs_f64(),
    };

    let Played { mut json, text, .. } = smallest;
    json["shrunk"] = serde_json::to_value(&shrunk)?;
    // The report ends with the advice to shrink the run.
    let report = text.rsplit_once('\n').map_or(&*text, |(report, _)| report);
    output::emit(format, &json, || format!("{report}\n\n{}", shrunk.show()))?;
    Ok(Conclusion::Invalid)
}

impl Search<'_> {
    /// Returns the smallest run that fails, or `None` if not even the original does in `tries` runs.
    fn find_smallest(&self, original: &EpisodeList, tries: u32) -> anyhow::Result<Option<Played>> {
        let mut smallest: Option<Played> = None;
        loop {
            let episodes = smallest
                .as_ref()
                .map_or_else(|| original.clone(), Played::episodes);
            let Some(smaller) = self.find_failing(smaller_lists(&self.lab.plan, &episodes))? else {
                break;
            };
            if let Some(former) = smallest.replace(smaller) {
                self.lab.discard(&former);
            }
        }
        match smallest {
            Some(smallest) => Ok(Some(smallest)),
            None => self.find_failing(vec![original.clone(); tries as usize]),
        }
    }

    /// Plays lists on all cores, and returns the first run that fails.
    fn find_failing(&self, lists: Vec<EpisodeList>) -> anyhow::Result<Option<Played>> {
        let found = Mutex::new(None);
        self.play_all(lists, |played| {
            let mut found = found.lock();
            if found.is_none() && self.is_met_by(&played) {
                self.lab.stop();
                *found = Some(played);
            } else {
                self.lab.discard(&played);
            }
        })?;
        Ok(found.into_inner())
    }

    /// Returns how many of at most `tries` runs fail, and their number. One has failed already.
    fn count_failures(&self, episodes: &EpisodeList, tries: u32) -> anyhow::Result<(usize, usize)> {
        let results = Mutex::new(vec![true]);
        self.play_all(vec![episodes.clone(); tries as usize - 1], |played| {
            if !self.lab.is_stopped() {
                results.lock().push(self.is_met_by(&played));
            }
            self.lab.discard(&played);
        })?;
        let results = results.into_inner();
        Ok((results.iter().filter(|it| **it).count(), results.len()))
    }

    fn play_all(
        &self,
        lists: Vec<EpisodeList>,
        take: impl Fn(Played) + Sync,
    ) -> anyhow::Result<()> {
        let lists = Mutex::new(lists.into_iter());
        let has_time = || SystemTime::now() < self.ends_at && !self.lab.interrupt.is_set();
        let next_list = || lists.lock().next().filter(|_| has_time());
        let play_lists = || {
            while let Some(episodes) = next_list() {
                let mut job = self.lab.job();
                job.episodes = episodes;
                job.ends_at = Some(self.ends_at);
                let Some(played) = self.lab.play(&job)? else {
                    break;
                };
                *self.tried.lock() += 1;
                take(played);
            }
            Ok(())
        };

        let progress = || {
            let time = HumanTime(self.began.elapsed());
            format!("{time}: {} tried", plural(*self.tried.lock(), "run"))
        };
        self.lab.work(count_cores(), play_lists, progress)
    }

    fn is_met_by(&self, played: &Played) -> bool {
        let saved = played.saved();
        let mut failures = saved
            .checks_with(Conclusion::Invalid)
            .filter_map(Target::of);
        failures.any(|failure| failure.checker == self.target.checker)
    }
}

/// Returns the lists to try in place of one that fails, the most promising first.
fn smaller_lists(plan: &Plan, list: &EpisodeList) -> Vec<EpisodeList> {
    let episodes = &list.0;
    let Some((last, earlier)) = episodes.split_last() else {
        return Vec::new();
    };

    // The failure most likely needs only the last episode, and a cluster that is not quite new.
    let mut lists = vec![vec![last.clone()]];
    lists.extend(
        earlier
            .iter()
            .rev()
            .map(|other| vec![other.clone(), last.clone()]),
    );

    // Remove halves, quarters and eighths, or in a short list every episode.
    let mut length = episodes.len() / 2;
    while length > 0 && length * FEW_EPISODES >= episodes.len() {
        for start in (0..episodes.len()).step_by(length) {
            let end = episodes.len().min(start + length);
            lists.push([&episodes[..start], &episodes[end..]].concat());
        }
        length /= 2;
    }

    if episodes.len() <= FEW_EPISODES {
        for (index, episode) in episodes.iter().enumerate() {
            let steps = steps_of(plan, episode);
            for left_out in &steps {
                let mut list = episodes.clone();
                list[index].steps =
                    Some(steps.iter().copied().filter(|it| it != left_out).collect());
                lists.push(list);
            }
        }
    }

    let size = Size::of(plan, list);
    let mut smaller = Vec::new();
    for list in lists.into_iter().map(EpisodeList) {
        if Size::of(plan, &list) < size && !smaller.contains(&list) {
            smaller.push(list);
        }
    }
    smaller
}

fn steps_of(plan: &Plan, episode: &Episode) -> Vec<u32> {
    let all = 1..=count_steps(plan.seed, episode.number, plan.system.nodes.into());
    all.filter(|step| episode.has_step(*step)).collect()
}

impl Size {
    fn of(plan: &Plan, list: &EpisodeList) -> Size {
        Size {
            episodes: list.0.len(),
            steps: list.0.iter().map(|it| steps_of(plan, it).len()).sum(),
        }
    }
}

impl std::fmt::Display for Size {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let episodes = plural(self.episodes as u64, "episode");
        write!(f, "{episodes} with {}", plural(self.steps as u64, "step"))
    }
}

impl Shrunk {
    fn show(&self) -> String {
        let Shrunk {
            before,
            after,
            fails,
            runs,
            ..
        } = self;
        let (tried, time) = (plural(self.tried, "run"), HumanTime::secs(self.seconds));
        let says = format!(
            "from {before} to {after}, which failed in {fails} of {runs} runs; {tried} in {time}"
        );
        let mut lines = wrap_beside("shrunk:  ", &says, output::summary_width());
        lines.push(format!("again:   {}", self.again));
        lines.join("\n")
    }
}
