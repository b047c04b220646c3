//! Makes untrusted text safe for terminals and shells. File names, values, names of clients and
//! logs can contain anything.
//!
//! Such text is printed, never executed. Commands that users are meant to paste are quoted here.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::fmt::Write as _;
use std::path::Path;

use crate::Value;

/// Returns true if a terminal interprets a character instead of showing it: to move the cursor,
/// change colours, erase text, or reverse the direction of a line.
pub fn is_control(letter: char) -> bool {
    // Unicode's controls for the direction of text, which `char::is_control` does not cover.
    let turns = matches!(
        letter,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    turns || letter.is_control()
}

/// Escapes a text for a terminal, except newlines and tabs. Escaped JSON keeps its meaning.
pub fn plain(text: &str) -> Cow<'_, str> {
    let is_hidden = |letter: char| is_control(letter) && !matches!(letter, '\n' | '\t');
    if !text.contains(is_hidden) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::new();
    for letter in text.chars() {
        match is_hidden(letter) {
            true => drop(write!(shown, "\\u{:04x}", u32::from(letter))),
            false => shown.push(letter),
        }
    }
    Cow::Owned(shown)
}

/// Like [`plain`], but also escapes newlines, for a name within a line.
pub fn in_line(name: &str) -> String {
    plain(name).replace('\n', "\\n")
}

/// Formats an error followed by its causes, in one line.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(cause) => format!("{error}: {}", error_chain(cause)),
        None => error.to_string(),
    }
}

/// Shortens a value to a few characters: a text to its beginning and end, and any other value to
/// its end, which is more useful for a long list.
pub fn brief(value: &Value) -> String {
    const CHARACTERS_MAX: usize = 24;
    let text = match value {
        Value::Null => return "nothing".to_owned(),
        other => other.to_string(),
    };
    let count = text.chars().count();
    if count <= CHARACTERS_MAX {
        return text;
    }
    let left = CHARACTERS_MAX - 2;
    let begin = value.as_text().map_or(0, |_| left / 2);
    let letters = |from: usize, many: usize| text.chars().skip(from).take(many).collect::<String>();
    let end = left - begin;
    format!("{}..{}", letters(0, begin), letters(count - end, end))
}

/// Quotes a word for a shell.
pub fn shell_word(word: impl AsRef<OsStr>) -> String {
    let word = word.as_ref();
    let is_usual = |byte: u8| byte.is_ascii_alphanumeric() || b"/._-+=:,@%".contains(&byte);
    match word.to_str() {
        // Some shells replace `=name` by the path of a program.
        Some(text) if !text.is_empty() && !text.starts_with('=') && text.bytes().all(is_usual) => {
            text.to_owned()
        }
        Some(text) if !text.contains(is_control) => format!("'{}'", text.replace('\'', r"'\''")),
        _ => quote_bytes(word.as_encoded_bytes()),
    }
}

/// Quotes bytes by their numbers: `$'\033[2J'`.
fn quote_bytes(word: &[u8]) -> String {
    let mut text = "$'".to_owned();
    for &byte in word {
        match byte {
            b'\'' | b'\\' => text.extend(['\\', char::from(byte)]),
            b' '..=b'~' => text.push(char::from(byte)),
            other => drop(write!(text, "\\{other:03o}")),
        }
    }
    text + "'"
}

/// Splits a line of [`shell_word`]s as a shell would. Does not support words that needed escapes
/// for a terminal.
pub fn shell_words(line: &str) -> Vec<String> {
    let (mut words, mut is_quoted) = (vec![String::new()], false);
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        let word = words.last_mut().expect("there is always one");
        match letter {
            '\'' => is_quoted = !is_quoted,
            '\\' if !is_quoted => word.extend(letters.next()),
            ' ' if !is_quoted => words.push(String::new()),
            letter => word.push(letter),
        }
    }
    words
}

/// Quotes a path for a shell, and prevents one with a leading dash from looking like a flag.
pub fn shell_path(path: &Path) -> String {
    match begins_with_dash(path.as_os_str()) {
        true => shell_word(Path::new(".").join(path)),
        false => shell_word(path),
    }
}

/// Quotes a flag and its value for a shell.
pub fn shell_flag(flag: &str, value: impl AsRef<OsStr>) -> String {
    let value = value.as_ref();
    // Use `--flag=value`, so that a value with a leading dash is not taken for a flag.
    let between = if begins_with_dash(value) { '=' } else { ' ' };
    format!("{flag}{between}{}", shell_word(value))
}

fn begins_with_dash(word: &OsStr) -> bool {
    word.as_encoded_bytes().first() == Some(&b'-')
}

#[doc(hidden)] // former names
pub use self::is_control as is_obeyed;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_shows_what_it_would_obey() {
        for (text, wanted) in [
            ("two\tlines\nZähler ✓", "two\tlines\nZähler ✓"),
            ("a\u{1b}[2Jb\r", r"a\u001b[2Jb\u000d"),
            ("\u{9b}2J\u{7f}", r"\u009b2J\u007f"),
            ("\u{202e}abc\u{2069}", r"\u202eabc\u2069"),
        ] {
            assert_eq!(plain(text), wanted);
        }
        let json = serde_json::to_string("\u{202e}\u{9b}\u{7f}").unwrap();
        let again: String = serde_json::from_str(&plain(&json)).unwrap();
        assert_eq!(again, "\u{202e}\u{9b}\u{7f}");
    }

    #[test]
    fn a_long_text_is_shown_by_its_beginning_and_its_end() {
        let long = Value::Text(format!("begin{}end", "é".repeat(100)));
        assert_eq!(brief(&long), r#""beginééééé..éééééééend""#);
        let list = Value::List((0..100).map(Value::Int).collect());
        assert_eq!(brief(&list), "..,93,94,95,96,97,98,99]");
        assert_eq!(brief(&Value::Null), "nothing");
    }

    #[cfg(unix)]
    #[test]
    fn a_shell_takes_every_word_back() {
        use std::os::unix::ffi::OsStrExt;
        let words: [&[u8]; 14] = [
            b"runs/raft-0001-seed5",
            b"",
            b"my runs/it's",
            b"$(touch OWNED) `touch OWNED` ; & | < > * ? ! # ~",
            "Zähler".as_bytes(),
            b"~",
            b"=ls",
            b"-dash",
            b"a\\'b\\n\"",
            b"two\nlines\n",
            b"\x1b[2J\x07\x7f'\\",
            "\u{202e}abc".as_bytes(),
            b"no \xff text",
            b"--flag=value with spaces",
        ];
        for word in words {
            let word = OsStr::from_bytes(word);
            let line = format!(
                "printf '%s|' {} {} {}",
                shell_word(word),
                shell_path(Path::new(word)),
                shell_flag("--flag", word)
            );
            let done = std::process::Command::new("bash")
                .args(["-c", &line])
                .output()
                .expect("there is a shell");
            let (bytes, dash) = (word.as_bytes(), word.as_bytes().starts_with(b"-"));
            let path: &[u8] = if dash { b"./" } else { b"" };
            let flag: &[u8] = if dash { b"--flag=" } else { b"--flag|" };
            let wanted = [bytes, b"|", path, bytes, b"|", flag, bytes, b"|"].concat();
            assert_eq!(done.stdout, wanted, "{line}");
            assert!(!line.contains(is_control), "{line}");
        }
    }
}
