//! The results of a part of a check, for `merge`.

use tribunal_report::shard::ShardResult;
use tribunal_report::summary::{FailureGroup, ResultRow, Summary, system_label};
use tribunal_search::report::{PropertyResult, Verdict};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::program;

use super::CheckArgs;
use super::show::to_conclusion;
use super::stages::CheckResults;

/// A part that has just begun. `searches` are those of all parts. They have the same results each time,
/// so another start repeats them.
pub fn begin(
    args: &CheckArgs,
    shard: (usize, usize),
    searches: &[String],
) -> anyhow::Result<ShardResult> {
    let command = args.command_line("");
    let of = command.strip_prefix(&program::name()).unwrap_or(&command);
    let plan = searches.join("\n");
    let mut part = ShardResult {
        is_complete: false,
        pieces: searches.len(),
        ..ShardResult::new(of.trim().to_owned(), plan, Some(shard), Summary::default())
    };

    if let Some(earlier) = part.read_earlier(&args.out)? {
        part.keep_violations_of(earlier, |_| false);
    }
    if let Some(note) = part.describe_earlier_violations(&args.out) {
        eprintln!("note: {note}");
    }
    Ok(part)
}

/// The same part when it has ended.
pub fn finish(part: ShardResult, args: &CheckArgs, results: &CheckResults<'_>) -> ShardResult {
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
            replay: args.command_line(search.name),
            ..ResultRow::default()
        };
        let why = search.why.as_deref().unwrap_or_default();
        enter(to_conclusion(&search.verdict), why, row);
    }
    // Otherwise one of the rows above has the verdict.
    let are_written_valid = report
        .profiles
        .iter()
        .all(|search| search.verdict == Verdict::Valid);
    if are_written_valid && report.verdict != Verdict::Valid {
        let row = ResultRow {
            name: "generated searches".to_owned(),
            replay: results.repeat.clone(),
            ..ResultRow::default()
        };
        let why = match (&report.verdict, report.violated().next()) {
            (Verdict::Unknown(why), _) => why.clone(),
            (_, Some(property)) => format!("violates {}", property.name),
            (_, None) => "a search could not begin".to_owned(),
        };
        enter(to_conclusion(&report.verdict), &why, row);
    }
    if let Some(seeds) = seeds.main_run().filter(|run| run.objection().is_some()) {
        let mut properties = seeds.report.properties.iter();
        let broken = properties.find(|it| it.result == PropertyResult::Violated);
        let row = ResultRow {
            seed: seeds.report.failing.as_ref().map(|failing| failing.seed),
            name: "simulated seeds".to_owned(),
            seconds: seeds.report.time.as_secs_f64(),
            replay: seeds.repeat.clone(),
            ..ResultRow::default()
        };
        let why = broken.map_or("interrupted".to_owned(), |it| {
            format!("violates {}", it.name)
        });
        enter(to_conclusion(&seeds.report.verdict), &why, row);
    }
    let is_whole = summary.verdict().0 == Conclusion::Valid;
    ShardResult {
        is_complete: true,
        seconds: time.as_secs_f64(),
        // A search that refutes the system is the last one.
        pieces: if is_whole { part.pieces } else { 0 },
        states: report.states_unique,
        missed: results
            .missed_goals
            .iter()
            .map(ToString::to_string)
            .collect(),
        valid: summary.valid.clone(),
        summary,
        ..part
    }
}
