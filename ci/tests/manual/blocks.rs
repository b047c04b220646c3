//! The blocks of code on a page of the manual: the files that it shows, and its commands.

use std::fs;
use std::path::Path;

/// A block of code, and the paragraph before it.
pub struct Block<'a> {
    before: &'a str,
    pub kind: &'a str,
    pub code: &'a str,
}

pub fn blocks(text: &str) -> Vec<Block<'_>> {
    let parts: Vec<&str> = text.split("```").collect();
    let pairs = parts.chunks_exact(2).map(|pair| {
        let (kind, code) = pair[1].split_once('\n').expect("a block has lines");
        let before = pair[0].trim_end().rsplit("\n\n").next().unwrap_or_default();
        Block { before, kind, code }
    });
    pairs.collect()
}

/// Writes each block that follows "This is `NAME`:" to that file, and returns the names.
pub fn write_shown_files<'a>(blocks: &[Block<'a>], folder: &Path) -> Vec<&'a str> {
    let mut names = Vec::new();
    for block in blocks {
        let Some(name) = file_name(block) else {
            continue;
        };
        let path = folder.join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("the folder is mine");
        fs::write(path, block.code).expect("the folder is mine");
        names.push(name);
    }
    names
}

fn file_name<'a>(block: &Block<'a>) -> Option<&'a str> {
    let (before, name) = block.before.strip_suffix("`:")?.rsplit_once('`')?;
    let says = before.split_whitespace().rev().take(2);
    says.eq(["is", "This"]).then_some(name)
}

/// A comment that says *refuted* or *invalid* promises exit code 1, any other 0.
pub fn expected_code(comment: &str) -> i32 {
    i32::from(comment.contains("refuted") || comment.contains("invalid"))
}
