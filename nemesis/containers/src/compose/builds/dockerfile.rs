//! Replaces the images that a Dockerfile names, in `FROM image` and in flags such as
//! `COPY --from=image`.
//!
//! Source: docs.docker.com/reference/dockerfile.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

/// The names that the lines of a Dockerfile have defined so far.
#[derive(Default)]
struct Definitions {
    /// The value of each `ARG`.
    variables: BTreeMap<String, String>,
    /// The names of the stages, in lower case. They hide images of the same name.
    stages: BTreeSet<String>,
}

/// Returns a Dockerfile in which each image has the name that `replacement` returns for it, if any.
/// `arguments` is the table `args` of the build.
pub(super) fn replace_images(
    dockerfile: &str,
    arguments: &Json,
    replacement: &mut dyn FnMut(&str) -> Option<String>,
) -> String {
    let mut definitions = Definitions::default();
    let mut replaced = String::new();
    for line in dockerfile.split_inclusive('\n') {
        let words = Vec::from_iter(line.split_whitespace());

        let mut copied = 0;
        for written in images_in(&words) {
            let image = definitions.expand(written);
            if !definitions.stages.contains(&image.to_lowercase())
                && let Some(other) = replacement(&image)
            {
                let place = line
                    .substr_range(written)
                    .expect("it is a word of the line");
                replaced += &line[copied..place.start];
                replaced += &other;
                copied = place.end;
            }
        }
        replaced += &line[copied..];

        definitions.add_line(&words, arguments);
    }
    replaced
}

/// Returns the images or stages that the words of a line name.
fn images_in<'a>(words: &[&'a str]) -> Vec<&'a str> {
    let is_flag = |word: &&str| word.starts_with("--");
    match words {
        [first, rest @ ..] if first.eq_ignore_ascii_case("FROM") => {
            Vec::from_iter(rest.iter().copied().find(|word| !is_flag(word)))
        }
        [first, rest @ ..]
            if ["COPY", "RUN"]
                .iter()
                .any(|it| first.eq_ignore_ascii_case(it)) =>
        {
            rest.iter()
                .copied()
                .take_while(is_flag)
                .filter_map(image_in_flag)
                .collect()
        }
        _ => Vec::new(),
    }
}

/// Parses `--from=image`, or `--mount=type=bind,from=image`.
fn image_in_flag(flag: &str) -> Option<&str> {
    let options = flag.strip_prefix("--mount=").or(flag.strip_prefix("--"))?;
    options.split(',').find_map(|it| it.strip_prefix("from="))
}

impl Definitions {
    fn add_line(&mut self, words: &[&str], arguments: &Json) {
        match words {
            [first, .., last_but_one, stage]
                if first.eq_ignore_ascii_case("FROM")
                    && last_but_one.eq_ignore_ascii_case("AS") =>
            {
                self.stages.insert(stage.to_lowercase());
            }
            [first, variables @ ..] if first.eq_ignore_ascii_case("ARG") => {
                for variable in variables {
                    let (name, default) = variable.split_once('=').unwrap_or((variable, ""));
                    let given = arguments[name].as_str().map(str::to_owned);
                    let value = given.unwrap_or_else(|| self.expand(default));
                    // `FROM` sees only the variables before the first stage, so the first value stays.
                    self.variables.entry(name.to_owned()).or_insert(value);
                }
            }
            _ => {}
        }
    }

    /// Removes the quotes around a word, and fills in `$NAME`, `${NAME}` and `${NAME:-default}`.
    fn expand(&self, word: &str) -> String {
        let mut parts = word.trim_matches(['"', '\'']).split('$');
        let mut expanded = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (variable, rest) = split_variable(part);
            let (name, default) = variable.split_once(":-").unwrap_or((variable, ""));
            let value = self.variables.get(name).filter(|it| !it.is_empty());
            expanded += value.map_or(default, String::as_str);
            expanded += rest;
        }
        expanded
    }
}

/// Splits the text after a dollar sign into its variable, without braces, and the rest.
fn split_variable(text: &str) -> (&str, &str) {
    if let Some(braced) = text.strip_prefix('{') {
        return braced.split_once('}').unwrap_or((braced, ""));
    }
    let end = text.find(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    text.split_at(end.unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_images_are_replaced() {
        let arguments = serde_json::json!({ "GIVEN": "base" });
        for (before, after) in [
            (
                "from --platform=x base AS base\n",
                "from --platform=x new AS base\n",
            ),
            ("FROM x AS base\nFROM base\n", "FROM x AS base\nFROM base\n"),
            ("COPY --from=base base /base", "COPY --from=new base /base"),
            (
                "RUN --mount=from=base,dst=/b cp --from=base",
                "RUN --mount=from=new,dst=/b cp --from=base",
            ),
            ("ARG GIVEN=x\nFROM $GIVEN", "ARG GIVEN=x\nFROM new"),
            ("ARG A=\"ba\"\nFROM ${A}${B:-se}", "ARG A=\"ba\"\nFROM new"),
            ("# FROM base\nFROM base:2", "# FROM base\nFROM base:2"),
        ] {
            let mut replacement = |image: &str| (image == "base").then(|| "new".to_owned());
            assert_eq!(replace_images(before, &arguments, &mut replacement), after);
        }
    }
}
