//! Finds the outcome of an HTTP code, an SQLSTATE, or a longer error message. `fail` means that the
//! operation certainly never happened. Anything that leaves a doubt is `info`.
//!
//! Words are looked up by their *plain* form: in lower case, with only letters and digits. The
//! lines of `words.txt` have the form `LIST GROUP: WORDS`, as in `outcome info: timeout cancelled`.
//! The list `outcome` has whole words, and `part` has phrases within a message. Both are grouped by
//! their outcome.

use crate::Kind;
use crate::synonyms::{self, normalize};

/// Looks a normalised word up in the table of outcomes.
pub(super) fn outcome_word(plain: &str) -> Option<Kind> {
    synonyms::meaning("outcome", plain).map(kind_of)
}

/// Returns the outcome that a group in `words.txt` is named after.
fn kind_of(group: &str) -> Kind {
    Kind::named(group).unwrap_or(Kind::Info)
}

pub(super) fn http_outcome(number: i64) -> Option<Kind> {
    Some(match number {
        // 202 means accepted, and perhaps done later. 303 points to another page for the outcome.
        202 | 303 => Kind::Info,
        200..300 => Kind::Ok,
        // After a timeout or a closed connection, the request may still have taken effect.
        408 | 499 => Kind::Info,
        300..500 | 501 | 505 => Kind::Fail,
        100..200 | 500..600 => Kind::Info,
        _ => return None,
    })
}

/// Returns true for the HTTP codes that are in common use. This decides whether an unlabelled
/// number may be a code at all, so it is narrower than `http_outcome`, which interprets a known
/// status.
pub(in crate::formats::outcome) fn is_http(number: i64) -> bool {
    matches!(number, 200..=208 | 226 | 300..=308 | 400..=418 | 421..=431 | 451 | 499 | 500..=511)
}

/// Returns the outcome of an SQLSTATE, by its class of two characters, with a few exceptions.
pub(super) fn sql_state(text: &str) -> Option<Kind> {
    let is_code_byte = |byte: u8| byte.is_ascii_digit() || byte.is_ascii_uppercase();
    let has_digit = text.bytes().any(|byte| byte.is_ascii_digit());
    if text.len() != 5 || !text.bytes().all(is_code_byte) || !has_digit {
        return None;
    }
    Some(match (text, &text[..2]) {
        // The statement's completion is unknown, or the server was shut down or has crashed.
        ("40003" | "57P01" | "57P02", _) => Kind::Info,
        // The connection was never established.
        ("08001" | "08004", _) => Kind::Fail,
        // Success, and success with a warning.
        (_, "00" | "01") => Kind::Ok,
        // Errors of the connection, the system, the server's internals and the driver.
        (_, "08" | "58" | "XX" | "HY") => Kind::Info,
        // The server refused the statement: for example, for bad data (22), a constraint (23), a
        // rollback (40), its syntax (42), or a lack of resources (53).
        (
            _,
            "21" | "22" | "23" | "25" | "27" | "28" | "40" | "42" | "44" | "53" | "54" | "55"
            | "57",
        ) => Kind::Fail,
        _ => return None,
    })
}

/// Returns the outcome of a longer message. `plain` is the plain form of `text`. The first of these
/// that the message has decides:
///
/// 1. an SQLSTATE;
/// 2. an HTTP code;
/// 3. a gRPC code;
/// 4. a telling phrase, such as `deadline`;
/// 5. the name of an error, at its beginning.
pub(super) fn message_outcome(text: &str, plain: &str) -> Option<Kind> {
    if let Some((_, state)) = text.split_once("SQLSTATE") {
        let state = state.chars().filter(char::is_ascii_alphanumeric).take(5);
        return sql_state(&state.collect::<String>());
    }

    // `HTTP/1.1 409 Conflict`, `409 Conflict`, `status code 409`.
    let may_be_http = text.starts_with(|first: char| first.is_ascii_digit())
        || plain.starts_with("http")
        || plain.starts_with("status");
    let ends_word =
        |letter: char| !letter.is_ascii_alphanumeric() && letter != '.' && letter != '/';
    let mut numbers = text.split(ends_word).filter(|word| word.len() == 3);
    if may_be_http && let Some(kind) = numbers.find_map(|word| http_outcome(word.parse().ok()?)) {
        return Some(kind);
    }

    // `rpc error: code = Aborted desc = …`
    if let Some((_, code)) = text.split_once("code = ")
        && let Some(kind) = outcome_word(&normalize(code.split(' ').next()?))
    {
        return Some(kind);
    }

    if let Some((group, phrase)) = synonyms::words_in("part").find(|(_, it)| plain.contains(it)) {
        // `fail` must be certain. So a phrase for it does not count if the rest of the message has
        // a word from the list `doubt`, as in `no conflict` or `aborted after send`.
        let mut words = text.split(|letter: char| !letter.is_alphanumeric());
        let is_doubted = words.any(|word| {
            let word = self::normalize(word);
            synonyms::means("doubt", "word", &word) && !phrase.contains(&word)
        });
        return (group != "fail" || !is_doubted).then(|| kind_of(group));
    }

    // A name such as `StatusCode.ABORTED` or `java.io.EOFException: …`. A sentence with spaces
    // before the colon may say anything.
    let name = text.split([':', '(']).next()?.trim();
    let name = self::normalize(name.rsplit('.').next().filter(|name| !name.contains(' '))?);
    let without = |suffix| name.strip_suffix(suffix);
    let name = without("exception").or(without("error")).unwrap_or(&name);
    // The list `bare` has words such as `failed`, which say too little if they only begin a longer
    // message.
    outcome_word(name).filter(|kind| *kind != Kind::Ok && !synonyms::means("bare", "word", name))
}
