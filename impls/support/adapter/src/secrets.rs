//! Keeps the settings that are secrets out of all that Tribunal prints or saves.
//!
//! A setting is a secret because of the place that it feeds, and never because of its name. The
//! code that knows such a place calls [`declare`]. From then on:
//!
//! - the options of a run have only the setting's name, and [`value_of`] asks for the value again;
//! - the terminal and every output file get their text through [`mask`], which writes `{set:NAME}`;
//! - [`files`] removes the value from the files that nodes and drivers have written.
//!
//! | module | holds |
//! |---|---|
//! | `places` | the places in a manifest that take a secret |
//! | [`files`] | secrets in the folder of a run |
//! | [`private_folder`] | the place for files that have a secret |

pub mod files;
pub(crate) mod places;
pub mod private_folder;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use parking_lot::RwLock;
use regex_lite::Regex;

/// The variables from which the built-in clients take their password, in any `environment`.
pub const PASSWORD_VARIABLES: [&str; 2] = ["PGPASSWORD", "REDISCLI_AUTH"];

/// The length from which any value is unlike the words and numbers in a report. Passwords such as
/// `postgres` and `tribunal` are shorter, and masking them would ruin paths and commands.
const UNLIKE_WORDS_MIN: usize = 9;

/// That length for a value that is neither a word in small letters nor a number, such as `s3cret`.
/// Shorter ones, such as `n1` or `250ms`, occur in reports too.
const MIXED_UNLIKE_WORDS_MIN: usize = 6;

/// The secrets of this process. They are global, because every message and file must be masked.
static SECRETS: RwLock<Vec<Secret>> = RwLock::new(Vec::new());

/// The texts from [`declare_public`], and the working folder.
static PUBLIC_TEXTS: LazyLock<RwLock<BTreeSet<String>>> = LazyLock::new(|| {
    let folder = std::env::current_dir().unwrap_or_default();
    RwLock::new([folder.to_string_lossy().into_owned()].into())
});

/// A setting with its value. It has no `Debug`, `Display` or `Serialize`, on purpose.
struct Secret {
    name: String,
    value: String,
    /// The forms in which the value is recognised in any text. Empty if it looks like ordinary text.
    spellings: Vec<String>,
}

/// Notes a text that reports and campaign files must be able to quote, such as a manifest or its
/// path. A secret within it is still left out of the options, but is not masked in other text.
pub fn declare_public(text: &str) {
    PUBLIC_TEXTS.write().insert(text.to_owned());
    for secret in SECRETS.write().iter_mut() {
        secret.spellings.retain(|it| !text.contains(it));
    }
}

/// Makes a setting with this value a secret.
pub fn declare(name: &str, value: &str) {
    if value.is_empty() || is_secret(name, value) {
        return;
    }

    let mut spellings = Vec::new();
    for text in [Some(value), url_password(value)].into_iter().flatten() {
        let is_public = PUBLIC_TEXTS.read().iter().any(|it| it.contains(text));
        if is_unlike_words(text) && !is_public {
            spellings.extend([text.to_owned(), escape_for_json(text)]);
        }
    }
    spellings.dedup();

    let (name, value) = (name.to_owned(), value.to_owned());
    let mut secrets = SECRETS.write();
    secrets.push(Secret {
        name,
        value,
        spellings,
    });
    // One value may contain another, so mask the longer one first.
    secrets.sort_by_key(|it| std::cmp::Reverse(it.value.len()));
}

/// Returns whether this setting has been declared as a secret, with this value.
pub fn is_secret(name: &str, value: &str) -> bool {
    let secrets = SECRETS.read();
    secrets
        .iter()
        .any(|it| it.name == name && it.value == value)
}

/// Returns the value of a secret that is given only by its name: from its [`variable`], or else
/// from an earlier [`declare`]. The error asks for it.
pub fn value_of(name: &str) -> Result<String, String> {
    let variable = variable(name);
    let given = std::env::var(&variable).ok().filter(|it| !it.is_empty());
    let known = || {
        let secrets = SECRETS.read();
        let secret = secrets.iter().find(|it| it.name == name)?;
        Some(secret.value.clone())
    };

    given.or_else(known).ok_or_else(|| {
        format!(
            "the setting `{name}` has no value. If it is a secret, which Tribunal does not save, \
             export {variable}=VALUE. Otherwise, --set takes NAME=VALUE"
        )
    })
}

/// Returns the environment variable for a secret: `TRIBUNAL_SECRET_DB_KEY` for `db.key`.
pub fn variable(name: &str) -> String {
    let name = name.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    format!("TRIBUNAL_SECRET_{}", name.to_ascii_uppercase())
}

