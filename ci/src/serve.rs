//! `tribunal serve`: the runs in a folder as a local web site.
//!
//! | file | holds |
//! |---|---|
//! | `serve.rs` | the server, and what it may show |
//! | `serve/runs.rs` | the runs in a folder, each as a row |
//! | `serve/http.rs` | reads a request, and answers it |
//! | `serve/live.rs` | the progress of a running campaign |
//! | `serve/page.*` | the page |
//!
//! The server is read-only. Data from a run is never markup. The pages in a run's folder are served
//! in a sandbox, so that their scripts cannot read other runs.

mod http;
mod live;
mod runs;

use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use serde_json::{Value as Json, json};

pub use self::http::{HttpRequest, Response};
use self::runs::RunIndex;
use crate::campaign::folder::VERDICT;
use crate::exit::{Conclusion, usage};
use crate::html::{DOCTYPE, escape, fill_template, frame};
use crate::interrupt::Interrupt;
use crate::output::{self, OutputFormat};
use crate::program;

const ADDRESS: &str = "127.0.0.1:8080";

/// A page may request data from this server.
pub const POLICY: &str = "default-src 'none'; connect-src 'self'; img-src data:; \
                      style-src 'unsafe-inline'; script-src 'unsafe-inline'";

const BODY: &str = include_str!("serve/page.html");
const STYLE: &str = concat!(
    include_str!("run_report/run.css"),
    include_str!("serve/page.css")
);
const SCRIPT: &str = include_str!("serve/page.js");

/// `tribunal serve`.
#[derive(Args, Debug)]
pub struct ServeArgs {
    /// The folder of runs
    #[arg(value_name = "DIR", default_value = "tribunal-runs")]
    pub folder: PathBuf,
    /// The address to listen on; other machines can read the runs unless it is a loopback address
    /// [default: 127.0.0.1:8080, or any free port]
    #[arg(long, value_name = "ADDRESS")]
    pub address: Option<String>,
}

pub fn run(args: &ServeArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let root = check_folder(&args.folder)?;
    let site = RunsSite {
        runs: Mutex::default(),
        root,
        shown: args.folder.display().to_string(),
    };
    let what = format!("runs in {}", site.shown);
    let address = until_interrupted(args.address.as_deref(), &what, move |it| site.respond(it))?;
    let served = json!({ "folder": args.folder, "address": address });
    finish("serve", began, served, format)
}

/// Answers requests until Ctrl-C, and returns the address on which it listened.
pub fn until_interrupted(
    address: Option<&str>,
    what: &str,
    respond: impl Fn(&HttpRequest) -> Response + Send + Sync + 'static,
) -> anyhow::Result<SocketAddr> {
    let (listener, address) = listen(address)?;
    let (interrupt, _runtime) = Interrupt::listen_blocking("stopping the server")?;
    eprintln!("{what}: http://{address}/ (Ctrl-C stops it)");
    let is_local = address.ip().is_loopback();
    if !is_local {
        eprintln!("warning: other machines can open this address");
    }
    let respond = move |request: &HttpRequest| {
        // Protects against DNS rebinding: a foreign page must not read this server.
        if is_local && !is_this_machine(request) {
            let why = "open this page under a local address, such as http://localhost";
            return Response::error(403, why);
        }
        if request.is_from_other_site() {
            return Response::error(403, "this server answers only its own pages");
        }
        respond(request)
    };
    let respond = Arc::new(respond);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // A slow reader must not block others.
            let respond = Arc::clone(&respond);
            std::thread::spawn(move || {
                if let Err(error) = http::serve(&stream, &*respond) {
                    tracing::debug!(%error, "a reader went away");
                }
            });
        }
    });
    while !interrupt.is_set() {
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(address)
}

/// Ends a command that has served a page. Only JSON has something left to print.
pub fn finish(
    command: &'static str,
    began: Instant,
    served: Json,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    match format {
        OutputFormat::Human => Ok(Conclusion::Valid),
        OutputFormat::Json => output::print_done(command, began, served, format, String::new),
    }
}

