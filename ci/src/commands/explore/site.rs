//! The web server of `tribunal explore`, which responds to the requests of the explorer's page.
//!
//! Every request names the whole path, so any number of tabs can be open. Requests that start work
//! use PUT, which a browser never sends on behalf of another site without asking this server first.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use anyhow::Context;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use tribunal_campaign::{ScriptFollower, follow_scripts};
use tribunal_pages::explorer_page;
use tribunal_pages::server::{self, HttpRequest, Response};
use tribunal_search::explorer::{PathSearch, STATES_MAX, SearchControl};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{OutputFormat, joined};

use super::explored_path::ExploredPath;
use super::intro;
use crate::commands::serve;

struct ExplorerSite {
    page: String,
    /// The path of steps that the last request named.
    walk: Mutex<ExploredPath>,
    /// The control of the latest search. A new search stops that one.
    search: Mutex<Arc<SearchControl>>,
    /// The real processes that follow the path, with `--processes`.
    processes: Mutex<Option<ScriptFollower>>,
}

pub fn serve(
    walk: ExploredPath,
    address: Option<&str>,
    has_processes: bool,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let processes = has_processes.then(|| follow_scripts(&*walk.system, walk.model.bug.clone()));
    let bug = walk.model.bug.as_ref().map(|bug| format!(" with {bug}"));
    let title = walk.model.system.clone() + &bug.unwrap_or_default();
    let site = Arc::new(ExplorerSite {
        page: render(&walk, &title),
        walk: Mutex::new(walk),
        search: Mutex::default(),
        processes: Mutex::new(processes.transpose()?),
    });
    let served = Arc::clone(&site);
    let what = format!("exploring {title}");
    let address = server::until_interrupted(address, &what, move |request| served.respond(request));
    // Stop the real processes now. The server's threads may still hold the site.
    drop(site.processes.lock().take());
    serve::finish("explore", began, json!({ "address": address? }), format)
}

fn render(walk: &ExploredPath, title: &str) -> String {
    let properties = walk.exploration.properties.iter();
    let properties =
        properties.map(|it| json!({ "name": it.name, "about": it.about, "kind": it.kind.word() }));
    let data = json!({
        "title": title,
        "command": walk.command(),
        "mistake": intro::mistake(walk),
        "list_bugs": intro::list_bugs_command(walk),
        "bounds": walk.describe_bounds(&walk.budget()),
        "path": walk.path(),
        "note": walk.seed.as_ref().map(|seed| &seed.note),
        "is_simulated": walk.seed.is_some(),
        "first": walk.exploration.start.nodes(),
        "properties": Vec::from_iter(properties),
    });
    explorer_page::render(title, &data)
}

impl ExplorerSite {
    fn respond(&self, request: &HttpRequest) -> Response {
        let words: Vec<&str> = request.path.split('/').skip(1).collect();
        let answer = match (&*request.method, &words[..]) {
            ("GET" | "HEAD", [""]) => return Response::text(self.page.clone(), "text/html"),
            ("GET", ["progress"]) => Ok(json!(self.search.lock().states.load(Relaxed))),
            ("PUT", ["state", path]) => self.state(path),
            ("PUT", ["search", target, path]) => self.search(target, path),
            ("PUT", ["stop"]) => Ok(json!(self.search.lock().is_stopped.swap(true, Relaxed))),
            _ => return Response::error(404, "no such page"),
        };
        match answer {
            Ok(answer) => Response::text(answer.to_string(), "application/json"),
            Err(error) => Response::error(400, &format!("{error:#}")),
        }
    }

    /// Moves to the end of `path`, and returns the page's data for that state.
    fn state(&self, path: &str) -> anyhow::Result<Json> {
        let mut walk = self.walk.lock();
        walk.go_to(path)?;
        let mut view = walk.view();
        if let Some(follow) = &mut *self.processes.lock() {
            view["processes"] = follow(&walk.script().context("make a script of the path")?);
        }
        Ok(view)
    }

    /// Searches from the end of the path for the property or goal with this index.
    fn search(&self, target: &str, path: &str) -> anyhow::Result<Json> {
        let control = Arc::<SearchControl>::default();
        let earlier = std::mem::replace(&mut *self.search.lock(), Arc::clone(&control));
        earlier.is_stopped.store(true, Relaxed);
        let mut walk = self.walk.lock();
        walk.go_to(path)?;
        let target = walk.exploration.properties.get(target.parse::<usize>()?);
        let target = target.context("no such goal")?.name;
        let (end, budget) = (walk.end(), walk.budget());
        // Release the lock, so that clicks are answered during the search.
        drop(walk);
        let found = end.search(target, &budget, &control);
        let (mut walk, states) = (self.walk.lock(), control.states.load(Relaxed));
        let result = match found {
            PathSearch::Path(steps) => {
                // Another request may have changed the path during the search.
                walk.go_to(path)?;
                walk.follow(&steps)?;
                "found"
            }
            PathSearch::OutOfBounds(needs) => {
                let lacking = needs.iter().filter(|need| budget.get(need.0) < need.1);
                let flags = lacking.map(|(limit, least)| format!("--{limit} {least}"));
                let needs = joined(flags, " ");
                return Ok(json!({ "result": "out of bounds", "needs": needs, "states": 0 }));
            }
            PathSearch::Exhausted => "exhausted",
            PathSearch::Unfinished if states < STATES_MAX => "stopped",
            PathSearch::Unfinished => "too large",
        };
        let bounds = walk.describe_bounds(&budget);
        Ok(json!({ "result": result, "path": walk.path(), "states": states, "bounds": bounds }))
    }
}
