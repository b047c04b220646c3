/// The reason why a system could not be checked.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The system has no such seeded bug.
    #[error("unknown bug `{name}` of {system}; known: {known}")]
    UnknownBug {
        /// The requested name.
        name: String,
        /// The system.
        system: &'static str,
        /// The known names.
        known: String,
    },
    /// The system has no such prefix.
    #[error("unknown prefix `{name}` of {system}; known: {known}")]
    UnknownPrefix {
        /// The requested name.
        name: String,
        /// The system.
        system: &'static str,
        /// The known names.
        known: String,
    },
    /// The system has no such property.
    #[error("unknown property `{name}` of {system}; known: {known}")]
    UnknownProperty {
        /// The requested name.
        name: String,
        /// The system.
        system: &'static str,
        /// The known names.
        known: String,
    },
    /// The bounds are too tight for the prefix.
    #[error("the prefix `{prefix}` needs at least {what}")]
    PrefixNeeds {
        /// The prefix.
        prefix: &'static str,
        /// The bounds that the prefix needs.
        what: String,
    },
    /// A step of the prefix is impossible.
    #[error(
        "step {number} of the prefix `{prefix}` is impossible or has no effect: {cue}; choose other bounds and settings, or `--prefix start`"
    )]
    PrefixDoesNotFit {
        /// The prefix.
        prefix: &'static str,
        /// The number of the step.
        number: usize,
        /// The description of the step.
        cue: String,
    },
    /// Bounds that no cluster can have.
    #[error("{0}")]
    Bounds(String),
    /// A simulation needs a cluster, and the system has none.
    #[error(
        "{system} cannot be simulated, because a check visits all its states at once: \
             tribunal check {system}"
    )]
    NotSimulated {
        /// The system.
        system: &'static str,
    },
    /// The operating system does not report memory usage.
    #[error("cannot limit memory: this operating system does not report how much a process uses")]
    NoMemoryFigures,
    /// The state machine breaks its contract: its behaviour depends on more than its inputs.
    #[error("{system} cannot be checked: {flaw}")]
    Flaw {
        /// The system.
        system: &'static str,
        /// The problem, and how to solve it.
        flaw: String,
    },
    /// The cluster has infinitely many states.
    #[error(
        "{system} has infinitely many states: {what}, although only messages arrived. A check \
         visits every state, so reset such a value, or start each round with a timer: the bounds \
         limit how often timers expire"
    )]
    Endless {
        /// The system.
        system: &'static str,
        /// The growing value, with examples.
        what: String,
    },
    /// The explorer cannot use its address.
    #[error("cannot serve on {address}: {source}; try a free address such as 127.0.0.1:3000")]
    Explorer {
        /// The address.
        address: String,
        /// The cause.
        source: std::io::Error,
    },
    /// The saved search does not match this one.
    #[error(
        "cannot resume from {file}: {why}. Repeat the command of that search with the same \
             program, or start again with --checkpoint and a new folder"
    )]
    Resume {
        /// The file.
        file: String,
        /// The cause.
        why: String,
    },
    /// stateright can neither save a search nor move it to disk.
    #[error(
        "the engine `stateright` cannot save a search or spill it to disk; leave out --engine stateright"
    )]
    NeedsCompact,
    /// An internal error.
    #[error("{0}")]
    Search(String),
}

pub(crate) type CheckResult<T> = Result<T, CheckError>;

impl CheckError {
    /// Returns whether the request was invalid, rather than the checker at fault.
    pub fn is_usage(&self) -> bool {
        !matches!(self, CheckError::Search(_))
    }
}
