//! Follows the tutorial: writes its files, and types all its commands.

mod sweeps {
    use std::fs;
    use std::process::Command;

    use crate::manual::blocks::{blocks, expected_code, write_shown_files};
    use crate::manual::root;
    use crate::support::{command, done};

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn the_tutorial_leads_from_a_server_to_a_suite_that_fails_until_it_is_fixed() {
        let text = fs::read_to_string(root().join("docs/tutorial.md")).expect("the page");
        let blocks = blocks(&text);
        let folder = tempfile::tempdir().expect("a folder");
        write_shown_files(&blocks, folder.path());

        let mut printed = String::new();
        let commands = blocks.iter().filter(|block| block.kind == "sh");
        for line in commands.flat_map(|block| block.code.lines()) {
            let (typed, comment) = line.split_once(" #").unwrap_or((line, ""));
            let output = to_command(typed).current_dir(&folder).output();
            let done = done(&output.expect("the command starts"));

            printed += &format!("$ {line}\n{}{}", done.stdout, done.stderr);
            assert_eq!(done.code, expected_code(comment), "{printed}");
        }

        for promised in [
            "but the model says",
            "after:",
            "2 entries: 0 passed, 1 failed",
            "2 entries: 2 passed",
        ] {
            assert!(printed.contains(promised), "no `{promised}` in\n{printed}");
        }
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
