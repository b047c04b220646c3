//! Collects the log lines for which the step `await log` waits.

use tribunal_adapter::log_kinds::without_colours;
use tribunal_adapter::readiness::{Pattern, without_marker};
use tribunal_cluster::outputs::may_show;
use tribunal_cluster::outputs::rotation::LogFollower;
use tribunal_nemesis::{LogPattern, Node};

/// Matches the nodes' new log lines against the patterns of a round. It lasts for the whole load,
/// so that no round reads the lines of earlier rounds again.
pub struct LogWatch {
    logs: Vec<(Node, LogFollower)>,
    patterns: Vec<(LogPattern, Pattern)>,
    /// One entry for each matching line that no wait has taken.
    matches: Vec<(Node, LogPattern)>,
}

impl LogWatch {
    pub fn new(logs: Vec<(Node, LogFollower)>) -> LogWatch {
        LogWatch {
            logs,
            patterns: Vec::new(),
            matches: Vec::new(),
        }
    }

    /// Begins to watch for these patterns, ignoring all lines that were written before.
    pub fn begin(&mut self, patterns: &[LogPattern]) {
        self.patterns.clear();
        self.matches.clear();
        self.logs.iter_mut().for_each(|(_, log)| log.skip_to_end());

        for pattern in patterns {
            if self.patterns.iter().all(|(known, _)| known != pattern) {
                self.patterns.push((*pattern, pattern.compile()));
            }
        }
    }

    /// Consumes one matching line of these nodes. Returns whether there was one.
    pub fn take(&mut self, pattern: LogPattern, nodes: &[Node]) -> bool {
        self.read_new_lines();
        let found = self
            .matches
            .iter()
            .position(|(node, it)| *it == pattern && nodes.contains(node));
        found.map(|index| self.matches.remove(index)).is_some()
    }

    fn read_new_lines(&mut self) {
        let is_last = false;
        let may_matter = |lines: &[u8]| may_show(lines, self.patterns.iter().map(|it| &it.1));
        for (node, log) in &mut self.logs {
            log.read(is_last, &may_matter, &mut |line, _, _| {
                // The harness writes a marker into the log at each start. Match only the node's own
                // text.
                let Some(line) = without_marker(line) else {
                    return;
                };
                for (pattern, compiled) in &self.patterns {
                    if compiled.is_match(&without_colours(line)) {
                        self.matches.push((*node, *pattern));
                    }
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use tribunal_adapter::readiness::START_MARKER;

    use super::*;

    #[test]
    fn a_new_line_meets_one_wait_at_its_node() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let mut watch = LogWatch::new(vec![(2, LogFollower::new(file.path().into(), Vec::new()))]);
        let pattern = "snapshot".parse().unwrap();

        writeln!(file, "old snapshot").unwrap();
        watch.begin(&[pattern, pattern]);
        assert!(!watch.take(pattern, &[2]));

        writeln!(file, "new snapshot").unwrap();
        assert_eq!(
            [1, 2, 2].map(|node| watch.take(pattern, &[node])),
            [false, true, false]
        );
    }

    #[test]
    fn the_marker_of_a_start_meets_no_wait() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let mut watch = LogWatch::new(vec![(1, LogFollower::new(file.path().into(), Vec::new()))]);
        let pattern = "started".parse().unwrap();
        watch.begin(&[pattern]);

        writeln!(file, "{START_MARKER}").unwrap();
        assert!(!watch.take(pattern, &[1]));

        writeln!(file, "started").unwrap();
        assert!(watch.take(pattern, &[1]));
    }
}
