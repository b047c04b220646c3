//! `tribunal replay` of a run with episodes: plays the same seed again.
//!
//! A run repeats as long as its programs depend only on what the supervisor controls. If it takes
//! another course and passes, a second run repeats the episode that had failed, many times.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use serde_json::json;
use tribunal_plan::{Plan, folder};
use tribunal_report::files::HISTORY;
use tribunal_report::saved::SavedReport;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, CliOutput, Detail, OutputFormat, wrap_beside};
use tribunal_terminal::units::{HumanTime, plural};

use super::lab::{Lab, Played};
use crate::commands::campaigns::{ReplayArgs, single};
use crate::commands::simulate::count_cores;

/// The number of times that the second run repeats the episode, and the time that it may add.
const LOOPS: usize = 100;
const LOOP_TIME: Duration = Duration::from_secs(60);

struct Replayed {
    played: Played,
    /// The first event of the history that differs from the original's, counted from 0.
    diverged_at: Option<usize>,
    /// The number of times that the last episode was repeated.
    loops: usize,
}

/// The run to replay.
struct Original {
    run: PathBuf,
    has_failed: bool,
}

pub fn run(
    args: &ReplayArgs,
    plan: Plan,
    format: OutputFormat,
    detail: Detail,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let lab = Lab::open(plan, &folder::out_for(args.out.clone(), &args.run), detail)?;
    single::print_system_folder(&lab.plan);
    // The user may have named the run by the link `latest`, which the replay changes.
    let run = folder::resolve_link(&args.run);
    let has_failed =
        SavedReport::of_run(&run).is_some_and(|it| it.verdict == Some(Conclusion::Invalid));
    let original = Original { run, has_failed };

    let (turns, all) = (Mutex::new(0..args.times), Mutex::new(Vec::new()));
    let next_turn = || turns.lock().next();
    let replay_in_turn = || {
        while next_turn().is_some()
            && let Some(replayed) = replay(&lab, &original)?
        {
            all.lock().push(replayed);
        }
        Ok(())
    };
    let progress = || {
        format!(
            "{}: {} of {} replays done",
            HumanTime(began.elapsed()),
            all.lock().len(),
            args.times
        )
    };
    lab.work(
        count_cores().min(args.times as usize),
        replay_in_turn,
        progress,
    )?;

    let mut all = all.into_inner();
    let failures = all
        .iter()
        .filter(|it| it.played.verdict == Conclusion::Invalid)
        .count();
    let same = all.iter().filter(|it| it.diverged_at.is_none()).count();
    let count = all.len();
    all.sort_by_key(|replayed| replayed.played.verdict);
    let Some(worst) = all.pop() else {
        let reason = "interrupted before the replay began".to_owned();
        let shown = format!("verdict: unknown: {reason}");
        let output = CliOutput::new(
            "replay",
            Conclusion::Unknown,
            Some(reason),
            began.elapsed(),
            json!({}),
        );
        return output.print(format, |_| shown);
    };
    all.iter().for_each(|other| lab.discard(&other.played));
    folder::point_latest(&lab.out, &worst.played.run);

    let says = match count {
        1 => worst.describe(&original),
        _ => format!(
            "{failures} of {count} replays failed, and {same} had the history of the original"
        ),
    };
    let Played {
        verdict,
        mut json,
        text,
        ..
    } = worst.played;
    json["replayed"] = json!({
        "says": says, "runs": count, "fails": failures, "same_histories": same,
        "diverged_at": worst.diverged_at, "loops": worst.loops,
    });
    let answer = wrap_beside("replay:  ", &says, output::summary_width()).join("\n");
    output::emit(format, &json, || format!("{text}\n\n{answer}"))?;
    Ok(verdict)
}

/// Returns `None` if Ctrl-C comes before there is a run.
fn replay(lab: &Lab, original: &Original) -> anyhow::Result<Option<Replayed>> {
    let began = Instant::now();
    let mut job = lab.job();
    let Some(played) = lab.play(&job)? else {
        return Ok(None);
    };
    let diverged_at = find_divergence(&original.run, &played.run);
    let mut replayed = Replayed {
        played,
        diverged_at,
        loops: 0,
    };

    let has_missed = original.has_failed && replayed.played.verdict != Conclusion::Invalid;
    let Some(last) = job.episodes.0.last().cloned().filter(|_| has_missed) else {
        return Ok(Some(replayed));
    };
    let before = job.episodes.0.len();
    job.episodes.0.extend(vec![last; LOOPS]);
    job.ends_at = Some(SystemTime::now() + began.elapsed() + LOOP_TIME);
    let Some(looped) = lab.play(&job)? else {
        // Without the second run, the first proves too little.
        lab.discard(&replayed.played);
        return Ok(None);
    };
    replayed.loops = looped.episodes().0.len().saturating_sub(before);
    lab.discard(&std::mem::replace(&mut replayed.played, looped));
    Ok(Some(replayed))
}

/// Returns the first event in which the histories of two runs differ.
fn find_divergence(one: &Path, other: &Path) -> Option<usize> {
    let events = |run: &Path| {
        let lines = File::open(run.join(HISTORY)).map(|file| BufReader::new(file).lines());
        // The first line is the header.
        lines.into_iter().flatten().map_while(Result::ok).skip(1)
    };
    let (mut one, mut other) = (events(one), events(other));
    for index in 0.. {
        match (one.next(), other.next()) {
            (None, None) => break,
            (one, other) if one != other => return Some(index),
            _ => {}
        }
    }
    None
}

impl Replayed {
    fn describe(&self, original: &Original) -> String {
        let course = match self.diverged_at {
            None => "the history is the same".to_owned(),
            Some(event) => format!("the history diverged from the original at event {event}"),
        };
        let loops = plural(self.loops as u64, "repetition");
        match (self.played.verdict, self.loops) {
            _ if !original.has_failed => course,
            (Conclusion::Invalid, 0) => format!("failed again; {course}"),
            (Conclusion::Invalid, _) => {
                format!("{course}; failed again after {loops} of the last episode")
            }
            _ => {
                format!("not again: {course}, and {loops} of the last episode did not fail either")
            }
        }
    }
}
