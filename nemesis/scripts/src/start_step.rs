//! The step that starts nodes which are down, perhaps with other settings, arguments or an empty disk.

use std::fmt;

use clap::Parser;
use tribunal_nemesis::FaultKind;

use crate::step::{parse_flags, split_at_dashes, write_after_dashes, write_option};

/// The faults that leave their nodes dead, and whose heal only restarts them.
pub(crate) const ENDING_KINDS: [FaultKind; 3] =
    [FaultKind::Kill, FaultKind::Terminate, FaultKind::PowerLoss];

#[derive(Parser, Clone, Debug, PartialEq, Eq)]
#[command(no_binary_name = true, disable_help_flag = true)]
pub struct StartStep {
    pub nodes: String,
    /// These stay with the nodes.
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = parse_setting)]
    pub settings: Vec<(String, String)>,
    #[arg(long = "empty")]
    pub is_empty: bool,
    /// These are only for this start.
    #[arg(skip)]
    pub arguments: Vec<String>,
}

impl StartStep {
    pub(crate) fn parse(words: &[&str]) -> Result<StartStep, String> {
        let (words, arguments) = split_at_dashes(words);
        let step = parse_flags(words).map_err(|why| {
            format!("{why}; expected `start NODES [--set NAME=VALUE] [--empty] [-- ARGUMENTS]`")
        })?;
        Ok(StartStep { arguments, ..step })
    }

    pub fn has_other_command(&self) -> bool {
        !self.settings.is_empty() || !self.arguments.is_empty()
    }
}

fn parse_setting(word: &str) -> Result<(String, String), &'static str> {
    let (name, value) = word.split_once('=').ok_or("it has no `=`")?;
    Ok((name.to_owned(), value.to_owned()))
}

impl fmt::Display for StartStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "start {}", self.nodes)?;
        for (name, value) in &self.settings {
            write_option(f, "--set", &Some(format!("{name}={value}")))?;
        }
        if self.is_empty {
            f.write_str(" --empty")?;
        }
        write_after_dashes(f, &self.arguments)
    }
}
