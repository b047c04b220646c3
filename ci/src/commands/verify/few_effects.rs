//! Warns about a valid history in which few operations took effect, since it proves little.

use tribunal_checker::checkers::CheckerReport;
use tribunal_histories::faults::faults;
use tribunal_histories::{Kind, Pair};
use tribunal_judge::streamed::Streamed;
use tribunal_report::counts::describe_few_effects;
use tribunal_report::node_logs::merge_ranges;

use super::load::InputFile;

/// Returns the caveat to print next to the verdict, if few operations took effect, overall or under
/// faults.
pub fn describe(case: &InputFile, judged: &CheckerReport) -> Option<String> {
    describe_few_effects(judged.completed_ok as u64, judged.operations as u64, "").or_else(|| {
        let (ok, all) = count_under_faults(case)?;
        describe_few_effects(ok, all, " under faults")
    })
}

/// Counts the operations that began during a fault. Returns the number that also succeeded during
/// it, and the total.
fn count_under_faults(case: &InputFile) -> Option<(u64, u64)> {
    let history = &case.history;
    // The merged ranges of event indices during which some fault was active. `u64::MAX` asks for
    // the faults up to the end of the history.
    let lasting = faults(history, u64::MAX)
        .into_iter()
        .filter(|it| !it.is_moment);
    let spans = lasting.map(|it| it.first.index..it.last.map_or(u64::MAX, |last| last.index));
    let spans = merge_ranges(spans.collect());
    if spans.is_empty() {
        return None;
    }

    let count = |pairs: &[Pair], event_at: &dyn Fn(u32) -> (u64, Kind)| {
        let (mut ok, mut all) = (0, 0);
        for pair in pairs {
            let (invoked, _) = event_at(pair.invoked);
            let span = spans.get(spans.partition_point(|it| it.end <= invoked));
            if let Some(span) = span.filter(|it| it.contains(&invoked)) {
                let end = pair.completed.map(event_at);
                ok += u64::from(
                    end.is_some_and(|(index, kind)| kind == Kind::Ok && index < span.end),
                );
                all += 1;
            }
        }
        (ok, all)
    };
    // A large file of registers is kept in a compact form, and `history` then has only its faults.
    Some(match &case.streamed {
        Some(Streamed::Registers(packed)) => {
            count(packed.pairs(), &|at| (packed.index(at), packed.kind(at)))
        }
        _ => count(&history.pairs().ok()?, &|at| {
            let event = &history.events[at as usize];
            (event.index, event.kind)
        }),
    })
}
