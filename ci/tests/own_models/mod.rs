//! Models and checkers of the user's own.
//!
//! | module | tests |
//! |---|---|
//! | `histories` | `verify --model` and `--check`, and the Python helper |
//! | `campaigns` | the commands that run a system |
//! | `examples` | the models of etcd and Redis in the manual |

mod campaigns;
mod examples;
mod histories;
