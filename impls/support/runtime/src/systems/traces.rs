//! Checks the traces of a built-in system, with the rules of the release that recorded them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::PathBuf;

use tribunal_machine::NodeId;

use super::BuiltIn;
use crate::trace::line::{TraceStart, VERSION};
use crate::trace::{self, Fix, FixedBug, TraceError, TraceVerdict};

impl BuiltIn {
    /// Checks the traces of a run's nodes against the machine of their release.
    pub fn judge_traces(
        &self,
        traces: &BTreeMap<NodeId, PathBuf>,
    ) -> Result<TraceVerdict, TraceError> {
        let (verdict, _) = self.replay_traces(traces, None)?;
        Ok(verdict)
    }

    /// Like [`BuiltIn::judge_traces`]. If there is no violation, it also finds the bugs of an earlier
    /// release that the traces show, with one more replay for each later fix.
    pub fn judge_traces_naming_fixes(
        &self,
        traces: &BTreeMap<NodeId, PathBuf>,
    ) -> Result<(TraceVerdict, Vec<FixedBug>), TraceError> {
        let (verdict, oldest) = self.replay_traces(traces, None)?;
        if verdict.violation.is_some() {
            return Ok((verdict, Vec::new()));
        }

        let mut shown = Vec::new();
        for fix in self.fixes_after(oldest) {
            let (with_fix, _) = self.replay_traces(traces, Some(fix))?;
            if let Some(difference) = with_fix.violation {
                shown.push(FixedBug {
                    bug: fix.bug.name(),
                    about: fix.about,
                    node: difference.node,
                    trace: difference.trace,
                    line: difference.line,
                });
            }
        }
        Ok((verdict, shown))
    }

    /// Replays each start without the fixes that came after it, except for `kept`. Also returns the
    /// oldest version of a start.
    fn replay_traces(
        &self,
        traces: &BTreeMap<NodeId, PathBuf>,
        kept: Option<&Fix>,
    ) -> Result<(TraceVerdict, u32), TraceError> {
        let oldest = Cell::new(VERSION);
        let config = |start: &TraceStart| {
            oldest.set(oldest.get().min(start.version));

            let mut setup = (self.configure)(&start.role).map_err(|error| error.to_string())?;
            for fix in self.fixes_after(start.version) {
                if Some(fix) != kept {
                    (self.restore_bug)(&mut setup.config, fix.bug);
                }
            }
            Ok(setup.config)
        };

        let verdict = trace::judge_untyped(traces, self.machine.kind, &config)?;
        Ok((verdict, oldest.get()))
    }

    fn fixes_after(&self, version: u32) -> impl Iterator<Item = &Fix> {
        self.fixes.iter().filter(move |fix| version < fix.since)
    }
}
