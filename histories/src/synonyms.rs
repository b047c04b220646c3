//! Looks up the words that people and their tools use, in `words.txt`. That file has several named
//! lists, such as `field` or `outcome`, each of which groups words by their meaning.

use std::sync::LazyLock;

use rustc_hash::FxHashMap;

#[derive(Default)]
struct WordLists {
    /// The meanings and words of each list, in the order of the file.
    lists: FxHashMap<&'static str, Vec<(&'static str, &'static str)>>,
    /// The meanings of each word in each list.
    meanings: FxHashMap<(&'static str, &'static str), Vec<&'static str>>,
}

static WORDS: LazyLock<WordLists> = LazyLock::new(|| {
    let (mut all, mut head) = (WordLists::default(), "");
    let lines = include_str!("words.txt").lines();
    for mut line in lines.filter(|line| !line.starts_with('#')) {
        // A line without a heading continues the previous one.
        (head, line) = line.split_once(": ").unwrap_or((head, line));
        let (list, what) = head.split_once(' ').unwrap_or((head, ""));
        for word in line.split_whitespace() {
            all.lists.entry(list).or_default().push((what, word));
            all.meanings.entry((list, word)).or_default().push(what);
        }
    }
    all
});

/// Returns every word of a list, as `(meaning, word)`.
pub(crate) fn words_in(list: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    WORDS.lists[list].iter().copied()
}

/// Returns the first meaning of a normalised word in a list.
pub(crate) fn meaning(list: &str, word: &str) -> Option<&'static str> {
    WORDS.meanings.get(&(list, word)).map(|all| all[0])
}

/// Returns true if a normalised word has the meaning `what` in a list.
pub(crate) fn means(list: &str, what: &str, word: &str) -> bool {
    let meanings = WORDS.meanings.get(&(list, word));
    meanings.is_some_and(|all| all.contains(&what))
}

/// Like [`means`], for a word in any spelling.
pub(crate) fn matches(list: &str, what: &str, word: &str) -> bool {
    means(list, what, &normalize(word))
}

/// Returns a word in lower case, with only its letters and digits. A word without any is only
/// trimmed.
pub(crate) fn normalize(word: &str) -> String {
    if word.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return word.to_ascii_lowercase();
    }

    let all = word.chars().filter(|letter| letter.is_alphanumeric());
    match word.chars().any(char::is_alphanumeric) {
        true => all.flat_map(char::to_lowercase).collect(),
        false => word.trim().to_owned(),
    }
}
