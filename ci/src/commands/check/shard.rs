//! The files of one shard of a check that `--shard` splits among hosts. Messages call it a *part*.
//!
//! - The result file is for `tribunal merge`, which joins the parts into one verdict. It is a
//!   table, with a *row* for each search that the system predefines. The searches that the check
//!   generates, and its simulations (*seeds*), get a row only if they are not valid.
//! - The *journal* has the outcomes of finished searches. A CI scheduler starts a part again when
//!   its host is lost, and the new start then need not repeat them.

use std::path::PathBuf;

use tribunal_report::part_lock::PartLock;
use tribunal_report::shard::ShardResult;
use tribunal_report::summary::{FailureGroup, ResultRow, Summary, system_label};
use tribunal_search::Report;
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

/// The value of `ShardResult::pieces` with which `merge` accepts any number of rows.
const ANY_NUMBER_OF_ROWS: usize = 0;

pub struct Part<'a> {
    shard: &'a Shard,
    command: &'a CheckCommand,
    /// The result that was saved when the part began.
    begun: ShardResult,
    lock: PartLock,
    journal_file: PathBuf,
}

impl<'a> Part<'a> {
    /// Saves an incomplete result for this part. Returns `None` unless the check has `--shard`.
    pub fn begin(request: &'a CheckRequest) -> anyhow::Result<Option<Self>> {
        let (Some(shard), command) = (&request.shard, &request.command) else {
            return Ok(None);
        };
        let (begun, lock) = initial_result(command, shard)?;
        begun.save_and_settle(&lock)?;

        let journal_file = lock.part_file().with_extension("searches");
        Ok(Some(Part {
            shard,
            command,
            begun,
            lock,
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
        final_result(self.begun, self.command, results).save(&self.lock)?;

        let seeds = &results.seeds;
        let is_cut_short =
            results.report.is_cut_short || seeds.is_interrupted() || seeds.unfinished().is_some();
        if !is_cut_short || results.verdict() == Verdict::Invalid {
            let removed = std::fs::remove_file(&self.journal_file);
            removed.map_err(|error| write_error(&self.journal_file, &error))?;
        }

        let (program, out) = (program::name(), shell_path(out));
        eprintln!("part {number} of {count}: join them with {program} merge {out} …");
        Ok(())
    }
}

/// Returns the result of a part that has just begun, and its lock.
fn initial_result(
    command: &CheckCommand,
    shard: &Shard,
) -> anyhow::Result<(ShardResult, PartLock)> {
    // The empty name selects the whole check, not one of its searches.
    let command = command.line("");
    let arguments = command.strip_prefix(&program::name()).unwrap_or(&command);
    // `merge` joins only parts that have the same arguments, and the same digest of this list.
    let all_searches = shard.searches.join("\n");
    let number_and_count = (shard.number, shard.count);
    let expected_rows = shard.searches.len();
    let mut result = ShardResult {
        is_complete: false,
        pieces: expected_rows,
        ..ShardResult::new(
            arguments.trim().to_owned(),
            all_searches,
            Some(number_and_count),
            Summary::default(),
        )
    };

    let lock = result.lock_in(&shard.out)?;

    // The table starts empty: a check resumes from its journal, and writes all rows again. But an
    // earlier violation might not be found again, so it goes into a separate list for `merge`.
    if let Some(earlier) = result.read_earlier(&lock)? {
        let is_in_new_table = |_: &ResultRow| false;
        result.keep_violations_of(earlier, is_in_new_table);
    }
    if let Some(note) = result.describe_earlier_violations(&lock) {
        eprintln!("note: {note}");
    }
    Ok((result, lock))
}

/// Completes the part's result. Its table gets these rows:
///
/// 1. One for each predefined search that ran.
/// 2. One for the check's verdict, if that is not valid and no other row shows it.
/// 3. One for the seeds, if one of them failed.
fn final_result(
    begun: ShardResult,
    command: &CheckCommand,
    results: &CheckResults<'_>,
) -> ShardResult {
    let CheckResults { report, seeds, .. } = results;
    let time = results.time();
    let began_unix_ms = begun.began_unix_ms;
    let mut summary = Summary::default();
    let mut add_row = |verdict, why: &str, row| {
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
        add_row(to_conclusion(&search.verdict), why, row);
    }

    // `merge` takes the worst verdict of all rows. So if the check is not valid, some row must say
    // so.
    let verdict = results.verdict();
    if verdict != Verdict::Valid && !is_verdict_in_other_row(results) {
        let row = ResultRow {
            name: stage_to_blame(&verdict, results).to_owned(),
            replay: results.repeat.clone(),
            ..ResultRow::default()
        };
        add_row(to_conclusion(&verdict), &reason_for(&verdict, report), row);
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
        add_row(to_conclusion(&seeds.report.verdict), &why, row);
    }

    let (worst_row, _) = summary.verdict();
    let is_valid = worst_row == Conclusion::Valid;
    // After a violation, the remaining searches do not run and have no rows. So only a valid part
    // tells `merge` how many rows to expect from all parts together.
    let expected_rows = if is_valid {
        begun.pieces
    } else {
        ANY_NUMBER_OF_ROWS
    };
    ShardResult {
        is_complete: true,
        seconds: time.as_secs_f64(),
        pieces: expected_rows,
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
        ..begun
    }
}

/// Returns whether the row of a predefined search or of a failed seed shows that the check is not
/// valid.
fn is_verdict_in_other_row(results: &CheckResults<'_>) -> bool {
    // If a generated search found a violation, this is its report, which lists no predefined
    // searches.
    let report = &results.report;
    if report
        .profiles
        .iter()
        .any(|search| search.verdict != Verdict::Valid)
    {
        return true;
    }
    let is_refuted_by_search = report.violated().next().is_some();
    results.seeds.failed().is_some() && !is_refuted_by_search
}

/// Returns the name of the row for a verdict that no other row shows.
fn stage_to_blame(verdict: &Verdict, results: &CheckResults<'_>) -> &'static str {
    let gaps = &results.gaps;
    if *verdict == Verdict::Invalid || gaps.limit.is_some() || gaps.undecided.is_some() {
        return "generated searches";
    }
    // The other reasons for an unknown verdict mostly concern the seeds: they were interrupted, ran
    // out of time, or had a history that was too hard to check.
    SEEDS
}

/// Returns the reason for a verdict other than valid.
fn reason_for(verdict: &Verdict, report: &Report) -> String {
    match (verdict, report.violated().next()) {
        (Verdict::Unknown(why), _) => why.clone(),
        (_, Some(property)) => format!("violates {}", property.name),
        // A goal that a predefined search missed is left to `merge`, or shows in that search's row.
        // So here these searches are invalid only if the system could not take the steps of a
        // prefix.
        (_, None) => "a search could not begin".to_owned(),
    }
}
