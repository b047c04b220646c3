//! Finds the strongest consistency model that a history with stale reads still satisfies, for the
//! diagnosis of a violation.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tribunal_checker::consistency::Property;
use tribunal_checker::{Checker, Conclusion, Limits};
use tribunal_histories::{History, Kind, Nil, Value};

use super::counterexample::Anomalies;
use super::excerpt::Excerpt;

/// The time limits for each search, and for all together. They are short, since the verdict is
/// known already.
const TIME_EACH: Duration = Duration::from_secs(1);
const TIME_MAX: Duration = Duration::from_secs(3);

/// The most events that are checked. With more, even a check without any search exceeds the time
/// limits.
const EVENTS_MAX: usize = 1_000_000;

/// If the only anomalies are stale reads, records in `anomalies.holds` the strongest model that the
/// history satisfies.
pub fn add_strongest(
    anomalies: &mut Anomalies,
    excerpt: &Excerpt<'_>,
    nil: Option<Nil>,
    limits: &Limits,
) {
    let history = &*excerpt.history;
    // An excerpt has a scope if it is only a part of a long history.
    let is_too_long = excerpt.scope.is_some() || history.events.len() > EVENTS_MAX;
    if !anomalies.has_only_stale_reads() || is_too_long {
        return;
    }

    let began = Instant::now();
    let limits = Limits {
        time: Some(TIME_EACH),
        ..limits.clone()
    };
    let check = |property, history: &History| {
        let judged = Checker::weaker(property).judge(history, nil, None, limits.clone());
        judged.map_or(Conclusion::Unknown, |it| it.verdict)
    };

    anomalies.has_tried_models = true;
    let distinct = keys_with_distinct_values(history);
    // If one property implies another, the stronger comes first in this list.
    for property in Property::ALL {
        // A session is the sequence of one client's operations. Sessions mean nothing if the file
        // does not name its clients (`may_be_clients` is then set), or if equal times have split
        // them.
        let lacks_sessions = Checker::weaker(property).goes_by_clients()
            && (history.may_be_clients.is_some() || history.open_order.tied_clients > 0);
        // k-atomicity is never tried here. It is the only property that takes a parameter, the
        // allowed staleness.
        if property == Property::KAtomicity || lacks_sessions || began.elapsed() > TIME_MAX {
            continue;
        }

        // Causal memory is by far the slowest check, and it cannot pass unless plain causal
        // consistency does.
        if property == Property::CausalMemory
            && check(Property::Causal, history) != Conclusion::Valid
        {
            continue;
        }

        // Check the keys with distinct values first. They are quick, and may refute the property.
        let of_part = distinct.as_ref().map(|part| check(property, part));
        if of_part == Some(Conclusion::Invalid) {
            continue;
        }
        match check(property, history) {
            Conclusion::Valid => {
                anomalies.holds = Some(property.name());
                return;
            }
            // Mention an undecided model only with some evidence for it: it holds on the keys with
            // distinct values.
            Conclusion::Unknown if of_part == Some(Conclusion::Valid) => {
                anomalies.undecided.get_or_insert(property.name());
            }
            Conclusion::Unknown | Conclusion::Invalid => {}
        }
    }
}

/// Returns the part of a history on keys that got no value twice, which is quick to decide. `None`
/// if that is all of the history, or nothing.
fn keys_with_distinct_values(history: &History) -> Option<History> {
    let mut written = BTreeSet::new();
    let mut ambiguous = BTreeSet::new();
    for event in history
        .client_events()
        .filter(|it| it.kind == Kind::Invoke && it.value != Value::Null)
    {
        let value = match event.value.as_list() {
            Some([_, new]) if event.f == "cas" => new,
            _ => &event.value,
        };
        if !written.insert((&event.key, value)) {
            ambiguous.insert(&event.key);
        }
    }
    if ambiguous.is_empty() || written.iter().all(|(key, _)| ambiguous.contains(key)) {
        return None;
    }

    let events = history
        .client_events()
        .filter(|it| !ambiguous.contains(&it.key));
    Some(History::new(
        history.header.clone(),
        events.cloned().collect(),
    ))
}
