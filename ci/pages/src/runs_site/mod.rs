//! The runs in a folder as a web site.
//!
//! | file | holds |
//! |---|---|
//! | [`index`] | the runs in a folder, each as a row |
//! | [`live`] | the progress of an unfinished run |
//! | `page.*` | the page |
//!
//! The site is read-only. Data from a run is never markup. The pages in a run's folder are served
//! in a sandbox, so that their scripts cannot read other runs.

mod index;
mod live;

use std::fs::{self, File};
use std::path::{Component, Path, PathBuf};

use parking_lot::Mutex;

use self::index::RunIndex;
use super::html::{DOCTYPE, escape, fill_template, frame};
use super::server::{HttpRequest, POLICY, Response};

const BODY: &str = include_str!("page.html");
const STYLE: &str = concat!(
    include_str!("../run_page/run.css"),
    include_str!("page.css")
);
const SCRIPT: &str = include_str!("page.js");

pub struct RunsSite {
    root: PathBuf,
    shown: String,
    runs: Mutex<RunIndex>,
}

impl RunsSite {
    /// Creates the site. `root` is the real path of the folder, and `shown` is the path as the user
    /// wrote it.
    pub fn new(root: PathBuf, shown: String) -> RunsSite {
        RunsSite {
            root,
            shown,
            runs: Mutex::default(),
        }
    }

    pub fn respond(&self, request: &HttpRequest) -> Response {
        if !matches!(&*request.method, "GET" | "HEAD") {
            return Response::error(405, "this server only answers GET and HEAD");
        }
        match &*request.path {
            "/" => Response::text(self.index_page(), "text/html"),
            "/runs.json" => {
                let mut runs = self.runs.lock();
                match serde_json::to_string(&runs.rows(&self.root)) {
                    Ok(rows) => Response::text(rows, "application/json"),
                    Err(error) => Response::error(500, &error.to_string()),
                }
            }
            path => self.serve_path(path),
        }
    }

    fn index_page(&self) -> String {
        let title = format!("Runs in {}", self.shown);
        let body = fill_template(BODY, &[("title", &escape(&title))]);
        html_page(&title, &body, SCRIPT)
    }

    /// Serves a file or a folder of a run: `/run/NAME/…`.
    fn serve_path(&self, path: &str) -> Response {
        let missing = || Response::error(404, "no such run or file");
        let Some(inner) = path.strip_prefix("/run/").and_then(url_decode) else {
            return missing();
        };
        let inner = Path::new(&inner);
        // Neither `..` nor a symbolic link may lead out of the folder.
        let is_plain = |part| matches!(part, Component::Normal(_));
        let found = inner.components().all(is_plain).then_some(inner);
        let found = found.and_then(|inner| self.root.join(inner).canonicalize().ok());
        let Some(found) = found.filter(|found| found.starts_with(&self.root)) else {
            return missing();
        };
        if found.is_dir() {
            // The listing has relative links, which need a trailing slash in the address.
            return match path.ends_with('/') {
                true => Response::text(self.listing(&found), "text/html"),
                false => Response::error(301, "").header("Location", &format!("{path}/")),
            };
        }
        match File::open(&found) {
            Ok(file) if found.is_file() => file_response(file, &found),
            _ => missing(),
        }
    }

    /// Renders a folder as a page of links.
    fn listing(&self, folder: &Path) -> String {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let mut names: Vec<(String, u64)> = entries
            .filter_map(|entry| {
                let name = entry.file_name().into_string().ok()?;
                let about = fs::metadata(entry.path()).ok()?;
                match about.is_dir() {
                    true => Some((format!("{name}/"), 0)),
                    false => Some((name, about.len())),
                }
            })
            .collect();
        names.sort_unstable();
        let row = |(name, size): &(String, u64)| {
            let size = match name.ends_with('/') {
                true => String::new(),
                false => format!("{size} bytes"),
            };
            format!(
                "<tr><td><a href=\"./{}\">{}</a></td><td class=\"number\">{size}</td></tr>",
                url_encode(name),
                escape(name)
            )
        };
        let rows: String = names.iter().map(row).collect();
        let inner = folder.strip_prefix(&self.root).unwrap_or(folder);
        let title = inner.display().to_string();
        let (back, name) = ("<p><a href=\"/\">all runs</a></p>", escape(&title));
        let body = format!("{back}<h1>{name}</h1><table>{rows}</table>");
        html_page(&title, &body, "")
    }
}

fn html_page(title: &str, body: &str, script: &str) -> String {
    DOCTYPE.to_owned() + &frame(POLICY, title, STYLE, body, script)
}

/// Serves a file of a run. Scripts in a page run, but cannot load anything.
fn file_response(file: File, path: &Path) -> Response {
    let kind = match path.extension().and_then(|kind| kind.to_str()) {
        Some("html") => "text/html; charset=utf-8",
        Some("json") => "application/json",
        Some("jsonl" | "toml" | "log" | "txt" | "edn" | "csv") | None => {
            "text/plain; charset=utf-8"
        }
        Some(_) => "application/octet-stream",
    };
    Response::file(file, kind).header("Content-Security-Policy", "sandbox allow-scripts")
}

fn url_decode(path: &str) -> Option<String> {
    let mut bytes = Vec::new();
    let mut rest = path.bytes();
    while let Some(byte) = rest.next() {
        let digit = |byte: Option<u8>| char::from(byte?).to_digit(16);
        bytes.push(match byte {
            b'%' => (digit(rest.next())? * 16 + digit(rest.next())?) as u8,
            byte => byte,
        });
    }
    let text = String::from_utf8(bytes).ok();
    text.filter(|text| !text.contains('\0'))
}

fn url_encode(name: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte);
    let shown = |byte| match is_plain(byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    name.bytes().map(shown).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_come_back_from_addresses() {
        for name in ["raft-0001-seed5", "my runs/50% <b>", "Zähler"] {
            assert_eq!(url_decode(&url_encode(name)).as_deref(), Some(name));
        }
        assert_eq!(url_decode("%zz"), None);
        assert_eq!(url_decode("a%00"), None);
        assert_eq!(url_decode("a%2"), None);
    }
}
