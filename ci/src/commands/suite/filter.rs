//! Selects entries of a suite by tag and by name.

use tribunal_adapter::did_you_mean::closest_containing;

use super::file::SuiteEntry;

/// Keeps the entries that have any of `tags` and whose names contain any of `texts`. An empty list
/// matches every entry. A tag or text that matches no entry is an error.
pub fn select(
    mut entries: Vec<SuiteEntry>,
    tags: &[String],
    texts: &[String],
) -> anyhow::Result<Vec<SuiteEntry>> {
    let has_tag = |entry: &SuiteEntry, tag: &String| entry.tags.contains(tag);
    let missing = |tag: &&String| !entries.iter().any(|entry| has_tag(entry, tag));
    if let Some(tag) = tags.iter().find(missing) {
        refuse!("no entry has the tag `{tag}`");
    }
    if !tags.is_empty() {
        entries.retain(|entry| tags.iter().any(|tag| has_tag(entry, tag)));
    }
    let missing = |text: &&String| !entries.iter().any(|entry| entry.name.contains(*text));
    if let Some(text) = texts.iter().find(missing) {
        let names: Vec<&str> = entries.iter().map(|entry| &*entry.name).collect();
        let of = match tags.is_empty() {
            true => String::new(),
            false => format!(" with the tag `{}`", tags.join("` or `")),
        };
        let hint = match closest_containing(text, &names) {
            Some(near) => format!("the nearest is `{near}`"),
            None => "--list shows all entries".to_owned(),
        };
        refuse!("no entry{of} has `{text}` in its name; {hint}");
    }
    if !texts.is_empty() {
        entries.retain(|entry| texts.iter().any(|text| entry.name.contains(text)));
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_chosen_by_any_of_the_tags_and_any_of_the_texts() {
        let entry = |(name, tag): (&str, &str)| {
            let text =
                format!("name = \"{name}\"\ncommand = [\"check\", \"raft\"]\ntags = [\"{tag}\"]");
            tribunal_adapter::toml_fields::read::<SuiteEntry>(&text).unwrap()
        };
        let all = [
            ("stale read: kill", "x"),
            ("stale read: none", "y"),
            ("lost write", "z"),
        ];
        let names = |tags: &[&str], texts: &[&str]| {
            let [tags, texts] =
                [tags, texts].map(|all| all.iter().map(|it| (*it).to_owned()).collect::<Vec<_>>());
            let chosen = select(all.map(entry).into(), &tags, &texts);
            let names = chosen.map(|all| all.into_iter().map(|it| it.name).collect::<Vec<_>>());
            names.map_or_else(|error| error.to_string(), |names| names.join(", "))
        };
        for (tags, texts, expected) in [
            (&["x", "z"][..], &[][..], "stale read: kill, lost write"),
            (&[], &["lost", "kill"], "stale read: kill, lost write"),
            (&["x"], &["stale"], "stale read: kill"),
            (&["w"], &[], "no entry has the tag `w`"),
            (
                &["x"],
                &["lost"],
                "no entry with the tag `x` has `lost` in its name; --list shows all entries",
            ),
            (
                &[],
                &["lsot write"],
                "no entry has `lsot write` in its name; the nearest is `lost write`",
            ),
        ] {
            assert_eq!(names(tags, texts), expected);
        }
    }
}
