//! `tribunal images`: the cache of the images that Compose files have used.

use std::time::Instant;

use clap::Args;
use tribunal_containers::stack::CacheListing;
use tribunal_report::tested_program::short_id;
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output::{self, OutputFormat};
use tribunal_terminal::program;
use tribunal_terminal::units::plural;

/// `tribunal images`.
#[derive(Args, Debug)]
pub struct ImagesArgs {
    /// Remove all that no run uses now. Docker's own images stay
    #[arg(long)]
    clear: bool,
}

pub fn run(args: &ImagesArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    let listing = if args.clear {
        tribunal_containers::clear_cache()
    } else {
        tribunal_containers::list_cache()
    };

    let listing = listing.map_err(usage)?;
    let text = show(&listing, args.clear);
    output::print_done("images", began, listing, format, || text)
}

fn show(listing: &CacheListing, is_removed: bool) -> String {
    let mut text = String::new();
    for image in &listing.images {
        text += &format!(
            "{}  {:>8}  {}\n",
            short_id(&image.id),
            gibibytes(image.bytes),
            image.name
        );
    }

    let count = plural(listing.images.len() as u64, "image");
    let size = gibibytes(listing.images.iter().map(|it| it.bytes).sum());
    let folder = listing.folder.display();
    if is_removed {
        return format!("{text}removed {count} with {size} from {folder}");
    }

    let (limit, program) = (gibibytes(listing.limit_bytes), program::name());
    format!(
        "{text}{count} with {size} of {limit} in {folder}; `{program} images --clear` removes them"
    )
}

fn gibibytes(bytes: u64) -> String {
    format!("{:.2} GiB", bytes as f64 / f64::from(1 << 30))
}
