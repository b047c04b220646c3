//! The words that people and their tools use, from `words.txt`.

use std::collections::HashMap;
use std::sync::LazyLock;

/// What each word of a list means, in the order of the file.
type WordList = Vec<(&'static str, Vec<&'static str>)>;

static LISTS: LazyLock<HashMap<&'static str, WordList>> = LazyLock::new(|| {
    let mut lists: HashMap<_, WordList> = HashMap::new();
    let mut last = "";
    for line in include_str!("words.txt").lines() {
        let words = match line.split_once(": ") {
            _ if line.is_empty() || line.starts_with('#') => continue,
            Some((head, words)) if !line.starts_with(' ') => {
                let (list, what) = head.split_once(' ').unwrap_or((head, ""));
                last = list;
                lists.entry(list).or_default().push((what, Vec::new()));
                words
            }
            _ => line,
        };
        let list = lists.get_mut(last).and_then(|list| list.last_mut());
        list.expect("a list begins")
            .1
            .extend(words.split_whitespace());
    }
    lists
});

/// What each word means; of several lists the first.
static WORDS: LazyLock<HashMap<(&'static str, &'static str), &'static str>> = LazyLock::new(|| {
    let mut words = HashMap::new();
    for list in LISTS.keys() {
        for (what, word) in words_in(list) {
            words.entry((*list, word)).or_insert(what);
        }
    }
    words
});

/// Every word of a list, with what it means.
pub(crate) fn words_in(list: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let lists = LISTS[list].iter();
    lists.flat_map(|(what, words)| words.iter().map(move |word| (*what, *word)))
}

/// What a plain word means in a list.
pub(crate) fn meaning(list: &'static str, word: &str) -> Option<&'static str> {
    // The map's keys live longer than `word`.
    let words: &HashMap<(&str, &str), &'static str> = &WORDS;
    words.get(&(list, word)).copied()
}

/// Whether a plain word means this in a list.
pub(crate) fn means(list: &str, what: &str, word: &str) -> bool {
    let mut lists = LISTS[list].iter();
    lists.any(|(known, words)| *known == what && words.contains(&word))
}

/// Like [`means`], for a word in any spelling.
pub(crate) fn matches(list: &str, what: &str, word: &str) -> bool {
    means(list, what, &normalize(word))
}

/// A word in small letters, without what parts words.
pub(crate) fn normalize(word: &str) -> String {
    let all = word.chars().filter(|letter| letter.is_alphanumeric());
    match word.chars().any(char::is_alphanumeric) {
        true => all.flat_map(char::to_lowercase).collect(),
        false => word.trim().to_owned(),
    }
}
