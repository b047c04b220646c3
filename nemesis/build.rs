//! Compiles the libraries that nodes load, for programs that use glibc. `clock` shifts clocks,
//! `retry` repeats interrupted file calls, and `voidstar` receives the reports of Antithesis's
//! SDKs.
//!
//! Everything else works without these libraries. The program then says that it cannot move clocks,
//! and why.

use std::env;
use std::fs;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=src/mechanisms/clock/preload.rs");
    println!("cargo::rerun-if-changed=src/mechanisms/clock/page.rs");
    println!("cargo::rerun-if-changed=src/mechanisms/disk/retry/preload.rs");
    println!("cargo::rerun-if-changed=src/mechanisms/no_std_support.rs");
    println!("cargo::rerun-if-changed=src/mechanisms/voidstar/library.rs");

    let why = build("clock", "src/mechanisms/clock/preload.rs");
    println!("cargo::rustc-env=TRIBUNAL_NO_CLOCK={why}");
    // Only the clock's reason is passed on. The users of these two libraries just test whether the
    // file is empty.
    build("retry", "src/mechanisms/disk/retry/preload.rs");
    build("voidstar", "src/mechanisms/voidstar/library.rs");
}

/// Writes `NAME.so`, and returns an empty string. If the library cannot be compiled, writes an
/// empty file and returns the reason.
fn build(name: &str, source: &str) -> String {
    let folder = env::var("OUT_DIR").expect("cargo says where");
    let library = Path::new(&folder).join(format!("{name}.so"));
    let why = compile(name, source, &library).err().unwrap_or_default();
    if !why.is_empty() {
        fs::write(&library, "").expect("cargo's folder can be written");
    }
    why
}

/// Compiles one library. The error is a one-line reason.
fn compile(name: &str, source: &str, library: &Path) -> Result<(), String> {
    let said = |name: &str| env::var(name).unwrap_or_default();
    let target = ["OS", "ENV", "ARCH"].map(|name| said(&format!("CARGO_CFG_TARGET_{name}")));
    // `library_of` names the C library, such as `gnu` or `musl`.
    let [system, library_of, machine] = target.each_ref().map(String::as_str);
    if (system, library_of) != ("linux", "gnu") || !["x86_64", "aarch64"].contains(&machine) {
        return Err("that needs Linux with glibc, on x86_64 or aarch64".into());
    }
    let mut command = Command::new(said("RUSTC"));
    command
        .args([
            "--crate-name",
            name,
            "--crate-type=cdylib",
            "--edition=2024",
        ])
        .args(["--target", &said("TARGET"), "-o"])
        .arg(library)
        .args(["-O", "-C", "panic=abort", "-C", "strip=symbols"])
        .arg(source);
    let linker = said("RUSTC_LINKER");
    if !linker.is_empty() {
        command.args(["-C", &format!("linker={linker}")]);
    }
    let done = command
        .output()
        .map_err(|error| format!("rustc did not start during the build: {error}"))?;
    let said = String::from_utf8_lossy(&done.stderr);
    let first = said.lines().find(|line| line.starts_with("error"));
    match done.status.success() {
        true => Ok(()),
        false => Err(format!(
            "the build could not compile its {name} library: {}",
            first.unwrap_or("rustc gave no reason")
        )),
    }
}
