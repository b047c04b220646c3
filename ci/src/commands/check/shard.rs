//! One shard, or part, of a check: its results for `merge`, and the journal from which it resumes
//! after a restart.
//!
//! The results are a table, with a *row* for each *written* search, which is one that the system
//! predefines. The searches that the check generates, and its simulations (*seeds*), get a row only
//! if they are not valid.

use std::path::PathBuf;

use tribunal_report::shard::ShardResult;
use tribunal_report::summary::{FailureGroup, ResultRow, Summary, system_label};
use tribunal_search::check::SearchJournal;
use tribunal_search::report::{PropertyResult, Verdict};
use tribunal_terminal::exit::{Conclusion, write_error};
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;

use super::request::{CheckCommand, CheckRequest, Shard};
use super::results::CheckResults;
use super::show::to_conclusion;

/// The name of the row for all seeds.
const SEEDS: &str = "simulated seeds";

pub struct Part<'a> {
    shard: &'a Shard,
    command: &'a CheckCommand,
    /// The result that was saved when the part began.
    begun: ShardResult,
    journal_file: PathBuf,
}

impl<'a> Part<'a> {
    /// Saves an incomplete result for this part. Returns `None` unless the check has `--shard`.
    pub fn begin(request: &'a CheckRequest) -> anyhow::Result<Option<Self>> {
        let (Some(shard), command) = (&request.shard, &request.command) else {
            return Ok(None);
        };
        let begun = begin(command, shard)?;
        begun.save(&shard.out)?;

        let journal_file = begun.file_in(&shard.out).with_extension("searches");
        Ok(Some(Part {
            shard,
            command,
            begun,
            journal_file,
        }))
    }

    /// Opens the journal of the searches that this part has finished.
    pub fn open_journal(&self) -> anyhow::Result<SearchJournal> {
        let journal = SearchJournal::open(&self.journal_file);
        let journal = journal.map_err(|error| write_error(&self.journal_file, &error))?;
        if let count @ 1.. = journal.earlier_count() {
            eprintln!("note: an earlier start of this part has finished {count} of its searches");
        }
        Ok(journal)
    }

    /// Saves the results. The journal is kept only if a limit or Ctrl-C ended the part before it
    /// found a violation.
    pub fn finish(self, results: &CheckResults<'_>) -> anyhow::Result<()> {
        let Shard {
            number, count, out, ..
        } = self.shard;
        finish(self.begun, self.command, results).save(out)?;

        let seeds = &results.seeds;
        let is_cut =
            results.report.is_cut_short || seeds.is_interrupted() || seeds.unfinished().is_some();
        if !is_cut || results.verdict() == Verdict::Invalid {
            let removed = std::fs::remove_file(&self.journal_file);
            removed.map_err(|error| write_error(&self.journal_file, &error))?;
        }

        let (program, out) = (program::name(), shell_path(out));
        eprintln!("part {number} of {count}: join them with {program} merge {out} …");
        Ok(())
    }
}

/// Returns the result of a part that has just begun. It keeps the violations from an earlier start.
fn begin(command: &CheckCommand, shard: &Shard) -> anyhow::Result<ShardResult> {
    // The empty name selects the whole check, not one of its searches.
    let command = command.line("");
    let of = command.strip_prefix(&program::name()).unwrap_or(&command);
    let (plan, place) = (shard.searches.join("\n"), (shard.number, shard.count));
    let mut part = ShardResult {
        is_complete: false,
        // The number of rows that `merge` expects from all parts together.
        pieces: shard.searches.len(),
        ..ShardResult::new(of.trim().to_owned(), plan, Some(place), Summary::default())
    };

    if let Some(earlier) = part.read_earlier(&shard.out)? {
        // This start takes over no result as its own, so all earlier violations are kept.
        part.keep_violations_of(earlier, |_| false);
    }
    if let Some(note) = part.describe_earlier_violations(&shard.out) {
        eprintln!("note: {note}");
    }
    Ok(part)
}

/// Completes the part's result with a row for each search, and for the seeds if they failed.
fn finish(part: ShardResult, command: &CheckCommand, results: &CheckResults<'_>) -> ShardResult {
    let CheckResults { report, seeds, .. } = results;
    let time = results.time();
    let began_unix_ms = part.began_unix_ms;
    let mut summary = Summary::default();
    let mut enter = |verdict, why: &str, row| {
        summary.add_group(FailureGroup {
            system: system_label(report.system, report.bug),
            kind: why.to_owned(),
            verdict,
            runs: vec![ResultRow {
                why: why.to_owned(),
                began_unix_ms,
                ..row
            }],
        })
    };
    for search in &report.profiles {
        let row = ResultRow {
            name: search.name.to_owned(),
            seconds: search.time.as_secs_f64(),
            replay: command.line(search.name),
            ..ResultRow::default()
        };
        let why = search.why.as_deref().unwrap_or_default();
        enter(to_conclusion(&search.verdict), why, row);
    }
    // Add a row for the verdict, unless a written search or a failed seed already carries it.
    let are_written_valid = report
        .profiles
        .iter()
        .all(|search| search.verdict == Verdict::Valid);
    let verdict = results.verdict();
    let is_refuted_by_search = report.violated().next().is_some();
    let has_own_row = seeds.failed().is_some() && !is_refuted_by_search;
    if are_written_valid && verdict != Verdict::Valid && !has_own_row {
        // An invalid verdict, a limit or an undecided property comes from the generated searches.
        // Any other unknown verdict is put down to the seeds.
        let is_of_seeds = verdict != Verdict::Invalid
            && results.gaps.limit.is_none()
            && results.gaps.undecided.is_none();
        let row = ResultRow {
            name: if is_of_seeds {
                SEEDS
            } else {
                "generated searches"
            }
            .to_owned(),
            replay: results.repeat.clone(),
            ..ResultRow::default()
        };
        let why = match (&verdict, report.violated().next()) {
            (Verdict::Unknown(why), _) => why.clone(),
            (_, Some(property)) => format!("violates {}", property.name),
            (_, None) => "a search could not begin".to_owned(),
        };
        enter(to_conclusion(&verdict), &why, row);
    }
    if let Some(seeds) = seeds.failed() {
        let mut properties = seeds.report.properties.iter();
        let broken = properties.find(|it| it.result == PropertyResult::Violated);
        let row = ResultRow {
            seed: seeds.report.failing.as_ref().map(|failing| failing.seed),
            name: SEEDS.to_owned(),
            seconds: seeds.report.time.as_secs_f64(),
            replay: seeds.repeat.clone(),
            ..ResultRow::default()
        };
        let why = format!("violates {}", broken.map_or("a property", |it| it.name));
        enter(to_conclusion(&seeds.report.verdict), &why, row);
    }
    let is_whole = summary.verdict().0 == Conclusion::Valid;
    ShardResult {
        is_complete: true,
        seconds: time.as_secs_f64(),
        // After a violation, the remaining searches do not run and have no rows. So only a valid
        // part tells `merge` how many rows to expect; 0 means any number.
        pieces: if is_whole { part.pieces } else { 0 },
        states: report.states_unique,
        missed: results
            .missed_goals
            .iter()
            .map(ToString::to_string)
            .collect(),
        // `merge` requires a client request in at least one part, if any search allows one.
        has_requests: results
            .requests
            .are_allowed
            .then_some(results.requests.are_made),
        valid: summary.valid.clone(),
        summary,
        ..part
    }
}
