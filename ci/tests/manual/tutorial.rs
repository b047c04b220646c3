//! Follows the tutorials: writes their files, and types all their commands.

mod sweeps {
    use std::fs;
    use std::path::Path;
    use std::process::Command;

    use crate::manual::blocks::{blocks, expected_code, write_shown_files};
    use crate::manual::root;
    use crate::support::{TestFolder, command, done};

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_tutorial_leads_from_a_server_to_a_suite_that_fails_until_it_is_fixed() {
        let printed = follow_page("docs/tutorial.md", |_| {});

        for promised in [
            "but the model says",
            "after:",
            "2 entries: 0 passed, 1 failed",
            "2 entries: 2 passed",
        ] {
            assert!(printed.contains(promised), "no `{promised}` in\n{printed}");
        }
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn the_tutorial_leads_from_a_bug_of_a_cluster_to_a_test_and_a_new_scenario() {
        let printed = follow_page("docs/tutorial-cluster.md", |folder| {
            limit_rounds(&folder.join("forgotten-vote.toml"));
        });

        for promised in [
            "A forgotten promise",
            "failed again",
            "after:",
            "a vote survives a crash (invalid, expected valid)",
            "a vote survives a crash (valid)",
            " nodes, voter-restarts 2×",
        ] {
            assert!(printed.contains(promised), "no `{promised}` in\n{printed}");
        }
    }

    /// Returns all that the page's commands print. `after_command` gets their folder.
    fn follow_page(page: &str, after_command: impl Fn(&Path)) -> String {
        let text = fs::read_to_string(root().join(page)).expect("the page");
        let blocks = blocks(&text);
        let folder = TestFolder::new();
        write_shown_files(&blocks, folder.path());

        let mut printed = String::new();
        let commands = blocks.iter().filter(|block| block.kind == "sh");
        for line in commands.flat_map(|block| block.code.lines()) {
            let (typed, comment) = line.split_once(" #").unwrap_or((line, ""));
            let output = to_command(typed).current_dir(&folder).output();
            let done = done(&output.expect("the command starts"));

            printed += &format!("$ {line}\n{}{}", done.stdout, done.stderr);
            assert_eq!(done.code, expected_code(comment), "{printed}");
            after_command(folder.path());
        }
        printed
    }

    /// `shrink` leaves up to 100 rounds, which take a minute after the fix. The bug shows in the first.
    fn limit_rounds(campaign: &Path) {
        // The page copies the file only after some other commands.
        let Ok(text) = fs::read_to_string(campaign) else {
            return;
        };
        let rounds = text.lines().find(|line| line.starts_with("rounds = "));
        let shorter = text.replacen(rounds.expect("shrink sets the rounds"), "rounds = 4", 1);
        fs::write(campaign, shorter).expect("the folder is mine");
    }

    fn to_command(typed: &str) -> Command {
        if let Some(arguments) = typed.strip_prefix("tribunal ") {
            return command(&Vec::from_iter(arguments.split_whitespace()));
        }
        let mut shell = Command::new("sh");
        shell.args(["-c", typed]);
        shell
    }
}
