//! The `tribunal` binary: the library's command line, with the systems that it ships.

#[global_allocator]
static MEMORY: tribunal::OomAllocator = tribunal::OomAllocator;

fn main() -> std::process::ExitCode {
    tribunal::main()
}
