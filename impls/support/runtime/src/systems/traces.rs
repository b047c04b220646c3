//! Checks the traces of a built-in system, with the rules of the release that recorded them.
//!
//! A *trace* is a node's record of its inputs and outputs during a run. Each time that the node's
//! process starts, the trace gets a *start*: a line with the node's configuration and the version
//! of its release.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tribunal_machine::NodeId;

use super::BuiltIn;
use crate::trace::line::{TraceStart, VERSION};
use crate::trace::merge::{self, OnTracedCall};
use crate::trace::{self, Fix, FixedBug, TraceError, TraceVerdict};
use crate::untyped::DynConfig;

impl BuiltIn {
    /// Checks the traces of a run's nodes against the machine of their release.
    pub fn judge_traces(
        &self,
        traces: &BTreeMap<NodeId, PathBuf>,
    ) -> Result<TraceVerdict, TraceError> {
        let (verdict, _) = self.replay_traces(traces, None)?;
        Ok(verdict)
    }

    /// Checks the traces like [`BuiltIn::judge_traces`]. If there is no violation, also finds the
    /// bugs of an earlier release that the traces show, with one more replay for each later fix.
    pub fn judge_traces_naming_fixes(
        &self,
        traces: &BTreeMap<NodeId, PathBuf>,
    ) -> Result<(TraceVerdict, Vec<FixedBug>), TraceError> {
        let (verdict, oldest) = self.replay_traces(traces, None)?;
        if verdict.violation.is_some() {
            return Ok((verdict, Vec::new()));
        }

        let mut shown = Vec::new();
        // If a replay with just one fix applied differs from the trace, the run has hit that bug.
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

    /// Returns whether this state machine recorded a trace, as far as its first line shows.
    #[doc(hidden)] // for the program
    pub fn has_recorded(&self, trace: &Path) -> bool {
        trace::first_machine(trace).is_some_and(|name| name == self.machine.kind.name)
    }

    /// Calls `on_call` for the starts and steps of all nodes, in a causal order. Returns whether
    /// the replay reached the end of every trace.
    #[doc(hidden)] // for `Protocol`
    pub fn replay_merged(
        &self,
        traces: &BTreeMap<NodeId, PathBuf>,
        on_call: OnTracedCall<'_>,
    ) -> Result<bool, TraceError> {
        let config = |start: &TraceStart| self.config_of(start, None);
        merge::replay_merged(traces, self.machine.kind, &config, on_call)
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
            self.config_of(start, kept)
        };

        let verdict = trace::judge_untyped(traces, self.machine.kind, &config)?;
        Ok((verdict, oldest.get()))
    }

    /// The configuration of a start, without the fixes that came after it, except for `kept`.
    fn config_of(&self, start: &TraceStart, kept: Option<&Fix>) -> Result<DynConfig, String> {
        let mut setup = (self.configure)(&start.role).map_err(|error| error.to_string())?;
        for fix in self.fixes_after(start.version) {
            if Some(fix) != kept {
                (self.restore_bug)(&mut setup.config, fix.bug);
            }
        }
        Ok(setup.config)
    }

    fn fixes_after(&self, version: u32) -> impl Iterator<Item = &Fix> {
        self.fixes.iter().filter(move |fix| version < fix.since)
    }
}
