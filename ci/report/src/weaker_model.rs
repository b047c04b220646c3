//! The strongest consistency model that a history with stale reads still satisfies.

use std::time::{Duration, Instant};

use tribunal_checker::consistency::Property;
use tribunal_checker::{Checker, Conclusion, Limits};
use tribunal_histories::{History, Nil};

use super::anomaly::Anomaly;
use super::counterexample::Anomalies;
use super::failure::FailureKind;

/// The verdict is known already, so these searches only get a moment: each, and together.
const TIME_EACH: Duration = Duration::from_secs(1);
const TIME_MAX: Duration = Duration::from_secs(3);

/// Sets `holds` if the only anomalies are stale reads.
pub fn add_strongest(
    anomalies: &mut Anomalies,
    history: &History,
    nil: Option<Nil>,
    limits: &Limits,
) {
    // The worst kind comes first, and stale reads are the mildest.
    let worst = anomalies.examples.first().map(|it| &it.kind);
    let is_stale = matches!(
        worst,
        Some(FailureKind::Anomaly(
            Anomaly::StaleRead | Anomaly::StaleReadAtFollower | Anomaly::StaleReadAtDeposedLeader
        ))
    );
    if !anomalies.are_complete || !is_stale {
        return;
    }

    let began = Instant::now();
    let limits = Limits {
        time: Some(TIME_EACH),
        ..limits.clone()
    };
    for property in Property::ALL {
        // Sessions mean nothing if the file does not name its clients.
        let lacks_sessions =
            Checker::weaker(property).goes_by_clients() && history.may_be_clients.is_some();
        if property == Property::KAtomicity || lacks_sessions || began.elapsed() > TIME_MAX {
            continue;
        }
        let judged = Checker::weaker(property).judge(history, nil, None, limits.clone());
        match judged.map(|it| it.verdict) {
            Ok(Conclusion::Valid) => {
                anomalies.holds = Some(property.name());
                return;
            }
            Ok(Conclusion::Unknown) => {
                anomalies.undecided = anomalies.undecided.or(Some(property.name()))
            }
            Ok(Conclusion::Invalid) | Err(_) => {}
        }
    }
}
