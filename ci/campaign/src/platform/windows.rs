//! Reports that this platform cannot start nodes.

use tribunal_search::System;
use tribunal_terminal::exit::usage;

use super::ScriptFollower;

pub fn check_platform() -> anyhow::Result<()> {
    Err(usage(
        "node processes take Linux or macOS: run this in WSL, or try `tribunal simulate`, which \
         plays the nodes itself",
    ))
}

pub fn lacking_addresses(_: u8) -> Option<String> {
    None
}

pub fn lacking_virtual_time() -> Option<String> {
    Some("virtual time needs Linux on x86-64".to_owned())
}

pub fn lacking_user() -> Option<String> {
    None
}

pub fn follow_scripts(_: &dyn System, _: Option<String>) -> anyhow::Result<ScriptFollower> {
    check_platform().map(|()| Box::new(|_: &_| serde_json::Value::Null) as ScriptFollower)
}
