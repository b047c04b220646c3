//! Writes the note for a load that reached less than half of its `--rate`, because its clients were
//! waiting for responses. The note advises more clients, if this host has room for them.

use std::thread;

use tribunal_plan::load::DEFAULT_RATE;
use tribunal_plan::{CONCURRENCY_MAX, Plan};
use tribunal_record::RunRecord;
use tribunal_report::counts::ByOperation;
use tribunal_report::note::NoteText;
use tribunal_report::run::{PhaseReport, ThinKind, ThinNote};
use tribunal_terminal::units::HumanTime;

use crate::overload::shortage_of_run;

/// The most clients for each core that are worth suggesting. More mostly wait for the processor,
/// and for each other.
const CLIENTS_PER_CORE: f64 = 64.0;

/// A factor for the advised number of clients. By Little's law, a rate needs as many clients as the
/// rate times the wait for a response. But that wait grows with more clients, so advise extra ones.
const CLIENTS_HEADROOM: f64 = 2.0;

/// Returns the note of `rate_note`, with no more clients in its advice than this host has room for.
pub(super) fn low_rate_note(
    plan: &Plan,
    record: &RunRecord,
    load: &PhaseReport,
) -> Option<ThinNote> {
    let cores = thread::available_parallelism().map_or(1, usize::from) as f64;
    let cpu_seconds = record.cpu.harness + record.cpu.nodes;
    let busy_cores = cpu_seconds / record.timeline.began.elapsed().as_secs_f64();

    let by_operation = record.clients.meter.by_operation();
    let clients_max = match shortage_of_run(record) {
        // More clients would only wait for the same cores.
        Some(_) => 0.0,
        None => useful_clients(cores, busy_cores),
    };
    let text = rate_note(plan, load, &by_operation, clients_max)?;
    Some(ThinKind::LowRate.note(text))
}

/// Reports that clients were much slower than the requested `--rate` because they waited for
/// responses. Advises more clients, unless that would take more than `clients_max`.
fn rate_note(
    plan: &Plan,
    load: &PhaseReport,
    by_f: &[ByOperation],
    clients_max: f64,
) -> Option<NoteText> {
    let reached = load.counts.total() as f64 / load.seconds;
    let wait = usual_wait(by_f)?;
    let (clients, rate) = (f64::from(plan.load.concurrency), plan.load.rate);
    // A user who did not choose the rate only needs to know if few operations meet the faults.
    let is_chosen = rate != DEFAULT_RATE && !plan.series.has_drawn_rate();
    let acceptable_rate = if is_chosen {
        rate / 2.0
    } else {
        DEFAULT_RATE / 10.0
    };
    // `clients / wait` is the rate that the clients could reach. If that is enough, their wait is
    // not the cause.
    if reached.max(clients / wait) >= acceptable_rate {
        return None;
    }

    let finding = format!(
        "asked for {rate} operations/s, clients reached {reached:.0}/s: each of the {clients} clients \
         waits {} for a response",
        HumanTime::secs(wait)
    );
    let needed = (CLIENTS_HEADROOM * rate * wait).ceil();
    if needed > clients_max {
        return Some(NoteText::finding(finding));
    }
    Some(NoteText::with_advice(
        finding,
        format!("try --concurrency {needed}"),
    ))
}

/// Returns the seconds that a client waits for a response, averaged over the kinds of operation:
/// quick reads must not hide slow writes. Each kind's median ignores the few responses that are
/// late because of faults.
fn usual_wait(by_f: &[ByOperation]) -> Option<f64> {
    let (mut total_ms, mut count) = (0.0, 0);
    for operation in by_f {
        if let Some(latency) = operation.latency_ms {
            total_ms += latency.p50 * operation.counts.ok as f64;
            count += operation.counts.ok;
        }
    }
    (count > 0).then(|| total_ms / count as f64 / 1e3)
}

/// Returns the most clients that are worth suggesting, if the run kept `busy` of the `cores` busy.
fn useful_clients(cores: f64, busy: f64) -> f64 {
    // The note is only for a run below half of its rate. So the advised clients would at least
    // double the work.
    if 2.0 * busy > cores {
        return 0.0;
    }
    (cores * CLIENTS_PER_CORE).min(CONCURRENCY_MAX.into())
}

#[cfg(test)]
mod tests {
    use tribunal_report::counts::{Latencies, OpCounts};

    use super::*;

    fn operation(f: &str, ok: u64, median_ms: f64) -> ByOperation {
        let latencies = Latencies {
            p50: median_ms,
            p95: 900.0,
            p99: 900.0,
            max: 900.0,
        };
        ByOperation {
            f: f.to_owned(),
            counts: OpCounts {
                ok,
                ..OpCounts::default()
            },
            latency_ms: (ok > 0).then_some(latencies),
        }
    }

    #[test]
    fn frequent_quick_reads_do_not_hide_slow_writes() {
        let mix = [operation("read", 60, 5.0), operation("write", 40, 30.0)];
        assert_eq!(usual_wait(&mix), Some(0.015));
        assert_eq!(usual_wait(&[operation("read", 0, 5.0)]), None);
    }

    #[test]
    fn more_clients_are_suggested_only_if_the_machine_has_room() {
        let too_many_for_two_cores = 918.0;
        assert!((100.0..too_many_for_two_cores).contains(&useful_clients(2.0, 0.2)));
        assert!(useful_clients(2.0, 1.5) < 1.0);
        assert!(useful_clients(64.0, 1.5) >= too_many_for_two_cores);
    }
}
