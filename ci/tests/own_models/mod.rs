//! Tests of users' own models and checkers.
//!
//! | module | tests |
//! |---|---|
//! | `histories` | `verify --model` and `--check`, and the Python helper |
//! | `values` | numbers, words and states on their way to a model |
//! | `options` | fields of a history that change what an operation does |
//! | `answers` | runs with a response of an unexpected kind |
//! | `campaigns` | the commands that run a system |
//! | `examples` | the models of etcd and Redis in the manual |

mod answers;
mod campaigns;
mod examples;
pub mod histories;
mod options;
mod values;
