//! Tells the program whether it is optimised. Our profiles have no debug assertions that could show that.

fn main() {
    let level = std::env::var("OPT_LEVEL").unwrap_or_default();
    println!("cargo::rustc-env=TRIBUNAL_OPT_LEVEL={level}");
    println!("cargo::rerun-if-changed=build.rs");
}
