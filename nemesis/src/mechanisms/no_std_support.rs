//! Replaces the parts of `std` that the preloaded libraries need. `nemesis/build.rs` compiles these
//! libraries, and this file is not part of the crate.

#[panic_handler]
fn panic(_: &core::panic::PanicInfo) -> ! {
    loop {}
}

// `core` names the function that unwinds a panic, and the loader refuses a library that lacks it.
// Nothing calls it. It is defined here because zig, which links releases, has no `--defsym`.
core::arch::global_asm!(
    ".globl rust_eh_personality",
    ".hidden rust_eh_personality",
    "rust_eh_personality:",
);
