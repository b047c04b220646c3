//! Restarts a node with the other version of the system.

use super::*;

pub(super) async fn inject(it: &mut Injection<'_>, node: Node) -> HealResult {
    let versions = it.cluster().version_changes();
    let versions = versions.ok_or("the system has no other version")?;
    versions.may_change(node)?;

    let nodes = it.claim(&[node])?;
    let is_down = !it.terminate(&nodes).await.is_empty();
    let changed = if is_down {
        versions.change(node)
    } else {
        Err("it did not shut down".to_owned())
    };

    match &changed {
        Ok(version) => {
            it.say(format!("{} now runs with {version}", node_name(node)));
            it.fact("version", &**version);
        }
        Err(why) => it.mark_unsure(why),
    }
    it.took_effect(changed.is_ok());
    Ok(it.restart_later(&nodes).await)
}
