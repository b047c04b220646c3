//! The quick commands on the manual's pages, typed.
//!
//! What is typed: the lines of blocks of `sh` that the tests of tables did not write, and
//! of those
//!
//! - `list`, `adapter new` and `protocol new`;
//! - `verify`, `convert` and `suite --list` of a file that the page shows: one that follows
//!   "This is `NAME`:";
//! - `check` and `simulate`, if the comment beside says that they are done *at once*.

use super::blocks::{blocks, expected_code, write_shown_files};
use super::{pages, without_tables};
use crate::support::{TestFolder, command, done};

fn is_quick(words: &[&str], about: &str, files: &[&str]) -> bool {
    let is_shown = words.get(1).is_some_and(|file| files.contains(file));
    match words[0] {
        "list" => true,
        "adapter" | "protocol" => words[1] == "new",
        "verify" | "convert" => is_shown,
        "suite" => is_shown && words.contains(&"--list"),
        "check" | "simulate" => about.contains("at once"),
        _ => false,
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn quick_commands_do_what_their_page_says() {
        let mut count = 0;
        for (page, text) in pages() {
            let text = without_tables(&text);
            let folder = TestFolder::new();
            let blocks = blocks(&text);
            let files = write_shown_files(&blocks, folder.path());
            let commands = blocks.iter().filter(|block| block.kind == "sh");
            for line in commands.flat_map(|block| block.code.lines()) {
                let Some(line) = line.strip_prefix("tribunal ") else {
                    continue;
                };
                let (typed, about) = line.split_once(" #").unwrap_or((line, ""));
                let words: Vec<&str> = typed.split_whitespace().collect();
                if !is_quick(&words, about, &files) {
                    continue;
                }
                let output = command(&words).current_dir(&folder).output();
                let done = done(&output.expect("the binary runs"));
                let says = format!("{}: {line}\n{}{}", page.display(), done.stdout, done.stderr);
                assert_eq!(done.code, expected_code(about), "{says}");
                count += 1;
            }
        }
        assert!(count > 20, "{count}");
    }
}
