//! Parses and prints the values of the flags about faults.
//!
//! `FaultsArg` is the value of `--faults`. `PerFault` is a value that may name one kind of fault,
//! as in `--targets kill:leader` or `--fault-lasts 1s,partition:3s`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, de};
use tribunal_catalog::lookup::faults_named;
use tribunal_nemesis::fault::UnknownWord;
use tribunal_nemesis::{FaultKind, FaultOption, Strength, as_typed};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::Time;

use crate::target_choice::TargetChoice;
use crate::types::List;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FaultsArg {
    /// Every fault that the system and this host support.
    All,
    #[serde(untagged)]
    These(List<FaultKind>),
}

/// Replaces the name of each package in a list with its faults. A *package* is a name for several
/// kinds, such as `packet`.
fn expand_packages(text: &str) -> String {
    let words = text.split(',').map(str::trim);
    let words = words.map(|word| match faults_named(word) {
        Ok(faults) => List(faults).to_string(),
        Err(_) => word.to_owned(),
    });
    joined(words, ",")
}

impl FaultsArg {
    pub const NONE: FaultsArg = FaultsArg::These(List(Vec::new()));
}

impl FromStr for FaultsArg {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match expand_packages(text).parse() {
            // Try `all` last, because a system may have its own fault with this name.
            Err(_) if text == "all" => Ok(FaultsArg::All),
            these => these.map(FaultsArg::These),
        }
    }
}

impl<'de> Deserialize<'de> for FaultsArg {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let words = List::<String>::deserialize(deserializer)?;
        words.to_string().parse().map_err(de::Error::custom)
    }
}

/// A value for one kind of fault, such as `kill:leader`, or for every kind that can have it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PerFault<T> {
    pub fault: Option<FaultKind>,
    pub value: T,
}

/// The nodes that faults may hit: `leader`, `kill:leader`.
pub type TargetArg = PerFault<TargetChoice>;

/// The strength of a fault: `loss:20%`.
pub type StrengthArg = PerFault<Strength>;

/// A duration: `2s`, `partition:5s`.
pub type IntervalArg = PerFault<Time>;

/// A value that can differ by kind of fault.
pub trait FaultValue: Sized {
    /// Parses a value for faults of this kind, or for any.
    fn parse(text: &str, fault: Option<FaultKind>) -> Result<Self, String>;
}

impl FaultValue for TargetChoice {
    fn parse(text: &str, fault: Option<FaultKind>) -> Result<Self, String> {
        let target: TargetChoice = text.parse()?;
        let Some(kind) = fault.filter(|kind| !target.fits(*kind)) else {
            return Ok(target);
        };

        if kind.has_option(FaultOption::Shape) {
            return Err(format!("a {kind} has shapes, not targets"));
        }
        let allowed = List(kind.targets().to_vec());
        Err(format!("a {kind} may hit {allowed}, not {target}"))
    }
}

impl FaultValue for Strength {
    fn parse(text: &str, fault: Option<FaultKind>) -> Result<Self, String> {
        let Some(kind) = fault else {
            return Err(format!(
                "expected FAULT:STRENGTH such as loss:20%, not `{text}`"
            ));
        };
        let strength: Strength = text.parse()?;
        let Some((least, _)) = kind.strengths() else {
            return Err(format!("a {kind} has no strength"));
        };
        let range = match least {
            _ if strength.fits(kind) => return Ok(strength),
            Strength::Percent(_) => ", from 1% to 100%",
            _ => "",
        };
        Err(format!(
            "expected a strength such as {least} of a {kind}{range}, not {strength}"
        ))
    }
}

impl FaultValue for Time {
    fn parse(text: &str, _: Option<FaultKind>) -> Result<Self, String> {
        text.parse()
    }
}

