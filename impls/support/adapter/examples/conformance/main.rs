//! The driver and the model with which `ci/tests/languages/` tests the helpers for Rust. The
//! argument `driver` or `model` selects one.

#![allow(clippy::duplicate_mod, reason = "each helper includes `lines.rs`")]

mod driver;
mod model;
#[path = "../driver/tribunal.rs"]
mod tribunal;
#[path = "../model/tribunal_model.rs"]
mod tribunal_model;

fn main() -> std::io::Result<()> {
    if std::env::args().any(|word| word == "driver") {
        tribunal::serve::<driver::Connection>()
    } else {
        tribunal_model::serve::<model::Store>(model::client)
    }
}
