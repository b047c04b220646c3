//! An election in a ring.

mod ring;

fn main() -> std::process::ExitCode {
    tribunal::main_with([tribunal::system::<ring::Ring>()])
}
