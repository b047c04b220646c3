//! Follows the README and each page of the guide as a reader would: writes its files, types its
//! commands into a shell, and compares their exit codes and their output with the page.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, iter};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use super::shown_output::{Numbers, first_difference};
use super::transcript::{Action, Ending, Session, TypedCommand, actions};
use super::{guide_pages, root};
use crate::support::{TestFolder, slots, tribunal};

/// The programs that print nothing. The page must show the output of any other program.
const SILENT_PROGRAMS: [&str; 4] = ["cd", "cp", "mkdir", "sed"];

/// The commands that report on real processes, whose numbers differ each time.
const VARYING_COMMANDS: [&str; 6] = ["adapter", "crashes", "replay", "run", "shrink", "soak"];

/// The folder in which a page expects its reader to start.
#[derive(Clone, Copy, PartialEq)]
enum Start {
    EmptyFolder,
    Clone,
}

macro_rules! pages {
    ($($test:ident: $page:literal in $start:ident,)*) => {
        const FOLLOWED_PAGES: &[&str] = &[$($page),*];

        mod followed {
            $(
                #[test]
                #[ignore = "takes minutes: run by .ci/run guide"]
                fn $test() {
                    super::follow($page, super::Start::$start);
                }
            )*
        }
    };
}

pages! {
    readme: "README.md" in Clone,
    start: "docs/README.md" in Clone,
    tutorial: "docs/tutorial.md" in EmptyFolder,
    cluster_tutorial: "docs/tutorial-cluster.md" in EmptyFolder,
    runs: "docs/runs.md" in EmptyFolder,
    verdicts: "docs/verdicts.md" in EmptyFolder,
    own_system: "docs/own-system.md" in EmptyFolder,
    own_model: "docs/own-model.md" in EmptyFolder,
    containers: "docs/containers.md" in Clone,
    simulating: "docs/simulating.md" in Clone,
    scripts: "docs/scripts.md" in EmptyFolder,
    crashes: "docs/crashes.md" in EmptyFolder,
    ci: "docs/ci.md" in EmptyFolder,
    checking: "docs/checking.md" in EmptyFolder,
    own_protocol: "docs/own-protocol.md" in EmptyFolder,
    papers: "docs/papers.md" in EmptyFolder,
    libraries: "docs/libraries.md" in EmptyFolder,
    histories: "docs/histories.md" in EmptyFolder,
    limits: "docs/limits.md" in EmptyFolder,
}

fn readme_and_guide() -> Vec<(PathBuf, String)> {
    let readme = root().join("README.md");
    let text = fs::read_to_string(&readme).expect("the README");
    iter::once((readme, text)).chain(guide_pages()).collect()
}

#[test]
fn every_page_with_a_command_is_followed_and_shows_the_output() {
    for (path, text) in readme_and_guide() {
        let is_followed = FOLLOWED_PAGES.iter().any(|page| root().join(page) == path);
        for action in actions(&text) {
            let Action::Type(session) = action else {
                continue;
            };
            assert!(is_followed, "no test follows {}", path.display());

            let has_words = session
                .output
                .is_some_and(|text| text.contains(char::is_alphabetic));
            for command in &session.commands {
                let program = command.line.split(' ').next().unwrap_or_default();
                let is_shown = has_words || SILENT_PROGRAMS.contains(&program);
                assert!(
                    is_shown,
                    "{}: no output of `{}`",
                    path.display(),
                    command.line
                );
            }
        }
    }
}

/// A sentence may name a command, or say how to look something up. Any other command belongs in a block.
#[test]
fn the_commands_within_sentences_work() {
    let mut count = 0;
    for (path, text) in readme_and_guide() {
        let sentences = text.split("```").step_by(2);
        let code = sentences.flat_map(|text| text.split('`').skip(1).step_by(2));
        for line in code.filter_map(|code| code.strip_prefix("tribunal ")) {
            let mut words: Vec<&str> = line.split_whitespace().collect();
            if !["list", "help"].contains(&words[0]) {
                // `help` refuses anything but the name of a command.
                words.insert(0, "help");
            }

            let done = tribunal(&words);
            assert_eq!(
                done.code,
                0,
                "{}: `{line}`: {}",
                path.display(),
                done.stderr
            );
            count += 1;
        }
    }
    assert!(count > 20, "{count}");
}