/// Returns the variables with which another process of this program finds all secrets.
pub fn variables() -> Vec<(String, String)> {
    let secrets = SECRETS.read();
    Vec::from_iter(
        secrets
            .iter()
            .map(|it| (variable(&it.name), it.value.clone())),
    )
}

/// Returns the text that stands for a secret. In a command of a campaign file, it is also the
/// placeholder that brings the value back.
pub fn placeholder(name: &str) -> String {
    format!("{{set:{name}}}")
}

/// Replaces each secret in a text with its [`placeholder`].
pub fn mask(text: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    for secret in SECRETS.read().iter() {
        for spelling in &secret.spellings {
            if text.contains(spelling) {
                text = text.replace(spelling, &placeholder(&secret.name)).into();
            }
        }
    }
    text
}

/// Like [`mask`], for a text into which Tribunal itself has put the values. This also replaces a
/// value that looks like ordinary text.
fn mask_all(text: &str) -> String {
    let secrets = SECRETS.read();
    let replace = |text: String, it: &Secret| text.replace(&it.value, &placeholder(&it.name));
    secrets.iter().fold(text.to_owned(), replace)
}

/// Like [`mask`], for one word of a Tribunal command. The word `NAME=VALUE` becomes `NAME`, even if
/// the value looks like ordinary text.
pub fn mask_word(word: &str) -> Cow<'_, str> {
    let setting = word.strip_prefix("--set=").unwrap_or(word);
    match setting.split_once('=') {
        Some((name, value)) if is_secret(name, value) => {
            Cow::Borrowed(&word[..word.len() - value.len() - "=".len()])
        }
        _ => mask(word),
    }
}

/// Quotes a text as one word for `sh`, in which each secret is taken from its [`variable`]. If that
/// is missing, the shell stops and names it.
pub fn shell_word(text: &str) -> String {
    let secrets = SECRETS.read();
    quote_around(text, &secrets)
}

fn quote_around(text: &str, secrets: &[Secret]) -> String {
    let Some((secret, others)) = secrets.split_first() else {
        // Unlike `$'…'`, single quotes work in every shell, also around line breaks.
        return format!("'{}'", text.replace('\'', r"'\''"));
    };
    let parts = text.split(&secret.value);
    let parts = Vec::from_iter(parts.map(|part| quote_around(part, others)));
    parts.join(&format!(
        "\"${{{}:?export this secret}}\"",
        variable(&secret.name)
    ))
}

/// Returns the password of the first URL in a text that has one (RFC 3986, §3.2.1).
pub fn url_password(text: &str) -> Option<&str> {
    static USER_INFO: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"://[^/\s:@]*:([^/\s]+)@").expect("the pattern is valid"));
    Some(USER_INFO.captures(text)?.get(1)?.as_str())
}

/// Returns whether a text has a URL in which `value` is the password.
pub fn is_password_in_url(value: &str, text: &str) -> bool {
    let after_scheme = text.split_once("://").map_or("", |(_, rest)| rest);
    after_scheme.contains(&format!(":{value}@"))
}

fn is_unlike_words(value: &str) -> bool {
    let is_word = value.bytes().all(|it| it.is_ascii_lowercase());
    let is_number = value.bytes().all(|it| it.is_ascii_digit());
    if is_word || is_number {
        return value.len() >= UNLIKE_WORDS_MIN;
    }
    value.len() >= MIXED_UNLIKE_WORDS_MIN
}

fn escape_for_json(text: &str) -> String {
    let quoted = serde_json::Value::from(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_masked_in_text_and_in_json() {
        declare("quoted", "a\"b\\c-1");
        declare("url", "redis://me:p4ss-in-url@db");
        let json = serde_json::json!({ "error": "refused a\"b\\c-1" }).to_string();
        assert_eq!(mask(&json), r#"{"error":"refused {set:quoted}"}"#);
        assert_eq!(
            mask("redis://me:p4ss-in-url@db refuses p4ss-in-url"),
            "{set:url} refuses {set:url}"
        );
    }

    #[test]
    fn a_value_like_ordinary_text_is_hidden_only_as_a_setting() {
        for (name, value) in [("word", "hunterx"), ("own", "my-kv-1")] {
            declare(name, value);
            declare_public("/home/my-kv-1/system.toml");
            assert_eq!(mask_all(value), placeholder(name));
            assert_eq!(mask(value), value);
            assert_eq!(mask_word(&format!("{name}={value}")), name);
            assert_eq!(
                mask_word(&format!("other={value}")),
                format!("other={value}")
            );
        }
    }
}
