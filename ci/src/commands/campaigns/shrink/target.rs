//! The failure that a smaller campaign must still have, for `tribunal shrink`: a failed checker
//! and, if known, a kind of anomaly.

use std::fmt;

use tribunal_report::anomaly::Anomaly;
use tribunal_report::run::Check;
use tribunal_report::saved::SavedCheck;
use tribunal_terminal::exit::Conclusion;

pub struct Target {
    pub checker: String,
    /// The title of the worst anomaly, if the keys were classified.
    pub kind: Option<String>,
}

impl Target {
    pub fn of(check: &SavedCheck) -> Option<Target> {
        // These two kinds are too vague to require: either may really be any of the other kinds.
        let vague = [Anomaly::StaleRead.title(), Anomaly::WrongCas.title()];
        let kind = check.worst_anomaly().map(|it| it.kind.clone());
        Some(Target {
            checker: check.checker.clone()?,
            kind: kind.filter(|it| !vague.contains(it)),
        })
    }

    /// Returns whether `check` failed in the same checker, and with the same kind of anomaly if the
    /// target has one.
    pub fn is_met_by(&self, check: &Check) -> bool {
        let mut kinds = check
            .anomalies
            .examples
            .iter()
            .map(|it| it.kind.to_string());
        check.checker == self.checker
            && check.verdict == Conclusion::Invalid
            && self
                .kind
                .as_ref()
                .is_none_or(|wanted| kinds.any(|kind| kind == *wanted))
    }
}

/// Formats the target as the words that follow "the check" in a message.
impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.kind {
            Some(kind) => write!(f, "{} ({})", self.checker, kind.to_lowercase()),
            None => f.write_str(&self.checker),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, to_value};
    use tribunal_report::counterexample::Counterexample;
    use tribunal_report::failure::{FailureKind, Waited};
    use tribunal_report::run::LINEARIZABILITY;

    use super::*;

    fn check_with(anomalies: &[Anomaly]) -> Check {
        let mut check = Check::invalid(
            LINEARIZABILITY,
            "",
            Value::Null,
            String::new(),
            Waited::Never,
        );
        check
            .anomalies
            .examples
            .extend(anomalies.iter().map(|anomaly| Counterexample {
                kind: FailureKind::Anomaly(anomaly.clone()),
                keys: Some(1),
                says: String::new(),
                steps: Vec::new(),
                remarks: Vec::new(),
            }));
        check
    }

    #[test]
    fn a_smaller_run_must_still_have_the_worst_kind() {
        let target_of = |check| Target::of(&from_value(to_value(check).unwrap()).unwrap()).unwrap();
        let both = check_with(&[Anomaly::LostWrite, Anomaly::StaleReadAtFollower]);
        let stale = check_with(&[Anomaly::StaleReadAtFollower]);
        let of_earlier_version = check_with(&[]);

        assert!(target_of(&both).is_met_by(&both));
        assert!(!target_of(&both).is_met_by(&stale));
        assert!(target_of(&stale).is_met_by(&both));
        assert!(target_of(&of_earlier_version).is_met_by(&stale));
    }
}