impl TargetArg {
    /// Returns the kind that this target names, or else the built-in kinds that it fits.
    pub fn kinds(&self) -> Vec<FaultKind> {
        let all = match self.value {
            // A choice such as `leader` is for faults on nodes. Partitions have shapes instead.
            TargetChoice::Nodes(_) => FaultKind::ON_NODES,
            // A service or node such as `db`, or the connections `app->db`.
            TargetChoice::Named(..) | TargetChoice::Edge(_) => FaultKind::ALL,
        };
        let fitting = || {
            all.iter()
                .copied()
                .filter(|it| self.value.fits(*it))
                .collect()
        };
        self.fault.map_or_else(fitting, |kind| vec![kind])
    }

    /// Returns whether this target applies to a kind. Unlike `kinds`, this includes a system's own
    /// faults, which its manifest defines with commands: `--targets db` applies to those too.
    pub fn applies_to(&self, kind: FaultKind) -> bool {
        let is_for_own = self.fault.is_none() && matches!(self.value, TargetChoice::Named(..));
        self.kinds().contains(&kind) || (is_for_own && kind.is_own())
    }
}

impl<T: FaultValue> FromStr for PerFault<T> {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let (fault, value) = text.split_once(':').unzip();
        let fault = fault.map(str::parse).transpose();
        let fault = fault.map_err(|error: UnknownWord| error.to_string())?;
        let value = T::parse(value.unwrap_or(text), fault)?;
        Ok(PerFault { fault, value })
    }
}

impl<T: fmt::Display> fmt::Display for PerFault<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.fault {
            Some(fault) => write!(f, "{fault}:{}", self.value),
            None => self.value.fmt(f),
        }
    }
}

/// Durations for all kinds of fault or for some. Written as a list: `2s,partition:5s`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Intervals(pub Vec<IntervalArg>);

impl FromStr for Intervals {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let mut args: Vec<IntervalArg> = Vec::new();
        for word in text.split(',') {
            let arg: IntervalArg = word.trim().parse()?;
            if args.iter().any(|other| other.fault == arg.fault) {
                return Err(format!("expected one time for each kind, found {word} too"));
            }
            args.push(arg);
        }
        Ok(Intervals(args))
    }
}

impl fmt::Display for Intervals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        List(self.0.clone()).fmt(f)
    }
}

as_typed!(TargetArg, Intervals, StrengthArg);

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::drawn;

    #[test]
    fn a_package_expands_to_its_faults_in_flags_and_files() {
        let faults: FaultsArg = "kill,packet".parse().unwrap();
        let listed: FaultsArg = serde_json::from_str(r#"["kill", "packet"]"#).unwrap();
        let expected = [&[FaultKind::Kill], FaultKind::ON_PACKETS].concat();
        assert_eq!(faults, FaultsArg::These(List(expected)));
        assert_eq!(listed, faults);
        let none: FaultsArg = serde_json::from_str("[]").unwrap();
        assert_eq!(none, FaultsArg::These(List(Vec::new())));
    }

    #[test]
    fn a_pace_may_name_its_fault_once() {
        let paces: Intervals = "2s,partition:5s".parse().unwrap();
        assert_eq!(paces.to_string(), "2s,partition:5s");
        for wrong in ["2s,3s", "flood:1s", "partition:", ""] {
            assert!(wrong.parse::<Intervals>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_target_may_name_its_fault() {
        for text in ["leader", "kill:majority", "coordinator", "compact:prepared"] {
            assert_eq!(text.parse::<TargetArg>().unwrap().to_string(), text);
        }
        assert!("partition:one".parse::<TargetArg>().is_err());
        assert!("membership:leader".parse::<TargetArg>().is_ok());
        let error = "membership:coordinator".parse::<TargetArg>().unwrap_err();
        assert_eq!(error, "a membership may hit one,leader, not coordinator");
        let error = "transfer:leader".parse::<TargetArg>().unwrap_err();
        assert_eq!(error, "a transfer may hit one, not leader");

        // Only the system can tell that `everyone` is not a service.
        let error = drawn(json!({ "system": "raft", "targets": "kill:everyone" })).unwrap_err();
        assert!(error.contains("majority"), "{error}");
    }
}
