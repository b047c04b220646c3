//! All HTML, and the server for the pages that need one.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! | module | holds |
//! |---|---|
//! | [`html`] | the frame of every page, and escaping |
//! | [`run_page`], [`messages`] | a run; the messages between its nodes |
//! | [`history_page`] | a refuted history |
//! | [`path_page`], [`explorer_page`] | the path to a violation; stepping through a model |
//! | [`summary_page`], [`table_page`] | several results |
//! | [`server`], [`runs_site`] | the local web server; a folder of runs as a site |

#![allow(missing_docs, reason = "only the program uses this crate")]

#[macro_use]
extern crate tribunal_terminal;

pub mod explorer_page;
pub mod history_page;
mod html;
mod messages;
pub mod path_page;
pub mod run_page;
pub mod runs_site;
pub mod server;
pub mod summary_page;
pub mod table_page;
