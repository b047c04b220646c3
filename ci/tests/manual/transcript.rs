//! Parses a page of the guide into the actions of its reader.
//!
//! - A block after "This is `NAME`:" is a file to write.
//! - A block of `sh` has commands. The comment of each says how it ends: see [`Ending`].
//! - A block of `text` is the output of the commands in the block before it.

pub enum Action<'a> {
    Write { name: &'a str, text: &'a str },
    Type(Session<'a>),
}

/// The commands of one block, and their joint output according to the page.
pub struct Session<'a> {
    pub commands: Vec<TypedCommand>,
    pub output: Option<&'a str>,
}

pub struct TypedCommand {
    pub line: String,
    pub ending: Ending,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The command exits with this code: 1 if the comment begins with `invalid` or `fails`, 2 with
    /// `unknown`, and otherwise 0.
    Code(i32),
    /// The comment names `Ctrl-C`: the command serves a page until the reader ends it.
    Interrupted,
}

pub fn actions(page: &str) -> Vec<Action<'_>> {
    let parts: Vec<&str> = page.split("```").collect();
    let mut actions = Vec::new();
    let mut previous_kind = "";
    for pair in parts.as_chunks::<2>().0 {
        let (kind, code) = pair[1].split_once('\n').expect("a block has lines");
        if let Some(name) = file_name(pair[0]) {
            actions.push(Action::Write { name, text: code });
        } else if kind == "sh" {
            let commands = commands(code);
            actions.push(Action::Type(Session {
                commands,
                output: None,
            }));
        } else if kind == "text" {
            match actions.last_mut() {
                Some(Action::Type(session)) if previous_kind == "sh" => session.output = Some(code),
                _ => panic!("no command prints this:\n{code}"),
            }
        } else {
            assert!(
                ["toml", "python", "rust"].contains(&kind),
                "no test reads `{kind}`"
            );
        }
        previous_kind = kind;
    }
    actions
}

/// Returns the name in "This is `NAME`:", if the text before a block ends in that way.
fn file_name(before: &str) -> Option<&str> {
    let (sentence, name) = before.trim_end().strip_suffix("`:")?.rsplit_once('`')?;
    let last_words = sentence.split_whitespace().rev().take(2);
    last_words.eq(["is", "This"]).then_some(name)
}

fn commands(block: &str) -> Vec<TypedCommand> {
    // A shell joins these lines too.
    let block = block.replace("\\\n", "");
    block.lines().map(command).collect()
}

fn command(line: &str) -> TypedCommand {
    let (line, comment) = line.split_once(" # ").unwrap_or((line, ""));
    let ending = match comment.split([' ', ':']).next() {
        _ if comment.contains("Ctrl-C") => Ending::Interrupted,
        Some("invalid" | "fails") => Ending::Code(1),
        Some("unknown") => Ending::Code(2),
        _ => Ending::Code(0),
    };
    TypedCommand {
        line: line.trim().to_owned(),
        ending,
    }
}
