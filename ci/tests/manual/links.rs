//! Tests that every link in the manual leads somewhere, on GitHub and in the book that
//! `mdbook build` makes of `docs/`. Every page that a message, a template or a comment names must
//! exist too.

use std::fs;
use std::path::{Path, PathBuf};

use regex_lite::Regex;

use super::{guide_pages, pages, root};

/// Returns a text without its code blocks, in which nothing is a link or a heading.
fn without_code(text: &str) -> String {
    let outside = text.split("```").step_by(2);
    outside.collect::<Vec<_>>().join("\n")
}

/// Returns the targets of the links in a text.
fn links(text: &str) -> Vec<String> {
    let text = without_code(text);
    // Code in a line has an even number of backticks before it, as in `[a](b)`.
    let targets = text.match_indices("](").filter_map(|(place, _)| {
        let line = text[..place].rfind('\n').map_or(0, |end| end + 1);
        let is_code = text[line..place].matches('`').count() % 2 == 1;
        let target = text[place + 2..].split(')').next()?;
        (!is_code).then(|| target.to_owned())
    });
    targets.collect()
}

/// Returns the anchors that headings get, on GitHub and in the book.
fn anchors(text: &str) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    let text = without_code(text);
    for line in text.lines().filter(|line| line.starts_with('#')) {
        let heading = line.trim_start_matches('#').trim().to_lowercase();
        let kept = heading
            .chars()
            .filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        let name: String = kept.map(|c| if c == ' ' { '-' } else { c }).collect();
        assert!(!names.contains(&name), "two headings are called {name}");
        names.push(name);
    }
    names
}

#[test]
fn every_link_leads_somewhere() {
    let root = root();
    let docs = root.join("docs");
    let mut count = 0;
    for (page, text) in pages() {
        for link in links(&text) {
            if link.contains("://") {
                continue;
            }
            let (file, anchor) = link.split_once('#').unwrap_or((&link, ""));
            let from = page.parent().expect("a folder");
            let path = if file.is_empty() {
                page.clone()
            } else {
                from.join(file)
            };
            let says = format!("{}: {link}", page.display());
            let path = path
                .canonicalize()
                .unwrap_or_else(|_| panic!("{says} leads nowhere"));
            // The book has the pages of `docs/`, and nothing from elsewhere.
            assert!(
                !page.starts_with(&docs) || path.starts_with(&docs),
                "{says} leaves the book"
            );
            if !anchor.is_empty() {
                let text = fs::read_to_string(&path).expect("a page");
                let there = anchors(&text);
                assert!(
                    there.iter().any(|name| name == anchor),
                    "{says}: there are {there:?}"
                );
            }
            count += 1;
        }
    }
    assert!(count > 100, "{count}");
}

#[test]
fn the_book_has_every_page_and_the_readme_has_the_guide() {
    let root = root();
    let summary = root.join("docs/SUMMARY.md");
    let mut book = pages();
    book.retain(|(page, _)| page.starts_with(root.join("docs")) && *page != summary);

    for (list, pages) in [(summary, book), (root.join("README.md"), guide_pages())] {
        let links = links(&fs::read_to_string(&list).expect("a page"));
        for (page, _) in pages {
            let is_listed = links.iter().any(|link| list.with_file_name(link) == page);
            assert!(is_listed, "{} has no {}", list.display(), page.display());
        }
    }
}

#[test]
fn every_page_that_a_file_names_exists() {
    // Match only paths with no other name before them, such as that of another project's site.
    let mention = Regex::new(r"(?:^|[^\w/]|\.\./|root/)(docs/[\w/-]+\.md)(?:#([\w-]+))?").unwrap();
    let root = root();

    let mut count = 0;
    for file in source_files(&root) {
        let text = fs::read_to_string(&file).unwrap_or_default();
        // The regular expression is slow in an unoptimised build.
        let lines = text.lines().filter(|line| line.contains(".md"));
        for found in lines.flat_map(|line| mention.captures_iter(line)) {
            let says = format!("{} names {}", file.display(), &found[0]);
            let page = fs::read_to_string(root.join(&found[1])).expect(&says);
            if let Some(anchor) = found.get(2) {
                assert!(
                    anchors(&page).contains(&anchor.as_str().to_owned()),
                    "{says}"
                );
            }
            count += 1;
        }
    }
    assert!(count > 50, "{count}");
}

/// Returns all files below a folder, except for the results of builds and runs.
fn source_files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).expect("a folder") {
        let entry = entry.expect("a file");
        let name = entry.file_name();
        if [".git", "target", "tribunal-runs"]
            .iter()
            .any(|skipped| name == *skipped)
        {
            continue;
        }

        if entry.file_type().expect("a type").is_dir() {
            files.extend(source_files(&entry.path()));
        } else {
            files.push(entry.path());
        }
    }
    files
}
