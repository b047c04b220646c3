//! Models and checkers of the user's own.
//!
//! | module | tests |
//! |---|---|
//! | `histories` | `verify --model` and `--check`, and the Python helper |
//! | `campaigns` | the commands that run a system |

mod campaigns;
mod histories;