fn check_folder(folder: &Path) -> anyhow::Result<PathBuf> {
    let shown = folder.display();
    if folder.join(VERDICT).is_file() {
        let parent = folder.parent().filter(|it| !it.as_os_str().is_empty());
        let parent = parent.unwrap_or(Path::new(".."));
        refuse!(
            "{shown} is the folder of a single run: open {shown}/report.html, or list all runs with `{} serve {}`",
            program::name(),
            output::shell_path(parent)
        );
    }
    let root = folder.canonicalize();
    match root.and_then(|root| fs::read_dir(&root).map(|_| root)) {
        Ok(root) => Ok(root),
        Err(_) if folder.is_file() => {
            refuse!("{shown} is a file, not a folder of runs")
        }
        Err(error) => {
            refuse!("cannot read {shown}: {error}; `tribunal run` creates a folder of runs")
        }
    }
}

/// Listens on the requested address, or on the default port, or on any free port.
fn listen(asked: Option<&str>) -> anyhow::Result<(TcpListener, SocketAddr)> {
    let address = asked.unwrap_or(ADDRESS);
    // A port without an address means this machine.
    let address = match address.parse::<u16>() {
        Ok(port) => format!("127.0.0.1:{port}"),
        Err(_) => address.to_owned(),
    };
    let wrong = |why, remedy| usage(format!("cannot listen on {address}: {why}; {remedy}"));
    let expected = format!("expected an address and a port, such as {ADDRESS}");
    let places = address.to_socket_addrs();
    let places: Vec<SocketAddr> = places.map_err(|error| wrong(error, &*expected))?.collect();
    let listener = match TcpListener::bind(&places[..]) {
        Err(_) if asked.is_none() => TcpListener::bind("127.0.0.1:0"),
        listener => listener,
    };
    let listener = listener.map_err(|error| wrong(error, "choose another address"))?;
    let address = listener.local_addr().context("listen on an address")?;
    Ok((listener, address))
}

struct RunsSite {
    root: PathBuf,
    shown: String,
    runs: Mutex<RunIndex>,
}

impl RunsSite {
    fn respond(&self, request: &HttpRequest) -> Response {
        if !matches!(&*request.method, "GET" | "HEAD") {
            return Response::error(405, "this server only answers GET and HEAD");
        }
        match &*request.path {
            "/" => Response::text(self.index_page(), "text/html"),
            "/runs.json" => {
                let mut runs = self.runs.lock().unwrap_or_else(PoisonError::into_inner);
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

    /// A file or a folder of a run: `/run/NAME/…`.
    fn serve_path(&self, path: &str) -> Response {
        let missing = || Response::error(404, "no such run or file");
        let Some(inner) = path.strip_prefix("/run/").and_then(url_decode) else {
            return missing();
        };
        let inner = Path::new(&inner);
        // Symbolic links must not lead out of the folder.
        let is_plain = |part| matches!(part, Component::Normal(_));
        let found = inner.components().all(is_plain).then_some(inner);
        let found = found.and_then(|inner| self.root.join(inner).canonicalize().ok());
        let Some(found) = found.filter(|found| found.starts_with(&self.root)) else {
            return missing();
        };
        if found.is_dir() {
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

    /// A folder as a page with links.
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

/// Whether the `Host` header names this machine, by number or as `localhost`.
fn is_this_machine(request: &HttpRequest) -> bool {
    // Browsers always send the header.
    let Some(host) = request.host.as_deref() else {
        return true;
    };
    let name = match host.parse::<SocketAddr>() {
        Ok(address) => return address.ip().is_loopback(),
        Err(_) => host.split(':').next().unwrap_or_default(),
    };
    let address = name.parse::<std::net::Ipv4Addr>();
    name == "localhost" || host == "[::1]" || address.is_ok_and(|ip| ip.is_loopback())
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
