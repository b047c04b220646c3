//! Tribunal's complete command line, with the protocol in `mine.rs` added:
//!
//!     cargo run --release -- check mine
//!     cargo run --release -- simulate mine --seeds 1..1000
//!     cargo run --release -- run mine

mod mine;

fn main() -> std::process::ExitCode {
    tribunal::main_with([tribunal::system::<mine::Mine>()])
}

#[cfg(test)]
mod tests {
    /// Runs a command line and returns its exit code; 0 means valid.
    fn typed(words: &str) -> u8 {
        tribunal::typed([tribunal::system::<super::mine::Mine>()], words)
    }

    #[test]
    fn a_small_cluster_is_valid_in_every_state() {
        assert_eq!(typed("check mine --operations 1 --reads 1 --crashes 1"), 0);
    }

    #[test]
    fn larger_clusters_are_valid_in_100_seeds() {
        assert_eq!(typed("simulate mine --seeds 1..100"), 0);
    }

    #[test]
    fn the_check_finds_a_write_that_is_not_saved() {
        assert_eq!(typed("check mine --bug not-saved"), 1);
    }
}
