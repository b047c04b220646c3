//! `tribunal explore`: lets the user step through a protocol in the browser.
//!
//! | file | holds |
//! |---|---|
//! | `explore.rs` | the flags, and the model that they describe |
//! | `explore/explored_path.rs` | a path, its states, and their data for the page |
//! | `explore/intro.rs` | the description of the seeded bug, and hints for finding its violation |
//! | `explore/saved.rs` | the model and the path in a file |
//! | `explore/site.rs` | the answers to the page's requests |

mod explored_path;
mod intro;
mod saved;
mod site;

use std::fs::canonicalize;
use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use tribunal_pages::path_page;
use tribunal_search::Granularity;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, OutputFormat};

use self::explored_path::ExploredPath;
use super::check::{BoundArgs, ModelChoice, host_parser};

/// `tribunal explore`.
#[derive(Args, Debug)]
pub struct ExploreArgs {
    /// The system (see `tribunal list systems`), or an HTML report that `check` or `simulate` wrote
    #[arg(value_name = "SYSTEM|PAGE")]
    system: String,
    /// Explore the system with a seeded bug (see `tribunal list bugs`)
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
    /// When a write to disk becomes durable
    #[arg(long, default_value = "staged", value_name = "HOST", value_parser = host_parser())]
    host: Granularity,
    /// Use the bounds and the prefix of this search (see `tribunal list profiles`)
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,
    /// Begin after the fixed steps of this prefix, or at the `start` [default: start, for most systems]
    #[arg(long = "prefix", alias = "from", value_name = "PREFIX")]
    from: Option<String>,
    /// Check only this property (see `tribunal list properties`)
    #[arg(long, value_name = "NAME")]
    property: Option<String>,
    /// Begin after these steps, as the page writes them, such as 0.7.3
    #[arg(long, value_name = "STEPS")]
    path: Option<String>,
    /// Also carry out every step on real processes
    #[arg(long)]
    processes: bool,
    /// Write the path as an HTML report for `replay`, instead of serving it
    #[arg(long, value_name = "PAGE", conflicts_with_all = ["processes", "address"])]
    html: Option<PathBuf>,
    /// The address to listen on [default: 127.0.0.1:8080, or any free port]
    #[arg(long, value_name = "ADDRESS")]
    address: Option<String>,
    #[command(flatten)]
    bounds: BoundArgs,
}

pub fn run(args: &ExploreArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    // `walk` is the path of steps that the user has taken so far.
    let mut walk = args.walk()?;
    if let Some(path) = &args.path {
        walk.go_to(path)?;
    }
    let Some(page) = &args.html else {
        return site::serve(walk, args.address.as_deref(), args.processes, format);
    };
    let (input, output) = (canonicalize(&args.system).ok(), canonicalize(page).ok());
    if input.is_some() && input == output {
        refuse!("--html would replace the path that it reads; choose another name");
    }
    path_page::check_target(Some(page))?;
    let document = walk.document();
    path_page::write(page, &document)?;
    let text = || format!("report:  {}", page.display());
    output::print_done("explore", began, document, format, text)
}

/// Serves the explorer for `check --explore`.
pub fn serve_check(
    model: ModelChoice,
    address: &str,
    format: OutputFormat,
) -> anyhow::Result<Conclusion> {
    // `false`: no real processes follow the path.
    site::serve(ExploredPath::new(model)?, Some(address), false, format)
}

impl ExploreArgs {
    /// Returns the path to explore: a new one for a system, or the saved one in a file.
    fn walk(&self) -> anyhow::Result<ExploredPath> {
        let model = ModelChoice {
            system: self.system.clone(),
            bug: self.bug.clone(),
            host: self.host,
            bounds: self.bounds.clone(),
            profile: self.profile.clone(),
            from: self.from.clone(),
            property: None,
        };
        let file = Path::new(&self.system);
        let is_name = file.extension().is_none() && !file.exists();
        // A manifest is a file too, but it names a system. Only other files hold a saved path.
        if is_name
            || tribunal_catalog::names().contains(&&*self.system)
            || tribunal_catalog::is_manifest(file)
        {
            let property = self.property.clone();
            return ExploredPath::new(ModelChoice { property, ..model });
        }
        // `flags` lists the user's flags that choose a model, such as `--bug`. The empty name adds
        // no `--profile`.
        if !model.flags("").is_empty() {
            // The saved file already fixes the model.
            let file = &self.system;
            refuse!(
                "{file} determines the version, the bounds and the start; leave out those flags"
            );
        }
        saved::open(file, self.property.as_deref())
    }
}