fn follow(page: &str, start: Start) {
    let text = fs::read_to_string(root().join(page)).expect("the page");
    // Next to a compiler, a run would miss its deadlines.
    if text.contains("\ncargo ") {
        slots::take_whole_host();
    }
    slots::take_slot();

    let mut terminal = Terminal::open(start);
    for action in actions(&text) {
        match action {
            Action::Write { name, text } => terminal.write(name, text),
            Action::Type(session) => terminal.check(&session),
        }
    }
}

/// The reader's shell, with the program on its `PATH`.
struct Terminal {
    home: TestFolder,
    working_folder: PathBuf,
}

impl Terminal {
    fn open(start: Start) -> Terminal {
        let home = TestFolder::new();
        let working_folder = home.path().join("work");
        let programs = home.path().join("bin");
        for folder in [&working_folder, &programs] {
            fs::create_dir(folder).expect("the folder is mine");
        }
        symlink(env!("CARGO_BIN_EXE_tribunal"), programs.join("tribunal")).expect("a link");

        if start == Start::Clone {
            copy_checkout(&working_folder);
        }
        Terminal {
            home,
            working_folder,
        }
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.working_folder.join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("the folder is mine");
        fs::write(path, text).expect("the folder is mine");
    }

    fn check(&mut self, session: &Session<'_>) {
        let mut printed = String::new();
        for command in &session.commands {
            match command.line.strip_prefix("cd ") {
                Some(folder) => self.working_folder.push(folder),
                None => printed += &self.run(command),
            }
        }

        let shown = session.output.unwrap_or_default();
        if let Some(missing) = first_difference(shown, &printed, numbers_of(session)) {
            panic!("the output above lacks: {missing}");
        }
    }

    /// Runs a command and returns its output, which is also shown if the test fails.
    fn run(&self, command: &TypedCommand) -> String {
        // A server that never says how to end it must not hang the test.
        let limit = match command.ending {
            Ending::Interrupted => "timeout --foreground 120 ",
            Ending::Code(_) => "",
        };
        let line = format!("{limit}{}", command.line);
        let mut shell = self.shell(&line).spawn().expect("bash starts");
        let group = Pid::from_raw(shell.id() as i32);
        let output = BufReader::new(shell.stdout.take().expect("a pipe"));

        let mut printed = String::new();
        for line in output.lines() {
            let line = line.expect("text");
            // A server says how to end it once it listens.
            if command.ending == Ending::Interrupted && line.contains("Ctrl-C") {
                killpg(group, Signal::SIGINT).expect("it runs");
            }
            printed += &format!("{line}\n");
        }
        let status = shell.wait().expect("it ends");
        println!("$ {}\n{printed}", command.line);

        if let Ending::Code(code) = command.ending {
            assert_eq!(status.code(), Some(code), "{}", command.line);
        }
        printed
    }

    fn shell(&self, line: &str) -> Command {
        let usual_path = env::var_os("PATH").expect("a PATH");
        let path = iter::once(self.home.path().join("bin")).chain(env::split_paths(&usual_path));

        let mut shell = Command::new("bash");
        shell.args(["-c", &format!("exec 2>&1; {line}")]);
        shell.current_dir(&self.working_folder).process_group(0);
        shell.stdin(Stdio::null()).stdout(Stdio::piped());
        shell.env("PATH", env::join_paths(path).expect("a PATH"));
        // All that the reader builds or installs stays in the test's folder.
        shell.env("CARGO_INSTALL_ROOT", self.home.path().join("installed"));
        shell.env_remove("CARGO_TARGET_DIR");
        shell
    }
}

/// Copies the checkout. Unlike a real clone, the copy has the changes that are not committed yet.
fn copy_checkout(target: &Path) {
    let script = r#"git ls-files -z --cached --others --exclude-standard |
        tar --create --null --files-from - --ignore-failed-read | tar --extract --directory "$0""#;
    let mut shell = Command::new("bash");
    shell.args(["-o", "pipefail", "-c", script]).arg(target);

    let status = shell.current_dir(root()).status().expect("bash starts");
    assert!(status.success(), "the checkout was not copied");
}

fn numbers_of(session: &Session<'_>) -> Numbers {
    for command in &session.commands {
        let line = &command.line;
        let after_cargo = || Some(line.strip_prefix("cargo run ")?.split_once("-- ")?.1);
        let arguments = line.strip_prefix("tribunal ").or_else(after_cargo);

        let name = arguments.and_then(|arguments| arguments.split(' ').next());
        if name.is_some_and(|name| VARYING_COMMANDS.contains(&name)) {
            return Numbers::Any;
        }
    }
    Numbers::Same
}
