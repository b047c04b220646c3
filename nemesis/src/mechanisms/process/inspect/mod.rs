//! Finds all processes and threads of a node, and sends them signals.

#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(target_os = "macos", path = "macos.rs")]
mod system;

pub(super) use self::system::ProcessTree;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ThreadCounts {
    pub processes: usize,
    pub threads: usize,
    pub stopped: usize,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::NodeSetup;

    #[test]
    fn this_process_is_in_its_group_and_runs() {
        let group = nix::unistd::getpgrp().as_raw() as u32;
        let census = ProcessTree::new(group, &NodeSetup::default(), String::new()).census();
        assert!(census.processes >= 1);
        assert!(census.threads > census.stopped);
    }
}
