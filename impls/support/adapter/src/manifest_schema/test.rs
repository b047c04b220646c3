//! `[test]`: the user's own commands, which run under faults and check the system themselves.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{Command, Limit, Processes};
use crate::template::{GlobalTemplate, Template};

/// The tests of a system.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[non_exhaustive]
pub struct TestTable {
    /// The test, which runs again and again in the manifest's folder:
    /// `["python3", "itest.py", "{address}"]`. `{address}` and `{node}` rotate through the nodes. A
    /// command after `--` replaces it, and runs in your current folder.
    ///
    /// An execution has an empty standard input, and all its processes are killed when it ends. The
    /// first execution is repeated for 3 s if it fails. It is repeated for `limits.start` if it
    /// exits with a code from `no-result`, or if the system has containers. After the last heal,
    /// the test runs at each node if it names one; with `standbys`, a pass at one node is enough.
    ///
    /// If tests are the only clients, they must contact a node. A run sees such contacts only on
    /// the virtual network. On other networks, and with Unix sockets, it assumes a contact if the
    /// test could know a node's address or path. A missing contact gives only a note if the test
    /// receives a path in the run's folder, or if the nodes have log patterns or assertions. These
    /// two exceptions do not apply to an Antithesis template.
    pub command: Option<Command<Template>>,
    /// The folder of an Antithesis test template, in place of `command`.
    pub folder: Option<GlobalTemplate>,
    /// A command that runs after the last heal, such as an audit of the data. A mistake in it looks
    /// like a violation, so try it with `--faults none`.
    pub finally: Option<Command<Template>>,
    /// The number of executions at the same time; 1 by default, or 3 with `folder`. If only tests
    /// run, `--concurrency` overrides it.
    pub parallel: Option<Processes>,
    /// The time limit of one execution; `"60s"` by default. A timeout is a violation after the last
    /// heal or in a run without faults, and otherwise no result. If only tests run, `--timeout`
    /// overrides it.
    pub timeout: Option<Limit>,
    /// The exit codes that mean neither a pass nor a violation: `[75]`. `--no-result` overrides
    /// them. A test that prints over 64 MiB, or that another process kills, has no result either.
    #[serde(default)]
    pub no_result: Vec<u8>,
    /// `true` if the test may fail under faults, and only has to pass again after them. This also
    /// applies to a command after `--`. It has no effect if there are codes for `no-result`.
    #[serde(default)]
    pub recovery_only: bool,
    /// Additional environment variables for the test: `{ DATABASE = "{address}:5432" }`.
    #[serde(default)]
    pub environment: BTreeMap<String, Template>,
}

impl TestTable {
    /// Returns whether a command or a variable has the host name of a node.
    pub(super) fn has_host(&self) -> bool {
        self.texts().any(Template::has_host)
    }

    /// The words of the commands, and the values of the variables.
    #[deny(unused_variables)]
    pub(super) fn texts(&self) -> impl Iterator<Item = &Template> {
        let TestTable {
            command,
            finally,
            environment,
            // These cannot name a node.
            folder: _,
            parallel: _,
            timeout: _,
            no_result: _,
            recovery_only: _,
        } = self;

        let words = command.iter().chain(finally).flat_map(|it| &it.0);
        words.chain(environment.values())
    }

    /// Finds fields that contradict each other. The error has one such field, and advice. The
    /// commands may be missing if images can have them, or if the table is for a command after
    /// `--`.
    pub(super) fn check(&self, has_images: bool) -> Result<(), (&'static str, String)> {
        let (field, what) = match (&self.command, &self.folder, &self.finally) {
            (Some(_), Some(_), _) => ("folder", "expected `command` or `folder`, not both"),
            (None, None, None) if !has_images && !self.recovery_only => {
                ("test", "missing field `command`, `folder` or `finally`")
            }
            _ if self.no_result.contains(&0) => (
                "no-result",
                "expected exit codes from 1: the code 0 is a pass",
            ),
            _ => return Ok(()),
        };
        Err((field, what.to_owned()))
    }
}
