//! Tells the program whether it is a slow debug build. Our profiles have no debug assertions that could
//! show that.

fn main() {
    // The release build of a user's protocol optimises the search, but not this crate.
    let is_debug = std::env::var("PROFILE").is_ok_and(|profile| profile == "debug");
    let is_optimised = std::env::var("OPT_LEVEL").is_ok_and(|level| level != "0");

    let is_slow = is_debug && !is_optimised;
    println!("cargo::rustc-env=TRIBUNAL_IS_SLOW_BUILD={is_slow}");
    println!("cargo::rerun-if-changed=build.rs");
}
